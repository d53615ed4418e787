"""A driver that crashes, hangs or loses its GPU costs a search that GPU, and nothing else.

The driver is a real one, Mesa's for software GPUs, behind `faulty_vulkan.c`, which makes some of
its functions fail. Skipped where there is no such driver or no C compiler.
"""

from __future__ import annotations

import ctypes
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest

from nonsuch import Lowest, presets
from nonsuch.errors import KernelUnavailable
from nonsuch.search import gpus
from nonsuch.search.gpu import process as gpuprocess
from nonsuch.search.gpu.process import DriverFailed, GpuProcess
from nonsuch.search.gpu.webgpu import WebGpu
from nonsuch.search.halt import Halt
from nonsuch.search.searcher import Searcher, search
from tests.helpers.endings import await_end
from tests.helpers.needs import lacks

SOURCE = Path(__file__).with_name("faulty_vulkan.c")
HANG, CRASH = 1, 2
DEVICE_LOST, INITIALIZATION_FAILED = -4, -3
"""The first two are those of the source, the others Vulkan's."""

pytestmark = pytest.mark.usefixtures("_patient_gpus")

PUZZLE = presets.plain(b"a faulty driver: ")
NONCES = range(10_000_000, 11_000_000)


@pytest.fixture(autouse=True)
def installed() -> None:
    try:
        WebGpu.check_installed()
    except KernelUnavailable as reason:
        lacks("gpu", str(reason))


@pytest.fixture(scope="module")
def driver(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """The variables with which a process loads the faulty driver."""
    compiler = shutil.which("cc")
    described = list(Path("/usr/share/vulkan/icd.d").glob("lvp_icd*.json"))
    if compiler is None or not described:
        lacks("gpu", "missing: cc, or Mesa's software driver for Vulkan")
    folder = tmp_path_factory.mktemp("driver")
    library = folder / "faulty.so"
    subprocess.run([compiler, "-shared", "-fPIC", "-o", library, SOURCE, "-ldl"], check=True)
    description = json.loads(described[0].read_text(encoding="utf-8"))
    inner = description["ICD"]["library_path"]
    description["ICD"]["library_path"] = str(library)
    file = folder / "faulty.json"
    file.write_text(json.dumps(description), encoding="utf-8")
    return {"VK_DRIVER_FILES": str(file), "INNER_DRIVER": inner}


@pytest.fixture
def hangs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A named pipe that can be opened once a function hangs."""
    pipe = tmp_path / "hangs"
    os.mkfifo(pipe)
    monkeypatch.setenv("HANGS", str(pipe))
    return pipe


Fault = Callable[[str, int], Path]


@pytest.fixture
def fault(driver: dict[str, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Fault:
    """Have a function of the driver fail in new processes, once the returned file exists."""
    begins = tmp_path / "begins"
    monkeypatch.setattr(gpus, "_opened", {})
    for name, value in {**driver, "FAULT_BEGINS": str(begins)}.items():
        monkeypatch.setenv(name, value)

    def set_fault(function: str, result: int) -> Path:
        monkeypatch.setenv("FAULT", f"{function} {result}")
        return begins

    return set_fault


@pytest.mark.parametrize("result", [DEVICE_LOST, HANG])
def test_a_search_goes_on_when_its_gpu_is_lost(
    fault: Fault, result: int, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    begins = fault("vkQueueSubmit", result)
    searcher = Searcher(PUZZLE, NONCES, Lowest(), threads=0, gpus=gpus.gpus_of.__wrapped__("1"))
    searcher.load_code()
    if result == HANG:
        monkeypatch.setattr(gpuprocess, "ANSWER_SECONDS_MAX", 2.0)
    begins.touch()
    outcome = searcher.run()
    assert searcher.gpus, "it had a part of the range"
    assert outcome.proof == search(PUZZLE, NONCES, Lowest(), threads=1).proof
    assert list(outcome.covered) == [NONCES]
    (line,) = [each.getMessage() for each in caplog.records if "GPU" in each.getMessage()]
    assert line.startswith("continuing without the GPU 1 (llvmpipe")
    assert "\n" not in line
    assert ("no answer" if result == HANG else "device is lost") in line


@pytest.mark.parametrize(
    ("function", "result", "reason"),
    [
        (
            "vkEnumeratePhysicalDevices",
            CRASH,
            "WebGPU finds no GPU: its driver has ended with SIGABRT",
        ),
        (
            "vkCreateDevice",
            INITIALIZATION_FAILED,
            r"cannot use the GPU 1 \(llvmpipe.*: Request device",
        ),
    ],
)
def test_a_gpu_that_cannot_be_opened_is_told(
    fault: Fault, function: str, result: int, reason: str
) -> None:
    fault(function, result).touch()
    with pytest.raises(KernelUnavailable, match=reason):
        gpus.gpus_of.__wrapped__("1").load(None)


@pytest.mark.posix
def test_ctrl_c_ends_a_command_whose_driver_hangs(fault: Fault, hangs: Path) -> None:
    fault("vkCreateDevice", HANG).touch()
    command = [sys.executable, "-m", "nonsuch", "solve", "x", "--upto", "9", "--device", "1"]
    with subprocess.Popen(
        command, stderr=subprocess.PIPE, start_new_session=True, text=True
    ) as started:
        hangs.open("rb").close()
        os.killpg(started.pid, signal.SIGINT)
        _output, told = started.communicate(timeout=100)
    assert (started.returncode, told) == (128 + signal.SIGINT, "")


# The process, without any driver.


@pytest.fixture
def process() -> Iterator[GpuProcess]:
    started = GpuProcess(2)
    yield started
    started.end()


PARENT = """
import os, signal, sys, threading, time
from functools import partial
from nonsuch.search.gpu.process import GpuProcess
process = GpuProcess(2)
number = process.ask(os.getpid, 60)
threading.Thread(target=process.ask, args=(partial(time.sleep, 1000), 1000), daemon=True).start()
if not os.fork():  # It has all that is open here, and lives on.
    print(number, os.getpid(), flush=True)
signal.pause()
"""


@pytest.mark.skipif(sys.platform != "linux", reason="it looks at processes as Linux has them")
@pytest.mark.parametrize("is_frozen", [False, True])
def test_a_driver_does_not_outlive_the_program(is_frozen: bool) -> None:
    with subprocess.Popen(
        [sys.executable, "-W", "ignore", "-c", PARENT], stdout=subprocess.PIPE
    ) as parent:
        assert parent.stdout is not None
        worker, forked = map(int, parent.stdout.readline().split())
        for number in (signal.SIGINT, signal.SIGTERM):  # All processes of a program get them.
            os.kill(worker, number)
        if is_frozen:
            os.kill(worker, signal.SIGSTOP)
        parent.kill()
        await_end(worker)
        os.kill(forked, signal.SIGKILL)


def test_a_call_that_never_returns_ends_with_the_process(process: GpuProcess) -> None:
    failed: list[str] = []

    def wait() -> None:
        try:
            process.ask(partial(time.sleep, 1_000), 1_000)
        except DriverFailed as reason:
            failed.append(str(reason))

    waiting = threading.Thread(target=wait)
    waiting.start()
    assert process.ask(partial(re.escape, "the other line works"), 60), "while one waits"
    with pytest.raises(DriverFailed, match=r"no answer for 0\.1 s"):
        process.ask(partial(time.sleep, 1_000), 0.1)
    waiting.join(60)
    assert failed == ["no answer for 0.1 s"]


@pytest.mark.posix
def test_a_job_may_wait_while_the_driver_compiles(process: GpuProcess, tmp_path: Path) -> None:
    fifo = tmp_path / "compiling"
    os.mkfifo(fifo)
    compiling = partial(process.ask, fifo.read_bytes, 100, may_block=True)
    thread = threading.Thread(target=compiling)
    thread.start()
    with fifo.open("wb"):
        process.ask(partial(time.sleep, 3 * gpuprocess.WATCH_SECONDS), 0.1)
    thread.join(60)
    with pytest.raises(DriverFailed, match=r"no answer for 0\.1 s"):
        process.ask(partial(time.sleep, 1_000), 0.1)


def test_a_long_call_follows_a_long_answer_that_was_not_waited_for() -> None:
    """Each is more than a pipe holds, which on Windows is 8 KB."""
    process, halt = GpuProcess(1), Halt()
    process.ask(int, 60)
    threading.Timer(0.05, halt.set).start()
    late = partial(eval, "__import__('time').sleep(0.3) or bytes(2**20)")
    process.ask_unless(halt, late, 60)
    assert process.ask(partial(len, bytes(2**20)), 20) == 2**20
    process.end()


def test_the_time_of_calls_is_limited_after_a_driver_has_closed_its_output(
    process: GpuProcess,
) -> None:
    process.ask(partial(os.closerange, 1, 3), 60)
    with pytest.raises(DriverFailed, match=r"no answer for 0\.1 s"):
        process.ask(partial(time.sleep, 1_000), 0.1)


def test_what_a_driver_prints_is_read_and_told_if_it_ends(process: GpuProcess) -> None:
    process.ask(partial(os.write, 1, b"a warning\n" * 20_000), 60)  # More than a pipe holds.
    process.ask(partial(os.write, 2, b"the last words\n"), 60)
    with pytest.raises(DriverFailed, match=r"ended with exit status 3 \(the last words\)"):
        process.ask(partial(os._exit, 3), 60)


def test_a_driver_that_crashes_is_told_in_the_words_of_its_system(process: GpuProcess) -> None:
    """On Windows a process that reads a wrong address ends with STATUS_ACCESS_VIOLATION."""
    is_windows = sys.platform == "win32"
    crash = partial(os._exit, 0xC0000005 - 2**32) if is_windows else partial(ctypes.string_at, 0)
    told = "exception 0xC0000005" if is_windows else "SIGSEGV"
    with pytest.raises(DriverFailed, match=f"its driver has ended with {told}"):
        process.ask(crash, 60)


def run_python(code: str) -> str:
    """What it prints."""
    command = [sys.executable, "-W", "ignore", "-c", code]
    return subprocess.run(
        command, stdout=subprocess.PIPE, text=True, check=True, timeout=100
    ).stdout


CROWDED = """
import os, resource
from nonsuch.errors import KernelUnavailable
from nonsuch.search.gpu import process as gpuprocess
import multiprocessing.connection
_soft, most = resource.getrlimit(resource.RLIMIT_NOFILE)
unused = os.dup(0)
os.close(unused)
for room in range(10):  # Until there is enough for a process.
    resource.setrlimit(resource.RLIMIT_NOFILE, (unused + room, most))
    try:
        gpuprocess.GpuProcess(2).end()
    except KernelUnavailable as reason:
        print(reason)
"""


@pytest.mark.posix
def test_a_program_without_room_for_open_files_searches_without_a_gpu() -> None:
    told = run_python(CROWDED).splitlines()
    assert set(told) == {"cannot start a process: Too many open files"}


def test_a_short_search_starts_no_process() -> None:
    shown = run_python(
        "import nonsuch, sys; nonsuch.solve('short', 3_000_000);"
        "print('nonsuch.search.gpu.process' in sys.modules, 'multiprocessing' in sys.modules)"
    )
    assert shown == "True False\n"
