"""No nonce is lost in the pipeline, and its stages stay interleaved in the compiled code."""

import ctypes
import mmap
import re
from dataclasses import replace
from itertools import pairwise

import pytest

from nonsuch import Halt, Puzzle, Raw, Shares, Target, presets
from nonsuch.search import choice
from nonsuch.search.code_loader import CodeLoader
from nonsuch.search.cpu import backends
from nonsuch.search.cpu.backends import BACKENDS, Kernel, compiled_scan, host_processor
from nonsuch.search.cpu.scanners import KernelScanner
from nonsuch.search.llvm import jit
from nonsuch.search.scanners import NO_LIMIT
from nonsuch.search.searcher import Searcher
from nonsuch.search.trace.fields import Field
from tests.search.conftest import LEVELS
from tests.search.crossing import cross_assembly
from tests.search.edges import algorithm_named, present
from tests.search.test_streams import words_of
from tests.search.test_versions import ROLLED

STAGED = [each for each in BACKENDS["x86_64"] if each.stages > 1]

each_staged = pytest.mark.parametrize(
    ("backend", "name"),
    [
        pytest.param(
            backend,
            name,
            id=f"{backend.name}-{name}",
            marks=[] if name in ("sha256", "md5") else [pytest.mark.slow],
        )
        for backend in STAGED
        for name in present(backend.functions)
        if backend.group in LEVELS
    ],
)

ROW = 10**8 + 4_000
"""The first nonce of a row."""


def text(name):
    return Puzzle(b"Your transaction data", hash=name)


def scanner_of(puzzle, width, backend, halt=None):
    field = Field(puzzle.versions[0], width)
    layout = replace(field.layout, versions=len(puzzle.versions))
    kernel = Kernel(backend, compiled_scan(layout, backend, host_processor()))
    return KernelScanner(field, Halt() if halt is None else halt, kernel, puzzle)


def assert_exact(scanner, words, nonces, limit):
    hints = scanner.candidates(nonces.start, nonces.stop, lambda: limit)
    assert [n for n in hints if words[n] <= limit] == [n for n in nonces if words[n] <= limit]
    assert scanner.position == nonces.stop


@each_staged
def test_the_only_candidate_is_found_at_every_distance_from_the_ends(backend, name):
    """Also in a range that is shorter than the pipeline, and on both sides of a row's end."""
    scanner, reach = scanner_of(text(name), 9, backend), backend.batch * backend.stages + 2
    words = words_of(text(name), range(ROW - reach, ROW + reach))
    for edge in words:
        for nonces in (range(ROW - reach, edge + 1), range(edge, ROW + reach)):
            assert_exact(scanner, words, nonces, min(map(words.get, nonces)))
        assert_exact(scanner, words, range(edge, edge + 1), words[edge])


@each_staged
@pytest.mark.parametrize("limit", [2**24, 2**27, 2**30, NO_LIMIT])
def test_the_batches_behind_a_hit_are_searched_again(backend, name, limit):
    nonces = range(ROW - 2_100, ROW + 2_100)
    assert_exact(scanner_of(text(name), 9, backend), words_of(text(name), nonces), nonces, limit)


@each_staged
def test_a_batch_without_a_candidate_is_not_reported(backend, name):
    """The frames still have the words of the row before, and of the call before."""
    scanner, words = (
        scanner_of(text(name), 9, backend),
        words_of(text(name), range(ROW, ROW + 8_048)),
    )
    start, limit = ROW, 2**26
    while hit := scanner.next_hit(start, ROW + 8_000, limit):
        batch = range(hit.start, hit.start + backend.batch)
        assert min(map(words.get, batch)) <= limit or len(hit) < backend.batch
        start = hit.stop
    assert start > ROW + 7_000


@each_staged
def test_a_halted_scan_has_finished_the_row_that_it_counts(backend, name):
    """The halt flag is read behind the last batch of a row, not while batches are under way."""
    halt, rows = Halt(), range(10**8, 10**8 + 10**6, 2_000)
    scanner = scanner_of(text(name), 9, backend, halt)
    halt.set()
    for row in rows:
        words = words_of(text(name), range(row, row + 2_000))
        if (lowest := min(words, key=words.get)) >= row + 2_000 - 16:
            assert lowest in scanner.next_hit(row, rows.stop, words[lowest])
            assert scanner.next_hit(row, rows.stop, words[lowest] - 1).start == row + 2_000
            return
    pytest.fail("no row has its lowest hash in its last batch")


@pytest.mark.slow
@each_staged
def test_every_kind_of_nonce_and_message_has_stages(backend, name):
    block = algorithm_named(name).block_size
    cases = [
        (Puzzle(bytes(block - 14), hash=name), 9, ROW),  # The padding may need a second block.
        (Puzzle(bytes(block - 7), hash=name), 9, ROW),  # The digits span two blocks.
        (Puzzle(bytes(5), Raw(8, "little"), hash=name), 8, 2**40),
    ]
    if block == 64:
        cases.append((replace(ROLLED, hash=name), 4, 4 * 2_048))
    if name == "sha256":
        cases += [
            (presets.bitcoin(bytes(range(76))), 4, 2**24),
            (ROLLED, 4, 4 * 2_048),
            (presets.coordinator(bytes(range(104))), 4, 2**24),
            (presets.gossip(b"genesis"), 8, 2**40),
        ]
    for puzzle, width, row in cases:
        assert backend.fits(Field(puzzle.versions[0], width).layout)
        words = words_of(puzzle, nonces := range(row - 3_001, row + 3_001))
        for limit in (2**24, 2**29):
            assert_exact(scanner_of(puzzle, width, backend), words, nonces, limit)


@pytest.mark.posix
@each_staged
def test_no_stage_reads_outside_the_tables(backend, name):
    """Each table lies between pages that no access may touch, so a fault ends the process."""
    scanner, page = scanner_of(text(name), 9, backend), mmap.PAGESIZE
    protect = ctypes.CDLL(None).mprotect
    protect.argtypes = ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int
    words = words_of(text(name), nonces := range(ROW - 2_000, ROW + 2_000))
    for is_at_end in (False, True):
        tables = [*map(bytes, Field(text(name), 9).lane_table)]
        pages = [mmap.mmap(-1, len(table) + -len(table) % page + 2 * page) for table in tables]
        for column, (table, memory) in enumerate(zip(tables, pages, strict=True)):
            address = ctypes.addressof(ctypes.c_char.from_buffer(memory))
            offset = len(memory) - page - len(table) if is_at_end else page
            memory[offset : offset + len(table)] = table
            assert protect(address, page, 0) == protect(address + len(memory) - page, page, 0) == 0
            scanner._job.low[column] = address + offset
        assert_exact(scanner, words, nonces, 2**24)


@pytest.fixture
def use(monkeypatch):
    """Gives a function after which all searches have the kernels of one back end."""

    def use_backend(backend):
        loader = CodeLoader(lambda each: Kernel(backend, compiled_scan(each, backend, processor)))
        loader.first, processor = loader, host_processor()
        monkeypatch.setattr(choice, "kernels", loader)

    return use_backend


@each_staged
def test_a_search_that_is_halted_and_resumed_has_every_share_once(backend, name, use):
    """It resumes behind the nonces that it has covered, which is what a checkpoint saves."""
    use(backend)
    puzzle, nonces, target = text(name), range(ROW - 77, ROW + 60_001), Target(2**250)
    shares, start, searches = [], nonces.start, 0
    while start < nonces.stop:
        halt, calls = Halt(), iter(range(41, -1, -1))
        left = range(start, nonces.stop)
        searcher = Searcher(
            puzzle, left, Shares(target), threads=1, halt=halt, kernel_worth_nonces=1
        )
        searcher.load_code()
        with jit.calls_observed(lambda: next(calls, 0) or halt.set()):  # noqa: B023
            outcome = searcher.run()
        (covered,) = outcome.covered
        shares += outcome.shares
        start, searches = covered.stop, searches + 1
    assert searches > 20
    assert shares == [nonce for nonce in nonces if target.admits(puzzle.rank(puzzle.digest(nonce)))]


def test_stages_leave_long_messages_and_stems_to_other_code():
    layout, processor = Field(text("sha256"), 9).layout, jit.Processor("znver5", "")
    for other in (replace(layout, blocks=3), replace(layout, blocks=2, stem_words=(14, 15))):
        assert backends._choose_backend(BACKENDS["x86_64"], other, None, processor).stages == 1


@pytest.mark.skipif(len(LEVELS) == 1, reason="there is no compiler here")
@pytest.mark.parametrize("model", ["znver3", "icelake-server"])  # LLVM 15 knows no later Zen.
def test_llvm_keeps_the_two_lines_of_each_stage_interleaved(model):
    """Left alone, it writes one chain after the other, and each instruction waits for the last."""
    if not present(["ripemd160"]):
        pytest.skip("OpenSSL lacks RIPEMD-160")
    (backend,) = (each for each in STAGED if each.name == "avx512-16x2")
    module = backend.module(Field(text("ripemd160"), 9).layout, "x86_64")
    processor = jit.Processor(model, "+avx512f,+avx512bw,+avx512dq,+avx512vl")
    assembly = cross_assembly(module, "x86_64-unknown-linux-gnu", processor)
    loop = max(re.split(r"\n\.LBB\w+:", assembly), key=len)
    lines = (re.findall(r"%zmm\d+", line) for line in loop.splitlines() if "\tvp" in line)
    registers = [each for each in lines if each]
    waiting = sum(a[-1] in b[:-1] for a, b in pairwise(registers))
    assert len(registers) > 800
    assert waiting < len(registers) / 4
