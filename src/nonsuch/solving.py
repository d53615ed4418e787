"""`nonsuch.solve` and `nonsuch.solve_async`: the command `nonsuch solve` for Python programs."""

from __future__ import annotations

from collections.abc import Callable

from nonsuch.search.asking import read_question
from nonsuch.search.progress import Progress
from nonsuch.search.searcher import run_search
from nonsuch.work.hashes import OwnFunction
from nonsuch.work.puzzle import Proof, Puzzle


def solve(
    subject: Puzzle | bytes | str,
    upto: int,
    *,
    preset: str = "plain",
    hash: str | OwnFunction | None = None,  # noqa: A002  # as in `Puzzle`
    threads: int | None = None,
    progress: Callable[[Progress], None] | bool | None = None,
) -> Proof:
    """The nonce up to `upto`, inclusive, whose hash is the lowest; on a tie the smallest nonce.

    `subject` is a message, or a `Puzzle` for anything that no preset describes. `hash` replaces
    its function: a name such as "sha1" or "scrypt:n=1024", or a function from bytes to bytes.
    `threads` defaults to the processors this process may use; `progress=True` shows a bar, and a
    function is called some ten times a second.

    Raises `LocalError` if `upto` is negative or does not fit the puzzle's nonce field.
    """
    question = read_question(subject, upto=upto, preset=preset, hash=hash)
    asked = question.puzzle, question.nonces, question.goal
    proof = run_search(*asked, threads=threads, progress=progress).proof
    assert proof is not None, "a range that is not empty has a lowest hash"
    return proof


async def solve_async(
    subject: Puzzle | bytes | str,
    upto: int,
    *,
    preset: str = "plain",
    hash: str | OwnFunction | None = None,  # noqa: A002  # as in `Puzzle`
    threads: int | None = None,
    progress: Callable[[Progress], None] | bool | None = None,
) -> Proof:
    """`nonsuch.solve`, awaited: the nonce up to `upto` whose hash is the lowest."""
    from nonsuch.live.solving import search_async

    question = read_question(subject, upto=upto, preset=preset, hash=hash)
    asked = question.puzzle, question.nonces, question.goal
    proof = (await search_async(*asked, threads=threads, progress=progress)).proof
    assert proof is not None, "a non-empty range has a lowest hash"
    return proof
