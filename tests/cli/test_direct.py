"""`solve` gets the same arguments from a plain command line, with Click and without it."""

import functools
import inspect
from typing import get_args, get_type_hints

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from nonsuch import LocalError
from nonsuch.cli.click_commands import FunctionCommand
from nonsuch.cli.commands.solve import solve
from nonsuch.cli.fast_parser import direct_call
from nonsuch.cli.options import is_typed

DEFAULTS = {
    name: parameter.default for name, parameter in inspect.signature(solve).parameters.items()
}
del DEFAULTS["context"]


@functools.wraps(solve)
def received(context, **arguments):
    return DEFAULTS | arguments, [name for name in DEFAULTS if is_typed(context, name)]


COMMAND = FunctionCommand("solve", received, "")
FLAGS = [flag for parameter in COMMAND.params for flag in parameter.opts if flag.startswith("-")]
VALUES = "2", "0", "7,270", "2**40", "0.5", "hello", "é", "", "-", "~/x"


def by_click(words):
    return COMMAND.main([*words], "nonsuch", standalone_mode=False)


def without_click(words):
    call = direct_call(received, words)
    return call and call()


def result_of(read, words):
    try:
        return read(words)
    except LocalError as error:
        return str(error)


@pytest.mark.parametrize("flag", FLAGS)
def test_each_option_is_read_as_click_reads_it(flag):
    for value in VALUES:
        assert result_of(without_click, [flag, value]) == result_of(by_click, [flag, value])


@settings(max_examples=200)
@given(
    st.lists(st.tuples(st.sampled_from([*FLAGS, "--", "-5"]), st.sampled_from(VALUES))), st.data()
)
def test_a_line_is_left_to_click_or_read_as_click_reads_it(pairs, data):
    words = [word for pair in pairs for word in pair]
    words.insert(data.draw(st.integers(0, len(words))), "message")
    if (result := result_of(without_click, words)) is not None:
        assert result == result_of(by_click, words)


@pytest.mark.parametrize(
    "line",
    ["-h", "a --help", "a b", "--zero 1", "--zeros", "--zeros=1", "-n 1 -n 2", "-n -1", "-- -a"],
)
def test_click_gets_the_help_and_each_unusual_line(line):
    assert direct_call(solve, line.split()) is None


def test_solve_has_no_parameter_that_only_click_can_read():
    hints = get_type_hints(solve, include_extras=True)
    for name, default in DEFAULTS.items():
        kind, declared = get_args(hints[name])
        assert default is not inspect.Parameter.empty
        assert declared.check is None
        assert "list" not in str(kind)
        assert kind is not bool or declared.flags, "Click would add --no-…"
