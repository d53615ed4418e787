"""The jobs of a pool in its picture, and the actions on them."""

from __future__ import annotations

import json
from http import HTTPStatus

import pytest

from nonsuch import LocalError, Simulation, Target
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.web import job_list
from nonsuch.networks.pool.web.rows import Job, JobTotals, Shard
from nonsuch.web import actions, fleet
from nonsuch.web.fleet import Fleet
from nonsuch.web.observations import observed_fact
from nonsuch.web.rows import About
from nonsuch.work.presets import plain
from tests.web.test_pictures import Story

LAST = 2**64 - 1
WANTED = "a hash that begins with 000"


def accepted(job: str = "j", **more) -> facts.JobAccepted:
    return facts.JobAccepted(job, **{"first": 0, "last": 999, "miners": 1, "message": job} | more)


def row_of(story: Story, job: str = "j") -> Job:
    return story.table("jobs", Job)[job]


def shards_of(story: Story) -> list[tuple[object, ...]]:
    rows = story.table("shards", Shard).values()
    return sorted((row.start, row.state, row.node, row.lost_by) for row in rows)


# The picture.


def test_the_highest_hash_is_no_target() -> None:
    story = Story("pool")
    story.tells("pool", accepted(wanted=facts.HIGHEST))
    assert (row_of(story).highest, row_of(story).wanted) == (True, "")


def test_a_node_has_one_row_which_joins_the_jobs_of_a_block() -> None:
    story = Story("pool")

    def accept(job, block, first, renews=""):
        options = {"message": block, "wanted": WANTED, "node": "host:1", "renews": renews}
        story.tells("pool", accepted(job, first=first, last=LAST, **options))
        story.tells("pool", facts.ShardLeased("m", job, first, first + 100))

    accept("a", "block 1", 5000)
    story.tells("m", facts.ShardTaken("b", 70, 170))  # It passes the fact of the pool.
    accept("b", "block 1", 70, renews="a")
    story.tells("m", facts.Worked("a", 5000, 5100, 1.0))
    story.tells("pool", facts.JobEnded("a", "withdrawn", node="host:1"))
    story.tells("m", facts.Worked("b", 70, 170, 1.0))
    [row] = story.table("jobs", Job).values()
    assert (row.message, row.state, row.done, row.renewed) == ("block 1", "running", 200, True)
    assert shards_of(story) == [(5000, "done", "m", ""), (5100, "done", "m", "")]
    story.tells("pool", facts.JobFinished("b", 169, 100, 1.0, "0" * 64))
    accept("c", "block 2", 0)
    story.tells("pool", facts.AuditPassed("m", "the pool", "b", 70, 170))
    assert [row.message for row in story.table("jobs", Job).values()] == ["block 2"]
    assert story.told == ["Job 'block 1' has its answer after 200 nonces in 8.0 s: nonce 169."]


@pytest.mark.parametrize("end", [facts.JobEnded("j", "", node="host:1"), facts.Restored(0, 0, 1)])
def test_the_row_of_a_node_ends_with_the_node_or_the_pool(end) -> None:
    story = Story("pool")
    story.tells("pool", accepted(node="host:1"))
    story.tells("pool", end)
    assert not story.table("jobs", Job)


def test_the_job_with_which_a_node_tests_the_pool_is_not_shown() -> None:
    story = Story("pool")
    story.tells("pool", accepted(last=0, node="host:1"))
    story.tells("pool", facts.JobFinished("j", 0, 1, 0.0, "9" * 64))
    assert (story.table("jobs", Job), story.told) == ({}, [])


def test_the_job_of_a_miners_trial_has_no_row() -> None:
    story, job = Story("pool"), facts.TRIAL_JOB + "1"
    story.tells("pool", accepted(job))
    story.tells("pool", facts.RelayLeased(job, 0, 255, job, ""))
    story.tells("pool", facts.RelayReturned(job, ""))
    story.tells("pool", facts.AuditFailed("miner-1", "the pool", job, 0, 256, 3))
    story.tells("pool", facts.LeaseLost("miner-1", "cheated", job, 0, 256))
    assert story.table("jobs", Job) == {}
    assert "miner-1 had left out 3 shares" in str(story.told)


def test_a_paused_job_has_no_speed_and_its_released_shard_is_not_lost() -> None:
    story = Story("pool")
    story.tells("pool", accepted(owner="ada", priority=2))
    for start in (0, 100, 200, 300):
        story.tells("pool", facts.ShardLeased("m", "j", start, start + 100))
    for start in (0, 100):
        story.tells("m", facts.Worked("j", start, start + 100, 1.0))
    row = row_of(story)
    assert (row.owner, row.priority, row.rate, row.seconds_left) == ("ada", 2, 100, 8)
    story.tells("pool", facts.ShardReleased("m", "j", 300, 400))
    story.tells("pool", facts.JobScheduled("j", True, 2, "bob"))
    story.tells("m", facts.Worked("j", 200, 300, 1.0))
    story.tells("client", facts.Progressed("j", 350, 1000, 100.0, 1, None))  # It is older.
    assert (row.state, row.paused, row.rate, row.seconds_left) == ("running", True, 0, None)
    assert shards_of(story)[-2:] == [(200, "done", "m", ""), (300, "returned", "", "")]
    assert story.picture.part.summary().startswith("Job 'j': paused, 35% done;")
    story.tells("pool", facts.JobScheduled("j", False, -1))
    assert (row.paused, row.priority) == (False, -1)
    assert story.told[-2:] == [
        "Job 'j' was paused by bob.",
        "Job 'j' was resumed and given priority -1.",
    ]


@pytest.mark.parametrize(
    ("fault", "end"),
    [
        (fleet.ProcessFrozen("pool"), "the pool is frozen."),
        (fleet.ProcessKilled("pool"), "the pool is not running."),
        (fleet.NodeCut("pool"), "the pool is cut off."),
        (fleet.ProcessFrozen("m"), "0 miners are connected."),
        (fleet.NodeCut("m"), "0 miners are connected."),
    ],
)
def test_a_job_that_cannot_go_on_has_no_speed_whatever_is_reported_late(fault, end) -> None:
    story = Story("pool")
    story.begins("pool", role="pool")
    story.begins("m", role="miner")
    story.tells("pool", accepted())

    def progress():
        row = row_of(story)
        return row.waiting, row.rate, row.seconds_left, story.nodes["m"].searching

    for start in (0, 100):
        story.tells("m", facts.Worked("j", start, start + 100, 1.0))
    assert progress() == (False, 100, 8, True)
    story.tells("", fault)
    assert progress() == (True, 0, None, False)
    for start in (200, 300):
        story.tells("m", facts.Worked("j", start, start + 100, 1.0))
    story.tells("client", facts.Progressed("j", 500, 1000, 100.0, 1, None))
    assert progress() == (True, 0, None, False)
    assert story.picture.part.summary() == f"Job 'j': 50% done; {end}"
    story.begins("pool", role="pool")
    story.tells("", fleet.ProcessThawed("m"))
    story.tells("", fleet.Healed(), after=60)
    story.tells("pool", facts.MinerJoined("m", "127.0.0.1:1", "nonsuch", 1))
    for start in (400, 500):
        story.tells("m", facts.Worked("j", start, start + 100, 1.0))
    assert progress() == (False, 100, 4, True)


def test_a_restart_of_the_pool_keeps_the_pause_and_the_miners_of_the_shards() -> None:
    continued = facts.JobContinued("j", 0, 999, "j", "", ((0, 100),), owner="ada", paused=True)
    story, new = Story("pool"), Story("pool")
    story.tells("pool", accepted())
    story.tells("m", facts.Worked("j", 0, 100, 1.0))
    story.tells("m", facts.ShardTaken("j", 100, 200))
    for one in (story, new):
        one.tells("pool", continued)
        assert (row_of(one).paused, row_of(one).owner, row_of(one).done) == (True, "ada", 100)
    assert row_of(story).submitted == 101
    assert shards_of(story) == [(0, "done", "m", "")]


@pytest.mark.parametrize("reason", ["withdrawn", "its client disconnected and cannot come back"])
def test_a_cancelled_job_is_not_called_refused_and_its_id_can_be_used_again(reason) -> None:
    story = Story("pool")
    story.tells("pool", accepted())
    story.tells("pool", facts.JobScheduled("j", True, 0))
    story.tells("pool", facts.JobEnded("j", "withdrawn", "bob"))
    story.tells("client", facts.SubmitRefused("j", reason))
    row = row_of(story)
    assert (row.state, row.cancelled, row.paused) == ("ended", True, False)
    assert story.told[-1] == "Job 'j' was cancelled by bob."
    story.tells("pool", accepted())
    assert (row_of(story).state, row_of(story).cancelled) == ("running", False)


def test_a_job_with_a_target_is_measured_by_its_expected_work() -> None:
    story = Story("pool")
    story.tells("pool", accepted(last=LAST, wanted=WANTED, count=5))
    assert story.told == [f"New job 'j': 5 nonces with {WANTED}."]
    story.tells("pool", facts.ProofsCounted("j", 3, 5000.0))
    story.tells("m", facts.Worked("j", 0, 1000, 1.0))
    story.tells("m", facts.Worked("j", 1000, 2000, 1.0))
    row = row_of(story)
    assert (row.mapped, row.seconds_left) == (10_000, 2.0)
    assert "3 of 5 proofs, 40% of the expected work done" in story.picture.part.summary()
    assert ">9,999<" in story.picture.part.drawn("", None)
    story.tells("m", facts.ShardTaken("j", 2000, 10_000))
    assert row.mapped == 10_000
    story.tells("m", facts.ShardTaken("j", 10_000, 20_001))
    assert row.mapped == 40_000


def test_the_map_of_a_long_search_grows_with_its_shards() -> None:
    story = Story("pool")
    story.tells("pool", accepted(last=LAST, wanted=WANTED))
    story.tells("pool", facts.ProofsCounted("j", 0, 2.0**48))
    story.tells("m", facts.ShardTaken("j", 0, 1000))
    assert row_of(story).mapped == 2**16
    story.tells("m", facts.ShardTaken("j", 2**16, 2**16 + 1000))
    assert row_of(story).mapped == 2**17


@pytest.mark.parametrize(("nonce", "more", "found"), [(7, 4, 5), (7, 2, 3), (None, 0, 0)])
def test_a_range_may_end_before_all_proofs_are_found(nonce, more, found) -> None:
    story = Story("pool")
    story.tells("pool", accepted(wanted=WANTED, count=5))
    story.tells("pool", facts.ProofsCounted("j", 1, 5000.0))
    assert row_of(story).mapped == 1000
    story.tells("pool", facts.JobFinished("j", nonce, 1000, 1.0, more=more))
    assert row_of(story).found == found


def test_open_jobs_wait_for_a_row_and_are_counted(monkeypatch) -> None:
    monkeypatch.setattr(job_list, "OPEN_ROWS_MAX", 2)
    story = Story("pool")
    for name in "abcde":
        story.tells("pool", accepted(name))
    story.tells("m", facts.Worked("c", 0, 100, 1.0))
    assert list(story.table("jobs", Job)) == ["a", "b"]
    assert story.table("job_totals", JobTotals)["totals"].unlisted == 3
    assert story.picture.part.summary().endswith("4 other jobs.")
    story.tells("pool", facts.JobFinished("e", 1, 1000, 1.0, "ab"))
    story.tells("pool", facts.JobEnded("a", "withdrawn"))
    assert list(story.table("jobs", Job)) == ["a", "b", "e", "c"]
    assert story.table("job_totals", JobTotals)["totals"].unlisted == 1
    assert (row_of(story, "c").done, shards_of(story)) == (100, [(0, "done", "", "")])


def test_an_old_job_without_an_answer_is_removed_first_but_a_new_one_stays(monkeypatch) -> None:
    monkeypatch.setattr(job_list, "JOBS_MAX", 4)
    story = Story("pool")
    for name in ("answer 1", "old", "answer 2", "new", "answer 3", "answer 4"):
        story.tells("pool", accepted(name))
        answered = facts.JobFinished(name, 1, 1000, 1.0, "ab")
        story.tells("pool", answered if "answer" in name else facts.JobEnded(name, "withdrawn"))
    assert list(story.table("jobs", Job)) == ["answer 2", "new", "answer 3", "answer 4"]


def test_the_largest_map_goes_if_there_are_too_many_shards(monkeypatch) -> None:
    monkeypatch.setattr(job_list, "SHARDS_MAX", 3)
    story = Story("pool")
    for job, start in (("large", 0), ("small", 500), ("large", 100), ("large", 200)):
        story.tells("m", facts.ShardTaken(job, start, start + 100))
    assert shards_of(story) == [(500, "leased", "m", "")]


@pytest.mark.slow
def test_a_flood_of_short_jobs_leaves_a_long_one_its_row_its_shards_and_the_news() -> None:
    story = Story("pool")
    story.tells("pool", accepted("long"))
    story.tells("m", facts.Worked("long", 0, 100, 1.0))
    story.tells("pool", facts.MinerSilent("m", 3.0, 1, 1))
    names = [f"short {number}" for number in range(10_000)]
    for number, name in enumerate(names):
        for fact in (accepted(name), facts.JobFinished(name, 1, 1000, 0.1, "ab")):
            story.picture.fold(observed_fact(fact, "pool", story.now + number / 2000))
    story.tells("m", facts.Worked(names[0], 0, 1000, 0.1))  # It comes late.
    jobs = story.table("jobs", Job)
    assert len(jobs) == job_list.JOBS_MAX
    assert [name for name, row in jobs.items() if row.state == "running"] == ["long"]
    assert shards_of(story) == [(0, "done", "m", "")]
    assert any("m is silent" in text for text in story.told)
    assert "more job events; the last: Job 'short 9999' has its answer" in story.told[-1]


# Actions.


def submitted(network: Simulation, text: str = "hello", **goal) -> str:
    return network.submit(text, **goal).split()[1]


def job_in(network: Simulation, job: str) -> dict[str, object]:
    return next(row for row in network.table("jobs") if row["job"] == job)


@pytest.fixture
def network() -> Simulation:
    return Simulation("pool", nodes=2, traffic=False)


def test_a_job_is_paused_through_a_restart_and_has_the_exact_answer(network) -> None:
    job = submitted(network, "hello", zeros=3)
    assert "was paused" in network.pause(job)  # No time has passed since its submission.
    network.run(30)
    done = job_in(network, job)["done"]
    network.restart("pool")
    assert "paused" in network.run(30)
    assert job_in(network, job)["done"] == done
    assert "was resumed" in network.resume(job)
    network.run(400)
    target, puzzle = Target.from_zero_digits(3), plain(b"hello")
    first = next(nonce for nonce in range(10**6) if target.admits(puzzle.prove(nonce).rank))
    assert (job_in(network, job)["nonce"], job_in(network, job)["expected"]) == (first, 4096)
    with pytest.raises(LocalError, match="has finished, so there is nothing to pause") as refusal:
        network.pause(job)
    assert actions.status_of(refusal.value) == HTTPStatus.CONFLICT
    assert not network.facts("submit refused")


def test_a_request_does_not_overtake_its_job(network) -> None:
    for _ in range(10):
        assert "was cancelled" in network.cancel(submitted(network, upto=10**9))


def test_a_job_stays_cancelled_if_its_client_had_lost_the_pool(network) -> None:
    job = submitted(network, upto=10**9)
    network.run(5)
    network.kill("pool")
    with pytest.raises(LocalError, match="pool is not running: restart it"):
        network.cancel(job)
    network.run(20)
    network.restart("pool")
    network.cancel(job)
    network.run(30)
    assert job_in(network, job)["cancelled"]
    with pytest.raises(LocalError, match="was cancelled, so there is nothing to resume"):
        network.resume(job)


def test_an_unknown_job_and_a_job_without_a_goal_are_refused(network) -> None:
    with pytest.raises(LocalError, match="has no job 'nothing'") as refusal:
        network.cancel("nothing")
    assert actions.status_of(refusal.value) == HTTPStatus.NOT_FOUND
    with pytest.raises(LocalError, match="there is no job ''"):
        network.pause("")
    with pytest.raises(LocalError, match="needs upto or zeros"):
        network.submit("hello")
    with pytest.raises(LocalError, match="zeros must be from 1 to 63, not 64"):
        network.submit("hello", zeros=64)
    with pytest.raises(LocalError, match="cannot pause jobs"):
        Simulation("gossip", nodes=1).pause("job")


def test_a_target_may_have_a_last_nonce(network) -> None:
    job = submitted(network, zeros=9, upto=99)
    network.run(30)
    row = job_in(network, job)
    assert (row["state"], row["nonce"], row["done"]) == ("done", None, 100)
    assert "finished, but no nonce meets its target" in network.picture().svg
    [news] = (row for row in network.table("told") if "no nonce meets" in row["text"])
    assert news["kind"] == "info"


@pytest.mark.parametrize(
    ("path", "body", "field"),
    [
        ("target", {"message": "m"}, "zeros"),
        ("target", {"message": "m", "zeros": 0}, "zeros"),
        ("target", {"message": "m", "zeros": 64}, "zeros"),
        ("target", {"message": "m", "zeros": 3, "upto": 2**64}, "upto"),
        ("target", {"message": "é" * 40_000, "zeros": 3}, "message"),
        ("pause", {}, "job"),
        ("resume", {"job": 7}, "job"),
        ("cancel", {"job": "x" * 129}, "job"),
    ],
)
async def test_an_invalid_request_names_its_field(path, body, field) -> None:
    network, sent = Fleet(About("pool")), json.dumps(body).encode()
    with pytest.raises(actions.BadRequest, match=f"^{field}"):
        await actions.perform(network, f"/api/jobs/{path}", sent, control=True)
