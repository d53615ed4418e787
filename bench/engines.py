"""Measure engines on this machine: the cost of a cluster, and of losing its parts.

    python3 dev.py bench engines               all of it, about ten minutes
    python3 dev.py bench engines rate          one part: rate, proofs, worker, scheduler
    python3 dev.py bench engines --seconds 6 --rounds 1   a short test

The pool, the miner and the client are the usual programs, each a process. Rates are computed from
the pool's answer, so they include the cost of leases, pieces and the checking of shares.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import msgspec
from distributed import Client

from nonsuch import solve
from nonsuch.search.cpu.backends import calibration
from nonsuch.search.engines.dask import open_dask
from nonsuch.search.engines.engine import PieceEngine
from nonsuch.search.engines.local import ProcessEngine

WORKERS = 2
SHARD_SECONDS = "2"
KILLS = 5
TEXTS = [f"order {number:02}" for number in range(12)]
SETTLE_SECONDS = 0.1
"""Time for workers to stop, or they would slow the next search on threads."""

HOST = "127.0.0.1"
LINE = "  {:58}{:>16}   {}"


def report(what: str, measured: str, wanted: str) -> None:
    print(LINE.format(what, measured, wanted), flush=True)


class Answer(msgspec.Struct):
    """The fields of `submit --json` that are needed here."""

    nonce: int
    seconds: float
    hashes: int


class Process:
    """A process with its own log file."""

    def __init__(self, folder: Path, *command: str) -> None:
        self.log = folder / f"{os.urandom(4).hex()}.log"
        with self.log.open("wb") as file:
            self.process = subprocess.Popen([sys.executable, *command], stdout=file, stderr=file)

    def wait_for(self, text: str) -> None:
        while text not in self.log.read_text():
            if self.process.poll() is not None:
                raise SystemExit(self.log.read_text())
            time.sleep(0.01)

    def stop(self) -> None:
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGINT)
        self.process.wait(30)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


@contextlib.contextmanager
def running(folder: Path, *command: str) -> Iterator[Process]:
    process = Process(folder, *command)
    try:
        yield process
    finally:
        process.stop()


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind((HOST, 0))
        port: int = probe.getsockname()[1]
        return port


@contextlib.contextmanager
def pool(folder: Path) -> Iterator[str]:
    port = str(free_port())
    options = ("--port", port, "--json", "--journal", "off", "--shard-seconds", SHARD_SECONDS)
    with running(folder, "-m", "nonsuch", "pool", *options) as process:
        process.wait_for('"listening"')
        yield f"{HOST}:{port}"


@contextlib.contextmanager
def miner(folder: Path, address: str, *options: str) -> Iterator[Process]:
    command = ("-m", "nonsuch", "miner", address, "--json", "--verbose", *options)
    with running(folder, *command) as process:
        process.wait_for('"pool reached"')
        yield process


def submit(folder: Path, address: str, message: str, upto: int) -> Answer:
    command = [sys.executable, "-m", "nonsuch", "submit", address, message]
    command += ["--upto", str(upto), "--json"]
    done = subprocess.run(command, stdout=subprocess.PIPE, cwd=folder, check=True)
    return msgspec.json.decode(done.stdout, type=Answer)


def nonces_in(seconds: float) -> int:
    measured = calibration(False)
    return int(measured.rates[measured.best] * WORKERS * seconds)


# The parts.


def rate(seconds: float, rounds: int) -> None:
    """The same job on two threads and on two Dask workers, alternating."""
    upto = nonces_in(seconds)
    rates: dict[str, list[float]] = {"threads": [], "processes": [], "dask": []}
    for number in range(rounds):
        for engine, measured in rates.items():
            with tempfile.TemporaryDirectory() as name, pool(Path(name)) as address:
                options = ("--engine", engine, "--threads", str(WORKERS))
                with miner(Path(name), address, *options):
                    submit(Path(name), address, "warm", nonces_in(2.0))
                    answer = submit(Path(name), address, f"bench {number}", upto)
            measured.append(answer.hashes / answer.seconds)
    threads = statistics.median(rates["threads"])
    for engine, measured in rates.items():
        median = statistics.median(measured)
        of = f"{median / threads:.1%} of threads"
        wanted = "≥ 95 %" if engine == "dask" else ""
        report(f"{engine}: a job of {seconds:.0f} s", f"{median / 1e6:.2f} MH/s", f"{of}  {wanted}")


def proofs(_seconds: float, rounds: int) -> None:
    """Twelve first proofs with six zeros, on two running workers and two threads, alternating."""
    with contextlib.closing(ProcessEngine(WORKERS)) as engine:
        _compare_proofs("processes", engine, rounds)
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        port = free_port()
        for process in start_cluster(Path(name), port):
            stack.callback(process.kill)
        cluster = open_dask(f"dask://{HOST}:{port}", workers=None, insecure=False)
        with contextlib.closing(cluster):
            _compare_proofs("dask, by address", cluster, rounds)
        with Client(f"tcp://{HOST}:{port}") as client:
            _compare_proofs("dask, by Client", client, rounds)


def _compare_proofs(what: str, engine: PieceEngine | Client, rounds: int) -> None:
    pairs = [_proofs_seconds(engine) for _ in range(1 + rounds)]
    del pairs[0]  # The first round has loaded the code.
    seconds = statistics.median(own for _, own in pairs)
    ratio = statistics.median(own / threads for threads, own in pairs)
    wanted = "  ≤ 1.3" if what == "processes" else ""  # Dask is not for such short searches.
    report(f"{what}: twelve proofs", f"{seconds:.2f} s", f"{ratio:.2f} times threads{wanted}")


def _proofs_seconds(engine: PieceEngine | Client) -> tuple[float, float]:
    """On threads, and on the engine. They alternate for each text: the machine's speed changes."""
    threads = own = 0.0
    for text in TEXTS:
        began = time.perf_counter()
        proof = solve(text, zeros=6, threads=WORKERS)
        between = time.perf_counter()
        assert solve(text, zeros=6, engine=engine) == proof
        threads, own = threads + between - began, own + time.perf_counter() - between
        time.sleep(SETTLE_SECONDS)
    return threads, own


class Held:
    """Calls that log the process in which they run, and then wait."""

    def __init__(self, folder: Path, engine: PieceEngine, count: int, seconds: float) -> None:
        self.log = folder / "held.log"
        self.log.touch()
        script = 'echo $PPID "$0" >> "$1"; sleep "$2"'
        for number in range(count):
            command = ["sh", "-c", script, str(number), str(self.log), str(seconds)]
            engine.executor.submit(subprocess.call, command)

    def lines(self) -> list[list[str]]:
        return [line.split() for line in self.log.read_text().splitlines()]

    def wait_for(self, count: int) -> list[list[str]]:
        while len(lines := self.lines()) < count:
            time.sleep(0.002)
        return lines


def worker(_seconds: float, _rounds: int) -> None:
    """The time from a worker's kill -9 until its piece runs again."""
    for slots, what in ((WORKERS + 1, "if a slot is free"), (WORKERS, "if no slot is free")):
        times = [_killed_worker(slots, busy=slots == WORKERS) for _ in range(KILLS)]
        text = f"{statistics.median(times):.2f} s, at most {max(times):.2f} s"
        report(f"killed worker: its piece runs again {what}", text, "≤ 1 s")


def _killed_worker(slots: int, *, busy: bool) -> float:
    engine = open_dask(None, workers=slots, insecure=False)
    try:
        with tempfile.TemporaryDirectory() as name:
            if busy:
                # Let the scheduler learn how long pieces take, as with a miner that has run for a
                # while.
                for _ in range(2 * slots + 1):
                    engine.executor.submit(subprocess.call, ["sleep", "0.1"])
            count = 2 * slots if busy else slots - 1
            held = Held(Path(name), engine, count, float(SHARD_SECONDS))
            lines = held.wait_for(min(count, slots))
            process, piece = lines[0]
            time.sleep(0.5)
            os.kill(int(process), signal.SIGKILL)
            began = time.perf_counter()
            while not any(line[1] == piece for line in held.lines()[len(lines) :]):
                time.sleep(0.002)
            return time.perf_counter() - began
    finally:
        engine.close()


def scheduler(seconds: float, _rounds: int) -> None:
    """A job whose scheduler and workers are killed in the middle and started again."""
    upto = nonces_in(min(seconds, 20.0))
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        folder, port = Path(name), free_port()
        address = stack.enter_context(pool(folder))
        cluster = start_cluster(folder, port)
        stack.enter_context(miner(folder, address, "--engine", f"dask://{HOST}:{port}"))
        command = ("-m", "nonsuch", "submit", address, "killed", "--upto", str(upto), "--json")
        client = Process(folder, *command)
        time.sleep(3)
        for each in cluster:
            each.kill()
        began = time.perf_counter()
        cluster = start_cluster(folder, port)
        started = time.perf_counter() - began
        client.process.wait()
        for each in cluster:
            stack.callback(each.kill)
        lines = client.log.read_text().splitlines()
        answer = msgspec.json.decode(lines[-1], type=Answer)
        right = answer.nonce == solve("killed", upto).nonce
        report("killed scheduler and workers: the answer", "right" if right else "WRONG", "right")
        report("… time until they were started again", f"{started:.1f} s", "")


def start_cluster(folder: Path, port: int) -> list[Process]:
    common = ("--host", HOST, "--no-dashboard", "--dashboard-address", f"{HOST}:0")
    command = ("-m", "distributed.cli.dask_scheduler", "--port", str(port), *common)
    processes = [Process(folder, *command)]
    processes[0].wait_for("Scheduler at:")
    options = ("--nthreads", "1", "--no-nanny", "--local-directory", str(folder), *common)
    where = f"tcp://{HOST}:{port}"
    worker = ("-m", "distributed.cli.dask_worker", where, *options)
    processes += [Process(folder, *worker) for _ in range(WORKERS)]
    for each in processes[1:]:
        each.wait_for("Registered to:")
    return processes


PARTS = {"rate": rate, "proofs": proofs, "worker": worker, "scheduler": scheduler}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("parts", nargs="*", choices=[[], *PARTS], help="default: all")
    parser.add_argument("--seconds", type=float, default=60.0, help="length of a job")
    parser.add_argument("--rounds", type=int, default=3, help="jobs for each engine")
    chosen = parser.parse_args()
    for name in chosen.parts or list(PARTS):
        print(f"{name}: {PARTS[name].__doc__}")
        PARTS[name](chosen.seconds, chosen.rounds)


if __name__ == "__main__":
    main()
