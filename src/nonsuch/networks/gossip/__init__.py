"""Gossip: miners that broadcast blocks over UDP, and agree on one chain among malicious ones."""

from nonsuch.registry import Command, Network

NETWORK = Network(
    __name__,
    {"gossip": Command("nonsuch.cli.gossip:gossip", "Run a miner that sends its blocks by UDP")},
    section="Other networks",
    plan=".plan:PLAN",
    processes=".fleets:Processes",
    simulated=".fleets:Simulated",
    scenarios={
        "gossip": "nonsuch.scenarios.gossip:Play",
        "gossip-published": "nonsuch.scenarios.gossip_mixed:Play",
        "gossip-gaps": "nonsuch.scenarios.gossip_gaps:Play",
    },
    records={"gossip miner": ".messages"},
)
