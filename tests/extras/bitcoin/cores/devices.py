"""A Stratum pool, moved by hand, and devices that speak to it in bytes."""

from __future__ import annotations

import random
import struct
from collections.abc import Callable, Iterable, Iterator
from itertools import count

from nonsuch.extras.bitcoin.block import HashShare
from nonsuch.extras.bitcoin.messages import (
    NO_ID,
    Authorize,
    Notify,
    SetDifficulty,
    Submit,
    Subscribe,
    Subscribed,
)
from nonsuch.extras.bitcoin.node_messages import BlockAsked, ChainAsked, FoundBlock, NewTemplate
from nonsuch.extras.bitcoin.pool.jobs import EXTRANONCE2_BYTES
from nonsuch.extras.bitcoin.pool.pool import StratumPool
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from nonsuch.extras.bitcoin.stratum import MinerWire, PoolWire
from nonsuch.extras.bitcoin.template import Template
from nonsuch.node import LOCAL, Connected, Disconnected, Effect, Received, Started
from nonsuch.work.puzzle import sha256d
from nonsuch.work.target import Target
from tests.extras.bitcoin.cores.answers import template
from tests.networks.bench import Bench

OWNER = "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"
OWNER_SCRIPT = "0014751e76e8199196d454941c45d1b3a323f1433bd6"
EASY = "2000ffff"
"""One hash in 256 is a block."""

PARENTS = [f"{number:064x}" for number in range(1, 100)]

SOLO = PoolSettings(address=OWNER, difficulty=1e-8, difficulty_min=1e-9)
CLASS = PoolSettings(chain="regtest", difficulty=1e-8, difficulty_min=1e-9)


class PoolBench(Bench[StratumPool]):
    """A pool, its devices, and what it has sent to the Bitcoin node."""

    def __init__(
        self,
        settings: PoolSettings = SOLO,
        records: Iterable[object] = (),
        seed: int = 0,
        hash_share: HashShare | None = None,
        key: str = "",
    ) -> None:
        super().__init__(
            StratumPool(settings, random.Random(seed), 0.0, hash_share, key), now=100.0
        )
        self.devices: dict[int, Device] = {}
        self.blocks: list[FoundBlock] = []
        self.asked: list[BlockAsked] = []
        self.looks_from: list[int] = []
        self.happens(Started(tuple(records)))

    def deliver(self, peer: int, message: object) -> None:
        if isinstance(message, ChainAsked):
            self.looks_from.append(message.height)
        elif isinstance(message, BlockAsked):
            self.asked.append(message)
        elif peer == LOCAL:
            assert isinstance(message, FoundBlock)
            self.blocks.append(message)
        else:
            self.devices[peer].hear(message)

    def node(self, message: object) -> list[Effect]:
        return self.happens(Received(LOCAL, message))

    def grow(self, height: int = 1, **fields: object) -> Template:
        """The node has a new tip."""
        found = template(height, PARENTS[height], **{"bits": EASY} | fields)
        self.node(NewTemplate(found))
        return found

    def connect(self, host: str = "") -> Device:
        number = len(self.devices) + 1
        device = self.devices[number] = Device(self, number)
        address = f"{host or f'192.0.2.{number}'}:1"
        self.happens(Connected(number, address, "stratum"))
        return device

    def join(self, user: str = "alice", password: str = "x", session: str = "") -> Device:
        device = self.connect()
        device.say(Subscribe(b"1", "minerd", session), Authorize(b"2", user, password))
        return device


class Device:
    """A miner at the other end of two wires. `heard` are the pool's messages since the last."""

    def __init__(self, bench: PoolBench, number: int) -> None:
        self._bench = bench
        self.number = number
        self._pool_wire, self.wire = PoolWire(), MinerWire("pool")
        self.heard: list[object] = []
        self.jobs: list[Notify] = []
        self.difficulty = 0.0
        self.extranonce1 = b""

    @property
    def closed(self) -> str:
        """Why the pool has closed the connection."""
        return self._bench.closed.get(self.number, "")

    def hear(self, message: object) -> None:
        data = self._pool_wire.encode(message)
        assert data, message
        self.take(data)

    def take(self, data: bytes) -> None:
        for each in self.wire.feed(data):
            self.heard.append(each)
            if isinstance(each, Notify):
                self.jobs.append(each)
            elif isinstance(each, SetDifficulty):
                self.difficulty = each.difficulty
            elif isinstance(each, Subscribed):
                self.extranonce1 = each.extranonce1

    def send(self, line: str) -> list[object]:
        """Send a line, and return the pool's messages."""
        self.heard = []
        for message in self._pool_wire.feed(line.encode() + b"\n"):
            self._bench.happens(Received(self.number, message))
        return self.heard

    def say(self, *requests: object) -> list[object]:
        return self.send("\n".join(self.wire.encode(each).decode() for each in requests))

    def leave(self) -> None:
        self._bench.happens(Disconnected(self.number, "it hung up"))

    def shares(
        self, job: Notify, admits: Callable[[int], bool], *, bits: int | None = None
    ) -> Iterator[Submit]:
        """Shares of a job whose hash as a number is admitted."""
        extranonce2 = bytes(EXTRANONCE2_BYTES)
        root = sha256d(job.coinbase1 + self.extranonce1 + extranonce2 + job.coinbase2)
        for branch in job.branches:
            root = sha256d(root + branch)
        version = struct.pack("<I", job.version | (bits or 0))
        head = version + job.parent + root + struct.pack("<II", job.timestamp, job.bits)
        for nonce in count():
            if admits(int.from_bytes(sha256d(head + struct.pack("<I", nonce)), "little")):
                yield Submit(NO_ID, "x", job.job, extranonce2, job.timestamp, nonce, bits)

    def share(self, job: Notify | None = None, *, bits: int | None = None) -> Submit:
        """A share that is no block."""
        target = Target.from_difficulty(self.difficulty)
        block = Target.from_bits(int(EASY, 16))
        return next(
            self.shares(
                job or self.jobs[-1],
                lambda rank: target.admits(rank) and not block.admits(rank),
                bits=bits,
            )
        )

    def block_share(self) -> Submit:
        """A share of the last job. On regtest it is a block too."""
        return next(self.shares(self.jobs[-1], Target.from_difficulty(self.difficulty).admits))

    def block(self, job: Notify | None = None) -> Submit:
        job = job or self.jobs[-1]
        return next(self.shares(job, Target.from_bits(job.bits).admits))
