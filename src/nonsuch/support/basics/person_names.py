"""The names by which a server knows people: one for each person, also after restarts.

People choose their names themselves, and a whole class may choose the same. So a server numbers
equal names in the order in which their people come: `lab-pc`, `lab-pc (2)`, `lab-pc (3)`. Facts,
statistics, ledgers and dashboards use these names.

A person is known by a text that others do not have. The server keeps a person's name for it, until
`ABSENT_MAX` others have left after it. A program may send no such text, and some containers have
another one after each start: these are known by their hosts.
"""

from __future__ import annotations

import heapq
import re
from typing import NamedTuple

NAME_CHARACTERS_MAX = 128
"""The longest name that our protocols carry, so a numbered one is not longer."""

ABSENT_MAX = 1_000
"""People who have left and whose names are kept: some classes of thirty."""

SENDER = "user0001"
"""The user's default name in plain transactions. The picture of peers follows these."""

_NUMBER = re.compile(r" \(([2-9]|[1-9][0-9]{1,5})\)$")


def _numbered_name(name: str, number: int) -> str:
    suffix = f" ({number})"
    return name[: NAME_CHARACTERS_MAX - len(suffix)] + suffix


def _is_numbered_form(name: str, wanted: str) -> bool:
    """Whether a server may have given this name to a person who wanted the other one."""
    match = _NUMBER.search(name)
    return match is not None and name == _numbered_name(wanted, int(match[1]))


class _NumberAllocator:
    """The numbers behind one name: `free` ones below `next`, and how many are `taken`."""

    def __init__(self) -> None:
        self.free: list[int] = []
        self.next = 2
        self.taken = 0

    def take(self) -> int:
        """The lowest free number."""
        if self.free:
            return heapq.heappop(self.free)
        self.next += 1
        return self.next - 1


class _Person(NamedTuple):
    """The name that a person wants, its text, and its host."""

    wanted: str
    text: str
    host: str


class PersonNames:
    """The names in use, and those of people who have left. `reserved` names are never given."""

    def __init__(self, *reserved: str) -> None:
        self._taken: dict[str, tuple[str, int] | None] = dict.fromkeys(reserved or ("",))
        self._numbers: dict[str, _NumberAllocator] = {}
        self._people: dict[str, _Person] = {}
        # The names of people by the name that they want, and their text.
        self._name_by_text: dict[tuple[str, str], str] = {}
        # The names of people who have left, the oldest first; and by the wanted name and the host.
        self._absent: dict[str, None] = {}
        self._absent_by_host: dict[tuple[str, str], str] = {}

    def take(self, wanted: str, text: str = "", host: str = "", *, before: str = "") -> str:
        """The earlier name of a person, or the wanted name, with a number if another one has it.

        A server that was restarted knows no earlier names. So the person says which numbered name
        it had `before`, and gets that if it is free.
        """
        person = _Person(wanted, text, host)
        earlier = self._name_by_text.get((wanted, text)), self._absent_by_host.get((wanted, host))
        name = next((old for old in earlier if old in self._absent), None)
        if name is not None:
            self._forget_absent(name)
        elif before not in self._taken and _is_numbered_form(before, wanted):
            name = before
            self._taken[name] = None
        else:
            name = self._allocate_name(wanted)
        if text and (wanted, text) not in self._name_by_text:
            self._people[name] = person
            self._name_by_text[wanted, text] = name
        return name

    def _allocate_name(self, wanted: str) -> str:
        if wanted not in self._taken:
            self._taken[wanted] = None
            return wanted
        numbers = self._numbers.setdefault(wanted, _NumberAllocator())
        numbers.taken += 1
        # A person may have chosen a name with such a number.
        while (name := _numbered_name(wanted, number := numbers.take())) in self._taken:
            pass
        self._taken[name] = wanted, number
        return name

    def give_back(self, name: str) -> None:
        """The one with this name has left."""
        person = self._people.get(name)
        if person is None:
            self._free_name(name)
            return
        self._absent[name] = None
        if person.host:
            self._absent_by_host[person.wanted, person.host] = name
        if len(self._absent) > ABSENT_MAX:
            oldest = next(iter(self._absent))
            self._forget_absent(oldest)
            self._free_name(oldest)

    def _forget_absent(self, name: str) -> None:
        """A person who has left comes back, or its name is free."""
        wanted, text, host = self._people.pop(name)
        del self._absent[name], self._name_by_text[wanted, text]
        if self._absent_by_host.get((wanted, host)) == name:
            del self._absent_by_host[wanted, host]

    def _free_name(self, name: str) -> None:
        numbered = self._taken.pop(name, None)
        if numbered is None:
            return
        wanted, number = numbered
        numbers = self._numbers[wanted]
        numbers.taken -= 1
        if numbers.taken:
            heapq.heappush(numbers.free, number)
        else:
            del self._numbers[wanted]
