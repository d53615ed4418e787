"""An agent that solves the coordinator's newest header, in slices between its reads."""

import hashlib
import selectors
import socket
import sys
from contextlib import suppress
from dataclasses import dataclass

SIZE = 108
SLICE = 2000


def double_hash(data):
    return hashlib.sha256(hashlib.sha256(data).digest()).digest()


@dataclass
class Work:
    """A header without its nonce, and the next nonce to try."""

    prefix: bytes
    nonce: int

    def search(self):
        target = self.prefix[72:104]
        for nonce in range(self.nonce, self.nonce + SLICE):
            header = self.prefix + (nonce % 2**32).to_bytes(4, "little")
            if double_hash(header) <= target:
                return header
        self.nonce += SLICE
        return None


class Agent:
    """The connection, its unread bytes, and the current work."""

    def __init__(self, link):
        self.link = link
        self.buffer = b""
        self.work = None

    def read(self):
        data = self.link.recv(4096)
        if not data:
            raise ConnectionError
        self.buffer += data
        while len(self.buffer) >= SIZE:
            header, self.buffer = self.buffer[:SIZE], self.buffer[SIZE:]
            self.begin(header)

    def begin(self, header):
        self.work = Work(header[:104], int.from_bytes(header[104:], "little"))

    def run(self):
        selector = selectors.DefaultSelector()
        selector.register(self.link, selectors.EVENT_READ)
        while True:
            if selector.select(0 if self.work else None):
                self.read()
            elif solution := self.work.search():
                self.link.sendall(solution)
                self.work = None


with socket.create_connection(("127.0.0.1", int(sys.argv[1]))) as link, suppress(ConnectionError):
    Agent(link).run()
