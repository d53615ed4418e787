"""A browser gets portions that are the whole range, and code that finds what hashlib finds."""

from __future__ import annotations

import functools
import struct
from collections.abc import Callable, Iterator

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from nonsuch.errors import LocalError
from nonsuch.search.browser.webassembly import (
    NONCES_MAX,
    REST_NONCES_MAX,
    Portion,
    module,
    plan,
    script,
)
from nonsuch.work import presets
from nonsuch.work.nonce import Alphabet, Decimal, Hex, Raw
from nonsuch.work.puzzle import Puzzle
from tests.search import forms
from tests.search.edges import edges
from tests.search.test_algorithms import LIMIT
from tests.search.test_algorithms import expected as by_hashlib

wasmtime = pytest.importorskip("wasmtime")

PUZZLES = [
    presets.plain(b"Your transaction data"),
    presets.liteminer(b"a message that ends in another word of its block"),
    presets.race(bytes(range(120))),
    presets.gossip(b"genesis"),
    Puzzle(b"hex digits in 2 words", Hex(8), b" and a suffix"),
    presets.coordinator(bytes(range(108))),
    presets.bitcoin(bytes(range(80))),
    presets.plain(b"Your transaction data").begins("beef")[0],
    presets.bitcoin(bytes(range(80))).begins("c0ffee")[0],
]

raw = st.builds(Raw, st.integers(3, 8), st.sampled_from(["big", "little"]))
any_puzzle = st.builds(
    Puzzle,
    prefix=st.integers(0, 130).map(lambda size: bytes(range(size))),
    nonce=st.just(Decimal()) | raw,
    suffix=st.sampled_from([b"", b"", b" and more"]),
    hash=st.sampled_from(["sha256", "sha256d"]),
    order=st.sampled_from(["big", "little"]),
)


@given(st.sampled_from(PUZZLES), st.integers(0, 2**64), st.integers(1, NONCES_MAX))
def test_portions_and_rest_are_the_whole_range(puzzle: Puzzle, start: int, count: int) -> None:
    start %= puzzle.nonce.count
    stop = min(puzzle.nonce.count, start + count)
    covered_until = start
    planned = plan(puzzle, start, stop)
    if planned is None:
        assert isinstance(puzzle.nonce, Decimal)
        assert stop <= 10_000
        return
    ranges = [(int(p.first), int(p.first) + p.count) for p in planned.portions]
    for begin, end in sorted([*ranges, *planned.rest]):
        assert begin == covered_until < end
        covered_until = end
    assert covered_until == stop
    assert len(planned.portions) <= 55


class Engine:
    """Does with a portion what the page's worker does."""

    def __init__(self, code: str) -> None:
        self._store = wasmtime.Store()
        compiled = wasmtime.Module(self._store.engine, module(code))
        exports = wasmtime.Instance(self._store, compiled, []).exports(self._store)
        self._memory, self._scan = exports["memory"], exports["scan"]

    def found(self, portion: Portion, limit: int) -> list[int]:
        self._write(0, portion.state)
        self._write(4095, [portion.offset])
        lanes = [message_of(portion, [0] * len(portion.message), i) for i in range(portion.row)]
        for column, word in enumerate(portion.vary):
            self._write(4096 * (column + 1), [message[word] for message in lanes])
        nonces = range(portion.skipped, portion.skipped + portion.count)
        rows = range(nonces.start - nonces.start % portion.row, nonces.stop, portion.row)
        shift = int(portion.first) - portion.skipped
        return [shift + nonce for row in rows for nonce in self._row(portion, row, nonces, limit)]

    def _row(self, portion: Portion, row: int, nonces: range, limit: int) -> list[int]:
        self._write(8, message_of(portion, portion.message, row))
        lane, stop = max(0, nonces.start - row), min(portion.row, nonces.stop - row)
        signed, found = limit - (limit >> 31 << 32), []
        while (lane := self._scan(self._store, lane, stop, signed)) < stop:
            found.append(row + lane)
            lane += 1
        return found

    def _write(self, word: int, words: tuple[int, ...] | list[int]) -> None:
        self._memory.write(self._store, struct.pack(f"<{len(words)}I", *words), 4 * word)


def message_of(portion: Portion, message: tuple[int, ...] | list[int], number: int) -> list[int]:
    """The message with the digits of a number added."""
    words = [*message]
    for place in portion.digits:
        number, digit = divmod(number, portion.base)
        digit = ord(f"{digit:x}") - ord("0") if portion.base == 16 else digit
        words[place // 4] += digit << 8 * (3 - place % 4)
    return words


Found = Callable[[Puzzle, int, int, int], list[int]]


@pytest.fixture(scope="module")
def found() -> Iterator[Found]:
    """Searches a range with the portions of its plan. Each code is compiled once."""
    engine = functools.cache(Engine)

    def search(puzzle: Puzzle, start: int, stop: int, limit: int) -> list[int]:
        planned = plan(puzzle, start, stop)
        assert planned is not None
        assert planned.rest == ()
        return [n for each in planned.portions for n in engine(each.code).found(each, limit)]

    yield search
    engine.cache_clear()  # The interpreter is too late for wasmtime when it ends.


def expected(puzzle: Puzzle, start: int, stop: int, limit: int) -> list[int]:
    return [n for n in range(start, stop) if puzzle.rank(puzzle.digest(n)) >> 224 <= limit]


@pytest.mark.parametrize("puzzle", PUZZLES, ids=lambda puzzle: puzzle.kind)
@pytest.mark.parametrize("start", [98_500, 9_999_000, 16_776_000, 2**32 - 3_000])
def test_the_code_finds_what_hashlib_finds(found: Found, puzzle: Puzzle, start: int) -> None:
    """Across the ends of widths, chunks and rows."""
    stop = min(start + 3_000, puzzle.nonce.count)
    assert found(puzzle, start, stop, 2**25) == expected(puzzle, start, stop, 2**25)


@pytest.mark.slow
@settings(max_examples=12, deadline=None)
@given(any_puzzle, st.integers(10_000, 2**64), st.integers(1, 3_000), st.sampled_from([0, 24, 32]))
def test_the_code_of_any_layout_finds_what_hashlib_finds(
    found: Found, puzzle: Puzzle, start: int, count: int, bits: int
) -> None:
    start = min(start, puzzle.nonce.count - 1)
    stop = min(start + count, puzzle.nonce.count)
    limit = 2**bits - 1
    assert found(puzzle, start, stop, limit) == expected(puzzle, start, stop, limit)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["sha1", "md5", "blake2s"])
def test_the_code_of_other_functions_is_exact_at_every_edge(found: Found, name: str) -> None:
    for key, (puzzle, _, start) in edges(name).items():
        if key in ("a chunk reaches the tail", "characters that descend"):
            assert plan(puzzle, start, start + 150) is None
            continue
        nonces = range(start - 150, start + 150)
        assert found(puzzle, nonces.start, nonces.stop, LIMIT) == by_hashlib(puzzle, nonces), key


@pytest.mark.parametrize("order", ["big", "little"])
@pytest.mark.parametrize("nonce", [Decimal(6), Hex(), Alphabet("0123456789", 5, 7)])
def test_the_code_finds_ends_where_nonces_get_longer(found: Found, nonce, order) -> None:
    puzzle, _ = Puzzle(b"Your transaction data!!", nonce, order=order).ends("abc")
    longer = nonce.digits.nonces(7).start
    start, stop = longer - 200, longer + 200
    assert found(puzzle, start, stop, forms.LIMIT) == forms.candidates(puzzle, range(start, stop))


@pytest.mark.parametrize("order", ["big", "little"])
def test_the_code_finds_high_hashes(found: Found, order) -> None:
    puzzle, start, stop = Puzzle(b"high", order=order, highest=True), 10**8, 10**8 + 300
    assert found(puzzle, start, stop, forms.LIMIT) == forms.candidates(puzzle, range(start, stop))


@pytest.mark.parametrize("nonce", [Hex(8, upper=True), *map(forms.alphabet, (10, 16, 62, 256))])
def test_characters_that_the_worker_cannot_write_have_no_plan(nonce) -> None:
    assert plan(Puzzle(b"x", nonce), 0, 1_000_000) is None


def test_ranges_that_a_browser_cannot_search_have_no_plan() -> None:
    assert plan(Puzzle(hash="sha512"), 10**8, 10**8 + 1_000) is None
    assert plan(presets.peer(100), 1, 1_000_000) is None
    assert plan(presets.plain(b"nonces of up to four digits"), 0, 10_000) is None
    assert plan(Puzzle(suffix=bytes(300)), 0, 1_000_000) is None, "though a kernel here can"


def test_the_server_searches_a_few_nonces_without_code_but_not_many() -> None:
    first = 10**8  # From here on, the message has a block more than code is generated for.
    puzzle = Puzzle(suffix=bytes(175))
    planned = plan(puzzle, first - 500, first + 500)
    assert planned is not None
    assert [(each.first, each.count) for each in planned.portions] == [(str(first - 500), 500)]
    assert planned.rest == ((first, first + 500),)
    assert plan(puzzle, first - 500, first + REST_NONCES_MAX + 1) is None


def test_a_plan_has_a_bounded_size() -> None:
    with pytest.raises(LocalError, match="at most 500,000,000 nonces"):
        plan(presets.plain(b""), 0, NONCES_MAX + 1)


@pytest.mark.parametrize(
    "name",
    ["", "sha256-big-1", "sha256-big-1-06", "sha256-big-4-6", "sha256-big-1-6-9", "sha256-big-1-٦"],
)
def test_a_name_that_is_in_no_plan_has_no_code(name: str) -> None:
    for code in (module, script):
        with pytest.raises(LocalError, match="there is no code"):
            code(name)
