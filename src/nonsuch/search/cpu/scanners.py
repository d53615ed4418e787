"""The scanners that run generated code on a processor.

`KernelScanner` runs code that was generated for one `Field`, and is the fastest. `StemScanner` is
its form for digits that span two blocks. `GeneralScanner` runs code that serves nearly all puzzles,
at 40 to 80 % of that speed: ten times as fast as `hashlib`.
"""

from __future__ import annotations

import ctypes
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from math import isqrt

from nonsuch.search.code_loader import after_prefix, general_code, kernels
from nonsuch.search.cpu.backends import Kernel
from nonsuch.search.cpu.generic_kernel import GeneralCode
from nonsuch.search.cpu.message_plan import LANES_MAX
from nonsuch.search.cpu.scan_loop import ScanJob
from nonsuch.search.halt import Halt
from nonsuch.search.hash_cost import weight_of
from nonsuch.search.scanners import (
    NO_LIMIT,
    Scanner,
    ScannerKind,
    all_candidates,
    nonces_per_hit,
    per_version,
)
from nonsuch.search.segments import Segment
from nonsuch.search.trace.endings import Stems
from nonsuch.search.trace.fields import Field, offset_of
from nonsuch.search.trace.word_tables import Tail
from nonsuch.work.puzzle import Puzzle

GENERAL_STEP_NONCES = 4096
"""Nonces hashed between two looks at the halt flag: some 0.2 ms of messages of a block."""

GENERAL_CALL_NONCES = 64
"""What the general code hashes in the time that Python needs to begin a step."""

GENERAL_GROWTH = 4
"""How many searched nonces make its next step longer by one."""

GENERAL_LIMIT_MAX = NO_LIMIT // 4 * 3
"""Above this limit, `hashlib` must check three nonces of four: it is faster to give it all."""

GENERAL_LONG_BYTES = 2048
GENERAL_LONG_LIMIT_MAX = NO_LIMIT // 3
"""The same with a suffix this long, where `hashlib` is nearly as fast as the general code."""

KERNEL_GAP_MIN = 600
"""A kernel stops at each candidate. With fewer nonces between two, the general code is faster."""


def is_dense(puzzle: Puzzle, ceiling: int) -> bool:
    """Whether this limit has candidates too often for a kernel (`KERNEL_GAP_MIN`)."""
    return nonces_per_hit(ceiling) * weight_of(puzzle) < KERNEL_GAP_MIN


@dataclass(frozen=True)
class GeneralKind(ScannerKind):
    """The general code of a hash function."""

    code: GeneralCode
    first_stripe_nonces = 65_536

    def scanner(self, puzzle: Puzzle, _segment: Segment, halt: Halt) -> Scanner:
        """See `ScannerKind`."""
        return per_version(puzzle, halt, lambda version: GeneralScanner(version, halt, self.code))


@dataclass(frozen=True)
class KernelKind(ScannerKind):
    """The kernel for the layout of a segment."""

    kernel: Kernel
    first_stripe_nonces = 262_144

    def scanner(self, puzzle: Puzzle, segment: Segment, halt: Halt) -> Scanner:
        """See `ScannerKind`."""
        field, kernel = segment.field, self.kernel
        assert field is not None, "only a field has a kernel"
        if segment.stems:
            return StemScanner(segment.stems, halt, kernel, field.zero)
        if kernel.backend.shares_words and segment.shared(field.layout).versions > 1:
            return KernelScanner(field, halt, kernel, puzzle)
        return per_version(puzzle, halt, lambda p: KernelScanner(field.of(p), halt, kernel))

    def code_name(self, _puzzle: Puzzle) -> str:
        """That of its back end."""
        return self.kernel.backend.name


class GeneralScanner(Scanner):
    """The code for all puzzles that it serves, over nonces of any widths."""

    def __init__(self, puzzle: Puzzle, halt: Halt, code: GeneralCode) -> None:
        super().__init__(halt)
        self._code = code
        self._plans = code.plans(puzzle)
        self._nonces_max = max(1, GENERAL_STEP_NONCES // weight_of(puzzle))
        is_long = len(puzzle.suffix) >= GENERAL_LONG_BYTES
        self._limit_max = GENERAL_LONG_LIMIT_MAX if is_long else GENERAL_LIMIT_MAX
        self._hashed = 0

    def _scan_step(self, stop: int, ceiling: int) -> Sequence[int]:
        # A candidate may end the search, and then the rest of its step is wasted. With this square
        # root, that waste takes as long as to begin the steps.
        count = isqrt(2 * GENERAL_CALL_NONCES * nonces_per_hit(ceiling))
        count += self._hashed // GENERAL_GROWTH
        uses_code = ceiling <= self._limit_max
        count = max(min(count, self._nonces_max), LANES_MAX if uses_code else 1)
        start, count = self.position, min(count, stop - self.position)
        self.position += count
        self._hashed += count
        if not uses_code:
            return range(start, self.position)
        return self._code.candidates(self._plans, start, self.position, ceiling, count)


class KernelScanner(Scanner):
    """Generated code over one field, chunk by chunk. Making one can raise `KernelUnavailable`.

    `kernel` is the code; by default that of the back end that was measured to be the fastest. If it
    hashes several versions at once, `puzzle` has them, and `field` is that of the first.
    """

    shows_long_steps = True

    def __init__(
        self, field: Field, halt: Halt, kernel: Kernel | None = None, puzzle: Puzzle | None = None
    ) -> None:
        super().__init__(halt)
        self._field = field
        self._puzzle = puzzle or field.puzzle
        kernel = kernel or kernels.load(field.layout)
        self._batch = kernel.backend.batch
        self._scan = kernel.scan
        self._after_prefixes = [
            after_prefix(field.algorithm, version.prefix) for version in self._puzzle.versions
        ]
        # Held here, not only by the field: the job has nothing but their addresses.
        self._tables = field.kernel_tables(ternary=kernel.backend.is_ternary)
        self._job = self._create_job()
        self._job.tail_blocks = kernel.backend.tail_blocks(field.layout)
        self._chunk: int | None = None
        self._tail: Tail | None = None
        self._general: Scanner | None = None

    def _create_job(self) -> ScanJob:
        field = self._field
        job = ScanJob(row_word=field.row_word, halt=self._halt.address)
        job.offset = offset_of(field.puzzle)
        rows, derived, *lanes = self._tables
        job.rows, job.derived = ctypes.addressof(rows), ctypes.addressof(derived)
        for column, table in enumerate(lanes):
            job.low[column] = ctypes.addressof(table)
        return job

    def _scan_step(self, stop: int, ceiling: int) -> Sequence[int]:
        versions, start = len(self._after_prefixes), self.position
        hit = self.next_hit(start // versions, -(-stop // versions), ceiling)
        self.position = max(start, min(versions * hit.stop, stop))
        batch = range(max(versions * hit.start, start), self.position)
        return self._candidates_in(batch, ceiling) if batch else ()

    def next_hit(self, start: int, stop: int, limit: int) -> range:
        """The field's next batch with a candidate, which may reach beyond `start` and `stop`.

        One call scans whole rows of a chunk, or a part of one row. If these have no candidate, or
        the scan is halted: an empty range at the nonce that it has reached.
        """
        job, row, batch = self._job, self._field.radix.row, self._batch
        chunk = self._field.chunk_of(start)
        self._lay_out_chunk(chunk)
        while self._tail and not self._tail.fill():
            if self._halt:
                return range(start, start)
        job.row, lane = divmod(start - chunk, row)
        job.lane = lane - lane % batch
        job.row_stop = min(stop - chunk, self._field.chunk) // row
        job.lane_stop, job.limit, end = row, limit, job.row_stop * row
        if (most := self._field.scan_nonces_max) < row or job.row_stop == job.row:
            job.lane_stop = min(row, job.lane + most + -most % batch, stop - start + lane)
            job.row_stop, end = job.row + 1, job.row * row + job.lane_stop
        self._reached = lambda: self._first_nonce(chunk + min(end, job.row * row))
        found = self._scan(ctypes.byref(job))
        first = chunk + min(end, job.row * row + job.lane)
        return range(first, first + (min(batch, row - job.lane) if found else 0))

    def _first_nonce(self, number: int) -> int:
        """The first of the puzzle's nonces that this number of the field stands for."""
        return len(self._after_prefixes) * number

    def _lay_out_chunk(self, chunk: int) -> None:
        """Lay out the message of this chunk, unless that is the one laid out."""
        if chunk == self._chunk:
            return
        field, tail_blocks = self._field, self._job.tail_blocks
        is_next = self._chunk == chunk - field.chunk
        if is_next and not tail_blocks and (change := field.chunk_change(chunk)):
            self._job.add(*change)  # A chunk may take only 10 ms, and other threads wait for this.
            self._chunk = chunk
            return
        if tail_blocks:
            self._tail = field.chunk_tail(chunk, tail_blocks)
            self._job.tail = ctypes.addressof(self._tail.words)
        laid_out = [field.chunk_state(chunk, state, tail_blocks) for state in self._after_prefixes]
        states, (_, message) = [word for state, _ in laid_out for word in state], laid_out[0]
        self._job.lay_out(states, message)
        self._chunk = chunk

    def _candidates_in(self, batch: range, limit: int) -> Sequence[int]:
        """The candidates of a batch, which rarely has more than one.

        The general code finds them in some microseconds; `hashlib` takes as long for each nonce.
        Without that code, all nonces of the batch are hints.
        """
        code = general_code.get(self._field.algorithm)
        if code is None:
            return batch
        if self._general is None:
            halt = Halt()  # A flag of its own: a batch is searched to its end.
            self._general = per_version(self._puzzle, halt, lambda p: GeneralScanner(p, halt, code))
        return all_candidates(self._general, batch.start, batch.stop, limit)


class StemScanner(KernelScanner):
    """A kernel whose lanes have stems (`endings.py`). Stem 0 begins at the nonce `zero`."""

    def __init__(self, stems: Stems, halt: Halt, kernel: Kernel, zero: int) -> None:
        super().__init__(stems, halt, kernel)
        self._zero, self._endings = zero, stems.endings
        self._tail = stems.ending_table
        self._hits = (ctypes.c_uint64 * 2 * stems.endings)()
        self._job.endings = stems.endings
        self._job.tail = ctypes.addressof(self._tail.words)
        self._job.hits = ctypes.addressof(self._hits)

    def _scan_step(self, stop: int, ceiling: int) -> Sequence[int]:
        start = self.position
        first, last = ((nonce - self._zero) // self._endings for nonce in (start, stop - 1))
        batch = self.next_hit(first, last + 1, ceiling)
        self.position = max(start, min(self._first_nonce(batch.stop), stop))
        nonces = self._hit_nonces(batch.start) if batch else ()
        return sorted(nonce for nonce in nonces if start <= nonce < self.position)

    def _hit_nonces(self, first_stem: int) -> Iterator[int]:
        for ending, flags in self._hits[: self._job.hit_count]:
            lanes = (lane for lane in range(flags.bit_length()) if flags >> lane & 1)
            yield from (self._first_nonce(first_stem + lane) + ending for lane in lanes)

    def _first_nonce(self, number: int) -> int:
        return self._zero + self._endings * number
