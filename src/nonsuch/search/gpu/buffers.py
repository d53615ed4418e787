"""What a GPU gets and gives back, in the form that its shader has (`gpu/wgsl.py`).

`ShaderCheck` is a small job with random words, whose candidates are also computed here, word by
word. A GPU that misses one of them, or finds another, is not used.
"""

from __future__ import annotations

import random
from array import array
from collections.abc import Iterator, Sequence
from functools import partial
from itertools import chain

from nonsuch.search.gpu.process import Dispatch, Program
from nonsuch.search.gpu.wgsl import FOUND_MAX, HEADER, Shape, chunk_words
from nonsuch.search.halt import Halt
from nonsuch.search.trace.fields import ROW_WORDS, Field, offset_of
from nonsuch.search.trace.graph import WORD_MASK, WORD_SIZE
from nonsuch.search.trace.hashes.algorithm import BLOCK_WORDS, State
from nonsuch.search.trace.layouts import SECOND_HASH_PADDING, Layout
from nonsuch.search.trace.midstates import last_state
from nonsuch.work.puzzle import BITS_INVERTED, DIGEST_SIZE, DIGITS_SWAPPED

CHUNKS_MAX = 256
"""Chunks of a job: some 2,500 million nonces, more than a GPU searches in its part of the time."""

JOB_NONCES_MAX = 2**32 - FOUND_MAX
"""The shader counts the nonces of a job, up to the end of its last row, in one word."""

GROUPS_MAX = 65_535
"""Workgroups that WebGPU allows in one dimension."""

JOB_SECONDS_MAX = 0.05
"""How long a GPU may be busy with one job. Meanwhile it draws nothing on the screen."""

FIRST_NONCES = 2**18
"""Nonces of the first job: a slow GPU needs 10 ms for them."""

GROWTH = 4
"""A job has at most this many times as many nonces as the one before it."""

_CHECK_LANES = 37
_CHECK_ROWS = 3
"""The size of the job that is also computed here: some 100 nonces of two chunks, in some 10 ms."""


class JobSize:
    """How many `nonces` the next job may have, by what the last ones took."""

    def __init__(self) -> None:
        self.nonces = FIRST_NONCES

    def learn(self, nonces: int, seconds: float) -> None:
        """A job of `nonces` nonces took `seconds`.

        A much shorter job than allowed says little: its time is mostly that of starting it.
        """
        if seconds < JOB_SECONDS_MAX and 2 * nonces < self.nonces:
            return
        growth = JOB_SECONDS_MAX / seconds if seconds > 0 else GROWTH
        self.nonces = max(1, int(nonces * min(GROWTH, growth)))


def field_job(field: Field, after_prefix: State, first: int, rows: int, limit: int) -> bytes:
    """A job for these rows, of which the first one begins at nonce `first`.

    `after_prefix` is the state after the prefix's whole blocks.
    """
    row, size = field.radix.row, field.chunk
    chunk = field.chunk_of(first)
    offset = offset_of(field.puzzle)
    header = ((first - chunk) // row, rows, size // row, row, limit, field.row_word, offset)
    job = array("I", header)
    for start in range(chunk, first + rows * row, size):
        state, message = field.chunk_state(start, after_prefix)
        job.extend((*state, *message))
    return job.tobytes()


def allocate(
    program: Program, layout: Layout, chunks: int, tables: Sequence[bytes], halt: Halt
) -> Dispatch:
    """Reserve buffers for jobs of up to `chunks` chunks; `tables` has the rows and the lanes."""
    job_words = len(HEADER) + chunks * chunk_words(layout)
    return program.dispatch(4 * job_words, tables, 4 * (1 + 2 * FOUND_MAX), halt)


def workgroups(rows: int, shape: Shape) -> tuple[int, int]:
    """The number of workgroups for these rows, in two dimensions."""
    count = -(-rows * shape.slots // shape.group)
    lines = -(-count // GROUPS_MAX)
    return -(-count // lines), lines


def found_pairs(found: bytes) -> list[tuple[int, int]] | None:
    """The offsets and leading words of the candidates; None if there are too many."""
    words = memoryview(found).cast("I")
    count = words[0]
    if count > FOUND_MAX:
        return None
    pairs = words[1 : 1 + 2 * count].tolist()
    return list(zip(pairs[::2], pairs[1::2], strict=True))


class ShaderCheck:
    """A small job with random words, and the candidates that it has."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        rng = random.Random(repr(layout))
        words = partial(_random_words, rng)
        sizes = len(layout.algorithm.initial), BLOCK_WORDS * layout.blocks + 1
        self._chunks = [[*map(words, sizes)] for _ in range(_CHECK_ROWS)]
        self._chunk_rows = 2
        self._rows = words(ROW_WORDS * self._chunk_rows)
        self._low = [words(_CHECK_LANES) for _ in layout.vary]
        self._offset = rng.getrandbits(32) if layout.has_offset else 0
        self._limit = WORD_MASK // 2
        self.expected = sorted(self._expected_candidates())

    def run(self, program: Program, shape: Shape) -> list[tuple[int, int]]:
        """What a GPU finds."""
        tables = array("I", self._rows).tobytes(), array("I", chain(*self._low)).tobytes()
        rows = 1, _CHECK_ROWS, self._chunk_rows, _CHECK_LANES
        header = *rows, self._limit, self._layout.vary[0], self._offset
        job = array("I", chain(header, *(chain(*chunk) for chunk in self._chunks)))
        never = Halt()
        dispatch = allocate(program, self._layout, len(self._chunks), tables, never)
        found = dispatch.run(job.tobytes(), workgroups(_CHECK_ROWS, shape), never)
        assert found is not None, "nothing halts it"
        return sorted(found_pairs(found) or [])

    def _expected_candidates(self) -> Iterator[tuple[int, int]]:
        for number in range(_CHECK_ROWS):
            chunk, row = divmod(1 + number, self._chunk_rows)
            for lane in range(_CHECK_LANES):
                word = self._leading_word(chunk, row, lane)
                if word <= self._limit:
                    yield number * _CHECK_LANES + lane, word

    def _leading_word(self, chunk: int, row: int, lane: int) -> int:
        layout = self._layout
        state: Sequence[int]
        state, constant = self._chunks[chunk]
        message = [*constant]
        for k in range(min(ROW_WORDS, len(message) - layout.vary[0])):
            message[layout.vary[0] + k] += self._rows[ROW_WORDS * row + k]
        for index, column in zip(layout.vary, self._low, strict=True):
            message[index] += column[lane]
        algorithm = layout.algorithm
        state = last_state(algorithm, state, [word & WORD_MASK for word in message])
        if layout.double:
            second = *state, *SECOND_HASH_PADDING, DIGEST_SIZE
            state = last_state(algorithm, algorithm.initial, second)
        digest = b"".join(word.to_bytes(WORD_SIZE, algorithm.order) for word in state)
        leading = (digest[::-1] if layout.last_word else digest)[:WORD_SIZE]
        leading = leading.translate(DIGITS_SWAPPED) if layout.backwards else leading
        leading = leading.translate(BITS_INVERTED) if layout.highest else leading
        return int.from_bytes(leading) + self._offset & WORD_MASK


def _random_words(rng: random.Random, count: int) -> list[int]:
    return [rng.getrandbits(32) for _ in range(count)]
