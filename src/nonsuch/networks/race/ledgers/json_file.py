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
from nonsuch.networks.race.ledgers.entries import BLANKS, Entries, Entry, parse_entries
from nonsuch.networks.race.ledgers.ledger_file import LedgerDamaged, LedgerFile, Stamp
from nonsuch.system.durable_files import Version, discard, version_of
from nonsuch.system.files import (
    RENAMING_KEEPS_NUMBER,
    patiently,
    remove,
    replace,
    sync,
    sync_folder,
)
from nonsuch.system.locks import try_to_hold
from nonsuch.system.permissions import copy_rights, create
from nonsuch.text.encodings import declared_encoding, decode_text
from nonsuch.work.json_messages import CONTAINERS_MAX, has_more

INDENT = 4

CONTAINER_BYTES_MIN = 7
"""A large ledger has at least this many bytes for each list or object. A real entry has over 100,
and we write even an empty one with 8."""


class JsonLedger(LedgerFile):
    """A file with a JSON array of objects. A missing or empty file is an empty ledger."""

    def __init__(self, path: Path) -> None:
        super().__init__(path)
        self._lock = self.path.with_name(f".{self.path.name}.lock")
        self._new = self.path.with_name(f".{self.path.name}.new")
        self._data = b""
        self._known: Stamp | None = None
        self._locked: Stamp | tuple[()] | None = ()  # No file has this one.

    @contextlib.contextmanager
    def locked(self) -> Iterator[Entries]:
        """See `LedgerFile`."""
        try:
            handle = self._patiently(lambda: try_to_hold(self._lock), self._lock)
        except OSError as error:
            raise self._unusable(error) from None
        try:
            self._patiently(self._loaded, self.path)
            entries = Entries(self._entries)
            yield entries
            if added := entries.added:
                self._replace(_spliced(self._data, added))
                self._entries += added
            self._locked = self._known
        finally:
            os.close(handle)

    def changed(self) -> bool:
        """See `LedgerFile`."""
        return self._stamp() != self._locked

    def read(self) -> list[Entry]:
        """See `LedgerFile`."""
        self._load(self._stamp())
        return self._entries.copy()

    def close(self) -> None:
        """See `LedgerFile`. There is nothing to close: no file is open between two calls."""

    def _loaded(self) -> bool | None:
        """Load the entries; None if another program is writing the file."""
        stamp = self._stamp()
        if self._awaits_copy(stamp):
            return None
        self._load(stamp)
        return self._stamp() == stamp or None

    def _load(self, stamp: Stamp | None) -> None:
        """Bring the entries in memory up to date."""
        if stamp is None or stamp != self._known:
            data = b"" if stamp is None else self._utf_8(self._bytes())
            self._entries = self._understood(data)
            self._data, self._known = data, stamp
            if stamp is not None and not stamp.version.size:
                self._tell_empty()

    def _bytes(self) -> bytes:
        try:
            with patiently(lambda: self.path.open("rb"), self.path) as file:
                # Python first allocates all that is asked for, which is slow on Windows.
                data = file.read(min(os.fstat(file.fileno()).st_size, self.bytes_max) + 1)
        except OSError as error:
            raise self._unusable(error) from None
        self._check_size(len(data))
        return data

    def _utf_8(self, data: bytes) -> bytes:
        """The ledger in UTF-8 without a byte-order mark, which an editor may have added."""
        return data if declared_encoding(data) == "utf-8" else self._text(data).encode()

    def _text(self, data: bytes) -> str:
        try:
            return decode_text(data, f"the ledger {self.path}")
        except LocalError as error:
            raise LedgerDamaged(str(error)) from None

    def _understood(self, data: bytes) -> list[Entry]:
        if not data:
            return []
        if has_more(data, b"[{", most := max(CONTAINERS_MAX, len(data) // CONTAINER_BYTES_MIN)):
            raise self._damaged(f"it has more than {most} lists and objects")
        try:
            return self._continued(data) or parse_entries(self._text(data))
        except json.JSONDecodeError as error:
            where = f"line {error.lineno}, column {error.colno}"
            raise self._damaged(f"{where}: {error.msg}") from None

    def _continued(self, data: bytes) -> list[Entry]:
        """The entries, if the file only has new ones at its end: only those are parsed."""
        head = _head(self._data)
        if self._entries and data.startswith(head):
            rest = data[len(head) :].lstrip(BLANKS)
            if rest.startswith(b","):
                with contextlib.suppress(ValueError):  # Parsing the whole file finds the place.
                    return self._entries + parse_entries(f"[{rest[1:].decode()}")
        return []

    def _replace(self, data: bytes) -> None:
        self._check_size(len(data))
        self._check_unchanged(self._known)
        if self._known is not None and not os.access(self.path, os.W_OK):
            raise LocalError(f"cannot use the ledger {self.path}: no permission to write it")
        try:
            remove(self._new)
            written = self._write_new(data)
            self._check_unchanged(self._known)
            replace(self._new, self.path)
            sync_folder(self.path.parent)
        except OSError as error:
            raise self._unusable(error) from None
        finally:
            discard(self._new)
        stamp = self._stamp()
        if stamp is not None and not RENAMING_KEEPS_NUMBER:
            written = written._replace(number=stamp.version.number)
        if stamp is None or stamp.version != written:
            raise self._overwritten()
        self._data, self._known = data, stamp

    def _write_new(self, data: bytes) -> Version:
        with create(self._new, is_private=self._known is not None) as file:
            if self._known is not None:
                copy_rights(self.path, self._new)
            file.write(data)
            file.flush()
            sync(file.fileno())
        return version_of(self._new.stat())


def _head(data: bytes) -> bytes:
    """An array up to the end of its last entry, or up to its opening bracket if it is empty."""
    return data.rstrip(BLANKS)[:-1].rstrip(BLANKS) or b"["


def _spliced(data: bytes, added: list[Entry]) -> bytes:
    """An array with more entries, as `json.dump` with an indent would have written them."""
    head = _head(data)
    comma = b"" if head.endswith(b"[") else b","  # An entry would end in a brace.
    behind = data[len(data.rstrip(BLANKS)) :]
    return b"".join([head, comma, json.dumps(added, indent=INDENT)[1:].encode(), behind])
