"""A pause of this process does not count against another one, and real silence still does."""

import ast
import asyncio
import contextlib
import threading
from concurrent.futures import Future
from functools import partial

import pytest

from nonsuch.extras.homework.runner import CheckOrder, check
from nonsuch.support.system import interruptible_waits
from nonsuch.support.system.clock import Stopwatch
from nonsuch.support.system.timers import Timer, timeout
from tests.extras.homework.checks import python
from tests.extras.homework.echoes import Echo
from tests.test_layers import MODULES, PACKAGE

HOUR = 3600.0

OWN_WAITS = {
    "search/engines/dask.py": "it polls its workers, and waits a moment before it leaves",
    "support/system/timers.py": "the timers themselves",
    "checking/program.py": "the last output of a killed program",
    "extras/bitcoin/notifications.py": "the time of the next message",
    "live/async_search.py": "the time between two reports",
    "live/sockets/outgoing.py": "the probe of a silent server, which blames no one",
    "live/udp.py": "the time between two look-ups",
    "extras/bitcoin/bitcoind/embedded.py": "the length of a long poll",
    "extras/bitcoin/cli/notifications.py": "the time of the next message",
    "networks/pool/submitting/__init__.py": "the time between two reports",
    "networks/pool/submitting/session.py": "the wait after Ctrl-C",
    "networks/race/cli/ledger_owner.py": "the time between two looks at the ledger",
    "web/mining/tabs.py": "the time between two attempts",
    "web/timeline.py": "the time of the next event",
}
"""The files that may use asyncio's own time limits, because no other process is blamed."""


def test_a_stopwatch_counts_a_pause_as_two_looks():
    stopwatch = Stopwatch(0.5, partial(next, iter([7.0, 7.5, 8.25, HOUR, HOUR + 0.5])))
    assert [stopwatch.read() for _ in range(4)] == [0.5, 1.25, 2.25, 2.75]


@pytest.fixture
async def pause(monkeypatch):
    """A function that moves the clock of the loop, as a pause of the process does."""
    loop, pauses = asyncio.get_running_loop(), []
    real = loop.time
    monkeypatch.setattr(loop, "time", lambda: real() + sum(pauses))
    return pauses.append


@pytest.mark.parametrize(("limit", "expires"), [(timeout, False), (asyncio.timeout, True)])
async def test_an_answer_after_a_pause_is_in_time(pause, limit, expires):
    with contextlib.suppress(TimeoutError):
        async with limit(60) as used:
            pause(HOUR)
            await asyncio.sleep(0.01)
    assert used.expired() == expires


async def test_silence_after_a_pause_still_ends_the_wait(pause):
    with pytest.raises(TimeoutError):  # noqa: PT012
        async with timeout(0.05):
            pause(HOUR)
            await asyncio.Event().wait()


async def test_a_timer_is_never_early_and_can_be_cancelled():
    loop, calls = asyncio.get_running_loop(), asyncio.Queue()
    began = loop.time()
    Timer(0.01, partial(calls.put_nowait, "cancelled")).cancel()
    timer = Timer(0.05, partial(calls.put_nowait, "called"))
    assert await calls.get() == "called"
    assert loop.time() - began >= 0.05
    assert timer.seconds_left == 0


async def test_a_limit_that_is_over_ends_the_first_wait():
    with pytest.raises(TimeoutError):
        async with timeout(0):
            await asyncio.sleep(0)


@pytest.mark.slow
async def test_a_pause_of_the_checker_costs_no_points(pause):
    report = await check(CheckOrder("echo", Echo, python("echo.py")), lambda _: pause(HOUR))
    assert (report.verdict, report.points) == ("right", report.points_max)


def test_a_thread_gets_a_result_after_a_pause(monkeypatch):
    future, times = Future(), iter([0.0, HOUR])

    def clock():
        if (now := next(times, HOUR)) == HOUR and not answer.ident:
            answer.start()
        return now

    answer = threading.Timer(0.01, future.set_result, ["answer"])
    monkeypatch.setattr(interruptible_waits, "Stopwatch", partial(Stopwatch, clock=clock))
    assert interruptible_waits.result_of(future, 60) == "answer"
    answer.join()


def _has_limit_of_asyncio(source: str) -> bool:
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Call(func=ast.Attribute(value=ast.Name(id="asyncio"), attr=name)) if name in (
                "timeout",
                "timeout_at",
                "wait_for",
            ) or any(each.arg == "timeout" for each in node.keywords):
                return True
    return False


def test_no_limit_of_asyncio_judges_another_process():
    """Use `nonsuch.support.system.timers.timeout`, or add the file to `OWN_WAITS`."""
    sources = {each.relative_to(PACKAGE).as_posix(): each.read_text("utf-8") for each in MODULES}
    found = {
        name
        for name, source in sources.items()
        if "asyncio." in source and _has_limit_of_asyncio(source)
    }
    assert found == OWN_WAITS.keys()
