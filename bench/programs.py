"""The hash rates of other programs, on one thread, for `hashes.py`.

Their own rates go by wall time, so their hashes are counted and divided by their processor time.
Each program starts once for a function, and is suspended while the others have their turn.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import re
import subprocess
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager

import psutil

Rate = Callable[[], float]
"""Runs for a moment, and returns the hashes for each second of processor time."""

TURN_SECONDS = 0.7
"""A turn ends with the first report after this time. The programs report about once a second."""

RUN_SECONDS_MAX = 600
"""hashcat and cpuminer-opt then end, also if their reports cannot be read."""

ONE_THREAD = {"POCL_MAX_PTHREAD_COUNT": "1", "POCL_CPU_MAX_CU_COUNT": "1"}
"""For hashcat's OpenCL driver. The name depends on the version of PoCL."""


class ProgramEnded(Exception):
    """A program has ended instead of a report. The message is its last line."""


def hashcat(program: str, arguments: str) -> AbstractContextManager[Rate]:
    """Its optimised kernel, on all texts of seven bytes. `arguments` are a mode and a hash."""

    def totals(lines: Iterable[str]) -> Iterator[float]:
        reports = (json.loads(line[line.index("{") :]) for line in lines if '"progress"' in line)
        return filter(None, (report["progress"][0] for report in reports))

    options = (
        "-a 3 -O -w 2 -D 1 --force --quiet --status --status-json --status-timer 1"
        " --potfile-disable --restore-disable --logfile-disable --self-test-disable"
        f" --session nonsuch --runtime {RUN_SECONDS_MAX} -m {arguments} {7 * '?b'}"
    )
    return _watched([program, *options.split()], totals)


def cpuminer_opt(program: str, algorithm: str) -> AbstractContextManager[Rate]:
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


def cpuminer(program: str, algorithm: str) -> AbstractContextManager[Rate]:
    """Pooler's `minerd`, which reports the hashes of each scan."""

    def totals(lines: Iterable[str]) -> Iterator[float]:
        scans = (int(count) for line in lines for count in re.findall(r"(\d+) hashes", line))
        return itertools.accumulate(scans)

    return _watched([program, "-a", algorithm, "--benchmark", "-t", "1", "-s", "1"], totals)


def hashcash(program: str, option: str) -> AbstractContextManager[Rate]:
    """The rate that it measures itself."""
    return contextlib.nullcontext(lambda: float(subprocess.check_output([program, option])))


@contextlib.contextmanager
def _watched(
    command: list[str], totals: Callable[[Iterable[str]], Iterator[float]]
) -> Iterator[Rate]:
    """`totals` reads the program's lines, and yields its hashes so far at each report."""
    with subprocess.Popen(
        command,
        env=os.environ | ONE_THREAD,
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
    raise ProgramEnded(last)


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
