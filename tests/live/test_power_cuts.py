"""The power fails at each step of a write: the file opens, and has all that was acknowledged."""

import asyncio
import errno
import functools
import itertools
import os
import random
import shutil
import sqlite3
import sys
from contextlib import closing, suppress

import pytest

from nonsuch.live.journal import Journal
from nonsuch.live.journal import file as journalfile
from nonsuch.live.journal.backups import back_up, mend, restore
from nonsuch.live.journal.file import JournalChanged
from nonsuch.networks.race.ledgers.json_file import JsonLedger
from nonsuch.networks.race.ledgers.sqlite_file import SqliteLedger
from nonsuch.node import Persist
from nonsuch.support.system.durable_files import write_common, write_private, write_private_once
from nonsuch.support.system.files import sync_folder
from nonsuch.web.recording import Recorder
from tests.live import test_earlier as earlier
from tests.live.disks import on_sync
from tests.torture.power import TEMPORARY, Disk, StoreDisk, write_tree

pytestmark = pytest.mark.posix  # Windows cannot sync a folder.

STEPS = {"write", "pwrite", "flush", "truncate", "rename", "replace", "link", "unlink", "mkdir"}
"""The power fails before each of these built-in functions, before each sync, and at the end."""


class Killed(BaseException):
    """The process ends just before a sync."""


class Machine:
    """A folder on a disk. `read` takes a path, and returns what a restarted program finds there."""

    def __init__(self, folder, monkeypatch):
        self.folder = folder / "disk"
        self.folder.mkdir()
        self.syncs_until_kill = -1
        self._copies = (folder / f"copy {number}" for number in itertools.count())
        self._disk, self._trees, self._found = None, set(), {}
        on_sync(monkeypatch, self._sync)

    def watch(self, path, read):
        """All that was written until now is certain."""
        self._disk = Disk(self.folder, next(self._copies))
        self._name, self._read = path.relative_to(self.folder), read

    def cuts(self, action, *arguments):
        """What can be found after a cut at any step of an action, and after a cut at its end."""
        self._trees, profile = self._outcomes(), sys.getprofile()
        sys.setprofile(self._on_call)
        try:
            self.result = action(*arguments)
        finally:
            sys.setprofile(profile)
        during, after = self._trees, self._outcomes()
        return {*map(self._restart, during | after)}, {*map(self._restart, after)}

    def _outcomes(self):
        def choose(name, possible):
            return [None] if name.startswith(TEMPORARY) else possible

        return {*self._disk.outcomes(choose)}

    def _on_call(self, _frame, event, function):
        if event == "c_call" and function.__name__ in STEPS:
            self._trees |= self._outcomes()

    def _sync(self, handle):
        if self._disk is None:
            return
        self.syncs_until_kill -= 1
        if self.syncs_until_kill == -1:
            raise Killed
        profile = sys.getprofile()
        sys.setprofile(None)
        self._trees |= self._outcomes()
        self._disk.sync(handle)
        sys.setprofile(profile)

    def _restart(self, tree):
        if tree not in self._found:
            disk, self._disk = self._disk, None
            write_tree(copy := next(self._copies), tree)
            self._found[tree] = self._read(copy / self._name)
            self._disk = disk
        return self._found[tree]


def atomic(old, new):
    """A cut during the action leaves one of the two, and a later cut the new one."""
    return {old, new}, {new}


@pytest.fixture
def machine(tmp_path, monkeypatch):
    return Machine(tmp_path, monkeypatch)


@pytest.fixture
def path(machine):
    return machine.folder / "file"


def content(path):
    return path.read_bytes() if path.exists() else None


# The model itself.


def test_a_buffer_a_file_its_name_and_its_folder_are_stored_separately(machine):
    path = machine.folder / "new" / "file"
    machine.watch(path, content)
    path.parent.mkdir()
    with path.open("wb") as file:
        file.write(b"a")
        assert machine.cuts(os.fsync, file.fileno())[1] == {None, b""}
        assert machine.cuts(file.flush)[1] == {None, b"", b"a"}
        assert machine.cuts(os.fsync, file.fileno())[1] == {None, b"a"}
    assert machine.cuts(sync_folder, path.parent)[1] == {None, b"a"}
    assert machine.cuts(sync_folder, machine.folder)[1] == {b"a"}


def test_a_replaced_or_removed_file_can_come_back_until_its_folder_is_synced(machine, path):
    path.write_bytes(b"old")
    machine.watch(path, content)
    path.with_name("new").write_bytes(b"new")
    assert machine.cuts(path.with_name("new").replace, path)[1] == {b"old", b"", b"new"}
    assert machine.cuts(sync_folder, path.parent)[1] == {b"", b"new"}
    assert machine.cuts(path.unlink)[1] == {b"", b"new", None}
    assert machine.cuts(sync_folder, path.parent)[1] == {None}


def test_the_disk_of_a_killed_node_remembers_its_syncs_and_spares_other_nodes(path):
    path.touch()
    with path.open("wb", buffering=0) as file:
        disk = StoreDisk(path)
        file.write(b"synced")
        disk.sync(file.fileno())
        file.write(b" and more")
    path.with_name("other").write_bytes(b"other")
    StoreDisk(path).lose_power(random.Random(1))
    assert (content(path), content(path.with_name("other"))) == (b"synced", b"other")


# Journals.


def opened(path):
    return Journal(path, str.encode, bytes.decode, "pool")


def records(path):
    with closing(opened(path)) as journal:
        return "".join(journal.read())


def commit(journal, letters, replaces=False):
    journal.commit([Persist("subject", letter, replaces) for letter in letters])


def write(path, letters, replaces=False):
    with closing(opened(path)) as journal:
        commit(journal, letters, replaces)


@pytest.mark.parametrize("name", ["file", "two/folders/file"])
def test_a_new_journal_keeps_each_commit(machine, name):
    machine.watch(machine.folder / name, records)
    assert machine.cuts(opened, machine.folder / name) == atomic("", "")
    with closing(machine.result) as journal:
        assert machine.cuts(commit, journal, "ab") == atomic("", "ab")
        assert machine.cuts(commit, journal, "c") == atomic("ab", "abc")


@pytest.mark.parametrize("end", [b"12345678,\tadd" * 9, b"\r\n"], ids=["torn", "edited"])
def test_a_journal_whose_end_is_repaired_keeps_each_commit(machine, path, end):
    write(path, "a")
    path.write_bytes(path.read_bytes() + end)
    machine.watch(path, records)
    assert machine.cuts(write, path, "b") == atomic("a", "ab")


def test_a_compacted_journal_keeps_the_commits_before_and_after(machine, path, monkeypatch):
    monkeypatch.setattr(journalfile, "REWRITE_BYTES_MIN", 100)
    with closing(opened(path)) as journal:
        commit(journal, "abcd")
        machine.watch(path, records)
        assert machine.cuts(commit, journal, "e", True) == atomic("abcd", "e")
        assert len(path.read_bytes().splitlines()) == 2
        assert machine.cuts(commit, journal, "f") == atomic("e", "ef")


@pytest.mark.parametrize("syncs", range(6))
def test_what_a_node_reads_and_writes_after_a_kill_is_certain(machine, path, monkeypatch, syncs):
    """The killed one was creating, appending or compacting, and the system still has its writes."""
    monkeypatch.setattr(journalfile, "REWRITE_BYTES_MIN", 100)
    machine.watch(path, records)
    machine.syncs_until_kill = syncs
    with suppress(Killed):
        write(path, "abcd", replaces=True)
    machine.syncs_until_kill = -1
    with closing(opened(path)) as journal:
        found = "".join(journal.read())
        assert machine.cuts(commit, journal, "e") == atomic(found, found + "e")


def test_a_converted_journal_keeps_its_records_and_a_copy_for_the_earlier_release(machine, path):
    def read(path):
        is_converted = content(path).startswith(b"nonsuch journal")
        if is_converted:
            assert earlier.stored(sqlite3.connect(f"{path}.old-1")) == expected
        return is_converted, earlier.contents(path)

    other = machine.folder.with_name("other")
    for target, ending in itertools.product((path, other), ("", "-wal")):
        shutil.copyfile(earlier.DATA / f"pool-2.journal{ending}", f"{target}{ending}")
    expected = earlier.stored(sqlite3.connect(other))
    machine.watch(path, read)
    assert machine.cuts(earlier.contents, path) == atomic((False, expected), (True, expected))


@pytest.mark.parametrize("name", ["copy", "backups/copy"])
def test_a_backup_is_whole_or_missing(machine, path, name):
    write(path, "ab")
    machine.watch(machine.folder / name, lambda copy: records(copy) if copy.exists() else None)
    assert machine.cuts(back_up, path, machine.folder / name) == atomic(None, "ab")


def replacement_of(old):
    """Reads the journal that has replaced these bytes, and what was put aside."""
    return lambda path: (
        None if content(path) == old else (records(path), content(path.with_name("file.old-1")))
    )


@pytest.mark.parametrize("has_links", [True, False])
def test_a_restored_journal_keeps_the_old_one_beside_it(machine, path, monkeypatch, has_links):
    def refuse(*_arguments):
        raise OSError(errno.EPERM, "as on FAT")

    if not has_links:
        monkeypatch.setattr(type(path), "hardlink_to", refuse)
    write(path, "ab")
    write(copy := machine.folder.with_name("backup"), "a")
    machine.watch(path, replacement_of(old := content(path)))
    assert machine.cuts(restore, copy, path) == atomic(None, ("a", old))


def test_a_mended_journal_keeps_the_damaged_one_beside_it(machine, path):
    write(path, "a")
    path.write_bytes(old := content(path) + b"damage\n")
    machine.watch(path, replacement_of(old))
    assert machine.cuts(mend, path) == atomic(None, ("a", old))


@pytest.mark.parametrize("is_copied_back", [True, False])
def test_a_journal_that_a_program_has_moved_is_certain_after_a_check(machine, path, is_copied_back):
    with closing(opened(path)) as journal:
        commit(journal, "a")
        machine.watch(path, records)
        moved = path.rename(machine.folder.with_name("moved"))
        sync_folder(path.parent)
        if is_copied_back:
            shutil.copy(moved, path)
        assert machine.cuts(journal.check) == atomic("", "a")


def test_a_file_that_a_program_has_put_in_place_of_a_journal_is_kept(machine, path):
    with closing(opened(path)) as journal:
        commit(journal, "a")
        path.unlink()
        path.write_bytes(b"notes")
        machine.watch(path, replacement_of(b"notes"))
        assert machine.cuts(journal.check) == atomic(None, ("a", b"notes"))


def test_the_copy_that_a_stopping_node_names_is_certain(machine, path):
    def stop():
        with pytest.raises(JournalChanged, match="All its records are in"):
            journal.close()

    journal = opened(path)
    commit(journal, "a")
    path.unlink()
    path.mkdir()
    machine.watch(path.parent, lambda folder: "".join(map(records, folder.glob("file.saved-*"))))
    assert machine.cuts(stop) == atomic("", "a")


# Ledgers.


def append(ledger, letters):
    with ledger.locked() as entries:
        for letter in letters:
            entries.append({"letter": letter})


def test_a_json_ledger_keeps_each_entry_and_takes_more(machine, path):
    def read(path):
        append(JsonLedger(path), ".")
        return "".join(entry["letter"] for entry in JsonLedger(path).read())

    machine.watch(path, read)
    ledger = JsonLedger(path)
    assert machine.cuts(append, ledger, "a") == atomic(".", "a.")
    assert machine.cuts(append, ledger, "bc") == atomic("a.", "abc.")


def test_sqlite_is_asked_to_sync_a_ledger_and_its_folder(path, monkeypatch):
    """The model cannot see SQLite's syncs. Only EXTRA (3) syncs the removal of the rollback log."""
    wanted = {"synchronous": 3, "fullfsync": 1, "journal_mode": b"delete", "cache_spill": 0}
    commits, connect = [], sqlite3.connect

    class Watched(sqlite3.Connection):
        def execute(self, statement, *values):
            if statement.upper() == "COMMIT":
                commits.append({name: next(self.execute(f"PRAGMA {name}"))[0] for name in wanted})
            return super().execute(statement, *values)

    monkeypatch.setattr(sqlite3, "connect", functools.partial(connect, factory=Watched))
    for letter in "ab":
        with closing(SqliteLedger(path)) as ledger:
            append(ledger, letter)
    assert commits == [wanted, wanted]


# Other files.


@pytest.mark.parametrize(
    ("save", "old"),
    [
        *itertools.product((write_private, write_common), (None, b"old")),
        (write_private_once, None),
    ],
)
def test_a_saved_file_is_the_old_one_or_the_whole_new_one(machine, path, save, old):
    if old:
        path.write_bytes(old)
    machine.watch(path, content)
    assert machine.cuts(save, path, b"new") == atomic(old, b"new")


def test_a_closed_recording_is_whole(machine, path):
    machine.watch(path, content)
    asyncio.run(Recorder(path, "pool", "title", 0.0).close())
    assert machine.cuts(path.stat)[1] == {content(path)}
