"""Two tables of `kernel.py`: all generated loops side by side, and `first` beside a plain loop."""

from __future__ import annotations

import contextlib
import dataclasses
import hashlib
import os
import random
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator

import nonsuch
from nonsuch.search.cpu.backends import (
    Backend,
    Kernel,
    available_backends,
    compiled_scan,
    host_processor,
)
from nonsuch.search.cpu.scanners import KernelScanner
from nonsuch.search.measure import CASES, Case
from nonsuch.search.searcher import Searcher
from nonsuch.search.trace.fields import Field, radix_of
from nonsuch.work.nonce import Versions

_HEADER = CASES["bitcoin"].puzzle
ROLLED = Case(
    dataclasses.replace(
        _HEADER, prefix=b"", nonce=Versions((0, 0x2000, 0x4000, 0x6000), _HEADER.prefix[4:])
    ),
    2**26,
)
"""A header as `bitcoin miner` searches it at a pool that allows version rolling."""

HASHES = {"SHA-256": CASES["plain"], "sha256d": CASES["bitcoin"], "sha256d, four versions": ROLLED}

RUN_ROWS = 32
"""One or two milliseconds: short enough that some runs have the core to themselves."""

RUNS_A_ROUND = 200
ROUND_SECONDS_MAX = 1.0
"""Slow code gets fewer runs: on Zen 3, those of `sha+avx2` would take many minutes."""


def loop_table(rounds: int, clock: float) -> Iterator[str]:
    """Each kind of generated code, in turn. `clock` is the processor's cycles per second."""
    scanners = {
        (name, backend): _scanner(case, backend)
        for name, case in HASHES.items()
        for backend in available_backends()
        if backend.shares_words or case is not ROLLED
    }
    times = defaultdict(list)
    for _ in range(rounds * RUNS_A_ROUND):
        for (name, backend), scanner in scanners.items():
            case = HASHES[name]
            count = RUN_ROWS * radix_of(case.puzzle.versions[0]).row
            if sum(times[name, backend]) * count < rounds * ROUND_SECONDS_MAX:
                times[name, backend].append(_seconds_a_hash(scanner, case.start, count))
    yield "## The generated loops, side by side"
    yield ""
    yield f"One thread; up to {rounds * RUNS_A_ROUND:,} runs of some 64,000 nonces each, in turn."
    yield "The median is slower than the best run if other programs share the core. The ratios"
    yield "compare with the fastest code without `+`, which LLVM compiles, for one version."
    yield ""
    yield "| hash | code | cycles, best | MH/s, best | ratio | MH/s, median | ratio |"
    yield "|---|---|--:|--:|--:|--:|--:|"
    for (name, backend), seconds in times.items():
        plain = name.partition(",")[0]
        peers = [each for (hash_, b), each in times.items() if hash_ == plain and not b.streams]
        cells = [name, backend.name, f"{clock * min(seconds):.1f}"]
        for pick in (min, statistics.median):
            cells += [f"{1e-6 / pick(seconds):.1f}", f"{min(map(pick, peers)) / pick(seconds):.2f}"]
        yield f"| {' | '.join(cells)} |"
    yield ""


def _scanner(case: Case, backend: Backend) -> KernelScanner:
    versions = case.puzzle.versions
    field = Field(versions[0], len(versions[0].nonce.encode(case.start)))
    layout = dataclasses.replace(field.layout, versions=len(versions))
    kernel = Kernel(backend, compiled_scan(layout, backend, host_processor()))
    return KernelScanner(field, nonsuch.Halt(), kernel, case.puzzle)


def _seconds_a_hash(scanner: KernelScanner, start: int, count: int) -> float:
    began = time.perf_counter()
    list(scanner.candidates(start, start + count, lambda: 0))
    return (time.perf_counter() - began) / count


TRIES = (1, 10, 100, 300, 1_000, 3_000, 10_000, 100_000)
LATER_MS_MAX = 0.15
NEVER_SLOWER_TRIES = 1_000


def first_table(rounds: int) -> Iterator[str]:
    """`nonsuch.first` beside the loop that people would write, on idle and on busy processors."""
    Searcher(CASES["plain"].puzzle, range(10**6), nonsuch.Lowest()).load_code()
    idle = [_first_milliseconds(tries, rounds) for tries in TRIES]
    with _busy_processors():
        busy = [_first_milliseconds(tries, rounds) for tries in TRIES]
    yield "## The first proof"
    yield ""
    yield "Milliseconds of wall time until the proof that comes after N tries, all code loaded:"
    yield "medians of a plain `hashlib` loop and of `nonsuch.first`, in turn. *Busy* means that"
    yield "other processes use all processors."
    yield ""
    yield "| tries | loop | first | loop, busy | first, busy | wanted |"
    yield "|--:|--:|--:|--:|--:|---|"
    for tries, *pairs in zip(TRIES, idle, busy, strict=True):
        allowed = LATER_MS_MAX if tries < NEVER_SLOWER_TRIES else 0
        wanted = f"{allowed} ms later at most" if allowed else "not later"
        times = " | ".join(f"{each:.3f}" for pair in pairs for each in pair)
        yield f"| {tries:,} | {times} | {wanted} |"
    yield ""


def _first_milliseconds(tries: int, rounds: int) -> tuple[float, float]:
    """Of the loop and of `first`, for messages whose first proof comes after about `tries`."""
    rng, times = random.Random(tries), []
    target = nonsuch.Target(2**256 // tries - 1)
    while len(times) < rounds * min(20, 200_000 // tries):
        message = rng.randbytes(21)
        proof = nonsuch.first(message, target)
        if proof is None or not tries <= proof.nonce + 1 <= 1.2 * tries:
            continue
        began = time.perf_counter()
        _loop(message, target.value.to_bytes(32))
        between = time.perf_counter()
        nonsuch.first(message, target)
        times.append((between - began, time.perf_counter() - between))
    loop, found = (1000 * statistics.median(column) for column in zip(*times, strict=True))
    return loop, found


def _loop(message: bytes, target: bytes) -> int:
    nonce, sha256 = 0, hashlib.sha256
    while sha256(message + b"%d" % nonce).digest() > target:
        nonce += 1
    return nonce


@contextlib.contextmanager
def _busy_processors() -> Iterator[None]:
    command = [sys.executable, "-c", "while True: pass"]
    with contextlib.ExitStack() as stack:
        for _ in range(os.cpu_count() or 1):
            stack.callback(stack.enter_context(subprocess.Popen(command)).kill)
        yield
