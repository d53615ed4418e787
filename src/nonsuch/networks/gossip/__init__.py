"""Gossip: miners that broadcast blocks over UDP, and agree on one chain among malicious ones.

Read first:

1. `miner.py`: the longest-chain rule.
2. `peers.py`: the states of a peer, which say what it may be sent.
3. `propagation.py`: how blocks spread.
4. `sync.py`: how a miner gets the blocks that it lacks.

`miner.py` calls `third_party.py` and `missed_blocks.py` for the exceptions for third-party miners.
"""

from nonsuch.registry import Command, Network

NETWORK = Network(
    __name__,
    {"gossip": Command(".cli.gossip:gossip", "Run a miner that broadcasts blocks over UDP")},
    section="Gossip",
    plan=".plan:PLAN",
    processes=".fleets.processes:GossipProcesses",
    simulated=".fleets.simulated:GossipSimulation",
    scenarios={
        "gossip": ".scenarios.gossip:GossipScenario",
        "gossip-splits": ".scenarios.splits:GossipSplitScenario",
        "gossip-published": ".scenarios.mixed:MixedGossipScenario",
        "gossip-gaps": ".scenarios.missed_blocks:GapScenario",
    },
    picture=".web.picture:GossipPart",
    records={"gossip miner": ".messages"},
    verifiers={"gossip miner": ".verification:VERIFIER"},
    view="web/page",
)
