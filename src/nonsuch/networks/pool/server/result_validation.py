"""Validation of one result: are its shares real? Only an audit shows whether some are missing.

A lease has a *quota*: its result must name every nonce whose hash meets a limit, about 32 of them
(`work/shares.py`). The pool hashes each nonce that a result names. If one lies outside the lease or
misses the limit, the miner has lied and is caught. If all are correct but too few, the result is
*doubtful*: the pool believes it only after the shard was searched again.

Some wires have no room for evidence. Their miners have no quota and name only their lowest nonce.
"""

from __future__ import annotations

import functools
from typing import NamedTuple

import msgspec

from nonsuch.networks.pool.messages import Result
from nonsuch.networks.pool.server.job import Job
from nonsuch.work.puzzle import Merit, Proof, Puzzle
from nonsuch.work.shares import (
    FalseEvidence,
    Rehash,
    check_shares,
    expected_lower,
    expected_shares,
    share_limit,
    shares_least,
)
from nonsuch.work.target import TARGET_MAX, Target


class Quota(NamedTuple):
    """What a shard of a given size owes: all nonces that meet `limit`, about `expected` of them."""

    limit: Target
    bits: int
    expected: float


@functools.lru_cache(maxsize=4096)
def quota_for(count: int, job_limit: Target | None = None, among: int = 0) -> Quota:
    """The quota of `count` nonces; nonces that meet `job_limit` must be named as well.

    If `among` is larger, the limit is that of a shard of this size, and fewer nonces are shares.
    Cached, because the same sizes come again and again.
    """
    limit = share_limit(max(count, among))
    if job_limit is not None and job_limit.value > limit.value:
        limit = job_limit
    return Quota(limit, limit.bits, expected_shares(count, limit))


class Scan(msgspec.Struct, frozen=True):
    """A checked result: a range was searched up to `stop`, and gave these shares.

    `hit` is the nonce that ended the search because it meets the job's target. `best` is the merit
    of `hit`, or of the best share; on a wire without evidence, of the nonce that the miner named.
    An honest search gives `expected` shares on average.
    """

    stop: int
    shares: tuple[int, ...]
    best: Merit | None
    hit: int | None = None
    expected: float = 0.0
    doubtful: bool = False

    @property
    def named(self) -> tuple[int, ...]:
        """All nonces that the result had to name."""
        if self.hit is None or self.hit in self.shares[-1:]:
            return self.shares
        return (*self.shares, self.hit)

    def within(self, nonces: range) -> Scan:
        """The part of this scan that concerns these nonces."""
        shares = tuple(nonce for nonce in self.shares if nonce in nonces)
        # `None in range` would compare None with each number of the range.
        hit = self.hit if self.hit is not None and self.hit in nonces else None
        stop = min(self.stop, nonces.stop)
        return Scan(stop, shares, self.best, hit, doubtful=self.doubtful)


def validate_result(
    job: Job, quota: Quota | None, start: int, stop: int, result: Result, rehash: Rehash
) -> Scan:
    """Check a result for [start, stop). Raises `FalseEvidence` if it cannot be true."""
    if result.stop < start:
        raise FalseEvidence(f"the result ends at {result.stop}, before its lease begins at {start}")
    if quota is None:
        return _validate_lowest_nonce(job.puzzle, start, stop, result)
    end, limit, target, puzzle = min(result.stop, stop), quota.limit, job.until, job.hasher
    hit = None if target is None else _final_nonce_proof(puzzle, target, result.nonces, start, end)
    if hit is None and end < stop:
        raise FalseEvidence(f"the result ends at {end}, not at {stop}, and names no proof")
    shares = result.nonces if hit is None else result.nonces[:-1]
    best = check_shares(puzzle, shares, start, end if hit is None else end - 1, limit, rehash)
    if target is not None and best is not None and target.admits(best[0]):
        best = puzzle.prove(best[1]).merit  # Prove it in full before accusing a miner.
        if target.admits(best[0]):
            raise FalseEvidence(f"nonce {best[1]} meets the target, but the search went on")
    if hit is not None and limit.admits(hit.rank):
        shares = result.nonces
    if limit.value == TARGET_MAX and len(shares) < end - start:
        counts = f"{len(shares)} shares for {end - start} nonces"
        raise FalseEvidence(f"{counts}, although this target makes every nonce a share")
    expected = quota.expected if end == stop else expected_shares(end - start, limit)
    doubtful = len(shares) < shares_least(expected)
    if hit is None:
        return Scan(end, shares, best, None, expected, doubtful)
    return Scan(end, shares, hit.merit, hit.nonce, expected, doubtful)


def _final_nonce_proof(
    puzzle: Puzzle, target: Target, nonces: tuple[int, ...], start: int, end: int
) -> Proof | None:
    """The proof that ended the search: a last nonce that meets the job's target."""
    if not nonces or nonces[-1] != end - 1 or end <= start:
        return None
    last = puzzle.prove(nonces[-1])
    return last if target.admits(last.rank) else None


def _validate_lowest_nonce(puzzle: Puzzle, start: int, stop: int, result: Result) -> Scan:
    """Check a result without evidence: one nonce. Its miner may have searched `stop` as well."""
    if len(result.nonces) != 1:
        raise FalseEvidence(f"{len(result.nonces)} lowest nonces; there can only be one")
    nonce = result.nonces[0]
    if not start <= nonce <= stop:
        raise FalseEvidence(f"nonce {nonce} is outside [{start}, {stop}]")
    proof = puzzle.prove(nonce)
    if result.claimed not in (None, puzzle.compared(proof.digest)):
        raise FalseEvidence(f"nonce {nonce} does not hash to {result.claimed}")
    # A lowest hash this high is unlikely for a range that was really searched.
    lower = expected_lower(stop - start, proof.rank)
    return Scan(stop, (), proof.merit, doubtful=shares_least(lower) > 0)
