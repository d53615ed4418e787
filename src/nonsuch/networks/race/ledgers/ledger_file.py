"""The base of all ledger files: waiting for the lock, noticing other writers, and errors.

Programs such as `cp` do not take the lock. So a ledger compares the version of its file before it
writes, and looks afterwards whether the file at the path has the new entries.

Before a process has the lock, it can *post* what it wants to append, in a file `.NAME.claim-…`
beside the ledger. These files only decide which claim is the first, so their errors are ignored.
"""

from __future__ import annotations

import contextlib
import glob
import logging
import os
import secrets
import stat
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from time import monotonic
from typing import ClassVar, NamedTuple

from nonsuch.errors import LocalError
from nonsuch.networks.race.ledgers.entries import Entries, Entry
from nonsuch.support.system.clock import Stopwatch
from nonsuch.support.system.durable_files import Version, discard, version_of
from nonsuch.support.system.locks import NO_LOCKS, has_locks, holder_lookup_tool
from nonsuch.support.system.permissions import create_private, is_ours

LOCK_SECONDS = 10.0
"""How long a node waits for the ledger file's lock. A writer holds it for some milliseconds."""

TRY_SECONDS = 0.002
"""How often to try the lock."""

EMPTY_SECONDS = 2.0
"""How long a ledger that had entries must be an empty file before a new one begins there: `cp`
empties a file before it writes."""

POSTED_SECONDS_MAX = LOCK_SECONDS
"""An older posted claim is deleted, because its process may have been killed."""

LEDGER_BYTES_MAX = 2**28
"""A longer ledger is refused, because it is kept in memory and copied for each entry."""


_log = logging.getLogger("nonsuch")


class Stamp(NamedTuple):
    """The version of a file, and the time of its last change, which `cp -p` cannot set."""

    version: Version
    changed_nanoseconds: int


class LedgerDamaged(LocalError):
    """The file is not a ledger, or is damaged. It was left unchanged."""


class LedgerFile(ABC):
    """Entries on disk. Use such an object in one thread at a time; its calls block.

    If the path is a link, the file that it points to is the ledger.
    """

    bytes_max: ClassVar[int] = LEDGER_BYTES_MAX

    def __init__(self, path: Path) -> None:
        self.path = path
        try:
            self._given_path = path.absolute()
            self.path = path.resolve()
            if self.path.is_symlink():  # `resolve` accepts a circle of links.
                self.path.stat()
            folder_is_there = self.path.parent.is_dir()
        except (OSError, ValueError) as error:  # a circle of links, a zero byte
            raise self._unusable_error(error) from None
        if not folder_is_there or not self.path.name:
            folder = self.path.parent
            raise LocalError(f"cannot use the ledger {path}: the folder {folder} does not exist")
        self._entries: list[Entry] = []
        self._interrupted = threading.Event()
        self._empty_until: float | None = 0.0
        """When an empty file becomes a new ledger; None while the file is not empty."""

    @abstractmethod
    def locked(self) -> AbstractContextManager[Entries]:
        """Lock the ledger against all other processes of this machine.

        Raises `LedgerDamaged` if the file is not a ledger, and `LocalError` if it cannot be locked
        or, at the end, written. Then, and after an error in the block, nothing has changed.
        """

    @abstractmethod
    def changed(self) -> bool:
        """Whether others may have changed the ledger since it was last locked; takes microseconds.

        True if the last `locked` block ended in an error.
        """

    @abstractmethod
    def read(self) -> list[Entry]:
        """All entries, without locking or changing anything. Raises the same as `locked`."""

    def post(self, claim: bytes) -> Path:
        """Show a claim to other processes, without waiting. The caller deletes the file later."""
        path = self.path.with_name(f".{self.path.name}.claim-{secrets.token_hex(8)}")
        with contextlib.suppress(OSError), create_private(path) as file:
            file.write(claim)
        return path

    def posted(self) -> Iterator[bytes]:
        """The claims of this user's processes. Another user may have no right to the ledger."""
        with contextlib.suppress(OSError):
            for path in self.path.parent.glob(f".{glob.escape(self.path.name)}.claim-*"):
                with contextlib.suppress(OSError):
                    if not (is_ours(path) and path.is_file()):
                        continue
                    if abs(time.time() - path.stat().st_mtime) > POSTED_SECONDS_MAX:
                        discard(path)
                    else:
                        yield path.read_bytes()

    def interrupt(self) -> None:
        """From any thread: end a call that waits for the lock, and let no later call wait."""
        self._interrupted.set()

    @abstractmethod
    def close(self) -> None:
        """Close the file."""

    def _retry_while_locked[T](self, attempt: Callable[[], T | None], lock: Path) -> T:
        """Repeat `attempt` until it returns something other than None, and return that.

        Raises `LocalError` if another process holds `lock` for too long, or after `interrupt`.
        """
        stopwatch = Stopwatch()
        while (result := attempt()) is None:
            if stopwatch.read() >= LOCK_SECONDS:
                if not has_locks(lock):
                    raise LocalError(f"cannot use the ledger {self.path}: {NO_LOCKS}")
                beside = "" if lock == self.path else f", which holds {lock.name} beside it"
                raise LocalError(
                    f"the ledger {self.path} has been locked for {LOCK_SECONDS:g} s by another"
                    f" process{beside}; end that process ({holder_lookup_tool(lock)} finds it)"
                )
            if self._interrupted.wait(TRY_SECONDS):
                raise LocalError(
                    f"the ledger {self.path} is locked, and waiting for it was interrupted"
                )
        return result

    def _file_stamp(self) -> Stamp | None:
        """Numbers that change when the file changes; None if it does not exist."""
        try:
            status = self.path.stat()
        except FileNotFoundError:
            self._empty_until = 0.0
            return None
        except OSError as error:
            raise self._unusable_error(error) from None
        if not stat.S_ISREG(status.st_mode):
            raise LocalError(f"cannot use the ledger {self.path}: it is not a regular file")
        if status.st_size:
            self._empty_until = None
        return Stamp(version_of(status), status.st_ctime_ns)

    def _was_just_emptied(self, stamp: Stamp | None) -> bool:
        """Whether the file was just emptied, so that another program may be about to fill it."""
        if stamp is None or stamp.version.size:
            return False
        if self._empty_until is None:
            self._empty_until = monotonic() + EMPTY_SECONDS
        return monotonic() < self._empty_until

    def _warn_of_empty_file(self) -> None:
        _log.warning(
            f"the ledger {self.path} is an empty file, so the next entry is its first. If it had"
            " entries, stop the nodes and restore a copy"
        )

    def _check_unchanged(self, expected: Stamp | None) -> None:
        """Call this just before writing."""
        if self._file_stamp() != expected:
            raise LocalError(
                f"the ledger {self.path} was moved or changed by a program that does not lock it;"
                " nothing was written"
            )
        if self._given_path != self.path and os.path.realpath(self._given_path) != str(self.path):
            raise LocalError(
                f"{self._given_path} no longer leads to the ledger {self.path}, and nothing was"
                " written; make the link again, or start the nodes again"
            )

    def _overwritten_error(self) -> LocalError:
        return LocalError(
            f"another program has moved or changed the ledger {self.path} while an entry was"
            " written, so that entry does not count yet. To restore a copy while nodes run, put it"
            " beside the ledger and rename it with `mv` or `move`"
        )

    def _check_size(self, size: int) -> None:
        if size > self.bytes_max:
            raise LocalError(
                f"the ledger {self.path} is full: its limit is {self.bytes_max:,} bytes"
            )

    def _unusable_error(self, error: Exception) -> LocalError:
        why = (error.strerror if isinstance(error, OSError) else None) or str(error)
        return LocalError(f"cannot use the ledger {self.path}: {why[:1].lower()}{why[1:]}")

    def _damaged_error(self, why: str) -> LedgerDamaged:
        return LedgerDamaged(
            f"the ledger {self.path} is damaged: {why}; restore a copy, repair it or move it"
            " away (nothing was changed)"
        )
