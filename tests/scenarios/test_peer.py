"""Peers through a minute of trouble: every seed ends well, and each check can fail."""

from __future__ import annotations

import sys

import pytest

from nonsuch.chain import validation
from nonsuch.networks.peer.blockchain.committed_rule import CommittedRule
from nonsuch.networks.peer.blockchain.ledger import Ledger
from nonsuch.networks.peer.messages import SubmitTransaction
from nonsuch.networks.peer.scenarios.cheats import CHEATS
from nonsuch.networks.peer.scenarios.peer import PeerScenario
from nonsuch.networks.peer.server.client_requests import ClientRequests
from nonsuch.networks.peer.server.shared_state import SharedState
from nonsuch.networks.peer.server.sync import Sync
from nonsuch.scenarios.every_step import PAIRS, play_case
from tests.scenarios.histories import hashes_elsewhere
from tests.scenarios.seeds import assert_seeds_pass, first_error, first_step_error


def test_every_seed_ends_well() -> None:
    reports = assert_seeds_pass(PeerScenario, (*range(8), 9, 11))
    assert {report.links for report in reports} == {"perfect", "lan", "hostile"}
    assert any("visitors" in report.features for report in reports)
    assert len({kind for report in reports for kind in report.cheats}) > len(CHEATS) / 2


def test_a_seed_with_visitors_needs_no_package_for_coins(monkeypatch):
    monkeypatch.setitem(sys.modules, "cryptography.exceptions", None)
    scenario = PeerScenario(2)
    scenario.run()
    assert "visitors" in scenario.run_report.features


@pytest.mark.parametrize("pairs", [0, pytest.param(PAIRS, marks=pytest.mark.full)])
@pytest.mark.parametrize("case", PeerScenario.cases)
def test_every_fault_at_every_step_ends_well(case: str, pairs: int) -> None:
    assert not first_step_error(PeerScenario, case, pairs)


@pytest.mark.quick
def test_a_seed_is_the_same_history_in_another_process() -> None:
    assert hashes_elsewhere(PeerScenario, [0]) == [PeerScenario(0).run().trace_hash]


# Each check can fail.


def nothing(*_):
    pass


def seeds_with(cheat):
    return (seed for seed in range(200) if PeerScenario(seed).cheats == (cheat,))


def forget_at_start(rule, stored, left, start=CommittedRule.start):
    return start(rule, stored, ())


def forget(ledger, change):
    ledger.remove([key for block in change.connected for key in block.keys])


@pytest.mark.parametrize(
    ("owner", "name", "bug", "words"),
    [
        (Ledger, "_on_reorg", forget, "have left peer-"),
        (CommittedRule, "start", forget_at_start, "have left peer-"),
        (SharedState, "keep", nothing, "a restart would take"),
    ],
)
def test_a_peer_that_forgets_is_found(monkeypatch, owner, name, bug, words) -> None:
    monkeypatch.setattr(owner, name, bug)
    assert words in play_case(PeerScenario, "fork", {}).error


def test_a_transaction_that_is_accepted_before_it_is_on_disk_is_found(monkeypatch) -> None:
    monkeypatch.setattr(SharedState, "replace", nothing)  # Only transactions are kept so.
    assert "has lost what it had accepted" in first_step_error(PeerScenario, "fork")


def test_a_peer_that_checks_no_work_is_found(monkeypatch) -> None:
    monkeypatch.setattr(validation, "check_work", nothing)
    assert "no proof of work" in first_error(PeerScenario, seeds_with("pretends"))


def test_a_peer_that_takes_a_repeated_payment_for_the_first_is_found(monkeypatch) -> None:
    submit, stamps = ClientRequests._submit_transaction, {}

    def merging(commands: ClientRequests, request: SubmitTransaction, address: str) -> object:
        first = stamps.setdefault(request.content, request.timestamp)
        return submit(commands, SubmitTransaction(request.sender, request.content, first), address)

    monkeypatch.setattr(ClientRequests, "_submit_transaction", merging)
    assert "had accepted from payer-" in first_error(PeerScenario)


def test_a_peer_that_waits_for_a_liar_for_ever_is_found(monkeypatch) -> None:
    monkeypatch.setattr(Sync, "_on_timeout", nothing)
    monkeypatch.setattr("nonsuch.networks.peer.server.sync.RIVAL_WAITS", (10**6,))
    assert "lacks the blocks" in first_error(PeerScenario, seeds_with("boasts"))


def test_a_peer_that_welcomes_any_visitor_is_found(monkeypatch) -> None:
    monkeypatch.setattr("nonsuch.networks.peer.peer.objection_to", nothing)
    assert "was not told 'another network'" in first_error(PeerScenario)


def test_the_judge_finds_a_minority_without_a_warning(monkeypatch):
    assert not first_error(PeerScenario, [27])
    monkeypatch.setattr("nonsuch.networks.peer.server.health.Health._minority", lambda _: "")
    assert "that it is in a minority" in first_error(PeerScenario, [27])
