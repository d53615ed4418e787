"""What chat services and commands take of a text, and what their answers mean."""

from __future__ import annotations

import asyncio
import re
import sys
import threading
from pathlib import Path

import psutil
import pytest

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.httpclient import HttpReply
from nonsuch.extras.bitcoin.notification_targets import CommandReceiver, WebReceiver, outcome_of
from nonsuch.extras.bitcoin.notifications import TEXT_CHARACTERS_MAX, Outbox, SendOutcome
from tests.helpers.ports import free_port
from tests.live.services import Chat, Discord, Ntfy, Telegram, served

GUIDE = (Path(__file__).parents[4] / "docs" / "howto" / "home-pool.md").read_text("utf-8")
SECRETS = {
    "botTOKEN": "bot123456:ABC-DEF1234",
    "ID/TOKEN": "1234/abc-DEF",
    "TOPIC": "my-pool",
    "CHAT": "-1001",
}
LONGEST = "Block 958,000 found by gäräge €" * 100


def address(site: str, here: str) -> str:
    """The address of a service in the guide, as a person completes it, on this machine."""
    (found,) = re.findall(rf"\| `https://{re.escape(site)}(/[^`]+)` \|", GUIDE)
    for name, value in SECRETS.items():
        found = found.replace(name, value)
    return here + found


CHATS = [(Ntfy, "ntfy.sh"), (Telegram, "api.telegram.org"), (Discord, "discord.com")]


@pytest.mark.parametrize(("kind", "site"), CHATS)
async def test_the_addresses_of_the_guide_show_the_sentence(kind: type[Chat], site: str) -> None:
    chat = kind()
    outbox = Outbox()
    outbox.put(LONGEST)
    with served(chat) as here:
        receiver = WebReceiver(address(site, here), "nonsuch/1.0")
        assert await receiver.send("Block 1 found by €!") == SendOutcome()
        assert await receiver.send(outbox.take(0.0)) == SendOutcome()
    assert chat.read == ["Block 1 found by €!", LONGEST[:TEXT_CHARACTERS_MAX]]


@pytest.mark.parametrize(
    ("kind", "site", "seconds"),
    [(Ntfy, "ntfy.sh", 0), (Telegram, "api.telegram.org", 35), (Discord, "discord.com", 1.337)],
)
async def test_a_busy_service_says_how_long_to_wait(
    kind: type[Chat], site: str, seconds: float
) -> None:
    chat = kind()
    chat.busy = 1
    with served(chat) as here:
        receiver = WebReceiver(address(site, here), "nonsuch/1.0")
        answer = await receiver.send("hello")
        assert "429" in answer.why
        assert (answer.is_final, answer.wait_seconds) == (False, seconds)
        assert await receiver.send("hello") == SendOutcome()


async def test_a_wrong_token_is_no_reason_to_try_again() -> None:
    with served(Telegram()) as here:
        answer = await WebReceiver(f"{here}/botWRONG/sendMessage?chat_id=1", "a/1").send("hello")
    assert answer == SendOutcome(
        "it answers with HTTP status 404: check the address, and the token in it", True
    )


async def test_a_receiver_that_is_gone_may_return() -> None:
    answer = await WebReceiver(f"http://127.0.0.1:{free_port()}/topic", "a/1").send("hello")
    assert "cannot be reached" in answer.why
    assert not answer.is_final


async def test_a_receiver_that_hangs_up_is_tried_again() -> None:
    async def hang_up(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"}")
        writer.close()

    async with await asyncio.start_server(hang_up, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        answer = await WebReceiver(f"http://127.0.0.1:{port}/", "a/1").send("hello")
    assert answer == SendOutcome("it cannot be reached: no answer")


def test_odd_answers_do_no_harm() -> None:
    for headers, body in (
        ({"retry-after": "Wed, 21 Oct 2026 07:28:00 GMT"}, b""),
        ({"retry-after": "nan"}, b"[]"),
        ({"retry-after": "-5"}, b'{"retry_after": "soon"}'),
        ({}, b"\xff"),
    ):
        assert outcome_of(HttpReply(429, headers, body)).wait_seconds == 0
    assert not outcome_of(HttpReply(503, {}, b"")).is_final
    assert "has moved" in outcome_of(HttpReply(308, {}, b"")).why


def test_an_address_that_is_none_is_refused_without_showing_it() -> None:
    for url in ("ftp://ntfy.sh/secret", "https:///secret", "https://api/secret?chat_id=@me"):
        with pytest.raises(LocalError, match="--notify needs a URL") as refused:
            WebReceiver(url, "a/1")
        assert "secret" not in str(refused.value)


# Commands.


async def test_a_command_gets_the_text_as_one_argument(tmp_path: Path) -> None:
    file = tmp_path / "heard"
    script = "import sys; open(sys.argv[1], 'w').write(sys.argv[2]); sys.exit(len(sys.argv) - 3)"
    text = "Block 1 found by $(touch x); 'a' \"b\""
    receiver = CommandReceiver([sys.executable, "-c", script, str(file)])
    assert await receiver.send(text) == SendOutcome()
    assert file.read_text() == text


async def test_a_command_that_fails_is_tried_again() -> None:
    receiver = CommandReceiver([sys.executable, "-c", "raise SystemExit(3)"])
    assert await receiver.send("x") == SendOutcome("it exits with status 3")
    assert "cannot be started" in (await CommandReceiver(["/no/such/program"]).send("x")).why


async def test_a_command_is_tried_again_if_no_thread_can_start_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def refused(_thread: threading.Thread) -> None:
        raise RuntimeError("can't start new thread")

    with monkeypatch.context() as patched:
        patched.setattr(threading.Thread, "start", refused)
        answer = await CommandReceiver([sys.executable, "-c", ""]).send("x")
    assert answer == SendOutcome("it cannot be started: can't start new thread")


async def test_a_command_that_hangs_ends_with_the_pool(tmp_path: Path) -> None:
    told = tmp_path / "number"
    script = "import os, sys, time; open(sys.argv[1], 'w').write(str(os.getpid())); time.sleep(999)"
    receiver = CommandReceiver([sys.executable, "-c", script, str(told)])
    taking = asyncio.create_task(receiver.send("x"))
    while not (number := told.exists() and told.read_text()):  # noqa: ASYNC110
        await asyncio.sleep(0.02)
    process = psutil.Process(int(number))
    taking.cancel()
    with pytest.raises(asyncio.CancelledError):
        await taking
    assert not process.is_running()
