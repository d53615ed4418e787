"""How a browser searches: a range of nonces as portions, and the code that hashes them.

The page's worker (`web/page/mine/worker.js`) gets portions as JSON. Each names the code that it
needs, which the worker gets by that name and keeps: WebAssembly, JavaScript, or a shader for the
device's GPU. The code is generated for a layout (`trace/fields.py`), as for the host's own
searches, so that few names serve all puzzles. Everything that depends on the message is in the
portion.
"""

from __future__ import annotations

import functools
from collections.abc import Iterator

import msgspec

from nonsuch.errors import KernelUnavailable, LocalError
from nonsuch.search.browser.javascript import javascript_source
from nonsuch.search.browser.simd128 import simd128_module
from nonsuch.search.code_loader import after_prefix
from nonsuch.search.gpu.wgsl import wgsl_source
from nonsuch.search.trace.fields import BINARY, DECIMAL, Field, offset_of, width_at
from nonsuch.search.trace.hashes import PORTABLE
from nonsuch.search.trace.hashes.algorithm import BLOCK_WORDS
from nonsuch.search.trace.hashes.sha256 import SHA256
from nonsuch.search.trace.layouts import Layout
from nonsuch.work.nonce import Hex
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.questions import check_range

NONCES_MAX = 500_000_000
"""Nonces of one plan, which then has some 50 portions, in 20 KB of JSON. A fast browser needs a
few seconds for them, with all its threads."""

BLOCKS_MAX = 3
"""Blocks that a browser hashes for each nonce: fewer than a kernel here. A phone compiles longer
code slowly, and this server generates the code for every name that a page asks for."""

REST_NONCES_MAX = 100_000
"""What the server hashes in some milliseconds."""

CODES_KEPT_MAX = 64
"""Codes in memory, of some 20 to 100 KB each."""

FIELDS_KEPT_MAX = 64
"""Some widths of the nonces of the jobs that are searched in turn."""

PREFIXES_KEPT_MAX = 16
"""Messages of these jobs. Without generated code, a long one takes 30 ms to hash."""

_CHARACTERS = {*DECIMAL.classes}, {*Hex().digits.classes}, {*BINARY.classes}
"""The digits that the worker can write. It knows them by their `base`."""


class Portion(msgspec.Struct, frozen=True):
    """Consecutive nonces of one chunk, with all that the worker needs to search them."""

    code: str
    """The name of the code."""
    first: str
    """The first nonce. It is a text, since numbers of JavaScript are exact up to 2**53 only."""
    count: int
    skipped: int
    """How many nonces of the chunk come before the first."""
    row: int
    """Nonces a row."""
    base: int
    """What the digits of the nonce count to: 10, 16, or 256 for bytes."""
    digits: tuple[int, ...]
    """The byte of each digit, the lowest digit's first. The highest byte of a word counts first."""
    vary: tuple[int, ...]
    """The words of the message that differ in a row."""
    state: tuple[int, ...]
    message: tuple[int, ...]
    """The words of its last blocks, and then its length in bytes."""
    offset: int
    """What the code adds to the first word of a hash before it compares the word."""


class Plan(msgspec.Struct, frozen=True):
    """How to search a range: `portions` in a browser, and `rest` on the server.

    `rest` has the start and the stop of short ranges for which no code is generated. Together with
    the portions they are the whole range.
    """

    portions: tuple[Portion, ...]
    rest: tuple[tuple[int, int], ...]


def plan(puzzle: Puzzle, start: int, stop: int) -> Plan | None:
    """How a browser searches the nonces from `start` up to, not including, `stop`.

    None if no code can be generated for them, or for too few of them. Raises `LocalError` for more
    nonces than `NONCES_MAX`, and for those that the puzzle has no room for.
    """
    check_range(puzzle, range(start, stop))
    if stop - start > NONCES_MAX:
        raise LocalError(f"a plan has at most {NONCES_MAX:,} nonces, not {stop - start:,}")
    portions: list[Portion] = []
    rest: list[tuple[int, int]] = []
    for field, begin, end in _split_by_width(puzzle, start, stop):
        if field is None:
            rest.append((begin, end))
        else:
            portions += _split_into_portions(field, begin, end)
    if not portions or lacks_code(puzzle, start, stop):
        return None
    return Plan(tuple(portions), tuple(rest))


def lacks_code(puzzle: Puzzle, start: int, stop: int) -> bool:
    """Whether more of these nonces have no code than the server can hash itself."""
    fields = _split_by_width(puzzle, start, stop)
    return sum(end - begin for field, begin, end in fields if field is None) > REST_NONCES_MAX


def _split_by_width(
    puzzle: Puzzle, start: int, stop: int
) -> Iterator[tuple[Field | None, int, int]]:
    """The field, the start and the stop of the nonces of each width in a range."""
    while start < stop:
        width, width_stop = width_at(puzzle, start)
        end = min(stop, width_stop)
        yield _try_nonce_field(puzzle, width), start, end
        start = end


@functools.lru_cache(FIELDS_KEPT_MAX)
def _try_nonce_field(puzzle: Puzzle, width: int) -> Field | None:
    """The field for nonces of this width, or None if no code can be generated for it."""
    try:
        field = Field(puzzle, width)
    except KernelUnavailable:
        return None
    is_known = field.algorithm in PORTABLE and {*field.radix.classes} in _CHARACTERS
    return field if is_known and field.layout.blocks <= BLOCKS_MAX else None


def _split_into_portions(field: Field, start: int, stop: int) -> Iterator[Portion]:
    layout, after = field.layout, _after_prefix(field.algorithm, field.puzzle.prefix)
    while start < stop:
        chunk = field.chunk_of(start)
        count = min(stop, chunk + field.chunk) - start
        state, message = field.chunk_state(chunk, after)
        yield Portion(
            code=_code_name(layout),
            first=str(start),
            count=count,
            skipped=start - chunk,
            row=field.radix.row,
            base=field.radix.base,
            digits=field.digit_bytes,
            vary=layout.vary,
            state=state,
            message=message,
            offset=offset_of(field.puzzle),
        )
        start += count


_after_prefix = functools.lru_cache(PREFIXES_KEPT_MAX)(after_prefix)


@functools.lru_cache(CODES_KEPT_MAX)
def module(name: str) -> bytes:
    """The WebAssembly module with this name. It takes some hundredths of a second to generate.

    Raises `LocalError` if no portion has such a name.
    """
    return simd128_module(_layout_named(name))


@functools.lru_cache(CODES_KEPT_MAX)
def script(name: str) -> str:
    """The same code as JavaScript, for browsers that cannot run the module. Raises likewise."""
    return javascript_source(_layout_named(name))


@functools.lru_cache(CODES_KEPT_MAX)
def shader(name: str) -> str:
    """The same code in WGSL, for the GPU of the device. Raises likewise."""
    return wgsl_source(_layout_named(name))


def _code_name(layout: Layout) -> str:
    """Such as `sha256d-little-1-3`: the hash, the order of its bytes, `blocks` and `vary`."""
    order = ("little" if layout.last_word else "big") + "-offset" * layout.last_offset
    order += "-backwards" * layout.backwards + "-highest" * layout.highest
    numbers = "-".join(map(str, (layout.blocks, *layout.vary)))
    return f"{layout.algorithm.name}{'d' * layout.double}-{order}-{numbers}"


def _layout_named(name: str) -> Layout:
    layout = _layouts_by_name().get(name)
    if layout is None:
        raise LocalError(f"there is no code {name[:80]!r}: take the names from a plan")
    return layout


@functools.cache
def _layouts_by_name() -> dict[str, Layout]:
    """Some 3,500 layouts, and no others: a stranger's name costs a bounded time.

    The lowest digits stand in one word or in two, of which the first is in the first block or in
    the first words of the next.
    """
    layouts = (
        Layout(blocks, vary, double, *last, algorithm=algorithm, backwards=backwards, highest=high)
        for algorithm in PORTABLE
        for blocks in range(1, BLOCKS_MAX + 1)
        for first in range(BLOCK_WORDS + 2)
        for vary in ((first,), (first, first + 1))
        for double in {False, algorithm is SHA256}
        for last in ((False, False), (True, False), (True, True))
        for backwards in {False, last != (True, False)}
        for high in {False, not backwards and last != (True, True)}
        if vary[-1] < BLOCK_WORDS * blocks
    )
    return {_code_name(layout): layout for layout in layouts}
