"""The steps of a release, on copies of the files that they change.

`.ci/run` does the whole of `dev.py package`, which downloads packages; here are its refusals.
"""

from __future__ import annotations

import os
import re
import runpy
import shutil
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
ADDRESS = "https://code.example/anna/nonsuch"
DATE = r"\d{4}-\d\d-\d\d"
CHANGED = ("CHANGELOG.md", "CITATION.cff", "src/nonsuch/version.py")


class Checkout:
    """A checkout before its first release, without a known address."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        (folder / "src" / "nonsuch").mkdir(parents=True)
        shutil.copytree(ROOT / ".ci", folder / ".ci", ignore=shutil.ignore_patterns("__pycache__"))
        for name in ("dev.py", "CITATION.cff", "src/nonsuch/version.py"):
            shutil.copy(ROOT / name, folder / name)
        self.write("CHANGELOG.md", "# Changelog\n\n## Unreleased\n\n- The first.\n")
        self.move_to("https://example.org/nonsuch")

    def read(self, name: str) -> str:
        return (self.folder / name).read_text(encoding="utf-8")

    def write(self, name: str, text: str) -> None:
        (self.folder / name).write_text(text, encoding="utf-8")

    def move_to(self, address: str) -> None:
        self.write("pyproject.toml", f'[project.urls]\nRepository = "{address}"\n')

    def begin_the_next(self, changes: str = "- More.") -> None:
        text = self.read("CHANGELOG.md").replace("## ", f"## Unreleased\n\n{changes}\n\n## ", 1)
        self.write("CHANGELOG.md", text)

    def run(self, *arguments: str) -> tuple[int, str, str]:
        command = [sys.executable, *arguments]
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout, done.stderr

    def version(self, *arguments: str) -> tuple[int, str, str]:
        return self.run("dev.py", "version", *arguments)


@pytest.fixture
def checkout(tmp_path: Path, monkeypatch) -> Checkout:
    monkeypatch.delenv("GITHUB_REPOSITORY", raising=False)  # These tests run in a workflow too.
    return Checkout(tmp_path)


@pytest.fixture
def package(checkout, monkeypatch):
    """The names of the checkout's own `.ci/package.py`."""
    monkeypatch.syspath_prepend(checkout.folder / ".ci")
    yield runpy.run_path(str(checkout.folder / ".ci" / "package.py"))
    del sys.modules["version"]


def test_two_releases_get_their_versions_and_dates(checkout):
    assert checkout.version("0.9.0")[:2] == (0, "0.9.0\n")
    assert "repository-code" not in checkout.read("CITATION.cff")
    checkout.begin_the_next()
    checkout.move_to(ADDRESS)
    for _ in range(2):  # A release that is delayed gets a new date.
        assert checkout.version("0.10.0")[0] == 0
    assert checkout.version() == (0, "0.10.0\n", "")
    assert runpy.run_path(str(checkout.folder / CHANGED[2]))["__version__"] == "0.10.0"
    sections = rf"## 0\.10\.0 \({DATE}\)\n\n- More\.\n\n## 0\.9\.0 \({DATE}\)\n\n- The first\.\n"
    assert re.fullmatch(rf"# Changelog\n\n{sections}", checkout.read("CHANGELOG.md"))
    end = rf'version: 0\.10\.0\ndate-released: "{DATE}"\nrepository-code: {ADDRESS}\n'
    assert re.fullmatch(end, checkout.read("CITATION.cff").partition("license: MIT\n")[2])
    assert not (checkout.folder / ".venv").exists()


@pytest.mark.parametrize(
    ("arguments", "has_changes", "said"),
    [
        (["v1.1.0"], True, "invalid version 'v1.1.0'; write three numbers"),
        (["1.1"], True, "invalid version"),
        (["1.01.0"], True, "invalid version"),
        (["1.1.0", "now"], True, "version takes one argument"),
        (["1.0.0"], True, "1.0.0 is released, so 1.0.0 is too low"),
        (["0.9.9"], True, "1.0.0 is released, so 0.9.9 is too low"),
        (["1.1.0"], False, "put a section '## Unreleased' above it"),
    ],
)
def test_a_refused_version_changes_no_file(checkout, arguments, has_changes, said):
    checkout.version("1.0.0")
    if has_changes:
        checkout.begin_the_next()
    before = [checkout.read(name) for name in CHANGED]
    code, output, errors = checkout.version(*arguments)
    assert (code, output, errors.count("\n")) == (2, "", 1)
    assert said in errors
    assert [checkout.read(name) for name in CHANGED] == before


def test_a_release_without_changes_is_refused(checkout):
    checkout.version("1.0.0")
    checkout.begin_the_next("")
    assert "is empty; list the changes of 1.0.1" in checkout.version("1.0.1")[2]


@pytest.mark.parametrize(
    ("address", "said"),
    [
        (f"{ADDRESS}.git", "without .git or / at the end"),
        (f"{ADDRESS}/", "without .git or / at the end"),
        ("git@code.example:anna/nonsuch", "write https://HOST/OWNER/NAME"),
        ("https://code.example/ana/nonsuch", f"but the workflow runs in {ADDRESS}"),
    ],
)
def test_an_address_that_would_give_dead_links_is_refused(
    checkout, package, monkeypatch, address, said
):
    monkeypatch.setenv("GITHUB_SERVER_URL", "https://code.example")
    monkeypatch.setenv("GITHUB_REPOSITORY", "anna/nonsuch")
    checkout.move_to(address)
    checkout.version("1.0.0")
    with pytest.raises(package["ReleaseError"], match=re.escape(said)):
        package["version"].check_tag("v1.0.0")
    checkout.move_to(ADDRESS.replace("anna", "Anna"))
    checkout.version("1.0.0")
    package["version"].check_tag("v1.0.0")


def test_a_tag_is_refused_until_all_steps_before_it_are_done(checkout, package):
    def refusal(tag: str) -> str:
        code, _, errors = checkout.run(".ci/package.py", "--tag", tag)
        assert code == 1
        return errors

    checkout.version("1.0.0")
    (checkout.folder / "dist").mkdir()
    checkout.write("dist/nonsuch-0.9.0.tar.gz", "")
    assert "the tag is 'v1.0.1', but the version is 1.0.0" in refusal("v1.0.1")
    assert list((checkout.folder / "dist").iterdir()) == [], "nothing old can be published"
    assert "is still https://example.org/nonsuch; write the real one" in refusal("v1.0.0")
    checkout.move_to(ADDRESS)
    assert "run `python3 dev.py version 1.0.0`" in refusal("v1.0.0")
    checkout.version("1.0.0")
    package["version"].check_tag("v1.0.0")
    checkout.begin_the_next()
    assert "CHANGELOG.md or CITATION.cff is not ready" in refusal("v1.0.0")


def test_dead_links_of_the_package_s_page_are_found(package):
    alive = [f"{ADDRESS}/blob/v1.0.0/a.md#part", "https://example.net/b.md", "#part"]
    dead = ["a.md", f"{ADDRESS}/blob/v1.0.0/b.md", f"{ADDRESS}/blob/v/a.md"]
    page = "".join(f"[text]({link}) " for link in alive + dead) + '<img src="a.png">'
    page += f"git clone URL nonsuch; git clone {ADDRESS} nonsuch"
    assert package["dead_links"](page, ADDRESS, "v1.0.0", {"a.md"}) == {*dead, "a.png", "URL"}


@pytest.mark.skipif(not shutil.which("git"), reason="there is no git")
def test_files_that_differ_from_the_commit_are_refused(checkout, package, monkeypatch):
    def check(in_sdist, in_wheel=("nonsuch/version.py",), *, is_release=True):
        with tarfile.open("a.tar.gz", "w:gz") as sdist:
            for name in in_sdist:
                sdist.add(name, f"nonsuch-1.0.0/{name}")
        with zipfile.ZipFile("a.whl", "w") as wheel:
            for name in (*in_wheel, "nonsuch-1.0.0.dist-info/METADATA"):
                wheel.writestr(name, "Name: nonsuch\n\nThe page.")
        package["check_contents"](Path("a.tar.gz"), Path("a.whl"), is_release=is_release)

    checkout.version("1.0.0")
    monkeypatch.chdir(checkout.folder)
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)  # It may ask for signed commits.
    person = ("-c", "user.name=Anna", "-c", "user.email=anna@example.org")
    for command in (["init"], ["add", *CHANGED], [*person, "commit", "-m", "The first"]):
        subprocess.run(["git", *command], check=True, capture_output=True)
    package["check_committed"]()
    checkout.begin_the_next()
    with pytest.raises(package["ReleaseError"], match=r"changes in CHANGELOG\.md; commit them"):
        package["check_committed"]()
    check(CHANGED)
    check([*CHANGED, "dev.py"], is_release=False)
    with pytest.raises(package["ReleaseError"], match=r"has dev\.py, which git does not know"):
        check([*CHANGED, "dev.py"])
    with pytest.raises(package["ReleaseError"], match=r"the sdist lacks CHANGELOG\.md;"):
        check(CHANGED[1:])
    with pytest.raises(package["ReleaseError"], match=r"the wheel lacks src/nonsuch/version\.py"):
        check(CHANGED, ())
