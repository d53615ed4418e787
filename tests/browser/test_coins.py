"""A visitor spends the same coins twice, and forges a payment, as the tutorial says."""

from __future__ import annotations

import re
from pathlib import Path

from playwright.sync_api import expect

from nonsuch.networks.peer.fleets.simulated import CoinSimulation
from tests.browser.test_access import _serious
from tests.browser.test_server import _served, _visit


def peers():
    rates = [40.0, 40.0, 40.0, 20.0]
    fleet = CoinSimulation(4, seed=1, speed=100, rate=rates, recordings=Path(), control=True)

    async def run():
        await fleet.start()
        fleet.advance(100)
        await fleet.cut("peer-4")
        fleet.advance(200)  # The others are now too far ahead for any luck of peer-4.
        await fleet.run()

    return fleet.feed, fleet, run()


def test_one_of_two_payments_vanishes_and_a_forged_one_is_refused(chromium):
    with _served(peers) as (address, _), _visit(chromium, address, 1, "400") as page:
        page.set_viewport_size({"width": 1366, "height": 768})
        own, names = page.locator(".own > li"), ("Bob", "Carol")
        bob, carol = (page.locator(".wallets tr", has_text=name).locator("td") for name in names)
        expect(page.locator(".wallets")).to_contain_text("peer-4, cut off")
        warning = page.locator(".mempools li", has_text="peer-4").locator(".health")
        expect(warning).to_contain_text("peer-4 warns: this peer is alone")
        for payee, peer in zip(names, ("peer-4", "peer-1"), strict=True):
            page.locator("select[name=payee]").select_option(payee)
            page.locator("select[name=node]").select_option(peer)
            page.get_by_role("button", name="Pay", exact=True).click()
        expect(bob).to_have_text(["0", "5"], timeout=30_000)
        expect(carol).to_have_text(["5", "0"])
        expect(own.last).to_contain_text("of peer-4, which is not on the best chain")

        page.get_by_role("button", name="Restore all links").click()
        expect(own.last).to_contain_text("It is not paid: a rival payment of Alice")
        expect(own.first).to_contain_text(re.compile("Alice pays Carol 5.*of the best chain"))
        expect(bob).to_have_text(["0"])
        expect(warning).to_be_hidden()

        page.get_by_role("button", name="Forge").click()
        expect(own.first).to_contain_text("refused by peer-1: the signature is not the payer's")
        expect(carol).to_have_text(["5"])
        assert _serious(page, ".following") == []
