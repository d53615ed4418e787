"""The errors of this package. Their type says who made the mistake.

`LocalError`: the caller, or the person at the command line, asked for something impossible, such as
a target of zero. The message says what was wrong and what to do instead. The command line prints it
on one line and exits with 2.

`RemoteError`: a peer sent something that no correct, honest peer sends. Each class has a `cost`. A
session adds up the costs and disconnects the peer when its budget is spent. A `RemoteError` ends at
most the connection that it came from. A `LocalError` must not be caught to keep a connection alive.

The checks of a caller's texts and numbers are here too, because all areas may import this file.
"""

from __future__ import annotations

import functools
import math
import numbers
import operator
import os
import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, ClassVar, ParamSpec, SupportsIndex, TypeVar, cast

if TYPE_CHECKING:
    from pathlib import Path

P = ParamSpec("P")
T = TypeVar("T")


class NonsuchError(Exception):
    """Base of all errors that this package raises on purpose."""


class LocalError(NonsuchError, ValueError):
    """The caller asked for something impossible. The message says what to do instead."""


class KernelUnavailable(LocalError):
    """No search kernel supports this puzzle or this machine. The message says why."""


class NoProof(LocalError):
    """The whole range was searched, and no nonce meets the target.

    >>> try:
    ...     nonsuch.solve("hello", zeros=4, upto=999)
    ... except nonsuch.NoProof:
    ...     print("search a longer range")
    search a longer range
    """


class PoolError(LocalError):
    """A pool gives no valid answer. The subclasses say why, and whether a retry can help."""


class PoolUnavailable(PoolError):
    """The pool cannot be reached, or is too busy for the request. A later retry can succeed."""


class PoolRefused(PoolError):
    """The pool refuses the token, the job or the request. It would refuse a retry too."""


class UnknownJob(PoolRefused):
    """The pool has no job with this id."""


class AnswerExpired(UnknownJob):
    """The job has finished, but the pool has deleted its answer. Submit the job again."""


class JobCancelled(PoolError):
    """A person or a program has cancelled the job."""


class WrongAnswer(PoolError):
    """The client has checked the pool's answer, and it is wrong."""


class RemoteError(NonsuchError):
    """A peer broke the protocol. `cost` is subtracted from the peer's budget."""

    cost: ClassVar[int] = 100


class RemoteProtocolError(RemoteError):
    """Bytes that are not a message. Whatever follows them cannot be read either."""

    cost: ClassVar[int] = 1000


SHOWN_BITS_MAX = 288
"""Longer numbers are shown by their size; Python refuses to print more than 4,300 digits."""


@contextmanager
def as_local_error(what: str, file: Path | None = None) -> Iterator[None]:
    """Turn an `OSError` into a `LocalError` that says `what` has failed, and why.

    If the `file` to open is a folder, Windows itself says only that permission is denied.
    """
    try:
        yield
    except OSError as error:
        is_folder = file is not None and os.path.isdir(file)  # noqa: PTH112 (it never raises)
        why = "Is a directory" if is_folder else error.strerror or error
        raise LocalError(f"{what}: {why}") from None


def install_advice(extra: str) -> str:
    """How to get an extra. On a package index, the name `nonsuch` may be another project's.

    Peers may read this text, so it names no folder of this machine.
    """
    return (
        f"install the extra `{extra}` in Nonsuch's checkout, with `python3 dev.py setup`,"
        f' `pipx install --force ".[{extra}]"`, or in your environment `pip install ".[{extra}]"`'
    )


def options_to_arguments(message: str) -> str:
    """A command's error about an engine, with Python's arguments in place of the options."""
    message = re.sub(r"--engine (\S*[^\s:,])", r'engine="\1"', message)
    message = re.sub(r"--(threads|device)\b", r"\1=", message)
    return message.replace("--insecure", "insecure=True")


def check_text(text: str, what: str) -> bytes:
    """The UTF-8 of a text. Raises `LocalError` for a text from the system that has none."""
    try:
        return text.encode()
    except UnicodeEncodeError:
        raise LocalError(f"{what} must be UTF-8 text, but {text[:80]!r} is not") from None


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


def plain_number(value: T) -> T:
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


def takes_numbers(function: Callable[P, T]) -> Callable[P, T]:
    """Make the numbers among a function's arguments plain, and whole if it declares an `int`.

    A call takes about a microsecond longer: code that runs for each message converts by itself.
    """
    kinds = function.__annotations__
    names = function.__code__.co_varnames[: function.__code__.co_argcount]

    def plain(name: str, value: object) -> object:
        kind = kinds.get(name)
        if kind in ("int", "int | None") and isinstance(value, numbers.Real):
            return whole_number(value, name)
        if kind == "Sequence[float]" and isinstance(value, Iterable):
            return [plain_number(each) for each in value]
        return plain_number(value) if kind in ("float", "float | None") else value

    @functools.wraps(function)
    def call(*arguments: P.args, **named: P.kwargs) -> T:
        given = (*map(plain, names, arguments), *arguments[len(names) :])
        by_name = {name: plain(name, value) for name, value in named.items()}
        return function(*given, **by_name)  # type: ignore[arg-type]  # They keep their types.

    return call


def shown(value: float) -> str:
    """A number for a message. Very long ones are shown by their size."""
    if not isinstance(value, int) or value.bit_length() <= SHOWN_BITS_MAX:
        return str(value)
    return f"a {'negative ' if value < 0 else ''}number of {value.bit_length()} bits"
