"""Texts that wait for their receiver, and when they are sent again."""

from __future__ import annotations

import asyncio
import math

import pytest

from nonsuch.extras.bitcoin.notifications import (
    RETRY_AFTER_MAX,
    TRIES_MAX,
    WAITING_MAX,
    Outbox,
    Sender,
    SendOutcome,
)


def test_a_text_is_tried_again_after_longer_pauses_and_then_left_out() -> None:
    outbox, now, sent = Outbox(), 0.0, []
    outbox.put("first")
    outbox.put("second")
    while outbox.take(now) == "first":
        sent.append(now)
        outbox.settle(SendOutcome("it is gone"), now)
        now = outbox.due_at
    assert sent[:4] == [0, 5, 15, 35]
    assert len(sent) == TRIES_MAX
    assert 5 * 3600 < sent[-1] < 7 * 3600
    assert outbox.take(now) == "second"


def test_a_service_can_ask_for_a_long_pause_but_not_for_ever() -> None:
    outbox = Outbox()
    outbox.put("first")
    assert outbox.take(0.0) == "first"
    outbox.settle(SendOutcome("busy", wait_seconds=35), 0.0)
    assert (outbox.take(34.9), outbox.take(35.0)) == ("", "first")
    outbox.settle(SendOutcome("busy", wait_seconds=1e9), 35.0)
    assert outbox.due_at == 35 + RETRY_AFTER_MAX


def test_the_queue_is_bounded_and_keeps_the_newest() -> None:
    outbox = Outbox()
    outbox.put("tried")
    assert outbox.take(0.0) == "tried"
    for number in range(WAITING_MAX + 1):
        outbox.put(str(number))
    outbox.settle(SendOutcome(), 0.0)
    heard = []
    while text := outbox.take(0.0):
        heard.append(text)
        outbox.settle(SendOutcome(), 0.0)
    assert heard == [str(number) for number in range(1, WAITING_MAX + 1)]
    assert outbox.due_at == math.inf


async def test_each_reason_of_a_failure_is_reported_once() -> None:
    answers = [
        SendOutcome("no", True),
        SendOutcome("no", True),
        SendOutcome(),
        SendOutcome("no", True),
    ]
    done, told = asyncio.Event(), []

    class Receiver:
        name = "chat"

        async def send(self, _text: str) -> SendOutcome:
            if not answers:
                done.set()
                await asyncio.Event().wait()
            return answers.pop(0)

    sender = Sender(Receiver(), lambda name, why: told.append((name, why)))
    for text in "abcde":
        sender.put(text)
    # A final refusal does not delay the next text.
    running = asyncio.create_task(sender.run())
    await done.wait()
    running.cancel()
    assert told == [("chat", "no"), ("chat", "no")]


@pytest.mark.parametrize(
    ("last", "heard"),
    [(SendOutcome(), ["first", "first", "second"]), (SendOutcome("gone"), ["first", "first"])],
)
async def test_a_text_gets_a_last_try_when_the_pool_stops(
    last: SendOutcome, heard: list[str]
) -> None:
    taken, answers, failed = [], [SendOutcome("busy"), last, SendOutcome()], asyncio.Event()

    class Receiver:
        name = "chat"

        async def send(self, text: str) -> SendOutcome:
            taken.append(text)
            return answers.pop(0)

    sender = Sender(Receiver(), lambda _name, _why: failed.set())
    sender.put("first")
    sender.put("second")
    running = asyncio.create_task(sender.run())
    await failed.wait()
    sender.finish(asyncio.get_running_loop().time() + 1)
    await running
    assert taken == heard
    assert len(sender.outbox) == (0 if last == SendOutcome() else 2)
