"""Which columns of a list give the name, the ID and the mail address of a student.

A header proposes what a column is, and its cells must agree. A column with an unknown header counts
only if its cells leave no doubt. A doubt about names is an error that names the option. A doubt
about IDs is a remark, because names tell students apart too.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import compress
from typing import NamedTuple

from nonsuch.class_lists.cells import (
    ROUNDED,
    cleaned,
    digits_in,
    first_name_first,
    id_in,
    is_name,
    is_summary,
    is_whole_name,
    mail_in,
    mostly,
    why_no_student,
    word_of,
)
from nonsuch.class_lists.headers import IDS, NAMES, Kind, header_of, phrases
from nonsuch.class_lists.table_layout import NUMBER_DIGITS_MIN
from nonsuch.errors import LocalError
from nonsuch.text.csv_files import Table, folded

NONE = "none"
"""The value of an option for "no column"."""

SURE_DIGITS = range(6, 10)
"""The digits of a student number below an unknown header. Seats have fewer, and phones more."""

RUNNING_NUMBER_MAX = 99
"""Numbers up to this one, or up to twice the count of rows, only count the rows."""

WORKSHEET_COLUMNS_MIN = 4
"""Moodle's worksheet has at least the identifier, the status, the grade and its time."""

_CANVAS = phrases(
    "Student, LastName, FirstName, ID, SIS User ID, SIS Login ID, Integration ID, Section"
)
_NUMBERING = re.compile(r"^\d{1,3}[.)] ")
PARTICIPANT = re.compile(r"[^\W\d]{6,20}[ /]\D{0,8}\d+")
"""`Participant 1234`, in the grading worksheet of Moodle. Each assignment has other numbers."""


class Chosen(NamedTuple):
    """The columns that options name, by header or by number."""

    names: Sequence[str] = ()
    id: str | None = None
    mail: str | None = None


GUESSED = Chosen()


@dataclass(eq=False)
class Column:
    """A column with its `cleaned` cells."""

    place: int
    title: str
    cells: Sequence[str]
    kind: Kind
    is_exact: bool

    def __str__(self) -> str:
        return cleaned(self.title) or f"column {self.place + 1}"

    @property
    def has_mail(self) -> bool:
        """Whether its cells are mail addresses."""
        return any(map(mail_in, set(self.cells))) and mostly(mail_in, filter(id_in, self.cells))

    @property
    def has_names(self) -> bool:
        """Whether its cells look like names of different people, whatever its header is."""
        if not any(map(is_name, set(self.cells))):  # This is quick for a column of marks.
            return False
        cells = [each for each in self.cells if each and not is_summary(each)]
        is_varied = 2 * len(set(cells)) > len(cells)
        return is_varied and mostly(lambda c: is_name(c) and len(c) > 1 and not c.islower(), cells)


@dataclass
class Roles:
    """The columns that say who a student is."""

    names: Sequence[Column] = ()
    spare_name: Column | None = None
    """It gives the name of a row that has none."""
    ids: Sequence[Column] = ()
    """The first one is the ID of the identity."""
    mail: Column | None = None
    remarks: list[str] = field(default_factory=list)

    def name(self, row: int) -> str:
        """The whole name. A column `name` beside one for first names may have last names alone."""
        parts = {each: each.cells[row] for each in self.names if each.cells[row]}
        kinds = {each.kind for each in parts}
        whole = next((each for each in parts if each.kind is Kind.NAME), None)
        if whole is not None:
            text = first_name_first(_NUMBERING.sub("", parts.pop(whole)))
            if not {Kind.FIRST, Kind.LAST} <= kinds:
                if parts and set(" ".join(parts.values()).split()) <= set(text.split()):
                    return text
                parts[whole] = text
        name = " ".join(parts[each] for each in self.names if each in parts)
        return name or (self.spare_name.cells[row] if self.spare_name else "")


def columns_of(table: Table) -> list[Column]:
    """The columns of a table, each with the kind that its header proposes."""
    return [
        Column(place, title, [cell and cleaned(cell) for cell in cells], *header_of(title))
        for place, (title, *cells) in enumerate(
            zip(table.columns, *(row.cells for row in table.rows), strict=True)
        )
    ]


def roles_of(file: str, columns: Sequence[Column], chosen: Chosen) -> Roles:
    """Judge the columns. Raises `LocalError` if it is not clear which ones have the names."""
    roles = Roles()
    if chosen.names:
        roles.names = [_named(file, columns, "--name-column", each) for each in chosen.names]
        for each in roles.names:
            each.kind = Kind.NAME if len(roles.names) == 1 else Kind.MIDDLE
    elif {"identifier", "githubusername"} <= {folded(each.title) for each in columns}:
        _as_repository_roster(roles, columns)
    elif _is_anonymous_worksheet(columns):
        columns[0].kind = Kind.NAME
        roles.names = columns[:1]
    else:
        roles.names = _names(file, columns)
        places = [each.place for each in roles.names]
        roles.remarks += (
            f"{each} is not used; if it has a part of the name, give --name-column for each part"
            for each in columns[min(places) : max(places)]
            if each.kind is Kind.UNKNOWN and each not in roles.names and mostly(is_name, each.cells)
        )
    rest = [each for each in columns if each not in roles.names]
    names = _students(columns, roles)
    if chosen.mail is None:
        _add_mail(roles, rest, names)
    elif chosen.mail != NONE:
        roles.mail = _named(file, columns, "--mail-column", chosen.mail)
        if not roles.mail.has_mail:
            raise LocalError(f"{file}: {roles.mail} has no mail addresses; check --mail-column")
    if chosen.id is None:
        _add_ids(roles, [each for each in rest if not each.has_mail], names)
    elif chosen.id != NONE:
        roles.ids = [_named(file, columns, "--id-column", chosen.id)]
    return roles


def identifying(columns: Sequence[Column], roles: Roles) -> list[Column]:
    """The columns by which a gradebook finds its students."""
    titles = [folded(each.title) for each in columns]
    if {"sisloginid", "sisuserid"} & set(titles) or titles[:3] == ["student", "id", "section"]:
        canvas = [each for each in columns if folded(each.title) in _CANVAS]
        if {"id", "section", *(folded(each.title) for each in roles.names)} <= {
            folded(each.title) for each in canvas
        }:
            return canvas
    used = {*roles.names, *roles.ids, roles.mail, roles.spare_name}
    return [
        each
        for each in columns
        if each.kind is not Kind.CODE
        and (
            each in used
            or (each.is_exact and each.kind in (*NAMES, *IDS, Kind.MAIL))
            or (each.kind in (*IDS, Kind.MAIL) and each.has_mail)
        )
    ]


def _named(file: str, columns: Sequence[Column], option: str, text: str) -> Column:
    """The column that an option names."""
    if text.isdecimal():
        found = [each for each in columns if str(each.place + 1) == text]
    else:
        found = [each for each in columns if each.title.strip() == text.strip()]
        found = found or [each for each in columns if folded(each.title) == folded(text) != ""]
    if len(found) != 1:
        raise LocalError(
            f"{option} {text}: {file} has {len(found) or 'no'} such columns; give a header or a"
            f" number: {_listed(columns)}"
        )
    if found[0].kind is Kind.CODE:
        raise LocalError(f"{option} {text}: this column has the secret codes; name another one")
    return found[0]


def _listed(columns: Sequence[Column]) -> str:
    """Numbers and headers for a message. It shows no cell, which could be a code."""
    return ", ".join(
        f"{each.place + 1} {cleaned(each.title)[:30]}".strip() for each in columns[:20]
    )


# Names.


def _as_repository_roster(roles: Roles, columns: Sequence[Column]) -> None:
    """In a roster of repositories, the lecturer types `identifier`; `name` is from a profile."""
    identifier = next(each for each in columns if folded(each.title) == "identifier")
    if mostly(is_whole_name, identifier.cells):
        identifier.kind = Kind.NAME
        roles.names = [identifier]
    else:
        roles.names = [each for each in columns if each.kind is Kind.NAME][:1]
        roles.spare_name = identifier


def _is_anonymous_worksheet(columns: Sequence[Column]) -> bool:
    """In anonymous marking, the status follows `Identifier` (`mod/assign/gradingtable.php`)."""
    first, *rest = columns
    if len(columns) < WORKSHEET_COLUMNS_MIN or not mostly(PARTICIPANT.fullmatch, first.cells):
        return False
    has_names = rest[0].kind is Kind.UNKNOWN and rest[0].has_names
    is_named = any(column.kind in NAMES for column in rest)
    return first.kind in (*IDS, Kind.UNKNOWN) and not has_names and not is_named


def _names(file: str, columns: Sequence[Column]) -> Sequence[Column]:
    """The columns of the name, in the order in which they are joined."""
    if len(columns) == 1 and columns[0].kind is not Kind.CODE:
        columns[0].kind = Kind.NAME
        return columns
    named = [best for kind in NAMES if (best := _best_of_kind(file, columns, kind))]
    kinds = {each.kind for each in named}
    if Kind.NAME not in kinds and kinds.isdisjoint((Kind.FIRST, Kind.LAST)):
        named = []
    unknown = [each for each in columns if each.kind is Kind.UNKNOWN and each.has_names]
    if named:
        is_half = len(named) == 1 and (
            Kind.LAST in kinds or not mostly(is_whole_name, named[0].cells)
        )
        beside = [each for each in unknown if abs(each.place - named[0].place) == 1]
        rivals = beside if is_half else []
        if not any(each.is_exact for each in named):  # `Name of the mother` is a name too.
            rivals += (each for each in unknown if mostly(is_whole_name, each.cells))
        if not rivals:
            return named
        unknown = sorted({*named, *rivals}, key=lambda each: each.place)
    elif len(unknown) == 1 and mostly(is_whole_name, unknown[0].cells):
        unknown[0].kind = Kind.NAME
        return unknown
    elif not unknown and (numbers := [each for each in columns if each.kind is Kind.NAME]):
        return numbers[:1]  # The lecturer may want no real names.
    if spelled := _spelled_in_mail(unknown, columns):
        return spelled
    raise _doubt(file, unknown, columns)


def _best_of_kind(file: str, columns: Sequence[Column], kind: Kind) -> Column | None:
    """The column of this kind that has names: `Student` may also have numbers."""
    found = [
        each
        for each in columns
        if each.kind is kind
        and mostly(lambda cell: not digits_in(cell) and not mail_in(cell), each.cells)
        and (each.is_exact or mostly(is_name, each.cells))
    ]
    if len({each.title for each in found}) < len({tuple(each.cells) for each in found}):
        raise LocalError(
            f"{file} has several columns {found[0]}: write the students below each other, or add"
            f" --name-column with one of: {_listed(found)}"
        )
    if kind is Kind.NAME and len(found) > 1:
        whole = [each for each in found if mostly(is_whole_name, each.cells)]
        exact = [each for each in whole or found if each.is_exact]
        if not (len(whole) == 1 or (whole and exact) or len(exact) == 1):
            raise _doubt(file, found, columns)
        found = exact or whole
    return max(found, key=lambda each: each.is_exact, default=None)


def _spelled_in_mail(candidates: Sequence[Column], columns: Sequence[Column]) -> list[Column]:
    """The columns that addresses such as `anna.berg@` spell completely, in their order."""
    mail = next((each for each in columns if each.has_mail), None)
    if mail is None:
        return []
    found: list[tuple[Column, ...]] = []
    rows = [(row, cell.partition("@")[0]) for row, cell in enumerate(mail.cells) if mail_in(cell)]
    for row, user in rows:
        spelled = word_of(re.sub(r"\d", "", user))
        words = {each: word for each in candidates if (word := word_of(each.cells[row]))}
        parts = sorted(
            (each for each in words if words[each] in spelled),
            key=lambda each: spelled.index(words[each]),
        )
        if "".join(words[each] for each in parts) == spelled:
            found.append(tuple(parts))
    if 2 * found.count(found[0] if found else ()) < len(rows):
        return []
    return list(found[0]) if len(found[0]) > 1 else []


def _doubt(file: str, candidates: Sequence[Column], columns: Sequence[Column]) -> LocalError:
    if not candidates:
        return LocalError(
            f'{file} has no column with names: write "name" above it, or add --name-column with'
            f" one of: {_listed(columns)}"
        )
    return LocalError(
        f"{file}: it is not clear which columns have the whole name ({_listed(candidates)}); add,"
        f" for example, --name-column {candidates[0].place + 1}. If the name has several columns,"
        " repeat the option, the first name first"
    )


# Identities.


def _students(columns: Sequence[Column], roles: Roles) -> list[str]:
    """The name in each row; an empty text if the row has no student."""
    role = next((each.cells for each in columns if each.kind is Kind.ROLE), None)
    names = (roles.name(row).casefold() for row in range(len(columns[0].cells)))
    return [
        "" if is_summary(name) or why_no_student(name, role[row] if role else "") else name
        for row, name in enumerate(names)
    ]


def _owners_per_value(values: Sequence[str], names: Sequence[str]) -> float:
    """1 if no two names share a value. A group's number or a tutor's address has many."""
    pairs = {(value.casefold(), name) for value, name in zip(values, names, strict=True) if value}
    return len(pairs) / len({value for value, _ in pairs}) if pairs else float("inf")


def _is_personal(column: Column, values: Sequence[str], names: Sequence[str]) -> bool:
    """Below a known header, a student may have two spellings."""
    return _owners_per_value(values, names) <= (
        2 if column.is_exact or column.kind is Kind.MAIL else 1
    )


def _add_mail(roles: Roles, columns: Sequence[Column], names: Sequence[str]) -> None:
    found = [
        each
        for each in columns
        if each.kind not in (Kind.OTHER, Kind.OURS, Kind.CODE) and each.has_mail
    ]
    own = (each for each in found if _is_personal(each, [*map(mail_in, each.cells)], names))
    roles.mail = max(own, key=lambda each: (each.kind is Kind.MAIL, each.is_exact), default=None)
    if found and roles.mail is None:
        roles.remarks.append(
            f"{found[0]} is not used, because students share its addresses; to use it, add"
            f" --mail-column {found[0].place + 1}"
        )


def _add_ids(roles: Roles, columns: Sequence[Column], names: Sequence[str]) -> None:
    """Add the columns with IDs, the best first; or remarks about those that may have some."""
    sure: dict[Column, tuple[int, int]] = {}
    likely: list[Column] = []
    doubtful: list[Column] = []
    for each in columns:
        if not _may_have_ids(each, names):
            continue
        values = [id_in(cell) if name else "" for cell, name in zip(each.cells, names, strict=True)]
        digits = {digits_in(value) for value in values if value}
        is_own = _is_personal(each, values, names) and not _is_running(values)
        if each.kind is Kind.ID and mostly(PARTICIPANT.fullmatch, values):
            continue
        if each.kind in IDS and any(map(ROUNDED.fullmatch, each.cells)):
            roles.remarks.append(f"a spreadsheet has rounded IDs in {each}: export the list again")
        if each.kind in IDS and is_own:
            sure[each] = values.count(""), IDS.index(each.kind)
        elif each.kind in IDS:
            doubtful.append(each)
        elif is_own:
            is_likely = each.kind is not Kind.UNKNOWN or _are_student_numbers(values, digits)
            (likely if is_likely else doubtful).append(each)
    roles.ids = sorted(sure, key=sure.__getitem__) or (likely if len(likely) == 1 else [])
    if not roles.ids:
        roles.remarks += (
            f"{each} is not used; if it has student numbers, add --id-column {each.place + 1}"
            for each in (*likely, *doubtful)
        )


def _may_have_ids(column: Column, names: Sequence[str]) -> bool:
    """Without a header of IDs, all students need long numbers. So one mark rules a column out."""
    if column.kind not in (*IDS, Kind.NAME, Kind.NUMBER, Kind.UNKNOWN) or not any(column.cells):
        return False
    values = filter(None, map(id_in, compress(column.cells, names)))
    return column.kind in IDS or all(digits_in(each) >= NUMBER_DIGITS_MIN for each in values)


def _is_running(values: Sequence[str]) -> bool:
    """Whether the values only count the rows: 1, 2, 3."""
    most = max(RUNNING_NUMBER_MAX, 2 * len(values))
    numbers = [each.rstrip(".") for each in values if each]
    return all(each.isdecimal() and len(each) < 6 and int(each) <= most for each in numbers)


def _are_student_numbers(values: Sequence[str], digits: set[int]) -> bool:
    """Whether all have the same length, which is not that of a seat. A date has hyphens."""
    return len(digits) == 1 and min(digits) in SURE_DIGITS and "-" not in "".join(values)
