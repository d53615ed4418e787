"""The highest hash of a range: all code finds what `max` finds."""

import asyncio
import pickle

import pytest

import nonsuch
from nonsuch import LocalError, Lowest, Puzzle
from nonsuch.search.cpu.backends import available_backends
from nonsuch.search.trace.fields import Field
from tests.search.forms import hexdigest_of
from tests.search.test_forms import assert_exact, needs_code
from tests.search.test_searcher import NEVER, run

NONCES = range(3_000)


@pytest.mark.parametrize("name", ["sha256", "md5", "sha512"])
@pytest.mark.parametrize("order", ["big", "little"])
@pytest.mark.parametrize("bits", [4, 256], ids=["ties", "whole"])
def test_the_answer_is_that_of_max(name, order, bits):
    puzzle = Puzzle("high", hash=name, order=order, rank_bits=bits)
    wanted = max(NONCES, key=lambda nonce: hexdigest_of(puzzle, nonce)[: bits // 4])
    proof = nonsuch.solve(puzzle, upto=NONCES[-1], highest=True)
    assert proof.nonce == run(proof.puzzle, NONCES, Lowest(), 2, NEVER).proof.nonce == wanted


@needs_code
@pytest.mark.slow
@pytest.mark.parametrize(("name", "order"), [("sha256", "big"), ("md5", "little")])
def test_each_back_end_finds_high_hashes(name, order):
    field = Field(Puzzle("high", hash=name, order=order, highest=True), 9)
    for backend in available_backends(field.algorithm):
        assert_exact(field, backend)


def test_a_pattern_replaces_it_and_an_origin_is_refused():
    assert Puzzle(highest=True).begins("a") == Puzzle().begins("a")
    with pytest.raises(LocalError, match="without an origin"):
        nonsuch.solve(Puzzle(origin=1), upto=9, highest=True)
    with pytest.raises(LocalError, match="must be True or False"):
        asyncio.run(nonsuch.solve_async("a", upto=9, highest="no"))


def test_a_pickle_opens_with_and_without_the_field():
    high, backwards = Puzzle(highest=True), Puzzle(backwards=True)
    assert pickle.loads(pickle.dumps(high)) == high
    earlier = object.__new__(Puzzle)
    earlier.__setstate__(backwards.__getstate__()[:-1])
    assert earlier == backwards
