"""Every node has each group of options that applies to it, and the options work there."""

from __future__ import annotations

import time

import psutil
import pytest

from nonsuch import LocalError
from nonsuch.cli import node_options
from tests.cli.conftest import run_here
from tests.cli.test_help import COMMANDS
from tests.helpers.ports import free_port
from tests.processes.conftest import EVENT_SECONDS, Network, Process
from tests.processes.test_metrics import metrics

SEARCHING = ("miner", "race node", "peer", "gossip", "agent")
SERVING = ("pool", "race node", "race keeper", "peer", "gossip", "coordinator")

EASY = ("--target", "2**252")


def peer(network: Network, *options: str) -> Process:
    return network.start("peer", "A", str(network.port), "--journal", "off", "--json", *options)


def fill_a_block(process: Process) -> None:
    for number in range(5):
        process.say(f"tx abcd1234 payment {number}")


def metrics_with(process: Process, name: str) -> dict[str, float]:
    """The metrics of a node, once this one is above 0."""
    url, until = process.first("metrics served")["url"], time.monotonic() + EVENT_SECONDS
    while (now := metrics(url))[name] <= 0:
        assert time.monotonic() < until, now
        time.sleep(0.05)
    return now


@pytest.mark.parametrize(
    ("commands", "flags"),
    [
        (SEARCHING + SERVING, {"--metrics", "--verbose", "--json"}),
        (SEARCHING, {"--threads", "--engine", "--device"}),
        (SEARCHING[1:], {"--pool"}),
        (SERVING, {"--dashboard", "--token-file"}),
    ],
)
def test_no_node_lacks_an_option_of_its_groups(commands, flags):
    for name in commands:
        known = {flag for option in COMMANDS[tuple(name.split())].params for flag in option.opts}
        assert flags <= known, name


@pytest.mark.parametrize("dialect", ["nonsuch", "text"])
def test_the_metrics_of_a_peer_follow_its_chain(network: Network, dialect: str):
    process = peer(network, "--metrics", "0", "--dialect", dialect, *EASY * (dialect != "text"))
    assert metrics(process.first("metrics served")["url"])["nonsuch_peer_height"] == 0
    fill_a_block(process)
    now = metrics_with(process, "nonsuch_peer_mined_total")
    assert (now["nonsuch_peer_height"], now["nonsuch_peer_accepted_total"]) == (1, 5)
    assert (now["nonsuch_peer_waiting"], now["nonsuch_peer_peers"]) == (0, 0)


def test_the_metrics_of_gossip_miners_separate_mined_blocks_from_received_ones(network: Network):
    first, second = (f"127.0.0.1:{free_port()}" for _ in range(2))
    shared = ("--metrics", "0", "--json", *EASY)
    listener = network.start("gossip", second, first, "--no-mine", *shared)
    miner = network.start("gossip", first, second, "genesis", "--block-seconds", "0.2", *shared)
    assert metrics_with(miner, "nonsuch_gossip_height")["nonsuch_gossip_mined_total"] >= 2
    now = metrics_with(listener, "nonsuch_gossip_height")
    assert now["nonsuch_gossip_received_total"] >= 2
    assert (now["nonsuch_gossip_mined_total"], now["nonsuch_gossip_peers"]) == (0, 1)


def test_the_metrics_of_a_miner_count_its_hashes(network: Network):
    network.pool()
    miner = network.miner("counted", "--metrics", "0")
    network.answer("counted", 999)
    now = metrics_with(miner, "nonsuch_miner_hashes_total")
    assert now["nonsuch_miner_connected"] == 1
    assert now["nonsuch_miner_hashes_total"] >= now["nonsuch_miner_shards_total"] >= 1


def test_the_metrics_of_an_agent_count_its_answers(network: Network):
    port = str(network.port)
    network.start("coordinator", "--port", port, "--journal", "off", "--json").wait_for("listening")
    agent = network.start("agent", network.address, "--threads", "1", "--metrics", "0", "--json")
    assert metrics_with(agent, "nonsuch_agent_answers_total")["nonsuch_agent_headers_total"] >= 1


def test_a_peer_mines_on_processes(network: Network):
    process = peer(network, "--engine", "processes", "--threads", "2", "--metrics", "0", *EASY)
    process.first("listening")
    fill_a_block(process)
    metrics_with(process, "nonsuch_peer_mined_total")
    assert len(psutil.Process(process.process.pid).children()) == 2


def test_a_race_node_wins_on_processes(network: Network):
    files = ("--ledger", str(network.folder / "ledger.json"), "--journal", "off")
    engine = ("--engine", "processes", "--threads", "2", "--difficulty", "2")
    node = network.start("race", "node", "A", str(network.port), *files, *engine, "--json")
    node.wait_for("node started")
    assert run_here("race", "send", "a transaction", network.address).code == 0
    node.wait_for("race won")
    assert len(psutil.Process(node.process.pid).children()) == 2


@pytest.mark.parametrize(
    "command", ["peer A 0", "race node A 0 --ledger {}", "coordinator --port 0"]
)
def test_the_advice_for_opening_a_dashboard_has_all_that_the_node_needs(network: Network, command):
    words = [word.format(network.folder / "ledger.json") for word in command.split()]
    node = network.start(*words, "--journal", "off", "--dashboard", "0")
    node.wait_for_complaint("; --host 0.0.0.0 --insecure --token-file FILE lets others in")


def test_a_verbose_race_node_logs_what_the_exercise_has_no_line_for(network: Network):
    files = ("--ledger", str(network.folder / "ledger.json"), "--journal", "off")
    node = network.start("race", "node", "A", str(network.port), *files, "--metrics", "0", "-v")
    node.wait_for_complaint("metrics served url=http://127.0.0.1:")
    assert "metrics" not in node.output


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ("--engine-insecure", "--engine-insecure is only for --engine dask://"),
        ("--no-mine --engine processes", "--engine is of no use here: --no-mine"),
        ("--pool 127.0.0.1:1 --engine processes", "--engine is of no use here: with --pool"),
    ],
)
def test_a_peer_refuses_an_engine_that_it_would_not_use(options: str, error: str):
    process = run_here("peer", "A", "0", "--journal", "off", *options.split())
    assert process.code == 2
    assert error in process.errors


def test_access_for_other_peers_does_not_allow_an_unencrypted_engine(monkeypatch):
    def refuse(_name, _threads, *, insecure, device):
        raise LocalError(f"insecure={insecure}; add --insecure to allow that")

    monkeypatch.setattr(node_options, "opened_engine", refuse)
    command = ("peer", "A", "0", "--journal", "off", "--engine", "dask://127.0.0.1:1")
    assert "insecure=False; add --engine-insecure to" in run_here(*command, "--insecure").errors
    assert "insecure=True" in run_here(*command, "--engine-insecure").errors
