"""Ordered audits: which auditor does each one, when, and on which piece of the shard.

An audit searches a shard, or a piece of one, again under the same limit. `audit_policy.py` decides
which shards are audited and what the outcome means.

**Who audits.** Another miner that has passed its trial, and whose results carry enough evidence. A
miner that would need minutes gets the audit only if no faster one took it in time. After
`LOSSES_MAX` lost auditors the pool does the audit itself.

**Whose turn it is.** Users get equal parts of the auditors' time, and a user's jobs equal parts of
that. A job pays into its `Account` when an audit is added, and the sum is that audit's `turn`. The
audit with the lowest goes first (*self-clocked fair queuing*, Golestani, 1994). The audits of
trials wait for no turn. Those of the oldest connection go first, so that it can soon audit others.

**Pieces.** An audit should take its auditor as long as a shard. If the suspect was faster, or its
lease was as long as many shards (a relay's is), the auditor searches only a piece. Audits are then
more frequent, so that each nonce is as likely to be searched again as any other. If the settings
ask for everything to be searched again, an audit is always the whole shard. If auditors are too
slow for their part, less is searched again, because jobs wait for their audits. If only a much
slower auditor has time, it gets a part of the piece that takes it no longer. Toward the end of a
job pieces shrink, so that it does not wait for the audits of a miner with a GPU. And while all
auditors together need that long for the open audits of a miner, it gets no further one.

**No audit is skipped for lack of room.** If the audits are fixed by the settings, a miner that is
ahead of its auditors gets no new shard. A full queue holds back all miners. The results of open
leases still get their audits. A shard that is sure to be audited is cut for its auditors too.
"""

from __future__ import annotations

import math
import random
from bisect import insort
from collections import Counter
from collections.abc import Iterator
from itertools import islice
from operator import attrgetter
from typing import NamedTuple

import msgspec

from nonsuch.networks.pool.server.account import Account
from nonsuch.networks.pool.server.connected_miners import ConnectedMiners
from nonsuch.networks.pool.server.job import PROOF_PART, Job
from nonsuch.networks.pool.server.miner_record import KINDS_MAX, MinerRecord, Unaudited
from nonsuch.networks.pool.server.result_validation import Quota, Scan
from nonsuch.networks.pool.server.trial import TRIAL_SECONDS
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.work.puzzle import Merit
from nonsuch.work.shares import SHARES_EXPECTED, expected_shares

AHEAD_MAX = 16
"""With `--audit 1` or `--shard-nonces`, a miner gets no shard while it has this many open audits,
beside those of two rounds of leases. An urgent job would wait behind further ones."""

CANDIDATES_MAX = 64
"""How many waiting audits the pool considers for itself, or for a miner that asks for work; and how
many miners it considers for one of them."""

LOSSES_MAX = 3
"""Auditors that an audit may lose before the pool does it itself."""

SHARDS_AN_AUDIT_MAX = 3
"""An audit should start, and then finish, within this many shard times."""

OWN_RATE = 1.5e6
"""The pool's assumed hash rate until it has done an audit: the rate of `hashlib`."""

LAG_FACTOR_MAX = 20
"""A tiny audit may take the pool this many times as long as its hashes do."""

WORTH_SHARES = 16
"""With a slow function a shard has few shares or none, and an audit that finds none says nothing.
Audits that have confirmed this many count as the audit of one shard."""

LAST_AUDIT_PART = 0.1
"""The time for an audit in a short job, or at the end of a job, as a part of a shard time. Those
shards are shorter, so this makes pieces only of those of much faster miners."""

RATE_PART_MIN = 1e-6
"""Below this part of the pool's rate, auditors count as absent: it is a rounding error."""


class AuditVerdict(NamedTuple):
    """How many nonces the suspect left out, and how many the auditor left out."""

    suspect_missed: int = 0
    auditor_missed: int = 0


class Audit(msgspec.Struct, eq=False):
    """The nonces [start, stop) of a shard, `entry`, that are searched again for a `job`.

    `scan` is what the suspect reported for them. `testimony` is an auditor that found nothing
    wrong, and its result; if one of the two results is doubtful, the pool repeats the audit. If
    the audit `holds` the suspect, that gets no work until the audit has ended. `stands_for` and
    `is_express` are those of the suspect's lease. If it `is_urgent`, it waits for no fast auditor.
    """

    job: Job
    entry: Unaudited
    suspect: MinerRecord
    scan: Scan
    quota: Quota
    start: int
    stop: int
    since: float
    turn: float = 0.0
    losses: int = 0
    testimony: tuple[MinerRecord, Scan] | None = None
    holds: bool = False
    stands_for: int = 0
    is_express: bool = False
    is_urgent: bool = False

    @property
    def count(self) -> int:
        """How many nonces are to be searched again."""
        return self.stop - self.start

    @property
    def is_for_the_pool(self) -> bool:
        """Whether no miner may do it any more."""
        return self.testimony is not None or self.losses >= LOSSES_MAX

    def narrow(self, nonces: range) -> None:
        """Have only these nonces searched again."""
        self.start, self.stop = nonces.start, nonces.stop
        self.scan = self.scan.within(nonces)
        expected = expected_shares(self.count, self.quota.limit)
        self.quota = self.quota._replace(expected=expected)

    def shorten(self, count: int, rng: random.Random) -> None:
        """Have only `count` of these nonces searched again. No miner can tell which."""
        start = self.start + rng.randrange(self.count - count + 1)
        self.narrow(range(start, start + count))

    @property
    def part(self) -> float:
        """What it is worth if it passes, in shards: 1.0 if a usual one is searched again."""
        if self.job.is_slow:
            return len(self.scan.shares) / WORTH_SHARES
        return self.count / (self.entry.stop - self.entry.start)

    @property
    def is_whole(self) -> bool:
        """Whether the suspect's whole shard is searched again."""
        return (self.start, self.stop) == (self.entry.start, self.entry.stop)

    def verdict(self, again: Scan, *, blind: bool) -> AuditVerdict:
        """Compare with the auditor's result, which is `blind` if it names only the best nonce."""
        if blind or not self.suspect.evidence:
            return self._verdict_on_lowest(self.scan.best, again.best)
        if again.stop < self.stop:
            # The auditor ended at a proof; the suspect went on past it.
            return AuditVerdict(suspect_missed=1)
        claimed, repeated = set(self.scan.named), set(again.named)
        return AuditVerdict(len(repeated - claimed), len(claimed - repeated))

    def count_missed(self, witness: MinerRecord, testimony: Scan, truth: Scan) -> int:
        """How many nonces the pool found that this auditor did not name."""
        if not witness.evidence:
            return self._verdict_on_lowest(testimony.best, truth.best).suspect_missed
        return len(set(truth.named) - set(testimony.named))

    def _verdict_on_lowest(self, claim: Merit | None, best: Merit | None) -> AuditVerdict:
        if claim is None or best is None:
            return AuditVerdict()
        nonce, claimed = best[1], claim[1]
        rank, claimed_rank = (self.job.puzzle.prove(named).rank for named in (nonce, claimed))
        # Compare ranks only: if two are equal, a miner of that wire may name either. Some of these
        # miners also search `stop` itself, so a nonce there proves nothing.
        if rank < claimed_rank:
            return AuditVerdict(int(self.start <= nonce < self.stop))
        missed = claimed_rank < rank and self.start <= claimed < self.stop
        return AuditVerdict(0, int(missed))


class AuditQueue:
    """The audits that are `waiting`, in order; those `leased` to miners; and the pool's `own`.

    Those `of_trials` wait in a list of their own.

    The pool does its `own` audit as the search `task`, since `own_began_at`. `own_rates` has the
    rate of its latest one in hashes a second, by `Job.function`.
    """

    def __init__(self, settings: PoolSettings, miners: ConnectedMiners) -> None:
        self._settings, self._miners = settings, miners
        self.waiting: list[Audit] = []
        self.of_trials: list[Audit] = []
        self._account = Account()
        self._jobs_of_user = Counter[str]()
        self.leased: dict[int, Audit] = {}
        self.own: Audit | None = None
        self.own_began_at = 0.0
        self.own_rates = BoundedDict[str, float](KINDS_MAX)
        self.task = 0

    def __iter__(self) -> Iterator[Audit]:
        """All open audits."""
        yield from self.of_trials + self.waiting
        yield from self.leased.values()
        if self.own is not None:
            yield self.own

    def holds_back(self, miner: MinerRecord, *, is_express: bool = False) -> bool:
        """Whether this miner gets no shard now, because that might need one more audit.

        An auditor has a higher limit, or cheaters could keep all miners busy with audits alone. So
        has a miner that must pass a trial before it may audit, or it would never get its turn.

        Express leases are counted apart, so that neither short nor long jobs take all the room.
        """
        # Its leases count already, so that the end of any audit makes room for the next job.
        ahead = miner.standing.audits[is_express] + min(miner.load, miner.leases_max)
        if ahead >= AHEAD_MAX + 2 * miner.leases_max and self.is_fixed(miner):
            return True
        most, waiting = self._settings.audits_max, len(self.waiting)
        if miner.shard_credit <= 0:
            must_audit = waiting >= most and not self.trial_due(miner, self.waiting[0].job)
            if must_audit or len(self.of_trials) >= most:
                return True
        return waiting >= 2 * most

    def trial_due(self, miner: MinerRecord, job: Job) -> int:
        """What the miner's next lease of this job stands for; 0 if it needs no trial."""
        has_trial = self._settings.audit_fraction and miner.evidence
        return miner.standing.trial_of(job).stands_for(job) if has_trial else 0

    def nonces_max(self, miner: MinerRecord, job: Job) -> float:
        """The longest shard for this miner whose audit takes no longer than it should."""
        if self.trial_due(miner, job):
            # A busy pool measures too low a rate with tiny audits, and would cut ever smaller ones.
            rate = max(self.own_rate(job), min(OWN_RATE, LAG_FACTOR_MAX * self.own_rate(job)))
            return max(SHARES_EXPECTED, TRIAL_SECONDS * rate)
        if self.fraction(miner) < 1 or self._settings.shard_nonces is not None:
            return math.inf
        return self._auditors_rate(miner, job) * self._settings.shard_seconds

    def _auditors_rate(self, suspect: MinerRecord, job: Job) -> float:
        return self._others_slot_rate(suspect, job) or self.own_rate(job)

    def add(self, audit: Audit) -> None:
        """Add an audit. The pool does that of an express lease if no miner is idle."""
        self._update_counts(audit, 1)
        job, part = audit.job, self._account.part(audit.job.order)
        seconds = audit.count / self._auditors_rate(audit.suspect, job)
        part.time += seconds * self._jobs_of_user[job.user]
        audit.turn = part.time
        audit.is_urgent = audit.is_express or audit.stands_for > 0
        self._queue(audit)

    def _queue(self, audit: Audit) -> None:
        if audit.stands_for:
            insort(self.of_trials, audit, key=attrgetter("suspect.peer"))
        else:
            insort(self.waiting, audit, key=attrgetter("turn"))

    def _take(self, audit: Audit | None) -> Audit | None:
        if audit is not None:
            # Not its own turn: a fast miner takes late audits, while those of its shards wait.
            self._account.clock = max(self._account.clock, self.waiting[0].turn)
            self.waiting.remove(audit)
        return audit

    def finish(self, audit: Audit) -> None:
        """End an audit. Its job no longer waits for it."""
        audit.entry.waits = False
        self._update_counts(audit, -1)

    def _update_counts(self, audit: Audit, change: int) -> None:
        """A miner whose result looks unsearched gets no work until its audit has ended."""
        job = audit.job
        self._jobs_of_user[job.user] += bool(job.audits + change) - bool(job.audits)
        if not self._jobs_of_user[job.user]:
            del self._jobs_of_user[job.user]
        job.audits += change
        audit.suspect.standing.audits[audit.is_express] += change
        if audit.holds:
            audit.suspect.standing.doubted += change
            self._miners.update_idle(audit.suspect)

    def put_back(self, audit: Audit) -> None:
        """The auditor was lost, or is not believed: this audit is the next again."""
        audit.losses += 1
        self._queue(audit)

    def hurry(self, audit: Audit) -> None:
        """An auditor is too far for this short job: the audit is the next again, and urgent."""
        audit.is_urgent = True
        self._queue(audit)

    def repeat_in_pool(self, audit: Audit, witness: MinerRecord, testimony: Scan) -> None:
        """A miner found nothing wrong, but a result is doubtful: the pool repeats the audit."""
        audit.testimony = witness, testimony
        self._queue(audit)

    def drop(self, job: Job | None = None, suspect: MinerRecord | None = None) -> list[Audit]:
        """Drop the waiting audits of a job that is over, or of a miner that is already caught."""
        waiting = self.of_trials + self.waiting
        dropped = [audit for audit in waiting if audit.job is job or audit.suspect is suspect]
        for audit in dropped:
            (self.of_trials if audit.stands_for else self.waiting).remove(audit)
            self.finish(audit)
        return dropped

    # Which miner does an audit.

    def pop_for(self, miner: MinerRecord, now: float) -> Audit | None:
        """The next audit that this miner can and should do; never one of its own shards."""
        of_others = (audit for audit in self.waiting if audit.suspect is not miner)
        for audit in islice(of_others, CANDIDATES_MAX):
            wanted = now >= self.deadline_of(audit) or self.is_fast_enough(miner, audit)
            if wanted and self.can_audit(miner, audit):
                return self._take(audit)
        return None

    def pop_for_pool(self, now: float) -> Audit | None:
        """The next audit that the pool must do itself."""
        if self.of_trials:
            return self.of_trials.pop(0)
        candidates = islice(self.waiting, CANDIDATES_MAX)
        return self._take(next((a for a in candidates if self._needs_the_pool(a, now)), None))

    def _needs_the_pool(self, audit: Audit, now: float) -> bool:
        """Whether no miner can do the audit, or none has taken it in time."""
        miners = islice(self._miners.by_peer.values(), CANDIDATES_MAX)
        auditors = (miner for miner in miners if miner.is_able and self.can_audit(miner, audit))
        return now >= self.deadline_of(audit) or not any(auditors)

    def deadline_of(self, audit: Audit) -> float:
        """From this time on, any miner may do the audit, however slow it is."""
        seconds = 0.0 if audit.is_urgent else SHARDS_AN_AUDIT_MAX * self._settings.shard_seconds
        return audit.since + seconds

    def is_fast_enough(self, miner: MinerRecord, audit: Audit) -> bool:
        """Whether this miner would finish soon, or sooner than most other miners."""
        if self._settings.shard_nonces is not None:
            return True  # A shard of fixed size takes it as long.
        speed, usual = miner.speed, self._others_slot_rate(audit.suspect, audit.job)
        if not usual or speed.by_function.get(audit.job.function, 0.0) >= usual:
            return True
        rate = speed.rate_for(audit.job)
        if not speed.measured:  # A miner with many slots stays so until all are busy at once.
            rate = min(rate, usual) if miner.results else 0.0
        return audit.count <= rate * SHARDS_AN_AUDIT_MAX * self._settings.shard_seconds

    def own_rate(self, job: Job) -> float:
        """What the pool is taken to hash of this job in a second."""
        usual = 1 / job.hash_seconds if job.is_slow else OWN_RATE
        return self.own_rates.get(job.function, usual)

    def shorten_to_rate(self, audit: Audit, rate: float, rng: random.Random) -> None:
        """Shorten an audit if an auditor of this rate would need too long.

        Not if everything is to be searched again, or if a miner has done this audit before.
        """
        count = max(1, int(rate * SHARDS_AN_AUDIT_MAX * self._settings.shard_seconds))
        is_fixed = self.is_fixed(audit.suspect) or audit.stands_for
        if rate and count < audit.count and not is_fixed and audit.testimony is None:
            audit.shorten(count, rng)

    def is_fixed(self, suspect: MinerRecord) -> bool:
        """Whether the settings ask for whole audits of this miner, however slow auditors are."""
        return self._settings.shard_nonces is not None or self.fraction(suspect) >= 1

    def fraction(self, suspect: MinerRecord) -> float:
        """The part of this miner's nonces that should be searched again."""
        settings = self._settings
        is_usual = suspect.evidence or settings.audit_fraction >= 1  # That promises all shards.
        return settings.audit_fraction if is_usual else settings.blind_audit_fraction

    def can_audit(self, miner: MinerRecord, audit: Audit) -> bool:
        """Whether this is another miner that has passed, has the evidence, and can search it."""
        suspect, job = audit.suspect, audit.job
        # A miner that has connected again has a new record, and must not audit itself.
        if miner is self._miners.lives.get(suspect.life, suspect) or audit.is_for_the_pool:
            return False
        has_evidence = miner.evidence or not suspect.evidence
        return has_evidence and miner.can_search(job) and not self.trial_due(miner, job)

    def piece_count(self, suspect: MinerRecord, job: Job, count: int, fraction: float) -> int:
        """Into how many pieces to cut `count` nonces of a job; an auditor searches one of them.

        One piece should take an auditor as long as a shard. `fraction` of all nonces should be
        searched again; if auditors are too slow for that, a piece may take them up to
        `SHARDS_AN_AUDIT_MAX` times as long, but not much longer than the rest of the job.
        """
        if self.is_fixed(suspect):
            return 1
        rate = self._others_slot_rate(suspect, job) or self.own_rates.get(job.function)
        rate = rate or suspect.speed.rate_for(job)
        if not rate:
            return 1
        shards = count / (rate * self._settings.shard_seconds)
        least = shards / self._audit_length_max(job)
        wanted = max(1 / max(fraction, 1 / count), least)
        return max(1, int(min(max(shards, least), wanted, count)))

    def is_behind(self, suspect: MinerRecord, job: Job, count: int) -> bool:
        """Whether the auditors would need too long for `count` more nonces of this miner.

        If there is only the pool beside a miner with a GPU, the job would wait for it.
        """
        own = (audit for audit in self if audit.suspect is suspect)
        open_nonces = sum(audit.count for audit in own if audit.job.function == job.function)
        rate = self._others_rate_and_slots(suspect, job)[0] or self.own_rates.get(job.function, 0.0)
        seconds = self._audit_length_max(job) * self._settings.shard_seconds
        return open_nonces > 0 and open_nonces + count > rate * seconds

    def _audit_length_max(self, job: Job) -> float:
        """How many shard times an audit may take, for the nonces that its job very likely needs."""
        free = min(job.book.free, PROOF_PART * job.proof_work)
        rate = self._miners.rate_of(job.function).rate
        shards_left = free / (rate * self._settings.shard_seconds) if rate else math.inf
        # It may have to wait for an audit that is as long, so it gets half of the time.
        return min(SHARDS_AN_AUDIT_MAX, max(LAST_AUDIT_PART, shards_left / 2))

    def _others_slot_rate(self, suspect: MinerRecord, job: Job) -> float:
        """Average hashes a second of one slot of the other miners; 0.0 if none is measured."""
        rate, slots = self._others_rate_and_slots(suspect, job)
        return rate / slots if rate else 0.0

    def _others_rate_and_slots(self, suspect: MinerRecord, job: Job) -> tuple[float, int]:
        """Hashes a second and slots of all other miners together; 0.0 if none is measured."""
        total, speed = self._miners.rate_of(job.function), suspect.speed
        rate, slots, own = total.rate, total.slots, speed.by_function.get(job.function)
        if self._miners.by_peer.get(suspect.peer) is suspect and own:
            rate, slots = rate - own * speed.slots, slots - speed.slots
        shown = slots > 0 and rate > RATE_PART_MIN * total.rate
        return (rate, slots) if shown else (0.0, 0)
