"""Peers that share one file of neighbours, which names each of them."""

from __future__ import annotations

import pytest

from tests.ports import free_ports
from tests.processes.conftest import Network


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
