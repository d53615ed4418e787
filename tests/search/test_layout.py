"""Base plus row digits plus lane digits is the message, for every nonce."""

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from nonsuch.errors import KernelUnavailable
from nonsuch.search.trace.fields import ROW_WORDS, Field
from nonsuch.search.trace.hashes import ALGORITHMS
from nonsuch.search.trace.midstates import midstate
from nonsuch.work import presets
from nonsuch.work.nonce import Decimal, Hex, Raw
from nonsuch.work.puzzle import Puzzle
from tests.search.edges import nonces_of, present

NAMES = present(ALGORITHMS)

raw = st.builds(Raw, st.integers(3, 8), st.sampled_from(["big", "little"]))
encodings = st.one_of(st.just(Decimal()), raw, st.builds(Hex, st.integers(4, 64)))


@st.composite
def fields(draw: st.DrawFn) -> Field:
    """A field of any puzzle that can have a kernel: long prefixes, suffixes of some blocks."""
    nonce = draw(encodings)
    prefix = draw(st.binary(max_size=200))
    suffix = draw(st.binary(max_size=100) | st.integers(100, 500).map(bytes))
    width = draw(st.integers(5, 20)) if isinstance(nonce, Decimal) else len(nonce.encode(0))
    try:
        return Field(Puzzle(prefix, nonce, suffix, draw(st.sampled_from(NAMES))), width)
    except KernelUnavailable:
        assume(False)
        raise


def message_of(field: Field, nonce: int) -> tuple[tuple[int, ...], list[int]]:
    """What the kernel hashes for this nonce: midstate, and words put together as it does."""
    chunk = nonce - nonce % field.chunk
    row, lane = divmod(nonce - chunk, field.radix.row)
    prefix = field.puzzle.prefix
    whole_blocks = prefix[: len(prefix) - len(prefix) % field.algorithm.block_size]
    state, (*words, length) = field.chunk_state(chunk, midstate(field.algorithm, whole_blocks))
    assert length == len(field.puzzle.preimage(nonce))
    padded = [*words, *[0] * ROW_WORDS]
    for k in range(ROW_WORDS):
        padded[field.row_word + k] += field.row_table[ROW_WORDS * row + k]
    for word, column in zip(field.layout.vary, field.lane_table, strict=True):
        padded[word] += column[lane]
    assert padded[len(words) :] == [0] * ROW_WORDS
    return state, padded[: len(words)]


@given(fields(), st.data())
def test_the_parts_add_up_to_the_message(field: Field, data: st.DataObject) -> None:
    nonces = nonces_of(field.puzzle, field.width)
    nonce = data.draw(st.integers(nonces.start, nonces.stop - 1))
    state, words = message_of(field, nonce)

    message = field.puzzle.preimage(nonce)
    algorithm = field.algorithm
    message += algorithm.pad(len(message))
    body = len(message) - 4 * len(words)
    assert state == algorithm.split(midstate(algorithm, message[:body]))
    assert b"".join(word.to_bytes(4, algorithm.order) for word in words) == message[body:]
    assert 4 * len(words) == algorithm.block_size * field.layout.blocks


@pytest.mark.parametrize("width", range(5, 21))
def test_the_ends_of_every_decimal_width(width: int) -> None:
    field = Field(presets.plain(b"x" * 50), width)
    nonces = nonces_of(field.puzzle, width)
    for nonce in (nonces[0], nonces[-1]):
        message = field.puzzle.preimage(nonce)
        _, words = message_of(field, nonce)
        assert b"".join(word.to_bytes(4, "big") for word in words) in message + field.algorithm.pad(
            len(message)
        )


def test_widths_meet_without_gap_or_overlap() -> None:
    parts = [nonces_of(presets.plain(b""), width) for width in range(1, 21)]
    assert [part.stop for part in parts[:-1]] == [part.start for part in parts[1:]]
    assert (parts[0].start, parts[-1].stop) == (0, 2**64)


@given(st.binary(min_size=7, max_size=7), st.binary(min_size=7, max_size=7))
def test_messages_of_one_length_share_their_layout(one: bytes, other: bytes) -> None:
    assert Field(presets.plain(one), 9).layout == Field(presets.plain(other), 9).layout


@pytest.mark.parametrize(
    ("puzzle", "width", "reason"),
    [
        (presets.peer(100), 9, "SquareDifference"),
        (Puzzle(hash="scrypt"), 9, "no code is generated for scrypt"),
        (presets.plain(b""), 4, "too few"),
        (Puzzle(nonce=Raw(2, "big")), 2, "too few"),
        (Puzzle(nonce=Hex(3)), 3, "too few"),
        (Puzzle(suffix=bytes(2**22 + 1)), 9, "after the nonce"),
    ],
)
def test_what_has_no_kernel_says_why(puzzle: Puzzle, width: int, reason: str) -> None:
    with pytest.raises(KernelUnavailable, match=reason):
        Field(puzzle, width)
