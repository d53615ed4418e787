"""Peers, as fleets and scenarios start them."""

from nonsuch.networks.peer.settings import PEER_PORT
from nonsuch.scenarios.plans import Interval, Plan

PLAN = Plan(
    network="peer",
    title="a ledger among peers",
    noun="peer",
    role="peer",
    names="peer-{}",
    port=PEER_PORT,
    nodes=4,
    mesh=True,
    block=Interval(real=1.5, virtual=5.0),
    traffic=Interval(real=1.0, virtual=2.0),
    lie="it forges the transactions of its blocks",
)
