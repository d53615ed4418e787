"""Journals, tables and secrets beside virus scanners, Excel and other users."""

import contextlib
import logging
import os
import shutil
import subprocess
import sys
from collections import namedtuple
from pathlib import Path
from types import SimpleNamespace

import pytest

from nonsuch.cli.access import read_token
from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.bitcoind.block_store import BlockStore
from nonsuch.extras.contest.cli.check_marks import check
from nonsuch.extras.contest.cli.marks_files import MarksFiles
from nonsuch.extras.contest.cli.marks_tables import CHAIN, SCORES
from nonsuch.extras.contest.student_matching import Person
from nonsuch.extras.homework.cli import submissions
from nonsuch.live.data_folders import LOCK, kept_folder, remove_abandoned, temporary_folder
from nonsuch.live.journal import Journal, JournalInUse
from nonsuch.live.journal import file as journalfile
from nonsuch.live.journal.backups import back_up, mend, restore
from nonsuch.networks.race.ledgers import open_ledger
from nonsuch.node import Persist
from nonsuch.search.cache import CACHE_VARIABLE, read_cache, write_cache
from nonsuch.support.system import access_lists, files
from nonsuch.support.system.durable_files import (
    write_common,
    write_private,
    write_private_once,
    write_result,
)
from nonsuch.support.system.locks import lock_bytes
from nonsuch.support.system.permissions import ensure_private_folder
from tests.extras.contest.cli.test_contest_marks import journal_of
from tests.extras.contest.cores.room import Room
from tests.live.disks import is_private
from tests.windows.model_files import (
    EXCEL,
    SCANNER,
    VIEWER,
    Windows,
    access_list,
    descriptor,
    held,
    let_all_users,
)

pytestmark = pytest.mark.skipif(sys.platform != "win32", reason="needs Windows, or dev.py windows")

DATA = Path(__file__).parent.parent / "data" / "journals"


@pytest.fixture(autouse=True)
def windows(monkeypatch, tmp_path):
    model = Windows(monkeypatch, tmp_path)
    yield model
    model.sleep(0)


def names_in(folder):
    return {each.name for each in folder.iterdir()}


# Journals.


@pytest.fixture
def path(tmp_path, monkeypatch):
    monkeypatch.setattr(journalfile, "REWRITE_BYTES_MIN", 100)
    return tmp_path / "pool.journal"


def opened(path):
    return contextlib.closing(Journal(path, bytes, bytes, "pool"))


def contents(path):
    with opened(path) as journal:
        return journal.read()


def count_to(journal, last):
    for number in range(last + 1):
        journal.commit([Persist("count", b"%d" % number, replaces=True)])


def shortened(path):
    with opened(path) as journal:
        count_to(journal, 9)
    assert path.stat().st_size < 200


def converted(path):
    for ending in ("", "-wal"):
        shutil.copy(DATA / f"pool-2.journal{ending}", f"{path}{ending}")
    assert contents(path)
    assert path.read_bytes().startswith(b"nonsuch journal 3")


def restored(path):
    path.with_name("copy").write_bytes(b'nonsuch journal 3 "pool" 3e1c4e21\n')
    path.write_bytes(b"damaged\n")
    restore(path.with_name("copy"), path)
    assert path.with_name("pool.journal.old-1").read_bytes() == b"damaged\n"


def mended(path):
    path.write_bytes(b'nonsuch journal 3 "pool" 3e1c4e21\ndamaged\n')
    mend(path)
    assert b"damaged" not in path.read_bytes()


def edited(path):
    path.write_bytes(b'nonsuch journal 3 "pool" 3e1c4e21\r\n')
    with opened(path) as journal:
        count_to(journal, 0)
    assert b"\r" not in path.read_bytes()


@pytest.mark.parametrize("story", [shortened, converted, restored, mended, edited])
def test_a_journal_is_replaced_beside_a_scanner_and_is_never_free(path, windows, story):
    refused = []

    def second_pool():
        # From the moment in which the draft exists until it has taken the journal's place.
        if path.with_name(".pool.journal.new").exists():
            with pytest.raises(JournalInUse):
                opened(path)
            refused.append(True)

    windows.scans, windows.meanwhile = True, second_pool
    story(path)
    assert refused
    assert any(each.name == ".pool.journal.new" for each, *_ in windows.scanned)
    assert not [name for name in names_in(path.parent) if name.startswith(("nonsuch-", ".n"))]


def test_a_second_pool_is_refused_by_every_spelling(path, monkeypatch):
    monkeypatch.chdir(path.parent)
    with opened(path):
        for spelling in (str(path).upper(), path.name, f"\\\\?\\{path}", f"{path}."):
            with pytest.raises(JournalInUse):
                opened(Path(spelling))
        os.link(path, "link")
        with pytest.raises(LocalError, match="link is open in another program"):
            opened(Path("link"))
    assert names_in(path.parent) == {path.name, "link"}


def test_others_read_a_running_journal_but_cannot_change_it(path, windows):
    windows.is_fat = True
    with opened(path) as journal:
        count_to(journal, 9)
        assert path.read_bytes().endswith(b"\t9\n")
        assert back_up(path, path.with_name("copy")).records == (b"9",)
        for change in (path.unlink, lambda: path.write_bytes(b""), lambda: path.rename(f"{path}2")):
            with pytest.raises(PermissionError):
                change()


def test_the_lock_of_a_chain_leaves_its_files_readable(tmp_path):
    with contextlib.closing(BlockStore(tmp_path)) as kept:
        kept.read(print)
        kept.add(b"block\n")
        kept.write()
        assert (tmp_path / "lock").read_bytes().startswith(b"chain.journal 000000000001 ")
    with (tmp_path / "lock").open("r+b") as file:  # The model would have noticed another lock.
        lock_bytes(file.fileno(), 0, 1)
        with pytest.raises(PermissionError):
            (tmp_path / "lock").read_bytes()


def test_a_journal_in_a_viewer_grows_and_is_shortened_later(path, caplog):
    with opened(path) as journal:
        with held(path, VIEWER):
            count_to(journal, 20)
            assert path.read_bytes().count(b"\n") == 22
            assert back_up(path, path.with_name("copy")).records == (b"20",)
        assert "pool.journal: pool.journal is open in another program" in caplog.text
        count_to(journal, 40)
    assert path.read_bytes().count(b"\n") < 40
    assert contents(path) == (b"40",)


def test_a_journal_in_excel_is_named_after_a_bounded_wait(path, windows):
    shortened(path)
    with held(path, EXCEL), pytest.raises(LocalError, match="journal is open in another program"):
        opened(path)
    assert windows.seconds == files.WAIT_SECONDS
    assert contents(path) == (b"9",)


# Ledgers and other files.


@pytest.mark.parametrize("is_fat", [False, True])
def test_a_ledger_gets_its_entries_beside_a_scanner(tmp_path, windows, is_fat):
    windows.scans, windows.is_fat = True, is_fat
    ledger = open_ledger(str(tmp_path / "ledger.json"))
    for number in range(3):
        with ledger.locked() as entries:
            entries.append({"n": number})
    before = ledger.path.read_bytes()
    windows.sleep(0)
    with (
        held(ledger.path, EXCEL),
        pytest.raises(LocalError, match=r"ledger\.json is open in another program"),
        ledger.locked() as entries,
    ):
        entries.append({"n": 3})
    assert (ledger.path.read_bytes(), b"\r" in before) == (before, False)
    assert open_ledger(str(ledger.path)).read() == [{"n": 0}, {"n": 1}, {"n": 2}]


def test_a_scanner_only_delays_writes(tmp_path, windows, monkeypatch):
    monkeypatch.setenv(CACHE_VARIABLE, str(tmp_path / "cache"))
    windows.scans = True
    for data in (b"old\n", b"newer\n"):
        write_common(tmp_path / "table", data)
        write_private(tmp_path / "token", data)
        write_private_once(tmp_path / "key", data)
        write_cache("code", "key", data)
    found = [(tmp_path / name).read_bytes() for name in ("table", "token", "key")]
    assert [*found, read_cache("code", "key")] == [b"newer\n", b"newer\n", b"old\n", b"newer\n"]
    assert names_in(tmp_path) == {"table", "token", "key", "cache"}


@pytest.mark.parametrize("program", [EXCEL, VIEWER])
def test_a_result_goes_beside_an_open_table(tmp_path, caplog, program):
    table = tmp_path / "study.csv"
    table.write_bytes(b"old")
    with held(table, program):
        with pytest.raises(OSError, match=r"study\.csv is open in another program; close it"):
            write_common(table, b"new")
        spares = [write_result(table, data) for data in (b"one", b"two")]
    assert [each.read_bytes() for each in (table, *spares)] == [b"old", b"one", b"two"]
    assert names_in(tmp_path) == {"study.csv", "study.new-1.csv", "study.new-2.csv"}
    assert f"so the new file is {spares[0]}" in caplog.text


def test_a_temporary_folder_goes_after_a_scanner_or_with_the_next_one(tmp_path, windows):
    windows.scans = True
    with temporary_folder(tmp_path) as folder:
        (folder / "data").touch()
    assert not folder.exists()
    with contextlib.ExitStack() as stack:
        with temporary_folder(tmp_path) as folder:
            (folder / "data").touch()
            stack.enter_context(held(folder / "data", SCANNER))
        remove_abandoned(tmp_path)
        assert names_in(folder) == {LOCK, "data"}
    windows.scans = False
    remove_abandoned(tmp_path)
    assert not folder.exists()


KILLED = """
import sys, pathlib
from nonsuch.live.data_folders import temporary_folder
from nonsuch.live.journal import Journal
from nonsuch.node import Persist
with temporary_folder(pathlib.Path(sys.argv[1]).parent) as folder:
    journals = [Journal(each, bytes, bytes) for each in (pathlib.Path(sys.argv[1]), folder / "j")]
    journals[0].commit([Persist("a", b"kept")])
    print(flush=True)
    sys.stdin.read()
"""


def test_a_kill_frees_the_journal_and_the_temporary_folder(path):
    # In an environment, `sys.executable` only starts the real Python as its child.
    command = [sys._base_executable, "-c", KILLED, str(path)]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, env=environment, **pipes) as process:
        assert process.stdout.readline()
        with pytest.raises(JournalInUse):
            opened(path)
        remove_abandoned(path.parent)
        assert [*path.parent.glob("nonsuch-*/j")]
        process.kill()
    remove_abandoned(path.parent)
    assert contents(path) == (b"kept",)
    assert names_in(path.parent) == {path.name}


# Contests.


class Lesson:
    def __init__(self, folder):
        self.room = Room(Person("Anna", "4711"))
        self._anna = self.room.joins("4711")
        self._files = MarksFiles(self.room.core, folder)
        self.mines()

    def mines(self):
        self.room.mines(self._anna, "anna")
        self._files._write_or_warn(*self._files._snapshot_tables())


@pytest.mark.parametrize("name", [SCORES, CHAIN])
def test_a_contest_goes_on_while_excel_has_a_file(tmp_path, windows, caplog, name):
    windows.scans = True
    lesson, path = Lesson(tmp_path), tmp_path / name
    spare, names, first = (
        path.with_stem(f"{path.stem}.new-1"),
        names_in(tmp_path),
        path.read_bytes(),
    )
    windows.sleep(0)
    with held(path, EXCEL):
        for _ in range(3):
            lesson.mines()
        newest = spare.read_bytes()
        assert path.read_bytes() == first != newest
        (told,) = caplog.messages
        assert f"{path} is open in another program" in told
        assert spare.name in told
    lesson._files._write_or_warn(*lesson._files._snapshot_tables())
    assert (path.read_bytes(), names_in(tmp_path)) == (newest, names)
    assert check(tmp_path) == 0


def test_marks_that_waited_at_the_end_are_completed_and_nothing_is_lost(tmp_path, windows):
    lesson, scores = Lesson(tmp_path), tmp_path / SCORES
    with held(scores, EXCEL):
        lesson.mines()
        with held(tmp_path / "scores.new-1.csv", EXCEL):
            lesson.mines()
        final = (tmp_path / "scores.new-2.csv").read_bytes()
        journal_of(lesson.room, tmp_path)
        with pytest.raises(LocalError, match=r"scores\.csv is open in another program"):
            check(tmp_path)
    stale = scores.read_bytes()
    windows.scans = True
    assert check(tmp_path) == 0
    assert (scores.read_bytes(), [*tmp_path.glob("*.new-*")]) == (final, [])
    assert (tmp_path / "earlier-1" / SCORES).read_bytes() == stale


def test_the_marks_of_a_class_wait_for_excel_only_at_the_end(tmp_path, windows, monkeypatch):
    monkeypatch.setattr(submissions, "page_of", str)
    anna = namedtuple("Submission", "name")("Con")
    marking = SimpleNamespace(ready=[anna], reports={anna: 1}, separator=",", table=lambda: [["a"]])
    kept = submissions._OutputFolder(marking, tmp_path, None)
    (tmp_path / "marks.csv").touch()
    with held(tmp_path / "marks.csv", EXCEL):
        kept.save_reports(anna)
        assert windows.seconds == 0
        assert kept.finish().read_bytes().endswith(b"a\r\n")
    assert names_in(tmp_path) == {"marks.csv", "marks.new-1.csv", "reports"}
    assert names_in(tmp_path / "reports") == {"_Con.html", "_Con.json"}


# Access lists.


def test_secrets_are_private_in_a_public_folder_and_a_file_keeps_its_list(tmp_path, path):
    let_all_users(tmp_path, "FA")
    write_private(tmp_path / "token", b"secret")
    shortened(path)
    with kept_folder(tmp_path / "data") as data, temporary_folder(tmp_path) as temporary:
        assert all(map(is_private, (tmp_path / "token", path, data, temporary)))
    for file, write in ((path, shortened), (tmp_path / "token", lambda to: write_common(to, b""))):
        let_all_users(file, "FR")
        before = access_list(file)
        write(file)
        assert access_list(file) == before
        assert not is_private(file)


@pytest.mark.parametrize(
    ("text", "reads", "writes"),
    [
        ("D:(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)(A;OICI;FA;;;{me})", False, False),  # a home folder
        ("D:P(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)(A;OICI;FA;;;S-1-3-4)", False, False),  # `mkdtemp`
        ("D:(A;;FA;;;{me})(A;OICIIO;GA;;;CO)(A;OICI;0x1200a9;;;BU)", True, False),
        ("D:(A;;FA;;;{me})(A;;0x1301bf;;;AU)", True, True),  # a new folder in C:\\
        ("D:(A;;FA;;;{me})(A;OIIO;GW;;;WD)", False, True),  # only the files in it
        ("D:(A;;FA;;;{me})(A;;WD;;;S-1-5-21-1-2-3-1002)", False, True),  # can change the list
        ("D:(D;;FA;;;WD)(A;;FA;;;{me})", False, False),
        ("", True, True),  # FAT
    ],
)
def test_lists_are_read_as_windows_writes_them(text, reads, writes):
    me = access_lists.format_sid(access_lists.own_user_sid())
    found = descriptor(f"O:{me}{text.format(me=me)}")
    assert access_lists.is_ours(found)
    assert access_lists.others_may(found, access_lists.READING) == reads
    assert access_lists.others_may(found, access_lists.WRITING) == writes
    assert not access_lists.is_ours(descriptor(f"O:S-1-5-21-1-2-3-1002{text.format(me=me)}"))


def test_code_is_not_loaded_from_a_folder_that_others_may_write(tmp_path, monkeypatch, caplog):
    caplog.set_level(logging.INFO)
    monkeypatch.setenv(CACHE_VARIABLE, str(tmp_path / "cache"))
    write_cache("code", "key", b"ours")
    assert read_cache("code", "key") == b"ours"
    let_all_users(tmp_path / "cache", "FA")
    assert read_cache("code", "key") is None
    assert "other users may write to" in caplog.text


def test_a_token_that_others_can_read_is_reported(tmp_path, capsys):
    ensure_private_folder(tmp_path / "own")
    write_private(token := tmp_path / "own" / "token", b"a secret of some length")
    read_token(token)
    assert not capsys.readouterr().err
    let_all_users(token, "FR")
    read_token(token)
    assert "/inheritance:r" in capsys.readouterr().err
