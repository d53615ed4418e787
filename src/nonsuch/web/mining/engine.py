"""The search engine of a page: pieces become tasks for its workers, and their finds become answers.

`plan` says how a browser searches a piece. The page names candidates: nonces whose hash begins with
a low word. They are hashed again here, and those that the goal wants make the answer. If one of
them ends the search, the rest of the task is halted. A piece for a GPU is several tasks, one after
the other, because a plan has a bounded size.

Browsers have no code for the few nonces with less than five digits. This server searches them, in a
thread that all pages share, before the page gets the rest.

Everything here runs in the event loop of the page's node, except that thread.
"""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Callable, Iterable
from concurrent.futures import Executor, Future
from typing import cast

from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.search.browser.webassembly import NONCES_MAX, Plan, Portion, lacks_code, plan
from nonsuch.search.engines.engine import Answer, Piece, perform
from nonsuch.search.searcher import leading_word, until_of
from nonsuch.search.trace.hashes import PORTABLE, algorithm_of
from nonsuch.web.mining.messages import CANDIDATES_MAX, TASKS_MAX, BrowserTask, Halt, TaskProgress
from nonsuch.work.goals import Goal, Lowest, Shares
from nonsuch.work.puzzle import Merit, Puzzle
from nonsuch.work.shares import share_limit

HITS_EXPECTED = 40
"""If a target is easy, a piece is cut after this many expected proofs: the first one ends it. That
none of them comes has odds of 1 in 10**17."""


class _Search:
    """A piece that the page searches, and what was found in it up to now."""

    def __init__(self, piece: Piece, future: Future[Answer]) -> None:
        self.piece = piece
        self.future = future
        self.number = 0
        """The task that the page has now."""
        self.portions: tuple[Portion, ...] = ()
        self.stop = _likely_end_nonce(piece.start, piece.stop, piece.goal)
        self.seconds = 0.0
        self.hit: int | None = None
        self.best: Merit | None = None
        self._next = piece.start
        self._until = until_of(piece.goal)
        self._shares: set[int] = set()
        self._named = 0

    @property
    def is_over(self) -> bool:
        """Whether no further task is needed."""
        return self.hit is not None or self._next >= self.stop

    def plan_next_part(self) -> Plan:
        """How to search the next nonces. Raises `LocalError` if a browser cannot."""
        stop = min(self.stop, self._next + NONCES_MAX)
        planned = _plan_search(self.piece.puzzle, self._next, stop)
        self._next, self.portions = stop, planned.portions
        return planned

    @property
    def limit(self) -> int:
        """The leading word that a hash must not exceed to be a candidate."""
        goal = self.piece.goal
        if isinstance(goal, Lowest):
            wanted = share_limit(self.stop - self.piece.start).value
        else:
            limits = (goal.limit, self._until) if isinstance(goal, Shares) else (self._until,)
            wanted = max(limit.value for limit in limits if limit is not None)
        return leading_word(self.piece.puzzle, wanted)

    def add_candidates(self, candidates: Iterable[tuple[int, int]]) -> None:
        """Add the candidates that the page names. Raises `RemoteProtocolError` for invalid ones."""
        nonces: list[int] = []
        for index, offset in candidates:
            if index >= len(self.portions) or offset >= self.portions[index].count:
                raise RemoteProtocolError(f"candidate {index}, {offset} is outside its task")
            nonces.append(int(self.portions[index].first) + offset)
        self._named += len(nonces)
        if self._named > CANDIDATES_MAX:
            raise RemoteProtocolError(f"more than {CANDIDATES_MAX} candidates in one task")
        self.add(nonces)

    def add(self, nonces: Iterable[int]) -> None:
        """Hash these nonces, and keep those that the goal wants."""
        puzzle, goal, until = self.piece.puzzle, self.piece.goal, self._until
        ordered = sorted(set(nonces))
        for nonce, digest in zip(ordered, puzzle.digests(ordered), strict=True):
            rank = puzzle.rank(digest)
            if self.best is None or (rank, nonce) < self.best:
                self.best = rank, nonce
            if isinstance(goal, Shares) and goal.limit.admits(rank):
                self._shares.add(nonce)
            if until is not None and until.admits(rank) and (self.hit is None or nonce < self.hit):
                self.hit = nonce

    def answer(self) -> Answer:
        """The answer, after everything before the hit, or up to `stop`, was searched."""
        stop = self.stop if self.hit is None else self.hit + 1
        best = None if self.best is None else self.best[1]
        return Answer(
            proof=best if isinstance(self.piece.goal, Lowest) else self.hit,
            best=best,
            shares=tuple(sorted(nonce for nonce in self._shares if nonce < stop)),
            covered=((self.piece.start, stop),),
            hashes=stop - self.piece.start,
            seconds=self.seconds,
            stopped=False,
            ended_early=self.hit is not None,
        )


def _likely_end_nonce(start: int, stop: int, goal: Goal) -> int:
    """Where the search of a range can stop: a proof almost certainly ends it before that."""
    until = until_of(goal)
    return stop if until is None else min(stop, start + HITS_EXPECTED * until.work)


def can_search(puzzle: Puzzle, nonces: range, goal: Goal) -> bool:
    """Whether a page and this server together can do this search.

    With a function that pages lack, this server would search a short range alone, in their name.
    """
    stop = _likely_end_nonce(nonces.start, nonces.stop, goal)
    return algorithm_of(puzzle) in PORTABLE and not lacks_code(puzzle, nonces.start, stop)


class TabEngine(Executor):
    """The workers of one page, see `nonsuch.search.engines.engine.Engine`.

    `size` is their number. `send` sends a message to the page. `beside` runs the short searches of
    this server. `on_best` gets the merit of the best nonce of each finished piece.
    """

    name = "browser"

    def __init__(
        self,
        size: int,
        send: Callable[[BrowserTask | Halt], None],
        beside: Executor,
        on_best: Callable[[Puzzle, Merit], None],
    ) -> None:
        self.executor: Executor = self
        self.size = size
        self.busy_since = 0.0
        self._send = send
        self._beside = beside
        self._on_best_found = on_best
        self._searches: dict[int, _Search] = {}
        self._number = 0

    def slots(self) -> int:
        """One for each worker of the page."""
        return self.size

    def workers(self) -> int:
        """1: the device."""
        return 1

    @property
    def is_busy(self) -> bool:
        """Whether the page has anything to search."""
        return bool(self._searches)

    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Have the page search a piece.

        Raises `LocalError` for any other call, for too many pieces, and for a puzzle that browsers
        have no code for.
        """
        piece = args[0] if args else None
        if not isinstance(piece, Piece):
            raise LocalError("a browser can only search")
        if len(self._searches) >= TASKS_MAX:
            raise LocalError(f"limit of {TASKS_MAX} pieces for one browser reached")
        future: Future[Answer] = Future()
        search = _Search(piece, future)
        planned = search.plan_next_part()
        if not self._searches:
            self.busy_since = asyncio.get_running_loop().time()
        self._start_task(search, planned)
        # The spreader cancels the pieces that it does not need any more.
        future.add_done_callback(functools.partial(self._forget_or_halt_search, search))
        return cast("Future[T]", future)

    def _start_task(self, search: _Search, planned: Plan) -> None:
        """Make a task of the next part of a piece.

        It has a new number, so that a report which comes twice ends no other task.
        """
        self._number += 1
        search.number = self._number
        self._searches[search.number] = search
        if planned.rest:
            self._search_on_server(search, planned.rest)
        else:
            self._send(BrowserTask(search.number, search.limit, search.portions))

    def _search_on_server(self, search: _Search, ranges: tuple[tuple[int, int], ...]) -> None:
        loop = asyncio.get_running_loop()
        task = loop.run_in_executor(self._beside, _find_candidates, search.piece, ranges)
        task.add_done_callback(functools.partial(self._on_server_search_done, search))

    def _on_server_search_done(self, search: _Search, task: asyncio.Future[list[int]]) -> None:
        """Send the page what is left of this part."""
        if search.future.done() or task.cancelled():
            return
        if (error := task.exception()) is not None:
            search.future.set_exception(error)
            return
        search.add(task.result())
        if (hit := search.hit) is not None:
            search.portions = tuple(part for part in search.portions if int(part.first) < hit)
        if search.portions:
            self._send(BrowserTask(search.number, search.limit, search.portions))
        else:
            self._continue_or_answer(search)

    def on_progress(self, progress: TaskProgress) -> None:
        """Apply the page's report on a task. Raises `RemoteProtocolError` if it cannot be true."""
        search = self._searches.get(progress.task)
        if search is None:
            return  # It was halted, and the page did not know it yet.
        if progress.error:
            search.future.set_exception(LocalError(f"the browser cannot search: {progress.error}"))
            return
        search.add_candidates(progress.found)
        if search.hit is not None and not progress.done:
            self._send(Halt(progress.task))
        if search.hit is not None or progress.done:
            search.seconds += progress.seconds
            self._continue_or_answer(search)

    def _continue_or_answer(self, search: _Search) -> None:
        if search.is_over:
            if search.best is not None:
                self._on_best_found(search.piece.puzzle, search.best)
            search.future.set_result(search.answer())
            return
        try:
            planned = search.plan_next_part()
        except LocalError as error:
            search.future.set_exception(error)
            return
        del self._searches[search.number]
        self._start_task(search, planned)

    def _forget_or_halt_search(self, search: _Search, future: Future[Answer]) -> None:
        del self._searches[search.number]
        if future.cancelled():
            self._send(Halt(search.number))

    def halt(self, job: str) -> None:
        """Stop all pieces of this job."""
        for search in list(self._searches.values()):
            if search.piece.job == job:
                search.future.cancel()

    def close(self) -> None:
        """Stop all pieces. Safe to call twice."""
        for search in list(self._searches.values()):
            search.future.cancel()

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Stop all pieces; see `Executor`."""
        self.close()


def _plan_search(puzzle: Puzzle, start: int, stop: int) -> Plan:
    """How to search a range. Raises `LocalError` if a browser cannot."""
    planned = plan(puzzle, start, stop)
    if planned is not None:
        return planned
    if not lacks_code(puzzle, start, stop):
        return Plan((), ((start, stop),))
    raise LocalError("browsers have no code for the puzzle of this job")


def _find_candidates(piece: Piece, ranges: tuple[tuple[int, int], ...]) -> list[int]:
    """All nonces of these ranges that can matter for a piece, searched in this thread."""
    nonces: list[int] = []
    for start, stop in ranges:
        answer = perform(piece._replace(start=start, stop=stop))
        nonces += answer.shares
        nonces += [nonce for nonce in (answer.proof, answer.best) if nonce is not None]
    return nonces
