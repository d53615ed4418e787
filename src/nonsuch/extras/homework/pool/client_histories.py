"""A client's histories: the jobs of its user, the pool's replies, and how a nonce is printed."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from functools import partial
from random import Random

from nonsuch.extras.homework.pool.connection import hash_of

WORDS = ("mine", "Grape", "007", "a=b", "x", "100%", "a,b", "LIME", "fig.", "nine_" * 30 + "9")
"""Only ASCII without spaces and quotes, which the prompt of the course's own client passes on."""

LASTS = (2**31, 2**32, 2**53, 2**63 - 2**20)
"""Too large for a search, and for smaller types. The course's client prints an int64."""

SMALL_LASTS = range(1, 300)
"""The checker searches these jobs. For a larger one, it takes the best of as many nonces."""

ERROR_TEXT = "No miners connected"


@dataclass(frozen=True)
class TypedJob:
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


class PoolReply(Enum):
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
        return self in (PoolReply.ANSWER, PoolReply.SPLIT)


Event = TypedJob | PoolReply


def _draw_history(lasts: Sequence[int], reply: PoolReply, random: Random) -> Sequence[Event]:
    """The first job has one of these `lasts`, and gets this `reply`."""
    events: list[Event] = [_draw_job(random.choice(lasts), random), reply]
    if not reply.is_answer:
        return [*events, random.choice((PoolReply.SPLIT, PoolReply.BUSY)), PoolReply.ANSWER]
    for last in random.sample((0, random.choice(SMALL_LASTS), random.choice(LASTS)), 3):
        reply = PoolReply.SPLIT if last in SMALL_LASTS else PoolReply.ANSWER
        events += [_draw_job(last, random), reply]
    refused = _draw_job(random.choice(LASTS), random)
    return [*events, refused, random.choice((PoolReply.BUSY, PoolReply.ERROR))]


DRAWS = [
    partial(_draw_history, [0], PoolReply.ANSWER),
    partial(_draw_history, LASTS[-1:], PoolReply.SPLIT),
    partial(_draw_history, LASTS, PoolReply.BUSY),
    partial(_draw_history, SMALL_LASTS, PoolReply.ERROR),
    partial(_draw_history, LASTS, PoolReply.CLOSE),
]
"""The kinds of histories. Many clients end at the first reply, so each has another one."""


def _draw_job(last: int, random: Random) -> TypedJob:
    """The nonce is better than 0 and N, which a careful client may hash itself."""
    text = "-".join(random.sample(WORDS, random.choice((1, 2, 4, 8))))
    nonces = [*range(min(last, SMALL_LASTS[-1]) + 1)]
    if last > SMALL_LASTS[-1]:
        last += random.randrange(1, 2**20 - 1, 2)
        nonces = [0, last, *(random.randrange(last // 2, last) for _ in nonces)]
    return TypedJob(text, last, min(nonces, key=partial(hash_of, text)))


def drop_impossible(events: Sequence[Event]) -> Sequence[Event]:
    """The user types a job if none is open, and the pool replies only to an open job."""
    valid: list[Event] = []
    for event in events:
        is_open = bool(valid) and not (isinstance(valid[-1], PoolReply) and valid[-1].is_answer)
        if is_open == isinstance(event, PoolReply):
            valid.append(event)
    return valid


def number_pattern(number: int) -> str:
    """A pattern for the number, perhaps with a separator after its thousands."""
    return r"(?<!\d)" + f"{number:,}".replace(",", r"\D?") + r"(?!\d)"


class Wording:
    """The lines in which a client prints an answer, from its `output` for one `job`.

    The words are free, so only the client's own words show that it takes a refusal for an answer.
    """

    def __init__(self, output: str, job: TypedJob) -> None:
        value = hash_of(job.text, job.nonce)
        numbers = "|".join((*map(number_pattern, (job.nonce, job.last, value)), f"0*{value:x}"))
        self._parts = re.compile(f"({job.text})|{numbers}|\\d+(?:[.:]\\d+)+", re.IGNORECASE)
        nonce = number_pattern(job.nonce)
        self._lines = [line for line in _strip_prompts(output) if re.search(nonce, line)]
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
            per_answer = max(_count_matching_lines(pattern, self._output), 1)
            counts.append(_count_matching_lines(pattern, output) // per_answer)
        return min(counts, default=0)


def _strip_prompts(output: str) -> list[str]:
    """Without prompts such as `>`, whose number in a line varies."""
    return [line.strip().lstrip(">$# ") for line in output.splitlines()]


def _count_matching_lines(pattern: str, output: str) -> int:
    """A line without a text may lack the space beside it."""
    whole = re.compile(pattern.replace(r"\ ", " ?"))
    return sum(bool(whole.fullmatch(line)) for line in _strip_prompts(output))
