"""What happens if the system refuses a thread or a process: an error, or fewer of them."""

from __future__ import annotations

import contextlib
import logging
import os
import threading
from collections.abc import Iterator

from nonsuch.errors import LocalError
from nonsuch.support.basics.once_log import log_once
from nonsuch.support.system.open_files import count_with_files, files_advice
from nonsuch.support.system.resource_limits import thread_limits

WORKER_FILES = 6
"""The pipes of a worker process while it starts. Two of them stay."""

_REFUSAL_TEXT = "can't start new thread"
"""How Python says that the system refused a thread; the type of that error is RuntimeError."""

_log = logging.getLogger(__name__)


class ThreadsRefused(LocalError):
    """The system starts no more threads or processes; the message names the limits."""


def refusal_error() -> ThreadsRefused:
    """What to raise if the system refused a thread or a process."""
    limits = ", ".join(f"{name} is {value}" for name, value in thread_limits().items())
    return ThreadsRefused(
        f"the system starts no more threads{f' ({limits})' if limits else ''}: raise its limit, or"
        " ask for fewer with --threads"
    )


def is_thread_refusal(error: RuntimeError) -> bool:
    """Whether Python has raised it because the system refused a thread."""
    return str(error) == _REFUSAL_TEXT


@contextlib.contextmanager
def refusals_explained() -> Iterator[None]:
    """Raise `ThreadsRefused` if a thread cannot be started in here."""
    try:
        yield
    except RuntimeError as error:
        if not is_thread_refusal(error):
            raise
        raise refusal_error() from None


def refuse_in_fork(owner: int) -> None:
    """Raise `LocalError` unless this is the process that has the threads of an engine."""
    if os.getpid() != owner:
        raise LocalError("this engine was made before a fork: make a new one in this process")


def start_if_allowed(thread: threading.Thread) -> bool:
    """Start a thread that can be done without; if the system refuses it, the log says so, once."""
    try:
        with refusals_explained():
            thread.start()
    except ThreadsRefused as reason:
        warn_of_fewer(reason)
        return False
    return True


def may_start_threads(count: int) -> bool:
    """Whether the system starts `count` threads now."""
    released = threading.Event()
    threads = [threading.Thread(target=released.wait, daemon=True) for _ in range(count)]
    try:
        return all(map(start_if_allowed, threads))
    finally:
        released.set()


def warn_of_fewer(reason: ThreadsRefused) -> None:
    """Say, once, why fewer threads or processes are at work."""
    log_once(_log.warning, f"going on with fewer: {reason}")


def workers_possible(count: int, files_each: int = WORKER_FILES) -> int:
    """`count` worker processes, or as many as this process has files for; the log says so, once."""
    possible = count_with_files(count, files_each)
    if possible < count:
        warn_of_fewer(ThreadsRefused(f"{count} processes need more files; {files_advice()}"))
    return possible
