"""Generated code keeps the registers that a function must keep on Windows.

Those are in Microsoft's "x64 calling convention". Linux asks for fewer: not rsi, rdi and xmm6 to
xmm15, which the assembly loop uses.
"""

from __future__ import annotations

import ctypes
import hashlib
import os
import sys

import pytest

from nonsuch import Puzzle, Shares, Target, presets
from nonsuch.search.cpu import backends
from nonsuch.search.cpu.scanners import KernelScanner
from nonsuch.search.halt import Halt
from nonsuch.search.llvm import jit
from nonsuch.search.measure import Case, code_name
from nonsuch.search.searcher import Searcher
from nonsuch.search.trace.fields import Field
from nonsuch.support.system import processors

pytestmark = pytest.mark.skipif(
    sys.platform != "win32" or processors.architecture() != "x86_64",
    reason="needs Windows, or dev.py windows",
)

WHOLE = ("rbx", "rsi", "rdi", "r12", "r13", "r14", "r15")
VECTORS = tuple(f"xmm{number}" for number in range(6, 16))
SIZE = 16 * len(WHOLE + VECTORS)


def caller() -> str:
    """IR of a function that fills these registers from memory, calls a scan, and stores them."""
    moves = [
        (f"{'mov' if name in WHOLE else 'movdqu'}", name, f"[rdx + {16 * place}]")
        for place, name in enumerate(WHOLE + VECTORS)
    ]
    lines = [
        *(f"{move} {name}, {place}" for move, name, place in moves),
        *("push rdx", "push rdx", "sub rsp, 32", "call rax", "add rsp, 32", "pop rdx", "pop rdx"),
        *(f"{move} {place}, {name}" for move, name, place in moves),
    ]
    changed = (*WHOLE, *(f"xmm{number}" for number in range(16)), "r8", "r9", "r10", "r11")
    constraints = "={rax},={rcx},={rdx},0,1,2," + ",".join(f"~{{{each}}}" for each in changed)
    text = r"\0A".join(lines)
    return f"""
define i64 @call(ptr %scan, ptr %job, ptr %registers) {{
  %after = call {{i64, i64, i64}} asm sideeffect alignstack inteldialect "{text}",
    "{constraints},~{{memory}},~{{flags}}"(ptr %scan, ptr %job, ptr %registers)
  %result = extractvalue {{i64, i64, i64}} %after, 0
  ret i64 %result
}}"""


@pytest.mark.parametrize(
    "name", ["sha+avx512", "sha+avx2", "avx512-16", "avx512-16x2", "sha-2", "avx2-8"]
)
def test_a_scan_finds_the_right_nonce_and_keeps_the_registers_of_its_caller(name: str) -> None:
    backend = next((each for each in backends.available_backends() if each.name == name), None)
    if backend is None:
        pytest.skip(f"this processor cannot run {name}")
    processor = backends.host_processor()
    prototype = ctypes.CFUNCTYPE(ctypes.c_int32, *[ctypes.c_void_p] * 3)
    call = jit.compile_functions(caller(), processor, {"call": prototype})["call"]
    field = Field(presets.bitcoin(bytes(range(76))), 4)
    scan = backends.compiled_scan(field.layout, backend, processor)

    def watched(job) -> int:
        before = os.urandom(SIZE)
        registers = ctypes.create_string_buffer(before, SIZE)
        result = call(ctypes.cast(scan.__wrapped__, ctypes.c_void_p), job, registers)
        assert registers.raw == before
        return result

    def digest(nonce: int) -> bytes:
        header = bytes(range(76)) + nonce.to_bytes(4, "little")
        return hashlib.sha256(hashlib.sha256(header).digest()).digest()[::-1]

    scanner = KernelScanner(field, Halt(), backends.Kernel(backend, watched))
    batches = scanner.candidates(0, 20_000, lambda: 2**24 - 1)
    found = [nonce for nonce in batches if digest(nonce)[0] == 0]
    assert found == [nonce for nonce in range(20_000) if digest(nonce)[0] == 0]


@pytest.mark.parametrize("name", ["sha512", "blake2b", "scrypt:n=16"])
def test_code_with_tables_of_constants_and_a_large_stack_runs(name: str) -> None:
    """Windows has other relocations, and wants a call for each page of a stack frame."""
    puzzle, limit = Puzzle("hello", suffix=bytes(400), hash=name), Target.from_work(700)
    nonces = range(10**8, 10**8 + 5_000)
    assert code_name(Case(puzzle, nonces.start)) != "hashlib"
    shares = Searcher(puzzle, nonces, Shares(limit), threads=1).run().shares
    assert [*shares] == [nonce for nonce in nonces if puzzle.prove(nonce).verify(limit)] != []
