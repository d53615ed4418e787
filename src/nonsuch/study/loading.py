"""Finding an experiment or a strategy: a built-in one, or a class of the reader."""

from __future__ import annotations

import copy
import difflib
import inspect
import logging
import numbers
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from importlib import import_module
from itertools import chain, count, islice
from pathlib import Path

from nonsuch.errors import LocalError, shown
from nonsuch.study.experiment import Experiment, Parameter
from nonsuch.study.experiments import EXPERIMENTS
from nonsuch.study.optimal_strategy import best_policy
from nonsuch.study.parameter_values import VALUES_MAX, Given, check_name
from nonsuch.study.seeding import global_generator, global_generators, seeded
from nonsuch.study.strategies import Optimal, Strategy
from nonsuch.support.basics.plain_numbers import whole_number
from nonsuch.support.text.user_scripts import MODULE, line_suffix, load_script

RUN_BLOCKS_MIN, RUN_BLOCKS_MAX = 1_000, 1_000_000
"""In a shorter run, its beginning and its end change the result. A run keeps all its blocks in
memory."""

_log = logging.getLogger(__name__)


def built_in() -> Mapping[str, Experiment]:
    """All built-in experiments, by name."""
    return {name: _create_built_in(name) for name in EXPERIMENTS}


def find_experiment(name: str, folder: Path | None = None) -> Experiment:
    """The experiment with this name, or of `FILE.py:CLASS`, which is in `folder`.

    The class may be an experiment, or a strategy for an attacker in `selfish`.
    """
    if cls := _load_class(name, folder or Path(), "an experiment", Experiment, Strategy):
        return _experiment_from_class(cls)
    check_name(name, EXPERIMENTS, f"there is no experiment {name[:80]!r}")
    return _create_built_in(name)


def find_strategy(name: str, share: float, gamma: float) -> Callable[[], Strategy]:
    """What makes the strategy with this name, or of `FILE.py:CLASS`. `optimal` uses the numbers."""
    from nonsuch.study.experiments.selfish import STRATEGIES, STRATEGY

    if cls := _load_class(name, Path(), "a strategy", Strategy):
        _UserCode(cls.__name__, cls).check()
        return cls
    check_name(name, (*STRATEGY.choices, "FILE.py:CLASS"), f"there is no strategy {name[:80]!r}")
    if name in STRATEGIES:
        return STRATEGIES[name]
    best_policy(share, gamma)  # It takes time and may refuse the numbers, so before a miner runs.
    return partial(Optimal, gamma)


def _load_class(name: str, folder: Path, noun: str, *bases: type) -> type | None:
    """The class of `FILE.py:CLASS`, or the only one of `FILE.py`; None if `name` is not a file."""
    file, colon, class_name = name.rpartition(":") if ".py:" in name.lower() else (name, "", "")
    if not file.lower().endswith(".py"):
        return None
    module = load_script(folder / Path(file).expanduser())
    classes = {
        member.__name__: member
        for member in vars(module).values()
        if inspect.isclass(member) and member.__module__ == MODULE
        if issubclass(member, bases) and not inspect.isabstract(member)
    }
    if not colon and len(classes) == 1:
        class_name = next(iter(classes))
    if class_name not in classes:
        choice = ", ".join(f"{file}:{class_name}" for class_name in classes)
        kinds = " or ".join(base.__name__ for base in bases)
        raise LocalError(
            f"choose {noun}: {choice}" if choice else f"{file} has no class of {kinds}"
        )
    return classes[class_name]


def _create_built_in(name: str) -> Experiment:
    module, _, class_name = EXPERIMENTS[name].partition(":")
    experiment: object = getattr(import_module(module), class_name)()
    assert isinstance(experiment, Experiment)
    return experiment


def _warn_of_typos(strategy: type[Strategy]) -> None:
    """A method with a wrong name is never called, and the honest one takes its place."""
    for name in ("found", "heard"):
        close = difflib.get_close_matches(name, vars(strategy), 1, cutoff=0.75)
        if close and getattr(strategy, name) is getattr(Strategy, name):
            _log.warning("%s has no method %s: is %s meant?", strategy.__name__, name, close[0])


def _experiment_from_class(cls: type) -> Experiment:
    if not issubclass(cls, Experiment):
        from nonsuch.study.experiments.selfish import SelfishMining

        assert issubclass(cls, Strategy)
        _warn_of_typos(cls)
        return SelfishMining(strategy=cls)
    try:
        return cls()
    except Exception as error:
        problem = f"cannot make {cls.__name__} without arguments{line_suffix(error)}: {error!r}"
        raise LocalError(problem) from error


# What `run` takes.


def experiment_of(chosen: Experiment | type[Experiment | Strategy] | str) -> Experiment:
    """The experiment that a name or a class stands for."""
    if isinstance(chosen, str):
        return find_experiment(chosen)
    if isinstance(chosen, type) and issubclass(chosen, Experiment | Strategy):
        return _experiment_from_class(chosen)
    if isinstance(chosen, Strategy):
        name = _display_name(chosen)
        raise LocalError(f'an attack is no experiment: write run("selfish", strategy={name})')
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


def with_user_code(
    experiment: Experiment, values: Mapping[str, object]
) -> tuple[Experiment, dict[str, Given]]:
    """The values with names for the classes and objects among them, and an experiment for them."""
    settings = {name: Given(value, name) for name, value in values.items()}
    for parameter in experiment.parameters:
        value = values.get(parameter.name, "")
        if isinstance(parameter.usual[0], str) and not isinstance(value, str | Mapping):
            named = _name_user_code(parameter, value)
            settings[parameter.name] = Given(named, parameter.name)
            if makers := {str(code): code for code in named if isinstance(code, _UserCode)}:
                with seeded(0):  # It makes objects to check them, and these may draw numbers.
                    experiment = _with_user_choices(experiment, parameter, makers)
    return experiment, settings


@dataclass(frozen=True)
class _UserCode:
    """A class, a function or an object of the reader. Each call gives a new object."""

    name: str
    source: object

    def __str__(self) -> str:
        return self.name

    def __call__(self) -> object:
        if callable(self.source) and not _is_strategy_or_rule(self.source):
            return self.source()
        shared = {key: global_generator(name) for key, name in global_generators().items()}
        return copy.deepcopy(self.source, shared)

    def check(self) -> None:
        """Raise `LocalError` if no object can be made."""
        try:
            instance = self()
        except Exception as error:
            if _is_strategy_or_rule(self.source):
                problem = f"cannot copy {self} for each run: {error}; give its class or a function"
                raise LocalError(f"{problem} that makes it") from error
            raise LocalError(f"cannot make {self} without arguments: {error!r}") from error
        if isinstance(instance, Strategy):
            _warn_of_typos(type(instance))


def _is_strategy_or_rule(value: object) -> bool:
    """Whether it is a strategy or a rule, and not the class of one."""
    return isinstance(value, Strategy) or hasattr(type(value), "next_target")


def _name_user_code(parameter: Parameter, value: object) -> list[object]:
    """The values of a parameter, with a name of its own for each piece of code."""
    named = list(islice(value, VALUES_MAX + 1)) if isinstance(value, Iterable) else [value]
    taken = {*parameter.choices, *(word for word in named if isinstance(word, str))}
    for index, item in enumerate(named):
        if callable(item) or _is_strategy_or_rule(item):
            first = _display_name(item)
            names = chain([first], (f"{first} {n}" for n in count(2)))
            taken.add(name := next(name for name in names if name not in taken))
            named[index] = _UserCode(name, item)
    return named


def _display_name(source: object) -> str:
    """`Patient` for a class. An object also has its numbers and words: `Patient(lead=3)`."""
    if isinstance(source, partial):
        arguments, source = source.keywords, source.func
    elif hasattr(source, "__name__"):
        arguments = {}
    else:
        usual = inspect.signature(type(source).__init__).parameters
        pairs = [(name, getattr(source, name, None)) for name in usual]
        arguments = {key: arg for key, arg in pairs if _is_shown_in_name(arg, usual[key].default)}
    listed = ", ".join(f"{name}={arg}" for name, arg in arguments.items() if _is_shown_in_name(arg))
    return getattr(source, "__name__", type(source).__name__) + f"({listed})" * bool(listed)


def _is_shown_in_name(argument: object, default: object = None) -> bool:
    return isinstance(argument, numbers.Real | str) and argument != default


def _with_user_choices(
    experiment: Experiment, parameter: Parameter, makers: dict[str, _UserCode]
) -> Experiment:
    for maker in makers.values():
        maker.check()
    experiment = copy.copy(experiment)
    experiment.accept(parameter.name, makers)
    new = parameter._replace(choices=parameter.choices and (*parameter.choices, *makers))
    experiment.parameters = tuple(new if old is parameter else old for old in experiment.parameters)
    return experiment
