"""The connection of a Python program to a pool: between its jobs and the `JobTracker` core.

The core runs in an event loop, and any thread may send requests. A further thread checks the
answers and completes the jobs, so neither a slow hash nor a callback delays the connection. Log
handlers run in neither thread, and what one raises ends the session: its jobs raise it too.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import os
import random
import ssl
import threading
import weakref
from collections import deque
from collections.abc import Callable, Iterable, Iterator, MutableMapping, Sequence
from concurrent.futures import Future, InvalidStateError, wait
from dataclasses import replace
from functools import partial
from time import monotonic
from typing import NamedTuple, cast

from nonsuch.errors import JobCancelled, LocalError, NoProof, PoolRefused, PoolUnavailable
from nonsuch.live.driver import Node
from nonsuch.live.log_handlers import is_handling_warning, is_in_handler, log_warning
from nonsuch.live.tcp import STOPPING, Address
from nonsuch.networks.pool import facts, messages
from nonsuch.networks.pool.client import described_question
from nonsuch.networks.pool.job_tracker import Decided, JobTracker, Leave
from nonsuch.networks.pool.submitting.answer_thread import AnswerThread
from nonsuch.networks.pool.submitting.job import Job, Ticket, completion_of
from nonsuch.networks.pool.submitting.requests import error_of, user_hello, validate_name
from nonsuch.networks.pool.submitting.verification import proofs_of, verify_answer
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.node import LOCAL, Received
from nonsuch.protocols import service_detection
from nonsuch.support.system.interruptible_waits import result_of
from nonsuch.support.text.addresses import HostPort, address_text, parse_host_port
from nonsuch.support.text.invitations import (
    file_to_follow,
    read_address,
    refuse_invitation,
    shown_address,
)
from nonsuch.work.puzzle import Proof

WITHDRAW_SECONDS = 2.0
WITHDRAW_BATCH_SECONDS = 10.0
WITHDRAW_SECONDS_MAX = 30.0
"""How long a session that closes waits for a silent pool to withdraw a few jobs or a batch, and for
a pool that replies. Ten thousand withdrawals take some seconds."""

GRACE_SECONDS = 1.0
"""How much longer than the core a caller waits: the core knows why the pool does not answer."""

OWN_SEARCH_PART = 0.05
OWN_SEARCH_SECONDS_FREE = 0.25
"""The part of its time, and the time at first, that a client spends on searching short jobs again.
If it searched all of them, a pool would be no faster than the client alone."""

ENDED_SECONDS_MAX = 5.0
"""How long a call waits until the answer that came with its job is checked. That takes a moment,
but a callback may hold the thread for answers, and wait for the caller."""

UNUSED_POLL_SECONDS = 0.25
"""How often a session without a client looks whether the program still has one of its jobs."""

NAMED_JOBS_MAX = 10
"""Ids in the warning about jobs that could not be withdrawn."""

_Local = messages.Request | messages.Fetched | Leave
_CHANGES = messages.Schedule, messages.Withdraw

_log = logging.getLogger("nonsuch.networks.pool.submitting")


class Patience(NamedTuple):
    """Seconds until a session gives its jobs up: before its first contact, and after it.

    It logs why a job waits once the job is `quiet` seconds old.
    """

    contact: float
    outage: float
    quiet: float = 0.0


class ClientSession:
    """Call `run` once in an event loop, and `close` in the same loop.

    `welcomed` is done when the pool has accepted the client, or will not. A session that `is_kept`
    stays open without a client.
    """

    def __init__(
        self, address: str, token: object, tls: object, patience: Patience, user: object = ""
    ) -> None:
        address = address_text(address, "the pool's address")
        self._dial, token = _address_and_token(address, validate_name(token, "a token"), tls)
        self.pool = HostPort(self._dial.host, self._dial.port)
        self._shown = shown_address(address) if self._dial.fingerprint else self.pool
        hello = user_hello(token, validate_name(user, "user"), takes_clear=True)
        core = self._core = JobTracker(
            hello, random.Random(), contact_seconds=patience.contact, outage_seconds=patience.outage
        )
        self._node = Node(
            core,
            dial=self._dial,
            observe=self._on_fact,
            local=self._on_message,
            ready=self._on_ready,
        )
        self._patience = patience
        self.welcomed: Future[object] = Future()
        self._jobs: MutableMapping[str, Job[object]] = {}
        self._requests: dict[str, deque[tuple[_Local, Future[object]]]] = {}
        """What waits for the pool's reply, by job; a request for a report has no job."""
        self._turns: dict[str, Future[object]] = {}
        self._inbox: deque[tuple[_Local, Future[object] | None]] = deque()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._ended: Future[object] = Future()
        self._is_called = False
        self._error: BaseException | None = None
        self._handler_error: BaseException | None = None
        self._is_closed = self.is_kept = False
        self._process = os.getpid()
        self._answers = AnswerThread()
        self._search_from = monotonic() - OWN_SEARCH_SECONDS_FREE / OWN_SEARCH_PART
        """When the client may search a job again."""
        self._why_refused = ""
        self._warned: set[str] = set()
        self._is_nested = is_handling_warning.get()
        self._silent_since = monotonic()

    # For any thread.

    def submit(self, tickets: Iterable[Ticket]) -> list[Job[object]]:
        """Make a job of each ticket. An id that is open already gives the same job again."""
        self._raise_if_closed()
        jobs = []
        for ticket in tickets:
            job = self._jobs.setdefault(ticket.submit.job, Job(self, ticket))
            if (stored := job._ticket) is ticket:
                ticket.accepted = Future() if ticket.is_detached else None
                self._queue_request(ticket.submit, ticket.accepted)
            elif not (ticket.adopt(stored.question) and stored.count == ticket.count):
                raise PoolRefused(f"another job already has the id {job._id!r}: choose a new one")
            ticket.accepted = stored.accepted
            jobs.append(job)
        return jobs

    def request(self, request: messages.Request) -> Future[object]:
        """Send a request.

        The result is the report for an `Ask`, and the job for a `Watch`, once the pool has it. For
        a change it is whether the pool has made it.
        """
        self.check_may_wait(blocks=False)
        reply: Future[object] = Future()
        self._queue_request(request, reply)
        return reply

    def send(self, message: messages.Withdraw | messages.Fetched | Leave) -> None:
        """The same without a reply. The child of a fork leaves its parent's connection alone."""
        if os.getpid() == self._process:
            self._queue_request(message, None)

    def check_may_wait(self, *, blocks: bool) -> None:
        """Raise `LocalError` if an open job could never end for the caller."""
        if os.getpid() != self._process:
            raise LocalError(
                "this job was submitted before a fork, and belongs to the parent process: get it"
                " here with Client.job(job.id)"
            )
        if blocks and threading.current_thread() is self._answers.thread and not is_in_handler():
            raise LocalError("a callback cannot wait for another job: give that one a callback too")

    def wait_for[T](self, reply: Future[T]) -> T:
        """Raises `PoolUnavailable` if the reply takes too long, and no other job moves either."""
        seconds, steps = self._patience.outage, -1
        while steps != self._core.steps:
            steps = self._core.steps
            with contextlib.suppress(TimeoutError):
                return result_of(reply, None if seconds == math.inf else seconds + GRACE_SECONDS)
        why = f"no reply within {seconds:g} s; it may be frozen, so try again later"
        if self._why_refused:
            why = f"{self._why_refused}, for {seconds:g} s; try again later, or with fewer jobs"
        raise error_of(self.pool, why, "later")

    @contextlib.contextmanager
    def turn(self, name: str) -> Iterator[None]:
        """Wait until no other thread asks about this id: a reply names only the job.

        If that thread finds no pool, all that wait fail with it.
        """
        own: Future[object] = Future()
        while (earlier := self._turns.setdefault(name, own)) is not own:
            self.wait_for(earlier)
        try:
            yield
        except PoolUnavailable as error:
            own.set_exception(error)
            raise
        finally:
            del self._turns[name]
            _set_future(own, None)

    def wait_for_ended[T](self, job: Job[T]) -> None:
        """If the pool has ended a job, let its `state` show that. A callback cannot wait for it."""
        if job._ticket.has_ended and threading.current_thread() is not self._answers.thread:
            wait([job], ENDED_SECONDS_MAX)

    def keep_jobs(self, names: Iterable[str]) -> None:
        """The program has read these ids, of which some may be ours."""
        for job in filter(None, map(self._jobs.get, names)):
            job._keep_until_done()

    def cancel_jobs(self) -> list[Job[object]]:
        """Take no further jobs, return the detached ones, and cancel the others for `close`."""
        self._is_closed = True
        jobs = list(self._jobs.values())
        for job in jobs:
            if not job._ticket.is_detached:
                Future.cancel(job)
        return [job for job in jobs if not job.done()]

    def _raise_if_closed(self) -> None:
        if self._is_closed:
            raise LocalError("this client is closed: make a new one")
        if self._error is not None:
            raise self._error

    def _queue_request(self, request: _Local, reply: Future[object] | None) -> None:
        self._inbox.append((request, reply))
        if self._error is not None:
            self._fail_all_futures(self._error)
        elif not self._is_called and self._loop is not None:
            self._is_called = True
            with contextlib.suppress(RuntimeError):  # `run` has just failed this request.
                self._loop.call_soon_threadsafe(self._deliver_requests)

    # In the event loop.

    async def run(self) -> None:
        """Keep the connection until `close`, or until the pool refuses this client."""
        error: BaseException = PoolUnavailable(
            f"the client of the pool at {self.pool} is closed; a detached job goes on, and"
            " Client.job(ID) gets its answer"
        )
        try:
            await self._node.run()
            if self._core.failure is not None:
                error = error_of(self.pool, self._core.failure, "refused")
            if self._handler_error is not None:
                error = self._handler_error
                await self._withdraw_on_new_link()
        except asyncio.CancelledError:
            await self._withdraw_on_new_link()
            raise
        except (Exception, SystemExit) as failure:  # noqa: BLE001  # The jobs raise it.
            error = failure
        finally:
            self._error = error
            self._fail_all_futures(error)
            self._ended.set_result(None)

    async def close(self) -> None:
        """Cancel the jobs that are not detached, and let `run` end."""
        self.cancel_jobs()
        for job in list(self._jobs.values()):
            if job._ticket.accepted and job._ticket.submit.again:  # Its call has not returned.
                self.send(messages.Withdraw(job._id, final=True))
        self.send(Leave())
        if self._core.heard or self._core.attached:
            await self._wait_while_pool_replies(self._ended)
            if names := self._core.attached:
                ids = " ".join(names) if len(names) <= NAMED_JOBS_MAX else "--all"
                what = f"its {len(names):,} jobs and all your others" if ids == "--all" else "it"
                text = "work may go on; to end %s: nonsuch cancel %s %s"
                log_warning(text, what, self._shown, ids, log=_log)
        self._node.stop()

    async def withdraw(self, tickets: Sequence[Ticket]) -> None:
        """Their call has failed. An id of the caller's own may name an earlier job, which stays."""
        replies = [
            self.request(messages.Withdraw(ticket.submit.job, final=ticket.submit.again))
            for ticket in reversed(tickets)  # Or the last ones would take the room of the first.
            if ticket.accepted or (ticket.submit.again and ticket.submit.job in self._jobs)
            if ticket.submit.again or ticket.submit.job in self._core.waiting
        ]
        if replies:
            self._deliver_requests()  # Now, or a job that waits could reach the pool before them.
            await self._wait_while_pool_replies(replies[-1])

    async def _wait_while_pool_replies(self, reply: Future[object]) -> None:
        """Wait for the end of withdrawals, but not for long."""
        self._silent_since, is_done = monotonic(), completion_of(reply)
        deadline = self._silent_since + WITHDRAW_SECONDS_MAX
        has_batch = self._core.link.peer and len(self._core.attached) > NAMED_JOBS_MAX
        patience = WITHDRAW_BATCH_SECONDS if has_batch else WITHDRAW_SECONDS
        while (seconds := min(deadline, self._silent_since + patience) - monotonic()) > 0:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(is_done.wait(), seconds)
                return

    async def _withdraw_on_new_link(self) -> None:
        """A loop that ends cancels all its tasks at once, so `close` finds no connection."""
        core = JobTracker(self._core.link.hello, random.Random())
        core.attached = self._core.attached
        core.on_local(Leave())
        with contextlib.suppress(TimeoutError, LocalError):
            async with asyncio.timeout(WITHDRAW_SECONDS if core.attached else 0):
                await Node(core, dial=self._dial).run()

    async def wait_until_unused(self) -> None:
        """The client is gone. Return when the program has no open job either."""
        self._jobs = weakref.WeakValueDictionary(self._jobs)
        while not all(map(Future.done, self._jobs.values())):  # noqa: ASYNC110
            await asyncio.sleep(UNUSED_POLL_SECONDS)

    def _on_ready(self, _node: Node) -> None:
        self._loop = asyncio.get_running_loop()
        self._deliver_requests()

    def _deliver_requests(self) -> None:
        self._is_called = False
        self._node.deliver(Received(LOCAL, request) for request in self._drain_inbox())

    def _drain_inbox(self) -> Iterable[_Local]:
        for _ in range(len(self._inbox)):
            request, reply = self._inbox.popleft()
            name = "" if isinstance(request, messages.Ask | Leave) else request.job
            if reply is not None:
                self._requests.setdefault(name, deque()).append((request, reply))
            if isinstance(request, messages.Watch) and name in self._jobs:
                self._resolve_requests(name, messages.Watch, self._jobs[name])
            else:
                yield request

    def _on_message(self, message: object) -> None:
        self._silent_since = monotonic()
        match message:
            case messages.Status():
                self._on_status(message)
            case messages.Answer():
                self._on_answer(message)
            case messages.Ended():
                self._on_ended(message)
            case messages.Submit():
                self._on_job_description(message)
            case messages.Report():
                _set_future(self._requests[""].popleft()[1], message.statistics)
            case messages.Welcome():
                self._warned, self._why_refused = set(), ""
                _set_future(self.welcomed, message)
            case Decided():
                self._on_decided(message)
            case _:
                pass

    def _on_decided(self, decided: Decided) -> None:
        name = decided.job
        if not decided.reason:
            self._resolve_requests(name, _CHANGES, name in self._jobs)
        elif decided.cause != "done":  # Then the answer follows.
            error = self._exception_for(decided)
            self._resolve_requests(name, (*_CHANGES, messages.Ask), error)
            if not name:
                _set_future(self.welcomed, error)

    def _exception_for(self, failure: messages.Ended | Decided) -> LocalError:
        return error_of(self.pool, failure.reason, failure.cause, was_heard=self._core.heard)

    def _resolve_requests(self, name: str, kinds: type | tuple[type, ...], result: object) -> None:
        for request, reply in self._requests.pop(name, ()):
            if isinstance(request, kinds):
                _set_future(reply, result)
            else:
                self._requests.setdefault(name, deque()).append((request, reply))

    def _mark_accepted(self, job: Job[object]) -> None:
        self._resolve_requests(job._id, messages.Submit, None)  # A ticket must not hold its job.
        self._resolve_requests(job._id, messages.Watch, job)

    def _on_status(self, status: messages.Status) -> None:
        if status.why == facts.DOUBTFUL:
            self._warn(f"job {status.job!r} is doubtful: {status.why}", self._on_handler_error)
        if status.is_last or (job := self._jobs.get(status.job)) is None:
            return  # The answer follows the last one.
        ticket = job._ticket
        if ticket.status is None:
            self._why_refused = ""
        ticket.status, ticket.is_paused, ticket.priority = status, status.paused, status.priority
        self._mark_accepted(job)
        if status.silent + status.unable < status.miners:
            self._warned.discard("waits")
        elif status.seconds >= self._patience.quiet and (
            why := facts.progress_of(status).why_waiting
        ):
            wanted = "a correct miner" if why == facts.CAUGHT else "one"
            self._warn_once("waits", f"{why}; the job waits for {wanted}")

    def _on_job_description(self, submit: messages.Submit) -> None:
        try:
            question = described_question(submit)
        except LocalError as error:
            self._end_job(submit.job, error)
            return
        described = Ticket(question, submit, submit.count if submit.count > 1 else None, True)
        ticket = self._jobs.setdefault(submit.job, Job(self, described))._ticket
        if not (ticket.adopt(question) and ticket.submit.count == submit.count):
            self._end_job(submit.job, error_of(self.pool, messages.ID_IN_USE, "refused"))

    def _on_answer(self, answer: messages.Answer) -> None:
        self._warned.discard("waits")  # A short job has no status that shows its miners.
        if (job := self._jobs.pop(answer.job, None)) is not None:
            job._ticket.has_ended = True
            self._mark_accepted(job)
            self._complete(job, partial(self._result_or_error, job._ticket, answer))
        self._resolve_requests(answer.job, _CHANGES, result=False)

    def _on_ended(self, ended: messages.Ended) -> None:
        job, error = self._jobs.get(ended.job), self._exception_for(ended)
        if job and job._ticket.stamp and ended.reason == messages.ID_IN_USE:
            # The other job may be an earlier call for the same stamp.
            watch = Received(LOCAL, messages.Watch(ended.job, describe=True))
            asyncio.get_running_loop().call_soon(self._node.deliver, [watch])
            return
        if job and job._ticket.status and ended.cause == "later":
            error = PoolUnavailable(f"{error}; job {ended.job} goes on when the pool is back")
            self.is_kept = True  # The program may fetch it with a new client.
        self._end_job(ended.job, error, ended.cause)

    def _end_job(self, name: str, error: LocalError, cause: str = "") -> None:
        """Remove the job before a call returns: the next call may make one with the same id."""
        if (job := self._jobs.pop(name, None)) is not None:
            job._ticket.has_ended = True
        if cause in ("cancelled", "done", "expired"):
            self._resolve_requests(name, messages.Withdraw, cause == "cancelled")
            self._resolve_requests(name, messages.Schedule, result=False)
        if job and cause == "cancelled" and not job._ticket.submit.again:
            self._resolve_requests(name, messages.Submit, None)  # Its own id gives this job.
        self._resolve_requests(name, object, error)
        if job is not None and not job.done():
            self._complete(job, lambda: error)

    def _complete(self, job: Job[object], outcome: Callable[[], object]) -> None:
        """Use the thread for answers, because the job's callbacks must not block the loop."""

        def complete() -> None:
            job._ticket.complete = None
            if isinstance(result := outcome(), JobCancelled):
                Future.cancel(job)
            else:
                _set_future(job, result)

        job._ticket.complete = complete
        self._answers.run(complete)

    def _fail_all_futures(self, error: BaseException) -> None:
        """The node has ended. Any thread may call this."""
        _set_future(self.welcomed, error)
        with contextlib.suppress(IndexError):
            while True:
                if (reply := self._inbox.popleft()[1]) is not None:
                    _set_future(reply, error)
        for name in list(self._requests):
            self._resolve_requests(name, object, error)
        with contextlib.suppress(KeyError):
            while True:
                self._complete(self._jobs.popitem()[1], lambda: error)

    def _on_fact(self, fact: object) -> None:
        if isinstance(fact, facts.ConnectionLost) and fact.why != STOPPING:
            self._warn_once("lost", f"{fact.why}; {fact.then}")
        elif isinstance(fact, facts.PoolRefused):
            self._why_refused = fact.reason
            self._warn_once("refused", f"{fact.reason}; trying again")

    def _warn_once(self, kind: str, text: str) -> None:
        if kind not in self._warned and not self._is_closed:
            self._warned.add(kind)
            # A part of the text can be the pool's, and must not move the cursor.
            self._warn(repr(text)[1:-1], self._on_handler_error)

    def _warn(self, text: str, on_error: Callable[[BaseException], object]) -> None:
        if not self._is_nested:
            log_warning("the pool at %s: %s", self.pool, text, log=_log, on_error=on_error)

    def _on_handler_error(self, error: BaseException) -> None:
        """In the handler's thread, where `sys.exit` would not end the program."""
        self._handler_error = error
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            cast("asyncio.AbstractEventLoop", self._loop).call_soon_threadsafe(self._node.stop)

    # In the thread for answers.

    def _result_or_error(self, ticket: Ticket, answer: messages.Answer) -> object:
        try:
            proofs = self._verified_proofs(ticket, answer)
        except BaseException as error:  # noqa: BLE001  # The job raises it.
            return error
        nonces, best = ticket.question.nonces, proofs[0] if proofs else None
        ticket.final = ticket.progress_at(answer.hashes, answer.seconds, best)
        if ticket.count is not None:
            return proofs
        return best or NoProof(
            f"no nonce from {nonces.start} to {nonces.stop - 1} meets the target: search a longer"
            " range, or ask for an easier target"
        )

    def _verified_proofs(self, ticket: Ticket, answer: messages.Answer) -> list[Proof]:
        """Raises `WrongAnswer`, and what a log handler raises."""
        question, count = ticket.question, ticket.count or 1
        proofs = proofs_of(question, answer.nonces, count, self.pool)
        began = monotonic()
        may_search = began >= self._search_from
        verdict = verify_answer(question, proofs, self.pool, count=count, may_search=may_search)
        if may_search:
            earliest = began - OWN_SEARCH_SECONDS_FREE / OWN_SEARCH_PART
            pause = (monotonic() - began) / OWN_SEARCH_PART
            self._search_from = max(self._search_from, earliest) + pause
        if verdict.warning:
            self._warn(verdict.warning, (errors := list[BaseException]()).append)
            if errors:
                raise errors[0]
        return proofs


def _set_future(future: Future[object], result: object) -> None:
    with contextlib.suppress(InvalidStateError):
        if isinstance(result, BaseException):
            future.set_exception(result)
        else:
            future.set_result(result)


def _address_and_token(typed: str, token: str, tls: object) -> tuple[Address, str]:
    refuse_invitation(token, "token=")
    pool, file = read_address(typed)
    wire, context = partial(PoolWire, accepts_puzzles=True), _tls_context(tls)
    if isinstance(pool, str):
        server = parse_host_port(pool, "the pool's address", service_detection.POOL.port)
        is_bare = not token and context is None
        return Address(*server, wire, context, has_token=bool(token), may_be_own=is_bare), token
    if context is not None:
        raise LocalError("an invitation names its certificate: remove tls=")
    dial = Address(*pool.address, wire, fingerprint=pool.fingerprint, sends_key=not token)
    return replace(dial, invitation_file=file_to_follow(file)), token or pool.key


def _tls_context(tls: object) -> ssl.SSLContext | None:
    if isinstance(tls, ssl.SSLContext):
        return tls
    if tls not in (True, False, None):
        raise LocalError(
            f"tls must be True or an SSLContext, not {tls!r:.80}: for a file with a certificate,"
            " write ssl.create_default_context(cafile=…)"
        )
    return ssl.create_default_context() if tls else None
