"""Why proofs of the original rule are invalid: the usual mistakes with its formula.

A proof has only 8 bits of work, so one number in 256 is valid with any mistake. Two proofs are
evidence enough. One is not, unless it is the very number that a miner with the mistake finds first.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterable, Iterator

from nonsuch.networks.peer.original import proves
from nonsuch.work.miner_mistakes import Attempt, Mistake, mistake_in_work
from nonsuch.work.presets import PEER_TARGET, peer

PROOFS_EXAMINED_MAX = 8
"""Proofs of a chain that are examined, each with some 20 hashes."""

SEARCHED_MAX = 2048
"""Numbers that are tried with one mistake. They hold eight proofs on average."""

_RULE = "The task hashes the decimal digits of newProof**2 - previousProof**2."


def _formula_mistake(text: str) -> Mistake:
    return Mistake(f"{text} is hashed", _RULE)


FORMULAS: dict[Mistake, Callable[[int, int], object]] = {
    _formula_mistake("newProof - previousProof"): lambda old, new: new - old,
    _formula_mistake("newProof**2 + previousProof**2"): lambda old, new: new**2 + old**2,
    _formula_mistake("previousProof**2 - newProof**2"): lambda old, new: old**2 - new**2,
    _formula_mistake("(newProof - previousProof)**2"): lambda old, new: (new - old) ** 2,
    _formula_mistake("previousProof followed by newProof"): lambda old, new: f"{old}{new}",
    Mistake("^ stands for **", "In Python, ^ is not a power."): lambda old, new: new ^ 2 - old ^ 2,
    Mistake("the number is hashed in quotes, as json.dumps writes a text", _RULE): (
        lambda old, new: f'"{new**2 - old**2}"'
    ),
    Mistake("the number before the proof is hashed", "Send the number that you have hashed."): (
        lambda old, new: (new - 1) ** 2 - old**2
    ),
}
"""What a program hashes with each mistake, from the previous proof and the new one."""


def proofs_with(mistake: Mistake, previous: int, last: int = SEARCHED_MAX) -> Iterator[int]:
    """The numbers up to `last` that are proofs with one of the `FORMULAS`, in ascending order."""
    puzzle, formula = peer(previous), FORMULAS[mistake]
    for proof in range(1, min(last, SEARCHED_MAX) + 1):
        digest = hashlib.sha256(str(formula(previous, proof)).encode()).digest()
        if PEER_TARGET.admits(puzzle.rank(digest)):
            yield proof


def explain_proofs(pairs: Iterable[tuple[int, int]]) -> str:
    """Sentences that name the mistake in pairs of previous proof and proof; empty if none is sure.

    Valid pairs say nothing, and neither does a proof that only repeats the previous one.
    """
    last = list(dict.fromkeys(pairs))[-PROOFS_EXAMINED_MAX:]
    invalid = [(old, new) for old, new in last if old != new and not proves(old, new)]
    if len(invalid) == 1:
        return _explain_single_proof(*invalid[0])
    mistake = mistake_in_work([_formula_variants(*pair) for pair in invalid], PEER_TARGET)
    return f"The proofs are valid only {mistake}" if mistake else ""


def _formula_variants(previous: int, proof: int) -> Attempt:
    variants = {
        mistake: str(formula(previous, proof)).encode() for mistake, formula in FORMULAS.items()
    }
    return Attempt(peer(previous), proof, {}, "the number", variants)


def _explain_single_proof(previous: int, proof: int) -> str:
    digests, puzzle = _formula_variants(previous, proof).digests(), peer(previous)
    fitting = [
        mistake
        for mistake in FORMULAS
        if mistake in digests and PEER_TARGET.admits(puzzle.rank(digests[mistake]))
        if next(proofs_with(mistake, previous, proof), None) == proof
    ]
    if len(fitting) != 1:
        return ""
    return f"A miner finds exactly {proof} after {previous} {fitting[0]}"
