"""Nodes keep their promises with the sockets, the limits and the Python of a Mac (`model/`)."""

import asyncio
import os
import random
import socket
import subprocess
import sys
from collections import namedtuple
from pathlib import Path

import psutil
import pytest

from nonsuch import Target
from nonsuch.fleets.localhost import LocalHost
from nonsuch.live.sockets.listeners import open_server
from nonsuch.support.system import sockets
from nonsuch.support.system.priority import NICENESS, low_priority
from nonsuch.support.system.process_activity import Activity
from nonsuch.support.text.program_name import PROGRAM_VARIABLE, program, program_elsewhere
from nonsuch.web.listener import listen
from tests.helpers.needs import IPV6
from tests.helpers.ports import free_port

pytestmark = pytest.mark.posix

HOST, ANY = "127.0.0.1", "0.0.0.0"
SECONDS = 10
"""For a call that is refused at once."""


def on_a_mac(story):
    """A test that awaits `story(port)` in a new Python. The model cannot be undone in this one."""

    def test():
        call = f"{__name__}.{story.__name__}.story({free_port()})"
        command = [sys.executable, "-c", f"import asyncio, {__name__}; asyncio.run({call})"]
        done = subprocess.run(command, cwd=Path(__file__).parents[2], stderr=subprocess.PIPE)
        assert (done.returncode, b"Traceback" in done.stderr) == (0, False), done.stderr.decode()

    test.story = story
    return test


@on_a_mac
async def test_a_listener_shares_its_port_with_no_other(port):
    for first, second in ((HOST, ANY), (ANY, HOST)):
        with socket.create_server((first, port)):
            socket.create_server((second, port)).close()  # The system allows it.
            for host in (first, second):
                with pytest.raises(OSError, match="already in use"):
                    await open_server(asyncio.Protocol, host, port)
            with listen(second, port) as dashboard:
                assert dashboard.getsockname()[1] == port + 1


@on_a_mac
async def test_a_node_restarts_while_its_old_connections_end(port):
    for host in (HOST, ANY, ANY, HOST):
        with listen(host, port) as server, socket.create_connection((HOST, port)):
            server.settimeout(SECONDS)
            server.accept()[0].close()


@on_a_mac
async def test_a_node_for_this_machine_listens_beside_airplay(port):
    sockets.AIRPLAY_PORTS = port, port + 1  # Another program may have the real ones.
    with socket.create_server((ANY, port)):
        with socket.create_server((ANY, port + 1)):
            (await open_server(asyncio.Protocol, HOST, port)).close()
        with pytest.raises(OSError, match="already in use"):  # One port alone is not AirPlay.
            await open_server(asyncio.Protocol, HOST, port)


@IPV6
@on_a_mac
async def test_a_reserved_port_lets_no_client_of_localhost_wait(port):
    with sockets.reserve_port(HOST, port):
        with pytest.raises(OSError, match="already in use"):
            sockets.reserve_port(HOST, port)
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("::1", port), SECONDS)


@on_a_mac
async def test_the_link_to_a_dead_node_refuses_calls(port):
    with sockets.held_port(HOST) as held:
        place = held.getsockname()
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(place, SECONDS)
        with socket.socket() as other, pytest.raises(OSError, match="already in use"):
            other.bind(place)
        with sockets.listener_beside(*place) as listener:
            listener.listen()
            socket.create_connection(place, SECONDS).close()


@IPV6
@on_a_mac
async def test_a_network_has_more_links_than_a_new_program_has_files(port):
    host = LocalHost(Path(os.devnull), port, threads=1, control=True, rng=random.Random(1))
    assert len({await host.port_to(f"node-{number}", "hub") for number in range(300)}) == 300
    await host.close()


@IPV6
@on_a_mac
async def test_the_check_reaches_the_socket_of_java_and_names_airplay(port):
    from nonsuch.checking.program import sweeping_on_exit  # Each story imports this file anew.
    from tests.extras.homework.checks import assert_named, checked, python

    sockets.AIRPLAY_PORTS = (port,)
    command = python("gossip.py", "as-java", "{target}")
    with sweeping_on_exit(), socket.create_server((ANY, port)):
        java = await checked("gossip", command, target=Target(2**245), only=("follows",))
        agent = await checked("agent", command[:1], port=port)
    assert_named({0: java, 1: agent}, {0: None, 1: ("cannot tell", "answers", "by AirPlay")})


def test_a_repeated_answer_does_not_make_an_idle_machine_busy(monkeypatch):
    times = namedtuple("times", "user idle")
    answers = [times(0, 0), times(0, 1), times(0, 1), times(1, 1), times(1, 1)]
    monkeypatch.setattr(psutil, "cpu_times", lambda: answers.pop(0))
    monkeypatch.setattr(sys, "platform", "darwin")
    activity = Activity(None, ("", ""))
    assert [activity.is_runnable([], 0.01) for _ in range(4)] == [False, False, True, True]


def test_a_module_has_the_name_of_its_python(monkeypatch):
    python = Path(sys.executable)
    monkeypatch.setenv("PATH", str(python.parent))
    done = subprocess.run([python.name, "-m", "nonsuch", "info", "x"], stderr=subprocess.PIPE)
    assert f"see {python.name} -m nonsuch info --help" in done.stderr.decode()


@pytest.mark.parametrize(("usual", "typed"), [("3.13", "python3"), ("3.9", "python3.13")])
def test_a_class_is_told_the_name_that_starts_this_python(tmp_path, monkeypatch, usual, typed):
    versions = tmp_path / "Python.framework/Versions"
    for name, version in (("python3", usual), ("python3.13", "3.13")):
        file = versions / version / "bin" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch(0o755)
        (tmp_path / name).symlink_to(file)
    inner = versions / "3.13/Resources/Python.app/Contents/MacOS/Python"
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv(PROGRAM_VARIABLE, f"'{inner}' dev.py run")
    assert program() == program_elsewhere() == f"{typed} dev.py run"
    monkeypatch.setenv("UV_RUN_RECURSION_DEPTH", "1")
    assert program() == f"uv run {typed} dev.py run"


@on_a_mac
async def test_a_low_priority_is_set_and_a_lower_one_stays(port):
    with low_priority():
        assert os.nice(0) >= NICENESS
    lower = os.nice(1)
    with low_priority():
        assert os.nice(0) == lower
