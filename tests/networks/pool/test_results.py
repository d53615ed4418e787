"""Results: what a miner may say of its lease, and which nonce is the answer."""

from __future__ import annotations

import hashlib
import math

import pytest

from nonsuch.networks.pool.facts import Cheated
from nonsuch.networks.pool.messages import Result, Revoke, target_bytes
from nonsuch.networks.pool.records import JobOpened
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.server.result_validation import Scan, quota_for, validate_result
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.work.presets import liteminer
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.shares import FalseEvidence, hashed_extremes, limit_of_bits
from nonsuch.work.target import Target
from tests.networks.pool.table import (
    FORM,
    HARDLY,
    LIFE,
    PUZZLE,
    TARGET,
    Table,
    blind_table,
    cheats,
    hits,
    lies_as,
    lowest,
    rank,
    sends,
    submit,
)

# What a result may say.


def test_a_result_of_a_lease_that_never_was() -> None:
    table = Table()
    miner = table.miner()
    miner.says(Result(LIFE + 99, 10, ()))
    assert miner.closed == f"lease {LIFE + 99} was never given"


def test_a_result_of_somebody_elses_lease_earns_nothing() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=500))
    client, one, two = table.client(), table.miner(), table.miner()
    client.says(submit(1000))
    two.says(one.result())
    assert table.statistics.results == 0
    assert table.statistics.late_results == 1
    table.finish(one, two)
    assert client.answers == [lowest(PUZZLE, 0, 1000)]


def test_a_result_of_a_part_without_a_proof_is_a_lie() -> None:
    table = Table()
    client, liar = table.client(), table.miner()
    client.says(submit(1000))
    limit = limit_of_bits(liar.lease.share_bits)
    liar.says(Result(liar.lease.lease, 400, tuple(hits(PUZZLE, limit, 0, 399))))
    assert cheats(table) == ["miner-2"]
    table.finish(table.miner())
    assert client.answers == [lowest(PUZZLE, 0, 1000)]


def test_a_result_that_ends_before_its_lease_is_a_lie() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=500))
    client, _, liar = table.client(), table.miner(), table.miner()
    client.says(submit(2000))
    liar.says(Result(liar.lease.lease, 400, ()))
    assert liar.closed == "cheating: the result ends at 400, before its lease begins at 500"


def test_in_a_small_shard_every_nonce_is_a_share_and_must_be_named() -> None:
    table = Table()
    client, liar = table.client(), table.miner()
    client.says(submit(30))
    liar.lies = lies_as("withholds")
    liar.works()
    assert cheats(table) == ["miner-2"]
    table.finish(table.miner())
    assert client.answers == [lowest(PUZZLE, 0, 30)]


# Jobs with a target.


def test_the_first_proof_wins_though_a_later_one_came_first() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=1000))
    found = hits(PUZZLE, TARGET, 0, 9999)
    assert found[0] < 1000 < next(nonce for nonce in found if nonce >= 1000) < 2000
    client, early, late, beyond = table.client(), table.miner(), table.miner(), table.miner()
    client.says(submit(2999, target=TARGET))
    assert (early.ranges, late.ranges) == ([(0, 1000)], [(1000, 2000)])
    held = beyond.lease
    effects = late.works()
    # Nothing behind it matters any more; what is before it does.
    assert sends(effects, Revoke) == [(beyond.number, Revoke(held.lease))]
    assert client.answers == []
    early.works()
    assert client.answers == [found[0]]


def test_a_target_that_is_never_met() -> None:
    table = Table(PoolSettings(shard_nonces=1000))
    client, miners = table.client(), [table.miner(), table.miner()]
    client.says(submit(3000, target=Target(1)))
    table.finish(*miners)
    assert client.answers == [None]


@pytest.mark.parametrize("work", [1, 3, 40, 300, 5000])
@pytest.mark.parametrize("audit", [0.0, 1.0])
def test_targets_of_all_difficulties(work: int, audit: float) -> None:
    table = Table(PoolSettings(audit_fraction=audit, shard_nonces=900))
    client, miners = table.client(), [table.miner(), table.miner(), table.miner()]
    target = Target.from_work(work)
    client.says(submit(8000, first=17, target=target))
    table.finish(*miners)
    assert client.answers == [next(iter(hits(PUZZLE, target, 17, 8000)), None)]
    assert cheats(table) == []


def test_the_last_nonce_meets_the_target_and_an_earlier_one_does_too() -> None:
    found = hits(PUZZLE, TARGET, 0, 9999)
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=1000))
    client, miner = table.client(), table.miner()
    client.says(submit(found[1], target=TARGET))
    assert client.answers == []
    table.finish(miner)
    assert client.answers == [found[0]]


def test_a_search_that_goes_on_after_a_proof_is_a_lie() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=1000))
    client, liar = table.client(), table.miner()
    client.says(submit(2999, target=TARGET))
    shares = hits(PUZZLE, limit_of_bits(liar.lease.share_bits), 0, 999)
    best = min(shares, key=lambda nonce: rank(PUZZLE, nonce))
    liar.says(Result(liar.lease.lease, 1000, tuple(shares)))
    assert liar.closed == f"cheating: nonce {best} meets the target, but the search went on"


def test_a_proof_from_before_the_job_is_no_answer() -> None:
    target, easier = Target.from_work(4), Target.from_work(100)
    before = next(
        nonce for nonce in hits(PUZZLE, target, 0, 999) if rank(PUZZLE, nonce) > easier.value
    )
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=4000))
    client, liar = table.client(), table.miner()
    client.says(submit(before + 5000, first=before + 1, target=target))
    liar.says(Result(liar.lease.lease, before + 1, (before,)))
    assert client.answers == []
    assert cheats(table) == ["miner-2"]


# Miners without evidence.


def test_a_blind_miner_lies_about_its_hash() -> None:
    table, _, blind, puzzle = blind_table(HARDLY)
    nonce = lowest(puzzle, 0, 499)
    value = puzzle.compared(puzzle.digest(nonce))
    blind.says(Result(blind.lease.lease, 500, (nonce,), value - 1))
    assert cheats(table) == ["blind"]
    assert blind.closed == f"cheating: nonce {nonce} does not hash to {value - 1}"


@pytest.mark.parametrize(
    ("hashed", "read", "named"),
    [
        (b"blind7", slice(8), "if the blank is left out"),
        (b"blind 8", slice(8), "if the nonce is one more"),
        (b"blind 7", slice(7, None, -1), "are read little-endian"),
        (b"blind 7", slice(24, 32), "if the last 8 bytes"),
        (b"blind 7", slice(4), "if 8 hex digits"),
    ],
)
def test_a_blind_miner_is_told_its_mistake(hashed: bytes, read: slice, named: str) -> None:
    table, _, blind, _ = blind_table(HARDLY)
    claimed = int.from_bytes(hashlib.sha256(hashed).digest()[read])
    blind.says(Result(blind.lease.lease, 500, (7,), claimed))
    (fact,) = (each for each in table.facts if isinstance(each, Cheated))
    assert named in fact.reason
    assert blind.closed == f"cheating: {fact.reason}"


@pytest.mark.parametrize(("size", "is_named"), [(0, True), (1000, True), (2000, False)])
def test_false_shares_of_a_short_text_get_their_mistake_named(size: int, is_named: bool) -> None:
    table = Table(PoolSettings(shard_nonces=2000))
    client, miner = table.client(), table.miner()
    client.says(submit(3000, puzzle=Puzzle(b"x" * size)))
    limit = limit_of_bits(miner.lease.share_bits)
    shares = hits(Puzzle(b"x" * size, hash="sha256d"), limit, 0, 1999)
    miner.says(Result(miner.lease.lease, 2000, tuple(shares)))
    assert cheats(table) == ["miner-2"]
    assert ("valid only if SHA-256 is applied twice" in str(miner.closed)) == is_named


def test_invented_shares_get_no_mistake_although_the_text_alone_meets_the_limit() -> None:
    table = Table(PoolSettings(shard_nonces=1000))
    client, liar = table.client(), table.miner()
    client.says(submit(2999))
    limit = limit_of_bits(liar.lease.share_bits)
    assert limit.admits(PUZZLE.rank(hashlib.sha256(PUZZLE.prefix).digest()))
    liar.says(Result(liar.lease.lease, 1000, tuple(range(32))))
    assert str(liar.closed).endswith("does not meet the share limit")


def test_a_blind_miner_has_one_lowest_nonce() -> None:
    _, _, blind, _ = blind_table(HARDLY)
    blind.says(Result(blind.lease.lease, 500, (1, 2)))
    assert blind.closed == "cheating: 2 lowest nonces; there can only be one"


def test_a_blind_miner_gets_no_text_that_its_wire_cannot_express() -> None:
    puzzle = liteminer(b"\xff")
    table = Table()
    client, blind = table.client(), table.miner(wire="liteminer")
    client.says(submit(500, puzzle=puzzle))
    assert blind.leases == {}
    table.finish(table.miner())
    assert client.answers == [lowest(puzzle, 0, 500)]


@pytest.mark.parametrize("nonce", [500, 0])
def test_a_blind_miner_may_search_the_end_of_its_range_too(nonce: int) -> None:
    table, _, blind, puzzle = blind_table(HARDLY)
    value = puzzle.compared(puzzle.digest(nonce))
    blind.says(Result(blind.lease.lease, 500, (nonce,), value))
    assert cheats(table) == []
    assert table.statistics.results == 1


@pytest.mark.parametrize("nonce", [501, 2**64 - 1])
def test_a_blind_miner_may_not_name_what_lies_behind_it(nonce: int) -> None:
    table, _, blind, _ = blind_table(HARDLY)
    blind.says(Result(blind.lease.lease, 500, (nonce,)))
    assert cheats(table) == ["blind"]


def test_an_inclusive_miner_reports_the_end_of_each_range_where_that_is_lowest() -> None:
    puzzle = liteminer(b"inclusive")
    end = next(n for n in range(300, 3000) if lowest(puzzle, 0, n) == n)
    table = Table(PoolSettings(blind_audit_fraction=0, shard_nonces=end))
    client, blind = table.client(), table.miner(wire="liteminer")
    client.says(submit(5000, puzzle=puzzle))
    assert blind.ranges == [(0, end)]
    blind.leases.clear()
    blind.says(Result(LIFE + 1, end, (end,), puzzle.compared(puzzle.digest(end))))
    table.finish(blind)
    assert client.answers == [lowest(puzzle, 0, 5000)]
    assert cheats(table) == []


# Validation alone, of a lease from nonce 100 to before 300.

QUOTA = quota_for(200)
SHARES = tuple(hits(PUZZLE, QUOTA.limit, 100, 299))


def validated(stop, nonces, *, target=None, quota=QUOTA, rehash=hashed_extremes):
    job = Job(JobOpened("job", FORM, 0, 999, target and target_bytes(target)), 0.0)
    return validate_result(job, quota, 100, 300, Result(1, stop, tuple(nonces)), rehash)


def test_a_quota_has_32_shares_unless_its_job_needs_more_or_fewer() -> None:
    quota_for.cache_clear()
    for arguments, work in [
        ((), 8),
        ((Target.from_work(4),), 4),
        ((Target.from_work(16),), 8),
        ((None, 1024), 32),
        ((None, 64), 8),
    ]:
        limit, bits, expected = quota_for(256, *arguments)
        assert (bits, expected) == (limit.bits, pytest.approx(256 / work))
        assert limit.value == pytest.approx(2**256 / work)


def test_a_result_counts_up_to_the_end_of_its_lease_and_is_doubtful_below_nine_shares() -> None:
    best = PUZZLE.prove(lowest(PUZZLE, 100, 299)).merit
    assert validated(999, SHARES) == Scan(300, SHARES, best, None, QUOTA.expected, doubtful=False)
    assert [validated(300, SHARES[:count]).doubtful for count in (8, 9)] == [True, False]


def test_a_result_ends_with_its_proof_which_need_not_be_a_share() -> None:
    proof = PUZZLE.prove(lowest(PUZZLE, 100, 299))
    stop, target = proof.nonce + 1, Target(proof.rank)
    for quota in (QUOTA, quota_for(1), quota_for(10**9)):
        shares = tuple(hits(PUZZLE, quota.limit, 100, proof.nonce))
        scan = validated(stop, shares or [proof.nonce], target=target, quota=quota)
        expected = pytest.approx((stop - 100) * quota.limit.value / 2**256)
        assert scan == Scan(stop, shares, proof.merit, proof.nonce, expected, doubtful=False)
        assert scan.named == (shares or (proof.nonce,))
    assert validated(stop, [proof.nonce], target=target, quota=quota_for(33)).doubtful
    with pytest.raises(FalseEvidence, match="which are not of"):
        validated(stop, [proof.nonce] * 2, target=target)


def test_a_false_result_is_refused_with_its_reason() -> None:
    easy, early = {"target": Target.from_work(1)}, "the result ends at {}, not at 300, and names no"
    all_shares = "199 shares for 200 nonces, although this target makes every nonce a share"
    for stop, nonces, options, reason in [
        (100, [99], easy, f"{early.format(100)} proof"),
        (102, [100], easy, f"{early.format(102)} proof"),
        (299, [], easy, f"{early.format(299)} proof"),
        (299, [298], {"target": Target(1)}, f"{early.format(299)} proof"),
        (300, [99], {}, "shares from 99 to 99, which are not of [100, 300)"),
        (301, [300], {}, "shares from 300 to 300, which are not of [100, 300)"),
        (300, range(100, 299), {"quota": quota_for(1)}, all_shares),
        (300, [], {"quota": None}, "0 lowest nonces; there can only be one"),
        (300, [99], {"quota": None}, "nonce 99 is outside [100, 300]"),
    ]:
        with pytest.raises(FalseEvidence) as raised:
            validated(stop, nonces, **options)
        assert str(raised.value) == reason


def test_a_fault_of_the_pools_fast_hashing_accuses_no_miner() -> None:
    scan = validated(300, SHARES, target=Target(1), rehash=lambda *_: ((0, SHARES[-1]), 0))
    assert scan.best == PUZZLE.prove(SHARES[-1]).merit


def test_a_lowest_nonce_is_doubtful_if_its_odds_are_below_one_in_a_million() -> None:
    for proof in map(PUZZLE.prove, SHARES):
        doubtful = math.exp(-200 * proof.rank / 2**256) < 1e-6
        scan = validated(300, [proof.nonce], quota=None)
        assert scan == Scan(300, (), proof.merit, doubtful=doubtful)


def test_a_piece_of_a_result_has_its_own_shares_and_the_doubt_of_the_whole() -> None:
    scan = Scan(31, (5, 10, 20), (7, 30), 30, doubtful=True)
    assert scan.named == (5, 10, 20, 30)
    assert scan.within(range(10, 20)) == Scan(20, (10,), (7, 30), None, doubtful=True)
    assert scan.within(range(20, 40)) == Scan(31, (20,), (7, 30), 30, doubtful=True)
