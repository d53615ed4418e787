"""Keeps a pool informed of its Bitcoin node, and brings found blocks there.

The pool asks the node to wait for the next block, and gets the answer as soon as it is there. Such
a question keeps one of Bitcoin Core's few threads until the wait ends, even if the pool has gone.
So each wait is short, and another one follows. The long polls of `getblocktemplate` have no limit:
after some restarts of a pool, the node would have no thread left.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable

from msgspec import Struct

from nonsuch.errors import NonsuchError
from nonsuch.extras.bitcoin import node_messages
from nonsuch.extras.bitcoin.bitcoind.interface import BitcoinNode
from nonsuch.extras.bitcoin.node_messages import BlockJudged, FoundBlock
from nonsuch.extras.bitcoin.template import Template

POLL_SECONDS = 1.0
"""Time between two tries after an error, and between two questions to a node that cannot wait."""

WAIT_SECONDS = 2.0
"""Longest wait for the next block. A node with a single thread takes a found block after it."""

REFRESH_SECONDS = 30.0
"""Age at which a template is replaced, so that jobs have a recent time. Devices leave a pool that
is silent for one or two minutes."""

SUBMIT_SECONDS = 600.0
"""How long the pool tries to send a found block to its node, which needs minutes to restart."""


async def follow(
    node: BitcoinNode,
    deliver: Callable[[object], None],
    blocks: asyncio.Queue[node_messages.ToNode],
    *,
    poll_seconds: float = POLL_SECONDS,
    refresh_seconds: float = REFRESH_SECONDS,
    submit_seconds: float = SUBMIT_SECONDS,
) -> None:
    """Deliver `NewTemplate`, `NodeTold`, `BlockJudged` and `ChainTold` until cancelled.

    `blocks` has the blocks for the node, and questions about them.
    """
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(_TemplateWatcher(node, deliver, poll_seconds, refresh_seconds).run())
        while True:
            block = await blocks.get()
            if isinstance(block, node_messages.BlockAsked):  # No found block waits for the answer.
                tasks.create_task(_report_won_or_lost(node, deliver, block))
            elif isinstance(block, node_messages.ChainAsked):
                tasks.create_task(_fetch_mined_blocks(node, deliver, block))
            else:
                deliver(await _submit_with_retries(node, block, poll_seconds, submit_seconds))


class _TemplateWatcher(Struct, eq=False):
    """Delivers each new template, and what is wrong with the node."""

    node: BitcoinNode
    deliver: Callable[[object], None]
    poll_seconds: float
    refresh_seconds: float
    latest: Template | None = None
    last_trouble: str | None = None

    async def run(self) -> None:
        while True:
            try:
                self.latest = await self._next_template()
            except NonsuchError as error:
                self._report_trouble(str(error))
                await asyncio.sleep(self.poll_seconds)
            else:
                self._report_trouble("")
                self.deliver(node_messages.NewTemplate(self.latest))

    def _report_trouble(self, why: str) -> None:
        if why != self.last_trouble:
            self.last_trouble = why
            self.deliver(node_messages.NodeTold(why))

    async def _next_template(self) -> Template:
        """The next template: at once after an error, otherwise when there is a reason for it."""
        if self.latest is None or self.last_trouble:
            return await self.node.template()
        has_grown = await self._wait_until_outdated(self.latest)
        template = await self.node.template()
        if has_grown and template.parent == self.latest.parent:
            await asyncio.sleep(self.poll_seconds)  # Two nodes that differ may share an address.
        return template

    async def _wait_until_outdated(self, latest: Template) -> bool:
        """Wait until the chain has grown, or the template is old. Returns whether it has grown."""
        clock = asyncio.get_running_loop().time
        wait_seconds = min(WAIT_SECONDS, self.refresh_seconds)
        old_at = clock() + self.refresh_seconds
        while True:
            waited_at = clock() + wait_seconds
            if await self.node.has_grown(latest, wait_seconds):
                return True
            if clock() >= old_at:
                return False
            if clock() < waited_at:  # This node cannot wait.
                await asyncio.sleep(self.poll_seconds)


async def _report_won_or_lost(
    node: BitcoinNode, deliver: Callable[[object], None], query: node_messages.BlockAsked
) -> None:
    with contextlib.suppress(NonsuchError):  # The core asks again when the chain grows.
        deliver(BlockJudged(query.number, "won" if await node.has(query.hash) else "lost"))


async def _fetch_mined_blocks(
    node: BitcoinNode, deliver: Callable[[object], None], query: node_messages.ChainAsked
) -> None:
    with contextlib.suppress(NonsuchError):  # The core asks again when the chain grows.
        deliver(node_messages.ChainTold(await node.blocks_from(query.height)))


async def _submit_with_retries(
    node: BitcoinNode, block: FoundBlock, poll_seconds: float, submit_seconds: float
) -> BlockJudged:
    clock = asyncio.get_running_loop().time
    late_at = clock() + submit_seconds
    while True:
        try:
            verdict = await node.submit(block.data)
        except NonsuchError as error:
            if clock() >= late_at:
                return BlockJudged(block.number, "unreached", str(error))
            await asyncio.sleep(poll_seconds)
        else:
            return BlockJudged(block.number, verdict.result, verdict.why)
