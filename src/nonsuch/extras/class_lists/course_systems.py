"""Which course system a list is from, and what it says beside names: numbers, groups, lateness."""

from __future__ import annotations

import re
from enum import StrEnum
from typing import NamedTuple

from nonsuch.extras.class_lists.cells import cleaned, id_in
from nonsuch.extras.class_lists.class_list import ClassList
from nonsuch.extras.class_lists.columns import PARTICIPANT
from nonsuch.extras.class_lists.csv_files import fold_name
from nonsuch.extras.class_lists.headers import phrases, words_of
from nonsuch.extras.class_lists.rows import ListRow

END_OF_LINE = "End-of-Line Indicator"
"""The last column of Brightspace."""

NUMBER = r"\d+(?:[.,]\d+)?"
_CLOCK = r"\d[:.]\d\d"
_DATE = rf"-|(?=.*\d{{4}})(?=.*{_CLOCK})[^<]{{,70}}"

_GROUP = phrases(
    "group, groups, team, teams, Gruppe, Gruppen, groupe, équipe, grupo, equipo, gruppo, grup,"
    "groep, grupp, grupa, skupina, ryhmä, csoport, группа, група, ομάδα, nhóm, 小组, 群組,"
    "グループ, 그룹"
)


class System(StrEnum):
    """A course system."""

    MOODLE = "Moodle"
    CANVAS = "Canvas"
    BRIGHTSPACE = "Brightspace"


class Worksheet(NamedTuple):
    """Indices of columns in Moodle's grading worksheet. The maximum follows the `grade`.

    `graded` is "Last modified (grade)", which the feedback follows. `handed_in` is "Last modified
    (submission)". `about` are the status and other columns before the grade.
    """

    about: list[int]
    grade: int
    handed_in: int | None
    graded: int

    def time(self, student: ListRow) -> str:
        """When the student has handed in."""
        return "" if self.handed_in is None else student.cells[self.handed_in].strip("-")

    def lateness(self, student: ListRow) -> str:
        """The duration in a status such as `Submitted for grading - 2 hours late - Graded`."""
        parts = (part for at in self.about for part in student.cells[at].split(" - ")[1:2])
        timed = (part for part in parts if re.search(r"\d", part) and not re.search(_CLOCK, part))
        return next(timed, "")


def worksheet_of(listed: ClassList) -> Worksheet | None:
    """The headers are in the lecturer's language, so the cells and their order decide.

    The order is that of `mod/assign/gradingtable.php`.
    """
    columns = [set(cells) for cells in zip(*(row.cells for row in listed.students), strict=True)]

    def has(index: int, form: str) -> bool:
        return all(re.fullmatch(form, cell.strip()) for cell in columns[index])

    dates = [at for at in range(len(columns)) if has(at, _DATE)]
    word = min(columns[0]).rstrip("0123456789")
    if not (dates and word[2:] and has(0, rf"{re.escape(word)}\d+")):
        return None
    for at in range(dates[-1] - 2, 2, -1):
        is_maximum = has(at, NUMBER) and has(at - 1, f"({NUMBER})?")
        is_scale = has(at, r".+(\n.+)+")
        if len(columns[at]) == 1 and (is_maximum or is_scale) and has(at + 1, r"[^\d-]\D*"):
            others = {*listed.key_indices, *group_indices(listed)}
            about = [index for index in range(at - 2, 0, -1) if index not in others]
            next_date = next((date for date in dates[:-1] if date > at), None)
            return Worksheet(about, at - 1, next_date, dates[-1])
    return None


def system_of(listed: ClassList) -> System | None:
    """Moodle's export of grades counts as a plain list: its importer takes any columns."""
    titles = set(map(fold_name, listed.titles))
    if {"id", "section"} <= titles and titles & {"student", "sisloginid", "sisuserid"}:
        return System.CANVAS
    if titles & {"orgdefinedid", fold_name(END_OF_LINE)}:
        return System.BRIGHTSPACE
    has_participants = all(PARTICIPANT.fullmatch(cleaned(row.cells[0])) for row in listed.students)
    return System.MOODLE if has_participants or worksheet_of(listed) else None


def numbers_of(listed: ClassList) -> dict[ListRow, str]:
    """The numbers that the list's system also writes into the names of submissions."""
    match system_of(listed):
        case System.CANVAS:
            index = [*map(fold_name, listed.titles)].index("id")
            return {student: id_in(cleaned(student.cells[index])) for student in listed.students}
        case System.MOODLE:
            return {row: re.sub(r"\D", "", row.cells[0]) for row in listed.students}
        case _:
            return {}


def group_indices(listed: ClassList) -> list[int]:
    """The columns with a header such as `Group` or `Project teams`, but not `Group work (123)`."""
    words = ([word for word in words_of(title) if word != "name"] for title in listed.titles)
    return [index for index, title in enumerate(words) if _GROUP.intersection(title[-1:])]


def groups_of(listed: ClassList) -> list[tuple[str, tuple[ListRow, ...]]]:
    """The name and the members of each group."""
    groups: dict[tuple[int, str], list[ListRow]] = {}
    for index in group_indices(listed):
        for student in listed.students:
            groups.setdefault((index, cleaned(student.cells[index])), []).append(student)
    return [(name, tuple(members)) for (_, name), members in groups.items() if name]
