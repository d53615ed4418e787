"""On Windows, a low priority reaches threads and workers, but not the event loop."""

import ctypes

import pytest

from tests.helpers import controls
from tests.machines.models import python

PROGRAM = """
import ctypes, os, psutil
from concurrent.futures import ThreadPoolExecutor
from nonsuch.search.engines.local import ProcessEngine
from nonsuch.support.system.priority import low_priority

def of_thread():
    return ctypes.windll.kernel32.GetThreadPriority(ctypes.c_void_p(-2))

with low_priority(), ThreadPoolExecutor() as threads:
    assert psutil.Process().nice() == psutil.BELOW_NORMAL_PRIORITY_CLASS
    assert (of_thread(), threads.submit(of_thread).result()) == (2, 0)
    engine = ProcessEngine(1)
    print(psutil.Process(engine.submit(os.getpid).result()).nice().name)
    engine.close()
"""


@pytest.mark.skipif(not controls.WINDOWS, reason="only Windows has priority classes")
def test_all_but_the_calling_thread_run_below_normal():
    of_worker = python(PROGRAM).stdout
    # Microsoft's page on CreateProcess says that a child inherits this class. In Wine 8, none does.
    if not hasattr(ctypes.windll.ntdll, "wine_get_version"):
        assert of_worker == "BELOW_NORMAL_PRIORITY_CLASS\n"
