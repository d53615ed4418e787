"""Hashes are counted where they are done, and a page shows no rate that was not counted."""

from __future__ import annotations

import asyncio

import msgspec
import pytest

from nonsuch import Target, node
from nonsuch.core import BaseCore
from nonsuch.live.driver import Node
from nonsuch.sim.world import World
from nonsuch.tally import RATE_SECONDS, SOON_SECONDS, HashesCounted, prefix_key
from nonsuch.web.fleet import ProcessStarted
from nonsuch.web.observations import observed_fact
from nonsuch.web.picture import Picture
from nonsuch.web.rows import About
from nonsuch.work.goals import First, Lowest
from nonsuch.work.presets import plain
from tests.measured.outside import Compared, Outside, roughly

ENDLESS = node.Search(1, plain(b"endless"), range(2**60), First(Target(1)))


class Obedient(BaseCore):
    """Carries out the effects that its user sends."""

    def on_local(self, message) -> None:
        self.do(message)


def order(effect: node.Effect) -> node.Received:
    return node.Received(node.LOCAL, effect)


async def test_real_searches_are_counted_also_if_they_are_tiny_or_cancelled() -> None:
    reports, ready = asyncio.Queue[HashesCounted](), asyncio.Event()
    driver = Node(Obedient(), threads=1, counted=reports.put_nowait, ready=lambda _: ready.set())
    running = asyncio.ensure_future(driver.run())
    await ready.wait()

    async def after(effect: node.Effect, is_wanted) -> HashesCounted:
        driver.deliver([order(effect)])
        async with asyncio.timeout(120):
            while not is_wanted(report := await reports.get()):
                pass
        return report

    try:
        begun = await after(ENDLESS, lambda report: report.hashes)
        assert begun.searching
        assert begun.rate > 0
        total = (await after(node.Cancel(1), lambda report: not report.searching)).hashes
        assert total >= begun.hashes
        for task, count in ((2, 100), (3, 50_000)):
            search = node.Search(task, plain(b"short"), range(7, 7 + count), Lowest())
            report = await after(search, lambda report: not report.searching)
            total += count
            assert (report.hashes, report.searches) == (total, {prefix_key(b"short"): count})
    finally:
        driver.stop()
        await running


def counted_world(reports: list[HashesCounted] | None) -> World:
    world = World(1)
    world.add("a", Obedient, hash_rate=100)
    if reports is not None:
        world.count_hashes("a", reports.append)
    world.at(60, lambda: world.deliver("a", order(ENDLESS)))
    world.at(70, lambda: world.set_hash_rate("a", 10))
    world.at(90, lambda: world.deliver("a", order(node.Cancel(1))))
    return world


def test_the_rate_follows_a_machine_that_gets_busy_and_leaves_out_idle_time() -> None:
    world = counted_world(reports := [])
    world.run(62)
    fast = reports[-1].rate
    assert fast == roughly(100)
    world.run(71 + RATE_SECONDS)
    assert reports[-1].rate == pytest.approx(fast / 10, rel=0.03)
    world.run(90 + SOON_SECONDS)
    last = reports[-1]
    assert (last.hashes, last.searching) == (pytest.approx(12 * fast, rel=0.01), False)
    world.run(200)
    assert reports[-1] is last


def test_counting_changes_nothing_in_a_simulation() -> None:
    worlds = counted_world(None), counted_world([])
    for world in worlds:
        world.run(100)
    assert len({(world.trace_hash, world.rng.random()) for world in worlds}) == 1


@pytest.mark.parametrize("network", ["race", "peer", "gossip", "coordinator"])
def test_a_process_has_no_rate_until_it_has_counted_and_none_after_a_restart(network) -> None:
    picture, started = Picture(About(network)), ProcessStarted("a", network, counted=True)
    shown = []
    for name, fact in (("", started), ("a", HashesCounted(17, 3.4e6, True)), ("", started)):
        picture.fold(observed_fact(fact, name, 1.0))
        row = picture.whole()["nodes"]["a"]
        shown.append((row.rate, row.measured, row.searching))
    assert shown == [(None, False, False), (3.4e6, True, True), (None, False, False)]


def test_the_messages_that_a_page_counts_are_those_on_the_wire(monkeypatch) -> None:
    outside = Outside(monkeypatch, "gossip", nodes=3)
    passed = outside.world.passed
    passed.report(outside.now)
    outside.network.run(100)
    outside.picture.fold(observed_fact(passed.report(outside.now), "", outside.now))
    [row] = outside.table("traffic").values()
    assert row.messages == pytest.approx(len(outside.received(object)) / 100, rel=0.05)


def test_a_new_number_on_a_page_is_missed_until_a_test_compares_it(monkeypatch) -> None:
    class Statistics(msgspec.Struct):
        name: str
        luck: dict[str, float | None]

    outside, compare = Outside(monkeypatch, "race"), Compared()
    assert {"Statistics.luck", "Lane.hashes"} <= {*compare.missing(outside, Statistics)}
    compare(Statistics("a", {}), luck={})
    assert not [name for name in compare.missing(outside, Statistics) if "Statistics" in name]
