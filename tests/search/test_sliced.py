"""Keccak with interleaved bits, beside the libraries."""

import random
from dataclasses import replace

import pytest

from nonsuch import Alphabet, Decimal, Hex, Puzzle, Raw
from nonsuch.search.cpu.backends import BACKENDS, FEATURES_VARIABLE
from nonsuch.search.trace.fields import Field
from nonsuch.search.trace.hashes.keccak import KECCAK_FORMS
from tests.search.conftest import LEVELS
from tests.search.edges import digest_of
from tests.search.test_streams import scanner_of

pytestmark = pytest.mark.skipif("avx2" not in LEVELS, reason="this processor has no AVX2")

(SLICED,) = (backend for backend in BACKENDS["x86_64"] if backend.is_sliced)


@pytest.fixture(autouse=True)
def avx2_alone(monkeypatch):
    monkeypatch.setenv(FEATURES_VARIABLE, "avx2")


def word_at(puzzle, nonce):
    digits = digest_of(puzzle.hash, puzzle.preimage(nonce))[:: 1 if puzzle.order == "big" else -1]
    digits = digits.hex()[::-1] if puzzle.backwards else digits.hex()
    return (int(digits[:8], 16) - (puzzle.origin >> 224)) % 2**32


def assert_exact_in_each_lane(puzzle, width, start):
    """Each batch of a row is found with its lowest word as the limit, and not with one less."""
    field = Field(puzzle, width)
    scanner, lanes = scanner_of(field, SLICED), set()
    row = field.row_of(start)
    for first in range(row, row + field.radix.row - 15, 16):
        batch = range(first, first + 16)
        word, nonce = min((word_at(puzzle, nonce), nonce) for nonce in batch)
        assert scanner.next_hit(batch.start, batch.stop, word) == batch
        assert not scanner.next_hit(batch.start, batch.stop, word - 1)
        lanes.add(nonce - first)
    assert len(lanes) > 12, "the lowest words were in nearly all lanes"


def test_slices_fit_only_keccak_with_one_block_from_the_nonce_on():
    def fits(**parts):
        return SLICED.fits(Field(Puzzle(**parts), 9).layout)

    assert fits(prefix=bytes(10 * 136), suffix=bytes(126), hash="sha3_256")
    assert not fits(prefix=bytes(10 * 136), suffix=bytes(127), hash="sha3_256")
    assert not fits(hash="sha512")


def test_a_header_is_exact_in_each_lane():
    header = Puzzle(bytes(range(76)), Raw(4, "little"), hash="keccak256", order="little")
    assert_exact_in_each_lane(header, 4, 0xABCDEF00)


@pytest.mark.slow
@pytest.mark.parametrize("algorithm", KECCAK_FORMS, ids=lambda algorithm: algorithm.name)
def test_the_first_and_the_last_words_of_a_block_are_exact_after_a_long_prefix(algorithm):
    text, block = random.Random(1).randbytes(1_000), algorithm.block_size
    puzzle = Puzzle(text[: 2 * block], Hex(8), text[: block - 9], algorithm.name, origin=3**161)
    assert_exact_in_each_lane(puzzle, 8, 0xFEDCBA98)
    puzzle = replace(puzzle, prefix=text[: 3 * block - 10], nonce=Decimal(), suffix=b"")
    assert_exact_in_each_lane(replace(puzzle, order="little"), 9, 987_654_321)


@pytest.mark.slow
def test_lanes_in_three_words_and_the_end_of_a_hash_are_exact():
    puzzle = Puzzle(b"abcd", Alphabet("10", 20), hash="sha3_512", backwards=True)
    assert len(Field(puzzle, 20).layout.vary) == 3
    assert_exact_in_each_lane(puzzle, 20, 654_321)
