"""The assembly loop has hashlib's candidates, on every kind of layout and at every edge."""

import itertools

import pytest

from nonsuch import Puzzle, Raw, presets
from nonsuch.search.cpu import sha_assembly
from nonsuch.search.cpu.backends import Kernel, compiled_scan, host_processor
from nonsuch.search.cpu.scan_loop import load_scan
from nonsuch.search.cpu.scanners import KernelScanner
from nonsuch.search.halt import Halt
from nonsuch.search.llvm import jit
from nonsuch.search.scanners import NO_LIMIT
from nonsuch.search.trace.fields import Field, word_of
from nonsuch.search.trace.layouts import Layout
from nonsuch.support.system import processors
from tests.search.crossing import cross_compile

LIMIT = 2**29
HEADER = presets.bitcoin(bytes(range(76)))
TEXT = presets.plain(b"Your transaction data")


def scanner_of(field, backend):
    kernel = Kernel(backend, compiled_scan(field.layout, backend, host_processor()))
    return KernelScanner(field, Halt(), kernel)


def words_of(puzzle, nonces):
    return {n: word_of(puzzle, d) for n, d in zip(nonces, puzzle.digests(nonces), strict=True)}


def assert_exact(scanner, puzzle, nonces, limit=LIMIT):
    words = words_of(puzzle, nonces)
    hints = list(scanner.candidates(nonces.start, nonces.stop, lambda: limit))
    assert [n for n in hints if words[n] <= limit] == [n for n in nonces if words[n] <= limit]


@pytest.mark.slow
def test_the_nonce_may_stand_in_any_word(stream_backend):
    """Each place leaves other words uniform. The kinds of hash take turns; some have origins."""
    kinds = itertools.cycle(itertools.product(("sha256", "sha256d"), ("big", "little")))
    for word, (name, order) in zip(range(16), kinds, strict=False):
        prefix = bytes(range(4 * word + word % 3))
        puzzle = Puzzle(prefix, Raw(4, "big"), b"", name, order, origin=word % 5 // 3 * 3**161)
        assert_exact(scanner_of(Field(puzzle, 4), stream_backend), puzzle, range(1_900, 2_200))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("size", "suffix", "vary"),
    [(57, 0, (15, 16)), (60, 0, (16, 17)), (20, 100, (6, 7))],
    ids=["lanes in two blocks", "rows and lanes in different blocks", "uniform blocks behind"],
)
def test_a_message_may_have_several_blocks(stream_backend, size, suffix, vary):
    puzzle = Puzzle(bytes(range(size)), suffix=bytes(suffix), hash="sha256d", order="little")
    field = Field(puzzle, 9)
    assert field.layout.vary == vary
    assert_exact(scanner_of(field, stream_backend), puzzle, range(10**8 + 1_900, 10**8 + 2_100))


@pytest.mark.parametrize(("puzzle", "width", "first"), [(TEXT, 9, 10**8), (HEADER, 4, 0)])
def test_no_batch_is_lost_while_the_stages_fill_or_drain(stream_backend, puzzle, width, first):
    """A scan begins and ends at every lane near the end of a row; with no limit, all are hits."""
    field = Field(puzzle, width)
    scanner, edge = scanner_of(field, stream_backend), first + field.radix.row
    for start, limit in itertools.product(range(edge - 34, edge + 2), (LIMIT, NO_LIMIT)):
        for count in (1, 8, 9, 40):
            assert_exact(scanner, puzzle, range(start, start + count), limit)


@pytest.mark.parametrize(("puzzle", "width", "first"), [(TEXT, 9, 10**8), (HEADER, 4, 0)])
def test_the_compared_word_is_exact_in_every_lane(stream_backend, puzzle, width, first):
    """A limit equal to the lowest word of a batch admits that batch, and one less does not."""
    scanner = scanner_of(Field(puzzle, width), stream_backend)
    lanes = set()
    for start in range(first, first + 800, 8):
        words = words_of(puzzle, range(start, start + 8))
        nonce = min(words, key=words.get)
        lanes.add(nonce % 8)
        assert nonce in scanner.candidates(start, start + 8, lambda: words[nonce])  # noqa: B023
        assert nonce not in scanner.next_hit(start, start + 8, words[nonce] - 1)
    assert len(lanes) == 8


def test_three_registers_are_enough_for_the_vectors(stream_backend):
    """Nearly every value then waits in memory, and its slot is used again at once."""
    field = Field(HEADER, 4)
    module = sha_assembly.streams_module(field.layout, 6, is_avx512=False)
    scan = load_scan(jit.object_code(module, host_processor()), host_processor())
    assert_exact(KernelScanner(field, Halt(), Kernel(stream_backend, scan)), HEADER, range(300))


@pytest.mark.parametrize("is_avx512", [False, True])
def test_the_loop_spends_one_sha_instruction_on_two_varying_rounds(is_avx512):
    for layout, count in ((Layout(1, (6,), False, False), 29), (Field(HEADER, 4).layout, 31 + 31)):
        module = sha_assembly.streams_module(layout, 4, is_avx512=is_avx512)
        assert module.count("sha256rnds2") == 8 * count
        assert "sha256msg" not in module
        assert ("vprord" in module) == is_avx512


@pytest.mark.skipif(processors.architecture() != "x86_64", reason="the assembler is the host's")
@pytest.mark.parametrize(
    ("triple", "model", "is_avx512"),
    [
        ("x86_64-unknown-linux-gnu", "znver1", False),
        ("x86_64-apple-darwin", "icelake-client", True),
    ],
)
def test_the_loop_needs_no_more_than_the_oldest_such_processors_have(triple, model, is_avx512):
    """Assembled, not run. LLVM would end the process at an instruction that the model lacks."""
    pytest.importorskip("llvmlite")
    module = sha_assembly.streams_module(Field(HEADER, 4).layout, 4, is_avx512=is_avx512)
    jit.compiler_version()  # This prepares the assembler.
    assert len(cross_compile(module, triple, jit.Processor(model, ""))) > 10_000
