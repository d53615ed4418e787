"""The published proofs of Nano and Bitmessage: they are valid, and a search finds them again."""

import hashlib
import json
from pathlib import Path

import pytest

import nonsuch
from nonsuch import First, Puzzle, Raw, Target
from nonsuch.search.measure import CASES, Case, code_name

DATA = json.loads((Path(__file__).parents[1] / "data" / "nano_bitmessage.json").read_bytes())


def nano(example):
    root = bytes.fromhex(example["root"])
    puzzle = Puzzle(b"", Raw(8, "little"), root, hash="blake2b:size=8", order="little")
    return *puzzle.least(int(example["threshold"], 16)), int(example["work"], 16)


def bitmessage(example):
    data = bytes.fromhex(example["object"])
    puzzle = Puzzle(b"", Raw(8, "big"), hashlib.sha512(data[8:]).digest(), hash="sha512d")
    return puzzle, Target(int(example["target"].ljust(64, "f"), 16)), int.from_bytes(data[:8])


PUBLISHED = {
    "nano": nano(DATA["nano"]["work_generate"]),
    "nano-above-2**63": nano(DATA["nano"]["block_info"]),
    "bitmessage": bitmessage(DATA["bitmessage"]),
}
"""A puzzle, its target, and the published nonce."""


@pytest.mark.without_llvmlite
@pytest.mark.parametrize("name", PUBLISHED)
def test_the_published_nonce_is_valid_and_its_neighbours_are_not(name):
    puzzle, target, nonce = PUBLISHED[name]
    assert [puzzle.prove(nonce + n).verify(target) for n in (-1, 0, 1)] == [False, True, False]


def test_nano_s_work_meets_its_published_difficulty_and_no_higher_one():
    example = DATA["nano"]["work_generate"]
    for more in (0, 1):
        threshold = hex(int(example["difficulty"], 16) + more)
        puzzle, target, nonce = nano(example | {"threshold": threshold})
        assert puzzle.prove(nonce).verify(target) == (not more)


@pytest.mark.slow
@pytest.mark.parametrize("name", PUBLISHED)
def test_generated_code_finds_the_published_nonce(name, monkeypatch):
    if code_name(CASES["plain"]) == "hashlib":
        pytest.skip("no generated code on this machine")
    puzzle, target, nonce = PUBLISHED[name]
    nonces, by_library, digests = range(nonce - 10**6, nonce + 10**4), [], Puzzle.digests
    assert code_name(Case(puzzle, nonces.start)) != "hashlib"

    def counted(self, asked):
        by_library.extend(asked)
        return digests(self, asked)

    monkeypatch.setattr(Puzzle, "digests", counted)
    assert nonsuch.search(puzzle, nonces, First(target)).proof.nonce == nonce
    assert len(by_library) < 1_000
