"""Peers, as fleets and scenarios start them."""

from dataclasses import replace

from nonsuch.networks.peer.settings import PEER_PORT
from nonsuch.scenarios.plans import Interval, Plan

PLAN = Plan(
    network="peer",
    title="a ledger among peers",
    noun="peer",
    role="peer",
    names="peer-{}",
    port=PEER_PORT,
    nodes=4,
    mesh=True,
    block=Interval(real=1.5, virtual=5.0),
    traffic=Interval(real=1.0, virtual=2.0),
    lie="it forges the transactions of its blocks",
)

COIN_PLAN = replace(
    PLAN,
    title="a blockchain with coins",
    block=Interval(real=2.0, virtual=10.0),  # The rule needs whole seconds.
    lie="its blocks have a forged payment",
)

VISITOR_WALLETS, AUTOMATIC_WALLETS = ("Alice", "Bob", "Carol"), ("David", "Erika")
"""The wallets of a fleet with coins. Its dashboard follows the payments of the first ones."""
