"""Gossip miners as processes, for `nonsuch up`."""

from __future__ import annotations

import random

from nonsuch.fleets.localhost import HOST
from nonsuch.fleets.processes import Arguments, EmitFact, Order, Ports, ProcessFleet, at
from nonsuch.live.driver import Node
from nonsuch.live.udp import Datagrams
from nonsuch.networks.gossip.fleets import FIRST, lazy_cheat
from nonsuch.networks.gossip.plan import PLAN
from nonsuch.networks.gossip.wire import GossipWire
from nonsuch.scenarios.plans import Member
from nonsuch.web.fleet import ProcessReady
from nonsuch.work.target import Target


def _create_liar_node(order: Order, notify: EmitFact) -> Node:
    core = lazy_cheat(Target(int(order.target)), random.Random())
    peers = Datagrams(HOST, order.port, tuple((HOST, port) for port in order.ports), GossipWire)
    return Node(core, datagrams=peers, ready=lambda _node: notify(ProcessReady(order.name)))


class GossipProcesses(ProcessFleet):
    """Each miner is a process."""

    plan = PLAN
    liar = _create_liar_node

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """See `ProcessFleet`."""
        name = member.name
        addresses = (at(self.host.port(name)), ",".join(map(at, ports)))
        first = ("genesis",) if name == FIRST else ()
        store = "--target", self.target, *self.kept("--store", f"{name}.store")
        return "gossip", *addresses, *first, "--name", name, *store, *self.threads
