"""Finding an experiment: one of the built-in ones, or one with classes of the reader."""

from __future__ import annotations

import copy
import difflib
import inspect
import itertools
import logging
import numbers
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from importlib import import_module
from pathlib import Path

from nonsuch.errors import LocalError, shown, whole_number
from nonsuch.study.experiment import Experiment, Parameter
from nonsuch.study.experiments import EXPERIMENTS
from nonsuch.study.parameter_values import VALUES_MAX, Given, check_name
from nonsuch.study.seeding import global_generator, global_generators, seeded
from nonsuch.study.strategies import Strategy
from nonsuch.text.user_scripts import MODULE, load_script, place_of

RUN_BLOCKS_MIN, RUN_BLOCKS_MAX = 1_000, 1_000_000
"""In a shorter run, its beginning and its end change the result. A run keeps all its blocks in
memory."""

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


# What `run` takes.


def experiment_of(chosen: Experiment | type[Experiment | Strategy] | str) -> Experiment:
    """The experiment that a name or a class stands for."""
    if isinstance(chosen, str):
        return find(chosen)
    if isinstance(chosen, type) and issubclass(chosen, Experiment | Strategy):
        return _experiment(chosen)
    if isinstance(chosen, Strategy):
        raise LocalError(
            f'an attack is no experiment: write run("selfish", strategy={_name_of(chosen)})'
        )
    if not isinstance(chosen, Experiment):
        raise LocalError(
            f"{chosen!r:.60} is no experiment: give a name such as 'selfish', or base your class on"
            " study.Experiment or study.Strategy"
        )
    return chosen


def with_blocks(experiment: Experiment, blocks: object) -> Experiment:
    """A copy of the experiment whose runs have this number of blocks."""
    from nonsuch.study.experiments.played import Played

    if not isinstance(experiment, Played):
        raise LocalError(f"the runs of {experiment.name} have no length to choose: omit blocks")
    experiment = copy.copy(experiment)
    experiment.blocks = whole_number(blocks, "blocks")
    if not RUN_BLOCKS_MIN <= experiment.blocks <= RUN_BLOCKS_MAX:
        raise LocalError(
            f"blocks must lie between {RUN_BLOCKS_MIN:,} and {RUN_BLOCKS_MAX:,},"
            f" not {shown(experiment.blocks)}"
        )
    return experiment


def with_own(
    experiment: Experiment, values: Mapping[str, object]
) -> tuple[Experiment, dict[str, Given]]:
    """The values with names for the classes and objects among them, and an experiment for them."""
    given = {name: Given(each, name) for name, each in values.items()}
    for parameter in experiment.parameters:
        value = values.get(parameter.name, "")
        if isinstance(parameter.usual[0], str) and not isinstance(value, str | Mapping):
            named = _named(parameter, value)
            given[parameter.name] = Given(named, parameter.name)
            if makers := {str(each): each for each in named if isinstance(each, _Own)}:
                with seeded(0):  # It makes objects to check them, and these may draw numbers.
                    experiment = _accepting(experiment, parameter, makers)
    return experiment, given


@dataclass(frozen=True)
class _Own:
    """A class, a function or an object of the reader. Each call gives a new object."""

    name: str
    source: object

    def __str__(self) -> str:
        return self.name

    def __call__(self) -> object:
        if callable(self.source) and not _is_player(self.source):
            return self.source()
        shared = {key: global_generator(name) for key, name in global_generators().items()}
        return copy.deepcopy(self.source, shared)

    def check(self) -> None:
        """Raise `LocalError` if no object can be made."""
        try:
            made = self()
        except Exception as error:
            if _is_player(self.source):
                told = f"cannot copy {self} for each run: {error}; give its class or a function"
                raise LocalError(f"{told} that makes it") from error
            raise LocalError(f"cannot make {self} without arguments: {error!r}") from error
        if isinstance(made, Strategy):
            _warn_of_typos(type(made))


def _is_player(value: object) -> bool:
    """Whether it is a strategy or a rule, and not the class of one."""
    return isinstance(value, Strategy) or hasattr(type(value), "next_target")


def _named(parameter: Parameter, value: object) -> list[object]:
    """The values of a parameter, with a name of its own for each piece of code."""
    named = (
        list(itertools.islice(value, VALUES_MAX + 1)) if isinstance(value, Iterable) else [value]
    )
    taken = {*parameter.choices, *(each for each in named if isinstance(each, str))}
    for index, each in enumerate(named):
        if callable(each) or _is_player(each):
            first = _name_of(each)
            names = itertools.chain([first], (f"{first} {n}" for n in itertools.count(2)))
            taken.add(name := next(name for name in names if name not in taken))
            named[index] = _Own(name, each)
    return named


def _name_of(source: object) -> str:
    """`Patient` for a class. An object also has its numbers and words: `Patient(lead=3)`."""
    if isinstance(source, partial):
        arguments, source = source.keywords, source.func
    elif hasattr(source, "__name__"):
        arguments = {}
    else:
        usual = inspect.signature(type(source).__init__).parameters
        found = {name: getattr(source, name, None) for name in usual}
        arguments = {name: it for name, it in found.items() if _is_told(it, usual[name].default)}
    told = ", ".join(f"{name}={it}" for name, it in arguments.items() if _is_told(it))
    return getattr(source, "__name__", type(source).__name__) + f"({told})" * bool(told)


def _is_told(argument: object, default: object = None) -> bool:
    return isinstance(argument, numbers.Real | str) and argument != default


def _accepting(experiment: Experiment, parameter: Parameter, makers: dict[str, _Own]) -> Experiment:
    """A copy of the experiment whose parameter also has these values."""
    for own in makers.values():
        own.check()
    experiment = copy.copy(experiment)
    experiment.accept(parameter.name, makers)
    more = parameter._replace(choices=parameter.choices and (*parameter.choices, *makers))
    experiment.parameters = tuple(more if it is parameter else it for it in experiment.parameters)
    return experiment
