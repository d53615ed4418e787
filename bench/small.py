"""Many easy puzzles, long texts, and checking proofs: `python3 dev.py bench small`.

Everything runs in one thread, in turn, and is measured in processor time. A ratio is the median of
the ratios of neighbouring runs; a speed-up is above 1 if Nonsuch is faster. All puzzles have
different texts, of many lengths. The code that they need is loaded before the first run.
"""

from __future__ import annotations

import argparse
import hashlib
import itertools
import logging
import os
import time
import timeit
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from statistics import median
from unittest import mock

import pages

import nonsuch
from nonsuch import Hex, Proof, Puzzle, Raw, Shares, Target
from nonsuch.search.cpu.backends import FEATURES_VARIABLE, NO_FEATURES
from nonsuch.search.searcher import Searcher

Run = Callable[[], float]
"""Does some work, and returns its seconds for each hash or call."""

LENGTHS = range(16, 80)
"""Each length modulo 64 puts the nonce at another place of its block."""

BITS = 4, 6, 8, 12, 16
LOOP_RUN_NONCES = 2**14
"""The loop is timed with this much expected work, and in at least one puzzle."""

LONG_NONCES = range(10**5, 10**6)
STAMP_NONCES = range(10**5, 15 * 10**4)
TEXT_BYTES = 2**24
PROOFS = 2000
PROOF_TEXT_BYTES = 40

LINES = {
    "SHA-256, decimal": (Puzzle(), 'sha256(text + b"%d" % nonce)'),
    "SHA-256, hex": (Puzzle(nonce=Hex(8)), 'sha256(text + b"%08x" % nonce)'),
    "sha256d, 4 bytes": (
        Puzzle(nonce=Raw(4, "little"), hash="sha256d"),
        'sha256(sha256(text + nonce.to_bytes(4, "little")).digest())',
    ),
    **{
        f"{name}, decimal": (Puzzle(hash=name), f'{name}(text + b"%d" % nonce)')
        for name in ("sha1", "md5", "sha3_256", "blake2b")
    },
}
"""Forms of puzzles, and how a user would hash a nonce of each."""

_numbers = itertools.count()


def main() -> None:
    """Measure, and print the tables."""
    tables = {
        "easy": easy_table,
        "long": long_table,
        "cliffs": cliffs_table,
        "verify": verify_table,
    }
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--rounds", type=int, default=16, help="runs a median is taken of (16)")
    parser.add_argument("--only", nargs="+", choices=tables, default=tables, help="tables")
    parser.add_argument("--write", action="store_true", help="new tables in docs/measurements.md")
    options = parser.parse_args()
    if options.write and options.only != tables:
        parser.error("--write needs all tables; leave out --only")
    logging.disable()  # The notice of a search without generated code.
    lines = pages.printed(
        line
        for name in options.only
        for line in itertools.chain([""], tables[name](options.rounds))
    )
    if options.write:
        pages.write("small", lines[1:], f"--rounds {options.rounds}")


def texts(lengths: Iterable[int] = LENGTHS) -> list[bytes]:
    """Texts that no earlier run has had."""
    return [(b"%d " % next(_numbers)).ljust(length, b"x") for length in lengths]


def seconds_each[T](call: Callable[[T], object], cases: Sequence[T]) -> float:
    """The processor time of a call."""
    began = time.process_time()
    for case in cases:
        call(case)
    return (time.process_time() - began) / len(cases)


def seconds_a_hash(nonce_of: Callable[[bytes], int], messages: Sequence[bytes]) -> float:
    """The processor time of searches from 0 on, for each hash that their answers need."""
    began = time.process_time()
    hashes = sum(nonce_of(message) + 1 for message in messages)
    return (time.process_time() - began) / hashes


def in_turn(rounds: int, *runs: Run) -> list[Sequence[float]]:
    """The results of each run, without those of a first round."""
    rows = [[run() for run in runs] for _ in range(rounds + 1)]
    return [*zip(*rows[1:], strict=True)]


def speed_up(own: Sequence[float], other: Sequence[float]) -> str:
    """The cell for these seconds of neighbouring runs."""
    return f"{median(b / a for a, b in zip(own, other, strict=True)):.2f}"


def loop(target: Target, message: bytes) -> int:
    """The fastest loop that a user would write for a short text."""
    sha256, highest, nonce = hashlib.sha256, target.value.to_bytes(32), 0
    while sha256(message + b"%d" % nonce).digest() > highest:
        nonce += 1
    return nonce


def midstate_loop(target: Target, message: bytes) -> int:
    """The same for a long text, which it hashes only once."""
    copy, highest = hashlib.sha256(message).copy, target.value.to_bytes(32)
    for nonce in itertools.count():
        state = copy()
        state.update(b"%d" % nonce)
        if state.digest() <= highest:
            break
    return nonce


def first(target: Target, message: bytes) -> int:
    """The same by `nonsuch.first`."""
    proof = nonsuch.first(message, target, threads=1)
    assert proof is not None
    return proof.nonce


def solve(bits: int, message: bytes) -> int:
    """The same by `nonsuch.solve`."""
    return nonsuch.solve(message, zero_bits=bits, threads=1).nonce


def searching(puzzles: Sequence[Puzzle], nonces: range) -> Run:
    """Searches without a proof, whose code is loaded."""
    goal = Shares(Target(1))
    for puzzle in puzzles:
        Searcher(puzzle, nonces, goal, threads=1).load_code()
    search = partial(nonsuch.search, nonces=nonces, goal=goal, threads=1)
    return lambda: seconds_each(search, puzzles) / len(nonces)


def of_new_texts(nonce_of: Callable[[bytes], int], lengths: Sequence[int] = LENGTHS) -> Run:
    """Searches for a first proof."""
    return lambda: seconds_a_hash(nonce_of, texts(lengths))


def without_code(run: Run) -> float:
    """The run as in a new process, which has not loaded the code yet."""
    with mock.patch.dict(os.environ, {FEATURES_VARIABLE: NO_FEATURES}):
        return run()


def easy_table(rounds: int) -> Iterator[str]:
    """The first proof of each text."""
    searching([Puzzle()], LONG_NONCES)
    ratios = "`first` ÷ loop", "`solve` ÷ loop", "`first` without generated code ÷ loop"
    yield from pages.table(("Zero bits", "Time of `first`", *ratios), ())
    for bits in BITS:
        target = Target.from_zero_bits(bits)
        lengths = [*LENGTHS] * max(1, LOOP_RUN_NONCES // target.work // len(LENGTHS))
        few = lengths[:: max(1, len(lengths) * target.work // LOOP_RUN_NONCES)]
        by_library, plain, by_first, by_solve = in_turn(
            rounds,
            partial(without_code, of_new_texts(partial(first, target), few)),
            of_new_texts(partial(loop, target), few),
            of_new_texts(partial(first, target), lengths),
            of_new_texts(partial(solve, bits), lengths),
        )
        cells = " | ".join(speed_up(times, plain) for times in (by_first, by_solve, by_library))
        yield f"| {bits} | {1e6 * median(by_first) * target.work:,.0f} µs | {cells} |"


def long_table(rounds: int) -> Iterator[str]:
    """The long searches have the same lengths of texts, and a kernel for each."""
    lengths = LENGTHS[::3]
    small = of_new_texts(partial(first, Target.from_zero_bits(16)), [*lengths] * 3)
    own, long = in_turn(rounds, small, searching([*map(Puzzle, texts(lengths))], LONG_NONCES))
    yield from pages.table(("Puzzles of 16 zero bits", "Their rate", "Long searches", "Ratio"), ())
    middle = pages.middle_round(own, long)
    rates = " | ".join(f"{1e-6 / times[middle]:.1f} MH/s" for times in (own, long))
    yield f"| {3 * rounds * len(lengths):,} | {rates} | {long[middle] / own[middle]:.2f} |"


def cliffs_table(rounds: int) -> Iterator[str]:
    """Cases that could be much slower than their baseline."""
    yield from pages.table(("Case", "Baseline", "Time ÷ that of the baseline"), ())
    puzzles = [Puzzle(text, hash="sha1") for text in texts(range(16, 48))]
    runs = searching(puzzles, STAMP_NONCES), searching([puzzles[16]] * len(puzzles), STAMP_NONCES)
    many, one = in_turn(rounds, *runs)
    yield f"| SHA-1, {len(puzzles)} lengths in turn | one length | {speed_up(one, many)} |"
    searching([Puzzle()], LONG_NONCES)
    for bits in (8, 12):
        target = Target.from_zero_bits(bits)
        runs = timed_text(partial(first, target)), timed_text(partial(midstate_loop, target))
        own, plain = in_turn(rounds, *runs)
        case = f"{bits} zero bits for {TEXT_BYTES >> 20} MiB of text"
        yield f"| {case} | a loop that hashes the text once | {speed_up(plain, own)} |"


def timed_text(nonce_of: Callable[[bytes], int]) -> Run:
    """A search for one long text."""
    return lambda: seconds_each(nonce_of, texts([TEXT_BYTES]))


def verify_table(rounds: int) -> Iterator[str]:
    """Each proof has another text."""
    yield from pages.table(("`Proof.verify`", "Time", "Time ÷ that of a line of `hashlib`"), ())
    for name, (form, line) in LINES.items():
        puzzles = (replace(form, prefix=text) for text in texts([PROOF_TEXT_BYTES] * PROOFS))
        proofs = [puzzle.prove(10**6 + number) for number, puzzle in enumerate(puzzles)]
        cases = [(proof, proof.puzzle.prefix, proof.nonce, proof.digest) for proof in proofs]
        runs = checking("proof.verify()", cases), checking(f"{line}.digest() == digest", cases)
        own, plain = in_turn(rounds, *runs)
        yield f"| {name} | {1e6 * median(own):.1f} µs | {speed_up(plain, own)} |"


def checking(line: str, cases: Sequence[tuple[Proof, bytes, int, bytes]]) -> Run:
    """The line stands in the loop itself: a call would take a tenth of its time."""
    statement = f"for proof, text, nonce, digest in cases: assert {line}"
    timer = timeit.Timer(
        statement, timer=time.process_time, globals=vars(hashlib) | {"cases": cases}
    )
    return lambda: timer.timeit(1) / len(cases)


if __name__ == "__main__":
    main()
