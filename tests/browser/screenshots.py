"""Take pictures of each page on a phone and a laptop: its first screen, light and dark, and all.

    python -m tests.browser.screenshots FOLDER [URL …]

Without a URL, the pages are those of `pictures.py`. With the address of a running dashboard or of
`nonsuch learn`, it is that page as it is now. No test compares these pictures: look at them after
each change of the page.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from pathlib import Path

from playwright.sync_api import Browser, sync_playwright

from tests.browser.conftest import CHROMIUM
from tests.browser.pictures import STARTED
from tests.browser.stage import on_stage
from tests.browser.test_access import PICTURES

WIDTHS = (390, 1366)
HEIGHT = 768
SCHEMES = ("light", "dark")
DRAWN_MS = 800
"""Time for the page to get its picture, and to end its movements."""


def take(browser: Browser, url: str, folder: Path, name: str) -> None:
    """Take the pictures of one page."""
    for width in WIDTHS:
        page = browser.new_page(viewport={"width": width, "height": HEIGHT}, timezone_id="UTC")
        page.goto(url)
        for scheme in SCHEMES:
            page.emulate_media(color_scheme="dark" if scheme == "dark" else "light")
            page.wait_for_timeout(DRAWN_MS)
            page.screenshot(path=folder / f"{name}-{width}-{scheme}.png")
        page.evaluate("document.querySelectorAll('.statistics').forEach(one => one.open = true)")
        # A browser does not draw what is outside its window, even for a picture of all.
        height = page.evaluate("document.documentElement.scrollHeight")
        page.set_viewport_size({"width": width, "height": height})
        page.wait_for_timeout(DRAWN_MS)
        page.screenshot(path=folder / f"{name}-{width}-whole.png", full_page=True)
        page.close()


def main(folder: Path, urls: Iterable[str]) -> None:
    """Take the pictures of these pages, or of all networks."""
    folder.mkdir(parents=True, exist_ok=True)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=["--no-sandbox"])
        for number, url in enumerate(urls, 1):
            take(browser, url, folder, f"page-{number}")
        if not urls:
            for name, tables in PICTURES.items():
                with on_stage() as stage:
                    stage.tell(STARTED + 33, tables())
                    take(browser, stage.url, folder, name)
            with on_stage() as stage:
                take(browser, f"{stage.url}mine.html", folder, "mine")
        browser.close()


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2:])
