"""`--pool`: a real pool and its miners search for the nodes of the other networks."""

from __future__ import annotations

import hashlib
import re

import pytest

import nonsuch
from tests.cli.conftest import run_here
from tests.helpers.ports import free_port
from tests.processes.test_coins import wait_until

EASY = "--target", "2**240"
ADDRESS = nonsuch.Wallet(bytes(32)).address


def peer(network, name, port, other, *options, **variables):
    line = "peer", name, str(port), f"X@{other}", "--journal", "off", "--json", *options
    return network.start(*line, **variables)


def gossip(network, *options):
    return network.start("gossip", f"127.0.0.1:{free_port()}", "genesis", "--json", *options)


def test_a_peer_validates_without_its_pool_and_mines_when_that_is_back(network):
    ports, rules = (free_port(), free_port()), ("--coins", "--pay-to", ADDRESS, *EASY)
    pooled = peer(network, "A", *ports, *rules, "--pool", network.address)
    other = peer(network, "B", *reversed(ports), *rules)
    pooled.first("waiting for pool")
    for _ in range(3):
        pooled.wait_for("block accepted")
    other.kill()
    assert (len(pooled.has_seen("waiting for pool")), pooled.has_seen("block mined")) == (1, [])
    pool = network.pool()
    pooled.wait_for("waiting for pool", why="the pool has no miners")
    network.miner()
    for _ in range(2):
        pooled.wait_for("pool searching")
        pool.first("job finished", nonce=pooled.wait_for("block mined")["nonce"])
        pool.kill()
        pool = network.pool()


def test_a_gossip_miner_takes_an_invitation(network):
    pool = network.pool("--invite", "--host", "127.0.0.1")
    pool.wait_for_complaint("On each other machine:  nonsuch miner ")
    network.miner()
    node = gossip(network, *EASY, "--pool", re.search(r"nonsuch://\S+", pool.errors)[0])
    pool.first("job finished", hash=node.wait_for("block mined", height=3)["block"])


def test_an_agent_reaches_the_miners_of_a_relay(network):
    pool, relay, port = network.pool(), str(free_port()), str(free_port())
    network.start("pool", "--port", relay, "--upstream", network.address, "--json")
    network.start("miner", relay, "--threads", "1")
    coordinator = network.start("coordinator", "--port", port, "--journal", "off", "--json", *EASY)
    agent = network.start("agent", port, "--pool", network.address, "--json")
    coordinator.wait_for("block accepted", height=2)
    pool.first("job finished", nonce=agent.first("solved")["nonce"])
    refused = network.start("agent", str(free_port()), "--pool", relay)
    assert (refused.wait(), "refuses this node" in refused.errors) == (2, True)


@pytest.mark.parametrize("text", ["hello", "x" * 30_000], ids=len)
def test_a_node_of_a_race_gets_its_nonce_from_the_pool(network, text):
    pool, port, _ = network.pool(), str(free_port()), network.miner()
    files = "--ledger", str(network.folder / "ledger.json"), "--journal", "off"
    node = network.start("race", "node", "N", port, *files, "--pool", network.address, "--json")
    node.wait_for("node started")
    assert run_here("race", "send", text, port).code == 0
    nonce = node.wait_for("pow completed")["nonce"]
    assert hashlib.sha256(f"{text}{nonce}".encode()).hexdigest().startswith("0000")
    pool.first("job finished", nonce=nonce)


def test_the_pool_also_searches_the_squared_difference_of_a_dialect(network):
    pool, _ = network.pool(), network.miner()
    node = peer(network, "A", free_port(), free_port(), "--dialect=text", "--pool", network.address)
    for number in range(5):
        node.say(f"tx abcd1234 {number}")
    pool.first("job finished", nonce=node.wait_for("block mined")["nonce"])


def test_a_killed_node_leaves_no_job(network):
    network.pool()
    node = gossip(network, "--target", "2**190", "--pool", network.address)
    node.wait_for("waiting for pool")
    with nonsuch.Client(network.address) as client:
        assert client.jobs()
        node.kill()
        wait_until(lambda: not client.jobs())


def test_the_pool_does_not_get_the_token_of_the_dashboard(network):
    network.pool(NONSUCH_TOKEN="secret")
    node = peer(network, "A", 0, free_port(), "--pool", network.address, NONSUCH_TOKEN="secret")
    assert node.wait() == 2
    assert re.search(r"wants a token.*NONSUCH_UPSTREAM_TOKEN", node.errors)


@pytest.mark.parametrize(
    ("line", "why"),
    [
        ("peer A 0 B@1 --threads 2", "the pool's miners search"),
        ("peer A 0 B@1 --coins", "add --pay-to"),
        ("peer A 0 B@1 --no-mine", "searches nothing"),
        ("gossip 127.0.0.1:1 --no-mine", "searches nothing"),
        ("agent --engine processes", "the pool's miners search"),
        ("race node N 0 --threads 2", "the pool's miners search"),
    ],
)
def test_options_that_contradict_it_are_refused(line, why):
    done = run_here(*line.split(), "--pool", str(free_port()))
    assert (done.code, why in done.errors) == (2, True)
