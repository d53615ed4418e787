"""Whether the number of blocks that a miner has made in a scenario fits its chances."""

from __future__ import annotations

import msgspec

ERROR_PROBABILITY = 1e-6
"""How often a fair run is called unfair, at most."""


class Share(msgspec.Struct, frozen=True):
    """The blocks that one miner has made, and its chance for each block of that time."""

    miner: str
    blocks: int
    chances: tuple[float, ...]


def is_share_likely(share: Share) -> bool:
    """Whether a miner has a likely number of blocks: neither too few nor too many.

    A fair miner fails with a probability of at most `ERROR_PROBABILITY`.
    """
    counts = [1.0]  # The probability of each number of blocks.
    for chance in share.chances:
        counts = [
            fewer * chance + same * (1 - chance)
            for fewer, same in zip([0.0, *counts], [*counts, 0.0], strict=True)
        ]
    few, many = sum(counts[: share.blocks + 1]), sum(counts[share.blocks :])
    return min(few, many) > ERROR_PROBABILITY / 2
