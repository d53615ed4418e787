"""The README and the documents beside it: their code runs, and their commands and links work.

Blocks of the documents, by the word behind the three backquotes:

    python     a doctest where it begins with `>>>`, else a program; each in a fresh process
    console    lines after `$ ` are commands, the rest is what they print

A command of `nonsuch` or `python3 dev.py run` is run, and every line that it prints must stand
below it, except `work`, which holds times. A block below the comment `<!-- not run: WHY -->` is not
run: its commands must parse, and its nonces must have the hashes that it shows.
"""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import click
import pytest

import nonsuch
from nonsuch.cli.commands import app

ROOT = Path(__file__).parents[2]
README = (ROOT / "README.md").read_text(encoding="utf-8")

PROGRAMS = ("nonsuch ", "python3 dev.py run ")
DEV_OPTIONS = {"--without-llvmlite", "--lowest-versions", "--fix", "--all", "--macos", "--mutants"}
"""Options of dev.py, which the documents may name too."""


# Reading the documents.


class Block(NamedTuple):
    """A fenced block: its language, the comment above it if it says not to run it, its text."""

    line: int
    language: str
    reason_not_run: str
    text: str


FENCE = re.compile(
    r"(?:<!-- not run: ([^\n]+) -->\n)?^```(\w+)\n(.*?)^```$", re.MULTILINE | re.DOTALL
)


def blocks(document: str, language: str) -> list[Block]:
    found = [
        Block(document.count("\n", 0, each.start(2)) + 1, each[2], each[1] or "", each[3])
        for each in FENCE.finditer(document)
    ]
    return [block for block in found if block.language == language]


class Command(NamedTuple):
    """A command line of a console block and the lines shown below it."""

    arguments: list[str]
    shown: list[str]
    is_run: bool


def commands() -> Iterator[Command]:
    for block in blocks(README, "console"):
        for part in re.split(r"^\$ ", block.text, flags=re.MULTILINE)[1:]:
            line, *shown = part.splitlines()
            program = next((each for each in PROGRAMS if line.startswith(each)), None)
            assert program, f"what is {line!r}?"
            arguments = shlex.split(line.removeprefix(program))
            yield Command(arguments, shown, not block.reason_not_run)


COMMANDS = list(commands())

TYPED = re.findall(r"python3 dev\.py run ([^`\n]+)", README) + re.findall(
    r"\| `(up.*?)` \|", README
)
"""The arguments of all commands of the README, also in its sentences and tables."""

FIRST_COMMANDS = [
    "bitcoin --host 0.0.0.0",
    "check miner -- python3 src/nonsuch/samples/pool_miner.py",
    "contest",
    "up --network peer",  # The README has its demonstration first, which begins the same way.
    *TYPED,
]
"""With those of three guides, for the tests of other systems."""


def test_the_summary_of_the_package_is_the_first_sentence() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    assert README.replace("**", "").startswith(f"# Nonsuch\n\n{project['description']} ")


# The README's code.


@pytest.mark.without_llvmlite
def test_python_in_the_readme_gives_what_it_shows() -> None:
    ((code, shown),) = re.findall(r"`(nonsuch\.[^`]+)` is `([^`]+)`", README)
    assert repr(eval(code, {"nonsuch": nonsuch})) == shown


@pytest.mark.slow
def test_the_pool_in_the_readme_gives_the_answer_of_the_demonstration(capsys) -> None:
    (block,) = blocks(README, "python")
    exec(block.text, {})
    assert f"nonce    {capsys.readouterr().out}" in README


# The README's commands.


@pytest.mark.without_llvmlite
@pytest.mark.parametrize(
    "command", [each for each in COMMANDS if each.is_run], ids=lambda c: " ".join(c.arguments)
)
def test_a_command_in_the_readme_prints_what_it_shows(command: Command) -> None:
    process = subprocess.run(
        [sys.executable, "-m", "nonsuch", *command.arguments],
        capture_output=True,
        encoding="utf-8",
        timeout=100,
        check=False,
    )
    assert process.returncode == 0, process.stderr
    assert stable(process.stdout.splitlines()) == stable(command.shown)


def stable(lines: list[str]) -> list[str]:
    """The lines that do not depend on the machine."""
    return [line for line in lines if not line.startswith("work ")]


def test_the_readme_has_a_command_with_its_output() -> None:
    assert any(command.is_run for command in COMMANDS)


# The options and links of the documents.


SAID_ELSEWHERE = {"pool"}
"""Its one subcommand, `pool status`, is `status`."""


def options_by_command() -> dict[str, set[str]]:
    """Every option of every command, as the program itself has them."""
    top = app()
    assert isinstance(top, click.Group)
    found: dict[str, set[str]] = {}
    groups = [("", top, top.make_context("nonsuch", [], resilient_parsing=True))]
    for prefix, group, above in groups:
        for name, command in group.commands.items():
            # Some options, -h among them, are the group's will: hence its context above.
            context = command.make_context(name, [], parent=above, resilient_parsing=True)
            parameters = command.get_params(context)
            words = {word for each in parameters for word in (*each.opts, *each.secondary_opts)}
            found[prefix + name] = {word for word in words if word[0] == "-"}
            if isinstance(command, click.Group) and name not in SAID_ELSEWHERE:
                groups.append((f"{name} ", command, context))
    return found


OPTIONS = options_by_command()


def test_the_program_s_options_are_really_found() -> None:
    alone = {"solve", "verify", "bench", "info", "simulate", "study", "check"}
    pool = {"pool", "miner", "submit", "status", "cancel", "pause", "resume"}
    race = {"race", "race node", "race keeper", "race ledger", "race send"}
    alone |= {"up", "replay", "learn", "contest", "contest check", "contest students", "files"}
    alone |= {"journal", "journal backup", "journal mend", "journal restore", "token"}
    alone |= {"journal verify"}
    chains = {"gossip", "peer", "ask", "coordinator", "agent"}
    bitcoin = {"bitcoin", "bitcoin pool", "bitcoin miner", "bitcoin node", "bitcoin doctor"}
    bitcoin |= {"bitcoin audit"}
    wallet = {"wallet", "wallet new", "wallet balance", "wallet pay", "wallet payment"}
    wallet |= {"wallet cancel"}
    assert set(OPTIONS) == alone | pool | race | chains | wallet | bitcoin
    assert {"--upto", "-n", "--json", "--help", "-h"} <= OPTIONS["solve"]


@pytest.mark.parametrize("document", ["README.md", "ARCHITECTURE.md", "CHANGELOG.md"])
def test_no_document_names_an_option_that_does_not_exist(document: str) -> None:
    text = (ROOT / document).read_text(encoding="utf-8")
    named = set(re.findall(r"(?<![\w<!-])--[a-z][a-z-]*", text))
    assert named <= {"--version", *DEV_OPTIONS}.union(*OPTIONS.values())


@pytest.mark.parametrize("document", ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md"])
def test_every_link_to_a_file_leads_somewhere(document: str) -> None:
    text = (ROOT / document).read_text(encoding="utf-8")
    for target in re.findall(r"\]\(([^)#:]+)\)", text):
        assert (ROOT / target).exists(), target


def test_the_latest_release_in_the_changelog_has_this_version() -> None:
    changelog = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")
    first, *others = re.findall(r"^## (\S+)", changelog, re.MULTILINE)
    released = others if first == "Unreleased" else [first, *others]
    assert released[:1] in ([], [nonsuch.__version__])


def test_the_help_has_the_systems_and_the_extras_in_the_order_of_the_readme() -> None:
    systems = re.findall(r"^\| \[(\w+)\]\(docs/networks/(?!index)", README, re.MULTILINE)
    extras = re.findall(r"^- \*\*\[(\w+)\]\(\S+\)\*\*", README, re.MULTILINE)
    assert (len(systems), len(extras)) == (5, 3)
    headings = list(app().commands.sections)
    assert headings[2:7] == systems
    assert headings[-3:] == extras
