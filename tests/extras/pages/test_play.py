"""Nonsuch in a tab, as a student meets it: in a frame of a course's page on another host.

The folder lies below others on a plain file server. Python is loaded once for all tests.
"""

from __future__ import annotations

import asyncio
import contextlib
import gzip
import hashlib
import io
import json
import re
import runpy
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest
from playwright.sync_api import Browser, Frame, FrameLocator, Locator, Page, expect

from nonsuch import registry
from nonsuch.extras.play.launcher import launch_network
from nonsuch.study.experiments import EXPERIMENTS
from tests.browser.conftest import NO_STORAGE, TWO_ROWS
from tests.browser.test_access import AXE, _violations
from tests.browser.test_pool_jobs import press_each_button, submit_endless
from tests.helpers.needs import lacks
from tests.manual.test_readme import ROOT

WAIT_MS = 120_000
SANDBOX = "allow-scripts allow-same-origin allow-forms allow-modals allow-downloads"
"""As the manual has it."""

pytestmark = pytest.mark.timeout(600)

HEARD = """(() => {
    window.pythons = 0;
    window.Worker = class extends Worker {
        constructor(...all) {
            super(...all);
            pythons += 1;
            this.addEventListener('message', ({ data }) => {
                const { reset, set = {} } = JSON.parse(data.event ?? '{}');
                if (reset) window.tables = {};
                for (const name in window.tables && set)
                    tables[name] = { ...tables[name], ...set[name] };
            });
        }
        postMessage(order) {
            if (order.call === 'close') window.tables = null;
            super.postMessage(order);
        }
    };
})()"""
"""Counts the workers of each page, and keeps all rows that Python sends."""

TRACES = """
from nonsuch import registry
for network in registry.built_in().values():
    for name, place in network.scenarios.items():
        if "-" not in name and name != "hashes":  # Its jobs need scrypt, which a tab lacks.
            story = network.load(place, type)(3).run()
            print(name, story.events, story.trace_hash)
"""

OVERFLOW = """
import sys
sys.setrecursionlimit(10**6)
class Deep:
    def __repr__(self):
        return repr(self)
repr(Deep())
"""
"""It overflows the browser's own stack."""

FILL = """() => {
    let text = '';
    for (let size = 2 ** 23; size >= 1; size /= 2)
        try {
            localStorage.setItem('other', text + 'x'.repeat(size));
            text += 'x'.repeat(size);
        } catch {}
}"""
"""Another page of the site takes all room in the storage."""


class Files(SimpleHTTPRequestHandler):
    def log_message(self, *_arguments: object) -> None:
        pass


class Student:
    """The frame with `play/`, and what its browser has asked for and complained of."""

    def __init__(self, page: Page, port: int, course_host: str = "localhost") -> None:
        self.page, self.address = page, f"http://127.0.0.1:{port}/course/week 1/play/"
        self.complaints: list[str] = []
        self.requests: list[str] = []
        page.on("console", lambda message: self.complaints.append(message.text))
        page.on("pageerror", lambda error: self.complaints.append(str(error)))
        page.context.on("request", lambda request: self.requests.append(request.url))
        page.goto(f"http://{course_host}:{port}/course/")
        self.play: Frame = page.main_frame.child_frames[0]
        self.dashboard: FrameLocator = self.play.frame_locator("iframe[src='page/index.html']")
        self.box = self.play.get_by_label("Your Python")
        self.notice = self.play.locator("#editor .notice")
        self.warning = self.play.get_by_role("alert").filter(has_text="cannot keep your code")
        self.questions: list[str] = []
        page.on("dialog", lambda dialog: (self.questions.append(dialog.type), dialog.accept()))
        self.play.locator("#places [aria-current]").wait_for()

    def is_warned(self) -> bool:
        """The editor either warns, or promises to keep the code."""
        self.box.wait_for()
        is_promised = self.play.get_by_text("Your code stays in this browser").is_visible()
        assert self.warning.is_visible() != is_promised
        return not is_promised

    def come_back(self) -> None:
        """Load the frame again, with the editor for a node."""
        self.play.goto(f"{self.address}?network=pool&edit")
        self.box.wait_for()

    def go(self, place: str) -> None:
        self.play.get_by_role("link", name=place).click()

    def button(self, name: str) -> Locator:
        return self.play.get_by_role("button", name=name, exact=True)

    def set(self, **values: str) -> None:
        """Start with these settings, once the form has all of them."""
        self.dashboard.locator("#connection.link-open").wait_for()
        self.button("Settings").click()
        for name, value in values.items():
            self.play.locator(f"#fields [name={name}]").fill(value)
        self.button("Start with these").click()
        self.dashboard.locator("#connection.link-open").wait_for()

    def run(self, code: str) -> None:
        self.box.fill(code)
        self.button("Run").click()

    def sample(self, place: str) -> str:
        self.go(place)
        self.button("Sample").click()
        return self.box.input_value()

    def rows(self, table: str, condition: str) -> dict[str, dict]:
        """A table, as soon as its `rows` meet the condition."""
        rows = f"Object.values(window.tables?.{table} ?? {{}})"
        self.play.wait_for_function(f"(rows => {condition})({rows})", polling=100)
        return self.play.evaluate(f"tables.{table}")

    def act(self, node: str, action: str) -> None:
        self.dashboard.get_by_role("button", name=f"Actions for {node}").click()
        self.dashboard.get_by_role("menuitem", name=action).click()

    @property
    def pythons(self) -> int:
        return self.play.evaluate("pythons")


@pytest.fixture(scope="module")
def port(tmp_path_factory) -> Iterator[int]:
    root = tmp_path_factory.mktemp("site")
    building = runpy.run_path(str(ROOT / "docs" / "play.py"))
    failure = ""
    try:
        building["downloads"]()
    except building["BuildError"] as error:
        failure = str(error)
    if failure:  # Not in the handler: pytest cannot print the frames of `run_path`.
        lacks("browser", failure)
    building["build"](root / "course" / "week 1" / "play")
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Files, directory=str(root))) as server:
        source = f"http://127.0.0.1:{server.server_port}/course/week 1/play/"
        frame = f'<iframe src="{source}" sandbox="{SANDBOX}" width="1280" height="800"></iframe>'
        (root / "course" / "index.html").write_text(f'<link rel="icon" href="data:,">{frame}')
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


@pytest.fixture(scope="module")
def _student(chromium: Browser, port: int) -> Iterator[Student]:
    with chromium.new_context(viewport={"width": 1320, "height": 840}) as context:
        context.set_default_timeout(WAIT_MS)
        context.add_init_script(HEARD)
        yield Student(context.new_page(), port)


@pytest.fixture
def writer(chromium: Browser, port: int) -> Iterator[Callable[..., Student]]:
    """Opens the editor in a further tab of a new browser, without Python.

    By default the course's page is on the same site, so that each browser allows storage.
    """

    def opened(script: str = "", course_host: str = "127.0.0.1") -> Student:
        page = context.new_page()
        page.add_init_script(script)
        page.on("pageerror", lambda error: errors.append(str(error)))
        student = Student(page, port, course_host)
        student.go("Your node")
        return student

    errors: list[str] = []
    with chromium.new_context(viewport={"width": 1320, "height": 840}) as context:
        context.set_default_timeout(WAIT_MS)
        context.route("**/play/worker.js", lambda to: to.fulfill(content_type="text/javascript"))
        yield opened
    assert errors == []


@pytest.fixture
def student(_student: Student) -> Iterator[Student]:
    yield _student
    _student.go("Lesson")  # So that nothing runs.
    complaints, _student.complaints = _student.complaints, []
    # The worker learns of a click on Stop by a request for a blob that fails.
    assert [each for each in complaints if "ERR_FILE_NOT_FOUND" not in each] == []
    own = (_student.address.replace(" ", "%20"), "blob:", "http://localhost")
    assert [url for url in _student.requests if not url.startswith(own)] == []


def test_the_lesson_comes_before_python_and_leads_to_a_network(student):
    lesson = student.play.frame_locator("iframe[title='The lesson']")
    lesson.locator("#title").wait_for()
    for name in ("hash", "nonce", "chain", "peers"):
        lesson.locator(".onward").click()
        student.play.wait_for_url(re.compile(rf"/play/#{name}\?"))
    lesson.locator(".onward").click()
    student.dashboard.get_by_text("A simulated gossip network: 5 miners, seed 1").wait_for()
    names = [url.rpartition("/play/")[2] for url in student.requests]
    assert names.index("page/learn/texts/en.json") < names.index("worker.js")
    assert student.play.url.endswith("?network=gossip&nodes=5&seed=1&speed=6")
    assert student.pythons == 1
    student.play.evaluate("history.back()")
    expect(lesson.locator("#pages [aria-current]")).to_contain_text("Consensus")


def test_on_a_phone_both_headers_together_take_two_rows(student):
    frame, lesson = student.page.locator("iframe"), student.play.frame_locator("[src*='learn']")
    frame.evaluate("frame => frame.width = 320")
    try:
        for place, inner, last in (
            ("Networks", student.dashboard, "#explain"),
            ("Lesson", lesson, "#undo"),
        ):
            student.button("Menu").click()
            student.go(place)
            expect(student.play.locator("#places")).to_be_hidden()
            inner.locator(last).wait_for()
            tops = [part.locator(".top") for part in (student.play, inner)]
            assert sum(top.bounding_box()["height"] for top in tops) < TWO_ROWS
            assert [top.evaluate("top => top.scrollWidth") for top in tops] == [320, 320]
    finally:
        frame.evaluate("frame => frame.width = 1280")


@pytest.mark.parametrize("name", registry.built_in())
def test_each_network_obeys_its_buttons(student, name):
    student.go("Networks")
    student.play.get_by_label("Network", exact=True).select_option(name)
    student.rows("about", f"rows[0]?.network === '{name}'")
    network = registry.find(name)
    plan = network.load(network.plan, object)
    student.dashboard.get_by_role("button", name=re.compile(f"Add an? {plan.noun}")).click()
    student.rows("nodes", f"rows.some(row => row.name === '{plan.name(6)}')")
    student.act(plan.name(1), "Kill")
    student.rows(
        "nodes", f"rows.some(row => row.name === '{plan.name(1)}' && row.state === 'dead')"
    )
    if name == "peer":
        student.dashboard.get_by_role("button", name="Send").click()
        expect(student.dashboard.locator(".own > li")).to_contain_text("★1 Alice pays Bob 5")
    if name == "contest":
        contest = student.dashboard.get_by_role("group", name="Contest")
        contest.get_by_role("button", name="Pause").click()
        student.rows("contest_totals", "rows[0]?.paused")
    expect(student.play.locator("#problem")).to_be_hidden()
    expect(student.dashboard.locator("#failed")).to_be_hidden()
    expect(student.dashboard.get_by_role("button", name="Record")).to_be_hidden()


def test_a_pools_job_is_paused_resumed_and_cancelled(student):
    student.go("Networks")
    student.play.get_by_label("Network", exact=True).select_option("pool")
    student.rows("about", "rows[0]?.network === 'pool'")
    submit_endless(student.dashboard, "in a tab")
    press_each_button(student.dashboard, "in a tab")
    assert student.questions.pop() == "confirm"


def test_scenarios_have_the_same_traces_as_here(student):
    student.go("Your node")
    student.run(f"{TRACES}print('the end')")
    with contextlib.redirect_stdout(io.StringIO()) as here:
        exec(TRACES, {})
    student.play.locator("#printed", has_text="the end").wait_for()
    assert student.play.locator("#printed").text_content() == f"{here.getvalue()}the end\n"
    assert here.getvalue().count("\n") == len(registry.built_in()) + 2  # `relay` and `batches`


def test_a_tab_has_other_hash_functions_and_says_that_it_lacks_scrypt(student):
    student.go("Your node")
    student.run(
        "from nonsuch.work.hashes import hash_function\n"
        "print(hash_function('blake2s').digest(b'').hex())\n"
        "hash_function('scrypt')\n"
    )
    expect(student.notice).to_contain_text("lacks scrypt", timeout=60_000)
    expect(student.play.locator("#printed")).to_contain_text(hashlib.blake2s().hexdigest())


def test_an_address_repeats_the_blocks_of_its_seed(student):
    async def blocks(given: dict[str, str], seconds: float) -> set[str]:
        show = await launch_network("gossip", given, None)
        show.fleet.advance(seconds)
        return set(show.feed.picture.whole()["blocks"])

    given = {"nodes": "3", "seed": "77", "speed": "200"}
    student.go("Networks")
    student.play.get_by_label("Network", exact=True).select_option("gossip")
    student.set(**given)
    assert student.play.url.endswith("?network=gossip&nodes=3&seed=77&speed=200")
    seen = list(student.rows("blocks", "rows.length >= 8").items())[:8]
    with ThreadPoolExecutor() as thread:  # Playwright has the event loop of this one.
        until = max(row["at"] for _, row in seen) + 1
        here = thread.submit(asyncio.run, blocks(given, until)).result()
    assert {key for key, _ in seen} <= here
    expect(student.button("Stop")).to_be_hidden()
    bar = student.dashboard.locator("#replay")
    bar.get_by_role("button", name="Pause").click()
    student.rows("about", "rows[0].paused")
    before = len(student.rows("blocks", "true"))
    bar.get_by_role("slider").press("Home")
    student.rows("blocks", "tables.about.about.past && !rows.length")
    bar.get_by_role("button", name="Step").click()
    student.rows("blocks", "rows.length === 1")
    bar.get_by_role("button", name="Now").click()
    student.rows("blocks", f"rows.length === {before}")
    bar.get_by_role("button", name="Play").click()
    student.rows("blocks", f"rows.length > {before}")


def test_an_invalid_setting_is_told_and_can_be_corrected(student):
    student.go("Networks")
    student.dashboard.locator("#connection.link-open").wait_for()
    for nodes, shown in (("<b>x", "#problem"), ("2", "iframe[src='page/index.html']")):
        student.button("Settings").click()
        student.play.locator("#fields [name=nodes]").fill(nodes)
        student.button("Start with these").click()
        student.play.locator(shown).wait_for()
        if shown == "#problem":
            expect(student.play.locator(shown)).to_contain_text("not '<b>x'")
    expect(student.play.locator("#problem")).to_be_hidden()


def test_a_study_grows_and_shows_the_blocks_of_a_point(student):
    student.go("Studies")
    choice = student.play.get_by_label("Study", exact=True)
    assert choice.locator("option").all_inner_texts() == list(EXPERIMENTS)
    choice.select_option("stale")
    student.rows("about", "rows[0]?.title.startsWith('stale')")
    student.rows("panels", "rows[0]?.marks.length")
    student.button("Stop").click()
    student.dashboard.get_by_text("The study has stopped").wait_for()
    student.dashboard.locator(".graphs [tabindex='0']").first.press("Enter")
    student.dashboard.get_by_text("nonsuch study stale").wait_for()
    expect(student.dashboard.locator(".history .tree")).to_be_in_viewport()
    assert student.rows("blocks", "rows.length")


def test_an_attack_is_played_and_saved_as_a_file_for_the_command(student, tmp_path):
    code = student.sample("Your attack").replace("class Patient", "class Waiting")
    student.run(code)
    (panel, *_) = student.rows("panels", "rows[0]?.marks.length").values()
    student.button("Stop").click()
    expect(student.dashboard.locator("h1")).to_contain_text("Waiting")
    assert panel["marks"][0]["name"] == "attacker 0.1"
    expect(student.dashboard.locator(".graphs")).to_contain_text("dotted line is honest mining")
    assert "Waiting" not in student.play.url
    with student.page.expect_download() as download:
        student.button("Save").click()
    assert download.value.suggested_filename == "attack.py"
    download.value.save_as(tmp_path / "attack.py")
    command = [
        "-m",
        "nonsuch",
        "study",
        "attack.py",
        "--attacker",
        "0.3",
        "--history",
        "1",
        "--json",
    ]
    done = subprocess.run([sys.executable, *command], cwd=tmp_path, capture_output=True, check=True)
    assert len(json.loads(done.stdout)) > 10


def test_errors_and_endless_loops_name_their_lines_and_python_stays(student):
    code = student.sample("Your attack")
    line = code[: code.index("lead = ")].count("\n") + 1
    marked = student.play.locator("#editor mark")
    for wrong, told in (("lead = 1 / 0;", "ZeroDivisionError"), ("lead = 1 $ 0;", "SyntaxError")):
        student.run(code.replace("lead = ", f"{wrong} lead = "))
        marked.wait_for()
        expect(student.notice).to_contain_text(told)
        expect(marked).to_have_text(str(line))
    endless = code.replace("lead = ", "while True: print('turning')\n        lead = ")
    student.run(endless)
    student.play.locator("#printed", has_text="turning").wait_for()
    student.button("Stop").click()
    expect(student.notice).to_have_text(f"Stopped in your code (attack.py, line {line}).")
    student.run(endless.replace("turning", "again"))
    student.play.locator("#printed", has_text="again").wait_for()
    student.run(code)  # Without a click on Stop.
    student.rows("panels", "rows[0]?.marks.length")
    assert student.pythons == 1


def test_a_node_is_typed_and_runs_as_the_second_member(student):
    student.sample("Your node")
    student.box.press("Control+End")
    student.box.press_sequentially("if Node:\nprint('typed')")
    student.box.press("Control+Enter")
    student.dashboard.get_by_text("node-2 runs node.py").wait_for()
    expect(student.play.locator("#printed")).to_have_text("typed")
    # On a busy machine, Stop would interrupt a network that runs, which cannot continue then.
    student.dashboard.get_by_role("button", name="Pause").click()
    student.rows("about", "rows[0].paused")
    student.button("Stop").click()
    expect(student.dashboard.locator("#replay")).to_be_hidden()
    expect(student.dashboard.locator("#controls")).to_be_hidden()
    student.button("Continue").click()
    expect(student.dashboard.locator("#replay")).to_be_visible()
    expect(student.dashboard.locator("#controls")).to_be_visible()
    student.button("Settings").click()
    student.play.evaluate(AXE.read_text(encoding="utf-8"))
    assert _violations(student.play, "html", "iframes: false") == []
    student.page.keyboard.press("Escape")


def test_python_is_loaded_again_if_it_has_crashed(student):
    student.go("Your node")
    student.run(OVERFLOW)
    student.play.get_by_text("Python has failed").wait_for()
    student.run("print('here again')")
    student.play.locator("#printed", has_text="here again").wait_for()
    assert student.pythons == 2
    student.complaints.clear()


def test_a_second_tab_does_not_overwrite_the_code_of_the_first(writer):
    first, second = writer(), writer()
    first.box.fill("print('work')")
    expect(second.box).to_have_value("print('work')")


def test_in_a_frame_of_another_site_the_editor_warns_unless_the_code_stays(writer):
    student = writer(course_host="localhost")
    is_warned = student.is_warned()  # Browsers differ: see `NO_STORAGE`.
    student.box.fill("print('work')")
    student.come_back()
    assert (student.box.input_value() != "print('work')") == is_warned
    assert student.questions == ["beforeunload"] * is_warned


def test_without_storage_the_editor_warns_at_once_and_offers_the_file(writer):
    student = writer(NO_STORAGE, "localhost")
    assert student.is_warned()
    student.play.evaluate(AXE.read_text(encoding="utf-8"))
    assert _violations(student.play, "html", "iframes: false") == []
    student.box.fill("print('work')")
    student.go("Your attack")
    student.go("Your node")
    with student.page.expect_download() as download:
        student.warning.get_by_role("button", name="Save node.py").click()
    assert download.value.path().read_text() == "print('work')"
    student.come_back()
    assert student.questions == []
    student.box.fill("print('not saved')")
    student.go("Your attack")
    student.come_back()
    assert student.questions == ["beforeunload"]


def test_the_editor_warns_while_the_storage_is_full(writer):
    student, other = writer(), writer()
    student.box.fill("short")
    expect(other.box).to_have_value("short")
    assert not student.is_warned()
    student.play.evaluate(FILL)
    student.box.fill("much longer")
    assert student.is_warned()
    student.play.evaluate("addEventListener('storage', event => window.last = event.newValue)")
    other.box.fill("old")
    student.play.wait_for_function("() => window.last === 'old'", polling=100)
    student.play.evaluate("localStorage.removeItem('other')")
    student.go("Your node")
    assert (student.box.input_value(), student.is_warned()) == ("much longer", True)
    student.box.fill("it fits again")
    assert not student.is_warned()
    student.come_back()
    assert (student.box.input_value(), student.questions) == ("it fits again", [])


def test_without_storage_all_parts_of_the_page_have_the_chosen_theme(writer):
    student = writer(NO_STORAGE)
    student.go("Lesson")
    lesson = student.play.frame_locator("iframe[title='The lesson']")
    lesson.locator("#pages [aria-current]").wait_for()
    lesson.get_by_role("button", name="Theme: auto").click()
    student.go("Networks")
    for part in (lesson, student.play, student.dashboard):
        expect(part.locator("html")).to_have_attribute("data-theme", "light")


@pytest.mark.parametrize(
    ("script", "wasm", "told"),
    [
        ("delete Map.groupBy", b"", "This browser is too old"),
        ("", b"<html>", "is incomplete or damaged"),
        ("", gzip.compress(b"\0asm of a later version"), "This browser cannot run Python"),
    ],
    ids=["old", "damaged", "refused"],
)
def test_a_page_that_cannot_start_says_why(chromium, port, script, wasm, told):
    with chromium.new_context() as context:
        context.add_init_script(script)
        context.route("**/pyodide-asm-wasm-*", lambda route: route.fulfill(body=wasm))
        page = context.new_page()
        page.goto(f"http://127.0.0.1:{port}/course/week 1/play/?network=pool")
        expect(page.get_by_role("alert")).to_contain_text(told, timeout=WAIT_MS)


def test_a_link_brings_no_code_and_runs_no_stored_code(writer):
    student = writer()
    student.box.fill("print('my own')")
    student.play.goto(f"{student.address}?network=pool&edit=print(1)&code=print(1)#print(1)")
    expect(student.box).to_have_value("print('my own')")
    expect(student.play.locator("#waiting")).to_contain_text("Click Run")
    expect(student.button("Stop")).to_be_disabled()
