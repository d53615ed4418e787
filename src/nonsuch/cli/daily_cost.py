"""A node that makes many blocks a second says once what a day at that pace will cost.

Defaults suit a lesson of some minutes. People who leave such a node running overnight should not
learn the price from a full disk.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from time import monotonic
from typing import NamedTuple

from nonsuch.cli.facts import FastChain
from nonsuch.cli.logs import Logger
from nonsuch.cli.serving import Job
from nonsuch.live.driver import Node
from nonsuch.live.journal import Journal

BLOCKS_PER_SECOND_MIN = 3
"""The least pace of a node's own blocks that it reports: a quarter of a million blocks a day."""

SAMPLE_SECONDS = 5.0
"""The pace is measured for this long, after an equally long time in which it was high too. That
first time may include the start of the search, and blocks that the node has fetched from others."""

DAY_SECONDS = 86_400


class ChainSize(NamedTuple):
    """The blocks that a node has made, all blocks that it has, and the memory for one of them."""

    made: int
    blocks: int
    block_memory_bytes: int = 0


def report_daily_cost(
    size: Callable[[], ChainSize], journal: Journal | None, log: Logger, advice: str
) -> Job:
    """A job that logs `FastChain` at most once. `advice` names the option that slows the node."""

    def sample() -> tuple[float, ChainSize, int]:
        return monotonic(), size(), 0 if journal is None else journal.kept_bytes

    async def report(_node: Node) -> None:
        was_fast = False
        while True:
            began, before, disk_before = sample()
            await asyncio.sleep(SAMPLE_SECONDS)
            ended, after, disk_after = sample()
            seconds, blocks = ended - began, after.blocks - before.blocks
            is_fast = after.made - before.made >= BLOCKS_PER_SECOND_MIN * seconds
            if was_fast and is_fast:
                break
            was_fast = is_fast
        grown = disk_after - disk_before, blocks * after.block_memory_bytes
        disk, memory = (max(0, round(count * DAY_SECONDS / seconds)) for count in grown)
        if disk or memory:
            log(FastChain(round(blocks / seconds), disk, memory, advice))

    return report
