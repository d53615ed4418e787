"""Each hash function that code is generated for, in each kind of code, beside hashlib."""

import random

import pytest

from nonsuch import Decimal, First, Halt, Hex, Lowest, Puzzle, Raw, Shares, Target
from nonsuch.search.code_loader import general_code
from nonsuch.search.cpu import backends
from nonsuch.search.cpu.backends import available_backends, first_kernel
from nonsuch.search.cpu.rehash_kernel import ExtremesCode
from nonsuch.search.cpu.scanners import GeneralScanner, KernelScanner
from nonsuch.search.searcher import Searcher
from nonsuch.search.trace import fields
from nonsuch.search.trace.fields import Field
from nonsuch.search.trace.hashes import ALGORITHMS
from nonsuch.work.shares import hashed_extremes
from tests.search.conftest import LEVELS
from tests.search.edges import NAMES, algorithm_named, digest_of, edges, nonces_of, present
from tests.search.test_streams import scanner_of

pytestmark = pytest.mark.skipif(len(LEVELS) == 1, reason="no code is generated here")

OTHERS = present(["sha1", "md5", "ripemd160", "blake2s", "sha512", "blake2b", "sha3_256"])
"""One function of each family but SHA-256, which the other files test."""

LIMIT = 2**28


def word_at(puzzle, nonce):
    """The leading word, from the libraries alone."""
    digest = digest_of(puzzle.hash, puzzle.preimage(nonce))[:: 1 if puzzle.order == "big" else -1]
    return (int.from_bytes(digest[:4]) - (puzzle.origin >> 224)) % 2**32


def expected(puzzle, nonces):
    return [nonce for nonce in nonces if word_at(puzzle, nonce) <= LIMIT]


def found(scanner, nonces):
    return list(scanner.candidates(nonces.start, nonces.stop, lambda: LIMIT))


@pytest.mark.slow
@pytest.mark.parametrize("name", NAMES)
def test_the_general_code_has_every_length_of_a_message(name):
    code, for_pools = general_code.load(algorithm_named(name)), ExtremesCode()
    for before in range(2 * algorithm_named(name).block_size + 7):
        nonce = (Decimal(), Hex(5), Raw(3, "little"), Raw(2, "big"))[before // 2 % 4]
        order, after = ("big", "little")[before % 2], bytes(before % 3 * 31)
        puzzle, nonces = (
            Puzzle((2 * bytes(range(256)))[:before], nonce, after, name, order),
            range(70, 130),
        )
        assert found(GeneralScanner(puzzle, Halt(), code), nonces) == expected(puzzle, nonces)
        if name == "sha256":
            extremes = for_pools.extremes(for_pools.prepared(puzzle, 100), nonces[30:])
            assert extremes == hashed_extremes(puzzle, nonces[30:])


def one_per_group(backends):
    """Back ends of one generator and the same features differ only in their number of vectors."""
    return {(backend.groups, backend.is_sliced): backend for backend in reversed(backends)}.values()


@pytest.mark.slow
@pytest.mark.parametrize("name", NAMES)
def test_a_kernel_is_exact_at_every_edge(name):
    """With the limit at the lowest word of some nonces, and one below it."""
    for key, (puzzle, width, start) in edges(name).items():
        field = Field(puzzle, width)
        backends = [each for each in available_backends(field.algorithm) if each.fits(field.layout)]
        for backend in one_per_group(backends):
            scanner = scanner_of(field, backend)
            for first in (start - 192, start):  # Whole batches, on both sides of a chunk's end.
                word, nonce = min((word_at(puzzle, n), n) for n in range(first, first + 192))
                assert nonce in scanner.next_hit(first, first + 192, word), (key, backend)
                assert nonce not in scanner.next_hit(first, first + 192, word - 1), (key, backend)


@pytest.mark.parametrize("name", ["sha256", "sha256d", "blake2b"])
def test_one_kernel_serves_all_long_suffixes_in_parts_of_a_row(name, monkeypatch):
    monkeypatch.setattr(fields, "SCAN_BLOCKS_MAX", 3_000)
    # Another process may finish a calibration meanwhile, and that would change the back end.
    monkeypatch.setattr(backends._Trial, "cached", lambda _trial: None)
    general_code.load(algorithm_named(name))
    kernels, nonces = set(), range(10**8 + 1_801, 10**8 + 2_103)
    for length in (1_200, 1_266, 70_001):
        puzzle = Puzzle(b"hello", suffix=random.Random(length).randbytes(length), hash=name)
        kernel = first_kernel((field := Field(puzzle, 9)).layout)
        kernels.add(id(kernel.scan))
        scanner = KernelScanner(field, Halt(), kernel)
        assert found(scanner, nonces) == expected(puzzle, nonces)
        most = 300 + -300 % scanner._batch  # Whole batches, whose size depends on the processor.
        assert 0 < scanner.next_hit(10**8, 10**9, 0).stop - 10**8 <= most, "it can halt in time"
    assert len(kernels) == 1


def test_a_scan_halts_while_it_prepares_a_tail_and_another_completes_it():
    general_code.load(ALGORITHMS["sha256"])
    field, halt = Field(Puzzle(b"halts", suffix=random.Random(1).randbytes(10**5)), 9), Halt()
    kernel, nonces = first_kernel(field.layout), range(10**8, 10**8 + 100)
    halt.set()
    assert KernelScanner(field, halt, kernel).next_hit(10**8, 10**9, 2**32 - 1).stop == 10**8
    assert found(KernelScanner(field, Halt(), kernel), nonces) == expected(field.puzzle, nonces)


@pytest.mark.parametrize(("nonce", "width"), [(Decimal(), 4), (Raw(2, "little"), 2)])
def test_short_nonces_before_a_long_suffix_have_an_exact_kernel(nonce, width):
    general_code.load(ALGORITHMS["sha256"])
    field = Field(Puzzle(b"hello", nonce, bytes(range(250)) * 5), width)
    scanner = KernelScanner(field, Halt(), first_kernel(field.layout))
    for nonces in (nonces_of(field.puzzle, width)[:2_100], nonces_of(field.puzzle, width)[-2_100:]):
        assert found(scanner, nonces) == expected(field.puzzle, nonces)


@pytest.mark.parametrize("key", ["lanes in two blocks", "a little-endian nonce in two words"])
def test_a_table_of_derived_words_is_exact_for_every_lane(key):
    general_code.load(ALGORITHMS["sha1"])
    puzzle, width, start = edges("sha1")[key]
    field, rows = Field(puzzle, width), range(start - 3 * 2048, start)
    assert field.layout.has_parts
    scanner = scanner_of(field, available_backends(ALGORITHMS["sha1"])[0])
    assert found(scanner, rows) == expected(puzzle, rows)


@pytest.mark.parametrize("name", OTHERS)
@pytest.mark.slow
def test_every_back_end_is_exact_up_to_the_last_nonce(name):
    general_code.load(algorithm_named(name))
    puzzle = Puzzle(b"Your transaction", hash=name)
    nonces = nonces_of(puzzle, 12)[-2_100:]
    for backend in available_backends(algorithm_named(name)):
        scanner = scanner_of(Field(puzzle, 12), backend)
        assert found(scanner, nonces) == expected(puzzle, nonces), backend


@pytest.mark.slow
@pytest.mark.parametrize("name", OTHERS)
def test_a_search_uses_a_kernel_and_gives_the_answers_of_a_loop(name, monkeypatch):
    hits, next_hit = [], KernelScanner.next_hit
    monkeypatch.setattr(KernelScanner, "next_hit", lambda *a: hits.append(1) or next_hit(*a))
    puzzle, nonces = Puzzle(b"Your transaction", hash=name), range(10**11, 10**11 + 9_000)
    ranks = {nonce: puzzle.prove(nonce).rank for nonce in nonces}
    target = Target.from_work(700)  # Easier shares get no kernel.
    shares = [nonce for nonce in nonces if target.admits(ranks[nonce])]
    searchers = [
        Searcher(puzzle, nonces, each) for each in (Shares(target), First(target), Lowest())
    ]
    searchers[0].load_code()
    every, first, lowest = (each.run() for each in searchers)
    assert [*every.shares] == shares
    assert (first.proof.nonce, lowest.proof.nonce) == (shares[0], min(nonces, key=ranks.get))
    assert hits
