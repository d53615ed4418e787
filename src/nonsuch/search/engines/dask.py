"""The engine of a Dask cluster: it sends pieces to the cluster's workers and gets their answers.

`dask` is a cluster on this machine with one process per processor. `dask://HOST:PORT` and
`tls://HOST:PORT` are schedulers elsewhere, with the workers that they have: on Slurm, on
Kubernetes, in a cloud. `dask_clusters.py` connects to either. The result is a *session*: a client
of the scheduler, used as a standard executor. A session ends when its scheduler is lost, and
`ResilientExecutor` makes the next one. If a worker is lost, Dask gives its pieces to another worker
at once.

If the program passes its own client, the session *borrows* it, with its connection and its event
loop. So a search connects to nothing, and leaves nothing open. Only an asynchronous client is not
borrowed: its loop is that of the program, which may wait for the search.

Each piece checks its worker first, so opening waits for no worker. A worker that fails the check is
*refused*. While the cluster has a refused or a silent worker, each piece names the workers that may
take it. Otherwise it names none, because Dask queues only such pieces.

To halt a job, the engine sends these workers a call for their event loop, which is idle while their
threads search. Pieces that have not begun then end at once. Pieces that are still out a second
later, because their worker is frozen or got them after the call, are withdrawn from the scheduler.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import itertools
import logging
import threading
import uuid
from collections.abc import Callable, Container, Iterator
from concurrent.futures import Executor, Future
from sysconfig import get_python_version
from typing import cast

import cloudpickle
from distributed import CancelledError, Client, KilledWorker
from distributed import Future as DaskFuture
from toolz import compose

from nonsuch.errors import LocalError
from nonsuch.search.engines import dask_clusters
from nonsuch.search.engines.background_loop import BackgroundLoop, LoopHandle
from nonsuch.search.engines.dask_clusters import CLOSE_SECONDS, Connect, Size
from nonsuch.search.engines.engine import HALTED_MAX, SLOTS_MAX, halt_here, job_of
from nonsuch.search.engines.resilient_executor import ResilientExecutor
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.version import __version__

WITHDRAW_SECONDS = 1.0
"""How long after a halt a piece may come back by itself; it usually takes about 20 ms."""

HALTS_MAX = 64
"""Calls to halt at once; a frozen worker delays one. Further jobs are only withdrawn."""

HALT_PAUSE_SECONDS = 0.02
"""How long a second call collects jobs: each goes to all workers, and a miner halts many leases."""

RETRIES = 3
"""How many times Dask tries a failed piece again, because one of many workers may be broken."""

QUIET = ("distributed", "distributed.client", "tornado", "tornado.application")
"""Loggers that are turned off. They repeat that a peer was lost, which is logged here once."""

_CHECKED_CALL = """
def reply():
    import distributed, pickle, sysconfig
    worker = distributed.get_worker().address
    if sysconfig.get_python_version() != python:
        return worker, f"it has Python {sysconfig.get_python_version()}, not {python}"
    try:
        from nonsuch import __version__
        if __version__ != version:
            return worker, f"it has nonsuch {__version__}, not {version}"
        call = pickle.loads(work)
    except Exception as error:
        return worker, f"{type(error).__name__}: {error}"
    return (call(),)
"""
"""What a worker runs for each call. It is source text, because the scheduler loads each task too,
and bytecode crashes another Python. It needs only Dask, so a worker can report a missing package.
`work` may have bytecode, such as that of a class in `__main__`."""


type _Reply[T] = tuple[T] | tuple[str, str]
"""The result of a call, or the address of a worker and why it cannot read the call."""

_log = logging.getLogger(__name__)


class SchedulerLost(ConnectionError):
    """The connection to the scheduler is gone, and with it all that was in flight."""


class WorkersKilled(LocalError):
    """All workers that were given a piece were killed: by a person, or because of the piece."""


class FetchCancelled(LocalError):
    """Dask has cancelled a request for results, which we share with the program's own client."""


class DaskEngine:
    """A cluster as an engine. `connect` makes clients in `loop`; `where` names it in the log.

    Raises `OSError` if there is no scheduler, and `LocalError` if it has other versions.
    `resources` are closed last.
    """

    name = "dask"
    shares_memory = False

    def __init__(
        self, loop: LoopHandle, connect: Connect, where: str, resources: contextlib.ExitStack
    ) -> None:
        self._halted = BoundedDict[str, None](HALTED_MAX)
        self._resources = resources
        self._lock = threading.Lock()
        make = functools.partial(_DaskSession, loop, connect, self._halted)
        self._resilient = ResilientExecutor(
            make, (SchedulerLost,), where, (WorkersKilled, FetchCancelled)
        )
        self.executor: Executor = self._resilient
        # Not in later sessions: after a restart of the scheduler, workers join one by one.
        cast(_DaskSession, self._resilient.executor).roster.patience_polls = 0

    def slots(self) -> int:
        """The threads of the usable workers, at most `SLOTS_MAX`; the rest stay idle."""
        if self._resilient.is_given_up:
            return 1  # The next piece raises the reason. Without a slot, a search would wait.
        return min(self._cluster_size().threads, SLOTS_MAX)

    def workers(self) -> int:
        """The number of worker processes."""
        return self._cluster_size().workers

    def _cluster_size(self) -> Size:
        session = self._current_session()
        if session is not None and session.is_connected:
            return session.roster.size
        if session is not None:  # Notice the loss even if no piece is in flight.
            self._resilient.report_loss(session, SchedulerLost("its scheduler is gone"))
        return Size(0, 0)

    def _current_session(self) -> _DaskSession | None:
        session = self._resilient.executor
        return session if isinstance(session, _DaskSession) else None

    def halt(self, job: str) -> None:
        """Stop the pieces of a job on all workers."""
        with self._lock:
            self._halted[job] = None
        session = self._current_session()
        if session is not None:
            session.halt(job)

    def close(self) -> None:
        """Leave the cluster without any of our pieces in it. End it if it is on this machine."""
        self._resilient.shutdown()
        self._resources.close()


class _DaskSession(Executor):
    """A client of a scheduler. When the scheduler is lost, its calls end as `SchedulerLost`."""

    def __init__(self, loop: LoopHandle, connect: Connect, halted: Container[str]) -> None:
        self._loop = loop
        self.roster = loop.run(connect(), dask_clusters.OPEN_SECONDS)
        self.client = self.roster.client
        self._following = loop.start(self.roster.follow())
        self._halted = halted
        self._name = uuid.uuid4().hex
        self._numbers = itertools.count()
        self._lock = threading.Lock()
        self._in_flight: dict[Future[object], str] = {}
        self._fetching: set[asyncio.Task[object]] = set()
        self._halting = 0
        self._to_halt: set[str] = set()

    @property
    def is_connected(self) -> bool:
        """Whether the client is still connected to the scheduler."""
        return self.client.status == "running"

    # Calls.

    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Have a worker call `fn(*args, **kwargs)`."""
        future: Future[T] = Future()
        job = job_of(args)
        if job in self._halted:
            future.cancel()
            return future
        if not self.is_connected:  # The loop of a borrowed client may have ended too.
            raise SchedulerLost("its scheduler is gone")
        future = self._loop.start(self._call(_pickled_call(functools.partial(fn, *args, **kwargs))))
        with self._lock:
            self._in_flight[future] = job  # type: ignore[index]  # a dict has one T for all
        future.add_done_callback(self._on_future_done)
        return future

    async def _call[T](self, call: Callable[[], _Reply[T]]) -> T:
        """The result of the first worker that can read the call."""
        while self.is_connected:
            if (workers := self.roster.candidates()) == []:
                self.roster.check_usable()
                await asyncio.sleep(dask_clusters.POLL_SECONDS)
            elif reply := await self._call_on(workers, call):
                if len(reply) == 1:
                    return reply[0]
                self.roster.refuse(*reply)
        raise SchedulerLost("its scheduler is gone")

    async def _call_on[T](self, workers: list[str] | None, call: Callable[[], T]) -> T | None:
        """None if all of these workers have left: Dask would wait for them for ever."""
        # One name for the whole package, so that the scheduler learns how long a piece takes. The
        # session's name is in the key too, because an old session may still have pieces there.
        key = ("nonsuch", self._name, next(self._numbers))
        # With a timeout of 0, pieces keep their order even if their worker is lost.
        theirs: DaskFuture[T] = self.client.submit(
            call, key=key, workers=workers, pure=False, retries=RETRIES, fifo_timeout="0 ms"
        )
        # This task is never cancelled, because Dask fetches several results in one request.
        fetching = asyncio.create_task(self._fetch(theirs))
        self._fetching.add(fetching)
        fetching.add_done_callback(self._fetching.discard)
        fetching.add_done_callback(lambda task: task.cancelled() or task.exception())  # Not logged.
        try:
            while workers is None or any(worker in self.roster.threads for worker in workers):
                await asyncio.wait([fetching], timeout=dask_clusters.POLL_SECONDS)
                if fetching.done():
                    return fetching.result()
            return None
        finally:
            if not theirs.done():
                theirs.release()

    async def _fetch[T](self, theirs: DaskFuture[T]) -> T:
        try:
            return cast(T, await self.client.gather(theirs))
        except CancelledError as error:
            raise SchedulerLost(getattr(error, "reason", None) or "its scheduler is gone") from None
        except asyncio.CancelledError:
            raise FetchCancelled(
                "the Dask client cannot fetch results: a timeout of the program's own result() or"
                " gather() has cancelled a request that all its calls share; make a new Dask"
                " client, and call distributed.wait(futures, timeout) before result()"
            ) from None
        except KilledWorker:
            raise WorkersKilled(
                "several workers in a row were killed while they searched the same piece; often a"
                " limit on memory is the reason: see their logs"
            ) from None
        except Exception as error:
            if theirs.status == "error":
                raise
            raise SchedulerLost(str(error) or type(error).__name__) from None
        finally:  # Or the scheduler would keep the result, and repeat the search if it lost it.
            theirs.release()

    def _on_future_done[T](self, future: Future[T]) -> None:
        with self._lock:
            self._in_flight.pop(future, None)  # type: ignore[arg-type]

    # Halting.

    def halt(self, job: str) -> None:
        """Stop the pieces of a job. May be called from any thread."""
        with self._lock:  # Now: the caller may cancel these futures next, which stops no worker.
            flying = [future for future, its_job in self._in_flight.items() if its_job == job]
        self._loop.start(self._halt_jobs((job,), flying))

    async def _halt_jobs(self, jobs: tuple[str, ...], flying: list[Future[object]]) -> None:
        """Halt these jobs in all workers, and withdraw the pieces that do not come back."""
        if not (flying and self.is_connected):
            return
        asyncio.get_running_loop().call_later(WITHDRAW_SECONDS, _cancel_all, flying)
        self._to_halt.update(jobs)
        if self._halting:
            await asyncio.sleep(HALT_PAUSE_SECONDS)
        jobs, self._to_halt = tuple(self._to_halt), set()
        if not (jobs and self.is_connected) or self._halting >= HALTS_MAX:
            return
        self._halting += 1
        workers = self.roster.candidates()
        try:
            await self.client.run(halt_here, *jobs, workers=workers, on_error="ignore")
        except OSError as error:
            _log.debug("a halt did not arrive: %s", error)
        finally:
            self._halting -= 1

    # The end.

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Halt and withdraw all pieces in flight, and disconnect. Safe to call twice."""
        with self._lock:
            flying = dict(self._in_flight)
        jobs = tuple(sorted(set(flying.values())))
        self._loop.attempt(self._halt_jobs(jobs, list(flying)), WITHDRAW_SECONDS)
        _cancel_all(list(flying))
        self._following.cancel()
        self._loop.attempt(self._disconnect(), CLOSE_SECONDS)

    async def _disconnect(self) -> None:
        if self._fetching:  # A scheduler logs an error if a client leaves while it fetches.
            await asyncio.wait(self._fetching, timeout=WITHDRAW_SECONDS)
        if not self.roster.is_borrowed:
            await dask_clusters.close_client(self.client)


def _cancel_all(futures: list[Future[object]]) -> None:
    for future in futures:
        future.cancel()


def _pickled_call[T](call: functools.partial[T]) -> Callable[[], _Reply[T]]:
    """A call that checks its worker first, made of functions that every Python with Dask has."""
    versions = {"python": get_python_version(), "version": __version__}
    # If a later Dask does not know an option of `submit`, it passes it on, and `dict` takes it.
    names = {"source": _CHECKED_CALL, "work": cloudpickle.dumps(call), **versions}
    run = functools.partial(eval, "exec(source) or reply()")
    return cast("Callable[[], _Reply[T]]", compose(run, functools.partial(dict, names)))


def open_dask(address: object, *, workers: int | None, insecure: bool) -> DaskEngine:
    """Open the engine of an address or of the program's client; with None, one on this machine.

    `workers` is the number of processes on this machine; None for one per processor. With
    `insecure`, other machines may be reached without encryption. Raises `LocalError` if the cluster
    cannot be reached or used.
    """
    with contextlib.ExitStack() as resources:
        if not isinstance(address, Client):  # A program that uses Dask needs its logs.
            resources.enter_context(_silence_dask_logs())
        borrowed = dask_clusters.loop_to_borrow(address)
        loop = borrowed or BackgroundLoop("nonsuch-dask")
        resources.callback(loop.close)
        if address is None:
            where = "the cluster of this machine"
            connect = dask_clusters.start_cluster(loop, workers, resources)
        elif isinstance(address, str):
            where = f"the cluster at {address}"
            connect = dask_clusters.connector_for(address, insecure=insecure)
        else:
            where, client = "the cluster of the Dask client", cast(Client, address)
            connect = functools.partial(dask_clusters.connect_like, client, borrow=bool(borrowed))
        owned = contextlib.ExitStack()
        try:
            engine = DaskEngine(loop, connect, where, owned)
        except (OSError, CancelledError) as error:  # A borrowed loop ends with its client.
            # Dask's messages begin with the `repr` of the connection: leave that out.
            reason = str(error).rpartition(": ")[2] or "no answer"
            raise LocalError(f"cannot reach {where}: {reason}") from None
        engine.shares_memory = address is None
        owned.push(resources.pop_all())
        return engine


@contextlib.contextmanager
def _silence_dask_logs() -> Iterator[None]:
    loggers = [logging.getLogger(name) for name in QUIET]
    levels = [logger.level for logger in loggers]
    for logger in loggers:
        logger.setLevel(logging.CRITICAL + 1)
    try:
        yield
    finally:
        for logger, level in zip(loggers, levels, strict=True):
            logger.setLevel(level)
