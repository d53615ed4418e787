"""Finding an experiment: one of the built-in ones, or a class in a file of the reader."""

from __future__ import annotations

import importlib.util
import inspect
import sys
import traceback
from collections.abc import Mapping
from importlib import import_module
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import ModuleType

from nonsuch.errors import LocalError
from nonsuch.study.experiment import Experiment
from nonsuch.study.experiments import EXPERIMENTS
from nonsuch.study.strategies import Strategy
from nonsuch.study.values import check_name

MODULE = "__study__"
"""The name of the module that a reader's file becomes, in this process and in its workers."""


def built_in() -> Mapping[str, Experiment]:
    """All built-in experiments, by name."""
    return {name: _made(name) for name in EXPERIMENTS}


def find(name: str, folder: Path | None = None) -> Experiment:
    """The experiment with this name, or of `FILE.py:CLASS`, which is in `folder`.

    The class may be an experiment, or a strategy for an attacker in `selfish`.
    """
    file, colon, chosen = name.rpartition(":") if ".py:" in name.lower() else (name, "", "")
    if not file.lower().endswith(".py"):
        check_name(name, EXPERIMENTS, f"there is no experiment {name[:80]!r}")
        return _made(name)
    module = _loaded((folder or Path()) / Path(file).expanduser())
    classes = {
        each.__name__: each
        for each in vars(module).values()
        if inspect.isclass(each) and each.__module__ == MODULE and _is_usable(each)
    }
    if not colon and len(classes) == 1:
        chosen = next(iter(classes))
    if chosen not in classes:
        choice = ", ".join(f"{file}:{each}" for each in classes)
        raise LocalError(
            f"choose an experiment: {choice}"
            if choice
            else f"{file} has no class of Experiment or Strategy"
        )
    return _experiment(classes[chosen])


def _made(name: str) -> Experiment:
    module, _, chosen = EXPERIMENTS[name].partition(":")
    found: object = getattr(import_module(module), chosen)()
    assert isinstance(found, Experiment)
    return found


def _is_usable(found: type) -> bool:
    return issubclass(found, Experiment | Strategy) and not inspect.isabstract(found)


def _experiment(found: type) -> Experiment:
    if not issubclass(found, Experiment):
        from nonsuch.study.experiments.selfish import SelfishMining

        assert issubclass(found, Strategy)
        return SelfishMining(strategy=found)
    try:
        return found()
    except Exception as error:
        place = _place(error, loaded_file())
        told = f"cannot make {found.__name__} without arguments{place}: {error!r}"
        raise LocalError(told) from error


def _loaded(path: Path) -> ModuleType:
    """`load_file` for this process. Workers end if the file ends them: see `is_importing`."""
    try:
        return load_file(path)
    except SystemExit as error:
        raise LocalError(
            f"{path.name}{_place(error, path.absolute())} ends the program while it is loaded:"
            ' put that under `if __name__ == "__main__":`'
        ) from None


def load_file(path: Path) -> ModuleType:
    """Run a file of Python as a module. It may import other files of its folder."""
    path = path.absolute()
    loader = SourceFileLoader(MODULE, str(path))  # Python finds none by itself for FILE.PY.
    spec = importlib.util.spec_from_file_location(MODULE, path, loader=loader)
    if not path.is_file() or spec is None:
        raise LocalError(f"there is no file {path}")
    if str(path.parent) not in sys.path:
        sys.path.append(str(path.parent))
    module = sys.modules[MODULE] = importlib.util.module_from_spec(spec)
    try:
        loader.exec_module(module)
    except Exception as error:
        del sys.modules[MODULE]
        raise LocalError(f"cannot load {path.name}{_place(error, path)}: {error!r}") from error
    return module


def _place(error: BaseException, path: Path | None) -> str:
    """The line of the reader's file that an error is about, as ` (line 12)`."""
    if isinstance(error, SyntaxError):
        return f" (line {error.lineno})"
    frames = traceback.extract_tb(error.__traceback__)
    lines = [frame.lineno for frame in frames if frame.filename == str(path)]
    return f" (line {lines[-1]})" if lines else ""


def loaded_file() -> Path | None:
    """The file that `load_file` has loaded; None if it has loaded none."""
    module = sys.modules.get(MODULE)
    return None if module is None or module.__file__ is None else Path(module.__file__)
