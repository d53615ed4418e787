"""`nonsuch check contest` names each mistake of a student's miner, and nothing else."""

import sys

from tests.cli.conftest import run_here
from tests.extras.homework.checks import CROWD, NONSUCH, all_checked, assert_named, python

HABITS = {
    "no-end": ("wrong", "hello", r"Its last line has no newline: send \n"),
    "bare": ("wrong", "blocks", "write BLOCK and a space before your block"),
    "hash": ("wrong", "blocks", "send the text that you have hashed, not its hash"),
    "digits": ("wrong", "blocks", "looks for BITS zeros in hex"),
    "loops": ("wrong", "blocks", "Look for an endless loop"),
    "code": ("wrong", "name", "your secret code as their name"),
    "anna": ("advice", "name", "the name anna, not example"),
    "line-end": ("wrong", "work", "your program hashes a newline too"),
    "blanks": ("wrong", "work", "your program leaves out a space"),
    "twice": ("wrong", "work", "your program hashes twice"),
    "next": ("wrong", "work", "sends the nonce after the one that it has hashed"),
    "little": ("wrong", "work", "at the beginning of the hash, not at its end"),
    "lazy": ("wrong", "work", "hash the text FIRST NAME NONCE"),
    "one-less": ("wrong", "work", "your search already ends at 7"),
    "rounds": ("wrong", "bits", "count bits, not zeros in hex"),
    "skips-own": ("wrong", "mine", "no block"),
    "gives-up": ("wrong", "refusal", "no block after a line with NO"),
    "deaf": ("wrong", "new-work", "Read lines during the search."),
    "one-line": ("wrong", "lines", "the second of two lines that come together"),
    "pieces": ("wrong", "lines", "a line that comes in two pieces"),
    "restarts": ("wrong", "fast", "sends the same share again"),
    "task": ("advice", "pause", "after the lines NO pause and TASK"),
    "once": ("advice", "reconnect", "does not reconnect"),
}


TOGETHER = (
    *("no-end", "bare", "hash", "digits", "blanks", "twice", "little", "lazy", "one-less"),
    "code,line-end,gives-up,deaf,once",
    "anna,rounds,one-line,restarts,task",
    "next,pieces",
    "skips-own",
    "loops",
)
"""One miner makes several mistakes, which saves a hundred starts."""


@CROWD
async def test_each_mistake_is_named_and_nothing_else():
    expected = {each: [HABITS[one] for one in each.split(",")] for each in TOGETHER}
    expected["unusual,slow"] = expected["polls"] = None
    commands = {each: python("contest.py", each) for each in expected}
    assert_named(await all_checked("contest", commands, at_once=4, patience=0.1), expected)


@CROWD
async def test_the_starter_and_our_own_miner_pass(tmp_path):
    assert run_here("files", "miner.py", "--to", str(tmp_path)).code == 0
    starter = {"starter": (sys.executable, "miner.py")}
    reports = await all_checked("contest", starter, folder=tmp_path)
    own = {"own": (*NONSUCH, "miner", "{address}", "--name", "{code}", "-t", "1")}
    reports |= await all_checked("contest", own, only=("hello",))
    assert_named(reports, {"starter": None, "own": None})
