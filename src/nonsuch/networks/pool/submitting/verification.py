"""What a client can check of a pool's answer, and what it has to trust."""

from __future__ import annotations

import math
from collections.abc import Sequence
from functools import partial
from itertools import pairwise, tee, zip_longest
from typing import NamedTuple

from nonsuch.errors import WrongAnswer
from nonsuch.networks.pool.client import answer_fault
from nonsuch.networks.pool.settings import hash_seconds
from nonsuch.search.proof_series import Series
from nonsuch.search.searcher import run_search
from nonsuch.support.text.addresses import HostPort
from nonsuch.work.puzzle import Proof, Puzzle
from nonsuch.work.questions import Question
from nonsuch.work.shares import UNSEARCHED_ODDS, expected_lower, expected_shares

OWN_SEARCH_SECONDS = 1.05
"""A client searches a range again if a plain loop would take at most this long: a million fast
hashes, which generated code has in some hundredths of a second."""

SUFFIX_BYTE_SECONDS = 4e-9
"""What each byte after the nonce adds to a hash, with the slower functions of `hashlib`."""

CHANCE_DIGITS_MAX = 99
"""A warning names no smaller chance than 1e-99."""

_TRUSTED = "the pool and its audits, that {}"
_NONE_LEFT_OUT = "no proof is left out"


class AnswerVerdict(NamedTuple):
    """In words: what a client has checked of an answer, what it trusts, and why it doubts that."""

    checked: str = ""
    trusted: str = ""
    warning: str = ""

    def joined(self, later: AnswerVerdict) -> AnswerVerdict:
        """The verdict on several proofs in order: the weaker one counts."""
        if not (self.trusted or later.trusted):
            return self
        trusted = _TRUSTED.format(_NONE_LEFT_OUT)
        return AnswerVerdict("each hash meets the target", trusted, self.warning or later.warning)


def proofs_of(question: Question, nonces: Sequence[int], count: int, pool: HostPort) -> list[Proof]:
    """Hash the nonces of the answer to a job for `count` proofs. Raises `WrongAnswer`."""
    checked, proofs = tee(map(question.puzzle.prove, nonces))
    if fault := answer_fault(question, count, nonces, checked):
        raise WrongAnswer(f"the pool at {pool}: the pool's answer is wrong: {fault}")
    return [*proofs]


def verify_answer(
    question: Question,
    proofs: Sequence[Proof],
    pool: HostPort,
    *,
    count: int = 1,
    may_search: bool = True,
) -> AnswerVerdict:
    """Judge the answer to a job for `count` proofs, whose hashes a client has checked.

    Raises `WrongAnswer` if a search on this machine finds a better nonce.
    """
    nonces = question.needed(proofs[-1] if len(proofs) == count else None)
    if may_search and loop_seconds(question.puzzle, nonces) <= OWN_SEARCH_SECONDS:
        _repeat_search(question._replace(nonces=nonces), proofs, count, pool)
        return AnswerVerdict("a search on this machine gives the same answer")
    doubt = _warning_if_unlikely(question, proofs, nonces)
    if len(proofs) > 1:
        return AnswerVerdict("each hash meets the target", _TRUSTED.format(_NONE_LEFT_OUT), doubt)
    if question.target is not None:
        checked = "the hash meets the target" if proofs else ""
    else:
        side = "high" if question.puzzle.highest else "low"
        checked = "" if doubt else f"the hash is about as {side} as a full search makes likely"
    return AnswerVerdict(checked, _TRUSTED.format(_format_claim(question, proofs, count)), doubt)


def _repeat_search(question: Question, proofs: Sequence[Proof], count: int, pool: HostPort) -> None:
    search = partial(run_search, question.puzzle, threads=1)
    for own, named in zip_longest(Series(question, count).proofs(search), proofs):
        if own is not None and own != named:
            names = "no nonce" if named is None else f"nonce {named.nonce}"
            raise WrongAnswer(
                f"the pool at {pool}: the pool's answer is wrong: it names {names}, but a search on"
                f" this machine finds nonce {own.nonce}; check its miners, or use another pool"
            )


def loop_seconds(puzzle: Puzzle, nonces: range) -> float:
    """How long a plain loop would search these nonces."""
    seconds = hash_seconds(puzzle) + SUFFIX_BYTE_SECONDS * len(puzzle.suffix)
    return seconds * (nonces.stop - nonces.start)


def _format_claim(question: Question, proofs: Sequence[Proof], count: int = 1) -> str:
    if question.target is None:
        return f"this hash is the {question.extreme} of the range"
    if proofs and max(count, len(proofs)) > 1:
        return _NONE_LEFT_OUT
    return f"no {'earlier ' if proofs else ''}nonce of the range meets the target"


def _warning_if_unlikely(question: Question, proofs: Sequence[Proof], nonces: range) -> str:
    """Why a pool's answer is very likely not the best of these nonces; empty if it may well be.

    Hashing one nonce cannot show that the others were searched. But if `better` nonces should beat
    the answer on average, a full search finds none of them with a chance of at most e**-better.
    Between several proofs, the longest gap counts, and each gap is one more try.
    """
    if question.target is not None:
        ends = (nonces.start - 1, *(proof.nonce for proof in proofs), nonces.stop)
        longest = max(later - earlier - 1 for earlier, later in pairwise(ends))
        better = expected_shares(longest, question.target) - math.log(max(1, len(proofs)))
    else:
        better = expected_lower(nonces.stop - nonces.start, proofs[0].rank) if proofs else 0.0
    if math.exp(-better) >= UNSEARCHED_ODDS:
        return ""
    digits = min(int(better / math.log(10)), CHANCE_DIGITS_MAX)
    return (
        f"the chance that {_format_claim(question, proofs)} is below 1e-{digits:02}; the pool has"
        " probably not searched all nonces, so check its miners, or use another pool"
    )
