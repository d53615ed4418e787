"""The rows of a pool as the browser gets them."""

from __future__ import annotations

from typing import Literal

import msgspec

from nonsuch.web.tables import Whole

JobState = Literal["running", "done", "ended"]

ShardState = Literal["leased", "done", "returned", "redone", "audited", "failed"]


class Job(msgspec.Struct):
    """A job, and its answer if there is one. `function` is empty for SHA-256.

    A "running" job is `waiting` if no miner works for it, and `why` has the reason if the pool has
    given one. `characters` is the answer, or else the best nonce, as it stands in the text, in
    quotes; it is empty for a plain number.
    `prefers_low` is false if the job wants another hash than a low one. `wanted` is its target in
    words, if it has one. Without a target, it wants the lowest hash or the `highest`.

    A `paused` job is still "running", and a `cancelled` one has "ended". `owner` names its user.
    It has `found` of the `count` proofs that it wants; None if the dashboard does not know that.
    These need `expected` hashes on average; 0 if that is unknown, or if it has no target. Its
    shard map has `mapped` nonces: with a target, only the beginning of its range. If a node has
    `renewed` it, the row also shows that node's further jobs for the same block.

    `verified` says only that the reports of the answer agree, as far as they can be compared: the
    hash is that of the message and the nonce, and the client got the same nonce. It is also true
    if a miner has hidden a better nonce, so the page does not show it. The answer is `doubtful` if
    the pool has caught one of its miners later.
    """

    job: str
    message: str = ""
    first: Whole = 0
    last: Whole = -1
    state: JobState = "running"
    done: Whole = 0
    total: Whole = 0
    rate: float = 0.0
    best_nonce: Whole | None = None
    best_hash: str | None = None
    nonce: Whole | None = None
    hash: str | None = None
    verified: bool = False
    submitted: float | None = None
    finished: float | None = None
    seconds_left: float | None = None
    function: str = ""
    why: str = ""
    characters: str = ""
    prefers_low: bool = True
    wanted: str = ""
    highest: bool = False
    paused: bool = False
    cancelled: bool = False
    owner: str = ""
    priority: Whole = 0
    count: Whole = 1
    found: Whole | None = 0
    expected: float = 0.0
    mapped: Whole = 0
    waiting: bool = False
    renewed: bool = False
    doubtful: bool = False


class JobTotals(msgspec.Struct):
    """The number of open jobs that have no row, because too many are open."""

    unlisted: int = 0


class Shard(msgspec.Struct):
    """The state of the nonces in [start, stop).

    `lost_by` is the last miner from which the pool has taken them back, and `lied` says whether the
    reason was a lie. Both stay when another miner searches the nonces.
    """

    job: str
    start: Whole
    stop: Whole
    state: ShardState
    node: str
    at: float
    lost_by: str = ""
    lied: bool = False


class Best(msgspec.Struct):
    """A hash that was the lowest of its job when it was found; with an origin, by its `rank`."""

    job: str
    at: float
    nonce: Whole
    hash: str
    rank: str = ""


class Audit(msgspec.Struct):
    """The result of an audit: a shard was scanned again."""

    at: float
    node: str
    auditor: str
    passed: bool
    text: str
