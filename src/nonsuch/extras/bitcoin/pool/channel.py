"""A miner at a Stratum pool: its user, its extranonce, and the terms of its jobs.

Each miner has a *channel*, which belongs to a connection. In Stratum v1 a connection has one.

Two miners with the same extranonce1 would do the same work. A miner that connects again names its
last session, which is its extranonce1 in hex, and gets it back unless another miner has it. Then it
may send the shares that it has found in the meantime: cgminer and BFGMiner do so for two minutes.
"""

from __future__ import annotations

import random
from collections.abc import Iterable
from enum import Enum, auto
from typing import ClassVar

import msgspec

from nonsuch import core
from nonsuch.extras.bitcoin import messages
from nonsuch.extras.bitcoin.pool.jobs import EXTRANONCE1_BYTES, Work
from nonsuch.extras.bitcoin.pool.payout import Payee
from nonsuch.extras.bitcoin.pool.statistics import MinerStatistics
from nonsuch.extras.bitcoin.pool.vardiff import Vardiff
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.work.target import Target

MINER = "miner"
"""The role of a connection whose user was accepted, or that is set up for Stratum V2."""

REQUEST_COST = 1
"""NerdMiner sends 120 requests an hour that are not shares."""

TERMS_MAX = 16
"""A miner's difficulty hardly changes more often while a job lasts. Older jobs become stale."""

LEFT_MAX = 1000
"""Lost connections whose miners may return."""

_NUMBERS = 2 ** (8 * EXTRANONCE1_BYTES)


class Terms(msgspec.Struct, frozen=True):
    """What holds for a miner's jobs with the number `first` and later ones."""

    first: int
    difficulty: float
    target: Target
    version_mask: int


class Channel(msgspec.Struct, eq=False):
    """A miner on the connection `peer`. It has a `vardiff` as soon as it gets jobs.

    `job` is the number of its last job. `seen` has the hashes of its shares. Shares of jobs before
    `clean_from` are stale, as in `Jobs`. Its work counts for `payee`, and its blocks pay
    `rewarded`: the same, or all miners that share them.
    """

    may_return: ClassVar[bool] = True
    """Whether its miner can ask for the same extranonce1 on another connection."""

    peer: int
    address: str
    since: float
    program: str = ""
    extranonce1: bytes = b""
    account: str = ""
    worker: str = ""
    payee: Payee | None = None
    rewarded: Payee | None = None
    version_mask: int = 0
    wanted: messages.Wanted | None = None
    suggested: float | None = None
    difficulty_min: float = 0.0
    vardiff: Vardiff | None = None
    sent_difficulty: float = 0.0
    job: int = 0
    clean_from: int = 0
    terms: list[Terms] = msgspec.field(default_factory=list)
    seen: set[int] = msgspec.field(default_factory=set)
    shares: int = 0
    stale: int = 0
    refused: int = 0
    best: float = 0.0

    def terms_of(self, job: int) -> Terms | None:
        """What holds for a job; None if this miner did not get it, or it is too old."""
        if job <= self.job:
            for terms in reversed(self.terms):
                if terms.first <= job:
                    return terms
        return None

    def add_terms(self, terms: Terms) -> None:
        """From now on these terms hold."""
        self.terms.append(terms)
        del self.terms[:-TERMS_MAX]

    def job_messages(
        self, work: Work, payee: Payee, difficulty: float, *, is_clean: bool
    ) -> list[object]:
        """The messages for its latest `job`: a new difficulty comes before it."""
        notice = work.notify(self.job, payee.script, self.version_mask, is_clean=is_clean)
        if difficulty == self.sent_difficulty:
            return [notice]
        return [messages.SetDifficulty(difficulty), notice]

    def statistics(self, now: float) -> MinerStatistics:
        """What the miner has done on this connection."""
        return MinerStatistics(
            worker=self.worker,
            address=self.address,
            program=self.program,
            pays="" if self.payee is None else self.payee.address,
            seconds=now - self.since,
            difficulty=0.0 if self.vardiff is None else self.vardiff.difficulty,
            rate=0.0 if self.vardiff is None else self.vardiff.hashes_per_second(now),
            shares=self.shares,
            stale=self.stale,
            refused=self.refused,
            best=self.best,
        )


class Stage(Enum):
    """How far a connection has come in the first messages of Stratum V2."""

    CONNECTED = auto()
    KEY_SHOWN = auto()
    SET_UP = auto()


class MinerSession(core.Session, eq=False, kw_only=True):
    """A connection, and its channels by their numbers.

    The other fields are for Stratum V2: `opened` counts its channels, also those that have ended.
    """

    channels: dict[int, Channel] = msgspec.field(default_factory=dict)
    stage: Stage = Stage.CONNECTED
    program: str = ""
    opened: int = 0


class Extranonces:
    """The extranonce1 of each channel, and the lost connections whose miners may return."""

    def __init__(self, rng: random.Random) -> None:
        self._taken: set[bytes] = set()
        self._disconnected: BoundedDict[bytes, Channel] = BoundedDict(LEFT_MAX)
        self._next = rng.randrange(_NUMBERS)

    def free(self, channel: Channel) -> None:
        """The connection has ended."""
        self._taken.discard(channel.extranonce1)
        if channel.terms and channel.may_return:
            self._disconnected[channel.extranonce1] = channel

    def resume(self, channel: Channel) -> None:
        """Let a miner that has returned, and has a job, also send shares of its earlier jobs."""
        earlier = self._disconnected.pop(channel.extranonce1, None)
        if earlier is not None and channel.terms:
            channel.terms[:0] = earlier.terms
            channel.seen, channel.clean_from = earlier.seen, earlier.clean_from

    def forget_disconnected(self) -> None:
        """The jobs of lost connections have ended."""
        self._disconnected.clear()

    def assign(self, channel: Channel, earlier: str) -> bool:
        """Give a channel its extranonce1. Returns whether it is that of an `earlier` session."""
        try:
            wanted = bytes.fromhex(earlier)
        except ValueError:
            wanted = b""  # Another pool has sent it.
        is_back = len(wanted) == EXTRANONCE1_BYTES and wanted not in self._taken
        channel.extranonce1 = wanted if is_back else self._next_free_extranonce()
        self._taken.add(channel.extranonce1)
        return is_back

    def _next_free_extranonce(self) -> bytes:
        while True:
            extranonce = self._next.to_bytes(EXTRANONCE1_BYTES, "big")
            self._next = (self._next + 1) % _NUMBERS
            if extranonce not in self._taken:
                return extranonce

    def check(self, channels: Iterable[Channel]) -> None:
        """Assert every invariant."""
        assigned = [channel.extranonce1 for channel in channels if channel.extranonce1]
        assert len(assigned) == len(set(assigned)), "two miners do the same work"
        assert set(assigned) == self._taken
