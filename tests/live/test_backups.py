"""A copy of a journal is whole, whatever its node does meanwhile, and takes its place safely."""

from __future__ import annotations

import errno
import os
import shutil
import threading
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from nonsuch.errors import LocalError
from nonsuch.live.journal import backups
from nonsuch.live.journal import file as journalfile
from nonsuch.live.journal.backups import back_up, mend, restore
from nonsuch.live.journal.rules import recorded_rules
from nonsuch.live.sqlite_files import put_aside
from nonsuch.node import Persist
from tests.live.test_databases import commit, contents, killed, opened


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "pool.journal"


def test_a_journal_is_copied_while_its_node_writes(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(journalfile, "REWRITE_BYTES_MIN", 1_000)
    journal = opened(path)
    commit(journal, b"0")
    over = threading.Event()

    def write() -> None:
        number = 1
        while not over.is_set():
            commit(journal, b"%d" % number, b"%d" % number)
            number += 1

    writer = threading.Thread(target=write)
    writer.start()
    copies = [path.with_name(f"copy-{number}") for number in range(5)]
    try:
        found = [back_up(path, copy) for copy in copies]
        plain = [shutil.copy(path, path.with_name(f"plain-{number}")) for number in range(20)]
    finally:
        over.set()
        writer.join()
    journal.close()
    for (_, records, *_), copy in zip(found, copies, strict=True):
        assert records == tuple(b"%d" % ((number + 1) // 2) for number in range(len(records)))
        assert contents(copy) == records
    assert contents(path)[: len(found[-1].records)] == found[-1].records
    for copy in plain:
        records = contents(Path(copy))
        assert len(records) >= len(found[-1].records)
        assert records == contents(path)[: len(records)]


def test_a_copy_takes_the_place_of_a_killed_journal(path: Path, tmp_path: Path) -> None:
    journal = opened(path)
    commit(journal, b"old")
    copy = tmp_path / "copy"
    back_up(path, copy)
    before = copy.read_bytes()
    commit(journal, b"new")
    left = killed(path, tmp_path / "killed")
    journal.close()
    (_, records, *_), aside = restore(copy, left)
    assert records == contents(left) == (b"old",)
    assert aside is not None
    assert contents(aside) == (b"old", b"new"), "what was there before is whole"
    assert copy.read_bytes() == before


@pytest.mark.parametrize("has_links", [True, False])
def test_a_restore_that_fails_at_its_end_leaves_the_journal(
    path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_links: bool
) -> None:
    journal = opened(path)
    commit(journal, b"old")
    journal.close()
    back_up(path, tmp_path / "copy")
    before = path.read_bytes()

    def fail(*arguments: Any, **options: Any) -> None:
        put_aside(*arguments, **options)
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    def refuse(*_arguments: object, **_options: object) -> None:
        raise PermissionError(errno.EPERM, os.strerror(errno.EPERM))

    if not has_links:
        monkeypatch.setattr(os, "link", refuse)
    with monkeypatch.context() as failing:
        failing.setattr(backups, "put_aside", fail)
        with pytest.raises(LocalError, match="cannot copy"):
            restore(tmp_path / "copy", path)
    assert path.read_bytes() == before
    _, aside = restore(tmp_path / "copy", path)
    assert aside is not None
    assert aside.read_bytes() == before


@pytest.mark.parametrize("rules", ["--target 0x1", '--network "é\t\n\u2028\udcff'])
def test_the_rules_stay_through_each_way_to_write_a_journal_anew(path, monkeypatch, rules):
    monkeypatch.setattr(journalfile, "REWRITE_BYTES_MIN", 1_000)
    with closing(opened(path)) as journal:
        commit(journal, b"old")
        journal.record_rules(rules)
        for _ in range(100):
            journal.commit([Persist("life", b"new", replaces=True)])
        assert path.stat().st_size < 1_100, "it was compacted"
    back_up(path, copy := path.with_name("copy"))
    restore(copy, restored := path.with_name("restored"))
    path.write_bytes(path.read_bytes() + b"damage\n")
    mend(path)
    for file in (path, copy, restored):
        assert (recorded_rules(file, ""), contents(file)) == (rules, (b"old", b"new"))


def test_a_journal_in_use_stays(path: Path, tmp_path: Path) -> None:
    journal = opened(path)
    back_up(path, tmp_path / "copy")
    with pytest.raises(LocalError, match=r"a node uses .+: stop it first"):
        restore(tmp_path / "copy", path)
    commit(journal, b"goes on")
    assert journal.read() == (b"goes on",)
    journal.close()
    assert {each.name for each in tmp_path.iterdir()} == {"pool.journal", "copy"}


def test_only_a_journal_is_copied_and_nothing_is_overwritten(path: Path, tmp_path: Path) -> None:
    opened(path).close()
    (tmp_path / "empty").touch()
    (tmp_path / "text").write_text("no journal " * 100)
    for source, why in (
        ("empty", "is empty"),
        ("text", "text.*not a journal"),
        ("missing", "No such file"),
        (".", "folder|directory"),
        ("pool.journal", "name a copy"),
    ):
        with pytest.raises(LocalError, match=why):
            restore(tmp_path / source, path)
    with pytest.raises(LocalError, match="name another file"):
        back_up(path, tmp_path / "text")
    assert {each.name for each in tmp_path.iterdir()} == {"pool.journal", "empty", "text"}


@pytest.mark.posix
def test_a_restored_journal_belongs_to_the_owner_of_the_old_one(path: Path, tmp_path: Path) -> None:
    opened(path).close()
    back_up(path, tmp_path / "copy")
    assert (tmp_path / "copy").stat().st_mode & 0o777 == 0o600
    path.chmod(0o640)
    if os.geteuid() == 0:
        os.chown(path, 1234, 4321)
    owner = path.stat()
    restore(tmp_path / "copy", path)
    now = path.stat()
    assert (now.st_mode, now.st_uid, now.st_gid) == (owner.st_mode, owner.st_uid, owner.st_gid)
