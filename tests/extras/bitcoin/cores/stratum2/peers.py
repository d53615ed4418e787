"""What speaks Stratum V2 to a pool that is moved by hand: any client, and a model of a Bitaxe."""

from __future__ import annotations

import hashlib
import json
import random
import struct
from collections.abc import Callable
from itertools import count
from pathlib import Path

from nonsuch.extras.bitcoin.stratum2 import messages as v2
from nonsuch.extras.bitcoin.stratum2.noise import Initiator, Responder, new_pair, public_key
from nonsuch.extras.bitcoin.stratum2.wires import EitherPoolWire, EncryptedMinerWire
from nonsuch.node import Connected, Disconnected, Received
from tests.extras.bitcoin.cores.devices import PoolBench

DATA = json.loads((Path(__file__).parents[4] / "data" / "stratum2.json").read_text("utf-8"))

SECRET = bytes(range(1, 33))
KEY = public_key(SECRET)
RANDOM = random.Random(2).randbytes
RESPONDER = Responder(SECRET, RANDOM)

ANY_TARGET = b"\xff" * 32
SETUP = v2.SetupConnection(0, 2, 2, 4, "pool", 3333, "SRI", "Translator Proxy")
DIFFICULTY_ONE = 0xFFFF << 208


def hashed(data: bytes) -> bytes:
    return hashlib.sha256(hashlib.sha256(data).digest()).digest()


def root_of(coinbase: bytes, path) -> bytes:
    """Section 5.3.16 of the specification."""
    root = hashed(coinbase)
    for branch in path:
        root = hashed(root + branch)
    return root


def rank_of(version: int, parent: bytes, root: bytes, timestamp: int, bits: int, nonce: int) -> int:
    header = struct.pack("<I32s32sIII", version, parent, root, timestamp, bits, nonce)
    return int.from_bytes(hashed(header), "little")


def block_target(bits: int) -> int:
    return (bits & 0xFFFFFF) << 8 * ((bits >> 24) - 3)


class Connection:
    """The pool's wire for one caller."""

    def __init__(self, bench: PoolBench) -> None:
        self.bench, self.number = bench, len(bench.devices) + 1
        self._pool_wire = EitherPoolWire(RESPONDER)
        bench.devices[self.number] = self
        bench.happens(Connected(self.number, f"192.0.2.{self.number}:1", "stratum"))

    @property
    def closed(self) -> str:
        return self.bench.closed.get(self.number, "")

    def hear(self, message: object) -> None:
        data = self._pool_wire.encode(message)
        assert data, message
        self.take(data)

    def take(self, data: bytes) -> None:
        raise NotImplementedError

    def send(self, data: bytes) -> None:
        for message in self._pool_wire.feed(data):
            self.bench.happens(Received(self.number, message))

    def leave(self) -> None:
        self.bench.happens(Disconnected(self.number, "it hung up"))


class Client(Connection):
    """A proxy with any number of channels. `heard` are all messages of the pool."""

    def __init__(self, bench: PoolBench, setup: v2.SetupConnection | None = SETUP) -> None:
        super().__init__(bench)
        self.wire = EncryptedMinerWire(KEY, RANDOM)
        self.heard: list[object] = []
        (shown,) = self.say(v2.Hello())
        assert shown.is_signed
        if setup is not None:
            self.say(setup)

    def take(self, data: bytes) -> None:
        self.heard += self.wire.feed(data)

    def say(self, message: object) -> list[object]:
        """Send a message, and return the pool's messages."""
        before = len(self.heard)
        self.send(self.wire.encode(message))
        return self.heard[before:]

    def open(self, user: str = "alice", rate: float = 0.0, target: bytes = ANY_TARGET, size=6):
        """The answer to a request for a channel; without a `size`, for a standard one."""
        fields = len(self.heard), user, rate, target
        request = v2.OpenStandard(*fields) if size is None else v2.OpenExtended(*fields, size)
        answer = self.say(request)[0]
        assert answer.request == request.request
        return answer

    def last(self, channel: int, *kinds: type):
        return [each for each in self.heard if type(each) in kinds and each.channel == channel][-1]

    def target(self, channel: int) -> int:
        told = self.last(channel, v2.SetTarget, v2.ExtendedOpened, v2.StandardOpened)
        return int.from_bytes(told.target, "little")

    def difficulty(self, channel: int) -> float:
        return DIFFICULTY_ONE / self.target(channel)

    def share(
        self,
        channel: int,
        admits: Callable[[int], bool] | None = None,
        *,
        rolled: int = 0,
        first: int = 0,
    ) -> v2.Share:
        """A share of the channel's last job. Without `admits` it counts, and is no block."""
        job = self.last(channel, v2.ExtendedJob, v2.StandardJob)
        tip, target = self.last(channel, v2.SetNewPrevHash), self.target(channel)
        admits = admits or (lambda rank: block_target(tip.bits) < rank <= target)
        version, timestamp = job.version ^ rolled, job.timestamp or tip.timestamp
        if isinstance(job, v2.StandardJob):
            kind, root, rest = v2.StandardShare, job.merkle_root, ()
        else:
            prefix = self.last(channel, v2.ExtendedOpened).extranonce_prefix
            kind, rest = v2.ExtendedShare, (b"12345678",)
            root = root_of(job.coinbase1 + prefix + rest[0] + job.coinbase2, job.branches)
        header = version, tip.parent, root, timestamp, tip.bits
        nonce = next(each for each in count(first) if admits(rank_of(*header, each)))
        return kind(channel, len(self.heard), job.job, nonce, timestamp, version, *rest)

    def block(self, channel: int) -> v2.Share:
        target = block_target(self.last(channel, v2.SetNewPrevHash).bits)
        return self.share(channel, lambda rank: rank <= target)


class Bitaxe(Connection):
    """ESP-Miner 2.14, as its source describes it, with a reader of frames of its own.

    It names 1 TH/s, needs six bytes of extranonce, and takes payloads of 2,048 bytes. The frame
    after a request must be the answer. It ignores the numbers of channels, and a job with the
    number of one of the last 16. It sets the version bits of BIP 320, and never clears one. It
    computes its difficulty in floating point, and rounds it down.
    """

    def __init__(self, bench: PoolBench, user: str, *, is_extended: bool = True) -> None:
        super().__init__(bench)
        self._is_extended = is_extended
        self._data = self._prefix = b""
        self._futures: dict[int, tuple] = {}
        self._known: list[int] = []
        self.work: tuple = ()
        self.accepted, self.refused = 0, []
        initiator = Initiator(*new_pair(RANDOM))
        self.send(initiator.hello)
        assert len(self._data) == 234
        shown, self._writing, self._reading = initiator.finish(self._data, KEY)
        assert shown.is_signed
        self._data = b""
        flags = struct.pack("<BHHI", 0, 2, 2, not is_extended)
        self._frame(0x00, flags + b"\4pool\x05\x0d\6bitaxe\6BM1370\0\0")
        assert self._next() == (0x01, struct.pack("<HI", 2, 0))
        self._open(user.encode())

    def take(self, data: bytes) -> None:
        self._data += data

    def _frame(self, kind: int, payload: bytes, extension: int = 0) -> None:
        header = struct.pack("<HB", extension, kind) + len(payload).to_bytes(3, "little")
        self.send(self._writing.encrypt(header) + self._writing.encrypt(payload))

    def _next(self) -> tuple[int, bytes]:
        header = self._reading.decrypt(self._data[:22])
        size = int.from_bytes(header[3:], "little")
        assert size <= 2048
        payload, self._data = self._data[22 : 38 + size], self._data[38 + size :]
        return header[2], self._reading.decrypt(payload)

    def _open(self, user: bytes) -> None:
        asked = struct.pack("<IB", 1, len(user)) + user + struct.pack("<f", 1e12) + ANY_TARGET
        if self._is_extended:
            self._frame(0x13, asked + struct.pack("<H", 6))
        else:
            self._frame(0x10, asked)
        kind, answer = self._next()
        assert kind == (0x14 if self._is_extended else 0x11), answer
        self._channel = answer[4:8]
        self._set_target(answer[8:40])
        if self._is_extended:
            self._size, self._prefix = answer[40], answer[43 : 43 + answer[42]]
            assert self._size >= 6

    def _set_target(self, target: bytes) -> None:
        self.target = int.from_bytes(target, "little")
        self.difficulty = max(1, int(float(DIFFICULTY_ONE) / float(self.target)))

    def read(self) -> None:
        """Follow all that the pool has sent."""
        while self._data:
            kind, payload = self._next()
            if kind in (0x15, 0x1F):
                self._on_job(payload)
            elif kind == 0x20:
                job, self._parent, timestamp, self._bits = struct.unpack("<I32sII", payload[4:])
                self._begin(*self._futures.pop(job), timestamp)
            elif kind == 0x21:
                self._set_target(payload[4:])
            elif kind == 0x1C:
                self.accepted += int.from_bytes(payload[8:12], "little")
            elif kind == 0x1D:
                self.refused.append(payload[9:].decode())

    def _on_job(self, payload: bytes) -> None:
        job, at = int.from_bytes(payload[4:8], "little"), 9 + 4 * payload[8]
        version, rest = int.from_bytes(payload[at : at + 4], "little"), payload[at + 4 :]
        root = rest
        if self._is_extended:
            path = [rest[2 + 32 * each : 34 + 32 * each] for each in range(rest[1])]
            rest = rest[2 + 32 * len(path) :]
            size = int.from_bytes(rest[:2], "little")
            coinbase = rest[2 : 2 + size] + self._prefix + bytes(self._size) + rest[4 + size :]
            root = root_of(coinbase, path)
        if timestamp := int.from_bytes(payload[9:at], "little"):
            self._begin(job, version, root, timestamp)
        else:
            self._futures[job] = job, version, root

    def _begin(self, job: int, version: int, root: bytes, timestamp: int) -> None:
        if job not in self._known[-16:]:
            self._known.append(job)
            self.work = job, (version | 0x0AAAA000, self._parent, root, timestamp, self._bits)

    def finds_block(self) -> None:
        """Send a block of the present job."""
        self.read()
        job, header = self.work
        nonce = next(each for each in count() if rank_of(*header, each) <= block_target(self._bits))
        share = self._channel + struct.pack("<5I", self.accepted, job, nonce, header[3], header[0])
        if self._is_extended:
            self._frame(0x1B, share + bytes([self._size]) + bytes(self._size), 0x8000)
        else:
            self._frame(0x1A, share, 0x8000)
        self.read()
