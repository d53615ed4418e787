"""Measure what a watched dashboard costs a pool on this machine: two hundred clients.

    python3 dev.py bench web

The pool, its miners and its dashboard are started as `nonsuch up` starts them, and work at full
speed. The dashboard gets more facts than a pool of this size has, so that it sends changes as often
as it may: twenty times a second. The hash rate without clients is compared with the rate with two
hundred clients, in turn.

The clients read and count messages. They are one process on the same machine, so they take
processor time that real browsers would take elsewhere. Their share is measured too; the rest of the
loss is what the dashboard itself costs the pool.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import random
import resource
import selectors
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from nonsuch.fleets.localhost import LocalHost
from nonsuch.networks.pool.facts import Progressed
from nonsuch.networks.pool.fleets.processes import PoolProcesses
from nonsuch.web import server
from nonsuch.web.feed import Feed
from nonsuch.web.listener import listen
from nonsuch.web.observations import Observation, observed_fact

CLIENTS = 200
WARM_SECONDS = 3.0
MEASURED_SECONDS = 15.0
ROUNDS = 5

CHANGE_SECONDS = 0.02
"""Changes come more often than the feed reports them."""

FIRST_PORT = 23_400
LAST_NONCE = 2**62
RECEIVED_BYTES = 2**18
LINE = "  {:58}{:>16}   {}"


class Shard(NamedTuple):
    """A miner has finished a shard of `nonces` nonces at `at`, in Unix seconds."""

    miner: str
    at: float
    nonces: int


class Measured(NamedTuple):
    """Hashes per second, shares of one processor, and messages per second to each client."""

    rate: float
    server: float
    clients: float
    messages: float


def report(what: str, measured: str, wanted: str = "") -> None:
    print(LINE.format(what, measured, wanted), flush=True)


# The clients' process.


def watch(port: int, clients: int, seconds: float) -> None:
    """Read `clients` streams. Print the messages per second of each, and the processor time."""
    selector = selectors.DefaultSelector()
    ask = f"GET /api/stream HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\n\r\n".encode()
    for _ in range(clients):
        connection = socket.create_connection(("127.0.0.1", port))
        connection.sendall(ask)
        selector.register(connection, selectors.EVENT_READ, connection)
    read(selector, WARM_SECONDS)
    before, began = resource.getrusage(resource.RUSAGE_SELF), time.monotonic()
    count = read(selector, seconds)
    after, took = resource.getrusage(resource.RUSAGE_SELF), time.monotonic() - began
    spent = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    print(json.dumps([count / clients / took, spent / took]), flush=True)
    read(selector, 1.0)  # Until the other process has ended its measurement.


def read(selector: selectors.BaseSelector, seconds: float) -> int:
    """Read for this time, and return the number of messages."""
    count = 0
    end = time.monotonic() + seconds
    while (left := end - time.monotonic()) > 0:
        for key, _ in selector.select(left):
            data = key.data.recv(RECEIVED_BYTES)
            if not data:
                raise SystemExit("a stream has ended")
            count += data.count(b"data: ")
    return count


# The process of the pool and its dashboard. Each miner is another process.


async def serve(miners: int, folder: Path) -> None:
    """Print the dashboard's port, and then each finished shard."""
    host = LocalHost(folder, FIRST_PORT, threads=1, control=False, rng=random.Random())
    fleet = PoolProcesses(miners, host, recordings=folder, traffic=False, hear=print_shard)
    serving = await server.serve_on(server.Dashboard(fleet.feed, fleet), listen("127.0.0.1", 0))
    print(serving.port, flush=True)
    over = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, over.set)
    await fleet.start()
    await fleet.submit("a job without an end", LAST_NONCE)
    beside = [asyncio.ensure_future(each) for each in (fleet.run(), change(fleet.feed))]
    await over.wait()
    for task in beside:
        task.cancel()
    await serving.close()
    await fleet.close()


def print_shard(observation: Observation) -> None:
    values = observation.values
    match values.get("start"), values.get("stop"):
        case int(start), int(stop) if observation.fact == "worked":
            print(json.dumps([observation.node, observation.at, stop - start]), flush=True)


async def change(feed: Feed) -> None:
    """Report new progress of a job every `CHANGE_SECONDS`."""
    jobs = feed.picture.whole()["jobs"]
    done = LAST_NONCE
    while True:
        await asyncio.sleep(CHANGE_SECONDS)
        for name in list(jobs):
            done += 1
            told = Progressed(name, done, 2 * LAST_NONCE, 0.0, 1, None)
            feed.observe(observed_fact(told, "client", time.time()))


class Pool:
    """The process of `serve`, as the benchmark sees it."""

    def __init__(self, folder: Path, miners: int) -> None:
        command = (sys.executable, __file__, "--serve", str(miners), str(folder))
        self._process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        assert self._process.stdout is not None
        self._lines = self._process.stdout
        self.port = int(self._lines.readline())
        self._shards: list[Shard] = []
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        for line in self._lines:
            self._shards.append(Shard(*json.loads(line)))

    def wait_until_all_work(self, miners: int) -> None:
        """Wait until every miner has finished some shards, and so knows its speed."""
        while len({shard.miner for shard in self._shards[8 * miners :]}) < miners:
            if self._process.poll() is not None:
                raise SystemExit("the pool has ended")
            time.sleep(0.1)

    def rate(self, begin: float, end: float) -> float:
        """Hashes per second between two times, measured for each miner from the end of a shard."""
        total = 0.0
        for miner in {shard.miner for shard in self._shards}:
            own = [each for each in self._shards if each.miner == miner]
            first, *others = [each for each in own if begin <= each.at <= end]
            total += sum(each.nonces for each in others) / (others[-1].at - first.at)
        return total

    def processor_seconds(self) -> float:
        """The processor time of the dashboard's process."""
        stat = Path(f"/proc/{self._process.pid}/stat").read_text()
        fields = stat.rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def stop(self) -> None:
        self._process.terminate()
        self._process.wait()


def measure(pool: Pool, clients: int, seconds: float) -> Measured:
    """Measure for `seconds`, with `clients` clients."""
    watcher = None
    if clients:
        arguments = ("--watch", str(pool.port), str(clients), "--seconds", str(seconds))
        watcher = subprocess.Popen([sys.executable, __file__, *arguments], stdout=subprocess.PIPE)
    # Until then all clients are connected. They read a second longer than needed.
    time.sleep(WARM_SECONDS + 1.0)
    spent, began, begin = pool.processor_seconds(), time.monotonic(), time.time()
    time.sleep(seconds)
    share = (pool.processor_seconds() - spent) / (time.monotonic() - began)
    rate = pool.rate(begin, time.time())
    messages, taken = (0.0, 0.0) if watcher is None else json.loads(watcher.communicate()[0])
    return Measured(rate, share, taken, messages)


def rounds(pool: Pool, clients: int, count: int, seconds: float) -> list[list[Measured]]:
    """Measure without and with the clients, in alternating order."""
    measured: list[list[Measured]] = [[], []]
    for number in range(count):
        for some in (True, False) if number % 2 else (False, True):
            measured[some].append(measure(pool, clients if some else 0, seconds))
        without, with_all = (each[-1].rate for each in measured)
        report(f"round {number + 1}", f"{without:,.0f}", f"with all clients {with_all:,.0f}")
    return measured


def tell(clients: int, nobody: list[Measured], everybody: list[Measured]) -> None:
    processors = len(os.sched_getaffinity(0))

    def middle(values: Callable[[Measured, Measured], float]) -> float:
        return statistics.median(map(values, nobody, everybody))

    loss = middle(lambda none, some: 1 - some.rate / none.rate)
    theirs = middle(lambda _, some: some.clients) / processors
    ours = middle(lambda none, some: some.server - none.server) / processors
    messages = middle(lambda _, some: some.messages)
    report(f"messages per second to each of {clients} clients", f"{messages:.1f}", "20")
    report("hashes per second without clients", f"{middle(lambda none, _: none.rate):,.0f}")
    report("… with all clients", f"{middle(lambda _, some: some.rate):,.0f}")
    report("loss of the pool, median of all rounds", f"{loss:.1%}")
    report(f"clients' share of {processors} processors", f"{theirs:.1%}")
    report("dashboard's share, for serving the clients", f"{ours:.1%}")
    report("loss without the clients' share", f"{loss - theirs:.1%}", "10 %")


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--watch", nargs=2, type=int, help=argparse.SUPPRESS)
    parser.add_argument("--serve", nargs=2, help=argparse.SUPPRESS)
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--seconds", type=float, default=MEASURED_SECONDS)
    parser.add_argument("--clients", type=int, default=CLIENTS)
    chosen = parser.parse_args()
    if chosen.watch:
        port, clients = chosen.watch
        return watch(port, clients, chosen.seconds)
    if chosen.serve:
        miners, folder = chosen.serve
        return asyncio.run(serve(int(miners), Path(folder)))
    miners = len(os.sched_getaffinity(0))
    with tempfile.TemporaryDirectory() as name:
        pool = Pool(Path(name), miners)
        try:
            pool.wait_until_all_work(miners)
            tell(chosen.clients, *rounds(pool, chosen.clients, chosen.rounds, chosen.seconds))
        finally:
            pool.stop()


if __name__ == "__main__":
    main()
