"""The transactions of a check. Each has a new random number, since the ledger has earlier ones."""

from __future__ import annotations

import asyncio
import itertools
import math
import secrets

from nonsuch.work.presets import race
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import TARGET_MAX, Target

NUMBER = "#"
"""What stands for that number in the form of a text."""

USUAL_FORM = f"Alice pays Bob {NUMBER} coins"

PREPARED_WORK_MAX = 2**17
"""With a harder target, it takes too long to find a text that has a certain nonce."""

NEAR_ZERO_BITS_MAX = 12

SLOW_HASHES = 2**14
"""With an easy target, finding a text with a long search takes about this many hashes."""

BATCH_MAX = 2048
"""Hashes between two rounds of the loop. A thread would hold up other checks for much longer."""


def new_text(form: str = USUAL_FORM) -> str:
    """A text of this form, with any nonce."""
    return form.replace(NUMBER, str(_random_number()))


def strict_text(target: Target) -> str:
    """A text with which a search for too few zeros cannot meet the target by luck."""
    near = max(min(16 * target.value, TARGET_MAX), TARGET_MAX >> NEAR_ZERO_BITS_MAX)
    while True:
        text = new_text()
        ranks = (proof.rank for proof in map(race(text).prove, itertools.count()))
        if target.work == 1 or not target.admits(next(filter(Target(near).admits, ranks))):
            return text


async def quick_text(form: str, nonce: int, target: Target) -> str:
    """A text for which this small nonce is valid. It is the first, unless most hashes are valid."""
    before, after = form.strip().split(NUMBER)
    numbers = Puzzle(before, suffix=f"{after}{nonce}")
    while True:
        first = _random_number()
        if number := await _first_valid_nonce_in(numbers, range(first, first + BATCH_MAX), target):
            text = form.replace(NUMBER, str(number))
            if nonce > target.work or await _first_nonce(text, nonce, target) is None:
                return text


async def slow_text(form: str, target: Target) -> str:
    """A text whose search takes at least twice the usual time; with an easy target, longer."""
    least = int(target.work * max(2, math.log(SLOW_HASHES / target.work)))
    while target.work > 1:
        if (await _first_nonce(text := new_text(form), 2 * least, target) or 0) >= least:
            return text
    return new_text(form)


def _random_number() -> int:
    return 10**11 + secrets.randbelow(8 * 10**11)


async def _first_nonce(text: str, stop: int, target: Target) -> int | None:
    return await _first_valid_nonce_in(race(text.strip()), range(stop), target)


async def _first_valid_nonce_in(puzzle: Puzzle, nonces: range, target: Target) -> int | None:
    size = min(target.work, BATCH_MAX)
    for start in range(0, len(nonces), size):
        await asyncio.sleep(0)
        digests = puzzle.digests(batch := nonces[start : start + size])
        if target.admits(puzzle.rank(min(digests))):
            return batch[[*map(target.admits, puzzle.ranks(digests))].index(True)]
    return None
