"""The page of one real node: what it shows of the others, what it can do, and who may open it."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import socket
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from http import HTTPStatus
from typing import TYPE_CHECKING

import pytest

import nonsuch
from tests.cli.conftest import run_here
from tests.helpers.ports import free_port, free_ports
from tests.processes.conftest import EVENT_SECONDS, answer_of
from tests.processes.test_metrics import Stranger

if TYPE_CHECKING:
    from tests.processes.conftest import Network, Process

Row = dict[str, object]
Tables = dict[str, dict[str, Row]]

SMALL = 300_000
EASY = 2**241
"""A target of some 32,000 hashes: a block takes a few milliseconds."""


class Browser:
    """A browser that keeps the picture of a dashboard, and reads its changes as they come."""

    def __init__(self, node: Process, token: str = "") -> None:
        self.url, _, made = node.first("dashboard served")["url"].partition("?token=")
        token = token or made
        self.tables: Tables = {}
        self._headers = {"Authorization": f"Bearer {token}"} if token else {}
        request = urllib.request.Request(f"{self.url}api/stream", headers=self._headers)
        self._stream = urllib.request.urlopen(request, timeout=EVENT_SECONDS)

    def until(self, holds: Callable[[Tables], object]) -> Tables:
        """Read changes until this holds. A stream that goes on without it ends with a timeout."""
        while not (self.tables and holds(self.tables)):
            line = self._stream.readline()
            assert line, f"the stream ended with {self.tables}"
            if line.startswith(b"data: "):
                self._apply(json.loads(line.removeprefix(b"data: ")))
        return self.tables

    def _apply(self, message: dict[str, Tables]) -> None:
        for name, rows in message.get("set", {}).items():
            self.tables.setdefault(name, {}).update(rows)
        for name, keys in message.get("drop", {}).items():
            for key in keys:
                self.tables[name].pop(key, None)

    def post(self, path: str, body: object) -> str:
        """Press a button of the page."""
        headers = {**self._headers, "X-Nonsuch": "1", "Content-Type": "application/json"}
        data = json.dumps(body).encode()
        request = urllib.request.Request(f"{self.url}api/{path}", data, headers)
        with urllib.request.urlopen(request, timeout=EVENT_SECONDS) as answer:
            text: str = json.load(answer)["text"]
            return text

    def close(self) -> None:
        """Close the page."""
        self._stream.close()


Browse = Callable[..., Browser]
"""Opens the dashboard of a node, if needed with its token."""


@pytest.fixture
def browse() -> Iterator[Browse]:
    with contextlib.ExitStack() as opened:
        yield lambda *node: opened.enter_context(contextlib.closing(Browser(*node)))


def node(tables: Tables, name: str) -> Row:
    return tables["nodes"].get(name, {})


def done_job(tables: Tables, message: str) -> Row:
    """The job with this message if it is done, otherwise nothing."""
    rows = (row for row in tables["jobs"].values() if row["message"] == message)
    return next((row for row in rows if row["state"] == "done"), {})


def status_of(url: str) -> int:
    """The status of the page for a browser without a cookie."""
    try:
        with urllib.request.urlopen(url, timeout=EVENT_SECONDS) as answer:
            return int(answer.status)
    except urllib.error.HTTPError as error:
        with error:
            return error.code


def test_a_pool_shows_the_miners_of_others_and_takes_a_job(
    network: Network, browse: Browse
) -> None:
    pool = network.pool("--dashboard", "0", "--control", "--shard-nonces", "20000")
    browser = browse(pool)
    for name in ("left", "right"):
        miner = network.miner(name)
        browser.until(lambda now, name=name: node(now, name).get("state") == "up")
        message = f"for {name}"
        assert "was submitted" in browser.post("jobs", {"message": message, "upto": SMALL})
        now = browser.until(lambda now, message=message: done_job(now, message))
        job = done_job(now, message)
        assert job["nonce"] == nonsuch.solve(message, SMALL).nonce
        assert (job["done"], job["verified"]) == (SMALL + 1, True)
        shards = [row for row in now["shards"].values() if row["job"] == job["job"]]
        assert {row["node"] for row in shards} == {name}
        assert sum(int(str(row["stop"])) - int(str(row["start"])) for row in shards) == SMALL
        assert node(now, name)["rate"]
        assert str(node(now, name)["address"]).startswith("127.0.0.1:")
        miner.kill()
        now = browser.until(lambda now, name=name: node(now, name)["state"] == "left")
        assert node(now, name)["rate"] == 0
    pool.signal(signal.SIGINT)
    assert pool.wait() == 0


def test_a_page_cannot_stop_the_nodes_of_others(network: Network, browse: Browse) -> None:
    browser = browse(network.pool("--dashboard", "0", "--control"))
    network.miner("mine")
    browser.until(lambda now: node(now, "mine"))
    with pytest.raises(urllib.error.HTTPError) as refused:
        browser.post("nodes/mine/kill", {})
    with refused.value as answer:
        assert answer.code == HTTPStatus.CONFLICT


def test_a_job_goes_on_in_the_picture_after_a_restart_of_the_pool(
    network: Network, browse: Browse
) -> None:
    options = "--dashboard", "0", "--shard-nonces", "20000", "--audit", "0", "--insecure"
    pool = network.pool(*options)
    client = network.submit("twice", SMALL)
    pool.wait_for("job accepted")
    stranger = Stranger(network.port, "one that stops")
    with stranger.socket:
        stranger.search(3)
        browse(pool).until(
            lambda now: any(int(str(row["done"])) > 50_000 for row in now["jobs"].values())
        )
        pool.kill()
    again = browse(network.pool(*options))
    now = again.until(lambda now: any(row["message"] for row in now["jobs"].values()))
    (job,) = now["jobs"].values()
    assert (job["message"], job["total"], job["state"]) == ("twice", SMALL + 1, "running")
    assert int(str(job["done"])) >= 40_000  # The last shard may not have been on disk.
    network.miner("steady")
    assert answer_of(client).verified
    again.until(lambda now: next(iter(now["jobs"].values()))["state"] == "done")


def test_other_machines_need_the_token(network: Network, browse: Browse) -> None:
    token = network.folder / "pool.token"
    token.write_text("open sesame")
    token.chmod(0o600)
    pool = network.pool("--host", "0.0.0.0", "--token-file", str(token), "--dashboard", "0")
    browser = browse(pool, "open sesame")
    assert browser.until(lambda now: now["about"])["about"]["about"]["reporter"] == "pool"
    assert status_of(browser.url) == HTTPStatus.UNAUTHORIZED


def test_without_a_token_only_this_machine_sees_the_page(network: Network, browse: Browse) -> None:
    pool = network.pool("--host", "0.0.0.0", "--insecure", "--dashboard", "0")
    browser = browse(pool)
    assert browser.url.startswith("http://127.0.0.1:")
    assert status_of(browser.url) == HTTPStatus.OK
    assert status_of(f"{browser.url}mine") == HTTPStatus.OK  # This page is a miner.


def test_a_relay_shows_its_own_miners_and_what_they_do(network: Network, browse: Browse) -> None:
    network.pool("--shard-seconds", "0.1")
    port = free_port()
    command = ("pool", "--port", str(port), "--upstream", network.address, "--json")
    relay = network.start(*command, "--shard-seconds", "0.1", "--dashboard", "0")
    browser = browse(relay)
    network.start("miner", f"127.0.0.1:{port}", "--threads", "1", "--name", "below", "--json")
    browser.until(lambda now: node(now, "below").get("state") == "up")
    assert network.answer("by a relay", SMALL).found
    now = browser.until(lambda now: [row for row in now["jobs"].values() if row["state"] == "done"])
    assert {row["message"] for row in now["jobs"].values()} == {"by a relay"}
    assert {row["node"] for row in now["shards"].values()} == {"below"}


def test_a_peer_shows_its_neighbour_and_takes_a_transaction(
    network: Network, browse: Browse
) -> None:
    ports = [free_port(), free_port()]
    for name, other in (("A", 1), ("B", 0)):
        (network.folder / f"{name}.txt").write_text(f"1\n{'BA'[1 - other]} {ports[other]}\n")

    def start(number: int, *options: str) -> Process:
        name = "AB"[number]
        command = ("peer", name, str(ports[number]), str(network.folder / f"{name}.txt"), "--json")
        command = (*command, "--journal", "off", "--threads", "1", "--target", str(EASY))
        return network.start(*command, "--heartbeat-seconds", "0.2", *options)

    browser = browse(start(0, "--dashboard", "0", "--control"))
    browser.until(lambda now: any(row["state"] == "silent" for row in now["nodes"].values()))
    other = start(1)
    browser.until(lambda now: node(now, "B").get("state") == "up")
    for number in range(5):
        answer = browser.post("transactions", {"text": f"a pays {number}"})
        assert answer.endswith("transaction. A block has 5.")
    # Each of them may find a block. Then they agree on one.
    browser.until(
        lambda now: node(now, "B")["height"] == 1 and node(now, "A")["tip"] == node(now, "B")["tip"]
    )
    other.kill()
    browser.until(lambda now: node(now, "B")["state"] == "silent")


def test_a_gossip_miner_shows_which_others_it_hears(network: Network, browse: Browse) -> None:
    places = [f"127.0.0.1:{port}" for port in free_ports(3)]
    shared = ("--json", "--threads", "1", "--target", str(EASY), "--block-seconds", "0.2")
    first = network.start("gossip", places[0], ",".join(places[1:]), "genesis", *shared)
    first.wait_for("listening")
    browser = browse(
        network.start("gossip", places[1], f"{places[0]},{places[2]}", *shared, "--dashboard", "0")
    )
    now = browser.until(
        lambda now: (node(now, places[0]).get("height") or 0) > 1 and len(now["blocks"]) > 1
    )
    assert node(now, places[0])["state"] == "up"
    assert node(now, places[2])["state"] == "silent"  # This one was never started.


def test_a_keeper_shows_all_nodes_and_their_entries(network: Network, browse: Browse) -> None:
    port, ledger = str(free_port()), str(network.folder / "ledger.json")
    keeper = network.start(
        "race", "keeper", "--port", port, "--ledger", ledger, "--json", "--dashboard", "0"
    )
    browser = browse(keeper)
    client = free_port()
    one = network.start(
        *("race", "node", "One", str(client), "--keeper", f"127.0.0.1:{port}", "--json"),
        *("--journal", "off", "--dashboard", "0"),
    )
    one.wait_for("node started")
    browser.until(lambda now: node(now, "One").get("state") == "up")
    with socket.create_connection(("127.0.0.1", client), EVENT_SECONDS) as caller:
        caller.sendall(b"One pays Two")
        caller.shutdown(socket.SHUT_WR)
        now = browser.until(lambda now: now.get("ledger") and node(now, "One")["kept"] == 1)
    (entry,) = now["ledger"].values()
    assert (entry["node"], entry["transaction_data"]) == ("One", "One pays Two")
    of_node = browse(one).until(lambda now: [row for row in now["races"].values() if row["winner"]])
    assert [row["text"] for row in of_node["races"].values()] == ["One pays Two"]


def test_a_coordinator_shows_its_agents_by_their_hosts(network: Network, browse: Browse) -> None:
    port = free_port()
    coordinator = network.start(
        *("coordinator", "--port", str(port), "--journal", "off", "--target", str(2**237)),
        *("--agents", "1", "--json", "--dashboard", "0"),
    )
    now = browse(coordinator).until(
        lambda now: any(row["role"] == "agent" and row["kept"] for row in now["nodes"].values())
    )
    (agent,) = (row for row in now["nodes"].values() if row["role"] == "agent")
    assert agent["name"] == next(iter(now["agents"])) == "127.0.0.1"
    assert agent["address"].startswith("127.0.0.1:")
    assert any(row["winner"] == agent["name"] for row in now["rounds"].values())


@pytest.mark.parametrize(
    ("arguments", "advice"),
    [
        (("pool", "--control"), "--control is for the dashboard: add --dashboard"),
        (("pool", "--dashboard", "70000"), "--dashboard must lie between 0 and 65535"),
        (("pool", "--dashboard", "--control", "--upstream", "1"), "a relay accepts no jobs"),
        (("coordinator", "--token-file", os.devnull), "--token-file is for the dashboard"),
    ],
)
def test_options_without_use_are_refused(
    network: Network, arguments: tuple[str, ...], advice: str
) -> None:
    refused = run_here(*arguments)
    assert refused.code == 2
    assert advice in refused.errors
