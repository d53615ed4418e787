"""The work that the next block pays for, if the miners of a pool share their blocks (PPLNS).

The window has the last `length` of work, whatever address did it, and a found block does not reset
it. Each block pays each address in proportion to its work in the window.

**Measured in hashes, not in time.** A share stays until `length` more work is done, and in this
work the pool finds `length / network difficulty` blocks on average. Each pays the share its part of
`length`. So a share earns its work / network difficulty, whatever the other miners do, and a miner
that comes and goes gains nothing. In a window of some hours, a share would earn more if it came
just before the other miners leave.

**A length of its own.** Before the window is full, the early shares earn more. Large pools use some
multiples of the network difficulty; friends at home would need thousands of years to fill that. So
the length is a fixed number of hashes, which the pool's owner can choose: some days of work.

**Memory and disk.** The window consists of `SLICES` slices with one sum for each address. The
oldest slice counts less and less as new work replaces it. So the position of a share in its slice
changes its pay by at most 1 / (2 * SLICES). Each share has a record, and one record replaces those
of a slice.

**Very many addresses.** Anyone can invent addresses, so their number has a limit. A pool that
refused further ones could be closed to newcomers with a few easy shares. Instead, the addresses
with the least work draw lots for their common work, as small parts do in `reward_split`. The sum
stays the same, and each address keeps on average what it has done.
"""

from __future__ import annotations

import math
import random
from collections import defaultdict

import msgspec

from nonsuch.core import BaseCore
from nonsuch.extras.bitcoin.difficulty import HASHES
from nonsuch.extras.bitcoin.pool.records import WindowWork, window_subject
from nonsuch.extras.bitcoin.pool.reward_split import DRAWS, PRECISION, draw_outputs

SLICES = 200

SLICES_MAX = 5 * SLICES
"""There are more than `SLICES` after the owner has chosen a longer window."""

SLICE_RECORDS_MAX = 1000
"""After this many shares, one record replaces those of a slice that is not complete."""

ADDRESSES_MAX = 2000
"""Addresses whose work the pool counts for a block's reward. If there are more, a lottery keeps
half this number. An address with at least 1/1000 of the work always stays."""


class _Slice(msgspec.Struct, eq=False):
    works: dict[bytes, float] = msgspec.field(default_factory=dict)
    total: float = 0.0
    records: int = 0

    def add(self, script: bytes, work: float) -> None:
        self.works[script] = self.works.get(script, 0.0) + work
        self.total += work


class ShareWindow:
    """The last `hashes` of work, by output script. Its sums are difficulties."""

    def __init__(self, core: BaseCore, hashes: float, rng: random.Random) -> None:
        self._core = core
        self._rng = rng
        self.length = hashes / HASHES
        self._slices: dict[int, _Slice] = {0: _Slice()}
        self._newest = 0

    @property
    def work(self) -> float:
        """All work in the window, added up without a look at the addresses."""
        return min(self.length, self._total_work())

    @property
    def filled(self) -> float:
        """Which part of the window has work."""
        return self.work / self.length

    def _total_work(self) -> float:
        return math.fsum(part.total for part in self._slices.values())  # The same in every Python.

    def restore(self, record: WindowWork) -> None:
        """Add work whose record is on disk."""
        part = self._slices.setdefault(record.number, _Slice())
        self._newest = max(self._newest, record.number)
        part.records += 1
        for script, work in record.works:
            part.add(script, work)

    def add(self, script: bytes, work: float) -> None:
        """Count an accepted share for an output script, and write it down."""
        number = self._newest
        part = self._slices[number]
        part.add(script, work)
        part.records += 1
        is_complete = part.total >= self.length / SLICES
        if is_complete or part.records >= SLICE_RECORDS_MAX or len(part.works) > ADDRESSES_MAX:
            part.works, part.records = self._cap_address_count(part.works), 1
            record = WindowWork(number, tuple(part.works.items()))
            self._core.replace(window_subject(number), record)
        else:
            self._core.keep(window_subject(number), WindowWork(number, ((script, work),)))
        if is_complete:
            self._newest += 1
            self._slices[self._newest] = _Slice()
            self._drop_old_slices()

    def _drop_old_slices(self) -> None:
        total = self._total_work()
        for number in sorted(self._slices):
            total -= self._slices[number].total
            if total < self.length and len(self._slices) <= SLICES_MAX:
                return
            del self._slices[number]
            self._core.replace(window_subject(number), None)

    def works(self) -> dict[bytes, float]:
        """The work in the window for each script."""
        works: defaultdict[bytes, float] = defaultdict(float)
        room = self.length
        for number in sorted(self._slices, reverse=True):
            part = self._slices[number]
            if room <= 0 or not part.total:
                continue
            counted = min(1.0, room / part.total)
            for script, work in part.works.items():
                works[script] += work * counted
            room -= part.total
        return self._cap_address_count(dict(works))

    def _cap_address_count(self, works: dict[bytes, float]) -> dict[bytes, float]:
        """The same sum of work for at most `ADDRESSES_MAX` scripts."""
        if len(works) <= ADDRESSES_MAX:
            return works
        whole = {script: int(work * PRECISION) for script, work in works.items()}
        left = draw_outputs(whole, ADDRESSES_MAX // 2, self._rng.randrange(DRAWS))
        return {script: work / PRECISION for work, script in left}

    def check(self) -> None:
        """Assert every invariant."""
        assert self._newest in self._slices
        assert len(self._slices) <= SLICES_MAX + 1
        assert all(len(part.works) <= ADDRESSES_MAX for part in self._slices.values())
