"""Token buckets: how much work one peer may cause.

A peer whose source address can be forged is never banned, and an answer can cost more than its
request. So each peer has a budget that fills by `rate` a second, up to `burst`. A request that the
budget does not cover is ignored.
"""

from __future__ import annotations

from collections.abc import Hashable

from nonsuch.support.basics.bounded_dict import BoundedDict

__all__ = ["Budget", "ErrorBudget", "Reports"]

FORGIVEN_SECONDS = 3600.0
"""Seconds until a spent error budget is full again."""

REPORTS_RATE, REPORTS_BURST = 0.1, 16
"""Reports about peers a second, and at once: peers cannot flood the log."""

REPORT_AGAIN_SECONDS = 600.0
"""Time after which a report about a peer is repeated."""

REPORTS_KNOWN_MAX = 1000
"""Reports that are recognised if they come again."""

_NEVER = float("-inf")  # One for all: there are a budget or more for each connection.


class Budget:
    """A token bucket that begins full. Times are the core's `now`."""

    __slots__ = ("_burst", "_left", "_rate", "_since")

    def __init__(self, rate: float, burst: float) -> None:
        self._rate = rate
        self._burst = burst
        self._left = burst
        self._since = _NEVER

    def left(self, now: float) -> int:
        """The amount that can be spent now."""
        if now > self._since:
            self._left = min(self._burst, self._left + (now - self._since) * self._rate)
            self._since = now
        return int(self._left)

    def spend(self, now: float, amount: int = 1) -> bool:
        """Spend `amount` if the budget covers it. Returns whether it did."""
        if self.left(now) < amount:
            return False
        self._left -= float(amount)  # NumPy's integers would overflow.
        return True

    def refund(self, amount: int = 1) -> None:
        """Give back what was spent."""
        self._left = min(self._burst, self._left + float(amount))


class ErrorBudget(Budget):
    """What the errors of one connection may cost in total; it refills with time.

    So an honest peer with a rare error stays connected, and a peer with constant errors does not.
    """

    __slots__ = ()

    def __init__(self, cost_max: float) -> None:
        super().__init__(cost_max / FORGIVEN_SECONDS, cost_max)

    def forgives(self, now: float, cost: int) -> bool:
        """Subtract the cost of an error. Returns whether the connection may stay."""
        return self.spend(now, cost) and self.left(now) > 0


class Reports:
    """Decides which reports about peers are news: not the same one again soon, and not too many."""

    __slots__ = ("_budget", "_reported_at")

    def __init__(self) -> None:
        self._budget = Budget(REPORTS_RATE, REPORTS_BURST)
        self._reported_at: BoundedDict[Hashable, float] = BoundedDict(REPORTS_KNOWN_MAX)

    def is_news(self, now: float, report: Hashable) -> bool:
        """Whether to make this report now. It then counts as made."""
        reported_at = self._reported_at.get(report, _NEVER)
        if now < reported_at + REPORT_AGAIN_SECONDS or not self._budget.spend(now):
            return False
        self._reported_at[report] = now
        return True
