"""`nonsuch contest check`: compute the marks of a contest again, and compare them with its file."""

from __future__ import annotations

import csv
import io
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Annotated, TypeAlias

from nonsuch import LocalError
from nonsuch.cli import EXIT_NO
from nonsuch.cli.options import argument
from nonsuch.cli.terminal import output, printable
from nonsuch.live.files import write_common
from nonsuch.live.journal.backups import back_up
from nonsuch.live.journal.file import locked
from nonsuch.networks.contest.chainfile import COLUMNS, answers_of, results_of, with_header
from nonsuch.networks.contest.cli.marks import (
    CHAIN,
    JOURNAL,
    SCORE_COLUMNS,
    SCORES,
    chain_bytes,
    score_bytes,
    score_rows,
)
from nonsuch.networks.contest.marks import TASKS
from nonsuch.networks.contest.records import Answer, Enrolled, decode_record
from nonsuch.text.encodings import read_text
from nonsuch.text.tables import SEPARATORS, folded, read_table, read_table_text

CHAIN_BYTES_MAX = 2**27
"""More than twice as much as all answers that a contest keeps."""

NOTHING = ("0",) * (1 + len(TASKS))
"""The points of a person who has none: all together, and those of each task."""

Rows: TypeAlias = Mapping[tuple[str, str], tuple[str, tuple[str, ...]]]
"""Names and points, by round and name in blocks."""


def check(
    folder: Annotated[Path, argument("FOLDER", "Folder of the contest, from --data")],
) -> int:
    """Compute all marks again from chain.txt, and compare them with scores.csv.

    Each text is hashed again. If the contest was killed, its files are first completed from its
    journal. The exit code is 1 if a row of scores.csv is wrong.

    Example: nonsuch contest check week3
    """
    if not any((folder / name).exists() for name in (JOURNAL, CHAIN)):
        raise LocalError(f"{folder} has no contest: name the folder that --data had")
    _complete(folder)
    marks = results_of(answers_of(_chain_rows(folder / CHAIN), CHAIN), CHAIN).marks
    found = _scores_of(folder / SCORES)
    names = {word: name for (_, word), (name, _) in found.items()}
    missing = {word for people in marks.rounds.values() for word in people} - names.keys()
    # A person without answers in a round has no points there.
    right = {key: (name, NOTHING) for key, (name, _) in found.items()}
    for row in score_rows(marks, {**names, **{word: word for word in missing}})[1:]:
        right[row[0], row[3]] = row[2], tuple(row[4:])
    problems = list(_differences(found, right))
    for problem in problems:
        output.print(printable(problem))
    output.print(f"answers  {len(marks.answers)}")
    output.print(f"blocks   {marks.tip.height}")
    output.print(f"people   {len(names)}")
    output.print("verdict  " + (f"{len(problems)} wrong" if problems else "all marks are right"))
    return EXIT_NO if problems else 0


def _differences(found: Rows, right: Rows) -> Iterator[str]:
    titles = ("points", *TASKS.values())
    for (round_, word), (name, points) in right.items():
        where = f"{name}, round {round_}"
        if (round_, word) not in found:
            if float(points[0]):
                yield f"{where}: {SCORES} has no row, and {CHAIN} has {points[0]} points"
            continue
        for title, one, other in zip(titles, found[round_, word][1], points, strict=True):
            if _number(one) != float(other):
                yield f"{where}: {SCORES} has {one or 'nothing'} for {title}, {CHAIN} has {other}"


def _number(cell: str) -> float | None:
    """The number in a cell. Some spreadsheets write a comma as the decimal point."""
    try:
        return float(cell.replace(",", "."))
    except ValueError:
        return None


def _complete(folder: Path) -> None:
    """Add to the files what only the journal has, since the contest was killed."""
    journal, path = folder / JOURNAL, folder / CHAIN
    if not journal.exists():
        return  # People may check the two files alone.
    try:
        with locked(journal), tempfile.TemporaryDirectory() as place:
            contents = back_up(journal, Path(place) / "copy")
    except BlockingIOError:
        output.print("the contest is running: its last answers may be missing")
        return
    found = [decode_record(each) for each in contents.records]
    answers = [each for each in found if isinstance(each, Answer)]
    whole, written = chain_bytes(answers), with_header(_chain_text(path)) if path.exists() else b""
    if written == whole or not whole.startswith(written):
        return  # It is complete, or people have changed it.
    marks = results_of(enumerate(answers, 1), JOURNAL).marks
    names = {each.word: each.name for each in found if isinstance(each, Enrolled)}
    scores = folder / SCORES
    separator = _separator_of(read_table_text(scores) if scores.exists() else "")
    write_common(scores, score_bytes(marks, names, separator))
    write_common(path, whole)
    output.print(f"completed from the journal: {CHAIN} and {SCORES}")


def _chain_text(path: Path) -> bytes:
    """The file `chain.txt` as the contest has written it, also after an editor or git has."""
    try:
        return read_text(path, CHAIN_BYTES_MAX).encode()
    except LocalError:  # A kill may have cut it in the middle of a character.
        return path.read_bytes()


def _separator_of(text: str) -> str:
    """The separator of a table, from the names of its columns."""
    return max(SEPARATORS, key=text.partition("\n")[0].count)


def _chain_rows(path: Path) -> Iterator[dict[str, str]]:
    """The rows of `chain.txt`, also if a spreadsheet has saved it with other separators."""
    text = read_text(path, CHAIN_BYTES_MAX)
    rows = csv.reader(io.StringIO(text), delimiter=_separator_of(text))
    try:
        names = [each.strip().lower() for each in next(rows, [])]
        if not set(COLUMNS) <= set(names):
            raise LocalError(f"{path} does not begin with the columns {', '.join(COLUMNS)}")
        yield from (dict(zip(names, row, strict=False)) for row in rows if any(row))
    except csv.Error as error:
        advice = "take the file as the contest has written it"
        raise LocalError(f"cannot read {path} at line {rows.line_num}: {error}; {advice}") from None


def _scores_of(path: Path) -> Rows:
    """The rows of `scores.csv`."""
    known = [folded(each) for each in SCORE_COLUMNS]
    table = read_table(path, known)
    places = {folded(name): place for place, name in enumerate(table.columns)}
    if missing := [name for name in SCORE_COLUMNS if folded(name) not in places]:
        raise LocalError(f"{path} has no column {missing[0]!r}: take the file of the contest")
    rows = ([row.cells[places[each]].strip() for each in known] for row in table.rows)
    return {(row[0], row[3]): (row[2], tuple(row[4:])) for row in rows}
