"""The loops that a search is compared with must do the same work."""

import pytest

from nonsuch.search.measure import CASES, hashlib_loop, midstate_loop
from nonsuch.work.hashes import hash_names

NAMES = sorted({*hash_names(), "blake2s:size=20", "argon2id:m=8"} - {"argon2id"})


@pytest.mark.parametrize("preset", ["plain", "bitcoin"])
@pytest.mark.parametrize("name", NAMES)
def test_the_loops_compute_the_function_of_the_puzzle(preset, name):
    puzzle, nonces = CASES[preset].with_hash(name).puzzle, range(5, 15)
    lowest = min(puzzle.prove(nonce).digest for nonce in nonces)
    for loop in filter(None, (hashlib_loop(puzzle), midstate_loop(puzzle))):
        assert loop(nonces, b"\xff" * 64) == lowest
