"""Peers that share one file of neighbours, which names each of them, and peers that discover."""

from __future__ import annotations

import shlex

import pytest

from tests.cli.conftest import run_here
from tests.helpers.ports import free_ports
from tests.processes.conftest import Network, Process


@pytest.mark.parametrize("dialect", ["nonsuch", "pickle"])
def test_a_peer_names_its_neighbours_and_ignores_itself(network: Network, dialect: str) -> None:
    own, other = free_ports(2)
    config = network.folder / "peers.txt"
    config.write_text(f"3\nA {own}\nA localhost:{own}\nB {other}\n")
    options = str(config), "--dialect", dialect, "--journal", "off", "--json"
    first = network.start("peer", "A", str(own), *options)
    first.first("neighbour is self", address=f"127.0.0.1:{own}")
    first.first("neighbour is self", address=f"localhost:{own}")
    first.first("neighbour lost", name="B", address=f"127.0.0.1:{other}")
    network.start("peer", "B", str(other), *options)
    first.first("neighbour reached", name="B", address=f"127.0.0.1:{other}")
    about_itself = [line for line in first.output.splitlines() if '"name": "A"' in line]
    assert len(about_itself) == 2
    assert not first.has_seen("peer dropped")


def test_peers_on_one_machine_discover_each_other_and_remember_it(network: Network) -> None:
    def start(name: str, *options: str) -> Process:
        journal = str(network.folder / f"{name}.journal")
        return network.start("peer", name, "0", "--journal", journal, "--json", *options)

    centre = start("A")
    config = centre.first("listening")["address"]
    second, third = start("B", config, "--discover"), start("C", config)
    second.first("peer discovered", name="C", address=third.first("listening")["address"])
    assert run_here("ask", third.first("listening")["address"], "tx", "abcd1234", "one").code == 0
    second.first("transaction accepted", content="one")  # It is on disk, after the address.
    centre.kill()
    second.kill()
    assert run_here("ask", third.first("listening")["address"], "tx", "abcd1234", "two").code == 0
    start("B", config, "--discover").first("transaction accepted", content="two")


def test_a_refused_peer_joins_with_the_options_that_it_has_logged(network: Network) -> None:
    usual = "--journal", "off", "--json"
    rules = "--network", "class 3", "--target", "2**240", "--coins", "--reward", "7"
    address = network.start("peer", "A", "0", *usual, *rules).first("listening")["address"]
    why = network.start("peer", "B", "0", address, *usual).first("neighbour lost")["why"]
    options = shlex.split(why.partition(" with ")[2].removesuffix(" to join it"))
    network.start("peer", "B", "0", address, *usual, *options).first("neighbour reached", name="A")


def test_a_dialect_has_no_discovery() -> None:
    answer = run_here("peer", "A", "0", "B@6001", "--dialect", "text", "--discover")
    assert "--discover needs the dialect nonsuch, not text" in answer.errors
