"""Peer: servers that pass transactions on, put five to a block, and agree on one chain."""

from nonsuch.registry import Command, Network

NETWORK = Network(
    __name__,
    {
        "peer": Command("nonsuch.cli.peer:peer", "Run a peer with a chain of transactions"),
        "ask": Command("nonsuch.cli.peer:ask", "Send a request to a peer"),
    },
    section="Other networks",
    plan=".plan:PLAN",
    processes=".fleets:Processes",
    simulated=".fleets:Simulated",
    scenarios={
        "peer": "nonsuch.scenarios.peer:Play",
        "peer-published": "nonsuch.scenarios.peer_mixed:Play",
    },
    records={"peer of a dialect": "nonsuch.networks.peer.dialect_records", "peer": ".records"},
    view="web/page",
)
