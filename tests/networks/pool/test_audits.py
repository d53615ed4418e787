"""The rules of audits, one by one: what is chosen, what an outcome changes, and what is reported.

`test_trust.py` has whole stories of cheaters.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from nonsuch import Puzzle
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import Capacity, Result, Withdraw
from nonsuch.networks.pool.records import ShardDone
from nonsuch.networks.pool.server import audit_policy, client_jobs
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Searched
from nonsuch.work.presets import liteminer
from tests.networks.pool.table import PUZZLE, Table, cheats, lies_as, lost, lowest, submit
from tests.networks.pool.test_origin import up_to_date

SLOW = Puzzle(PUZZLE.prefix, hash="scrypt:n=2")


class Audited(Table):
    """A job of `shards` times 100 nonces from 1000 on, and one miner, the `suspect`.

    The pool always draws `lot`, and audits the last of a shard's `pieces`.
    """

    def __init__(self, shards=50, *, lot=0.99, pieces=1, puzzle=PUZZLE, wire="nonsuch"):
        super().__init__(PoolSettings(audit_fraction=0.125, shard_nonces=100), begin=50.0)
        self.lot = lot
        self.pool.rng.random = lambda: self.lot
        self.pool.rng.randrange = lambda count: count - 1
        self.pool.audit_queue.piece_count = lambda *_: pieces
        self.owner = self.client()
        is_slow = puzzle is SLOW
        self.suspect = up_to_date(self, "suspect") if is_slow else self.miner("suspect", wire=wire)
        self.owner.says(submit(1000 + 100 * shards, first=1000, puzzle=puzzle))

    def results(self, count=1):
        for _ in range(count):
            self.suspect.works()

    def hashes_results(self):
        while self.statistics.results_unchecked:
            self.searches_itself()

    @property
    def audits(self):
        return sorted((audit.start, audit.stop) for audit in self.pool.audit_queue)

    @property
    def saved(self):
        return [record.start for record in self.disk.read() if isinstance(record, ShardDone)]

    @property
    def unaudited(self):
        return [miner.unaudited for miner in self.statistics.miners_described]


def names_only(part):
    return lambda result: replace(result, nonces=result.nonces[part])


# What is audited.


def test_each_nonce_has_the_same_chance_of_an_audit_also_in_pieces():
    for pieces, lot, audits in [
        (1, 0.124, [(1000, 1100)]),
        (1, 0.125, []),
        (2, 0.249, [(1050, 1100)]),
        (2, 0.25, []),
        (3, 0.3, [(1066, 1100)]),
    ]:
        table = Audited(lot=lot, pieces=pieces)
        table.results()
        assert (table.audits, table.saved) == (audits, [] if audits else [1000])


@pytest.mark.parametrize(("pieces", "starts"), [(1, [1300, 1700]), (2, [1150, 1350, 1550, 1750])])
def test_a_row_of_shards_without_an_audit_has_a_limit(pieces, starts, monkeypatch):
    monkeypatch.setattr(audit_policy, "UNAUDITED_MAX", 4)
    table = Audited(pieces=pieces)
    for _ in range(8):
        table.results()
        table.searches_itself()
    assert [fact.start for fact in table.told(facts.AuditPassed)] == starts


def test_a_pool_without_audits_has_no_such_limit(monkeypatch):
    monkeypatch.setattr(audit_policy, "UNAUDITED_MAX", 1)
    table = Table()
    table.client().says(submit(100))
    table.miner().works()
    assert table.statistics.jobs_finished == 1


@pytest.mark.parametrize(("last", "audits"), [(31, 0), (32, 1)])
def test_a_job_whose_nonces_are_all_shares_needs_no_audit(last, audits):
    table = Table(PoolSettings(audit_fraction=1))
    table.client().says(submit(1000 + last, first=1000))
    table.miner().works()
    assert table.statistics.audits_waiting == audits


def test_the_pool_orders_no_more_pieces_than_its_own_rate_allows():
    table = Audited(lot=0, pieces=2)
    table.results()
    table.now += 0.5
    table.happens(Searched(99, 1100, ()))  # Of another task.
    table.searches_itself()
    assert dict(table.pool.audit_queue.own_rates) == {"": 100.0}
    table.results(14)
    assert len(table.audits) == 12, "600 nonces in three shard times"


@pytest.mark.parametrize(("pieces", "starts"), [(1, [1000]), (2, [1150])])
def test_a_suspicion_causes_one_audit_of_a_shard_or_of_a_piece_for_all_slots(pieces, starts):
    table = Audited(pieces=pieces)
    table.suspect.says(Capacity(2))
    table.suspect.lies = names_only(slice(9))
    table.results()
    table.suspect.lies = names_only(slice(23))  # Neither more suspicious nor less.
    table.results(2)
    assert [start for start, _ in table.audits] == starts


def test_the_pool_forgets_old_shards_only_if_no_audit_will_confirm_them(monkeypatch):
    monkeypatch.setattr(audit_policy, "UNAUDITED_KEPT_MAX", 2)
    for options, kept in [({"pieces": 2}, 2), ({"puzzle": SLOW}, 2), ({}, 3)]:
        table = Audited(**options)
        for _ in range(3):
            table.results()
            table.hashes_results()
        assert table.unaudited == [kept]


# What an outcome changes.


@pytest.mark.parametrize(("pieces", "unaudited"), [(1, [0, 0]), (2, [3, 1])])
def test_audits_confirm_earlier_shards_when_they_add_up_to_a_whole_one(pieces, unaudited):
    table = Audited(pieces=pieces)
    table.results(2)
    table.lot = 0
    for expected in unaudited:
        table.results()
        table.searches_itself()
        assert table.unaudited == [expected]
    assert table.saved == [1000, 1100, 1200, 1300]


def test_a_snapshot_leaves_out_the_whole_shard_while_a_piece_is_audited(monkeypatch):
    monkeypatch.setattr(client_jobs, "SNAPSHOT_RECORDS", 4)
    table = Audited(lot=0, pieces=2)
    table.results()
    table.lot = 0.99
    table.results(3)
    assert table.disk.read()[-1].done == ((1100, 300),)


def test_a_later_audit_does_not_confirm_a_shard_whose_own_audit_is_open():
    table = Audited(2, lot=0)
    table.results(2)
    auditors = [table.miner(), table.miner()]
    max(auditors, key=lambda miner: miner.ranges).works()
    assert (table.saved, table.unaudited) == ([1100], [1, 0, 0])


@pytest.mark.parametrize(("pieces", "is_cleared"), [(1, True), (2, False)])
def test_only_the_audit_of_a_whole_shard_ends_a_suspicion(pieces, is_cleared):
    table = Audited(pieces=pieces)
    drift = table.pool.miners.by_peer[table.suspect.number].standing.drift
    drift.add(999, 0)
    table.results()
    assert drift.suspicious != is_cleared
    drift.add(999, 0)  # From results that arrive during the audit.
    table.searches_itself()
    assert drift.suspicious != is_cleared


@pytest.mark.parametrize(
    ("pieces", "start", "voided"), [(1, 1100, [1000, 1200]), (2, 1150, [1000, 1100, 1200])]
)
def test_a_failed_audit_is_reported_with_all_its_consequences(pieces, start, voided):
    table = Audited(4, pieces=pieces)
    named = []
    for table.lot, part in [(0.99, slice(None)), (0, slice(-2)), (0, slice(None))]:
        table.suspect.lies = names_only(part)
        named += table.suspect.result().nonces
        table.results()
    table.facts.clear()
    table.searches_itself()
    shares = 2 + sum(start <= nonce < 1200 for nonce in named)
    reason = f"left out 2 of {shares} shares of nonces {start:,} to 1,199"
    assert table.facts == [
        facts.AuditFailed("suspect", "the pool", "job", start, 1200, 2),
        *(facts.ShardVoided("suspect", "job", first, first + 100) for first in voided),
        facts.Cheated("suspect", "host-2:1", reason, len(named), 96.0, 3, 100 * len(voided)),
        facts.PeerDropped("host-2:1", f"cheating: {reason}"),
        facts.LeaseLost("suspect", "cheated", "job", 1300, 1400),
    ]
    assert table.audits == []


def test_each_cheater_is_caught_once_even_if_it_has_left():
    table = Audited(2, lot=0)
    table.suspect.lies = names_only(slice(-1))
    table.results(2)
    honest, liar = table.miner("honest"), table.miner("liar")
    table.suspect.leaves()
    honest.works()
    liar.lies, shares = names_only(slice(2, None)), len(liar.result().nonces)
    liar.works()
    assert liar.closed == f"cheating: left out 2 of {shares} shares when it audited another miner"
    assert cheats(table) == ["suspect", "liar"]
    assert [fact.auditor for fact in table.told(facts.AuditFailed)] == ["honest", "liar"]
    assert (table.statistics.cheats, table.statistics.audits_failed) == (2, 2)


def test_an_audit_that_passes_after_its_suspect_was_caught_saves_nothing():
    table = Audited(lot=0)
    table.results()
    table.suspect.lies = lies_as("invents")
    table.results()
    table.searches_itself()
    assert (table.statistics.audits_passed, table.saved) == (1, [])


def test_a_cheater_takes_nothing_from_a_later_job_of_the_same_id():
    table = Audited()
    table.results()
    table.owner.says(Withdraw("job"))
    table.owner.says(submit(2000, first=1000))
    table.suspect.lies = lies_as("invents")
    table.results()
    assert (cheats(table), table.told(facts.ShardVoided)) == (["suspect"], [])


@pytest.mark.parametrize(
    ("claimed", "found", "redone"),
    [(slice(-1), slice(None), 0), (slice(-1), slice(1, None), 100), (slice(0), slice(3), 100)],
    ids=["honest", "caught too", "doubtful"],
)
def test_the_result_of_a_credible_auditor_replaces_that_of_the_cheater(claimed, found, redone):
    table = Audited(1, lot=0)
    table.suspect.lies = names_only(claimed)
    table.results()
    auditor, table.lot = table.miner("auditor"), 0.99
    auditor.lies = names_only(found)
    auditor.works()
    caught = table.told(facts.Cheated)[-1]
    assert (caught.miner, caught.redone) == ("suspect", redone)
    assert table.owner.answers == ([] if redone else [lowest(PUZZLE, 1000, 1100)])


def test_an_auditor_without_evidence_catches_a_cheater_but_replaces_no_result():
    table = Audited(1, lot=0, puzzle=liteminer(b"blind"), wire="liteminer")
    table.suspect.says(Result(table.suspect.lease.lease, 1100, (1000,)))
    table.miner(wire="liteminer").works()
    assert [(fact.miner, fact.redone) for fact in table.told(facts.Cheated)] == [("suspect", 100)]


def test_the_shares_and_the_time_of_an_audit_count_for_its_auditor():
    table = Audited(1, lot=0)
    shares = len(table.suspect.result().nonces)
    table.now += 0.5
    table.results()
    auditor = table.miner("auditor")
    table.now += 0.25
    auditor.works()
    assert table.told(facts.AuditPassed) == [
        facts.AuditPassed("suspect", "auditor", "job", 1000, 1100)
    ]
    miners = table.statistics.miners_described
    assert [(miner.shares, miner.expected, miner.rate) for miner in miners] == [
        (shares, 32.0, 200.0),
        (shares, 32.0, 400.0),
    ]


def test_a_doubtful_result_earns_no_rate_and_no_work():
    """It is audited even if only pieces are, and other slots have not returned a shard yet."""
    table = Audited(pieces=2)
    table.suspect.says(Capacity(2))
    table.suspect.lies = lies_as("sleeps")
    table.now += 1
    table.results()
    assert (table.suspect.ranges, table.audits) == ([(1100, 1200)], [(1050, 1100)])
    table.results()
    assert (table.statistics.rate, table.suspect.ranges) == (0, [])


def test_a_result_without_shares_does_not_hide_the_best_nonce_so_far():
    table = Audited()
    table.results()
    table.suspect.lies = lies_as("sleeps")
    table.results()
    assert table.statistics.jobs_described[0].nonce == lowest(PUZZLE, 1000, 1099)


def test_the_pool_repeats_a_doubtful_audit_and_reports_what_the_auditor_has_left_out():
    table = Audited(1)
    shares, auditor = len(table.suspect.result().nonces), table.miner("auditor")
    for miner in (table.suspect, auditor):
        miner.lies = names_only(slice(3))
        miner.works()
    table.searches_itself()
    assert auditor.closed.startswith(f"cheating: left out {shares - 3} of {shares} shares when")


def test_a_job_is_answered_when_its_last_audit_ends_although_that_saves_nothing():
    table = Audited(2, lot=0)
    table.results()
    auditor = table.miner("auditor")
    table.suspect.lies, table.lot = lies_as("invents"), 0.99
    table.results()
    honest = table.miner("honest")
    honest.works()
    honest.works()
    assert table.owner.answers == []
    auditor.works()
    assert table.owner.answers == [lowest(PUZZLE, 1000, 1200)]


def test_an_audit_has_the_share_limit_and_the_time_of_the_first_search():
    table = Audited(1, lot=0, pieces=2)
    bits = table.suspect.lease.share_bits
    table.now += 1
    table.results()
    for rate, seconds in [(1.0, 0.5), (200.0, 0.25)]:
        auditor = table.miner(rate=rate)
        assert (auditor.ranges, auditor.lease.share_bits) == ([(1050, 1100)], bits)
        assert table.pool.leases[auditor.lease.lease].expected_seconds == seconds
        auditor.leaves()


def test_a_withdrawn_job_ends_its_audits_wherever_they_are():
    table = Audited(3, lot=0)
    table.results(3)
    auditor = table.miner()
    assert (len(auditor.leases), len(table.searches), len(table.audits)) == (1, 1, 3)
    table.owner.says(submit(0, job="other", puzzle=SLOW))
    table.owner.says(Withdraw("other"))
    assert len(table.audits) == 3
    table.owner.says(Withdraw("job"))
    assert (auditor.leases, table.searches, table.audits, lost(table)) == ({}, {}, [], [])
    assert table.statistics.jobs == 0


# Slow functions.


def test_a_slow_result_counts_as_tried_and_frees_its_slot_before_it_is_hashed():
    table = Audited(puzzle=SLOW)
    assert table.suspect.ranges == [(1000, 1064)]
    table.suspect.lies = lambda result: replace(result, stop=9999)
    table.now += 0.5
    table.results()
    for results in (0, 1):
        statistics = table.statistics
        (miner,), (job,) = statistics.miners_described, statistics.jobs_described
        assert (statistics.results, job.done, miner.results, miner.rate) == (results, 64, 1, 128)
        assert table.suspect.leases
        table.hashes_results()


def test_a_slow_result_with_a_share_of_another_shard_is_not_hashed():
    for nonce in (999, 1064):
        table = Audited(puzzle=SLOW)
        table.suspect.says(Result(table.suspect.lease.lease, 1064, (nonce,)))
        assert table.suspect.closed == "cheating: shares that do not ascend within [1000, 1064)"


@pytest.mark.parametrize(("expected", "passed"), [(0, 1), (999, 0)], ids=str)
def test_no_suspect_clears_another_suspect_of_a_slow_job(expected, passed):
    table = Audited(puzzle=SLOW)
    miners = table.pool.miners.by_peer
    drift = miners[table.suspect.number].standing.slow_drift
    drift.add(999, 0)
    table.results()
    auditor = up_to_date(table, "auditor")
    table.hashes_results()
    auditor.says(Capacity(2))
    miners[auditor.number].standing.slow_drift.add(expected, 0)
    auditor.works(next(lease for lease in auditor.leases.values() if lease.start == 1000))
    table.hashes_results()
    assert table.statistics.audits_passed == passed
    while table.searches:
        table.searches_itself()
    assert (table.statistics.audits_passed, drift.suspicious) == (1, True)


def test_a_job_is_withdrawn_while_the_pool_hashes_the_shares_of_its_own_audit():
    table = Audited(lot=0, puzzle=SLOW)
    table.results()
    table.hashes_results()
    table.searches_itself()
    table.results()
    assert table.statistics.results_unchecked == 2
    table.owner.says(Withdraw("job"))
    assert (table.statistics.results_unchecked, table.statistics.jobs) == (0, 0)
