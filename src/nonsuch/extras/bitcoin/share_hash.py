"""The hash of a Bitcoin share, from its coinbase to its header, in one call of generated code.

With eleven Merkle branches, a share takes 26 hashes. A call of `hashlib` takes several times as
long as the hashing itself. This code does all of them, with the processor's SHA-256 instructions
(`cpu/shaext.py`) or else in ordinary registers (`llvm/vector_ir.py`). Each hash needs
the one before it, so nothing runs side by side.

    void sha256(u8 *digest, u8 *message, i64 blocks)

    void hash_share(u8 *digest, u8 *header, u8 *coinbase, i64 blocks, u8 *branches, i64 count)

    hash the coinbase, and then the result with each branch: that is the Merkle root
    write the root into the header, and hash the header

Messages, headers and coinbases come with their padding.

What it says is a hint: `hashlib` hashes a share again before the pool refuses it or sends a block.
"""

from __future__ import annotations

import ctypes
import functools
from collections.abc import Callable, Sequence

from nonsuch.errors import KernelUnavailable
from nonsuch.search.cpu.backends import feature_groups, host_processor
from nonsuch.search.cpu.shaext import VECTOR, block_code
from nonsuch.search.llvm import jit
from nonsuch.search.llvm.llvm_text import vector_of
from nonsuch.search.llvm.vector_ir import block_function, vector_declarations
from nonsuch.search.trace.hashes.algorithm import BLOCK_WORDS
from nonsuch.search.trace.hashes.sha256 import INITIAL_STATE, SHA256
from nonsuch.support.system import processors
from nonsuch.work.presets import BITCOIN_HEADER_SIZE
from nonsuch.work.puzzle import BLOCK_SIZE, DIGEST_SIZE, sha256d

PADDINGS_KEPT_MAX = 512
"""Lengths of coinbases whose padding is remembered. A pool's have at most some 500 bytes."""

_GROUP = 4

_ROOT_AT = 36
"""A header has its version and the hash of the previous block before the root."""

_BYTES, _COUNT = ctypes.c_char_p, ctypes.c_int64
_PROTOTYPE = ctypes.PYFUNCTYPE(None, _BYTES, _BYTES, _BYTES, _COUNT, _BYTES, _COUNT)
"""It keeps the interpreter lock: to get it back from another thread takes longer than a share."""

_padding = functools.lru_cache(PADDINGS_KEPT_MAX)(SHA256.pad)


class ShareHasher:
    """Generated code, called in one thread at a time.

    Raises `KernelUnavailable` if this machine has no such code, or if it fails a first check.
    """

    def __init__(self) -> None:
        module = share_module(processors.architecture(), has_sha="sha" in feature_groups())
        prototypes = {"hash_share": _PROTOTYPE}
        self._hash = jit.compile_functions(module, host_processor(), prototypes)["hash_share"]
        padded = bytes(BITCOIN_HEADER_SIZE) + SHA256.pad(BITCOIN_HEADER_SIZE)
        self._header = ctypes.create_string_buffer(padded)
        self._digest = ctypes.create_string_buffer(DIGEST_SIZE)
        self._self_test()

    def _self_test(self) -> None:
        coinbase = bytes(range(200))
        header, branch = coinbase[:BITCOIN_HEADER_SIZE], coinbase[-DIGEST_SIZE:]
        root = sha256d(sha256d(coinbase) + branch)
        whole = header[:_ROOT_AT] + root + header[_ROOT_AT + DIGEST_SIZE :]
        if self.digest(header, coinbase, [branch]) != sha256d(whole):
            raise KernelUnavailable("the generated code and hashlib disagree about a share")

    def digest(self, header: bytes, coinbase: bytes, branches: Sequence[bytes]) -> bytes:
        """The hash of a header of 80 bytes, with the root of this coinbase in place of its own."""
        self._header.raw = header
        padded, joined = coinbase + _padding(len(coinbase)), b"".join(branches)
        blocks, count = len(padded) // BLOCK_SIZE, len(joined) // DIGEST_SIZE
        self._hash(self._digest, self._header, padded, blocks, joined, count)
        return self._digest.raw


def generated_hash() -> Callable[[bytes, bytes, Sequence[bytes]], bytes] | None:
    """`ShareHasher.digest`; None if this machine has no such code.

    Raises `LocalError` for `NONSUCH_CPU_FEATURES` that make no sense.
    """
    try:
        return ShareHasher().digest
    except KernelUnavailable:
        return None


def share_module(architecture: str, *, has_sha: bool) -> str:
    """LLVM IR of both functions, for "x86_64" or "aarch64", with or without SHA instructions."""
    return (_sha256_ir_native(architecture) if has_sha else _sha256_ir_portable()) + _SHARE_FUNCTION


def _ir_byte_vector(data: bytes) -> str:
    return f"<{len(data)} x i8> <{', '.join(f'i8 {byte}' for byte in data)}>"


# Bitcoin hashes twice. `%once` holds a first hash, and `%pair` a second one and its branch.
_SHARE_FUNCTION = f"""
define void @hash_share(
  ptr %digest, ptr %header, ptr %coinbase, i64 %blocks, ptr %branches, i64 %count
) {{
entry:
  %once = alloca [64 x i8], align 16
  %pair = alloca [128 x i8], align 16
  %once_padding = getelementptr i8, ptr %once, i64 32
  %pair_branch = getelementptr i8, ptr %pair, i64 32
  %pair_padding = getelementptr i8, ptr %pair, i64 64
  store {_ir_byte_vector(SHA256.pad(DIGEST_SIZE))}, ptr %once_padding, align 16
  store {_ir_byte_vector(SHA256.pad(2 * DIGEST_SIZE))}, ptr %pair_padding, align 16
  call void @sha256(ptr %once, ptr %coinbase, i64 %blocks)
  br label %level
level:
  %index = phi i64 [0, %entry], [%next, %up]
  %is_top = icmp eq i64 %index, %count
  br i1 %is_top, label %top, label %up
up:
  call void @sha256(ptr %pair, ptr %once, i64 1)
  %at = getelementptr [32 x i8], ptr %branches, i64 %index
  %branch = load <32 x i8>, ptr %at, align 1
  store <32 x i8> %branch, ptr %pair_branch, align 16
  call void @sha256(ptr %once, ptr %pair, i64 2)
  %next = add i64 %index, 1
  br label %level
top:
  %root = getelementptr i8, ptr %header, i64 {_ROOT_AT}
  call void @sha256(ptr %root, ptr %once, i64 1)
  call void @sha256(ptr %once, ptr %header, i64 2)
  call void @sha256(ptr %digest, ptr %once, i64 1)
  ret void
}}
"""


def _sha256_ir_native(architecture: str) -> str:
    """Each block stores the digest so far, so the loop needs nothing after it."""
    words = [f"%words{index}" for index in range(_GROUP)]
    block = block_code(architecture, ("%abcd", "%efgh"), words)
    lines = []
    for index, name in enumerate(words):
        lines += [
            f"{name}.at = getelementptr {VECTOR}, ptr %block, i64 {index}",
            f"{name}.raw = load {VECTOR}, ptr {name}.at, align 1",
            f"{name} = call {VECTOR} @llvm.bswap.v4i32({VECTOR} {name}.raw)",
        ]
    lines += block.lines
    for index, name in enumerate(block.state):
        lines += [
            f"{name}.at = getelementptr {VECTOR}, ptr %digest, i64 {index}",
            f"{name}.raw = call {VECTOR} @llvm.bswap.v4i32({VECTOR} {name})",
            f"store {VECTOR} {name}.raw, ptr {name}.at, align 1",
        ]
    declarations, body = "\n".join(block.declarations), "\n  ".join(lines)
    abcd, efgh = block.state
    return f"""{declarations}
declare {VECTOR} @llvm.bswap.v4i32({VECTOR})
define internal void @sha256(ptr %digest, ptr %message, i64 %blocks) {{
entry:
  br label %compress
compress:
  %index = phi i64 [0, %entry], [%next, %compress]
  %abcd = phi {VECTOR} [{vector_of(INITIAL_STATE[:_GROUP])}, %entry], [{abcd}, %compress]
  %efgh = phi {VECTOR} [{vector_of(INITIAL_STATE[_GROUP:])}, %entry], [{efgh}, %compress]
  %block = getelementptr [{BLOCK_SIZE} x i8], ptr %message, i64 %index
  {body}
  %next = add i64 %index, 1
  %is_last = icmp eq i64 %next, %blocks
  br i1 %is_last, label %done, label %compress
done:
  ret void
}}
"""


def _sha256_ir_portable() -> str:
    """The same function without SHA instructions: the vector code's block, with one lane."""
    block = block_function("block", SHA256, 1, loops=False)
    called = "\n".join([*vector_declarations(1), *block])
    return f"""{called}
attributes #0 = {{ nounwind }}
declare i32 @llvm.bswap.i32(i32)
define internal void @sha256(ptr %digest, ptr %message, i64 %blocks) {{
entry:
  %state = alloca [8 x i32]
  %words = alloca [{BLOCK_WORDS} x i32]
  store <8 x i32> {vector_of(INITIAL_STATE)}, ptr %state, align 4
  br label %compress
compress:
  %index = phi i64 [0, %entry], [%next, %compress]
  %block = getelementptr [{BLOCK_SIZE} x i8], ptr %message, i64 %index
  {_byte_swap_copy_ir("%block", "%words", BLOCK_WORDS)}
  call void @block(ptr %state, ptr %words, i32 0, i32 0)
  %next = add i64 %index, 1
  %is_last = icmp eq i64 %next, %blocks
  br i1 %is_last, label %done, label %compress
done:
  {_byte_swap_copy_ir("%state", "%digest", len(INITIAL_STATE))}
  ret void
}}
"""


def _byte_swap_copy_ir(source: str, target: str, words: int) -> str:
    """Word by word: a vector could not be loaded until the stores of its words had ended."""
    lines = []
    for index in range(words):
        name = f"{target}{index}"
        lines += [
            f"{name}.from = getelementptr i32, ptr {source}, i64 {index}",
            f"{name}.to = getelementptr i32, ptr {target}, i64 {index}",
            f"{name}.raw = load i32, ptr {name}.from, align 1",
            f"{name} = call i32 @llvm.bswap.i32(i32 {name}.raw)",
            f"store i32 {name}, ptr {name}.to, align 1",
        ]
    return "\n  ".join(lines)
