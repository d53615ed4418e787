"""The dates in blocks and mempools of a dialect, which do harm if a clock is wrong.

Third-party `pickle` peers never compare clocks. But they forget each waiting transaction with a
date before that of their last block, and mine again one whose block has an earlier date. So the
date of our block must lie

* after the dates of its own transactions, as neighbours have seen them;
* before those of all transactions that a neighbour accepts from now on, by the clock there.

**Which time is it there?** At least the latest date that a third-party neighbour has shown, plus
the time since then. If our clock is ahead of that, it may be wrong, or that network was idle: then
our dates follow the neighbours. They are early at most by the time for which it was idle.

Third-party `text` peers do not look at dates, so in that dialect our dates are those of our clock.

**Warnings.** A date in the future shows that a clock is wrong. So does a new transaction at a
third-party neighbour with a date long before the last heartbeat.
"""

from __future__ import annotations

from collections.abc import Container, Iterable
from datetime import datetime, timedelta, tzinfo

from nonsuch.networks.peer import facts
from nonsuch.networks.peer.dialects.messages import Entry
from nonsuch.networks.peer.dialects.session import DialectSession
from nonsuch.networks.peer.dialects.text import TEXT
from nonsuch.networks.peer.dialects.transaction_identity import key_of, shown_date
from nonsuch.networks.peer.server.clock_skew import FAR_SECONDS, format_span
from nonsuch.networks.peer.server.shared_state import BasePeer
from nonsuch.support.basics.token_buckets import Reports

STEP = timedelta(microseconds=1)
"""The smallest difference between two dates."""

YEARS = range(1970, 9999)
"""A date of another year says nothing about the time at a neighbour."""


class Timestamps:
    """The clock of this peer, and what its neighbours' dates say.

    `zone` is that of all dates; None is the system's. Our dates may be earlier than our clock only
    if they follow third-party neighbours, which depends on the `dialect`.

    `_there` is the Unix time at third-party neighbours when our monotonic clock showed 0, as far as
    it is known. `_seen` has the dates that waiting transactions have at neighbours, by key.
    """

    def __init__(self, peer: BasePeer[DialectSession], zone: tzinfo | None, dialect: str) -> None:
        self._peer = peer
        self._zone = zone
        self._dialect = dialect
        self._there: float | None = None
        self._seen: dict[str, str] = {}
        self._reports = Reports()

    @property
    def is_alone(self) -> bool:
        """Whether our dates follow no third-party neighbour yet."""
        return self._there is None

    # Our dates.

    def date_now(self, at: float | None = None, steps: int = 0) -> str:
        """The date for something that happens now or `at` another time, plus `steps` of `STEP`."""
        here = self._peer.origin_seconds
        when = self._peer.now if at is None else at
        origin = here if self._there is None else min(here, self._there)
        return self._format_date(when + origin, steps * STEP)

    def of_block(self, entries: Iterable[Entry]) -> str:
        """The date for a block that is made now with these transactions."""
        keys = (key_of(entry, self._dialect) for entry in entries)
        seen = (self._parse_date(self._seen[key]) for key in keys if key in self._seen)
        latest = max((unix for unix in seen if unix is not None), default=None)
        after = "" if latest is None else self._format_date(latest, STEP)
        # Later transactions of a third-party neighbour are not known here: it must not forget them.
        sessions = (session for session in self._peer.sessions.values() if not session.nonsuch)
        shown_at = (session.mempool_at for session in sessions if session.mempool_at is not None)
        return max(self.date_now(min(shown_at, default=None)), after)

    def show(self, mempool: Iterable[Entry]) -> None:
        """Neighbours see these dates now."""
        self._seen.update((key_of(entry, self._dialect), shown_date(entry[1])) for entry in mempool)

    # Dates of neighbours.

    def on_date(self, session: DialectSession, date: str, since: float | None = None) -> None:
        """Take a date that is new to us. It should not be before `since`, if that is given."""
        unix = self._parse_date(date)
        if unix is None:
            return
        ahead, now = unix - self._peer.unix, self._peer.now
        if self._dialect != TEXT and not session.nonsuch:
            there = unix - now
            self._there = there if self._there is None else max(self._there, there)
            if since is not None and ahead + (now - since) < -FAR_SECONDS:
                self._emit_clocks_differ(session, ahead)
        if ahead > FAR_SECONDS:
            self._emit_clocks_differ(session, ahead)

    def on_entry(self, session: DialectSession, entry: Entry, *, is_new: bool) -> None:
        """A neighbour has shown a transaction that waits there and here."""
        key, date = key_of(entry, self._dialect), shown_date(entry[1])
        if is_new:
            self.on_date(session, date, session.mempool_at)
        if not (session.nonsuch and self.is_alone):  # Only third-party peers go by these dates.
            self._seen[key] = max(date, self._seen.get(key, ""))

    def on_mempool(self, session: DialectSession, waiting: Container[str]) -> None:
        """A neighbour has shown all that waits there; `waiting` is what waits here."""
        session.mempool_at = self._peer.now
        self._seen = {key: date for key, date in self._seen.items() if key in waiting}

    def _emit_clocks_differ(self, session: DialectSession, ahead: float) -> None:
        if not self._reports.is_news(self._peer.now, session.known_address):
            return
        where = f"{format_span(ahead)} {'ahead of' if ahead > 0 else 'behind'} the one here"
        advice = f"a clock there is {where}: set the wrong one, or transactions may be lost"
        self._peer.emit(facts.ClocksDiffer(session.known_address, round(ahead), advice))

    def _parse_date(self, date: str) -> float | None:
        """The Unix time of a date; None if it has another format or an impossible year."""
        try:
            when = datetime.fromisoformat(date)
            # Times near the first or the last year could not be written as dates again.
            return when.replace(tzinfo=self._zone).timestamp() if when.year in YEARS else None
        except (ValueError, OSError):  # Windows has local times from 2 January 1970 to 3001.
            return None

    def _format_date(self, unix: float, step: timedelta = timedelta()) -> str:
        when = datetime.fromtimestamp(unix, self._zone) + step
        return when.strftime("%Y-%m-%d %H:%M:%S.%f")
