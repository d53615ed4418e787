"""A model of a machine with another number of processors, or with few open files.

    MODEL_PROCESSORS=128   the number that Python tells; the real processors stay as they are
    MODEL_SOFT_FILES=256   a limit that a process may raise, as on a Mac
    MODEL_HARD_FILES=256   a limit that no process may raise

The limits are real. The first process sets them, and removes their variables: its children inherit
its limits, also a raised one. The number of processors changes only for calls from Python.
"""

import os
import resource


def change():
    if count := int(os.environ.get("MODEL_PROCESSORS", "0")):
        os.cpu_count = os.process_cpu_count = lambda: count
        os.sched_getaffinity = lambda _process: set(range(count))
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    hard = _lowered(hard, "MODEL_HARD_FILES")
    soft = _lowered(min(soft, hard), "MODEL_SOFT_FILES")
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def _lowered(limit, variable):
    return min(limit, int(os.environ.pop(variable, limit)))
