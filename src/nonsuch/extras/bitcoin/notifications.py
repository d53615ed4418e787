"""Short texts for people, which wait until their receiver has taken them.

Each receiver has an `Outbox`, so one that hangs delays no other. A text that fails is sent again
after ever longer pauses. Chat services limit how often a program may write, and say how long it
must wait (HTTP status 429). `notification_targets.py` has the receivers.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections import deque
from collections.abc import Callable
from typing import NamedTuple, Protocol

from nonsuch.node import Backoff

WAITING_MAX = 100
"""Texts that wait for one receiver. If there are more, the oldest are left out."""

TRIES_MAX = 40
PAUSE_SECONDS = 5.0
PAUSE_SECONDS_MAX = 600.0
"""A text is left out after this many tries, in six hours: a connection may fail at night."""

RETRY_AFTER_MAX = 3600.0
"""The longest pause that a service can ask for."""

TEXT_CHARACTERS_MAX = 1000
"""Telegram takes 4,096 characters, ntfy 4,096 bytes, and Discord 2,000 characters."""


class SendOutcome(NamedTuple):
    """What a receiver has made of a text. `why` is empty if it took the text.

    Otherwise the text is tried again, after `wait_seconds` at least, unless it `is_final`.
    """

    why: str = ""
    is_final: bool = False
    wait_seconds: float = 0.0


class Receiver(Protocol):
    """Takes texts."""

    @property
    def name(self) -> str:
        """What people call it, without secrets."""

    async def send(self, text: str) -> SendOutcome:
        """Pass on one text."""


class Outbox:
    """The texts that wait for one receiver. Time is an argument.

    `send` returns the next text, if one is due, and `settle` hears what became of it.
    """

    def __init__(self) -> None:
        self._waiting: deque[str] = deque(maxlen=WAITING_MAX)
        self._sent = ""
        self._tries = 0
        self._backoff = Backoff(PAUSE_SECONDS, PAUSE_SECONDS_MAX, spread=0.0)
        self._next_at = 0.0

    def __len__(self) -> int:
        return len(self._waiting) + bool(self._sent)

    def put(self, text: str) -> None:
        """Add a text."""
        self._waiting.append(text[:TEXT_CHARACTERS_MAX])

    def hurry(self, now: float) -> None:
        """End the pause before the next try."""
        self._next_at = min(self._next_at, now)

    @property
    def due_at(self) -> float:
        """When `send` returns the next text; infinite if none waits."""
        return self._next_at if self._sent or self._waiting else math.inf

    def take(self, now: float) -> str:
        """The text to send now; empty if no text is due."""
        if now < self.due_at:
            return ""
        self._sent = self._sent or self._waiting.popleft()
        return self._sent

    def settle(self, outcome: SendOutcome, now: float) -> None:
        """Keep the text if it is worth another try."""
        self._tries += 1
        if outcome.why and not outcome.is_final and self._tries < TRIES_MAX:
            wait_seconds = min(outcome.wait_seconds, RETRY_AFTER_MAX)
            self._next_at = now + max(wait_seconds, self._backoff.next_seconds(0.0))
            return
        self._sent, self._tries = "", 0
        if not outcome.why:
            self._backoff.reset()


class Sender:
    """Sends the texts of an outbox to its receiver. `failed` gets each new reason of a failure."""

    def __init__(self, receiver: Receiver, failed: Callable[[str, str], None]) -> None:
        self.outbox = Outbox()
        self.name = receiver.name
        self._receiver = receiver
        self._on_failure = failed
        self._added: asyncio.Event | None = None
        self._last_failure = ""
        self._ends_at = math.inf

    def put(self, text: str) -> None:
        """Send a text soon."""
        self.outbox.put(text)
        if self._added is not None:
            self._added.set()

    async def run(self) -> None:
        """Send until cancelled. What is not sent then is for the next call, in any event loop."""
        clock = asyncio.get_running_loop().time
        added = self._added = asyncio.Event()
        while self.outbox.due_at <= self._ends_at:
            if text := self.outbox.take(clock()):
                outcome = await self._receiver.send(text)
                self.outbox.settle(outcome, clock())
                if outcome.why and outcome.why != self._last_failure:
                    self._on_failure(self.name, outcome.why)
                self._last_failure = outcome.why
                continue
            added.clear()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout_at(self.outbox.due_at):
                    await added.wait()

    def finish(self, ends_at: float) -> None:
        """Let `run` end as soon as it can send no other text until then.

        A text that waits for another try gets it now.
        """
        self._ends_at = ends_at
        self.outbox.hurry(asyncio.get_running_loop().time())
        if self._added is not None:
            self._added.set()
