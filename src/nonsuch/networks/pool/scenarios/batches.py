"""Clients with batches of jobs at a pool with tiny limits, with random faults for a minute.

They submit, pause, rank and cancel jobs, and lose their patience in outages. One of them leaves
during the faults, and the others afterwards, each with endless jobs. These must hold:

* each request gets its reply, and each job its exact answer or an end with a true cause;
* after each restart, the pool has what it has told its clients (`judge.py`);
* after a client has left, the pool has only its detached jobs;
* the only unread answer of a further user does not expire;
* if the limits have a reserve, urgent jobs pass their user's endless batch.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from functools import partial

from msgspec.structs import replace

from nonsuch.networks.pool import messages
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.job_tracker import Decided, JobTracker, Leave
from nonsuch.networks.pool.messages import Answer, Ask, Ended, Hello, Schedule, Submit, Withdraw
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.plan import PLAN
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.scenarios.judge import PoolJudge
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import LOCAL, Received
from nonsuch.scenarios.base import BaseStory, Broken
from nonsuch.scenarios.faults import Fault, FaultScenario
from nonsuch.work.presets import plain

_TINY = PoolSettings(
    jobs_max=12, jobs_per_client_max=8, job_bytes_max=60_050, requests_max=64, finished_max=5
)
_SMALL = replace(_TINY, jobs_max=44, jobs_per_client_max=40, job_bytes_max=10**6, finished_max=20)
SETTINGS = (_TINY, _TINY, replace(_SMALL, audit_fraction=1.0, audits_max=1))
"""The seed chooses one. Only the last has a reserve."""

CLIENTS = {"anna-1": "anna", "anna-2": "anna", "ben": "ben", "cleo": "cleo"}
"""The user of each client. Cleo leaves early."""

UNREAD = Submit("unread", messages.PuzzleForm.of(plain(b"m")), 0, 0, detached=True)

BATCHES = ((9, 1), (9, 10), (9, 60), (60_000, 7))
"""The bytes of each message, and the number of jobs."""

ACTIONS = 30
OUTAGE_SECONDS = 5.0
MENDED_SECONDS = 600.0
"""What the clients do in a run, their patience, and the time for all replies after the faults."""


class BatchScenario(FaultScenario[BaseStory]):
    """One run. `_open` has the jobs, changes and reports that each client waits for."""

    network = "batches"
    plan = PLAN

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        world = self.world
        self.victims, self.forgetful = ["pool", "pool", "miner"], ["pool"]
        self._judge = PoolJudge(self, expire=True)
        self._jobs: dict[str, dict[str, Submit]] = {name: {} for name in CLIENTS}
        self._open: dict[str, set[tuple[type, str]]] = {name: set() for name in CLIENTS}
        self._cancelled: set[str] = set()
        """Jobs that were withdrawn, and users who have cancelled all their jobs."""
        settings = self._settings = SETTINGS[seed % len(SETTINGS)]
        world.add("pool", lambda: Pool(settings, world.new_rng()), listens=True, hash_rate=500)
        hello = Hello("client", person="dora")
        world.add("dora", partial(Client, hello, UNREAD, world.new_rng()), dials="pool")
        world.add(
            "miner", lambda: Miner(Hello("miner"), world.new_rng()), dials="pool", hash_rate=200
        )
        for name, user in CLIENTS.items():
            hello = Hello("client", person=user, takes_clear=True)
            core = partial(JobTracker, hello, world.new_rng(), outage_seconds=OUTAGE_SECONDS)
            world.add(name, core, dials="pool", local=partial(self._on_reply, name))

    def play(self) -> BaseStory:
        """See `Scenario`."""
        for _ in range(ACTIONS):
            self.after(self.rng.uniform(0.1, self.trouble_seconds), self._act)
        self.after(self.rng.uniform(0.1, self.trouble_seconds), partial(self._leave, "cleo"))
        self.run_faults()
        self.end_faults()
        self.after(1.0, self._resume_all_jobs)
        self.wait_until(lambda: not self.progress(), MENDED_SECONDS, "requests have no reply")
        if UNREAD.job in self.world.core_of("pool", Pool).client_jobs.finished.gone:
            raise Broken("the batches of others have deleted the only answer of a user")
        if self._settings is SETTINGS[-1]:
            self._check_urgent_jobs()
        for name in [*self._open]:
            self._leave(name)
        cores = [self.world.core_of(name, JobTracker) for name in CLIENTS]
        self.wait_until(lambda: all(core.has_ended for core in cores), MENDED_SECONDS, "no end")
        self.world.run(self.world.seconds + self.trouble_seconds)  # Old messages may still come.
        attached = {
            job.job for jobs in self._jobs.values() for job in jobs.values() if not job.detached
        }
        if orphans := attached.intersection(self.world.core_of("pool", Pool).jobs):
            raise Broken(f"jobs outlive their clients: {sorted(orphans)}")
        self.note_held("each request gets a reply", "only detached jobs outlive their client")
        return BaseStory(*self.story_fields())

    def _check_urgent_jobs(self) -> None:
        """Beside an endless batch: a higher priority, and a job of another connection."""
        # A job that its client gave up in an outage would count against its part of the reserve.
        jobs = self.world.core_of("pool", Pool).jobs.keys()
        self.wait_until(partial(jobs.isdisjoint, self._jobs["anna-2"]), MENDED_SECONDS, "jobs stay")
        self._submit_batch("anna-1", 2**60, count=60)
        self.world.run(self.world.seconds + OUTAGE_SECONDS)
        for name, priority in (("anna-2", 0), ("anna-1", 1)):
            self._submit_batch(name, 3, count=1, priority=priority)
            has_ended = partial(self._open[name].isdisjoint, {(Submit, [*self._jobs[name]][-1])})
            self.wait_until(has_ended, self.trouble_seconds, "an urgent job waits")

    def open_work(self, name: str) -> str:
        """See `FaultScenario`."""
        count = len(self.world.core_of(name, Pool).jobs) if name == "pool" else 0
        return f"{count} open jobs" if count > 1 else ""

    def on_send(self, name: str, receiver: str, message: object) -> None:
        """See `Watcher`."""
        self._judge.on_send(name, message)

    def check_restart(self, name: str) -> None:
        """See `FaultScenario`."""
        self._judge.check_restart()

    def own_faults(self, victim: str, seconds: float) -> Mapping[str, Fault]:
        """A client that crashes would forget its requests, so it is only cut off."""
        client = self.fault_rng.choice([*CLIENTS])
        return {"client": partial(self.partition, [client], ["pool"], seconds, silent=seconds > 5)}

    def _act(self) -> None:
        rng = self.rng
        name, kind = rng.choice([*self._open]), rng.random()
        if kind < 0.3:
            self._submit_batch(name, rng.choice([0, 3, 60]), detached=kind < 0.1)
        elif kind < 0.4:
            self._send(name, Ask(clear=kind < 0.32))
        else:
            for job in [*self._jobs[name]][-rng.choice([1, 10]) :]:
                change = Schedule(job, rng.choice([None, True, False]), rng.choice([None, -1, 1]))
                self._send(name, Withdraw(job, final=kind < 0.5) if kind < 0.6 else change)

    def _submit_batch(
        self, name: str, last: int, count: int = 0, priority: int = 0, *, detached: bool = False
    ) -> None:
        """With 0 as the last nonce, the jobs are invalid. Without a `count`, it draws one."""
        size, count = (9, count) if count else self.rng.choice(BATCHES)
        form = messages.PuzzleForm.of(plain(b"m" * size))
        for _ in range(count):
            job = f"{name} {len(self._jobs[name])}"
            submit = Submit(job, form, 1, last, priority=priority, again=True, detached=detached)
            self._jobs[name][job] = submit
            self._judge.jobs.add(job)
            self._send(name, submit)

    def _send(self, name: str, request: messages.Request) -> None:
        job = "" if isinstance(request, Ask) else request.job
        self._open[name].add((Submit if isinstance(request, Submit) else Decided, job))
        if isinstance(request, Withdraw) or request == Ask(clear=True):
            self._cancelled.add(job or CLIENTS[name])
        self.world.deliver(name, Received(LOCAL, request))

    def _leave(self, name: str) -> None:
        self._submit_batch(name, 2**60)
        del self._open[name]
        leave = partial(self.world.deliver, name, Received(LOCAL, Leave()))
        self.after(self.rng.choice([0, 0.1, 20]), leave)

    def _resume_all_jobs(self) -> None:
        """Again and again, because a client on a bad line may still lose its patience."""
        paused = {job.id for job in self.world.core_of("pool", Pool).jobs.values() if job.paused}
        for name, waits in self._open.items():
            for job in self._jobs[name]:
                if (job in paused or (Submit, job) in waits) and (Decided, job) not in waits:
                    self._send(name, Schedule(job, paused=False))
        self.after(self.trouble_seconds, self._resume_all_jobs)

    def _on_reply(self, name: str, reply: object) -> None:
        waits, job = self._open.get(name, set()), getattr(reply, "job", "")
        if isinstance(reply, Answer | Ended | Decided | messages.Report):
            waits.discard((Decided, job))
        if isinstance(reply, Answer | Ended) and (Submit, job) in waits:
            waits.remove((Submit, job))
            if not self._is_right(self._jobs[name][job], reply, CLIENTS[name]):
                raise Broken(f"{name} got {reply}")

    def _is_right(self, job: Submit, end: Answer | Ended, user: str) -> bool:
        if isinstance(end, Answer):
            texts = {
                nonce: b"%s%d" % (job.puzzle.prefix, nonce) for nonce in range(1, job.last + 1)
            }
            return end.nonce == min(texts, key=lambda nonce: hashlib.sha256(texts[nonce]).digest())
        is_refused = end.cause == "refused" and not job.last
        return is_refused or end.cause == "later" or bool({job.job, user} & self._cancelled)

    def progress(self) -> dict[str, set[tuple[type, str]]]:
        """What the clients wait for."""
        return {name: waits for name, waits in self._open.items() if waits}
