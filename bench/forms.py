"""Each form of a puzzle beside a decimal nonce, and beside pwntools: `python3 dev.py bench forms`.

Rates are those of `search` with one thread, in processor time. A nonce that stands later in its
block is faster to search, so each form takes turns with a decimal nonce that ends at the same byte
of an equally long message. The contest's puzzle is timed in new processes with all processors.
pwntools is measured if it is installed, here or for the Python of `--pwntools`.
"""

from __future__ import annotations

import argparse
import hashlib
import itertools
import os
import random
import statistics
import string
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial

import pages
from hashes import in_turn, ratio

import nonsuch
from nonsuch import Alphabet, Decimal, Hex, Puzzle, Shares, Target
from nonsuch.search.cache import CACHE_VARIABLE
from nonsuch.search.choice import KERNEL_WORTH_NONCES
from nonsuch.search.measure import Case
from nonsuch.search.searcher import Searcher

FUNCTIONS = "sha256", "sha256d", "sha1", "md5", "blake2s"
MESSAGE = b"Your transaction data"
LETTERS = string.ascii_letters + string.digits
SUFFIX = "0123456789abcdef"

KERNEL_NONCES = 4_000_000
GENERAL_NONCES = 300_000
"""Nonces of one run: 10 to 100 ms."""

CONTEST_ROUNDS = 3

FORMS = {
    "`{nonce:06d}`": Case(Puzzle(MESSAGE, Decimal(6)), 0),
    "`{nonce:x}`": Case(Puzzle(MESSAGE, Hex()), 16**7),
    "`{nonce:08X}`": Case(Puzzle(MESSAGE, Hex(8, upper=True)), 0),
    "ends with `abc`": Case(Puzzle(MESSAGE).ends("abc")[0], 10**8),
    "ends with `beef`": Case(Puzzle(MESSAGE).ends("beef")[0], 10**8),
    "4 of 62 characters, then text": Case(Puzzle(b"", Alphabet(LETTERS, 4), SUFFIX), 0),
}
SIZES = 2, 3, 4, 20, 26, 36, 62, 94, 256

CONTEST = f"""
import hashlib, time
letters, suffix = {LETTERS!r}, {SUFFIX!r}
wanted = hashlib.sha256(("Fair" + suffix).encode()).hexdigest()  # in the middle of the range
%s
began = time.perf_counter()
%s
assert found == "Fair"
print(time.perf_counter() - began)
"""
OURS = CONTEST % (
    "from nonsuch import Alphabet, Puzzle, first",
    "puzzle, target = Puzzle('', Alphabet(letters, 4), suffix).equals(wanted)\n"
    "found = puzzle.nonce.encode(first(puzzle, target).nonce).decode()",
)
PWNTOOLS = CONTEST % (
    "from pwnlib.util.iters import mbruteforce",
    "is_right = lambda text: hashlib.sha256((text + suffix).encode()).hexdigest() == wanted\n"
    "found = mbruteforce(is_right, letters, 4, method='fixed')",
)


def main() -> None:
    """Measure, and print the tables."""
    tables = "kernels", "general", "contest", "proofs"
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--rounds", type=int, default=9, help="runs a median is taken of (9)")
    parser.add_argument("--only", nargs="+", choices=tables, default=tables, help="tables")
    parser.add_argument("--functions", nargs="+", choices=FUNCTIONS, default=FUNCTIONS)
    parser.add_argument("--sizes", nargs="*", type=int, default=SIZES, help="of the alphabets")
    parser.add_argument("--pwntools", default=sys.executable, help="a Python that has it")
    parser.add_argument("--write", action="store_true", help="new figures in docs/measurements.md")
    options = parser.parse_args()
    forms = FORMS | {f"alphabet of {size}": alphabet_case(size) for size in options.sizes}
    if options.write:
        lines = [summary(forms_table(forms, "kernels", options)), ""]
        pages.write("forms", lines + contest_table(options.pwntools), f"--rounds {options.rounds}")
        return
    for table in options.only:
        if table == "contest":
            contest_table(options.pwntools)
        elif table == "proofs":
            proofs_table(options.rounds)
        else:
            forms_table(forms, table, options)


def forms_table(
    forms: Mapping[str, Case], table: str, options: argparse.Namespace
) -> dict[Case, float]:
    """Print the ratios to a decimal nonce. Returns the lowest one of each form."""
    print(f"\n| {table}: MH/s (ratio) | {' | '.join(options.functions)} |")
    print("|---|" + "--:|" * len(options.functions))
    lowest = {}
    for name, case in forms.items():
        found = [
            beside_decimal(case, function, table, options.rounds) for function in options.functions
        ]
        cells = (f"{own / 1e6:.0f} ({part:.2f})" for own, part in found)
        print(f"| {name} | {' | '.join(cells)} |", flush=True)
        lowest[case] = min(part for _, part in found)
    return lowest


def summary(lowest: Mapping[Case, float]) -> str:
    """The sentences for the documentation."""
    alphabets = {case for case in lowest if isinstance(case.puzzle.nonce, Alphabet)}
    usual, other = (min(map(lowest.get, cases)) for cases in (lowest.keys() - alphabets, alphabets))
    return (
        f"Padded nonces, hex nonces and `--ends` reach at least {100 * usual:.0f} % of the hash"
        f" rate of a decimal nonce. Other alphabets reach at least {100 * other:.0f} %."
    )


def alphabet_case(size: int) -> Case:
    """Characters in a random order, which end at the same byte for each size."""
    characters = bytes(random.Random(size).sample(range(256), size))
    length = next(n for n in itertools.count() if size**n >= 10**8)
    return Case(Puzzle(bytes(30 - length), Alphabet(characters, length)), 0)


def beside_decimal(case: Case, function: str, table: str, rounds: int) -> tuple[float, float]:
    """The median rate, and the median of its ratios to the neighbouring runs of a decimal nonce."""
    puzzle = replace(case.puzzle, hash=function)
    end = len(puzzle.preimage(case.start)) - len(puzzle.suffix)
    # Eight digits. If they do not fit before the end, they begin the message.
    decimal = Puzzle(bytes(max(0, end - 8)), Decimal(), puzzle.suffix, function)
    runs = {
        "form": partial(rate, puzzle, case.start, table),
        "decimal": partial(rate, decimal, 10**7, table),
    }
    own, other = in_turn(runs, rounds).values()
    return statistics.median(own), ratio(own, other)


def rate(puzzle: Puzzle, start: int, table: str) -> float:
    """Hashes a second of processor time, with all code loaded."""
    is_general = table == "general"
    nonces = range(start, start + (GENERAL_NONCES if is_general else KERNEL_NONCES))
    worth, goal = 2**64 if is_general else KERNEL_WORTH_NONCES, Shares(Target.from_work(10**6))
    searcher = Searcher(puzzle, nonces, goal, threads=1, kernel_worth_nonces=worth)
    searcher.load_code()
    return len(nonces) / seconds_of(searcher.run)


def seconds_of(call: Callable[[], object]) -> float:
    """The processor time of a call."""
    began = time.process_time()
    call()
    return time.process_time() - began


def contest_table(pwntools: str) -> list[str]:
    """Four letters or digits such that SHA-256 of them and a text is a given hash."""
    programs = {"`first`, nothing compiled yet": (sys.executable, OURS)}
    programs["`first`, code on disk"] = sys.executable, OURS
    if subprocess.call([pwntools, "-c", "import pwnlib"], stderr=subprocess.DEVNULL) == 0:
        programs["pwntools' `mbruteforce`"] = pwntools, PWNTOOLS
    else:
        print(f"\npwntools is not installed for {pwntools}: add --pwntools PYTHON")
    rounds = []
    for _ in range(CONTEST_ROUNDS):
        with tempfile.TemporaryDirectory() as cache:
            rounds.append([program_seconds(*each, cache) for each in programs.values()])
    rows = (
        [name, *(f"{statistics.median(times):.2f} s" for times in zip(*runs, strict=True))]
        for name, runs in zip(programs, zip(*rounds, strict=True), strict=True)
    )
    print()
    columns = "Four letters with a given hash", "The call", "The whole script", "Its CPU time"
    return pages.printed(pages.table(columns, rows))


def program_seconds(python: str, program: str, cache: str) -> tuple[float, float, float]:
    """The time that a program prints, the time that it takes, and that of its processes."""
    before = os.times()
    shown = subprocess.check_output(
        [python, "-c", program], env=os.environ | {CACHE_VARIABLE: cache}
    )
    *_, user, system, elapsed = (a - b for a, b in zip(os.times(), before, strict=True))
    return float(shown.split()[-1]), elapsed, user + system


def proofs_table(rounds: int) -> None:
    """Advent of Code 2016, day 5: the first eight MD5 hashes of "abc" with five zeros."""
    puzzle, target = Puzzle("abc", hash="md5"), Target.from_zero_digits(5)

    def proofs() -> list[int]:
        return [
            each.nonce for each in itertools.islice(nonsuch.proofs(puzzle, target, threads=1), 8)
        ]

    nonces = range(proofs()[-1] + 1)
    Searcher(puzzle, nonces, Shares(target)).load_code()
    search = partial(nonsuch.search, puzzle, nonces, Shares(target), threads=1)
    calls = {"`proofs`, the first 8": proofs, "one `search` of the same nonces": search}
    times = {**in_turn({name: partial(seconds_of, call) for name, call in calls.items()}, rounds)}
    loop = (n for n in nonces if hashlib.md5(b"abc%d" % n).hexdigest().startswith("00000"))
    times["a `hashlib` loop"] = [seconds_of(lambda: [*loop])]
    print("\n| proofs | ms of processor time | MH/s |\n|---|--:|--:|")
    for name, seconds in zip(times, map(statistics.median, times.values()), strict=True):
        print(f"| {name} | {1e3 * seconds:.1f} | {len(nonces) / seconds / 1e6:.1f} |")


if __name__ == "__main__":
    main()
