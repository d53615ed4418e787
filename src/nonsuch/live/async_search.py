"""Searches for programs that run an event loop: the same calls, awaited.

Threads search while the event loop continues. If the task is cancelled, it halts its search and
waits until the threads have ended, which takes some milliseconds, before it raises
`CancelledError`. `progress` is called in the event loop, so it may use everything of asyncio.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import inspect
import weakref
from collections.abc import AsyncIterator, Callable, Coroutine

from nonsuch.errors import LocalError
from nonsuch.search.arguments import first_question, subject_of
from nonsuch.search.engines.background_loop import call_in_thread
from nonsuch.search.findings import Outcome
from nonsuch.search.halt import Halt
from nonsuch.search.progress import Progress
from nonsuch.search.searcher import PROGRESS_SECONDS, search
from nonsuch.search.shortcuts import first_proof
from nonsuch.work.goals import Goal
from nonsuch.work.hashes import OwnFunction
from nonsuch.work.puzzle import Proof, Puzzle
from nonsuch.work.target import Target

SEARCHES_MAX = 40
"""Searches of one event loop that run at once. One at a pool has five files; macOS allows 256."""


Reporter = Callable[[Progress], None] | bool | None

_turns = weakref.WeakValueDictionary[asyncio.AbstractEventLoop, asyncio.Semaphore]()


async def search_async(
    puzzle: Puzzle | bytes | str,
    nonces: range,
    goal: Goal,
    *,
    preset: str = "plain",
    hash: str | OwnFunction | None = None,  # noqa: A002  # as in `Puzzle`
    threads: int | None = None,
    progress: Callable[[Progress], None] | bool | None = None,
) -> Outcome:
    """`nonsuch.search`, awaited. Cancelling the task halts the search.

    `puzzle`, `nonces`, `goal`, `preset`, `hash` and `threads` are as in `search`.

    `progress` is True for a bar, or a plain function, which is called in the event loop. What it
    raises ends the search, and is passed on.

    >>> import asyncio
    >>> asyncio.run(nonsuch.search_async("hello", range(1000), nonsuch.Lowest())).proof.nonce
    227
    """

    def work(reporter: Reporter, halt: Halt) -> Outcome:
        bound_search = functools.partial(search, preset=preset, hash=hash, threads=threads)
        return bound_search(puzzle, nonces, goal, progress=reporter, halt=halt)

    async with search_turn():
        return await run_in_thread(work, progress, Halt())


@contextlib.asynccontextmanager
async def search_turn(
    seconds: float | None = None, halt: Halt | None = None
) -> AsyncIterator[None]:
    """Wait until fewer than `SEARCHES_MAX` run, or until this search would stop at once."""
    turns = _turns.setdefault(asyncio.get_running_loop(), asyncio.Semaphore(SEARCHES_MAX))
    async with contextlib.AsyncExitStack() as stack:
        with contextlib.suppress(TimeoutError, WorkCancelled):
            async with asyncio.timeout(seconds):
                is_halted = None if halt is None else halt.__bool__
                await run_until_due(stack.enter_async_context(turns), is_halted)
        yield


async def run_in_thread[T](
    work: Callable[[Reporter, Halt], T], progress: Reporter, halt: Halt
) -> T:
    """Call `work` in a thread, with `halt` and with what it should use for `progress`."""
    validate_progress(progress)
    loop = asyncio.get_running_loop()
    callback_errors: list[Exception] = []
    is_cancelled = False

    def report(snapshot: Progress) -> None:
        try:
            if callable(progress) and not (callback_errors or is_cancelled):
                progress(snapshot)
        except Exception as error:  # noqa: BLE001  # raised again in the task
            callback_errors.append(error)
            halt.set()

    def report_in_loop(snapshot: Progress) -> None:
        loop.call_soon_threadsafe(report, snapshot)

    reporter = report_in_loop if callable(progress) else progress
    searching = call_in_thread(lambda: work(reporter, halt))
    try:
        while not searching.done():
            # Jupyter's kernel sees an interrupt only when something else wakes its loop.
            await asyncio.wait([searching], timeout=PROGRESS_SECONDS)
        await asyncio.sleep(0)  # A short search may be done at once, while its reports still wait.
    except asyncio.CancelledError:
        is_cancelled = True
        halt.set()
        await asyncio.wait([searching])
        searching.exception()  # Or asyncio would log that the search was halted.
        raise
    if callback_errors:
        searching.exception()  # It is only the effect of the halt.
        raise callback_errors[0]
    return searching.result()


class WorkCancelled(Exception):
    """`run_until_due` has cancelled its work."""


async def run_until_due[T](
    work: Coroutine[object, object, T], is_due: Callable[[], bool] | None
) -> T:
    """The result of `work`. As soon as `is_due` says so, cancel it and raise `WorkCancelled`."""
    if is_due is None:
        return await work
    task = asyncio.ensure_future(work)
    try:
        while not (task.done() or is_due()):
            await asyncio.wait([task], timeout=PROGRESS_SECONDS)
    finally:
        if task.cancel():
            await asyncio.wait([task])
    if task.cancelled():
        raise WorkCancelled
    return task.result()


def validate_progress(progress: object) -> None:
    """Raise `LocalError` for a coroutine function: to call it would do nothing."""
    if inspect.iscoroutinefunction(progress):
        raise LocalError("progress must be a plain function: write `def`, not `async def`")


async def first_async(
    subject: Puzzle | bytes | str,
    target: Target | None = None,
    *,
    start: int | None = None,
    stop: int | None = None,
    preset: str = "plain",
    hash: str | OwnFunction | None = None,  # noqa: A002  # as in `Puzzle`
    threads: int | None = None,
    progress: Callable[[Progress], None] | bool | None = None,
) -> Proof | None:
    """`nonsuch.first`, awaited: the first nonce in [start, stop) that the target admits.

    `subject`, `target`, `start`, `stop`, `preset`, `hash` and `threads` are as in `first`. A
    function for `progress` is called in the event loop.

    >>> import asyncio
    >>> asyncio.run(nonsuch.first_async("hello", nonsuch.Target.from_zero_digits(4))).nonce
    60067
    """
    question = first_question(subject_of(subject, preset, hash), target, start, stop)
    work = functools.partial(first_proof, question, threads)
    async with search_turn():
        return await run_in_thread(work, progress, Halt())
