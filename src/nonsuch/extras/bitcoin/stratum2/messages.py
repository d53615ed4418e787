"""The messages of Stratum V2's mining protocol, between a pool and a miner or a proxy.

    The miner sends                   and the pool answers
    Hello                             KeyShown
    SetupConnection                   SetupAccepted · SetupRefused
    OpenStandard · OpenExtended       StandardOpened · ExtendedOpened · OpenRefused
    StandardShare · ExtendedShare     SharesAccepted · ShareRefused
    UpdateChannel                     UpdateRefused, or nothing

The pool also sends jobs, `SetNewPrevHash`, `SetTarget`, `SetExtranoncePrefix` and `Reconnect`. Both
ends may send `CloseChannel`.

Each miner has a *channel*. In an extended channel it gets the coinbase and counts through its
extranonce, as in Stratum v1. In a standard channel it gets only a Merkle root.

A job without a `timestamp` is a *future* one: it begins with the `SetNewPrevHash` that names it,
which also ends all other jobs. Hashes are bytes in the order that a block has, and a target is a
little-endian number of 32 bytes. The specification is github.com/stratum-mining/sv2-spec; its
sections 3.6 and 5.3 have these messages, and `codec` has the names that they have there.
"""

from __future__ import annotations

from enum import IntFlag, StrEnum

import msgspec

from nonsuch.work.target import Target

VERSION = 2
MINING_PROTOCOL = 0

NUMBER_MAX = 2**32 - 1
"""Channels, jobs and shares have numbers of 32 bits."""

TEXT_BYTES_MAX = 255

VERSION_MASK = 0x1FFFFFE0
"""BIP 323: the bits of a version that miners may change. They include those of BIP 320."""

FIXED_VERSION = 1
"""The flag of a pool that allows no version rolling."""


class Needs(IntFlag):
    """The flags of a miner in `SetupConnection`."""

    STANDARD_JOBS = 1
    WORK_SELECTION = 2
    VERSION_ROLLING = 4


class Error(StrEnum):
    """The error codes of the reference implementation. Other pools may use other texts."""

    PROTOCOL = "unsupported-protocol"
    FLAGS = "unsupported-feature-flags"
    VERSION = "protocol-version-mismatch"
    UNKNOWN_USER = "unknown-user"
    INVALID_USER = "invalid-user-identity"
    TARGET = "max-target-out-of-range"
    EXTRANONCE_TOO_LARGE = "min-extranonce-size-too-large"
    HASH_RATE = "invalid-nominal-hashrate"
    STALE = "stale-share"
    DUPLICATE = "duplicate-share"
    LOW_DIFFICULTY = "difficulty-too-low"
    JOB = "invalid-job-id"
    CHANNEL = "invalid-channel-id"
    SHARE = "invalid-share"
    EXTRANONCE_SIZE = "bad-extranonce-size"
    VERSION_BIT = "invalid-non-rollable-version-bit"
    # The reference implementation has no codes for these limits.
    CHANNELS = "too-many-channels"
    ERRORS = "too-many-errors"


def target_bytes(target: Target) -> bytes:
    """A target as messages have it."""
    return target.value.to_bytes(32, "little")


def read_target(data: bytes) -> Target | None:
    """The target of a message; None if it is 0, which no miner can meet."""
    value = int.from_bytes(data, "little")
    return Target(value) if value else None


class Message(msgspec.Struct, frozen=True, gc=False):
    """A message in either direction."""


class Hello(Message, frozen=True):
    """The miner begins the handshake. Only the wires know the keys in it."""


class KeyShown(Message, frozen=True):
    """The pool's answer: a certificate, which is valid between two Unix times.

    It `is_signed` if the key that the miner knows has signed it, or if the miner knows no key.
    """

    is_signed: bool = True
    valid_from: int = 0
    valid_until: int = NUMBER_MAX


class SetupConnection(Message, frozen=True):
    """The miner's first message: what it speaks and needs, which pool it calls, and what it is."""

    protocol: int
    version_min: int
    version_max: int
    flags: int
    host: str
    port: int
    vendor: str
    hardware: str = ""
    firmware: str = ""
    device: str = ""


class SetupAccepted(Message, frozen=True):
    """The miner may open channels."""

    version: int
    flags: int


class SetupRefused(Message, frozen=True):
    """The pool will hang up. `flags` are those of the miner that it does not support."""

    flags: int
    code: str


class Open(Message, frozen=True):
    """The miner asks for a channel, with shares of `target_max` or harder ones.

    It expects to do `rate` hashes a second; a proxy without miners sends 0.
    """

    request: int
    user: str
    rate: float
    target_max: bytes


class OpenStandard(Open, frozen=True):
    """The miner asks for a standard channel."""


class OpenExtended(Open, frozen=True):
    """The miner asks for an extended channel."""

    extranonce_size_min: int


class StandardOpened(Message, frozen=True):
    """A standard channel and its first target. A pool may send one job to a whole `group`."""

    request: int
    channel: int
    target: bytes
    extranonce_prefix: bytes
    group: int


class ExtendedOpened(Message, frozen=True):
    """An extended channel. The miner chooses `extranonce_size` bytes after the prefix."""

    request: int
    channel: int
    target: bytes
    extranonce_size: int
    extranonce_prefix: bytes
    group: int


class OpenRefused(Message, frozen=True):
    """The miner gets no channel."""

    request: int
    code: str


class UpdateChannel(Message, frozen=True):
    """New values for those of `Open`. A proxy sends them if its miners have changed."""

    channel: int
    rate: float
    target_max: bytes


class UpdateRefused(Message, frozen=True):
    """The channel stays as it is."""

    channel: int
    code: str


class CloseChannel(Message, frozen=True):
    """A channel has ended, or all channels of a group."""

    channel: int
    reason: str


class StandardJob(Message, frozen=True):
    """A job for a standard channel."""

    channel: int
    job: int
    timestamp: int | None
    version: int
    merkle_root: bytes


class ExtendedJob(Message, frozen=True):
    """A job for an extended channel. The extranonces stand between `coinbase1` and `coinbase2`."""

    channel: int
    job: int
    timestamp: int | None
    version: int
    allows_rolling: bool
    branches: tuple[bytes, ...]
    coinbase1: bytes
    coinbase2: bytes


class SetNewPrevHash(Message, frozen=True):
    """A future job begins, and all others end. Later jobs have this `parent` and `bits` too."""

    channel: int
    job: int
    parent: bytes
    timestamp: int
    bits: int


class SetTarget(Message, frozen=True):
    """The target for shares of all jobs that have not begun."""

    channel: int
    target: bytes


class SetExtranoncePrefix(Message, frozen=True):
    """Another part of the work, for the jobs that follow."""

    channel: int
    extranonce_prefix: bytes


class Reconnect(Message, frozen=True):
    """Connect again. An empty host and port 0 mean the present ones."""

    host: str
    port: int


class Share(Message, frozen=True):
    """The parts of a header that the miner chose, with the whole version."""

    channel: int
    sequence: int
    job: int
    nonce: int
    timestamp: int
    version: int


class StandardShare(Share, frozen=True):
    """A share in a standard channel."""


class ExtendedShare(Share, frozen=True):
    """A share in an extended channel."""

    extranonce2: bytes


class SharesAccepted(Message, frozen=True):
    """`count` shares up to this `sequence` are accepted; their difficulties add up to `work`."""

    channel: int
    sequence: int
    count: int
    work: int


class ShareRefused(Message, frozen=True):
    """A share does not count."""

    channel: int
    sequence: int
    code: str


class Unknown(Message, frozen=True):
    """A message of another type, or of an extension. Section 3.4.1: the receiver ignores it."""

    extension: int
    type: int
