"""A plain command line, read without Click: its import is a large part of a short search's time.

In a plain line, each option is known, stands alone in its word, comes once and has its value, and
no word is left over. Click gets all other lines, so it writes all help and all errors of syntax.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from enum import Enum
from functools import partial
from types import FunctionType

from nonsuch.cli.parameter_types import Parameter, parameters_of


class _Source(Enum):
    COMMANDLINE = 1


class _Context:
    def __init__(self, typed: Collection[str]) -> None:
        self._typed = typed

    def get_parameter_source(self, name: str) -> _Source | None:
        return _Source.COMMANDLINE if name in self._typed else None


def direct_call(command: FunctionType, words: Sequence[str]) -> Callable[[], object] | None:
    """The call that these words ask for; None unless they are plain. Raises `LocalError`.

    The command takes a `context`. Its other parameters have a default, and take at most one value.
    """
    if (typed := _parse_words([*parameters_of(command)], words)) is None:
        return None
    arguments = {parameter.name: parameter.read(value) for parameter, value in typed.items()}
    return partial(command, _Context(arguments), **arguments)


def _parse_words(known: list[Parameter], words: Sequence[str]) -> dict[Parameter, object] | None:
    """The texts of the parameters, in the order in which Click reads them."""
    free = [parameter for parameter in known if parameter.declared.is_argument]
    options = {flag: option for option in known if option not in free for flag in option.flags}
    typed: dict[Parameter, object] = {}
    arguments, rest = [], iter(words)
    for word in rest:
        if not _is_option(word):
            arguments.append(word)
            continue
        if (option := options.get(word)) is None or option in typed:
            return None
        if option.is_flag:
            typed[option] = True
        elif (value := next(rest, None)) is None or _is_option(value):
            return None
        else:
            typed[option] = value
    return typed | dict(zip(free, arguments, strict=False)) if len(arguments) <= len(free) else None


def _is_option(word: str) -> bool:
    return word.startswith("-") and word != "-"
