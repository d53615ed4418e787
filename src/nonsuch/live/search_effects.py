"""`Search` effects, carried out on an engine or on threads of this process.

On threads, each search uses all of them, and several searches share the processors
(`nonsuch.search.engines.local`). On any other engine a search is cut into pieces
(`nonsuch.search.engines.distributed_search`). The core may then run as many searches at once as it wants: it
was told how many slots there are.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from typing import Protocol

import msgspec

from nonsuch.errors import LocalError
from nonsuch.node import LOCAL, Advanced, Capacity, Event, Received, Search, Searched
from nonsuch.search.candidates import judge_of
from nonsuch.search.engines.distributed_search import REVIEW_SECONDS, Spreader
from nonsuch.search.engines.engine import Engine, PieceEngine
from nonsuch.search.engines.local import ThreadEngine, ThreadSearch, ThreadSearches
from nonsuch.search.engines.pieces import Spread
from nonsuch.search.findings import Outcome
from nonsuch.search.hash_cost import is_costly, weight_of
from nonsuch.search.searcher import run_search
from nonsuch.system.clock import monotonic
from nonsuch.tally import Tally
from nonsuch.work.goals import Shares

WANTED_MAX = 2**13
"""Searches that a core may start at once: two for each of 2,048 slots, and as many that were just
cancelled."""

TINY_NONCES = 1024
"""The event loop searches this many fast hashes itself, in a millisecond at most. To pass them to a
thread and back would take about as long."""

FEW_NONCES = 256
FEW_NONCES_STEP = 32
"""`hashlib` hashes this many nonces sooner than a search is set up, in steps of this size."""

TINY_TURN_SECONDS = 0.005
"""How long it does one such search after the other, before it reads from its peers again."""

ADVANCED_SECONDS = 0.5
"""How often a core is told how far a search is."""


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
        self._way: Spreader | ThreadSearches
        if isinstance(engine, PieceEngine):
            self._way = Spreader(engine)
        elif isinstance(engine, ThreadEngine):
            self._way = ThreadSearches(engine.threads, engine.gpus)
        else:
            self._way = ThreadSearches(threads)
        self._own = ThreadSearches(1)
        self._deliver = deliver
        self._fail = fail
        self._tally = tally
        self._running: dict[int, Spread | ThreadSearch] = {}
        self._tiny: dict[int, Search] = {}
        self._is_tiny_due = False
        self._told: dict[int, int] = {}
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

        def tell(future: Future[Outcome]) -> None:
            if not future.cancelled():
                loop.call_soon_threadsafe(self._ended, effect, future)

        way = self._own if effect.needs_no_worker else self._way
        if isinstance(way, Spreader) and not way.serves(effect.puzzle):
            way = self._own
        if isinstance(way, ThreadSearches) and _is_tiny(effect):
            self._tiny[effect.task] = effect
            self._count_begin(effect, lambda: 0)
            if not self._is_tiny_due:
                self._is_tiny_due = True
                loop.call_soon(self._search_tiny)
            return
        running = way.start(effect.puzzle, effect.nonces, effect.goal)
        self._running[effect.task] = running
        self._count_begin(effect, lambda: running.snapshot().hashes)
        running.outcome.add_done_callback(tell)
        if self._timer is None:
            self._timer = loop.call_later(ADVANCED_SECONDS, self._look)

    def _count_begin(self, effect: Search, hashes: Callable[[], int]) -> None:
        if self._tally is not None:
            self._tally.begin(effect, hashes)

    def _count_end(self, task: int, hashes: int | None = None) -> None:
        if self._tally is not None:
            self._tally.end(task, hashes)

    def _search_tiny(self) -> None:
        """The core's messages about all these results leave together."""
        self._deliver(self._tiny_results(monotonic() + TINY_TURN_SECONDS))
        self._is_tiny_due = bool(self._tiny)
        if self._tiny:
            asyncio.get_running_loop().call_soon(self._search_tiny)

    def _tiny_results(self, until: float) -> Iterator[Searched]:
        """The core may start or cancel searches after each of them."""
        while self._tiny and monotonic() < until:
            effect = self._tiny.pop(next(iter(self._tiny)))
            searched = _searched_at_once(effect)
            self._count_end(effect.task, searched.stop - effect.nonces.start)
            yield searched

    def _look(self) -> None:
        """Tell the core how far all searches are, and repeat pieces that are overdue."""
        loop = asyncio.get_running_loop()
        self._timer = loop.call_later(ADVANCED_SECONDS, self._look) if self._running else None
        if loop.time() >= self._review_at:
            self._review_at = loop.time() + REVIEW_SECONDS
            self._way.review()
        for task, running in list(self._running.items()):
            hashes = running.snapshot().hashes
            if hashes > self._told.get(task, 0) and task in self._running:
                self._told[task] = hashes
                self._deliver([Advanced(task, hashes)])

    def cancel(self, task: int) -> None:
        """Stop a search; the core gets no more events of it."""
        self._count_end(task)
        self._tiny.pop(task, None)
        self._told.pop(task, None)
        running = self._running.pop(task, None)
        if running is not None:
            running.outcome.cancel()

    def _ended(self, effect: Search, future: Future[Outcome]) -> None:
        """Tell the core the result of a search, or the node its error."""
        self._told.pop(effect.task, None)
        if self._running.pop(effect.task, None) is None:
            return  # It was cancelled meanwhile.
        error = future.exception()
        if error is not None:
            self._fail(error)
        else:
            self._count_end(effect.task, future.result().hashes)
            self._deliver([_searched(effect, future.result())])

    def close(self) -> None:
        """Stop all searches. The engine stays open: its owner closes it."""
        self._closed = True
        if self._tally is not None:
            self._tally.close()
        self._running.clear()
        self._tiny.clear()
        if self._timer is not None:
            self._timer.cancel()
        self._way.close()
        self._own.close()


def _is_tiny(effect: Search) -> bool:
    puzzle, count = effect.puzzle, effect.nonces.stop - effect.nonces.start
    return not is_costly(puzzle) and count * weight_of(puzzle) <= TINY_NONCES


def _searched_at_once(effect: Search) -> Searched:
    puzzle, nonces, goal = effect.puzzle, effect.nonces, effect.goal
    if len(nonces) > FEW_NONCES or not isinstance(goal, Shares):
        return _searched(effect, run_search(puzzle, nonces, goal, threads=1))
    judge, shares = judge_of(puzzle, goal.limit, goal.until), list[int]()
    for first in range(0, len(nonces), FEW_NONCES_STEP):
        step = nonces[first : first + FEW_NONCES_STEP]
        verdict = judge(step, puzzle.digests(step))
        shares += verdict.shares
        if verdict.is_end:
            last = verdict.best.nonce
            return Searched(effect.task, last + 1, tuple(sorted({*shares, last})))
    return Searched(effect.task, nonces.stop, tuple(shares))


def _searched(effect: Search, outcome: Outcome) -> Searched:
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


# The size of an engine.


class Searching(msgspec.Struct, frozen=True):
    """The engine, its slots and its workers; logged again when they change."""

    engine: str
    slots: int
    workers: int


class Delivering(Protocol):
    """What `tell_capacity` needs of a `Node`."""

    def deliver(self, events: Iterable[Event]) -> None:
        """Hand events to the core."""


def capacity_of(engine: Engine) -> Capacity:
    """The searches that an engine runs at once. Threads run one, which uses all of them."""
    if isinstance(engine, ThreadEngine):
        return Capacity(1)
    return Capacity(engine.slots(), engine.workers())


async def tell_capacity(node: Delivering, engine: Engine, tell: Callable[[object], None]) -> None:
    """Report the size of an engine to a core and to the log, now and after each change."""
    reported: Searching | None = None
    while True:
        now = Searching(engine.name, engine.slots(), engine.workers())
        if now != reported:
            reported = now
            tell(now)
            node.deliver((Received(LOCAL, capacity_of(engine)),))
        await asyncio.sleep(REVIEW_SECONDS)
