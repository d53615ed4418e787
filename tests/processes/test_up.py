"""`nonsuch up` and `nonsuch replay` as people run them: whole networks, and nothing left behind."""

from __future__ import annotations

import contextlib
import http.client
import os
import queue
import re
import shlex
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Protocol

import msgspec
import psutil
import pytest

from nonsuch import Target, solve
from nonsuch.extras.bitcoin.web.rows import FoundBlock, Week
from nonsuch.extras.contest.web.rows import Person
from nonsuch.live.journal import Journal
from nonsuch.networks.pool.web.rows import Job, Shard
from nonsuch.web.observations import Observation
from nonsuch.web.rows import About, Node, Told
from tests.cli.conftest import run_here
from tests.helpers import controls, failures
from tests.helpers.controls import arguments_of, living
from tests.helpers.ports import free_port, free_ports, taken
from tests.processes.conftest import exact
from tests.processes.decoys import PROGRAM, decoys
from tests.processes.ready import Copy

HAPPENS_SECONDS = 240.0
"""How long a test waits for what takes some seconds, on a busy machine. If other programs leave a
miner a twentieth of a processor, a block of 2 s takes 40 s on average, and one in twenty takes
more than 120 s."""

STOP_SECONDS = 60.0
"""It takes less than two, where nothing else is to be done."""

pytestmark = pytest.mark.timeout(300)


class Tables(msgspec.Struct):
    """Of a picture, what is looked at here."""

    nodes: dict[str, Node] = {}
    told: dict[str, Told] = {}
    about: dict[str, About] = {}
    jobs: dict[str, Job] = {}
    shards: dict[str, Shard] = {}
    found_blocks: dict[str, FoundBlock] = {}
    weeks: dict[str, Week] = {}
    people: dict[str, Person] = {}

    def job(self, message: str) -> Job | None:
        """The job with this message."""
        return next((job for job in self.jobs.values() if job.message == message), None)


class Picture(msgspec.Struct):
    """What `/api/picture` answers."""

    set: Tables


class Sentence(msgspec.Struct):
    """What an action answers."""

    text: str


class Command:
    """`nonsuch ARGUMENTS…`, whose output is read as it is written.

    If it `is_installed`, it is the program that people have, from its first import.
    """

    def __init__(self, folder: Path, *arguments: str, is_installed: bool = False) -> None:
        self.process = self._started(folder, arguments, is_installed)
        self.lines: list[str] = []
        self._unread: queue.SimpleQueue[str | None] = queue.SimpleQueue()
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()
        self.port = 0
        self.token = ""
        self.arguments, self.is_closed = arguments, False
        failures.watch(self)

    @property
    def log(self) -> str:
        """Its command, and all that it has written."""
        return "\n".join([f"$ nonsuch {shlex.join(map(str, self.arguments))}", *self.lines])

    def _started(self, folder, arguments, is_installed) -> Copy | subprocess.Popen[bytes]:
        variables = {**os.environ, "TMPDIR": str(folder)}
        if sys.platform == "linux" and not is_installed:
            return Copy(arguments, variables, folder, is_merged=True)
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return controls.start([str(PROGRAM), *arguments], cwd=folder, env=variables, **pipes)

    def _read(self) -> None:
        assert self.process.stdout is not None
        for line in self.process.stdout:
            self.lines.append(controls.text_of(line).rstrip("\n"))
            self._unread.put(self.lines[-1])
        self._unread.put(None)

    def wait_for_line(self, is_it: Callable[[str], bool]) -> str:
        """The next line that is it."""
        until = time.monotonic() + HAPPENS_SECONDS
        while True:
            try:
                line = self._unread.get(timeout=max(0.0, until - time.monotonic()))
            except queue.Empty:
                raise AssertionError(f"not in {self.lines[-30:]}") from None
            assert line is not None, f"ended: {self.lines[-30:]}"
            if is_it(line):
                return line

    def wait_for(self, fact: str) -> Observation:
        """The next observation of this fact."""
        return observed(self.wait_for_line(lambda line: f'"fact":"{fact}"' in line))

    def open(self) -> None:
        """Until the dashboard is there."""
        line = self.wait_for_line(lambda line: line.startswith("dashboard"))
        found = re.search(r"http://[\d.]+:(\d+)/(?:\?token=(\w+))?", line)
        assert found is not None
        self.port, self.token = int(found[1]), found[2] or ""

    @property
    def observations(self) -> list[Observation]:
        """All that it printed."""
        return [observed(line) for line in self.lines if line.startswith('{"at"')]

    @property
    def children(self) -> list[int]:
        """The processes that it has started."""
        return controls.children(self.process.pid)

    # As a browser.

    def ask(self, method: str, path: str, body: object = None) -> tuple[int, bytes]:
        """A request, and its answer."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=HAPPENS_SECONDS)
        with contextlib.closing(connection):
            headers = {"Content-Type": "application/json", "X-Nonsuch": "1"}
            headers |= {"Authorization": f"Bearer {self.token}"} if self.token else {}
            data = None if body is None and method == "GET" else msgspec.json.encode(body or {})
            connection.request(method, path, data, headers)
            response = connection.getresponse()
            return response.status, response.read()

    def do(self, path: str, body: object = None) -> str:
        """An action that is done."""
        status, answer = self.ask("POST", f"/api/{path}", body)
        assert status == 200, answer
        return msgspec.json.decode(answer, type=Sentence).text

    def see(self) -> Tables:
        """The picture as it is now."""
        status, answer = self.ask("GET", "/api/picture")
        assert status == 200
        return msgspec.json.decode(answer, type=Picture).set

    def see_until(self, is_so: Callable[[Tables], bool]) -> Tables:
        """The picture, once it is so."""
        until = time.monotonic() + HAPPENS_SECONDS
        while not is_so(tables := self.see()):
            told = [each.text for each in tables.told.values()][-20:]
            assert time.monotonic() < until, f"{told} {tables.nodes} {tables.jobs}"
            time.sleep(0.3 if controls.WINDOWS else 0.05)  # A request is slow under Wine.
        return tables

    def see_told(self, words: str) -> Tables:
        """The picture, once a sentence has these words in it."""
        return self.see_until(lambda now: any(words in told.text for told in now.told.values()))

    def see_done(self, message: str) -> Job:
        """The job with this message, once it is done."""

        def done(now: Tables) -> Job | None:
            job = now.job(message)
            return job if job is not None and job.state == "done" else None

        job = done(self.see_until(lambda now: done(now) is not None))
        assert job is not None
        return job

    # Its end.

    def stop(self) -> None:
        """Ctrl-C ends it, and all that it has started."""
        children = self.children
        controls.send(self.process, signal.SIGINT)
        assert self.process.wait(STOP_SECONDS) == 0, self.lines[-20:]
        self._reader.join(STOP_SECONDS)
        assert not living(children)

    def close(self) -> None:
        """Whatever it is doing: end it."""
        self.is_closed = True
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait()
        self._reader.join(STOP_SECONDS)
        for stream in (self.process.stdin, self.process.stdout, self.process.stderr):
            if stream is not None:
                stream.close()


def observed(line: str) -> Observation:
    return msgspec.json.decode(line, type=Observation)


def wait_until_dead(numbers: list[int]) -> None:
    until = time.monotonic() + HAPPENS_SECONDS
    while left := living(numbers):
        assert time.monotonic() < until, left
        time.sleep(0.05)


class Start(Protocol):
    """Starts a command."""

    def __call__(self, *arguments: str, is_installed: bool = False) -> Command: ...


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    """Starts commands in a folder of their own; none of them outlives the test."""
    started: list[Command] = []

    def begin(*arguments: str, is_installed: bool = False) -> Command:
        command = Command(tmp_path, *arguments, is_installed=is_installed)
        started.append(command)
        return command

    yield begin
    for command in started:
        command.close()


@pytest.fixture
def up(start: Start) -> Start:
    """Starts a network whose dashboard is there."""

    def begin(*arguments: str) -> Command:
        command = start("up", "--port", str(free_port()), *arguments)
        command.open()
        return command

    return begin


IDLE = ("up", "--network", "race", "--no-traffic", "--headless", "--json")
"""The network that costs the least: its nodes have nothing to do."""

FIRST_JOB = "the first job of this pool"

ALIVE = {
    "pool": "worked",
    "gossip": "block accepted",
    "peer": "transaction accepted",
    "race": "race won",
    "coordinator": "block accepted",
    "bitcoin": "block won",
}
"""What shows that a network lives, by the facts of more than one of its nodes."""

ENDLESS = 10**15
"""Nonces that no miner of a test gets through."""

QUICK_WORK = 2_000_000
"""Hashes of a block that comes soon, however busy the machine is."""


def with_blocks_of(work: int, network: str, folder: Path) -> tuple[str, ...]:
    """Options for a network whose blocks take `work` hashes, kept in this folder."""
    data = folder / f"{network}-data"
    data.mkdir()
    kept = {"network": network, "target": str(Target.from_work(work).value)}
    (data / "network.json").write_bytes(msgspec.json.encode(kept))
    return "--network", network, "--data", str(data)


@pytest.mark.parametrize("network", ALIVE)
def test_a_network_comes_to_life_and_ends_without_a_trace(
    start: Start, tmp_path: Path, network: str
) -> None:
    if network == "bitcoin":
        pytest.importorskip("pbk", exc_type=ImportError)
    executed = decoys(tmp_path)
    is_kept = network in ("gossip", "coordinator")
    options = with_blocks_of(QUICK_WORK, network, tmp_path) if is_kept else ("--network", network)
    command = start("up", *options, "--nodes", "2", "--headless", "--json", is_installed=True)
    line = command.wait_for_line(lambda line: line.startswith("data "))
    folder = Path(line.split()[1].rstrip(","))
    assert folder.is_dir()
    command.wait_for(ALIVE[network])
    assert command.children
    command.stop()
    assert folder.exists() == is_kept
    if is_kept:
        chain = folder / ("node-1.store" if network == "gossip" else "coordinator.journal")
        done = run_here("journal", "verify", str(chain))
        assert (done.code, "using --target" in done.errors) == (0, True)
    assert all(each.fact != "process ended" for each in command.observations)
    assert executed() == []


def test_killed_the_hard_way_it_leaves_no_child(start: Start) -> None:
    command = start(*IDLE, "--nodes", "3")
    assert {command.wait_for("node started").node for _ in range(3)} == {"Node1", "Node2", "Node3"}
    children = command.children
    assert len(children) == 3
    command.process.kill()
    wait_until_dead(children)


def test_a_job_from_the_page_has_its_right_answer(up: Start) -> None:
    pool = up("--nodes", "2", "--control")
    pool.see_until(lambda now: [job.message for job in now.jobs.values()] == [FIRST_JOB])
    said = pool.do("jobs", {"message": "from the page", "upto": 3_000_000})
    assert "nonces 0 to 3,000,000" in said
    job = pool.see_done("from the page")
    best = solve("from the page", upto=3_000_000)
    assert (job.nonce, job.hash) == (best.nonce, best.hexdigest)
    assert job.verified
    tables = pool.see_until(lambda now: "client" in now.nodes)
    assert tables.nodes["client"].role == "client"
    pool.stop()


def test_a_page_of_the_dashboard_mines_for_the_pool(up: Start) -> None:
    """It needs no control, and the pool's own miners need not know of it.

    Other machines can open the dashboard, so it makes a token, and its address has it.
    """
    pool = up("--nodes", "1", "--no-traffic", "--host", "0.0.0.0")
    token, pool.token = pool.token, ""
    assert (len(token), pool.ask("GET", "/api/picture")[0]) == (16, 401)
    pool.token = token
    status, answer = pool.ask("POST", "/api/mining", {"name": "Anna", "slots": 4})
    assert status == 200
    tab = msgspec.json.decode(answer, type=dict[str, str])["tab"]
    listening = http.client.HTTPConnection("127.0.0.1", pool.port, timeout=HAPPENS_SECONDS)
    with contextlib.closing(listening):
        bearer = {"Authorization": f"Bearer {token}"}
        listening.request("GET", f"/api/mining/{tab}", headers=bearer)
        assert listening.getresponse().status == 200
        tables = pool.see_until(lambda now: "Anna" in now.nodes and now.nodes["Anna"].slots == 4)
        assert tables.nodes["Anna"].state == "up"
    pool.see_told("Anna left the pool")
    pool.stop()


def test_miners_that_are_killed_frozen_and_lie(
    up: Start, hash_count: Callable[[float], int]
) -> None:
    """Two jobs take turns. One never ends, so a miner has a lease whenever something happens."""
    pool = up("--nodes", "2", "--control", "--no-traffic")
    upto = hash_count(0.5)
    pool.do("jobs", {"message": "without end", "upto": ENDLESS})

    def has_passed_trial(now: Tables, miner: str) -> bool:
        """A miner on trial has leases of 5 ms, and none while it waits for their audits."""
        return any(each.stop - each.start > upto // 10 for each in shards_of(now, miner, "leased"))

    pool.see_until(lambda now: has_passed_trial(now, "miner-1"))
    pool.see_until(lambda now: has_passed_trial(now, "miner-2"))
    pool.do("jobs", {"message": "a miner dies", "upto": upto})
    assert pool.do("nodes/miner-1/kill") == "miner-1 was killed."
    tables = pool.see_told("miner-1 was killed: its")
    assert tables.nodes["miner-1"].state == "dead"
    status, answer = pool.ask("POST", "/api/nodes/miner-1/kill", {})
    assert (status, b"restart it first" in answer) == (400, True)

    pool.do("nodes/miner-2/freeze")
    pool.see_told(", and leases went back into the queue")
    pool.do("nodes/miner-2/thaw")
    job = pool.see_done("a miner dies")
    best = exact("a miner dies", upto)
    assert (job.nonce, job.hash) == (best.nonce, best.hexdigest)
    pool.see_until(lambda now: bool(shards_of(now, "miner-2", "done")))

    assert "nothing" in pool.do("nodes/miner-1/lie")
    tables = pool.see_told("miner-1 was caught cheating")
    assert tables.nodes["miner-1"].lies
    assert not any("miner-2 was caught" in told.text for told in tables.told.values())
    pool.do("nodes/miner-2/freeze")  # To save time: it would search until the end.
    pool.do("nodes/miner-1/restart")
    assert pool.do("nodes", {"role": "miner"}) == "miner-3 was started."
    assert pool.see().about["about"].title == "A pool: 3 miners on this machine"
    pool.see_until(lambda now: all(now.nodes[f"miner-{n}"].state == "up" for n in (1, 3)))
    status, answer = pool.ask("POST", "/api/loss", {"share": 0.5})
    assert (status, b"uses datagrams" in answer) == (409, True)
    pool.stop()


def all_up(now: Tables) -> bool:
    """Whether nobody is still to come, or gone."""
    return all(node.state == "up" for node in now.nodes.values())


def shards_of(now: Tables, miner: str, state: str) -> list[Shard]:
    """The shards of this miner that are in this state."""
    return [each for each in now.shards.values() if (each.node, each.state) == (miner, state)]


def test_a_bitcoin_chain_is_reorganised_from_the_page(up: Start) -> None:
    pytest.importorskip("pbk", exc_type=ImportError)
    bitcoin = up("--network", "bitcoin", "--nodes", "1", "--control")
    bitcoin.see_until(lambda now: any(each.state == "won" for each in now.found_blocks.values()))
    assert list(bitcoin.see().weeks) == [""]
    bitcoin.do("nodes/miner-1/freeze")
    assert "longer branch" in bitcoin.do("reorganise")
    bitcoin.see_told("of miner-1 has lost: a longer branch has replaced it")
    bitcoin.do("nodes/bitcoin-node/kill")
    bitcoin.see_told("pool lost its Bitcoin node: cannot reach the node at bitcoin-node")
    bitcoin.do("nodes/bitcoin-node/restart")
    bitcoin.see_told("pool reached its Bitcoin node again")
    bitcoin.stop()


def test_a_miner_of_gossip_that_is_cut_off_finds_back(
    up: Start, tmp_path: Path, hash_count: Callable[[float], int]
) -> None:
    a_block_in_half_a_second = with_blocks_of(hash_count(0.5), "gossip", tmp_path)
    gossip = up(*a_block_in_half_a_second, "--nodes", "3", "--control")
    gossip.see_until(lambda now: all(node.tip is not None for node in now.nodes.values()))
    gossip.do("nodes/node-2/cut")
    alone = gossip.see().nodes["node-2"]
    assert alone.state == "cut"
    gossip.see_until(lambda now: (now.nodes["node-1"].height or 0) > (alone.height or 0))
    assert "30%" in gossip.do("loss", {"share": 0.3})
    gossip.do("nodes/node-2/mend")
    gossip.see_until(lambda now: len({node.tip for node in now.nodes.values()}) == 1)
    assert "can reach each other again" in gossip.do("heal")
    gossip.do("nodes/node-3/lie")
    assert gossip.see_told("an invalid message by node-3").nodes["node-3"].rate is None
    gossip.do("nodes", {"role": "gossip"})
    gossip.see_until(lambda now: "node-4" in now.nodes and now.nodes["node-4"].tip is not None)
    gossip.stop()


def test_a_race_from_the_page_whose_nodes_can_be_cut_off(up: Start) -> None:
    race = up("--network", "race", "--nodes", "2", "--control", "--no-traffic")
    assert [node.rate for node in race.see_until(all_up).nodes.values()] == [None] * 3
    race.do("nodes/Node1/cut")
    assert "Node2 accepted the transaction" in race.do("transactions", {"text": "Alice pays Bob 5"})
    race.see_told("Node2 won the race for 'Alice pays Bob 5'")
    assert race.see().nodes["Node1"].state == "cut"
    now = race.see_until(lambda now: now.nodes["Node2"].rate and not now.nodes["Node2"].searching)
    assert now.nodes["Node2"].measured
    race.do("nodes/Node1/mend")
    race.stop()


def test_peers_take_a_transaction_from_the_page(up: Start) -> None:
    peers = up("--network", "peer", "--nodes", "2", "--control", "--no-traffic")
    peers.see_told("found a neighbour")
    assert "accepted the transaction" in peers.do("transactions", {"text": "Alice pays Bob 5"})
    status, answer = peers.ask("POST", "/api/transactions", {"text": "a bar | is not allowed"})
    assert (status, b"may not have a bar" in answer) == (400, True)
    status, answer = peers.ask("POST", "/api/mempool", {"text": "x" * 5000, "node": "peer-2"})
    assert (status, b"at most 70 characters" in answer) == (400, True)
    now = peers.see_told("was refused by peer-2: a content has at most 70 characters")
    assert [(node.rate, node.searching) for node in now.nodes.values()] == [(None, False)] * 2
    for _ in range(4):
        peers.do("mempool", {"text": "A payment", "node": "peer-1", "sender": "abcd1234"})
    peers.see_told("is in block 1 of peer-")
    peers.see_until(lambda now: any(node.rate and node.measured for node in now.nodes.values()))
    peers.stop()


def test_without_control_it_only_shows(up: Start) -> None:
    pool = up("--nodes", "1")
    assert any("first job" in line for line in pool.lines)
    status, answer = pool.ask("POST", "/api/nodes/pool/kill", {})
    assert (status, b"--control" in answer) == (403, True)
    status, page = pool.ask("GET", "/")
    assert (status, b"<title" in page) == (200, True)
    pool.see_until(lambda now: bool(now.jobs))
    pool.stop()


def test_ports_that_are_taken_are_passed_over_and_that_is_said(start: Start) -> None:
    with socket.create_server(("127.0.0.1", 0)) as page, taken(7270):
        number = page.getsockname()[1]
        pool = start("up", "--nodes", "1", "--port", str(number))
        pool.wait_for_line(lambda line: line.startswith("port 7270 is taken"))
        pool.wait_for_line(lambda line: line.startswith(f"port {number} is taken"))
        pool.port = number + 1
        pool.stop()


@pytest.mark.parametrize("networks", [("gossip", "race"), ("pool", "pool")])
def test_two_networks_that_begin_together_both_live(
    start: Start, tmp_path: Path, networks: tuple[str, str]
) -> None:
    port = str(free_port())
    quick = (*with_blocks_of(QUICK_WORK, "gossip", tmp_path), "--nodes", "2")
    one = ("--nodes", "1", "--network")
    options = [quick if each == "gossip" else (*one, each) for each in networks]
    both = [start("up", *each, "--json", "--port", port) for each in options]
    for network, command in zip(networks, both, strict=True):
        command.wait_for(ALIVE[network])
    for command in both:
        command.stop()
        assert all(each.fact != "process ended" for each in command.observations)


@pytest.mark.parametrize(
    ("network", "used", "complaint"),
    [
        ("pool", ["pool.journal"], "pool cannot start: cannot use the journal"),
        ("coordinator", ["coordinator.journal"], "coordinator cannot start: cannot use the"),
        ("gossip", ["node-1.store", "node-2.store"], "no miner can start; node-"),
        ("peer", ["peer-1.journal", "peer-2.journal"], "no peer can start; peer-"),
    ],
)
def test_a_network_that_cannot_start_says_why_and_ends(
    start: Start, tmp_path: Path, network: str, used: list[str], complaint: str
) -> None:
    data = tmp_path / "data"
    journals = [Journal(data / name, encode, decode) for name in used]
    network_up = start(
        *("up", "--network", network, "--nodes", "2"),
        *("--data", str(data), "--port", str(free_port())),
    )
    assert network_up.process.wait(HAPPENS_SECONDS) == 2
    network_up.close()
    for journal in journals:
        journal.close()
    assert complaint in network_up.lines[-1]
    assert ": cannot use the journal" in network_up.lines[-1]
    assert "another process uses it" in network_up.lines[-1]
    assert not network_up.children


def encode(record: object) -> bytes:
    return str(record).encode()


def decode(record: bytes) -> object:
    return record


def test_a_folder_has_one_network_and_stays_as_that_has_left_it(
    start: Start, tmp_path: Path
) -> None:
    data = tmp_path / "data"
    arguments = ("up", "--network", "gossip", "--nodes", "1", "--data", str(data), "--headless")
    first = start(*arguments)
    first.wait_for_line(lambda line: "node-1" in line)
    kept = (data / "network.json").read_bytes()
    for network in ("gossip", "race", "pool"):
        second = start("up", "--network", network, "--data", str(data), "--port", str(free_port()))
        assert second.process.wait(HAPPENS_SECONDS) == 2
        second.close()
        why = "another `nonsuch up` uses it, or a LocalPool"
        assert second.lines == [f"nonsuch: cannot use {data}: {why}"]
    assert (data / "network.json").read_bytes() == kept
    first.stop()
    again = start(*arguments)
    again.wait_for_line(lambda line: "node-1" in line)
    again.stop()


def test_a_folder_without_coins_gets_advice_that_up_can_follow(start: Start, tmp_path: Path):
    Journal(tmp_path / "data" / "peer-1.journal", bytes, bytes, "peer").close()
    data = "--data", str(tmp_path / "data")
    command = start("up", "--network", "peer", "--coins", "--nodes", "1", "--headless", *data)
    assert command.process.wait(HAPPENS_SECONDS) == 2
    command.close()
    assert command.lines[-1].endswith("name another data folder")
    assert not any("--journal FILE" in line for line in command.lines)


def test_a_host_that_cannot_be_is_found_before_anything_is_started(
    start: Start, tmp_path: Path
) -> None:
    token = tmp_path / "token"
    token.write_text("a secret of some length")
    for host in ("192.0.2.1", "no such host.invalid"):
        command = start("up", "--network", "gossip", "--host", host, "--token-file", str(token))
        assert command.process.wait(HAPPENS_SECONDS) == 2
        command.close()
        assert host in command.lines[-1]
        assert not any("gossip" in line or "node-1" in line for line in command.lines)


def test_a_neighbour_that_is_not_there_is_called_by_its_name(up: Start) -> None:
    peers = up("--network", "peer", "--nodes", "2", "--control", "--no-traffic")
    peers.see_until(all_up)
    peers.do("nodes/peer-1/kill")
    peers.do("nodes/peer-2/restart")
    tables = peers.see_told("cannot reach peer-1")
    assert not any("127.0.0.1" in told.text for told in tables.told.values())
    peers.stop()


def test_a_node_that_dies_later_has_a_line_in_the_terminal(up: Start) -> None:
    pool = up("--nodes", "2", "--no-traffic")
    pool.see_until(lambda now: now.nodes["miner-2"].state == "up")
    (number,) = (each for each in pool.children if "miner-2" in arguments_of(each))
    controls.kill(number)
    line = pool.wait_for_line(lambda line: "exited unexpectedly" in line)
    why = f"exit status {controls.KILLED}" if controls.WINDOWS else "killed by SIGKILL"
    assert line == f"miner-2 exited unexpectedly: {why}"
    pool.see_told("miner-2 exited unexpectedly")
    pool.stop()


@pytest.mark.linux
def test_a_signal_without_a_name_is_told_by_its_number(up: Start) -> None:
    pool = up("--nodes", "2", "--no-traffic")
    pool.see_until(lambda now: now.nodes["miner-2"].state == "up")
    (number,) = (each for each in pool.children if "miner-2" in arguments_of(each))
    os.kill(number, signal.SIGRTMIN + 1)
    line = pool.wait_for_line(lambda line: "exited unexpectedly" in line)
    assert line == f"miner-2 exited unexpectedly: killed by signal {signal.SIGRTMIN + 1}"
    pool.stop()


@pytest.mark.parametrize("name", ["up", "race"])
def test_a_command_fails_if_all_its_nodes_have_died(
    start: Start, tmp_path: Path, name: str
) -> None:
    ledger, port = str(tmp_path / "ledger.json"), str(free_ports(2)[0])
    race = "race", "--ledger", ledger, "--port", port, "--json"
    command = start(*(IDLE if name == "up" else race), "--nodes", "2")
    for _ in range(2):
        command.wait_for_line(lambda line: '"node started"' in line)
    first, last = command.children
    controls.kill(first)
    command.wait_for_line(lambda line: "process ended" in line or "has exited with" in line)
    assert command.process.poll() is None
    controls.kill(last)
    command.wait_for_line(lambda line: line.startswith("nonsuch: all nodes have exited"))
    assert command.process.wait(HAPPENS_SECONDS) == 2


def test_while_a_pool_is_gone_its_miners_say_so_once(up: Start) -> None:
    pool = up("--nodes", "1", "--control", "--no-traffic")
    pool.see_told("joined the pool")
    pool.do("nodes/pool/kill")
    pool.see_told("lost the pool")
    pool.do("nodes/pool/restart")

    def since(now: Tables) -> list[str]:
        told = [told.text for told in now.told.values()]
        return told[told.index("pool was started again.") :]

    tables = pool.see_until(lambda now: any("joined the pool" in each for each in since(now)))
    assert sum("lost the pool" in told.text for told in tables.told.values()) == 1
    assert not any("lost" in each for each in since(tables))
    pool.stop()


def told_to_join(now: Tables) -> set[str]:
    """Who was told of as one that has joined, alone or with others."""
    texts = (told.text for told in now.told.values() if " joined" in told.text)
    return {word.strip(",.") for text in texts for word in text.split()}


def test_agents_have_their_names_from_the_beginning(up: Start) -> None:
    rounds = up("--network", "coordinator", "--nodes", "2")
    rounds.see_until(lambda now: {"agent-1", "agent-2"} <= told_to_join(now))
    assert not any("127.0.0.1" in told.text for told in rounds.see().told.values())
    rounds.stop()


def test_a_contest_is_directed_and_keeps_its_points_when_it_is_killed(up: Start) -> None:
    lesson = up("--network", "contest", "--nodes", "1", "--control")
    lesson.see_until(lambda now: any(each.points for each in now.people.values()))
    assert lesson.do("contest", {"to": "mute", "person": "player1"}) == "player1 is muted."
    lesson.do("contest", {"to": "next"})
    lesson.see_told("task 3 begins")
    points = lesson.see_until(lambda now: now.people["player1"].muted).people["player1"].points
    lesson.do("nodes/contest/kill")
    assert lesson.see().people["player1"].presence == "left"
    lesson.do("nodes/contest/restart")
    player = lesson.see_until(lambda now: now.people["player1"].presence != "left").people[
        "player1"
    ]
    assert (player.points, player.muted) == (points, True)
    lesson.do("contest", {"to": "pause"})
    lesson.see_told("has paused the contest")
    assert lesson.do("contest", {"to": "task", "task": 4}) == "Task 4 begins: attack."
    lesson.see_told("task 4 begins")
    lesson.do("contest", {"to": "finish"})
    lesson.see_told("is finished")
    lesson.stop()


def test_peers_find_each_other_at_the_first_attempt(start: Start) -> None:
    peers = start("up", "--network", "peer", "--nodes", "3", "--headless", "--json")
    reached = [peers.wait_for("neighbour reached") for _ in range(3)]
    peers.wait_for("transaction accepted")
    peers.stop()
    assert [each.values["attempts"] for each in reached] == [1, 1, 1]
    assert all(each.fact != "neighbour lost" for each in peers.observations)


@pytest.mark.parametrize("coins", [(), ("--coins",)], ids=["plain", "coins"])
def test_a_peer_joins_with_the_command_that_up_prints(start: Start, coins: tuple[str]) -> None:
    peers = start("up", "--network", "peer", "--nodes", "2", "--headless", *coins)
    words = shlex.split(peers.wait_for_line(lambda line: " peer NAME " in line))
    own = start(*words[words.index("peer") :], "--json")
    own.wait_for_line(lambda line: '"neighbour reached"' in line)
    own.stop()
    peers.stop()


def test_files_of_a_killed_network_are_removed(start: Start) -> None:
    folders = []
    commands = []
    for _ in range(2):
        command = start(*IDLE, "--nodes", "1")
        line = command.wait_for_line(lambda line: line.startswith("data "))
        folders.append(Path(line.split()[1].rstrip(",")))
        command.wait_for("node started")
        commands.append(command)
    children = commands[0].children
    commands[0].process.kill()
    commands[0].process.wait()
    wait_until_dead(children)
    assert folders[0].exists()
    third = start(*IDLE, "--nodes", "1")
    third.wait_for("process started")
    assert not folders[0].exists()
    assert folders[1].exists(), "its owner lives"
    for command in (commands[1], third):
        command.stop()


def test_the_pool_asks_for_the_dashboard_s_token_and_all_that_is_started_has_it(
    start: Start, tmp_path: Path
) -> None:
    token = tmp_path / "token"
    token.write_text("open-sesame")
    asking = ("--token-file", str(token), "--port", str(free_port()))
    pool = start("up", "--nodes", "1", "--control", "--no-traffic", *asking)
    line = pool.wait_for_line(lambda line: "with the same token" in line)
    address = re.search(r"127\.0\.0\.1:\d+", line)
    assert address is not None
    pool.open()
    pool.token = "open-sesame"
    pool.see_told("miner-1 joined the pool")
    pool.do("nodes/pool/kill")
    pool.do("nodes/pool/restart")
    pool.do("nodes/miner-1/lie")
    pool.do("jobs", {"message": "from the page", "upto": 3_000_000})
    pool.see_told("New job")
    stranger = start("status", address[0])
    pool.see_told("miner-1 was caught cheating")
    assert stranger.process.wait(HAPPENS_SECONDS) == 2
    stranger.close()
    assert "this pool wants a token; give the pool's token" in stranger.lines[-1]
    listed = " ".join(str(each.info["cmdline"]) for each in psutil.process_iter(["cmdline"]))
    assert "nonsuch.fleets.liar" in listed
    assert "open-sesame" not in listed
    pool.stop()


def test_a_race_is_simulated(up: Start) -> None:
    race = up("--sim", "--network", "race", "--nodes", "5", "--speed", "50", "--control")
    race.see_told("won")
    assert race.do("nodes", {"role": "race"}) == "Node6 was started."
    race.stop()


@pytest.fixture(scope="module")
def recorded(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, Command]:
    """The recording of a pool that has a client, and the command that made it."""
    folder = tmp_path_factory.mktemp("recorded")
    file = folder / "a.recording"
    made = Command(folder, "up", "--headless", "--json", "--nodes", "1", "--record", str(file))
    try:
        made.wait_for_line(lambda line: '"node":"client"' in line)
        made.stop()
    finally:
        made.close()
    return file, made


def test_a_replay_tells_what_was_recorded(start: Start, recorded: tuple[Path, Command]) -> None:
    file, made = recorded
    assert any(line.startswith(f"recorded   {file}") for line in made.lines)
    again = start("replay", str(file), "--headless", "--json", "--speed", "1000")
    assert again.process.wait(HAPPENS_SECONDS) == 0
    again.close()
    assert again.observations == made.observations
    assert "client" in {observation.node for observation in again.observations}


def test_a_replay_is_shown_and_its_clock_can_be_set(
    start: Start, recorded: tuple[Path, Command]
) -> None:
    file, made = recorded
    shown = start("replay", str(file), "--port", str(free_port()))
    shown.open()
    assert "is paused" in shown.do("replay", {"at": 0, "paused": True})
    assert "client" not in shown.see().nodes
    shown.do("replay", {"at": made.observations[-1].at + 1})
    assert shown.see().nodes["client"].role == "client"
    shown.stop()


def test_what_is_kept_is_there_again(start: Start, tmp_path: Path) -> None:
    data = tmp_path / "data"
    arguments = ("up", "--network", "race", "--nodes", "1", "--data", str(data), "--headless")
    ledgers = []
    for _ in range(2):
        race = start(*arguments)
        race.wait_for_line(lambda line: "Node1 won the race" in line)
        race.stop()
        ledgers.append(msgspec.json.decode((data / "ledger.json").read_bytes(), type=list[object]))
    first, second = ledgers
    assert second[: len(first)] == first
    assert len(second) > len(first) > 0


@pytest.mark.parametrize(
    ("arguments", "complaint"),
    [
        (["--network", "nothing"], "there is no network 'nothing'"),
        (["--alias", "pool.example", "--insecure"], "needs a token"),
        (["--nodes", "1000"], "too many for one machine"),
        (["--headless", "--host", "nonsense"], "--host is of no use here: --headless has no"),
        (["--headless", "--port", "9"], "--port is of no use here"),
        (["--sim", "--data", "here"], "--data is of no use here: a simulation keeps nothing"),
        (["--seed", "4"], "--seed is of no use here: only a simulation"),
        (["--network", "race", "--device", "1"], "--device is of no use here: only the miners of"),
        (["--threads", "0"], "--threads must lie"),
    ],
)
def test_what_cannot_be_is_said_in_a_sentence(
    start: Start, arguments: list[str], complaint: str
) -> None:
    command = start("up", *arguments)
    assert command.process.wait(HAPPENS_SECONDS) == 2
    command.close()
    assert complaint in command.lines[-1]


@pytest.mark.parametrize(
    ("options", "status"),
    [((), 200), (("--alias", "sim.example"), 409), (("--alias", "sim.example", "--control"), 200)],
)
def test_other_machines_can_move_the_clock_of_a_simulation_only_with_control(
    up: Start, tmp_path: Path, options: tuple[str, ...], status: int
) -> None:
    (token := tmp_path / "token").write_text("open-sesame")
    race = up("--sim", "--network", "race", "--nodes", "2", "--token-file", str(token), *options)
    assert race.ask("POST", "/api/replay/step")[0] == 401
    race.token = "open-sesame"
    assert race.ask("POST", "/api/replay/step")[0] == status
    race.stop()


def test_a_simulation_is_shown_and_controlled(up: Start) -> None:
    gossip = up("--sim", "--network", "gossip", "--nodes", "10", "--speed", "50", "--control")
    gossip.see_until(lambda now: (now.nodes["node-1"].height or 0) > 2)
    assert gossip.do("nodes/node-2/kill") == "node-2 was killed."
    gossip.see_until(lambda now: now.nodes["node-2"].state == "dead")
    gossip.stop()
