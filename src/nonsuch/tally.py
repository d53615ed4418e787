"""Counts the hashes that the searches of one node really do, for a dashboard.

The driver counts, not the core: a core never learns how far a cancelled search has come, and most
searches of a miner are cancelled. The live driver and the simulator both use this module.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable
from functools import partial
from itertools import islice
from typing import NamedTuple
from zlib import crc32

import msgspec

from nonsuch.node import Search
from nonsuch.reporting import Fact

COUNT_VARIABLE = "NONSUCH_COUNT_HASHES"
"""`nonsuch up` sets this environment variable for the nodes whose counts it wants."""

STORED_VARIABLE = "NONSUCH_REPORT_STORED"
"""`nonsuch up` sets this one, so that its page begins with what the nodes have on their disks."""

REPORT_SECONDS = 0.5
"""Time between two reports while a search runs."""

SOON_SECONDS = 0.05
"""Time from the start or end of a search to its report. Hundreds may end in a second."""

RATE_SECONDS = 5.0
"""The rate is the average over this much of the latest searching."""

SAMPLES_MAX = 1_000
"""Reports from which the rate is computed, also if they cover less than `RATE_SECONDS`."""

SEARCHES_MAX = 16
"""Ended searches that one report lists, and running ones. A node of a race runs three at once."""


class HashesCounted(Fact, frozen=True):
    """A node has done `hashes` since its start, and is `searching` now or not.

    `rate` is its hashes a second while it searched lately; None before its first hash. `searches`
    has the hashes of each search that has run since the last report, by its `prefix_key`.
    """

    hashes: int
    rate: float | None
    searching: bool
    searches: dict[str, int] = msgspec.field(default_factory=dict)


def prefix_key(prefix: bytes) -> str:
    """A short name for the searches of a puzzle with this prefix, which may be long."""
    return f"{crc32(prefix):08x}"


class _RunningCount(NamedTuple):
    """A search, and a function that returns its hashes so far."""

    key: str
    hashes: Callable[[], int]


class _RateSample(NamedTuple):
    """The hashes since the start, and the time in which at least one search ran."""

    hashes: int
    seconds: float


class Tally:
    """Calls `report` with the counts soon after each change, and every `seconds` during a search.

    `call_later` plans a call in the time of `clock`. With `seconds=None`, the tally reports only
    when the node begins to search or becomes idle.
    """

    def __init__(
        self,
        clock: Callable[[], float],
        call_later: Callable[[float, Callable[[], None]], object],
        report: Callable[[HashesCounted], None],
        seconds: float | None = REPORT_SECONDS,
    ) -> None:
        self._clock = clock
        self._call_later = call_later
        self._report = report
        self._report_seconds = seconds
        self._running: dict[int, _RunningCount] = {}
        self._ended: dict[str, int] = {}
        self._ended_hashes = 0
        self._seconds = self._counted_at = 0.0
        self._samples = deque([_RateSample(0, 0.0)], maxlen=SAMPLES_MAX)
        self._was_searching = False
        self._report_at = math.inf

    def begin(self, search: Search, hashes: Callable[[], int]) -> None:
        """A search begins. `hashes` returns at any time how many it has done."""
        self._add_search_time()
        self._running[search.task] = _RunningCount(prefix_key(search.puzzle.prefix), hashes)
        self._schedule_report(SOON_SECONDS)

    def end(self, task: int, hashes: int | None = None) -> None:
        """A search has ended or is cancelled. Give its `hashes` if its result has them."""
        self._add_search_time()
        if (running := self._running.pop(task, None)) is None:
            return
        hashes = running.hashes() if hashes is None else hashes
        self._ended_hashes += hashes
        if len(self._ended) < SEARCHES_MAX:
            self._ended[running.key] = hashes
        self._schedule_report(SOON_SECONDS)

    def close(self) -> None:
        """The node has ended: report nothing more."""
        self._report_at = -math.inf

    def _add_search_time(self) -> None:
        now = self._clock()
        if self._running:
            self._seconds += now - self._counted_at
        self._counted_at = now

    def _schedule_report(self, seconds: float) -> None:
        at = self._clock() + seconds
        if at < self._report_at:
            self._report_at = at
            self._call_later(seconds, partial(self._report_if_due, at))

    def _report_if_due(self, at: float) -> None:
        if at != self._report_at:
            return  # An earlier report has replaced this one.
        self._report_at = math.inf
        counted = self._collect_counts()
        if self._report_seconds or counted.searching != self._was_searching:
            self._was_searching = counted.searching
            self._report(counted)
        if self._running and self._report_seconds:
            self._schedule_report(self._report_seconds)

    def _collect_counts(self) -> HashesCounted:
        self._add_search_time()
        running = [(search.key, search.hashes()) for search in self._running.values()]
        hashes = self._ended_hashes + sum(count for _, count in running)
        searches, self._ended = self._ended | dict(islice(running, SEARCHES_MAX)), {}
        rate = self._update_hash_rate(_RateSample(hashes, self._seconds))
        return HashesCounted(hashes, rate, bool(running), searches)

    def _update_hash_rate(self, latest: _RateSample) -> float | None:
        samples = self._samples
        samples.append(latest)
        while samples[1].seconds < latest.seconds - RATE_SECONDS:
            samples.popleft()
        hashes, seconds = latest.hashes - samples[0].hashes, latest.seconds - samples[0].seconds
        return max(0, hashes) / seconds if latest.hashes and seconds > 0 else None
