"""Pages with coins: a double spend, and the page of `LocalPeers`."""

from __future__ import annotations

import re
from concurrent.futures import Future
from functools import partial
from pathlib import Path

from playwright.sync_api import expect

from nonsuch import LocalPeers
from nonsuch.networks.peer.coins.keys import short_address
from nonsuch.networks.peer.fleets.simulated import CoinSimulation
from tests.browser.test_access import _serious
from tests.browser.test_server import _served, _visit
from tests.networks.peer.coins import ALICE, BOB, CAROL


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


def pay(page, payee, peer):
    page.locator("select[name=payee]").select_option(payee)
    page.locator("select[name=node]").select_option(peer)
    with page.expect_response("**/api/payments"):
        page.get_by_role("button", name="Pay", exact=True).click()


def expect_coins(page, name, *numbers):
    cells = page.locator(".wallets tr", has_text=name).locator("td")
    expect(cells).to_have_text([str(number) for number in numbers])


def test_one_of_two_payments_vanishes_and_a_forged_one_is_refused(chromium):
    with _served(peers) as (address, _), _visit(chromium, address, 1, "400") as page:
        page.set_viewport_size({"width": 1366, "height": 768})
        own, names = page.locator(".own > li"), ("Bob", "Carol")
        bob, carol = (page.locator(".wallets tr", has_text=name).locator("td") for name in names)
        expect(page.locator(".wallets")).to_contain_text("peer-4, cut off")
        warning = page.locator(".mempools li", has_text="peer-4").locator(".health")
        expect(warning).to_contain_text("peer-4 warns: this peer is alone")
        pay(page, "Bob", "peer-4")
        pay(page, "Carol", "peer-1")
        expect(bob).to_have_text(["0", "50"], timeout=30_000)
        expect(carol).to_have_text(["50", "0"])
        expect(own.last).to_contain_text(re.compile(r"At peer-4 in block \d+, which is not on"))

        page.get_by_role("button", name="Restore all links").click()
        expect(own.last).to_contain_text("It is not paid: a rival payment of Alice")
        expect(own.first).to_contain_text(re.compile("Alice pays Carol 50.*of the best chain"))
        expect(bob).to_have_text(["0"])
        expect(warning).to_be_hidden()

        expect_coins(page, "Alice", 50)
        page.get_by_role("button", name="Forge").click()
        expect(own.first).to_contain_text("refused by peer-1: the signature is not the payer's")
        expect(carol).to_have_text(["50"])
        assert _serious(page, ".following") == []


def test_each_double_spend_has_all_coins_of_alice_and_its_fork_stays_in_view(chromium):
    options = {"recordings": Path(), "control": True, "traffic": False}
    fleet = CoinSimulation(4, seed=1, speed=1, rate=[40.0, 40.0, 40.0, 40.0], **options)
    served = _served(lambda: (fleet.feed, fleet, fleet.start()))
    with served as (address, call), _visit(chromium, address) as page:

        def run(seconds):
            done = Future()
            call(lambda: done.set_result(fleet.advance(fleet.world.seconds + seconds)))
            done.result(60)

        def act(path):
            headers = {"X-Nonsuch": "1", "Content-Type": "application/json"}
            assert page.request.post(f"{address}api/{path}", data="{}", headers=headers).ok

        def coins(name, peer="peer-1"):
            return fleet._account_at(peer, name).balance

        def tip_of(peer):
            return fleet.world.core(peer).ledger.tip

        def drawn(entry):
            return page.locator(f'.tree [data-id="{entry.block.id.hex()}"]')

        page.set_viewport_size({"width": 1366, "height": 900})
        follow = page.get_by_role("button", name="Follow the tip")
        for won in (50, 100):
            run(300)
            expect_coins(page, "Alice", 50)
            fork = tip_of("peer-4")
            act("nodes/peer-4/cut")
            run(100)
            pay(page, "Carol", "peer-1")
            run(100)
            expect_coins(page, "Alice", 0, 50)
            expect(follow).to_have_attribute("aria-pressed", "true")
            pay(page, "Bob", "peer-4")
            run(100)
            assert (coins("Alice"), coins("Alice", "peer-4")) == (0, 0)
            assert (coins("Carol"), coins("Bob", "peer-4")) == (won, 50)
            expect_coins(page, "Bob", 0, 50)
            lost = tip_of("peer-4")
            act("heal")
            run(300)
            expect(page.locator(".own > li").first).to_contain_text("It is not paid")
            expect(page.locator(".tree-box h2")).to_contain_text(f"{tip_of('peer-1').height}")
            expect(page.locator(".tree-box")).to_contain_text("The view stays at the fork")
            for entry in (fork, lost):
                expect(drawn(entry)).to_be_in_viewport(ratio=0.9)
            expect(page.locator(".tree .block", has_text="★")).to_have_count(2)
            expect_coins(page, "Carol", won)
            expect(page.locator("body")).to_contain_text("so David pays her 50")
        follow.click()
        expect(drawn(tip_of("peer-1"))).to_be_in_viewport()
        expect(drawn(fork)).to_have_count(0)


def test_the_page_of_local_peers_has_the_numbers_that_the_peers_answer(chromium, tmp_path):
    alice, bob, carol = (short_address(wallet.key) for wallet in (ALICE, BOB, CAROL))
    start = partial(LocalPeers, 2, mine=False, dashboard=0, data=tmp_path)
    with start(pay_to=[ALICE, None]) as peers, _visit(chromium, peers.dashboard) as page:
        expect(page.locator(".tree-box .waiting")).to_have_text("No block yet.")
        peers[0].mine()
        peers.sync()
        peers[1].cut()
        expect_coins(page, alice, 50, peers[1].balance(ALICE))
        peers[0].pay(ALICE, BOB, 50)
        peers[0].mine()
        expect_coins(page, bob, peers[0].balance(BOB), "\N{EN DASH}")
        expect(page.get_by_text("was not reported")).to_be_visible()
        expect(page.locator(".own > li")).to_contain_text(f"{alice} pays {bob} 50")
        expect(page.locator("form.ask")).to_be_hidden()
        page.get_by_role("button", name="What is this?").click()
        expect(page.get_by_role("region", name="What is this?")).not_to_contain_text("Send a")
        peers[1].restart()
        peers[1].mend()
        peers[0].pay(BOB, CAROL, 50)
        peers[0].mine()
        peers.sync()
        peers[0].kill()
        for name, wallet in ((alice, ALICE), (bob, BOB), (carol, CAROL)):
            expect_coins(page, name, peers[1].balance(wallet))
        expect(page.get_by_text("was not reported")).to_be_hidden()
        page.close()  # Its console would report the end of the dashboard.
    with start(pay_to=[None, None]) as peers, _visit(chromium, peers.dashboard) as page:
        for name, coins in ((alice, 100), (bob, 0), (carol, 50)):
            expect_coins(page, name, coins)


def test_during_a_tie_the_balances_name_their_peer(chromium):
    peers = LocalPeers(2, pay_to=[ALICE, BOB], mine=False, dashboard=0)
    with peers, _visit(chromium, peers.dashboard) as page:
        peers[1].cut()
        for peer in peers:
            peer.mine()
        peers[1].mend()
        expect(page.locator(".wallets thead th")).to_have_text(["Wallet", "peer-1"])
        peers[1].mine()
        expect(page.locator(".wallets thead th")).to_have_text(["Wallet", "Coins"])
