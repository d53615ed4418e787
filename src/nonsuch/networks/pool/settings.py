"""The settings of a pool: one frozen record, from the command line, a test or a simulation."""

from __future__ import annotations

import functools
from typing import Annotated

from nonsuch.errors import LocalError
from nonsuch.networks.pool.messages import ASK_WORDS
from nonsuch.settings import COUNT, PART, SECONDS, Setting, Settings
from nonsuch.work.puzzle import Puzzle

USERS_MIN = 4
"""By default, it takes this many users to fill a pool."""

Mebibytes = Annotated[
    int, Setting("Maximum memory for one thread's hashes, in MiB", "MIB", least=1)
]
Seconds = Annotated[float, SECONDS.with_help("Maximum expected seconds for one hash")]


def hash_seconds(puzzle: Puzzle) -> float:
    """About how long one hash of this puzzle takes."""
    function = puzzle.function
    return function.seconds + function.byte_seconds * (len(puzzle.prefix) + len(puzzle.suffix))


class HashLimits(Settings, frozen=True):
    """How much memory and time one hash may take. A pool and each miner have their own limits.

    Both follow from the parameters of the function, so a job is refused before it is hashed.
    """

    mebibytes_max: Mebibytes = 256
    """Enough for the parameters that OWASP advises for passwords: scrypt with 128 MiB."""

    seconds_max: Seconds = 2.0
    """A hash cannot be interrupted, so Ctrl-C may take this long."""

    def check(self, puzzle: Puzzle, node: str) -> None:
        """Raise `LocalError` if a hash needs more. `node` is "pool" or "miner", for the message."""
        function = puzzle.function
        mebibytes, seconds = function.memory >> 20, hash_seconds(puzzle)
        if mebibytes > self.mebibytes_max:
            needs, option = f"{mebibytes:,} MiB", f"{self.mebibytes_max:,} MiB (--hash-memory)"
        elif function.is_slow and seconds > self.seconds_max:
            needs, option = f"about {seconds:.3g} s", f"{self.seconds_max:g} s (--hash-seconds)"
        else:
            return
        raise LocalError(
            f"one hash of {function.family} with these parameters needs {needs}, and the {node}"
            f" allows {option}: choose smaller parameters, or raise the limit"
        )


class PoolSettings(Settings, frozen=True):
    """The settings of a pool. Times are in seconds."""

    name: str = "pool"
    """The pool's name, as its peers see it."""

    token: str = ""
    """The token that a peer must send in its hello; if it is empty, every peer may join."""

    token_advice: str = ""
    """What follows the reason in the refusal of a peer without that token."""

    shard_seconds: Annotated[
        float, SECONDS.with_help("Seconds that a miner should need for a shard")
    ] = 2.0
    """How long a miner should search one shard. Long enough to need few messages, short enough to
    lose little when a miner disappears."""

    shard_nonces: Annotated[
        int | None, Setting("Fixed number of nonces in a shard", usual="by rate", least=1)
    ] = None
    """A fixed shard size, for lessons and measurements; None follows each miner's rate."""

    lease_seconds: Annotated[
        float, SECONDS.with_help("Seconds of silence after which a miner loses its shards")
    ] = 3.0
    """A miner that is silent for this long loses its leases, as in LiteMiner."""

    hello_seconds: Annotated[float, SECONDS] = 5.0
    """A miner or client must say hello within this time after it has connected."""

    idle_seconds: Annotated[float, SECONDS] = 60.0
    """A connection without messages is closed after this time: four heartbeats of an idle miner
    that wants no answers."""

    audit_fraction: Annotated[
        float, PART.with_help("Fraction of shards that are audited (searched again)")
    ] = 0.01
    """The fraction of all shards that is audited (searched again)."""

    blind_audit_fraction: Annotated[
        float, PART.with_help("The same fraction for LiteMiner miners")
    ] = 0.05
    """The fraction that is audited for miners whose protocol cannot carry shares, unless
    `--audit` is 1."""

    connections_max: Annotated[int, COUNT.with_help("Maximum number of connections")] = 20_000
    """Connections at once; the pool refuses further ones."""

    jobs_max: Annotated[int, COUNT.with_help("Maximum number of unfinished jobs")] = 50_000
    """Jobs that are queued, running or paused at once; the pool refuses further ones."""

    jobs_per_client_max: Annotated[int, COUNT] = 12_500
    """Jobs of one user: this or 25 % of `--jobs`, whichever is more, but never over 90 %."""

    job_bytes_max: Annotated[int, COUNT] = 2**29
    """Bytes of the puzzles and proofs of all open jobs; one user may have a quarter. The answers
    that no client has fetched have a separate limit of the same size."""

    requests_max: Annotated[int, Setting(least=2 * ASK_WORDS)] = 8192
    """Requests that a client may send in a second. It may send them all at once."""

    finished_max: Annotated[int, Setting(least=0)] = 20_000
    """Answers that the pool keeps for clients that come back, or `--jobs` if that is more. It
    deletes those of the user that holds the most, and first those that a client has fetched."""

    error_budget: Annotated[int, COUNT] = 1000
    """The pool closes a connection whose errors cost more. The budget refills in an hour."""

    refuses_jobs: str = ""
    """The reason why this pool refuses jobs from clients; empty if it accepts them."""

    watched: bool = False
    """Report every lease and its result, for a dashboard. Otherwise only the miners report them."""

    hash_mebibytes_max: Mebibytes = HashLimits().mebibytes_max
    """Memory for one hash; the pool refuses a job that needs more."""

    hash_seconds_max: Seconds = HashLimits().seconds_max
    """Time for one hash, estimated from its parameters; the pool refuses a slower function."""

    audits_max: Annotated[int, COUNT] = 4096
    """While this many audits wait, a miner gets a shard only after an audit. At twice as many, no
    miner gets a shard. The pool skips no audit."""

    leases_max: Annotated[int, COUNT] = 2**17
    """Open leases at once. Any miner may take leases from the first half. The second half is
    divided equally between all miners, so that miners that join later get work too."""

    @property
    def hash_limits(self) -> HashLimits:
        """Both limits."""
        return _hash_limits(self.hash_mebibytes_max, self.hash_seconds_max)


_hash_limits = functools.lru_cache(maxsize=1)(HashLimits)
"""A pool needs its limits for each job, and new settings are checked field by field."""
