"""Which miner gets which work now.

A miner gets work after each of its results (`refill`), and idle miners at the end of each event
(`serve_idle`). They get shards of jobs (`dispatch`), audits, and at the end of a job copies of slow
miners' shards (`racing`). Then busy miners get express leases of short jobs. If no miner can do an
audit, the pool does it itself.
"""

from __future__ import annotations

import heapq
import math
from functools import partial
from itertools import chain, islice

from nonsuch.networks.pool.server.audit_queue import Audit
from nonsuch.networks.pool.server.connected_miners import nearest_first
from nonsuch.networks.pool.server.job_lifecycle import State
from nonsuch.networks.pool.server.job_queue import PLENTY, TAIL_SECONDS
from nonsuch.networks.pool.server.miner_record import MinerRecord
from nonsuch.networks.pool.server.stragglers import COPY_GAIN, Racing
from nonsuch.work.goals import Shares

SERVED_AT_ONCE = 500
"""Leases given in one event. They can travel while the next ones are prepared."""

STACK_SECONDS = 0.25
"""While many jobs wait, a miner gets leases for this time at least, however many that are."""

LEASES_OPEN_MAX = 2**17
"""Open leases at once. Any miner may take leases from the first half. The second half is divided
equally between all miners, so that miners that join later get work too."""

AUDITORS_LOOK_MAX = 8
"""Idle miners that are considered for an audit that another miner, or the pool, is doing."""

MISSES_MAX = 16
"""Idle miners without suitable work, or short jobs without a miner, after which serving stops."""


class Serving:
    """Gives work to miners."""

    def __init__(self, pool: State) -> None:
        self._pool = pool
        self.racing = Racing(pool)

    def serve_idle(self) -> None:
        """Offer all work that waits. O(1) if none waits, or if no miner can take any."""
        pool = self._pool
        desk, has_idle = pool.desk, pool.roster.has_idle
        if has_idle and desk.own is not None:
            self._hand_over(desk.own)
        if has_idle and desk.given:
            self._take_over()
        if has_idle and (pool.dispatcher.queue or desk.waiting):
            self._refill_idle()
        if pool.dispatcher.short:
            self._serve_short()
        if desk.waiting and desk.own is None:
            self._audit_here(desk.waiting[0])
        if pool.leases:
            pool.wake()

    def _refill_idle(self) -> None:
        pool = self._pool
        roster, dispatcher, desk = pool.roster, pool.dispatcher, pool.desk
        given = misses = 0
        blind = dispatcher.versions[0] or desk.waiting
        idle = chain(roster.idle.values(), roster.idle_blind.values() if blind else ())
        for miner in nearest_first(islice(idle, SERVED_AT_ONCE + MISSES_MAX)):
            if not dispatcher.queue and not desk.waiting:
                break
            leases = self.refill(miner)
            given += leases
            if not leases:
                misses += 1
                roster.place_last(miner)
            if given >= SERVED_AT_ONCE:
                pool.at(pool.now, _next_event)
                break
            if misses >= MISSES_MAX:
                pool.wake()
                break

    def _serve_short(self) -> None:
        """Give express leases. If all miners have one, the jobs stay for the next free miner."""
        short, roster, misses = self._pool.dispatcher.short, self._pool.roster, 0
        while short and (roster.express or not short[0][2].queued):
            job = heapq.heappop(short)[2]
            miners = roster.express_takers(job, partial(self._pool.dispatcher.may_express, job))
            while job.queued and (miner := next(miners, None)):
                self._pool.lease_express(job, miner)
            misses += job.queued and roster.able_for(job) > 0
            if misses >= MISSES_MAX:
                short.clear()  # The next round finds them again.

    # One miner.

    def refill(self, miner: MinerRecord) -> int:
        """Give a miner work until it has enough; if it has a free slot left, it is idle.

        Returns how many leases it got, at most `SERVED_AT_ONCE`.
        """
        if miner.state in ("gone", "silent") or miner.draining or miner.standing.doubted:
            return 0
        miner.begin_next(self._pool.now)
        given, most = 0, min(SERVED_AT_ONCE, miner.leases_max - miner.load)
        if self.racing.late and most > 0:
            given += self.racing.race_late(miner)
        while given < most and self._give(miner):
            given += 1
        if given >= most and len(self._pool.dispatcher.queue) > PLENTY * self._pool.roster.slots:
            given += self._stack(miner)
        if miner.has_room and given < SERVED_AT_ONCE:
            given += self.racing.race_slow(miner)
        self._pool.roster.place(miner)
        return given

    def _stack(self, miner: MinerRecord) -> int:
        """Give it further leases while all are tiny: otherwise it would mostly wait for them."""
        if miner.load >= miner.stack_max or not (miner.speed.measured and miner.is_able):
            return 0
        # A lease without an expected time may be long.
        seconds = sum(lease.expected_seconds or math.inf for lease in miner.leases.values())
        before = miner.load
        while seconds < STACK_SECONDS and miner.load < miner.stack_max and self._give(miner):
            seconds += miner.leases[self._pool.number].expected_seconds or math.inf
        return miner.load - before

    def _give(self, miner: MinerRecord) -> bool:
        if miner.must_finish_one:
            return False
        if not self._pool.desk.waiting:
            return self._give_shard(miner)
        # A miner gets shards and audits in turn: cheaters can cause more audits than others can do.
        if miner.audited:
            return self._give_shard(miner) or self._give_next_audit(miner)
        return self._give_next_audit(miner) or self._give_shard(miner)

    def _give_shard(self, miner: MinerRecord) -> bool:
        if len(self._pool.leases) >= LEASES_OPEN_MAX // 2 and not self._may_hold_more(miner):
            return False
        is_given = self._pool.lease_next(miner)
        miner.audited &= not is_given
        return is_given

    def _may_hold_more(self, miner: MinerRecord) -> bool:
        """Whether it holds no leases, or fewer than its part of the second half of all leases."""
        part = LEASES_OPEN_MAX // 2 // len(self._pool.roster.miners)
        return len(miner.leases) + len(miner.returned) < max(1, part)

    # Audits.

    def _give_next_audit(self, miner: MinerRecord) -> bool:
        desk = self._pool.desk
        audit = desk.take_for(miner, self._pool.now)
        if audit is not None:
            if not desk.suits(miner, audit):
                desk.fit(audit, miner.speed.pace(audit.job), self._pool.rng)
            self._give_audit(audit, miner)
        return audit is not None

    def _give_audit(self, audit: Audit, miner: MinerRecord) -> None:
        miner.audited = True
        self._pool.lease_audit(audit, miner)
        self._pool.roster.place(miner)

    def _hand_over(self, own: Audit) -> None:
        """Give the pool's own audit to an idle miner: the pool has other work."""
        desk = self._pool.desk
        for miner in self._pool.roster.first_idle(AUDITORS_LOOK_MAX):
            if desk.can_audit(miner, own) and desk.suits(miner, own):
                self._give_audit(self._pool.stop_own_audit(own), miner)
                return

    def _take_over(self) -> None:
        """Give audits that a slow miner holds to idle miners that would finish them sooner."""
        pool = self._pool
        for number, audit in list(islice(pool.desk.given.items(), AUDITORS_LOOK_MAX)):
            lease = pool.leases[number]
            remaining = lease.miner.remaining_seconds(lease, pool.now)
            for miner in pool.roster.first_idle(AUDITORS_LOOK_MAX):
                if miner is not lease.miner and self._gains(miner, audit, remaining):
                    audit.losses += 1  # This limits how often the audit changes hands.
                    began_at = pool.now if lease.began_at is None else lease.began_at
                    is_late = pool.now - began_at > lease.expected_seconds
                    if is_late and lease.returned_at is None:  # Or the miner would win it back.
                        pool.roster.slow_down(lease, pool.now)
                    pool.revoke(number)
                    self._give_audit(audit, miner)
                    break

    def _gains(self, miner: MinerRecord, audit: Audit, remaining_seconds: float) -> bool:
        """Whether this miner would finish the audit much sooner."""
        if miner.draining or not self._pool.desk.can_audit(miner, audit):
            return False
        rate = miner.speed.pace(audit.job) if miner.speed.measured else 0.0
        return audit.count * COPY_GAIN < rate * (remaining_seconds - TAIL_SECONDS)

    def _audit_here(self, audit: Audit) -> None:
        """Do an audit in the pool if no miner can, or none has in time; one at a time."""
        desk = self._pool.desk
        if desk.needs_the_pool(audit, self._pool.now):
            desk.waiting.popleft()
            desk.fit(audit, desk.own_rate(audit.job), self._pool.rng)
            desk.own, desk.own_began_at = audit, self._pool.now
            goal = Shares(audit.quota.limit, audit.job.until)
            desk.task = self._pool.search(audit.job.puzzle, range(audit.start, audit.stop), goal)
        else:
            self._pool.wake(desk.patient_until(audit) - self._pool.now)


def _next_event() -> None:
    """Causes an event, at whose end the pool serves further idle miners."""
