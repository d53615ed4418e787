"""A chain that follows the original rule: a list of blocks, replaced by any longer valid one.

The dialects send whole chains, so there is no tree. A received chain is compared with ours block by
block, and the blocks after the last common one are checked. `original.py` has the rule.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

import msgspec

from nonsuch.chain.validation import WrongGenesis
from nonsuch.networks.peer import original
from nonsuch.networks.peer.dialects.messages import ANSWER_BYTES_MAX, BLOCKS_MAX, Block, Entry
from nonsuch.networks.peer.dialects.records import chain_text, json_chain_text
from nonsuch.networks.peer.dialects.text import TEXT

WAITING_BYTES_MAX = 2**19
"""Bytes of an answer that are reserved for a mempool of a thousand transactions."""

CHAIN_BYTES_MAX = ANSWER_BYTES_MAX - WAITING_BYTES_MAX
"""A longer chain would not fit into one answer, so it is never made."""

BLOCK_BYTES_MAX = 5000
"""Our longest block: five contents of 70 characters, each printed by Python in ten bytes."""


class OriginalChain:
    """The blocks, how often each transaction is in them, and their size in an answer."""

    def __init__(self, dialect: str, timestamp: str) -> None:
        self._dialect = dialect
        self._printed = json_chain_text if dialect == TEXT else chain_text
        self.blocks = [original.genesis(dialect, timestamp)]
        self.confirmed: Counter[str] = Counter()
        self.size = self._size(self.blocks[0])
        self._shown: tuple[Block, ...] = ()
        self._checked: tuple[Block, ...] | None = None

    @property
    def tip(self) -> Block:
        """The last block."""
        return self.blocks[-1]

    @property
    def height(self) -> int:
        """The number of blocks after the genesis."""
        return len(self.blocks) - 1

    @property
    def shown(self) -> tuple[Block, ...]:
        """All blocks. It is the same tuple until the chain changes, so the wire encodes it once."""
        self._shown = self._shown or tuple(self.blocks)
        return self._shown

    @property
    def has_room(self) -> bool:
        """Whether a chain with one more block still fits into an answer."""
        fits = self.size + BLOCK_BYTES_MAX <= CHAIN_BYTES_MAX
        return fits and len(self.blocks) < BLOCKS_MAX

    def has(self, block: Block) -> bool:
        """Whether this block is in the chain, at its own index."""
        return self.blocks[block.index - 1 : block.index] == [block]

    def next_block(self, entries: Sequence[Entry], proof: int, timestamp: str) -> Block:
        """The next block, with these entries of the pool."""
        tip = self.tip
        texts = tuple(text for text, _ in entries)
        parent = tip.current_hash or original.whole_hash(tip)
        digest = original.current_hash(parent, entries, proof)
        return Block(tip.index + 1, timestamp, texts, proof, parent, digest)

    def begin(self, block: Block) -> None:
        """Replace the genesis. Raises `WrongGenesis`."""
        if not original.is_genesis(block):
            raise WrongGenesis(
                "the chain's first block is not a genesis: index 1, proof 100, no transactions"
            )
        self.size += self._size(block) - self._size(self.blocks[0])
        self.blocks[0] = block
        self._shown = ()

    def date_tip(self, timestamp: str) -> None:
        """Give the last block another date. No hash of our blocks contains it."""
        self.blocks[-1] = msgspec.structs.replace(self.tip, timestamp=timestamp)
        self.size = sum(map(self._size, self.blocks))
        self._shown = ()

    def append(self, block: Block) -> None:
        """Add a block. Raises `InvalidBlock`."""
        original.check_block(self.tip, block, self._dialect)
        self._place(block)

    def is_better(self, blocks: Sequence[Block]) -> bool:
        """Whether this chain, if valid, would replace ours. A genesis alone never does."""
        return len(blocks) > 1 and original.standing(blocks) < original.standing(self.blocks)

    def adopt(self, blocks: Sequence[Block]) -> tuple[list[Block], list[Block]]:
        """Take a better chain. Returns the blocks that left ours, and those that joined it.

        Raises `InvalidBlock`, and then nothing has changed.
        """
        fork = self._fork(blocks)
        original.check_block(blocks[0], blocks[1], self._dialect)
        for parent, block in zip(blocks[fork - 1 :], blocks[fork:], strict=False):
            original.check_block(parent, block, self._dialect)
        self.begin(blocks[0])
        left, joined = self.blocks[fork:], list(blocks[fork:])
        del self.blocks[fork:]
        self.confirmed -= Counter(text for block in left for text in block.transactions)
        self.size -= sum(map(self._size, left))
        for block in joined:
            self._place(block)
        return left, joined

    def _fork(self, blocks: Sequence[Block]) -> int:
        """How many blocks both have. Any two geneses count as equal: each peer makes its own."""
        pairs = zip(self.blocks[1:], blocks[1:], strict=False)
        return 1 + next(
            (at for at, (one, other) in enumerate(pairs) if one != other),
            min(len(self.blocks), len(blocks)) - 1,
        )

    def _place(self, block: Block) -> None:
        self.confirmed.update(block.transactions)
        self.blocks.append(block)
        self._shown = ()
        self.size += self._size(block)

    def _size(self, block: Block) -> int:
        """Bytes that a block takes in an answer."""
        return len(self._printed((block,)).encode())

    def check(self) -> None:
        """Assert every invariant, once for each state."""
        if self._checked is self.shown:
            return
        self._checked = self.shown
        for parent, block in zip(self.blocks, self.blocks[1:], strict=False):
            assert block.index == parent.index + 1
        assert self.confirmed == Counter(
            text for block in self.blocks for text in block.transactions
        )
        assert self.size == sum(map(self._size, self.blocks))
        assert self.shown == tuple(self.blocks)
