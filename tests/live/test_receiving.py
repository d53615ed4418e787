"""Bytes of an incomplete message are an event, but only for cores that ask for it."""

import asyncio

import pytest

from nonsuch.live.driver import Node
from nonsuch.live.tcp import Listener
from nonsuch.networks.peer.messages import Hello
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.node import Connected, Received, Receiving


class EarlierCore:
    def __init__(self):
        self.kinds = []

    def handle(self, event, now):
        self.kinds.append(type(event))
        return []

    def deadline(self):
        return None


class AskingCore(EarlierCore):
    takes_receiving = True


@pytest.mark.parametrize("make", [EarlierCore, AskingCore])
async def test_half_a_message(make):
    core, is_ready, has_read = make(), asyncio.Event(), asyncio.Event()

    class Wire(PeerWire):
        def feed(self, data):
            has_read.set()
            return super().feed(data)

    listener = Listener("127.0.0.1", 0, lambda: Wire(dialled=False))
    node = Node(core, listeners=[listener], ready=lambda _: is_ready.set())
    running = asyncio.create_task(node.run())
    await is_ready.wait()
    _, writer = await asyncio.open_connection(*node.addresses[0])
    data = PeerWire(dialled=True).encode(Hello("client"))
    for part in (data[:9], data[9:]):
        has_read.clear()
        writer.write(part)
        await has_read.wait()
    assert core.kinds[1:] == [Connected, *[Receiving] * (make is AskingCore), Received]
    writer.close()
    node.stop()
    await running
