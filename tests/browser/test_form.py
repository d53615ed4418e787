"""The form of the lesson on costs: a real browser finds a proof that its server accepts."""

import runpy

from playwright.sync_api import Browser

from tests.manual.test_readme import ROOT


def test_a_visitor_with_a_browser_sends_the_form(chromium: Browser) -> None:
    script = runpy.run_path(str(ROOT / "src" / "nonsuch" / "samples" / "form.py"))
    form = script["Form"](zero_bits=9)
    with script["served"](form) as port, chromium.new_context() as context:
        page = context.new_page()
        page.goto(f"http://127.0.0.1:{port}/")
        page.get_by_role("button", name="Send").click()
        page.get_by_text("Accepted after").wait_for()
        for body in ("", "no nonce", f"{form.challenge()} -1", "1.2.ü: 3"):
            assert script["ask"](port, "/send", body) == "Refused"
