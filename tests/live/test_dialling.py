"""Calls: to one address or several, again when they fail, and to what is no address."""

from __future__ import annotations

import asyncio

import pytest

from nonsuch.live.driver import Node
from nonsuch.live.tcp import Address, Listener
from nonsuch.node import (
    Close,
    Connected,
    Dial,
    Disconnected,
    Effect,
    Event,
    Finish,
    Received,
    Send,
    Started,
    Stopping,
)
from tests.helpers.needs import IPV6
from tests.helpers.ports import free_port
from tests.live.nodes import (
    HOST,
    LONG_SECONDS,
    Lines,
    Scripted,
    calling,
    deaf_socket,
    echo,
    node_of,
    running,
)


async def test_nodes_talk() -> None:
    def ask(event: Event, _now: float) -> list[Effect]:
        match event:
            case Started():
                return [Dial()]
            case Connected(peer=peer):
                return [Send(peer, "are you there?")]
            case Received():
                return [Finish()]
            case _:
                return []

    async with running(node_of(Scripted(echo))) as server:
        core = Scripted(ask)
        address = Address(*server.addresses[0], Lines)
        async with asyncio.timeout(LONG_SECONDS / 2):
            await node_of(core, listen=False, dial=address).run()
        assert core.said == ["are you there?"]
    (there,) = core.of(Connected)
    assert isinstance(there, Connected)
    assert there.dialled == "", "the only address"


async def test_a_call_that_fails_is_told_and_may_be_made_again() -> None:
    core = Scripted(lambda event, _: [Dial()] if len(core.of(Disconnected)) < 3 else [])
    port = free_port()
    async with running(node_of(core, listen=False, dial=Address(HOST, port, Lines))):
        await core.heard(Disconnected, 3)
    for event in core.of(Disconnected):
        assert isinstance(event, Disconnected)
        assert event.peer == 0
        assert event.why.startswith(f"cannot reach {HOST}:{port}: ")


async def test_several_addresses_are_called_by_name() -> None:
    """Two answer, one does not, and one is called twice while it rings."""

    def call(event: Event, _now: float) -> list[Effect]:
        match event:
            case Started():
                return [Dial("left"), Dial("right"), Dial("nobody"), Dial("left")]
            case Connected(peer=peer, dialled=str(dialled)):
                return [Send(peer, f"I called {dialled}")]
            case _:
                return []

    left, right = Scripted(), Scripted()
    async with running(node_of(left)) as one, running(node_of(right)) as another:
        book = {
            "left": Address(*one.addresses[0], Lines),
            "right": Address(*another.addresses[0], Lines),
            "nobody": Address(HOST, free_port(), Lines),
        }
        core = Scripted(call)
        async with running(node_of(core, listen=False, dial=book)):
            gone = await core.heard(Disconnected)
            for server, name in ((left, "left"), (right, "right")):
                assert await server.heard(Received) == Received(1, f"I called {name}")
    assert isinstance(gone, Disconnected)
    assert (gone.peer, gone.address) == (0, "nobody")
    there = [event for event in core.events if isinstance(event, Connected)]
    assert sorted(event.peer for event in there) == [1, 2]
    assert sorted(event.dialled or "" for event in there) == ["left", "right"]
    for server in (left, right):
        (came,) = server.of(Connected)
        assert isinstance(came, Connected)
        assert came.dialled is None, "that end did not call"


async def test_an_address_can_be_called_again_and_at_once_while_others_stand() -> None:
    def call(event: Event, _now: float) -> list[Effect]:
        match event:
            case Started():
                return [Dial("steady"), Dial("moody")]
            case Connected(peer=peer, dialled="moody") if len(core.of(Disconnected)) < 3:
                return [Close(peer, "bored")]
            case Disconnected() if len(core.of(Disconnected)) <= 3:
                return [Dial("moody")]
            case _:
                return []

    async with running(node_of(Scripted())) as server:
        address = Address(*server.addresses[0], Lines)
        core = Scripted(call)
        async with running(node_of(core, listen=False, dial={"steady": address, "moody": address})):
            await core.until(lambda: len(core.of(Connected)) == 5)
            assert len(core.of(Disconnected)) == 3
            names = [event.dialled for event in core.events if isinstance(event, Connected)]
    assert sorted(names, key=str) == ["moody"] * 4 + ["steady"]


async def test_a_call_to_an_unknown_address_is_an_error_of_the_core() -> None:
    core = Scripted(lambda event, _: [Dial("whom?")] if isinstance(event, Started) else [])
    with pytest.raises(AssertionError, match=r"whom\?"):
        await node_of(core, listen=False, dial={"you": Address(HOST, 1, Lines)}).run()


@pytest.mark.parametrize(
    ("host", "port"),
    [("a..b", 80), ("x" * 64 + ".invalid", 80), (HOST, 70_000), (HOST, -1)],
    ids=["empty label", "long label", "port too large", "port below 0"],
)
async def test_a_call_to_what_is_no_address_fails_as_any_other(host: str, port: int) -> None:
    core = Scripted(calling)
    async with running(node_of(core, listen=False, dial=Address(host, port, Lines))):
        async with asyncio.timeout(LONG_SECONDS / 2):
            gone = await core.heard(Disconnected)
        assert isinstance(gone, Disconnected)
        assert gone.peer == 0


async def test_a_node_that_stops_while_it_calls() -> None:
    with deaf_socket() as deaf:
        port = int(deaf.getsockname()[1])
        core = Scripted(calling)
        async with running(node_of(core, listen=False, dial=Address(HOST, port, Lines))):
            await core.heard(Started)
        assert [type(event) for event in core.events] == [Started, Stopping]


@IPV6
async def test_a_node_on_all_ipv6_addresses_hears_ipv4_too() -> None:
    core = Scripted(echo)
    listener = Listener("::", 0, Lines)
    node = Node(core, listeners=[listener], ready=lambda _: core.ready.set(), check=True)
    async with running(node):
        ((_host, port),) = node.addresses
        for count, host in enumerate((HOST, "::1"), 1):
            reader, writer = await asyncio.open_connection(host, port)
            writer.write(b"are you there?\n")
            assert await reader.readline() == b"are you there?\n"
            came = await core.heard(Connected, count)
            assert isinstance(came, Connected)
            assert came.address == f"{host}:{writer.get_extra_info('sockname')[1]}"
            writer.close()
            await writer.wait_closed()
