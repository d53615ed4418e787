"""Seeds of the Stratum pool: whatever happens to it and to its node, no share or block is lost."""

from __future__ import annotations

import functools
from itertools import count

import msgspec
import pytest

from nonsuch.extras.bitcoin.block import MiningJob
from nonsuch.extras.bitcoin.coinbase import Coinbase
from nonsuch.extras.bitcoin.difficulty import REGTEST_BITS
from nonsuch.extras.bitcoin.node_messages import FoundBlock
from nonsuch.extras.bitcoin.scenarios.bitcoin import BitcoinScenario, BitcoinStory, Broken
from nonsuch.extras.bitcoin.scenarios.miners import WorkLog
from nonsuch.extras.bitcoin.scenarios.node import SimulatedNode
from nonsuch.sim.world import World
from nonsuch.work.puzzle import sha256d

SEEDS = 10


@functools.cache
def stories() -> list[BitcoinStory]:
    return [BitcoinScenario(seed).run() for seed in range(SEEDS)]


def test_after_all_trouble_the_pool_finds_blocks_and_has_lost_none() -> None:
    assert all(story.blocks for story in stories())


def test_the_seeds_have_something_to_get_over() -> None:
    assert sum(story.restored for story in stories()) >= 5
    assert any(story.stale for story in stories())
    assert any(story.shared for story in stories())
    assert any(story.blocks and not story.shared for story in stories())


# The judge is code too: it must see what it is there to see.


def rank_of(header: bytes) -> int:
    return int.from_bytes(sha256d(header), "little")


def submit(**changes: object) -> str:
    """Send a node a block whose template was changed. Returns the verdict."""
    node = SimulatedNode(World(1), REGTEST_BITS, 0.1)
    template = msgspec.structs.replace(node.template(), **changes)
    coinbase = Coinbase.of(template, b"\x51")
    job, extranonces = MiningJob(template, coinbase), bytes(coinbase.extranonce_bytes)
    headers = (
        job.header(extranonces, template.timestamp, nonce, template.version) for nonce in count()
    )
    header = next(each for each in headers if template.target.admits(rank_of(each)))
    shown = f"{rank_of(header):064x}"
    found = FoundBlock(1, shown, template.height, job.block(header, extranonces))
    return node.submit(found).result


def test_a_valid_block_is_the_next_of_the_chain() -> None:
    assert submit() == "won"


@pytest.mark.parametrize(
    ("rule", "changes"),
    [
        ("target", {"bits": 0x2000FFFF}),
        ("time", {"timestamp": 1}),
        ("root", {"branches": (bytes(32),)}),
        ("height", {"height": 7}),
        ("reward", {"reward": 1}),
        ("witnesses", {"commitment": b"\x6a"}),
    ],
)
def test_a_block_that_breaks_a_rule_is_seen(rule: str, changes: dict[str, object]) -> None:
    with pytest.raises(Broken, match=f"breaks a rule: {rule}"):
        submit(**changes)


def test_work_that_is_done_twice_is_seen() -> None:
    log = WorkLog()
    log.search("one", b"header", 0)
    log.search("one", b"header", 5)
    with pytest.raises(Broken, match="twice"):
        log.search("one", b"header", 5)
    with pytest.raises(Broken, match="two miners"):
        log.search("another", b"header", 6)
