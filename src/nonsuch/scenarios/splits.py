"""Nodes of a blockchain that were apart for up to thousands of blocks, on unequal links.

A seed draws a star, a line or a full mesh, each machine's access link, each node's settings, and
the chains on the disks: a common beginning, and branches of different lengths. Some nodes have no
block yet, and some blocks are long. The branches stay apart for a while. Then they meet, with the
faults of `faults.py` during their downloads. In half of the seeds one node mines, on any branch.
A node that restarts must have a chain as long as the one that it began with. After the faults,
these must hold:

* all nodes have the same tip within a time that follows from the missing bytes and the links
  (`await_agreement`), and its chain is at least as long as any before;
* then each link is quiet, except for the new blocks (`check_quiet`).
"""

from __future__ import annotations

import math
from abc import abstractmethod
from collections.abc import Iterator, Mapping
from functools import partial
from itertools import combinations, pairwise, starmap

from nonsuch.node import DATAGRAM_BYTES_MAX
from nonsuch.scenarios.base import BaseStory, Broken
from nonsuch.scenarios.faults import FaultScenario
from nonsuch.sim.access import SEGMENT_BYTES, AccessLink
from nonsuch.sim.conditions import LAN, Conditions
from nonsuch.sim.world import Ranks
from nonsuch.work.target import Target

TARGET = Target.from_work(1)
HASH_RATE = 10.0
"""Every hash is a block, so thousands of them cost little. The miner waits for their data."""

BLOCK_SECONDS = 10.0
"""Time between new blocks. A long block passes a line of slow links in half of it."""

DEPTH_MAX = 5000
"""Blocks of the longest branch. The logarithm is uniform, so about one seed in six has 1,000."""

LONG_BLOCKS, LONG_CHAIN = 1000, "a chain of over 1,000 blocks"

CHECKED_DEPTH_MAX = 30
"""A core's own check reads its whole chain. With deeper branches it would take minutes."""

BANDWIDTHS = (16_000, 125_000, 1_250_000, 12_500_000)
DELAYS_SECONDS = (0.0, 0.01, 0.05, 0.3)
"""From 128 kbit/s to 100 Mbit/s, and from a cable to a satellite."""

RECONNECT_SECONDS = 45.0
"""A silent peer is called after 5 s, a call fails after 10 s, and the next follows within 30 s."""

WINDOW_BYTES = 10 * SEGMENT_BYTES
"""A download must get at least this much in each round trip: TCP's initial window (RFC 6928)."""

SETTLED_SECONDS, QUIET_SECONDS = 30.0, 120.0
"""After the agreement, the time for answers that are on their way, and for counting the traffic."""

IDLE_BYTES_PER_SECOND_MAX = 2000
"""For both directions of a link together. Settings with more than a heartbeat a second raise it."""

COPIES_MAX = 8
"""A new block's data may pass a link in both directions of two connections, as transactions and as
a block."""


class SplitStory(BaseStory, frozen=True):
    """The result of a successful run.

    The nodes lacked `missing_bytes` after the faults, and agreed in `agreed_seconds`, where
    `allowed_seconds` was the bound. `idle_bytes_per_second` is for the busiest link.
    """

    layout: str
    height: int
    missing_bytes: int
    agreed_seconds: float
    allowed_seconds: float
    idle_bytes_per_second: float


class SplitScenario(FaultScenario[SplitStory]):
    """One run. A network's subclass makes its nodes and blocks.

    `add_node` puts the time between each node's heartbeats into `periods`. The nodes' disks have
    the blocks under `subject`. Without `has_connections`, nodes have only datagrams.
    """

    conditions = {"lan": LAN, "lossy": Conditions(loss=0.02, delay_seconds_mean=0.01)}  # noqa: RUF012
    faults_max = 4
    required = (*FaultScenario.required, LONG_CHAIN)
    has_connections = True
    bandwidths: tuple[int, ...] = BANDWIDTHS
    subject: str

    def __init__(self, seed: int) -> None:
        super().__init__(seed, Ranks(chunk_nonces=1))
        rng = self.rng
        self.names = names = self.member_names(rng.randint(2, 6))
        layouts = {
            "star": [(names[0], name) for name in names[1:]],
            "line": list(pairwise(names)),
            "mesh": list(combinations(names, 2)),
        }
        self.layout = rng.choice(list(layouts))
        self.is_mutual = rng.random() < 0.5  # Otherwise only the later node names the earlier one.
        self.pairs = layouts[self.layout]
        self.victims, self.forgetful = [*names], [*names]
        self.long_every = rng.choice([math.inf, 50, 3])
        self.datagram_bytes_max = rng.choice([DATAGRAM_BYTES_MAX, 1280])
        self.depth = round(DEPTH_MAX ** rng.random())
        self.miner = rng.choice(names) if rng.random() < 0.5 else ""
        self.trouble_seconds = rng.choice([0.5, 20.0])
        self.periods: list[float] = []
        self._links: dict[str, AccessLink] = {}
        self._stored: dict[str, int] = {}

    @abstractmethod
    def add_node(self, name: str, neighbours: list[str]) -> None:
        """Add a machine whose node is configured with these neighbours."""

    @abstractmethod
    def stored_block(
        self, parent: bytes, number: int, branch: int, blocks_after: int
    ) -> tuple[bytes, object]:
        """The id and the record of a branch's block with this number. The first has no `parent`."""

    @abstractmethod
    def submit_block_data(self, number: int) -> None:
        """Give the miner the data for one block."""

    @abstractmethod
    def best_chain(self, name: str) -> Iterator[tuple[bytes, int]]:
        """The ids of the node's best chain, the tip first, and each block's bytes on the wire."""

    def is_long(self, number: int) -> bool:
        """Whether the block with this number has as much data as a block can."""
        return (number + 1) % self.long_every == 0

    def play(self) -> SplitStory:
        """See `Scenario`."""
        self.world.checks = self.depth <= CHECKED_DEPTH_MAX
        self.add_machines()
        apart_seconds = self.rng.choice([0.0, 100.0])
        self.world.partition(*self._store_branches(), seconds=apart_seconds)
        self.note_incident(
            f"the nodes start with their own branches, and meet after {apart_seconds:g} s"
        )
        self.after(BLOCK_SECONDS, partial(self._feed_miner, 0))
        self.world.run(apart_seconds)
        self.promises |= {name: {"blocks": count} for name, count in self._stored.items()}
        self.run_faults()
        self.end_faults()
        agreement = self.await_agreement()
        idle_rate = self.check_quiet()
        self.note_held("all nodes reach the longest chain in time", "then each link is quiet")
        height = len(list(self.best_chain(self.names[0])))
        if height > LONG_BLOCKS:
            self.note_situation(LONG_CHAIN)
        return SplitStory(*self.story_fields(), self.layout, height, *agreement, idle_rate)

    def add_machines(self) -> None:
        """Add all machines with their access links."""
        rng = self.rng
        for name in self.names:
            earlier = [first for first, second in self.pairs if second == name]
            later = [second for first, second in self.pairs if first == name]
            self.add_node(name, earlier + later if self.is_mutual else earlier)
            speed = rng.choice(self.bandwidths), rng.choice(DELAYS_SECONDS)
            self._links[name] = AccessLink(*speed, self.datagram_bytes_max)
            self.world.set_access(name, self._links[name])

    def _store_branches(self) -> list[set[str]]:
        """Write one of three branches to most disks. Returns the nodes of each branch."""
        rng = self.rng
        common = rng.randint(1, self.depth)
        names = rng.sample(self.names, len(self.names))
        sides = [set(names[branch::4]) for branch in range(3)]  # The fourth node is a newcomer.
        # Without a new block, gossip miners would keep branches of equal length.
        for branch, depth in enumerate(rng.sample(range(self.depth + 2), 3)):
            parent, records, count = b"", [], common + depth
            for number in range(count):
                owner = 0 if number < common else branch + 1
                parent, record = self.stored_block(parent, number, owner, count - number - 1)
                records.append(record)
            for name in sorted(sides[branch]):
                self.world.write_records(name, self.subject, records)
                self._stored[name] = count
        return sides

    def _feed_miner(self, number: int) -> None:
        self.after(BLOCK_SECONDS, partial(self._feed_miner, number + 1))
        if self.miner:
            self.submit_block_data(number)

    def has_work(self) -> bool:
        """See `FaultScenario`."""
        return super().has_work() or not self._have_same_tip()

    def open_work(self, name: str) -> str:
        """See `FaultScenario`."""
        return "" if self._have_same_tip() else "a fork that is not decided"

    def check_restart(self, name: str) -> None:
        """Look at the node itself once it has read its disk: a copy would double the time."""

        def check() -> None:
            count, stored = len(list(self.best_chain(name))), self._stored[name]
            if count < stored:
                raise Broken(f"{name} restarts with {count} blocks, but it began with {stored}")

        self.world.at_process(name, self.world.core(name), self.world.seconds, check)

    # The two invariants.

    def await_agreement(self) -> tuple[int, float, float]:
        """Wait for one tip. Returns the missing bytes, the time that it took, and its bound."""
        began = self.world.seconds
        self.world.run(began)  # Nodes that were down read their disks.
        chains = {name: dict(self.best_chain(name)) for name in self.names}
        missing = {name: self._missing_bytes(name, chains) for name in self.names}
        # At worst, the nodes catch up one after the other.
        catch_up = sum(starmap(self._catch_up_seconds_max, missing.items()))
        allowed = RECONNECT_SECONDS + catch_up + BLOCK_SECONDS
        failure = f"no agreement in {allowed:.0f} s, with these bytes missing: {missing}"
        self.wait_until(self._have_same_tip, allowed, failure)
        if len(list(self.best_chain(self.names[0]))) < max(map(len, chains.values())):
            raise Broken(f"the longest branch was lost: {self.progress()}")
        return sum(missing.values()), self.world.seconds - began, allowed

    def _missing_bytes(self, name: str, chains: Mapping[str, Mapping[bytes, int]]) -> int:
        """What a node lacks of each longer chain, and of the one that the miner extends."""
        own, wanted = chains[name], dict(chains.get(self.miner, {}))
        for chain in chains.values():
            wanted |= chain if len(chain) >= len(own) else {}
        return sum(size for block, size in wanted.items() if block not in own)

    def _catch_up_seconds_max(self, name: str, missing_bytes: int) -> float:
        """A node waits for a heartbeat, and then downloads from its slowest neighbour.

        It gets one window in each round trip. The bytes count twice: for headers, questions and
        interrupted answers. A lost datagram is noticed only at the next heartbeat.
        """
        links = [self._links[end] for pair in self.pairs if name in pair for end in pair]
        bandwidth = min(link.bytes_per_second for link in links)
        delay = self._links[name].delay_seconds + max(link.delay_seconds for link in links)
        round_trip = 2 * (delay + self.world.network.conditions.delay_seconds_mean)
        window_seconds = round_trip + (0.0 if self.has_connections else max(self.periods))
        download = 2 * missing_bytes * (1 / bandwidth + window_seconds / WINDOW_BYTES)
        return max(self.periods) + round_trip + download

    def _have_same_tip(self) -> bool:
        return len({next(self.best_chain(name), None) for name in self.names}) == 1

    def check_quiet(self) -> float:
        """Count the traffic of each link. Returns the most bytes a second, besides new blocks."""
        world, traffic = self.world, self.world.network.traffic
        # A slow link may need minutes for what the nodes had sent before they agreed.
        backlog = world.network.backlog()
        traffic.clear()
        world.run(world.seconds + SETTLED_SECONDS)
        backlog -= traffic
        before = min(sum(dict(self.best_chain(name)).values()) for name in self.names)
        traffic.clear()
        world.run(world.seconds + QUIET_SECONDS)
        traffic = traffic - backlog
        new = max(sum(dict(self.best_chain(name)).values()) for name in self.names) - before
        sent, pair = max(
            (traffic[one, other] + traffic[other, one], f"{one} and {other}")
            for one, other in combinations(self.names, 2)
        )
        rate = max(0, sent - COPIES_MAX * new) / QUIET_SECONDS
        if rate > IDLE_BYTES_PER_SECOND_MAX / min(1.0, *self.periods):
            raise Broken(f"{pair} agree, but exchange {rate:,.0f} bytes/s: {self.progress()}")
        return rate

    def progress(self) -> str:
        """See `Scenario`."""
        lengths = [len(list(self.best_chain(name))) for name in self.names]
        return f"a {self.layout} with chains of {lengths} blocks, heartbeats {self.periods} s"
