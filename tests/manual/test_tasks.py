"""Each example's table leads from its task to commands, functions and tests that exist."""

import ast
import re
import shlex

import pytest

from tests.manual import test_manual
from tests.manual.test_readme import OPTIONS, README, ROOT

EXAMPLES = {
    "pool": "pool",
    "race": "race",
    "comp3221": "peer",
    "com402": "gossip",
    "coordinator": "coordinator",
}
"""Each example's folder, and the command that its program runs."""

LINK = re.compile(r"\[`?([\w. ]+)`?\]\((\S+\.py)\)")


def defines(path, dotted_name):
    scopes = [ast.parse(path.read_bytes())]
    for name in dotted_name.split("."):
        scopes = [
            node for scope in scopes for node in scope.body if getattr(node, "name", "") == name
        ]
    return bool(scopes)


def check_command(example, line):
    program, *words = shlex.split(line.replace("python3 ../../dev.py run", "nonsuch"))
    if program == "nonsuch":
        test_manual.test_a_command_parses(example, words)
        return
    assert set(re.findall(r"--[\w-]+", line)) <= OPTIONS[EXAMPLES[example]]
    for name in re.findall(r"\S+\.(?:py|txt)", line):
        assert (ROOT / "examples" / example / name).exists()


@pytest.mark.parametrize("example", EXAMPLES)
def test_each_requirement_has_its_command_its_function_and_its_test(example):
    assert f"(examples/{example}/README.md)" in README
    folder = ROOT / "examples" / example
    page = (folder / "README.md").read_text(encoding="utf-8")
    table = page.partition("| Requirement | Command | Function | Test |\n")[2].partition("\n\n")[0]
    rows = table.splitlines()[1:]
    assert rows
    for row in rows:
        _, commands, function, test = row.strip("| ").split(" | ")
        for line in re.findall("`(.+?)`", commands):
            check_command(example, line)
        name, path = LINK.fullmatch(function).groups()
        assert defines(folder / path, name), function
        name, path = LINK.fullmatch(test).groups()
        assert defines(folder / path, f"test_{name.replace(' ', '_')}"), test
