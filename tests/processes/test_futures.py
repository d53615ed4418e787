"""`Client` and `Job` with a real pool and real miners, as a Python program uses them."""

import asyncio
import concurrent.futures as futures
import subprocess
import sys
import time

import pytest

import nonsuch
from nonsuch import Client, LocalError, Puzzle, Target
from nonsuch.networks.pool import job_tracker
from nonsuch.networks.pool.submitting import session
from nonsuch.protocols.tokens import key_of
from tests.cli.conftest import run_here
from tests.helpers.ports import free_port
from tests.processes.conftest import EVENT_SECONDS
from tests.processes.test_client import LATE, pool_that_answers

ENDLESS = 2**60


def until(condition):
    deadline = time.monotonic() + EVENT_SECONDS
    while not condition():
        assert time.monotonic() < deadline, "the condition does not come true"
        time.sleep(0.02)


def first(text, zeros):
    """By plain hashing."""
    puzzle = Puzzle(text)
    return next(n for n in range(10**6) if puzzle.digest(n).hex().startswith("0" * zeros))


@pytest.fixture
def pool(network, request):
    return network.pool("--shard-seconds", "0.2", *getattr(request, "param", ()))


@pytest.fixture
def client(network, pool):
    del pool
    with Client(network.address) as client:
        yield client


@pytest.mark.quick
def test_jobs_are_futures(network, client):
    texts, called = [f"block {number}" for number in range(600)], []
    jobs = client.map(texts, zeros=1)
    jobs[0].add_done_callback(lambda job: called.append((job.result().nonce, client.jobs())))
    assert not futures.wait(jobs, timeout=0.01).done
    assert (jobs[-1].state, jobs[-1].progress.hashes) == ("queued", 0)
    with pytest.raises(TimeoutError, match="is queued"):
        jobs[0].result(timeout=0.01)

    network.miner()
    assert len(list(futures.as_completed(jobs, EVENT_SECONDS))) == 600
    assert [job.result().nonce for job in jobs] == [first(text, 1) for text in texts]
    until(lambda: called)
    assert called[0][0] == first(texts[0], 1), "a callback may use its client"
    assert repr(jobs[0]) == f"<Job {jobs[0].id}: finished, nonce {called[0][0]}>"
    assert client.statistics().errors == 0


def test_a_job_takes_the_options_of_solve(network, client):
    network.miner()
    for options in (
        {"subject": "hello", "upto": 20_000, "start": 7},
        {"subject": "hello", "begins": "bee", "hash": "md5"},
        {"subject": "hello", "zeros": 2, "count": 25},
        {"subject": "hello", "zeros": 3, "count": 25, "upto": 20_000},
        {"subject": "hello", "zeros": 1, "count": 3, "hash": "scrypt:n=64"},
        {"template": "a {nonce} b", "zero_bits": 9, "count": 1},
    ):
        assert client.submit(**options).result(EVENT_SECONDS) == nonsuch.solve(**options)
    with pytest.raises(nonsuch.NoProof, match="from 0 to 100 "):
        client.submit("hello", zeros=9, upto=100).result(EVENT_SECONDS)
    assert client.statistics().jobs_accepted == 7


# A shard that waits for its audit is not on disk: a restart forgets its best nonce.
@pytest.mark.parametrize("pool", [("--audit", "0")], indirect=True, ids=["no audits"])
def test_the_owner_pauses_resumes_and_cancels_a_running_job(network, pool, client):
    network.miner()
    job, reports = client.submit("hello", upto=ENDLESS), []
    until(lambda: job.progress.hashes > 1000)
    assert job.running()
    before = job.progress.hashes
    assert job.pause()
    until(lambda: not client.jobs()[0].leases)  # The miner finishes the shard that it has begun.
    at_rest = job.progress
    assert (job.state, at_rest.hashes >= before) == ("paused", True)
    job.priority = 3

    pool.kill()
    network.pool()
    (listed,) = client.jobs()
    assert (listed.paused, listed.priority, listed.text) == (True, 3, "hello")
    assert (listed.nonce, listed.leases) == (at_rest.best.nonce, 0)

    assert job.resume()
    with pytest.raises(TimeoutError):
        job.result(timeout=1.2, progress=reports.append)
    assert reports
    until(lambda: job.progress.hashes > at_rest.hashes)
    assert job.cancel()
    assert futures.wait([job], timeout=0).done == {job}
    for kind in (futures.CancelledError, nonsuch.JobCancelled, LocalError):
        with pytest.raises(kind):
            job.result()
    assert not job.pause()
    assert client.jobs() == []


def test_another_client_sees_steers_and_fetches_a_job(network, client):
    job, other_job = client.submit("hello", zeros=4, detach=True), client.submit("a", upto=ENDLESS)
    with Client(network.address) as other:
        until(lambda: len(other.jobs()) == 2)
        assert [listed.mine for listed in other.jobs()] == [True, True]
        assert other.job(other_job.id).cancel()
        seen = other.job(job.id)
        assert seen is other.job(job.id)
        network.miner()
        assert seen.result(EVENT_SECONDS) == job.result(EVENT_SECONDS)
        assert other.job(job.id).result().nonce == first("hello", 4)
        with pytest.raises(nonsuch.JobCancelled):
            other.job(other_job.id)
        with pytest.raises(nonsuch.UnknownJob):
            other.job("never")
    assert futures.wait([other_job], EVENT_SECONDS).done
    assert other_job.cancelled()


def test_with_a_key_a_client_cannot_cancel_the_job_of_another_person(
    network, monkeypatch, tmp_path
):
    network.pool(NONSUCH_TOKEN="secret")
    with pytest.raises(nonsuch.PoolRefused, match="wants a token"):
        Client(network.address)
    with Client(network.address, token=key_of("secret")) as anna:
        job = anna.submit("hello", upto=ENDLESS, detach=True)
        monkeypatch.setattr("nonsuch.live.user_identity.state_folder", lambda: tmp_path / "ben")
        with Client(network.address, token=key_of("secret")) as ben:
            assert not ben.jobs()[0].mine
            for action in (ben.job(job.id).cancel, ben.job(job.id).pause):
                with pytest.raises(nonsuch.PoolRefused, match="another person"):
                    action()
        assert job.cancel()


def test_a_client_that_closes_cancels_its_jobs_except_the_detached_ones(network, client):
    with Client(network.address) as leaving:
        usual = leaving.map([f"{number}" for number in range(300)], upto=ENDLESS)
        kept = [leaving.submit("hello", zeros=4, job="mine", priority=1)]
    assert all(job.cancelled() for job in usual)
    assert isinstance(kept[0].exception(), nonsuch.PoolUnavailable)
    with pytest.raises(LocalError, match="closed"):
        leaving.submit("hello", zeros=1)
    assert [listed.job for listed in client.jobs()] == ["mine"]
    network.miner()
    until(lambda: client.jobs()[0].finished)
    assert client.submit("hello", zeros=4, job="mine").result().nonce == first("hello", 4)
    with pytest.raises(nonsuch.PoolRefused, match="another job already has this id"):
        client.submit("other", zeros=4, job="mine")


def test_a_client_that_closes_waits_until_slow_withdrawals_are_done(
    network, client, monkeypatch, caplog
):
    with monkeypatch.context() as patched:
        patched.setattr(job_tracker, "RATE_PART", 0.004)  # 100 withdrawals then take three seconds.
        with Client(network.address) as leaving:
            leaving.map([f"{number}" for number in range(100)], upto=ENDLESS)
            until(lambda: len(client.jobs()) == 100)
    assert "work may go on" not in caplog.text
    assert client.jobs() == []


@pytest.mark.parametrize("bound", ["WITHDRAW_SECONDS", "WITHDRAW_SECONDS_MAX"])
def test_a_client_that_closes_names_the_job_that_a_frozen_pool_keeps(
    network, pool, monkeypatch, caplog, bound
):
    monkeypatch.setattr(session, "WITHDRAW_SECONDS", 10**6)
    monkeypatch.setattr(session, "WITHDRAW_SECONDS_MAX", 10**6)
    monkeypatch.setattr(session, bound, 0.1)
    with Client(network.address, timeout=None) as leaving:
        job = leaving.submit("hello", upto=ENDLESS)
        until(leaving.jobs)
        pool.freeze()
    pool.thaw()
    shown = "INVITATION" if network.address.startswith("nonsuch://") else network.address
    assert f"to end it: nonsuch cancel {shown} {job.id}" in caplog.text


SCRIPT = """
import sys, nonsuch
client = nonsuch.Client(sys.argv[1])
job = client.submit("hello", zeros=4)
client.jobs()
print(job.id, flush=True)
sys.stdin.read()
"""


@pytest.mark.parametrize("is_killed", [True, False])
def test_the_jobs_of_a_killed_program_go_on_but_not_those_of_one_that_ends(
    network, client, is_killed
):
    command = sys.executable, "-c", SCRIPT, network.address
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as script:
        name = script.stdout.readline().decode().strip()
        if is_killed:
            script.kill()
    network.miner()
    if is_killed:
        assert client.job(name).result(EVENT_SECONDS).nonce == first("hello", 4)
    else:
        assert "cancelled" in run_here("status", network.address, name).errors


def test_a_pool_that_is_down_has_an_error_of_its_own(network, pool):
    with pytest.raises(nonsuch.PoolUnavailable, match="connection refused"):
        Client(f"127.0.0.1:{free_port()}", timeout=0.1)
    with Client(network.address, timeout=2) as client:
        job = client.submit("hello", zeros=4, detach=True)
        pool.kill()
        with pytest.raises(nonsuch.PoolUnavailable, match=f"job {job.id} goes on"):
            job.result(EVENT_SECONDS)
        with pytest.raises(nonsuch.PoolUnavailable):
            client.jobs()
        network.pool()
        network.miner()
        assert client.job(job.id).result(EVENT_SECONDS).nonce == first("hello", 4)


async def test_a_job_is_awaited_and_cancelled_with_its_task(network, client):
    network.miner()
    proofs = await asyncio.gather(*client.map(["a", "b"], zeros=2))
    assert [proof.nonce for proof in proofs] == [first("a", 2), first("b", 2)]
    job, detached = (client.submit("a", upto=ENDLESS, detach=flag) for flag in (False, True))
    for awaited in (job, detached):
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(awaited, 0.05)
    assert (job.cancelled(), detached.done()) == (True, False)
    with pytest.raises(nonsuch.JobCancelled):
        await job


def test_threads_share_a_client(network, client):
    network.miner()
    with futures.ThreadPoolExecutor(8) as threads:
        texts = [f"{number}" for number in range(200)]
        nonces = threads.map(lambda text: client.submit(text, zeros=1).result(60).nonce, texts)
        assert list(nonces) == [first(text, 1) for text in texts]


def test_a_bad_argument_is_no_error_of_the_pool(client):
    for advice, call in {
        "upto": lambda: client.submit("a"),
        "count": lambda: client.submit("a", upto=5, count=2),
        "from 1 to 10,000": lambda: client.submit("a", zeros=1, count=10_001),
        "whole number": lambda: client.submit("a", zeros=1, priority=0.5),
        "priority must be": lambda: client.submit("a", zeros=1, priority=10**9),
        "never code": lambda: client.submit("a", zeros=1, hash=lambda data: data[:1] * 8),
        "a list of messages": lambda: client.map("abc", zeros=1),
        "mine its digest": lambda: client.map(["a", b"\0" * 2**17], zeros=1),
        "1 to 128 characters": lambda: client.job(""),
        "above 0": lambda: Client(client.address, timeout=0),
    }.items():
        with pytest.raises(LocalError, match=advice) as raised:
            call()
        assert not isinstance(raised.value, nonsuch.PoolError)
    assert client.statistics().jobs_accepted == 0


@pytest.mark.parametrize("nonce", [LATE + 1, 100_004])
def test_a_wrong_answer_has_an_error_of_its_own(nonce):
    with pool_that_answers(nonce) as address, pytest.raises(nonsuch.WrongAnswer):
        nonsuch.submit(address, "hello", Target.from_zero_digits(3))


def test_a_client_warns_again_if_the_miners_leave_after_a_short_job(network, monkeypatch, caplog):
    monkeypatch.setattr("nonsuch.networks.pool.submitting.client.QUIET_SECONDS", 0)
    pool = network.pool()
    with Client(network.address) as client:
        job = client.submit("hello", upto=999)
        until(lambda: caplog.text.count("the job waits for one") == 1)
        miner = network.miner()
        job.result()
        miner.kill()
        pool.wait_for("miner left")
        client.submit("other", upto=999)
        until(lambda: caplog.text.count("the job waits for one") == 2)
