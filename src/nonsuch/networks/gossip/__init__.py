"""Gossip: miners that broadcast blocks over UDP, and agree on one chain among malicious ones.

Read first:

1. `miner.py`: the longest-chain rule.
2. `propagation.py`: how blocks spread, and how a miner gets those that were lost.

`third_party.py` and `missed_blocks.py` have the exceptions for other people's miners.
"""

from nonsuch.registry import Command, Network

NETWORK = Network(
    __name__,
    {"gossip": Command(".cli.gossip:gossip", "Run a miner that broadcasts blocks over UDP")},
    section="Other networks",
    plan=".plan:PLAN",
    processes=".fleets.processes:Processes",
    simulated=".fleets.simulated:Simulated",
    scenarios={
        "gossip": ".scenarios.gossip:Play",
        "gossip-published": ".scenarios.mixed:Play",
        "gossip-gaps": ".scenarios.missed_blocks:Play",
    },
    roles={"gossip": ".check.role:GossipMiner"},
    picture=".web.picture:GossipPart",
    records={"gossip miner": ".messages"},
    view="web/page",
)
