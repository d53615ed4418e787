"""Each option, argument and file reads a number by the same rules: `tests/data/numbers.json`."""

from __future__ import annotations

import re
from pathlib import Path

import click
import pytest

import nonsuch
from nonsuch import LocalError
from nonsuch.cli.commands import app
from nonsuch.extras.bitcoin.difficulty import read_difficulty
from nonsuch.support.basics.numerals import numeral
from nonsuch.support.text.quantities import parse_decimal, parse_number, parse_quantity
from tests.helpers.numerals import CASES, TABLE

READ_BY_THE_COMMAND = {
    "upto": ("solve", "x", "--upto"),
    "start": ("solve", "x", "--zeros", "1", "--start"),
    "target": ("solve", "x", "--target"),
    "least": ("solve", "x", "--least"),
    "nonce": ("verify", "x", "--nonce"),
    "precision": ("study", "stale", "--precision"),
}
"""Numbers that a command gets as text, because they have other forms too."""


def read(reader, text: str):
    try:
        return reader(text, "it")
    except LocalError:
        return None


def test_the_reader_gives_each_number_of_the_table_and_knows_which_are_whole() -> None:
    assert {text: repr(numeral(text)) for text in CASES} == {
        text: repr(number) for text, number in CASES.items()
    }


def test_a_comma_from_a_spreadsheet_is_a_decimal_comma() -> None:
    cells = TABLE["with a decimal comma"]
    assert {text: numeral(text, decimal_comma=True) for text in cells} == cells


def test_options_quantities_and_the_difficulty_of_a_device_agree_with_the_table() -> None:
    for text, number in CASES.items():
        real = None if number is None else float(number)
        assert read(parse_number, text) == (number if isinstance(number, int) else None), text
        assert read(parse_decimal, text) == real, text
        assert read(lambda text, what: parse_quantity(text, what, "s"), text) == real, text
        assert read_difficulty(text) == (real if real and real > 0 else None), text


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("9" * 5000, r"must be a whole number such as .* not '9999"),
        ("-1e999", "must have at most 100 digits"),
        ("0,001", "must be a whole number"),
        ("1,5", "has a comma that does not separate thousands"),
    ],
    ids=lambda text: text[:10],
)
def test_an_error_says_what_is_wrong_with_a_number(text: str, why: str) -> None:
    with pytest.raises(LocalError, match=why):
        parse_number(text, "it")


def test_a_difficulty_with_a_decimal_comma_gives_the_same_target(run) -> None:
    asked = ("verify", "x", "--nonce", "1", "--difficulty")
    assert run(*asked, "0,001") == run(*asked, "0.001") != run(*asked, "1")


def parameters():
    """Each parameter of each command, with that command and the types that its function names."""
    groups = [app()]
    while groups:
        for command in groups.pop().commands.values():
            groups += [command] if isinstance(command, click.Group) else []
            for each in command.params:
                yield command, each, set(command.parameters[each.name].kinds)


def value_of(command, parameter, text: str):
    """What the function gets for this text. All other parameters that need a value have 1."""
    words = []
    for each in command.params:
        given = text if each is parameter else "1"
        if each.param_type_name == "argument":
            words.append(given)
        elif each is parameter or each.required:
            words.append(f"{each.opts[0]}={given}")
    with command.make_context(command.name, words) as context:
        return context.params[parameter.name]


def test_each_numeric_parameter_of_each_command_uses_the_one_reader() -> None:
    numeric = [each for each in parameters() if each[2] & {int, float}]
    assert len(numeric) > 80
    for command, parameter, kinds in numeric:
        least = max(1, round(command.parameters[parameter.name].declared.least or 1))
        assert value_of(command, parameter, f"{least:#x}") == least
        for text in ("1,5", "0,001")[: 1 + (int in kinds)]:
            with pytest.raises(LocalError) as refusal:
                value_of(command, parameter, text)
            assert str(refusal.value).split()[0] in (*parameter.opts, parameter.metavar)


def test_a_number_that_a_command_gets_as_text_is_not_misread_either(run) -> None:
    as_text = {
        parameter.name
        for _, parameter, kinds in parameters()
        if parameter.metavar in ("N", "NUMBER", "S", "PART", "PORT") and not kinds & {int, float}
    }
    assert as_text == set(READ_BY_THE_COMMAND)
    for words in READ_BY_THE_COMMAND.values():
        code, _, error = run(*words, "0,001")
        assert code == 2
        assert words[-1] in error
        assert "0,001" in error


def test_no_other_file_has_its_own_rule_for_the_commas_of_a_number() -> None:
    own = re.compile(r"""replace(All)?\((["'],["']|/,/g|/\\D/g), ["']\.?["']\)|,\\d\{3\}\)\+\(""")
    package = Path(nonsuch.__file__).parent
    files = [*package.rglob("*.py"), *package.rglob("*.js")]
    assert [each.name for each in files if own.search(each.read_text("utf-8"))] == ["numerals.py"]
