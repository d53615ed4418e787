"""How the miners of one peer share its blocks in a dialect, and what their speed is there.

Proofs do not depend on blocks, and repeat in a cycle. All miners search for the same number n, from
0 or 1 up, and n is below 400. So a faster processor saves less than a second, and no miner is ahead
by luck. **The speed of a miner is how soon after a new block it offers the next proof:**

* A miner program asks for the last proof once a second. It needs the rest of that second, which is
  random, and n / (hashes per second).
* Our own search begins when five transactions wait, and needs n / (hashes per second).

The first one gets the next block. `chances` computes how often each is first, and `Shares` compares
that with the blocks of a run.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

ERROR_PROBABILITY = 1e-6
"""How often a fair run is called unfair, at most."""

STEPS = 100
"""Parts of a second for which the chances are computed."""


class Share(msgspec.Struct, frozen=True):
    """The blocks that one miner has made, and its chance for each block of that time."""

    miner: str
    blocks: int
    chances: tuple[float, ...]


def chances(programs: Sequence[float], own_seconds: float) -> tuple[float, ...]:
    """The chance of each miner program to be first, and in the end that of our own search.

    `programs` are the seconds that the programs search. `own_seconds` is when our search ends.
    """
    found = [0.0] * len(programs)
    for step in range(STEPS):
        for number, searches in enumerate(programs):
            at = (step + 0.5) / STEPS + searches
            if at < own_seconds:
                chance = 1.0 / STEPS
                for other in (*programs[:number], *programs[number + 1 :]):
                    chance *= min(1.0, max(0.0, 1.0 - (at - other)))
                found[number] += chance
    return (*found, max(0.0, 1.0 - sum(found)))


def is_likely(share: Share) -> bool:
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
