"""A miner's connection to a Stratum pool: the first messages, and new connections.

    Configure · Subscribe                       at once; the first only for version rolling
    Authorize                                   after the pool's answer to Subscribe
    SubscribeExtranonce · SuggestDifficulty     after its answer to Authorize

After a lost connection, Subscribe names the session of the last one. A pool that still knows it
gives the miner the same part of the work again.

The last two requests are optional, and some pools hang up instead of answering them. The next
connections then go without the first of them that had no answer.

Configure is optional too. If a connection that began with it ends before the login, the next one
goes without it, and if that login succeeds, all later ones do. A pool that understands Configure
and then hangs up has another reason: it may be full.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from typing import Concatenate

import msgspec

from nonsuch import core
from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin import messages
from nonsuch.extras.bitcoin.block import VERSION_MASK
from nonsuch.extras.bitcoin.difficulty import bdiff_target
from nonsuch.extras.bitcoin.miner import facts
from nonsuch.extras.bitcoin.miner.version_rolling import EXTENSION
from nonsuch.extras.bitcoin.stratum import TEXT_MAX
from nonsuch.node import Backoff, Connected, Disconnected

ANSWER_SECONDS = 30.0
"""How long a pool may take to answer the first messages."""

SILENCE_SECONDS = 120.0
"""The miner reconnects if its pool sends nothing for this long. minerd waits as long, so pools send
a job at least once a minute."""

RETRY_SECONDS_MIN = 0.5
RETRY_SECONDS_MAX = 30.0
"""First and longest wait before a miner connects again. It doubles with each attempt, because
public pools lock out miners that connect more often."""

NO_ANSWER = "the pool does not answer"

_OPTIONAL: dict[type, str] = {
    messages.SubscribeExtranonce: "mining.extranonce.subscribe",
    messages.SuggestDifficulty: "mining.suggest_difficulty",
}
"""Requests that a pool need not know."""


class Login(msgspec.Struct, frozen=True):
    """The user and the password of a miner at its pool, and the share difficulty that it asks for.

    `agent` is the name and the version of the program. With `rolls_versions` the miner asks for
    version rolling. Raises `LocalError` for impossible values.
    """

    user: str
    password: str = "x"  # What miners send if a pool needs none.
    difficulty: float | None = None
    agent: str = "nonsuch"
    rolls_versions: bool = False

    def __post_init__(self) -> None:
        for name, text in (("user", self.user), ("password", self.password)):
            if len(text) > TEXT_MAX:
                raise LocalError(f"the {name} has {len(text)} characters; {TEXT_MAX} are possible")
        if not self.user:
            raise LocalError("the user name is empty; pools need one, often a Bitcoin address")
        if self.difficulty is not None:
            bdiff_target(self.difficulty)


class BaseLink(core.Link):
    """The connection to the pool, in any version of Stratum.

    `failure` is the reason if the pool does not serve this miner: then another attempt is useless.
    Until the pool has answered in this version, the reason of a lost connection has the `advice`.
    """

    silence_seconds = SILENCE_SECONDS

    answers_at_once = True
    """Whether pools answer each share when it comes."""

    share_seconds_max = 60.0
    """A pool that does not answer a share for this long is called again."""

    advice = "check that this port is for Stratum v1, and whether it needs TLS"
    """A port with TLS hangs up if it gets plain text."""

    def __init__(self, miner: core.BaseCore, login: Login, rng: random.Random) -> None:
        backoff = Backoff(RETRY_SECONDS_MIN, RETRY_SECONDS_MAX)
        super().__init__(
            miner, rng, reached=facts.PoolReached, lost=facts.ConnectionLost, backoff=backoff
        )
        self._login = login
        self._request = 0
        self._wants_rolling = login.rolls_versions
        self._was_answered = False
        self._was_known = False
        self.failure: str | None = None

    def reset_silence_timer(self) -> None:
        """The pool has sent something that shows that it works."""
        if self.peer:
            self.expect(self.silence_seconds, NO_ANSWER)

    def connected(self, event: Connected) -> None:
        """The connection is made."""
        super().connected(event)
        self.expect(ANSWER_SECONDS, NO_ANSWER)

    def disconnected(self, event: Disconnected) -> None:
        """The connection has ended, or could not be made: try again later."""
        if not event.peer:
            self.name = ""  # The port that the pool named does not answer.
        elif not self._was_answered:
            event = msgspec.structs.replace(event, why=f"{event.why}; {self.advice}")
        super().disconnected(event)

    def take(self, message: object) -> Sequence[object]:
        """Take a message of the pool. Returns the messages of Stratum v1 that the miner gets."""
        raise NotImplementedError

    def submit(self, share: messages.Submit, version: int) -> None:
        """Send a share of a header with this version."""
        raise NotImplementedError

    def new_id(self) -> bytes:
        """The id of the next request."""
        self._request += 1
        return b"%d" % self._request

    def stop_rolling(self) -> None:
        """Connect again without version rolling: a pool that agreed to it may insist on it."""
        self._wants_rolling = False
        self._core.emit(facts.VersionRollingStopped())
        self.close("the pool refuses shares with changed version bits")

    def follow_reconnect(self, request: messages.Reconnect) -> None:
        """Connect again, as the pool asked: it may name another port of the same host."""
        if request.port:
            self.name = str(request.port)
        self._core.emit(facts.PoolMoved(request.port, request.wait_seconds))
        self.close("the pool asked for a new connection")


class Stratum1Link(BaseLink):
    """The connection to a pool that speaks Stratum v1."""

    def __init__(self, miner: core.BaseCore, login: Login, rng: random.Random) -> None:
        super().__init__(miner, login, rng)
        self._requests: dict[bytes, object] = {}
        self._session = ""
        self._wait_seconds = 0.0
        self._left_out: set[type] = set()
        self._was_configured = False
        self._doubts_configure = False

    @property
    def _sends_configure(self) -> bool:
        return self._wants_rolling and not self._doubts_configure

    @property
    def _awaits_login(self) -> bool:
        kinds = messages.Subscribe | messages.Authorize
        return any(isinstance(request, kinds) for request in self._requests.values())

    def connected(self, event: Connected) -> None:
        """The connection is made: ask for work."""
        super().connected(event)
        if self._sends_configure:
            self._send_request(messages.Configure, (EXTENSION,), VERSION_MASK)
        self._send_subscribe()

    def disconnected(self, event: Disconnected) -> None:
        """The connection has ended, or could not be made: try again later."""
        if event.peer:
            is_cleared = self._was_configured and self.peer != 0  # The pool has hung up after it.
            self._doubts_configure = self._awaits_login and self._sends_configure and not is_cleared
            self._was_configured = False
        has_hung_up = self.peer != 0 and not self.has_lasted
        super().disconnected(event)
        if has_hung_up:
            self._disable_ignored_request()
        self._requests.clear()
        wanted_at = self._core.now + self._wait_seconds
        self._wait_seconds = 0.0
        self._core.at(max(wanted_at, self._core.planned_at(self.dial)), self.dial)

    def _disable_ignored_request(self) -> None:
        """If an optional request has no answer, it may be why the pool has hung up."""
        for request in self._requests.values():
            if method := _OPTIONAL.get(type(request)):
                self._left_out.add(type(request))
                self._core.emit(facts.RequestLeftOut(method))
                return

    def follow_reconnect(self, request: messages.Reconnect) -> None:
        """Connect again, after the time that the pool has named."""
        self._wait_seconds = request.wait_seconds
        self._requests.clear()  # The pool owes no answers now.
        super().follow_reconnect(request)

    # Requests and their answers.

    def take(self, message: object) -> Sequence[object]:
        """Take the answers to the first messages. An unasked `Configured` does not count."""
        match message:
            case messages.Subscribed():
                self._on_subscribed(message)
            case messages.Configured() if not self._on_configured(message):
                return ()
            case messages.Accepted() | messages.Refused():
                self._on_login_answer(message)
            case _:
                pass
        return (message,)

    def submit(self, share: messages.Submit, version: int) -> None:
        """Send a share, which has the changed bits of its version."""
        self.send(share)

    def _send_request[**P](
        self, kind: Callable[Concatenate[bytes, P], object], *fields: P.args, **named: P.kwargs
    ) -> None:
        request = self.new_id()
        message = self._requests[request] = kind(request, *fields, **named)
        self.send(message)

    def _send_subscribe(self) -> None:
        self._send_request(messages.Subscribe, self._login.agent, self._session)

    def _on_subscribed(self, answer: messages.Subscribed) -> None:
        """The pool has given this miner its part of the work. Without a question it is ignored."""
        requests = self._requests.items()
        ids = [number for number, sent in requests if isinstance(sent, messages.Subscribe)]
        if ids:
            del self._requests[ids[0]]
            self._session = answer.session
            self._was_answered = True
            self.welcomed()
            self._send_request(messages.Authorize, self._login.user, self._login.password)

    def _on_configured(self, answer: messages.Configured) -> bool:
        """The pool has named its extensions. Returns whether the miner has asked for that."""
        is_asked = isinstance(self._requests.get(answer.id), messages.Configure)
        if is_asked:
            del self._requests[answer.id]
            self._was_configured = True
        return is_asked

    def _on_login_answer(self, answer: messages.Accepted | messages.Refused) -> None:
        match self._requests.pop(answer.id, None), answer:
            case messages.Subscribe(session=session), messages.Refused(reason=reason):
                if not session:
                    self.close(f"the pool refuses mining.subscribe: {reason}")
                else:  # It may have forgotten the session.
                    self._session = ""
                    self._send_subscribe()
            case messages.Authorize(), messages.Accepted():
                self._was_known = True
                if self._doubts_configure:
                    self._wants_rolling = self._doubts_configure = False
                    self._core.emit(facts.RequestLeftOut("mining.configure"))
                if messages.SubscribeExtranonce not in self._left_out:
                    self._send_request(messages.SubscribeExtranonce)
                difficulty = self._login.difficulty
                if difficulty is not None and messages.SuggestDifficulty not in self._left_out:
                    self._send_request(messages.SuggestDifficulty, difficulty)
            case messages.Authorize(), messages.Refused(reason=reason):
                if self._was_known:  # The fault is the pool's own.
                    self.close(f"the pool refuses the user: {reason}")
                else:
                    self.failure = reason
                    self._core.finish()
            case _:
                pass
