"""The records that a pool keeps on disk, so that it can go on even after `kill -9`.

The records of one job share a subject, the job's id. `JobOpened` comes first. Each finished shard
adds a `ShardDone` of some ninety bytes, and each one that must be searched again a `ShardVoided`.
A pause or a new priority adds a `JobScheduled`. From time to time a `JobSnapshot` replaces all
earlier records of the job, so that a long job does not fill the disk. `JobClosed` replaces them
when the job is done, and `JobGone` when it is cancelled or its answer has expired. `Life` counts
the pool's starts, so that the lease numbers after a start are higher than all before.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from nonsuch.errors import LocalError
from nonsuch.networks.pool.facts import DOUBTFUL
from nonsuch.networks.pool.messages import COUNT_MAX, Answer, PuzzleForm, Status, Submit
from nonsuch.protocols.frames import record_codec
from nonsuch.work.ranges import RangeSet
from nonsuch.work.templates import characters_of

JOB_SUBJECT = "job:"
LIFE_SUBJECT = "pool"

PROOF_BYTES = 40
"""The memory for one proof: a number of Python, and its slot in a tuple."""

More = tuple[tuple[int, bytes], ...]
"""The further proofs of a job that wants several, each with its `digest`."""


class _Record(msgspec.Struct, frozen=True, array_like=True):
    """An array: a tag, then the fields."""


class Life(_Record, frozen=True, tag=0):
    """The pool has started for the `number`th time."""

    number: int


class JobOpened(_Record, frozen=True, tag=1):
    """A job was accepted: search [first, last]. Unless `stays`, it ends when its client leaves.

    `person` is the text by which the pool knows the person who has submitted it; empty if unknown.
    `owner` is that person's name. For `count` and `priority` see `Submit`.
    """

    job: str
    puzzle: PuzzleForm
    first: int
    last: int
    target: bytes | None
    stays: bool = True
    person: str = ""
    owner: str = ""
    count: int = 1
    priority: int = 0

    @property
    def user(self) -> str:
        """The key by which miners are divided. Some clients send no `person`."""
        return self.person or self.owner

    @property
    def question(self) -> Submit:
        """What was asked. The same question with another priority is the same job."""
        return Submit(self.job, self.puzzle, self.first, self.last, self.target, self.count)

    def size(self, further_proofs: int) -> int:
        """The bytes of its puzzle, and of these proofs."""
        return len(self.puzzle.prefix) + len(self.puzzle.suffix) + PROOF_BYTES * further_proofs


class ShardDone(_Record, frozen=True, tag=2):
    """[start, start + count) was searched; `nonce` is a nonce of the answer so far that lies there.

    For a job with a target and no proof yet, it is the best nonce so far, if that lies there.
    With a slow function, `digest` is that of the nonce, so that a start needs no hashing. The job
    has been open for `seconds`, without the times when the pool was down; 0 in earlier releases.
    """

    job: str
    start: int
    count: int
    nonce: int | None
    digest: bytes = b""
    seconds: float = 0.0
    more: More = ()


class ShardVoided(_Record, frozen=True, tag=3):
    """[start, start + count) must be searched again."""

    job: str
    start: int
    count: int


class JobSnapshot(_Record, frozen=True, tag=4):
    """The job and all ranges that are done, as starts and counts. See `ShardDone`."""

    opened: JobOpened
    done: tuple[tuple[int, int], ...]
    nonce: int | None
    digest: bytes = b""
    seconds: float = 0.0
    more: More = ()
    scheduled: JobScheduled | None = None


class JobClosed(_Record, frozen=True, tag=5):
    """The answer, kept for clients that come back. It is `fetched` once a client was sent it.

    It is `doubtful` if it rests on unaudited shards of a miner that was caught cheating later.
    """

    opened: JobOpened
    nonce: int | None
    hashes: int
    seconds: float
    more: tuple[int, ...] = ()
    fetched: bool = False
    doubtful: bool = False

    @property
    def size(self) -> int:
        """Its bytes, with the proofs that were found."""
        return self.opened.size(len(self.more))

    @property
    def last_proof(self) -> int | None:
        """The proof that ended the search; None if the answer depends on the whole range."""
        nonces = self.answer.nonces
        has_all = self.opened.target is not None and len(nonces) == self.opened.count
        return nonces[-1] if has_all else None

    @property
    def answer(self) -> Answer:
        """The answer as a message."""
        return Answer(self.opened.job, self.nonce, self.hashes, self.seconds, self.more)

    @property
    def status(self) -> Status:
        """The final progress report. Clients know it by `done`; the answer has the true count."""
        opened = self.opened
        total = min(COUNT_MAX, opened.last + 1 - opened.first)
        try:
            text = characters_of(opened.puzzle.encoding(), self.nonce)
        except LocalError:  # A later release has written this record.
            text = ""
        found = 0 if opened.target is None or self.nonce is None else 1 + len(self.more)
        progress = opened.job, total, total, 0.0, 0, self.seconds, self.nonce
        why = DOUBTFUL if self.doubtful else ""
        return Status(*progress, why=why, characters=text, count=opened.count, found=found)


class JobScheduled(_Record, frozen=True, tag=6):
    """From now on, the job is `paused` or not, and has this `priority`."""

    job: str
    paused: bool
    priority: int


class JobGone(_Record, frozen=True, tag=7):
    """All that is left of a job. Its answer has `expired`; otherwise the job was cancelled.

    `user` is that of the job; it is empty in the records of earlier releases. For the other
    fields of an expired answer see `JobClosed`.
    """

    job: str
    expired: bool
    user: str = ""
    doubtful: bool = False
    last_proof: int | None = None


_OfOpenJob = JobOpened | ShardDone | ShardVoided | JobScheduled | JobSnapshot
Record = Life | _OfOpenJob | JobClosed | JobGone


class OpenJob:
    """An open job, as its records describe it. `nonces` were its best, with their `digest`."""

    def __init__(self, opened: JobOpened, done: RangeSet, nonces: dict[int, bytes]) -> None:
        self.opened = opened
        self.done = done
        self.nonces = nonces
        self.scheduled: JobScheduled | None = None
        self.records = 0
        self.seconds = 0.0
        self.shards: list[tuple[int, int]] = []

    def merge_shards(self) -> None:
        """Add the shards that were read, in ascending order, which is much the fastest."""
        for start, stop in sorted(self.shards):
            self.done.add(start, stop)
        self.shards.clear()


class Replay:
    """The state that the records on disk give, read in their order."""

    def __init__(self, records: Iterable[object]) -> None:
        self.life = 0
        self.count = 0
        self.open: dict[str, OpenJob] = {}
        self.closed: dict[str, JobClosed] = {}
        self.gone: dict[str, JobGone] = {}
        for record in records:
            self.count += 1
            self._apply_record(record)
        for job in self.open.values():
            job.merge_shards()

    def _apply_record(self, record: object) -> None:
        match record:
            case ShardDone(job, start, count, nonce, digest, seconds, more) if job in self.open:
                state = self.open[job]
                state.shards.append((start, start + count))
                state.nonces |= {} if nonce is None else {nonce: digest, **dict(more)}
                state.records += 1
                state.seconds = seconds
            case ShardVoided(job, start, count) if job in self.open:
                self.open[job].merge_shards()
                self.open[job].done.remove(start, start + count)
                self.open[job].records += 1
            case JobScheduled(job) if job in self.open:
                self.open[job].scheduled = record
                self.open[job].records += 1
            case JobOpened():
                self.gone.pop(record.job, None)
                self.open[record.job] = OpenJob(record, RangeSet(), {})
            case JobSnapshot(opened, done, nonce, digest, seconds, more, scheduled):
                ranges = RangeSet(range(start, start + count) for start, count in done)
                nonces = {} if nonce is None else {nonce: digest, **dict(more)}
                state = self.open[opened.job] = OpenJob(opened, ranges, nonces)
                state.seconds, state.scheduled = seconds, scheduled
            case JobClosed():
                self.open.pop(record.opened.job, None)
                self.closed[record.opened.job] = record
            case JobGone():
                self.gone[record.job] = record
            case Life(number):
                self.life = number
            case _:
                pass


encode_record, decode_record = record_codec(Record)
