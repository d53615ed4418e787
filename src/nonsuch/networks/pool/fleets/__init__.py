"""A pool and its miners for `nonsuch up`: as processes, and in a simulation."""

from __future__ import annotations

import random

from nonsuch.fleets.base import ControlledFleet
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.plan import PLAN
from nonsuch.networks.pool.scenarios.cheats import Cooldown, PoolCheat
from nonsuch.networks.pool.web.actions import JobActions
from nonsuch.node import Core


def lazy_liar(honest: Miner, rng: random.Random) -> Core:
    """A miner that searches nothing, and waits after a refusal so that people can see why."""
    return Cooldown(PoolCheat(honest, "sleeps", rng))


class PoolFleet(JobActions, ControlledFleet):
    """A fleet that takes jobs."""

    plan = PLAN
