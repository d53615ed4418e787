"""Nodes that are stuck or synchronising, and a pool in front of them, with real sockets."""

import asyncio
import contextlib
import json
import random
from collections.abc import AsyncIterator

import pytest

from nonsuch.extras.bitcoin.bitcoind.fallback import FallbackNode
from nonsuch.extras.bitcoin.bitcoind.follower import follow
from nonsuch.extras.bitcoin.bitcoind.interface import NodeUnusable
from nonsuch.extras.bitcoin.bitcoind.rpc_client import STUCK_SECONDS, RpcNode
from nonsuch.extras.bitcoin.pool import facts
from nonsuch.extras.bitcoin.pool.pool import StratumPool
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from nonsuch.extras.bitcoin.stratum import PoolWire
from nonsuch.live.driver import Node
from nonsuch.live.tcp import Listener
from nonsuch.node import LOCAL, Received
from tests.extras.bitcoin.bitcoind.nodes import answering, error, result
from tests.extras.bitcoin.cores.answers import answer
from tests.extras.bitcoin.cores.devices import OWNER, PARENTS
from tests.helpers.ports import free_port
from tests.live.nodes import HOST
from tests.live.test_closed_ports import until_port

NOW = 1_800_000_000
SOON = 0.01

LOGIN = (
    b'{"id":1,"method":"mining.subscribe","params":[]}\n'
    b'{"id":2,"method":"mining.authorize","params":["desk","x"]}\n'
)


class Chain:
    """A node whose last block is `age` seconds old, and which lacks `lacking` blocks."""

    def __init__(self, name: str = "main", age: int = 0) -> None:
        self.name, self.age = name, age
        self.height, self.lacking = 5, 0

    def __call__(self, _login: str, method: str) -> bytes:
        height, time = self.height, NOW - self.age
        template = answer(height + 1, PARENTS[height], curtime=NOW, mintime=time - 3000)
        chain = {"chain": self.name, "blocks": height, "headers": height + self.lacking}
        answers = {
            "getblockchaininfo": chain,
            "getblocktemplate": json.loads(template),
            "getblockheader": {"time": time},
            "getbestblockhash": PARENTS[height],
        }
        return result(answers[method]) if method in answers else error(-32601)


@contextlib.asynccontextmanager
async def node_of(chain: Chain) -> AsyncIterator[RpcNode]:
    async with answering(chain) as url:
        yield await RpcNode.connect(url)


@pytest.mark.parametrize(
    "chain",
    [Chain("main", STUCK_SECONDS), Chain("regtest", 10**8), Chain("signet", 10**8)],
    ids=lambda chain: chain.name,
)
async def test_a_long_gap_and_a_quiet_test_chain_are_not_stuck(chain: Chain) -> None:
    async with node_of(chain) as node:
        assert (await node.template()).height == 6


async def test_a_node_whose_last_block_is_too_old_is_stuck() -> None:
    async with node_of(Chain("main", STUCK_SECONDS + 1)) as node:
        with pytest.raises(NodeUnusable, match="is over 3 hours old: check its connection"):
            await node.template()


async def test_a_node_that_catches_up_is_noticed_although_it_always_has_a_new_block() -> None:
    chain = Chain("testnet4")
    async with node_of(chain) as node:
        template = await node.template()
        chain.height, chain.lacking = 6, 1000
        assert await node.has_grown(template, SOON)
        template = await node.template()
        chain.height = 7
        assert await node.has_grown(template, SOON)
        with pytest.raises(NodeUnusable, match="lacks the latest blocks"):
            await node.template()


@contextlib.asynccontextmanager
async def pool_of(nodes: list[RpcNode], port: int) -> AsyncIterator[asyncio.Queue[object]]:
    """A pool without patience, and its facts."""
    told: asyncio.Queue[object] = asyncio.Queue()
    ready = asyncio.Event()
    core = StratumPool(PoolSettings(address=OWNER, outage_seconds=SOON), random.Random(1))
    listeners = [Listener(HOST, port, PoolWire)]
    pool = Node(core, listeners=listeners, observe=told.put_nowait, ready=lambda _: ready.set())

    def deliver(message: object) -> None:
        pool.deliver([Received(LOCAL, message)])

    run = asyncio.create_task(pool.run())
    await ready.wait()
    source = FallbackNode(nodes, told.put_nowait)
    times = {"poll_seconds": SOON, "refresh_seconds": SOON}
    following = asyncio.create_task(follow(source, deliver, asyncio.Queue(), **times))
    try:
        yield told
    finally:
        following.cancel()
        pool.stop()
        await asyncio.wait([following])
        await run


@contextlib.asynccontextmanager
async def miner_at(port: int) -> AsyncIterator[asyncio.StreamReader]:
    """A miner that has got a job."""
    reader, writer = await asyncio.open_connection(HOST, port)
    with contextlib.closing(writer):
        writer.write(LOGIN)
        await reader.readuntil(b"mining.notify")
        yield reader


async def next_of(told: asyncio.Queue[object]) -> object:
    """The next fact about the nodes or the port."""
    while True:
        fact = await told.get()
        if isinstance(fact, facts.NodeChanged | facts.PortClosed | facts.PortOpened):
            return fact


async def test_the_port_refuses_calls_only_while_no_node_is_usable() -> None:
    first, second, port = Chain(), Chain(), free_port()
    async with node_of(first) as one, node_of(second) as two, pool_of([one, two], port) as told:
        async with miner_at(port) as miner:
            first.age = STUCK_SECONDS + 1
            assert (await next_of(told)).node == two.address
            assert not miner.at_eof()
            second.lacking = 1000
            assert "lacks the latest blocks" in (await next_of(told)).why
            await miner.read()  # It returns when the pool has hung up.
        await until_port(port, is_open=False)
        second.lacking = 0
        assert await next_of(told) == facts.PortOpened()
        await until_port(port, is_open=True)
        async with miner_at(port):
            pass
