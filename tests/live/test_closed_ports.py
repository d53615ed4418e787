"""A core closes its ports, so that the system refuses calls, and opens them again."""

import asyncio
import socket

import pytest

from nonsuch.errors import LocalError
from nonsuch.live.driver import Node
from nonsuch.node import LOCAL, Effect, Event, Listen, Received, Started
from tests.helpers.ports import free_port
from tests.live.nodes import HOST, Scripted, echo, node_of, peer_of, running

LOOK_SECONDS = 0.01


def obey(event: Event, now: float) -> list[Effect]:
    if isinstance(event, Received) and event.peer == LOCAL:
        return [Listen(is_open) for is_open in event.message]
    return echo(event, now)


def order(node: Node, *opens: bool) -> None:
    node.deliver([Received(LOCAL, opens)])


async def until_port(port: int, *, is_open: bool) -> None:
    while True:
        if await _is_open(port) == is_open:
            return
        await asyncio.sleep(LOOK_SECONDS)


async def _is_open(port: int) -> bool:
    try:
        _, writer = await asyncio.open_connection(HOST, port)
    except ConnectionRefusedError:
        return False
    except ConnectionError:  # The port has closed during the call.
        return await _is_open(port)
    writer.close()
    return True


async def test_a_closed_port_refuses_calls_and_open_connections_stay() -> None:
    port = free_port()
    async with running(node_of(Scripted(obey), port=port)) as node, peer_of(node) as early:
        assert await early.ask("before") == "before"
        order(node, False, True, False)
        await until_port(port, is_open=False)
        assert node.addresses == [(HOST, port)]
        assert await early.ask("meanwhile") == "meanwhile"
        order(node, True)
        await until_port(port, is_open=True)
        async with peer_of(node) as late:
            assert await late.ask("afterwards") == "afterwards"
        order(node, False)  # The node stops while its port closes.


async def test_a_core_may_close_its_port_at_its_start() -> None:
    port = free_port()
    core = Scripted(lambda event, _now: [Listen(False)] if isinstance(event, Started) else [])
    async with running(node_of(core, port=port)):
        await until_port(port, is_open=False)


async def test_a_node_ends_if_another_program_has_taken_its_closed_port() -> None:
    port = free_port()
    core = Scripted(obey)
    node = node_of(core, port=port)
    run = asyncio.create_task(node.run())
    await core.ready.wait()
    order(node, False)
    await until_port(port, is_open=False)
    with socket.create_server((HOST, port)):
        order(node, True)
        with pytest.raises(LocalError, match=f"cannot listen on {HOST}:{port}"):
            await run
