"""Audits: which miners are believed, and how those that lie are caught."""

from __future__ import annotations

import msgspec
import pytest

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import Capacity, Hello, Lease, Result
from nonsuch.networks.pool.records import ShardDone
from nonsuch.networks.pool.scenarios.cheats import CHEATS
from nonsuch.networks.pool.server import audit_policy
from nonsuch.networks.pool.server.audit_policy import UNAUDITED_MAX
from nonsuch.networks.pool.server.result_validation import Scan
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Cancel, Emit, Search, Searched, Send
from nonsuch.work.goals import Shares
from nonsuch.work.presets import liteminer, plain
from nonsuch.work.shares import share_limit
from nonsuch.work.target import Target
from tests.networks.pool.table import (
    HARDLY,
    PUZZLE,
    THOROUGH,
    Seat,
    Table,
    best_so_far,
    blind_table,
    cheats,
    hits,
    lies_as,
    lowest,
    rank,
    searched,
    sends,
    submit,
)

# Audits.


def test_a_miner_with_many_slots_is_not_audited_more_because_audits_take_their_time() -> None:
    table = Table(PoolSettings(audit_fraction=1e-12, shard_nonces=40))
    client, miner, other = table.client(), table.miner(), table.miner()
    miner.says(Capacity(64))
    client.says(submit(10**6))
    asleep = other.lease
    for _ in range(4 * UNAUDITED_MAX):
        table.passes(table.now + 0.001)
        miner.works()
    # The other one never comes to them.
    assert other.lease is asleep
    assert table.statistics.audits_waiting <= 4 + 2, "four, and what suspicion chose"


def test_a_cheat_keeps_the_proof_of_an_easy_target_back() -> None:
    target = Target.from_work(100)
    table = Table(msgspec.structs.replace(THOROUGH, shard_nonces=20_000))
    client, cheat, honest = table.client(), table.miner("cheat"), table.miner("honest")
    found = hits(PUZZLE, target, 0, 2000)
    assert rank(PUZZLE, found[0]) > share_limit(20_000).value
    client.says(submit(50_000, target=target))
    cheat.lies = lambda result: Result(result.lease, result.stop, ())
    cheat.works()
    table.finish(honest, table.miner("another"))
    assert client.answers == [found[0]]
    assert cheats(table) == ["cheat"]


def test_a_cheat_keeps_several_proofs_back() -> None:
    puzzle = plain(b"a few ")
    target = Target.from_work(1000)
    found = hits(puzzle, target, 0, 9999)
    assert lowest(puzzle, 0, 9999) != found[0]
    table = Table(msgspec.structs.replace(THOROUGH, shard_nonces=10_000))
    client, cheat, honest = table.client(), table.miner("cheat"), table.miner("honest")
    client.says(submit(50_000, target=target, puzzle=puzzle))
    lease = cheat.lease
    cheat.leases.clear()
    cheat.says(Result(lease.lease, lease.start + lease.count, ()))
    table.finish(honest, table.miner("another"))
    assert client.answers == [found[0]]
    assert cheats(table) == ["cheat"]


def test_two_honest_miners_vouch_for_each_other() -> None:
    table = Table(THOROUGH)
    client, one, two = table.client(), table.miner(), table.miner()
    client.says(submit(5000))
    table.finish(one, two)
    assert client.answers == [lowest(PUZZLE, 0, 5000)]
    assert table.statistics.audits_passed == 10
    assert cheats(table) == []
    auditors = {
        (told.miner, told.auditor) for told in table.facts if isinstance(told, facts.AuditPassed)
    }
    assert ("miner-2", "miner-2") not in auditors
    assert ("miner-3", "miner-3") not in auditors


def test_a_shard_is_on_disk_when_its_audit_has_passed() -> None:
    table = Table(THOROUGH)
    client, one = table.client(), table.miner()
    client.says(submit(5000))
    two = table.miner()
    one.works()
    assert not any(isinstance(each.record, ShardDone) for each in table.persisted)
    while not table.statistics.audits_passed:
        two.works()
    assert ShardDone("job", 0, 500, None) in [
        msgspec.structs.replace(each.record, nonce=None)
        for each in table.persisted
        if isinstance(each.record, ShardDone)
    ]


@pytest.mark.parametrize("kind", CHEATS)
@pytest.mark.parametrize("target", [None, Target.from_work(3000)], ids=["lowest", "first"])
def test_a_cheat_is_caught_and_its_work_is_done_again(kind: str, target: Target | None) -> None:
    table = Table(THOROUGH)
    client, cheat = table.client(), table.miner("cheat")
    honest = [table.miner("honest-1"), table.miner("honest-2")]
    cheat.lies = lies_as(kind)
    client.says(submit(8000, target=target))
    table.finish(cheat, *honest)
    exact = lowest(PUZZLE, 0, 8000) if target is None else hits(PUZZLE, target, 0, 8000)[0]
    assert client.answers == [exact]
    assert cheats(table) == ["cheat"]
    assert cheat.closed is not None
    assert cheat.closed.startswith("cheating: ")
    assert table.statistics.cheats == 1


def test_all_that_nobody_vouched_for_is_done_again() -> None:
    table = Table(HARDLY)
    client, cheat = table.client(), table.miner("cheat")
    client.says(submit(50_000))
    for _ in range(5):
        cheat.works()
    honest = table.miner("honest")
    cheat.lies = lies_as("invents")
    cheat.works()
    told = next(fact for fact in table.facts if isinstance(fact, facts.Cheated))
    assert (told.miner, told.results, told.redone) == ("cheat", 5, 2500)
    for _ in range(9):
        honest.works()
    leased = [lease for lease in honest.heard if isinstance(lease, Lease)]
    redone = {(lease.start, lease.start + lease.count) for lease in leased}
    assert {(start, start + 500) for start in range(0, 3500, 500)} < redone


def test_what_was_vouched_for_is_not_done_again() -> None:
    table = Table(THOROUGH)
    client, cheat, honest = table.client(), table.miner("cheat"), table.miner("honest")
    client.says(submit(50_000))
    cheat.works()
    while table.statistics.audits_passed < 1:
        honest.works()
    before = table.statistics.jobs_described[0].done
    cheat.lies = lies_as("invents")
    while not cheats(table):
        cheat.works()
    told = next(fact for fact in table.facts if isinstance(fact, facts.Cheated))
    assert table.statistics.jobs_described[0].done >= before - told.redone >= 501


def test_an_honest_miner_is_audited_by_a_cheat() -> None:
    table = Table(THOROUGH)
    client, honest = table.client(), table.miner("honest")
    client.says(submit(499))
    honest.works()
    cheat = table.miner("cheat")
    cheat.lies = lies_as("withholds")
    table.passes(1.0)
    assert cheat.ranges == [(0, 499)]
    cheat.works()
    assert cheats(table) == ["cheat"]
    assert honest.closed is None


def test_a_cheat_is_audited_by_another() -> None:
    best = lowest(PUZZLE, 0, 499)
    table = Table(THOROUGH)
    client, cheat = table.client(), table.miner("cheat")
    client.says(submit(500))
    kept = tuple(nonce for nonce in cheat.result().nonces if nonce != best)
    cheat.lies = lambda result: Result(result.lease, result.stop, kept)
    cheat.works()
    worse = table.miner("worse")
    worse.lies = lambda result: Result(result.lease, result.stop, kept[1:])
    table.passes(1.0)
    worse.works()
    assert cheats(table) == ["worse"]
    table.finish(table.miner("honest"), table.miner("another"))
    assert cheats(table) == ["worse", "cheat"]
    assert client.answers == [best]


def test_two_cheats_keep_the_same_share_back_and_one_of_them_more() -> None:
    best = lowest(PUZZLE, 0, 499)
    table = Table(THOROUGH)
    client, cheat = table.client(), table.miner("cheat")
    client.says(submit(500))
    kept = tuple(nonce for nonce in cheat.result().nonces if nonce != best)
    cheat.lies = lambda result: Result(result.lease, result.stop, kept[1:])
    cheat.works()
    better = table.miner("better")
    better.lies = lambda result: Result(result.lease, result.stop, kept)
    table.passes(1.0)
    better.works()
    assert cheats(table) == ["cheat"]
    assert client.answers == []  # Who is audited by a liar is not the only one to be doubted.
    table.finish(table.miner("honest"), table.miner("another"))
    assert client.answers == [best]


def test_an_audit_of_very_many_nonces_is_begun_at_once() -> None:
    """Of a range, Python asks each number whether it equals what is no number."""
    scan = Scan(2**62, (5,), None)
    assert scan.within(range(2**62)) == scan


def test_two_that_sleep_agree_and_neither_is_believed() -> None:
    table = Table(THOROUGH)
    client, suspect = table.client(), table.miner("suspect")
    client.says(submit(500))
    shares = suspect.result().nonces
    suspect.lies = lies_as("sleeps")
    suspect.works()
    auditor = table.miner("auditor")
    auditor.lies = lies_as("sleeps")
    table.passes(1.0)
    effects = auditor.works()
    assert cheats(table) == []
    assert client.answers == []
    assert [each.nonces for each in effects if isinstance(each, Search)] == [range(500)]
    table.happens(Searched(2, 500, shares))
    assert cheats(table) == ["suspect", "auditor"]
    assert client.answers == [lowest(PUZZLE, 0, 500)]


def test_a_shard_that_has_no_share_is_scanned_by_the_pool_too_and_its_miner_stays() -> None:
    table = Table(msgspec.structs.replace(THOROUGH, audit_fraction=0.0))
    client, unlucky = table.client(), table.miner("unlucky")
    client.says(submit(500))
    table.miner("another")
    for seat in (unlucky, table.seats[3]):
        table.passes(table.now + 1.0)
        lease = seat.lease
        assert seat.ranges == [(0, 500)]
        seat.leases.clear()
        seat.says(Result(lease.lease, 500, ()))
    assert client.answers == []
    table.happens(Searched(1, 500, ()))  # There is such a shard in a thousand million million.
    assert cheats(table) == []
    assert client.answers == [500]


@pytest.mark.slow
def test_a_job_among_sleepers_waits_for_one_who_is_awake() -> None:
    """No audit, and so many that sleep that auditors do: what they say is not the answer."""
    table = Table(msgspec.structs.replace(HARDLY, audit_fraction=0.0, shard_nonces=None))
    client = table.client()
    client.says(submit(200_000))
    sleepers = [table.miner(f"sleeper-{number}", rate=1e12) for number in range(4)]
    for sleeper in sleepers:
        sleeper.lies = lies_as("sleeps")
    for _ in range(20):
        for sleeper in sleepers:
            if sleeper.leases:
                sleeper.works()
        table.passes(table.now + 0.25)
    assert client.answers == []
    assert table.statistics.rate == 0, "who sleeps is not fast"
    honest = table.miner("honest")
    table.finish(honest, *sleepers)
    assert client.answers == [lowest(PUZZLE, 0, 200_000)]
    assert set(cheats(table)) <= {f"sleeper-{number}" for number in range(4)}


def test_those_who_sleep_and_come_back_leave_the_others_their_work() -> None:
    table = Table(PoolSettings())
    client, honest = table.client(), table.miner("honest", rate=1000.0)
    client.says(submit(50_000))
    sleepers: list[Seat] = []
    leases = 0
    while table.statistics.jobs:
        for sleeper in sleepers:
            if sleeper.leases:
                sleeper.works()
        sleepers = [each for each in sleepers if each.closed is None]
        while len(sleepers) < 4:
            sleepers.append(table.miner("sleeper", rate=1e12))
            sleepers[-1].lies = lies_as("sleeps")
        seconds = honest.lease.count / 1000.0 if honest.leases else 0.25
        table.passes(table.now + seconds)
        table.searches_itself()
        if honest.leases:
            honest.works()
            leases += 1
    assert client.answers == [lowest(PUZZLE, 0, 50_000)]
    assert table.now < 2 * 50, "what it finds in an audit counts as its own"
    assert table.statistics.cheats > leases / 4


def test_a_pool_with_one_miner_scans_again_itself() -> None:
    table = Table(THOROUGH)
    client, miner = table.client(), table.miner("only")
    client.says(submit(500))
    shares = miner.result().nonces
    effects = miner.works()
    assert effects == [
        Emit(best_so_far(lowest(PUZZLE, 0, 500))),
        Search(1, PUZZLE, range(500), Shares(share_limit(500))),
    ]
    assert client.answers == []
    effects = table.happens(Searched(1, 500, shares))
    assert Emit(facts.AuditPassed("only", "the pool", "job", 0, 500)) in effects
    assert client.answers == [lowest(PUZZLE, 0, 500)]


def test_a_pool_with_one_miner_catches_it_itself() -> None:
    table = Table(THOROUGH)
    client, miner = table.client(), table.miner("only")
    client.says(submit(500))
    shares = miner.result().nonces
    miner.lies = lies_as("withholds")
    miner.works()
    table.happens(Searched(1, 500, shares))
    assert cheats(table) == ["only"]
    # What the pool has scanned itself need not be done again.
    assert client.answers == [lowest(PUZZLE, 0, 500)]


def test_the_pools_own_audit_goes_to_an_idle_miner() -> None:
    table = Table(THOROUGH)
    client, suspect = table.client(), table.miner("suspect")
    client.says(submit(500))
    suspect.works()
    helper = table.connects()
    effects = helper.says(Hello("miner", name="helper"))
    taken = [each for each in effects if isinstance(each, Cancel) or sends([each], Lease)]
    assert taken == [Cancel(1), Send(helper.number, helper.lease, at_once=True)]
    assert helper.ranges == [(0, 500)]
    helper.works()
    assert client.answers == [lowest(PUZZLE, 0, 500)]
    assert table.happens(Searched(1, 500, ())) == []  # It was cancelled.


def test_an_auditor_is_lost_again_and_again() -> None:
    table = Table(THOROUGH)
    client, suspect = table.client(), table.miner("suspect")
    client.says(submit(500))
    shares = suspect.result().nonces
    suspect.works()
    for _ in range(3):
        auditor = table.miner()
        table.passes(table.now + 0.5)
        assert auditor.ranges == [(0, 500)]
        auditor.leaves()
    # Now it is done here, whoever comes.
    table.miner()
    table.passes(table.now + 0.5)
    table.happens(Searched(4, 500, shares))
    assert client.answers == [lowest(PUZZLE, 0, 500)]


def test_suspicion_leads_to_an_audit_though_the_lots_choose_none() -> None:
    table = Table(HARDLY)
    client, lazy = table.client(), table.miner("lazy")
    honest = [table.miner("honest-1"), table.miner("honest-2")]
    lazy.lies = lies_as("skips")
    client.says(submit(30_000))
    table.finish(lazy, *honest)
    assert cheats(table) == ["lazy"]
    told = next(fact for fact in table.facts if isinstance(fact, facts.Cheated))
    assert told.shares < 0.75 * told.expected
    assert told.redone > 0
    assert client.answers == [lowest(PUZZLE, 0, 30_000)]


def test_one_shard_without_a_share_is_suspicious() -> None:
    table = Table(HARDLY)
    client, sleeper, honest = table.client(), table.miner("sleeper"), table.miner("honest")
    client.says(submit(30_000))
    sleeper.lies = lambda result: Result(result.lease, result.stop, ())
    sleeper.works()
    assert table.statistics.audits_waiting == 1
    honest.works()
    honest.works()
    honest.works()
    assert cheats(table) == ["sleeper"]


def test_an_audit_of_a_piece_does_not_confirm_a_shard_without_shares() -> None:
    table = Table(PoolSettings(audit_fraction=0.01))
    client, slow, fast = table.client(), table.miner("slow", rate=1000.0), table.miner("fast")
    client.says(submit(50_000))
    table.now += slow.lease.count / 1000.0
    slow.works()
    for _ in range(2):
        table.now += 0.01
        fast.works()
    start, stop = fast.ranges[0]
    fast.lies = lies_as("sleeps")
    fast.works()
    slow.leaves()
    while not (search := next(iter(table.searches.values()))).nonces.start >= start:
        table.searches_itself()
    assert len(search.nonces) < stop - start
    done = table.statistics.jobs_described[0].done
    table.happens(Searched(search.task, search.nonces.stop, ()))  # This piece has no share.
    assert cheats(table) == []
    assert table.statistics.jobs_described[0].done == done - (stop - start)
    fast.lies = None
    table.finish(fast)
    assert client.answers == [lowest(PUZZLE, 0, 50_000)]


def test_without_audits_only_the_latest_shards_of_a_miner_are_remembered(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(audit_policy, "UNAUDITED_KEPT_MAX", 3)
    table = Table(msgspec.structs.replace(HARDLY, audit_fraction=0.0))
    client, miner = table.client(), table.miner()
    client.says(submit(50_000))
    for _ in range(5):
        miner.works()
    miner.lies = lies_as("invents")
    miner.works()
    (told,) = table.told(facts.Cheated)
    assert (told.results, told.redone) == (5, 3 * 500)


def test_no_miner_goes_unaudited_for_ever() -> None:
    table = Table(msgspec.structs.replace(HARDLY, shard_nonces=1))
    client, miner = table.client(), table.miner("miner")
    client.says(submit(10_000))
    for _ in range(127):
        miner.works()
    assert table.statistics.audits_waiting == 0
    miner.works()
    assert table.statistics.audits_waiting == 1


# Miners without evidence, and what they can lie about.


def test_a_blind_miner_with_a_wrong_minimum_is_caught_by_scanning_again() -> None:
    table, client, blind, puzzle = blind_table(THOROUGH)
    best = lowest(puzzle, 0, 499)
    wrong = next(nonce for nonce in range(500) if nonce != best)
    blind.lies = lambda result: Result(result.lease, result.stop, (wrong,))
    blind.works()
    assert cheats(table) == []
    honest = [table.miner("honest-1"), table.miner("honest-2")]
    table.finish(*honest)
    assert cheats(table) == ["blind"]
    assert client.answers == [lowest(puzzle, 0, 3000)]


@pytest.mark.parametrize("suspect", ["honest", "guesses"])
def test_an_auditor_that_sleeps_is_not_believed_of_a_blind_miner_and_is_caught(
    suspect: str,
) -> None:
    table, client, blind, puzzle = blind_table(THOROUGH)
    auditor = table.miner("auditor")
    if suspect == "guesses":
        # Low enough not to be doubted by itself.
        ranks = sorted((puzzle.rank(puzzle.digest(nonce)), nonce) for nonce in range(500))
        blind.lies = lambda result: Result(result.lease, result.stop, (ranks[1][1],))
    blind.works()
    auditor.works()
    assert auditor.ranges == [(0, 500)]
    auditor.lies = lies_as("sleeps")
    auditor.works()
    assert cheats(table) == []
    table.searches_itself()
    table.searches_itself()
    assert cheats(table) == (["auditor"] if suspect == "honest" else ["blind", "auditor"])
    table.finish(table.miner("honest"))
    assert client.answers == [lowest(puzzle, 0, 3000)]


def test_a_blind_auditor_that_guesses_is_caught_where_the_pool_looks_itself() -> None:
    table, client, blind, puzzle = blind_table(THOROUGH)
    auditor = table.miner("auditor", wire="liteminer")
    ranks = sorted((puzzle.rank(puzzle.digest(nonce)), nonce) for nonce in range(500))
    blind.lies = lambda result: Result(result.lease, result.stop, (ranks[-1][1],))
    blind.works()
    auditor.works()
    assert auditor.ranges == [(0, 500)]
    auditor.lies = blind.lies
    auditor.works()
    assert cheats(table) == [], "they agree"
    table.searches_itself()
    assert cheats(table) == ["blind", "auditor"]
    table.finish(table.miner("honest"))
    assert client.answers == [lowest(puzzle, 0, 3000)]


def test_who_searches_the_end_as_well_accuses_nobody_who_does_not() -> None:
    """The end of the lease is lower than all of it, and only the auditor looks there."""
    puzzle = liteminer(b"inclusive")
    ranks = [puzzle.rank(puzzle.digest(nonce)) for nonce in range(500)]
    end = next(n for n in range(100, 400) if min(ranks[: n + 1]) == ranks[n])
    table = Table(msgspec.structs.replace(THOROUGH, shard_nonces=end))
    client, honest = table.client(), table.miner("honest", wire="liteminer")
    inclusive = table.miner("inclusive", wire="liteminer")
    client.says(submit(499, puzzle=puzzle))
    assert honest.ranges == [(0, end)]
    honest.works()
    inclusive.works()
    assert inclusive.ranges == [(0, end)]
    inclusive.lies = lambda result: Result(result.lease, result.stop, (end,))
    inclusive.works()
    assert cheats(table) == []
    assert table.statistics.audits_passed == 1


def test_a_blind_miner_is_audited_by_the_pool_and_passes() -> None:
    table, client, blind, puzzle = blind_table(THOROUGH)
    while blind.leases:
        for search in blind.works():
            if isinstance(search, Search):
                table.happens(searched(search))
    assert client.answers == [lowest(puzzle, 0, 3000)]
    assert table.statistics.audits_passed == 6
