"""Peers with coins on their real wire: long blocks, cheap branches, and other rules and clocks."""

from __future__ import annotations

import msgspec
import pytest

from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.server import sync
from nonsuch.node import LOCAL, Clock, Disconnected, Received, Send
from tests.networks.peer.coins import (
    ALICE,
    BOB,
    CAROL,
    FUNDED,
    Chain,
    Desk,
    pay,
    settings,
    verified_balances,
)
from tests.networks.peer.pair import UNIX, Net


def pair(ours, theirs, **changed):
    """A calls B. A peer does not validate the accounts of its own journal, so B may be a cheat."""
    net = Net()
    peer = net.add("A", settings(name="A", neighbours=("B",)), *ours.records)
    net.add("B", settings(name="B", **changed), *theirs.records)
    net.connect("A", "B")
    return net, peer


def sent(net, name, kind):
    sends = (effect for effect in net.machines[name].effects if isinstance(effect, Send))
    return [send.message for send in sends if isinstance(send.message, kind)]


def boast(name, send):
    if name == "B" and isinstance(send.message, messages.Heartbeat):
        return [Send(send.peer, msgspec.structs.replace(send.message, work=b"\xff" * 9))]
    return [] if isinstance(send.message, messages.Heartbeat) else [send]


@pytest.mark.slow
def test_full_blocks_pass_the_wire_one_by_one():
    chain = FUNDED
    for first in range(0, 3 * 1562, 1562):
        chain = chain.mine(*(pay(ALICE, ALICE, 1, first + at) for at in range(1562))).grow(30)
    net, peer = pair(Chain(), chain)
    net.settle()
    assert (peer.ledger.tip.block.id, peer.counts["errors"]) == (chain.tip.id, 0)
    net.happens("A", Received(LOCAL, messages.AskChain(0, 64)))
    assert len(sent(net, "A", messages.Chain)[0].blocks) == 33


def test_a_deep_fork_heals_with_short_answers(monkeypatch):
    monkeypatch.setattr(messages, "HEADERS_MAX", 10)
    monkeypatch.setattr(messages, "BLOCKS_BYTES_MAX", 1000)
    theirs = FUNDED.mine(pay(ALICE, CAROL, 5)).grow(100)
    net, peer = pair(FUNDED.mine(pay(ALICE, BOB, 5)).grow(80), theirs)
    net.settle()
    net.check()
    assert (peer.ledger.tip.block.id, peer.counts["errors"]) == (theirs.tip.id, 0)
    assert sum(len(answer.blocks) for answer in sent(net, "B", messages.Blocks)) == 101
    assert peer.ledger.rule.mempool.accounts.balances == verified_balances(peer.ledger)


@pytest.mark.parametrize(
    ("plan_max", "length", "rounds"), [(1000, 55, 6), (1000, 49, 6), (19, 55, 2)]
)
def test_a_long_cheap_branch_costs_only_its_headers(monkeypatch, plan_max, length, rounds):
    monkeypatch.setattr(messages, "HEADERS_MAX", 10)
    monkeypatch.setattr(sync, "PLAN_BLOCKS_MAX", plan_max)
    net, peer = pair(FUNDED.grow(40, seconds=0), FUNDED.grow(length))
    net.edit = boast
    net.settle()
    assert len(sent(net, "A", messages.AskHeaders)) == rounds
    assert (sent(net, "A", messages.AskBlocks), peer.counts["errors"]) == ([], 1)


def test_an_announced_block_is_kept_only_near_the_tip():
    net, peer = pair(FUNDED.grow(9), FUNDED.grow(9))
    net.settle()
    rivals = [FUNDED.grow(count).mine(miner=BOB).tip for count in range(4)]
    for block in (*rivals, Chain().grow(2).tip):
        net.happens("A", Received(1, messages.AnnounceBlock(block.form)))
    assert [block.id in peer.ledger.tree for block in rivals] == [False, False, True, True]
    assert (sent(net, "A", messages.AskHeaders), peer.counts["errors"]) == ([], 0)


def test_a_heavier_branch_with_an_invalid_payment_is_downloaded_once():
    ours = FUNDED.mine(pay(ALICE, BOB, 5)).grow(3)
    theirs = FUNDED.mine(pay(ALICE, CAROL, 9)).mine(pay(ALICE, CAROL, 9, 1, signer=CAROL)).grow(9)
    net, peer = pair(ours, theirs)
    for _ in range(3):
        net.settle()
        net.connect("A", "B")
    assert len(sent(net, "A", messages.AskBlocks)) == 1
    assert ["signature" in fact.reason for fact in net.told("A", facts.PeerDropped)] == [True] * 3
    assert peer.ledger.tip.block.id == ours.tip.id
    assert peer.ledger.rule.mempool.accounts.balances == verified_balances(peer.ledger)


def test_a_block_that_is_too_new_is_fetched_later_and_costs_nothing():
    net, peer = pair(FUNDED, FUNDED.mine(timestamp=int(UNIX) + 50))
    net.happens("B", Received(LOCAL, Clock(UNIX + 50)))
    net.waits(19)
    assert peer.ledger.tip.height == 1
    assert "50 s apart" in net.told("A", facts.ClocksDiffer)[0].advice
    net.waits(6)
    assert (peer.ledger.tip.height, peer.counts["errors"]) == (2, 0)


@pytest.mark.parametrize(
    ("changed", "words"),
    [({"coins": False}, "--coins"), ({"block_seconds": 5}, "--block-seconds 5")],
)
def test_a_neighbour_with_other_rules_says_so_even_if_it_starts_later(changed, words):
    net = Net()
    net.add("A", settings(neighbours=("B",)))
    net.add("B", settings(**changed))
    net.happens("A", Disconnected(0, "connection refused", "B"))
    for _ in range(2):
        net.connect("A", "B")
        net.settle()
        refusal = sent(net, "B", messages.Refused)[-1]
        net.connect("A", "B")  # This net loses a last word, so it is delivered here.
        net.happens("A", Received(net.machines["A"].connections, refusal))
    [dropped] = net.told("A", facts.PeerDropped)
    assert words in dropped.reason


def test_a_peer_without_coins_refuses_the_requests_of_wallets():
    desk = Desk(coins=False)
    for request in messages.SubmitPayment, messages.AskAccount, messages.AskPayment:
        assert "has no coins" in desk.ask(request(ALICE.key)).reason
    assert not desk.ask(messages.SubmitTransaction("abcd1234", "\udcff")).accepted
