"""The log handlers of a program that uses this package: they may block, raise, or call a client.

`logging` holds a handler's lock while the handler runs. If the handler calls a client, it must not
wait for a thread that waits for this lock in order to log. So our own threads wait only briefly for
a handler, and a call from a handler waits only briefly for the program's other threads.
"""

from __future__ import annotations

import contextlib
import logging
import sys
import threading
import traceback
from collections.abc import Callable
from contextvars import ContextVar

HANDLER_SECONDS = 0.5
"""How long one of our threads waits for the program's code. Usually that keeps the order of a
warning and what follows it, and the pool does not take so short a pause for silence."""

WAITING_MAX = 64
"""Warnings of our threads that may wait for a blocked handler; further ones are dropped."""

is_handling_warning = ContextVar("is_handling_warning", default=False)
"""Whether a handler runs for a warning of ours. What it starts must not warn: a handler that calls
a client for each record would never end."""

_THREAD_NAME = "nonsuch-log"

_log = logging.getLogger("nonsuch")


def is_in_handler() -> bool:
    """Whether the calling thread is handling a log record, of any logger."""
    frames = traceback.walk_stack(sys._getframe())
    return any(frame.f_code is logging.Logger.callHandlers.__code__ for frame, _ in frames)


def log_here(text: str, *values: object, log: logging.Logger = _log) -> None:
    """Log a warning in the calling thread."""
    token = is_handling_warning.set(True)
    try:
        log.warning(text, *values)
    finally:
        is_handling_warning.reset(token)


def log_warning(
    text: str,
    *values: object,
    log: logging.Logger = _log,
    on_error: Callable[[BaseException], object] = lambda _: None,
) -> None:
    """Log a warning from an event loop, or from another thread that a client needs.

    A thread of ours leaves the handlers to a new one, so only `on_error` gets what they raise.
    """

    def handle() -> None:
        try:
            log_here(text, *values, log=log)
        except BaseException as error:
            on_error(error)
            raise

    if threading.current_thread().name.startswith("nonsuch-"):
        with contextlib.suppress(RuntimeError):  # The system starts no thread.
            if sum(thread.name == _THREAD_NAME for thread in threading.enumerate()) < WAITING_MAX:
                (thread := threading.Thread(target=handle, name=_THREAD_NAME, daemon=True)).start()
                thread.join(HANDLER_SECONDS)
            return
    handle()
