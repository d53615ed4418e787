"""A Bitcoin node and its fallback nodes: a pool uses the first of them that works.

If the node in use fails, the pool asks the next one at once. It returns to an earlier one when that
works again. A node must have the same chain and not be behind, or miners would search old blocks.
All nodes get each found block.

A node can also be stuck without an error: Bitcoin Core gives templates for 20 minutes after it has
lost the Internet, and for ever if it has a peer in the local network. So the pool also changes to a
node that is ahead, if the one in use has not caught up at a second look.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from nonsuch.errors import NonsuchError
from nonsuch.extras.bitcoin.bitcoind.interface import NodeUnusable, NodeWrong, SubmitResult
from nonsuch.extras.bitcoin.bitcoind.rpc_client import RpcNode
from nonsuch.extras.bitcoin.node_messages import MinedBlock
from nonsuch.extras.bitcoin.pool.facts import NodeChanged, SpareFailed
from nonsuch.extras.bitcoin.template import Template
from nonsuch.support.system.timers import timeout

PATIENCE_SECONDS = 10.0
"""How long a node may take for a short answer if there is another one."""

CHECK_SECONDS = 30.0
"""How often the nodes that are not in use are tried."""

SECOND_LOOK_SECONDS = 10.0
"""How long the node in use may lack a block that another one has. A small computer needs some
seconds to check a block."""


class FallbackNode:
    """A `BitcoinNode` made of several. `emit` gets the facts about them."""

    def __init__(self, nodes: Sequence[RpcNode], emit: Callable[[object], None]) -> None:
        self._nodes = nodes
        self._emit = emit
        self._used = nodes[0]
        self._height = 0
        self._troubles: dict[str, str] = {}
        self._sending: set[asyncio.Task[SubmitResult]] = set()

    @property
    def chain(self) -> str:
        """The name of the chain."""
        return self._used.chain

    async def open(self) -> None:
        """Use the first node that answers. Raises `NodeUnusable` if none does."""
        errors = []
        for node in self._nodes:
            try:
                await _await_with_timeout(node, node.open(), PATIENCE_SECONDS)
            except NodeUnusable as error:
                errors.append(error)
            else:
                self._used = node
                if errors:
                    self._emit(NodeChanged(node.address, str(errors[0])))
                return
        kind = NodeWrong if all(isinstance(error, NodeWrong) for error in errors) else NodeUnusable
        raise kind("; ".join(map(str, errors)))

    # Questions that show whether the node in use works.

    async def template(self) -> Template:
        """The next block."""
        template = await self._call_or_failover(lambda node: node.template())
        self._height = template.height
        return template

    async def has_grown(self, template: Template, seconds: float) -> bool:
        """Whether the last block of the chain is no longer the parent of this template."""
        limit = seconds + PATIENCE_SECONDS
        return await self._call_or_failover(lambda node: node.has_grown(template, seconds), limit)

    async def _call_or_failover[T](
        self, ask: Callable[[RpcNode], Awaitable[T]], seconds: float | None = None
    ) -> T:
        """Ask the node in use, or another one if it fails or takes longer."""
        node = self._used
        try:
            return await _await_with_timeout(node, ask(node), seconds)
        except NodeUnusable as error:
            if node is self._used:
                await self._fail_over(node, error)
        return await ask(self._used)

    async def _fail_over(self, lost: RpcNode, failed: NodeUnusable) -> None:
        """Use the first other node that works. If all fail, raise their errors."""
        errors = [failed]
        for node in self._nodes:
            if node is not lost:
                try:
                    await self._probe_height(node)
                except NodeUnusable as error:
                    errors.append(error)
                else:
                    self._switch_to(node, str(failed))
                    return
        raise NodeUnusable("; ".join(map(str, errors)))

    async def _probe_height(self, node: RpcNode) -> int:
        """The height of a node's next block. Raises `NodeUnusable` if the pool cannot use it."""
        await _await_with_timeout(node, node.open(), PATIENCE_SECONDS)
        if node.chain != self.chain:
            raise NodeWrong(
                f"the node at {node.address} has the chain {node.chain}, not {self.chain}: correct"
                " --node"
            )
        height = (await node.template()).height
        if height < self._height:
            raise NodeUnusable(
                f"the node at {node.address} lacks the latest blocks: wait until it has caught up"
            )
        if height > self._height and 0 < node.work < self._used.work:
            # Nodes of other currencies also call their chain "main".
            raise NodeUnusable(
                f"the node at {node.address} follows another chain, with more blocks but less work:"
                " use Bitcoin Core"
            )
        self._troubles.pop(node.address, None)
        return height

    def _switch_to(self, node: RpcNode, why: str) -> None:
        if node is not self._used:
            self._used = node
            self._emit(NodeChanged(node.address, why))

    # Other questions. A node may answer them differently, or not allow them.

    async def has(self, block_hash: str) -> bool:
        """Whether a block is in the best chain."""
        return await self._used.has(block_hash)

    async def blocks_from(self, height: int) -> tuple[MinedBlock, ...]:
        """The blocks of the best chain from this height on."""
        return await self._used.blocks_from(height)

    # Blocks.

    async def submit(self, block: str) -> SubmitResult:
        """Send a block to all nodes. It has won if one of them has it in its best chain."""
        tasks = [asyncio.ensure_future(node.submit(block)) for node in self._nodes]
        used = tasks[self._nodes.index(self._used)]
        self._sending.update(tasks)
        for task in tasks:
            task.add_done_callback(self._on_submit_done)
        verdicts: list[SubmitResult] = []
        errors: list[str] = []
        for done in asyncio.as_completed(tasks):
            try:
                verdict = await done
            except NonsuchError as error:
                errors.append(str(error))
                continue
            if verdict.result == "won":
                return verdict  # The others get it too.
            verdicts.append(verdict)
        best = min(verdicts, key=lambda v: v.result != "lost", default=None)
        # A fallback node also refuses a block if it lacks the one before.
        if best is None or (best.result == "refused" and used.exception()):
            raise NodeUnusable("; ".join(errors))
        return best

    def _on_submit_done(self, task: asyncio.Task[SubmitResult]) -> None:
        self._sending.discard(task)
        if not task.cancelled():
            task.exception()  # Otherwise asyncio logs it if the block has won elsewhere.

    # The nodes that are not in use.

    async def watch(self) -> None:
        """Change to a better node, and report fallback nodes that do not work."""
        while True:
            await asyncio.sleep(CHECK_SECONDS)
            await self.check()

    async def check(self) -> None:
        """Try each node that is not in use."""
        for node in self._nodes:
            if node is self._used:
                continue
            try:
                await self._switch_to_better_node(node)
            except NodeUnusable as error:
                why = str(error)
                if self._troubles.get(node.address) != why:
                    self._emit(SpareFailed(node.address, why))
                self._troubles[node.address] = why

    async def _switch_to_better_node(self, node: RpcNode) -> None:
        """Use a node that is earlier in the list, or stays ahead. Raises `NodeUnusable`."""
        height = await self._probe_height(node)
        if self._nodes.index(node) < self._nodes.index(self._used):
            self._switch_to(node, "it works again")
        elif height > self._height:
            await asyncio.sleep(SECOND_LOOK_SECONDS)
            if height > self._height and await self._probe_height(node) > self._height:
                self._height = height  # The stuck node must not pass for one that works again.
                self._switch_to(
                    node,
                    f"the node at {self._used.address} still lacks block {height - 1:,} after"
                    f" {SECOND_LOOK_SECONDS:g} s; check its connection to the Internet",
                )


async def _await_with_timeout[T](node: RpcNode, answer: Awaitable[T], seconds: float | None) -> T:
    try:
        async with timeout(seconds):
            return await answer
    except TimeoutError:
        raise NodeUnusable(
            f"the node at {node.address} has not answered for {seconds:g} s"
        ) from None
