"""Each kind of generated code beside its bound, and the costs of a search: `python3 dev.py bench`.

Everything is measured through the functions that `nonsuch solve` calls. Every feature level runs in
fresh processes, several times, so that luck with the placement of memory would show as a spread.
`hashes.py` compares the search with a loop and with other programs.

The bound that rates are compared with is arithmetic, not measurement: the operations of the traced
program over those that the processor can start in a cycle, at the clock measured beside it.
"""

from __future__ import annotations

import argparse
import ctypes
import datetime
import os
import ssl
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

import msgspec
from loops import first_table, loop_table
from machine import hardware, python_build

import nonsuch
from nonsuch.errors import KernelUnavailable
from nonsuch.search.cache import CACHE_VARIABLE
from nonsuch.search.cpu.backends import (
    BACKENDS,
    FEATURES_VARIABLE,
    Backend,
    available_backends,
    best_kernel,
    feature_groups,
    host_processor,
)
from nonsuch.search.cpu.scan_loop import FUNCTION_NAME, ScanJob, job_address, load_scan
from nonsuch.search.cpu.shaext import shaext_module
from nonsuch.search.llvm import jit
from nonsuch.search.measure import CASES, Case, hashlib_loop, midstate_loop, search_rate
from nonsuch.search.searcher import Searcher
from nonsuch.search.trace.fields import Field
from nonsuch.search.trace.graph import Operation, Rotation
from nonsuch.search.trace.hashes.sha256 import SHA256
from nonsuch.search.trace.layouts import Layout
from nonsuch.support.system import processors
from nonsuch.work import presets
from nonsuch.work.puzzle import Puzzle

LEVEL_CASES = ("plain", "bitcoin")

SHIFTING_PORTS = {"avx512": 1, "avx2": 2, "sse2": 2}
"""Vector ports that can shift or rotate; on Intel and AMD alike."""

RNDS2_CYCLES = {"znver": 1, "": 2}
"""Cycles between two sha256rnds2, by the beginning of LLVM's name for the model: AMD's Zen starts
one every cycle (measured on Zen 3), Intel since Ice Lake every second one (uops.info)."""

OPERATIONS = {
    # operation: (instructions, of which shifts) with three-input logic and rotations, and without.
    Operation.ADD: ((1, 0), (1, 0)),
    Operation.XOR: ((1, 0), (1, 0)),
    Operation.AND: ((1, 0), (1, 0)),
    Operation.SWAP: ((1, 0), (1, 0)),
    Operation.MAJORITY: ((1, 0), (4, 0)),
    Operation.CHOOSE: ((1, 0), (3, 0)),
    Rotation(0, (2, 13, 22)): ((4, 3), (11, 6)),
    Rotation(0, (6, 11, 25)): ((4, 3), (11, 6)),
    Rotation(3, (7, 18)): ((4, 3), (9, 5)),
    Rotation(10, (17, 19)): ((4, 3), (9, 5)),
}


class LevelResult(msgspec.Struct):
    """What one fresh process measured on one feature level, by case."""

    backend: dict[str, str]
    rate: dict[str, float]
    clock: float
    bound_cycles: dict[str, float]


@dataclass(frozen=True)
class Options:
    """How long to measure."""

    rounds: int
    seconds: float
    processes: int


def main() -> None:
    """Measure, and print the report."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--rounds", type=int, default=5, help="runs a median is taken of (5)")
    parser.add_argument("--seconds", type=float, default=0.8, help="length of one run (0.8)")
    parser.add_argument("--processes", type=int, default=3, help="fresh processes a level (3)")
    parser.add_argument("--ranges", action="store_true", help="only the table of ranges from 0")
    parser.add_argument("--formats", action="store_true", help="only the table of other formats")
    parser.add_argument("--loops", action="store_true", help="only the table of generated loops")
    parser.add_argument("--first", action="store_true", help="only the table of first proofs")
    parser.add_argument("--level", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    options = Options(arguments.rounds, arguments.seconds, arguments.processes)
    if arguments.level:
        sys.stdout.write(msgspec.json.encode(measure_level(options)).decode())
        return
    table = next((table for name, table in PARTS.items() if getattr(arguments, name)), report)
    for line in table(options):
        print(line, flush=True)


def report(options: Options) -> Iterator[str]:
    """The report in Markdown, line by line as it is measured."""
    yield "# The kernel, measured"
    yield ""
    yield from machine()
    try:
        groups = feature_groups()
    except KernelUnavailable as reason:
        yield f"No kernel here: {reason}."
        return
    for table in PARTS.values():
        yield from table(options)
    yield from level_table(groups, options)
    yield from compile_table()
    yield from whole_commands()


def machine() -> Iterator[str]:
    """What was measured, where and when."""
    yield f"- date: {datetime.datetime.now(tz=datetime.UTC).date()}"
    yield f"- hardware: {hardware()}"
    yield f"- Python: {python_build()}; {ssl.OPENSSL_VERSION} (hashlib)"
    try:
        yield f"- {jit.compiler_version()}"
    except KernelUnavailable:
        yield "- no llvmlite"
    yield f"- command: `{' '.join(['python3 dev.py bench', *sys.argv[1:]])}`"
    yield ""


MESSAGE = CASES["plain"].puzzle.prefix
FORMATS = {
    "plain": CASES["plain"],
    "plain, begins with beef": Case(CASES["plain"].puzzle.begins("beef")[0], 10**8),
    "bitcoin": CASES["bitcoin"],
    "bitcoin, begins with beef": Case(CASES["bitcoin"].puzzle.begins("beef")[0], 2**24),
    "9 hex digits": Case(Puzzle(MESSAGE, nonsuch.Hex(9)), 10**8),
    **{
        f"{size:,} bytes after the nonce": Case(Puzzle(MESSAGE, suffix=bytes(size)), 10**8)
        for size in (100, 250, 450, 2_000)
    },
}


def format_table(options: Options) -> Iterator[str]:
    """Origins, hex nonces and text after the nonce."""
    yield "## Other formats, one thread"
    yield ""
    yield "Medians in MH/s of runs in turn. The *general* code serves all puzzles."
    yield ""
    yield "| puzzle | search | general |"
    yield "|---|--:|--:|"
    runs = [
        [format_rates(case, options.seconds) for case in FORMATS.values()]
        for _ in range(options.rounds)
    ]
    for name, rates in zip(FORMATS, zip(*runs, strict=True), strict=True):
        found, general = map(statistics.median, zip(*rates, strict=True))
        yield f"| {name} | {mega(found)} | {mega(general)} |"
    yield ""


def format_rates(case: Case, seconds: float) -> tuple[float, float]:
    """Hashes a second of the search, and of the general code alone."""
    puzzle, found = case.puzzle, search_rate(case, seconds)
    nonces = range(case.start, case.start + int(found * seconds / 4))
    general = Searcher(puzzle, nonces, nonsuch.Lowest(), threads=1, kernel_worth_nonces=2**64).run()
    return found, general.hashes / general.seconds


RANGES = {1: 0, 10: 0, 100: 0, 300: 0, 1_000: 1, 10**4: 1, 10**5: 5, 10**6: 25, 10**7: 0, 10**8: 40}
"""Nonces, and how many times as fast as the loop their search must be; 0 if no ratio is wanted."""

LATER_MS_MAX = 0.1
"""By how much a search of fewer than a thousand nonces may take longer than the loop."""

LOOPED_NONCES_MAX = 10**6
"""What the loop takes for longer ranges is reckoned from its rate there."""

LONG_MESSAGE_BYTES = 10**6
LONG_MESSAGE_MS_MAX = 20


def range_table(options: Options) -> Iterator[str]:
    """What a person has from `solve`, from the smallest range on."""
    yield "## Ranges from 0, with two threads"
    yield ""
    yield "Milliseconds for the lowest hash of N nonces, all code loaded: medians of the faster"
    yield "`hashlib` loop and of `nonsuch.solve`, in turn. Up to 100,000 nonces, which one thread"
    yield f"searches, in processor time; above, in wall time. Past {LOOPED_NONCES_MAX:,}, the"
    yield "loop's time is calculated from its rate. The last ratio is of the processor time of all"
    yield "threads: other programs change it least."
    yield ""
    yield "| nonces | loop | solve | ratio | wanted | processor time |"
    yield "|--:|--:|--:|--:|---|--:|"
    message = CASES["plain"].puzzle.prefix
    puzzle = presets.plain(message)
    Searcher(puzzle, range(10**8), nonsuch.Lowest()).load_code()
    for count, ratio_wanted in RANGES.items():
        loop, solve, work_ratio = range_times(puzzle, count, options)
        ratio = loop / solve
        wanted = f"{ratio_wanted}×" if ratio_wanted else ""
        if count < 1_000:
            wanted = f"{LATER_MS_MAX} ms later at most"
        times = f"{loop:.3f} | {solve:.3f} | {ratio:.1f}"
        yield f"| {count:,} | {times} | {wanted} | {work_ratio:.1f} |"
    yield ""
    extra = statistics.median(long_message_milliseconds() for _ in range(4 * options.rounds))
    yield f"The first search of a new message of {LONG_MESSAGE_BYTES:,} bytes takes {extra:.1f} ms"
    yield f"longer than one of 20 bytes (wanted: {LONG_MESSAGE_MS_MAX} ms at most)."
    yield ""


def range_times(puzzle: Puzzle, count: int, options: Options) -> tuple[float, float, float]:
    """Milliseconds of the loop and of the search, medians of runs in turn; their processor time's
    ratio."""
    looped = min(count, LOOPED_NONCES_MAX)
    loop = midstate_loop(puzzle) or hashlib_loop(puzzle)
    runs = max(options.rounds, min(200, LOOPED_NONCES_MAX // count))
    walls, works = [], []
    for _ in range(runs):
        began = time.perf_counter(), time.process_time()
        loop(range(count - looped, count), b"\xff" * 32)
        between = time.perf_counter(), time.process_time()
        nonsuch.solve(puzzle, count - 1, threads=2)
        ended = time.perf_counter(), time.process_time()
        for times, first, second, third in zip((walls, works), began, between, ended, strict=True):
            times.append(((second - first) * count / looped, third - second))
    wall, work = ([statistics.median(c) for c in zip(*t, strict=True)] for t in (walls, works))
    loop_seconds, solve_seconds = work if count <= 10**5 else wall
    return 1000 * loop_seconds, 1000 * solve_seconds, work[0] / work[1]


def long_message_milliseconds() -> float:
    """What a message that was not searched before costs because it is long."""
    times = []
    for size in (20, LONG_MESSAGE_BYTES):
        message = os.urandom(size)
        began = time.process_time()
        nonsuch.solve(message, 10_000)
        times.append(time.process_time() - began)
    return 1000 * (times[1] - times[0])


PARTS: dict[str, Callable[[Options], Iterator[str]]] = {
    "loops": lambda options: loop_table(options.rounds, clock_rate()),
    "formats": format_table,
    "ranges": range_table,
    "first": lambda options: first_table(options.rounds),
}
"""The tables that an option of the same name prints alone."""


def mega(rate: float) -> str:
    """A rate in millions a second."""
    return f"{rate / 1e6:.1f}"


def level_table(groups: Sequence[str], options: Options) -> Iterator[str]:
    """Each feature level alone, in fresh processes, beside its bound."""
    yield "## Feature levels, one thread, fresh processes"
    yield ""
    yield f"Each level in {options.processes} processes of its own: the median of their medians,"
    yield "the slowest and the fastest. Cycles are at the clock measured in the same process. The"
    yield "bound counts instructions of the traced program over the ports that can start them; for"
    yield f"SHA instructions, cycles for each `sha256rnds2`: {rnds2_cycles()} on this processor."
    yield ""
    yield "| level | preset | back end | MH/s | slowest–fastest | cycles/hash | bound |"
    yield "|---|---|---|--:|--:|--:|--:|"
    mixed = [",".join(sorted(each.groups)) for each in available_backends() if each.streams]
    for group in [*mixed, *groups]:
        results = [run_level(group, options) for _ in range(options.processes)]
        for name in LEVEL_CASES:
            rates = sorted(result.rate[name] for result in results)
            middle = min(results, key=lambda r: abs(r.rate[name] - statistics.median(rates)))
            cycles = statistics.median(r.clock / r.rate[name] for r in results)
            yield (
                f"| {group} | {name} | {middle.backend[name]} | {mega(statistics.median(rates))} |"
                f" {mega(rates[0])}–{mega(rates[-1])} | {cycles:.1f} |"
                f" {middle.bound_cycles[name]:.1f} ({cycles / middle.bound_cycles[name]:.2f}×) |"
            )
    yield ""


def run_level(group: str, options: Options) -> LevelResult:
    """This program again, restricted to one group of features."""
    command = [sys.executable, __file__, "--level", group]
    command += ["--rounds", str(options.rounds), "--seconds", str(options.seconds)]
    environment = {**os.environ, FEATURES_VARIABLE: group}
    shown = subprocess.run(command, env=environment, capture_output=True, check=True)
    return msgspec.json.decode(shown.stdout, type=LevelResult)


def measure_level(options: Options) -> LevelResult:
    """In the fresh process: the rates of the level that the environment names."""
    result = LevelResult({}, {}, 0.0, {})
    clocks = [clock_rate()]
    for name in LEVEL_CASES:
        rates = [search_rate(CASES[name], options.seconds) for _ in range(options.rounds)]
        backend, layout = used(name)
        result.backend[name] = backend.name
        result.rate[name] = statistics.median(rates)
        result.bound_cycles[name] = bound_cycles(backend, layout)
        clocks.append(clock_rate())
    result.clock = statistics.median(clocks)
    return result


def used(name: str) -> tuple[Backend, Layout]:
    """The back end and the layout that a case is searched with."""
    case = CASES[name]
    width = len(case.puzzle.nonce.encode(case.start))
    layout = Field(case.puzzle, width).layout
    return best_kernel(layout).backend, layout


def bound_cycles(backend: Backend, layout: Layout) -> float:
    """The fewest cycles a hash can take, by the number of its instructions."""
    if "sha" in backend.groups:
        loop = shaext_module(layout, 1, "x86_64").partition("next_batch:")[2]
        return rnds2_cycles() * loop.count("@llvm.x86.sha256rnds2(")
    ternary = backend.group == "avx512"
    graph, output = layout.traced(ternary=ternary)
    instructions = shifts = 0
    for operation, count in graph.census(output).items():
        each, of_which_shifts = OPERATIONS[operation][0 if ternary else 1]
        instructions += count * each
        shifts += count * of_which_shifts
    ports = vector_ports(backend.group)
    return max(instructions / ports, shifts / SHIFTING_PORTS[backend.group]) / backend.lanes


def rnds2_cycles() -> int:
    """Of this processor."""
    model = jit.host_model()
    return next(cycles for name, cycles in RNDS2_CYCLES.items() if model.startswith(name))


def vector_ports(group: str) -> int:
    """Vector instructions a cycle: two of 512 bits; narrower, four on AMD's Zen, three on Intel."""
    if group == "avx512":
        return 2
    return 4 if jit.host_model().startswith("znver") else 3


CLOCK_STEPS = 64
CLOCK_CYCLES = 3
"""A multiplication, on all x86 of the last ten years. (An addition may take none: Intel's newer
processors do it while they rename registers.)"""

CLOCK_ROUNDS = 400_000


def clock_rate() -> float:
    """Cycles a second, by timing a chain of instructions whose length in cycles is known."""
    lines = [
        f"define i32 @{FUNCTION_NAME}(ptr %job) {{",
        "entry:",
        job_address("%count.at", "row_stop"),
        "%count = load i64, ptr %count.at",
        "br label %loop",
        "loop:",
        "%i = phi i64 [ 0, %entry ], [ %next, %loop ]",
        f"%x0 = phi i64 [ %count, %entry ], [ %x{CLOCK_STEPS}, %loop ]",
    ]
    lines += [f"%x{step + 1} = mul i64 %x{step}, %x{step}" for step in range(CLOCK_STEPS)]
    lines += [
        "%next = add i64 %i, 1",
        "%more = icmp ult i64 %next, %count",
        "br i1 %more, label %loop, label %done",
        "done:",
        f"%r = trunc i64 %x{CLOCK_STEPS} to i32",
        "ret i32 %r",
        "}",
    ]
    scan = load_scan(jit.object_code("\n".join(lines), host_processor()), host_processor())
    job = ScanJob(row_stop=CLOCK_ROUNDS)
    times = []
    for _ in range(5):
        began = time.thread_time_ns()
        scan(ctypes.byref(job))
        times.append(time.thread_time_ns() - began)
    return CLOCK_ROUNDS * CLOCK_STEPS * CLOCK_CYCLES / (statistics.median(times) / 1e9)


COMPILED = {
    "9 digits, one block": Field(presets.plain(b"x" * 20), 9).layout,
    "9 digits across two blocks": Field(presets.plain(b"x" * 52), 9).layout,
    "80-byte header, sha256d": Field(presets.bitcoin(bytes(76)), 4).layout,
    "108-byte header, sha256d": Field(presets.coordinator(bytes(104)), 4).layout,
}


def compile_table() -> Iterator[str]:
    """What compiling costs, and what loading the kept object costs."""
    yield "## Compiling a layout"
    yield ""
    yield "Seconds of processor time from the trace to a callable function; in brackets, loading"
    yield "the object kept on disk. AVX-512 is compiled for `skylake-avx512` where it cannot run."
    yield ""
    columns = [
        b for b in BACKENDS[processors.architecture()] if b.serves(SHA256) and b.name != "sha-4"
    ]
    yield "| layout | " + " | ".join(backend.name for backend in columns) + " |"
    yield "|---|" + "--:|" * len(columns)
    present = {backend.name for backend in available_backends()}
    for name, layout in COMPILED.items():
        cells = (compile_cell(layout, backend, backend.name in present) for backend in columns)
        yield f"| {name} | " + " | ".join(cells) + " |"
    yield ""


def compile_cell(layout: Layout, backend: Backend, present: bool) -> str:
    """The median of three compilations without a cache, and of loading."""
    architecture = processors.architecture()
    if not present:
        target = jit.Processor("skylake-avx512", "+sha")
        module = backend.module(layout, architecture)
        return f"{cpu_seconds(lambda: jit.emit_object(module, target)):.2f}"

    def build() -> None:
        processor = host_processor()
        load_scan(jit.object_code(backend.module(layout, architecture), processor), processor)

    kept = os.environ.get(CACHE_VARIABLE, "")
    with tempfile.TemporaryDirectory() as folder:
        os.environ[CACHE_VARIABLE] = "off"
        cold = cpu_seconds(build)
        os.environ[CACHE_VARIABLE] = folder
        build()
        warm = cpu_seconds(build)
    os.environ[CACHE_VARIABLE] = kept
    return f"{cold:.2f} ({warm:.2f})"


def cpu_seconds(work: Callable[[], object]) -> float:
    """The median processor time of three runs."""
    times = []
    for _ in range(3):
        began = time.process_time()
        work()
        times.append(time.process_time() - began)
    return statistics.median(times)


def whole_commands() -> Iterator[str]:
    """What a person waits for."""
    yield "## Whole commands"
    yield ""
    base = median_wall([sys.executable, "-c", "pass"], 7)
    imported = median_wall([sys.executable, "-c", "import nonsuch"], 7)
    yield f"- `import nonsuch`: {1000 * (imported - base):.0f} ms on top of Python's start"
    command = [sys.executable, "-m", "nonsuch", "solve", "Your transaction data"]
    seconds = median_wall([*command, "--upto", "1_000_000_000"], 3)
    yield f"- `nonsuch solve … --upto 1_000_000_000`: {seconds:.1f} s, start-up included"
    latencies = sorted(cancel_latency() for _ in range(20))
    yield (
        f"- from `halt.set()` to the return of a two-thread search: median"
        f" {1000 * statistics.median(latencies):.1f} ms,"
        f" slowest of 20 {1000 * latencies[-1]:.1f} ms"
    )
    yield ""


def median_wall(command: Sequence[str], runs: int) -> float:
    """The median wall time of a command after one run that does not count."""
    times = []
    for _ in range(runs + 1):
        began = time.perf_counter()
        subprocess.run(command, check=True, capture_output=True)
        times.append(time.perf_counter() - began)
    return statistics.median(times[1:])


def cancel_latency() -> float:
    """Seconds from the halt to the return of the search."""
    halt, moment = nonsuch.Halt(), [0.0]

    def stop(progress: nonsuch.Progress) -> None:
        if progress.hashes > 10**6 and not halt:
            moment[0] = time.perf_counter()
            halt.set()

    case = CASES["plain"]
    nonces = range(case.start, case.puzzle.nonce.count)
    nonsuch.search(case.puzzle, nonces, nonsuch.Lowest(), threads=2, progress=stop, halt=halt)
    return time.perf_counter() - moment[0]


if __name__ == "__main__":
    main()
