"""Commands as Typer parses them: with their values, their misplaced words, and their help.

The type of a function's parameter says how its value is read (`parameter_types.py`). Typer's own
readers would refuse `--port 7,270` in other words than `--upto 7,270`, and import pydantic, which
takes longer than a short search. Typer imports it even for a text, or for a `parser` of our own.

So this file, and no other, uses the classes of commands and parameters that Typer does not
document. pyproject.toml has an upper bound for its version.
"""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from contextvars import ContextVar
from types import FunctionType
from typing import Annotated, Protocol, cast, get_args, get_origin, get_type_hints

import typer
from typer.core import TyperCommand, TyperGroup
from typer.main import get_command

from nonsuch import LocalError
from nonsuch.cli import parameter_types, usage_hints
from nonsuch.cli.inputs import check_threads
from nonsuch.cli.options import Context, Declared, refuse_stray
from nonsuch.text.invitations import has_invitation, read_address

running: ContextVar[typer.Context] = ContextVar("running")
"""The command that runs, with its parameters."""

Epilog = Callable[[Sequence[str]], str]
"""Makes the end of a command's help from its arguments."""


class _Parameter(Protocol):
    """What the readers use of a parameter. Typer does not publish its class."""

    name: str
    metavar: str | None
    min: float | None
    max: float | None
    param_type_name: str


class BaseCommand(TyperCommand):
    """A command whose arguments are read by this file.

    Typer does not publish the class of `ctx` either; it has all that `typer.Context` has.
    """

    def parse_args(self, ctx: typer.Context, args: list[str]) -> list[str]:  # type: ignore[override]
        """Read the arguments into `ctx.params`; words that are left over become `ctx.args`."""
        kinds = get_type_hints(inspect.unwrap(self.callback)) if self.callback else {}
        names = {parameter.name for parameter in self.params}
        try:
            values, ctx.args, typed = self.make_parser(ctx).parse_args(args)
        except typer.TyperException as error:
            unknown = getattr(error, "option_name", "") if hasattr(error, "possibilities") else ""
            if advice := usage_hints.advice_on_option(unknown, names):
                raise LocalError(f"No such option: {unknown[:40]}: {advice}") from None
            raise
        _assign_extra_words(ctx, values, names)
        parameters = dict.fromkeys([*typed, *self.get_params(ctx)])
        for option in sorted(parameters, key=lambda option: not option.is_eager):
            value, source = option.consume_value(ctx, values)
            if option.required and option.value_is_missing(value):
                option.handle_parse_result(ctx, values, ctx.args)  # It raises Typer's error.
                continue
            ctx.set_parameter_source(option.name, source)
            value = _parse_parameter(value, cast(_Parameter, option), kinds.get(option.name))
            if option.callback is not None:
                value = option.callback(ctx, option, value)
            if option.expose_value:
                ctx.params[option.name] = value
        return ctx.args

    def invoke(self, ctx: typer.Context) -> object:  # type: ignore[override]
        """Call the function of the command, unless a command below it follows."""
        if ctx.invoked_subcommand is not None:
            refuse_stray(ctx)
            return 0
        _refuse_extra_words(ctx)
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


def _write_param_help(command: BaseCommand, context: typer.Context, formatter: _Formatter) -> None:
    lists: dict[str, list[tuple[str, str]]] = {"Arguments": [], "Options": []}
    for parameter in command.get_params(context):
        if (row := parameter.get_help_record(context)) is None:
            continue
        if parameter.param_type_name == "argument":
            lists["Arguments"].append((f"{parameter.metavar}", row[1]))
        else:
            lists["Options"].append(row)
    for title, rows in lists.items():
        if rows:
            with formatter.section(title):
                formatter.write_dl(rows)


class _LeafCommand(BaseCommand):
    """A command without others below it. Its help shows an argument by its name: `POOL`.

    Typer would write `{POOL}` and `POOL <str>`.
    """

    ending: Epilog | None = None

    def parse_args(self, ctx: typer.Context, args: list[str]) -> list[str]:  # type: ignore[override]
        """Parse the arguments. The end of the help takes time, so it is made only for the help."""
        if self.ending and (ctx.resilient_parsing or not {"-h", "--help"}.isdisjoint(args)):
            self.epilog = self.ending(args)
        return super().parse_args(ctx, args)

    def collect_usage_pieces(self, ctx: object) -> list[str]:
        """What follows the name of the command in the first line of the help."""
        arguments = [param for param in self.params if param.param_type_name == "argument"]
        names = (f"{arg.metavar}" if arg.required else f"[{arg.metavar}]" for arg in arguments)
        return ["[OPTIONS]", *names]

    def format_options(self, ctx: typer.Context, formatter: _Formatter) -> None:  # type: ignore[override]
        """Write the lists of arguments and options."""
        _write_param_help(self, ctx, formatter)


class Listed(Protocol):
    """Commands by name. `sections` has their summaries by name, under the headings of the help."""

    sections: dict[str, dict[str, str]]

    def __getitem__(self, name: str) -> BaseCommand: ...

    def __iter__(self) -> Iterator[str]: ...


class Group(TyperGroup, BaseCommand):
    """`nonsuch`, or a command that has others below it."""

    commands: Listed  # type: ignore[assignment]

    def prepare(self, arguments: Sequence[str]) -> None:
        """Called before the arguments are read."""

    def parse_args(self, ctx: typer.Context, args: list[str]) -> list[str]:  # type: ignore[override]
        """Parse the arguments."""
        self.prepare(args)
        args = usage_hints.with_dashes(args, [*self.commands])
        if args and args[0] not in [*self.commands]:
            names = {parameter.name for parameter in self.params}
            if advice := usage_hints.advice_on_command(args[0], names):
                raise LocalError(f"No such command {args[0][:80]!r}: {advice}")
        return super().parse_args(ctx, args)

    def format_options(self, ctx: typer.Context, formatter: _Formatter) -> None:  # type: ignore[override]
        """Write the list of commands, without importing them, and then the options."""
        width = max(map(len, self.commands))
        for title, summaries in self.commands.sections.items():
            with formatter.section(title):
                formatter.write_dl([(name.ljust(width), text) for name, text in summaries.items()])
        _write_param_help(self, ctx, formatter)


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


def group_of(name: str, text: str, function: FunctionType, below: Listed) -> BaseCommand:
    """The command of a function, with other commands `below` it."""
    commands = typer_of(name, text)
    commands.callback()(_wrap_for_typer(function))
    command = get_command(commands)
    assert isinstance(command, Group)
    command.commands = below
    return command


def command_of(
    name: str, text: str, function: FunctionType, ending: Epilog | None, *, takes_unknown: bool
) -> BaseCommand:
    """The command of a function. If it `takes_unknown` options, they are in `Context.args`."""
    commands = typer_of(name, text)
    commands.command(name, cls=_LeafCommand, help=text)(_wrap_for_typer(function))
    command = get_command(commands)
    assert isinstance(command, _LeafCommand)
    command.ignore_unknown_options, command.ending = takes_unknown, ending
    return command


def _assign_extra_words(context: typer.Context, values: dict[str, object], names: set[str]) -> None:
    """Give a word that is left over to the option that it must be meant for.

    If an option has the text, the word in the position of the message is left over too.
    """
    has_text = not values.keys().isdisjoint(("template", "file"))
    message = values.get("message")
    words = [message, *context.args] if has_text and isinstance(message, str) else context.args
    if name := usage_hints.meant_parameter(f"{context.info_name}", words, names - values.keys()):
        values[name], context.args = words[0], []
        if has_text:
            values.pop("message", None)


def _refuse_extra_words(context: typer.Context) -> None:
    if context.args and not context.ignore_unknown_options:
        for word in context.params.values():
            if isinstance(word, str) and has_invitation(word):
                read_address(word)  # If a space has cut it, the extra word may be its key.
        advice = usage_hints.advice_on_words(context.args, context.params)
        advice = advice or f"see {context.command_path} --help"
        raise LocalError(f"extra argument {' '.join(context.args)[:80]!r}: {advice}")


def _parse_parameter(value: object, parameter: _Parameter, kind: object) -> object:
    """A plug-in may have declared the parameter with Typer itself."""
    declared = Declared(
        metavar=parameter.metavar,
        least=parameter.min,
        most=parameter.max,
        is_argument=parameter.param_type_name != "option",
    )
    return parameter_types.parse_value(value, parameter.name, declared, kind)


def _wrap_for_typer(function: FunctionType) -> FunctionType:
    """The same function, with Typer's classes in its annotations."""

    @functools.wraps(function)
    def command(**arguments: object) -> object:
        return function(**arguments)

    hints, signature = get_type_hints(function, include_extras=True), inspect.signature(function)
    command.__annotations__ = {name: _typer_annotation(hint) for name, hint in hints.items()}
    # Some versions of Typer read the signature, which would be that of the wrapped function.
    parameters = [
        parameter.replace(annotation=command.__annotations__.get(name, parameter.empty))
        for name, parameter in signature.parameters.items()
    ]
    command.__signature__ = signature.replace(parameters=parameters)  # type: ignore[attr-defined]
    return cast(FunctionType, command)


def _typer_annotation(hint: object) -> object:
    if get_origin(hint) is not Annotated:
        return typer.Context if hint is Context else hint
    kind, *marks = get_args(hint)
    marks = [_typer_parameter(mark) if isinstance(mark, Declared) else mark for mark in marks]
    return Annotated[kind, *marks]


def _typer_parameter(declared: Declared) -> object:
    return (typer.Argument if declared.is_argument else typer.Option)(
        *declared.flags,
        metavar=declared.metavar,
        help=declared.help,
        min=declared.least,
        max=declared.most,
        show_default=declared.usual,
        callback=declared.check,
    )
