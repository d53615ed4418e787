"""Finding an experiment: one of the built-in ones, or a class in a file of the reader."""

from __future__ import annotations

import difflib
import inspect
import logging
from collections.abc import Mapping
from importlib import import_module
from pathlib import Path

from nonsuch.errors import LocalError
from nonsuch.study.experiment import Experiment
from nonsuch.study.experiments import EXPERIMENTS
from nonsuch.study.strategies import Strategy
from nonsuch.study.values import check_name
from nonsuch.text.scripts import MODULE, load_script, place_of

_log = logging.getLogger(__name__)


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
    module = load_script((folder or Path()) / Path(file).expanduser())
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


def _warn_of_typos(strategy: type[Strategy]) -> None:
    """A method with a wrong name is never called, and the honest one takes its place."""
    for name in ("found", "heard"):
        close = difflib.get_close_matches(name, vars(strategy), 1, cutoff=0.75)
        if close and getattr(strategy, name) is getattr(Strategy, name):
            _log.warning("%s has no method %s: is %s meant?", strategy.__name__, name, close[0])


def _experiment(found: type) -> Experiment:
    if not issubclass(found, Experiment):
        from nonsuch.study.experiments.selfish import SelfishMining

        assert issubclass(found, Strategy)
        _warn_of_typos(found)
        return SelfishMining(strategy=found)
    try:
        return found()
    except Exception as error:
        told = f"cannot make {found.__name__} without arguments{place_of(error)}: {error!r}"
        raise LocalError(told) from error
