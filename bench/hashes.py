"""Each hash function beside a loop and other programs: `python3 dev.py bench hashes`.

    python3 dev.py bench hashes --only sha512 --features avx2   we and the others use only AVX2
    python3 dev.py bench hashes --beside ../old/src             also another checkout, in turn
    python3 dev.py bench hashes --lengths                       SHA-256 of 0 to 130 bytes of text
    python3 dev.py bench hashes --lengths 17 57                 only these lengths
    python3 dev.py bench hashes --write                         this kind of processor in the manual

Everything runs on one processor, in turn, and is measured in processor time. A row shows one round:
that with the median ratio to the fastest other program. A ratio is above 1 if Nonsuch is faster.
Our rates are those of `search`. The loop is the faster of the two that `nonsuch bench` has, in its
fastest round: a busy machine slows Python the most, which would flatter us.

We search the message of the other programs: 52 bytes for SHA-256, an 80-byte header if a cpuminer
has the function, and otherwise a text of 30 bytes. hashcat always hashes 7 bytes, and looks for one
given hash, so it may skip the last steps. Its first run compiles each function, which takes
minutes. cpuminer-opt and XKCP get their features when they are built, so AVX2 needs a second build.

With `--lengths`, the nonce has nine digits. If `--fastest` chooses a longer one, both are measured.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import math
import os
import shutil
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from statistics import median

import pages
import programs
from programs import Features, ProgramFailed, Rate
from searches import NINE_DIGITS, SHALLENGE_TEXT_BYTES, Searches, case_of

from nonsuch.search.arguments import question_from
from nonsuch.search.cpu.backends import FEATURES_VARIABLE, feature_groups
from nonsuch.search.measure import (
    Case,
    code_name,
    hashlib_loop,
    loop_rate,
    midstate_loop,
    serial_part,
)
from nonsuch.support.text.formatting import format_rate
from nonsuch.work.hashes import MissingHash

Rates = Mapping[str, Sequence[float]]

PEERS = {
    "hashcat": programs.hashcat,
    "cpuminer-opt": programs.cpuminer_opt,
    "cpuminer": programs.cpuminer,
    "hashcash": programs.hashcash,
    "XKCP": programs.xkcp,
    "shallenge-x86": programs.shallenge,
    "pow-buster": programs.pow_buster,
}

COMMANDS = {"cpuminer": "minerd", "shallenge-x86": "shallenge"}
"""The commands that are not named as their programs."""

BUILT_FOR_FEATURES = "cpuminer-opt", "XKCP"
WITHOUT_AVX2 = "shallenge-x86", "pow-buster"
XKCP = {"XKCP": ""}


def mode(number: int, size: int, tag: str = "") -> dict[str, str]:
    """A mode of hashcat, with an invented hash of `size` bytes."""
    return {"hashcat": f"{number} {tag}{size * '5a'}"}


FUNCTIONS: Mapping[str, Mapping[str, str]] = {
    "sha256": mode(1400, 32)
    | {"shallenge-x86": "nonsuch bench", "pow-buster": str(SHALLENGE_TEXT_BYTES)},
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
    "sha3_224": mode(17300, 28) | XKCP,
    "sha3_256": mode(17400, 32) | XKCP,
    "sha3_384": mode(17500, 48) | XKCP,
    "sha3_512": mode(17600, 64) | XKCP,
    "keccak256": mode(17800, 32) | XKCP | {"cpuminer-opt": "keccak"},
    "scrypt": {"cpuminer-opt": "scrypt", "cpuminer": "scrypt"},
    "scrypt:n=16384,r=8": {"hashcat": f"8900 SCRYPT:16384:8:1:WlpaWlpa:{10 * 'Wlpa'}Wlo="},
    "ripemd160": mode(6000, 20),
    "argon2id": {},
}
"""For each function, the arguments that choose it in each peer."""

SLOW_FACTOR = 6
"""Runs of a slow function are this much longer: each search first gets its memory."""

COLUMNS = "Function", "Bytes", "Nonsuch", "Loop", "Speed-up", "Fastest other program", "Ratio"

LENGTH_EDGES = 0, 47, 53, 56, 59, 111, 117, 120, 123, 131
"""At these lengths of a text, Nonsuch or pow-buster changes its method. The last is the end."""

USUAL_LENGTH, SPLIT_LENGTH = 17, 57
"""After the second text, the lowest digits of the nonce span two blocks."""

FASTEST = "--fastest"
FASTEST_ZERO_BITS = 28
"""The hardest target whose search is likely to end within nine digits."""


def main() -> None:
    """Measure, and print the table."""
    options = parse()
    if sys.platform == "linux":  # The processors of a virtual machine differ by up to a half.
        os.sched_setaffinity(0, [max(os.sched_getaffinity(0))])
    if options.lengths is None:
        compare_functions(options)
        return
    try:
        compare_lengths(options)
    except (OSError, ProgramFailed) as error:
        raise SystemExit(f"pow-buster: {error}") from None


def compare_functions(options: argparse.Namespace) -> None:
    """One row for each function."""
    columns = ("With AVX2 alone",) if options.write else ("Code", "Ratios to others")
    failures: dict[str, str] = {}
    lines = pages.printed(pages.table((*COLUMNS, *columns, "Serial part"), rows(options, failures)))
    print("", *(f"- {name}: {reason}" for name, reason in failures.items()), sep="\n")
    if options.write:
        lacking = ["", f"Not measured: {', '.join(failures)}."] if failures else []
        pages.write("hashes", [*lines, *lacking], f"--rounds {options.rounds}", own_kind())


def own_kind() -> str:
    """The kind of processor whose tables `--write` replaces."""
    return pages.WITH_SHA if "sha" in feature_groups() else pages.WITHOUT_SHA


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    add = parser.add_argument
    add("--only", nargs="+", choices=FUNCTIONS, metavar="NAME", help="functions to measure (all)")
    add("--lengths", nargs="*", type=int, metavar="BYTES", help="texts for SHA-256 (0 to 130)")
    add("--rounds", type=int, default=5, help="runs a median is taken of (5)")
    add("--seconds", type=float, default=0.4, help="length of one search (0.4)")
    add("--features", default="", help="processor features, such as avx2 (all)")
    add("--beside", metavar="FOLDER", help="`src` of another checkout")
    add("--write", action="store_true", help="new tables in docs/measurements.md and the README")
    for peer in PEERS:
        option, command = f"--{peer.lower()}", COMMANDS.get(peer, peer)
        usual = "shared library" if peer == "XKCP" else f"default: {command} on PATH"
        add(option, dest=peer, metavar="FILE", default=shutil.which(command), help=usual)
        if peer in BUILT_FOR_FEATURES:
            add(f"{option}-avx2", dest=f"{peer} avx2", metavar="FILE", help="its build for AVX2")
    options = parser.parse_args()
    if options.features:
        os.environ[FEATURES_VARIABLE] = options.features
    if options.write and (options.only or options.lengths or os.environ.get(FEATURES_VARIABLE)):
        parser.error(
            "--write replaces this processor's whole table; leave out --only, --features, BYTES"
            f" and {FEATURES_VARIABLE}"
        )
    absent = [peer for peer in PEERS if not getattr(options, peer)]
    absent += [
        f"{peer}-avx2" for peer in BUILT_FOR_FEATURES if not getattr(options, f"{peer} avx2")
    ]
    if options.lengths is not None:
        absent = [peer for peer in absent if peer == "pow-buster"]
    if options.write and absent:  # The table would call a slower program the fastest.
        parser.error(f"--write needs all other programs; add --{', --'.join(absent).lower()}")
    return options


def rows(options: argparse.Namespace, failures: dict[str, str]) -> Iterator[list[str]]:
    """The cells of each function. `failures` gets the reason for each rate that is missing."""
    with Searches() as own, Searches("avx2") as avx2, Searches(source=options.beside) as other:
        for name in options.only or FUNCTIONS:
            try:
                case = case_of(message_of(name), name)
                seconds = options.seconds * (SLOW_FACTOR if case.puzzle.function.is_slow else 1)
                search = message_of(name), name, seconds
                runs = {"loop": loop_run(case, seconds / 4), "search": partial(own.rate, *search)}
                if options.beside:
                    runs[options.beside] = partial(other.rate, *search)
                rates = measure(name, runs, feature_groups(), options, failures)
                if options.write:
                    runs = {"search": partial(avx2.rate, *search)}
                    more = [avx2_cell(name, runs, options, failures)]
                else:
                    more = [code_name(case), other_ratios(rates)]
                size = len(case.puzzle.preimage(case.start))
                yield [f"`{name}`", str(size), *numbers(rates), *more, serial_cell(case, seconds)]
            except (MissingHash, ProgramFailed) as error:
                failures[f"`{name}`"] = str(error)


def message_of(name: str) -> str:
    """The case of `searches.py` whose message is like that of the other programs."""
    if "shallenge-x86" in FUNCTIONS[name]:
        return "shallenge"
    return "bitcoin" if "cpuminer-opt" in FUNCTIONS[name] else "plain"


def loop_run(case: Case, seconds: float) -> Rate:
    """The faster loop."""
    loops = [loop for loop in (hashlib_loop(case.puzzle), midstate_loop(case.puzzle)) if loop]
    rate = partial(loop_rate, case=case, seconds=seconds, clock=time.process_time)
    return lambda: max(map(rate, loops))


def measure(
    name: str,
    runs: Mapping[str, Rate],
    features: Features,
    options: argparse.Namespace,
    failures: dict[str, str],
) -> Rates:
    """These runs in turn with all other programs that have the function."""
    peers, is_avx2 = {}, set(features) == {"avx2"}
    with contextlib.ExitStack() as stack:
        for peer, arguments in FUNCTIONS[name].items():
            program = (is_avx2 and getattr(options, f"{peer} avx2", None)) or getattr(options, peer)
            try:
                if program:
                    peers[peer] = stack.enter_context(PEERS[peer](program, arguments, features))
            except (OSError, ProgramFailed) as error:
                if set(features) == set(feature_groups()) or peer not in WITHOUT_AVX2:
                    failures[f"{peer} for `{name}`"] = str(error)
        return in_turn({**runs, **peers}, options.rounds)


def in_turn(runs: Mapping[str, Rate], rounds: int) -> Rates:
    """The rates of all rounds but the first, which compiles."""
    rows = [[run() for run in runs.values()] for _ in range(rounds + 1)]
    return dict(zip(runs, zip(*rows[1:], strict=True), strict=True))


def ratio(own: Sequence[float], other: Sequence[float]) -> float:
    """The median of the ratios of neighbouring runs."""
    return median(a / b for a, b in zip(own, other, strict=True))


def ratio_cell(value: float) -> str:
    """With a mark if it is within the noise."""
    return pages.marked(f"{value:.2f}")


def fastest_peer(rates: Rates) -> str | None:
    """The other program that we lead the least."""
    peers = (peer for peer in PEERS if peer in rates)
    return min(peers, key=lambda peer: ratio(rates["search"], rates[peer]), default=None)


def numbers(rates: Rates) -> list[str]:
    """The cells from "Nonsuch" to "Ratio". Each ratio is the quotient of two rates as shown."""
    peer = fastest_peer(rates)
    middle = pages.middle_round(rates["search"], rates[peer or "loop"])
    shown = {name: float(f"{rates[name][middle]:.3g}") for name in rates}
    own, loop = shown["search"], float(f"{max(rates['loop']):.3g}")
    cells = [format_rate(own), format_rate(loop), f"{own / loop:.1f}"]
    if peer is None:
        return [*cells, "none measured", ""]
    return [*cells, f"{peer}, {format_rate(shown[peer])}", ratio_cell(own / shown[peer])]


def other_ratios(rates: Rates) -> str:
    """To the slower programs, and to the other checkout."""
    others = (name for name in rates if name not in {"search", "loop", fastest_peer(rates)})
    return ", ".join(f"{name} {ratio_cell(ratio(rates['search'], rates[name]))}" for name in others)


def avx2_cell(
    name: str, runs: Mapping[str, Rate], options: argparse.Namespace, failures: dict[str, str]
) -> str:
    """The ratio to the fastest other program if all use only AVX2, and that program."""
    rates = measure(name, runs, ["avx2"], options, failures) if FUNCTIONS[name] else {}
    peer = fastest_peer(rates)
    return f"{ratio_cell(ratio(rates['search'], rates[peer]))}, {peer}" if peer else ""


def serial_cell(case: Case, seconds: float) -> str:
    """Empty if a library searches."""
    part = serial_part(case, seconds)
    return "" if math.isnan(part) else f"{100 * part:.2f} %"


def compare_lengths(options: argparse.Namespace) -> None:
    """One line for each length of the text. The page gets one row for lengths that are alike."""
    found: dict[int, Rates] = {}
    with Searches() as own, Searches(source=options.beside) as other:
        for length in options.lengths or range(LENGTH_EDGES[-1]):
            rates = found[length] = measure_length(length, own, other, options)
            line = f"{length} bytes: {rate_and_ratios('search', rates)}"
            if FASTEST in rates:
                line += f"; with {FASTEST}: {rate_and_ratios(FASTEST, rates)}"
            print(line, flush=True)
        print(sentence := split_sentence(own, options))
    if options.write:
        columns = "Bytes of text", "Nonsuch", "pow-buster", "Ratio", "Lowest ratio of one length"
        lines = [*pages.printed(pages.table(columns, length_rows(found))), "", sentence]
        pages.write("hashes --lengths", lines, f"--rounds {options.rounds}", own_kind())


def rate_and_ratios(way: str, rates: Rates) -> str:
    """The median rate of one of our two ways, and its ratios to the other programs."""
    others = (name for name in rates if name not in {"search", FASTEST})
    ratios = [f"{name} {ratio_cell(ratio(rates[way], rates[name]))}" for name in others]
    return ", ".join([format_rate(median(rates[way])), *ratios])


def measure_length(
    length: int, own: Searches, other: Searches, options: argparse.Namespace
) -> Rates:
    """Our search in turn with pow-buster and the other checkout, if they are given."""
    search = length, "sha256", options.seconds
    runs: dict[str, Rate] = {"search": partial(own.rate, *search)}
    question = question_from(b"x" * length, {"zero_bits": FASTEST_ZERO_BITS, "fastest": True})
    if question.nonces.start > NINE_DIGITS:
        runs[FASTEST] = partial(own.rate, *search, question.nonces.start)
    if options.beside:
        runs[options.beside] = partial(other.rate, *search)
    if not (program := getattr(options, "pow-buster")):
        return in_turn(runs, options.rounds)
    with programs.pow_buster(program, str(length), feature_groups()) as rate:
        return in_turn(runs | {"pow-buster": rate}, options.rounds)


def split_sentence(own: Searches, options: argparse.Namespace) -> str:
    """What it costs that the digits span two blocks."""
    lengths = USUAL_LENGTH, SPLIT_LENGTH
    runs = {str(length): partial(own.rate, length, "sha256", options.seconds) for length in lengths}
    factor = ratio(*in_turn(runs, options.rounds).values())
    return (
        f"A text of {SPLIT_LENGTH} bytes takes {factor:.2f} times as long as one of {USUAL_LENGTH}."
    )


def length_rows(found: Mapping[int, Rates]) -> Iterator[list[str]]:
    """A row for each group of lengths, and a second one if `--fastest` changes all of them."""
    for lengths in itertools.starmap(range, itertools.pairwise(LENGTH_EDGES)):
        name = f"{lengths[0]} to {lengths[-1]}"
        yield [name, *length_cells("search", lengths, found)]
        if all(FASTEST in found[length] for length in lengths):
            yield [f"{name}, with `{FASTEST}`", *length_cells(FASTEST, lengths, found)]


def length_cells(way: str, lengths: range, found: Mapping[int, Rates]) -> list[str]:
    """The round with the median ratio among the rounds of all these lengths."""
    ours = [rate for length in lengths for rate in found[length][way]]
    theirs = [rate for length in lengths for rate in found[length]["pow-buster"]]
    middle = pages.middle_round(ours, theirs)
    own, other = (float(f"{rates[middle]:.3g}") for rates in (ours, theirs))
    lowest = min(ratio(found[length][way], found[length]["pow-buster"]) for length in lengths)
    return [format_rate(own), format_rate(other), ratio_cell(own / other), ratio_cell(lowest)]


if __name__ == "__main__":
    main()
