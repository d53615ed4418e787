"""The actions of a dashboard of peers: a transaction for one peer, and a payment."""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta

from nonsuch.web.actions import Action, ApiRequest, Name, Text
from nonsuch.web.fleet import SENDER, CoinOrder
from nonsuch.web.tables import EXACT_MAX


class PeerTransaction(ApiRequest, frozen=True):
    """A transaction for the peer `node`, or for any. The page follows those of the usual sender."""

    text: Text
    node: Name | None = None
    sender: Name = SENDER


class NewPayment(ApiRequest, frozen=True):
    """A payment between named wallets, for the peer `node` or any. It may be `forged`."""

    payer: Name
    payee: Name
    amount: Annotated[int, Meta(ge=1, le=EXACT_MAX)]
    fee: Annotated[int, Meta(ge=0, le=EXACT_MAX)] = 0
    node: Name | None = None
    forged: bool = False


ACTIONS = {
    "/api/mempool": Action(
        "transact_at",
        "Send a transaction to one peer, or as another sender.",
        PeerTransaction,
        lambda fleet, body: fleet.transact_at(body.node, body.sender, body.text),
    ),
    "/api/payments": Action(
        "pay_coins",
        "Pay coins from one wallet to another.",
        NewPayment,
        lambda fleet, body: fleet.pay_coins(CoinOrder(**msgspec.structs.asdict(body))),
    ),
}
