"""The page of a split network, and its opened blocks and payments, against the peers' ledgers."""

from __future__ import annotations

import hashlib
import struct
from pathlib import Path

import pytest
from playwright.sync_api import expect

from nonsuch.chain.tree import branch
from nonsuch.networks.peer.coins.keys import address_of, is_signed
from nonsuch.networks.peer.fleets.simulated import CoinSimulation
from nonsuch.web.fleet import CoinOrder
from tests.browser.test_access import _serious
from tests.browser.test_server import _served, _visit
from tests.web.test_transactions import confirmations


@pytest.fixture
def split(chromium):
    """A page and the ledgers. Alice has paid Bob at three peers, and Carol at a stronger fourth."""
    rates = [10.0, 10.0, 10.0, 70.0]
    fleet = CoinSimulation(4, seed=1, speed=1, rate=rates, recordings=Path(), control=True)

    async def run():
        await fleet.start()
        fleet.advance(200)
        await fleet.cut("peer-4")
        await fleet.pay_coins(CoinOrder("Alice", "Bob", 5, 0, "peer-1"))
        await fleet.pay_coins(CoinOrder("Alice", "Carol", 5, 2, "peer-4"))
        fleet.advance(300)

    with (
        _served(lambda: (fleet.feed, fleet, run())) as (address, _),
        _visit(chromium, address) as page,
    ):
        page.set_viewport_size({"width": 1366, "height": 768})
        expect(page.locator("#hero h2")).to_contain_text("would win")
        yield page, {name: peer.ledger for name, peer in fleet._peers.items()}


def fields_of(element):
    names, values = (element.locator(f"> dl > {tag}") for tag in ("dt", "dd"))
    texts = [value.locator("code").first for value in values.all()]
    return dict(
        zip(names.all_text_contents(), [text.text_content() for text in texts], strict=True)
    )


def test_the_page_has_the_confirmations_of_each_side_and_the_side_that_would_win(split):
    page, ledgers = split
    weak, strong = ledgers["peer-1"], ledgers["peer-4"]
    assert strong.tip.chainwork > weak.tip.chainwork
    forecast = "The branch of peer-4 has the most work, and would win."
    expect(page.locator("#hero h2")).to_contain_text(forecast)
    bob, carol = (page.locator(".own > li", has_text=name) for name in ("pays Bob", "pays Carol"))
    count = confirmations(strong, "Alice pays Carol 5, fee 2")
    expect(carol).to_contain_text(f"of the best chain, with {count} confirmations.")
    count = confirmations(weak, "Alice pays Bob 5")
    expect(bob).to_contain_text(
        "which is not on the best chain. It has 0 confirmations at peer-4;"
        f" {count} confirmations at peer-1, peer-2 and peer-3. {forecast}"
    )
    bob.get_by_role("button", name="Open block").click()
    expect(page.locator(".detail")).to_contain_text(
        f"It has {count} confirmations at peer-1 and 2 others; 0 confirmations at peer-4."
    )
    drawn = page.eval_on_selector_all(
        ".block", "all => all.map(one => [one.dataset.id, one.matches('.stale, .undecided')])"
    )
    best = {entry.block.id.hex() for entry in branch(strong.tip)}
    assert {(block in best, is_pale) for block, is_pale in drawn} == {(True, False), (False, True)}


def test_an_opened_block_and_an_opened_payment_have_all_that_verifies_them(split):
    page, ledgers = split
    ledger, own = ledgers["peer-4"], page.locator(".own > li", has_text="pays Carol")
    own.get_by_role("button", name="Open block").click()
    opened = page.get_by_role("region", name="The opened block")
    line = opened.locator(".payment", has_text="Alice pays Carol 5")
    expect(line.locator("dl")).to_be_hidden()
    line.locator("summary").click()
    expect(line.locator("dl")).to_be_visible()

    shown, payment = fields_of(opened), fields_of(line)
    hashes = (bytes.fromhex(shown[name]) for name in ("Parent", "Merkle root"))
    numbers = int(shown["Timestamp"]), int(shown["Target bits"], 16), int(shown["Nonce"])
    header = struct.pack(">I32s32sQIQ", int(shown["Version"]), *hashes, *numbers)
    assert hashlib.sha256(header).hexdigest() == shown["Hash"] <= shown["Target"]
    bits = numbers[1]
    assert int(shown["Target"], 16) == (bits & 0xFFFFFF) << 8 * ((bits >> 24) - 3)
    status = ledger.rule.lookups.payment_status(bytes.fromhex(payment["Id"]))
    assert status.block.hex() == shown["Hash"]
    count = len(ledger.tree.entry(status.block).block.keys)
    assert (shown["Reward"], shown["Fees"], shown["Transactions"]) == ("50", "2", str(count))

    payer, payee = (bytes.fromhex(payment[f"{name}’s key"]) for name in ("Payer", "Payee"))
    assert (payment["Payer"], payment["Payee"]) == (address_of(payer), address_of(payee))
    numbers = (int(payment[name]) for name in ("Amount", "Fee", "Sequence number"))
    assert status.payment.startswith(payer + payee + struct.pack(">QQQ", *numbers))
    signed = ledger.genesis.id + status.payment[:-64]
    assert is_signed(payer, signed, bytes.fromhex(payment["Signature"]))

    own.locator("summary").click()
    assert fields_of(own.locator(".payment")) == payment
    rival = fields_of(page.locator(".own .payment", has_text="pays Bob"))
    assert rival["Sequence number"] == payment["Sequence number"]
    assert _serious(page, ".opened") == _serious(page, ".following") == []
