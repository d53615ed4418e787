"""A pool's core by hand: `Table` is the pool and its clock, a `Seat` one connection to it."""

from __future__ import annotations

import functools
import random
from collections.abc import Callable, Sequence

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import (
    Answer,
    Beat,
    Hello,
    Lease,
    PuzzleForm,
    Result,
    Revoke,
    Submit,
    target_of,
)
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.records import Replay
from nonsuch.networks.pool.relay import RelayPool
from nonsuch.networks.pool.scenarios.cheats import PoolCheat
from nonsuch.networks.pool.server.audit_queue import AuditQueue
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.networks.pool.statistics import PoolStatistics
from nonsuch.node import (
    Close,
    Connected,
    Disconnected,
    Effect,
    Event,
    Persist,
    Received,
    Search,
    Searched,
    Send,
    Started,
)
from nonsuch.work.goals import Lowest, Shares
from nonsuch.work.presets import liteminer, plain
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.ranges import RangeSet
from nonsuch.work.shares import Rehash, hashed_extremes, limit_of_bits
from nonsuch.work.target import Target
from tests.networks.bench import Bench

PUZZLE = plain(b"a pool by hand ")
FORM = PuzzleForm.of(PUZZLE)
KNOWN_AS = ("a pool by hand ", "plain")

TRUSTING = PoolSettings(audit_fraction=0, blind_audit_fraction=0)
"""Nothing is scanned again: for stories that are about something else."""

THOROUGH = PoolSettings(audit_fraction=1, blind_audit_fraction=1, shard_nonces=500)
HARDLY = PoolSettings(audit_fraction=1e-12, blind_audit_fraction=1e-12, shard_nonces=500)
"""The random numbers choose no audit; suspicion may."""

LIFE = 1 << 40
"""The lease numbers of a first life begin behind this one."""

REPLAYED_MAX = 24
"""Records up to which the journal is replayed after each event. More would take too long."""


# By plain hashing, and none of what is on trial.


@functools.cache
def rank(puzzle: Puzzle, nonce: int) -> int:
    return puzzle.rank(puzzle.digest(nonce))


def lowest(puzzle: Puzzle, first: int, last: int) -> int:
    return min(range(first, last + 1), key=lambda nonce: rank(puzzle, nonce))


def best_so_far(nonce: int) -> facts.BestImproved:
    return facts.BestImproved("job", nonce, PUZZLE.prove(nonce).hexdigest)


def hits(puzzle: Puzzle, target: Target, first: int, last: int) -> list[int]:
    return [nonce for nonce in range(first, last + 1) if rank(puzzle, nonce) <= target.value]


def scanned(puzzle: Puzzle, lease: Lease) -> Result:
    """What an honest miner says of a lease."""
    stop = lease.start + lease.count
    if not lease.share_bits:
        return Result(lease.lease, stop, (lowest(puzzle, lease.start, stop - 1),))
    target = None if lease.target is None else target_of(lease.target, puzzle.origin)
    found = [] if target is None else hits(puzzle, target, lease.start, stop - 1)[:1]
    stop = found[0] + 1 if found else stop
    limit = limit_of_bits(lease.share_bits)
    shares = {*hits(puzzle, limit, lease.start, stop - 1), *found}
    return Result(lease.lease, stop, tuple(sorted(shares)))


def searched(search: Search) -> Searched:
    """What comes of an audit that the pool does itself."""
    goal, nonces = search.goal, search.nonces
    if isinstance(goal, Lowest):  # the check of one share of a slow function
        return Searched(search.task, nonces.stop, (nonces[0],), search.puzzle.digest(nonces[0]))
    assert isinstance(goal, Shares)
    found = hits(search.puzzle, goal.limit, nonces.start, nonces.stop - 1)
    return Searched(search.task, nonces.stop, tuple(found))


def submit(
    last: int,
    *,
    first: int = 0,
    target: Target | None = None,
    job: str = "job",
    puzzle: Puzzle = PUZZLE,
    count: int = 1,
    priority: int = 0,
) -> Submit:
    data = None if target is None else target.value.to_bytes(32, "big")
    return Submit(job, PuzzleForm.of(puzzle), first, last, data, count, priority)


# A pool, and who sits around it.


def skip_trials(audits: AuditQueue) -> None:
    audits.trial_due = lambda _miner, _job: 0


class Table(Bench[Pool]):
    """A pool with a clock that moves on request, and `check_invariants` after every event.

    Unless it `has_trials`, its story begins when all miners have passed theirs.
    """

    def __init__(
        self,
        chosen: PoolSettings = TRUSTING,
        *,
        records: Sequence[object] = (),
        begin: float = 0.0,
        seed: int = 0,
        rehash: Rehash = hashed_extremes,
        kind: type[Pool] = Pool,
        has_trials: bool = False,
    ) -> None:
        super().__init__(kind(chosen, random.Random(seed), rehash), begin)
        self.pool = self.core
        if not has_trials:
            skip_trials(self.pool.audit_queue)
        self.seats: dict[int, Seat] = {}
        self.persisted: list[Persist] = []
        self.puzzles: dict[str, Puzzle] = {}
        self.has_whole_journal = not records
        self.happens(Started(tuple(records)))

    def happens(self, event: Event) -> list[Effect]:
        effects = super().happens(event)
        if self.has_whole_journal and len(self.disk.records) <= REPLAYED_MAX:
            self.check_journal()
        return effects

    def check_journal(self) -> None:
        """A restart would give the present state, without the shards whose audits are open."""
        replay, jobs = Replay(self.disk.read()), self.pool.client_jobs
        assert replay.open.keys() == {job.id for job in jobs.open.values() if not job.flow}
        assert (replay.closed, replay.gone) == (jobs.finished.kept, jobs.finished.gone)
        for name, saved in replay.open.items():
            job, believed = jobs.open[name], RangeSet(jobs.open[name].book.done)
            saved.done.remove(job.book.stop, job.opened.last + 1)
            assert all(believed.covers(part.start, part.stop) for part in saved.done)
            for audit in self.pool.audit_queue:
                if audit.job is job:
                    believed.remove(audit.entry.start, audit.entry.stop)
            for part in believed:
                assert saved.done.covers(part.start, part.stop)
                assert saved.nonces.keys() >= set(job.so_far_in(part.start, part.stop))
            assert job.paused == bool(saved.scheduled and saved.scheduled.paused)
            assert job.priority == (saved.scheduled or saved.opened).priority

    def carry_out(self, effect: Effect) -> None:
        super().carry_out(effect)
        if isinstance(effect, Close):
            self.seats[effect.peer].closed = effect.why
        elif isinstance(effect, Persist):
            self.persisted.append(effect)

    def deliver(self, peer: int, message: object) -> None:
        self.seats[peer].hears(message)

    def searches_itself(self) -> None:
        """The pool comes to the end of what it has begun to search."""
        for search in list(self.searches.values()):
            self.happens(searched(search))

    def ticks(self) -> list[Effect]:
        """The pool's deadline comes, and the connections that it has closed end."""
        effects = super().ticks()
        for seat in self.seats.values():
            if seat.closed is not None:
                effects += seat.leaves(seat.closed)
        return effects

    def passes(self, until: float) -> list[Effect]:
        return self.waits(until - self.now)

    def connects(self, wire: str = "nonsuch", address: str = "") -> Seat:
        number = len(self.seats) + 1
        seat = self.seats[number] = Seat(self, number, wire)
        self.happens(Connected(number, address or f"host-{number}:1", wire))
        return seat

    def miner(self, name: str = "", *, rate: float = 0.0, wire: str = "nonsuch") -> Seat:
        seat = self.connects(wire)
        seat.says(Hello("miner", name=name or f"miner-{seat.number}", rate=rate))
        return seat

    def client(self, wire: str = "nonsuch") -> Seat:
        seat = self.connects(wire)
        seat.says(Hello("client"))
        return seat

    @property
    def statistics(self) -> PoolStatistics:
        return self.pool.statistics(self.now)

    def finish(self, *miners: Seat, seconds: float = 600.0) -> None:
        """These miners and the pool do all that they are given, until there is nothing more."""
        until = self.now + seconds
        while self.statistics.jobs and self.now < until:
            busy = [miner for miner in miners if miner.leases]
            for miner in busy:
                if miner.leases:
                    miner.works()
            self.passes(self.now + 0.25)
            self.searches_itself()


RelayTable = functools.partial(Table, kind=RelayPool)


class Seat:
    """A connection of the pool's, from its far end."""

    def __init__(self, table: Table, number: int, wire: str) -> None:
        self.table = table
        self.number = number
        self.wire = wire
        self.leases: dict[int, Lease] = {}
        self.heard: list[object] = []
        self.closed: str | None = None
        self.gone = False
        self.lies: Callable[[Result], Result] | None = None

    def hears(self, message: object) -> None:
        self.heard.append(message)
        if isinstance(message, Lease):
            if message.puzzle is not None:
                self.table.puzzles[message.job] = message.puzzle.puzzle()
            self.leases[message.lease] = message
        elif isinstance(message, Revoke):
            self.leases.pop(message.lease)

    def says(self, message: object) -> list[Effect]:
        return self.table.happens(Received(self.number, message))

    @property
    def lease(self) -> Lease:
        """The one that is being searched."""
        return next(iter(self.leases.values()))

    @property
    def ranges(self) -> list[tuple[int, int]]:
        """What it holds."""
        return [(each.start, each.start + each.count) for each in self.leases.values()]

    def result(self, lease: Lease | None = None) -> Result:
        lease = lease or self.lease
        result = scanned(self.table.puzzles[lease.job], lease)
        return result if self.lies is None else self.lies(result)

    def works(self, lease: Lease | None = None) -> list[Effect]:
        """It searches a lease, or its oldest, and says what it found."""
        lease = lease or self.lease
        result = self.result(lease)
        self.leases.pop(lease.lease, None)
        return self.says(result)

    def beats(self) -> list[Effect]:
        return self.says(Beat(tuple(self.leases)))

    def leaves(self, why: str = "it hung up") -> list[Effect]:
        """Its connection ends, once."""
        if self.gone:
            return []
        self.gone = True
        self.leases.clear()
        return self.table.happens(Disconnected(self.number, why))

    def of(self, kind: type[object]) -> list[object]:
        return [message for message in self.heard if isinstance(message, kind)]

    @property
    def answers(self) -> list[int | None]:
        return [message.nonce for message in self.heard if isinstance(message, Answer)]


def lies_as(kind: str) -> Callable[[Result], Result]:
    rng = random.Random(kind)
    return PoolCheat(Miner(Hello("miner"), rng), kind, rng).changed


def cheats(table: Table) -> list[str]:
    return [fact.miner for fact in table.facts if isinstance(fact, facts.Cheated)]


def lost(table: Table) -> list[tuple[str, str, int, int]]:
    told = [fact for fact in table.facts if isinstance(fact, facts.LeaseLost)]
    return [(fact.miner, fact.cause, fact.start, fact.stop) for fact in told]


def sends(effects: list[Effect], kind: type[object]) -> list[tuple[int, object]]:
    sent = [effect for effect in effects if isinstance(effect, Send)]
    return [(each.peer, each.message) for each in sent if isinstance(each.message, kind)]


def counts(seat: Seat) -> list[int]:
    return [lease.count for lease in seat.leases.values()]


TARGET = Target.from_work(400)


def blind_table(chosen: PoolSettings) -> tuple[Table, Seat, Seat, Puzzle]:
    """A job whose first shard is with a LiteMiner miner."""
    puzzle = liteminer(b"blind")
    table = Table(chosen)
    client, blind = table.client(), table.miner("blind", wire="liteminer")
    client.says(submit(3000, puzzle=puzzle))
    return table, client, blind, puzzle
