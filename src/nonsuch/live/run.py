"""Running a node until it ends or a signal stops it.

The first SIGINT or SIGTERM asks the node to stop: it sends its last messages, its connections
close, its searches end, and `run` returns the signal's number. A second signal has its usual
effect. Python gives signals only to the main thread, so a node in another thread needs `Node.stop`.
A node that another `nonsuch` has started also stops when that parent is gone.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import functools
import gc
import logging
import os
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence

from nonsuch.errors import LocalError
from nonsuch.live.child_processes import end_with_parent
from nonsuch.live.driver import Node
from nonsuch.search.engines.background_loop import run_beside
from nonsuch.support.subprocesses.refused_threads import may_start_threads
from nonsuch.support.system.event_loop import crowd_loop, new_loop, run_in_loop
from nonsuch.support.system.open_files import open_files_max
from nonsuch.support.system.signals import ENDING
from nonsuch.support.system.timers import timeout

__all__ = ["open_files_max", "run", "run_until_signal"]

ANSWER_SECONDS = 10.0
"""How long a dashboard waits for a node that it gives a job or a transaction."""

COLLECTED_AFTER = (50_000, 20, 20)
"""How many new objects there must be before Python looks for reference cycles among the young, the
middle and the old objects. Nodes leave hardly any cycles, and with thousands of peers one search
takes tens of milliseconds."""

_OUT_OF_FILES = (errno.EMFILE, errno.ENFILE)

_log = logging.getLogger("nonsuch")


def run(
    make: Callable[[], Node],
    beside: Callable[[], Awaitable[None]] | None = None,
    *,
    crowd: bool = False,
    takes_signals: bool = True,
) -> int:
    """Make a node in an event loop and run it to its end, with `beside` running next to it.

    Set `crowd` for a node that thousands of TCP peers may connect to: it then runs on uvloop if the
    extra `[fast]` is installed. Such a node must not use datagrams, and `beside` must not start
    processes. Without `takes_signals`, the handlers of the caller stay, and the node stops when
    `beside` ends.

    Returns the signal that stopped it, or 0. Raises what the node or `beside` raises.
    """
    end_with_parent()
    work = functools.partial(_run_node, make, beside, takes_signals=takes_signals)
    if _is_loop_running():  # As a notebook has. There Ctrl-C raises `KeyboardInterrupt`.
        return run_beside(lambda _: work())
    return run_in_loop(work(), (lambda: crowd_loop(may_start_threads)) if crowd else new_loop)


def run_until_signal(work: Callable[[], Awaitable[object]]) -> int:
    """Run something other than a node until it ends, or a signal cancels it.

    Returns the signal, or 0. Raises what `work` raises.
    """
    end_with_parent()
    return run_in_loop(_run_until_signal(work))


async def _run_until_signal(work: Callable[[], Awaitable[object]]) -> int:
    task = asyncio.ensure_future(work())
    with _stop_on_signals(task.cancel) as received, contextlib.suppress(asyncio.CancelledError):
        await task
    return received[0] if received else 0


def _is_loop_running() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def _is_main_thread() -> bool:
    """Whether the caller may change what belongs to the whole process."""
    return threading.current_thread() is threading.main_thread()


async def _run_node(
    make: Callable[[], Node], beside: Callable[[], Awaitable[None]] | None, *, takes_signals: bool
) -> int:
    node = make()
    with (
        _stop_on_signals(node.stop, ENDING if takes_signals else ()) as received,
        _collect_garbage_rarely() if _is_main_thread() else contextlib.nullcontext(),
        _log_file_limit_once(),
    ):
        main = asyncio.ensure_future(node.run())
        tasks = [main] if beside is None else [main, asyncio.ensure_future(beside())]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            node.stop()
            await main
        finally:
            for task in tasks:
                task.cancel()
            results = await asyncio.gather(*tasks, return_exceptions=True)
    for error in results:
        if isinstance(error, Exception):
            raise error
    return received[0] if received else 0


@contextlib.contextmanager
def _log_file_limit_once() -> Iterator[None]:
    """Log only once that this process has too many open files: new peers must then wait.

    asyncio alone would write thousands of tracebacks a second. Logging may itself need a file.
    """
    spare = [os.open(os.devnull, os.O_RDONLY)]

    def on_error(loop: asyncio.AbstractEventLoop, context: dict[str, object]) -> None:
        error = context.get("exception")
        if not isinstance(error, OSError) or error.errno not in _OUT_OF_FILES:
            loop.default_exception_handler(context)
        elif spare:
            os.close(spare.pop())
            _log.warning(f"{os.strerror(error.errno)}: new connections wait until another one ends")

    asyncio.get_running_loop().set_exception_handler(on_error)
    try:
        yield
    finally:
        for descriptor in spare:
            os.close(descriptor)


@contextlib.contextmanager
def _collect_garbage_rarely() -> Iterator[None]:
    """Exempt existing objects from garbage collection, and collect new ones less often."""
    before = gc.get_threshold()
    gc.freeze()
    gc.set_threshold(*COLLECTED_AFTER)
    try:
        yield
    finally:
        gc.set_threshold(*before)
        gc.unfreeze()


@contextlib.contextmanager
def _stop_on_signals(
    stop: Callable[[], object], numbers: Sequence[int] = ENDING
) -> Iterator[list[int]]:
    """Call `stop` at the first signal. Gives the list of received signals."""
    received: list[int] = []
    loop = asyncio.get_running_loop()
    signals = numbers if _is_main_thread() else ()

    def restore() -> None:
        for number in signals:
            loop.remove_signal_handler(number)

    def on_signal(number: int) -> None:
        received.append(number)
        restore()
        stop()

    for number in signals:
        loop.add_signal_handler(number, on_signal, number)
    try:
        yield received
    finally:
        restore()


@contextlib.asynccontextmanager
async def answered_in_time() -> AsyncIterator[None]:
    """Raise `LocalError` if the block takes longer than `ANSWER_SECONDS`."""
    try:
        async with timeout(ANSWER_SECONDS):
            yield
    except TimeoutError:
        raise LocalError(f"no answer within {ANSWER_SECONDS:.0f} s") from None
