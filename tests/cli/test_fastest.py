"""`--fastest`: its range, its errors, and a saved search."""

import json
import shutil
from pathlib import Path

import pytest

import nonsuch
from nonsuch.live.checkpoints import read_search
from tests.helpers.ports import free_port
from tests.live.test_checkpoints import DATA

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


def test_a_search_that_0_5_0_has_saved_keeps_its_range_and_its_progress(run, tmp_path):
    """That release began this Nostr event at 10**13. Today's range ends below 2**32."""
    file = shutil.copy(DATA / "search-fastest.search", tmp_path)
    saved = read_search(Path(file))
    event, done = saved.search.command.message, saved.position.next_nonce
    assert done > 10**13
    answer = run("solve", "--resume", file, "--timeout", "0", "--threads", "1")
    assert (answer.code, "range    10,000,000,000,000 to " in answer.errors) == (124, True)
    options = {"preset": "nostr", "zero_bits": 40, "checkpoint": file, "timeout": 0}
    with pytest.raises(nonsuch.SearchTimeout) as stopped:
        nonsuch.solve(event, fastest=True, **options)
    assert stopped.value.next_nonce >= done
    with pytest.raises(nonsuch.LocalError, match="has the search for another question"):
        nonsuch.solve(event, **options)
