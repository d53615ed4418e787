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

from nonsuch.extras.bitcoin.messages import Accepted, Code, Configured, Refused, SetVersionMask
from nonsuch.extras.bitcoin.miner.headers import Work

EXTENSION = "version-rolling"

REFUSED_MAX = 2
"""Refused shares after which the miner stops rolling. One may have another cause."""

LATE_MAX = 10
"""The same for refused shares that seem to be late: not all pools use the code for that."""


class _SentShare(msgspec.Struct, frozen=True, gc=False):
    work: Work
    is_changed: bool


class VersionRolling:
    """What the pool has agreed and shown. `mask` has the bits that the miner may change.

    Refusals count only until the pool accepts a changed version of a job with the same version.
    """

    def __init__(self) -> None:
        self.mask = 0
        self._is_agreed = False
        self._sent: dict[bytes, _SentShare] = {}
        self._proven_version: int | None = None
        self._refused = 0
        self._late = 0

    @property
    def has_failed(self) -> bool:
        """Whether the pool does not understand the shares."""
        return self._refused >= REFUSED_MAX or self._late >= LATE_MAX

    def forget(self, *, was_answer_due: bool) -> None:
        """The connection has ended. Some pools hang up at a wrong share, so that is a refusal."""
        self._refused += was_answer_due and any(map(self._is_rolling_unproven, self._sent.values()))
        self._sent.clear()
        self.mask, self._is_agreed, self._proven_version = 0, False, None

    def set_mask(self, message: Configured | SetVersionMask) -> None:
        """The pool has answered `mining.configure`, or changes the mask that it has given."""
        if isinstance(message, Configured):
            self._is_agreed = message.extensions.get(EXTENSION, False)
        self.mask = (message.version_mask or 0) if self._is_agreed else 0

    def on_sent(self, request: bytes, work: Work, version: int) -> None:
        """A share of a header with this version was sent."""
        if work.versions:
            self._sent[request] = _SentShare(work, version != work.job.version)

    def on_answer(self, answer: Accepted | Refused, present: Work | None) -> None:
        """Count an answer. A share of earlier work may be refused because it came too late."""
        share = self._sent.pop(answer.id, None)
        if share is None or not self._is_rolling_unproven(share):
            return
        if isinstance(answer, Accepted):
            if share.is_changed:  # A pool that ignores the bits accepts the other shares too.
                self._proven_version, self._refused, self._late = share.work.job.version, 0, 0
        elif share.work is present and answer.code != Code.STALE:
            self._refused += 1
        else:
            self._late += 1

    def _is_rolling_unproven(self, share: _SentShare) -> bool:
        return share.work.job.version != self._proven_version
