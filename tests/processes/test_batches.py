"""Batches beyond the room of a real pool, and jobs through outages."""

import concurrent.futures as futures

import pytest

import nonsuch
from nonsuch import Client
from tests.cli.conftest import run_here
from tests.processes.conftest import EVENT_SECONDS
from tests.processes.test_futures import first, until

TEXTS = [f"block {number}" for number in range(300)]


def test_a_batch_passes_through_a_small_pool_and_cancel_all_reaches_the_line(network, caplog):
    network.pool("--jobs", "10")
    with Client(network.address) as client:
        jobs = client.map(TEXTS, zeros=15)
        assert len(client.jobs()) == 9
        assert "job limit for one user reached (9); trying again" in caplog.text
        assert run_here("cancel", network.address, "--all").code == 0
        until(lambda: all(job.cancelled() for job in jobs))
        assert client.jobs() == []
        network.miner()
        nonces = [job.result(EVENT_SECONDS).nonce for job in client.map(TEXTS, zeros=1)]
        assert nonces == [first(text, 1) for text in TEXTS]


def test_a_detached_batch_that_does_not_fit_leaves_no_job(network):
    network.pool("--jobs", "100")
    with Client(network.address, timeout=2) as client, Client(network.address) as other:
        with pytest.raises(nonsuch.PoolUnavailable, match=r"job limit for one user reached \(90\)"):
            client.map(TEXTS, zeros=15, detach=True)
        assert other.jobs() == []
        assert len(client.map(TEXTS[:90], zeros=15, detach=True)) == 90
        with pytest.raises(nonsuch.PoolUnavailable, match="job limit"):
            client.submit("late", zeros=15, job="late")
        kept = other.jobs()[0].job
        with Client(network.address) as third:
            third.map(TEXTS, zeros=15)
            third.statistics()
            with pytest.raises(nonsuch.PoolRefused, match="already has this id"):
                third.submit("another text", zeros=15, job=kept)
            assert third.submit(TEXTS[0], zeros=15, job=kept).state == "queued"
        assert other.job(other.jobs()[0].job).cancel()
        with pytest.raises(nonsuch.UnknownJob):
            client.job("late")


def test_a_client_that_closes_during_a_detached_map_leaves_no_job(network):
    network.pool("--jobs", "10")
    with Client(network.address) as other, futures.ThreadPoolExecutor() as threads:
        with Client(network.address) as client:
            call = threads.submit(client.map, TEXTS, zeros=15, detach=True)
            until(other.jobs)
        assert isinstance(call.exception(), nonsuch.PoolError)
        assert other.jobs() == []


def test_detached_answers_are_listed_until_they_are_read(network):
    network.pool("--insecure")
    network.miner()
    with Client(network.address) as client:
        jobs = client.map(TEXTS, zeros=1, detach=True)
        assert not futures.wait(jobs, EVENT_SECONDS).not_done
        assert "finished" in repr(jobs[1])
        jobs[0].result()
    ben = str(network.folder / "ben")
    assert run_here("status", network.address, jobs[2].id, XDG_STATE_HOME=ben).code == 0
    with Client(network.address) as client:
        assert [listed.job for listed in client.jobs()] == [job.id for job in jobs[1:]]


def test_neither_refused_jobs_nor_long_messages_cost_the_connection(network, caplog):
    network.pool("--hash-memory", "1")
    network.miner()
    with Client(network.address) as client:
        refused = client.map(TEXTS, zeros=1, hash="scrypt:n=16384,r=8")
        texts = [text + "x" * 60_000 for text in TEXTS]
        nonces = [job.result(EVENT_SECONDS).nonce for job in client.map(texts, zeros=1)]
        assert nonces == [first(text, 1) for text in texts]
        assert {type(job.exception()) for job in refused} == {nonsuch.PoolRefused}
    assert "trying again" not in caplog.text


def test_cancel_and_close_end_jobs_after_a_long_outage(network):
    pool = network.pool()
    with Client(network.address, timeout=2) as client:
        jobs = client.map(TEXTS[:20], zeros=15)
        assert len(client.jobs()) == 20
        pool.kill()
        assert jobs[0].cancel()
        assert isinstance(jobs[1].exception(EVENT_SECONDS), nonsuch.PoolUnavailable)
        jobs[1].cancel()
        network.pool()
        other = Client(network.address)
        until(lambda: len(other.jobs()) == 18)
    with other:
        assert other.jobs() == []


def test_a_stamp_is_submitted_again_under_its_id(network, monkeypatch):
    network.pool()
    asked = {"preset": "hashcash", "job": "mail"}
    with Client(network.address) as client:
        assert client.submit("a@b.org", **asked) is client.submit("a@b.org", **asked)
    monkeypatch.setattr("time.strftime", lambda *_: "400101")  # It is another day.
    with Client(network.address) as client:
        for other in ("c@b.org", "1:20:260101:a@b.org::own:"):
            with pytest.raises(nonsuch.PoolRefused, match="another job already has this id"):
                client.submit(other, **asked)
        job = client.submit("a@b.org", **asked)
        network.miner()
        proof = job.result(EVENT_SECONDS)
        assert proof == client.job("mail").result()
    assert proof == nonsuch.submit(network.address, "a@b.org", **asked)


@pytest.mark.parametrize("asked", [{"zeros": 4, "count": 10_000}, {"zeros": 15}, {"upto": 10**15}])
def test_a_search_at_a_pool_that_is_stopped_keeps_what_it_has_found(network, asked):
    network.pool("--shard-seconds", "0.1", "--audit", "0")
    network.miner()
    halt = nonsuch.Halt()

    def halt_at_a_result(progress):
        if progress.best:
            halt.set()

    with pytest.raises(nonsuch.SearchStopped) as raised:
        nonsuch.solve("a", **asked, pool=network.address, halt=halt, progress=halt_at_a_result)
    stopped = raised.value
    assert stopped.next_nonce > 0
    if "count" in asked:
        assert stopped.proofs == nonsuch.solve("a", **asked, upto=stopped.next_nonce - 1) != []
    else:
        assert stopped.best.merit <= nonsuch.solve("a", upto=stopped.next_nonce - 1).merit
