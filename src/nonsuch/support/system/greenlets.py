"""Programs in which gevent or eventlet has replaced parts of the standard library."""

import os
import threading

LIBRARIES = ("gevent", "eventlet")


def has_green_threads() -> bool:
    """Whether threads are greenlets: they share one real thread, and switch only when they wait."""
    return threading.get_ident.__module__.startswith(LIBRARIES)


def has_green_pipes() -> bool:
    """Whether they manage pipes and child processes, so that ours would not work."""
    return has_green_threads() or os.waitpid.__module__.startswith(LIBRARIES)
