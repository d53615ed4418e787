"""Peer: servers that pass transactions on, put five to a block, and agree on one chain."""

from nonsuch.registry import Command, Network

NETWORK = Network(
    __name__,
    {
        "peer": Command(".cli.peer:peer", "Run a peer with a chain of transactions"),
        "ask": Command(".cli.peer:ask", "Send a request to a peer"),
    },
    section="Other networks",
    plan=".plan:PLAN",
    processes=".fleets.processes:Processes",
    simulated=".fleets.simulated:Simulated",
    scenarios={
        "peer": ".scenarios.peer:Play",
        "peer-published": ".scenarios.mixed:Play",
    },
    roles={"peer": ".check.steps:Peer"},
    view="web/page",
    picture=".web.picture:PeerPart",
    records={"peer of a dialect": ".dialects.journal", "peer": ".records"},
)
