"""The miner as people run it, at a small pool that this test plays with hashlib alone."""

from __future__ import annotations

import json
import signal
import socket
import struct
from collections.abc import Iterator
from hashlib import sha256
from pathlib import Path

import pytest

from nonsuch.extras.bitcoin.messages import (
    Accepted,
    Authorize,
    Code,
    Configure,
    Configured,
    Notify,
    Refused,
    SetDifficulty,
    Submit,
    Subscribe,
    Subscribed,
)
from nonsuch.extras.bitcoin.stratum import MinerWire, PoolWire
from nonsuch.search.cpu.backends import shares_words
from tests.processes.conftest import EVENT_SECONDS, Network, Process

pytestmark = pytest.mark.without_llvmlite

KNOWN = json.loads((Path(__file__).parents[3] / "data" / "bitcoin_stratum.json").read_text("utf-8"))
FIELDS = KNOWN["share"]["notify"]
USER = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080.pc"
FIRST = bytes.fromhex("0a0b0c0d")
MASK = 0x1FFFE000
DIFFICULTY = 2.0**-14
"""A quarter of a million hashes."""


def sha256d(data: bytes) -> bytes:
    return sha256(sha256(data).digest()).digest()


class SmallPool:
    """One connection of one miner."""

    def __init__(self) -> None:
        self.server = socket.create_server(("127.0.0.1", 0))
        self.server.settimeout(EVENT_SECONDS)
        self.address = f"127.0.0.1:{self.server.getsockname()[1]}"
        self.wire = PoolWire()

    def greet(self, *, knows_user: bool = True) -> None:
        """Let a miner in, up to its authorization."""
        self.client, _ = self.server.accept()
        self.client.settimeout(EVENT_SECONDS)
        self.messages = self._read()
        subscribe = next(self.messages)
        self.rolls = isinstance(subscribe, Configure)
        if self.rolls:
            self.say(Configured(subscribe.id, {"version-rolling": True}, MASK))
            subscribe = next(self.messages)
        assert isinstance(subscribe, Subscribe)
        self.say(Subscribed(subscribe.id, "s", FIRST, 4))
        authorize = next(self.messages)
        assert isinstance(authorize, Authorize)
        assert authorize.user == USER
        known = Accepted(authorize.id), SetDifficulty(DIFFICULTY)
        for answer in known if knows_user else (Refused(authorize.id, 24, "who?"),):
            self.say(answer)

    def say(self, message: object) -> None:
        self.client.sendall(self.wire.encode(message))

    def _read(self) -> Iterator[object]:
        while data := self.client.recv(4096):
            yield from self.wire.feed(data)

    def shares(self) -> Iterator[Submit]:
        return (each for each in self.messages if isinstance(each, Submit))

    def close(self) -> None:
        self.client.close()
        self.server.close()


def job(name: str) -> Notify:
    """The known job, read from its line."""
    texts = [FIELDS[each] for each in ("prevhash", "coinb1", "coinb2", "branches")]
    numbers = [FIELDS[each] for each in ("version", "nbits", "ntime")]
    line = {"id": None, "method": "mining.notify", "params": [name, *texts, *numbers, True]}
    (found,) = MinerWire("pool").feed(json.dumps(line).encode() + b"\n")
    assert isinstance(found, Notify)
    return found


def difficulty_of(share: Submit, job: Notify) -> float:
    """Put the header together as a pool does, and hash it."""
    root = sha256d(job.coinbase1 + FIRST + share.extranonce2 + job.coinbase2)
    for branch in job.branches:
        root = sha256d(root + branch)
    bits = share.version_bits
    version = job.version if bits is None else job.version & ~MASK | bits & MASK  # BIP 310
    numbers = struct.pack("<III", share.timestamp, job.bits, share.nonce)
    header = struct.pack("<I", version) + job.parent + root + numbers
    return (0xFFFF << 208) / int.from_bytes(sha256d(header), "little")


@pytest.fixture
def pool() -> Iterator[SmallPool]:
    made = SmallPool()
    yield made
    made.close()


def start(network: Network, pool: SmallPool, *more: str) -> Process:
    options = ("--user", USER, "--threads", "1", "--json", *more)
    return network.start("bitcoin", "miner", f"stratum+tcp://{pool.address}", *options)


def test_a_pool_gets_valid_shares_of_each_job(network: Network, pool: SmallPool) -> None:
    miner = start(network, pool)
    pool.greet()
    assert pool.rolls == shares_words()
    seen = set()
    for name in ("a", "b"):
        one = job(name)
        pool.say(one)
        shares = (each for each in pool.shares() if each.job == name)
        for _, share in zip(range(3), shares, strict=False):
            assert difficulty_of(share, one) >= DIFFICULTY
            assert (share.version_bits is not None) == pool.rolls
            seen.add((share.extranonce2, share.timestamp, share.nonce, share.version_bits))
            pool.say(Accepted(share.id))
            miner.wait_for("share accepted", job=name)
    assert len(seen) == 6
    share = next(pool.shares())
    pool.say(Refused(share.id, Code.STALE, "Job not found"))
    miner.wait_for("share refused", reason="Job not found")
    miner.signal(signal.SIGINT)
    assert miner.wait() == 0, miner.errors


def test_a_pool_that_does_not_know_the_user_ends_the_miner(
    network: Network, pool: SmallPool
) -> None:
    miner = start(network, pool, "--no-version-rolling")
    pool.greet(knows_user=False)
    assert not pool.rolls
    assert miner.wait() == 2
    assert f"{USER!r}; check --user and --password: who?" in miner.errors
