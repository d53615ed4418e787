"""Nodes on Linux and on Windows in one network. These tests run on Linux, and start Wine.

If a program is killed while it sends, Wine 8 leaves that socket open. So no test here expects the
end of a killed node's connection, or takes its UDP port again.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Callable

import pytest

from nonsuch.search.cpu.backends import FEATURES_VARIABLE, NO_FEATURES
from tests.helpers.ports import free_ports, taken
from tests.processes.conftest import Network, Process, answer_of, exact, network
from tests.processes.test_gossip import TARGET, chain_of
from tests.windows.wine import PYTHON_VARIABLE, restart_server, windows_path

__all__ = ["network"]

pytestmark = [
    pytest.mark.skipif(PYTHON_VARIABLE not in os.environ, reason="needs dev.py windows"),
    pytest.mark.timeout(600),
]

LINUX, WINDOWS = "Linux", "Windows"

UPTO = 30_000_000
"""Many seconds for a miner that searches with hashlib, and about one with generated code."""


@pytest.fixture
def start(network: Network) -> Callable[..., Process]:
    """A function that starts a command on a system. A `Path` is written as that system has it."""

    def start(system: str, *words: object, **variables: str) -> Process:
        write, how = str, {}
        if system == WINDOWS:
            write, how = windows_path, {"before": ["wine"], "python": os.environ[PYTHON_VARIABLE]}
            variables["NONSUCH_CACHE"] = windows_path(network.folder / "cache")
        arguments = [write(each) if isinstance(each, os.PathLike) else str(each) for each in words]
        return network.start(*arguments, "--json", **how, **variables)

    return start


def test_a_job_outlives_a_kill_of_every_node_and_its_journal_changes_sides(network, start) -> None:
    def pool(system: str) -> Process:
        with taken(network.port):
            pass  # Wine closes the sockets of a killed pool a moment after its end.
        journal = network.folder / "pool.journal"
        options = ("--port", network.port, "--journal", journal, "--shard-seconds", 0.1, "-v")
        # Each system has its own state folder, so its miners cannot find the other's token.
        process = start(system, "pool", *options, "--insecure")
        process.wait_for("listening")
        return process

    def miner(system: str, features: str) -> Process:
        options = ("--name", system, "--threads", 1, "--verbose")
        return start(system, "miner", network.address, *options, **{FEATURES_VARIABLE: features})

    def is_killed_with_its_miner(process: Process, system: str) -> None:
        slow = miner(system, NO_FEATURES)
        slow.wait_for("worked")
        slow.kill()
        process.wait_for("lease lost")
        process.kill()

    on_linux = pool(LINUX)
    client = network.submit("Žluťoučký kůň", UPTO)
    job = on_linux.wait_for("job accepted")["job"]
    is_killed_with_its_miner(on_linux, WINDOWS)

    on_windows = pool(WINDOWS)
    assert on_windows.first("restored")["jobs"] == 1
    is_killed_with_its_miner(on_windows, LINUX)

    restart_server()
    again = pool(LINUX)
    assert again.first("restored")["jobs"] == 1
    miner(WINDOWS, "")
    answer = answer_of(client)
    assert (answer.job, answer.nonce) == (job, exact("Žluťoučký kůň", UPTO).nonce)
    assert not any(each.has_seen("cheated") for each in (on_linux, on_windows, again))
    again.signal(signal.SIGINT)
    assert again.wait() == 0


@pytest.mark.long
def test_gossip_miners_are_killed_and_go_on_with_each_other_s_blocks(network, start) -> None:
    places = [f"127.0.0.1:{port}" for port in free_ports(2)]

    def miner(system: str, number: int) -> Process:
        options = ["genesis"] * (number == 0) + ["--payload", "-", "--threads", 1]
        options += ["--target", TARGET, "--store", network.folder / f"{number}.blocks"]
        process = start(system, "gossip", places[number], places[1 - number], *options)
        process.wait_for("listening")
        return process

    def passes_on(sender: Process, receiver: Process, line: str) -> None:
        sender.say(line)
        receiver.first("block accepted", data=line)

    linux, windows = miner(LINUX, 0), miner(WINDOWS, 1)
    windows.first("block accepted", data="genesis")
    passes_on(windows, linux, "from Windows: é")
    passes_on(linux, windows, "from Linux: ř")
    windows.kill()
    linux.say("to a closed port")
    linux.wait_for("block mined", data="to a closed port")
    # A block is in the log before it is on disk, and the next one after that.
    linux.say("the last before the kill")
    linux.wait_for("block mined", data="the last before the kill")
    linux.kill()

    places[:] = [f"127.0.0.1:{port}" for port in free_ports(2)]
    restart_server()
    windows, linux = miner(WINDOWS, 0), miner(LINUX, 1)
    assert windows.first("restored")["height"] >= 3
    linux.first("block accepted", data="to a closed port")
    passes_on(windows, linux, "after the kills")
    assert [*chain_of(linux).values()][-1] == "after the kills"
