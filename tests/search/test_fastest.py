"""`fastest=True` chooses a start at which a hash costs fewer blocks, and changes nothing else."""

import hashlib
import itertools
import json

import pytest

import nonsuch
from nonsuch import Alphabet, Decimal, Hex, Mask, Puzzle, Raw
from nonsuch.search.arguments import question_from

LETTERS = "abcdefghijklmnopqrstuvwxyz"


def start_of(subject, **options):
    return question_from(subject, {**options, "fastest": True}).nonces.start


@pytest.mark.parametrize(
    ("length", "zero_bits", "digits"),
    [
        *((17, 38, 1), (46, 28, 1), (47, 25, 1), (53, 15, 1)),
        *((47, 26, 18), (47, 38, 18), (111, 38, 18), (45, 36, 20), (46, 32, 19)),
        *((53, 16, 15), (53, 18, 12), (55, 38, 10), (119, 38, 10), (56, 24, 9)),
    ],
)
def test_the_starts_for_sha256_never_change(length, zero_bits, digits):
    """Saved searches have them in their keys."""
    wanted = 10 ** (digits - 1) if digits > 1 else 0
    assert start_of("x" * length, zero_bits=zero_bits) == wanted


BLOCKS = {
    "md5": (64, 9),
    "sha1": (64, 9),
    "blake2s": (64, 0),
    "sha512": (128, 17),
    "blake2b:size=32": (128, 0),
    "sha3_256": (136, 1),
}
"""The bytes of a block, and the least padding: RFC 1321, FIPS 180-4, RFC 7693 and FIPS 202."""


@pytest.mark.parametrize("function", BLOCKS)
@pytest.mark.parametrize("suffix", [0, 30, 100])
def test_it_is_the_shortest_nonce_whose_last_four_digits_need_the_fewest_blocks(function, suffix):
    size, padding = BLOCKS[function]

    def blocks(length, digits):
        return -(-(length + digits + suffix + padding) // size) - (length + digits - 4) // size

    changed = 0
    for length in range(size):
        fewest = min(blocks(length, digits) for digits in range(5, 21))
        # Twice the expected work, 2**25 nonces, reaches from 0 to the nonces of eight digits.
        fitting = (
            first
            for first in range(5, 21)
            if all(blocks(length, n) == fewest for n in range(first, max(first, 8) + 1))
        )
        digits = next(fitting, 5)
        start = start_of(Puzzle("x" * length, suffix="y" * suffix, hash=function), zero_bits=24)
        assert start == (10 ** (digits - 1) if digits > 5 else 0), length
        changed += start > 0
    assert 0 < changed < size / 3


@pytest.mark.parametrize(
    ("nonce", "first"),
    [
        (Hex(), b"100000000000"),
        (Decimal(6), b"100000000000"),
        (Alphabet(LETTERS, 1, 13), b"aaaaaaaaaaaa"),
    ],
)
def test_each_nonce_of_variable_length_gains(nonce, first):
    puzzle = Puzzle("x" * 53, nonce, " and a text after it")
    assert nonce.encode(start_of(puzzle, zero_bits=18)) == first
    assert nonsuch.solve(puzzle, zero_bits=18, fastest=True).zero_bits >= 18


@pytest.mark.parametrize(
    "puzzle",
    [
        Puzzle("x" * 53, Hex(8)),
        Puzzle("x" * 53, Decimal(20)),
        Puzzle("x" * 53, Raw(8, "big")),
        Puzzle("x" * 53, Mask([LETTERS] * 8)),
        Puzzle("x" * 53, Alphabet(LETTERS, 1, 11)),
        Puzzle("x" * 53, suffix="y" * 5000),
        Puzzle("x" * 47, hash="sha1"),
        Puzzle("x" * 53, hash="scrypt"),
        Puzzle("x" * 53, hash=lambda text: hashlib.sha256(text).digest()),
    ],
)
def test_the_search_starts_as_usual_if_no_length_is_faster(puzzle):
    assert start_of(puzzle, zero_bits=30) == 0


def test_a_preset_keeps_its_first_nonce_and_gives_its_target():
    assert start_of("100", preset="peer", zero_bits=30) == 1
    assert start_of("x" * 53, preset="race") == 10**14


def test_it_skips_no_nonces_that_the_search_may_need():
    few = Puzzle("x" * 59, Alphabet(LETTERS, 1, 6))
    assert start_of(few, zero_bits=20) > 0
    assert start_of(few, zero_bits=26) == 0
    given = hashlib.md5(b"x" * 53 + b"123456").hexdigest()
    assert nonsuch.solve("x" * 53, equals=given, hash="md5", fastest=True).nonce == 123456


def test_it_leaves_room_for_all_proofs_of_a_count():
    few = Puzzle("x" * 59, Alphabet("abcd", 1, 12))
    options = {"zero_bits": 16, "fastest": True}
    assert question_from(few, options, count=2).nonces.start > 0
    assert question_from(few, options, count=300).nonces.start == 0


@pytest.mark.parametrize("zero_bits", [8, 16, 20, 26, 34])
def test_the_nonce_of_a_nostr_event_stays_below_2_to_the_32(zero_bits):
    options = {"preset": "nostr", "zero_bits": zero_bits, "fastest": True}
    for length in range(64):
        event = {"pubkey": "ab" * 32, "created_at": 1, "kind": 1, "tags": [["t", "x" * length]]}
        nonces = question_from(json.dumps(event | {"content": "hi"}), options).nonces
        assert nonces.stop == 2**32
        assert nonces.start == 0 or len(nonces) >= 32 << zero_bits


@pytest.mark.parametrize(
    ("length", "function", "start"), [(53, "sha256", 10**14), (119, "sha512", 10**12)]
)
def test_the_answers_are_the_first_proofs_from_that_start(length, function, start):
    text = b"x" * length
    wanted = (
        nonce
        for nonce in itertools.count(start)
        if hashlib.new(function, b"%s%d" % (text, nonce)).hexdigest().startswith("beef")
    )
    proofs = nonsuch.solve(text, begins="beef", hash=function, count=2, fastest=True)
    assert [proof.nonce for proof in proofs] == [*itertools.islice(wanted, 2)]
    assert nonsuch.solve(text, begins="beef", hash=function).nonce < 10**7


@pytest.mark.slow
def test_a_pool_and_worker_processes_give_the_same_nonce_above_2_to_the_53():
    text, target = "x" * 47, nonsuch.Target.from_zero_bits(26)
    proof = nonsuch.solve(text, target=target, fastest=True)
    assert proof.nonce > 2**53
    assert hashlib.sha256(f"{text}{proof.nonce}".encode()).hexdigest() < "0000004"
    assert nonsuch.solve(text, target=target, fastest=True, engine="processes") == proof
    with nonsuch.LocalPool(1) as pool:
        assert pool.submit(text, target=target, fastest=True).result() == proof
        assert nonsuch.submit(pool.address, text, target, fastest=True) == proof
