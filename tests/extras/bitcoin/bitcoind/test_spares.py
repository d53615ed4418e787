"""A pool with a second Bitcoin node: what happens when the first one fails, and when it returns."""

from __future__ import annotations

import asyncio
import gc

import pytest

from nonsuch.extras.bitcoin.bitcoind import fallback
from nonsuch.extras.bitcoin.bitcoind.fallback import FallbackNode
from nonsuch.extras.bitcoin.bitcoind.interface import NodeUnusable, NodeWrong, SubmitResult
from nonsuch.extras.bitcoin.pool.facts import NodeChanged, SpareFailed
from nonsuch.extras.bitcoin.template import Template
from tests.extras.bitcoin.cores.answers import template


class Node:
    """A node that can be stopped, and can hang."""

    def __init__(self, place: str, height: int = 5, chain: str = "main") -> None:
        self.address, self.height, self.chain = place, height, chain
        self.work = 0
        self.is_up = True
        self.hangs = False
        self.verdict = SubmitResult("won")
        self.blocks: list[str] = []

    async def open(self) -> None:
        if self.hangs:
            await asyncio.Event().wait()
        if not self.is_up:
            raise NodeUnusable(f"{self.address} is down")

    async def template(self) -> Template:
        await self.open()
        return template(self.height)

    async def has_grown(self, found: Template, _seconds: float) -> bool:
        await self.open()
        return found.height != self.height

    async def submit(self, block: str) -> SubmitResult:
        await self.open()
        self.blocks.append(block)
        return self.verdict


class Pair:
    def __init__(self, **fields: object) -> None:
        self.first, self.second = Node("a:1"), Node("b:2", **fields)
        self.facts: list[object] = []
        self.both = FallbackNode([self.first, self.second], self.facts.append)


async def test_the_second_node_takes_over_at_once_and_gives_back() -> None:
    pair = Pair()
    await pair.both.open()
    found = await pair.both.template()
    pair.first.is_up = False
    assert await pair.both.has_grown(found, 0.0) is False
    assert pair.facts == [NodeChanged("b:2", "a:1 is down")]
    await pair.both.check()
    assert pair.facts[1:] == [SpareFailed("a:1", "a:1 is down")]
    pair.second.height = 6
    assert (await pair.both.template()).height == 6
    pair.first.is_up = True  # It still lacks a block.
    await pair.both.check()
    assert pair.facts[-1].why.startswith("the node at a:1 lacks the latest blocks")
    pair.first.height = 6
    await pair.both.check()
    assert pair.facts[-1] == NodeChanged("a:1", "it works again")
    assert len(pair.facts) == 4


async def test_a_stuck_node_is_left_for_a_spare_that_stays_ahead(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(fallback, "SECOND_LOOK_SECONDS", 0)
    pair = Pair(height=7)
    old = await pair.both.template()
    await pair.both.check()
    (changed,) = pair.facts
    assert changed.node == "b:2"
    assert changed.why.startswith("the node at a:1 still lacks block 6 after 0 s")
    await pair.both.check()  # The pool has not asked for a template yet.
    assert isinstance(pair.facts[-1], SpareFailed)
    assert await pair.both.has_grown(old, 0.0)
    assert (await pair.both.template()).height == 7
    pair.first.height = 7
    await pair.both.check()
    assert pair.facts[2:] == [NodeChanged("a:1", "it works again")]


@pytest.mark.parametrize("heights", [(6, 6), (6, 7), (5, 5)])
async def test_a_spare_that_is_ahead_for_a_moment_is_not_used(
    heights: tuple[int, int], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Between both looks the first node gets the block, or the spare drops it."""
    pair = Pair(height=6)

    async def meanwhile(seconds: float) -> None:
        assert seconds == fallback.SECOND_LOOK_SECONDS
        pair.first.height, pair.second.height = heights
        await pair.both.template()

    monkeypatch.setattr(asyncio, "sleep", meanwhile)
    await pair.both.template()
    await pair.both.check()
    assert (pair.first.height, pair.facts) == (heights[0], [])


async def test_a_chain_with_more_blocks_and_less_work_is_not_ahead() -> None:
    pair = Pair(height=9000)
    pair.first.work, pair.second.work = 100, 3
    await pair.both.template()
    await pair.both.check()
    (failed,) = pair.facts
    assert isinstance(failed, SpareFailed)
    assert "more blocks but less work" in failed.why


async def test_a_node_that_hangs_is_left(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fallback, "PATIENCE_SECONDS", 0.01)
    pair = Pair()
    found = await pair.both.template()
    pair.first.hangs = True
    assert await pair.both.has_grown(found, 0.0) is False
    assert pair.facts == [NodeChanged("b:2", "the node at a:1 has not answered for 0.01 s")]


async def test_a_node_that_is_behind_or_on_another_chain_does_not_take_over() -> None:
    for fields, why in (({"height": 4}, "latest blocks"), ({"chain": "test"}, "the chain test")):
        pair = Pair(**fields)
        await pair.both.template()
        pair.first.is_up = False
        with pytest.raises(NodeUnusable, match=f"a:1 is down; .*{why}"):
            await pair.both.template()
        assert pair.facts == []


async def test_the_pool_begins_with_the_node_that_answers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fallback, "PATIENCE_SECONDS", 0.01)
    pair = Pair()
    pair.first.hangs = True
    await pair.both.open()
    assert pair.facts == [NodeChanged("b:2", "the node at a:1 has not answered for 0.01 s")]
    pair = Pair()
    pair.first.is_up = False
    await pair.both.open()
    assert pair.facts == [NodeChanged("b:2", "a:1 is down")]
    assert pair.both.chain == "main"
    pair.second.is_up = False
    with pytest.raises(NodeUnusable, match="a:1 is down; b:2 is down") as failed:
        await pair.both.open()
    assert not isinstance(failed.value, NodeWrong)


async def test_all_nodes_get_a_block_and_one_that_takes_it_is_enough() -> None:
    pair = Pair()
    pair.first.verdict = SubmitResult("refused", "bad-prevblk")
    assert await pair.both.submit("00") == SubmitResult("won")
    assert pair.first.blocks == pair.second.blocks == ["00"]
    pair.first.hangs = True
    assert await pair.both.submit("01") == SubmitResult("won")
    pair.first.hangs, pair.first.is_up = False, False
    pair.second.verdict = SubmitResult("lost", "late")
    assert await pair.both.submit("02") == SubmitResult("lost", "late")
    pair.second.is_up = False
    with pytest.raises(NodeUnusable, match="down"):
        await pair.both.submit("03")


async def test_a_spare_node_cannot_refuse_a_block_for_a_node_that_is_gone() -> None:
    pair = Pair()
    pair.first.is_up = False
    pair.second.verdict = SubmitResult("refused", "prev-blk-not-found")
    with pytest.raises(NodeUnusable, match="a:1 is down"):  # So the pool sends it again.
        await pair.both.submit("00")
    pair.first.is_up, pair.second.is_up = True, False
    pair.first.verdict = SubmitResult("refused", "bad-cb-amount")
    assert await pair.both.submit("01") == SubmitResult("refused", "bad-cb-amount")


async def test_a_spare_node_that_is_gone_is_no_news_when_a_block_wins() -> None:
    unseen: list[object] = []  # The loop reports errors that nothing has looked at.
    asyncio.get_running_loop().set_exception_handler(lambda _loop, error: unseen.append(error))
    pair = Pair()
    pair.second.is_up = False
    assert await pair.both.submit("00") == SubmitResult("won")
    await asyncio.sleep(0)
    gc.collect()
    assert unseen == []
