"""Gossip: miners that broadcast blocks over UDP, and agree on one chain among malicious ones."""

from nonsuch.registry import Command, Network

NETWORK = Network(
    __name__,
    {"gossip": Command(".cli.gossip:gossip", "Run a miner that sends its blocks by UDP")},
    section="Other networks",
    plan=".plan:PLAN",
    processes=".fleets.processes:Processes",
    simulated=".fleets.simulated:Simulated",
    scenarios={
        "gossip": ".scenarios.gossip:Play",
        "gossip-published": ".scenarios.mixed:Play",
        "gossip-gaps": ".scenarios.gaps:Play",
    },
    roles={"gossip": ".check.role:GossipMiner"},
    picture=".web.picture:GossipPart",
    records={"gossip miner": ".messages"},
    view="web/page",
)
