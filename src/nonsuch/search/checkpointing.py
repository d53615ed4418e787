"""When a series is saved, and what is saved of it. `live/checkpoints.py` has the file.

A saved search is the first nonce that is not yet searched, the proofs before it, and the best nonce
so far. None of that depends on threads or engines, so any of them can continue it. The searches
report these numbers while they run, and are not stopped for it.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from itertools import pairwise
from time import monotonic
from typing import TYPE_CHECKING, Protocol

from nonsuch.errors import LocalError
from nonsuch.search.proof_series import SavedProgress, Series

if TYPE_CHECKING:
    from pathlib import Path

SAVE_SECONDS = 2.0
"""Time between two saves. A kill also loses the pieces of an engine, which take up to 4 s."""

SHORT_SECONDS = 1.0
"""A search that is stopped sooner gets no file, unless its caller has named one."""

RUN_NONCES_MAX = 4096
"""Proofs that wait for the next save as numbers. Then they become a text, a tenth of the size."""

_log = logging.getLogger(__name__)


class Store(Protocol):
    """An open file for one search. `saved` is what it had when it was opened."""

    path: Path
    saved: SavedProgress | None

    def write(self, series: Series, runs: Sequence[str]) -> None:
        """Add runs of proofs, and replace the rest. Raises `LocalError`."""

    def close(self, *, keeps: bool) -> None:
        """Close the file, and remove it unless the caller `keeps` it."""


class Checkpointer:
    """Saves a series in `store`. If that is a function, it is called once the search is long.

    Leave its `with` block only after the answer was delivered, and set `is_delivered` then. In all
    other cases the end of the block saves the series.
    """

    def __init__(self, series: Series, store: Store | Callable[[], Store]) -> None:
        self.is_delivered = False
        self.failure = ""
        """Why the last save has failed."""
        self.store = None if callable(store) else store
        self.saved = None if self.store is None else self.store.saved
        self._open = store if callable(store) else lambda: store
        self._series = series
        self._restored = self._packed = 0 if self.saved is None else self.saved.found
        self._nonces: list[int] = []
        self._runs: list[str] = []
        self._is_changing = False
        """Stays true if `KeyboardInterrupt` comes in the middle of a change."""
        self._tried_at = monotonic()

    def __enter__(self) -> Checkpointer:
        return self

    def __exit__(self, *_: object) -> None:
        try:
            if self.is_needed:
                self.save_if_long()
        finally:
            if self.store is not None:
                self.store.close(keeps=self.is_needed)

    @property
    def is_needed(self) -> bool:
        """False after the answer, and after an error before the first nonce."""
        series = self._series
        has_begun = series.stopped or series.next_nonce > series.question.nonces.start
        return not self.is_delivered and (has_begun or self.saved is not None)

    def add(self, nonce: int) -> None:
        """Take the nonce of the proof that the series has just counted."""
        if self._series.found > self._restored:
            self._nonces.append(nonce)
        if len(self._nonces) >= RUN_NONCES_MAX:
            self._is_changing = True
            self._pack_nonces()
            self._is_changing = False

    def save_if_due(self) -> None:
        """Call it some times a second."""
        if monotonic() - self._tried_at >= SAVE_SECONDS:
            self.save()

    def save_if_long(self) -> None:
        """Call it when the search has stopped."""
        if self.store is not None or self._series.seconds >= SHORT_SECONDS:
            self.save()

    def save(self) -> None:
        """If that fails, the search is still worth its answer: warn once, and try again later."""
        series, self._tried_at = self._series, monotonic()
        is_restoring = self.saved is not None and series.next_nonce < self.saved.next_nonce
        if self._is_changing or is_restoring or self._packed + len(self._nonces) != series.found:
            return
        self._is_changing = True
        self._pack_nonces()
        try:
            self.store = self.store or self._open()
            self.store.write(series, self._runs)
        except LocalError as error:
            if not self.failure:
                _log.warning("the progress of this search is not saved: %s", error)
            self.failure = str(error)
        else:
            self._runs, self.failure = [], ""
        self._is_changing = False

    def _pack_nonces(self) -> None:
        """A run has its first nonce, and then the distance of each further one."""
        if self._nonces:
            distances = (later - earlier for earlier, later in pairwise([0, *self._nonces]))
            self._runs.append(" ".join(map(str, distances)))
            self._packed += len(self._nonces)
            self._nonces = []
