"""The values that a plug-in's command gets, for each way to declare a parameter."""

import inspect
from pathlib import Path
from typing import Annotated

import pytest

from nonsuch.cli.click_commands import FunctionCommand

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
        (UNTYPED, (1, 2), "--x 3 4", ["3", "4"]),
        (Annotated[int, "a note"] | None, None, "--x 3", 3),
    ],
)
def test_a_value_has_the_declared_type(kind, default, line, value):
    assert value_of(kind, default, line) == value
