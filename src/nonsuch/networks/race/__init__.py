"""The race: nodes search for the same nonce, and the first one to find it gets into the ledger."""

from nonsuch.registry import Command, Network

_BELOW = {
    "node": Command("nonsuch.cli.racenode:node", "Run one node of a race"),
    "keeper": Command("nonsuch.cli.racenode:keeper", "Share a ledger with other machines"),
    "ledger": Command("nonsuch.cli.raceledger:ledger", "Show a ledger and the wins of each node"),
}

NETWORK = Network(
    __name__,
    {"race": Command("nonsuch.cli.race:race", "Run nodes that race for one nonce", _BELOW)},
    section="Other networks",
    plan=".plan:PLAN",
    processes=".fleets:Processes",
    simulated=".fleets:Simulated",
    scenarios={"race": "nonsuch.scenarios.race:Play"},
    picture="nonsuch.web.pictures.race:RacePart",
    records={"race node": ".records"},
)
