"""The matcher of students: for the rows of lists, the people of a contest, and submissions.

Keys such as IDs find the candidates, without a look at all others. A rule then says how sure each
one is; all such rules build on `Identity.sureness`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable


class Matcher[T]:
    """Finds `people` people by their `keys`."""

    def __init__(self, people: Iterable[T], keys: Callable[[T], Iterable[str]]) -> None:
        self._keys = keys
        self._by_key = defaultdict[str, list[T]](list)
        for person in people:
            self.add(person)

    def add(self, person: T) -> None:
        """Add a person, or add one again who has more keys now."""
        for key in self._keys(person):
            self._by_key[key].append(person)

    def candidates(self, keys: Iterable[str]) -> list[T]:
        """Those who have one of these keys."""
        return list(dict.fromkeys(person for key in keys for person in self._by_key.get(key, ())))


def surest[T](candidates: Iterable[T], sureness: Callable[[T], int]) -> list[T]:
    """The candidates with the highest sureness above 0. More than one is a doubt."""
    levels = {person: sureness(person) for person in candidates}
    best = max(levels.values(), default=0)
    return [person for person, level in levels.items() if level == best > 0]
