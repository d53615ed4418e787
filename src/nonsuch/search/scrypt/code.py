"""scrypt (RFC 7914, section 6) for many messages at once: PBKDF2, ROMix, and PBKDF2 again.

Beside one hash, to write out a whole message takes no time. So the code needs no layout, and one
module serves all puzzles with all parameters.
"""

from __future__ import annotations

import ctypes
from collections.abc import Collection, Sequence
from itertools import groupby

from nonsuch.errors import KernelUnavailable
from nonsuch.search.cpu.backends import ZEN_4, feature_groups, host_processor
from nonsuch.search.halt import Halt
from nonsuch.search.llvm import jit
from nonsuch.search.llvm.vector_ir import vector_attributes
from nonsuch.search.scrypt import romix
from nonsuch.search.scrypt.loop import Batches, scan_function
from nonsuch.search.scrypt.pbkdf2 import pbkdf2_functions
from nonsuch.search.trace.fields import offset_of, word_of
from nonsuch.search.trace.graph import WORD_SIZE
from nonsuch.support.system.memory_pages import Pages
from nonsuch.work.hashes import HashFunction, hash_function
from nonsuch.work.nonce import Decimal, Digits
from nonsuch.work.puzzle import DIGEST_SIZE, Puzzle

_PROBES = "scrypt:n=16", "scrypt:n=4,r=3,p=2,size=64,salt=5a"
_PROBED = [bytes(range(first, first + size)) for size in (55, 80) for first in range(10)]
_PROBED_NONCES = range(190, 214)


def style_for(groups: Collection[str], model: str) -> romix.Style:
    """For a processor with these groups of features, and this name in LLVM.

    NEON has enough registers to use two for each vector. Unlike Zen 5, Zen 4 computes a vector of
    512 bits in two halves, so pairs would only add their swaps.
    """
    return romix.Style(
        lanes=romix.LANES_MAX if {"avx512", "avx2", "neon"}.intersection(groups) else 4,
        can_rotate="avx512" in groups or "neon" in groups,
        has_pairs="avx512" in groups and model not in ZEN_4,
    )


def scrypt_module(style: romix.Style) -> str:
    """LLVM IR of `pbkdf2`, `romix` and `scan`."""
    lines = [
        *pbkdf2_functions(style.lanes),
        *romix.romix_functions(style),
        *scan_function(),
        f"attributes #0 = {{ nounwind {vector_attributes(style.lanes * style.lane_words)} }}",
    ]
    return "\n".join(lines) + "\n"


def blocks_size(function: HashFunction) -> int:
    """The bytes that PBKDF2 gives to ROMix for one message."""
    return 2 * romix.PART_SIZE * function.parameters["r"] * function.parameters["p"]


def tables_size(function: HashFunction, tables: int) -> int:
    """The bytes that ROMix needs with this many tables."""
    return romix.memory_size(function.parameters["n"], function.parameters["r"], tables)


class BatchRun:
    """The batches of `tables` messages whose nonces have `width` of these digits."""

    def __init__(self, puzzle: Puzzle, digits: Digits, width: int, tables: int) -> None:
        function, classes = puzzle.function, digits.classes[:width]
        self.nonces, self._digits, self._width = digits.nonces(width), digits, width
        message, salt = puzzle.prefix + bytes(width) + puzzle.suffix, function.salt
        key_digests = -(-function.size // DIGEST_SIZE)
        self.keys, self._text = bytearray(tables * key_digests * DIGEST_SIZE), bytearray(width)
        self.buffers = {
            "messages": (messages := bytearray(message) * tables),
            "salts": messages if salt is None else bytearray(salt * tables or 1),
            "blocks": bytearray(tables * blocks_size(function)),
            "keys": self.keys,
            "text": self._text,
            "successors": bytearray().join(bytes.maketrans(c, c[1:] + c[:1]) for c in classes),
            "zeros": bytearray(characters[0] for characters in classes),
        }
        self.batches = Batches(
            count=tables,
            message_size=len(message),
            salt_size=len(message if salt is None else salt),
            block_digests=blocks_size(function) // DIGEST_SIZE,
            key_digests=key_digests,
            width=width,
            lowest=len(puzzle.prefix) + (0 if digits.is_little else width - 1),
            direction=1 if digits.is_little else -1,
            word_start=0 if puzzle.rank_order == "big" else function.size - WORD_SIZE,
            is_big=puzzle.rank_order == "big",
            is_backwards=puzzle.backwards,
            is_highest=puzzle.highest,
            offset=offset_of(puzzle),
            **{name: function.parameters[name] for name in "nrp"},
            **{name: _address_of(buffer) for name, buffer in self.buffers.items()},
        )

    def begin(self, nonce: int, batches: int, limit: int) -> None:
        """Plan one or more batches from this nonce on. All of their nonces must be in `nonces`."""
        text = self._digits.written(nonce - self._digits.zero(self._width), self._width)
        self._text[:] = text if self._digits.is_little else text[::-1]
        self.batches.batches, self.batches.limit, self.batches.done = batches, limit, 0


class ScryptCode:
    """The functions of the module. Raises `KernelUnavailable` if this machine cannot run them."""

    def __init__(self) -> None:
        style = style_for(feature_groups(), jit.host_model())
        at, number = ctypes.c_void_p, ctypes.c_uint64
        prototypes = {
            "pbkdf2": ctypes.CFUNCTYPE(None, at, number, at, number, at, number, number),
            "romix": ctypes.CFUNCTYPE(None, at, number, number, number, at, number, at),
            "scan": ctypes.CFUNCTYPE(None, at),
        }
        functions = jit.compile_functions(scrypt_module(style), host_processor(), prototypes)
        self._pbkdf2, self._romix = functions["pbkdf2"], functions["romix"]
        self._scan = functions["scan"]
        self.lanes = style.lanes
        self.tables_max = romix.GROUPS_MAX * self.lanes
        self._self_test()

    def digests(
        self,
        function: HashFunction,
        messages: Sequence[bytes],
        memory: Pages,
        tables: int,
        halt: Halt,
    ) -> bytearray:
        """The digests of one or more messages in a row, each continued to a multiple of 32 bytes.

        They mean nothing if `halt` is set meanwhile. The interpreter lock is released.
        """
        assert 0 < tables <= self.tables_max
        assert memory.size >= tables_size(function, tables)
        n, r, p = (function.parameters[name] for name in "nrp")
        runs = [(size, [*run]) for size, run in groupby(messages, len)]
        passwords = [(b"".join(run), size, len(run)) for size, run in runs]
        salts = None if function.salt is None else function.salt * len(messages)
        blocks = self._run_pbkdf2(passwords, salts, blocks_size(function))
        count = p * len(messages)
        self._romix(_address_of(blocks), count, n, r, memory.address, tables, halt.address)
        return self._run_pbkdf2(passwords, bytes(blocks), function.size)

    def scan(self, run: BatchRun, memory: Pages, halt: Halt) -> None:
        """Hash the planned batches until one has a candidate, or until `halt` is set."""
        run.batches.memory, run.batches.halt = memory.address, halt.address
        self._scan(ctypes.addressof(run.batches))

    def _run_pbkdf2(
        self, runs: Sequence[tuple[bytes, int, int]], salts: bytes | None, size: int
    ) -> bytearray:
        """PBKDF2. Each run has passwords of one size, that size, and their number."""
        total, digests, first = sum(count for *_, count in runs), -(-size // DIGEST_SIZE), 0
        keys = bytearray(total * digests * DIGEST_SIZE)
        for passwords, password_size, count in runs:
            own, salt_size = passwords, password_size
            if salts is not None:
                salt_size = len(salts) // total
                own = salts[first * salt_size : (first + count) * salt_size]
            at = _address_of(keys) + first * digests * DIGEST_SIZE
            self._pbkdf2(passwords, password_size, own, salt_size, at, digests, count)
            first += count
        return keys

    def _self_test(self) -> None:
        """See that it hashes as `hashlib` does, before anything depends on it."""
        for function in map(hash_function, _PROBES):
            try:
                memory = Pages(tables_size(function, self.tables_max))
            except OSError as error:
                raise KernelUnavailable(f"the system gives no memory: {error}") from error
            digests = self.digests(function, _PROBED, memory, self.tables_max, Halt())
            is_right = digests == b"".join(map(function.digest, _PROBED))
            if not (is_right and self._passes_scan_test(Puzzle(hash=function.name), memory)):
                raise KernelUnavailable("the generated code does not hash as hashlib does")

    def _passes_scan_test(self, puzzle: Puzzle, memory: Pages) -> bool:
        """Whether a scan stops at the batch with the lowest hash."""
        digits, tables = Decimal().digits, 4
        words = [word_of(puzzle, digest) for digest in puzzle.digests(_PROBED_NONCES)]
        run = BatchRun(puzzle, digits, digits.width_of(_PROBED_NONCES.start), tables)
        run.begin(_PROBED_NONCES.start, len(words) // tables, min(words))
        self.scan(run, memory, Halt())
        return bool(run.batches.done == words.index(min(words)) // tables)


def _address_of(buffer: bytearray) -> int:
    return ctypes.addressof(ctypes.c_char.from_buffer(buffer))
