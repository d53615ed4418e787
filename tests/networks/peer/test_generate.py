"""The request for blocks on demand."""

from __future__ import annotations

import pytest

from nonsuch.networks.peer import messages
from nonsuch.networks.peer.coins import rule
from nonsuch.work.target import Target
from tests.networks.peer.coins import BOB, MINER, Desk, pay

TOKEN, OTHER_TOKEN = bytes(32), b"\1" * 32


def generate(desk, count, token=TOKEN, address="127.0.0.1:5"):
    return desk.core.requests.answer(messages.Generate(count, token), address, may_stop=False)


def test_a_request_that_is_sent_twice_counts_once():
    desk = Desk(retarget="none")
    first = generate(desk, 3)
    assert (generate(desk, 3), desk.ledger.tip.block.id) == (first, first.ids[2])
    assert generate(desk, 3, OTHER_TOKEN) != first
    assert desk.ledger.tip.height == 6


def test_one_request_mines_a_bounded_number_of_blocks_and_bytes(monkeypatch):
    desk = Desk(retarget="none")
    assert len(generate(desk, 2**63).ids) == messages.BLOCKS_MAX
    monkeypatch.setattr(rule, "PAYMENTS_BYTES_MAX", 1000)
    monkeypatch.setattr(messages, "BLOCKS_BYTES_MAX", 2000)
    genesis = desk.ledger.genesis.id
    desk.accepts(*(pay(MINER, BOB, 1, sequence, genesis=genesis) for sequence in range(30)))
    answer = generate(desk, 5, OTHER_TOKEN)
    assert (len(answer.ids), answer.reason) == (2, "")


@pytest.mark.parametrize(
    ("changed", "address", "words"),
    [
        ({"retarget": "wtema"}, "127.0.0.1:5", "need a fixed target"),
        ({"target": Target.from_work(100)}, "127.0.0.1:5", "at most 64 hashes"),
        ({"pay_to": ""}, "127.0.0.1:5", "without --pay-to"),
        ({"coins": False}, "127.0.0.1:5", "needs 5 transactions, and 0 wait"),
        ({}, "10.0.0.1:5", "same machine"),
    ],
)
def test_a_peer_says_why_it_mines_nothing(changed, address, words):
    desk = Desk(**{"retarget": "none"} | changed)
    answer = generate(desk, 1, address=address)
    assert (answer.ids, words in answer.reason, desk.ledger.tip.height) == ((), True, 0)
