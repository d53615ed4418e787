"""Peer: servers that pass transactions on, mine them into blocks, and agree on one chain.

There are three rules. Read first:

1. `original.py`: the assignment's rule, which a peer follows with `--dialect text` or `pickle`.
2. `blockchain/consensus_rules.py`: the committed rule, our default: what makes a block valid.
3. `coins/rule.py`: the coin rule, with signed payments, which a peer follows with `--coins`.

`dialects/peer.py` is the core for the first rule, and `peer.py` for the others.
`blockchain/rule_interface.py` lists all that differs between these two.
"""

from nonsuch.registry import Command, Network

_WALLET = {
    "new": Command(".cli.wallet:new", "Make a wallet"),
    "balance": Command(".cli.wallet:balance", "Show the coins and payments of an address"),
    "pay": Command(".cli.wallet:pay", "Pay coins to an address"),
    "payment": Command(".cli.wallet:payment", "Look up a payment by its id"),
    "cancel": Command(".cli.wallet:cancel", "End a payment that is held"),
}

NETWORK = Network(
    __name__,
    {
        "peer": Command(".cli.peer:peer", "Run a peer with a blockchain of transactions"),
        "ask": Command(".cli.peer:ask", "Send a request to a peer"),
        "wallet": Command(".cli.wallet:wallet", "Keep and pay the coins of peers", _WALLET),
    },
    section="Peer",
    plan=".plan:PLAN",
    processes=".fleets.processes:PeerProcesses",
    simulated=".fleets.simulated:PeerSimulation",
    demo=".fleets.demo:Demo",
    scenarios={
        "peer": ".scenarios.peer:PeerScenario",
        "peer-coins": ".scenarios.coins:CoinScenario",
        "peer-splits": ".scenarios.splits:PeerSplitScenario",
        "peer-published": ".scenarios.mixed:MixedPeerScenario",
    },
    actions=".web.actions:ACTIONS",
    view="web/page",
    picture=".web.picture:PeerPart",
    records={"peer of a dialect": ".dialects.ledger", "peer": ".records"},
    verifiers={
        "peer": ".verification:COMMITTED",
        "peer with --coins": ".verification:COINS",
        "peer of a dialect": ".verification:DIALECT",
        "peer of the dialect pickle": ".verification:DIALECT",
        "peer of the dialect text": ".verification:DIALECT",
    },
)
