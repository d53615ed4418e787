"""A client with many jobs on one connection, against whole pools in virtual time."""

from __future__ import annotations

import random
from dataclasses import replace

import msgspec
import pytest

from nonsuch.live.tcp import WRITE_BYTES_MAX
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.job_tracker import Decided, JobTracker, Leave
from nonsuch.networks.pool.messages import (
    Answer,
    Ask,
    Ended,
    Fetched,
    Hello,
    Report,
    Schedule,
    Status,
    Submit,
    Watch,
    Welcome,
    Withdraw,
)
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import LOCAL, Connected, Received, Send, Started
from nonsuch.sim.conditions import HOSTILE, LAN, PERFECT
from nonsuch.work.target import Target
from tests.networks.pool.table import PUZZLE, hits, lowest, submit
from tests.networks.pool.test_fairness import RANKS
from tests.networks.pool.test_sharing import pool_of
from tests.networks.pool.users import User

EASY = Target.from_work(60)


def dropped(network):
    return [fact for _, _, fact in network.world.facts if isinstance(fact, facts.PeerDropped)]


@pytest.mark.slow
def test_more_jobs_than_the_pool_takes_at_once_or_in_a_second():
    network = pool_of(settings=PoolSettings(jobs_per_client_max=20))
    for miner in ("miner-0", "miner-1"):
        network.world.set_hash_rate(miner, 1e6)
    anna, jobs = User(network, "anna"), [f"{number}" for number in range(1200)]
    for job in jobs:
        anna.submits(job, 3)
    answers = anna.waits_for(*jobs, seconds=1.5)
    assert {answer.nonce for answer in answers} == {lowest(PUZZLE, 0, 3)}
    assert network.statistics.errors == 0


def test_jobs_that_wait_in_the_client_follow_by_priority_and_can_be_changed():
    network = pool_of(1, settings=PoolSettings(jobs_per_client_max=1))
    anna = User(network, "anna")
    network.runs(1)
    for job, priority in {"first": 0, "low": -1, "held": 9, "gone": 9, "raised": -2}.items():
        anna.submits(job, 100, priority=priority)
    anna.asks(Schedule("held", paused=True))
    anna.asks(Schedule("raised", priority=5))
    anna.asks(Withdraw("gone"))
    network.runs(10)
    assert list(anna.ends) == ["gone", "first", "raised", "low"]
    assert ("raised", 5) in [(status.job, status.priority) for status in anna.of(Status)]
    anna.asks(Schedule("held", paused=False))
    assert anna.waits_for("held")[0].nonce == lowest(PUZZLE, 0, 100)
    assert network.statistics.jobs_accepted == 4


@pytest.mark.slow
@pytest.mark.parametrize("is_paused", [False, True])
def test_an_urgent_job_passes_long_ones_in_the_queue_of_the_pool(is_paused):
    network = pool_of(1)
    anna = User(network, "anna")
    for number in range(260):
        anna.submits(f"long {number}")
    network.runs(5)
    for number in range(260 * is_paused):
        anna.asks(Schedule(f"long {number}", paused=True))
    for job in ("urgent", "next"):
        anna.submits(job, 100, priority=0 if is_paused else 1)
        assert isinstance(anna.waits_for(job, seconds=5)[0], Answer)
    assert network.statistics.errors == 0


@pytest.mark.slow
def test_a_client_waits_politely_while_others_fill_the_pool():
    network = pool_of(0, settings=PoolSettings(jobs_max=3))
    anna, ben = User(network, "anna"), User(network, "ben")
    for number in range(3):
        anna.submits(f"anna {number}")
    network.runs(1)
    jobs = [f"ben {number}" for number in range(30)]
    for job in jobs:
        ben.submits(job, 50)
    network.runs(900)
    assert (ben.ends, dropped(network)) == ({}, [])
    network.miner()
    anna.asks(Withdraw("anna 0"))
    assert all(isinstance(end, Answer) for end in ben.waits_for(*jobs))


def test_a_client_without_jobs_stays_connected():
    network = pool_of(0)
    anna = User(network, "anna")
    network.runs(200)
    assert (len(anna.of(Welcome)), anna.of(Report), dropped(network)) == (1, [], [])


def test_jobs_end_if_the_pool_stays_away_and_later_ones_run_when_it_is_back():
    network = pool_of(1)
    anna = User(network, "anna", outage_seconds=10)
    anna.submits("survives", 8000)
    network.runs(2)
    network.world.crash("pool")
    network.runs(7)
    network.world.restart("pool")
    assert isinstance(anna.waits_for("survives")[0], Answer)

    anna.submits("lost")
    network.runs(2)
    network.world.freeze("pool")
    anna.asks(Ask())
    assert anna.waits_for("lost", seconds=20)[0].cause == "later"
    assert [(decided.job, decided.cause) for decided in anna.of(Decided)] == [("", "later")]
    network.world.thaw("pool")
    anna.submits("next", 10)
    assert isinstance(anna.waits_for("next")[0], Answer)
    assert not anna.of(Report)


def test_a_job_that_was_cancelled_while_its_client_was_away_does_not_begin_again():
    network = pool_of(1)
    anna, owner = User(network, "anna"), User(network, "owner", person="anna")
    anna.submits("job")
    network.runs(1)
    network.world.freeze("anna")
    network.world.restart("pool")
    owner.submits("job")
    owner.asks(Withdraw("job"))
    owner.waits_for("job")
    network.world.restart("pool")
    network.world.thaw("anna")
    assert anna.waits_for("job")[0].cause == "cancelled"
    assert network.statistics.jobs == 0


def test_a_client_that_leaves_after_an_outage_withdraws_the_jobs_that_it_has_given_up():
    network = pool_of(0)
    anna = User(network, "anna", outage_seconds=4)
    for job in ("cancelled", "forgotten"):
        anna.submits(job)
    anna.asks(msgspec.structs.replace(submit(10**9, job="detached"), detached=True))
    network.runs(1)
    network.world.crash("pool")
    anna.asks(Withdraw("cancelled", final=True))
    network.runs(30)
    assert {job: end.cause for job, end in anna.ends.items()} == {
        "forgotten": "later",
        "detached": "later",
    }
    network.world.restart("pool")
    network.runs(5)
    assert open_jobs(network) == ["detached", "forgotten"]
    anna.asks(Leave())
    network.runs(1)
    assert (open_jobs(network), anna.core.has_ended) == (["detached"], True)


def open_jobs(network):
    return [job.job for job in network.statistics.jobs_described]


def test_a_job_does_not_start_if_its_withdrawal_has_overtaken_it():
    network = pool_of(0)
    new, old = User(network, "anna"), User(network, "her old connection", person="anna")
    new.asks(Withdraw("job", final=True))
    new.waits_for("job")
    old.asks(msgspec.structs.replace(submit(10**9), again=True))
    assert old.waits_for("job")[0].cause == "cancelled"


def test_a_later_program_does_not_start_a_cancelled_job_with_an_id_of_its_own():
    network, job = pool_of(0), msgspec.structs.replace(submit(10**9), detached=True)
    first, second = User(network, "anna"), User(network, "her next program", person="anna")
    first.asks(job)
    network.world.run_until(lambda: open_jobs(network), 10)
    first.asks(Withdraw("job"))
    first.waits_for("job")
    second.asks(job)
    assert second.waits_for("job")[0].cause == "cancelled"


@pytest.mark.parametrize(
    ("limits", "room"),
    [({"jobs_per_client_max": 5}, 5), ({"jobs_max": 10}, 9), ({"job_bytes_max": 12_000}, 3)],
)
def test_one_user_with_several_clients_leaves_room_for_others_also_after_a_restart(limits, room):
    network, puzzle = (
        pool_of(0, settings=PoolSettings(**limits)),
        replace(PUZZLE, prefix=b"x" * 1000),
    )
    for number in range(4):
        anna = User(network, f"anna {number}", person="anna")
        for job in "abcd":
            anna.submits(f"{number} {job}", puzzle=puzzle)
    network.runs(1)
    network.world.restart("pool")
    network.runs(10)
    User(network, "ben").submits("of ben", puzzle=puzzle)
    network.runs(1)
    assert open_jobs(network)[room:] == ["of ben"]


def test_clear_cancels_the_line_of_its_own_user_only():
    network = pool_of(0, settings=PoolSettings(jobs_per_client_max=2))
    anna, ben = User(network, "anna"), User(network, "ben")
    for number in range(9):
        anna.submits(f"anna {number}")
        ben.submits(f"ben {number}")
    network.runs(1)
    User(network, "command", person="anna").asks(Ask(clear=True))
    ends = anna.waits_for(*(f"anna {number}" for number in range(2, 9)), seconds=1)
    assert ({end.cause for end in ends}, len(anna.ends), ben.ends) == ({"cancelled"}, 7, {})


def test_a_detached_answer_is_listed_until_its_owner_has_read_it():
    network = pool_of(1)
    anna, ben = User(network, "anna"), User(network, "ben")
    anna.asks(msgspec.structs.replace(submit(3000), detached=True))
    network.runs(0.1)
    answers = network.world.core("pool").client_jobs.finished
    for user, request, count in (
        (ben, Watch("job"), 1),
        (ben, Watch("job"), 1),
        (ben, Fetched("job"), 1),
        (anna, Fetched("job"), 0),
    ):
        user.asks(request)
        network.runs(10)
        assert len([*answers.of_user("anna", only_unfetched=True)]) == count


@pytest.mark.parametrize(("size", "count"), [(10, 1), (8000, 1), (2**16, 1), (10, 10_000)])
def test_neither_requests_nor_their_replies_fill_a_buffer(size, count):
    core, puzzle = (
        JobTracker(Hello("client"), random.Random(1)),
        replace(PUZZLE, prefix=b"x" * size),
    )
    welcome = Welcome(1.0, job_version=2, requests_max=10**6)
    jobs = [submit(9, job=f"{n}", puzzle=puzzle, target=EASY, count=count) for n in range(2000)]
    events = (
        Started(),
        Connected(1, "pool"),
        Received(1, welcome),
        *(Received(LOCAL, job) for job in jobs),
    )
    effects = [effect for event in events for effect in core.handle(event, 0.0)]
    sent = sum(
        isinstance(effect, Send) and isinstance(effect.message, Submit) for effect in effects
    )
    assert 2 < sent < WRITE_BYTES_MAX / 2 / (size + 9 * count + 500)
    following = msgspec.structs.replace(jobs[sent], again=True)
    assert Send(1, following) in core.handle(Received(1, Answer("0", None, 9, 1.0)), 0.0)


def test_each_client_gets_some_reports_in_a_round_but_not_too_many(monkeypatch):
    monkeypatch.setattr("nonsuch.networks.pool.server.job_lifecycle.WAITING_A_ROUND", 4)
    monkeypatch.setattr("nonsuch.networks.pool.server.client_jobs.STATUSES_MAX", 3)
    network = pool_of(0)
    anna, ben = User(network, "anna"), User(network, "ben")
    for number in range(100):
        anna.submits(f"{number}")
    ben.submits("of ben")
    network.runs(30)
    assert len(anna.of(Status)) <= 100 + 60 * 3
    assert all(status.seconds > 0.1 for status in anna.status.values())
    assert (len(ben.of(Status)), len(ben.of(Welcome))) == (60, 1)


# Several proofs in one job.


@pytest.mark.parametrize(("kind", "relays"), [("express", 0), ("simple", 0), ("express", 1)])
def test_one_job_finds_several_proofs_with_little_needless_work(kind, relays):
    network = pool_of(3, kind, relays=relays)
    anna = User(network, "anna")
    anna.submits("job", first=500, target=EASY, count=100)
    (answer,) = anna.waits_for("job")
    proofs = hits(PUZZLE, EASY, 500, 10_000)[:100]
    assert (list(answer.nonces), answer.hashes) == (proofs, proofs[-1] + 1 - 500 + 1)
    worked = [
        fact
        for _, name, fact in network.world.facts
        if isinstance(fact, facts.Worked) and "miner" in name
    ]
    assert sum(fact.stop - fact.start for fact in worked) < 1.5 * answer.hashes


@pytest.mark.parametrize("snapshots", [False, True])
@pytest.mark.parametrize("function", ["sha256", "scrypt:n=16"])
def test_proofs_survive_restarts(function, snapshots, monkeypatch):
    if snapshots:
        monkeypatch.setattr("nonsuch.networks.pool.server.client_jobs.SNAPSHOT_RECORDS", 3)
        monkeypatch.setattr("nonsuch.networks.pool.server.client_jobs.SNAPSHOT_FACTOR", 0)
    network, puzzle = pool_of(), replace(PUZZLE, hash=function)
    anna = User(network, "anna")
    anna.submits("job", 3000, puzzle=puzzle, target=EASY, count=1000)
    for found in (10, 20, 30):
        assert network.world.run_until(lambda n=found: _found(network) >= n, 60)
        network.world.restart("pool")
    ranks = map(puzzle.rank, RANKS.digests(puzzle, range(3001)))
    expected = tuple(nonce for nonce, rank in enumerate(ranks) if EASY.admits(rank))
    assert anna.waits_for("job")[0].nonces == expected


def _found(network):
    return sum(job.found for job in network.statistics.jobs_described)


def test_the_first_of_many_proofs_come_before_a_whole_shard_has_ended():
    network = pool_of(1, settings=PoolSettings(audit_fraction=0, shard_seconds=10))
    anna = User(network, "anna")
    anna.submits("measures the miner", 3000)
    anna.waits_for("measures the miner")
    anna.submits("job", target=EASY, count=10_000)
    network.runs(1.1)
    status = anna.status["job"]
    assert [*status.proofs] == hits(PUZZLE, EASY, 0, status.searched - 1) != []


def test_several_proofs_need_a_target():
    anna = User(pool_of(0), "anna")
    anna.submits("job", 100, count=2)
    assert anna.waits_for("job") == [Ended("job", "a job for 2 proofs needs a target", "refused")]


# All of it at once.


def _act(network, user, step, rng, expected, withdrawn):
    own = [job for job in expected if job.startswith(user.name)]
    match rng.choices(["submit", "change", "withdraw", "cut", "restart"], [8, 8, 2, 1, 1])[0]:
        case "submit":
            job, last, count = f"{user.name} {step}", rng.randrange(2000), rng.choice([0, 1, 9])
            user.submits(job, last, target=EASY if count else None, count=count or 1)
            proofs = hits(PUZZLE, EASY, 0, last)[:count]
            expected[job] = proofs if count else [lowest(PUZZLE, 0, last)]
        case "change" if own:
            paused, priority = rng.choice([None, True, False]), rng.choice([None, -1, 0, 1])
            user.asks(Schedule(rng.choice(own), paused, priority))
        case "withdraw" if own:
            withdrawn.add(job := rng.choice(own))
            user.asks(Withdraw(job))
        case "cut":
            network.world.cut(user.name, "pool")
        case "restart":
            network.world.restart("pool", keep_disk=rng.random() < 0.7)


@pytest.mark.parametrize("seed", range(12))
def test_each_job_ends_once_and_exactly_whatever_happens(seed):
    rng = random.Random(seed)
    settings = PoolSettings(jobs_max=6, jobs_per_client_max=4, audit_fraction=0.2)
    network = pool_of(conditions=(PERFECT, LAN, HOSTILE)[seed % 3], settings=settings)
    users = [User(network, "anna"), User(network, "ben")]
    expected, withdrawn = {}, set()
    for step in range(60):
        _act(network, rng.choice(users), f"{step}", rng, expected, withdrawn)
        network.runs(rng.choice([0, 0.01, 1]))
    for user in users:
        for job in filter(lambda job, name=user.name: job.startswith(name), expected):
            user.asks(Schedule(job, paused=False))
    for job, nonces in expected.items():
        (end,) = users[job.startswith("ben")].waits_for(job, seconds=300)
        if isinstance(end, Answer):
            assert list(end.nonces) == nonces
        else:
            assert (job in withdrawn, end.cause) == (True, "cancelled")
    assert network.statistics.jobs == 0


def test_the_late_refusal_of_a_withdrawal_does_not_repeat_the_next_request():
    """The answer has overtaken the withdrawal. A second description would get no answer."""
    core, watch = JobTracker(Hello("client"), random.Random(1)), Watch("job", describe=True)
    events = (
        *(Started(), Connected(1, "pool"), Received(1, Welcome(1.0))),
        *(Received(LOCAL, Withdraw("job")), Received(1, Answer("job", 7, 9, 1.0))),
        *(Received(LOCAL, watch), Received(1, Ended("job", "this job is already done", "done"))),
    )
    effects = [effect for event in events for effect in core.handle(event, 0.0)]
    assert effects.count(Send(1, watch)) == 1
