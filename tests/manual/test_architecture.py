"""ARCHITECTURE.md and `dev.py files` name the folders and files that exist."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest

from tests.manual.test_readme import ROOT, blocks

ARCHITECTURE = (ROOT / "ARCHITECTURE.md").read_text(encoding="utf-8")
PACKAGE = ROOT / "src" / "nonsuch"


def folders(tree: str) -> list[str]:
    """The paths of a drawn tree: names indented by two spaces a level, words behind them."""
    found: list[str] = []
    above: list[str] = []
    for line in tree.splitlines():
        name = line.split()[0]
        level = (len(line) - len(line.lstrip())) // 2
        above[level:] = [name]
        found.append("".join(above))
    return found


def test_the_map_shows_exactly_the_folders_that_exist() -> None:
    """Each one at the top, and those in the four folders that group others."""
    trees = (block.text for block in blocks(ARCHITECTURE, "text"))
    (mapped,) = (folders(tree) for tree in trees if tree.startswith("src/nonsuch/\n"))
    there = {f"{path.parent.relative_to(ROOT).as_posix()}/" for path in PACKAGE.rglob("*.py")}
    shown = re.compile(r"src/nonsuch/((networks|search|support|extras)/)?(\w+/)?")
    assert sorted(mapped) == sorted(filter(shown.fullmatch, there))


@pytest.mark.slow
def test_the_list_of_files_says_what_each_is_for() -> None:
    command = [sys.executable, str(ROOT / "dev.py"), "files"]
    listed = subprocess.run(command, capture_output=True, encoding="utf-8", check=True).stdout
    summaries = dict(line.split(maxsplit=1) for line in listed.splitlines())
    assert set(summaries) == {path.relative_to(ROOT).as_posix() for path in PACKAGE.rglob("*.py")}


def test_every_file_that_the_map_names_exists() -> None:
    named = re.findall(r"(?:\w+/)+\w+\.(?:py|js)\b", ARCHITECTURE)
    assert named
    starts = (PACKAGE, ROOT, PACKAGE / "networks/pool", PACKAGE / "networks/peer")
    for name in named:
        assert any((start / name).exists() for start in starts), name
