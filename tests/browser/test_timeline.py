"""A lecturer pauses a real simulation, goes back to the moment before a fork, and goes on."""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Iterator
from pathlib import Path

from playwright.sync_api import Browser, Page, expect

from nonsuch.web.feed import Feed
from nonsuch.web.fleet import Fleet
from tests.browser.test_access import _serious
from tests.browser.test_server import _served, _visit
from tests.helpers.parts import simulated_of

PRESENT = "8:20"


@contextlib.contextmanager
def after_a_partition(chromium: Browser) -> Iterator[Page]:
    """The page of a paused simulation, in which a node has mined alone for some time."""

    def simulation() -> tuple[Feed, Fleet, Awaitable[None]]:
        fleet = simulated_of("gossip")(
            3, seed=1, speed=10, rate=20.0, recordings=Path(), control=True
        )
        fleet.keep_history()

        async def run() -> None:
            await fleet.replay(None, True, None)
            await fleet.start()
            fleet.advance(60)
            await fleet.cut("node-2")
            fleet.advance(400)
            await fleet.mend("node-2")
            fleet.advance(500)
            await fleet.run()

        return fleet.feed, fleet, run()

    with _served(simulation) as (address, _), _visit(chromium, address, refusals=1) as page:
        expect(page.locator(".clock")).to_have_text(PRESENT)
        yield page


def test_one_click_shows_the_moment_before_a_fork(chromium: Browser) -> None:
    with after_a_partition(chromium) as page:
        page.set_viewport_size({"width": 1366, "height": 768})
        bar, mode = page.get_by_role("region", name="Virtual time"), page.locator("#mode")
        newest = page.locator(".told .text").first
        expect(bar).to_contain_text("from 0:00")
        assert bar.bounding_box()["height"] < 44
        expect(page.locator(".told")).to_contain_text("can reach the others")
        bar.locator(".mark-fork").click()
        expect(mode).to_have_text("The past ×10, paused")
        expect(page.locator(".clock")).to_contain_text(f"of {PRESENT}")
        expect(page.locator(".told")).not_to_contain_text("can reach the others")
        expect(page.locator("#news")).to_contain_text("found block")
        heights = page.locator(".block .height")
        before = heights.count()
        bar.get_by_role("button", name="Step").click()
        expect(heights).to_have_count(before + 1)
        assert len(set(heights.all_text_contents())) == before
        page.get_by_role("button", name="Restore all links").click()
        expect(page.get_by_role("alert")).to_contain_text("shows the past")
        assert _serious(page, "#replay") == []

        slider = page.get_by_role("slider", name="Time of the simulation")
        slider.press("PageDown")
        expect(page.locator(".told")).to_contain_text("node-2 can reach the others again")
        expect(page.locator(".told")).not_to_contain_text("reorganised")
        slider.press(".")
        expect(newest).to_contain_text("reorganised")
        expect(page.locator("#news")).to_contain_text("reorganised")
        slider.press("Home")
        expect(page.locator(".clock")).to_have_text(f"0:00 of {PRESENT}")
        slider.press("End")
        expect(mode).to_have_text("Virtual time ×10, paused")
        expect(page.locator(".clock")).to_have_text(PRESENT)

        page.set_viewport_size({"width": 360, "height": 700})
        bar.get_by_role("button", name="Last fork or fault").click()
        expect(mode).to_have_text("The past ×10, paused")
        assert bar.evaluate("bar => bar.scrollWidth <= bar.clientWidth && bar.offsetHeight < 56")
        assert slider.bounding_box()["width"] > 100
        bar.get_by_role("button", name="Now").click()
        expect(page.locator(".clock")).to_have_text(PRESENT)
        bar.get_by_label("Speed").select_option("×2")
        expect(mode).to_have_text("Virtual time ×2, paused")
        bar.get_by_role("button", name="Play").click()
        expect(page.locator(".clock")).not_to_have_text(PRESENT)
