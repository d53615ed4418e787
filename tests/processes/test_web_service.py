"""`web_service.py` and `Client(user=…)`: a pool is the only database of a service."""

import json
import random
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from hashlib import sha256
from itertools import count

import httpx2
import pytest

import nonsuch
from tests.cli.conftest import run_here
from tests.helpers import controls
from tests.helpers.ports import free_port
from tests.manual.test_readme import ROOT
from tests.processes.conftest import EVENT_SECONDS, state_in
from tests.processes.test_invitation import invite

SAMPLE = ROOT / "src/nonsuch/samples/web_service.py"
USER = "shop-7f3a9c1e5b2d4086"
ENDLESS = {"text": "endless", "zeros": 14}

pytestmark = pytest.mark.usefixtures("own_state")


def eventually(ask):
    deadline = time.monotonic() + EVENT_SECONDS
    while time.monotonic() < deadline:
        with suppress(httpx2.TransportError):
            if answer := ask():
                return answer
        time.sleep(0.05)
    pytest.fail("the service has not given the answer")


@contextmanager
def service(invitation, state, monkeypatch):
    """It has only the guests' key, as on another machine. It is killed at the end."""
    port = free_port()
    with monkeypatch.context() as patch:
        variables = {"NONSUCH_POOL": invitation, "NONSUCH_USER": USER} | state_in(state)
        for name, value in variables.items():
            patch.setenv(name, value)
        process = controls.start([sys.executable, SAMPLE, str(port)])
    try:
        address = f"http://127.0.0.1:{port}"
        with httpx2.Client(base_url=address, timeout=EVENT_SECONDS, trust_env=False) as web:
            eventually(lambda: web.get("/jobs").is_success)
            yield web, process
    finally:
        process.kill()
        process.wait()


def first_nonce(text, zeros):
    digests = ((nonce, sha256(f"{text}{nonce}".encode()).hexdigest()) for nonce in count())
    return next(str(nonce) for nonce, digits in digests if digits.startswith("0" * zeros))


def test_each_job_is_there_once_after_the_service_and_the_pool_are_killed(
    network, other_user, tmp_path, monkeypatch
):
    pool, invitation = invite(network, **other_user)
    network.start("miner", invitation, "--threads", "1")
    orders = {f"order-{number}": {"text": f"order {number}", "zeros": 3} for number in range(120)}
    orders = {"cancelled": ENDLESS, "open": ENDLESS} | orders
    confirmed, names = [], [*orders]

    def put(web, name):
        with suppress(httpx2.TransportError):
            if web.put(f"/jobs/{name}", params=orders[name]).is_success:
                confirmed.append(name)

    with service(invitation, tmp_path / "first", monkeypatch) as (web, process):
        put(web, "cancelled"), put(web, "open")
        assert web.delete("/jobs/cancelled").json()["state"] == "cancelled"
        assert web.get("/jobs/open").json()["expected"] == pytest.approx(16**14)
        with ThreadPoolExecutor(4) as threads:
            for name in names[2:80]:
                threads.submit(put, web, name)
            eventually(lambda: len(confirmed) > 20)
            pool.kill(), process.kill()
    first_pool, (pool, _) = pool, invite(network, **other_user)
    with service(invitation, tmp_path / "second", monkeypatch) as (web, _):
        assert web.get("/jobs").json().keys() >= set(confirmed)
        for name in names:  # The customers cannot know what has arrived.
            put(web, name)
        assert confirmed[-len(names) :] == names
        assert web.get("/jobs/cancelled").json()["state"] == "cancelled"
        assert web.delete("/jobs/open").json()["state"] == "cancelled"
        states = {name: "finished" if "order" in name else "cancelled" for name in names}
        eventually(lambda: web.get("/jobs").json() == states)
        for name in names[2:]:
            answer = web.get(f"/jobs/{name}").json()
            assert (answer["state"], answer["nonce"]) == ("finished", first_nonce(**orders[name]))
        assert web.get("/jobs").json() == states, "fetched answers are listed too"
    with nonsuch.Client(invitation, user=USER) as client:
        assert sorted(row.job for row in client.own_jobs()) == sorted(names)
    pool.kill()
    accepted = [fact["job"] for one in (first_pool, pool) for fact in one.has_seen("job accepted")]
    assert len(accepted) == len(set(accepted)) > 40
    assert USER not in first_pool.log + pool.log


def test_the_service_names_each_refusal_and_outlives_its_pool(
    network, other_user, tmp_path, monkeypatch
):
    pool, invitation = invite(network, **other_user)
    with service(invitation, tmp_path / "service", monkeypatch) as (web, _):
        assert web.put("/jobs/a", params=ENDLESS).json()["state"] == "queued"
        with nonsuch.Client(invitation) as other:
            other.submit("of another user", zeros=14, job="b")
        replies = [
            web.get("/jobs/unknown"),
            web.put("/jobs/c"),
            web.put("/jobs/c", params={"text": "a", "zeros": 99}),
            web.put("/jobs/a", params={"text": "another text", "zeros": 1}),
            web.put("/jobs/b", params=ENDLESS),
            web.delete("/jobs/b"),
        ]
        pool.kill()
        replies.append(web.get("/jobs"))
        assert [reply.status_code for reply in replies] == [404, 400, 400, 409, 409, 409, 503]
        assert all(reply.json()["error"] for reply in replies)
        invite(network, **other_user)
        eventually(lambda: web.get("/jobs").json() == {"a": "queued"})
        assert web.delete("/jobs/a").json()["state"] == "cancelled"


def test_the_sample_is_short_and_needs_a_user():
    assert len(SAMPLE.read_text(encoding="utf-8").splitlines()) < 60
    ended = subprocess.run([sys.executable, SAMPLE], capture_output=True, text=True, check=False)
    assert (ended.returncode, ended.stderr.split(":")[0]) == (1, "NONSUCH_USER is not set")


def test_commands_with_the_variable_own_the_jobs_of_that_user(network, other_user, monkeypatch):
    _, invitation = invite(network, **other_user)
    with nonsuch.Client(invitation, user=USER) as client:
        client.submit("a", zeros=14, job="order")
    refused = run_here("cancel", invitation, "order")
    assert (refused.code, "NONSUCH_USER" in refused.errors) == (2, True)
    monkeypatch.setenv("NONSUCH_USER", f"{USER}\n")  # As a file of secrets has it.
    report = run_here("status", invitation, "--json").output
    assert ([job["mine"] for job in json.loads(report)["jobs_described"]], USER in report) == (
        [True],
        False,
    )
    assert run_here("cancel", invitation, "--all").output == "withdrawn order\n"
    with nonsuch.Client(invitation) as same, nonsuch.Client(invitation, user="other") as other:
        assert ([row.state for row in same.own_jobs()], other.own_jobs()) == (["cancelled"], [])
        assert same.submit("a", zeros=14, job="order").state == "cancelled"
    with pytest.raises(nonsuch.JobCancelled):
        nonsuch.submit(invitation, "a", nonsuch.Target.from_zero_digits(14), job="order")
    monkeypatch.setenv("NONSUCH_USER", "x" * 129)
    assert "NONSUCH_USER must be a text of 0 to 128" in run_here("status", invitation).errors


def test_a_job_that_has_ended_shows_that_at_once():
    with nonsuch.LocalPool(1, threads=1, user=USER) as pool:
        job = pool.submit("a", zeros=2, count=3, job="done")
        assert job.progress.expected == pytest.approx(3 * 256, rel=0.01)
        job.result()
        for _ in range(20):
            again = pool.job("done"), pool.submit("a", zeros=2, count=3, job="done")
            assert [(job.state, job.progress) for job in again] == [("finished", job.progress)] * 2
        (row,) = pool.own_jobs()
        assert (type(row), row.state, row.found) == (nonsuch.JobStatistics, "finished", 3)


@pytest.mark.parametrize("zeros", [1, 14])
def test_threads_that_name_one_job_at_once_all_learn_the_truth(zeros):
    """A service's requests for an order run side by side, on one client."""

    def call(name, verb):
        with suppress(nonsuch.UnknownJob) if verb != "put" else nullcontext():
            try:
                job = pool.submit("a", zeros=zeros, job=name) if verb == "put" else pool.job(name)
            except nonsuch.JobCancelled:
                return "cancelled"
            if verb == "delete":
                assert job.cancel() == (job.state == "cancelled")
                assert job.done()
            return job.state
        return "unknown"

    rng, seen = random.Random(1), {}
    with nonsuch.LocalPool(1, threads=1) as pool, ThreadPoolExecutor(6) as threads:
        for name in map(str, range(150)):
            verbs = rng.sample(["put", "get", "delete"] * 2, 6)
            seen[name] = set(threads.map(partial(call, name), verbs))
            last = call(name, "delete")
            assert last in ("finished", "cancelled")
            assert seen[name] <= {"unknown", "queued", "running", last}
            assert set(threads.map(partial(call, name), verbs)) == {last}
            seen[name] = last
        assert {row.job: row.state for row in pool.own_jobs()} == seen


def test_a_job_without_a_proof_has_one_state():
    with nonsuch.LocalPool(1, threads=1) as pool:
        for proofs, state in ((None, "failed"), (2, "finished")):
            pool.submit("a", zeros=9, upto=99, count=proofs, job=state).exception()
            assert pool.job(state).state == state
        assert [row.state for row in pool.own_jobs()] == ["failed", "finished"]
