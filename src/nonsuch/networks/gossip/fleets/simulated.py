"""Gossip miners in a simulation, for `nonsuch up --sim`."""

from __future__ import annotations

from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.networks.gossip.facts import GenesisSeen
from nonsuch.networks.gossip.fleets import FIRST, lazy_cheat
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.plan import PLAN
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.node import Core
from nonsuch.scenarios.plans import Member
from nonsuch.sim.world import Told

GENESIS_SPEEDUP = 10.0
"""The first block is mined by one machine, which would need an hour. Until it is found, that
machine has this many times the hash rate of all machines together."""


class GossipSimulation(SimulatedFleet):
    """Each miner is a simulated machine."""

    plan = PLAN

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        if member.name in self.liars:
            return lazy_cheat(self.target, self.world.new_rng())
        settings = GossipSettings(
            name=member.name,
            target=self.target,
            genesis=member.name == FIRST,
            genesis_data=f"genesis of seed {self.world.seed}".encode(),
            echo_seconds=self.less_often(1.0),
            answer_seconds=max(GossipSettings().answer_seconds, self._delay),
            uniform=True,
        )
        return Miner(settings)

    def add_machine(self, member: Member) -> None:
        """See `SimulatedFleet`."""
        rate = GENESIS_SPEEDUP * self.hashes if member.name == FIRST else member.rate
        super().add_machine(member._replace(rate=rate))

    def hear(self, report: Told) -> None:
        """When the first block is found, its miner gets its normal hash rate."""
        if isinstance(report.fact, GenesisSeen) and report.node == FIRST:
            self.world.set_hash_rate(FIRST, self._members[FIRST].rate or 0.0)
        super().hear(report)

    def _do_isolate(self, alone: set[str]) -> None:
        """Warn if the network is divided before it has begun: an attacker would always win."""
        super()._do_isolate(alone)
        rows = self.feed.picture.board.nodes.rows
        apart = self.running if FIRST in alone else alone
        if any(not rows[name].tip for name in apart):
            self.warnings.append(
                f"a node cannot mine until it gets the genesis block from {FIRST}, and this cut"
                " prevents that: call run() first, until all nodes have the block"
            )
