"""A client: one request to one peer, repeated until the peer answers.

If the connection breaks, or the peer is silent for a while, the client sends the request again.
That does no harm, because a transaction contains the time at which its client made it, so it stays
the same transaction. In a dialect the client repeats the request only on a new connection, because
answers there do not say which request they belong to. It never repeats a transaction there: the
peer would take it for a second payment, or reject it.

In a dialect the last request on a connection is `gp`. A third-party peer that speaks `pickle`
repeats the last request for ever after its client has disconnected; repeating a transaction would
do harm. In `pickle` the client also sends `gp` before `hb`: our peers may hide their mempool from a
caller that begins with `hb` (`dialects/peer.py`).

`cc` has no answer there, and a peer on another machine only ends the connection. So the client
connects again: if the peer refuses that, it has stopped.

A client may keep its connection for a `NextRequest`. An answer does not name its request, so it
does that only if it has sent the request once. A peer limits the requests on each connection, so
the client ends a connection before it could meet a limit.
"""

from __future__ import annotations

import math
import random
from typing import NamedTuple

from nonsuch.core import Caller, Link
from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.dialects import messages as dialect
from nonsuch.networks.peer.dialects.pickle import PICKLE
from nonsuch.node import Connected, Disconnected, Started, Stopping

ASK_AGAIN_SECONDS = 5.0
"""If no part of an answer comes for this long, the request is sent again."""

SILENT = "no answer"

FRUITLESS_MAX = 5
"""Connections that may end without a valid answer before the client gives up. A peer that restarts
ends one or two; a program with another protocol ends them all."""

STOP_SECONDS = 0.1
"""Time from the end of a connection after `cc` to the first attempt to connect again."""

STOP_ATTEMPTS = 50
"""A peer that takes this many connections after `cc` has not stopped."""

REQUESTS_MAX = 200
"""Requests on one connection: a peer answers this many at once."""

CHAIN_REQUESTS_MAX = 16
"""Those of them that ask for blocks: a peer sends 4 MiB at once, and 260,000 bytes in an answer."""

Request = messages.Request | dialect.Request
Answer = messages.Answer | dialect.Answer

_ANSWERS: dict[type[Request], type[Answer]] = {
    messages.SubmitTransaction: messages.Verdict,
    messages.AskTemplate: messages.Template,
    messages.OfferProof: messages.Reward,
    messages.Generate: messages.Generated,
    messages.AskChain: messages.Chain,
    messages.AskStatus: messages.Status,
    messages.Stop: messages.Stopped,
    messages.SubmitPayment: messages.Verdict,
    messages.AskAccount: messages.Account,
    messages.AskPayment: messages.PaymentStatus,
    messages.AskTransaction: messages.PaymentStatus,
    dialect.Transaction: dialect.Verdict,
    dialect.Unacceptable: dialect.Verdict,
    dialect.GetProof: dialect.Proof,
    dialect.UpdateProof: dialect.Reward,
    dialect.GetChain: dialect.Chain,
    dialect.Heartbeat: dialect.HeartbeatAnswer,
}


class NextRequest(NamedTuple):
    """From the user of a client that `is_idle`. The fields are as in `PeerClient`."""

    request: Request
    patient: bool = False
    contact_seconds: float = 0.0


class _DialectLink(Link):
    """A connection whose last request is `gp`."""

    def close(self, why: str) -> None:
        """Send it, and end the connection."""
        self.send(dialect.GetProof())
        super().close(why)


class PeerClient(Caller):
    """The core of a client. In the end it has an `answer`, or a `failure` that says why not.

    `reached` says whether it has ever connected. Before that, it tries for `contact_seconds`;
    afterwards, it waits until the peer is back. It fails after `FRUITLESS_MAX` connections without
    a valid answer. With `patient` it gives up only a transaction of a dialect. Raises `LocalError`
    for a transaction without a timestamp.

    If it `keeps_connection`, it may be `is_idle` after an answer, and wait for a `NextRequest`.
    """

    def __init__(
        self,
        request: Request,
        rng: random.Random,
        *,
        name: str = "",
        patient: bool = False,
        contact_seconds: float = 0.0,
        keeps_connection: bool = False,
    ) -> None:
        super().__init__()
        self._name, self._keeps_connection = name, keeps_connection
        self._request_count = self._chain_count = 0
        self._is_reused = False
        self._begin(request, patient, contact_seconds)
        self._give_up_at = math.inf
        # Nothing is reported when the peer is back: the answer follows.
        make = _DialectLink if isinstance(request, dialect.Request) else Link
        self.link = make(self, rng, reached=lambda *_: None, lost=self._waiting_fact)
        self._ended_count = 0
        self._awaits_proof = False
        self.reached = False
        self.was_refused = False
        self.failure: str | None = None

    def _begin(self, request: Request, patient: bool, contact_seconds: float) -> None:
        if isinstance(request, messages.SubmitTransaction) and not request.timestamp:
            raise LocalError("a transaction that may be sent twice needs a timestamp")
        self._request, self._patient, self._contact_seconds = request, patient, contact_seconds
        rule = messages.COIN_RULE if isinstance(request, messages.WalletRequest) else messages.RULE
        hello = messages.Hello("client", name=self._name, rule=rule)
        self._first_message = request if isinstance(request, dialect.Request) else hello
        self._request_count += 1
        self._chain_count += isinstance(request, messages.AskChain)
        self.answer: Answer | None = None

    @property
    def is_idle(self) -> bool:
        """Whether it has its answer, and keeps the connection."""
        return self.answer is not None and bool(self.link.peer)

    def on_local(self, message: object) -> None:
        """Send the next request."""
        if isinstance(message, NextRequest) and self.is_idle:
            self._begin(*message)
            self._is_reused = True
            self._send_with_timeout(self._request)

    # The connection.

    def on_started(self, event: Started) -> None:
        """Connect."""
        if not self._patient:
            self._give_up_at = self.now + self._contact_seconds
        super().on_started(event)

    @property
    def _has_sent_stop(self) -> bool:
        return self.reached and isinstance(self._request, dialect.CloseConnection)

    @property
    def _has_sent_payment(self) -> bool:
        """Whether a transaction was sent that cannot be sent again."""
        return self.reached and isinstance(self._request, dialect.Transaction)

    def on_connected(self, event: Connected) -> None:
        """Say hello, or send the request at once in a dialect."""
        super().on_connected(event)
        if self._has_sent_stop:
            self.link.close("it still runs")
            return
        self.reached, self._give_up_at = True, math.inf
        self._awaits_proof = event.wire == PICKLE and self._request == dialect.Heartbeat()
        self._send_with_timeout(dialect.GetProof() if self._awaits_proof else self._first_message)

    def on_disconnected(self, event: Disconnected) -> None:
        """The connection has ended, or the peer could not be reached: end, or try again."""
        if not self.link.is_of(event):
            return
        if self.answer is not None:
            self._disconnect()
            return
        self.cancel(self._on_answer_timeout)
        self._is_reused = False
        self._ended_count += event.peer != 0
        self._give_up_at = max(self._give_up_at, self.resumed_at + self._contact_seconds)
        failure = "" if self._has_sent_stop else self._reason_to_give_up(event)
        self.link.told |= self._has_sent_stop or bool(failure)  # The client reports its end.
        self.link.disconnected(event)
        if self._has_sent_stop:
            self._confirm_peer_stopped(event)
        elif failure:
            self._fail(failure)
        else:
            self.link.dial_before(self._give_up_at)

    def _reason_to_give_up(self, event: Disconnected) -> str:
        """Why the client gives up now; empty if it does not."""
        if self._has_sent_payment:
            return (
                f"the connection ended ({event.why}); check that this is a peer of this dialect,"
                " and that it lacks the transaction before you send it again"
            )
        if self._ended_count >= FRUITLESS_MAX and not self._patient:
            return (
                f"{FRUITLESS_MAX} connections ended without a valid answer"
                f" ({event.why}); check that this is a peer, and that it speaks this dialect"
            )
        return event.why if self.now >= self._give_up_at else ""

    def _confirm_peer_stopped(self, event: Disconnected) -> None:
        """After `cc`: connect again soon, unless the peer still runs after many attempts."""
        if not event.peer:
            self._succeed(dialect.Stopped())
        elif self._ended_count > STOP_ATTEMPTS:
            self._succeed(dialect.Stopped("only a request from its own machine stops it"))
        else:
            self.link.dial_before(self.now + STOP_SECONDS)

    def _waiting_fact(self, why: str) -> facts.PeerAwaited:
        seconds = None if self._give_up_at == math.inf else self._contact_seconds
        return facts.PeerAwaited(why, seconds)

    # The request and its answer.

    def _send_with_timeout(self, message: object) -> None:
        """Send the hello or the request. The peer must not be silent until it has answered."""
        self.link.send(message)
        waits = FRUITLESS_MAX if self._has_sent_payment else 1  # One attempt, the time of all.
        self.expect_from(self.link.peer, waits * ASK_AGAIN_SECONDS, self._on_answer_timeout)

    def _on_answer_timeout(self) -> None:
        """The peer is silent: send the request again, in a dialect on a new connection.

        A router may have forgotten a connection while it was idle, so that gets a new one too.
        """
        if self._first_message is self._request or self._is_reused:
            self.link.close(SILENT)
        else:
            self._send_with_timeout(self._request)
            self.link.tell_lost(SILENT)

    def take(self, message: object) -> None:
        """Take the answer."""
        is_proof = self._awaits_proof and isinstance(message, dialect.Proof)
        if self.is_idle:
            self._disconnect()
        elif is_proof or isinstance(message, messages.Welcome):
            self._awaits_proof = False
            self._send_with_timeout(self._request)
        elif isinstance(message, messages.Refused):
            if self._patient:
                self.link.close(message.reason)
            else:
                self.was_refused = True
                self._fail(message.reason)
        elif isinstance(message, Answer) and type(message) is _ANSWERS.get(type(self._request)):
            self._succeed(message)
        else:
            name = type(message).__name__
            raise RemoteProtocolError(f"{name} is not the answer to this request")

    # The end.

    def _succeed(self, answer: Answer) -> None:
        if answer == dialect.Verdict(False) and isinstance(self._request, dialect.Unacceptable):
            answer = dialect.Verdict(False, self._request.reason)
        self.answer = answer
        self.emit(facts.Answered(type(answer).__name__))
        has_room = self._request_count < REQUESTS_MAX and self._chain_count < CHAIN_REQUESTS_MAX
        # After any repetition, the link has reported a loss.
        if self._keeps_connection and has_room and not self.link.told:
            self.cancel(self._on_answer_timeout)
        else:
            self._disconnect()

    def _fail(self, why: str) -> None:
        self.failure = why
        self.emit(facts.RequestFailed(why))
        self._disconnect()

    def on_stopping(self, event: Stopping) -> None:
        """Disconnect."""
        self._disconnect()

    def _disconnect(self) -> None:
        self.link.close("done")
        self.finish()

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert self.answer is None or self.failure is None
        is_woken = self.is_idle or self.planned_at(self._on_answer_timeout) < math.inf
        assert self.has_ended or not self.link.peer or is_woken, "no time to wake up"
