"""A plain command line, read without Typer: to import it takes a quarter of a short command's time.

In a plain line, each option is known, stands alone in its word, comes once and has its value, and
no word is left over. Typer gets all other lines, so it writes all help and all errors of syntax.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from enum import Enum
from functools import partial
from types import FunctionType
from typing import get_args, get_type_hints

from nonsuch.cli import parameter_types
from nonsuch.cli.inputs import check_threads
from nonsuch.cli.options import Declared
from nonsuch.text.program_name import option_of

Parameters = Mapping[str, tuple[object, Declared]]
"""The type and the declaration of each parameter, by its name."""


class _Source(Enum):
    COMMANDLINE = 1


class _Context:
    def __init__(self, typed: Collection[str]) -> None:
        self._typed = typed

    def get_parameter_source(self, name: str) -> _Source | None:
        return _Source.COMMANDLINE if name in self._typed else None


def direct_call(command: FunctionType, words: Sequence[str]) -> Callable[[], object] | None:
    """The call that these words ask for; None unless they are plain. Raises `LocalError`.

    The command takes a `context`. Its other parameters are `Declared` without a `check`, have a
    default, and take at most one value.
    """
    hints = get_type_hints(command, include_extras=True)
    parameters = {name: marked for name, hint in hints.items() if (marked := get_args(hint))}
    if (typed := _parse_words(parameters, words)) is None:
        return None
    arguments = {}
    for name, value in typed.items():
        kind, declared = parameters[name]
        arguments[name] = parameter_types.parse_value(value, name, declared, kind)
    check_threads(arguments.get("threads"))
    return partial(command, _Context(typed), **arguments)


def _parse_words(parameters: Parameters, words: Sequence[str]) -> dict[str, str | bool] | None:
    """The texts of the parameters by name, in the order in which Typer reads them."""
    free = [name for name, (_, declared) in parameters.items() if declared.is_argument]
    names = {
        flag: name
        for name, (_, declared) in parameters.items()
        if not declared.is_argument
        for flag in declared.flags or [option_of(name)]
    }
    typed: dict[str, str | bool] = {}
    arguments, rest = [], iter(words)
    for word in rest:
        if not _is_option(word):
            arguments.append(word)
            continue
        if (name := names.get(word)) is None or name in typed:
            return None
        if parameters[name][0] is bool:
            typed[name] = True
        elif (value := next(rest, None)) is None or _is_option(value):
            return None
        else:
            typed[name] = value
    return typed | dict(zip(free, arguments, strict=False)) if len(arguments) <= len(free) else None


def _is_option(word: str) -> bool:
    return word.startswith("-") and word != "-"
