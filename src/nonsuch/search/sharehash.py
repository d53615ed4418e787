"""The hash of a Bitcoin share, from its coinbase to its header, in one call of generated code.

With eleven Merkle branches, a share takes 26 hashes. A call of `hashlib` takes several times as
long as the hashing itself. This code does all of them with the processor's SHA-256 instructions;
`shaext.py` names their sources. Each hash needs the one before it, so nothing runs side by side.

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
from nonsuch.search import native
from nonsuch.search.backends import feature_groups, host_processor
from nonsuch.search.sha256 import INITIAL_STATE, ROUND_CONSTANTS, pad
from nonsuch.work.puzzle import BLOCK_SIZE, DIGEST_SIZE, sha256d

PADDINGS_KEPT_MAX = 512
"""Lengths of coinbases whose padding is remembered. A pool's have at most some 500 bytes."""

_WORDS = "<4 x i32>"
_GROUP = 4
_PREFIXES = {"x86_64": "llvm.x86.sha256", "aarch64": "llvm.aarch64.crypto.sha256"}

_HEADER_BYTES = 80
_ROOT_AT = 36
"""A header has its version and the hash of the previous block before the root."""

_BYTES, _COUNT = ctypes.c_char_p, ctypes.c_int64
_PROTOTYPE = ctypes.PYFUNCTYPE(None, _BYTES, _BYTES, _BYTES, _COUNT, _BYTES, _COUNT)
"""It keeps the interpreter lock: to get it back from another thread takes longer than a share."""

_padding = functools.lru_cache(PADDINGS_KEPT_MAX)(pad)


class ShareHasher:
    """Generated code, called in one thread at a time.

    Raises `KernelUnavailable` if this machine has no such code, or if it fails a first check.
    """

    def __init__(self) -> None:
        if "sha" not in feature_groups():
            raise KernelUnavailable("the SHA instructions are missing, or must not be used")
        module, prototypes = share_module(native.architecture()), {"hash_share": _PROTOTYPE}
        self._hash = native.compile_functions(module, host_processor(), prototypes)["hash_share"]
        self._header = ctypes.create_string_buffer(bytes(_HEADER_BYTES) + pad(_HEADER_BYTES))
        self._digest = ctypes.create_string_buffer(DIGEST_SIZE)
        self._check()

    def _check(self) -> None:
        coinbase = bytes(range(200))
        header, branch = coinbase[:_HEADER_BYTES], coinbase[-DIGEST_SIZE:]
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


def share_module(architecture: str) -> str:
    """LLVM IR of both functions, for "x86_64" or "aarch64"."""
    return _sha256_function(architecture) + _SHARE_FUNCTION


def _bytes(data: bytes) -> str:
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
  store {_bytes(pad(DIGEST_SIZE))}, ptr %once_padding, align 16
  store {_bytes(pad(2 * DIGEST_SIZE))}, ptr %pair_padding, align 16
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


class _Code:
    """Instructions on vectors of four words. Each method returns the name of its result."""

    def __init__(self, architecture: str) -> None:
        self._prefix = _PREFIXES[architecture]
        self.lines: list[str] = []
        self.declarations: dict[str, str] = {}

    def emit(self, instruction: str) -> str:
        name = f"%v{len(self.lines)}"
        self.lines.append(f"  {name} = {instruction}")
        return name

    def add(self, left: str, right: str) -> str:
        return self.emit(f"add {_WORDS} {left}, {right}")

    def shuffle(self, left: str, right: str, *lanes: int) -> str:
        mask = _words(lanes)
        return self.emit(f"shufflevector {_WORDS} {left}, {_WORDS} {right}, {_WORDS} {mask}")

    def call(self, function: str, *operands: str) -> str:
        kinds = ", ".join(_WORDS for _ in operands)
        self.declarations[function] = f"declare {_WORDS} @{function}({kinds})"
        arguments = ", ".join(f"{_WORDS} {each}" for each in operands)
        return self.emit(f"call {_WORDS} @{function}({arguments})")

    def sha(self, instruction: str, *operands: str) -> str:
        return self.call(self._prefix + instruction, *operands)

    def load(self, place: str, index: int) -> str:
        """Four big-endian words."""
        at = self.emit(f"getelementptr {_WORDS}, ptr {place}, i64 {index}")
        return self.call("llvm.bswap.v4i32", self.emit(f"load {_WORDS}, ptr {at}, align 1"))

    def store(self, words: str, place: str, index: int) -> None:
        """Likewise."""
        at = self.emit(f"getelementptr {_WORDS}, ptr {place}, i64 {index}")
        swapped = self.call("llvm.bswap.v4i32", words)
        self.lines.append(f"  store {_WORDS} {swapped}, ptr {at}, align 1")


def _words(words: Sequence[int]) -> str:
    return f"<{', '.join(f'i32 {word}' for word in words)}>"


def _sha256_function(architecture: str) -> str:
    """Each block stores the digest so far, so the loop needs nothing after it."""
    code = _Code(architecture)
    message = [code.load("%block", index) for index in range(_GROUP)]
    compress = _x86_rounds if architecture == "x86_64" else _arm64_rounds
    abcd, efgh = compress(code, "%abcd", "%efgh", message)
    abcd, efgh = code.add(abcd, "%abcd"), code.add(efgh, "%efgh")
    code.store(abcd, "%digest", 0)
    code.store(efgh, "%digest", 1)
    declarations, body = "\n".join(code.declarations.values()), "\n".join(code.lines)
    return f"""{declarations}
define internal void @sha256(ptr %digest, ptr %message, i64 %blocks) {{
entry:
  br label %compress
compress:
  %index = phi i64 [0, %entry], [%next, %compress]
  %abcd = phi {_WORDS} [{_words(INITIAL_STATE[:_GROUP])}, %entry], [{abcd}, %compress]
  %efgh = phi {_WORDS} [{_words(INITIAL_STATE[_GROUP:])}, %entry], [{efgh}, %compress]
  %block = getelementptr [{BLOCK_SIZE} x i8], ptr %message, i64 %index
{body}
  %next = add i64 %index, 1
  %is_last = icmp eq i64 %next, %blocks
  br i1 %is_last, label %done, label %compress
done:
  ret void
}}
"""


_CONSTANTS = [_words(ROUND_CONSTANTS[at : at + _GROUP]) for at in range(0, 64, _GROUP)]
"""For each group of four rounds."""


def _x86_rounds(code: _Code, abcd: str, efgh: str, message: list[str]) -> tuple[str, str]:
    """SHA-NI keeps a, b, e, f in one register and c, d, g, h in the other, highest word first."""
    abef, cdgh = code.shuffle(abcd, efgh, 5, 4, 1, 0), code.shuffle(abcd, efgh, 7, 6, 3, 2)
    for group, constants in enumerate(_CONSTANTS):
        if group == len(message):
            w0, w4, w8, w12 = message[-_GROUP:]
            partial = code.add(code.sha("msg1", w0, w4), code.shuffle(w8, w12, 1, 2, 3, 4))
            message.append(code.sha("msg2", partial, w12))
        sums = code.add(message[group], constants)
        for half in sums, code.shuffle(sums, sums, 2, 3, 2, 3):
            abef, cdgh = code.sha("rnds2", cdgh, abef, half), abef
    return code.shuffle(abef, cdgh, 3, 2, 7, 6), code.shuffle(abef, cdgh, 1, 0, 5, 4)


def _arm64_rounds(code: _Code, abcd: str, efgh: str, message: list[str]) -> tuple[str, str]:
    """SHA2 takes the words in their natural order."""
    for group, constants in enumerate(_CONSTANTS):
        if group == len(message):
            w0, w4, w8, w12 = message[-_GROUP:]
            message.append(code.sha("su1", code.sha("su0", w0, w4), w8, w12))
        sums = code.add(message[group], constants)
        abcd, efgh = code.sha("h", abcd, efgh, sums), code.sha("h2", efgh, abcd, sums)
    return abcd, efgh
