"""An easy first proof is found without a `Searcher`, and is the one that a loop finds."""

import ctypes
import hashlib
import random
from dataclasses import replace

import pytest

from nonsuch import (
    Alphabet,
    Decimal,
    Halt,
    Hex,
    LocalError,
    Lowest,
    Mask,
    NoProof,
    Proof,
    Puzzle,
    Raw,
    SearchStopped,
    Target,
    first,
    presets,
    search,
    solve,
)
from nonsuch.search import easy_target, searcher
from nonsuch.search.code_loader import CODE_WORTH_NONCES, CodeLoader, general_code
from nonsuch.search.cpu import generic_kernel
from nonsuch.search.cpu.backends import NO_FEATURES
from nonsuch.search.cpu.generic_kernel import WIDE_NONCES_MIN
from nonsuch.search.trace import word_tables
from nonsuch.search.trace.fields import Field, word_of
from nonsuch.search.trace.hashes import algorithm_of
from nonsuch.search.trace.hashes.sha256 import SHA256
from nonsuch.work import hashes
from tests.helpers.threads import finish_loading
from tests.search.test_backends import needs_compiler

SIX_BITS = Target.from_zero_bits(6)

ENCODINGS = [
    Decimal(),
    Decimal(64),
    Hex(),
    Raw(3, "little"),
    Raw(8, "big"),
    Alphabet("ab", 1, 20),
    Alphabet(bytes(range(255)), 2, 3),
    Mask(["abc", *"x" * 30, "0123456789", "-", "0123456789", bytes(range(200)), *"y" * 9]),
]


def by_loop(puzzle, target, nonces=range(2**24)):
    return next((p for p in map(puzzle.prove, nonces) if target.admits(p.rank)), None)


@pytest.fixture
def _loaded(level):
    if level != NO_FEATURES:
        general_code.load(SHA256)


@pytest.fixture
def searchers(monkeypatch):
    """The puzzles for which a `Searcher` was made."""
    puzzles, make = [], searcher.Searcher.__init__

    def counted(self, puzzle, *arguments, **options):
        puzzles.append(puzzle)
        make(self, puzzle, *arguments, **options)

    monkeypatch.setattr(searcher.Searcher, "__init__", counted)
    return puzzles


@pytest.mark.without_llvmlite
@pytest.mark.usefixtures("_loaded")
def test_texts_of_all_lengths_get_the_proof_of_a_loop_without_a_searcher(searchers):
    rng = random.Random(1)
    for length in range(130):
        puzzle = Puzzle(rng.randbytes(length), rng.choice(ENCODINGS), rng.choice(["", "x" * 70]))
        puzzle = replace(puzzle, hash=rng.choice(["sha256", "sha256d"]), order="little")
        puzzle, target = rng.choice([(puzzle, SIX_BITS), puzzle.ends("a"), puzzle.begins("b")])
        start = rng.choice([0, 990])
        expected = by_loop(puzzle, target, range(start, 2**24))
        assert first(puzzle, target, start=start) == expected, puzzle
        assert solve(puzzle, target=target, start=start) == expected, puzzle
    assert first("100", preset="peer") == by_loop(presets.peer(100), presets.PEER_TARGET)
    assert not searchers


@pytest.mark.usefixtures("_loaded")
def test_a_hash_that_misses_the_target_by_one_is_passed_over():
    proof = by_loop(Puzzle("near"), SIX_BITS)
    assert first("near", Target(proof.rank)) == proof
    harder = Target(proof.rank - 1)
    assert first("near", harder) == by_loop(Puzzle("near"), harder) != proof


@pytest.mark.usefixtures("_loaded")
def test_a_search_ends_with_its_range(searchers):
    assert first("hello", Target.from_zero_bits(8), stop=227) is None
    assert first("hello", Target.from_zero_bits(8), stop=228).nonce == 227
    assert first("hello", SIX_BITS, start=9, stop=3) is None
    with pytest.raises(NoProof, match="from 0 to 226"):
        solve("hello", 226, zeros=2)
    assert not searchers


@pytest.mark.usefixtures("_loaded")
def test_a_searcher_finds_the_proof_of_an_unlucky_text(monkeypatch, searchers):
    monkeypatch.setattr(easy_target, "WORK_FACTOR", 1)
    target = Target.from_zero_bits(8)
    puzzles = (Puzzle(f"unlucky {number}") for number in range(99))
    puzzle = next(puzzle for puzzle in puzzles if by_loop(puzzle, target).nonce >= target.work)
    assert first(puzzle, target) == by_loop(puzzle, target)
    assert searchers == [puzzle]


@pytest.mark.parametrize(
    ("groups", "function", "expected"),
    [
        ("sha avx2", "sha256d", True),
        ("sha avx2", "md5", False),
        ("sha avx2 avx512", "sha256", False),
        ("avx2", "sha256", False),
    ],
)
def test_sha_instructions_serve_easy_puzzles_without_avx_512(
    monkeypatch, groups, function, expected
):
    monkeypatch.setattr(generic_kernel, "feature_groups", groups.split)
    assert generic_kernel.uses_sha(algorithm_of(Puzzle("a", hash=function))) == expected


def test_an_easy_search_still_reports_halts_and_refuses():
    reports, halt = [], Halt()
    assert first("x", SIX_BITS, progress=reports.append) == reports[-1].best
    halt.set()
    with pytest.raises(SearchStopped):
        solve("x", zeros=1, halt=halt)
    for wrong in ({"threads": 0}, {"threads": "2"}, {"token": "secret"}, {"engine": "none such"}):
        with pytest.raises(LocalError):
            solve("x", zeros=1, **wrong)


def test_many_easy_puzzles_get_generated_code_once_it_pays(monkeypatch):
    loaded, hashed = [], 0
    monkeypatch.setattr(
        easy_target, "general_code", CodeLoader(loaded.append, CODE_WORTH_NONCES // 100)
    )
    while hashed < CODE_WORTH_NONCES // 100:
        assert not loaded
        hashed += first(f"text {hashed}", SIX_BITS).nonce + 1
        finish_loading()
    assert loaded == [SHA256]


@needs_compiler
@pytest.mark.parametrize("name", ["sha256", "blake2b"])
def test_the_longest_vectors_are_exact_across_rows_and_widths(name):
    code, limit = general_code.load(algorithm_of(Puzzle(hash=name))), 2**29
    for number, encoding in enumerate(ENCODINGS):
        puzzle = Puzzle(bytes(120 + number), encoding, hash=name)
        nonces = range(61_003, 61_003 + WIDE_NONCES_MIN + 500) if number % 2 else range(5_000)
        nonces = nonces if nonces.stop <= encoding.count else range(7, 5_000)
        words = [word_of(puzzle, digest) for digest in puzzle.digests(nonces)]
        expected = [nonce for nonce, word in zip(nonces, words, strict=True) if word <= limit]
        for room in (1, 100, len(nonces)):
            found = code.candidates(code.plans(puzzle), nonces.start, nonces.stop, limit, room)
            assert found == expected[:room], encoding


@needs_compiler
def test_only_the_library_hashes_a_long_text_for_few_nonces(monkeypatch):
    code, prefixes = general_code.load(SHA256), []
    midstate = code.after_prefix
    monkeypatch.setattr(code, "after_prefix", lambda text: prefixes.append(text) or midstate(text))
    puzzle = Puzzle(bytes(2**21))
    for target in (SIX_BITS, Target.from_zero_bits(12)):
        assert first(puzzle, target) == by_loop(puzzle, target)
    search(puzzle, range(10**5, 10**5 + 5_000), Lowest())
    assert not prefixes
    search(puzzle, range(10**5, 10**5 + 10_000), Lowest())
    assert prefixes


def test_long_texts_that_differ_only_in_the_middle_have_their_own_hashes():
    for middle in (b"a", b"b", b"a"):
        text = middle.center(2 * hashes.LONG_PREFIX_BYTES)
        assert Puzzle(text).digest(7) == hashlib.sha256(text + b"7").digest()


def test_verify_hides_no_error_but_that_of_a_nonce_without_room():
    def function(message):
        return b"" if message.endswith(b"07") else bytes(32)

    puzzle = Puzzle(b"x", Hex(2), hash=function)
    assert [Proof(puzzle, n, bytes(32)).verify() for n in (-1, 255, 256)] == [False, True, False]
    with pytest.raises(LocalError, match="must return"):
        Proof(puzzle, 7, bytes(32)).verify()


@pytest.mark.slow
def test_derived_tables_are_kept_as_long_as_their_bytes_fit(monkeypatch):
    def table(length):
        return Field(Puzzle(bytes(length), hash="sha1"), 9).kernel_tables(ternary=False)[1]

    monkeypatch.setattr(word_tables, "_derived", {})
    tables = [*map(table, range(10))]
    assert all(table(length) is kept for length, kept in enumerate(tables))
    room = 3 * ctypes.sizeof(tables[-1])
    monkeypatch.setattr(word_tables, "DERIVED_KEPT_BYTES_MAX", room)
    assert table(10) is table(10)
    assert table(9) is tables[9]
    assert sum(map(ctypes.sizeof, word_tables._derived.values())) <= room
