"""The race: nodes search for the same nonce, and the first one to find it gets into the ledger.

Read `ledger.py` first: it has the rule by which one node wins. Then `races.py` has the way of a
transaction through a node.
"""

from nonsuch.registry import Command, Network

_BELOW = {
    "send": Command(".cli.send:send", "Send a transaction to all nodes"),
    "node": Command(".cli.node:node", "Run one node of a race"),
    "keeper": Command(".cli.node:keeper", "Run a ledger server for nodes on other machines"),
    "ledger": Command(".cli.ledger:ledger", "Show a ledger and the wins of each node"),
}

NETWORK = Network(
    __name__,
    {"race": Command(".cli.race:race", "Run nodes that race for one nonce", _BELOW)},
    section="Race",
    plan=".plan:PLAN",
    processes=".fleets.processes:RaceProcesses",
    simulated=".fleets.simulated:RaceSimulation",
    scenarios={"race": ".scenarios.race:RaceScenario"},
    picture=".web.picture:RacePart",
    records={"race node": ".records"},
    view="web/page",
)
