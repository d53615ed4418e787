"""How all commands read numbers, file names and misplaced words.

The type of a function's parameter says how its value is read. Typer's own readers would refuse
`--port 7,270` in other words than `--upto 7,270`, and import pydantic, which takes longer than a
short search.
"""

from __future__ import annotations

import inspect
import os
from contextvars import ContextVar
from itertools import pairwise
from pathlib import Path
from typing import Protocol, cast, get_args, get_type_hints

import typer
from typer.core import TyperCommand

from nonsuch import LocalError
from nonsuch.cli.inputs import check_threads
from nonsuch.cli.options import option_of, refuse_stray
from nonsuch.text.quantities import check_bounds, parse_decimal, parse_number

running: ContextVar[typer.Context] = ContextVar("running")
"""The command that runs, with its parameters."""

FILE_METAVARS = ("PATH", "FILE", "WHAT")
"""Metavars of texts that name a file, or that are a word such as 'off'."""

LEDGER_PREFIX = "sqlite:"

WITHOUT_VALUE = frozenset({"--dashboard"})
"""Options that may stand alone, or have a number as their value."""


def completed(arguments: list[str]) -> list[str]:
    """Add an empty value to each option that has none but may have one: `--dashboard=`.

    The next word is its value if it is a number. Typer only knows options that always have a value,
    and options that never have one.
    """
    end = arguments.index("--") if "--" in arguments else len(arguments)
    whole = [
        f"{word}=" if word in WITHOUT_VALUE and not _is_number(after) else word
        for word, after in pairwise([*arguments[:end], ""])
    ]
    return whole + arguments[end:]


def _is_number(word: str) -> bool:
    try:
        parse_number(word, "")
    except LocalError:
        return False
    return True


class _Parameter(Protocol):
    """What the readers use of a parameter. Typer does not publish its class."""

    name: str
    metavar: str | None
    min: float | None
    max: float | None
    param_type_name: str


class Reading(TyperCommand):
    """A command whose arguments are read by this file.

    Typer does not publish the class of `ctx` either; it has all that `typer.Context` has.
    """

    def parse_args(self, ctx: typer.Context, args: list[str]) -> list[str]:  # type: ignore[override]
        """Read the arguments into `ctx.params`; words that are left over become `ctx.args`."""
        kinds = get_type_hints(inspect.unwrap(self.callback)) if self.callback else {}
        given, ctx.args, typed = self.make_parser(ctx).parse_args(args)
        parameters = dict.fromkeys([*typed, *self.get_params(ctx)])
        for each in sorted(parameters, key=lambda each: not each.is_eager):
            value, source = each.consume_value(ctx, given)
            if each.required and each.value_is_missing(value):
                each.handle_parse_result(ctx, given, ctx.args)  # It raises Typer's error.
                continue
            ctx.set_parameter_source(each.name, source)
            value = _read(value, cast(_Parameter, each), kinds.get(each.name))
            if each.callback is not None:
                value = each.callback(ctx, each, value)
            if each.expose_value:
                ctx.params[each.name] = value
        return ctx.args

    def invoke(self, ctx: typer.Context) -> object:  # type: ignore[override]
        """Call the function of the command, unless a command below it follows."""
        if ctx.invoked_subcommand is not None:
            refuse_stray(ctx)
            return 0
        _check_words(ctx)
        check_threads(ctx.params.get("threads"))
        before = running.set(ctx)
        try:
            return super().invoke(ctx)
        finally:
            running.reset(before)


def _check_words(context: typer.Context) -> None:
    """Raise `LocalError` for arguments that the command does not take."""
    if context.args and not context.ignore_unknown_options:
        advice = f"see {context.command_path} --help"
        if "message" in context.params:
            advice = 'put the message in quotes, such as "Your transaction data"'
        raise LocalError(f"extra argument {' '.join(context.args)[:80]!r}: {advice}")


def _read(value: object, parameter: _Parameter, kind: object) -> object:
    """Read a value that was typed, as a parameter of this type has it. Other values are defaults.

    Raises `LocalError` for an invalid number or name.
    """
    if isinstance(value, list | tuple):
        return [_read(each, parameter, str) for each in value]
    if not isinstance(value, str):
        return value
    kinds = get_args(kind) or (kind,)
    if int in kinds or float in kinds:
        is_option = parameter.param_type_name == "option"
        what = option_of(parameter.name) if is_option else f"{parameter.metavar}"
        number = (parse_number if int in kinds else parse_decimal)(value, what)
        check_bounds(number, what, parameter.min, parameter.max)
        return number
    if Path in kinds:
        return Path(_expanded(value))
    return _expanded(value) if parameter.metavar in FILE_METAVARS else _text(value)


def _text(value: str) -> str:
    """The bytes that were typed, read as UTF-8 in any locale; invalid bytes become surrogates."""
    return os.fsencode(value).decode("utf-8", "surrogateescape")


def _expanded(name: str) -> str:
    """The name of a file or ledger, with the user's folder in place of `~`.

    No shell expands it in `--journal=~/x`.
    """
    prefix = LEDGER_PREFIX if name.startswith(LEDGER_PREFIX) else ""
    path = name.removeprefix(prefix)
    try:
        return prefix + str(Path(path).expanduser()) if path.startswith("~") else name
    except RuntimeError as error:
        raise LocalError(f"cannot expand the ~ in {path!r}: {error}") from None
