"""Alphabets, padded and unpadded nonces, and ends of hashes in each kind of code, beside loops."""

import hashlib
import itertools
import random
import string

import pytest

import nonsuch
from nonsuch import Alphabet, Decimal, First, Halt, Hex, Lowest, Puzzle, Shares, Target
from nonsuch.search.code_loader import general_code
from nonsuch.search.cpu.backends import available_backends
from nonsuch.search.cpu.rehash_kernel import ExtremesCode
from nonsuch.search.cpu.scanners import GeneralScanner, KernelScanner
from nonsuch.search.searcher import Searcher
from nonsuch.search.trace.fields import Field
from nonsuch.search.trace.hashes import algorithm_of
from nonsuch.work.shares import hashed_extremes
from tests.search.conftest import LEVELS
from tests.search.forms import LIMIT, alphabet, borders, candidates, hexdigest_of
from tests.search.test_streams import scanner_of

needs_code = pytest.mark.skipif(len(LEVELS) == 1, reason="no code is generated here")

FUNCTIONS = "sha256", "sha256d", "sha1", "md5", "blake2s"
NUMBERS = Decimal(6), Decimal(30), Hex(), Hex(upper=True), Hex(8, upper=True)


def assert_exact(field, backend=None):
    """With a low limit too: otherwise nearly each batch is reported, whatever the code computes."""
    puzzle = field.puzzle
    general_code.load(field.algorithm)
    scanner = scanner_of(field, backend or available_backends(field.algorithm)[0])
    for nonces in filter(None, borders(field, random.Random(len(puzzle.prefix)))):
        found = scanner.candidates(nonces.start, nonces.stop, lambda: LIMIT)
        assert [*found] == candidates(puzzle, nonces), (puzzle, backend)
        for part in (nonces[:70], nonces[-70:]):
            rank, lowest = min(puzzle.prove(nonce).merit for nonce in part)
            found = scanner.candidates(part.start, part.stop, lambda rank=rank: rank >> 224)
            assert [*found] == [lowest], (puzzle, backend)


@needs_code
@pytest.mark.slow
@pytest.mark.parametrize("name", [*FUNCTIONS, "sha384", "blake2b:size=10"])
def test_the_general_code_is_exact_where_nonces_get_longer(name):
    rng, is_for_pools = random.Random(name), name.startswith("sha256")
    code = ExtremesCode() if is_for_pools else general_code.load(algorithm_of(Puzzle(hash=name)))
    for encoding in (*NUMBERS, Alphabet("ba", 1, 64), *map(alphabet, range(2, 257))):
        before, after = rng.randbytes(rng.randrange(130)), rng.randbytes(rng.choice([0, 16, 70]))
        puzzle = Puzzle(before, encoding, after, name, rng.choice(["big", "little"]))
        puzzle = rng.choice([puzzle, puzzle.ends("c0ffee"[: rng.randint(1, 6)])[0]])
        for stop in encoding.digits.stops:
            nonces = range(max(0, stop - 21), min(encoding.count, stop + 21))
            scanner = GeneralScanner(puzzle, Halt(), code)
            found = scanner.candidates(nonces.start, nonces.stop, lambda: LIMIT)
            assert [*found] == candidates(puzzle, nonces), puzzle
            if is_for_pools:
                plan = code.prepared(puzzle, stop - 1)
                shares = sorted({rng.randrange(plan.start, plan.stop) for _ in range(11)})
                assert code.extremes(plan, shares) == hashed_extremes(puzzle, shares), puzzle


@needs_code
@pytest.mark.slow
@pytest.mark.parametrize("name", FUNCTIONS)
def test_a_kernel_is_exact_for_each_form(name):
    sizes = 2, 3, 5, 20, 26, 62, 95, 256
    for encoding in (*NUMBERS, *map(alphabet, sizes)):
        for nonce in (99_999, encoding.count - 1):
            width = len(encoding.encode(nonce))
            assert_exact(Field(Puzzle(bytes(93 - width), encoding, b" end", name), width))


@needs_code
@pytest.mark.slow
@pytest.mark.parametrize("name", ["sha256", "sha1"])
@pytest.mark.parametrize(("size", "end"), [(2, 67), (2, 75), (62, 56), (62, 65), (62, 68)])
def test_a_kernel_is_exact_at_the_end_of_a_block(name, size, end):
    encoding = alphabet(size)
    width = encoding.length_max
    assert_exact(Field(Puzzle(bytes(end - width), encoding, hash=name), width))


@needs_code
@pytest.mark.slow
@pytest.mark.parametrize("name", FUNCTIONS)
@pytest.mark.parametrize(("order", "digits"), [("big", "abc"), ("little", "beef")])
def test_each_back_end_finds_ends_with_lanes_in_three_words(name, order, digits):
    field = Field(Puzzle(b"", alphabet(2), b"", name, order).ends(digits)[0], 31)
    assert len(field.layout.vary) == 3
    for backend in available_backends(field.algorithm):
        assert_exact(field, backend)


@needs_code
@pytest.mark.slow
def test_a_kernel_is_exact_for_each_size_of_an_alphabet():
    for encoding in map(alphabet, range(2, 257)):
        width = encoding.length_max
        assert_exact(Field(Puzzle(bytes(93 - width), encoding, b" end", "md5"), width))


@needs_code
@pytest.mark.slow
def test_long_rows_of_sha1_are_exact_with_and_without_their_table():
    field = Field(Puzzle(b"", alphabet(95), hash="sha1"), 5)
    assert field.layout.has_long_parts
    for backend in available_backends(field.algorithm):
        assert_exact(field, backend)


@needs_code
def test_a_kernel_solves_the_usual_puzzle_of_contests(monkeypatch):
    hits, next_hit = [], KernelScanner.next_hit
    monkeypatch.setattr(KernelScanner, "next_hit", lambda *a: hits.append(1) or next_hit(*a))
    puzzle = Puzzle.from_template("{nonce:[a-zA-Z0-9]{4}}0123456789abcdef")
    puzzle, target = puzzle.equals(hashlib.sha256(b"b9Zq0123456789abcdef").hexdigest())
    searcher = Searcher(puzzle, range(62**4), First(target), threads=2)
    searcher.load_code()
    assert puzzle.nonce.encode(searcher.run().proof.nonce) == b"b9Zq"
    assert hits


@pytest.mark.without_llvmlite
@pytest.mark.parametrize("name", ["sha256", "sha512"])
def test_a_search_over_several_lengths_has_the_answers_of_a_loop(name):
    letters = string.ascii_lowercase
    texts = ("".join(each) for n in (1, 2, 3) for each in itertools.product(letters, repeat=n))
    hashes = [hashlib.new(name, f"<{text}>".encode()).hexdigest() for text in texts]
    nonces, plain = range(len(hashes)), Puzzle("<", Alphabet(letters, 1, 3), ">", name)
    for digits in ("00", "abc", hashes[-1][-9:], hashes[-1][-64:]):
        puzzle, target = plain.ends(digits)
        searcher = Searcher(puzzle, nonces, Shares(target), threads=2)
        searcher.load_code()
        assert [*searcher.run().shares] == [n for n in nonces if hashes[n].endswith(digits)]
    lowest = nonsuch.search(plain.ends("0")[0], nonces, Lowest()).proof
    assert lowest.hexdigest == min(hashes, key=lambda each: each[::-1])


@pytest.mark.parametrize("count", [5_000, 2**64, 10**30])
def test_a_class_with_count_and_encode_is_searched(count):
    class Octal:
        __hash__ = None

        def encode(self, nonce):
            return b"%o" % nonce

    Octal.count = count
    puzzle = Puzzle("x", Octal())
    hashes = [hashlib.sha256(b"x%o" % nonce).hexdigest() for nonce in range(5_000)]
    assert nonsuch.solve(puzzle, upto=4_999, threads=2).hexdigest == min(hashes)
    proof = nonsuch.first(puzzle, Target.from_zero_digits(2))
    assert proof.hexdigest == next(each for each in hashes if each.startswith("00"))
    assert proof.verify()


def test_generated_code_leaves_out_a_subclass_that_writes_other_bytes():
    class Doubled(Decimal):
        def encode(self, nonce):
            return b"%d" % (2 * nonce)

    searcher = Searcher(Puzzle("x", Doubled()), range(2_000), Lowest())
    searcher.load_code()
    lowest = min(hexdigest_of(Puzzle("x"), 2 * nonce) for nonce in range(2_000))
    assert searcher.run().proof.hexdigest == lowest
