"""What the files with the marks of a contest contain. All follow from its journal.

chain.txt       each answer that counts, see `chainfile`
scores.csv      the marks of each person in each round and task
points.csv      what won the points, also those beyond a maximum or outside the marks
gradebook.csv   the columns of the lecturer's list, and the total of all rounds
    task.txt        the round and task that the contest has reached
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from nonsuch.extras.class_lists import gradebook
from nonsuch.extras.class_lists.csv_files import table_bytes
from nonsuch.extras.contest.chainfile import header, line_of
from nonsuch.extras.contest.marks import TASKS, Marks, Results, points_text, ranking
from nonsuch.extras.contest.records import Answer, Roster, Stage

JOURNAL = "contest.journal"
CHAIN = "chain.txt"
SCORES = "scores.csv"
POINTS = "points.csv"
GRADEBOOK = gradebook.GRADEBOOK
TASK = "task.txt"

SCORE_COLUMNS = ("round", "rank", "name", "name in blocks", "points", *TASKS.values())
POINT_COLUMNS = ("round", "task", "name", "name in blocks", "won by", "for marks", "points")


def score_rows(marks: Marks, names: Mapping[str, str]) -> list[Sequence[str]]:
    """The rows of `scores.csv`: all people in each round, best first.

    `names` has the names of people by their names in blocks.
    """
    rows: list[Sequence[str]] = [SCORE_COLUMNS]
    for round_ in range(1, max([marks.stage.round, *marks.rounds]) + 1):
        for rank, word, standing in ranking(marks, names, round_):
            points = (points_text(mark) for mark in (standing.total, *standing.marks))
            rows.append((str(round_), str(rank), names[word], word, *points))
    return rows


def point_rows(results: Results, names: Mapping[str, str]) -> list[Sequence[str]]:
    """The rows of `points.csv`: by task, person, and what the answers came from."""
    won = sorted(
        (round_, task, names.get(word, word), word, by or "unknown", counts, points)
        for marks, counts in ((results.marks, "yes"), (results.outside, "no"))
        for round_, people in marks.rounds.items()
        for word, standing in people.items()
        for (task, by), points in standing.won.items()
    )
    rows = ((str(row[0]), TASKS[row[1]], *row[2:-1], points_text(row[-1])) for row in won)
    return [POINT_COLUMNS, *rows]


def gradebook_rows(marks: Marks, roster: Roster, title: str) -> list[Sequence[str]]:
    """The rows of `gradebook.csv`."""
    totals = ((cells, points_text(marks.total(word))) for word, cells in roster.cells.items())
    return gradebook.plain_rows(roster.columns, title, totals)


def title_of(folder: str) -> str:
    """The name of the contest with a folder of this name: on its page, and in the gradebook."""
    return f"Contest {folder}"


def tables_of(
    results: Results, names: Mapping[str, str], roster: Roster | None, separator: str, title: str
) -> dict[str, bytes]:
    """The tables by the names of their files. All but the gradebook have the list's separator."""
    tables = {
        SCORES: _spreadsheet_bytes(score_rows(results.marks, names), separator),
        POINTS: _spreadsheet_bytes(point_rows(results, names), separator),
    }
    if roster is not None:
        tables[GRADEBOOK] = gradebook.gradebook_bytes(gradebook_rows(results.marks, roster, title))
    return tables


def _spreadsheet_bytes(rows: Sequence[Sequence[str]], separator: str) -> bytes:
    """If Excel separates cells by semicolons, it takes 1.2 for a day, and 1,2 for a number."""
    if separator == ";":
        first = rows[0].index("points")
        rows = [[*row[:first], *(cell.replace(".", ",") for cell in row[first:])] for row in rows]
    return table_bytes(separator, rows)


def task_bytes(stage: Stage) -> bytes:
    """The file `task.txt`."""
    return f"round {stage.round}, task {stage.task}{', finished' * stage.finished}\n".encode()


def chain_bytes(answers: Iterable[Answer]) -> bytes:
    """The file `chain.txt` with these answers."""
    return "".join([header(), *map(line_of, answers)]).encode()
