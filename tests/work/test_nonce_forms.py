"""Alphabets, Python's formats, ends of hashes, and least numbers on the scale of a digest."""

import base64
import itertools
import pickle
import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

import nonsuch
from nonsuch import Alphabet, Decimal, Hex, LocalError, Proof, Puzzle

FUNCTIONS = st.sampled_from(["sha256", "md5", "sha224", "sha512", "blake2b:size=5"])
ORDERS = st.sampled_from(["big", "little"])


def admits(question, digest):
    puzzle, target = question
    return target.admits(puzzle.rank(digest))


@pytest.mark.parametrize("form", ["d", "06", "06d", "030d", "x", "X", "08x", "08X"])
def test_a_template_writes_numbers_as_python_does(form):
    template = "<{nonce:" + form + "}>"
    puzzle = Puzzle.from_template(template)
    for nonce in (0, 255, 999_999, 1_000_000, puzzle.nonce.count - 1):
        assert puzzle.preimage(nonce).decode() == template.format(nonce=nonce)
        assert puzzle.nonce.encode(nonce).decode() == format(nonce, form)


@pytest.mark.parametrize(
    ("characters", "most"), [(b"ba", 11), (b"x\xff\0", 7), (bytes(range(40)), 2)]
)
def test_an_alphabet_counts_as_itertools_does(characters, most):
    alphabet, lengths = Alphabet(characters, 1, most), range(1, most + 1)
    texts = [bytes(each) for n in lengths for each in itertools.product(characters, repeat=n)]
    nonces = range(alphabet.count)
    assert [*map(alphabet.encode, nonces)] == texts
    assert [*map(alphabet.decode, texts)] == [*nonces]
    for part in (slice(None), slice(7, -5), slice(3, None, 9), slice(0)):
        assert alphabet.encode_all(nonces[part]) == texts[part]
        assert alphabet.encode_all([*nonces[part]][::3]) == texts[part][::3]


@pytest.mark.parametrize(
    "listed", ["a-zA-Z0-9", r"\d+/", "-ab", "ab-", r"a\-z", r"\]{}\\", "!-~", r"\x00-\xff", "a^"]
)
def test_a_template_has_the_characters_of_a_regular_expression(listed):
    puzzle = Puzzle.from_template('{"a": "{nonce:[' + listed + ']{2,3}}"}')
    wanted = b"".join(re.findall(f"[{listed}]".encode(), bytes(range(256))))
    assert sorted(puzzle.nonce.characters) == [*wanted]
    assert puzzle == Puzzle('{"a": "', Alphabet(puzzle.nonce.characters, 2, 3), '"}')


@pytest.mark.parametrize(
    ("form", "advice"),
    [
        ("[a-za]{4}", "has 'a' more than once"),
        ("[a]{4}", "at least two characters"),
        ("[aä]{4}", "'aä' is not ASCII"),
        ("[z-a]{4}", "lower end first"),
        ("[^a]{4}", "cannot begin with"),
        (r"[\w]{4}", "list characters and ranges"),
        ("[ab]{0}", "1 to 64 characters, not 0"),
        ("[ab]{3,2}", "smaller length first"),
        ("[ab]+", "unknown form"),
        ("[ab{4}", "unknown form"),
        ("065d", "1 to 64 digits, not 65"),
    ],
)
def test_an_invalid_form_is_refused(form, advice):
    with pytest.raises(LocalError, match=advice):
        Puzzle.from_template("{nonce:" + form + "}")


def test_only_the_texts_of_nonces_are_decoded():
    alphabet = Alphabet("abc", 3, 64)
    assert alphabet.decode(alphabet.encode(2**64 - 1)) == alphabet.count - 1
    for text, advice in {"axa": "3 to 64 of", "ab": "3 to 64 of", "c" * 64: "first 2"}.items():
        with pytest.raises(LocalError, match=advice):
            alphabet.decode(text)


def test_an_encoding_that_returns_text_gets_advice():
    own = type("Words", (), {"count": 5, "encode": lambda _self, nonce: str(nonce)})()
    with pytest.raises(LocalError, match=r"Words\.encode must return bytes, not '3'"):
        Puzzle("x", own).prove(3)


@given(FUNCTIONS, ORDERS, st.integers(1, 64))
def test_ends_admits_exactly_the_hashes_that_end_so(name, order, count):
    puzzle = Puzzle(hash=name, order=order)
    proof = puzzle.prove(count)
    digits, size = proof.hexdigest[-count:], len(proof.digest)
    question = puzzle.ends(digits)
    assert question[0].prove(count).hexdigest == proof.hexdigest
    assert admits(question, proof.digest)
    for bit in range(8 * size):
        other = (int.from_bytes(proof.digest) ^ 1 << bit).to_bytes(size)
        assert admits(question, other) == Proof(puzzle, 0, other).hexdigest.endswith(digits)


def test_a_later_format_replaces_an_end():
    ended, _ = Puzzle().ends("abc")
    assert ended.begins("12") == Puzzle().begins("12")
    assert ended.least(2**255) == Puzzle().least(2**255)


def test_a_short_rank_has_the_last_digits():
    puzzle = Puzzle(rank_bits=64)
    assert nonsuch.first(*puzzle.ends("a1")).hexdigest.endswith("a1")
    with pytest.raises(LocalError, match="only the last 16 hex digits"):
        puzzle.ends("1" * 17)


@given(FUNCTIONS, ORDERS, st.integers(0, 1000))
def test_least_takes_a_number_on_either_scale(name, order, nonce):
    puzzle = Puzzle(hash=name, order=order)
    proof = puzzle.prove(nonce)
    number, bits = int(proof.hexdigest, 16), 8 * len(proof.digest)
    unranked = max(0, bits - 256)
    assert admits(puzzle.least(number >> unranked << unranked), proof.digest)
    assert not admits(puzzle.least(number + 1), proof.digest)
    assert admits(puzzle.least(number << 256 >> bits), proof.digest)
    assert not admits(puzzle.least((number << 256 >> bits) + 1), proof.digest)


@pytest.mark.parametrize(
    "nonce", [Decimal(6), Hex(), Hex(8, upper=True), Alphabet("ab", 2), Alphabet(b"\xff'", 1, 3)]
)
def test_a_puzzle_can_be_pasted_and_pickled(nonce):
    puzzle, _ = Puzzle("x", nonce).ends("abc")
    assert eval(repr(puzzle), {**vars(nonsuch)}) == puzzle == pickle.loads(pickle.dumps(puzzle))


def test_a_stored_pickle_that_names_its_later_fields_opens():
    stored = base64.b64decode(
        "gASVTgEAAAAAAABdlCiMFG5vbnN1Y2gud29yay5waWNrbGVzlIwGX2VtcHR5lJOUjBNub25zdWNoLndvcmsucHV6"
        "emxllIwGUHV6emxllJOUhZRSlH2UKIwGcHJlZml4lEMAlIwFbm9uY2WUjBJub25zdWNoLndvcmsubm9uY2WUjAdE"
        "ZWNpbWFslJOUKYGUfZSMBXdpZHRolEsBc2KMBnN1ZmZpeJRoC4wEaGFzaJSMBnNoYTI1NpSMBW9yZGVylIwDYmln"
        "lIwJcmFua19iaXRzlE0AAYwGb3JpZ2lulEsAjAliYWNrd2FyZHOUiHViaANoBoWUUpR9lChoCmgLaAxoEGgTaAto"
        "FGgVaBZoF2gYTQABaBlLAIwHaGlnaGVzdJSIdWJoA2gPhZRSlH2UaBJLBnNiaANoDYwDSGV4lJOUhZRSlH2UKGgS"
        "SwiMBXVwcGVylIh1YmUu"
    )
    values = [Puzzle(backwards=True), Puzzle(highest=True), Decimal(6), Hex(8, upper=True)]
    assert pickle.loads(stored) == values


def test_a_pickle_without_the_later_fields_opens():
    earlier = base64.b64decode(
        "gASVgwAAAAAAAABdlCiME25vbnN1Y2gud29yay5wdXp6bGWUjAZQdXp6bGWUk5QpgZRdlChDAWGUjBJub25zdWNo"
        "Lndvcmsubm9uY2WUjAdEZWNpbWFslJOUKYGUXZRiQwCUjAZzaGEyNTaUjANiaWeUTQABSwVlYmgHjANIZXiUk5Qp"
        "gZRdlEsIYWJlLg=="
    )
    assert pickle.loads(earlier) == [Puzzle("a", origin=5), Hex(8)]
