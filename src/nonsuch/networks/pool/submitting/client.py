"""`Client`: a Python program's connection to a pool, for any number of jobs."""

from __future__ import annotations

import atexit
import contextlib
import os
import ssl
import sys
import threading
import weakref
from collections.abc import Iterable
from concurrent.futures import wait
from functools import cached_property, partial
from itertools import islice
from typing import Self, Unpack, cast, overload

from nonsuch.errors import LocalError, shown
from nonsuch.live.log_handlers import HANDLER_SECONDS
from nonsuch.networks.pool import messages
from nonsuch.networks.pool.statistics import JobStatistics, PoolStatistics
from nonsuch.networks.pool.submitting.job import Job, Ticket, priority_of
from nonsuch.networks.pool.submitting.requests import parse_page, report_pages, validate_name
from nonsuch.networks.pool.submitting.session import WITHDRAW_SECONDS_MAX, ClientSession, Patience
from nonsuch.node import FIRST_CONTACT_SECONDS
from nonsuch.protocols import service_detection
from nonsuch.search.arguments import QuestionOptions, question_from
from nonsuch.search.engines.background_loop import BackgroundLoop
from nonsuch.support.basics.plain_numbers import timeout_seconds, whole_number
from nonsuch.support.system.interruptible_waits import result_of
from nonsuch.work.puzzle import Proof, Puzzle

Message = Puzzle | bytes | str

LOCAL_POOL = f"127.0.0.1:{service_detection.POOL.port}"

QUIET_SECONDS = 5.0
"""How long a job may wait for a miner without a warning: miners may be starting."""

MAPPED_MAX = 1_000_000
"""Jobs of one `map`. Each takes some 3 KB until it is finished."""


class JobOptions(QuestionOptions, total=False):
    """The options of `solve` that say what is asked, and those of a job."""

    priority: int
    detach: bool


class _Connection:
    """A session in the thread of its `loop`, and the `resources` that end with it.

    It outlives its `client`, and withdraws its jobs at the exit. The child of a fork has no such
    thread, and leaves its parent's connection alone.
    """

    def __init__(self, client: Client, session: ClientSession) -> None:
        self.resources = contextlib.ExitStack()
        self.closing, self._process = threading.Lock(), os.getpid()
        self.loop = BackgroundLoop("nonsuch-client")
        self.session, self._running = session, self.loop.start(session.run())
        weakref.finalize(client, self._on_client_collected).atexit = False
        atexit.register(self._close_at_exit)
        self._closed = threading.Event()
        self.resources.callback(self._closed.set)
        self.resources.callback(atexit.unregister, self._close_at_exit)
        if workers := sys.modules.get("multiprocessing.util"):  # Its children skip `atexit`.
            self.resources.callback(workers.Finalize(None, self.close, exitpriority=0).cancel)

    def close(self) -> None:
        """End the session, the thread, and then the resources. Only the first call does that."""
        if os.getpid() == self._process and self.closing.acquire(blocking=False):
            with self.resources, contextlib.closing(self.loop):
                detached = self.session.cancel_jobs()  # Here: a callback may wait for the loop.
                result_of(self.loop.start(self.session.close()))
                result_of(self._running)
                wait(detached, HANDLER_SECONDS)  # They fail in the thread for answers.

    def _on_client_collected(self) -> None:
        """The garbage collector calls this in any thread, so it must not wait."""
        if os.getpid() == self._process and not self.closing.locked():
            self.loop.start(self._close_when_unused())

    async def _close_when_unused(self) -> None:
        """A thread cannot wait for its own end, so another one calls `close`."""
        await self.session.wait_until_unused()
        if not self.session.is_kept:
            threading.Thread(target=self.close, name="nonsuch-close", daemon=False).start()

    def _close_at_exit(self) -> None:
        self.close()
        if os.getpid() == self._process:  # Another thread may have begun to close it.
            self._closed.wait(WITHDRAW_SECONDS_MAX)


class Client:
    """A connection to the pool at `address`, "HOST:PORT". Use it with `with`, or call `close`.

    The address may also be the invitation of `nonsuch pool --invite`, or say where that is:
    `file:PATH` or `env:NAME`. It then needs no `token` and no `tls`.

    `token` is the pool's token or key. `tls` is True for a certificate that the system trusts, or a
    context that trusts another one.

    `user` is a secret text, as random as a token. All clients with this text own the same jobs, on
    any machine. The default is the variable NONSUCH_USER, or else a text in your state folder.

    The client waits `timeout` seconds for a pool that is down, at first and during a restart; None
    is no limit. Then its calls and its open jobs raise `PoolUnavailable`.

    When the client closes, also at the end of the program, it cancels its open jobs, except the
    detached ones. If the program is killed, all jobs that the pool has accepted go on: `jobs` lists
    them, and `job` gets their answers. A client also closes when the program has no reference to
    it, and no reference, callback or id for one of its open jobs. Any thread may use a client, and
    the child of a fork connects anew.

    >>> with nonsuch.LocalPool(1) as pool, nonsuch.Client(pool.address) as client:
    ...     client.submit("hello", zeros=4).result().nonce
    60067
    """

    _is_closed = False

    def __init__(
        self,
        address: str = LOCAL_POOL,
        *,
        token: str = "",
        tls: bool | ssl.SSLContext = False,
        user: str = "",
        timeout: float | None = FIRST_CONTACT_SECONDS,
    ) -> None:
        seconds = timeout_seconds(timeout)
        patience = Patience(seconds, seconds, QUIET_SECONDS)
        self._access = str(address), token  # For `LocalPeers`.
        self._new_session = partial(ClientSession, address, token, tls, patience, user)
        self._connections = {os.getpid(): _Connection(self, self._new_session())}
        self._address = str(self._session.pool)
        try:
            self._session.wait_for(self._session.welcomed)
        except BaseException:
            Client.close(self)
            raise

    @cached_property
    def address(self) -> str:
        """The pool's "HOST:PORT"."""
        return self._address

    @property
    def _connection(self) -> _Connection:
        """That of this process. It takes no lock, which a fork could inherit while it is held."""
        if (process := os.getpid()) not in self._connections:
            new = _Connection(self, self._new_session())
            if self._connections.setdefault(process, new) is not new or self._is_closed:
                new.close()
        return self._connections[process]

    @property
    def _session(self) -> ClientSession:
        return self._connection.session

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

        `subject` is a message or a `Puzzle`; `template`, `preset` and `hash` also say what is
        hashed. The target is one of `zeros`, `zero_bits`, `bits`, `target`, `difficulty`, `begins`,
        `ends`, `least` and `equals`. `start`, `upto`, `count`, `highest` and `fastest` choose the
        nonces.

        Of your own jobs, those with the highest `priority` run. With `detach=True`, the call waits
        until the pool has the job on disk, and the job goes on when the client closes. A job with
        an id of your own, `job`, is detached too. The same call later gives the same job, also if
        that has finished or was cancelled. Only a `doubtful` answer is searched again.

        Raises `LocalError` for an invalid argument. A refusal of the pool is the job's exception.
        """
        ticket = _create_ticket(subject, count, job, options)
        session = self._session
        with contextlib.nullcontext() if job is None else session.turn(job):
            (submitted,) = self._submit_tickets([ticket])
        if job is not None:
            session.wait_for_ended(submitted)
        return cast("Job[Proof] | Job[list[Proof]]", submitted)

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

        Jobs for which the pool has no room wait in the client, in their order. With `detach=True`
        the call returns when the pool has accepted all jobs; if it fails, it cancels all.
        """
        if isinstance(subjects, Message):
            raise LocalError(f"map takes a list of messages, not {subjects!r:.40}: call submit")
        listed = list(islice(subjects, MAPPED_MAX + 1))
        if len(listed) > MAPPED_MAX:
            raise LocalError(f"map takes at most {MAPPED_MAX:,} messages: call it for each part")
        tickets = [_create_ticket(subject, count, None, options) for subject in listed]
        return cast("list[Job[Proof]] | list[Job[list[Proof]]]", self._submit_tickets(tickets))

    def _submit_tickets(self, tickets: list[Ticket]) -> list[Job[object]]:
        session = self._session
        try:
            jobs = session.submit(tickets)
            for accepted in filter(None, (ticket.accepted for ticket in tickets)):
                session.wait_for(accepted)
        except BaseException:
            if not self._connection.closing.locked():
                withdrawing = self._connection.loop.start(session.withdraw(tickets))
                wait([withdrawing], WITHDRAW_SECONDS_MAX)
            raise
        for ticket in tickets:
            ticket.accepted = None
        return jobs

    def job(self, job: str) -> Job[Proof]:
        """The job with this id, open or finished, of any client. It is detached, unless it is ours.

        If it was submitted with a `count` above 1, its result is a list. Raises `UnknownJob`,
        `AnswerExpired` or `JobCancelled` if the pool does not have it.
        """
        watch = messages.Watch(validate_name(job, "a job's id", least=1), describe=True)
        session = self._session
        with session.turn(job):
            found = cast("Job[Proof]", session.wait_for(session.request(watch)))
        session.wait_for_ended(found)
        return found

    # The pool.

    def jobs(self) -> list[JobStatistics]:
        """The open jobs of all users, and your finished ones whose answer you have not fetched."""
        return [job for job in self._fetch_jobs(messages.Ask(answers=True)) if not job.fetched]

    def own_jobs(self) -> list[JobStatistics]:
        """Your jobs that the pool knows: open, finished, cancelled, and with an expired answer.

        >>> with nonsuch.LocalPool(1) as pool:
        ...     was_cancelled = pool.submit("hello", zeros=15, job="order-7").cancel()
        ...     [(row.job, row.state) for row in pool.own_jobs()]
        [('order-7', 'cancelled')]
        """
        return self._fetch_jobs(messages.Ask(own=True))

    def _fetch_jobs(self, ask: messages.Ask) -> list[JobStatistics]:
        """If the pool restarts between two pages, it lists the first jobs again."""
        pages = report_pages(self._fetch_report, ask, self._session.pool)
        jobs = (job for page in map(self._keep_listed_jobs, pages) for job in page.jobs_described)
        return [*{job.job: job for job in jobs}.values()]

    def statistics(self) -> PoolStatistics:
        """The state of the pool and its miners, as `nonsuch status` shows it."""
        report = self._fetch_report(messages.Ask())
        return self._keep_listed_jobs(parse_page(report, self._session.pool))

    def _keep_listed_jobs(self, page: PoolStatistics) -> PoolStatistics:
        self._session.keep_jobs(job.job for job in page.jobs_described)
        return page

    def _fetch_report(self, ask: messages.Ask) -> bytes:
        return cast("bytes", self._session.wait_for(self._session.request(ask)))

    # The end.

    def close(self) -> None:
        """Cancel the open jobs that are not detached, and end the connection."""
        self._is_closed = True
        if connection := self._connections.get(os.getpid()):
            connection.close()

    def __enter__(self) -> Self:
        """The client itself."""
        return self

    def __exit__(self, *_: object) -> None:
        """Call `close`."""
        self.close()

    def __repr__(self) -> str:
        """The address of its pool."""
        return f"<{type(self).__name__} {self._address}{', closed' * self._is_closed}>"


def _create_ticket(
    subject: Message | None, count: int | None, job: str | None, options: JobOptions
) -> Ticket:
    rest = options.copy()
    priority, detach = priority_of(rest.pop("priority", 0)), bool(rest.pop("detach", False))
    if count is not None:
        count = whole_number(count, "count")
        if not 1 <= count <= messages.PROOFS_MAX:
            raise LocalError(
                f"count must be from 1 to {messages.PROOFS_MAX:,} for one job, not {shown(count)}:"
                " for more, call solve with pool="
            )
    ticket = Ticket.of(question_from(subject, rest, count=count), count, priority, detach=detach)
    if job is not None:
        ticket.set_id(job, subject)
    return ticket
