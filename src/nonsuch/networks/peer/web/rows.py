"""The rows of peers as the browser gets them."""

from __future__ import annotations

from typing import Literal

import msgspec

from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS

TrailState = Literal[
    "refused", "waiting", "passed on", "in a block", "confirmed", "back in the mempool", "dropped"
]


class Mempool(msgspec.Struct):
    """A peer has `waiting` transactions, and mines as soon as it has the `needed` number.

    `own` has the numbers of the user's transactions among them. With coins, `needed` is 0.
    `health` is the peer's present warning.
    """

    node: str
    waiting: int
    needed: int = BLOCK_TRANSACTIONS
    own: tuple[int, ...] = ()
    health: str = ""


class Balances(msgspec.Struct):
    """The coins of some wallets, in the best chain of one peer. Any other wallet is unknown."""

    node: str
    coins: dict[str, int]


class PaymentFields(msgspec.Struct):
    """The fields of a payment or a coinbase, as text. The key of the row is its id."""

    fields: dict[str, str]


class OwnTransaction(msgspec.Struct):
    """A transaction that the user has sent. `text` says where it is, and `steps` where it was.

    It is "in a block" if a running peer has such a block in its chain, and "confirmed" if that
    block is on the best chain. Only then does it have `confirmations`; its own block is the first.
    A refused one has no `id`.
    During a split, `sides` has the confirmations that each peer counts in its own chain.
    """

    number: int
    content: str
    at: float
    state: TrailState
    text: str
    steps: tuple[str, ...]
    block: str = ""
    height: int | None = None
    confirmations: int = 0
    sides: dict[str, int] = {}
    id: str = ""
