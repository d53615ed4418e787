"""A ledger that people and other programs can read: a JSON array with an indent.

The file is never changed but replaced: by a copy with the new entry before the closing bracket. So
it is whole at every moment, and its earlier bytes stay the same. A file that is replaced cannot be
locked itself, so the lock is an empty file beside it, `.NAME.lock`, which stays there. If a writer
is killed it may leave `.NAME.new`, which the next writer deletes. A program that writes the ledger
without the lock may undo our entries.
"""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Iterator
from pathlib import Path

from nonsuch.errors import LocalError
from nonsuch.live import sqlite_files
from nonsuch.networks.race.ledgers.entries import BLANKS, Entries, Entry, parse_entries
from nonsuch.networks.race.ledgers.ledger_file import LedgerDamaged, LedgerFile, Stamp
from nonsuch.support.system import files
from nonsuch.support.system.durable_files import Version, discard, version_of
from nonsuch.support.system.files import retry_while_in_use, sync_folder
from nonsuch.support.system.locks import try_lock_file
from nonsuch.support.system.permissions import copy_rights, create
from nonsuch.support.text.encodings import declared_encoding, decode_text
from nonsuch.work.json_messages import CONTAINERS_MAX, has_too_many_signs

INDENT = 4

CONTAINER_BYTES_MIN = 7
"""A large ledger has at least this many bytes for each list or object. A real entry has over 100,
and we write even an empty one with 8."""


class JsonLedger(LedgerFile):
    """A file with a JSON array of objects. A missing or empty file is an empty ledger."""

    def __init__(self, path: Path) -> None:
        super().__init__(path)
        self._lock = self.path.with_name(f".{self.path.name}.lock")
        self._temporary = self.path.with_name(f".{self.path.name}.new")
        self._data = b""
        self._loaded_stamp: Stamp | None = None
        self._locked_stamp: Stamp | tuple[()] | None = ()  # No file has this one.

    @contextlib.contextmanager
    def locked(self) -> Iterator[Entries]:
        """See `LedgerFile`."""
        try:
            handle = self._retry_while_locked(lambda: try_lock_file(self._lock), self._lock)
        except OSError as error:
            raise self._unusable_error(error) from None
        try:
            self._retry_while_locked(self._try_to_load, self.path)
            entries = Entries(self._entries)
            yield entries
            if added := entries.added:
                self._replace_file(_with_entries_added(self._data, added))
                self._entries += added
            self._locked_stamp = self._loaded_stamp
        finally:
            os.close(handle)

    def changed(self) -> bool:
        """See `LedgerFile`."""
        return self._file_stamp() != self._locked_stamp

    def read(self) -> list[Entry]:
        """See `LedgerFile`."""
        self._load_if_changed(self._file_stamp())
        return self._entries.copy()

    def close(self) -> None:
        """See `LedgerFile`. There is nothing to close: no file is open between two calls."""

    def _try_to_load(self) -> bool | None:
        """Load the entries; None if another program is writing the file."""
        stamp = self._file_stamp()
        if self._was_just_emptied(stamp):
            return None
        self._load_if_changed(stamp)
        return self._file_stamp() == stamp or None

    def _load_if_changed(self, stamp: Stamp | None) -> None:
        if stamp is None or stamp != self._loaded_stamp:
            data = b"" if stamp is None else self._as_utf_8(self._read_bytes())
            self._entries = self._parse_file(data)
            self._data, self._loaded_stamp = data, stamp
            if stamp is not None and not stamp.version.size:
                self._warn_of_empty_file()

    def _read_bytes(self) -> bytes:
        try:
            with retry_while_in_use(lambda: self.path.open("rb"), self.path) as file:
                # Python first allocates all that is asked for, which is slow on Windows.
                data = file.read(min(os.fstat(file.fileno()).st_size, self.bytes_max) + 1)
        except OSError as error:
            raise self._unusable_error(error) from None
        self._check_size(len(data))
        return data

    def _as_utf_8(self, data: bytes) -> bytes:
        """The ledger in UTF-8 without a byte-order mark, which an editor may have added."""
        if data.startswith(sqlite_files.BEGINNING):
            raise LedgerDamaged(f"{self.path} is a SQLite database: name it as sqlite:{self.path}")
        return data if declared_encoding(data) == "utf-8" else self._decode_text(data).encode()

    def _decode_text(self, data: bytes) -> str:
        try:
            return decode_text(data, f"the ledger {self.path}")
        except LocalError as error:
            raise LedgerDamaged(str(error)) from None

    def _parse_file(self, data: bytes) -> list[Entry]:
        if not data:
            return []
        most = max(CONTAINERS_MAX, len(data) // CONTAINER_BYTES_MIN)
        if has_too_many_signs(data, b"[{", most):
            raise self._damaged_error(f"it has more than {most} lists and objects")
        try:
            return self._parse_appended_entries(data) or parse_entries(self._decode_text(data))
        except json.JSONDecodeError as error:
            where = f"line {error.lineno}, column {error.colno}"
            raise self._damaged_error(f"{where}: {error.msg}") from None

    def _parse_appended_entries(self, data: bytes) -> list[Entry]:
        """The entries, if the file only has new ones at its end: only those are parsed."""
        head = _strip_array_end(self._data)
        if self._entries and data.startswith(head):
            rest = data[len(head) :].lstrip(BLANKS)
            if rest.startswith(b","):
                with contextlib.suppress(ValueError):  # Parsing the whole file finds the offset.
                    if added := parse_entries(f"[{rest[1:].decode()}"):
                        return self._entries + added
        return []

    def _replace_file(self, data: bytes) -> None:
        self._check_size(len(data))
        self._check_unchanged(self._loaded_stamp)
        if self._loaded_stamp is not None and not os.access(self.path, os.W_OK):
            raise LocalError(f"cannot use the ledger {self.path}: no permission to write it")
        try:
            files.remove(self._temporary)
            written = self._write_temporary(data)
            self._check_unchanged(self._loaded_stamp)
            files.replace(self._temporary, self.path)
            sync_folder(self.path.parent)
        except OSError as error:
            raise self._unusable_error(error) from None
        finally:
            discard(self._temporary)
        stamp = self._file_stamp()
        if stamp is not None and not files.RENAMING_KEEPS_NUMBER:
            written = written._replace(number=stamp.version.number)
        if stamp is None or stamp.version != written:
            raise self._overwritten_error()
        self._data, self._loaded_stamp = data, stamp

    def _write_temporary(self, data: bytes) -> Version:
        with create(self._temporary, is_private=self._loaded_stamp is not None) as file:
            if self._loaded_stamp is not None:
                copy_rights(self.path, self._temporary)
            file.write(data)
            file.flush()
            files.sync(file.fileno())
        return version_of(self._temporary.stat())


def _strip_array_end(data: bytes) -> bytes:
    """An array up to the end of its last entry, or up to its opening bracket if it is empty."""
    return data.rstrip(BLANKS)[:-1].rstrip(BLANKS) or b"["


def _with_entries_added(data: bytes, added: list[Entry]) -> bytes:
    """An array with more entries, as `json.dump` with an indent would have written them."""
    head = _strip_array_end(data)
    comma = b"" if head.endswith(b"[") else b","  # An entry would end in a brace.
    behind = data[len(data.rstrip(BLANKS)) :]
    return b"".join([head, comma, json.dumps(added, indent=INDENT)[1:].encode(), behind])
