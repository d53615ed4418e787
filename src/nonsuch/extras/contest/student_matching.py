"""The people of a contest: which student of the lecturer's list is which person of the journal."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence

import msgspec

from nonsuch.errors import LocalError
from nonsuch.extras.class_lists.identity import Identity
from nonsuch.extras.class_lists.matching import Matcher
from nonsuch.extras.contest import facts


class Person(msgspec.Struct, frozen=True):
    """A person of the lecturer's list. `kind` marks programs, such as the built-in miners.

    `name` is the one on the lecturer's page, which no other person of the list has.
    """

    name: str
    code: str = ""
    kind: str = ""
    identity: Identity | None = None

    @property
    def who(self) -> Identity:
        """The identity, or else the name alone."""
        return self.identity or Identity(self.name)


def validate_ids(pairs: Iterable[tuple[Identity, Identity]], listed: Iterable[Identity]) -> None:
    """Raise `LocalError` if the IDs of a list have moved to other rows, as running numbers do.

    `pairs` has the students who are `listed` now, each with the earlier one that it seems to be.
    """
    names = {student.name for student in listed}
    for new, old in pairs:
        has_only_id = new.ids & old.ids and not (new.mail and old.mail)
        if has_only_id and new.name != old.name and old.name in names:
            raise LocalError(
                f"{new.name} has the earlier ID of {old.name}, and both are on the list: correct"
                " the IDs, or add --id-column none if they only number the rows"
            )


def pair_up(listed: Sequence[Person], restored: Sequence[Person]) -> dict[int, int]:
    """Indices in `restored` by indices in the list. The surest pairs are made first.

    Raises `LocalError` if the IDs of the list have moved to other rows.
    """
    matcher = Matcher(range(len(restored)), lambda old: _match_keys(restored[old]))
    pairs = [
        (likeness, new, old)
        for new, person in enumerate(listed)
        for old in matcher.candidates(_match_keys(person))
        if (likeness := _match_certainty(person, restored[old]))
    ]
    indices: dict[int, int] = {}
    taken: set[int] = set()
    for _, new, old in sorted(pairs, key=lambda pair: pair[0], reverse=True):
        if new not in indices and old not in taken:
            indices[new] = old
            taken.add(old)
    identities = ((listed[new].who, restored[old].who) for new, old in indices.items())
    validate_ids(identities, (person.who for person in listed))
    return indices


def _match_keys(person: Person) -> Iterator[str]:
    return filter(None, (person.code, person.name, *person.who.keys))


def _match_certainty(new: Person, old: Person) -> tuple[int, ...]:
    """How sure it is that a person of the list is this one of the journal; empty if it is not.

    The first number is 2 for the same ID or mail address, 1 for the same code and name, and 0 if
    only the code or only the name is the same. Earlier journals have no identities.
    """
    ours, theirs = new.who, old.who
    sureness = ours.sureness(theirs)
    has_code, has_name = new.code == old.code, new.name == old.name
    if new.kind != old.kind:
        return ()
    if ours.is_comparable(theirs):
        return (2, sureness, has_code) if sureness else ()
    if has_code or sureness or has_name:
        return has_code and (sureness or has_name), has_code, has_name
    return ()


def doubts_about_match(new: Person, old: Person) -> Iterator[Callable[[str], object]]:
    """The kinds of facts that name a student who goes on with the points of this person."""
    if not new.kind and not _match_certainty(new, old)[0]:
        yield facts.StudentsGuessed
    if not new.kind and new.code != old.code:
        yield facts.CodesChanged


def merge_person(new: Person, old: Person) -> Person:
    """A person as the list has it. An ID or mail address that only an earlier list had stays."""
    now, before = new.identity, old.identity
    return msgspec.structs.replace(
        new, identity=now.completed(before) if now and before else now or before
    )
