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
from nonsuch.extras.class_lists.cells import first_name_first
from nonsuch.extras.class_lists.columns import GUESSED, Column, Roles, columns_of, roles_of
from nonsuch.extras.class_lists.csv_files import (
    FILE_BYTES_MAX,
    fold_name,
    is_workbook,
    read_table,
    table_bytes,
)
from nonsuch.extras.class_lists.headers import CODE, KNOWN_BY, SHOWN_AS, Kind, exact_kind, words_of
from nonsuch.extras.class_lists.rows import BY_NAME, ListRow, check_codes, entries_of, matcher_of
from nonsuch.extras.contest.student_matching import validate_ids
from nonsuch.support.system.durable_files import has_content, write_private

CODE_DIGITS = 8
"""Digits are read aloud and typed in the same way in all languages. In a lesson of 90 minutes, ten
tries a minute find one of 200 codes with a probability of 0.2 %."""

ENDING = "-codes"
"""At the end of the name of the file with codes."""

CODES_BYTES_MAX = 4 * FILE_BYTES_MAX
"""The file has more columns and rows than its list, and may be in UTF-16."""

_OURS = (CODE, SHOWN_AS, *KNOWN_BY)
_NUMBERED = re.compile(r" \(\d+\)$")


class CodesFile(NamedTuple):
    """What a codes file has."""

    titles: Sequence[str] = ()
    entries: Sequence[ListRow] = ()


def codes_path(path: Path) -> Path:
    """The codes file of a list. A codes file is a list too, and then keeps its own codes."""
    if is_workbook(path):  # Writing would destroy its other sheets and its formulas.
        path = path.with_suffix(".csv")
    return path if path.stem.endswith(ENDING) else path.with_stem(path.stem + ENDING)


# Reading.


def read_codes(path: Path, roles: Roles) -> CodesFile:
    """Read a codes file. `roles` are those of today's list."""
    table = read_table(path, [*map(fold_name, _OURS), "pin"], CODES_BYTES_MAX)
    columns = columns_of(table)
    entries = entries_of(table, columns, _old_file_column_roles(path.name, columns, roles))
    both = zip(entries, entries_of(table, columns, Roles()), strict=True)
    for at, (entry, stored) in enumerate(both):
        if stored.identity.name:
            entry.identity = stored.identity.completed(entry.identity)
        elif not entry.identity.name:
            name = _NUMBERED.sub("", entry.shown)
            entry.identity = msgspec.structs.replace(entry.identity, name=name)
        elif _is_name_misread(entry, columns, at):
            entry.shown = ""
    check_codes(path.name, entries)
    return CodesFile(table.columns, entries)


def _old_file_column_roles(file: str, columns: Sequence[Column], today: Roles) -> Roles:
    """The roles in a file that may lack the columns `KNOWN_BY`: today's, if it has the columns."""
    roles = Roles()
    with suppress(LocalError):
        roles = roles_of(file, columns, GUESSED)
    by_title = {column.title: column for column in reversed(columns) if column.title}
    if today.names and all(column.title in by_title for column in today.names):
        roles.names = [by_title[column.title] for column in today.names]
        for earlier, column in zip(roles.names, today.names, strict=True):
            earlier.kind = column.kind
    roles.ids = [
        *(by_title[column.title] for column in today.ids if column.title in by_title),
        *roles.ids,
    ]
    if today.mail is not None:
        roles.mail = by_title.get(today.mail.title, roles.mail)
    return roles


def _is_name_misread(entry: ListRow, columns: Sequence[Column], at: int) -> bool:
    """Whether the shown name is a number or a part of the name that an earlier version took."""
    shown = _NUMBERED.sub("", entry.shown)
    kinds = [(exact_kind(column.title), first_name_first(column.cells[at])) for column in columns]
    parts = [cell for kind, cell in kinds if kind in (Kind.NAME, Kind.LAST)]
    firsts = [cell for kind, cell in kinds if kind in (Kind.NAME, Kind.FIRST)]
    misreadings = [*parts, *(f"{first} {last}" for first in firsts for last in parts)]
    return shown != entry.identity.name and shown in misreadings


# Codes and names.


def recall_earlier_codes(
    file: str, entries: Sequence[ListRow], earlier: Sequence[ListRow]
) -> tuple[list[ListRow], list[str]]:
    """Give the students their earlier codes and shown names.

    Returns the rows of other students, and remarks for the lecturer.
    """
    remarks = []
    by_code = {entry.code.lower(): entry for entry in entries if entry.code}
    left = dict.fromkeys(earlier)
    pairs = _match_to_old_rows(entries, earlier)
    validate_ids(
        ((new.identity, old.identity) for new, old in pairs), (row.identity for row in entries)
    )
    for entry, old in pairs:
        del left[old]
        if old.code.lower() not in by_code:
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
    for old in [row for row in left if row.code.lower() in by_code]:
        entry = by_code[old.code.lower()]
        if not entry.identity.sureness(
            msgspec.structs.replace(old.identity, name=entry.identity.name)
        ):
            raise LocalError(
                f"{file}, row {entry.row} has the code of another student, in row {old.row} of the"
                " codes file: give the new student another code, or none"
            )
        del left[old]  # The lecturer has corrected the name.
    return list(left), [*remarks, *_unmatched_row_remarks(entries, list(left))]


def _match_to_old_rows(
    entries: Sequence[ListRow], earlier: Sequence[ListRow]
) -> list[tuple[ListRow, ListRow]]:
    """Students with their earlier rows. The surest pairs come first, and then the most similar."""
    matcher = matcher_of(earlier)
    pairs: dict[ListRow, ListRow] = {}
    taken = set[ListRow]()

    def sureness(new: ListRow, old: ListRow) -> int:
        return 0 if old in taken else new.identity.sureness(old.identity)

    def best(new: ListRow) -> tuple[int, int, ListRow] | None:
        cells = set(new.cells)
        matches = [
            (level, len(cells.intersection(old.cells)), old)
            for old in matcher.candidates(new.identity.keys)
            if (level := sureness(new, old))
        ]
        # Rows with the same ID are one student, whose first code counts.
        return max(matches, key=lambda f: (f[0], f[1] * (f[0] == BY_NAME), -f[2].row), default=None)

    ranked = [(match[:2], new) for new in entries if (match := best(new))]
    for _, new in sorted(ranked, key=lambda pair: pair[0], reverse=True):
        if match := best(new):
            pairs[new] = match[2]
            taken.add(match[2])
    return list(pairs.items())


def _unmatched_row_remarks(entries: Sequence[ListRow], left: Sequence[ListRow]) -> Iterator[str]:
    """Remarks about the rows of the codes file that no student has got."""
    matcher = matcher_of(entries)
    for old in left:
        for entry in matcher.candidates(old.identity.keys):
            if entry.identity.sureness(old.identity):
                yield (
                    f"row {entry.row}: the codes file has a second code for this student;"
                    " only the first one works. Delete the row with the code that is not in use"
                )
            elif not entry.code:
                yield (
                    f"row {entry.row} gets a new code: an earlier student was similar, but had"
                    " another ID or mail address"
                )
            break


def make_codes(entries: Sequence[ListRow], left: Sequence[ListRow]) -> None:
    """Make the missing codes. None begins with a zero, which spreadsheets would remove."""
    taken = {entry.code for entry in (*entries, *left)}
    least = 10 ** (CODE_DIGITS - 1)
    for entry in entries:
        while not entry.code:
            code = str(least + secrets.randbelow(9 * least))
            if code not in taken:
                taken.add(code)
                entry.code = code


def number_namesakes(entries: Sequence[ListRow]) -> None:
    """Number equal names. A name that was shown before stays."""
    taken = set[str]()
    for entry in sorted(entries, key=lambda entry: not entry.shown):
        wanted = entry.shown or entry.identity.name
        numbered = (f"{wanted} ({number})" for number in itertools.count(2))
        names = itertools.chain([wanted], numbered)
        entry.shown = next(name for name in names if name.casefold() not in taken)
        taken.add(entry.shown.casefold())


# Writing.


def write_codes(path: Path, separator: str, today: CodesFile, left: CodesFile) -> None:
    """Write the codes file. It keeps the columns that only students of earlier lists have."""
    rows = [*_cells_by_column(today), *_cells_by_column(left)]
    titles = dict(zip(_column_keys(today.titles), today.titles, strict=True))
    for title, key in zip(
        (*_OURS, *left.titles), (*_column_keys(_OURS), *_column_keys(left.titles)), strict=True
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


def _cells_by_column(content: CodesFile) -> Iterator[dict[tuple[str, int], str]]:
    """The cells of each student by their columns. Ours replace those of the list."""
    keys = [*_column_keys(content.titles), *_column_keys(_OURS)]
    for entry in content.entries:
        who = entry.identity
        cells = *entry.cells, entry.code, entry.shown, who.name, who.id, who.mail
        yield dict(zip(keys, cells, strict=True))


def _column_keys(titles: Sequence[str]) -> list[tuple[str, int]]:
    """What tells columns apart, also those with the same header."""
    seen = Counter[str]()
    keys = []
    for title in titles:
        name = CODE if exact_kind(title) is Kind.CODE else fold_name(title)
        seen[name] += 1
        keys.append((name, seen[name]))
    return keys
