"""A pool without faults: more miners must find a proof sooner, and users get equal parts.

The *ideal* time of a job is the hashes up to its answer, divided by the rate of all miners. The
*efficiency* is the ideal time divided by the true one.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.messages import Hello, PuzzleForm, Submit, target_bytes
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.relay import SHARDS_A_LEASE, Relay
from nonsuch.networks.pool.scenarios.chain_node import ChainNode
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Core
from nonsuch.scenarios.base import Broken
from nonsuch.sim.access import AccessLink
from nonsuch.sim.world import World
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import Target

PAUSE_SECONDS = 1.0
"""Time before each job, in which miners connect, or hear that the last job has ended."""

JOB_SECONDS_MAX = 86_400.0
"""A job without an answer after this time will never get one."""

WORK_SECONDS = 1.0
WORK_HASHES_MIN = 100
"""The expected work of a checked job for each miner: this time, and at least this many hashes."""

IDEAL_FACTOR = 1.3
SLACK_PART = 0.75
"""A job may take this many times its ideal time, plus this part of its expected time. Even a lucky
job waits for one shard."""

COMPARED_JOBS = 8, 32
"""The larger sample decides if the first seems slow. The pool chooses miners by a job's expected
work, so one unlucky proof can dominate a few jobs."""

FURTHER_FACTOR = 1.3
"""With a further miner, these jobs together may take this many times as long, plus one round trip:
the pool must first measure its line."""

PARTS_SECONDS = 60.0
PART_ERROR_MAX = 0.06
"""How long the parts of users are measured, and how far each may be from the promised one."""


class TimedPool:
    """Adds a pool to the world, and one miner for each of the `rates`, divided among `relays`."""

    def __init__(
        self,
        world: World,
        settings: PoolSettings,
        rates: Sequence[float],
        relays: int = 0,
        create_pool: Callable[[PoolSettings, random.Random], Core] = Pool,
    ) -> None:
        self.world, self._rates = world, rates
        self._add_node("pool", partial(create_pool, settings), rates[0], None)
        names = [f"relay-{number}" for number in range(relays)]
        for name in names:
            relay = partial(Relay, settings, Hello("miner", name=name))
            self._add_node(name, relay, rates[0], "pool")
        for number, rate in enumerate(rates):
            name, above = f"miner-{number}", names[number % relays] if relays else "pool"
            self._add_node(name, partial(Miner, Hello("miner", name=name, rate=rate)), rate, above)

    def _add_node(
        self, name: str, create: Callable[[random.Random], Core], rate: float, above: str | None
    ) -> None:
        world = self.world
        world.add(name, lambda: create(world.new_rng()), hash_rate=rate, listens=True, dials=above)

    def time_job(self, job: Submit) -> tuple[float, float]:
        """Run a job, and return its ideal and its true time. Raises `Broken` without an answer."""
        world, name = self.world, f"client-{job.job}"
        world.run(world.seconds + PAUSE_SECONDS)
        self._add_node(name, partial(Client, Hello("client"), job), self._rates[0], "pool")
        client = world.core_of(name, Client)
        world.run_until(lambda: client.has_ended, JOB_SECONDS_MAX)
        if (answer := client.answer) is None:
            raise Broken(f"a pool without faults gives no answer to {job}")
        ends_early = job.target is not None and len(answer.nonces) == job.count
        hashes = (answer.nonces[-1] if ends_early else job.last) + 1 - job.first
        return hashes / self._rate_for(job.puzzle.puzzle()), answer.seconds

    def _rate_for(self, puzzle: Puzzle) -> float:
        return sum(self._rates) / self.world.ranks.slowness(puzzle)

    def efficiency(self, jobs: Iterable[Submit]) -> float:
        """Run these jobs one after the other, and return the efficiency of all together."""
        ideal, seconds = zip(*map(self.time_job, jobs), strict=True)
        return math.fsum(ideal) / math.fsum(seconds)

    def check_times(self, puzzle: Puzzle) -> None:
        """Ask for a lowest hash, a proof, and three proofs. Raises `Broken` if a job is slow."""
        rate, form = self._rate_for(puzzle), PuzzleForm.of(puzzle)
        work = max(int(rate * WORK_SECONDS), WORK_HASHES_MIN * len(self._rates))
        one, three = (target_bytes(Target.from_work(work // count)) for count in (1, 3))
        for job in (
            Submit("lowest", form, 0, 2 * work),
            Submit("proof", form, self.world.rng.randrange(work), 2**60, one),
            Submit("proofs", form, 0, 2**60, three, 3),
        ):
            ideal, seconds = self.time_job(job)
            expected = ideal if job.target is None else work / rate
            if seconds > (bound := IDEAL_FACTOR * ideal + SLACK_PART * expected):
                raise Broken(
                    f"without faults, {len(self._rates)} miners need {seconds:.2f} s for the job"
                    f' "{job.job}"; the ideal time is {ideal:.2f} s, and the bound {bound:.2f} s'
                )


def short_jobs_seconds(seed: int, miners: list[tuple[float, float]], work: int, jobs: int) -> float:
    """The time for proofs and ranges of `work` hashes. Each miner has a rate and a delay."""
    world, (rates, delays) = World(seed, checks=False), zip(*miners, strict=True)
    pool = TimedPool(world, PoolSettings(), rates)
    for number, delay in enumerate(delays):
        world.set_access(f"miner-{number}", AccessLink(delay_seconds=delay))
    pool.time_job(Submit("first", PuzzleForm.of(Puzzle("first")), 0, int(2 * sum(rates))))
    seconds, target = 0.0, target_bytes(Target.from_work(work))
    for number in range(jobs):
        job = partial(Submit, str(number), PuzzleForm.of(Puzzle(f"{seed} {number} ")), 0)
        seconds += pool.time_job(job(2**60, target) if number % 4 else job(work))[1]
    return seconds


def check_further_miner(seed: int) -> None:
    """Draw miners, and one more. Raises `Broken` if that one makes short jobs much slower."""
    rng = random.Random(seed)
    miners = [(rng.uniform(200, 600), rng.choice([0, 0, 0.03])) for _ in range(rng.randint(1, 4))]
    work = int(sum(rate for rate, _ in miners) * 2 ** rng.uniform(-4, 0))
    further = rate, delay = 2 ** rng.uniform(6, 11), rng.choice([0.05, 0.5]) * rng.random()
    before = after = 0.0
    for jobs in COMPARED_JOBS:
        before = short_jobs_seconds(seed, miners, work, jobs)
        after = short_jobs_seconds(seed, [*miners, further], work, jobs)
        if after <= FURTHER_FACTOR * before + 2 * delay:
            return
    raise Broken(
        f"jobs of {before:.2f} s take {after:.2f} s with a further miner, which has"
        f" {rate:.0f} H/s and is {delay:.3f} s away"
    )


def check_parts(seed: int, relays: int) -> None:
    """Draw users with endless jobs, and a node. Raises `Broken` if one does not get its part."""
    rng, world = random.Random(seed), World(seed, checks=False)
    rates = [rng.uniform(100, 400) for _ in range(rng.randint(2, 4))]
    TimedPool(world, PoolSettings(audit_fraction=0.0), rates, relays)
    users, owner = ["anna", "ben"][: rng.randint(1, 2)], rng.choice(["anna", "cleo"])
    for number, user in enumerate(users + users[:1] * rng.choice([0, 5])):
        job = Submit(name := f"job-{number}", PuzzleForm.of(Puzzle(name)), 0, 2**60)
        world.add(name, partial(Client, Hello("client", person=user), job, rng), dials="pool")
    world.add("node", partial(ChainNode, owner, rng.choice([1.0, math.inf]), rng), dials="pool")
    world.run(seconds := PARTS_SECONDS * (SHARDS_A_LEASE if relays else 1))
    jobs = world.core_of("pool", Pool).jobs.values()
    for user in users:
        hashes = sum(job.tried for job in jobs if job.user == user and not job.is_transient)
        # The node's jobs have ended, so it has its part if the others have no more than theirs.
        promised = 1 / len({*users, owner}) / (2 if user == owner else 1)
        if abs((part := hashes / sum(rates) / seconds) - promised) > PART_ERROR_MAX:
            raise Broken(f"beside a node of {owner}, {user} gets {part:.0%}, not {promised:.0%}")
