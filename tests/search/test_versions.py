"""Four versions of a header in one puzzle: the same answers as four plain searches."""

import hashlib
import pickle
import struct

import pytest

from nonsuch import First, Halt, LocalError, Lowest, Puzzle, Shares, Target, presets, search
from nonsuch.networks.pool.messages import PuzzleForm
from nonsuch.search.cpu.backends import (
    FEATURES_VARIABLE,
    Kernel,
    available_backends,
    compiled_scan,
    host_processor,
    shares_words,
)
from nonsuch.search.cpu.scanners import KernelScanner
from nonsuch.search.scanners import NO_LIMIT, HashlibScanner, per_version
from nonsuch.search.searcher import Searcher
from nonsuch.search.trace.fields import Field
from nonsuch.search.trace.layouts import Layout
from nonsuch.work.nonce import Versions
from tests.search.conftest import LEVELS

VERSIONS = (0x20000000, 0x20002000, 0x20004000, 0x20006000)
MIDDLE = bytes(range(72))
ROLLED = Puzzle(nonce=Versions(VERSIONS, MIDDLE), hash="sha256d", order="little")
LIMIT = Target(2**250)


def rank(nonce):
    header = struct.pack("<I72sI", VERSIONS[nonce % 4], MIDDLE, nonce // 4)
    return int.from_bytes(hashlib.sha256(hashlib.sha256(header).digest()).digest(), "little")


def test_a_nonce_is_a_version_and_the_nonce_of_its_header():
    assert ROLLED.nonce.split(4 * 7 + 2) == (VERSIONS[2], 7)
    assert ROLLED.versions[2] == presets.bitcoin(struct.pack("<I72s", VERSIONS[2], MIDDLE))
    assert ROLLED.preimage(2**34 - 1) == ROLLED.versions[3].preimage(2**32 - 1)
    assert [ROLLED.prove(nonce).rank for nonce in range(9)] == [*map(rank, range(9))]
    assert pickle.loads(pickle.dumps(ROLLED)) == ROLLED, "engines send it to their workers"
    with pytest.raises(LocalError, match="outside"):
        ROLLED.prove(2**34)
    with pytest.raises(LocalError, match="4 versions and 72 bytes behind them, not 2 and 72"):
        Versions(VERSIONS[:2], MIDDLE)


def test_a_pool_for_jobs_is_not_sent_another_puzzle_in_its_place():
    with pytest.raises(LocalError, match="written by Versions"):
        PuzzleForm.of(ROLLED)


EDGES = [0, 4 * 2**24 - 4_999, 2**34 - 9_001]
"""The first nonces, the end of a chunk, and the last nonces. Each range has the end of a row."""


@pytest.mark.slow
@pytest.mark.parametrize("start", EDGES)
def test_every_way_to_search_finds_the_same(level, start):
    assert_searches_are_exact(start)


@pytest.mark.parametrize("start", EDGES)
def test_the_fastest_code_of_this_processor_finds_the_same(start):
    assert_searches_are_exact(start)


def assert_searches_are_exact(start):
    nonces = range(start, start + 9_001)
    shares = [nonce for nonce in nonces if LIMIT.admits(rank(nonce))]
    for worth in (1, 2**64):  # With a kernel, and with the general code.
        searchers = [
            Searcher(ROLLED, nonces, goal, threads=2, kernel_worth_nonces=worth)
            for goal in (Shares(LIMIT), First(LIMIT), Lowest())
        ]
        searchers[0].load_code()
        every, first, lowest = (each.run() for each in searchers)
        assert [*every.shares] == shares
        assert every.hashes == len(nonces)
        assert first.proof.nonce == shares[0]
        assert lowest.proof.nonce == min(nonces, key=rank)


SHARING = [each for each in available_backends() if each.shares_words] if len(LEVELS) > 1 else []


@pytest.mark.slow
@pytest.mark.parametrize("backend", SHARING, ids=lambda backend: backend.name)
def test_a_loop_over_the_versions_begins_and_ends_at_any_version(backend):
    field = Field(ROLLED.versions[0], 4)
    scan = compiled_scan(Layout(1, (3,), True, True, versions=4), backend, host_processor())
    scanner = KernelScanner(field, Halt(), Kernel(backend, scan), ROLLED)
    words = {nonce: rank(nonce) >> 224 for nonce in range(8_000, 8_400)}
    for start in range(8_092, 8_200):  # A row ends at 4 * 2,048.
        for count, limit in ((1, NO_LIMIT), (33, NO_LIMIT), (150, 2**26)):
            nonces = range(start, start + count)
            hints = scanner.candidates(start, start + count, lambda: limit)  # noqa: B023
            assert [n for n in hints if words[n] <= limit] == [
                n for n in nonces if words[n] <= limit
            ]
            assert scanner.position == nonces.stop


@pytest.mark.parametrize(
    ("groups", "shares"),
    [("avx512", True), ("avx2", True), ("sha,avx2", True), ("sha,sse2", False), ("none", False)],
)
def test_a_miner_rolls_versions_if_its_fastest_code_gains_by_it(groups, shares, monkeypatch):
    if not set(groups.split(",")) <= set(LEVELS):
        pytest.skip(f"this processor lacks {groups}")
    monkeypatch.setenv(FEATURES_VARIABLE, groups)
    assert shares_words() == shares


def test_a_halted_step_over_the_versions_does_not_count():
    halt = Halt()

    class Halting(HashlibScanner):
        def steps(self, *arguments):
            yield from super().steps(*arguments)
            halt.set()

    scanner = per_version(ROLLED, halt, lambda one: Halting(one, halt))
    assert list(scanner.candidates(5, 1_000, lambda: 2**28)) == []
    assert scanner.position == 5


def test_a_search_is_right_while_its_code_is_loaded():
    outcome = search(ROLLED, range(3, 200_000), Shares(Target(2**244)), threads=2)
    digests = ROLLED.digests(range(3, 200_000))
    wanted = [n for n, digest in enumerate(digests, 3) if ROLLED.rank(digest) <= 2**244]
    assert [*outcome.shares] == wanted


@pytest.mark.parametrize(("name", "suffix"), [("sha512", 0), ("sha3_256", 0), ("blake2s", 250)])
def test_versions_are_exact_with_longer_blocks_and_with_a_tail(name, suffix):
    """In a block of more than 76 bytes, the versions differ in the nonce's own block."""
    puzzle, nonces = (
        Puzzle(nonce=ROLLED.nonce, suffix=bytes(range(suffix)), hash=name),
        range(5, 2_000),
    )
    searcher = Searcher(puzzle, nonces, Shares(LIMIT), threads=1, kernel_worth_nonces=1)
    searcher.load_code()
    digests = {n: hashlib.new(name, puzzle.preimage(n)).digest()[:32] for n in nonces}
    assert [*searcher.run().shares] == [n for n in nonces if digests[n] <= LIMIT.value.to_bytes(32)]
