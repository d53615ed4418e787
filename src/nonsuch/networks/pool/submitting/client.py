"""`Client`: a Python program's connection to a pool, for any number of jobs."""

from __future__ import annotations

import atexit
import math
import os
import ssl
import threading
from collections.abc import Iterable
from itertools import islice
from numbers import Real
from typing import Self, Unpack, cast, overload

import msgspec

from nonsuch.basics.plain_numbers import whole_number
from nonsuch.errors import LocalError, shown
from nonsuch.networks.pool import messages
from nonsuch.networks.pool.client import request_of
from nonsuch.networks.pool.statistics import JobStatistics, PoolStatistics
from nonsuch.networks.pool.submitting.job import Job, Ticket, priority_of
from nonsuch.networks.pool.submitting.requests import error_of, new_job_id
from nonsuch.networks.pool.submitting.session import ClientSession, Patience, validate_name
from nonsuch.node import FIRST_CONTACT_SECONDS
from nonsuch.protocols import service_detection
from nonsuch.search.arguments import QuestionOptions, question_from
from nonsuch.search.engines.background_loop import BackgroundLoop
from nonsuch.system.interruptible_waits import result_of
from nonsuch.work.puzzle import Proof, Puzzle

Message = Puzzle | bytes | str

LOCAL_POOL = f"127.0.0.1:{service_detection.POOL.port}"

QUIET_SECONDS = 5.0
"""How long a job may wait for a miner without a warning: miners may be starting."""

MAPPED_MAX = 1_000_000
"""Jobs of one `map`. Each takes some 3 KB until it is finished."""

PAGES_MAX = 10_000
"""Reports for one list of jobs, with up to a hundred jobs in each."""


class JobOptions(QuestionOptions, total=False):
    """The options of `solve` that say what is asked, and those of a job."""

    priority: int
    detach: bool


class Client:
    """A connection to the pool at `address`, "HOST:PORT". Use it with `with`, or call `close`.

    `token` is the pool's token or key. `tls` is True for a certificate that the system trusts, or a
    context that trusts another one.

    The client waits `timeout` seconds for a pool that is down, at first and during a restart; None
    is no limit. Then its calls and its open jobs raise `PoolUnavailable`.

    When the client closes, also at the end of the program, it cancels its open jobs, except the
    detached ones. If the program is killed, all jobs that the pool has accepted go on: `jobs` lists
    them, and `job` gets their answers. Any thread may use a client.

    >>> with nonsuch.LocalPool(1) as pool, nonsuch.Client(pool.address) as client:
    ...     client.submit("hello", zeros=4).result().nonce
    60067
    """

    def __init__(
        self,
        address: str = LOCAL_POOL,
        *,
        token: str = "",
        tls: bool | ssl.SSLContext = False,
        timeout: float | None = FIRST_CONTACT_SECONDS,
    ) -> None:
        seconds = _timeout_seconds(timeout)
        patience = Patience(seconds, seconds, QUIET_SECONDS)
        self._session = ClientSession(address, token, tls, patience)
        self.address = str(self._session.pool)
        self._process = os.getpid()
        self._closing = threading.Lock()
        self._session_loop = BackgroundLoop("nonsuch-client")
        self._running = self._session_loop.start(self._session.run())
        atexit.register(self.close)
        try:
            self._session.wait_for(self._session.welcomed)
        except BaseException:
            Client.close(self)
            raise

    # Jobs.

    @overload
    def submit(
        self,
        subject: Message | None = None,
        *,
        count: None = None,
        job: str | None = None,
        **options: Unpack[JobOptions],
    ) -> Job[Proof]: ...

    @overload
    def submit(
        self,
        subject: Message | None = None,
        *,
        count: int,
        job: str | None = None,
        **options: Unpack[JobOptions],
    ) -> Job[list[Proof]]: ...

    def submit(
        self,
        subject: Message | None = None,
        *,
        count: int | None = None,
        job: str | None = None,
        **options: Unpack[JobOptions],
    ) -> Job[Proof] | Job[list[Proof]]:
        """Give the pool a job, without waiting. The options that ask it are those of `solve`.

        Of your own jobs, those with the highest `priority` run. With `detach=True`, the call waits
        until the pool has the job on disk, and the job goes on when the client closes. A job with
        an id of your own, `job`, is detached too, and the same call later gives the same job.

        Raises `LocalError` for an invalid argument. A refusal of the pool is the job's exception.
        """
        ticket = _create_ticket(subject, count, job, options)
        return cast("Job[Proof] | Job[list[Proof]]", self._submit_tickets([ticket])[0])

    @overload
    def map(
        self, subjects: Iterable[Message], *, count: None = None, **options: Unpack[JobOptions]
    ) -> list[Job[Proof]]: ...

    @overload
    def map(
        self, subjects: Iterable[Message], *, count: int, **options: Unpack[JobOptions]
    ) -> list[Job[list[Proof]]]: ...

    def map(
        self,
        subjects: Iterable[Message],
        *,
        count: int | None = None,
        **options: Unpack[JobOptions],
    ) -> list[Job[Proof]] | list[Job[list[Proof]]]:
        """`submit` each subject with the same options. If one is invalid, none is submitted.

        The pool has some hundred of these jobs at a time, and the others wait in the client.
        """
        if isinstance(subjects, Message):
            raise LocalError(f"map takes a list of messages, not {subjects!r:.40}: call submit")
        listed = list(islice(subjects, MAPPED_MAX + 1))
        if len(listed) > MAPPED_MAX:
            raise LocalError(f"map takes at most {MAPPED_MAX:,} messages: call it for each part")
        tickets = [_create_ticket(subject, count, None, options) for subject in listed]
        return cast("list[Job[Proof]] | list[Job[list[Proof]]]", self._submit_tickets(tickets))

    def _submit_tickets(self, tickets: list[Ticket]) -> list[Job[object]]:
        jobs = self._session.submit(tickets)
        if tickets and tickets[0].is_detached:
            self._wait_until_accepted(jobs, tickets)
        return jobs

    def _wait_until_accepted(self, jobs: list[Job[object]], tickets: list[Ticket]) -> None:
        """If that fails, the jobs that the pool has not accepted must not start later."""
        session = self._session
        try:
            for accepted in filter(None, (ticket.accepted for ticket in tickets)):
                session.wait_for(accepted)
        except BaseException:
            for job, ticket in zip(jobs, tickets, strict=True):
                if ticket.accepted is not None and not ticket.accepted.done():
                    session.request(messages.Withdraw(job.id))
            raise

    def job(self, job: str) -> Job[Proof]:
        """The job with this id, open or finished, of any client. It is detached, unless it is ours.

        If it was submitted with a `count` above 1, its result is a list. Raises `UnknownJob`,
        `AnswerExpired` or `JobCancelled` if the pool does not have it.
        """
        watch = messages.Watch(validate_name(job, "a job's id", least=1), describe=True)
        return cast("Job[Proof]", self._session.wait_for(self._session.request(watch)))

    # The pool.

    def jobs(self) -> list[JobStatistics]:
        """The open jobs of all users, and your finished ones whose answer no client has fetched."""
        jobs: list[JobStatistics] = []
        after = 0
        for _ in range(PAGES_MAX):
            page = self._fetch_statistics(messages.Ask(after, answers=True))
            jobs += page.jobs_described
            if page.more_after <= after:
                break
            after = page.more_after
        return jobs

    def statistics(self) -> PoolStatistics:
        """The state of the pool and its miners, as `nonsuch status` shows it."""
        return self._fetch_statistics(messages.Ask())

    def _fetch_statistics(self, ask: messages.Ask) -> PoolStatistics:
        report = self._session.wait_for(self._session.request(ask))
        try:
            return msgspec.json.decode(cast("bytes", report), type=PoolStatistics)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            why = f"its report is invalid ({error})"
            raise error_of(self._session.pool, why, "wrong") from None

    # The end.

    def close(self) -> None:
        """Cancel the open jobs that are not detached, and end the connection."""
        # The child of a fork has no thread of the client, and the jobs are its parent's.
        if os.getpid() == self._process and self._closing.acquire(blocking=False):
            atexit.unregister(self.close)
            try:
                self._session.cancel_jobs()  # Here, because a callback may wait for the loop.
                result_of(self._session_loop.start(self._session.close()))
                result_of(self._running)
            finally:
                self._session_loop.close()

    def __enter__(self) -> Self:
        """The client itself."""
        return self

    def __exit__(self, *_: object) -> None:
        """Call `close`."""
        self.close()

    def __repr__(self) -> str:
        """The address of its pool."""
        return f"<{type(self).__name__} {self.address}{', closed' * self._closing.locked()}>"


def _create_ticket(
    subject: Message | None, count: int | None, job: str | None, options: JobOptions
) -> Ticket:
    rest = options.copy()
    priority, detach = priority_of(rest.pop("priority", 0)), bool(rest.pop("detach", False))
    question = question_from(subject, rest, has_count=count is not None)
    if count is not None:
        count = whole_number(count, "count")
        if not 1 <= count <= messages.PROOFS_MAX:
            raise LocalError(
                f"count must be from 1 to {messages.PROOFS_MAX:,} for one job, not {shown(count)}:"
                " for more, call solve with pool="
            )
    name = new_job_id() if job is None else validate_name(job, "a job's id", least=1)
    submit = request_of(question, name, count or 1, priority)
    return Ticket(question, submit, count, detach or job is not None, priority=priority)


def _timeout_seconds(timeout: object) -> float:
    if timeout is not None and not (isinstance(timeout, Real) and float(timeout) > 0):
        raise LocalError(
            f"timeout must be a number of seconds above 0, or None, not {timeout!r:.40}"
        )
    return math.inf if timeout is None else float(timeout)
