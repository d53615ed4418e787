"""Support for plug-ins that declare their options with Typer, which they import themselves."""

from __future__ import annotations

import inspect
import sys
from functools import partial
from types import FunctionType

from nonsuch import LocalError
from nonsuch.cli.options import Declared

_AS_IN_CLICK = ("envvar", "prompt", "confirmation_prompt", "hide_input", "count", "is_eager")


def translate(name: str, mark: object, default: object) -> Declared | None:
    """A `typer.Option` or `typer.Argument` as `Declared`; None for any other mark."""
    if type(mark).__name__ not in ("OptionInfo", "ArgumentInfo"):
        return None
    given = vars(mark)
    # In an annotation, Typer takes the first flag in the position of the default.
    first_flag, default = (
        (None, given["default"]) if mark is default else (given["default"], default)
    )
    is_argument = type(mark).__name__ == "ArgumentInfo"
    keywords = _AS_IN_CLICK if is_argument else (*_AS_IN_CLICK, "hidden")
    return Declared(
        given["metavar"] or name.upper(),
        given["help"] or "",
        tuple(
            flag for flag in (first_flag, *(given["param_decls"] or ())) if isinstance(flag, str)
        ),
        usual=given["show_default"],
        least=given["min"],
        most=given["max"],
        is_argument=is_argument,
        check=given["callback"] and partial(_call_back, given["callback"]),
        default=given["default_factory"]() if given["default_factory"] else default,
        for_click=tuple((key, given[key]) for key in keywords if given.get(key)),
    )


def _call_back(callback: FunctionType, value: object) -> object:
    """A callback may take the context before the value; it gets None for Typer's parameter."""
    import click  # A plain `solve` imports this file, and starts without Click.

    count = len(inspect.signature(callback).parameters)
    arguments = [click.get_current_context(), None][: count - 1]
    return callback(*arguments, value)


def exit_code(error: Exception) -> object:
    """The code of a `typer.Exit`, or None. Raises a `typer.BadParameter` as `LocalError`."""
    typer = sys.modules.get("typer")
    if typer and isinstance(error, typer.BadParameter):
        raise LocalError(error.format_message())
    return error.exit_code if typer and isinstance(error, typer.Exit) else None
