"""A hash of the code that plays an experiment.

A version stays the same while its code changes, and says nothing of the reader's own files. So
tables name this hash, and kept runs of other code are not used. Code in a notebook has no file:
there the hash covers its instructions, and the functions and values that it uses at this moment.
"""

from __future__ import annotations

import copyreg
import dis
import hashlib
import pickle
import site
import sys
import sysconfig
from collections.abc import Iterable, Iterator, Sequence
from functools import _lru_cache_wrapper, cache, cached_property, reduce
from pathlib import Path
from types import CellType, CodeType, FunctionType, MappingProxyType, MethodType, ModuleType

from nonsuch.study.experiment import Experiment
from nonsuch.study.strategies import Strategy
from nonsuch.version import __version__

PACKAGE = Path(__file__).parents[1]

DIGITS = 12
"""Hex digits, as Git shows them in large projects."""

CACHED = _lru_cache_wrapper
"""The type of a function with `functools.cache`."""

_CODE = (type, FunctionType, CACHED)
_PLAIN = frozenset((type(None), bool, int, float, complex, str, bytes))
_LOADS = ("LOAD_GLOBAL", "LOAD_NAME")
_NO_CODE = ("__doc__", "__firstlineno__", "__slotnames__")
"""Members of a class that do not change what it does. `copy` adds the last one."""


def code_hash(experiment: Experiment | None = None) -> str:
    """A hash of this package, and of the reader's code that the experiment uses.

    That is each file with a class or a function of it, all imported files of the same folder and of
    the packages in it, and the code that has no such file.
    """
    parts = list(parts_of(experiment))
    code = [each for each in parts if isinstance(each, _CODE)]
    digest = hashlib.sha256(_package_digests() + _digests(_own_files(parts)))
    if not all(map(is_importable, code)):
        for part in parts:
            digest.update(pickle.dumps(part if type(part) in _PLAIN else type(part).__name__, 5))
    return digest.hexdigest()[:DIGITS]


def is_importable(code: object) -> bool:
    """Whether another process finds this class or function by its name."""
    module, name = getattr(code, "__module__", ""), getattr(code, "__qualname__", "")
    home: object = None if module == "__main__" else sys.modules.get(module)
    return reduce(lambda found, each: getattr(found, each, None), name.split("."), home) is code


def parts_of(whole: object) -> Iterator[object]:
    """An object and all that it uses, in a fixed order. Importable code has only its name."""
    todo = [whole]
    seen: dict[int, tuple[int, object]] = {}  # It keeps them alive, so their ids stay unique.
    while todo:
        part = todo.pop()
        if id(part) in seen:
            yield seen[id(part)][0]
            continue
        yield part
        if type(part) not in _PLAIN:
            if type(part) is not tuple:  # Python shares equal tuples, but not always.
                seen[id(part)] = len(seen), part
            inner = _inside(part)
            todo += (*inner, len(inner))


def _inside(part: object) -> Sequence[object]:
    """What is directly in an object. File names and line numbers change with each run of a cell."""
    if isinstance(part, _CODE):
        name = f"{part.__module__}.{getattr(part, '__qualname__', '')}"
        return [name] if is_importable(part) else [name, *_inside_code(part)]
    if isinstance(part, CodeType):
        return part.co_code, part.co_consts, part.co_names, part.co_varnames, part.co_exceptiontable
    if isinstance(part, ModuleType):
        return [part.__name__]
    try:
        return _state(part)
    except Exception:  # noqa: BLE001 (a lock or a file has no state that could be copied)
        return ()


def _inside_code(code: object) -> Sequence[object]:
    if isinstance(code, type):
        return code.__bases__, {name: it for name, it in vars(code).items() if name not in _NO_CODE}
    if isinstance(code, FunctionType):
        names = code.__globals__
        used = {name: names[name] for name in _names_in(code.__code__) if name in names}
        defaults = code.__defaults__, code.__kwdefaults__
        return code.__code__, defaults, code.__closure__, vars(code), used
    return [vars(code)["__wrapped__"]]


def _names_in(code: CodeType) -> Iterator[str]:
    """The global names that a function uses, also in the functions in it."""
    yield from (each.argval for each in dis.get_instructions(code) if each.opname in _LOADS)
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            yield from _names_in(inner)


def _state(part: object) -> Sequence[object]:
    match part:
        case list() | tuple() if type(part) in (list, tuple):
            return part
        case set() | frozenset():
            return sorted(part, key=repr)
        case dict() | MappingProxyType() if type(part) in (dict, MappingProxyType):
            return list(part.items())
        case CellType():
            return [part.cell_contents]
        case staticmethod() | classmethod() | MethodType():
            return part.__func__, getattr(part, "__self__", None)
        case property():
            return part.fget, part.fset
        case cached_property():
            return [part.func]
        case _:  # As pickle takes it apart.
            reduced = copyreg.dispatch_table.get(type(part), lambda it: it.__reduce_ex__(4))(part)
            return [list(each) if isinstance(each, Iterator) else each for each in reduced]


def program_text(code: str) -> str:
    """The program, as a table or a plot names it: `Nonsuch 0.1.0, code 3fa9c1d2e4b5`."""
    return f"Nonsuch {__version__}, code {code}"


@cache
def _package_digests() -> bytes:
    """Those of the files that this process has loaded, even if an update replaces them later."""
    return _digests(PACKAGE.rglob("*.py"))


def _own_files(parts: Iterable[object]) -> set[Path]:
    names = {name for part in parts if (name := _own_module(part))}
    if not names:  # Asking a lazy module for its file would import it.
        return set()
    files = dict(_files_outside_package())
    folders = {files[name].parent for name in names & files.keys()}
    return {
        file
        for name, file in files.items()
        if any(_belongs(name, file, folder) for folder in folders) and file.is_file()
    }


def _own_module(part: object) -> str:
    """The reader's module that a part is or comes from. A library such as NumPy is not one."""
    if not isinstance(part, (ModuleType, *_CODE)):
        return ""
    name = part.__name__ if isinstance(part, ModuleType) else part.__module__
    if name not in sys.modules or _is_ours(name):
        return ""
    if isinstance(part, type) and issubclass(part, Experiment | Strategy):
        return name
    file = Path(getattr(sys.modules[name], "__file__", None) or "")
    return "" if any(map(file.is_relative_to, _libraries())) else name


@cache
def _libraries() -> list[str]:
    return [sysconfig.get_path("stdlib"), site.getusersitepackages(), *site.getsitepackages()]


def _is_ours(module: str) -> bool:
    return module.partition(".")[0] == PACKAGE.name


def _files_outside_package() -> Iterator[tuple[str, Path]]:
    for name, module in sys.modules.copy().items():
        place = getattr(module, "__file__", None)
        if isinstance(place, str) and not _is_ours(name):
            yield name, Path(place)


def _belongs(name: str, file: Path, folder: Path) -> bool:
    """Whether a module is in the folder or its packages, and not in an environment there."""
    depth = name.count(".") + (file.stem == "__init__")
    return folder in file.parents[: depth + 1]


def _digests(files: Iterable[Path]) -> bytes:
    """The same on every system: Windows sorts paths in another way, and Git may write CRLF."""
    contents = (file.read_bytes() for file in sorted(files, key=lambda file: file.parts))
    return b"".join(hashlib.sha256(each.replace(b"\r\n", b"\n")).digest() for each in contents)
