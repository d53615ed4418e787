"""Gossip miners for `nonsuch up`: as processes, and in a simulation."""

from __future__ import annotations

import random

from nonsuch.networks.gossip.plan import PLAN
from nonsuch.networks.gossip.scenarios.cheats import GossipCheat
from nonsuch.node import Core
from nonsuch.work.target import Target

FIRST = PLAN.name(1)
"""The miner that makes the first block."""


def lazy_cheat(target: Target, rng: random.Random) -> Core:
    """A miner that sends blocks without work. It does not mine, so its block time has no effect."""
    return GossipCheat("lazy", target, 1.0, rng)
