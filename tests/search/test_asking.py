"""The options of Python's functions ask the same questions as those of the commands."""

import numpy as np
import pytest

from nonsuch import LocalError, Puzzle, Target
from nonsuch.search.arguments import question_from

FIVE = Target.from_zero_digits(5)
ONE = Target.from_difficulty(1)


def read_question(subject=None, **options):
    return question_from(subject, options)


@pytest.mark.parametrize(
    ("options", "target"),
    [
        ({"zeros": 5}, FIVE),
        ({"zeros": np.int8(5), "bits": None}, FIVE),
        ({"zero_bits": 20.0}, FIVE),
        ({"target": FIVE}, FIVE),
        ({"target": FIVE.value}, FIVE),
        ({"target": str(FIVE)}, FIVE),
        ({"target": "00000" + "f" * 27, "hash": "md5"}, FIVE),
        ({"target": "2**235"}, Target(2**235)),
        ({"bits": 0x1D00FFFF}, ONE),
        ({"bits": "1d00ffff"}, ONE),
        ({"bits": "486604799"}, ONE),
        ({"difficulty": np.float32(1)}, ONE),
        ({"preset": "race"}, Target.from_zero_digits(4)),
        ({"preset": "race", "upto": 9}, None),
    ],
)
def test_a_target_has_many_forms(options, target):
    assert read_question("hello", **options).target == target


def test_other_hashes_than_low_ones_change_the_puzzle():
    hello = Puzzle("hello")
    assert read_question("hello", begins="0xBEEF")[1:3] == hello.begins("beef")
    assert read_question("hello", ends="beef")[1:3] == hello.ends("beef")
    assert read_question("hello", least=2**255)[1:3] == hello.least(2**255)
    assert read_question(hello, least="2**255")[1:3] == hello.least(2**255)
    assert read_question(hello, equals="ab" * 32)[1:3] == hello.equals("ab" * 32)


def test_a_template_needs_no_subject_and_upto_is_included():
    question = read_question(template="a {nonce} b", start=np.uint8(3), upto=1e6)
    assert (question.puzzle, question.nonces) == (Puzzle("a ", suffix=" b"), range(3, 1_000_001))


@pytest.mark.parametrize(
    ("subject", "options", "words"),
    [
        ("a", {}, "add upto=N to find"),
        (None, {"zeros": 1}, "no message"),
        ("a", {"template": "{nonce}", "zeros": 1}, "a message or template=, not both"),
        (None, {"template": "{nonce}", "preset": "race"}, "remove preset='race'"),
        ("a", {"zeros": 1, "zero_bits": 4}, "use only one of zeros and zero_bits"),
        ("a", {"target": 5}, "write zeros=5"),
        ("a", {"target": "1d00ffff"}, "compact form needs bits"),
        ("a", {"target": Puzzle("a").begins("b")}, "return two values"),
        ("a", {"bits": "xyz"}, "bits must be up to eight hex digits"),
        ("a", {"begins": 0xBEEF}, "hex digits"),
        ("a", {"start": 5, "upto": 3}, "the range is empty"),
        ("a", {"preset": "hashcash", "difficulty": 1}, "write zero_bits=N"),
    ],
)
def test_an_error_names_arguments_and_no_flags(subject, options, words):
    with pytest.raises(LocalError, match=words) as raised:
        read_question(subject, **options)
    assert "--" not in str(raised.value)


def test_an_unknown_option_is_a_type_error():
    with pytest.raises(TypeError, match=r"'zeroes'; a question has start, zeros, "):
        read_question("hello", zeroes=5)
