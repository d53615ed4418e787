"""Searches without generated code on all processors, beside as many plain loops.

    python3 dev.py bench functions [--rounds 7] [--seconds 0.5] [NAME ...]

Each round runs, in turn: the loop in one process for each processor, and a search with all
processors. Ratios are medians of the rounds. Those in processor time include the worker processes,
and mean something on a busy machine too. `hashes.py` measures one thread.
"""

from __future__ import annotations

import argparse
import statistics
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor

import psutil

import nonsuch
from nonsuch.search.cpu.hash_workers import hashers
from nonsuch.search.machine import default_threads
from nonsuch.search.measure import CASES, hashlib_loop, hashlib_rate, midstate_loop
from nonsuch.work.hashes import hash_names

NAMES = ("sm3", "argon2id:m=4096,t=1")
PLAIN = CASES["plain"]


def loop(name: str, count: int) -> bytes:
    """The lowest hash of `count` nonces, as a person would search it."""
    puzzle, nonces = PLAIN.with_hash(name).puzzle, range(PLAIN.start, PLAIN.start + count)
    lowest = midstate_loop(puzzle) or hashlib_loop(puzzle)  # `hashlib.new` is slow.
    return lowest(nonces, b"\xff" * puzzle.function.size)


def searched(name: str, count: int, threads: int) -> bytes:
    """The same by a search."""
    puzzle, nonces = PLAIN.with_hash(name).puzzle, range(PLAIN.start, PLAIN.start + count)
    proof = nonsuch.search(puzzle, nonces, nonsuch.Lowest(), threads=threads).proof
    assert proof is not None
    return proof.digest


def timed(work: Callable[[], object]) -> tuple[float, float]:
    """Seconds by the wall, and of the processors for this process and its children."""

    def used() -> float:
        children = psutil.Process().children(recursive=True)
        return time.process_time() + sum(sum(child.cpu_times()[:2]) for child in children)

    before, began = used(), time.perf_counter()
    work()
    return time.perf_counter() - began, used() - before


def row(name: str, rounds: int, seconds: float, pool: ProcessPoolExecutor) -> str:
    """One line of the table."""
    threads = default_threads()
    count = max(1, round(seconds * hashlib_rate(PLAIN.with_hash(name), seconds / 4)))
    assert searched(name, count, threads) == loop(name, count)
    runs = []
    for _ in range(rounds):
        hashers.want(threads)  # Their start is not measured: a program pays for it once.
        loops = timed(lambda: list(pool.map(loop, [name] * threads, [count] * threads)))
        every = timed(lambda: searched(name, count * threads, threads))
        runs.append((count * threads / every[0], loops[1] / every[1], loops[0] / every[0]))
    rate, by_processor, by_wall = map(statistics.median, zip(*runs, strict=True))
    return f"| `{name}` | {rate:,.0f} | {by_processor:.2f} | {by_wall:.2f} |"


def main() -> None:
    """Print the table."""
    parser = argparse.ArgumentParser(description="Searches without generated code.")
    parser.add_argument("names", nargs="*", default=NAMES)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--seconds", type=float, default=0.5)
    given, threads = parser.parse_args(), default_threads()
    print(f"Hashes a second, and the speed of the search over that of {threads} loops.\n")
    print("| Function | Search | Ratio, processor time | Ratio, wall |\n|---|--:|--:|--:|")
    with ProcessPoolExecutor(threads) as pool:
        list(pool.map(loop, ["sha512"] * threads, [10_000] * threads))
        for name in given.names:
            if name.partition(":")[0] in hash_names():
                print(row(name, given.rounds, given.seconds, pool), flush=True)
            else:
                print(f"| `{name}` | not installed |")


if __name__ == "__main__":
    main()
