"""Real browsers that mine for a real pool."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Coroutine, Iterator
from concurrent.futures import Future
from contextlib import contextmanager

import pytest
from playwright.sync_api import Browser, BrowserContext, Page, expect

from nonsuch import Puzzle, solve
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.web.browser_miners import PoolMining
from nonsuch.web.access_settings import Access
from nonsuch.web.api import Dashboard
from nonsuch.web.feed import Feed
from nonsuch.web.fleet import Fleet
from nonsuch.web.listener import listen
from nonsuch.web.mining import tabs
from nonsuch.web.picture import Picture
from nonsuch.web.rows import About
from nonsuch.web.server import serve_on
from tests.browser.conftest import NO_STORAGE
from tests.browser.stage import patient_gpu
from tests.browser.test_access import _serious
from tests.helpers.needs import lacks
from tests.web.mined import MESSAGE, TOKEN, LivePool, a_pool

UPTO = 4_000_000
SHORT_UPTO = 12_000
"""The server searches the first 10,000 nonces itself. A software GPU is slow."""
SHARD_NONCES = 1_000_000
NAME = "lect.localhost"
"""A name that others could use. Browsers find it on this machine (RFC 6761, section 6.3)."""
LOCKED = Access(names=(NAME,), token="a token of this class")


class Class:
    """A dashboard with its pool, in a thread of their own."""

    def __init__(self, access: Access) -> None:
        self.pool: LivePool
        self.url = ""
        self._access = access
        self._loop: asyncio.AbstractEventLoop
        self._ready = threading.Event()
        self._over: asyncio.Event
        self._thread = threading.Thread(target=asyncio.run, args=(self._run(),))
        self._thread.start()
        assert self._ready.wait(60)

    async def _run(self) -> None:
        self._loop, self._over = asyncio.get_running_loop(), asyncio.Event()
        try:
            async with a_pool(shard_nonces=SHARD_NONCES) as self.pool:
                about = About("pool", title="A pool")
                feed = Feed(Picture(about))
                self.pool.tell = feed.observe
                mining = PoolMining(self.pool.address, TOKEN, feed.observe)
                app = Dashboard(feed, Fleet(about), self._access, mining=mining)
                serving = await serve_on(app, listen("127.0.0.1", 0))
                self.url = serving.url
                self._ready.set()
                await self._over.wait()
                await serving.close()
        finally:
            self._ready.set()

    def ask[T](self, work: Coroutine[object, object, T]) -> Future[T]:
        """Have something done beside the pool."""
        return asyncio.run_coroutine_threadsafe(work, self._loop)

    def close(self) -> None:
        self._loop.call_soon_threadsafe(self._over.set)
        self._thread.join()


@contextmanager
def a_class(access: Access | None = None) -> Iterator[Class]:
    each = Class(access or Access())
    try:
        yield each
    finally:
        each.close()


@pytest.fixture
def context(chromium: Browser) -> Iterator[BrowserContext]:
    with chromium.new_context() as context:
        context.set_default_timeout(60_000)
        yield context


@pytest.fixture(autouse=True)
def _as_slow_as_the_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    """No page is taken for closed because a busy machine stops it for a while."""
    monkeypatch.setattr(tabs, "SILENCE_SECONDS", 60.0)


def opened(context: BrowserContext, url: str, complaints: list[str]) -> Page:
    page = context.new_page()
    page.on("console", lambda message: complaints.append(message.text))
    page.on("pageerror", lambda error: complaints.append(str(error)))
    page.goto(url)
    return page


KEEP_REPORTS = """() => {
    const ask = window.fetch;
    const allowed = new Promise(allow => window.report = allow);
    window.fetch = async (path, ...more) => {
        if (path.startsWith('/api/mining/')) await allowed;
        return ask(path, ...more);
    };
}"""
"""Tell the server of no finished work before `report()`. So each page surely has some until then:
otherwise the others might do all of it, also what this one has."""


async def left(pool: LivePool, name: str) -> facts.MinerLeft:
    """Wait until this miner has left the pool."""
    count = 1
    while True:
        fact = await pool.told(facts.MinerLeft, count)
        assert isinstance(fact, facts.MinerLeft)
        if fact.miner == name:
            return fact
        count += 1


def test_two_browsers_mine_and_one_is_closed_in_the_middle(context: BrowserContext) -> None:
    complaints: list[str] = []
    with a_class() as each:
        pages = [opened(context, f"{each.url}mine", complaints) for _ in range(2)]
        for page, name in zip(pages, ("Anna", "Bert"), strict=True):
            page.get_by_label("Your name").fill(name)
            # The browser shows only one page at a time.
            page.get_by_label("Keep mining while").check()
            page.get_by_role("button", name="Start").click()
            expect(page.get_by_role("status")).to_contain_text("waits for work")
        for page in pages:
            page.evaluate(KEEP_REPORTS)
        answer = each.ask(each.pool.answer(UPTO))
        expect(pages[0].get_by_role("status")).to_contain_text(f"Anna works on “{MESSAGE}”")
        expect(pages[1].locator("#figures")).to_contain_text("H/s")
        # The GPU of this browser is software, and the page has not asked for one.
        expect(pages[1].locator("#figures")).to_contain_text("processor")
        pages[0].close()
        assert each.ask(left(each.pool, "Anna")).result(60).leases > 0
        pages[1].evaluate("report()")
        assert answer.result(100) == solve(MESSAGE, upto=UPTO).nonce
        expect(pages[1].locator("#best-hash code")).to_be_visible()
        watcher = opened(context, each.url, complaints)
        row = watcher.locator(".nodes li", has_text="Bert")
        expect(row.locator(".rate")).to_have_text("idle")
        # Only a busy miner shows a rate, and a short job may end before the dashboard draws it.
        endless = each.ask(each.pool.answer(2**48))
        expect(row.locator(".rate")).to_contain_text("H/s")
        assert endless.cancel()
        pages[1].get_by_role("button", name="Stop").click()
        expect(pages[1].locator("#mode")).to_have_text("Stopped")
        each.ask(left(each.pool, "Bert")).result(60)
    assert complaints == []


DROP_FINDS = """() => {
    const ask = window.fetch;
    const sparse = (key, value) => key === 'found' ? value.filter(([, at]) => at % 8) : value;
    window.fetch = (path, options) => {
        if (!path.startsWith('/api/mining/') || !options?.body) return ask(path, options);
        return ask(path, {...options, body: JSON.stringify(JSON.parse(options.body), sparse)});
    };
}"""


def test_a_browser_with_a_defect_fails_its_trial(context: BrowserContext) -> None:
    with a_class() as each:
        page = opened(context, f"{each.url}mine", [])
        page.evaluate(DROP_FINDS)
        page.get_by_role("button", name="Start").click()
        answer = each.ask(each.pool.answer(UPTO))
        each.ask(each.pool.told(facts.Cheated)).result(60)
        failed = each.ask(each.pool.told(facts.AuditFailed)).result(60)
        assert failed.stop < SHARD_NONCES
        assert answer.cancel()


def test_a_page_stays_for_other_jobs_if_one_has_too_many_blocks(context: BrowserContext) -> None:
    complaints: list[str] = []
    with a_class() as each:
        page = opened(context, f"{each.url}mine", complaints)
        page.get_by_role("button", name="Start").click()
        long = each.ask(each.pool.answer(UPTO, after="x" * 200))
        waits = "device waits for work: browsers cannot search the jobs that the pool has now."
        expect(page.get_by_role("status")).to_have_text(waits)
        assert each.ask(each.pool.answer(UPTO)).result(100) == solve(MESSAGE, upto=UPTO).nonce
        # The server itself searches a short job of this kind.
        short = solve(Puzzle(MESSAGE, suffix="x" * 200), upto=SHORT_UPTO)
        assert each.ask(each.pool.answer(SHORT_UPTO, after="x" * 200)).result(100) == short.nonce
        expect(page.get_by_role("status")).to_have_text(waits)
        assert not [fact for fact in each.pool.facts if isinstance(fact, facts.MinerLeft)]
        assert long.cancel()
    assert complaints == []


def test_a_page_mines_other_digits_and_ends_but_declines_an_alphabet(
    context: BrowserContext,
) -> None:
    complaints: list[str] = []
    forms = ("06d", "x", "[a-zA-Z0-9]{1,4}")
    *puzzles, letters = [Puzzle.from_template(f"<{{nonce:{form}}}>") for form in forms]
    with a_class() as each:
        page = opened(context, f"{each.url}mine", complaints)
        page.get_by_role("button", name="Start").click()
        waiting = each.ask(each.pool.lowest(letters, UPTO))
        expect(page.get_by_role("status")).to_contain_text("browsers cannot search the jobs")
        for puzzle in (*puzzles, puzzles[-1].ends("abc")[0]):
            answer = each.ask(each.pool.lowest(puzzle, SHARD_NONCES)).result(100)
            assert answer == solve(puzzle, upto=SHARD_NONCES).nonce
        assert not [fact for fact in each.pool.facts if isinstance(fact, facts.Cheated)]
        assert waiting.cancel()
    assert complaints == []


def test_a_page_mines_without_storage(context: BrowserContext) -> None:
    complaints: list[str] = []
    context.add_init_script(NO_STORAGE)
    with a_class() as each:
        page = opened(context, f"{each.url}mine", complaints)
        page.get_by_role("button", name="Start").click()
        assert each.ask(each.pool.answer(UPTO)).result(100) == solve(MESSAGE, upto=UPTO).nonce
        page.get_by_role("button", name="Stop").click()
        expect(page.locator("#mode")).to_have_text("Stopped")
    assert complaints == []


def test_a_page_mines_with_the_gpu(context: BrowserContext) -> None:
    complaints: list[str] = []
    with a_class() as each:
        script = patient_gpu()
        context.route(
            "**/mine/gpu.js",
            lambda route: route.fulfill(body=script, content_type="text/javascript"),
        )
        page = opened(context, f"{each.url}mine?gpu=any", complaints)
        if not page.evaluate("async () => Boolean(await navigator.gpu?.requestAdapter())"):
            lacks("gpu", "this browser has no GPU, not even a software one")
        page.get_by_role("button", name="Start").click()
        expect(page.locator("#figures")).to_contain_text("on the GPU")
        assert (
            each.ask(each.pool.answer(SHORT_UPTO)).result(100)
            == solve(MESSAGE, upto=SHORT_UPTO).nonce
        )
        expect(page.locator("#best-hash code")).to_be_visible()
        expect(page.locator("#failure")).to_be_hidden()
    assert complaints == []


GPU_IS_LOST = """async () => {
    const workers = [];
    window.Worker = class {
        told = [];
        constructor() { workers.push(this); }
        postMessage(message) { this.told.push(message); }
        terminate() { this.isOver = true; }
    };
    Object.defineProperty(navigator, 'hardwareConcurrency', { value: 4 });
    const { Device } = await import('/mine/device.js');
    const device = new Device(() => {}, 'hardware');
    const seen = [];
    const see = () => seen.push([device.size, device.hasGpu, device.failure]);
    device.use(0.5);
    see();
    workers[0].onmessage({ data: { gpu: true } });
    device.take({ task: 7, limit: 0, portions: [] });
    see();
    workers[0].onmessage({ data: { lost: 'out of memory' } });
    see();
    return [seen, workers.map(({ told, isOver }) => [told, Boolean(isOver)])];
}"""


def test_processors_take_over_the_task_of_a_gpu_that_is_lost(context: BrowserContext) -> None:
    with a_class() as each:
        page = opened(context, f"{each.url}mine", [])
        seen, workers = page.evaluate(GPU_IS_LOST)
    assert seen == [[1, False, ""], [1, True, ""], [2, False, "out of memory"]]
    task = {"task": 7, "limit": 0, "portions": []}
    assert workers == [
        [[{"gpu": "hardware"}, {"share": 0.5}, task], True],
        [[{"share": 1}, task], False],
        [[{"share": 1}], False],
    ]


def test_a_page_goes_on_by_itself_after_it_was_loaded_again(context: BrowserContext) -> None:
    with a_class() as each:
        page = opened(context, f"{each.url}mine", [])
        expect(page.locator("#mode")).to_have_text("Stopped")
        page.get_by_role("button", name="Start").click()
        expect(page.get_by_role("status")).to_contain_text("device waits")
        page.reload()
        expect(page.get_by_role("status")).to_contain_text("device waits")
        page.get_by_role("button", name="Stop").click()
        page.reload()
        expect(page.locator("#mode")).to_have_text("Stopped")


def test_the_link_of_the_dashboard_lets_a_device_mine_and_no_more(chromium: Browser) -> None:
    with (
        a_class(LOCKED) as each,
        chromium.new_context() as teacher,
        chromium.new_context() as phone,
    ):
        board = teacher.new_page()
        url = each.url.replace("127.0.0.1", NAME)
        board.goto(f"{url}?token=a+token+of+this+class")
        board.get_by_role("button", name="Add devices").click()
        dialog = board.get_by_role("dialog", name="Mine with your device")
        expect(dialog.get_by_role("img", name="QR code")).to_be_visible()
        # Zero until the browser has loaded the picture, and for ever if it cannot draw it.
        expect(dialog.get_by_role("img")).not_to_have_js_property("naturalWidth", 0)
        link = dialog.get_by_role("link").get_attribute("href")
        assert link is not None
        page = phone.new_page()
        page.goto(link)
        page.get_by_role("button", name="Start").click()
        expect(page.get_by_role("status")).to_contain_text("device waits")
        page.goto(url)
        expect(page.get_by_label("Token of this dashboard")).to_be_visible()


def test_axe_finds_nothing_serious_and_a_phone_is_wide_enough(chromium: Browser) -> None:
    with (
        a_class() as each,
        chromium.new_context(
            viewport={"width": 360, "height": 740},
            reduced_motion="reduce",
        ) as context,
    ):
        page = opened(context, f"{each.url}mine", [])
        assert _serious(page) == []
        page.get_by_role("button", name="Start").click()
        expect(page.get_by_role("status")).to_contain_text("device waits")
        assert _serious(page) == []
        assert page.evaluate("document.documentElement.scrollWidth") == 360
        board = opened(context, each.url, [])
        board.get_by_role("button", name="Add devices").click()
        expect(board.get_by_role("dialog")).to_be_visible()
        assert _serious(board) == []
        assert board.evaluate("document.documentElement.scrollWidth") == 360


ONE_WORKER = """async () => {
    let now = 0;
    performance.now = () => now;
    const workers = [];
    window.Worker = class {
        constructor() { workers.push(this); }
        postMessage() {}
        terminate() {}
    };
    const { Device } = await import('/mine/device.js');
    const device = new Device(() => {});
    device.use(0.01);
    const rates = [];
    for (let task = 1; task <= 40; task++) {
        device.take({ task, limit: 0, portions: [] });
        now += 250;
        workers[0].onmessage({ data: { task, tried: 1000, found: [], done: true } });
        rates.push(Math.round(device.rate));
    }
    now += 60_000;
    return [workers.length, rates[3], rates[39], device.rate, device.hashes];
}"""


def test_the_rate_is_that_of_the_last_seconds_however_short_the_tasks_are(
    context: BrowserContext,
) -> None:
    """A task of a quarter of a second has 1,000 hashes here."""
    with a_class() as each:
        page = opened(context, f"{each.url}mine", [])
        assert page.evaluate(ONE_WORKER) == [1, 4000, 4000, 0, 40_000]


CABLE_OUT = """async () => {
    let now = 0;
    let opened;
    performance.now = () => now;
    const isOpen = new Promise((resolve) => (opened = resolve));
    window.EventSource = class {
        constructor() { opened(); }
        close() {}
    };
    let requests = 0;
    let waiting = 0;
    window.fetch = (_path, { signal }) => {
        requests += 1;
        if (requests === 1) return Promise.resolve(new Response('{"tab": "a"}'));
        waiting += 1;
        return new Promise(() => signal?.addEventListener('abort', () => (waiting -= 1)));
    };
    const { connect } = await import('/mine/connection.js');
    const device = { size: 1, isBusy: true, hasNews: true, news: () => [], clear() {} };
    const told = [];
    const connection = connect('Anna', device, (each) => told.push(each.waiting));
    await isOpen;
    now = 2000;
    connection.send();
    const before = waiting;
    now = 9000;
    connection.send();
    connection.close();
    return [before, waiting, told];
}"""


def test_a_device_without_a_network_says_that_the_server_does_not_answer(
    context: BrowserContext,
) -> None:
    """Its last request gets no answer, and no error either."""
    with a_class() as each:
        page = opened(context, f"{each.url}mine", [])
        assert page.evaluate(CABLE_OUT) == [1, 0, ["The server does not answer."]]
