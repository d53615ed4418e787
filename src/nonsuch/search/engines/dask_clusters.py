"""Connecting to Dask schedulers, and following which of their workers can search.

**A program that reaches a Dask scheduler can run code on it, on its workers and on its clients.**
So connections to other machines are encrypted and both sides show certificates, unless the user
passes `--insecure`. A cluster on this machine gets a new certificate each time, which only its own
processes know, because other people may have accounts here.

A client must have the Dask of its cluster, so this code must expect later versions. It imports only
Dask's public names. Each connection tries what a search will read later; if that has changed,
`factory.py` names the version.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
import multiprocessing
import ssl
import tempfile
import warnings
from collections.abc import Callable, Coroutine
from importlib.metadata import version
from pathlib import Path
from typing import NamedTuple

import dask
from distributed import Client, LocalCluster, Security
from tornado.iostream import SSLIOStream
from tornado.platform.asyncio import BaseAsyncIOLoop

from nonsuch.errors import LocalError, install_advice
from nonsuch.search.engines.background_loop import LoopHandle
from nonsuch.search.engines.engine import halt_here, prepare_spawning, spawning
from nonsuch.search.machine import default_threads
from nonsuch.support.basics.once_log import log_once
from nonsuch.support.subprocesses.refused_threads import workers_possible
from nonsuch.support.system.timers import timeout
from nonsuch.support.system.worker_start import can_serve_forks, ignore_ctrl_c, start_fork_server
from nonsuch.support.text.addresses import is_loopback, parse_url

SCHEDULER_PORT = 8786
"""The default port of a Dask scheduler."""

_SCHEMES = {"dask": "tcp", "tls": "tls"}
"""The schemes that people type, in Dask's own words."""

WORKERS_MAX = 1024
"""Worker processes on one machine; a typing error should not exhaust it."""

WORKER_FILES = 24
"""The pipes and sockets that this process has for each worker, its nanny and its scheduler."""

CONNECT_SECONDS = 5.0
"""How long a scheduler may take to answer. Dask's own limit of 30 s is long for a wrong address."""

POLL_SECONDS = 0.5
"""How often the list of workers is updated. A worker takes longer to restart."""

POLL_WORKERS_MAX = 100
"""With more workers, updates are rarer: they would cost the scheduler more than its heartbeats."""

SILENT_SECONDS = 0.75
"""Times the square root of the number of workers, this is two of Dask's heartbeats or more."""

UNUSABLE_POLLS_MAX = 60
"""How long to wait for a usable worker after others came or left (30 s): one may be starting."""

OPEN_SECONDS = 5 * CONNECT_SECONDS
"""How long connecting, listing the workers, and leaving again may take."""

START_SECONDS = 120.0
"""How long a cluster on this machine may take to start. It takes 1.5 s if the machine is idle."""

CLOSE_SECONDS = 5.0
"""How long a scheduler may take to confirm that a client leaves."""

SETTINGS = {
    "distributed.worker.profile.enabled": False,  # it samples all threads 100 times a second
    "distributed.scheduler.http.routes": [],
    "distributed.worker.http.routes": [],
    # Pieces wait at the scheduler and not at busy workers. So if a worker is lost, its pieces,
    # which are the oldest, go to the next free worker, which may be its replacement.
    "distributed.scheduler.worker-saturation": 1.0,
}
"""Dask settings for a cluster on this machine, which only this program uses."""

REPLACING = {"distributed.deploy.lost-worker-timeout": f"{START_SECONDS} s"}
"""Dask gives up the replacement of a lost worker after 15 s, which a busy Windows may need."""

STARTING = {"distributed.worker.multiprocessing-method": "forkserver"}
IMPORTED = ["distributed", __name__, "llvmlite.binding"]
"""Workers on this machine, and their replacements, are copies of a process that has already
imported these modules. So they start ten times faster than a new interpreter, which
is what Windows starts."""

INSTALL = "Install the same versions of nonsuch and Python there as here"

_log = logging.getLogger(__name__)


class Size(NamedTuple):
    """The number of threads and workers of a cluster."""

    threads: int
    workers: int


def _close_tls_stream(stream: SSLIOStream) -> None:
    """Close an encrypted connection of Dask, and clear this thread's errors in OpenSSL.

    With a recent OpenSSL, Python keeps the reset of one connection and raises it for the next ones
    too (CPython issue 148594). Windows resets connections often, and workers would be lost.
    """
    _close_fd(stream)
    with contextlib.suppress(ssl.SSLError):  # Python clears the errors when this call fails.
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).set_ciphers("none")


# The workers on this machine import this file too. A tornado without this method stays as it is.
if hasattr(SSLIOStream, "close_fd"):
    _close_fd = SSLIOStream.close_fd
    SSLIOStream.close_fd = _close_tls_stream  # type: ignore[method-assign, assignment]


# A client.


class Roster:
    """A client, and the workers of its cluster by address. Only its event loop changes them."""

    def __init__(self, client: Client, *, is_borrowed: bool) -> None:
        self.client = client
        self.is_borrowed = is_borrowed
        self.threads: dict[str, int] = {}
        self.refused: dict[str, str] = {}
        self.silent: set[str] = set()
        self.size = Size(0, 0)
        self.patience_polls = 0
        """What is left of `UNUSABLE_POLLS_MAX`."""

    def usable(self) -> list[str]:
        """The workers that are not refused."""
        return [worker for worker in self.threads if worker not in self.refused]

    def candidates(self) -> list[str] | None:
        """The workers for the next piece; None for all. Dask keeps a silent one for 5 minutes."""
        if not (self.refused or self.silent):
            return None
        return [worker for worker in self.usable() if worker not in self.silent] or self.usable()

    def refuse(self, worker: str, reason: str) -> None:
        """Leave a worker out until it leaves the cluster."""
        text = f"the worker {worker} cannot search: {reason:.300}. {INSTALL}"
        log_once(_log.warning, self.refused.setdefault(worker, text))

    def check_usable(self) -> None:
        """Raise `LocalError` if all workers are refused, and no other one is expected."""
        if self.refused and self.refused.keys() == self.threads.keys() and self.patience_polls <= 0:
            raise LocalError(f"the cluster has no usable worker; {min(self.refused.values())}")

    async def update(self) -> None:
        """Ask the scheduler for its workers."""
        assert self.client.scheduler is not None  # Until it is closed.
        states = (await self.client.scheduler.identity(n_workers=-1))["workers"]
        heard = {worker: state["last_seen"] for worker, state in states.items()}
        # Not by our clock: the scheduler has another one, and may have paused itself.
        limit = max(heard.values(), default=0) - SILENT_SECONDS * len(heard) ** 0.5
        self.silent = {worker for worker in heard if heard[worker] < limit}
        threads = await self.client.nthreads()
        polls = self.patience_polls - 1 if threads == self.threads else UNUSABLE_POLLS_MAX
        self.threads, self.patience_polls = threads, polls
        self.refused = {worker: why for worker, why in self.refused.items() if worker in threads}
        # Without a slot no piece would be sent, and so no search would get the error.
        counted = self.usable() or (threads if polls <= 0 else ())
        self.size = Size(sum(threads[worker] for worker in counted), len(counted))

    async def follow(self) -> None:
        """Update the workers until this is cancelled."""
        while True:
            await asyncio.sleep(POLL_SECONDS * max(1, len(self.threads) / POLL_WORKERS_MAX))
            with contextlib.suppress(OSError):  # The client notices if its scheduler is lost.
                await self.update()


Connect = Callable[[], Coroutine[object, object, Roster]]


async def _connect_client(address: str | LocalCluster, security: Security) -> Roster:
    """Raises `OSError` if no scheduler answers, and `LocalError` if it has other versions."""
    client = Client(
        address,
        name="nonsuch",
        security=security,
        timeout=CONNECT_SECONDS,
        set_as_default=False,
        direct_to_workers=False,
        asynchronous=True,
    )
    try:
        await _wait_for_scheduler(client)
        return await _first_roster(client, is_borrowed=False)
    except BaseException:
        await close_client(client)
        raise


async def _first_roster(client: Client, *, is_borrowed: bool) -> Roster:
    async with timeout(CONNECT_SECONDS):
        await client.run(halt_here, workers=[], on_error="ignore")  # Only to try this interface.
    roster = Roster(client, is_borrowed=is_borrowed)
    await roster.update()
    return roster


def loop_to_borrow(client: object) -> LoopHandle | None:
    """The loop of the program's own client; None if a search could block that loop."""
    if not isinstance(client, Client) or not isinstance(client.loop, BaseAsyncIOLoop):
        return None
    # The public property is true only in the loop's thread, which may also wait for another one.
    is_asynchronous = client.asynchronous or getattr(client, "_asynchronous", True)
    return None if is_asynchronous else LoopHandle(client.loop.asyncio_loop)


def connect_like(client: Client, *, borrow: bool) -> Coroutine[object, object, Roster]:
    """Use the program's own client, or else connect to its scheduler with its certificates."""
    # Not in the coroutine: the loop of a closed client may have ended.
    if client.status != "running" or client.scheduler is None:
        raise LocalError("the Dask client is not connected: pass one that is open")
    if borrow:
        return _first_roster(client, is_borrowed=True)
    return _connect_client(str(client.scheduler.address), client.security)


async def _wait_for_scheduler(client: Client) -> None:
    with warnings.catch_warnings():
        # Each piece finds out whether the versions of its worker fit.
        warnings.filterwarnings("ignore", "Mismatched versions")
        try:
            async with timeout(CONNECT_SECONDS):
                await client
        except ImportError as error:
            raise LocalError(f"the scheduler has other versions: {error}. {INSTALL}") from None


async def close_client(client: Client) -> None:
    """Disconnect from the scheduler, if it is still there."""
    with contextlib.suppress(OSError):
        async with timeout(CLOSE_SECONDS):
            await client.close()


# A cluster on this machine.


def dask_setup(_worker: object) -> None:
    """Dask calls this in each new worker on this machine: Ctrl-C is for its parent only."""
    ignore_ctrl_c()


def start_cluster(
    loop: LoopHandle, workers: int | None, resources: contextlib.ExitStack
) -> Connect:
    """Start a cluster on this machine, which other users cannot reach.

    `workers` is the number of its processes, None for one per processor. `resources` will end it.
    """
    workers = default_threads() if workers is None else workers
    if not 1 <= workers <= WORKERS_MAX:
        raise LocalError(f"{workers} workers are not possible: choose 1 to {WORKERS_MAX}")
    workers = workers_possible(workers, WORKER_FILES)
    folder = resources.enter_context(
        tempfile.TemporaryDirectory(prefix="nonsuch-dask-", ignore_cleanup_errors=True)
    )
    resources.callback(loop.close)  # Before the folder is removed.
    # At exit Dask would log errors about folders of a cluster whose start was interrupted.
    logging.getLogger("distributed.diskutils").setLevel(logging.CRITICAL + 1)
    # Start it in this thread: starting it unblocks signals, which the loop's thread has blocked.
    prepare_spawning()
    resources.enter_context(dask.config.set(REPLACING))
    if can_serve_forks():
        resources.enter_context(dask.config.set(STARTING))
        multiprocessing.set_forkserver_preload(IMPORTED)
    try:
        security = Security.temporary()
        cluster = loop.run(_create_cluster(workers, folder, security), START_SECONDS)
    except ImportError as error:
        raise LocalError(f"{error}: {install_advice('dask')}") from None
    except (OSError, RuntimeError) as error:
        raise LocalError(
            f"cannot start a cluster on this machine with Dask {version('distributed')}: {error}"
        ) from None
    resources.callback(lambda: loop.attempt(_close_cluster(cluster), CLOSE_SECONDS))
    return functools.partial(_connect_client, cluster, security)


async def _create_cluster(workers: int, folder: str, security: Security) -> LocalCluster:
    with spawning(), dask.config.set({**SETTINGS, "temporary-directory": folder}):
        start_fork_server()  # Before Dask replaces `IMPORTED` with its own list.
        return await LocalCluster(
            n_workers=workers,
            threads_per_worker=1,
            processes=True,
            host="127.0.0.1",
            security=security,
            dashboard_address="127.0.0.1:0",
            scheduler_kwargs={"dashboard": False},
            local_directory=folder,
            memory_limit=0,
            preload=[__name__],
            silence_logs=logging.CRITICAL,
            asynchronous=True,
        )


async def _close_cluster(cluster: LocalCluster) -> None:
    closing = cluster.close()
    if closing is not None:  # None if it was closed before.
        await closing


# Clusters elsewhere.


def connector_for(address: str, *, insecure: bool) -> Connect:
    """How to connect to the scheduler at an address. Raises `LocalError` if that is not safe."""
    scheme, host, port = _parse_address(address)
    if scheme == "tls":
        security = _load_tls_settings()
    elif dask.config.get("distributed.comm.require-encryption"):
        raise LocalError(
            f"Dask's settings require encryption (distributed.comm.require-encryption), and"
            f" {address} has none: use tls://{host}:{port}"
        )
    elif not (insecure or is_loopback(host)):
        raise LocalError(
            f"without encryption, others in the network could run code on {host} and here: use"
            f" tls://{host}:{port}, or add --insecure to allow that"
        )
    else:
        security = Security(require_encryption=False)
    host = f"[{host}]" if ":" in host else host
    return functools.partial(_connect_client, f"{scheme}://{host}:{port}", security)


def _parse_address(address: str) -> tuple[str, str, int]:
    """The scheme in Dask's own words, the host and the port."""
    # The address may have a password, so the message does not show it.
    advice = "the address of the Dask scheduler must be dask://HOST:PORT or tls://HOST:PORT"
    url = parse_url(address, dict.fromkeys(_SCHEMES, SCHEDULER_PORT), advice)
    if "://" not in address or url.login or url.path or url.query:
        raise LocalError(advice)
    return _SCHEMES[url.scheme], *url.address


def _load_tls_settings() -> Security:
    """Dask's own TLS settings. Raises a `LocalError` that names a missing one."""
    _check_tls_file("ca-file", "the certificate authority of the cluster")
    _check_tls_file("client.cert", "a certificate for this client")
    # The key may be in the certificate's file.
    if dask.config.get("distributed.comm.tls.client.key", None) is not None:
        _check_tls_file("client.key", "the key of that certificate")
    # So a scheduler cannot send us to workers without encryption.
    security = Security(require_encryption=True)
    try:
        security.get_connection_args("client")
    except (OSError, ValueError) as error:  # ssl.SSLError is an OSError
        raise LocalError(f"the certificates in Dask's settings are not usable: {error}") from None
    return security


def _check_tls_file(setting: str, what: str) -> None:
    name = f"distributed.comm.tls.{setting}"
    path = dask.config.get(name, None)
    variable = "DASK_" + name.upper().replace(".", "__").replace("-", "_")
    if path is None:
        raise LocalError(f"tls:// needs {what}: set {variable}, or {name} in Dask's settings")
    try:
        Path(path).open("rb").close()
    except OSError as error:
        raise LocalError(f"cannot read {what} ({variable} or {name}): {error}") from None
