"""The signatures and numbers in `cuda.py` are those of NVIDIA's cuda.h."""

import ctypes
import re
import subprocess

import pytest

from nonsuch.search.gpu import cuda

SCALARS = {"i": "int", "I": "unsigned int", "L": "unsigned long"}
"""By the letters of ctypes on Linux, which has one class for size_t and uint64_t."""


@pytest.fixture(scope="module")
def prototypes(compiler):
    """The types of the parameters of each symbol, after the header's macros have renamed it."""
    command = [*compiler, "-E", "-P", "-"]
    text = subprocess.check_output(command, input="#include <cuda.h>", text=True)
    found = re.findall(r"CUresult\s+(\w+)\(([^()]*)\);", text)
    return {name: re.findall(r"([^,]*?)\w+(?:,|$)", parameters) for name, parameters in found}


def agreement(ours, value):
    """A condition in C: `value` is passed as ctypes passes the type `ours`."""
    is_pointer = f"__builtin_classify_type({value}) == 5"
    if ours is ctypes.c_void_p:
        return is_pointer
    if ours is ctypes.c_char_p:
        return f"{is_pointer} && sizeof *({value}) == 1"
    if issubclass(ours, ctypes._Pointer):
        return agreement(ours._type_, f"*({value})")
    return f"!({is_pointer}) && sizeof({value}) == sizeof({SCALARS[ours._type_]})"


def holds(compiler, conditions):
    lines = [f'_Static_assert({condition}, "");' for condition in conditions]
    source = "\n".join(["#include <cuda.h>", *lines])
    command = [*compiler, "-fsyntax-only", "-x", "c", "-"]
    return subprocess.run(command, input=source, text=True).returncode == 0


def agrees(compiler, ours, theirs):
    values = [f"*({name} *)0" for name in theirs]
    return len(ours) == len(theirs) and holds(compiler, map(agreement, ours, values))


@pytest.mark.parametrize("name", cuda.SIGNATURES)
def test_a_function_has_the_symbol_and_the_parameters_of_the_header(compiler, prototypes, name):
    assert agrees(compiler, cuda.SIGNATURES[name], prototypes[name])


@pytest.mark.parametrize(
    "wrong",
    [
        (ctypes.POINTER(ctypes.c_uint), ctypes.c_size_t),
        (ctypes.POINTER(ctypes.c_uint64), ctypes.c_int),
        (ctypes.c_uint64, ctypes.c_size_t),
        (ctypes.POINTER(ctypes.c_uint64),),
    ],
)
def test_a_wrong_signature_or_an_old_symbol_is_found(compiler, prototypes, wrong):
    assert not agrees(compiler, wrong, prototypes["cuMemAlloc_v2"])
    assert "cuMemAlloc" not in prototypes


def test_the_numbers_are_those_of_the_header(compiler):
    numbers = {
        "CU_DEVICE_ATTRIBUTE_COMPUTE_CAPABILITY_MAJOR": cuda.ATTRIBUTE_COMPUTE_CAPABILITY_MAJOR,
        "CU_DEVICE_ATTRIBUTE_COMPUTE_MODE": cuda.ATTRIBUTE_COMPUTE_MODE,
        "CU_COMPUTEMODE_PROHIBITED": cuda.COMPUTEMODE_PROHIBITED,
        "CU_CTX_SCHED_BLOCKING_SYNC": cuda.CTX_SCHED_BLOCKING_SYNC,
        "(long)CU_STREAM_PER_THREAD": cuda.STREAM_PER_THREAD,
        "CUDA_ERROR_DEVICE_UNAVAILABLE": cuda.ERROR_DEVICE_UNAVAILABLE,
    }
    errors = "OUT_OF_MEMORY STUB_LIBRARY DEVICE_UNAVAILABLE NO_DEVICE JIT_COMPILER_NOT_FOUND"
    errors += " JIT_COMPILATION_DISABLED SYSTEM_NOT_READY SYSTEM_DRIVER_MISMATCH"
    errors += " COMPAT_NOT_SUPPORTED_ON_DEVICE UNKNOWN"
    advised = zip((f"CUDA_ERROR_{name}" for name in errors.split()), cuda.ADVICE, strict=True)
    assert holds(compiler, [f"{name} == {n}" for name, n in (*numbers.items(), *advised)])
