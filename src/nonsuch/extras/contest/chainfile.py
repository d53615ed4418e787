"""The file `chain.txt`: each answer that counts, on a line of its own, for people and for checks.

    round task name bits block bits time           text                 rules by      marks maximum
    1     mine anna 24   24         2026-12-24 09… 00000a3f…c2 anna 817 2     program yes   10

Tabs separate the columns, so that a spreadsheet opens the file too. SHA-256 of the text begins with
the zero bits of the column `bits`. If it also has those of `block bits`, it is a block. The marks
follow from these lines alone (`marks`). Lines without marks form a chain of their own. A line that
ends after its text was judged by the first rules.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, datetime

from nonsuch.errors import LocalError
from nonsuch.extras.contest.blocks import Refusal
from nonsuch.extras.contest.marks import START, TASKS, Results
from nonsuch.extras.contest.records import FIRST_RULES, Answer
from nonsuch.support.text.spreadsheet_cells import as_text

COLUMNS = ("round", "task", "name", "bits", "block bits", "time", "text")
"""The columns that each file has. Files of the first rules lack those of `_LATER`."""

_LATER = ("rules", "by", "marks", "maximum")
_IS_OUTSIDE = {"": False, "yes": False, "no": True}

_SPLITTING = re.compile(r'[,;|"]| [=+@]| -(?!\d+$)')
_TASK_NAMES = {START: "start", **TASKS}
_TASK_NUMBERS = {name: number for number, name in _TASK_NAMES.items()}


def header() -> str:
    """The first line."""
    return "\t".join((*COLUMNS, *_LATER)) + "\n"


def with_header(written: bytes) -> bytes:
    """A file as it is written now. If it is of the first rules, only its first line differs."""
    return written.replace("\t".join(COLUMNS).encode() + b"\n", header().encode(), 1)


def line_of(answer: Answer) -> str:
    """The line of an answer."""
    at = datetime.fromtimestamp(answer.at, UTC).strftime("%Y-%m-%d %H:%M:%S.%f")[:-3]
    bits, block_bits = str(answer.bits), str(answer.chain_bits or "")
    task = _TASK_NAMES[answer.task]
    cells = [str(answer.round), task, answer.name, bits, block_bits, at, answer.text]
    if answer.rules != FIRST_RULES:
        marks = "no" if answer.outside else "yes"
        cells[2], cells[6] = as_text(answer.name), _quote_for_spreadsheet(answer.text)
        cells += str(answer.rules), answer.by, marks, str(answer.most or "")
    return "\t".join(cells) + "\n"


def _quote_for_spreadsheet(text: str) -> str:
    """A text that a spreadsheet does not split: the rest of a nonce could become a formula."""
    return '"{}"'.format(text.replace('"', '""')) if _SPLITTING.search(text) else text


def answers_of(rows: Iterable[Mapping[str, str]], file: str) -> Iterator[tuple[int, Answer]]:
    """The answers in the rows of a file, each with the number of its line.

    Raises `LocalError` for an invalid row.
    """
    for number, row in enumerate(rows, 2):
        try:
            at = datetime.fromisoformat(row["time"]).replace(tzinfo=UTC).timestamp()
            task = _TASK_NUMBERS[row["task"]]
            bits = int(row["bits"]), int(row["block bits"] or 0)
            rules = int(row.get("rules") or FIRST_RULES)
            by, most = row.get("by", ""), int(row.get("maximum") or 0)
            round_, outside = int(row["round"]), _IS_OUTSIDE[row.get("marks", "")]
            yield number, Answer(at, round_, task, *bits, row["text"], rules, by, outside, most)
        except (KeyError, ValueError, OverflowError) as error:
            raise LocalError(
                f"{file}, line {number} is not an answer of a contest ({error!r}): use the file as"
                " the contest has written it"
            ) from None


def results_of(answers: Iterable[tuple[int, Answer]], file: str) -> Results:
    """The marks that follow from these answers. Raises `LocalError` if one of them is wrong."""
    results = Results()
    for number, answer in answers:
        try:
            results.add(answer)
        except Refusal as refusal:
            raise LocalError(
                f"{file}, line {number} does not count: {refusal.rule}: {refusal}"
            ) from None
    return results
