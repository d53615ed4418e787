"""Measuring the search against the loop that people would write instead.

Both run in the same process, in turn, a fraction of a second each, several times over; what counts
is the median of the *ratios* of neighbouring runs, which survives a machine whose speed drifts.
What is measured is `search` itself, with candidates, stripes and threads, as `solve` calls it.
"""

from __future__ import annotations

import hashlib
import math
import statistics
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from operator import sub

from nonsuch.errors import LocalError
from nonsuch.search.choice import ScannerChoice
from nonsuch.search.gpus import Gpus
from nonsuch.search.halt import Halt
from nonsuch.search.hash_cost import scaled_nonces
from nonsuch.search.llvm.jit import calls_observed
from nonsuch.search.scrypt.scanner import tables_for
from nonsuch.search.searcher import Searcher
from nonsuch.work import presets
from nonsuch.work.goals import Lowest, Shares
from nonsuch.work.hashes import TWICE, HashFunction, HashState
from nonsuch.work.nonce import Raw
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import Target

_SLICE_NONCES = 5_000
_NONCES_MIN = 300_000
"""What takes some milliseconds, so that to begin a search and to end it count little."""

HASH_SECONDS_MAX = 3.0
"""A comparison of three rounds needs at least seven hashes, and should take less than a minute."""

_WARM_SECONDS = 0.2
"""The beginning of a search has shorter steps, and does not count for the serial part."""

_SERIAL_SECONDS_MIN, _SERIAL_SECONDS_MAX = 0.8, 10.0
"""What counts after that: at least some stripes, and no more calls than fit into a small list."""

Clock = Callable[[], float]


@dataclass(frozen=True, slots=True)
class Case:
    """A puzzle to measure, and where its searches begin: at nine decimal digits, say."""

    puzzle: Puzzle
    start: int

    def with_hash(self, name: str) -> Case:
        """The same with another function. Raises `LocalError`, also if it is too slow."""
        puzzle = replace(self.puzzle, hash=name)
        if (function := puzzle.function).seconds > HASH_SECONDS_MAX:
            raise LocalError(
                f"one hash of {function.name} takes about {function.seconds:,.1f} s, and a"
                f" measurement allows {HASH_SECONDS_MAX:g} s: choose smaller parameters"
            )
        return Case(puzzle, self.start)


_MESSAGE = b"Your transaction data"

CASES: Mapping[str, Case] = {
    "plain": Case(presets.plain(_MESSAGE), 10**8),
    "liteminer": Case(presets.liteminer(_MESSAGE), 10**8),
    "race": Case(presets.race(_MESSAGE), 10**8),
    "gossip": Case(presets.gossip(b"genesis"), 2**40),
    "coordinator": Case(presets.coordinator(bytes(range(104))), 2**24),
    "bitcoin": Case(presets.bitcoin(bytes(range(76))), 2**24),
}
"""One case a preset. (The peer preset is searched with hashlib, so there is nothing to compare.)"""


def code_name(case: Case) -> str:
    """What a long search uses on this processor: a kind of generated code, or a library."""
    nonces = range(case.start, case.start + _NONCES_MIN)
    choice = ScannerChoice(case.puzzle, nonces, None, threads=1, gpus=None)
    choice.load_code(is_retimed=True)
    return choice.kind(choice.segments.at(case.start), None).code_name(case.puzzle)


def search_rate(
    case: Case,
    seconds: float,
    threads: int = 1,
    gpus: Gpus | None = None,
    *,
    clock: Clock = time.perf_counter,
) -> float:
    """Nonces a second that `search` gets through, in a run of about `seconds`."""
    # A lowest hash needs some checks at first. With a slow function, they would fill a short run.
    goal = Shares(Target(1)) if case.puzzle.function.is_slow else Lowest()
    batch = max(1, threads, threads * tables_for(case.puzzle, threads))
    nonces, most = scaled_nonces(case.puzzle, _NONCES_MIN), case.puzzle.nonce.count - case.start
    while True:
        nonces = min(batch * math.ceil(nonces / batch), most)
        scope = range(case.start, case.start + nonces)
        searcher = Searcher(case.puzzle, scope, goal, threads=threads, gpus=gpus)
        searcher.load_code(is_retimed=True)
        began = clock()
        outcome = searcher.run()
        spent = clock() - began or outcome.seconds  # Windows counts processor time in long steps.
        rate = outcome.hashes / spent
        if spent > seconds / 2 or nonces == most:
            return rate
        nonces = math.ceil(rate * seconds)


def serial_part(case: Case, seconds: float, *, clock: Clock = time.perf_counter) -> float:
    """The part of its time in which a thread of a long search holds the interpreter lock.

    With 0.01, many threads are at most 100 times as fast as one (Amdahl's law). All time between
    the calls of generated code counts, for about `seconds`, but at least for some stripes.
    NaN if a library searches, for which a search has worker processes if the lock is in the way.
    """
    if code_name(case) == case.puzzle.function.library:
        return math.nan
    halt, nonces = Halt(), range(case.start, case.puzzle.nonce.count)
    searcher = Searcher(case.puzzle, nonces, Shares(Target(1)), threads=1, halt=halt)
    searcher.load_code(is_retimed=True)
    seconds = min(max(seconds, _SERIAL_SECONDS_MIN), _SERIAL_SECONDS_MAX)
    threads: dict[int, list[float]] = {}
    began = clock()

    def record_call() -> None:
        """A thread's list has the start and the end of each call."""
        moments = threads.setdefault(threading.get_ident(), [])
        moments.append(clock())
        if len(moments) == 2 and moments[-1] < began + _WARM_SECONDS:
            moments.clear()
        elif len(moments) % 2 == 0 and moments[-1] > moments[1] + seconds:
            halt.set()

    with calls_observed(record_call):
        searcher.run()
    moments = max(threads.values(), key=len, default=[])[1:]
    between = math.fsum(map(sub, moments[1::2], moments[::2]))
    return between / (moments[-1] - moments[0]) if between else math.nan


# The loops are written out: one more call for each nonce would slow them by a tenth, and
# flatter us. For the same reason none reverses a digest where the puzzle would.

Loop = Callable[[range, bytes], bytes]
"""Hashes the nonces and returns the lowest digest, its second argument if none is lower."""


Constructor = Callable[[bytes], HashState]


def _hashlib_constructor(function: HashFunction) -> Constructor | None:
    """Such as `hashlib.sha256`, also for sha256d. None if `hashlib` has no state for it."""
    if function.library != "hashlib" or function.is_slow:
        return None
    if function.name != function.family:  # A shorter BLAKE2.
        return partial(getattr(hashlib, function.family), digest_size=function.size)
    name = TWICE.get(function.name, function.name)
    new: Constructor = getattr(hashlib, name, lambda message: hashlib.new(name, message))
    return new


def _naive_decimal_loop(new: Constructor, prefix: bytes, *, double: bool) -> Loop:
    template = prefix.replace(b"%", b"%%") + b"%d"

    def loop(nonces: range, best: bytes) -> bytes:
        for nonce in nonces:
            digest = new(template % nonce).digest()
            if double:
                digest = new(digest).digest()
            if digest < best:
                best = digest
        return best

    return loop


def _naive_binary_loop(new: Constructor, prefix: bytes, encoding: Raw, *, double: bool) -> Loop:
    size, order = encoding.size, encoding.order

    def loop(nonces: range, best: bytes) -> bytes:
        for nonce in nonces:
            digest = new(prefix + nonce.to_bytes(size, order)).digest()
            if double:
                digest = new(digest).digest()
            if digest < best:
                best = digest
        return best

    return loop


def hashlib_loop(puzzle: Puzzle) -> Loop:
    """The plain loop around the function's library: build a message, hash it, keep the lowest."""
    new, double = _hashlib_constructor(puzzle.function), puzzle.hash in TWICE
    if new is None:  # Such a hash takes so long that one more call does not matter.
        return lambda nonces, best: min(best, *puzzle.digests(nonces))
    if not isinstance(puzzle.nonce, Raw):
        return _naive_decimal_loop(new, puzzle.prefix, double=double)
    return _naive_binary_loop(new, puzzle.prefix, puzzle.nonce, double=double)


def midstate_loop(puzzle: Puzzle) -> Loop | None:
    """The loop that hashes the prefix once and copies its state, if the library can do that."""
    if (new := _hashlib_constructor(puzzle.function)) is None:
        return None
    copy, double = new(puzzle.prefix).copy, puzzle.hash in TWICE
    size, order = (raw.size, raw.order) if isinstance(raw := puzzle.nonce, Raw) else (0, "big")

    def loop(nonces: range, best: bytes) -> bytes:
        for nonce in nonces:
            state = copy()
            state.update(nonce.to_bytes(size, order) if size else b"%d" % nonce)
            digest = state.digest()
            if double:
                digest = new(digest).digest()
            if digest < best:
                best = digest
        return best

    return loop


def hashlib_rate(case: Case, seconds: float) -> float:
    """Nonces a second of the plain loop."""
    return loop_rate(hashlib_loop(case.puzzle), case, seconds)


def midstate_rate(case: Case, seconds: float) -> float:
    """Nonces a second of the loop that copies a state; NaN if there is no such loop."""
    loop = midstate_loop(case.puzzle)
    return loop_rate(loop, case, seconds) if loop else math.nan


def loop_rate(loop: Loop, case: Case, seconds: float, *, clock: Clock = time.perf_counter) -> float:
    """Run the loop for about `seconds`, in slices of some milliseconds."""
    position, step = case.start, scaled_nonces(case.puzzle, _SLICE_NONCES)
    best, spent, began = b"\xff" * 32, 0.0, clock()
    while spent < seconds:
        best = loop(range(position, position + step), best)
        position, spent = position + step, clock() - began
    return (position - case.start) / spent


@dataclass(frozen=True, slots=True)
class Comparison:
    """Median rates in hashes a second, and medians of the ratios of neighbouring runs.

    `hashlib` is the rate of the plain loop around `library`. If the library cannot copy a state,
    both numbers of the midstate are NaN, which is null in JSON. `code` is from `code_name`, and
    `serial` from `serial_part`.
    """

    search: float
    hashlib: float
    midstate: float
    ratio: float
    ratio_to_midstate: float
    hash: str
    code: str
    library: str
    serial: float = math.nan


def compare(case: Case, *, seconds: float, rounds: int, threads: int = 1) -> Comparison:
    """`rounds` times in turn: the search and both loops, `seconds` each. Then the serial part."""
    search_rate(case, seconds / 10)  # Calibrates and compiles, if that was not done yet.
    own: Callable[[Case, float], float] = partial(search_rate, threads=threads)
    rates = own, hashlib_rate, midstate_rate
    runs = [[rate(case, seconds) for rate in rates] for _ in range(rounds)]
    searched, plain, midstate = map(statistics.median, zip(*runs, strict=True))
    return Comparison(
        search=searched,
        hashlib=plain,
        midstate=midstate,
        ratio=statistics.median(run[0] / run[1] for run in runs),
        ratio_to_midstate=statistics.median(run[0] / run[2] for run in runs),
        hash=case.puzzle.function.name,
        code=code_name(case),
        library=case.puzzle.function.library,
        serial=serial_part(case, rounds * seconds),
    )
