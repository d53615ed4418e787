"""A block tree as text: one line for each height, with side branches beside the chain.

11  ● ○      14dcef29e39e… alice 00000007   19ca0770cd37… bob 00000003 *
10  ●─╯ ○    0edc4358199a… alice 00000006   096323e8bd95… carol 00000009
 9  ●   ○    15d34b49a82e… carol 00000008   1eb8d922cc70… bob 00000002 *
 8  ●───╯    1e1ae9fdac94… alice 00000005
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import takewhile
from typing import NamedTuple

from rich.text import Text

from nonsuch.chain.tree import BlockTree, Entry, branch
from nonsuch.cli.terminal import printable
from nonsuch.networks.gossip.messages import GossipBlock
from nonsuch.support.text.formatting import plural

COLUMNS_MAX = 6
"""Side branches that are drawn."""

NAME_DIGITS = 12
TEXT_CHARACTERS = 32

_IsOwn = Callable[[GossipBlock], bool]


class _Branch(NamedTuple):
    """A side branch: its blocks by height, and the height at which it leaves the chain."""

    fork: int
    blocks: dict[int, Entry[GossipBlock]]


def draw_tree(tree: BlockTree[GossipBlock], is_own: _IsOwn, rows: int) -> Text:
    """Draw the last `rows` heights, newest first. Own blocks have a star, the tip is bold."""
    tip = tree.tip
    if tip is None:
        return Text("no block yet: waiting for the genesis block", style="dim")
    lowest = max(tree.lowest, tip.height - rows + 1)
    columns = _side_branches(tree, lowest)
    highest = max([tip.height, *(max(column.blocks) for column in columns)])
    text = Text()
    for height in range(highest, max(lowest, highest - rows + 1) - 1, -1):
        chain = tree.best(height) if height <= tip.height else None
        here = [column.blocks[height] for column in columns if height in column.blocks]
        text.append(f"{height:8,}  ", style="dim")
        text.append(_draw_graph_row(columns, height, on_chain=chain is not None))
        for entry in [chain] if chain else here:
            text.append_text(_format_block(entry, is_own, is_tip=entry is tip))
        for entry in here if chain else []:
            text.append("   ")
            text.append_text(_format_block(entry, is_own, is_tip=False))
        text.append("\n")
    text.append(_format_summary(tree), style="dim")
    return text


def _side_branches(tree: BlockTree[GossipBlock], lowest: int) -> list[_Branch]:
    """The latest side branches with a block at a drawn height, newest first."""
    branches: list[_Branch] = []
    for leaf in reversed(tree.leaves()):
        if leaf is tree.tip or leaf.height < lowest or len(branches) == COLUMNS_MAX:
            continue
        side = takewhile(lambda e: e.height >= lowest and not tree.on_best(e), branch(leaf))
        blocks = {entry.height: entry for entry in side}
        branches.append(_Branch(min(blocks) - 1, blocks))
    return branches


def _draw_graph_row(columns: list[_Branch], height: int, *, on_chain: bool) -> str:
    """A horizontal line leads from the chain to the last branch that forks at this height."""
    drawn = "●" if on_chain else " "
    for index, column in enumerate(columns):
        line = "─" if any(later.fork == height for later in columns[index:]) else " "
        cell = "╯" if height == column.fork else line
        drawn += line + ("○" if height in column.blocks else cell)
    return drawn + "  "


def _format_block(entry: Entry[GossipBlock], is_own: _IsOwn, *, is_tip: bool) -> Text:
    block = entry.block
    data = printable(block.text)
    if len(data) > TEXT_CHARACTERS:
        data = data[: TEXT_CHARACTERS - 1] + "…"
    own = is_own(block)
    style = ("green" if own else "cyan") + (" bold" if is_tip else "")
    text = Text(f"{block.id.hex()[:NAME_DIGITS]}… ", style="dim")
    return text.append(data, style=style).append(" *" if own else "", style="green")


def _format_summary(tree: BlockTree[GossipBlock]) -> str:
    side = len(tree) - (tree.height + 1 - tree.lowest)
    blocks, orphans = plural(len(tree), "block"), len(tree.orphans)
    return f"{blocks}, {side:,} stale, {orphans} without a parent"
