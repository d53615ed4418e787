"""Which code plays an experiment: its hash, and whether a worker has imported the same.

A version stays the same while its code changes, and says nothing of the reader's own files. So
tables name the hash, and kept runs of other code are not used. Code in a notebook has no file:
there the hash covers its instructions, and the functions and values that it uses at this moment.
"""

from __future__ import annotations

import hashlib
import pickle
import site
import sys
import sysconfig
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from types import CodeType, FunctionType, ModuleType, SimpleNamespace
from typing import NamedTuple

from nonsuch.basics.parts import CODE, PLAIN, is_importable, parts_of
from nonsuch.study.experiment import Experiment
from nonsuch.study.strategies import DoubleSpend, Optimal, Selfish, Strategy, Stubborn
from nonsuch.text.scripts import MAIN
from nonsuch.version import __version__

PACKAGE = Path(__file__).parents[1]

DIGITS = 12
"""Hex digits, as Git shows them in large projects."""

_DATA = (*PLAIN, tuple, list, dict, set, frozenset, SimpleNamespace)


def code_hash(experiment: Experiment | None = None) -> str:
    """A hash of this package, and of the reader's code that the experiment uses.

    That is each file with a class or a function of it, all imported files of the same folder and of
    the packages in it, and the code that has no such file.
    """
    parts = list(parts_of(experiment))
    code = [each for each in parts if isinstance(each, CODE)]
    digest = hashlib.sha256(_package_digests() + _digests(_own_files(parts).values()))
    if not all(map(is_importable, code)):
        digest.update(_digest_of(parts))
    return digest.hexdigest()[:DIGITS]


def _digest_of(parts: Iterable[object]) -> bytes:
    digest = hashlib.sha256()
    for part in parts:
        digest.update(pickle.dumps(part if type(part) in PLAIN else type(part).__name__, 5))
    return digest.digest()


class Member(NamedTuple):
    """Data or a function's code in an importable class, or in a module of this name."""

    owner: type | str
    name: str
    value: object
    """Workers get only its digest."""

    @property
    def differs(self) -> bool:
        """In a worker: whether the parent has set it, or has imported its file before an edit."""
        owner = sys.modules.get(self.owner) if isinstance(self.owner, str) else self.owner
        if owner is None:
            return False
        return _digest_of(parts_of(_compared(vars(owner).get(self.name)))) != self.value


def members_of(whole: object) -> list[Member]:
    """The members that an object uses in the reader's files, and in experiments and attacks."""
    parts = list(parts_of([whole, DoubleSpend, Optimal, Selfish, Stubborn]))  # Words name these.
    bases = {base for part in parts if isinstance(part, type) for base in part.__mro__}
    classes = [it for it in bases if is_importable(it) and (_plays(it) or _own_module(it))]
    modules = [sys.modules[name] for name in _own_files([*parts, *classes]) if name not in MAIN]
    found = [member for each in classes for member in _members(each, each)]
    unused = [member for each in modules for member in _members(each, each.__name__)]
    code = [*parts, *parts_of([member.value for member in found])]
    while used := {name for each in code if isinstance(each, CodeType) for name in each.co_names}:
        more = [member for member in unused if member.name in used]
        unused = [member for member in unused if member.name not in used]
        found, code = found + more, list(parts_of([member.value for member in more]))
    return [each._replace(value=_digest_of(parts_of(each.value))) for each in found]


def _members(place: type | ModuleType, owner: type | str) -> list[Member]:
    named = vars(place).items()
    return [Member(owner, name, _compared(it)) for name, it in named if _is_compared(name, it)]


def _is_compared(name: str, value: object) -> bool:
    """Other objects, such as a stream or a random generator, differ in each process anyway."""
    if isinstance(value, FunctionType):
        return not _is_ours(str(value.__module__))
    is_array = hasattr(type(value), "__array__")
    is_data = isinstance(value, _DATA) or is_array or bool(_own_module(type(value)))
    return is_data and not name.startswith("__")


def _compared(value: object) -> object:
    return value.__code__ if isinstance(value, FunctionType) else value


def program_text(code: str) -> str:
    """The program, as a table or a plot names it: `Nonsuch 0.1.0, code 3fa9c1d2e4b5`."""
    return f"Nonsuch {__version__}, code {code}"


@cache
def _package_digests() -> bytes:
    """Those of the files that this process has loaded, even if an update replaces them later."""
    return _digests(PACKAGE.rglob("*.py"))


def _own_files(parts: Iterable[object]) -> dict[str, Path]:
    names = {name for part in parts if (name := _own_module(part))}
    if not names:  # Asking a lazy module for its file would import it.
        return {}
    files = dict(_files_outside_package())
    folders = {files[name].parent for name in names & files.keys()}
    return {
        name: file
        for name, file in files.items()
        if any(_belongs(name, file, folder) for folder in folders) and file.is_file()
    }


def _own_module(part: object) -> str:
    """The reader's module that a part is or comes from. A library such as NumPy is not one."""
    if not isinstance(part, (ModuleType, *CODE)):
        return ""
    name = part.__name__ if isinstance(part, ModuleType) else part.__module__
    if _is_ours(str(name)) or not (file := getattr(sys.modules.get(name), "__file__", None)):
        return ""
    is_library = any(map(Path(file).is_relative_to, _libraries()))
    return "" if is_library and not _plays(part) else name


def _plays(part: object) -> bool:
    return isinstance(part, type) and issubclass(part, Experiment | Strategy)


@cache
def _libraries() -> list[str]:
    folders = sysconfig.get_path("stdlib"), site.getusersitepackages(), *site.getsitepackages()
    return list(filter(None, folders))  # A browser's tab has no folder of the user.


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
    contents = (file.read_bytes() for file in sorted(set(files), key=lambda file: file.parts))
    return b"".join(hashlib.sha256(each.replace(b"\r\n", b"\n")).digest() for each in contents)
