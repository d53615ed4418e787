"""The wallets of `nonsuch up --coins`. Only the fleet has their private keys.

The peers mine for David. The automatic payments are between David and Erika, so Bob and Carol have
only what a visitor pays them, and no automatic payment is a rival of a visitor's.

If a page can pay, David gives Alice one reward whenever she has nothing. So her two payments in a
double spend have the same coins. Otherwise programs pay any amounts from her wallet, and every
second peer mines for her.
"""

from __future__ import annotations

import random
from collections.abc import Callable

from nonsuch.errors import LocalError
from nonsuch.fleets.base import ControlledFleet
from nonsuch.networks.peer.blockchain.chain_parameters import REWARD
from nonsuch.networks.peer.coins.keys import KEY_BYTES, Wallet
from nonsuch.networks.peer.coins.payment import Payment, Transfer
from nonsuch.networks.peer.messages import Account
from nonsuch.networks.peer.plan import AUTOMATIC_WALLETS, COIN_PLAN, VISITOR_WALLETS
from nonsuch.web.fleet import Asked, CoinOrder

AMOUNT_MAX = 5
"""Of an automatic payment. The rewards cover these."""

EASIEST_FACTOR = 2
"""The easiest target is this multiple of the fleet's own, so that the difficulty can also fall."""

GIFT = CoinOrder("David", "Alice", REWARD)
GIFT_SENT = Asked(f"Alice has no coins, so David pays her {REWARD}.")

GIFT_DELAY_BLOCKS = 5
"""Block intervals for which Alice stays without coins, so that a visitor sees the result."""

GIFT_POLLS = 4
"""Questions about Alice's account in each block interval."""


class CoinFleet(ControlledFleet):
    """What the processes and the simulation share."""

    plan = COIN_PLAN

    def _open_wallets(self, open_wallet: Callable[[str], Wallet], rng: random.Random) -> None:
        self._wallets = {name: open_wallet(name) for name in (*VISITOR_WALLETS, *AUTOMATIC_WALLETS)}
        self._addresses = {name: wallet.address for name, wallet in self._wallets.items()}
        self._rng = rng
        self._gift_at = 0.0
        self._update_about(wallets=VISITOR_WALLETS)

    async def transact(self, text: str) -> str:
        """See `Fleet`."""
        return await self.transact_at(None, "", text)

    async def transact_at(self, name: str | None, sender: str, text: str) -> str:
        """See `Fleet`."""
        raise self.unsupported("take a text as a transaction: send a payment")

    def _miner_address(self, peer: str) -> str:
        """The address for the rewards of a peer, whose name ends with its number."""
        is_for_alice = int(peer[-1]) % 2 and not self._about.control
        return self._addresses[GIFT.payee if is_for_alice else GIFT.payer]

    def _is_gift_due(self, alice: Account) -> bool:
        """Call it regularly. During a partition, the other side may still have her coins."""
        is_waiting = any(payment.state == "waiting" for payment in alice.payments)
        if alice.balance or is_waiting or (alice.sequence and self._cut):
            self._gift_at = self._clock() + GIFT_DELAY_BLOCKS * self._about.block_seconds
        return self._clock() >= self._gift_at

    def _key_of(self, name: str) -> bytes:
        """The public key of a wallet. Raises `LocalError` for an unknown name."""
        if name not in self._wallets:
            raise LocalError(f"there is no wallet {name!r}: choose from {', '.join(self._wallets)}")
        return self._wallets[name].key

    def _random_order(self) -> CoinOrder:
        payer, payee = self._rng.sample(AUTOMATIC_WALLETS, 2)
        return CoinOrder(payer, payee, self._rng.randint(1, AMOUNT_MAX))

    def _receiver_of(self, order: CoinOrder) -> str:
        """By default always the same peer: two peers could name the same next sequence number."""
        name = order.node or min(self.receivers(), key=(self._cut | self.liars).__contains__)
        self._check_awake(name)
        return name

    def _sign(self, order: CoinOrder, account: Account) -> Payment:
        """The next payment from this account of the order's payer."""
        payer, payee = self._key_of(order.payer), self._key_of(order.payee)
        signer = Wallet(bytes(KEY_BYTES)) if order.forged else self._wallets[order.payer]
        transfer = Transfer(payer, payee, order.amount, order.fee)
        return transfer.sign(signer, account.network, account.sequence, self._rng)
