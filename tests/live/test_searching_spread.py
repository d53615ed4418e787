"""Searches of a core on an engine: as many as it wants, each ended once or heard of no more."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import AsyncIterator

import pytest

from nonsuch.errors import LocalError
from nonsuch.live import search_effects
from nonsuch.live.search_effects import Searches
from nonsuch.node import Advanced, Event, Search, Searched
from nonsuch.search.engines.engine import Engine, PieceEngine
from nonsuch.search.engines.factory import open_engine
from nonsuch.search.engines.local import ProcessEngine, ThreadEngine
from nonsuch.search.searcher import search
from nonsuch.work import presets
from nonsuch.work.goals import First, Lowest, Shares
from nonsuch.work.target import Target

PUZZLE = presets.plain(b"spread searches ")
ENDLESS = range(2**60)
NONE_AS_LOW = First(Target(1))

WANTED = 100
"""Searches that a core may want in a test: far more than run at once."""


class Desk:
    """What a core would hear."""

    def __init__(self, engine: Engine) -> None:
        self.heard: list[Event] = []
        self.failures: list[BaseException] = []
        self._news = asyncio.Event()
        self.searches = Searches(engine, None, self._hear, self._fail)

    def _hear(self, events) -> None:
        self.heard += events
        self._news.set()

    def _fail(self, error: BaseException) -> None:
        self.failures.append(error)
        self._news.set()

    @property
    def ended(self) -> dict[int, Searched]:
        return {event.task: event for event in self.heard if isinstance(event, Searched)}

    @property
    def advanced(self) -> list[Advanced]:
        return [event for event in self.heard if isinstance(event, Advanced)]

    async def until(self, *, ended: int = 0, advanced: int = 0, failures: int = 0) -> None:
        """Wait until so much was heard."""
        async with asyncio.timeout(90):
            while (
                len(self.ended) < ended
                or len(self.advanced) < advanced
                or len(self.failures) < failures
            ):
                self._news.clear()
                await self._news.wait()


@pytest.fixture
async def desk() -> AsyncIterator[Desk]:
    engine = open_engine("concurrent.futures:ThreadPoolExecutor?slots=2")
    desk = Desk(engine)
    yield desk
    desk.searches.close()
    engine.close()


async def test_many_searches_go_on_at_once_and_each_ends_with_its_own_answer(desk: Desk) -> None:
    ranges = {task: range(task * 4_000, task * 4_000 + 4_000) for task in range(32)}
    for task, nonces in ranges.items():
        desk.searches.start(Search(task, PUZZLE, nonces, Lowest()))
    await desk.until(ended=32)
    assert not desk.failures
    for task, nonces in ranges.items():
        lowest = search(PUZZLE, nonces, Lowest()).proof
        assert lowest is not None
        assert desk.ended[task] == Searched(task, nonces.stop, (lowest.nonce,))


@pytest.mark.without_llvmlite
async def test_shares_end_with_the_one_that_ends_the_search(desk: Desk) -> None:
    goal = Shares(Target(2**256 // 5_000), Target(2**256 // 300_000))
    desk.searches.start(Search(1, PUZZLE, ENDLESS, goal))
    await desk.until(ended=1)
    expected = search(PUZZLE, ENDLESS, goal)
    assert expected.proof is not None
    assert desk.ended[1] == Searched(1, expected.proof.nonce + 1, expected.shares)


async def test_a_core_hears_how_far_a_search_is_and_nothing_more_once_it_is_cancelled(
    desk: Desk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(search_effects, "ADVANCED_SECONDS", 0.01)
    desk.searches.start(Search(1, PUZZLE, ENDLESS, NONE_AS_LOW))
    await desk.until(advanced=2)
    hashes = [event.hashes for event in desk.advanced]
    assert hashes == sorted(set(hashes))
    desk.searches.cancel(1)
    desk.searches.cancel(1)
    heard = len(desk.heard)
    desk.searches.start(Search(2, PUZZLE, range(1000), Lowest()))
    await desk.until(ended=1)
    assert {event.task for event in desk.heard[heard:] if isinstance(event, Searched)} == {2}
    assert all(event.task == 2 for event in desk.heard[heard:] if isinstance(event, Advanced))


async def test_a_core_may_want_so_many_and_no_more_and_closing_ends_them_all(
    desk: Desk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(search_effects, "WANTED_MAX", WANTED)
    for task in range(WANTED):
        desk.searches.start(Search(task, PUZZLE, ENDLESS, NONE_AS_LOW))
    with pytest.raises(LocalError, match=f"want {WANTED} searches at once"):
        desk.searches.start(Search(WANTED, PUZZLE, ENDLESS, NONE_AS_LOW))
    desk.searches.close()
    desk.searches.start(Search(-1, PUZZLE, range(100), Lowest()))
    await asyncio.sleep(0)
    assert desk.ended == {}


async def test_an_engine_that_is_gone_is_the_end_of_the_node(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(search_effects, "ADVANCED_SECONDS", 0.01)
    engine = ProcessEngine(1)
    desk = Desk(engine)
    desk.searches.start(Search(1, PUZZLE, ENDLESS, NONE_AS_LOW))
    await desk.until(advanced=1)
    await asyncio.to_thread(engine.close)
    await desk.until(failures=1)
    desk.searches.close()


async def test_the_threads_of_this_process_share_a_whole_search() -> None:
    engine = ThreadEngine(1)
    desk = Desk(engine)
    assert not isinstance(engine, PieceEngine)
    desk.searches.start(Search(1, PUZZLE, range(300_000), Lowest()))
    await desk.until(ended=1)
    lowest = search(PUZZLE, range(300_000), Lowest()).proof
    assert lowest is not None
    assert desk.ended[1] == Searched(1, 300_000, (lowest.nonce,))
    desk.searches.close()
    engine.close()


async def test_an_urgent_search_of_a_few_nonces_needs_no_free_worker() -> None:
    engine = open_engine("concurrent.futures:ThreadPoolExecutor?slots=1")
    desk, is_free = Desk(engine), threading.Event()
    try:
        for _ in range(32):  # The most threads that this executor starts.
            engine.executor.submit(is_free.wait)
        desk.searches.start(Search(1, PUZZLE, range(11), Lowest()))
        desk.searches.start(Search(2, PUZZLE, range(11), Lowest(), at_once=True))
        await desk.until(ended=1)
        assert list(desk.ended) == [2]
    finally:
        is_free.set()
        desk.searches.close()
        engine.close()
