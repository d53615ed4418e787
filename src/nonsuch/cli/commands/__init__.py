"""`nonsuch`: the list of all commands, and the place where errors become exit codes.

0    done; also if a signal stopped a command that runs until it is stopped
1    the answer is no (not found, not valid), or the reader of the output has gone
2    invalid input, or an error of the system such as a full disk; a line on standard error says why
3    `nonsuch check` cannot tell
130  stopped by Ctrl-C before the end (143 by a termination signal)
"""

from __future__ import annotations

import inspect
import logging
import os
import sys
import traceback
from collections import UserDict
from collections.abc import Sequence
from types import FunctionType

import typer

from nonsuch import LocalError, __version__, registry
from nonsuch.cli import EXIT_BAD_INPUT, importing
from nonsuch.cli.parameters import Group, Reading, command_of, completed, group_of, typer_of
from nonsuch.cli.terminal import errors, escape_unwritable, output, printable
from nonsuch.registry import Command, Network
from nonsuch.search.machine import refusals_told
from nonsuch.system.console import prepare_streams
from nonsuch.system.programs import with_local_examples
from nonsuch.text.program import as_typed, command_names, pass_program_on, program

_log = logging.getLogger("nonsuch")

_PRESETS = "nonsuch.cli.options:preset_table"

_GENERAL = {
    "Start here": {
        "up": Command(".up:up", "Run a network and watch it in a browser", epilog=".up:names"),
        "learn": Command(".replay:learn", "Show a first lesson in a browser"),
        "solve": Command(".solve:solve", "Find a nonce on this machine", epilog=_PRESETS),
    },
    "Nonces and speed": {
        "verify": Command(".verify:verify", "Check a nonce", epilog=_PRESETS),
        "bench": Command(".bench:bench", "Compare the search with a hashlib loop"),
        "info": Command(".info:info", "Show the search code and its speed"),
    },
    "Classes and experiments": {
        "check": Command(
            ".check:check", "Find mistakes in your miner, pool or peer", epilog=".check:names"
        ),
        "simulate": Command(
            ".simulate:simulate", "Test a network in virtual time", epilog=".simulate:names"
        ),
        "study": Command(
            "nonsuch.study.cli.study:study",
            "Measure delays, attacks and difficulty rules",
            epilog="nonsuch.study.cli.arguments:parameters_text",
            takes_unknown=True,
        ),
    },
    "Files": {
        "replay": Command(".replay:replay", "Show a recording in a browser"),
        "journal": Command(
            ".journal:journal",
            "Back up, restore or repair a journal",
            {
                "backup": Command(".journal:back_up_journal", "Copy a journal"),
                "restore": Command(".journal:restore_journal", "Replace a journal by a copy"),
                "mend": Command(".journal:mend_journal", "Repair a damaged journal"),
            },
        ),
        "token": Command(".token:token", "Write a new token into a file"),
        "files": Command(".files:files", "Write a sample script or configuration file"),
    },
}
"""The commands that belong to no network, under the headings of the help."""


class _Commands(UserDict[str, "Reading | tuple[Network, Command]"]):
    """Commands by name, and their `sections` in the help. Each is imported at its first use."""

    def __init__(self, *networks: Network) -> None:
        super().__init__()
        self.sections: dict[str, dict[str, str]] = {}
        for network in networks:
            self.add(network)

    def add(self, network: Network) -> None:
        """Add the commands of a network. A plug-in cannot replace another command."""
        for name, command in network.commands.items():
            if name in self.data:
                _log.warning(
                    "the command %s of the plug-in %s is left out: another command has this name",
                    name,
                    network.package,
                )
                continue
            self.data[name] = network, command
            self.sections.setdefault(network.section, {})[name] = command.summary

    def __getitem__(self, name: str) -> Reading:
        command = super().__getitem__(name)
        if isinstance(command, tuple):
            command = self.data[name] = _imported(name, *command)
        return command


class _Program(Group):
    """`nonsuch`. Looking for plug-ins takes time, so its own commands run without it."""

    commands: _Commands

    def __init__(self, **attributes: object) -> None:
        super().__init__(**attributes)  # type: ignore[arg-type]
        general = [Network(__name__, listed, title) for title, listed in _GENERAL.items()]
        self.commands = _Commands(*general[:2], *registry.built_in().values(), *general[2:])
        command_names.update(self.commands)

    def prepare(self, arguments: Sequence[str]) -> None:
        """Add the commands of plug-ins, unless the arguments name one of our own."""
        if arguments and arguments[0] not in (*self.commands, "--version"):
            for network in registry.plug_ins().values():
                self.commands.add(network)
            command_names.update(self.commands)


def app() -> typer.Typer:
    """The command line."""
    commands = typer_of("nonsuch", "Distributed proof of work: find the nonce such that…", _Program)
    commands.info.epilog = f"Each command has an example in its help: {program()} up --help"
    commands.callback()(_options)
    return commands


def _imported(name: str, network: Network, command: Command) -> Reading:
    """Import the function of a command, and make the command of it."""
    with importing():
        function = network.load(command.place, FunctionType)
    text = as_typed(f"{command.summary}.\n\n{with_local_examples(inspect.getdoc(function) or '')}")
    if command.commands:
        below = _Commands(Network(network.package, command.commands, "Commands"))
        return group_of(name, text, function, below)
    ending = network.load(command.epilog, FunctionType) if command.epilog else None
    return command_of(name, text, function, ending, takes_unknown=command.takes_unknown)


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
    prepare_streams()
    escape_unwritable()
    pass_program_on()
    if not _log.handlers:
        _log.addHandler(_Notices())
        _log.setLevel(logging.INFO)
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
    except MemoryError:  # A traceback would have the exit code of "the proof is invalid".
        return _complain("out of memory: check that each file is the right one, or free memory")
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
