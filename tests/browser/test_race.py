"""What people see of a race."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from nonsuch.networks.race.facts import TransactionLate
from tests.browser.conftest import Visit
from tests.browser.pictures import STARTED, race, told
from tests.browser.stage import Stage


def test_the_lanes_show_the_newest_race_and_the_ledger_its_last_winner(
    stage: Stage, visit: Visit
) -> None:
    tables = race()
    stage.tell(STARTED + 21, tables)
    page = visit(still=True)
    expect(page.locator("#hero h2")).to_contain_text("Alice pays Bob 6")
    expect(page.locator(".lane .outcome")).to_have_text(["searches"] * 3)
    expect(page.locator(".winner")).to_contain_text("★ node-1won “Alice pays Bob 5”0000")
    row = tables["races"]["pay 2#1"]
    assert isinstance(row["lanes"], dict)
    counts = {"node-1": 40_000, "node-2": 10_000, "node-3": 80_000}
    lanes = {name: lane | {"hashes": counts[name]} for name, lane in row["lanes"].items()}
    dead = {"node-2": {**tables["nodes"]["node-2"], "state": "dead"}}
    stage.tell(STARTED + 24, {"nodes": dead, "races": {"pay 2#1": {**row, "lanes": lanes}}})
    expect(page.locator(".lane .outcome")).to_have_text(["searches", "✕ dead", "searches"])
    widths = page.locator(".searched").evaluate_all("all => all.map(one => one.offsetWidth)")
    assert [round(8 * width / widths[2], 1) for width in widths] == pytest.approx(
        [4, 1, 8], abs=0.1
    )


def test_a_node_that_is_a_race_behind_is_explained(stage: Stage, visit: Visit) -> None:
    tables = race()
    newest = tables["races"]["pay 2#1"]
    late = newest["lanes"].pop("node-2") | {"state": "stopped", "is_late": True}
    earlier = {**newest, "at": STARTED, "winner": "node-1", "lanes": {"node-2": late}}
    stage.tell(STARTED + 21, {**tables, "races": {"1": earlier, "2": {**newest, "k": 2}}})
    page = visit(still=True)
    expect(page.locator(".lane .outcome")).to_have_text(["searches", "is behind", "searches"])
    expect(page.locator("#hero .rest")).to_contain_text("a race behind if it has missed this text")


def test_a_keeper_alone_shows_the_winner_of_its_last_entry(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 21, {**race(), "races": {}})
    page = visit()
    expect(page.locator(".lane.won")).to_contain_text("node-1")
    expect(page.locator(".winner")).to_contain_text("nonce 96,226, after 13.8 ms")


def test_of_a_crowd_the_winner_and_some_others_have_lanes(stage: Stage, visit: Visit) -> None:
    tables = race()
    row = tables["races"]["pay 2#1"]
    assert isinstance(row["lanes"], dict)
    lane = next(iter(row["lanes"].values()))
    lanes = {f"node-{n}": {**lane, "state": "won" if n == 48 else "stopped"} for n in range(1, 51)}
    races = {"crowd": {**row, "lanes": lanes, "winner": "node-48"}}
    stage.tell(STARTED + 21, {**tables, "races": races})
    crowd = visit().locator("#hero")
    expect(crowd.locator(".lane")).to_have_count(8)
    expect(crowd.locator(".lane.won")).to_contain_text("node-48")
    expect(crowd).to_contain_text("42 more nodes")


def test_times_have_microseconds(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 21, race())
    page = visit()
    won = page.locator("details", has_text="Alice pays Bob 4")
    won.get_by_text("node-2 won").click()
    expect(won.locator("tbody tr").first).to_contain_text("14:13:20.000310")


def test_a_phone_shows_all_times(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 21, race())
    won = visit(width=390).locator("details", has_text="Alice pays Bob 4")
    won.get_by_text("node-2 won").click()
    won.evaluate("details => details.scrollIntoView()")
    for cell in won.locator("tbody tr").first.locator("td").all():
        expect(cell).to_be_in_viewport(ratio=0.99)


def test_a_phone_can_show_the_whole_advice_for_a_late_text(stage: Stage, visit: Visit) -> None:
    late = TransactionLate("Alice pays Bob 5", "", 2, "node-1", STARTED)
    sentence = f"node-2 got '{late.text}' too late: {late.explanation}"
    stage.tell(STARTED + 21, race() | {"told": told((21, "node-2", sentence, "bad"))})
    page = visit(width=390, anew=True)
    is_cut = "text => text.scrollHeight > text.clientHeight + 8"
    page.get_by_role("button", name="More").click()
    assert not page.get_by_role("log").evaluate(is_cut)
    page.get_by_role("button", name="Less").click()
    assert page.get_by_role("log").evaluate(is_cut)
    stage.seek(STARTED + 21, race() | {"told": told((21, "node-2", "node-2 won.", "good"))})
    expect(page.get_by_role("button", name="More")).to_be_hidden()


def test_a_loser_stops_when_the_winner_is_known(stage: Stage, visit: Visit) -> None:
    tables = race()
    stage.tell(STARTED + 21, tables)
    page = visit()
    race_ = tables["races"]["pay 2#1"]
    lanes = race_["lanes"]
    assert isinstance(lanes, dict)
    end = STARTED + 20.5
    after = {
        name: {**lane, "completed": end, "state": "won" if name == "node-3" else "stopped"}
        for name, lane in lanes.items()
    }
    stage.tell(STARTED + 21, {"races": {"pay 2#1": {**race_, "lanes": after, "winner": "node-3"}}})
    latest = page.locator("#hero")
    expect(latest.locator(".winner")).to_contain_text("★ node-3won “Alice pays Bob 6”")
    expect(latest.locator(".lane.stopped")).to_have_count(2)


def test_the_ledger_has_the_columns_of_its_file(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 21, race())
    page = visit()
    ledger = page.get_by_role("group", name="Ledger")
    expect(ledger.get_by_role("columnheader")).to_have_count(1 + 7)  # The number is first.
    expect(ledger.locator("tbody tr").first).to_contain_text("Alice pays Bob 5")
    expect(ledger.locator("tbody tr").first).to_contain_text("13.8 ms14:13:21.00014:13:21.014")
    # All of it fits.
    assert ledger.evaluate("box => box.scrollWidth <= box.clientWidth")


def test_a_transaction_is_sent(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 21, race())
    page = visit()
    page.get_by_label("Transaction", exact=True).fill("Carol pays Dan 1")
    page.keyboard.press("Enter")
    assert stage.next_asked() == ("/api/transactions", {"text": "Carol pays Dan 1"})


def test_races_are_counted_though_their_rows_have_gone(stage: Stage, visit: Visit) -> None:
    tables = race()
    nodes = {name: {**row, "kept": 500} for name, row in tables["nodes"].items()}
    totals = {"totals": {"races": 1501, "entries": 1500}}
    stage.tell(STARTED + 21, {**tables, "nodes": nodes, "race_totals": totals})
    page = visit()
    expect(page.locator(".wins")).to_have_text(["500 wins"] * 3)
    for text in ("1,501 races since the start, 1 under way.", "The ledger's entry 1,500"):
        expect(page.get_by_text(text, exact=True)).to_be_visible()
