"""Blocks that a caller has declared invalid, and all blocks after them.

The consensus code inside this process has no such function. So the chain is built again without
these blocks, and they stay here until they are valid again, or the process ends.
"""

from __future__ import annotations

from nonsuch.networks.bitcoin.bitcoind.blocks import Entry

WITHDRAWN_MAX = 1000
"""They are in memory, and a block may have 4 MB. Tests reorganise a chain by a few blocks."""


class Withdrawn:
    """These blocks, parents first. `_declared` are those that a caller has named."""

    def __init__(self) -> None:
        self._declared: set[str] = set()
        self._blocks: dict[str, tuple[Entry, bytes]] = {}

    def declare(self, block_hash: str) -> None:
        """From now on, `takes` returns true for this block and those after it."""
        self._declared.add(block_hash)

    def takes(self, entry: Entry, data: bytes) -> bool:
        """Keep a block if it is invalid. Returns whether it is."""
        if entry.hash not in self._declared and entry.parent not in self._blocks:
            return False
        self._blocks[entry.hash] = entry, data
        if len(self._blocks) > WITHDRAWN_MAX:
            oldest = next(iter(self._blocks))
            del self._blocks[oldest]
            self._declared.discard(oldest)
        return True

    def find(self, block_hash: str) -> tuple[Entry, bytes] | None:
        """A block that is here; None for others."""
        return self._blocks.get(block_hash)

    def release(self, block_hash: str) -> list[bytes]:
        """Declare a block valid, with those before and after it. Returns those that are now."""
        valid = {block_hash}
        for entry, _data in self._blocks.values():
            if entry.parent in valid:
                valid.add(entry.hash)
        while (found := self._blocks.get(block_hash)) is not None:
            block_hash = found[0].parent
            valid.add(block_hash)
        self._declared -= valid
        before, self._blocks = self._blocks, {}
        return [data for entry, data in before.values() if not self.takes(entry, data)]
