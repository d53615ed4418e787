"""The report's class, beside what the report's own program has answered."""

from __future__ import annotations

import json
import pickle
import time
from datetime import datetime
from pathlib import Path

import pytest

from nonsuch.errors import LocalError
from nonsuch.faces.comp3221 import Blockchain
from nonsuch.networks.peer.dialects.plain_blocks import chain_of_text
from nonsuch.networks.peer.original_chain import OriginalChain

PUBLISHED = json.loads(
    (Path(__file__).parents[1] / "data" / "peer_published.json").read_text("utf-8")
)


def test_the_same_transactions_give_the_blocks_of_the_report_s_program() -> None:
    _, theirs, _ = pickle.loads(bytes.fromhex(PUBLISHED["pickle hb"]))
    ours = Blockchain()
    assert all(map(ours.addTransaction, theirs[1]["transaction"]))
    ours.newBlock(ours.nextProof())
    assert ours.pool == []
    for own, other in zip(ours.blockchain, theirs, strict=True):
        assert list(own) == list(other)
        assert own | {"timestamp": other["timestamp"]} == other
        assert ours.currentHash(other) == other["currentHash"]
        assert ours.previousHash(other) == other["previousHash"]
        assert abs(datetime.fromisoformat(own["timestamp"]).timestamp() - time.time()) < 600
    assert ours.currentHash() == theirs[1]["currentHash"]
    assert ours.PreviousHash() == theirs[0]["currentHash"]


def test_a_peer_takes_its_chain_and_the_sixth_transaction_waits() -> None:
    ours = Blockchain()
    for number in range(11):
        ours.addTransaction(f"tx|abcd1234|{number}")
    for proof in (5, 33):
        ours.NewBlock(proof=proof, previousHash=ours.lastBlock()["currentHash"])
    assert ours.pool == ["tx|abcd1234|10"]
    _, joined = OriginalChain("pickle", "").adopt(chain_of_text(str(ours.blockchain)))
    assert [block.proof for block in joined] == [5, 33]


@pytest.mark.parametrize(
    "wrong", ["pb", "tx|abc|x", "tx|abcd1234|a|b", "tx|abcd1234|" + "x" * 71, ("tx", "now"), None]
)
def test_an_invalid_transaction_stays_out_of_the_pool(wrong: object) -> None:
    ours = Blockchain()
    assert (ours.addTransaction(wrong), ours.pool) == (False, [])


def test_what_has_no_json_form_has_no_hash() -> None:
    with pytest.raises(LocalError, match="hash a number, a text"):
        Blockchain().calculateHash(b"bytes")
