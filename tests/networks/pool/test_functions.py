"""Jobs with other hash functions than SHA-256, and above all with slow ones."""

from __future__ import annotations

import math
import random
import sys
from collections import Counter
from dataclasses import replace
from functools import partial
from itertools import pairwise

import pytest
from msgspec import structs

from nonsuch import LocalError, Puzzle, Target
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.messages import (
    COUNT_MAX,
    Answer,
    Decline,
    Ended,
    Hello,
    Lease,
    PuzzleForm,
    Result,
    Status,
    Watch,
    Withdraw,
)
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.records import JobGone, decode_record, encode_record
from nonsuch.networks.pool.relay import Relay
from nonsuch.networks.pool.scenarios.chain_node import ChainNode
from nonsuch.networks.pool.scenarios.cheats import PoolCheat
from nonsuch.networks.pool.scenarios.hash_functions import HashesScenario
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Connected, Received, Search, Started
from nonsuch.scenarios.base import play_seed
from nonsuch.scenarios.cores import TamperingCore
from nonsuch.sim.world import World
from nonsuch.work.hashes import hash_function
from tests.networks.pool.table import (
    FORM,
    PUZZLE,
    THOROUGH,
    TRUSTING,
    Seat,
    Table,
    cheats,
    hits,
    lowest,
    rank,
    searched,
    sends,
    submit,
)
from tests.networks.pool.test_origin import up_to_date

SLOW = replace(PUZZLE, hash="scrypt:n=2")
"""Slow to the pool, and quick to hash."""

SLOWER = replace(PUZZLE, hash="scrypt:n=16384,r=8")
"""25 hashes a second in the worlds below, where another function stands in for it."""


def finish(table: Table, *miners: Seat) -> None:
    for _ in range(1000):
        for miner in miners:
            if miner.leases:
                miner.works()
        while table.searches:
            table.searches_itself()
        table.passes(table.now + 0.25)
        if not table.pool.jobs:
            return


@pytest.fixture
def without_argon2(monkeypatch: pytest.MonkeyPatch) -> PuzzleForm:
    """A puzzle that has come from a Python with the extra."""
    monkeypatch.setitem(sys.modules, "argon2.low_level", None)
    hash_function.cache_clear()
    return structs.replace(PuzzleForm.of(SLOW), function="argon2id:m=8,t=1")


# Answers and refusals.


@pytest.mark.parametrize("name", ["md5", "sha3_512", "sha512d", "keccak256", "scrypt:n=2,size=20"])
@pytest.mark.parametrize("target", [None, Target.from_work(200)], ids=["lowest", "first"])
def test_the_answer_is_exact_and_simple_miners_get_nothing(name, target) -> None:
    table, puzzle = Table(THOROUGH), replace(PUZZLE, hash=name)
    client, simple = table.client(), table.connects()
    simple.says(Hello("miner", puzzle_version=2))
    client.says(submit(700, puzzle=puzzle, target=target))
    assert "version does not know" in client.of(Status)[-1].why
    finish(table, up_to_date(table, "a"), up_to_date(table, "b"))
    answer = lowest(puzzle, 0, 700) if target is None else hits(puzzle, target, 0, 700)[0]
    assert (client.answers, cheats(table), simple.of(Lease)) == ([answer], [], [])
    assert target is not None or client.of(Answer)[0].hashes == 701


@pytest.mark.parametrize(
    ("request_", "reason"),
    [
        (submit(9, puzzle=Puzzle(hash="scrypt:n=1048576,r=8")), "1,024 MiB, and the pool allows"),
        (submit(9, puzzle=Puzzle(hash="scrypt:n=16384,r=8,p=99")), "2 s (--hash-seconds)"),
        (submit(9, puzzle=Puzzle(bytes(60_000), hash="scrypt:n=2,p=99999")), "about 48"),
        (submit(9, puzzle=Puzzle(hash="blake2s:size=4")), "compares 32 bits"),
        (submit(COUNT_MAX, first=COUNT_MAX, puzzle=SLOW), "end the range before"),
    ],
    ids=["memory", "time", "time of a long salt", "short", "last nonce"],
)
def test_a_job_beyond_the_limits_is_refused_at_once(request_, reason) -> None:
    table = Table()
    client = table.client()
    client.says(request_)
    assert reason in client.of(Ended)[0].reason
    assert not table.pool.jobs


def test_a_function_of_ones_own_is_not_sent() -> None:
    with pytest.raises(LocalError, match="never code"):
        PuzzleForm.of(Puzzle(hash=lambda message: message[:8].ljust(8)))


@pytest.mark.parametrize(
    "wrong",
    [
        {"function": "md5"},
        {"nonce": "decimal+hash"},
        {"nonce": "decimal+hash", "function": "SHA256"},
    ],
)
def test_a_form_that_a_simple_miner_would_misread_is_refused(wrong) -> None:
    with pytest.raises(LocalError, match=r"must have \+hash"):
        structs.replace(FORM, **wrong).puzzle()


def test_a_miner_declines_what_it_lacks_or_cannot_afford(without_argon2) -> None:
    miner = Miner(Hello("miner"), random.Random(0))
    huge = PuzzleForm.of(Puzzle(hash="scrypt:n=1048576,r=8"))
    forms = {"lacks": without_argon2, "huge": huge, "fine": PuzzleForm.of(SLOW)}
    leases = [Lease(n, job, 0, 9, 0, None, form) for n, (job, form) in enumerate(forms.items())]
    events = Started(), Connected(1, "pool:1"), *(Received(1, each) for each in leases)
    effects = [effect for event in events for effect in miner.handle(event, 0.0)]
    declines = [message for _, message in sends(effects, Decline)]
    assert declines == [Decline("lacks", "function"), Decline("huge", "limits")]
    assert [effect.puzzle for effect in effects if isinstance(effect, Search)] == [SLOW]


def test_a_browser_does_not_hide_why_another_miner_declines() -> None:
    table = Table()
    client = table.client()
    client.says(submit(999, puzzle=SLOW))
    for cause, why in [("code", "browsers"), ("function", "miners lack"), ("code", "miners lack")]:
        up_to_date(table, "miner").says(Decline("job", cause))
        client.says(Watch("job"))
        assert client.of(Status)[-1].why.startswith(why)


def test_a_client_reads_why_its_job_waits_but_no_words_of_a_miner() -> None:
    for cause, why in [("function", "miners lack its hash function, scrypt"), ("call me", "")]:
        table = Table()
        client, miner = table.client(), up_to_date(table, "miner")
        client.says(submit(999, puzzle=SLOW))
        miner.says(Decline("job", cause))
        client.says(Watch("job"))
        assert client.of(Status)[-1].why == why
        general = "no miner of the pool can do this job now"
        assert table.statistics.jobs_described[0].why == (why or general)


def test_a_client_has_the_driver_hash_a_slow_answer() -> None:
    target = Target.from_work(50)
    hit = hits(SLOW, target, 0, 700)[0]
    for nonce in (hit, hit + 1):
        client = Client(Hello("client"), submit(700, puzzle=SLOW, target=target), random.Random(0))
        for event in (Started(), Connected(1, "pool:1")):
            client.handle(event, 0.0)
        [search] = client.handle(Received(1, Answer("job", nonce, 9, 1.0)), 0.0)
        client.handle(searched(search), 0.0)
        assert (client.answer is not None, client.failure is None) == (nonce == hit,) * 2


# The journal.


def stored(table: Table) -> list[object]:
    return [decode_record(encode_record(record)) for record in table.disk.read()]


def test_a_slow_job_continues_with_its_best_nonce_and_without_hashing() -> None:
    table = Table()
    client, miner = table.client(), up_to_date(table, "miner")
    client.says(submit(700, puzzle=SLOW))
    miner.works()
    while table.searches:
        table.searches_itself()
    best = table.pool.jobs["job"].best
    again = Table(records=stored(table))
    assert (again.pool.jobs["job"].best.digest, again.searches) == (best.digest, {})
    finish(again, up_to_date(again, "miner"))
    assert again.pool.client_jobs.finished.kept["job"].nonce == lowest(SLOW, 0, 700)


def test_a_job_whose_function_is_missing_stays_in_the_journal(without_argon2) -> None:
    first = Table()
    for name in ("job", "other"):
        first.client().says(submit(700, job=name))
    life, opened, other = stored(first)
    table = Table(records=[life, structs.replace(opened, puzzle=without_argon2), other])
    assert [fact.job for fact in table.facts if isinstance(fact, facts.JobSetAside)] == ["job"]
    client = table.client()
    client.says(submit(700))
    client.says(Watch("job"))
    client.says(structs.replace(submit(700, job="new"), puzzle=without_argon2))
    assert ['pip install ".[argon2]"' in each.reason for each in client.of(Ended)] == [True] * 3
    assert (list(table.pool.jobs), [each.subject for each in table.persisted]) == (
        ["other"],
        ["pool"],
    )
    client.says(Withdraw("job"))
    assert table.persisted[-1].record == JobGone("job", expired=False, user="host-1")


# Checks.


def test_a_false_result_costs_one_hash_and_strangers_do_not_stop_a_known_miner() -> None:
    table = Table(TRUSTING)
    client, known = table.client(), up_to_date(table, "known")
    client.says(submit(10**6, puzzle=SLOW))
    known.works()
    while table.searches:
        table.searches_itself()
    for number in range(20):
        liar = up_to_date(table, f"liar {number}")
        start, stop = liar.ranges[0]
        false = sorted(range(start, stop), key=partial(rank, SLOW))[-9:]
        liar.says(Result(liar.lease.lease, stop, tuple(sorted(false))))
    results, hashes = table.statistics.results, 0
    shares = len(known.result().nonces)
    known.works()
    while table.searches:
        assert len(table.searches) == 1
        table.now += 0.1
        table.searches_itself()
        hashes += 1
        if len(cheats(table)) == 10:
            assert table.statistics.results == results + 1
    assert (len(cheats(table)), hashes) == (20, 20 + shares)


def test_a_miner_whose_results_wait_gets_other_jobs_until_the_job_is_withdrawn() -> None:
    table = Table(TRUSTING)
    client, miner = table.client(), up_to_date(table, "miner")
    client.says(submit(400, puzzle=SLOW))
    while miner.leases:
        table.now += 0.1
        miner.works()
    assert table.statistics.results_unchecked in (2, 3)
    client.says(submit(700, job="fast"))
    assert {lease.job for lease in miner.leases.values()} == {"fast"}
    client.says(Withdraw("job"))
    finish(table, miner)
    assert (client.answers, table.statistics.results_unchecked) == ([lowest(PUZZLE, 0, 700)], 0)


def test_an_auditor_keeps_its_rate_while_its_result_waits_for_the_pools_check() -> None:
    table = Table(structs.replace(THOROUGH, shard_nonces=32))
    miners = [up_to_date(table, name) for name in "ab"]
    table.client().says(submit(63, puzzle=SLOW))
    stranger = up_to_date(table, "stranger")
    while not any(number in table.pool.audit_queue.leased for number in stranger.leases):
        table.now += 0.01
        next(miner for miner in miners if miner.leases).works()
        while table.searches:
            table.searches_itself()
    audit = stranger.lease
    table.now += 0.01
    for miner in (stranger, *miners):
        while miner.leases:
            miner.works()
    rate = table.statistics.miners_described[-1].rate
    table.ticks()
    assert audit.start in [start for miner in miners for start, _ in miner.ranges], "not taken over"
    assert table.statistics.miners_described[-1].rate == rate > 0


def test_a_job_of_which_no_share_was_named_is_searched_again() -> None:
    table = Table(structs.replace(TRUSTING, shard_nonces=4))
    client = table.client()
    sleepers = [up_to_date(table, f"sleeper {number}") for number in range(16)]
    client.says(submit(63, puzzle=SLOW))
    for sleeper in sleepers:
        sleeper.lies = lambda result: structs.replace(result, nonces=())
        sleeper.works()
    for sleeper in sleepers:
        sleeper.leaves()
    finish(table, up_to_date(table, "honest"))
    assert client.answers == [lowest(SLOW, 0, 63)]


# In virtual time.


def world_with(*jobs, checks: bool = True) -> World:
    world = World(1, ranks=HashesScenario.ranks, checks=checks, advanced_seconds=1.0)
    world.add("pool", lambda: Pool(PoolSettings(), world.new_rng()), listens=True, hash_rate=1000)
    for job in jobs:
        client = Client(Hello("client"), job, world.new_rng())
        world.add(job.job, lambda client=client: client, dials="pool")
    return world


def add_miner(world: World, name: str, *, dials="pool", cheat="", rate=1000, **options) -> None:
    miner = Miner(Hello("miner", name=name, rate=rate), world.new_rng(), **options)
    core = PoolCheat(miner, cheat, world.new_rng()) if cheat else miner
    world.add(name, lambda: core, hash_rate=rate, dials=dials)


def told(world: World, kind: type) -> list:
    return [each.fact for each in world.facts if isinstance(each.fact, kind)]


def test_a_fast_and_a_slow_job_get_equal_time_in_shards_of_the_usual_length() -> None:
    slowest = replace(PUZZLE, hash="scrypt:n=65536,r=8")
    world = world_with(submit(10**9, job="fast"), submit(10**9, job="slow", puzzle=slowest))
    for name in "ab":
        add_miner(world, name)
    world.run(60)
    seconds = Counter[str]()
    for worked in told(world, facts.Worked):
        seconds[worked.job] += worked.seconds
        assert worked.seconds < 4
    assert seconds["slow"] == pytest.approx(seconds["fast"], rel=0.25)
    assert not told(world, facts.LeaseLost)


@pytest.mark.slow
def test_the_pool_keeps_up_with_miners_that_hash_160_times_as_fast_as_it_does() -> None:
    world = world_with(submit(10**9, puzzle=SLOWER), checks=False)
    for number in range(20):
        add_miner(world, f"miner {number}", rate=8000)
    world.run(40)
    late = [each for each in world.facts if each.seconds > 30]
    busy = sum(each.fact.seconds for each in late if isinstance(each.fact, facts.Worked))
    assert busy > 0.9 * 20 * 10
    assert world.core("pool").statistics(40).results_unchecked < 10


@pytest.mark.parametrize("gain", [1, 6])
def test_checks_take_the_same_time_if_a_miner_has_generated_code(gain: int) -> None:
    world = world_with(submit(10**9, puzzle=SLOWER), checks=False)
    shares = []

    class Counting(TamperingCore):
        def edit(self, send):
            if isinstance(result := send.message, Result):
                lease = world.core("pool").leases[result.lease]
                shares.extend(() if lease.stands_for else result.nonces)
            return [send]

    miner = Counting(Miner(Hello("miner"), world.new_rng()))
    world.add("miner", lambda: miner, hash_rate=1000 * gain, dials="pool")
    world.run(100)
    assert sum(each.seconds for each in told(world, facts.Worked)) > 90
    assert 4 < len(shares) * SLOWER.function.seconds < 9
    assert not told(world, facts.Cheated) + told(world, facts.LeaseLost)


@pytest.mark.parametrize("gain", [1, 6])
@pytest.mark.parametrize("kind", ["sleeps", "skips", "invents", "replays"])
def test_two_liars_of_one_kind_are_caught(kind: str, gain: int) -> None:
    world = world_with(submit(10**9, puzzle=SLOWER), checks=False)
    for name in "ab":
        add_miner(world, name, cheat=kind, rate=1000 * gain)
    assert world.run_until(lambda: len(told(world, facts.Cheated)) >= 2, 120)


@pytest.mark.parametrize("levels", [["pool", "relay"], ["pool", "upper", "relay"]])
def test_a_relay_declines_a_job_until_a_miner_comes_that_has_its_function(levels) -> None:
    world = world_with(submit(99, puzzle=SLOWER))
    for above, name in pairwise(levels):
        relay = partial(Relay, PoolSettings(), Hello("miner", name=name), world.new_rng())
        world.add(name, relay, listens=True, dials=above, hash_rate=1000)
    add_miner(
        world, "small", dials="relay", limits=structs.replace(THOROUGH.hash_limits, mebibytes_max=1)
    )
    world.run(3)
    assert "--hash-memory" in world.core("job").status.why
    add_miner(world, "large", dials="relay")
    assert world.run_until(lambda: world.core("job").answer is not None, 20)


@pytest.mark.slow
@pytest.mark.parametrize("users", [[], ["anna", "ben"]], ids=["a chain", "endless jobs"])
def test_the_only_miner_for_a_job_does_not_audit_others_for_ever(users):
    world = World(1, ranks=HashesScenario.ranks, checks=False)
    settings = PoolSettings(audit_fraction=1.0)
    world.add("pool", lambda: Pool(settings, world.new_rng()), listens=True, hash_rate=500)
    add_miner(world, "only", rate=200)
    add_miner(world, "fast", rate=200, can_search=lambda puzzle, *_: not puzzle.function.is_slow)

    def add_client(user, job):
        client = Client(Hello("client", person=user), job, world.new_rng())
        world.add(job.job, lambda: client, dials="pool")

    for user in users:
        add_client(user, submit(10**9, job=user))
    if not users:
        world.add("node", lambda: ChainNode("anna", math.inf, world.new_rng()), dials="pool")
    world.run(20)
    add_client("anna", submit(40, puzzle=SLOWER))
    assert world.run_until(lambda: world.core("job").answer is not None, 90)


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, 3, 4, 7])
def test_the_scenario_ends_well(seed: int) -> None:
    assert HashesScenario(seed).run().seconds < 400


@pytest.mark.full
def test_the_first_hash_of_a_slow_job_counts_as_its_advance() -> None:
    """Five slow jobs share one relay here, and the first lease of one has a single nonce."""
    report = play_seed(HashesScenario, 760831683)
    assert not report.error
    assert "endless jobs" in report.features
