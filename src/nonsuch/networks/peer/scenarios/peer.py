"""Peers, their clients and some liars, with random faults for a minute.

A seed draws the network, its connections, the machines, their clocks, transactions and the faults:
crashes, frozen processes, cut links, partitions, and clocks that are hours or years off. Then all
faults end, and these must hold:

* all honest peers have the same tip, and the same waiting transactions;
* each transaction that was `Accepted` is in the chain or waits, exactly once,
  also if the same payment is sent again;
* no honest peer was treated as a liar, and no correct ID was called wrong;
* every core's own `check_invariants` held after every event.

During the whole run, clients must get answers, and peers must mine and catch up (`_stalled_nodes`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial

from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.block import MICROSECONDS, AnyTransaction, Transaction, key_of
from nonsuch.networks.peer.client import PeerClient
from nonsuch.networks.peer.ledger import Ledger
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.plan import PLAN
from nonsuch.networks.peer.scenarios.cheats import CHEATS, PeerCheat
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.node import LOCAL, Clock, Core, Received
from nonsuch.scenarios.base import BaseStory, Broken, Scenario, random_clock
from nonsuch.scenarios.plans import ORIGIN_SECONDS
from nonsuch.sim.world import Told
from nonsuch.work.target import Target

HEARTBEATS_SECONDS = 11.0
"""After this time, all messages have arrived, and each peer has sent two heartbeats."""

MENDED_SECONDS = 300.0
"""After the faults, longest time until all peers agree. A block takes some seconds."""

WAIT_SECONDS_MAX = 40.0
"""Longest wait without a fault: a call fails after 10 s, the next follows within 5 s, a heartbeat
within 5 s, and each of two liars can hold up a download for 10 s."""

TARGET = Target.from_work(2500)
HASH_RATE = 400.0
LIAR_HASH_RATE = 1000.0
"""Nearly as much as the honest peers together, so that a liar's blocks matter."""

WAITING_MAX = 200

DIGITS = "0123456789"

REPEATS = 3
"""Clients that send the same payment in the end, one each second."""

WRONG_SECONDS = (-5e7, -3 * 3600.0, 3 * 3600.0, 5e7)
"""How far a wrong clock is ahead: it shows another time zone, or another year."""

BLAMELESS = ("silent for", "no hello", "it says", "stopped")
"""Reasons for which an honest peer may be disconnected, after it or a link was frozen."""


class PeerStory(BaseStory, frozen=True):
    """The result of a successful run."""

    accepted: int
    height: int
    reorgs: int


class PeerScenario(Scenario[PeerStory]):
    """One run of the scenario."""

    network = "peer"
    plan = PLAN
    faults_max = 12
    cheat_kinds: tuple[str, ...] = CHEATS

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        rng = self.rng
        self.cheats = tuple(rng.sample(self.cheat_kinds, rng.choice([0, 0, 1, 1, 2])))
        self._honest = self.member_names(rng.randint(2, 5))
        self._clients: dict[str, tuple[str, AnyTransaction]] = {}
        self._add_nodes()

    def play(self) -> PeerStory:
        """See `Scenario`."""
        world = self.world
        self.bound_waits(self._stalled_nodes, WAIT_SECONDS_MAX)
        self.run_faults()
        self.end_faults((*self._honest, *self.cheats))
        for name in self._honest:
            self._set_clock(name)
        if "floods" in self.cheats:
            world.crash("floods")
        world.run(world.seconds + HEARTBEATS_SECONDS)
        self.wait_until(self._have_same_ledger, MENDED_SECONDS, "the peers do not agree")
        for number in range(REPEATS):
            self._add_client(f"payer-{number}", ("same0000", "one coffee"))
            world.run(world.seconds + 1.0)
        self.wait_until(
            self._have_same_ledger, MENDED_SECONDS, "the peers do not agree on repeated payments"
        )
        accepted = self._check_outcome()
        reorgs = max(self._ledger_of(name).reorgs for name in self._honest)
        height = self._ledger_of(self._honest[0]).tip.height
        self.note_incident(f"{len(self._honest)} honest peers agree on block {height}")
        self.note_held(
            "all honest peers reach the same tip and mempool", "no honest peer is accused"
        )
        self.note_held("no accepted transaction is lost silently, or mined twice")
        return PeerStory(*self.story_fields(), accepted, height, reorgs)

    def _add_nodes(self) -> None:
        rng, world = self.rng, self.world
        names = [*self._honest, *self.cheats]
        for number, name in enumerate(self._honest):
            # A line through all peers connects them; some further links are drawn.
            sure = set(self._honest[:number][-1:])
            extra = {other for other in names if other != name and rng.random() < 0.4}
            self._add_peer(name, sorted(sure | extra), self._create_peer)
            if rng.random() < 0.3:
                world.at(0, partial(world.crash, name))
                world.at(rng.uniform(0, 10), partial(self.restart, name))
        for kind in self.cheats:
            self._add_peer(kind, self._honest, self._create_cheat)
        for number in range(rng.randint(0, 60)):
            begins = rng.uniform(0, self.trouble_seconds)
            world.at(begins, partial(self._add_client, f"client-{number}"))

    def _add_peer(
        self, name: str, neighbours: list[str], factory: Callable[[PeerSettings], Core]
    ) -> None:
        settings = PeerSettings(
            name=name,
            neighbours=tuple(neighbours),
            neighbour_names=tuple(neighbours),
            target=TARGET,
            waiting_max=WAITING_MAX,
        )
        rate = LIAR_HASH_RATE if name in self.cheats else HASH_RATE
        links, clock = self.plan.links(neighbours), random_clock(self.world.rng)
        self.world.add(name, partial(factory, settings), hash_rate=rate, **links, **clock)

    def _create_peer(self, settings: PeerSettings) -> Peer:
        return Peer(settings, self.world.new_rng(), ORIGIN_SECONDS)

    def _create_cheat(self, settings: PeerSettings) -> Core:
        release = self.rng.uniform(5, self.trouble_seconds)
        return PeerCheat(self._create_peer(settings), settings.name, self.world.new_rng(), release)

    def _add_client(self, name: str, payment: tuple[str, str] | None = None) -> None:
        """Add a client that sends a `payment` (sender, content) or a greeting to an honest peer."""
        rng = self.rng
        sender = "".join(rng.choices("abcXYZ", k=4)) + "".join(rng.choices(DIGITS, k=4))
        timestamp = int((ORIGIN_SECONDS + self.world.seconds) * MICROSECONDS)
        sender, content = payment or (sender, f"{name} says hello")
        request = messages.SubmitTransaction(sender, content, timestamp)
        peer = rng.choice(self._honest)
        self._start_client(name, peer, request, Transaction(sender, content, timestamp))

    def _start_client(
        self, name: str, peer: str, request: messages.Request, transaction: AnyTransaction
    ) -> None:
        self._clients[name] = peer, transaction
        client = partial(PeerClient, request, patient=True)
        self.world.add(name, lambda: client(self.world.new_rng()), dials=peer)

    def draw_fault(self) -> Callable[[], object]:
        """See `Scenario`."""
        rng = self.rng
        victim = rng.choice(self._honest)
        seconds = rng.uniform(0.1, 20)
        side = {name for name in (*self._honest, *self.cheats) if rng.random() < 0.5} | {victim}

        def part() -> None:
            nodes = {*self._honest, *self.cheats, *self._clients}
            self.partition(side, nodes, seconds, silent=seconds > 5)

        ahead_seconds = rng.choice(WRONG_SECONDS)

        def put_clock_wrong() -> None:
            if self.world.is_up(victim):
                self.note_incident(f"{victim} gets a wrong time of day", "wrong clocks")
            self._set_clock(victim, ahead_seconds)
            self.after(seconds, partial(self._set_clock, victim))

        faults: list[Callable[[], object]] = [
            partial(self.crash, victim, seconds, silent=seconds > 15),
            partial(self.freeze, victim, seconds),
            part,
            put_clock_wrong,
        ]
        return rng.choice(faults)

    def _set_clock(self, name: str, ahead_seconds: float = 0.0) -> None:
        unix = ORIGIN_SECONDS + self.world.seconds + ahead_seconds
        self.world.deliver(name, Received(LOCAL, Clock(unix)))

    # Checks.

    def hear(self, emitted: Told) -> None:
        """Report the cheats that are caught."""
        _, node, fact = emitted
        if (
            isinstance(fact, facts.PeerDropped)
            and node in self._honest
            and fact.address in self.cheats
            and not fact.reason.startswith(BLAMELESS)
        ):
            self.note_caught(node, fact.address, fact.reason)

    def _stalled_nodes(self) -> Iterator[str]:
        """Clients without an answer, peers that do not mine, and peers behind a neighbour."""
        for name, (whom, _) in self._clients.items():
            if self._verdict_of(name) is None and self.world.in_touch(name, whom):
                yield f"{name} has no answer"
        peers = {name: self.world.core_of(name, Peer) for name in self._honest}
        for name, peer in peers.items():
            ours, is_idle = peer.ledger, not peer.standing().mining
            if is_idle and ours.template(peer.unix) and self.world.in_touch(name):
                yield f"{name} does not mine"
            for other in sorted(peer.links.keys() & peers):
                theirs = peers[other].ledger
                is_due = self.world.in_touch(name, other) and not theirs.is_ahead_of(peer.unix)
                if is_due and ours.is_better(theirs.tip.chainwork, theirs.tip.block.id):
                    chain = filter(theirs.tree.on_best, theirs.tree)
                    count = sum(entry.block.id in ours.tree for entry in chain)
                    yield f"{name} lacks the blocks of {other} after the first {count}"

    def _ledger_of(self, name: str) -> Ledger:
        return self.world.core_of(name, Peer).ledger

    def _verdict_of(self, name: str) -> messages.Verdict | None:
        core = self.world.core_of(name, PeerClient)
        assert core.failure is None, core.failure
        assert core.answer is None or isinstance(core.answer, messages.Verdict)
        return core.answer

    def _have_same_ledger(self) -> bool:
        ledgers = [self._ledger_of(name) for name in self._honest]
        first = ledgers[0]
        return (
            all(ledger.tip.block.id == first.tip.block.id for ledger in ledgers)
            and all(ledger.digest == first.digest for ledger in ledgers)
            and self._has_mined_all()
            and all(self._verdict_of(name) is not None for name in self._clients)
        )

    def _has_mined_all(self) -> bool:
        return not self._ledger_of(self._honest[0]).could_mine

    def _is_accounted_for(self, peer: str, key: bytes) -> bool:
        """`Ledger.check` has made sure that a transaction is in only one of the two, once."""
        ledger = self._ledger_of(peer)
        return key in ledger.waiting or ledger.is_confirmed(key)

    def progress(self) -> str:
        """See `Scenario`."""
        ledgers = [self._ledger_of(name) for name in self._honest]
        stands = [(e.tip.height, e.tip.block.id.hex()[:8], len(e.waiting)) for e in ledgers]
        answers = [name for name in self._clients if self._verdict_of(name) is None]
        return f"{stands}, unanswered: {answers}"

    def _check_outcome(self) -> int:
        accepted: list[bytes] = []
        for name, (peer, transaction) in self._clients.items():
            verdict = self._verdict_of(name)
            assert verdict is not None
            if not verdict.accepted:
                continue
            key = key_of(transaction)
            if key in accepted or not self._is_accounted_for(peer, key):
                raise Broken(f"{name}'s transaction was accepted, but is lost")
            accepted.append(key)
        conflicts = [*self.facts_of(facts.NeighbourMisnamed), *self.facts_of(facts.SameId)]
        for node, misnamed in conflicts:
            raise Broken(f"{node} calls a correct ID wrong: {misnamed}")
        for node, dropped in self.facts_of(facts.PeerDropped):
            are_honest = {node, dropped.address} <= set(self._honest)
            if are_honest and not dropped.reason.startswith(BLAMELESS):
                raise Broken(f"{dropped.address} is honest, but was disconnected: {dropped.reason}")
        return len(accepted)
