"""The checks of all submissions, several at a time, and the table that they give.

A cell has a number only if the student has earned it. So the points stay empty without a
submission, with two of them, if a step cannot tell, and if another file may be the work.
"""

from __future__ import annotations

import asyncio
import dataclasses
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import msgspec

from nonsuch.checking.results import CheckReport, Result, Verdict, heading
from nonsuch.extras.class_lists.class_list import ClassList
from nonsuch.extras.class_lists.course_systems import worksheet_of
from nonsuch.extras.class_lists.csv_files import SEPARATORS
from nonsuch.extras.class_lists.gradebook import Grade
from nonsuch.extras.class_lists.rows import ListRow
from nonsuch.extras.homework.marking.authors import AuthorFinder, Authors
from nonsuch.extras.homework.marking.submissions import Submission
from nonsuch.extras.homework.marking.workspace import Workspace
from nonsuch.extras.homework.runner import CheckOrder, check
from nonsuch.support.system import quoting

MISSING, SEVERAL, NOT_CHECKED = "no submission", "several submissions", "not checked"
"""The verdicts of rows without a report."""

RIVALS_SHOWN_MAX = 3

_ABOUT = ("submission", "note", "file", "handed in", "late")


class Mark(msgspec.Struct, frozen=True, kw_only=True):
    """A row of the table: a student, or a submission that is not one student's only one.

    `cells` are those of the list's identifying columns. `--json` prints these fields.
    """

    student: str
    cells: tuple[str, ...]
    verdict: str
    points: float | None = None
    submission: str = ""
    note: str = ""
    report: CheckReport | None = None
    file: str = ""
    handed_in: str = ""
    late: str = ""


class Marks(msgspec.Struct, frozen=True):
    """The check of a class. `columns` are the headers of the `cells` of each row."""

    role: str
    verdict: Verdict
    columns: tuple[str, ...]
    rows: Sequence[Mark]
    remarks: Sequence[str]


class Marking:
    """The submissions in a `root` folder, with the `reports` that are finished."""

    def __init__(
        self, order: CheckOrder, root: Path, uploads: Sequence[Submission], listed: ClassList | None
    ) -> None:
        self.order = order
        self.reports: dict[Submission, CheckReport] = {}
        self.separator = listed.separator if listed else SEPARATORS[0]
        self._listed = listed
        self._sheet = worksheet_of(listed) if listed else None
        finder = AuthorFinder(listed, root, uploads) if listed else None
        self._authors = {upload: finder.of(upload) if finder else Authors() for upload in uploads}
        self._handed_in = defaultdict[ListRow, list[Submission]](list)
        for submission in sorted(uploads, key=lambda submission: submission.is_stray):
            for student in self._authors[submission].students:
                if not (submission.is_stray and self._handed_in[student]):
                    self._handed_in[student].append(submission)
        self._with_row = {own[0] for own in self._handed_in.values() if len(own) == 1}
        self.ready = [submission for submission in uploads if submission.choice]
        self._notes = {upload: "; ".join(self._notes_about(upload)) for upload in uploads}

    def _notes_about(self, submission: Submission) -> Iterator[str]:
        students, doubt = self._authors[submission]
        if submission.problem:
            yield submission.problem
        if choice := submission.choice:
            yield from choice.notes
            if rivals := ", ".join([*dict.fromkeys(choice.rivals)][:RIVALS_SHOWN_MAX]):
                yield (
                    f"has {rivals} beside {submission.file}, so only full marks count: keep one"
                    " of them"
                )
        if doubt and not submission.is_stray:
            advice = (
                "check the list" if students else "give it the ID or name of a student or group"
            )
            yield f"{doubt}: {advice}"
        for student in students:
            if (count := len(self._handed_in[student])) > 1 and not submission.is_stray:
                yield f"is one of {count} submissions of {student.identity.name}: keep one of them"

    @property
    def remarks(self) -> list[str]:
        """What the lecturer should look at."""
        notes = [f"{submission.name} {note}" for submission, note in self._notes.items() if note]
        if self._listed is None:
            return notes
        named = (row for row in self._listed.left_out if row.name)
        left_out = (f"row {row.row} ({row.name}) is left out: {row.why}" for row in named)
        return [*(f"in the list, {text}" for text in (*left_out, *self._listed.remarks)), *notes]

    def title(self, submission: Submission) -> str:
        """The names of its students if they are sure, or else its own."""
        students = self._authors[submission].students if submission in self._with_row else ()
        return ", ".join(student.identity.name for student in students) or submission.name

    async def run(
        self, workspace: Workspace, jobs: int, on_checked: Callable[[Submission], object]
    ) -> None:
        """Check the `ready` submissions, `jobs` at a time, and pass each to `on_checked`."""
        waiting = iter(self.ready)

        async def work() -> None:
            for submission in waiting:
                self.reports[submission] = await self._check_submission(submission, workspace)
                on_checked(submission)

        tasks = [asyncio.create_task(work()) for _ in range(min(jobs, len(self.ready)))]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_EXCEPTION)
        finally:
            for task in tasks:
                task.cancel()
            ends = await asyncio.gather(*tasks, return_exceptions=True)
        for end in ends:
            if isinstance(end, Exception):
                raise end

    async def _check_submission(self, submission: Submission, workspace: Workspace) -> CheckReport:
        async with workspace.copy_of(submission) as copy:
            if copy.choice:
                folder, command = copy.choice.folder, copy.command
                order = dataclasses.replace(self.order, folder=folder, command=command)
                report = await check(order)
            else:
                submission.problem = copy.problem
                self._notes[submission] = "; ".join(self._notes_about(submission))
                report = _unchecked_report(self.order, f"The submission {copy.problem}.")
        time, late = self._time_and_lateness(submission)
        return msgspec.structs.replace(
            report, student=self.title(submission), file=submission.file, handed_in=time, late=late
        )

    def _time_and_lateness(self, submission: Submission) -> tuple[str, str]:
        label, students = submission.label, self._authors[submission].students
        if self._sheet and students:
            return self._sheet.time(students[0]), min(map(self._sheet.lateness, students))
        return label.sortable_time or label.time, "late" * label.is_late

    def is_sure(self, submission: Submission) -> bool:
        """Whether it is checked, and cannot deserve more points."""
        report, choice = self.reports.get(submission), submission.choice
        return bool(report and choice and not report.is_open and choice.is_confirmed(report))

    def points_text(self, submission: Submission) -> str:
        """`3 of 7 points`, or `at least 3 of 7 points`."""
        report, least = self.reports[submission], "" if self.is_sure(submission) else "at least "
        return f"{least}{report.points:g} of {report.points_max:g} points"

    @property
    def grades(self) -> dict[ListRow, Grade]:
        """The students who have a mark."""
        students = self._listed.students if self._listed else ()
        return {
            student: Grade(row.points, _feedback_lines(row.report))
            for student, row in zip(students, self.marks.rows, strict=False)
            if row.report and row.points is not None
        }

    @property
    def marks(self) -> Marks:
        """The students in the order of the list, and then the other submissions."""
        listed = self._listed
        columns = listed.identifying(listed.titles) if listed else ("folder",)
        rows: list[Mark] = []
        if listed:
            rows += (
                self._student_row(row, listed.identifying(row.cells)) for row in listed.students
            )
        others = [upload for upload in self._authors if upload not in self._with_row]
        others = [upload for upload in others if not upload.is_stray]
        for upload in others:
            cells = ("",) * len(columns) if listed else (upload.name,)
            rows.append(self._submission_row(upload, "", cells))
        verdicts = {row.verdict for row in rows}
        if Verdict.WRONG in verdicts:
            verdict = Verdict.WRONG
        elif verdicts - {Verdict.RIGHT, MISSING} or (listed and others):
            verdict = Verdict.CANNOT_TELL
        else:
            verdict = Verdict.RIGHT
        return Marks(self.order.name, verdict, columns, rows, self.remarks)

    def _student_row(self, student: ListRow, cells: tuple[str, ...]) -> Mark:
        name, own = student.identity.name, self._handed_in.get(student, [])
        if len(own) == 1:
            mark = self._submission_row(own[0], name, cells)
            # One member of a group may have an extension.
            late = self._sheet.lateness(student) if self._sheet else mark.late
            return msgspec.structs.replace(mark, late=late)
        note = ", ".join(submission.name for submission in own)
        return Mark(student=name, cells=cells, verdict=SEVERAL if own else MISSING, note=note)

    def _submission_row(self, submission: Submission, student: str, cells: tuple[str, ...]) -> Mark:
        report, note = self.reports.get(submission), self._notes[submission]
        points = report.points if report and self.is_sure(submission) else None
        if step := report and report.first_ending:
            note = "; ".join(filter(None, (f"{step.ending}: {step.error}", note)))
        if report and points is None:
            note = "; ".join(filter(None, (f"has {self.points_text(submission)}", note)))
        time, late = self._time_and_lateness(submission)
        return Mark(
            student=student,
            cells=cells,
            verdict=report.verdict if report else NOT_CHECKED,
            points=points,
            submission=submission.name,
            note=note,
            report=report,
            file=submission.file,
            handed_in=time,
            late=late,
        )

    def table(self) -> list[Sequence[str]]:
        """The header and the rows, as text."""
        marks, steps = self.marks, [step.name for step in self.order.steps]
        rows: list[Sequence[str]] = [(*marks.columns, "verdict", "points", *steps, *_ABOUT)]
        for row in marks.rows:
            results = map(self._step_cell, row.report.steps) if row.report else [""] * len(steps)
            points = "" if row.points is None else self._format_points(row.points)
            about = row.submission, row.note, row.file, row.handed_in, row.late
            rows.append((*row.cells, row.verdict, points, *results, *about))
        return rows

    def _step_cell(self, result: Result) -> str:
        is_judged = result.verdict not in (Verdict.CANNOT_TELL, Verdict.SKIPPED)
        has_points = result.is_required and is_judged
        return self._format_points(result.points) if has_points else result.verdict

    def _format_points(self, points: float) -> str:
        """If Excel separates cells by semicolons, it takes 1.2 for a day, and 1,2 for a number."""
        return f"{points:g}".replace(".", "," if self.separator == ";" else ".")


def _unchecked_report(order: CheckOrder, why: str) -> CheckReport:
    """The report of a program that could not be copied, and so has not run."""
    steps = tuple(
        Result(
            step=step.name,
            verdict=Verdict.CANNOT_TELL,
            claim=step.claim,
            text=why,
            is_required=order.requires(step),
            points_max=order.weight(step),
        )
        for step in order.steps
    )
    points_max = sum(step.points_max for step in steps)
    command = quoting.join(order.command)
    return CheckReport(order.name, command, Verdict.CANNOT_TELL, 0, points_max, 0, steps)


def _feedback_lines(report: CheckReport) -> list[str]:
    findings = (f"{step.step} ({step.verdict}): {step.text}" for step in report.steps if step.text)
    return [f"{report.points:g} of {report.points_max:g} points", *findings, *heading(report)]
