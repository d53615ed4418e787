"""A chain that follows the original rule: a list of blocks, replaced by any longer valid one.

The dialects send whole chains, so there is no tree. A received chain is compared with ours block by
block, and the blocks after the last common one are checked. If two chains have the same length,
published peers keep the one whose last block has the earlier timestamp, compared as text. Our peers
do the same; if the timestamps are equal too, the smaller last hash wins.

The rule leaves little to check. The proofs repeat in a fixed cycle, whatever the blocks contain, so
a longer chain costs no work (`original.py`). Two transactions with the same sender and content are
the same transaction here, whatever their times.

**Blocks of published peers** are accepted as those peers make them. They may mine a transaction
again that is already in the chain, so a chain may contain it twice; our peers never do that. In
`text` they put all waiting transactions into one block, five or more, and hardly check their form.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence

import msgspec

from nonsuch.chain.validation import InvalidBlock, WrongGenesis
from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS
from nonsuch.networks.peer.dialects.messages import (
    ANSWER_BYTES_MAX,
    BLOCKS_MAX,
    Block,
    Entry,
    Transaction,
    parse_request,
)
from nonsuch.networks.peer.dialects.records import chain_text, json_chain_text
from nonsuch.networks.peer.dialects.text import TEXT
from nonsuch.networks.peer.original import current_hash, follows, genesis, is_genesis, whole_hash

WAITING_BYTES_MAX = 2**19
"""Bytes of an answer that are reserved for a pool of a thousand transactions."""

CHAIN_BYTES_MAX = ANSWER_BYTES_MAX - WAITING_BYTES_MAX
"""A longer chain would not fit into one answer, so it is never made."""

BLOCK_BYTES_MAX = 5000
"""Our longest block: five contents of 70 characters, each printed by Python in ten bytes."""

_ANY_TRANSACTION = re.compile(r"tx\|[A-Za-z0-9]+\|.*", re.DOTALL)
"""What a published `text` peer accepts as a transaction."""


class WrongLink(InvalidBlock):
    """A block that cannot follow the previous one."""

    rule = "link"


def is_transaction(text: str) -> bool:
    """Whether a text is a transaction in the form that blocks contain."""
    try:
        return isinstance(parse_request(text), Transaction)
    except RemoteProtocolError:
        return False


class OriginalChain:
    """The blocks, how often each transaction is in them, and their size in an answer."""

    def __init__(self, dialect: str, timestamp: str) -> None:
        self._dialect = dialect
        self._printed = json_chain_text if dialect == TEXT else chain_text
        self.blocks = [genesis(dialect, timestamp)]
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
        parent = tip.current_hash or whole_hash(tip)
        digest = current_hash(parent, entries, proof)
        return Block(tip.index + 1, timestamp, texts, proof, parent, digest)

    def begin(self, block: Block) -> None:
        """Replace the genesis. Raises `WrongGenesis`."""
        if not is_genesis(block):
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
        self._check(self.tip, block)
        self._place(block)

    def is_better(self, blocks: Sequence[Block]) -> bool:
        """Whether this chain, if valid, would replace ours. A genesis alone never does."""
        return len(blocks) > 1 and _standing(blocks) < _standing(self.blocks)

    def adopt(self, blocks: Sequence[Block]) -> tuple[list[Block], list[Block]]:
        """Take a better chain. Returns the blocks that left ours, and those that joined it.

        Raises `InvalidBlock`, and then nothing has changed.
        """
        fork = self._fork(blocks)
        self._check(blocks[0], blocks[1])
        for parent, block in zip(blocks[fork - 1 :], blocks[fork:], strict=False):
            self._check(parent, block)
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

    # The rules.

    def _check(self, parent: Block, block: Block) -> None:
        """Check one block against the previous one."""
        if not follows(parent, block):
            raise WrongLink(f"block {block.index} does not follow block {parent.index}")
        if block.times and block.current_hash != _hash_with_times(block):
            raise WrongLink(f"block {block.index} does not match its own hash")
        texts = block.transactions
        if len(texts) < BLOCK_TRANSACTIONS or (
            len(texts) > BLOCK_TRANSACTIONS and self._dialect != TEXT
        ):
            raise WrongLink(f"a block needs {BLOCK_TRANSACTIONS} transactions, not {len(texts)}")
        if not all(map(self.is_transaction, texts)):
            raise WrongLink("a block contains a text that is not a transaction")

    def is_transaction(self, text: str) -> bool:
        """Whether the blocks of this dialect may contain a text."""
        if self._dialect == TEXT:
            return _ANY_TRANSACTION.fullmatch(text) is not None
        return is_transaction(text)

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


def _standing(blocks: Sequence[Block]) -> tuple[int, str, str]:
    """A sort key; the smallest wins: the longest chain, then the earliest last block."""
    tip = blocks[-1]
    return -len(blocks), tip.timestamp, tip.current_hash


def _hash_with_times(block: Block) -> str:
    entries = zip(block.transactions, block.times, strict=True)
    return current_hash(block.previous_hash, entries, block.proof)
