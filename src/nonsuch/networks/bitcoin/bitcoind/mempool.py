"""The mempool: transactions that clients have sent, until a block has them.

The consensus code inside this process judges whole blocks. So each new transaction is tried in a
block for the next height. Bitcoin Core's further conditions, such as a lowest fee, do not apply.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Iterable, Sequence

from nonsuch.errors import LocalError
from nonsuch.networks.bitcoin.bitcoind.random_payments import Payment
from nonsuch.networks.bitcoin.bitcoind.transactions import Point, Transaction, read_transaction
from nonsuch.networks.bitcoin.bitcoind.utxo_set import Coin, Coins

WEIGHT_MAX = 1_600_000
"""Half of a block may be payments of `payments.Purse`, and the coinbase needs some room too."""

GONE_MAX = 1000
"""Transactions that blocks have taken. They return to the mempool after a reorganisation."""

MISSING = "bad-txns-inputs-missingorspent"
KNOWN = "Transaction outputs already in utxo set"


class TransactionRefused(LocalError):
    """No block can have this transaction now. The text is Bitcoin Core's reason if it has one."""


class Mempool:
    """The transactions for the next blocks. `judge` tells whether a block may have all of these."""

    def __init__(self, coins: Coins, judge: Callable[[Sequence[Payment]], bool]) -> None:
        self._coins = coins
        self._judge = judge
        self._waiting: dict[bytes, tuple[Transaction, Payment]] = {}
        self._gone: deque[Transaction] = deque(maxlen=GONE_MAX)
        self._view = _View(coins)
        self._tip = ""

    def payments(self) -> tuple[Payment, ...]:
        """All transactions that wait, parents first."""
        if self._waiting or self._gone:
            self._follow()
        return tuple(payment for _moved, payment in self._waiting.values())

    def taken(self) -> frozenset[Point]:
        """The outputs that they spend."""
        return frozenset(self._view.spent)

    def add(self, data: bytes) -> bytes:
        """Take a transaction, and return its id.

        Raises `InvalidTransaction` or `TransactionRefused`.
        """
        moved = read_transaction(data)
        self._follow()
        if moved.id not in self._waiting:
            payment = self._view.payment(moved)
            if not self._judge((*self.payments(), payment)):
                raise TransactionRefused("a signature is wrong, or a lock time is not over")
            self._keep(moved, payment)
        return moved.id

    def _keep(self, moved: Transaction, payment: Payment) -> None:
        self._view.add(moved, payment)
        self._waiting[moved.id] = moved, payment

    def _follow(self) -> None:
        """After a change of the chain, keep what its next block can have."""
        self._coins.read()
        if self._tip == self._coins.tip:
            return
        self._tip = self._coins.tip
        known = [*self._gone, *(moved for moved, _payment in self._waiting.values())]
        self._sort(known)
        while wrong := self._wrong([payment for _moved, payment in self._waiting.values()]):
            known = [each for each in known if each.id != wrong]
            self._sort(known)

    def _sort(self, known: Iterable[Transaction]) -> None:
        self._waiting, self._view = {}, _View(self._coins)
        self._gone.clear()
        for moved in known:
            try:
                self._keep(moved, self._view.payment(moved))
            except TransactionRefused:
                self._gone.append(moved)

    def _wrong(self, payments: Sequence[Payment]) -> bytes:
        """The id of the first transaction that no block can have; empty without one."""
        if not payments or self._judge(payments):
            return b""
        counts = range(1, len(payments))
        first = bisect_left(counts, True, key=lambda count: not self._judge(payments[:count]))
        return payments[first].id


class _View:
    """The coins of a chain, as the waiting transactions will change them."""

    def __init__(self, coins: Coins) -> None:
        self._coins = coins
        self._made: dict[Point, Coin] = {}
        self._weight = 0
        self.spent: set[Point] = set()

    def payment(self, moved: Transaction) -> Payment:
        """A transaction with its fee. Raises `TransactionRefused`."""
        if any((moved.id, index) in self._coins.all for index in range(len(moved.outputs))):
            raise TransactionRefused(KNOWN)
        fee = sum(self._value(each.spent) for each in moved.inputs)
        fee -= sum(each.value for each in moved.outputs)
        if fee < 0:
            raise TransactionRefused("bad-txns-in-belowout")
        if self._weight + moved.weight > WEIGHT_MAX:
            raise TransactionRefused("mempool full")
        return Payment.of(moved, fee)

    def _value(self, point: Point) -> int:
        if point in self.spent:
            raise TransactionRefused("txn-mempool-conflict")
        coin = self._coins.all.get(point) or self._made.get(point)
        if coin is None:
            raise TransactionRefused(MISSING)
        if coin.usable_from > self._coins.height + 1:
            raise TransactionRefused("bad-txns-premature-spend-of-coinbase")
        return coin.value

    def add(self, moved: Transaction, payment: Payment) -> None:
        """A transaction waits now."""
        self._weight += payment.weight
        self.spent.update(each.spent for each in moved.inputs)
        for index, output in enumerate(moved.outputs):
            self._made[moved.id, index] = Coin(output.value, output.script, 0)
