"""The values that a plug-in's command gets, for each way to declare a parameter."""

import inspect
import os
from pathlib import Path
from typing import Annotated

import pytest

from nonsuch import LocalError
from nonsuch.cli import typer_plug_ins
from nonsuch.cli.click_commands import FunctionCommand

typer = pytest.importorskip("typer")

UNTYPED = REQUIRED = inspect.Parameter.empty


def value_of(kind, default, line):
    """What the command `f(x: kind = default)` gets from this line."""

    def command(**values):
        return values["x"]

    parameter = inspect.Parameter("x", inspect.Parameter.KEYWORD_ONLY, default=default)
    command.__signature__ = inspect.Signature([parameter])
    command.__annotations__ = {} if kind is UNTYPED else {"x": kind}
    return FunctionCommand("f", command, "").main(line.split(), "f", standalone_mode=False)


@pytest.mark.parametrize(
    ("kind", "default", "line", "value"),
    [
        (tuple[int, str], REQUIRED, "1,000 a", [1000, "a"]),
        (tuple[str, int], None, "--x 7 7", ["7", 7]),
        (tuple[float, Path], None, "--x 1.5 a", [1.5, Path("a")]),
        (tuple[str, bool], None, "--x a true", ["a", "true"]),
        (tuple[int, str] | None, None, "--x 1 a", [1, "a"]),
        (tuple[int, str], (1, "a"), "", [1, "a"]),
        (tuple[int, str], typer.Option((None, None)), "", [None, None]),
        (UNTYPED, (1, 2), "--x 3 4", ["3", "4"]),
        (UNTYPED, typer.Option(True), "--no-x", False),
        (list[bool], typer.Option([], "--on/--off"), "--on --off", [True, False]),
        (Annotated[int, "a note"] | None, None, "--x 3", 3),
        (str, typer.Option("a", prompt=True, prompt_required=False), "", "a"),
        (str, typer.Option("a", expose_value=False), "--x b", "a"),
    ],
)
def test_a_value_has_the_declared_type(kind, default, line, value):
    assert value_of(kind, default, line) == value


def test_a_variable_with_paths_is_split_like_the_path(monkeypatch):
    monkeypatch.setenv("FILES", f"a b{os.pathsep}c")
    assert value_of(list[Path], typer.Option(None, envvar="FILES"), "") == [Path("a b"), Path("c")]


def context_last(value, ctx: typer.Context):
    return value, ctx.info_name


def parameter_first(param: typer.CallbackParam, value):
    return value, param.name


def all_reversed(*, value: str, param: typer.CallbackParam, ctx: "typer.Context"):
    return value, param.name, ctx.info_name


def only_context(ctx: typer.Context):
    return ctx.info_name


@pytest.mark.parametrize(
    ("callback", "value"),
    [
        (context_last, ("a", "f")),
        (parameter_first, ("a", "x")),
        (all_reversed, ("a", "x", "f")),
        (only_context, "f"),
        (lambda ctx, param, value: (ctx.info_name, param.name, value), ("f", "x", "a")),
        (lambda: 5, 5),
    ],
)
def test_a_callback_gets_its_arguments_by_their_types_or_positions(callback, value):
    assert value_of(str, typer.Option("", callback=callback), "--x a") == value
    assert value_of(Annotated[str, typer.Argument(callback=callback)], REQUIRED, "a") == value


def test_the_errors_of_typer_are_errors_of_the_user():
    def refuse(ctx, param, _value):
        raise typer.BadParameter("too long", ctx, param)

    with pytest.raises(typer.BadParameter) as caught:
        value_of(str, typer.Option("", callback=refuse), "--x a")
    with pytest.raises(LocalError, match="Invalid value for '--x': too long"):
        typer_plug_ins.exit_code(caught.value)
    with pytest.raises(LocalError, match="no such user"):
        typer_plug_ins.exit_code(typer.TyperException("no such user"))
