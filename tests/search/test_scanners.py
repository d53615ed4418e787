"""A kernel's candidates are hashlib's candidates, on every level that this machine can run."""

import dataclasses
import functools

import pytest
from hypothesis import HealthCheck, assume, given, settings
from hypothesis import strategies as st

from nonsuch.errors import KernelUnavailable
from nonsuch.search.code_loader import general_code
from nonsuch.search.cpu.backends import (
    NO_FEATURES,
    available_backends,
    compiled_scan,
    host_processor,
)
from nonsuch.search.cpu.scanners import GeneralScanner, KernelScanner
from nonsuch.search.halt import Halt
from nonsuch.search.scanners import NO_LIMIT, HashlibScanner, Scanner, hits_of
from nonsuch.search.trace.fields import Field
from nonsuch.search.trace.hashes.sha256 import SHA256
from nonsuch.work import presets
from nonsuch.work.nonce import Decimal, Hex, Raw
from nonsuch.work.puzzle import Puzzle
from tests.search.edges import nonces_of
from tests.search.test_streams import scanner_of

slow = settings(
    max_examples=8,
    deadline=None,
    suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow],
)


def leading_word(puzzle: Puzzle, nonce: int) -> int:
    return puzzle.rank(puzzle.digest(nonce)) >> 224


def found(scanner: Scanner, puzzle: Puzzle, start: int, stop: int, limit: int) -> list[int]:
    """The candidates that are right: a kernel may name others beside them."""
    nonces = list(scanner.candidates(start, stop, lambda: limit))
    assert nonces == sorted(set(nonces)), "ascending, none twice"
    assert all(start <= nonce < stop for nonce in nonces)
    return [nonce for nonce in nonces if leading_word(puzzle, nonce) <= limit]


def scanner_at(level: str, field: Field, halt: Halt) -> Scanner:
    """What searches this field at a level."""
    if level == NO_FEATURES:
        return HashlibScanner(field.puzzle, halt)
    return KernelScanner(field, halt)


@functools.cache
def expected(puzzle: Puzzle, start: int, stop: int, limit: int) -> list[int]:
    """By hashlib, once for all levels: Hypothesis draws the same examples for each."""
    return [nonce for nonce in range(start, stop) if leading_word(puzzle, nonce) <= limit]


@st.composite
def puzzles(draw: st.DrawFn) -> tuple[Puzzle, int]:
    nonce = draw(
        st.one_of(
            st.just(Decimal()),
            st.builds(Raw, st.integers(3, 8), st.sampled_from(["big", "little"])),
        )
    )
    puzzle = Puzzle(
        prefix=draw(st.integers(0, 130).map(lambda size: bytes(range(size)))),
        nonce=nonce,
        suffix=draw(st.sampled_from([b"", b"", b"!", b" and more", bytes(70)])),
        hash=draw(st.sampled_from(["sha256", "sha256d"])),
        order=draw(st.sampled_from(["big", "little"])),
    )
    width = draw(st.integers(5, 20)) if isinstance(nonce, Decimal) else nonce.size
    return puzzle, width


@pytest.mark.slow
@settings(slow, max_examples=5)  # Each is another layout to compile, which takes longest.
@given(puzzles(), st.data())
def test_candidates_are_hashlibs(
    kernel_level: str, drawn: tuple[Puzzle, int], data: st.DataObject
) -> None:
    puzzle, width = drawn
    try:
        field = Field(puzzle, width)
    except KernelUnavailable:
        assume(False)
    nonces = nonces_of(puzzle, width)
    for _ in range(3):  # To compile a layout takes far longer than to scan with it.
        start = data.draw(st.integers(nonces.start, nonces.stop - 1))
        stop = min(nonces.stop, start + data.draw(st.integers(0, 4_500)))
        limit = data.draw(st.sampled_from([0, 2**20, 2**24, 2**28, 2**30]))
        scanner = KernelScanner(field, Halt())
        assert found(scanner, puzzle, start, stop, limit) == expected(puzzle, start, stop, limit)
        assert scanner.position == stop


@pytest.mark.slow
@slow
@given(puzzles(), st.sampled_from([0, 3**161]), st.data())
def test_candidates_of_the_assembly_loop_are_hashlibs(stream_backend, drawn, origin, data):
    puzzle, width = dataclasses.replace(drawn[0], origin=origin), drawn[1]
    nonces = nonces_of(puzzle, width)
    start = data.draw(st.integers(nonces.start, nonces.stop - 1))
    stop = min(nonces.stop, start + 2_500)
    got = found(scanner_of(Field(puzzle, width), stream_backend), puzzle, start, stop, 2**26)
    assert got == expected(puzzle, start, stop, 2**26)


@pytest.mark.slow
def test_the_assembly_loop_has_hex_digits_and_eight_blocks(stream_backend):
    puzzle, start = Puzzle(bytes(21), Hex(8), bytes(range(230)) * 2), 0x9FFF800
    field = Field(puzzle, 8)
    assert field.layout.blocks == 8
    got = found(scanner_of(field, stream_backend), puzzle, start, start + 5_000, 2**27)
    assert got == expected(puzzle, start, start + 5_000, 2**27)


@pytest.mark.slow
def test_every_back_end_on_every_tail(kernel_level: str) -> None:
    """One and two blocks, digits across a block's end, single and double, both word orders."""
    cases = [
        (presets.plain(bytes(46)), 9, 999_998_500),
        (presets.plain(bytes(47)), 9, 999_998_500),
        (presets.bitcoin(bytes(76)), 4, 2**32 - 2_500),
        (presets.plain(bytes(58)), 9, 999_998_500),
        (presets.gossip(b"genesis"), 8, 2**64 - 2_500),
        (presets.coordinator(bytes(104)), 4, 2**24 - 1_000),
    ]
    for puzzle, width, start in cases:
        field = Field(puzzle, width)
        stop = min(start + 2_500, nonces_of(puzzle, width).stop)
        wanted = expected(puzzle, start, stop, 2**25)
        for backend in available_backends():
            got = found(scanner_of(field, backend), puzzle, start, stop, 2**25)
            assert got == wanted, (backend, field.layout)


def test_hex_digits_are_right_in_lanes_rows_and_chunks(kernel_level: str) -> None:
    """From 9 to a and from f to 0 in each of them. The digits end in the words 6 and 7."""
    for width, start in ((4, 0x9800), (8, 0x9FF800), (8, 0x9FFF800), (20, 2**64 - 5_000)):
        puzzle = Puzzle(bytes(29 - width), Hex(width), b"!")
        wanted = expected(puzzle, start, start + 5_000, 2**27)
        kernel = KernelScanner(Field(puzzle, width), Halt())
        for scanner in (kernel, GeneralScanner(puzzle, Halt(), general_code.load(SHA256))):
            assert found(scanner, puzzle, start, start + 5_000, 2**27) == wanted


@pytest.mark.slow
def test_a_kernel_hashes_eight_blocks(level: str) -> None:
    puzzle, start = Puzzle(b"a long note", suffix=bytes(range(240)) * 2), 10**8 + 1_500
    field = Field(puzzle, 9)
    assert field.layout.blocks == 8
    got = found(scanner_at(level, field, Halt()), puzzle, start, start + 1_000, 2**27)
    assert got == expected(puzzle, start, start + 1_000, 2**27)


def test_a_chunk_boundary_is_crossed_without_loss(kernel_level: str) -> None:
    puzzle = presets.plain(b"across the top digits")
    field = Field(puzzle, 9)
    start, stop = 120_000_000 - 3_000, 120_000_000 + 3_000
    got = found(KernelScanner(field, Halt()), puzzle, start, stop, 2**24)
    assert got == expected(puzzle, start, stop, 2**24)


@given(
    st.sampled_from(
        [
            presets.plain(b"fallback"),
            presets.liteminer(b"fallback"),
            presets.bitcoin(bytes(80)),
            presets.peer(100),
            Puzzle(b"a", Raw(2, "little"), b"z" * 300),
            Puzzle(bytes(300)),
            Puzzle(bytes(300), Raw(4, "little"), b"after", hash="sha256d", order="little"),
        ]
    ),
    st.integers(0, 60_000),
    st.integers(0, 700),
    st.sampled_from([0, 2**24, 2**28, NO_LIMIT]),
)
def test_the_fallback_gives_exactly_the_candidates(
    puzzle: Puzzle, start: int, count: int, limit: int
) -> None:
    scanner = HashlibScanner(puzzle, Halt())
    nonces = list(scanner.candidates(start, start + count, lambda: limit))
    assert nonces == expected(puzzle, start, start + count, limit)


@slow
@given(
    st.builds(
        Puzzle,
        prefix=st.binary(max_size=130) | st.binary(min_size=1_000, max_size=1_100),
        nonce=st.just(Decimal())
        | st.builds(Hex, st.integers(1, 64))
        | st.builds(Raw, st.integers(1, 8), st.sampled_from(["big", "little"])),
        suffix=st.sampled_from([b"", b"100 %", bytes(400), bytes(range(256)) * 9]),
        hash=st.sampled_from(["sha256", "sha256d"]),
        order=st.sampled_from(["big", "little"]),
    ),
    st.integers(1, 20),
    st.data(),
)
def test_without_a_kernel_of_its_own_a_puzzle_has_the_same_candidates(
    kernel_level: str, puzzle: Puzzle, digits: int, data: st.DataObject
) -> None:
    """Nonces of 1 to 20 digits, often across a change of width, by the code for all puzzles."""
    count = puzzle.nonce.count
    start = data.draw(st.integers(0, min(count, 10**digits) - 1))
    start = data.draw(st.sampled_from([start, max(0, min(count, 10**digits) - 300)]))
    stop = min(count, start + data.draw(st.integers(0, 5_000)))
    limit = data.draw(st.sampled_from([0, 2**20, 2**28, NO_LIMIT]))
    scanner = GeneralScanner(puzzle, Halt(), general_code.load(SHA256))
    assert found(scanner, puzzle, start, stop, limit) == expected(puzzle, start, stop, limit)
    assert scanner.position == stop


@pytest.mark.parametrize("first", [0, 1, 0x7F80_0000, 0xFF80_0000])
def test_the_fallback_is_exact_where_a_limit_cuts_the_highest_byte(first: int) -> None:
    puzzle, nonces = Puzzle(b"cut", origin=first << 224), range(3_000)
    words = [leading_word(puzzle, nonce) for nonce in nonces]
    for limit in (min(words) - 1, min(words), words[0], 0xFF00_0000, max(words) - 1):
        hits, _ = hits_of(puzzle, nonces, limit)
        assert list(hits) == [nonce for nonce in nonces if words[nonce] <= limit]


def test_a_limit_below_zero_ends_the_scan(level: str) -> None:
    """After the second candidate nothing more can matter: the rest counts as searched."""
    puzzle = presets.plain(b"the second is enough")
    field_start, stop = 10**8, 10**8 + 10**7
    scanner = scanner_at(level, Field(puzzle, 9), Halt())
    if level != NO_FEATURES:
        general_code.load(SHA256)  # Without it, all nonces beside a candidate count as candidates.
    nonces: list[int] = []
    for nonce in scanner.candidates(field_start, stop, lambda: 2**20 if len(nonces) < 2 else -1):
        nonces.append(nonce)  # noqa: PERF402 - the limit depends on it
    assert len(nonces) == 2
    assert scanner.position == stop


def test_a_halted_scan_knows_how_far_it_came(level: str) -> None:
    puzzle = presets.plain(b"the second is enough")
    halt = Halt()
    scanner = scanner_at(level, Field(puzzle, 9), halt)
    candidates = scanner.candidates(10**8, 10**9, lambda: 2**22)
    hit = next(candidates)
    halt.set()
    assert list(candidates) == []
    assert hit < scanner.position < 10**9


def test_compiled_code_is_made_once_and_outlives_what_made_it(kernel_level: str) -> None:
    field = Field(presets.plain(b"made once, used twice"), 9)
    backend = available_backends()[0]
    arguments = field.layout, backend, host_processor()
    assert compiled_scan(*arguments) is compiled_scan(*arguments)


def test_flags_form_a_tree() -> None:
    root = Halt()
    child, other = Halt(root), Halt(root)
    grandchild = Halt(child)
    child.set()
    assert child
    assert grandchild
    assert not other
    assert not root
    root.set()
    assert other
    assert Halt(root), "a flag made from a set one is set"


@pytest.mark.parametrize("count", [1, 2, 100])
def test_a_scan_of_few_nonces_hits_only_those(kernel_level: str, count: int) -> None:
    puzzle = presets.race(b"a scan of few nonces")
    scanner = KernelScanner(Field(puzzle, 9), Halt())
    start = 10**8 + 1_999
    assert found(scanner, puzzle, start, start + count, NO_LIMIT) == list(
        range(start, start + count)
    )
