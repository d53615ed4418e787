"""The matcher of students: for the rows of lists, the people of a contest, and submissions.

Keys such as IDs find the candidates, without a look at all others. A rule then says how sure each
one is; all such rules build on `Identity.sureness`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from typing import Generic, TypeVar

T = TypeVar("T")


class Matcher(Generic[T]):
    """Finds `known` people by their `keys`."""

    def __init__(self, known: Iterable[T], keys: Callable[[T], Iterable[str]]) -> None:
        self._keys = keys
        self._known = defaultdict[str, list[T]](list)
        for each in known:
            self.add(each)

    def add(self, person: T) -> None:
        """Add a person, or add one again who has more keys now."""
        for key in self._keys(person):
            self._known[key].append(person)

    def like(self, keys: Iterable[str]) -> list[T]:
        """Those who have one of these keys."""
        return list(dict.fromkeys(each for key in keys for each in self._known.get(key, ())))


def surest(candidates: Iterable[T], sureness: Callable[[T], int]) -> list[T]:
    """The candidates with the highest sureness above 0. More than one is a doubt."""
    levels = {each: sureness(each) for each in candidates}
    best = max(levels.values(), default=0)
    return [each for each, level in levels.items() if level == best > 0]
