"""A coordinator, its agents and some cheats, with random faults.

A seed draws the network, the agents, their machines and clocks, some cheats and the faults. The
coordinator crashes, often just after an answer was sent, and restarts from its disk. Agents crash
or freeze, machines are slow, and links are cut. Then all faults end, and these must hold:

* all agents connect again, and the chain grows;
* the chain on disk is valid, checked with `hashlib` and the bytes alone, from the first block to
  the last;
* every block that was ever reported to people is still at its height;
* no honest agent was charged with an error;
* every cheat was charged and disconnected, and only cheats that also do honest work have blocks;
* every core's own `check_invariants` held after every event.

During the whole run, a connected agent must get new headers, and soon after each of its answers.
The time between blocks has no bound of its own, because it is luck.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterator
from functools import partial

from nonsuch.networks.coordinator import facts
from nonsuch.networks.coordinator.agent import Agent
from nonsuch.networks.coordinator.coordinator import Coordinator
from nonsuch.networks.coordinator.header import HEADER_BYTES, ROOT, VERSION, Header
from nonsuch.networks.coordinator.plan import PLAN
from nonsuch.networks.coordinator.scenarios.cheats import CHEATS, HONEST_WORK, CoordinatorCheat
from nonsuch.networks.coordinator.settings import AgentSettings, CoordinatorSettings, RetargetName
from nonsuch.scenarios.base import SYNC_SECONDS, BaseStory, Broken, Scenario, random_clock
from nonsuch.scenarios.plans import ORIGIN_SECONDS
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

COORDINATOR = "coordinator"

AGENTS = (2, 2, 3, 3, 4, 5, 6)
"""Numbers of agents to draw from: mostly few, since each takes time to simulate."""

RETARGETS: tuple[RetargetName, ...] = ("none", "none", "bitcoin", "aserti")

MEDIAN_BLOCKS = 11
"""Defined here again, since this check must not depend on the code that it checks."""


class CoordinatorStory(BaseStory, frozen=True):
    """The result of a successful run."""

    height: int
    stale: int
    dropped: int


def check_chain(headers: list[bytes], limit: Target) -> list[str]:
    """The ids of a chain's blocks, in hexadecimal. Raises `Broken` if the chain is invalid.

    This reads the 108 bytes of each header, and uses none of the coordinator's code. No target may
    be easier than `limit`.
    """
    parent, ids, past = ROOT, list[str](), list[int]()
    for height, data in enumerate(headers):
        digest = hashlib.sha256(hashlib.sha256(data).digest()).digest()
        timestamp = int.from_bytes(data[68:72], "little")
        middle = sorted(past[-MEDIAN_BLOCKS:])
        holds = {
            "size": len(data) == HEADER_BYTES,
            "version": int.from_bytes(data[:4], "little", signed=True) == VERSION,
            "parent": data[4:36] == parent,
            "work": digest <= data[72:104],
            "target": data[72:104] <= limit.value.to_bytes(32, "big"),
            "time": not middle or timestamp >= middle[len(middle) // 2],
        }
        for rule, is_met in holds.items():
            if not is_met:
                raise Broken(f"the block at height {height} breaks a rule: {rule}")
        parent = digest
        ids.append(digest.hex())
        past.append(timestamp)
    return ids


class CoordinatorScenario(Scenario[CoordinatorStory]):
    """One run of the scenario."""

    network = "coordinator"
    plan = PLAN
    trouble_seconds = 30.0

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        rng = self.rng
        self.world.sync_seconds_mean = rng.choice(SYNC_SECONDS)
        self.cheats = tuple(rng.sample(CHEATS, rng.choice([0, 0, 1, 1, 2, 3])))
        self._agents = self.member_names(rng.choice(AGENTS))
        self._settings = CoordinatorSettings(
            target=TARGET,
            block_seconds=BLOCK_SECONDS,
            half_seconds=HALF_SECONDS,
            retarget=rng.choice(RETARGETS),
            spacing_seconds=SPACING_SECONDS,
            period_blocks=PERIOD_BLOCKS,
            half_life_seconds=HALF_LIFE_SECONDS,
        )
        self._add_nodes()

    def _add_nodes(self) -> None:
        world = self.world
        clock_rate = world.rng.uniform(0.98, 1.02)
        world.add(COORDINATOR, self._new_coordinator, listens=True, clock_rate=clock_rate)
        for name in self._agents:
            rate = HASH_RATE * world.rng.uniform(0.5, 1.5)
            links, clock = self.plan.links((COORDINATOR,)), random_clock(world.rng)
            world.add(name, self._new_agent, hash_rate=rate, **links, **clock)
        for kind in self.cheats:
            world.add(kind, partial(self._new_cheat, kind), dials=COORDINATOR)

    def _new_coordinator(self) -> Coordinator:
        return Coordinator(self._settings, self.world.new_rng(), ORIGIN_SECONDS)

    def _new_agent(self) -> Agent:
        return Agent(AgentSettings(), self.world.new_rng())

    def _new_cheat(self, kind: str) -> CoordinatorCheat:
        return CoordinatorCheat(kind, self.world.new_rng())

    def play(self) -> CoordinatorStory:
        """See `Scenario`."""
        world = self.world
        is_slow = self._conditions_name == "hostile" or world.sync_seconds_mean == max(SYNC_SECONDS)
        seconds = SLOW_WAIT_SECONDS_MAX if is_slow else WAIT_SECONDS_MAX
        self.bound_waits(partial(self._pending_waits, searching=False), seconds)
        self.bound_waits(partial(self._pending_waits, searching=True), BLOCK_SECONDS + seconds)
        self.run_faults()
        self.end_faults((COORDINATOR, *self._agents))
        # During the faults, a cheat may not have been connected long enough.
        self.wait_until(self._are_cheats_dropped, MENDED_SECONDS, "a cheat is never disconnected")
        for kind in self.cheats:
            world.crash(kind)
        self._set_hash_rate(HASH_RATE)
        enough = self._coordinator.ledger.height + MENDED_BLOCKS
        self.wait_until(
            lambda: self._has_recovered(enough),
            MENDED_SECONDS,
            "the chain does not grow, or agents are missing",
        )
        self._set_hash_rate(0)  # No new blocks, so that the last ones reach the disk.
        world.run(world.seconds + BLOCK_SECONDS)
        self._check_chain_on_disk()
        self._check_honest_unpunished()
        self.note_incident(f"the chain has grown to height {self._coordinator.ledger.height}")
        self.note_held("the chain on disk is valid, and has each reported block")
        self.note_held("each cheat is disconnected, and no honest agent is accused")
        return CoordinatorStory(
            *self.story_fields(),
            self._coordinator.ledger.height,
            self.count_facts(facts.AnswerStale),
            self.count_facts(facts.AgentDropped),
        )

    def _set_hash_rate(self, rate: float) -> None:
        for name in self._agents:
            self.world.set_hash_rate(name, rate)

    # Faults.

    def draw_fault(self) -> Callable[[], object]:
        """See `Scenario`."""
        rng = self.rng
        nodes = [COORDINATOR, *self._agents]
        victim = rng.choice(nodes)
        seconds = rng.uniform(0.1, 10)
        silent = rng.random() < 0.5
        acts: list[Callable[[], object]] = [
            partial(self.crash, victim, seconds, silent=silent),
            partial(self.freeze, victim, seconds),
            partial(self.partition, {victim}, nodes, seconds, silent=silent),
            partial(self.world.set_hash_rate, victim, HASH_RATE / 20),
            partial(self.plan_crash, seconds),
        ]
        return rng.choice(acts)

    def hear(self, emitted: Told) -> None:
        """Perhaps crash the coordinator soon after an answer. Report the cheats that it catches."""
        if isinstance(emitted.fact, facts.Solved):
            self.decided(COORDINATOR)
        elif isinstance(emitted.fact, facts.AnswerRefused) and emitted.fact.agent in self.cheats:
            self.note_caught(COORDINATOR, emitted.fact.agent, emitted.fact.reason)

    # Checks.

    def _pending_waits(self, *, searching: bool) -> Iterator[str]:
        world, joined = self.world, {s.address for s in self._coordinator.sessions.values()}
        for name in sorted(joined.intersection(self._agents)):
            agent = world.core_of(name, Agent).statistics()
            is_linked = agent.coordinator and world.in_touch(name, COORDINATOR)
            if is_linked and agent.searching == searching:
                yield f"{name} waits for header {agent.headers + 1}"

    @property
    def _coordinator(self) -> Coordinator:
        return self.world.core_of(COORDINATOR, Coordinator)

    def _has_recovered(self, height: int) -> bool:
        return self._coordinator.ledger.height >= height and not self._disconnected_agents()

    def _disconnected_agents(self) -> list[str]:
        agents = {name: self.world.core_of(name, Agent) for name in self._agents}
        return [name for name, agent in agents.items() if not agent.statistics().coordinator]

    def progress(self) -> str:
        """See `Scenario`."""
        return f"height {self._coordinator.ledger.height}, away: {self._disconnected_agents()}"

    def _check_chain_on_disk(self) -> None:
        """Check that the chain on disk is valid, is the core's, and lost no reported block."""
        records = self.world.records(COORDINATOR)
        headers = [record.data for record in records if isinstance(record, Header)]
        ids = check_chain(headers, TARGET)
        ledger = self._coordinator.ledger  # Its tip commits to all blocks.
        if len(ids) != len(records) or ids[ledger.height :] != [ledger.tip.hex()]:
            raise Broken("the chain on the disk is not the one in memory")
        for _, fact in self.facts_of(facts.BlockAccepted):
            if fact.height >= len(ids) or ids[fact.height] != fact.block:
                raise Broken(f"the block at height {fact.height} was accepted, and is lost")
            if fact.agent in self.cheats and fact.agent not in HONEST_WORK:
                raise Broken(f"a block of {fact.agent} was accepted")

    def _are_cheats_dropped(self) -> bool:
        return {fact.agent for _, fact in self.facts_of(facts.AgentDropped)} >= set(self.cheats)

    def _check_honest_unpunished(self) -> None:
        refused = ((fact.agent, fact.reason) for _, fact in self.facts_of(facts.AnswerRefused))
        dropped = ((fact.agent, fact.reason) for _, fact in self.facts_of(facts.AgentDropped))
        for agent, reason in (*refused, *dropped):
            if agent in self._agents:
                raise Broken(f"{agent} is honest, and was charged: {reason}")
