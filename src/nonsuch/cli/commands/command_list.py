"""The list of all commands: those that belong to no network, and those of the built-in networks."""

from __future__ import annotations

from nonsuch import registry
from nonsuch.registry import Command, Network

_PRESETS = "nonsuch.cli.options:preset_table"

_GENERAL = {
    "Start here": {
        "up": Command(".up:up", "Run a network and watch it in a browser", epilog=".up:names"),
        "solve": Command(".solve:solve", "Find a nonce on this machine", epilog=_PRESETS),
    },
    "Nonces and speed": {
        "verify": Command(".verify:verify", "Check a nonce", epilog=_PRESETS),
        "bench": Command(".bench:bench", "Compare the search with a hashlib loop"),
        "info": Command(".info:info", "Show the search code and its speed"),
    },
    "Simulation and files": {
        "simulate": Command(
            ".simulate:simulate", "Test a network in virtual time", epilog=".simulate:names"
        ),
        "replay": Command(".replay:replay", "Show a recording in a browser"),
        "journal": Command(
            ".journal:journal",
            "Back up, restore, repair or verify a journal",
            {
                "backup": Command(".journal:back_up_journal", "Copy a journal"),
                "restore": Command(".journal:restore_journal", "Replace a journal by a copy"),
                "mend": Command(".journal:mend_journal", "Repair a damaged journal"),
                "verify": Command(".journal_verify:verify_journal", "Check every rule of a chain"),
            },
        ),
        "token": Command(".token:token", "Write a new token into a file"),
        "files": Command(".files:files", "Write a sample script or configuration file"),
    },
    "Teaching": {
        "learn": Command(".replay:learn", "Show a first lesson in a browser"),
    },
    "Experiments": {
        "study": Command(
            "nonsuch.study.cli.study:study",
            "Measure delays, attacks and difficulty rules",
            epilog="nonsuch.study.cli.arguments:parameters_text",
            takes_unknown=True,
        ),
    },
}
"""The commands that belong to no network, under the headings of the help."""

_LAST = {"Simulation and files": 1, "Teaching": 2, "Bitcoin": 3, "Experiments": 4}
"""The order of the headings that follow the five systems."""


def own_networks() -> list[Network]:
    """All that have commands, except plug-ins, in the order of the help."""
    general = [Network("nonsuch.cli.commands", listed, title) for title, listed in _GENERAL.items()]
    networks = [*general, *registry.own_declarations()]
    return sorted(networks, key=lambda network: _LAST.get(network.section, 0))
