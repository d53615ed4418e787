"""Measure what Stratum V2 costs the Bitcoin pool: a real process, sockets and a journal.

    python3 dev.py bench stratum2            all of it, about three minutes
    python3 dev.py bench stratum2 shares     one part: shares, handshake, reconnect

The node, the pool and the miners of Stratum v1 are those of `bitcoin.py`. Each result is printed
with its requirement. The miners' half of a handshake is not counted, since real miners have their
own processors. The time to connect again is that of three round trips of all miners.
"""

from __future__ import annotations

import argparse
import asyncio
import secrets
import socket
import statistics
import time
from collections.abc import Callable, Iterable
from functools import partial

import bitcoin
from bitcoin import CROWD, DIFFICULTY, SHARE_ROUNDS, SHARES_EACH, exact_seconds, names
from pool import PoolProcess, report

from nonsuch.extras.bitcoin.messages import Notify
from nonsuch.extras.bitcoin.miner.headers import Extranonce
from nonsuch.extras.bitcoin.stratum2 import messages as v2
from nonsuch.extras.bitcoin.stratum2.wires import EncryptedMinerWire
from nonsuch.live.run import open_files_max

SHARE_MINERS = 3_000
HANDSHAKES = 2_000
ROUNDS = 5

MINING_SECONDS = 5.0
"""How long the miners stay. Meanwhile the pool makes keys for their next handshakes."""

SETUP = v2.SetupConnection(v2.MINING_PROTOCOL, v2.VERSION, v2.VERSION, 0, "127.0.0.1", 0, "bench")


class Device(bitcoin.Device):
    """A miner's socket. It sends each first message after the answer to the one before.

    It does not check the pool's signature: that costs the pool nothing.
    """

    ANSWER = v2.SharesAccepted

    def __init__(self, user: str) -> None:
        self.user = user
        self.wire = EncryptedMinerWire(b"", secrets.token_bytes)
        self.shares = []
        self._say(v2.Hello())

    def call(self, port: int) -> None:
        self.socket = socket.socket()
        self.socket.connect(("127.0.0.1", port))
        self.socket.settimeout(bitcoin.SILENT_SECONDS)
        self.flush()

    def _say(self, message: v2.Message) -> None:
        self._unsent = self.wire.encode(message)

    def flush(self) -> None:
        self.socket.send(self._unsent)

    def has(self, awaited: object) -> bool:
        """Read what has come, and prepare the answer. Returns whether this kind is among it."""
        messages = self.wire.feed(self.hear())
        for message in messages:
            self._take(message)
        return awaited in map(type, messages)

    def _take(self, message: object) -> None:
        match message:
            case v2.KeyShown():
                self._say(SETUP)
            case v2.SetupAccepted():
                self._say(v2.OpenExtended(1, self.user, 0, b"\xff" * 32, 6))
            case v2.ExtendedOpened():
                self._channel = message.channel
                self.part = Extranonce(message.extranonce_prefix, message.extranonce_size)
            case v2.ExtendedJob():
                self._future = message
            case v2.SetNewPrevHash(parent=parent, bits=bits, timestamp=timestamp):
                job = self._future
                parts = job.coinbase1, job.coinbase2, job.branches, job.version
                self.job = Notify(str(job.job), parent, *parts, bits, timestamp)
            case v2.SetupRefused() | v2.OpenRefused() | v2.ShareRefused():
                raise SystemExit(f"the pool has refused {self.user}: {message.code}")

    def share(self, extranonce2: bytes, timestamp: int, nonce: int) -> bytes:
        chosen = int(self.job.job), nonce, timestamp, self.job.version, extranonce2
        return self.wire.encode(v2.ExtendedShare(self._channel, nonce, *chosen))


def connect(port: int, devices: list[Device]) -> float:
    """Connect all devices until each has a job. Returns the time of their three round trips.

    Real miners have their own processors, so the devices decrypt between two round trips.
    """
    seconds = _round_trip(devices, partial(Device.call, port=port))
    for awaited in (v2.KeyShown, v2.SetupAccepted):
        assert all(device.has(awaited) for device in devices)
        seconds += _round_trip(devices, Device.flush)
    assert all(device.has(v2.SetNewPrevHash) for device in devices)
    return seconds


def _round_trip(devices: list[Device], send: Callable[[Device], None]) -> float:
    """Let each device send. Returns the time until all have an answer."""
    began = time.perf_counter()
    for device in devices:
        send(device)
    for device in devices:
        device.socket.recv(1, socket.MSG_PEEK)
    return time.perf_counter() - began


def hang_up(devices: Iterable[bitcoin.Device]) -> None:
    for device in devices:
        device.socket.close()
    time.sleep(1)


def each_of(values: Iterable[float], form: str) -> str:
    return "of " + ", ".join(format(each, form) for each in values)


# The parts.


def shares(running: PoolProcess) -> None:
    """The pool's processor time for a share. Both versions take turns at one pool."""
    old = bitcoin.connect(running.port, names(SHARE_MINERS), f"fd={DIFFICULTY}")
    new = [Device(f"v2.{user}") for user in names(SHARE_MINERS)]
    connect(running.port, new)
    for device in (*old, *new):
        device.search(SHARES_EACH * SHARE_ROUNDS)
    costs: tuple[list[float], ...] = [], []
    for _ in range(SHARE_ROUNDS):
        for devices, found in zip((old, new), costs, strict=True):
            found.append(1e6 / bitcoin.share_rate(running, devices))
    for name, found in zip(("v1", "V2"), costs, strict=True):
        report(
            f"a share of Stratum {name}",
            f"{statistics.median(found):.0f} µs",
            each_of(found, ".0f"),
        )
    ratios = [after / before for before, after in zip(*costs, strict=True)]
    report(
        "V2 compared with v1",
        f"{statistics.median(ratios):.2f}",
        f"≤ 1.4; {each_of(ratios, '.2f')}",
    )


def handshake(running: PoolProcess) -> None:
    """The pool's processor time for a handshake, with the begin and the end of its connection."""
    costs = []
    for _ in range(ROUNDS):
        devices = [Device(user) for user in names(HANDSHAKES)]
        spent = exact_seconds(running)
        _round_trip(devices, partial(Device.call, port=running.port))
        hang_up(devices)
        costs.append(1000 * (exact_seconds(running) - spent) / HANDSHAKES)
    report(
        "a handshake", f"{statistics.median(costs):.2f} ms", f"≤ 0.5 ms; {each_of(costs, '.2f')}"
    )


def reconnect(running: PoolProcess) -> None:
    """How long 10,000 miners need to connect again, all at once, until each has a job."""
    times, spent = [], []
    for _ in range(1 + ROUNDS):
        devices = [Device(user) for user in names(CROWD)]
        before = exact_seconds(running)
        times.append(connect(running.port, devices))
        spent.append(exact_seconds(running) - before)
        time.sleep(MINING_SECONDS)
        hang_up(devices)
    first, *times = times
    report("10,000 miners connect to a new pool", f"{first:.2f} s", "")
    wanted = f"≤ 5 s; {each_of(times, '.2f')}; processor time {statistics.median(spent):.2f} s"
    report("they connect again", f"{statistics.median(times):.2f} s", wanted)


PARTS = {"shares": shares, "handshake": handshake, "reconnect": reconnect}


async def measure(part: Callable[[PoolProcess], None]) -> None:
    async with bitcoin.served(bitcoin.HardNode()) as port:
        start = partial(bitcoin.ours, node_port=port, options=("--difficulty", str(DIFFICULTY)))
        async with bitcoin.started(start) as running:
            await asyncio.to_thread(part, running)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("parts", nargs="*", choices=[[], *PARTS], help="default: all")
    open_files_max(CROWD + 100)
    for name in parser.parse_args().parts or PARTS:
        print(f"{name}: {PARTS[name].__doc__.splitlines()[0]}")
        asyncio.run(measure(PARTS[name]))


if __name__ == "__main__":
    main()
