"""The documentation as a website: every page is there, every link arrives, code can be copied."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from html.parser import HTMLParser
from itertools import pairwise
from pathlib import Path
from urllib.parse import unquote, urlsplit

import pytest

from tests.browser.conftest import CHROMIUM
from tests.helpers.needs import lacks
from tests.manual.test_manual import DOCS, PAGES
from tests.manual.test_readme import OPTIONS, ROOT

BUILD_SECONDS_MAX = 300
"""Sphinx takes a quarter of a minute, and a whole one on a busy machine."""

NOTEBOOKS = {
    "1-chain": "From a hash to a blockchain",
    "2-forks": "A network and its forks",
    "3-attack": "Invent an attack",
}

ROWS_MAX = 50
"""People do not read a longer table."""

pytestmark = pytest.mark.timeout(2 * BUILD_SECONDS_MAX)


class Page(HTMLParser):
    """A built page: its links, the places that links can name, and what a browser loads for it."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.links: set[str] = set()
        self.anchors: set[str] = set()
        self.loads: set[str] = set()
        self.html = path.read_text(encoding="utf-8")
        self.feed(self.html)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        values = dict(attrs)
        if "id" in values:
            self.anchors.add(values["id"])
        if tag == "a" and "href" in values:
            self.links.add(values["href"])
        elif tag == "link":
            self.loads.add(values["href"])
        elif "src" in values:
            self.loads.add(values["src"])


@pytest.fixture(scope="module")
def built() -> Path:
    """As people build it, but without pages of an earlier build, and in one process.

    Several processes are sooner ready, but take a third more processor time. The list of a page's
    functions, beside it, is left out: Sphinx copies all these lists for each page.
    """
    pytest.importorskip("sphinx")
    folder = DOCS / "_build" / "html"
    shutil.rmtree(folder, ignore_errors=True)
    options = ("--fresh-env", "--jobs", "1", "-D", "toc_object_entries=0")
    process = subprocess.run(
        [sys.executable, str(ROOT / "dev.py"), "docs", *options],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        encoding="utf-8",
        timeout=BUILD_SECONDS_MAX,
        check=False,
    )
    assert process.returncode == 0, process.stdout
    return folder


@pytest.fixture(scope="module")
def site(built: Path) -> dict[Path, Page]:
    """Its pages, except those in `play/`, whose scripts decide what their links mean."""
    paths = (path for path in built.rglob("*.html") if built / "play" not in path.parents)
    return {path: Page(path) for path in paths}


def built_name(page: Path) -> Path:
    return page.relative_to(DOCS).with_suffix(".html")


def dead_links(site: dict[Path, Page]) -> list[str]:
    """Links to a file or an anchor that the site lacks. Other hosts are not asked."""
    dead = []
    for path, page in site.items():
        for link in sorted(page.links | page.loads):
            address = urlsplit(link)
            is_remote = address.scheme in ("http", "https") and address.hostname
            if is_remote or address.scheme == "data":
                continue
            target = (path.parent / unquote(address.path)).resolve() if address.path else path
            anchors = site[target].anchors if target in site else set()
            if not target.is_file() or unquote(address.fragment) not in {"", *anchors}:
                dead.append(f"{path.name}: {link}")
    return dead


def test_every_link_arrives(site):
    assert sum(len(page.links) for page in site.values()) > 1000
    assert dead_links(site) == []


def test_the_first_page_leads_to_the_version_for_a_tab(built, site):
    assert "play/index.html" in site[built / "index.html"].links
    assert list((built / "play" / "python").glob("*.bin"))


def test_the_build_for_a_tab_deletes_no_folder_with_other_files(tmp_path):
    names = {"contents.json", "notes.txt"}
    for name in names:
        (tmp_path / name).touch()
    command = [sys.executable, DOCS / "play.py", tmp_path]
    process = subprocess.run(command, capture_output=True, encoding="utf-8", check=False)
    assert (process.returncode, "has other files" in process.stderr) == (1, True)
    assert {each.name for each in tmp_path.iterdir()} == names


def test_a_dead_link_is_found(tmp_path):
    links = ("#here", "a.html#here", "https://example.org/x", "#gone", "b.html", "a.html#gone", ".")
    path = tmp_path / "a.html"
    path.write_text('<img id="here" src="c.png">' + "".join(f'<a href="{x}">' for x in links))
    dead = {each.removeprefix("a.html: ") for each in dead_links({path: Page(path)})}
    assert dead == {"#gone", "b.html", "a.html#gone", ".", "c.png"}


def test_every_page_keeps_its_title(built, site):
    """Sphinx writes pages of its own, such as search.html, over those of the same name."""
    for page in PAGES:
        if title := re.match(r"# (.+)", page.read_text(encoding="utf-8")):
            heading = re.search(r"<h1>(.*?)¶", site[built / built_name(page)].html)
            assert heading, page
            shown = re.sub(r"<[^>]+>", "", heading[1]).replace("&#39;", "'")
            assert shown == title[1].replace("`", ""), page


def test_every_page_is_in_the_navigation(built, site):
    _, navigation = site[built / "index.html"].html.split('class="sidebar-tree"')
    for name in (built_name(page).as_posix() for page in PAGES):
        assert name == "index.html" or f'href="{name}"' in navigation.partition("</aside>")[0], name


def test_nothing_is_loaded_from_another_host(built, site):
    assert len(site) > len(PAGES)
    for path, page in site.items():
        assert page.loads
        assert not [each for each in page.loads if re.match(r"(\w+:)?//", each)], path
    for style in built.rglob("*.css"):
        assert not re.search(r"(url\(|@import)\s*[\"']?(https?:)?//", style.read_text()), style


def test_each_command_has_a_part_with_all_its_options(built, site):
    text = re.sub(r"<[^>]+>", "", site[built / "reference" / "commands.html"].html)
    for command, options in OPTIONS.items():
        _, heading, part = text.rpartition(f"nonsuch {command}¶")
        assert heading, command
        for option in options:
            assert option in part.partition("¶")[0], f"{command} {option}"


def test_no_table_is_too_long_to_read(built, site):
    for page in PAGES:
        for table in site[built / built_name(page)].html.split("<table")[1:]:
            assert table.partition("</table>")[0].count("<tr") <= ROWS_MAX, page


def test_a_button_copies_code_without_prompts_and_output(built):
    if not CHROMIUM.exists():
        lacks("browser", f"there is no {CHROMIUM}")
    from playwright.sync_api import sync_playwright

    with sync_playwright() as playwright:
        tab = playwright.chromium.launch(executable_path=CHROMIUM).new_page()

        def copied(name: str, language: str) -> str:
            tab.goto((built / name).as_uri())
            tab.locator(f".highlight-{language} .copybtn").first.click()
            tab.evaluate("document.body.innerHTML = '<textarea></textarea>'")
            tab.locator("textarea").press("ControlOrMeta+V")
            return tab.locator("textarea").input_value()

        assert copied("index.html", "sh") == "nonsuch up --demo\nnonsuch up --control"
        command = copied("tutorial/first-nonce.html", "console")
        assert command == 'nonsuch solve "Alice owes Bob 20" --zeros 1'
        code = copied("python.html", "python")
    assert code.startswith("import nonsuch\nproof = nonsuch.solve(")
    assert "00000a5a2284" not in code
    compile(code, "the clipboard", "exec")


# The notebooks. The build runs each of them in a real kernel, and then its answers.


def cells_of(built: Path, name: str) -> list[dict]:
    return json.loads((built.parent / "notebooks" / f"{name}.ipynb").read_bytes())["cells"]


def printed(*cells: dict) -> str:
    outputs = (output for cell in cells for output in cell.get("outputs", ()))
    return "".join("".join(each.get("text") or each["data"]["text/plain"]) for each in outputs)


def verdicts(cell: dict) -> set[str]:
    return set(re.findall(r"^(right|not yet):", printed(cell), re.MULTILINE))


@pytest.mark.parametrize("name", NOTEBOOKS)
def test_a_notebook_is_handed_out_valid_and_without_outputs(built, site, name):
    import nbformat

    path = ROOT / "examples" / "notebooks" / f"{name}.ipynb"
    notebook = nbformat.read(path, as_version=4)
    nbformat.validate(notebook)
    assert not any(cell.get("outputs") or cell.get("execution_count") for cell in notebook.cells)
    page = built / "course" / f"{name[2:]}.html"
    (link,) = (each for each in site[page].links if each.endswith(path.name))
    assert (page.parent / link).read_bytes() == path.read_bytes()


@pytest.mark.parametrize("name", NOTEBOOKS)
def test_the_check_of_an_exercise_refuses_the_empty_cell_and_accepts_the_answer(built, name):
    cells = cells_of(built, name)
    checks = [cell for cell in cells if "check" in cell["metadata"].get("tags", ())]
    answers = {cell["metadata"]["answer"]: cell for cell in cells if "answer" in cell["metadata"]}
    assert ["not yet" in verdicts(cell) for cell in checks] == 4 * [True]
    assert [verdicts(answers[number]) for number in (1, 2, 3, 4)] == 4 * [{"right"}]


@pytest.mark.parametrize("name", NOTEBOOKS)
def test_the_bold_numbers_of_a_lesson_are_those_that_its_cells_print(built, name):
    """A number in the notebook is in the output above it, and one of an answer in its own."""
    cells = cells_of(built, name)
    texts = [("".join(cell["source"]), above) for above, cell in pairwise(cells)]
    page = (DOCS / "course" / "answers.md").read_text(encoding="utf-8")
    _, *answers = page.split(f"\n## {NOTEBOOKS[name]}\n")[1].split("\n## ")[0].split("\n### ")
    texts += zip(answers, cells[-len(answers) :], strict=True)
    bold = [(each, cell) for text, cell in texts for each in re.findall(r"\*\*(\d\S*)\*\*", text)]
    assert bold
    for number, cell in bold:
        assert re.search(rf"(?<![\d.]){re.escape(number)}(?!\d)", printed(cell)), number


def test_the_results_fit_a_phone_and_axe_finds_nothing_serious_in_them(built):
    if not CHROMIUM.exists():
        lacks("browser", f"there is no {CHROMIUM}")
    from playwright.sync_api import sync_playwright

    from tests.browser.test_access import _serious

    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=CHROMIUM)
        tab = browser.new_page(viewport={"width": 360, "height": 800})
        for name, kinds in (("chain", ["pre", "progress"]), ("forks", ["table", "img"])):
            tab.goto((built / "course" / f"{name}.html").as_uri())
            assert tab.evaluate("document.documentElement.scrollWidth") == 360
            assert all(tab.locator(f".result {kind}").count() for kind in kinds)
            assert tab.locator("article p").nth(1).inner_text().startswith("Goal.")
            assert _serious(tab, within=".result") == []
