"""Gossip miners, as fleets and scenarios start them."""

from nonsuch.networks.gossip.settings import GOSSIP_PORT
from nonsuch.networks.gossip.wire import GossipLines, GossipWire
from nonsuch.scenarios.plans import Interval, Plan

PLAN = Plan(
    network="gossip",
    title="a gossip network",
    noun="miner",
    role="gossip",
    names="node-{}",
    port=GOSSIP_PORT,
    nodes=4,
    mesh=True,
    datagrams=GossipWire,
    block=Interval(real=2.0, virtual=30.0),
    lie="it sends blocks without work",
    wires=(GossipLines, GossipLines),
)
