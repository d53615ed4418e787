"""A simulated network: the same picture and the same actions as for processes, in virtual time.

The simulation runs in slices of a few hundredths of a second; in between, browsers are served.
Virtual time should pass `speed` times as fast as real time. If this machine is too slow for that,
the picture shows the speed that is reached.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

from nonsuch.errors import LocalError
from nonsuch.fleets.clients import job_for
from nonsuch.fleets.controlled import RACE_SECONDS_MAX, Controlled, Meanwhile
from nonsuch.fleets.machines import Machines, less_often
from nonsuch.fleets.message_counts import Passed
from nonsuch.fleets.payments import Payment, payment
from nonsuch.fleets.simulated_bitcoin import BitcoinMachines
from nonsuch.networks.gossip.facts import GenesisSeen
from nonsuch.networks.peer.block import MICROSECONDS
from nonsuch.networks.peer.messages import SubmitTransaction
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.messages import Hello, Submit
from nonsuch.networks.race.messages import End, Fragment
from nonsuch.node import LOCAL, Connected, Core, Disconnected, Event, Received
from nonsuch.scenarios.plans import ORIGIN_SECONDS, PLANS, Member, Members, Network
from nonsuch.scenarios.race_client import Client as RaceClient
from nonsuch.sim.network import LAN, Conditions
from nonsuch.sim.world import Ranks, Told, World
from nonsuch.text.words import plural
from nonsuch.web.fleet import ProcessReady
from nonsuch.web.observations import Observation, observed_fact
from nonsuch.web.rows import About

NODES_MAX = 1_000
SPEED_MIN = 0.01
SPEED_MAX = 10_000.0

WAN = Conditions(delay_seconds_min=0.05, delay_seconds_mean=0.5)
"""Delays as between distant computers, some of them slow: a block takes seconds to reach all.

So one block in twenty meets another of the same height, and people see branches.
"""

RATE_MAX = 1000.0
"""Hashes a second of an average machine in a small simulation at speed 1."""

HASHES = 50_000.0
"""Hashes in one real second, all machines together. They are computed by one thread."""

SLICE_SECONDS = 0.02
"""Real time of a slice: browsers wait no longer than this."""

REST_SECONDS = 0.002
"""Pause between two slices if the simulation is late."""

STEP_SECONDS_MIN = 0.001
"""Virtual time of the shortest slice."""

BEHIND_SECONDS = 0.5
"""If the simulation is later than this, in real time, it does not try to catch up."""

MEASURED_SECONDS = 3.0
"""Real time between two reports of the speed."""

TRUE_SHARE = 0.9
"""The speed counts as reached if it is at least this share of the requested one."""

ADVANCED_SECONDS = 0.5
"""Virtual time between two progress reports to a node, in a network with few nodes."""

CHUNK_NONCES = 64
"""Nonces that are hashed together. In a large network, a machine tries only some dozens before the
next block comes."""

LOOKS = 10.0
"""How often a Stratum pool reports its statistics in a real second, at most."""

JOB_PAUSE = 1.5
"""The next job begins after this many times the duration of the longest job."""

CLIENTS_MAX = 16
"""Jobs that may run at the same time."""

CLIENT = "client"
"""The name that people see for all clients."""

LOSS_MAX = 0.999
"""Largest loss: the simulator's network needs a probability below 1."""


class _World(World):
    """A world that counts the messages between its nodes.

    It has no trace, which would take time and is not used here.
    """

    def __init__(
        self,
        seed: int,
        conditions: Conditions,
        observe: Callable[[Told], object],
        advanced_seconds: float,
    ) -> None:
        super().__init__(
            seed,
            conditions,
            observe=observe,
            ranks=Ranks(CHUNK_NONCES),
            checks=False,
            advanced_seconds=advanced_seconds,
        )
        self.passed = Passed()
        self._callers: dict[tuple[str, int], str] = {}

    def note(self, name: str, what: object) -> None:
        """See `World`."""

    def deliver(self, name: str, event: Event) -> None:
        """See `World`."""
        if isinstance(event, Received):
            sender = self._callers.get((name, event.peer))
            if sender is not None:
                self.passed.add(sender, name)
        elif isinstance(event, Connected):
            self._callers[name, event.peer] = event.address
        elif isinstance(event, Disconnected):
            self._callers.pop((name, event.peer), None)
        super().deliver(name, event)


class SimulatedFleet(Controlled):
    """A fleet in a simulation with this seed. Call `start`, then `run`, then `close`.

    Raises `LocalError` if `nodes` or `speed` is out of range.
    """

    nodes_max = NODES_MAX

    def __init__(
        self,
        network: Network,
        nodes: int,
        *,
        seed: int,
        speed: float,
        recordings: Path,
        control: bool = False,
        traffic: bool = True,
        hear: Callable[[Observation], None] | None = None,
    ) -> None:
        plan = PLANS[network]
        if not SPEED_MIN <= speed <= SPEED_MAX:
            raise LocalError(
                f"--speed must be between {SPEED_MIN:g} and {SPEED_MAX:g}, not {speed:g}"
            )
        if not 1 <= nodes <= NODES_MAX:
            raise LocalError(f"a simulation can have 1 to {NODES_MAX:,} nodes, not {nodes}")
        about = About(
            network,
            virtual=True,
            speed=speed,
            control=control,
            liar=plan.role if plan.lie else "",
            block_seconds=plan.block.virtual,
            traffic_seconds=plan.traffic.virtual if traffic else 0.0,
        )
        self.world = _World(
            seed,
            WAN if plan.mesh else LAN,
            self._told,
            less_often(ADVANCED_SECONDS, nodes),
        )
        coming = Members(plan, nodes, self.world.rng, spare=max(1, nodes // 10))
        super().__init__(
            about,
            lambda: self.world.seconds,
            coming=coming,
            folder=recordings,
            passed=self.world.passed,
            hear=hear,
        )
        self._seed = seed
        self._speed = speed
        self._hashes = min(nodes * RATE_MAX, HASHES / speed)
        shared = self.world, plan, nodes, self._hashes, self._liars
        self.machines: Machines
        if network == "bitcoin":
            look_seconds = max(1.0, speed / LOOKS)
            self.machines = BitcoinMachines(
                *shared, look_seconds=look_seconds, is_reached=self._is_node_reached
            )
        else:
            self.machines = Machines(*shared)
        self._clients: dict[str, Callable[[], Core]] = {}
        self._describe(title=self._title(nodes))
        self._known: set[str] = set()
        self._step = min(1.0, speed * SLICE_SECONDS)

    def _title(self, nodes: int) -> str:
        return f"{super()._title(nodes)}, seed {self._seed}"

    def _is_node_reached(self) -> bool:
        """Whether the pool can reach the Bitcoin node."""
        source = self.plan.source
        return source in self.running and not self._cut & {source, self.plan.hub}

    async def _start(self, meanwhile: Meanwhile) -> None:
        await meanwhile()
        for member in self.machines.first(self._coming):
            await self.begin(member)
        if self._about.traffic_seconds:
            self._give_work()

    async def run(self) -> None:
        """Let virtual time pass until cancelled."""
        reporting = [asyncio.ensure_future(self._measure())]
        reporting.append(asyncio.ensure_future(self._report_passed()))
        clock = asyncio.get_running_loop().time
        origin, began = self.world.seconds, clock()
        try:
            while True:
                due = origin + (clock() - began) * self._speed
                if due - self.world.seconds > BEHIND_SECONDS * self._speed:
                    origin, began = self.world.seconds, clock()
                if self.world.seconds < due:
                    self._run_slice(due, clock)
                    await asyncio.sleep(REST_SECONDS)
                else:
                    await asyncio.sleep(SLICE_SECONDS)
        finally:
            for task in reporting:
                task.cancel()

    def _run_slice(self, due: float, clock: Callable[[], float]) -> None:
        """Run one slice. Its virtual time depends on how fast the last ones were."""
        begin = clock()
        until = min(due, self.world.seconds + self._step)
        self.advance(until)
        took = max(clock() - begin, 1e-6)
        change = min(2.0, max(0.5, SLICE_SECONDS / took))
        self._step = max(STEP_SECONDS_MIN, min(self._step * change, self._speed))

    def advance(self, until: float) -> None:
        """Run the simulation up to this virtual time."""
        self.world.run(until)
        self.world.facts.clear()

    async def _measure(self) -> None:
        """Report the real speed if it is lower than requested."""
        clock = asyncio.get_running_loop().time
        while True:
            virtual, real = self.world.seconds, clock()
            await asyncio.sleep(MEASURED_SECONDS)
            speed = (self.world.seconds - virtual) / (clock() - real)
            speed = self._speed if speed > TRUE_SHARE * self._speed else float(f"{speed:.2g}")
            if speed != self._about.speed:
                self._describe(speed=speed)

    def _told(self, told: Told) -> None:
        if isinstance(told.fact, GenesisSeen) and told.node == self.plan.name(1):
            # The first block was found, so its miner gets its normal hash rate.
            self.world.set_hash_rate(told.node, self._members[told.node].rate or 0.0)
        name = CLIENT if told.node in self._clients else told.node
        self.observe(observed_fact(told.fact, name, told.seconds))

    # Actions.

    async def _do_begin(self, name: str, *, lies: bool) -> None:
        if name in self._known:
            self.world.restart(name)
        else:
            self._known.add(name)
            self.machines.add(self._members[name])
        if lies or name == self.plan.source:
            self.tell(ProcessReady(name))  # Such a core does not report this itself.

    async def _do_kill(self, name: str) -> None:
        self.world.crash(name)

    def _do_freeze(self, name: str) -> None:
        self.world.freeze(name)

    def _do_thaw(self, name: str) -> None:
        self.world.thaw(name)

    def _do_isolate(self, alone: set[str]) -> None:
        self.world.heal()
        for name in sorted(alone):
            others = self._members.keys() - {name}
            self.world.partition({name}, others)

    def _do_lose(self, share: float) -> None:
        network = self.world.network
        network.conditions = replace(network.conditions, loss=min(share, LOSS_MAX))

    async def _prepare(self, member: Member) -> Member:
        return self.machines.next(member)

    async def _do_reorganise(self, blocks: int) -> int:
        assert isinstance(self.machines, BitcoinMachines), "checked by `reorganise`"
        return self.machines.node.reorganise(blocks)

    # Jobs and transactions, of people and of the fleet itself.

    def _give_work(self) -> None:
        """Submit a job, or send a transaction unless a race is running; then plan the next one."""
        world, seconds = self.world, self._about.traffic_seconds
        with contextlib.suppress(LocalError):  # Too many jobs are running, or no node is.
            if self.plan.network == "pool":
                upto = int(self._hashes * seconds * world.rng.uniform(0.5, 1.0))
                self._do_submit(job_for(f"a job of minute {world.seconds / 60:.0f}", upto))
                seconds *= JOB_PAUSE
            elif not self._is_raced_for():
                self._transact(payment(world.rng))
        world.at(world.seconds + seconds, self._give_work)

    def _do_submit(self, job: Submit) -> None:
        """Submit a job from a client's machine. It is used again when the job is over."""
        names = (f"{CLIENT}-{number}" for number in range(CLIENTS_MAX))
        free = (name for name in names if name not in self._clients or not self.world.is_up(name))
        name = next(free, None)
        if name is None:
            raise LocalError(f"{CLIENTS_MAX} jobs are running: wait until one ends")
        client = partial(Client, Hello("client"), job, patient=True)
        self._start_client(name, "pool", lambda: client(self.world.new_rng()))

    def _start_client(self, name: str, dials: str, factory: Callable[[], Core]) -> None:
        known = name in self._clients
        self._clients[name] = factory
        if known:
            self.world.restart(name, keep_disk=False)
        else:
            self.world.add(name, lambda: self._clients[name](), dials=dials)

    async def _do_transact(self, payment: Payment) -> str:
        return self._transact(payment)

    def _transact(self, payment: Payment) -> str:
        """Send it to one peer, or to all nodes of a race, each from its own client."""
        world, receivers = self.world, self._receivers()
        if self.plan.mesh:
            name = world.rng.choice(receivers)
            timestamp = int((ORIGIN_SECONDS + world.seconds) * MICROSECONDS)
            world.deliver(name, Received(LOCAL, SubmitTransaction(*payment, timestamp)))
            return f"{name} was given the transaction."
        pieces = [(0.0, Fragment(payment.text.encode())), (0.0, End())]
        for name in receivers:
            self._start_client(f"{CLIENT}-{name}", name, lambda: RaceClient(pieces))
        self._raced_until = world.seconds + RACE_SECONDS_MAX
        were = "was" if len(receivers) == 1 else "were"
        return f"{plural(len(receivers), 'node')} {were} given the text."
