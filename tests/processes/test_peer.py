"""Peers as people run them: three processes, a prompt, questions from outside, and misfortunes."""

from __future__ import annotations

import socket
import time
from pathlib import Path

import msgspec
import pytest

from tests.cli.conftest import Answer, run_here
from tests.helpers.ports import free_port
from tests.processes.conftest import EVENT_SECONDS, Network, Process

TARGET = 2**241
"""Some 32,000 hashes: a millisecond of the kernel, and a twentieth of a second of hashlib."""


class Transaction(msgspec.Struct):
    content: str


class Block(msgspec.Struct):
    transactions: list[Transaction]


class Chain(msgspec.Struct):
    """What `ask … pb --json` prints."""

    height: int
    blocks: list[Block]


class Status(msgspec.Struct):
    """What `ask … hb --json` prints."""

    tip: str
    height: int
    waiting: int
    neighbours_reached: int


class Peers:
    """Three of them, each a neighbour of both others, each with its journal."""

    def __init__(self, network: Network) -> None:
        self.network = network
        self.ports = [free_port() for _ in range(3)]
        self.running = [self.start(number) for number in range(3)]

    def start(self, number: int) -> Process:
        others = [(n, port) for n, port in enumerate(self.ports) if n != number]
        config = self.network.folder / f"{number}.config"
        lines = [str(len(others)), *(f"{'ABC'[n]} {port}" for n, port in others)]
        config.write_text("\n".join(lines))
        command = ["peer", "ABC"[number], str(self.ports[number]), str(config), "--json"]
        command += ["--journal", str(self.network.folder / f"{number}.journal")]
        command += ["--threads", "1", "--target", str(TARGET), "--heartbeat-seconds", "0.5"]
        process = self.network.start(*command)
        process.wait_for("listening")
        return process

    def ask(self, number: int, *request: str) -> Answer:
        return run_here("ask", str(self.ports[number]), *request)

    def status(self, number: int) -> Status:
        return msgspec.json.decode(self.ask(number, "hb", "--json").output, type=Status)

    def agree(self, transactions: int) -> None:
        """Wait until all have one chain: each five transactions are a block, and the rest wait."""
        until = time.monotonic() + EVENT_SECONDS
        now: list[Status] = []
        while time.monotonic() < until:
            now = [self.status(number) for number in range(3)]
            counts = {(each.height, each.waiting) for each in now}
            if len({each.tip for each in now}) == 1 and counts == {divmod(transactions, 5)}:
                return
        raise AssertionError(now)

    def contents(self, number: int) -> list[str]:
        """All that was said in the chain of a peer, in its order."""
        found: list[str] = []
        start, height = 0, 0
        while start <= height:
            answer = self.ask(number, "pb", str(start), "--json")
            chain = msgspec.json.decode(answer.output, type=Chain)
            for block in chain.blocks:
                found += [transaction.content for transaction in block.transactions]
            start, height = start + len(chain.blocks), chain.height
        return found


@pytest.mark.quick
def test_three_peers_lose_and_double_nothing_though_one_is_killed_and_one_freezes(
    network: Network,
) -> None:
    peers = Peers(network)
    a, b, c = peers.running
    a.wait_for("neighbour reached")
    for number in range(6):
        a.say(f"tx|abcd1234|first {number}")
    peers.agree(6)

    b.kill()
    c.freeze()
    for number in range(9):
        a.say(f"tx|abcd1234|alone {number}")
    a.wait_for("block mined", height=3)
    c.thaw()
    again = peers.start(1)
    peers.running[1] = again
    assert again.facts[0]["event"] == "restored"
    for number in range(7):
        again.say(f"tx|efgh5678|back {number}")
        c.say(f"tx|ijkl9012|awake {number}")
    peers.agree(6 + 9 + 14)
    contents = peers.contents(1)
    assert len(contents) == len(set(contents)) == 25
    assert contents == peers.contents(0) == peers.contents(2)


def test_an_accepted_transaction_outlives_its_peer(network: Network) -> None:
    peers = Peers(network)
    said = peers.ask(0, "tx", "abcd1234", "do not forget me")
    assert said.output == "Accepted\n"
    for process in peers.running:
        process.kill()
    peers.running = [peers.start(number) for number in range(3)]
    for number in range(4):
        peers.running[2].say(f"tx|abcd1234|{number}")
    peers.agree(5)
    assert "do not forget me" in peers.contents(1)


def test_questions_from_outside(network: Network, tmp_path: Path) -> None:
    peers = Peers(network)
    refused = peers.ask(0, "tx|abc|too short a sender")
    assert refused.code == 1
    assert refused.output.startswith("Rejected: ")
    assert "the last proof is" in peers.ask(0, "gp").output
    assert peers.ask(0, "up", "1", "5").output.startswith("No reward")
    nonsense = peers.ask(0, "what?")
    assert nonsense.code == 2
    assert "use one of: tx" in nonsense.errors
    assert peers.ask(0, "cc").output == "connection closed\n"
    assert peers.running[0].wait() == 0
    config = tmp_path / "config"
    config.write_text("2\nB 6001")
    process = run_here("peer", "A", "0", str(config))
    assert process.code == 2
    assert "is 2, but the file names 1" in process.errors


def test_a_question_may_come_before_the_peer_that_answers_it(network: Network) -> None:
    port = free_port()
    question = network.start("ask", str(port), "hb", "--dialect", "text")
    question.wait_for_complaint("no peer at")
    config = network.folder / "config"
    config.write_text("0\n")
    network.start("peer", "A", str(port), str(config), "--dialect", "text", "--journal", "off")
    assert question.wait() == 0


def test_connections_that_send_garbage_do_not_disturb(network: Network) -> None:
    peers = Peers(network)
    open_ones = []
    for data in (
        b"",
        b"\x00" * 100,
        b"\xff\xff\xff\xff",
        b"GET / HTTP/1.1\r\n\r\n",
        b"\x00\x00\x00\x05ab",
    ):
        for _ in range(20):
            stranger = socket.create_connection(("127.0.0.1", peers.ports[0]))
            stranger.sendall(data)
            open_ones.append(stranger)
    for number in range(5):
        peers.running[1].say(f"tx|abcd1234|{number}")
    peers.agree(5)
    for stranger in open_ones:
        stranger.close()
