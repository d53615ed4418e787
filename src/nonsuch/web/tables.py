"""Tables of rows that remember what has changed.

Clients get whole rows that changed, and keys that were dropped. So a table remembers only these
keys, and no old values. Every table has a limit; a new row beyond it removes the oldest.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

TOTALS = "totals"
"""The key of the only row in a table of totals."""

EXACT_MAX = 2**53
"""Browsers round larger whole numbers (ECMA-262, Number.MAX_SAFE_INTEGER)."""

Whole = int | str
"""A whole number in a row: decimal text if a browser would round the number."""


def whole(number: int) -> Whole:
    """The number, or its digits as text if it is too large for a browser."""
    return number if -EXACT_MAX < number < EXACT_MAX else str(number)


class Table[R: msgspec.Struct]:
    """Rows of one `kind` by key, oldest first. After changing a row, call `touch`.

    `name` is the table's name in messages to the page. `new_rows` counts all keys that were new.
    """

    __slots__ = ("_added", "_changed", "_dropped", "kind", "name", "new_rows", "rows", "rows_max")

    def __init__(self, name: str, kind: type[R], rows_max: int) -> None:
        self.name = name
        self.kind = kind
        self.rows_max = rows_max
        self.rows: dict[str, R] = {}
        self.new_rows = 0
        self._added = 0
        self._changed: dict[str, None] = {}
        self._dropped: dict[str, None] = {}

    def get(self, key: str) -> R | None:
        """The row with this key, or None."""
        return self.rows.get(key)

    def put(self, key: str, row: R) -> None:
        """Set the row for this key. If the table is full, a new key removes the oldest row."""
        if key not in self.rows:
            self.new_rows += 1
            if len(self.rows) >= self.rows_max:
                self.drop(next(iter(self.rows)))
        self.rows[key] = row
        self._changed[key] = None
        self._dropped.pop(key, None)

    def append(self, row: R) -> None:
        """Add a row whose key is its number: 1 for the first."""
        self._added += 1
        self.put(str(self._added), row)

    def touch(self, key: str) -> None:
        """Note that this row has changed. A row that was dropped is ignored."""
        if key in self.rows:
            self._changed[key] = None

    def renew(self, key: str) -> None:
        """Note that this row has changed, and make it the newest."""
        self.rows[key] = self.rows.pop(key)
        self.touch(key)

    def drop(self, key: str) -> None:
        """Remove this row."""
        if self.rows.pop(key, None) is not None:
            self._changed.pop(key, None)
            self._dropped[key] = None

    def replace(self, rows: Mapping[str, R]) -> None:
        """Make these the only rows. Equal ones do not count as changed."""
        for key in self.rows.keys() - rows.keys():
            self.drop(key)
        for key, row in rows.items():
            if row != self.rows.get(key):
                self.put(key, row)

    @property
    def is_changed(self) -> bool:
        """Whether anything has changed since the last `take`."""
        return bool(self._changed or self._dropped)

    def take(self) -> tuple[Mapping[str, R], list[str]]:
        """Rows that changed since the last `take`, and keys that were dropped."""
        changed = {key: self.rows[key] for key in self._changed}
        dropped = list(self._dropped)
        self._changed.clear()
        self._dropped.clear()
        return changed, dropped

    def whole(self) -> Mapping[str, R]:
        """All rows by key."""
        return self.rows

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert len(self.rows) <= self.rows_max, f"{self.name} has {len(self.rows)} rows"
        assert self._changed.keys() <= self.rows.keys(), f"{self.name}: a changed row is missing"
        assert not self._dropped.keys() & self.rows.keys(), f"{self.name}: a dropped row exists"


class Single[R: msgspec.Struct](Table[R]):
    """A table with one `row`, which is there from the beginning."""

    __slots__ = ("_key", "row")

    def __init__(self, name: str, row: R, key: str = TOTALS) -> None:
        super().__init__(name, type(row), 1)
        self._key = key
        self.put(key, row)

    def put(self, key: str, row: R) -> None:
        """Replace the row."""
        super().put(key, row)
        self.row = row

    def change(self) -> R:
        """The row, to change it."""
        self._changed[self._key] = None
        return self.row


def tables_of(*owners: object) -> tuple[Table[msgspec.Struct], ...]:
    """The tables that these objects have as attributes, in their order."""
    attributes = (value for owner in owners for value in vars(owner).values())
    return tuple(value for value in attributes if isinstance(value, Table))
