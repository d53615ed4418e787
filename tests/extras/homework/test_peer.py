"""The role `peer`: each usual mistake is named, and nothing else is.

A check starts its program some twenty times. So one program makes several mistakes at once, each in
another step.
"""

import asyncio
import json
import os
import pickle
import sys
from datetime import UTC, datetime, timedelta, timezone
from hashlib import sha256
from pathlib import Path

import pytest

from nonsuch.checking import Wrong
from nonsuch.extras.homework.peer import block_rules
from nonsuch.extras.homework.peer.answer_parser import (
    MessageSplitter,
    RawBlock,
    RawChain,
    RawMessage,
)
from nonsuch.extras.homework.peer.steps import PeerRole
from tests.extras.homework.checks import CROWD, NONSUCH, checked, python, told
from tests.helpers.needs import IPV6

EXAMPLE = Path(__file__).parents[3] / "examples" / "comp3221" / "BlockchainPeer.py"

SOLUTION = Path(__file__).with_name("solutions") / "peer.py"


HURRIED = f"""import runpy, time
time.sleep = lambda seconds, sleep=time.sleep: sleep(seconds / 20)
runpy.run_path({str(SOLUTION)!r})"""

ALL_STEPS = {
    ("strict", "needs-neighbours", "pieces", "whole-seconds"): {},
    ("pickle",): {
        "small-letters": ("wrong", "rules", "the sender Comp3221 must get `Accepted`"),
        "rewards-all": ("wrong", "proof", "its hash does not begin with 00"),
        "first-proof": ("wrong", "block", "`gp` gives 100, but your last block has the proof 5"),
        "drops-sixth": ("wrong", "burst", "Do you drop those that come while five are waiting?"),
        "reads-once": ("advice", "very-long", "but not one of 40 blocks"),
        "takes-any": ("wrong", "shorter", "by a neighbour's chain of 2"),
        "only-typed": ("advice", "close", "only if it is typed at its prompt"),
    },
    (): {
        "small-a": ("wrong", "speaks", "is not `Accepted`"),
        "69-characters": ("wrong", "rules", "70 characters of content must get `Accepted`"),
        "str": ("wrong", "print", "use json.dumps"),
        "one-zero": ("wrong", "proof", "begins with only one 0"),
        "one-thread": ("wrong", "clients", "serve each in a thread of its own"),
        "old-proof": ("wrong", "burst", "with the old proof"),
        "one-neighbour": ("wrong", "heartbeat", "C gets 0"),
        "small-buffer": ("wrong", "long", "Do you call `recv` only once?"),
        "trusts": ("wrong", "false-chain", "which is invalid after 100"),
        "stays": ("wrong", "close", "Are some of its threads still running?"),
    },
    ("one-request", "late"): {
        "no-bar-crashes": ("wrong", "rules", "no second bar must get `Rejected`"),
        "no-timestamp": ("wrong", "print", "Your block lacks timestamp."),
        "no-miner": ("wrong", "block", "only after the checker has sent a proof"),
        "keeps-pool": ("wrong", "burst", "more than once"),
        "keeps-chain": ("wrong", "longer", "your peer keeps its chain"),
    },
    ("pickle", "datetime"): {
        "hashes-time": ("advice", "block", "cannot compute your `currentHash`"),
        "pair": ("advice", "heartbeat", "has the chain inside another value"),
        "any-hash": ("advice", "false-chain", "with an invalid `currentHash`"),
    },
}
"""By the legal habits of a program, its mistakes and what the check says about each."""

BLOCKING = [
    {
        "xor": ("wrong", "proof", "valid only if ^ stands for **"),
        "index-0": ("wrong", "print", "the index 1"),
    },
    {"no-block": ("wrong", "block", "even after `up` with a valid proof")},
    {
        "unlinked": ("advice", "block", "Other peers cannot check it."),
        "whole-pool": ("wrong", "burst", "The task allows at most five."),
    },
    {"proof-plus-one": ("wrong", "block", "if the number before the proof is hashed")},
    {
        "only-prints": ("wrong", "print", "to print it is not enough"),
        "last-block": ("wrong", "heartbeat", "is one block"),
    },
    {"objects": ("wrong", "print", "objects that the checker cannot read")},
    {"spins": ("advice", "hang-up", "Leave the loop")},
]
"""Mistakes that stop later steps, or that hide each other."""

EDGES = [
    {
        "long-sender": ("wrong", "rules", "the sender abcd12345 must get `Rejected`"),
        "x-hashes": ("wrong", "block", "`currentHash` is 'x', which is not a hash"),
        "object": ("advice", "heartbeat", "has the chain inside another value"),
        "spends-again": ("wrong", "longer", "Delete that chain's transactions from your mempool"),
        "no-fork": ("wrong", "long", "has made 11 blocks, and keeps them"),
        "last-neighbour": ("wrong", "shorter", "If only B has a longer chain"),
        "last-only": ("wrong", "false-chain", "Do you check only the last one?"),
        "only-cc": ("wrong", "close", "does not print the server's answer"),
    },
    {"sends-block": ("advice", "broadcast", "does not add this block to its chain")},
    {"no-up": ("wrong", "proof", "exactly `No reward`")},
    {"three-zeros": ("wrong", "proof", "only if its hash begins with 000")},
    {
        "mines-once": ("wrong", "block", "The next five transactions get into a block only after"),
        "mines-rejected": ("wrong", "burst", "but put it into a block"),
        "needs-all": ("wrong", "heartbeat", "While neighbour B does not run"),
    },
    {
        "one-time": ("wrong", "block", "have the same `timestamp`"),
        "ten-blocks": ("wrong", "long", "Your p"),
        "any-link": ("wrong", "false-chain", "whose `previousHash` is not the hash"),
    },
    {
        "any-sender": ("wrong", "false-chain", "a transaction that has no sender"),
        "no-broadcast": ("advice", "broadcast", "do not get new transactions"),
    },
]
"""Mistakes for which only their own steps run."""


FIXED_STEPS = tuple(step.name for step in PeerRole.steps() if not step.histories)


async def assert_found(habits, mistakes, only=FIXED_STEPS):
    command = python("peer.py", ",".join(("quick", *habits, *mistakes)))
    report = await checked("peer", command, patience=0.2, only=only)
    found = {each.step: each for each in report.steps if each.is_finding}
    verdicts = {step: verdict for verdict, step, _ in mistakes.values()}
    assert {step: each.verdict for step, each in found.items()} == verdicts, told(report)
    for _, step, words in mistakes.values():
        assert words in found[step].text
    return report


@CROWD
@pytest.mark.timeout(300)
async def test_each_mistake_is_named_and_nothing_else():
    right, *_, paired = await asyncio.gather(*(assert_found(*each) for each in ALL_STEPS.items()))
    assert {each.verdict for each in right.steps} == {"right"}
    assert paired.points == 15


@pytest.mark.timeout(300)
async def test_a_crash_at_a_block_that_the_task_leaves_open_costs_no_points():
    crash = {"spent-crashes": ("advice", "false-chain", "")}
    report = await assert_found((), crash, only=("false-chain",))
    assert report.points == report.points_max


@CROWD
@pytest.mark.timeout(300)
async def test_a_mistake_at_an_edge_or_one_that_stops_later_steps_gives_one_message():
    turns = asyncio.Semaphore(6)  # Too many starts at once hold up the checker.

    async def in_turn(mistakes, only):
        async with turns:
            await assert_found((), mistakes, only)

    await asyncio.gather(
        *(in_turn(edge, tuple(step for _, step, _ in edge.values())) for edge in EDGES),
        *(in_turn(mistakes, FIXED_STEPS) for mistakes in BLOCKING),
    )


async def test_heartbeats_without_a_pause_are_wrong():
    await assert_found(
        (), {"floods": ("wrong", "heartbeat", "Let the loop sleep.")}, ("heartbeat",)
    )


@IPV6
async def test_a_peer_may_use_only_ipv6():
    await assert_found(("ipv6",), {}, ("heartbeat",))


async def test_our_own_peers_and_a_plain_solution_pass():
    ours = (*NONSUCH, "peer", "--dialect", "text", "--journal", "off")
    for report in await asyncio.gather(
        checked(
            "peer", (sys._base_executable, "-S", "-c", HURRIED), patience=0.2, only=FIXED_STEPS
        ),
        checked("peer", ours, only=("rules",)),
        checked("peer", (sys.executable, str(EXAMPLE)), only=("print",)),
    ):
        assert {each.verdict for each in report.steps} == {"right"}, told(report)


def test_a_small_pickle_of_a_huge_value_is_not_printed():
    # A list of one text; then six times a list that has the one before a hundred times.
    data = b"\x80\x04]\x94\x8c\x01xa" + b"".join(
        b"]\x94(" + (b"h" + bytes([level])) * 100 + b"e" for level in range(6)
    )
    (said,) = MessageSplitter().feed(data + b"\x87\x87\x87.")
    assert "too large" in str(said)


@pytest.mark.parametrize(
    "text",
    ["[" * 5000 + "]" * 5000, "[]", "[1]", '["x"]', '[{"proof": -1}]', f'[{{"proof": {10**30}}}]'],
    ids=lambda text: text[:16],
)
def test_junk_in_place_of_a_chain_is_a_finding(text):
    with pytest.raises(Wrong):
        RawChain.of(RawMessage(text), "pb")


@pytest.mark.parametrize(
    "said",
    [
        RawMessage('[{"proof": 100, "timestamp": 1.5, "previousHash": null}]'),
        RawMessage('["{\\"proof\\": 100}"]'),
        RawMessage("[{'proof': 100, 'currentHash': None}]"),
        RawMessage(([], [{"proof": 100}], False), is_pickled=True),
        RawMessage([{"proof": 100}], is_pickled=True),
        RawMessage(([{"proof": 100}], []), is_pickled=True),
        RawMessage(([{"sender": "abcd1234"}], '[{"proof": 100}]'), is_pickled=True),
        RawMessage('{"pool": [], "data": {"chain": [{"proof": 100}], "length": 1}}'),
        RawMessage('[[{"proof": 100}], ["tx|abcd1234|a"]]'),
        RawMessage(
            "([{'proof': 100, 'timestamp': datetime.datetime(2022, 4, 11, 15, 30)}], [1.5])"
        ),
    ],
)
def test_a_neighbour_shows_a_chain_in_the_form_in_which_it_came(said):
    assert RawChain.of(said, "hb").answer == said.value


@pytest.mark.parametrize("protocol", [4, 5])
def test_a_pickle_may_have_times_floats_and_bytes(protocol):
    zones = None, UTC, timezone(timedelta(hours=-3), "West")
    times = [datetime(2022, 4, 11, 15, 30, 55, 778685, each, fold=1) for each in zones]
    value = [{"transaction": [("tx", each) for each in times], "more": [0.1, b".", *times]}], []
    reader = MessageSplitter()
    (said,) = [
        each for byte in pickle.dumps(value, protocol) for each in reader.feed(bytes([byte]))
    ]
    assert said.text == str(value)


def test_no_call_in_an_answer_is_run(tmp_path):
    class Maker:
        def __reduce__(self):
            return os.mkdir, (str(tmp_path / "made"),)

    (said,) = MessageSplitter().feed(pickle.dumps([Maker()]))
    assert "mkdir" in said.fault
    RawChain.of(RawMessage(f"[{{'proof': 1, 'x': open({str(tmp_path / 'made')!r}, 'w')}}]"), "pb")
    assert not (tmp_path / "made").exists()


def test_the_hashes_of_published_peers_are_computed_again():
    recorded = json.loads((Path(__file__).parents[2] / "data" / "peer_published.json").read_bytes())
    (said,) = MessageSplitter().feed(bytes.fromhex(recorded["pickle hb"]))
    block_rules.check_fields(RawChain.of(said, "hb"), set())
    block_rules.advise_on_hashes(RawChain.of(said, "hb"))
    with pytest.raises(Wrong, match="computed without `proof`"):  # Its source confirms that.
        block_rules.check_fields(RawChain.of(RawMessage(recorded["text pb"]), "pb"), set())


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"index": 2}, "have the index 2"),
        ({"timestamp": None}, "not a time"),
        ({"transaction": []}, "without transactions"),
        ({"transaction": ["pay000000000000"]}, "lack their sender"),
        ({"currentHash": "c" * 40}, "not a hash"),
        ({"currentHash": "b" * 64}, "the same `currentHash`"),
        ({"currentHash": sha256(b"b" * 64 + b"[]33").hexdigest()}, "without `transaction`"),
        ({"previousHash": "0"}, "not the hash of the block before"),
        ({"previousHash": "a" * 64}, "not the hash of the block before"),
        ({"previousHash": "c" * 64}, "not the hash of the block before"),
    ],
)
def test_each_field_of_a_block_needs_substance(change, words):
    same = {"timestamp": 1.5, "transaction": ["tx|abcd1234|a"], "proof": 33}
    parent = RawBlock({"index": 2, "previousHash": "a" * 64, "currentHash": "b" * 64, **same})
    block = parent.changed(index=3, previousHash="b" * 64, currentHash="c" * 64)
    block_rules.check_fields(RawChain((parent, block)), set())
    with pytest.raises(Wrong, match=words):
        block_rules.check_fields(RawChain((parent, block.changed(**change))), {"pay000000000000"})
