"""The scenario of clients with batches: it crosses each limit, and finds a client's mistakes."""

import re

import pytest

from nonsuch.networks.pool.job_tracker import JobTracker, TrackedJob
from nonsuch.networks.pool.scenarios import batches
from nonsuch.networks.pool.server import job_limits
from nonsuch.networks.pool.server.client_jobs import ClientJobs
from nonsuch.networks.pool.server.finished_jobs import Holdings
from nonsuch.scenarios.base import Broken
from tests.scenarios.seeds import assert_seeds_pass


def run(seeds):
    return [batches.BatchScenario(seed).run() for seed in seeds]


def test_a_seed_is_one_history():
    assert run([5]) == run([5])


@pytest.mark.slow
def test_the_seeds_end_well_and_cross_each_limit(monkeypatch):
    reasons, refusal = set(), ClientJobs.refusal

    def note(self, peer, request, reason, *cause):
        reasons.add(re.sub(r"\d[\d,]*|[;:].*", "", reason))
        return refusal(self, peer, request, reason, *cause)

    monkeypatch.setattr(ClientJobs, "refusal", note)
    assert_seeds_pass(batches.BatchScenario, [*range(13), 21])  # Few seeds send too many requests.
    assert reasons >= {
        "job limit reached ()",
        "job limit reached ( bytes)",
        "job limit for one user reached ()",
        "job limit for one user reached ( bytes)",
        "too many requests",
        "the job has finished, but its answer has expired",
    }


def oldest_of_first(self):
    return next(iter(next(iter(self.jobs.values()))))


def forget_at_the_end(self, ending, end_job=JobTracker._end_job):
    self.attached.pop(ending.job, None)
    end_job(self, ending)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "name", "mistake", "finding"),
    [
        (JobTracker, "_end_job", forget_at_the_end, "jobs outlive their clients"),
        (JobTracker, "_allow_one_more_job", lambda _: None, "requests have no reply"),
        (TrackedJob, "is_abandoned", False, "no end"),
        (Holdings, "oldest_of_largest", oldest_of_first, "deleted the only answer"),
        (job_limits, "_reserve_above", lambda limit: range(limit, limit), "an urgent job waits"),
        (TrackedJob, "position", property(lambda job: (0, job.number, job.id)), "urgent job waits"),
    ],
)
def test_the_scenario_finds_a_mistake(monkeypatch, kind, name, mistake, finding):
    monkeypatch.setattr(kind, name, mistake)
    with pytest.raises(Broken, match=finding):
        run([*range(40), 61, 71])  # Few seeds notice the third mistake.
