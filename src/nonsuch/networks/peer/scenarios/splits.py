"""Peers after a split; see `nonsuch.scenarios.splits`.

Also, no peer may disconnect another once they agree, whatever their heartbeats are. In some seeds
the peers discover each other; then they must still agree after the centre of a star has left.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from itertools import combinations

from nonsuch.networks.peer import block, facts
from nonsuch.networks.peer.messages import SubmitTransaction
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.plan import PLAN
from nonsuch.networks.peer.records import CHAIN_SUBJECT, BlockKept
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.node import LOCAL, Received
from nonsuch.scenarios.base import Broken, random_clock
from nonsuch.scenarios.plans import ORIGIN_SECONDS
from nonsuch.scenarios.splits import (
    BLOCK_SECONDS,
    DEPTH_MAX,
    HASH_RATE,
    QUIET_SECONDS,
    TARGET,
    SplitScenario,
    SplitStory,
)

HEARTBEAT_SECONDS = (0.5, 5.0, 5.0, 5.0, 5.0, 60.0)

OWN_BLOCKS = 10
"""Only the last blocks of a branch have transactions that the others lack. After a reorganisation
these wait again, and a full mempool would hide the end of the download."""

GENESIS = block.genesis_block(PeerSettings().network, TARGET)


class PeerSplitScenario(SplitScenario):
    """One run."""

    network = "peer-splits"
    plan = PLAN
    subject = CHAIN_SUBJECT

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.discovers = self.rng.random() < 0.5
        self._addresses = {name: f"10.0.0.{at}:6000" for at, name in enumerate(self.names, 1)}

    def play(self) -> SplitStory:
        """See `Scenario`."""
        story = super().play()
        if self.discovers and self.layout == "star" and self.miner in self.names[1:]:
            self.world.crash(self.names.pop(0), silent=True)
            self.world.run(self.world.seconds + 2 * BLOCK_SECONDS)
            self.await_agreement()
        return story

    def add_machines(self) -> None:
        """See `SplitScenario`."""
        super().add_machines()
        if self.discovers:
            self.pairs = list(combinations(self.names, 2))

    def add_node(self, name: str, neighbours: list[str]) -> None:
        """See `SplitScenario`."""
        world = self.world
        self.periods.append(self.rng.choice(HEARTBEAT_SECONDS))
        settings = PeerSettings(
            name,
            tuple(neighbours),
            target=TARGET,
            mines=name == self.miner,
            discover=self.discovers,
            address=self._addresses[name],
            heartbeat_seconds=self.periods[-1],
        )
        dials = {key: other for other, at in self._addresses.items() for key in (other, at)}
        world.add(
            name,
            lambda: Peer(settings, world.new_rng(), ORIGIN_SECONDS),
            hash_rate=HASH_RATE,
            listens=True,
            dials=dials,
            wires=(partial(PeerWire, dialled=True), partial(PeerWire, dialled=False)),
            **random_clock(self.rng),
        )

    def _transactions(self, text: str, number: int) -> list[block.Transaction]:
        length = block.CONTENT_CHARACTERS_MAX if self.is_long(number) else 0
        content = f"{text} {number}".ljust(length, "\N{COIN}")  # UTF-8 has four bytes for it.
        return [
            block.Transaction("abcd1234", content, at) for at in range(block.BLOCK_TRANSACTIONS)
        ]

    def stored_block(
        self, parent: bytes, number: int, branch: int, blocks_after: int
    ) -> tuple[bytes, object]:
        """See `SplitScenario`."""
        transactions = self._transactions(f"branch {branch * (blocks_after < OWN_BLOCKS)}", number)
        timestamp = ORIGIN_SECONDS - 3 * DEPTH_MAX + number + branch
        template = block.Template(parent or GENESIS.id, transactions, timestamp, TARGET.bits)
        # Compact bits round the target down, so one hash in 65,536 is above it.
        mined = min(map(template.block, range(2)), key=lambda candidate: candidate.id)
        return mined.id, BlockKept.of(mined)

    def submit_block_data(self, number: int) -> None:
        """See `SplitScenario`."""
        for new in self._transactions("new", number):
            request = SubmitTransaction(new.sender, new.content, new.timestamp)
            self.world.deliver(self.miner, Received(LOCAL, request))

    def best_chain(self, name: str) -> Iterator[tuple[bytes, int]]:
        """See `SplitScenario`."""
        entry = self.world.core_of(name, Peer).ledger.tree.tip
        while entry is not None:
            yield entry.block.id, entry.block.size
            entry = entry.parent

    def check_quiet(self) -> float:
        """See `SplitScenario`."""
        rate = super().check_quiet()
        for seconds, name, fact in self.world.facts:
            if isinstance(fact, facts.PeerDropped) and seconds > self.world.seconds - QUIET_SECONDS:
                raise Broken(f"{name} has dropped an honest peer: {fact}, in {self.progress()}")
        return rate
