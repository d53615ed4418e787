"""A client's histories: the jobs of its user, the pool's replies, and how a nonce is printed."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from functools import partial
from random import Random

from nonsuch.networks.pool.check.connection import hash_of

WORDS = ("mine", "Grape", "007", "crème", "梨", "100%", "a,b", "LIME", "fig.", "nine_" * 30 + "9")
"""A text has no space, since the task does not say how `mine TEXT N` is divided then."""

LASTS = (2**32, 2**53, 2**63, 2**64 - 2**20)
"""No client searches that many nonces, and each is too large for another usual type."""

SMALL_LASTS = range(1, 300)
"""The checker searches these jobs. For a larger one, it takes the best of as many nonces."""

ERROR_TEXT = "No miners connected"


@dataclass(frozen=True)
class Job:
    """The user's text and N, and the `nonce` that the pool finds."""

    text: str
    last: int
    nonce: int

    def __str__(self) -> str:
        return f"The user types `{self.line}`."

    @property
    def line(self) -> str:
        """What the user types."""
        return f"mine {self.text} {self.last}"


class Reply(Enum):
    """What the pool does with a Transaction."""

    ANSWER = "The pool answers with a ProofOfWork."
    SPLIT = "The pool answers with a ProofOfWork, in four pieces."
    BUSY = "The pool refuses the job with BusyPool."
    ERROR = "The pool sends an Error, and closes the connection."
    CLOSE = "The pool closes the connection without an answer."

    def __str__(self) -> str:
        return self.value

    @property
    def is_answer(self) -> bool:
        """Whether the client gets a nonce."""
        return self in (Reply.ANSWER, Reply.SPLIT)


Event = Job | Reply


def _history(lasts: Sequence[int], reply: Reply, random: Random) -> Sequence[Event]:
    """The first job has one of these `lasts`, and gets this `reply`."""
    events: list[Event] = [_job(random.choice(lasts), random), reply]
    if not reply.is_answer:
        return [*events, random.choice((Reply.SPLIT, Reply.BUSY)), Reply.ANSWER]
    for last in random.sample((0, random.choice(SMALL_LASTS), random.choice(LASTS)), 3):
        events += [_job(last, random), Reply.SPLIT if last in SMALL_LASTS else Reply.ANSWER]
    return [*events, _job(random.choice(LASTS), random), random.choice((Reply.BUSY, Reply.ERROR))]


DRAWS = [
    partial(_history, [0], Reply.ANSWER),
    partial(_history, LASTS[-1:], Reply.SPLIT),
    partial(_history, LASTS, Reply.BUSY),
    partial(_history, SMALL_LASTS, Reply.ERROR),
    partial(_history, LASTS, Reply.CLOSE),
]
"""The kinds of histories. Many clients end at the first reply, so each has another one."""


def _job(last: int, random: Random) -> Job:
    """The nonce is better than 0 and N, which a careful client may hash itself."""
    text = "-".join(random.sample(WORDS, random.choice((1, 2, 4, 8))))
    nonces = [*range(min(last, SMALL_LASTS[-1]) + 1)]
    if last > SMALL_LASTS[-1]:
        last += random.randrange(1, 2**20 - 1, 2)
        nonces = [0, last, *(random.randrange(last // 2, last) for _ in nonces)]
    return Job(text, last, min(nonces, key=partial(hash_of, text)))


def possible(events: Sequence[Event]) -> Sequence[Event]:
    """The user types a job if none is open, and the pool replies only to an open job."""
    kept: list[Event] = []
    for event in events:
        is_open = bool(kept) and not (isinstance(kept[-1], Reply) and kept[-1].is_answer)
        if is_open == isinstance(event, Reply):
            kept.append(event)
    return kept


def printed(number: int) -> str:
    """A pattern for the number, perhaps with a separator after its thousands."""
    return r"(?<!\d)" + f"{number:,}".replace(",", r"\D?") + r"(?!\d)"


class Wording:
    """The lines in which a client prints an answer, from its `output` for one `job`.

    The words are free, so only the client's own words show that it takes a refusal for an answer.
    """

    def __init__(self, output: str, job: Job) -> None:
        value = hash_of(job.text, job.nonce)
        numbers = "|".join((*map(printed, (job.nonce, job.last, value)), f"0*{value:x}"))
        self._parts = re.compile(f"({job.text})|{numbers}|\\d+(?:[.:]\\d+)+", re.IGNORECASE)
        self._lines = [line for line in _lines(output) if re.search(printed(job.nonce), line)]
        self._output, self._text = output, job.text

    def count(self, output: str, texts: Sequence[str]) -> int:
        """How many answers for these texts, or for none, an output has. 0 if that is unclear."""
        either = "|".join(map(re.escape, (self._text, *texts, ERROR_TEXT, "")))
        counts = []
        for line in self._lines:
            first, *rest = self._parts.split(line)
            pattern = re.escape(first) + "".join(
                (f"(?:{either})" if text else r"\d[\da-fA-F,._':]*") + re.escape(words)
                for text, words in zip(rest[::2], rest[1::2], strict=True)
            )
            counts.append(_matches(pattern, output) // max(_matches(pattern, self._output), 1))
        return min(counts, default=0)


def _lines(output: str) -> list[str]:
    """Without prompts such as `>`, whose number in a line varies."""
    return [line.strip().lstrip(">$# ") for line in output.splitlines()]


def _matches(pattern: str, output: str) -> int:
    """A line without a text may lack the space beside it."""
    whole = re.compile(pattern.replace(r"\ ", " ?"))
    return sum(bool(whole.fullmatch(line)) for line in _lines(output))
