"""The histories of the roles miner and client find what the fixed steps miss."""

import asyncio
import shlex

import pytest

from nonsuch.checking import histories
from nonsuch.extras.homework.pool import client_histories, miner_histories
from nonsuch.extras.homework.pool.client import USUAL_JOB, ClientRole
from nonsuch.extras.homework.pool.client_histories import PoolReply, TypedJob, Wording
from nonsuch.extras.homework.pool.connection import hash_of, hashes
from nonsuch.extras.homework.pool.miner import MinerRole
from nonsuch.extras.homework.pool.miner_histories import LONG_TEXT, LONG_WINNER, Request, Together
from tests.extras.homework.checks import CROWD, all_checked, assert_named, checked, python

MINERS = {
    "reverses": None,
    "gap": "which is Lower + 4096",
    "forgets": "does not have the lowest hash",
    "drops-second": "does not answer a MineRequest",
    "tires": " StatusUpdate ",  # A long search misses it, or else an endless one.
}

CLIENTS = {
    "retries": None,
    "logs": None,
    "buffers": None,
    "mines": "does not print the nonce",
    "takes-busy": "the pool has sent no ProofOfWork",
    "greets-once": "not ClientHello",
    "first-nonce": "does not print the nonce",
}


def usual(role):
    step = role.histories.histories
    return [step.of_seed(histories.FIRST_SEED + number) for number in range(step.count)]


@CROWD
@pytest.mark.timeout(300)
async def test_the_histories_name_each_mistake_and_allow_each_habit(monkeypatch):
    monkeypatch.setattr(histories, "SHRINK_SECONDS", 0)

    async def assert_found(role, texts, patience):
        commands = {habit: python("liteminer.py", role, habit) for habit in texts}
        reports = await all_checked(role, commands, 3, only=("histories",), patience=patience)
        assert_named(reports, {h: t and ("wrong", "histories", t) for h, t in texts.items()})

    await asyncio.gather(assert_found("miner", MINERS, 0.3), assert_found("client", CLIENTS, 0.5))


async def test_an_endless_loop_without_a_heartbeat_is_wrong_in_any_step():
    command = python("liteminer.py", "miner", "loops")
    report = await checked("miner", command, only=("edges",), patience=0.1)
    assert_named({0: report}, {0: ("wrong", "edges", "Look for an endless loop")})


def test_the_usual_histories_of_a_miner_have_each_kind_of_request():
    events = [event for history in usual(MinerRole) for event in history]
    asked = [event for event in events if isinstance(event, Request)]
    asked += [r for pair in events if isinstance(pair, Together) for r in (pair.first, pair.second)]
    assert {type(event) for event in events} == set(miner_histories.Event.__args__)
    assert {request.text for request in asked} >= {"", *miner_histories.TEXTS}
    places = {request.best - request.nonces.start for request in asked}
    assert places >= {0, *miner_histories.BATCH_ENDS}
    assert any(request.nonces.start == 0 for request in asked)
    assert {request.best for request in asked} >= set(miner_histories.ROUND_NONCES)
    assert any(request.is_split for request in asked)


def test_the_prepared_nonce_of_long_intervals_has_the_lowest_hash_of_hundreds_of_millions():
    assert hash_of(LONG_TEXT, LONG_WINNER) < 2**64 // 200_000_000


def test_the_known_winner_of_the_shorter_interval_has_its_lowest_hash():
    nonces = min(miner_histories.KNOWN_WINNERS, key=len)
    lowest = min(nonces, key=lambda nonce: hash_of(LONG_TEXT, nonce))
    assert lowest == miner_histories.KNOWN_WINNERS[nonces]


@pytest.mark.parametrize("seed", range(10))
def test_the_checker_searches_only_short_intervals_in_its_event_loop(seed, monkeypatch):
    """A search of 100,000 nonces held up the whole check on a busy machine."""

    def short_hashes(text, nonces):
        assert len(nonces) <= 5000
        return hashes(text, nonces)

    monkeypatch.setattr(miner_histories, "hashes", short_hashes)
    for event in MinerRole.histories.histories.of_seed(seed):
        if isinstance(event, Request):
            assert event.best in event.nonces


def test_a_client_that_ends_after_one_reply_meets_each_kind_of_reply_and_job():
    firsts = [history[:2] for history in usual(ClientRole)]
    assert {reply for _, reply in firsts} == set(PoolReply)
    answered = sorted(job.nonce for job, reply in firsts if reply.is_answer)
    assert answered[0] == 0
    assert answered[-1] > 2**53
    assert any(len(job.text) > 127 for job, _ in firsts)


def test_no_seed_has_a_job_that_the_client_of_the_course_cannot_read_or_print():
    events = (event for seed in range(30) for event in ClientRole.histories.histories.of_seed(seed))
    for job in (event for event in events if isinstance(event, TypedJob)):
        assert job.line.isascii()
        assert shlex.split(job.line, comments=True) == ["mine", job.text, str(job.last)]
        assert job.nonce <= job.last < 2**63


def test_a_shorter_history_has_a_reply_only_for_an_open_job():
    first, second = TypedJob("a", 0, 0), TypedJob("b", 0, 0)
    events = (
        PoolReply.ANSWER,
        first,
        PoolReply.BUSY,
        second,
        PoolReply.ANSWER,
        PoolReply.ERROR,
        second,
    )
    assert client_histories.drop_impossible(events) == [
        first,
        PoolReply.BUSY,
        PoolReply.ANSWER,
        second,
    ]


@pytest.mark.parametrize(
    ("answer", "after_refusal", "count"),
    [
        ("> Nonce: 8,044\n> ", "> Nonce: 0\n> ", 1),
        ("grape 8044 104717876787657 in 0.02 s", "0 0 in 0.01 s", 1),
        ("12:00:01 grape: 8044", "12:00:02 No miners connected: 0", 1),
        ("8044", "busy\n0", 1),
        ("Nonce: 8044", "Nonce: None", 0),
        ("grape 8044", "attempt 0", 0),
        ("type 3, nonce 8044", "type 7, nonce 0", 0),
        ("read 8044\nthe answer is 8044", "read 0\nthe pool is busy", 0),
        ("N is\n20000\nthe nonce is\n8044", "N is\n122\nthe pool is busy", 0),
    ],
)
def test_only_the_clients_own_words_for_an_answer_count_as_one(answer, after_refusal, count):
    assert Wording(answer, USUAL_JOB).count(after_refusal, ["pear"]) == count
