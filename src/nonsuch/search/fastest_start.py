"""Where a search for any proof starts: behind the nonces whose length costs an extra block.

Generated code hashes the blocks from a nonce's lowest digits on. If the padding or the suffix needs
another block, a longer nonce moves those digits there too, and saves the block before it. The start
is a part of a saved search's key, so it must stay the same on all machines and in later releases.
"""

from __future__ import annotations

import contextlib

from nonsuch.errors import KernelUnavailable
from nonsuch.search.trace.endings import stems_of
from nonsuch.search.trace.fields import Field, padded_end
from nonsuch.work.nonce import digits_of
from nonsuch.work.questions import Question, expected_work

WORK_MIN = 2**16
"""The code for easier targets is equally fast at all lengths."""
SLOW_FACTOR = 1.125
"""A length is slow if it costs more than this times the cheapest one. Less is within the noise."""
REACH_FACTOR = 2
"""Six of seven searches end within this many times their expected work."""
ROOM_FACTOR = 32
"""With this many times the expected work behind the start, one search in 10**14 has no proof."""
ROOM_PER_PROOF = 3
"""For each further proof, this many times the expected work keeps a failure as rare."""
NOSTR_NONCE_COUNT = 2**32
"""A client of Nostr that reads the nonce as 32 bits counts a larger one as no work."""


def fastest_range(question: Question, count: int) -> range:
    """The nonces for `count` proofs, from a start that is unlikely to lead to a slow length."""
    subject, puzzle, target, nonces = question
    nonces = nonces[:NOSTR_NONCE_COUNT] if subject.preset.name == "nostr" else nonces
    digits, work = digits_of(puzzle.nonce), expected_work(puzzle, target)
    if digits is None or work is None or work < WORK_MIN:
        return nonces
    costs, start = {}, nonces.start
    for width, _ in enumerate(digits.stops, digits.width):
        with contextlib.suppress(KernelUnavailable):  # A library gains nothing from a length.
            costs[digits.nonces(width)] = _blocks_per_hash(Field(puzzle, width), work)
    for part, cost in costs.items():
        if cost > SLOW_FACTOR * min(costs.values()) and part.start < start + REACH_FACTOR * work:
            start = part.stop
    needed = (ROOM_FACTOR + ROOM_PER_PROOF * (count - 1)) * work
    return range(start, nonces.stop) if nonces.stop - start >= needed else nonces


def _blocks_per_hash(field: Field, work: int) -> float:
    if stems := stems_of(field, work):
        return 1 + 1 / stems.endings
    size, puzzle = field.algorithm.block_size, field.puzzle
    lanes_start = len(puzzle.prefix) % size + field.width - field.radix.lane_digits
    blocks = padded_end(field.algorithm, puzzle, bytes(field.width)).blocks
    return len(blocks) // size - lanes_start // size
