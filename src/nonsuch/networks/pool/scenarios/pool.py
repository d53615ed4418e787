"""A pool, its miners and its clients, with faults until all jobs are answered.

A seed draws the network, the machines, the jobs and some lying miners. Some miners search on many
workers, which may join, leave or freeze. Some miners, and a client, use LiteMiner's wire. Some
pools have tiny limits, and in some a person pauses jobs. After each restart the pool must have what
it has told its clients (`judge.py`). Then all faults end, some workers a little later, and these
must hold:

* every client has the answer that a plain search gives;
* no honest miner was accused;
* if the settings ask for that, every shard was audited, and also the jobs of a node;
* no miner has audited itself, and a caught cheat's shards were searched again (`audit_judge.py`);
* every core's own `check_invariants` held after every event;
* nothing in the pool refers to a job that has ended.

Liars that lie from their start fail their trial, however often they return, so they spoil no
answer. Other liars begin later, or use LiteMiner's wire. If only some shards are audited, an answer
beside these must be valid, but need not be the best.

Some runs have a node with `--pool` from the start. Some then get endless jobs of the node's user,
of which not all miners can search all, and a job of a few nonces. Each endless job must advance,
and the node must find blocks. No job may stand still for `STILL_SECONDS`. Finally that user may add
up to 200 jobs, and another user's job must still get `FAIR_PART` of the work.

Some runs end with a new pool without faults, whose jobs have a bound on their time. Runs with a
node end with such a pool in which each user and node must get its part (`timing.py`).
"""

from __future__ import annotations

import functools
import gc
import hashlib
import math
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import partial
from itertools import islice
from typing import NamedTuple
from weakref import WeakKeyDictionary, WeakSet

from msgspec.structs import replace

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.job_tracker import JobTracker
from nonsuch.networks.pool.liteminer import (
    LiteMinerClientWire,
    LiteMinerMinerWire,
    LiteMinerPoolWire,
)
from nonsuch.networks.pool.messages import (
    Answer,
    Ask,
    Hello,
    Lease,
    PuzzleForm,
    Request,
    Schedule,
    Status,
    Submit,
    Watch,
    target_bytes,
)
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.plan import PLAN
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.relay import SHARDS_A_LEASE
from nonsuch.networks.pool.scenarios.audit_judge import AuditJudge
from nonsuch.networks.pool.scenarios.chain_node import ChainNode
from nonsuch.networks.pool.scenarios.cheats import CHEATS, PoolCheat
from nonsuch.networks.pool.scenarios.judge import PoolJudge
from nonsuch.networks.pool.scenarios.timing import TimedPool, check_further_miner, check_parts
from nonsuch.networks.pool.server.client_jobs import SNAPSHOT_RECORDS
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import LOCAL, Core, Received, Wire
from nonsuch.scenarios.base import STREAMS, BaseStory, Broken, random_clock
from nonsuch.scenarios.faults import Fault, FaultScenario
from nonsuch.sim.network import TORTURE, Conditions, Wires
from nonsuch.sim.world import Ranks, Told, World
from nonsuch.work.presets import liteminer, plain
from nonsuch.work.puzzle import Puzzle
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
that all miners and their auditors can do in this time. With relays it is as many times more as
their leases are longer."""

SHARED_PART = 0.25
GREEDY_JOBS = (3, 20, 200)
"""Share of the good runs with endless jobs in which the first user adds jobs, and how many. Such a
run is slow, so with relays the number is at most the second."""

TIMED_PART = 0.1
TIMED_MINERS = (4, 12)
TIMED_RATES = (500.0, 2000.0)
"""Share of runs that time jobs without faults, and the ranges for their miners and hash rates."""

TINY_PART = 0.3
TINY_LIMITS = (1, 2, 8)
"""Share of the pools with tiny limits of waiting audits and open leases, and these limits."""

GREEDY = "greedy"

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

LONG_LAST_MIN = 5000
"""Each seed has a job of at least this many nonces, so that its faults meet open work."""

TRUSTING_PART = 0.4
"""Share of the pools with liars that audit only some shards."""

LATE_SEEDS = 5
HONEST_RESULTS = 12
"""In the second of this many seeds in a row, each liar begins with this many honest results."""

PAUSE_SECONDS = 3.0
"""How often a person pauses or resumes jobs."""

TINY_TEXT, TINY_LAST, TINY_SHARD = b"tiny 21094 ", 300, 100
"""The job of the tiny cases. Its lowest hashes are those of 0, 69 and 129. So a miner that leaves
out its first share hides the best one, and the second shard shows its proof before the first."""

HALF_DONE = "a restart of the pool with a half-done job"
OPEN_AUDIT = "a restart of the pool with an open audit"
PAUSED = "a restart of the pool with a paused job"
EXACT_BESIDE_CHEAT = "an exact answer beside a cheat"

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
    ranks: Sequence[int] = ()


@functools.cache
def _ranks_of_nonces(puzzle: Puzzle) -> list[int]:
    """Computed with `hashlib`, without the code that is tested."""
    texts = (b"%s%d" % (puzzle.prefix, nonce) for nonce in range(LAST_MAX + 1))
    return [int.from_bytes(hashlib.sha256(text).digest()) for text in texts]


def _case_of(
    name: int | str,
    puzzle: Puzzle,
    ranks: Sequence[int],
    nonces: range,
    *,
    target: Target | None = None,
    count: int = 1,
) -> _Case:
    if target is None:
        answer: tuple[int, ...] = (min(nonces, key=ranks.__getitem__),)
    else:
        answer = tuple(islice((nonce for nonce in nonces if ranks[nonce] <= target.value), count))
    data = None if target is None else target_bytes(target)
    form, client = PuzzleForm.of(puzzle), f"client-{name}"
    submit = Submit(f"job-{client}", form, nonces[0], nonces[-1], data, count)
    return _Case(client, submit, answer, ranks=ranks)


def _rate_with_audits(pool: Pool, job: Job) -> float:
    """If each shard is audited, a miner gets no more nonces than its auditors can repeat."""
    rate = 0.0
    for miner in pool.miners.by_peer.values():
        audited = pool.audit_queue.nonces_max(miner, job) / pool.settings.shard_seconds
        rate += min(miner.speed.measured_rate, audited * miner.speed.slots)
    return rate


class PoolScenario(FaultScenario[PoolStory]):
    """One run of the scenario."""

    network = "pool"
    plan = PLAN
    conditions = CONDITIONS
    trouble_seconds = 20.0
    faults_max = 8
    ranks = _RANKS
    required = (*FaultScenario.required, HALF_DONE, OPEN_AUDIT, PAUSED, EXACT_BESIDE_CHEAT)
    cases: Mapping[str, Collection[str]] = {
        "lowest": (),
        "proofs": ("targets",),
        "cheat": ("cheats",),
        "snapshot": ("snapshots", "cheats"),
        "pause": ("snapshots", "pauses", "targets"),
    }

    def __init__(self, seed: int, case: str = "") -> None:
        super().__init__(seed, self.ranks, case)
        self._judge, self._audits = PoolJudge(self), AuditJudge()
        self._above: dict[str, str] = {"pool": ""}
        self._honest: list[str] = []
        self._clusters: dict[str, list[float]] = {}
        self._is_shared = False
        self._mended_at = 0.0
        self._nodes = [NODE] * ((seed + 1) % NODE_SEEDS == 0)
        self._endless: dict[str, Puzzle] = {}
        self._answers = defaultdict[str, set[tuple[int, ...]]](set)
        self._progress: Counter[str] = Counter()
        self._seen_jobs = WeakKeyDictionary[Pool, WeakSet[Job]]()
        self._honest_results = HONEST_RESULTS * (not case and seed % LATE_SEEDS == 1)
        self._has_snapshots = self.feature("snapshots")
        self._has_liteminer = self.feature("LiteMiner", LITEMINER_PART)
        if case:
            self._choose_tiny_case()
        else:
            self._draw_cheats_and_jobs()
        self._liars = {f"{kind}-{index}": kind for index, kind in enumerate(self.cheats)}
        self._judge.jobs |= {job.submit.job for job in self._jobs if job.client != LITEMINER_CLIENT}
        self._has_onlookers = self.feature("clients that watch")
        self._add_nodes()

    def _draw_cheats_and_jobs(self) -> None:
        rng = self.rng
        self.cheats = tuple(rng.choices(CHEATS, k=rng.choice([0, 0, 1, 2])))
        audit = rng.choice([0.02, 0.2, 1.0])
        if self.cheats:
            audit = min(audit, 0.2) if rng.random() < TRUSTING_PART else 1.0
        # Two cheats that leave out the same share agree, and there may be no other auditor.
        self._thorough = audit == 1.0 and self.cheats != ("withholds", "withholds")
        self._jobs = [self._draw_job(number) for number in range(rng.randint(1, 3))]
        size = rng.choice([None, SHARD_NONCES]) if self._has_liteminer else None
        self._settings = PoolSettings(
            shard_nonces=size, audit_fraction=audit, blind_audit_fraction=audit, jobs_max=250
        )
        if self.feature("tiny limits", TINY_PART):
            audits, leases = rng.choices(TINY_LIMITS, k=2)
            self._settings = replace(self._settings, audits_max=audits, leases_max=leases)
        if self._has_liteminer:
            self._jobs.append(self._draw_liteminer_job())

    def _choose_tiny_case(self) -> None:
        self._thorough = self.feature("cheats")
        self.cheats = ("withholds",) * self._thorough
        self._settings = PoolSettings(shard_nonces=TINY_SHARD, audit_fraction=float(self._thorough))
        puzzle, nonces = plain(TINY_TEXT), range(TINY_LAST + 1)
        ranks = _ranks_of_nonces(puzzle)
        self._jobs = [_case_of(0, puzzle, ranks, nonces)]
        if self.feature("targets"):
            case = partial(_case_of, puzzle=puzzle, ranks=ranks, target=Target(ranks[129]))
            self._jobs = [case(0, nonces=nonces[1:]), case(1, nonces=nonces, count=3)]

    def play(self) -> PoolStory:
        """See `Scenario`."""
        self.note_incident(f"a pool starts, with {len(self._honest)} honest miners or relays")
        self.bound_waits(self._stalled_jobs, STILL_SECONDS)
        self.run_faults()
        self._end_all_faults()
        seconds = self.trouble_seconds + MENDED_SECONDS
        self.wait_until(lambda: not self.progress(), seconds, "clients have no answer")
        self.note_held("each client gets an answer")
        if self.feature("endless jobs", CROWDED_PART):
            self._add_endless_jobs()
        self._check_advance()
        if self._endless and self._is_fast_and_honest and self.rng.random() < SHARED_PART:
            self._check_fair_share()
        self._check_outcome()
        if self.feature("timed jobs", TIMED_PART):
            self._check_job_times()
        if self._nodes:
            check_parts(self.seed, self._relay_count)
            self.note_held("without faults, each user and node gets its part of the hash rate")
        given_up = self.count_facts(facts.SearchGivenUp)
        return PoolStory(*self.story_fields(), tuple(self._clusters), given_up)

    def _add_endless_jobs(self) -> None:
        """Add endless jobs for all miners and for some, and later a job of a few nonces."""
        puzzles = [self._draw_puzzle()[0]] * ENDLESS_JOBS
        for number, puzzle in enumerate((*puzzles, liteminer(b"message 0"))):
            self._endless[name := f"client-endless-{number}"] = puzzle
            self._add_client(_Case(name, Submit(name, PuzzleForm.of(puzzle), 0, 2**60), (), GREEDY))
        self.world.run(self.world.seconds + CROWDED_SECONDS)
        puzzle = plain(b"message 0 ")
        quick = _case_of("quick", puzzle, _ranks_of_nonces(puzzle), range(11))
        self._jobs.append(quick)
        self._add_client(quick)
        seconds = QUICK_SECONDS if self._is_fast_and_honest else STILL_SECONDS
        if not self.world.run_until(lambda: not self.progress(), seconds):
            # A full queue of audits holds back all miners. Only tiny limits lead to that.
            waiting = len(self.world.core_of("pool", Pool).audit_queue.waiting)
            more = STILL_SECONDS if waiting >= self._settings.audits_max else 0.0
            self.wait_until(lambda: not self.progress(), more, f"11 nonces take over {seconds:g} s")
        self.note_held("a small job finishes beside endless ones")

    def _check_advance(self) -> None:
        """Each endless job reports further hashes to its client, and the node gets a block.

        If the pool must audit all shards, the node's jobs must have had an audit by then.
        """

        def steps() -> dict[str, int]:
            blocks = {name: self.world.core_of(name, ChainNode).blocks for name in self._nodes}
            if self._nodes and self._settings.audit_fraction == 1 and not self._audits.of_nodes:
                blocks["audits"] = 0
            # The pool hashes one nonce itself, unless the function is slow.
            own = {name: int(not puzzle.function.is_slow) for name, puzzle in self._endless.items()}
            return blocks | {name: max(own[name], self._progress[name]) for name in own}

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
        world.run(max(world.seconds + 1.0, self._mended_at))
        self._is_shared = True
        has_relays = self._relay_count > 0
        for number in range(self.rng.choice(GREEDY_JOBS[:2] if has_relays else GREEDY_JOBS)):
            name = f"client-greedy-{number}"
            self._add_client(_Case(name, Submit(name, form, 0, 2**60), (), GREEDY), stays=False)
        self._add_client(_Case("client-modest", Submit("modest", form, 0, 2**60), ()), stays=False)
        world.run(world.seconds + 1.0)
        pool, hashes = world.core_of("pool", Pool), Counter[str]()
        world.run_until(lambda: pool.miners.rate_of("").rate > 0, STILL_SECONDS)  # After trials.
        rate = _rate_with_audits(pool, pool.jobs["modest"])
        work = rate * FAIR_SECONDS * (SHARDS_A_LEASE if has_relays else 1)
        before = {job: job.tried for job in pool.jobs.values()}
        while hashes.total() <= work:  # `bound_waits` ends this loop if the jobs stand still.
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

    def _draw_job(self, number: int) -> _Case:
        rng = self.rng
        puzzle, ranks, last = self._draw_puzzle(is_long=not number)
        nonces = range(rng.choice([0, 0, rng.randint(0, last)]), last + 1)
        if rng.random() >= 0.3:
            return _case_of(number, puzzle, ranks, nonces)
        target = Target.from_work(rng.randint(len(ranks) // 400, len(ranks) // 4))
        count = rng.randint(1, PROOFS_MAX)
        return _case_of(number, puzzle, ranks, nonces, target=target, count=count)

    def _draw_puzzle(self, *, is_long: bool = False) -> tuple[Puzzle, Sequence[int], int]:
        """A job's puzzle, the ranks of the longest job that it can have, and the last nonce."""
        puzzle = plain(b"message %d " % self.rng.randrange(MESSAGES))
        last = self.rng.randint(LONG_LAST_MIN, LAST_MAX) if is_long else self._draw_last_nonce()
        return puzzle, _ranks_of_nonces(puzzle), last

    def _draw_last_nonce(self) -> int:
        rng = self.rng
        return rng.choice([0, 1, 40, rng.randint(100, 3000), rng.randint(3000, LAST_MAX)])

    def _draw_liteminer_job(self) -> _Case:
        """A job that LiteMiner's wire can express: it begins at 0 and has no target."""
        puzzle = liteminer(b"message %d" % self.rng.randrange(MESSAGES))
        nonces = range(self._draw_last_nonce() + 1)
        return _case_of("liteminer", puzzle, _ranks_of_nonces(puzzle), nonces)

    def _add_nodes(self) -> None:
        world, rng = self.world, self.rng
        world.add("pool", self._create_pool, listens=True, hash_rate=500)
        if self.case:
            self._add_tiny_miners()
        else:
            self._add_miners()
        if self._has_liteminer:
            self._add_liteminers()
        node = partial(ChainNode, GREEDY, math.inf if self.seed // NODE_SEEDS % 2 else 1.0)
        for name in self._nodes:
            self._add_node(name, lambda: node(world.new_rng()), CLIENT_RATE)
        self.victims += ["pool"] * (1 + len(self._honest) // 2) + self._honest + self._nodes
        self.forgetful += ["pool"]
        for number, job in enumerate(self._jobs):
            is_late = number and not self.case and rng.random() < 0.5
            begins = rng.uniform(0, self.trouble_seconds / 4) if is_late else 0.01
            world.at(begins, partial(self._add_client, job))
            world.at(begins, partial(self.victims.append, job.client))
        if self.feature("pauses"):
            world.add("person", lambda: JobTracker(Hello("client"), world.new_rng()), dials="pool")
            self.after(0.05, partial(self._pause_or_resume, is_first=True))
        if self._has_onlookers:
            self._add_onlookers()

    def _add_onlookers(self) -> None:
        """People watch the jobs, and run `nonsuch status`. The pool also feeds a dashboard."""
        requests: list[Request] = [Watch(job, describe=True) for job in sorted(self._judge.jobs)]
        requests.append(Ask(answers=True))
        for number, request in enumerate(requests):
            core = partial(Client, Hello("client"), request, self.world.new_rng(), patient=True)
            add = partial(self._add_node, f"onlooker-{number}", core, CLIENT_RATE)
            self.after(self.rng.uniform(0, self.trouble_seconds), add)

    def _add_tiny_miners(self, above: str = "pool") -> None:
        """The first miner gets the first shard, and may be a cheat."""
        for name, kind in self._liars.items():
            self._add_node(name, self._cheat_factory(kind), 300.0, above=above)
        for name, rate in zip(self.member_names(2), (300.0, 200.0), strict=True):
            self._honest.append(name)
            self._add_node(name, self._miner_factory(name, rate), rate, above=above)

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

    def _pause_or_resume(self, *, is_first: bool = False) -> None:
        """It resumes again and again, because a pause may arrive late on an old connection."""
        self.after(PAUSE_SECONDS, self._pause_or_resume)
        for job in sorted(self._judge.jobs):
            is_chosen = is_first if self.case else self.rng.random() < 0.3
            pauses = is_chosen and not self.has_faults_ended
            if pauses or self._judge.is_paused(job):
                self.world.deliver("person", Received(LOCAL, Schedule(job, paused=pauses)))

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
        return Pool(replace(self._settings, watched=self._has_onlookers), self.world.new_rng())

    def _miner_factory(self, name: str, rate: float) -> Callable[[], Core]:
        hint = self.rng.choice([0.0, rate, 10 * rate])
        return lambda: Miner(Hello("miner", name=name, rate=hint), self.world.new_rng())

    def _cheat_factory(self, kind: str) -> Callable[[], Core]:
        hello = Hello("miner", name=kind)
        new_rng = self.world.new_rng
        return lambda: PoolCheat(Miner(hello, new_rng()), kind, new_rng(), self._honest_results)

    def _add_client(self, job: _Case, *, stays: bool = True) -> None:
        wires = self._gob_wires(LiteMinerClientWire) if job.client == LITEMINER_CLIENT else None
        hello = Hello("client", person=job.person)
        client = partial(Client, hello, job.submit, stays=stays, patient=True)
        self._add_node(job.client, lambda: client(self.world.new_rng()), CLIENT_RATE, wires=wires)

    # Faults.

    def has_work(self) -> bool:
        """See `FaultScenario`."""
        return any(job.client not in self._above for job in self._jobs) or bool(self.progress())

    def open_work(self, name: str) -> str:
        """See `FaultScenario`. The pool hashes one nonce of each job itself."""
        jobs = self.world.core_of(name, Pool).jobs.values() if name == "pool" else ()
        parts = (job.done / job.total for job in jobs if job.done > 1)
        return next((f"a job at {part:.0%}" for part in parts), "")

    def before_end(self, name: str) -> None:
        """The disk may get an audit that the log misses, and miss a cheat that the log has."""
        if name != "pool":
            return
        for fact in self.world.unreported_facts(name):
            self._audits.hear(fact)
        self._audits.voided.clear()
        for job in self.world.core_of(name, Pool).jobs.values():
            found = {HALF_DONE: job.done > 1, OPEN_AUDIT: job.audits, PAUSED: job.paused}
            self.run_report.situations.update(filter(found.get, found))

    def own_faults(self, victim: str, seconds: float) -> Mapping[str, Fault]:
        """Freeze a worker for a while, or change the number of workers, perhaps to none."""
        if not self._clusters:
            return {}
        name, rates = self.fault_rng.choice([*self._clusters.items()])
        stuck = [0.0, *rates[1:]]
        changed = self.fault_rng.choice([stuck, stuck, rates[: len(rates) // 2], rates * 2, []])

        def change() -> None:
            text = f"the workers of {name} go from {len(rates)} to {sum(map(bool, changed))}"
            self.note_incident(f"{text} for {2 * seconds:.1f} s", "changes of workers")
            self.world.set_workers(name, changed)
            self.after(2 * seconds, partial(self.world.set_workers, name, rates))

        return {"workers": change}

    def _end_all_faults(self) -> None:
        """End all faults, except that some workers stay frozen for a while."""
        world, rng = self.world, self.rng
        self.end_faults()
        for name in (*self._honest, "pool"):
            world.set_hash_rate(name, 10 ** rng.uniform(*MENDED_RATES))
        self._mended_at = world.seconds + STUCK_SECONDS
        for name, rates in self._clusters.items():
            mended = [WORKER_RATE] * len(rates)
            world.set_workers(name, mended)
            if rng.random() < STUCK_PART:
                world.set_workers(name, [0.0, *mended[1:]])
            world.at(self._mended_at, partial(world.set_workers, name, mended))

    # Checks.

    def on_send(self, name: str, receiver: str, message: object) -> None:
        """See `Watcher`."""
        self._judge.on_send(name, message)
        self._audits.on_send(name, receiver, message)
        if name == "pool" and isinstance(message, Answer):
            is_known = message.job in self._judge.jobs  # The pool names the jobs of LiteMiner.
            self._answers[message.job if is_known else receiver].add(message.nonces)
        elif name == "pool" and isinstance(message, Status) and message.proofs:
            self._check_first_proofs(message)
        elif name == "pool" and isinstance(message, Lease) and self._has_snapshots:
            for job in self.world.core_of(name, Pool).client_jobs.open.values():
                job.written = SNAPSHOT_RECORDS  # As after hours: the next record is a snapshot.

    def check_restart(self, name: str) -> None:
        """See `FaultScenario`."""
        self._judge.check_restart()

    def _check_first_proofs(self, status: Status) -> None:
        job = next(job for job in self._jobs if job.submit.job == status.job)
        expected = job.answer[status.proofs_from :][: len(status.proofs)]
        if not self._may_meet_liar(job) and status.proofs != expected:
            raise Broken(f"{status.job} reports the proofs {status.proofs}, and not {expected}")

    def hear(self, emitted: Told) -> None:
        """Report the answers, and the cheats that are caught."""
        _, node, fact = emitted
        if node == "pool":
            self._audits.hear(fact)
        if isinstance(fact, facts.Progressed):
            self._progress[node] = fact.done
        elif isinstance(fact, facts.Cheated) and fact.address in self._liars:
            self.note_caught(node, fact.address, fact.reason)
        elif isinstance(fact, facts.JobFinished) and node == "pool" and not fact.label:
            answer = "no nonce meets the target" if fact.nonce is None else f"nonce {fact.nonce}"
            self.note_incident(f"the pool answers {fact.job}: {answer}")
        elif isinstance(fact, facts.JobContinued) and node == "pool":
            done = sum(stop - start for start, stop in fact.done)
            self.note_incident(f"the pool's journal has {fact.job}, and {done:,} searched nonces")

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
        audited = {audit.job for audit in {*pool.audit_queue}.difference(pool.audit_queue.waiting)}
        has_rare_turns = self._is_shared or self._relay_count > 0
        for job in pool.jobs.values():
            is_excused = job in audited or self._judge.is_paused(job.id)
            if not is_excused and not (has_rare_turns and job.user == GREEDY):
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
        inexact = [] if self._thorough else [*filter(self._may_meet_liar, self._jobs)]
        for job in self._jobs:
            answers = self._answers[job.submit.job] | self._answers[job.client]
            if answer := self._client_of(job).answer:  # A client that restarts asks again.
                answers.add(answer.nonces)
            for nonces in sorted(answers):
                self._check_answer(job, nonces, is_exact=job not in inexact)
        self.note_held("each answer is valid", "no honest miner is accused")
        self.note_held("nothing refers to a job that has ended")
        if not inexact:
            self.note_held("each answer equals that of a plain search")
            self.run_report.situations |= {EXACT_BESIDE_CHEAT} if self.cheats else set()
        else:
            self.note_incident("not checked: the best answer, which these cheats may hide")
        self.note_held("no miner audits itself", "a caught cheat's shards are searched again")
        if self._settings.audit_fraction == 1:
            self.note_held("a pool that must audit all shards skips none")

    def _may_meet_liar(self, job: _Case) -> bool:
        """Whether a liar may search this job that no trial has stopped."""
        if job.client == LITEMINER_CLIENT and "liteminer-liar" in self._liars:
            return True
        return bool(self.cheats) and self._honest_results > 0

    def _check_answer(self, job: _Case, nonces: tuple[int, ...], *, is_exact: bool) -> None:
        if is_exact and nonces != job.answer:
            raise Broken(f"{job.client} got {nonces}, but the answer is {job.answer}: {job.submit}")
        first, last, target = job.submit.first, job.submit.last, job.submit.target
        limit = math.inf if target is None else int.from_bytes(target)
        if not all(first <= nonce <= last and job.ranks[nonce] <= limit for nonce in nonces):
            raise Broken(f"{job.client} got {nonces}, which is not valid: {job.submit}")
        if job.client != LITEMINER_CLIENT:
            self._check_audits(job.submit, nonces)

    def _check_audits(self, job: Submit, nonces: Sequence[int]) -> None:
        """The pool itself hashes a job's last nonce, and all those of a job with few nonces."""
        covered, lack = self._audits.searched(job.job), "that only a caught cheat has searched"
        if self._settings.audit_fraction == 1:
            covered, lack = self._audits.audited[job.job], "without an audit"
        stop = nonces[-1] if job.target and len(nonces) == job.count else job.last
        if job.last - job.first >= SHARES_EXPECTED and (gaps := [*covered.gaps(job.first, stop)]):
            raise Broken(f"{job.job} has nonces {lack}: {gaps}")

    def _is_honest(self, name: str) -> bool:
        """Whether this miner has done nothing for which it may be accused."""
        return name in self._honest
