"""The client's core, by hand: a wish is said until it is heard, and an answer is not believed."""

from __future__ import annotations

import random

import pytest

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.messages import (
    Answer,
    Ask,
    Ended,
    Hello,
    Lease,
    PuzzleForm,
    Refused,
    Report,
    Request,
    Status,
    Submit,
    Watch,
    Welcome,
    Withdraw,
)
from nonsuch.node import (
    Close,
    Connected,
    Dial,
    Disconnected,
    Effect,
    Emit,
    Erred,
    Event,
    Finish,
    Received,
    Search,
    Send,
    Started,
    Stopping,
    Tick,
)
from nonsuch.work.presets import plain
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import Target
from tests.networks.pool.table import hits, searched, submit

HELLO = Hello("client", name="c")
PUZZLE = plain(b"message ")
FORM = PuzzleForm.of(PUZZLE)
TARGET = Target.from_work(100)
FIRST = next(nonce for nonce in range(10_000) if TARGET.admits(PUZZLE.prove(nonce).rank))

LOWEST_WISH = Submit("job", FORM, 10, 999, again=True)
FIRST_WISH = Submit("job", FORM, 0, 9999, TARGET.value.to_bytes(32, "big"))

STATUS = Status("job", 5, 990, 10.0, 1, 0.5, nonce=12)
PROGRESS = Emit(facts.Progressed("job", 5, 990, 10.0, 1, 12))
DONE: list[Effect] = [Close(1, "done"), Finish()]


class ClientBench:
    """A client and its clock, with `check_invariants` after every event."""

    def __init__(
        self,
        wish: Request = LOWEST_WISH,
        *,
        stays: bool = True,
        patient: bool = False,
        contact_seconds: float = 0.0,
    ) -> None:
        self.client = Client(
            HELLO,
            wish,
            random.Random(0),
            stays=stays,
            patient=patient,
            contact_seconds=contact_seconds,
        )
        self.now = 0.0

    def happens(self, event: Event) -> list[Effect]:
        effects = self.client.handle(event, self.now)
        self.client.check_invariants()
        return effects

    def hears(self, message: object, peer: int = 1) -> list[Effect]:
        return self.happens(Received(peer, message))

    def connects(self, peer: int = 1) -> list[Effect]:
        effects = self.happens(Connected(peer, "pool:1"))
        self.hears(Welcome(1.0), peer)
        return effects

    def ticks(self) -> list[Effect]:
        deadline = self.client.deadline()
        assert deadline is not None
        self.now = max(self.now, deadline)
        return self.happens(Tick())


def connected(wish: Request = LOWEST_WISH, *, stays: bool = True) -> ClientBench:
    bench = ClientBench(wish, stays=stays)
    bench.happens(Started())
    bench.connects()
    return bench


def test_a_job_is_submitted_watched_and_answered() -> None:
    bench = ClientBench()
    assert bench.happens(Started()) == [Dial()]
    assert bench.connects() == [
        Send(1, HELLO),
        Emit(facts.PoolReached("pool:1", 1)),
        Send(1, LOWEST_WISH),
    ]
    assert bench.hears(STATUS) == [PROGRESS]
    assert bench.hears(Status("job", 1000, 1000, 0.0, 0, 2.0, 17)) == []
    assert bench.hears(Answer("job", 17, 990, 2.0)) == [
        Emit(facts.Progressed("job", 990, 1000, 0.0, 0, 17, finished=True)),
        Emit(facts.Answered("job", 17, 990, 2.0)),
        *DONE,
    ]
    assert bench.client.answer == Answer("job", 17, 990, 2.0)
    assert bench.client.deadline() is None
    assert bench.happens(Disconnected(1, "it hung up")) == []


def test_a_wish_that_nobody_answers_is_said_again_on_a_new_connection() -> None:
    bench = connected()
    for peer in (1, 2):
        assert bench.ticks() == [Close(peer, "no answer for 8 s")]
        bench.happens(Disconnected(peer, "no answer for 8 s"))
        assert bench.ticks() == [Dial()]
        assert bench.connects(peer + 1)[-1] == Send(peer + 1, LOWEST_WISH)
        bench.hears(STATUS, peer + 1)


def test_the_pool_is_gone_and_comes_back() -> None:
    bench = connected()
    assert bench.happens(Disconnected(1, "reset")) == [Emit(facts.ConnectionLost("reset"))]
    for _ in range(5):
        assert bench.ticks() == [Dial()]
        assert bench.happens(Disconnected(0, "no answer")) == []
    assert bench.ticks() == [Dial()]
    assert bench.connects(2) == [
        Send(2, HELLO),
        Emit(facts.PoolReached("pool:1", 6)),
        Send(2, LOWEST_WISH),
    ]
    assert bench.hears(Answer("job", 17, 990, 2.0)) == []  # From a connection that is gone.
    assert bench.hears(Answer("job", 18, 990, 2.0), 2)[0] == Emit(
        facts.Answered("job", 18, 990, 2.0)
    )


def test_an_impatient_client_gives_up_where_there_is_no_pool() -> None:
    bench = ClientBench()
    bench.happens(Started())
    assert bench.happens(Disconnected(0, "connection refused")) == [
        Emit(facts.SubmitRefused("job", "connection refused")),
        Finish(),
    ]
    assert bench.client.failure == "connection refused"


def test_a_patient_client_waits_for_a_pool() -> None:
    bench = ClientBench(patient=True)
    bench.happens(Started())
    assert bench.happens(Disconnected(0, "refused")) == [Emit(facts.ConnectionLost("refused"))]
    assert bench.ticks() == [Dial()]
    assert bench.client.failure is None


@pytest.mark.parametrize("lets_in", [False, True], ids=["refused", "hangs up without a word"])
def test_a_pool_that_never_says_a_word_is_tried_for_so_long(lets_in: bool) -> None:
    bench = ClientBench(contact_seconds=30.0)
    bench.happens(Started())
    number = 0
    while bench.client.failure is None:
        if lets_in:
            number += 1
            bench.happens(Connected(number, "pool:1"))
        bench.happens(Disconnected(number, "nothing there"))
        if bench.client.failure is None:
            assert bench.ticks() == [Dial()]
    assert bench.now == 30.0
    assert bench.client.failure == "nothing there"


def test_a_pool_that_came_in_time_and_went_is_waited_for() -> None:
    bench = ClientBench(contact_seconds=30.0)
    bench.happens(Started())
    bench.happens(Disconnected(0, "refused"))
    assert bench.ticks() == [Dial()]
    bench.connects()
    bench.now = 1000.0
    bench.happens(Disconnected(1, "reset"))
    assert bench.ticks() == [Dial()]
    assert bench.client.failure is None


def test_a_liteminer_pool_says_nothing_before_the_answer_and_is_waited_for_all_the_same() -> None:
    bench = ClientBench()
    bench.happens(Started())
    bench.happens(Connected(1, "pool:1", "liteminer"))
    bench.happens(Disconnected(1, "reset"))
    assert bench.ticks() == [Dial()]


def test_a_client_that_does_not_stay_goes_with_the_first_word_of_its_job() -> None:
    bench = connected(stays=False)
    assert bench.hears(STATUS) == [PROGRESS, *DONE]
    assert bench.client.answer is None
    assert bench.client.failure is None


# Answers that are wrong.


@pytest.mark.parametrize("nonce", [0, 9, 1000, 2**64 - 1])
def test_an_answer_from_outside_the_job(nonce: int) -> None:
    bench = connected()
    reason = f"the pool's answer is wrong: nonce {nonce} is outside the job's range [10, 999]"
    assert bench.hears(Answer("job", nonce, 990, 2.0)) == [
        Emit(facts.SubmitRefused("job", reason)),
        *DONE,
    ]
    assert bench.client.answer is None


@pytest.mark.parametrize("nonce", [10, 999])
def test_an_answer_from_the_edge_of_the_job(nonce: int) -> None:
    bench = connected()
    bench.hears(Answer("job", nonce, 990, 2.0))
    assert bench.client.answer is not None


def test_an_answer_that_does_not_meet_the_target() -> None:
    bench = connected(FIRST_WISH)
    bench.hears(Answer("job", FIRST - 1, 990, 2.0))
    assert (
        bench.client.failure
        == f"the pool's answer is wrong: nonce {FIRST - 1} does not meet the target"
    )


@pytest.mark.parametrize("nonce", [FIRST, None])
def test_an_answer_that_meets_the_target_or_says_that_none_does(nonce: int | None) -> None:
    bench = connected(FIRST_WISH)
    bench.hears(Answer("job", nonce, 990, 2.0))
    assert bench.client.answer == Answer("job", nonce, 990, 2.0)


@pytest.mark.parametrize("function", ["sha256", "scrypt:n=2"])
def test_each_of_several_proofs_must_meet_the_target(function: str) -> None:
    puzzle, target = Puzzle(b"message ", hash=function), Target.from_work(16)
    for false in (None, 0, 1, 2):
        proofs = hits(puzzle, target, 0, 199)[:3]
        nonces = [nonce + (index == false) for index, nonce in enumerate(proofs)]
        bench = connected(submit(199, puzzle=puzzle, target=target, count=3))
        answer = Answer("job", nonces[0], 100, 2.0, tuple(nonces[1:]))
        effects = bench.hears(answer)
        while isinstance(effects[0], Search):
            assert bench.hears(Answer("job", None, 100, 2.0)) == [], "the first answer counts"
            effects = bench.happens(searched(effects[0]))
        if false is None:
            assert bench.client.answer == answer
        else:
            assert (bench.client.answer, bench.client.cause) == (None, "wrong")
            assert bench.client.failure.endswith(f"nonce {nonces[false]} does not meet the target")


def test_an_answer_with_more_proofs_than_the_job_wants() -> None:
    bench = connected(FIRST_WISH)
    bench.hears(Answer("job", FIRST, 990, 2.0, (FIRST + 1,)))
    assert "its 2 nonces are too many" in bench.client.failure


def test_a_pool_says_that_nothing_is_the_lowest() -> None:
    bench = connected()
    bench.hears(Answer("job", None, 990, 2.0))
    assert bench.client.failure is not None


def test_the_answer_to_somebody_elses_question() -> None:
    bench = connected()
    bench.hears(Answer("another job", 17, 990, 2.0))
    assert bench.client.answer is None


# Wishes that are not to be.


def test_a_pool_that_does_not_want_the_job() -> None:
    bench = connected()
    assert bench.hears(Ended("job", "job limit reached (2); try again later")) == [
        Emit(facts.SubmitRefused("job", "job limit reached (2); try again later")),
        *DONE,
    ]
    assert bench.client.failure == "job limit reached (2); try again later"


def test_a_pool_that_will_never_have_this_client() -> None:
    bench = connected()
    bench.hears(Refused("the token is wrong", final=True))
    assert bench.client.failure == "the token is wrong"


def test_a_pool_that_may_have_this_client_later() -> None:
    bench = connected()
    assert bench.hears(Refused("connection limit reached (2)")) == [
        Emit(facts.PoolRefused("connection limit reached (2)", False)),
        Close(1, "connection limit reached (2)"),
    ]
    bench.happens(Disconnected(1, "hung up"))
    assert bench.ticks() == [Dial()]
    assert bench.client.failure is None


@pytest.mark.parametrize("message", [Hello("client"), Ask(), Lease(1, "job", 0, 1, 0), 17])
def test_a_message_that_makes_no_sense_ends_the_connection(message: object) -> None:
    reason = f"unexpected message from the pool: {type(message).__name__}"
    assert connected().hears(message) == [Close(1, reason)]


def test_garbage_ends_the_connection_and_not_the_client() -> None:
    bench = connected()
    assert bench.happens(Erred(1, 1000, "no message")) == [Close(1, "no message")]
    bench.happens(Disconnected(1, "no message"))
    assert bench.ticks() == [Dial()]


def test_a_client_is_stopped() -> None:
    assert connected().happens(Stopping()) == [Close(1, "stopped")]


def test_a_client_that_is_stopped_before_the_pool_says_a_word_has_not_failed() -> None:
    bench = ClientBench()
    bench.happens(Started())
    bench.happens(Connected(1, "pool:1"))
    bench.happens(Stopping())
    bench.happens(Disconnected(1, "stopped"))
    assert bench.client.failure is None


# Other wishes.


def test_a_job_is_watched_whose_answer_cannot_be_checked() -> None:
    bench = connected(Watch("job"))
    bench.hears(STATUS)
    bench.hears(Answer("job", 2**64 - 1, 990, 2.0))
    assert bench.client.answer is not None


def test_a_job_that_nobody_knows_is_watched() -> None:
    bench = connected(Watch("job"))
    bench.hears(Ended("job", "this pool has no job with this id"))
    assert bench.client.failure == "this pool has no job with this id"


def test_a_job_is_withdrawn() -> None:
    bench = connected(Withdraw("job"))
    assert bench.hears(STATUS) == [PROGRESS]
    assert bench.hears(Ended("job", "withdrawn")) == DONE
    assert bench.client.failure is None


def test_a_job_is_withdrawn_too_late() -> None:
    bench = connected(Withdraw("job"))
    bench.hears(Ended("job", "this job is already done"))
    assert bench.client.failure == "this job is already done"


def test_a_pool_is_asked_how_it_stands() -> None:
    bench = connected(Ask())
    assert bench.hears(Report(b"{}")) == [Emit(facts.Reported(b"{}")), *DONE]


def test_events_that_make_no_sense_are_ignored() -> None:
    bench = connected()
    nonsense: list[Event] = [
        Received(9, Answer("job", 17, 1, 0.0)),
        Disconnected(9, "who?"),
        Erred(9, 1000, "who?"),
        Tick(),
    ]
    assert [bench.happens(event) for event in nonsense] == [[]] * len(nonsense)
