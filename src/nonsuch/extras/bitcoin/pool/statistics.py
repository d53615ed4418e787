"""The state of a Stratum pool at one moment."""

from __future__ import annotations

from typing import Annotated, ClassVar

import msgspec

from nonsuch.reporting import Counter, Gauge


class MinerStatistics(msgspec.Struct, frozen=True, kw_only=True):
    """A connected miner. Its `rate`, in hashes a second, is estimated from its shares."""

    worker: str
    address: str
    program: str
    pays: str
    seconds: float
    difficulty: float
    rate: float
    shares: int
    stale: int
    refused: int
    best: float


class WorkerStatistics(msgspec.Struct, frozen=True, kw_only=True):
    """All shares that a worker has ever had accepted; `hashes` is the expected work for them.

    `seen_at` is the Unix time of the last one; 0 if only an earlier version has counted them. The
    worker has `miners` connected now.

    The next block pays `next_reward` satoshis to the address `pays`: if the miners share it,
    whichever of them finds it, and otherwise if this worker does.
    """

    worker: str
    shares: int
    hashes: float
    best: float
    seen_at: int = 0
    pays: str = ""
    miners: int = 0
    next_reward: int = 0


class BlockStatistics(msgspec.Struct, frozen=True, kw_only=True):
    """A found block on disk. `result` is won, lost, refused or unreached, or empty until then.

    `found_at` is the Unix time in its header, and `reward` is in satoshis. If an earlier version
    has written the journal, both are 0 and `pays` is empty. If several addresses share the block,
    `parts` has the satoshis of each.
    """

    block: str
    height: int
    worker: str
    result: str
    why: str
    found_at: int = 0
    pays: str = ""
    reward: int = 0
    parts: dict[str, int] = {}


class SharedPart(msgspec.Struct, frozen=True):
    """An address's part of the work in the window, and its satoshis of the next block."""

    address: str
    part: float
    reward: int


class Sharing(msgspec.Struct, frozen=True):
    """How miners share the next block: by the last `hashes`, of which a part is `filled`."""

    hashes: float
    filled: float
    parts: tuple[SharedPart, ...]


class PoolStatistics(msgspec.Struct, frozen=True, kw_only=True):
    """A pool. Counts start with it; some workers and blocks are older. All lists are bounded."""

    metrics_prefix: ClassVar = "nonsuch_bitcoin_pool"

    chain: str
    seconds: float
    height: Annotated[int, Gauge("Height of the block that is searched")]
    """0 before the node has answered."""

    difficulty: Annotated[float, Gauge("Difficulty of that block")]
    node_trouble: str
    """What is wrong with the node; empty if it answers."""

    connections: Annotated[int, Gauge("Open connections")]
    miners: Annotated[int, Gauge("Miners connected")]
    rate: Annotated[float, Gauge("Hashes per second of all miners, estimated from their shares")]
    shares: Annotated[int, Counter("Shares accepted")]
    refused: Annotated[dict[str, int], Counter("Shares refused, by cause")]
    """The causes are stale, duplicate, low_difficulty and other."""

    blocks_found: Annotated[int, Counter("Blocks found")]
    blocks: Annotated[dict[str, int], Counter("Verdicts of the node on found blocks, by result")]
    """The results are won, lost, refused and unreached. A replaced block has won, and then lost."""

    blocks_in_chain: Annotated[int, Gauge("Blocks found that are in the best chain")] = 0

    dropped: Annotated[int, Counter("Connections closed by the pool")]
    workers: Annotated[int, Gauge("Workers whose shares are counted")]
    miners_described: tuple[MinerStatistics, ...]
    workers_described: tuple[WorkerStatistics, ...]
    blocks_described: tuple[BlockStatistics, ...] = ()
    sharing: Sharing | None = None
    """None if each block pays only its finder."""

    node_reached: Annotated[bool, Gauge("1 if a Bitcoin node gives usable templates, else 0")] = (
        True
    )
    port_open: Annotated[bool, Gauge("1 if miners can connect, else 0")] = True
    outage: str = ""
    """Why the pool has closed its port; empty if it is open."""


class PoolWeek(msgspec.Struct, frozen=True):
    """Hashes a second in each hour of the last week, the oldest first: of some workers, and of all.

    The last hour began at the Unix time `at`, and is not over yet.
    """

    at: int
    rates: tuple[float, ...]
    workers: dict[str, tuple[float, ...]]


class PoolUrl(msgspec.Struct, frozen=True):
    """What people type into a device that is to mine for the pool."""

    url: str


_WORKER = ("address", "worker")


class MeasuredPool(PoolStatistics, frozen=True, kw_only=True):
    """The same with the numbers of the workers that sent the latest shares, for `--metrics`."""

    worker_hashes_per_second: Annotated[
        dict[tuple[str, ...], float],
        Gauge("Hashes per second of a worker in the last 5m, 1h, 1d or 1w", (*_WORKER, "window")),
    ]
    worker_shares: Annotated[
        dict[tuple[str, ...], float], Counter("Shares of a worker, also before a restart", _WORKER)
    ]
    worker_best_session: Annotated[
        dict[tuple[str, ...], float],
        Gauge("Difficulty of a worker's best share since it connected", _WORKER),
    ]
    worker_best: Annotated[
        dict[tuple[str, ...], float], Gauge("Difficulty of a worker's best share ever", _WORKER)
    ]
    worker_last_share_timestamp_seconds: Annotated[
        dict[tuple[str, ...], float], Gauge("Unix time of a worker's last share", _WORKER)
    ]
    next_block_expected_seconds: Annotated[
        dict[tuple[str, ...], float],
        Gauge("Average time until an address finds a block", ("address",)),
    ]
