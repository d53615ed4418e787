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

from nonsuch.errors import LocalError
from nonsuch.extras.class_lists.cells import (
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
from nonsuch.extras.class_lists.csv_files import CsvTable, fold_name
from nonsuch.extras.class_lists.headers import IDS, NAMES, Kind, header_of, phrases
from nonsuch.extras.class_lists.table_layout import NUMBER_DIGITS_MIN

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

    index: int
    title: str
    cells: Sequence[str]
    kind: Kind
    is_exact: bool

    def __str__(self) -> str:
        return cleaned(self.title) or f"column {self.index + 1}"

    @property
    def has_mail(self) -> bool:
        """Whether its cells are mail addresses."""
        return any(map(mail_in, set(self.cells))) and mostly(mail_in, filter(id_in, self.cells))

    @property
    def has_names(self) -> bool:
        """Whether its cells look like names of different people, whatever its header is."""
        if not any(map(is_name, set(self.cells))):  # This is quick for a column of marks.
            return False
        cells = [cell for cell in self.cells if cell and not is_summary(cell)]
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
        parts = {column: column.cells[row] for column in self.names if column.cells[row]}
        kinds = {column.kind for column in parts}
        whole = next((column for column in parts if column.kind is Kind.NAME), None)
        if whole is not None:
            text = first_name_first(_NUMBERING.sub("", parts.pop(whole)))
            if not {Kind.FIRST, Kind.LAST} <= kinds:
                if parts and set(" ".join(parts.values()).split()) <= set(text.split()):
                    return text
                parts[whole] = text
        name = " ".join(parts[column] for column in self.names if column in parts)
        return name or (self.spare_name.cells[row] if self.spare_name else "")


def columns_of(table: CsvTable) -> list[Column]:
    """The columns of a table, each with the kind that its header proposes."""
    return [
        Column(index, title, [cell and cleaned(cell) for cell in cells], *header_of(title))
        for index, (title, *cells) in enumerate(
            zip(table.columns, *(row.cells for row in table.rows), strict=True)
        )
    ]


def roles_of(file: str, columns: Sequence[Column], chosen: Chosen) -> Roles:
    """Judge the columns. Raises `LocalError` if it is not clear which ones have the names."""
    roles = Roles()
    if chosen.names:
        roles.names = [_chosen_column(file, columns, "--name-column", key) for key in chosen.names]
        for column in roles.names:
            column.kind = Kind.NAME if len(roles.names) == 1 else Kind.MIDDLE
    elif {"identifier", "githubusername"} <= {fold_name(column.title) for column in columns}:
        _assign_roster_roles(roles, columns)
    elif _is_anonymous_worksheet(columns):
        columns[0].kind = Kind.NAME
        roles.names = columns[:1]
    else:
        roles.names = _find_name_columns(file, columns)
        indices = [column.index for column in roles.names]
        roles.remarks += (
            f"{column} is not used; if it has a part of the name, give --name-column for each part"
            for column in columns[min(indices) : max(indices)]
            if column.kind is Kind.UNKNOWN
            and column not in roles.names
            and mostly(is_name, column.cells)
        )
    rest = [column for column in columns if column not in roles.names]
    names = _student_names(columns, roles)
    if chosen.mail is None:
        _choose_mail_column(roles, rest, names)
    elif chosen.mail != NONE:
        roles.mail = _chosen_column(file, columns, "--mail-column", chosen.mail)
        if not roles.mail.has_mail:
            raise LocalError(f"{file}: {roles.mail} has no mail addresses; check --mail-column")
    if chosen.id is None:
        _choose_id_columns(roles, [column for column in rest if not column.has_mail], names)
    elif chosen.id != NONE:
        roles.ids = [_chosen_column(file, columns, "--id-column", chosen.id)]
    return roles


def identifying_columns(columns: Sequence[Column], roles: Roles) -> list[Column]:
    """The columns by which a gradebook finds its students."""
    titles = [fold_name(column.title) for column in columns]
    if {"sisloginid", "sisuserid"} & set(titles) or titles[:3] == ["student", "id", "section"]:
        canvas = [column for column in columns if fold_name(column.title) in _CANVAS]
        if {"id", "section", *(fold_name(column.title) for column in roles.names)} <= {
            fold_name(column.title) for column in canvas
        }:
            return canvas
    used = {*roles.names, *roles.ids, roles.mail, roles.spare_name}
    return [
        column
        for column in columns
        if column.kind is not Kind.CODE
        and (
            column in used
            or (column.is_exact and column.kind in (*NAMES, *IDS, Kind.MAIL))
            or (column.kind in (*IDS, Kind.MAIL) and column.has_mail)
        )
    ]


def _chosen_column(file: str, columns: Sequence[Column], option: str, text: str) -> Column:
    if text.isdecimal():
        matches = [column for column in columns if str(column.index + 1) == text]
    else:
        matches = [column for column in columns if column.title.strip() == text.strip()]
        if not matches and (folded := fold_name(text)):
            matches = [column for column in columns if fold_name(column.title) == folded]
    if len(matches) != 1:
        raise LocalError(
            f"{option} {text}: {file} has {len(matches) or 'no'} such columns; give a header or a"
            f" number: {_list_headers(columns)}"
        )
    if matches[0].kind is Kind.CODE:
        raise LocalError(f"{option} {text}: this column has the secret codes; name another one")
    return matches[0]


def _list_headers(columns: Sequence[Column]) -> str:
    """Numbers and headers for a message. It shows no cell, which could be a code."""
    return ", ".join(
        f"{column.index + 1} {cleaned(column.title)[:30]}".strip() for column in columns[:20]
    )


# Names.


def _assign_roster_roles(roles: Roles, columns: Sequence[Column]) -> None:
    """In a roster of repositories, the lecturer types `identifier`; `name` is from a profile."""
    identifier = next(column for column in columns if fold_name(column.title) == "identifier")
    if mostly(is_whole_name, identifier.cells):
        identifier.kind = Kind.NAME
        roles.names = [identifier]
    else:
        roles.names = [column for column in columns if column.kind is Kind.NAME][:1]
        roles.spare_name = identifier


def _is_anonymous_worksheet(columns: Sequence[Column]) -> bool:
    """In anonymous marking, the status follows `Identifier` (`mod/assign/gradingtable.php`)."""
    first, *rest = columns
    if len(columns) < WORKSHEET_COLUMNS_MIN or not mostly(PARTICIPANT.fullmatch, first.cells):
        return False
    has_names = rest[0].kind is Kind.UNKNOWN and rest[0].has_names
    is_named = any(column.kind in NAMES for column in rest)
    return first.kind in (*IDS, Kind.UNKNOWN) and not has_names and not is_named


def _find_name_columns(file: str, columns: Sequence[Column]) -> Sequence[Column]:
    """The columns of the name, in the order in which they are joined."""
    if len(columns) == 1 and columns[0].kind is not Kind.CODE:
        columns[0].kind = Kind.NAME
        return columns
    named = [best for kind in NAMES if (best := _best_name_column(file, columns, kind))]
    kinds = {column.kind for column in named}
    if Kind.NAME not in kinds and kinds.isdisjoint((Kind.FIRST, Kind.LAST)):
        named = []
    unknown = [column for column in columns if column.kind is Kind.UNKNOWN and column.has_names]
    if named:
        is_half = len(named) == 1 and (
            Kind.LAST in kinds or not mostly(is_whole_name, named[0].cells)
        )
        beside = [column for column in unknown if abs(column.index - named[0].index) == 1]
        rivals = beside if is_half else []
        if not any(column.is_exact for column in named):  # `Name of the mother` is a name too.
            rivals += (column for column in unknown if mostly(is_whole_name, column.cells))
        if not rivals:
            return named
        unknown = sorted({*named, *rivals}, key=lambda column: column.index)
    elif len(unknown) == 1 and mostly(is_whole_name, unknown[0].cells):
        unknown[0].kind = Kind.NAME
        return unknown
    elif not unknown and (numbers := [column for column in columns if column.kind is Kind.NAME]):
        return numbers[:1]  # The lecturer may want no real names.
    if spelled := _columns_mails_spell(unknown, columns):
        return spelled
    raise _names_error(file, unknown, columns)


def _best_name_column(file: str, columns: Sequence[Column], kind: Kind) -> Column | None:
    """The column of this kind that has names: `Student` may also have numbers."""
    matches = [
        column
        for column in columns
        if column.kind is kind
        and mostly(lambda cell: not digits_in(cell) and not mail_in(cell), column.cells)
        and (column.is_exact or mostly(is_name, column.cells))
    ]
    if len({column.title for column in matches}) < len({tuple(column.cells) for column in matches}):
        raise LocalError(
            f"{file} has several columns {matches[0]}: write the students below each other, or add"
            f" --name-column with one of: {_list_headers(matches)}"
        )
    if kind is Kind.NAME and len(matches) > 1:
        whole = [column for column in matches if mostly(is_whole_name, column.cells)]
        exact = [column for column in whole or matches if column.is_exact]
        if not (len(whole) == 1 or (whole and exact) or len(exact) == 1):
            raise _names_error(file, matches, columns)
        matches = exact or whole
    return max(matches, key=lambda column: column.is_exact, default=None)


def _columns_mails_spell(candidates: Sequence[Column], columns: Sequence[Column]) -> list[Column]:
    """The columns that addresses such as `anna.berg@` spell completely, in their order."""
    mail = next((column for column in columns if column.has_mail), None)
    if mail is None:
        return []
    orders: list[tuple[Column, ...]] = []
    rows = [(row, cell.partition("@")[0]) for row, cell in enumerate(mail.cells) if mail_in(cell)]
    for row, user in rows:
        spelled = word_of(re.sub(r"\d", "", user))
        words = {column: word for column in candidates if (word := word_of(column.cells[row]))}
        parts = sorted(
            (column for column in words if words[column] in spelled),
            key=lambda column: spelled.index(words[column]),
        )
        if "".join(words[column] for column in parts) == spelled:
            orders.append(tuple(parts))
    if 2 * orders.count(orders[0] if orders else ()) < len(rows):
        return []
    return list(orders[0]) if len(orders[0]) > 1 else []


def _names_error(file: str, candidates: Sequence[Column], columns: Sequence[Column]) -> LocalError:
    if not candidates:
        return LocalError(
            f'{file} has no column with names: write "name" above it, or add --name-column with'
            f" one of: {_list_headers(columns)}"
        )
    return LocalError(
        f"{file}: it is not clear which columns have the whole name ({_list_headers(candidates)});"
        f" add, for example, --name-column {candidates[0].index + 1}. If the name has several"
        " columns, repeat the option, the first name first"
    )


# Identities.


def _student_names(columns: Sequence[Column], roles: Roles) -> list[str]:
    """The name in each row; an empty text if the row has no student."""
    role = next((column.cells for column in columns if column.kind is Kind.ROLE), None)
    names = (roles.name(row).casefold() for row in range(len(columns[0].cells)))
    return [
        "" if is_summary(name) or why_no_student(name, role[row] if role else "") else name
        for row, name in enumerate(names)
    ]


def _names_per_value(values: Sequence[str], names: Sequence[str]) -> float:
    """1 if no two names share a value. A group's number or a tutor's address has many."""
    pairs = {(value.casefold(), name) for value, name in zip(values, names, strict=True) if value}
    return len(pairs) / len({value for value, _ in pairs}) if pairs else float("inf")


def _is_unique_enough(column: Column, values: Sequence[str], names: Sequence[str]) -> bool:
    """Below a known header, a student may have two spellings."""
    names_max = 2 if column.is_exact or column.kind is Kind.MAIL else 1
    return _names_per_value(values, names) <= names_max


def _choose_mail_column(roles: Roles, columns: Sequence[Column], names: Sequence[str]) -> None:
    mails = [
        column
        for column in columns
        if column.kind not in (Kind.OTHER, Kind.OURS, Kind.CODE) and column.has_mail
    ]
    own = (mail for mail in mails if _is_unique_enough(mail, [*map(mail_in, mail.cells)], names))
    roles.mail = max(own, key=lambda mail: (mail.kind is Kind.MAIL, mail.is_exact), default=None)
    if mails and roles.mail is None:
        roles.remarks.append(
            f"{mails[0]} is not used, because students share its addresses; to use it, add"
            f" --mail-column {mails[0].index + 1}"
        )


def _choose_id_columns(roles: Roles, columns: Sequence[Column], names: Sequence[str]) -> None:
    """Add the columns with IDs, the best first; or remarks about those that may have some."""
    sure: dict[Column, tuple[int, int]] = {}
    likely: list[Column] = []
    doubtful: list[Column] = []
    for column in columns:
        if not _may_have_ids(column, names):
            continue
        pairs = zip(column.cells, names, strict=True)
        values = [id_in(cell) if name else "" for cell, name in pairs]
        digits = {digits_in(value) for value in values if value}
        is_own = _is_unique_enough(column, values, names) and not _are_row_numbers(values)
        if column.kind is Kind.ID and mostly(PARTICIPANT.fullmatch, values):
            continue
        if column.kind in IDS and any(map(ROUNDED.fullmatch, column.cells)):
            roles.remarks.append(
                f"a spreadsheet has rounded IDs in {column}: export the list again"
            )
        if column.kind in IDS and is_own:
            sure[column] = values.count(""), IDS.index(column.kind)
        elif column.kind in IDS:
            doubtful.append(column)
        elif is_own:
            is_likely = column.kind is not Kind.UNKNOWN or _are_student_numbers(values, digits)
            (likely if is_likely else doubtful).append(column)
    roles.ids = sorted(sure, key=sure.__getitem__) or (likely if len(likely) == 1 else [])
    if not roles.ids:
        roles.remarks += (
            f"{column} is not used; if it has student numbers, add --id-column {column.index + 1}"
            for column in (*likely, *doubtful)
        )


def _may_have_ids(column: Column, names: Sequence[str]) -> bool:
    """Without a header of IDs, all students need long numbers. So one mark rules a column out."""
    if column.kind not in (*IDS, Kind.NAME, Kind.NUMBER, Kind.UNKNOWN) or not any(column.cells):
        return False
    values = filter(None, map(id_in, compress(column.cells, names)))
    return column.kind in IDS or all(digits_in(value) >= NUMBER_DIGITS_MIN for value in values)


def _are_row_numbers(values: Sequence[str]) -> bool:
    """Whether the values only count the rows: 1, 2, 3."""
    most = max(RUNNING_NUMBER_MAX, 2 * len(values))
    numbers = [value.rstrip(".") for value in values if value]
    return all(number.isdecimal() and len(number) < 6 and int(number) <= most for number in numbers)


def _are_student_numbers(values: Sequence[str], digits: set[int]) -> bool:
    """Whether all have the same length, which is not that of a seat. A date has hyphens."""
    return len(digits) == 1 and min(digits) in SURE_DIGITS and "-" not in "".join(values)
