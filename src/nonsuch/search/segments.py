"""The range of a search, cut where the width of the nonce changes: each width has its own kernel.

Decimal nonces have twenty widths, and most searches for a first proof end in the first few. So a
segment is only made when a search comes near it.
"""

from __future__ import annotations

import itertools
import logging
from collections.abc import Iterator
from dataclasses import dataclass, replace

from nonsuch.errors import KernelUnavailable
from nonsuch.search.code_loader import CODE_WORTH_NONCES
from nonsuch.search.cpu.generic_kernel import GeneralCode
from nonsuch.search.trace.endings import Stems, stems_of
from nonsuch.search.trace.fields import Field, width_at
from nonsuch.search.trace.hashes import algorithm_of
from nonsuch.search.trace.layouts import Layout
from nonsuch.support.basics.once_log import log_once
from nonsuch.work.puzzle import BLOCK_SIZE, Puzzle

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True, eq=False)
class Segment:
    """A part of the range, and the field that kernels are generated for, if they can be.

    If the puzzle has several versions, it is the field of the first. It has `stems` if they pay.
    """

    start: int
    stop: int
    field: Field | None
    versions: int = 1
    stems: Stems | None = None

    @property
    def alignment(self) -> int:
        """The nonces of one row of its kernel; 1 if a row would be too long for a stripe."""
        field = self.field
        if field is None or field.scan_nonces_max < field.radix.row:
            return 1
        return self.versions * field.radix.row

    def row_of(self, nonce: int) -> int:
        """Where the row of this nonce begins."""
        zero = self.versions * self.field.zero if self.field else 0
        return nonce - (nonce - zero) % self.alignment

    def shared(self, layout: Layout) -> Layout:
        """The field's layout for a processor, which may hash stems, or all versions at once.

        No GPU does. The versions must differ only before the nonce's block, as they do in SHA-256.
        """
        if self.stems:
            return replace(layout, stem_words=self.stems.layout.vary)
        is_shared = self.versions > 1 and layout.algorithm.block_size == BLOCK_SIZE
        return replace(layout, versions=self.versions) if is_shared else layout


class Segments:
    """The segments from `start` to `stop`, for one thread at a time.

    The nonces before `kernel_start` get no kernel, and neither do fewer than `worth_nonces` nonces
    of one width. Neighbours without a kernel are joined. The search needs about `likely` nonces.
    """

    def __init__(
        self,
        puzzle: Puzzle,
        start: int,
        kernel_start: int,
        stop: int,
        worth_nonces: int,
        *,
        likely: int,
    ) -> None:
        by_width = _split_by_width(puzzle, kernel_start, stop, worth_nonces, likely)
        self._coming = _join_kernelless(by_width)
        self._segments = [Segment(start, kernel_start, None)]
        if start == kernel_start:
            self._segments += itertools.islice(self._coming, 1)

    def __iter__(self) -> Iterator[Segment]:
        self._segments += self._coming
        return iter(self._segments)

    def at(self, nonce: int) -> Segment:
        """The segment of a nonce of the range."""
        while nonce >= self._segments[-1].stop:
            self._segments.append(next(self._coming))
        return next(segment for segment in self._segments if nonce < segment.stop)

    def onwards(self, segment: Segment) -> Iterator[Segment]:
        """This segment and those behind it."""
        for index in itertools.count(self._segments.index(segment)):
            if index == len(self._segments):
                self._segments += itertools.islice(self._coming, 1)
            if index == len(self._segments):
                return
            yield self._segments[index]


def _split_by_width(
    puzzle: Puzzle, start: int, stop: int, worth_nonces: int, likely: int
) -> Iterator[Segment]:
    first, *others = puzzle.versions
    versions = 1 + len(others)
    while start < stop:
        width, end = width_at(first, start // versions)
        end = min(versions * end, stop)
        field = _try_nonce_field(first, width, end - start) if end - start >= worth_nonces else None
        stems = stems_of(field, min(likely, end - start)) if field and not others else None
        yield Segment(start, end, field, versions, stems)
        start = end


def _join_kernelless(segments: Iterator[Segment]) -> Iterator[Segment]:
    for has_field, group in itertools.groupby(segments, lambda part: part.field is not None):
        if has_field:
            yield from group
        else:
            first, *others = group
            yield replace(first, stop=others[-1].stop) if others else first


def _try_nonce_field(puzzle: Puzzle, width: int, count: int) -> Field | None:
    """The field for nonces of this width, or None if it cannot have a kernel.

    If that costs time, because there are many nonces, the log says why; but not for a hash function
    that never has generated code.
    """
    try:
        return Field(puzzle, width)
    except KernelUnavailable as reason:
        if count >= CODE_WORTH_NONCES and algorithm_of(puzzle) and not GeneralCode.serving(puzzle):
            warn_of_slow_way(str(reason))
        return None


def warn_of_slow_way(reason: str, way: str = "hashlib") -> None:
    """Say why the slow way is taken, however often that happens."""
    log_once(_log.warning, f"searching with {way}, which is slower: {reason}")
