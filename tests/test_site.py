"""The documentation as a website: every page is there, every link arrives, code can be copied."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

import pytest

from tests.browser.conftest import CHROMIUM
from tests.needs import lacks
from tests.test_docs import OPTIONS, ROOT
from tests.test_documentation import DOCS, PAGES

BUILD_SECONDS_MAX = 300
"""Sphinx takes a quarter of a minute, and a whole one on a busy machine."""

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
            if address.scheme in ("http", "https") and address.hostname:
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

        assert copied("index.html", "sh") == "nonsuch up --control"
        assert copied("howto/tokens.html", "console") == "nonsuch pool --host 0.0.0.0"
        code = copied("python.html", "python")
    assert code.startswith("import nonsuch\nfrom nonsuch import")
    assert "00000a5a2284" not in code
    compile(code, "the clipboard", "exec")
