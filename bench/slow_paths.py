"""Easy shares, long texts after the nonce, and the first run: `python3 dev.py bench slow_paths`.

Rates are those of one thread in processor time, with all code loaded. Each search takes turns with
a plain loop, and a ratio is the median of the ratios of neighbouring runs. The first run is timed
in new processes with all processors; Windows does not report their processor time.
"""

from __future__ import annotations

import argparse
import hashlib
import os
import statistics
import subprocess
import sys
import tempfile
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import chain

import pages
from forms import seconds_of
from hashes import in_turn, ratio

import nonsuch
from nonsuch import Puzzle, Shares, Target, presets
from nonsuch.search.cache import CACHE_VARIABLE
from nonsuch.search.cpu.backends import compiled_object, compiled_scan, first_kernel
from nonsuch.search.cpu.generic_kernel import GeneralCode
from nonsuch.search.scrypt.code import ScryptCode
from nonsuch.search.searcher import Searcher
from nonsuch.search.trace.fields import Field
from nonsuch.search.trace.hashes import ALGORITHMS, DOUBLE
from nonsuch.work.hashes import TWICE, hash_names

MESSAGE = "hello"
NONCES = range(10**8, 10**9)
RUN_SECONDS = 0.04
SEARCH_NONCES_MIN = 512
"""A shorter search gets no kernel, however long its text is."""

GAPS = 1024, 64, 16, 4, 2, 1
"""Nonces for each share."""

SUFFIXES = 100, 500, 2000, 2**20
NOTE_CHARACTERS = 5000
FIRST_NONCES = 30_000_000

RELATIVES = TWICE | {"keccak256": "sha3_256"}
"""Functions of `hashlib` with the same blocks."""

Run = Callable[[range], object]


def main() -> None:
    """Measure, and print the tables."""
    tables = "shares", "suffixes", "first", "compiling"
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--rounds", type=int, default=5, help="runs a median is taken of (5)")
    parser.add_argument("--only", nargs="+", choices=tables, default=tables, help="tables")
    parser.add_argument("--hash", default="sha256", help="hash function (sha256)")
    parser.add_argument("--gaps", nargs="+", type=int, default=GAPS, help="nonces for each share")
    parser.add_argument("--suffixes", nargs="*", type=int, default=SUFFIXES, help="their bytes")
    parser.add_argument("--write", action="store_true", help="new tables in docs/measurements.md")
    options = parser.parse_args()
    if options.write and (options.hash != "sha256" or options.only != tables):
        parser.error("--write needs all tables for SHA-256; leave out --only and --hash")
    puzzle = Puzzle(MESSAGE, hash=options.hash)
    parts = {
        "shares": partial(shares_table, puzzle, options.gaps, options.rounds),
        "suffixes": partial(suffixes_table, puzzle, options.suffixes, options.rounds),
        "first": partial(first_table, options.hash, options.rounds),
    }
    lines = pages.printed(
        line for name, part in parts.items() if name in options.only for line in chain([""], part())
    )
    if "compiling" in options.only:
        seconds = compiling_table()
        lines += ["", f"One compilation takes {min(seconds):.2f} to {max(seconds):.1f} s."]
    if options.write:
        pages.write("slow_paths", lines[1:], f"--rounds {options.rounds}")


def searching(puzzle: Puzzle, limit: Target) -> Run:
    """A search for shares, whose code is loaded."""
    Searcher(puzzle, NONCES, Shares(limit), threads=1).load_code()
    return partial(nonsuch.search, puzzle, goal=Shares(limit), threads=1)


def loop(puzzle: Puzzle, limit: Target, nonces: range) -> list[int]:
    """What a user would write. With a function of `hashlib`, it hashes the prefix only once."""
    function, prefix, suffix = puzzle.function, puzzle.prefix, puzzle.suffix
    highest = limit.value.to_bytes(32)
    if function.name not in hashlib.algorithms_available:
        digests = function.digests(prefix, [b"%d" % nonce for nonce in nonces], suffix)
        return [nonce for nonce, each in zip(nonces, digests, strict=True) if each <= highest]
    copy, shares = hashlib.new(function.name, prefix).copy, []
    for nonce in nonces:
        state = copy()
        state.update(b"%d" % nonce + suffix)
        if state.digest() <= highest:
            shares.append(nonce)
    return shares


def all_proofs(puzzle: Puzzle, limit: Target, nonces: range) -> None:
    """Take each proof of `proofs`, and keep none."""
    deque(nonsuch.proofs(puzzle, limit, start=nonces.start, stop=nonces.stop, threads=1), 0)


def timed(run: Run, count: int = 1) -> Callable[[], float]:
    """A function that measures the hashes a second of a run of `RUN_SECONDS` or a little more."""
    run(NONCES[:1])
    while min(seconds_of(partial(run, NONCES[:count])) for _ in range(2)) < RUN_SECONDS / 2:
        count *= 2
    return lambda: 2 * count / seconds_of(partial(run, NONCES[: 2 * count]))


def shares_table(puzzle: Puzzle, gaps: Sequence[int], rounds: int) -> Iterator[str]:
    """`search` returns the nonces, as the loop does. `proofs` also makes a `Proof` of each."""
    long = timed(searching(puzzle, Target(1)))

    def cells(gap: int) -> list[str]:
        limit = Target.from_work(gap)
        runs = {
            "long": long,
            "search": timed(searching(puzzle, limit)),
            "loop": timed(partial(loop, puzzle, limit)),
            "proofs": timed(partial(all_proofs, puzzle, limit)),
        }
        usual, own, plain, proofs = in_turn(runs, rounds).values()
        pairs = (own, usual), (own, plain), (proofs, plain)
        return [f"{gap:,}", *(f"{ratio(*pair):.2f}" for pair in pairs)]

    columns = "`search` ÷ long search", "`search` ÷ loop", "`proofs` ÷ loop"
    return pages.table(("Nonces per share", *columns), map(cells, gaps))


def blocks_of(puzzle: Puzzle) -> int:
    """The blocks from the nonce's last digit to the end of the padding, and a second hash."""
    family = puzzle.function.family
    name = RELATIVES.get(family, family)
    if name not in hashlib.algorithms_available:  # The text hardly matters to scrypt and argon2id.
        return 1
    size = hashlib.new(name).block_size
    padding = 0 if name.startswith("blake2") else 1 if name.startswith("sha3_") else 1 + size // 8
    length = len(puzzle.preimage(NONCES.start))
    before = (length - len(puzzle.suffix) - 1) // size
    return -(-(length + padding) // size) - before + (family in TWICE)


def suffixes_table(puzzle: Puzzle, lengths: Sequence[int], rounds: int) -> Iterator[str]:
    """The time of a block should not depend on the length of the text."""
    cases = {f"{each:,} bytes": replace(puzzle, suffix=bytes(each)) for each in lengths}
    event = {"pubkey": "ab" * 32, "created_at": 1_700_000_000, "kind": 1}
    note = presets.nostr(event | {"content": "x" * NOTE_CHARACTERS}, 20)
    cases[f"a Nostr note of {NOTE_CHARACTERS:,} characters"] = replace(note, hash=puzzle.hash)
    never = Target(1)
    long = timed(searching(puzzle, never))

    def cells(name: str, case: Puzzle) -> list[str]:
        runs = {
            "long": long,
            "search": timed(searching(case, never), SEARCH_NONCES_MIN),
            "loop": timed(partial(loop, case, never)),
        }
        usual, own, plain = in_turn(runs, rounds).values()
        block = blocks_of(puzzle) / ratio(own, usual) / blocks_of(case)
        return [name, f"{block:.2f}", f"{ratio(own, plain):.2f}"]

    columns = "After the nonce", "Time per block ÷ long search", "`search` ÷ loop"
    return pages.table(columns, map(cells, cases, cases.values()))


def first_table(function: str, rounds: int) -> Iterator[str]:
    """A first run may leave some compiling to the second, so a third one follows."""
    names, rows = ("first run, empty cache", "second run", "third run"), []
    for _ in range(rounds):
        with tempfile.TemporaryDirectory() as cache:
            rows.append([solve_seconds(function, cache) for _ in names])
    yield f"| `nonsuch solve` of {FIRST_NONCES:,} nonces | CPU time | Wall time |"
    yield "|---|--:|--:|"
    for name, runs in zip(names, zip(*rows, strict=True), strict=True):
        used, elapsed = map(statistics.median, zip(*runs, strict=True))
        yield f"| {name} | {used:.2f} s | {elapsed:.2f} s |"


def solve_seconds(function: str, cache: str) -> tuple[float, float]:
    """The processor time of the command, and the time that it takes."""
    command = "nonsuch", "solve", MESSAGE, "--upto", str(FIRST_NONCES), "--hash", function
    before = os.times()
    subprocess.check_output(
        [sys.executable, "-m", *command], env=os.environ | {CACHE_VARIABLE: cache}
    )
    *_, user, system, elapsed = (a - b for a, b in zip(os.times(), before, strict=True))
    return user + system, elapsed


def compiling_table() -> list[float]:
    """The longest kernel has the nonce's digits in two blocks, and one more block after them."""
    os.environ[CACHE_VARIABLE] = "off"
    compiled_object.cache_clear()
    compiled_scan.cache_clear()
    print("\n| processor seconds to compile | general code | first kernel | longest kernel |")
    print("|---|--:|--:|--:|")
    seconds: list[float] = []
    for name, algorithm in (ALGORITHMS | DOUBLE).items():
        if algorithm.longer is None and name in hash_names():
            size = algorithm.block_size
            texts = (MESSAGE, b""), (bytes(size - 7), bytes(size))
            layouts = [Field(Puzzle(a, suffix=b, hash=name), 9).layout for a, b in texts]
            runs = [partial(GeneralCode, algorithm), *(partial(first_kernel, n) for n in layouts)]
            seconds += map(seconds_of, runs)
            print(f"| {name} | {' | '.join(f'{time:.2f}' for time in seconds[-len(runs) :])} |")
    seconds.append(seconds_of(ScryptCode))
    print(f"| scrypt | {seconds[-1]:.2f} | | |")
    return seconds


if __name__ == "__main__":
    main()
