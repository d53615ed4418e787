"""The picture of a chain: the tree of blocks, which nodes have them, and which node found them.

Each node reports the blocks that it found, the blocks that it accepted from others, and its tip.
These facts come from many processes in any order. So a block may be reported before its parent, a
tip before its block, and the finder of a block last of all.

**The best chain** is the one that most running nodes have. A block is on it if more than half of
all running nodes have it, or a block above it, as their tip. This is computed only before the rows
are read, since tips move much more often.

Only a block that is exactly one higher than its parent is linked to it. So there can be no cycles,
whatever nodes report.
"""

from __future__ import annotations

from collections import Counter

from nonsuch.basics.bounded_dict import BoundedDict
from nonsuch.chain.facts import BlockAccepted, BlockContent, BlockMined, Reorganised, Restored
from nonsuch.text.formatting import plural
from nonsuch.web.observations import Observation
from nonsuch.web.pictures.board import Board, Part
from nonsuch.web.pictures.tree_svg import tree_svg
from nonsuch.web.rows import GONE, Block, BlockTotals, Node, NodeState, Reorg, TravelKind, Weight
from nonsuch.web.tables import Single, Table, whole

BLOCKS_MAX = 2_000
"""Blocks with a row. A screen shows some dozens; one a minute makes 1,440 a day."""

REORGS_MAX = 200

DATA_CHARACTERS_MAX = 500
"""Characters of a block's data to show. Five of the longest transactions have 404."""

HEIGHT_MAX = 2**53
"""Larger heights are ignored."""


class ChainPart(Part):
    """The tables of a chain, from the facts of `nonsuch.chain.facts`."""

    def __init__(self, board: Board) -> None:
        super().__init__(board)
        self._holders = BoundedDict[str, set[str]](BLOCKS_MAX)
        self._first_children = BoundedDict[str, str](BLOCKS_MAX)
        self._tips: dict[str, str] = {}
        self._secretive: frozenset[str] = frozenset()
        self._best_count = 0
        self._have_tips_moved = False
        self._has_best_changed = False
        self.blocks = Table("blocks", Block, BLOCKS_MAX)
        self.reorgs = Table("reorgs", Reorg, REORGS_MAX)
        self.totals = Single("block_totals", BlockTotals())

    def summary(self) -> str:
        """See `Part`."""
        total = self.totals.row
        if not total.blocks:
            return self.no_block()
        tips = Counter(row.tip for row in self._member_rows() if row.tip and row.state not in GONE)
        height = max(row.height for row in self.blocks.rows.values())
        most = max(tips.values(), default=0)
        agree = f"{most} of {plural(tips.total(), 'node')} agree"
        stale = f"{total.stale:,} of {plural(total.blocks, 'block')} stale"
        if height > self._best_height():  # The blocks above the best chain may still join it.
            stale += " or undecided"
        return f"Height {height:,}: {agree}; {stale}."

    def drawn(self, title: str, which: range | str | None) -> str:
        """See `Part`."""
        return tree_svg(title, self.summary(), self.blocks.rows, self._member_rows(), which)

    def _best_height(self) -> int:
        return max((row.height for row in self.blocks.rows.values() if row.best), default=-1)

    def _member_rows(self) -> list[Node]:
        return [row for row in self._board.nodes.rows.values() if row.role != "client"]

    # Facts of nodes.

    def _on_block_mined(self, now: Observation, fact: BlockMined) -> None:
        node = self._board.node(now.node)
        node.mined += fact.height > 0
        row = self._update_block_row(now, fact)
        if row is not None and not row.miner:
            row.miner = now.node
            if row.best and row.height > 0:
                node.kept += 1
                self._has_best_changed = True
        self._move_tip(now, fact.block, fact.height)
        if now.node not in self._secretive:  # Otherwise a sentence calls the block secret.
            text = f"{now.node} found block {fact.height:,}."
            self._board.notify_frequent(now, now.node, text, "blocks were found")

    def _on_block_accepted(self, now: Observation, fact: BlockAccepted) -> None:
        self._update_block_row(now, fact)
        self._animate_arrival(now, fact.peer, "block")
        if fact.best:
            self._move_tip(now, fact.block, fact.height)

    def _on_block_content(self, now: Observation, fact: BlockContent) -> None:
        self._update_block_row(now, fact)

    def _animate_arrival(self, now: Observation, sender: str, kind: TravelKind) -> None:
        if sender:
            self._board.travel(now, sender, now.node, kind)

    def _on_chain_restored(self, now: Observation, fact: Restored) -> None:
        if fact.blocks <= 0 or not fact.tip:
            return
        self._move_tip(now, fact.tip, fact.height)
        blocks = plural(fact.blocks, "block")
        self._board.notify_of(now, f" read {blocks} from disk, up to height {fact.height:,}.")

    def _on_reorganised(self, now: Observation, fact: Reorganised) -> None:
        self._move_tip(now, fact.tip, fact.height)
        reorg = Reorg(now.at, now.node, fact.left, fact.joined, fact.fork_height, fact.height)
        self.reorgs.append(reorg)
        blocks = f"{plural(fact.left, 'block')} removed, {fact.joined:,} added"
        after = f" reorganised to another branch at height {fact.fork_height:,}: {blocks}."
        self._board.notify_of(now, after, "bad", weight=Weight.NOTABLE)

    # Blocks.

    def _update_block_row(
        self, now: Observation, block: BlockMined | BlockAccepted | BlockContent
    ) -> Block | None:
        """A node has this block, and says more about it. Returns its row, or None if too old."""
        row = self._ensure_block_row(now, block.block, block.height)
        if row is not None:
            if not row.parent:
                row.parent = block.parent or self._presumed_parent(now.node, block.height)
                self._mark_if_fork(row)
            is_long = len(block.data) > DATA_CHARACTERS_MAX
            row.data = row.data or block.data[: DATA_CHARACTERS_MAX - is_long] + "…" * is_long
            if isinstance(block.nonce, int):
                row.nonce = whole(block.nonce)
        return row

    def _ensure_block_row(self, now: Observation, name: str, height: int) -> Block | None:
        """A node has this block. Returns its row, or None if the block is too old."""
        if not name or not 0 <= height < HEIGHT_MAX:
            return None
        row = self.blocks.get(name)
        if row is None:
            if self._is_below_kept_blocks(height):
                return None
            row = Block(name, "", height, "", now.at)
            self.blocks.put(name, row)
            self._holders[name] = set()
            self.totals.change().blocks += 1
            self.totals.row.stale += 1
            if self.totals.row.blocks % (BLOCKS_MAX // 2) == 0:
                self.settle()  # A block must be counted before its row is dropped.
        self.blocks.touch(name)
        self._add_block_holder(now, row)
        return row

    def _mark_if_fork(self, row: Block) -> None:
        """Mark a block on the timeline if its parent has another child already."""
        if row.parent and self._first_children.get(row.parent, row.id) != row.id:
            text = f"A fork: another block was found at height {row.height:,}."
            self._board.marks.add(row.at, "fork", text)
        else:
            self._first_children[row.parent] = row.id

    def _presumed_parent(self, node: str, height: int) -> str:
        """The tip of a node, if it is the parent of a block that was reported without one."""
        row = self._board.nodes.get(node)
        return row.tip or "" if row is not None and row.height == height - 1 else ""

    def _is_below_kept_blocks(self, height: int) -> bool:
        """Whether the height is below all blocks that are kept, while some node has a tip there.

        A node that starts again reports every block from the first, and these must not push out the
        current ones. If all nodes start again, their blocks are the current ones.
        """
        if len(self.blocks.rows) < BLOCKS_MAX:
            return False
        oldest = next(iter(self.blocks.rows.values())).height
        heights = (row.height for row in self._board.nodes.rows.values() if row.state not in GONE)
        return height < oldest and any(tip is not None and tip >= oldest for tip in heights)

    def _add_block_holder(self, now: Observation, row: Block) -> None:
        """Note that a node has this block, and how far the block has spread."""
        holders = self._holders[row.id]
        if now.node in holders:
            return
        holders.add(now.node)
        row.seen = len(holders)
        if self._board.about.row.reporter:
            return  # One node alone does not know how far a block has spread.
        everybody = self._board.nodes.rows.values()
        nodes = sum(node.role != "client" and node.state not in GONE for node in everybody)
        seconds = max(0.0, now.at - row.at)
        if row.t50 is None and 2 * row.seen >= nodes:
            row.t50 = seconds
        if row.t90 is None and 10 * row.seen >= 9 * nodes:
            row.t90 = seconds

    # Tips, and the best chain.

    def _move_tip(self, now: Observation, tip: str, height: int) -> None:
        """Set the tip of a node, which has this block."""
        self._ensure_block_row(now, tip, height)
        self._set_tip(now, tip, height)

    def _set_tip(self, now: Observation, tip: str, height: int) -> None:
        """The tip counts for the best chain, unless the node keeps secrets."""
        row = self._board.node(now.node)
        row.tip, row.height = tip, height
        is_known = now.node in self._board.nodes.rows
        if is_known and row.state not in GONE and now.node not in self._secretive:
            self._tips[now.node] = tip
            self._have_tips_moved = True

    def state_changed(self, name: str, state: NodeState, at: float) -> None:
        """A dead node no longer counts for its tip."""
        if state in GONE and self._tips.pop(name, None) is not None:
            self._have_tips_moved = True

    def settle(self) -> None:
        """Find the best chain, and the share that each node has in it."""
        if self._have_tips_moved:
            self._have_tips_moved = False
            above = Counter(self._tips.values())
            for row in sorted(self.blocks.rows.values(), key=lambda row: -row.height):
                parent = self.blocks.get(row.parent)
                if parent is not None and parent.height == row.height - 1:
                    above[row.parent] += above[row.id]
                if row.best != (2 * above[row.id] > len(self._tips)):
                    self._toggle_on_best_chain(row)
        if self._has_best_changed:
            self._has_best_changed = False
            self._update_node_shares()

    def _toggle_on_best_chain(self, row: Block) -> None:
        row.best = not row.best
        change = 1 if row.best else -1
        self.blocks.touch(row.id)
        self.totals.change().stale -= change
        if row.height == 0:
            return  # The first block has no competitors, so it does not count for the shares.
        self._has_best_changed = True
        self._best_count += change
        miner = self._board.nodes.get(row.miner)
        if miner is not None:
            miner.kept += change

    def _update_node_shares(self) -> None:
        rows = self._member_rows()
        self._board.share_out(rows, self._best_count)
        self._board.share_rates(rows)

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert self._holders.keys() == self.blocks.rows.keys()
