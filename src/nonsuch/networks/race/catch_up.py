"""How a node that has missed a text catches up with the others.

A node that has got a text once less than the others enters only races that are over (`ledger.py`).
By order alone, it looks like a node that gets each text last, and that one must lose too. Only the
times differ. So the ledger looks at the node's *previous* arrival of the text: if a later race than
the node's own began at about the same time, that arrival belonged to it, and the node continues
after it. The first arrival of a text is never moved, so nodes that get a text one after the other
have one winner, however long they wait.

"About the same time" is relative, because a person and a script send at very different speeds. The
distance between the arrival and the race's start must be short beside the pause before that race,
and beside the pause after both of them.

All times are those of the ledger's entries, as numbers (`clock_seconds`). A ledger server corrects
them by each node's clock error. A node that lies about its times can only add entries, as it can by
inventing a transaction.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, tzinfo

from nonsuch.basics.bounded_dict import BoundedDict
from nonsuch.networks.race.ledger import Entry, time_text

JITTER_SECONDS = 0.05
"""Added to each distance, because a busy machine delays an arrival by about this much."""

DISTANCE_SECONDS_MAX = 3.0
"""An arrival that is further from the start of a race never belongs to it."""

DISTANCES_BEFORE = 7.0
"""The pause before the race, in distances. A client that sends to three nodes in turn makes 3, and
a person who types at an uneven speed about twice that."""

DISTANCES_AFTER = 0.5
"""The pause before the node's next arrival, in distances. Without one, the race may be that of the
next arrival, or both arrivals may have waited for a frozen node."""

PAUSE_SECONDS_MIN = 0.1
"""That pause in seconds. A round for all nodes may take longer than a search."""

ENTRIES_COMPARED_MAX = 64
"""The newest entries of a text among which the ledger looks for that race."""

CLOCK_ERRORS_MAX = 10_000
"""The latest claims whose clock errors a ledger server remembers. Older ones count as exact."""


class Clocks:
    """Compares the times of entries, which may come from machines with different clocks."""

    def __init__(self) -> None:
        self._errors = BoundedDict[tuple[str, str], float](CLOCK_ERRORS_MAX)

    def note_error(self, claim: Entry, seconds: float) -> None:
        """The times of this claim are `seconds` ahead. If it comes again, its error stays."""
        key = claim.node, claim.end_time
        self._errors[key] = self._errors.get(key, seconds)

    def began_together(
        self, arrivals: Sequence[float], entry: Mapping[str, object], before: Mapping[str, object]
    ) -> bool:
        """Whether the first of a node's two `arrivals` belongs to the race that `entry` has won.

        `before` has won the race before that one. False if a time is NaN.
        """
        (arrival, next_arrival), start = arrivals, self._seconds(entry, "start_time")
        distance = abs(start - arrival) + JITTER_SECONDS
        end = max(self._seconds(entry, "end_time"), arrival)
        return (
            distance <= DISTANCE_SECONDS_MAX
            and distance * DISTANCES_BEFORE <= start - self._seconds(before, "end_time")
            and max(distance * DISTANCES_AFTER, PAUSE_SECONDS_MIN) <= next_arrival - end
        )

    def _seconds(self, entry: Mapping[str, object], key: str) -> float:
        error = self._errors.get((str(entry["node"]), str(entry.get("end_time"))), 0.0)
        return clock_seconds(entry.get(key)) - error


def local_clock(unix: float, zone: tzinfo | None) -> float:
    """The time that a machine in this zone writes into an entry, as a number."""
    return clock_seconds(time_text(unix, zone))


def clock_seconds(time: object) -> float:
    """A time of the ledger in seconds since 1970, as if its zone were UTC; NaN if it is invalid."""
    try:
        return datetime.fromisoformat(str(time)).replace(tzinfo=UTC).timestamp()
    except ValueError:
        return math.nan
