"""The role pool: each mistake is named, and histories see those that no fixed step sees."""

import asyncio
import itertools

import pytest

from nonsuch import solve
from nonsuch.checking import Trial, Wrong, histories
from nonsuch.extras.homework.pool import pool_histories
from nonsuch.extras.homework.pool.connection import LAST, TEXT, WINNER, hash_of
from nonsuch.extras.homework.pool.pool import PoolRole
from nonsuch.extras.homework.pool.shard_coverage import LARGE_WINNERS, CheckedJob, PoolRule
from nonsuch.networks.pool.liteminer.gob import GobMessage, MessageType
from nonsuch.work.presets import liteminer
from tests.extras.homework.checks import all_checked, assert_named, checked, python

POOLS = {
    "right": None,
    "hangs-up": None,
    "not-ready": None,
    "early": ("wrong", "answer", "It answers while a miner still mines"),
    "no-text": ("wrong", "answer", "its Data is not the job's text"),
    "one-miner": ("wrong", "shares", "no work to one of two idle miners"),
    "same-nonces": ("wrong", "shares", "Both miners get the same nonces"),
    "remainder": ("wrong", "last-nonce", "No interval from Lower to Upper - 1 had 8044"),
    "beyond": ("wrong", "last-nonce", "Your nonce is above N"),
    "upper": ("advice", "last-nonce", "only if a miner also hashes Upper"),
    "signed": ("wrong", "zero", "With N = 0, your answer has the right nonce, but its Hash"),
    "answers-once": ("wrong", "second-job", "In a second job, your pool gives the client no"),
    "keeps-best": ("wrong", "second-job", "That was the answer to the first job"),
    "loses": ("wrong", "crash", "The interval with the lowest hash is lost"),
    "no-timer": ("wrong", "hang", "silent for 3 s, your pool gives the client no answer"),
    "no-newcomer": ("wrong", "newcomer", "a new one has joined, your pool gives the client no"),
    "trusts": ("advice", "liar", "It trusts the miner's Hash"),
}

SEEDS = range(1, len(pool_histories.DRAWS) + 1)

MISTAKES = {
    "resumes": (3, "is lost: give all of it to another miner"),
    "once": (3, "is lost: give all of it to another miner"),
    "long-shards": (3, "keep the lowest of all results"),
    "deadline": (5, "anew from each StatusUpdate"),
    "drops-idle": (2, "an idle miner may be silent"),
    "stays-busy": (1, "refuses or disconnects the client again and again"),
}
"""Only histories see these. Each has the seed of one that does, and a part of the finding."""


def pool(habit):
    return python("liteminer.py", "pool", habit)


@pytest.mark.timeout(300)
async def test_each_habit_gets_its_own_finding():
    fixed = tuple(step.name for step in PoolRole.steps() if not step.histories)
    commands = {habit: pool(habit) for habit in POOLS}
    assert_named(await all_checked("pool", commands, 6, patience=0.5, only=fixed), POOLS)


@pytest.mark.timeout(300)
async def test_histories_pass_correct_pools_and_name_the_other_mistakes(monkeypatch):
    monkeypatch.setattr(histories, "SHRINK_SECONDS", 0)
    monkeypatch.setattr(histories, "REPLAYS_MAX", 0)
    monkeypatch.setitem(vars(PoolRole.histories.histories), "count", 1)
    expected = dict.fromkeys([*(("right", seed) for seed in SEEDS), ("needs-miners", 4)])
    for habit, (seed, text) in MISTAKES.items():
        expected[habit, seed] = "wrong", "histories", text
    checks = (
        checked("pool", pool(habit), only=("histories",), seed=seed, patience=0.5)
        for habit, seed in expected
    )
    assert_named(dict(zip(expected, await asyncio.gather(*checks), strict=True)), expected)


def test_the_default_histories_have_each_event_and_the_important_pairs():
    drawn = [PoolRole.histories.histories.of_seed(seed) for seed in SEEDS]
    every = [event for history in drawn for event in history]
    assert {type(event) for event in every} == set(pool_histories.Event.__args__)
    failures = [event for event in every if isinstance(event, pool_histories.Fail)]
    assert {failure.end for failure in failures} == set(pool_histories.Failure) - {
        pool_histories.Failure.LIES
    }
    ways = {
        (failure.end is pool_histories.Failure.FALLS_SILENT, failure.beats > 0)
        for failure in failures
    }
    assert len(ways) == 4
    twice = {
        (
            first.end is pool_histories.Failure.FALLS_SILENT,
            second.end is pool_histories.Failure.FALLS_SILENT,
        )
        for first, second in itertools.pairwise(every)
        if first in failures and second in failures and first.nonce == second.nonce
    }
    assert twice >= {(False, False), (False, True), (True, True)}
    leaves = {event.end for event in every if isinstance(event, pool_histories.Leave)}
    assert leaves == {pool_histories.Failure.CLOSES, pool_histories.Failure.RESETS}
    submits = [event for event in every if isinstance(event, pool_histories.Submit)]
    assert {submit.sender for submit in submits} == set(pool_histories.Sender)
    assert {submit.job.text[:1] for submit in submits} >= {" ", "G", "l"}
    assert len({submit.job for submit in submits if submit.job.is_large}) >= 3
    assert {type(event) for event in every if getattr(event, "in_pieces", False)} == {
        pool_histories.Join,
        pool_histories.Submit,
    }


def test_the_prepared_jobs_have_the_winners_that_the_histories_need():
    *ends, beyond, before = pool_histories.EDGE_JOBS
    assert [job.winner for job in ends] == [job.last for job in ends]
    assert beyond.last + 1 == WINNER == before.winner == before.last - 1
    for (text, last), winner in LARGE_WINNERS.items():
        assert solve(liteminer(text), upto=last).nonce == winner


def answered(rule, job, *shards):
    """The miners finish these shards, and the pool gives the right answer."""
    ledger = rule.open(job)
    for lower, upper in shards:
        ledger.add(request := GobMessage(MessageType.MINE_REQUEST, job.text, lower, upper))
        ledger.finish(request)
    right = hash_of(job.text, job.winner)
    rule.judge(
        job, GobMessage(MessageType.PROOF_OF_WORK, job.text, hash=right, nonce=job.winner), ()
    )
    rule.conclude()


def test_a_right_answer_is_wrong_if_a_shard_is_missing_but_a_pool_may_hash_the_end_itself():
    job = CheckedJob(TEXT, LAST)
    with pytest.raises(Wrong, match="no miner has finished the nonces 100 to 199"):
        answered(PoolRule(is_strict=True), job, (0, 100), (200, LAST + 1))
    answered(PoolRule(is_strict=True), job, (100, LAST), (0, 150))
    answered(PoolRule(is_strict=True), CheckedJob(TEXT, 5))


def test_a_pool_may_expect_its_miners_to_hash_upper_but_not_only_sometimes():
    answered(rule := PoolRule(is_strict=True), CheckedJob(TEXT, LAST), (0, 99), (100, LAST))
    with pytest.raises(Wrong, match="the nonce 99"):
        answered(rule, CheckedJob("pear", 50), (0, 51))


def test_a_pool_that_hashes_n_itself_must_leave_no_gap_between_its_shards():
    with pytest.raises(Wrong, match="the nonce 99"):
        answered(PoolRule(is_strict=True), CheckedJob(TEXT, WINNER), (0, 99), (100, WINNER))


async def test_a_pool_may_describe_its_messages_before_the_hello(monkeypatch):
    connect = Trial.connect

    async def late(trial, *arguments):
        before = trial.log.received_bytes
        link = await connect(trial, *arguments)
        await trial.expect(lambda: trial.log.received_bytes > before, "No description.")
        return link

    monkeypatch.setattr(Trial, "connect", late)
    assert_named({0: await checked("pool", pool("describes-first"), only=("answer",))}, {0: None})
