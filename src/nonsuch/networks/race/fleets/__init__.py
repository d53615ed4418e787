"""The nodes of a race for `nonsuch up`: as processes, and in a simulation."""

from __future__ import annotations

from nonsuch.fleets.base import ControlledFleet
from nonsuch.networks.race.facts import RaceWon
from nonsuch.networks.race.plan import PLAN
from nonsuch.web.observations import Observation, event_name

RACE_SECONDS_MAX = 120.0
"""Longest time for a race. If all nodes are dead or cut off, no node wins it."""

WON = event_name(RaceWon)


class RaceFleet(ControlledFleet):
    """A fleet that sends no transaction of its own while a race may be undecided."""

    plan = PLAN
    _raced_until = 0.0

    def observe(self, observation: Observation) -> None:
        """See `ControlledFleet`."""
        if observation.fact == WON:
            self._raced_until = 0.0
        super().observe(observation)

    def is_busy(self) -> bool:
        """See `ControlledFleet`."""
        return self._clock() < self._raced_until
