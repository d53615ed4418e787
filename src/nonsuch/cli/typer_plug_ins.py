"""Support for plug-ins that declare their options with Typer, which they import themselves."""

from __future__ import annotations

import sys

from nonsuch import LocalError
from nonsuch.cli.options import Declared


def translate(name: str, mark: object, *, is_default: bool) -> object:
    """A `typer.Option` or `typer.Argument` as `Declared`; anything else as it is."""
    if type(mark).__name__ not in ("OptionInfo", "ArgumentInfo"):
        return mark
    given = vars(mark)
    # In an annotation, Typer takes the first flag in the position of the default.
    flags = (None if is_default else given["default"], *(given["param_decls"] or ()))
    return Declared(
        given["metavar"] or name.upper(),
        given["help"] or "",
        tuple(flag for flag in flags if isinstance(flag, str)),
        usual=given["show_default"],
        least=given["min"],
        most=given["max"],
        is_argument=type(mark).__name__ == "ArgumentInfo",
        check=given["callback"],
        default=given["default"],
        variable=given["envvar"],
    )


def exit_code(error: Exception) -> object:
    """The code of a `typer.Exit`. Raises any other error, `typer.BadParameter` as `LocalError`."""
    typer = sys.modules.get("typer")
    if typer and isinstance(error, typer.Exit):
        return error.exit_code
    if typer and isinstance(error, typer.BadParameter):
        raise LocalError(error.format_message())
    raise error
