"""What people do in the present task, as far as their answers show it: a state, and a speed."""

from __future__ import annotations

import msgspec

from nonsuch.extras.contest.statistics import Presence

RHYTHM_ANSWERS_MIN = 4
"""The usual gap between two answers of a person is known after this number of them."""

SILENT_GAPS = 5.0
"""A person is silent after this many of its usual gaps. By chance, one in 150 gaps is as long."""

MINING_SECONDS_MIN, MINING_SECONDS_MAX = 10.0, 60.0
"""How long an answer shows that its program still searches."""

RATE_ANSWERS_MIN = 10
"""Answers of equal work that prove a speed. By luck, it is doubled in one of 30 cases."""

RATE_SECONDS_MIN = 5.0
"""A speed is measured over at least this time."""


class _Activity(msgspec.Struct, eq=False):
    """The accepted answers of a person since it came. `squares` sums the squares of their work."""

    since: float
    answers: int = 0
    first: float = 0.0
    last: float = 0.0
    hashes: float = 0.0
    squares: float = 0.0


class Activities:
    """The people who have come in the present task, by their names in blocks.

    Its own times leave out pauses.
    """

    def __init__(self) -> None:
        self._people: dict[str, _Activity] = {}
        self._seconds = 0.0
        self._running_since: float | None = None

    def __contains__(self, word: str) -> bool:
        return word in self._people

    def set_paused(self, now: float, *, paused: bool) -> None:
        """Let the time go on, or stop it."""
        self._seconds = self._running_seconds(now)
        self._running_since = None if paused else now

    def _running_seconds(self, now: float) -> float:
        since = self._running_since
        return self._seconds + (0.0 if since is None else now - since)

    def join(self, word: str, now: float) -> _Activity:
        """A person is here."""
        return self._people.setdefault(word, _Activity(self._running_seconds(now)))

    def count_answer(self, word: str, now: float, hashes: float) -> None:
        """An answer of a person was accepted, which proves this number of hashes."""
        activity = self.join(word, now)
        activity.last = self._running_seconds(now)
        if not activity.answers:
            activity.first = activity.last
        activity.answers += 1
        activity.hashes += hashes
        activity.squares += hashes**2

    def rate(self, word: str, now: float) -> float:
        """The proven hashes a second; 0 without enough answers.

        One large answer among small ones is hardly more than one answer: their effective number is
        the squared sum divided by the sum of squares (Kish, Survey Sampling, 1965).
        """
        activity = self._people.get(word)
        if activity is None or activity.hashes**2 < RATE_ANSWERS_MIN * activity.squares:
            return 0.0
        return activity.hashes / max(RATE_SECONDS_MIN, self._running_seconds(now) - activity.since)

    def presence(self, word: str, now: float) -> Presence:
        """What the answers show of a person who is connected."""
        activity = self._people.get(word)
        if activity is None or not activity.answers or self._running_since is None:
            return "connected"
        waited = self._running_seconds(now) - activity.last
        if waited <= MINING_SECONDS_MIN:
            return "mining"
        if activity.answers < RHYTHM_ANSWERS_MIN:
            return "connected"
        if waited > SILENT_GAPS * (activity.last - activity.first) / (activity.answers - 1):
            return "silent"
        return "mining" if waited <= MINING_SECONDS_MAX else "connected"
