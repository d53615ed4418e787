"""The drawing of a network: its links, cuts, and what travels."""

from __future__ import annotations

from playwright.sync_api import Page, expect

from tests.browser.conftest import Visit
from tests.browser.pictures import STARTED, chain, pool, told
from tests.browser.stage import Row, Stage

COUNT_MARKS = """() => {
    window.seen = [];
    new MutationObserver(records => records.forEach(({ target }) => {
        if (target.matches('.mark')) window.seen.push(target.getAttribute('class').trim());
    })).observe(document.querySelector('#links'), { subtree: true, attributeFilter: ['d'] });
}"""


def _travel(sender: str, target: str, kind: str) -> dict[str, Row]:
    row = {"at": STARTED + 34, "sender": sender, "target": target, "kind": kind}
    return {kind: row}


def _kinds(page: Page) -> set[str]:
    return {line.split()[1] for line in page.evaluate("window.seen")}


def test_blocks_and_messages_travel_on_their_links(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 33, pool())
    page = visit(anew=True)
    expect(page.locator("#links .way")).to_have_count(4)
    expect(page.locator("#links .way.gone")).to_have_count(1)  # miner-4 is dead
    page.evaluate(COUNT_MARKS)
    travels = _travel("", "miner-1", "work") | _travel("miner-2", "", "answer")
    stage.tell(STARTED + 34, {"travels": travels | _travel("nobody", "miner-1", "message")})
    page.wait_for_function("() => new Set(window.seen).size === 2")
    assert _kinds(page) == {"work", "answer"}
    expect(page.locator("#links .mark")).to_have_count(2)  # those of the legend are left


def test_a_reader_that_prefers_no_motion_gets_none(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 33, pool())
    page = visit(still=True, anew=True)
    page.evaluate(COUNT_MARKS)
    stage.tell(STARTED + 34, {"travels": _travel("", "miner-1", "work")})
    stage.tell(STARTED + 35, {"told": {"9": told((35, "", "New.", "info"))["1"]}})
    expect(page.locator(".told")).to_contain_text("New.")
    assert _kinds(page) == set()


def test_a_cut_is_drawn_and_told(stage: Stage, visit: Visit) -> None:
    tables = chain()
    stage.tell(STARTED + 33, tables)
    page = visit()
    expect(page.locator("#links .way")).to_have_count(10)
    expect(page.get_by_role("img", name="5 nodes with 10 links, all up.")).to_be_visible()
    cut = {**tables["nodes"]["node-2"], "state": "cut", "cut": True}
    stage.tell(STARTED + 34, {"nodes": {"node-2": cut}})
    expect(page.locator("#links .way.cut")).to_have_count(4)
    expect(page.get_by_role("img", name="10 links: node-2 is cut off.")).to_be_visible()


def test_a_crowd_is_drawn_as_groups(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 33, chain(nodes=200))
    page = visit(anew=True)
    expect(page.locator("#links .place")).to_have_count(10)
    expect(page.locator("#links")).to_contain_text("A ring shows how many of a group are up.")
    page.evaluate(COUNT_MARKS)
    stage.tell(STARTED + 34, {"travels": _travel("node-7", "node-150", "block")})
    page.wait_for_function("() => window.seen.length > 0")
