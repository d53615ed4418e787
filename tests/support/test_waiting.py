"""Wherever Ctrl-C arrives in a long wait, another thread can still complete the future."""

import asyncio
import contextlib
import sys
import threading
from concurrent.futures import Future

import pytest

from nonsuch.networks.pool.submitting.job import Job, Ticket
from nonsuch.networks.pool.submitting.session import ClientSession, Patience
from nonsuch.search.arguments import question_from
from nonsuch.search.engines.background_loop import run_beside
from nonsuch.support.system import interruptible_waits

STEPS = range(60)
"""More calls and returns than one short wait has."""

COMPLETE_SECONDS = 30


@pytest.fixture(autouse=True)
def short_waits(monkeypatch):
    monkeypatch.setattr(interruptible_waits, "POLL_SECONDS", 0.001)


@contextlib.contextmanager
def ctrl_c(step):
    """Raise `KeyboardInterrupt` this many steps after the first wait for a lock.

    Python handles a signal when a function begins, and when a function in C returns.
    """
    steps = []

    def count(frame, event, function):
        is_wait = event == "c_return" and function.__name__ == "acquire"
        if (steps and event in ("call", "c_return")) or (is_wait and has_timeout(frame)):
            steps.append(event)
            if len(steps) > step:
                raise KeyboardInterrupt

    def has_timeout(frame):
        return frame.f_locals.get("timeout") or frame.f_locals.get("seconds")

    sys.setprofile(count)
    try:
        with pytest.raises(KeyboardInterrupt):
            yield
    finally:
        sys.setprofile(None)


def returns(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    thread.join(COMPLETE_SECONDS)
    return not thread.is_alive()


def test_a_job_gets_its_answer_after_ctrl_c():
    question = question_from("hello", {"upto": 9})
    session = ClientSession("127.0.0.1:1", "", False, Patience(1, 1))
    for step in STEPS:
        job = Job(session, Ticket.of(question))
        with ctrl_c(step):
            job.result()
        assert returns(job.set_result, "answer"), step
        assert job.result(timeout=0) == "answer"


class System(threading.local):
    """Each thread has its own platform: the GPU watchers of earlier tests still use `waiting`."""

    platform = sys.platform


def test_a_future_gets_its_result_after_ctrl_c_on_windows(monkeypatch):
    windows = System()
    windows.platform = "win32"
    monkeypatch.setattr(interruptible_waits, "sys", windows)
    for step in STEPS:
        future = Future()
        with ctrl_c(step):
            interruptible_waits.result_of(future)
        assert returns(future.set_result, "answer"), step
        assert interruptible_waits.result_of(future, 0) == "answer"


def test_a_loop_beside_the_program_ends_after_ctrl_c():
    def interrupt(step):
        with ctrl_c(step):
            run_beside(lambda _report: asyncio.Event().wait())

    for step in STEPS:
        assert returns(interrupt, step), step
