"""Users who follow the manual, with the shipped wallet: pay, wait, and pay again after a failure.

They spend most of what they have, so also fresh coins. If a payment is held for long, they cancel.
They lose some answers, and interrupt some payments. Then they have only the long id, which they
follow when the faults have ended.
"""

from __future__ import annotations

import contextlib
import random
import re
import types
from collections.abc import Coroutine, Generator
from functools import partial
from typing import Literal, cast

import msgspec

from nonsuch.core import Caller, Link
from nonsuch.errors import TransactionFailed
from nonsuch.networks.peer import messages
from nonsuch.networks.peer.block import key_of
from nonsuch.networks.peer.clients.client_session import ClientSession
from nonsuch.networks.peer.clients.long_ids import long_id, read_id
from nonsuch.networks.peer.coins.keys import Wallet
from nonsuch.networks.peer.coins.payment import Transfer
from nonsuch.networks.peer.coins.payment_output import state_text
from nonsuch.networks.peer.scenarios.judge import require
from nonsuch.node import Connected, Started

PAUSE_SECONDS, ANSWER_SECONDS = 1.0, 10.0

ATTEMPTS_MAX = 8
"""Failures after which a user gives an order up."""

HELD_POLLS = 2
"""A user may cancel a payment that is held in more answers than this, `CANCELS_MAX` times."""

CANCELS_MAX = 8

LOST_SHARE, INTERRUPTED_SHARE = 0.3, 0.1
"""Of the requests to pay, the share whose first answer is lost, and that a user interrupts."""


class Order(msgspec.Struct):
    """A `transfer` that a user wants to make once, its `attempts`, and what the user was told.

    Since it began, the user's peer has reached the height `peak`, and has `undone` up to this many
    of the blocks below that.
    """

    transfer: Transfer
    confirmations: int
    attempts: list[bytes] = []
    outcome: Literal["paid", "not paid", "open"] = "open"
    peak: int = 0
    undone: float = 0


class _Interrupted(Exception):
    """The user stops waiting."""


@types.coroutine
def _suspend(request: messages.Request | None) -> Generator[object, object, object]:
    """Return the peer's answer to a request; for None, return after a pause."""
    return (yield request)


class _Session(ClientSession):
    def __init__(self, user: User) -> None:
        super().__init__(user.rng)
        self._user, self._held_count = user, user.rng.randint(0, HELD_POLLS)
        self.sent: set[bytes] = set()
        self._is_behind = False

    async def ask[A: messages.Answer](self, request: messages.Request, kind: type[A]) -> A:
        if isinstance(request, messages.SubmitPayment):
            self._user.sent[request.payment] = None
            self.sent.add(key_of(request.payment))
            is_new = self.signed and not self.signed.is_cancellation
            require(not (is_new and self._is_behind), "a wallet pays at a peer that is behind")
            if self.signed and self._user.rng.random() < INTERRUPTED_SHARE:
                if self._user.rng.random() < 0.5:
                    await _suspend(request)
                raise _Interrupted
        answer = await _suspend(request)
        if isinstance(answer, messages.Account):
            self._is_behind = answer.is_behind
        self.is_repeated = self._user.send_count > 1
        return cast("A", answer)

    async def pause(self) -> None:
        await _suspend(None)

    def warn(self, text: str) -> None:
        self._user.warnings.add(text.partition(":")[0])

    def show(self, status: messages.PaymentStatus) -> None:
        """Only a lack of coins or of an earlier payment may last."""
        self._user.latest = state_text(status)
        self._held_count += bool(re.search("can spend|is missing", status.reason))
        if self._held_count > HELD_POLLS:
            raise _Interrupted

    def close(self) -> bytes:
        """The payment that a peer may have; empty if the wallet says that nothing was paid."""
        data = self.signed.data if self.signed and self.is_sent else b""
        self._user.unsent |= self.sent - {key_of(data)}
        return data


class User(Caller):
    """A user of one peer, who begins new `orders` for `seconds`.

    By what the wallet has said, no peer has taken the payments with the ids `unsent`.
    `cancellations` has the id of each named payment, by the id of its cancellation.
    """

    def __init__(self, payer: Wallet, payee: Wallet, seconds: float, rng: random.Random) -> None:
        super().__init__()
        self.link = Link(self, rng)
        self.rng, self._payer, self._payee, self._seconds = rng, payer, payee, seconds
        self.orders: list[Order] = []
        self.sent: dict[bytes, None] = {}
        self.unsent: set[bytes] = set()
        self.cancellations: dict[bytes, bytes] = {}
        self.warnings: set[str] = set()
        self.latest, self.is_calm = "", False
        self.send_count = 0
        self._request: object = None

    # What the user does.

    async def _live(self) -> None:
        until = self.now + self._seconds
        while self.now < until:
            coins = (await _Session(self).account(self._payer.key)).spendable
            amount = max(1, coins - self.rng.randrange(30))
            transfer = Transfer(self._payer.key, self._payee.key, amount)
            self.orders.append(order := Order(transfer, self.rng.randint(1, 5)))
            await self._carry_out(order)
        while not self.is_calm:
            await _suspend(None)
        for order in (order for order in self.orders if order.outcome == "open"):
            await self._follow(order)

    async def _carry_out(self, order: Order) -> None:
        for _ in range(ATTEMPTS_MAX):
            session, order.outcome, is_answered = _Session(self), "not paid", False
            with contextlib.suppress(TransactionFailed, _Interrupted):
                is_answered = bool(await session.pay(self._payer, order.transfer))
            if payment := session.close():
                order.attempts.append(payment)
                order.outcome = "open"
            await (self._follow(order) if is_answered else _suspend(None))
            if order.outcome != "not paid":
                return

    async def _follow(self, order: Order) -> None:
        key, request = read_id(long_id(messages.SubmitPayment(order.attempts[-1])))
        for _ in range(CANCELS_MAX):
            session = _Session(self)
            with contextlib.suppress(_Interrupted):
                status = await session.follow(key, request, order.confirmations, session.show)
                count = max(status.confirmations, status.rival_confirmations)
                require(count >= order.confirmations and not status.is_behind, "a wait ends early")
                order.outcome = "paid" if status.is_alive else "not paid"
                return
            # The advice names the payment to cancel first at its end.
            held = re.findall("[0-9a-f]{64}", (await session.account(self._payer.key)).obstacle)
            named, session = bytes.fromhex(held[-1]) if held else key, _Session(self)
            with contextlib.suppress(TransactionFailed, _Interrupted):
                await session.cancel(self._payer, named, None if held else request)
            if cancellation := session.close():
                self.cancellations[key_of(cancellation)] = named

    # The connection.

    def on_started(self, event: Started) -> None:
        """Connect, and begin."""
        super().on_started(event)
        self._story: Coroutine[object, object, None] = self._live()
        self._resume(None)

    def on_connected(self, event: Connected) -> None:
        """Say hello, and repeat the open request."""
        super().on_connected(event)
        self.link.send(messages.Hello("client", rule=messages.COIN_RULE))
        self._send_request()

    def _send_request(self) -> None:
        if self._request is not None and self.link.peer:
            self.send_count += 1
            self.link.send(self._request)
            self.link.expect(ANSWER_SECONDS, "no answer")

    def take(self, message: object) -> None:
        """Go on with an answer."""
        if isinstance(message, messages.Verdict) and self.rng.random() < LOST_SHARE:
            self.link.expect(self.rng.uniform(0, ANSWER_SECONDS), "the answer is lost")
        elif isinstance(message, messages.Answer):
            self.cancel(self.link)
            self._resume(message)

    def _resume(self, answer: object) -> None:
        try:
            self._request, self.send_count = self._story.send(answer), 0
        except StopIteration:
            self.link.close("done")
            self.finish()
            return
        self._send_request()
        if self._request is None:
            self.at(self.now + PAUSE_SECONDS, partial(self._resume, None))
