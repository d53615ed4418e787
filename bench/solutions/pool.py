"""A LiteMiner pool that serves its clients and miners in one event loop."""

import asyncio
import hashlib
import io
import sys
from contextlib import closing, suppress
from dataclasses import astuple, dataclass

MINER_HELLO, PROOF_OF_WORK, MINE_REQUEST, TRANSACTION = 1, 3, 5, 6
SHARD = 3000
SILENCE = 3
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
    return int.from_bytes(hashlib.sha256(f"{text} {nonce}".encode()).digest()[:8], "big")


class Job:
    """A transaction. The pool hashes its last nonce, and miners hash the others."""

    def __init__(self, text, upto):
        self.text, self.upto = text, upto
        self.cursor = 0
        self.lost = []
        self.missing = upto
        self.best = (value(text, upto), upto)
        self.done = asyncio.Event()

    def has_work(self):
        return self.lost or self.cursor < self.upto

    def take(self):
        if self.lost:
            return self.lost.pop()
        lower, self.cursor = self.cursor, min(self.cursor + SHARD, self.upto)
        return range(lower, self.cursor)

    def record(self, shard, proof):
        self.best = min(self.best, (proof.hash, proof.nonce))
        self.missing -= len(shard)
        if self.missing <= 0:
            self.done.set()


class Pool:
    """The open jobs, oldest first."""

    def __init__(self):
        self.jobs = []
        self.work = asyncio.Event()

    async def serve(self, reader, writer):
        with closing(writer), suppress(EOFError, OSError):
            writer.write(DESCRIPTION)
            hello = await receive(reader)
            serve = self.serve_miner if hello.kind == MINER_HELLO else self.serve_client
            await serve(reader, writer)

    async def serve_client(self, reader, writer):
        while (request := await receive(reader)).kind == TRANSACTION:
            job = Job(request.data, request.upper)
            if job.has_work():
                self.jobs.append(job)
                self.work.set()
                await job.done.wait()
                self.jobs.remove(job)
            lowest, nonce = job.best
            writer.write(encode(Message(PROOF_OF_WORK, job.text, hash=lowest, nonce=nonce)))

    async def next_job(self):
        while not (waiting := [job for job in self.jobs if job.has_work()]):
            self.work.clear()
            await self.work.wait()
        return waiting[0]

    async def serve_miner(self, reader, writer):
        while True:
            job = await self.next_job()
            shard = job.take()
            writer.write(encode(Message(MINE_REQUEST, job.text, shard.start, shard.stop)))
            proof = await result(reader)
            if proof is None or proof.hash != value(job.text, proof.nonce):
                job.lost.append(shard)
                self.work.set()
                return
            job.record(shard, proof)


async def result(reader):
    try:
        while True:
            message = await asyncio.wait_for(receive(reader), SILENCE)
            if message.kind == PROOF_OF_WORK:
                return message
    except (TimeoutError, EOFError, ConnectionError):
        return None


async def main():
    server = await asyncio.start_server(Pool().serve, "127.0.0.1", int(sys.argv[2]))
    await server.serve_forever()


asyncio.run(main())
