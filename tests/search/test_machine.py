"""What the system grants: processors by number and by time, and threads until it has no more."""

from __future__ import annotations

import math
import pickle
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from nonsuch import presets
from nonsuch.cli.commands import run
from nonsuch.errors import LocalError
from nonsuch.search.engines import local
from nonsuch.search.engines.local import ProcessEngine, ThreadSearches
from nonsuch.search.halt import Halt
from nonsuch.search.machine import default_threads
from nonsuch.search.searcher import Searcher
from nonsuch.support.subprocesses.refused_threads import refusal_error
from nonsuch.support.system.resource_limits import memory_limit, processor_quota
from nonsuch.work.goals import First, Lowest
from nonsuch.work.target import Target

LINE = "the system starts no more threads"


# Processors.


def machine(root: Path, files: dict[str, str]) -> Path:
    """A folder with the files that a system shows of its control groups."""
    for name, text in files.items():
        path = root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text + "\n")
    return root


@pytest.mark.parametrize(
    ("quota", "files"),
    [
        (math.inf, {}),
        (math.inf, {"proc/self/cgroup": "0::/", "sys/fs/cgroup/cpu.max": "max 100000"}),
        (2.5, {"proc/self/cgroup": "0::/", "sys/fs/cgroup/cpu.max": "250000 100000"}),
        (
            1.5,  # of the service; its slice may have more
            {
                "proc/self/cgroup": "0::/system.slice/nonsuch.service",
                "sys/fs/cgroup/system.slice/nonsuch.service/cpu.max": "150000 100000",
                "sys/fs/cgroup/system.slice/cpu.max": "400000 100000",
            },
        ),
        (
            0.5,  # version 1, in a container that does not see its name
            {
                "proc/self/cgroup": "4:memory:/docker/1f\n3:cpu,cpuacct:/docker/1f\n0::/",
                "sys/fs/cgroup/cpu/cpu.cfs_quota_us": "50000",
                "sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000",
            },
        ),
        (
            1.0,  # of a service inside such a container
            {
                "proc/self/cgroup": "3:cpu,cpuacct:/docker/1f/system.slice/nonsuch.service",
                "sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us": "400000",
                "sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us": "100000",
                "sys/fs/cgroup/cpu,cpuacct/system.slice/nonsuch.service/cpu.cfs_quota_us": "5000",
                "sys/fs/cgroup/cpu,cpuacct/system.slice/nonsuch.service/cpu.cfs_period_us": "5000",
            },
        ),
        (
            math.inf,
            {
                "proc/self/cgroup": "1:cpu:/",
                "sys/fs/cgroup/cpu/cpu.cfs_quota_us": "-1",
                "sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000",
            },
        ),
    ],
)
def test_a_container_says_how_many_processors_time_it_has(
    tmp_path: Path, quota: float, files: dict[str, str]
) -> None:
    assert processor_quota(machine(tmp_path, files)) == quota


def test_there_is_a_thread_for_each_processor_whose_time_may_be_used() -> None:
    assert 1 <= default_threads() < processor_quota() + 1


# Memory.


@pytest.mark.parametrize(
    "files",
    [
        {
            "proc/self/cgroup": "0::/system.slice/nonsuch.service",
            "sys/fs/cgroup/system.slice/nonsuch.service/memory.max": "max",
            "sys/fs/cgroup/system.slice/memory.max": "67108864",
        },
        {
            "proc/self/cgroup": "4:memory:/docker/1f\n3:cpu,cpuacct:/docker/1f\n0::/",
            "sys/fs/cgroup/memory/memory.limit_in_bytes": "67108864",
        },
    ],
)
def test_a_container_says_how_much_memory_it_has(tmp_path: Path, files: dict[str, str]) -> None:
    assert memory_limit(machine(tmp_path, files)) == 64 << 20 < memory_limit()


# Threads.


@pytest.fixture
def _two_more_threads() -> Iterator[None]:
    """There is room for two more stacks, each of a gigabyte."""
    if sys.platform != "linux":
        pytest.skip("it asks Linux how much memory this process has")
    import resource

    used = int(Path("/proc/self/statm").read_text().split()[0]) * resource.getpagesize()
    before, most = resource.getrlimit(resource.RLIMIT_AS)
    stack = threading.stack_size(2**30)
    resource.setrlimit(resource.RLIMIT_AS, (used + 5 * 2**29, most))
    yield
    resource.setrlimit(resource.RLIMIT_AS, (before, most))
    threading.stack_size(stack)


PUZZLE, NONCES = presets.plain(b"few threads"), range(10**8, 10**8 + 400_000)


@pytest.fixture(scope="module")
def expected() -> object:
    """The answer. All code that the puzzle can have is in memory then.

    It is timed again now. Otherwise that takes one of the few threads, if it is due during a test.
    """
    searcher = Searcher(PUZZLE, NONCES, Lowest(), threads=1)
    searcher.load_code(is_retimed=True)
    return searcher.run().proof


@pytest.mark.usefixtures("_no_more_threads")
def test_a_search_that_gets_no_thread_has_the_one_that_asks(expected: object) -> None:
    searcher = Searcher(PUZZLE, NONCES, Lowest(), threads=4)
    assert searcher.run().proof == expected
    assert searcher.threads == 1


@pytest.mark.usefixtures("expected")
def test_a_search_goes_on_with_the_threads_that_it_gets(request: pytest.FixtureRequest) -> None:
    halt = Halt()
    endless = range(NONCES.start, 10 * NONCES.start)
    searcher = Searcher(PUZZLE, endless, First(Target(1)), threads=4, halt=halt)
    wanted = searcher.threads  # one, if there is no kernel
    request.getfixturevalue("_two_more_threads")
    outcome = searcher.run(lambda progress: halt.set() if progress.hashes else None)
    assert outcome.hashes > 0
    assert searcher.threads == min(wanted, 2)


@pytest.mark.usefixtures("_no_more_threads")
def test_an_engine_without_threads_says_what_to_do(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(LocalError, match=LINE):
        ProcessEngine(2)
    searches = ThreadSearches(2)
    with pytest.raises(LocalError, match=LINE):
        searches.start(PUZZLE, NONCES, Lowest())
    searches.close()
    assert run(["solve", "x", "--upto", "9", "--engine", "processes"]) == 2
    (line,) = capsys.readouterr().err.splitlines()
    assert LINE in line
    assert line.endswith("or ask for fewer with --threads")


def test_a_search_in_processes_that_the_system_refuses_ends_with_the_reason(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def refuse(*_words: object, **_options: object) -> None:
        raise BlockingIOError

    monkeypatch.setattr(subprocess, "Popen", refuse)
    monkeypatch.setattr(local, "LOSSES_MAX", 1)
    engine = ProcessEngine(32)
    with pytest.raises(LocalError, match=LINE):
        engine.submit(int).result(60)
    assert engine.slots() == 1, "one thread tries it again with each call"
    engine.close()


def test_a_worker_can_say_that_it_was_refused_threads() -> None:
    assert str(pickle.loads(pickle.dumps(refusal_error()))) == str(refusal_error())
