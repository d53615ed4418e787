"""`submit`, `status`, `cancel`, `pause` and `resume` without an address, at a real pool."""

import json
import re

import pytest

import nonsuch
from nonsuch import Target
from nonsuch.networks.pool.cli import job_commands, submit
from nonsuch.networks.pool.job_tracker import Decided
from tests.cli.conftest import run_here

ENDLESS = ("--zeros", "15", "--detach")


@pytest.fixture(autouse=True)
def _local_pool(network, monkeypatch):
    monkeypatch.setattr("nonsuch.networks.pool.cli.options.LOCAL_POOL", network.address)


def detached(message, *options, **variables):
    done = run_here("submit", message, *(options or ENDLESS), **variables)
    assert done.code == 0, done.errors
    return done.output.strip()


def listed():
    return {
        job["job"]: job for job in json.loads(run_here("status", "--json").output)["jobs_described"]
    }


def nonces_in(text):
    return [int(nonce) for nonce in re.findall(r"^nonce +(\d+)", text, re.MULTILINE)]


def first_nonces(message, zeros, count):
    proofs = nonsuch.proofs(message, Target.from_zero_digits(zeros))
    return [next(proofs).nonce for _ in range(count)]


def test_a_user_lists_pauses_and_cancels_more_jobs_than_a_page_has(network):
    network.pool("--insecure")
    own = [detached(f"block {number}") for number in range(120)]
    other = detached("of ben", XDG_STATE_HOME=str(network.folder / "ben"))
    assert [(job, shown["mine"]) for job, shown in listed().items()] == [
        *((job, True) for job in own),
        (other, False),
    ]
    table = run_here("status", COLUMNS="80").output
    assert re.findall(r"^(\w+) +queued .* you .* block \d+$", table, re.MULTILINE) == own[:49]
    assert re.search(rf"^{other} +queued .* of ben$", table, re.MULTILINE)
    assert "not listed: 71 of 121 jobs; --json lists them all" in table
    assert "queued   121 jobs: the pool has no miners" in table

    assert run_here("pause", "--all").output.splitlines() == [f"paused {job}" for job in own]
    assert [job for job, shown in listed().items() if shown["paused"]] == own

    unknown = [f"{number:016x}" for number in range(30)]
    done = run_here("cancel", *unknown, own[0])
    assert (done.code, done.output) == (2, f"withdrawn {own[0]}\n")
    assert re.findall(r"cannot cancel (\w+) .* no job with this id", done.errors) == unknown
    assert run_here("cancel", "--all").code == 0
    assert [*listed()] == [other]
    assert "you have no open jobs" in run_here("cancel", "--all").errors


def test_pause_returns_when_all_jobs_are_at_rest_and_resume_sets_a_priority(network, monkeypatch):
    pool = network.pool("--shard-seconds", "30", "--lease-seconds", "60")
    miner = network.miner("m", "--verbose")
    own = [detached("job 0", *ENDLESS, "--priority", "2"), detached("job 1")]
    miner.wait_for("worked")
    miner.freeze()
    ask_many = job_commands.ask_many

    def end_shards_in_the_wait(requests, access, take):
        def take_and_kill(reply):
            if reply == Decided(own[1]):
                miner.kill()
            return take(reply)

        return ask_many(requests, access, take_and_kill)

    monkeypatch.setattr(job_commands, "ask_many", end_shards_in_the_wait)
    done = run_here("pause", *own)
    assert done.output.splitlines() == [f"paused {own[1]}", f"paused {own[0]}, priority 2"]
    assert [job["leases"] for job in listed().values()] == [0, 0]
    assert run_here("status", own[0]).facts["job"] == f"{own[0]}, paused, priority 2"

    assert run_here("resume", own[0]).output == f"resumed {own[0]}, priority 2\n"
    assert run_here("resume", own[0], "--priority", "-3").code == 0
    pool.wait_for("job scheduled", job=own[0], paused=False, priority=-3)


def test_a_job_that_finishes_meanwhile_is_no_failure_of_all(network, monkeypatch):
    pool = network.pool()
    short, endless = detached("short", "--upto", "9999", "--detach"), detached("endless")
    ask_many = job_commands.ask_many

    def finish_one_first(*arguments):
        network.miner()
        pool.wait_for("job finished")
        return ask_many(*arguments)

    with monkeypatch.context() as patch:
        patch.setattr(job_commands, "ask_many", finish_one_first)
        assert run_here("cancel", "--all")[:2] == (0, f"finished {short}\nwithdrawn {endless}\n")
    late = run_here("cancel", short)
    assert (late.code, "this job is already done" in late.errors) == (2, True)


def test_a_wrong_token_is_one_error_for_all_jobs(network):
    network.pool(NONSUCH_TOKEN="open sesame")
    done = run_here("cancel", network.address, *"abcdefghijkl", NONSUCH_TOKEN="guess")
    assert (done.code, done.errors.count("the token is wrong")) == (2, 1)


def test_the_owner_finds_a_detached_job_with_several_proofs_again(network):
    pool = network.pool()
    network.miner()
    template = "my {nonce:[a-z]{3}} sleeps"
    job = detached("-", "--zeros", "3", "--count", "4", "--detach", stdin=b"hello")
    asked = "--template", template, "--zeros", "3", "--count", "99"
    letters = run_here("submit", *asked, "--detach").output.strip()
    for _ in (job, letters):
        pool.wait_for("job finished")
    assert re.search(rf"^{job} +finished .* hello$", run_here("status").output, re.MULTILINE)
    report = json.loads(run_here("status", "--json").output)
    assert (report["jobs_described"], len(report["answers_described"])) == ([], 2)

    done = run_here("status", job)
    assert (done.code, nonces_in(done.output)) == (0, first_nonces("hello", 3, 4))
    too_few = run_here("status", letters, "--json")
    expected = json.loads(run_here("solve", *asked, "--json").output)["proofs"]
    keys = "nonce", "nonce_text", "characters"
    assert len(expected) > 1
    assert json.loads(too_few.output)["proofs"] == [{k: row[k] for k in keys} for row in expected]
    assert too_few.code == 1


@pytest.mark.parametrize(("upto", "found", "job_count"), [("1e9", 12, 3), ("20000", 5, 2)])
def test_count_needs_further_jobs_only_above_the_limit(
    network, monkeypatch, upto, found, job_count
):
    network.pool()
    network.miner()
    asked = "hello", "--zeros", "3", "--count", "12", "--upto", upto
    one = run_here("solve", *asked, "--pool", network.address)
    monkeypatch.setattr(submit, "PROOFS_MAX", 5)
    several = run_here("submit", *asked)
    assert nonces_in(one.output) == nonces_in(several.output) == first_nonces("hello", 3, found)
    assert one.code == several.code == int(found < 12)
    assert json.loads(run_here("status", "--json").output)["jobs_accepted"] == 1 + job_count
