"""Users who follow the manual, with the shipped wallet: pay, wait, and pay again after a failure.

They spend most of what they have, so also fresh coins. If a payment is held for long, they cancel.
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
from nonsuch.networks.peer.client_session import A, ClientSession
from nonsuch.networks.peer.coins.keys import Wallet
from nonsuch.networks.peer.coins.payment import Transfer
from nonsuch.node import Connected, Started

PAUSE_SECONDS, ANSWER_SECONDS = 1.0, 10.0

ATTEMPTS_MAX = 8
"""Failures after which a user gives an order up."""

HELD_POLLS = 2
"""A user cancels a payment that is held in more answers than this, at most `CANCELS_MAX` times."""

CANCELS_MAX = 8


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


class _StillHeld(Exception):
    """The user stops waiting."""


@types.coroutine
def _suspend(request: messages.Request | None) -> Generator[object, object, object]:
    """Return the peer's answer to a request; for None, return after a pause."""
    return (yield request)


class _Session(ClientSession):
    def __init__(self, user: User) -> None:
        super().__init__(user.rng)
        self._user, self._held_count = user, 0

    async def ask(self, request: messages.Request, kind: type[A]) -> A:
        if isinstance(request, messages.SubmitPayment):
            self._user.sent[request.payment] = None
        answer = await _suspend(request)
        self.is_repeated = self._user.send_count > 1
        return cast("A", answer)

    async def pause(self) -> None:
        await _suspend(None)

    def warn(self, text: str) -> None:
        self._user.warnings.add(text.partition(":")[0])

    def show(self, status: messages.PaymentStatus) -> None:
        self._held_count += status.state in ("dropped", "unknown")
        if self._held_count > HELD_POLLS:
            raise _StillHeld


class User(Caller):
    """A user of one peer, who begins new `orders` for `seconds`."""

    def __init__(self, payer: Wallet, payee: Wallet, seconds: float, rng: random.Random) -> None:
        super().__init__()
        self.link = Link(self, rng)
        self.rng, self._payer, self._payee, self._seconds = rng, payer, payee, seconds
        self.orders: list[Order] = []
        self.sent: dict[bytes, None] = {}
        self.warnings: set[str] = set()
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

    async def _carry_out(self, order: Order) -> None:
        for _ in range(ATTEMPTS_MAX):
            try:
                sent = await _Session(self).pay(self._payer, order.transfer)
            except TransactionFailed:
                await _suspend(None)
                continue
            order.attempts.append(sent.payment)
            if (status := await self._wait(sent.payment, order.confirmations)) is None:
                return
            if status.is_alive:
                order.outcome = "paid"
                return
        order.outcome = "not paid"

    async def _wait(self, payment: bytes, confirmations: int) -> messages.PaymentStatus | None:
        request = messages.SubmitPayment(payment)
        for _ in range(CANCELS_MAX):
            session = _Session(self)
            with contextlib.suppress(_StillHeld):
                return await session.follow(key_of(payment), request, confirmations, session.show)
            obstacle = (await session.account(self._payer.key)).obstacle
            if held := re.search("[0-9a-f]{64}", obstacle):
                with contextlib.suppress(TransactionFailed):
                    await session.cancel(self._payer, bytes.fromhex(held[0]))
        return None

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
        if isinstance(message, messages.Answer):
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
