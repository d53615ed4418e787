"""A pool and its miners for `nonsuch up`: as processes, and in a simulation."""

from __future__ import annotations

import asyncio
import os
import random
import time
from abc import abstractmethod
from functools import cached_property, partial
from typing import TYPE_CHECKING

from nonsuch.errors import LocalError
from nonsuch.fleets.controlled import Controlled
from nonsuch.fleets.localhost import HOST
from nonsuch.fleets.processes import Arguments, Order, Ports, ProcessFleet, Tell, at
from nonsuch.fleets.simulated import CLIENT, SimulatedFleet
from nonsuch.live.driver import Node
from nonsuch.live.tcp import Address
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.messages import Hello, Submit
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.plan import PLAN
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.scenarios.cheats import Cheat, Cooldown
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.networks.pool.submitting import job_for, wait_for_answer
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.node import Core
from nonsuch.scenarios.plans import Member
from nonsuch.web.observations import observed_fact

if TYPE_CHECKING:
    from nonsuch.web.mining import Mining

AUDIT_FRACTION = 0.05
"""Part of all shards that is audited: more than the default, so that people see some audits."""

SHARD_SECONDS = 1.0
"""Seconds for one shard: less than a pool's default, so that people see more of them."""

TASKS_MAX = 100
"""Jobs to wait for at the same time; a pool takes no more from one client."""

CLIENTS_MAX = 16
"""Jobs that may run at the same time in a simulation."""

JOB_PAUSE = 1.5
"""The next simulated job begins after this many times the duration of the longest job."""


def _sleeping(honest: Miner, rng: random.Random) -> Core:
    """A miner that searches nothing, and waits after a refusal so that people can see why."""
    return Cooldown(Cheat(honest, "sleeps", rng))


def _address(port: int) -> Address:
    return Address(HOST, port, lambda: PoolWire(accepts_puzzles=True))


def _liar(order: Order, tell: Tell) -> Node:
    rng, token = random.Random(), os.environ.get(order.token_variable, "")
    hello = Hello("miner", token=token, name=order.name, threads=order.threads, rate=order.rate)
    core = _sleeping(Miner(hello, rng), rng)
    return Node(core, dial=_address(order.ports[0]), threads=order.threads, observe=tell)


class _Pool(Controlled):
    """A fleet that takes jobs."""

    plan = PLAN

    async def submit(self, message: str, upto: int) -> str:
        job = job_for(message, upto)
        self._submit(job)
        return f"Job {job.job} was submitted: nonces 0 to {upto:,}."

    @abstractmethod
    def _submit(self, job: Submit) -> None:
        """Submit a job to the pool."""


class Processes(_Pool, ProcessFleet):
    """Each node is a process."""

    members_listen = False
    uses = ("device", "token_file")
    liar = _liar

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """See `ProcessFleet`."""
        if member.role == "miner":
            device = () if self.host.device is None else ("--device", self.host.device)
            return "miner", at(ports[0]), "--name", member.name, *self.threads, *device, "--verbose"
        settings = ("--shard-seconds", str(SHARD_SECONDS), "--audit", str(AUDIT_FRACTION))
        journal = self.kept("--journal", "pool.journal")
        return "pool", *self.listens(member.name), *journal, *settings, "--verbose"

    async def give_work(self, seconds: float) -> None:
        """Submit one job that takes `seconds`."""
        await self.submit("the first job of this pool", int(self.total_rate * seconds))

    def work_given(self, seconds: float) -> str:
        """See `ProcessFleet`."""
        return f"a first job of some {seconds:.0f} s was submitted"

    def mining(self, token: str) -> Mining:
        """See `Controlled`."""
        from nonsuch.networks.pool.web.mining import PoolMining

        return PoolMining(_address(self.host.port("pool")), token, self.observe)

    @cached_property
    def _tasks(self) -> set[asyncio.Future[None]]:
        return set()

    def _submit(self, job: Submit) -> None:
        if "pool" not in self.running:
            raise LocalError("the pool is not running: restart it, then submit the job again")
        if len(self._tasks) >= TASKS_MAX:
            raise LocalError(f"{TASKS_MAX} jobs are running: wait until one ends")

        def observe(fact: object) -> None:
            self.observe(observed_fact(fact, CLIENT, time.time()))

        answer = wait_for_answer(job, HOST, self.host.port("pool"), self.host.token, observe)
        task = asyncio.ensure_future(answer)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def close(self) -> None:
        """Wait for no more answers, then end all processes."""
        self._over = True
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await super().close()


class Simulated(_Pool, SimulatedFleet):
    """Each node is a simulated machine."""

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        rng = self.world.new_rng()
        if member.role == "miner":
            honest = Miner(Hello("miner", name=member.name, rate=member.rate or 0.0), rng)
            return _sleeping(honest, self.world.new_rng()) if member.name in self.liars else honest
        settings = PoolSettings(
            shard_seconds=self.less_often(2.0),
            lease_seconds=self.less_often(3.0),
            idle_seconds=self.less_often(60.0),
            audit_fraction=AUDIT_FRACTION,
        )
        return Pool(settings, rng)

    def give_work(self, seconds: float) -> float:
        """Submit a job that takes at most `seconds`."""
        upto = int(self.hashes * seconds * self.world.rng.uniform(0.5, 1.0))
        self._submit(job_for(f"a job of minute {self.world.seconds / 60:.0f}", upto))
        return seconds * JOB_PAUSE

    def _submit(self, job: Submit) -> None:
        """Submit a job from a client's machine. It is used again when the job is over."""
        names = (f"{CLIENT}-{number}" for number in range(CLIENTS_MAX))
        free = (name for name in names if name not in self._clients or not self.world.is_up(name))
        name = next(free, None)
        if name is None:
            raise LocalError(f"{CLIENTS_MAX} jobs are running: wait until one ends")
        client = partial(Client, Hello("client"), job, patient=True)
        self.start_client(name, "pool", lambda: client(self.world.new_rng()))
