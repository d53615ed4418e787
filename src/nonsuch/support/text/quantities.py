"""Numbers, with and without units, as people type them. An error says how to correct the input."""

from __future__ import annotations

import re
from collections.abc import Mapping

from nonsuch.errors import LocalError, shown
from nonsuch.support.basics.numerals import numeral, real_numeral, whole_numeral

UNITS: Mapping[str, Mapping[str, str]] = {
    "s": {
        "s": "1",
        "ms": "1e-3",
        "µs": "1e-6",
        "us": "1e-6",
        "min": "60",
        "h": "3600",
        "d": "86400",
    },
    "share": {"%": "0.01"},
    "H/s": {"H/s": "1", "kH/s": "1e3", "MH/s": "1e6", "GH/s": "1e9", "TH/s": "1e12"},
    "bytes": {
        "bytes": "1",
        "B": "1",
        "kB": "1e3",
        "MB": "1e6",
        "GB": "1e9",
        "KiB": "1024",
        "MiB": "1048576",
    },
    "bytes/s": {
        "bytes/s": "1",
        "B/s": "1",
        "kB/s": "1e3",
        "MB/s": "1e6",
        "GB/s": "1e9",
        "kbit/s": "125",
        "Mbit/s": "125e3",
        "Gbit/s": "125e6",
    },
}
"""Units that people may write, by the unit in which the program counts, and their sizes."""

DIGITS_MAX = 100
"""Digits of a whole number. Python cannot even print the largest powers."""

_WITH_UNIT = re.compile(r"(.*[\d.])\s*([^\d\s.][^\d]{0,40})")


def parse_number(text: str, what: str) -> int:
    """Read a whole number: `1000000`, `1,000,000`, `1e6`, `2**20`, `0xff`."""
    number = whole_numeral(text)
    if number is None:
        raise _number_error(text, what, "a whole number such as 1000000, 1_000_000, 1e6 or 2**20")
    if abs(number) >= 10**DIGITS_MAX:
        raise LocalError(f"{what} must have at most {DIGITS_MAX} digits, not {text[:40]}")
    return number


def parse_decimal(text: str, what: str) -> float:
    """Read a number, whole or not: `0.5`, `0,5`, `1,000.5`, `2**32`."""
    number = real_numeral(text)
    if number is None:
        raise _number_error(text, what, "a finite number such as 0.5, 1000 or 1e6")
    return number


def parse_quantity(text: str, what: str, unit: str) -> float:
    """Read a number that may have a unit: `600 s`, `100ms`, `25 %`. Without one it is in `unit`."""
    from decimal import Decimal

    text = text.strip()
    units = UNITS.get(unit or "share", {unit: "1"})
    split = _WITH_UNIT.fullmatch(text)
    if split is None or numeral(text) is not None:  # 0xff has no unit.
        return parse_decimal(text, what)
    if split[2] not in units:
        advice = f"write it in {', '.join(units)}" if unit else f"write {split[1].strip()[:40]}"
        raise LocalError(f"{what} {text[:40]!r} has an unknown unit: {advice}")
    number = parse_decimal(split[1], what)
    return float(Decimal(repr(number)) * Decimal(units[split[2]]))  # 7 ms are 0.007 s exactly


def unit_in(text: str) -> str:
    """The unit after a number, known or not; empty if there is none."""
    split = _WITH_UNIT.fullmatch(text.strip())
    return "" if split is None else split[2]


def _number_error(text: str, what: str, wanted: str) -> LocalError:
    if "," in text and numeral(text) is None and not unit_in(text):
        return LocalError(
            f"{what} {text[:40]!r} has a comma that does not separate thousands:"
            " write 1,500,000 or 1.5"
        )
    return LocalError(f"{what} must be {wanted}, not {text[:40]!r}")


def check_bounds(
    number: float, what: str, least: float | None = None, most: float | None = None
) -> None:
    """Raise `LocalError` for a number outside the bounds of an option."""
    if (least is None or least <= number) and (most is None or number <= most):
        return
    number_text = shown(number) if isinstance(number, int) else f"{number:g}"
    if most is None:
        raise LocalError(f"{what} must be at least {least}, not {number_text}")
    raise LocalError(f"{what} must lie between {least} and {most}, not {number_text}")
