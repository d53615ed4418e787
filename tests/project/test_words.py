"""The package defines no name that says nothing: CONTRIBUTING.md has its words."""

import ast
import re

from tests.test_layers import PACKAGE

VAGUE = re.compile(r"^each$|(^|_)(places?|tells?|told)(_|$)")

RELEASED = {
    "extras/homework/marking/archives.py": {"tell"},  # a method of Python's files
    "cli/access.py": {"place"},
    "cli/commands/journal.py": {"place"},
    "core.py": {"tell_lost", "told"},
    "fleets/base.py": {"tell"},
    "extras/bitcoin/stratum2/link.py": {"told"},
    "extras/contest/scenarios/contest.py": {"told"},
    "networks/peer/server/discovery.py": {"told"},
    "registry.py": {"place"},
    "scenarios/base.py": {"told"},
    "sim/machine.py": {"tell_capacity"},
    "sim/surroundings.py": {"tell"},
    "sim/world.py": {"tell"},
    "study/experiment.py": {"told"},
    "study/runner.py": {"told"},
    "study/web/rows.py": {"places"},
}
"""The exceptions, by file: users' programs and pages use these names."""


def vague_names(source):
    names = set()
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Name(name, ast.Store()) | ast.Attribute(ast.Name("self"), name, ast.Store()):
                names.add(name)
            case ast.arg(arg=name) | ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name):
                names.add(name)
    return set(filter(VAGUE.search, names))


def test_only_released_names_are_vague():
    found = {
        path.relative_to(PACKAGE).as_posix(): names
        for path in PACKAGE.rglob("*.py")
        if (names := vague_names(path.read_text(encoding="utf-8")))
    }
    assert found == RELEASED, "name the thing itself: a lease, an address, send, emit"


def test_vague_names_are_found():
    source = "def _tell_miners(place, replaced):\n    self.told = [each for each in place]"
    assert vague_names(source) == {"_tell_miners", "place", "told", "each"}
