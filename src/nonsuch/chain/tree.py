"""The tree of blocks, and its best chain.

Every valid block whose ancestors lead to the root is kept, since any branch may become the best.
As in Bitcoin, the longest-chain rule counts work, not blocks: the best chain has the most work. Of
equal branches, the one seen first stays. With `prefer`, a new block wins a tie: miners use this for
their own blocks.

The *root* is an id that no block has. The first block of a chain, its genesis, names it as its
parent. Two genesis blocks are siblings like any others, and the work behind them decides.

**A missing beginning.** If the parent of a branch never comes, `adopt` accepts the branch without
it. The branch then counts with its own work only, like one with another genesis, and its heights
begin at 1. If the parent comes later, the parts are put together, with their true heights and work.

**Cost.** A block takes a few hundred bytes and a few microseconds. The best chain is a list, so a
look-up by height, or whether a block is on it, takes O(1). An ancestor on a side branch takes
O(log n), and its fork O(n). No function is recursive, so a branch may have any length.

**Bounds.** Each block here has met its target, so its sender paid for the memory with work. A
parent has at most `SIBLINGS_MAX` children. If one more comes, the oldest child without children is
evicted; otherwise, the child whose branch took the least work. A block on the best chain is
never evicted. The ids of evicted blocks are remembered for a while. Such a block is accepted again
only if it is `wanted` or another block waits for it; otherwise it is a duplicate. This prevents a
peer from sending the same few blocks again and again. Blocks without a parent wait in an
`OrphanPool`, which has its own bounds. Invalid blocks are not remembered.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

import msgspec

from nonsuch.chain.block import Block
from nonsuch.chain.orphans import ORPHAN_LIMITS, OrphanLimits, OrphanPool
from nonsuch.chain.validation import InvalidBlock
from nonsuch.errors import LocalError, shown
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.support.basics.plain_numbers import plain_number, whole_number

__all__ = [
    "EVICTED_MAX",
    "LOCATOR_MAX",
    "SIBLINGS_MAX",
    "BlockTree",
    "Change",
    "Duplicate",
    "Entry",
    "Extended",
    "Invalid",
    "Joined",
    "Orphaned",
    "Reorged",
    "SideBranch",
    "branch",
]


SIBLINGS_MAX = 64
"""Blocks with the same parent that a node keeps. Honest miners rarely make more than three; more
are a sign of an attack."""

EVICTED_MAX = 2**16
"""Ids of evicted blocks that are remembered. They take some megabytes, and each cost a proof of
work."""

LOCATOR_MAX = 32
"""Ids in a locator. Its steps double, so 32 ids reach back over more than a billion blocks."""


class Entry[B: Block]:
    """A block with its parent, height and work in the tree. Do not change it.

    `parent` is None for a child of the root, whose `height` is 0, and for the first block of a
    branch without its beginning, which has at least `missing` blocks. `chainwork` is the work of
    the block and of all its known ancestors, `order` the number of blocks connected before it.
    """

    __slots__ = ("_children", "_skip", "block", "chainwork", "height", "order", "parent")

    def __init__(self, block: B, parent: Entry[B] | None, order: int, missing: int = 0) -> None:
        self.block = block
        self.parent = parent
        height = parent.height + 1 if parent else missing
        # On a single branch these are equal; sharing one object saves memory.
        self.height: int = order if height == order else height
        self.chainwork: int = (parent.chainwork if parent else 0) + plain_number(block.work)
        self.order = order
        # Most entries have one child; it is stored without a tuple to save memory.
        self._children: Entry[B] | tuple[Entry[B], ...] = ()
        # An ancestor. Two skips of equal length make a longer one, so the lengths are 1, 1, 3, 1,
        # 1, 3, 7 and so on, and O(log n) steps reach any ancestor.
        near = parent and parent._skip
        far = near and near._skip
        is_pair = near and far and height - 1 - near.height == near.height - far.height
        self._skip: Entry[B] | None = far if is_pair else parent

    @property
    def children(self) -> tuple[Entry[B], ...]:
        """The entries whose parent is this one, oldest first."""
        children = self._children
        return children if isinstance(children, tuple) else (children,)

    @children.setter
    def children(self, entries: tuple[Entry[B], ...]) -> None:
        self._children = entries[0] if len(entries) == 1 else entries

    def __repr__(self) -> str:
        return f"Entry({self.block.id.hex()[:16]}, height={self.height})"


def branch[B: Block](entry: Entry[B] | None, limit: int | None = None) -> Iterator[Entry[B]]:
    """The entry and its ancestors, newest first, at most `limit`. Nothing if `entry` is None."""
    while entry is not None and (limit is None or limit > 0):
        yield entry
        entry = entry.parent
        limit = None if limit is None else limit - 1


# The results of `connect`.


class Extended[B: Block](msgspec.Struct, frozen=True):
    """The block follows the tip, and is the tip now."""

    block: B


class Reorged[B: Block](msgspec.Struct, frozen=True):
    """The block is the new tip, on another branch than the old tip.

    `fork` is the last entry that both branches have, or None if their genesis blocks differ. The
    `disconnected` blocks after it come tip first, the `connected` ones oldest first: undo and apply
    them in this order.
    """

    block: B
    fork: Entry[B] | None
    disconnected: tuple[B, ...]
    connected: tuple[B, ...]


class Joined[B: Block](Reorged[B], frozen=True):
    """The block was the missing parent of a branch. This follows the change of the block itself.

    Heights have changed, and perhaps the tip. `block` is the tip now.
    """


class SideBranch[B: Block](msgspec.Struct, frozen=True):
    """The block is valid, but not on the best chain."""

    block: B


class Orphaned[B: Block](msgspec.Struct, frozen=True):
    """The block's parent is not here. The block waits for it as long as there is room."""

    block: B


class Duplicate[B: Block](msgspec.Struct, frozen=True):
    """The block is in the tree, waits for its parent, or was evicted."""

    block: B


class Invalid[B: Block](msgspec.Struct, frozen=True):
    """The block, or an ancestor that came with it, breaks a rule. It is not kept.

    `source` is the peer that sent this block.
    """

    block: B
    error: InvalidBlock
    source: int


type Change[B: Block] = (
    Extended[B] | Reorged[B] | Joined[B] | SideBranch[B] | Orphaned[B] | Duplicate[B] | Invalid[B]
)


def _has_more_work[B: Block](entry: Entry[B], tip: Entry[B], prefer: bool) -> bool:
    return entry.chainwork > tip.chainwork or (entry.chainwork == tip.chainwork and prefer)


class BlockTree[B: Block]:
    """All blocks that lead to `root`, an id that no block has.

    `validate(block, parent)` raises an `InvalidBlock` if the block breaks a rule; `parent` is None
    for a child of the root. It is called just before the block is connected, when its parent is in
    the tree. `forget` is called with each entry that is evicted or removed, parents first.
    `beats_tip(entry, tip, prefer)` says whether a new entry of another branch becomes the tip; more
    work must win, so it is free only in a tie. Raises `LocalError` if `siblings_max` is below 2.
    """

    __slots__ = (
        "_beats_tip",
        "_best",
        "_entries",
        "_leaves",
        "_on_evicted",
        "_order",
        "_order_at_check",
        "_siblings_max",
        "_validate",
        "adopted",
        "evicted",
        "geneses",
        "lowest",
        "orphans",
        "root",
        "tip",
    )

    def __init__(
        self,
        root: bytes,
        validate: Callable[[B, Entry[B] | None], None],
        *,
        orphans: OrphanLimits = ORPHAN_LIMITS,
        siblings_max: int = SIBLINGS_MAX,
        forget: Callable[[Entry[B]], None] | None = None,
        beats_tip: Callable[[Entry[B], Entry[B], bool], bool] = _has_more_work,
    ) -> None:
        if siblings_max < 2:
            raise LocalError(f"siblings_max is {siblings_max}, but must be 2 or more")
        self.root = root
        self.orphans: OrphanPool[B] = OrphanPool(orphans)
        self.geneses: tuple[Entry[B], ...] = ()
        self.adopted: set[bytes] = set()
        self.lowest = 0
        self.tip: Entry[B] | None = None
        """The last entry of the best chain, or None if the tree is empty. Do not set it."""
        self._validate, self._beats_tip = validate, beats_tip
        self._on_evicted = forget
        self._siblings_max = siblings_max
        self._entries: dict[bytes, Entry[B]] = {}
        self._leaves: dict[Entry[B], None] = {}
        self._best: list[Entry[B]] = []
        self._order = 0
        self._order_at_check = 0
        self.evicted: BoundedDict[bytes, None] = BoundedDict(EVICTED_MAX)

    # Entries.

    @property
    def height(self) -> int:
        """The tip's height, or -1 if the tree is empty.

        The best chain has blocks from `lowest` on, which is 0, or 1 if its beginning is missing.
        """
        return self.lowest + len(self._best) - 1

    def __len__(self) -> int:
        return len(self._entries)

    def __contains__(self, block_id: object) -> bool:
        return block_id in self._entries

    def __iter__(self) -> Iterator[Entry[B]]:
        """All entries in the order in which they were connected: parents before children.

        Only the missing beginning of a branch may come after it.
        """
        return iter(self._entries.values())

    def entry(self, block_id: bytes) -> Entry[B] | None:
        """The entry of the block with this id, or None if it is not in the tree."""
        return self._entries.get(block_id)

    def leaves(self) -> list[Entry[B]]:
        """The entries without children, oldest first. One of them is the tip."""
        return list(self._leaves)

    # New blocks.

    def connect(
        self,
        block: B,
        *,
        source: int = 0,
        now: float = 0.0,
        prefer: bool = False,
        wanted: bool = False,
    ) -> list[Change[B]]:
        """Add a block that `source` sent at `now`. Returns the changes to the tree.

        The first change is that of the block itself. One more follows for each orphan that waited
        for it, directly or through another orphan. With `prefer` the block also wins a tie. With
        `wanted` it is accepted even if it was evicted before.

        Check the proof of work first: only blocks that took work may take memory here.
        """
        if block.id in self._entries or block.id in self.orphans:
            return [Duplicate(block)]
        if block.id in self.evicted and not wanted and not self.orphans.wait_for(block.id):
            return [Duplicate(block)]
        has_parent = block.parent in self._entries or block.parent == self.root
        if not has_parent and block.parent not in self.adopted:
            self.orphans.add(block, source, now)
            return [Orphaned(block)]
        changes = [self._add_if_valid(block, source, prefer)]
        if self.orphans or self.adopted:
            changes += self._connect_orphans(changes[0])
        return changes

    def adopt(self, parent: bytes) -> list[Change[B]]:
        """Accept blocks that follow this missing one. Returns the changes, as `connect` does."""
        self.adopted &= {genesis.block.parent for genesis in self.geneses}
        self.adopted.add(parent)
        changes: list[Change[B]] = []
        for orphan in self.orphans.take(parent):
            changes.append(self._add_if_valid(orphan.block, orphan.source, False))
            changes += self._connect_orphans(changes[-1])
        return changes

    def restore(self, block: B, parent: Entry[B], *, prefer: bool = False) -> Change[B]:
        """Add a new block that was in a tree before, behind `parent`, without checking any rule.

        No orphan may wait for it.
        """
        return self._add_valid_block(block, parent, prefer)

    def append(self, block: B) -> Entry[B]:
        """`restore` for a block that follows the tip. Returns its entry, the new tip.

        The old tip cannot have another child: that child would be the tip.
        """
        tip = self._best[-1]
        entry = Entry(block, tip, self._order)
        self._order += 1
        tip._children = entry
        self._leaves.pop(tip)
        self._leaves[entry] = None
        self._entries[block.id] = entry
        self._best.append(entry)
        self.tip = entry
        return entry

    def _add_if_valid(self, block: B, source: int, prefer: bool) -> Change[B]:
        parent = self._entries.get(block.parent)
        try:
            self._validate(block, parent)
        except InvalidBlock as error:
            return Invalid(block, error, source)
        return self._add_valid_block(block, parent, prefer)

    def _add_valid_block(self, block: B, parent: Entry[B] | None, prefer: bool) -> Change[B]:
        if parent is not None and parent is self.tip:
            self.append(block)
            return Extended(block)
        entry = Entry(block, parent, self._order, int(block.parent in self.adopted))
        self._order += 1
        self._insert_entry(entry)
        return self._switch_if_more_work(entry, prefer)

    def _connect_orphans(self, first: Change[B]) -> Iterator[Change[B]]:
        """Connect the orphans that waited for a block, and those that waited for them."""
        # One branch after the other, so that an eviction never removes the parent of a waiting
        # block.
        waiting: list[tuple[B, int, InvalidBlock | None]] = []
        change = first
        while True:
            if change.block.id in self.adopted and change.block.id in self._entries:
                yield self._attach_adopted_branch(self._entries[change.block.id])
            error = change.error if isinstance(change, Invalid) else None
            orphans = self.orphans.take(change.block.id)
            waiting += [(orphan.block, orphan.source, error) for orphan in reversed(orphans)]
            if not waiting:
                return
            block, source, error = waiting.pop()
            if error:
                change = Invalid(block, error, source)
            else:
                change = self._add_if_valid(block, source, False)
            yield change

    def _insert_entry(self, entry: Entry[B]) -> None:
        """Add an entry to its parent's children; evict one of them first if there are too many."""
        parent = entry.parent
        siblings = self.geneses if parent is None else parent.children
        if len(siblings) >= self._siblings_max:
            victim = self._sibling_to_evict(siblings)
            siblings = tuple(sibling for sibling in siblings if sibling is not victim)
            self._evict_subtree(victim)
        if parent is None:
            self.geneses = (*siblings, entry)
        else:
            parent.children = (*siblings, entry)
            self._leaves.pop(parent, None)
        self._leaves[entry] = None
        self._entries[entry.block.id] = entry

    def _switch_if_more_work(self, entry: Entry[B], prefer: bool) -> Change[B]:
        """Make a new entry the tip if its branch took more work."""
        tip = self.tip
        if tip is None:
            self._best.append(entry)
            self.lowest, self.tip = entry.height, entry
            return Extended(entry.block)
        if not self._beats_tip(entry, tip, prefer):
            return SideBranch(entry.block)
        return self._switch_to_branch(entry)

    def _attach_adopted_branch(self, entry: Entry[B]) -> Joined[B]:
        """Put the branch that was adopted without this entry behind it."""
        self.adopted.remove(entry.block.id)
        tip, geneses = self.tip, self.geneses
        tops = tuple(genesis for genesis in geneses if genesis.block.parent == entry.block.id)
        self.geneses = tuple(genesis for genesis in geneses if genesis not in tops)
        entry.children = tops  # The entry is new, so it has no others yet.
        if tops:
            self._leaves.pop(entry, None)
        for top in tops:
            top.parent = entry
            for descendant in _walk_subtree(top):
                assert descendant.parent is not None
                descendant.height = descendant.parent.height + 1
                work = plain_number(descendant.block.work)
                descendant.chainwork = descendant.parent.chainwork + work
        best = max(self._leaves, key=lambda leaf: (leaf.chainwork, leaf is tip, -leaf.order))
        before, self._best = self._best, [*branch(best)][::-1]
        self.lowest, self.tip = self._best[0].height, best
        shared = 0
        for old, new in zip(before, self._best, strict=False):
            if old is not new:
                break
            shared += 1
        return Joined(
            best.block,
            before[shared - 1] if shared else None,
            tuple(old.block for old in reversed(before[shared:])),
            tuple(new.block for new in self._best[shared:]),
        )

    def _switch_to_branch(self, entry: Entry[B]) -> Reorged[B]:
        fork = self.fork(entry)
        start = 0 if fork is None else fork.height + 1 - self.lowest
        connected = list(branch(entry, None if fork is None else entry.height - fork.height))
        connected.reverse()
        disconnected = self._best[start:]
        self._best[start:] = connected
        self.lowest, self.tip = self._best[0].height, entry
        return Reorged(
            entry.block,
            fork,
            tuple(old.block for old in reversed(disconnected)),
            tuple(new.block for new in connected),
        )

    # Eviction.

    def _sibling_to_evict(self, siblings: tuple[Entry[B], ...]) -> Entry[B]:
        """The child to evict: the oldest leaf, or else the one whose branch took the least work."""
        evictable = [sibling for sibling in siblings if not self.on_best(sibling)]
        leaf = next((sibling for sibling in evictable if not sibling.children), None)
        return leaf or min(evictable, key=lambda top: max(e.chainwork for e in _walk_subtree(top)))

    def _evict_subtree(self, victim: Entry[B]) -> None:
        for entry in list(_walk_subtree(victim)):
            self.evicted[entry.block.id] = None
            self._forget_entry(entry)

    def remove(self, entries: Sequence[Entry[B]], tie_key: Callable[[B], int]) -> Reorged[B] | None:
        """Take these entries out: no genesis, and with each entry all its descendants.

        Returns the change of the tip, if any. Of equal branches, the one whose last block has the
        lowest `tie_key` wins, and then the oldest. The blocks may be connected again. O(n).
        """
        for entry in entries:
            assert entry.parent is not None, "a genesis stays"
            entry.parent.children = tuple(one for one in entry.parent.children if one is not entry)
            self._forget_entry(entry)
        self._leaves = {entry: None for entry in self if not entry.children}
        self._order_at_check = -1
        if self.tip is None or self.tip in self._leaves:
            return None
        best = min(self._leaves, key=lambda leaf: (-leaf.chainwork, tie_key(leaf.block)))
        return self._switch_to_branch(best)

    def _forget_entry(self, entry: Entry[B]) -> None:
        del self._entries[entry.block.id]
        self._leaves.pop(entry, None)
        entry.children = ()
        if self._on_evicted is not None:
            self._on_evicted(entry)

    # The best chain.

    def best(self, height: int) -> Entry[B]:
        """The entry of the best chain at `height`. Raises `LocalError` if there is none."""
        if type(height) is not int:
            height = whole_number(height, "a height")
        if not 0 <= height - self.lowest < len(self._best):
            raise LocalError(
                f"the best chain has {len(self._best)} blocks, but none at height {shown(height)}"
            )
        return self._best[height - self.lowest]

    def on_best(self, entry: Entry[B]) -> bool:
        """Whether an entry is on the best chain. O(1)."""
        index = entry.height - self.lowest
        return 0 <= index < len(self._best) and self._best[index] is entry

    def fork(self, entry: Entry[B]) -> Entry[B] | None:
        """The last entry on the best chain among this one and its ancestors, or None."""
        return next((ancestor for ancestor in branch(entry) if self.on_best(ancestor)), None)

    def ancestor(self, entry: Entry[B], height: int) -> Entry[B]:
        """The entry at `height` on the branch that ends in `entry`, which may be `entry` itself.

        Raises `LocalError` if `height` is negative or above the entry's.
        """
        height = whole_number(height, "a height")
        if not 0 <= height <= entry.height:
            raise LocalError(
                f"a block at height {entry.height} has no ancestor at height {shown(height)}"
            )
        while entry.height > height:
            if self.on_best(entry):
                return self.best(height)
            skip = entry._skip
            lower = skip if skip is not None and skip.height >= height else entry.parent
            if lower is None:
                raise LocalError(f"the ancestor at height {shown(height)} is missing")
            entry = lower
        return entry

    def includes(self, entry: Entry[B], ancestor: Entry[B]) -> bool:
        """Whether `ancestor` is on the branch that ends in `entry`, or is `entry` itself."""
        height = ancestor.height
        return height <= entry.height and self.ancestor(entry, height) is ancestor

    def whole_tip(self) -> Entry[B] | None:
        """The last entry of the best branch that begins at the root.

        This is the tip, unless the best chain lacks its beginning. Then it takes O(n).
        """
        if not self.lowest:
            return self.tip
        tops = (genesis for genesis in self.geneses if genesis.block.parent == self.root)
        whole = (entry for top in tops for entry in _walk_subtree(top))
        return max(whole, key=lambda entry: entry.chainwork, default=None)

    # Peers use these to find the last block that both have.

    def locator(self, limit: int = LOCATOR_MAX) -> list[bytes]:
        """Ids of the best chain from the tip down: first in steps of 1, then 2, 4, 8 and so on.

        At most `limit` ids (1 or more); the last is always genesis. A peer that has any of these
        blocks finds with `after` which blocks to send.
        """
        ids: list[bytes] = []
        height, step = self.height, 1
        while height > self.lowest and len(ids) < limit - 1:
            ids.append(self._best[height - self.lowest].block.id)
            height -= step
            step *= 2 if len(ids) > 1 else 1
        return [*ids, *(entry.block.id for entry in self._best[:1])]

    def successors(self, block_id: bytes, limit: int) -> list[B]:
        """At most `limit` blocks of the best chain after this block, or after its fork.

        For the root's id, and for a branch with another genesis, these begin with genesis. There
        are none for the tip and for an unknown id.
        """
        if block_id == self.root:
            fork = None
        elif block_id in self._entries:
            fork = self.fork(self._entries[block_id])
        else:
            return []
        start = 0 if fork is None else fork.height + 1 - self.lowest
        stop = start + max(0, whole_number(limit, "limit", may_round=True))
        return [entry.block for entry in self._best[start:stop]]

    def after(self, locator: Sequence[bytes], limit: int) -> list[B]:
        """`successors` of the first id of a locator that is in the tree, or of the root if none is.

        Only the first `LOCATOR_MAX` ids are read.
        """
        known_ids = (block_id for block_id in locator[:LOCATOR_MAX] if block_id in self._entries)
        return self.successors(next(known_ids, self.root), limit)

    def check(self) -> None:
        """Assert every invariant; for tests and the simulator.

        This takes O(n), unless no block was connected since the last time.
        """
        assert not len(self.orphans) or not any(entry.block.id in self.orphans for entry in self)
        self.orphans.check()
        if self._order_at_check == self._order:
            return
        self._order_at_check = self._order
        linked, leaves, previous = [*self.geneses], [], -1
        assert len(linked) <= self._siblings_max
        assert all(entry.parent is None for entry in linked)
        for entry in self:
            assert previous < entry.order < self._order
            previous = entry.order
            self._assert_entry_valid(entry)
            if not (children := entry.children):
                leaves.append(entry)
                continue
            assert len(children) <= self._siblings_max
            for child in children:
                assert child.parent is entry
            linked += children
        # So each entry is once among the geneses or among its parent's children.
        assert len(linked) == len(self)
        assert set(linked) == set(self)
        assert list(self._leaves) == leaves
        self._assert_best_chain()

    def _assert_entry_valid(self, entry: Entry[B]) -> None:
        parent, block = entry.parent, entry.block
        assert self._entries[block.id] is entry
        assert block.work > 0
        if parent is None:
            assert entry.height == (block.parent != self.root) == (block.parent in self.adopted)
            assert entry.chainwork == block.work
        else:
            assert self._entries[block.parent] is parent
            assert entry.height == parent.height + 1
            assert entry.chainwork == parent.chainwork + block.work

    def _assert_best_chain(self) -> None:
        """Assert that the best list is the tip's branch, and that no branch took more work."""
        tip = self.tip
        assert self._best == [*branch(tip)][::-1]
        assert all(self._entries[entry.block.id] is entry for entry in self._best)
        assert self.lowest == (self._best[0].height if self._best else 0)
        if tip is None:
            assert not len(self)
        else:
            assert tip.chainwork == max(entry.chainwork for entry in self)


def _walk_subtree[B: Block](top: Entry[B]) -> Iterator[Entry[B]]:
    """An entry and all its descendants. Its children are read before it is yielded."""
    waiting = [top]
    while waiting:
        entry = waiting.pop()
        waiting += entry.children
        yield entry
