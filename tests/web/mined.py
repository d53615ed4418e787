"""A real pool, and pages that mine for it without a browser: they hash in Python."""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager, suppress

import msgspec
from msgspec.structs import replace

from nonsuch.live.driver import Node
from nonsuch.live.tcp import Address, Listener
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import PuzzleForm
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.networks.pool.submitting.requests import wait_for_answer
from nonsuch.networks.pool.web.actions import job_for
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.search.searcher import search
from nonsuch.search.trace.graph import WORD_BITS
from nonsuch.web.mining.messages import BrowserTask
from nonsuch.web.observations import Observation, observed_fact
from nonsuch.work.goals import Shares
from nonsuch.work.puzzle import DIGEST_BITS, Puzzle
from nonsuch.work.target import Target
from tests.web.served import Stage, chunk_of, head_of

HOST = "127.0.0.1"
TOKEN = "open sesame"
SHARD_NONCES = 40_000
MESSAGE = "mined by pages"

HAPPENS_SECONDS = 40.0
"""How long a test waits for something that takes a moment, on a busy machine."""


def candidates(puzzle: Puzzle, task: BrowserTask) -> list[tuple[int, int]]:
    """What a worker finds: all nonces whose hash begins with a word not above the limit."""
    most = Target((task.limit + 1 << DIGEST_BITS - WORD_BITS) - 1)
    found = []
    for index, portion in enumerate(task.portions):
        start = int(portion.first)
        shares = search(puzzle, range(start, start + portion.count), Shares(most)).shares
        found += [(index, nonce - start) for nonce in shares]
    return found


class LivePool:
    """A pool that listens, and the facts that it has reported."""

    def __init__(self) -> None:
        self.facts: list[object] = []
        self.address: Address
        self.tell: Callable[[Observation], None] = lambda _: None
        self._news = asyncio.Event()

    def observe(self, fact: object) -> None:
        self.facts.append(fact)
        self.tell(observed_fact(fact, "pool", time.time()))
        self._news.set()

    async def told(self, kind: type, count: int = 1) -> object:
        """Wait for `count` facts of a kind. Returns the last of them."""
        async with asyncio.timeout(HAPPENS_SECONDS):
            while len(found := [fact for fact in self.facts if isinstance(fact, kind)]) < count:
                self._news.clear()
                await self._news.wait()
        return found[count - 1]

    async def answer(self, upto: int, after: str = "", function: str = "sha256") -> int | None:
        """Submit a job, and wait for its answer. `after` is the text behind the nonce."""
        return await self.lowest(Puzzle(MESSAGE, suffix=after.encode(), hash=function), upto)

    async def lowest(self, puzzle: Puzzle, upto: int) -> int | None:
        """The same for any puzzle."""
        answers: list[object] = []
        job = job_for(MESSAGE, upto, random.Random())
        job = replace(job, puzzle=PuzzleForm.of(puzzle))
        port = self.address.port
        await wait_for_answer(job, HOST, port, TOKEN, answers.append)
        return next(each.nonce for each in answers if isinstance(each, facts.Answered))


@asynccontextmanager
async def a_pool(**settings: object) -> AsyncIterator[LivePool]:
    """A pool from here to there. Its shards are short."""
    live = LivePool()
    ready = asyncio.Event()
    chosen = msgspec.convert(
        {"token": TOKEN, "shard_nonces": SHARD_NONCES, **settings}, PoolSettings
    )
    node = Node(
        Pool(chosen, random.Random(1)),
        listeners=[Listener(HOST, 0, lambda: PoolWire(accepts_puzzles=False))],
        threads=1,
        observe=live.observe,
        ready=lambda _: ready.set(),
    )
    task = asyncio.ensure_future(node.run())
    await ready.wait()
    port = node.addresses[0][1]
    live.address = Address(HOST, port, lambda: PoolWire(accepts_puzzles=True))
    try:
        yield live
    finally:
        node.stop()
        await task


class MiningPage:
    """A page that mines, as its script does it."""

    def __init__(self, stage: Stage, puzzle: Puzzle, person: str = "") -> None:
        self._person = person
        self._stage = stage
        self._puzzle = puzzle
        self.tab = ""
        self.name = ""

    async def open(self, name: str = "", slots: int = 2, **headers: str | None) -> None:
        """Say who it is, and listen."""
        visit = {"name": name, "tab": self.tab, "slots": slots, "person": self._person}
        answer = await self._stage.post("/api/mining", visit, **headers)
        assert answer.status == 200, answer.body
        given = msgspec.json.decode(answer.body, type=dict[str, str])
        self.tab, self.name = given["tab"], given["name"]
        reader, self._writer = await self._stage.connect()
        self._writer.write(self._stage.request("GET", f"/api/mining/{self.tab}", **headers))
        status, _ = await head_of(reader)
        assert status == 200
        self._events: asyncio.Queue[bytes] = asyncio.Queue()
        self._listening = asyncio.ensure_future(self._listen(reader))

    async def _listen(self, reader: asyncio.StreamReader) -> None:
        """Read to the end, which is an empty event."""
        rest = b""
        with suppress(ConnectionError, asyncio.IncompleteReadError):
            while chunk := await chunk_of(reader):
                *events, rest = (rest + chunk).split(b"\n\n")
                for event in events:
                    self._events.put_nowait(event)
        self._events.put_nowait(b"")

    async def event(self) -> dict[str, object]:
        """The next message from the server. Raises `EOFError` at the end of the stream."""
        async with asyncio.timeout(HAPPENS_SECONDS):
            event = await self._events.get()
        if not event:
            raise EOFError
        return msgspec.json.decode(event.removeprefix(b"data: "), type=dict[str, object])

    async def ended(self) -> None:
        """Wait until the server has ended the connection."""
        with suppress(EOFError):
            while True:
                await self.event()

    async def task(self) -> BrowserTask:
        """The next task."""
        while "portions" not in (event := await self.event()):
            pass
        return msgspec.convert(event, BrowserTask)

    async def report(self, *tasks: dict[str, object], slots: int = 2) -> int:
        """Tell the server of these tasks. Returns the status of its answer."""
        answer = await self._stage.post(f"/api/mining/{self.tab}", {"slots": slots, "tasks": tasks})
        return answer.status

    async def work(self) -> None:
        """Do all tasks, until this is cancelled."""
        await self.report()
        while True:
            task = await self.task()
            found = candidates(self._puzzle, task)
            done = {"task": task.task, "found": found, "done": True, "seconds": 0.01}
            assert await self.report(done) in (204, 404, 409)

    def close(self) -> None:
        """As when its window is closed."""
        self._writer.transport.abort()


@asynccontextmanager
async def working(pages: Iterable[MiningPage]) -> AsyncIterator[None]:
    """These pages do their tasks from here to there."""
    tasks = [asyncio.ensure_future(page.work()) for page in pages]
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
