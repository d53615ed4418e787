"""The starters for students, in the cases in which Windows differs. All systems run these tests."""

from __future__ import annotations

import contextlib
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

import nonsuch
from tests.helpers.ports import free_port
from tests.windows import consoles

SAMPLES = Path(nonsuch.__file__).parent / "samples"
SECONDS = 60

# Microsoft's page on `recvfrom`: on a UDP socket, WSAECONNRESET means that an earlier send has
# caused an ICMP "Port Unreachable". Wine does not report it.
AFTER_A_CLOSED_PORT = """
import runpy, socket, sys
errors = [ConnectionResetError(10054, "An existing connection was forcibly closed")]
class Socket(socket.socket):
    def recv(self, size):
        if errors:
            raise errors.pop()
        return super().recv(size)
socket.socket = Socket
del sys.argv[0]
runpy.run_path(sys.argv[0])
"""


@contextlib.contextmanager
def started(*arguments: object) -> Iterator[subprocess.Popen]:
    command = [sys.executable, *map(str, arguments)]
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with consoles.start(command, **pipes) as process:
        try:
            yield process
        finally:
            process.kill()


def test_the_gossip_starter_goes_on_after_a_closed_port_and_ends_at_ctrl_c() -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as peer:
        peer.bind(("127.0.0.1", 0))
        peer.settimeout(SECONDS)
        places = [f"127.0.0.1:{port}" for port in (free_port(), peer.getsockname()[1])]
        script = SAMPLES / "gossip_miner.py"
        with started("-c", AFTER_A_CLOSED_PORT, script, 1, *places, "genesis") as miner:
            peer.sendto(b"a block", peer.recvfrom(100)[1])
            assert miner.stdout.readline().strip() == b"received b'a block'"
            consoles.press(miner)
            miner.wait(SECONDS)


@pytest.mark.parametrize("name", ["miner.py", "pool_miner.py", "talk.py"])
def test_ctrl_c_ends_a_starter_that_waits_for_its_server(name: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(SECONDS)
        host, port = server.getsockname()
        arguments = {"miner.py": (host, port, "anna"), "pool_miner.py": ("-c", f"{host}:{port}")}
        with (
            started(SAMPLES / name, *arguments.get(name, (host, port))) as starter,
            server.accept()[0],
        ):
            consoles.press(starter)
            starter.wait(SECONDS)
            assert b"Traceback" not in starter.stderr.read()
