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
    settings_classes = (CoordinatorSettings, AgentSettings)

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        rng = self.world.new_rng()
        if member.name in self.liars:
            return CoordinatorCheat("lazy", rng)
        if member.role == "agent":
            return Agent(self.changed_settings.apply(AgentSettings()), rng)
        settings = self.changed_settings.apply(CoordinatorSettings(target=self.target))
        return Coordinator(settings, rng, ORIGIN_SECONDS)
