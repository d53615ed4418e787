"""`nonsuch contest check`: compute the marks of a contest again, and compare its files."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Annotated

from nonsuch import LocalError
from nonsuch.cli import EXIT_NO
from nonsuch.cli.options import argument
from nonsuch.cli.terminal import output, printable
from nonsuch.errors import as_local_error
from nonsuch.extras.class_lists.csv_files import read_table_text
from nonsuch.extras.contest.chainfile import results_of
from nonsuch.extras.contest.cli import file_audit
from nonsuch.extras.contest.cli.marks_files import EARLIER, MARKS, back_up_mismatching, spares_in
from nonsuch.extras.contest.cli.marks_tables import (
    CHAIN,
    GRADEBOOK,
    JOURNAL,
    SCORES,
    chain_bytes,
    tables_of,
    title_of,
)
from nonsuch.extras.contest.marks import missing_names
from nonsuch.extras.contest.records import Answer, Enrolled, Roster, decode_record
from nonsuch.live.journal.backups import records_of
from nonsuch.support.system.durable_files import discard, write_common
from nonsuch.support.system.files import wait_until_free
from nonsuch.support.system.locks import claimed, open_locked
from nonsuch.support.text.formatting import plural


def check(folder: Annotated[Path, argument("FOLDER", "Folder of the contest, from --data")]) -> int:
    """Compute all marks again from chain.txt, and compare them with scores.csv and gradebook.csv.

    Each text is hashed again. If the contest was killed, its files are first completed from its
    journal. The exit code is 1 if a mark is wrong or missing.

    Example: nonsuch contest check week3
    """
    if not any((folder / name).exists() for name in (JOURNAL, CHAIN)):
        raise LocalError(f"{folder} has no contest: name the folder that --data had")
    records = _read_journal(folder / JOURNAL)
    journaled = [record for record in records if isinstance(record, Answer)]
    roster = next((record for record in reversed(records) if isinstance(record, Roster)), None)
    if records:
        _fill_files_from_journal(folder, records, journaled, roster)
    results = results_of(file_audit.read_answers(folder / CHAIN), CHAIN)
    scores = file_audit.read_scores(folder / SCORES)
    problems = [
        *file_audit.score_faults(scores, results.marks),
        *_locate_missing_answers(folder, journaled, results.answers),
    ]
    problems += file_audit.name_faults(scores, _enrolled_names(records))
    compared = SCORES
    if (folder / GRADEBOOK).exists() and roster is not None:
        compared += f" and {GRADEBOOK}"
        problems += file_audit.gradebook_faults(folder / GRADEBOOK, results.marks, roster)
        people = (record for record in records if isinstance(record, Enrolled))
        if missing := missing_names(results.marks, roster, people):
            output.print(printable(f"not on the last list, and so not in {GRADEBOOK}: {missing}"))
    elif (folder / GRADEBOOK).exists():
        output.print(f"{GRADEBOOK} is not checked: that needs the journal of a stopped contest")
    if records and (count := file_audit.count_missing(results.answers, journaled)):
        output.print(f"the journal lacks {plural(count, 'answer')} of {CHAIN}: it is not complete")
    for problem in problems:
        output.print(printable(problem))
    outside = sum(answer.outside for answer in results.answers)
    output.print(
        f"answers  {len(results.answers)}" + f", {outside} outside the marks" * (outside > 0)
    )
    output.print(f"blocks   {results.marks.tip.height}")
    output.print(f"people   {len({score.word for score in scores})}")
    output.print(f"checked  the points in {compared} against {CHAIN}")
    output.print("verdict  " + (f"{len(problems)} wrong" if problems else "all marks are right"))
    return EXIT_NO if problems else 0


def _read_journal(journal: Path) -> list[object]:
    """The records of a contest that has stopped. People may also check the files alone."""
    if not journal.exists():
        return []
    with as_local_error(f"cannot read {journal}"):
        try:
            with claimed(journal.resolve()), open_locked(journal):
                return list(map(decode_record, records_of(journal)))
        except BlockingIOError:
            output.print("the contest is running: its last answers may be missing")
            return []


def _enrolled_names(records: Sequence[object]) -> dict[str, str]:
    return {record.word: record.name for record in records if isinstance(record, Enrolled)}


def _fill_files_from_journal(
    folder: Path, records: Sequence[object], answers: Sequence[Answer], roster: Roster | None
) -> None:
    """Add to the files what only the journal has, since the contest was killed or one was open."""
    whole, written = chain_bytes(answers), file_audit.chain_text(folder / CHAIN)
    spares = spares_in(folder)
    if (written == whole and not spares) or not whole.startswith(written):
        return  # It is complete, or people have changed it.
    results = results_of(enumerate(answers, 1), JOURNAL)
    names = _enrolled_names(records)
    scores, title = folder / SCORES, title_of(folder.resolve().name)
    separator = file_audit.separator_of(read_table_text(scores) if scores.exists() else "")
    with as_local_error(f"cannot complete the files in {folder}"):
        for name in MARKS:
            wait_until_free(folder / name)
        back_up_mismatching(folder, answers, roster)
        for name, data in tables_of(results, names, roster, separator, title).items():
            write_common(folder / name, data)
        write_common(folder / CHAIN, whole)
    for spare in spares:
        discard(spare)
    output.print(f"completed from the journal: {CHAIN} and {SCORES}")


def _locate_missing_answers(
    folder: Path, journaled: Sequence[Answer], answers: Sequence[Answer]
) -> Iterator[str]:
    """Where answers are that `chain.txt` lacks."""
    if count := file_audit.count_missing(journaled, answers):
        yield f"{CHAIN} lacks {plural(count, 'answer')} of the journal: move it away, check again"
    for path in sorted(folder.glob(f"{EARLIER}*/{CHAIN}")):
        try:
            count = file_audit.count_missing(
                (answer for _, answer in file_audit.read_answers(path)), answers
            )
        except LocalError as error:
            output.print(printable(f"{path} is not checked: {error}"))
            continue
        if count:
            yield (
                f"{path} has {plural(count, 'answer')} that the marks here lack: correct the marks"
                " with that folder, and then move it elsewhere"
            )
