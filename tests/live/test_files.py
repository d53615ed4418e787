"""What the drive has is on it, also on macOS and in folders that know nothing of it."""

from __future__ import annotations

import errno
import os
import sys
from pathlib import Path

import pytest

from nonsuch.support.system import durable_files
from nonsuch.support.system import files as system_files
from nonsuch.support.system.durable_files import write_common, write_private
from nonsuch.support.system.files import sync, sync_folder
from tests.live.disks import IS_ROOT, no_room, on_sync


@pytest.mark.posix
def test_macos_is_asked_for_more_than_fsync(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[int] = []
    monkeypatch.setattr(system_files, "_FULL_SYNC", 51)
    monkeypatch.setattr(system_files.fcntl, "fcntl", lambda _handle, command: asked.append(command))
    monkeypatch.setattr(os, "fsync", lambda _handle: asked.append(0))
    with (tmp_path / "file").open("wb") as file:
        sync(file.fileno())
    assert asked == [51]


@pytest.mark.posix
def test_a_file_system_that_knows_fsync_alone_is_asked_for_that(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(system_files, "_FULL_SYNC", 12345)  # No system knows this command.
    synced: list[int] = []
    on_sync(monkeypatch, synced.append)
    with (tmp_path / "file").open("wb") as file:
        sync(file.fileno())
        assert synced == [file.fileno()]


@pytest.mark.parametrize("number", [errno.EINVAL, errno.ENOTSUP, errno.EACCES])
def test_a_folder_that_cannot_be_synced_is_no_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, number: int
) -> None:
    refused: list[int] = []

    def refuse(handle: int) -> None:
        refused.append(handle)
        raise OSError(number, os.strerror(number))

    on_sync(monkeypatch, refuse)
    sync_folder(tmp_path)
    assert len(refused) == (0 if sys.platform == "win32" else 1)


@pytest.mark.posix
def test_a_broken_disk_is_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(_handle: int) -> None:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    on_sync(monkeypatch, fail)
    with pytest.raises(OSError, match=os.strerror(errno.EIO)):
        sync_folder(tmp_path)


def test_a_file_is_replaced_only_by_a_whole_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    table = tmp_path / "table.csv"
    write_common(table, b"old")
    table.chmod(0o640)
    mode = table.stat().st_mode

    with monkeypatch.context() as patched:
        on_sync(patched, no_room)
        with pytest.raises(OSError, match="No space left"):
            write_common(table, b"new")
    assert table.read_bytes() == b"old"
    write_common(table, b"new")
    assert (table.read_bytes(), table.stat().st_mode) == (b"new", mode)
    assert [*tmp_path.iterdir()] == [table]


def test_two_processes_can_write_one_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    table = tmp_path / f"{'long' * 62}.csv"

    between: list[bytes] = []

    def meet(_handle: int) -> None:
        monkeypatch.undo()
        write_common(table, b"first")
        between.append(table.read_bytes())

    on_sync(monkeypatch, meet)
    write_common(table, b"second")
    assert (between, table.read_bytes()) == ([b"first"], b"second")
    assert [*tmp_path.iterdir()] == [table]


@pytest.mark.skipif(not IS_ROOT, reason="only root can write as another user")
def test_a_file_keeps_its_owner(tmp_path: Path) -> None:
    table = tmp_path / "table.csv"
    table.touch()
    os.chown(table, 1234, 1235)
    write_common(table, b"new")
    assert (table.stat().st_uid, table.stat().st_gid) == (1234, 1235)


def test_a_private_file_needs_no_modes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Some shared folders refuse every change of a mode."""

    def refuse(*_arguments: object, **_options: object) -> None:
        raise PermissionError(errno.EPERM, os.strerror(errno.EPERM))

    monkeypatch.setattr(os, "chmod", refuse)
    write_private(tmp_path / "file", b"data")
    assert (tmp_path / "file").read_bytes() == b"data"


@pytest.mark.posix
def test_a_link_stays_and_a_new_file_has_the_usual_mode(tmp_path: Path) -> None:
    link, usual = tmp_path / "link", tmp_path / "usual"
    link.symlink_to("table.csv")
    write_common(link, b"table")
    usual.touch()
    assert link.is_symlink()
    assert link.read_bytes() == b"table"
    assert link.stat().st_mode == usual.stat().st_mode


@pytest.mark.parametrize(
    ("place", "name", "why"),
    [(durable_files, "create", errno.EACCES), (os, "chmod", errno.ENOTSUP)],
    ids=["folder", "mode"],
)
def test_a_file_that_cannot_be_replaced_is_written_itself(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, place: object, name: str, why: int
) -> None:
    table = tmp_path / "table.csv"
    table.write_bytes(b"old")

    def refuse(*_arguments: object, **_options: object) -> None:
        raise OSError(why, os.strerror(why))

    monkeypatch.setattr(place, name, refuse)
    write_common(table, b"new")
    assert table.read_bytes() == b"new"
    monkeypatch.setattr(os, "access", lambda *_arguments: False)
    with pytest.raises(PermissionError):
        write_common(table, b"newer")
    assert table.read_bytes() == b"new"


def test_of_two_processes_that_make_one_file_the_first_wins(tmp_path: Path) -> None:
    file = tmp_path / "key"
    assert [durable_files.write_private_once(file, data) for data in (b"one", b"two")] == [
        True,
        False,
    ]
    assert (file.read_bytes(), list(tmp_path.iterdir())) == (b"one", [file])


def test_a_file_is_made_without_hard_links(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(_source: Path, _target: Path) -> None:
        raise OSError(errno.EPERM, "as on FAT")

    monkeypatch.setattr(os, "link", refuse)
    file = tmp_path / "key"
    assert durable_files.write_private_once(file, b"one")
    assert (file.read_bytes(), list(tmp_path.iterdir())) == (b"one", [file])
