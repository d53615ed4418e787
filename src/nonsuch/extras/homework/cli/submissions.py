"""`nonsuch check --submissions`: a line for each student, the table of marks, and the reports."""

from __future__ import annotations

import itertools
import os
import re
import unicodedata
from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import closing
from pathlib import Path

import msgspec

from nonsuch import LocalError
from nonsuch.checking.program import sweeping_on_exit
from nonsuch.checking.results import VERDICT_WIDTH, Ending, Verdict
from nonsuch.checking.shared_resources import STEP_FILES
from nonsuch.cli.terminal import errors, output, print_result, printable
from nonsuch.errors import as_local_error
from nonsuch.extras.class_lists.cells import is_mark
from nonsuch.extras.class_lists.class_list import read_list
from nonsuch.extras.class_lists.columns import Chosen
from nonsuch.extras.class_lists.csv_files import table_bytes
from nonsuch.extras.class_lists.gradebook import GRADEBOOK, Gradebook
from nonsuch.extras.homework.html_report import page_of
from nonsuch.extras.homework.marking.download import open_download
from nonsuch.extras.homework.marking.marks import MISSING, Mark, Marking
from nonsuch.extras.homework.marking.safe_copy import safe_name
from nonsuch.extras.homework.marking.submissions import Submission, submissions_in
from nonsuch.extras.homework.marking.workspace import Workspace
from nonsuch.extras.homework.runner import CheckOrder
from nonsuch.live.data_folders import temporary_folder
from nonsuch.live.run import run_until_signal
from nonsuch.search.machine import default_threads
from nonsuch.support.system.durable_files import write_common, write_result
from nonsuch.support.system.files import MOMENT_SECONDS, InUse, is_in_use
from nonsuch.support.system.open_files import count_with_files, files_advice
from nonsuch.support.text.formatting import plural
from nonsuch.support.text.rows import align_columns

TABLE = "marks.csv"
REPORTS = "reports"
NEW_GRADEBOOK = "gradebook-new.csv"
"""Its name if the list of students has the usual one."""

STEM_BYTES_MAX = 200
"""File systems allow 255 for a name."""

_ENDINGS = {
    Ending.AT_START: "Died at the start; check whether a newer Python, Java or Node.js is needed:",
    Ending.CRASH: "Crashed later:",
    Ending.LIMIT: "Stopped at a limit:",
}


def check_class(
    order: CheckOrder,
    path: Path,
    students: Path | None,
    chosen: Chosen,
    *,
    jobs: int | None,
    out: Path | None,
    json: bool,
    assignment: str | None = None,
) -> tuple[Verdict, int]:
    """Check all submissions. Returns the worst verdict, and the signal that has ended it or 0."""
    listed = None if students is None else read_list(students, chosen)
    ours = [] if students is None else [students]
    if out is not None:
        ours += out, *(out / name for name in (TABLE, GRADEBOOK, NEW_GRADEBOOK, REPORTS))
    title, points_max = assignment or f"Homework {order.name}", sum(map(order.weight, order.steps))
    gradebook = Gradebook(listed, title, points_max) if listed else None
    with temporary_folder() as work:
        download = open_download(path, work)
        submissions = submissions_in(download, order.command, ours, listed)
        marking = Marking(order, download.root, submissions, listed)
        files = None if out is None else _OutputFolder(marking, out, students, gradebook)
        try:
            with closing(Workspace(download, submissions, order.command, ours)) as workspace:
                stopped_by = _check_submissions(marking, workspace, files, jobs, json=json)
        finally:
            table = None if files is None else files.finish()
    marks = marking.marks
    print_result(
        marks, lambda: _print_summary(marking, table, files.advice() if files else ""), json=json
    )
    return marks.verdict, stopped_by


def _check_submissions(
    marking: Marking,
    workspace: Workspace,
    files: _OutputFolder | None,
    jobs: int | None,
    *,
    json: bool,
) -> int:
    order = marking.order
    wanted = min(1 if order.fixed_ports else jobs or default_threads(), len(marking.ready))
    jobs = count_with_files(wanted, STEP_FILES * order.role.together)
    pace = f"{jobs} at a time" + (f" and not {wanted}; {files_advice()}" if jobs < wanted else "")
    if order.fixed_ports:
        pace = f"one after the other, because each program uses port {order.fixed_ports[0]}"
    remarks = *marking.remarks, *workspace.remarks
    for line in (*remarks, f"checking {plural(len(marking.ready), 'submission')}, {pace}"):
        errors.print(f"nonsuch: {printable(line)}")

    def on_checked(submission: Submission) -> None:
        if files is not None:
            files.save_reports(submission)
        if not json:
            output.print(printable(_progress_line(marking, submission)))

    with sweeping_on_exit():
        return run_until_signal(lambda: marking.run(workspace, jobs, on_checked))


class _OutputFolder:
    """The folder of `--out`. It is written after each submission, so any end keeps the results."""

    def __init__(
        self, marking: Marking, out: Path, students: Path | None, gradebook: Gradebook | None = None
    ) -> None:
        self._marking, self._table, self._reports = marking, out / TABLE, out / REPORTS
        self._gradebook, self._grades = gradebook, out / GRADEBOOK
        self._stems = dict(zip(marking.ready, _unique_file_stems(marking.ready), strict=True))
        self._waiting: dict[Path, bytes] = {}
        """What could not be written, because its file is open in another program."""
        with as_local_error(f"cannot write to {out}"):
            if students and self._grades.exists() and self._grades.samefile(students):
                self._grades = out / NEW_GRADEBOOK
            if students and self._table.exists() and self._table.samefile(students):
                raise LocalError(f"--out {out} would overwrite {students}: name another folder")
            self._reports.mkdir(parents=True, exist_ok=True)

    def save_reports(self, submission: Submission) -> None:
        """Write the reports of a submission, and the tables."""
        marking, stem = self._marking, self._stems[submission]
        report = marking.reports[submission]
        contents = {
            self._reports / f"{stem}.html": page_of(report).encode(errors="replace"),
            self._reports / f"{stem}.json": msgspec.json.encode(report),
            self._table: table_bytes(marking.separator, marking.table()),
        }
        if self._gradebook:
            contents[self._grades] = self._gradebook.file(marking.grades)
        for path, data in contents.items():
            self._waiting.pop(path, None)
            with as_local_error(f"cannot write {path}"):
                try:
                    if is_in_use(path):  # Waiting would hold up the other checks.
                        raise InUse(path)
                    write_common(path, data, MOMENT_SECONDS)
                except InUse:
                    self._waiting[path] = data

    def finish(self) -> Path:
        """Write what has waited. Returns the file that has the table."""
        written = {}
        for path, data in self._waiting.items():
            with as_local_error(f"cannot write {path}"):
                written[path] = write_result(path, data)
        self._grades = written.get(self._grades, self._grades)
        return written.get(self._table, self._table)

    def advice(self) -> str:
        """What to import into the course system, if there is a list."""
        if self._gradebook is None:
            return ""
        marks = plural(len(self._marking.grades), "mark")
        return " ".join([f"To hand back {marks}, import {self._grades}.", *self._gradebook.remarks])


def _unique_file_stems(submissions: Iterable[Submission]) -> Iterable[str]:
    """A name for the files of each, which is safe in a shell and differs in more than capitals."""
    taken: set[str] = set()
    for submission in submissions:
        name = unicodedata.normalize("NFC", submission.name)
        marks = "".join(filter(is_mark, name))
        safe = re.sub(rf"[^\w{marks}.@-]+", "_", name).strip("._-") or "submission"
        safe = safe_name(safe).encode()[:STEM_BYTES_MAX].decode(errors="ignore")
        stems = itertools.chain([safe], (f"{safe}-{number}" for number in itertools.count(2)))
        stem = next(stem for stem in stems if stem.casefold() not in taken)
        taken.add(stem.casefold())
        yield os.fsdecode(stem.encode())  # The locale may know only ASCII.


def _progress_line(marking: Marking, submission: Submission) -> str:
    report, total = marking.reports[submission], str(len(marking.ready))
    steps = [step.step for step in report.steps if step.is_required and step.is_finding]
    about = ", ".join(filter(None, (report.file, report.late or submission.label.sortable_time)))
    return (
        f"{len(marking.reports):{len(total)}}/{total}  {report.verdict:{VERDICT_WIDTH}}"
        f"{report.student} ({about}): {marking.points_text(submission)}"
    ) + (f"; see {', '.join(steps)}" if steps else "")


def _notes_for_teacher(rows: Sequence[Mark]) -> Iterable[str]:
    kinds = {
        "Handed in, but without a mark": [
            row for row in rows if row.points is None and row.verdict != MISSING
        ],
        "In no student's row": [row for row in rows if not (row.student or any(row.cells))],
        "Late, with no points taken off": [row for row in rows if row.late],
    }
    for what, matching in kinds.items():
        if matching:
            yield f"{what}: {'; '.join(row.student or row.submission for row in matching)}."
    steps = [(row, step) for row in rows if (step := row.report and row.report.first_ending)]
    for ending, title in _ENDINGS.items():
        lines = [
            f"  {row.student or row.submission}: {step.error}"
            for row, step in steps
            if step.ending is ending
        ]
        yield from [title, *lines] if lines else ()


def _print_summary(marking: Marking, table: Path | None, advice: str) -> None:
    if table is None:
        rows = marking.table()
        output.print(f"\n{align_columns([row[: rows[0].index('note')] for row in rows])}")
    marks = marking.marks
    counts = Counter(row.verdict for row in marks.rows)
    tally = ", ".join(f"{count} {verdict}" for verdict, count in counts.most_common())
    output.print(f"\n{plural(len(marks.rows), 'row')}: {tally}.")
    for line in _notes_for_teacher(marks.rows):
        output.print(printable(line))
    if marks.remarks:
        output.print(f"Read the {plural(len(marks.remarks), 'remark')} at the beginning.")
    if table is None:
        output.print("Add --out FOLDER to get the table as a file, and a report for each student.")
    elif marking.reports:
        reports = table.with_name(REPORTS)
        output.print(printable(f"The table is {table}; the reports are in {reports}."))
        if advice:
            output.print(printable(advice))
