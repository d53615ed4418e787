"""The miners that are connected to a pool, with their names and the sums of their rates.

A miner that is silent for too long stays in the list, but its rate and its slots do not count.

**Names.** A miner chooses its own name, and a whole class may choose the same:
`nonsuch.support.basics.person_names` numbers them. Facts, statistics and dashboards use these
names.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from itertools import chain, islice

import msgspec

from nonsuch.core import Session
from nonsuch.errors import RemoteError
from nonsuch.networks.pool import messages
from nonsuch.networks.pool.heartbeats import DELAY_SECONDS_MAX
from nonsuch.networks.pool.messages import WORDS_MAX, Capacity, Hello
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.server.miner_record import KINDS_MAX, LeaseRecord, MinerRecord, Speed
from nonsuch.networks.pool.server.trial import TRIAL_SECONDS
from nonsuch.protocols.tokens import Right
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.support.basics.person_names import PersonNames
from nonsuch.support.basics.token_buckets import Budget
from nonsuch.support.text.addresses import host_of

EXPRESS_MINERS_MAX = 64
"""Miners that are considered for a short job at once. The next round considers further ones."""

SMALL_SECONDS = 0.1
"""A lease whose search takes less shows the lag of its miner."""

PEOPLE_MAX = 1_000
"""People whose names are remembered, so that the log names their clients like their miners."""


class TooOften(RemoteError):
    """A peer sends too many messages that cost it no work. After a hundred errors it must go."""

    cost = 10


class PoolSession(Session, eq=False, kw_only=True):
    """A connection to a miner, to a client, or to a peer that has not said hello.

    `person` is the text by which the pool knows a person again, and `name` is for people. Its
    jobs have the `owner` that its hello names. `right` is what its token allows.

    Its wire may limit what it can do: whether a client `can_return` for its answer, whether a miner
    sends shares as `evidence` and `can_stop` a lease, and the highest `puzzle_version`.
    """

    wire: str
    name: str = ""
    owner: str = ""
    person: str = ""
    right: Right = ""
    can_return: bool = True
    evidence: bool = True
    can_stop: bool = True
    puzzle_version: int = messages.PUZZLE_VERSION
    miner: MinerRecord | None = None
    takes_clear: bool = False
    is_transient: bool = False
    budget: Budget = msgspec.field(default_factory=lambda: Budget(WORDS_MAX, WORDS_MAX))

    @property
    def user(self) -> str:
        """As `JobOpened.user`."""
        return self.person or self.owner

    def count_message(self, now: float) -> None:
        """Count a message that is not an expected result. Raises `TooOften`."""
        if not self.budget.spend(now):
            raise TooOften(f"more than {WORDS_MAX} messages without results in 1 s")


class FunctionRate(msgspec.Struct):
    """The miners that have a measured rate for one hash function: their rate, and their slots."""

    rate: float = 0.0
    slots: int = 0
    by_distance: dict[float, tuple[float, int]] = {}

    @property
    def usual_rate(self) -> float:
        """Average rate of a slot; 0.0 without any."""
        return self.rate / self.slots if self.slots else 0.0

    def add(self, rate: float, slots: int, distance: float) -> None:
        """Add to the rate and the slots at this `Speed.distance`, or subtract from them."""
        self.rate, self.slots = max(0.0, self.rate + rate), self.slots + slots
        old_rate, old_slots = self.by_distance.pop(distance, (0.0, 0))
        if old_slots + slots:
            self.by_distance[distance] = old_rate + rate, old_slots + slots


def nearest_first(miners: Iterable[MinerRecord]) -> list[MinerRecord]:
    """These miners by the delay of their results. Those that are about as near keep their order."""
    return sorted(miners, key=lambda miner: max(miner.speed.distance, miner.speed.delay_seconds))


class ConnectedMiners:
    """All miners. Those that have a free slot are `idle`, in the order in which they became so.

    Miners without evidence are listed separately, in `idle_blind`: they can search only few jobs.
    `express` has at least all miners that want an express lease.
    `lives` are the miners by the number that each keeps while it runs, and by the person and the
    name that it wants. `people` are the latest names of people.

    These are sums over all miners that are not `silent`: their `slots`, the
    `measured_slots` of those with a measured rate, how many are `able` to search, and how many of
    these search `with_shares`. `declines` counts those that have declined a job, by its id.
    `rate_of` has a sum of rates for each hash function. `pool` is the pool's own name.
    """

    def __init__(self, pool: str = "") -> None:
        self.by_peer: dict[int, MinerRecord] = {}
        self.lives: dict[object, MinerRecord] = {}
        self.people = BoundedDict[str, str](PEOPLE_MAX)
        self.idle: dict[int, MinerRecord] = {}
        self.idle_blind: dict[int, MinerRecord] = {}
        self.express: dict[int, MinerRecord] = {}
        self.slots = self.measured_slots = 0
        self.able = self.with_shares = self.silent = 0
        self.arrivals = 0
        """How often a miner has become able to search, or to search more jobs."""
        # Miners that are able, by their `puzzle_version`; sums of rates by `Job.function`.
        self._versions = Counter[int]()
        self._rates: dict[str, FunctionRate] = {}
        self.declines = Counter[str]()
        self._names = PersonNames(pool)

    @property
    def has_idle(self) -> bool:
        """Whether any miner has a free slot."""
        return bool(self.idle or self.idle_blind)

    @property
    def all_idle(self) -> Iterator[MinerRecord]:
        """All miners that have a free slot."""
        return chain(self.idle.values(), self.idle_blind.values())

    def first_idle(self, count: int) -> list[MinerRecord]:
        """The first `count` idle miners of each kind."""
        kinds = (self.idle, self.idle_blind)
        return [miner for idle in kinds for miner in islice(idle.values(), count)]

    def miners_for_express(
        self, job: Job, may_take: Callable[[MinerRecord], bool] = lambda _: True
    ) -> Iterator[MinerRecord]:
        """Miners for an express lease of this job. Each must get one."""
        if not self.able_for(job):
            return
        for miner in nearest_first(islice(self.express.values(), EXPRESS_MINERS_MAX)):
            self.express.pop(miner.peer)
            self.update_idle(miner)
            if miner.wants_express and miner.can_search(job) and may_take(miner):
                del self.express[miner.peer]
                yield miner

    def rate_of(self, function: str) -> FunctionRate:
        """The sums for the jobs with this `Job.function`."""
        return self._rates.get(function) or FunctionRate()

    def rates(self) -> dict[str, float]:
        """Hashes a second by the function that each miner searched last, highest first: O(n)."""
        sums: dict[str, float] = {}
        for miner in self.by_peer.values():
            if miner.state != "silent" and (rate := miner.speed.measured_rate):
                sums[miner.speed.function] = sums.get(miner.speed.function, 0.0) + rate
        return dict(sorted(sums.items(), key=lambda pair: -pair[1])[:KINDS_MAX])

    def likely_rate(self) -> float:
        """The rate of all miners with SHA-256. Until one is measured, their hints count: O(n)."""
        able = (miner for miner in self.by_peer.values() if miner.is_able)
        return self.rate_of("").rate or sum(miner.speed.hint for miner in able)

    def able_for(self, job: Job) -> int:
        """How many miners can search this job."""
        able = sum(n for version, n in self._versions.items() if version >= job.puzzle_version)
        return max(0, able - self.declines.get(job.id, 0))

    def why_none_able(self, job: Job) -> str:
        """Why none of the miners can search this job: a key of `CAUSES`, or empty."""
        if not self.able or self.able_for(job):
            return ""
        if not self.with_shares:
            return "wire"
        cause = job.cause if self.declines[job.id] else "version"
        return cause if cause in messages.CAUSES else ""

    def decline(self, miner: MinerRecord, job: Job) -> bool:
        """A miner that is not silent cannot search this job. Returns whether that is new."""
        if job.id in miner.declined or job.puzzle_version > miner.puzzle_version:
            return False
        miner.declined.add(job.id)
        self.declines[job.id] += 1
        return True

    def reconsider(self, miner: MinerRecord) -> None:
        """A miner that is not silent wants the jobs again that it has declined."""
        self.declines.subtract(miner.declined)
        miner.declined.clear()
        self.arrivals += 1

    def forget_job(self, job: Job) -> list[MinerRecord]:
        """A job has ended. Returns the miners that know its puzzle."""
        self.declines.pop(job.id, None)
        informed: list[MinerRecord] = []
        for miner in self.by_peer.values():
            if job.id in miner.known_jobs or job.id in miner.declined:
                miner.known_jobs.pop(job.id, None)
                miner.declined.discard(job.id)
                informed.append(miner)
        return informed

    def add_miner(self, peer: PoolSession, hello: Hello, rate_hint: float) -> MinerRecord:
        """Add a peer that has said that it is a miner."""
        number, evidence = peer.number, peer.evidence
        name, host = hello.name or f"miner {number}", host_of(peer.address)
        name = peer.name = self._names.take(name, peer.person, host, before=hello.known_as)
        if peer.person:
            self.people[peer.person] = name
        speed = Speed(rate_hint, threads=hello.threads)
        version = min(hello.puzzle_version, peer.puzzle_version)
        miner = MinerRecord(number, peer.address, peer.wire, name, evidence, speed, version)
        miner.can_stop, miner.takes_express = peer.can_stop, hello.takes_express
        # The margin is for an express lease, and for one whose `Revoke` was lost.
        miner.stack_max = min(hello.leases_max, messages.LEASES_STACKED_MAX) - 2 if evidence else 0
        peer.miner = self.by_peer[number] = miner
        self._update_miner_totals(miner, 1)
        self.update_idle(miner)
        return miner

    def _update_miner_totals(self, miner: MinerRecord, sign: int) -> None:
        """Add a miner to the sums, or subtract it if `sign` is -1."""
        self._update_slot_sums(miner, sign)
        self.arrivals += sign > 0
        for job in miner.declined:
            self.declines[job] += sign

    def _update_slot_sums(self, miner: MinerRecord, sign: int) -> None:
        speed = miner.speed
        self.slots += sign * speed.slots
        self.measured_slots += sign * speed.slots if speed.measured else 0
        self.able += sign * miner.is_able
        self.with_shares += sign * (miner.is_able and miner.evidence)
        self._versions[miner.puzzle_version] += sign * miner.is_able
        self._update_rate_sums(speed, sign)

    def _update_rate_sums(self, speed: Speed, sign: int) -> None:
        for function, rate in speed.by_function.items():
            total = self._rates.setdefault(function, FunctionRate())
            total.add(sign * rate * speed.slots, sign * speed.slots, speed.distance)
            if not total.slots:
                del self._rates[function]

    def _set_function_rate(self, speed: Speed, function: str, slot_rate: float) -> None:
        """A miner has this rate for a function now; 0 if it is not known."""
        if slot_rate and speed.measured:
            self._update_rate_sums(speed, -1)
            speed.by_function[function] = slot_rate
            if len(speed.by_function) > KINDS_MAX:
                del speed.by_function[next(iter(speed.by_function))]
            self._update_rate_sums(speed, 1)

    def set_silent(self, miner: MinerRecord, *, silent: bool) -> None:
        """A miner has been silent for too long, or is heard again."""
        if silent:
            self._update_miner_totals(miner, -1)
        miner.state = "silent" if silent else "ready"
        self.silent += 1 if silent else -1
        if not silent:
            self._update_miner_totals(miner, 1)
        self.update_idle(miner)

    def remove_miner(self, miner: MinerRecord) -> None:
        """Remove a miner; its connection may still be open."""
        del self.by_peer[miner.peer]
        self._idle_list_of(miner).pop(miner.peer, None)
        self.express.pop(miner.peer, None)
        self._names.give_back(miner.name)
        for key in (miner.life, miner.whose):
            if self.lives.get(key) is miner:
                del self.lives[key]
        if miner.state == "silent":
            self.silent -= 1
        else:
            self._update_miner_totals(miner, -1)
        miner.state = "gone"

    def on_result(
        self, lease: LeaseRecord, count: int, now: float, *, shows_rate: bool = True
    ) -> None:
        """Update the rates: a lease came back with `count` of its nonces searched."""
        miner = lease.miner
        miner.results += 1
        self.measure_lag(lease, now, count)
        if miner.state == "overdue":
            miner.state = "ready"
        if lease.job.is_trial or (lease.stands_for and lease.expected_seconds < 2 * TRIAL_SECONDS):
            # Its time is that of the line, or of a compiler.
            trial = miner.standing.trial_of(lease.job)
            trial.rate = max(trial.rate, count / max(TRIAL_SECONDS, now - lease.since))
            miner.speed.skip(now)
        elif lease.is_express:
            miner.speed.measure_express(lease.job, count, now - lease.leased_at)
        elif shows_rate or lease.is_tiny:
            self._measure_rate(lease, count, now)
        else:
            miner.speed.skip(now)
        # The first result may have waited for a compiler, and a later one for other leases.
        if count and miner.results > 1 and lease.began_at == lease.leased_at:
            miner.speed.quickest_seconds = min(miner.speed.quickest_seconds, now - lease.leased_at)

    def measure_lag(self, lease: LeaseRecord, now: float, count: int = 0) -> None:
        """A lease has ended after `count` nonces. With 0, its result would have come even later."""
        if lease.began_at != lease.leased_at:
            return
        job, speed = lease.job, lease.miner.speed
        # A slow line also lowers the measured rate, so the highest known one counts.
        rate = max(speed.rate_for(job), self.rate_of(job.function).usual_rate)
        rate = rate if job.function else max(rate, speed.hint / max(1, speed.slots))
        seconds = (count or lease.stop - lease.start) / rate if rate else math.inf
        lag = now - lease.leased_at - seconds
        if seconds < SMALL_SECONDS:
            if lease.stands_for and speed.has_lag:
                lag = min(lag, speed.lag_seconds)  # A wait for a compiler is no distance.
            speed.has_lag |= count > 0
            self.set_lag(lease.miner, lag if count else max(lag, speed.lag_seconds))
        elif lease.stands_for and not count:
            # At a low hash rate, no lease of a trial is small, and each short job would wait for
            # one. If this lag is too high, a ping corrects it.
            self.set_lag(lease.miner, max(lag, speed.lag_seconds))

    def set_lag(self, miner: MinerRecord, seconds: float) -> None:
        """Change the lag of a miner, if that counts in the sums."""
        if miner.state not in ("silent", "gone"):
            self._update_rate_sums(miner.speed, -1)
            miner.speed.lag_seconds = max(0.0, min(seconds, DELAY_SECONDS_MAX))
            self._update_rate_sums(miner.speed, 1)

    def _measure_rate(self, lease: LeaseRecord, count: int, now: float) -> None:
        speed, function = lease.miner.speed, lease.job.function
        was_measured = speed.measured
        speed.measure(lease.job, count, lease.leased_at, lease.since, now, is_tiny=lease.is_tiny)
        rate, slots = speed.slot_rate, speed.slots
        if speed.measured and not was_measured:
            self.measured_slots += slots
        if function in speed.by_function and rate and slots:  # as for nearly every result
            change = (rate - speed.by_function[function]) * slots
            self._rates[function].add(change, 0, speed.distance)
            speed.by_function[function] = rate
        else:
            self._set_function_rate(speed, function, rate)

    def slow_down(self, lease: LeaseRecord, now: float) -> None:
        """Lower the rate of a miner whose lease is late, as if it had searched half of it."""
        miner, job = lease.miner, lease.job
        miner.speed.slow_down(job, (lease.stop - lease.start) / (now - lease.since) / 2)
        self._set_function_rate(miner.speed, job.function, miner.speed.rate_for(job))

    def resize(self, miner: MinerRecord, capacity: Capacity) -> None:
        """A miner has a new number of slots. It keeps its leases."""
        self._update_slot_sums(miner, -1)
        self.arrivals += capacity.slots > 0 and not miner.speed.slots
        miner.speed.resize(capacity)
        self._update_slot_sums(miner, 1)
        self.update_idle(miner)

    def update_idle(self, miner: MinerRecord) -> None:
        """Add a miner to the idle ones or remove it, after its leases have changed."""
        idle = self._idle_list_of(miner)
        if miner.has_room and miner.state != "gone":
            idle[miner.peer] = miner
        else:
            idle.pop(miner.peer, None)
        if miner.takes_express and miner.peer not in self.express and miner.wants_express:
            self.express[miner.peer] = miner

    def move_to_back(self, miner: MinerRecord) -> None:
        """Do the same, but put the miner behind all other idle ones."""
        self._idle_list_of(miner).pop(miner.peer, None)
        self.update_idle(miner)

    def _idle_list_of(self, miner: MinerRecord) -> dict[int, MinerRecord]:
        return self.idle if miner.evidence else self.idle_blind

    def check_invariants(self) -> None:
        """Assert every invariant."""
        for number, miner in self.by_peer.items():
            idle = number in self._idle_list_of(miner)
            assert idle <= miner.has_room, "an idle miner has no free slot"
            assert miner.load == len(miner.leases) - (miner.express is not None)
            assert miner.ahead.keys() <= miner.leases.keys()
            assert all(lease.began_at is None for lease in miner.ahead.values())
        assert all(miner.peer in self.by_peer for miner in self.all_idle)
        active = [miner for miner in self.by_peer.values() if miner.state != "silent"]
        assert self.silent == len(self.by_peer) - len(active)
        assert self.slots == sum(miner.speed.slots for miner in active)
        speeds = (miner.speed for miner in active)
        shown = (speed.slots for speed in speeds if speed.measured)
        assert self.measured_slots == sum(shown)
        assert self.able == sum(miner.is_able for miner in active)
        assert self.with_shares == sum(miner.is_able and miner.evidence for miner in active)
        assert self.declines == Counter(job for miner in active for job in miner.declined)
        assert self._versions == Counter(miner.puzzle_version for miner in active if miner.is_able)
        for function, total in self._rates.items():
            members = (miner.speed for miner in active if function in miner.speed.by_function)
            assert total.slots == sum(speed.slots for speed in members)
        assert len({miner.name for miner in self.by_peer.values()}) == len(self.by_peer)
        assert all(self.by_peer.get(miner.peer) is miner for miner in self.lives.values())
