"""Ctrl-C may come at any moment: these tests try each point where Python handles a signal."""

import asyncio
import concurrent.futures
import contextlib
import gc
import inspect
import itertools
import sys
import threading

import pytest

from nonsuch import Halt, Lowest, search
from nonsuch.search import searcher
from nonsuch.search.engines.background_loop import BackgroundLoop, LoopHandle

PATIENCE_SECONDS = 30


def interrupt_after(points: int) -> None:
    """Let this thread pass `points` entries of Python functions and returns of built-in ones."""
    passed = itertools.count()

    def profile(frame, event, function):
        is_entry = event == "call" and not frame.f_code.co_flags & inspect.CO_GENERATOR
        # Python handles no signal between `__enter__` and its block, except in version 3.14.
        is_return = event == "c_return" and function.__name__ != "__enter__"
        if (is_entry or is_return) and next(passed) == points:
            raise KeyboardInterrupt  # Python then removes this function.

    sys.setprofile(profile)


def is_interrupted_between_reports(points: int) -> bool:
    halt, reports = Halt(), itertools.count()

    def progress(_now):
        if next(reports):
            sys.setprofile(None)
            halt.set()
        else:
            interrupt_after(points)

    gc.disable()  # A finalizer would swallow the interrupt.
    try:
        search("x", range(2**60), Lowest(), threads=1, progress=progress, halt=halt)
    except KeyboardInterrupt:
        return True
    finally:
        sys.setprofile(None)
        gc.enable()
    return False


def test_ctrl_c_at_any_point_between_two_reports_ends_a_search(monkeypatch):
    """The Python code of `threading.Event` would raise `RuntimeError`, or never return."""
    monkeypatch.setattr(searcher, "PROGRESS_SECONDS", 0.001)
    interrupted = list(itertools.takewhile(is_interrupted_between_reports, itertools.count()))
    assert len(interrupted) > 20


def test_work_for_a_loop_that_ends_is_cancelled_also_in_its_last_moment():
    loop, futures = BackgroundLoop("closing"), []
    close = loop._loop.close

    def start_and_close():
        futures.append(loop.start(asyncio.sleep(0)))
        close()

    loop._loop.close = start_and_close
    loop.close()
    futures.append(loop.start(asyncio.sleep(0)))
    assert not concurrent.futures.wait(futures, 0).not_done
    for future in futures:
        with pytest.raises(concurrent.futures.CancelledError):
            future.result(0)
    assert len(futures) == 2


def test_a_wait_ends_if_the_owner_closes_a_borrowed_loop_that_has_stopped():
    class Borrowed(LoopHandle):
        def start(self, work):
            future = super().start(work)
            self._loop.close()
            return future

    with pytest.raises(concurrent.futures.CancelledError):
        Borrowed(asyncio.new_event_loop()).run(asyncio.sleep(0), PATIENCE_SECONDS)


def test_ctrl_c_just_after_the_start_of_a_coroutine_cancels_it():
    begun, cancelled = threading.Event(), threading.Event()

    async def endless():
        begun.set()
        try:
            await asyncio.sleep(2 * PATIENCE_SECONDS)
        finally:
            cancelled.set()

    class InterruptedLoop(BackgroundLoop):
        def start(self, work):
            super().start(work)
            assert begun.wait(PATIENCE_SECONDS)
            raise KeyboardInterrupt

    with contextlib.closing(InterruptedLoop("interrupted")) as loop:
        with pytest.raises(KeyboardInterrupt):
            loop.run(endless(), PATIENCE_SECONDS)
        assert cancelled.wait(PATIENCE_SECONDS)
