"""Attacks on the rule that a branch may be accepted without its beginning (`missed_blocks.py`).

An attacker with 30% of the hash rate tries to put more than its share into the chain of honest
miners. `share` measures how much it gets, with the rule and without it.

    honest     it follows the rules, for comparison
    forged     it mines on a parent that does not exist, and sends each block at once
    hoarded    the same, but it keeps its blocks for some minutes, and then sends them one by one
    burst      it keeps them as long, and sends them in two halves
    headless   it keeps a branch of the real chain secret, and sends the first block last
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from functools import partial

from nonsuch.networks.gossip.messages import ROOT, GossipBlock
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.plan import PLAN
from nonsuch.networks.gossip.scenarios.cheats import Follower, mine
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.node import Received, Started
from nonsuch.sim.conditions import LAN
from nonsuch.sim.world import Ranks, World
from nonsuch.work.target import Target

ATTACKS = ("forged", "hoarded", "burst", "headless")

ATTACKER_SHARE = 0.3
BLOCK_SECONDS = 4.0
"""Time between two blocks of all miners together."""

TARGET = Target.from_work(100)
HASH_RATE = TARGET.work / BLOCK_SECONDS

TICK_SECONDS = 0.25
HOARDED_SECONDS = 240.0
"""How long the attacker keeps its blocks."""

RELEASED_SECONDS = 1.0
"""Time between two of them when it sends them one by one: faster than the others find blocks."""

PAUSE_SECONDS = 30.0
"""Time between the two halves of a burst."""

CHUNK_NONCES = 32


class Attacker(Follower):
    """One of `ATTACKS`, or "honest". It finds blocks at random times, as its hash rate says."""

    tick_seconds = TICK_SECONDS

    def __init__(self, kind: str, genesis: GossipBlock, rng: random.Random) -> None:
        super().__init__("attacker", TARGET, rng, genesis.id)
        self._kind = kind

    def on_started(self, event: Started) -> None:
        """Begin to mine."""
        super().on_started(event)
        self.at(HOARDED_SECONDS, self._release)

    def _act_on_tick(self) -> None:
        if self._rng.random() >= self.tick_seconds * ATTACKER_SHARE / BLOCK_SECONDS:
            return
        if self._kind == "honest":
            block = self._mine_block(self._tip)
            self._on_block(block)
        else:
            unknown = self._rng.randbytes(len(ROOT))
            begin = self._tip if self._kind == "headless" else unknown
            block = self._mine_block(self._secret[-1].id if self._secret else begin)
            self._secret.append(block)
        if self._kind in ("honest", "forged"):
            self._broadcast_blocks(block)

    def _release(self) -> None:
        """Plan when to send the secret blocks, and begin another branch."""
        self.at(self.now + HOARDED_SECONDS, self._release)
        blocks, self._secret = self._secret, []
        if not blocks or self._kind == "forged":
            return
        times = [self.now + RELEASED_SECONDS * number for number in range(len(blocks))]
        if self._kind == "burst":
            half = len(blocks) // 2
            times = [self.now] * half + [self.now + PAUSE_SECONDS] * (len(blocks) - half)
        elif self._kind == "headless":
            times = [self.now + 2 * PAUSE_SECONDS, *times[1:]]
        for when, block in zip(times, blocks, strict=True):
            self.at(when, partial(self._broadcast_blocks, block), key=block.id)


def share(kind: str, honest: int, seeds: Sequence[int], seconds: float, *, adopts: bool) -> float:
    """The attacker's part of all blocks in the chain of `honest` miners, on average.

    Without `adopts`, the miners know the genesis, and accept no branch without it.
    """
    found = [_one_share(kind, honest, seed, seconds, adopts=adopts) for seed in seeds]
    return sum(found) / len(found)


def _one_share(kind: str, honest: int, seed: int, seconds: float, *, adopts: bool) -> float:
    world = World(seed, LAN, ranks=Ranks(CHUNK_NONCES))
    genesis = mine(b"genesis of seed %d" % seed, ROOT, TARGET)
    names = [f"honest-{number}" for number in range(honest)]
    world.add(
        "attacker",
        lambda: Attacker(kind, genesis, world.new_rng()),
        **PLAN.links(names),
    )
    for name in names:
        pinned = None if adopts else genesis.id
        settings = GossipSettings(name, TARGET, genesis_hash=pinned)
        peers = ["attacker", *(each for each in names if each != name)]
        rate = (1 - ATTACKER_SHARE) * HASH_RATE / honest
        links = PLAN.links(peers)
        world.add(name, partial(Miner, settings), hash_rate=rate, **links)
    world.run(0)
    for name in names:
        world.deliver(name, Received(1, genesis.announcement))
    world.run(seconds)
    core = world.core(names[0])
    assert isinstance(core, Miner)
    tree = core.tree
    chain = [tree.best(height).block for height in range(tree.lowest, tree.height + 1)]
    return sum(block.data.startswith(b"attacker") for block in chain) / len(chain)
