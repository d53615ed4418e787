"""A dictionary with a bounded number of entries: the oldest ones make room for new ones."""

from __future__ import annotations

from collections.abc import Mapping


class BoundedDict[K, V](dict[K, V]):
    """The latest `entries_max` entries, oldest first. An entry that is set again is the latest."""

    def __init__(self, entries_max: int, entries: Mapping[K, V] | None = None) -> None:
        super().__init__(entries or {})
        self.entries_max = entries_max

    def __setitem__(self, key: K, value: V) -> None:
        self.pop(key, None)
        dict.__setitem__(self, key, value)  # Faster than `super()`.
        if len(self) > self.entries_max:
            del self[next(iter(self))]

    def __reduce__(self) -> tuple[type[BoundedDict[K, V]], tuple[int, dict[K, V]]]:
        """Pickle and copy the entries together with their limit."""
        return type(self), (self.entries_max, dict(self))
