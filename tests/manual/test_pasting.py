"""Commands of the pages, help texts and messages work when people paste them on a Mac.

Its shell is zsh, which refuses a pattern without a match, and has no comments at its prompt.
Homebrew's pip, like Debian's, installs only into a virtual environment (PEP 668).
"""

from __future__ import annotations

import ast
import json
import re
import shutil
import subprocess
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]

PROGRAM = r"(?:nonsuch|python3?|pipx?|uv|curl|git|sudo|podman|docker|kubectl|mpiexec) "
QUOTED = re.compile(r"""'[^']*'|"[^"!]*"|\\.""")
SPECIAL = re.compile(r"[*?\[]|!\w|(?:^|\s)(?:#|=\w)")

NOT_PASTED = re.compile(r"for file in week3/|.* \[(genesis|TEXT|NAME|--)")
"""A pattern that is meant as one, and usage lines, whose brackets mark what is optional."""


def zsh_changes(line: str) -> bool:
    return bool(SPECIAL.search(QUOTED.sub("x", line)))


@cache
def texts() -> list[tuple[str, str]]:
    """The pages, the cells of the notebooks, and the strings of the programs, with their files."""
    paths = list(ROOT.glob("*.md"))
    for folder in ("docs", "examples", "src"):
        paths += [each for each in (ROOT / folder).rglob("*.*") if "_build" not in each.parts]
    return [(path.relative_to(ROOT).as_posix(), text) for path in paths for text in texts_of(path)]


def texts_of(path: Path) -> Iterator[str]:
    if path.suffix == ".md":
        yield path.read_text(encoding="utf-8")
    elif path.suffix == ".ipynb":
        yield from ("".join(cell["source"]) for cell in json.loads(path.read_bytes())["cells"])
    elif path.suffix == ".py":
        for node in ast.walk(ast.parse(path.read_bytes())):
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                yield node.value


def pasted(text: str) -> Iterator[str]:
    """The commands, options and suggested values of a text. A script has a shell of its own."""
    for block in re.findall(r"```sh\n(?!#!)(.*?)```", text, re.DOTALL):
        yield from block.splitlines()
    yield from re.findall(rf"(?:^\$ |Example: |^ {{4,}}(?={PROGRAM}))(.*)", text, re.MULTILINE)
    yield from re.findall(rf"`((?:{PROGRAM}|--[a-z-]+[ =])[^`\n]+)`", text)
    yield from re.findall(r"(?:--target|such as|0x…,|\b(?:try|use|write|take)) `?(2\*\*\d+)", text)


def test_zsh_reads_each_command_as_it_is_written() -> None:
    lines = [(name, line) for name, text in texts() for line in pasted(text)]
    assert len(lines) > 500
    assert [each for each in lines if zsh_changes(each[1]) and not NOT_PASTED.match(each[1])] == []


@pytest.mark.skipif(not shutil.which("zsh"), reason="zsh is not installed")
@pytest.mark.parametrize("quote", ["", '"', "'"])
@pytest.mark.parametrize(
    "words", ["2**236", ".[gpu]", "/?a=b", "a # b", "a#b", "=ls", "a!b", "{a}"]
)
def test_the_rule_agrees_with_zsh(words: str, quote: str, tmp_path: Path) -> None:
    line = f"echo {quote}{words}{quote}\n"

    def printed(*shell: str) -> bytes:
        # In a session of its own, the interactive shell cannot take the terminal of the tests.
        options = {"capture_output": True, "cwd": tmp_path, "start_new_session": True}
        return subprocess.run(shell, input=line.encode(), check=False, **options).stdout

    assert zsh_changes(line) == (printed("zsh", "-f", "-i") != printed("sh"))


def test_no_text_advises_a_name_that_is_not_ours_on_a_package_index() -> None:
    advice = re.compile(r"""nonsuch\[[\w,]+\](?! @)|(pipx?|tool) install ["']?nonsuch\b(?!\[)""")
    named = {name for name, text in texts() if advice.search(text)}
    assert named <= {"docs/maintainers.md"}  # It has the steps of the first release.


def test_a_text_that_uses_pip_leads_to_an_environment() -> None:
    uses = re.compile(r"(?<![/%])\bpip install [^`]")
    leads = re.compile(r"-m venv|install\.md#your-own-environment|in your environment")
    assert [name for name, text in texts() if uses.search(text) and not leads.search(text)] == []
