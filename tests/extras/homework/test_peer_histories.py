"""The histories of the role `peer`: what they contain, their rule, and what only they find."""

import asyncio
from dataclasses import replace
from hashlib import sha256
from itertools import pairwise

import pytest

from nonsuch.checking import Wrong, histories
from nonsuch.extras.homework.peer import block_rules, history_player
from nonsuch.extras.homework.peer.answer_parser import RawBlock, RawChain, new_content
from nonsuch.extras.homework.peer.forgeries import Fault, forged
from nonsuch.extras.homework.peer.histories import (
    BRANCH_BLOCKS,
    FAULTS,
    FORMS,
    Offers,
    Proof,
    Sends,
    SendsTwins,
    Shows,
    StartsLate,
    Stops,
    Tries,
    possible,
)
from nonsuch.extras.homework.peer.model import ChainModel
from nonsuch.extras.homework.peer.steps import HISTORIES, PeerRole
from nonsuch.extras.homework.runner import CheckOrder, check
from nonsuch.networks.peer.original import next_proof, proves
from tests.extras.homework.checks import CROWD, assert_named, python, told

of_seed = PeerRole.histories.histories.of_seed


def test_the_usual_seeds_have_each_kind_of_event():
    events = [event for seed in range(1, HISTORIES + 1) for event in of_seed(seed)]
    assert set(map(type, events)) == {Shows, Stops, StartsLate, Sends, Tries, SendsTwins, Offers}
    assert {event.form for event in events if isinstance(event, Tries)} == set(FORMS)
    assert {event.proof for event in events if isinstance(event, Offers)} == set(Proof)
    assert {Stops("B"), Stops("C")} <= set(events)
    false = [event for event in events if isinstance(event, Shows) and event.fault]
    for fault in FAULTS:
        places = {(e.neighbour, e.number == e.length) for e in false if e.fault is fault}
        assert len({name for name, _ in places}) > 1
        assert not all(is_last for _, is_last in places)
    assert {event.entry for event in false if event.fault is Fault.SENDER} >= {0, 4}
    assert any(event.number == 2 < event.length for event in false)
    both_valid = {
        longer.neighbour
        for longer, other in pairwise(events)
        if isinstance(longer, Shows) and isinstance(other, Shows)
        if not (longer.fault or other.fault) and longer.length == other.length + 1
    }
    assert both_valid >= {"B", "C"}
    assert any(isinstance(e, Shows) and e.neighbour == "D" and not e.fault for e in events)


def test_no_transaction_depends_on_how_a_peer_decodes_or_counts_other_alphabets():
    assert all(f"{form.sender}{form.content_with('a')}".isascii() for form in FORMS)


def test_any_seed_shows_only_blocks_that_exist():
    for seed in range(200):
        for event in of_seed(seed):
            if isinstance(event, Shows):
                assert 1 <= event.length <= BRANCH_BLOCKS
                assert not event.fault or 2 <= event.number <= event.length


def test_only_one_neighbour_is_stopped_at_a_time():
    start = Sends(1, 1)
    assert possible([Stops("B"), start, Stops("C"), Stops("B")]) == [start, Stops("C")]


def grown(chain, *words):
    """The chain with one more block, of these words or five new ones."""
    parent = chain.blocks[-1]
    texts = [f"tx|abcd1234|{word}" for word in words or [new_content() for _ in range(5)]]
    link, proof = parent["currentHash"], next_proof(parent.proof)
    digest = sha256(f"{link}{''.join(texts)}{proof}".encode()).hexdigest()
    fields = {"transaction": texts, "proof": proof, "previousHash": link, "currentHash": digest}
    return RawChain((*chain.blocks, RawBlock({"index": parent["index"] + 1, **fields})))


GENESIS = RawChain(
    (RawBlock({"index": 1, "proof": 100, "previousHash": "", "currentHash": "0" * 64}),)
)
TWO = grown(GENESIS)
FOUR = grown(grown(TWO))
FORK = grown(grown(grown(GENESIS)))


def with_tip(chain, **fields):
    return RawChain((*chain.blocks[:-1], chain.blocks[-1].changed(**fields)))


@pytest.mark.parametrize("fault", FAULTS)
def test_a_forgery_has_one_false_block_and_valid_children(fault):
    chain, false, _ = forged(FOUR, fault, 2, 0)
    assert chain.blocks[1] == false != FOUR.blocks[1]
    for parent, block in pairwise(chain.blocks[1:]):
        assert proves(parent.proof, block.proof)
        assert block_rules.is_linked(parent, block)
        assert block_rules.is_hashed(block)


@pytest.mark.parametrize(
    ("chain", "words"),
    [
        (GENESIS, "by one of 1"),
        (grown(GENESIS), "no neighbour has shown these blocks"),
        (RawChain((*TWO.blocks, *FORK.blocks[2:])), "as its `previousHash`"),
        (grown(TWO, *FORK.blocks[1].contents[:4]), "has 4 transactions"),
        (grown(TWO, *TWO.blocks[1].contents), "more than once"),
        (with_tip(grown(TWO), index=2), "the `index` 2 again"),
        (with_tip(grown(TWO), proof=5), "with the old proof"),
    ],
)
def test_the_rule_refuses_a_chain(chain, words):
    model = ChainModel(FOUR)
    model.see(TWO)
    model.offered(FORK)
    with pytest.raises(Wrong, match=words):
        model.see(chain)
    model.see(FORK)


def test_a_transaction_waits_until_it_was_in_a_chain_that_the_peer_could_take():
    model, word = ChainModel(FOUR), FORK.blocks[-1].contents[0]
    model.see(TWO)
    model.accepted(word, f"tx|abcd1234|{word}")
    model.offered(FORK, forged(FORK, Fault.LINK))
    assert list(model.waiting) == [word]
    model.offered(FORK)
    assert not model.waiting


def test_a_peer_that_may_have_five_transactions_may_lose_them_with_its_next_block():
    model = ChainModel(FOUR)
    model.see(FOUR)
    model.offered(FORK)  # A tie: the peer may keep its chain, and the first two transactions.
    for word in [*FORK.blocks[-1].contents[:2], new_content(), new_content(), new_content()]:
        model.accepted(word, f"tx|abcd1234|{word}")
    assert model.waiting.total() == 3
    model.offered(grown(FOUR))
    assert not model.waiting


MISTAKES = {
    "last-two": ([Shows("B", "X", 5, Fault.ONE_ZERO, 3)], "Do you check only the last one?"),
    "new-only": ([Sends(1, 10), Shows("C", "X", 4, Fault.LINK, 2)], "whose `previousHash`"),
    "appends": ([Sends(1, 5), Shows("B", "X", 3)], "block 3 does not have the hash"),
    "clears-pool": ([Sends(1, 2), Shows("B", "X", 2)], "do not get into a block"),
    "last-spent": ([Sends(1, 2, "X", 2), Shows("B", "X", 3), Sends(1, 5)], "more than once"),
    "forgets-neighbour": ([Sends(1, 1), Stops("B"), Shows("B", "X", 2)], "no more heartbeats"),
}


def played(habits, history):
    only = replace(PeerRole.histories.histories, draws=(lambda _: history,), count=1)

    class Fixed(PeerRole):
        histories = replace(PeerRole.histories, needs=(PeerRole.speaks,), histories=only)

    command = python("peer.py", f"quick,{habits}")
    return check(CheckOrder("peer", Fixed, command, only=("histories",), patience=0.2))


@CROWD
@pytest.mark.timeout(300)
async def test_a_short_history_finds_each_mistake(monkeypatch):
    monkeypatch.setattr(histories, "SHRINK_SECONDS", 0)
    monkeypatch.setattr(histories, "REPLAYS_MAX", 0)
    monkeypatch.setattr(history_player, "BRANCH_BLOCKS", 5)
    reports = await asyncio.gather(*(played(name, case[0]) for name, case in MISTAKES.items()))
    found = {name: ("wrong", "histories", words) for name, (_, words) in MISTAKES.items()}
    assert_named(dict(zip(MISTAKES, reports, strict=True)), found)


@pytest.mark.timeout(300)
async def test_a_peer_with_unusual_habits_passes_a_whole_history():
    report = await played("pickle,datetime,returns,valid-part,ties,refuses-sixth", of_seed(5))
    assert report.points == report.points_max == 5, told(report)
