"""Gossip miners for `nonsuch up`: as processes, and in a simulation."""

from __future__ import annotations

import random

from nonsuch.fleets.localhost import HOST
from nonsuch.fleets.processes import Arguments, Order, Ports, ProcessFleet, Tell, at
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.live.driver import Node
from nonsuch.live.udp import Datagrams
from nonsuch.networks.gossip.facts import GenesisSeen
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.plan import PLAN
from nonsuch.networks.gossip.scenarios.cheats import Cheat
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.networks.gossip.wire import GossipWire
from nonsuch.node import Core
from nonsuch.scenarios.plans import Member
from nonsuch.sim.world import Told
from nonsuch.web.fleet import ProcessReady
from nonsuch.work.target import Target

FIRST = PLAN.name(1)
"""The miner that makes the first block."""

GENESIS_SPEEDUP = 10.0
"""The first block is mined by one machine, which would need an hour. Until it is found, that
machine has this many times the hash rate of all machines together."""


def _lazy(target: Target, rng: random.Random) -> Core:
    """A miner that sends blocks without work. It does not mine, so its block time has no effect."""
    return Cheat("lazy", target, 1.0, rng)


def _liar(order: Order, tell: Tell) -> Node:
    core = _lazy(Target(int(order.target)), random.Random())
    peers = Datagrams(HOST, order.port, tuple((HOST, port) for port in order.ports), GossipWire)
    return Node(core, datagrams=peers, ready=lambda _node: tell(ProcessReady(order.name)))


class Processes(ProcessFleet):
    """Each miner is a process."""

    plan = PLAN
    liar = _liar

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """See `ProcessFleet`."""
        name = member.name
        where = (at(self.host.port(name)), ",".join(map(at, ports)))
        first = ("genesis",) if name == FIRST else ()
        store = self.kept("--store", f"{name}.store")
        settings = ("--name", name, "--target", self.target)
        return "gossip", *where, *first, *settings, *store, *self.threads


class Simulated(SimulatedFleet):
    """Each miner is a simulated machine."""

    plan = PLAN

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        if member.name in self.liars:
            return _lazy(self.target, self.world.new_rng())
        settings = GossipSettings(
            name=member.name,
            target=self.target,
            genesis=member.name == FIRST,
            genesis_data=f"genesis of seed {self.world.seed}".encode(),
            echo_seconds=self.less_often(1.0),
            uniform=True,
        )
        return Miner(settings)

    def add_machine(self, member: Member) -> None:
        """See `SimulatedFleet`."""
        rate = GENESIS_SPEEDUP * self.hashes if member.name == FIRST else member.rate
        super().add_machine(member._replace(rate=rate))

    def hear(self, told: Told) -> None:
        """When the first block is found, its miner gets its normal hash rate."""
        if isinstance(told.fact, GenesisSeen) and told.node == FIRST:
            self.world.set_hash_rate(FIRST, self._members[FIRST].rate or 0.0)
        super().hear(told)
