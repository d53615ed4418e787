"""Other presets, features, threads and a browser: `python3 dev.py bench variants`.

Each takes turns with the long search of `hashes.py`: SHA-256 of 52 bytes, or sha256d of a header.
The table has the medians of the ratios. Two threads and the browser go by wall time, so they need
an idle machine.
"""

from __future__ import annotations

import argparse
import contextlib
import shutil
import time
from collections.abc import Mapping
from functools import partial

import pages
from hashes import in_turn, ratio
from loops import ROLLED
from programs import Rate
from searches import Searches, case_of

from nonsuch.search.cpu.backends import feature_groups
from nonsuch.search.measure import CASES, search_rate

LONG = {"sha256": "shallenge", "sha256d": "bitcoin"}
"""For each function, the message of its long search."""

PRESETS = {f"the preset `{name}`": CASES[name] for name in ("plain", "gossip", "coordinator")}
OTHERS = PRESETS | {"version rolling": ROLLED}

FEATURES = {
    "sha": "SHA instructions",
    "avx512": "AVX-512",
    "avx2": "AVX2",
    "sse2": "SSE2",
    "neon": "NEON",
}


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    add = parser.add_argument
    add("--rounds", type=int, default=5, help="runs a median is taken of (5)")
    add("--seconds", type=float, default=0.4, help="length of one search (0.4)")
    add("--chromium", default=shutil.which("chromium"), metavar="FILE", help="default: on PATH")
    add("--write", action="store_true", help="new table in docs/measurements.md")
    options = parser.parse_args()
    columns = [column(function, options) for function in LONG]
    names = dict.fromkeys([*OTHERS, *(name for cells in columns for name in cells)])
    rows = ([name, *(cells.get(name, "") for cells in columns)] for name in names)
    lines = pages.printed(pages.table(["Search with", *(f"`{name}`" for name in LONG)], rows))
    if options.write:
        pages.write("variants", lines, f"--rounds {options.rounds}")


def column(function: str, options: argparse.Namespace) -> dict[str, str]:
    """The ratio of each variant."""
    case, cells = case_of(LONG[function], function), {}
    long = partial(search_rate, case, options.seconds, clock=time.process_time)
    with contextlib.ExitStack() as stack:
        for name, run in variants(function, options, stack).items():
            rates = in_turn({"variant": run, "long": long}, options.rounds)
            cells[name] = f"{ratio(*rates.values()):.2f}"
    return cells


def variants(
    function: str, options: argparse.Namespace, stack: contextlib.ExitStack
) -> Mapping[str, Rate]:
    """All that this machine can run."""
    case, seconds = case_of(LONG[function], function), options.seconds
    runs: dict[str, Rate] = {
        name: partial(search_rate, other, seconds, clock=time.process_time)
        for name, other in OTHERS.items()
        if other.puzzle.hash == function
    }
    runs["two threads"] = partial(search_rate, case, seconds, 2)
    groups = feature_groups()
    for group in groups if "sha" in groups else groups[1:]:  # Otherwise the first is the usual one.
        rate = stack.enter_context(Searches(group)).rate
        runs[f"{FEATURES[group]} alone"] = partial(rate, LONG[function], function, seconds)
    if options.chromium:
        import browser  # It needs playwright.

        chromium = stack.enter_context(browser.launched(options.chromium))
        name = f"Chromium {chromium.version.partition('.')[0]}"
        for kind in browser.NONCES:
            runs[f"{kind} in {name}"] = browser.searching(chromium, kind, case)
    return runs


if __name__ == "__main__":
    main()
