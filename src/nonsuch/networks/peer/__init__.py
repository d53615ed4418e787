"""Peer: servers that pass transactions on, put five to a block, and agree on one chain.

There are two rules. Read first:

1. `original.py`: the assignment's rule, which a peer follows with `--dialect text` or `pickle`.
2. `consensus_rules.py`: ours, the committed rule: what makes a block valid.
3. `ledger.py`: which chain wins under our rule, and what becomes of each transaction.

`dialects/peer.py` is the core for the first rule, and `peer.py` for ours.
"""

from nonsuch.registry import Command, Network

NETWORK = Network(
    __name__,
    {
        "peer": Command(".cli.peer:peer", "Run a peer with a blockchain of transactions"),
        "ask": Command(".cli.peer:ask", "Send a request to a peer"),
    },
    section="Other networks",
    plan=".plan:PLAN",
    processes=".fleets.processes:PeerProcesses",
    simulated=".fleets.simulated:PeerSimulation",
    scenarios={
        "peer": ".scenarios.peer:PeerScenario",
        "peer-splits": ".scenarios.splits:PeerSplitScenario",
        "peer-published": ".scenarios.mixed:MixedPeerScenario",
    },
    roles={"peer": ".check.steps:PeerRole"},
    view="web/page",
    picture=".web.picture:PeerPart",
    records={"peer of a dialect": ".dialects.ledger", "peer": ".records"},
)
