"""Worker processes that hash for the threads of a long search without generated code.

`hashlib` keeps Python's interpreter lock for short messages, so threads alone would use one
processor. scrypt and argon2id release it, but with small parameters many threads would wait for it
between their hashes. Here a thread sends each stripe to a *hasher*, and waits for the candidates.

All searches of a program share the hashers. No search waits for them to start: it hashes by itself
until one is ready, and again if all are lost. A hasher ends when it was not used for some time.
"""

from __future__ import annotations

import atexit
import logging
import subprocess
import threading
from collections import deque
from functools import partial
from math import inf
from time import monotonic
from typing import cast

from nonsuch.errors import LocalError
from nonsuch.search.halt import Halt
from nonsuch.search.scanners import HASHLIB_STEP_NONCES, HashlibScanner, Hits, hits_of
from nonsuch.search.semaphore import FairSemaphore
from nonsuch.support.basics.once_log import log_once
from nonsuch.support.subprocesses.interpreters import has_python
from nonsuch.support.subprocesses.refused_threads import start_if_allowed
from nonsuch.support.subprocesses.worker import Worker, WorkerLost
from nonsuch.support.system.forks import after_fork
from nonsuch.work.nonce import NonceEncoding
from nonsuch.work.puzzle import Puzzle

WORTH_NONCES = 500_000
"""What one thread hashes in about 0.5 s. A hasher takes half of that to start."""

HASH_SECONDS_MAX = 0.005
"""With a slower hash, even some hundred threads rarely wait for the interpreter lock."""

HASHER_BYTES = 32 << 20
"""The memory of one, with some room."""

IDLE_SECONDS = 30.0
"""A hasher ends if it was not used for this long, or for up to twice as long."""

PAUSE_SECONDS = 10.0
"""How long no hasher is started after one was lost, or could not start."""

POLL_SECONDS = 0.25
POLLS_MAX = 80
"""A hasher that is silent for 20 s is frozen. Counted and not timed: Ctrl-Z stops both ends."""

_log = logging.getLogger(__name__)


def hashers_serve(puzzle: Puzzle) -> bool:
    """Whether hashers should search this puzzle. They run no code of the program's own."""
    if not isinstance(puzzle.hash, str) or puzzle.function.seconds > HASH_SECONDS_MAX:
        return False
    return has_python() and type(puzzle) is Puzzle and type(puzzle.nonce) in NonceEncoding.__args__


class _Hasher(Worker):
    """One process, for one thread at a time."""

    def __init__(self) -> None:
        super().__init__(output=subprocess.DEVNULL)
        self.was_used = False
        self.ended = threading.Event()
        self._puzzle: Puzzle | None = None

    def hits(self, puzzle: Puzzle, nonces: range, ceiling: int, halt: Halt) -> Hits:
        """As `hits_of`. Raises `LocalError`. After a halt it waits as long as a stripe may take."""
        self.send(partial(_find_hits, None if puzzle is self._puzzle else puzzle, nonces, ceiling))
        self._puzzle = puzzle
        for _ in range(POLLS_MAX):
            if self.has_reply(POLL_SECONDS):
                reply = self.receive()
                if reply.error is not None:  # The caller hashes by itself then.
                    raise WorkerLost(repr(reply.error))
                return cast(Hits, reply.result)
            if halt:
                break
        raise WorkerLost("it does not answer")


class HasherPool:
    """The hashers of this process. Each has a thread here, which starts it and ends it."""

    def __init__(self) -> None:
        self._reset()
        atexit.register(self.close)
        after_fork(self._reset)

    def _reset(self) -> None:
        self._lock = threading.Lock()
        self._threads: list[threading.Thread] = []
        self._started: set[_Hasher] = set()
        self._ready: set[_Hasher] = set()
        self._idle: deque[_Hasher] = deque()
        self._free_count = FairSemaphore()
        self._closing = Halt()
        self._pause_end = -inf

    def __len__(self) -> int:
        """How many are ready."""
        return len(self._ready)

    def want(self, count: int) -> None:
        """Begin to start as many as are missing."""
        with self._lock:
            self._threads = [thread for thread in self._threads if thread.is_alive()]
            while len(self._threads) < count and monotonic() >= self._pause_end:
                name = "nonsuch-hasher"
                thread = threading.Thread(target=self._run_hasher, name=name, daemon=True)
                if not start_if_allowed(thread):
                    return
                self._threads.append(thread)

    def hits(self, puzzle: Puzzle, nonces: range, ceiling: int, halt: Halt) -> Hits | None:
        """As `hits_of`, by the next free hasher. None if it is lost, or if no hasher runs."""
        if not self._free_count.acquire(1, lambda: halt or not self._ready):
            return None
        hasher = self._idle.pop()  # The latest: those that are not needed stay unused, and end.
        hasher.was_used = True
        try:
            hits = hasher.hits(puzzle, nonces, ceiling, halt)
        except BaseException as error:
            self._ready.discard(hasher)
            hasher.ended.set()
            if not isinstance(error, LocalError):
                raise
            self._back_off_spawning(error, halt)
            return None
        self._release_hasher(hasher)
        return hits

    def close(self) -> None:
        """End all of them, and wait for that. A later search starts others."""
        with self._lock:
            self._closing.set()
            for hasher in [*self._started]:
                hasher.kill()
                hasher.ended.set()
            while self._threads:
                self._threads.pop().join()
            self._idle.clear()
            self._free_count, self._closing, self._pause_end = FairSemaphore(), Halt(), -inf

    def _release_hasher(self, hasher: _Hasher) -> None:
        self._idle.append(hasher)
        self._free_count.release(1)

    def _run_hasher(self) -> None:
        try:
            hasher = _Hasher()
        except LocalError as error:
            self._back_off_spawning(error, self._closing)
            return
        self._started.add(hasher)
        try:
            hasher.hits(Puzzle(), range(0), 0, self._closing)  # It imports this file.
            self._ready.add(hasher)
            self._release_hasher(hasher)
            while not (
                self._closing or hasher.ended.wait(IDLE_SECONDS) or self._retire_if_idle(hasher)
            ):
                hasher.was_used = False
        except LocalError as error:
            self._back_off_spawning(error, self._closing)
        finally:
            self._ready.discard(hasher)
            hasher.end()
            self._started.discard(hasher)

    def _retire_if_idle(self, hasher: _Hasher) -> bool:
        """Take a hasher away from the searches, if none has used it."""
        if hasher.was_used or not self._free_count.acquire(1, lambda: True):
            return False
        try:
            self._idle.remove(hasher)
        except ValueError:  # A search has taken it just now.
            self._free_count.release(1)
            return False
        return True

    def _back_off_spawning(self, error: LocalError, halt: Halt) -> None:
        if not (halt or self._closing):
            self._pause_end = monotonic() + PAUSE_SECONDS
            text = f"searching with fewer processors, because a worker process failed: {error}"
            log_once(_log.warning, text)


hashers = HasherPool()


class HasherScanner(HashlibScanner):
    """Has a hasher search all that is left. If that is lost, it takes a step by itself."""

    def _hash_step(self, stop: int, ceiling: int) -> tuple[int, Hits]:
        hits = hashers.hits(self._puzzle, range(self.position, stop), ceiling, self._halt)
        return super()._hash_step(stop, ceiling) if hits is None else (stop, hits)


# In the worker.


_latest: deque[Puzzle] = deque(maxlen=1)


def _find_hits(puzzle: Puzzle | None, nonces: range, ceiling: int) -> Hits:
    """A puzzle may be long, so it is sent once. None stands for the latest one."""
    if puzzle is not None:
        _latest.append(puzzle)
    found: list[int] = []
    digests: list[bytes] = []
    for start in range(0, len(nonces), HASHLIB_STEP_NONCES):
        hits = hits_of(_latest[0], nonces[start : start + HASHLIB_STEP_NONCES], ceiling)
        found += hits[0]
        digests += hits[1]
    return found, digests
