"""Only abandoned folders of ours are removed, and a folder that cannot be used is named."""

from __future__ import annotations

import errno
import itertools
import os
import subprocess
import sys
from pathlib import Path

import pytest

from nonsuch.errors import LocalError
from nonsuch.live import data_folders
from nonsuch.live.data_folders import LOCK, kept_folder, remove_abandoned, temporary_folder
from nonsuch.support.system.files import ensure_folder
from nonsuch.support.system.permissions import ensure_private_folder


@pytest.fixture
def abandoned(tmp_path: Path) -> Path:
    """A folder as a killed process leaves it."""
    folder = tmp_path / "nonsuch-killed"
    folder.mkdir()
    (folder / LOCK).touch()
    (folder / "pool.journal").touch()
    return folder


def test_a_folder_is_removed_when_its_process_has_ended(abandoned: Path) -> None:
    with temporary_folder(abandoned.parent) as used:
        assert [*abandoned.parent.iterdir()] == [used]
        remove_abandoned(abandoned.parent)
        assert used.exists()
    assert not used.exists()


def no_locks(_handle: int) -> bool:
    raise OSError(errno.ENOLCK, os.strerror(errno.ENOLCK))


@pytest.mark.posix
def test_a_folder_that_may_be_used_or_is_not_ours_stays(
    abandoned: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patched:
        patched.setattr(data_folders, "try_lock", no_locks)
        remove_abandoned(abandoned.parent)
    with monkeypatch.context() as patched:
        patched.setattr(os, "getuid", lambda: 12345)
        remove_abandoned(abandoned.parent)
    (abandoned / LOCK).unlink()
    (abandoned / LOCK).symlink_to(abandoned / "pool.journal")
    remove_abandoned(abandoned.parent)
    assert (abandoned / "pool.journal").exists()


@pytest.mark.parametrize("ensure", [ensure_folder, ensure_private_folder])
@pytest.mark.parametrize("looks", range(1, 8))
def test_another_process_may_make_the_folder_at_any_moment(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, ensure, looks: int
) -> None:
    folder, counter = tmp_path / "state" / "nonsuch", itertools.count(1)

    def then_the_other_process(look):
        def looked(path, **keywords):
            answer = look(path, **keywords)
            if next(counter) == looks:
                os.makedirs(folder, exist_ok=True)  # noqa: PTH103
            return answer

        return looked

    for name in ("exists", "is_dir"):
        monkeypatch.setattr(Path, name, then_the_other_process(getattr(Path, name)))
    ensure(folder)
    assert os.path.isdir(folder)  # noqa: PTH112


def test_a_folder_that_cannot_be_used_is_refused(tmp_path: Path) -> None:
    with pytest.raises(
        LocalError, match=r"cannot make a temporary folder: (No such file|.*[Pp]ath)"
    ):
        temporary_folder(tmp_path / "missing").__enter__()
    (tmp_path / "file").touch()
    with pytest.raises(LocalError, match=r"cannot use .*file: Not a directory"):
        kept_folder(tmp_path / "file").__enter__()
    with (
        kept_folder(tmp_path / "kept"),
        pytest.raises(LocalError, match="another `nonsuch up` uses it"),
    ):
        kept_folder(tmp_path / "kept").__enter__()


@pytest.mark.posix
def test_a_fork_that_exits_does_not_remove_the_folder_of_its_parent(tmp_path):
    story = """
import os, pathlib, sys
from nonsuch.live.data_folders import temporary_folder
with temporary_folder(pathlib.Path()) as folder:
    if not os.fork():
        sys.exit()
    os.wait()
    print(folder.exists())
"""
    assert subprocess.check_output([sys.executable, "-c", story], cwd=tmp_path) == b"True\n"
    assert list(tmp_path.iterdir()) == []
