"""The random histories of `nonsuch check gossip`, and the rule that judges them."""

import itertools

import pytest

from nonsuch import Target
from nonsuch.checking import histories
from nonsuch.extras.homework.gossip.histories import (
    Arrival,
    Grows,
    Plain,
    Repeats,
)
from nonsuch.extras.homework.gossip.model import ModelTree, ParentFault
from nonsuch.extras.homework.gossip.prepared_blocks import block_of
from nonsuch.extras.homework.gossip.prepared_tree import BRANCHES, chain_of
from nonsuch.extras.homework.gossip.role import GossipMiner
from tests.extras.homework.checks import CROWD, all_checked, assert_named, checked, python

TARGET, EASY = Target(2**235), Target(2**250)
A, B, E, F = map(chain_of, "ABEF")


def tree_of(*blocks, keeps_ties=True):
    return send(ModelTree(keeps_ties=keeps_ties), *blocks)


def send(tree, *blocks):
    for block in blocks:
        tree.sent(block, has_work=TARGET.admits(block.rank))
    return tree


def child(parent):
    return block_of(b"own", parent.id, 0)


def test_each_prepared_block_has_work_except_the_flaws():
    for name, branch in BRANCHES.items():
        flaws = [height for height, b in enumerate(chain_of(name)) if not TARGET.admits(b.rank)]
        assert flaws == ([] if branch.flaw is None else [branch.flaw])
        assert not any(EASY.admits(chain_of(name)[height].rank) for height in flaws)


def test_the_usual_seeds_have_each_kind_of_event():
    step = GossipMiner.histories.histories
    events = [event for seed in range(1, step.count + 1) for event in step.of_seed(seed)]
    grown = [event for event in events if isinstance(event, Grows)]
    assert {*Repeats, Plain.FALSE_START, Plain.SENDER} <= {*events}
    assert events.count(Plain.EXTENDS) >= 3
    assert {event.branch for event in grown} == {*BRANCHES}
    assert {event.order for event in grown} == {*Arrival}
    assert {event.lead > 0 for event in grown if event.branch == "E"} == {True, False}
    for late in (True, False):
        chosen = [e for e in grown if (e.order in (Arrival.BACKWARD, Arrival.MIXED)) is late]
        assert any(event.forged for event in chosen)
        assert any(BRANCHES[event.branch].flaw for event in chosen)


def test_only_the_blocks_before_a_flaw_or_a_gap_are_parents():
    tree = tree_of(*F[:8], B[2])
    faults = [tree.fault(block.id) for block in (F[4], F[5], F[7], B[2])]
    assert faults == [None, ParentFault.NO_WORK, ParentFault.AFTER_NO_WORK, ParentFault.ORPHAN]


def test_a_miner_may_drop_or_keep_orphans_in_any_order():
    for blocks in itertools.permutations(A[1:5]):
        tree = tree_of(A[0], *blocks)
        assert [tree.fault(block.id) for block in A[:5]] == [None] * 5
        assert (tree.tip == A[4].id) == (blocks == A[1:5])


def test_another_genesis_block_is_optional_if_its_chain_is_longer():
    tree = tree_of(*A[:4], *E[:6])
    assert tree.tip == A[3].id
    assert [tree.fault(block.id) for block in (A[3], E[5], E[2])] == [
        None,
        None,
        ParentFault.PASSED,
    ]


def test_a_late_block_on_an_old_tip_is_right_but_not_one_on_a_late_short_branch():
    tree = tree_of(*A[:6])
    assert tree.found(child(A[5])) is None
    assert tree.found(child(A[1])) is None
    assert send(tree, *B[:3]).found(child(B[2])) is ParentFault.SHORTER


def test_a_tie_counts_only_in_the_homework_and_against_a_chain_that_the_miner_had():
    for keeps_ties, is_settled in itertools.product((True, False), repeat=2):
        tree = tree_of(*A[:4], keeps_ties=keeps_ties)
        tree.found(child(A[3]))
        if is_settled:
            tree.settle()
        fault = send(tree, *B[:5]).found(child(B[4]))
        assert fault is (ParentFault.TIE if keeps_ties and is_settled else None)


@CROWD
@pytest.mark.timeout(300)
async def test_histories_find_what_the_fixed_steps_miss(monkeypatch):
    monkeypatch.setattr(histories, "SHRINK_SECONDS", 0)
    expected = {
        "trusts-forks": ("wrong", "histories", "descends from a block without proof of work"),
        "fears-own": ("wrong", "histories", "shorter branch"),
    }
    commands = {habit: python("gossip.py", habit, "{target}") for habit in expected}
    assert_named(await all_checked("gossip", commands, target=EASY, only=("histories",)), expected)


async def test_a_miner_of_com_402_may_stall_and_take_any_equal_branch():
    command = python("gossip.py", "stops,ties,forgets", str(EASY.value))
    report = await checked("gossip", command, target=EASY, patience=0.3, only=("histories",))
    assert_named({0: report}, {0: None})
