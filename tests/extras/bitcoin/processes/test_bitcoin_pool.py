"""A Stratum pool as people run it, in front of a node that Bitcoin Core's own code judges for."""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import sys

import pytest
from msgspec.structs import replace

from nonsuch.extras.bitcoin.messages import Accepted, Authorize, Subscribe
from nonsuch.extras.bitcoin.pool.records import BlockShared, decode_record, encode_record
from nonsuch.live.journal import Journal
from nonsuch.live.journal.backups import records_of
from nonsuch.node import Persist
from tests.cli.conftest import run_here
from tests.extras.bitcoin.processes.devices import SocketDevice
from tests.helpers.ports import free_port
from tests.live.services import Telegram, served
from tests.processes.conftest import EVENT_SECONDS, Network, Process
from tests.processes.test_dashboards import Browser

pytest.importorskip("pbk", reason="the extra `bitcoin` is not installed", exc_type=ImportError)


def start_node(network: Network) -> tuple[int, str]:
    """A node with a chain of its own. Returns its port and its cookie file."""
    port, cookie = free_port(), str(network.folder / "cookie")
    node = network.start("bitcoin", "node", "--port", str(port), "--cookie", cookie, "--json")
    node.wait_for("node served")
    return port, cookie


def find_block(port: int, user: str = "alice.laptop") -> SocketDevice:
    """Connect a device to the pool at this port. Its first share becomes a block."""
    device = SocketDevice(port)
    device.say(Subscribe(b"1", "cpuminer/2.5.1"), Authorize(b"2", user, "x"))
    device.read_until(Accepted)
    while not device.jobs:
        device.take(device.socket.recv(65536))
    device.say(device.block_share())
    device.read_until(Accepted, 2)
    return device


def start_pool(network: Network, node_port: int, cookie: str, *options: str) -> Process:
    pool = network.start(
        *("bitcoin", "pool", "--node", f"http://127.0.0.1:{node_port}", "--cookie", cookie),
        *("--port", str(network.port), "--difficulty", "0.00001", "--json"),
        *("--journal", str(network.folder / "pool.journal"), *options),
    )
    pool.wait_for("next block")
    return pool


def test_a_device_finds_a_block_and_its_shares_survive_a_crash(network: Network) -> None:
    port, cookie = start_node(network)
    pool = start_pool(network, port, cookie)
    device = find_block(network.port)
    assert pool.wait_for("block won")["height"] == 1
    device.socket.close()
    pool.kill()
    again = start_pool(network, port, cookie)
    (restored,) = again.has_seen("restored")
    assert restored == restored | {"workers": 1, "shares": 1, "blocks": 1}


def test_the_dashboard_shows_a_worker_and_its_block(network: Network) -> None:
    pool = start_pool(network, *start_node(network), "--dashboard", "0")
    with contextlib.closing(Browser(pool)) as browser, find_block(network.port).socket:
        now = browser.until(
            lambda now: [row for row in now["found_blocks"].values() if row["state"] == "won"]
        )
        (block,) = now["found_blocks"].values()
        assert (block["height"], block["worker"], block["pays"]) == (1, "alice.laptop", "anyone")
        now = browser.until(lambda now: now["workers"].get("alice.laptop", {}).get("shares"))
        assert now["workers"]["alice.laptop"]["shares"] == 1
        assert now["bitcoin_totals"]["totals"]["chain"] == "regtest"
        now = browser.until(lambda now: now["bitcoin_totals"]["totals"]["url"])
        assert now["bitcoin_totals"]["totals"]["url"] == f"stratum+tcp://127.0.0.1:{network.port}"
    pool.signal(signal.SIGINT)
    assert pool.wait() == 0


@pytest.mark.posix
def test_the_owner_hears_of_a_block_although_another_receiver_hangs(network: Network) -> None:
    chat, pipe = Telegram(), network.folder / "pipe"
    os.mkfifo(pipe)
    script = "import sys; print(sys.argv[2], file=open(sys.argv[1], 'w'))"
    # Open for both, the pipe has a reader whenever the command writes.
    heard = os.fdopen(os.open(pipe, os.O_RDWR))
    with heard, served(chat) as here, socket.create_server(("127.0.0.1", 0)) as silent:
        pool = start_pool(
            *(network, *start_node(network)),
            *("--notify", f"http://127.0.0.1:{silent.getsockname()[1]}/"),
            *("--notify", f"{here}/bot123456:ABC-DEF1234/sendMessage?chat_id=1"),
            *("--notify-command", f'{sys.executable} -c "{script}" {pipe}'),
        )
        assert "has started" in chat.next(EVENT_SECONDS)
        with find_block(network.port).socket:
            found, won = chat.next(EVENT_SECONDS), chat.next(EVENT_SECONDS)
        assert found == (
            "Block 1 found by alice·laptop! It pays 50 BTC to anyone."
            " Note: the chain regtest is for tests, and its coins have no value."
        )
        assert won.startswith("Block 1 of alice·laptop is accepted")
        assert "has started" in heard.readline()
        assert [heard.readline(), heard.readline()] == [f"{found}\n", f"{won}\n"]
        pool.signal(signal.SIGTERM)
        assert pool.wait() == 0
        assert chat.read[-1].startswith("New best share")  # It waited for a better one.


def test_a_second_node_goes_on_when_the_first_one_is_killed(network: Network) -> None:
    nodes, options = [], []
    for name in ("first", "second"):
        port, cookie = free_port(), str(network.folder / name)
        nodes.append(
            network.start("bitcoin", "node", "--port", str(port), "--cookie", cookie, "--json")
        )
        nodes[-1].wait_for("node served")
        options.append(("--node", f"http://127.0.0.1:{port}", "--cookie", cookie))
    pool = network.start(
        *("bitcoin", "pool", *options[0], *options[1], "--port", str(network.port)),
        *("--difficulty", "0.00001", "--block-seconds", "0", "--journal", "off", "--json"),
    )
    pool.wait_for("next block", height=1)
    with find_block(network.port).socket:
        pool.wait_for("next block", height=2)
        nodes[1].wait_for("block added", height=1)  # Both get each block.
    nodes[0].kill()
    assert pool.wait_for("node changed")["node"] == f"127.0.0.1:{port}"
    with find_block(network.port).socket:
        pool.wait_for("block won", height=2)
    nodes[1].wait_for("block added", height=2)


def test_friends_share_a_block_and_an_audit_finds_it_paid(network: Network) -> None:
    port, cookie = start_node(network)
    pool = start_pool(network, port, cookie, "--share", "--block-seconds", "0")
    friends = "mpXwg4jMtRhuSpVq4xS3HFHmCmWp9NyGKt", "2NEZG4p5giVjQt3Uez2Gip9PxMkwtF1Wdi9"
    for height, user in enumerate((*friends, friends[0]), 1):
        with find_block(network.port, f"{user}.garage").socket:
            pool.wait_for("next block", height=height + 1)
    assert pool.first("block found", height=1)["pays"] == "anyone"  # There was no work before it.
    found = pool.first("block found", height=3)
    assert found["parts"] == dict.fromkeys(friends, 25 * 10**8)
    audit = network.start(
        *("bitcoin", "audit", "--node", f"http://127.0.0.1:{port}", "--cookie", cookie),
        *("--journal", str(network.folder / "pool.journal")),
    )
    assert audit.wait() == 0
    assert audit.output.count("verdict  paid as the journal says") == 3
    assert "its coins have no value" in audit.output
    for friend in friends:
        assert f" 50.000%  25.00000000 BTC  {friend}\n" in audit.output
    pool.kill()
    again = start_pool(network, port, cookie, "--share", "--block-seconds", "0")
    with find_block(network.port, "newcomer").socket:  # Its work counts from the next job on.
        assert again.wait_for("block found")["parts"].keys() == set(friends)


def test_an_audit_finds_a_block_that_pays_less_than_the_journal_says(network: Network) -> None:
    port, cookie = start_node(network)
    pool = start_pool(network, port, cookie, "--share", "--block-seconds", "0")
    with find_block(network.port).socket:
        pool.wait_for("block won")
    pool.signal(signal.SIGINT)
    pool.wait()
    records = list(map(decode_record, records_of(network.folder / "pool.journal")))
    (shared,) = (each for each in records if isinstance(each, BlockShared))
    doubled = tuple((2 * value, script) for value, script in shared.outputs)
    records[records.index(shared)] = replace(shared, outputs=doubled)
    path = network.folder / "false.journal"
    with contextlib.closing(Journal(path, encode_record, decode_record, "pool")) as journal:
        journal.read()
        journal.commit([Persist("all", each) for each in records])
    node = "--node", f"http://127.0.0.1:{port}", "--cookie", cookie
    audit = run_here("bitcoin", "audit", *node, "--journal", str(path))
    assert audit.code == 1, audit.errors
    assert "problem  the block pays other outputs than the journal says" in audit.output
    assert "verdict" not in audit.output
