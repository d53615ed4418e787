"""Forms, buttons and keys do what was meant, once."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus

import pytest
from playwright.sync_api import Locator, Page, expect

from nonsuch.networks.peer.block import CONTENT_CHARACTERS_MAX
from nonsuch.web.actions import MESSAGE_BYTES_MAX
from tests.browser.conftest import Visit
from tests.browser.pictures import STARTED, about, chain, pool, race
from tests.browser.stage import PAGE, Stage

PAUSED = {"replay": True, "begin": STARTED, "end": STARTED + 100, "paused": True}


def peers(**more: object):
    return chain() | {"about": about("peer", **more)}


def coins():
    return peers(wallets=["Alice", "Bob"])


@pytest.fixture
def patient(stage: Stage) -> None:
    """A button rests for an hour, since a busy machine may take long between two presses."""
    script = (PAGE / "presses.js").read_text()
    stage.files["presses.js"] = script.replace("REST_SECONDS = 0.7", "REST_SECONDS = 3600")
    assert stage.files["presses.js"] != script


@contextmanager
def refusing(stage: Stage, complaints: list[str]) -> Iterator[None]:
    agreeing, stage.answer = stage.answer, (HTTPStatus.CONFLICT, {"text": "It is refused."})
    yield
    stage.answer = agreeing
    complaints[:] = [line for line in complaints if "409" not in line]


def button(page: Page, name: str) -> Locator:
    return page.get_by_role("button", name=name, exact=True)


def click_again(page: Page) -> None:
    """The second half of a double click."""
    page.mouse.down(click_count=2)
    page.mouse.up(click_count=2)


def assert_nothing_more_was_asked(stage: Stage, page: Page) -> None:
    with page.expect_response("**/api/heal"):
        button(page, "Restore all links").click()
    assert stage.next_asked()[0] == "/api/heal"
    assert stage.asked.empty()


@pytest.mark.usefixtures("patient")
@pytest.mark.parametrize(
    ("picture", "field", "name"),
    [
        (pool, "message", "Submit"),
        (race, "text", "Send"),
        (peers, "text", "Send"),
        (coins, "amount", "Pay"),
    ],
)
def test_a_second_press_after_the_answer_sends_nothing_until_the_form_changes(
    stage: Stage, visit: Visit, picture, field: str, name: str
) -> None:
    stage.tell(STARTED + 33, picture())
    page = visit(anew=True)
    expect(button(page, name)).to_be_visible()
    text = page.locator(f"input[name={field}]")
    for typed in ("5", "6"):
        text.fill(typed)
        button(page, name).click()
        assert str(stage.next_asked()[1][field]) == typed
        expect(text).to_have_value(typed if picture is coins else "")
        click_again(page)
        text.press("Enter")
        button(page, name).press("Space")
    assert_nothing_more_was_asked(stage, page)


def test_a_held_key_pays_once_and_a_later_press_pays_again(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 33, coins())
    page = visit()
    page.get_by_label("Coins", exact=True).focus()
    page.keyboard.down("Enter")
    payment = stage.next_asked()
    expect(button(page, "Pay")).to_be_enabled()
    page.keyboard.down("Enter")
    page.keyboard.up("Enter")
    assert_nothing_more_was_asked(stage, page)
    button(page, "Pay").click()
    assert stage.next_asked() == payment


def test_a_button_waits_for_a_slow_answer_and_a_new_text_stays(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 33, race())
    page, waiting = visit(anew=True), []
    page.route("**/api/transactions", lambda route: waiting.append(route))
    button(page, "Send").click()
    button(page, "Add a node").click()
    expect(button(page, "Add a node")).to_be_enabled()
    expect(button(page, "Send")).to_be_disabled()
    page.locator("input[name=text]").fill("The next one")
    waiting[0].continue_()
    expect(page.locator("#answer")).to_be_visible()
    expect(page.locator("input[name=text]")).to_have_value("The next one")


@pytest.mark.usefixtures("patient")
def test_a_double_click_on_kill_does_not_restart(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 33, tables := pool())
    page = visit(anew=True)
    button(page, "Kill miner-1").click()
    assert stage.next_asked()[0] == "/api/nodes/miner-1/kill"
    dead = {**tables["nodes"]["miner-1"], "state": "dead"}
    stage.tell(STARTED + 34, {"nodes": {"miner-1": dead}})
    expect(button(page, "Restart miner-1")).to_be_visible()
    click_again(page)
    assert_nothing_more_was_asked(stage, page)


def test_a_double_click_spares_the_row_that_has_moved_there(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 33, pool())
    page = visit()
    button(page, "Kill miner-1").click()
    stage.next_asked()
    stage.tell(STARTED + 34, {}, {"nodes": ["miner-1"]})
    expect(page.locator(".kill:hover")).to_have_accessible_name("Kill miner-2")
    click_again(page)
    assert_nothing_more_was_asked(stage, page)


@pytest.mark.usefixtures("patient")
def test_every_click_on_step_counts(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 33, chain(watched=PAUSED))
    button(visit(anew=True), "Step").dblclick()
    assert [stage.next_asked()[0] for _ in range(2)] == ["/api/replay/step"] * 2


def test_a_refused_loss_goes_back_and_the_next_request_ends_the_refusal(
    stage: Stage, visit: Visit, complaints: list[str]
) -> None:
    stage.tell(STARTED + 33, chain(watched={"loss": 0.2}))
    page = visit()
    with refusing(stage, complaints):
        page.get_by_label("Packet loss").fill("50")
        expect(page.locator("#answer")).to_contain_text("It is refused.")
        expect(page.get_by_label("Packet loss")).to_have_value("20")
        expect(page.locator(".slider output")).to_have_text("20 %")
    button(page, "Restore all links").click()
    expect(page.locator("#answer")).to_be_hidden()


BYTES = f"Shorten it to at most {MESSAGE_BYTES_MAX:,}."


@pytest.mark.parametrize(
    ("picture", "field", "longest", "refusal"),
    [
        (pool, "message", "1" * MESSAGE_BYTES_MAX, f"The message has 65,537 bytes. {BYTES}"),
        (race, "text", "é" * (MESSAGE_BYTES_MAX // 2), f"transaction has 65,537 bytes. {BYTES}"),
        (peers, "text", "🙂" * CONTENT_CHARACTERS_MAX, "71 characters. Shorten it to at most 70."),
        (coins, "amount", str(2**53 - 1), "number of coins from 1 to 9,007,199,254,740,991."),
    ],
    ids=["pool", "race", "peers", "coins"],
)
def test_too_much_is_refused_with_the_limit(
    stage: Stage, visit: Visit, picture, *, field: str, longest: str, refusal: str
) -> None:
    stage.tell(STARTED + 33, picture())
    page = visit()
    text = page.locator(f"input[name={field}]")
    text.focus()
    page.keyboard.insert_text(longest + "1")
    text.press("Enter")
    assert text.evaluate("field => field.validationMessage").endswith(refusal)
    text.fill(longest)
    text.press("Enter")
    assert str(stage.next_asked()[1][field]) == longest


@pytest.mark.parametrize("edge", ["start", "end"])
def test_on_a_phone_the_answer_leaves_its_form_free(stage: Stage, visit: Visit, edge: str) -> None:
    stage.tell(STARTED + 33, pool())
    page = visit(width=390)
    page.set_viewport_size({"width": 390, "height": 600})
    form = page.get_by_role("form")
    form.evaluate("(form, block) => form.scrollIntoView({ block })", edge)
    button(page, "Submit").click()
    expect(page.locator("#answer")).to_be_in_viewport(ratio=1)
    upper, lower = sorted(
        (form.bounding_box(), page.locator("#answer").bounding_box()), key=lambda box: box["y"]
    )
    assert upper["y"] + upper["height"] <= lower["y"]


def test_the_keys_of_the_timeline_work_unless_the_focus_needs_them(
    stage: Stage, visit: Visit
) -> None:
    stage.tell(STARTED + 50, chain(watched=PAUSED))
    page = visit(anew=True)
    for key, asked in (
        ("Space", ("/api/replay", {"paused": False})),
        (".", ("/api/replay/step", {})),
        ("ArrowRight", ("/api/replay", {"at": STARTED + 51})),
        ("Home", ("/api/replay", {"at": STARTED})),
    ):
        page.keyboard.press(key)
        assert stage.next_asked() == asked
    page.locator(".stage").press("PageUp")
    page.locator(".stage").press("ArrowLeft")
    page.locator("#nodes .scroll").press("Space")
    page.get_by_label("Speed").press(".")
    theme = page.get_by_role("button", name="Theme")
    theme.press("Space")
    expect(theme).to_have_text("Theme: light")
    theme.press("End")
    assert stage.next_asked() == ("/api/replay", {"at": 2**53 - 1})
    assert stage.asked.empty()


def test_after_a_click_on_kill_space_pauses(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 33, chain(watched={"begin": STARTED, "virtual": True}))
    page = visit(anew=True)
    kill = page.locator(".kill").first
    kill.click()
    assert stage.next_asked()[0].endswith("/kill")
    page.keyboard.press("Space")
    assert stage.next_asked() == ("/api/replay", {"paused": True})
    assert_nothing_more_was_asked(stage, page)


@pytest.mark.parametrize(
    ("picture", "field", "name"), [(pool, "message", "Submit"), (race, "text", "Send")]
)
def test_a_late_second_click_sends_no_example_and_ends_the_old_answer(
    stage: Stage, visit: Visit, picture, field: str, name: str
) -> None:
    stage.tell(STARTED + 33, picture())
    page = visit(anew=True)
    page.locator(f"input[name={field}]").fill("My own")
    button(page, name).click()
    stage.next_asked()
    expect(page.locator("#answer")).to_be_visible()
    button(page, name).click()  # It waits until the button has rested.
    assert page.locator("#answer").is_hidden()
    assert_nothing_more_was_asked(stage, page)
