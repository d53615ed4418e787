"""`--highest`, and what `--least` shows without a proof."""

import hashlib
import json

import pytest

import nonsuch
from tests.helpers.ports import free_port


def test_the_answer_names_its_goal(run):
    wanted = max(range(100), key=lambda nonce: hashlib.sha256(b"a%d" % nonce).digest())
    words = "solve", "a", "--upto", "99", "--highest"
    report = json.loads(run(*words, "--json").output)
    assert (report["nonce"], report["goal"]) == (wanted, "highest")
    assert run(*words).facts["goal"] == "the highest hash"


@pytest.mark.parametrize("command", ["solve", "submit"])
@pytest.mark.parametrize(
    ("words", "remedy"),
    [
        ("", "add --upto N"),
        ("--upto 9 --zeros 0", "remove --zeros"),
        ("--upto 9 --count 2", "remove --count"),
        ("--upto 9 --preset hashcash", "remove --highest"),
    ],
)
def test_it_needs_a_range_and_no_target(run, command, words, remedy):
    pool = [f"127.0.0.1:{free_port()}"] if command == "submit" else []
    answer = run(command, *pool, "a", "--highest", *words.split())
    assert answer.code == 2
    assert remedy in answer.errors


def test_the_function_submit_reads_it_as_the_command_does():
    with pytest.raises(nonsuch.LocalError, match="highest hash of a range: add upto=N"):
        nonsuch.submit(f"127.0.0.1:{free_port()}", "a", highest=True)


def test_a_saved_search_is_not_taken_for_one_of_the_lowest_hash(run, tmp_path):
    file, briefly = str(tmp_path / "saved"), ("--timeout", "0", "--threads", "1", "--json")
    lowest = "solve", "a", "--upto", "1e15", "--checkpoint", file, *briefly
    assert run(*lowest, "--highest").code == 124
    assert run(*lowest).code == 2
    assert json.loads(run("solve", "--resume", file, *briefly).output)["goal"] == "highest"


def test_the_farthest_hash_is_not_shown_as_the_best(run):
    answer = run("solve", "a", "--upto", "99", "--least", "ffffff".ljust(64, "0"))
    assert "hash" not in answer.facts
    assert "--highest" in answer.errors
    assert run("solve", "a", "--upto", "99", "--begins", "800000").facts["hash"].startswith("8")
