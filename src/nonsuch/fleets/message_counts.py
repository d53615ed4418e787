"""Counts the messages between the nodes of a fleet that sees them: a simulation, or proxies.

A report has the number of messages and some examples, since there may be thousands in a second.
"""

from __future__ import annotations

from nonsuch.web.fleet import MessagesPassed

REPORT_SECONDS = 0.5
"""Real time between two reports."""

EXAMPLES_MAX = 4
"""Examples in one report. The page shows a dozen travels at a time, blocks included."""


class MessageCounter:
    """The messages since the last report."""

    def __init__(self) -> None:
        self._messages = 0
        self._examples: dict[tuple[str, str], None] = {}
        self._reported_at: float | None = None

    def add(self, sender: str, receiver: str) -> None:
        """Count a message."""
        self._messages += 1
        if len(self._examples) < EXAMPLES_MAX:
            self._examples[sender, receiver] = None

    def report(self, now: float) -> MessagesPassed | None:
        """The messages since the last report, and forget them; None at the first call."""
        before, self._reported_at = self._reported_at, now
        messages, self._messages = self._messages, 0
        ways, self._examples = tuple(self._examples), {}
        return None if before is None else MessagesPassed(messages, round(now - before, 3), ways)
