"""Executors break and are made again; whoever waits for a future hears of nothing but its end."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import CancelledError, Executor, Future, wait

import pytest

from nonsuch.errors import LocalError
from nonsuch.search.engines.resilient_executor import LOSSES_MAX, ResilientExecutor


class Lost(Exception):
    """The whole executor is gone."""


class Dropped(Exception):
    """One call is."""


class Bench(Executor):
    """Does nothing by itself: the test says what becomes of each call."""

    def __init__(self) -> None:
        self.calls: list[tuple[Callable[[], object], Future[object]]] = []
        self.is_broken = False
        self.was_shut_down = False

    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        if self.is_broken:
            raise Lost
        future: Future[T] = Future()
        self.calls.append((lambda: fn(*args, **kwargs), future))  # type: ignore[arg-type]
        return future

    def work(self, number: int) -> None:
        """Do one of the calls."""
        call, future = self.calls[number]
        future.set_result(call())

    def break_down(self) -> None:
        """Lose all that has not ended."""
        self.is_broken = True
        for _, future in self.calls:
            if not future.done():
                future.set_exception(Lost("kill -9"))

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        self.was_shut_down = True


def is_cancelled(bench: Bench, number: int) -> bool:
    """Wait until another thread has cancelled this call."""
    ended, (_, future) = threading.Event(), bench.calls[number]
    future.add_done_callback(lambda _: ended.set())
    return ended.wait(30) and future.cancelled()


class Hall:
    """Where benches come from; each is told of when it is used."""

    def __init__(self) -> None:
        self.benches: list[Bench] = []
        self.failures: list[BaseException] = []
        self._more = threading.Semaphore(0)
        self.executor = ResilientExecutor(self._make, (Lost,), "the bench", (Dropped,))
        assert self._more.acquire(timeout=30)

    def _make(self) -> Bench:
        if self.failures:
            raise self.failures.pop(0)
        self.benches.append(Bench())
        self._more.release()
        return self.benches[-1]

    def next_with(self, calls: int) -> Bench:
        """The next bench, when it has been given so many calls."""
        assert self._more.acquire(timeout=30)
        bench, seen = self.benches[-1], threading.Event()
        while len(bench.calls) < calls:
            seen.wait(0.001)
        return bench


def test_what_was_in_flight_is_sent_again_under_the_same_futures() -> None:
    hall = Hall()
    futures = [hall.executor.submit(pow, 2, n) for n in range(4)]
    hall.benches[0].work(1)
    hall.benches[0].break_down()
    second = hall.next_with(3)
    for number in range(3):
        second.work(number)
    assert [future.result(30) for future in futures] == [1, 2, 4, 8]
    assert hall.benches[0].was_shut_down
    hall.executor.shutdown()
    assert second.was_shut_down


def test_an_executor_that_breaks_on_submission_is_made_again_too() -> None:
    hall = Hall()
    hall.benches[0].is_broken = True
    future = hall.executor.submit(pow, 3, 2)
    hall.next_with(1).work(0)
    assert future.result(30) == 9
    hall.executor.shutdown()


def test_what_cannot_be_made_yet_is_tried_again() -> None:
    hall = Hall()
    future = hall.executor.submit(pow, 3, 3)
    hall.failures = [Lost(), ConnectionRefusedError()]
    hall.benches[0].break_down()
    hall.next_with(1).work(0)
    assert future.result(30) == 27
    hall.executor.shutdown()


def test_a_single_call_that_was_dropped_is_sent_again_but_not_for_ever() -> None:
    hall = Hall()
    future = hall.executor.submit(pow, 3, 3)
    for number in range(LOSSES_MAX + 1):
        assert not future.done()
        hall.benches[0].calls[number][1].set_exception(Dropped())
    assert isinstance(future.exception(30), Dropped)
    assert len(hall.benches) == 1
    hall.executor.shutdown()


def test_one_that_is_lost_again_and_again_is_given_up() -> None:
    hall = Hall()
    future = hall.executor.submit(pow, 3, 3)
    for _ in range(LOSSES_MAX):
        hall.benches[-1].break_down()
        hall.next_with(1)
    hall.benches[-1].break_down()
    with pytest.raises(LocalError, match="lost the bench 11 times in a row: kill -9"):
        future.result(30)
    with pytest.raises(LocalError, match="in a row"):
        hall.executor.submit(pow, 3, 3)
    hall.executor.shutdown()


def test_an_executor_that_cannot_be_made_for_another_reason_is_given_up() -> None:
    hall = Hall()
    future = hall.executor.submit(pow, 3, 3)
    hall.failures = [LocalError("no certificate")]
    hall.benches[0].break_down()
    with pytest.raises(LocalError, match="cannot open the bench again: no certificate"):
        future.result(30)
    hall.executor.shutdown()


def test_a_late_answer_of_one_that_is_gone_counts_and_a_late_failure_does_not() -> None:
    hall = Hall()
    early, late = hall.executor.submit(pow, 2, 2), hall.executor.submit(pow, 2, 3)
    hall.benches[0].calls[0][1].set_exception(Lost())
    second = hall.next_with(2)
    hall.benches[0].work(1)
    assert late.result(30) == 8
    assert not early.done()
    second.work(0)
    assert early.result(30) == 4
    assert is_cancelled(second, 1), "no caller waits for it any more"
    hall.executor.shutdown()


def test_a_late_answer_that_comes_while_its_call_is_sent_again_counts_too() -> None:
    benches: list[Bench] = []

    class Slow(Bench):
        def submit[**P, T](
            self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs
        ) -> Future[T]:
            future = super().submit(fn, *args, **kwargs)
            if len(self.calls) == 2 and self is not benches[0]:
                benches[0].work(1)
            return future

    def make() -> Bench:
        benches.append(Slow())
        return benches[-1]

    executor = ResilientExecutor(make, (Lost,), "the bench")
    early, late = executor.submit(pow, 2, 2), executor.submit(pow, 2, 3)
    benches[0].calls[0][1].set_exception(Lost())
    assert late.result(30) == 8
    assert is_cancelled(benches[1], 1)
    assert not early.done()
    executor.shutdown()


def test_errors_of_the_call_itself_and_cancelling_go_through() -> None:
    hall = Hall()
    wrong, unwanted = hall.executor.submit(pow, 0, -1), hall.executor.submit(pow, 1, 1)
    unwanted.cancel()
    assert hall.benches[0].calls[1][1].cancelled()
    assert wait([unwanted], timeout=30).done
    hall.benches[0].calls[0][1].set_exception(ZeroDivisionError())
    with pytest.raises(ZeroDivisionError):
        wrong.result(30)
    hall.executor.shutdown()


def test_after_the_end_nothing_waits_and_nothing_is_taken() -> None:
    hall = Hall()
    future = hall.executor.submit(pow, 1, 1)
    hall.executor.shutdown()
    hall.executor.shutdown()
    with pytest.raises(CancelledError):
        future.result(30)
    with pytest.raises(RuntimeError):
        hall.executor.submit(pow, 1, 1)


def test_an_executor_that_is_made_after_the_end_is_shut_down_too() -> None:
    benches: list[Bench] = []

    def make() -> Bench:
        benches.append(Bench())
        if len(benches) == 2:
            executor.shutdown(wait=False)
        return benches[-1]

    executor = ResilientExecutor(make, (Lost,), "the bench")
    future = executor.submit(pow, 1, 1)
    benches[0].break_down()
    executor.shutdown()  # It waits for the thread that makes the second bench.
    assert benches[-1].was_shut_down
    assert future.cancelled()
