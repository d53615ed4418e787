"""A pool, its miners and its clients, with random faults for a minute.

A seed draws the network, the machines, the jobs and the faults: crashes with and without loss of
the disk, frozen processes, cut links, slow processors and lying miners. Some miners search on many
workers, which may join, leave or freeze. Some miners, and a client, use LiteMiner's wire. Some
pools have tiny limits. Then all faults end, some workers a little later, and these must hold:

* every client has the answer that a plain search gives;
* no honest miner was accused;
* if the settings ask for that, every shard was audited;
* every core's own `check_invariants` held after every event;
* nothing in the pool refers to a job that has ended.

If there are liars and only some shards are audited, the answer must be valid, but need not be the
best: random audits cannot guarantee more.

Some runs have a node with `--pool` from the start. Some then get endless jobs of the node's user,
of which not all miners can search all, and a job of a few nonces. Each endless job must advance,
and the node must find blocks. No job may stand still for `STILL_SECONDS`. Finally that user may add
up to 200 jobs, and another user's job must still get `FAIR_PART` of the work.

Some runs end with a new pool without faults, whose jobs have a bound on their time (`timing.py`).
"""

from __future__ import annotations

import functools
import gc
import math
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from itertools import islice
from typing import NamedTuple
from weakref import WeakKeyDictionary, WeakSet

from msgspec.structs import replace

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.liteminer import (
    LiteMinerClientWire,
    LiteMinerMinerWire,
    LiteMinerPoolWire,
)
from nonsuch.networks.pool.messages import Hello, PuzzleForm, Submit, target_bytes
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.plan import PLAN
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.relay import SHARDS_A_LEASE
from nonsuch.networks.pool.scenarios.chain_node import ChainNode
from nonsuch.networks.pool.scenarios.cheats import CHEATS, PoolCheat
from nonsuch.networks.pool.scenarios.timing import TimedPool, check_further_miner
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Core, Wire
from nonsuch.scenarios.base import STREAMS, BaseStory, Broken, Scenario, random_clock
from nonsuch.sim.network import TORTURE, Conditions, Wires
from nonsuch.sim.world import Ranks, Told, World
from nonsuch.work.presets import liteminer, plain
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.ranges import RangeSet
from nonsuch.work.shares import SHARES_EXPECTED
from nonsuch.work.target import Target

MENDED_SECONDS = 600.0
"""After the faults, longest time until all jobs are answered. A job takes some ten seconds of
honest work, and four times as long if the pool and its relays search everything twice because of
liars."""

STILL_SECONDS = 120.0
"""Longest time in which a job makes no progress. Behind a relay a turn takes 20 seconds, and a job
may wait for the two leases that the relay holds, and for the turns of three other jobs."""

QUICK_SECONDS = 3.0
"""Longest wait for the job of a few nonces, on a good network without liars."""

CROWDED_PART = 0.25
CROWDED_SECONDS = 8.0
"""Share of runs that get endless jobs, and how long these run before the job of a few nonces."""

ENDLESS_JOBS = 5
"""More than have seats (`fair_share.JOBS_IN_TURN`). One more is for LiteMiner's miners too."""

NODE = "node"
NODE_SEEDS = 10
"""The last of this many seeds in a row has a node with `--pool`. Half of these renew searches."""

FAIR_PART = 0.45
FAIR_SECONDS = 60.0
"""The least part that the second of two users gets, on a good network without liars, of the work
that all miners can do in this time. That work takes longer if they wait for audits. With relays it
is as many times more as their leases are longer."""

SHARED_PART = 0.25
GREEDY_JOBS = (3, 20, 200)
"""Share of the good runs with endless jobs in which the first user adds jobs, and how many. Such a
run is slow, so with relays the number is at most the second."""

TIMED_PART = 0.1
TIMED_MINERS = (4, 12)
TIMED_RATES = (500.0, 2000.0)
"""Share of runs that time jobs without faults, and the ranges for their miners and hash rates."""

TINY_SEEDS = 3
TINY_LIMITS = (1, 2, 8)
"""The last of this many seeds in a row draws the limits of waiting audits and open leases."""

GREEDY = "greedy"

QUICK_CLIENT = "client-quick"

CONDITIONS: Mapping[str, Conditions] = {**STREAMS, "torture": TORTURE}

PROOFS_MAX = 4
"""Proofs that a job with a target asks for. The seed chooses the number."""

MESSAGES = 8
"""Number of different messages. With few, many seeds can share computed hashes."""

CLUSTER_PART = 0.4
"""Share of miners that search on workers."""

WORKERS = (2, 3, 8, 16)
"""Numbers of workers to draw from."""

LITEMINER_PART = 0.3
"""Share of pools with LiteMiner programs, and share of these pools in which one of them lies."""

LITEMINER_CLIENT = "client-liteminer"

SHARD_NONCES = 500
"""Shard size for LiteMiner programs in some pools. Otherwise a miner without a known rate would get
a whole job."""

STUCK_PART = 0.3
STUCK_SECONDS = 60.0
"""How much later than all other faults a frozen worker may continue."""

MENDED_RATES = (2.0, 3.5)
"""Hash rates after the faults, as powers of ten: as different as before."""

WORKER_RATE = 200.0
"""Hash rate of a worker after the faults."""

CLIENT_RATE = 1000.0
"""Hash rate of a client, which hashes an answer of a slow function again."""

LAST_MAX = 20_000
"""The last nonce of the longest jobs: some ten seconds of honest work."""


_RANKS = Ranks()
"""All seeds search the same few puzzles, so they share the hashes."""


class PoolStory(BaseStory, frozen=True):
    """The result of a successful run."""

    clusters: tuple[str, ...]
    given_up: int


class _Case(NamedTuple):
    """A client's job and its correct answer."""

    client: str
    submit: Submit
    answer: tuple[int, ...]
    person: str = ""


@functools.cache
def _ranks_of_nonces(puzzle: Puzzle) -> list[int]:
    """Computed by plain hashing, without the code that is tested."""
    return [puzzle.rank(digest) for digest in puzzle.digests(range(LAST_MAX + 1))]


class PoolScenario(Scenario[PoolStory]):
    """One run of the scenario."""

    network = "pool"
    plan = PLAN
    conditions = CONDITIONS
    trouble_seconds = 40.0
    faults_max = 12
    ranks = _RANKS

    def __init__(self, seed: int) -> None:
        super().__init__(seed, self.ranks)
        rng = self.rng
        # Two cheats of one kind would lie alike, so neither could audit the other.
        self.cheats = tuple(rng.choices(CHEATS, k=rng.choice([0, 0, 1, 2])))
        self._liars = {f"{kind}-{index}": kind for index, kind in enumerate(self.cheats)}
        audit = rng.choice([0.02, 0.2, 1.0])
        # Two cheats that leave out the same share agree, and there may be no other auditor.
        self._thorough = audit == 1.0 and self.cheats != ("withholds", "withholds")
        self._jobs = [self._draw_job(f"client-{number}") for number in range(rng.randint(1, 3))]
        self._has_liteminer = rng.random() < LITEMINER_PART
        size = rng.choice([None, SHARD_NONCES]) if self._has_liteminer else None
        self._settings = PoolSettings(
            shard_nonces=size, audit_fraction=audit, blind_audit_fraction=audit, jobs_max=250
        )
        if (seed + 1) % TINY_SEEDS == 0:
            audits, leases = self.world.new_rng().choices(TINY_LIMITS, k=2)
            self._settings = replace(self._settings, audits_max=audits, leases_max=leases)
        if self._has_liteminer:
            self._jobs.append(self._draw_liteminer_job())
        self._above: dict[str, str] = {"pool": ""}
        self._clusters: dict[str, list[float]] = {}
        self._is_shared = False
        self._nodes = [NODE] * ((seed + 1) % NODE_SEEDS == 0)
        self._endless: list[str] = []
        self._progress: Counter[str] = Counter()
        self._seen_jobs = WeakKeyDictionary[Pool, WeakSet[Job]]()
        self._add_nodes()

    def play(self) -> PoolStory:
        """See `Scenario`."""
        self.note_incident(f"a pool starts, with {len(self._honest)} honest nodes below it")
        self.bound_waits(self._stalled_jobs, STILL_SECONDS)
        self.run_faults()
        self._end_all_faults()
        seconds = self.trouble_seconds + MENDED_SECONDS
        self.wait_until(lambda: not self.progress(), seconds, "clients have no answer")
        self.note_held("each client gets an answer")
        if self.rng.random() < CROWDED_PART:
            self._add_endless_jobs()
        self._check_advance()
        if self._endless and self._is_fast_and_honest and self.rng.random() < SHARED_PART:
            self._check_fair_share()
        self._check_outcome()
        if self.rng.random() < TIMED_PART:
            self._check_job_times()
        given_up = self.count_facts(facts.SearchGivenUp)
        return PoolStory(*self.story_fields(), tuple(self._clusters), given_up)

    def _add_endless_jobs(self) -> None:
        """Add endless jobs for all miners and for some, and later a job of a few nonces."""
        puzzles = [self._draw_puzzle()[0]] * ENDLESS_JOBS
        for number, puzzle in enumerate((*puzzles, liteminer(b"message 0"))):
            self._endless.append(name := f"client-endless-{number}")
            self._add_client(_Case(name, Submit(name, PuzzleForm.of(puzzle), 0, 2**60), (), GREEDY))
        self.world.run(self.world.seconds + CROWDED_SECONDS)
        puzzle = plain(b"message 0 ")
        answer = (min(range(11), key=_ranks_of_nonces(puzzle).__getitem__),)
        quick = _Case(QUICK_CLIENT, Submit("quick", PuzzleForm.of(puzzle), 0, 10), answer)
        self._jobs.append(quick)
        self._add_client(quick)
        seconds = QUICK_SECONDS if self._is_fast_and_honest else STILL_SECONDS
        self.wait_until(lambda: not self.progress(), seconds, f"11 nonces take over {seconds:g} s")
        self.note_held("a small job finishes beside endless ones")

    def _check_advance(self) -> None:
        """Each endless job reports further hashes to its client, and the node gets a block."""

        def steps() -> dict[str, int]:
            blocks = {name: self.world.core_of(name, ChainNode).blocks for name in self._nodes}
            return blocks | {name: max(1, self._progress[name]) for name in self._endless}

        before = steps()
        if not self.world.run_until(lambda: not steps().items() & before.items(), MENDED_SECONDS):
            raise Broken(f"no advance in {MENDED_SECONDS:g} s: {steps().items() & before.items()}")
        if before:
            self.note_held("each endless job advances, and each node with --pool gets a block")

    @property
    def _is_fast_and_honest(self) -> bool:
        return self._conditions_name in ("perfect", "lan") and not self.cheats

    def _check_fair_share(self) -> None:
        """Give the first user more jobs, and a second user one. All miners can search these."""
        world, form = self.world, PuzzleForm.of(liteminer(b"message 0"))
        for name in self._nodes:
            world.crash(name)  # Its jobs are too short-lived to be counted.
        world.run(max(world.seconds + 1.0, self.trouble_seconds + STUCK_SECONDS))
        self._is_shared = True
        has_relays = self._relay_count > 0
        for number in range(self.rng.choice(GREEDY_JOBS[:2] if has_relays else GREEDY_JOBS)):
            name = f"client-greedy-{number}"
            self._add_client(_Case(name, Submit(name, form, 0, 2**60), (), GREEDY), stays=False)
        self._add_client(_Case("client-modest", Submit("modest", form, 0, 2**60), ()), stays=False)
        world.run(world.seconds + 1.0)
        pool, hashes = world.core_of("pool", Pool), Counter[str]()
        work = pool.roster.rate_of("").rate * FAIR_SECONDS * (SHARDS_A_LEASE if has_relays else 1)
        before = {job: job.tried for job in pool.jobs.values()}
        while hashes.total() < work:  # `bound_waits` ends this loop if the jobs stand still.
            world.run(world.seconds + 1.0)
            hashes = Counter({job.id: job.tried - tried for job, tried in before.items()})
        if (part := hashes["modest"] / hashes.total()) < FAIR_PART:
            raise Broken(f"beside {len(hashes) - 1} jobs of one user, another gets only {part:.0%}")
        self.note_held("two users get fair parts of the hash rate")

    @property
    def _relay_count(self) -> int:
        return len({*self._above.values()} - {"", "pool"})

    def _check_job_times(self) -> None:
        rng, world = self.rng, World(self.seed, ranks=self.ranks, checks=False)
        rates = [rng.uniform(*TIMED_RATES) for _ in range(rng.randint(*TIMED_MINERS))]
        settings = PoolSettings(audit_fraction=0.0)  # A rare audit would need a much wider bound.
        TimedPool(world, settings, rates, self._relay_count).check_times(self._draw_puzzle()[0])
        check_further_miner(self.seed)
        self.note_held("without faults, jobs end in time, also with a distant miner")

    # Nodes.

    def _draw_job(self, client: str) -> _Case:
        rng = self.rng
        puzzle, ranks, last = self._draw_puzzle()
        first = rng.choice([0, 0, rng.randint(0, last)])
        work = (len(ranks) // 400, len(ranks) // 4)
        target = Target.from_work(rng.randint(*work)) if rng.random() < 0.3 else None
        nonces, count = range(first, last + 1), 1 if target is None else 1 + self.seed % PROOFS_MAX
        if target is None:
            answer: tuple[int, ...] = (min(nonces, key=ranks.__getitem__),)
        else:
            proofs = (nonce for nonce in nonces if target.admits(ranks[nonce]))
            answer = tuple(islice(proofs, count))
        data = None if target is None else target_bytes(target)
        submit = Submit(f"job-{client}", PuzzleForm.of(puzzle), first, last, data, count)
        return _Case(client, submit, answer)

    def _draw_puzzle(self) -> tuple[Puzzle, Sequence[int], int]:
        """A job's puzzle, the ranks of the longest job that it can have, and the last nonce."""
        puzzle = plain(b"message %d " % self.rng.randrange(MESSAGES))
        return puzzle, _ranks_of_nonces(puzzle), self._draw_last_nonce()

    def _draw_last_nonce(self) -> int:
        rng = self.rng
        return rng.choice([0, 1, 40, rng.randint(100, 3000), rng.randint(3000, LAST_MAX)])

    def _draw_liteminer_job(self) -> _Case:
        """A job that LiteMiner's wire can express: it begins at 0 and has no target."""
        puzzle = liteminer(b"message %d" % self.rng.randrange(MESSAGES))
        last, ranks = self._draw_last_nonce(), _ranks_of_nonces(puzzle)
        submit = Submit("job", PuzzleForm.of(puzzle), 0, last)
        return _Case(LITEMINER_CLIENT, submit, (min(range(last + 1), key=ranks.__getitem__),))

    def _add_nodes(self) -> None:
        world, rng = self.world, self.rng
        world.add("pool", self._create_pool, listens=True, hash_rate=500)
        self._honest: list[str] = []
        self._add_miners()
        if self._has_liteminer:
            self._add_liteminers()
        node = partial(ChainNode, GREEDY, math.inf if self.seed // NODE_SEEDS % 2 else 1.0)
        for name in self._nodes:
            self._add_node(name, lambda: node(world.new_rng()), CLIENT_RATE)
        for job in self._jobs:
            begins = rng.choice([0.0, rng.uniform(0, self.trouble_seconds / 2)])
            world.at(begins, partial(self._add_client, job))

    def _add_miners(self) -> None:
        rng = self.rng
        self._honest += self.member_names(rng.randint(2, 4))
        for name in self._honest:
            rate = 10 ** rng.uniform(2, 3.5)
            self._add_node(name, self._miner_factory(name, rate), rate)
            self._maybe_add_workers(name, rate)
        for name, kind in self._liars.items():
            self._add_node(name, self._cheat_factory(kind), 1000.0)
            self._maybe_add_workers(name, 1000.0)

    def _add_liteminers(self) -> None:
        rng, wires = self.rng, self._gob_wires(LiteMinerMinerWire)
        for number in range(rng.randint(1, 3)):
            name, rate = f"liteminer-{number}", 10 ** rng.uniform(2, 3.5)
            self._honest.append(name)
            self._add_node(name, self._miner_factory(name, rate), rate, wires=wires)
        if rng.random() < LITEMINER_PART:
            name, kind = "liteminer-liar", "guesses"
            self._liars[name] = kind
            self.cheats += (kind,)
            # This wire carries no evidence, so nothing shows what a lying auditor leaves out.
            self._thorough &= not {"skips", "withholds"}.intersection(self.cheats)
            self._add_node(name, self._cheat_factory(kind), 1000.0, wires=wires)

    def _gob_wires(self, dialler: Callable[[], Wire]) -> Wires:
        rng = self.world.rng
        return dialler, lambda: LiteMinerPoolWire(f"{rng.getrandbits(64):x}")

    def _add_node(
        self,
        name: str,
        factory: Callable[[], Core],
        rate: float,
        *,
        above: str = "pool",
        listens: bool = False,
        wires: Wires | None = None,
    ) -> None:
        self._above[name] = above
        clock = random_clock(self.world.rng)
        self.world.add(
            name, factory, hash_rate=rate, listens=listens, dials=above, wires=wires, **clock
        )

    def _maybe_add_workers(self, name: str, rate: float) -> None:
        rng = self.rng
        if rng.random() < CLUSTER_PART:
            count = rng.choice(WORKERS)
            self._clusters[name] = [rate / count * 2 ** rng.uniform(-1, 1) for _ in range(count)]
            self.world.set_workers(name, self._clusters[name])

    def _create_pool(self) -> Core:
        return Pool(self._settings, self.world.new_rng())

    def _miner_factory(self, name: str, rate: float) -> Callable[[], Core]:
        hint = self.rng.choice([0.0, rate, 10 * rate])
        return lambda: Miner(Hello("miner", name=name, rate=hint), self.world.new_rng())

    def _cheat_factory(self, kind: str) -> Callable[[], Core]:
        hello = Hello("miner", name=kind)
        new_rng = self.world.new_rng
        return lambda: PoolCheat(Miner(hello, new_rng()), kind, new_rng())

    def _add_client(self, job: _Case, *, stays: bool = True) -> None:
        wires = self._gob_wires(LiteMinerClientWire) if job.client == LITEMINER_CLIENT else None
        hello = Hello("client", person=job.person)
        client = partial(Client, hello, job.submit, stays=stays, patient=True)
        self._add_node(job.client, lambda: client(self.world.new_rng()), CLIENT_RATE, wires=wires)

    # Faults.

    def draw_fault(self) -> Callable[[], object]:
        """See `Scenario`."""
        world, rng = self.world, self.rng
        clients = [job.client for job in self._jobs]
        victim = rng.choice([*self._honest, *self._honest, "pool", *clients, *self._nodes])
        seconds = rng.uniform(0.1, 12)
        kind = rng.choice(["crash", "freeze", "slow", "partition", "cut"])
        keep_disk = rng.random() < 0.8
        if victim in self._clusters and rng.random() < 0.5:
            return self._draw_worker_fault(victim, seconds)
        crash = partial(self.crash, victim, seconds, silent=seconds > 9, keep_disk=keep_disk)
        actions: dict[str, Callable[[], object]] = {
            "crash": crash,
            "freeze": partial(self.freeze, victim, seconds),
            "slow": partial(world.set_hash_rate, victim, 10),
            "partition": lambda: self.partition({victim}, self._above, seconds, silent=seconds > 3),
            "cut": crash if victim == "pool" else lambda: world.cut(victim, self._above[victim]),
        }
        return lambda: victim in self._above and actions[kind]()  # Clients are added later.

    def _draw_worker_fault(self, name: str, seconds: float) -> Callable[[], object]:
        """Freeze a worker for a while, or change the number of workers, perhaps to none."""
        world, rng, rates = self.world, self.rng, self._clusters[name]
        stuck = [0.0, *rates[1:]]
        changed = rng.choice([stuck, stuck, rates[: len(rates) // 2], [*rates, *rates], []])

        def change() -> None:
            world.set_workers(name, changed)
            world.at(world.seconds + 2 * seconds, lambda: world.set_workers(name, rates))

        return change

    def _end_all_faults(self) -> None:
        """End all faults, except that some workers stay frozen for a while."""
        world, rng = self.world, self.rng
        clients = (job.client for job in self._jobs)
        nodes = (*self._honest, *self._liars, "pool", *clients, *self._nodes)
        self.end_faults(name for name in nodes if name in self._above)
        for name in (*self._honest, "pool"):
            world.set_hash_rate(name, 10 ** rng.uniform(*MENDED_RATES))
        for name, rates in self._clusters.items():
            mended = [WORKER_RATE] * len(rates)
            world.set_workers(name, mended)
            if rng.random() < STUCK_PART:
                world.set_workers(name, [0.0, *mended[1:]])
            world.at(self.trouble_seconds + STUCK_SECONDS, partial(world.set_workers, name, mended))

    # Checks.

    def hear(self, emitted: Told) -> None:
        """Report the answers, and the cheats that are caught."""
        _, node, fact = emitted
        if isinstance(fact, facts.Progressed):
            self._progress[node] = fact.done
        elif isinstance(fact, facts.Cheated) and fact.address in self._liars:
            self.note_caught(node, fact.address, fact.reason)
        elif isinstance(fact, facts.JobFinished) and node == "pool" and not fact.label:
            answer = "no nonce meets the target" if fact.nonce is None else f"nonce {fact.nonce}"
            self.note_incident(f"the pool answers {fact.job}: {answer}")

    def _client_of(self, job: _Case) -> Client:
        return self.world.core_of(job.client, Client)

    def progress(self) -> list[str]:
        """The clients without an answer."""
        return [job.client for job in self._jobs if self._client_of(job).answer is None]

    def _stalled_jobs(self) -> Iterator[str]:
        """The jobs, except while a shard is audited: a slow miner may need minutes for that.

        An endless job has a rare turn among hundreds, or behind relays. `_check_advance` and
        `_check_fair_share` have the bounds for these.
        """
        pool = self.world.core_of("pool", Pool)
        self._check_references(pool)
        audited = {audit.job for audit in {*pool.desk}.difference(pool.desk.waiting)}
        has_rare_turns = self._is_shared or self._relay_count > 0
        for job in pool.jobs.values():
            if job not in audited and not (has_rare_turns and job.user == GREEDY):
                yield f"job {job.id} stays at {job.done} nonces"

    def _check_references(self, pool: Pool) -> None:
        """Python frees a job as soon as nothing refers to it. Only open audits may delay that."""
        seen = self._seen_jobs.setdefault(pool, WeakSet())
        seen.update(pool.jobs.values())

        def kept() -> list[str]:
            return [job.id for job in seen if pool.jobs.get(job.id) is not job and not job.audits]

        if kept():
            gc.collect()
        if names := kept():
            raise Broken(f"the pool still refers to jobs that have ended: {sorted(names)}")

    def _check_outcome(self) -> None:
        for _, cheated in self.facts_of(facts.Cheated):
            if self._is_honest(cheated.address):
                raise Broken(f"{cheated.address} is honest, and was accused: {cheated}")
        exact = self._thorough or not self.cheats
        for job in self._jobs:
            answer = self._client_of(job).answer
            assert answer is not None
            if exact and answer.nonces != job.answer:
                wrong = f"{job.client} got {answer.nonces}, but the answer is {job.answer}"
                raise Broken(f"{wrong}: {job.submit}")
            if self._settings.audit_fraction == 1 and job.client != LITEMINER_CLIENT:
                self._check_audits(job.submit, answer.nonces)
        self.note_held("no honest miner is accused", "nothing refers to a job that has ended")
        if exact:
            self.note_held("each answer equals that of a plain search")
        else:
            self.note_incident("not checked: the best answer, which these cheats may hide")
        if self._settings.audit_fraction == 1:
            self.note_held("a pool that must audit all shards skips none")

    def _check_audits(self, job: Submit, nonces: Sequence[int]) -> None:
        """The pool itself hashes a job's last nonce, and all those of a job with few nonces."""
        audits = (*self.facts_of(facts.AuditPassed), *self.facts_of(facts.AuditFailed))
        audited = RangeSet(range(a.start, a.stop) for _, a in audits if a.job == job.job)
        stop = nonces[-1] if job.target and len(nonces) == job.count else job.last
        if job.last - job.first >= SHARES_EXPECTED and not audited.covers(job.first, stop):
            raise Broken(
                f"{job.job} has nonces without an audit: {[*audited.gaps(job.first, stop)]}"
            )

    def _is_honest(self, name: str) -> bool:
        """Whether this miner has done nothing for which it may be accused."""
        return name in self._honest
