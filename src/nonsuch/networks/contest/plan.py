"""A contest and its players, as fleets and scenarios start them."""

from nonsuch.networks.contest.lines import LineWire, PlayerWire
from nonsuch.protocols import services
from nonsuch.scenarios.plans import Plan

PLAN = Plan(
    network="contest",
    title="a contest",
    noun="player",
    role="miner",
    names="player-{}",
    port=services.CONTEST.port,
    hub="contest",
    wires=(PlayerWire, LineWire),
)
