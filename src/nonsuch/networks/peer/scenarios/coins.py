"""Peers with coins, their wallets and some cheats, with the features and checks of `peer.py`.

Few wallets pay at random peers, so each partition brings double spends. In addition:

* the judge replays all balances, sequence numbers and signatures, and each peer's answers agree;
* in the end, no accepted payment is left that a block could take;
* each user (`users.py`) has paid exactly what the wallet has said, unless a reorganisation was at
  least as deep as the confirmations that the user has waited for;
* each user who follows the wallet's advice learns the result, unless the payment lacks coins;
* no peer has taken a payment of which a wallet has said that it was not sent;
* a cancellation reaches each neighbour that holds its payment, at the latest after a download, and
  that payment never waits again;
* each honest peer begins a new search every second, whatever a cheat claims. It may pause only for
  a chain that is far ahead, and only while blocks come.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import partial
from itertools import permutations, product

import msgspec

from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.block import AnyTransaction
from nonsuch.networks.peer.coins import rule
from nonsuch.networks.peer.coins.keys import KEY_BYTES, Wallet
from nonsuch.networks.peer.coins.lookups import Lookups
from nonsuch.networks.peer.coins.payment import COINBASE, Transfer, payment_text
from nonsuch.networks.peer.coins.peer_rule import CoinRule
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.records import PaymentDropped, transaction_subject
from nonsuch.networks.peer.scenarios.coin_cheats import COIN_CHEATS, CoinCheat
from nonsuch.networks.peer.scenarios.judge import CoinJudge, hash_of, number_of, require
from nonsuch.networks.peer.scenarios.peer import (
    BLOCK_SECONDS,
    DRIFT_SECONDS,
    FORK,
    SET_ASIDE,
    TARGET,
    WAIT_SECONDS_MAX,
    PeerScenario,
    PeerStory,
)
from nonsuch.networks.peer.scenarios.users import Order, User
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.node import Core, Effect, Search
from nonsuch.sim.machine import Write
from nonsuch.sim.world import Told

WALLETS = 4

FAR_BLOCKS = 3
"""Blocks of the easiest target by which a chain must lead to excuse a pause."""

PAUSE_SECONDS_MAX = 32.0
"""Longest such pause without a new block."""

DROPPED, RETURNED = "a payment is dropped", "a held payment returns to the mempool"
PAID_AGAIN, CANCELLED = "a user pays again", "a user cancels a payment"
BEHIND = "a user meets a peer that is behind"
DEBTOR = "held payments on the disks"

COMPACT_BYTES_MIN = 400
"""Few blocks of a run are long, so two payments are enough for a compact block."""


def _wallet(number: int) -> Wallet:
    """The same in all seeds, so that they can share the stored branches."""
    return Wallet(bytes([number % WALLETS]) * KEY_BYTES)


def _is_held(lookups: Lookups, key: bytes) -> bool:
    status = lookups.payment_status(key)
    return status.is_held and "can spend" in status.reason


class CoinScenario(PeerScenario):
    """One run of the scenario."""

    network = "peer-coins"
    cases = {"fork": {FORK}}  # noqa: RUF012
    required = (*PeerScenario.required, SET_ASIDE, DROPPED, RETURNED, PAID_AGAIN, CANCELLED, BEHIND)
    cheat_kinds = (*COIN_CHEATS, "boasts", "starves", "tampers")
    settings = msgspec.structs.replace(
        PeerScenario.settings,
        coins=True,
        block_seconds=BLOCK_SECONDS,
        compact_bytes_min=COMPACT_BYTES_MIN,
    )
    version = rule.VERSION
    fork_depths = (*PeerScenario.fork_depths * 4, messages.HEADERS_MAX + 10)
    case_clients = 3

    def _add_nodes(self) -> None:
        self._wallets = [*map(_wallet, range(WALLETS))]
        self._searched_at: dict[str, float] = {}
        self._users: dict[str, User] = {}
        self._cheat_peers: dict[str, Peer] = {}
        self._work_max = 0
        self._taken: set[bytes] = set()
        self._known = defaultdict[str, set[bytes]](set)
        super()._add_nodes()

    def _add_users(self) -> None:
        """Also add a user for each peer, who pays the next one."""
        super()._add_users()
        has_debtor = self.feature(DEBTOR)
        for number, peer in enumerate(() if self.case else self._honest):
            wallets, rng = (_wallet(number), _wallet(number + 1)), self.world.new_rng()
            user = User(*wallets, self.trouble_seconds, rng)
            self._users[peer] = user = self._new_debtor() if has_debtor and not number else user
            self.world.add(f"user-{number + 1}", partial(lambda one: one, user), dials=peer)

    def _new_debtor(self) -> User:
        """A user whose payments all peers hold, after an earlier fork. Its coins come late."""
        rng, payer, payee = self.rng, Wallet(bytes([WALLETS]) * KEY_BYTES), _wallet(0)
        user = User(payer, payee, 0.0, self.world.new_rng())
        for sequence in range(3):
            transfer = Transfer(payer.key, payee.key, rng.choice([2, 40]))
            data = transfer.sign(payer, self._judge.genesis.id, sequence, rng).data
            user.orders.append(Order(transfer, 1, [data]))
            user.sent[data], subject = None, transaction_subject(hash_of(data))
            for name in self._honest:
                self.world.write_records(name, subject, [PaymentDropped(data)])
                self.promises[name][hash_of(data)] = "a user"
        delay_seconds = rng.choice([0.0, self.trouble_seconds]) * rng.random()
        self.after(delay_seconds, partial(setattr, user, "is_calm", True))
        self.after(rng.uniform(0, self.trouble_seconds), partial(self._wallets.append, payer))
        return user

    def play(self) -> PeerStory:
        """See `Scenario`."""
        self.bound_waits(self._paused_peers, PAUSE_SECONDS_MAX)
        self.bound_waits(self._missed_cancellations, WAIT_SECONDS_MAX / 2)
        return super().play()

    def end_faults(self, names: Iterable[str] = (), leaving: Iterable[str] = ()) -> None:
        """See `FaultScenario`."""
        super().end_faults(names, leaving)
        for user in self._users.values():
            user.is_calm = True

    def restart(self, name: str, *, keep_disk: bool = True) -> None:
        """See `FaultScenario`."""
        if not (keep_disk or self.world.is_up(name)):
            for order in self._orders_at(name):
                order.undone = math.inf
            self._known.pop(name, None)
        super().restart(name, keep_disk=keep_disk)

    def _orders_at(self, peer: str) -> list[Order]:
        return self._users[peer].orders if peer in self._users else []

    def _sent_transactions(self) -> list[AnyTransaction]:
        of_users = (data for user in self._users.values() for data in user.sent)
        return [*super()._sent_transactions(), *of_users]

    def _create_judge(self) -> CoinJudge:
        return CoinJudge(TARGET.bits, self.settings.network.encode(), BLOCK_SECONDS)

    def _create_peer(self, settings: PeerSettings) -> Peer:
        pay_to = self.world.rng.choice(self._wallets).address
        peer = super()._create_peer(msgspec.structs.replace(settings, pay_to=pay_to))
        if settings.name in self.cheats:
            self._cheat_peers[settings.name] = peer
        return peer

    def _create_cheat(self, settings: PeerSettings) -> Core:
        # It changes whole blocks, and only then makes some of them compact.
        settings = msgspec.structs.replace(settings, compact_bytes_min=messages.BLOCKS_BYTES_MAX)
        if settings.name not in COIN_CHEATS:
            return super()._create_cheat(settings)
        release = self.rng.uniform(5, self.trouble_seconds)
        return CoinCheat(self._create_peer(settings), settings.name, self.world.new_rng(), release)

    @staticmethod
    def _stored_body(height: int, side: int, *, is_own: bool) -> list[AnyTransaction]:
        return [COINBASE.pack(_wallet(height + side).key, height)]

    def _coins_of(self, peer: str) -> CoinRule:
        coins = self._ledger_of(peer).rule
        assert isinstance(coins, CoinRule)
        return coins

    def _draw_request(
        self, name: str, peer: str, payment: tuple[str, str] | None
    ) -> tuple[messages.Request, AnyTransaction]:
        """A wallet pays up to all its coins, or a little more."""
        rng, coins = self.rng, self._coins_of(peer)
        accounts = [coins.lookups.account(wallet.key) for wallet in self._wallets]
        weights = [1 + account.spendable for account in accounts]
        [(payer, account)] = rng.choices([*zip(self._wallets, accounts, strict=True)], weights)
        amount, payee = rng.randint(1, 1 + account.spendable), rng.choice(self._wallets)
        transfer = Transfer(payer.key, payee.key, amount, rng.randrange(3), name)
        data = transfer.sign(payer, account.network, account.sequence, rng).data
        return messages.SubmitPayment(data), data

    # Checks.

    def before_step(self, name: str, step: Effect | Write) -> None:
        """Note each search."""
        if isinstance(step, Search):
            self._searched_at[name] = self.world.seconds
        super().before_step(name, step)

    def hear(self, emitted: Told) -> None:
        """See `PeerScenario`."""
        _, name, fact = emitted
        if isinstance(fact, facts.Reorganised):
            for order in self._orders_at(name):
                order.peak = max(order.peak, fact.fork_height + fact.left)
                order.undone = max(order.undone, order.peak - fact.fork_height)
        super().hear(emitted)
        if isinstance(fact, facts.PaymentDropped | facts.PaymentReturned):
            self.note_situation(DROPPED if isinstance(fact, facts.PaymentDropped) else RETURNED)
        if isinstance(fact, facts.TransactionAccepted | facts.PaymentDropped):
            self._taken.add(key := bytes.fromhex(fact.key))
            self._known[name].add(key)
        elif isinstance(fact, facts.PaymentReturned) and name in self._honest:
            ended = (named for key, named in self._cancellations() if key in self._known[name])
            require(bytes.fromhex(fact.key) not in ended, f"{name} revives a cancelled payment")

    def _cancellations(self) -> list[tuple[bytes, bytes]]:
        """The id of each cancellation, and of the payment that its user has named."""
        return [pair for user in self._users.values() for pair in user.cancellations.items()]

    def _missed_cancellations(self) -> Iterator[str]:
        pairs = product(self._cancellations(), permutations(self._honest, 2))
        for (key, named), (name, other) in pairs:
            ours, theirs = (self._coins_of(one).lookups for one in (name, other))
            is_due = _is_held(theirs, key) and _is_held(ours, named)
            is_linked = other in self.world.core_of(name, Peer).links
            is_unknown = is_due and ours.payment_status(key).state == "unknown"
            if is_unknown and is_linked and self._asks_at_each_heartbeat(name, other):
                yield f"{name} holds a payment, and lacks its cancellation"

    def _asks_at_each_heartbeat(self, name: str, other: str) -> bool:
        """The protocol does not promise that during a download of either peer."""
        ours, theirs = self._ledger_of(name).tip, self._ledger_of(other).tip
        is_near = theirs.height + messages.BLOCKS_MAX >= ours.height
        return is_near and theirs.chainwork <= ours.chainwork and self.world.in_touch(name, other)

    def _paused_peers(self) -> Iterator[str]:
        for name in self._able_peers():
            known = len(self._ledger_of(name).tree)
            yield f"{self._without_search(name)}, and has no more than {known} blocks"

    def _idle_peers(self) -> Iterator[str]:
        honest = map(self._ledger_of, filter(self.world.is_up, self._honest))
        for ledger in *honest, *(peer.ledger for peer in self._cheat_peers.values()):
            self._work_max = max(self._work_max, ledger.tip.chainwork)
        for name in self._able_peers():
            if self._work_max < self._ledger_of(name).tip.chainwork + FAR_BLOCKS * TARGET.work:
                yield self._without_search(name)

    def _able_peers(self) -> Iterator[str]:
        for name in filter(self.world.in_touch, self._honest):
            if self._judge.is_due(self._tips[name].tip, self.unix(name) - DRIFT_SECONDS):
                yield name

    def _without_search(self, name: str) -> str:
        return f"{name} does not mine after {self._searched_at.get(name, 0):g} s"

    def progress(self) -> str:
        """See `Scenario`."""
        waits = {peer: user.latest for peer, user in self._users.items() if not user.has_ended}
        return f"users who wait: {waits}; {super().progress()}"

    def _has_mined_all(self) -> bool:
        have_ended = all(user.has_ended for user in self._users.values())
        return have_ended and not self._ledger_of(self._honest[0]).waiting

    def _check_outcome(self) -> None:
        super()._check_outcome()
        promised = {key for keys in self.promises.values() for key in keys}
        self._check_none_payable(
            one for one in self._sent_transactions() if hash_of(one) in promised
        )
        for user in self._users.values():
            for order in user.orders:
                self._check_order(order)
            require(not user.unsent & self._taken, "a wallet denies what a peer has taken")
            if "this peer is behind" in user.warnings:
                self.note_situation(BEHIND)
        numbers = {hash_of(one): number_of(one) for one in self._sent_transactions()}
        for key, named in self._cancellations():
            self.note_situation(CANCELLED)
            require(numbers[key] == numbers[named], "a cancellation ends another payment")
        self.note_held(
            "all balances follow from the chain",
            "each payment is signed",
            "each covered payment without a rival is confirmed",
            "each payee has exactly the intended amount",
            "each payment of a user is confirmed, has safely failed, or lacks coins",
        )

    def _check_none_payable(self, payments: Iterable[AnyTransaction]) -> None:
        tip = self._tips[self._honest[0]].tip
        for data in payments:
            assert isinstance(data, bytes)
            fault = f"a covered payment without a rival is never confirmed: {payment_text(data)}"
            require(not CoinJudge.is_payable(tip, data), fault)

    def _check_order(self, order: Order) -> None:
        if len(order.attempts) > 1:
            self.note_situation(PAID_AGAIN)
        tip = self._tips[self._honest[0]].tip
        paid = [hash_of(data) in tip.heights for data in order.attempts]
        if order.undone < order.confirmations:
            due = paid[-1] if order.outcome == "open" else order.outcome == "paid"
            coins, intended = (count * order.transfer.amount for count in (sum(paid), due))
            require(coins == intended, f"a payee has got {coins} coins, and not {intended}")
        elif order.undone < math.inf and order.outcome == "paid":
            self._check_none_payable(order.attempts[-1:])
