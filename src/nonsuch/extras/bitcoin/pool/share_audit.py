"""Whether a block has paid what the journal of its pool says, and whether that follows from work.

The block itself comes from a node, so the pool cannot have changed it.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence

import msgspec

from nonsuch.extras.bitcoin.pool.found_blocks import UNKNOWN
from nonsuch.extras.bitcoin.pool.records import BlockKept, BlockShared
from nonsuch.extras.bitcoin.pool.reward_split import Split, earned_satoshis

ROUNDING = 1e-6
"""Two sums of the same shares differ by less than this part."""

EARLIER_ADDRESSES_MAX = 500
"""Versions that wrote no `BlockShared.total` paid only this many addresses."""


class Payment(msgspec.Struct, frozen=True):
    """The `part` of the work that a script has, the satoshis for it, and what the block pays."""

    script: bytes
    part: float
    earned: int
    paid: int


class SharedBlock(msgspec.Struct, frozen=True):
    """A block on disk that several addresses share."""

    block: BlockKept
    shared: BlockShared

    @property
    def payments(self) -> tuple[Payment, ...]:
        """What each address gets, the one with the most work first."""
        works, paid = dict(self.shared.works), {pays: value for value, pays in self.shared.outputs}
        total, earned = sum(works.values()), earned_satoshis(works, sum(paid.values()))
        return tuple(
            Payment(script, works[script] / total, earned[script], paid.get(script, 0))
            for script in sorted(works, key=lambda script: (-works[script], script))
        )

    @property
    def may_lack_addresses(self) -> bool:
        """Whether an earlier version may have left out the addresses with the least work."""
        return not self.shared.total and len(self.shared.works) == EARLIER_ADDRESSES_MAX

    def problems(self, parent: bytes, outputs: Iterable[tuple[int, bytes]]) -> tuple[str, ...]:
        """What is wrong, if the chain has this block with this `parent` and these outputs."""
        shared, problems = self.shared, []
        if _nonzero_outputs(outputs) != _nonzero_outputs(shared.outputs):
            problems.append("the block pays other outputs than the journal says")
        if parent != shared.parent:
            problems.append("the lots were drawn with another hash than that of the block before")
        split = Split(dict(shared.works), shared.room, shared.parent)
        if split.outputs(sum(value for value, _ in shared.outputs)) != shared.outputs:
            problems.append("the outputs in the journal do not follow from the work in it")
        listed = sum(split.works.values())
        if shared.total and not math.isclose(listed, shared.total, rel_tol=ROUNDING):
            problems.append(
                f"the parts are wrong: these addresses have {listed / shared.total:.4%} of the work"
                " in the window, not all of it"
            )
        return tuple(problems)


def _nonzero_outputs(outputs: Iterable[tuple[int, bytes]]) -> list[tuple[int, bytes]]:
    return sorted(output for output in outputs if output[0])


def shared_blocks(records: Iterable[object]) -> tuple[SharedBlock, ...]:
    """The shared blocks of a journal, the oldest first."""
    blocks: dict[int, BlockKept] = {}
    shared: dict[int, BlockShared] = {}
    for record in records:
        if isinstance(record, BlockKept):
            blocks[record.number] = record
        elif isinstance(record, BlockShared):
            shared[record.number] = record
    return tuple(
        SharedBlock(blocks[number], shared[number]) for number in sorted(blocks.keys() & shared)
    )


def unexplained_blocks(records: Sequence[object]) -> tuple[BlockKept, ...]:
    """Blocks that only the chain had after a kill of the pool: the work behind them is unknown."""
    shared = {record.number for record in records if isinstance(record, BlockShared)}
    blocks = (r for r in records if isinstance(r, BlockKept) and r.worker == UNKNOWN)
    unexplained = (b for b in blocks if b.number not in shared)  # Miners choose any name.
    return tuple(sorted(unexplained, key=lambda block: block.number))
