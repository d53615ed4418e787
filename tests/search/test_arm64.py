"""Code for arm64 has only instructions that the system has enabled. It is compiled, and not run."""

import ctypes
import re
import sys
from types import SimpleNamespace

import pytest

from nonsuch.search.cpu import backends
from nonsuch.search.llvm import jit
from nonsuch.search.trace.hashes import ALGORITHMS
from nonsuch.support.system import processors
from tests.search.crossing import cross_assembly
from tests.search.test_backends import needs_compiler

pytestmark = [needs_compiler, pytest.mark.skipif(sys.maxsize < 2**32, reason="needs 64 bits")]

# Linux's arch/arm64/include/uapi/asm/hwcap.h. The last bit is in HWCAP2.
NEON, SHA2, SHA3, SVE, SVE2 = 0b11, 0b11 << 5, 1 << 17 | 1 << 21, 1 << 22, 1 << 1

INSTRUCTIONS = {"sve": r"\bz\d+\.", "sha3": r"\b(eor3|bcax|xar|rax1)\s+v\d"}


@pytest.fixture
def arm64_linux(monkeypatch: pytest.MonkeyPatch):
    """A function that makes this a machine with a model, and with the words of its kernel."""
    from llvmlite import binding

    def become(model: str, first: int, second: int = 0) -> None:
        jit.compiler_version()
        kernel = SimpleNamespace(getauxval=lambda kind: {16: first, 26: second}[kind])
        library = SimpleNamespace(CDLL=lambda _: kernel, c_ulong=ctypes.c_ulong)
        monkeypatch.setattr(processors, "ctypes", library)
        monkeypatch.setattr(processors, "sys", SimpleNamespace(platform="linux", maxsize=2**63))
        monkeypatch.setattr(processors, "architecture", lambda: "aarch64")
        monkeypatch.setattr(jit, "host_model", lambda: model)
        monkeypatch.setattr(jit, "host_features", jit.host_features.__wrapped__)
        # llvmlite 0.45 to 0.47 name what /proc/cpuinfo lists, and nothing as absent.
        listed = ["neon", "sha2", *["sve2"] * bool(second)]
        monkeypatch.setattr(binding, "get_host_cpu_features", lambda: dict.fromkeys(listed, True))

    monkeypatch.delenv(backends.FEATURES_VARIABLE, raising=False)
    return become


def extensions_used() -> set[str]:
    """Those in the code for MD5, which rotates and has XORs of three words."""
    md5 = ALGORITHMS["md5"]
    layout = backends._calibration_layout(False, md5)
    module = backends.available_backends(md5)[0].module(layout, "aarch64")
    assembly = cross_assembly(module, "aarch64-unknown-linux-gnu", backends.host_processor())
    return {name for name, sign in INSTRUCTIONS.items() if re.search(sign, assembly)}


@pytest.mark.parametrize("model", ["cortex-x2", "neoverse-v1", "neoverse-n2", "apple-m1"])
def test_a_model_brings_no_instruction_that_the_kernel_has_not_enabled(arm64_linux, model) -> None:
    arm64_linux(model, NEON | SHA2)
    assert extensions_used() == set()


def test_linux_on_an_apple_m4_names_sve2_and_has_no_sve(arm64_linux) -> None:
    arm64_linux("generic", NEON | SHA2 | SHA3, SVE2)
    assert "sve" not in extensions_used()


def test_what_the_kernel_has_enabled_is_used(arm64_linux) -> None:
    arm64_linux("neoverse-n2", NEON | SHA2 | SHA3 | SVE, SVE2)
    assert backends.host_processor().features == "+neon,+sha2,+sha3,+sve,+sve2"
    assert extensions_used()


def test_an_apple_processor_under_linux_has_sha_instructions_only_if_linux_says_so(arm64_linux):
    arm64_linux("apple-m1", NEON)
    assert backends.feature_groups() == ("neon",)
