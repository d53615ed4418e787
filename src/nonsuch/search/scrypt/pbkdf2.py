"""PBKDF2 with HMAC-SHA-256 and one iteration, as scrypt uses it (RFC 8018, 5.2; RFC 2104).

Each lane of a vector has one password and its salt. Any lengths will do, if they are the same in
all lanes. A *hasher* is an array of vectors: the state of SHA-256, and the block that is being
filled. Its caller counts the bytes.
"""

from __future__ import annotations

from nonsuch.search.llvm.llvm_text import Value
from nonsuch.search.llvm.vector_ir import block_function, vector_declarations
from nonsuch.search.scrypt.romix import Lanes
from nonsuch.search.trace.graph import WORD_SIZE
from nonsuch.search.trace.hashes.algorithm import BLOCK_WORDS
from nonsuch.search.trace.hashes.sha256 import SHA256
from nonsuch.work.puzzle import BLOCK_SIZE, DIGEST_SIZE

_STATE_WORDS = DIGEST_SIZE // WORD_SIZE
_HASHER_WORDS = _STATE_WORDS + BLOCK_WORDS

_LENGTH_SIZE = 8
_INNER_PAD, _OUTER_PAD = 0x36363636, 0x5C5C5C5C


def pbkdf2_functions(lanes: int) -> list[str]:
    """LLVM IR of `pbkdf2`, and of all that it calls.

    It reads `count` passwords and as many salts. For each, it writes a key of `digests` digests.
    """
    code = _Pbkdf2(lanes)
    with code.repeat("%count", step=lanes) as first:
        code.derive(first)
    return [
        *vector_declarations(lanes),
        "declare i32 @llvm.bswap.i32(i32)",
        *block_function("compress", SHA256, lanes),
        *_hash_block_ir(lanes),
        *_sha_update_ir(lanes),
        *_sha_finish_ir(lanes),
        *code.function(
            "void @pbkdf2(ptr %passwords, i64 %password_size, ptr %salts, i64 %salt_size,"
            " ptr %keys, i64 %digests, i64 %count)"
        ),
    ]


class _HasherCode(Lanes):
    """A function that works with hashers."""

    def block(self, hasher: str) -> str:
        """The address of its block."""
        return self.element(self.vector, hasher, _STATE_WORDS)

    def clear(self, block: str) -> None:
        """Fill a block with zeros."""
        for word in range(BLOCK_WORDS):
            self.write_at(block, word, "zeroinitializer")

    def copy(self, target: str, source: str, count: int) -> None:
        """Copy `count` vectors."""
        with self.repeat(count) as word:
            self.write_at(target, word, self.read(source, word))

    def set_byte(self, block: str, offset: str, source: str, stride: Value, used: Value) -> None:
        """Set one byte of a block in `used` lanes. Their sources are `stride` bytes apart."""
        word = self.element(self.vector, block, self.number("udiv", offset, WORD_SIZE))
        byte = self.number("xor", self.number("urem", offset, WORD_SIZE), WORD_SIZE - 1)
        first = self.at(word, byte)
        with self.repeat(used) as lane:
            value = self.load("i8", self.at(source, lane, stride), 1)
            self.store("i8", value, self.at(first, lane, WORD_SIZE), 1)

    def flush(self, hasher: str) -> None:
        """Hash the block, and begin an empty one."""
        self.lines.append(f"call void @flush(ptr {hasher})")

    def update(self, hasher: str, hashed: Value, source: str, *sizes: Value) -> None:
        """Add bytes behind `hashed` others. `sizes` are their number, and those of `set_byte`."""
        numbers = ", ".join(f"i64 {size}" for size in sizes)
        self.lines.append(f"call void @update(ptr {hasher}, i64 {hashed}, ptr {source}, {numbers})")

    def finish(self, hasher: str, hashed: Value) -> None:
        """Pad a message of `hashed` bytes, fewer than 2**29. The state is then its digest."""
        self.lines.append(f"call void @finish(ptr {hasher}, i64 {hashed})")


def _hash_block_ir(lanes: int) -> list[str]:
    code = _HasherCode(lanes)
    block = code.block("%hasher")
    code.lines.append(f"call void @compress(ptr %hasher, ptr {block}, i32 0, i32 0)")
    code.clear(block)
    return code.function("internal void @flush(ptr %hasher)")


def _sha_update_ir(lanes: int) -> list[str]:
    code = _HasherCode(lanes)
    with code.loop("%size") as index:
        offset = code.number("urem", code.number("add", "%hashed", index), BLOCK_SIZE)
        code.set_byte(code.block("%hasher"), offset, code.at("%source", index), "%stride", "%used")
        with code.when(code.number("icmp eq", offset, BLOCK_SIZE - 1)):
            code.flush("%hasher")
    arguments = "ptr %hasher, i64 %hashed, ptr %source, i64 %size, i64 %stride, i64 %used"
    return code.function(f"internal void @update({arguments})")


def _sha_finish_ir(lanes: int) -> list[str]:
    """FIPS 180-4, section 5.1.1."""
    code = _HasherCode(lanes)
    one_bit, block = code.local("i8"), code.block("%hasher")
    code.store("i8", -0x80, one_bit)
    code.set_byte(block, offset := code.number("urem", "%hashed", BLOCK_SIZE), one_bit, 0, lanes)
    with code.when(code.number("icmp uge", offset, BLOCK_SIZE - _LENGTH_SIZE)):
        code.flush("%hasher")
    code.write_at(block, BLOCK_WORDS - 1, code.in_all_lanes(code.number("mul", "%hashed", 8)))
    code.flush("%hasher")
    return code.function("internal void @finish(ptr %hasher, i64 %hashed)")


class _Pbkdf2(_HasherCode):
    """`_inner` has hashed the key and the salt, and `_outer` the key. `_copy` continues them."""

    def __init__(self, lanes: int) -> None:
        super().__init__(lanes)
        self._inner, self._outer, self._copy = (
            self.local(self.vector, _HASHER_WORDS) for _ in range(3)
        )
        self._counter = self.local("i32")

    def derive(self, first: str) -> None:
        """The keys from this one on, one in each lane."""
        used = self.least(self.number("sub", "%count", first), self.lanes)
        key = self._hmac_key(self.at("%passwords", first, "%password_size"), used)
        for hasher, pad in (self._inner, _INNER_PAD), (self._outer, _OUTER_PAD):
            self._reset_state(hasher)
            with self.repeat(BLOCK_WORDS) as word:
                self.write_at(
                    self.block(hasher), word, self.words("xor", self.read(key, word), pad)
                )
            self.flush(hasher)
        size = "%salt_size"
        self._absorb_text(self._inner, self.at("%salts", first, size), size, used)
        with self.repeat("%digests") as index:
            self._emit_hmac(self.number("add", index, 1))
            with self.repeat(used) as lane:
                before = self.number("mul", self.number("add", first, lane), "%digests")
                target = self.at("%keys", self.number("add", before, index), DIGEST_SIZE)
                self._save_digest(lane, target)

    def _hmac_key(self, passwords: str, used: str) -> str:
        """The address of a block with the password, or with its digest if it is longer."""
        hasher, key, size = self._copy, self.block(self._copy), "%password_size"
        self.clear(key)
        with self.when(self.number("icmp ule", size, BLOCK_SIZE)), self.loop(size) as offset:
            self.set_byte(key, offset, self.at(passwords, offset), size, used)
        with self.when(self.number("icmp ugt", size, BLOCK_SIZE)):
            self._reset_state(hasher)
            self._absorb_text(hasher, passwords, size, used)
            self.finish(hasher, size)
            self.copy(key, hasher, _STATE_WORDS)
        return key

    def _absorb_text(self, hasher: str, texts: str, size: str, used: str) -> None:
        """`update` of an empty block. Whole blocks are read word by word, which is faster."""
        whole, block = self.number("and", size, -BLOCK_SIZE), self.block(hasher)
        with self.loop(whole, BLOCK_SIZE) as start:
            with self.repeat(used) as lane:
                source = self.at(self.at(texts, lane, size), start)
                for word in range(BLOCK_WORDS):
                    value = self.load("i32", self.at(source, word, WORD_SIZE), 1)
                    self._store_swapped(value, self.cell("i32", block, self.lanes, word, lane))
            self.flush(hasher)
        self.update(hasher, 0, self.at(texts, whole), self.number("sub", size, whole), size, used)

    def _emit_hmac(self, counter: str) -> None:
        """Leave the HMAC of the salt and this number in `_copy`."""
        hasher, hashed = self._copy, self.number("add", "%salt_size", BLOCK_SIZE)
        self._store_swapped(self.set(f"trunc i64 {counter} to i32"), self._counter)
        self.copy(hasher, self._inner, _HASHER_WORDS)
        self.update(hasher, hashed, self._counter, WORD_SIZE, 0, self.lanes)
        self.finish(hasher, self.number("add", hashed, WORD_SIZE))
        self.copy(self.block(hasher), hasher, _STATE_WORDS)
        self.copy(hasher, self._outer, _STATE_WORDS)
        self.finish(hasher, BLOCK_SIZE + DIGEST_SIZE)

    def _reset_state(self, hasher: str) -> None:
        for word, value in enumerate(SHA256.initial):
            self.write_at(hasher, word, self.constant(value))

    def _save_digest(self, lane: str, target: str) -> None:
        for word in range(_STATE_WORDS):
            at = self.cell("i32", self._copy, self.lanes, word, lane)
            self._store_swapped(self.load("i32", at, 4), self.at(target, word, WORD_SIZE))

    def _store_swapped(self, word: str, at: str) -> None:
        self.store("i32", self.set(f"call i32 @llvm.bswap.i32(i32 {word})"), at, 1)
