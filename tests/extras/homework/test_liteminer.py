"""The roles pool, miner and client: each mistake is named, and nothing else is."""

import asyncio
import re
import sys

import pytest

from nonsuch.checking import Advice, Wrong
from nonsuch.extras.homework.cli.check import role_named
from nonsuch.extras.homework.pool.connection import LAST, TEXT, WINNER, hash_of, hashes
from nonsuch.extras.homework.pool.heartbeats import Beat, check_beats
from nonsuch.extras.homework.pool.miner import HIGH
from tests.cli.conftest import run_here
from tests.extras.homework.checks import (
    NONSUCH,
    all_checked,
    assert_named,
    checked,
    homework,
    python,
)

MINERS = {
    "right": None,
    "in-pieces": None,
    "last-beat": None,
    "answers-twice": ("wrong", "answers", "more than one ProofOfWork"),
    "json": ("wrong", "hello", "Your message is invalid"),
    "client-hello": ("wrong", "hello", "not MinerHello"),
    "answers-once": ("wrong", "answers", "but not each later one"),
    "no-text": ("wrong", "answers", "Data of your ProofOfWork"),
    "hashes-nothing": ("wrong", "answers", "not the result of a search"),
    "no-end": ("wrong", "answers", "Begin at Lower, and stop before Upper"),
    "stuck": ("wrong", "answers", "Its NumProcessed stays at 1."),
    "guesses": ("wrong", "answers", "not the result of a search"),
    "own-hash": ("wrong", "lowest", "not that of your nonce"),
    "strips": ("wrong", "lowest", "not that of your nonce"),
    "highest": ("wrong", "lowest", "the highest hash"),
    "no-blank": ("wrong", "lowest", "only if the blank is left out"),
    "little-endian": ("wrong", "lowest", "are read little-endian"),
    "next-nonce": ("wrong", "lowest", "only if the nonce is one less"),
    "keeps-best": ("wrong", "lowest", "forget the best hash of earlier requests"),
    "skips-lower": ("wrong", "edges", "skips the nonce Lower."),
    "skips-second": ("wrong", "edges", "skips the nonce Lower + 1"),
    "skips-zero": ("wrong", "edges", "skips the nonce 0"),
    "before-lower": ("wrong", "edges", "does not begin at Lower"),
    "signed-nonce": ("wrong", "edges", "need all 64 bits"),
    "batches": ("wrong", "edges", "fails in a long search"),
    "skips-last": ("wrong", "edges", "skips the nonce Upper - 1"),
    "signed": ("wrong", "edges", "above 2**63"),
    "upper": ("advice", "edges", "also hashes Upper"),
    "no-beat": ("wrong", "heartbeat", "sends no StatusUpdate"),
    "one-beat": ("wrong", "heartbeat", "sends only one StatusUpdate"),
    "beats-always": ("wrong", "heartbeat", "more than 5 StatusUpdates in a second"),
    "beats-idle": ("wrong", "heartbeat", "without work"),
    "constant-count": ("wrong", "heartbeat", "NumProcessed is 1000 in "),
    "counts-nonce": ("advice", "heartbeat", "values of NumProcessed are 1099511"),
    "spins": ("advice", "pool-gone", "keeps a processor busy"),
}

CLIENTS = {
    "right": None,
    "buffers": None,
    "no-hello": ("wrong", "submits", "not ClientHello"),
    "upper": ("wrong", "submits", "must be N itself"),
    "prints-hash": ("wrong", "receives", "does not print the nonce"),
}


def habits(role, expected, patience):
    commands = {habit: python("liteminer.py", role, habit) for habit in expected}
    steps = tuple(step.name for step in role_named(role).steps() if not step.histories)
    return all_checked(role, commands, at_once=6, patience=patience, only=steps)


@pytest.mark.timeout(300)
async def test_each_habit_gets_its_own_finding():
    # All these programs mostly wait, so they run together.
    miners, clients = await asyncio.gather(
        habits("miner", MINERS, 0.25),
        habits("client", CLIENTS, 0.3),
    )
    for reports, expected in (miners, MINERS), (clients, CLIENTS):
        assert_named(reports, expected)
    points = {"hashes-nothing": 1, "little-endian": 5, "own-hash": 5, "answers-twice": 8}
    assert {habit: miners[habit].points for habit in points} == points
    (wrong,) = (each for each in miners["highest"].steps if each.is_finding)
    assert wrong.sent == "MineRequest Data='grape' Lower=7000 Upper=9000"
    assert wrong.came.startswith("ProofOfWork Data='grape' Hash=")


def test_a_heartbeat_every_two_seconds_is_wrong_unless_the_machine_is_busy():
    with pytest.raises(Wrong, match="only every 2 s"):
        check_beats([Beat(n, 2.0 * n, is_late=True) for n in range(3)])
    check_beats([Beat(n, 2.0 * n, is_late=False) for n in range(3)])
    check_beats([Beat(n, 1.8 * n, is_late=True) for n in range(3)])


def test_a_count_since_the_last_heartbeat_costs_no_points():
    with pytest.raises(Advice, match="are 510, 490, 505"):
        check_beats([Beat(count, n, is_late=False) for n, count in enumerate((510, 490, 505))])


async def test_our_own_nodes_and_a_plain_solution_pass():
    pool = "pool", "--port", "0", "--liteminer", "{port}", "--journal", "off"
    miner = "miner", "{address}", "--liteminer", "--threads", "1"
    client = "submit", "{address}", "{text}", "--upto", "{upto}", "--liteminer"
    reports = await asyncio.gather(
        checked("pool", (*NONSUCH, *pool), only=("answer",)),
        checked("miner", (*NONSUCH, *miner)),
        checked("client", (*NONSUCH, *client)),
        checked("miner", python("../solutions/miner.py"), only=("edges", "heartbeat")),
    )
    assert_named(dict(enumerate(reports)), dict.fromkeys(range(4)))


def test_the_prepared_nonces_have_the_hashes_that_the_steps_need():
    assert hash_of("msg", 1) == 4754799531757243342  # The example in the course's task.
    first, second = hashes(TEXT, range(LAST + 1)), hashes("pear", range(LAST + 1))
    assert min(first, key=first.get) == WINNER
    assert first[WINNER] < min(second.values())
    assert min(hash_of(*HIGH), hash_of("cherry", 0)) > 2**63


async def test_the_homework_is_true_and_its_starter_passes_only_the_first_step(tmp_path):
    page = homework("homework-miner.md", "miner")
    examples = re.findall(r"^\| `(\w+)` \| (\d+) \| `.+` \| (\d+) \|$", page, re.MULTILINE)
    assert [hash_of(text, int(nonce)) == int(value) for text, nonce, value in examples] == [
        True
    ] * 3
    (name,) = re.findall(r"check miner -- python3 (\S+)", page)
    assert run_here("files", name, "--to", str(tmp_path)).code == 0
    report = await checked("miner", (sys.executable, "-S", name), folder=tmp_path)
    assert_named({0: report}, {0: ("wrong", "answers", "does not answer a MineRequest")})
    assert report.points == 1
    assert "data='grape', lower=7000, upper=9000" in report.steps[1].output
