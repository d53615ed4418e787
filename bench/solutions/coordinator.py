"""A coordinator that sends a header to all agents in each round, and chains their solutions."""

import asyncio
import hashlib
import os
import struct
import sys
import time
from contextlib import closing, suppress
from dataclasses import astuple, dataclass

LAYOUT = struct.Struct("<i32s32sI32sI")
TARGET = b"\x00\x01" + b"\xff" * 30
ROUND = 0.5


@dataclass
class Header:
    """The fields of a block header, in order."""

    version: int
    previous: bytes
    root: bytes
    time: int
    target: bytes
    nonce: int

    def encode(self):
        return LAYOUT.pack(*astuple(self))

    def hash(self):
        return hashlib.sha256(hashlib.sha256(self.encode()).digest()).digest()


class Coordinator:
    """The chain, the agents, and the header of this round."""

    def __init__(self):
        self.chain = []
        self.agents = []
        self.header = self.new_header()

    def tip(self):
        return self.chain[-1].hash() if self.chain else bytes(32)

    def new_header(self):
        return Header(4, self.tip(), os.urandom(32), int(time.time()), TARGET, 0)

    def consider(self, answer):
        if answer.hash() > TARGET:
            return
        if (answer.version, answer.previous, answer.target) == (4, self.tip(), TARGET):
            self.chain.append(answer)
            print("Block", len(self.chain), answer.hash().hex())

    async def serve(self, reader, writer):
        self.agents.append(writer)
        writer.write(self.header.encode())
        with closing(writer), suppress(EOFError, ConnectionError):
            while True:
                data = await reader.readexactly(LAYOUT.size)
                self.consider(Header(*LAYOUT.unpack(data)))
        self.agents.remove(writer)

    async def run(self, port):
        async with await asyncio.start_server(self.serve, "127.0.0.1", port):
            while True:
                await asyncio.sleep(ROUND)
                self.header = self.new_header()
                for agent in self.agents:
                    agent.write(self.header.encode())


asyncio.run(Coordinator().run(int(sys.argv[1])))
