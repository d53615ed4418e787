"""A node that a command runs, and the jobs beside it."""

from __future__ import annotations

import asyncio
import socket

import click
import pytest

from nonsuch import LocalError
from nonsuch.cli.node_options import WatchOptions
from nonsuch.cli.serving import Service, serve_metrics
from nonsuch.networks.race.ledger_server import Keeper
from nonsuch.networks.race.settings import KeeperSettings

TURNS = 20
"""More turns of the event loop than it takes to cancel all jobs."""


async def test_a_job_that_is_slow_to_clean_up_is_waited_for() -> None:
    begun, done = asyncio.Event(), []

    async def slow(_node: object) -> None:
        try:
            await asyncio.Event().wait()
        finally:
            for _ in range(TURNS):
                await asyncio.sleep(0)
            done.append("slow")

    async def quick(_node: object) -> None:
        begun.set()
        await asyncio.Event().wait()

    service = Service(Keeper(KeeperSettings()), lambda _fact: None, slow, quick)
    running = asyncio.create_task(service.run_beside(None))
    await begun.wait()
    running.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running
    assert done == ["slow"]


async def test_metrics_on_a_port_in_use_are_an_error_that_says_so() -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        place = "{}:{}".format(*taken.getsockname())
        serve = serve_metrics(place, lambda _now: None, lambda _fact: None)
        with pytest.raises(LocalError, match=f"metrics on {place}: address already in use; choose"):
            await serve(None)


def test_a_node_without_statistics_refuses_metrics() -> None:
    watching = WatchOptions("0", context=click.Context(click.Command("node")))
    with pytest.raises(LocalError, match="has no metrics: leave out --metrics"):
        Service(Keeper(KeeperSettings()), lambda _fact: None, watching=watching)


async def test_a_job_that_fails_ends_the_node() -> None:
    async def fail(_node: object) -> None:
        raise ValueError("such as a port that is taken")

    service = Service(Keeper(KeeperSettings()), lambda _fact: None, fail)
    with pytest.raises(ValueError, match="taken"):
        await service.run_beside(None)
