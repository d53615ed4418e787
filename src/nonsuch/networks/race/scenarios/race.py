"""Three nodes that race for the same texts, through half a minute of everything that can go wrong.

A seed draws the network, the machines and their clocks, whether the ledger is a file that the nodes
share or behind a keeper, with some liars among its nodes, what is in it already, clients and a plan
of faults. Clients send a few texts again and again, to each node in another order, in pieces.
Nodes and the keeper crash, freeze, are cut off and slow; in some seeds a person deletes the ledger,
or puts an older copy of it back. Then all is mended, and what must hold is checked:

* nothing that was accepted is lost: every arrival was raced for;
* every race has exactly one entry: the ledger has a text as often as the node where it arrived most
  often has had it;
* whatever happened to the ledger, a text that all nodes take at the end gets one entry more;
* a client that watches a race hears that it is lost as soon as the ledger says so;
* every entry is right: the first nonce, its hash, and all keys in their order;
* each win that a node reports is in the ledger and is reported once, and no node loses to itself;
* no honest node was taken for a liar;
* every core's own `check_invariants` held after every event (the world sees to that).

During the whole run, a node that can reach the ledger must get the result of each claim in time,
also while other nodes are frozen. It must not leave an open race without a search or a claim.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from datetime import UTC
from functools import partial
from operator import itemgetter

from nonsuch.networks.race import facts
from nonsuch.networks.race.ledger import Entry, key_of
from nonsuch.networks.race.ledger_link import KEEPER
from nonsuch.networks.race.ledger_position import PastRaces
from nonsuch.networks.race.ledger_server import Keeper
from nonsuch.networks.race.messages import End, Fragment
from nonsuch.networks.race.node import ANSWER_SECONDS, RaceNode
from nonsuch.networks.race.plan import PLAN
from nonsuch.networks.race.scenarios.cheats import CHEATS, RaceCheat, first_proof
from nonsuch.networks.race.scenarios.client import RaceClient
from nonsuch.networks.race.scenarios.ledger import MemoryFile
from nonsuch.networks.race.settings import KeeperSettings, RaceSettings
from nonsuch.node import Core
from nonsuch.scenarios.base import BaseStory, Broken, Scenario, random_clock
from nonsuch.scenarios.plans import ORIGIN_SECONDS
from nonsuch.sim.world import Told

CLIENTS_SECONDS = 20.0
"""After this time, all clients have sent their texts."""

MENDED_SECONDS = 300.0
"""How long mended nodes may take to have run all their races; one takes a few seconds."""

JOINED_SECONDS = 60.0

FILE_WAIT_SECONDS_MAX = 3.0
"""Longest wait for a result from a shared file: 60 turns of `FILE_SECONDS_MAX`."""

KEEPER_WAIT_SECONDS_MAX = ANSWER_SECONDS + 5.0 + FILE_WAIT_SECONDS_MAX
"""The same from a keeper: a node gives up a dead connection, and dials again within 5 s. A hostile
network may cut or block the next connections too, so it gets three times as long."""

DIFFICULTY = 1
HASH_RATE = 200.0
"""Of one node: it finds a nonce in some seconds."""

PIECE_SECONDS_MAX = 0.15
"""Between two pieces of a text: less than any pause that ends it."""

BLAMELESS = ("no hello",)
"""Why an honest node may be let go: it was frozen, or the network was."""

NODES = tuple(PLAN.name(number) for number in (1, 2, 3))
TEXTS = (
    "Your transaction data",
    "Alice pays Bob 5",
    "Bob pays Carol 5",
    "příliš žluťoučký kůň",
    "鉱夫",
    "two\nlines",
    "x" * 2000,
)


class RaceStory(BaseStory, frozen=True):
    """A seed that ended well. `arrivals` at all nodes together, and `wins` in the ledger."""

    keeper: bool
    replaced: bool
    went_back: bool
    arrivals: int
    wins: int
    stopped: int


class RaceScenario(Scenario[RaceStory]):
    """One run of the scenario."""

    network = "race"
    plan = PLAN
    trouble_seconds = 30.0
    faults_max = 8

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        rng = self.rng
        self._has_keeper = rng.random() < 0.5
        cheats = rng.sample(CHEATS, rng.choice([0, 0, 1, 2]))
        self.cheats = tuple(cheats) if self._has_keeper else ()
        self._replaced, self._went_back = rng.choices(
            [(False, False), (True, False), (False, True)], [6, 2, 2]
        )[0]
        self._by_hand = self._replaced or self._went_back  # Entries may be gone.
        self._texts = rng.sample(TEXTS, rng.randint(1, 4))
        self._clients: dict[str, tuple[str, str]] = {}
        olds = [_legacy_entry(rng.choice(self._texts)) for _ in range(rng.choice([0, 0, 1, 3]))]
        self._file = MemoryFile(self.world, olds)
        if self._has_keeper:
            settings = KeeperSettings(difficulty=DIFFICULTY)
            self._add_machine(KEEPER, lambda: Keeper(settings), has_file=True)
        for name in NODES:
            self._add_machine(name, partial(self._new_node, name), has_file=not self._has_keeper)
        for kind in self.cheats:
            self.world.add(kind, partial(self._new_cheat, kind), dials=KEEPER)

    def play(self) -> RaceStory:
        """See `Scenario`."""
        world, rng = self.world, self.rng
        keeper_seconds = KEEPER_WAIT_SECONDS_MAX * (3 if self._conditions_name == "hostile" else 1)
        wait_seconds = keeper_seconds if self._has_keeper else FILE_WAIT_SECONDS_MAX
        self.bound_waits(self._pending_waits, wait_seconds)
        self.wait_until(self._have_all_joined, JOINED_SECONDS, "the nodes do not find the ledger")
        begins = world.seconds
        for number in range(rng.randint(3, 20)):
            self._schedule_clients(number, begins)
        self.draw_faults()
        if self._by_hand:
            world.at(begins + rng.uniform(1, self.trouble_seconds), self._replace_ledger)
        world.run(begins + self.trouble_seconds)
        self.end_faults((*NODES, KEEPER) if self._has_keeper else NODES)
        for name in NODES:
            world.set_hash_rate(name, HASH_RATE)
        self._run_until_races_end()
        world.run(world.seconds + 1)
        self._check_outcome()
        self._resend_all_and_check()
        self.note_incident(f"all races are over; entries in the ledger: {len(self._file.entries)}")
        self.note_held("each entry has the first nonce", "no honest node is accused")
        self.note_held("no race has two winners")
        if not self._by_hand:
            self.note_held("no transaction is lost, unless a person replaces the ledger")
        return RaceStory(
            *self.story_fields(),
            self._has_keeper,
            self._replaced,
            self._went_back,
            sum(self._received_text_counts().values()),
            len(self._file.entries),
            self.count_facts(facts.RaceStopped),
        )

    # The nodes.

    def _add_machine(self, name: str, factory: Callable[[], Core], *, has_file: bool) -> None:
        rate = HASH_RATE * self.world.rng.uniform(0.3, 1.5)
        links, clock = self.plan.links((KEEPER,)), random_clock(self.world.rng)
        owner = self._file.slow_owner(name) if has_file else None
        self.world.add(name, factory, hash_rate=rate, local=owner, **links, **clock)

    def _new_node(self, name: str) -> RaceNode:
        settings = RaceSettings(
            name=name,
            difficulty=DIFFICULTY,
            has_keeper=self._has_keeper,
            finishes=self.seed % 4 == 0,
            zone=UTC,
        )
        return RaceNode(settings, self.world.new_rng(), ORIGIN_SECONDS)

    def _new_cheat(self, kind: str) -> RaceCheat:
        return RaceCheat(kind, self._texts, DIFFICULTY, self.world.new_rng())

    def _schedule_clients(self, number: int, begins: float) -> None:
        """A client sends a text to all nodes, as `tee` does, or to some of them, or late."""
        rng = self.rng
        text = rng.choice(self._texts)
        receivers = rng.sample(NODES, rng.choice([1, 2, 3, 3, 3]))
        at = begins + rng.uniform(0, self.trouble_seconds)
        for name in receivers:
            client = f"client-{number}-{name}"
            pieces = self._draw_text_fragments(text)
            self._clients[client] = name, text
            late = rng.choice([0, 0, rng.uniform(0, 0.01), rng.uniform(0, 10)])
            begin = partial(self._start_client, client, name, pieces)
            self.world.at(at + late, begin)

    def _start_client(self, client: str, name: str, pieces: list[tuple[float, object]]) -> None:
        self.world.add(client, lambda: RaceClient(pieces), dials=name, storage=False)

    def _draw_text_fragments(self, text: str) -> list[tuple[float, object]]:
        rng = self.rng
        data = rng.choice(["", " ", "\n"]).encode() + text.encode()
        # A newline in the middle would end it: it comes with what is behind it.
        cuts = sorted(rng.sample(range(1, len(data)), rng.randint(0, 3)))
        bounds = zip([0, *cuts], [*cuts, len(data)], strict=True)
        wait = partial(rng.uniform, 0, PIECE_SECONDS_MAX)
        pieces: list[tuple[float, object]] = [
            (wait(), Fragment(data[start:stop])) for start, stop in bounds
        ]
        match rng.choice(["end", "newline", "both", "pause"]):
            case "end":
                pieces.append((wait(), End()))
            case "newline":
                pieces.append((wait(), Fragment(b"\n")))
            case "both":
                pieces += [(wait(), Fragment(b"\n")), (0.0, End())]
            case _:
                pass
        return pieces

    def _replace_ledger(self) -> None:
        """A person puts an older copy back, deletes the ledger, or brings another one."""
        rng, entries = self.rng, self._file.entries
        self.note_incident("a person replaces the ledger", "replaced ledgers")
        if self._went_back:
            self._file.replace(entries[: rng.randint(0, len(entries))])
        else:
            self._file.replace(rng.choice([[], [_legacy_entry(self._texts[0])]]))

    def draw_fault(self) -> Callable[[], object]:
        """See `Scenario`."""
        rng = self.rng
        nodes = [*NODES, KEEPER] if self._has_keeper else [*NODES]
        victim = rng.choice(nodes)
        seconds = rng.uniform(0.1, 15)
        rate = rng.choice([0.0, HASH_RATE / 10, HASH_RATE * 10])
        crash = partial(self.crash, victim, seconds, silent=seconds > 12)
        acts: list[Callable[[], object]] = [
            crash,
            crash,
            partial(self.freeze, victim, seconds),
            partial(self.partition, {victim}, nodes, seconds, silent=seconds > 5),
            partial(self.world.set_hash_rate, victim, rate),
        ]
        return rng.choice(acts)

    # What must hold.

    def hear(self, emitted: Told) -> None:
        """Report the cheats that are caught."""
        _, node, fact = emitted
        if (
            isinstance(fact, facts.PeerDropped)
            and fact.address in self.cheats
            and not fact.reason.startswith(BLAMELESS)
        ):
            self.note_caught(node, fact.address, fact.reason)

    def _pending_waits(self) -> Iterator[str]:
        for name in NODES:
            races = self._node_core(name).races
            if self.world.in_touch(name, KEEPER if self._has_keeper else name):
                # A text may wait in the queue while others are searched.
                for text in races.claims if races.searches else races.waiting:
                    yield f"{name} waits in race {races.history.race_number(text)} for {text:.40}"

    def _node_core(self, name: str) -> RaceNode:
        return self.world.core_of(name, RaceNode)

    def _have_all_joined(self) -> bool:
        return {name for name, _ in self.facts_of(facts.LedgerJoined)} == set(NODES)

    def _run_until_races_end(self) -> None:
        self.world.run(self.world.seconds + CLIENTS_SECONDS)
        self.wait_until(self._are_all_races_over, MENDED_SECONDS, "races that do not end")

    def progress(self) -> object:
        """See `Scenario`."""
        return {name: self._node_core(name).statistics(0.0) for name in NODES}

    def _are_all_races_over(self) -> bool:
        return not any(self._node_core(name).races.waiting for name in NODES)

    def _received_text_counts(self) -> Counter[tuple[str, str]]:
        return Counter((name, fact.text) for name, fact in self.facts_of(facts.TransactionReceived))

    def _check_outcome(self) -> None:
        for entry in self._file.entries:
            if entry["node"] != "old":
                self._check_entry(entry)
        claims = Counter(map(itemgetter("node", "start_time", "end_time"), self._file.entries))
        if any(count > 1 for (node, _, _), count in claims.items() if node != "old"):
            raise Broken("one claim is in the ledger twice")
        arrivals = self._received_text_counts()
        texts = {text for _, text in arrivals}
        if self._conditions_name != "hostile" and not texts <= set(self._texts):
            raise Broken(f"a text that no client has sent: {texts - set(self._texts)}")
        for text in sorted(texts):
            self._check_wins_of_text(text, [arrivals[name, text] for name in NODES])
        self._check_reported_wins()
        for _, dropped in self.facts_of(facts.PeerDropped):
            if dropped.address in NODES and not dropped.reason.startswith(BLAMELESS):
                raise Broken(f"{dropped.address} is honest, and was dropped: {dropped.reason}")

    def _check_reported_wins(self) -> None:
        entries = [fact.entry for _, fact in self.facts_of(facts.LedgerUpdated)]
        if len(set(entries)) < len(entries):
            raise Broken("a node has told twice that it has won a race")
        if self._by_hand:
            return
        if any(entry.as_dict() not in self._file.entries for entry in entries):
            raise Broken("a node has told that it has won, and has not")
        losers = [(name, lost.winner) for name, lost in self.facts_of(facts.RaceLost)]
        losers += [(name, stopped.winner) for name, stopped in self.facts_of(facts.RaceStopped)]
        if any(name == winner for name, winner in losers):
            raise Broken("a node has lost to itself")

    def _check_wins_of_text(self, text: str, arrived: list[int]) -> None:
        """`arrived` is how often each node replied to a client that the text was accepted.

        A node may have taken one more: it crashed behind the disk and before the reply.
        """
        wins = self._entry_count(text) - self._old_entry_count(text)
        pasts = (self._node_core(name).races.history.closed for name in NODES)
        finished = [past.get(key_of(text), PastRaces()).finished for past in pasts]
        summary = f"{text[:40]!r}: taken {arrived}, finished {finished}, {wins} won"
        if self._by_hand:
            sent = Counter(name for name, sent_text in self._clients.values() if sent_text == text)
            if text in self._texts and wins > max(sent.values(), default=0):
                raise Broken(f"more winners than races: {summary}")
            return
        if any(done < taken for done, taken in zip(finished, arrived, strict=True)):
            raise Broken(f"an arrival is lost: {summary}")
        if wins != max(finished):
            raise Broken(f"not one winner a race: {summary}")

    def _old_entry_count(self, text: str) -> int:
        olds = (entry for entry in self._file.entries if entry["node"] == "old")
        return sum(entry["transaction_data"] == text for entry in olds)

    def _entry_count(self, text: str) -> int:
        return sum(entry["transaction_data"] == text for entry in self._file.entries)

    def _resend_all_and_check(self) -> None:
        """Every text comes once more, to all nodes: it gets one entry, and not two."""
        counts = {text: self._entry_count(text) for text in self._texts}
        before = self._received_text_counts()
        for text in self._texts:
            for name in NODES:
                pieces: list[tuple[float, object]] = [(0.0, Fragment(text.encode())), (0.0, End())]
                self._start_client(f"last {text} {name}", name, pieces)
        self._run_until_races_end()
        arrivals = self._received_text_counts()
        for text, count in counts.items():
            everywhere = all(arrivals[name, text] == before[name, text] + 1 for name in NODES)
            history = self._replaced and self._old_entry_count(text)
            if everywhere and not history and self._entry_count(text) != count + 1:
                counted = f"{self._entry_count(text) - count} winners of {text[:40]!r}"
                raise Broken(f"not one winner a race: {counted}")

    def _check_entry(self, entry: dict[str, object]) -> None:
        text = entry["transaction_data"]
        assert isinstance(text, str)
        if (entry["nonce"], entry["hash"]) != first_proof(text, "00" * DIFFICULTY):
            raise Broken(f"a wrong entry: {entry}")
        if tuple(entry) != Entry.__struct_fields__ or entry["node"] not in NODES:
            raise Broken(f"no entry: {entry}")


def _legacy_entry(text: str) -> dict[str, object]:
    """An entry of an earlier program, with a key that this one does not know."""
    entry = {"node": "old", "transaction_data": text, "nonce": 1, "remark": ["kept"]}
    return {**entry, "start_time": "then", "end_time": "then"}
