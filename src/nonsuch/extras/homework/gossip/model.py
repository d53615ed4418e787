"""The longest-chain rule, as far as a miner's blocks can show it.

A miner may drop or keep orphan blocks, and may ignore or accept another genesis block. It reads
late, and sends blocks of searches that began earlier. So a parent is wrong only if it is invalid,
or if the miner had a longer chain before a peer's block could join its tree.
"""

from __future__ import annotations

import enum
from collections import defaultdict

from nonsuch.extras.homework.gossip.prepared_blocks import GENESIS
from nonsuch.networks.gossip.messages import ROOT, GossipBlock


class ParentFault(enum.Enum):
    """Why a block is no parent for the miner."""

    NO_WORK = "has no proof of work"
    AFTER_NO_WORK = "descends from a block without proof of work"
    ORPHAN = "descends from a block that your miner has never received"
    SHORTER = "ends a shorter branch than one that your miner has built on before"
    TIE = "ends a branch that is only as long as the chain that your miner had before"
    PASSED = "ends a shorter branch than one that your miner has received before"
    """Threads that take the datagrams in another order may cause this, but only rarely."""


class ModelTree:
    """All blocks of a history. With `keeps_ties`, a miner must stay on its chain in a tie.

    `heights` has the blocks that a miner may accept, and `certain` those that it must accept.
    `tip` is the highest certain block, and `length` also counts the miner's latest own blocks.
    """

    def __init__(self, *, keeps_ties: bool) -> None:
        self.heights = {ROOT: -1}
        self.certain: set[bytes] = set()
        self.tip = ROOT
        self.length = -1
        self._keeps_ties = keeps_ties
        self._parents: dict[bytes, bytes] = {}
        self._orphans: defaultdict[bytes, list[bytes]] = defaultdict(list)
        self._faults: dict[bytes, ParentFault] = {}
        self._own: set[bytes] = set()
        self._proven_height = -1
        """The miner's chain has at least this height, as its own blocks show."""

    def sent(self, block: GossipBlock, *, has_work: bool) -> None:
        """A peer has sent this block."""
        if not has_work:
            self._faults[block.id] = ParentFault.NO_WORK
            return
        self._add_block(block)
        if block.parent in self.certain or block.id == GENESIS.id:
            self._mark_certain(block.id)

    def found(self, block: GossipBlock) -> ParentFault | None:
        """The miner has sent a block of its own. Returns what is wrong with its parent."""
        fault = self.fault(block.parent)
        self._own.add(block.id)
        self._add_block(block)
        if block.id in self.heights:
            self.length = max(self.length, self.heights[block.id])
            self._note_miner_knows(block.parent)
        return fault

    def settle(self) -> None:
        """The miner has had the time to add its own blocks to its tree."""
        for own in self._own & self.heights.keys():
            self._note_miner_knows(own)

    def fault(self, parent: bytes) -> ParentFault | None:
        """Why the miner must not build on this block; None if it may, or if it is unknown."""
        if parent in self.heights or parent in self._faults:
            return self._faults.get(parent)
        if parent in self._own or parent not in self._parents:
            return None  # Threads may send the miner's own blocks in another order.
        while parent in self._parents:
            parent = self._parents[parent]
        return ParentFault.AFTER_NO_WORK if parent in self._faults else ParentFault.ORPHAN

    def _add_block(self, block: GossipBlock) -> None:
        if block.id in self._parents:
            return
        self._parents[block.id] = block.parent
        self._orphans[block.parent].append(block.id)
        parents = [block.parent] if block.parent in self.heights else []
        while parents:
            parent = parents.pop()
            for child in self._orphans.pop(parent, ()):
                self._connect_child(child, self.heights[parent] + 1)
                parents.append(child)

    def _connect_child(self, child: bytes, height: int) -> None:
        self.heights[child] = height
        if child in self._own:
            return  # The miner may have sent it long after it had found it.
        if height < self._proven_height:
            self._faults[child] = ParentFault.SHORTER
        elif height == self._proven_height and self._keeps_ties:
            self._faults[child] = ParentFault.TIE
        elif height < self.heights[self.tip]:
            self._faults[child] = ParentFault.PASSED

    def _note_miner_knows(self, block_id: bytes) -> None:
        self._proven_height = max(self._proven_height, self.heights[block_id])
        if block_id != ROOT:
            self._mark_certain(block_id)

    def _mark_certain(self, block_id: bytes) -> None:
        self.certain.add(block_id)
        self.tip = max(self.tip, block_id, key=self.heights.__getitem__)
        self.length = max(self.length, self.heights[block_id])
