"""The nodes of a race and their keeper, as fleets and scenarios start them."""

from nonsuch.networks.race.settings import RACE_PORT
from nonsuch.scenarios.plans import Interval, Plan

PLAN = Plan(
    network="race",
    title="a race",
    noun="node",
    role="race",
    names="Node{}",
    port=RACE_PORT,
    nodes=3,
    hub="keeper",
    traffic=Interval(real=6.0, virtual=6.0),
)
