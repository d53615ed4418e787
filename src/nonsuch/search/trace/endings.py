"""Nonces whose lowest digits span the last two blocks of a message, for SHA-256 in vectors.

    … text 1234567 | 89 padding
           stem      ending

With the lowest digits in the lanes, each nonce would cost both blocks. So the lanes get the *stems*
instead: a batch hashes the first block once, and then the last block for each *ending*. That block
is the same in all lanes, so its message schedule comes from a table.

A batch of 16 stems with 100 endings is 1,600 consecutive nonces, but the kernel meets them out of
order. So it always finishes the batch, and notes all its candidates.
"""

from __future__ import annotations

import itertools
from dataclasses import dataclass, replace
from functools import cached_property

from nonsuch.errors import KernelUnavailable
from nonsuch.search.trace.fields import Field, require_digits
from nonsuch.search.trace.hashes.sha256 import SHA256
from nonsuch.search.trace.word_tables import Tail, tail_of
from nonsuch.work.nonce import Digits, text_count

STEMS_WORTH_NONCES = 2**18
"""Stems save some 10 ms on this many nonces, which is what a new table of 1,000 endings takes."""


@dataclass(frozen=True)
class Stems(Field):
    """A field without its last `ending_width` digits, whose bytes count as part of the suffix."""

    ending_width: int

    @cached_property
    def digits(self) -> Digits:
        """How stems are written. They count from 0."""
        whole = require_digits(self.puzzle)
        classes = whole.classes[self.ending_width :][: self.width]
        return Digits(classes, self.width, (text_count(classes),), restarts=False, is_little=False)

    @cached_property
    def endings(self) -> int:
        """The nonces of one stem: fewer than a row has, and at most 1,000."""
        return text_count(self._ending_classes)

    @cached_property
    def ending_table(self) -> Tail:
        """The message schedule of the last block, for each ending."""
        _, blocks, length = self._padded_last_blocks(0)
        rest = blocks[self.ending_width - self.algorithm.block_size :]
        texts = itertools.product(*reversed(self._ending_classes))
        return tail_of(self.algorithm, 0, b"".join(bytes(text) + rest for text in texts), length)

    @property
    def _ending_classes(self) -> tuple[bytes, ...]:
        return require_digits(self.puzzle).classes[: self.ending_width]


def stems_of(field: Field, nonces: int) -> Stems | None:
    """The stems of a field, if they are the faster way to search this many of its nonces."""
    puzzle = field.puzzle
    ending_width = (len(puzzle.prefix) + field.width) % SHA256.block_size
    is_split = 0 < ending_width < field.radix.lane_digits and not field.digits.is_little
    if not is_split or nonces < STEMS_WORTH_NONCES:
        return None
    if field.algorithm.whole is not SHA256 or field.layout.blocks != 2:
        return None
    padded = replace(puzzle, suffix=bytes(ending_width) + puzzle.suffix)
    try:
        return Stems(padded, field.width - ending_width, ending_width)
    except KernelUnavailable:
        return None
