"""A LiteMiner miner that searches in slices, beside a task that sends its heartbeats."""

import asyncio
import hashlib
import io
import sys
from contextlib import closing, suppress
from dataclasses import astuple, dataclass

MINER_HELLO, PROOF_OF_WORK, STATUS_UPDATE, MINE_REQUEST = 1, 3, 4, 5
SLICE = 4096
DESCRIPTION = bytes.fromhex(
    "5fff81030101074d65737361676501ff82000107010454797065010400010444"
    "617461010c0001054c6f77657201060001055570706572010600010c4e756d50"
    "726f63657373656401060001044861736801060001054e6f6e63650106000000"
)


@dataclass
class Message:
    """The fields of the Go struct, in order."""

    kind: int = 0
    data: str = ""
    lower: int = 0
    upper: int = 0
    processed: int = 0
    hash: int = 0
    nonce: int = 0


def pack(number):
    if number < 128:
        return bytes([number])
    size = (number.bit_length() + 7) // 8
    return bytes([256 - size]) + number.to_bytes(size, "big")


def unpack(body):
    first = body.read(1)[0]
    return first if first < 128 else int.from_bytes(body.read(256 - first), "big")


def encode(message):
    kind, text, *numbers = astuple(message)
    body, last = b"\xff\x82", 0
    for field, item in enumerate([2 * kind, text.encode(), *numbers], 1):
        if item:
            body += pack(field - last) + (pack(len(item)) + item if field == 2 else pack(item))
            last = field
    return pack(len(body) + 1) + body + b"\0"


def decode(body):
    items, field = [0, b"", 0, 0, 0, 0, 0], 0
    while delta := unpack(body):
        field += delta
        items[field - 1] = body.read(unpack(body)) if field == 2 else unpack(body)
    return Message(items[0] // 2, items[1].decode(), *items[2:])


async def receive(reader):
    while True:
        size = (await reader.readexactly(1))[0]
        if size >= 128:
            size = int.from_bytes(await reader.readexactly(256 - size), "big")
        body = io.BytesIO(await reader.readexactly(size))
        if unpack(body) % 2 == 0:  # an odd type id begins a description
            return decode(body)


def value(text, nonce):
    digest = hashlib.sha256(f"{text} {nonce}".encode()).digest()
    return int.from_bytes(digest[:8], "big")


class Miner:
    """The connection to the pool, and the progress in the current interval."""

    def __init__(self, writer):
        self.writer = writer
        self.processed = 0

    def send(self, message):
        self.writer.write(encode(message))

    async def beat(self):
        while True:
            await asyncio.sleep(1)
            self.send(Message(STATUS_UPDATE, processed=self.processed))

    async def search(self, text, lower, upper):
        self.processed = 0
        best = (2**64, 0)
        for start in range(lower, upper, SLICE):
            nonces = range(start, min(start + SLICE, upper))
            best = min(best, *((value(text, nonce), nonce) for nonce in nonces))
            self.processed += len(nonces)
            await self.writer.drain()
            await asyncio.sleep(0)
        return best

    async def answer(self, request):
        heart = asyncio.create_task(self.beat())
        lowest, nonce = await self.search(request.data, request.lower, request.upper)
        heart.cancel()
        self.send(Message(PROOF_OF_WORK, request.data, hash=lowest, nonce=nonce))


async def main():
    host, port = sys.argv[2].rsplit(":", 1)
    reader, writer = await asyncio.open_connection(host, int(port))
    miner = Miner(writer)
    with closing(writer), suppress(EOFError, ConnectionError):
        writer.write(DESCRIPTION)
        miner.send(Message(MINER_HELLO))
        while (request := await receive(reader)).kind == MINE_REQUEST:
            await miner.answer(request)


asyncio.run(main())
