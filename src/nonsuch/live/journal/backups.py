"""Copies of journals: made, also while a node runs, and restored.

A plain copy of a journal is whole too. These functions also check it, leave out replaced records,
and read the journals of earlier releases.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import BinaryIO, NamedTuple

from nonsuch.errors import LocalError, as_local_error
from nonsuch.live.data_folders import temporary_folder
from nonsuch.live.journal import sqlite_format
from nonsuch.live.journal.file import entries_of, replacing, write_new
from nonsuch.live.journal.lines import Damaged, JournalEntry, Reader, Unreadable
from nonsuch.live.journal.rules import rules_beside
from nonsuch.live.sqlite_files import lock_if_unused, put_aside, remove_logs
from nonsuch.support.system.files import retry_while_in_use, sync_folder
from nonsuch.support.system.locks import claimed, open_locked
from nonsuch.support.system.permissions import ensure_private_folder


class Contents(NamedTuple):
    """What a journal has. The kind of node and the `rules` are empty if it does not say."""

    owner: str
    records: tuple[bytes, ...] = ()
    rules: str = ""
    ignored_bytes: int = 0
    """Bytes at its end that are no whole commit."""


def back_up(journal: Path, copy: Path) -> Contents:
    """Copy a journal, which a node may be using, to a file that does not exist yet.

    Raises `LocalError`; then there is no copy.
    """
    if copy.exists():
        raise LocalError(f"{copy} already exists: name another file")
    with _explain_copy_errors(journal, copy):
        ensure_private_folder(copy.parent)
        contents, _ = _write_journal(copy, *_read_entries(journal, copy.parent))
        return contents


def records_of(journal: Path) -> tuple[bytes, ...]:
    """The records of a journal, which a node may be using. Raises `LocalError`."""
    with as_local_error(f"cannot read {journal}"), temporary_folder() as folder:
        return tuple(entry.record or b"" for entry in _read_entries(journal, folder)[1])


@contextlib.contextmanager
def open_records(journal: Path) -> Iterator[tuple[Contents, int, Iterator[bytes]]]:
    """Like `records_of`, but one by one, after the other contents and the number of records."""
    with (
        as_local_error(f"cannot read {journal}"),
        _open_entries(journal) as (contents, count, entries),
    ):
        yield contents, count(), (entry.record or b"" for entry in entries)


def restore(copy: Path, journal: Path) -> tuple[Contents, Path | None]:
    """Replace a journal that no node uses by a copy. The copy itself stays unchanged.

    Returns the contents of the copy, and the new name of the old journal if there was one. Raises
    `LocalError`; then nothing has changed.
    """
    journal = Path(os.path.realpath(journal))
    if journal.exists() and copy.exists() and copy.samefile(journal):
        raise LocalError(f"{copy} is the journal itself: name a copy of it")
    return _replace_journal(journal, copy)


def mend(journal: Path) -> tuple[Contents, Path | None]:
    """Restore a journal that no node uses to its last commit before the damage.

    Returns and raises the same as `restore`.
    """
    journal = Path(os.path.realpath(journal))
    return _replace_journal(journal, journal, mends=True)


def _replace_journal(
    journal: Path, copy: Path, *, mends: bool = False
) -> tuple[Contents, Path | None]:
    with _explain_copy_errors(copy, journal):
        ensure_private_folder(journal.parent)
        contents, entries = _read_entries(copy, journal.parent, mends=mends)
        with _lock_journal(journal) as old:
            return _write_journal(journal, contents, entries, old)


@contextlib.contextmanager
def _explain_copy_errors(source: Path, target: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        path = error.filename or target
        raise LocalError(f"cannot copy {source} to {target}: {path}: {error.strerror}") from None


def _read_entries(
    source: Path, folder: Path, *, mends: bool = False
) -> tuple[Contents, list[JournalEntry]]:
    """The contents without records, and the entries, of a journal that a node may be writing."""
    with _open_entries(source, folder, mends=mends) as (contents, _, entries):
        return contents, list(entries)


@contextlib.contextmanager
def _open_entries(
    source: Path, folder: Path | None = None, *, mends: bool = False
) -> Iterator[tuple[Contents, Callable[[], int], Iterator[JournalEntry]]]:
    """Like `_read_entries`, with a function that counts the entries before any is taken."""
    if source.is_dir():  # Windows would say that a right is missing.
        raise LocalError(f"cannot use {source}: it is a folder")
    with retry_while_in_use(lambda: source.open("rb"), source) as file:
        try:
            if sqlite_format.is_sqlite(source):
                path = Path(os.path.realpath(source))
                with sqlite_format.merged_copy(path, file, folder, mends=mends) as (_, old):
                    yield Contents(old.owner), lambda: old.entry_count, old.entries
                return
            if not os.fstat(file.fileno()).st_size:
                raise Unreadable("it is empty")
            reader = Reader(file)
            damage = reader.read(stops_at_damage=mends)
            if mends and damage is None:
                raise LocalError(f"the journal {source} is not damaged: there is nothing to repair")
            rules = reader.rules or rules_beside(source, reader.owner)
            contents = Contents(reader.owner, (), rules, 0 if damage else reader.unfinished)
            yield contents, lambda: sum(1 for _ in reader.kept()), entries_of(reader.kept())
        except (Damaged, sqlite_format.LogDamaged) as error:
            raise LocalError(f"the journal {source} is damaged: {error}") from None
        except Unreadable as error:
            raise LocalError(f"cannot use {source}: {error}") from None


def _write_journal(
    path: Path, contents: Contents, entries: list[JournalEntry], old: BinaryIO | None = None
) -> tuple[Contents, Path | None]:
    """Write a new journal. An old one at its path gets another name, which is returned too."""
    with replacing(path, old) as file:
        write_new(file, contents.owner, entries, contents.rules)
        aside = put_aside(path, stays=True)
    file.close()
    sync_folder(path.parent)
    remove_logs(path)
    return contents._replace(records=tuple(entry.record or b"" for entry in entries)), aside


@contextlib.contextmanager
def _lock_journal(journal: Path) -> Iterator[BinaryIO | None]:
    try:
        with claimed(journal):
            if not journal.exists():
                yield None
                return
            lock = lock_if_unused if sqlite_format.is_sqlite(journal) else open_locked
            with lock(journal) as file:
                if file is None:
                    raise BlockingIOError
                yield file
    except BlockingIOError:
        raise LocalError(f"a node uses {journal}: stop it first") from None
