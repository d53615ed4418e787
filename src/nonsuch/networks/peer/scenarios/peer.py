"""Peers, their clients and some liars, with the shared faults for a minute.

A seed draws the connections, the machines and the transactions, and these features: discovery, slow
links, a fork on the disks, a pool, a client that mines, one machine for all peers, and visitors
(`visitors.py`). Always:

* each block that an honest peer stores is valid (`judge.py`), and records survive their encoding;
* a peer changes its tip only for a better one, or to set blocks from the future aside;
* after a restart it has each transaction and proof that it has accepted, and the same tip;
* transactions that leave its chain wait again;
* it does not fetch the same blocks again and again;
* clients get answers, peers mine and catch up, and blocks return when their time comes;
* each warning comes soon after its cause, and goes when that has gone (`health_judge.py`).

After the faults:

* all honest peers have the best tip, and the same waiting transactions;
* each accepted transaction is in the chain or waits, exactly once, and each peer says so;
* no honest peer was treated as a liar, and no correct ID was called wrong;
* a request that arrives twice changes a peer once.
"""

from __future__ import annotations

import functools
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from itertools import permutations

import msgspec

from nonsuch.networks.peer import block, facts, messages, records
from nonsuch.networks.peer.block import MICROSECONDS, AnyTransaction, BlockForm, Transaction
from nonsuch.networks.peer.blockchain.ledger import Ledger
from nonsuch.networks.peer.clients.client import PeerClient
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.plan import PLAN
from nonsuch.networks.peer.records import CHAIN_SUBJECT, BlockKept, PaymentDropped
from nonsuch.networks.peer.scenarios.cheats import CHEATS, PeerCheat
from nonsuch.networks.peer.scenarios.health_judge import WALLET_SECONDS, WARN_SECONDS, HealthJudge
from nonsuch.networks.peer.scenarios.judge import Ask, Judge, hash_of, require
from nonsuch.networks.peer.scenarios.mining_client import MiningClient, mined_header
from nonsuch.networks.peer.scenarios.tips import TipHistory
from nonsuch.networks.peer.scenarios.visitors import HASTY_PEER, TWIN, VISITORS, Visits
from nonsuch.networks.peer.server.sync import WINDOW_BLOCKS
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.peer.statistics import read_status
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.node import LOCAL, Connected, Core, Effect, Received
from nonsuch.scenarios.base import WATCH_SECONDS, BaseStory, Broken, random_clock
from nonsuch.scenarios.cores import NodeCopy
from nonsuch.scenarios.faults import WRONG_SECONDS, Fault, FaultScenario
from nonsuch.scenarios.plans import ORIGIN_SECONDS
from nonsuch.scenarios.splits import BANDWIDTHS, CHECKED_DEPTH_MAX, DELAYS_SECONDS
from nonsuch.sim.access import AccessLink
from nonsuch.sim.machine import Write
from nonsuch.sim.world import Ranks, Told
from nonsuch.work.target import Target

HEARTBEATS_SECONDS = 11.0
"""After this time, all messages have arrived, and each peer has sent two heartbeats."""

MENDED_SECONDS = 300.0
"""After the faults, longest time until all peers agree. A block takes some seconds."""

WAIT_SECONDS_MAX = 40.0
"""Longest wait without a fault: a call fails after 10 s, the next follows within 5 s, a heartbeat
within 5 s, and each of two liars can hold up a download for 10 s."""

LONG_SECONDS = 35.0
"""Added to the time of this network's own faults, so that a missing warning is overdue."""

IDLE_SECONDS_MAX = 2.0
"""Longest time without a search. A peer needs no other node for it, so no lie excuses more."""

DRIFT_SECONDS = 2.0
"""How far a peer's time may be off between two readings of its clock."""

FETCHES_MAX = 4
"""How often a peer may get one block from another: on two connections, each a second time."""

TARGET = Target.from_work(64)
"""So easy that thousands of blocks, and a cheat's variants, cost little."""

HASH_RATE = 10.0
LIAR_HASH_RATE = 25.0
"""Nearly as much as the honest peers together, so that a liar's blocks matter."""

BLOCK_SECONDS = 3
WAITING_MAX = 50

OWN_BLOCKS = 3
"""Only the last blocks of a stored branch have transactions that the other branch lacks."""

DIGITS = "0123456789"

MISTAKEN_SHARE = 0.05
"""Share of the clients whose transaction is invalid."""

WIRES = partial(PeerWire, dialled=True), partial(PeerWire, dialled=False)

REPEATS = 3
"""Clients that send the same payment in the end, one each second."""

BLAMELESS = ("silent for", "no hello", "it says", "stopped")
"""Reasons for which an honest peer may be disconnected, after it or a link was frozen."""

DISCOVERY, SLOW_LINKS, FORK, POOL = "discovery", "slow links", "a fork", "--pool"
MINING_CLIENT, ONE_MACHINE, VISITS = "a client that mines", "one machine", "visitors"

MINORITY_PEERS = 2

LONG_REORG = "a reorganisation of several blocks"
DEEP_REORG = "a reorganisation deeper than a download window"
SET_ASIDE = "a peer sets blocks from the future aside"


class PeerStory(BaseStory, frozen=True):
    """The result of a successful run."""

    accepted: int
    height: int
    reorgs: int


class PeerScenario(FaultScenario[PeerStory]):
    """One run of the scenario. `promises` has clients by their transactions' and blocks' hashes."""

    network = "peer"
    plan = PLAN
    faults_max = 12
    cases = {"fork": {FORK}, "mining-client": {MINING_CLIENT}}  # noqa: RUF012
    required = (*FaultScenario.required, LONG_REORG, DEEP_REORG)
    cheat_kinds: tuple[str, ...] = CHEATS
    settings = PeerSettings(target=TARGET, waiting_max=WAITING_MAX)
    version = block.VERSION
    fork_depths: tuple[int, ...] = (2, 2, 8, 140)
    case_clients = block.BLOCK_TRANSACTIONS

    def __init__(self, seed: int, case: str = "") -> None:
        super().__init__(seed, Ranks(chunk_nonces=8), case)
        rng = self.rng
        self.cheats = () if case else tuple(rng.sample(self.cheat_kinds, rng.choice([0, 1, 1, 2])))
        self._honest = self.member_names(2 if case else rng.randint(2, 5))
        self._is_one_machine = self.feature(ONE_MACHINE, 0.2)
        if self._is_one_machine:  # A name is also the address that the other peers see.
            self._honest = [f"127.0.0.{at + 1}" for at in range(len(self._honest))]
        self._judge = self._create_judge()
        self._clients: dict[str, tuple[str, AnyTransaction]] = {}
        self._answers: list[object] = []
        self._tips = {name: TipHistory(name, self._judge) for name in self._honest}
        self._ahead_seconds_max = self._headers_seconds = 0.0
        self._fetches = Counter[tuple[str, str, bytes]]()
        self._health = HealthJudge(self, self._tips, [*self._honest, *self.cheats])
        self._add_nodes()
        self._add_users()

    def _create_judge(self) -> Judge:
        return Judge(TARGET.bits, self.settings.network.encode())

    def play(self) -> PeerStory:
        """See `Scenario`."""
        health, wait_seconds = self._health, WAIT_SECONDS_MAX + self._headers_seconds
        self.bound_waits(self._stalled_nodes, wait_seconds)
        self.bound_waits(self._idle_peers, IDLE_SECONDS_MAX)
        self.bound_waits(self._overdue_branches, HEARTBEATS_SECONDS)
        self.bound_waits(health.missing_warnings, WARN_SECONDS)
        self.bound_waits(health.hidden_cuts, WALLET_SECONDS)
        self.bound_waits(health.false_warnings, wait_seconds)
        self.run_faults()
        self.end_faults(leaving={"floods"} & {*self.cheats})
        self.world.run(self.world.seconds + (WATCH_SECONDS if self.case else HEARTBEATS_SECONDS))
        self.wait_until(lambda: not any(health.false_warnings()), MENDED_SECONDS, "a warning stays")
        self.wait_until(self._have_same_ledger, MENDED_SECONDS, "the peers do not agree")
        if not self.case:
            if not (self._is_slow or self.world.network.conditions.cut) and self.feature(VISITS):
                self._receive_visitors(self._honest[0])
            self._repeat_payment()
            self._repeat_requests(NodeCopy(self.world, self._honest[0]))
        self._check_outcome()
        reorgs = max(self._ledger_of(name).reorgs for name in self._honest)
        height = self._tips[self._honest[0]].tip.height
        self.note_incident(f"{len(self._honest)} honest peers agree on block {height}")
        accepted = sum(getattr(self._verdict_of(name), "accepted", 0) for name in self._clients)
        if len(self._honest) >= 2 * MINORITY_PEERS and self.feature("a minority"):
            self._cut_off_minority()
        return PeerStory(*self.story_fields(), accepted, height, reorgs)

    def _cut_off_minority(self) -> None:
        """Other partitions seldom last until a warning is due."""
        seconds = WARN_SECONDS + HEARTBEATS_SECONDS
        self.partition(self._honest[:MINORITY_PEERS], self.world.names, seconds)
        self.world.run(self.world.seconds + seconds)

    def _receive_visitors(self, host: str) -> None:
        visits, change = Visits(self.world, host, WIRES), msgspec.structs.replace
        twin = change(self.settings, name=TWIN, neighbours=("host", TWIN), mines=False)
        make = partial(Peer, rng=self.world.new_rng(), origin_seconds=ORIGIN_SECONDS)
        visits.add("NeighbourIsSelf", make(twin), TWIN)
        visits.add("SameId", make(change(twin, neighbour_names=("another", TWIN))))
        visits.add("another network", make(change(twin, network="another")))
        if twin.coins:  # Not the other way round: a browser tab lacks the package for coins.
            visits.add("--coins to join it", make(change(twin, coins=False)))
        rule = self._ledger_of(host).terms.name
        hello = messages.Hello("peer", self._judge.genesis.id, rule=rule)
        visits.add("from a peer", (hello, *HASTY_PEER))
        visits.receive(VISITORS[rule], messages.Stop())

    def _repeat_payment(self) -> None:
        for number in range(REPEATS):
            self._add_client(f"payer-{number}", ("same0000", "one coffee"))
            self.world.run(self.world.seconds + 1.0)
        failure = "the peers do not agree on repeated payments"
        self.wait_until(self._have_same_ledger, MENDED_SECONDS, failure)

    def _repeat_requests(self, copy: NodeCopy) -> None:
        """A copy gets each request that changes a peer twice, as after a lost answer."""
        copy.handle(Connected(1, "127.0.0.1:1"))
        copy.ask(messages.Hello("client"), 1)

        def state_after(request: messages.Request) -> tuple[object, ...]:
            [answer], [status] = copy.ask(request, 1), copy.ask(messages.AskStatus(), 1)
            assert isinstance(status, messages.Status)
            statistics = read_status(status.statistics)
            is_accepted = isinstance(answer, messages.Verdict) and answer.accepted
            return is_accepted, statistics.tip, statistics.digest

        def repeat(request: messages.Request) -> None:
            failure = f"a repeated {type(request).__name__} has another result"
            require(state_after(request) == state_after(request), failure)

        for number in range(REPEATS * block.BLOCK_TRANSACTIONS):
            payment = "same0000", f"coffee {number}"
            repeat(self._draw_request("repeater", self._honest[0], payment)[0])
        repeat(messages.Generate(1, bytes(block.ID_BYTES)))
        [template] = copy.ask(messages.AskTemplate(), 1)
        if isinstance(template, messages.Template) and template.number:
            nonce = mined_header(template.prefix, template.bits).nonce
            repeat(messages.OfferProof(template.number, nonce))

    def own_faults(self, victim: str, seconds: float) -> Mapping[str, Fault]:
        """See `FaultScenario`. Clients still reach a peer that is isolated."""
        rng, seconds = self.fault_rng, seconds + LONG_SECONDS
        peer = rng.choice([self._honest[0], rng.choice(self._honest)])  # The first may only listen.
        faults: dict[str, Fault] = {}
        faults["isolation"] = partial(self.partition, {peer}, self._addresses, seconds)
        if not self._is_one_machine:
            jump = partial(self._jump_clocks, rng.choice(WRONG_SECONDS), seconds, [peer])
            faults["long wrong clock"] = jump
        return faults

    def _stop_pool_for_long(self) -> None:
        """A peer warns only after twelve block intervals, so the faults go on for longer."""
        self._work_ends = max(self._work_ends, self.world.seconds + 3 * LONG_SECONDS)
        self.crash("pool", 3 * LONG_SECONDS)

    def has_work(self) -> bool:
        """See `FaultScenario`. Clients keep coming, except in a tiny case."""
        if self.case:
            return len(self._clients) < self.case_clients or not self._have_same_ledger()
        return super().has_work()

    def open_work(self, name: str) -> str:
        """See `FaultScenario`."""
        if name not in self._honest:
            return ""
        standing = self.world.core_of(name, Peer).standing()
        return "a download" if standing.syncing else "waiting transactions" * bool(standing.waiting)

    def set_clock(self, name: str, ahead_seconds: float) -> None:
        """See `FaultScenario`. Peers on one machine have one clock."""
        self._ahead_seconds_max = max(self._ahead_seconds_max, ahead_seconds)
        self._tips[name].may_be_misled |= ahead_seconds < 0 and not self._is_one_machine
        for other in self._honest if self._is_one_machine else [name]:
            super().set_clock(other, ahead_seconds)

    def restart(self, name: str, *, keep_disk: bool = True) -> None:
        """See `FaultScenario`."""
        if not (keep_disk or self.world.is_up(name)):
            self._tips[name].forget()
        super().restart(name, keep_disk=keep_disk)

    # Peers.

    def _add_nodes(self) -> None:
        rng, names = self.rng, [*self._honest, *self.cheats]
        self._addresses = {name: f"10.0.0.{at}:6000" for at, name in enumerate(names, 1)}
        self._names = {key: name for name, at in self._addresses.items() for key in (name, at)}
        self._discovers, self._is_slow = self.feature(DISCOVERY, 0.3), self.feature(SLOW_LINKS, 0.3)
        link_chance = rng.choice([0.0, 0.4, 0.4])
        for number, name in enumerate(self._honest):
            # A line through all peers connects them; some further links are drawn.
            sure = set(self._honest[:number][-1:])
            extra = {other for other in names if other != name and rng.random() < link_chance}
            self._add_peer(name, sorted(sure if self.case else sure | extra), self._create_peer)
            if not self.case and rng.random() < 0.3:
                self.world.at(0, partial(self.world.crash, name))
                self.after(rng.uniform(0, 10), partial(self.restart, name))
        for kind in self.cheats:
            self._add_peer(kind, self._honest, self._create_cheat)
        self.victims, self.clocks, self.forgetful = ([*self._honest] for _ in range(3))
        if self.feature(FORK, 0.4):
            self._store_fork(2 if self.case else rng.choice(self.fork_depths))
        if self.feature(POOL, 0.2):
            has_outage = self.feature("a long outage of that pool")
            self.add_pool(self._honest if has_outage else rng.sample(self._honest, 2))
            if has_outage:
                self.after(rng.uniform(0, 10), self._stop_pool_for_long)

    def _add_peer(
        self, name: str, neighbours: list[str], factory: Callable[[PeerSettings], Core]
    ) -> None:
        rng = self.rng
        settings = msgspec.structs.replace(
            self.settings,
            name=name,
            neighbours=tuple(neighbours),
            neighbour_names=tuple(neighbours),
            discover=self._discovers and rng.random() < 0.8,
            address=self._addresses[name],
            heartbeat_seconds=5.0 if self.case else rng.choice([2.0, 5.0, 5.0]),
        )
        self.world.add(
            name,
            partial(factory, settings),
            hash_rate=LIAR_HASH_RATE if name in self.cheats else HASH_RATE,
            listens=True,
            dials=self._names,
            wires=WIRES if self._is_slow else None,
            local=self._answers.append,
            **random_clock(rng),
        )
        if self._is_slow:
            link = AccessLink(rng.choice(BANDWIDTHS), rng.choice(DELAYS_SECONDS))
            self.world.set_access(name, link)

    def _create_peer(self, settings: PeerSettings) -> Peer:
        return Peer(settings, self.world.new_rng(), self.origin_seconds(settings.name))

    def _create_cheat(self, settings: PeerSettings) -> Core:
        release = self.rng.uniform(5, self.trouble_seconds)
        return PeerCheat(self._create_peer(settings), settings.name, self.world.new_rng(), release)

    def _store_fork(self, depth: int) -> None:
        """Write one of two branches to most disks. Each third peer is a newcomer."""
        self.world.checks = depth <= CHECKED_DEPTH_MAX
        if self._is_slow:  # Before the first block, all nodes may share one line for the headers.
            shared_bytes = len(self._addresses) * depth * block.HEADER_BYTES
            self._headers_seconds = shared_bytes / min(BANDWIDTHS)
        apart_seconds = 1.5 if self.case else self.rng.uniform(0, 10)  # Clients use both branches.
        sides = {*self._honest[::3]}, {*self._honest[1::3]}
        self.world.partition(*sides, seconds=apart_seconds)
        for side, names in enumerate(sides):
            blocks = self._stored_branch(self._judge.genesis.id, depth + side, side)
            for stored in blocks:
                self._judge.add(stored.form)
            for name in sorted(names):
                self.world.write_records(name, CHAIN_SUBJECT, map(BlockKept.of, blocks))

    @classmethod
    @functools.cache
    def _stored_branch(cls, parent: bytes, length: int, side: int) -> list[block.Block]:
        blocks: list[block.Block] = []
        for height in range(1, length + 1):
            time = ORIGIN_SECONDS - (length - height) * BLOCK_SECONDS
            body = cls._stored_body(height, side, is_own=height > length - OWN_BLOCKS)
            template = block.Template(parent, body, time, TARGET.bits, cls.version)
            blocks.append(template.block(mined_header(template.prefix, TARGET.bits).nonce))
            parent = blocks[-1].id
        return blocks

    @staticmethod
    def _stored_body(height: int, side: int, *, is_own: bool) -> list[AnyTransaction]:
        content = f"block {height}" + f" of branch {side}" * is_own
        return [Transaction("abcd1234", content, at) for at in range(block.BLOCK_TRANSACTIONS)]

    # Clients.

    def _add_users(self) -> None:
        rng, seconds = self.rng, 1.0 if self.case else self.trouble_seconds
        for number in range(self.case_clients if self.case else rng.randint(0, 60)):
            self.after(rng.uniform(0, seconds), partial(self._add_client, f"client-{number}"))
        if self.feature(MINING_CLIENT, 0.3):
            client = partial(MiningClient, 0.5 if self.case else 2 * BLOCK_SECONDS, 0.5)
            self.world.add("miner", client, dials=self._honest[0])

    def _add_client(self, name: str, payment: tuple[str, str] | None = None) -> None:
        """Add a client that sends a transaction to an honest peer."""
        peer = self.rng.choice(self._honest)
        request, transaction = self._draw_request(name, peer, payment)
        self._clients[name] = peer, transaction
        client = partial(PeerClient, request, patient=True)
        self.world.add(name, lambda: client(self.world.new_rng()), dials=peer)

    def _draw_request(
        self, name: str, peer: str, payment: tuple[str, str] | None
    ) -> tuple[messages.Request, AnyTransaction]:
        """A `payment` (sender, content) or a greeting of the client `name`, for this peer."""
        del peer
        rng = self.rng
        sender = "".join(rng.choices("abcXYZ", k=4)) + "".join(rng.choices(DIGITS, k=4))
        timestamp = int(self._true_unix() * MICROSECONDS)
        greeting = f"{name} says hello" + "|" * (not self.case and rng.random() < MISTAKEN_SHARE)
        fields = *(payment or (sender, greeting)), timestamp
        return messages.SubmitTransaction(*fields), Transaction(*fields)

    # What peers store, send and report.

    def before_step(self, name: str, step: Effect | Write) -> None:
        """Validate each block that an honest peer stores."""
        if isinstance(step, Write) and name in self._tips:
            self._check_stored(name, (persist.record for persist in step.records))
        super().before_step(name, step)

    def _check_stored(self, name: str, stored: Iterable[object]) -> None:
        latest = self._true_unix() + self._ahead_seconds_max + DRIFT_SECONDS
        for one in filter(None, stored):
            require(records.decode_record(records.encode_record(one)) == one, f"{one} is misread")
            if isinstance(one, BlockKept):
                branch = self._judge.add(msgspec.msgpack.decode(one.data, type=BlockForm))
                require(self._judge.is_due(branch, latest), f"{name} takes a block too far ahead")

    def _true_unix(self) -> float:
        return ORIGIN_SECONDS + self.world.seconds

    def on_send(self, name: str, receiver: str, message: object) -> None:
        """Note what a peer promises, and count the blocks that honest peers fetch."""
        self._health.on_send(name, receiver, message)
        match message:
            case messages.Verdict(accepted=True) if receiver in self._clients:
                self.promises[name][hash_of(self._clients[receiver][1])] = receiver
            case messages.Reward(accepted=True) if receiver:
                self.promises[name][self.world.core_of(receiver, MiningClient).offered] = receiver
            case messages.Hello(role="peer"):
                self._fetches.clear()
            case messages.Blocks(blocks=(first, *_)) if {name, receiver} <= self._tips.keys():
                self._fetches[fetch := (name, receiver, first.header)] += 1
                failure = f"{receiver} fetches the same blocks from {name} again and again"
                require(self._fetches[fetch] <= FETCHES_MAX, failure)
            case _:
                pass

    def hear(self, emitted: Told) -> None:
        """Judge each new tip and each accusation."""
        _, name, fact = emitted
        if name not in self._tips:
            return
        self._health.hear(name, fact)
        match fact:
            case facts.TipMoved():
                self._on_tip_moved(self._tips[name], fact)
            case facts.Reorganised():
                self._on_reorganised(name, fact.left)
            case facts.PeerDropped(address=address, reason=why) if not why.startswith(BLAMELESS):
                other = self._names.get(address, "")
                require(other not in self._tips, f"{other} is honest, but was disconnected: {why}")
                if other:
                    self.note_caught(name, other, why)
            case facts.NeighbourMisnamed() | facts.SameId() if fact.name != TWIN:
                raise Broken(f"{name} calls a correct ID wrong: {fact}")
            case _:
                pass

    def _on_tip_moved(self, history: TipHistory, fact: facts.TipMoved) -> None:
        if history.move_to(bytes.fromhex(fact.tip), self._true_unix()):
            self.note_situation(SET_ASIDE)
        history.check_waiting(fact.waiting)

    def _on_reorganised(self, name: str, left_count: int) -> None:
        self.after(0, partial(self._check_as_if_restarted, name))
        if left_count > 1:
            self.note_situation(LONG_REORG)
        if left_count > WINDOW_BLOCKS:
            self.note_situation(DEEP_REORG)

    # Restarts.

    def _copy_of(self, name: str) -> Ask:
        copy = NodeCopy(self.world, name)
        return lambda request: copy.ask(request, LOCAL)[0]

    def on_start(self, name: str) -> None:
        """An orderly stop writes records without a step."""
        if name in self._tips:
            self._check_stored(name, self.world.records(name))
            self._health.on_start(name)
        super().on_start(name)

    def check_restart(self, name: str) -> None:
        """See `FaultScenario`."""
        self._check_promises(name, self._copy_of(name))

    def _sent_transactions(self) -> list[AnyTransaction]:
        return [sent for _, sent in self._clients.values()]

    def _check_promises(self, name: str, ask: Ask) -> None:
        """A payment may be held, but only with a record."""
        states = self._judge.check_answers(ask, self._sent_transactions())
        stored = self.world.records(name)
        kept = {key for key, state in states.items() if state in ("waiting", "confirmed")}
        kept |= {hash_of(one.payment) for one in stored if isinstance(one, PaymentDropped)}
        kept |= {block.read_header(one.data).id for one in stored if isinstance(one, BlockKept)}
        for key, client in self.promises.get(name, {}).items():
            is_known = key in kept and states.get(key) != "unknown"
            require(is_known, f"{name} has lost what it had accepted from {client}")

    def _check_as_if_restarted(self, name: str) -> None:
        """Once all is on disk, a restart must give the tip and the transactions that it has."""
        if self.world.is_writing(name) or not self.world.in_touch(name):
            self.after(WATCH_SECONDS, partial(self._check_as_if_restarted, name))
            return
        history, ask = self._tips[name], self._copy_of(name)
        failure = f"a restart would take {name} from its tip {history.tip.height}"
        require(self._judge.read_chain(ask)[-1] is history.tip, failure)
        status = ask(messages.AskStatus())
        assert isinstance(status, messages.Status)
        history.check_waiting(msgspec.json.decode(status.statistics)["waiting"])
        self._check_promises(name, ask)

    # Progress.

    def _stalled_nodes(self) -> Iterator[str]:
        """Clients without an answer, and peers behind a neighbour."""
        for name, (whom, _) in self._clients.items():
            if self._verdict_of(name) is None and self.world.in_touch(name, whom):
                yield f"{name} has no answer"
        for name, other in permutations(self._honest, 2):
            ours, theirs = self._tips[name].tip, self._tips[other].tip
            is_due = self._judge.is_better(theirs, ours) and self._judge.is_due(
                theirs, self.unix(name)
            )
            is_linked = other in self.world.core_of(name, Peer).links
            if is_due and is_linked and self.world.in_touch(name, other):
                known, tree = self._ledger_of(name).tree, self._ledger_of(other).tree
                count = sum(entry.block.id in known for entry in filter(tree.on_best, tree))
                yield f"{name} lacks the blocks of {other} after the first {count}"

    def _idle_peers(self) -> Iterator[str]:
        for name in filter(self.world.in_touch, self._honest):
            peer = self.world.core_of(name, Peer)
            if not peer.standing().mining and peer.ledger.rule.template(peer.unix):
                yield f"{name} does not mine"

    def _overdue_branches(self) -> Iterator[str]:
        for name in filter(self.world.in_touch, self._honest):
            if self._tips[name].is_overdue(self.unix(name)):
                yield f"{name} lacks blocks that it has set aside, although their time has come"

    def _ledger_of(self, name: str) -> Ledger:
        return self.world.core_of(name, Peer).ledger

    def _verdict_of(self, name: str) -> messages.Verdict | None:
        core = self.world.core_of(name, PeerClient)
        assert core.failure is None, core.failure
        assert core.answer is None or isinstance(core.answer, messages.Verdict)
        return core.answer

    def _have_same_ledger(self) -> bool:
        ledgers, world = [self._ledger_of(name) for name in self._honest], self.world
        first = ledgers[0]
        return (
            all(ledger.tip.block.id == first.tip.block.id for ledger in ledgers)
            and all(world.in_touch(name) and not world.is_writing(name) for name in self._honest)
            and not any(one.is_overdue(self._true_unix()) for one in self._tips.values())
            and self._judge.is_due(self._tips[self._honest[0]].tip, self._true_unix())
            and all(ledger.digest == first.digest for ledger in ledgers)
            and self._has_mined_all()
            and all(self._verdict_of(name) is not None for name in self._clients)
        )

    def _has_mined_all(self) -> bool:
        return not self._ledger_of(self._honest[0]).rule.idle().could_mine

    def progress(self) -> str:
        """See `Scenario`."""
        ledgers = [self._ledger_of(name) for name in self._honest]
        stands = [(e.tip.height, e.tip.block.id.hex()[:8], len(e.waiting)) for e in ledgers]
        answers = [name for name in self._clients if self._verdict_of(name) is None]
        return f"{stands}, unanswered: {answers}"

    # The end.

    def _ask(self, name: str, request: messages.Request) -> object:
        """A peer that is not writing answers its user at once."""
        self.world.deliver(name, Received(LOCAL, request))
        return self._answers.pop()

    def _check_outcome(self) -> None:
        judge, tip = self._judge, self._tips[self._honest[0]].tip
        for name in self._honest:
            ask = partial(self._ask, name)
            require(judge.read_chain(ask)[-1] is tip, f"{name} shows another chain than the others")
            self._check_promises(name, ask)
            self._check_as_if_restarted(name)
        self.note_held(
            "all honest peers reach the same tip and mempool",
            "each stored block is valid, and only more work changes a tip",
            "no accepted transaction is lost silently, or mined twice",
            "no honest peer is accused",
            "each warning is true, comes in time, and ends",
        )
