"""Ports that the system keeps for the closed connections of a program that has ended."""

from __future__ import annotations

import asyncio
import errno
import logging
import socket
import struct
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager

import pytest

from nonsuch.cli.serving import serve_metrics
from nonsuch.live.driver import Node
from nonsuch.live.sockets.listeners import retry_until_free
from nonsuch.live.tcp import Listener
from tests.helpers.ports import free_port
from tests.live.nodes import HOST, LONG_SECONDS, Lines, Scripted

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux keeps such ports")


@contextmanager
def kept_port() -> Iterator[tuple[int, socket.socket]]:
    """A port that another program has used without SO_REUSEADDR, and the last of its callers.

    The system keeps the port until this caller resets its connection.
    """
    with socket.socket() as program, socket.socket() as caller:
        program.bind((HOST, free_port()))
        program.listen()
        caller.connect(program.getsockname())
        program.accept()[0].close()
        port = program.getsockname()[1]
        program.close()
        yield port, caller


@pytest.fixture
async def told() -> AsyncIterator[asyncio.Event]:
    """Set when the log says that a port is still kept."""
    event = asyncio.Event()

    def hear(record: logging.LogRecord) -> bool:
        if "the system frees the port" in record.getMessage():
            event.set()
        return True

    log = logging.getLogger("nonsuch")
    log.addFilter(hear)
    yield event
    log.removeFilter(hear)


def reset(caller: socket.socket) -> None:
    caller.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    caller.close()


@pytest.mark.parametrize("host", [HOST, "::"])
async def test_a_node_waits_for_a_port_whose_program_has_ended(
    host: str, told: asyncio.Event, caplog: pytest.LogCaptureFixture
) -> None:
    ready = asyncio.Event()
    with kept_port() as (port, caller):
        node = Node(
            Scripted(), listeners=[Listener(host, port, Lines)], ready=lambda _: ready.set()
        )
        running = asyncio.create_task(node.run())
        async with asyncio.timeout(LONG_SECONDS / 2):
            await told.wait()
            assert not ready.is_set()
            reset(caller)
            await ready.wait()
        node.stop()
        await running
    assert caplog.text.count("the system frees the port") == 1


async def test_a_node_that_waits_for_a_port_can_be_stopped(told: asyncio.Event) -> None:
    with kept_port() as (port, _caller):
        node = Node(Scripted(), listeners=[Listener(HOST, port, Lines)])
        running = asyncio.create_task(node.run())
        async with asyncio.timeout(LONG_SECONDS / 2):
            await told.wait()
            node.stop()
            await running


async def test_a_port_that_gets_free_before_one_can_look_is_taken() -> None:
    errors = [OSError(errno.EADDRINUSE, "in use")]

    async def listen() -> str:
        if errors:
            raise errors.pop()
        return "listening"

    assert await retry_until_free(free_port(), listen) == "listening"
    errors += [OSError(errno.EADDRINUSE, "in use")] * 2
    with pytest.raises(OSError, match="in use"):
        await retry_until_free(free_port(), listen)


async def test_metrics_wait_for_a_port_whose_program_has_ended(told: asyncio.Event) -> None:
    served = asyncio.Event()
    with kept_port() as (port, caller):
        serve = serve_metrics(str(port), lambda _now: None, lambda _fact: served.set())
        async with asyncio.timeout(LONG_SECONDS / 2), asyncio.TaskGroup() as group:
            serving = group.create_task(serve(None))
            await told.wait()
            reset(caller)
            await served.wait()
            serving.cancel()
