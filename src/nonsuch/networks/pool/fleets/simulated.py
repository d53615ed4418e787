"""A pool and its miners in a simulation, for `nonsuch up --sim`."""

from __future__ import annotations

import random
from collections.abc import Callable
from functools import cached_property, partial

from nonsuch.errors import LocalError
from nonsuch.fleets.base import CLIENT
from nonsuch.fleets.random_payments import payment
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.fleets import PoolFleet, lazy_liar
from nonsuch.networks.pool.messages import Hello, Submit, Withdraw
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.networks.pool.web.actions import Change, job_for
from nonsuch.node import Core
from nonsuch.scenarios.plans import Member
from nonsuch.sim.world import Told

CLIENTS_MAX = 16
"""Jobs that may run at the same time in a simulation."""

JOB_PAUSE = 1.5
"""The next simulated job begins after this many times the duration of the longest job."""

REQUESTER = f"{CLIENT}-changes"
"""The machine that sends the requests to pause, resume or cancel a job."""

REPLY_SECONDS_MAX = 60.0
REPLY_STEP_SECONDS = 0.01
"""Virtual time in which the pool must reply to such a request, and the time between two checks."""


class PoolSimulation(PoolFleet, SimulatedFleet):
    """Each node is a simulated machine."""

    settings_classes = (PoolSettings,)
    timeouts = ("lease_seconds", "hello_seconds")
    delay_seconds_max = 4.0  # With more, the pool falls behind the fleet's own jobs.

    def reduce_messages(self, factor: float) -> str:
        """See `SimulatedFleet`."""
        self.changed_settings.stretch(factor, "shard_seconds", "lease_seconds", "idle_seconds")
        return f"shards and timeouts take {factor:g} times as long"

    @cached_property
    def _pool_settings(self) -> PoolSettings:
        return self.changed_settings.apply(PoolSettings())

    @property
    def _client_hello(self) -> Hello:
        return Hello("client", token=self._pool_settings.token)

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        rng = self.world.new_rng()
        if member.role == "miner":
            token, rate = self._pool_settings.token, member.rate or 0.0
            honest = Miner(Hello("miner", token=token, name=member.name, rate=rate), rng)
            return lazy_liar(honest, self.world.new_rng()) if member.name in self.liars else honest
        return Pool(self._pool_settings, rng)

    def give_work(self, seconds: float) -> float:
        """Submit a job that takes at most `seconds`."""
        upto = int(self.hashes * seconds * self.world.rng.uniform(0.5, 1.0))
        self._submit_from_client(job_for(payment(self._job_id_rng).text, upto, self._job_id_rng))
        return seconds * JOB_PAUSE

    @cached_property
    def _job_id_rng(self) -> random.Random:
        return random.Random(self.world.seed)

    @cached_property
    def _job_of_client(self) -> dict[str, str]:
        return {}

    async def _submit_job(self, job: Submit) -> None:
        self._submit_from_client(job)

    def _submit_from_client(self, job: Submit) -> None:
        """Submit a job from a client's machine. It is used again when the job is over."""
        name = self._free_client(CLIENT, CLIENTS_MAX)
        if name is None:
            raise LocalError(f"{CLIENTS_MAX} jobs are open: cancel one, or wait until one ends")
        self._job_of_client[name] = job.job
        client = partial(Client, self._client_hello, job, patient=True)
        self.start_client(name, "pool", lambda: client(self.world.new_rng()))

    async def _send_request(self, change: Change) -> Client:
        self._check_awake("pool")
        owner = next((name for name, job in self._job_of_client.items() if job == change.job), None)
        if owner is not None:
            # The request must not overtake a job that was submitted a moment ago.
            waiting = self.world.core_of(owner, Client)
            self._advance_until(lambda: waiting.status is not None or waiting.has_ended)
        client = Client(self._client_hello, change, self.world.new_rng(), stays=False, patient=True)
        self.start_client(REQUESTER, "pool", lambda: client)
        try:
            self._advance_until(lambda: client.has_ended)
        finally:
            self.world.crash(REQUESTER)
        if owner is not None and isinstance(change, Withdraw) and client.failure is None:
            # If that client is between two connections, it would submit the job again.
            self.world.crash(owner)
        return client

    def _advance_until(self, has_replied: Callable[[], bool]) -> None:
        """Let virtual time pass. `Simulation` has no event loop, so an action cannot wait."""
        deadline = self.world.seconds + REPLY_SECONDS_MAX
        while not has_replied():
            if self.world.seconds >= deadline:
                raise LocalError(f"the pool has not replied in {REPLY_SECONDS_MAX:g} s: try again")
            self.advance(self.world.seconds + REPLY_STEP_SECONDS)

    def hear(self, report: Told) -> None:
        """See `SimulatedFleet`. The action itself returns what the `REQUESTER` learns."""
        if report.node != REQUESTER:
            super().hear(report)
