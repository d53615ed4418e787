"""A pool hears of new blocks and of trouble with its node, and its own blocks arrive."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest

pytest.importorskip("pbk", reason="the extra `bitcoin` is not installed", exc_type=ImportError)

from nonsuch.extras.bitcoin.bitcoind.embedded import EmbeddedNode
from nonsuch.extras.bitcoin.bitcoind.follower import follow
from nonsuch.extras.bitcoin.bitcoind.interface import (
    METHODS,
    BitcoinNode,
    NodeUnusable,
    SubmitResult,
)
from nonsuch.extras.bitcoin.bitcoind.random_payments import ANYONE
from nonsuch.extras.bitcoin.bitcoind.readiness import check_node
from nonsuch.extras.bitcoin.bitcoind.rpc_methods import RpcMethods
from nonsuch.extras.bitcoin.bitcoind.rpc_server import RpcServer
from nonsuch.extras.bitcoin.node_messages import (
    BlockAsked,
    BlockJudged,
    ChainAsked,
    ChainTold,
    FoundBlock,
    NewTemplate,
    NodeTold,
    ToNode,
)
from nonsuch.extras.bitcoin.template import Template
from tests.extras.bitcoin.bitcoind.nodes import PASSWORD, served
from tests.extras.bitcoin.cores.test_bitcoin_kernel import job_of, mined

SOON = 0.01


class Pool:
    """What a pool hears, and the blocks that it finds."""

    def __init__(self) -> None:
        self.heard: asyncio.Queue[object] = asyncio.Queue()
        self.blocks: asyncio.Queue[ToNode] = asyncio.Queue()
        self._others: list[object] = []

    async def hears(self, kind: type, is_right: Callable[[object], bool] = bool) -> object:
        """The first message like this. The others stay."""
        for message in self._others:
            if isinstance(message, kind) and is_right(message):
                self._others.remove(message)
                return message
        self._others.append(await self.heard.get())
        return await self.hears(kind, is_right)

    async def hears_height(self, height: int) -> NewTemplate:
        return await self.hears(NewTemplate, lambda each: each.template.height == height)


@contextlib.asynccontextmanager
async def following(
    node: BitcoinNode, refresh_seconds: float = 100.0, submit_seconds: float = 100.0
) -> AsyncIterator[Pool]:
    pool = Pool()
    times = {
        "poll_seconds": SOON,
        "refresh_seconds": refresh_seconds,
        "submit_seconds": submit_seconds,
    }
    task = asyncio.ensure_future(follow(node, pool.heard.put_nowait, pool.blocks, **times))
    try:
        yield pool
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def test_a_pool_gets_a_template_for_each_block() -> None:
    async with served() as (node, _server, client), following(client) as pool:
        assert await pool.heard.get() == NodeTold("")
        for height in (1, 2, 3):
            await pool.hears_height(height)
            await node.generate(1, ANYONE)


async def test_a_template_that_is_old_is_replaced() -> None:
    async with served() as (_node, _server, client), following(client, 0.0) as pool:
        for _ in range(3):
            await pool.hears_height(1)


async def test_found_blocks_arrive_and_are_judged() -> None:
    async with served() as (node, _server, client), following(client) as pool:
        template = (await pool.hears_height(1)).template
        for number, late in enumerate((0, 1)):
            block = mined(job_of(template), timestamp=template.timestamp + late)
            pool.blocks.put_nowait(FoundBlock(number, "", 1, block))
        assert await pool.hears(BlockJudged) == BlockJudged(0, "won")
        assert (await pool.hears(BlockJudged)).result == "lost"
        await pool.hears_height(2)
        for name, result in ((node.blocks.at(1).hash, "won"), ("ab" * 32, "lost")):
            pool.blocks.put_nowait(BlockAsked(5, name))
            assert (await pool.hears(BlockJudged)).result == result


async def test_a_pool_asks_for_blocks_of_the_chain() -> None:
    async with served() as (node, _server, client), following(client) as pool:
        await node.generate(3, ANYONE)
        for height in (4, 2):
            pool.blocks.put_nowait(ChainAsked(height))
            assert await pool.hears(ChainTold) == ChainTold(await node.blocks_from(height))


async def test_the_guide_allows_what_the_pool_an_audit_and_doctor_call_and_no_more(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    called, call = set(), RpcMethods.call

    async def noted(self: RpcMethods, method: str, params: object) -> object:
        called.add(method)
        return await call(self, method, params)

    monkeypatch.setattr(RpcMethods, "call", noted)
    async with served() as (_node, _server, client), following(client) as pool:
        template = (await pool.hears_height(1)).template
        pool.blocks.put_nowait(FoundBlock(1, "", 1, mined(job_of(template))))
        await pool.hears_height(2)
        for message in (BlockAsked(1, "ab" * 32), ChainAsked(1)):
            pool.blocks.put_nowait(message)
        await pool.hears(ChainTold)
        await pool.hears(BlockJudged, lambda judged: judged.result == "lost")
        await client.block(await client.best())  # An audit.
        await client.other_work_fault()
        assert called == {*METHODS}
        called.clear()
        found = await check_node(client, "")
    assert (found.problems, found.warnings) == ((), ())
    assert called == {*METHODS}  # It tries each right.
    guide = Path(__file__).parents[4] / "docs/howto/home-pool.md"
    assert f"rpcwhitelist=pool:{','.join(METHODS)}\n" in guide.read_text(encoding="utf-8")


async def test_a_block_waits_for_a_node_that_starts_again() -> None:
    async with served() as (node, server, client), following(client) as pool:
        template = (await pool.hears_height(1)).template
        await server.close()
        await pool.hears(NodeTold, lambda told: "cannot reach the node" in told.why)
        pool.blocks.put_nowait(FoundBlock(7, "", 1, mined(job_of(template))))
        again = await RpcServer.start(node, PASSWORD, server.port)
        assert await pool.hears(BlockJudged) == BlockJudged(7, "won")
        await pool.hears_height(2)
        await again.close()


async def test_a_node_that_cannot_wait_is_asked_for_its_last_block() -> None:
    class Polled(EmbeddedNode):
        async def has_grown(self, template: Template, _seconds: float) -> bool:
            return await super().has_grown(template, 0.0)

    node = Polled()
    async with following(node) as pool:
        for height in (1, 2, 3):
            await pool.hears_height(height)
            await node.generate(1, ANYONE)
    await node.close()


@pytest.mark.parametrize(
    ("submit_seconds", "judged"),
    [(100.0, BlockJudged(3, "won")), (0.0, BlockJudged(3, "unreached", "it does not answer"))],
)
async def test_a_block_is_sent_again_until_its_time_is_over(
    submit_seconds: float, judged: BlockJudged
) -> None:
    failures = [NodeUnusable("it does not answer")] * 2

    class Busy(EmbeddedNode):
        async def submit(self, block: str) -> SubmitResult:
            if failures:
                raise failures.pop()
            return SubmitResult("won")

    node = Busy()
    async with following(node, submit_seconds=submit_seconds) as pool:
        pool.blocks.put_nowait(FoundBlock(3, "", 1, ""))
        assert await pool.hears(BlockJudged) == judged
    await node.close()
