"""Three nodes that race for the same texts, with the shared faults.

A seed draws the network, the machines, the features and the clients. The ledger is a file that the
nodes share, or is on a ledger server that also has cheats among its nodes. Clients send a few texts
again and again, to each node in another order, in pieces; in every fourth seed, their lines stall.
The ledger may be damaged for a while, and a person may delete it or put an older copy back. No node
loses its disk: the guarantee needs the journal, which numbers the races.

During the whole run, a node that can reach the ledger must get the result of each claim in time,
also while other nodes are frozen. It must not leave an open race without a search or a claim.
After the faults, all races must end as `judge.py` says. Then each text comes once more, and must
get one more entry, whatever has happened to the ledger.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from datetime import UTC
from functools import partial

from msgspec.structs import replace

from nonsuch.networks.race import facts
from nonsuch.networks.race.ledger_link import KEEPER
from nonsuch.networks.race.ledger_server import Keeper
from nonsuch.networks.race.messages import End, Fragment
from nonsuch.networks.race.node import ANSWER_SECONDS, RaceNode
from nonsuch.networks.race.plan import PLAN
from nonsuch.networks.race.scenarios.cheats import CHEATS, DIFFICULTY, TOKEN, RaceCheat
from nonsuch.networks.race.scenarios.client import (
    INVALID,
    Pieces,
    RaceClient,
    draw_pieces,
    draw_stalled_pieces,
)
from nonsuch.networks.race.scenarios.judge import BLAMELESS, LATE_TEXT, OLD, RaceJudge, Submission
from nonsuch.networks.race.scenarios.ledger import MemoryFile
from nonsuch.networks.race.settings import KeeperSettings, RaceSettings
from nonsuch.node import Core
from nonsuch.scenarios.base import WATCH_SECONDS, BaseStory, Broken, random_clock
from nonsuch.scenarios.faults import Fault, FaultScenario
from nonsuch.sim.world import Told

CLIENTS_SECONDS = 20.0
"""After this time, all clients have their replies, unless their connections are dead."""

MENDED_SECONDS = 300.0
"""How long mended nodes may take to have run all their races; one takes a few seconds."""

FILE_WAIT_SECONDS_MAX = 3.0
"""Longest wait for a result from a shared file: 60 turns of `FILE_SECONDS_MAX`."""

KEEPER_WAIT_SECONDS_MAX = ANSWER_SECONDS + 5.0 + FILE_WAIT_SECONDS_MAX
"""The same from a keeper: a node gives up a dead connection, and dials again within 5 s. A hostile
network may cut or block the next connections too, so it gets three times as long."""

HASH_RATE = 200.0
"""Of one node: it finds a nonce in some seconds."""

LOW_LIMITS = {"connections_max": 2, "open_max": 4, "outage_seconds": 3, "transaction_seconds": 5}
"""Settings with which the few clients of a seed reach each limit."""

LONG_TEXT = "x" * 2000
TEXTS = (
    *("Your transaction data", "Alice pays Bob 5", "Bob pays Carol 5", "GET rich"),
    *("příliš žluťoučký kůň", "鉱夫", "two\nlines", LONG_TEXT, "0", "-"),
)

OPEN_RACE, OPEN_CLAIM = "an open race", "an undecided claim"
CLOSE_FINISH = "a node that finds the nonce too late"


class RaceStory(BaseStory, frozen=True):
    """A seed that ended well. `arrivals` at all nodes together, and `wins` in the ledger."""

    keeper: bool
    replaced: bool
    went_back: bool
    arrivals: int
    wins: int
    stopped: int


class RaceScenario(FaultScenario[RaceStory]):
    """One run of the scenario. In a tiny case, two nodes get one text twice."""

    network = "race"
    plan = PLAN
    trouble_seconds = 30.0
    faults_max = 8
    required = (*FaultScenario.required, f"a restart with {OPEN_CLAIM}", CLOSE_FINISH, LATE_TEXT)
    cases: Mapping[str, tuple[str, ...]] = {
        "shared file": ("equal machines",),
        "ledger server": ("a ledger server",),
    }

    def __init__(self, seed: int, case: str = "") -> None:
        super().__init__(seed, case=case)
        rng, feature = self.rng, self.feature
        self._nodes = self.member_names(2 if case else 3)
        self._has_keeper = feature("a ledger server")
        self._went_back = feature("an older ledger", 0.2)
        self._replaced = not self._went_back and feature("another ledger", 0.2)
        text_count = len(TEXTS) if feature("many texts", 0.2) else rng.randint(1, 4)
        self._texts = TEXTS[1:2] if case else rng.sample(TEXTS, text_count)
        self._stalls = not case and seed % 4 == 2
        if self._stalls and LONG_TEXT not in self._texts:
            self._texts = [*self._texts, LONG_TEXT]
        old_count = rng.choice([1, 3]) * feature("old entries")
        olds = [_legacy_entry(rng.choice(self._texts)) for _ in range(old_count)]
        self._file = MemoryFile(self.world, olds)
        self._judge = RaceJudge(self, self._nodes, self._file)
        self._judge.is_replaced = self._replaced or self._went_back
        keeper_seconds = KEEPER_WAIT_SECONDS_MAX * (3 if self._conditions_name == "hostile" else 1)
        self._wait_seconds = keeper_seconds if self._has_keeper else FILE_WAIT_SECONDS_MAX
        self._add_nodes()
        if self._has_keeper:
            self._add_keeper()
        if case:
            self.trouble_seconds = 2.0

    def play(self) -> RaceStory:
        """See `Scenario`."""
        self.bound_waits(self._pending_waits, self._wait_seconds)
        self.after(WATCH_SECONDS, self._watch_outages)
        if self._judge.is_replaced:  # Afterwards the disks do not show where a node has joined.
            self._run_until_races_end()
            self.after(self.rng.uniform(1, self.trouble_seconds), self._replace_ledger)
        elif self.feature("a damaged ledger at the start", 0.2):
            self._damage_ledger(self.rng.uniform(1, 10))
        self._schedule_clients()
        self.run_faults()
        self.end_faults()
        self._run_until_races_end()
        self._judge.check_outcome()
        self._resend_all_and_check()
        return self._story()

    def _story(self) -> RaceStory:
        wins, stopped = len(self._file.entries), self.count_facts(facts.RaceStopped)
        self.note_incident(f"all races are over; entries in the ledger: {wins}")
        self.note_held("each entry has a valid proof", "no honest node is accused")
        self.note_held("no race has two winners")
        if not self._judge.is_replaced:
            self.note_held("a text has no more entries than rounds")
            self.note_held("no transaction is lost, unless a person replaces the ledger")
        arrivals = sum(sum(counts.values()) for counts in self.promises.values())
        features = self._has_keeper, self._replaced, self._went_back
        return RaceStory(*self.story_fields(), *features, arrivals, wins, stopped)

    # The nodes and their clients.

    def _add_nodes(self) -> None:
        settings = RaceSettings(DIFFICULTY, TOKEN, has_keeper=self._has_keeper, zone=UTC)
        settings = replace(settings, finishes=self.feature("--finish", 0.25))
        self._settings = replace(settings, **LOW_LIMITS if self.feature("low limits", 0.2) else {})
        are_equal = self.feature("equal machines", 0.3)
        for name in self._nodes:
            rate = HASH_RATE * (1 if are_equal else self.rng.uniform(0.3, 1.5))
            self._add_machine(name, partial(self._new_node, name), rate)
        self.clocks += self._nodes
        self._judge.has_pool = self.feature("--pool", 0.15)
        if self._judge.has_pool:
            self.add_pool(self._nodes)

    def _add_keeper(self) -> None:
        world, settings = self.world, KeeperSettings(DIFFICULTY, TOKEN)
        self._add_machine(KEEPER, lambda: Keeper(settings), 0.0)
        if self.feature("a node with a wrong token", 0.2):
            wrong = replace(self._settings, name="stranger", token="of another class")
            world.add(wrong.name, partial(RaceNode, wrong, world.new_rng()), dials={KEEPER: KEEPER})
        if self.feature("cheats", 0.6):
            self.cheats = tuple(self.rng.sample(CHEATS, self.rng.randint(1, 3)))
        for kind in self.cheats:
            world.add(kind, partial(RaceCheat, kind, self._texts, world.new_rng()), dials=KEEPER)

    def _add_machine(self, name: str, factory: Callable[[], Core], rate: float) -> None:
        links, clock = self.plan.links((KEEPER,)), random_clock(self.world.rng)
        owner = self._file.slow_owner(name) if name == KEEPER or not self._has_keeper else None
        self.world.add(name, factory, hash_rate=rate, local=owner, **links, **clock)
        self.victims.append(name)

    def _new_node(self, name: str) -> RaceNode:
        settings = replace(self._settings, name=name)
        return RaceNode(settings, self.world.new_rng(), self.origin_seconds(name))

    def _schedule_clients(self) -> None:
        """A client sends a text to all nodes, as `tee` does, or to some of them, or late."""
        rng, seconds = self.rng, self.trouble_seconds
        if self.case:
            self._send_all_texts()
            self.after(0.2, self._send_all_texts)
            return
        draw = draw_stalled_pieces if self._stalls else draw_pieces
        for _ in range(rng.randint(3, 20)):
            text, at = rng.choice(self._texts), rng.choice([0, *[rng.uniform(0, seconds)] * 9])
            for name in rng.sample(self._nodes, rng.choice([1, 2, 3, 3, 3])):
                late = rng.choice([0, 0, rng.uniform(0, 0.01), rng.uniform(0, 10)])
                start = partial(self._start_client, name, text, draw(text, rng))
                self.after(min(at + late, seconds), start)
        for pieces in INVALID if self.feature("invalid transactions", 0.3) else ():
            start = partial(self._start_client, rng.choice(self._nodes), "", pieces)
            self.after(rng.uniform(0, seconds), start)

    def _send_all_texts(self) -> None:
        for text in self._texts:
            for name in self._nodes:
                self._start_client(name, text, [(0.0, Fragment(text.encode())), (0.0, End())])

    def _start_client(self, name: str, text: str, pieces: Pieces) -> None:
        client = f"client-{len(self._judge.submissions) + 1}"
        self._judge.submissions[client] = Submission(name, text, self.world.seconds)
        self.world.add(client, lambda: RaceClient(pieces), dials=name, storage=False)

    def _node_core(self, name: str) -> RaceNode:
        return self.world.core_of(name, RaceNode)

    # Faults.

    def has_work(self) -> bool:
        """See `FaultScenario`."""
        return super().has_work() or any(map(self.open_work, self._nodes))

    def open_work(self, name: str) -> str:
        """See `FaultScenario`."""
        core = self.world.core(name)
        if isinstance(core, RaceNode) and core.races.waiting:
            return OPEN_CLAIM if core.races.claims else OPEN_RACE
        return OPEN_RACE if isinstance(core, Keeper) and core.statistics().races else ""

    def own_faults(self, victim: str, seconds: float) -> Mapping[str, Fault]:
        """See `FaultScenario`."""
        return {"damaged ledger": partial(self._damage_ledger, seconds)}

    def _damage_ledger(self, seconds: float) -> None:
        self.note_incident(f"the ledger is damaged for up to {seconds:.1f} s", "damaged ledgers")
        self._file.damage[:] = [{"node": "a person"}]
        self._mend_later("ledger", seconds, self._file.damage.clear)

    def _replace_ledger(self) -> None:
        """A person puts an older copy back, deletes the ledger, or brings another one."""
        rng, entries = self.rng, self._file.entries
        self.note_incident("a person replaces the ledger", "replaced ledgers")
        if self._went_back:
            self._file.replace(entries[: rng.randint(0, len(entries))])
        else:
            self._file.replace(rng.choice([[], [_legacy_entry(self._texts[0])]]))

    # What must hold.

    def on_send(self, name: str, receiver: str, message: object) -> None:
        """See `Watcher`."""
        self._judge.on_send(name, receiver, message)

    def check_restart(self, name: str) -> None:
        """See `FaultScenario`."""
        self._judge.check_restart(name)
        if any(getattr(record, "claim", None) for record in self.world.records(name)):
            self.note_situation(f"a restart with {OPEN_CLAIM}")

    def hear(self, emitted: Told) -> None:
        """Count late texts. Report close finishes, and the cheats that are caught."""
        _, node, fact = emitted
        if isinstance(fact, facts.TransactionLate):
            self._judge.note_arrival(node, fact.text)
        elif isinstance(fact, facts.RaceLost) and not self._settings.finishes:
            self.note_situation(CLOSE_FINISH)
        elif (
            isinstance(fact, facts.PeerDropped)
            and fact.address in self.cheats
            and not fact.reason.startswith(BLAMELESS)
        ):
            self.note_caught(node, fact.address, fact.reason)

    def _reaches_ledger(self, name: str) -> bool:
        ledger = KEEPER if self._has_keeper else name
        return not self._file.damage and self.world.in_touch(name, ledger)

    def _watch_outages(self) -> None:
        """A hostile network may block the connection to a keeper at any time."""
        self.after(WATCH_SECONDS, self._watch_outages)
        may_block = self._has_keeper and self.world.network.conditions.clogging
        for name in self._nodes:
            if may_block or not self._reaches_ledger(name):
                self._judge.cut_off_until[name] = self.world.seconds + self._wait_seconds

    def _pending_waits(self) -> Iterator[str]:
        for name in filter(self._reaches_ledger, self._nodes):
            races = self._node_core(name).races
            # A text may wait in the queue while others are searched.
            for text in races.claims if races.searches else races.waiting:
                yield f"{name} waits in race {races.history.race_number(text)} for {text:.40}"

    def _run_until_races_end(self) -> None:
        world, clients = self.world, self._judge.submissions
        world.run_until(lambda: not any(map(world.is_up, reversed(clients))), CLIENTS_SECONDS)
        self.wait_until(self._are_all_ready, MENDED_SECONDS, "races that do not end")

    def _are_all_ready(self) -> bool:
        """Whether each node accepts transactions, and has the end of its last race on disk.

        The posted claim of a killed node could still bring an entry back into an older ledger.
        """
        cores = map(self._node_core, self._nodes)
        is_idle = all(c.races.history.joined and not (c.races.waiting or c.outage) for c in cores)
        return is_idle and not (self._file.posted or any(map(self.world.is_writing, self._nodes)))

    def progress(self) -> object:
        """See `Scenario`."""
        return {name: self._node_core(name).statistics(0.0) for name in self._nodes}

    def _resend_all_and_check(self) -> None:
        """Every text comes once more, to all nodes: it gets one entry, and not two."""
        judge, earlier = self._judge, len(self._judge.submissions)
        counts = {text: judge.entry_count(text) for text in self._texts}
        self._send_all_texts()
        self._run_until_races_end()
        last = [*judge.submissions.values()][earlier:]
        for text, count in counts.items():
            everywhere = all(sent.is_counted for sent in last if sent.text == text)
            history = self._replaced and judge.entry_count(text, OLD)
            if everywhere and not history and (more := judge.entry_count(text) - count) != 1:
                raise Broken(f"not one winner a race: {more} winners of {text[:40]!r}")


def _legacy_entry(text: str) -> dict[str, object]:
    """An entry of an earlier program, with a key that this one does not know."""
    entry = {"node": OLD, "transaction_data": text, "nonce": 1, "remark": ["kept"]}
    return {**entry, "start_time": "then", "end_time": "then"}
