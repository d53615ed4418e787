"""How much of one miner's time each user has had. `fair_share.py` has the rule that it serves."""

from __future__ import annotations

from collections.abc import Collection

import msgspec

from nonsuch.networks.pool.server.job import Job

LEAD_MAX = 2.0
"""Shard times that a user may be ahead of the clock, and still get express leases. Its usual leases
alone put it ahead by less."""

LAG_MAX = 1.0
"""Shard times that a user may be behind the clock, and so may later take from others."""

TURN_PART = 0.5
"""Shard times by which the user in turn may pass the others. So a short job with its small shards
ends in one turn, and does not stay in the queue for many. A longer lease ends the turn."""

ABSENT_USERS_MAX = 16
"""Users without a queued job that an account may remember. It forgets those behind first."""


class Usage(msgspec.Struct, eq=False):
    """The `seconds` of a user at one miner, or of one of its `flows`.

    A user has an `express_debt`: the time of its express leases that its other leases have not
    matched. A flow has the `credits` of its seats, the seat whose `turn` it is, and the `seat`
    that pays for the next lease.
    """

    seconds: float
    is_new: bool = True
    flows: Account = msgspec.field(default_factory=lambda: Account())
    passed: tuple[object, int] = (None, 0)
    express_debt: float = 0.0
    credits: dict[int, float] = {}
    turn: int | None = None
    seat: int | None = None
    was_out_of_turn: bool = False


class Account(msgspec.Struct, eq=False):
    """The `usages` of one miner by user. Times are seconds of the whole miner, with all slots.

    `shard_seconds` is how long the miner should search a shard.
    """

    shard_seconds: float = 0.0
    clock: float = 0.0
    usages: dict[str, Usage] = {}
    _in_turn: Usage | None = None
    _was_out_of_turn: bool = False

    def usage(self, user: str) -> Usage:
        """That of this user, which starts at the clock."""
        usage = self.usages.get(user)
        if usage is None:
            usage = self.usages[user] = Usage(self.clock)
        return usage

    def open(self, users: Collection[str]) -> None:
        """If the account is empty, these users have waited since the same time."""
        for user in () if self.usages else users:
            self.usage(user)

    def in_turn(self, users: Collection[str]) -> list[tuple[str, Usage]]:
        """These users, in the order in which they should be served."""
        if len(self.usages) > 2 * len(users) + ABSENT_USERS_MAX:
            self._forget_absent_users(users)
        usages = [(user, self.usage(user)) for user in users]
        if len(usages) > 1:
            usages.sort(key=lambda pair: self._turn_sort_key(pair[1]))
        return usages

    def _turn_sort_key(self, usage: Usage) -> tuple[bool, float]:
        margin = TURN_PART * self.shard_seconds if usage is self._in_turn else 0.0
        return self._was_out_of_turn or not usage.is_new, usage.seconds - margin

    def _forget_absent_users(self, users: Collection[str]) -> None:
        absent = sorted((self.usages[user].seconds, user) for user in self.usages.keys() - users)
        for _, user in absent[: len(absent) - ABSENT_USERS_MAX // 2]:
            del self.usages[user]

    def take_turn(self, user: str, shards: float) -> Usage:
        """This user gets the miner's next lease, for `shards` shard times."""
        usage = self.usage(user)
        self._was_out_of_turn = usage.is_new and not self._was_out_of_turn
        if not self._was_out_of_turn:
            self._in_turn = usage if shards < TURN_PART else None
        usage.is_new = False
        usage.seconds = max(usage.seconds, self.clock - LAG_MAX * self.shard_seconds)
        # Users whose jobs the miner cannot search slow the clock down.
        self.clock = max(self.clock, usage.seconds - LAG_MAX * self.shard_seconds)
        return usage

    def is_far_ahead(self, user: str) -> bool:
        """Whether this user has had much more than an equal part."""
        return self.usage(user).seconds > self.clock + LEAD_MAX * self.shard_seconds

    def is_in_debt(self, user: str) -> bool:
        """Whether this user's express leases have had much more time than its other ones."""
        return self.usage(user).express_debt > LEAD_MAX * self.shard_seconds

    def add_debt(self, user: str, seconds: float) -> None:
        """Add to a user's `express_debt`, or subtract from it. One lease can end a debt."""
        usage, most = self.usage(user), (LEAD_MAX + 1) * self.shard_seconds
        usage.express_debt = max(0.0, min(usage.express_debt + seconds, most))

    def charge(self, job: Job, seconds: float) -> None:
        """Add to the time of a job's user and flow; a negative time corrects an earlier charge."""
        usage = self.usage(job.user)
        usage.seconds += seconds
        usage.flows.usage(job.flow).seconds += seconds

    def advance(self, seconds: float, users: int) -> None:
        """The miner has searched for this time, while this many users had queued jobs."""
        self.clock += seconds / max(1, users)

    def close_if_even(self, user: str) -> None:
        """Only this user has a queued job: forget all users, unless another one is still ahead."""
        if all(name == user or usage.seconds <= self.clock for name, usage in self.usages.items()):
            self.usages.clear()
