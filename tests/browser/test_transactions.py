"""A student follows a transaction through a partition of simulated peers."""

from __future__ import annotations

from pathlib import Path

from playwright.sync_api import expect

from tests.browser.test_access import _serious
from tests.browser.test_server import _served, _visit
from tests.helpers.parts import simulated_of

TEXT = "Alice pays <b>Bob</b> 5"


def peers():
    fleet = simulated_of("peer")(
        3, seed=1, speed=30, rate=20.0, recordings=Path(), control=True, traffic=False
    )

    async def run():
        await fleet.start()
        await fleet.cut("peer-1")
        await fleet.run()

    return fleet.feed, fleet, run()


def test_from_the_form_to_a_block_back_to_the_mempool_and_to_another_block(chromium):
    with _served(peers) as (address, _), _visit(chromium, address) as page:
        page.set_viewport_size({"width": 1366, "height": 768})
        own, mempool = page.locator(".own > li"), page.locator(".mempools li")
        page.get_by_label("Transaction", exact=True).fill(TEXT)
        page.locator("select[name=node]").select_option("peer-1")
        page.get_by_role("button", name="Send").click()
        expect(own).to_contain_text(f"★1 {TEXT}waitingIn the mempool of peer-1.")
        expect(mempool.first).to_contain_text("1 of 5 for the next block ★1")
        expect(mempool.last).to_contain_text("0 of 5 for the next block")
        expect(page.locator("#hero")).to_contain_text("the fullest mempool has 1")
        expect(own).to_be_in_viewport(ratio=1)
        expect(mempool.last).to_be_in_viewport(ratio=1)

        page.get_by_label("Fill the next block of peer-1").click()
        expect(own).to_contain_text("1 confirmation at peer-1; 0 confirmations at peer-2 and")
        for height in (1, 2):
            expect(mempool.nth(1)).to_contain_text("0 of 5")
            page.get_by_label("Fill the next block of peer-2").click()
            expect(page.locator("#hero h2")).to_contain_text(
                f"2 of 3 nodes agree on block {height}"
            )
        expect(own).to_contain_text("At peer-1 in block 1, which is not on the best chain.")
        page.get_by_role("button", name="Restore all links").click()
        expect(own).to_contain_text("In block 3 of the best chain, with 1 confirmation.")
        assert own.locator(".steps li").all_text_contents()[1:3] == [
            "block 1 by peer-1",
            "back in the mempool",
        ]
        expect(page.locator(".block .star", has_text="★").first).to_be_visible()

        page.set_viewport_size({"width": 390, "height": 768})
        own.evaluate("item => item.scrollIntoView()")
        own.get_by_role("button", name="Open block").click()
        opened = page.get_by_role("region", name="The opened block")
        expect(opened.locator("code").first).to_be_in_viewport(ratio=1)
        block_id = page.locator(".block.selected").get_attribute("data-id")
        expect(opened.locator("code").first).to_have_text(block_id)
        assert block_id.startswith("00")
        expect(opened.locator("li")).to_have_count(5)
        expect(opened.locator("li").first).to_have_text(f"user0001: {TEXT} ★ yours")
        expect(opened).to_contain_text("Nonce")
        assert _serious(page, ".opened") == _serious(page, ".following") == []
        parent_id = opened.locator("code").nth(1).text_content()
        opened.get_by_role("button", name="Open").click()
        expect(opened.locator("code").first).to_have_text(parent_id)
        opened.get_by_role("button", name="Close").click()
        expect(opened).to_be_hidden()
