"""`nonsuch check`: a role for each program of the five networks, and the marks of a class.

`runner.py` runs the steps of a role. `nonsuch.checking` has the parts of which roles are made.
"""

from nonsuch.registry import Command, Network

_CHECK = Command(
    ".cli.check:check", "Find mistakes in your miner, pool or peer", epilog=".cli.check:names"
)

NETWORK = Network(
    __name__,
    {"check": _CHECK},
    section="Teaching",
    roles={
        "pool": ".pool.pool:PoolRole",
        "miner": ".pool.miner:MinerRole",
        "client": ".pool.client:ClientRole",
        "race": ".race.role:RaceRole",
        "peer": ".peer.steps:PeerRole",
        "gossip": ".gossip.role:GossipMiner",
        "coordinator": ".coordinator.coordinator:CoordinatorRole",
        "agent": ".coordinator.agent:AgentRole",
    },
)
