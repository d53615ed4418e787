"""The arrows of the architecture: who may import whom.

The package is a stack of areas, `nonsuch/<area>`, and an import is an arrow from one to another.
Every module is read, not run, so an import inside a function or under `if TYPE_CHECKING` counts: an
arrow is an arrow. A new area needs a place in `LAYERS`: that is the moment to think about it.
`project/test_systems.py` has the rule for calls that differ between systems.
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

from nonsuch.registry import CENTRE

PACKAGE = Path(__file__).parents[1] / "src" / "nonsuch"

FACADE = "the public names"
"""`nonsuch/__init__.py` as an area of its own, and what `from nonsuch import Target` reads."""

LAYERS = {
    "base": ("errors", "version", "reporting", "basics", "system", "text", "subprocesses"),
    "rules": (
        *("protocols", "registry", "settings", "work", "chain"),
        *("node", "core", "effects", "tally"),
    ),
    "subject": ("search", "networks"),
    "runners": ("live", "sim", "scenarios", "drivers", "solving", "checking", "study"),
    "interfaces": ("web", "fleets", FACADE, "cli", "faces", "samples", "__main__"),
}
"""An area may import those before it. The folders of `support` are areas of their own."""

ORDER = [area for layer in LAYERS.values() for area in layer]

VIRTUAL = {*LAYERS["rules"], "networks", "sim", "scenarios"}
REAL = {"system", "subprocesses", "search", "live"}
"""What runs in virtual time does not import what needs a real machine."""

PARTS = {
    **{each: each for each in ("cli", "fleets", "web", "scenarios")},
    "plan": "scenarios",
    "check": "checking",
    **dict.fromkeys(("bitcoind", "ledgers", "submitting", "wallet_files"), "drivers"),
    **dict.fromkeys(("httpclient", "notifications", "notification_targets"), "live"),
    "share_hash": "search",
}
"""The areas of these files and folders in the folder of a network, or in `study/`.

All others in the folder of a network are its cores: the area `networks`.
"""

EXTRA_AREAS = {"class_lists": "text", "homework": "checking", "play": "fleets"}
"""The areas of the extras that are not networks."""

BESIDE_THE_CENTRE = ("study", "checking", "samples")
"""They stay outside `extras/`, because programs of users import them."""

STRATEGIES = {"nonsuch.study.loading", "nonsuch.study.real_attacker"}
"""The centre imports only these of them: `nonsuch gossip --strategy` runs an attack of a study."""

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
    """The area of a name of ours: its folder, that of a network's part, or the facade."""
    match name.split(".")[1:]:
        case ["networks", _, *parts] | ["extras", "bitcoin" | "contest", *parts]:
            return PARTS.get(parts[0], "networks") if parts else "networks"
        case ["study", part, *_] | ["extras", _, "cli" as part, *_] if part in PARTS:
            return PARTS[part]
        case ["extras", extra, *_]:
            return EXTRA_AREAS.get(extra, extra)
        case ["extras" | "support"]:
            return "errors"  # Their `__init__.py` imports nothing.
        case ["support", area, *_] | [area, _, *_]:
            return area
        case [area] if area in ORDER:
            return area
        case _:  # `from nonsuch import Target` names no area; neither does `import nonsuch`.
            return FACADE


def owner_of(name: str) -> str:
    """The network that a name is in, or "study"; an empty text for all other names."""
    match name.split(".")[1:]:
        case ["networks", owner, *_] | ["extras", "bitcoin" | "contest" as owner, *_]:
            return owner
        case ["extras", "homework", owner, *_] if owner in CENTRE:
            return owner
        case ["study", *_]:
            return "study"
        case _:
            return ""


def is_ours(name: str) -> bool:
    return name.split(".")[0] == "nonsuch"


def is_in(name: str, *folders: str) -> bool:
    return any(f"{name}.".startswith(f"nonsuch.{folder}.") for folder in folders)


def violations(module: str, source: str, *, is_package: bool = False) -> list[str]:
    """What is wrong with a module's imports, a line for each."""
    home = area_of(module)
    if home not in ORDER:
        return [f"{module}: no rule for the area {home!r}; add it to LAYERS"]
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
    if is_in(name, "extras") and not is_in(module, "extras"):
        return "nothing outside extras/ imports it"
    is_strategy = owner_of(module) == "gossip" and name.rpartition(".")[0] in STRATEGIES
    is_centre = not is_in(module, "extras", *BESIDE_THE_CENTRE)
    if is_centre and is_in(name, *BESIDE_THE_CENTRE) and not is_strategy:
        return "the centre does not import the extras"
    ours, theirs = owner_of(module), owner_of(name)
    is_tab = is_in(module, "extras.play")
    knows = home in (FACADE, "solving", "faces", "samples") or (is_tab and theirs == "study")
    if ours not in ("", "study") and theirs not in ("", "study", ours):
        return "networks never import each other; what they share moves down"
    if theirs and not ours and not knows:
        return "shared code finds a network through the registry"
    if area not in ORDER[: ORDER.index(home) + 1] or ((home in VIRTUAL or is_tab) and area in REAL):
        return f"{'play' if is_tab else home} may not import {area}"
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


@pytest.mark.parametrize("extra", sorted(STRATEGIES))
def test_the_centre_loads_a_study_only_when_a_user_asks_for_it(extra: str) -> None:
    source = (PACKAGE / "networks/gossip/cli/gossip.py").read_text("utf-8")
    indents = re.findall(rf"^( *)from {extra} import", source, re.MULTILINE)
    assert indents
    assert "" not in indents


def test_only_the_registry_names_an_extra() -> None:
    outside = (path for path in MODULES if not is_in(module_name(path), "extras"))
    names = [path.name for path in outside if "nonsuch.extras" in path.read_text("utf-8")]
    assert names == ["registry.py"]


SHARED_BY_TARGETS = {"trace": (), "llvm": ("search.trace", "search.cache")}
"""These folders of `search`, and all else of it that they may import."""


@pytest.mark.parametrize("folder", SHARED_BY_TARGETS)
def test_what_the_targets_of_the_search_share_imports_no_target(folder: str) -> None:
    paths = (path for path in MODULES if is_in(module_name(path), f"search.{folder}"))
    names = {name for path in paths for name in imported_modules(path) if is_in(name, "search")}
    assert names
    assert {
        n for n in names if not is_in(n, f"search.{folder}", *SHARED_BY_TARGETS[folder])
    } == set()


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


def test_the_map_has_the_same_layers() -> None:
    text = (PACKAGE.parents[1] / "ARCHITECTURE.md").read_text(encoding="utf-8")
    drawn = re.findall(r"^\d\. (\w+) {2,}(.+)$", text, re.MULTILINE)
    assert [(layer, tuple(areas.split(", "))) for layer, areas in drawn] == [*LAYERS.items()]


def test_importing_the_public_names_does_not_import_asyncio() -> None:
    # Only the awaited forms need it, and it would double the time that a short command takes.
    story = "import sys, nonsuch; sys.exit('asyncio' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", story], check=False).returncode == 0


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
        ("nonsuch.web.api", "import nonsuch.study.web.rows", "not import the extras"),
        ("nonsuch.networks.race.node", "import nonsuch.extras.class_lists", "outside extras/"),
        ("nonsuch.networks.peer.cli.peer", "import nonsuch.study.loading", "not import the extras"),
        ("nonsuch.networks.race.cli.node", "from nonsuch import checking", "not import the extras"),
        ("nonsuch.cli.commands.up", "import nonsuch.extras.homework", "outside extras/"),
        ("nonsuch.faces.com402", "import nonsuch.extras.bitcoin", "outside extras/"),
        ("nonsuch.networks.gossip.cli.gossip", "import nonsuch.study.theory", "the extras"),
        ("nonsuch.study.table", "from nonsuch import extras", "outside extras/"),
        ("nonsuch.networks.race.node", "import nonsuch.support.system.files", "not import system"),
        ("nonsuch.extras.contest.judge", "import nonsuch.networks.pool", "networks never import"),
        ("nonsuch.extras.bitcoin.block", "import asyncio", "a core leaves"),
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
