"""People on other machines take part with what they are told to type."""

from __future__ import annotations

import re
import shlex
import shutil
import socket
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from tests.lab.machines import Lab
    from tests.processes.conftest import Process

ANY = "any host"
KEPT = ("--host", ANY, "--token-file", "pool.token")
OPEN = ("--host", ANY, "--insecure")
PEER = ("6000", *OPEN, "--journal", "off", "--verbose")

NODES = {
    "pool": ((*KEPT, "--journal", "off"), "miner joined"),
    "race keeper": (KEPT, "node joined"),
    "gossip": ((ANY, "", "genesis", "--block-seconds", "1"), "peer connected"),
    "peer A": (PEER, "peer joined"),
    "peer B": ((*PEER, "--coins", "--reward", "7", "--network", "class 3"), "peer joined"),
    "coordinator": ((*OPEN, "--journal", "off"), "agent joined"),
}
"""By command: its arguments if others can join, and what it logs when one has."""


def printed_by(node: Process) -> str:
    """The command that a node prints for others, to run in zsh, where brackets need quotes."""
    node.wait_for_complaint("type:\n  ")
    printed = re.search(r"type:\n  (.*)\n", node.errors)
    assert printed
    return shlex.join([shutil.which("zsh") or "sh", "-c", printed[1]])


@pytest.mark.parametrize("any_host", ["0.0.0.0", "::"], ids=["IPv4", "IPv6"])
@pytest.mark.parametrize("command", NODES)
def test_what_a_node_prints_for_others_works_on_another_machine(
    lab: Lab, command: str, any_host: str
) -> None:
    teacher, student = lab.machine("teacher"), lab.machine("student")
    arguments, joined = NODES[command]
    for machine in (teacher, student):
        if any_host == "::":
            machine.move_to_ipv6()
    token = teacher.folder / "pool.token"
    token.write_text("a word that only this class knows")
    token.chmod(0o600)
    node = teacher.start(*command.split(), *(word.replace(ANY, any_host) for word in arguments))
    student.type(printed_by(node))
    node.wait_for_complaint(joined)


def test_peers_that_join_over_ipv6_can_be_called_by_others(lab: Lab) -> None:
    teacher, anna, ben = machines = [lab.machine(name) for name in ("teacher", "anna", "ben")]
    for machine in machines:
        machine.move_to_ipv6()
    anna.type(printed_by(teacher.start("peer", "A", "6000", "--host", "::", "--insecure")))
    other = ben.start("peer", "ben", "6000", f"[{teacher.address}]:6000", "--discover", "--json")
    other.wait_for("peer discovered", address=f"[{anna.address}]:6000")


def test_a_gossip_miner_without_its_tcp_port_prints_no_command(lab: Lab) -> None:
    teacher = lab.machine("teacher")
    with teacher.entered(), socket.create_server(("0.0.0.0", 5000)):
        miner = teacher.start("gossip", "0.0.0.0", "genesis", "--block-seconds", "1", "--verbose")
        miner.wait_for_complaint("to let others join, change the port")
        miner.wait_for_complaint("height=2")
    assert "type:" not in miner.errors


def test_a_pool_on_all_ipv6_addresses_has_ipv4_miners_too(lab: Lab) -> None:
    teacher, student = lab.machine("teacher"), lab.machine("student")
    pool = teacher.start("pool", "--host", "::", "--insecure", "--journal", "off", "--json")
    pool.wait_for("listening")
    student.start("miner", teacher.address, "--threads", "1", "--name", "anna", "--json")
    pool.wait_for("miner joined", miner="anna")
