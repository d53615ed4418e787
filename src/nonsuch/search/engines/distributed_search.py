"""Searches on an engine: sending pieces, collecting answers, and repeating lost pieces.

For all searches together, twice as many pieces as slots are in flight: each slot works on one, and
another one waits for it. So a slot is never idle, and a lost slot costs little. `pieces.py` cuts
the searches, and checks and merges the answers.

**A piece that does not come back is sent to another slot.** Executors themselves repeat pieces that
they know to be lost. They do not notice a worker that is frozen or hangs. So a piece that takes ten
times as long as expected is sent again, and the first answer counts. A piece whose answer is
invalid is sent again too.

If the workers share this machine's memory, all pieces in flight must fit into `hash_memory`.
"""

from __future__ import annotations

import functools
import logging
import secrets
import threading
from collections.abc import Callable
from concurrent.futures import CancelledError, Future, InvalidStateError
from concurrent.futures import TimeoutError as NotYet
from contextlib import suppress
from time import monotonic

from nonsuch.errors import LocalError
from nonsuch.search.engines import engine as engines
from nonsuch.search.engines.engine import SLOTS_MAX, Answer, Piece, PieceEngine, perform
from nonsuch.search.engines.pieces import WINDOW, Flight, SplitSearch, WorkerSpeed, validate_answer
from nonsuch.search.findings import Findings, Outcome
from nonsuch.search.halt import Halt
from nonsuch.search.machine import hash_memory
from nonsuch.search.progress import Progress
from nonsuch.search.scrypt.scanner import memory_for, tables_for
from nonsuch.search.searcher import PROGRESS_SECONDS, Searcher
from nonsuch.search.segments import warn_of_slow_way
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.work.goals import Goal
from nonsuch.work.nonce import NonceEncoding
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.questions import check_range

PROBES_MAX = 64
"""Pieces in flight while they still grow: more would only keep a scheduler busy."""

OVERDUE_A_SLOT_MAX = 4
"""Overdue pieces per slot that may be sent again. If all pieces are overdue, probably the scheduler
is frozen and not its workers; it must not get more and more pieces."""

FAILURES_MAX = 10
"""A search fails after more failed pieces in a row than this."""

_CANCELLED = "keep the executor open during a search, and do not cancel its futures"

REVIEW_SECONDS = 1.0
"""How often `PieceDispatcher.review` should be called."""

HALT_SECONDS = 1.0
"""How long a halted search waits for the last answers of its workers, beside two hashes."""

SPEEDS_MAX = 1024
"""Kinds of puzzles whose speed is kept. Each salt of a function makes another kind."""

_log = logging.getLogger(__name__)


class PieceDispatcher:
    """All searches on one engine. Every method may be called from any thread.

    `clock` gives monotonic seconds; pieces become overdue by it.
    """

    def __init__(self, engine: PieceEngine, clock: Callable[[], float] = monotonic) -> None:
        self._engine = engine
        self._clock = clock
        self._lock = threading.Lock()
        self._searches: dict[str, SplitSearch] = {}
        self._ready: dict[str, SplitSearch] = {}
        self._speeds = BoundedDict[tuple[str, object], WorkerSpeed](SPEEDS_MAX)
        self._memory = 0
        self._in_flight = 0
        self._overdue = 0
        self._is_sending = False
        self._must_send = False

    def serves(self, puzzle: Puzzle) -> bool:
        """False if the workers cannot get the class of its nonce: this process must search then."""
        kind = type(puzzle.nonce)
        if kind in NonceEncoding.__args__ or engines.can_send(self._engine, puzzle.nonce):
            return True
        reason = f"workers cannot import the class {kind.__name__}; define it in a module"
        warn_of_slow_way(reason, "this process alone")
        return False

    def start(self, puzzle: Puzzle, nonces: range, goal: Goal) -> SplitSearch:
        """Begin a search, which ends early if its outcome is cancelled.

        Raises `LocalError` for nonces that the puzzle cannot hold, and for a function that the
        workers cannot get.
        """
        check_range(puzzle, nonces)
        engines.check_sendable(self._engine, puzzle)
        with self._lock:
            job = f"nonsuch-{secrets.token_hex(12)}"
            merged = Findings(nonces.start, max(nonces.start, nonces.stop), goal)
            kind = puzzle.kind, puzzle.hash  # Functions of the program's own may have one name.
            speed = self._speeds[kind] = self._speeds.get(kind) or WorkerSpeed(puzzle)
            search = SplitSearch(job, puzzle, merged, speed, self._lock, nonces.start)
            search.memory = memory_for(puzzle, tables_for(puzzle))
            self._searches[job] = self._ready[job] = search
            is_over = search.is_over
        search.outcome.add_done_callback(lambda _: self._end_search(search, lambda _: None))
        if is_over:
            self.stop(search)
        self._send_pieces()
        return search

    def halt(self, search: SplitSearch) -> None:
        """Stop a search. It ends once its workers have sent what they have found."""
        with self._lock:
            search.is_halted = True
            is_over = search.is_over
        self._engine.halt(search.job)
        if is_over:
            self.stop(search)

    def stop(self, search: SplitSearch) -> None:
        """End a search with the answers so far."""
        self._end_search(search, search.outcome.set_result)

    def review(self) -> None:
        """Send overdue pieces again, and more pieces if there are more slots."""
        now, overdue_max = self._clock(), OVERDUE_A_SLOT_MAX * self.slot_count()
        with self._lock:
            for search in self._searches.values():
                for flight in search.flights.values():
                    if self._overdue >= overdue_max:
                        break
                    if not flight.is_overdue and search.is_overdue(flight, now):
                        flight.is_overdue = True
                        self._in_flight -= 1
                        self._overdue += 1
                        search.to_resend.append(flight.piece)
                        self._ready[search.job] = search
        self._send_pieces()

    def close(self) -> None:
        """Cancel all searches."""
        with self._lock:
            self._ready.clear()
            searches = list(self._searches.values())
        for search in searches:
            search.outcome.cancel()

    # Sending pieces.

    def _send_pieces(self) -> None:
        """Send as many pieces as there is room for.

        If another call is already doing that, it will check once more. So an answer that
        comes while its piece is being sent does not cause a recursion.
        """
        with self._lock:
            self._must_send = True
            if self._is_sending:
                return
            self._is_sending = True
        try:
            while self._must_send_again():
                while (task := self._next_piece()) is not None:
                    self._submit_piece(*task)
        except BaseException:
            self._is_sending = False
            raise

    def _must_send_again(self) -> bool:
        with self._lock:
            self._is_sending, self._must_send = self._must_send, False
            return self._is_sending

    def _submit_piece(self, search: SplitSearch, piece: Piece) -> None:
        try:
            future = engines.submit_to(self._engine.executor, perform, piece)
        except Exception as error:  # noqa: BLE001  # set in the outcome
            with self._lock:
                self._in_flight -= 1
                self._memory -= self._piece_memory(search)
            self._fail_search(search, error)
            return
        if self._track_sent_piece(search, piece, future):
            future.add_done_callback(functools.partial(self._on_piece_done, search))
        elif not future.cancel():
            self._engine.halt(search.job)
        if memory := self._piece_memory(search):  # Also for an ended search, until its piece ends.
            future.add_done_callback(lambda _: self._release_memory(memory))

    def _piece_memory(self, search: SplitSearch) -> int:
        """What a piece needs of the memory of this machine."""
        return search.memory if getattr(self._engine, "shares_memory", False) else 0

    def _release_memory(self, memory: int) -> None:
        with self._lock:
            self._memory -= memory
        self._send_pieces()

    def slot_count(self) -> int:
        """The slots of the engine that get pieces."""
        return min(self._engine.slots(), SLOTS_MAX)

    def _next_piece(self) -> tuple[SplitSearch, Piece] | None:
        """The next piece. Searches take turns."""
        slots = self.slot_count()
        with self._lock:
            while self._in_flight < slots * WINDOW and (search := self._pick_search(slots)):
                del self._ready[search.job]
                piece = search.next_piece(slots, len(self._searches))
                if piece is not None:
                    self._in_flight += 1
                    self._memory += self._piece_memory(search)
                    self._ready[search.job] = search
                    return search, piece
        return None

    def _pick_search(self, slots: int) -> SplitSearch | None:
        may_probe, is_full = self._in_flight < PROBES_MAX, False
        unknown = set[WorkerSpeed]()  # Thousands of leases may wait for the same speed.
        for search in self._ready.values():
            if search.speed in unknown:
                continue
            if not may_probe and search.is_probing(slots, len(self._searches)):
                unknown.add(search.speed)
                continue
            if not (memory := self._piece_memory(search)) or not self._memory:
                return search  # If a function does not fit even alone, a worker says so.
            # If a search waits for memory, those behind it must not take what becomes free.
            is_full = is_full or self._memory + memory > hash_memory()
            if not is_full:
                return search
        return None

    def _track_sent_piece(self, search: SplitSearch, piece: Piece, future: Future[Answer]) -> bool:
        """Record that a piece was sent. False if its search has ended meanwhile."""
        with self._lock:
            if search.job not in self._searches or search.is_halted:
                self._in_flight -= 1
                return False
            search.flights[future] = Flight(piece, self._clock())
            return True

    # Answers.

    def _on_piece_done(self, search: SplitSearch, future: Future[Answer]) -> None:
        with self._lock:
            flight = search.flights.pop(future, None)
            if flight is None:
                return  # The search has ended.
            self._free_slot_of(flight)
        error = CancelledError(_CANCELLED) if future.cancelled() else future.exception()
        if isinstance(error, LocalError):
            self._fail_search(search, error)
        else:
            answer = None if error is not None else future.result()
            self._merge_answer(search, flight, answer, error)
        self._send_pieces()

    def _free_slot_of(self, flight: Flight) -> None:
        self._in_flight -= not flight.is_overdue
        self._overdue -= flight.is_overdue

    def _merge_answer(
        self, search: SplitSearch, sent: Flight, answer: Answer | None, error: BaseException | None
    ) -> None:
        claim = validate_answer(sent.piece, answer)
        with self._lock:
            search.add_answer(sent, claim, self._clock())
            if search.job in self._searches:
                self._ready[search.job] = search
            is_over, failures = search.is_over, search.failures
        if is_over:
            self.stop(search)
        elif failures > FAILURES_MAX:
            self._fail_search(search, error)

    def _fail_search(self, search: SplitSearch, error: BaseException | None) -> None:
        """End a search whose engine fails, with this error or with invalid answers."""
        if isinstance(error, LocalError):
            failure = error
        else:
            reason = "its answers are invalid" if error is None else engines.reason_of(error)
            failure = LocalError(f"the engine {self._engine.name} fails: {reason}")
        self._end_search(search, lambda _: search.outcome.set_exception(failure))

    def _end_search(self, search: SplitSearch, settle: Callable[[Outcome], None]) -> None:
        with self._lock:
            if self._searches.pop(search.job, None) is None:
                return
            self._ready.pop(search.job, None)
            outcome = search.result()
            flights, search.flights = search.flights, {}
            for flight in flights.values():
                self._free_slot_of(flight)
        with suppress(InvalidStateError):  # It was cancelled meanwhile.
            settle(outcome)
        if flights:
            self._engine.halt(search.job)
        for future in flights:
            future.cancel()
        self._send_pieces()


def search_on(
    engine: PieceEngine,
    puzzle: Puzzle,
    nonces: range,
    goal: Goal,
    *,
    progress: Callable[[Progress], None] | None = None,
    halt: Halt | None = None,
) -> Outcome:
    """`nonsuch.search.searcher.search`, on an engine.

    `halt.set()`, from any thread, ends the search within about a second and a hash: the outcome has
    what the workers have found until then.

    Raises the same as `search`, and `LocalError` if the engine fails.
    """
    dispatcher = PieceDispatcher(engine)
    if not dispatcher.serves(puzzle):
        return Searcher(puzzle, nonces, goal, halt=halt).run(progress)
    search = dispatcher.start(puzzle, nonces, goal)
    try:
        outcome = _await_search(dispatcher, search, progress, Halt() if halt is None else halt)
    finally:
        dispatcher.close()
    if progress is not None:
        progress(search.snapshot())
    return outcome


def _await_search(
    dispatcher: PieceDispatcher,
    search: SplitSearch,
    progress: Callable[[Progress], None] | None,
    halt: Halt,
) -> Outcome:
    review_at, stop_at, had_slots = 0.0, None, True
    while True:
        with suppress(NotYet):
            return search.outcome.result(PROGRESS_SECONDS)
        if progress is not None:
            progress(search.snapshot())
        now = monotonic()
        if now >= review_at:
            review_at = now + REVIEW_SECONDS
            dispatcher.review()
            has_slots = dispatcher.slot_count() > 0
            if had_slots and not has_slots:
                _log.warning("the cluster has no usable worker; waiting for one to join")
            had_slots = has_slots
        if halt and stop_at is None:
            stop_at = now + HALT_SECONDS + 2 * search.puzzle.function.seconds
            dispatcher.halt(search)
        elif stop_at is not None and now >= stop_at:
            dispatcher.stop(search)
