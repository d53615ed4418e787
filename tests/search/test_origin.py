"""Hashes that begin with digits, reach a number or equal a hash: all code finds what loops find."""

import functools
import hashlib
import sys
from dataclasses import replace

import pytest

from nonsuch import First, Halt, Lowest, Puzzle, Shares, Target, presets
from nonsuch.search.cpu.backends import Kernel, available_backends, compiled_scan, host_processor
from nonsuch.search.cpu.scanners import KernelScanner
from nonsuch.search.searcher import Searcher
from nonsuch.search.trace.fields import Field
from tests.search.test_searcher import NEVER, run

TEXT = presets.plain(b"any format: 16 + 5 ..")
HEADER = presets.bitcoin(bytes(range(76)))
NONCES = range(10**8, 10**8 + 6_000)


@functools.cache
def hashes(puzzle: Puzzle) -> dict[int, str]:
    """As `sha256sum` prints them, or a block explorer."""
    if puzzle is TEXT:
        return {n: hashlib.sha256(b"%s%d" % (TEXT.prefix, n)).hexdigest() for n in NONCES}
    once = {n: hashlib.sha256(HEADER.prefix + n.to_bytes(4, "little")).digest() for n in NONCES}
    return {n: hashlib.sha256(digest).digest()[::-1].hex() for n, digest in once.items()}


def first(question: tuple[Puzzle, Target], worth: int) -> int | None:
    proof = run(question[0], NONCES, First(question[1]), 2, worth).proof
    return None if proof is None else proof.nonce


each_puzzle = pytest.mark.parametrize("puzzle", [TEXT, HEADER], ids=["text", "header"])
each_code = pytest.mark.parametrize("worth", [1, NEVER], ids=["kernel", "general"])


@pytest.mark.slow
@each_puzzle
@each_code
def test_the_three_formats_have_the_answers_of_a_loop(level: str, puzzle, worth) -> None:
    known = hashes(puzzle)
    for digits in ("a", "b7", "FF", "00", known[NONCES[-1]][:9], "0123456789"):
        wanted = next((n for n in NONCES if known[n].startswith(digits.lower())), None)
        assert first(puzzle.begins(digits), worth) == wanted, digits
    highest = max(known.values())
    for least in (0, 0xFF << 248, int(highest, 16), int(highest, 16) + 1, 2**256 - 1):
        wanted = next((n for n in NONCES if int(known[n], 16) >= least), None)
        assert first(puzzle.least(least), worth) == wanted, least
    nonce = NONCES[4_321]
    assert first(puzzle.equals(known[nonce]), worth) == nonce
    for beside in (-1, 1):
        assert first(puzzle.equals(f"{int(known[nonce], 16) + beside:064x}"), worth) is None


@pytest.mark.slow
@each_puzzle
@each_code
def test_a_borrow_from_the_lower_words_loses_no_nonce(level: str, puzzle, worth) -> None:
    """The code sees only first words. Here that of a hash is one above that of the origin."""
    known = {nonce: int(digits, 16) for nonce, digits in hashes(puzzle).items()}
    number = known[NONCES[777]]
    for origin in ((number >> 224 << 224) - 1, number + 1):
        shifted = replace(puzzle, origin=origin)
        ranks = {nonce: (each - origin) % 2**256 for nonce, each in known.items()}
        lowest = min(NONCES, key=ranks.get)
        assert run(shifted, NONCES, Lowest(), 2, worth).proof.nonce == lowest
        assert run(shifted, NONCES, Shares(Target(ranks[lowest])), 2, worth).shares == (lowest,)


def test_a_hash_just_below_the_origin_is_not_taken_for_the_lowest(level, monkeypatch) -> None:
    """It is the only candidate under the first limit, and has the highest rank of all."""
    monkeypatch.setattr(sys.modules[Searcher.__module__], "CANDIDATES_EXPECTED", 0)
    known = {nonce: int(digits, 16) for nonce, digits in hashes(TEXT).items()}
    origin = known[NONCES[-1]] + 1
    lowest = min(NONCES, key=lambda nonce: (known[nonce] - origin) % 2**256)
    assert run(replace(TEXT, origin=origin), NONCES, Lowest(), 1).proof.nonce == lowest


@pytest.mark.slow
@each_puzzle
def test_every_back_end_compares_from_the_origin(kernel_level: str, puzzle: Puzzle) -> None:
    wanted = [nonce for nonce, digits in hashes(puzzle).items() if digits.startswith("c5")]
    field = Field(puzzle.begins("c5")[0], len(puzzle.nonce.encode(NONCES.start)))
    for backend in available_backends():
        kernel = Kernel(backend, compiled_scan(field.layout, backend, host_processor()))
        scanner = KernelScanner(field, Halt(), kernel)
        found = scanner.candidates(NONCES.start, NONCES.stop, lambda: 2**24 - 1)
        assert [nonce for nonce in found if nonce in wanted] == wanted, backend
