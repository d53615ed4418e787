"""Judges blocks without adding them to a chain.

The consensus code only judges a block that makes the best chain longer, and then keeps it. So there
is a copy of the chain. If the copy already has a block of the same height, empty blocks after the
new one make its branch the longest.
"""

from __future__ import annotations

from nonsuch.extras.bitcoin.bitcoind.random_payments import ANYONE
from nonsuch.extras.bitcoin.bitcoind.regtest import VALID, Regtest
from nonsuch.extras.bitcoin.bitcoind.templates import BlockBuilder

EMPTY_MAX = 50
"""If more empty blocks are needed, a new copy takes less time: each costs a millisecond."""


class DryRun:
    """A copy of a chain, which is made when it is first needed."""

    def __init__(self, chain: Regtest) -> None:
        self._chain = chain
        self._copy: Regtest | None = None

    def validate(self, block: bytes) -> str:
        """The name of the verdict on a block after the last one of the chain."""
        verdict = None if self._copy is None else self._validate_on_copy(self._copy, block)
        if verdict is None:
            self.close()
            self._copy = Regtest()
            verdict = self._validate_on_copy(self._copy, block)
        assert verdict is not None, "the block is longer than all others"
        return verdict

    def _validate_on_copy(self, copy: Regtest, block: bytes) -> str | None:
        """The verdict; None if this copy cannot give it any more."""
        self._sync_copy(copy)
        verdict = copy.add(block)
        if verdict is not None:
            return None if verdict == "CACHED_INVALID" else verdict
        block_hash = copy.parse(block).hash
        last, builder = copy.find(block_hash), BlockBuilder(copy)
        if last is None or copy.height - last.height >= EMPTY_MAX:
            return None
        while last is not None and not last.is_active:
            empty = builder.build(ANYONE, parent=last)
            verdict = copy.add(empty, about=block_hash)
            if verdict is not None:
                return verdict
            last = copy.find(copy.parse(empty).hash)
        return VALID

    def _sync_copy(self, copy: Regtest) -> None:
        height = self._chain.height
        while copy.find(self._chain.at(height).hash) is None:
            height -= 1
        for block in self._chain.active(height + 1):
            copy.add(block)

    def close(self) -> None:
        """Free the copy."""
        if self._copy is not None:
            self._copy.close()
            self._copy = None
