"""Code for vectors has no instructions that it can do without, and is still exact."""

import re

import pytest

from nonsuch import Decimal, Puzzle, Raw
from nonsuch.search.code_loader import general_code
from nonsuch.search.cpu.backends import available_backends
from nonsuch.search.cpu.lanes import lanes_module
from nonsuch.search.llvm import jit
from nonsuch.search.trace.fields import Field
from nonsuch.search.trace.graph import Operation
from tests.search.crossing import cross_assembly
from tests.search.test_algorithms import expected, found
from tests.search.test_backends import needs_compiler
from tests.search.test_streams import scanner_of

pytestmark = needs_compiler


@pytest.mark.parametrize(("name", "lanes"), [("sha256", 16), ("sha512", 8)])
def test_a_round_of_sha2_copies_no_register_for_ternary_logic(name, lanes):
    """With the textbook's order of operations, each round has two copies."""
    module = lanes_module(Field(Puzzle(bytes(21), hash=name), 9).layout, lanes, 1, ternary=True)
    processor = jit.Processor("skylake-avx512", "")
    assembly = cross_assembly(module, "x86_64-unknown-linux-gnu", processor)
    assert "vpternlog" in assembly
    assert len(re.findall(r"vmov\w+\s+%zmm\d+, %zmm\d+", assembly)) < 48


@pytest.mark.parametrize(
    ("name", "length", "count"),
    [
        ("blake2s", 28, 9),
        ("blake2s", 29, 8),
        ("blake2s", 48, 4),
        ("blake2s", 49, 0),
        ("blake2s", 64, 0),
        ("blake2s", 64 + 28, 9),
        ("blake2s", 64 + 3, 0),
        ("blake2b", 33, 11),
        ("sha256", 28, 0),
    ],
)
def test_only_whole_words_of_padding_in_the_only_block_count_as_zeros(name, length, count):
    assert Field(Puzzle(bytes(length - 9), hash=name), 9).layout.zero_words == count


def test_blake2_adds_no_zeros():
    layout = Field(Puzzle(bytes(19), hash="blake2s"), 9).layout
    counts = (layout.traced(zeros=zeros) for zeros in (False, True))
    with_zeros, without = (graph.census(output)[Operation.ADD] for graph, output in counts)
    assert with_zeros - without > 8 * layout.zero_words, "one for each round but the outer two"


@pytest.mark.slow
@pytest.mark.parametrize("name", ["blake2s", "blake2b"])
@pytest.mark.parametrize(
    ("before", "nonce", "after"),
    [(23, Decimal(), 0), (24, Decimal(), 0), (128, Raw(8, "little"), 1), (0, Raw(4, "big"), 44)],
)
def test_the_last_byte_before_the_zeros_is_hashed(name, before, nonce, after):
    puzzle = Puzzle(before * b"b", nonce, after * b"a", name)
    nonces = range(10**8 + 1_900, 10**8 + 2_200)
    field = Field(puzzle, len(nonce.encode(nonces.start)))
    assert field.layout.zero_words
    general_code.load(field.algorithm)
    scanner = scanner_of(field, available_backends(field.algorithm)[0])
    assert found(scanner, nonces) == expected(puzzle, nonces)
