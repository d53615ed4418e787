"""The page of a contest on the projector of a class, on a phone, and for the lecturer."""

from __future__ import annotations

from importlib import resources

import pytest
from playwright.sync_api import Page, expect

from tests.browser.conftest import DRAWN, Visit
from tests.browser.pictures import NAMES, STARTED, about, block, contest, node
from tests.browser.stage import Stage
from tests.browser.test_access import _serious

LINK = {"link": "http://192.168.1.20:8000/", "address": "192.168.1.20:8000", "key": ""}


def opened(stage: Stage, visit: Visit, width: int, *, may_change: bool = False, **tables) -> Page:
    """The page in the middle of a contest."""
    stage.tell(STARTED + 33, {"about": {"about": {"network": "none"}}})
    page = visit(width=width, anew=True)
    page.route("**/api/access", lambda route: route.fulfill(json={"change": may_change}))
    shown = LINK | {"remarks": [], "is_local": False, "command": ""}
    page.route("**/api/link", lambda route: route.fulfill(json=shown))
    code = '<svg xmlns="http://www.w3.org/2000/svg"/>'
    page.route(
        "**/api/link.svg", lambda route: route.fulfill(body=code, content_type="image/svg+xml")
    )
    stage.seek(STARTED + 33, contest() | tables)
    expect(page.locator(".people tbody tr")).to_have_count(len(NAMES))
    return page


def row(page: Page, name: str) -> str:
    """The row of a person."""
    button = page.get_by_role("button", name=name, exact=True)
    return page.locator("tbody tr").filter(has=button).inner_text()


def test_thirty_people_fit_on_a_projector(stage: Stage, visit: Visit) -> None:
    assert len(NAMES) == 30
    page = opened(stage, visit, 1920)
    page.set_viewport_size({"width": 1920, "height": 1080})
    page.wait_for_function("() => document.documentElement.scrollHeight === innerHeight")
    last = page.locator("tbody tr").last.bounding_box()
    assert last is not None
    assert last["y"] + last["height"] <= 1080
    size = page.locator(".people").evaluate("table => parseFloat(getComputedStyle(table).fontSize)")
    assert size >= 19
    for text in (LINK["address"], "nc 192.168.1.20 7272"):
        line = page.get_by_text(text, exact=True)
        lines, height = line.evaluate("""each => {
            const text = document.createRange();
            text.selectNodeContents(each);
            return [text.getClientRects().length, each.getBoundingClientRect().height];
        }""")
        assert (lines, height > 30) == (1, True)
    expect(page.get_by_role("img", name="QR code")).to_be_visible()
    assert "silent 1" in row(page, "Emre Yılmaz")
    assert "not here yet" in row(page, "Anna Berg (2)")
    assert "± 10\tmining" in row(page, "Anna Müller")
    expect(page.locator(".refusals")).to_contain_text("Ines 19 zero bits, 24 needed.")
    expect(page.locator(".contest")).not_to_contain_text("Noah")  # He is muted.
    newest = page.locator(".strip li").first
    expect(newest).to_contain_text("79")
    expect(newest).to_be_in_viewport()
    assert _serious(page) == []


def test_a_phone_shows_the_own_row_first_and_why_a_block_was_refused(
    stage: Stage, visit: Visit
) -> None:
    page = opened(stage, visit, 390)
    page.get_by_label("I am").select_option(label="Dmitri")
    own = page.get_by_role("region", name="Your row")
    expect(own).to_contain_text("4.")
    expect(own).to_contain_text("Your last line was refused. 19 zero bits, 24 needed.")
    table = page.locator(".people").bounding_box()
    box = own.bounding_box()
    assert table is not None
    assert box is not None
    assert box["y"] < table["y"]
    assert page.evaluate("document.documentElement.scrollWidth") == 390
    page.reload()
    expect(own).to_contain_text("4.")


@pytest.mark.parametrize("may_change", [True, False])
def test_only_the_lecturer_has_the_buttons(stage: Stage, visit: Visit, may_change: bool) -> None:
    page = opened(stage, visit, 1400, may_change=may_change)
    buttons = page.get_by_role("group", name="Contest")
    if not may_change:
        expect(buttons).to_be_hidden()
        return
    page.once("dialog", lambda dialog: dialog.accept())
    asked = []
    for name in ("Pause", "Next task", "New round"):
        buttons.get_by_role("button", name=name).click()
        asked.append(stage.next_asked())
    buttons.get_by_label("Mute").select_option(label="Bob")
    asked.append(stage.next_asked())
    buttons.get_by_label("Mute").select_option(label="Noah: unmute")
    asked.append(stage.next_asked())
    assert [path for path, _ in asked] == ["/api/contest"] * 5
    assert [tuple(body.values()) for _, body in asked] == [
        ("pause", ""),
        ("next", ""),
        ("again", ""),
        ("mute", "bob"),
        ("unmute", "noah"),
    ]


def test_the_page_for_students_follows_the_task_and_has_the_starters(
    stage: Stage, visit: Visit
) -> None:
    page = opened(stage, visit, 390)
    expect(page.locator(".for-students")).to_contain_text("192.168.1.20:8000/students")
    page.get_by_role("link", name="Rules and starter programs").click()
    transcript = page.locator(".transcript:visible")
    expect(transcript).to_have_count(1)  # Until the picture arrives, the page has all four.
    expect(transcript).to_contain_text("OK task 2")
    expect(page.get_by_text("python3 miner.py 192.168.1.20 7272 CODE")).to_be_visible()
    expect(page.get_by_text("play outside the marks")).to_be_visible()
    assert page.evaluate("document.documentElement.scrollWidth") == 390
    assert _serious(page) == []
    tables = contest(task="attack")
    tables["contest_totals"]["totals"] |= {"most": 10, "marks_all": True, "finished": True}
    stage.seek(STARTED + 40, tables)
    expect(transcript).to_contain_text("OK task 4")
    expect(page.get_by_text("Maximum of points in this task: 10.")).to_be_visible()
    expect(page.get_by_text("play outside the marks")).to_be_hidden()
    expect(page.get_by_role("status")).to_have_text("The lecturer has finished the contest.")
    links = page.locator("a[download]").all()
    assert len(links) == 6
    for link in links:
        with page.expect_download() as got:
            link.click()
        sample = resources.files("nonsuch") / "samples" / got.value.suggested_filename
        assert got.value.path().read_bytes() == sample.read_bytes()


def test_only_the_lecturers_address_asks_for_the_whole_picture(
    stage: Stage, visit: Visit, requests: list[str]
) -> None:
    tables = {"about": about("contest", reporter="contest", public=True)}
    tables["refusal_totals"] = {"totals": {"reasons": ["work: 3 zero bits, 8 needed"]}}
    page = opened(stage, visit, 1280, **tables)
    expect(page.locator(".refusals li")).to_have_text(["3 zero bits, 8 needed."])
    page.goto(f"{stage.url}?control=")
    expect(page.locator(".people")).to_be_visible()
    streams = [url.removeprefix(stage.url) for url in requests if "/api/stream" in url]
    assert (streams[0], streams[-1]) == ("api/stream?public", "api/stream")


def test_the_end_and_a_new_round_need_the_lecturers_yes(stage: Stage, visit: Visit) -> None:
    page = opened(stage, visit, 1400, may_change=True)
    buttons = page.get_by_role("group", name="Contest")
    questions = []

    def answer(*, yes: bool) -> None:
        page.once(
            "dialog", lambda d: (questions.append(d.message), d.accept() if yes else d.dismiss())
        )

    expect(page.get_by_role("heading", name="Round 1, task 2: mine")).to_be_visible()
    answer(yes=False)
    buttons.get_by_label("Task").select_option(label="2 mine")
    answer(yes=False)
    buttons.get_by_role("button", name="Finish").click()
    buttons.get_by_label("Task").select_option(label="4 attack")
    assert stage.next_asked()[1] == {"to": "task", "person": "", "task": 4}
    stage.tell(STARTED + 34, contest(task="attack"))
    expect(buttons.get_by_role("button", name="Next task")).to_be_disabled()
    answer(yes=True)
    buttons.get_by_role("button", name="Finish").click()
    assert stage.next_asked()[1]["to"] == "finish"
    tables = contest()
    tables["contest_totals"]["totals"] |= {"finished": True, "round": 2}
    tables["people"]["bob"]["outside"] = 13.2
    stage.tell(STARTED + 35, tables)
    expect(page.get_by_role("heading", name="Final standings")).to_be_visible()
    first = page.locator("tbody tr").first
    expect(first).to_contain_text(NAMES[-1])
    expect(first.locator("td").last).to_have_text("72.5")
    assert row(page, "Bob").endswith("\t28\t(13.2)\t2.5")
    answer(yes=True)
    buttons.get_by_role("button", name="New round").click()
    assert stage.next_asked()[1]["to"] == "begin"
    assert [each.partition("?")[0] for each in questions[::3]] == [
        "Begin round 2 with task 2",
        "Begin round 3 with task 1",
    ]


@pytest.mark.parametrize("marks_all", [False, True])
def test_a_device_says_that_it_plays_outside_the_marks(
    stage: Stage, visit: Visit, marks_all: bool
) -> None:
    page = opened(stage, visit, 390)
    picture = {"set": {"contest_totals": {"totals": {"marks_all": marks_all}}}}
    page.route("**/api/picture?public", lambda route: route.fulfill(json=picture))
    with page.expect_response("**/api/picture?public"):
        page.get_by_role("link", name="Mine with this device").click()
    page.evaluate(DRAWN)
    expect(page.get_by_text("plays outside the marks")).to_be_visible(visible=not marks_all)


def test_points_are_those_of_the_marks(stage: Stage, visit: Visit) -> None:
    page = opened(stage, visit, 1400)
    tables = contest()
    tables["people"]["bob"]["tasks"] = [2.9, 1.0, 1234.5, 0.0]
    stage.seek(STARTED + 40, tables)
    button = page.get_by_role("button", name="Bob", exact=True)
    cells = page.locator("tbody tr").filter(has=button).locator("td")
    for place, text in enumerate(("2.9", "1", "1,234.5"), 1):
        expect(cells.nth(place)).to_have_text(text)


def test_in_an_attack_theory_stands_beside_the_result(stage: Stage, visit: Visit) -> None:
    page = opened(stage, visit, 1400)
    stage.seek(STARTED + 40, contest(task="attack"))
    expect(page.get_by_role("columnheader", name="Theory")).to_be_visible()
    assert "8 %\t9 %\t3 %" in row(page, "Anna Müller")
    assert "8 %\t8 %\t–" in row(page, "Bob")


def test_an_attack_is_announced_and_drawn_and_thirty_people_still_fit(
    stage: Stage, visit: Visit
) -> None:
    page = opened(stage, visit, 1280, **contest(task="attack"))
    page.set_viewport_size({"width": 1280, "height": 720})
    lost = {f"x{at}": block(f"x{at}", f"x{at - 1}", at, "bob") | {"best": False} for at in (77, 78)}
    attack = {"at": STARTED + 40, "word": "dmitri", "name": "Dmitri", "blocks": 2}
    stage.tell(STARTED + 34, {"lost_blocks": lost, "attacks": {"1": attack}})
    news = page.get_by_text("Attack! Dmitri has replaced 2 blocks.")
    expect(news).to_be_visible()
    expect(page.locator(".strip del b")).to_have_text(["Bob", "Bob"])
    expect(page.locator(".strip li").nth(1).locator("del")).to_be_in_viewport(ratio=0.99)
    expect(page.locator("tbody tr").last).to_be_in_viewport(ratio=0.99)
    expect(page.locator(".strip del span")).to_have_text(["stale", "↳ stale"])
    stage.tell(
        STARTED + 47.5, {"lost_blocks": {key: lost[key] | {"undecided": True} for key in lost}}
    )
    expect(page.locator(".strip del span")).to_have_text(["undecided", "↳ undecided"])
    expect(news).to_be_hidden()


IS_IN_ORDER = """element => {
    const text = element.firstChild, range = document.createRange();
    const places = [...text.data.matchAll(/[a-z0-9(]/gi)].map(({ index }) => {
        range.setStart(text, index);
        range.setEnd(text, index + 1);
        return range.getBoundingClientRect().left;
    });
    return places.length > 1 && places.every((left, at) => !at || left > places[at - 1]);
}"""
"""Whether the Latin letters and digits of an element stand from left to right."""


def test_a_name_does_not_turn_the_text_around_it(stage: Stage, visit: Visit) -> None:
    tables = contest() | {"about": about("contest")}
    tables["people"]["bob"] |= {"name": "Bob\u2069\u202e", "kind": "browser"}
    page = opened(stage, visit, 1900, **tables)
    attack = {"at": STARTED + 99, "word": "bob", "name": "", "blocks": 12}
    said = {"at": STARTED, "until": STARTED, "node": "", "kind": "bad", "text": "a שרה 1 2"}
    stage.tell(STARTED + 34, {"attacks": {"1": attack}, "told": {"1": said}})
    for selector in (".attack-news", ".people button:has-text('Bob')", "#told .text"):
        expect(page.locator(selector)).to_be_visible()
        assert page.locator(selector).evaluate(IS_IN_ORDER), selector
    expect(page.get_by_label("I am").locator("[value=bob]")).to_have_text("Bob")


def test_a_fleet_shows_its_nodes_beside_the_table(stage: Stage, visit: Visit) -> None:
    nodes = {"anna": node("anna", "miner")}
    page = opened(stage, visit, 1280, about=about("contest"), nodes=nodes)
    expect(page.locator("#nodes")).to_be_visible()
    expect(page.locator(".joining")).to_be_hidden()
