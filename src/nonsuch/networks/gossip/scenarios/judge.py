"""What must hold for honest gossip miners, judged without their own trees and rules.

The judge has the miners' reports, their disks, the answers of a `NodeCopy`, and `hashlib`.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

import msgspec

from nonsuch.networks.gossip.messages import ROOT, Announcement, AskBlocks, Hello
from nonsuch.networks.gossip.statistics import NeighbourStatistics
from nonsuch.networks.gossip.wire import GossipLines
from nonsuch.node import Connected
from nonsuch.scenarios.base import Broken
from nonsuch.scenarios.cores import ASKER, NodeCopy
from nonsuch.sim.world import World
from nonsuch.work.target import Target

CALLER = ASKER + 1
"""The number of the judge's connection. A miner takes `ASKER` for a peer with datagrams."""

STARTED_SECONDS = 5.25
"""A miner listens for 5 s after its start, by a clock that may be 2 % slow."""

DOWNLOAD_BLOCKS, DOWNLOAD_SECONDS = 32, 11.25
"""After this many blocks in a row, a miner may wait this long for the next one of a download."""

Blocks = dict[bytes, Announcement]
"""Blocks by their hashes."""


class Run(msgspec.Struct):
    """A miner since its latest start. It has `accepted` some blocks since its own last one.

    It must not lose the `payloads`. `task` is the number of its latest search.
    """

    started_at: float = 0.0
    height: int = -1
    payloads: list[bytes] = []
    accepted: int = 0
    accepted_at: float = 0.0
    searches: bool = False
    task: int = 0

    def may_wait(self, now: float) -> bool:
        """Whether it has just started, or is in a long download."""
        downloads = self.accepted > DOWNLOAD_BLOCKS and now < self.accepted_at + DOWNLOAD_SECONDS
        return downloads or now < self.started_at + STARTED_SECONDS


class PayloadFile(NamedTuple):
    """A user's file. The `earlier` files are still at their paths."""

    path: bytes
    lines: list[bytes]
    earlier: frozenset[bytes] = frozenset()


def hashed(messages: Iterable[object]) -> Blocks:
    """The blocks among these messages or records, in their order."""
    blocks = (block for block in messages if isinstance(block, Announcement))
    return {hashlib.sha256(b.data + b.previous + b.p_o_w).digest(): b for b in blocks}


def longest_chain(blocks: Blocks) -> list[bytes]:
    """The longest chain, with or without its genesis. Of equal ones, the first that was stored."""

    def chain_to(block_id: bytes) -> list[bytes]:
        chain = []
        while block_id in blocks:
            chain.append(block_id)
            block_id = blocks[block_id].previous
        return chain[::-1]

    return max(map(chain_to, blocks), key=len, default=[])


def served_chain(world: World, name: str) -> Blocks:
    """The chain that a miner would send to a newcomer, after a restart at this moment."""
    copy, chain = NodeCopy(world, name), Blocks()
    copy.handle(Connected(CALLER, "judge", GossipLines.name))
    copy.ask(Hello(), CALLER)
    while batch := hashed(copy.ask(AskBlocks((*chain,)[-1:]), CALLER)):
        if batch.keys() <= chain.keys():
            raise Broken(f"{name} answers a request with blocks before the requested ones")
        chain |= batch
    return chain


def check_store(world: World, name: str, target: Target, *, is_first_seen: bool) -> Blocks:
    """Each stored block has work, and the miner serves their longest chain. Returns that chain.

    Of equal chains, the miner may serve any, unless its chain `is_first_seen`.
    """
    stored = hashed(world.records(name))
    if unworked := [key.hex() for key in stored if int.from_bytes(key, "big") > target.value]:
        raise Broken(f"{name} has stored blocks without work: {unworked[:3]}")
    chain, longest = served_chain(world, name), longest_chain(stored)
    if len(chain) != len(longest) or ([*chain] != longest and is_first_seen):
        raise Broken(f"{name} serves {len(chain)} blocks, not the best {len(longest)} of its store")
    return chain


def check_promises(world: World, name: str, mined: Mapping[bytes, str]) -> None:
    """The blocks of the payloads that a miner has reported or sent as `mined` are on its disk."""
    stored = hashed(world.records(name))
    if lost := [data for block, data in mined.items() if block not in stored]:
        raise Broken(f"{name} has announced payloads, but has not stored them: {lost}")


def check_neighbours(name: str, rows: Iterable[NeighbourStatistics], chain: Blocks) -> None:
    """A miner shows the true height of each neighbour's tip, whatever that one has claimed."""
    lowest = int(all(block.previous != ROOT for block in chain.values()))
    heights = {block.hex(): height for height, block in enumerate(chain, lowest)}
    if wrong := [row for row in rows if heights.get(row.tip, row.height) != row.height]:
        raise Broken(f"{name} shows wrong heights of its neighbours: {wrong}")


def check_payloads(name: str, due: Collection[bytes], chain: Blocks, waiting: int) -> None:
    """Each payload is in the chain as often as it is `due`, or is one of those `waiting`."""
    counts = Counter(block.data for block in chain.values() if block.data in due)
    if twice := sorted(data[:40] for data in counts - Counter(due)):
        raise Broken(f"payloads of {name} are in the chain twice: {twice}")
    missing = sorted(data[:40] for data in (Counter(due) - counts).elements())
    if len(missing) != waiting:
        raise Broken(f"{waiting} payloads wait at {name}, but the chain lacks these: {missing}")
