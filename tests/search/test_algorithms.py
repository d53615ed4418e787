"""Each hash function that code is generated for, in each kind of code, beside hashlib."""

import hashlib

import pytest

from nonsuch import Decimal, First, Halt, Hex, Lowest, Puzzle, Raw, Shares, Target
from nonsuch.search.backends import available_backends
from nonsuch.search.generators.hashes import ALGORITHMS
from nonsuch.search.generators.layout import Field, nonces_of
from nonsuch.search.ready import general_code
from nonsuch.search.scanners import GeneralScanner, KernelScanner
from nonsuch.search.searcher import Searcher
from nonsuch.work.shares import hashed_extremes
from tests.search.conftest import LEVELS
from tests.search.test_streams import scanner_of

pytestmark = pytest.mark.skipif(len(LEVELS) == 1, reason="no code is generated here")

OTHERS = [name for name in ALGORITHMS if name != "sha256"]
LIMIT = 2**28

EDGES = {
    "the padding just fits": (46, Decimal(), 0, "big"),
    "the padding needs a block": (47, Decimal(), 0, "little"),
    "the message ends with its block": (120, Raw(8, "big"), 0, "big"),
    "lanes in two blocks": (57, Decimal(), 0, "little"),
    "only a chunk reaches the first block": (126, Decimal(), 0, "big"),
    "blocks behind the nonce": (21, Hex(8), 99, "big"),
    "a little-endian nonce in two words": (3, Raw(4, "little"), 0, "little"),
}
"""Bytes before the nonce, the nonce, bytes after it, and the order. Decimals have nine digits."""


def edge(name, key):
    """A puzzle, the width of its nonces, and some that cross the end of a row and of a chunk."""
    before, nonce, after, order = EDGES[key]
    origin = 3**161 * (before % 2)
    puzzle = Puzzle(bytes(range(before)), nonce, bytes(range(after)), name, order, origin=origin)
    end = 12 * 10**7 if isinstance(nonce, Decimal) else 10 * 2**24
    return puzzle, len(nonce.encode(end)), range(end - 150, end + 150)


def expected(puzzle, nonces):
    """From hashlib alone."""
    digests = {n: hashlib.new(puzzle.hash, puzzle.preimage(n)).digest() for n in nonces}
    step = 1 if puzzle.order == "big" else -1
    words = {n: int.from_bytes(digest[::step][:4]) for n, digest in digests.items()}
    return [n for n in nonces if (words[n] - (puzzle.origin >> 224)) % 2**32 <= LIMIT]


def found(scanner, nonces):
    return list(scanner.candidates(nonces.start, nonces.stop, lambda: LIMIT))


@pytest.mark.slow
@pytest.mark.parametrize("name", ALGORITHMS)
def test_the_general_code_has_every_length_of_a_message(name):
    code = general_code.load(ALGORITHMS[name])
    for before in range(135):
        nonce = (Decimal(), Hex(5), Raw(3, "little"), Raw(2, "big"))[before // 2 % 4]
        order, after = ("big", "little")[before % 2], bytes(before % 3 * 31)
        puzzle, nonces = Puzzle(bytes(range(before)), nonce, after, name, order), range(70, 130)
        assert found(GeneralScanner(puzzle, Halt(), code), nonces) == expected(puzzle, nonces)
        plan = code.prepared(puzzle, 100)
        assert code.extremes(plan, nonces[30:]) == hashed_extremes(puzzle, nonces[30:])


@pytest.mark.slow
@pytest.mark.parametrize("name", OTHERS)
def test_a_kernel_is_exact_at_every_edge(name):
    general_code.load(ALGORITHMS[name])  # Without it, all nonces of a batch are candidates.
    backend = available_backends(ALGORITHMS[name])[0]
    for key in EDGES:
        puzzle, width, nonces = edge(name, key)
        scanner = scanner_of(Field(puzzle, width), backend)
        assert found(scanner, nonces) == expected(puzzle, nonces), key


@pytest.mark.parametrize("key", ["lanes in two blocks", "a little-endian nonce in two words"])
def test_a_table_of_derived_words_is_exact_for_every_lane(key):
    general_code.load(ALGORITHMS["sha1"])
    puzzle, width, nonces = edge("sha1", key)
    field, rows = Field(puzzle, width), range(nonces.start - 3 * 2048, nonces.start)
    assert field.layout.has_parts
    scanner = scanner_of(field, available_backends(ALGORITHMS["sha1"])[0])
    assert found(scanner, rows) == expected(puzzle, rows)


@pytest.mark.parametrize("name", OTHERS)
def test_every_back_end_is_exact_up_to_the_last_nonce(name):
    general_code.load(ALGORITHMS[name])
    puzzle = Puzzle(b"Your transaction", hash=name)
    nonces = nonces_of(puzzle, 12)[-2_100:]
    for backend in available_backends(ALGORITHMS[name]):
        scanner = scanner_of(Field(puzzle, 12), backend)
        assert found(scanner, nonces) == expected(puzzle, nonces), backend


@pytest.mark.slow
@pytest.mark.parametrize("name", OTHERS)
def test_a_search_uses_a_kernel_and_gives_the_answers_of_a_loop(name, monkeypatch):
    hits, next_hit = [], KernelScanner.next_hit
    monkeypatch.setattr(KernelScanner, "next_hit", lambda *a: hits.append(1) or next_hit(*a))
    puzzle, nonces = Puzzle(b"Your transaction", hash=name), range(10**11, 10**11 + 9_000)
    ranks = {nonce: puzzle.prove(nonce).rank for nonce in nonces}
    target = Target.from_work(500)
    shares = [nonce for nonce in nonces if target.admits(ranks[nonce])]
    searchers = [
        Searcher(puzzle, nonces, each) for each in (Shares(target), First(target), Lowest())
    ]
    searchers[0].load_code()
    every, first, lowest = (each.run() for each in searchers)
    assert [*every.shares] == shares
    assert (first.proof.nonce, lowest.proof.nonce) == (shares[0], min(nonces, key=ranks.get))
    assert hits
