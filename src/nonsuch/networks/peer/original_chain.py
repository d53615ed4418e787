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
from nonsuch.networks.peer.dialects.plain_blocks import chain_text, json_chain_text
from nonsuch.networks.peer.dialects.text import TEXT
from nonsuch.networks.peer.dialects.transaction_identity import key_of

WAITING_BYTES_MAX = 2**19
"""Bytes of an answer that are reserved for a mempool of a thousand transactions."""

CHAIN_BYTES_MAX = ANSWER_BYTES_MAX - WAITING_BYTES_MAX
"""A longer chain would not fit into one answer, so it is never made."""

BLOCK_BYTES_MAX = 7000
"""Our longest block: five contents and times, if Python prints each character in ten bytes."""


class OriginalChain:
    """The blocks, how often each transaction's text is in them, and their size in an answer.

    `_keys` are the transactions that the blocks identify. In `pickle`, a block without times does
    not: `_untimed` has the date of the latest such block for each text.
    """

    def __init__(self, dialect: str, timestamp: str) -> None:
        self._dialect = dialect
        self._format_chain = json_chain_text if dialect == TEXT else chain_text
        self.blocks = [original.genesis(dialect, timestamp)]
        self.confirmed: Counter[str] = Counter()
        self._keys: set[str] = set()
        self._untimed: dict[str, str] = {}
        self.size = self._answer_bytes(self.blocks[0])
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

    def confirms(self, entry: Entry) -> bool:
        """Whether a block has exactly this transaction."""
        return key_of(entry, self._dialect) in self._keys

    def may_confirm(self, entry: Entry) -> bool:
        """Whether a block has this transaction, or a later block without times has its text."""
        text, time = entry
        return self.confirms(entry) or (text in self._untimed and time <= self._untimed[text])

    def keys_in(self, block: Block) -> list[str]:
        """The keys of a block's transactions; none if it does not identify them."""
        if self._dialect == TEXT:
            return list(block.transactions)
        entries = zip(block.transactions, block.times, strict=False)
        return [key_of(entry, self._dialect) for entry in entries]

    def next_block(self, entries: Sequence[Entry], proof: int, timestamp: str) -> Block:
        """The next block, with these entries of the mempool."""
        tip = self.tip
        texts = tuple(text for text, _ in entries)
        parent = tip.current_hash or original.whole_hash(tip)
        digest = original.current_hash(parent, entries, proof)
        times = () if self._dialect == TEXT else tuple(time for _, time in entries)
        return Block(tip.index + 1, timestamp, texts, proof, parent, digest, times)

    def begin(self, block: Block) -> None:
        """Replace the genesis. Raises `WrongGenesis`."""
        if not original.is_genesis(block):
            raise WrongGenesis(
                "the chain's first block is not a genesis: index 1, proof 100, no transactions"
            )
        self.size += self._answer_bytes(block) - self._answer_bytes(self.blocks[0])
        self.blocks[0] = block
        self._shown = ()

    def date_tip(self, timestamp: str) -> None:
        """Give the last block another date. No hash of our blocks contains it."""
        self.blocks[-1] = msgspec.structs.replace(self.tip, timestamp=timestamp)
        self.size = sum(map(self._answer_bytes, self.blocks))
        self._shown = ()

    def append(self, block: Block) -> None:
        """Add a block. Raises `InvalidBlock`."""
        original.check_block(self.tip, block, self._dialect)
        self._append_valid_block(block)

    def is_better(self, blocks: Sequence[Block]) -> bool:
        """Whether this chain, if valid, would replace ours. A genesis alone never does."""
        return len(blocks) > 1 and original.standing(blocks) < original.standing(self.blocks)

    def adopt(self, blocks: Sequence[Block]) -> tuple[list[Block], list[Block]]:
        """Take a better chain. Returns the blocks that left ours, and those that joined it.

        Raises `InvalidBlock`, and then nothing has changed.
        """
        fork = self._common_length(blocks)
        original.check_block(blocks[0], blocks[1], self._dialect)
        for parent, block in zip(blocks[fork - 1 :], blocks[fork:], strict=False):
            original.check_block(parent, block, self._dialect)
        self.begin(blocks[0])
        left, joined = self.blocks[fork:], list(blocks[fork:])
        del self.blocks[fork:]
        self.size -= sum(map(self._answer_bytes, left))
        if left:
            self.confirmed, self._keys, self._untimed = Counter(), set(), {}
            for block in self.blocks:
                self._index_transactions(block)
        for block in joined:
            self._append_valid_block(block)
        return left, joined

    def _common_length(self, blocks: Sequence[Block]) -> int:
        """How many blocks both have. Any two geneses count as equal: each peer makes its own."""
        pairs = zip(self.blocks[1:], blocks[1:], strict=False)
        return 1 + next(
            (index for index, (ours, theirs) in enumerate(pairs) if ours != theirs),
            min(len(self.blocks), len(blocks)) - 1,
        )

    def _append_valid_block(self, block: Block) -> None:
        self._index_transactions(block)
        self.blocks.append(block)
        self._shown = ()
        self.size += self._answer_bytes(block)

    def _index_transactions(self, block: Block) -> None:
        self.confirmed.update(block.transactions)
        if keys := self.keys_in(block):
            self._keys.update(keys)
            return
        for text in block.transactions:
            self._untimed[text] = max(block.timestamp, self._untimed.get(text, ""))

    def _answer_bytes(self, block: Block) -> int:
        return len(self._format_chain((block,)).encode())

    def check(self) -> None:
        """Assert every invariant, once for each state."""
        if self._checked is self.shown:
            return
        self._checked = self.shown
        for parent, block in zip(self.blocks, self.blocks[1:], strict=False):
            assert block.index == parent.index + 1
        texts = (text for block in self.blocks for text in block.transactions)
        assert self.confirmed == Counter(texts)
        assert self.size == sum(map(self._answer_bytes, self.blocks))
        assert self.shown == tuple(self.blocks)
