"""The messages of Stratum v1, the protocol between Bitcoin miners and pools.

    miner → pool      Configure · Subscribe · Authorize · SuggestDifficulty ·
                      SubscribeExtranonce · Submit                              requests
    pool  → miner     Configured · Subscribed · Accepted · Refused              answers
    pool  → miner     SetDifficulty · Notify · SetExtranonce · SetVersionMask ·
                      ShowMessage · Reconnect                                   no answer
    pool  → miner     Ping · GetVersion                                         requests
    miner → pool      Answer

A message that a wire cannot read, but can answer, arrives as `Invalid`.

**Ids.** An id is kept as JSON text, for example `b"4"`, `b'"a"'` or `b"null"`, and goes back as it
came. It does not identify a request: minerd sends 4 with each share. So the pool answers every
share once, in order. Answers to other requests may overtake these.

**Hashes** are bytes in the order that a block has. People and nodes write them in reverse.
"""

from __future__ import annotations

import re
from enum import IntEnum

import msgspec

from nonsuch.extras.bitcoin.difficulty import NUMBER, UNITS, read_difficulty

NO_ID = b"null"

_OPTION = re.compile(
    rf"(?:^|[\s,;&])(d|diff|difficulty|fd)\s?[=:]\s?({NUMBER}[{''.join(UNITS)}]?)(?=$|[\s,;&])",
    re.IGNORECASE,
)
"""A difficulty in a password, for example `x,d=512`. Phones begin a text with a capital `D`."""

_USER = re.compile(
    rf"(?P<account>[^.+]*)(?:\+(?P<first>{NUMBER}))?"
    rf"(?:\.(?P<worker>.*?))?(?:\+(?P<last>{NUMBER}))?",
    re.DOTALL,
)
"""A user name: `ADDRESS`, `ADDRESS.WORKER`, and either with `+DIFFICULTY`."""


class Code(IntEnum):
    """Why a pool refuses a request. Other pools also use other numbers."""

    OTHER = 20
    STALE = 21
    DUPLICATE = 22
    LOW_DIFFICULTY = 23
    UNAUTHORIZED = 24
    NOT_SUBSCRIBED = 25


class _StratumMessage(msgspec.Struct, frozen=True):
    """A message in either direction."""


class _WithId(_StratumMessage, frozen=True):
    """A request or the answer to it, which has the same id."""

    id: bytes


class Configure(_WithId, frozen=True):
    """Which extensions the miner knows (BIP 310). This may be its first message.

    `version_mask` has the bits of a block's version that it can change. A pool that agrees to
    `minimum-difficulty` gives it no share difficulty below `difficulty_min`.
    """

    extensions: tuple[str, ...]
    version_mask: int = 0xFFFFFFFF
    difficulty_min: float | None = None


class Configured(_WithId, frozen=True):
    """Which of these extensions the pool uses, and the bits that the miner may change."""

    extensions: dict[str, bool]
    version_mask: int | None = None


class Subscribe(_WithId, frozen=True):
    """The miner asks for its part of the work. `session` is that of its last connection."""

    agent: str = ""
    session: str = ""


class Subscribed(_WithId, frozen=True):
    """The miner's part: coinbases with `extranonce1`, and any `extranonce2_size` bytes after it."""

    session: str
    extranonce1: bytes
    extranonce2_size: int


class Wanted(msgspec.Struct, frozen=True):
    """A share difficulty that a person chose. If it `is_fixed`, the pool should never change it."""

    difficulty: float
    is_fixed: bool = False


class Authorize(_WithId, frozen=True):
    """The miner names its owner. A person typed both texts into the device."""

    user: str
    password: str = ""

    @property
    def account(self) -> str:
        """The user without worker and difficulty; usually the address that is paid."""
        return self._split_user_name()[0]

    @property
    def worker(self) -> str:
        """The name of the device, if the user name has one."""
        return self._split_user_name()[1]

    @property
    def wanted(self) -> Wanted | None:
        """The difficulty in the password (`d=`, `diff=`, or `fd=` if fixed) or the user name."""
        for option, digits in _OPTION.findall(self.password):
            if difficulty := read_difficulty(digits):
                return Wanted(difficulty, option.lower() == "fd")
        difficulty = read_difficulty(self._split_user_name()[2])
        return Wanted(difficulty) if difficulty else None

    def _split_user_name(self) -> tuple[str, str, str]:
        match = _USER.fullmatch(self.user)
        if match is None:
            account, _, worker = self.user.partition(".")
            return account, worker, ""
        return match["account"], match["worker"] or "", match["first"] or match["last"] or ""


class SuggestDifficulty(_WithId, frozen=True):
    """The share difficulty that the miner would like. `mining.suggest_target` is read as this."""

    difficulty: float


class SubscribeExtranonce(_WithId, frozen=True):
    """The miner understands `SetExtranonce`."""


class Submit(_WithId, frozen=True):
    """A share: the parts of a header that the miner chose.

    `version_bits` are those inside the agreed mask, or None if it did not change any.
    """

    user: str
    job: str
    extranonce2: bytes
    timestamp: int
    nonce: int
    version_bits: int | None = None


class Accepted(_WithId, frozen=True):
    """Yes: to any request but `Configure` and `Subscribe`."""


class Refused(_WithId, frozen=True):
    """No, and why. `code` is a `Code`, or another pool's own number."""

    code: int
    reason: str


class SetDifficulty(_StratumMessage, frozen=True):
    """The share difficulty from the next `Notify` on."""

    difficulty: float


class Notify(_StratumMessage, frozen=True):
    """A job. The coinbase is `coinbase1`, `extranonce1`, `extranonce2` and `coinbase2`.

    After a job that `is_clean`, shares of older jobs are stale.
    """

    job: str
    parent: bytes
    coinbase1: bytes
    coinbase2: bytes
    branches: tuple[bytes, ...]
    version: int
    bits: int
    timestamp: int
    is_clean: bool = False


class SetExtranonce(_StratumMessage, frozen=True):
    """Another part of the work, from the next `Notify` on."""

    extranonce1: bytes
    extranonce2_size: int


class SetVersionMask(_StratumMessage, frozen=True):
    """The bits of a version that the miner may change from now on."""

    version_mask: int


class ShowMessage(_StratumMessage, frozen=True):
    """A text for the miner's owner."""

    text: str


class Reconnect(_StratumMessage, frozen=True):
    """Connect again after `wait_seconds`. An empty host and port 0 mean the present ones."""

    host: str = ""
    port: int = 0
    wait_seconds: float = 0


class Ping(_WithId, frozen=True):
    """Is the miner there? It answers `pong`."""


class GetVersion(_WithId, frozen=True):
    """Which program is the miner? It answers with its name and version."""


class Answer(_WithId, frozen=True):
    """A miner's answer. The text is empty if it is an error or something else."""

    text: str


class Invalid(_WithId, frozen=True):
    """A call with an unknown method or invalid parameters.

    A pool answers it with `Refused`. A miner ignores it, except for its log.
    """

    method: str
    reason: str
