"""The connection to a pool, as miners and clients keep it.

**Silence.** A link knows how often its pool should send something (`heartbeats.py`). If nothing
comes, it ends the connection and makes a new one. A pool may accept connections and answer none,
because it is overloaded: each further connection then waits twice as long for the first answer. If
that answer comes late, the line is slow, and later messages get more time too.
"""

from __future__ import annotations

import math
import random

from nonsuch import core
from nonsuch.core import BaseCore
from nonsuch.networks.pool import facts, messages
from nonsuch.networks.pool.heartbeats import ANSWER_SECONDS, DELAY_SECONDS_MAX, LATE_SECONDS
from nonsuch.networks.pool.liteminer import LITEMINER
from nonsuch.node import Backoff, Connected, Disconnected

UNREACHED_SECONDS_MAX = 2.0
"""Longest wait after an attempt that has not reached the pool. Such an attempt costs the pool
nearly nothing, and when a cable is back, work should go on within two seconds."""

ROUND_TRIP_SECONDS = 1.0
"""The round trip for which the usual times are enough."""

DOUBLINGS_MAX = 3
"""How often the time for a first answer doubles: up to about a minute."""


class PoolLink(core.Link):
    """One node's connection to its pool, which begins with `hello`.

    `heard_at` is when the pool last sent something, or when the first attempt began.
    """

    def __init__(self, core: BaseCore, hello: messages.Hello, rng: random.Random) -> None:
        self._unreached = Backoff(ceiling_seconds=UNREACHED_SECONDS_MAX)
        super().__init__(
            core, rng, reached=facts.PoolReached, lost=facts.ConnectionLost, backoff=self._unreached
        )
        self.hello = hello
        self._reached_before = Backoff()
        self._expected_seconds = ANSWER_SECONDS
        self._unanswered = 0
        self._delay_seconds = 0.0
        self.heard_at = math.inf

    # Silence.

    def note_message(self) -> None:
        """The pool has sent something."""
        now, late = self._core.now, self._delay_seconds
        if self._unanswered:
            late = max(late / 2, now - self._connected_at - ROUND_TRIP_SECONDS)
        elif late:
            late = max(late, now - self.heard_at - self._expected_seconds)
        self.heard_at, self._unanswered, self._delay_seconds = now, 0, min(late, DELAY_SECONDS_MAX)
        self._reset_silence_timer()

    def expect_every(self, seconds: float) -> None:
        """From now on, the pool should send something at least this often; never if infinite."""
        self._expected_seconds = seconds
        self._reset_silence_timer()

    def _reset_silence_timer(self) -> None:
        doublings = min(DOUBLINGS_MAX, max(0, self._unanswered - 1))
        seconds = (self._expected_seconds + LATE_SECONDS) * 2.0**doublings + 2 * self._delay_seconds
        silent_seconds = self._core.now - self.heard_at + seconds
        self.expect(seconds, f"no answer for {silent_seconds:.0f} s")

    def silent_seconds(self, now: float) -> float:
        """How long the pool has sent nothing; 0.0 if that is not longer than usual."""
        silent = now - max(self.heard_at, self._core.resumed_at)
        return silent if silent > self._expected_seconds + self._delay_seconds else 0.0

    # The connection.

    def dial(self) -> None:
        """Connect, now."""
        self.heard_at = min(self.heard_at, self._core.now)
        super().dial()

    def connected(self, event: Connected) -> None:
        """The connection is made: say hello."""
        super().connected(event)
        self._unreached.reset()
        self.backoff = self._reached_before
        self._unanswered += 1
        self.expect_every(math.inf if event.wire == LITEMINER else ANSWER_SECONDS)
        self.send(self.hello)
        self.welcomed()

    def disconnected(self, event: Disconnected) -> None:
        """The connection has ended, or could not be made: try again later."""
        super().disconnected(event)
        self.backoff = self._unreached
        if self._expected_seconds == math.inf:
            self.heard_at = self._core.now  # Until now, its silence meant nothing.
            self._expected_seconds = ANSWER_SECONDS
