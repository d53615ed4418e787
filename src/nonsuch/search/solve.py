"""The two questions people ask, in one call each."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from nonsuch.errors import LocalError, shown, whole_number
from nonsuch.search.progress import Progress
from nonsuch.search.searcher import search
from nonsuch.work.goals import First, Goal, Lowest
from nonsuch.work.hashes import OwnFunction
from nonsuch.work.presets import puzzle_of
from nonsuch.work.puzzle import Proof, Puzzle
from nonsuch.work.target import Target


class Question(NamedTuple):
    """What to ask of `search`: its first three arguments."""

    puzzle: Puzzle
    nonces: range
    goal: Goal


def lowest_question(
    subject: Puzzle | bytes | str, upto: int, preset: str, function: str | OwnFunction | None = None
) -> Question:
    """Which nonce in [0, upto] has the lowest hash? Raises `LocalError` as `solve` does."""
    upto = whole_nonce(upto, "upto")
    if upto < 0:
        raise LocalError(f"the upper end of the range is a nonce, 0 or more; {shown(upto)} is not")
    return Question(puzzle_of(subject, preset, None, function), range(upto + 1), Lowest())


def first_question(
    subject: Puzzle | bytes | str,
    target: Target,
    start: int,
    stop: int | None,
    preset: str,
    function: str | OwnFunction | None = None,
) -> Question:
    """Which is the first nonce in [start, stop) that the target admits?"""
    goal = First(target)
    puzzle = puzzle_of(subject, preset, target, function)
    stop = puzzle.nonce.count if stop is None else whole_nonce(stop, "stop")
    return Question(puzzle, range(whole_nonce(start, "start"), stop), goal)


def whole_nonce(value: object, what: str) -> int:
    """An end of a range; `1e6` is one too. Raises `LocalError` for what is not a whole number."""
    if isinstance(value, Target):
        raise LocalError(f"{what} must be a nonce, not a target: write first(message, target)")
    return whole_number(value, what, may_round=True)


def solve(
    subject: Puzzle | bytes | str,
    upto: int,
    *,
    preset: str = "plain",
    hash: str | OwnFunction | None = None,  # noqa: A002  # as in `Puzzle`
    threads: int | None = None,
    progress: Callable[[Progress], None] | bool | None = None,
) -> Proof:
    """The nonce in [0, upto], inclusive, whose hash is the lowest; on a tie the smallest nonce.

    `subject` is a message, or a `Puzzle` for anything that no preset describes. `hash` replaces
    its function: a name such as "sha1" or "scrypt:n=1024", or a function from bytes to bytes.
    `threads` defaults to the processors this process may use; `progress=True` shows a bar, and a
    function is called some ten times a second.

    Raises `LocalError` where `upto` is negative or does not fit the puzzle's nonce field.
    """
    question = lowest_question(subject, upto, preset, hash)
    outcome = search(*question, threads=threads, progress=progress)
    assert outcome.proof is not None, "a range that is not empty has a lowest hash"
    return outcome.proof


def first(
    subject: Puzzle | bytes | str,
    target: Target,
    *,
    start: int = 0,
    stop: int | None = None,
    preset: str = "plain",
    hash: str | OwnFunction | None = None,  # noqa: A002  # as in `Puzzle`
    threads: int | None = None,
    progress: Callable[[Progress], None] | bool | None = None,
) -> Proof | None:
    """The first nonce in [start, stop) whose hash the target admits, or None if no nonce has one.

    It is the first however many threads search. `stop` defaults to the end of the nonce field.
    The bar of `progress=True` fills with the expected work, `target.work`; a search may need more.

    Raises `LocalError` for a range that does not fit the nonce field.
    """
    question = first_question(subject, target, start, stop, preset, hash)
    return search(*question, threads=threads, progress=progress).proof
