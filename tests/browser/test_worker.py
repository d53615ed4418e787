"""The worker that searches in a browser, with portions and code as the server has them."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from http import HTTPStatus
from pathlib import PurePosixPath
from urllib.parse import urlsplit

import msgspec
import pytest
from playwright.sync_api import Browser, Page, Route

from nonsuch.search.browser.webassembly import module, plan, script, shader
from nonsuch.search.searcher import search
from nonsuch.work import presets
from nonsuch.work.goals import Shares
from nonsuch.work.nonce import Hex
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import Target
from tests.browser.stage import PAGE, patient_gpu
from tests.helpers.needs import lacks

ADDRESS = "https://nonsuch.test/mine.html"  # no server: the test itself answers
POLICIES = {
    "WebAssembly": "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'",
    "JavaScript": "default-src 'self'",
}
"""What the worker may run."""
MINER = """() => {
    const worker = new Worker('mine/worker.js');
    const waiting = [];
    const messages = [];
    worker.onmessage = ({ data }) => waiting.length ? waiting.shift()(data) : messages.push(data);
    window.tell = (...orders) => orders.forEach((order) => worker.postMessage(order));
    window.next = () => messages.length
        ? messages.shift() : new Promise((resolve) => waiting.push(resolve));
    window.last = async () => {
        const total = { tried: 0, found: [] };
        for (;;) {
            const { tried, found, ...state } = await next();
            if (state.error) return state;
            total.tried += tried;
            total.found.push(...found);
            if (state.done || state.halted) return { ...total, ...state };
        }
    };
}"""
PLAIN = presets.plain(b"Your transaction data")
CASES = [
    (PLAIN, 98_500),
    (presets.liteminer(b"a message that ends in another word of its block"), 9_999_000),
    (presets.gossip(b"genesis"), 2**53 + 1),
    (presets.coordinator(bytes(range(108))), 2**24 - 3_000),
    (presets.bitcoin(bytes(range(80))), 2**31),
    (presets.plain(b"Your transaction data").begins("beef")[0], 10**8),
    (presets.bitcoin(bytes(range(80))).begins("c0ffee")[0], 2**31),
    (Puzzle(b"hex digits in 2 words", Hex(8)), 0xA00_0000 - 2_000),
    (Puzzle(bytes(46), hash="sha1"), 12 * 10**7 - 2_000),
    (Puzzle(bytes(21), Hex(8), hash="md5"), 0xA00_0000 - 2_000),
    (Puzzle(bytes(121), hash="blake2s", order="little"), 12 * 10**7 - 2_000),
    (Puzzle(bytes(21), Hex()).ends("abc")[0], 16**7 - 2_000),
]
NONCES = 4_000
LIMIT = 2**22


def answer(route: Route, policy: str) -> None:
    path = PurePosixPath(urlsplit(route.request.url).path)
    headers = {"content-security-policy": policy}
    if path.name == "mine.html":
        route.fulfill(body="<!doctype html>", content_type="text/html", headers=headers)
    elif path.stem == "unknown":
        route.fulfill(status=HTTPStatus.NOT_FOUND)
    elif path.suffix == ".wasm":
        route.fulfill(body=module(path.stem), content_type="application/wasm", headers=headers)
    elif path.suffix == ".wgsl":
        route.fulfill(body=shader(path.stem), content_type="text/plain", headers=headers)
    elif path.parent.name == "code":
        route.fulfill(body=script(path.stem), content_type="text/javascript", headers=headers)
    elif path.name == "gpu.js":
        route.fulfill(body=patient_gpu(), content_type="text/javascript", headers=headers)
    elif path.suffix == ".js":
        body = (PAGE / "mine" / path.name).read_text()
        route.fulfill(body=body, content_type="text/javascript", headers=headers)
    else:
        route.fulfill(status=HTTPStatus.NOT_FOUND)


OpenPage = Callable[[str], Page]


@pytest.fixture
def open_page(chromium: Browser) -> Iterator[OpenPage]:
    """A page with a worker that may run one kind of code."""
    contexts = []

    def open_page(kind: str) -> Page:
        context = chromium.new_context()
        contexts.append(context)
        context.route("**/*", lambda route: answer(route, POLICIES[kind]))
        page = context.new_page()
        page.goto(ADDRESS)
        page.evaluate(MINER)
        return page

    yield open_page
    for context in contexts:
        context.close()


def task(name: str, puzzle: Puzzle, start: int, count: int, limit: int = 0) -> dict[str, object]:
    """As the page gets it from the server."""
    planned = plan(puzzle, start, start + count)
    assert planned is not None
    return {"task": name, "limit": limit, "portions": msgspec.to_builtins(planned.portions)}


def nonces(order: dict[str, list], found: list[list[int]]) -> list[int]:
    return [int(order["portions"][portion]["first"]) + offset for portion, offset in found]


@pytest.mark.parametrize("kind", POLICIES)
def test_it_finds_what_hashlib_finds(open_page: OpenPage, kind: str) -> None:
    page = open_page(kind)
    asked: list[str] = []
    page.context.on("request", lambda request: asked.append(request.url))
    for puzzle, start in CASES:
        order = task("a", puzzle, start, NONCES, LIMIT)
        done = page.evaluate("order => { tell(order); return last(); }", order)
        assert (done["task"], done["tried"], done["done"]) == ("a", NONCES, True)
        assert nonces(order, done["found"]) == [
            nonce
            for nonce in range(start, start + NONCES)
            if puzzle.rank(puzzle.digest(nonce)) >> 224 <= LIMIT
        ]
    scripts = [url for url in asked if "/code/" in url and url.endswith(".js")]
    assert bool(scripts) == (kind == "JavaScript")


@pytest.fixture
def with_gpu(open_page: OpenPage) -> Page:
    """A page whose worker has opened a GPU, which is software here."""
    page = open_page("WebAssembly")
    answer = page.evaluate("() => { tell({ gpu: 'any' }); return next(); }")
    if "lost" in answer:
        lacks("gpu", f"this browser has no GPU, not even a software one: {answer['lost']}")
    return page


def test_a_gpu_finds_what_hashlib_finds(with_gpu: Page) -> None:
    """Also across the end of a chunk, which is searched in one go, and of a width."""
    for puzzle, start in [(PLAIN, 3 * 10**7 - 1_234), (PLAIN, 10**8 - 1_234), *CASES[4:]]:
        order = task("a", puzzle, start, NONCES, LIMIT)
        done = with_gpu.evaluate("order => { tell(order); return last(); }", order)
        assert (done["task"], done["tried"], done["done"]) == ("a", NONCES, True)
        assert nonces(order, done["found"]) == [
            nonce
            for nonce in range(start, start + NONCES)
            if puzzle.rank(puzzle.digest(nonce)) >> 224 <= LIMIT
        ]


DISPATCHES = """([rate, overhead]) => {
    const lengths = [];
    for (let rows = ROWS_FIRST; lengths.length < 40; rows = rowsAfter(rows, lengths.at(-1)))
        lengths.push(overhead + rows * 2000 / rate);
    return lengths;
}"""
"""How many milliseconds a GPU is busy each time, if it does `rate` hashes in one."""


def test_the_screen_never_waits_long_for_a_gpu(open_page: OpenPage) -> None:
    page = open_page("JavaScript")
    page.add_script_tag(url="mine/gpu.js")
    for rate in (10**4, 10**6, 2 * 10**7):
        for overhead in (0, 3):
            lengths = page.evaluate(DISPATCHES, [rate, overhead])
            assert max(lengths) <= 50
            assert lengths[-1] > 25, "and it is hardly ever idle"


def test_a_halted_task_says_how_far_it_came_and_the_next_one_begins(open_page: OpenPage) -> None:
    page = open_page("WebAssembly")
    start, limit = 10**9, 2**14
    orders = [task("long", PLAIN, start, 4 * 10**8, limit), task("short", PLAIN, 10**8, 1_000)]
    before = page.evaluate("orders => { tell(...orders); return next(); }", orders)
    after = page.evaluate("() => { tell({ halt: 'long' }); return last(); }")
    assert (before["done"], after["done"], after["halted"]) == (False, False, True)

    tried = before["tried"] + after["tried"]
    assert tried < 4 * 10**8
    searched = search(PLAIN, range(start, start + tried), Shares(Target((limit + 1 << 224) - 1)))
    assert nonces(orders[0], before["found"] + after["found"]) == [*searched.shares]
    assert page.evaluate("last") == {"task": "short", "tried": 1_000, "found": [], "done": True}


def test_it_pauses_as_long_as_its_share_asks_for(open_page: OpenPage) -> None:
    page = open_page("WebAssembly")
    paused = page.evaluate(
        "order => { tell({ share: 0 }, order); return next(); }", task("a", PLAIN, 10**9, 2 * 10**6)
    )
    assert paused == {"task": "a", "tried": 0, "found": [], "done": False}

    seconds = page.evaluate("""async () => {
        const began = performance.now();
        tell({ share: 0.2 });
        await last();
        return (performance.now() - began) / 1000;
    }""")
    # To compute takes a tenth of a second, and after each 20 ms of it come 80 ms of rest.
    assert seconds > 0.2


def test_code_that_the_server_does_not_have_ends_the_task_with_the_reason(
    open_page: OpenPage,
) -> None:
    page = open_page("WebAssembly")
    order = task("a", PLAIN, 10**9, 1_000)
    order["portions"][0]["code"] = "unknown"
    failed = page.evaluate("order => { tell(order); return last(); }", order)
    assert failed["task"] == "a"
    assert "unknown.js" in failed["error"]
