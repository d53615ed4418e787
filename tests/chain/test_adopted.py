"""A branch whose beginning is missing is accepted without it, and gets it when it comes."""

from __future__ import annotations

import random
from collections.abc import Iterable

import pytest

from nonsuch.chain.tree import (
    SIBLINGS_MAX,
    BlockTree,
    Change,
    Extended,
    Joined,
    Orphaned,
    Reorged,
    SideBranch,
)
from nonsuch.errors import LocalError
from tests.chain.test_tree import ROOMY, ROOT, Toy, Tree, best_of, chain


def tree_of(*blocks: Toy) -> Tree:
    tree: Tree = BlockTree(ROOT, lambda _block, _parent: None, orphans=ROOMY)
    for block in blocks:
        tree.connect(block)
    return tree


def replay(ledger: list[Toy], changes: Iterable[Change[Toy]]) -> None:
    """Undo and do what the changes say, each time at the end of the ledger."""
    for change in changes:
        if isinstance(change, Extended):
            ledger.append(change.block)
        elif isinstance(change, Reorged):
            for block in change.disconnected:
                assert ledger.pop() is block
            assert (change.fork.block if change.fork else None) == (ledger[-1] if ledger else None)
            ledger.extend(change.connected)


def test_a_branch_without_its_beginning_counts_with_its_own_work() -> None:
    whole = chain("a", 10)
    tree = tree_of(*whole[:3])
    ledger = best_of(tree)
    for block in whole[5:]:
        (change,) = tree.connect(block)
        assert isinstance(change, Orphaned)
    changes = tree.adopt(whole[4].id)
    tree.check()
    replay(ledger, changes)
    assert [*map(type, changes)] == [SideBranch] * 3 + [Reorged, Extended]
    assert best_of(tree) == ledger == whole[5:]
    assert not tree.orphans
    assert (tree.lowest, tree.height) == (1, 5)
    assert tree.locator()[-1] == whole[5].id
    assert tree.successors(whole[7].id, 9) == whole[8:]
    (following,) = chain("b", 1, whole[-1])
    assert tree.connect(following) == [Extended(following)]
    tree.check()


def test_the_parts_are_put_together_when_the_rest_comes() -> None:
    whole = chain("a", 10)
    tree = tree_of(*whole[:3])
    for block in whole[5:]:
        tree.connect(block)
    tree.adopt(whole[4].id)
    ledger = best_of(tree)
    assert len(tree.connect(whole[3])) == 1
    first, joined = tree.connect(whole[4])
    tree.check()
    replay(ledger, [first, joined])
    assert isinstance(joined, Joined)
    assert best_of(tree) == ledger == whole
    assert tree.tip is not None
    assert (tree.tip.height, tree.tip.chainwork) == (9, 10)
    assert not tree.adopted


def test_a_branch_with_less_work_wins_only_if_its_beginning_makes_up_for_it() -> None:
    whole = chain("a", 10)
    other = chain("b", 3, whole[-2])
    tree = tree_of(*whole, *other[1:])
    tree.adopt(other[0].id)
    assert best_of(tree) == whole
    tree.connect(other[0])
    tree.check()
    assert best_of(tree) == [*whole[:-1], *other]


@pytest.mark.parametrize("seed", range(30))
def test_in_any_order_the_tree_ends_as_if_nothing_had_been_missing(seed: int) -> None:
    rng = random.Random(seed)
    blocks = chain("a", 4)
    for number in range(30):
        after = rng.choice(blocks)
        blocks += chain(f"{number}-", rng.randint(1, 3), after, rng.randint(1, 3))
    expected = tree_of(*blocks)
    tree = tree_of()
    rng.shuffle(blocks)
    ledger: list[Toy] = []
    for block in blocks:
        replay(ledger, tree.connect(block))
        if tree.orphans and rng.random() < 0.3:
            replay(ledger, tree.adopt(rng.choice(tree.orphans.missing())))
        tree.check()
        assert best_of(tree) == ledger
    assert not tree.adopted
    assert {each.block.id: (each.height, each.chainwork) for each in tree} == {
        each.block.id: (each.height, each.chainwork) for each in expected
    }


def test_a_parent_that_comes_late_keeps_only_as_many_children_as_others() -> None:
    parent, *rest = chain("a", 3)
    tree = tree_of()
    crowd = [chain(f"{number}-", 1, parent)[0] for number in range(2 * SIBLINGS_MAX)]
    for block in crowd[:SIBLINGS_MAX]:
        tree.connect(block)
    tree.adopt(parent.id)
    for block in (*crowd, *rest, parent):
        tree.connect(block)
        tree.check()
    assert best_of(tree) == [parent, *rest]


def test_a_beginning_that_comes_after_its_branch_was_evicted_is_a_side_branch() -> None:
    beginning, top = chain("b", 2)
    ours, (rival,) = chain("a", 5), chain("c", 1)
    tree: Tree = BlockTree(ROOT, lambda _block, _parent: None, orphans=ROOMY, siblings_max=2)
    tree.connect(ours[0])
    tree.connect(top)
    tree.adopt(beginning.id)
    assert top.id in tree
    for block in ours[1:]:
        tree.connect(block)
    lost = tree.entry(top.id)
    assert lost is not None
    with pytest.raises(LocalError, match="the ancestor at height 0 is missing"):
        tree.ancestor(lost, 0)
    tree.connect(rival)
    assert top.id not in tree
    tree.connect(beginning)
    tree.check()
    assert best_of(tree) == ours
    assert {each.block for each in tree.leaves()} == {ours[-1], beginning}
