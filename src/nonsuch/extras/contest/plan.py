"""A contest and its players, as fleets and scenarios start them."""

from nonsuch.extras.contest.wire import LineWire, PlayerWire
from nonsuch.protocols import service_detection
from nonsuch.scenarios.plans import Interval, Plan

PLAN = Plan(
    network="contest",
    title="a contest",
    noun="player",
    role="miner",
    names="player{}",  # Its name in blocks is the same.
    port=service_detection.CONTEST.port,
    nodes=4,
    hub="contest",
    block=Interval(real=2.0, virtual=10.0),
    wires=(PlayerWire, LineWire),
)
