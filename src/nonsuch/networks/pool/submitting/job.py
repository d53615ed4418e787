"""A job at a pool, as a future."""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Callable, Generator
from concurrent.futures import CancelledError, Future
from dataclasses import dataclass
from functools import partial
from time import monotonic
from typing import Protocol, cast

from msgspec.structs import replace

from nonsuch.errors import JobCancelled, LocalError, PoolUnavailable
from nonsuch.live.log_handlers import is_in_handler
from nonsuch.networks.pool import messages
from nonsuch.networks.pool.client import request_of
from nonsuch.networks.pool.statistics import JobState, job_state
from nonsuch.networks.pool.submitting.answer_thread import call_back
from nonsuch.networks.pool.submitting.requests import new_job_id, validate_name
from nonsuch.search.progress import Progress, search_observer
from nonsuch.support.basics.plain_numbers import whole_number_within
from nonsuch.support.system.interruptible_waits import Latch
from nonsuch.work.hashcash import Stamp, unfinished_stamp
from nonsuch.work.puzzle import Proof
from nonsuch.work.questions import Question, expected_work

_WANTED: set[object] = set()
"""Open jobs that have a callback, or whose id the program has read. The program waits for them,
also without a reference to them."""


class Cancelled(JobCancelled, CancelledError):
    """Both errors, because a future that is cancelled must raise that of `concurrent.futures`."""


def priority_of(value: object) -> int:
    """A caller's priority. Raises `LocalError` if it is invalid."""
    return whole_number_within(value, "priority", -messages.PRIORITY_MAX, messages.PRIORITY_MAX)


class Requester(Protocol):
    """What a job needs of its `ClientSession`."""

    def request(self, request: messages.Request) -> Future[object]:
        """Send a request to the pool."""

    def send(self, message: messages.Withdraw | messages.Fetched) -> None:
        """The same without a reply."""

    def check_may_wait(self, *, blocks: bool) -> None:
        """Raise `LocalError` if an open job could never end for the caller."""

    def wait_for[T](self, reply: Future[T]) -> T:
        """Wait for the reply to a request."""

    def turn(self, name: str) -> contextlib.AbstractContextManager[None]:
        """Wait until no other thread asks about this id."""

    def wait_for_ended[T](self, job: Job[T]) -> None:
        """If the pool has ended a job, let its `state` show that."""


@dataclass(slots=True, eq=False)
class Ticket:
    """What a session knows of a job. With a `count`, its result is a list of proofs.

    `status` is the pool's latest report, and `final` the progress at the answer. For a detached
    job, `accepted` is done when the pool has it, and None once its call has returned. `stamp` is
    the caller's own text of a stamp. `complete` is the call that completes the job, while that
    waits in the thread for answers. A job `has_ended` once the pool reports no more on it.
    """

    question: Question
    submit: messages.Submit
    count: int | None = None
    is_detached: bool = False
    is_paused: bool = False
    has_ended: bool = False
    priority: int = 0
    stamp: bytes | str = ""
    status: messages.Status | None = None
    final: Progress | None = None
    accepted: Future[object] | None = None
    complete: Callable[[], None] | None = None
    _best: Proof | None = None

    @classmethod
    def of(
        cls,
        question: Question,
        count: int | None = None,
        priority: int = 0,
        *,
        detach: bool = False,
    ) -> Ticket:
        """A new job. Its id is never used again, so a late copy of it must not start it."""
        submit = request_of(question, new_job_id(), count or 1, priority)
        submit = replace(submit, again=True, detached=detach)
        return cls(question, submit, count, detach, priority=priority)

    def set_id(self, job: object, subject: object) -> None:
        """Detach it, with the caller's own id. `subject` is the caller's too."""
        name, self.is_detached = validate_name(job, "a job's id", least=1), True
        self.submit = replace(self.submit, job=name, again=False, detached=True)
        if self.question.subject.is_stamp and isinstance(subject, bytes | str):
            self.stamp = subject

    def adopt(self, earlier: Question) -> bool:
        """Whether it asks the same. A stamp takes the date and the random field of the earlier."""
        subject, _, target, nonces = self.question
        with contextlib.suppress(LocalError):
            if self.stamp:
                fields = Stamp.read(earlier.puzzle.prefix)
                message = str(unfinished_stamp(self.stamp, fields.date, fields.random)).encode()
                subject = subject._replace(message=message)
                self.question = subject.ask(target, nonces.start, nonces.stop)
        return self.question[1:] == earlier[1:]

    @property
    def progress(self) -> Progress:
        """See `Job`."""
        (_, puzzle, _, nonces), status = self.question, self.status
        if self.final is not None or status is None:
            return self.final or self.progress_at(0, 0.0, None)
        nonce, best = status.nonce, self._best
        if nonce is not None and nonce in nonces and (best is None or best.nonce != nonce):
            best = self._best = puzzle.prove(nonce)
        return self.progress_at(status.done, status.seconds, best)

    def progress_at(self, hashes: int, seconds: float, best: Proof | None) -> Progress:
        """Its progress after this work."""
        _, puzzle, target, nonces = self.question
        expected = expected_work(puzzle, target, self.submit.count)
        return Progress(hashes, nonces.stop - nonces.start, seconds, best, expected=expected)

    def wait[T](
        self, latch: Latch[T], seconds: float, progress: Callable[[Progress], None] | bool | None
    ) -> None:
        """Short waits, because on Windows Ctrl-C ends no long one."""
        deadline, reported = monotonic() + seconds, None
        with search_observer(progress) as observe:
            while not latch.is_open and (seconds := deadline - monotonic()) > 0:
                if observe is not None and self.status is not reported:
                    reported = self.status
                    observe(self.progress)
                # The thread for answers may run a callback that logs, and so wait for this thread.
                if not latch.wait(seconds) and (complete := self.complete) and is_in_handler():
                    complete()
            if observe is not None and self.final is not None:
                observe(self.final)


class Job[T](Future[T]):
    """A job at a pool: a `concurrent.futures.Future` that can also be awaited. A `Client` makes it.

    Its result is a `Proof`, or a list of them if it was submitted with `count`. Callbacks run in a
    thread of the client, and must not wait for the result of a job.

    >>> with nonsuch.LocalPool(1) as pool:
    ...     job = pool.submit("hello", upto=999)
    ...     job.result(timeout=60).nonce, job.done()
    (227, True)
    """

    def __init__(self, session: Requester, ticket: Ticket) -> None:
        super().__init__()
        self._session = session
        self._ticket, self._id = ticket, ticket.submit.job
        self._wakers: dict[Callable[[Future[T]], object], asyncio.AbstractEventLoop] = {}
        self._latch = Latch(cast("Future[T]", super()))  # Its callback is not the program's.
        super().add_done_callback(_wake_waiters)

    # What it does now.

    @property
    def id(self) -> str:
        """The id for `Client.job` and `nonsuch status`. Reading it keeps the job's client open."""
        self._keep_until_done()
        return self._id

    def _keep_until_done(self) -> None:
        _WANTED.add(self)
        if self.done():
            _WANTED.discard(self)

    @property
    def state(self) -> JobState:
        """Its state. It is "queued" until a miner has got a shard of it."""
        if self.done():
            return "cancelled" if self.cancelled() else "failed" if self.exception() else "finished"
        status = self._ticket.status
        # The pool hashes one nonce itself.
        has_begun = status and (status.leases or status.done > 1)
        return job_state(paused=self._ticket.is_paused, queued=not has_begun)

    @property
    def progress(self) -> Progress:
        """The pool's latest report, which comes twice a second while the job runs."""
        return self._ticket.progress

    def running(self) -> bool:
        """Whether its `state` is "running". Unlike other futures, it can still be cancelled."""
        return self.state == "running"

    def __repr__(self) -> str:
        """Its id, its state, and its answer or its hashes so far."""
        state, status = self.state, self._ticket.status
        if state == "finished" and isinstance(result := super().result(), Proof):
            return f"<Job {self._id}: finished, nonce {result.nonce}>"
        hashes = "" if self.done() or status is None else f", {status.done:,} hashes"
        return f"<Job {self._id}: {state}{hashes}>"

    # Its result.

    def result(
        self,
        timeout: float | None = None,
        *,
        progress: Callable[[Progress], None] | bool | None = None,
    ) -> T:
        """Wait for the answer. `progress=True` shows a bar; a function gets each new report.

        After `timeout` seconds it raises `TimeoutError`, and the job goes on. It raises `NoProof`
        if no nonce meets the target, and a `PoolError` if the pool gives no valid answer.
        """
        try:
            if not self._latch.is_open:
                self._session.check_may_wait(blocks=timeout is None)
            if progress or not self._latch.is_open:
                self._ticket.wait(self._latch, math.inf if timeout is None else timeout, progress)
            if not self.done():
                raise TimeoutError(f"job {self._id} is {self.state}: wait again, or cancel it")
            if self.cancelled():
                raise Cancelled(f"job {self._id} was cancelled")
            if self._ticket.submit.detached and self._ticket.final is not None:
                self._ticket.submit = replace(self._ticket.submit, detached=False)  # Only once.
                self._session.send(messages.Fetched(self._id))
            return super().result()
        finally:
            del self  # A notebook keeps the last traceback, and that must not keep the job alive.

    def exception(self, timeout: float | None = None) -> BaseException | None:
        """Wait for the end, and return what `result` would raise; None for an answer."""
        if not self.done():
            self._session.check_may_wait(blocks=timeout is None)
            self._ticket.wait(self._latch, math.inf if timeout is None else timeout, None)
        return super().exception(0)

    def add_done_callback(self, fn: Callable[[Future[T]], object]) -> None:
        """Call `fn` with the job when it has ended; for `asyncio.wait`, in the caller's loop."""
        if not self.done():
            self._session.check_may_wait(blocks=False)
        if getattr(fn, "__module__", "") == asyncio.wait.__module__:
            self._wakers[fn] = asyncio.get_running_loop()
        else:
            self._keep_until_done()
            super().add_done_callback(partial(call_back, fn))
        if self.done():
            self._wake_loops()

    def remove_done_callback(self, fn: Callable[[Future[T]], object]) -> int:
        """For `asyncio.wait`, which removes its own callback. Returns how many were removed."""
        return int(self._wakers.pop(fn, None) is not None)

    def _wake_loops(self) -> None:
        _WANTED.discard(self)
        for waker in [*self._wakers]:
            with contextlib.suppress(KeyError, RuntimeError):  # The wait or its loop has ended.
                self._wakers.pop(waker).call_soon_threadsafe(waker, self)

    def __await__(self) -> Generator[object, None, T]:
        """Await the result. If the task is cancelled, so is the job, unless it is detached."""
        return self._await_result().__await__()

    async def _await_result(self) -> T:
        try:
            await completion_of(self).wait()
        except asyncio.CancelledError:
            if not self._ticket.is_detached:
                self.cancel()
            raise
        return self.result()

    # Steering.

    def cancel(self) -> bool:
        """End the job, also while it runs. Returns False if it has finished or failed.

        If it has failed in an outage, the call still ends it at the pool, unless it is detached.
        For a detached job the call waits for the pool, and raises a `PoolError` if that refuses.
        """
        session, ticket = self._session, self._ticket
        if not self.done():
            session.check_may_wait(blocks=False)
        if not ticket.is_detached:
            if ticket.final is None and not self.cancelled():
                session.send(messages.Withdraw(self._id, final=True))
        elif self.done() or not self._withdraw():
            session.wait_for_ended(self)
            return self.cancelled()
        return super().cancel()

    def _withdraw(self) -> object:
        with self._session.turn(self._id):
            return self._session.wait_for(self._session.request(messages.Withdraw(self._id)))

    def pause(self) -> bool:
        """Pause the job, also through a restart of the pool. Returns False if it has ended.

        It loses no work: the call returns when the miners have finished the shards that they have
        begun, usually within two seconds.
        """
        try:
            return self._send_schedule(paused=True)
        except PoolUnavailable:
            if self.state == "paused":  # A relay may need a minute for its shard.
                return True
            raise

    def resume(self) -> bool:
        """Continue a paused job. Returns False if it has ended."""
        return self._send_schedule(paused=False)

    @property
    def priority(self) -> int:
        """Of one user's jobs, those with the highest priority run. You can change it."""
        return self._ticket.priority

    @priority.setter
    def priority(self, priority: int) -> None:
        self._send_schedule(priority=priority_of(priority))

    def _send_schedule(self, *, paused: bool | None = None, priority: int | None = None) -> bool:
        session, ticket = self._session, self._ticket
        request = messages.Schedule(self._id, paused, priority)
        if self.done() or not session.wait_for(session.request(request)):
            return False
        # A job that waits in the client gets no report.
        ticket.is_paused = ticket.is_paused if paused is None else paused
        ticket.priority = ticket.priority if priority is None else priority
        return True


def completion_of[T](future: Future[T]) -> asyncio.Event:
    """An event of the running loop that is set when the future is done."""
    loop, is_done = asyncio.get_running_loop(), asyncio.Event()

    def wake(_: object) -> None:
        with contextlib.suppress(RuntimeError):  # The loop has been closed.
            loop.call_soon_threadsafe(is_done.set)

    future.add_done_callback(wake)
    return is_done


def _wake_waiters[T](job: Future[T]) -> None:
    """`wait` and `as_completed` see a cancelled future only after this call."""
    if job.cancelled():
        job.set_running_or_notify_cancel()
    cast("Job[T]", job)._wake_loops()
