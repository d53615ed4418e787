"""The public names have examples in their docstrings, and these give what they show."""

from __future__ import annotations

import doctest
import inspect
import re
from operator import attrgetter

import pytest

import nonsuch
from nonsuch.networks.pool.submitting.client import JobOptions

WITHOUT_DOCSTRING = {"Goal", "NonceEncoding", "PRESETS"}
"""Two unions and a mapping: Python keeps no docstring for them."""


def docstring(name: str) -> str:
    return inspect.cleandoc(getattr(nonsuch, name).__doc__ or "")


def is_exception(name: str) -> bool:
    value = getattr(nonsuch, name)
    return isinstance(value, type) and issubclass(value, Exception)


NAMES = [name for name in nonsuch.__all__ if name not in WITHOUT_DOCSTRING]

WITH_EXAMPLES = [
    pytest.param(name, marks=pytest.mark.slow if "nonsuch.Local" in docstring(name) else ())
    for name in NAMES
    if ">>>" in docstring(name)
]


@pytest.mark.without_llvmlite
def test_the_package_s_own_example_runs() -> None:
    result = doctest.testmod(nonsuch)
    assert result.attempted > 0
    assert result.failed == 0


@pytest.mark.parametrize("name", [name for name in NAMES if not is_exception(name)])
def test_a_public_name_has_an_example_with_its_result(name: str) -> None:
    examples = doctest.DocTestParser().get_examples(docstring(name))
    assert any(example.want for example in examples), f"add an example to nonsuch.{name}"


@pytest.mark.parametrize("name", WITH_EXAMPLES)
def test_an_example_gives_what_it_shows(name: str) -> None:
    test = doctest.DocTestParser().get_doctest(docstring(name), {"nonsuch": nonsuch}, name, None, 0)
    assert doctest.DocTestRunner(verbose=False).run(test).failed == 0


FUNCTIONS = [
    name + end for name in ("solve", "first", "search", "submit") for end in ("", "_async")
]


@pytest.mark.parametrize("name", [*FUNCTIONS, "Client.submit", "LocalPool.submit"])
def test_help_names_each_argument(name: str) -> None:
    function = attrgetter(name)(nonsuch)
    arguments = set(inspect.signature(function).parameters)
    if "options" in arguments:
        arguments |= JobOptions.__optional_keys__
    named = re.findall(r"`(\w+)[`=.]", inspect.getdoc(function))
    assert arguments - {"self", "options", *named} == set()
