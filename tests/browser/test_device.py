"""The page of a device that mines, on a slow Wi-Fi and on a phone that goes to sleep."""

from __future__ import annotations

import threading

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.browser.conftest import WAIT_MS
from tests.browser.stage import Stage

PLACE = "button => JSON.stringify(button.getBoundingClientRect())"


@pytest.mark.parametrize("width", [320, 1280])
def test_a_name_and_a_tap_count_before_the_script_arrives(
    chromium: Browser, stage: Stage, width: int
) -> None:
    """The button stays where it is, so that the tap meets it."""
    arrives = stage.late["main.js"] = threading.Event()
    try:
        with chromium.new_context(viewport={"width": width, "height": 740}) as context:
            context.set_default_timeout(WAIT_MS)
            page = context.new_page()
            page.goto(f"{stage.url}mine.html", wait_until="commit")
            button = page.locator("#toggle")
            before = button.evaluate(PLACE)
            page.get_by_label("Your name").fill("Anna")
            button.click()
            expect(button).to_have_text("Starting …")
            arrives.set()
            expect(button).to_have_text("Stop")
            path, visit = stage.next_asked()
            assert (path, visit["name"]) == ("/api/mining", "Anna")
            assert button.evaluate(PLACE) == before
            button.click()
            expect(button).to_have_text("Start")
            assert button.evaluate(PLACE) == before
    finally:
        arrives.set()


def test_a_page_says_so_if_a_part_of_it_does_not_arrive(chromium: Browser, stage: Stage) -> None:
    with chromium.new_context() as context:
        page = context.new_page()
        page.route("**/connection.js", lambda route: route.abort())
        page.goto(f"{stage.url}mine.html")
        expect(page.get_by_role("status")).to_contain_text("Load the page again")


PHONE = """
const held = new Set();
let hidden = false;
class Lock extends EventTarget {
    released = false;
    async release() {
        if (this.released) return;
        this.released = true;
        held.delete(this);
        this.dispatchEvent(new Event('release'));
    }
}
Object.defineProperty(document, 'hidden', { get: () => hidden });
Object.defineProperty(navigator, 'wakeLock', { value: {
    async request() {
        if (hidden) throw new DOMException('The page is not visible', 'NotAllowedError');
        const lock = new Lock();
        held.add(lock);
        return lock;
    },
} });
window.phone = {
    get locks() { return held.size; },
    show(isShown) {
        hidden = !isShown;
        if (hidden) for (const lock of held) lock.release();
        document.dispatchEvent(new Event('visibilitychange'));
    },
};
"""
"""The Screen Wake Lock API of W3C. A page that is hidden loses its locks before it is told, a lock
that was released stays so, and a hidden page gets none (sections 7.1, 9.2 and 10)."""


def test_a_phone_stays_awake_after_its_user_has_looked_at_another_app(
    chromium: Browser, stage: Stage
) -> None:
    def locks(page: Page, count: int) -> None:
        page.wait_for_function("count => phone.locks === count", arg=count)

    with chromium.new_context() as context:
        context.set_default_timeout(WAIT_MS)
        context.add_init_script(PHONE)
        page = context.new_page()
        page.goto(f"{stage.url}mine.html")
        hint = page.get_by_text("Keep the screen on")
        page.get_by_label("Keep mining while").check()
        page.get_by_role("button", name="Start").click()
        locks(page, 1)
        expect(hint).to_be_hidden()
        page.evaluate("phone.show(false)")
        assert page.evaluate("phone.locks") == 0
        expect(hint).to_be_visible()
        page.evaluate("phone.show(true)")
        locks(page, 1)
        expect(hint).to_be_hidden()
        # Two looks in a row leave one lock, and a stop leaves none.
        page.evaluate("phone.show(false); phone.show(true); phone.show(false); phone.show(true)")
        locks(page, 1)
        page.get_by_role("button", name="Stop").click()
        locks(page, 0)
