"""The trial of a new connection, and the audits of `--audit 1` beside miners of unequal speed."""

from dataclasses import replace

import pytest

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.messages import (
    PUZZLE_VERSION,
    Capacity,
    Decline,
    Ended,
    Express,
    Hello,
    Lease,
    Result,
    Retire,
)
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.relay import Relay
from nonsuch.networks.pool.scenarios.hash_functions import StandIns
from nonsuch.networks.pool.server import trial
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Received, Send
from nonsuch.scenarios.cores import TamperingCore
from nonsuch.sim.access import AccessLink
from nonsuch.sim.world import World
from nonsuch.work.nonce import Mask
from nonsuch.work.presets import liteminer
from tests.networks.pool.table import PUZZLE, TRUSTING, Table, cheats, lowest, submit

RANKS = StandIns()
SCRYPT = replace(PUZZLE, hash="scrypt:n=16384,r=8")
RATE = 40_000.0
"""A lease of a trial then has 200 nonces, so only an audit shows what is missing."""

DEFECTS = {
    "skips the last tenth": lambda nonce, lease, _: nonce >= lease.start + 0.9 * lease.count,
    "has a dead lane": lambda nonce, *_: nonce % 32 == 5,
    "drops its best nonce": lambda nonce, _, best: nonce == best,
}


class Faulty(TamperingCore):
    """A shipped miner or relay, which overlooks some shares, and reconnects as shipped."""

    def __init__(self, core, defect):
        super().__init__(core)
        self._overlooks, self._leases, self._puzzles = DEFECTS[defect], {}, {}

    def handle(self, event, now):
        if isinstance(event, Received) and isinstance(event.message, Lease):
            lease = self._leases[event.message.lease] = event.message
            if lease.puzzle:
                self._puzzles[lease.job] = lease.puzzle.puzzle()
        return super().handle(event, now)

    def edit(self, send):
        if not isinstance(result := send.message, Result):
            return [send]
        lease = self._leases[result.lease]
        digests = RANKS.digests(self._puzzles[lease.job], result.nonces)
        _, best = min(zip(digests, result.nonces, strict=True), default=(None, None))
        nonces = tuple(nonce for nonce in result.nonces if not self._overlooks(nonce, lease, best))
        return [Send(send.peer, Result(result.lease, result.stop, nonces))]


class Stage:
    def __init__(self, rate=RATE, puzzle=PUZZLE, **settings):
        world = self.world = World(1, ranks=RANKS)
        self.settings, self.jobs, self.puzzle = PoolSettings(**settings), 0, puzzle
        world.add(
            "pool", lambda: Pool(self.settings, world.new_rng()), listens=True, hash_rate=rate
        )

    def add(self, name, defect=None, *, rate=RATE, above="pool", workers=0, is_relay=False):
        def create():
            hello, rng = Hello("miner", name=name, rate=rate), self.world.new_rng()
            core = Relay(self.settings, hello, rng) if is_relay else Miner(hello, rng)
            return Faulty(core, defect) if defect else core

        self.world.add(name, create, hash_rate=rate or RATE, dials=above, listens=is_relay)
        if workers:
            self.world.set_workers(name, [rate / workers] * workers)

    def submit(self, first, last, person=""):
        self.jobs += 1
        job = submit(last, first=first, job=f"job-{self.jobs}", puzzle=self.puzzle)
        client = Client(Hello("client", person=person), job, self.world.new_rng(), patient=True)
        self.world.add(job.job, lambda: client, dials="pool")
        return client

    def answer(self, first, last, person="", seconds=120):
        client = self.submit(first, last, person)
        assert self.world.run_until(lambda: client.answer is not None, seconds)
        return client.answer

    def wrong_answers(self, jobs=12, nonces=6000):
        ranges = [(first, first + nonces) for first in range(0, jobs * 2000, 2000)]
        return sum(self.answer(*ends).nonce != self.lowest(*ends) for ends in ranges)

    def lowest(self, first, last):
        nonces = range(first, last + 1)
        return min(zip(RANKS.digests(self.puzzle, nonces), nonces, strict=True))[1]

    @property
    def caught(self):
        return {fact.address for _, _, fact in self.world.facts if isinstance(fact, facts.Cheated)}

    @property
    def reasons(self):
        statistics = self.world.core("pool").statistics(self.world.seconds)
        return {job.why for job in statistics.jobs_described}


# No answer rests on a miner that has not passed.


@pytest.mark.parametrize("defect", DEFECTS)
def test_a_miner_with_a_defect_spoils_no_answer(defect):
    stage = Stage()
    stage.add("faulty", defect)
    stage.add("honest")
    assert (stage.wrong_answers(), stage.caught) == (0, {"faulty"})


@pytest.mark.parametrize("above", ["pool", "relay"])
@pytest.mark.parametrize("defect", DEFECTS)
def test_nor_does_it_with_a_slow_function(defect, above):
    stage = Stage(puzzle=SCRYPT)
    stage.add("relay", is_relay=True)
    stage.add("faulty", defect, above=above)
    stage.add("honest", above=above)
    assert (stage.wrong_answers(nonces=1000), stage.caught) == (0, {"faulty"})


def test_the_cheap_hashes_of_a_trial_show_in_no_rate():
    stage = Stage(puzzle=SCRYPT)
    stage.add("relay", is_relay=True)
    for number in range(4):
        stage.add(f"miner-{number}", above="relay" if number % 2 else "pool")
        stage.answer(0, 10 * number**4)
        for pool in map(stage.world.core, ("pool", "relay")):
            assert {*pool.statistics(stage.world.seconds).rates} <= {SCRYPT.hash}
    worked = [fact for _, _, fact in stage.world.facts if isinstance(fact, facts.Worked)]
    assert 0 < max(fact.stop for fact in worked) < 1000


@pytest.mark.parametrize(
    ("puzzle", "nonces"), [(PUZZLE, 6000), (SCRYPT, 1000)], ids=["fast", "slow"]
)
def test_without_a_trial_it_would(monkeypatch, puzzle, nonces):
    monkeypatch.setattr(trial, "STAGES", ())
    stage = Stage(puzzle=puzzle)
    stage.add("faulty", "drops its best nonce")
    stage.add("honest")
    assert stage.wrong_answers(nonces=nonces) > 2


@pytest.mark.parametrize("kind", ["cluster", "relay", "below a relay", "twins"])
def test_nor_does_any_other_kind_of_miner(kind):
    stage, defect = Stage(), "drops its best nonce"
    stage.add("honest")
    if kind == "relay":
        stage.add("faulty", defect, is_relay=True)
        stage.add("below", above="faulty")
    elif kind == "below a relay":
        stage.add("relay", is_relay=True)
        stage.add("faulty", defect, above="relay")
        stage.add("below", above="relay")
    else:
        stage.add("faulty", defect, workers=4 * (kind == "cluster"))
    if kind == "twins":  # As auditors, they would confirm each other.
        stage.add("faulty twin", defect)
    assert stage.wrong_answers() == 0
    assert stage.caught == {"faulty", *["faulty twin"] * (kind == "twins")}


def test_nor_does_a_miner_that_returns_after_the_restart_of_the_pool():
    stage, wrong = Stage(), 0
    stage.add("faulty", "drops its best nonce")
    stage.add("honest")
    for first in range(0, 20_000, 2000):
        client = stage.submit(first, first + 10_000)
        stage.world.run(stage.world.seconds + 0.02)
        stage.world.crash("pool")
        stage.world.restart("pool")
        assert stage.world.run_until(lambda client=client: client.answer is not None, 120)
        wrong += client.answer.nonce != lowest(PUZZLE, first, first + 10_000)
    assert (wrong, stage.caught) == (0, {"faulty"})


# The leases of a trial.


def leases_of_trial(table, miner):
    """The miner and the pool work until the miner's next lease is an ordinary one."""
    leases = []
    while miner.lease.stands_for:
        leases.append(miner.lease)
        miner.works()
        table.searches_itself()
    return leases


def on_trial(last, settings=None, **job):
    table = Table(settings or PoolSettings(), has_trials=True)
    client, miner = table.client(), table.connects()
    miner.says(Hello("miner", rate=RATE, puzzle_version=PUZZLE_VERSION))
    client.says(submit(last, **job))
    return table, client, miner


@pytest.mark.parametrize(("last", "stages"), [(10**5, 1), (2**20, 2), (2**28, 3)])
def test_a_longer_job_needs_more_stages_of_six_tiny_leases(last, stages):
    table, _, miner = on_trial(last)
    leases = leases_of_trial(table, miner)
    assert [lease.stands_for for lease in leases] == sorted(trial.STAGES[:stages] * 6)
    assert {lease.count for lease in leases} == {200}
    assert table.statistics.audits_passed == len(leases)
    assert miner.lease.count > 2000


def test_a_later_stage_skips_the_nonces_that_have_no_faster_code():
    table, _, miner = on_trial(2**20)
    starts = [lease.start for lease in leases_of_trial(table, miner)]
    assert starts == [*range(0, 1200, 200), *range(10_000, 11_200, 200)]
    assert miner.lease.start == 1200


def test_such_nonces_do_not_count_for_a_later_stage():
    record = trial.Trial(stage=1)
    for start in 9999, 10_000:
        record.confirm(2**20, start, shares=32, slots=1, cheats=0)
    assert record.leases == 1


def test_short_jobs_do_not_vouch_for_the_code_of_a_long_job_or_of_another_function():
    table, client, miner = on_trial(5000)
    table.finish(miner)
    client.says(submit(2**21, job="long"))
    assert {lease.stands_for for lease in leases_of_trial(table, miner)} == {2**20}
    client.says(submit(5000, job="md5", puzzle=replace(PUZZLE, hash="md5"), priority=1))
    while miner.lease.job != "md5":
        miner.works()
    assert miner.lease.stands_for == 1


def test_many_short_jobs_count_as_a_long_one_unless_they_are_tiny(monkeypatch):
    monkeypatch.setattr(trial, "STAGES", (1, 50_000))
    for last, stages in (15_000, {0, 1}), (20_000, {0, 1, 50_000}):
        table, client, miner = on_trial(last)
        for number in range(4):
            client.says(submit(last, job=f"job {number}"))
            table.finish(miner)
        assert {lease.stands_for for lease in miner.of(Lease)} == stages


def test_a_miner_waits_for_the_audits_of_its_trial_and_so_does_the_journal():
    table, _, miner = on_trial(10**5)
    assert len(miner.leases) == 6  # It would wait for six round trips otherwise.
    while miner.leases:
        miner.works()
    table.waits(1.0)
    assert not miner.leases
    assert not any(type(record).__name__ == "ShardDone" for record in table.disk.records)
    for _ in range(6):
        table.searches_itself()
    assert not miner.lease.stands_for


def test_each_doubling_of_the_catches_and_each_slot_adds_leases():
    table, _, liar = on_trial(10**5)
    for _ in range(4):
        liar.says(Result(liar.lease.lease, 0, (10**9,)))
        liar.leaves()
        liar = table.miner(rate=RATE)
    assert len(cheats(table)) == 4
    liar.says(Capacity(5))
    assert len(leases_of_trial(table, liar)) == 6 + 2 * 3 + 4


def test_a_busy_miner_that_has_passed_audits_a_trial_at_once():
    table = Table(PoolSettings(), has_trials=True)
    veteran = table.connects()
    veteran.says(Hello("miner", rate=RATE, takes_express=True))
    table.client().says(submit(10**6))
    leases_of_trial(table, veteran)
    first, second = table.miner(rate=RATE), table.miner(rate=RATE)
    audited = [miner.lease.start for miner in (first, second)]
    first.works()
    second.works()
    assert [search.nonces.start for search in table.searches.values()] == audited[:1]
    assert [lease.start for lease in veteran.of(Express)] == audited[1:]


def test_a_full_queue_of_audits_keeps_no_miner_from_its_trial():
    table = Table(PoolSettings(audit_fraction=1.0, audits_max=2), has_trials=True)
    veteran = table.miner(rate=RATE)
    table.client().says(submit(10**6))
    leases_of_trial(table, veteran)
    while len(table.pool.audit_queue.waiting) < 2:
        veteran.works()
    assert table.miner(rate=RATE).lease.stands_for


def test_a_miner_on_trial_gets_no_copy_of_a_long_shard():
    table, _, slow = on_trial(40_000)
    leases_of_trial(table, slow)
    table.pool.jobs["job"].book.truncate(slow.lease.start + slow.lease.count)
    table.pool.job_queue.update(table.pool.jobs["job"])
    newcomer = table.miner(rate=RATE)
    for _ in range(12):
        slow.beats()
        newcomer.beats()
        table.waits(1.0)
    assert (slow.lease.count > 7500, newcomer.of(Lease)) == (True, [])


@pytest.mark.parametrize(("last", "tried"), [(10**5, 1), (2**20, 2**20), (2**28, 2**28)])
def test_each_later_lease_says_for_how_much_work_the_code_was_tried(last, tried):
    table, _, miner = on_trial(last)
    leases_of_trial(table, miner)
    assert miner.lease.tried == tried


@pytest.mark.parametrize(("last", "stages"), [(20, 1), (100, 2), (10**4, 3)])
@pytest.mark.parametrize("nonce", [SCRYPT.nonce, Mask([b"0123456789"] * 4)], ids=["plain", "few"])
def test_a_slow_function_is_tried_with_cheap_parameters(last, stages, nonce):
    table, _, miner = on_trial(last - 1, puzzle=replace(SCRYPT, nonce=nonce))
    assert table.statistics.jobs == 1
    leases = leases_of_trial(table, miner)
    assert [lease.stands_for for lease in leases] == sorted(trial.STAGES[:stages] * 6)
    assert {lease.puzzle.function for lease in leases} == {"scrypt:n=8,r=1,p=1,size=32"}
    assert len({lease.puzzle.prefix for lease in leases}) == table.statistics.audits_passed
    assert {retired.job for retired in miner.of(Retire)} == {lease.job for lease in leases}
    assert (miner.lease.job, miner.lease.start, [*table.pool.jobs]) == ("job", 0, ["job"])


def test_a_miner_that_leaves_in_such_a_trial_leaves_nothing_behind():
    table, _, miner = on_trial(100, puzzle=SCRYPT)
    miner.works()
    table.searches_itself()
    miner.works()
    assert miner.leases
    miner.leaves()
    table.searches_itself()
    assert ([*table.pool.jobs], table.pool.audited, table.pool.leases) == (["job"], {}, {})


def test_a_miner_that_declines_such_a_trial_declines_its_job():
    table, _, miner = on_trial(100, puzzle=SCRYPT)
    for lease in miner.of(Lease):
        miner.says(Decline(lease.job, "function"))
    assert (len(miner.of(Lease)), table.pool.leases) == (2, {})  # The second one is a ping.
    assert table.told(facts.LeaseLost)[0].job.startswith("(trial) job ")
    assert table.statistics.jobs_described[0].why == "miners lack its hash function, scrypt"


def test_such_a_miner_knows_the_job_that_it_cannot_search_until_that_ends():
    stage = Stage(puzzle=SCRYPT)
    page = Miner(Hello("miner"), stage.world.new_rng(), can_search=lambda *_: False)
    stage.world.add("page", lambda: page, dials="pool")
    client = stage.submit(0, 100)
    stage.world.run(10)
    assert [*page.declined] == ["job-1"]
    stage.add("able")
    assert stage.world.run_until(lambda: client.answer and not page.declined, 60)


def test_no_client_can_give_its_job_the_id_of_such_a_trial():
    client = Table().client()
    client.says(submit(100, job=facts.TRIAL_JOB + "hidden"))
    assert "are the pool's own: choose another" in client.of(Ended)[-1].reason


def test_the_first_job_behind_a_distant_relay_takes_hardly_longer_than_without_it():
    def seconds(above):
        stage = Stage(10_000.0)
        stage.world.set_access("pool", AccessLink(delay_seconds=0.15))
        stage.add("relay", is_relay=True, rate=0.0)
        stage.world.run(1)
        for number in range(4):
            stage.add(f"miner-{number}", above=above, rate=10_000.0)
        stage.world.run(5)
        return stage.answer(0, 40_000).seconds

    assert seconds("relay") < 1.5 * seconds("pool")


def test_no_trial_is_held_without_audits_or_without_shares():
    lease = on_trial(10**5, TRUSTING)[2].lease
    assert (lease.stands_for, lease.tried) == (0, 0)
    table = Table(PoolSettings(), has_trials=True)
    blind = table.miner(wire="liteminer")
    table.client().says(submit(10**5, puzzle=liteminer(b"blind")))
    assert not blind.lease.stands_for


# A job that stands still.


def test_the_pool_says_that_it_catches_all_its_miners_until_an_honest_one_comes():
    stage = Stage()
    stage.add("faulty", "drops its best nonce")
    stage.submit(0, 10**9)
    stage.world.run(2)
    for _ in range(300):
        stage.world.run(stage.world.seconds + 0.1)
        assert stage.reasons == {facts.CAUGHT}
    reports = [fact for _, _, fact in stage.world.facts if isinstance(fact, facts.Progressed)]
    assert (reports[-1].miners, reports[-1].why_waiting) == (0, facts.CAUGHT)
    stage.add("honest", rate=2000.0)
    stage.world.run(stage.world.seconds + 1)
    for _ in range(100):
        stage.world.run(stage.world.seconds + 0.1)
        assert facts.CAUGHT not in stage.reasons


def test_it_stops_saying_so_when_the_faulty_miner_is_gone():
    stage = Stage()
    stage.add("faulty", "drops its best nonce")
    stage.submit(0, 10**9)
    stage.world.run(5)
    stage.world.crash("faulty")
    stage.world.run(40)
    assert stage.reasons == {"the pool has no miners"}


# `--audit 1`.


def test_a_short_job_does_not_wait_while_long_jobs_wait_for_audits():
    stage = Stage(200.0, audit_fraction=1.0)
    stage.add("miner", rate=2000.0)
    for _ in range(6):
        stage.submit(0, 2**60, "alice")
    for seconds in 10, 20, 30:
        stage.world.run(seconds)
        assert stage.answer(0, 10, "alice").seconds < 0.1


@pytest.mark.parametrize("rates", [(30, 1), (8, 1), (8,), (30, 30, 1)], ids=str)
def test_audits_of_a_fast_miner_keep_no_other_user_waiting(rates):
    slow = 200.0
    stage = Stage(slow, audit_fraction=1.0)
    for number, threads in enumerate(rates):
        stage.add(f"miner-{number}", rate=threads * slow)
    for _ in range(2):
        stage.submit(0, 2**60, "alice")
    stage.world.run(90 if len(rates) < 3 else 30)
    for nonces in 40, 1500:
        fair_seconds = nonces / (slow / 2)
        assert stage.answer(0, nonces, "bob", 1000).seconds < 10 + 2 * fair_seconds
