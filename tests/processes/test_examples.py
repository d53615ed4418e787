"""The examples `race`, `comp3221` and `coordinator`, run with the commands of their READMEs.

Each test has a copy of the folder, and free ports in place of those in the text.
"""

from __future__ import annotations

import contextlib
import json
import os
import pickle
import re
import shlex
import shutil
import signal
import socket
import struct
import subprocess
import sys
from collections.abc import Iterator
from hashlib import sha256
from pathlib import Path

import pytest

from tests.helpers import controls
from tests.helpers.ports import free_ports
from tests.manual.test_readme import ROOT
from tests.processes.conftest import EVENT_SECONDS

VECTORS = json.loads((ROOT / "tests" / "data" / "race.json").read_text("utf-8"))["vectors"]


class Example:
    """A copy of an example, in which three ports from `first_port` on are replaced."""

    def __init__(self, name: str, first_port: int, tmp_path: Path) -> None:
        self.folder = Path(shutil.copytree(ROOT / "examples" / name, tmp_path / name))
        self.ports = free_ports(3)
        for path in (*self.folder.glob("*.txt"), self.folder / "README.md"):
            text = path.read_text(encoding="utf-8").replace("python3 ../../dev.py run", "nonsuch")
            for offset, port in enumerate(self.ports):
                text = re.sub(rf"\b{first_port + offset}\b", str(port), text)
            path.write_text(text, encoding="utf-8")

    def commands(self, beginning: str) -> list[str]:
        lines = (self.folder / "README.md").read_text(encoding="utf-8").splitlines()
        return [line for line in lines if line.startswith(beginning)]

    def output_of(self, *arguments: str) -> str:
        command = [sys.executable, *arguments]
        return subprocess.check_output(command, cwd=self.folder, text=True, timeout=EVENT_SECONDS)

    @contextlib.contextmanager
    def started(self, command: str) -> Iterator[subprocess.Popen[str]]:
        with controls.start(
            [sys.executable, *shlex.split(command)[1:]],
            cwd=self.folder,
            env={**os.environ, "XDG_STATE_HOME": str(self.folder / "state")},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            bufsize=1,
        ) as process:
            try:
                yield process
            finally:
                process.terminate()


def read_until(process: subprocess.Popen[str], text: str) -> str:
    """The next line with this text."""
    return next(line for line in process.stdout if text in line)


@pytest.mark.parametrize("name", ["race", "comp3221", "coordinator"])
def test_the_code_of_a_readme_works_in_its_folder(name: str, tmp_path: Path) -> None:
    shown = Example(name, 5000, tmp_path).output_of("-m", "doctest", "-v", "README.md")
    assert re.search(r"^[1-9]\d* passed", shown, re.MULTILINE)


@pytest.mark.parametrize(
    ("name", "program", "line"),
    [
        ("coordinator", "coordinator.py", "`--agents 5 --rounds --verbose --journal off` in place"),
        ("comp3221", "BlockchainPeer.py", "`--dialect pickle --journal off` in place"),
        ("race", "pow.py", "`python3 pow.py [TEXT]`"),
    ],
)
def test_the_help_of_a_program_has_its_own_defaults(name, program, line, tmp_path: Path) -> None:
    assert line in Example(name, 5000, tmp_path).output_of(program, "--help")


def test_a_peer_without_a_port_shows_the_assignment_s_command(tmp_path: Path) -> None:
    with Example("comp3221", 6000, tmp_path).started("python3 BlockchainPeer.py A") as peer:
        assert read_until(peer, "Example").startswith("Example: python3 BlockchainPeer.py A 6000")
        assert peer.wait(EVENT_SECONDS) == 2


def test_pow_returns_nonce_hash_and_time(tmp_path: Path) -> None:
    example = Example("race", 5000, tmp_path)
    vectors = [each for each in VECTORS if each["difficulty"] <= 2]
    calls = [{"data": each["transaction"], "difficulty": each["difficulty"]} for each in vectors]
    script = f"import json, pow; print(json.dumps([pow.proof_of_work(**each) for each in {calls}]))"
    for vector, found in zip(vectors, json.loads(example.output_of("-c", script)), strict=True):
        assert found[:2] == [vector["nonce"], vector["hash"]]
        assert 0 < found[2] < EVENT_SECONDS
    assert example.output_of("pow.py").startswith("nonce  4117\nhash   0000bf0a")


@contextlib.contextmanager
def race_nodes(example: Example) -> Iterator[subprocess.Popen[str]]:
    (server,) = example.commands("python3 distributed")
    with example.started(f"{server} --port {example.ports[0]}") as nodes:
        for _ in range(3):
            read_until(nodes, "started on port")
        yield nodes


def test_the_readme_s_two_commands_make_an_entry_in_the_ledger(tmp_path: Path) -> None:
    example = Example("race", 5000, tmp_path)
    (client,) = example.commands("nonsuch ")
    with race_nodes(example) as nodes:
        example.output_of("-m", *shlex.split(client))
        winner = read_until(nodes, "wins the POW competition!").split()[0]
        controls.send(nodes, signal.SIGINT)
        nodes.wait(EVENT_SECONDS)
    (entry,) = json.loads((example.folder / "ledger.json").read_text("utf-8"))
    assert (entry["node"], entry["nonce"]) == (winner, 4117)


@pytest.mark.skipif(not (shutil.which("nc") and shutil.which("bash")), reason="needs nc and bash")
def test_the_readme_s_line_with_tee_reaches_all_nodes(tmp_path: Path) -> None:
    example = Example("race", 5000, tmp_path)
    (client,) = example.commands("echo ")
    with race_nodes(example):
        replies = subprocess.check_output(["bash", "-c", client], text=True, timeout=EVENT_SECONDS)
        received = replies.count("Transaction received. Processing POW...")
        # On a busy machine, the race may be over before the last `nc` has started.
        assert received >= 1
        assert received + replies.count("The transaction came too late") == 3


def test_three_peers_of_the_assignment_agree_on_a_block(tmp_path: Path) -> None:
    example = Example("comp3221", 6000, tmp_path)
    with contextlib.ExitStack() as stack:
        peers = [
            stack.enter_context(example.started(f"{command} --heartbeat-seconds 0.3"))
            for command in example.commands("python3 BlockchainPeer.py")
        ]
        for peer in peers:
            read_until(peer, "listening")
        peers[0].stdin.write("tx abcd1234 one coffee\n" * 5)
        for peer, port in zip(peers, example.ports, strict=True):
            read_until(peer, " block ")
            peer.stdin.write("pb\n")
            genesis = read_until(peer, "  proof 100").split()[1]
            assert read_until(peer, "  proof 5").split()[0] == "2"
            assert read_until(peer, "previous hash").split()[-1] == genesis
            with socket.create_connection(("127.0.0.1", port), EVENT_SECONDS) as client:
                client.sendall(pickle.dumps("gp", 4))
                assert pickle.loads(client.recv(100)) == 5
        for peer in peers:
            peer.stdin.write("cc\n")
            assert peer.wait(EVENT_SECONDS) == 0
    assert not list(example.folder.rglob("*.journal")), "the next start begins a new chain"


def test_one_command_starts_five_agents_and_logs_one_header_in_each_round(tmp_path: Path) -> None:
    example = Example("coordinator", 3000, tmp_path)
    (command,) = example.commands("python3 coordinator.py")
    with example.started(f"{command} --port {example.ports[0]} --block-seconds 1") as coordinator:
        read_until(coordinator, "agents=5")
        lines = [read_until(coordinator, "block accepted")]
        for line in coordinator.stdout:
            if "block accepted" in line:
                lines.append(line)
            elif " agent=" in line:
                assert re.search(r"answer stale agent=127\S+ height=\d+ nonce=\d+$", line)
                if len(lines) >= 2:
                    break
        controls.send(coordinator, signal.SIGINT)
        coordinator.wait(EVENT_SECONDS)
    first, second = (dict(re.findall(r"(\w+)=(\S+)", line)) for line in lines[:2])
    names = "version", "previous", "merkle_root", "time", "target", "nonce"
    texts = [second[name] for name in names]
    values = [bytes.fromhex(text) if len(text) == 64 else int(text) for text in texts]
    header = struct.pack("<i32s32sI32sI", *values)
    assert sha256(sha256(header).digest()).hexdigest() == second["block"] < "0002"
    assert header[4:36].hex() == first["block"]
    assert not list(example.folder.rglob("*.journal")), "the next start begins a new chain"


def test_the_coordinator_s_json_has_the_whole_header_of_each_agent(tmp_path: Path) -> None:
    example = Example("coordinator", 3000, tmp_path)
    command = f"python3 coordinator.py --port {example.ports[0]} --agents 1 --json"
    with example.started(command) as coordinator:
        assert len(json.loads(read_until(coordinator, '"agent-1"'))["header"]) == 2 * 108
