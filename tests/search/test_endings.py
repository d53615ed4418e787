"""If the lowest digits span two blocks, a kernel hashes out of order. The answers stay exact."""

from dataclasses import replace

import pytest

from nonsuch import Alphabet, Decimal, First, Halt, Hex, Lowest, Puzzle, Raw, Shares, Target
from nonsuch.errors import KernelUnavailable
from nonsuch.search.choice import ScannerChoice
from nonsuch.search.cpu import backends
from nonsuch.search.cpu.backends import BACKENDS, Calibration, Kernel, compiled_scan, host_processor
from nonsuch.search.cpu.scanners import StemScanner
from nonsuch.search.llvm.jit import Processor, calls_observed
from nonsuch.search.scanners import NO_LIMIT, hits_of
from nonsuch.search.searcher import Searcher
from nonsuch.search.trace import endings
from nonsuch.search.trace.endings import stems_of
from nonsuch.search.trace.fields import Field

TEXT = bytes(range(200))
LONG = range(10**8, 10**9)


def vectors():
    try:
        return [b for b in backends.available_backends() if not b.streams and b.stages == 1]
    except KernelUnavailable:
        return []


VECTORS = vectors()
needs_vectors = pytest.mark.skipif(not VECTORS, reason="there is no generated code here")


def scanner_of(field, backend, halt):
    stems = stems_of(field, len(LONG))
    layout = replace(field.layout, stem_words=stems.layout.vary)
    kernel = Kernel(backend, compiled_scan(layout, backend, host_processor()))
    return StemScanner(stems, halt, kernel, field.zero)


def assert_exact(field, backend, middle):
    scanner = scanner_of(field, backend, Halt())
    for reach, limit in (9_003, 2**26), (4_001, 2**21), (7, NO_LIMIT):
        nonces = range(middle - reach, min(middle + reach, field.puzzle.nonce.count))
        found = scanner.candidates(nonces.start, nonces.stop, lambda limit=limit: limit)
        assert [*found] == [*hits_of(field.puzzle, nonces, limit)[0]]
        assert scanner.position == nonces.stop


@pytest.mark.slow
@pytest.mark.parametrize("backend", VECTORS, ids=lambda backend: backend.name)
def test_candidates_come_in_order_across_rows_and_chunks(backend):
    for length in 53, 54, 119:
        assert_exact(Field(Puzzle(TEXT[:length]), 12), backend, 13 * 10**10)


@needs_vectors
@pytest.mark.slow
@pytest.mark.parametrize(
    ("puzzle", "width", "middle"),
    [
        (Puzzle(TEXT[:46]), 20, 2**64),
        (Puzzle(TEXT[:57], Decimal(9), b"a suffix", origin=3**161), 9, 200_000),
        (Puzzle(TEXT[:58], Hex(8), hash="sha224"), 8, 2**28),
        (Puzzle(TEXT[:58], Alphabet("zA0-q", 8, 9)), 9, 5**8 + 5**7),
        (Puzzle(TEXT[:61], Raw(4, "big"), hash="sha256d", order="little"), 4, 2**24),
    ],
    ids=["the last nonces", "suffix", "hex", "alphabet", "bytes"],
)
def test_other_nonces_have_stems_too(puzzle, width, middle):
    assert_exact(Field(puzzle, width), VECTORS[0], middle)


@needs_vectors
@pytest.mark.slow
def test_each_goal_gets_its_answer_where_the_nonce_grows(monkeypatch):
    monkeypatch.setenv(backends.FEATURES_VARIABLE, VECTORS[-1].group)
    monkeypatch.setattr(endings, "STEMS_WORTH_NONCES", 1)
    puzzle, nonces = Puzzle(TEXT[:57]), range(10**8 - 9_003, 10**8 + 26_007)
    proofs, easy = [*map(puzzle.prove, nonces)], Target.from_zero_bits(10)
    best = min(proofs, key=lambda proof: proof.rank)
    scanners, step = set(), StemScanner._scan_step
    monkeypatch.setattr(StemScanner, "_scan_step", lambda *a: scanners.add(a[0]) or step(*a))
    goals = Lowest(), Shares(easy), First(Target(best.rank))
    searchers = [Searcher(puzzle, nonces, goal, threads=1) for goal in goals]
    searchers[0].load_code()
    lowest, shares, first = (searcher.run() for searcher in searchers)
    assert (lowest.proof, lowest.hashes) == (best, len(nonces))
    assert [*shares.shares] == [proof.nonce for proof in proofs if easy.admits(proof.rank)]
    assert (first.proof, [*first.covered]) == (best, [range(nonces.start, best.nonce + 1)])
    assert len(scanners) == 2 * len(goals)


@needs_vectors
@pytest.mark.slow
def test_a_halt_ends_a_scan_after_one_batch():
    halt = Halt()
    scanner = scanner_of(Field(Puzzle(TEXT[:58]), 9), VECTORS[0], halt)
    with calls_observed(halt.set):
        assert not [*scanner.candidates(LONG.start, LONG.stop, lambda: 0)]
    assert scanner.position == LONG.start + 1_000 * VECTORS[0].batch


@needs_vectors
@pytest.mark.slow
def test_progress_counts_nonces_and_not_stems():
    scanner, seen = scanner_of(Field(Puzzle(TEXT[:56]), 9), VECTORS[0], Halt()), []
    with calls_observed(lambda: seen.append(scanner.reached() - LONG.start)):
        assert not [*scanner.candidates(LONG.start, LONG.start + 40_000, lambda: 0)]
    assert seen == [0, 40_000]


def last_segment(puzzle, nonces=LONG, until=None):
    return [*ScannerChoice(puzzle, nonces, until, threads=1, gpus=None).segments][-1]


def test_only_a_long_search_with_split_digits_gets_stems():
    split = [length for length in range(131) if last_segment(Puzzle(TEXT[:length])).stems]
    assert split == [56, 57, 58, 120, 121, 122]
    puzzle = Puzzle(TEXT[:58])
    assert not last_segment(puzzle, LONG[:50_000]).stems
    assert not last_segment(puzzle, until=Target.from_zero_bits(16)).stems
    assert not last_segment(replace(puzzle, suffix=bytes(53))).stems
    assert not last_segment(replace(puzzle, hash="sha1")).stems
    assert not last_segment(Puzzle(TEXT[:61], Raw(4, "little"), bytes(9))).stems


@pytest.mark.parametrize(
    ("length", "vectors", "best"),
    [(17, "avx2-8", "sha+avx2"), (57, "avx2-8", "sha-3"), (57, "avx512-16", "avx512-16")],
)
def test_stems_get_sha_instructions_unless_the_processor_has_avx_512(length, vectors, best):
    segment, rates = last_segment(Puzzle(TEXT[:length])), {vectors: 1, "sha-3": 1.5, "sha+avx2": 2}
    present = [backend for backend in BACKENDS["x86_64"] if backend.name in rates]
    choice = present, segment.shared(segment.field.layout), Calibration(rates), Processor("", "")
    assert backends._choose_backend(*choice).name == best
