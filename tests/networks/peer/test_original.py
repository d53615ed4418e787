"""The original rule: the proofs that everybody finds, and the hashes that nobody can check."""

from __future__ import annotations

import json
from hashlib import sha256
from itertools import pairwise
from pathlib import Path
from typing import TypedDict

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from nonsuch.errors import LocalError
from nonsuch.networks.peer import original
from nonsuch.networks.peer.dialects.messages import NUMBER_MAX, Block
from nonsuch.networks.peer.dialects.pickle import PICKLE
from nonsuch.networks.peer.dialects.text import TEXT
from nonsuch.networks.peer.original import (
    WrongLink,
    check_block,
    current_hash,
    follows,
    genesis,
    is_genesis,
    is_transaction,
    next_proof,
    proves,
    standing,
    whole_hash,
)
from nonsuch.search.shortcuts import first
from nonsuch.work.presets import PRESETS, peer

DATA = Path(__file__).parents[2] / "data"

NOW = "2023-05-01 10:00:00.000000"


class HashRow(TypedDict):
    previous: str
    entries: list[tuple[str, str]]
    proof: int
    hash: str


class HashTable(TypedDict):
    about: str
    hashes: list[HashRow]


class ProofTable(TypedDict):
    about: str
    proofs: list[int]


HASHES: HashTable = json.loads((DATA / "peer.json").read_text(encoding="utf-8"))
PROOFS: ProofTable = json.loads((DATA / "vectors" / "peer.json").read_text(encoding="utf-8"))


def block_after(parent: Block, proof: int) -> Block:
    hash_of_it = current_hash(parent.current_hash, (), proof)
    return Block(parent.index + 1, NOW, (), proof, parent.current_hash, hash_of_it)


def test_the_proofs_run_in_a_circle() -> None:
    proof = 100
    for expected in PROOFS["proofs"]:
        assert proves(proof, expected)
        proof = next_proof(proof)
        assert proof == expected
    assert proof == 100


def test_a_search_of_the_puzzle_finds_the_same() -> None:
    target = PRESETS["peer"].target
    assert target is not None
    found = first(peer(100), target(b""), start=1, stop=1000, threads=1)
    assert found is not None
    assert found.nonce == next_proof(100) == 5


@given(st.integers(0, NUMBER_MAX))
def test_every_proof_has_a_next_one_and_none_is_smaller(previous: int) -> None:
    found = next_proof(previous)
    assert [proof for proof in range(found + 1) if proves(previous, proof)] == [found]


@given(st.integers(0, NUMBER_MAX), st.integers())
def test_any_number_proves_or_does_not(previous: int, proof: int) -> None:
    if proves(previous, proof):
        assert 1 <= proof <= NUMBER_MAX


def test_zero_is_no_proof_although_its_square_is() -> None:
    """The network counts from 1; where 0 would do, it is passed over."""
    previous = next(number for number in range(1000) if _begins_with_zeros(peer(number).digest(0)))
    assert not proves(previous, 0)
    assert next_proof(previous) > 0


def test_proofs_begin_at_one_and_end_below_two_to_the_64th():
    for proof, is_valid in ((1, True), (2**64 - 1, True), (2**64, False)):
        digests = (sha256(b"%d" % (proof**2 - number**2)).digest() for number in range(10_000))
        previous = next(number for number, digest in enumerate(digests) if digest[0] == 0)
        assert proves(previous, proof) == is_valid
        assert (next_proof(previous) == 1) == (proof == 1)


def test_the_search_for_a_proof_has_a_limit(monkeypatch):
    monkeypatch.setattr(original, "PROOFS_MAX", 5)
    with pytest.raises(LocalError, match=r"^no proof below 5 follows 100$"):
        next_proof(100)


def _begins_with_zeros(digest: bytes) -> bool:
    return digest[0] == 0


@pytest.mark.parametrize("row", HASHES["hashes"], ids=lambda row: row["hash"][:8])
def test_a_hash_is_that_of_texts_run_together(row: HashRow) -> None:
    entries = [(text, when) for text, when in row["entries"]]
    assert current_hash(row["previous"], entries, row["proof"]) == row["hash"]


def test_a_hash_does_not_know_where_one_text_ends() -> None:
    assert current_hash("a", ["b", "c"], 12) == current_hash("ab", ["c1"], 2)


def test_a_chain_begins_as_its_dialect_says() -> None:
    pickled, bare = genesis(PICKLE, NOW), genesis(TEXT, NOW)
    for block in (pickled, bare):
        assert (block.index, block.timestamp, block.transactions, block.proof) == (1, NOW, (), 100)
    assert [pickled.current_hash, bare.current_hash] == [row["hash"] for row in HASHES["hashes"]][
        :2
    ]
    assert (pickled.previous_hash[:9], bare.previous_hash) == ("The Times", "genesis")
    with pytest.raises(LocalError, match="unknown dialect 'objects'; use pickle or text"):
        genesis("objects", NOW)


def test_a_block_follows_by_index_hash_and_proof() -> None:
    parent = genesis(PICKLE, NOW)
    block = block_after(parent, 5)
    assert follows(parent, block)
    assert follows(block, block_after(block, 33))
    for wrong in (
        msgspec.structs.replace(block, index=3),
        msgspec.structs.replace(block, index=1),
        msgspec.structs.replace(block, proof=6),
        msgspec.structs.replace(block, proof=0),
        msgspec.structs.replace(block, previous_hash="0" * 64),
    ):
        assert not follows(parent, wrong)


def test_a_genesis_is_known_by_its_index_its_proof_and_no_transactions():
    block = Block(1, NOW, (), 100, "any", "")
    assert is_genesis(block)
    for changes in ({"index": 2}, {"proof": 5}, {"transactions": ("tx|abcd1234|x",)}):
        assert not is_genesis(msgspec.structs.replace(block, **changes))


def test_a_parent_may_be_named_by_its_whole_hash_but_not_by_an_empty_one():
    parent = Block(1, "now", (), 100, "genesis", "")
    whole = sha256(
        b'{"currentHash": null, "index": 1, "previousHash": "genesis", "proof": 100,'
        b' "timestamp": "now", "transaction": []}'
    )
    assert follows(parent, Block(2, NOW, (), 5, whole.hexdigest(), ""))
    assert not follows(parent, Block(2, NOW, (), 5, "", ""))
    parent = genesis(PICKLE, NOW)
    assert follows(parent, Block(2, NOW, (), 5, whole_hash(parent), ""))


def test_each_dialect_says_what_is_wrong_with_a_block():
    parent, texts, times = genesis(PICKLE, NOW), ("tx|abcd1234|x",) * 5, tuple("12345")
    digest = current_hash(parent.current_hash, zip(texts, times, strict=True), 5)
    block = Block(2, NOW, texts, 5, parent.current_hash, digest)

    def fault(dialect, **changes):
        try:
            return check_block(parent, msgspec.structs.replace(block, **changes), dialect)
        except WrongLink as error:
            return str(error)

    no_transaction = "a block contains a text that is not a transaction"
    for dialect in (PICKLE, TEXT):
        assert fault(dialect, times=times) is fault(dialect, current_hash="without times") is None
        assert fault(dialect, times=tuple("12346")) == "block 2 does not match its own hash"
        assert fault(dialect, proof=6) == "block 2 does not follow block 1"
        assert fault(dialect, transactions=texts[1:]) == "a block needs 5 transactions, not 4"
        for wrong in (("hello", *texts[1:]), (*texts[1:], "hello")):
            assert fault(dialect, transactions=wrong) == no_transaction
    for loose, why in (
        ((*texts, texts[0]), "a block needs 5 transactions, not 6"),
        ((*texts[1:], "tx|A1|two|\nlines"), no_transaction),
    ):
        assert [fault(dialect, transactions=loose) for dialect in (PICKLE, TEXT)] == [why, None]
    with pytest.raises(ValueError, match="longer"):
        fault(PICKLE, times=(*times, "6"))


def test_another_request_or_a_text_without_a_sender_is_no_transaction_in_any_dialect():
    for text in ("pb", "tx||x", "tx|a b|x", "tx|abcd1234", "a tx|abcd1234|x"):
        assert is_transaction(text, PICKLE) is is_transaction(text, TEXT) is False


def test_the_longest_chain_wins_then_the_earliest_last_block_then_its_smallest_hash():
    def chain(length, timestamp, digest):
        return [*[genesis(TEXT, NOW)] * (length - 1), Block(length, timestamp, (), 5, "", digest)]

    best_first = [chain(4, "3", "d"), chain(3, "1", "c"), chain(3, "2", "a"), chain(3, "2", "b")]
    for better, worse in pairwise(best_first):
        assert standing(better) < standing(worse)


def test_anyone_can_write_any_history() -> None:
    """Two chains of the same proofs, whatever they say: nothing had to be searched again."""
    ours = theirs = genesis(PICKLE, NOW)
    for proof in PROOFS["proofs"]:
        parents = ours, theirs
        ours = block_after(ours, proof)
        honest = block_after(theirs, proof)
        theirs = msgspec.structs.replace(honest, transactions=("tx|evil0001|mine",) * 5)
        assert follows(parents[0], ours)
        assert follows(parents[1], theirs)
