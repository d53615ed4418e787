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
from nonsuch.networks.bitcoin.block import VERSION_MASK, HashShare, offered_version
from nonsuch.networks.bitcoin.channel import Channel, Terms
from nonsuch.networks.bitcoin.found_blocks import Find
from nonsuch.networks.bitcoin.jobs import EXTRANONCE2_BYTES, Work
from nonsuch.networks.bitcoin.messages import Code, Submit
from nonsuch.networks.bitcoin.payout import Payee
from nonsuch.work.puzzle import sha256d

TIMESTAMP_AHEAD_MAX = 7000
"""Some devices count through timestamps too. Nodes refuse a block that is two hours ahead."""


class ShareRefusal(RemoteError):
    """A share does not count; an honest miner may send some."""

    cost: ClassVar[int] = 1

    def __init__(self, code: Code, why: str) -> None:
        super().__init__(why)
        self.code = code

    @property
    def cause(self) -> str:
        """Its name in statistics: stale, duplicate, low_difficulty or other."""
        return "other" if self.code is Code.UNAUTHORIZED else self.code.name.lower()


def find_of(
    work: Work, number: int, terms: Terms, channel: Channel, payee: Payee, share: Submit
) -> Find:
    """The header that the miner has hashed for the job `number`, and its hash.

    Raises `ShareRefusal` if no such header was possible.
    """
    version = _checked_version(work, terms, share)
    job = work.job(payee.script)
    extranonces = work.extranonces(number, channel.extranonce1, share.extranonce2)
    header = job.header(extranonces, share.timestamp, share.nonce, version)
    rank = int.from_bytes(sha256d(header), "little")
    return Find(rank, job, header, extranonces, channel.worker, payee)


def ordinary_rank(
    work: Work,
    number: int,
    terms: Terms,
    channel: Channel,
    payee: Payee,
    share: Submit,
    hash_share: HashShare,
) -> int | None:
    """The share's hash by `hash_share`, if it meets its difficulty, is new, and is not a block.

    Raises as `find_of` does.
    """
    version = _checked_version(work, terms, share)
    job = work.job(payee.script)
    extranonces = work.extranonces(number, channel.extranonce1, share.extranonce2)
    digest = job.digest(extranonces, share.timestamp, share.nonce, version, hash_share)
    rank = int.from_bytes(digest, "little")
    is_share = terms.target.admits(rank) and rank not in channel.seen
    return rank if is_share and not work.template.target.admits(rank) else None


def _checked_version(work: Work, terms: Terms, share: Submit) -> int:
    """The version of the share's header. Raises `ShareRefusal` if no such header was possible."""
    if len(share.extranonce2) != EXTRANONCE2_BYTES:
        raise ShareRefusal(Code.OTHER, f"extranonce2 must have {EXTRANONCE2_BYTES} bytes")
    ahead = share.timestamp - work.timestamp
    if not 0 <= ahead <= TIMESTAMP_AHEAD_MAX:
        raise ShareRefusal(
            Code.OTHER,
            f"ntime {share.timestamp:08x} is not within {TIMESTAMP_AHEAD_MAX} s after that of the"
            f" job, {work.timestamp:08x}",
        )
    if share.timestamp > work.template.timestamp_max:
        raise ShareRefusal(Code.STALE, "this chain has another difficulty at that ntime")
    return rolled_version(work.template.version, terms.version_mask, share.version_bits or 0)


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
