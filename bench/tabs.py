"""Measure what pages that mine cost the server of a dashboard: thirty devices with eight workers.

    python3 dev.py bench tabs

The server is a process of its own. The pages are connections of this process, and send what the
page of a browser sends, at the pace of a device. They do not search: the shares of the few shards
that are leased here, again and again, were computed before. So the server hashes and passes on as
much as in a class of thirty, and the measured time is its own.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import subprocess
import sys
import time
from collections import deque
from collections.abc import Iterable
from pathlib import Path

import msgspec

from nonsuch.live.driver import Node
from nonsuch.live.tcp import Address, Listener
from nonsuch.networks.pool import messages
from nonsuch.networks.pool.web.browser_miners import PoolMining
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.node import Effect, Event, Received, Send
from nonsuch.search.searcher import search
from nonsuch.web.api import Dashboard
from nonsuch.web.feed import Feed
from nonsuch.web.fleet import Fleet
from nonsuch.web.listener import listen
from nonsuch.web.mining.messages import BrowserTask
from nonsuch.web.picture import Picture
from nonsuch.web.rows import About
from nonsuch.web.server import serve_on
from nonsuch.work.goals import Shares
from nonsuch.work.presets import plain
from nonsuch.work.shares import share_limit

HOST = "127.0.0.1"
PAGES = 30
WORKERS = 8
RATE = 5_000_000
"""Hashes a second of one worker: a laptop of some years."""

LEASE_SECONDS = 3
REPORT_SECONDS = 0.5
WARM_SECONDS = 15.0
MEASURED_SECONDS = 20.0

PUZZLE = plain(b"a job for a class of thirty")
COUNT = RATE * LEASE_SECONDS
SHARDS = [range(start, start + COUNT) for start in range(10**9, 10**9 + 4 * COUNT, COUNT)]
LINE = "  {:58}{:>16}   {}"


def report(what: str, measured: str, wanted: str = "") -> None:
    print(LINE.format(what, measured, wanted), flush=True)


class Endless:
    """The core of a pool that leases the same shards again and again, and believes all results."""

    def __init__(self) -> None:
        self.results = 0
        self._number = 0
        self._held: dict[int, int] = {}

    def handle(self, event: Event, _now: float) -> list[Effect]:
        if not isinstance(event, Received):
            return []
        match event.message:
            case messages.Hello():
                return [Send(event.peer, messages.Welcome(1.0))]
            case messages.Capacity(slots=slots):
                more = 2 * slots - self._held.get(event.peer, 0)
                self._held[event.peer] = 2 * slots
                return [Send(event.peer, self._lease()) for _ in range(more)]
            case messages.Result():
                self.results += 1
                return [Send(event.peer, self._lease())]
        return []

    def _lease(self) -> messages.Lease:
        self._number += 1
        shard = SHARDS[self._number % len(SHARDS)]
        puzzle = messages.PuzzleForm.of(PUZZLE)
        bits = share_limit(COUNT).bits
        return messages.Lease(self._number, "job", shard.start, COUNT, bits, None, puzzle)

    def deadline(self) -> None:
        return None


class Page:
    """What a page sends and hears, without a search."""

    def __init__(self, port: int, shares: list[int]) -> None:
        self._port = port
        self._shares = shares
        self._tasks: asyncio.Queue[BrowserTask] = asyncio.Queue()
        self._news: deque[dict[str, object]] = deque()
        self.posts = 0

    async def run(self) -> None:
        self._reader, self._writer = await asyncio.open_connection(HOST, self._port)
        visit = await self._post("/api/mining", {"slots": WORKERS})
        path = f"/api/mining/{json.loads(visit)['tab']}"
        workers = (self._work() for _ in range(WORKERS))
        await asyncio.gather(self._listen(path), self._tell(path), *workers)

    async def _post(self, path: str, body: object) -> bytes:
        data = msgspec.json.encode(body)
        head = (
            f"POST {path} HTTP/1.1\r\nHost: {HOST}:{self._port}\r\nX-Nonsuch: 1\r\n"
            f"Content-Type: application/json\r\nContent-Length: {len(data)}\r\n\r\n"
        )
        self._writer.write(head.encode() + data)
        answer = (await self._reader.readuntil(b"\r\n\r\n")).decode().lower()
        length = answer.partition("content-length: ")[2].partition("\r\n")[0]
        return await self._reader.readexactly(int(length or 0))

    async def _listen(self, path: str) -> None:
        reader, writer = await asyncio.open_connection(HOST, self._port, limit=2**20)
        writer.write(f"GET {path} HTTP/1.1\r\nHost: {HOST}:{self._port}\r\n\r\n".encode())
        while line := await reader.readline():
            if line.startswith(b'data: {"task"'):
                self._tasks.put_nowait(msgspec.json.decode(line[6:], type=BrowserTask))

    async def _work(self) -> None:
        while True:
            task = await self._tasks.get()
            seconds = sum(portion.count for portion in task.portions) / RATE
            await asyncio.sleep(seconds)
            found = list(self._found(task))
            done = {"task": task.task, "found": found, "done": True, "seconds": seconds}
            self._news.append(done)

    def _found(self, task: BrowserTask) -> Iterable[tuple[int, int]]:
        for index, portion in enumerate(task.portions):
            start = int(portion.first)
            for nonce in self._shares:
                if start <= nonce < start + portion.count:
                    yield index, nonce - start

    async def _tell(self, path: str) -> None:
        while True:
            await asyncio.sleep(REPORT_SECONDS)
            tasks = [self._news.popleft() for _ in range(len(self._news))]
            self.posts += 1
            await self._post(path, {"slots": WORKERS, "tasks": tasks})


# The measured process.


async def run_server(pool_port: int) -> None:
    """Print the port of a dashboard whose pages mine for the pool at this port."""
    about = About("pool")
    feed = Feed(Picture(about))
    pool = Address(HOST, pool_port, lambda: PoolWire(accepts_puzzles=True))
    mining = PoolMining(pool, observe=feed.observe)
    serving = await serve_on(Dashboard(feed, Fleet(about), mining=mining), listen("127.0.0.1", 0))
    print(serving.port, flush=True)
    await asyncio.Event().wait()


def processor_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


async def measure(pages: int, seconds: float) -> None:
    limit = share_limit(COUNT)
    shares = [nonce for shard in SHARDS for nonce in search(PUZZLE, shard, Shares(limit)).shares]
    core, ready = Endless(), asyncio.Event()
    listener = Listener(HOST, 0, lambda: PoolWire(accepts_puzzles=False))
    node = Node(core, listeners=[listener], ready=lambda _: ready.set())
    running = asyncio.ensure_future(node.run())
    await ready.wait()
    command = (sys.executable, __file__, "--serve", str(node.addresses[0][1]))
    server = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
    try:
        assert server.stdout is not None
        port = int(await asyncio.to_thread(server.stdout.readline))
        all_pages = [Page(port, shares) for _ in range(pages)]
        mining = [asyncio.ensure_future(page.run()) for page in all_pages]
        await asyncio.sleep(WARM_SECONDS)
        spent, began, results = processor_seconds(server.pid), time.monotonic(), core.results
        posts = sum(page.posts for page in all_pages)
        await asyncio.sleep(seconds)
        took = time.monotonic() - began
        share = (processor_seconds(server.pid) - spent) / took
        report(f"{pages} pages with {WORKERS} workers: share of one processor", f"{share:.1%}")
        report("shards per second", f"{(core.results - results) / took:.0f}")
        report("reports per second", f"{(sum(p.posts for p in all_pages) - posts) / took:.0f}")
        status = Path(f"/proc/{server.pid}/status").read_text().splitlines()
        known = dict(line.split(":", 1) for line in status)
        report("memory of the server", f"{int(known['VmRSS'].split()[0]) / 1024:.0f} MB")
        report("threads of the server", known["Threads"].strip())
        for page in mining:
            page.cancel()
        await asyncio.gather(*mining, return_exceptions=True)
    finally:
        server.kill()
        server.wait()
        node.stop()
        await running


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--serve", type=int, help=argparse.SUPPRESS)
    parser.add_argument("--pages", type=int, default=PAGES)
    parser.add_argument("--seconds", type=float, default=MEASURED_SECONDS)
    chosen = parser.parse_args()
    if chosen.serve:
        asyncio.run(run_server(chosen.serve))
    else:
        asyncio.run(measure(chosen.pages, chosen.seconds))


if __name__ == "__main__":
    main()
