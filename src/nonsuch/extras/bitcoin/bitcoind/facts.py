"""What happens to the chain of the embedded node."""

from __future__ import annotations

from nonsuch import reporting


class _Fact(reporting.Fact, frozen=True):
    """A fact about the last block of the chain."""

    height: int
    hash: str


class BlockAdded(_Fact, frozen=True):
    """A block is the new end of the chain."""


class BlockRefused(reporting.Fact, frozen=True):
    """A block did not become the end of the chain. `why` is Bitcoin Core's word for it."""

    hash: str
    why: str


class BlockInvalidated(_Fact, frozen=True):
    """A caller has declared a block invalid. The last block of the chain has this height now."""
