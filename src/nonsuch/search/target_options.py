"""The options that say which hashes count, and the rule that makes a question of them.

A command and a Python function have the same options. A command has texts where a function may
also have numbers, and its errors name flags: a `Wording` has these differences.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from operator import eq, ge, le
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.support.basics.plain_numbers import whole_number
from nonsuch.support.basics.word_lists import join_with_and
from nonsuch.support.text.quantities import parse_number
from nonsuch.work.puzzle import DIGEST_DIGITS, Puzzle
from nonsuch.work.questions import Pattern, Question, Subject
from nonsuch.work.target import ZERO_BITS_MAX, Target, refuse_puzzle_target_pair

ROUND_DIGITS_MAX = 6
"""Digits of a round target before its zeros: those of Bitcoin's compact form."""

USUAL_ZEROS_MAX = 16
"""Many courses call the number of zeros the difficulty. No machine finds more than these."""

_TARGETS = (
    *("zeros", "zero_bits", "bits", "target", "difficulty"),
    *("begins", "ends", "least", "equals"),
)


class Wording(NamedTuple):
    """How errors name an option, what stands between that name and a value, and what warns."""

    name: Callable[[str], str]
    separator: str
    warn: Callable[[str], None]

    def example(self, option: str, value: object) -> str:
        """An option with a value: `--upto N` or `upto=N`."""
        return f"{self.name(option)}{self.separator}{value}"


class TargetOptions(NamedTuple):
    """The options that say which hashes count, as they were given. At most one may be given."""

    zeros: int | None = None
    zero_bits: int | None = None
    bits: int | str | None = None
    target: Target | int | str | None = None
    difficulty: float | None = None
    begins: str | None = None
    least: int | str | None = None
    equals: str | None = None
    ends: str | None = None
    highest: bool | None = None
    fastest: bool | None = None

    def ask(
        self,
        subject: Subject,
        start: int | None,
        stop: int | None,
        wording: Wording,
        *,
        count: int | None = None,
    ) -> Question:
        """The first proof; with only a `stop`, the lowest or highest hash. Raises `LocalError`."""
        if self.fastest:
            self._validate_fastest(subject, start, stop, wording)
        if self.highest:
            self._validate_highest(subject, stop, wording, has_count=count is not None)
        needs_target = stop is None or count is not None
        target = self.read(subject, wording) or (subject.target if needs_target else None)
        if target is None and needs_target:
            raise LocalError(subject.missing_preset or _no_goal_hint(wording, count))
        question = subject.ask(target, start, stop)
        if self.highest:
            question = question._replace(puzzle=replace(question.puzzle, highest=self.highest))
        question.check()
        if self.fastest:
            from nonsuch.search.fastest_start import fastest_range  # It imports the generators.

            return question._replace(nonces=fastest_range(question, count or 1))
        return question

    @property
    def _targets_given(self) -> list[str]:
        options = zip(self._fields, self, strict=True)
        return [option for option, value in options if value is not None and option in _TARGETS]

    def _validate_fastest(
        self, subject: Subject, start: int | None, stop: int | None, wording: Wording
    ) -> None:
        fastest, name = wording.name("fastest"), wording.name
        if self.fastest is not True:
            raise LocalError(f"{fastest} must be True or False, not {self.fastest!r:.40}")
        others = {"start": start, "upto": stop, "highest": self.highest or None}
        if unusable := [name(option) for option, value in others.items() if value is not None]:
            why = "chooses its own range, and finds any proof of a target"
            raise LocalError(f"{fastest} {why}: remove {join_with_and(unusable)}, or {fastest}")
        if not (self._targets_given or subject.target or subject.missing_preset):
            raise LocalError(f"{fastest} needs a target: {', '.join(map(name, _TARGETS))}")

    def _validate_highest(
        self, subject: Subject, stop: int | None, wording: Wording, *, has_count: bool
    ) -> None:
        name = wording.name
        meaning = f"{name('highest')} finds the one highest hash of a range"
        if unusable := " and ".join(map(name, self._targets_given + ["count"] * has_count)):
            raise LocalError(
                f"{meaning}: remove {unusable}; for hashes that reach a number, use"
                f" {name('least')} without {name('highest')}"
            )
        if subject.preset.document is not None:
            raise LocalError(f"{subject.preset.name} needs a low hash: remove {name('highest')}")
        if stop is None:
            raise LocalError(f"{meaning}: add {wording.example('upto', 'N')}, its last nonce")

    def read(self, subject: Subject, wording: Wording) -> Target | Pattern | None:
        """Which hashes of this subject count; None without an option."""
        name, present = wording.name, self._targets_given
        if len(present) > 1:
            raise LocalError(f"use only one of {join_with_and(map(name, present))}")
        if subject.preset.document is not None and (self.bits or self.difficulty):
            raise LocalError(
                f"{name('bits')} and {name('difficulty')} are Bitcoin's measures;"
                f" {subject.preset.name} counts the zero bits at the beginning of a hash: write"
                f" {wording.example('zero_bits', 'N')}"
            )
        return self._read_target(subject, wording) or self._read_pattern(subject, wording)

    def _read_target(self, subject: Subject, wording: Wording) -> Target | None:
        if self.zeros is not None:
            return Target.from_zero_digits(self.zeros)
        if self.zero_bits is not None:
            return Target.from_zero_bits(self.zero_bits)
        if self.bits is not None:
            bits = self.bits
            return Target.from_bits(_parse_bits(bits, wording) if isinstance(bits, str) else bits)
        if self.difficulty is not None:
            _warn_if_zeros_meant(self.difficulty, subject, wording)
            return Target.from_difficulty(self.difficulty)
        if isinstance(self.target, str):
            return parse_target(self.target, 2 * subject.puzzle.function.size, wording)
        if self.target is None or isinstance(self.target, Target):
            return self.target
        return _target_of_number(self.target)

    def _read_pattern(self, subject: Subject, wording: Wording) -> Pattern | None:
        if self.begins is not None:
            return partial(Puzzle.begins, digits=_require_hex_text(self.begins, "begins"))
        if self.ends is not None:
            return partial(Puzzle.ends, digits=_require_hex_text(self.ends, "ends"))
        if self.equals is not None:
            return partial(Puzzle.equals, hexdigest=_require_hex_text(self.equals, "equals"))
        least = self.least
        if isinstance(least, str):
            digits = 2 * subject.puzzle.function.size
            least = _parse_hash_number(least, "least", digits, "0", wording)
        return None if least is None else partial(Puzzle.least, number=least)

    def admits_whole(self, hexdigest: str) -> bool:
        """False if an option has as many digits as this long hash, and the hash misses it."""
        tests = (self.equals, eq), (self.least, ge), (self.target, le)
        return len(hexdigest) <= DIGEST_DIGITS or all(
            compare(hexdigest, hex_digits(typed))
            for typed, compare in tests
            if isinstance(typed, str)
            and re.fullmatch(f"[0-9a-f]{{{len(hexdigest)}}}", hex_digits(typed))
        )

    def words(self, puzzle: Puzzle) -> str:
        """Which hashes count, unless the low ones do."""
        if self.least is not None:
            width = min(2 * puzzle.function.size, DIGEST_DIGITS)
            return "at least " + f"{puzzle.origin:064x}".rstrip("0").ljust(width, "0")
        typed = {"begins with": self.begins, "ends with": self.ends, "equals": self.equals}
        return "".join(f"{verb} {hex_digits(text)}" for verb, text in typed.items() if text)


def _no_goal_hint(wording: Wording, count: int | None) -> str:
    targets = ", ".join(map(wording.name, _TARGETS))
    if count is not None:
        return f"{wording.name('count')} needs a target: {targets}"
    return (
        f"add {wording.example('upto', 'N')} to find the lowest hash of the nonces 0 to N, or a"
        f" target ({targets}) to find the first nonce that meets it"
    )


def _warn_if_zeros_meant(difficulty: float, subject: Subject, wording: Wording) -> None:
    is_text = subject.preset.name in ("plain", "template") and subject.message
    if is_text and difficulty in range(2, USUAL_ZEROS_MAX + 1):
        number = round(difficulty)
        wording.warn(
            f"{wording.example('difficulty', number)} is Bitcoin's measure, and takes about"
            f" {number << 32:,} hashes: for {number} leading zeros, write"
            f" {wording.example('zeros', number)}"
        )


def _target_of_number(value: object) -> Target:
    """Only a program passes a number. A small one is more likely a number of zeros."""
    refuse_puzzle_target_pair(value)
    number = whole_number(value, "target", may_round=True)
    if 0 <= number <= ZERO_BITS_MAX:
        raise LocalError(
            f"target={number} asks for a hash of at most {number}, which no search can find: write"
            f" zeros={number} for leading zeros in hex, or zero_bits={number} for zero bits"
        )
    return Target(number)


def hex_digits(text: str) -> str:
    """Typed hex digits in lower case, without blanks and `0x`. The caller checks them."""
    return "".join(text.split()).lower().removeprefix("0x")


def _require_hex_text(value: object, what: str) -> str:
    """A number would lose its leading zeros."""
    if not isinstance(value, str):
        raise LocalError(f"{what} must be a text of hex digits such as 'beef', not {value!r:.40}")
    return hex_digits(value)


def parse_target(text: str, digits: int, wording: Wording) -> Target:
    """Read a target for hashes of this many hex digits."""
    if re.fullmatch("00+", text):
        raise LocalError(
            f"{wording.name('target')} is a number above 0 that the hash must not exceed, not"
            f" {text[:DIGEST_DIGITS]}: for leading zeros, write {wording.example('zeros', 'N')}"
        )
    return Target(_parse_hash_number(text, "target", digits, "f", wording))


def _parse_bits(text: str, wording: Wording) -> int:
    """Read a target in Bitcoin's compact form: in hex, as nodes show it, or in decimal."""
    # In hex it has at most eight digits, and in decimal each usable one has nine.
    if re.fullmatch(r"[1-9][0-9]{2}([,_]?[0-9]{3}){2}", text.strip()):
        return parse_number(text, wording.name("bits"))
    digits = hex_digits(text)
    if re.fullmatch("[0-9]{1,3}", digits):
        raise LocalError(
            f"{wording.name('bits')} is Bitcoin's compact form, such as 1d00ffff: for {digits}"
            f" leading zero bits, write {wording.example('zero_bits', digits)}"
        )
    if not re.fullmatch(r"[0-9a-f]{1,8}", digits):
        raise LocalError(
            f"{wording.name('bits')} must be up to eight hex digits such as 1d00ffff, or nine"
            f" decimal digits such as 486604799, not {text[:40]!r}"
        )
    return int(digits, 16)


def _parse_hash_number(text: str, option: str, digits: int, filler: str, wording: Wording) -> int:
    """Read a number that a hash of this many hex digits is compared with.

    If it is written like such a hash, it is cut to 64 digits, or filled up with `filler`.
    """
    is_in_thousands = re.fullmatch(r"\s*[1-9]\d{0,2}([\s_]\d{3})+\s*", text)
    joined = text if is_in_thousands else re.sub(r"[\s_]", "", text)
    what, match = wording.name(option), re.fullmatch(r"(0x)?([0-9a-f]+)", joined.lower())
    if match and len(match[2]) in (digits, DIGEST_DIGITS):
        _refuse_ambiguous_base(match[0], what, wording)
        return int(match[2].ljust(DIGEST_DIGITS, filler)[:DIGEST_DIGITS], 16)
    try:
        return parse_number(match[0] if match and match[1] else text, what)
    except LocalError:
        is_compact = match and len(match[2]) == 8
        hint = f"; Bitcoin's compact form needs {wording.name('bits')}" if is_compact else ""
        if match and not is_compact:
            hint = f"; the first digits of a hash need {wording.name('begins')}"
        raise LocalError(
            f'{what} must be {digits} hex digits, 0x…, "2**235" or a whole number below 2**256,'
            f" not {text[:40]!r}{hint}"
        ) from None


def _refuse_ambiguous_base(digits: str, what: str, wording: Wording) -> None:
    """Refuse digits that may as well be decimal: in hex they are about 10**13 times as large."""
    if not digits.isdecimal() or digits.startswith("0") or int(digits, 16).bit_count() == 1:
        return
    as_decimal = f"if it is decimal, write 0x{int(digits):0{len(digits)}x}"
    if len(digits.rstrip("0")) > ROUND_DIGITS_MAX:
        raise LocalError(
            f"{what} has {len(digits)} digits from 0 to 9, so it may be hex or decimal: if it is"
            f" hex, write 0x before it; {as_decimal}"
        )
    wording.warn(f"{what} has {len(digits)} digits, and is read as hex; {as_decimal}")
