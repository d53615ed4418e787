"""Answers that rest on unaudited shards of a miner that is caught later."""

import msgspec
import pytest
from msgspec.structs import replace

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import ID_IN_USE, Ask, Ended, Report, Status, Watch, Withdraw
from nonsuch.networks.pool.server import finished_jobs
from nonsuch.networks.pool.server.lease_reports import stored_answers
from nonsuch.networks.pool.statistics import PoolStatistics
from nonsuch.work.target import Target
from tests.networks.pool.table import (
    PUZZLE,
    TRUSTING,
    Table,
    cheats,
    hits,
    lies_as,
    lowest,
    rank,
    submit,
)
from tests.networks.pool.test_full_pool import finishes, peer
from tests.networks.pool.test_records import restarted

LAST = 999
BEST = lowest(PUZZLE, 0, LAST)


class Story(Table):
    """Anna has jobs, and a miner hides the best nonce."""

    def __init__(self, **settings):
        super().__init__(replace(TRUSTING, **{"shard_nonces": 250, **settings}))
        self.anna = peer(self, "client", "anna")
        self.cheat = self.new_cheat("cheat")

    def new_cheat(self, name):
        cheat = self.miner(name)
        cheat.lies = lambda result: replace(result, nonces=tuple(sorted({*result.nonces} - {BEST})))
        return cheat

    def answers(self, *jobs):
        for job in jobs:
            self.anna.says(submit(LAST, job=job))
            self.finish(self.cheat)

    def catches(self, cheat):
        self.anna.says(submit(10**6, first=10**5, job="bait"))
        caught, cheat.lies = len(cheats(self)), lies_as("invents")
        cheat.works()
        assert len(cheats(self)) == caught + 1
        self.anna.says(Withdraw("bait"))

    @property
    def named(self):
        return [job for fact in self.told(facts.AnswersDoubted) for job in fact.jobs]


def rows(table, ask):
    anna = peer(table, "client", "anna")
    anna.says(ask)
    page = msgspec.json.decode(anna.of(Report)[-1].statistics, type=PoolStatistics)
    return page.jobs_described


def marked(table):
    return {row.job: row.state for row in rows(table, Ask(own=True)) if row.doubtful}


def test_a_wrong_answer_is_named_once_and_stays_marked_after_a_restart():
    story = Story()
    finishes(story.anna, "without a miner")
    story.answers("job")
    assert story.anna.answers[-1] != BEST
    assert not marked(story)
    story.catches(story.cheat)
    (fact,) = story.told(facts.AnswersDoubted)
    assert (fact.miner, fact.jobs, fact.is_frequent) == ("cheat", ("job",), False)
    for table in story, restarted(story):
        assert marked(table) == {"job": "finished"}
        client = table.client()
        client.says(Watch("job"))
        assert client.of(Status)[-1].why == facts.DOUBTFUL
        stored = stored_answers(table.pool.client_jobs.finished.kept)
        assert [fact.answer.job for fact in stored if fact.doubtful] == ["job"]


def test_the_report_for_status_has_a_doubtful_answer_although_it_was_fetched():
    story = Story()
    story.answers("fetched")
    story.anna.says(replace(submit(LAST, job="unread"), detached=True))
    story.finish(story.cheat)
    story.catches(story.cheat)
    listed = [(row.job, row.fetched, row.doubtful) for row in rows(story, Ask(answers=True))]
    assert listed == [("fetched", True, True), ("unread", False, True)]


def test_the_same_job_is_searched_again_for_its_user_only():
    story = Story()
    story.answers("job")
    story.catches(story.cheat)
    ben = peer(story, "client", "ben")
    ben.says(submit(LAST))
    assert ben.answers == story.anna.answers
    story.anna.says(submit(LAST + 1))
    assert story.anna.of(Ended)[-1].reason == ID_IN_USE
    assert marked(story)
    story.anna.says(submit(LAST))
    assert restarted(story).statistics.jobs == 1
    story.finish(story.miner("honest"))
    assert story.anna.answers[1:] == [BEST]
    assert not marked(story)
    assert not marked(restarted(story))


def test_a_doubtful_answer_stays_if_the_pool_has_no_room_to_search_again():
    story = Story(jobs_max=1)
    story.answers("job")
    story.catches(story.cheat)
    story.anna.says(submit(10**9, job="long"))
    story.anna.says(submit(LAST))
    assert story.anna.of(Ended)[-1].cause == "later"
    assert marked(story) == {"job": "finished"}


@pytest.mark.parametrize("repeats", [False, True])
def test_a_second_cheat_marks_neither_the_same_answer_nor_a_later_one_with_its_id(repeats):
    story = Story()
    other = story.new_cheat("other")
    story.anna.says(submit(LAST))
    story.finish(story.cheat, other)
    shards = [*story.pool.miners.by_peer[other.number].standing.unaudited]
    assert shards
    other.leaves()
    story.catches(story.cheat)
    if repeats:
        story.anna.says(submit(LAST))
        story.finish(story.miner("honest"))
    story.pool.doubt_answers("other", shards)
    assert story.named == ["job"]
    assert bool(marked(story)) != repeats


def test_an_expired_answer_is_marked_but_a_cancelled_job_is_not():
    story = Story(finished_max=2)
    story.anna.says(submit(10**6, job="cancelled"))
    story.cheat.works()
    story.anna.says(Withdraw("cancelled"))
    story.answers("a", "b", "c")
    story.catches(story.cheat)
    assert story.named == ["a", "b", "c"]
    assert marked(story) == {"a": "expired", "b": "finished", "c": "finished"}
    story.anna.says(submit(0, job="d"))
    assert marked(restarted(story)) == {"a": "expired", "b": "expired", "c": "finished"}


@pytest.mark.parametrize("has_expired", [False, True])
@pytest.mark.parametrize(("count", "named"), [(1, []), (2, ["job"])])
def test_a_shard_behind_the_last_wanted_proof_casts_no_doubt(count, named, has_expired):
    """The only proof lies in the honest miner's shard. A second one could lie behind it."""
    story, target = Story(finished_max=1), Target(rank(PUZZLE, BEST))
    story.cheat.leaves()
    honest, first = story.miner("honest"), BEST - 10
    story.anna.says(submit(first + 599, first=first, target=target, count=count))
    cheat = story.new_cheat("late")
    assert hits(PUZZLE, target, first, first + 599) == [BEST]
    assert cheat.lease.start > BEST
    cheat.works()
    story.finish(honest, cheat)
    assert story.anna.answers == [BEST]
    if has_expired:
        story.anna.says(submit(0, job="newer"))
    honest.leaves()
    story.catches(cheat)
    assert story.named == named


def test_many_answers_take_several_lines_of_the_log(monkeypatch):
    monkeypatch.setattr(finished_jobs, "NAMED_AT_ONCE_MAX", 2)
    story = Story()
    story.answers(*"abcde")
    story.catches(story.cheat)
    assert ["".join(fact.jobs) for fact in story.told(facts.AnswersDoubted)] == ["ab", "cd", "e"]
