"""A Bitcoin node, a pool and its miners, as fleets and scenarios start them."""

from functools import partial

from nonsuch.extras.bitcoin.stratum import MinerWire, PoolWire
from nonsuch.protocols import service_detection
from nonsuch.scenarios.plans import Interval, Plan

PLAN = Plan(
    network="bitcoin",
    title="a Bitcoin pool",
    noun="miner",
    role="miner",
    names="miner-{}",
    port=service_detection.STRATUM.port,
    hub="pool",
    source="bitcoin-node",
    block=Interval(real=5.0, virtual=30.0),
    lie="it sends shares without work",
    doubles=True,
    wires=(partial(MinerWire, "pool"), PoolWire),
    counts_hashes=False,
)
