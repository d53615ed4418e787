"""`--fastest`: its range, its errors, and a saved search."""

import json

import pytest

import nonsuch
from tests.helpers.ports import free_port

TEXT = "x" * 53


def test_the_answer_is_that_of_the_start_that_it_shows(run):
    fastest = run("solve", TEXT, "--zeros", "5", "--fastest").facts
    assert fastest["range"].startswith("100,000,000,000 to ")
    assert fastest["nonce"] == run("solve", TEXT, "--zeros", "5", "--start", "1e11").facts["nonce"]


@pytest.mark.parametrize("command", ["solve", "submit"])
@pytest.mark.parametrize(
    ("words", "remedy"),
    [
        ("", "--fastest needs a target: --zeros"),
        ("--count 2", "--fastest needs a target: --zeros"),
        ("--zeros 5 --start 0", "remove --start, or --fastest"),
        ("--zeros 5 --upto 9", "remove --upto, or --fastest"),
        ("--upto 9 --highest", "remove --upto and --highest, or --fastest"),
    ],
)
def test_it_needs_a_target_and_no_range(run, command, words, remedy):
    pool = [f"127.0.0.1:{free_port()}"] if command == "submit" else []
    answer = run(command, *pool, TEXT, "--fastest", *words.split())
    assert answer.code == 2
    assert remedy in answer.errors


def test_the_functions_name_their_arguments():
    with pytest.raises(nonsuch.LocalError, match="remove start, or fastest"):
        nonsuch.solve(TEXT, zeros=5, start=7, fastest=True)
    with pytest.raises(nonsuch.LocalError, match="fastest must be True or False, not 'no'"):
        nonsuch.solve(TEXT, zeros=5, fastest="no")
    with pytest.raises(nonsuch.LocalError, match="fastest needs a target"):
        nonsuch.submit(f"127.0.0.1:{free_port()}", TEXT, fastest=True)


def test_a_saved_search_keeps_its_start(run, tmp_path):
    file, briefly = str(tmp_path / "saved"), ("--timeout", "0", "--threads", "1", "--json")
    usual = "solve", TEXT, "--zeros", "12", "--checkpoint", file, *briefly
    assert run(*usual, "--fastest").code == 124
    assert run(*usual).code == 2
    assert json.loads(run("solve", "--resume", file, *briefly).output)["range"][0] == 10**11
