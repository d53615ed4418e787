"""Peers through a minute of trouble: every seed ends well, and the scenario has teeth."""

from __future__ import annotations

import functools

import pytest

from nonsuch.chain.tree import Reorged
from nonsuch.networks.peer.block import Block
from nonsuch.networks.peer.client_requests import ClientRequests
from nonsuch.networks.peer.clock_skew import ClockSkew
from nonsuch.networks.peer.committed_ledger import PeerLedger
from nonsuch.networks.peer.messages import SubmitTransaction
from nonsuch.networks.peer.scenarios.cheats import CHEATS
from nonsuch.networks.peer.scenarios.peer import Broken, PeerScenario
from nonsuch.networks.peer.shared_state import SharedState
from nonsuch.networks.peer.sync import Sync
from tests.scenarios.histories import hashes_elsewhere

SEEDS = 20
CHUNK = 10

story = functools.cache(lambda seed: PeerScenario(seed).run())
"""Of a seed; it is the same each time."""


@pytest.mark.parametrize("first", range(0, SEEDS, CHUNK))
def test_every_seed_ends_well(first: int) -> None:
    for seed in range(first, first + CHUNK):
        assert story(seed).seconds < 400


def test_the_seeds_are_about_everything() -> None:
    stories = [story(seed) for seed in range(SEEDS)]
    assert {story.network for story in stories} == {"perfect", "lan", "hostile"}
    assert len({kind for story in stories for kind in story.cheats}) > len(CHEATS) / 2
    assert sum(story.accepted for story in stories) > 150
    assert sum(story.reorgs for story in stories) > 10


@pytest.mark.quick
def test_a_seed_is_the_same_history_in_another_process() -> None:
    seeds = range(3)
    assert hashes_elsewhere(PeerScenario, seeds) == [story(seed).trace_hash for seed in seeds]


# The scenario has teeth.


def _first_failure(first: int = 0) -> Exception:
    for seed in range(first, first + 100):
        try:
            PeerScenario(seed).run()
        except (AssertionError, Broken) as error:
            return error
    pytest.fail("no seed among a hundred noticed")


def test_a_reorganisation_that_forgets_transactions_is_found(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def forget(ledger: PeerLedger, change: Reorged[Block]) -> None:
        ledger._confirm_transactions([key for block in change.connected for key in block.keys])

    monkeypatch.setattr(PeerLedger, "_on_reorg", forget)
    error = _first_failure(23)  # It takes a fork of some length.
    assert isinstance(error, Broken)
    assert "accepted, but is lost" in str(error) or "do not agree" in str(error)


def test_a_transaction_that_is_accepted_before_it_is_on_disk_is_found(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(SharedState, "replace", lambda *_: None)  # Only transactions are kept so.
    error = _first_failure(2)
    assert isinstance(error, Broken)
    assert "accepted, but is lost" in str(error)


def test_a_peer_that_takes_a_repeated_payment_for_the_first_is_found(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    submit, stamps = ClientRequests._submit_transaction, {}

    def merging(commands: ClientRequests, request: SubmitTransaction, address: str) -> object:
        first = stamps.setdefault(request.content, request.timestamp)
        return submit(commands, SubmitTransaction(request.sender, request.content, first), address)

    monkeypatch.setattr(ClientRequests, "_submit_transaction", merging)
    assert "payer-1's transaction was accepted, but is lost" in str(_first_failure())


def test_a_peer_that_keeps_its_blocks_from_the_future_is_found(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(ClockSkew, "_set_blocks_aside", lambda *_: 0)
    assert "do not agree" in str(_first_failure(25))


def test_a_peer_that_waits_for_a_liar_for_ever_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Sync, "_on_timeout", lambda *_: None)
    monkeypatch.setattr("nonsuch.networks.peer.sync.RIVAL_WAITS", (10**6,))
    error = _first_failure(40)  # Few seeds have such a liar, and none of the first.
    assert isinstance(error, Broken)
    assert "lacks the blocks" in str(error)
