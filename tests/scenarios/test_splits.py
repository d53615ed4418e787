"""Chains that were split, on unequal links: nodes agree in time, and are quiet afterwards."""

from __future__ import annotations

import functools
import math

import pytest

from nonsuch.cli.commands.simulate import scenario
from nonsuch.networks.gossip import propagation
from nonsuch.networks.gossip import sync as gossip_sync
from nonsuch.networks.peer import messages
from nonsuch.networks.peer import sync as peer_sync
from nonsuch.networks.peer.discovery import Discovery
from nonsuch.networks.peer.shared_state import SharedState
from nonsuch.scenarios.base import Broken
from tests.scenarios.histories import hashes_elsewhere

SEEDS = {
    "gossip-splits": (8, 11, 12, 13, 14, 15, 37, 50, 105, 135, 297, 849, 861),
    "peer-splits": (4, 18, 26, 101, 159, 267, 326),
}
"""Each has failed with earlier cores. Seeds with deep branches in large meshes take longer."""


@functools.cache
def story(network, seed):
    return scenario(network)(seed).run()


@pytest.mark.parametrize(("network", "seed"), [(n, seed) for n in SEEDS for seed in SEEDS[n]])
def test_nodes_agree_in_time_and_are_then_quiet(network, seed):
    assert story(network, seed).agreed_seconds <= story(network, seed).allowed_seconds


@pytest.mark.parametrize("network", SEEDS)
def test_the_seeds_have_all_layouts_and_a_long_chain(network):
    stories = [story(network, seed) for seed in SEEDS[network]]
    assert {story.layout for story in stories} == {"star", "line", "mesh"}
    assert max(story.height for story in stories) > 1000


@pytest.mark.parametrize(("network", "seed"), [("gossip-splits", 14), ("peer-splits", 18)])
def test_a_seed_is_the_same_history_in_another_process(network, seed):
    assert hashes_elsewhere(scenario(network), [seed]) == [story(network, seed).trace_hash]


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
        ("peer-splits", 11, peer_sync.Sync, "_start_best_download", nothing, "no agreement"),
        ("peer-splits", 4, Discovery, "_call", nothing, "no agreement"),
        ("peer-splits", 18, peer_sync.Sync, "on_heartbeat", asks_for_all_headers, "but exchange"),
        ("peer-splits", 18, SharedState, "silence_allowed", lambda *_: 8.0, "dropped an honest"),
    ],
)
def test_a_slow_or_noisy_core_breaks_a_bound(
    monkeypatch, network, seed, owner, name, fault, failure
):
    monkeypatch.setattr(owner, name, fault)
    with pytest.raises(Broken, match=failure):
        scenario(network)(seed).run()
