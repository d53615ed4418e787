"""A regtest chain inside this process, judged by Bitcoin Core's own consensus code.

Only the blocks are kept. The code judges them again at each start, which takes a second for each
1,000 blocks.
"""

from __future__ import annotations

import contextlib
import sys
from collections import deque
from collections.abc import Iterator, Sequence
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING

from msgspec.structs import replace

from nonsuch.errors import LocalError, install_advice
from nonsuch.extras.bitcoin.bitcoind.block_store import BlockStore
from nonsuch.extras.bitcoin.bitcoind.block_types import BlockEntry, ParsedBlock
from nonsuch.extras.bitcoin.bitcoind.consensus import Consensus
from nonsuch.extras.bitcoin.bitcoind.transactions import read_block
from nonsuch.extras.bitcoin.block import HEADER_BYTES, hash_text
from nonsuch.extras.bitcoin.coinbase import compact_size

if TYPE_CHECKING:
    import pbk

MEDIAN_BLOCKS = 11
"""Bitcoin Core, CBlockIndex::nMedianTimeSpan."""

SEEN_MAX = 10_000
"""Blocks whose branches are still known after the chain was built again."""

VALID = "UNSET"
"""The consensus code's name for a block without mistakes."""

WITHDRAWN_MAX = 1000
"""They are in memory, and a block may have 4 MB. Tests reorganise a chain by a few blocks."""


class InvalidBlock(LocalError):
    """These bytes are not a block."""


class _NotDamaged(Exception):
    """The blocks cannot be read again for a reason that lies outside of their file."""


class Regtest:
    """A chain that is kept in a folder, or only in memory."""

    def __init__(self, folder: Path | None = None) -> None:
        self._kernel = import_kernel()
        self._folder = folder
        self._invalidated = InvalidatedBlocks()
        self._seen: deque[str] = deque(maxlen=SEEN_MAX)
        self._is_stuck = False
        with contextlib.ExitStack() as undone:
            self._store = None if folder is None else BlockStore(folder)
            if self._store is not None:
                undone.callback(self._store.close)
            self._consensus = Consensus(self._kernel, folder)
            undone.callback(self._consensus.close)
            if self._store is not None:
                self._load_blocks(self._store)
            undone.pop_all()

    def _load_blocks(self, store: BlockStore) -> None:
        try:
            store.read(self._replay_block)
        except _NotDamaged as error:
            raise LocalError(f"cannot use the chain in {store.folder}: {error}") from None

    def _replay_block(self, block: bytes) -> None:
        """Take a block that was valid before. Raises `InvalidBlock` if it has changed."""
        parsed = self._to_kernel_block(block)
        try:
            self._validate_and_record(parsed)
        except LocalError as error:
            raise _NotDamaged(str(error)) from None
        verdict = self._consensus.verdicts.get(str(parsed.block_hash), VALID)
        if verdict == "TIME_FUTURE":
            raise _NotDamaged("it has a block from the future; set the clock of this machine")
        if verdict != VALID:
            raise InvalidBlock(f"its next block is invalid ({verdict})")

    def _validate_and_record(self, block: pbk.Block) -> bool:
        is_new = self._consensus.validate(block)
        if is_new:
            self._seen.append(str(block.block_hash))
        return is_new

    def close(self) -> None:
        """Free the chain. One without a folder is lost."""
        self._consensus.close()
        if self._store is not None:
            self._store.close()

    @property
    def _chainstate(self) -> pbk.ChainstateManager:
        return self._consensus.manager

    # The chain.

    @property
    def height(self) -> int:
        """The height of the last block."""
        return int(self._chainstate.get_active_chain().height)

    @property
    def tip(self) -> BlockEntry:
        """The last block."""
        return self.at(self.height)

    def at(self, height: int) -> BlockEntry:
        """The block at a height of the best chain."""
        return self._to_block_entry(self._chainstate.get_active_chain().block_tree_entries[height])

    def find(self, block_hash: str) -> BlockEntry | None:
        """A block of any branch; None if it is not known."""
        if withdrawn := self._invalidated.find(block_hash):
            return withdrawn[0]
        entry = self._find_tree_entry(block_hash)
        return None if entry is None else self._to_block_entry(entry)

    def data(self, block_hash: str) -> bytes:
        """A whole block that is known."""
        if withdrawn := self._invalidated.find(block_hash):
            return withdrawn[1]
        return bytes(self._chainstate.blocks[self._find_tree_entry(block_hash)])

    def median(self, entry: BlockEntry) -> int:
        """The median time of a block and the ten before it, which the next one must exceed."""
        times = [entry.timestamp]
        while len(times) < MEDIAN_BLOCKS and (before := self.find(entry.parent)):
            entry = before
            times.append(entry.timestamp)
        return sorted(times)[len(times) // 2]

    def _find_tree_entry(self, block_hash: str) -> pbk.BlockTreeEntry | None:
        key = self._kernel.BlockHash(bytes.fromhex(block_hash)[::-1])
        with contextlib.suppress(KeyError):
            return self._chainstate.block_tree_entries[key]
        return None

    def _to_block_entry(self, entry: pbk.BlockTreeEntry) -> BlockEntry:
        is_active = entry in self._chainstate.get_active_chain().block_tree_entries
        return BlockEntry.of(bytes(entry.block_header), int(entry.height), is_active=is_active)

    # Blocks.

    def add(self, block: bytes, about: str = "") -> str | None:
        """Have the kernel judge a block, and add it if it is valid.

        Returns the name of its verdict, which is UNSET for a valid block. Returns None without one:
        for a known block, and for a block of a branch that is not longer than the best. The kernel
        judges such a branch when it becomes longer; `about` is then the hash of an earlier block.
        """
        parsed = self._to_kernel_block(block)
        block_hash = str(parsed.block_hash)
        if self._invalidated.find(block_hash):
            return "CACHED_INVALID"
        if self._invalidated.find(hash_text(block[4:36])):
            return "INVALID_PREV"
        if self._is_stuck:
            self._rebuild_chain([*self._valid_blocks()])
        try:
            is_new = self._validate_and_record(parsed)
        except LocalError:
            self._is_stuck = True
            raise
        verdict = self._consensus.verdicts.get(block_hash)
        if self._store is not None and is_new and verdict in (None, VALID):
            self._store.add(block)
        return self._consensus.verdicts.get(about or block_hash)

    def write(self) -> None:
        """Write the new blocks to the disk. Raises `LocalError` if it is full; then try again."""
        if self._store is not None:
            self._store.write()

    def check(self) -> None:
        """Keep the file of the chain at its path. Raises `LocalError` if that is impossible."""
        if self._store is not None:
            self._store.check()

    def invalidate(self, block_hash: str) -> None:
        """Build the chain again without a block that is known, and without those after it."""
        entry = self.find(block_hash)
        assert entry is not None, "the caller has looked"
        if not entry.height or self.height - entry.height >= WITHDRAWN_MAX:
            raise LocalError(
                f"only the last {WITHDRAWN_MAX} blocks of the chain can be declared invalid, and"
                " never the first one"
            )
        self._invalidated.declare(block_hash)
        try:
            self._rebuild_chain([*self._valid_blocks()])
        except LocalError:
            self._invalidated.release(block_hash)
            raise

    def _rebuild_chain(self, blocks: Sequence[bytes]) -> None:
        """Build the chain again from these blocks. It stays as it is if that is impossible."""
        new = Consensus(self._kernel, self._folder)
        try:
            for block in blocks:
                new.validate(self._to_kernel_block(block))
            if self._store is not None:
                self._store.replace(blocks)
        except LocalError:
            new.close()
            raise
        self._consensus.close()
        self._consensus, self._is_stuck = new, False

    def reconsider(self, block_hash: str) -> None:
        """Declare a block valid again, and those before and after it."""
        for block in self._invalidated.release(block_hash):
            self.add(block)

    def _valid_blocks(self) -> Iterator[bytes]:
        """All blocks that are not declared invalid: the best chain first, then the branches."""
        others = {name: self._find_tree_entry(name) for name in self._seen}
        branches = (self._to_block_entry(node) for node in others.values() if node is not None)
        chain = [self.at(height) for height in range(1, self.height + 1)]
        rest = [branch for branch in branches if not branch.is_active]
        for entry in (*chain, *sorted(rest, key=lambda block: block.height)):
            data = self.data(entry.hash)
            if not self._invalidated.add_if_invalid(replace(entry, is_active=False), data):
                yield data

    def parse(self, block: bytes) -> ParsedBlock:
        """The parts of a block. Raises `InvalidBlock` for other bytes."""
        parsed = self._to_kernel_block(block)
        size = len(parsed.transactions)
        coinbase = bytes(parsed.transactions[0]) if size else b""
        count, rest = compact_size(size), block[HEADER_BYTES:]
        rest = rest[len(count) + len(coinbase) :]
        return ParsedBlock(block[:HEADER_BYTES], count, coinbase, rest)

    def fees(self, block_hash: str) -> tuple[int, ...]:
        """What each transaction of a block left to the miner; the coinbase is not among them.

        Nothing is known of a block that was never in the best chain.
        """
        entry = self._find_tree_entry(block_hash)
        if entry is None or not entry.height:
            return ()
        try:
            spent = self._chainstate.block_spent_outputs[entry].transactions
        except RuntimeError:
            return ()
        before = (sum(int(coin.output.amount) for coin in tx.coins) for tx in spent)
        others = read_block(self.data(block_hash))[1:]
        after = (sum(output.value for output in tx.outputs) for tx in others)
        return tuple(inputs - outputs for inputs, outputs in zip(before, after, strict=True))

    def is_root_right(self, block: bytes) -> bool:
        """Whether the Merkle root of a block fits its transactions."""
        kernel = self._kernel
        parameters = kernel.ChainParameters(kernel.ChainType.REGTEST)
        flags = kernel.BlockCheckFlags.MERKLE
        state = self._to_kernel_block(block).check(parameters.consensus_params, flags)
        return bool(state.block_validation_result != kernel.BlockValidationResult.MUTATED)

    def _to_kernel_block(self, block: bytes) -> pbk.Block:
        try:
            return self._kernel.Block(block)
        except RuntimeError:
            raise InvalidBlock("these bytes are not a block") from None

    def active(self, first: int = 1) -> Iterator[bytes]:
        """All blocks of the best chain from a height on."""
        for height in range(first, self.height + 1):
            yield self.data(self.at(height).hash)


def import_kernel() -> ModuleType:
    """The package with Bitcoin Core's consensus code.

    Raises `LocalError`, which says what to install, if this system does not have it.
    """
    with contextlib.suppress(ImportError, OSError):
        return import_module("pbk")
    raise LocalError(
        f"the regtest node inside this program is not installed: {_install_advice()};"
        " or run nonsuch bitcoin pool, which uses a node of your own with --node"
    )


def _install_advice() -> str:
    if sys.maxsize < 2**32:
        return "use a 64-bit system"
    if sys.version_info >= (3, 14):  # pip takes no wheel of an older Python; dev.py does.
        return "start it with dev.py in a checkout, or use Python 3.13 and the extra `bitcoin`"
    return install_advice("bitcoin")


class InvalidatedBlocks:
    """Blocks that a caller has declared invalid, and all blocks after them, parents first.

    The consensus code inside this process has no such function. So the chain is built again without
    these blocks, and they stay here until they are valid again, or the process ends. `_declared`
    are those that a caller has named.
    """

    def __init__(self) -> None:
        self._declared: set[str] = set()
        self._blocks: dict[str, tuple[BlockEntry, bytes]] = {}

    def declare(self, block_hash: str) -> None:
        """From now on, `add_if_invalid` returns true for this block and those after it."""
        self._declared.add(block_hash)

    def add_if_invalid(self, entry: BlockEntry, data: bytes) -> bool:
        """Keep a block if it is invalid. Returns whether it is."""
        if entry.hash not in self._declared and entry.parent not in self._blocks:
            return False
        self._blocks[entry.hash] = entry, data
        if len(self._blocks) > WITHDRAWN_MAX:
            oldest = next(iter(self._blocks))
            del self._blocks[oldest]
            self._declared.discard(oldest)
        return True

    def find(self, block_hash: str) -> tuple[BlockEntry, bytes] | None:
        """A block that is here; None for others."""
        return self._blocks.get(block_hash)

    def release(self, block_hash: str) -> list[bytes]:
        """Declare a block valid, with those before and after it. Returns those that are now."""
        valid = {block_hash}
        for entry, _data in self._blocks.values():
            if entry.parent in valid:
                valid.add(entry.hash)
        while (withdrawn := self._blocks.get(block_hash)) is not None:
            block_hash = withdrawn[0].parent
            valid.add(block_hash)
        self._declared -= valid
        before, self._blocks = self._blocks, {}
        return [data for entry, data in before.values() if not self.add_if_invalid(entry, data)]
