"""A download that continues with `locator_after` ends, and fetches few known blocks."""

import pytest

from nonsuch.chain.sync import locator_after
from nonsuch.chain.tree import LOCATOR_MAX, BlockTree
from tests.chain.test_tree import ROOT, Toy

BATCH = 256


def tree_with(common, own, name):
    tree, parent = BlockTree(ROOT, lambda *_: None), ROOT
    for height in range(common + own):
        block_id = b"%b %d" % (name if height >= common else b"common", height)
        tree.connect(Toy(block_id, parent, 1))
        parent = block_id
    return tree


@pytest.mark.parametrize(
    ("common", "depth"), [(0, 0), (0, 600), (1, 4100), (1000, 10_000), (20_000, 8200), (9000, 3)]
)
def test_a_fork_of_any_depth_takes_few_more_batches_than_its_blocks(common, depth):
    ours, theirs = tree_with(common, depth, b"ours"), tree_with(common, depth + 1, b"theirs")
    last, batches = None, 0
    while ours.height < theirs.height and batches < 200:
        locator = locator_after(ours, last)
        assert len(locator) <= LOCATOR_MAX
        for block in theirs.after(locator, BATCH):
            ours.connect(block)
            last = block.id
        batches += 1
    assert ours.tip.block == theirs.tip.block
    assert batches <= depth // BATCH + 1 + (depth // BATCH).bit_length()
