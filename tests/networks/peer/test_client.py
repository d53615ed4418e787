"""A client's core, by hand: one question, one answer, in our own wire and in the dialects."""

from __future__ import annotations

import random

import pytest

from nonsuch.errors import LocalError
from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.clients.client import Answer, NextRequest, PeerClient, Request
from nonsuch.networks.peer.dialects import messages as dialect
from nonsuch.networks.peer.server.shared_state import PeerSession
from nonsuch.node import (
    LOCAL,
    Close,
    Connected,
    Dial,
    Disconnected,
    Effect,
    Emit,
    Erred,
    Finish,
    Received,
    Send,
    Started,
    Stopping,
)
from tests.networks.bench import Bench

SUBMIT = messages.SubmitTransaction("abcd1234", "hello", 1)
DONE: list[Effect] = [Close(1, "done"), Finish()]


class Desk(Bench[PeerClient]):
    """A client without a peer."""

    def __init__(
        self, request: Request = SUBMIT, *, patient: bool = False, contact_seconds: float = 0.0
    ) -> None:
        rng, options = random.Random(0), {"patient": patient, "contact_seconds": contact_seconds}
        super().__init__(PeerClient(request, rng, name="c", **options))


def of(kind: type[Effect], effects: list[Effect]) -> list[Effect]:
    return [each for each in effects if isinstance(each, kind)]


def test_a_question_is_asked_after_hello_and_answered_once() -> None:
    desk = Desk()
    assert desk.happens(Started()) == [Dial()]
    hello = messages.Hello("client", name="c")
    assert desk.happens(Connected(1, "peer:1")) == [Send(1, hello)]
    assert desk.happens(Received(1, messages.Welcome(b"n", "peer"))) == [Send(1, SUBMIT)]
    verdict = messages.Verdict(True)
    assert desk.happens(Received(1, verdict)) == [Emit(facts.Answered("Verdict")), *DONE]
    assert desk.core.answer == verdict
    assert desk.happens(Received(1, verdict)) == []
    assert desk.core.deadline() is None


@pytest.mark.parametrize(
    ("question", "answer"),
    [
        (dialect.Transaction("abcd1234", "hello"), dialect.Verdict(True)),
        (dialect.GetProof(), dialect.Proof(100)),
        (dialect.UpdateProof(5), dialect.Reward(True)),
        (dialect.GetChain(), dialect.Chain(())),
        (dialect.Heartbeat(), dialect.HeartbeatAnswer((), None, False)),
    ],
)
def test_a_dialect_has_no_hello(question: dialect.Request, answer: Answer) -> None:
    desk = Desk(question)
    desk.happens(Started())
    assert desk.happens(Connected(1, "peer:1")) == [Send(1, question)]
    assert desk.happens(Received(1, answer))[-2:] == DONE
    assert desk.core.answer == answer


def test_after_a_goodbye_the_client_looks_whether_the_peer_has_stopped() -> None:
    desk = Desk(dialect.CloseConnection())
    desk.happens(Started())
    desk.happens(Connected(1, "peer:1"))
    assert desk.happens(Disconnected(1, "it hung up")) == []
    assert desk.ticks() == [Dial()]
    last_word = Send(2, dialect.GetProof())
    assert desk.happens(Connected(2, "peer:1")) == [last_word, Close(2, "it still runs")]
    assert desk.happens(Disconnected(2, "it still runs")) == []
    assert desk.ticks() == [Dial()]
    assert desk.happens(Disconnected(0, "refused")) == [Emit(facts.Answered("Stopped")), Finish()]
    assert desk.core.answer == dialect.Stopped()


def test_a_peer_on_another_machine_goes_on_after_a_goodbye() -> None:
    desk = Desk(dialect.CloseConnection())
    desk.happens(Started())
    desk.happens(Connected(1, "peer:1"))
    number = 1
    while Finish() not in desk.happens(Disconnected(number, "it still runs")):
        number += 1
        assert desk.ticks() == [Dial()]
        desk.happens(Connected(number, "peer:1"))
    assert desk.now < 10
    assert isinstance(desk.core.answer, dialect.Stopped)
    assert desk.core.answer.reason


def test_a_peer_that_is_not_there_is_a_failure() -> None:
    desk = Desk()
    desk.happens(Started())
    assert Finish() in desk.happens(Disconnected(0, "refused"))
    assert desk.core.failure == "refused"


def test_a_peer_that_starts_late_is_waited_for_and_people_hear_so_once() -> None:
    desk = Desk(contact_seconds=30.0)
    desk.happens(Started())
    told = desk.happens(Disconnected(0, "refused"))
    assert told == [Emit(facts.PeerAwaited("refused", 30.0))]
    while desk.now < 20:
        assert desk.ticks() == [Dial()]
        assert desk.happens(Disconnected(0, "refused")) == []
    desk.ticks()
    desk.happens(Connected(1, "peer:1"))
    assert desk.happens(Received(1, messages.Welcome(b"n"))) == [Send(1, SUBMIT)]
    assert desk.core.reached


def test_a_peer_that_never_comes_is_given_up_after_the_time_for_the_first_contact() -> None:
    desk = Desk(contact_seconds=30.0)
    desk.happens(Started())
    while Finish() not in desk.happens(Disconnected(0, "refused")):
        assert desk.ticks() == [Dial()]
    assert (desk.now, desk.core.failure, desk.core.reached) == (30.0, "refused", False)


def test_that_time_is_for_the_first_contact_only() -> None:
    desk = Desk(contact_seconds=30.0)
    desk.happens(Started())
    desk.happens(Connected(1, "peer:1"))
    assert of(Emit, desk.happens(Disconnected(1, "reset"))), "people hear that it is gone"
    while desk.now < 100:
        desk.ticks()
        assert desk.happens(Disconnected(0, "refused")) == []


def test_unless_the_client_is_patient() -> None:
    desk = Desk(patient=True)
    desk.happens(Started())
    for _ in range(5):
        desk.happens(Disconnected(0, "refused"))
        assert desk.ticks() == [Dial()]
    assert desk.facts == [facts.PeerAwaited("refused", None)]


def test_a_question_is_asked_again_if_the_connection_breaks_or_no_answer_comes() -> None:
    desk = Desk()
    desk.happens(Started())
    desk.happens(Connected(1, "peer:1"))
    desk.happens(Received(1, messages.Welcome(b"n")))
    silent = Emit(facts.PeerAwaited("no answer", None))
    assert desk.ticks() == [Send(1, SUBMIT), silent]
    assert desk.ticks() == [Send(1, SUBMIT)]
    assert desk.happens(Disconnected(1, "reset")) == []
    assert desk.ticks() == [Dial()]
    desk.happens(Connected(2, "peer:1"))
    assert desk.happens(Received(2, messages.Welcome(b"n"))) == [Send(2, SUBMIT)]


def test_what_is_no_answer_ends_the_connection() -> None:
    wrong = (messages.Reward(True), messages.AskStatus(), "nonsense")
    for event in (*(Received(1, message) for message in wrong), Erred(1, 1000, "garbage")):
        desk = Desk()
        desk.happens(Started())
        desk.happens(Connected(1, "peer:1"))
        (close,) = desk.happens(event)
        assert isinstance(close, Close)


@pytest.mark.parametrize("request_", [SUBMIT, dialect.GetChain()])
def test_answers_that_cannot_be_read_again_and_again_are_a_failure(request_: Request) -> None:
    desk = Desk(request_, contact_seconds=30.0)
    desk.happens(Started())
    for number in range(1, 6):
        desk.happens(Connected(number, "peer:1"))
        assert of(Close, desk.happens(Erred(number, 1000, "no chain"))) == [
            Close(number, "no chain")
        ]
        ended = desk.happens(Disconnected(number, "no chain"))
        assert (Finish() in ended) == (number == 5)
        assert number == 5 or desk.ticks() == [Dial()]
    assert "(no chain)" in str(desk.core.failure)


def test_in_a_dialect_the_last_word_is_one_that_may_be_repeated() -> None:
    """A published peer repeats the last request of a client that has gone, for ever."""
    asked = dialect.Transaction("abcd1234", "hello")
    last_word = Send(1, dialect.GetProof())
    for event in (Received(1, dialect.Verdict(True)), Stopping(), Erred(1, 1000, "nonsense")):
        desk = Desk(asked)
        desk.happens(Started())
        assert desk.happens(Connected(1, "peer:1")) == [Send(1, asked)]
        assert of(Send, desk.happens(event)) == [last_word]
    desk = Desk(asked)
    desk.happens(Started())
    desk.happens(Connected(1, "peer:1"))
    assert desk.ticks()[:2] == [last_word, Close(1, "no answer")]


def test_a_refusal_is_a_failure_with_its_reason() -> None:
    desk = Desk()
    desk.happens(Started())
    desk.happens(Connected(1, "peer:1"))
    assert Finish() in desk.happens(Received(1, messages.Refused("full")))
    assert desk.core.failure == "full"
    desk = Desk(patient=True)
    desk.happens(Started())
    desk.happens(Connected(1, "peer:1"))
    assert desk.happens(Received(1, messages.Refused("full"))) == [Close(1, "full")]
    desk.happens(Disconnected(1, "full"))
    assert desk.ticks() == [Dial()], "a patient client tries again"


def test_a_client_that_is_stopped_hangs_up() -> None:
    desk = Desk()
    desk.happens(Started())
    desk.happens(Connected(1, "peer:1"))
    assert desk.happens(Stopping()) == DONE


def test_a_transaction_says_when_it_was_made() -> None:
    with pytest.raises(LocalError, match="needs a timestamp"):
        Desk(messages.SubmitTransaction("abcd1234", "hello"))


def test_in_a_dialect_a_transaction_is_not_sent_again() -> None:
    """The peer may have it, and would take it for a second payment."""
    desk = Desk(dialect.Transaction("abcd1234", "hello"), contact_seconds=30.0)
    desk.happens(Started())
    assert Finish() not in desk.happens(Disconnected(0, "refused")), "nothing was sent yet"
    desk.ticks()
    desk.happens(Connected(1, "peer:1"))
    assert Finish() in desk.happens(Disconnected(1, "reset"))
    assert "before you send it again" in str(desk.core.failure)


ACCEPTED, WELCOME = Received(1, messages.Verdict(True)), Received(1, messages.Welcome(b"n"))
PAY = messages.SubmitPayment(bytes(160))


def keeping_client() -> Bench[PeerClient]:
    """It has sent its first request."""
    desk = Bench(PeerClient(SUBMIT, random.Random(0), keeps_connection=True))
    for event in Started(), Connected(1, "peer:1"), WELCOME:
        desk.happens(event)
    return desk


def reused_client(request: Request) -> Bench[PeerClient]:
    desk = keeping_client()
    assert desk.happens(ACCEPTED) == [Emit(facts.Answered("Verdict"))]
    assert desk.happens(Received(LOCAL, NextRequest(request))) == [Send(1, request)]
    assert desk.core.answer is None
    return desk


def test_a_kept_connection_serves_the_next_request_and_needs_no_timer() -> None:
    desk = reused_client(PAY)
    desk.happens(ACCEPTED)
    assert (desk.core.is_idle, desk.core.deadline()) == (True, None)


@pytest.mark.parametrize(
    "event", [Disconnected(1, "reset"), Received(1, messages.Refused("silent")), ACCEPTED]
)
def test_an_idle_client_ends_silently_with_its_connection(event) -> None:
    desk = keeping_client()
    desk.happens(ACCEPTED)
    assert desk.happens(event) == DONE
    assert not desk.core.is_idle


def test_a_connection_on_which_a_second_answer_may_come_is_not_kept() -> None:
    desk = keeping_client()
    assert Send(1, SUBMIT) in desk.ticks()
    assert desk.happens(ACCEPTED)[-2:] == DONE


def test_a_kept_connection_that_is_silent_is_replaced_and_the_repetition_is_reported() -> None:
    desk = reused_client(PAY)
    assert desk.ticks() == [Close(1, "no answer")]
    assert desk.happens(Disconnected(1, "no answer")) == [
        Emit(facts.PeerAwaited("no answer", None))
    ]
    assert desk.ticks() == [Dial()]
    hello = messages.Hello("client", rule=messages.COIN_RULE)
    assert desk.happens(Connected(2, "peer:1")) == [Send(2, hello)]
    assert desk.happens(Received(2, messages.Welcome(b"n"))) == [Send(2, PAY)]


@pytest.mark.parametrize(
    ("request_", "answer", "chain_bytes", "count"),
    [
        (SUBMIT, messages.Verdict(True), 0, 200),
        (PAY, messages.Verdict(False), 0, 200),
        (messages.AskPayment(bytes(32)), messages.PaymentStatus("unknown"), 0, 200),
        (messages.AskChain(0, 64), messages.Chain(0, 0, ()), messages.BLOCKS_BYTES_MAX, 16),
    ],
)
def test_a_connection_ends_just_before_a_peer_would_refuse(request_, answer, chain_bytes, count):
    """The client counts transactions as questions too."""
    desk = Bench(PeerClient(request_, random.Random(0), keeps_connection=True))
    for event in Started(), Connected(1, "peer:1"), WELCOME:
        desk.happens(event)
    session = PeerSession(1, "client:1", 0.0)
    while session.may_ask(0.0, chain_bytes) and Finish() not in desk.happens(Received(1, answer)):
        desk.happens(Received(LOCAL, NextRequest(request_)))
    assert desk.core.has_ended
    assert desk.effects.count(Send(1, request_)) == count
    assert not session.may_ask(0.0, chain_bytes)
