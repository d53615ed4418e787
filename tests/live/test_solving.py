"""The awaited forms: the loop goes on meanwhile, and a cancelled search lets go of its threads."""

import asyncio
import threading
import time

import pytest

import nonsuch
from nonsuch import LocalError, Lowest, Target, presets

pytestmark = pytest.mark.without_llvmlite


async def test_awaited_searches_give_the_same_proofs() -> None:
    assert await nonsuch.solve_async(b"hello", 20_000) == nonsuch.solve(b"hello", 20_000)
    target = Target.from_zero_digits(3)
    assert await nonsuch.first_async(b"hello", target) == nonsuch.first(b"hello", target)
    with pytest.raises(LocalError):
        await nonsuch.solve_async(b"hello", -1)


async def test_progress_is_called_in_the_event_loop_and_ends_with_the_answer() -> None:
    seen = []

    def progress(now: nonsuch.Progress) -> None:
        seen.append((threading.current_thread(), now.best))

    proofs = [
        await nonsuch.solve_async("hello", 2_000, progress=progress),
        await nonsuch.first_async("hello", Target.from_zero_digits(2), progress=progress),
        (await nonsuch.search_async("hello", range(50), Lowest(), progress=progress)).proof,
    ]
    assert {thread for thread, _ in seen} == {threading.current_thread()}
    assert {*proofs} <= {best for _, best in seen}


async def test_progress_is_called_although_the_thread_ends_before_the_first_wait(monkeypatch):
    class Quick(threading.Thread):
        def start(self):
            super().start()
            self.join()

    monkeypatch.setattr(threading, "Thread", Quick)
    seen = []
    outcome = await nonsuch.search_async("hello", range(50), Lowest(), progress=seen.append)
    assert [now.best for now in seen] == [outcome.proof]


async def test_what_progress_raises_ends_the_search_and_is_passed_on() -> None:
    with pytest.raises(ZeroDivisionError):
        await nonsuch.solve_async("for ever", 2**63, progress=lambda _: 1 / 0)
    assert not searching()
    with pytest.raises(LocalError, match="not `async def`"):
        await nonsuch.solve_async("hello", 10, progress=asyncio.sleep)


async def test_the_loop_goes_on_while_threads_search() -> None:
    endless = nonsuch.search_async(presets.plain(b"for ever"), range(2**64), Lowest())
    search = asyncio.ensure_future(endless)
    await asyncio.to_thread(wait_for_threads)
    for _ in range(100):
        await asyncio.sleep(0)
    assert not search.done()
    search.cancel()
    with pytest.raises(asyncio.CancelledError):
        await search


def searching() -> bool:
    return any(thread.name.startswith("nonsuch-search") for thread in threading.enumerate())


def wait_for_threads() -> None:
    while not searching():
        time.sleep(0.001)


async def test_a_cancelled_search_has_ended_when_the_cancellation_arrives() -> None:
    search = nonsuch.search_async(presets.plain(b"for ever"), range(2**64), Lowest())
    task = asyncio.ensure_future(search)
    await asyncio.to_thread(wait_for_threads)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert not searching()


async def test_an_awaited_search_without_a_thread_says_why(
    request: pytest.FixtureRequest,
) -> None:
    request.getfixturevalue("_no_more_threads")  # From here on: the loop needs one to end.
    with pytest.raises(LocalError, match="the system starts no more threads"):
        await nonsuch.solve_async(b"hello", 20)
