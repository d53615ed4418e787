"""Peers that cheat under the coin rule. Their blocks have real work, and they check no block.

    forges         it pays itself from another account, with its own signature
    replays        it puts a payment of the chain into a block again
    overspends     it pays all its rewards twice
    predates       its blocks are dated before their parents
    postdates      its blocks are dated ahead: some within the limit, and some by an hour
    hides          it mines a branch in secret, whose third block overspends

The first three also send such payments with some heartbeats.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from functools import partial

from nonsuch.networks.peer import messages
from nonsuch.networks.peer.block import Block, Template
from nonsuch.networks.peer.blockchain.ledger import Ledger
from nonsuch.networks.peer.coins import rule
from nonsuch.networks.peer.coins.keys import KEY_BYTES, Wallet
from nonsuch.networks.peer.coins.payment import COINS_MAX, Transfer, miner_and_payments
from nonsuch.networks.peer.coins.peer_rule import CoinRule
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.scenarios.cheats import PeerCheat
from nonsuch.node import Effect, Send

COIN_CHEATS = ("forges", "replays", "overspends", "predates", "postdates", "hides")

HIDDEN_HEIGHT = 3

SENT_SHARE = 0.2
"""Of its heartbeats, the share with a false payment. A forged one ends the connection."""


class _CheatingRule(CoinRule):
    def __init__(self, ledger: Ledger, kind: str, rng: random.Random) -> None:
        super().__init__(ledger)
        self._kind, self._rng = kind, rng
        self._wallet = Wallet(rng.randbytes(KEY_BYTES))
        self._payee = self.miner
        if kind == "overspends":
            self.miner = self._wallet.key

    def false_payments(self) -> tuple[bytes, ...]:
        own = self._wallet.key
        if self._kind == "replays":
            blocks = self.state.tree.successors(self.state.genesis.id, self.state.tip.height)
            return next(((data,) for one in blocks for data in miner_and_payments(one)[1]), ())
        if self._kind == "forges":
            balances = self.mempool.accounts.balances
            transfer = Transfer(max(balances, key=balances.__getitem__, default=own), own, 1)
        elif (self._kind, self.state.tip.height + 1) == ("hides", HIDDEN_HEIGHT):
            transfer = Transfer(own, self.miner, COINS_MAX)
        elif self._kind == "overspends" and (coins := self.mempool.queues.account_of(own)[0]) > 0:
            transfer = Transfer(own, self._payee, coins)
        else:
            return ()
        _, first = self.mempool.queues.account_of(transfer.payer)
        sign = partial(transfer.sign, self._wallet, self.state.genesis.id, rng=self._rng)
        return tuple(sign(first + at).data for at in range(1 + (self._kind == "overspends")))

    def template(self, unix: float) -> Template | None:
        parent_time = self.state.tip.block.timestamp
        honest = super().template(max(unix, parent_time))
        assert honest is not None
        ahead = self._rng.choice([rule.AHEAD_SECONDS_MAX - 1] * 3 + [3600])
        lies = {"predates": parent_time - 1, "postdates": max(parent_time, int(unix) + ahead)}
        timestamp = lies.get(self._kind, honest.timestamp) if parent_time else honest.timestamp
        transactions = *honest.transactions, *self.false_payments()
        return Template(honest.parent, transactions, timestamp, honest.bits, rule.VERSION)

    def check_in_branch(self, block: Block, parent: object, unix: float) -> None:
        pass


class _UncheckedLedger(Ledger):
    def is_ahead_of(self, unix: float) -> bool:
        return False

    def check(self) -> None:
        pass


class CoinCheat(PeerCheat):
    """One of `COIN_CHEATS`. A hidden branch stays secret for `release_seconds`."""

    def __init__(
        self, peer: Peer, kind: str, rng: random.Random, release_seconds: float = 0.0
    ) -> None:
        super().__init__(peer, "withholds" if kind == "hides" else "", rng, release_seconds)
        peer.ledger = _UncheckedLedger(peer.settings, CoinRule)
        self._rule = peer.ledger.rule = _CheatingRule(peer.ledger, kind, rng)

    def edit(self, send: Send) -> Sequence[Effect]:
        """Add false payments."""
        sends = super().edit(send)
        if isinstance(send.message, messages.Heartbeat) and self._rng.random() < SENT_SHARE:
            return [*sends, Send(send.peer, messages.Transactions(self._rule.false_payments()))]
        return sends
