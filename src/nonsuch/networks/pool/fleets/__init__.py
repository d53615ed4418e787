"""A pool and its miners for `nonsuch up`: as processes, and in a simulation."""

from __future__ import annotations

import random
from abc import abstractmethod

from nonsuch.fleets.controlled import Controlled
from nonsuch.networks.pool.client import job_for
from nonsuch.networks.pool.messages import Submit
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.plan import PLAN
from nonsuch.networks.pool.scenarios.cheats import Cheat, Cooldown
from nonsuch.node import Core

AUDIT_FRACTION = 0.05
"""Part of all shards that is audited: more than the default, so that people see some audits."""


def sleeping(honest: Miner, rng: random.Random) -> Core:
    """A miner that searches nothing, and waits after a refusal so that people can see why."""
    return Cooldown(Cheat(honest, "sleeps", rng))


class PoolFleet(Controlled):
    """A fleet that takes jobs."""

    plan = PLAN

    async def submit(self, message: str, upto: int) -> str:
        """See `Fleet`."""
        job = job_for(message, upto, self._job_rng)
        self._submit(job)
        return f"Job {job.job} was submitted: nonces 0 to {upto:,}."

    @property
    @abstractmethod
    def _job_rng(self) -> random.Random:
        """What draws the ids of jobs."""

    @abstractmethod
    def _submit(self, job: Submit) -> None:
        """Submit a job to the pool."""
