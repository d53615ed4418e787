"""The consensus rules for blocks: each has one error class and one function.

Rules that all ledgers share are here; the errors of a single ledger derive from `InvalidBlock` in
that ledger's module. Each rule is checked as early as possible: size and work before a block may
wait for its parent, and rules that depend on the parent in the `validate` function of the
`BlockTree`. Log lines and metrics count errors by their `rule`.

An honest peer checks a block before it passes it on, so these errors cost a peer its budget.
The exception is a timestamp that is too new, since our own clock may be wrong.

**Roots.** The hash over a list of transactions is the Merkle tree hash of RFC 6962. Leaves and
nodes are hashed with different prefixes, so that a node cannot pass for a leaf, and an odd node
moves up unchanged. Bitcoin does neither: there, a list and the same list with its end repeated have
the same root (CVE-2012-2459).
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Hashable, Iterable, Sequence
from itertools import islice
from typing import ClassVar

from nonsuch.errors import RemoteError, shown
from nonsuch.work.target import Target

__all__ = [
    "AHEAD_SECONDS_MAX",
    "MEDIAN_BLOCKS",
    "DoubleTransaction",
    "InsufficientWork",
    "InvalidBlock",
    "TimestampTooNew",
    "TimestampTooOld",
    "TooLarge",
    "WrongGenesis",
    "WrongParent",
    "WrongRoot",
    "WrongTarget",
    "WrongVersion",
    "check_genesis",
    "check_parent",
    "check_root",
    "check_size",
    "check_target",
    "check_timestamp",
    "check_unique",
    "check_work",
    "merkle_root",
]

MEDIAN_BLOCKS = 11
"""A block must be dated after the median of this many before it: Bitcoin Core's nMedianTimeSpan."""

AHEAD_SECONDS_MAX = 2 * 60 * 60
"""How far a block may be dated ahead of a node's clock: Bitcoin Core's MAX_FUTURE_BLOCK_TIME."""

LEAF = b"\x00"
NODE = b"\x01"
"""RFC 6962, section 2.1: the prefixes of a leaf and of two nodes."""


class InvalidBlock(RemoteError):
    """A block breaks a rule. `rule` is the rule's name in log lines and metrics."""

    rule: ClassVar[str] = "block"
    cost: ClassVar[int] = 1000


class InsufficientWork(InvalidBlock):
    """The hash does not meet the target."""

    rule = "work"


class WrongVersion(InvalidBlock):
    """The block has a version that this ledger does not support."""

    rule = "version"


class WrongTarget(InvalidBlock):
    """The target is not the one that the chain requires at this height."""

    rule = "target"


class WrongGenesis(InvalidBlock):
    """The first block is not the one that this chain begins with."""

    rule = "genesis"


class WrongParent(InvalidBlock):
    """The block does not follow the parent that it must follow."""

    rule = "parent"


class WrongRoot(InvalidBlock):
    """The root in the header is not the root of the block's transactions."""

    rule = "root"


class DoubleTransaction(InvalidBlock):
    """The block has the same transaction twice."""

    rule = "double"


class TooLarge(InvalidBlock):
    """The block takes more bytes than allowed."""

    rule = "size"


class TimestampTooOld(InvalidBlock):
    """The block's timestamp is not after the median of the blocks before it."""

    rule = "old"


class TimestampTooNew(InvalidBlock):
    """The timestamp is in the future. It costs nothing, since our clock may be the wrong one."""

    rule = "new"
    cost: ClassVar[int] = 0


def check_work(rank: int, target: Target) -> None:
    """Raise `InsufficientWork` unless the target admits a hash of this rank (`Puzzle.rank`)."""
    if not target.admits(rank):
        raise InsufficientWork(f"the hash {rank:064x} is above the target {target}")


def check_target(target: Target, wanted: Target) -> None:
    """Raise `WrongTarget` unless a block has the target that the chain's rule requires."""
    if target != wanted:
        raise WrongTarget(f"the target is {target}, but must be {wanted}")


def check_genesis(genesis: bytes, wanted: bytes) -> None:
    """Raise `WrongGenesis` unless `genesis` is the id of this chain's first block."""
    if genesis != wanted:
        raise WrongGenesis(f"the first block is {genesis.hex()}, but must be {wanted.hex()}")


def check_parent(parent: bytes, wanted: bytes) -> None:
    """Raise `WrongParent` unless a block names the parent that it must follow."""
    if parent != wanted:
        raise WrongParent(f"the block follows {parent.hex()}, but must follow {wanted.hex()}")


def check_size(size: int, maximum: int) -> None:
    """Raise `TooLarge` if a block takes more than `maximum` bytes."""
    if size > maximum:
        raise TooLarge(f"the block takes {size} bytes; at most {maximum} are allowed")


def check_timestamp(
    timestamp: int,
    ancestor_timestamps: Iterable[int],
    now_timestamp: float,
    *,
    ahead_seconds_max: int = AHEAD_SECONDS_MAX,
) -> None:
    """Check that a block is later than the median of those before it, and not in the future.

    All are Unix seconds; `ancestor_timestamps` come newest first, and only `MEDIAN_BLOCKS` are
    read. Raises `TimestampTooOld` and `TimestampTooNew`. Source: Bitcoin Core, src/validation.cpp,
    ContextualCheckBlockHeader; `GetMedianTimePast` takes the later of two middle ones.
    """
    past = sorted(islice(ancestor_timestamps, MEDIAN_BLOCKS))
    if past and timestamp <= past[len(past) // 2]:
        raise TimestampTooOld(
            f"the timestamp {shown(timestamp)} is not after {past[len(past) // 2]},"
            f" the median of the {len(past)} blocks before"
        )
    if timestamp > now_timestamp + ahead_seconds_max:
        raise TimestampTooNew(
            f"the timestamp {shown(timestamp)} is more than {ahead_seconds_max} s after"
            f" {now_timestamp:.0f}, the time here"
        )


def check_unique(keys: Collection[Hashable]) -> None:
    """Raise `DoubleTransaction` if a key occurs twice."""
    if len(set(keys)) < len(keys):
        raise DoubleTransaction("the block has the same transaction twice")


def check_root(root: bytes, leaves: Sequence[bytes]) -> None:
    """Raise `WrongRoot` unless `root` is the `merkle_root` of these transactions."""
    expected = merkle_root(leaves)
    if root != expected:
        raise WrongRoot(f"the root is {root.hex()}, but the transactions have {expected.hex()}")


def merkle_root(leaves: Sequence[bytes]) -> bytes:
    """The 32 bytes of RFC 6962's Merkle tree hash (section 2.1) of these leaves."""
    if not leaves:
        return hashlib.sha256().digest()
    sha256 = hashlib.sha256
    nodes = [sha256(LEAF + leaf).digest() for leaf in leaves]
    count = len(nodes)
    while count > 1:
        # The RFC splits the list from the top, at a power of two; pairs from the bottom give the
        # same tree. Each level overwrites the beginning of the level below.
        pairs = count // 2
        for index in range(pairs):
            nodes[index] = sha256(NODE + nodes[2 * index] + nodes[2 * index + 1]).digest()
        if count % 2:
            nodes[pairs] = nodes[count - 1]
            pairs += 1
        count = pairs
    return nodes[0]
