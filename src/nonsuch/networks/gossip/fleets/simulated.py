"""Gossip miners in a simulation, for `nonsuch up --sim`."""

from __future__ import annotations

from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.networks.gossip.facts import GenesisSeen
from nonsuch.networks.gossip.fleets import FIRST, lazy_cheat
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.plan import PLAN
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.networks.gossip.tcp_fallback import SILENT_SECONDS
from nonsuch.node import Core
from nonsuch.scenarios.plans import Member
from nonsuch.sim.world import Told

GENESIS_SPEEDUP = 10.0
"""The first block is mined by one machine, which would need an hour. Until it is found, that
machine has this many times the hash rate of all machines together."""


class GossipSimulation(SimulatedFleet):
    """Each miner is a simulated machine."""

    plan = PLAN
    settings_classes = (GossipSettings,)
    fixed_settings = ("name",)
    _has_rare_echoes = False

    def reduce_messages(self, factor: float) -> str:
        """If echoes are rare, all miners would seem silent, and would call each other."""
        self.changed_settings.stretch(factor, "echo_seconds")
        self._has_rare_echoes = 2 * self.changed_settings.seconds("echo_seconds") > SILENT_SECONDS
        calls = ", and fetches no blocks over TCP" if self._has_rare_echoes else ""
        return f"a miner waits {factor:g} times as long until it repeats its tip{calls}"

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        if member.name in self.liars:
            return lazy_cheat(self.target, self.world.new_rng())
        is_added = list(self._members).index(member.name) >= self.nodes
        calls = is_added or not self._has_rare_echoes  # No datagram goes to an added miner.
        settings = GossipSettings(
            name=member.name,
            target=self.target,
            genesis=member.name == FIRST,
            genesis_data=f"genesis of seed {self.world.seed}".encode(),
            uniform=not calls,
            calls=calls,
        )
        return Miner(self.changed_settings.apply(settings))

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
