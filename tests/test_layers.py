"""The arrows of the architecture: who may import whom.

The package is a stack of areas, `nonsuch/<area>`, and an import is an arrow from one to another.
Every module is read, not run, so an import inside a function or under `if TYPE_CHECKING` counts: an
arrow is an arrow. A new area needs a line in `MAY_IMPORT`: that is the moment to think about it.
`test_systems.py` has the rule for calls that differ between systems.
"""

from __future__ import annotations

import ast
import functools
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from nonsuch.extras.play.manifest import is_shipped

PACKAGE = Path(__file__).parents[1] / "src" / "nonsuch"

FACADE = "the public names"
"""`nonsuch/__init__.py` as an area of its own, and what `from nonsuch import Target` reads."""

MAY_IMPORT = {
    "errors": set[str](),
    "version": set[str](),
    "basics": {"errors"},
    "reporting": set(),
    "system": set(),
    "text": {"system", "basics", "errors"},
    "protocols": {"errors"},
    "registry": {"errors"},
    "settings": {"text", "errors"},
    "work": {"basics", "errors"},
    "node": {"work", "errors"},
    "effects": {"node"},
    "tally": {"reporting", "node"},
    "class_lists": {"text", "basics", "errors"},
    "subprocesses": {"system", "basics", "errors"},
    "search": {"subprocesses", "system", "text", "basics", "work", "errors"},
    "chain": {"reporting", "basics", "work", "errors"},
    "core": {"basics", "reporting", "node", "errors"},
    "networks": {
        *("registry", "core", "settings", "reporting", "chain", "node"),
        *("protocols", "class_lists", "text", "basics", "work", "errors"),
    },
    "sim": {"effects", "tally", "node", "protocols", "basics", "work", "errors"},
    "scenarios": {
        *("sim", "networks", "registry", "core", "reporting", "node"),
        *("protocols", "work", "errors"),
    },
    "study": {
        *("scenarios", "sim", "networks", "node", "text", "basics", "version", "work", "errors"),
        "search",  # only its count of processors
        "subprocesses",
        "chain",  # the rules for the difficulty
        "system",
    },
    "live": {
        *("search", "subprocesses", "system", "effects", "tally", "node"),
        *("protocols", "text", "work", "errors"),
    },
    "drivers": {
        *("networks", "live", "search", "system", "reporting", "node"),
        *("protocols", "text", "basics", "work", "errors"),
    },
    "checking": {
        *("networks", "live", "search", "subprocesses", "system", "class_lists", "chain", "node"),
        *("protocols", "text", "basics", "work", "errors"),
    },
    FACADE: {"drivers", "live", "search", "version", "work", "errors"},  # drivers and live lazily
}
BELOW = set(MAY_IMPORT)
MAY_IMPORT |= {"web": BELOW, "fleets": BELOW | {"web"}}
MAY_IMPORT |= {"cli": BELOW | {"web", "fleets"}, "faces": BELOW | {"cli"}, "__main__": {"cli"}}
MAY_IMPORT[FACADE] |= {"fleets"}  # lazily, for `Simulation`
MAY_IMPORT |= {
    "solving": {"drivers", "live", "search", "system", "text", "basics", "work", "errors"}
}
MAY_IMPORT[FACADE] |= {"solving"}
MAY_IMPORT |= {"samples": BELOW | {"cli"}}
MAY_IMPORT |= {"play": {"fleets", "web", "study", "scenarios", "registry", "text", "errors"}}

PARTS = {
    **{each: each for each in ("cli", "fleets", "web", "scenarios")},
    "plan": "scenarios",
    "check": "checking",
    **dict.fromkeys(("bitcoind", "ledgers", "submitting", "wallet_files"), "drivers"),
}
"""The areas of these files and folders in the folder of a network, or in `study/`.

All others in the folder of a network are its cores: the area `networks`.
"""

EXTRAS = (
    *("networks.bitcoin", "networks.contest", "study", "checking", "class_lists", "play"),
    *("cli.commands.check", "cli.commands.submissions", "samples"),
)
"""Bitcoin, classes, studies and samples, with each network's `check`. The rest is the centre."""

INTO_EXTRAS = {
    # `nonsuch miner` also plays in a contest.
    ("nonsuch.networks.pool.cli.miner", "nonsuch.extras.contest.cli.player"),
    # `nonsuch gossip --strategy` runs an attack of the studies.
    ("nonsuch.networks.gossip.cli.gossip", "nonsuch.study.loading"),
    ("nonsuch.networks.gossip.cli.gossip", "nonsuch.study.real_attacker"),
}
"""The only imports of an extra by the centre. Each stands inside a function."""

CORES = {"core", "node", "protocols", "networks", "chain", "work"}
OUTSIDE_WORLD = {
    *("asyncio", "concurrent", "multiprocessing", "selectors", "signal", "socket", "socketserver"),
    *("sqlite3", "ssl", "subprocess", "threading", "time"),
}
"""What a core leaves to its driver: clocks, sockets, threads, processes, disks."""


@functools.cache
def imported_names(module: str, source: str, *, is_package: bool = False) -> tuple[str, ...]:
    """Every imported name, absolute and in full: `from a.b import c` imports a.b.c."""
    return tuple(_imported_names(module, source, is_package))


def _imported_names(module: str, source: str, is_package: bool) -> Iterator[str]:
    here = module.split(".") if is_package else module.split(".")[:-1]
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            origin = here[: len(here) - node.level + 1] if node.level else []
            origin += node.module.split(".") if node.module else []
            yield from (".".join([*origin, alias.name]) for alias in node.names)


def area_of(name: str) -> str:
    """The area of a name of ours: its second part, that of a network's part, or the facade."""
    if owner := owner_of(name):
        part = name.partition(f".{owner}.")[2].partition(".")[0]
        return PARTS.get(part, name.split(".")[1])
    # `from nonsuch import Target` names no area; neither does `import nonsuch`.
    area = name.split(".")[1] if "." in name else FACADE
    is_object = name.count(".") == 1 and area not in MAY_IMPORT
    return FACADE if is_object else area


def owner_of(name: str) -> str:
    """The network that a name is in, or "study"; an empty text for all other names."""
    match name.split("."):
        case ["nonsuch", "networks", owner, *_] | ["nonsuch", "study" as owner, *_]:
            return owner
        case _:
            return ""


def is_ours(name: str) -> bool:
    return name.split(".")[0] == "nonsuch"


def is_extra(name: str) -> bool:
    is_listed = any(f"{name}.".startswith(f"nonsuch.{extra}.") for extra in EXTRAS)
    return is_listed or area_of(name) == "checking"


def is_excepted(module: str, name: str) -> bool:
    return (module, name.rpartition(".")[0]) in INTO_EXTRAS


def violations(module: str, source: str, *, is_package: bool = False) -> list[str]:
    """What is wrong with a module's imports, a line for each."""
    home = area_of(module)
    if home not in MAY_IMPORT:
        return [f"{module}: no rule for the area {home!r}; add it to MAY_IMPORT"]
    names = imported_names(module, source, is_package=is_package)
    reasons = ((name, forbidden(module, home, name)) for name in names)
    return [f"{module} imports {name}: {reason}" for name, reason in reasons if reason]


def forbidden(module: str, home: str, name: str) -> str:
    """Why a module in the area `home` must not import a name; an empty text if it may."""
    return forbidden_ours(module, home, name) if is_ours(name) else forbidden_foreign(home, name)


def forbidden_ours(module: str, home: str, name: str) -> str:
    area = area_of(name)
    if module == "nonsuch.work.ranges" and not name.startswith(
        "nonsuch.support.basics.plain_numbers."
    ):
        return "work/ranges.py imports nothing of ours but the conversion of numbers"
    ours, theirs = owner_of(module), owner_of(name)
    knows = home in (FACADE, "solving", "faces", "samples") or (home, theirs) == ("play", "study")
    if ours not in ("", "study") and theirs not in ("", "study", ours):
        if not is_excepted(module, name):
            return "networks never import each other; what they share moves down"
    elif theirs and not ours and not knows:
        return "shared code finds a network through the registry"
    if area != home and area not in MAY_IMPORT[home]:
        return f"{home} may not import {area}"
    if is_extra(name) and not is_extra(module) and not is_excepted(module, name):
        return "the centre does not import the extras"
    return ""


def forbidden_foreign(home: str, name: str) -> str:
    root = name.split(".")[0]
    if home in CORES and root in OUTSIDE_WORLD:
        return "a core leaves clocks, sockets, threads and disks to its driver"
    if home != "search" and root in ("llvmlite", "wgpu"):
        return "only nonsuch.search generates code"
    return ""


def module_name(path: Path) -> str:
    parts = path.relative_to(PACKAGE.parent).with_suffix("").parts
    return ".".join(parts[:-1] if parts[-1] == "__init__" else parts)


MODULES = sorted(PACKAGE.rglob("*.py"))
MODULE_NAMES = {module_name(path) for path in MODULES}


def test_every_arrow_of_the_package_points_down() -> None:
    found = []
    for path in MODULES:
        source = path.read_text(encoding="utf-8")
        found += violations(module_name(path), source, is_package=path.name == "__init__.py")
    assert not found, "\n".join(found)


@pytest.mark.parametrize(("module", "extra"), sorted(INTO_EXTRAS))
def test_the_centre_loads_an_extra_only_when_a_user_asks_for_it(module: str, extra: str) -> None:
    (path,) = (path for path in MODULES if module_name(path) == module)
    indents = re.findall(rf"^( *)from {extra} import", path.read_text("utf-8"), re.MULTILINE)
    assert indents
    assert "" not in indents


INSIDES = {
    "coincurve": "noise.py",
    "uvicorn": "httpserver.py",
}
"""Packages whose modules we import though they are not documented, and the file that does it."""


@pytest.mark.parametrize("package", INSIDES)
def test_one_file_uses_the_insides_of_a_package_whose_version_has_a_bound(package: str) -> None:
    inside = re.compile(rf"^ *(from|import) {package}\.", re.MULTILINE)
    users = [path.name for path in MODULES if inside.search(path.read_text(encoding="utf-8"))]
    assert users == [INSIDES[package]]
    project = (PACKAGE.parents[1] / "pyproject.toml").read_text(encoding="utf-8")
    assert re.search(rf'"{package}>=[\d.]+,<', project)


AT_START = {"nonsuch.cli": {"nonsuch.cli.commands.run"}}
"""What `main` imports late for another reason: so that Ctrl-C meanwhile prints no traceback."""


def circles(imports: dict[str, set[str]]) -> list[str]:
    """The modules that import each other, directly or through others."""
    left = dict(imports)
    while True:
        imported = set[str]().union(*left.values())
        inside = {
            module: names & left.keys()
            for module, names in left.items()
            if module in imported and names & left.keys()
        }
        if inside == left:
            return sorted(left)
        left = inside


def imported_modules(path: Path) -> set[str]:
    """The modules of the package that a file imports."""
    module, source = module_name(path), path.read_text(encoding="utf-8")
    names = set(imported_names(module, source, is_package=path.name == "__init__.py"))
    names -= AT_START.get(module, set())
    return {name if name in MODULE_NAMES else name.rpartition(".")[0] for name in names} - {module}


def test_no_modules_import_each_other() -> None:
    # An import inside a function or under `if TYPE_CHECKING` counts: it only hides the circle.
    assert circles({module_name(path): imported_modules(path) for path in MODULES}) == []


def test_a_circle_is_found() -> None:
    imports = {"top": {"a"}, "a": {"b", "json"}, "b": {"c"}, "c": {"a", "low"}, "low": set[str]()}
    assert circles(imports) == ["a", "b", "c"]


def test_the_modules_are_really_found() -> None:
    assert {"nonsuch", "nonsuch.errors"} <= {module_name(path) for path in MODULES}


def test_the_map_has_the_same_arrows() -> None:
    text = (PACKAGE.parents[1] / "ARCHITECTURE.md").read_text(encoding="utf-8")
    drawn = re.findall(r"^(\w+) +─> (.+)$", text, re.MULTILINE)
    arrows = {home: set(areas.split(", ")) for home, areas in drawn}
    assert arrows == {home: MAY_IMPORT[home] for home in BELOW - {FACADE} if MAY_IMPORT[home]}


def test_importing_the_public_names_does_not_import_asyncio() -> None:
    # Only the awaited forms need it, and it would double the time that a short command takes.
    story = "import sys, nonsuch; sys.exit('asyncio' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", story], check=False).returncode == 0


NOT_IN_A_TAB = {"multiprocessing", "sqlite3", "mmap", "resource"}
"""Parts of the standard library that need processes or a disk."""


def test_a_tab_imports_only_what_it_has() -> None:
    """All networks and studies of `play/`, with all that they import, as far as they are run."""
    story = """
import sys
before = set(sys.modules)
from nonsuch.extras.play.manifest import menu
menu()
print(*sys.modules.keys() - before)
"""
    done = subprocess.run([sys.executable, "-c", story], capture_output=True, text=True, check=True)
    loaded = set(done.stdout.split())
    assert {"nonsuch.extras.bitcoin.fleets.simulated", "nonsuch.study.web.fleet"} <= loaded
    assert [name for name in loaded if is_ours(name) and not is_shipped(name)] == []
    foreign = {name.partition(".")[0] for name in loaded if not is_ours(name)}
    assert not foreign & NOT_IN_A_TAB
    # msgspec takes `typing_extensions` only if it is there. Python 3.15 does not list the other.
    optional = {"typing_extensions", "_missing_stdlib_info"}
    assert foreign - sys.stdlib_module_names - optional == {"msgspec"}


# The checker is code too: it must find what it is there to find, however the import is spelt.


@pytest.mark.parametrize(
    ("module", "source", "reason"),
    [
        ("nonsuch.work.target", "import nonsuch.search.kernel", "work may not import search"),
        ("nonsuch.work.target", "from nonsuch.search import kernel", "work may not import search"),
        ("nonsuch.work.target", "from nonsuch import search", "work may not import search"),
        ("nonsuch.work.target", "from ..search import kernel", "work may not import search"),
        ("nonsuch.work.target", "from .. import search", "work may not import search"),
        ("nonsuch.chain.tree", "from nonsuch import Target", "chain may not import the public"),
        ("nonsuch.chain.tree", "import nonsuch", "chain may not import the public names"),
        ("nonsuch.errors", "from nonsuch.work import Target", "errors may not import work"),
        ("nonsuch.node", "from nonsuch.search.halt import Halt", "node may not import search"),
        ("nonsuch.sim.world", "import nonsuch.live.tcp", "sim may not import live"),
        ("nonsuch.live.tcp", "import nonsuch.networks.pool.wire", "through the registry"),
        ("nonsuch.web.app", "import nonsuch.cli", "web may not import cli"),
        ("nonsuch.networks.race.node", "from ..pool import wire", "networks never import each"),
        ("nonsuch.networks.race.node", "import nonsuch.networks.pool", "networks never import"),
        ("nonsuch.networks.race.node", "from nonsuch.networks import pool", "networks never"),
        ("nonsuch.networks.race.cli.node", "import nonsuch.networks.pool.cli", "networks never"),
        ("nonsuch.networks.race.node", "from .cli import node", "networks may not import cli"),
        ("nonsuch.networks.race.node", "from . import plan", "networks may not import scenarios"),
        ("nonsuch.networks.race.node", "from .ledgers import entries", "may not import drivers"),
        ("nonsuch.networks.race.plan", "import nonsuch.web.rows", "scenarios may not import web"),
        ("nonsuch.networks.race.client", "import asyncio", "a core leaves"),
        ("nonsuch.study.fast_engine", "from .cli import tables", "study may not import cli"),
        ("nonsuch.cli.options", "import nonsuch.networks.pool.wire", "through the registry"),
        ("nonsuch.extras.play.tab", "import nonsuch.live.tcp", "play may not import live"),
        ("nonsuch.extras.play.tab", "import nonsuch.networks.pool.pool", "through the registry"),
        ("nonsuch.fleets.liar", "import nonsuch.networks.pool.fleets", "through the registry"),
        ("nonsuch.scenarios.base", "from nonsuch.networks import pool", "through the registry"),
        ("nonsuch.web.api", "import nonsuch.study.web.rows", "through the registry"),
        (
            "nonsuch.networks.race.node",
            "import nonsuch.extras.class_lists.cells",
            "not import the extras",
        ),
        ("nonsuch.networks.peer.cli.peer", "import nonsuch.study.loading", "not import the extras"),
        ("nonsuch.networks.race.cli.node", "from ..check import Node", "not import the extras"),
        ("nonsuch.cli.commands.up", "from . import check", "not import the extras"),
        ("nonsuch.faces.com402", "import nonsuch.extras.bitcoin", "not import the extras"),
        ("nonsuch.networks.gossip.cli.gossip", "import nonsuch.study.theory", "the extras"),
        ("nonsuch.work.ranges", "from .target import Target", "nothing of ours"),
        (
            "nonsuch.protocols.frames",
            "from nonsuch.node import Event",
            "protocols may not import node",
        ),
        ("nonsuch.node", "import asyncio.streams", "a core leaves"),
        ("nonsuch.chain.block", "from time import monotonic", "a core leaves"),
        ("nonsuch.networks.pool.pool", "import socket", "a core leaves"),
        ("nonsuch.cli.commands.bench", "from llvmlite import ir", "only nonsuch.search"),
        ("nonsuch.live.search_effects", "import wgpu", "only nonsuch.search"),
        ("nonsuch.cli", "import nonsuch.nowhere.thing", "may not import nowhere"),
        ("nonsuch.nowhere.thing", "", "no rule for the area 'nowhere'"),
    ],
)
def test_a_forbidden_import_is_found(module: str, source: str, reason: str) -> None:
    (found,) = violations(module, source)
    assert reason in found


@pytest.mark.parametrize(
    "source",
    [
        "def later():\n    import threading",
        "if TYPE_CHECKING:\n    import threading",
        "try:\n    import threading\nexcept ImportError:\n    pass",
        "import math, threading as workers",
    ],
)
def test_an_import_cannot_hide(source: str) -> None:
    (found,) = violations("nonsuch.work.ranges", source)
    assert "nonsuch.work.ranges imports threading" in found


def test_a_relative_import_in_a_package_starts_at_the_package() -> None:
    story = "from . import messages\nfrom ..race import node"
    (found,) = violations("nonsuch.networks.pool", story, is_package=True)
    assert "imports nonsuch.networks.race.node" in found


@pytest.mark.parametrize(
    ("module", "source"),
    [
        ("nonsuch", "from nonsuch.search import search\nfrom nonsuch.work import Target"),
        ("nonsuch.cli.run", "from nonsuch import Target\nimport asyncio, nonsuch.web.app"),
        ("nonsuch.search.codegen", "from llvmlite import ir\nimport threading, time"),
        ("nonsuch.networks.pool.pool", "from . import wire\nimport nonsuch.networks.pool.wire"),
        ("nonsuch.networks.pool.dialects.go", "from nonsuch.networks.pool.messages import Join"),
        ("nonsuch.networks.pool.cli.pool", "import asyncio, nonsuch.web.api\nfrom . import miner"),
        ("nonsuch.live.tcp", "import asyncio, socket\nfrom nonsuch.node import Event"),
        ("nonsuch.work.ranges", "from collections.abc import Iterator"),
    ],
)
def test_an_allowed_import_is_let_through(module: str, source: str) -> None:
    assert violations(module, source, is_package=module.count(".") == 0) == []
