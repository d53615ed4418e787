"""The rows of a Stratum pool as the browser gets them. Rewards are in satoshis."""

from __future__ import annotations

from typing import Literal

import msgspec

FoundState = Literal["sent", "won", "lost", "refused"]


class Worker(msgspec.Struct):
    """The `miners` with one user name.

    The next block pays `reward` satoshis to the address `pays`: if all miners share it, whichever
    of them finds it, and otherwise if these do. The reward is null before their first share.

    `difficulty` is that of their shares, or the highest if they differ. Shares count from their
    connection on. `best` is the difficulty of the best share ever, and `why` is what was wrong with
    the last one that was refused. The last accepted one came at `seen`. They have `won` blocks.
    """

    pays: str = ""
    miners: int = 0
    difficulty: float = 0.0
    shares: int = 0
    stale: int = 0
    refused: int = 0
    best: float = 0.0
    why: str = ""
    seen: int | None = None
    won: int = 0
    reward: int | None = None


class Week(msgspec.Struct):
    """Hashes a second of a worker, or of the whole pool, in each hour of a week, the oldest first.

    The last hour began at `at`, and is not over yet.
    """

    at: int
    rates: tuple[float, ...]


class FoundBlock(msgspec.Struct):
    """A block that a worker has found, and what became of it; a `sent` block is on the way.

    If an earlier version of the pool has found it, `at`, `pays` and `reward` are unknown.
    """

    block: str
    height: int
    worker: str
    state: FoundState = "sent"
    why: str = ""
    at: float | None = None
    pays: str = ""
    reward: int | None = None


class SharedPart(msgspec.Struct):
    """An address that shares the next block: its part of the work, and its satoshis."""

    part: float
    reward: int


class BitcoinTotals(msgspec.Struct):
    """The next block of the chain, all shares of a pool, and its number of blocks.

    `trouble` is what has been wrong with the Bitcoin node since `trouble_since`. It is empty if the
    node answers. After some minutes of trouble, `port_closed` is true. `best` is the difficulty of
    the best share. If miners share a block, they are paid for the last `share_window` hashes, of
    which the part `share_filled` is done. Miners connect to `url`, which is empty unless the pool's
    own process serves the page.
    """

    chain: str = ""
    height: int = 0
    difficulty: float = 0.0
    reward: int = 0
    transactions: int = 0
    trouble: str = ""
    trouble_since: float | None = None
    shares: int = 0
    stale: int = 0
    refused: int = 0
    best: float = 0.0
    found: int = 0
    won: int = 0
    share_window: float = 0.0
    share_filled: float = 0.0
    url: str = ""
    port_closed: bool = False
