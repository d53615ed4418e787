"""`nonsuch bench`: the hash rate of the search, compared with a plain loop."""

from __future__ import annotations

import math
from typing import Annotated

from nonsuch import LocalError
from nonsuch.cli import options
from nonsuch.cli.options import option
from nonsuch.cli.terminal import live_line, output, print_result
from nonsuch.search.measure import CASES, Case, Comparison, compare
from nonsuch.support.text.formatting import format_rate
from nonsuch.support.text.rows import align_columns

SECONDS_MAX = 3600.0
ROUNDS_MAX = 1000


def bench(
    preset: Annotated[
        str | None,
        option(
            "NAME",
            "Only preset to measure",
            "--preset",
            "-p",
            usual="all; plain with --hash",
            choices=CASES.keys,
        ),
    ] = None,
    function: options.HashName = None,
    seconds: Annotated[float, option("S", "Duration of each run in seconds")] = 0.3,
    rounds: Annotated[
        int, option("N", "Number of runs; the medians are printed", least=1, most=ROUNDS_MAX)
    ] = 3,
    threads: Annotated[int, options.threads("; the loops use one")] = 1,
    json: options.Json = False,
) -> int:
    """For each preset, the search and two Python loops run in turn.

    The first loop hashes the whole message for each nonce. The second one, "copied midstate",
    hashes the message once and copies that state for each nonce; scrypt, argon2id and keccak256
    have no such loop. The column "code" names the generated code or the library that searches.

    The column "serial" is the part of a thread's time under Python's interpreter lock.
    With 1 %, many threads are at most 100 times as fast as one.

    Example: nonsuch bench --hash sha512
    """
    if preset is not None and preset not in CASES:
        raise LocalError(
            f"bench does not measure the preset {preset!r}; choose from {', '.join(CASES)}"
        )
    if not 0 < seconds <= SECONDS_MAX:
        raise LocalError(f"--seconds must be above 0 and at most {SECONDS_MAX:.0f}, not {seconds}")
    measured: dict[str, Comparison] = {}
    with live_line() as show:
        for name, case in _select_cases(preset, function).items():
            show(f"measuring {name}")
            measured[name] = compare(case, seconds=seconds, rounds=rounds, threads=threads)
    print_result(measured, lambda: output.print(_format_results(measured)), json=json)
    return 0


def _select_cases(preset: str | None, function: str | None) -> dict[str, Case]:
    if function is None:
        return {preset: CASES[preset]} if preset else dict(CASES)
    preset = preset or "plain"
    return {preset: CASES[preset].with_hash(function)}


def _format_results(measured: dict[str, Comparison]) -> str:
    (library,) = {result.library for result in measured.values()}
    lines = [["preset", "search", library, "ratio", "copied midstate", "ratio", "serial", "code"]]
    for name, result in measured.items():
        plain = _rate_and_ratio_cells(result.hashlib, result.ratio)
        midstate = _rate_and_ratio_cells(result.midstate, result.ratio_to_midstate)
        serial = "-" if math.isnan(result.serial) else f"{100 * result.serial:.2f} %"
        lines.append([name, format_rate(result.search), *plain, *midstate, serial, result.code])
    return align_columns(lines)


def _rate_and_ratio_cells(rate: float, ratio: float) -> tuple[str, str]:
    return ("-", "-") if math.isnan(rate) else (format_rate(rate), f"{ratio:.1f}×")
