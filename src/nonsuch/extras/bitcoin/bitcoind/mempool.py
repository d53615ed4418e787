"""The mempool: transactions that clients have sent, until a block has them.

The consensus code inside this process judges whole blocks. So each new transaction is tried in a
block for the next height. Bitcoin Core's further conditions, such as a lowest fee, do not apply.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Iterable, Sequence

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.bitcoind.random_payments import Payment
from nonsuch.extras.bitcoin.bitcoind.transactions import Point, RawTransaction, read_transaction
from nonsuch.extras.bitcoin.bitcoind.utxo_set import Coin, UtxoSet

WEIGHT_MAX = 1_600_000
"""Half of a block may be payments of a `Payer`, and the coinbase needs some room too."""

GONE_MAX = 1000
"""Transactions that blocks have taken. They return to the mempool after a reorganisation."""

MISSING = "bad-txns-inputs-missingorspent"
KNOWN = "Transaction outputs already in utxo set"


class MempoolRefusal(LocalError):
    """No block can have this transaction now. The text is Bitcoin Core's reason if it has one."""


class Mempool:
    """The transactions for the next blocks. `may_mine`: may one block have all of these?"""

    def __init__(self, coins: UtxoSet, may_mine: Callable[[Sequence[Payment]], bool]) -> None:
        self._coins = coins
        self._may_mine = may_mine
        self._waiting: dict[bytes, tuple[RawTransaction, Payment]] = {}
        self._gone: deque[RawTransaction] = deque(maxlen=GONE_MAX)
        self._view = _CoinsView(coins)
        self._tip = ""

    def payments(self) -> tuple[Payment, ...]:
        """All transactions that wait, parents first."""
        if self._waiting or self._gone:
            self._sync_with_chain()
        return tuple(payment for _tx, payment in self._waiting.values())

    def spent_outputs(self) -> frozenset[Point]:
        """The outputs that they spend."""
        return frozenset(self._view.spent)

    def add(self, data: bytes) -> bytes:
        """Take a transaction, and return its id.

        Raises `InvalidTransaction` or `MempoolRefusal`.
        """
        tx = read_transaction(data)
        self._sync_with_chain()
        if tx.id not in self._waiting:
            payment = self._view.payment(tx)
            if not self._may_mine((*self.payments(), payment)):
                raise MempoolRefusal("a signature is wrong, or a lock time is not over")
            self._add_transaction(tx, payment)
        return tx.id

    def _add_transaction(self, tx: RawTransaction, payment: Payment) -> None:
        self._view.add(tx, payment)
        self._waiting[tx.id] = tx, payment

    def _sync_with_chain(self) -> None:
        """After a change of the chain, keep what its next block can have."""
        self._coins.read()
        if self._tip == self._coins.tip:
            return
        self._tip = self._coins.tip
        candidates = [*self._gone, *(tx for tx, _payment in self._waiting.values())]
        self._rebuild_from(candidates)
        while wrong := self._first_bad_txid([payment for _tx, payment in self._waiting.values()]):
            candidates = [tx for tx in candidates if tx.id != wrong]
            self._rebuild_from(candidates)

    def _rebuild_from(self, candidates: Iterable[RawTransaction]) -> None:
        self._waiting, self._view = {}, _CoinsView(self._coins)
        self._gone.clear()
        for tx in candidates:
            try:
                self._add_transaction(tx, self._view.payment(tx))
            except MempoolRefusal:
                self._gone.append(tx)

    def _first_bad_txid(self, payments: Sequence[Payment]) -> bytes:
        """The id of the first transaction that no block can have; empty without one."""
        if not payments or self._may_mine(payments):
            return b""
        counts = range(1, len(payments))
        first = bisect_left(counts, True, key=lambda count: not self._may_mine(payments[:count]))
        return payments[first].id


class _CoinsView:
    """The coins of a chain, as the waiting transactions will change them."""

    def __init__(self, coins: UtxoSet) -> None:
        self._coins = coins
        self._new_coins: dict[Point, Coin] = {}
        self._weight = 0
        self.spent: set[Point] = set()

    def payment(self, tx: RawTransaction) -> Payment:
        """A transaction with its fee. Raises `MempoolRefusal`."""
        if any((tx.id, index) in self._coins.all for index in range(len(tx.outputs))):
            raise MempoolRefusal(KNOWN)
        fee = sum(self._spendable_value(txin.spent) for txin in tx.inputs)
        fee -= sum(output.value for output in tx.outputs)
        if fee < 0:
            raise MempoolRefusal("bad-txns-in-belowout")
        if self._weight + tx.weight > WEIGHT_MAX:
            raise MempoolRefusal("mempool full")
        return Payment.of(tx, fee)

    def _spendable_value(self, point: Point) -> int:
        if point in self.spent:
            raise MempoolRefusal("txn-mempool-conflict")
        coin = self._coins.all.get(point) or self._new_coins.get(point)
        if coin is None:
            raise MempoolRefusal(MISSING)
        if coin.usable_from > self._coins.height + 1:
            raise MempoolRefusal("bad-txns-premature-spend-of-coinbase")
        return coin.value

    def add(self, tx: RawTransaction, payment: Payment) -> None:
        """A transaction waits now."""
        self._weight += payment.weight
        self.spent.update(txin.spent for txin in tx.inputs)
        for index, output in enumerate(tx.outputs):
            self._new_coins[tx.id, index] = Coin(output.value, output.script, 0)
