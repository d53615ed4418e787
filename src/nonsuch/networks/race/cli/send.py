"""`nonsuch race send`: give a transaction to all nodes of a race, and print their answers."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from typing import Annotated

from nonsuch import LocalError
from nonsuch.cli import EXIT_BAD_INPUT, EXIT_NO, EXIT_SIGNAL
from nonsuch.cli.input_lines import read_texts
from nonsuch.cli.neighbours import read_addresses
from nonsuch.cli.options import argument
from nonsuch.cli.terminal import errors, output, printable
from nonsuch.errors import check_text
from nonsuch.live.run import run_until_signal
from nonsuch.networks.race.messages import ACCEPTED, TOO_LATE
from nonsuch.networks.race.settings import RACE_NODES, RACE_PORT
from nonsuch.networks.race.submitting import Unanswered, send_text
from nonsuch.support.text.addresses import HostPort


def send(
    text: Annotated[str, argument("TEXT", "Transaction, or - for one in each typed line")],
    nodes: Annotated[list[str] | None, argument("NODE…", "Nodes: [HOST:]PORT or a file")] = None,
) -> int:
    """All nodes get the text at the same time, and the command prints their answers.

    Without NODE, these are the three nodes of `nonsuch race`, at the ports 5000 to 5002. The exit
    code is 1 if a node refuses a text, or if it comes too late for all nodes. It is 2 if a node
    does not answer. The others still get the text.

    Example: nonsuch race send "Your transaction data"
    """
    check_text(text, "TEXT")
    typed = nodes or [str(RACE_PORT + number) for number in range(RACE_NODES)]
    # A node that got the text twice would begin a second race.
    addresses = read_addresses(typed, "NODE", RACE_PORT)
    codes = {0}

    def refuse(reason: str) -> None:
        errors.print(f"nonsuch: {reason}")
        codes.add(EXIT_BAD_INPUT)

    async def send_all() -> None:
        if text != "-":
            codes.update(await _send_to_all(text, addresses))
        elif sys.stdin is not None:
            if sys.stdin.isatty():
                errors.print("type one transaction in each line; Ctrl-C ends", dim=True)
            async for line in read_texts(sys.stdin.fileno(), refuse):
                codes.update(await _send_to_all(line, addresses))

    signal = run_until_signal(send_all)
    return EXIT_SIGNAL + signal if signal else max(codes)


async def _send_to_all(text: str, addresses: Sequence[HostPort]) -> list[int]:
    """Send one transaction and print the answers. Returns the exit codes that apply."""
    replies = await send_text(text, addresses)
    codes = list(map(_print_reply, addresses, replies))
    if ACCEPTED not in replies and any(isinstance(reply, Unanswered) for reply in replies):
        errors.print("nonsuch: the text may still arrive: read the ledger before you send it again")
    elif ACCEPTED not in replies:
        errors.print("nonsuch: no node has entered a race; the lines above say why")
        codes.append(EXIT_NO)
    elif any(codes):  # The advice above would otherwise lead to a second entry.
        errors.print(
            "nonsuch: a node has accepted the text, so do not send it again: it may get a second"
            " entry"
        )
    return codes


def _print_reply(address: HostPort, reply: str | LocalError) -> int:
    if isinstance(reply, LocalError):
        is_there = isinstance(reply, Unanswered)
        advice = "check the node and the network" if is_there else "start the node"
        errors.print(printable(f"nonsuch: {reply}: {advice}, or correct its address"))
        return EXIT_BAD_INPUT
    output.print(printable(f"{address}  {' '.join(reply.split())}"))
    return 0 if reply == ACCEPTED or reply.startswith(TOO_LATE) else EXIT_NO
