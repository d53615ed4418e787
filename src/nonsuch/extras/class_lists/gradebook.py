"""The file with marks that a course system imports, for a contest and for homework.

It has no column but those that the system needs: Canvas makes an assignment of each other one. A
student without a mark has no row, because an empty cell deletes the mark that the system has.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.extras.class_lists.class_list import ClassList
from nonsuch.extras.class_lists.course_systems import (
    END_OF_LINE,
    NUMBER,
    System,
    system_of,
    worksheet_of,
)
from nonsuch.extras.class_lists.csv_files import fold_name, table_bytes
from nonsuch.extras.class_lists.rows import ListRow
from nonsuch.support.basics.numerals import real_numeral
from nonsuch.support.text.formatting import plural
from nonsuch.support.text.rows import escape_markup

GRADEBOOK = "gradebook.csv"

_POINTS_POSSIBLE = "Points Possible"
_POINTS_GRADE = " Points Grade"
_ADDED = re.compile(rf"^Assignment: (?=.*\(Real\)$)| \((Real|\d+)\)$|{_POINTS_GRADE}( <.*>)?$")
"""What Moodle, Canvas and Brightspace add to the name of an assignment."""

_EXCUSED = "EX"
_LIKE_FORMULA = re.compile(r"(?<=[,;|])\s*[-=+@][-=+@\s]*")


def plain_rows(
    columns: Sequence[str], title: str, marks: Iterable[tuple[Sequence[str], str]]
) -> list[Sequence[str]]:
    """The identifying `columns` and one assignment. `marks` has each student's cells and points."""
    return [(*columns, title), *((*cells, points) for cells, points in marks)]


def gradebook_bytes(rows: Iterable[Sequence[str]]) -> bytes:
    """The file is for programs, and always has commas and a decimal point.

    Canvas knows no tabs, and Moodle takes no decimal comma for a new grade item.
    """
    data = table_bytes(",", rows)
    bare = data.removeprefix(codecs.BOM_UTF8)  # Canvas compares the header `LastName` exactly.
    return bare if bare.startswith(b"LastName,FirstName,ID,") else data


class Grade(NamedTuple):
    """A student's points, and paragraphs of feedback."""

    points: float
    feedback: Sequence[str] = ()


class Gradebook:
    """The file for the system of a list, for an assignment with this `title`.

    If the list has the assignment and its maximum, the points are scaled from `points_max` to that.
    Raises `LocalError` if the title fits several columns.
    """

    def __init__(self, listed: ClassList, title: str, points_max: float) -> None:
        self._listed, self._points_max = listed, points_max
        self._system, self._sheet = system_of(listed), worksheet_of(listed)
        self._column = self._sheet.grade if self._sheet else _find_column(listed, title)
        self._title = title if self._column is None else listed.titles[self._column]
        self._maximum = None if self._column is None else self._column_points_max(self._column)

    def _column_points_max(self, index: int) -> float | None:
        if self._sheet:
            texts = [self._listed.students[0].cells[index + 1]]
        else:
            texts = re.findall(f"MaxPoints:({NUMBER})", self._title)
            rows = self._listed.rows
            texts += (row.cells[index] for row in rows if _POINTS_POSSIBLE in row.cells[0])
        # Canvas separates thousands: 1,000.00 or 1.000,00.
        return real_numeral(texts[0], decimal_comma=True) if texts else None

    @property
    def remarks(self) -> Iterator[str]:
        """What an import will do."""
        points = f"{self._points_max:g} points"
        if self._column is None:
            yield (
                f'It has a new assignment "{self._title}" with {points}. To fill an assignment of'
                " your list, add --assignment with its name."
            )
            return
        if self._maximum:
            yield f'It fills "{self._title}": {points} count as {self._maximum:g}.'
        elif self._sheet:
            yield "It has only feedback, because the assignment in Moodle has no points."
        else:
            yield f'It fills "{self._title}": check that this assignment has {points}.'
        old_marks = list(map(self._old_mark, self._listed.students))
        if count := sum(mark not in ("", "-", _EXCUSED) for mark in old_marks):
            yield f"The list has {plural(count, 'mark')} there, which an import may replace."
        if count := old_marks.count(_EXCUSED):
            yield f"It leaves out {plural(count, 'excused student')}."

    def _old_mark(self, student: ListRow) -> str:
        return "" if self._column is None else student.cells[self._column].strip()

    def file(self, grades: Mapping[ListRow, Grade]) -> bytes:
        """The content of the file."""
        if self._sheet:
            return gradebook_bytes(self._worksheet_rows(grades))
        titles, indices, title = self._listed.titles, self._listed.key_indices, self._title
        if self._system is System.BRIGHTSPACE:  # Its manual forbids names and mail addresses.
            wanted = "orgdefinedid", "username"
            indices = [at for at, text in enumerate(titles) if fold_name(text) in wanted]
            title += _POINTS_GRADE * (_POINTS_GRADE not in title)
        marks = [
            ([student.cells[at] for at in indices], self._format_mark(grade.points))
            for student, grade in grades.items()
            if self._old_mark(student) != _EXCUSED
        ]
        if self._system is System.CANVAS and self._column is None:
            cells = [_POINTS_POSSIBLE, *[""] * (len(indices) - 1)]
            marks.insert(0, (cells, self._format_mark(self._points_max)))
        rows = plain_rows([titles[at] for at in indices], title, marks)
        if self._system is System.BRIGHTSPACE:
            rows = [(*row, "#" if at else END_OF_LINE) for at, row in enumerate(rows)]
        return gradebook_bytes(rows).removeprefix(codecs.BOM_UTF8 if self._system else b"")

    def _worksheet_rows(self, grades: Mapping[ListRow, Grade]) -> Iterator[Sequence[str]]:
        """Moodle needs its own headers, and the time by which it protects a newer mark."""
        assert self._sheet is not None
        feedback = self._sheet.graded + 1
        yield (titles := self._listed.titles[: feedback + 1])
        for student, grade in grades.items():
            cells = [*student.cells[:feedback], "".join(map(_html_paragraph, grade.feedback))]
            if self._maximum:
                cells[self._sheet.grade] = self._format_mark(grade.points)
            yield cells[: len(titles)]

    def _format_mark(self, points: float) -> str:
        if self._maximum and self._points_max:  # Moodle skips a mark above the maximum.
            points = min(round(points / self._points_max * self._maximum, 2), self._maximum)
        return f"{points:.5f}".rstrip("0").removesuffix(".")


def _find_column(listed: ClassList, title: str) -> int | None:
    """The column of an assignment, by its whole header or its name."""
    others = {at: text for at, text in enumerate(listed.titles) if at not in listed.key_indices}
    wanted = title.strip().casefold()
    names = {at: (text.casefold(), _ADDED.sub("", text).casefold()) for at, text in others.items()}
    matches = [at for at in names if wanted in names[at]]
    if len(matches) > 1:
        headers = ", ".join(f'"{others[at]}"' for at in matches)
        raise LocalError(f"--assignment {title} matches several columns: give one of {headers}")
    return matches[0] if matches else None


def _html_paragraph(text: str) -> str:
    """Moodle shows feedback as HTML. As an entity, a sign begins no formula in a spreadsheet."""
    html = escape_markup(text)
    safe = _LIKE_FORMULA.sub(lambda match: "".join(f"&#{ord(sign)};" for sign in match[0]), html)
    return f"<p>{safe}</p>"
