"""Whether a worker has imported the same code and data as its parent has now.

A worker imports all modules anew. So it misses what a script or a cell has set in a module or in a
class, be it the reader's, ours or a library's. Running the script again would not help a notebook,
and Windows cannot fork. So the parent follows the names in the experiment's code to all members
that it may use, and the worker compares them with its own. If one differs, the parent does all
runs itself. A needless comparison can only cost speed; a missing one gives a wrong table.
"""

from __future__ import annotations

import builtins
import contextlib
import dis
import io
import os
import random
import sys
from collections import defaultdict
from collections.abc import Iterator, Sequence
from importlib import import_module
from importlib.util import resolve_name
from types import CodeType, FunctionType, ModuleType
from typing import NamedTuple

from nonsuch.basics.parts import CACHED, CODE, PLAIN, globals_in, inside, is_importable, parts_of
from nonsuch.study.code import digest_of, is_ours, own_module
from nonsuch.study.seeding import NUMPY
from nonsuch.text.scripts import MAIN

_UNCOMPARED = (
    *("sys", "importlib", "logging", "tempfile", "threading", "warnings", "nonsuch.search"),
    *("copy", "copyreg", "pickle"),  # Libraries add to their tables when they are imported.
    *("inspect", "linecache", "tokenize", "traceback", "typing", "nonsuch.study.running"),
)
"""Modules that hold the state of a process, or that only inspect code or hand out the runs."""

_OF_A_NOTEBOOK = ("_", "display", "exit", "get_ipython", "help", "input", "open", "print", "quit")
"""The built-in names that a notebook or a console may set."""

_OF_A_PROCESS = (io.IOBase, random.Random, type(os.environ))
"""Objects that differ in each process anyway."""

_UNORDERED = ("numpy", "pandas")
"""They fill some collections of words from sets, in another order in each process."""

_EVERYWHERE = ""
"""The scope of names in our code and the reader's. Those in a library count within that library."""


class Member(NamedTuple):
    """The digest of data or a function in an importable class, or in a module of this name."""

    owner: type | str
    name: str
    digest: bytes

    def __str__(self) -> str:
        return f"{getattr(self.owner, '__name__', self.owner)}.{self.name}"

    @property
    def differs(self) -> bool:
        """In a worker: whether the parent has set it, or has imported its file before an edit."""
        place = import_module(self.owner) if isinstance(self.owner, str) else self.owner
        is_class = isinstance(place, type)  # A module may make a member when it is asked for it.
        value = vars(place).get(self.name) if is_class else getattr(place, self.name, None)
        return digest_of(_parts(place, value)) != self.digest


def members_of(whole: object) -> list[Member]:
    """The members of modules and classes that an object may use."""
    search = _Search()
    search.follow([builtins])
    for part in parts_of(whole):  # All these are sent, but importable code only by its name.
        if isinstance(part, CODE) and is_importable(part):
            search.follow(list(parts_of(part, _inside)))
        elif isinstance(part, FunctionType):
            search.read(part, is_sent=True)
        elif isinstance(part, str):  # It may be meant for `getattr`.
            search.names[_EVERYWHERE].add(part)
        else:
            search.follow([part])
    return list(search.members())


class _Search:
    """Collects modules, classes and names. Any name may be an attribute of any of these places."""

    def __init__(self) -> None:
        self._unused: dict[type | ModuleType, dict[str, object]] = {}
        """The members of each place that no code has named yet."""
        self.names: defaultdict[object, set[str]] = defaultdict(set)
        """By their scope, or by the module whose globals they may be."""
        self._held: set[object] = set()
        """Places that code has as a value, so that it can ask for their attributes."""
        self._read: set[FunctionType] = set()

    def members(self) -> Iterator[Member]:
        """Follow named members until they name no others. Each is taken once."""
        while named := [(place, name) for place in self._unused for name in self._named(place)]:
            for place, name in named:
                value = self._unused[place].pop(name)
                if isinstance(value, ModuleType) and value.__name__.endswith(f".{name}"):
                    self.follow([value])  # A package has this member only after its import.
                    self.names[value] |= self.names[place]
                elif _is_compared(place, name, value):
                    self.follow(parts := _parts(place, value))
                    owner = place if isinstance(place, type) else place.__name__
                    yield Member(owner, name, digest_of(parts))

    def _named(self, place: type | ModuleType) -> list[str]:
        scope, unused = _scope(place), self._unused[place]
        if isinstance(place, type) and scope == _EVERYWHERE:
            return list(unused)
        scopes: list[object] = [place, _EVERYWHERE] if place in self._held else [place]
        scopes += [scope] if isinstance(place, type) else []
        return sorted({name for each in scopes for name in unused.keys() & self.names[each]})

    def follow(self, parts: Sequence[object]) -> None:
        """Note the functions, classes and modules among these parts."""
        for part in parts:
            if isinstance(part, FunctionType):
                self.read(part)
            elif isinstance(part, ModuleType):
                self._held.add(part)
                self._add(part)
            elif isinstance(part, type) and part not in self._held:
                self._held.update(part.__mro__)
                for base in filter(is_importable, part.__mro__):
                    self._add(base)
                    self.names[base] |= {name for name in vars(base) if name.startswith("__")}

    def read(self, function: FunctionType, *, is_sent: bool = False) -> None:
        """Note the names in a function. One that `is_sent` takes its globals along."""
        if function in self._read:
            return
        home = sys.modules.get(function.__globals__.get("__name__", ""))
        scope = _EVERYWHERE if home is None else _scope(home)
        codes, space = list(_codes(function.__code__)), function.__globals__
        names = {name for code in codes for name in code.co_names}
        self.names[scope] |= names
        if scope != _EVERYWHERE:
            for used in () if scope in sys.stdlib_module_names else map(space.get, names):
                if isinstance(used, ModuleType):
                    self.names[used] |= names
            names = set(globals_in(function.__code__))  # Slower, but libraries have stray globals.
        elif not is_ours(space.get("__name__", "")):
            for code in codes:
                self.names[scope] |= {each for each in code.co_consts if isinstance(each, str)}
                self.follow(list(_imported(code, space.get("__package__"))))
        if home is not None and not is_sent:
            self._read.add(function)
            self.names[home] |= names
            self._add(home)

    def _add(self, place: type | ModuleType) -> None:
        if place in self._unused:
            return
        is_known = isinstance(place, type) or sys.modules.get(place.__name__) is place
        is_left_out = any(f"{_module(place)}.".startswith(f"{it}.") for it in _UNCOMPARED + MAIN)
        if is_known and not is_left_out:
            self._unused[place] = dict(vars(place))


def _module(place: type | ModuleType) -> str:
    return place.__module__ if isinstance(place, type) else place.__name__


def _scope(place: type | ModuleType) -> str:
    package = _module(place).partition(".")[0]
    return _EVERYWHERE if package in MAIN or is_ours(package) or own_module(place) else package


def _codes(code: CodeType) -> Iterator[CodeType]:
    yield code
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            yield from _codes(inner)


def _imported(code: CodeType, package: str | None) -> Iterator[object]:
    """The loaded modules that a function imports by itself."""
    steps = [each for each in dis.get_instructions(code) if each.opname != "EXTENDED_ARG"]
    for level, step in zip(steps, steps[2:], strict=False):
        if step.opname == "IMPORT_NAME":
            with contextlib.suppress(ImportError):
                name = resolve_name("." * level.argval + step.argval, package)
                yield from map(sys.modules.get, (name, name.partition(".")[0]))


def _is_compared(place: type | ModuleType, name: str, value: object) -> bool:
    """Python's own notes and the caches of libraries are no settings."""
    if place is builtins:
        return name not in _OF_A_NOTEBOOK and not name.startswith("__")
    if isinstance(value, CODE):
        return not name.startswith("__annotate")
    if name.startswith("__") or name == "_value2member_map_":
        return False
    if type(value) in PLAIN or (scope := _scope(place)) == _EVERYWHERE:
        return True
    is_private = name.startswith("_") and scope in sys.stdlib_module_names
    return not is_private and "cache" not in name.lower()


def _parts(place: type | ModuleType, value: object) -> list[object]:
    if (
        isinstance(value, dict | tuple)
        and {*map(type, value)} == {str}
        and _scope(place) in _UNORDERED
    ):
        value = sorted(value.items() if isinstance(value, dict) else value)
    return list(parts_of(None if isinstance(value, _OF_A_PROCESS) else value, _inside))


def _inside(part: object) -> Sequence[object]:
    """A function is compared without its globals, which are members themselves."""
    if isinstance(part, FunctionType):
        code = part.__code__  # Only the reader's files are edited while a program runs.
        which = code if own_module(part) else (code.co_qualname, code.co_firstlineno)
        return which, part.__defaults__, part.__kwdefaults__, part.__closure__
    if isinstance(part, CACHED):
        return [part.__wrapped__]
    if isinstance(part, _OF_A_PROCESS) or str(type(part).__module__).startswith(NUMPY):
        return [type(part)]
    return inside(part)
