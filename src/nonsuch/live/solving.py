"""`solve`, `first` and `search` for programs that run an event loop: the same calls, awaited.

Threads search while the event loop continues. If the task is cancelled, it halts its search and
waits until the threads have ended, which takes some milliseconds, before it raises
`CancelledError`. `progress` is called in the event loop, so it may use everything of asyncio.
"""

from __future__ import annotations

import asyncio
import functools
import inspect
from collections.abc import Callable

from nonsuch.errors import LocalError
from nonsuch.search.asking import first_question, subject_of
from nonsuch.search.findings import Outcome
from nonsuch.search.halt import Halt
from nonsuch.search.machine import refusals_told
from nonsuch.search.progress import Progress
from nonsuch.search.searcher import PROGRESS_SECONDS, search
from nonsuch.work.goals import Goal
from nonsuch.work.hashes import OwnFunction
from nonsuch.work.puzzle import Proof, Puzzle
from nonsuch.work.questions import Question
from nonsuch.work.target import Target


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
    """
    check_progress(progress)
    halt, loop = Halt(), asyncio.get_running_loop()
    raised: list[Exception] = []

    def report(now: Progress) -> None:
        try:
            if callable(progress) and not halt:
                progress(now)
        except Exception as error:  # noqa: BLE001  # raised again in the task
            raised.append(error)
            halt.set()

    def report_in_loop(now: Progress) -> None:
        loop.call_soon_threadsafe(report, now)

    told = report_in_loop if callable(progress) else progress
    work = functools.partial(
        search, preset=preset, hash=hash, threads=threads, progress=told, halt=halt
    )
    searching = asyncio.ensure_future(asyncio.to_thread(work, puzzle, nonces, goal))
    try:
        while not searching.done():
            # Jupyter's kernel sees an interrupt only when something else wakes its loop.
            await asyncio.wait([searching], timeout=PROGRESS_SECONDS)
    except asyncio.CancelledError:
        halt.set()
        await asyncio.wait([searching])
        raise
    with refusals_told():
        outcome = searching.result()
    if raised:
        raise raised[0]
    return outcome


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
    """`nonsuch.first`, awaited: the first nonce in [start, stop) that the target admits."""
    question = first_question(subject_of(subject, preset, hash), target, start, stop)
    return await _answer(question, threads, progress)


async def _answer(
    question: Question, threads: int | None, progress: Callable[[Progress], None] | bool | None
) -> Proof | None:
    puzzle, nonces, goal = question.puzzle, question.nonces, question.goal
    return (await search_async(puzzle, nonces, goal, threads=threads, progress=progress)).proof
