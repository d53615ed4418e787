"""The pool as a whole: jobs from beginning to end, lives that end at any moment, statistics."""

from __future__ import annotations

import random

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import (
    PROTOCOL,
    Answer,
    Ask,
    Beat,
    Hello,
    Lease,
    Report,
    Result,
    Retire,
    Status,
    Welcome,
)
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.records import JobClosed, JobOpened, Life, ShardDone
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.networks.pool.statistics import PoolStatistics
from nonsuch.node import (
    Cancel,
    Connected,
    Effect,
    Emit,
    Finish,
    Persist,
    Received,
    Search,
    Send,
    Started,
)
from nonsuch.work.presets import liteminer, plain
from nonsuch.work.shares import SHARES_EXPECTED, share_limit
from nonsuch.work.target import Target
from tests.networks.bench import Disk
from tests.networks.pool.table import (
    FORM,
    KNOWN_AS,
    LIFE,
    PUZZLE,
    THOROUGH,
    Table,
    best_so_far,
    cheats,
    hits,
    lowest,
    rank,
    scanned,
    searched,
    submit,
)

# One client, one miner.


def test_a_job_from_beginning_to_end() -> None:
    pool = Pool(PoolSettings(audit_fraction=0, shard_nonces=600), random.Random(0))
    assert pool.handle(Started(), 0.0) == [Persist("pool", Life(1), replaces=True)]
    pool.handle(Connected(1, "client:1"), 0.0)
    welcome = Welcome(1.0, "pool", job_version=2, requests_max=8192)
    assert pool.handle(Received(1, Hello("client")), 0.0) == [Send(1, welcome)]
    opened = JobOpened("job", FORM, 0, 1000, None, owner="client")
    # The job is on disk before the client hears of it. Its last nonce is hashed, not shown.
    assert pool.handle(Received(1, submit(1000)), 1.0) == [
        Persist("job:job", opened),
        Emit(facts.JobAccepted("job", 0, 1000, 0, *KNOWN_AS, address="client:1", owner="client")),
        Send(1, Status("job", 1, 1001, 0.0, 0, 0.0)),
    ]
    pool.handle(Connected(2, "miner:1", "nonsuch"), 2.0)
    bits = [share_limit(count).bits for count in (600, 400)]
    first = Lease(LIFE + 1, "job", 0, 600, bits[0], puzzle=FORM)
    assert pool.handle(Received(2, Hello("miner", name="m")), 2.0) == [
        Send(2, Welcome(1.0, "pool"), at_once=True),
        Emit(facts.MinerJoined("m", "miner:1", "nonsuch", 1)),
        Send(2, first, at_once=True),
    ]
    # The rest is one nonce short of 1001: the last is done. The puzzle does not come again.
    second = Lease(LIFE + 2, "job", 600, 400, bits[1])
    best = [lowest(PUZZLE, 0, 599), lowest(PUZZLE, 0, 1000)]
    assert pool.handle(Received(2, scanned(PUZZLE, first)), 3.0) == [
        Emit(best_so_far(best[0])),
        Send(2, second, at_once=True),
        Persist("job:job", ShardDone("job", 0, 600, best[0], seconds=2.0)),
    ]
    closed = JobClosed(opened, best[1], 1001, 3.0, fetched=True)
    # The answer is on disk before it is told.
    assert pool.handle(Received(2, scanned(PUZZLE, second)), 4.0) == [
        Emit(best_so_far(best[1])),
        Persist(
            "job:job", ShardDone("job", 600, 400, best[1] if best[1] >= 600 else None, b"", 3.0)
        ),
        Persist("job:job", closed, replaces=True),
        Send(1, Status("job", 1001, 1001, 0.0, 0, 3.0, nonce=best[1])),
        Send(1, Answer("job", best[1], 1001, 3.0)),
        Emit(facts.JobFinished("job", best[1], 1001, 3.0, best_so_far(best[1]).hash)),
        Send(2, Retire("job"), at_once=True),
    ]
    pool.check_invariants()


@pytest.mark.parametrize(("first", "last"), [(0, 0), (7, 7), (2**64 - 1, 2**64 - 1)])
def test_a_job_of_one_nonce_needs_no_miner(first: int, last: int) -> None:
    client = Table().client()
    client.says(submit(last, first=first))
    assert client.answers == [first]


@pytest.mark.parametrize(("first", "last"), [(0, 1), (0, 31), (0, 32), (5, 37), (100, 3000)])
def test_jobs_of_all_sizes_have_exact_answers(first: int, last: int) -> None:
    table = Table(PoolSettings(shard_nonces=700))
    client, miners = table.client(), [table.miner(), table.miner()]
    client.says(submit(last, first=first))
    table.finish(*miners)
    assert client.answers == [lowest(PUZZLE, first, last)]
    assert cheats(table) == []


def test_all_miners_get_shards_and_stay_for_the_next_job() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=500))
    client, miners = table.client(), [table.miner() for _ in range(3)]
    for job, last in (("first", 3000), ("second", 9000)):
        client.says(submit(last, job=job))
        shards = sorted((miner.lease.job, miner.lease.start) for miner in miners)
        assert len(set(shards)) == 3
        assert {name for name, _ in shards} == {job}
        table.finish(*miners)
        assert client.answers[-1] == lowest(PUZZLE, 0, last)
    assert [miner.closed for miner in miners] == [None] * 3


def test_new_miners_finish_the_job_of_those_that_left() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=500))
    client = table.client()
    client.says(submit(2000))
    for _ in range(4):
        assert not client.answers
        miner = table.miner()
        miner.works()
        miner.leaves("killed")
    assert client.answers == [lowest(PUZZLE, 0, 2000)]


def test_the_answer_waits_for_the_slowest_shard() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=500))
    client, miners = table.client(), [table.miner() for _ in range(3)]
    client.says(submit(1500))
    for miner in sorted(miners, key=lambda miner: -miner.lease.start):
        assert not client.answers
        miner.works()
    assert client.answers == [lowest(PUZZLE, 0, 1500)]


def test_a_job_waits_for_a_miner() -> None:
    table = Table()
    client = table.client()
    client.says(submit(500))
    table.passes(10.0)
    statuses = [message for message in client.heard if isinstance(message, Status)]
    assert len(statuses) == 1 + 20  # At once, and then twice a second.
    assert {status.miners for status in statuses} == {0}
    table.finish(table.miner())
    assert client.answers == [lowest(PUZZLE, 0, 500)]


# One life after the other.


JOBS = [
    submit(1500, job="lowest"),
    submit(1700, job="first", target=Target.from_work(900), puzzle=plain(b"first ")),
    submit(900, job="never", target=Target(1), puzzle=plain(b"never ")),
    submit(1100, first=250, job="liteminer", puzzle=liteminer(b"a message")),
]


ANSWERS = {
    "lowest": lowest(PUZZLE, 0, 1500),
    "first": hits(plain(b"first "), Target.from_work(900), 0, 1700)[0],
    "never": None,
    "liteminer": lowest(liteminer(b"a message"), 250, 1100),
}


steps = st.lists(
    st.tuples(
        st.sampled_from(
            ["submit", "work", "work", "work", "join", "leave", "wait", "late", "crash", "search"]
        ),
        st.integers(0, 3),
    ),
    max_size=60,
)


class Lives:
    """A pool that is killed at any moment, and those who come back to it."""

    def __init__(self, chosen: PoolSettings) -> None:
        self.chosen = chosen
        self.disk = Disk()
        self.table = Table(chosen)
        self.searches: dict[int, Search] = {}
        self.begin()

    def begin(self) -> None:
        self.client = self.table.client()
        self.miners = [self.table.miner(), self.table.miner(wire="liteminer")]

    def step(self, what: str, number: int) -> None:
        miner = self.miners[number % len(self.miners)] if self.miners else None
        match what:
            case "submit":
                self.client.says(JOBS[number])
            case "work" if miner is not None and miner.leases:
                self.note(miner.works())
            case "join" if len(self.miners) < 5:
                self.miners.append(self.table.miner(wire="liteminer" if number == 3 else "nonsuch"))
            case "leave" if miner is not None:
                self.miners.remove(miner)
                self.note(miner.leaves())
            case "wait":
                self.note(self.table.passes(self.table.now + 1.1 * number))
                self.miners = [each for each in self.miners if each.closed is None]
            case "late" if miner is not None and miner.leases:
                miner.says(Result(miner.lease.lease - LIFE, 0, ()))
            case "search":
                self.search()
            case "crash":
                self.crash(lost=number)
            case _:
                pass

    def note(self, effects: list[Effect]) -> None:
        for effect in effects:
            if isinstance(effect, Search):
                self.searches[effect.task] = effect
            elif isinstance(effect, Cancel):
                self.searches.pop(effect.task, None)

    def search(self) -> None:
        """The pool's own audits."""
        for task, search in list(self.searches.items()):
            del self.searches[task]
            self.note(self.table.happens(searched(search)))

    def crash(self, lost: int) -> None:
        """Kill -9; the last records did not come to the disk, nor what waited for them."""
        kept = self.table.persisted[: max(1, len(self.table.persisted) - lost)]
        for effect in kept:
            self.disk.commit(effect)
        self.searches.clear()
        self.table = Table(self.chosen, records=self.disk.read(), begin=self.table.now)
        self.begin()

    def end(self) -> dict[str, int | None]:
        """Everybody does what there is to do; all clients ask again."""
        for job in JOBS:
            self.client.says(job)
        helpers = [self.table.miner(), self.table.miner()]
        for _ in range(300):
            if not self.table.statistics.jobs:
                break
            for miner in (*self.miners, *helpers):
                if miner.leases:
                    self.note(miner.works())
            self.search()
            self.note(self.table.passes(self.table.now + 0.3))
        heard = [each for each in self.client.heard if isinstance(each, Answer)]
        return {answer.job: answer.nonce for answer in heard}


@pytest.mark.slow
@settings(max_examples=60, deadline=None)
@given(steps, st.sampled_from([0.0, 0.4, 1.0]), st.sampled_from([100, 400, 3000]))
def test_a_pool_that_is_killed_at_any_moment_still_finds_every_answer(
    story: list[tuple[str, int]], audit: float, shard_nonces: int
) -> None:
    lives = Lives(
        PoolSettings(audit_fraction=audit, blind_audit_fraction=audit, shard_nonces=shard_nonces)
    )
    for what, number in story:
        lives.step(what, number)
    assert lives.end() == ANSWERS
    assert cheats(lives.table) == []


# What is seen from outside.


def test_statistics_are_frozen_and_right() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=500, name="quarry"))
    client, busy, idle = table.client(), table.miner("busy", rate=500.0), table.miner("idle")
    client.says(submit(1000))
    idle.works()
    table.passes(2.0)
    busy.says(Beat(tuple(busy.leases), 250))
    before = table.statistics
    assert (before.name, before.seconds, before.connections) == ("quarry", 2.0, 3)
    assert (before.miners, before.miners_idle, before.leases) == (2, 1, 1)
    assert (before.jobs, before.jobs_accepted, before.jobs_finished) == (1, 1, 0)
    job = before.jobs_described[0]
    assert (job.job, job.first, job.last, job.total) == ("job", 0, 1000, 1001)
    assert (job.done, job.leases, job.watchers) == (500 + 1 + 250, 1, 1)
    assert job.nonce == min(1000, lowest(PUZZLE, 500, 999), key=lambda nonce: rank(PUZZLE, nonce))
    described = {miner.name: miner for miner in before.miners_described}
    assert described["busy"].leases == 1
    assert described["idle"].results == 1
    assert described["idle"].expected == pytest.approx(SHARES_EXPECTED, rel=0.01)
    client.says(Ask())
    report = client.heard[-1]
    assert isinstance(report, Report)
    own = msgspec.structs.replace(before, jobs_described=(msgspec.structs.replace(job, mine=True),))
    assert msgspec.json.decode(report.statistics, type=PoolStatistics) == own
    table.finish(busy, idle)
    assert (before.jobs, table.statistics.jobs) == (1, 0)
    assert table.statistics.answers_kept == 1
    with pytest.raises(AttributeError, match="immutable"):
        before.jobs = 0  # type: ignore[misc]


def test_statistics_tell_of_the_longest_job_there_is() -> None:
    table = Table()
    client = table.client()
    client.says(submit(2**64 - 1))
    status = client.heard[-1]
    assert isinstance(status, Status)
    assert (status.done, status.total) == (1, 2**64 - 1)
    client.says(Ask())
    report = client.heard[-1]
    assert isinstance(report, Report)
    described = msgspec.json.decode(report.statistics, type=PoolStatistics).jobs_described
    assert described[0].total == 2**64


def test_a_pool_never_finishes_of_itself() -> None:
    table = Table(THOROUGH)
    client, miners = table.client(), [table.miner(), table.miner()]
    effects = client.says(submit(2000))
    table.finish(*miners)
    effects += table.passes(table.now + 100)
    assert not any(isinstance(effect, Finish) for effect in effects)
    assert PROTOCOL == "nonsuch-pool"
