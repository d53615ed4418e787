"""Where a download of missing blocks continues.

A node that lacks blocks sends a peer a *locator*: ids of blocks that it has, highest first. The
peer answers with a batch of the blocks that follow the first one that it knows. A long branch takes
many batches, and it is not the best chain before the last of them. So the locator of the best chain
alone would ask for the first batch again and again: the next one must name the last block received.

A locator's steps double, so a batch may begin far below the fork, with blocks that the node has.
The next locator then also has doubling steps upwards from that batch. Each further batch skips at
least half of the known blocks that are left.
"""

from __future__ import annotations

from nonsuch.chain.block import Block
from nonsuch.chain.tree import LOCATOR_MAX, BlockTree, Entry

SKIPPED_BLOCKS_MIN = 256
"""The first step upwards. Fewer blocks come in one batch anyway."""


def locator_after[B: Block](tree: BlockTree[B], last: bytes | None) -> list[bytes]:
    """The locator that continues a download whose latest batch has ended with the block `last`.

    It has `LOCATOR_MAX` ids at most. Without such a block in the tree, it is the tree's own.
    """
    entry = None if last is None else tree.entry(last)
    if entry is None:
        return tree.locator()
    if not tree.on_best(entry):
        ids = dict.fromkeys((_end_of_branch(entry).block.id, entry.block.id))
        return [*ids, *tree.locator(LOCATOR_MAX - 2)]
    heights = {known.height for known in map(tree.entry, tree.locator()) if known}
    step = SKIPPED_BLOCKS_MIN
    while entry.height + step < tree.height:
        heights.add(entry.height + step)
        step *= 2
    above = sorted(height for height in heights if height > entry.height)[: LOCATOR_MAX - 1]
    below = [height for height in heights if height < entry.height]
    chosen = sorted([*above, entry.height, *below], reverse=True)[:LOCATOR_MAX]
    return [tree.best(height).block.id for height in chosen]


def _end_of_branch[B: Block](entry: Entry[B]) -> Entry[B]:
    """A download before a restart, or from another peer, may have got further on this branch."""
    while entry.children:
        entry = max(entry.children, key=lambda child: bool(child.children))
    return entry
