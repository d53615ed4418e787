"""A job at a pool, as a future."""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Callable, Generator
from concurrent.futures import CancelledError, Future
from dataclasses import dataclass
from typing import Literal, Protocol, TypeVar

from nonsuch.basics.plain_numbers import whole_number_within
from nonsuch.errors import JobCancelled, PoolUnavailable
from nonsuch.networks.pool import messages
from nonsuch.search.progress import Progress, search_observer
from nonsuch.system.clock import monotonic
from nonsuch.system.interruptible_waits import Latch
from nonsuch.work.puzzle import Proof
from nonsuch.work.questions import Question

T = TypeVar("T")

JobState = Literal["queued", "running", "paused", "finished", "cancelled", "failed"]


class Cancelled(JobCancelled, CancelledError):
    """Both errors, because a future that is cancelled must raise that of `concurrent.futures`."""


def priority_of(value: object) -> int:
    """A caller's priority. Raises `LocalError` if it is invalid."""
    return whole_number_within(value, "priority", -messages.PRIORITY_MAX, messages.PRIORITY_MAX)


class Requester(Protocol):
    """What a job needs of its `ClientSession`."""

    def request(self, request: messages.Request) -> Future[object]:
        """Send a request to the pool."""

    def wait_for(self, reply: Future[T]) -> T:
        """Wait for the reply to a request."""


@dataclass(slots=True, eq=False)
class Ticket:
    """What a session knows of a job. With a `count`, its result is a list of proofs.

    `status` is the pool's latest report, and `final` the progress at the answer. For a detached
    job, `accepted` is done when the pool has it.
    """

    question: Question
    submit: messages.Submit
    count: int | None = None
    is_detached: bool = False
    is_paused: bool = False
    priority: int = 0
    status: messages.Status | None = None
    final: Progress | None = None
    accepted: Future[object] | None = None


class Job(Future[T]):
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
        self._ticket = ticket
        self._best: Proof | None = None
        self._latch = Latch(self)
        self.add_done_callback(_wake_waiters)

    # What it does now.

    @property
    def id(self) -> str:
        """The id by which `Client.job` and `nonsuch status` find it."""
        return self._ticket.submit.job

    @property
    def state(self) -> JobState:
        """Its state. It is "queued" until a miner has got a shard of it."""
        if self.done():
            return "cancelled" if self.cancelled() else "failed" if self.exception() else "finished"
        if self._ticket.is_paused:
            return "paused"
        status = self._ticket.status
        # The pool hashes one nonce itself.
        return "running" if status and (status.leases or status.done > 1) else "queued"

    @property
    def progress(self) -> Progress:
        """The pool's latest report, which comes twice a second."""
        (_, puzzle, _, nonces), status = self._ticket.question, self._ticket.status
        total = nonces.stop - nonces.start
        if self._ticket.final is not None or status is None:
            return self._ticket.final or Progress(0, total, 0.0, None)
        nonce, best = status.nonce, self._best
        if nonce is not None and nonce in nonces and (best is None or best.nonce != nonce):
            best = self._best = puzzle.prove(nonce)
        return Progress(status.done, total, status.seconds, best)

    def running(self) -> bool:
        """Whether its `state` is "running". Unlike other futures, it can still be cancelled."""
        return self.state == "running"

    def __repr__(self) -> str:
        """Its id, its state, and its answer or its hashes so far."""
        state, status = self.state, self._ticket.status
        if state == "finished" and isinstance(result := self.result(), Proof):
            return f"<Job {self.id}: finished, nonce {result.nonce}>"
        hashes = "" if self.done() or status is None else f", {status.done:,} hashes"
        return f"<Job {self.id}: {state}{hashes}>"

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
        if progress or not self._latch.is_open:
            self._wait_until_done(math.inf if timeout is None else monotonic() + timeout, progress)
        if self.cancelled():
            raise Cancelled(f"job {self.id} was cancelled")
        return super().result()

    def _wait_until_done(
        self, deadline: float, progress: Callable[[Progress], None] | bool | None
    ) -> None:
        """Short waits, because on Windows Ctrl-C ends no long one."""
        ticket, reported = self._ticket, None
        with search_observer(progress, ticket.question.puzzle, ticket.question.target) as observe:
            while not self._latch.is_open and (seconds := deadline - monotonic()) > 0:
                if observe is not None and ticket.status is not reported:
                    reported = ticket.status
                    observe(self.progress)
                self._latch.wait(seconds)
            if not self.done():
                raise TimeoutError(f"job {self.id} is {self.state}: wait again, or cancel it")
            if observe is not None and ticket.final is not None:
                observe(ticket.final)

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

        For a detached job the call waits for the pool, and raises a `PoolError` if that refuses.
        """
        if self.done():
            return self.cancelled()
        request = self._session.request(messages.Withdraw(self.id))
        if self._ticket.is_detached and not self._session.wait_for(request):
            return self.cancelled()
        return super().cancel()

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
        request = messages.Schedule(self.id, paused, priority)
        if self.done() or not session.wait_for(session.request(request)):
            return False
        # A job that waits in the client gets no report.
        ticket.is_paused = ticket.is_paused if paused is None else paused
        ticket.priority = ticket.priority if priority is None else priority
        return True


def completion_of(future: Future[T]) -> asyncio.Event:
    """An event of the running loop that is set when the future is done."""
    loop, is_done = asyncio.get_running_loop(), asyncio.Event()

    def wake(_: object) -> None:
        with contextlib.suppress(RuntimeError):  # The loop has been closed.
            loop.call_soon_threadsafe(is_done.set)

    future.add_done_callback(wake)
    return is_done


def _wake_waiters(job: Future[T]) -> None:
    """`wait` and `as_completed` see a cancelled future only after this call."""
    if job.cancelled():
        job.set_running_or_notify_cancel()
