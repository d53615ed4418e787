"""A peer in a dialect names the mistake behind a proof that it refuses, and never guesses."""

import hashlib
import itertools

import pytest
from msgspec.structs import replace

from nonsuch.networks.peer import facts
from nonsuch.networks.peer.dialects import proof_mistakes
from nonsuch.networks.peer.dialects.messages import HeartbeatAnswer, Reward, UpdateProof
from nonsuch.support.basics.token_buckets import REPORTS_BURST
from tests.networks.peer.test_dialect_peer import Desk, chain, sent, told


def sha256(value):
    return hashlib.sha256(str(value).encode())


MINERS = {
    "newProof**2 + previousProof**2": lambda old, new: sha256(new**2 + old**2).digest(),
    "^ stands for **": lambda old, new: sha256(new ^ 2 - old ^ 2).digest(),
    "applied twice": lambda old, new: hashlib.sha256(sha256(new**2 - old**2).digest()).digest(),
}


def found(mistake, old):
    return (new for new in itertools.count(1) if MINERS[mistake](old, new)[0] == 0)


def reasons(desk, *offers):
    miner = desk.called()
    effects = [each for proof in offers for each in desk.hears(miner, UpdateProof(proof))]
    assert sent(effects, miner)[-1] == Reward(granted=False)
    return [each.reason for each in told(effects) if isinstance(each, facts.ProofRefused)]


def test_one_proof_is_explained_once_if_it_is_the_smallest():
    first, second = itertools.islice(found("^ stands for **", 100), 2)
    (reason,) = reasons(Desk(), first, first)
    assert reason.startswith(f"A miner finds exactly {first} after 100 if ^ stands for **.")
    assert reasons(Desk(), second) == []


def test_two_proofs_of_one_miner_are_evidence_enough():
    (reason,) = reasons(Desk(), *itertools.islice(found("applied twice", 100), 2))
    assert "valid only if SHA-256 is applied twice" in reason


def test_one_proof_for_each_formula_is_explained_and_no_other():
    named = [number for number in range(1, 1000) if proof_mistakes.explain_proofs([(100, number)])]
    assert len(named) == len(proof_mistakes.FORMULAS)


def test_a_valid_proof_that_comes_late_is_no_mistake():
    desk = Desk()
    assert reasons(desk, 5, 5) == []
    desk.says(*range(5))
    assert reasons(desk, 5) == []


def test_a_flood_of_proofs_is_examined_only_within_the_budget():
    smallest = next(found("^ stands for **", 100))
    assert reasons(Desk(), *range(1000, 1000 + REPORTS_BURST), smallest) == []


@pytest.mark.parametrize("mistake", [*MINERS, None])
def test_a_refused_chain_is_explained_by_its_proofs(mistake):
    blocks = chain(3)
    for at in (1, 2, 3):
        proof = next(found(mistake, blocks[at - 1].proof)) if mistake else 1000 + at
        blocks[at] = replace(blocks[at], proof=proof)
    desk = Desk(neighbours=["a"])
    effects = desk.hears(desk.calls("a"), HeartbeatAnswer((), tuple(blocks), flag=False))
    (reason,) = (each.reason for each in told(effects) if isinstance(each, facts.ChainRefused))
    rule, _, explanation = reason.partition(". The proofs are valid only if ")
    assert rule == "block 2 does not follow block 1"
    assert mistake in explanation if mistake else not explanation
