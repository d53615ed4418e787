"""How far a search is: the report for `progress`, and what a bar shows of it.

A search for a first proof has no known end. Its bar fills with the expected work, the average
number of hashes until the target is met. One search in three needs more than that.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass

from nonsuch.support.text.formatting import format_duration, format_hashes, format_part, format_rate
from nonsuch.support.text.progress_bars import BarState, observer_of
from nonsuch.work.puzzle import Proof


@dataclass(frozen=True, slots=True)
class Progress:
    """The state of a search: nonces hashed, their total, the seconds so far, and the best proof.

    With a target, a search ends after `expected` hashes on average, so a bar shows `hashes` of
    `expected`. A search without a target, or for one given hash, has None there.

    All nonces before `next_nonce` are searched. A pool does not report that number.

    >>> reports = []
    >>> proof = nonsuch.solve("hello", upto=999_999, progress=reports.append)
    >>> reports[-1].hashes, reports[-1].total
    (1000000, 1000000)
    """

    hashes: int
    total: int
    seconds: float
    best: Proof | None
    next_nonce: int | None = None
    expected: int | None = None

    @property
    def rate(self) -> float:
        """Hashes a second, over the whole search so far."""
        return self.hashes / self.seconds if self.seconds > 0 else 0.0


def search_observer(
    progress: Callable[[Progress], None] | bool | None,
) -> AbstractContextManager[Callable[[Progress], None] | None]:
    """`observer_of` for a search."""
    return observer_of(progress, describe_search, _format_summary)


def describe_search(now: Progress) -> BarState:
    """The bar of a search."""
    details = [format_hashes(now.hashes)]
    if now.best is not None:
        details.append(f"best {now.best.hexdigest[:20]}… at {now.best.nonce}")
    return bar_state(now.hashes, now.total, now.rate, now.expected, details)


def bar_state(
    hashes: int, total: int, rate: float, expected: int | None, details: list[str]
) -> BarState:
    """The bar of a search or a job. `details` come last: a narrow terminal cuts the line's end."""
    parts = [_format_eta(hashes, total, rate, expected), format_rate(rate)] if rate > 0 else []
    parts.insert(0 if expected is None else len(parts), _percent_text(hashes, total, expected))
    whole = total if expected is None else min(total, expected)
    part = hashes / whole if whole and hashes <= whole else None
    return BarState(part, " · ".join(parts + details))


def _percent_text(hashes: int, total: int, expected: int | None) -> str:
    if expected is None:
        return format_part(hashes, total, 0)
    return f"{format_part(hashes, expected, 0)} of the expected work"


def _format_eta(hashes: int, total: int, rate: float, expected: int | None) -> str:
    if expected is None:
        return f"{format_duration((total - hashes) / rate)} left"
    # Every nonce has the same chance: hashes already done do not shorten the expected wait.
    ahead = min(expected, total - hashes)
    return f"about {format_duration(ahead / rate)} left on average"


def _format_summary(last: Progress) -> str:
    work = f"{format_hashes(last.hashes)} in {format_duration(last.seconds)}"
    percent = _percent_text(last.hashes, last.total, last.expected)
    return f"{percent} · {work} · {format_rate(last.rate)}"
