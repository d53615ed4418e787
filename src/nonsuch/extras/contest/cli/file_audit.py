"""The files of a contest read back, also after other programs have saved them, and their faults."""

from __future__ import annotations

import contextlib
import csv
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from nonsuch import LocalError
from nonsuch.extras.class_lists.cells import cleaned
from nonsuch.extras.class_lists.csv_files import (
    SEPARATORS,
    fold_name,
    lines_in,
    read_table,
    too_large_error,
)
from nonsuch.extras.contest.chainfile import COLUMNS, answers_of, with_header
from nonsuch.extras.contest.cli.marks_tables import (
    CHAIN,
    GRADEBOOK,
    SCORE_COLUMNS,
    SCORES,
    TASK,
    gradebook_rows,
    score_rows,
    title_of,
)
from nonsuch.extras.contest.marks import START, TASKS, Marks
from nonsuch.extras.contest.records import Answer, Roster, Stage
from nonsuch.support.basics.numerals import real_numeral
from nonsuch.support.text.encodings import decode_text, read_bytes, read_text

CHAIN_BYTES_MAX = 2**28
"""More than all answers that a contest keeps."""

LINE_CHARACTERS_MAX = 2**20
"""A line of `chain.txt` has one answer, of at most 1,000 bytes."""

TASK_BYTES_MAX = 1000
_TASK = re.compile(r"round (\d{1,3}), task ([1-4])(, finished)?")

_TOTAL = title_of("")
"""The beginning of the last header in the gradebook: its folder may have been renamed."""

NOTHING = ("0",) * (1 + len(TASKS))
"""The points of a person who has none: all together, and those of each task."""


class Score(NamedTuple):
    """A row of `scores.csv`. `word` is the person's name in blocks."""

    round: str
    name: str
    word: str
    points: tuple[str, ...]


# chain.txt


def chain_text(path: Path) -> bytes:
    """The file as the contest writes it, also after an editor or git has; empty without one."""
    if not path.exists():
        return b""
    content = read_bytes(path, CHAIN_BYTES_MAX)
    try:
        return with_header(decode_text(content, str(path)).encode())
    except LocalError:  # A kill may have cut it in the middle of a character.
        return content


def read_answers(path: Path) -> list[tuple[int, Answer]]:
    """The answers of the file, with the numbers of their lines. Raises `LocalError`."""
    return list(answers_of(_read_chain_rows(path), path.name))


def _read_chain_rows(path: Path) -> Iterator[dict[str, str]]:
    """The rows, also if a spreadsheet has saved them with other separators."""
    text = read_text(path, CHAIN_BYTES_MAX)
    if max(map(len, lines_in(text)), default=0) > LINE_CHARACTERS_MAX:
        raise too_large_error(str(path), LINE_CHARACTERS_MAX, "characters in one line")
    rows = csv.reader(lines_in(text), delimiter=separator_of(text))
    try:
        names = [name.strip().lower() for name in next(rows, [])]
        if not set(COLUMNS) <= set(names):
            raise LocalError(f"{path} does not begin with the columns {', '.join(COLUMNS)}")
        yield from (dict(zip(names, row, strict=False)) for row in rows if any(row))
    except csv.Error as error:
        advice = "use the file as the contest has written it"
        raise LocalError(f"cannot read {path} at line {rows.line_num}: {error}; {advice}") from None


def separator_of(text: str) -> str:
    """The separator of a table, from the names of its columns."""
    return max(SEPARATORS, key=text.partition("\n")[0].count)


def count_missing(wanted: Iterable[Answer], there: Iterable[Answer]) -> int:
    """How many of the `wanted` answers of players are not `there`."""
    texts = {answer.text for answer in wanted if answer.task != START}
    return len(texts - {answer.text for answer in there})


def read_task(folder: Path) -> Stage | None:
    """What `task.txt` says; None if it is missing or invalid."""
    with contextlib.suppress(LocalError):
        if match := _TASK.fullmatch(read_text(folder / TASK, TASK_BYTES_MAX).strip()):
            return Stage(int(match[1]), int(match[2]), finished=bool(match[3]))
    return None


# The tables.


def read_scores(path: Path) -> list[Score]:
    """The rows of `scores.csv`. Raises `LocalError`."""
    return list(map(_parse_score_row, _read_columns(path, SCORE_COLUMNS)))


def _parse_score_row(row: Sequence[str]) -> Score:
    return Score(row[0].removesuffix(".0"), row[2], row[3], tuple(row[4:]))


def _read_columns(path: Path, columns: Sequence[str]) -> list[list[str]]:
    table = read_table(path, [fold_name(name) for name in columns])
    titles = [fold_name(name) for name in table.columns]
    wanted, total = set(map(fold_name, columns)), fold_name(_TOTAL)
    titles = [total if name not in wanted and name.startswith(total) else name for name in titles]
    if missing := [name for name in columns if fold_name(name) not in titles]:
        raise LocalError(f"{path} has no column {missing[0]!r}: use the file of the contest")
    indices = [titles.index(fold_name(name)) for name in columns]
    return [[row.cells[index].strip() for index in indices] for row in table.rows]


def score_faults(scores: Sequence[Score], marks: Marks) -> Iterator[str]:
    """What `scores.csv` says that does not follow from these marks."""
    names = {word: word for people in marks.rounds.values() for word in people}
    names |= {score.word: score.name for score in scores}
    computed = map(_parse_score_row, score_rows(marks, names)[1:])
    right = {(score.round, score.word): score.points for score in computed}
    rows = Counter((score.round, score.word) for score in scores)
    for (round_, word), points in right.items():
        if (count := rows[round_, word]) != 1 and float(points[0]):
            where, has = f"{names[word]}, round {round_}", f"{count} rows" if count else "no row"
            yield f"{where}: {SCORES} has {has}, and {CHAIN} has {points[0]} points"
    for score in scores:
        # A person without answers in a round has no points there.
        yield from _score_mismatches(score, right.get((score.round, score.word), NOTHING))


def _score_mismatches(score: Score, right: Sequence[str]) -> Iterator[str]:
    where = f"{score.name}, round {score.round}"
    for title, written, due in zip(("points", *TASKS.values()), score.points, right, strict=True):
        if _parse_number(written) != float(due):
            yield f"{where}: {SCORES} has {written or 'nothing'} for {title}, {CHAIN} has {due}"


def name_faults(scores: Iterable[Score], names: Mapping[str, str]) -> Iterator[str]:
    """The rows with another person's name, as after a spreadsheet has sorted only that column.

    `names` has the names of people by their names in blocks. A new spelling is no fault.
    """
    all_names = set(names.values())
    for score in scores:
        owner = names.get(score.word, score.name)
        if score.name != owner and score.name in all_names:
            yield f"{score.name}, round {score.round}: {SCORES} has this name in the row of {owner}"


def gradebook_faults(path: Path, marks: Marks, roster: Roster) -> Iterator[str]:
    """What `gradebook.csv` says that does not follow from these marks. May raise `LocalError`."""
    rows = _read_columns(path, [*roster.columns, _TOTAL])
    right = gradebook_rows(marks, roster, "")[1:]
    present, wanted = Counter(map(_comparable_row, rows)), Counter(map(_comparable_row, right))
    for row in right:
        if wanted[_comparable_row(row)] > present[_comparable_row(row)]:
            yield f"{', '.join(row[:-1])}: {GRADEBOOK} has no row with the total {row[-1]}"
    for row in rows:
        if wanted[_comparable_row(row)] < present[_comparable_row(row)]:
            yield f"{', '.join(row[:-1])}: the total {row[-1]} in {GRADEBOOK} is not from {CHAIN}"


def _comparable_row(row: Sequence[str]) -> tuple[object, ...]:
    """A row of the gradebook. A spreadsheet removes the zeros at the beginning of a number."""
    keys = (cleaned(cell).removesuffix(".0").lstrip("0") for cell in row[:-1])
    return *keys, _parse_number(row[-1])


def _parse_number(cell: str) -> float | None:
    """The number in a cell. Some spreadsheets write a comma as the decimal point."""
    return real_numeral(cell, decimal_comma=True)
