"""Nodes that race through half a minute of trouble: every seed ends well, and it has teeth."""

from __future__ import annotations

import functools
import re

import pytest
from msgspec.structs import replace

from nonsuch.networks.race import client_sessions
from nonsuch.networks.race.client_sessions import ClientSessions
from nonsuch.networks.race.ledger import Ledger
from nonsuch.networks.race.ledger_link import KeeperLink
from nonsuch.networks.race.ledger_position import LedgerIndex, RaceHistory
from nonsuch.networks.race.ledger_requests import Watches
from nonsuch.networks.race.ledger_server import Keeper
from nonsuch.networks.race.messages import Claim, Enter, Lost, Question, Reply, Won
from nonsuch.networks.race.node import RaceNode
from nonsuch.networks.race.races import Races
from nonsuch.networks.race.scenarios.cheats import CHEATS
from nonsuch.networks.race.scenarios.race import RaceScenario
from nonsuch.scenarios.every_step import PAIRS
from tests.scenarios.histories import hashes_elsewhere
from tests.scenarios.seeds import assert_seeds_pass, first_error, first_step_error

SEEDS = range(24)


def test_every_seed_ends_well() -> None:
    reports = assert_seeds_pass(RaceScenario, SEEDS)
    assert {report.links for report in reports} == {"perfect", "lan", "hostile"}
    assert {kind for report in reports for kind in report.cheats} == set(CHEATS)
    features = {feature for report in reports for feature in report.features}
    assert features >= {"a ledger server", "an older ledger", "another ledger", "--pool"}


@pytest.mark.parametrize("pairs", [0, pytest.param(PAIRS, marks=pytest.mark.full)])
@pytest.mark.parametrize("case", RaceScenario.cases)
def test_every_fault_at_every_step_ends_well(case: str, pairs: int) -> None:
    assert not first_step_error(RaceScenario, case, pairs)


def test_an_outage_during_a_slow_disk_or_late_timers_excuses_an_unchecked_text():
    assert not first_error(RaceScenario, [1744, 3145, 3671])


@pytest.mark.quick
def test_a_seed_is_the_same_history_in_another_process() -> None:
    assert hashes_elsewhere(RaceScenario, [1]) == [RaceScenario(1).run().trace_hash]


# The scenario finds planted bugs.


def _first_failure(first: int = 0) -> str:
    """What breaks. Earlier seeds than `first` do not notice this mistake."""
    return first_error(RaceScenario, range(first, first + 100))


def test_a_reply_before_the_disk_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    def hasty(sessions: ClientSessions, client, text: str, why: str) -> None:
        sessions._node.send(client.number, Reply(text), at_once=True)
        reply(sessions, client, "", why)

    reply = ClientSessions._reply_and_close
    monkeypatch.setattr(ClientSessions, "_reply_and_close", hasty)
    assert "an arrival is lost" in first_step_error(RaceScenario, "shared file")


def test_a_stall_that_cuts_a_marked_text_is_found(monkeypatch):
    monkeypatch.setattr(client_sessions, "TEXT_MARK", b"\0")
    monkeypatch.setattr("nonsuch.networks.race.scenarios.race.INVALID", [])
    assert re.search("no client has sent|an arrival is lost|no entry for", _first_failure())


def test_a_lost_packet_that_cuts_a_long_text_is_found(monkeypatch):
    monkeypatch.setattr(client_sessions, "LONG_PAUSE_SECONDS", 1.0)
    assert re.search("no client has sent|an arrival is lost|no entry for", _first_failure())


def test_a_node_that_forgets_its_claims_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    def forgetful(history: RaceHistory, records: tuple[object, ...]) -> list[object]:
        return [replace(record, claim=None) for record in restore(history, records)]

    restore = RaceHistory.restore
    monkeypatch.setattr(RaceHistory, "restore", forgetful)
    assert "repeats race" in _first_failure(4)


def test_a_ledger_that_ignores_posted_claims_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    decide = Ledger.decide
    monkeypatch.setattr(Ledger, "decide", lambda *arguments: decide(*arguments[:-1]))
    assert "has finished earlier" in _first_failure(27)


def test_a_transaction_that_is_taken_before_it_is_on_disk_is_found(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    write = RaceNode.replace

    def forgetful(node: RaceNode, subject: str, record: object) -> None:
        if subject == "ledger":
            write(node, subject, record)

    monkeypatch.setattr(RaceNode, "replace", forgetful)
    assert "an arrival is lost" in _first_failure()


def test_a_ledger_that_writes_every_claim_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    decide = Ledger.decide

    def gullible(ledger, text, place, claim, posted):
        return decide(ledger, text, ledger.count(text) + 1 if claim else place, claim, posted)

    monkeypatch.setattr(Ledger, "decide", gullible)
    assert re.search("not one winner a race|in the ledger twice", _first_failure(1))


def test_a_node_that_does_not_recognise_its_own_entry_is_found(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    decided = Races.on_result

    def blind(races: Races, result: Won | Lost) -> None:
        decided(races, replace(result, end_time="") if isinstance(result, Lost) else result)

    monkeypatch.setattr(Races, "on_result", blind)
    assert "has lost to itself" in first_step_error(RaceScenario, "shared file")


def test_a_node_that_counts_from_the_wrong_place_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    def place(ledger: LedgerIndex, race: Enter) -> int:
        return max(race.number, ledger.count(race.text))

    monkeypatch.setattr(LedgerIndex, "position_of", place)
    assert "not one winner a race" in _first_failure()


def test_a_node_that_accepts_a_text_whose_race_is_over_is_found(monkeypatch):
    monkeypatch.setattr(LedgerIndex, "entry_number", lambda *_: 0)
    assert "no entry for a round that" in _first_failure()


def test_a_reply_that_names_a_wrong_entry_is_found(monkeypatch):
    entry_number = LedgerIndex.entry_number
    monkeypatch.setattr(LedgerIndex, "entry_number", lambda *given: min(1, entry_number(*given)))
    assert "names no entry of its text" in _first_failure()


def test_a_node_that_catches_up_with_races_that_it_may_have_missed_is_found(monkeypatch):
    def catching_up(ledger: LedgerIndex, race: Enter) -> int | None:
        position = position_of(ledger, race)
        return position and position + (ledger.count(race.text) >= position and race.number == 2)

    position_of = LedgerIndex.position_of
    monkeypatch.setattr(LedgerIndex, "position_of", catching_up)
    assert "not one winner a race" in _first_failure()


def test_a_node_that_counts_races_which_the_ledger_has_lost_is_found(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(RaceHistory, "_marks_before", lambda *_: b"")
    assert " winners of " in _first_failure(26)


def test_a_claim_that_is_not_sent_again_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    ask_again = Races.ask_again

    def forgetful(races: Races, **options: bool) -> None:
        if not races.claims:
            ask_again(races, **options)

    monkeypatch.setattr(Races, "ask_again", forgetful)
    monkeypatch.setattr(KeeperLink, "expect", lambda *_: None)  # It never hangs up.
    monkeypatch.setattr(RaceNode, "check_invariants", lambda _: None)
    assert "no progress" in _first_failure()


def test_a_keeper_that_believes_every_node_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Keeper, "_verify_claim", lambda *_: None)
    failure = _first_failure()
    assert "a wrong entry" in failure or "no entry" in failure


def test_a_ledger_that_forgets_watches_before_the_file_is_written_is_found(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(Watches, "copy", lambda watches: watches)
    assert "is never told that it has lost" in _first_failure(7)


def test_a_race_without_a_watch_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    def deaf(_watches: Watches, _connection: int, _enter: Enter) -> None:
        pass

    monkeypatch.setattr(Watches, "_add_watch", deaf)
    assert "is never told that it has lost" in _first_failure()


def test_a_node_that_holds_its_claims_back_for_a_while_is_found(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    ask = RaceNode.ask

    def hesitant(node: RaceNode, question: Question) -> None:
        seconds = 0 if node.settings.has_keeper or not isinstance(question, Claim) else 5
        node.at(node.now + seconds, functools.partial(ask, node, question))

    monkeypatch.setattr(RaceNode, "ask", hesitant)
    assert "waits in race" in _first_failure(3)
