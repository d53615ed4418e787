"""The headers that agents get for one tip, so that no two agents ever try the same one.

Headers for one tip differ in their timestamp, the nonce at which the search begins, and the Merkle
root. Each connected agent has its own *index*, a small number. The 32 bits of nonces are divided
into equal strides, one for each index. If there are more indexes than strides, the next indexes
get another root and the same strides again.

A stride is at least `STRIDE_WORKS` times the expected work. So an agent nearly always finds a
solution in its own stride; the chance that it does not is e**-64. At the stock target, 2048 agents
share a root. From 2**26 expected hashes a block on, each agent has its own root and all nonces.

**Roots.** There are no transactions. The root commits to what a coinbase would: it is SHA-256 of
SHA-256 of the height and the extranonce, 8 bytes each and big-endian, and the coordinator's name.
As in Bitcoin, the root of a tree with one leaf is that leaf. Extranonces begin at a random number
that is chosen when the coordinator starts, so it does not repeat itself after a restart.

**Answers** must name this tip and a root that was issued for it. They must not be dated before the
first header that was issued, nor further ahead of our clock than `ahead_seconds_max`: an agent that
has tried all nonces may raise the timestamp. To check this, a template remembers one root for each
group of indexes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import ClassVar

from nonsuch.chain.validation import TimestampTooNew, TimestampTooOld, WrongRoot, check_parent
from nonsuch.networks.coordinator.header import NONCE_BYTES, NONCE_COUNT, TIMESTAMP_MAX, Header
from nonsuch.networks.coordinator.ledger import HeaderLedger
from nonsuch.networks.coordinator.settings import CoordinatorSettings
from nonsuch.work.puzzle import sha256d

STRIDES_MAX = 2048
"""Agents that divide the nonces of one root at the default target. Others get another root."""

STRIDE_WORKS = 64
"""Length of a stride, in units of the expected work."""

NUMBER_BYTES = 8
EXTRANONCE_BYTES = NUMBER_BYTES


class DatedAhead(TimestampTooNew):
    """An answer is dated further ahead of our clock than agents may.

    Agents count from the time in our header, so a wrong clock of their own is no excuse.
    """

    cost: ClassVar[int] = 100


def merkle_root(name: str, height: int, extranonce: int) -> bytes:
    """The root of a block without transactions."""
    numbers = height.to_bytes(NUMBER_BYTES, "big") + extranonce.to_bytes(EXTRANONCE_BYTES, "big")
    return sha256d(numbers + name.encode(errors="replace"))


class HeaderTemplate:
    """The next block of a ledger. `first_extranonce` is that of the first group of indexes."""

    def __init__(
        self, settings: CoordinatorSettings, ledger: HeaderLedger, first_extranonce: int
    ) -> None:
        self._settings = settings
        self.parent = ledger.tip
        self.height = ledger.height + 1
        self.target = ledger.target
        self.strides = _agents_per_root(ledger.target.work)
        self._stride_nonces = NONCE_COUNT // self.strides
        self._first_extranonce = first_extranonce
        self._roots: set[bytes] = set()
        self._first_timestamp = self._timestamp = ledger.earliest

    @property
    def next_timestamp(self) -> int:
        """The earliest valid time that no header for this block has had."""
        return self._timestamp + bool(self._roots)

    def issue(self, indexes: Iterable[int], unix: float) -> Iterator[Header]:
        """A header for each of these indexes, dated `unix`, or the earliest valid time after it."""
        self._timestamp = min(max(self._timestamp, int(unix)), TIMESTAMP_MAX)
        if not self._roots:
            self._first_timestamp = self._timestamp
        heads: dict[int, bytes] = {}
        for index in indexes:
            group, stride = divmod(index, self.strides)
            head = heads.get(group)
            if head is None:
                head = heads[group] = self._header_prefix(group)
            nonce = stride * self._stride_nonces
            yield Header(head + nonce.to_bytes(NONCE_BYTES, "little"))

    def _header_prefix(self, group: int) -> bytes:
        root = merkle_root(self._settings.name, self.height, self._first_extranonce + group)
        self._roots.add(root)
        version, timestamp = self._settings.version, self._timestamp
        header = Header.of(version, self.parent, root, timestamp, self.target, 0)
        return header.data[:-NONCE_BYTES]

    def check(self, header: Header, unix: float) -> None:
        """Check that an answer belongs to an issued header.

        Raises `WrongParent`, `WrongRoot`, `TimestampTooOld`, `DatedAhead`.
        """
        check_parent(header.parent, self.parent)
        first, timestamp = self._first_timestamp, header.timestamp
        if header.root not in self._roots:
            raise WrongRoot(f"the root {header.root.hex()} was not issued for this block")
        if timestamp < first:
            raise TimestampTooOld(f"the timestamp {timestamp} is before {first}, the first issued")
        ahead_seconds_max = self._settings.ahead_seconds_max
        # If our clock was set back, our own headers may be ahead of it.
        if timestamp > max(unix + ahead_seconds_max, self._timestamp):
            raise DatedAhead(
                f"the timestamp {timestamp} is more than {ahead_seconds_max} s after {unix:.0f}"
            )

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert len(self._roots) <= self._settings.agents_max
        assert self.strides * self._stride_nonces == NONCE_COUNT


def _agents_per_root(work: int) -> int:
    """How many agents share a root, a power of two."""
    fit = NONCE_COUNT // (STRIDE_WORKS * work)
    return min(STRIDES_MAX, 1 << max(0, fit.bit_length() - 1))
