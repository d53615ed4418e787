"""What a search is asked for. Three questions, each a small frozen value.

They are values because they travel: from a command line into threads, or from the core of a node,
which never hashes, to the driver that does.
"""

from __future__ import annotations

from dataclasses import dataclass

from nonsuch.work.target import Target, check_target


@dataclass(frozen=True, slots=True)
class First:
    """Find the first nonce, from the start of the range, whose rank the target admits.

    >>> goal = nonsuch.First(nonsuch.Target.from_zero_digits(4))
    >>> nonsuch.search("hello", range(100_000), goal).proof.nonce
    60067
    """

    target: Target

    def __post_init__(self) -> None:
        check_target(self.target)


@dataclass(frozen=True, slots=True)
class Lowest:
    """Find the nonce with the smallest rank in the range; the smallest such nonce on a tie.

    >>> nonsuch.search("hello", range(1000), nonsuch.Lowest()).proof.hexdigest[:8]
    '001b9254'
    """


@dataclass(frozen=True, slots=True)
class Shares:
    """Find every nonce whose rank `limit` admits; stop after the first that `until` admits.

    Choose a limit that few nonces meet, since all of them are kept. With `until` None the
    whole range is searched. The first nonce that `until` admits is found whether or not it meets
    `limit` too.

    >>> goal = nonsuch.Shares(nonsuch.Target.from_zero_digits(2))
    >>> nonsuch.search("hello", range(2000), goal).shares
    (227, 1216, 1377)
    """

    limit: Target
    until: Target | None = None

    def __post_init__(self) -> None:
        check_target(self.limit)
        if self.until is not None:
            check_target(self.until)


@dataclass(frozen=True, slots=True)
class TrialShares(Shares):
    """`Shares` of a few nonces, found by the code that a search of `stands_for` nonces would use.

    The search waits for that code. A pool tests a new miner in this way. Each GPU that such a
    search would use also searches all these nonces, and is left out if it misses a share.
    """

    stands_for: int = 1


@dataclass(frozen=True, slots=True)
class TriedShares(Shares):
    """`Shares`, found without code and GPUs that only more than `tried` nonces would use.

    Nor does a GPU search that has not searched `TrialShares` of this hash function.
    """

    tried: int = 1


Goal = First | Lowest | Shares
"""What `search` is asked for: `First`, `Lowest` or `Shares`."""
