"""Which course system a list is from, and what it says beside names: numbers, groups, lateness."""

from __future__ import annotations

import re
from enum import StrEnum
from typing import NamedTuple

from nonsuch.class_lists.cells import cleaned, id_in
from nonsuch.class_lists.class_list import ClassList
from nonsuch.class_lists.columns import PARTICIPANT
from nonsuch.class_lists.headers import phrases, words_of
from nonsuch.class_lists.rows import Entry
from nonsuch.text.csv_files import folded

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
    """Places of columns in Moodle's grading worksheet. The maximum follows the `grade`.

    `graded` is "Last modified (grade)", which the feedback follows. `handed_in` is "Last modified
    (submission)". `about` are the status and other columns before the grade.
    """

    about: list[int]
    grade: int
    handed_in: int | None
    graded: int

    def time(self, student: Entry) -> str:
        """When the student has handed in."""
        return "" if self.handed_in is None else student.cells[self.handed_in].strip("-")

    def lateness(self, student: Entry) -> str:
        """The duration in a status such as `Submitted for grading - 2 hours late - Graded`."""
        parts = (part for at in self.about for part in student.cells[at].split(" - ")[1:2])
        return next((e for e in parts if re.search(r"\d", e) and not re.search(_CLOCK, e)), "")


def worksheet_of(listed: ClassList) -> Worksheet | None:
    """The headers are in the lecturer's language, so the cells and their order decide.

    The order is that of `mod/assign/gradingtable.php`.
    """
    columns = [set(each) for each in zip(*(e.cells for e in listed.students), strict=True)]

    def has(place: int, form: str) -> bool:
        return all(re.fullmatch(form, cell.strip()) for cell in columns[place])

    dates = [at for at in range(len(columns)) if has(at, _DATE)]
    word = min(columns[0]).rstrip("0123456789")
    if not (dates and word[2:] and has(0, rf"{re.escape(word)}\d+")):
        return None
    for at in range(dates[-1] - 2, 2, -1):
        is_maximum = has(at, NUMBER) and has(at - 1, f"({NUMBER})?")
        is_scale = has(at, r".+(\n.+)+")
        if len(columns[at]) == 1 and (is_maximum or is_scale) and has(at + 1, r"[^\d-]\D*"):
            others = {*listed.places, *group_places(listed)}
            about = [each for each in range(at - 2, 0, -1) if each not in others]
            return Worksheet(
                about, at - 1, next((e for e in dates[:-1] if e > at), None), dates[-1]
            )
    return None


def system_of(listed: ClassList) -> System | None:
    """Moodle's export of grades counts as a plain list: its importer takes any columns."""
    titles = set(map(folded, listed.titles))
    if {"id", "section"} <= titles and titles & {"student", "sisloginid", "sisuserid"}:
        return System.CANVAS
    if titles & {"orgdefinedid", folded(END_OF_LINE)}:
        return System.BRIGHTSPACE
    has_participants = all(
        PARTICIPANT.fullmatch(cleaned(student.cells[0])) for student in listed.students
    )
    return System.MOODLE if has_participants or worksheet_of(listed) else None


def numbers_of(listed: ClassList) -> dict[Entry, str]:
    """The numbers that the list's system also writes into the names of submissions."""
    match system_of(listed):
        case System.CANVAS:
            place = [*map(folded, listed.titles)].index("id")
            return {student: id_in(cleaned(student.cells[place])) for student in listed.students}
        case System.MOODLE:
            return {each: re.sub(r"\D", "", each.cells[0]) for each in listed.students}
        case _:
            return {}


def group_places(listed: ClassList) -> list[int]:
    """The columns with a header such as `Group` or `Project teams`, but not `Group work (123)`."""
    words = ([e for e in words_of(title) if e != "name"] for title in listed.titles)
    return [place for place, each in enumerate(words) if _GROUP.intersection(each[-1:])]


def groups_of(listed: ClassList) -> list[tuple[str, tuple[Entry, ...]]]:
    """The name and the members of each group."""
    groups: dict[tuple[int, str], list[Entry]] = {}
    for place in group_places(listed):
        for student in listed.students:
            groups.setdefault((place, cleaned(student.cells[place])), []).append(student)
    return [(name, tuple(members)) for (_, name), members in groups.items() if name]
