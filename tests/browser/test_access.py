"""Who cannot see, or not well, or uses no mouse: axe-core finds nothing serious to say."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from nonsuch.extras.homework.html_report import page_of
from tests.browser.conftest import Visit
from tests.browser.pictures import STARTED, bitcoin, chain, coordinator, pool, race
from tests.browser.stage import Row, Stage
from tests.extras.homework.checks import every_verdict

axe = pytest.importorskip("axe_playwright_python", reason="axe-playwright-python is not installed")

AXE = Path(next(iter(axe.__path__))) / "axe.min.js"

REPLAYED = {"replay": True, "begin": STARTED, "end": STARTED + 60, "paused": True}

PICTURES: Mapping[str, Callable[[], dict[str, dict[str, Row]]]] = {
    "pool": pool,
    "gossip": chain,
    "peer": lambda: chain("peer"),
    "race": race,
    "coordinator": coordinator,
    "bitcoin": bitcoin,
    "replay": lambda: chain(watched=REPLAYED),
}


def _serious(page: Page, within: str = "html") -> list[str]:
    """What axe finds in the light page, and in the dark one, which differs in its colours alone."""
    page.evaluate(AXE.read_text(encoding="utf-8"))
    page.emulate_media(color_scheme="light")
    found = _violations(page, within, "")
    page.emulate_media(color_scheme="dark")
    return found + _violations(page, within, "runOnly: ['color-contrast', 'link-in-text-block']")


REPEATED = "[['tbody tr:nth-child(n + 13)']]"
"""Rows that are made as the twelve before them. Axe takes much time for each cell."""


def _violations(page: Page, within: str, options: str) -> list[str]:
    # Axe finds the same without a selector for each element that is right, but earlier.
    settings = f"{{ resultTypes: ['violations'], selectors: false, {options} }}"
    run = f"axe.run({{ include: '{within}', exclude: {REPEATED} }}, {settings})"
    found: list[str] = page.evaluate(f"""async () => (await {run}).violations
        .filter(one => ['serious', 'critical'].includes(one.impact))
        .flatMap(one => one.nodes.map(
            node => `${{one.id}}: ${{node.html}} ${{node.failureSummary}}`))""")
    return found


WHOLE = """width => document.documentElement.scrollWidth === width
    && [...document.querySelectorAll('.scroll, .figures dd, .nodes .state')]
        .every(box => box.scrollWidth <= box.clientWidth + 1)"""
"""The drawings get their new width in a later frame."""


@pytest.mark.parametrize("network", PICTURES)
def test_axe_finds_nothing_serious_and_nothing_is_cut_off_however_narrow_the_page(
    stage: Stage, visit: Visit, network: str
) -> None:
    stage.tell(STARTED + 33, PICTURES[network]())
    page = visit(still=True)
    expect(page.locator(".nodes li").first).to_be_visible()
    assert _serious(page) == []
    page.evaluate("document.querySelectorAll('details').forEach(one => one.open = true)")
    for width in (360, 1280):
        page.set_viewport_size({"width": width, "height": 900})
        page.wait_for_function(WHOLE, arg=width)


def test_nor_of_a_menu_an_error_and_a_lost_connection(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 33, pool())
    page = visit(width=400, still=True, anew=True)
    page.get_by_role("button", name="Record").click()
    expect(page.locator("#answer")).to_be_visible()
    page.get_by_role("button", name="Actions for miner-2").click()
    expect(page.get_by_role("menu")).to_be_visible()
    stage.hang_up()
    expect(page.get_by_text("The connection is lost.")).to_be_visible()
    assert _serious(page) == []


def test_axe_would_find_something(visit: Visit) -> None:
    """A check that cannot fail checks nothing."""
    page = visit(anew=True)
    page.evaluate("document.body.append(document.createElement('button'))")
    page.evaluate("""() => {
        const sheet = new CSSStyleSheet();
        sheet.replaceSync('p { color: light-dark(black, #111) !important }');
        document.adoptedStyleSheets.push(sheet);
    }""")
    first, *others = _serious(page)
    assert first.startswith("button-name")
    assert others
    assert all(each.startswith("color-contrast") for each in others), "only in the dark"


def test_the_report_of_a_check_shows_the_text_of_a_program_as_text(chromium, tmp_path):
    (path := tmp_path / "report.html").write_text(page_of(every_verdict()), encoding="utf-8")
    with chromium.new_context(viewport={"width": 400, "height": 800}) as context:
        page = context.new_page()
        page.goto(path.as_uri())
        assert page.locator("script").count() == 0
        assert page.locator("details[open] summary .verdict").all_inner_texts() == [
            *("wrong", "advice", "cannot tell")
        ]
        diagram = page.get_by_label("Messages of the step right")
        assert not diagram.is_visible()
        page.locator("summary").first.click()
        for text in ("your program", "client", "1.9 s later", "<script>alert(1)</script>"):
            assert diagram.get_by_text(text).is_visible()
        assert page.evaluate("document.documentElement.scrollWidth") == 400
        assert _serious(page) == []
