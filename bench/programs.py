"""The hash rates of other programs, on one thread, for `hashes.py`.

Their own rates go by wall time, so their hashes are counted and divided by their processor time.
Each program starts once for a function, and is suspended while the others have their turn.
Each function here takes the program, its arguments, and the processor features that it may use.
"""

from __future__ import annotations

import contextlib
import ctypes
import itertools
import json
import mmap
import os
import re
import string
import subprocess
import sys
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager

import psutil

from nonsuch.search.cpu.backends import host_processor
from nonsuch.search.llvm import jit

Rate = Callable[[], float]
"""Runs for a moment, and returns the hashes for each second of processor time."""

Features = Collection[str]
"""Groups of features, as in NONSUCH_CPU_FEATURES."""

TURN_SECONDS = 0.7
"""A turn ends with the first report after this time. The programs report about once a second."""

RUN_SECONDS_MAX = 600
"""hashcat and cpuminer-opt then end, also if their reports cannot be read."""

ONE_THREAD = {"POCL_MAX_PTHREAD_COUNT": "1", "POCL_CPU_MAX_CU_COUNT": "1"}
"""For hashcat's OpenCL driver. The name depends on the version of PoCL."""

ONLY_AVX2 = {"POCL_LLVM_CPU_NAME": "haswell", "POCL_KERNELLIB_NAME": "avx2"}
"""PoCL then compiles for AVX2, but still reports the vector width of AVX-512."""

WIDE_MODES = {600, 1700, 10800, 17300, 17400, 17500, 17600, 17800, 21000}
"""The modes of hashcat that compute with words of 64 bits."""

SCRYPT_MODE = 8900
"""It has no vector width."""

SHALLENGE_HASHES = 2**24
"""The hashes of one position, the unit of its options `--start` and `--end`."""

SHALLENGE_POSITIONS = 2

BUSTER_WORK = 3_000_000
"""The expected hashes of one puzzle for pow-buster: about 0.1 s, of which its start takes 2 %."""

BUSTER_TURN_HASHES = 6_000_000
BUSTER_LANES = 16
BUSTER_COUNTER_DIGITS = 7

PERMUTATIONS = 500_000
"""Calls of XKCP in one turn: about 0.3 s."""

KECCAK_WORDS = 25
KECCAK_OF_ZEROS = 0xF1258F7940E1DDE7
"""The first word of the permutation of a state of zeros."""

REPEAT = """
define void @repeat(ptr %function, ptr %argument, i64 %count) {
entry:
  br label %loop
loop:
  %left = phi i64 [ %count, %entry ], [ %next, %loop ]
  call void %function(ptr %argument)
  %next = sub i64 %left, 1
  %more = icmp ne i64 %next, 0
  br i1 %more, label %loop, label %done
done:
  ret void
}
"""


class ProgramFailed(Exception):
    """A program gives no rate. The message says why, or is the program's last line."""


def hashcat(program: str, arguments: str, features: Features) -> AbstractContextManager[Rate]:
    """Its optimised kernel, on all texts of seven bytes. `arguments` are a mode and a hash."""

    def totals(lines: Iterable[str]) -> Iterator[float]:
        reports = (json.loads(line[line.index("{") :]) for line in lines if '"progress"' in line)
        return filter(None, (report["progress"][0] for report in reports))

    options = (
        "-a 3 -O -w 2 -D 1 --force --quiet --status --status-json --status-timer 1"
        " --potfile-disable --restore-disable --logfile-disable --self-test-disable"
        f" --session nonsuch-{os.getpid()} --runtime {RUN_SECONDS_MAX} -m {arguments} {7 * '?b'}"
    )
    mode, is_avx2 = int(arguments.split(maxsplit=1)[0]), set(features) == {"avx2"}
    if is_avx2 and mode != SCRYPT_MODE:
        options += f" --backend-vector-width {4 if mode in WIDE_MODES else 8}"
    environment = ONE_THREAD | (ONLY_AVX2 if is_avx2 else {})
    return _watched([program, *options.split()], totals, environment)


def cpuminer_opt(program: str, algorithm: str, _: Features) -> AbstractContextManager[Rate]:
    """It reports only rates. With `-s 1`, the rate of one scan is the length of the next one."""

    def totals(lines: Iterable[str]) -> Iterator[float]:
        total = 0.0
        for line in lines:
            if shown := re.search(r"CPU -?\d+: ([\d.]+) ([kM]?)h/s", line):
                yield total
                total += float(shown[1]) * {"": 1, "k": 1e3, "M": 1e6}[shown[2]]

    # With the affinity 0, it stays on our processor.
    options = "--benchmark -t 1 -s 1 --hash-meter --cpu-priority 2 --cpu-affinity 0 --time-limit"
    return _watched([program, "-a", algorithm, *options.split(), str(RUN_SECONDS_MAX)], totals)


def cpuminer(program: str, algorithm: str, _: Features) -> AbstractContextManager[Rate]:
    """Pooler's `minerd`, which reports the hashes of each scan."""

    def totals(lines: Iterable[str]) -> Iterator[float]:
        scans = (int(count) for line in lines for count in re.findall(r"(\d+) hashes", line))
        return itertools.accumulate(scans)

    return _watched([program, "-a", algorithm, "--benchmark", "-t", "1", "-s", "1"], totals)


def hashcash(program: str, option: str, _: Features) -> AbstractContextManager[Rate]:
    """The rate that it measures itself."""
    return contextlib.nullcontext(lambda: float(subprocess.check_output([program, option])))


def shallenge(program: str, names: str, features: Features) -> AbstractContextManager[Rate]:
    """neonz80/shallenge-x86, which hashes 52 bytes. It reports only at its end."""
    if "sha" not in features:
        raise ProgramFailed("it needs SHA instructions")
    command = [program, "--threads", "1", "--end", str(SHALLENGE_POSITIONS), *names.split()]

    def rate() -> float:
        before = os.times()
        shown = subprocess.run(command, capture_output=True, text=True, check=False)
        _, _, user, system, _ = (a - b for a, b in zip(os.times(), before, strict=True))
        if not shown.stdout.rstrip().endswith("MH/s"):  # Its exit code is 0 after an error too.
            raise ProgramFailed(shown.stdout.strip() or f"exit code {shown.returncode}")
        return SHALLENGE_POSITIONS * SHALLENGE_HASHES / (user + system)

    return contextlib.nullcontext(rate)


def pow_buster(program: str, length: str, features: Features) -> AbstractContextManager[Rate]:
    """eternal-flame-AD/pow-buster, on texts of `length` bytes. The time of its start is left out.

    It finds a convenient nonce, not the first: it adds digits if that saves a block or some rounds.
    """
    if "avx512" not in features:
        raise ProgramFailed("it is measured only with AVX-512")
    texts = (letter * int(length) for letter in itertools.cycle(string.ascii_letters))
    first, start_seconds = min(_buster_solve(program, next(texts), 1) for _ in range(3))

    def rate() -> float:
        hashes, seconds = 0, 0.0
        while hashes < BUSTER_TURN_HASHES:
            nonce, spent = _buster_solve(program, next(texts), BUSTER_WORK)
            hashes += _buster_hashes(first, nonce)
            seconds += spent - start_seconds
        return hashes / seconds

    return contextlib.nullcontext(rate)


def _buster_solve(program: str, text: str, work: int) -> tuple[int, float]:
    """The nonce, and the processor time. The steps of `os.times` would be too long."""
    if sys.platform == "win32":
        raise ProgramFailed("it is not measured on Windows")
    import resource

    command = [program, "solve", "--scheme", "mcaptcha", "--difficulty", str(work), "--salt", text]
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    shown = subprocess.run(command, capture_output=True, text=True, check=False)
    if not (found := re.match(r"nonce=(\d+)", shown.stdout)):
        raise ProgramFailed(shown.stderr.strip() or f"exit code {shown.returncode}")
    return int(found[1]), sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before


def _buster_hashes(first: int, nonce: int) -> int:
    """How many nonces it has tried, from the `first` to this one. It does not report that.

    A nonce ends with its lane and a counter, which has the digits 0 to 9, or only 1 to 8. When the
    counter overflows, the next 16 lanes begin.
    """
    base = 8 if first % 10 else 10
    lane, counter = divmod(nonce - first, 10**BUSTER_COUNTER_DIGITS)
    before: int = lane // BUSTER_LANES * base**BUSTER_COUNTER_DIGITS
    return BUSTER_LANES * (before + int(str(counter), base) + 1)


def xkcp(library: str, _: str, features: Features) -> AbstractContextManager[Rate]:
    """Its parallel permutation, called in a loop of machine code.

    Each permuted state counts as a hash. XKCP pays nothing for messages or for comparing hashes,
    so no search with it is faster than this.
    """
    loaded = ctypes.CDLL(library)
    for lanes in (8, 4) if "avx512" in features else (4,):
        if permute := getattr(loaded, f"KeccakP1600times{lanes}_PermuteAll_24rounds", None):
            break
    else:
        raise ProgramFailed(f"{library} has no parallel permutation for these features")
    kind = ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_void_p, ctypes.c_uint64)
    repeat = jit.compile_functions(REPEAT, host_processor(), {"repeat": kind})["repeat"]
    states = (ctypes.c_uint64 * (KECCAK_WORDS * lanes)).from_buffer(mmap.mmap(-1, mmap.PAGESIZE))
    repeat(permute, states, 1)
    if states[:lanes] != lanes * [KECCAK_OF_ZEROS]:
        raise ProgramFailed(f"{library} does not compute the permutation of Keccak")

    def rate() -> float:
        began = time.process_time()
        repeat(permute, states, PERMUTATIONS)
        return lanes * PERMUTATIONS / (time.process_time() - began)

    return contextlib.nullcontext(rate)


@contextlib.contextmanager
def _watched(
    command: list[str],
    totals: Callable[[Iterable[str]], Iterator[float]],
    environment: Mapping[str, str] | None = None,
) -> Iterator[Rate]:
    """`totals` reads the program's lines, and yields its hashes so far at each report."""
    with subprocess.Popen(
        command,
        env={**os.environ, **(environment or {})},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as started:
        try:
            yield _Turns(psutil.Process(started.pid), totals(_lines(started))).rate
        finally:
            started.kill()


def _lines(program: subprocess.Popen[str]) -> Iterator[str]:
    last = "no output"
    for line in program.stdout or ():
        last = line.strip() or last
        yield line
    raise ProgramFailed(last)


class _Turns:
    """A program that runs only while it is measured. Its start is not measured."""

    def __init__(self, process: psutil.Process, totals: Iterator[float]) -> None:
        self._process = process
        self._reports = ((total, sum(process.cpu_times()[:2])) for total in totals)
        self._hashes, self._seconds = next(self._reports)
        process.suspend()

    def rate(self) -> float:
        hashes, seconds = self._hashes, self._seconds
        self._process.resume()
        while self._seconds - seconds < TURN_SECONDS or self._hashes == hashes:
            self._hashes, self._seconds = next(self._reports)
        self._process.suspend()
        return (self._hashes - hashes) / (self._seconds - seconds)
