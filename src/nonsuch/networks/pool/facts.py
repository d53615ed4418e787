"""Events of a pool, a miner and a client: log lines and displays are made of these.

The name of the class is the event, its fields are the values. Counters are in `Pool.statistics()`.
"""

from __future__ import annotations

import msgspec

from nonsuch import reporting
from nonsuch.networks.pool.messages import Status

BRIEF_WAITS = CHECKS, TURN, AUDITS = (
    "the pool is checking its results",
    "other work has its turn",
    "its last audits are open",
)
"""Reasons why no miner searches a job at this moment, although the job goes on."""

OUTRANKED = "its owner has a job with a higher priority"
"""A reason that may last."""

TRIAL_JOB = "(trial) "
"""Begins the id of a job that only tests a miner."""

CAUGHT = (
    "the pool catches each of its miners with wrong results, again and again (its log says how)"
)
"""A reason that lasts, although the miners come and go."""

DOUBTFUL = (
    "the answer may miss a better or earlier nonce, because a miner that searched for it was caught"
    " cheating later; to be sure, submit the job again"
)
"""The only `why` of a finished job."""

HIGHEST = "the highest hash"
"""The only value of `wanted` that is not a target."""


class _OfJob(reporting.Fact, frozen=True):
    """Something that happened to a job."""

    job: str


class _OfMiner(reporting.Fact, frozen=True):
    """Something that happened to a miner."""

    miner: str


# Of a pool.


class PoolStarting(reporting.Fact, frozen=True):
    """A pool starts, and keeps its jobs in this folder."""

    journal: str


class RelayStarting(reporting.Fact, frozen=True):
    """This pool is a relay: its miners work for the pool at this address."""

    upstream: str


class Restored(reporting.Fact, frozen=True):
    """A pool has read its journal."""

    jobs: int
    finished: int
    records: int


class JobSetAside(_OfJob, frozen=True):
    """A job of the journal cannot continue in this pool. The journal keeps it for a later start."""

    sentence = reporting.Sentence(" keeps the job {job} for a later start: {reason}.", "bad")

    reason: str


class MinerJoined(_OfMiner, frozen=True):
    """A miner has joined; the pool now has `miners` of them."""

    address: str
    wire: str
    miners: int


class MinerChanged(_OfMiner, frozen=True):
    """A miner now searches `slots` shards at once, on `workers`; `in_all` is the pool's total."""

    slots: int
    workers: int
    in_all: int


class MinerLeft(_OfMiner, frozen=True):
    """A miner's connection has ended; its `leases` went back into the queue."""

    why: str
    leases: int
    miners: int


class _Silence(_OfMiner, frozen=True):
    """The pool has not heard a miner for `seconds`. Of its `miners`, `silent` ones are silent."""

    seconds: float
    silent: int
    miners: int


class MinerSilent(_Silence, frozen=True):
    """This is too long. The miner is still connected."""


class MinerBack(_Silence, frozen=True):
    """The pool hears the miner again."""


class LeaseLost(_OfMiner, frozen=True):
    """A lease went back into the queue; `cause` says why.

    frozen: the miner was silent. missed: its beat did not name the lease. overdue: it took far too
    long. left: the connection ended. dropped: the pool disconnected the miner for its errors.
    cheated: the miner was caught cheating. declined: the miner cannot search this job.
    """

    cause: str
    job: str
    start: int
    stop: int


class JobAccepted(_OfJob, frozen=True):
    """A job is on disk and will be done.

    `message` is the text that people know the job by, shortened if it is long. `preset` is set if
    that text and the preset give the job's whole puzzle. `client` has submitted it from `address`.
    `function` names its hash function, unless that is SHA-256. `wanted` is its target in words,
    if it has one. `owner` names its user. For `count` and `priority` see `messages.Submit`.

    A transient job is for the `node` at this address. It `renews` the job with this id if both are
    for the same block.
    """

    first: int
    last: int
    miners: int
    message: str = ""
    preset: str = ""
    client: str = ""
    address: str = ""
    function: str = ""
    wanted: str = ""
    owner: str = ""
    count: int = 1
    priority: int = 0
    node: str = ""
    renews: str = ""

    @property
    def is_frequent(self) -> bool:  # type: ignore[override]
        """A node may renew its job each second."""
        return bool(self.renews)

    def for_people(self) -> dict[str, object]:
        """The range of a node's job is arbitrary."""
        return dict.fromkeys(("node", "first", "last") * bool(self.node))


class JobContinued(_OfJob, frozen=True):
    """A job from the journal continues. The ranges `done` are searched: first nonce, end.

    For the other fields see `JobAccepted`.
    """

    is_frequent = True

    first: int
    last: int
    message: str
    preset: str
    done: tuple[tuple[int, int], ...]
    function: str = ""
    wanted: str = ""
    owner: str = ""
    count: int = 1
    priority: int = 0
    paused: bool = False


class JobScheduled(_OfJob, frozen=True):
    """A `client` has paused or resumed a job, or changed its priority. These are the new values."""

    paused: bool
    priority: int
    client: str = ""
    address: str = ""


class ProofsCounted(_OfJob, frozen=True):
    """A job with a target has `found` proofs so far. For `expected` see `messages.Status`."""

    is_frequent = True

    found: int
    expected: float


class BestImproved(_OfJob, frozen=True):
    """The pool found a better nonce than all before for this job.

    `rank` is the distance from the wanted hash, in hex digits; it is empty if the job wants a low
    hash. `characters` is the nonce as it stands in the text, if that is not the plain number.
    """

    is_frequent = True

    nonce: int
    hash: str
    rank: str = ""
    characters: str = ""


class JobFinished(_OfJob, frozen=True):
    """A job has its answer. For `characters` see `BestImproved`.

    A job that wants several proofs has `more` of them behind `nonce`. `label` is that of
    `messages.Submit`.
    """

    nonce: int | None
    hashes: int
    seconds: float
    hash: str = ""
    characters: str = ""
    more: int = 0
    label: str = ""


class AnswerStored(reporting.Fact, frozen=True):
    """A job had its answer before a dashboard or a recording began."""

    question: JobContinued
    answer: JobFinished
    doubtful: bool = False


class AnswersDoubted(_OfMiner, frozen=True):
    """The answers of these `jobs` rest on unaudited shards of a miner that was caught cheating."""

    jobs: tuple[str, ...]
    then: str = "each answer may miss a better or earlier nonce; to be sure, submit its job again"


class JobEnded(_OfJob, frozen=True):
    """A job was withdrawn, by this `client` at this `address` if they are known.

    If a `node` has ended its own job, or has left, this is its address.
    """

    reason: str
    client: str = ""
    address: str = ""
    node: str = ""

    @property
    def is_frequent(self) -> bool:  # type: ignore[override]
        """A node may end a job each second."""
        return bool(self.node)


class WithdrawalRefused(_OfJob, frozen=True):
    """A client wanted to cancel or pause a job of another person, and has only a key."""

    sentence = reporting.Sentence(
        " kept the job {job}: {client} may not cancel what others submit.", "bad", cause="client"
    )

    client: str
    address: str


class _Audit(_OfMiner, frozen=True):
    """The auditor has searched a miner's shard again."""

    auditor: str
    job: str
    start: int
    stop: int


class AuditPassed(_Audit, frozen=True):
    """No share was missing."""

    is_frequent = True


class AuditFailed(_Audit, frozen=True):
    """The miner had left out `missed` shares."""

    missed: int


class _Shard(_OfMiner, frozen=True):
    """The nonces from `start` up to `stop`, which a miner has searched or should search."""

    is_frequent = True

    job: str
    start: int
    stop: int


class ShardVoided(_Shard, frozen=True):
    """A shard of a miner that cheated goes back into the queue: no audit had confirmed it."""


class Cheated(_OfMiner, frozen=True):
    """A miner was caught cheating.

    Since it joined it has named `shares`; `expected` is the number that honest work gives. `redone`
    nonces are searched again.
    """

    address: str
    reason: str
    shares: int
    expected: float
    results: int
    redone: int


class PeerDropped(reporting.Fact, frozen=True):
    """The pool ended a connection because of what its peer did, or failed to do."""

    address: str
    reason: str


# Of a pool that a dashboard shows (`PoolSettings.watched`).


class ShardLeased(_Shard, frozen=True):
    """The pool has given a miner these nonces to search."""


class ShardReleased(_Shard, frozen=True):
    """The pool has taken a lease back through no fault of the miner, as for a paused job."""


class ShardSearched(_Shard, frozen=True):
    """A miner has searched these nonces in `seconds`. `rate` is the rate of all its slots."""

    seconds: float
    rate: float


class JobOutlined(_OfJob, frozen=True):
    """How far a job is that has too many leases to report each of them.

    Nonces below `leased` were leased, and the ranges `done` are searched, without small gaps.
    `nonces` is the exact number, and `rate` the hashes a second for this job.
    """

    is_frequent = True

    leased: int
    done: tuple[tuple[int, int], ...]
    nonces: int
    rate: float


class RelayLeased(_OfJob, frozen=True):
    """A relay has a lease of the pool above it, and its miners search it as a job of their own."""

    is_frequent = True

    first: int
    last: int
    message: str
    function: str = ""


class RelayReturned(_OfJob, frozen=True):
    """A lease of a relay has ended. `why` is empty if its result went to the pool above."""

    is_frequent = True

    why: str


# Of a miner.


class PoolReached(reporting.Fact, frozen=True):
    """The miner or client has connected to the pool, after `attempts` attempts."""

    address: str
    attempts: int


class ConnectionLost(reporting.Fact, frozen=True):
    """The connection to the pool is lost, or could not be made. Reported once for each loss."""

    why: str
    then: str = "trying again"


class Renamed(reporting.Fact, frozen=True):
    """Another miner has the name of this one, so the pool calls it `name`."""

    name: str


class PoolRefused(reporting.Fact, frozen=True):
    """The pool refused this node; if `final`, it will refuse it again."""

    reason: str
    final: bool


class RelayCutOff(reporting.Fact, frozen=True):
    """The miner's pool is a relay that has no connection to the top pool."""

    sentence = reporting.Sentence(" gets no work: its relay does not reach the top pool.", "bad")

    then: str = "no work comes until the relay reaches its upstream pool; see the relay's log"


class RelayReconnected(reporting.Fact, frozen=True):
    """The miner's relay has a connection to the top pool again."""

    sentence = reporting.Sentence(" can get work again: its relay reaches the top pool.", "good")


class JobDeclined(_OfJob, frozen=True):
    """The miner cannot search this job, and goes on with others."""

    reason: str


class _Search(_OfJob, frozen=True):
    """The miner's search of a shard."""

    start: int
    stop: int


class ShardTaken(_Search, frozen=True):
    """The search begins."""

    is_frequent = True


class Worked(_Search, frozen=True):
    """The shard was searched."""

    is_frequent = True

    seconds: float


class SearchGivenUp(_Search, frozen=True):
    """The search took far too long and was cancelled; the pool will lease the shard again."""

    sentence = reporting.Sentence(
        " gave up a worker that made no progress for {seconds:.0f} s.", "fault"
    )

    seconds: float


class IdleExit(reporting.Fact, frozen=True):
    """The miner ends, because it had no lease for this long."""

    seconds: float
    why: str


# Of a client.


class Progressed(_OfJob, frozen=True):
    """How far the client's job is, as the pool reports it; `nonce` is the best so far.

    Of the pool's `miners`, some are `silent`, and some are `unable` to search this job. A
    `finished` job may have nonces that are not done: those behind the first that meets its target.
    `why` says why no miner searches the job now, if the pool knows it. For `characters` see
    `BestImproved`, and for the fields behind it `messages.Status`.
    """

    done: int
    total: int
    rate: float
    miners: int
    nonce: int | None
    silent: int = 0
    unable: int = 0
    finished: bool = False
    why: str = ""
    characters: str = ""
    paused: bool = False
    leases: int = 0
    priority: int = 0
    count: int = 1
    found: int = 0
    expected: float = 0.0

    @property
    def why_waiting(self) -> str:
        """Why no miner can work for the job; empty if one can, or if the job needs none."""
        needs_none = self.finished or self.paused or self.done >= self.total
        if self.why == CAUGHT:
            return CAUGHT
        if needs_none or self.silent + self.unable < self.miners:
            return ""
        if not self.miners:
            return "the pool has no miners"
        if self.silent == self.miners:
            return "all miners of the pool are silent"
        return "no miner of the pool can do this job now" + (f" ({self.why})" if self.why else "")


def progress_of(status: Status) -> Progressed:
    """The fact for a pool's report, which has fields of the same names."""
    return msgspec.convert(status, Progressed, from_attributes=True)


class Answered(_OfJob, frozen=True):
    """The answer, hashed again by the client; without a `nonce` if none meets the target."""

    nonce: int | None
    hashes: int
    seconds: float


class SubmitRefused(_OfJob, frozen=True):
    """There will be no answer, for this reason."""

    reason: str


class Reported(reporting.Fact, frozen=True):
    """The pool's statistics, as JSON."""

    statistics: bytes
