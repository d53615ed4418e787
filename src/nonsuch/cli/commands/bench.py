"""`nonsuch bench`: the hash rate of the search, compared with a plain loop around hashlib."""

from __future__ import annotations

from typing import Annotated

from nonsuch import LocalError
from nonsuch.cli import options
from nonsuch.cli.options import option
from nonsuch.cli.terminal import live_line, output, print_result
from nonsuch.search.measure import CASES, Comparison, compare
from nonsuch.text.rows import aligned
from nonsuch.text.words import format_rate

SECONDS_MAX = 3600.0
ROUNDS_MAX = 1000


def bench(
    preset: Annotated[
        str | None, option("NAME", "Only preset to measure", "--preset", "-p", usual="all")
    ] = None,
    seconds: Annotated[float, option("S", "Duration of each run in seconds")] = 0.3,
    rounds: Annotated[
        int, option("N", "Number of runs; the medians are printed", least=1, most=ROUNDS_MAX)
    ] = 3,
    threads: Annotated[int, options.threads("; the loops use one")] = 1,
    json: options.Json = False,
) -> int:
    """For each preset, the search and two loops around hashlib run in turn.

    The first loop hashes the whole message for each nonce. The second one, "copied midstate",
    hashes the message once and copies that state for each nonce.

    Example: nonsuch bench --preset plain
    """
    if preset is not None and preset not in CASES:
        raise LocalError(
            f"bench does not measure the preset {preset!r}; choose from {', '.join(CASES)}"
        )
    if not 0 < seconds <= SECONDS_MAX:
        raise LocalError(f"--seconds must be above 0 and at most {SECONDS_MAX:.0f}, not {seconds}")
    measured: dict[str, Comparison] = {}
    with live_line() as show:
        for name in [preset] if preset else CASES:
            show(f"measuring {name}")
            measured[name] = compare(CASES[name], seconds=seconds, rounds=rounds, threads=threads)
    print_result(measured, lambda: output.print(_table(measured)), json=json)
    return 0


def _table(measured: dict[str, Comparison]) -> str:
    lines = [["preset", "search", "hashlib", "ratio", "copied midstate", "ratio"]]
    for name, result in measured.items():
        plain = format_rate(result.hashlib), f"{result.ratio:.1f}×"
        midstate = format_rate(result.midstate), f"{result.ratio_to_midstate:.1f}×"
        lines.append([name, format_rate(result.search), *plain, *midstate])
    return aligned(lines)
