"""Each generator works with the installed llvmlite, which may be the oldest allowed one.

A search uses hashlib if LLVM refuses its code, and still gives the right answer. So these tests
call the generated code directly.
"""

import itertools
from dataclasses import replace

import pytest

from nonsuch import Puzzle
from nonsuch.search.cache import CACHE_VARIABLE
from nonsuch.search.code_loader import general_code
from nonsuch.search.cpu import backends
from nonsuch.search.cpu.scanners import GeneralScanner
from nonsuch.search.halt import Halt
from nonsuch.search.llvm import jit
from nonsuch.search.trace.fields import Field
from nonsuch.search.trace.hashes import ALGORITHMS
from tests.search.test_algorithms import OTHERS, expected, found
from tests.search.test_backends import HEADER, needs_compiler, run_python
from tests.search.test_streams import scanner_of

pytestmark = needs_compiler

SLOW_OTHERS = [pytest.param(name, marks=pytest.mark.slow) for name in OTHERS]


@pytest.mark.parametrize("name", ["sha256", *SLOW_OTHERS])
def test_all_code_for_this_processor_finds_what_hashlib_finds(name):
    puzzle, nonces = Puzzle(b"Your transaction", hash=name), range(10**11, 10**11 + 500)
    right = expected(puzzle, nonces)
    general = GeneralScanner(puzzle, Halt(), general_code.load(ALGORITHMS[name]))
    assert found(general, nonces) == right
    for backend in backends.available_backends(ALGORITHMS[name]):
        assert found(scanner_of(Field(puzzle, 12), backend), nonces) == right, backend


@pytest.mark.slow
@pytest.mark.parametrize("architecture", backends.BACKENDS)
def test_llvm_accepts_the_code_for_other_processors(architecture):
    for backend in backends.BACKENDS[architecture]:
        for name, blocks in itertools.product(("sha256", "blake2b", "sha3_256"), (1, 4)):
            layout = replace(
                HEADER, algorithm=ALGORITHMS[name], blocks=blocks, double=name == "sha256"
            )
            is_possible = backend.fits(layout) or not (backend.is_sliced or backend.stages > 1)
            if layout.algorithm.bits == backend.bits and is_possible:
                jit.parse(backend.module(layout, architecture))


@pytest.mark.slow
def test_another_llvmlite_uses_neither_the_code_nor_the_rates_on_disk(tmp_path, monkeypatch):
    monkeypatch.setenv(CACHE_VARIABLE, str(tmp_path))
    monkeypatch.setenv(backends.FEATURES_VARIABLE, backends.feature_groups()[-1])

    def entries_after(version):
        run_python(
            f"import llvmlite; llvmlite.__version__ = {version!r}\n"
            "from nonsuch.search.cpu.backends import calibration; calibration(False)"
        )
        return sorted(file.name.partition("-")[0] for file in tmp_path.iterdir())

    first = entries_after("0.44.0")
    assert set(first) == {"code", "rates"}
    assert entries_after("0.45.0") == sorted(2 * first)
    assert entries_after("0.44.0") == sorted(2 * first)


def test_other_users_of_llvmlite_keep_their_kind_of_pointers():
    """numba 0.61 works with typed pointers, in the same process."""
    theirs = (
        "from llvmlite import binding, ir\n"
        "print(ir.IntType(8).as_pointer(), binding.parse_assembly('declare void @f(i8*)'))\n"
    )
    ours = "from nonsuch.search.llvm import jit; jit.parse('declare void @f(ptr)')\n"
    alone = run_python(theirs).stdout
    assert run_python(ours + theirs).stdout == alone
    assert run_python(theirs + ours + theirs).stdout == 2 * alone
