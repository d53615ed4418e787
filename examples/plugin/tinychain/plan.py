"""The members of the network and their links, for `nonsuch up` and for the scenario."""

from nonsuch.scenarios.plans import Interval, Plan
from tinychain.messages import Wire

PLAN = Plan(
    network="tiny",
    title="a tiny chain",
    noun="miner",
    role="miner",
    names="miner-{}",
    port=7400,
    nodes=3,
    mesh=True,
    block=Interval(real=2.0, virtual=10.0),
    wires=(Wire, Wire),
)
