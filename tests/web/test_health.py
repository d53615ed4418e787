"""The route /health of a node answers 503, with the reason, if the node cannot do its work."""

import asyncio
import urllib.error
import urllib.request
from collections.abc import Callable

from nonsuch.extras.bitcoin.node_messages import NodeTold
from nonsuch.reporting import Measured
from nonsuch.web.metrics import serve_metrics
from tests.extras.bitcoin.cores.devices import PoolBench
from tests.web.test_metrics import NOTHING, SECONDS


def _get(url: str) -> tuple[int, str]:
    try:
        with urllib.request.urlopen(url, timeout=SECONDS) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()


async def asked(statistics: Callable[[float], Measured], path: str = "/health") -> tuple[int, str]:
    server = await serve_metrics(lambda: statistics(1000.0), "127.0.0.1", 0)
    try:
        return await asyncio.to_thread(_get, f"http://127.0.0.1:{server.address[1]}{path}")
    finally:
        await server.close()


async def test_a_pool_is_healthy() -> None:
    assert await asked(lambda _now: NOTHING) == (200, "ok\n")


async def test_a_bitcoin_pool_is_healthy_only_with_a_node() -> None:
    bench = PoolBench()
    bench.node(NodeTold("it says \x1b[2J"))
    why = "the pool has no usable Bitcoin node: it says \\u001b[2J\n"
    assert await asked(bench.core.measured) == (503, why)
    status, metrics = await asked(bench.core.measured, "/metrics")
    assert status == 200
    assert "nonsuch_bitcoin_pool_node_reached 0.0" in metrics
    assert "nonsuch_bitcoin_pool_port_open 0.0" in metrics
    bench.grow()
    assert await asked(bench.core.measured) == (200, "ok\n")
