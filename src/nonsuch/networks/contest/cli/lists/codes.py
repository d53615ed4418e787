"""The codes by which programs say who their students are, and the file that keeps them.

The list stays as it is. `names-codes.csv` for `names.csv` has its columns and ours: the code, the
name on the page (`shown as`), and the identity that the code belongs to. A student who is no longer
listed keeps a row there, and gets the same code when the list has this student again.
"""

from __future__ import annotations

import itertools
import re
import secrets
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import msgspec

from nonsuch import LocalError
from nonsuch.class_lists.cells import first_name_first
from nonsuch.class_lists.columns import GUESSED, Column, Roles, columns_of, roles_of
from nonsuch.class_lists.headers import (
    CODE,
    KNOWN_BY,
    SHOWN_AS,
    Kind,
    exact_kind,
    words_of,
)
from nonsuch.class_lists.rows import BY_NAME, Entry, check_codes, entries_of, matcher_of
from nonsuch.networks.contest.student_matching import check_steady
from nonsuch.system.durable_files import has_content, write_private
from nonsuch.text.csv_files import FILE_BYTES_MAX, folded, is_workbook, read_table, table_bytes

CODE_DIGITS = 8
"""Digits are read aloud and typed in the same way in all languages. In a lesson of 90 minutes, ten
tries a minute find one of 200 codes with a probability of 0.2 %."""

ENDING = "-codes"
"""At the end of the name of the file with codes."""

CODES_BYTES_MAX = 4 * FILE_BYTES_MAX
"""The file has more columns and rows than its list, and may be in UTF-16."""

_OURS = (CODE, SHOWN_AS, *KNOWN_BY)
_NUMBERED = re.compile(r" \(\d+\)$")


class Kept(NamedTuple):
    """What a codes file has."""

    titles: Sequence[str] = ()
    entries: Sequence[Entry] = ()


def codes_path(path: Path) -> Path:
    """The codes file of a list. A codes file is a list too, and then keeps its own codes."""
    if is_workbook(path):  # Writing would destroy its other sheets and its formulas.
        path = path.with_suffix(".csv")
    return path if path.stem.endswith(ENDING) else path.with_stem(path.stem + ENDING)


# Reading.


def read_kept(path: Path, roles: Roles) -> Kept:
    """Read a codes file. `roles` are those of today's list."""
    table = read_table(path, [*map(folded, _OURS), "pin"], CODES_BYTES_MAX)
    columns = columns_of(table)
    entries = entries_of(table, columns, _earlier_roles(path.name, columns, roles))
    known = zip(entries, entries_of(table, columns, Roles()), strict=True)
    for at, (entry, stored) in enumerate(known):
        if stored.identity.name:
            entry.identity = stored.identity.completed(entry.identity)
        elif not entry.identity.name:
            name = _NUMBERED.sub("", entry.shown)
            entry.identity = msgspec.structs.replace(entry.identity, name=name)
        elif _is_misread(entry, columns, at):
            entry.shown = ""
    check_codes(path.name, entries)
    return Kept(table.columns, entries)


def _earlier_roles(file: str, columns: Sequence[Column], today: Roles) -> Roles:
    """The roles in a file that may lack the columns `KNOWN_BY`: today's, if it has the columns."""
    roles = Roles()
    with suppress(LocalError):
        roles = roles_of(file, columns, GUESSED)
    by_title = {each.title: each for each in reversed(columns) if each.title}
    if today.names and all(each.title in by_title for each in today.names):
        roles.names = [by_title[each.title] for each in today.names]
        for earlier, each in zip(roles.names, today.names, strict=True):
            earlier.kind = each.kind
    roles.ids = [
        *(by_title[each.title] for each in today.ids if each.title in by_title),
        *roles.ids,
    ]
    if today.mail is not None:
        roles.mail = by_title.get(today.mail.title, roles.mail)
    return roles


def _is_misread(entry: Entry, columns: Sequence[Column], at: int) -> bool:
    """Whether the shown name is a number or a part of the name that an earlier version took."""
    shown = _NUMBERED.sub("", entry.shown)
    kinds = [(exact_kind(each.title), first_name_first(each.cells[at])) for each in columns]
    parts = [cell for kind, cell in kinds if kind in (Kind.NAME, Kind.LAST)]
    firsts = [cell for kind, cell in kinds if kind in (Kind.NAME, Kind.FIRST)]
    made = [*parts, *(f"{first} {last}" for first in firsts for last in parts)]
    return shown != entry.identity.name and shown in made


# Codes and names.


def recall(
    file: str, entries: Sequence[Entry], earlier: Sequence[Entry]
) -> tuple[list[Entry], list[str]]:
    """Give the students their earlier codes and shown names.

    Returns the rows of other students, and remarks for the lecturer.
    """
    remarks = []
    given = {each.code.lower(): each for each in entries if each.code}
    left = dict.fromkeys(earlier)
    pairs = _pairs(entries, earlier)
    check_steady(
        ((new.identity, old.identity) for new, old in pairs), (e.identity for e in entries)
    )
    for entry, old in pairs:
        del left[old]
        if old.code.lower() not in given:
            entry.code = entry.code or old.code
        if set(words_of(entry.identity.name)).isdisjoint(words_of(old.identity.name)):
            remarks.append(
                f"row {entry.row} keeps the code and the points of a student with another name,"
                " because the ID or the mail address is the same"
            )
        elif old.is_identified and not entry.identity.is_comparable(old.identity):
            remarks.append(
                f"row {entry.row} keeps the code and the points of an earlier student only because"
                " the name is the same: the two lists have no ID or mail address in common"
            )
        is_chosen = _NUMBERED.sub("", old.shown) != old.identity.name
        if is_chosen or old.identity.name == entry.identity.name:
            entry.shown = entry.shown or old.shown
        entry.identity = entry.identity.completed(old.identity)
    for old in [each for each in left if each.code.lower() in given]:
        entry = given[old.code.lower()]
        if not entry.identity.sureness(
            msgspec.structs.replace(old.identity, name=entry.identity.name)
        ):
            raise LocalError(
                f"{file}, row {entry.row} has the code of another student, in row {old.row} of the"
                " codes file: give the new student another code, or none"
            )
        del left[old]  # The lecturer has corrected the name.
    return list(left), [*remarks, *_remarks_about(entries, list(left))]


def _pairs(entries: Sequence[Entry], earlier: Sequence[Entry]) -> list[tuple[Entry, Entry]]:
    """Students with their earlier rows. The surest pairs come first, and then the most similar."""
    matcher = matcher_of(earlier)
    pairs: dict[Entry, Entry] = {}
    taken = set[Entry]()

    def sureness(new: Entry, old: Entry) -> int:
        return 0 if old in taken else new.identity.sureness(old.identity)

    def best(new: Entry) -> tuple[int, int, Entry] | None:
        cells = set(new.cells)
        found = [
            (level, len(cells.intersection(old.cells)), old)
            for old in matcher.like(new.identity.keys)
            if (level := sureness(new, old))
        ]
        # Rows with the same ID are one student, whose first code counts.
        return max(found, key=lambda f: (f[0], f[1] * (f[0] == BY_NAME), -f[2].row), default=None)

    ranked = [(found[:2], new) for new in entries if (found := best(new))]
    for _, new in sorted(ranked, key=lambda each: each[0], reverse=True):
        if found := best(new):
            pairs[new] = found[2]
            taken.add(found[2])
    return list(pairs.items())


def _remarks_about(entries: Sequence[Entry], left: Sequence[Entry]) -> Iterator[str]:
    """What the lecturer should know about the rows of the codes file that no student has got."""
    matcher = matcher_of(entries)
    for old in left:
        for each in matcher.like(old.identity.keys):
            if each.identity.sureness(old.identity):
                yield (
                    f"row {each.row}: the codes file has a second code for this student;"
                    " only the first one works. Delete the row with the code that is not in use"
                )
            elif not each.code:
                yield (
                    f"row {each.row} gets a new code: an earlier student was similar, but had"
                    " another ID or mail address"
                )
            break


def make_codes(entries: Sequence[Entry], left: Sequence[Entry]) -> None:
    """Make the missing codes. None begins with a zero, which spreadsheets would remove."""
    taken = {each.code for each in (*entries, *left)}
    least = 10 ** (CODE_DIGITS - 1)
    for each in entries:
        while not each.code:
            code = str(least + secrets.randbelow(9 * least))
            if code not in taken:
                taken.add(code)
                each.code = code


def tell_apart(entries: Sequence[Entry]) -> None:
    """Number equal names. A name that was shown before stays."""
    taken = set[str]()
    for each in sorted(entries, key=lambda each: not each.shown):
        wanted = each.shown or each.identity.name
        numbered = (f"{wanted} ({number})" for number in itertools.count(2))
        names = itertools.chain([wanted], numbered)
        each.shown = next(name for name in names if name.casefold() not in taken)
        taken.add(each.shown.casefold())


# Writing.


def write_kept(path: Path, separator: str, today: Kept, left: Kept) -> None:
    """Write the codes file. It keeps the columns that only students of earlier lists have."""
    rows = [*_rows(today), *_rows(left)]
    titles = dict(zip(_keys(today.titles), today.titles, strict=True))
    for title, key in zip(
        (*_OURS, *left.titles), (*_keys(_OURS), *_keys(left.titles)), strict=True
    ):
        if title in _OURS or any(row.get(key) for row in rows):
            titles.setdefault(key, title)
    cells = ([row.get(key, "") for key in titles] for row in rows)
    content = table_bytes(separator, [list(titles.values()), *cells])
    try:
        if not has_content(path, content):
            write_private(path, content)
    except OSError as error:
        raise LocalError(
            f"cannot write the codes to {path}: {error.strerror or error}; close the file in other"
            " programs, or copy the list to a folder of your own"
        ) from None


def _rows(kept: Kept) -> Iterator[dict[tuple[str, int], str]]:
    """The cells of each student by their columns. Ours replace those of the list."""
    keys = [*_keys(kept.titles), *_keys(_OURS)]
    for each in kept.entries:
        who = each.identity
        cells = *each.cells, each.code, each.shown, who.name, who.id, who.mail
        yield dict(zip(keys, cells, strict=True))


def _keys(titles: Sequence[str]) -> list[tuple[str, int]]:
    """What tells columns apart, also those with the same header."""
    seen = Counter[str]()
    keys = []
    for title in titles:
        name = CODE if exact_kind(title) is Kind.CODE else folded(title)
        seen[name] += 1
        keys.append((name, seen[name]))
    return keys
