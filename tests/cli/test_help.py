"""The help of all commands: short texts, and one example each that the command accepts."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest
from typer.core import TyperGroup
from typer.main import get_command

import nonsuch.cli
from nonsuch.cli.commands import app

TOP = get_command(app())


def commands(group=TOP, above=()) -> Iterator[tuple[tuple[str, ...], object]]:
    for name, command in group.commands.items():
        yield (*above, name), command
        if isinstance(command, TyperGroup):
            yield from commands(command, (*above, name))


COMMANDS = dict(commands())


def test_the_help_begins_with_three_commands_for_newcomers(run):
    _usage, _what, first, *_, options, last = run("--help").output.split("\n\n")
    assert [line.split()[0] for line in first.splitlines()] == ["Start", "up", "learn", "solve"]
    assert options.startswith("Options:\n  --version")
    assert last.endswith(" up --help\n")


def test_the_list_has_each_command_once_with_a_short_summary(run):
    answer = run("--help")
    for name in TOP.commands:
        (summary,) = re.findall(rf"^  {name} +(.+)$", answer.output, re.MULTILINE)
        assert len(summary) < 45


@pytest.mark.parametrize("path", COMMANDS, ids=" ".join)
def test_the_help_of_a_command_is_short_and_has_an_example(path):
    command = COMMANDS[path]
    for each in command.params:
        if not each.hidden:
            assert 1 <= len(each.help.split()) <= 10, each.name
            assert not each.help.endswith("."), each.name
    (example,) = re.findall(r"^Example: nonsuch (.+)$", command.help, re.MULTILINE)
    words = shlex.split(example)
    assert words[0] in path
    found = TOP
    while isinstance(found, TyperGroup) and words and words[0] in found.commands:
        found = found.commands[words.pop(0)]
    with found.make_context(found.name, words):
        pass


def test_no_private_part_of_typer_is_used():
    for file in Path(nonsuch.cli.__file__).parent.glob("*.py"):
        assert not re.search(r"typer\S*(\.| import )_|_click|_runtime_param", file.read_text()), (
            file
        )


def test_an_argument_is_shown_by_its_name_alone(run):
    answer = run("peer", "--help")
    assert answer.output.startswith("Usage: nonsuch peer [OPTIONS] ID PORT CONFIG\n")
    assert re.search(r"^  CONFIG  File with", answer.output, re.MULTILINE)
