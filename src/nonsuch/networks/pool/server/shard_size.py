"""How many nonces a miner gets in one shard. `ShardSize.nonces` has the whole formula."""

from __future__ import annotations

import math
from collections.abc import Callable

from nonsuch.networks.pool.server.audit_queue import AuditQueue
from nonsuch.networks.pool.server.connected_miners import ConnectedMiners
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.server.miner_record import LeaseRecord, MinerRecord, Speed
from nonsuch.networks.pool.server.trial import TRIAL_SECONDS
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.work.shares import SHARES_EXPECTED

ROUND_TRIPS = 2.0
"""A whole shard takes at least this many round trips, and so does the result of a small one."""

SHARDS_A_SECOND_MAX = 300.0
"""Shards that one miner should finish in a second: one process hands them all to its workers."""

SHARD_HASHES_MIN = 4
"""A shard takes at least as long as this many hashes, or its miner could not use all threads."""

TAIL_PART = 0.5
"""The part of what is left that one round of leases hands out."""

TAIL_SECONDS = 0.02
"""Length of the smallest shards: a miner needs up to 5 ms to begin one and to check its shares."""

RELAY_TAIL_SECONDS = 0.05
CLUSTER_TAIL_SECONDS = 0.15
"""The same for a relay, and for a miner with several slots: a task of Dask costs some 30 ms."""

BATCH_NONCES = {"scrypt": 16}
"""Nonces that one thread hashes at once. With fewer, it is up to eight times slower."""

POOL_SECONDS = 0.0002
"""The pool's time for one shard: its lease, its result and its record, on a slow processor."""

ROUNDS_MIN = 2
QUICKEST_FACTOR = 4
"""A small shard measures its miner if the pool could serve all miners this many times meanwhile,
and if it takes this many times as long as the miner's quickest result."""

FIRST_SECONDS = 0.25
"""How long an express shard should take, and the first shard of a miner that gives a rate."""

FIRST_NONCES = 2**10
"""First shard of a miner that gives no rate. A fast miner needs a millisecond for it, and a very
slow one, as in a simulation, some seconds. The next shards follow the measured rate."""

TRANSIENT_SECONDS = 1.0
"""The shard time for a node that mines blocks. A lease that it still needs after it has renewed its
search is for a block without the latest payments."""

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
        self,
        settings: PoolSettings,
        miners: ConnectedMiners,
        audits: AuditQueue,
        spacing: Callable[[Job], int],
    ) -> None:
        self._settings, self._miners, self._spacing = settings, miners, spacing
        self._audits = audits

    def nonces(self, job: Job, miner: MinerRecord, left: float) -> int:
        """The size of this miner's next shard, if all miners should divide `left` nonces.

        A miner searches one shard in each of its *slots*. With the `rate` of one slot:

            size  = min(whole, max(part, tail), job.reach), and no more than its shares can prove
            whole = rate * shard time        2 s by default; longer on a slow line
            part  = rate / rate of all * left / 2        so all miners finish a job together
            tail  = rate * tail time         what the miner, its line and the pool can carry

        With a target, `left` is a part of the expected work: the answer waits for all shards before
        the proof, so a shard must be short compared with the whole search.

        Without `tail`, a cheater that reconnects often would leave only tiny shards to the others.
        A miner without a rate gets a small first shard. A fixed size replaces all this, but for a
        slow function it is only a maximum, or it could keep a miner from other jobs for days.
        """
        speed, fixed = miner.speed, self._settings.shard_nonces
        if fixed is not None and not job.is_slow:
            count = fixed
        elif rate := self._estimated_slot_rate(job, speed):
            seconds = self.seconds(speed) if speed.measured else FIRST_SECONDS
            if job.is_transient:
                seconds = min(seconds, max(TRANSIENT_SECONDS, ROUND_TRIPS * speed.delay_seconds))
            whole = rate * max(seconds, seconds_min(job))
            part = self._part(job, speed, rate, left)
            count = _round_shard_size(min(whole, part, job.reach, COUNT_MAX))
        else:
            count = self._size_without_rate(job, left)
        return self._cap_size(job, miner, min(count, fixed or count))

    def express_nonces(self, job: Job, miner: MinerRecord, left: float) -> int:
        """The size of an express lease. One round of these may have all `left` nonces."""
        seconds = max(FIRST_SECONDS, seconds_min(job), miner.speed.delay_seconds)
        if rate := self._estimated_slot_rate(job, miner.speed):
            count = min(rate * seconds, self._part(job, miner.speed, rate, left / TAIL_PART))
        else:
            count = min(FIRST_NONCES, FIRST_SECONDS / job.hash_seconds)
        most = self._settings.shard_nonces or COUNT_MAX
        return self._cap_size(job, miner, _round_shard_size(min(count, job.reach, most)))

    def seconds(self, speed: Speed) -> float:
        """The shard time: how long one slot of this miner should search a shard."""
        line_seconds = ROUND_TRIPS * speed.delay_seconds
        return max(self.usual_seconds(speed), speed.granted_seconds, line_seconds)

    def usual_seconds(self, speed: Speed) -> float:
        """The same on a fast line, for a miner that asks for no longer leases."""
        return max(self._settings.shard_seconds, speed.slots / SHARDS_A_SECOND_MAX)

    def _part(self, job: Job, speed: Speed, rate: float, left: float) -> float:
        """The part of `left` nonces for a slot of this rate, but at least its smallest shard."""
        total_rate = max(rate * speed.slots, self.rate_of_all(job, speed))
        # Its client may stop early, and gets only finished shards. A relay names no proof sooner.
        if job.opened.count > 1 or (job.is_transient and speed.workers and speed.slots == 1):
            left = min(left, max(job.done, total_rate * FIRST_SECONDS))
        seconds = left / total_rate
        batch = BATCH_NONCES.get(job.puzzle.function.family, 0) * speed.slot_threads
        return max(batch, rate * max(TAIL_PART * seconds, self._tail_seconds(job, speed)))

    def _tail_seconds(self, job: Job, speed: Speed) -> float:
        """The shortest shard that the miner, its line and the pool can carry.

        It is 0 while no miner has a measured rate.
        """
        usual = self._miners.rate_of(job.function).usual_rate
        if not (speed.measured or usual):
            return 0.0
        single = RELAY_TAIL_SECONDS if speed.workers else TAIL_SECONDS
        own = CLUSTER_TAIL_SECONDS if speed.slots > 1 else single
        miner = max(own, speed.slots / SHARDS_A_SECOND_MAX, seconds_min(job) / 2)
        # A short job is over before the pool has given a lease to each of many slots.
        work_seconds = min(job.total, job.proof_work) / usual if usual else math.inf
        pool = min(self.round_seconds(speed), math.sqrt(work_seconds * POOL_SECONDS))
        return max(miner, speed.line_seconds, pool)

    def round_seconds(self, speed: Speed) -> float:
        """The pool's time for one shard of each slot, or a relay's for one of each worker."""
        return POOL_SECONDS * max(self._miners.slots, speed.workers)

    def _estimated_slot_rate(self, job: Job, speed: Speed) -> float:
        """The rate of one slot; 0 if unknown. Until it is measured, at most that of the others."""
        usual = 0.0 if speed.measured else self._miners.rate_of(job.function).usual_rate
        return min(speed.rate_for(job), usual or RATE_HINT_MAX, RATE_HINT_MAX)

    def rate_of_all(self, job: Job, speed: Speed) -> float:
        """Hashes per second of all miners for this kind of puzzle, estimated from this miner's.

        A slot that is not measured yet counts as an average one, or the first results of a new
        pool would win most of its job.
        """
        usual = self._miners.rate_of(job.function).usual_rate
        rate = self._miners.slots * (usual or self._estimated_slot_rate(job, speed))
        counted = speed.by_function.get(job.function)
        return rate * (speed.rate_for(job) / counted) if counted else rate

    def _size_without_rate(self, job: Job, left: float) -> int:
        first = min(FIRST_NONCES, FIRST_SECONDS / job.hash_seconds)
        if usual := self._miners.rate_of(job.function).usual_rate:  # At most an equal part.
            first = min(first, max(left * TAIL_PART / self._miners.slots, usual * TAIL_SECONDS))
        return max(1, int(min(first, job.reach)))

    def _cap_size(self, job: Job, miner: MinerRecord, count: int) -> int:
        """Limit a size to what auditors can repeat and shares can prove. A trial has its own."""
        most = self._audits.nonces_max(miner, job)
        if self._audits.trial_due(miner, job):
            # A trial's own rate includes the round trip, so it gets more time.
            shown = FIRST_SECONDS * miner.standing.trial_of(job).rate
            own = TRIAL_SECONDS * self._estimated_slot_rate(job, miner.speed) or shown
            fixed = self._settings.shard_nonces or COUNT_MAX
            # A short job must not wait for a slow miner to search enough nonces for all shares.
            least = min(count, SHARES_EXPECTED) if miner.speed.measured else SHARES_EXPECTED
            count = int(min(max(own, least), most, job.reach, fixed))
        elif count > most:
            count = _round_shard_size(most)
        if job.target is not None and job.until is None:
            # The result names all proofs as shares, and has room for only some.
            count = min(count, SHARES_EXPECTED * job.target.work)
        if not job.is_slow:
            return count
        return min(count, self._spacing(job) * (miner.standing.slow_drift.observed + CREDIT_SHARES))

    def shows_rate(self, lease: LeaseRecord, count: int, now: float) -> bool:
        """Whether a result for `count` nonces measures the miner's rate.

        A small shard may mostly measure the line or the pool. It then counts only if it was faster
        than expected, or slower than a whole shard.
        """
        speed, size, seconds = lease.miner.speed, lease.stop - lease.start, now - lease.since
        if not speed.measured or size == self._settings.shard_nonces:
            return True
        expected, whole = lease.expected_seconds * count / size, self.seconds(speed)
        if not (0 < expected < SMALL_PART * whole and expected < seconds < whole):
            return True
        if expected < max(TAIL_SECONDS / 2, ROUNDS_MIN * self.round_seconds(speed)):
            return False
        if lease.since > lease.leased_at and expected > speed.quickest_seconds / 2:
            return True  # The lease has travelled while the miner searched the one before.
        return seconds > QUICKEST_FACTOR * speed.quickest_seconds


def seconds_min(job: Job) -> float:
    """The shortest shard time for this job; it matters only with a slow function."""
    return SHARD_HASHES_MIN * job.hash_seconds


def _round_shard_size(nonces: float) -> int:
    count = max(1, int(nonces))
    surplus = max(0, count.bit_length() - COUNT_BITS)
    return count >> surplus << surplus
