"""What the code of every GPU reads and writes, and how its threads share a job.

A job covers whole rows, also of several chunks. `SLOTS` neighbouring threads share a row: each
computes the uniform nodes once, and they take the lanes in turn. So the threads that a GPU runs in
step read neighbouring entries of the table, and a row need not be a multiple of their number.

The buffers, all of 32-bit words:

    0  job    a `Header`, and the state and the message of each chunk
    1  rows   `ROW_WORDS` words for each row of a chunk, as in `trace/fields.py`
    2  low    what each lane adds to the words that vary: one table after the other
    3  found  how many candidates there were; then the offset and the leading word of each

Candidates are in no order, and those above `FOUND_MAX` are only counted.
"""

from __future__ import annotations

from typing import NamedTuple

from nonsuch.search.trace.graph import WORD_SIZE
from nonsuch.search.trace.layouts import Layout

SLOTS = 16
"""The threads of a row. Each searches some 125 lanes, so its uniform nodes cost little."""

GROUP = 64
"""The threads of a workgroup: a multiple of what any GPU runs in step (32 or 64)."""

FOUND_MAX = 4096
"""Candidates that `found` has room for. A whole row always fits."""

FOUND_BYTES = WORD_SIZE * (1 + 2 * FOUND_MAX)


class Header(NamedTuple):
    """The first words of a job."""

    row: int
    """The first row, counted in its chunk."""
    rows: int
    chunk_rows: int
    lanes: int
    """The nonces of a row."""
    limit: int
    row_word: int
    """The first word of the message that rows change."""
    offset: int
    """What is added to a leading word."""


HEADER_WORDS = len(Header._fields)


def state_words(layout: Layout) -> int:
    """How many words of a job the state of a chunk has."""
    return len(layout.algorithm.initial) * layout.algorithm.word_size // WORD_SIZE


def chunk_words(layout: Layout) -> int:
    """How many words of a job each chunk has: its state, its blocks, and the length."""
    return state_words(layout) + layout.blocks * layout.algorithm.block_size // WORD_SIZE + 1


def workgroups(rows: int) -> int:
    """How many workgroups search these rows."""
    return -(-rows * SLOTS // GROUP)
