"""How fast a GPU searches, beside hashcat, and many cores: `python3 dev.py bench gpu`.

    python3 dev.py bench gpu --only sha256 md5 --parts functions   two rows of the first table
    python3 dev.py bench gpu --write                               all tables, into the manual

`functions` has one row for each function with a traced graph, on a text of 21 bytes and 12 digits:

- *Exact*: the GPU finds the candidates of `hashlib` across the border of two chunks, and in a
  longer range the shares of the processors.
- *Kernel*: the rate of the fastest variant, in one job of 12 to 25 ms with its launch.
- *Search*: the median rate of `search` on the GPU alone, with loaded code.
- *hashcat*: its own benchmark, run between ours. It hashes 7 bytes and looks for one known digest.
- *Bound*: see `gpu_bound.py`. Only CUDA reports the multiprocessors and their clock.

`commands` has the wall time of whole commands, from the start of their process, and a pool's job.
`cores` has the speed-up of threads, and of a pool's miners with one thread each, without the GPU.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from functools import partial
from statistics import median

import pages
from gpu_bound import instructions
from hashes import FUNCTIONS

import nonsuch
from nonsuch.errors import LocalError
from nonsuch.search.choice import SHORT_NONCES
from nonsuch.search.gpu import cuda
from nonsuch.search.gpu.buffers import TimingJob
from nonsuch.search.gpu.variants import known_variant
from nonsuch.search.gpus import Gpu, GpuScanner, gpus_of
from nonsuch.search.machine import default_threads
from nonsuch.search.measure import CASES, Case, search_rate
from nonsuch.search.searcher import Searcher
from nonsuch.search.trace.fields import DECIMAL, Field, width_at, word_of
from nonsuch.search.trace.hashes import ALGORITHMS, DOUBLE
from nonsuch.support.text.formatting import format_rate

PARTS = "functions", "commands", "cores"
TRACED = [name for name in FUNCTIONS if name in ALGORITHMS or name in DOUBLE]
COMMAND_FUNCTIONS = "sha256", "md5"
"""The usual function, and the one that leaves Python the least time for each nonce."""

CASE = Case(CASES["plain"].puzzle, 10**11)
"""Twelve digits last the fastest card several seconds."""

EXACT_NONCES = 50_000
EXACT_SECONDS = 0.01
EXACT_SHARES = 200

FIRST_ANSWER_SECONDS = 0.1
"""The kernel's time for the search whose answer is the first one."""

HASHCAT_SECONDS_MAX = 300

ATTRIBUTE_CLOCK_RATE, ATTRIBUTE_MULTIPROCESSOR_COUNT = 13, 16


def main() -> None:
    """Measure, and print the tables."""
    options = parse()
    lines: list[str] = []
    if {"functions", "commands"} & {*options.parts}:
        gpu = gpus_of(options.device).load(None)[0]
        if options.write and gpu.card.is_software:
            raise SystemExit(f"{gpu.card.name} is software: --write needs a real GPU")
        lines += pages.printed(gpu_lines(gpu, options))
    if "cores" in options.parts:
        lines += pages.printed(pages.table(("Processors", "Threads", "Miners"), core_rows(options)))
    if options.write:
        pages.write("gpu", lines, f"--rounds {options.rounds}")


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    add = parser.add_argument
    add("--device", default="1", help="one GPU, by its number (1)")
    add("--only", nargs="+", choices=TRACED, metavar="NAME", help="functions to measure (all)")
    add("--parts", nargs="+", choices=PARTS, default=PARTS, help="tables to measure (all)")
    add("--rounds", type=int, default=3, help="runs a median is taken of (3)")
    add("--seconds", type=float, default=1.0, help="length of one search (1)")
    add("--long-seconds", type=float, default=20.0, help="length of a command or a job (20)")
    add("--hashcat", metavar="FILE", default=shutil.which("hashcat"), help="default: on PATH")
    add("--write", action="store_true", help="new tables in docs/measurements.md")
    options = parser.parse_args()
    if not options.device.isdecimal():
        parser.error("--device takes the number of one GPU, as `nonsuch info` lists it")
    if options.write and (options.only or options.parts != PARTS or not options.hashcat):
        parser.error(
            "--write replaces all tables: it needs hashcat, and neither --only nor --parts"
        )
    return options


def gpu_lines(gpu: Gpu, options: argparse.Namespace) -> Iterator[str]:
    """The card, and its tables."""
    hashcat = Hashcat(options.hashcat, gpu.card.name)
    yield from (f"{gpu.card.name}, {gpu.card.driver_name}; {hashcat.described}.", "")
    if "functions" in options.parts:
        columns = "Hash", "Exact", "Variant", "Kernel", "Search", "hashcat", "Ratio", "Bound"
        rows = (function_row(gpu, name, hashcat, options) for name in options.only or TRACED)
        yield from pages.table(columns, rows)
        yield ""
    if "commands" in options.parts:
        columns = "Hash", "First answer, empty caches", "First answer"
        columns += (f"`solve` of {options.long_seconds:g} s ÷ kernel", "A pool's job ÷ kernel")
        rows = (command_row(gpu, name, options) for name in options.only or COMMAND_FUNCTIONS)
        yield from pages.table(columns, rows)
        yield ""


def field_of(case: Case) -> Field:
    return Field(case.puzzle, width_at(case.puzzle, case.start)[0])


def function_row(gpu: Gpu, name: str, hashcat: Hashcat, options: argparse.Namespace) -> list[str]:
    """A function that cannot be measured has the reason in place of its cells."""
    try:
        case = CASE.with_hash(name)
        if not gpu.serves((field := field_of(case)).algorithm):
            raise LocalError(gpu.failure or "the card has no code for it")
        kernel = kernel_rate(gpu, field)
        search = partial(search_rate, case, options.seconds, 0, gpus_of(options.device))
        rates, other = [search()], hashcat.rate(name)
        rates += [search() for _ in range(1, options.rounds)]
        is_right = is_exact(gpu, case, kernel, options.device)
    except LocalError as reason:
        return [f"`{name}`", f"not measured: {reason}", *[""] * 6]
    own, other = (float(f"{rate:.3g}") for rate in (median(rates), other))
    cells = [
        f"`{name}`",
        "yes" if is_right else "**no**",
        known_variant(gpu.card, field.layout) or "",
    ]
    cells += [format_rate(kernel), format_rate(own)]
    cells += [format_rate(other), f"{own / other:.2f}"] if other else ["", ""]
    return [*cells, bound_cell(gpu, field)]


def kernel_rate(gpu: Gpu, field: Field) -> float:
    job = TimingJob(field.layout)
    program = gpu.load(field.layout, is_retimed=True)
    (seconds,) = gpu.call(partial(job.seconds, [program], rounds=5))
    return job.rows * DECIMAL.row / seconds


def is_exact(gpu: Gpu, case: Case, rate: float, device: str) -> bool:
    """Whether it misses no candidate and invents none."""
    puzzle, field, limit = case.puzzle, field_of(case), 2**26
    few = range(case.start + field.chunk - EXACT_NONCES, case.start + field.chunk + EXACT_NONCES)
    found = GpuScanner(field, nonsuch.Halt(), gpu).candidates(few.start, few.stop, lambda: limit)
    digests = zip(few, puzzle.digests(few), strict=True)
    if [*found] != [nonce for nonce, digest in digests if word_of(puzzle, digest) <= limit]:
        return False
    many = range(case.start, case.start + max(2 * SHORT_NONCES, int(rate * EXACT_SECONDS)))
    goal = nonsuch.Shares(nonsuch.Target.from_work(len(many) // EXACT_SHARES))
    searcher = Searcher(puzzle, many, goal, threads=0, gpus=gpus_of(device))
    expected = nonsuch.search(puzzle, many, goal, threads=default_threads())
    return searcher.run().shares == expected.shares and bool(searcher.gpus) and not gpu.failure


def bound_cell(gpu: Gpu, field: Field) -> str:
    if gpu.card.driver is not cuda.Cuda:
        return ""
    cuda.Cuda.cards()  # This process needs the driver too.
    count = cuda.attribute_of(gpu.card.number, ATTRIBUTE_MULTIPROCESSOR_COUNT)
    kilohertz = cuda.attribute_of(gpu.card.number, ATTRIBUTE_CLOCK_RATE)
    return format_rate(instructions(field.layout).rate(count, 1000 * kilohertz))


def command_row(gpu: Gpu, name: str, options: argparse.Namespace) -> list[str]:
    """All these searches begin at 0, so each needs the code for several lengths of the nonce."""
    kernel = kernel_rate(gpu, field_of(CASE.with_hash(name)))
    few, many = (int(kernel * s) for s in (FIRST_ANSWER_SECONDS, options.long_seconds))
    with tempfile.TemporaryDirectory() as folder:
        empty = {"NONSUCH_CACHE": f"{folder}/own", "CUDA_CACHE_PATH": f"{folder}/cuda"}
        first, second = (solve(name, few, options.device, empty)[0] for _ in range(2))
    seconds, nonce = solve(name, many, options.device, {})
    with nonsuch.LocalPool(engine="gpu", device=options.device) as pool:
        job_seconds(pool, name, many // 10)  # The miner passes its trial.
        pooled, pooled_nonce = job_seconds(pool, name, many)
    if pooled_nonce != nonce:
        raise SystemExit(f"{name}: solve has found {nonce}, and the pool {pooled_nonce}")
    parts = (f"{100 * many / spent / kernel:.0f} %" for spent in (seconds, pooled))
    return [f"`{name}`", f"{first:.1f} s", f"{second:.1f} s", *parts]


def solve(name: str, nonces: int, device: str, variables: dict[str, str]) -> tuple[float, int]:
    """The seconds of the command, and the nonce with the lowest hash."""
    options = f"--hash {name} --upto {nonces - 1} --engine gpu --device {device} --checkpoint off"
    command = [sys.executable, "-m", "nonsuch", "solve", CASE.puzzle.prefix.decode(), "--json"]
    began = time.perf_counter()
    answer = subprocess.check_output([*command, *options.split()], env=os.environ | variables)
    return time.perf_counter() - began, int(json.loads(answer)["nonce"])


def job_seconds(pool: nonsuch.LocalPool, name: str, nonces: int) -> tuple[float, int]:
    """The same for a job."""
    began = time.perf_counter()
    proof = pool.submit(CASE.puzzle.prefix, hash=name, upto=nonces - 1).result()
    return time.perf_counter() - began, proof.nonce


def core_rows(options: argparse.Namespace) -> Iterator[Sequence[str]]:
    """SHA-256. Each cell is a rate, and its ratio to that of one thread."""
    most, one = default_threads(), 0.0
    for count in sorted({min(most, 2**power) for power in range(most.bit_length() + 1)}):
        threads = median(search_rate(CASE, options.seconds, count) for _ in range(options.rounds))
        nonces, one = int(threads * options.long_seconds / 4), one or threads
        with nonsuch.LocalPool(miners=count, threads=1) as pool:
            job_seconds(pool, "sha256", nonces // 2)  # The miners pass their trials.
            miners = nonces / job_seconds(pool, "sha256", nonces)[0]
        yield [
            str(count),
            *(f"{format_rate(rate)}, {rate / one:.1f}×" for rate in (threads, miners)),
        ]


class Hashcat:
    """hashcat on the first of its devices with the name of the GPU."""

    def __init__(self, program: str | None, gpu_name: str) -> None:
        self._program = program
        devices = re.findall(r"(?s)Device ID #0*(\d+).*?Name\.+: ([^\n]+)", self._run("-I"))
        self._number = next((n for n, name in devices if name.strip() in gpu_name), None)
        version = self._run("--version").strip()
        self.described = f"hashcat {version}" if self._number else "no hashcat for this GPU"

    def rate(self, name: str) -> float:
        """0 if it lacks the function or the GPU, or fails."""
        if not self._number or "hashcat" not in FUNCTIONS[name]:
            return 0
        mode = FUNCTIONS[name]["hashcat"].split()[0]
        lines = self._run("-b", "-m", mode, "-d", self._number, "--machine-readable", "--quiet")
        # DEVICE:MODE:CORE_MHZ:MEMORY_MHZ:MILLISECONDS:HASHES
        return max(map(float, re.findall(rf"(?m)^\d+:{mode}:.*:(\d+)$", lines)), default=0)

    def _run(self, *arguments: str) -> str:
        with contextlib.suppress(subprocess.TimeoutExpired):
            if self._program:
                command, pipe = [self._program, *arguments], subprocess.PIPE
                seconds = HASHCAT_SECONDS_MAX
                return subprocess.run(command, stdout=pipe, text=True, timeout=seconds).stdout
        return ""


if __name__ == "__main__":
    try:
        main()
    except LocalError as error:
        raise SystemExit(error) from None
