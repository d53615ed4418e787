"""Generated code that is in memory, and code that is got beside the search.

To load code from disk takes some 0.1 s, and to compile it up to a second. So no search waits
for code: it uses what is in memory, and a thread gets what is missing. That costs processor time
too, and an interpreter that exits waits for it. So it begins when it pays: once as many nonces were
searched without the code as could have been hashed in the time that it takes to get it.
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable, Hashable
from functools import partial

from nonsuch.errors import KernelUnavailable, LocalError
from nonsuch.search.cpu import backends
from nonsuch.search.cpu.backends import COMPILED_MAX, FEATURES_VARIABLE, Kernel
from nonsuch.search.cpu.generic_kernel import GeneralCode
from nonsuch.search.trace.hashes.algorithm import Algorithm, State
from nonsuch.search.trace.hashes.sha256 import SHA256
from nonsuch.search.trace.layouts import Layout
from nonsuch.search.trace.midstates import midstate
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.support.subprocesses.refused_threads import start_if_allowed
from nonsuch.support.system.forks import free_in_forks

CODE_WORTH_NONCES = 150_000
"""What `hashlib` hashes in 0.1 s, and what is worth getting faster code."""

FIRST_KERNEL_WORTH_NONCES = 1_000_000
"""What the general code hashes in the time that it takes to get a kernel."""

CALIBRATION_WORTH_NONCES = 2**28
"""Some seconds of a kernel. A calibration takes about a second, and may raise the rate by 20 %."""

RETIME_SECONDS = 5.0
"""From the first use of a kernel until it is timed again, which takes one thread some 0.3 s."""


class _CacheEntry[T]:
    """What is known of one key."""

    def __init__(self) -> None:
        self.nonces = 0
        self.since = time.monotonic()
        self.value: T | None = None
        self.error: LocalError | None = None


class CodeLoader[K: Hashable, T]:
    """Code by key, made by `make`, for the processor features that the environment allows.

    It is worth making once `worth_nonces` were searched without it, the first of them at least
    `worth_seconds` ago. The program waits at its end for code that is being made, unless that
    `is_daemon`: an interpreter that exits under a running compiler would crash.
    """

    def __init__(
        self,
        make: Callable[[K], T],
        worth_nonces: int = CODE_WORTH_NONCES,
        *,
        worth_seconds: float = 0,
        is_daemon: bool = False,
    ) -> None:
        self._make = make
        self._is_daemon = is_daemon
        self._worth_nonces, self._worth_seconds = worth_nonces, worth_seconds
        self._entries = BoundedDict[tuple[K, str | None], _CacheEntry[T]](COMPILED_MAX)
        self._lock = free_in_forks(threading.Lock())
        self._making = free_in_forks(threading.Lock())

    def get(self, key: K) -> T | None:
        """The code, if it is in memory.

        Raises `LocalError` for features that make no sense, once that is known.
        """
        entry = self._entries.get((key, os.environ.get(FEATURES_VARIABLE)))
        if entry is None:
            return None
        if entry.error is not None and not isinstance(entry.error, KernelUnavailable):
            raise entry.error
        return entry.value

    @property
    def is_loading(self) -> bool:
        """Whether code is loaded or compiled now, which takes a processor."""
        return self._making.locked()

    def missed(self, key: K, nonces: int, ahead: int) -> None:
        """`nonces` are searched without this code, and `ahead` more are likely to follow."""
        entry = self._ensure_entry(key)
        entry.nonces += nonces
        if entry.nonces + ahead < self._worth_nonces or entry.value or entry.error:
            return
        if time.monotonic() - entry.since < self._worth_seconds:
            return
        if self._making.acquire(blocking=False):  # Else it is asked for again, a stripe later.
            make = partial(self._make_and_unlock, key, entry)
            thread = threading.Thread(target=make, name="nonsuch-compile", daemon=self._is_daemon)
            if not start_if_allowed(thread):
                make()

    def is_coming(self, key: K) -> bool:
        """Ask for the code, whether or not it pays. False once it is there, or cannot be made."""
        self.missed(key, 0, self._worth_nonces)
        entry = self._ensure_entry(key)
        return entry.value is None and entry.error is None

    def load(self, key: K) -> T:
        """The code, when it is there. Raises `LocalError`, or `KernelUnavailable`."""
        entry = self._ensure_entry(key)
        if entry.value is None:
            with self._making:
                self._make_code(key, entry)
        if entry.value is None:
            assert entry.error is not None
            raise entry.error
        return entry.value

    def _ensure_entry(self, key: K) -> _CacheEntry[T]:
        with self._lock:
            full_key = key, os.environ.get(FEATURES_VARIABLE)
            entry = self._entries[full_key] = self._entries.get(full_key) or _CacheEntry()
            return entry

    def _make_and_unlock(self, key: K, entry: _CacheEntry[T]) -> None:
        try:
            self._make_code(key, entry)
        finally:
            self._making.release()

    def _make_code(self, key: K, entry: _CacheEntry[T]) -> None:
        try:
            entry.value = entry.value or self._make(key)
        except LocalError as error:
            entry.error = error


class _KernelLoader(CodeLoader[Layout, Kernel]):
    """A search gets the `first_kernel`; a long one the `best_kernel`, then the `retimed_kernel`."""

    def __init__(self) -> None:
        super().__init__(backends.best_kernel, CALIBRATION_WORTH_NONCES)
        self.first = CodeLoader(backends.first_kernel, FIRST_KERNEL_WORTH_NONCES)
        self.retimed = CodeLoader(
            backends.retimed_kernel, CALIBRATION_WORTH_NONCES, worth_seconds=RETIME_SECONDS
        )

    def get(self, key: Layout) -> Kernel | None:
        return self.retimed.get(key) or super().get(key) or self.first.get(key)

    @property
    def is_loading(self) -> bool:
        return super().is_loading or self.first.is_loading or self.retimed.is_loading

    def missed(self, key: Layout, nonces: int, ahead: int) -> None:
        if self.get(key) is None:
            self.first.missed(key, nonces, ahead)
        elif not (super().get(key) or self.retimed.get(key)):
            super().missed(key, nonces, ahead)
        elif nonces:  # Not for the next segment, whose kernel has not begun.
            self.retimed.missed(key, nonces, ahead)


kernels = _KernelLoader()
"""The fastest code for each layout."""

general_code: CodeLoader[Algorithm, GeneralCode] = CodeLoader(GeneralCode)
"""The code for all puzzles with one hash function."""


def after_prefix(algorithm: Algorithm, prefix: bytes) -> State:
    """The midstate after the whole blocks of a prefix, by generated code if that is in memory."""
    code = general_code.get(algorithm)
    if code is not None:
        return code.after_prefix(prefix)
    return midstate(algorithm, prefix[: len(prefix) - len(prefix) % algorithm.block_size])


def load_kernel() -> str | None:
    """Prepare, once for the process, what every search of SHA-256 with a kernel needs.

    Returns the reason if no kernel works here, and otherwise None. A search would report the same.
    """
    try:
        general_code.load(SHA256)
    except LocalError as reason:
        return str(reason)
    return None
