"""Each hash function beside a loop and other programs: `python3 dev.py bench hashes`.

Everything runs on one processor, in turn, and is measured in processor time. A ratio is the median
of the rounds, and above 1 if Nonsuch is faster. Our rates are those of `search`. The loop is the
faster of the two that `nonsuch bench` has.

If a cpuminer has the function, we search an 80-byte header as it does, and otherwise a text of 30
bytes. hashcat always hashes 7 bytes, and looks for one given hash, so it may skip the last steps.
Its first run compiles each function, which takes minutes. NONSUCH_CPU_FEATURES=sse2 measures our
code for other vectors.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import shutil
import sys
import time
from collections.abc import Mapping, Sequence
from functools import partial
from statistics import median

import programs
from programs import ProgramEnded, Rate

from nonsuch.search.measure import (
    CASES,
    Case,
    code_name,
    hashlib_loop,
    loop_rate,
    midstate_loop,
    search_rate,
)
from nonsuch.text.words import format_rate
from nonsuch.work.hashes import MissingHash

Rates = Mapping[str, Sequence[float]]

PEERS = {
    "hashcat": programs.hashcat,
    "cpuminer-opt": programs.cpuminer_opt,
    "cpuminer": programs.cpuminer,
    "hashcash": programs.hashcash,
}


def mode(number: int, size: int, tag: str = "") -> dict[str, str]:
    """A mode of hashcat, with an invented hash of `size` bytes."""
    return {"hashcat": f"{number} {tag}{size * '5a'}"}


FUNCTIONS: Mapping[str, Mapping[str, str]] = {
    "sha256": mode(1400, 32),
    "sha256d": mode(21400, 32) | {"cpuminer-opt": "sha256d", "cpuminer": "sha256d"},
    "sha224": mode(1300, 28),
    "sha1": mode(100, 20) | {"hashcash": "-sq"},
    "md5": mode(0, 16),
    "blake2s": mode(31000, 32, "$BLAKE2$") | {"cpuminer-opt": "blake2s"},  # hashcat 6.2.6 lacks it.
    "blake2s:size=20": {},
    "sha384": mode(10800, 48),
    "sha512": mode(1700, 64),
    "sha512_224": {},
    "sha512_256": {},
    "sha512d": mode(21000, 64),
    "blake2b": mode(600, 64, "$BLAKE2$"),
    "blake2b:size=32": {"cpuminer-opt": "blake2b"},
    "sha3_224": mode(17300, 28),
    "sha3_256": mode(17400, 32),
    "sha3_384": mode(17500, 48),
    "sha3_512": mode(17600, 64),
    "keccak256": mode(17800, 32) | {"cpuminer-opt": "keccak"},
    "scrypt": {"cpuminer-opt": "scrypt", "cpuminer": "scrypt"},
    "scrypt:n=16384,r=8": {"hashcat": f"8900 SCRYPT:16384:8:1:WlpaWlpa:{10 * 'Wlpa'}Wlo="},
    "ripemd160": mode(6000, 20),
    "argon2id": {},
}
"""For each function, the arguments that choose it in each peer."""

SLOW_FACTOR = 6
"""Runs of a slow function are this much longer: each search first gets its memory."""

HEADING = """\
| Function | Message | Code | Nonsuch | Loop | Ratio | Fastest peer | Ratio | Ratios to others |
|---|---|---|--:|--:|--:|---|--:|---|"""


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    add = parser.add_argument
    add("--only", nargs="+", choices=FUNCTIONS, metavar="NAME", help="functions to measure (all)")
    add("--rounds", type=int, default=5, help="runs a median is taken of (5)")
    add("--seconds", type=float, default=0.4, help="length of one search (0.4)")
    for peer in PEERS:
        command = "minerd" if peer == "cpuminer" else peer
        usual = f"default: {command} on PATH"
        add(f"--{peer}", dest=peer, metavar="PROGRAM", default=shutil.which(command), help=usual)
    options = parser.parse_args()
    if sys.platform == "linux":  # The processors of a virtual machine differ by up to a half.
        os.sched_setaffinity(0, [max(os.sched_getaffinity(0))])
    print(HEADING, flush=True)
    notes: list[str] = []
    for name in options.only or FUNCTIONS:
        try:
            print(row(name, options, notes), flush=True)
        except (MissingHash, ProgramEnded) as error:
            notes.append(f"- `{name}` was not measured: {error}")
    print("", *notes, sep="\n")


def row(name: str, options: argparse.Namespace, notes: list[str]) -> str:
    """Measure one function. `notes` gets a line for each peer that does not start."""
    is_header = "cpuminer-opt" in FUNCTIONS[name]
    case = CASES["bitcoin" if is_header else "plain"].with_hash(name)
    peers = {}
    with contextlib.ExitStack() as stack:
        for peer, arguments in FUNCTIONS[name].items():
            try:
                if program := getattr(options, peer):
                    peers[peer] = stack.enter_context(PEERS[peer](program, arguments))
            except (OSError, ProgramEnded) as error:
                notes.append(f"- {peer} has failed for `{name}`: {error}")
        rates = in_turn(own_runs(case, options.seconds) | peers, options.rounds)
    cells = f"`{name}`", "header" if is_header else "text", code_name(case), *numbers(rates)
    return f"| {' | '.join(cells)} |"


def own_runs(case: Case, seconds: float) -> dict[str, Rate]:
    """The faster loop, and the search."""
    seconds *= SLOW_FACTOR if case.puzzle.function.is_slow else 1
    loops = [loop for loop in (hashlib_loop(case.puzzle), midstate_loop(case.puzzle)) if loop]
    rate = partial(loop_rate, case=case, seconds=seconds / 4, clock=time.process_time)
    return {
        "loop": lambda: max(map(rate, loops)),
        "search": partial(search_rate, case, seconds, clock=time.process_time),
    }


def in_turn(runs: Mapping[str, Rate], rounds: int) -> Rates:
    """The rates of all rounds but the first, which compiles."""
    rows = [[run() for run in runs.values()] for _ in range(rounds + 1)]
    return dict(zip(runs, zip(*rows[1:], strict=True), strict=True))


def ratio(own: Sequence[float], other: Sequence[float]) -> float:
    """The median of the ratios of neighbouring runs."""
    return median(a / b for a, b in zip(own, other, strict=True))


def numbers(rates: Rates) -> list[str]:
    """The cells from the column "Nonsuch" on."""
    shown = {who: format_rate(median(each)) for who, each in rates.items()}
    ratios = {who: ratio(rates["search"], each) for who, each in rates.items()}
    cells = [shown["search"], shown["loop"], f"{ratios['loop']:.1f}"]
    if not (peers := sorted(PEERS.keys() & rates.keys(), key=lambda peer: ratios[peer])):
        return [*cells, "", "", ""]
    best, others = peers[0], ", ".join(f"{peer} {ratios[peer]:.2f}" for peer in peers[1:])
    return [*cells, f"{best}, {shown[best]}", f"{ratios[best]:.2f}", others]


if __name__ == "__main__":
    main()
