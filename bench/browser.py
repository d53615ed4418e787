"""How fast a browser searches in one thread: for `bench/variants.py`.

Chromium runs the worker of the page, with portions and code as the dashboard's server gives them.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path, PurePosixPath
from urllib.parse import urlsplit

import msgspec
from playwright.sync_api import Browser, Route, sync_playwright
from programs import Rate

from nonsuch.search.browser.webassembly import module, plan, script
from nonsuch.search.measure import Case
from nonsuch.web.static import PAGE

ADDRESS = "http://nonsuch.test/mine.html"
"""This program answers all requests of the page; there is no server."""

NONCES = {"WebAssembly": 8_000_000, "JavaScript": 2_000_000}
"""What takes half a second."""

WARM_SECONDS = 8.0
"""How long a browser searches before the measurement: it optimises the code meanwhile."""

RUN = """order => new Promise((resolve, reject) => {
    window.worker ??= new Worker('mine/worker.js');
    const began = performance.now();
    let tried = 0;
    worker.onmessage = ({ data }) => {
        if (data.error) reject(new Error(data.error));
        tried += data.tried;
        if (data.done) resolve(1000 * tried / (performance.now() - began));
    };
    worker.postMessage(order);
})"""


@contextlib.contextmanager
def launched(chromium: str) -> Iterator[Browser]:
    """The browser of this program."""
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=chromium, args=["--no-sandbox"])


def answering(kind: str) -> Callable[[Route], None]:
    """A handler with one argument: to others Playwright also passes the request."""
    return lambda route: answer(route, kind)


def answer(route: Route, kind: str) -> None:
    """Answer as the dashboard's server does, with one kind of code."""
    path = PurePosixPath(urlsplit(route.request.url).path)
    if path.suffix == ".html":
        route.fulfill(body="<!doctype html>", content_type="text/html")
    elif path.name == "worker.js":
        route.fulfill(path=Path(PAGE, *path.parts[1:]), content_type="text/javascript")
    elif path.suffix == ".js":
        route.fulfill(body=script(path.stem), content_type="text/javascript")
    elif kind == "WebAssembly":
        route.fulfill(body=module(path.stem), content_type="application/wasm")
    else:
        route.fulfill(status=404)


def searching(browser: Browser, kind: str, case: Case) -> Rate:
    """A search in a new page, whose code the browser has optimised. Its rate goes by wall time."""
    page = browser.new_page()
    page.route("**/*", answering(kind))
    page.goto(ADDRESS)
    planned = plan(case.puzzle, case.start, case.start + NONCES[kind])
    assert planned is not None
    order = {"task": 0, "limit": 0, "portions": msgspec.to_builtins(planned.portions)}
    warm_at = time.perf_counter() + WARM_SECONDS
    while time.perf_counter() < warm_at:
        page.evaluate(RUN, order)
    return partial(page.evaluate, RUN, order)
