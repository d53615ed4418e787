"""What people see of a Stratum pool."""

from __future__ import annotations

import re
from itertools import pairwise

import pytest
from playwright.sync_api import expect

from nonsuch.extras.bitcoin.cli.bitcoin import OWN_MINER
from tests.browser.conftest import Visit, with_statistics
from tests.browser.pictures import PAYS, STARTED, Tables, about, bitcoin, node
from tests.browser.stage import Stage


def test_a_block_that_is_on_the_way_is_won_when_the_node_answers(
    stage: Stage, visit: Visit
) -> None:
    tables = bitcoin()
    stage.tell(STARTED + 33, tables)
    page = with_statistics(visit())
    expect(page.get_by_text("No answer from the Bitcoin node since 14:13:44")).to_be_visible()
    expect(
        page.get_by_text("At the estimated hash rate, one takes 4,200 years on average.")
    ).to_be_visible()
    expect(page.get_by_text("3.132 BTC").first).to_be_visible()
    workers = page.get_by_role("group", name="Workers")
    expect(workers.locator("tr", has=page.locator(".wrong"))).to_contain_text("871 is below 1059")
    expect(workers.get_by_text(PAYS)).to_have_count(3)
    carol = workers.locator("tr", has_text="carol")
    expect(carol).to_contain_text("left")
    expect(carol.locator(".swatch.hue-none")).to_have_count(0)
    days = page.get_by_role("region", name="Hash rate of the last week")
    expect(days.get_by_role("img", name="at most 3.")).to_be_visible()
    expect(days.locator("path.layer")).to_have_count(3)
    expect(days.get_by_text("Monday")).to_have_count(1)
    expect(page.get_by_text("not listed")).to_have_count(0)
    stage.tell(STARTED + 33, {"pool_totals": {"totals": {"miners": 300, "rate": 3.3e12}}})
    panel = page.get_by_role("region", name="Workers")
    expect(panel.get_by_text("296 more miners not listed.")).to_be_visible()
    lines = page.get_by_role("group", name="Blocks found").locator("tbody tr")
    outcomes = ["on the way", "refused: bad-txns", "lost: another block came first", "won"]
    expect(lines.locator("td:nth-child(4)")).to_have_text(outcomes)
    expect(lines.last).to_contain_text("earlier")
    (key, *_) = reversed(tables["found_blocks"])
    won = {**tables["found_blocks"][key], "state": "won"}
    totals = {**tables["bitcoin_totals"]["totals"], "trouble": "", "trouble_since": None}
    stage.tell(STARTED + 34, {"found_blocks": {key: won}, "bitcoin_totals": {"totals": totals}})
    expect(lines.first).to_contain_text("won")
    expect(page.locator(".notice")).to_be_hidden()
    reorganise = page.get_by_role("button", name="Reorganise the chain")
    expect(reorganise).to_be_hidden()
    source = {"bitcoin-node": node("bitcoin-node", "node")}
    stage.tell(STARTED + 35, {"about": about("bitcoin"), "nodes": source})
    reorganise.click()
    assert stage.next_asked() == ("/api/reorganise", {})


def lesson(students: int) -> Tables:
    """Students with 0 to 5 blocks each. Later ones have a better best share.

    The pool's own miner has found more before they came.
    """
    names = [f"student-{number}" for number in range(1, students + 1)]
    tables = bitcoin()
    worker = {**tables["workers"]["alice"], "miners": 1}
    return tables | {
        "workers": {OWN_MINER: {**worker, "miners": 0, "won": 99}}
        | {name: {**worker, "best": at + 1.0, "won": at % 6} for at, name in enumerate(names)},
        "nodes": {"pool": node("pool", "pool")} | {name: node(name, "miner") for name in names},
        "pool_totals": {"totals": {"miners": students, "rate": 1.5e9}},
    }


def test_a_class_of_thirty_is_one_ranking_at_the_top(stage: Stage, visit: Visit) -> None:
    tables = lesson(30)
    stage.tell(STARTED + 33, tables)
    page = visit(width=390, anew=True)
    ranking = page.get_by_role("region", name="Ranking")
    places = ranking.get_by_role("listitem")
    expect(places).to_have_count(30)
    expect(places.first).to_have_text("1student-305")  # place, name and blocks
    expect(places.nth(4)).to_have_text("5student-65")
    expect(places.nth(5)).to_have_text("6student-294")
    shown = "[...document.querySelectorAll('.panel')].filter(each => each.checkVisibility())"
    tops = f"{shown}.map(each => each.getBoundingClientRect().top)"
    assert ranking.evaluate(f"own => own.getBoundingClientRect().top === Math.min(...{tops})")
    expect(ranking.get_by_role("status")).to_have_text("student-30 is number 1 of 30.")
    ranking.get_by_role("button", name="student-18").click()
    expect(ranking.get_by_role("status")).to_have_text("student-18 is number 3 of 30.")
    page.reload()
    expect(ranking.get_by_role("status")).to_have_text("student-18 is number 3 of 30.")
    winner = {**tables["workers"]["student-1"], "won": 6}
    stage.tell(STARTED + 34, {"workers": {"student-1": winner}})
    expect(ranking.get_by_role("status")).to_have_text("student-18 is number 4 of 30.")
    left = {**tables["workers"]["student-18"], "miners": 0}
    stage.tell(STARTED + 35, {"workers": {"student-18": left}}, {"workers": ["student-30"]})
    expect(ranking.get_by_role("status")).to_have_text("student-18 is number 3 of 29.")
    stage.tell(STARTED + 36, {"pool_totals": {"totals": {"miners": 300, "rate": 1.5e9}}})
    expect(ranking.get_by_text("272 more miners not listed.")).to_be_visible()


def test_the_page_says_what_students_type(stage: Stage, visit: Visit) -> None:
    command = "nonsuch bitcoin miner 192.168.1.20 --user NAME"
    stage.tell(STARTED, lesson(0) | {"about": about("bitcoin", reporter="pool", join=command)})
    page = visit()
    join = page.get_by_role("region", name="Connect a miner")
    expect(join.get_by_text("On a computer")).to_have_text(f"On a computer: {command}")
    expect(page.get_by_role("region", name="Ranking")).to_be_hidden()


def test_the_page_begins_with_the_settings_of_a_miner_and_the_blocks(
    stage: Stage, visit: Visit
) -> None:
    tables = bitcoin()
    tables["found_blocks"] = dict(list(tables["found_blocks"].items())[:2])
    stage.tell(STARTED + 33, tables)
    page = with_statistics(visit(still=True))
    join = page.locator("#hero").get_by_role("region", name="Connect a miner")
    settings = ["stratum+tcp://192.168.1.20:3333", "your Bitcoin address", "x"]
    expect(join.get_by_role("definition")).to_have_text(settings)
    blocks = page.locator("#hero .block")
    expect(blocks.filter(has_text="870,000")).to_contain_text("alice")
    expect(blocks.filter(has_text="870,001")).to_contain_text(["others", "alice"])
    expect(blocks.last).to_contain_text("870,004next")
    page.locator(".block.stale", has_text="870,001").click()
    expect(page.locator("#hero .detail")).to_contain_text("has lost: another block came first")
    expect(page.locator(".opened")).to_be_hidden()  # The pool does not know the parents of blocks.

    totals = {**tables["bitcoin_totals"]["totals"], "chain": "regtest", "difficulty": 4.66e-10}
    slow = {**tables["workers"]["alice"], "difficulty": 5.8e-7, "best": 9.1e-7}
    changed: Tables = {"bitcoin_totals": {"totals": totals}, "workers": {"alice": slow}}
    stage.tell(STARTED + 34, changed | {"about": about("bitcoin", virtual=True)})
    expect(page.get_by_role("group", name="Workers")).to_contain_text("0.00000058")
    expect(join).to_be_hidden()
    expect(page.locator("body")).not_to_contain_text(re.compile(r"\de[-+]\d"))


COVERED = """circles => {
    const all = circles.map(each => each.getBoundingClientRect());
    const [x, y] = [box => box.x + box.width / 2, box => box.y + box.height / 2];
    return all.flatMap((one, at) => all.slice(at + 1).filter(other =>
        Math.hypot(x(one) - x(other), y(one) - y(other)) < (one.width + other.width) / 2)).length;
}"""


@pytest.mark.parametrize("width", [360, 1000, 1400])
def test_no_circle_covers_another(stage: Stage, visit: Visit, width: int) -> None:
    stage.tell(STARTED + 33, lesson(30))
    page = visit(width=width)
    circles = page.locator("#links .place circle:first-child")
    expect(circles).to_have_count(31)
    assert circles.evaluate_all(COVERED) == 0


def test_on_a_phone_no_day_of_the_week_covers_the_next(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 33, bitcoin())
    days = with_statistics(visit(width=360)).get_by_role(
        "region", name="Hash rate of the last week"
    )
    expect(days.get_by_text("Mon", exact=True)).to_be_visible()
    boxes = "names => names.map(each => each.getBoundingClientRect())"
    below = days.locator(".axis").first.locator("text").evaluate_all(boxes)
    assert len(below) > 4
    assert all(one["right"] < other["left"] for one, other in pairwise(below))


def test_friends_see_how_the_next_block_is_shared(stage: Stage, visit: Visit) -> None:
    tables = bitcoin()
    totals = {**tables["bitcoin_totals"]["totals"], "share_window": 1e18, "share_filled": 0.4}
    parts = {PAYS: {"part": 0.75, "reward": 225_000_000}, "1Friend": {"part": 0.25, "reward": 75e6}}
    stage.tell(STARTED + 33, tables)
    page = with_statistics(visit())
    panel = page.get_by_role("region", name="How the next block is shared")
    expect(panel).to_have_count(0)
    paid = page.get_by_role("group", name="Workers").get_by_text("2.25 BTC to bc1qw508…v8f3t4")
    expect(paid).to_have_count(0)
    stage.tell(STARTED + 34, {"bitcoin_totals": {"totals": totals}, "shared_parts": parts})
    expect(panel.locator("path.layer")).to_have_count(2)
    expect(paid).to_have_count(3)
    expect(page.locator("#network")).to_have_text("Bitcoin: each block pays all miners")
    expect(panel.get_by_text("1Friend: 25.0 % of the work, 0.75 BTC")).to_be_visible()
    expect(panel.get_by_text("part of the last 10¹⁸ hashes")).to_be_visible()
    expect(panel.get_by_text("The window is 40.0 % full")).to_be_visible()
