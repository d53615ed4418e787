"""A browser, where there is one, and a page that is held to what every page must keep.

Each visit ends with the question whether anything was written to the console or asked of another
host. The browser lives as long as the tests of this folder: its driver keeps an event loop in this
thread, and other tests begin their own.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

import pytest

from tests.browser.stage import PAGE, Stage, on_stage
from tests.helpers.needs import lacks

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page

PROGRAMS = (
    Path("/usr/bin/chromium-headless-shell"),
    Path("/Applications/Chromium.app/Contents/MacOS/Chromium"),
    Path("/Applications/Google Chrome.app/Contents/MacOS/Google Chrome"),
    Path("/usr/bin/chromium"),
)
"""The first one has no windows, and takes a third less processor time."""
CHROMIUM = Path(
    os.environ.get("NONSUCH_TESTS_CHROMIUM") or next(filter(Path.exists, PROGRAMS), PROGRAMS[-1])
)
WAIT_MS = 30_000  # a busy machine may take as long as it needs
TWO_ROWS = 105  # pixels that a header may take on a phone
SOFTWARE_GPU = (
    "--enable-unsafe-webgpu",
    "--use-webgpu-adapter=swiftshader",
    "--disable-gpu-watchdog",  # It ends a GPU's process that a busy machine stops for seconds.
)


class _NoPlaywright(pytest.Module):
    """A module that is not even read."""

    def collect(self) -> Iterable[pytest.Item | pytest.Collector]:
        lacks("browser", "playwright is not installed")


def pytest_pycollect_makemodule(
    module_path: Path, parent: pytest.Collector
) -> pytest.Module | None:
    if find_spec("playwright") is not None:
        return None
    module: pytest.Module = _NoPlaywright.from_parent(parent, path=module_path)
    return module


class Visit(Protocol):
    """Open the dashboard in a browser that is set up in this way.

    Loading the page takes most of a test's processor time. So it is loaded once, and each test
    gives it another picture. With `anew`, it is loaded for this test alone: use that if the test is
    about loading, or changes more than the picture.
    """

    def __call__(
        self, scheme: str = "light", width: int = 1400, *, still: bool = False, anew: bool = False
    ) -> Page: ...


SHOW = """isShown => {
    Object.defineProperty(document, 'hidden', { value: !isShown, configurable: true });
    document.dispatchEvent(new Event('visibilitychange'));
    document.querySelector('#answer').hidden = true;
}"""
"""A hidden page closes its stream. One that is shown again gets the whole picture."""

ANSWERS_STAY = """(() => {
    const later = window.setTimeout;
    window.setTimeout = (call, ms, ...more) => later(call, ms === 6_000 ? 60_000 : ms, ...more);
})()"""
"""An answer disappears after 6 s (`actions.js`). A busy machine may look later."""

NO_STORAGE = """for (const name of ['localStorage', 'sessionStorage'])
    Object.defineProperty(window, name, {
        get() { throw new DOMException('Access is denied for this document.', 'SecurityError'); },
    });"""
"""How a browser denies storage (HTML Standard, "The localStorage getter"). The whole Chromium does
that in a private window, to a frame of another site. The headless shell does not."""

DRAWN = """async () => {
    for (let frame = 0; frame < 5; frame++) await new Promise(requestAnimationFrame);
}"""
"""The first frame draws the picture, and the next ones fit its parts to each other."""


def with_statistics(page: Page) -> Page:
    """The page, after a click has opened its statistics."""
    page.locator(".statistics > summary").click()
    return page


BETWEEN = "Between two tests"
NO_NETWORK = {
    "networks/none/view.js": f"export default {{ draw: (_, root) => root.append('{BETWEEN}') }};",
    "networks/none/view.css": "",
}
"""A view that takes the place of the last test's, so that the next test gets a new one."""


class Tab:
    """The page of all visits: each new one would take a new process."""

    def __init__(self, page: Page) -> None:
        self.page = page
        self._is_ready = False  # loaded, hidden, and without a picture
        self._leave: Callable[[Stage], None] | None = None

    def show(self, stage: Stage, *, anew: bool) -> None:
        """Show the dashboard with the present picture."""
        is_ready, self._is_ready = self._is_ready, False
        self._leave = self._close if anew else self._hide
        if is_ready and not anew:
            self.page.evaluate(SHOW, True)
        else:
            self.page.goto(stage.url)
        self.page.locator("#connection.link-open").wait_for()
        if "about" in stage.tables:  # Its view may come after the stream.
            self.page.locator("#view > .empty").or_(self.page.get_by_text(BETWEEN)).wait_for(
                state="detached"
            )
        self.page.evaluate(DRAWN)

    def leave(self, stage: Stage) -> None:
        """End the visit, if there was one."""
        leave, self._leave = self._leave, None
        if leave is not None:
            leave(stage)

    def _hide(self, stage: Stage) -> None:
        stage.files |= NO_NETWORK
        stage.seek(0.0, {"about": {"about": {"network": "none"}}})
        self.page.get_by_text(BETWEEN).wait_for()
        self.page.evaluate(SHOW, False)
        self._is_ready = True

    def _close(self, _stage: Stage) -> None:
        for page in self.page.context.pages:
            if page is not self.page:
                page.close()
        self.page.evaluate("localStorage.clear()")
        self.page.goto("about:blank")
        self.page.unroute_all()


@pytest.fixture(scope="package")
def chromium() -> Iterator[Browser]:
    from playwright.sync_api import expect, sync_playwright

    if not CHROMIUM.exists():
        lacks("browser", f"there is no {CHROMIUM}")
    expect.set_options(timeout=WAIT_MS)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(
            executable_path=CHROMIUM, args=["--no-sandbox", *SOFTWARE_GPU]
        )
        yield browser
        browser.close()


@pytest.fixture(scope="package")
def _only_stage() -> Iterator[Stage]:
    with on_stage() as stage:
        yield stage


@pytest.fixture
def stage(_only_stage: Stage) -> Iterator[Stage]:
    yield _only_stage
    _only_stage.clear()


@pytest.fixture
def complaints() -> list[str]:
    """What the console said. A test that provokes something takes it out."""
    return []


@pytest.fixture
def requests() -> list[str]:
    """The URLs that the page of this test has asked for, in this order."""
    return []


@pytest.fixture(scope="package")
def _tab(chromium: Browser) -> Tab:
    assert "SHOWN_SECONDS = 6;" in (PAGE / "actions.js").read_text(), "see `ANSWERS_STAY`"
    context = chromium.new_context(timezone_id="UTC")
    context.set_default_timeout(WAIT_MS)
    context.add_init_script(ANSWERS_STAY)
    return Tab(context.new_page())


@pytest.fixture
def visit(_tab: Tab, stage: Stage, complaints: list[str], requests: list[str]) -> Iterator[Visit]:
    page = _tab.page
    listeners = {
        "console": lambda message: complaints.append(f"{message.type}: {message.text}"),
        "pageerror": lambda error: complaints.append(str(error)),
        "request": lambda request: requests.append(request.url),
    }

    def open_page(
        scheme: str = "light", width: int = 1400, *, still: bool = False, anew: bool = False
    ) -> Page:
        page.set_viewport_size({"width": width, "height": 900})
        page.emulate_media(
            color_scheme="dark" if scheme == "dark" else "light",
            reduced_motion="reduce" if still else "no-preference",
        )
        _tab.show(stage, anew=anew)
        return page

    for event, listener in listeners.items():
        page.on(event, listener)  # type: ignore[call-overload]
    yield open_page
    _tab.leave(stage)
    for event, listener in listeners.items():
        page.remove_listener(event, listener)
    assert complaints == []
    assert [url for url in requests if not url.startswith((stage.url, "about:"))] == []
