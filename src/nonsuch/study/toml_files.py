"""Studies that are stated in a TOML file, for example in the appendix of a paper.

Every error names the line of the file. The reader's editor may have added a byte-order mark or
other line endings.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Collection, Mapping
from pathlib import Path
from types import MappingProxyType
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.study.experiment import Experiment
from nonsuch.study.loading import find_experiment
from nonsuch.study.parameter_values import Given, check_name
from nonsuch.support.text.encodings import ansi_guess, read_text

FILE_BYTES_MAX = 2**20
"""A larger file is not a statement of a study."""

NESTING_MAX = 16
"""Brackets in brackets, or dots in a key; a study needs three. `tomllib` has no limits: its stack
overflows at some hundred brackets, and a key of 20,000 dots takes it 2 GB."""

WORD_CHARACTERS_MAX = 100
"""Characters of a number or of a key without quotes. A float has 17 significant digits."""

_TEXTS = re.compile(
    r"""
    "{3} (?: \\. | [^"\\] | "(?!"") )*+ "{0,5}
    | '{3} (?: [^'] | '(?!'') )*+ '{0,5}
    | " (?: \\. | [^"\\\n] )*+ "?
    | ' [^'\n]*+ '?
    | \# [^\n]*
    """,
    re.VERBOSE | re.DOTALL,
)
"""TOML's four kinds of strings, and its comments."""

SETTINGS = ("experiment", "precision", "seed")
TABLES = ("vary", "network")
"""Both have values of parameters. Which one a parameter is in makes no difference."""


class StudyFile(NamedTuple):
    """What a file asks for."""

    experiment: Experiment
    values: Mapping[str, Given] = MappingProxyType({})
    precision: Given | None = None
    seed: Given | None = None


def is_study_file(name: str) -> bool:
    """Whether this names such a file, and not an experiment."""
    return name.lower().endswith(".toml")


def read_study_file(path: Path) -> StudyFile:
    """Read a file, and find its experiment. A path in it begins at the folder of the file."""
    text = read_text(path, FILE_BYTES_MAX, ansi_guess(str(path))).replace("\r", "\n")
    _validate_toml_limits(path.name, text)
    try:
        content: dict[str, object] = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise LocalError(f"{path} is not valid TOML: {error}{_syntax_hint(error, text)}") from None
    where = _KeyLocator(path.name, text)
    name = content.get("experiment")
    if "experiment" in content and not isinstance(name, str):
        raise LocalError(f'{where("experiment")} must be a name in quotes, such as "selfish"')
    experiment = find_experiment(name, path.parent) if isinstance(name, str) else None
    parameters = [] if experiment is None else [param.name for param in experiment.parameters]
    for key in content:
        if key in parameters and key not in TABLES:
            raise LocalError(f"{where(key)} is a parameter: write it below the line [vary]")
        check_name(key, (*SETTINGS, *TABLES), f"{where(key)} is unknown")
    if experiment is None:
        raise LocalError(f'{path.name} must say which experiment: experiment = "selfish"')
    settings = {key: Given(content[key], where(key)) for key in SETTINGS if key in content}
    values = _merge_parameter_tables(content, where, parameters)
    return StudyFile(experiment, values, settings.get("precision"), settings.get("seed"))


def _validate_toml_limits(file: str, text: str) -> None:
    """Raise `LocalError` for what is too deep or too long to parse, outside of strings."""
    depth = 0
    bare = _TEXTS.sub(lambda match: "\n" * match[0].count("\n"), text)
    for number, line in enumerate(bare.split("\n"), 1):
        for bracket in re.findall(r"[][{}]", line):
            depth += 1 if bracket in "[{" else -1
            if depth > NESTING_MAX:
                raise LocalError(
                    f"{file}, line {number}: more than {NESTING_MAX} brackets are open: write"
                    " a list as [0.25, 0.33]"
                )
        if any(part.count(".") > NESTING_MAX for part in re.split("[=,]", line)):
            raise LocalError(
                f"{file}, line {number}: a key or value has more than {NESTING_MAX} dots: write"
                " a parameter as gamma = [0.25, 0.33]"
            )
        if (longest := max(map(len, re.split(r"\W", line)))) > WORD_CHARACTERS_MAX:
            raise LocalError(
                f"{file}, line {number}: a number or key has {longest:,} characters: write at most"
                f" {WORD_CHARACTERS_MAX}"
            )


def _merge_parameter_tables(
    content: Mapping[str, object], where: _KeyLocator, parameters: Collection[str]
) -> Mapping[str, Given]:
    values: dict[str, Given] = {}
    for table in TABLES:
        stated = content.get(table, {})
        if not isinstance(stated, dict):
            raise LocalError(f"{where(table)} must be a table: [{table}]")
        for key, value in stated.items():
            if key in SETTINGS and key not in parameters:
                raise LocalError(f"{where(key, table)} is no parameter: write it above [{table}]")
            if key in values:
                raise LocalError(f"{where(key, table)} is there twice")
            values[key] = Given(value, where(key, table))
    return values


def _syntax_hint(error: tomllib.TOMLDecodeError, text: str) -> str:
    """How to correct what word processors and decimal commas do to a line."""
    match = re.search(r"at line (\d+)", str(error))
    line = text.split("\n")[int(match[1]) - 1].partition("#")[0] if match else ""
    if re.search("[“”„‘’«»]", line):
        return '. Write straight quotes: "selfish"'
    if re.search(r"\d,\d{3}\b", line):
        return ". Write a number without commas: 1000 or 1_000"
    if re.search(r"=\s*\d+,\d", line):
        return ". Write a decimal point: 0.25"
    if line.startswith("```"):
        return ". Remove the lines with ```, which are Markdown"
    if "\N{NO-BREAK SPACE}" in line:
        return ". A space of this line is a no-break space: type it again"
    return ""


class _KeyLocator:
    """Says where a key is: `selfish.toml, line 6: gamma`. `tomllib` does not keep the lines."""

    def __init__(self, file: str, text: str) -> None:
        self._file = file
        self._lines: dict[tuple[str, str], int] = {}
        table = ""
        for number, line in enumerate(text.split("\n"), 1):
            if header := re.match(r"\s*\[\s*([^\]\s]+)\s*\]", line):
                table = header[1].strip("\"'")
                self._lines.setdefault(("", table), number)
            elif key := re.match(r"([^=#]+)=", line):
                *above, name = (part.strip(" \t\"'") for part in key[1].split("."))
                self._lines.setdefault((above[0] if above else table, name), number)

    def __call__(self, key: str, table: str = "") -> str:
        line = self._lines.get((table, key), self._lines.get(("", table)))
        return f"{self._file}{'' if line is None else f', line {line}'}: {key[:80]}"
