"""A long search leaves Python alone for long, and still shows how far it is."""

from types import SimpleNamespace

import pytest

from nonsuch import Alphabet, First, Halt, Hex, Puzzle, Raw, Shares, Target
from nonsuch.errors import KernelUnavailable
from nonsuch.search import searcher
from nonsuch.search.cpu.backends import feature_groups, first_kernel
from nonsuch.search.cpu.scanners import KernelScanner
from nonsuch.search.llvm.jit import calls_observed
from nonsuch.search.scanners import NO_LIMIT
from nonsuch.search.searcher import Searcher
from nonsuch.search.trace.fields import Field, word_of
from tests.helpers.threads import finish_loading

NO_SHARES = Shares(Target(1))


@pytest.fixture(autouse=True)
def _generated_code():
    try:
        feature_groups()
    except KernelUnavailable as reason:
        pytest.skip(str(reason))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("puzzle", "width"),
    [
        (Puzzle(bytes(21)), 9),
        (Puzzle(bytes(62)), 9),  # The digit of the chunks is in the block before the kernel's.
        (Puzzle(bytes(21), Alphabet("zA0-q", 13), hash="md5"), 13),
        (Puzzle(bytes(21), Raw(6, "little"), hash="sha3_256"), 6),
        (Puzzle(bytes(21), Hex(9), hash="sha512"), 9),
        (Puzzle(bytes(60), Raw(8, "little"), bytes(200)), 8),
    ],
)
def test_a_kernel_goes_from_each_chunk_to_the_next(puzzle, width):
    field, limit = Field(puzzle, width), NO_LIMIT // 20
    scanner = KernelScanner(field, Halt(), first_kernel(field.layout))
    for number in range(1, 19):
        start = field.digits.nonces(width).start + number * field.chunk
        nonces = range(start - 100, start + 100)
        expected = [nonce for nonce in nonces if word_of(puzzle, puzzle.digest(nonce)) <= limit]
        found = scanner.candidates(nonces.start, nonces.stop, lambda: limit)
        assert [nonce for nonce in found if nonce in expected] == expected


@pytest.mark.parametrize(
    ("puzzle", "count"), [(Puzzle(b"a"), 1_000_000), (Puzzle(b"a", hash="scrypt:n=16"), 1_600)]
)
def test_progress_has_the_nonces_of_a_step_before_python_does(puzzle, count):
    search = Searcher(puzzle, range(10**8, 10**8 + count), NO_SHARES, threads=1)
    search.load_code()
    finish_loading()
    seen = []
    with calls_observed(lambda: seen.append(search.snapshot().hashes)):
        search.run()
    assert seen == sorted(seen)
    assert seen[-2] < seen[-1] == count


@pytest.mark.parametrize(
    ("count", "goal", "longest"),
    [
        (10**8, NO_SHARES, 3_200_000),
        (4_000_000, NO_SHARES, 1_000_000),
        (10**8, First(Target.from_work(2**24)), 2**19),
        (10**8, First(Target.from_work(2**21)), 200_000),
    ],
    ids=["long", "near its end", "a late proof", "an early proof"],
)
def test_stripes_are_longer_if_the_answer_is_far(monkeypatch, count, goal, longest):
    now, stripes, halt = [0.0], [], Halt()

    def steps(scanner, start, stop, _limit):
        """200,000 nonces take the time of a usual stripe."""
        now[0] += (stop - start) / 200_000 * searcher.STRIPE_SECONDS
        stripes.append(stop - start)
        scanner.position = stop
        if len(stripes) == 9:
            halt.set()
        yield ()

    search = Searcher(Puzzle(b"a"), range(10**8, 10**8 + count), goal, threads=1, halt=halt)
    search.load_code()
    monkeypatch.setattr(KernelScanner, "steps", steps)
    monkeypatch.setattr(searcher, "time", SimpleNamespace(perf_counter=lambda: now[0]))
    search.run()
    assert max(stripes[2:]) <= longest < 1.5 * max(stripes[2:])
