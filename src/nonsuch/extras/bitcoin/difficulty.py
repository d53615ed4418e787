"""Difficulty, the number by which pools and miners name a target.

Programs disagree about the target of difficulty 1. For Bitcoin itself it is 0xffff * 2**208
("bdiff"). Some miners take the round number 2**224 ("pdiff"), which is easier by one part in
65,536, and send hashes that a strict pool refuses. So our miner searches with `bdiff_target`, and
our pool accepts what `pdiff_target` admits. A target admits ranks, which are whole numbers:
difficulties are never compared.
"""

from __future__ import annotations

from decimal import Decimal
from fractions import Fraction
from functools import lru_cache

from nonsuch.support.basics.numerals import real_numeral
from nonsuch.work.target import DIFFICULTY_ONE, TARGET_MAX, Target

HASHES = 2**32
"""Expected hashes for a share of difficulty 1."""

DIFFICULTY_MIN = 1 / HASHES
"""Every hash meets this difficulty, so lower ones have no meaning."""

DIFFICULTY_MAX = float(DIFFICULTY_ONE)
"""The difficulty of the hardest target, 1."""

PDIFF_ONE = 1 << 224

REGTEST_BITS = 0x207FFFFF
"""The target of all blocks on regtest, in its compact form: every second hash makes a block."""

_THOUSANDS = r"[1-9][0-9]{0,2}(?:[,'’\s][0-9]{3}){1,26}(?:\.[0-9]{1,80})?"
_DECIMAL_COMMA = r"0,[0-9]{1,80}"
_PLAIN = r"[0-9]{0,80}\.?[0-9]{1,80}(?:[eE][-+]?[0-9]{1,3})?"

NUMBER = f"(?:{_THOUSANDS}|{_DECIMAL_COMMA}|{_PLAIN})"
"""Finds a difficulty in a password or a user name: `512`, `1,000`, `0.001` or `0,001`.

80 digits are enough for `DIFFICULTY_MAX`.
"""

UNITS = {"k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12}
"""Devices show difficulties such as 4.29G."""


def bdiff_target(difficulty: float) -> Target:
    """The target of a difficulty, as Bitcoin defines it.

    Raises `LocalError` if the difficulty is not a number above 0, or is too high.
    """
    return Target.from_difficulty(difficulty)


@lru_cache(maxsize=64)
def pdiff_target(difficulty: float) -> Target:
    """The easiest target that miners use for a difficulty. Raises the same errors.

    Most miners of a pool begin with the same difficulty.
    """
    bdiff_target(difficulty)
    return Target(min(TARGET_MAX, int(PDIFF_ONE / Fraction(difficulty))))


def share_difficulty(rank: int) -> float:
    """The highest difficulty that a hash of this rank meets, for statistics."""
    return DIFFICULTY_ONE / max(1, rank)


def plain_digits(number: float) -> str:
    """A number as JSON: 42 and 0.0001, since some devices cannot read 42.0 or 1e-4."""
    if number == int(number):
        return str(int(number))
    return f"{Decimal(repr(number)):f}"


def format_difficulty(difficulty: float) -> str:
    """A difficulty for people, never with an exponent: 0.0000123, 12.3 or 1,234."""
    if difficulty >= 100:
        return f"{difficulty:,.0f}"
    return plain_digits(float(f"{difficulty:.3g}"))


def read_difficulty(value: float | str) -> float | None:
    """A difficulty that a peer or a person gave, or None if it is impossible.

    Those below `DIFFICULTY_MIN` are raised to it.
    """
    number = _parse_with_unit(value) if isinstance(value, str) else float(value)
    return max(DIFFICULTY_MIN, number) if 0 < number <= DIFFICULTY_MAX else None


def _parse_with_unit(text: str) -> float:
    """The number that a person or a device wrote; 0 if the text is not a number."""
    text = text.strip().lower()
    digits, size = (text[:-1], UNITS[text[-1]]) if text[-1:] in UNITS else (text, 1.0)
    return (real_numeral(digits) or 0.0) * size
