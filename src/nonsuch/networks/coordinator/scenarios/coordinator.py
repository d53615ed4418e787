"""A coordinator, its agents and some cheats, with the shared faults.

A seed draws the network, the agents, their machines, the features and some cheats. The coordinator
does not lose its disk: the guarantee needs the journal. `judge.py` checks that disk at each restart
and at the end. After the faults, each cheat must be disconnected, all agents must connect again,
and the chain must grow.

During the whole run, a connected agent must get new headers, and soon after each of its answers.
The time between blocks has no bound of its own, because it is luck.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from functools import partial

from nonsuch.core import BaseCore
from nonsuch.networks.coordinator import facts
from nonsuch.networks.coordinator.agent import Agent
from nonsuch.networks.coordinator.coordinator import Coordinator
from nonsuch.networks.coordinator.header import HEADER_BYTES, NONCE_COUNT, Half, Header
from nonsuch.networks.coordinator.plan import PLAN
from nonsuch.networks.coordinator.scenarios.cheats import CHEATS, CoordinatorCheat
from nonsuch.networks.coordinator.scenarios.judge import COORDINATOR, CoordinatorJudge
from nonsuch.networks.coordinator.scenarios.judge import check_chain as check_chain
from nonsuch.networks.coordinator.settings import (
    ROLL_SECONDS_MAX,
    AgentSettings,
    CoordinatorSettings,
    RetargetName,
)
from nonsuch.node import Connected
from nonsuch.scenarios.base import SYNC_SECONDS, BaseStory, random_clock
from nonsuch.scenarios.faults import FaultScenario
from nonsuch.sim.world import Told
from nonsuch.work.target import Target

MENDED_SECONDS = 120.0
"""After the faults, longest time until all agents are connected and the chain has grown."""

WAIT_SECONDS_MAX = 1.0
"""Longest wait for a header that is due: two messages and two writes take some milliseconds."""

SLOW_WAIT_SECONDS_MAX = 40.0
"""The same with a slow disk or a hostile network. This blocks a line for 2 s on average, and for 20
times as long with a chance of e**-20."""

MENDED_BLOCKS = 3
"""Blocks by which the chain must grow."""

TARGET = Target.from_work(160)
HASH_RATE = 20.0
"""Hash rate of one agent. Alone, it would need eight seconds for a block."""

BLOCK_SECONDS = 9.0
HALF_SECONDS = 3.0
SPACING_SECONDS = 2
HALF_LIFE_SECONDS = 60
PERIOD_BLOCKS = 10

AGENTS = (2, 2, 3, 3, 4, 5, 6)
"""Numbers of agents to draw from: mostly few, since each takes time to simulate."""

RETARGETS: tuple[RetargetName, ...] = ("none", "none", "bitcoin", "aserti")

LAST_NONCES = 10
"""The nonces that are left for an agent that runs out of them: those of half a second."""

EXHAUSTED, SURPLUS = "exhausted-agent", "surplus-agent"

STALE, BEHIND = "a stale answer", "a clock that is behind the chain"


class CoordinatorStory(BaseStory, frozen=True):
    """The result of a successful run."""

    height: int
    stale: int
    dropped: int


class _ExhaustedAgent(Agent):
    """It soon runs out of nonces, as a GPU does, and then raises the timestamp."""

    def take(self, message: object) -> None:
        assert isinstance(message, Header)
        super().take(message.with_nonce(NONCE_COUNT - LAST_NONCES))


class _OtherServer(BaseCore):
    """No coordinator: it sends zeros."""

    def on_connected(self, event: Connected) -> None:
        for message in (Half(), *[Header(bytes(HEADER_BYTES))] * 2):
            self.send(event.peer, message)


class CoordinatorScenario(FaultScenario[CoordinatorStory]):
    """One run of the scenario. In the tiny case, two agents find a few blocks."""

    network = "coordinator"
    plan = PLAN
    trouble_seconds = 30.0
    required = (*FaultScenario.required, STALE, BEHIND)
    cases: Mapping[str, tuple[str, ...]] = {"two agents": ()}

    def __init__(self, seed: int, case: str = "") -> None:
        super().__init__(seed, case=case)
        rng, feature = self.rng, self.feature
        if case:
            self.trouble_seconds = 15.0
        self.world.sync_seconds_mean = SYNC_SECONDS[feature("a slow disk")]
        if feature("cheats", 0.7):
            self.cheats = tuple(rng.sample(CHEATS, rng.randint(1, 3)))
        self._agents = self.member_names(2 if case else rng.choice(AGENTS))
        self._agents += [EXHAUSTED] * feature("an agent that runs out of nonces", 0.3)
        self._surplus = [SURPLUS] * feature("one agent too many", 0.2)
        agents_max = len(self._agents) + len(self.cheats) if self._surplus else 100
        self._settings = CoordinatorSettings(
            target=TARGET,
            block_seconds=BLOCK_SECONDS,
            half_seconds=HALF_SECONDS,
            retarget=rng.choice(RETARGETS),
            spacing_seconds=SPACING_SECONDS,
            period_blocks=PERIOD_BLOCKS,
            half_life_seconds=HALF_LIFE_SECONDS,
            agents_max=agents_max,
            rounds=feature("--rounds", 0.2),
        )
        self._hash_rate = HASH_RATE / 10 if feature("slow agents", 0.3) else HASH_RATE
        self._judge = CoordinatorJudge(self, self._settings)
        self._header_counts: Counter[str] = Counter()
        self._add_nodes()

    def _add_nodes(self) -> None:
        world = self.world
        world.add(COORDINATOR, self._new_coordinator, listens=True, **random_clock(world.rng))
        for name in self._agents + self._surplus:
            self._add_agent(name, COORDINATOR)
        for kind in self.cheats:
            world.add(kind, partial(CoordinatorCheat, kind, world.new_rng()), dials=COORDINATOR)
        self.clocks.append(COORDINATOR)
        self.victims += [COORDINATOR] * len(self._agents) + self._agents
        if self.feature("an agent with a wrong port", 0.1):
            world.add("other-server", _OtherServer, listens=True)
            self._add_agent("stray-agent", "other-server")
        if self.feature("--pool", 0.15):
            self.add_pool(self._agents[:2])

    def _new_coordinator(self) -> Coordinator:
        return Coordinator(self._settings, self.world.new_rng(), self.origin_seconds(COORDINATOR))

    def _add_agent(self, name: str, server: str) -> None:
        world = self.world
        rate, clock = self._hash_rate * world.rng.uniform(0.5, 1.5), random_clock(world.rng)
        settings = AgentSettings(roll_seconds_max=world.rng.choice([0, ROLL_SECONDS_MAX]))
        create = partial(_ExhaustedAgent if name == EXHAUSTED else Agent, settings)
        world.add(name, lambda: create(world.new_rng()), hash_rate=rate, dials=server, **clock)

    def play(self) -> CoordinatorStory:
        """See `Scenario`."""
        self._bound_waits_for_headers()
        self.run_faults()
        self.end_faults(leaving=self._surplus)
        self._wait_for_recovery()
        self._judge.check_disk()
        self._judge.check_unpunished(self._agents)
        height = self._coordinator.ledger.height
        self.note_incident(f"the chain has grown to height {height}")
        self.note_held("the chain on disk is valid, and has each reported block")
        self.note_held("each cheat is disconnected, and no honest agent is accused")
        counts = self.count_facts(facts.AnswerStale), self.count_facts(facts.AgentDropped)
        return CoordinatorStory(*self.story_fields(), height, *counts)

    def open_work(self, name: str) -> str:
        """See `FaultScenario`."""
        core = self.world.core(name)
        if isinstance(core, Coordinator) and self.world.is_writing(name):
            return "a block that is not on disk"
        return "a search" if isinstance(core, Agent) and core.statistics().searching else ""

    # Checks.

    def on_send(self, name: str, receiver: str, message: object) -> None:
        """See `Watcher`."""
        self._judge.on_send(name, message)

    def check_restart(self, name: str) -> None:
        """See `FaultScenario`."""
        self._judge.check_disk()

    def hear(self, emitted: Told) -> None:
        """Count the headers through all restarts, and report situations and caught cheats."""
        _, name, fact = emitted
        if isinstance(fact, facts.HeaderReceived):
            self._header_counts[name] += 1
        elif isinstance(fact, facts.AnswerStale) and fact.agent in self._agents:
            self.note_situation(STALE)
        elif isinstance(fact, facts.ClockBehind):
            self.note_situation(BEHIND)
        elif isinstance(fact, facts.AnswerRefused) and fact.agent in self.cheats:
            self.note_caught(COORDINATOR, fact.agent, fact.reason)

    def _bound_waits_for_headers(self) -> None:
        is_slow = self.world.sync_seconds_mean == max(SYNC_SECONDS)
        is_slow |= self._conditions_name == "hostile"
        seconds = SLOW_WAIT_SECONDS_MAX if is_slow else WAIT_SECONDS_MAX
        self.bound_waits(partial(self._pending_waits, is_due=True), seconds)
        self.bound_waits(partial(self._pending_waits, is_due=False), BLOCK_SECONDS + seconds)

    def _pending_waits(self, *, is_due: bool) -> Iterator[str]:
        """A header is due for an idle agent, unless it waits for a round or has no nonces left."""
        world, joined = self.world, {s.address for s in self._coordinator.sessions.values()}
        for name in sorted(joined.intersection(self._agents)):
            agent = world.core_of(name, Agent).statistics()
            is_linked = agent.coordinator and world.in_touch(name, COORDINATOR)
            may_wait = agent.searching or self._settings.rounds or name == EXHAUSTED
            if is_linked and may_wait != is_due:
                yield f"{name} waits for header {self._header_counts[name] + 1}"

    @property
    def _coordinator(self) -> Coordinator:
        return self.world.core_of(COORDINATOR, Coordinator)

    def _wait_for_recovery(self) -> None:
        # During the faults, a cheat may not have been connected long enough.
        self.wait_until(self._are_cheats_dropped, MENDED_SECONDS, "a cheat is never disconnected")
        for kind in self.cheats:
            self.world.crash(kind)
        for name in filter(self.world.hash_rate, self.world.names):
            self.world.set_hash_rate(name, HASH_RATE)
        parents = self._judge.parents
        enough = len(parents) + MENDED_BLOCKS
        self.wait_until(
            lambda: len(parents) >= enough and not self._disconnected_agents(),
            MENDED_SECONDS,
            "the chain does not grow, or agents are missing",
        )

    def _disconnected_agents(self) -> list[str]:
        agents = {name: self.world.core_of(name, Agent) for name in self._agents}
        return [name for name, agent in agents.items() if not agent.statistics().coordinator]

    def progress(self) -> str:
        """See `Scenario`."""
        return f"height {self._coordinator.ledger.height}, away: {self._disconnected_agents()}"

    def _are_cheats_dropped(self) -> bool:
        dropped = {fact.agent for _, fact in self.facts_of(facts.AgentDropped)}
        return dropped & self.run_report.caught == set(self.cheats)
