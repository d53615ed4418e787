"""The help of all commands: short texts, and one example each that the command accepts."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

import nonsuch.cli
from nonsuch.cli.commands import app

TOP = app()


def commands(group=TOP, above=()) -> Iterator[tuple[tuple[str, ...], object]]:
    for name, command in group.commands.items():
        yield (*above, name), command
        if isinstance(command, click.Group):
            yield from commands(command, (*above, name))


COMMANDS = dict(commands())


def test_the_help_begins_with_two_commands_for_newcomers(run):
    _usage, _what, first, *_, options, last = run("--help").output.split("\n\n")
    assert [line.split()[0] for line in first.splitlines()] == ["Start", "up", "solve"]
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
    for name, parameter in command.parameters.items():
        assert 1 <= len(parameter.declared.help.split()) <= 10, name
        assert not parameter.declared.help.endswith("."), name
    (example,) = re.findall(r"^Example: nonsuch (.+)$", command.help, re.MULTILINE)
    words = shlex.split(example)
    assert words[0] in path
    found = TOP
    while isinstance(found, click.Group) and words and words[0] in found.commands:
        found = found.commands[words.pop(0)]
    with found.make_context(found.name, words):
        pass


def test_no_private_part_of_click_is_used():
    for file in Path(nonsuch.cli.__file__).parent.rglob("*.py"):
        assert not re.search(r"\b(click|ctx|context)[\w.]*(\.| import )_", file.read_text()), file


@pytest.mark.parametrize(
    ("command", "row"),
    [
        ("race", "--nodes N Number of nodes [default: 3; 1 to 16]"),
        ("peer", "PORT Port on which it listens [0 to 65535]"),
        ("peer", "mempool [default: --mine]"),
        ("up", "[default: --no-control]"),
        ("pool", "in a shard [default: by rate; at least 1]"),
    ],
)
def test_the_help_has_defaults_and_ranges(run, command, row):
    assert row in " ".join(run(command, "--help").output.split())


def test_an_argument_is_shown_by_its_name_alone(run):
    answer = run("peer", "--help")
    assert answer.output.startswith("Usage: nonsuch peer [OPTIONS] ID PORT [CONFIG]\n")
    assert re.search(r"^  \[CONFIG\]  File with", answer.output, re.MULTILINE)
