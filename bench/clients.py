"""Measure a `LocalPool` beside a `Client` of Dask with as many workers, in turn; and `PeerClient`.

    python3 dev.py bench clients                    about ten minutes
    python3 dev.py bench clients start              only the cold start
    python3 dev.py bench clients rate --jobs 2000   only the rate of tiny jobs
    python3 dev.py bench clients short              only short jobs, beside `solve`
    python3 dev.py bench clients batch              only a batch, beside `multiprocessing`
    python3 dev.py bench clients invite             only `pool --invite`, beside loopback
    python3 dev.py bench clients peer               only `PeerClient`, beside that of 0.4.0

A cold start runs from the start of a new Python to the result of its first job. A first round,
which is not counted, fills the caches of Python and of the search code. A rate is that of one
`map` with all its results, on workers that have started. The pool has its journal on, and every
result is verified afterwards. Dask's task is `len` of a text, so it hashes nothing.

Short jobs run one after the other, each at the pool and then with `solve` on as many threads. A
first round is not counted. The last row has one miner with all threads.

A batch is one `map` of puzzles of equal difficulty, beside a loop over `solve` and beside
`multiprocessing`. All three have first solved some other puzzles, so their code is loaded.

The pool with `--invite`, each of its miners, and the client have a network namespace each, on one
bridge (`tests/lab/machines.py`); that needs root on Linux. A pool on 127.0.0.1 and its miners run
beside the client. The nodes have no extras, such as uvloop. Each job goes to both pools in turn.

The `PeerClient` of 0.4.0, which ran its calls in a thread, comes from git. Both clients have a
process, and call the same peer in short turns. Only the time of that process counts.

Other processor times are those of all processes together. They vary less on a busy machine.
"""

from __future__ import annotations

import argparse
import contextlib
import io
import os
import re
import statistics
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable, Iterator
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple
from unittest import mock

import nonsuch

if TYPE_CHECKING:
    from tests.lab.machines import Machine

DASK = "Dask"
START_RATIO_MAX = 0.65
RATE_RATIO_MIN = 3.0
"""The goals, as multiples of Dask's figures."""

PROCESSES = "multiprocessing"
BATCHES = (1_000, 16, None), (40, 24, 1.08)
"""Jobs, their zero bits, and the goal as a multiple of the time of `multiprocessing`, if any."""

THREADED_CLIENT = "88a10e0c"
PEER_CALLS = {"balance": 0.5, "pay": 0.7}
"""The goals, as multiples of the processor time at that commit."""

PEER_CALLER = """
import sys, time, nonsuch

peer, payer = nonsuch.PeerClient(sys.argv[1]), nonsuch.Wallet(bytes(32))
payee = nonsuch.Wallet().address
calls = {"balance": lambda: peer.balance(payee), "pay": lambda: peer.pay(payer, payee, 1)}
for line in sys.stdin:
    began = time.process_time()
    for _ in range(400):
        calls[line.strip()]()
    print((time.process_time() - began) / 400, flush=True)
"""

SHORT_TEXTS = [f"order {number:02}" for number in range(12)]

INVITE_RATIO_MAX = 1.2
"""The goal for a short job at a pool with `--invite`, as a multiple of its time on loopback."""

LINE = "  {:22}{:>10}{:>10}{:>12}{:>14}{:>12}"

STEP = """
def step():
    print(flush=True)
    input()
"""
"""A program calls this before and after the part that is measured."""

POOL_START = """
import nonsuch
with nonsuch.LocalPool(miners={workers}) as pool:
    proof = pool.submit("hello", zeros=1).result()
    step()
assert proof == nonsuch.solve("hello", zeros=1)
"""

DASK_START = """
from distributed import Client
with Client(n_workers={workers}, threads_per_worker=1) as client:
    length = client.submit(len, "hello").result()
    step()
assert length == 5
"""

POOL_RATE = """
import nonsuch
texts = [f"block {{number}}" for number in range({jobs})]
with nonsuch.LocalPool(miners={workers}) as pool:
    pool.submit("first", {option}).result()
    step()
    proofs = [job.result() for job in pool.map(texts, {option})]
    step()
assert proofs == [nonsuch.solve(text, {option}) for text in texts]
"""

DASK_RATE = """
from distributed import Client
texts = [f"block {{number}}" for number in range({jobs})]
with Client(n_workers={workers}, threads_per_worker=1) as client:
    client.submit(len, "first").result()
    step()
    lengths = client.gather(client.map(len, texts))
    step()
assert lengths == list(map(len, texts))
"""

BATCH = """
import contextlib, functools, multiprocessing, nonsuch
solve = functools.partial(nonsuch.solve, zero_bits={bits}, threads=1)
with {pool} as pool:
    for word, count in ("first", {jobs} // 5), ("block", {jobs}):
        texts = [f"{{word}} {{n}}" for n in range(count)]
        proofs = {proofs}
        step()
assert proofs == list(map(solve, texts))
"""


class Times(NamedTuple):
    """Seconds on the clock, and of the processors."""

    wall: float
    processor: float


def processor_seconds(number: int) -> float:
    """The processor time of a process and of all that it has started."""
    import psutil

    total, first = 0.0, psutil.Process(number)
    for process in (first, *first.children(recursive=True)):
        with contextlib.suppress(psutil.NoSuchProcess):
            total += sum(process.cpu_times()[:4])
    return total


def steps(program: str) -> Iterator[Times]:
    """Run a program in a new Python, and give the times from each step to the next."""
    command = [sys.executable, "-P", "-c", STEP + program]
    began, used = time.perf_counter(), 0.0
    pipe = subprocess.PIPE
    with (
        tempfile.TemporaryFile("w+") as errors,  # Dask prints tracebacks while it closes.
        subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=errors) as process,
    ):
        assert process.stdin is not None
        assert process.stdout is not None
        while process.stdout.readline():
            wall = time.perf_counter() - began
            before, used = used, processor_seconds(process.pid)
            yield Times(wall, used - before)
            began = time.perf_counter()
            process.stdin.write(b"\n")
            process.stdin.flush()
        if process.wait():
            errors.seek(0)
            raise SystemExit(f"this program has failed:{program}\n{errors.read()}")


def in_turn(programs: dict[str, str], rounds: int) -> dict[str, list[Times]]:
    """The times of the last step of each program, in each round."""
    times: dict[str, list[Times]] = {name: [] for name in programs}
    for _ in range(rounds):
        for name, program in programs.items():
            times[name].append([*steps(program)][-1])
    return times


def ratios(ours: list[Times], theirs: list[Times]) -> Times:
    """The medians of the ratios within each round."""
    pairs = list(zip(ours, theirs, strict=True))
    return Times(
        statistics.median(our.wall / their.wall for our, their in pairs),
        statistics.median(our.processor / their.processor for our, their in pairs),
    )


def measure_start(workers: int, rounds: int) -> None:
    programs = {"LocalPool": POOL_START, DASK: DASK_START}
    programs = {name: program.format(workers=workers) for name, program in programs.items()}
    in_turn(programs, 1)
    times = in_turn(programs, rounds)
    print(f"A first answer from a cold start; the goal is {START_RATIO_MAX} of Dask's time")
    print_times(times, DASK)


def measure_batch(workers: int, rounds: int, jobs: int, bits: int, ratio_max: float | None) -> None:
    chunk = None if jobs > 100 else 1  # With few jobs, chunks would leave a worker idle at the end.
    ways = {
        "LocalPool": (
            f"nonsuch.LocalPool(miners={workers}, threads=1)",
            f"[job.result() for job in pool.map(texts, zero_bits={bits})]",
        ),
        "a loop over solve": ("contextlib.nullcontext()", "list(map(solve, texts))"),
        PROCESSES: (f"multiprocessing.Pool({workers})", f"pool.map(solve, texts, {chunk})"),
    }
    programs = {
        name: BATCH.format(pool=pool, proofs=proofs, jobs=jobs, bits=bits)
        for name, (pool, proofs) in ways.items()
    }
    times = in_turn(programs, rounds)
    goal = f"; the goal is {ratio_max} times the time of {PROCESSES}" if ratio_max else ""
    print(f"{jobs:,} puzzles of {bits} zero bits{goal}")
    print_times(times, PROCESSES)


def print_times(times: dict[str, list[Times]], rival: str) -> None:
    print(LINE.format("", "best", "median", "ratio", "processor", "ratio"))
    for name, measured in times.items():
        walls, processors = zip(*measured, strict=True)
        ratio = ratios(measured, times[rival])
        seconds = (f"{wall:.3f} s" for wall in (min(walls), statistics.median(walls)))
        used = f"{statistics.median(processors):.2f} s"
        print(LINE.format(name, *seconds, f"{ratio.wall:.2f}", used, f"{ratio.processor:.2f}"))


def measure_rate(workers: int, rounds: int, jobs: int) -> None:
    programs = {
        f"LocalPool, {option}": POOL_RATE.format(workers=workers, jobs=jobs, option=option)
        for option in ("zeros=1", "upto=100")
    }
    programs[DASK] = DASK_RATE.format(workers=workers, jobs=jobs)
    times = in_turn(programs, rounds)
    print(f"{jobs:,} tiny jobs, per second; the goal is {RATE_RATIO_MIN:g} times Dask's rate")
    print(LINE.format("", "best", "median", "times Dask", "processor/job", "times Dask"))
    for name, measured in times.items():
        walls, processors = zip(*measured, strict=True)
        ratio = ratios(measured, times[DASK])
        rates = (f"{jobs / wall:,.0f}" for wall in (min(walls), statistics.median(walls)))
        used = f"{1000 * statistics.median(processors) / jobs:.2f} ms"
        print(LINE.format(name, *rates, f"{1 / ratio.wall:.2f}", used, f"{ratio.processor:.2f}"))


def short_job_seconds(
    pool: nonsuch.LocalPool, threads: int, goal: dict[str, int]
) -> tuple[float, float]:
    """The time for all texts at the pool, and with `solve`."""
    pooled = alone = 0.0
    for text in SHORT_TEXTS:
        began = time.perf_counter()
        proof = pool.submit(text, **goal).result()
        between = time.perf_counter()
        assert proof == nonsuch.solve(text, threads=threads, **goal)
        pooled, alone = pooled + between - began, alone + time.perf_counter() - between
    return pooled, alone


def measure_short(workers: int, rounds: int) -> None:
    print(f"{len(SHORT_TEXTS)} short jobs, in the round with the median ratio")
    print(LINE.format("", "pool", "solve", "ratio", "all ratios", ""))
    for miners, option, value in (
        (workers, "zeros", 6),
        (workers, "upto", 999_999),
        (1, "zeros", 6),
    ):
        with nonsuch.LocalPool(miners=miners, threads=workers // miners) as pool:
            times = [short_job_seconds(pool, workers, {option: value}) for _ in range(rounds + 1)]
        ordered = sorted((pooled / alone, pooled, alone) for pooled, alone in times[1:])
        ratio, pooled, alone = statistics.median_low(ordered)
        spread = f"{ordered[0][0]:.2f} to {ordered[-1][0]:.2f}"
        name = f"miners={miners}, {option}={value}"
        print(LINE.format(name, f"{pooled:.2f} s", f"{alone:.2f} s", f"{ratio:.2f}", spread, ""))


def start_pool(owner: Machine, miners: list[Machine], *options: str) -> str:
    """The address or invitation of a new pool, once a miner of each machine has joined it."""
    pool = owner.start("pool", "--json", *options)
    address = pool.wait_for("listening")["address"]
    if options:
        pool.wait_for_complaint("nonsuch://")
        address = re.findall(r"nonsuch://\S+", pool.errors)[0]
    for machine in miners:
        machine.start("miner", address, "--threads", "1")
        pool.wait_for("miner joined")
    return address


def compare_pools(name: str, rounds: int, ask: Callable[[int, str], object]) -> None:
    """Print a row. `ask` gets an answer from pool 0, which is on loopback, or from pool 1."""
    rows = []
    for _ in range(rounds + 1):
        seconds = [0.0, 0.0]
        for number, text in enumerate(SHORT_TEXTS):
            answers = []
            for index in (number % 2, 1 - number % 2):
                began = time.perf_counter()
                answers.append(ask(index, text))
                seconds[index] += (time.perf_counter() - began) / len(SHORT_TEXTS)
            assert answers[0] == answers[1]
        rows.append((seconds[1] / seconds[0], seconds[1], seconds[0]))
    ordered = sorted(rows[1:])
    ratio, *times = statistics.median_low(ordered)
    spread = f"{ordered[0][0]:.2f} to {ordered[-1][0]:.2f}"
    print(LINE.format(name, *(f"{1000 * one:.1f} ms" for one in times), f"{ratio:.2f}", spread, ""))


def measure_invite(workers: int, rounds: int) -> None:
    sys.path.append(str(Path(__file__).parents[1]))
    import dev
    from tests.lab.machines import Lab, why_unavailable

    if why := why_unavailable():
        raise SystemExit(f"--invite is not measured, because it needs network namespaces: {why}")
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        stack.enter_context(mock.patch.dict(os.environ, XDG_STATE_HOME=folder))
        dev.hide_packages(dev.EXTRA_MODULES)
        lab = stack.enter_context(contextlib.closing(Lab(Path(folder))))
        guest, owner, *miners = (lab.machine(f"machine{n}") for n in range(2 + workers))
        stack.enter_context(guest.entered())
        pools = start_pool(guest, [guest] * workers), start_pool(owner, miners, "--invite")
        clients = [stack.enter_context(nonsuch.Client(pool)) for pool in pools]

        def by_client(goal: dict[str, int]) -> Callable[[int, str], object]:
            return lambda index, text: clients[index].submit(text, **goal).result()

        def by_command(index: int, text: str) -> str:
            words = "-m", "nonsuch", "submit", pools[index], text, "--upto", "999"
            return re.findall(r"(?m)^nonce.*", guest.run(*words))[0]

        print(f"A short job across namespaces; the goal is {INVITE_RATIO_MAX} times loopback")
        print(LINE.format("", "--invite", "loopback", "ratio", "all ratios", ""))
        for option, value in ("upto", 999), ("upto", 999_999), ("zeros", 5):
            compare_pools(f"Client, {option}={value}", rounds, by_client({option: value}))
        compare_pools("submit --upto 999", min(rounds, 3), by_command)


def peer_caller(source: Path, address: str) -> subprocess.Popen[str]:
    """A process that imports the package from `source`, and times the calls that it is sent."""
    command, pipe = [sys.executable, "-c", PEER_CALLER, address], subprocess.PIPE
    environment = os.environ | {"PYTHONPATH": str(source)}
    return subprocess.Popen(command, stdin=pipe, stdout=pipe, env=environment, text=True)


def seconds_of_call(caller: subprocess.Popen[str], call: str) -> float:
    print(call, file=caller.stdin, flush=True)
    return float(caller.stdout.readline())


def measure_peer(rounds: int) -> None:
    root, payer = Path(__file__).parents[1], nonsuch.Wallet(bytes(32))
    archive = subprocess.run(
        ["git", "archive", THREADED_CLIENT, "src"], cwd=root, capture_output=True, check=False
    )
    if archive.returncode:
        raise SystemExit(f"PeerClient is not measured, because git lacks commit {THREADED_CLIENT}")
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        with tarfile.open(fileobj=io.BytesIO(archive.stdout)) as files:
            files.extractall(folder, filter="data")
        [peer] = stack.enter_context(nonsuch.LocalPeers(1, pay_to=payer, mine=False))
        callers = [
            stack.enter_context(peer_caller(tree / "src", peer.address)) for tree in (root, folder)
        ]
        print("Processor time of one call of PeerClient")
        print(LINE.format("", "now", "0.4.0", "ratio", "all ratios", "goal"))
        for call, goal in PEER_CALLS.items():
            rows = []
            for _ in range(rounds + 1):
                peer.mine(20)  # These blocks pay for the round, and empty the mempool.
                now, before = (seconds_of_call(caller, call) for caller in callers)
                rows.append((now / before, now, before))
            ordered = sorted(rows[1:])
            ratio, *times = statistics.median_low(ordered)
            spread = f"{ordered[0][0]:.2f} to {ordered[-1][0]:.2f}"
            milliseconds = (f"{1000 * one:.3f} ms" for one in times)
            print(LINE.format(call, *milliseconds, f"{ratio:.2f}", spread, f"≤ {goal}"))


def read_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description="Measure a LocalPool beside a Client of Dask.")
    parts = ("start", "rate", "short", "batch", "invite", "peer")
    parser.add_argument("part", nargs="?", choices=parts, help="only this one")
    parser.add_argument("--workers", type=int, default=2, help="miners, and workers of Dask")
    parser.add_argument("--jobs", type=int, default=10_000, help="jobs for the rate")
    parser.add_argument("--rounds", type=int, help="rounds; 9 for start, invite and peer, or 3")
    options = parser.parse_args()
    for name, least in (("workers", 1), ("jobs", 100), ("rounds", 1)):
        if (value := getattr(options, name)) is not None and value < least:
            parser.error(f"--{name} must be at least {least}, not {value}")
    if find_spec("distributed") is None:
        parser.error("Dask is not installed: run `python3 dev.py setup`")
    return options


def main() -> None:
    options = read_options()
    if options.part in (None, "start"):
        measure_start(options.workers, options.rounds or 9)
    if options.part in (None, "rate"):
        measure_rate(options.workers, options.rounds or 3, options.jobs)
    if options.part in (None, "short"):
        measure_short(options.workers, options.rounds or 3)
    if options.part in (None, "batch"):
        for batch in BATCHES:
            measure_batch(options.workers, options.rounds or 3, *batch)
    if options.part in (None, "invite"):
        measure_invite(options.workers, options.rounds or 9)
    if options.part in (None, "peer"):
        measure_peer(options.rounds or 9)


if __name__ == "__main__":
    main()
