"""Generated code for processors that are not here, against hashlib (see `emulators.py`).

Each generator has a few cases that `.ci/run` runs. The others are marked `full`.
"""

from __future__ import annotations

import functools
import itertools
import struct
from array import array
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from nonsuch import Alphabet, Hex, Puzzle, Raw, presets
from nonsuch.extras.bitcoin.share_hash import share_module
from nonsuch.search.code_loader import after_prefix
from nonsuch.search.cpu.backends import BACKENDS, Backend
from nonsuch.search.cpu.generic_kernel import general_module, wide_module
from nonsuch.search.cpu.message_plan import Plans, packed
from nonsuch.search.cpu.rehash_kernel import ExtremesCode
from nonsuch.search.cpu.scan_loop import FUNCTION_NAME, ScanJob
from nonsuch.search.llvm import jit
from nonsuch.search.scrypt.code import (
    BatchRun,
    blocks_size,
    scrypt_module,
    style_for,
    tables_size,
)
from nonsuch.search.trace.endings import stems_of
from nonsuch.search.trace.fields import Field, offset_of, word_of
from nonsuch.search.trace.hashes.sha256 import SHA256
from tests.extras.bitcoin.test_sharehash import hashed, shares
from tests.search.edges import NAMES, algorithm_named, edges, present
from tests.search.emulators import MACHINES, MEMORY, Arm64, IceLake, Machine, Ryzen, Skylake
from tests.search.test_algorithms import word_at
from tests.search.test_scrypt import EDGES, messages_of
from tests.search.test_versions import ROLLED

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
    (Puzzle(bytes(20), highest=True), 9, 10**8),
]


def is_low(puzzle: Puzzle, nonce: int) -> bool:
    return word_of(puzzle, puzzle.digest(nonce)) <= LIMIT


@dataclass
class Trial:
    """One kernel and the stretch of nonces it is given."""

    field: Field
    backend: Backend
    start: int
    count: int
    versions: tuple[Puzzle, ...]

    @property
    def chunk(self) -> int:
        return self.field.chunk_of(self.start)

    @property
    def nonces(self) -> range:
        return range(self.start, min(self.start + self.count, self.chunk + self.field.chunk))

    def expected(self) -> set[int]:
        return {nonce for nonce in self.nonces if self.is_candidate(nonce)}

    def is_candidate(self, nonce: int) -> bool:
        return any(is_low(version, nonce) for version in self.versions)

    def for_every_lane(self) -> Trial:
        """With enough nonces that each lane of each version has the only candidate of a batch.

        A kernel names whole batches, so another candidate would hide that it leaves a lane out.
        """
        size, row, seen = self.backend.batch, self.field.radix.row, set()
        lanes = [*itertools.product(self.versions, range(size))]
        for row_start in range(self.chunk, self.chunk + self.field.chunk, row):
            for first in range(row_start, row_start + row - size + 1, size):
                low = [(version, lane) for version, lane in lanes if is_low(version, first + lane)]
                seen.update(low if len(low) == 1 else ())
                if len(seen) == len(lanes):
                    return replace(self, start=self.chunk, count=first + size - self.chunk)
        raise AssertionError("the chunk is too short")

    def found(self, row: int, lane: int) -> set[int]:
        """The candidates of the batch at this row and lane."""
        begin = self.chunk + row * self.field.radix.row
        batch = range(begin + lane, begin + min(lane + self.backend.batch, self.field.radix.row))
        return {nonce for nonce in batch if nonce in self.nonces and self.is_candidate(nonce)}

    def place(self, machine: Machine, **more: int) -> int:
        """The address of its job."""
        field, job = self.field, ScanJob(limit=LIMIT, halt=MEMORY, **more)
        job.tail_blocks = self.backend.tail_blocks(field.layout)
        if job.tail_blocks:
            tail = field.chunk_tail(self.chunk, job.tail_blocks)
            assert tail.fill()
            job.tail = machine.put(bytes(tail.words))
        midstates = (after_prefix(field.algorithm, version.prefix) for version in self.versions)
        laid_out = [field.chunk_state(self.chunk, state, job.tail_blocks) for state in midstates]
        job.offset = offset_of(field.puzzle)
        job.row_word = field.row_word
        job.lay_out([word for state, _ in laid_out for word in state], laid_out[0][1])
        tables = field.kernel_tables(ternary=self.backend.is_ternary)
        job.rows, job.derived, *lanes = (machine.put(bytes(table)) for table in tables)
        job.low[: len(lanes)] = lanes
        job.row, lane = divmod(self.start - self.chunk, field.radix.row)
        job.lane = lane - lane % self.backend.batch
        job.lane_stop = min(field.radix.row, lane + self.count)
        job.row_stop = -(-(self.nonces.stop - self.chunk) // field.radix.row)
        return machine.put(bytes(job))


def backends_of(machine) -> list[Backend]:
    backends = BACKENDS[machine.architecture]
    return [backend for backend in backends if backend.groups.issubset(machine.groups)]


def trials_of(backends: list[Backend], cases: list[Case], count: int = NONCES) -> list[Trial]:
    return [
        Trial(field, backend, start, count, puzzle.versions)
        for puzzle, width, start in cases
        for field in [Field(puzzle.versions[0], width)]
        for backend in backends
        if backend.fits(field.layout) and (backend.shares_words or len(puzzle.versions) == 1)
    ]


def check_kernels(machine: Machine, trials: list[Trial]) -> None:
    """Each kernel comes to its end, and names every batch with a candidate."""
    assert trials
    for trial in trials:
        layout = replace(trial.field.layout, versions=len(trial.versions))
        scan = machine.link(trial.backend.module(layout, machine.architecture))[FUNCTION_NAME]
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


USUAL = {
    "text": (presets.plain(b"Your transaction data"), 9, 10**8),
    "header": (presets.bitcoin(bytes(range(80))), 4, 0),
    "md5": (Puzzle(bytes(21), hash="md5"), 9, 10**8),
    **{
        name: (Puzzle(bytes(21), hash=name), 9, 10**8)
        for name in present(["sha3_256", "blake2b", "ripemd160"])
    },
}


def test_the_machines_and_the_usual_puzzles_reach_every_back_end():
    reached = {architecture: set() for architecture in BACKENDS}
    for kind in MACHINES:
        trials = trials_of(backends_of(kind), [*USUAL.values()])
        reached[kind.architecture].update(trial.backend for trial in trials)
    for architecture, row in BACKENDS.items():
        lacking = {each for each in row if each.functions and not present(each.functions)}
        assert reached[architecture] == set(row) - lacking


@pytest.mark.parametrize("kind", MACHINES)
@pytest.mark.parametrize("name", USUAL)
def test_every_lane_of_every_back_end_finds_what_hashlib_finds(tmp_path, kind, name):
    trials = trials_of(backends_of(kind), [USUAL[name]])
    check_kernels(kind(tmp_path), [trial.for_every_lane() for trial in trials])


@pytest.mark.parametrize("kind", MACHINES)
def test_every_version_of_a_header_is_searched(tmp_path, kind):
    first, *_ = trials_of(backends_of(kind), [(ROLLED, 4, 0)])
    check_kernels(kind(tmp_path), [first.for_every_lane()])


@pytest.mark.parametrize("kind", [Skylake, Ryzen])
def test_stages_lose_no_nonce_at_the_ends_of_rows_and_ranges(tmp_path, kind):
    """Both ranges begin in the last batches of a row. The short one ends before the row does."""
    cases = [(puzzle, width, start + 1_950) for puzzle, width, start in USUAL.values()]
    cases.append((ROLLED, 4, 1_950))
    staged = [backend for backend in backends_of(kind) if backend.stages > 1]
    trials = trials_of(staged, cases, 2_200) + trials_of(staged, cases, 40)
    check_kernels(kind(tmp_path), trials)


@pytest.mark.parametrize("kind", [Arm64, Ryzen, pytest.param(Skylake, marks=pytest.mark.full)])
def test_a_batch_of_stems_notes_the_lanes_of_each_ending(tmp_path, kind):
    machine, field, expected = kind(tmp_path), Field(Puzzle(bytes(58)), 9), []
    stems, first = stems_of(field, 10**9), 10**5
    layout = replace(field.layout, stem_words=stems.layout.vary)
    while not stems.ending_table.fill():
        pass
    tail = machine.put(bytes(stems.ending_table.words))
    for backend in (b for b in backends_of(kind) if b.fits(layout)):
        hits, lanes = machine.put(bytes(16 * stems.endings)), range(backend.batch)
        trial = Trial(stems, backend, first, backend.batch, (stems.puzzle,))
        job = trial.place(machine, tail=tail, hits=hits, endings=stems.endings)
        machine.call(machine.link(backend.module(layout, machine.architecture))[FUNCTION_NAME], job)
        flags = [
            sum(is_low(field.puzzle, 1_000 * (first + lane) + ending) << lane for lane in lanes)
            for ending in range(1_000)
        ]
        noted = [struct.pack("<2Q", ending, bits) for ending, bits in enumerate(flags) if bits]
        expected += struct.pack("<Q", len(noted)), b"".join(noted)
        machine.show(job + ScanJob.hit_count.offset, 8)
        machine.show(hits, len(expected[-1]))
    assert expected
    assert machine.run() == expected


def with_sha(kind) -> list[Backend]:
    """Its assembly loop, and the usual one of the others with SHA instructions."""
    return [backend for backend in backends_of(kind) if backend.streams or backend.name == "sha-3"]


@pytest.mark.parametrize("kind", MACHINES)
def test_sha_instructions_are_exact_at_every_edge(tmp_path, kind):
    check_kernels(kind(tmp_path), trials_of(with_sha(kind), [*edges("sha256").values()]))


@pytest.mark.full
@pytest.mark.parametrize("kind", [IceLake, Ryzen])
def test_sha_instructions_find_what_hashlib_finds(tmp_path, kind):
    check_kernels(kind(tmp_path), trials_of(with_sha(kind), CASES))


@pytest.mark.full
@pytest.mark.parametrize("kind", [Arm64, Skylake])
@pytest.mark.parametrize("case", CASES)
def test_kernels_find_what_hashlib_finds(tmp_path: Path, kind, case: Case) -> None:
    """One case at a time: compiling all takes 50 s, too long for one test on a busy machine."""
    check_kernels(kind(tmp_path), trials_of(backends_of(kind), [case]))


@pytest.mark.full
@pytest.mark.parametrize("kind", [Arm64, Skylake])
@pytest.mark.parametrize("name", NAMES)
def test_a_kernel_is_exact_at_every_edge(tmp_path, kind, name):
    check_kernels(kind(tmp_path), trials_of(backends_of(kind), [*edges(name).values()], 480))


@pytest.mark.parametrize(
    ("kind", "way"),
    [(Arm64, "narrow"), (Arm64, "sha"), (Ryzen, "sha"), (Skylake, "narrow"), (Skylake, "wide")],
)
@pytest.mark.parametrize(
    "functions", [["sha256"], pytest.param(NAMES, marks=pytest.mark.full)], ids=["sha256", "all"]
)
def test_the_general_code_is_exact_at_every_edge(tmp_path, kind, way, functions):
    machine = kind(tmp_path)
    expected, put_once = [], functools.cache(machine.put)  # The emulator reads its disk slowly.
    for name in functions:
        algorithm = algorithm_named(name)
        sha = machine.architecture if way == "sha" else None
        if sha and algorithm.whole is not SHA256:
            continue
        names, form = machine.link(general_module(algorithm, sha)), algorithm.word_form
        module = machine.link(wide_module(algorithm)) if way == "wide" else names
        for puzzle, _, start in edges(name).values():
            prefix, nonces = puzzle.prefix, range(start - 30, start + 31)
            before = after_prefix(algorithm, prefix)
            state = machine.put(array(form, algorithm.initial).tobytes())
            machine.call(
                names["midstate"],
                state,
                machine.put(prefix),
                len(prefix) // algorithm.block_size,
                0,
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


@pytest.mark.parametrize(
    ("kind", "has_sha"), [(Arm64, True), (Arm64, False), (Ryzen, True), (Skylake, False)]
)
def test_every_share_of_bitcoin_gets_the_hash_that_hashlib_gives(tmp_path, kind, has_sha):
    machine = kind(tmp_path)
    if kind is Arm64 and not has_sha:
        machine.processor = jit.Processor("cortex-a72", "+neon,-sha2")
    function = machine.link(share_module(kind.architecture, has_sha=has_sha))["hash_share"]
    for header, coinbase, branches in shares():
        padded = coinbase + SHA256.pad(len(coinbase))
        digest, *messages = map(machine.put, (bytes(32), header + SHA256.pad(80), padded))
        tree = machine.put(b"".join(branches)), len(branches)
        machine.call(function, digest, *messages, len(padded) // 64, *tree)
        machine.show(digest, 32)
    assert machine.run() == [hashed(*share) for share in shares()]


@pytest.mark.parametrize(
    ("kind", "sha"), [(Arm64, None), (Arm64, "aarch64"), (IceLake, None), (Ryzen, "x86_64")]
)
def test_a_pool_finds_the_lowest_and_the_highest_of_some_shares(tmp_path, kind, sha):
    machine, code, expected = kind(tmp_path), ExtremesCode(), []
    names = machine.link(code._module_ir(sha))
    for puzzle, _, start in USUAL["text"], USUAL["header"]:
        nonces, prepared = range(start, start + 999, 31), code.prepared(puzzle, start)
        inputs = *prepared.arguments[:2], prepared.lowest.obj, array("Q", nonces)
        plan, table, ranks, numbers = (machine.put(bytes(data)) for data in inputs)
        index = machine.call(names[prepared.function], plan, table, ranks, numbers, len(nonces))
        real = [puzzle.prove(nonce).rank for nonce in nonces]
        for address, size in (index, 8), (ranks + 64, 32), (ranks + 96, 32):
            machine.show(address, size)
        expected += real.index(min(real)), min(real), max(real)
    assert [int.from_bytes(shown, "little") for shown in machine.run()] == expected
