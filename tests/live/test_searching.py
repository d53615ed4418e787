"""Searches begin, end and are cancelled; whoever cancels many holds no memory and no thread."""

from __future__ import annotations

import asyncio
import gc
import threading

import pytest

from nonsuch.errors import LocalError
from nonsuch.live import search_effects
from nonsuch.live.search_effects import Searches
from nonsuch.node import Advanced, Search, Searched
from nonsuch.search.code_loader import general_code
from nonsuch.search.engines.local import SEARCHES_MAX, ThreadSearches
from nonsuch.search.halt import Halt
from nonsuch.search.trace.hashes.sha256 import SHA256
from nonsuch.work import presets
from nonsuch.work.goals import First, Lowest, Shares
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import Target

PUZZLE = presets.plain(b"searches ")
ENDLESS = range(2**60)
NONE_AS_LOW = First(Target(1))

WANTED = 100
"""Searches that a core may want in a test: far more than run at once."""


class Desk:
    """What a core would hear."""

    def __init__(self) -> None:
        self.ended: list[Searched] = []
        self.failures: list[BaseException] = []
        self.news = asyncio.Event()
        self.searches = Searches(None, 1, self._hear, self._fail)

    def _hear(self, events) -> None:
        for event in events:
            if isinstance(event, Searched):
                self.ended.append(event)
                self.news.set()
            else:
                assert isinstance(event, Advanced)

    def _fail(self, error: BaseException) -> None:
        self.failures.append(error)
        self.news.set()

    async def until(self, count: int) -> None:
        """Wait until so many searches have ended."""
        async with asyncio.timeout(60):
            while len(self.ended) < count and not self.failures:
                self.news.clear()
                await self.news.wait()


def halts() -> int:
    """Searches that something still holds."""
    gc.collect()
    return sum(isinstance(each, Halt) for each in gc.get_objects())


@pytest.mark.slow
async def test_of_a_stream_of_headers_the_last_is_searched_and_the_memory_does_not_grow() -> None:
    desk, before = Desk(), halts()
    for task in range(1_000):
        desk.searches.start(Search(task, PUZZLE, ENDLESS, NONE_AS_LOW))
        desk.searches.cancel(task)
        if task % 200 == 0:
            await asyncio.sleep(0)
    # A search of one thread has a flag, and so has its thread.
    assert halts() - before <= 3 * SEARCHES_MAX
    desk.searches.start(Search(1_000, PUZZLE, range(2000), Lowest()))
    await desk.until(1)
    assert [each.task for each in desk.ended] == [1_000]
    desk.searches.close()


@pytest.mark.without_llvmlite
async def test_searches_wait_for_a_thread_in_their_order_and_one_may_be_cancelled_there() -> None:
    desk = Desk()
    for task in range(SEARCHES_MAX):
        desk.searches.start(Search(task, PUZZLE, ENDLESS, NONE_AS_LOW))
    for task in range(SEARCHES_MAX, 4 * SEARCHES_MAX):
        desk.searches.start(Search(task, PUZZLE, range(2000), Lowest()))
    desk.searches.cancel(SEARCHES_MAX + 1)
    desk.searches.cancel(0)
    wanted = [task for task in range(SEARCHES_MAX, 4 * SEARCHES_MAX) if task != SEARCHES_MAX + 1]
    await desk.until(len(wanted))
    assert [each.task for each in desk.ended] == wanted
    desk.searches.close()
    assert not desk.failures


async def test_a_core_may_want_so_many_searches_and_no_more(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(search_effects, "WANTED_MAX", WANTED)
    desk = Desk()
    for task in range(WANTED):
        desk.searches.start(Search(task, PUZZLE, ENDLESS, NONE_AS_LOW))
    with pytest.raises(LocalError, match=f"want {WANTED} searches at once"):
        desk.searches.start(Search(WANTED, PUZZLE, ENDLESS, NONE_AS_LOW))
    desk.searches.close()
    assert desk.ended == []


@pytest.mark.usefixtures("_no_more_threads")
async def test_a_core_whose_search_gets_no_thread_is_told_why() -> None:
    desk = Desk()
    with pytest.raises(LocalError, match="the system starts no more threads"):
        desk.searches.start(Search(0, PUZZLE, range(10_000), Lowest()))
    desk.searches.close()


@pytest.mark.linux
async def test_a_search_that_gets_no_thread_waits_for_another_one(
    request: pytest.FixtureRequest,
) -> None:
    desk = Desk()
    desk.searches.start(Search(0, PUZZLE, ENDLESS, NONE_AS_LOW))
    request.getfixturevalue("_no_more_threads")
    desk.searches.start(Search(1, PUZZLE, range(2000), Lowest()))
    desk.searches.cancel(0)
    await desk.until(1)
    assert [each.task for each in desk.ended] == [1]
    desk.searches.close()


@pytest.mark.parametrize("count", [1, 33, 256, 257, 1024])
@pytest.mark.parametrize("until", [None, Target.from_work(3), Target.from_work(90)])
async def test_tiny_searches_need_no_thread_and_can_be_cancelled(count, until) -> None:
    desk, puzzle, limit = Desk(), Puzzle("tiny"), Target.from_work(8)
    threads, nonces = threading.active_count(), range(95, 95 + count)
    for task in (1, 2, 3):
        desk.searches.start(Search(task, puzzle, nonces, Shares(limit, until)))
    desk.searches.cancel(2)
    assert (desk.ended, threading.active_count()) == ([], threads)
    await desk.until(2)
    last = next((n for n in nonces if until and puzzle.prove(n).verify(until)), None)
    stop = nonces.stop if last is None else last + 1
    shares = tuple(n for n in range(95, stop) if n == last or puzzle.prove(n).verify(limit))
    assert desk.ended == [Searched(task, stop, shares) for task in (1, 3)]
    desk.searches.close()


@pytest.mark.parametrize(("share_work", "count"), [(1000, 99_000), (10**6, 99_000), (100, 1500)])
async def test_a_search_for_an_easy_target_needs_no_thread(monkeypatch, share_work, count) -> None:
    general_code.load(SHA256)
    monkeypatch.delattr(ThreadSearches, "start")
    desk, limit, until = Desk(), Target.from_work(share_work), Target.from_work(2**14)
    desk.searches.start(Search(1, PUZZLE, range(7, count), Shares(limit, until)))
    await desk.until(1)
    desk.searches.close()
    named = []
    for proof in map(PUZZLE.prove, range(7, count)):
        named += [proof.nonce] if max(limit, until).admits(proof.rank) else []
        if until.admits(proof.rank):
            break
    assert desk.ended == [Searched(1, proof.nonce + 1, tuple(named))]
