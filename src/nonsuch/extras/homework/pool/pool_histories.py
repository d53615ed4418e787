"""The events of a history for the role `pool`, and how a seed chooses them.

An event names a miner by a nonce, because only the pool knows its shards. Until a miner has this
nonce, the miners finish their shards at once. An event that cannot happen is left out.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from random import Random

from nonsuch.extras.homework.pool.connection import LAST, SILENCE_SECONDS, TEXT, WINNER
from nonsuch.extras.homework.pool.shard_coverage import LARGE_WINNERS, CheckedJob

BEAT_SECONDS = 1.0
LATE_BEAT_SECONDS = 1.7
"""The task's time between two heartbeats, and that of a miner with a slow network."""

SLOW_SECONDS = SILENCE_SECONDS + 0.8
SLOWEST_SECONDS = 2 * SILENCE_SECONDS + 0.2
"""The second is long enough for a pool that looks at its miners only every 3 s."""

MOMENT_SECONDS = 0.2

EDGE_JOBS = (
    CheckedJob("fig 913", 1_000),
    CheckedJob("lime 10867", 4_096),
    CheckedJob("plum 7789", 9_999),
    CheckedJob("kiwi 10073", 10_000),
    CheckedJob("date 20953", 12_000),
    CheckedJob(TEXT, WINNER - 1),
    CheckedJob(TEXT, WINNER + 1),
)
"""N has the lowest hash, and is at the edge of usual shards. In the last two, its neighbours do."""

TEXTS = ("peach {}", " two  words {} ", "Grüße, 世界 {}", "{}", "long " * 60 + "{}")


class Sender(StrEnum):
    """The client of a job. The first two wait for the answers to all earlier jobs."""

    SAME = "The client"
    NEW = "A new client"
    RIVAL = "Before the answer comes, a second client"


class Failure(StrEnum):
    """How a miner fails."""

    CLOSES = "closes its connection"
    RESETS = "crashes, which resets its connection"
    BREAKS_OFF = "closes its connection in the middle of its result"
    FALLS_SILENT = "falls silent"
    LIES = "sends an invalid hash"


@dataclass(frozen=True)
class Join:
    """Miners connect."""

    count: int = 1
    in_pieces: bool = False

    def __str__(self) -> str:
        subject = "A miner joins" if self.count == 1 else f"{self.count} miners join"
        return f"{subject}{', and the first messages come in pieces' * self.in_pieces}."


@dataclass(frozen=True)
class Submit:
    """A client sends a job, and sends it again while the pool refuses it."""

    job: CheckedJob
    sender: Sender = Sender.SAME
    in_pieces: bool = False

    def __str__(self) -> str:
        how = " in pieces" * self.in_pieces
        text = self.job.text if len(self.job.text) < 40 else f"{self.job.text[:20]}…"
        return f"{self.sender} sends a job{how}: {text!r} with N = {self.job.last}."


@dataclass(frozen=True)
class Fail:
    """The miner with this nonce of the latest job fails, after some heartbeats."""

    nonce: int
    end: Failure
    beats: int = 0

    def __str__(self) -> str:
        beats = f"sends {self.beats} StatusUpdate{'s' * (self.beats > 1)}, and " * bool(self.beats)
        return f"The miner that gets nonce {self.nonce} {beats}{self.end}."


@dataclass(frozen=True)
class Outage:
    """Several shards are lost at the same time."""

    def __str__(self) -> str:
        return "All miners that have a shard close their connections at once."


@dataclass(frozen=True)
class Slow:
    """The miner with this nonce works for some time; without a nonce, all miners do."""

    nonce: int | None
    seconds: float
    beat_seconds: float = BEAT_SECONDS

    def __str__(self) -> str:
        subject = "Each miner" if self.nonce is None else f"The miner that gets nonce {self.nonce}"
        beats = f", with a StatusUpdate every {self.beat_seconds:g} s"
        beats *= self.seconds > self.beat_seconds
        return f"{subject} works on its shard for {self.seconds:g} s{beats}."


@dataclass(frozen=True)
class Idle:
    """The miners finish all jobs, and time passes."""

    seconds: float

    def __str__(self) -> str:
        return f"The miners finish their work, and are idle and silent for {self.seconds:g} s."


@dataclass(frozen=True)
class Quit:
    """A miner without a shard leaves."""

    def __str__(self) -> str:
        return "An idle miner closes its connection."


@dataclass(frozen=True)
class Wake:
    """The silent miners report after all."""

    def __str__(self) -> str:
        return "The silent miner sends its result after all."


@dataclass(frozen=True)
class Leave:
    """The client of the latest job leaves when a miner has this nonce."""

    nonce: int
    end: Failure = Failure.CLOSES

    def __str__(self) -> str:
        return f"When a miner has nonce {self.nonce}, the client {self.end}."


Event = Join | Submit | Fail | Outage | Slow | Idle | Quit | Wake | Leave
Scene = Callable[["_Scenes"], Iterator[Event]]

QUICK_ENDS = Failure.CLOSES, Failure.RESETS, Failure.BREAKS_OFF


def _draw_history(first: Scene, others: Sequence[Scene], random: Random) -> list[Event]:
    author = _Scenes(random)
    scenes = first, *random.sample(others, len(others)), _Scenes.large
    return [event for scene in scenes for event in scene(author)]


class _Scenes:
    """Writes scenes: one or two jobs, and what happens during them."""

    def __init__(self, random: Random) -> None:
        self._random = random
        self._miners = 0
        self._job = CheckedJob("", 0)

    def _join_miners(self, least: int, more: int = 2) -> Iterator[Event]:
        if self._miners < least:
            count = least - self._miners + self._random.randint(0, more)
            self._miners += count
            yield Join(count, in_pieces=count <= 2 and self._random.random() < 0.5)

    def _draw_submit(self, job: CheckedJob | None = None, sender: Sender | None = None) -> Submit:
        random = self._random
        job = job or self._draw_job(random.choice((random.randint(1_000, 6_000), LAST // 2 + 7)))
        self._job = job
        sender = sender or random.choice((Sender.SAME, Sender.SAME, Sender.NEW))
        return Submit(self._job, sender, in_pieces=random.random() < 0.15)

    def _draw_job(self, last: int) -> CheckedJob:
        return CheckedJob(self._random.choice(TEXTS).format(self._random.randrange(10**6)), last)

    def _draw_nonce(self) -> int:
        """A pool may hash N itself."""
        job = self._job
        return min(self._random.choice((0, job.winner, job.winner, job.last)), job.last - 1)

    def _draw_failure(self, nonce: int, *ends: Failure) -> Fail:
        self._miners -= 1
        return Fail(nonce, self._random.choice(ends), self._random.choice((0, 1, 2)))

    # Long scenes.

    def alone(self) -> Iterator[Event]:
        """No other miner can hide that the pool has given up the slow one."""
        yield from self._join_miners(1, more=0)
        yield self._draw_submit()
        yield Slow(self._draw_nonce(), SLOWEST_SECONDS)

    def silent_twice(self) -> Iterator[Event]:
        yield from self._join_miners(3)
        yield self._draw_submit()
        yield self._draw_failure(nonce := self._draw_nonce(), Failure.FALLS_SILENT)
        yield self._draw_failure(nonce, Failure.FALLS_SILENT)

    def idle(self) -> Iterator[Event]:
        """The timeout must begin with the request, not with the miner's last message."""
        yield from self._join_miners(2)
        yield Idle(SLOW_SECONDS)
        yield self._draw_submit()
        yield Slow(None, LATE_BEAT_SECONDS + MOMENT_SECONDS, LATE_BEAT_SECONDS)

    def late_result(self) -> Iterator[Event]:
        """The result of a dropped miner must not count for the shards of the others."""
        yield from self._join_miners(4, more=1)
        yield self._draw_submit(self._draw_job(LAST))
        yield self._draw_failure(0, *QUICK_ENDS)
        self._miners -= 1
        yield Fail(0, Failure.FALLS_SILENT, beats=2)
        yield Slow(None, SLOW_SECONDS)
        yield Wake()
        yield Slow(self._job.winner, MOMENT_SECONDS)

    def two_silent(self) -> Iterator[Event]:
        """One look of the pool finds both, and their results come during the next job."""
        yield from self._join_miners(4, more=1)
        yield self._draw_submit(self._draw_job(LAST))
        yield self._draw_failure(0, Failure.FALLS_SILENT)
        yield self._draw_failure(LAST - 1, Failure.FALLS_SILENT)
        yield self._draw_failure(0, *QUICK_ENDS)
        yield self._draw_submit(self._draw_job(self._random.randint(50, 200)))
        yield Wake()
        yield Slow(self._draw_nonce(), MOMENT_SECONDS)

    # Quick scenes.

    def job_before_miners(self) -> Iterator[Event]:
        yield self._draw_submit()
        yield from self._join_miners(1)

    def sizes(self) -> Iterator[Event]:
        """Some jobs have fewer nonces than the pool has miners. 128 needs two bytes in gob."""
        yield from self._join_miners(self._random.choice((2, 6)))
        for last in (1, self._random.randint(2, 9), 127, 128, self._random.randint(10, 999)):
            yield self._draw_submit(self._draw_job(last))

    def edges(self) -> Iterator[Event]:
        yield from self._join_miners(1)
        for job in self._random.sample(EDGE_JOBS, len(EDGE_JOBS)):
            yield self._draw_submit(job)

    def same_text(self) -> Iterator[Event]:
        yield from self._join_miners(1)
        yield self._draw_submit()
        text, last, winner = self._job.text, self._job.last, self._job.winner
        yield self._draw_submit(CheckedJob(text, max(winner - 1, 0)))
        yield self._draw_submit(CheckedJob(text, last))

    def lost_twice(self) -> Iterator[Event]:
        yield from self._join_miners(self._random.choice((1, 3)), more=0)
        yield self._draw_submit()
        nonce = self._draw_nonce()
        for _ in range(2):
            yield self._draw_failure(nonce, *QUICK_ENDS)
            yield from self._join_miners(1, more=0)

    def outage(self) -> Iterator[Event]:
        yield from self._join_miners(3)
        yield self._draw_submit(self._draw_job(LAST))
        yield Outage()
        self._miners = 0
        yield from self._join_miners(1, more=0)

    def miners_change(self) -> Iterator[Event]:
        yield from self._join_miners(2)
        yield Idle(MOMENT_SECONDS)
        yield Quit()
        self._miners -= 1
        yield self._draw_submit()
        yield Slow(0, MOMENT_SECONDS)
        yield from self._join_miners(self._miners + 1, more=0)

    def client_leaves(self) -> Iterator[Event]:
        """The results of its job come during the next job, and have lower hashes."""
        yield from self._join_miners(2)
        yield self._draw_submit()
        yield Leave(self._draw_nonce(), self._random.choice((Failure.CLOSES, Failure.RESETS)))
        yield self._draw_submit(self._draw_job(self._random.randint(20, 99)), Sender.NEW)

    def answer_without_client(self) -> Iterator[Event]:
        yield from self._join_miners(1)
        yield self._draw_submit()
        yield Leave(self._draw_nonce(), self._random.choice((Failure.CLOSES, Failure.RESETS)))
        yield Idle(MOMENT_SECONDS)

    def rival(self) -> Iterator[Event]:
        yield from self._join_miners(2)
        yield self._draw_submit()
        yield self._draw_submit(sender=Sender.RIVAL)

    def large(self) -> Iterator[Event]:
        """Also a pool with long shards must combine results, and keep a lost shard."""
        yield from self._join_miners(3, more=1)
        *jobs, longest = (CheckedJob(*key) for key in LARGE_WINNERS)
        yield self._draw_submit(self._random.choice(jobs))
        yield self._draw_failure(nonce := self._draw_nonce(), *QUICK_ENDS)
        yield (
            self._draw_failure(nonce, *QUICK_ENDS)
            if self._random.random() < 0.5
            else Slow(nonce, MOMENT_SECONDS)
        )
        yield self._draw_submit(longest)  # Its best result comes neither first nor last.


DRAWS = tuple(
    functools.partial(_draw_history, first, others)
    for first, *others in (
        (_Scenes.alone,),
        (_Scenes.answer_without_client, _Scenes.silent_twice),
        (_Scenes.idle, _Scenes.client_leaves, _Scenes.sizes),
        (_Scenes.lost_twice, _Scenes.late_result, _Scenes.rival, _Scenes.same_text, _Scenes.outage),
        (_Scenes.job_before_miners, _Scenes.two_silent, _Scenes.miners_change, _Scenes.edges),
    )
)
"""The kinds of histories: a first scene, further ones in any order, and large jobs. Each has one
long scene, and as many quick ones as fit into the same time."""
