"""`nonsuch check --submissions`: a line for each student, the table of marks, and the reports."""

from __future__ import annotations

import itertools
import os
import re
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

import msgspec

from nonsuch import LocalError
from nonsuch.checking.marking.folders import Submission, submissions_in
from nonsuch.checking.marking.marks import Marking, points_text
from nonsuch.checking.page import page_of
from nonsuch.checking.program import swept
from nonsuch.checking.results import VERDICT_WIDTH, Verdict
from nonsuch.checking.running import Order
from nonsuch.cli.terminal import errors, output, print_result, printable
from nonsuch.errors import os_errors_told
from nonsuch.live.run import run_until_signal
from nonsuch.search.machine import default_threads
from nonsuch.system.files import MOMENT_SECONDS, InUse, is_in_use
from nonsuch.system.storing import write_common, write_result
from nonsuch.text.lists.columns import Chosen
from nonsuch.text.lists.reading import read_list
from nonsuch.text.rows import aligned
from nonsuch.text.tables import table_bytes
from nonsuch.text.words import plural

TABLE = "marks.csv"
REPORTS = "reports"

STEM_BYTES_MAX = 200
"""File systems allow 255 for a name."""

_DEVICE = re.compile(r"(con|prn|aux|nul|(com|lpt)[\d¹²³])(\.|$)", re.IGNORECASE)
"""Names that no file can have on Windows, with any ending. A folder may be copied there."""


def check_class(
    order: Order,
    root: Path,
    students: Path | None,
    chosen: Chosen,
    *,
    jobs: int | None,
    out: Path | None,
    json: bool,
) -> tuple[Verdict, int]:
    """Check all submissions. Returns the worst verdict, and the signal that has ended it or 0."""
    listed = None if students is None else read_list(students, chosen)
    ours = [] if students is None else [students]
    ours += () if out is None else (out, out / TABLE, out / REPORTS)
    marking = Marking(order, root, submissions_in(root, order.command, ours), listed)
    files = None if out is None else _Files(marking, out, students)
    jobs = 1 if order.fixed_ports else jobs or default_threads()
    pace = f"{min(jobs, len(marking.ready))} at a time"
    if order.fixed_ports:
        pace = f"one after the other, because each program uses port {order.fixed_ports[0]}"
    for line in (*marking.remarks, f"checking {plural(len(marking.ready), 'submission')}, {pace}"):
        errors.print(f"nonsuch: {printable(line)}")

    def tell(submission: Submission) -> None:
        if files is not None:
            files.keep(submission)
        if not json:
            output.print(printable(_line(marking, submission)))

    try:
        with swept():
            stopped_by = run_until_signal(lambda: marking.run(jobs, tell))
    finally:
        table = None if files is None else files.finish()
    marks = marking.marks
    print_result(marks, lambda: _summarise(marking, table), json=json)
    return marks.verdict, stopped_by


class _Files:
    """The folder of `--out`. It is written after each submission, so any end keeps the results."""

    def __init__(self, marking: Marking, out: Path, students: Path | None) -> None:
        self._marking, self._table, self._reports = marking, out / TABLE, out / REPORTS
        self._stems = dict(zip(marking.ready, _stems(marking.ready), strict=True))
        self._waiting: dict[Path, bytes] = {}
        """What could not be written, because its file is open in another program."""
        with os_errors_told(f"cannot write to {out}"):
            if students is not None and self._table.exists() and self._table.samefile(students):
                raise LocalError(f"--out {out} would overwrite {students}: name another folder")
            self._reports.mkdir(parents=True, exist_ok=True)

    def keep(self, submission: Submission) -> None:
        """Write the reports of a submission, and the table."""
        marking, stem = self._marking, self._stems[submission]
        report = marking.reports[submission]
        for path, data in {
            self._reports / f"{stem}.html": page_of(report).encode(errors="replace"),
            self._reports / f"{stem}.json": msgspec.json.encode(report),
            self._table: table_bytes(marking.separator, marking.table()),
        }.items():
            self._waiting.pop(path, None)
            with os_errors_told(f"cannot write {path}"):
                try:
                    if is_in_use(path):  # Waiting would hold up the other checks.
                        raise InUse(path)
                    write_common(path, data, MOMENT_SECONDS)
                except InUse:
                    self._waiting[path] = data

    def finish(self) -> Path:
        """Write what has waited. Returns the file that has the table."""
        places = {}
        for path, data in self._waiting.items():
            with os_errors_told(f"cannot write {path}"):
                places[path] = write_result(path, data)
        return places.get(self._table, self._table)


def _stems(submissions: Iterable[Submission]) -> Iterable[str]:
    """A name for the files of each, which is safe in a shell and differs in more than capitals."""
    taken: set[str] = set()
    for each in submissions:
        safe = re.sub(r"[^\w.@-]+", "_", each.name).strip("._-") or "submission"
        safe = f"_{safe}" if _DEVICE.match(safe) else safe
        safe = safe.encode()[:STEM_BYTES_MAX].decode(errors="ignore")
        stems = itertools.chain([safe], (f"{safe}-{number}" for number in itertools.count(2)))
        stem = next(stem for stem in stems if stem.casefold() not in taken)
        taken.add(stem.casefold())
        yield os.fsdecode(stem.encode())  # The locale may know only ASCII.


def _line(marking: Marking, submission: Submission) -> str:
    report, total = marking.reports[submission], str(len(marking.ready))
    steps = [each.step for each in report.steps if each.is_required and each.is_finding]
    return (
        f"{len(marking.reports):{len(total)}}/{total}  {report.verdict:{VERDICT_WIDTH}}"
        f"{marking.title(submission)}: {points_text(report)}"
    ) + (f"; see {', '.join(steps)}" if steps else "")


def _summarise(marking: Marking, table: Path | None) -> None:
    if table is None:
        output.print(f"\n{aligned([row[:-1] for row in marking.table()])}")
    marks = marking.marks
    counts = Counter(each.verdict for each in marks.rows)
    told = ", ".join(f"{count} {verdict}" for verdict, count in counts.most_common())
    output.print(f"\n{plural(len(marks.rows), 'row')}: {told}.")
    if marks.remarks:
        output.print(f"Read the {plural(len(marks.remarks), 'remark')} at the beginning.")
    if table is None:
        output.print("Add --out FOLDER to get the table as a file, and a report for each student.")
    elif marking.reports:
        reports = table.with_name(REPORTS)
        output.print(printable(f"The table is {table}; the reports are in {reports}."))
