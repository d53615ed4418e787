"""A contest and its players, as fleets and scenarios start them."""

from nonsuch.networks.contest.lines import LineWire, PlayerWire
from nonsuch.protocols import services
from nonsuch.scenarios.plans import Interval, Plan

PLAN = Plan(
    network="contest",
    title="a contest",
    noun="player",
    role="miner",
    names="player{}",  # Its name in blocks is the same.
    port=services.CONTEST.port,
    nodes=4,
    hub="contest",
    block=Interval(real=2.0, virtual=10.0),
    wires=(PlayerWire, LineWire),
)
