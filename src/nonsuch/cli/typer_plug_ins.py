"""Support for plug-ins that declare their options with Typer, which they import themselves."""

from __future__ import annotations

import sys
from functools import partial

from nonsuch import LocalError
from nonsuch.cli.options import Declared

_AS_IN_CLICK = ("envvar", "is_eager")
_OF_OPTIONS = ("prompt", "prompt_required", "confirmation_prompt", "hide_input", "count", "hidden")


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
    keywords = _AS_IN_CLICK if is_argument else _AS_IN_CLICK + _OF_OPTIONS
    default = given["default_factory"]() if given["default_factory"] else default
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
        check=partial(
            _call_back, given["callback"], name, ... if given["expose_value"] else default
        ),
        default=default,
        for_click=tuple((key, given[key]) for key in keywords),
    )


def _call_back(callback: object, name: str, fixed: object, value: object) -> object:
    """The callback's result, unless the command gets a `fixed` value."""
    import click  # A plain `solve` imports this file, and starts without Click.

    # Typer itself decides, by types and positions, which of the three arguments a callback gets.
    if adapted := sys.modules["typer.main"].get_param_callback(callback=callback):
        context = click.get_current_context()
        parameter = next(known for known in context.command.params if known.name == name)
        value = adapted(context, parameter, value)
    return value if fixed is ... else fixed


def exit_code(error: Exception) -> object:
    """The code of a `typer.Exit`, or None. Raises Typer's other errors as `LocalError`."""
    typer = sys.modules.get("typer")
    if typer and isinstance(error, getattr(typer, "TyperException", typer.BadParameter)):
        # Typer cannot name a parameter of Click, which a callback may have put into the error.
        if (parameter := getattr(error, "param", None)) and not error.param_hint:
            error.param_hint = parameter.get_error_hint(error.ctx)
        raise LocalError(error.format_message())
    return error.exit_code if typer and isinstance(error, typer.Exit) else None
