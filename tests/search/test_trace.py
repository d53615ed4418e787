"""The trace is its hash function: run the graph on numbers, and hashlib says the same."""

import hashlib
import struct
from collections.abc import Mapping

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from nonsuch.search.trace.graph import (
    WORD_MASK,
    Graph,
    Input,
    Kind,
    Operand,
    Operation,
    Reference,
    Rotation,
    parity,
)
from nonsuch.search.trace.hashes import ALGORITHMS, PORTABLE
from nonsuch.search.trace.hashes.sha256 import INITIAL_STATE, ROUND_CONSTANTS
from nonsuch.search.trace.layouts import Layout
from nonsuch.search.trace.midstates import last_state, midstate
from tests.search.edges import digest_of, present

words = st.integers(0, WORD_MASK)
BIG_SIGMA1, SMALL_SIGMA0 = Rotation(0, (6, 11, 25)), Rotation(3, (7, 18))


def rotate(word: int, count: int) -> int:
    return (word >> count | word << (32 - count)) & WORD_MASK


def evaluate(graph: Graph, output: Reference, inputs: Mapping[Input, int]) -> int:
    """Run a graph, one node after the other, the way generated code does."""
    values: dict[int, int] = {}

    def value(operand: Operand) -> int:
        return operand if isinstance(operand, int) else values[operand.node]

    for index in graph.live(output):
        node = graph.nodes[index]
        if not node.operands:
            values[index] = inputs[node.operation]
            continue
        values[index] = operate(node.operation, [value(operand) for operand in node.operands])
    return values[output.node]


def operate(operation: Operation | Rotation, x: list[int]) -> int:
    match operation:
        case Operation.ADD:
            return x[0] + x[1] & WORD_MASK
        case Operation.XOR:
            return x[0] ^ x[1]
        case Operation.AND:
            return x[0] & x[1]
        case Operation.PARITY:
            return x[0] ^ x[1] ^ x[2]
        case Operation.OR:
            return x[0] | x[1]
        case Operation.CHOOSE:
            return (x[0] & x[1]) ^ (~x[0] & x[2])
        case Operation.MAJORITY:
            return (x[0] & x[1]) ^ (x[0] & x[2]) ^ (x[1] & x[2])
        case Rotation(shift, counts):
            total = x[0] >> shift if shift else 0
            for count in counts:
                total ^= rotate(x[0], count)
            return total
        case _:
            assert operation is Operation.SWAP
            return struct.unpack("<I", struct.pack(">I", x[0]))[0]


def test_constants_are_those_of_the_standard() -> None:
    """FIPS 180-4, sections 4.2.2 and 5.3.3."""
    assert ROUND_CONSTANTS[:2] == (0x428A2F98, 0x71374491)
    assert ROUND_CONSTANTS[-1] == 0xC67178F2
    assert INITIAL_STATE[0] == 0x6A09E667
    assert INITIAL_STATE[-1] == 0x5BE0CD19


@pytest.mark.parametrize(
    ("message", "digest"),
    [
        (b"abc", "8eb208f7e05d987a9b044a8e98c6b087f15a0bfc"),
        (8 * b"1234567890", "9b752e45573d4b39f4dbd3323cab82bf63326bfb"),
    ],
)
def test_ripemd160_has_the_digests_of_its_authors_without_openssl(message, digest):
    """Dobbertin, Bosselaers and Preneel, "RIPEMD-160: A Strengthened Version of RIPEMD"."""
    algorithm = ALGORITHMS["ripemd160"]
    state = midstate(algorithm, message + algorithm.pad(len(message)))
    assert struct.pack("<5I", *state).hex() == digest


@pytest.mark.slow
@pytest.mark.parametrize("name", present(ALGORITHMS))
def test_compressing_block_by_block_is_hashlib(name: str) -> None:
    algorithm, size = ALGORITHMS[name], ALGORITHMS[name].block_size
    for length in range(1, 2 * size + 9):
        message = (2 * bytes(range(256)))[:length]
        before = (length - 1) // (2 * size) * size
        rest = algorithm.words_of(message[before:] + algorithm.pad(length))
        state = last_state(algorithm, midstate(algorithm, message[:before]), [*rest, length])
        digest = b"".join(word.to_bytes(algorithm.word_size, algorithm.order) for word in state)
        assert digest[: algorithm.size] == digest_of(name, message)


@pytest.mark.slow
@pytest.mark.parametrize("ternary", [False, True])
@pytest.mark.parametrize("name", [*(each.name for each in PORTABLE), "sha256d"])
@pytest.mark.parametrize("last_word", [False, True])
@settings(max_examples=4)  # of each of the twenty kinds
@given(
    message=st.integers(80, 260).flatmap(lambda size: st.binary(min_size=size, max_size=size)),
    vary=st.sets(st.integers(0, 12), min_size=1, max_size=3),
    low=st.lists(words, min_size=3, max_size=3),
    offset=st.just(0) | words,
)
def test_a_traced_word_is_hashlibs_word(ternary, name, last_word, message, vary, low, offset):
    """Split words of a message into a uniform and a varying part; their sum is hashed."""
    double = name == "sha256d"
    algorithm = ALGORITHMS["sha256" if double else name]
    numbers = [*algorithm.words_of(message[64:] + algorithm.pad(len(message))), len(message)]
    state = midstate(algorithm, message[:64])
    inputs = {Input("state", index): word for index, word in enumerate(state)}
    for index, part in zip(sorted(vary), low, strict=False):
        numbers[index] = numbers[index] - part & WORD_MASK
        inputs[Input("low", index)] = part
    inputs |= {Input("message", index): word for index, word in enumerate(numbers)}
    inputs[Input("offset", 0)] = offset
    layout = Layout(len(numbers) // 16, (*vary,), double, last_word, bool(offset), 1, algorithm)

    digest = hashlib.new(algorithm.name, message).digest()
    digest = hashlib.sha256(digest).digest() if double else digest
    expected = int.from_bytes((digest[::-1] if last_word else digest)[:4])
    assert evaluate(*layout.traced(ternary=ternary), inputs) == expected + offset & WORD_MASK


def census(*fields, ternary=False):
    graph, output = Layout(*fields).traced(ternary=ternary)
    return graph.census(output)


@pytest.mark.parametrize(("blocks", "double"), [(1, False), (2, False), (1, True)])
def test_an_offset_costs_the_loop_nothing_unless_the_word_is_reversed(blocks, double) -> None:
    plain, shifted = (census(blocks, (3,), double, True, flag) for flag in (False, True))
    assert shifted - plain == {Operation.ADD: 1}
    graph, output = Layout(blocks, (3,), double, False).traced()
    (offset,) = (index for index, node in enumerate(graph.nodes) if node.operation == ("offset", 0))
    live = (graph.nodes[index] for index in graph.live(output))
    users = {node.kind for node in live if Reference(Kind.UNIFORM, offset) in node.operands}
    assert users == {Kind.UNIFORM}


def test_early_words_and_constants_cost_the_loop_nothing() -> None:
    """A nonce in word 12 leaves twelve rounds and much of the schedule outside the loop."""
    early, late = (census(1, (word,), False, False) for word in (0, 12))
    assert late[Operation.CHOOSE] == early[Operation.CHOOSE] - 12
    assert late[SMALL_SIGMA0] < early[SMALL_SIGMA0]


def test_the_last_word_saves_three_rounds() -> None:
    first, last = (census(1, (3,), True, flag) for flag in (False, True))
    assert first[BIG_SIGMA1] - last[BIG_SIGMA1] == 3


def test_ternary_logic_makes_a_majority_one_operation() -> None:
    counts = census(1, (3,), False, False, ternary=True)
    assert counts[Operation.MAJORITY] > 50
    assert counts[Operation.XOR] == counts[Operation.AND] == 0


def test_equal_operations_are_one_node() -> None:
    graph = Graph()
    x, y = graph.input(Kind.UNIFORM, "state"), graph.input(Kind.VARYING, "low")
    assert x ^ y == y ^ x
    assert (x + y).operand() == (y + x).operand()


def test_the_uniform_words_of_a_parity_cost_the_loop_one_operation() -> None:
    graph = Graph()
    uniform = [graph.input(Kind.UNIFORM, "state", index) for index in range(3)]
    result = parity(graph.input(Kind.VARYING, "low"), *uniform)
    assert graph.census(result.operand()) == {Operation.XOR: 1}
