"""`nonsuch`: the list of all commands, and the place where errors become exit codes.

0    done; also if a signal stopped a command that runs until it is stopped
1    the answer is no (not found, not valid), or the reader of the output has gone
2    invalid input, or an error of the system such as a full disk; a line on standard error says why
130  stopped by Ctrl-C before the end (143 by a termination signal)
"""

from __future__ import annotations

import inspect
import logging
import os
import sys
import traceback
from collections import UserDict
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from importlib import import_module
from typing import NamedTuple, Protocol

import typer
from typer.core import TyperGroup
from typer.main import get_command

from nonsuch import LocalError, __version__
from nonsuch.cli import EXIT_BAD_INPUT, importing
from nonsuch.cli.parameters import Command, completed
from nonsuch.cli.terminal import errors, escape_unwritable, output, printable
from nonsuch.search.machine import refusals_told
from nonsuch.text.program import PROGRAM_VARIABLE, as_typed, program


class _Listed(NamedTuple):
    """A command in the list.

    `place` is `module:function` in this folder. The command's help is the summary, and then the
    docstring of the function. If it `has_commands`, `_LISTS` has them by its name. If it
    `has_parameters`, it takes the parameters of experiments as options that Typer does not know.
    """

    place: str
    summary: str
    has_presets: bool = False
    has_commands: bool = False
    has_parameters: bool = False


_LISTS: Mapping[str, Mapping[str, Mapping[str, _Listed]]] = {
    "nonsuch": {
        "Start here": {
            "up": _Listed("commands.up:up", "Run a network and watch it in a browser"),
            "learn": _Listed("commands.replay:learn", "Show a first lesson in a browser"),
            "solve": _Listed(
                "commands.solve:solve", "Find a nonce on this machine", has_presets=True
            ),
        },
        "Nonces and speed": {
            "verify": _Listed("commands.verify:verify", "Check a nonce", has_presets=True),
            "bench": _Listed("commands.bench:bench", "Compare the search with a hashlib loop"),
            "info": _Listed("commands.info:info", "Show the search code and its speed"),
        },
        "Pool": {
            "pool": _Listed(
                "pool:pool", "Run a pool, or a relay to another pool", has_commands=True
            ),
            "miner": _Listed("miner:miner", "Search nonces for a pool"),
            "submit": _Listed("submit:submit", "Have a pool find a nonce", has_presets=True),
            "status": _Listed("status:status", "Show the state of a pool or a job"),
            "cancel": _Listed("status:cancel", "Withdraw a job from a pool"),
        },
        "Other networks": {
            "race": _Listed("race:race", "Run nodes that race for one nonce", has_commands=True),
            "gossip": _Listed("gossip:gossip", "Run a miner that sends its blocks by UDP"),
            "peer": _Listed("peer:peer", "Run a peer with a chain of transactions"),
            "ask": _Listed("peer:ask", "Send a request to a peer"),
            "coordinator": _Listed("coordinator:coordinator", "Hand out block headers to agents"),
            "agent": _Listed("coordinator:agent", "Search headers for a coordinator"),
            "bitcoin": _Listed(
                "bitcoin:bitcoin", "Run a pool for Bitcoin miners", has_commands=True
            ),
        },
        "Classes and experiments": {
            "contest": _Listed("contest:contest", "Run a contest for a class", has_commands=True),
            "simulate": _Listed("commands.simulate:simulate", "Test a network in virtual time"),
            "study": _Listed(
                "study:study", "Measure delays, attacks and difficulty rules", has_parameters=True
            ),
        },
        "Files": {
            "replay": _Listed("commands.replay:replay", "Show a recording in a browser"),
            "journal": _Listed(
                "commands.journal:journal", "Copy, restore or mend a journal", has_commands=True
            ),
            "files": _Listed("commands.files:files", "Write a script or unit of the documentation"),
        },
    },
    "pool": {"Commands": {"status": _Listed("status:status", "Show the state of a pool or a job")}},
    "race": {
        "Commands": {
            "node": _Listed("racenode:node", "Run one node of a race"),
            "keeper": _Listed("racenode:keeper", "Share a ledger with other machines"),
            "ledger": _Listed("raceledger:ledger", "Show a ledger and the wins of each node"),
        }
    },
    "bitcoin": {
        "Commands": {
            "pool": _Listed("bitcoinpool:pool", "Run a pool in front of your own node"),
            "miner": _Listed("bitcoinminer:miner", "Search nonces for any Stratum pool"),
            "node": _Listed("bitcoin:node", "Run a Bitcoin node for tests"),
            "doctor": _Listed("bitcoinaccess:doctor", "Check a Bitcoin node for a pool"),
            "audit": _Listed("bitcoinaudit:audit", "Check what shared blocks have paid"),
        }
    },
    "contest": {
        "Commands": {
            "check": _Listed("contestcheck:check", "Compute the marks of a contest again"),
        }
    },
    "journal": {
        "Commands": {
            "backup": _Listed("commands.journal:back_up_journal", "Copy a journal"),
            "restore": _Listed("commands.journal:restore_journal", "Replace a journal by a copy"),
            "mend": _Listed(
                "commands.journal:mend_journal", "Drop what follows damage in a journal"
            ),
        }
    },
}
"""The commands below `nonsuch`, `nonsuch pool` and so on, under the headings of their help."""


class _Commands(UserDict[str, "Command | _Listed"]):
    """Commands by name. A command is imported when it is first asked for."""

    def __getitem__(self, name: str) -> Command:
        command = super().__getitem__(name)
        if isinstance(command, _Listed):
            command = self.data[name] = _imported(name, command)
        return command


class _Formatter(Protocol):
    """What writes a help text. Typer does not publish its class."""

    def section(self, name: str) -> AbstractContextManager[None]: ...

    def write_dl(self, rows: Sequence[tuple[str, str]]) -> None: ...


def _write_parameters(command: Command, context: typer.Context, formatter: _Formatter) -> None:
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


class _Single(Command):
    """A command without others below it. Its help shows an argument by its name: `POOL`.

    Typer would write `{POOL}` and `POOL <str>`.
    """

    def collect_usage_pieces(self, ctx: object) -> list[str]:
        """What follows the name of the command in the first line of the help."""
        arguments = [each for each in self.params if each.param_type_name == "argument"]
        names = (f"{each.metavar}" if each.required else f"[{each.metavar}]" for each in arguments)
        return ["[OPTIONS]", *names]

    def format_options(self, ctx: typer.Context, formatter: _Formatter) -> None:  # type: ignore[override]
        """Write the lists of arguments and options."""
        _write_parameters(self, ctx, formatter)


class _Open(_Single):
    """A command with the parameters of an experiment. The help shows them if it is named."""

    ignore_unknown_options = True

    def parse_args(self, ctx: typer.Context, args: list[str]) -> list[str]:  # type: ignore[override]
        """Parse the arguments; unknown ones become `ctx.args`."""
        if not {"-h", "--help"}.isdisjoint(args):
            from nonsuch.cli.studyasked import parameters_text

            self.epilog = parameters_text(args)
        return super().parse_args(ctx, args)


class _Group(TyperGroup, Command):
    """`nonsuch`, or a command that has others below it."""

    def __init__(self, *, name: str, **attributes: object) -> None:
        super().__init__(name=name, **attributes)  # type: ignore[arg-type]
        self._sections = _LISTS[name]
        listed = {name: each for part in self._sections.values() for name, each in part.items()}
        self.commands = _Commands(listed)  # type: ignore[assignment]

    def format_options(self, ctx: typer.Context, formatter: _Formatter) -> None:  # type: ignore[override]
        """Write the list of commands, without importing them, and then the options."""
        width = max(map(len, self.commands))
        for title, listed in self._sections.items():
            with formatter.section(title):
                formatter.write_dl(
                    [(name.ljust(width), each.summary) for name, each in listed.items()]
                )
        _write_parameters(self, ctx, formatter)


def app() -> typer.Typer:
    """The command line."""
    commands = _typer("nonsuch", "Distributed proof of work: find the nonce such that…")
    commands.info.epilog = f"Each command has an example in its help: {program()} up --help"
    commands.callback()(_options)
    return commands


def _typer(name: str, text: str) -> typer.Typer:
    return typer.Typer(
        name=name,
        help=text,
        cls=_Group,
        invoke_without_command=name != "nonsuch",
        add_completion=False,
        pretty_exceptions_enable=False,
        context_settings={"help_option_names": ["-h", "--help"]},
        rich_markup_mode=None,  # Plain help fits any width.
    )


def _imported(name: str, command: _Listed) -> Command:
    """Import the function of a command, and make the command of it."""
    module, _, function_name = command.place.partition(":")
    with importing():
        from nonsuch.cli.options import PRESET_TABLE

        function = getattr(import_module(f"nonsuch.cli.{module}"), function_name)
    text = as_typed(f"{command.summary}.\n\n{inspect.getdoc(function)}")
    commands = _typer(name, text)
    if command.has_commands:
        commands.callback()(function)
    else:
        commands.command(
            name,
            cls=_Open if command.has_parameters else _Single,
            help=text,
            epilog=PRESET_TABLE if command.has_presets else None,
        )(function)
    made = get_command(commands)
    assert isinstance(made, Command)
    return made


def _show_version(wanted: bool) -> None:
    if wanted:
        typer.echo(f"nonsuch {__version__}")
        raise typer.Exit


def _options(
    _version: bool = typer.Option(
        False, "--version", callback=_show_version, is_eager=True, help="Show the version and exit."
    ),
) -> None:
    pass


class _Notices(logging.Handler):
    """Writes each record of the package's log as a dim line on standard error."""

    def emit(self, record: logging.LogRecord) -> None:
        errors.print(f"nonsuch: {printable(as_typed(record.getMessage()))}", dim=True)


def run(arguments: Sequence[str] | None = None) -> int:
    """Run the command line, by default with the arguments of the process; return the exit code."""
    escape_unwritable()
    os.environ[PROGRAM_VARIABLE] = program()  # for child processes
    log = logging.getLogger("nonsuch")
    if not log.handlers:
        log.addHandler(_Notices())
        log.setLevel(logging.INFO)
    given = list(sys.argv[1:] if arguments is None else arguments)
    return _run(completed(given) or ["--help"])


def _run(arguments: list[str]) -> int:
    try:
        with refusals_told():
            code = app()(arguments, prog_name=program(), standalone_mode=False)
    except LocalError as error:
        return _complain(str(error))
    except typer.TyperException as error:
        return _complain(error.format_message())
    except OSError as error:
        if output.is_writable():
            return _complain(_unexpected(error))
        # Python flushes standard output once more at exit, and would complain again.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return _complain(f"cannot write the result: {error.strerror or error}")
    return code if isinstance(code, int) else 0


def _unexpected(error: OSError) -> str:
    """Describe an error that no command has explained, with the last of our functions before it."""
    places = [
        f"{frame.f_globals.get('__name__')}.{frame.f_code.co_qualname}"
        for frame, _line in traceback.walk_tb(error.__traceback__)
    ]
    ours = [place for place in places if place.startswith("nonsuch.")]
    file = "" if error.filename is None else f"{error.filename}: "
    return f"error of the operating system in {ours[-1]}: {file}{error.strerror or error}"


def _complain(message: str) -> int:
    # The message may contain a peer's text, such as the reason why a pool refuses a miner.
    print(f"nonsuch: {printable(as_typed(' '.join(message.split())))}", file=sys.stderr)
    return EXIT_BAD_INPUT
