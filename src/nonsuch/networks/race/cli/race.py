"""`nonsuch race`: start the nodes of a race, each in its own process, and print their lines."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Annotated

import msgspec

from nonsuch import LocalError
from nonsuch.cli import EXIT_BAD_INPUT, options
from nonsuch.cli.join_instructions import joinable, print_invitation
from nonsuch.cli.options import option
from nonsuch.cli.terminal import output, print_json, printable
from nonsuch.live.child_processes import Child, Children
from nonsuch.live.run import run_until_signal
from nonsuch.networks.race.cli.node import (
    CLIENTS,
    SETTINGS,
    Clients,
    Finish,
    JournalName,
    LedgerName,
)
from nonsuch.networks.race.settings import RACE_NODES, RACE_PORT, RaceSettings
from nonsuch.support.text.addresses import PORT_MAX
from nonsuch.web.observations import LINE, observed_line

NODES_MAX = 16
"""Each node is a process."""


@joinable(CLIENTS)
def race(
    ledger: LedgerName = "ledger.json",
    nodes: Annotated[int, option("N", "Number of nodes", least=1, most=NODES_MAX)] = RACE_NODES,
    port: Annotated[
        int,
        option(
            "PORT",
            "Port of the first node; the others use the next",
            least=1,
            most=PORT_MAX - NODES_MAX,
        ),
    ] = RACE_PORT,
    difficulty: int = SETTINGS.difficulty,
    finish: Finish = False,
    threads: options.NodeThreads = 1,
    *,
    listening: Clients,
    json: options.JsonLines = False,
    journal: JournalName = None,
) -> int:
    """The nodes are called Node1, Node2 and so on. Each runs in its own process.

    `nonsuch race send TEXT` gives them a transaction. The node that finds the nonce first writes it
    into the ledger. Ctrl-C stops all nodes. If they all exit by themselves, the exit code is 2.
    With --journal PATH, the journals of the nodes are PATH.Node1, PATH.Node2 and so on.

    Example: nonsuch race --ledger ledger.json
    """
    RaceSettings(difficulty=difficulty)
    host = listening.host
    shared = ["--ledger", ledger, "--difficulty", str(difficulty), "--threads", str(threads)]
    shared += ["--host", host, *(["--finish"] if finish else []), *(["--json"] if json else [])]
    shared += ["--insecure"] if listening.insecure else []
    children = [
        _node_process(f"Node{index + 1}", port + index, journal, shared) for index in range(nodes)
    ]
    print_invitation([(host, port + number) for number in range(nodes)])
    nodes_run = _NodeProcesses(json=json)
    run_until_signal(lambda: nodes_run.run(children))
    return nodes_run.code


def _node_process(name: str, port: int, journal: str | None, shared: Sequence[str]) -> Child:
    arguments = ["race", "node", name, str(port), *shared]
    if journal is not None:
        arguments += ["--journal", journal if journal == "off" else f"{journal}.{name}"]
    return Child(name, tuple(arguments))


class _NodeProcesses:
    """Runs the processes of the nodes, and prints their lines.

    If one ends because of invalid input, such as a port in use, the others are stopped, and the
    command has the same exit code.
    """

    def __init__(self, *, json: bool) -> None:
        self._json = json
        self._running = 0
        self._has_ended = asyncio.Event()
        self.code = 0

    async def run(self, children: Sequence[Child]) -> None:
        """Run the processes until this is cancelled. Raises `LocalError` if all have ended."""
        processes = Children(self._print_line, self._on_exit)
        self._running = len(children)
        try:
            for child in children:
                await processes.start(child)
            await self._has_ended.wait()
        finally:
            await processes.close()
        if not self.code:
            raise LocalError("all nodes have exited; the lines above say why")

    def _print_line(self, name: str, line: str) -> None:
        if self._json:
            print_json(_with_process_name(line, name))
        else:
            output.print(printable(line))

    def _on_exit(self, name: str, status: int) -> None:
        self._print_line(name, f"{name} has exited with status {status}")
        self._running -= 1
        if status == EXIT_BAD_INPUT:
            self.code = EXIT_BAD_INPUT
        if not self._running or status == EXIT_BAD_INPUT:
            self._has_ended.set()


def _with_process_name(line: str, name: str) -> str:
    observed = observed_line(line, name, 0.0)
    if observed.fact == LINE:
        return msgspec.json.encode({"event": LINE, "process": name, "text": line}).decode()
    return f'{line.rstrip()[:-1]}, "process": {msgspec.json.encode(name).decode()}}}'
