"""What a check finds: each step's verdict and evidence, as `--json` fields and as text."""

from __future__ import annotations

from datetime import datetime
from enum import StrEnum
from typing import ClassVar

import msgspec

from nonsuch.support.text.formatting import plural

PROGRAM = "your program"
"""The name of the checked program in messages and diagrams."""


class Verdict(StrEnum):
    """The end of a step. Only `WRONG` fails a program."""

    RIGHT = "right"
    WRONG = "wrong"
    ADVICE = "advice"
    CANNOT_TELL = "cannot tell"
    SKIPPED = "skipped"


VERDICT_WIDTH = max(map(len, Verdict)) + 2


class Ending(StrEnum):
    """How a program has ended in a step that it has failed. A lecturer should look at each."""

    AT_START = "dies at its start"
    CRASH = "crashes"
    LIMIT = "was stopped"


class Finding(Exception):
    """Ends a step. `text` is whole sentences for the program's author.

    `sent` and `came` are the evidence; by default the last messages of the step. If the step
    `goes_on`, the steps that need it run all the same.
    """

    verdict: ClassVar[Verdict]

    def __init__(
        self, text: str, *, sent: str | None = None, came: str | None = None, goes_on: bool = False
    ) -> None:
        super().__init__(text)
        self.sent, self.came, self.goes_on = sent, came, goes_on


class Wrong(Finding):
    """The program contradicts the task. In a step beyond the task, it counts as advice."""

    verdict = Verdict.WRONG


class Advice(Finding):
    """The task allows what the program does, but it is unwise. The step keeps its points."""

    verdict = Verdict.ADVICE


class CannotTell(Finding):
    """There is no evidence either way."""

    verdict = Verdict.CANNOT_TELL


class Skipped(Finding):
    """An earlier step has named a mistake that stops this step, but not all that need it."""

    verdict = Verdict.SKIPPED


class LoggedMessage(msgspec.Struct, frozen=True):
    """A message, `seconds` after its step began. Without a `receiver`, the `sender` did this."""

    seconds: float
    sender: str
    receiver: str
    text: str


class Result(msgspec.Struct, frozen=True, kw_only=True):
    """One step. `claim` is what it checks, and `text` what it found, unless the program is right.

    `output` is the end of what the program wrote, and `again` the command for this step alone.
    `messages_left_out` are missing in the middle of `messages`. A finding of a random history has
    its `seed`, and the events of the shortest `history` that shows it. If the program has an
    `ending`, `error` is the cause in one line.
    """

    step: str
    verdict: Verdict
    claim: str
    text: str = ""
    is_required: bool
    points: float = 0.0
    points_max: float
    seconds: float = 0.0
    sent: str = ""
    came: str = ""
    output: str = ""
    again: str = ""
    messages: tuple[LoggedMessage, ...] = ()
    messages_left_out: int = 0
    seed: int | None = None
    history: tuple[str, ...] = ()
    ending: Ending | None = None
    error: str = ""

    @property
    def is_finding(self) -> bool:
        """Whether the step ran, and has something to say."""
        return self.verdict not in (Verdict.RIGHT, Verdict.SKIPPED)


def _local_time_text() -> str:
    return datetime.now().astimezone().isoformat(" ", "minutes")


class CheckReport(msgspec.Struct, frozen=True):
    """The check of one program. Its `verdict` is right, wrong or cannot tell.

    `date` is that of the check. The fields after it are known only in the check of a class.
    """

    role: str
    command: str
    verdict: Verdict
    points: float
    points_max: float
    seconds: float
    steps: tuple[Result, ...]
    date: str = msgspec.field(default_factory=_local_time_text)
    student: str = ""
    file: str = ""
    handed_in: str = ""
    late: str = ""

    @property
    def is_open(self) -> bool:
        """Whether a step with points cannot tell, so that the program may deserve more."""
        return any(step.is_required and step.verdict is Verdict.CANNOT_TELL for step in self.steps)

    @property
    def first_ending(self) -> Result | None:
        """The first step with points in which the program has died or was stopped."""
        return next((step for step in self.steps if step.is_required and step.ending), None)


def heading(report: CheckReport) -> list[str]:
    """Lines that say whose program was checked, and when."""
    facts = {
        "Student": report.student,
        "File": report.file,
        "Handed in": ", ".join(filter(None, (report.handed_in, report.late))),
        "Checked": report.date,
    }
    return [f"{name}: {text}" for name, text in facts.items() if text]


def evidence(result: Result) -> dict[str, str]:
    """What a finding shows beside its text, by the names that people read."""
    texts = {
        "seed": "" if result.seed is None else str(result.seed),
        "history": "\n".join(f"{count}. {event}" for count, event in enumerate(result.history, 1)),
        **{name: getattr(result, name) for name in ("sent", "came", "output", "again")},
    }
    return {name: text for name, text in texts.items() if text}


def points(result: Result) -> str:
    """The points of a step; empty if it has none to give."""
    return f"{result.points:g} of {result.points_max:g}" if result.points_max else ""


def details(result: Result) -> list[str]:
    """The `evidence` as lines."""
    return [
        f"{'' if number else name:8}{line}"
        for name, text in evidence(result).items()
        for number, line in enumerate(text.splitlines())
    ]


def summary(report: CheckReport) -> str:
    """One line with the verdict and the points."""
    counts = {verdict: sum(step.verdict is verdict for step in report.steps) for verdict in Verdict}
    steps = ", ".join(f"{count} {verdict}" for verdict, count in counts.items() if count)
    return (
        f"{report.verdict.capitalize()}: {report.points:g} of {report.points_max:g} points."
        f" {plural(len(report.steps), 'step')} in {report.seconds:.0f} s: {steps}."
    )
