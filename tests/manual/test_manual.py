"""What the pages in `docs/` say is so: their commands parse, and their scripts run.

Fenced blocks are read as those of the README are (`test_readme.py`). Of a `console` block that is
not marked as `not run`, every line that the command prints must stand below it, but for `work`. A
`sh` block may hold other programs too; what it asks of nonsuch must parse. A `python` block is a
doctest if it begins with `>>>`, else a program. A `py` block shows lines of a script that the page
links to.
"""

from __future__ import annotations

import doctest
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

import click
import pytest

import nonsuch
from nonsuch.cli.commands import app
from nonsuch.cli.commands.files import SAMPLES
from nonsuch.support.system import quoting
from tests.cli.conftest import run_here
from tests.manual.test_readme import ROOT, TYPED, Command, blocks, stable

DOCS = ROOT / "docs"
PAGES = sorted(path for path in DOCS.rglob("*.md") if "_build" not in path.parts)
EXAMPLES = sorted(ROOT.glob("examples/*/README.md"))
PLUGIN = ROOT / "examples/plugin/README.md"
PICTURE_BYTES_MAX = 200_000

SCRIPTS = {
    "double_spend.py": ([], "Now Bob has 0, and Carol has 50."),
    "form.py": (["--zero-bits", "8", "--seconds", "0.02"], "the same proof again        Refused"),
    "majority.py": (["1"], "Mallory has 70 %: 1 times of 1"),
    "own_node.py": ([], "customer: Stamped(nonce="),
    "own_scenario.py": ([], "seed 4: nonce 13072 after"),
    "rewrite_history.py": ([], "committed rule: 0 of 10"),
}
"""Scripts that end by themselves: their arguments in a test, and what they print."""


def name_of(path: Path) -> str:
    return path.relative_to(ROOT).as_posix()


# Commands.


def console() -> Iterator[tuple[Path, Command]]:
    for page in PAGES:
        for block in blocks(page.read_text(encoding="utf-8"), "console"):
            for part in re.split(r"^\$ ", block.text, flags=re.MULTILINE)[1:]:
                line, *shown = part.splitlines()
                yield page, Command(shlex.split(line), shown, not block.reason_not_run)


def shell() -> Iterator[tuple[Path, list[str]]]:
    for line in TYPED:
        yield ROOT / "README.md", ["nonsuch", *shlex.split(line)]
    for page in [*PAGES, PLUGIN, ROOT / "CONTRIBUTING.md"]:
        for block in blocks(page.read_text(encoding="utf-8"), "sh"):
            for line in block.text.replace("python3 dev.py run ", "nonsuch ").splitlines():
                yield page, shlex.split(line.partition(" | ")[0], comments=True)


ASKED = [
    (name_of(page), arguments[1:])
    for page, arguments in [*shell(), *((page, command.arguments) for page, command in console())]
    if arguments[:1] == ["nonsuch"] and arguments[1] not in ("--help", "--version", "tiny")
]


def test_the_documentation_has_commands_of_many_kinds() -> None:
    assert {"solve", "pool", "gossip", "peer", "ask", "up"} <= {each[0] for _, each in ASKED}


@pytest.mark.parametrize(("page", "arguments"), ASKED, ids=lambda each: str(each))
def test_a_command_parses(page: str, arguments: list[str]) -> None:
    group = app()
    context = group.make_context("nonsuch", [], resilient_parsing=True)
    name, *rest = arguments
    assert isinstance(group, click.Group)
    found = group.get_command(context, name)
    assert found, f"{page}: there is no command {name}"
    with found.make_context(name, rest, parent=context):
        pass


FOR_ALL_SHELLS = [
    page
    for page in PAGES
    if re.search(
        r"tutorial/|course/|howto/(.*class|contest|check|marking|grade|home)", name_of(page)
    )
]

WORD = r"""[\w.:/=~-][\w.:/=~@-]*|"[^"$`%!\\]+"|>"""
PORTABLE = re.compile(rf"(nonsuch|python3?|echo)( +({WORD}))*")
"""sh, cmd and PowerShell read such a line alike. PowerShell 5.1 would drop an empty word."""

WITH_ANOTHER_WAY = {
    "alias nonsuch=": "`py dev.py run`",
    "nc 192.168.1.20 7272": "`py talk.py 192.168.1.20 7272`",
    "sudo install -m 600": "(#as-a-scheduled-task-on-windows)",
    "#!/bin/sh": "Gradescope",
    "podman volume create": "container",
}
"""The beginnings of blocks for a POSIX shell, and what their page offers, or where they run."""


@pytest.mark.parametrize("page", FOR_ALL_SHELLS, ids=name_of)
def test_the_commands_for_students_and_home_miners_suit_every_shell(page: Path) -> None:
    text = page.read_text(encoding="utf-8")
    typed = [block.text for block in blocks(text, "sh")]
    for block in blocks(text, "console"):
        typed += re.findall(r"^\$ (.*)", block.text, re.MULTILINE)
    typed += re.findall(r"`((?:nonsuch|python3|printf|echo|nc|tee|\./\S+) [^`]+)`", text)
    typed += [f"nonsuch {each}" for each in re.findall(r"`(--[a-z-]+ [^`…]+)`", text)]
    for lines in typed:
        ways = [way for start, way in WITH_ANOTHER_WAY.items() if lines.startswith(start)]
        if not (ways and ways[0] in text):
            assert [line for line in lines.splitlines() if not PORTABLE.fullmatch(line)] == []


@pytest.mark.parametrize(
    "words",
    [
        "'2**8'",
        '""',
        "a,b",
        "{port}",
        "@a",
        "a | nc",
        "a &",
        "a && b",
        "$(a)",
        "< a",
        "a \\",
        '"$A"',
    ],
)
def test_what_a_shell_of_windows_reads_differently_is_noticed(words: str) -> None:
    assert not PORTABLE.fullmatch(f"nonsuch solve {words}")


def test_the_task_for_windows_runs_a_command_that_parses() -> None:
    task = ElementTree.parse(ROOT / "src/nonsuch/samples/nonsuch-bitcoin.xml")
    line = task.findtext(".//{*}Arguments")
    arguments = re.fullmatch(r"/c \S+nonsuch\.exe (.+) >> \S+ 2>&1", line)[1].split()
    test_a_command_parses("nonsuch-bitcoin.xml", arguments)


RUN = [
    (page, command)
    for page, command in console()
    if command.is_run and command.arguments[0] == "nonsuch"
]


@pytest.mark.parametrize(("page", "command"), RUN, ids=lambda each: "")
def test_a_command_prints_what_the_page_shows(page: Path, command: Command) -> None:
    process = subprocess.run(
        [sys.executable, "-m", "nonsuch", *command.arguments[1:]],
        capture_output=True,
        env={name: value for name, value in os.environ.items() if name != "NONSUCH_TOKEN"},
        encoding="utf-8",
        timeout=100,
        check=False,
    )
    # What went wrong is said on standard error; else there may be a notice that there is no kernel.
    printed = process.stdout or process.stderr
    assert stable(printed.splitlines()) == stable(command.shown), page


SUBMITTED = [
    command
    for _, command in console()
    if command.arguments[:2] == ["nonsuch", "submit"] and command.shown[0].startswith("nonce")
]


@pytest.mark.parametrize("command", SUBMITTED, ids=lambda command: command.arguments[3])
def test_an_answer_of_a_pool_has_a_true_hash(command: Command) -> None:
    _, _, _, message, *_ = command.arguments
    facts = dict(line.split(maxsplit=1) for line in command.shown[:2])
    proof = nonsuch.presets.plain(message.encode()).prove(int(facts["nonce"]))
    assert proof.hexdigest == facts["hash"]


# Python.


@pytest.mark.parametrize("page", PAGES, ids=name_of)
def test_examples_give_what_they_show(page: Path) -> None:
    for block in blocks(page.read_text(encoding="utf-8"), "python"):
        if not block.text.startswith(">>>"):
            subprocess.run([sys.executable, "-c", block.text], check=True, timeout=100)
            continue
        place = f"{page.name}, line {block.line}"
        example = doctest.DocTestParser().get_doctest(block.text, {}, place, page.name, block.line)
        assert doctest.DocTestRunner().run(example).failed == 0


def test_the_pages_about_python_have_code_of_every_kind() -> None:
    text = "".join(page.read_text("utf-8") for page in PAGES if page.name.startswith("python"))
    code = "".join(block.text for block in blocks(text, "python"))
    names = ("solve(", "first(", "Puzzle(", "Raw(", "verify(", "solve_async(", "Halt(", "progress=")
    names += (".prove(", ".begins(", "from_template(", "nostr_event(", "LocalPool(", "Client(")
    for name in names:
        assert name in code


@pytest.mark.parametrize("script", SCRIPTS)
def test_a_script_runs(script: str, tmp_path: Path) -> None:
    arguments, shown = SCRIPTS[script]
    _, _, start = run_here("files", script, "--to", str(tmp_path)).output.partition("to run it: ")
    process = subprocess.run(
        [*quoting.split(start), *arguments],
        cwd=tmp_path,
        stdout=subprocess.PIPE,
        encoding="utf-8",
        timeout=100,
        check=True,
    )
    assert shown in process.stdout


@pytest.mark.parametrize("page", [*PAGES, PLUGIN], ids=name_of)
def test_lines_of_a_script_are_those_of_the_script(page: Path) -> None:
    text = page.read_text(encoding="utf-8")
    linked = re.findall(r"\]\(([^\s:]+\.(?:py|toml|js))\)", text)
    scripts = [(page.parent / name).read_text(encoding="utf-8") for name in linked]
    for block in blocks(text, "py") + (blocks(text, "toml") if page == PLUGIN else []):
        assert any(block.text in script for script in scripts), f"line {block.line}"


def test_pages_link_to_every_sample_and_say_how_to_get_it() -> None:
    text = "".join(page.read_text(encoding="utf-8") for page in PAGES)
    assert set(re.findall(r"samples/([\w.-]+)\)", text)) == set(SAMPLES)
    assert set(re.findall(r"nonsuch files (\w[a-z][\w.-]+)", text)) == set(SAMPLES)


@pytest.mark.parametrize("page", PAGES, ids=name_of)
def test_only_commands_that_build_images_name_files_of_a_checkout(page: Path) -> None:
    for block in blocks(page.read_text(encoding="utf-8"), "sh"):
        named = re.findall(
            r"^.*(?<![\w/])(?:docs|examples|src|\.venv)/.*$", block.text, re.MULTILINE
        )
        assert [each for each in named if not each.startswith("podman build ")] == []


# Pages.


@pytest.mark.parametrize("page", [*PAGES, *EXAMPLES], ids=name_of)
def test_a_page_reads_well_as_a_plain_file(page: Path) -> None:
    text = page.read_text(encoding="utf-8")
    assert not re.search(r"^[`:]{3,}\{", text, re.MULTILINE), "put the directive into a comment"
    for target in re.findall(r"\]\(([^)#:]+)(?:#[^)]*)?\)", text):
        assert (page.parent / target).exists(), target


def test_pictures_are_small() -> None:
    pictures = list((DOCS / "pictures").glob("*.png"))
    assert pictures
    for picture in pictures:
        assert picture.stat().st_size <= PICTURE_BYTES_MAX, picture.name
