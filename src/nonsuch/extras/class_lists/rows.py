"""Which rows of a list are students, and which rows are the same student."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from nonsuch.errors import LocalError
from nonsuch.extras.class_lists.cells import (
    id_in,
    is_name,
    is_summary,
    is_whole_name,
    mail_in,
    mostly,
    why_no_student,
)
from nonsuch.extras.class_lists.columns import PARTICIPANT, Column, Roles
from nonsuch.extras.class_lists.csv_files import COMPARED_CHARACTERS_MAX, CsvTable, fold_name
from nonsuch.extras.class_lists.headers import KNOWN_BY, SHOWN_AS, Kind, header_of
from nonsuch.extras.class_lists.identity import NAME_CHARACTERS_MAX, Identity
from nonsuch.extras.class_lists.matching import Matcher, surest
from nonsuch.extras.class_lists.table_layout import LeftOut

STUDENTS_MAX = 2000
CODE_CHARACTERS_MAX = 32

BY_NAME = 1
"""The `Identity.sureness` of two rows of which only the names can be compared."""

_NO_NAME = re.compile(r"[@;|\t:]|\d{4}")
"""What a cell has that is not a name alone."""


@dataclass(eq=False)
class ListRow:
    """A row with a student. A code or a shown name that is not known yet is empty."""

    row: int
    cells: Sequence[str]
    identity: Identity
    code: str
    shown: str
    role: str
    written_id: str
    """The ID as the list has it; `identity` has it in the form that is compared."""

    @property
    def is_identified(self) -> bool:
        """Whether more than the name is known."""
        return bool(self.identity.ids or self.identity.mail)


def matcher_of(entries: Iterable[ListRow] = ()) -> Matcher[ListRow]:
    """Finds the entries with an ID, a mail address or a name."""
    return Matcher(entries, lambda entry: entry.identity.keys)


def entries_of(table: CsvTable, columns: Sequence[Column], roles: Roles) -> list[ListRow]:
    """An entry for each row. A codes file has the identities that its other columns may lack."""
    by_title = {fold_name(column.title): column for column in reversed(columns)}
    by_kind = {column.kind: column for column in reversed(columns)}
    id_columns = [by_title.get(fold_name(title)) for title in KNOWN_BY]
    others = by_kind.get(Kind.CODE), by_title.get(fold_name(SHOWN_AS)), by_kind.get(Kind.ROLE)
    entries = []
    for at, row in enumerate(table.rows):
        ids = [id_in(column.cells[at]) for column in roles.ids]
        mail = mail_in(_cell_at(roles.mail, at))
        written_id = ids[0] if ids else ""
        read = Identity.of(roles.name(at), written_id, mail, ids)
        name, id_, mail = (_cell_at(column, at) for column in id_columns)
        identity = read.completed(Identity.of(name, id_in(id_), mail))
        code, shown, role = (_cell_at(column, at) for column in others)
        entries.append(ListRow(row.number, row.cells, identity, code, shown, role, written_id))
    return entries


def _cell_at(column: Column | None, row: int) -> str:
    return "" if column is None else column.cells[row]


def students_in(file: str, entries: Sequence[ListRow]) -> tuple[list[ListRow], list[LeftOut]]:
    """One entry for each student, and the other rows. Raises `LocalError` for an invalid row."""
    identified = [entry.identity.name for entry in entries if entry.is_identified]
    is_strict = 2 * len(identified) >= len(entries) - 2 and mostly(is_whole_name, identified)
    students: list[ListRow] = []
    left_out: list[LeftOut] = []
    matcher = matcher_of()
    for entry in entries:
        why = _why_no_student(entry, is_strict=is_strict) or _merge_duplicate(entry, matcher)
        if why:
            left_out.append(LeftOut(entry.row, why, entry.identity.name))
            continue
        _validate_name(f"{file}, row {entry.row}", entry)
        students.append(entry)
        matcher.add(entry)
        if len(students) > STUDENTS_MAX:
            raise LocalError(f"{file} has {len(entries)} names; the limit is {STUDENTS_MAX}")
    check_codes(file, students)
    return students, left_out


def _why_no_student(entry: ListRow, *, is_strict: bool) -> str:
    """With `is_strict`, the students of this list have whole names, and an ID or an address."""
    name = entry.identity.name
    # A tutor to whom the lecturer has given a code takes part.
    if why := why_no_student(name, "" if entry.code else entry.role):
        return why
    if is_summary(name) and not entry.identity.mail:
        return "points, a date or a sum"
    if entry.is_identified or entry.code:
        return ""
    if not name:
        return "no name"
    is_whole = is_name(name) and is_whole_name(name) and header_of(name).kind is not Kind.OTHER
    if is_strict and not is_whole:
        return "no ID, no mail address and no whole name; add one if this is a student"
    return ""


def _merge_duplicate(entry: ListRow, matcher: Matcher[ListRow]) -> str:
    """If an earlier row is the same student, complete it, and say so."""
    if not entry.is_identified:
        return ""
    like = matcher.candidates(entry.identity.keys)
    same = next(iter(surest(like, lambda row: entry.identity.sureness(row.identity))), None)
    if same is None or entry.identity.sureness(same.identity) <= BY_NAME:
        return ""
    what = "ID" if entry.identity.ids & same.identity.ids else "mail address"
    if (whole := same.identity.completed(entry.identity)) != same.identity:
        same.identity = whole
        matcher.add(same)
    same.code = same.code or entry.code
    unused = ", whose code counts" if entry.code not in ("", same.code) else ""
    return f"the same {what} as row {same.row}{unused}"


def _validate_name(where: str, entry: ListRow) -> None:
    if not entry.identity.name:
        raise LocalError(f"{where} has no name: write one, or delete the row")
    if (longest := max(len(entry.identity.name), len(entry.shown))) > NAME_CHARACTERS_MAX:
        count = longest if longest < COMPARED_CHARACTERS_MAX // 2 else "thousands of"
        raise LocalError(
            f"{where}: the name has {count} characters; the limit is {NAME_CHARACTERS_MAX}:"
            " shorten it"
        )


def check_codes(file: str, entries: Iterable[ListRow]) -> None:
    """Raise `LocalError` for an invalid or repeated code. The message has only its row."""
    rows: dict[str, int] = {}
    for entry in entries:
        if len(entry.code) > CODE_CHARACTERS_MAX or " " in entry.code:
            raise LocalError(
                f"{file}, row {entry.row}: the code must be one word of at most"
                f" {CODE_CHARACTERS_MAX} characters"
            )
        code = entry.code.lower()  # Small letters and capitals are the same for a contest.
        if code and rows.setdefault(code, entry.row) != entry.row:
            raise LocalError(
                f"{file}: rows {rows[code]} and {entry.row} have the same code: delete one, or"
                " rename the column if it has other codes"
            )


def doubts_about(students: Sequence[ListRow]) -> Iterator[str]:
    """Remarks about rows that count as students, and that the lecturer should look at."""
    is_usual = 2 * sum(row.is_identified for row in students) >= len(students)
    usual_role = Counter(row.role for row in students).most_common(1)[0][0]
    firsts: dict[tuple[str, str], ListRow] = {}
    for row in students:
        name, id_ = row.identity.name, row.identity.id
        namesake = firsts.setdefault(("name", name.casefold()), row)
        holder = firsts.setdefault(("ID", id_), row)
        if namesake is not row and row.identity.sureness(namesake.identity):
            yield (
                f"rows {namesake.row} and {row.row} have the same name and count as two students;"
                " delete one if they are the same student"
            )
        elif id_ and holder is not row:
            yield (
                f"rows {holder.row} and {row.row} have the same ID, but other names and mail"
                " addresses: they count as two students"
            )
        elif is_usual and not row.is_identified:
            yield f"row {row.row} has no ID and no mail address: check that it is a student"
        elif row.role != usual_role:
            yield f"row {row.row} has another role than most rows: check that it is a student"
    named = (student for student in students if not PARTICIPANT.fullmatch(student.identity.name))
    if odd := [student.row for student in named if _NO_NAME.search(student.identity.name)]:
        yield (
            f"the name in row {odd[0]} does not look like a name (rows of this kind: {len(odd)});"
            " check the row, or add --name-column"
        )
