"""What a share is worth: the checks of a miner's answer, and the code of each refusal.

First the pool builds the header that the miner has hashed. Only then can it see whether the share
is a block, and a block counts even if its job is stale. So the other checks come after that.

Nearly all shares are *ordinary*: they count, and are not blocks. The pool may get a faster function
than `hashlib` to recognize them. All others are hashed again by `hashlib`, so that function cannot
cause a refusal or a wrong block. If it errs about a block, its hash is a random number. That hardly
ever meets the share's difficulty, so `hashlib` finds the block.
"""

from __future__ import annotations

from typing import ClassVar

from nonsuch.errors import RemoteError
from nonsuch.extras.bitcoin.block import VERSION_MASK, HashShare, MiningJob, offered_version
from nonsuch.extras.bitcoin.messages import Accepted, Code, Refused, Submit
from nonsuch.extras.bitcoin.pool.channel import Channel, Terms
from nonsuch.extras.bitcoin.pool.found_blocks import Candidate
from nonsuch.extras.bitcoin.pool.jobs import EXTRANONCE2_BYTES, Work
from nonsuch.extras.bitcoin.pool.payout import Payee
from nonsuch.extras.bitcoin.stratum2 import messages as v2
from nonsuch.extras.bitcoin.stratum2.channels import STANDARD_EXTRANONCE2
from nonsuch.extras.bitcoin.stratum2.messages import Error
from nonsuch.work.puzzle import sha256d

TIMESTAMP_AHEAD_MAX = 7000
"""How far after its job a device may date a share. Nodes refuse a block two hours ahead."""


Share = Submit | v2.StandardShare | v2.ExtendedShare

_ERRORS = {
    Code.STALE: Error.STALE,
    Code.DUPLICATE: Error.DUPLICATE,
    Code.LOW_DIFFICULTY: Error.LOW_DIFFICULTY,
    Code.UNAUTHORIZED: Error.CHANNEL,
}


class ShareRefusal(RemoteError):
    """A share does not count; an honest miner may send some.

    Stratum v1 has a `code` and the text. Stratum V2 has only an `error`, of more kinds.
    """

    cost: ClassVar[int] = 1

    def __init__(self, code: Code, why: str, error: Error | None = None) -> None:
        super().__init__(why)
        self.code = code
        self.error = error or _ERRORS.get(code, Error.SHARE)

    @property
    def cause(self) -> str:
        """Its name in statistics: stale, duplicate, low_difficulty or other."""
        return "other" if self.code is Code.UNAUTHORIZED else self.code.name.lower()

    def answer_to(self, share: Share) -> Refused | v2.ShareRefused:
        """The message that refuses a share."""
        if isinstance(share, Submit):
            return Refused(share.id, self.code, str(self))
        return v2.ShareRefused(share.channel, share.sequence, self.error)


class EasyBlock(ShareRefusal):
    """A valid block on regtest that is below the share difficulty of its channel. It costs nothing:
    the proxy of Stratum V2's reference implementation passes on all blocks of its miners."""

    cost: ClassVar[int] = 0


def accept_message(share: Share, difficulty: float) -> Accepted | v2.SharesAccepted:
    """The message that accepts a share of a job with this difficulty."""
    if isinstance(share, Submit):
        return Accepted(share.id)
    return v2.SharesAccepted(share.channel, share.sequence, 1, min(int(difficulty), 2**64 - 1))


type HeaderFields = tuple[bytes, int, int, int]
"""The extranonces, the timestamp, the nonce and the version of a header."""


def header_fields(
    share: Share, work: Work, number: int, terms: Terms, channel: Channel
) -> HeaderFields:
    """What makes the header of a share for the job `number`.

    Raises `ShareRefusal` if no such header was possible.
    """
    extranonce2 = STANDARD_EXTRANONCE2 if isinstance(share, v2.StandardShare) else share.extranonce2
    if len(extranonce2) != EXTRANONCE2_BYTES:
        why = f"extranonce2 must have {EXTRANONCE2_BYTES} bytes"
        raise ShareRefusal(Code.OTHER, why, Error.EXTRANONCE_SIZE)
    _validate_timestamp(work, share.timestamp)
    if isinstance(share, Submit):
        version = rolled_version(work.template.version, terms.version_mask, share.version_bits or 0)
    elif ((version := share.version) ^ work.template.version) & ~terms.version_mask:
        why = f"the version {version:08x} differs in bits outside the mask {terms.version_mask:08x}"
        raise ShareRefusal(Code.OTHER, why, Error.VERSION_BIT)
    extranonces = work.extranonces(number, channel.extranonce1, extranonce2)
    return extranonces, share.timestamp, share.nonce, version


def hash_candidate(job: MiningJob, chosen: HeaderFields, worker: str, payee: Payee) -> Candidate:
    """The header that the miner has hashed, and its hash."""
    header = job.header(*chosen)
    rank = int.from_bytes(sha256d(header), "little")
    return Candidate(rank, job, header, chosen[0], worker, payee)


def ordinary_rank(
    job: MiningJob, chosen: HeaderFields, terms: Terms, channel: Channel, hash_share: HashShare
) -> int | None:
    """The share's hash by `hash_share`, if it meets its difficulty, is new, and is not a block."""
    rank = int.from_bytes(job.digest(*chosen, hash_share), "little")
    is_share = terms.target.admits(rank) and rank not in channel.seen
    return rank if is_share and not job.template.target.admits(rank) else None


def _validate_timestamp(work: Work, timestamp: int) -> None:
    if not 0 <= timestamp - work.timestamp <= TIMESTAMP_AHEAD_MAX:
        raise ShareRefusal(
            Code.OTHER,
            f"ntime {timestamp:08x} is not within {TIMESTAMP_AHEAD_MAX} s after that of the"
            f" job, {work.timestamp:08x}",
        )
    if timestamp > work.template.timestamp_max:
        raise ShareRefusal(Code.STALE, "this chain has another difficulty at that ntime")


def rolled_version(version: int, mask: int, bits: int) -> int:
    """The version of a header whose miner chose `bits`, as in BIP 310.

    Some miners send the whole version, not only its changed bits. Raises `ShareRefusal` if the bits
    are not all in `mask`.
    """
    offered = offered_version(version, mask)
    if bits & ~mask == offered and bits & ~VERSION_MASK:
        bits &= mask
    if bits & ~mask:
        raise ShareRefusal(
            Code.OTHER,
            f"the version bits {bits:08x} are not all in the mask {mask:08x} of this connection",
        )
    return offered | bits
