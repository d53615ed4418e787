"""From a file to the students of a class, with the rows that are left out and all doubts."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.extras.class_lists.columns import (
    GUESSED,
    Chosen,
    Column,
    Roles,
    columns_of,
    identifying_columns,
    roles_of,
)
from nonsuch.extras.class_lists.headers import KNOWN_BY
from nonsuch.extras.class_lists.rows import ListRow, doubts_about, entries_of, students_in
from nonsuch.extras.class_lists.table_layout import Layout, LeftOut, layout_of


class ClassList(NamedTuple):
    """A list that was read. `students` are some of its `rows`, and `titles` are its headers."""

    separator: str
    titles: Sequence[str]
    columns: Sequence[Column]
    roles: Roles
    rows: Sequence[ListRow]
    students: Sequence[ListRow]
    left_out: Sequence[LeftOut]
    remarks: Sequence[str]
    key_indices: Sequence[int]
    """Those of the columns by which a gradebook finds its students."""

    def identifying(self, cells: Sequence[str]) -> tuple[str, ...]:
        """The cells of a row by which a gradebook finds its student."""
        return tuple(cells[index] for index in self.key_indices)


def read_list(path: Path, chosen: Chosen = GUESSED) -> ClassList:
    """Read a list of students. Raises `LocalError`."""
    layout = layout_of(path, [*chosen.names, chosen.id or "", chosen.mail or ""])
    try:
        return _build_class_list(path.name, layout, chosen)
    except LocalError as error:
        if not layout.remarks:
            raise
        # The cause may be that another sheet was meant.
        raise LocalError(f"{error} ({'; '.join(layout.remarks)})") from None


def _build_class_list(file: str, layout: Layout, chosen: Chosen) -> ClassList:
    table, around, remarks = layout
    if not table.rows:
        raise LocalError(f"{file} has no names: write one in each row")
    columns = columns_of(table)
    roles = _choose_column_roles(file, columns, chosen)
    rows = entries_of(table, columns, roles)
    students, left_out = students_in(file, rows)
    if not students:
        raise LocalError(
            f"{file} has no students (row {left_out[0].row}: {left_out[0].why}): write a name"
            " in each row, or add --name-column"
        )
    return ClassList(
        table.separator,
        _titles_or_defaults(columns, roles),
        columns,
        roles,
        rows,
        students,
        sorted([*around, *left_out]),
        [*remarks, *roles.remarks, *doubts_about(students)],
        [column.index for column in identifying_columns(columns, roles)],
    )


def _choose_column_roles(file: str, columns: Sequence[Column], chosen: Chosen) -> Roles:
    if chosen == GUESSED and any(column.title == KNOWN_BY[0] for column in columns):
        with suppress(LocalError):
            return roles_of(file, columns, chosen)
        return Roles([column for column in columns if column.title == KNOWN_BY[0]])
    roles = roles_of(file, columns, chosen)
    if not any(column.title for column in columns):
        roles.remarks.append(
            'no header was found, so the first row counts too; if it is one, write "name" above the'
            " names"
        )
    return roles


def _titles_or_defaults(columns: Sequence[Column], roles: Roles) -> list[str]:
    if any(column.title for column in columns):
        return [column.title for column in columns]
    titles: dict[Column | None, str] = {roles.mail: "email"}
    titles |= dict.fromkeys(roles.ids[:1], "ID number")
    for number, column in enumerate(roles.names, 1):
        titles[column] = "name" if len(roles.names) == 1 else f"name {number}"
    return [titles.get(column, str(column)) for column in columns]
