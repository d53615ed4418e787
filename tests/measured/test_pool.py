"""The numbers of a pool, against its messages, `hashlib` and the work of the processors."""

from __future__ import annotations

import hashlib
from collections import Counter

import pytest

from nonsuch.networks.pool import facts, messages
from nonsuch.networks.pool.facts import Progressed, progress_of
from nonsuch.networks.pool.messages import Answer, Lease, Result, Status, Submit
from nonsuch.networks.pool.statistics import PoolStatistics
from nonsuch.networks.pool.web.job import JOB_RATE_SECONDS
from nonsuch.networks.pool.web.job_text import state_of
from nonsuch.networks.pool.web.picture import RATE_SHARDS
from nonsuch.web.observations import observed_fact
from nonsuch.work.ranges import RangeSet
from tests.measured.outside import Compared, Outside, roughly, soon
from tests.web.test_pictures import Story

RATES = [60, 40, 20]
LAST = 11_999


def lowest(text: str, nonces) -> int:
    return min(nonces, key=lambda nonce: hashlib.sha256(f"{text}{nonce}".encode()).digest())


def pool(monkeypatch, rates=RATES) -> Outside:
    outside = Outside(monkeypatch, "pool", rate=rates, traffic=False)
    outside.network.run(1)
    return outside


def job_in(outside: Outside, text: str):
    return next(row for row in outside.table("jobs").values() if row.message == text)


class Leases:
    """The leases on the wire, and what has become of them. An audit repeats a finished range."""

    def __init__(self, outside: Outside) -> None:
        self.given = {seen.what.lease: seen for seen in outside.sent(Lease, "pool")}
        self.results = {seen.what.lease: seen for seen in outside.received(Result, "pool")}
        revoked = {seen.what.lease for seen in outside.sent(messages.Revoke, "pool")}
        self.done, self.audits, self.open = RangeSet(), [], []
        for number, seen in self.given.items():
            lease = seen.what
            if self.done.covers(lease.start, lease.start + lease.count):
                self.audits.append(number)
            if number in self.results:
                self.done.add(lease.start, self.results[number].what.stop)
            elif number not in revoked:
                self.open.append(number)
        self.searched = [number for number in self.results if number not in self.audits]
        self.nonces = [nonce for part in self.done for nonce in part]


def test_every_number_of_a_pool_is_counted_from_outside_too(monkeypatch) -> None:
    outside, compare = pool(monkeypatch), Compared()
    outside.network.submit("first", upto=LAST)
    outside.network.run(58)
    # The moment of a report to the client: no other message is on its way, and no audit waits.
    reports = len(outside.received(Status))
    outside.run_until(lambda: len(outside.received(Status)) > reports)
    leases, now = Leases(outside), outside.world.core("pool").statistics(outside.now)
    outside.picture.fold(observed_fact(now, "pool", outside.now))  # As `pool --dashboard` does.
    compare_job(compare, outside, leases, now)
    compare_shards(compare, outside, leases)
    compare_pool(compare, outside, leases, now)
    for miner in now.miners_described:
        compare_miner(compare, outside, leases, miner)

    outside.network.run(100)
    [answer], row = outside.sent(Answer), job_in(outside, "first")
    compare(row, nonce=lowest("first", range(LAST + 1)), finished=soon(answer.at), done=LAST + 1)
    assert not any(row.searching for row in outside.table("nodes").values())
    assert compare.missing(outside, PoolStatistics, Progressed) == []


def compare_job(compare: Compared, outside: Outside, leases: Leases, now) -> None:
    row, [described] = job_in(outside, "first"), now.jobs_described
    progress = progress_of(outside.received(Status)[-1].what)
    [submit] = outside.received(Submit, "pool")
    best = lowest("first", leases.nonces)
    lately = [n for n in leases.searched if leases.results[n].at > outside.now - JOB_RATE_SECONDS]
    counted = sum(leases.given[number].what.count for number in lately) / JOB_RATE_SECONDS
    rate = roughly(counted)
    # Heartbeats tell of the shards that are under way. The pool has hashed one nonce itself.
    begun = sum(search.hashes for search in outside.searches() if search.ended is None)
    done = pytest.approx(len(leases.nonces) + 1 + begun / 2, abs=begun / 2 + 1)
    for each in (row, described, progress):
        compare(
            each, done=done, total=LAST + 1, rate=rate, priority=0, count=1, found=0, expected=0
        )
    compare(row, first=0, last=LAST, mapped=LAST + 1, best_nonce=best, submitted=soon(submit.at))
    compare(row, seconds_left=roughly((LAST + 1 - len(leases.nonces)) / counted))
    searching = [number for number in leases.open if number not in leases.audits]
    compare(described, first=0, last=LAST, nonce=best, seconds=soon(outside.now - submit.at))
    compare(described, leases=len(searching), audits=len(leases.open) - len(searching))
    compare(described, returned=0, watchers=1)
    compare(progress, nonce=best, leases=len(searching), miners=len(RATES), silent=0, unable=0)
    compare(outside.table("job_totals")["totals"], unlisted=0)


def compare_shards(compare: Compared, outside: Outside, leases: Leases) -> None:
    drawn, results = RangeSet(), list(leases.results.values())
    pieces = [leases.given[number].what for number in leases.audits]
    cuts = {end for piece in pieces for end in (piece.start, piece.start + piece.count)}
    for row in outside.table("shards").values():
        mine = [
            search
            for search in outside.searches(row.node)
            if search.effect.nonces.stop > row.start and search.effect.nonces.start < row.stop
        ]
        # An audit may have only a piece of a shard, and then divides its row.
        start, stop = mine[0].effect.nonces.start, mine[-1].effect.nonces.stop
        start = max(cut for cut in (start, *cuts) if start <= cut <= row.start)
        stop = min(cut for cut in (stop, *cuts) if row.stop <= cut <= stop)
        compare(row, start=start, stop=stop)
        if row.state != "audited":
            compare(row, at=soon(mine[-1].ended or mine[-1].began))
        if row.state != "leased":
            drawn.add(row.start, row.stop)
    assert list(drawn) == list(leases.done)
    so_far, improvements = [], {}
    for seen in results:
        so_far += seen.what.nonces
        improvements.setdefault(lowest("first", so_far), seen.at)
    for row, (nonce, at) in zip(outside.table("best").values(), improvements.items(), strict=True):
        compare(row, nonce=nonce, at=soon(at))
    audits = [seen for number, seen in leases.results.items() if number in leases.audits]
    assert audits
    for row, seen in zip(outside.table("audits").values(), audits, strict=True):
        compare(row, at=soon(seen.at), auditor=seen.other)


def compare_pool(compare: Compared, outside: Outside, leases: Leases, now) -> None:
    miners = [name for name in outside.peers["pool"].values() if name.startswith("miner")]
    busy = {leases.given[number].other for number in leases.open}
    for each in (now, outside.table("pool_totals")["totals"]):
        compare(each, miners=len(miners), rate=roughly(sum(RATES)))
    compare(now, connections=len(outside.peers["pool"]), seconds=outside.age("pool"))
    compare(now, miners_idle=len(miners) - len(busy), miners_silent=0, slots=len(miners), workers=0)
    compare(now, rates={"sha256": roughly(sum(RATES))}, leases=len(leases.open))
    compare(now, jobs=1, jobs_accepted=1, jobs_finished=0, answers_kept=0, jobs_set_aside=0)
    compare(now, answers_restored=0)
    compare(
        now, results=len(leases.searched), audits_passed=len(leases.results) - len(leases.searched)
    )
    compare(now, queue=0, requeues={}, late_results=0, copies=0, results_unchecked=0)
    compare(now, audits_failed=0, audits_waiting=0, cheats=0, errors=0)
    compare(now, dropped=outside.closed["pool"], upstream_silent_seconds=0, more_after=0)


def compare_miner(compare: Compared, outside: Outside, leases: Leases, miner) -> None:
    name = miner.name
    searched = [search for search in outside.searches(name) if search.found]
    results = [seen.what for seen in leases.results.values() if seen.other == name]
    heard = max(seen.at for seen in outside.received(object, "pool") if seen.other == name)
    held = sum(leases.given[number].other == name for number in leases.open)
    compare(miner, rate=roughly(outside.rate(searched)), slots=1, workers=0, leases=held)
    compare(miner, results=len(results), heard_seconds=soon(outside.now - heard))
    # These three begin anew after an audit: tests/networks/pool/test_trust.py.
    compare.elsewhere(type(miner), "shares", "expected", "unaudited")
    row = outside.table("nodes")[name]
    compare(row, rate=pytest.approx(outside.rate(searched[-RATE_SHARDS:]), rel=0.01), slots=1)
    compare(row, workers=0, searching=True, height=None, mined=0, kept=0, share_expected=None)
    compare(row, share=None, share_low=None, share_high=None)
    second = int(searched[-1].ended)
    compare(outside.table("rates")[f"{name}:{second}"], at=second, rate=row.rate)


def test_lost_leases_and_caught_cheats_are_counted_as_the_wire_has_them(monkeypatch) -> None:
    outside = pool(monkeypatch)
    outside.network.submit("first", upto=LAST)
    outside.network.run(10)
    leases = Leases(outside)
    held = Counter(leases.given[number].other for number in leases.open)
    outside.network.lie("miner-3")
    outside.network.run(30)
    now = outside.world.core("pool").statistics(outside.now)
    refusals = [seen for seen in outside.sent(messages.Refused, "pool") if seen.other == "miner-3"]
    assert now.requeues["left"] == held["miner-3"] > 0
    assert now.cheats == now.dropped == len(refusals) > 0


def test_a_miner_s_own_claim_is_not_shown_as_its_rate(monkeypatch) -> None:
    outside = pool(monkeypatch)
    assert all(seen.what.rate for seen in outside.received(messages.Hello, "pool"))
    now = outside.world.core("pool").statistics(outside.now)
    assert [miner.rate for miner in now.miners_described] == [0, 0, 0]


def test_there_is_no_best_nonce_until_a_miner_has_searched(monkeypatch) -> None:
    outside = pool(monkeypatch)
    outside.network.submit("first", upto=LAST)
    outside.run_until(lambda: outside.received(Status))
    [described] = outside.world.core("pool").statistics(outside.now).jobs_described
    [status] = outside.received(Status)
    assert job_in(outside, "first").best_nonce is described.nonce is status.what.nonce is None
    outside.network.run(3)
    assert job_in(outside, "first").best_nonce == lowest("first", Leases(outside).nonces)


def test_a_job_with_a_target_keeps_its_best_nonce_through_a_restart(monkeypatch) -> None:
    outside = pool(monkeypatch)
    outside.network.submit("first", zeros=12)
    outside.network.run(30)
    for name in ("miner-1", "miner-2", "miner-3"):
        outside.network.kill(name)
    outside.network.run(1)
    best = lowest("first", Leases(outside).nonces)
    outside.network.restart("pool")
    outside.network.run(10)
    [described] = outside.world.core("pool").statistics(outside.now).jobs_described
    assert described.nonce == job_in(outside, "first").best_nonce == best


def test_a_job_waits_without_miners_and_runs_with_them(monkeypatch) -> None:
    outside = pool(monkeypatch, [20])
    outside.network.submit("first", upto=LAST)
    states = []
    for action in (str, outside.network.kill, outside.network.restart):
        action("miner-1")
        outside.network.run(10)
        states.append(state_of(job_in(outside, "first")))
    assert states == ["running", "queued", "running"]


def test_the_summary_names_the_job_that_runs_and_not_a_newer_one_that_waits() -> None:
    story = Story("pool")
    story.tells("pool", facts.MinerJoined("m", "m:1", "nonsuch", 1))
    for job in ("urgent", "outranked", "never leased"):
        story.tells("pool", facts.JobAccepted(job, 0, 999, 1, job))
    for job in ("urgent", "outranked"):
        for start in (0, 100):
            story.tells("m", facts.Worked(job, start, start + 100, 1.0))
    why = "its owner has a job with a higher priority"
    story.tells("client", Progressed("outranked", 200, 1000, 50.0, 1, None, why=why))
    story.tells("client", Progressed("urgent", 200, 1000, 50.0, 1, None, why=facts.TURN))
    rows = story.picture.whole()["jobs"].values()
    states = [(state_of(row), row.rate) for row in rows]
    assert states == [("running", 100), ("queued", 0), ("queued", 0)]
    assert story.picture.part.summary().startswith("Job 'urgent': ")
