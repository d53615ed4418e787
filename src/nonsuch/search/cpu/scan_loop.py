"""The loops around the hashing, as LLVM IR, and the record through which Python drives them.

Every back end emits two pieces of straight-line code: what is done once a row, and what is done for
each batch of lanes. This file wraps them into one function:

    i32 scan(Job *job)

    for each row from job.row to job.row_stop:
        add the row's digits to the message
        <uniform code>
        for each batch of lanes from job.lane to lane_stop:
            <varying code>
            if some lane's word <= job.limit: note row and lane in the job, return 1
        note the next row in the job, where other threads can see it
        if *job.halt: return 0
    return 0

So a scan returns at the first batch that holds a candidate, and calling it again after moving
`job.lane` past that batch resumes it. The halt flag is read once a row, usually some 2,000
hashes, and at most 65,536: a few milliseconds. Nothing here knows whether a candidate is any
good: Python rehashes it.
"""

from __future__ import annotations

import ctypes
from collections.abc import Callable, Sequence
from typing import ClassVar

from nonsuch.search.llvm import jit
from nonsuch.search.llvm.llvm_text import Code
from nonsuch.search.trace.fields import ROW_WORDS, TABLE_WORDS
from nonsuch.search.trace.graph import WORD_SIZE
from nonsuch.search.trace.hashes.algorithm import BLOCK_WORDS, STATE_SIZE_MAX
from nonsuch.work.nonce import VERSION_COUNT

FUNCTION_NAME = "scan"

BLOCKS_MAX = 8
"""Blocks of SHA-256 in a job. Code with a loop for the tail needs three blocks of any function."""


class ScanJob(ctypes.Structure):
    """One thread's position in its search; generated code reads and writes it by these offsets."""

    _fields_: ClassVar = [
        ("state", ctypes.c_uint32 * (STATE_SIZE_MAX // WORD_SIZE * VERSION_COUNT)),
        # The length follows the blocks, and a row's last, absent words may lie past them.
        ("message", ctypes.c_uint32 * (BLOCK_WORDS * BLOCKS_MAX + ROW_WORDS)),
        ("row_base", ctypes.c_uint32 * ROW_WORDS),
        ("limit", ctypes.c_uint32),
        ("offset", ctypes.c_uint32),
        ("row_word", ctypes.c_uint64),
        ("row", ctypes.c_uint64),
        ("row_stop", ctypes.c_uint64),
        ("lane", ctypes.c_uint64),
        ("lane_stop", ctypes.c_uint64),
        ("rows", ctypes.c_void_p),
        ("low", ctypes.c_void_p * TABLE_WORDS),
        ("derived", ctypes.c_void_p),
        ("tail", ctypes.c_void_p),
        ("tail_blocks", ctypes.c_uint64),
        ("halt", ctypes.c_void_p),
        # For stems (`endings.py`). A hit is two words of 64 bits: an ending, and a bit per lane.
        ("endings", ctypes.c_uint64),
        ("hits", ctypes.c_void_p),
        ("hit_count", ctypes.c_uint64),
    ]

    def lay_out(self, states: Sequence[int], message: Sequence[int]) -> None:
        """Write the midstates and the message of a chunk. `row_word` must be set."""
        self.state[: len(states)] = states
        self.message[: len(message)] = message
        self.row_base[:] = self.message[self.row_word : self.row_word + ROW_WORDS]

    def add(self, word: int, difference: int) -> None:
        """Change one word of the message."""
        self.message[word] += difference
        if 0 <= word - self.row_word < ROW_WORDS:
            self.row_base[word - self.row_word] += difference


Scan = Callable[[object], int]
"""Takes `ctypes.byref(job)` and lets go of the interpreter; 1 at a candidate, else 0."""

_SCAN_PROTOTYPE = ctypes.CFUNCTYPE(ctypes.c_int32, ctypes.POINTER(ScanJob))


def load_scan(code: bytes, processor: jit.Processor) -> Scan:
    """The `scan` of an object. Each call loads it into other pages of memory."""
    return jit.load_functions(code, processor, {FUNCTION_NAME: _SCAN_PROTOTYPE})[FUNCTION_NAME]


def job_address(name: str, field: str, index: int = 0, size: int = 4) -> str:
    """An instruction that names the address of element `index` of a field of the job."""
    offset = getattr(ScanJob, field).offset + index * size
    return f"{name} = getelementptr i8, ptr %job, i64 {offset}"


def _load_field(name: str, field: str, kind: str = "i64", index: int = 0) -> list[str]:
    size = 4 if kind == "i32" else 8
    address = job_address(f"{name}.at", field, index, size)
    return [address, f"{name} = load {kind}, ptr {name}.at, align {size}"]


def _store_field(field: str, value: str, tag: str) -> list[str]:
    address = f"%{field}.{tag}.at"
    return [job_address(address, field), f"store i64 {value}, ptr {address}, align 8"]


def _add_row_digits() -> list[str]:
    """message[row_word + k] = row_base[k] + rows[row][k], for each k."""
    lines = [
        job_address("%message.at", "message"),
        f"%row.first = mul i64 %row, {ROW_WORDS}",
        "%row.at = getelementptr i32, ptr %rows, i64 %row.first",
    ]
    for k in range(ROW_WORDS):
        lines += [
            *_load_field(f"%base{k}", "row_base", "i32", k),
            f"%digits{k}.at = getelementptr i32, ptr %row.at, i64 {k}",
            f"%digits{k} = load i32, ptr %digits{k}.at, align 4",
            f"%sum{k} = add i32 %base{k}, %digits{k}",
            f"%index{k} = add i64 %row_word, {k}",
            f"%sum{k}.at = getelementptr i32, ptr %message.at, i64 %index{k}",
            f"store i32 %sum{k}, ptr %sum{k}.at, align 4",
        ]
    return lines


def loop_over_endings(code: Code, flags_of: Callable[[str], str]) -> str:
    """Note the lanes with a candidate for each ending. Returns whether the scan then returns.

    A row has up to two million nonces, so a batch also looks at the halt flag.
    """
    endings = code.load("i64", code.element("i8", "%job", ScanJob.endings.offset))
    hits, count = code.load("ptr", code.element("i8", "%job", ScanJob.hits.offset)), ["0"]
    with code.repeat(endings, "i64", count) as ending:
        flags = flags_of(ending)
        # Without a candidate, the next pass overwrites this hit.
        for column, value in enumerate((ending, flags)):
            code.store("i64", value, code.cell("i64", hits, 2, count[0], column))
        is_hit = code.set(f"icmp ne i64 {flags}, 0")
        count[0] = code.set(f"add i64 {count[0]}, {code.set(f'zext i1 {is_hit} to i64')}")
    code.store("i64", count[0], code.element("i8", "%job", ScanJob.hit_count.offset))
    has_hits = code.set(f"icmp ne i64 {count[0]}, 0")
    halt = code.set("load volatile i32, ptr %halt, align 4")
    return code.set(f"or i1 {has_hits}, {code.set(f'icmp ne i32 {halt}, 0')}")


def scan_module(
    *,
    uniform: Sequence[str],
    varying: Sequence[str],
    candidate: str,
    batch: int,
    lag: int = 0,
    entry: Sequence[str] = (),
    attributes: str = "",
    declarations: Sequence[str] = (),
) -> str:
    """The whole module.

    `uniform` may read `%job`; `varying` may also read the lane index `%lane`, the table addresses
    `%low0` to `%low2`, `%derived` and `%tail`, `%tail_blocks` and the 32-bit `%limit`, and sets the
    i1 named by `candidate`. Both may branch: they begin in the blocks `next_row` and `next_batch`.
    `batch` is how many lanes one pass of `varying` covers.

    With `lag`, a pass only begins its batch, and `candidate` is about the batch that was begun
    `lag` passes earlier. Each row then has `lag` more passes. `entry` runs once, before the loops.
    """
    lines = [
        *declarations,
        f"define i32 @{FUNCTION_NAME}(ptr %job) #0 {{",
        "entry:",
        *entry,
        *_load_field("%limit", "limit", "i32"),
        *_load_field("%row_word", "row_word"),
        *_load_field("%row.begin", "row"),
        *_load_field("%row_stop", "row_stop"),
        *_load_field("%lane.begin", "lane"),
        *_load_field("%lane_stop", "lane_stop"),
        *_load_field("%rows", "rows", "ptr"),
        *(line for k in range(TABLE_WORDS) for line in _load_field(f"%low{k}", "low", "ptr", k)),
        *_load_field("%derived", "derived", "ptr"),
        *_load_field("%tail", "tail", "ptr"),
        *_load_field("%tail_blocks", "tail_blocks"),
        *_load_field("%halt", "halt", "ptr"),
        f"%pass_stop = add i64 %lane_stop, {lag * batch}",
        "%any = icmp ult i64 %row.begin, %row_stop",
        "br i1 %any, label %next_row, label %none",
        "none:",
        "ret i32 0",
        "next_row:",
        "%row = phi i64 [ %row.begin, %entry ], [ %row.after, %row_done ]",
        "%lane.first = phi i64 [ %lane.begin, %entry ], [ 0, %row_done ]",
        *_add_row_digits(),
        *uniform,
        "br label %row_ready",
        "row_ready:",
        "%row_is_open = icmp ult i64 %lane.first, %lane_stop",
        "br i1 %row_is_open, label %next_batch, label %row_done",
        "next_batch:",
        "%lane = phi i64 [ %lane.first, %row_ready ], [ %lane.after, %batch_done ]",
        *varying,
        f"br i1 {candidate}, label %low, label %batch_done, !prof !0",
        "low:",
        f"%lane.hit = sub i64 %lane, {lag * batch}",
        "%was_begun = icmp sge i64 %lane.hit, %lane.first",
        "br i1 %was_begun, label %hit, label %batch_done",
        "batch_done:",
        f"%lane.after = add i64 %lane, {batch}",
        "%more_lanes = icmp ult i64 %lane.after, %pass_stop",
        "br i1 %more_lanes, label %next_batch, label %row_done, !prof !1",
        "row_done:",
        "%row.after = add i64 %row, 1",
        *_store_field("row", "%row.after", "over"),
        "%halted = load volatile i32, ptr %halt, align 4",
        "%running = icmp eq i32 %halted, 0",
        "%more_rows = icmp ult i64 %row.after, %row_stop",
        "%onward = and i1 %running, %more_rows",
        "br i1 %onward, label %next_row, label %over",
        "over:",
        *_store_field("lane", "0", "over"),
        "ret i32 0",
        "hit:",
        *_store_field("row", "%row", "hit"),
        *_store_field("lane", "%lane.hit", "hit"),
        "ret i32 1",
        "}",
        f"attributes #0 = {{ nounwind {attributes} }}",
        '!0 = !{!"branch_weights", i32 1, i32 100000}',
        '!1 = !{!"branch_weights", i32 100000, i32 1}',
    ]
    return "\n".join(lines) + "\n"
