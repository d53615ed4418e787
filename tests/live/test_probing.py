"""What a server on another machine must say before it gets a token without TLS."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager

import pytest

from nonsuch.live.sockets import service_calls
from nonsuch.live.sockets.outgoing import Address
from nonsuch.live.tcp import Network
from nonsuch.networks.pool.messages import Hello
from nonsuch.node import Connected, Disconnected, Event
from nonsuch.protocols.frames import framed
from tests.live.nodes import HOST
from tests.live.test_calling import TLS_ALERT, TOKEN, WEB_PAGE, found_at, pool_wire, serving

PROBE = bytes.fromhex("0000000c 92 a570726f6265 a40d0a0d0a")
PLAINTEXT = bytes.fromhex("0000000b 91 a9706c61696e74657874")
HELLO = framed(Hello("miner", token=TOKEN))

PROBE_REFUSED = framed(["refused", "no message: Invalid value 'probe' - at `$[0]`", False])
"""The answer of a server that does not know the probe."""

SILENCE = None


class Visit:
    """A client that says hello, and the bytes of each connection at a server that has `answers`.

    The server hangs up after its answer, unless that is `PLAINTEXT` or `SILENCE`.
    """

    def __init__(self, answers: Iterable[bytes | None]) -> None:
        self.answers = list(answers)
        self.heard: asyncio.Queue[bytes] = asyncio.Queue()
        self.failures: asyncio.Queue[str] = asyncio.Queue()
        self.network: Network

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        answer, heard = self.answers.pop(0), await reader.readexactly(len(PROBE))
        if answer == PLAINTEXT:
            for byte in answer:  # TCP may split it anywhere.
                writer.write(bytes([byte]))
                await asyncio.sleep(0.001)
        elif answer is not SILENCE:
            writer.write(answer)
            writer.write_eof()
        self.heard.put_nowait(heard + await reader.read())

    def deliver(self, events: Iterable[Event]) -> None:
        for event in events:
            if isinstance(event, Connected):
                self.network.send(event.peer, Hello("miner", token=TOKEN))
                self.network.hang_up(event.peer, "done")
            elif isinstance(event, Disconnected) and not event.peer:
                self.failures.put_nowait(event.why)


@asynccontextmanager
async def visited(
    *answers: bytes | None, host: str = "pool.example", has_token: bool = True
) -> AsyncIterator[Visit]:
    visit = Visit(answers)
    async with serving(visit.serve) as port:
        book = {"": Address(host, port, pool_wire, has_token=has_token)}
        resolve = found_at((HOST, port))
        visit.network = Network(visit.deliver, book, fail=pytest.fail, resolve=resolve)
        visit.network.dial("")
        yield visit
        await visit.network.close(1.0)


async def test_the_token_follows_the_servers_answer_on_the_same_connection() -> None:
    async with visited(PLAINTEXT) as visit:
        assert await visit.heard.get() == PROBE + HELLO


async def test_a_server_that_refuses_the_probe_gets_the_token_on_a_second_connection() -> None:
    async with visited(PROBE_REFUSED, SILENCE) as visit:
        assert {await visit.heard.get(), await visit.heard.get()} == {PROBE, HELLO}
        assert visit.failures.empty()


@pytest.mark.parametrize(
    ("answer", "why"),
    [
        (TLS_ALERT, "speaks TLS: connect with --tls"),
        (WEB_PAGE, "is a web server"),
        (b"", "it hung up, so the token was not sent; if it speaks TLS, connect with --tls"),
        (PLAINTEXT[:-1], "its answer is invalid"),
        (b"\xff" * 9, "its answer is invalid"),
    ],
    ids=["alert", "web", "nothing", "cut", "noise"],
)
async def test_no_other_answer_gets_the_token(answer: bytes, why: str) -> None:
    async with visited(answer) as visit:
        failure = await visit.failures.get()
        assert why in failure
        assert "the token was not sent" in failure
        assert await visit.heard.get() == PROBE


async def test_silence_never_gets_the_token(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(service_calls, "PROBE_SECONDS", 0.3)
    async with visited(SILENCE) as visit:
        assert "it is silent, so the token was not sent" in await visit.failures.get()
        assert await visit.heard.get() == PROBE


@pytest.mark.parametrize(
    "before", [[PLAINTEXT], [PROBE_REFUSED, SILENCE]], ids=["plaintext", "refused"]
)
async def test_a_server_that_comes_back_with_tls_is_asked_again(before: list[bytes]) -> None:
    async with visited(*before, TLS_ALERT) as visit:
        for _ in before:
            await visit.heard.get()
        visit.network.dial("")
        assert "speaks TLS" in await visit.failures.get()
        assert await visit.heard.get() == PROBE


@pytest.mark.parametrize("options", [{"host": HOST}, {"has_token": False}], ids=str)
async def test_a_hello_that_exposes_no_token_needs_no_probe(options) -> None:
    async with visited(SILENCE, **options) as visit:
        assert await visit.heard.get() == HELLO
