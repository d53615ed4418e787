"""The loops that a search is compared with, and its serial part."""

import itertools
import math

import pytest

from nonsuch.search.measure import CASES, code_name, hashlib_loop, midstate_loop, serial_part
from nonsuch.work.hashes import hash_names

NAMES = sorted({*hash_names(), "blake2s:size=20", "argon2id:m=8"} - {"argon2id"})


@pytest.mark.parametrize("preset", ["plain", "bitcoin"])
@pytest.mark.parametrize("name", NAMES)
def test_the_loops_compute_the_function_of_the_puzzle(preset, name):
    puzzle, nonces = CASES[preset].with_hash(name).puzzle, range(5, 15)
    lowest = min(puzzle.prove(nonce).digest for nonce in nonces)
    for loop in filter(None, (hashlib_loop(puzzle), midstate_loop(puzzle))):
        assert loop(nonces, b"\xff" * 64) == lowest


@pytest.mark.parametrize("name", ["sha256", "scrypt:n=16"])
def test_the_serial_part_is_the_time_between_the_calls_of_generated_code(name):
    case = CASES["plain"].with_hash(name)
    if code_name(case) == "hashlib":
        pytest.skip("no generated code")
    # The clock is read before and after each call: a call takes 3 s, and Python then 1 s.
    clock = itertools.accumulate(itertools.cycle((3, 1))).__next__
    assert serial_part(case, 10, clock=clock) == 1 / 4


def test_a_search_with_a_library_has_no_serial_part():
    assert math.isnan(serial_part(CASES["plain"].with_hash("argon2id:m=8"), 10))
