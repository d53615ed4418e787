"""Gossip miners that attack a network, each in one way.

A cheat is a core like any other, and hears the same as honest miners. It mines its blocks at once,
since targets in simulations are easy, but no more than an honest miner would find.

    lazy          blocks without work, as fast as it can
    withholder    mines a branch in secret, and publishes it late, all at once
    equivocator   two blocks on every tip, each for one half of its peers; also forks that
                  remove a block from the chain, and then bring it back
    flooder       blocks with work, but without a known parent
    storm         bursts of everything that it has heard
    spoofer       old blocks and garbage with the addresses of other miners
    boaster       claims the longest chain over each connection, and answers no request

Three more cheats are the shipped miner, and do their own hashing:

    liar          claims a false height, and can be reached only over its own connections
    forger        mines with an easier target, so that its invalid chain is the longest
    founder       mines a longer chain on another genesis than the one that the others have pinned
"""

from __future__ import annotations

import hashlib
import random
from collections import deque
from collections.abc import Callable, Iterable, Sequence

from nonsuch.core import BaseCore
from nonsuch.networks.gossip.messages import (
    NONCE_SIZE,
    ROOT,
    Announcement,
    GossipBlock,
    Heartbeat,
    Hello,
)
from nonsuch.node import Connected, Effect, Received, Send, Started
from nonsuch.scenarios.cores import TamperingCore
from nonsuch.work.target import Target

CHEATS = ("lazy", "withholder", "equivocator", "flooder", "storm", "spoofer", "boaster")
MINING_CHEATS = ("liar", "forger", "founder")

TICK_SECONDS = 0.5
HEARD_MAX = 256
"""Blocks that a cheat remembers."""

STORM_DATAGRAMS = 40
"""Datagrams to each peer in one burst. Bursts are as rare as the blocks of other cheats."""

WITHHELD_BLOCKS = 12
"""Length of the secret branch of a withholder."""

BOASTED_HEIGHT = 10**9


def mine(data: bytes, parent: bytes, target: Target) -> GossipBlock:
    """Mine a block."""
    nonce, text = 0, data + parent
    while True:
        p_o_w = nonce.to_bytes(NONCE_SIZE, "big")
        if target.admits(int.from_bytes(hashlib.sha256(text + p_o_w).digest(), "big")):
            return GossipBlock(data, parent, p_o_w, target.work)
        nonce += 1


class HeightLiar(TamperingCore):
    """A miner whose heartbeats claim a chain that does not exist."""

    def edit(self, send: Send) -> Sequence[Effect]:
        """See `TamperingCore`."""
        boast = Send(send.peer, Heartbeat(b"\1" * len(ROOT), BOASTED_HEIGHT))
        return [boast if isinstance(send.message, Heartbeat) else send]


class Follower(BaseCore):
    """Follows the longest chain from `tip`, and does something every `tick_seconds`.

    Its blocks contain its name and a number.
    """

    tick_seconds = TICK_SECONDS

    def __init__(self, name: str, target: Target, rng: random.Random, tip: bytes = ROOT) -> None:
        super().__init__()
        self._name = name
        self._target = target
        self._rng = rng
        self._tip = tip
        self._heights = {ROOT: -1, tip: -1 if tip == ROOT else 0}
        self._peers: list[int] = []
        self._secret: list[GossipBlock] = []
        self._number = 0

    def on_started(self, event: Started) -> None:
        """Begin to act."""
        self._on_tick()

    def _on_tick(self) -> None:
        self.at(self.now + self.tick_seconds, self._on_tick)
        self._act_on_tick()

    def _act_on_tick(self) -> None:
        """Do something."""

    def on_connected(self, event: Connected) -> None:
        """A peer is there."""
        self._peers.append(event.peer)

    def on_received(self, event: Received) -> None:
        """Take a block."""
        if isinstance(event.message, Announcement):
            self._on_block(GossipBlock.of(event.message, self._target.work))

    def _on_block(self, block: GossipBlock) -> None:
        height = self._heights.get(block.parent)
        if height is not None and block.id not in self._heights:
            self._heights[block.id] = height + 1
            if height + 1 > self._heights[self._tip]:
                self._tip = block.id

    def _mine_block(self, parent: bytes) -> GossipBlock:
        self._number += 1
        return mine(b"%b %d" % (self._name.encode(), self._number), parent, self._target)

    def _broadcast_blocks(self, *blocks: GossipBlock) -> None:
        self._broadcast(block.announcement for block in blocks)

    def _broadcast(self, announcements: Iterable[Announcement]) -> None:
        for announcement in announcements:
            for peer in self._peers:
                self.send(peer, announcement)

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert self._tip in self._heights


class GossipCheat(Follower):
    """One of `CHEATS`. It mines one block each `block_seconds`. Only a spoofer uses `forge`."""

    def __init__(
        self,
        kind: str,
        target: Target,
        block_seconds: float,
        rng: random.Random,
        forge: Callable[[], None] | None = None,
    ) -> None:
        super().__init__(kind, target, rng)
        self._chance = self.tick_seconds / block_seconds
        self._forge = forge
        self.heard: deque[Announcement] = deque(maxlen=HEARD_MAX)

    def on_received(self, event: Received) -> None:
        """Take a block. A boaster replies to each hello and heartbeat."""
        super().on_received(event)
        if self._name == "boaster" and isinstance(event.message, Hello | Heartbeat):
            boast = Heartbeat(self._rng.randbytes(len(ROOT)), BOASTED_HEIGHT)
            self.send(event.peer, boast if isinstance(event.message, Heartbeat) else Hello())

    def _on_block(self, block: GossipBlock) -> None:
        self.heard.append(block.announcement)
        is_new = block.id not in self._heights
        super()._on_block(block)
        is_tip = is_new and block.id == self._tip and block.parent != ROOT
        if self._name == "equivocator" and is_tip and self._finds_block_now():
            self._publish_two_blocks(block.parent)
            self._publish_two_blocks(block.id)

    def _publish_two_blocks(self, parent: bytes) -> None:
        first = self._mine_block(parent)
        blocks = first, self._mine_block(first.id)
        self._broadcast_blocks(*blocks)
        for block in blocks:
            super()._on_block(block)

    def _act_on_tick(self) -> None:
        match self._name:
            case "storm" if self._finds_block_now():
                self._broadcast(self._rng.choices(self.heard, k=STORM_DATAGRAMS))
            case "lazy":
                self._number += 1
                data = b"lazy %d" % self._number
                self._broadcast([Announcement(data, self._tip, bytes(NONCE_SIZE))])
            case "flooder":
                self._broadcast_blocks(self._mine_block(self._rng.randbytes(len(ROOT))))
            case "spoofer" if self._forge is not None:
                self._forge()
            case "equivocator" if self._finds_block_now():
                blocks = self._mine_block(self._tip), self._mine_block(self._tip)
                for index, peer in enumerate(self._peers):
                    self.send(peer, blocks[index >= len(self._peers) // 2].announcement)
            case "withholder" if self._finds_block_now():
                parent = self._secret[-1].id if self._secret else self._tip
                self._secret.append(self._mine_block(parent))
                if len(self._secret) >= WITHHELD_BLOCKS:
                    self._broadcast_blocks(*self._secret)
                    self._secret.clear()
            case _:
                pass

    def _finds_block_now(self) -> bool:
        return self._tip != ROOT and self._rng.random() <= self._chance
