"""What all tests share: a cache of their own, so that none reads or writes the user's."""

import contextlib
import gc
import os
import signal
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import hypothesis
import pytest

from tests.helpers.code_cache import code_kept

# The tests start the program in several ways, and expect the same hints.
os.environ["NONSUCH_PROGRAM"] = "nonsuch"
os.environ.pop("NONSUCH_POOL", None)  # Or tests would send jobs to the developer's own pool.
os.environ.pop("NONSUCH_USER", None)  # Or all users of a test would be one.
os.environ.pop("UV_RUN_RECURSION_DEPTH", None)  # `uv run pytest` sets it.

# A busy machine may take as long as it needs, and every run tries the same examples.
hypothesis.settings.register_profile("patient", deadline=None, derandomize=True, max_examples=50)
hypothesis.settings.load_profile("patient")

# A test process keeps many objects. With Python's own thresholds, it looks through them for a
# fifteenth of its time.
gc.set_threshold(50_000, 10, 10)

if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:
    # So a shell begins what it runs in the background, and what the tests begin would inherit it.
    signal.signal(signal.SIGINT, signal.default_int_handler)
if sys.platform != "win32" and signal.getsignal(signal.SIGHUP) == signal.SIG_IGN:
    # The same under `nohup`. A handler protects this process too, and no child inherits it.
    signal.signal(signal.SIGHUP, lambda *_: None)

SLOW = (
    *("browser", "engines", "fleets", "homework", "lab", "manual", "pages"),
    *("processes", "project", "search", "study", "tests", "web"),
)
"""Folders whose tests start processes, compile or wait. Such a file at the end would run alone."""


if sys.platform == "win32":

    def pytest_asyncio_loop_factories():
        """Nodes do not run in Python's usual loop for Windows, which cannot watch a socket."""
        from nonsuch.support.system.event_loop import new_loop

        return {"asyncio": new_loop}


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Iterator[None]:
    """Let one process compile the tests, while the others wait for what it leaves on disk.

    In a new checkout this takes twice as long as all the rest of a collection.
    """
    if "PYTEST_XDIST_WORKER" not in os.environ or sys.platform == "win32":
        return (yield)
    import fcntl

    with Path(__file__).open("rb") as lock:  # The system frees it if this process ends.
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            fcntl.flock(lock, fcntl.LOCK_SH)
        return (yield)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """A system skips the tests of other systems. Several processes begin with the slow tests."""
    for item in items:
        if sys.platform == "win32" and item.get_closest_marker("posix"):
            item.add_marker(pytest.mark.skip(reason="needs Linux or macOS"))
        if sys.platform != "linux" and item.get_closest_marker("linux"):
            item.add_marker(pytest.mark.skip(reason="needs Linux"))
    if "PYTEST_XDIST_WORKER" in os.environ:
        items.sort(key=lambda item: item.path.parent.name not in SLOW)
    else:
        items.sort(key=lambda item: item.get_closest_marker("last") is not None)


def pytest_collection_finish() -> None:
    """Let a test have the same examples whatever ran before it in the same process.

    Hypothesis also tries the constants of all modules that are imported, and tests import some.
    """
    providers = sys.modules.get("hypothesis.internal.conjecture.providers")
    if hasattr(providers, "_get_local_constants"):  # Older versions have no such constants.
        constants = providers._get_local_constants()
        providers._get_local_constants = lambda: constants


@pytest.fixture(scope="session", autouse=True)
def _own_cache(
    tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config
) -> Iterator[None]:
    """One cache for the whole run: all its processes compile a layout once.

    Commands also keep their person's text in a folder of the run.
    """
    base = tmp_path_factory.getbasetemp()
    shared = base.parent if "PYTEST_XDIST_WORKER" in os.environ else base
    patch = pytest.MonkeyPatch()
    patch.setenv("NONSUCH_CACHE", str(shared / "nonsuch-cache"))
    for name in ("XDG_STATE_HOME", "WIN_PD_OVERRIDE_LOCAL_APPDATA"):  # platformdirs reads them.
        patch.setenv(name, str(shared / "state"))
    with contextlib.ExitStack() as stack:
        if hasattr(pytestconfig, "cache"):
            kept = pytestconfig.rootpath / ".pytest_cache" / "d" / f"compiled-{sys.platform}"
            stack.enter_context(code_kept(shared / "nonsuch-cache", kept))
        yield
    patch.undo()


@pytest.fixture(scope="session", autouse=True)
def _last_collection() -> Iterator[None]:
    """Find what the last tests have left open: its `ResourceWarning` is an error."""
    yield
    gc.collect()


@pytest.fixture(scope="module", autouse=True)
def _searches_end() -> Iterator[None]:
    """A search that a test file leaves running would fail other tests, and only in some orders."""
    before = set(threading.enumerate())
    yield
    for thread in set(threading.enumerate()) - before:
        if thread.name.startswith(("nonsuch-node", "nonsuch-search")) and thread.is_alive():
            thread.join(30)
            assert not thread.is_alive(), f"a test of this file has left {thread.name} running"


@pytest.fixture
def _no_more_threads() -> Iterator[None]:
    """The system refuses every new thread: no memory has room for such a stack."""
    if sys.platform != "linux":
        pytest.skip("a thread's stack is made in another way here")
    before = threading.stack_size(2**60)
    yield
    threading.stack_size(before)


@pytest.fixture(scope="session")
def _one_kernel(_own_cache: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator:
    """A kernel's start takes a second, so the tests of a process share one."""
    pytest.importorskip("ipykernel")
    from tests.notebooks.kernel import Kernel

    with Kernel(tmp_path_factory.mktemp("kernel")) as started:
        yield started


@pytest.fixture
def kernel(_one_kernel, tmp_path: Path):
    """A real IPython kernel (`notebooks/kernel.py`), without variables, working in `tmp_path`."""
    _one_kernel.run(f"%reset -f\n__import__('os').chdir({str(tmp_path)!r})")
    return _one_kernel
