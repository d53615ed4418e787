"""Networks: how long a block takes from node to node."""

from __future__ import annotations

import math

import pytest

from nonsuch import LocalError
from nonsuch.study.network import Network


def test_a_block_takes_the_shortest_way() -> None:
    network = Network.from_links(4, {(0, 1): 1.0, (1, 2): 1.0, (0, 2): 5.0, (2, 3): 1.0})
    assert list(network.row(0)) == [0, 1, 2, 3]
    assert list(network.column(3)) == [3, 2, 1, 0]
    assert network.horizon >= 3


def test_a_link_may_be_slower_in_one_direction() -> None:
    network = Network.from_links(2, {(0, 1): 1.0, (1, 0): 4.0})
    assert (network.row(0)[1], network.row(1)[0]) == (1, 4)


def test_a_node_with_a_strategy_passes_nothing_on() -> None:
    line = Network.from_links(4, {(0, 1): 1.0, (1, 2): 1.0, (2, 3): 1.0, (3, 0): 9.0})
    assert list(line.with_quiet([1]).row(0)) == [0, 1, 10, 9]
    assert line.with_quiet([1, 3]).horizon == math.inf, "0 and 2 do not reach each other"
    assert line.with_quiet(range(4)).horizon == 0, "there is no node to reach"


def test_delays_that_are_not_kept_are_computed_again(monkeypatch):
    monkeypatch.setattr("nonsuch.study.network.CACHED_DELAYS_MAX", 8)  # Those from two nodes.
    line = Network.from_links(4, {(0, 1): 1.0, (1, 2): 1.0, (2, 3): 1.0})
    assert [line.row(node)[0] for node in (0, 1, 2, 3, 0, 1, 2, 3)] == [0, 1, 2, 3] * 2


def test_a_block_can_be_sent_to_some_neighbours_only() -> None:
    network = Network.from_links(4, {(0, 1): 1.0, (1, 2): 1.0, (0, 2): 5.0, (0, 3): 1.0})
    only = network.with_quiet([0, 3])
    assert list(only.row_by(0, [2])) == [7, 6, 5, math.inf]
    assert list(only.row_by(0, [3])) == [math.inf, math.inf, math.inf, 1]
    with pytest.raises(LocalError, match="node 1 has no link to node 3"):
        only.row_by(1, [3])


def test_a_drawn_network_is_connected_and_its_horizon_is_not_too_short() -> None:
    network = Network.random(3, 40, 4, 0.01, 0.1, size=1000, bandwidth=100_000)
    rows = [network.row(node) for node in range(40)]
    assert max(map(max, rows)) <= network.horizon
    assert min(delay for node in range(40) for _, delay in network.links(node)) >= 0.02
    assert rows[3][5] == pytest.approx(rows[5][3])


def test_an_impossible_network_is_refused() -> None:
    with pytest.raises(LocalError, match="1 to 100,000 nodes, not 0"):
        Network.complete(0, 1.0)
    with pytest.raises(LocalError, match="delay is -1"):
        Network.complete(2, -1.0)
    with pytest.raises(LocalError, match="mean delay is"):
        Network.random(1, 5, 4, 0.2, 0.1)
    with pytest.raises(LocalError, match="1000 bytes at 0 bytes a second cannot be sent"):
        Network.random(1, 5, 4, 0.1, 0.1, size=1000, bandwidth=0)
    with pytest.raises(LocalError, match="0 to 7 is not a link"):
        Network.from_links(3, {(0, 7): 1.0})
    with pytest.raises(LocalError, match="gamma is 2"):
        Network.with_gamma(3, 2, 1.0)
