"""The records that a Stratum pool keeps on disk, so that it can go on even after `kill -9`.

`SharesCounted` has the subject `workers`. Each accepted share adds one, and all records of a worker
add up to its totals. From time to time one record for each worker replaces them all. A found block
has a subject of its own, and what became of it replaces the block. `BlockPaid` has another subject,
because it does not change. `WorkerRecent` is replaced every few minutes.

Journals of earlier versions have only the first two kinds of records, and lack all fields that have
a default here.
"""

from __future__ import annotations

import msgspec

from nonsuch.extras.bitcoin.node_messages import Result
from nonsuch.protocols.frames import record_codec

WORKERS_SUBJECT = "workers"
MARK_SUBJECT = "mark"
KEY_SUBJECT = "key"


class _PoolRecord(msgspec.Struct, frozen=True, array_like=True):
    """An array: a tag, then the fields."""


class SharesCounted(_PoolRecord, frozen=True, tag=0):
    """Accepted shares of a worker: their number, the sum of their difficulties, and the best.

    `at` is the Unix time of the last one, and `earlier` the part of `work` that is already in the
    worker's `WorkerRecent`.
    """

    worker: str
    shares: int
    work: float
    best: float
    at: int = 0
    earlier: float = 0.0


class BlockKept(_PoolRecord, frozen=True, tag=1):
    """A found block. Until the node has judged it, `result` is None.

    `data`, the whole block in hex, is dropped if the node did not refuse it.
    """

    number: int
    hash: str
    height: int
    worker: str
    data: str
    result: Result | None = None
    why: str = ""
    matures_at: int = 0
    """The height of the first block in which its reward can be spent; 0 once that was reported."""

    @property
    def subject(self) -> str:
        """The subject of this block's records."""
        return f"block-{self.number}"


class BlockPaid(_PoolRecord, frozen=True, tag=2):
    """When the block with this number was found, whom it pays, and how many satoshis."""

    number: int
    timestamp: int
    pays: str
    reward: int

    @property
    def subject(self) -> str:
        """The subject of this record."""
        return f"paid-{self.number}"


class PoolMarked(_PoolRecord, frozen=True, tag=3):
    """What stands in the coinbases of this pool, and the height of the block that it searches.

    So after a restart it knows where to look for its own blocks.
    """

    mark: bytes
    height: int = 0


class WorkerRecent(_PoolRecord, frozen=True, tag=4):
    """The last week of a worker whose first share came at the Unix time `since`.

    `slots` and `hours` are the sums of `work_history.Slots`; the numbers are those of the newest.
    """

    worker: str
    since: int
    slot: int
    slots: bytes
    hour: int
    hours: bytes

    @property
    def subject(self) -> str:
        """The subject of this record."""
        return recent_subject(self.worker)


def recent_subject(worker: str) -> str:
    """The subject of a worker's `WorkerRecent`."""
    return f"recent-{worker}"


class WindowWork(_PoolRecord, frozen=True, tag=5):
    """Work of output scripts in a slice of the window that blocks pay for; see `share_window`."""

    number: int
    works: tuple[tuple[bytes, float], ...]


class BlockShared(_PoolRecord, frozen=True, tag=6):
    """How the addresses that share the block with this number are paid.

    `outputs` are the satoshis and the script of each. The others are the fields of a `Split`.
    Earlier versions wrote no `total`.
    """

    number: int
    outputs: tuple[tuple[int, bytes], ...]
    works: tuple[tuple[bytes, float], ...]
    room: int
    parent: bytes
    total: float = 0.0

    @property
    def subject(self) -> str:
        """The subject of this record."""
        return f"shared-{self.number}"


class PoolKeyed(_PoolRecord, frozen=True, tag=7):
    """The public key for Stratum V2 that the pool had last, as its devices know it."""

    key: str


def window_subject(number: int) -> str:
    """The subject of the records of a slice."""
    return f"window-{number}"


OfBlocks = BlockKept | BlockPaid | BlockShared | PoolMarked
"""The records from which the found blocks are restored."""

Record = SharesCounted | WorkerRecent | WindowWork | PoolKeyed | OfBlocks

encode_record, decode_record = record_codec(Record)
