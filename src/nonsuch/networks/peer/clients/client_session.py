"""What a wallet does, so that a payment is made once or surely not: pay, follow and cancel.

A signed payment stays valid until its sequence number is used. So a wallet signs again only after a
definite refusal, and a payment has failed only when a rival has the confirmations that the user
wants. A caller that gives up hands the payment to its user (`long_ids.py`). Commands, Python
programs and the simulation each add their way to ask and to pause.
"""

from __future__ import annotations

import math
import random
from abc import ABC, abstractmethod
from collections.abc import Callable

import msgspec

from nonsuch.errors import LocalError, TransactionFailed
from nonsuch.networks.peer import messages
from nonsuch.networks.peer.blockchain.consensus_rules import WrongTransaction
from nonsuch.networks.peer.clients.long_ids import Submission
from nonsuch.networks.peer.coins.keys import Wallet
from nonsuch.networks.peer.coins.payment import PAYMENT_BYTES_MIN, Payment, Transfer
from nonsuch.networks.peer.coins.payment_output import state_text
from nonsuch.networks.peer.coins.rule import (
    PaymentRefused,
    check_account,
    check_signature,
    read_payment,
)
from nonsuch.networks.peer.messages import Account, PaymentStatus, SubmitPayment, Verdict
from nonsuch.networks.peer.statistics import topic_of

POLL_SECONDS = 0.25
"""Time between two questions about a payment: a quarter of the shortest block interval."""

REMIND_POLLS = 120
"""After this many questions without news, half a minute, a wait says what it waits for."""

ATTEMPTS_MAX = 1000
"""Attempts to pay. Each fails only because the payer's account has changed meanwhile."""

NO_BLOCKS = "check that a peer or its pool mines; without coins, a block needs five transactions"


class ClientSession(ABC):
    """The requests of one command or call to one peer.

    `signed` is the latest payment, and `is_sent` says whether any peer may have accepted it.
    `is_repeated` says whether the latest request may have reached the peer more than once. If
    the session `needs_coins`, a peer without them refuses all its questions.
    """

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self._health = self._topic = ""
        self._verified = b""
        self.signed: Payment | None = None
        self.is_sent = self.is_repeated = self.needs_coins = False

    @abstractmethod
    async def ask[A: messages.Answer](self, request: messages.Request, kind: type[A]) -> A:
        """The peer's answer of this `kind`."""

    @abstractmethod
    async def pause(self) -> None:
        """Wait between two questions."""

    @abstractmethod
    def warn(self, text: str) -> None:
        """Show the user a warning."""

    def _note_health(self, health: str) -> None:
        self._health = health
        if health and topic_of(health) != self._topic:
            self._topic = topic_of(health)
            self.warn(health)

    async def account(self, key: bytes) -> Account:
        """The coins and the latest payments of a key."""
        account = await self.ask(messages.AskAccount(key), Account)
        self._note_health(account.health)
        return account

    async def _present_account(self, key: bytes) -> Account:
        """The same, when the peer has caught up."""
        polls = 0
        while (account := await self.account(key)).is_behind:
            if (polls := polls + 1) % REMIND_POLLS == 0:
                self.warn(f"still waiting: {account.health}")
            await self.pause()
        return account

    # Sending.

    async def pay(self, payer: Wallet, transfer: Transfer) -> PaymentStatus:
        """Sign and send a payment. Raises `TransactionFailed` only if no peer can have it.

        If an answer was lost and the peer then refuses the payment, its state is "dropped".
        """
        account, attempts = await self._present_account(payer.key), 0
        while True:
            if self.signed is None or not self.is_sent:
                self.signed = transfer.sign(payer, account.network, account.sequence, self._rng)
                _check_covered(self.signed, account)
            if (status := await self._submit(self.signed)).is_alive:
                return status
            before, account = account, await self._present_account(payer.key)
            is_same = (account.sequence, account.height) == (before.sequence, before.height)
            is_taken = self.is_sent and account.sequence > self.signed.sequence
            if is_same or is_taken or (attempts := attempts + 1) == ATTEMPTS_MAX:
                if not self.is_sent:
                    raise TransactionFailed(status.reason)
                return status

    async def cancel(
        self, payer: Wallet, key: bytes, request: Submission | None = None
    ) -> PaymentStatus:
        """Send a rival of the payment with this id: one coin to its payer. Like `pay`.

        The peer must hold the payment, or else we must have its `request`.
        """
        account = await self._present_account(payer.key)
        held = await self.look_up(key, request)
        if fault := _cancel_fault(held, payer.key, account):
            raise TransactionFailed(fault)
        rival = Transfer(payer.key, payer.key, 1)
        sequence = Payment.of(held.payment).sequence
        self.signed = rival.sign(payer, account.network, sequence, self._rng)
        status = await self._submit(self.signed)
        if not self.is_sent:
            raise TransactionFailed(status.reason)
        return await self.look_up(self.signed.id, SubmitPayment(self.signed.data))

    async def _submit(self, payment: Payment) -> PaymentStatus:
        was_sent, self.is_sent = self.is_sent, True
        verdict = await self.ask(SubmitPayment(payment.data), Verdict)
        self.is_sent = verdict.accepted or was_sent or self.is_repeated
        if not verdict.accepted:
            return PaymentStatus("dropped", payment.data, reason=verdict.reason)
        if verdict.reason:  # The peer may warn of its clock.
            self._note_health(verdict.reason)
        return PaymentStatus("waiting", payment.data, health=self._health)

    # Following.

    async def look_up(self, key: bytes, request: Submission | None = None) -> PaymentStatus:
        """The state of the transaction with this id. The `request` of a payment finds its rival."""
        payment = request.payment if isinstance(request, SubmitPayment) else b""
        is_payment = payment or self.needs_coins
        question = messages.AskPayment(key, payment) if is_payment else messages.AskTransaction(key)
        status = await self.ask(question, PaymentStatus)
        self._note_health(status.health)
        if payment and status.state in ("unknown", "replaced") and payment != self._verified:
            await self._check_network(payment)
        return msgspec.structs.replace(status, payment=payment or status.payment)

    async def _check_network(self, data: bytes) -> None:
        """In another network, a rival or a cancellation would not end the payment."""
        try:
            payment = read_payment(data)
            check_signature(payment, (await self.account(payment.payer)).network)
        except WrongTransaction:
            advice = "ask a peer of the network in which it was paid"
            raise LocalError(f"the payment is not valid in this peer's network: {advice}") from None
        self._verified = data

    async def follow(
        self,
        key: bytes,
        request: Submission | None,
        confirmations: int,
        show: Callable[[PaymentStatus], None],
        unknown_polls_max: float = math.inf,
    ) -> PaymentStatus:
        """Wait until a transaction or its rival has these confirmations, and `show` each state.

        If the peer does not have it, its `request` is sent again. Without one, the wait also ends
        when the state has been "unknown" for `unknown_polls_max` questions.
        """
        polls, before, refusal = 0, "", ""
        while True:
            if (status := await self.look_up(key, request)).state == "unknown":
                status = msgspec.structs.replace(status, reason=refusal)
            if _payment_in(status):
                request = request or SubmitPayment(status.payment)
            polls = polls + 1 if state_text(status) == before else 1
            before = state_text(status)
            show(status)
            is_lost = status.state == "unknown" and not request and polls >= unknown_polls_max
            if (is_lost or status.is_decided(confirmations)) and not status.is_behind:
                return status
            if request and status.state in ("unknown", "dropped") and not status.is_held:
                verdict = await self.ask(request, Verdict)
                refusal = "" if verdict.accepted else verdict.reason
            if polls % REMIND_POLLS == 0:
                self.warn(f"still waiting: {wait_text(status)}")
            await self.pause()


def _payment_in(status: PaymentStatus) -> Payment | None:
    """The payment in a peer's answer; None if its bytes are missing or too few."""
    return Payment.of(status.payment) if len(status.payment) >= PAYMENT_BYTES_MIN else None


def failure_advice(status: PaymentStatus) -> str:
    """What to do after a rival has got its confirmations."""
    if (payment := _payment_in(status)) and payment.is_cancellation:
        return "if this was a cancellation, it has failed: look the payment itself up"
    if status.health:
        return "the rival has won here, but this peer warns: ask another before you pay again"
    return "the rival has won, so the payer can pay again"


def wait_text(status: PaymentStatus) -> str:
    """Why a transaction is not decided yet."""
    advice = status.health or NO_BLOCKS * (status.state not in ("dropped", "unknown"))
    return f"{state_text(status)}; {advice}" if advice else state_text(status)


def _check_covered(payment: Payment, account: Account) -> None:
    """A refused payment could become valid later, so no peer should get it."""
    if account.obstacle:
        raise TransactionFailed(account.obstacle)
    try:
        check_account(payment, account.spendable, account.sequence)
    except PaymentRefused as error:
        doubt = "this peer warns, so try again later, or ask another peer"
        advice = doubt if account.health else "pay less, or wait for more coins"
        raise TransactionFailed(f"{error}; {advice}") from None


def _cancel_fault(status: PaymentStatus, payer: bytes, account: Account) -> str:
    """Why a payment cannot be cancelled now; empty if it can."""
    if status.state not in ("dropped", "unknown"):
        return f"only a held or unknown payment can be cancelled, and this one is {status.state}"
    if not (payment := _payment_in(status)):
        return "this peer does not know the payment: check the id, or give its long id"
    if payment.payer != payer:
        return "another wallet has signed the payment: use the payer's wallet"
    if payment.sequence < account.sequence:
        return "a rival of the payment is in the mempool already: wait for a block"
    return ""
