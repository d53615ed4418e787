"""Copies of journals: made, also while a node runs, and put back in a journal's place.

A plain copy of a journal is whole too. These functions also check it, leave out replaced records,
and read the journals of earlier releases.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO, NamedTuple

from nonsuch.errors import LocalError, os_errors_told
from nonsuch.live.data_folders import temporary_folder
from nonsuch.live.journal import sqlite_format
from nonsuch.live.journal.file import entries_of, replacing, write
from nonsuch.live.journal.lines import Damaged, Entry, Reader, Unreadable
from nonsuch.live.sqlite_files import alone, put_aside, remove_logs
from nonsuch.system.files import patiently, sync_folder
from nonsuch.system.locks import claimed, locked
from nonsuch.system.permissions import private_folder


class Contents(NamedTuple):
    """The records of a journal, and which kind of node wrote it; empty if it does not say."""

    owner: str
    records: tuple[bytes, ...]


def back_up(journal: Path, copy: Path) -> Contents:
    """Copy a journal, which a node may be using, to a file that does not exist yet.

    Raises `LocalError`; then there is no copy.
    """
    if copy.exists():
        raise LocalError(f"{copy} already exists: name another file")
    with _told(journal, copy):
        private_folder(copy.parent)
        contents, _ = _put(copy, *_read(journal, copy.parent))
        return contents


def records_of(journal: Path) -> tuple[bytes, ...]:
    """The records of a journal, which a node may be using. Raises `LocalError`."""
    with os_errors_told(f"cannot read {journal}"), temporary_folder() as folder:
        return tuple(entry.record or b"" for entry in _read(journal, folder)[1])


def restore(copy: Path, journal: Path) -> tuple[Contents, Path | None]:
    """Put a copy in the place of a journal that no node uses. The copy itself stays unchanged.

    Returns the contents of the copy, and the new name of the old journal if there was one. Raises
    `LocalError`; then nothing has changed.
    """
    journal = Path(os.path.realpath(journal))
    if journal.exists() and copy.exists() and copy.samefile(journal):
        raise LocalError(f"{copy} is the journal itself: name a copy of it")
    return _replace(journal, copy)


def mend(journal: Path) -> tuple[Contents, Path | None]:
    """Restore a journal that no node uses to its last commit before the damage.

    Returns and raises the same as `restore`.
    """
    journal = Path(os.path.realpath(journal))
    return _replace(journal, journal, mends=True)


def _replace(journal: Path, copy: Path, *, mends: bool = False) -> tuple[Contents, Path | None]:
    with _told(copy, journal):
        private_folder(journal.parent)
        owner, entries = _read(copy, journal.parent, mends=mends)
        with _unused(journal) as old:
            return _put(journal, owner, entries, old)


@contextlib.contextmanager
def _told(source: Path, place: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        named = error.filename or place
        raise LocalError(f"cannot copy {source} to {place}: {named}: {error.strerror}") from None


def _read(source: Path, folder: Path, *, mends: bool = False) -> tuple[str, list[Entry]]:
    """The owner and the entries of a journal that a node may be writing."""
    if source.is_dir():  # Windows would say that a right is missing.
        raise LocalError(f"cannot use {source}: it is a folder")
    with patiently(lambda: source.open("rb"), source) as file:
        try:
            if sqlite_format.is_earlier(source):
                place = Path(os.path.realpath(source))
                with sqlite_format.merged(place, file, folder, mends=mends) as (_, found):
                    return found
            if not os.fstat(file.fileno()).st_size:
                raise Unreadable("it is empty")
            reader = Reader(file)
            damage = reader.read(stops_at_damage=mends)
        except (Damaged, sqlite_format.LogDamaged) as error:
            raise LocalError(f"the journal {source} is damaged: {error}") from None
        except Unreadable as error:
            raise LocalError(f"cannot use {source}: {error}") from None
    if mends and damage is None:
        raise LocalError(f"the journal {source} is not damaged: there is nothing to repair")
    return reader.owner, entries_of(reader.kept())


def _put(
    place: Path, owner: str, entries: list[Entry], old: BinaryIO | None = None
) -> tuple[Contents, Path | None]:
    """Write a new journal. An old one in its place gets another name, which is returned too."""
    with replacing(place, old) as file:
        write(file, owner, entries)
        aside = put_aside(place, stays=True)
    file.close()
    sync_folder(place.parent)
    remove_logs(place)
    return Contents(owner, tuple(entry.record or b"" for entry in entries)), aside


@contextlib.contextmanager
def _unused(journal: Path) -> Iterator[BinaryIO | None]:
    """Lock a journal, and give its open file if it exists."""
    try:
        with claimed(journal):
            if not journal.exists():
                yield None
                return
            with alone(journal) if sqlite_format.is_earlier(journal) else locked(journal) as file:
                if file is None:
                    raise BlockingIOError
                yield file
    except BlockingIOError:
        raise LocalError(f"a node uses {journal}: stop it first") from None
