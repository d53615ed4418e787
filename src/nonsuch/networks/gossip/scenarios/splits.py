"""Gossip miners after a split; see `nonsuch.scenarios.splits`.

In some seeds, the TCP port of one machine is closed, or that of each. Miners with only datagrams
get an easier world: fast links, shorter branches, the default echo, and the setting `uniform`.
Without that setting, idle miners would take each other for third-party ones.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from functools import partial

from nonsuch.networks.gossip.messages import DATA_BYTES_MAX, NONCE_SIZE, ROOT, GossipBlock, Payload
from nonsuch.networks.gossip.miner import CHAIN_SUBJECT, Miner
from nonsuch.networks.gossip.plan import PLAN
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.node import DATAGRAM_BYTES_MAX, LOCAL, Received
from nonsuch.scenarios.base import random_clock
from nonsuch.scenarios.splits import HASH_RATE, TARGET, SplitScenario

ECHO_SECONDS = (0.25, 1.0, 1.0, 1.0, 1.0, 10.0, 60.0)

DATAGRAM_BANDWIDTH_MIN, DATAGRAM_DEPTH_MAX = 1_250_000, 1000
"""Limits if all ports are closed: datagrams have no congestion control."""


class GossipSplitScenario(SplitScenario):
    """One run."""

    network = "gossip-splits"
    plan = PLAN
    subject = CHAIN_SUBJECT

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.closed = self.rng.sample(self.names, self.rng.choice([0, 0, 0, 1, len(self.names)]))
        # Datagrams go only to configured peers, and a block does not fit into several.
        self.is_mutual |= bool(self.closed)
        self.has_connections = len(self.closed) < len(self.names)
        if not self.has_connections:
            self.bandwidths = tuple(
                rate for rate in self.bandwidths if rate >= DATAGRAM_BANDWIDTH_MIN
            )
            self.depth = min(self.depth, DATAGRAM_DEPTH_MAX)
            if self.long_every < math.inf:
                self.datagram_bytes_max = DATAGRAM_BYTES_MAX

    def add_node(self, name: str, neighbours: list[str]) -> None:
        """See `SplitScenario`."""
        self.periods.append(self.rng.choice(ECHO_SECONDS) if self.has_connections else 1.0)
        settings = GossipSettings(
            name,
            TARGET,
            counts=False,
            echo_seconds=self.periods[-1],
            uniform=not self.has_connections,
            calls=True,
        )
        links, clock = PLAN.links(neighbours), random_clock(self.rng)
        links["listens"] = name not in self.closed
        self.world.add(name, partial(Miner, settings), hash_rate=HASH_RATE, **links, **clock)

    def _data(self, text: str, number: int) -> bytes:
        return f"{text} {number}".encode().ljust(DATA_BYTES_MAX if self.is_long(number) else 0)

    def stored_block(
        self, parent: bytes, number: int, branch: int, blocks_after: int
    ) -> tuple[bytes, object]:
        """See `SplitScenario`."""
        data = self._data(f"branch {branch}", number)
        block = GossipBlock(data, parent or ROOT, bytes(NONCE_SIZE), TARGET.work)
        return block.id, block.announcement

    def submit_block_data(self, number: int) -> None:
        """See `SplitScenario`."""
        self.world.deliver(self.miner, Received(LOCAL, Payload(self._data("new", number))))

    def best_chain(self, name: str) -> Iterator[tuple[bytes, int]]:
        """See `SplitScenario`."""
        entry = self.world.core_of(name, Miner).tree.whole_tip()  # All must get the beginning too.
        while entry is not None:
            yield entry.block.id, entry.block.datagram_bytes
            entry = entry.parent
