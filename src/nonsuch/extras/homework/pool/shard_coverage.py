"""The rule for a pool: finished shards cover the whole job, and the answer is their best nonce."""

from __future__ import annotations

import functools
from collections.abc import Sequence
from dataclasses import dataclass

from nonsuch.checking import Wrong
from nonsuch.extras.homework.pool.connection import LAST, hash_of, hashes
from nonsuch.networks.pool.liteminer.gob import GobMessage, MessageType

LARGE_WINNERS = {
    ("melon 259196", 120_000): 120_000,
    ("apricot", 345_678): 343_669,
    ("mango 671101", 1_000_000): 1_000_000,
    ("quince", 2_500_001): 1_255_776,
    ("papaya", 4_999_999): 2_006_124,
}
"""Jobs that are too large to search during a check, and the nonce with the lowest hash of each."""

SAMPLE_NONCES = 16
"""In such a job, a miner hashes only the winner and this many nonces of its shard."""

REQUESTS_MAX = 2 * LAST
REPEATS_MAX = 50
"""What the miners do for one text. A pool may send single nonces, or each nonce several times."""

FALSE_HASH = 1

ALL_NONCES = range(2**64)


@functools.lru_cache(maxsize=64)
def _hashes_up_to(text: str, last: int) -> list[int]:
    """Up to the nonce after `last`. A class needs the same ones for each program."""
    return list(hashes(text, range(last + 2)).values())


@dataclass(frozen=True)
class CheckedJob:
    """The nonces from 0 to `last` for a text."""

    text: str
    last: int

    def __str__(self) -> str:
        return str(GobMessage(MessageType.TRANSACTION, self.text, upper=self.last))

    @property
    def is_large(self) -> bool:
        """Whether it is one of `LARGE_WINNERS`."""
        return self.last > LAST

    @functools.cached_property
    def winner(self) -> int:
        """The nonce with the lowest hash."""
        if self.is_large:
            return LARGE_WINNERS[self.text, self.last]
        return self.best(range(self.last + 1))

    def best(self, nonces: range) -> int:
        """The result of a miner for these nonces."""
        if not self.is_large:
            return min(nonces, key=_hashes_up_to(self.text, self.last).__getitem__)
        if self.winner in nonces:
            return self.winner
        return min(nonces[:SAMPLE_NONCES], key=functools.partial(hash_of, self.text))


class Shards:
    """The `requests` for all `jobs` with one text. `gaps` are the nonces of no finished shard.

    The miners search up to `beyond` nonces after the jobs, and with `hashes_upper` also Upper.
    """

    def __init__(self, beyond: int, *, hashes_upper: bool) -> None:
        self.jobs: list[CheckedJob] = []
        self.requests: list[GobMessage] = []
        self.gaps = [ALL_NONCES]
        self._beyond, self._hashes_upper = beyond, hashes_upper
        self._work = 0

    @property
    def largest(self) -> CheckedJob:
        """The job that has the nonces of all the others."""
        return max(self.jobs, key=lambda job: job.last)

    @property
    def uppers(self) -> set[int]:
        """The field Upper of all requests."""
        return {request.upper for request in self.requests}

    @property
    def excludes_upper(self) -> bool:
        """Whether a request has shown that the pool does not expect its miners to hash Upper."""
        last = self.largest.last
        return any(request.lower < last < request.upper for request in self.requests)

    def nonces(self, request: GobMessage) -> range:
        """What a miner searches for a request."""
        stop = self.largest.last + 1 + self._beyond
        return range(request.lower, min(request.upper + self._hashes_upper, stop))

    def add(self, request: GobMessage) -> None:
        """Note a request of the pool."""
        self.requests.append(request)
        self._work += len(self.nonces(request))
        work_max = REPEATS_MAX * sum(job.last + 2 for job in self.jobs)
        if len(self.requests) > REQUESTS_MAX * len(self.jobs) or self._work > work_max:
            raise Wrong("Your pool hands out the same nonces again and again, and never answers.")

    def finish(self, request: GobMessage) -> int:
        """The nonce that a miner reports. The course's miners report one for an empty shard too."""
        nonce = min(request.lower, self.jobs[-1].last)
        nonces = self.nonces(request) or range(nonce, nonce + 1)
        self.gaps = _subtract_range(self.gaps, nonces)
        return self.largest.best(nonces)

    def is_last(self, request: GobMessage) -> bool:
        """Whether only this shard is missing below the nonce N of the latest job."""
        gaps = _subtract_range(self.gaps, self.nonces(request))
        return self.gaps[0].start < self.jobs[-1].last <= gaps[0].start

    def unfinished(self, job: CheckedJob, *, with_uppers: bool) -> range | None:
        """The first nonces that the pool still needs; `with_uppers` if miners hashed Upper too.

        A pool may hash the end of a job itself. If it does not, its answer shows that.
        """
        stop = min(max(self.uppers, default=0), job.last + 1)
        gaps = _subtract_range(self.gaps, ALL_NONCES[stop:])
        if with_uppers:
            uppers = self.uppers
            gaps = [gap[gap.start in uppers :] for gap in gaps]
        return next(filter(None, gaps), None)

    def is_reported(self, nonce: int) -> bool:
        """Whether a finished shard has this nonce."""
        return not any(nonce in gap for gap in self.gaps)


class PoolRule:
    """Judges the `answers` of a pool. A finding begins with `when`, such as "With two miners".

    An answer must have the right nonce. If the rule `is_strict`, it also needs the right fields,
    and finished shards for the whole job. `Shards` explains the other arguments.
    """

    def __init__(
        self,
        when: str = "",
        *,
        is_strict: bool = False,
        beyond: int = 0,
        hashes_upper: bool = False,
    ) -> None:
        self.when, self.is_strict = when, is_strict
        self.shards: dict[str, Shards] = {}
        self.answers: list[GobMessage] = []
        self._beyond, self._hashes_upper = beyond, hashes_upper
        self._without_uppers: Wrong | None = None
        self._hashes_last = False

    def open(self, job: CheckedJob) -> Shards:
        """Note a job. A pool may use the results of earlier jobs with its text."""
        new = Shards(self._beyond, hashes_upper=self._hashes_upper)
        (shards := self.shards.setdefault(job.text, new)).jobs.append(job)
        return shards

    def judge(self, job: CheckedJob, answer: GobMessage, held: Sequence[GobMessage]) -> None:
        """Raise `Wrong` unless the answer is right. `held` are the requests that miners work on."""
        shards = self.shards[job.text]
        if job.is_large and shards.gaps == [ALL_NONCES]:
            raise Wrong("Your pool answers a large job before any miner has reported a result.")
        gap, fault, needs_upper = shards.unfinished(job, with_uppers=False), "", False
        if answer.nonce != job.winner:
            cause = self._explain_wrong_nonce(job, answer)
            cause = cause or _why_nonce_missed(shards, job.winner, held, "the lowest hash")
            fault = f"pool answers {answer.nonce}, not {job.winner}. {cause}"
            needs_upper = not shards.is_reported(job.winner) and job.winner in shards.uppers
        elif self.is_strict and gap:
            needs_upper = True
            first = f"nonce {gap[0]}"
            nonces = f"nonces {gap[0]} to {gap[-1]}" if gap[1:] else first
            cause = _why_nonce_missed(shards, gap[0], held, first)
            fault = f"pool answers, although no miner has finished the {nonces}. {cause}"
        elif self.is_strict:
            fault = fault_in_fields(job, answer)
        self.answers.append(answer)
        is_own = answer.nonce == job.winner == job.last and not shards.is_reported(job.last)
        self._hashes_last |= is_own and job.last in shards.uppers and job.last > 0
        if fault:
            wrong = Wrong(self.sentence(fault), sent=str(job), came=str(answer))
            if not (self.is_strict and needs_upper) or shards.unfinished(job, with_uppers=True):
                raise wrong
            self._without_uppers = self._without_uppers or wrong

    def conclude(self) -> None:
        """A pool that always expects its miners to hash Upper gets only advice, in `last-nonce`.

        One that hashes Upper = N itself does not expect that.
        """
        excludes_upper = any(shards.excludes_upper for shards in self.shards.values())
        if self._without_uppers and (excludes_upper or self._hashes_last):
            raise self._without_uppers

    def sentence(self, rest: str) -> str:
        """A finding. `rest` follows the word "your"."""
        return f"{self.when}, your {rest}" if self.when else f"Your {rest}"

    def _explain_wrong_nonce(self, job: CheckedJob, answer: GobMessage) -> str:
        if answer.hash == FALSE_HASH:
            return "It trusts the miner's Hash: hash each reported nonce again."
        first = next(iter(self.shards.values())).jobs[0]
        if first.text != job.text and answer.hash == hash_of(first.text, first.winner):
            return "That was the answer to the first job: forget the lowest hash when a job begins."
        if any(
            answer.hash == hash_of(text, answer.nonce) for text in self.shards.keys() - {job.text}
        ):
            return "That is a result for another job: count only the results for this one."
        if answer.nonce > job.last and len(self.shards[job.text].jobs) > 1:
            return "Your nonce is above N: an earlier job had the same text, but another N."
        if answer.nonce > job.last:
            return "Your nonce is above N: end the last interval with Upper = N + 1."
        if self.shards[job.text].is_reported(job.winner):
            return "A miner has reported a lower hash: keep the lowest of all results."
        return ""


def _why_nonce_missed(shards: Shards, nonce: int, held: Sequence[GobMessage], name: str) -> str:
    if any(request in shards.requests and nonce in shards.nonces(request) for request in held):
        return "It answers while a miner still mines: wait for the result of every interval."
    if any(nonce in shards.nonces(request) for request in shards.requests):
        return f"The interval with {name} is lost: give all of it to another miner."
    return (
        f"No interval from Lower to Upper - 1 had {nonce}: hand out all nonces from 0 to N"
        " before you answer."
    )


def _subtract_range(gaps: Sequence[range], nonces: range) -> list[range]:
    parts = (
        range(start, stop)
        for gap in gaps
        for start, stop in (
            (gap.start, min(gap.stop, nonces.start)),
            (max(gap.start, nonces.stop), gap.stop),
        )
    )
    return [part for part in parts if part] if nonces else list(gaps)


def fault_in_fields(job: CheckedJob, answer: GobMessage) -> str:
    """What is wrong in an answer with the right nonce, as the rest of a sentence; or nothing."""
    if answer.data != job.text:
        return f"answer has the right nonce, but its Data is not the job's text, {job.text!r:.80}."
    if answer.hash != (right := hash_of(job.text, job.winner)):
        return f"answer has the right nonce, but its Hash is not that of the nonce, {right}."
    return ""
