"""The people of a contest: their codes, their names in blocks, and the limits for each.

A person is the same whatever number of connections it has, and after each restart. With a list,
its code shows who it is. Without one, people take free names: a name belongs to one address while
that has a connection.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from hmac import compare_digest
from typing import NamedTuple

import msgspec

from nonsuch.extras.class_lists.cells import word_of
from nonsuch.extras.class_lists.identity import NAME_CHARACTERS_MAX
from nonsuch.extras.contest import facts, student_matching
from nonsuch.extras.contest.blocks import Refusal
from nonsuch.extras.contest.records import Enrolled
from nonsuch.extras.contest.settings import ContestSettings
from nonsuch.extras.contest.student_matching import Person
from nonsuch.extras.contest.wire import shown
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.support.basics.token_buckets import Budget

ADDRESSES_MAX = 4096
"""Addresses whose wrong codes are remembered."""


class Player(msgspec.Struct, eq=False):
    """A person in the contest, and its connections.

    Times are the core's own, except `heard_unix` and `refused_unix`.
    """

    person: Person
    word: str
    lines: Budget
    is_listed: bool = True
    sessions: dict[int, bool] = msgspec.field(default_factory=dict)
    """For each connection, whether it plays outside the marks."""

    agent: str = ""
    muted: bool = False
    heard_unix: float = 0.0
    refused: int = 0
    refusal: str = ""
    refused_unix: float = 0.0
    barred_until: float = -math.inf
    is_visitor: bool = False
    """Whether it sends its blocks as a client of NameChain: each needs a connection of its own."""

    @property
    def record(self) -> Enrolled:
        """The person for the journal."""
        person = self.person
        return Enrolled(
            self.word, person.name, person.code, person.kind, self.muted, person.identity
        )


class Listing(NamedTuple):
    """What the lecturer's list has beside its people.

    `gradebook` has the header of its identifying columns, and then a row for each student. `former`
    students have left the list.
    """

    gradebook: Sequence[tuple[str, ...]] = ()
    former: Sequence[Person] = ()


class Enrolment(NamedTuple):
    """What a list has changed. `words` has the name in blocks of each of its people.

    `doubts` has the names of students that the lecturer should check, by the kind of fact.
    """

    words: list[str]
    changed: list[Player]
    doubts: defaultdict[Callable[[str], object], list[str]]


def _block_name_candidates(name: str) -> Iterator[str]:
    """Names in blocks that this person may get, the best first."""
    first, whole = word_of(name.partition(" ")[0]), word_of(name) or "student"
    if first:
        yield first
    yield whole
    for number in range(2, 100_000):
        yield f"{whole}{number}"


class People:
    """All people, by their names in blocks and by their codes."""

    def __init__(self, settings: ContestSettings, listed: Iterable[Person]) -> None:
        self._settings = settings
        self._listed = tuple(listed)
        self.by_word: dict[str, Player] = {}
        self._by_code: dict[str, Player] = {}
        self._wrong_code_budgets: BoundedDict[str, Budget] = BoundedDict(ADDRESSES_MAX)

    def __iter__(self) -> Iterator[Player]:
        return iter(self.by_word.values())

    @property
    def names(self) -> dict[str, str]:
        """The names of all people, by their names in blocks."""
        return {word: player.person.name for word, player in self.by_word.items()}

    def restore(self, record: Enrolled) -> None:
        """Add a person from the journal."""
        person = Person(record.name, record.code, record.kind, record.identity)
        player = self._new_player(person, record.word, is_listed=bool(record.code))
        player.muted = record.muted
        self.by_word[record.word] = player

    def enrol(self, former: Iterable[Person] = ()) -> Enrolment:
        """All records are read: add the people of the list. Without one, all codes stay valid."""
        restored = [player for player in self if player.is_listed]
        if self._settings.takes_free_names:
            self._by_code = {_normalised_code(player.person.code): player for player in restored}
        enrolment = Enrolment([], _restore_identities(restored, former), defaultdict(list))
        indices = student_matching.pair_up(self._listed, [player.person for player in restored])
        earlier = {new: restored[old] for new, old in indices.items()}
        gone = {player.person.name for player in set(restored) - set(earlier.values())}
        # People who share their first name all get their whole names.
        firsts = [word_of(person.name.partition(" ")[0]) for person in self._listed]
        counts = Counter(firsts)
        for index, (person, first) in enumerate(zip(self._listed, firsts, strict=True)):
            player = earlier.get(index)
            if player is None:
                player = self._add_listed_student(person, is_alone=counts[first] == 1)
                enrolment.changed.append(player)
                if person.name in gone:
                    enrolment.doubts[facts.NamesakesAdded].append(person.name)
            elif player.person != (renewed := student_matching.merge_person(person, player.person)):
                for kind in student_matching.doubts_about_match(person, player.person):
                    enrolment.doubts[kind].append(person.name)
                player.person = renewed
                enrolment.changed.append(player)
            self._by_code[_normalised_code(person.code)] = player
            enrolment.words.append(player.word)
        return enrolment

    def _add_listed_student(self, person: Person, *, is_alone: bool) -> Player:
        words = _block_name_candidates(person.name)
        if not is_alone:
            next(words)
        word = next(word for word in words if word not in self.by_word)
        player = self.by_word[word] = self._new_player(person, word, is_listed=True)
        return player

    def _new_player(self, person: Person, word: str, *, is_listed: bool) -> Player:
        rate = self._settings.lines_second
        return Player(person, word, Budget(rate, rate), is_listed)

    def find(self, text: str, host: str, now: float) -> tuple[Player, bool]:
        """The person who says this at `host`, and whether it is new. Raises `Refusal`."""
        limit = self._settings.wrong_codes_minute
        wrong = self._wrong_code_budgets.get(host) or Budget(limit / 60, limit)
        if not wrong.left(now):
            why = f"{limit} wrong codes came from {host}; wait {60 / limit:g} s"
            raise Refusal("slow down", why)
        code = _normalised_code(text)
        for known_code, player in self._by_code.items():
            if compare_digest(known_code.encode(), code.encode()):
                return player, False
        if self._settings.takes_free_names:
            return self._find_or_add_by_name(text)
        wrong.spend(now)
        self._wrong_code_budgets[host] = wrong
        if not text:
            raise Refusal("code", "write HELLO and the code that your lecturer gave you")
        if word_of(text) in self.by_word:
            raise Refusal("code", "write your code from the lecturer's list, not your name")
        why = "is not on the list; check the code from your lecturer"
        raise Refusal("code", f'"{shown(text)}" {why}', f"the code {why}")

    def has_code(self, text: str) -> bool:
        """Whether this is the code of a person, and no free name."""
        return _normalised_code(text) in self._by_code

    def shows_code(self, text: str) -> bool:
        """Whether the code of a person is a part of this text, which then must not be shown."""
        folded = _normalised_code(text)
        return any(code in folded for code in self._by_code)

    def validate_code(self, text: str, host: str, now: float) -> None:
        """Check a code before a program connects for its person. Raises `Refusal`.

        A free name is checked when it says hello.
        """
        if not self._settings.takes_free_names:
            self.find(text, host, now)

    def _find_or_add_by_name(self, text: str) -> tuple[Player, bool]:
        word = word_of(text)
        if not word:
            raise Refusal("name", "write HELLO and a name with letters from a to z")
        player = self.by_word.get(word)
        if player is None:
            if self.shows_code(text):
                raise Refusal("name", "write HELLO and your code alone, without other words")
            self._require_capacity()
            player = self._new_player(Person(text[:NAME_CHARACTERS_MAX]), word, is_listed=False)
            self.enter(player)
            return player, True
        if player.is_listed:
            taken = "belongs to another player; choose another name"
            raise Refusal("name", f"{word} {taken}", f"the name {taken}")
        return player, False

    def player_named_in(self, name: str) -> Player:
        """The person whose name a block has, without a hello. A new one must `enter` later.

        Raises `Refusal` for an unknown name if names are not free.
        """
        player = self.by_word.get(name)
        if player is not None:
            return player
        if not self._settings.takes_free_names:
            raise Refusal("name", f"{name[:NAME_CHARACTERS_MAX]} is not on the lecturer's list")
        if len(name) > NAME_CHARACTERS_MAX:
            raise Refusal("block", f"a name has at most {NAME_CHARACTERS_MAX} characters")
        self._require_capacity()
        return self._new_player(Person(name), name, is_listed=False)

    def enter(self, player: Player) -> None:
        """Add a person whose first block has counted."""
        self.by_word[player.word] = player

    def _require_capacity(self) -> None:
        if len(self.by_word) >= self._settings.people_max:
            raise Refusal("full", f"the contest has {len(self.by_word)} people, its limit")


def _restore_identities(restored: Iterable[Player], former: Iterable[Person]) -> list[Player]:
    """Give people of an earlier journal the identities that their codes have; return these."""
    identities = {person.code: person.identity for person in former}
    unknown = (player for player in restored if player.person.identity is None)
    matches = [player for player in unknown if identities.get(player.person.code)]
    for player in matches:
        identity = identities[player.person.code]
        player.person = msgspec.structs.replace(player.person, identity=identity)
    return matches


def _normalised_code(code: str) -> str:
    """A code as it is compared: without blanks and quotation marks, and in small letters."""
    return "".join(code.split()).lower().strip("\"'<>")
