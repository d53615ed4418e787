"""A pool that several people use: their parts, priorities and pauses, in virtual time."""

from __future__ import annotations

from collections import Counter

import msgspec
import pytest

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.job_tracker import Decided
from nonsuch.networks.pool.messages import Ask, Hello, Report, Schedule, Watch
from nonsuch.networks.pool.scenarios.hash_functions import SimpleMiner
from nonsuch.networks.pool.server import stragglers
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.networks.pool.statistics import PoolStatistics
from nonsuch.protocols.tokens import key_of
from nonsuch.work.target import Target
from tests.networks.pool.table import PUZZLE, THOROUGH, Table, lowest, submit
from tests.networks.pool.test_fairness import ENDLESS, RATE, Network
from tests.networks.pool.users import User

MINERS = {"express": lambda core: core, "simple": SimpleMiner}


def pool_of(miners=2, kind="express", **more):
    network = Network(**more)
    for number in range(miners):
        network.miner(f"miner-{number}", wrap=MINERS[kind])
    return network


def hashes(network, seconds):
    """The nonces that miners finish meanwhile, by the part of the job's id before a space."""
    before, counts = len(network.world.facts), Counter()
    network.world.run(network.world.seconds + seconds)
    for _, _, fact in network.world.facts[before:]:
        if isinstance(fact, facts.Worked):
            counts[fact.job.partition(" ")[0]] += fact.stop - fact.start
    return counts


def part(counts, name):
    return counts[name] / counts.total()


@pytest.fixture
def unchecked(monkeypatch):
    """To check 200 jobs after each event would take most of the time."""
    monkeypatch.setattr("nonsuch.networks.pool.pool.Pool.check_invariants", lambda _: None)
    monkeypatch.setattr(
        "nonsuch.networks.pool.job_tracker.JobTracker.check_invariants", lambda _: None
    )


# Users.


@pytest.mark.usefixtures("unchecked")
@pytest.mark.parametrize("kind", MINERS)
@pytest.mark.parametrize("begins", [10.0, 10.7, 11.4])
@pytest.mark.slow
def test_a_job_of_eight_seconds_gets_its_half_beside_200_jobs(kind, begins):
    network = pool_of(kind=kind)
    anna, ben = User(network, "anna"), User(network, "ben")
    for number in range(200):
        anna.submits(f"anna {number}")
    network.runs(begins)
    ben.submits("ben", int(8 * 2 * RATE))
    (answer,) = ben.waits_for("ben")
    assert 8 / answer.seconds >= 0.45


@pytest.mark.usefixtures("unchecked")
@pytest.mark.parametrize("begins", [12.0, 12.5, 13.0, 13.5, 14.0, 14.5, 15.0, 15.5])
@pytest.mark.slow
def test_a_long_job_has_its_half_at_each_moment_of_a_turn(begins):
    network = pool_of(1)
    anna, ben = User(network, "anna"), User(network, "ben")
    for number in range(30):
        anna.submits(f"anna {number}")
    network.runs(begins)
    ben.submits("ben")
    counts = hashes(network, 36)
    for _ in range(8):
        counts += hashes(network, 1)
        assert 0.45 <= part(counts, "ben") <= 0.55


@pytest.mark.slow
@pytest.mark.usefixtures("unchecked")
@pytest.mark.parametrize("kind", MINERS)
@pytest.mark.parametrize("job", [{"last": 40}, {"last": 700}, {"target": Target.from_work(50)}])
@pytest.mark.parametrize("others", [["ben"], ["ben", "cleo"]])
def test_a_flood_of_short_jobs_gets_its_part_and_no_more(kind, job, others):
    network = pool_of(1, kind)
    anna = User(network, "anna")
    for name in others:
        User(network, name).submits(name)
    for number in range(800):
        anna.submits(f"anna {number}", first=100 * number, **job | _shifted(job, number))
    network.runs(12)
    counts = hashes(network, 72)  # One shard of 2 s must be less than the tolerance.
    assert len(anna.ends) < 800, "the flood has ended too soon"
    for name in ("anna", *others):
        assert part(counts, name) == pytest.approx(1 / (1 + len(others)), abs=0.05)


def _shifted(job, number):
    return {"last": job.get("last", ENDLESS) + 100 * number}


def test_all_connections_of_a_person_are_one_user():
    network = pool_of(1)
    for number in range(4):
        User(network, f"script-{number}", person="anna").submits(f"anna {number}")
    User(network, "ben").submits("ben")
    assert part(hashes(network, 60), "ben") == pytest.approx(0.5, abs=0.05)


def test_users_share_the_miners_behind_a_relay():
    network = pool_of(1, relays=1)
    anna = User(network, "anna")
    for number in range(5):
        anna.submits(f"anna {number}")
    User(network, "ben").submits("ben")
    counts = hashes(network, 250)
    assert counts["ben"] == pytest.approx(counts["anna"], rel=0.25)


def test_a_user_that_was_away_has_saved_nothing():
    network = pool_of(1)
    anna, ben = User(network, "anna"), User(network, "ben")
    ben.submits("first", 100)
    anna.submits("anna")
    network.runs(100)
    ben.submits("ben")
    assert part(hashes(network, 30), "ben") < 0.6


def test_a_miner_forgets_users_that_have_left():
    table = Table()
    miner = table.miner()
    for number in range(100):
        client = table.connects()
        client.says(Hello("client", person=f"person {number}"))
        client.says(submit(10, job=f"job {number}"))
        miner.works()
    assert len(table.pool.miners.by_peer[miner.number].account.parts) < 20


# Jobs of one user.


@pytest.mark.parametrize("shortest", [2**50, 2**60])
@pytest.mark.parametrize("kind", MINERS)
def test_five_endless_jobs_get_equal_parts(kind, shortest):
    network = pool_of(kind=kind)
    anna = User(network, "anna")
    for name in "abcde":
        anna.submits(name, shortest if name == "c" else 2**60)
    counts = hashes(network, 100)
    assert [part(counts, name) for name in "abcde"] == pytest.approx([0.2] * 5, abs=0.03)


@pytest.mark.parametrize("last", [10**7, ENDLESS])
@pytest.mark.parametrize("others", [3, 10])
def test_a_near_answer_does_not_wait_for_long_searches(last, others):
    network = pool_of(1)
    anna = User(network, "anna")
    puzzle, never = PUZZLE.equals(PUZZLE.digest(2**62).hex())
    for number in range(others):
        anna.submits(f"far {number}", last, puzzle=puzzle, target=never)
    puzzle, target = PUZZLE.equals(PUZZLE.digest(100).hex())
    anna.submits("near", last, puzzle=puzzle, target=target)
    assert anna.waits_for("near", seconds=8 * (others + 1) * 2)[0].nonce == 100


def test_short_jobs_one_after_the_other_leave_a_long_job_of_their_user_its_turns():
    network = pool_of(1)
    anna = User(network, "anna")
    User(network, "ben").submits("ben")
    anna.submits("long")
    for number in range(150):
        anna.submits(f"short {number}", int(0.3 * RATE))
        anna.waits_for(f"short {number}")
    assert anna.status["long"].done > 0.15 * RATE * network.world.seconds


def test_a_batch_gets_early_answers():
    network = pool_of(1)
    anna = User(network, "anna")
    for number in range(30):
        anna.submits(f"{number}", int(10 * RATE))
    seconds = [answer.seconds for answer in anna.waits_for(*map(str, range(30)), seconds=400)]
    assert min(seconds) < 0.15 * max(seconds)
    assert sum(seconds) / 30 < 0.7 * max(seconds), "with equal turns, it would be nearly 1"


# Audits.


@pytest.mark.parametrize("owner", ["anna", "ben"])
@pytest.mark.parametrize("long_jobs", [1, 20])
def test_the_audits_of_a_tiny_job_do_not_wait_for_all_others(owner, long_jobs):
    """The pool audits alone, and needs 16 s for one shard of a long job."""
    network = pool_of(1, settings=PoolSettings(audit_fraction=1.0))
    network.world.set_hash_rate("pool", RATE / 8)
    anna, other = User(network, "anna"), User(network, "other", person=owner)
    for number in range(long_jobs):
        anna.submits(f"long {number}")
    network.runs(60)
    other.submits("tiny", 200)
    # Among its own user's jobs it gets an equal part, which is small beside twenty.
    other.waits_for("tiny", seconds=400 if (owner, long_jobs) == ("anna", 20) else 90)


@pytest.mark.slow
def test_users_get_equal_parts_of_a_slow_auditor():
    network = pool_of(1, settings=PoolSettings(audit_fraction=1.0))
    network.world.set_hash_rate("pool", RATE / 4)
    anna = User(network, "anna")
    for number in range(10):
        anna.submits(f"anna {number}")
    network.runs(100)
    User(network, "ben").submits("ben")
    before, counts = len(network.world.facts), Counter()
    network.runs(400)
    for _, _, fact in network.world.facts[before:]:
        if isinstance(fact, facts.AuditPassed):
            counts[fact.job.partition(" ")[0]] += fact.stop - fact.start
    assert part(counts, "ben") == pytest.approx(0.5, abs=0.1)


# Priorities.


def test_a_priority_orders_the_jobs_of_its_user_and_takes_nothing_from_others():
    network = pool_of(1)
    anna = User(network, "anna")
    anna.submits("usual")
    anna.submits("urgent", priority=1000)
    User(network, "ben").submits("ben", priority=-5)
    network.runs(6)
    counts = hashes(network, 40)
    assert counts.keys() == {"urgent", "ben"}
    assert part(counts, "ben") == pytest.approx(0.5, abs=0.05)
    assert anna.status["usual"].why == "its owner has a job with a higher priority"
    assert "priority" not in anna.status["urgent"].why

    anna.submits("short", 100)
    anna.asks(Schedule("usual", priority=1001))
    network.runs(6)
    assert hashes(network, 20).keys() == {"usual", "ben"}
    assert "short" not in anna.ends, "an express lease has passed a higher priority"


def test_a_job_that_no_miner_can_search_keeps_no_lower_priority_waiting():
    network = Network()
    network.miner(only=PUZZLE)
    anna = User(network, "anna")
    anna.submits("waits", puzzle=submit(0).puzzle.puzzle().begins("ab")[0], priority=1)
    anna.submits("runs", 1000)
    assert anna.waits_for("runs")[0].nonce == lowest(PUZZLE, 0, 1000)


# Pauses.


@pytest.mark.parametrize("snapshots", [False, True])
@pytest.mark.parametrize("kind", MINERS)
def test_a_paused_job_keeps_its_progress_also_through_a_restart(kind, snapshots, monkeypatch):
    if snapshots:
        monkeypatch.setattr("nonsuch.networks.pool.server.client_jobs.SNAPSHOT_RECORDS", 1)
        monkeypatch.setattr("nonsuch.networks.pool.server.client_jobs.SNAPSHOT_FACTOR", 0)
    network = pool_of(kind=kind)
    anna = User(network, "anna")
    anna.submits("job", 20_000)
    network.runs(7.3)
    before = anna.status["job"].done
    anna.asks(Schedule("job", paused=True, priority=7))
    assert network.world.run_until(lambda: anna.of(Decided), 3.0), "only begun shards finish"
    at_rest = anna.status["job"].done
    assert before <= at_rest < 20_000

    network.world.restart("pool")
    assert not hashes(network, 30)
    status = anna.status["job"]
    assert (status.done, status.paused, status.priority, status.rate) == (at_rest, True, 7, 0)

    anna.asks(Schedule("job", paused=False))
    assert hashes(network, 30).total() < 20_000 - at_rest + RATE, "it has begun again"
    assert anna.ends["job"].nonce == lowest(PUZZLE, 0, 20_000)


def test_with_a_key_a_person_pauses_only_its_own_jobs():
    network = pool_of(0, settings=PoolSettings(token="secret"))
    anna, ben = (User(network, name, token=key_of("secret")) for name in ("anna", "ben"))
    anna.submits("job")
    network.runs(1)
    ben.asks(Watch("job"))
    ben.asks(Schedule("job", paused=True))
    network.runs(1)
    assert [decided.cause for decided in ben.of(Decided)] == ["forbidden"]
    assert (anna.status["job"].paused, ben.ends) == (False, {})


# Tiny jobs.


@pytest.mark.parametrize(("leases_max", "held"), [(8, 6), (64, 62)])
def test_a_miner_holds_many_leases_only_while_all_are_tiny(leases_max, held):
    table = Table()
    client, miner = table.client(), table.connects()
    miner.says(Hello("miner", rate=1e6, leases_max=leases_max))
    for number in range(100):
        client.says(submit(10, job=f"{number}"))
    table.now += 0.0001
    miner.works()
    assert len(miner.leases) == held
    for number in range(100):
        client.says(submit(ENDLESS, job=f"long {number}", priority=1))
    while any(lease.count == 10 for lease in miner.leases.values()):
        miner.works()
    assert len(miner.leases) <= 2


# Near and slow miners.


@pytest.mark.parametrize("job", [{"last": 10}, {"target": Target.from_work(4)}])
def test_quick_jobs_do_not_wait_for_a_distant_miner_while_a_near_one_is_free(job):
    table = Table()
    far, near, client = table.miner("far", rate=1e6), table.miner("near", rate=1e6), table.client()
    first_choice = []
    for number in range(8):
        client.says(submit(job.get("last", 10**9), job=f"{number}", target=job.get("target")))
        first_choice.append("far" if far.leases else "near")
        while table.statistics.jobs:
            table.passes(table.now + 0.01)
            if near.leases:
                near.works()
        table.passes(table.now + 0.2)
    assert first_choice == ["far", *["near"] * 7]


def test_an_audit_that_has_not_begun_does_not_lower_the_rate_of_its_auditor(monkeypatch):
    monkeypatch.setattr(stragglers, "COPIES_MAX", 1)  # A copy would let the audit begin.
    table = Table(THOROUGH)
    client, suspect, busy, idle = table.client(), *map(table.miner, ("suspect", "busy", "idle"))
    client.says(submit(10**5, job="long"))
    table.now = 1.0
    suspect.works()
    busy.works()
    suspect.works(next(lease for lease in suspect.leases.values() if lease.start >= 1500))
    busy.works()
    auditor = table.pool.miners.by_peer[busy.number]
    (waiting,) = auditor.ahead.values()
    assert waiting.is_audit
    rate = auditor.speed.rate
    client.says(Schedule("long", paused=True))
    table.now = 2.0
    while idle.leases:
        idle.works()
    table.now = 20.0
    idle.beats()
    while waiting.number in busy.leases:
        idle.works()  # It takes over one audit after the other.
    assert auditor.speed.rate == rate


# Lists.


def test_all_jobs_are_listed_page_by_page_with_text_and_owner():
    table = Table()
    anna, ben, miner = table.connects(), table.connects(), table.miner()
    anna.says(Hello("client", name="anna@laptop", person="a"))
    anna.says(submit(10, job="unfetched"))
    anna.leaves()
    table.finish(miner)
    ben.says(Hello("client", name="ben@desk", person="b"))
    for number in range(120):
        ben.says(submit(ENDLESS, job=f"{number}", target=Target.from_work(2**30), count=3))

    def listed(seat, **more):
        pages = [msgspec.structs.replace(table.statistics, more_after=0, jobs_described=())]
        while len(pages) == 1 or pages[-1].more_after:
            seat.says(Ask(pages[-1].more_after, **more))
            pages.append(msgspec.json.decode(seat.of(Report)[-1].statistics, type=PoolStatistics))
        return [job for page in pages for job in page.jobs_described]

    jobs = listed(ben, answers=True)
    assert [job.job for job in jobs] == [f"{number}" for number in range(120)]
    assert {(job.text, job.owner, job.mine, job.expected) for job in jobs} == {
        ("a pool by hand ", "ben@desk", True, 3 * 2**30)
    }
    again = table.connects()
    again.says(Hello("client", person="a"))
    assert len(listed(again)) == 120
    own = [job for job in listed(again, answers=True) if job.mine]
    assert [(job.job, job.finished, job.nonce) for job in own] == [
        ("unfetched", True, lowest(PUZZLE, 0, 10))
    ]
