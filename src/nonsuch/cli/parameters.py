"""How all commands read numbers, file names and misplaced words, and write their help.

The type of a function's parameter says how its value is read. Typer's own readers would refuse
`--port 7,270` in other words than `--upto 7,270`, and import pydantic, which takes longer than a
short search. Typer imports it even for a text, or for a parameter with a `parser` of our own.

So this file, and no other, uses the classes of commands and parameters that Typer does not
document. pyproject.toml has an upper bound for its version.
"""

from __future__ import annotations

import inspect
import os
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from contextvars import ContextVar
from itertools import pairwise
from pathlib import Path
from types import FunctionType
from typing import Protocol, cast, get_args, get_type_hints

import typer
from typer.core import TyperCommand, TyperGroup
from typer.main import get_command

from nonsuch import LocalError
from nonsuch.cli import guesses
from nonsuch.cli.inputs import check_threads
from nonsuch.cli.options import refuse_stray
from nonsuch.cli.terminal import warn
from nonsuch.system.quoting import typed_path
from nonsuch.text.program import option_of
from nonsuch.text.quantities import check_bounds, parse_decimal, parse_number

running: ContextVar[typer.Context] = ContextVar("running")
"""The command that runs, with its parameters."""

Ending = Callable[[Sequence[str]], str]
"""Makes the end of a command's help from its arguments."""

FILE_METAVARS = ("PATH", "FILE", "WHAT")
"""Metavars of texts that name a file, or that are a word such as 'off'."""

LEDGER_PREFIX = "sqlite:"

WITHOUT_VALUE = frozenset({"--dashboard"})
"""Options that may stand alone, or have a number as their value."""

WITHOUT_FILE = frozenset({"--resume"})
"""Options that may stand alone, or have a file as their value."""


def completed(arguments: list[str]) -> list[str]:
    """Add an empty value to each option that has none but may have one: `--dashboard=`.

    The next word is its value if it is a number, or for a file if it is not an option. Typer only
    knows options that always have a value, and options that never have one.
    """
    end = arguments.index("--") if "--" in arguments else len(arguments)
    whole = [
        f"{word}=" if _stands_alone(word, after) else word
        for word, after in pairwise([*arguments[:end], ""])
    ]
    return whole + arguments[end:]


def _stands_alone(word: str, after: str) -> bool:
    if word in WITHOUT_FILE:
        return after[:1] in ("", "-")
    return word in WITHOUT_VALUE and not guesses.is_number(after)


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
        names = {parameter.name for parameter in self.params}
        try:
            given, ctx.args, typed = self.make_parser(ctx).parse_args(args)
        except typer.TyperException as error:
            unknown = getattr(error, "option_name", "") if hasattr(error, "possibilities") else ""
            if advice := guesses.advice_on_option(unknown, names):
                raise LocalError(f"No such option: {unknown[:40]}: {advice}") from None
            raise
        _take_words(ctx, given, names)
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


class _Formatter(Protocol):
    """What writes a help text. Typer does not publish its class."""

    def section(self, name: str) -> AbstractContextManager[None]: ...

    def write_dl(self, rows: Sequence[tuple[str, str]]) -> None: ...


def _write_parameters(command: Reading, context: typer.Context, formatter: _Formatter) -> None:
    lists: dict[str, list[tuple[str, str]]] = {"Arguments": [], "Options": []}
    for each in command.get_params(context):
        if (row := each.get_help_record(context)) is None:
            continue
        if each.param_type_name == "argument":
            lists["Arguments"].append((f"{each.metavar}", row[1]))
        else:
            lists["Options"].append(row)
    for title, rows in lists.items():
        if rows:
            with formatter.section(title):
                formatter.write_dl(rows)


class _Single(Reading):
    """A command without others below it. Its help shows an argument by its name: `POOL`.

    Typer would write `{POOL}` and `POOL <str>`.
    """

    ending: Ending | None = None

    def parse_args(self, ctx: typer.Context, args: list[str]) -> list[str]:  # type: ignore[override]
        """Parse the arguments. The end of the help takes time, so it is made only for the help."""
        if self.ending and (ctx.resilient_parsing or not {"-h", "--help"}.isdisjoint(args)):
            self.epilog = self.ending(args)
        return super().parse_args(ctx, args)

    def collect_usage_pieces(self, ctx: object) -> list[str]:
        """What follows the name of the command in the first line of the help."""
        arguments = [each for each in self.params if each.param_type_name == "argument"]
        names = (f"{each.metavar}" if each.required else f"[{each.metavar}]" for each in arguments)
        return ["[OPTIONS]", *names]

    def format_options(self, ctx: typer.Context, formatter: _Formatter) -> None:  # type: ignore[override]
        """Write the lists of arguments and options."""
        _write_parameters(self, ctx, formatter)


class Listed(Protocol):
    """Commands by name. `sections` has their summaries by name, under the headings of the help."""

    sections: dict[str, dict[str, str]]

    def __getitem__(self, name: str) -> Reading: ...

    def __iter__(self) -> Iterator[str]: ...


class Group(TyperGroup, Reading):
    """`nonsuch`, or a command that has others below it."""

    commands: Listed  # type: ignore[assignment]

    def prepare(self, arguments: Sequence[str]) -> None:
        """Called before the arguments are read."""

    def parse_args(self, ctx: typer.Context, args: list[str]) -> list[str]:  # type: ignore[override]
        """Parse the arguments."""
        self.prepare(args)
        args = guesses.with_dashes(args, [*self.commands])
        if args and args[0] not in [*self.commands]:
            names = {parameter.name for parameter in self.params}
            if advice := guesses.advice_on_command(args[0], names):
                raise LocalError(f"No such command {args[0][:80]!r}: {advice}")
        return super().parse_args(ctx, args)

    def format_options(self, ctx: typer.Context, formatter: _Formatter) -> None:  # type: ignore[override]
        """Write the list of commands, without importing them, and then the options."""
        width = max(map(len, self.commands))
        for title, summaries in self.commands.sections.items():
            with formatter.section(title):
                formatter.write_dl([(name.ljust(width), text) for name, text in summaries.items()])
        _write_parameters(self, ctx, formatter)


def typer_of(name: str, text: str, kind: type[Group] = Group) -> typer.Typer:
    """An application of Typer with this help, whose command has the class `kind`."""
    return typer.Typer(
        name=name,
        help=text,
        cls=kind,
        invoke_without_command=kind is Group,
        add_completion=False,
        pretty_exceptions_enable=False,
        context_settings={"help_option_names": ["-h", "--help"]},
        rich_markup_mode=None,  # Plain help fits any width.
    )


def group_of(name: str, text: str, function: FunctionType, below: Listed) -> Reading:
    """The command of a function, with other commands `below` it."""
    commands = typer_of(name, text)
    commands.callback()(function)
    made = get_command(commands)
    assert isinstance(made, Group)
    made.commands = below
    return made


def command_of(
    name: str, text: str, function: FunctionType, ending: Ending | None, *, takes_unknown: bool
) -> Reading:
    """The command of a function. If it `takes_unknown` options, they are in `Context.args`."""
    commands = typer_of(name, text)
    commands.command(name, cls=_Single, help=text)(function)
    made = get_command(commands)
    assert isinstance(made, _Single)
    made.ignore_unknown_options, made.ending = takes_unknown, ending
    return made


def _take_words(context: typer.Context, given: dict[str, object], names: set[str]) -> None:
    """Give a word that is left over to the option that it must be meant for.

    If an option has the text, the word in the place of the message is left over too.
    """
    has_text = not given.keys().isdisjoint(("template", "file"))
    message = given.get("message")
    words = [message, *context.args] if has_text and isinstance(message, str) else context.args
    if name := guesses.meant_parameter(f"{context.info_name}", words, names - given.keys()):
        given[name], context.args = words[0], []
        if has_text:
            given.pop("message", None)


def _check_words(context: typer.Context) -> None:
    """Raise `LocalError` for arguments that the command does not take."""
    if context.args and not context.ignore_unknown_options:
        advice = guesses.advice_on_words(context.args, context.params)
        advice = advice or f"see {context.command_path} --help"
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
        if parameter.name == "zeros" and re.fullmatch("00+", value):
            warn(
                f"{what} {value} is the number 0: for {len(value)} zeros, write {what} {len(value)}"
            )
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
        path = typed_path(path)
        return prefix + (str(Path(path).expanduser()) if path.startswith("~") else path)
    except ValueError as error:
        raise LocalError(f"invalid path {path}: {error}") from None
    except RuntimeError as error:
        raise LocalError(f"cannot expand the ~ in {path!r}: {error}") from None
