"""Bitcoin devices that are connected to a pool in another process."""

from __future__ import annotations

import socket

from tests.extras.bitcoin.cores.devices import Device
from tests.processes.conftest import EVENT_SECONDS


class SocketDevice(Device):
    """A device that is connected to a real pool."""

    def __init__(self, port: int) -> None:
        super().__init__(None, 1)
        self.socket = socket.create_connection(("127.0.0.1", port), EVENT_SECONDS)

    def say(self, *requests: object) -> None:
        self.socket.sendall(b"".join(self.wire.encode(each) for each in requests))

    def read_until(self, kind: type, count: int = 1) -> None:
        while sum(isinstance(each, kind) for each in self.heard) < count:
            data = self.socket.recv(65536)
            assert data, "the pool hung up"
            self.take(data)
