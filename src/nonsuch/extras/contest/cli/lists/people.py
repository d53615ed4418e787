"""From the lecturer's list to the people of a contest, with an account of what was read."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

from nonsuch.extras.class_lists.class_list import read_list
from nonsuch.extras.class_lists.columns import GUESSED, NONE, Chosen
from nonsuch.extras.class_lists.identity import NAME_CHARACTERS_MAX, Identity
from nonsuch.extras.class_lists.rows import ListRow
from nonsuch.extras.class_lists.table_layout import LeftOut
from nonsuch.extras.contest.cli.lists import codes
from nonsuch.extras.contest.student_matching import Person

HIDDEN = "(code)"

_PART_CHARACTERS_MIN = 4
"""A shorter code is hidden only as a whole word, because many names contain it by chance."""


class Account(NamedTuple):
    """How a list was read, for the lecturer. It has no code."""

    name_columns: str
    id_column: str
    mail_column: str
    students: Sequence[tuple[int, str, str, str]]
    """The row, name, ID and mail address of each."""
    new_codes: int
    left_out: Sequence[LeftOut]
    remarks: Sequence[str]


class Listed(NamedTuple):
    """All students, in the order of the list, and the file that has their codes.

    No two have the same name. If the lecturer corrects a name, its code stays.
    """

    people: tuple[Person, ...]
    codes: Path
    separator: str
    columns: tuple[str, ...]
    """The headers of the list's columns by which a gradebook finds its students."""
    cells: tuple[tuple[str, ...], ...]
    """For each person, the cells of these columns as the list has them."""
    former: tuple[Person, ...]
    """The students of the codes file who are no longer listed."""
    account: Account


def read_people(path: Path, chosen: Chosen = GUESSED, *, writes: bool = True) -> Listed:
    """Read the list, and write the codes that it lacks beside it. Raises `LocalError`.

    Without `writes`, the codes of new students are not kept.
    """
    read = read_list(path, chosen)
    roles, rows, students, titles = read.roles, read.rows, read.students, read.titles
    as_listed = [(entry.shown or entry.identity.name, entry.code) for entry in students]
    codes_file = codes.codes_path(path)
    has_codes = codes_file != path and codes_file.exists()
    earlier = codes.read_codes(codes_file, roles) if has_codes else codes.CodesFile()
    if chosen.id == NONE:  # The codes file has the IDs of earlier starts too.
        for entry in (*students, *earlier.entries):
            entry.identity = Identity(entry.identity.name, mail=entry.identity.mail)
    left, changes = codes.recall_earlier_codes(path.name, students, earlier.entries)
    new_codes = sum(not entry.code for entry in students)
    codes.make_codes(students, left)
    codes.number_namesakes(students)
    if [(entry.shown, entry.code) for entry in students] == as_listed:
        codes_file = path
    elif writes:
        if codes_file == path:  # Writing must not drop a row of the file that was read.
            listed = set(students)
            left = [row for row in rows if row not in listed]
            earlier = codes.CodesFile(titles)
        today = codes.CodesFile(titles, students)
        codes.write_codes(codes_file, read.separator, today, earlier._replace(entries=left))
    hide = _CodeMasker(row.code for row in (*rows, *left))
    return Listed(
        tuple(Person(entry.shown, entry.code, identity=entry.identity) for entry in students),
        codes_file,
        read.separator,
        read.identifying(titles),
        tuple(read.identifying(entry.cells) for entry in students),
        tuple(Person(row.shown, row.code, identity=row.identity) for row in left if row.code),
        Account(
            " + ".join(map(str, filter(None, (*roles.names, roles.spare_name)))),
            str(roles.ids[0]) if roles.ids else "",
            str(roles.mail or ""),
            [hide.student(entry) for entry in students],
            new_codes,
            [row._replace(name=hide(row.name)) for row in read.left_out],
            [*read.remarks, *changes],
        ),
    )


class _CodeMasker:
    """Takes codes out of cells that are shown: a lecturer may use student numbers as codes."""

    def __init__(self, secrets: Iterable[str]) -> None:
        forms = {form for code in secrets for form in (code, code.lstrip("0")) if form}
        patterns = (
            re.escape(form) if len(form) >= _PART_CHARACTERS_MIN else rf"\b{re.escape(form)}\b"
            for form in sorted(forms, key=len, reverse=True)
        )
        self._codes = re.compile("|".join(patterns), re.IGNORECASE)

    def __call__(self, text: str) -> str:
        return self._codes.sub(HIDDEN, text[: 2 * NAME_CHARACTERS_MAX])

    def student(self, entry: ListRow) -> tuple[int, str, str, str]:
        """What is shown of a student."""
        written_id = entry.written_id or entry.identity.id
        return entry.row, self(entry.shown), self(written_id), self(entry.identity.mail)
