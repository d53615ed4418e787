"""A pool and its miners in a simulation, for `nonsuch up --sim`."""

from __future__ import annotations

import random
from functools import cached_property, partial

from nonsuch.errors import LocalError
from nonsuch.fleets.payments import payment
from nonsuch.fleets.simulated import CLIENT, SimulatedFleet
from nonsuch.networks.pool.client import Client, job_for
from nonsuch.networks.pool.fleets import AUDIT_FRACTION, PoolFleet, sleeping
from nonsuch.networks.pool.messages import Hello, Submit
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Core
from nonsuch.scenarios.plans import Member

CLIENTS_MAX = 16
"""Jobs that may run at the same time in a simulation."""

JOB_PAUSE = 1.5
"""The next simulated job begins after this many times the duration of the longest job."""


class Simulated(PoolFleet, SimulatedFleet):
    """Each node is a simulated machine."""

    delay_seconds_max = 4.0  # With more, the pool falls behind the fleet's own jobs.

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        rng = self.world.new_rng()
        if member.role == "miner":
            honest = Miner(Hello("miner", name=member.name, rate=member.rate or 0.0), rng)
            return sleeping(honest, self.world.new_rng()) if member.name in self.liars else honest
        settings = PoolSettings(
            shard_seconds=self.less_often(2.0),
            lease_seconds=self._timeout(self.less_often(3.0)),
            hello_seconds=self._timeout(PoolSettings().hello_seconds),
            idle_seconds=self.less_often(60.0),
            audit_fraction=AUDIT_FRACTION,
        )
        return Pool(settings, rng)

    def give_work(self, seconds: float) -> float:
        """Submit a job that takes at most `seconds`."""
        upto = int(self.hashes * seconds * self.world.rng.uniform(0.5, 1.0))
        self._submit(job_for(payment(self._job_rng).text, upto, self._job_rng))
        return seconds * JOB_PAUSE

    @cached_property
    def _job_rng(self) -> random.Random:
        return random.Random(self.world.seed)

    def _submit(self, job: Submit) -> None:
        """Submit a job from a client's machine. It is used again when the job is over."""
        name = self._free_client(CLIENT, CLIENTS_MAX)
        if name is None:
            raise LocalError(f"{CLIENTS_MAX} jobs are running: wait until one ends")
        client = partial(Client, Hello("client"), job, patient=True)
        self.start_client(name, "pool", lambda: client(self.world.new_rng()))
