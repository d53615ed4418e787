"""Generated code for processors that are not here, against hashlib (see `emulators.py`)."""

from __future__ import annotations

import functools
import struct
from array import array
from dataclasses import dataclass
from pathlib import Path

import pytest

from nonsuch import Alphabet, Hex, Puzzle, Raw, presets
from nonsuch.search.backends import BACKENDS, Backend
from nonsuch.search.code_loader import after_prefix
from nonsuch.search.generators.generic_kernel import general_module, wide_module
from nonsuch.search.generators.layout import Field, offset_of, word_of
from nonsuch.search.generators.message_plan import Plans, packed
from nonsuch.search.generators.scan_loop import FUNCTION_NAME, ScanJob
from nonsuch.search.generators.scrypt import (
    BatchRun,
    blocks_size,
    scrypt_module,
    style_for,
    tables_size,
)
from tests.search.edges import NAMES, algorithm_named, edges, present
from tests.search.emulators import MACHINES, MEMORY, Arm64, Avx512, Machine
from tests.search.test_algorithms import word_at
from tests.search.test_scrypt import EDGES, messages_of

LIMIT = 2**26
NONCES = 4_000

Case = tuple[Puzzle, int, int]
"""A puzzle, the width of its nonces, and the first of them."""

CASES = [
    *((presets.plain(bytes(range(n))), 9, 999_995_000) for n in (0, 20, 45, 46, 52, 55, 60)),
    (presets.plain(bytes(20)), 6, 990_000),
    (presets.plain(bytes(31)), 13, 10**12 + 7_777),
    (Puzzle(bytes(21), suffix=b" and a suffix so long that it needs one more block"), 9, 10**8),
    (presets.gossip(b"genesis"), 8, 2**40 + 5),
    (Puzzle(bytes(32), Raw(8, "little")), 8, 2**41 - 9_000),
    (presets.bitcoin(bytes(range(80))), 4, 2**32 - 5_000),
    (presets.coordinator(bytes(range(104))), 4, 2**24 - 5_000),
    (Puzzle(bytes(61), Raw(4, "big"), hash="sha256d"), 4, 2**20),
    (Puzzle(bytes(21), Hex(8), bytes(range(250))), 8, 0x9F_F800),
    (Puzzle(bytes(20), origin=3**161), 9, 10**8),
    (Puzzle(bytes(76), Raw(4, "little"), b"", "sha256d", "little", origin=3**161), 4, 2**20),
    *(
        (Puzzle(bytes(57), hash=name), 9, 10**8)
        for name in present(["sha1", "md5", "blake2s", "ripemd160"])
    ),
    (Puzzle(bytes(3), Alphabet("ba", 20, 24)).ends("abc")[0], 21, 2**20 + 77),
    (Puzzle(bytes(20), order="little").ends("beef")[0], 9, 10**8),
    (Puzzle(bytes(21), Alphabet("nosuch!", 8), hash="sha1").ends("1")[0], 8, 7**7),
]


@dataclass
class Trial:
    """One kernel and the stretch of nonces it is given."""

    field: Field
    backend: Backend
    start: int
    count: int

    @property
    def chunk(self) -> int:
        return self.field.chunk_of(self.start)

    @property
    def nonces(self) -> range:
        return range(self.start, min(self.start + self.count, self.chunk + self.field.chunk))

    def expected(self) -> set[int]:
        return {nonce for nonce in self.nonces if self.is_candidate(nonce)}

    def is_candidate(self, nonce: int) -> bool:
        puzzle = self.field.puzzle
        return word_of(puzzle, puzzle.digest(nonce)) <= LIMIT

    def found(self, row: int, lane: int) -> set[int]:
        """The candidates of the batch at this row and lane."""
        begin = self.chunk + row * self.field.radix.row
        batch = range(begin + lane, begin + min(lane + self.backend.batch, self.field.radix.row))
        return {nonce for nonce in batch if nonce in self.nonces and self.is_candidate(nonce)}

    def place(self, machine: Machine) -> int:
        """The address of its job."""
        field, job = self.field, ScanJob(limit=LIMIT, halt=MEMORY)
        job.tail_blocks = self.backend.tail_blocks(field.layout)
        if job.tail_blocks:
            tail = field.chunk_tail(self.chunk, job.tail_blocks)
            assert tail.fill()
            job.tail = machine.put(bytes(tail.words))
        before = after_prefix(field.algorithm, field.puzzle.prefix)
        state, message = field.chunk_state(self.chunk, before, job.tail_blocks)
        job.offset = offset_of(field.puzzle)
        job.row_word = field.row_word
        job.lay_out(state, message)
        tables = field.kernel_tables(ternary=self.backend.is_ternary)
        job.rows, job.derived, *lanes = (machine.put(bytes(table)) for table in tables)
        job.low[: len(lanes)] = lanes
        job.row, lane = divmod(self.start - self.chunk, field.radix.row)
        job.lane = lane - lane % self.backend.batch
        job.lane_stop = min(field.radix.row, lane + self.count)
        job.row_stop = -(-(self.nonces.stop - self.chunk) // field.radix.row)
        return machine.put(bytes(job))


def check_kernels(machine: Machine, cases: list[Case], count: int = NONCES) -> None:
    """Each kernel comes to its end, and names every batch with a candidate."""
    trials = [
        Trial(Field(puzzle, width), backend, start, count)
        for puzzle, width, start in cases
        for backend in BACKENDS[machine.architecture]
        if backend.groups.issubset(machine.groups) and backend.fits(Field(puzzle, width).layout)
    ]
    for trial in trials:
        scan = machine.link(trial.backend.module(trial.field.layout, machine.architecture))[
            FUNCTION_NAME
        ]
        job = trial.place(machine)
        row, lane = job + ScanJob.row.offset, job + ScanJob.lane.offset
        machine.statements += [
            f"for (; (int){scan}({job}); *(long *){lane} += {trial.backend.batch})",
            f"show({row}, 8), show({lane}, 8);",
        ]
        machine.show(0, 0)
    shown = iter(machine.run())
    for trial in trials:
        places = struct.iter_unpack("<2Q", b"".join(iter(shown.__next__, b"")))
        found = {nonce for place in places for nonce in trial.found(*place)}
        assert found == trial.expected(), (trial.backend.name, trial.field.layout)


@Arm64.needed
@pytest.mark.parametrize("case", CASES)
def test_arm64_kernels_find_what_hashlib_finds(tmp_path: Path, case: Case) -> None:
    """One case at a time: compiling all takes 50 s, too long for one test on a busy machine."""
    check_kernels(Arm64(tmp_path), [case])


@Avx512.needed
@pytest.mark.parametrize("case", CASES)
def test_avx512_kernels_find_what_hashlib_finds(tmp_path: Path, case: Case) -> None:
    check_kernels(Avx512(tmp_path), [case])


@pytest.mark.parametrize("kind", MACHINES)
@pytest.mark.parametrize("name", NAMES)
def test_a_kernel_is_exact_at_every_edge(tmp_path, kind, name):
    check_kernels(kind(tmp_path), [*edges(name).values()], 480)


@pytest.mark.parametrize("kind", MACHINES)
def test_the_general_code_is_exact_at_every_edge(tmp_path, kind):
    check_general_code(kind(tmp_path), is_wide=False)


@Avx512.needed
def test_the_general_code_with_long_vectors_is_exact_at_every_edge(tmp_path):
    check_general_code(Avx512(tmp_path), is_wide=True)


def check_general_code(machine, *, is_wide):
    expected, put_once = [], functools.cache(machine.put)  # The emulator reads its disk slowly.
    for name in NAMES:
        algorithm = algorithm_named(name)
        names, form = machine.link(general_module(algorithm)), algorithm.word_form
        module = machine.link(wide_module(algorithm)) if is_wide else names
        for puzzle, _, start in edges(name).values():
            prefix, nonces = puzzle.prefix, range(start - 30, start + 31)
            before = after_prefix(algorithm, prefix)
            state = machine.put(array(form, algorithm.initial).tobytes())
            machine.call(
                names["midstate"], state, machine.put(prefix), len(prefix) // algorithm.block_size
            )
            plans = Plans(algorithm, puzzle, packed(algorithm, before))
            plan = machine.put(plans.at(start)[0]), put_once(plans.table)
            found, size = machine.put(bytes(8 * len(nonces))), len(nonces)
            count = machine.call(
                module["candidates"], *plan, nonces.start, size, 2**30, found, size
            )
            low = [nonce for nonce in nonces if word_at(puzzle, nonce) <= 2**30]
            wanted = {
                state: array(form, before),
                count: array("Q", [len(low)]),
                found: array("Q", low),
            }
            for address, words in wanted.items():
                expected.append(words.tobytes())
                machine.show(address, len(expected[-1]))
    assert machine.run() == expected


@pytest.mark.parametrize("kind", MACHINES)
def test_scrypt_is_that_of_hashlib_at_every_edge(tmp_path, kind):
    machine, expected = kind(tmp_path), []
    names = machine.link(scrypt_module(style_for(machine.groups, machine.processor.model)))
    memory = machine.put(bytes(max(tables_size(each[0], each[-1]) for each in EDGES)))
    for function, size, count, tables in EDGES:
        messages, salt = messages_of(size, count), function.salt
        passwords = machine.put(b"".join(messages)), size
        salts = passwords if salt is None else (machine.put(salt * count), len(salt))
        mixed, digests = blocks_size(function), -(-function.size // 32)
        blocks, keys = (machine.put(bytes(count * each)) for each in (mixed, 32 * digests))
        n, r, p = (function.parameters[name] for name in "nrp")
        machine.call(names["pbkdf2"], *passwords, *salts, blocks, mixed // 32, count)
        machine.call(names["romix"], blocks, p * count, n, r, memory, tables, MEMORY)
        machine.call(names["pbkdf2"], *passwords, blocks, mixed, keys, digests, count)
        for place in range(count):
            machine.show(keys + 32 * digests * place, function.size)
        expected += map(function.digest, messages)
    assert machine.run() == expected


@pytest.mark.parametrize("kind", MACHINES)
def test_a_scan_with_scrypt_stops_at_the_batch_of_the_lowest_hash(tmp_path, kind):
    machine, nonces, tables = kind(tmp_path), range(1_790, 1_950), 16
    puzzle = Puzzle(b"a", suffix=b"z", hash="scrypt:n=4").ends("1")[0]
    words = [word_of(puzzle, digest) for digest in puzzle.digests(nonces)]
    run = BatchRun(puzzle, puzzle.nonce.digits, 4, tables)
    run.begin(nonces.start, len(nonces) // tables, min(words))
    for name, buffer in run.buffers.items():
        setattr(run.batches, name, machine.put(buffer))
    job = run.batches
    job.salts, job.halt = job.messages, MEMORY
    job.memory = machine.put(bytes(tables_size(puzzle.function, tables)))
    names = machine.link(scrypt_module(style_for(machine.groups, machine.processor.model)))
    machine.call(names["scan"], at := machine.put(bytes(job)))
    machine.show(at + type(job).done.offset, 8)
    done = words.index(min(words)) // tables
    assert done > 0
    assert machine.run() == [struct.pack("<Q", done)]
