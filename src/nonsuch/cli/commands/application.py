"""`nonsuch` as an application of Typer, which imports each command at its first use."""

from __future__ import annotations

import inspect
import logging
from collections import UserDict
from collections.abc import Sequence
from types import FunctionType

import typer

from nonsuch import LocalError, __version__, registry
from nonsuch.cli import importing
from nonsuch.cli.commands.command_list import own_networks
from nonsuch.cli.typer_commands import BaseCommand, Group, command_of, group_of, typer_of
from nonsuch.registry import Command, Network
from nonsuch.system.programs import with_local_examples
from nonsuch.text.program_name import as_typed, command_names, program

_log = logging.getLogger("nonsuch")


class _LazyCommands(UserDict[str, "BaseCommand | tuple[Network, Command]"]):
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

    def __getitem__(self, name: str) -> BaseCommand:
        command = super().__getitem__(name)
        if isinstance(command, tuple):
            command = self.data[name] = _import_command(name, *command)
        return command


class _RootCli(Group):
    """`nonsuch`. Looking for plug-ins takes time, so its own commands run without it."""

    commands: _LazyCommands

    def __init__(self, **attributes: object) -> None:
        super().__init__(**attributes)  # type: ignore[arg-type]
        self.commands = _LazyCommands(*own_networks())
        command_names.update(self.commands)

    def prepare(self, arguments: Sequence[str]) -> None:
        """Add the commands of plug-ins, unless the arguments name one of our own."""
        if arguments and arguments[0] not in (*self.commands, "--version"):
            for network in registry.plug_ins().values():
                self.commands.add(network)
            command_names.update(self.commands)


def app() -> typer.Typer:
    """The command line."""
    commands = typer_of("nonsuch", "Distributed proof of work: find the nonce such that…", _RootCli)
    commands.info.epilog = f"Each command has an example in its help: {program()} up --help"
    commands.callback()(_global_options)
    return commands


def run_app(arguments: Sequence[str]) -> object:
    """The result of a command line. Raises `LocalError`, also for what Typer refuses."""
    try:
        return app()(arguments, prog_name=program(), standalone_mode=False)
    except typer.TyperException as error:
        raise LocalError(error.format_message()) from None


def _import_command(name: str, network: Network, command: Command) -> BaseCommand:
    with importing():
        function = network.load(command.place, FunctionType)
    text = as_typed(f"{command.summary}.\n\n{with_local_examples(inspect.getdoc(function) or '')}")
    if command.commands:
        below = _LazyCommands(Network(network.package, command.commands, "Commands"))
        return group_of(name, text, function, below)
    ending = network.load(command.epilog, FunctionType) if command.epilog else None
    return command_of(name, text, function, ending, takes_unknown=command.takes_unknown)


def _show_version(wanted: bool) -> None:
    if wanted:
        typer.echo(f"nonsuch {__version__}")
        raise typer.Exit


def _global_options(
    _version: bool = typer.Option(
        False, "--version", callback=_show_version, is_eager=True, help="Show the version and exit."
    ),
) -> None:
    pass
