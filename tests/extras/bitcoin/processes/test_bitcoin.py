"""A Bitcoin chain with its pool in one command, and the check of a node, as people run them."""

from __future__ import annotations

import contextlib
import signal

import pytest

from nonsuch.support.text.addresses import PORT_MAX
from tests.cli.conftest import run_here
from tests.helpers import controls
from tests.helpers.ports import free_port, taken
from tests.processes.conftest import Network, Process
from tests.processes.test_dashboards import Browser, Tables
from tests.processes.test_node_options import metrics_with

pytest.importorskip("pbk", reason="the extra `bitcoin` is not installed", exc_type=ImportError)

ADDRESS = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"


def start(network: Network, *options: str) -> Process:
    folder = str(network.folder / "chain")
    places = ("--port", str(network.port), "--data", folder, "--json")
    return network.start("bitcoin", *places, "--block-seconds", "0", *options)


def test_one_command_finds_blocks_until_another_miner_does(network: Network) -> None:
    pool = start(network)
    pool.wait_for("block won", worker="built-in")
    with contextlib.closing(Browser(pool)) as browser:
        won = {row["worker"] for row in browser.until(has_won)["found_blocks"].values()}
        assert won == {"built-in"}
    options = ("--user", "alice", "--threads", "1", "--json")
    alice = network.start("bitcoin", "miner", network.address, *options)
    height = pool.wait_for("block won", worker="alice")["height"]
    alice.kill()
    pool.wait_for("miner joined", worker="built-in", miners=1)
    pool.signal(signal.SIGINT)
    assert pool.wait() == 0, pool.errors
    with taken(PORT_MAX):
        again = start(network, "--no-miner", "--dashboard", str(PORT_MAX))
        again.wait_for("dashboard failed")
    (begun,) = again.has_seen("next block") or [again.wait_for("next block")]
    assert begun["height"] > height
    assert again.has_seen("restored")


def test_the_miner_starts_again_after_its_end(network: Network) -> None:
    pool = start(network, "--headless")
    pool.wait_for("miner joined", worker="built-in")
    (child,) = controls.children(pool.process.pid)
    controls.kill(child)
    pool.wait_for("miner ended", status=controls.KILLED)
    pool.wait_for("miner joined", worker="built-in", miners=1)
    pool.wait_for("block won", worker="built-in")


def test_the_pool_and_a_miner_both_count_its_shares(network: Network) -> None:
    pool = start(network, "--headless", "--no-miner", "--metrics", "0")
    pool.wait_for("listening")
    options = ("--user", "alice", "--threads", "1", "--metrics", "0", "--json")
    miner = network.start("bitcoin", "miner", network.address, *options)
    assert metrics_with(miner, "nonsuch_bitcoin_miner_accepted_total")
    assert metrics_with(pool, "nonsuch_bitcoin_pool_shares_total")


def has_won(now: Tables) -> bool:
    return any(row["state"] == "won" for row in now["found_blocks"].values())


def test_a_pool_waits_for_its_node_and_then_speaks_tls_with_miners(network: Network) -> None:
    port, secret = free_port(), network.folder / "password"
    secret.write_bytes(b"\xef\xbb\xbfwrong\r\n")
    place = ("--node", f"http://__cookie__@127.0.0.1:{port}", "--password-file", str(secret))
    options = (*place, "--port", str(network.port), "--journal", "off", "--json")
    pool = network.start("bitcoin", "pool", *options)
    assert "connection refused" in pool.wait_for("node awaited")["why"]
    cookie = network.folder / "cookie"
    node = network.start("bitcoin", "node", "--port", str(port), "--cookie", str(cookie), "--json")
    node.wait_for("node served")
    assert pool.wait() == 2
    assert "401: correct the user and the password" in pool.errors
    secret.write_text(cookie.read_text().partition(":")[2])
    certificate, key = map(str, network.certificate())
    tls = ("--tls-cert", certificate, "--tls-key", key)
    again = network.start("bitcoin", "pool", *options, *tls)
    assert again.wait_for("next block")["difficulty"] > 0
    user = (network.address, "--user", "alice")
    network.start("bitcoin", "miner", *user, "--threads", "1", "--tls-ca", certificate)
    again.wait_for("block won", worker="alice")
    plain = run_here("bitcoin", "miner", *user, "--threads", "1")
    assert plain.code == 2
    assert "speaks TLS: connect with --tls or --tls-ca" in plain.errors
    again.signal(signal.SIGTERM)
    assert again.wait() == 0


def test_a_node_is_checked_before_a_pool_uses_it(network: Network) -> None:
    port, cookie = free_port(), str(network.folder / "cookie")
    node = network.start("bitcoin", "node", "--port", str(port), "--cookie", cookie, "--json")
    node.wait_for("node served")
    place = ("--node", f"http://127.0.0.1:{port}", "--cookie", cookie)
    ready = run_here("bitcoin", "doctor", *place, "--address", ADDRESS)
    assert ready.code == 0, ready.errors
    assert ready.output.splitlines() == [
        "chain    regtest",
        f"pays     {ADDRESS}",
        "height   1",
        "reward   50.00000000 BTC, with all fees",
        "coinbase up to 500 bytes, with --share",
        "note     the chain regtest is for tests, and its coins have no value",
        "verdict  the block is valid: a pool can use this node",
    ]
    node.kill()
    late = run_here("bitcoin", "doctor", *place, "--address", ADDRESS)
    assert late.code == 1
    assert late.output.startswith("problem  cannot reach the node")
    assert "verdict" not in late.output
