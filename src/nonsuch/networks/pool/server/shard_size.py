"""How many nonces a miner gets in one shard. `ShardSize.nonces` has the whole formula."""

from __future__ import annotations

from collections.abc import Callable

from nonsuch.networks.pool.server.connected_miners import ConnectedMiners
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.server.miner_record import LeaseRecord, MinerRecord, Speed
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.work.shares import SHARES_EXPECTED

ROUND_TRIPS = 2.0
"""A shard takes at least this many round trips to its miner."""

SHARDS_A_SECOND_MAX = 300.0
"""Shards that one miner should finish in a second: one process hands them all to its workers."""

SHARD_HASHES_MIN = 4
"""A shard takes at least as long as this many hashes, or its miner could not use all threads."""

TAIL_PART = 0.5
"""The part of what is left that one round of leases hands out."""

TAIL_SECONDS = 0.1
"""Length of the smallest shards: a hundred times as long as it takes to hand one out."""

FIRST_SECONDS = 0.25
"""How long an express shard should take, and the first shard of a miner that gives a rate."""

FIRST_NONCES = 2**10
"""First shard of a miner that gives no rate. A fast miner needs a millisecond for it, and a very
slow one, as in a simulation, some seconds. The next shards follow the measured rate."""

RATE_HINT_MAX = 1e12
"""Highest rate, in hashes a second, that a miner is believed to have before it is measured."""

CREDIT_SHARES = 4
"""With a slow function, a shard may have this many shares more than its miner has ever named. A
shard without shares shows no speed, so a miner that searches nothing must not get larger ones."""

COUNT_MAX = 2**56
"""Nonces in a shard. No machine is fast enough to need more."""

COUNT_BITS = 6
"""A shard's size keeps only this many leading bits. So sizes repeat, which helps a cache."""

SMALL_PART = 0.4
"""A shard is small if it should take less than this part of a shard time."""


class ShardSize:
    """Computes sizes. `spacing` gives the nonces for each share of a job with a slow function."""

    def __init__(
        self, settings: PoolSettings, roster: ConnectedMiners, spacing: Callable[[Job], int]
    ) -> None:
        self._settings, self._roster, self._spacing = settings, roster, spacing

    def nonces(self, job: Job, miner: MinerRecord, left: int) -> int:
        """The size of this miner's next shard, if `left` nonces are still to be leased.

        A miner searches one shard in each of its *slots*. With the `rate` of one slot:

            size  = min(whole, max(part, tail), job.reach), and no more than its shares can prove
            whole = rate * shard time        2 s by default; longer on a slow line
            part  = rate / rate of all * left / 2        so all miners finish a job together
            tail  = rate * tail time         0.1 s by default; longer on a slow line

        Without `tail`, a cheater that reconnects often would leave only tiny shards to the others.
        A miner without a rate gets a small first shard. A fixed size replaces all this, but for a
        slow function it is only a maximum, or it could keep a miner from other jobs for days.
        """
        speed, fixed = miner.speed, self._settings.shard_nonces
        if fixed is not None and not job.is_slow:
            count = fixed
        elif rate := self._estimated_slot_rate(job, speed):
            seconds = self.seconds(speed) if speed.measured else FIRST_SECONDS
            whole = rate * max(seconds, seconds_min(job))
            part = left * TAIL_PART * rate / max(rate * speed.slots, self.rate_of_all(job, speed))
            tail = rate * self._last_shard_seconds(job, speed)
            count = _round_shard_size(min(whole, max(part, tail), job.reach, COUNT_MAX))
        else:
            count = self._size_without_rate(job, left)
        return self._cap_size_by_shares(job, miner, min(count, fixed or count))

    def express_nonces(self, job: Job, miner: MinerRecord) -> int:
        """The size of an express lease."""
        seconds = max(FIRST_SECONDS, seconds_min(job), miner.speed.delay_seconds)
        count = self._estimated_slot_rate(job, miner.speed) * seconds
        count = count or min(FIRST_NONCES, FIRST_SECONDS / job.hash_seconds)
        most = self._settings.shard_nonces or COUNT_MAX
        return self._cap_size_by_shares(job, miner, _round_shard_size(min(count, job.reach, most)))

    def seconds(self, speed: Speed) -> float:
        """The shard time: how long one slot of this miner should search a shard."""
        line_seconds = ROUND_TRIPS * speed.delay_seconds
        return max(self.usual_seconds(speed), speed.granted_seconds, line_seconds)

    def usual_seconds(self, speed: Speed) -> float:
        """The same on a fast line, for a miner that asks for no longer leases."""
        return max(self._settings.shard_seconds, speed.slots / SHARDS_A_SECOND_MAX)

    def _last_shard_seconds(self, job: Job, speed: Speed) -> float:
        """Longer if the miner asks for long leases; 0 while no miner has a measured rate."""
        if not (speed.measured or self._roster.rate_of(job.function).usual_rate):
            return 0.0
        tail = TAIL_SECONDS * max(1.0, speed.lease_seconds / self._settings.shard_seconds)
        least = max(speed.slots / SHARDS_A_SECOND_MAX, seconds_min(job) / 2)
        return max(tail, least, speed.delay_seconds)

    def _estimated_slot_rate(self, job: Job, speed: Speed) -> float:
        """The rate of one slot; 0 if unknown. Until it is measured, at most that of the others."""
        usual = 0.0 if speed.measured else self._roster.rate_of(job.function).usual_rate
        return min(speed.rate_for(job), usual or RATE_HINT_MAX, RATE_HINT_MAX)

    def rate_of_all(self, job: Job, speed: Speed) -> float:
        """Hashes per second of all miners for this kind of puzzle, estimated from this miner's."""
        rate, counted = self._roster.rate_of(job.function).rate, speed.by_function.get(job.function)
        return rate * (speed.rate_for(job) / counted) if counted else rate

    def _size_without_rate(self, job: Job, left: int) -> int:
        first = min(FIRST_NONCES, FIRST_SECONDS / job.hash_seconds)
        if usual := self._roster.rate_of(job.function).usual_rate:  # At most an equal part.
            first = min(first, max(left * TAIL_PART / self._roster.slots, usual * TAIL_SECONDS))
        return max(1, int(min(first, job.reach)))

    def _cap_size_by_shares(self, job: Job, miner: MinerRecord, count: int) -> int:
        if job.target is not None and job.until is None:
            # The result names all proofs as shares, and has room for only some.
            count = min(count, SHARES_EXPECTED * job.target.work)
        if not job.is_slow:
            return count
        return min(count, self._spacing(job) * (miner.standing.slow_drift.observed + CREDIT_SHARES))

    def shows_rate(self, lease: LeaseRecord, now: float) -> bool:
        """Whether a result measures the miner's rate. A small shard mostly measures the line.

        So it counts only if it was faster than expected, or slower than a whole shard.
        """
        speed, expected = lease.miner.speed, lease.expected_seconds
        if not speed.measured or lease.stop - lease.start == self._settings.shard_nonces:
            return True
        whole = self.seconds(speed)
        return not (0 < expected < SMALL_PART * whole and expected < now - lease.since < whole)


def seconds_min(job: Job) -> float:
    """The shortest shard time for this job; it matters only with a slow function."""
    return SHARD_HASHES_MIN * job.hash_seconds


def _round_shard_size(nonces: float) -> int:
    count = max(1, int(nonces))
    surplus = max(0, count.bit_length() - COUNT_BITS)
    return count >> surplus << surplus
