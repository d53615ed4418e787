"""MIT's problem set on a contest: what its client sends, and what it takes for a block.

The functions `tip`, `send` and `block_of` do what `GetTipFromServer`, `SendBlockToServer` and
`BlockFromString` do in mit-dci/mas.s62, `pset02/client.go` and `pset02/main.go`.
"""

import hashlib
import os
import re
import socket
import sys

import pytest

from tests.cli.conftest import run_here
from tests.helpers.ports import free_port
from tests.processes.conftest import EVENT_SECONDS, Network

HOST = f"127.62.{os.getpid() // 250 % 250}.{os.getpid() % 250 + 1}"
"""The ports are those of the course, so each run of this test has an address of its own."""

ZERO_BITS = 8

if sys.platform != "linux":
    pytest.skip("this system has no such addresses", allow_module_level=True)


def ask(request: str, port: int = 6262) -> str:
    """One request and one answer; then the server closes the connection."""
    with socket.create_connection((HOST, port), EVENT_SECONDS) as connection:
        connection.sendall(request.encode())
        return connection.makefile(encoding="ascii", newline="").read()


def block_of(line: str) -> tuple[bytes, str, str]:
    """The hash, the name and the nonce of a line that the client accepts."""
    assert line.endswith("\n")
    assert 66 <= len(line) <= 100
    previous, name, nonce = line.split(" ")
    assert len(bytes.fromhex(previous)) == 32
    return bytes.fromhex(previous), name, nonce.strip()


def tip() -> str:
    """The text of the last block."""
    previous, name, nonce = block_of(ask("TRQ\n"))
    return f"{previous.hex()} {name} {nonce}"


def send(block: str) -> str:
    """Send a block, and return the answer, which the client prints."""
    return ask(f"{block}\n")


def mined(parent: str, name: str) -> str:
    """The next block, as a student finds it."""
    previous = hashlib.sha256(parent.encode()).hexdigest()
    texts = (f"{previous} {name} {nonce}" for nonce in range(2**20))
    return next(each for each in texts if hashlib.sha256(each.encode()).digest()[0] == 0)


@pytest.fixture
def _contest(network: Network) -> None:
    options = ("--namechain", "--host", HOST, "--zero-bits", str(ZERO_BITS))
    contest = network.start("contest", "--port", str(free_port()), *options, "--json")
    for _ in range(3):
        contest.wait_for("listening")


@pytest.mark.usefixtures("_contest")
def test_the_client_of_mit_s_course_mines() -> None:
    first = tip()
    assert first == f"{'0' * 64} satoshi 11970128322"
    for name in ("anna", "Miner2049", "anna", "adi+bat/"):
        block = mined(tip(), name)
        assert send(block) == "Block accepted\n"
        assert tip() == block
    assert re.match("Block invalid.*\n$", send(mined(first, "late")))
    assert re.match("Block invalid.*\n$", send(f"{'0' * 64} anna 1"))
    assert re.match("Malformed block.*\n$", send("anna"))
    title, columns, *rest = ask("", 6299).splitlines()
    assert (title, columns) == ("--- pset02 high score list ---", "rank\tpoints\tname")
    assert rest[0] == "#0\t2\tanna"
    assert rest[-1] == block

    previous, bits = hashlib.sha256(tip().encode()).hexdigest(), str(ZERO_BITS)
    ours = run_here("solve", "--preset", "namechain", f"{previous} ben", "--zero-bits", bits)
    assert ask(ours.output) == "Block accepted\n", "the preset prints what a pipe can send"
