"""Events of a miner at a Stratum pool: log lines and displays are made of these."""

from __future__ import annotations

from nonsuch import reporting


class PoolReached(reporting.Fact, frozen=True):
    """The pool has answered, after `attempts` attempts."""

    address: str
    attempts: int


class ConnectionLost(reporting.Fact, frozen=True):
    """The connection is lost, or could not be made. Reported once for each loss."""

    why: str
    then: str = "trying again"


class PoolMoved(reporting.Fact, frozen=True):
    """The pool asked the miner to connect again: after `seconds`, at `port`; 0 is the same port."""

    port: int
    seconds: float


class PoolMessage(reporting.Fact, frozen=True):
    """A text from the pool for the owner of the miner."""

    text: str


class RequestIgnored(reporting.Fact, frozen=True):
    """The pool sent a message that the miner does not follow. Reported once for each method."""

    method: str
    reason: str


class RequestLeftOut(reporting.Fact, frozen=True):
    """The pool hung up before it answered this optional request. It is not sent again."""

    method: str


class VersionRollingStopped(reporting.Fact, frozen=True):
    """The pool has refused the first shares with changed version bits. The miner sends no more."""

    then: str = "mining without it"


class DifficultySet(reporting.Fact, frozen=True):
    """The pool has set another share difficulty, for the jobs that follow."""

    difficulty: float


class JobTaken(reporting.Fact, frozen=True):
    """The miner searches a new job."""

    is_frequent = True

    job: str
    is_clean: bool


class JobRefused(reporting.Fact, frozen=True):
    """No block can come of a job. Reported once, until a possible job arrives."""

    reason: str


class ShareAccepted(reporting.Fact, frozen=True):
    """The pool has accepted a share, whose hash meets this difficulty."""

    is_frequent = True

    job: str
    difficulty: float


class ShareRefused(reporting.Fact, frozen=True):
    """The pool has refused a share; the code 21 means that it came too late."""

    is_frequent = True

    job: str
    code: int
    reason: str


class SharesRefused(reporting.Fact, frozen=True):
    """The pool has refused this number of shares in a row. `reason` is that of the last."""

    shares: int
    reason: str


class BlockFound(reporting.Fact, frozen=True):
    """A share whose hash is low enough for a block. The pool decides what comes of it."""

    block: str
    job: str
