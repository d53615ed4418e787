"""The files with the marks of a contest, which a running one keeps.

The journal has every point before a student hears of it. These two files are made from it, for
people: `chain.txt` grows with each answer, and `scores.csv` has a row for each person and round.
They are at most some seconds behind, and are complete when the contest has stopped. After a crash,
the next start or `nonsuch contest check` completes them. If another program deletes or changes a
file, it is written again, and the changed one gets another name.
"""

from __future__ import annotations

import asyncio
import logging
import threading
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from nonsuch.live.databases import put_aside
from nonsuch.live.driver import Node
from nonsuch.live.files import Version, version_at, write_common
from nonsuch.networks.contest.chainfile import header, line_of
from nonsuch.networks.contest.contest import Contest
from nonsuch.networks.contest.marks import TASKS, Marks, points_text, ranking
from nonsuch.networks.contest.records import Answer
from nonsuch.text.tables import SEPARATORS, table_bytes

JOURNAL = "contest.journal"
CHAIN = "chain.txt"
SCORES = "scores.csv"

WRITE_SECONDS = 2.0
"""How often the files are brought up to date."""

SCORE_COLUMNS = ("round", "rank", "name", "name in blocks", "points", *TASKS.values())
"""The columns of `scores.csv`."""

_log = logging.getLogger("nonsuch")


def score_rows(marks: Marks, names: Mapping[str, str]) -> list[Sequence[str]]:
    """The rows of `scores.csv`: all people in each round, best first.

    `names` has the names of people by their names in blocks.
    """
    rows: list[Sequence[str]] = [SCORE_COLUMNS]
    for round_ in range(1, max([marks.stage.round, *marks.rounds]) + 1):
        for rank, word, standing in ranking(marks, names, round_):
            points = (points_text(each) for each in (standing.total, *standing.points))
            rows.append((str(round_), str(rank), names[word], word, *points))
    return rows


def score_bytes(marks: Marks, names: Mapping[str, str], separator: str) -> bytes:
    """The file `scores.csv`, with the separator of the lecturer's list.

    Where Excel separates cells by semicolons, it takes 1.2 for a day in February, and 1,2 for a
    number.
    """
    rows = score_rows(marks, names)
    if separator == ";":
        first = SCORE_COLUMNS.index("points")
        rows = [[*row[:first], *(each.replace(".", ",") for each in row[first:])] for row in rows]
    return table_bytes(separator, rows)


class MarksFiles:
    """Writes both files of a contest to its folder while it runs."""

    def __init__(self, core: Contest, folder: Path, separator: str = SEPARATORS[0]) -> None:
        self._core = core
        self._folder = folder
        self._separator = separator
        self._written = 0
        self._scores = b""
        self._left: dict[str, Version | None] = {}
        self._has_failed = False
        self._writing = threading.Lock()

    async def keep(self, _node: Node) -> None:
        """Write what is new every `WRITE_SECONDS`, and once more at the end."""
        try:
            while True:
                await asyncio.to_thread(self._write, *self._news())
                await asyncio.sleep(WRITE_SECONDS)
        finally:
            self._write(*self._news())

    def _news(self) -> tuple[int, bytes]:
        """The number of answers, and their scores."""
        marks = self._core.marks
        names = {each.word: each.person.name for each in self._core.people}
        return len(self._core.results.answers), score_bytes(marks, names, self._separator)

    def _write(self, count: int, scores: bytes) -> None:
        """Write the scores, and then their answers: if these are complete, so are the scores.

        The last call may come while a thread still does the one before.
        """
        with self._writing:
            self._write_both(self._core.results.answers, count, scores)

    def _write_both(self, answers: Sequence[Answer], count: int, scores: bytes) -> None:
        try:
            if not self._is_as_left(SCORES) or scores != self._scores:
                self._replace(SCORES, scores)
                self._scores = scores
            if not self._is_as_left(CHAIN):
                self._replace(CHAIN, chain_bytes(answers[:count]))
            elif self._written < count:
                self._append(CHAIN, "".join(map(line_of, answers[self._written : count])).encode())
            self._written = count
            self._has_failed = False
        except OSError as error:
            if not self._has_failed:
                self._has_failed = True
                _log.warning(
                    f"cannot write the marks to {self._folder}: {error.strerror or error}; close"
                    " the files in other programs. The journal has all points"
                )

    def _is_as_left(self, name: str) -> bool:
        version = version_at(self._folder / name)
        return version is not None and version == self._left.get(name)

    def _replace(self, name: str, data: bytes) -> None:
        """Write a whole file. What a person has changed in it meanwhile is kept."""
        path = self._folder / name
        is_foreign = name in self._left and path.is_file() and not self._is_as_left(name)
        if is_foreign and not data.startswith(path.read_bytes()):
            aside = put_aside(path, "")
            _log.warning(f"another program has changed {path}: that file is now {aside}")
        write_common(path, data)
        self._left[name] = version_at(path)

    def _append(self, name: str, data: bytes) -> None:
        path = self._folder / name
        with path.open("ab") as file:
            file.write(data)
        self._left[name] = version_at(path)


def chain_bytes(answers: Iterable[Answer]) -> bytes:
    """The file `chain.txt` with these answers."""
    return "".join([header(), *map(line_of, answers)]).encode()
