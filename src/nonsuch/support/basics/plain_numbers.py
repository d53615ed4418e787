"""A caller's numbers, such as NumPy's or `1e3`, as a plain `int` or `float`.

Convert a number once, where it enters: in a public function, or as the result of a user's code.
Inner code gets only plain numbers. `takes_numbers` converts by the annotations. Call `whole_number`
instead if the function runs for each message or nonce, or must refuse what is not a number.
"""

from __future__ import annotations

import functools
import math
import numbers
import operator
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import SupportsIndex, cast

from nonsuch.errors import LocalError, shown


def whole_number(value: object, what: str, *, may_round: bool = False) -> int:
    """A caller's number as a plain `int`: NumPy's integers and `1e3` are whole numbers too.

    A float from 2**53 on may differ from what was typed: `1e23` is 99999999999999991611392. Only
    amounts and limits `may_round`. Raises `LocalError` for all else. True is 1, as in Python.
    """
    if type(value) is int:
        return value
    with suppress(TypeError):
        return operator.index(cast("SupportsIndex", value))
    size = abs(cast("float", value)) if isinstance(value, numbers.Real) else math.inf
    if size == math.inf or size % 1:
        advice = ": write int(…)" if size < math.inf or isinstance(value, str) else ""
        raise LocalError(f"{what} must be a whole number, not {value!r:.60}{advice}")
    # In the number's own type: NumPy's narrow floats lose a 1 sooner.
    if not may_round and size + type(size)(1) - size != 1:
        raise LocalError(
            f"{what} must be exact, but a float as large as {value!r} may be rounded: pass an int"
        )
    return int(cast("float", value))


def whole_number_within(value: object, what: str, least: int, most: int) -> int:
    """`whole_number`, which must be from `least` to `most`, inclusive."""
    number = whole_number(value, what)
    if not least <= number <= most:
        raise LocalError(f"{what} must be from {least:,} to {most:,}, not {shown(number)}")
    return number


def plain_number[T](value: T) -> T:
    """NumPy's number as an `int` or a `float`, and anything else as it is.

    NumPy's integers overflow without an error, and msgspec encodes none of its numbers.
    """
    if type(value) in (int, float, bool) or not isinstance(value, numbers.Real):
        return value
    if isinstance(value, numbers.Integral):
        return cast("T", int(value))
    return cast("T", value if isinstance(value, numbers.Rational) else float(value))


def make_whole(frozen: object, *fields: str) -> None:
    """Replace these fields of a frozen dataclass by their `whole_number`."""
    for name in fields:
        object.__setattr__(frozen, name, whole_number(getattr(frozen, name), name))


def takes_numbers[**P, T](function: Callable[P, T]) -> Callable[P, T]:
    """Make the numbers among a function's arguments plain, and whole if it declares an `int`.

    A call takes about a microsecond longer.
    """
    annotations = function.__annotations__
    names = function.__code__.co_varnames[: function.__code__.co_argcount]

    def convert(name: str, value: object) -> object:
        annotation = annotations.get(name)
        if annotation in ("int", "int | None") and isinstance(value, numbers.Real):
            return whole_number(value, name)
        if annotation == "Sequence[float]" and isinstance(value, Iterable):
            return list(map(plain_number, value))
        return plain_number(value) if annotation in ("float", "float | None") else value

    @functools.wraps(function)
    def call(*arguments: P.args, **named: P.kwargs) -> T:
        positional = (*map(convert, names, arguments), *arguments[len(names) :])
        by_name = {name: convert(name, value) for name, value in named.items()}
        return function(*positional, **by_name)  # type: ignore[arg-type]  # They keep their types.

    return call


def timeout_seconds(timeout: object) -> float:
    """A caller's time limit; infinite for None. Raises `LocalError` if it is invalid."""
    if timeout is not None and not (isinstance(timeout, numbers.Real) and float(timeout) > 0):
        raise LocalError(
            f"timeout must be a number of seconds above 0, or None, not {timeout!r:.40}"
        )
    return math.inf if timeout is None else float(timeout)
