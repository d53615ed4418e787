"""The jobs of a GPU and their answers, in the format of `job_format.py`.

`CodeCheck` is a small job with random words, whose candidates are also computed here, word by
word. A GPU that misses one of them, or finds another, is not used.
"""

from __future__ import annotations

import random
from array import array
from collections.abc import Iterator, Sequence
from functools import partial
from itertools import chain

from nonsuch.search.code_loader import general_code
from nonsuch.search.gpu.job_format import (
    FOUND_MAX,
    HEADER_WORDS,
    Header,
    chunk_words,
    state_words,
    workgroups,
)
from nonsuch.search.gpu.process import Dispatch, Program
from nonsuch.search.halt import Halt
from nonsuch.search.trace.fields import DECIMAL, ROW_WORDS, Field, offset_of
from nonsuch.search.trace.graph import WORD_BITS, WORD_MASK, WORD_SIZE
from nonsuch.search.trace.hashes.algorithm import Algorithm, State
from nonsuch.search.trace.layouts import Layout
from nonsuch.search.trace.midstates import last_state
from nonsuch.work.puzzle import BITS_INVERTED, DIGITS_SWAPPED

CHUNKS_MAX = 256
"""Chunks of a job: some 2,500 million nonces, for which the fastest GPU needs some 20 ms."""

JOB_NONCES_MAX = 2**32 - FOUND_MAX
"""The code counts the nonces of a job, up to the end of its last row, in one word."""

JOB_SECONDS_MAX = 0.05
"""How long a GPU may be busy with one job. Meanwhile it draws nothing on the screen."""

FIRST_NONCES = 2**18
"""Nonces of the first job, with one block of 32-bit words: a slow GPU needs 10 ms for them."""

GROWTH = 4
"""A job has at most this many times as many nonces as the one before it."""

_CHECK_LANES = 37
_CHECK_ROWS = 3
"""The size of the job that is also computed here: some 100 nonces of two chunks, in some 10 ms."""


class JobSize:
    """How many `nonces` the next job may have, by what the last ones took."""

    def __init__(self, layout: Layout) -> None:
        block_cost = (layout.algorithm.bits // WORD_BITS) ** 2  # Longer words, and more rounds.
        self.nonces = FIRST_NONCES // (block_cost * (layout.blocks + layout.double))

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
    header = Header((first - chunk) // row, rows, size // row, row, limit, field.row_word, offset)
    job = array("I", header)
    # If high digits lie in the block before, each chunk has its own state: Python is too slow.
    code = general_code.get(field.algorithm)
    for start in range(chunk, first + rows * row, size):
        state, message = field.chunk_state(
            start, after_prefix, compress=code.midstate if code else None
        )
        job.extend((*state, *message))
    return job.tobytes()


def allocate(
    program: Program, layout: Layout, chunks: int, tables: Sequence[bytes], halt: Halt
) -> Dispatch:
    """Reserve buffers for jobs of up to `chunks` chunks; `tables` has the rows and the lanes."""
    return program.dispatch(WORD_SIZE * (HEADER_WORDS + chunks * chunk_words(layout)), tables, halt)


def found_pairs(found: bytes) -> list[tuple[int, int]] | None:
    """The offsets and leading words of the candidates; None if there are too many."""
    words = memoryview(found).cast("I")
    count = words[0]
    if count > FOUND_MAX:
        return None
    pairs = words[1 : 1 + 2 * count].tolist()
    return list(zip(pairs[::2], pairs[1::2], strict=True))


class TimingJob:
    """A job with random words and hardly a candidate. It grows until it takes 12 to 25 ms."""

    def __init__(self, layout: Layout) -> None:
        self._layout, self.rows = layout, 1
        self._chunk_rows = DECIMAL.chunk // DECIMAL.row
        sizes = ROW_WORDS * self._chunk_rows, *[DECIMAL.row] * len(layout.vary)
        rng = random.Random(0)
        self._tables = [rng.randbytes(WORD_SIZE * words) for words in sizes]
        self._chunks = rng.randbytes(WORD_SIZE * CHUNKS_MAX * chunk_words(layout))

    def seconds(self, programs: Sequence[Program], rounds: int) -> list[float]:
        """The shortest time of each program. They take turns, since the card's clock drifts."""
        dispatches = [allocate(p, self._layout, CHUNKS_MAX, self._tables, Halt()) for p in programs]
        most = CHUNKS_MAX * self._chunk_rows
        while self.rows < most and self._time(dispatches[0]) < JOB_SECONDS_MAX / GROWTH:
            self.rows = min(most, 2 * self.rows)
        times = [[*map(self._time, dispatches)] for _ in range(rounds)]
        return [*map(min, zip(*times, strict=True))]

    def _time(self, dispatch: Dispatch) -> float:
        header = Header(0, self.rows, self._chunk_rows, DECIMAL.row, 0, self._layout.vary[0], 0)
        return dispatch.seconds(array("I", header).tobytes() + self._chunks, workgroups(self.rows))


class CodeCheck:
    """A small job with random words, and the candidates that it has."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        rng = random.Random(repr(layout))
        words = partial(_random_words, rng)
        sizes = state_words(layout), chunk_words(layout) - state_words(layout)
        self._chunks = [[*map(words, sizes)] for _ in range(_CHECK_ROWS)]
        self._chunk_rows = 2
        self._rows = words(ROW_WORDS * self._chunk_rows)
        self._low = [words(_CHECK_LANES) for _ in layout.vary]
        self._offset = rng.getrandbits(32) if layout.has_offset else 0
        self._limit = WORD_MASK // 2
        self.expected = sorted(self._expected_candidates())

    def run(self, program: Program) -> list[tuple[int, int]]:
        """What a GPU finds."""
        tables = [array("I", table).tobytes() for table in (self._rows, *self._low)]
        rows = 1, _CHECK_ROWS, self._chunk_rows, _CHECK_LANES
        header = Header(*rows, self._limit, self._layout.vary[0], self._offset)
        job = array("I", chain(header, *(chain(*chunk) for chunk in self._chunks)))
        never = Halt()
        dispatch = allocate(program, self._layout, len(self._chunks), tables, never)
        found = dispatch.run(job.tobytes(), workgroups(_CHECK_ROWS), never)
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
        state, constant = self._chunks[chunk]
        message = [*constant]
        for k in range(min(ROW_WORDS, len(message) - layout.vary[0])):
            message[layout.vary[0] + k] += self._rows[ROW_WORDS * row + k]
        for index, column in zip(layout.vary, self._low, strict=True):
            message[index] += column[lane]
        algorithm, length = layout.algorithm, message.pop() & WORD_MASK
        words = [*_joined(algorithm, message)]
        words[len(words) - layout.zero_words :] = [0] * layout.zero_words
        digest = _last_digest(algorithm, _joined(algorithm, state), words, length)
        if layout.double:
            second = algorithm.words_of(digest + algorithm.pad(algorithm.size))
            digest = _last_digest(algorithm, algorithm.initial, second, algorithm.size)
        leading = (digest[::-1] if layout.last_word else digest)[:WORD_SIZE]
        leading = leading.translate(DIGITS_SWAPPED) if layout.backwards else leading
        leading = leading.translate(BITS_INVERTED) if layout.highest else leading
        return int.from_bytes(leading) + self._offset & WORD_MASK


def _joined(algorithm: Algorithm, parts: Sequence[int]) -> State:
    """The function's own words for these words of a job, which may have overflowed."""
    texts = ((part & WORD_MASK).to_bytes(WORD_SIZE, algorithm.order) for part in parts)
    return algorithm.words_of(b"".join(texts))


def _last_digest(algorithm: Algorithm, state: State, words: Sequence[int], length: int) -> bytes:
    state = last_state(algorithm, state, [*words, length])
    return b"".join(w.to_bytes(algorithm.word_size, algorithm.order) for w in state)[
        : algorithm.size
    ]


def _random_words(rng: random.Random, count: int) -> list[int]:
    return [rng.getrandbits(32) for _ in range(count)]
