"""Metrics of a node over HTTP: for this machine, and for those who ask."""

from __future__ import annotations

import asyncio
import json
import socket
import urllib.error
import urllib.request
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families

from nonsuch.live import httpserver
from nonsuch.live.httpserver import HttpServer
from nonsuch.networks.pool.statistics import PoolStatistics
from nonsuch.web.metrics import serve_metrics
from tests.extras.bitcoin.cores.devices import OWNER, PoolBench

SECONDS = 20.0
"""How long a test waits for what should happen at once."""

SILENT = 30

NOTHING = PoolStatistics(
    name="pool",
    seconds=1.0,
    connections=0,
    miners=0,
    miners_idle=0,
    rate=0.0,
    leases=0,
    jobs=0,
    jobs_accepted=0,
    jobs_finished=0,
    answers_kept=0,
    queue=0,
    results=0,
    late_results=0,
    copies=0,
    requeues={"frozen": 3, "left": 4},
    audits_passed=0,
    audits_failed=0,
    audits_waiting=0,
    cheats=0,
    errors=0,
    dropped=0,
    jobs_described=(),
    miners_described=(),
)


async def opened() -> HttpServer:
    return await serve_metrics(lambda: NOTHING, "127.0.0.1", 0)


def read(server: HttpServer) -> str:
    host, port = server.address
    with urllib.request.urlopen(f"http://{host}:{port}/metrics", timeout=SECONDS) as answer:
        text: str = answer.read().decode()
    return text


async def read_once() -> str:
    server = await opened()
    text = await asyncio.to_thread(read, server)
    await server.close()
    return text


def test_every_cause_has_a_number_of_its_own() -> None:
    lines = asyncio.run(read_once()).splitlines()
    assert 'nonsuch_pool_requeues_total{cause="frozen"} 3.0' in lines
    assert 'nonsuch_pool_requeues_total{cause="left"} 4.0' in lines


def test_a_silent_connection_is_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(httpserver, "REQUEST_SECONDS", 0.2)

    def stay_silent(server: HttpServer) -> list[bytes]:
        silent = [socket.create_connection(server.address, SECONDS) for _ in range(SILENT)]
        ended = [each.recv(1) for each in silent]
        for each in silent:
            each.close()
        return ended

    async def story() -> None:
        server = await opened()
        assert await asyncio.to_thread(stay_silent, server) == [b""] * SILENT
        monkeypatch.setattr(httpserver, "REQUEST_SECONDS", SECONDS)
        assert "nonsuch_pool_miners 0.0" in await asyncio.to_thread(read, server)
        await server.close()

    asyncio.run(story())


def test_the_page_about_metrics_shows_all_that_a_pool_says() -> None:
    page = (Path(__file__).parents[2] / "docs/howto/services.md").read_text(encoding="utf-8")
    lines = asyncio.run(read_once()).splitlines()
    names = [line.split()[0] for line in lines if not line.startswith("#") and "{" not in line]
    shown = [line.split()[0] for line in page.splitlines() if line.startswith("nonsuch_pool")]
    assert shown == names


async def test_the_same_port_has_what_a_pool_knows_of_an_address() -> None:
    bench = PoolBench()
    bench.grow()
    device = bench.join("garage")
    device.say(device.block_share())
    core, now = bench.core, bench.now

    server = await serve_metrics(
        lambda: core.measured(now), "127.0.0.1", 0, lambda address: core.report(now, address)
    )
    try:
        assert 'worker_shares_total{address="bc1q' in await asyncio.to_thread(read, server)
        host, port = server.address
        here = f"http://{host}:{port}/mining.json"
        for url in (here, f"{here}?address={OWNER}"):
            found = json.loads(await asyncio.to_thread(page, url))
            assert found["addresses"][0]["workers"][0]["worker"] == "garage"
        with pytest.raises(urllib.error.HTTPError, match="404") as refused:
            await asyncio.to_thread(page, f"{here}?address=nobody")
        with refused.value as answer:
            assert "address" in json.load(answer)["error"]
    finally:
        await server.close()


async def test_the_name_of_a_worker_cannot_steer_a_terminal() -> None:
    bench = PoolBench()
    bench.grow()
    names = ["a\x1b[2J", "a\x9b[2J", "b\u202e\x7f", "Küche"]
    for name in names:
        device = bench.join(name)
        device.say(device.block_share())
    core, now = bench.core, bench.now
    server = await serve_metrics(
        lambda: core.measured(now), "127.0.0.1", 0, lambda address: core.report(now, address)
    )
    try:
        metrics = await asyncio.to_thread(read, server)
        report = await asyncio.to_thread(page, "http://{}:{}/mining.json".format(*server.address))
    finally:
        await server.close()
    assert (metrics.replace("\n", "") + report.decode()).isprintable()
    samples = (
        each for family in text_string_to_metric_families(metrics) for each in family.samples
    )
    workers = [each.labels["worker"] for each in samples if "worker_shares" in each.name]
    assert workers == ["Küche", r"a\u001b[2J", r"a\u009b[2J", r"b\u202e\u007f"]
    assert {each["worker"] for each in json.loads(report)["addresses"][0]["workers"]} == {*names}


def page(url: str) -> bytes:
    with urllib.request.urlopen(url, timeout=SECONDS) as answer:
        found: bytes = answer.read()
    return found
