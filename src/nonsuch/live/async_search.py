"""Searches for programs that run an event loop: the same calls, awaited.

Threads search while the event loop continues. If the task is cancelled, it halts its search and
waits until the threads have ended, which takes some milliseconds, before it raises
`CancelledError`. `progress` is called in the event loop, so it may use everything of asyncio.
"""

from __future__ import annotations

import asyncio
import functools
import inspect
from collections.abc import Callable, Coroutine
from typing import TypeVar

from nonsuch.errors import LocalError
from nonsuch.search.arguments import first_question, subject_of
from nonsuch.search.findings import Outcome
from nonsuch.search.halt import Halt
from nonsuch.subprocesses.refused_threads import refusals_explained
from nonsuch.search.progress import Progress
from nonsuch.search.searcher import PROGRESS_SECONDS, search
from nonsuch.search.shortcuts import first_proof
from nonsuch.work.goals import Goal
from nonsuch.work.hashes import OwnFunction
from nonsuch.work.puzzle import Proof, Puzzle
from nonsuch.work.target import Target

T = TypeVar("T")

Watching = Callable[[Progress], None] | bool | None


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

    `progress` is True for a bar, or a plain function, which is called in the event loop. What it
    raises ends the search, and is passed on.

    >>> import asyncio
    >>> asyncio.run(nonsuch.search_async("hello", range(1000), nonsuch.Lowest())).proof.nonce
    227
    """

    def work(report: Watching, halt: Halt) -> Outcome:
        named = functools.partial(search, preset=preset, hash=hash, threads=threads)
        return named(puzzle, nonces, goal, progress=report, halt=halt)

    return await awaited(work, progress, Halt())


async def awaited(work: Callable[[Watching, Halt], T], progress: Watching, halt: Halt) -> T:
    """Call `work` in a thread, with `halt` and with what it should use for `progress`."""
    check_progress(progress)
    loop = asyncio.get_running_loop()
    raised: list[Exception] = []
    is_cancelled = False

    def report(now: Progress) -> None:
        try:
            if callable(progress) and not (raised or is_cancelled):
                progress(now)
        except Exception as error:  # noqa: BLE001  # raised again in the task
            raised.append(error)
            halt.set()

    def report_in_loop(now: Progress) -> None:
        loop.call_soon_threadsafe(report, now)

    reporter = report_in_loop if callable(progress) else progress
    searching = asyncio.ensure_future(asyncio.to_thread(work, reporter, halt))
    try:
        while not searching.done():
            # Jupyter's kernel sees an interrupt only when something else wakes its loop.
            await asyncio.wait([searching], timeout=PROGRESS_SECONDS)
    except asyncio.CancelledError:
        is_cancelled = True
        halt.set()
        await asyncio.wait([searching])
        searching.exception()  # Or asyncio would log that the search was halted.
        raise
    if raised:
        searching.exception()  # It is only the effect of the halt.
        raise raised[0]
    with refusals_explained():
        return searching.result()


class Due(Exception):
    """`until_due` has cancelled its work."""


async def until_due(work: Coroutine[object, object, T], is_due: Callable[[], bool] | None) -> T:
    """The result of `work`. As soon as `is_due` says so, cancel it and raise `Due`."""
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
        raise Due
    return task.result()


def check_progress(progress: object) -> None:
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

    >>> import asyncio
    >>> asyncio.run(nonsuch.first_async("hello", nonsuch.Target.from_zero_digits(4))).nonce
    60067
    """
    question = first_question(subject_of(subject, preset, hash), target, start, stop)
    return await awaited(functools.partial(first_proof, question, threads), progress, Halt())
