"""What clients check of an answer, what they trust, and when they warn."""

from __future__ import annotations

import contextlib
import math
import re
import socket
import threading

import pytest

import nonsuch
from nonsuch import Puzzle, Target
from nonsuch.errors import WrongAnswer
from nonsuch.networks.pool.messages import JOB_VERSION, Answer, Status, Welcome
from nonsuch.networks.pool.submitting import verification
from nonsuch.networks.pool.submitting.verification import (
    AnswerVerdict,
    loop_seconds,
    proofs_of,
    verify_answer,
)
from nonsuch.protocols.frames import framed
from nonsuch.support.text.addresses import HostPort
from nonsuch.work.questions import Subject
from tests.cli.conftest import run_here
from tests.networks.pool.table import PUZZLE, hits, lowest, rank, submit

POOL = HostPort("pool", 1)
TARGET = Target.from_work(100)
FIRST, SECOND, THIRD, BEYOND = hits(PUZZLE, TARGET, 10, 999)[:4]
BEST = lowest(PUZZLE, 10, THIRD)

WRONG = "the pool at pool:1: the pool's answer is wrong: "
ADVICE = "check its miners, or use another pool"
SEARCHED = AnswerVerdict("a search on this machine gives the same answer")
MEETS, ALL_MEET = "the hash meets the target", "each hash meets the target"
NONE_LEFT_OUT = "no proof is left out"
NO_EARLIER = "no earlier nonce of the range meets the target"


def question(target=TARGET, stop=THIRD + 1):
    return Subject.of(PUZZLE).ask(target, 10, stop)


def answer_of(nonces, job="job"):
    return Answer(job, next(iter(nonces), None), 1, 1.0, tuple(nonces[1:]))


def verdict_on(asked, nonces, **options):
    return verify_answer(asked, [*map(PUZZLE.prove, nonces)], POOL, **options)


def trusts(claim):
    return f"the pool and its audits, that {claim}"


def warning(claim, chance):
    return (
        f"the chance that {claim} is below {chance}; the pool has probably not searched all nonces,"
        f" so {ADVICE}"
    )


def test_each_nonce_of_an_answer_is_checked():
    disorder = "nonces are too many, or not in ascending order"
    for target, nonces, fault in [
        (TARGET, [FIRST - 1, SECOND, THIRD], f"nonce {FIRST - 1} does not meet the target"),
        (TARGET, [FIRST, SECOND - 1, THIRD], f"nonce {SECOND - 1} does not meet the target"),
        (TARGET, [FIRST, SECOND - 1], f"nonce {SECOND - 1} does not meet the target"),
        (TARGET, [9, FIRST], f"nonce 9 is outside the job's range [10, {THIRD}]"),
        (TARGET, [FIRST, BEYOND], f"nonce {BEYOND} is outside the job's range [10, {THIRD}]"),
        (TARGET, [FIRST, SECOND, SECOND], f"its 3 {disorder}"),
        (TARGET, [SECOND, FIRST, THIRD], f"its 3 {disorder}"),
        (TARGET, [FIRST, SECOND, THIRD, BEYOND], f"its 4 {disorder}"),
        (None, [], "it names no nonce, and one must be lowest"),
    ]:
        with pytest.raises(WrongAnswer) as raised:
            proofs_of(question(target), nonces, 3, POOL)
        assert str(raised.value) == WRONG + fault


def test_a_true_answer_of_a_short_job_is_confirmed_by_a_search():
    for asked, count, nonces in [
        (question(None), 1, [BEST]),
        (question(stop=FIRST), 1, []),
        (question(stop=10**12), 3, [FIRST, SECOND, THIRD]),
        (question(), 5, [FIRST, SECOND, THIRD]),
    ]:
        proofs = proofs_of(asked, nonces, count, POOL)
        assert proofs == [*map(PUZZLE.prove, nonces)]
        assert verify_answer(asked, proofs, POOL, count=count) == SEARCHED


def test_a_search_finds_what_the_pool_has_left_out():
    for target, count, nonces, named, found in [
        (None, 1, [10], "nonce 10", BEST),
        (TARGET, 1, [], "no nonce", FIRST),
        (TARGET, 1, [SECOND], f"nonce {SECOND}", FIRST),
        (TARGET, 2, [FIRST, THIRD], f"nonce {THIRD}", SECOND),
        (TARGET, 3, [FIRST, SECOND], "no nonce", THIRD),
    ]:
        with pytest.raises(WrongAnswer) as raised:
            verdict_on(question(target), nonces, count=count)
        assert str(raised.value) == (
            f"{WRONG}it names {named}, but a search on this machine finds nonce {found}; {ADVICE}"
        )


def test_a_client_searches_only_for_a_limited_time(monkeypatch):
    nonces = range(10, 1_000_010)
    assert loop_seconds(PUZZLE, nonces) == pytest.approx(1.0)
    assert loop_seconds(Puzzle(suffix=bytes(500)), nonces) == pytest.approx(3.0)
    monkeypatch.setattr(verification, "OWN_SEARCH_SECONDS", loop_seconds(PUZZLE, range(10, FIRST)))
    assert verdict_on(question(stop=FIRST), []) == SEARCHED
    assert verdict_on(question(), [FIRST]) == (MEETS, trusts(NO_EARLIER), "")


@pytest.mark.parametrize(
    ("count", "gaps", "checked", "claim"),
    [
        (1, [1381], "", "no nonce of the range meets the target"),
        (2, [1381], "", "no nonce of the range meets the target"),
        (1, [1381, 9999], MEETS, NO_EARLIER),
        (2, [1450, 1450, 9999], ALL_MEET, NONE_LEFT_OUT),
        (3, [1450, 1450, 1450], ALL_MEET, NONE_LEFT_OUT),
    ],
)
def test_a_gap_without_proofs_gets_a_warning_below_one_in_a_million(count, gaps, checked, claim):
    """ln(10**6) is 13.816, and with two proofs ln(2 * 10**6) is 14.509."""
    for longer in (None, *range(len(gaps))):
        ends = [9]
        for index, gap in enumerate(gaps):
            ends.append(ends[-1] + 1 + gap + (index == longer))
        verdict = verdict_on(question(stop=ends[-1]), ends[1:-1], count=count, may_search=False)
        doubt = warning(claim, "1e-06") if longer in range(count) else ""
        assert verdict == (checked, trusts(claim), doubt)


def test_a_lowest_hash_that_is_too_high_for_its_range_gets_a_warning():
    claim = "this hash is the lowest of the range"
    for digits, further, checked, doubt in [
        (6, 0, "the hash is about as low as a full search makes likely", ""),
        (6, 1, "", warning(claim, "1e-06")),
        (50, 1, "", warning(claim, "1e-50")),
        (500, 1, "", warning(claim, "1e-99")),
    ]:
        stop = 10 + int(digits * math.log(10) * 2**256 / rank(PUZZLE, BEST)) + further
        verdict = verdict_on(question(None, stop), [BEST], may_search=False)
        assert verdict == (checked, trusts(claim), doubt)


def test_of_the_verdicts_on_several_jobs_the_weaker_one_counts():
    trusted = verdict_on(question(), [FIRST], count=2, may_search=False)
    assert trusted == (MEETS, trusts(NONE_LEFT_OUT), "")
    doubted = trusted._replace(warning="unlikely")
    assert SEARCHED.joined(SEARCHED) == SEARCHED
    assert SEARCHED.joined(doubted) == (ALL_MEET, trusts(NONE_LEFT_OUT), "unlikely")
    assert doubted.joined(SEARCHED) == SEARCHED.joined(doubted)


@contextlib.contextmanager
def pool_that_answers(nonces):
    """The address of a pool that gives this answer to one client."""

    def serve():
        with contextlib.suppress(OSError), server.accept()[0] as connection:
            heard = b""
            while data := connection.recv(4096):
                if not heard:
                    connection.sendall(framed(Welcome(1.0, job_version=JOB_VERSION)))
                heard += data
                if job := re.search(rb"submit.([0-9a-f]{16})", heard):
                    connection.sendall(framed(answer_of(nonces, job[1].decode())))
                elif b"watch" in heard:
                    asked = submit(
                        99, puzzle=Puzzle("hello"), target=Target.from_zero_digits(1), count=2
                    )
                    replies = asked, Status("job", 100, 100, 0, 1, 1), answer_of(nonces, "job")
                    connection.sendall(b"".join(map(framed, replies)))

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=serve, daemon=True).start()
        yield f"127.0.0.1:{server.getsockname()[1]}"


@pytest.mark.parametrize("fault", ["does not meet the target", "a search on this machine finds"])
def test_python_and_the_command_refuse_an_answer_whose_second_proof_is_wrong(fault):
    first, second, third = hits(Puzzle("hello"), Target.from_zero_digits(1), 0, 99)[:3]
    nonces = first, second - 1 if "target" in fault else third
    with pool_that_answers(nonces) as pool, nonsuch.Client(pool) as client:
        job = client.submit("hello", zeros=1, count=2)
        with pytest.raises(WrongAnswer, match=fault):
            job.result()
    for command, *words in (
        ("submit", "hello", "--zeros", "1", "--count", "2"),
        ("status", "job", "--wait"),
        ("status", "job", "--json"),
    ):
        with pool_that_answers(nonces) as pool:
            done = run_here(command, pool, *words)
        assert (done.code, done.output) == (2, "")
        assert fault in done.errors
