"""A coordinator and its agents, as fleets and scenarios start them."""

from nonsuch.protocols import service_detection
from nonsuch.scenarios.plans import Interval, Plan

PLAN = Plan(
    network="coordinator",
    title="a coordinator",
    noun="agent",
    role="agent",
    names="agent-{}",
    port=service_detection.COORDINATOR.port,
    hub="coordinator",
    block=Interval(real=2.0, virtual=10.0),
    lie="it sends unsolved headers back",
    doubles=True,
)
