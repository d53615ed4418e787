"""The role `race`: each usual mistake is named, nothing else is, and the ledger is only read."""

import asyncio
import json
import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest

from nonsuch import Target
from nonsuch.checking import Wrong
from nonsuch.extras.homework.race.entry_mistakes import FinishedRace, check_times
from tests.extras.homework.checks import CROWD, assert_named, checked, python, told
from tests.helpers.ports import free_ports

EASY = Target.from_zero_digits(2)
EXAMPLE = Path(__file__).parents[3] / "examples" / "race" / "distributed_pow_server.py"

HABITS = {  # The slowest come first.
    **dict.fromkeys(("barrier", "reads-to-end", "writes-slowly", "solution")),
    "only-node1": ("wrong", "late-node", "Node 2 writes no entry"),
    "not-node3": ("wrong", "late-node", "Node 3 writes no entry"),
    "one-name": ("cannot tell", "late-node", '"Node1" wins all 12 races'),
    "endless": ("wrong", "ledger", "is already valid"),
    "two-nodes": ("wrong", "ledger", "does not listen on TCP port"),
    "no-ledger": ("wrong", "ledger", "No entry with the transaction"),
    "lines": ("wrong", "ledger", "not one JSON array"),
    "no-time": ("wrong", "ledger", "lacks 1 key of the task: time_taken."),
    "unstripped": ("advice", "ledger", "keeps the line feed"),
    "no-reply": ("advice", "ledger", "does not answer its client"),
    "hashes-nothing": ("wrong", "ledger", "not that of your nonce"),
    "constant-times": ("wrong", "ledger", "start_time is the same in each race"),
    "whole-seconds": ("wrong", "ledger", "start_time counts whole seconds"),
    "many-zeros": ("wrong", "ledger", "but 2 are enough"),
    "odd-nonce": ("wrong", "ledger", "The task writes a whole number"),
    "few-zeros": ("wrong", "ledger", "begins with 1 zero,"),
    "off-by-one": ("wrong", "ledger", "the nonce is one less"),
    "nonce-first": ("wrong", "ledger", "the order is the nonce and the transaction"),
    "hashes-line-end": ("wrong", "ledger", "differ by a line feed"),
    "wins-once": ("wrong", "again", "Transaction 2 gets no entry"),
    "overwrites": ("wrong", "again", "Entry 2 has replaced an earlier one"),
    "keeps-three": ("wrong", "again", "Entry 4 has replaced an earlier one"),
    "forgets": ("advice", "again", "drops the entries of its earlier runs"),
    "all-win": ("wrong", "late-node", "entries. Only the first node wins"),
    "late-wins": ("wrong", "late-node", "entries. Only the first node wins"),
    "decodes": ("advice", "garbage", "not UTF-8"),
}

STEPS = ("late-node", "garbage")
"""With those that they need, these are all steps but the histories."""

ONE_STEP = {"no-reply", "whole-seconds", "many-zeros", "keeps-three", "not-node3", "one-name"}
"""To save time, these get only the step of their finding. A similar habit gets all steps."""


def race(habit, folder, port="{port}", /, **options):
    folder.mkdir(exist_ok=True)
    command = python("race.py", habit, str(port))
    if habit == "solution":
        command = python("../solutions/race.py", port)
    patience = 0.1 if habit == "endless" else 0.3  # It computes for the whole time.
    return checked("race", command, folder=folder, target=EASY, patience=patience, **options)


@CROWD
@pytest.mark.timeout(300)
async def test_each_mistake_is_named(tmp_path):
    turns = asyncio.Semaphore(12)  # More would hold the checker up on a busy machine.

    async def report(habit):
        async with turns:
            only = HABITS[habit][1:2] if habit in ONE_STEP else STEPS
            return habit, await race(habit, tmp_path / habit, only=only)

    reports = dict(await asyncio.gather(*map(report, HABITS)))
    assert_named(reports, HABITS)
    points = {"solution": 7, "unstripped": 7, "nonce-first": 4, "hashes-nothing": 0}
    assert {habit: reports[habit].points for habit in points} == points


def written(form):
    return lambda at: datetime.fromtimestamp(at, UTC).strftime(form)


USUAL = written("%Y-%m-%d %H:%M:%S.%f")


def timed(clock=USUAL, taken=float, start=0, end=1):
    """Five races; the first passes midnight. `start` and `end` are parts of a search's time."""
    for number, seconds in enumerate((0.2103, 0.0004, 0.0941, 0.6129, 0.1307)):
        sent = 1_800_057_599.9 + 1.137 * number
        entry = {"nonce": int(seconds * 400_000), "time_taken": taken(seconds)}
        entry["start_time"], entry["end_time"] = (clock(sent + p * seconds) for p in (start, end))
        yield FinishedRace("text", [entry], sent, seconds + 0.05)


@pytest.mark.parametrize(
    "habit",
    [
        {"clock": lambda at: USUAL(at).replace(" ", "T")[:-3] + "Z"},
        {"clock": lambda at: USUAL(at + 5.75 * 3600) + "+05:45"},
        {"clock": written("%I:%M:%S,%f %p")},
        {"clock": float},
        {"clock": lambda at: int(at * 1000)},
        {"clock": lambda at: USUAL(at // 0.015625 * 0.015625)},
        {"taken": "{:.4f} seconds".format},
        {"taken": "0:00:{:09.6f}".format},
        {"taken": lambda seconds: seconds / 3},
    ],
)
def test_true_times_count_in_each_form(habit):
    check_times(list(timed(**habit)))


@pytest.mark.parametrize(
    ("habit", "words"),
    [
        ({"clock": int}, "whole seconds"),
        ({"clock": written("%H:%M:%S.000000")}, "whole seconds"),
        ({"clock": lambda _: "2025-01-01 12:07:00"}, "the same in each race"),
        ({"clock": lambda _: None}, "start_time is null"),
        ({"clock": written("%H:%m:%S.%f")}, "not the time of day"),
        ({"start": 1, "end": 0}, "before your start_time"),
        ({"start": 1}, "is 0.000000 s after"),
        ({"start": 1, "taken": lambda _: 6e-6}, "time_taken is 6e-06,"),
        ({"taken": round}, "time_taken is 0,"),
        ({"taken": lambda _: 0.1}, "time_taken is 0.1,"),
        ({"taken": lambda seconds: -seconds}, "time_taken is -0.2103,"),
        ({"taken": lambda seconds: 1000 * seconds}, "time_taken is 210.3,"),
        ({"start": -3}, "start_time is earlier than the transaction"),
        ({"end": 0.001}, "time_taken is 0.2103,"),
        ({"taken": lambda _: float("nan")}, "Write a number of seconds"),
    ],
)
def test_false_times_are_named(habit, words):
    with pytest.raises(Wrong, match=words):
        check_times(list(timed(**habit)))


async def test_our_example_passes(tmp_path):
    # The example is `nonsuch race`. Its four processes start slowly, so it gets one step.
    example = sys.executable, str(EXAMPLE), "--port", "{port}", "--difficulty", "1"
    ours = await checked(
        "race", example, folder=tmp_path, target=EASY, only=("ledger",), patience=0.4
    )
    assert (ours.verdict, told(ours)) == ("right", "")


async def test_fixed_ports_serve_each_step_and_an_earlier_ledger_stays(tmp_path):
    earlier = [{"node": "Node9", "transaction_data": "Alice pays Bob"}] * 2
    (ledger := tmp_path / "ledger.json").write_text(json.dumps(earlier))
    port = free_ports(3)[0]
    report = await race("right", tmp_path, port, port=port, only=("again",))
    assert [each.verdict for each in report.steps] == ["right"] * 2, told(report)
    entries = json.loads(ledger.read_text())
    assert (entries[:2], len(entries)) == (earlier, 9)


@pytest.mark.parametrize("content", [b'[{"node": "No', b"\xff\xfd", b"[" * 100_000, b"{}"], ids=len)
async def test_no_program_is_started_on_a_broken_ledger(tmp_path, content):
    (ledger := tmp_path / "ledger.json").write_bytes(content)
    report = await race("overwrites", tmp_path)
    assert_named({"": report}, {"": ("cannot tell", "ledger", "Repair the file or move it away")})
    assert ledger.read_bytes() == content
