"""The picture of a chain: the tree of blocks, which nodes have them, and which node found them.

Each node reports the blocks that it found, the blocks that it accepted from others, and its tip.
These facts come from many processes in any order. So a block may be reported before its parent, a
tip before its block, and the finder of a block last of all.

**The best chain** has the most work, however few nodes have it. It ends in the tip of a running
node: nodes report only tips that they have validated, and never what a neighbour claims. The tip of
a cheat or of a dead node counts only if there is no other. Nodes that report no work have a fixed
target, so their heights decide. This is computed only before the rows are read, since tips move
much more often.

Another block is **undecided** while a branch through it has as much work as the best chain, and
**stale** from then on.

Only a block that is exactly one higher than its parent is linked to it. So there can be no cycles,
whatever nodes report.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import islice

from nonsuch.chain.facts import BlockAccepted, BlockContent, BlockMined, Reorganised, Restored
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.support.basics.word_lists import join_with_and
from nonsuch.support.text.formatting import plural
from nonsuch.web.node_reports import BlockStored
from nonsuch.web.observations import Observation, observed_fact
from nonsuch.web.pictures.board import NODES_MAX, Board, Part
from nonsuch.web.pictures.event_sentences import NAMED_MAX
from nonsuch.web.pictures.tree_svg import tree_svg
from nonsuch.web.rows import GONE, Block, BlockTotals, Node, NodeState, Reorg, TravelKind, Weight
from nonsuch.web.tables import Single, Table, whole

BLOCKS_MAX = 2_000
"""Blocks with a row. A screen shows some dozens; one a minute makes 1,440 a day."""

REORGS_MAX = 200

DATA_CHARACTERS_MAX = 500
"""Characters of a block's data to show. Five of the longest transactions have 404."""

FIELDS_MAX = 16
"""Further fields of a block to show. A block with coins has eight."""

HEIGHT_MAX = 2**53
"""Larger heights are ignored."""


def format_names(names: Sequence[str]) -> str:
    """Some nodes in a sentence: `a`, `a, b and c`, or `a and 5 others`."""
    is_short = len(names) <= NAMED_MAX
    return join_with_and(names) if is_short else f"{names[0]} and {len(names) - 1:,} others"


class ChainPart(Part):
    """The tables of a chain, from the facts of `nonsuch.chain.facts`."""

    def __init__(self, board: Board) -> None:
        super().__init__(board)
        self._holders = BoundedDict[str, set[str]](BLOCKS_MAX)
        self._first_children = BoundedDict[str, str](BLOCKS_MAX)
        self._chainwork = BoundedDict[str, int](NODES_MAX)
        self._tip_chainwork = BoundedDict[str, int](BLOCKS_MAX)
        self._smaller_id_wins = False
        self._sides: list[Node] = []
        self._cheats: set[str] = set()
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
        if total.undecided:
            stale += f", {total.undecided:,} undecided"
        return f"Height {height:,}: {agree}; {stale}. {total.split}".strip()

    def drawn(self, title: str, which: range | str | None) -> str:
        """See `Part`."""
        return tree_svg(title, self.summary(), self.blocks.rows, self._member_rows(), which)

    def _best_height(self) -> int:
        return max((row.height for row in self.blocks.rows.values() if row.best), default=-1)

    def _member_rows(self) -> list[Node]:
        return [row for row in self._board.nodes.rows.values() if row.role != "client"]

    def stored(self, now: float) -> Iterator[Observation]:
        """See `Part`."""
        for row in self.blocks.rows.values():
            ids = row.id, row.height, row.parent
            yield observed_fact(BlockStored(*ids, row.miner, row.seen), "", row.at)
            if row.nonce is not None:
                content = BlockContent(*ids, int(row.nonce), row.data, fields={**row.fields})
                yield observed_fact(content, "", row.at)
        for node in self._member_rows():
            if node.tip and node.height is not None:
                yield observed_fact(
                    self._tip_fact(node.name, node.tip, node.height), node.name, now
                )

    def _tip_fact(self, node: str, tip: str, height: int) -> object:
        return BlockAccepted(tip, height, row.parent if (row := self.blocks.get(tip)) else "")

    # Facts of nodes.

    def _on_block_stored(self, now: Observation, fact: BlockStored) -> None:
        row = self._ensure_block_row(now, fact.block, fact.height)
        if row is None or row.parent:  # In `nonsuch up` the picture outlives a node.
            return
        if row.best:  # It was known as a tip, and has been counted.
            self._toggle_on_best_chain(row)
        row.stored, row.parent, row.miner = True, fact.parent, fact.miner
        row.seen, row.t50, row.t90 = max(row.seen, fact.seen), None, None
        self._first_children[row.parent] = row.id
        self._have_tips_moved = True

    def _on_block_mined(self, now: Observation, fact: BlockMined) -> None:
        node = self._board.node(now.node)
        node.mined += fact.height > 0
        row = self._update_block_row(now, fact)
        if row is not None and not row.miner:
            row.miner = now.node
            if row.best and row.height > 0 and not row.stored:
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
        added = "" if fact.in_download else f", {fact.joined:,} added"
        blocks = f"{plural(fact.left, 'block')} removed{added}"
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
                self._have_tips_moved = True  # The best chain may continue below this block.
            is_long = len(block.data) > DATA_CHARACTERS_MAX
            row.data = row.data or block.data[: DATA_CHARACTERS_MAX - is_long] + "…" * is_long
            if isinstance(block.nonce, int):
                row.nonce = whole(block.nonce)
            if isinstance(block, BlockContent) and not row.fields:
                fields = islice(block.fields.items(), FIELDS_MAX)
                row.fields = {name: str(value)[:DATA_CHARACTERS_MAX] for name, value in fields}
                if row.stored and isinstance(unix := block.fields.get("timestamp"), int):
                    row.at = min(row.at, max(0, unix))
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
        if now.node in holders or not now.node:
            return
        holders.add(now.node)
        row.seen = max(row.seen, len(holders))
        if self._board.about.row.reporter or row.stored:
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
        # A former cheat may still have invalid blocks, until an honest node has accepted its tip.
        if self._cheats and not row.lies and self._holders.get(row.tip or "", set()) - self._cheats:
            self._cheats.discard(now.node)
        row.tip, row.height = tip, height
        known = self._tip_chainwork.get(tip, 0), self._chainwork.get(now.node, 0)
        self._tip_chainwork[tip] = max(known)  # The node may still have its last tip's work.
        if now.node not in self._secretive:
            self._chainwork[now.node] = self._chainwork.get(now.node, 0)
            self._have_tips_moved = True

    def state_changed(self, name: str, state: NodeState, at: float) -> None:
        """A dead node no longer counts for its tip, and one that is cut off makes a split."""
        if (row := self._board.nodes.get(name)) and row.lies:
            self._cheats.add(name)
        self._have_tips_moved = True

    def settle(self) -> None:
        """Find the best chain, and the share that each node has in it."""
        if self._have_tips_moved:
            self._have_tips_moved = False
            self._choose_best_chain()
        if self._has_best_changed:
            self._has_best_changed = False
            self._update_node_shares()

    def _choose_best_chain(self) -> None:
        nodes = [row for row in self._member_rows() if row.name in self._chainwork]
        nodes.sort(key=self._tie_key)
        nodes.sort(key=lambda row: (row.name not in self._cheats, self._work_of(row)), reverse=True)
        running = [row for row in nodes if row.state not in GONE and row.name not in self._cheats]
        best = self._branch_of((running or nodes)[0].tip) if nodes else set()
        for block in self.blocks.rows.values():
            if block.best != (block.id in best):
                self._toggle_on_best_chain(block)
        self._mark_undecided(self._work_of((running or nodes)[0]) if nodes else (0, 0))
        is_split = any(row.tip not in best or row.cut for row in running)
        self._sides = running if is_split and len({row.tip for row in running}) > 1 else []
        split = self._forecast(nodes[0], running) if running else ""
        if split != self.totals.row.split:
            self.totals.change().split = split

    def _mark_undecided(self, best_work: tuple[int, int]) -> None:
        """If no node has reported a block's work, its height decides. A cheat's cannot win."""
        contending: set[str | None] = set()
        undecided = 0
        for block in sorted(self.blocks.rows.values(), key=lambda row: -row.height):
            work = self._tip_chainwork.get(block.id, best_work[0]), block.height
            is_strong = work >= best_work and not self._holders[block.id] <= self._cheats
            is_undecided = not block.best and (is_strong or block.id in contending)
            if is_undecided:
                contending.add(block.parent)
                undecided += 1
            if block.undecided != is_undecided:
                block.undecided = is_undecided
                self.blocks.touch(block.id)
        if change := undecided - self.totals.row.undecided:
            self.totals.change().stale -= change
            self.totals.row.undecided = undecided

    def _work_of(self, node: Node) -> tuple[int, int]:
        """A peer reports a new tip before its work. Until then, the height shows the growth."""
        return self._chainwork[node.name], node.height or 0

    def _tie_key(self, node: Node) -> tuple[float, str]:
        """Of two tips with the same work, the one seen first wins, or else the smaller id."""
        tip = self.blocks.get(node.tip or "")
        return 0.0 if tip is None or self._smaller_id_wins else tip.at, node.tip or ""

    def _branch_of(self, tip: str | None) -> set[str | None]:
        """The ids of this block and of its ancestors, as far as nodes have reported them."""
        ids, row = {tip}, self.blocks.get(tip or "")
        while row is not None:
            parent = self.blocks.get(row.parent)
            if parent is not None and parent.height != row.height - 1:
                break
            ids.add(row.parent)
            row = parent
        return ids

    def _forecast(self, heaviest: Node, running: Sequence[Node]) -> str:
        """Which branch would win if all nodes reached each other; empty without a split."""
        leader = running[0]
        if self._work_of(heaviest) > self._work_of(leader):
            return f"{heaviest.name} is down, but its branch has the most work, and would win."
        if not self._sides:
            return ""
        names = format_names([row.name for row in running if row.tip == leader.tip])
        if len({row.tip for row in running if self._work_of(row) == self._work_of(leader)}) == 1:
            return f"The branch of {names} has the most work, and would win."
        if self._smaller_id_wins:
            return f"The branch of {names} ties in work, and would win by its smaller hash."
        return f"The branch of {names} ties in work, so the next block decides."

    def _toggle_on_best_chain(self, row: Block) -> None:
        row.best = not row.best
        change = 1 if row.best else -1
        self.blocks.touch(row.id)
        self.totals.change().stale -= change
        if row.height == 0 or row.stored:
            return  # These count in no share. The first block has no competitors.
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
