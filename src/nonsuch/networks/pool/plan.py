"""A pool and its miners, as fleets and scenarios start them."""

from nonsuch.protocols import service_detection
from nonsuch.scenarios.plans import Interval, Plan

PLAN = Plan(
    network="pool",
    title="a pool",
    noun="miner",
    role="miner",
    names="miner-{}",
    port=service_detection.POOL.port,
    hub="pool",
    traffic=Interval(real=20.0, virtual=60.0),
    lie="it searches nothing, and reports that it found nothing",
    counts_hashes=False,
)
