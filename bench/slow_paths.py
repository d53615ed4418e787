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
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

from forms import seconds_of
from hashes import in_turn, ratio

import nonsuch
from nonsuch import Puzzle, Shares, Target, presets
from nonsuch.search.backends import compiled, first_kernel
from nonsuch.search.cache import CACHE_VARIABLE
from nonsuch.search.generators.general import GeneralCode
from nonsuch.search.generators.hashes import ALGORITHMS, DOUBLE
from nonsuch.search.generators.layout import Field
from nonsuch.search.generators.scrypt import ScryptCode
from nonsuch.search.searcher import Searcher
from nonsuch.work.hashes import TWICE, hash_names

MESSAGE = "hello"
NONCES = range(10**8, 10**9)
RUN_SECONDS = 0.04
SEARCH_NONCES_MIN = 512
"""A shorter search gets no kernel, however long its text is."""

GAPS = 2**16, 4096, 1024, 512, 256, 64, 16, 4, 2, 1
"""Nonces for each share."""

SUFFIXES = 0, 100, 250, 480, 500, 2000, 16000, 65537, 2**20
USUAL_SUFFIX = 480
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
    options = parser.parse_args()
    puzzle = Puzzle(MESSAGE, hash=options.hash)
    if "shares" in options.only:
        shares_table(puzzle, options.gaps, options.rounds)
    if "suffixes" in options.only:
        suffixes_table(puzzle, options.suffixes, options.rounds)
    if "first" in options.only:
        first_table(options.hash, options.rounds)
    if "compiling" in options.only:
        compiling_table()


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


def shares_table(puzzle: Puzzle, gaps: Sequence[int], rounds: int) -> None:
    """`search` returns the nonces, as the loop does. `proofs` also makes a `Proof` of each."""
    print(f"\n| shares, {puzzle.hash} | H/s | times the loop | `proofs`: times the loop |")
    print("|---|--:|--:|--:|")
    for gap in gaps:
        limit = Target.from_work(gap)
        runs = {
            "search": timed(searching(puzzle, limit)),
            "loop": timed(partial(loop, puzzle, limit)),
            "proofs": timed(partial(all_proofs, puzzle, limit)),
        }
        own, plain, proofs = in_turn(runs, rounds).values()
        ratios = f"{ratio(own, plain):.2f} | {ratio(proofs, plain):.2f}"
        print(f"| 1 in {gap:,} | {statistics.median(own):,.0f} | {ratios} |", flush=True)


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


def suffixes_table(puzzle: Puzzle, lengths: Sequence[int], rounds: int) -> None:
    """The time of a block should not depend on the length of the text."""
    cases = {f"{each:,} bytes": replace(puzzle, suffix=bytes(each)) for each in lengths}
    event = {"pubkey": "ab" * 32, "created_at": 1_700_000_000, "kind": 1}
    note = presets.nostr(event | {"content": "x" * NOTE_CHARACTERS}, 20)
    cases[f"nostr, {NOTE_CHARACTERS:,} characters"] = replace(note, hash=puzzle.hash)
    usual, never = replace(puzzle, suffix=bytes(USUAL_SUFFIX)), Target(1)
    runs = {"usual": timed(searching(usual, never))}
    heading = f"H/s | ns a block | times that at {USUAL_SUFFIX} bytes | rate: times the loop"
    print(f"\n| after the nonce, {puzzle.hash} | {heading} |\n|---|--:|--:|--:|--:|")
    for name, case in cases.items():
        runs |= {
            "search": timed(searching(case, never), SEARCH_NONCES_MIN),
            "loop": timed(partial(loop, case, never)),
        }
        other, own, plain = in_turn(runs, rounds).values()
        rate, blocks = statistics.median(own), blocks_of(case)
        ratios = f"{ratio(other, own) * blocks_of(usual) / blocks:.2f} | {ratio(own, plain):.2f}"
        print(f"| {name} | {rate:,.0f} | {1e9 / rate / blocks:.1f} | {ratios} |", flush=True)


def first_table(function: str, rounds: int) -> None:
    """A first run may leave some compiling to the second, so a third one follows."""
    names, rows = ("first run, empty cache", "second run", "third run"), []
    for _ in range(rounds):
        with tempfile.TemporaryDirectory() as cache:
            rows.append([solve_seconds(function, cache) for _ in names])
    print(f"\n| `solve`, {FIRST_NONCES:,} nonces, {function} | processor seconds | seconds |")
    print("|---|--:|--:|")
    for name, runs in zip(names, zip(*rows, strict=True), strict=True):
        used, elapsed = map(statistics.median, zip(*runs, strict=True))
        print(f"| {name} | {used:.2f} | {elapsed:.2f} |")


def solve_seconds(function: str, cache: str) -> tuple[float, float]:
    """The processor time of the command, and the time that it takes."""
    command = "nonsuch", "solve", MESSAGE, "--upto", str(FIRST_NONCES), "--hash", function
    before = os.times()
    subprocess.check_output(
        [sys.executable, "-m", *command], env=os.environ | {CACHE_VARIABLE: cache}
    )
    *_, user, system, elapsed = (a - b for a, b in zip(os.times(), before, strict=True))
    return user + system, elapsed


def compiling_table() -> None:
    """The longest kernel has the nonce's digits in two blocks, and one more block after them."""
    os.environ[CACHE_VARIABLE] = "off"
    compiled.cache_clear()
    print("\n| processor seconds to compile | general code | first kernel | longest kernel |")
    print("|---|--:|--:|--:|")
    for name, algorithm in (ALGORITHMS | DOUBLE).items():
        if algorithm.longer is None and name in hash_names():
            size = algorithm.block_size
            texts = (MESSAGE, b""), (bytes(size - 7), bytes(size))
            layouts = [Field(Puzzle(a, suffix=b, hash=name), 9).layout for a, b in texts]
            runs = [partial(GeneralCode, algorithm), *(partial(first_kernel, n) for n in layouts)]
            print(f"| {name} | {' | '.join(f'{seconds_of(run):.2f}' for run in runs)} |")
    print(f"| scrypt | {seconds_of(ScryptCode):.2f} | | |")


if __name__ == "__main__":
    main()
