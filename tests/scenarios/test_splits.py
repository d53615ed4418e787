"""Chains that were split, on unequal links: nodes agree in time, and are quiet afterwards."""

from __future__ import annotations

import math

import pytest

from nonsuch.cli.commands.simulate import scenario
from nonsuch.networks.gossip import propagation
from nonsuch.networks.gossip import sync as gossip_sync
from nonsuch.networks.peer import messages
from nonsuch.networks.peer.server import sync as peer_sync
from nonsuch.networks.peer.server.discovery import Discovery
from nonsuch.networks.peer.server.shared_state import SharedState
from tests.scenarios.histories import hashes_elsewhere
from tests.scenarios.seeds import assert_seeds_pass, first_error

SEEDS = {
    "gossip-splits": (8, 11, 12, 13, 14, 15, 37, 105, 135, 297, 849, 861),
    "peer-splits": (4, 18, 26, 101, 159, 267),
}
"""The links and branches of each have failed with earlier cores."""


@pytest.mark.parametrize("network", SEEDS)
def test_nodes_agree_in_time_and_are_then_quiet(network):
    kind = scenario(network)
    assert_seeds_pass(kind, SEEDS[network])
    assert {kind(seed).layout for seed in SEEDS[network]} == {"star", "line", "mesh"}


@pytest.mark.full
@pytest.mark.parametrize(
    ("network", "seed"),
    [("gossip-splits", 50), ("gossip-splits", 378733802), ("peer-splits", 326)],
)
def test_long_downloads_that_have_failed_with_earlier_cores_pass(network, seed):
    assert not first_error(scenario(network), [seed])


@pytest.mark.full
def test_an_echo_of_a_shorter_branch_does_not_stop_a_download_by_datagrams():
    assert not first_error(scenario("gossip-splits"), [7000002])


@pytest.mark.full
def test_answers_that_wait_for_a_slow_link_are_no_noise():
    assert not first_error(scenario("peer-splits"), [43])


@pytest.mark.parametrize(("network", "seed"), [("gossip-splits", 14), ("peer-splits", 18)])
def test_a_seed_is_the_same_history_in_another_process(network, seed):
    kind = scenario(network)
    assert hashes_elsewhere(kind, [seed]) == [kind(seed).run().trace_hash]


def nothing(*_):
    return None


def asks_for_all_headers(sync, session, heartbeat, take=peer_sync.Sync.on_heartbeat):
    take(sync, session, heartbeat)
    sync._peer.send(session.number, messages.AskHeaders((sync._peer.ledger.genesis.id,)))


@pytest.mark.parametrize(
    ("network", "seed", "owner", "name", "fault", "failure"),
    [
        ("gossip-splits", 15, gossip_sync.Sync, "_ask", nothing, "no agreement"),
        ("gossip-splits", 15, gossip_sync, "ANSWER_BLOCKS", 1, "no agreement"),
        ("gossip-splits", 13, propagation, "ECHO_RATE", math.inf, "agree, but exchange"),
        ("peer-splits", 18, peer_sync.Sync, "_start_best_download", nothing, "no agreement"),
        ("peer-splits", 4, Discovery, "_call", nothing, "no agreement"),
        ("peer-splits", 18, peer_sync.Sync, "on_heartbeat", asks_for_all_headers, "but exchange"),
        ("peer-splits", 18, SharedState, "silence_allowed", lambda *_: 8.0, "dropped an honest"),
    ],
)
def test_a_slow_or_noisy_core_breaks_a_bound(
    monkeypatch, network, seed, owner, name, fault, failure
):
    monkeypatch.setattr(owner, name, fault)
    assert failure in first_error(scenario(network), [seed])
