"""scrypt (RFC 7914, section 6) for many messages at once: PBKDF2, ROMix, and PBKDF2 again.

Beside one hash, to write out a whole message takes no time. So the code needs no layout, and one
module serves all puzzles with all parameters.
"""

from __future__ import annotations

import ctypes
from collections.abc import Collection, Sequence
from itertools import groupby

from nonsuch.errors import KernelUnavailable
from nonsuch.search.backends import feature_groups, host_processor
from nonsuch.search.generators import native, romix
from nonsuch.search.generators.pbkdf2 import pbkdf2_functions
from nonsuch.search.generators.vectors import vector_attributes
from nonsuch.search.halt import Halt
from nonsuch.system.pages import Pages
from nonsuch.work.hashes import HashFunction, hash_function
from nonsuch.work.puzzle import DIGEST_SIZE

_PROBES = "scrypt:n=16", "scrypt:n=4,r=3,p=2,size=64,salt=5a"
_PROBED = [bytes(range(first, first + size)) for size in (55, 80) for first in range(10)]


def lanes_for(groups: Collection[str]) -> int:
    """How many hashes share a vector. NEON has enough registers to use two for each vector."""
    return romix.LANES_MAX if {"avx512", "avx2", "neon"}.intersection(groups) else 4


def scrypt_module(groups: Collection[str]) -> str:
    """LLVM IR of `pbkdf2` and `romix`, for a processor with these groups of features."""
    lanes = lanes_for(groups)
    lines = [
        *pbkdf2_functions(lanes),
        *romix.romix_functions(lanes, can_rotate="avx512" in groups or "neon" in groups),
        f"attributes #0 = {{ nounwind {vector_attributes(lanes)} }}",
    ]
    return "\n".join(lines) + "\n"


def blocks_size(function: HashFunction) -> int:
    """The bytes that PBKDF2 gives to ROMix for one message."""
    return 2 * romix.PART_SIZE * function.parameters["r"] * function.parameters["p"]


def tables_size(function: HashFunction, tables: int) -> int:
    """The bytes that ROMix needs with this many tables."""
    return romix.memory_size(function.parameters["n"], function.parameters["r"], tables)


class ScryptCode:
    """The functions of the module. Raises `KernelUnavailable` if this machine cannot run them."""

    def __init__(self) -> None:
        groups, at, number = feature_groups(), ctypes.c_void_p, ctypes.c_uint64
        prototypes = {
            "pbkdf2": ctypes.CFUNCTYPE(None, at, number, at, number, at, number, number),
            "romix": ctypes.CFUNCTYPE(None, at, number, number, number, at, number, at),
        }
        functions = native.compile_functions(scrypt_module(groups), host_processor(), prototypes)
        self._pbkdf2, self._romix = functions["pbkdf2"], functions["romix"]
        self.lanes = lanes_for(groups)
        self.tables_max = romix.GROUPS_MAX * self.lanes
        self._check()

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
        blocks = self._derived(passwords, salts, blocks_size(function))
        self._romix(_address(blocks), p * len(messages), n, r, memory.address, tables, halt.address)
        return self._derived(passwords, bytes(blocks), function.size)

    def _derived(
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
            at = _address(keys) + first * digests * DIGEST_SIZE
            self._pbkdf2(passwords, password_size, own, salt_size, at, digests, count)
            first += count
        return keys

    def _check(self) -> None:
        """See that it hashes as `hashlib` does, before anything depends on it."""
        for function in map(hash_function, _PROBES):
            try:
                memory = Pages(tables_size(function, self.tables_max))
            except OSError as error:
                raise KernelUnavailable(f"the system gives no memory: {error}") from error
            found = self.digests(function, _PROBED, memory, self.tables_max, Halt())
            if found != b"".join(map(function.digest, _PROBED)):
                raise KernelUnavailable("the generated code does not hash as hashlib does")


def _address(buffer: bytearray) -> int:
    return ctypes.addressof(ctypes.c_char.from_buffer(buffer))
