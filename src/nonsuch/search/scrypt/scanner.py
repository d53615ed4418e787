"""Searches with scrypt on generated code: how many tables a thread has, and its scanner.

The code computes several hashes at once, and each needs its own table. They take about as long as
one or two hashes by `hashlib`. So `hashlib` searches if few tables fit, if few nonces are left, or
if it would have to check most nonces anyway.
"""

from __future__ import annotations

import contextlib
import sys
from array import array
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from nonsuch.search.code_loader import CodeLoader
from nonsuch.search.cpu.backends import feature_groups
from nonsuch.search.halt import Halt
from nonsuch.search.hash_cost import scaled_nonces
from nonsuch.search.machine import spare_pages, thread_memory
from nonsuch.search.scanners import NO_LIMIT, HashlibScanner, Limit, Scanner, ScannerKind
from nonsuch.search.scrypt.code import BatchRun, ScryptCode, blocks_size, tables_size
from nonsuch.search.scrypt.romix import GROUPS_MAX, LANES_MAX
from nonsuch.search.segments import Segment, warn_of_slow_way
from nonsuch.search.trace.fields import offset_of
from nonsuch.search.trace.graph import WORD_SIZE
from nonsuch.support.system.memory_pages import Pages
from nonsuch.work.nonce import digits_of, encode_nonces
from nonsuch.work.puzzle import Puzzle, rank_table

WORTH_NONCES = 400_000
"""Plain nonces (`weight_of`) that `hashlib` hashes while the code is compiled: 0.4 s."""

HASHES_MIN = 4
"""With fewer tables, nonces, or nonces for each candidate, `hashlib` is as fast."""

THREAD_NONCES_MIN = 8
"""In a search with fewer nonces for each thread, the code would leave threads without work."""

SEARCH_NONCES_MIN = 1_000
"""The plain nonces of a search that is worth getting tables for: a millisecond of `hashlib`."""

NONCE_BYTES_MAX = 2**18
"""The message and the 128 r p bytes of ROMix that one nonce may have. A pool's texts fit."""

STEP_BYTES = 2**17
STEP_NONCES = 200_000
"""The limits of a step, in bytes and in plain nonces. It may always have one nonce per table."""

STEP_COPIES = 3
"""How often a step has its bytes in memory, at most."""

STEP_GROWTH = 4
"""How many hashed nonces make the next step longer by one. A proof wastes the rest of its step."""

scrypt_code: CodeLoader[None, ScryptCode] = CodeLoader(lambda _: ScryptCode(), WORTH_NONCES)
"""The code for all parameters."""


def tables_pay_off(puzzle: Puzzle, nonces: int, threads: int) -> bool:
    """Whether a search that is likely to have this many nonces gains from the code."""
    return nonces >= max(THREAD_NONCES_MIN * threads, scaled_nonces(puzzle, SEARCH_NONCES_MIN))


def tables_for(puzzle: Puzzle, threads: int = 1) -> int:
    """How many tables each of these threads may have; 0 if `hashlib` must search this puzzle."""
    is_scrypt = isinstance(puzzle.hash, str) and puzzle.function.family == "scrypt"
    if not is_scrypt or _bytes_per_nonce(puzzle) > NONCE_BYTES_MAX:
        return 0
    mixed = 2 * puzzle.function.parameters["n"] * blocks_size(puzzle.function)
    if len(puzzle.prefix) + len(puzzle.suffix) > mixed:
        return 0  # SHA-256 takes most of the time then, and that of `hashlib` is as fast.
    room = thread_memory(threads)
    # A second group that is not full would take the time of a full one.
    counts = GROUPS_MAX * LANES_MAX, *range(LANES_MAX, HASHES_MIN - 1, -1)
    return next((count for count in counts if memory_for(puzzle, count) <= room), 0)


def memory_for(puzzle: Puzzle, tables: int) -> int:
    """The bytes of a thread: its tables, a step's messages, and one hash by the library."""
    if not tables:
        return puzzle.function.memory
    step = STEP_COPIES * max(STEP_BYTES, tables * _bytes_per_nonce(puzzle))
    return tables_size(puzzle.function, tables) + step + puzzle.function.memory


def _bytes_per_nonce(puzzle: Puzzle) -> int:
    function = puzzle.function
    return len(puzzle.prefix) + len(puzzle.suffix) + blocks_size(function) + function.size


@dataclass(frozen=True)
class ScryptKind(ScannerKind):
    """The code for scrypt, with `tables` tables for each thread."""

    code: ScryptCode
    tables: int

    def scanner(self, puzzle: Puzzle, _segment: Segment, halt: Halt) -> Scanner:
        """See `ScannerKind`."""
        return ScryptScanner(puzzle, halt, self.code, self.tables)

    def memory(self, puzzle: Puzzle) -> int:
        """See `memory_for`."""
        return memory_for(puzzle, self.tables)

    def stripe_nonces(self, wanted: int) -> int:
        """An unused table takes the same time, so each table gets equally many."""
        return max(1, wanted // self.tables) * self.tables

    def code_name(self, _puzzle: Puzzle) -> str:
        """The vectors, and how many hashes they compute at once."""
        vectors = next((group for group in feature_groups() if group != "sha"), "vectors")
        return f"{vectors}-{min(self.tables, self.code.tables_max)}"


class ScryptScanner(HashlibScanner):
    """Generated code with up to `tables` tables, or `hashlib` for a step if that is faster.

    A step ends at its first candidate. To check one takes long, and it may end the search or lower
    the limit. Later nonces wait in `_found` with their leading words, up to `_found_stop`.

    The code writes positional nonces itself, for as many whole batches as have no candidate. Python
    writes those of the first step, those that fill no batch, and those of other encodings.
    """

    shows_long_steps = True

    def __init__(self, puzzle: Puzzle, halt: Halt, code: ScryptCode, tables: int) -> None:
        super().__init__(puzzle, halt)
        self._code = code
        self._held = memory_for(puzzle, tables)
        self._size = tables_size(puzzle.function, tables)
        self._tables = min(tables, code.tables_max)
        fitting = STEP_BYTES // _bytes_per_nonce(puzzle)
        self._step_max = min(scaled_nonces(puzzle, STEP_NONCES), fitting)
        self._pages: Pages | None = None
        self._digits = digits_of(puzzle.nonce)
        self._run: BatchRun | None = None
        self._found: deque[tuple[int, int]] = deque()
        self._found_stop = 0
        self._first_ceiling = 0

    def steps(self, start: int, stop: int, limit: Limit) -> Iterator[Sequence[int]]:
        """See `Scanner`. The limit must not rise meanwhile."""
        self._found.clear()
        self._found_stop = start
        return super().steps(start, stop, limit)

    def _scan_step(self, stop: int, ceiling: int) -> Sequence[int]:
        if self.position >= self._found_stop:
            if min(self._tables, stop - self.position) < HASHES_MIN or self._has_many_hits(ceiling):
                return super()._scan_step(stop, ceiling)
            try:
                self._find_candidates(stop, ceiling)
            except (OSError, MemoryError):
                size = f"{self._size / 2**20:,.0f} MiB"
                warn_of_slow_way(f"the system does not give {size} for each thread")
                self._tables, self._pages, self._run = 0, None, None
        while self._found:
            nonce, word = self._found.popleft()
            if word <= ceiling:
                self.position, self._digests = nonce + 1, self._puzzle.digests((nonce,))
                return (nonce,)
        self.position = max(self.position, self._found_stop)
        return ()

    def _has_many_hits(self, ceiling: int) -> bool:
        """Whether too many nonces would be checked. A limit that has fallen goes on falling."""
        self._first_ceiling = max(self._first_ceiling, ceiling)
        return ceiling == self._first_ceiling > NO_LIMIT // HASHES_MIN

    def _next_step_size(self) -> int:
        """The nonces of the next step: one group at first, and later some for each table."""
        if not self._hashed:
            return min(self._tables, self._code.lanes)
        wanted = min(self._step_max, self._hashed // STEP_GROWTH)
        return max(1, wanted // self._tables) * self._tables

    def _find_candidates(self, stop: int, ceiling: int) -> None:
        """Find the next candidates, unless the search is halted. Raises if it gets no memory."""
        start, digits = self.position, self._digits
        if digits is not None and self._hashed:
            if self._run is None or start not in self._run.nonces:
                self._run = BatchRun(self._puzzle, digits, digits.width_of(start), self._tables)
            if batches := (min(stop, self._run.nonces.stop) - start) // self._tables:
                self._scan_batches(self._run, batches, ceiling)
                return
            stop = min(stop, start + self._tables)
        self._run = None  # `memory_for` does not count it beside these messages.
        self._hash_nonces(range(start, min(stop, start + self._next_step_size())), ceiling)

    def _scan_batches(self, run: BatchRun, batches: int, ceiling: int) -> None:
        start, tables, job = self.position, self._tables, run.batches
        run.begin(start, batches, ceiling)
        self._reached = lambda: start + tables * job.done
        with self._borrow_pages() as pages:
            self._code.scan(run, pages, self._halt)
        self._found_stop = first = self.reached()
        if job.done < batches and not self._halt:
            self._queue_candidates(range(first, first + tables), run.keys, ceiling)

    def _hash_nonces(self, nonces: range, ceiling: int) -> None:
        puzzle, halt = self._puzzle, self._halt
        texts = encode_nonces(puzzle.nonce, nonces)
        messages = [puzzle.prefix + text + puzzle.suffix for text in texts]
        with self._borrow_pages() as pages:
            digests = self._code.digests(puzzle.function, messages, pages, self._tables, halt)
        if not halt:
            self._queue_candidates(nonces, digests, ceiling)

    @contextlib.contextmanager
    def _borrow_pages(self) -> Iterator[Pages]:
        with spare_pages.lent(self._size, self._held, self._pages) as pages:
            self._pages = pages  # They stay in memory for the next step.
            yield pages

    def _queue_candidates(self, nonces: range, digests: bytearray, ceiling: int) -> None:
        words = _leading_words(self._puzzle, digests, len(nonces))
        if min(words) <= ceiling:
            self._found.extend(zip(nonces, words, strict=True))
        self._found_stop = nonces.stop
        self._hashed += len(nonces)


def _leading_words(puzzle: Puzzle, digests: bytearray, count: int) -> Sequence[int]:
    """`word_of` for `count` digests at equal distances. One by one, it would cost 1 % or more."""
    first = 0 if puzzle.rank_order == "big" else puzzle.function.size - WORD_SIZE
    digests = digests.translate(rank_table(puzzle))
    words = array("I", digests[first:] + bytes(first))[:: len(digests) // count // WORD_SIZE]
    if puzzle.rank_order != sys.byteorder:
        words.byteswap()
    offset = offset_of(puzzle)
    return [word + offset & NO_LIMIT for word in words] if offset else words
