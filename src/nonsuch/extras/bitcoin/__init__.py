"""Bitcoin: a pool for miners that speak Stratum v1, in front of a node, and a miner.

Read first:

1. `pool/pool.py`: the way from the node's template to a job, a share and a block.
2. `pool/shares.py`: when a share counts, and when it is a block.
3. `miner/miner.py`: the miner.
"""

from nonsuch.registry import Command, Network

_BELOW = {
    "pool": Command(".cli.pool:pool", "Run a pool with your own Bitcoin node"),
    "miner": Command(".cli.miner:miner", "Search nonces for any Stratum pool"),
    "node": Command(".cli.bitcoin:node", "Run a Bitcoin node on regtest"),
    "doctor": Command(".cli.node_access:doctor", "Check a Bitcoin node for a pool"),
    "audit": Command(".cli.audit:audit", "Check what shared blocks have paid"),
}

NETWORK = Network(
    __name__,
    {"bitcoin": Command(".cli.bitcoin:bitcoin", "Run a pool for Bitcoin miners", _BELOW)},
    section="Bitcoin",
    plan=".plan:PLAN",
    processes=".fleets.processes:BitcoinProcesses",
    simulated=".fleets.simulated:BitcoinSimulation",
    scenarios={"bitcoin": ".scenarios.bitcoin:BitcoinScenario"},
    picture=".web.picture:BitcoinPart",
    actions=".web.actions:ACTIONS",
    view="web/page",
)
