"""The journal of a core: a text file that grows at its end (`lines.py` describes the text).

When a commit returns, it is on disk, whatever happens to the process or the power. That takes
milliseconds, in which a thread waits and the event loop does not; records that come meanwhile share
the next commit. A journal is locked: a second node on the same file gets an error. `file.py`
writes the open file, and notices if another program moves or changes it.

A node never continues from a damaged journal, because it could give a wrong answer: it says what is
wrong and what to do. A journal of an earlier release is converted when it is opened
(`sqlite_format.py`).
"""

from __future__ import annotations

import contextlib
import logging
import os
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import BinaryIO

from nonsuch.errors import LocalError
from nonsuch.live.journal import lines, sqlite_format
from nonsuch.live.journal.file import JournalChanged, JournalFile, fault_text, replacing, write_new
from nonsuch.live.journal.lines import Damaged, JournalEntry, Reader, Unreadable
from nonsuch.live.sqlite_files import free_name, put_aside, wal_path
from nonsuch.node import Persist
from nonsuch.support.system.files import remove, replace, sync, sync_folder
from nonsuch.support.system.locks import NO_LOCKS, claimed, open_locked
from nonsuch.support.system.permissions import ensure_private_folder
from nonsuch.support.system.quoting import quote

CHECK_SECONDS = 0.25
"""Time between two checks that a journal's path still names its file, if nothing is written."""

DECODING_ERRORS = (ValueError, TypeError, RecursionError)
"""What a function that decodes records raises for invalid ones."""

_log = logging.getLogger("nonsuch")


class JournalInUse(LocalError):
    """Another process has the journal open."""


class JournalOfOtherNode(LocalError):
    """Another kind of node has written the journal."""


class JournalWithoutLocks(LocalError):
    """The file system of the journal has no file locks."""


class JournalDamaged(LocalError):
    """The contents of a journal have changed since they were written: `why` says where."""

    def __init__(
        self, why: str, path: Path, way_out: str = "move it away to start with an empty one"
    ) -> None:
        restore = f"restore a copy (nonsuch journal restore COPY {quote(str(path))})"
        super().__init__(f"{why}; {restore}, or {way_out}")
        self.why = why


class Journal:
    """An open journal. Its methods are called by one thread at a time.

    `encode` and `decode` turn a record into bytes and back. `owner` names the kind of node that
    writes the journal; without it, the journal of any node opens. Raises `LocalError` if the file
    cannot be opened, is damaged, is not a journal or belongs to another kind of node, and
    `JournalInUse` if another process uses it. `advice` says how the user chooses another file.
    A new file gets the `rules` of its chain; see `rules.py`.
    """

    def __init__(
        self,
        path: Path,
        encode: Callable[[object], bytes],
        decode: Callable[[bytes], object],
        owner: str = "",
        advice: str = "name another file",
        rules: str = "",
    ) -> None:
        self.path = path
        self._advice = advice
        self._encode = encode
        self._decode = decode
        self._real_path = Path(os.path.realpath(path))
        self._was_cut = False
        with self._explain_open_errors(), contextlib.ExitStack() as stack:
            ensure_private_folder(self._real_path.parent)
            self._validate_path()
            stack.enter_context(claimed(self._real_path))
            file = stack.enter_context(self._migrate_sqlite(owner) or open_locked(self._real_path))
            head = self._read_or_write_head(file, owner, rules)
            self.owner = head.owner
            self._file = JournalFile(path, file, head.owner, head.rules)
            self._resources = stack.pop_all()

    @property
    def was_cut(self) -> bool:
        """Whether the file ended in the middle of a commit when it was read."""
        return self._was_cut or self._file.was_cut

    @property
    def kept_bytes(self) -> int:
        """The length of the lines that none has replaced. The file may be twice as long."""
        return self._file.kept_bytes

    @property
    def rules(self) -> str:
        """The rules of the chain; empty if the journal does not have them."""
        return self._file.rules

    def record_rules(self, rules: str) -> None:
        """Keep other rules. On a full disk it warns, and the journal stays as it is."""
        with self._explain_io_errors("write"):
            self._file.record_rules(rules)

    @contextlib.contextmanager
    def _explain_open_errors(self) -> Iterator[None]:
        cannot = f"cannot use the journal {self.path}"
        try:
            yield
        except sqlite_format.LogDamaged as error:
            raise self._damage_error(f"{cannot}: {error}, and later commits are lost") from None
        except Damaged as error:
            raise JournalDamaged(f"{cannot}: {error}", self.path) from None
        except Unreadable as error:
            raise LocalError(f"{cannot}: {error}") from None
        except BlockingIOError:
            why = f"another process uses it; stop that one, or {self._advice}"
            raise JournalInUse(f"{cannot}: {why}") from None
        except OSError as error:
            why = f"{cannot}: {fault_text(error)}"
            if error.strerror == NO_LOCKS:
                raise JournalWithoutLocks(why) from None
            raise LocalError(f"{why}; change that, or {self._advice}") from None

    def refusal(self, why: str) -> LocalError:
        """The error for records that are whole, but break the rules of the node."""
        return LocalError(
            f"cannot continue from {self.path}: {why}. To start without it, move that file away,"
            f" or {self._advice}"
        )

    def _damage_error(self, why: str) -> JournalDamaged:
        mend = f"nonsuch journal mend {quote(str(self.path))}"
        return JournalDamaged(why, self.path, f"keep the commits before the damage ({mend})")

    def _validate_path(self) -> None:
        if not self._real_path.exists():
            return
        if not self._real_path.is_file():
            kind = "a folder" if self._real_path.is_dir() else "not a regular file"
            raise LocalError(f"cannot use the journal {self.path}: it is {kind}")
        if not all(os.access(path, os.W_OK) for path in (self._real_path, self._real_path.parent)):
            raise PermissionError
        if not self._real_path.stat().st_size:
            self._warn_of_empty_journal("was an empty file")

    def _warn_of_empty_journal(self, why: str) -> None:
        _log.warning(
            f"the journal {self.path} {why}, and this node starts without records. If it had some,"
            " stop the node and restore a copy"
            f" (nonsuch journal restore COPY {quote(str(self.path))})"
        )

    def _migrate_sqlite(self, owner: str) -> BinaryIO | None:
        """Write a journal of an earlier release in today's format, and return it locked."""
        if not sqlite_format.is_sqlite(self._real_path):
            return None
        folder = self._real_path.parent
        with (
            sqlite_format.lock_unused(self._real_path) as old,
            sqlite_format.merged_copy(self._real_path, old, folder) as (copy, contents),
        ):
            self._validate_node_kind(contents.owner, owner)
            owner = contents.owner or owner
            entries = (
                JournalEntry(entry.subject, self._reencode_record(entry, number, owner))
                for number, entry in enumerate(contents.entries, 1)
            )
            backup = free_name(self._real_path)
            with replacing(self._real_path, old) as file:
                write_new(file, owner, entries)
                replace(copy, backup)
                sync_folder(folder)
            try:
                sync_folder(folder)
                remove(wal_path(self._real_path))  # The copy contains it.
            except BaseException:
                file.close()
                raise
        _log.warning(
            f"the journal {self.path} was converted to this release's format; earlier releases can"
            f" open the copy {backup.name} beside it"
        )
        return file

    def _reencode_record(self, entry: JournalEntry, number: int, owner: str) -> bytes:
        try:
            return self._encode(self._decode(entry.record or b""))
        except DECODING_ERRORS as error:
            raise self._decode_error(error, f"record {number}", owner) from None

    def _validate_node_kind(self, recorded: str, owner: str) -> None:
        if owner and recorded not in ("", owner):
            raise JournalOfOtherNode(
                f"{self.path} is the journal of a {recorded}, and this node is a {owner}:"
                f" {self._advice}"
            )

    def _read_or_write_head(self, file: BinaryIO, owner: str, rules: str) -> Reader:
        """Read the kind of node and the rules, after writing them if the file is new."""
        is_empty = not os.fstat(file.fileno()).st_size
        self._move_old_wal_aside(is_empty=is_empty)
        if not lines.has_header(file):
            if not is_empty:
                self._was_cut = True
                self._warn_of_empty_journal("ended in its first line")
            file.truncate(0)
            write_new(file, owner, (), rules)
        else:
            sync(file.fileno())  # A node may have been killed before this sync, or the next one.
        sync_folder(self._real_path.parent)
        head = lines.read_head(file)
        self._validate_node_kind(head.owner, owner)
        return head

    def _move_old_wal_aside(self, *, is_empty: bool) -> None:
        """Rename the log of an earlier release's journal, which was here before this file."""
        log = wal_path(self._real_path)
        if not log.exists():
            return
        if is_empty and log.stat().st_size:
            raise JournalDamaged(
                f"cannot use the journal {self.path}: it is empty, and the log of an earlier"
                " release beside it is not",
                self.path,
                f"move {log} away to start with an empty one",
            )
        aside = put_aside(self._real_path, log.name.removeprefix(self._real_path.name))
        _log.warning(f"{log} belongs to an earlier journal, and was renamed to {aside}")

    def read(self) -> tuple[object, ...]:
        """All records, in the order in which they were persisted.

        Raises `LocalError` if one cannot be read: a pool must not forget a job.
        """
        return tuple(self.records())

    def records(self) -> Iterator[object]:
        """Like `read`, but one by one. Take them before the next call of any method."""
        with self._explain_io_errors("read"):
            for number, _, data in self._file.read():
                try:
                    record = self._decode(data)
                except DECODING_ERRORS as error:
                    raise self._decode_error(error, f"line {number}", self.owner) from None
                yield record

    def _decode_error(self, error: Exception, position: str, owner: str) -> LocalError:
        why = f"the journal {self.path} is damaged in {position}: {error}"
        why += f", or it is not the journal of a {owner}" if owner else ""
        return JournalDamaged(why, self.path)

    def commit(self, effects: Iterable[Persist]) -> None:
        """Write these records to the disk; if the machine fails, either all are there or none.

        Raises `LocalError` if that is impossible, for example on a full disk, and what `check`
        raises.
        """
        encode = self._encode
        entries = [
            JournalEntry(
                lines.json_string(effect.subject),
                None if effect.record is None else encode(effect.record),
                effect.replaces,
            )
            for effect in effects
            if effect.replaces or effect.record is not None
        ]
        try:  # Not `_explain_io_errors`: that is slow, and many commits have one record.
            self._file.append(entries)
        except (OSError, ValueError) as error:
            raise self._io_error("write", error) from None

    def check(self) -> None:
        """Write the journal at its path again, if another program has moved or replaced it.

        Call it every `CHECK_SECONDS`: until then, a kill loses a file that was deleted, and a
        second node can start. Raises `JournalChanged` if the node must stop.
        """
        with self._explain_io_errors("write"):
            self._file.check()

    def close(self) -> None:
        """Close and unlock the file, after a last `check`."""
        with self._explain_io_errors("write"), self._resources:
            self._file.close()

    @contextlib.contextmanager
    def _explain_io_errors(self, verb: str) -> Iterator[None]:
        try:
            yield
        except (OSError, ValueError) as error:
            raise self._io_error(verb, error) from None

    def _io_error(self, verb: str, error: Exception) -> LocalError:
        if isinstance(error, Damaged):
            return self._damage_error(f"the journal {self.path} is damaged: {error}")
        if isinstance(error, JournalChanged | JournalDamaged):
            return error
        return LocalError(f"cannot {verb} the journal {self.path}: {fault_text(error)}")
