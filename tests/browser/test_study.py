"""What people see of a study: values with their names, and the blocks behind one of them."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from tests.browser.conftest import Visit
from tests.browser.pictures import STARTED, about, block, node
from tests.browser.stage import Row, Stage


def _mark(point: int, x: float, y: float) -> Row:
    place = {"point": point, "series": 0, "x": x, "y": y, "low": y - 0.1, "high": y + 0.1}
    return {**place, "name": f"attacker 0.{point + 2}", "value": f"0.{point + 1}", "theory": "0.3"}


def _study() -> dict[str, dict[str, Row]]:
    """Three values of a measure."""
    panel: Row = {
        "title": "Attacker's share of the chain",
        "across": "Attacker's share of the hash rate",
        "left": [{"at": 0.0, "text": "0.0"}, {"at": 0.9, "text": "0.5"}],
        "bottom": [{"at": 0.1, "text": "0.2"}, {"at": 0.9, "text": "0.4"}],
        "series": [{"name": "", "shape": "M-3,-3h6v6h-6z"}],
        "lines": [{"series": 0, "places": [[0.1, 0.2], [0.9, 0.7]], "name": "optimal", "hue": 1}],
        "marks": [_mark(0, 0.1, 0.2), _mark(1, 0.5, 0.4), _mark(2, 0.9, 0.7)],
    }
    return {
        "about": about("study", virtual=True, control=False),
        "study": {"study": {"state": "1 of 3 points", "why_not": ""}},
        "panels": {"revenue": panel},
    }


def _history() -> dict[str, dict[str, Row]]:
    """An attacker has sent a secret block, and another miner's is given up."""
    root = block("root", "", 0, "")
    honest = block("honest", str(root["id"]), 1, "miner-1", best=False)
    sent = {**block("secret", str(root["id"]), 1, "attacker"), "sent": STARTED + 90.0}
    row: Row = {
        "point": 1,
        "run": 0,
        "seed": 1_000_000,
        "name": "attacker 0.3",
        "command": "nonsuch study selfish --attacker 0.3 --history 1000000 --serve",
        "blocks": 2,
        "plotters": ["attacker"],
        "measures": {"Attacker's share of the chain": "1"},
    }
    names = ("attacker", "miner-1")
    return {
        "history": {"study": row},
        "nodes": {name: node(name, "gossip", tip=sent["id"], height=1) for name in names},
        "blocks": {str(each["id"]): each for each in (root, honest, sent)},
    }


def test_a_value_opens_the_blocks_of_a_run(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED, _study())
    page = visit(still=True, anew=True)
    points = page.get_by_role("group", name="Points of: Attacker's share of the chain")
    expect(points.get_by_role("button")).to_have_count(3)
    expect(page.locator(".legend li:has(.theory.hue-1)")).to_have_text("optimal")
    first = points.get_by_role("button", name="attacker 0.2: 0.1, theory 0.3")
    first.focus()
    page.keyboard.press("ArrowRight")
    second = points.get_by_role("button", name="attacker 0.3: 0.2, theory 0.3")
    expect(second).to_be_focused()
    page.keyboard.press("Enter")
    assert stage.next_asked() == ("/api/play", {"point": 1, "run": 0})

    stage.seek(STARTED, {**_study(), **_history()})
    expect(second).to_have_attribute("aria-pressed", "true")
    expect(page.get_by_text("nonsuch study selfish --attacker 0.3 --history")).to_be_visible()
    expect(page.locator(".figures")).to_contain_text("0.2 in all runs")
    expect(page.locator("#links")).to_be_hidden()  # It would have no links, and move the page.
    attacker, others = page.locator(".block.hue-1"), page.locator(".block.hue-none.stale")
    rounded = "box => box.rx.baseVal.value / box.width.baseVal.value"
    assert attacker.locator("rect").evaluate(rounded) == pytest.approx(0.5, abs=0.01)
    assert others.locator("rect").evaluate(rounded) < 0.2
    attacker.click()
    expect(page.locator(".tree-box .detail")).to_contain_text("It was secret for")
    page.get_by_role("button", name="Next fork").click()
    expect(page.locator(".tree-box .detail")).to_contain_text("stale")

    page.get_by_role("button", name="Next run").click()
    assert stage.next_asked() == ("/api/play", {"point": 1, "run": 1})
