"""The pool's scenario: seeds that end well, the same everywhere, and mistakes it would find."""

from __future__ import annotations

import math
import random
import re
from collections import deque
from collections.abc import Callable
from functools import partial

import pytest

from nonsuch.core import BaseCore
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.liteminer import (
    LiteMinerClientWire,
    LiteMinerMinerWire,
    LiteMinerPoolWire,
)
from nonsuch.networks.pool.messages import Hello, PuzzleForm, Submit
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.records import JobOpened, OpenJob
from nonsuch.networks.pool.scenarios import pool as scenario
from nonsuch.networks.pool.scenarios.cheats import CHEATS, PoolCheat
from nonsuch.networks.pool.scenarios.hash_functions import HashesScenario
from nonsuch.networks.pool.scenarios.pool import Broken, PoolScenario
from nonsuch.networks.pool.scenarios.relay import RelayScenario
from nonsuch.networks.pool.search_client import SearchClient
from nonsuch.networks.pool.server import (
    audit_policy,
    client_jobs,
    fair_share,
    result_validation,
    trial,
)
from nonsuch.networks.pool.server.audit_queue import AuditQueue
from nonsuch.networks.pool.server.fair_share import Flow
from nonsuch.networks.pool.server.job_lifecycle import JobLifecycle
from nonsuch.networks.pool.server.job_queue import JobQueue
from nonsuch.networks.pool.server.miner_record import MinerRecord
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import LOCAL, Capacity, Core, Effect, Event, Received, Search
from nonsuch.scenarios.every_step import PAIRS
from nonsuch.sim.network import HOSTILE, LAN, PERFECT, Conditions
from nonsuch.sim.world import Ranks, World
from nonsuch.work.presets import liteminer, plain
from tests.scenarios.histories import hashes_elsewhere
from tests.scenarios.seeds import assert_seeds_pass, first_error, first_step_error, report

SEEDS = 30

RANKS = Ranks()
"""The worlds share what they hash."""

EXACT = "each answer equals that of a plain search"


def test_every_seed_ends_well() -> None:
    reports = assert_seeds_pass(PoolScenario, range(SEEDS))
    assert all(each.seconds < 400 for each in reports)
    assert {each.links for each in reports} == {"perfect", "lan", "hostile", "torture"}
    assert {kind for each in reports for kind in each.cheats} == set(CHEATS)
    assert sum(EXACT in each.held for each in reports) >= 0.9 * SEEDS
    assert any(each.cheats and "pauses" in each.features for each in reports)


@pytest.mark.parametrize("case", PoolScenario.cases)
def test_no_fault_at_any_step_changes_the_answer(case):
    assert not first_step_error(PoolScenario, case)


@pytest.mark.full
@pytest.mark.parametrize("case", PoolScenario.cases)
def test_nor_does_a_pair_of_faults(case):
    assert not first_step_error(PoolScenario, case, PAIRS)


def test_in_the_seed_of_the_manual_the_pool_continues_a_job_from_its_journal():
    story = "\n".join(incident.text for incident in report(PoolScenario, 9).incidents)
    assert "pool crashes during a write" in story
    crash = r"pool crashes .*while it has a job at \d+%.*\n"
    assert re.search(crash + r"the pool's journal has job-client-0, and [1-9]", story)


@pytest.mark.quick
def test_a_seed_is_one_history() -> None:
    assert PoolScenario(7).run() == PoolScenario(7).run()


def test_a_seed_is_the_same_history_in_another_process() -> None:
    seeds = range(40, 44)
    here = [PoolScenario(seed).run().trace_hash for seed in seeds]
    assert hashes_elsewhere(PoolScenario, seeds) == here
    assert len(set(here)) == len(seeds)


# One liar among honest miners, in a world of its own.


def _miner(world: World, name: str) -> Callable[[], Core]:
    return lambda: Miner(Hello("miner", name=name, rate=1000.0), world.new_rng())


@pytest.mark.parametrize("conditions", [PERFECT, LAN, HOSTILE], ids=["perfect", "lan", "hostile"])
@pytest.mark.parametrize("kind", CHEATS)
def test_a_cheat_is_caught_and_the_answer_is_exact(kind: str, conditions: Conditions) -> None:
    puzzle = plain(b"a world of its own ")
    ranks = [puzzle.rank(puzzle.digest(nonce)) for nonce in range(20_001)]
    exact = min(range(20_001), key=ranks.__getitem__)
    for seed in range(2):
        world = World(seed, conditions, ranks=RANKS)
        client = _people(world, kind, Submit("job", PuzzleForm.of(puzzle), 0, 20_000))
        assert world.run_until(partial(_is_answered, client), 300)
        assert client.answer is not None
        assert client.answer.nonce == exact
        accused = {told.fact.miner for told in world.facts if isinstance(told.fact, facts.Cheated)}
        assert accused == {kind}


def _people(world: World, kind: str, submit: Submit) -> Client:
    """A pool that scans everything again, two honest miners, a liar and a client."""
    settings = PoolSettings(audit_fraction=1.0)
    world.add("pool", lambda: Pool(settings, world.new_rng()), listens=True, hash_rate=500)
    for name in ("honest-1", "honest-2"):
        world.add(name, _miner(world, name), hash_rate=1000, dials="pool")

    def cheat() -> Core:
        return PoolCheat(_miner(world, kind)(), kind, world.new_rng())

    world.add(kind, cheat, hash_rate=1000, dials="pool")
    client = Client(Hello("client"), submit, world.new_rng(), patient=True)
    world.add("client", lambda: client, dials="pool")
    return client


@pytest.mark.parametrize("conditions", [PERFECT, LAN, HOSTILE], ids=["perfect", "lan", "hostile"])
@pytest.mark.parametrize("victim", ["pool", "honest-1"])
@pytest.mark.parametrize("misfortune", ["crash", "freeze", "silence"])
def test_programs_of_the_older_wire_have_the_answer_though_one_of_them_guesses(
    victim: str, misfortune: str, conditions: Conditions
) -> None:
    puzzle = liteminer(b"a world of theirs")
    ranks = [puzzle.rank(puzzle.digest(nonce)) for nonce in range(20_001)]
    exact = min(range(20_001), key=ranks.__getitem__)
    world = World(0, conditions, ranks=RANKS)
    settings = PoolSettings(blind_audit_fraction=1.0, shard_nonces=1000)
    world.add("pool", partial(Pool, settings, world.new_rng()), listens=True, hash_rate=500)
    add = partial(world.add, dials="pool", hash_rate=1000)
    miners = (LiteMinerMinerWire, partial(_session, world))
    for name in ("honest-1", "honest-2"):
        add(name, _miner(world, name), wires=miners)
    add(
        "liar",
        partial(PoolCheat, _miner(world, "liar")(), "guesses", world.new_rng()),
        wires=miners,
    )
    submit = Submit("job", PuzzleForm.of(puzzle), 0, 20_000)
    client = Client(Hello("client"), submit, world.new_rng(), patient=True)
    add("client", partial(_same, client), wires=(LiteMinerClientWire, miners[1]))
    world.run(3.0)
    if misfortune == "freeze":
        world.freeze(victim)
        world.at(9.0, partial(world.thaw, victim))
    else:
        world.crash(victim, silent=misfortune == "silence")
        world.at(9.0, partial(world.restart, victim))
    assert world.run_until(partial(_is_answered, client), 300)
    assert client.answer is not None
    assert client.answer.nonce == exact
    told = [each.fact for each in world.facts]
    assert {each.address for each in told if isinstance(each, facts.Cheated)} == {"liar"}
    joined = {each.wire for each in told if isinstance(each, facts.MinerJoined)}
    assert joined == {"liteminer"}


def _session(world: World) -> LiteMinerPoolWire:
    return LiteMinerPoolWire(f"{world.rng.getrandbits(64):x}")


@pytest.mark.parametrize("conditions", [PERFECT, LAN], ids=["perfect", "lan"])
def test_a_frozen_worker_does_not_prevent_the_answer(conditions: Conditions) -> None:
    for seed in range(2):
        world = World(seed, conditions, ranks=RANKS)
        submit = Submit("job", PuzzleForm.of(plain(b"one of many ")), 0, 20_000)
        settings = PoolSettings(audit_fraction=0.0)
        world.add("pool", partial(Pool, settings, world.new_rng()), listens=True)
        world.add("cluster", _miner(world, "cluster"), dials="pool")
        world.set_workers("cluster", [250.0] * 4)
        client = Client(Hello("client"), submit, world.new_rng(), patient=True)
        world.at(1.0, partial(world.add, "client", partial(_same, client), dials="pool"))
        world.at(8.0, partial(world.set_workers, "cluster", [0.0, 250.0, 250.0, 250.0]))
        assert world.run_until(partial(_is_answered, client), 120)
        given_up = [told.fact for told in world.facts if isinstance(told.fact, facts.SearchGivenUp)]
        lost = [told.fact for told in world.facts if isinstance(told.fact, facts.LeaseLost)]
        assert len(given_up) == 1, "it has nothing else that it could stand still with"
        # One time in sixty the pool's patience is over in the very second in which the miner's is.
        assert [each.start for each in lost] == [given_up[0].start]
        assert lost[0].cause in ("missed", "overdue")


class Hoarder:
    """It says that it is fast and has many slots, beats, and comes to no end."""

    def __init__(self, rng: random.Random) -> None:
        self._honest = Miner(Hello("miner", name="hoarder", rate=1e15), rng)
        self._honest.handle(Received(LOCAL, Capacity(64)), 0.0)

    def handle(self, event: Event, now: float) -> list[Effect]:
        """What the honest one would do, but for the work."""
        effects = self._honest.handle(event, now)
        return [effect for effect in effects if not isinstance(effect, Search)]

    def deadline(self) -> float | None:
        return self._honest.deadline()

    def check_invariants(self) -> None:
        self._honest.check_invariants()


@pytest.mark.parametrize("conditions", [PERFECT, LAN], ids=["perfect", "lan"])
def test_hoarders_hold_a_job_up_only_for_a_while(conditions: Conditions) -> None:
    for seed in range(2):
        world = World(seed, conditions, ranks=RANKS)
        submit = Submit("job", PuzzleForm.of(plain(b"mine, all mine ")), 0, 20_000)
        world.add(
            "pool", partial(Pool, PoolSettings(), world.new_rng()), listens=True, hash_rate=500
        )
        for number in range(2):
            world.add(f"hoarder-{number}", partial(Hoarder, world.new_rng()), dials="pool")
            world.add(f"honest-{number}", _miner(world, "honest"), hash_rate=500, dials="pool")
        client = Client(Hello("client"), submit, world.new_rng(), patient=True)
        world.at(1.0, partial(world.add, "client", partial(_same, client), dials="pool"))
        # Twenty seconds' work; twenty-three until hoarders are found out, and thrice for an audit.
        assert world.run_until(partial(_is_answered, client), 20 + 4 * 23 + 8)


def _same(client: Client) -> Core:
    return client


def _is_answered(client: Client) -> bool:
    return client.answer is not None


# The scenario has teeth.


class Forgetful(Pool):
    """A miner that leaves takes its shards with it."""

    def remove_miner(self, miner: MinerRecord, cause: str) -> None:
        for lease in list(miner.leases.values()):
            if not lease.is_audit:
                self.close_lease(lease)
                lease.job.book.open.pop(lease.number).leases.remove(lease.number)
        super().remove_miner(miner, cause)


class ForgetfulAndBlind(Forgetful):
    """The same without its own checks: then its job only stands still."""

    def check_invariants(self) -> None:
        pass


def _first_failure(
    monkeypatch: pytest.MonkeyPatch, mistaken: type[Pool], first: int = 0
) -> Exception:
    monkeypatch.setattr(scenario, "Pool", mistaken)
    for seed in range(first, first + 500):
        try:
            PoolScenario(seed).run()
        except (AssertionError, Broken) as error:
            return error
    pytest.fail("no seed among five hundred noticed")


def test_a_pool_that_forgets_a_shard_is_found_by_its_check(monkeypatch: pytest.MonkeyPatch) -> None:
    assert isinstance(_first_failure(monkeypatch, Forgetful), AssertionError)


def test_a_pool_that_forgets_a_shard_is_found_by_the_bound_on_progress(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    error = _first_failure(monkeypatch, ForgetfulAndBlind)
    assert isinstance(error, Broken)
    assert str(error).startswith("no progress from")


def test_a_pool_that_forgets_its_jobs_is_found_before_a_client_repeats_them(monkeypatch):
    monkeypatch.setattr(client_jobs.ClientJobs, "_restore_job", lambda *_: None)
    assert "after a restart: Ended" in first_error(PoolScenario)
    assert "after a restart: Ended" in first_step_error(PoolScenario, "lowest")


def test_a_pool_that_replies_before_its_disk_is_found(monkeypatch):
    monkeypatch.setattr(Pool, "send", lambda *words, **_: BaseCore.send(*words, at_once=True))
    assert "after a restart: Ended" in first_step_error(PoolScenario, "lowest")


@pytest.mark.parametrize(
    ("field", "empty", "case", "finding"),
    [
        ("nonces", dict, "lowest", "got (129,), but the answer is (0,)"),
        ("scheduled", lambda: None, "pause", "is paused, priority 0; after a restart"),
    ],
)
def test_a_restart_that_forgets_a_part_of_a_job_is_found(monkeypatch, field, empty, case, finding):
    forgets = property(lambda _: empty(), lambda *_: None)
    monkeypatch.setattr(OpenJob, field, forgets, raising=False)
    assert finding in first_step_error(PoolScenario, case)


def test_a_pool_whose_oldest_job_always_goes_first_is_found(monkeypatch):
    def oldest(job_queue, miner):
        return next(filter(miner.can_search, job_queue.queue), None)

    monkeypatch.setattr(JobQueue, "next_job", oldest)
    monkeypatch.setattr(JobQueue, "note_if_short", lambda *_: None)
    assert str(_first_failure(monkeypatch, Pool)).startswith(("no progress", "11 nonces take"))


def test_a_pool_that_shares_its_miners_between_jobs_and_not_users_is_found(monkeypatch):
    monkeypatch.setattr(scenario, "SHARED_PART", 1.0)
    monkeypatch.setattr(scenario, "CROWDED_PART", 1.0)
    monkeypatch.setattr(scenario, "GREEDY_JOBS", (3,))
    PoolScenario(17).run()
    monkeypatch.setattr(JobOpened, "user", "everybody")
    with pytest.raises(Broken, match="jobs of one user, another gets only"):
        PoolScenario(17).run()


def test_a_pool_in_which_only_the_oldest_jobs_take_turns_is_found(monkeypatch):
    def without_the_longest_waiting(flow, miner, seats=Flow._seats):
        return {seat: job for seat, job in seats(flow, miner).items() if seat >= 0}

    monkeypatch.setattr(fair_share, "ENDLESS_CLASS", math.inf)
    monkeypatch.setattr(Flow, "_seats", without_the_longest_waiting)
    assert "client-endless" in str(_first_failure(monkeypatch, Pool))


def test_a_pool_that_keeps_ended_jobs_is_found(monkeypatch):
    def keeps(pool, job, forget=JobLifecycle._forget_job):
        pool.kept = getattr(pool, "kept", ()), job
        forget(pool, job)

    monkeypatch.setattr(JobLifecycle, "_forget_job", keeps)
    assert "still refers to jobs that have ended" in str(_first_failure(monkeypatch, Pool))


def test_a_pool_that_never_answers_a_node_is_found(monkeypatch):
    monkeypatch.setattr(SearchClient, "_on_answer", lambda *_: None)
    monkeypatch.setattr(scenario, "CROWDED_PART", 0.0)
    assert "no advance in 600 s: {('node', 0)}" in str(_first_failure(monkeypatch, Pool, 19))


@pytest.mark.quick
def test_a_pool_whose_shards_ignore_the_target_is_found(monkeypatch):
    monkeypatch.setattr(scenario, "TIMED_PART", 1.0)
    PoolScenario(0).run()
    monkeypatch.setattr(JobQueue, "nonces_to_divide", lambda queue, job, _: queue.nonces_left(job))
    with pytest.raises(Broken, match=r'without faults, \d+ miners need .* for the job "proof'):
        PoolScenario(0).run()


def test_a_pool_without_a_trial_is_found_by_an_answer(monkeypatch):
    monkeypatch.setattr(trial, "STAGES", ())
    monkeypatch.setattr(scenario, "CHEATS", ("skips", "withholds"))
    monkeypatch.setattr(scenario, "TRUSTING_PART", 1.0)
    assert re.search(
        ", but the answer is |reports the proofs", first_error(PoolScenario, range(300))
    )


def test_a_pool_without_a_trial_for_slow_functions_is_found_by_an_answer(monkeypatch):
    def only_fast(queue, miner, job, trial_due=AuditQueue.trial_due):
        return 0 if job.is_slow else trial_due(queue, miner, job)

    monkeypatch.setattr(scenario, "CHEATS", ("skips", "withholds"))
    monkeypatch.setattr(scenario, "TRUSTING_PART", 1.0)
    seeds = 40, 88, 110, 133, 137  # About one seed in twenty notices it.
    assert not first_error(HashesScenario, seeds)
    monkeypatch.setattr(AuditQueue, "trial_due", only_fast)
    assert ", but the answer is " in first_error(HashesScenario, seeds)


@pytest.mark.parametrize(
    ("kind", "seed"),
    [
        (HashesScenario, 928),
        (HashesScenario, 1070),
        (HashesScenario, 1169),
        (HashesScenario, 552193269),
        (RelayScenario, 453),
        (RelayScenario, 749253551),
    ],
)
@pytest.mark.parametrize("has_trial", [True, False])
@pytest.mark.full
def test_slow_auditors_stall_no_job(monkeypatch, kind, seed, has_trial):
    """Without the trial, these seeds keep the stories in which they have found stalls."""
    monkeypatch.setattr(trial, "STAGES", trial.STAGES * has_trial)
    run = kind(seed)
    run.run()
    assert run._settings.audit_fraction == 1


def test_a_pool_without_audits_is_found_by_an_answer(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(trial, "STAGES", ())
    monkeypatch.setattr(scenario, "CHEATS", ("sleeps", "invents", "guesses"))
    monkeypatch.setattr(PoolScenario, "_check_audits", lambda *_: None)
    assert not first_error(PoolScenario, [35])  # Few seeds notice it.
    monkeypatch.setattr(audit_policy.AuditPolicy, "_decide_on_audit", lambda *_: False)
    monkeypatch.setattr(result_validation, "shares_least", lambda _: 0)
    assert ", but the answer is " in first_error(PoolScenario, [35])


def test_a_pool_that_skips_audits_while_its_queue_is_full_is_found(monkeypatch):
    def skips(policy, *details, choose=audit_policy.AuditPolicy._audit_range, **more):
        pool = policy._pool
        is_full = len(pool.audit_queue.waiting) >= pool.settings.audits_max
        return None if is_full else choose(policy, *details, **more)

    monkeypatch.setattr(audit_policy.AuditPolicy, "_audit_range", skips)
    monkeypatch.setattr(AuditQueue, "holds_back", lambda *_, **__: False)
    assert "without an audit" in str(_first_failure(monkeypatch, Pool))


def test_a_pool_that_keeps_the_unaudited_shards_of_a_cheat_is_found(monkeypatch):
    def keeps(policy, miner, void=audit_policy.AuditPolicy._void_unaudited_shards):
        standing = miner.standing
        standing.unaudited = deque(entry for entry in standing.unaudited if entry.waits)
        return void(policy, miner)

    monkeypatch.setattr(scenario, "TRUSTING_PART", 1.0)
    monkeypatch.setattr(audit_policy.AuditPolicy, "_void_unaudited_shards", keeps)
    assert "only a caught cheat has searched" in str(_first_failure(monkeypatch, Pool))


def test_a_pool_whose_miners_audit_themselves_after_a_reconnection_is_found(monkeypatch):
    def forgets(queue, miner, audit, can_audit=AuditQueue.can_audit):
        with monkeypatch.context() as patch:
            patch.setattr(queue._miners, "lives", {})
            return can_audit(queue, miner, audit)

    monkeypatch.setattr(AuditQueue, "can_audit", forgets)
    assert "has audited its own shard" in str(_first_failure(monkeypatch, Pool))


def test_a_pool_that_audits_no_job_of_a_node_is_found(monkeypatch):
    def skips(policy, miner, job, entry, choose=audit_policy.AuditPolicy._audit_range, **more):
        return None if job.is_transient else choose(policy, miner, job, entry, **more)

    monkeypatch.setattr(trial, "STAGES", ())
    monkeypatch.setattr(scenario, "NODE_SEEDS", 1)
    monkeypatch.setattr(audit_policy.AuditPolicy, "_audit_range", skips)
    assert "('audits', 0)" in str(_first_failure(monkeypatch, Pool))


def test_a_pool_in_which_a_node_has_no_part_of_its_own_is_found(monkeypatch):
    def as_one_of_its_jobs(job, *details, make=client_jobs.ClientJob.make_transient):
        make(job, *details)
        job.user = "anna"

    monkeypatch.setattr(scenario, "NODE_SEEDS", 1)
    monkeypatch.setattr(client_jobs.ClientJob, "make_transient", as_one_of_its_jobs)
    assert "beside a node of cleo" in str(_first_failure(monkeypatch, Pool))
