"""A coordinator and its agents in a simulation, for `nonsuch up --sim`."""

from __future__ import annotations

from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.networks.coordinator.agent import Agent
from nonsuch.networks.coordinator.coordinator import Coordinator
from nonsuch.networks.coordinator.plan import PLAN
from nonsuch.networks.coordinator.scenarios.cheats import CoordinatorCheat
from nonsuch.networks.coordinator.settings import AgentSettings, CoordinatorSettings
from nonsuch.node import Core
from nonsuch.scenarios.plans import ORIGIN_SECONDS, Member


class CoordinatorSimulation(SimulatedFleet):
    """Each node is a simulated machine."""

    plan = PLAN

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        rng = self.world.new_rng()
        if member.role == "agent":
            is_liar = member.name in self.liars
            return CoordinatorCheat("lazy", rng) if is_liar else Agent(AgentSettings(), rng)
        settings = CoordinatorSettings(target=self.target, block_seconds=3 * self.interval)
        return Coordinator(settings, rng, ORIGIN_SECONDS)
