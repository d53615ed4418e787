"""Whether a worker has imported the same code and data as its parent has now.

A worker imports all modules anew, so it misses what a script or a cell has set in them. Running the
script again would not help a notebook, and Windows cannot fork. So the parent compares each member
of each module that a worker imports. If one differs in a module of the reader, the parent does the
runs itself. Libraries always differ a little: there it does so once a run looks such a member up.
"""

from __future__ import annotations

import contextlib
import io
import os
import sys
import threading
import warnings
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextvars import ContextVar
from functools import reduce
from importlib import import_module
from itertools import islice
from random import Random
from types import BuiltinFunctionType, FunctionType, ModuleType
from typing import NamedTuple, cast

from nonsuch.errors import LocalError
from nonsuch.study.code_hash import digest_of, is_our_module, user_module_of
from nonsuch.study.object_graph import CACHED, CODE, PARTS_MAX, PLAIN, children_of, parts_of
from nonsuch.study.seeding import NUMPY

LIBRARY_PARTS_MAX = 10**5
"""A larger member of a library counts as changed: it may hold all data of a notebook."""

_UNCOMPARED = (
    *("sys.", "importlib.", "logging.", "tempfile.", "threading.", "warnings.", "nonsuch.search."),
    *("copy.", "copyreg.", "pickle."),  # Libraries add to their tables when they are imported.
    *("nt.", "posix."),  # They hold the environment. `os` has their functions too.
    *("inspect.", "linecache.", "tokenize.", "traceback.", "typing.", "nonsuch.study.workers."),
    *("nonsuch.support.subprocesses.", "nonsuch.support.basics.once_log."),
)
"""Modules that hold the state of a process, or that only inspect code or hand out the runs."""

_NUMPY_CACHES = ("_max_vals", "_min_vals", "ARRAY_FUNCTIONS")
"""NumPy fills these tables as it is used, but their names do not say that they are caches."""

_REPL_NAMES = ("_", "display", "exit", "get_ipython", "help", "input", "open", "print", "quit")
"""The built-in names that a notebook or a console may set."""

type ModuleDigests = dict[str, dict[str, bytes | None]]
"""Digests by module, and by a path such as `Selfish.found`. None means: not compared."""


class Member(NamedTuple):
    """Data or code in a module or in one of its classes, and its digest in the parent."""

    module: str
    path: str
    digest: bytes | None

    def __str__(self) -> str:
        name = self.path if "." in self.path else f"{self.module}.{self.path}"
        advice = "reload the file if you have edited it, or pass processes=1"
        return f"{name} is not as in its file: {advice}"


def state_of(modules: Iterable[str]) -> ModuleDigests:
    """The state of those of these modules that this process has imported."""
    with warnings.catch_warnings(action="ignore"):  # Some objects warn if they are taken apart.
        return {name: dict(_member_digests(name)) for name in modules if name in sys.modules}


def changes_to(state: ModuleDigests, used: Collection[Member] = ()) -> Iterator[Member]:
    """What a worker must watch. Raises `LocalError` if that is the reader's, or was `used`."""
    if used:
        raise LocalError(min(map(str, used)))
    for module, ours in state_of(state).items():
        theirs, space = state[module], _vars_of(sys.modules[module])
        # pytest rewrites code.
        is_own = user_module_of(sys.modules[module]) and "@pytest_ar" not in space
        for path, digest in (theirs | ours).items():
            if digest is None or ours.get(path) == theirs.get(path):
                continue
            first = path.partition(".")[0]  # A reload keeps code that the file no longer has.
            is_old = first not in theirs and user_module_of(space.get(first)) == module
            if is_own and not is_old and module != "__main__":
                raise LocalError(str(Member(module, path, None)))
            yield Member(module, path, ours.get(path))


def watch(member: Member, note: Callable[[Member], object]) -> None:
    """In a worker: call `note` if any code asks for the member, in whatever way."""
    module, (*classes, name) = import_module(member.module), member.path.split(".")
    owner = reduce(lambda outer, name: _vars_of(outer).get(name), classes, cast("object", module))
    is_there, value = name in _vars_of(owner), _vars_of(owner).get(name)

    class Key(str):  # Each lookup in a dict compares the name with the key.
        __slots__, __hash__ = (), str.__hash__

        def __eq__(self, other: object) -> bool:
            note(member)
            return is_there and name == other

    class Attribute:  # A class accepts no such key. This is removed at its first use.
        def __get__(self, instance: object, kind: object) -> object:
            note(member)
            type.__setattr__(owner, name, value) if is_there else type.__delattr__(owner, name)
            return getattr(kind if instance is None else instance, name)

        __set__ = __get__  # The run does not count, so the value may be lost.

    if isinstance(owner, type):
        type.__setattr__(owner, name, Attribute())
    elif owner is module and (is_there or _hash_value(getattr(module, name, Key)) != member.digest):
        vars(module)[Key(name)] = vars(module).pop(name, None)  # `getattr` makes lazy members.


def _vars_of(owner: object) -> Mapping[str, object]:
    return getattr(owner, "__dict__", {})


def _member_digests(
    module: str, path: str = "", cls: object = None
) -> Iterator[tuple[str, bytes | None]]:
    home = sys.modules.get(module)
    title = str(getattr(home, "__name__", module)).replace("__mp_main__", "__main__")
    if title != module or f"{module}.".startswith(_UNCOMPARED):  # `os.path` is a second name.
        return
    is_own = bool(user_module_of(home)) or is_our_module(module)
    for name, value in [*_vars_of(cls if path else home).items()]:
        if not _is_member_compared(module, str(name), value, is_own=is_own):
            yield f"{path}{name}", None
        elif module == "__main__":  # A worker has nothing of it.
            yield name, b"%d" % os.getpid()
        elif module.startswith(("numpy.", "pandas.")) and type(value) in (dict, tuple):
            # They are filled from sets.
            yield path + name, b"".join(sorted(map(_hash_value, children_of(value))))
        else:
            yield path + name, _hash_value(value, PARTS_MAX - 1 if is_own else LIBRARY_PARTS_MAX)
            is_class = issubclass(type(value), type) and getattr(value, "__module__", "") == module
            if is_class and cast("type", value).__qualname__ == path + name:
                yield from _member_digests(module, f"{path}{name}.", value)


def _is_member_compared(module: str, name: str, value: object, *, is_own: bool) -> bool:
    """Python's own notes, submodules and the caches of libraries are no settings."""
    if module in ("builtins", "__main__") and (name in _REPL_NAMES or name.startswith("__")):
        return False
    if issubclass(type(value), CODE):
        return not name.startswith("__annotate")
    if name[:2] == name[-2:] == "__" or name == "_value2member_map_":
        return False
    if issubclass(type(value), ModuleType):
        return sys.modules.get(f"{module}.{name}") is not value
    package = module.partition(".")[0]
    is_private = name.startswith("_") and package in sys.stdlib_module_names
    is_cache = "cache" in name.lower() or (package == "numpy" and name in _NUMPY_CACHES)
    return is_own or type(value) in PLAIN or not (is_private or is_cache)


def _hash_value(value: object, parts_max: int = LIBRARY_PARTS_MAX) -> bytes:
    """A value that cannot be compared gets a digest that no other process has."""
    parts = parts_of(io.IOBase if issubclass(type(value), io.IOBase) else value, _compared_children)
    with contextlib.suppress(Exception):  # It calls the code of any object.
        digest = digest_of(islice(parts, parts_max))
        if not list(islice(parts, 1)):
            return digest
    return b"%d" % os.getpid()


def _compared_children(part: object) -> Sequence[object]:
    """A function is compared without its globals, which are members themselves."""
    if isinstance(part, FunctionType):
        code = part.__code__  # Only the reader's files are edited while a program runs.
        name = f"{part.__module__} {code.co_qualname}"
        which = (name, code) if user_module_of(part) else f"{name} {code.co_firstlineno}"
        values = part.__defaults__, part.__kwdefaults__, part.__closure__, vars(part)
        return (which, *values) if any(values) else (which,)
    if isinstance(part, BuiltinFunctionType):
        return part.__qualname__, part.__self__
    if isinstance(part, CACHED | threading.local | ContextVar):
        return [part.get(None) if isinstance(part, ContextVar) else vars(part)]
    is_generator = isinstance(part, Random) or str(type(part).__module__).startswith(NUMPY)
    always_differs = is_generator or isinstance(part, io.IOBase | type(os.environ))
    return [type(part)] if always_differs else children_of(part)
