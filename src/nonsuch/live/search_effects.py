"""`Search` effects, carried out on an engine or on threads of this process.

On threads, each search uses all of them, and several searches share the processors
(`nonsuch.search.engines.local`). On any other engine a search is cut into pieces
(`nonsuch.search.engines.distributed_search`). The core may then run as many searches at once as it
wants: it knows how many slots there are.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from functools import partial
from itertools import islice
from time import monotonic
from typing import Protocol

import msgspec

from nonsuch.errors import LocalError
from nonsuch.node import LOCAL, Advanced, Capacity, Event, Received, Search, Searched
from nonsuch.search.candidates import make_evaluator
from nonsuch.search.easy_target import easy_hits
from nonsuch.search.engines.distributed_search import REVIEW_SECONDS, PieceDispatcher
from nonsuch.search.engines.engine import Engine, PieceEngine
from nonsuch.search.engines.local import ThreadEngine, ThreadSearch, ThreadSearches
from nonsuch.search.engines.pieces import SplitSearch
from nonsuch.search.findings import Outcome
from nonsuch.search.hash_cost import is_costly, weight_of
from nonsuch.search.searcher import run_search
from nonsuch.tally import Tally
from nonsuch.work.goals import Shares, TrialShares
from nonsuch.work.puzzle import Proof
from nonsuch.work.shares import SHARES_MAX, expected_shares
from nonsuch.work.target import Target

WANTED_MAX = 2**13
"""Searches that a core may start at once: two for each of 2,048 slots, and as many that were just
cancelled."""

TINY_NONCES = 1024
"""The event loop searches this many fast hashes itself, in a millisecond at most. To pass them to a
thread and back would take about as long. It also searches for the proof of an easy target."""

FEW_NONCES = 256
FEW_NONCES_STEP = 32
"""`hashlib` hashes this many nonces sooner than a search is set up, in steps of this size."""

TINY_TURN_SECONDS = 0.05
TINY_TURN_SEARCHES = 32
"""How long it does one such search after the other, before it sends and reads again. Results that
arrive together cost a pool far less. While they travel, the miner has as many leases left."""

ADVANCED_SECONDS = 0.5
"""How often a core gets the progress of a search."""


class Searches:
    """The searches of one core, on an engine, or without one on `threads` threads of this process.

    `deliver` and `fail` are called in the event loop: a search ends in a `Searched` event, or ends
    the node with its error. The `tally` counts their hashes.
    """

    def __init__(
        self,
        engine: Engine | None,
        threads: int | None,
        deliver: Callable[[Iterable[Event]], None],
        fail: Callable[[BaseException], None],
        tally: Tally | None = None,
    ) -> None:
        self._runner: PieceDispatcher | ThreadSearches
        if isinstance(engine, PieceEngine):
            self._runner = PieceDispatcher(engine)
        elif isinstance(engine, ThreadEngine):
            self._runner = ThreadSearches(engine.threads, engine.gpus)
        else:
            self._runner = ThreadSearches(threads)
        self._one_thread = ThreadSearches(1)
        self._deliver = deliver
        self._fail = fail
        self._tally = tally
        self._running: dict[int, SplitSearch | ThreadSearch] = {}
        self._tiny: dict[int, tuple[Search, Callable[[], Searched]]] = {}
        self._is_tiny_due = False
        self._reported: dict[int, int] = {}
        self._timer: asyncio.TimerHandle | None = None
        self._review_at = 0.0
        self._closed = False

    def start(self, effect: Search) -> None:
        """Begin a search. It ends in a `Searched` event, unless it is cancelled or closed.

        Raises `LocalError` if the core wants too many searches, or if the system starts no thread.
        """
        if self._closed:
            return
        if len(self._running) + len(self._tiny) >= WANTED_MAX:
            raise LocalError(f"a core may want {WANTED_MAX} searches at once, and no more")
        loop = asyncio.get_running_loop()

        def on_done(future: Future[Outcome]) -> None:
            if not future.cancelled():
                loop.call_soon_threadsafe(self._on_search_done, effect, future)

        runner = self._one_thread if effect.needs_no_worker else self._runner
        if isinstance(runner, PieceDispatcher) and not runner.serves(effect.puzzle):
            runner = self._one_thread
        if isinstance(runner, ThreadSearches) and (search := _tiny_search(effect)):
            self._tiny[effect.task] = effect, search
            self._begin_hash_count(effect, lambda: 0)
            if not self._is_tiny_due:
                self._is_tiny_due = True
                loop.call_soon(self._run_tiny_searches)
            return
        running = runner.start(effect.puzzle, effect.nonces, effect.goal)
        self._running[effect.task] = running
        self._begin_hash_count(effect, lambda: running.snapshot().hashes)
        running.outcome.add_done_callback(on_done)
        if self._timer is None:
            self._timer = loop.call_later(ADVANCED_SECONDS, self._on_timer)

    def _begin_hash_count(self, effect: Search, hashes: Callable[[], int]) -> None:
        if self._tally is not None:
            self._tally.begin(effect, hashes)

    def _end_hash_count(self, task: int, hashes: int | None = None) -> None:
        if self._tally is not None:
            self._tally.end(task, hashes)

    def _run_tiny_searches(self) -> None:
        """The core's messages about all these results leave together."""
        results = self._run_tiny_until(monotonic() + TINY_TURN_SECONDS)
        self._deliver(islice(results, TINY_TURN_SEARCHES))
        self._is_tiny_due = bool(self._tiny)
        if self._tiny:
            asyncio.get_running_loop().call_soon(self._run_tiny_searches)

    def _run_tiny_until(self, until: float) -> Iterator[Searched]:
        """The core may start or cancel searches after each of them."""
        while self._tiny and monotonic() < until:
            effect, search = self._tiny.pop(next(iter(self._tiny)))
            searched = search()
            self._end_hash_count(effect.task, searched.stop - effect.nonces.start)
            yield searched

    def _on_timer(self) -> None:
        """Send the core the progress of all searches, and repeat pieces that are overdue."""
        loop = asyncio.get_running_loop()
        self._timer = loop.call_later(ADVANCED_SECONDS, self._on_timer) if self._running else None
        if loop.time() >= self._review_at:
            self._review_at = loop.time() + REVIEW_SECONDS
            self._runner.review()
        for task, running in list(self._running.items()):
            hashes = running.snapshot().hashes
            if hashes > self._reported.get(task, 0) and task in self._running:
                self._reported[task] = hashes
                self._deliver([Advanced(task, hashes)])

    def cancel(self, task: int, *, is_renewed: bool = False) -> None:
        """Stop a search, also if it `is_renewed`; the core gets no more events of it."""
        self._end_hash_count(task)
        self._tiny.pop(task, None)
        self._reported.pop(task, None)
        running = self._running.pop(task, None)
        if running is not None:
            running.outcome.cancel()

    def _on_search_done(self, effect: Search, future: Future[Outcome]) -> None:
        self._reported.pop(effect.task, None)
        if self._running.pop(effect.task, None) is None:
            return  # It was cancelled meanwhile.
        error = future.exception()
        if error is not None:
            self._fail(error)
        else:
            self._end_hash_count(effect.task, future.result().hashes)
            self._deliver([_searched_event(effect, future.result())])

    def close(self) -> None:
        """Stop all searches. The engine stays open: its owner closes it."""
        self._closed = True
        if self._tally is not None:
            self._tally.close()
        self._running.clear()
        self._tiny.clear()
        if self._timer is not None:
            self._timer.cancel()
        self._runner.close()
        self._one_thread.close()


def _tiny_search(effect: Search) -> Callable[[], Searched] | None:
    """A function that does the search, if that is short enough for the event loop."""
    puzzle, goal, start, stop = effect.puzzle, effect.goal, effect.nonces.start, effect.nonces.stop
    if isinstance(goal, TrialShares):
        return None
    if not is_costly(puzzle) and (stop - start) * weight_of(puzzle) <= TINY_NONCES:
        return partial(_search_inline, effect)
    if not isinstance(goal, Shares) or goal.until is None:
        return None
    hits = easy_hits(puzzle, goal.until, max(goal.limit, goal.until), start, stop)
    if hits is None or expected_shares(stop - start, goal.limit) > SHARES_MAX:
        return None
    return partial(_collect_shares, effect, hits, goal.until)


def _collect_shares(effect: Search, hits: Iterator[Proof], until: Target) -> Searched:
    shares: list[int] = []
    for hit in hits:
        shares.append(hit.nonce)
        if until.admits(hit.rank):
            return Searched(effect.task, hit.nonce + 1, tuple(shares))
    return Searched(effect.task, effect.nonces.stop, tuple(shares))


def _search_inline(effect: Search) -> Searched:
    puzzle, nonces, goal = effect.puzzle, effect.nonces, effect.goal
    if len(nonces) > FEW_NONCES or not isinstance(goal, Shares):
        return _searched_event(effect, run_search(puzzle, nonces, goal, threads=1))
    judge, shares = make_evaluator(puzzle, goal.limit, goal.until), list[int]()
    for first in range(0, len(nonces), FEW_NONCES_STEP):
        step = nonces[first : first + FEW_NONCES_STEP]
        verdict = judge(step, puzzle.digests(step))
        shares += verdict.shares
        if verdict.is_end:
            last = verdict.best.nonce
            return Searched(effect.task, last + 1, tuple(sorted({*shares, last})))
    return Searched(effect.task, nonces.stop, tuple(shares))


def _searched_event(effect: Search, outcome: Outcome) -> Searched:
    """The event for an outcome; see `nonsuch.node.Searched`."""
    nonces = list(outcome.shares)
    proof = outcome.proof
    if proof is not None and proof.nonce not in nonces[-1:]:
        nonces.append(proof.nonce)
    ended = effect.nonces.stop
    if proof is not None and outcome.ended_early:
        ended = proof.nonce + 1
    digest = proof.digest if proof is not None and effect.puzzle.function.is_slow else b""
    return Searched(effect.task, ended, tuple(nonces), digest)


class Searching(msgspec.Struct, frozen=True):
    """The engine, its slots and its workers; logged again when they change."""

    engine: str
    slots: int
    workers: int


class EventTarget(Protocol):
    """What `send_capacity` needs of a `Node`."""

    def deliver(self, events: Iterable[Event]) -> None:
        """Hand events to the core."""


def capacity_of(engine: Engine) -> Capacity:
    """The searches that an engine runs at once. Threads run one, which uses all of them."""
    if isinstance(engine, ThreadEngine):
        return Capacity(1)
    return Capacity(engine.slots(), engine.workers())


async def send_capacity(node: EventTarget, engine: Engine, emit: Callable[[object], None]) -> None:
    """Report the size of an engine to a core and to the log, now and after each change."""
    reported: Searching | None = None
    while True:
        size = Searching(engine.name, engine.slots(), engine.workers())
        if size != reported:
            reported = size
            emit(size)
            node.deliver((Received(LOCAL, capacity_of(engine)),))
        await asyncio.sleep(REVIEW_SECONDS)
