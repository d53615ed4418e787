"""The state of a pool at one moment, as frozen records.

Metrics, `nonsuch status` and tests read only this. The pool that reports may be older than the
program that reads its report, so each new field needs a default.
"""

from __future__ import annotations

from typing import Annotated, ClassVar, Literal

import msgspec
from msgspec import Meta

from nonsuch.reporting import Counter, Gauge

JobState = Literal["queued", "running", "paused", "finished", "cancelled", "failed"]
"""The states of a job in Python, and in all texts for people."""


def job_state(*, finished: bool = False, paused: bool, queued: bool) -> JobState:
    """The state of a job that was not cancelled and has not failed."""
    return "finished" if finished else "paused" if paused else "queued" if queued else "running"


class JobStatistics(msgspec.Struct, frozen=True, kw_only=True):
    """A row of `Client.jobs` and `Client.own_jobs`: the id of a `job`, and its `state`.

    `done` of `total` nonces are searched, from `first` to `last`, in `seconds`. `rate` is in hashes
    a second. `why` says why the job is not running, or is empty. `nonce` is the answer, or the best
    nonce so far; `Client.job` checks an answer. `characters` is that nonce as it stands in the
    text, if that is not the plain number.

    `text` is the message, shortened, `function` the hash function, and `wanted` the target in
    words. An open job needs `expected` hashes on average, or 0 if chance does not decide that. It
    has `found` some of its `count` proofs. `owner` is the name of its user, and it is `mine` if
    that user has asked. Of a job that is `gone`, the pool has only the id and the state.

    An answer is `fetched` once its user has read it. It is `doubtful`, also after it has expired,
    if a miner that searched for it was caught cheating later: it may miss a better or earlier
    nonce. To be sure, submit the job again.

    `leases`, `returned` and `audits` count its shards, and `watchers` its clients.

    >>> with nonsuch.LocalPool(1) as pool:
    ...     proof = pool.submit("hello", zeros=4).result()
    ...     [(row.text, row.state, row.nonce) for row in pool.own_jobs()]
    [('hello', 'finished', 60067)]
    """

    job: str
    first: int = 0
    last: int = 0
    done: int = 0
    total: Annotated[int, Meta(ge=0)] = 0
    leases: int = 0
    returned: int = 0
    audits: int = 0
    rate: float = 0.0
    watchers: int = 0
    nonce: int | None = None
    seconds: float = 0.0
    function: str = "sha256"
    why: str = ""
    characters: str = ""
    text: str = ""
    wanted: str = ""
    owner: str = ""
    mine: bool = False
    finished: bool = False
    paused: bool = False
    priority: int = 0
    count: int = 1
    found: int = 0
    expected: float = 0.0
    gone: Literal["", "cancelled", "expired"] = ""
    fetched: bool = False
    doubtful: bool = False

    @property
    def state(self) -> JobState | Literal["expired"]:
        """As that of a `Job`, which has "failed" if no nonce meets its target."""
        if self.finished and self.nonce is None and self.count == 1:
            return "failed"
        return self.gone or job_state(
            finished=self.finished, paused=self.paused, queued=bool(self.why)
        )


class MinerStatistics(msgspec.Struct, frozen=True, kw_only=True):
    """A miner: its rate in hashes a second, and its number of shares beside the `expected` number.

    `workers` is 0 if its slots are threads of its own process. The pool last heard it
    `heard_seconds` ago. If that is too long, it is `silent`, and its rate is 0. The rate is that
    of `function`, which it has searched last; 0 until the pool has measured it.
    """

    name: str
    address: str
    wire: str
    slots: int = 1
    workers: int = 0
    rate: float
    leases: int
    results: int
    shares: int
    expected: float
    unaudited: int
    silent: bool = False
    heard_seconds: float = 0.0
    function: str = "sha256"


class PoolStatistics(msgspec.Struct, frozen=True, kw_only=True):
    """A pool. Counts start with the pool; `jobs_described` and `miners_described` are bounded.

    `miners` counts all that are connected; `miners_silent` of them were not heard for too long, and
    do not count in `rate` and `slots`. `upstream_reached` says whether a relay hears the pool above
    it, and `upstream_silent_seconds` for how long it has not answered. A relay `is_cut_off` if it,
    or a relay above it, does not reach its upstream pool.

    `rates` has one sum for each hash function that miners have searched last, and `rate` is the
    highest of them. If there are more jobs than described, `more_after` is above 0: see `Ask`.
    """

    metrics_prefix: ClassVar = "nonsuch_pool"
    lines: ClassVar = {
        "jobs": "{jobs} open, {jobs_finished} finished",
        "shards": "{results:,} done, {leases} leased, {queue} returned",
        "audits": "{audits_passed} passed, {audits_failed} failed, {audits_waiting} waiting;"
        " {cheats} cheats caught",
    }
    """What people read of these numbers. `{jobs}` is the field `jobs`."""

    name: str
    seconds: float
    connections: Annotated[int, Gauge("Open connections")]
    miners: Annotated[int, Gauge("Miners connected")]
    miners_idle: Annotated[int, Gauge("Miners without work")]
    slots: Annotated[
        int, Gauge("Shards that all miners can search at once, without silent miners")
    ] = 0
    workers: Annotated[int, Gauge("Workers of all miners, without the miners' own threads")] = 0
    rate: Annotated[float, Gauge("Hashes per second of the miners at the fastest hash function")]
    leases: Annotated[int, Gauge("Leases held by miners")]
    jobs: Annotated[int, Gauge("Jobs that are queued, running or paused")]
    jobs_accepted: Annotated[int, Counter("Jobs accepted")]
    jobs_finished: Annotated[int, Counter("Jobs answered")]
    answers_kept: Annotated[int, Gauge("Answers kept for clients that reconnect")]
    queue: Annotated[int, Gauge("Returned shards that wait to be leased again")]
    results: Annotated[int, Counter("Shards done")]
    late_results: Annotated[int, Counter("Results that came after their lease had ended")]
    copies: Annotated[int, Counter("Shards given to a second miner because the first was slow")]
    requeues: Annotated[dict[str, int], Counter("Leases returned to the queue, by cause")]
    audits_passed: Annotated[int, Counter("Audits that found nothing missing")]
    audits_failed: Annotated[int, Counter("Audits that found something missing")]
    audits_waiting: Annotated[int, Gauge("Shards that wait for an audit")]
    cheats: Annotated[int, Counter("Miners caught cheating")]
    errors: Annotated[int, Counter("Protocol errors of peers")]
    dropped: Annotated[int, Counter("Connections closed by the pool")]
    jobs_described: tuple[JobStatistics, ...]
    miners_described: tuple[MinerStatistics, ...]
    is_relay: Annotated[bool, Gauge("1 if this pool is a relay, else 0")] = False
    upstream_reached: Annotated[bool, Gauge("1 if a relay reaches its upstream pool, else 0")] = (
        False
    )
    miners_silent: Annotated[int, Gauge("Connected miners whose heartbeats have timed out")] = 0
    upstream_silent_seconds: float = 0.0
    results_unchecked: Annotated[int, Gauge("Results whose slow hashes are not yet checked")] = 0
    jobs_set_aside: Annotated[int, Gauge("Jobs of the journal that this pool cannot continue")] = 0
    rates: dict[str, float] = {}
    more_after: int = 0
    is_cut_off: Annotated[bool, Gauge("1 if a relay does not reach the top pool, else 0")] = False
    answers_restored: int = 0
    """Answers that the journal had at the start."""

    @property
    def outage(self) -> str:
        """Why no work can come; empty if it can."""
        return "this relay does not reach the top pool" if self.is_cut_off else ""
