"""The way of one transaction through the peers: which mempools and which chains have it.

Peers report a transaction when it arrives, the blocks that join their chains, and their tips. The
rest follows from the rule of `blockchain/ledger.py`: a peer that has had a transaction keeps it
either in its chain or in its mempool, unless it reports that it has dropped a payment.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Collection, Iterable, Mapping

from nonsuch.networks.peer.web.rows import OwnTransaction, TrailState
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.support.text.formatting import plural
from nonsuch.web.pictures.board import NODES_MAX
from nonsuch.web.pictures.chain import format_names
from nonsuch.web.rows import Block, Node

STEPS_MAX = 16
"""The latest steps of a transaction. One reorganisation adds two."""

BLOCKS_MAX = 100
"""The latest blocks that contain a transaction: each branch of a fork may have one."""

TIPS_MAX = 64
"""Tips for which the result of a search is kept. Most searches end at the last of them."""

MEMPOOL = ""
"""The location of a transaction that waits. Any other location is the id of a block."""


class Trail:
    """What is known of a transaction of the user. `locations` says where each peer has it."""

    def __init__(self, number: int, key: str, content: str, at: float, refusal: str = "") -> None:
        self.number = number
        self.locations = BoundedDict[str, str](NODES_MAX)
        self._key, self._content = key, content
        self._at = at
        self._refusal = refusal
        self._drop_reason = ""
        self._state: TrailState = "refused" if refusal else "waiting"
        self._steps = deque[str | Block]([self._state], STEPS_MAX)
        self._blocks = BoundedDict[str, Block](BLOCKS_MAX)
        self._left = BoundedDict[str, None](BLOCKS_MAX)
        self._location_by_tip = BoundedDict[str, str](TIPS_MAX)

    def arrive(self, node: str) -> None:
        """Note that a peer has put the transaction into its mempool."""
        self.locations[node] = MEMPOOL
        if self._state == "waiting" and len(self.locations) > 1 and not self._blocks:
            self._state = "passed on"
            self._steps.append(self._state)

    def drop(self, node: str, reason: str) -> bool:
        """Note that a peer has dropped the payment. Returns whether that is news."""
        self.locations.pop(node, None)
        self._drop_reason = reason
        if is_news := self._steps[-1] != "dropped":
            self._steps.append("dropped")
        return is_news

    def take_back(self, node: str) -> bool:
        """Note that a held payment waits again at a peer. Returns whether that is news."""
        self.locations[node], self._drop_reason = MEMPOOL, ""
        if is_news := self._steps[-1] == "dropped":
            self._state = "back in the mempool"
            self._steps.append(self._state)
        return is_news

    def include(self, block: Block) -> bool:
        """Note that a block contains the transaction. Returns whether that is new."""
        is_new = block.id not in self._blocks
        self._blocks[block.id] = block
        if is_new:
            self._location_by_tip.clear()
            self._steps.append(block)
        return is_new

    def move(self, node: str, tip: str, blocks: Mapping[str, Block]) -> Block | None:
        """Note the new tip of a peer.

        Returns the block that the transaction has left for the mempool, for the first such peer.
        """
        location, before = self._locate_transaction(tip, blocks), self.locations.get(node, MEMPOOL)
        if location is None or location == before:
            return None
        self.locations[node] = location
        if location != MEMPOOL or before in self._left:
            return None
        self._left[before] = None
        self._state = "back in the mempool"
        self._steps.append(self._state)
        return self._blocks.get(before)

    def _locate_transaction(self, tip: str, blocks: Mapping[str, Block]) -> str | None:
        """The location of the transaction for a peer with this tip; None if a block is unknown."""
        if not self._blocks:
            return MEMPOOL
        lowest = min(block.height for block in self._blocks.values())
        block = blocks.get(tip)
        while block is not None:
            block_id = block.id if block.id in self._blocks else self._location_by_tip.get(block.id)
            if block_id is not None or block.height <= lowest:
                self._location_by_tip[tip] = block_id or MEMPOOL
                return self._location_by_tip[tip]
            parent = blocks.get(block.parent)
            block = parent if parent is not None and parent.height == block.height - 1 else None
        return None

    def row(self, running: Collection[str], best_height: int) -> OwnTransaction:
        """The present state, if these peers run and the best chain has this height."""
        steps = tuple(map(_format_step, self._steps))
        row = OwnTransaction(
            self.number, self._content, self._at, self._state, self._refusal, steps
        )
        if self._refusal:
            return row
        row.id = self._key
        locations = {node: self.locations[node] for node in self.locations if node in running}
        chains = Counter(location for location in locations.values() if location in self._blocks)
        if best := next((block for block in self._blocks.values() if block.best), None):
            row.state, row.block, row.height = "confirmed", best.id, best.height
            row.confirmations = max(1, best_height - best.height + 1)
            confirmations = plural(row.confirmations, "confirmation")
            row.text = f"In block {best.height:,} of the best chain, with {confirmations}."
        elif chains:
            block = self._blocks[chains.most_common(1)[0][0]]
            row.state, row.block, row.height = "in a block", block.id, block.height
            holders = [node for node in locations if locations[node] == block.id]
            peers = _format_peers(holders, running)
            row.text = f"At {peers} in block {block.height:,}, which is not on the best chain."
        elif locations:
            row.text = f"In the mempool of {_format_peers(locations, running)}."
        elif self._drop_reason:
            row.state, row.text = "dropped", f"It is not paid: {self._drop_reason}."
        else:
            row.text = "No running peer has it."
        return row

    def describe_split(
        self, row: OwnTransaction, peers: Iterable[Node], blocks: Mapping[str, Block], forecast: str
    ) -> None:
        """Add to a row the confirmations that each of these peers counts, and which side wins."""
        if not row.block:
            return
        sides = defaultdict[str, list[str]](list)
        for peer in peers:
            location = self._locate_transaction(peer.tip or "", blocks) if peer.height else MEMPOOL
            if location is not None:
                block = self._blocks.get(location)
                row.sides[peer.name] = (peer.height or 0) - block.height + 1 if block else 0
                sides[plural(row.sides[peer.name], "confirmation")].append(peer.name)
        counts = "; ".join(f"{count} at {format_names(names)}" for count, names in sides.items())
        row.text += f" It has {counts}. {forecast}" if counts else f" {forecast}"


def _format_step(step: str | Block) -> str:
    """A miner reports its block when that is on disk, so other peers may report it earlier."""
    if isinstance(step, str):
        return step
    return f"block {step.height:,} by {step.miner}" if step.miner else f"block {step.height:,}"


def _format_peers(names: Collection[str], running: Collection[str]) -> str:
    """The name of one peer, or the number of several."""
    if len(names) == 1:
        return next(iter(names))
    every = plural(len(running), "peer")
    return f"all {every}" if len(names) == len(running) else f"{len(names):,} of {every}"
