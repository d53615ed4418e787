"""Version rolling of a miner: whether its pool allows it, and whether it works there (BIP 310).

Headers that differ only in their version have the same second block of SHA-256, so a processor
computes that block's message words once for all of them. A share then names the bits of its version
that lie in the pool's mask.

Not all pools read these bits in the same way. public-pool flips them in the job's version, which
gives another header if that version has bits of the mask, as on regtest. So the miner watches the
answers: if the pool refuses the first such shares, the miner stops rolling.
"""

from __future__ import annotations

import msgspec

from nonsuch.networks.bitcoin.headers import Work
from nonsuch.networks.bitcoin.messages import Accepted, Code, Configured, Refused, SetVersionMask

EXTENSION = "version-rolling"

REFUSED_MAX = 2
"""Refused shares after which the miner stops rolling. One may have another cause."""


class _Sent(msgspec.Struct, frozen=True, gc=False):
    work: Work
    is_changed: bool


class Rolling:
    """What one connection has agreed and shown. `mask` has the bits that the miner may change."""

    def __init__(self) -> None:
        self.mask = 0
        self._is_agreed = False
        self._sent: dict[bytes, _Sent] = {}
        self._proven_version: int | None = None
        self._refused = 0

    @property
    def has_failed(self) -> bool:
        """Whether the pool does not understand the shares."""
        return self._refused >= REFUSED_MAX

    def take(self, message: Configured | SetVersionMask) -> None:
        """The pool has answered `mining.configure`, or changes the mask that it has given."""
        if isinstance(message, Configured):
            self._is_agreed = message.extensions.get(EXTENSION, False)
        self.mask = (message.version_mask or 0) if self._is_agreed else 0

    def sent(self, request: bytes, work: Work, version: int) -> None:
        """A share of a header with this version was sent."""
        if work.versions:
            self._sent[request] = _Sent(work, version != work.job.version)

    def answered(self, answer: Accepted | Refused, present: Work | None) -> None:
        """Count an answer. A share of earlier work may be refused because it came too late."""
        share = self._sent.pop(answer.id, None)
        if share is None:
            return
        version = share.work.job.version
        if isinstance(answer, Accepted):
            if share.is_changed:  # A pool that ignores the bits accepts the other shares too.
                self._proven_version, self._refused = version, 0
        elif version != self._proven_version:
            self._refused += share.work is present and answer.code != Code.STALE
