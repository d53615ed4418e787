"""Searches give the one exact answer: against brute force, at every boundary, with any threads."""

import functools
import logging
import sys
import threading
import time
from collections.abc import Callable

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from nonsuch import (
    Decimal,
    First,
    Halt,
    LocalError,
    Lowest,
    Outcome,
    Progress,
    Proof,
    Puzzle,
    Raw,
    Target,
    first,
    presets,
    search,
    solve,
)
from nonsuch.search import choice, code_loader
from nonsuch.search.choice import SHORT_NONCES
from nonsuch.search.cpu.backends import NO_FEATURES
from nonsuch.search.searcher import Searcher
from nonsuch.search.trace import fields
from nonsuch.support.basics import once_log
from nonsuch.work.goals import Goal
from tests.helpers.threads import finish_loading
from tests.search.conftest import VECTORS

exact = settings(
    max_examples=25,
    deadline=None,
    suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow],
)

puzzles = st.builds(
    Puzzle,
    prefix=st.binary(max_size=130),
    nonce=st.one_of(
        st.just(Decimal()),
        st.builds(Raw, st.integers(1, 8), st.sampled_from(["big", "little"])),
    ),
    suffix=st.sampled_from([b"", b"", b"; and what follows"]),
    hash=st.sampled_from(["sha256", "sha256d"]),
    order=st.sampled_from(["big", "little"]),
    rank_bits=st.sampled_from([256, 256, 64, 12, 1]),
)


NEVER = 2**65
"""More nonces than any range has: no kernel is worth it, and the general code does it all."""


def run(puzzle: Puzzle, nonces: range, goal: Goal, threads: int, worth: int = 1) -> Outcome:
    """A search that uses a kernel for however few nonces, so that small ranges test it."""
    searcher = Searcher(puzzle, nonces, goal, threads=threads, kernel_worth_nonces=worth)
    searcher.load_code()
    return searcher.run()


@functools.cache
def lowest_proof(puzzle: Puzzle, nonces: range) -> Proof | None:
    """By hashlib, once for all levels: Hypothesis draws the same examples for each."""
    ranks = map(puzzle.rank, map(puzzle.digest, nonces))
    best = min(zip(ranks, nonces, strict=True), default=None)
    return None if best is None else puzzle.prove(best[1])


@functools.cache
def first_proof(puzzle: Puzzle, nonces: range, target: Target) -> Proof | None:
    found = (nonce for nonce in nonces if target.admits(puzzle.rank(puzzle.digest(nonce))))
    nonce = next(found, None)
    return None if nonce is None else puzzle.prove(nonce)


@st.composite
def ranges(draw: st.DrawFn, puzzle: Puzzle) -> range:
    """Up to 6,000 nonces anywhere in the field, often across a change of digits."""
    count = puzzle.nonce.count
    anywhere = st.integers(0, count)
    around = st.integers(0, 19).map(lambda digits: max(0, min(count, 10**digits - 1_000)))
    start = draw(st.one_of(anywhere, around))
    return range(start, min(count, start + draw(st.integers(0, 6_000))))


@pytest.mark.without_llvmlite
@exact
@given(puzzles, st.integers(1, 3), st.sampled_from([1, NEVER]), st.data())
def test_lowest_is_brute_forces_lowest(
    level: str, puzzle: Puzzle, threads: int, worth: int, data: st.DataObject
) -> None:
    nonces = data.draw(ranges(puzzle))
    outcome = run(puzzle, nonces, Lowest(), threads, worth)
    assert outcome.proof == lowest_proof(puzzle, nonces)
    assert not outcome.stopped
    assert list(outcome.covered) == ([nonces] if nonces else [])


@pytest.mark.slow
@exact
@given(puzzles, st.integers(1, 3), st.sampled_from([1, NEVER]), st.integers(1, 16), st.data())
def test_first_is_brute_forces_first(
    level: str, puzzle: Puzzle, threads: int, worth: int, bits: int, data: st.DataObject
) -> None:
    nonces = data.draw(ranges(puzzle))
    target = Target(2 ** (256 - bits) - 1)
    outcome = run(puzzle, nonces, First(target), threads, worth)
    assert outcome.proof == first_proof(puzzle, nonces, target)
    assert not outcome.stopped


MANY_STRIPES = range(1_500_000, 1_800_000)
"""More than several threads take at once."""


@pytest.fixture(scope="module")
def puzzle_and_best() -> tuple[Puzzle, Proof]:
    """A puzzle, and its lowest hash by brute force."""
    puzzle = presets.plain(b"shared by four threads")
    best = lowest_proof(puzzle, MANY_STRIPES)
    assert best is not None
    return puzzle, best


@pytest.mark.slow
@pytest.mark.parametrize("threads", [1, 2, 3, 8])
def test_threads_agree_on_a_range_of_many_stripes(
    level: str, threads: int, puzzle_and_best: tuple[Puzzle, Proof]
) -> None:
    if level == NO_FEATURES and threads > 2:
        pytest.skip("each thread would start a process")
    puzzle, best = puzzle_and_best
    assert run(puzzle, MANY_STRIPES, Lowest(), threads).proof == best
    # A target that exactly this hash meets: the first is the only one.
    found = run(puzzle, MANY_STRIPES, First(Target(best.rank)), threads)
    assert found.proof == best


@pytest.mark.parametrize("threads", [1, 4])
def test_equal_to_the_target_is_enough_and_one_more_is_too_much(level: str, threads: int) -> None:
    puzzle, nonces = presets.race(b"exactly on the boundary"), range(100_000, 160_000)
    lowest = lowest_proof(puzzle, nonces)
    assert lowest is not None
    assert run(puzzle, nonces, First(Target(lowest.rank)), threads).proof == lowest
    missed = run(puzzle, nonces, First(Target(lowest.rank - 1)), threads)
    assert missed.proof is None
    assert missed.best == lowest, "the near miss is told"
    assert missed.covered.total == 60_000
    above = run(puzzle, nonces, First(Target(lowest.rank + 1)), threads).proof
    assert above == lowest


@pytest.mark.parametrize("threads", [1, 4])
def test_of_many_proofs_it_is_the_first(level: str, threads: int) -> None:
    """A proof every 65,536 nonces: threads that begin further on find theirs sooner."""
    puzzle = presets.plain(b"five impatient threads: ")
    target = Target.from_zero_digits(4)
    wanted = first_proof(puzzle, range(10**6), target)
    for _ in range(5):
        found = run(puzzle, range(2_000_000), First(target), threads).proof
        assert found == wanted is not None


def test_a_tie_goes_to_the_smallest_nonce(level: str) -> None:
    """With eight bits compared, hundreds of nonces share the lowest rank, 0."""
    puzzle = Puzzle(b"ties go to the smaller ", rank_bits=8)
    nonces = range(123_456, 223_456)
    wanted = next(n for n in nonces if puzzle.digest(n)[0] == 0)
    for threads in (1, 3):
        outcome = run(puzzle, nonces, Lowest(), threads)
        assert outcome.proof is not None
        assert outcome.proof.nonce == wanted


def test_empty_and_single_ranges(level: str) -> None:
    puzzle = presets.plain(b"small")
    empty = run(puzzle, range(5, 5), Lowest(), 1)
    assert (empty.proof, empty.hashes, empty.stopped) == (None, 0, False)
    assert run(puzzle, range(9, 3), First(Target.from_zero_digits(0)), 1).proof is None
    assert run(puzzle, range(7, 8), Lowest(), 2).proof == puzzle.prove(7)
    assert run(puzzle, range(7, 8), First(Target.from_zero_digits(0)), 2).proof == puzzle.prove(7)


def test_the_top_of_the_field(level: str) -> None:
    """N = 2**64 - 1, the last nonce that LiteMiner's Go programs can name."""
    for puzzle in (presets.liteminer(b"top of it"), presets.gossip(b"the top")):
        nonces = range(2**64 - 5_000, 2**64)
        assert run(puzzle, nonces, Lowest(), 2).proof == lowest_proof(puzzle, nonces)
        easy = First(Target(2**255))
        assert run(puzzle, range(2**64 - 1, 2**64), easy, 1).best == puzzle.prove(2**64 - 1)


def test_bitcoins_own_proofs_are_found_again(level: str) -> None:
    """Genesis and block 125552: the search meets their nonces where Bitcoin's miners did."""
    genesis = bytes.fromhex(
        "0100000000000000000000000000000000000000000000000000000000000000000000003ba3edfd7a7b12b2"
        "7ac72c3e67768f617fc81bc3888a51323a9fb8aa4b1e5e4a29ab5f49ffff001d1dac2b7c"
    )
    block_125552 = bytes.fromhex(
        "0100000081cd02ab7e569e8bcd9317e2fe99f2de44d49ab2b8851ba4a308000000000000e320b6c2fffc8d75"
        "0423db8b1eb942ae710e951ed797f7affc8892b0f1fc122bc7f5d74df2b9441a42a14695"
    )
    for header, nonce in ((genesis, 2083236893), (block_125552, 2504433986)):
        target = Target.from_bits(int.from_bytes(header[72:76], "little"))
        nonces = range(nonce - 3_000, nonce + 3_000)
        found = run(presets.bitcoin(header), nonces, First(target), 2).proof
        assert found is not None
        assert found.nonce == nonce


@pytest.mark.without_llvmlite
def test_solve_and_first_are_the_same_search() -> None:
    proof = solve("hello", 30_000)
    assert proof.nonce == min(range(30_001), key=lambda n: proof.puzzle.digest(n))
    assert proof.verify()
    raced = first(b"Your transaction data", Target.from_zero_digits(4), preset="race")
    assert raced is not None
    assert raced.nonce == 4117
    again = first(b"Your transaction data", Target.from_zero_digits(4), start=4118, stop=4200)
    assert again is None
    assert solve(presets.liteminer(b"bradfitz"), 9_999).nonce == 9_898


@pytest.mark.parametrize(
    ("call", "words"),
    [
        (lambda: solve(b"x", -1), "0 or more"),
        (lambda: solve(b"x", 2**64), "too large"),
        (lambda: solve(presets.bitcoin(bytes(80)), 2**32), "too large"),
        (lambda: solve(b"x", 10, preset="lightminer"), "choose from"),
        (lambda: solve(b"x", 10**6, threads=0), "between 1 and"),
        (lambda: solve(b"x", 10**6, threads=10**6), "between 1 and"),
        (lambda: search(presets.plain(b"x"), range(-1, 5), Lowest()), "not negative"),
        (lambda: search(presets.plain(b"x"), range(0, 50, 2), Lowest()), "every nonce"),
    ],
)
def test_impossible_requests_say_what_to_ask_for(call: Callable[[], object], words: str) -> None:
    with pytest.raises(LocalError, match=words):
        call()


class Watch:
    """A progress callback that says when the search is well under way."""

    def __init__(self) -> None:
        self.seen: list[Progress] = []
        self.under_way = threading.Event()

    def __call__(self, progress: Progress) -> None:
        self.seen.append(progress)
        if progress.hashes > 1_000:
            self.under_way.set()


@pytest.mark.without_llvmlite
def test_a_halted_search_ends_at_once_and_tells_what_it_covered(level: str) -> None:
    watch, halt = Watch(), Halt()
    outcomes: list[Outcome] = []
    puzzle = presets.plain(b"for ever and for ever")

    def search_for_ever() -> None:
        nonces = range(10**8, 2**64)
        outcomes.append(search(puzzle, nonces, Lowest(), threads=2, progress=watch, halt=halt))

    thread = threading.Thread(target=search_for_ever)
    thread.start()
    assert watch.under_way.wait(60)
    halt.set()
    thread.join(60)
    assert not thread.is_alive()

    (outcome,) = outcomes
    assert outcome.stopped
    assert outcome.covered.total == outcome.hashes > 1_000
    assert outcome.best is not None
    assert outcome.best.verify()
    assert outcome.best.nonce in outcome.covered
    assert all(part.start >= 10**8 for part in outcome.covered)


def test_a_first_that_was_halted_before_its_range_was_searched_is_not_called_first() -> None:
    halt = Halt()
    halt.set()
    outcome = search(presets.plain(b"x"), range(10**6), First(Target.from_work(10)), halt=halt)
    assert outcome.stopped
    assert outcome.proof is None


def test_progress_grows_to_the_whole_range() -> None:
    watch = Watch()
    search(presets.plain(b"progress"), range(400_000), Lowest(), progress=watch)
    hashes = [progress.hashes for progress in watch.seen]
    assert hashes == sorted(hashes)
    assert hashes[-1] == watch.seen[-1].total == 400_000
    assert watch.seen[-1].best is not None
    assert watch.seen[-1].rate > 0


def test_a_lowest_hash_is_found_though_no_nonce_meets_the_first_limit(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(sys.modules[Searcher.__module__], "CANDIDATES_EXPECTED", 0)
    puzzle, nonces = presets.plain(b"against all odds"), range(10**5, 10**5 + 2_000)
    outcome = search(puzzle, nonces, Lowest(), threads=1)
    assert outcome.proof == lowest_proof(puzzle, nonces)
    assert list(outcome.covered) == [nonces]


class Unprovable(Puzzle):
    """There is no memory for the ranks of its proofs."""

    def rank(self, digest: bytes) -> int:
        raise MemoryError


@pytest.mark.parametrize("count", [2_000, 2_000_000])
def test_an_error_in_a_search_thread_is_raised_where_the_search_was_asked_for(count: int) -> None:
    with pytest.raises(MemoryError):
        search(Unprovable(b"too large"), range(count), Lowest(), threads=2)


class Interrupted(Exception):
    """Stands for Ctrl-C: raised in the calling thread while others search."""


def test_a_processor_gets_at_most_32_threads_of_a_named_function(monkeypatch) -> None:
    monkeypatch.setattr(choice, "default_threads", lambda: 2)
    for function, threads in (("sha256", 64), (lambda _data: bytes(32), 1000)):
        puzzle = Puzzle(b"x", hash=function)
        assert Searcher(puzzle, range(2000), Lowest(), threads=1000).threads == threads


def test_progress_is_reported_while_threads_start_slowly(monkeypatch) -> None:
    """On a busy machine, their start takes longer than the time between two saves."""
    module, started, reports, halt = sys.modules[Searcher.__module__], [], [], Halt()

    def start_slowly(thread):
        time.sleep(module.PROGRESS_SECONDS / 2)
        thread.start()
        started.append(thread)
        return True

    def report(_progress):
        reports.append(len(started))
        if len(started) == 6:
            halt.set()

    monkeypatch.setattr(module, "start_if_allowed", start_slowly)
    monkeypatch.setattr(choice.ScannerChoice, "threads_now", lambda *_: 6)
    search(presets.plain(b"x"), range(2**64), Lowest(), threads=6, progress=report, halt=halt)
    assert reports[0] < reports[-1] == 6


def test_an_error_in_the_calling_thread_stops_the_others() -> None:
    def interrupt(progress: Progress) -> None:
        raise Interrupted

    with pytest.raises(Interrupted):
        search(presets.plain(b"x"), range(2**64), Lowest(), progress=interrupt)
    running = [thread.name for thread in threading.enumerate()]
    assert not [name for name in running if name.startswith("nonsuch-search")], running


@pytest.mark.slow
@pytest.mark.skipif(not VECTORS, reason="there is no compiler")
def test_an_interpreter_waits_for_the_compiler_before_it_exits(monkeypatch) -> None:
    """LLVM clears up when a process ends, and crashes where it is still in the middle of it."""
    waited_for: dict[str, bool] = {}

    def note(_frame: object, _event: str, _argument: object) -> None:
        sys.setprofile(None)  # Once a thread.
        thread = threading.current_thread()
        waited_for[thread.name] = not thread.daemon

    finish_loading()  # One thread compiles at a time.
    # An earlier test may have loaded the same kernel.
    monkeypatch.setattr(choice, "kernels", code_loader._KernelLoader())
    threading.setprofile(note)
    try:
        search(presets.plain(bytes(59)), range(10**7, 11 * 10**6), Lowest(), threads=1)
        finish_loading()  # The search may be over before the compiler's thread has begun.
    finally:
        threading.setprofile(None)
    assert waited_for["nonsuch-compile"]


@pytest.mark.without_llvmlite
@pytest.mark.slow
def test_a_layout_without_a_kernel_is_searched_all_the_same(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fields, "SUFFIX_BYTES_MAX", 550)
    puzzle = Puzzle(b"b", Decimal(), b"z" * 551)
    target = Target.from_zero_digits(4)  # A search that ends at once asks for no kernel.
    with caplog.at_level(logging.WARNING, "nonsuch"):
        outcome = search(puzzle, range(10**5, 10**6), First(target), threads=1)
        search(puzzle, range(10**5, 10**6), First(target), threads=1)
    assert outcome.proof is not None
    assert outcome.proof.verify(target)
    lines = [r.getMessage() for r in caplog.records if "551 bytes after" in r.getMessage()]
    assert len(lines) == 1, "one line, once"


@pytest.mark.without_llvmlite
@pytest.mark.parametrize("suffix", [999, 2**22, 2**22 + 1])
def test_only_a_suffix_beyond_the_limit_gets_a_notice(
    suffix: int, caplog: pytest.LogCaptureFixture
) -> None:
    Searcher(Puzzle(b"a", Decimal(), bytes(suffix)), range(10**5, 10**6), Lowest())
    notice = f"searching with hashlib, which is slower: there are {suffix:,} bytes"
    assert (notice in caplog.text) == (suffix > 2**22)


def test_without_features_the_fallback_says_so(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setenv("NONSUCH_CPU_FEATURES", NO_FEATURES)
    with caplog.at_level(logging.WARNING, "nonsuch"):
        once_log.logged.clear()
        Searcher(presets.plain(b"x"), range(2**30), Lowest(), threads=4)
    assert "searching with hashlib, which is slower" in caplog.text


def test_the_clock_of_an_outcome_is_the_wall() -> None:
    began = time.perf_counter()
    outcome = search(presets.plain(b"x"), range(50_000), Lowest())
    assert 0 < outcome.seconds <= time.perf_counter() - began


@pytest.mark.slow
def test_an_early_proof_is_found_without_another_thread(level: str) -> None:
    """The thread that asks searches the beginning. Behind it, the others find the same as it."""
    puzzle, names = presets.plain(b"Your transaction data"), []
    Searcher(puzzle, range(10**5, 10**6), Lowest()).load_code()
    threading.setprofile(lambda *_: names.append(threading.current_thread().name))
    try:
        for work in (1, 90, 3_000, 60_000):
            target = Target(2**256 // work - 1)
            outcome = search(puzzle, range(2**64), First(target), threads=4)
            admitted = (n for n in range(10**6) if target.admits(puzzle.prove(n).rank))
            assert outcome.proof.nonce == next(admitted) < SHORT_NONCES
    finally:
        threading.setprofile(None)
    assert not [name for name in names if name.startswith("nonsuch-search")]


@pytest.mark.slow
@pytest.mark.parametrize("tries", [0, 4_095, 4_096, SHORT_NONCES - 1, SHORT_NONCES])
def test_no_nonce_is_lost_where_the_code_or_the_thread_changes(tries: int) -> None:
    puzzle, nonce = presets.plain(b"Your transaction data"), 496_599
    Searcher(puzzle, range(10**5, 10**6), Lowest()).load_code()
    exact, target = puzzle.equals(puzzle.prove(nonce).hexdigest)
    outcome = search(exact, range(nonce - tries, 10**6), First(target), threads=2)
    assert outcome.proof.nonce == nonce
    assert outcome.covered.covers(nonce - tries, nonce + 1)
