"""Bitcoin: a pool for miners that speak Stratum v1, in front of a node, and a miner."""

from nonsuch.registry import Command, Network

_BELOW = {
    "pool": Command("nonsuch.cli.bitcoinpool:pool", "Run a pool in front of your own node"),
    "miner": Command("nonsuch.cli.bitcoinminer:miner", "Search nonces for any Stratum pool"),
    "node": Command("nonsuch.cli.bitcoin:node", "Run a Bitcoin node for tests"),
    "doctor": Command("nonsuch.cli.bitcoinaccess:doctor", "Check a Bitcoin node for a pool"),
    "audit": Command("nonsuch.cli.bitcoinaudit:audit", "Check what shared blocks have paid"),
}

NETWORK = Network(
    __name__,
    {"bitcoin": Command("nonsuch.cli.bitcoin:bitcoin", "Run a pool for Bitcoin miners", _BELOW)},
    section="Other networks",
    plan=".plan:PLAN",
    processes=".fleets:Processes",
    simulated=".fleets:Simulated",
    scenarios={"bitcoin": "nonsuch.scenarios.bitcoin:Play"},
    picture="nonsuch.web.pictures.bitcoin:BitcoinPart",
    view="web/page",
)
