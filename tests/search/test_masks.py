"""A class of characters for each position, in each kind of code, beside plain loops."""

import hashlib
import pickle
import random
from itertools import product
from string import ascii_lowercase, digits

import pytest

import nonsuch
from nonsuch import Halt, KernelUnavailable, LocalError, Mask, Puzzle, Shares, Target
from nonsuch.live.checkpoints import key_of
from nonsuch.search.browser import webassembly
from nonsuch.search.cpu.backends import available_backends
from nonsuch.search.cpu.rehash_kernel import ExtremesCode
from nonsuch.search.cpu.scanners import GeneralScanner
from nonsuch.search.searcher import Searcher
from nonsuch.search.trace.fields import Field
from nonsuch.work.questions import Subject
from nonsuch.work.shares import hashed_extremes
from tests.search.forms import LIMIT, candidates, mask
from tests.search.test_forms import assert_exact, needs_code

TEMPLATE = "<{nonce:[a-z]{2}[-][0-9]{2}}>"
TEXTS = [*map("".join, product(ascii_lowercase, ascii_lowercase, "-", digits, digits))]

SHAPES = (
    (26, 26, 10, 10),
    (26, 26, 26, 1, 10, 10, 10, 10),
    (3, 95, 256, 2, 255),  # The longest rows.
    (1, 1, 26, 26),  # One row.
    (7, 5, *[1] * 14, 3, 2, 1, 1, 1, 1, 1, 16, 16),
    (*[2, 3] * 32,),  # More than 2**64 texts.
)


def test_a_template_counts_as_a_product_of_its_classes_does():
    encoding = Puzzle.from_template(TEMPLATE).nonce
    assert encoding == Mask([ascii_lowercase, ascii_lowercase, "-", digits, digits])
    assert [each.decode() for each in encoding.encode_all(range(encoding.count))] == TEXTS
    for nonces in ([0, 99, 100, 67_599], [1020, 1023, 1030]):
        assert [each.decode() for each in encoding.encode_all(nonces)] == [TEXTS[n] for n in nonces]
        assert [encoding.decode(TEXTS[nonce]) for nonce in nonces] == nonces
    assert pickle.loads(pickle.dumps(encoding)) == encoding


@pytest.mark.parametrize(
    ("make", "why"),
    [
        (lambda: Puzzle.from_template("{nonce:[a-z]{1,2}[0-9]}"), "has a fixed length"),
        (lambda: Puzzle.from_template("{nonce:[a-z]+[0-9]}"), "has a fixed length"),
        (lambda: Puzzle.from_template("{nonce:[a-z]{2}-[0-9]}"), r"\[A-Z\]\{2\}\[-\]"),
        (lambda: Puzzle.from_template("{nonce:[a-z]{60}[0-9]{5}}"), "1 to 64 positions"),
        (lambda: Puzzle.from_template("{nonce:[a-z][]}"), "a character in each class"),
        (lambda: Mask("?l?d"), "a list with the characters of each position"),
        (lambda: Mask(["ab", "00"]), "a class has '0' more than once"),
        (lambda: Mask(["ab", "01"]).decode("ab"), "character 2 of the nonce 'ab' must be one of"),
        (lambda: Mask(["ab", "01"]).decode("a"), "must have 2 characters"),
        (lambda: Mask(["ab", "012"] * 32).decode("b2" * 32), r"only the first 2\*\*64"),
    ],
)
def test_an_error_names_the_limit(make, why):
    with pytest.raises(LocalError, match=why):
        make()


@pytest.mark.without_llvmlite
def test_a_search_has_the_answers_of_a_loop():
    hashes = [hashlib.sha256(f"<{text}>".encode()).hexdigest() for text in TEXTS]
    goal = Shares(Target.from_zero_digits(2))
    searcher = Searcher(Puzzle.from_template(TEMPLATE), range(len(TEXTS)), goal, threads=2)
    searcher.load_code()
    assert [*searcher.run().shares] == [n for n, each in enumerate(hashes) if each[:2] == "00"]
    assert nonsuch.solve(template=TEMPLATE, equals=hashes[-1]).nonce == len(TEXTS) - 1


@needs_code
@pytest.mark.slow
@pytest.mark.parametrize("name", ["sha256", "sha1", "md5"])
def test_a_kernel_is_exact_for_each_shape(name):
    for sizes in SHAPES:
        puzzle = Puzzle(bytes(93 - len(sizes)), mask(*sizes), b" end", name)
        field = Field(puzzle, len(sizes))
        for backend in available_backends(field.algorithm)[: None if sizes is SHAPES[0] else 1]:
            assert_exact(field, backend)


@needs_code
@pytest.mark.slow
def test_the_general_code_is_exact_for_any_classes():
    rng, code = random.Random(1), ExtremesCode()
    for _ in range(200):
        encoding = mask(2, *rng.choices([1, 1, 2, 10, 26, 256], k=rng.randrange(20)))
        puzzle, start = (
            Puzzle(rng.randbytes(rng.randrange(130)), encoding),
            rng.randrange(encoding.count),
        )
        nonces = range(start, min(encoding.count, start + 300))
        found = GeneralScanner(puzzle, Halt(), code).candidates(start, nonces.stop, lambda: LIMIT)
        assert [*found] == candidates(puzzle, nonces), puzzle
        shares = sorted({rng.randrange(encoding.count) for _ in range(11)})
        assert code.extremes(code.prepared(puzzle, 0), shares) == hashed_extremes(puzzle, shares)


def test_a_mask_that_ends_in_many_fixed_characters_is_searched_without_a_kernel():
    puzzle = Puzzle(nonce=Mask([digits] * 4 + [*"fixed text"]))
    with pytest.raises(KernelUnavailable, match="the last 9 characters"):
        Field(puzzle, 14)
    wanted = hashlib.sha256(b"9876fixed text").hexdigest()
    assert nonsuch.solve(puzzle, equals=wanted).nonce == 9876


def test_a_browser_gets_no_portion_whose_digits_it_cannot_write():
    assert (
        webassembly.plan(Puzzle(nonce=Mask([ascii_lowercase] * 3 + [digits] * 4)), 0, 10**6) is None
    )


def test_a_saved_search_is_not_continued_with_other_classes():
    """Both masks have the same first, last and middle texts."""
    forms = "[ab][0-9]", "[ab][0213-9]"
    puzzles = (Puzzle.from_template(f"{{nonce:{each}}}") for each in forms)
    assert len({key_of(Subject.of(each).ask(None), 1) for each in puzzles}) == 2
