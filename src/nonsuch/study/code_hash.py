"""The hash of the code that simulates an experiment.

A version stays the same while its code changes, and says nothing of the reader's own files. So
tables name the hash, and kept runs of other code are not used. Code in a notebook has no file:
there the hash covers its instructions, and the functions and values that it uses at this moment.
"""

from __future__ import annotations

import hashlib
import pickle
import sys
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from types import ModuleType

from nonsuch.study.experiment import Experiment
from nonsuch.study.object_graph import CODE, PLAIN, children_of, is_importable, parts_of
from nonsuch.study.seeding import global_generators
from nonsuch.study.strategies import Strategy
from nonsuch.version import __version__

PACKAGE = Path(__file__).parents[1]

DIGITS = 12
"""Hex digits, as Git shows them in large projects."""


def code_hash(experiment: Experiment | None = None) -> str:
    """A hash of this package, and of the reader's code that the experiment uses.

    That is each file with a class or a function of it, all imported files of the same folder and of
    the packages in it, and the code that has no such file.
    """
    seeded = global_generators()  # Their present state has no effect on a run.
    parts = list(parts_of(experiment, lambda part: () if id(part) in seeded else children_of(part)))
    code = [part for part in parts if isinstance(part, CODE)]
    digest = hashlib.sha256(_package_digests() + _file_digests(_user_files(parts).values()))
    if not all(map(is_importable, code)):
        digest.update(digest_of(parts))
    return digest.hexdigest()[:DIGITS]


def digest_of(parts: Iterable[object]) -> bytes:
    """A hash of what `parts_of` has found."""
    digest = hashlib.sha256()
    for part in parts:
        digest.update(pickle.dumps(part if type(part) in PLAIN else type(part).__name__, 5))
    return digest.digest()


def program_text(code: str) -> str:
    """The program, as a table or a plot names it: `Nonsuch 0.1.0, code 3fa9c1d2e4b5`."""
    return f"Nonsuch {__version__}, code {code}"


@cache
def _package_digests() -> bytes:
    """Those of the files that this process has loaded, even if an update replaces them later."""
    return _file_digests(PACKAGE.rglob("*.py"))


def _user_files(parts: Iterable[object]) -> dict[str, Path]:
    names = {name for part in parts if (name := user_module_of(part))}
    if not names:  # Asking a lazy module for its file would import it.
        return {}
    files = dict(_files_outside_package())
    folders = {files[name].parent for name in names & files.keys()}
    return {
        name: file
        for name, file in files.items()
        if any(_is_module_in_folder(name, file, folder) for folder in folders) and file.is_file()
    }


def user_module_of(part: object) -> str:
    """The reader's module that a part is or comes from. A library such as NumPy is not one."""
    if not isinstance(part, (ModuleType, *CODE)):
        return ""
    name = part.__name__ if isinstance(part, ModuleType) else part.__module__
    if is_our_module(str(name)) or not (file := getattr(sys.modules.get(name), "__file__", None)):
        return ""
    return "" if _is_library_file(file) and not _is_experiment_or_strategy(part) else name


def _is_experiment_or_strategy(part: object) -> bool:
    return isinstance(part, type) and issubclass(part, Experiment | Strategy)


@cache
def _is_library_file(file: str) -> bool:
    """Whether a file is installed, or in the standard library. Windows has a part in DLLs."""
    is_installed = {"site-packages", "dist-packages", "lib-dynload", "DLLs"} & {*Path(file).parts}
    return bool(is_installed) or Path(file).is_relative_to(Path(pickle.__file__).parent)


def is_our_module(module: str) -> bool:
    """Whether a module is in this package."""
    return module.partition(".")[0] == PACKAGE.name


def _files_outside_package() -> Iterator[tuple[str, Path]]:
    for name, module in sys.modules.copy().items():
        file = getattr(module, "__file__", None)
        if isinstance(file, str) and not is_our_module(name):
            yield name, Path(file)


def _is_module_in_folder(name: str, file: Path, folder: Path) -> bool:
    """Whether a module is in the folder or its packages, and not in an environment there."""
    depth = name.count(".") + (file.stem == "__init__")
    return folder in file.parents[: depth + 1]


def _file_digests(files: Iterable[Path]) -> bytes:
    """The same on every system: Windows sorts paths in another way, and Git may write CRLF."""
    contents = (file.read_bytes() for file in sorted(set(files), key=lambda file: file.parts))
    return b"".join(hashlib.sha256(data.replace(b"\r\n", b"\n")).digest() for data in contents)
