"""Other programs move, replace and edit journals, also while their nodes run."""

import codecs
import contextlib
import errno
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path
from types import SimpleNamespace

import pytest

from nonsuch.errors import LocalError
from nonsuch.live.journal import Journal, JournalDamaged, JournalInUse
from nonsuch.live.journal import file as journalfile
from nonsuch.live.journal.backups import back_up, mend
from nonsuch.live.journal.file import JournalChanged
from nonsuch.node import Persist
from nonsuch.support.system.locks import open_locked
from tests.live.disks import exactly, on_sync


def opened(path):
    return Journal(path, str.encode, bytes.decode, "pool")


def contents(path):
    with contextlib.closing(opened(path)) as journal:
        return " ".join(journal.read())


def commit(journal, *records):
    journal.commit(Persist("subject", record) for record in records)


def shell(command, folder):
    subprocess.run(command, shell=True, cwd=folder, check=True)


@pytest.fixture
def path(tmp_path):
    return tmp_path / "data" / "journal"


@pytest.fixture
def journal(path, tmp_path):
    """A running node's, with two commits. The file `backup` has the first one."""
    journal = opened(path)
    commit(journal, "ä")
    shutil.copy(path, tmp_path / "backup")
    commit(journal, "b", "c")
    yield journal
    with contextlib.suppress(JournalChanged):
        journal.close()


# Another file at the path, or none. Windows lets no program move or write an open journal.

MOVES = {
    "sed -i.bak '' data/journal && rm data/journal.bak": None,
    "cp -p data/journal new && mv new data/journal": None,
    "awk '{ printf \"%s\\r\\n\", $0 }' data/journal > new && mv new data/journal": None,
    "mv data/journal moved": None,
    "rm data/journal": None,
    "rm data/journal && touch data/journal": None,
    "mv data renamed": None,
    "rm -r data": None,
    "mv data old && cp -R old data": None,
    "cp backup new && mv new data/journal": "backup",
    "mv data old && mkdir data && cp backup data/journal": "backup",
    "echo notes > notes && cp notes new && mv new data/journal": "notes",
}
"""Commands, each with a copy of what it puts at the path, unless that has nothing new."""


@pytest.mark.parametrize("then", ["commit", "check", "close"])
@pytest.mark.parametrize("command", MOVES)
@pytest.mark.posix
def test_the_path_has_all_records_again(journal, path, tmp_path, command, then):
    shell(command, tmp_path)
    if then == "commit":
        commit(journal, "d")
    else:
        getattr(journal, then)()
    if then != "close":
        with pytest.raises(JournalInUse):
            opened(path)
    left = Path(shutil.copy(path, tmp_path / "left by a kill"))
    assert contents(left) == ("ä b c d" if then == "commit" else "ä b c")
    others = [each.read_bytes() for each in path.parent.iterdir() if each != path]
    assert others == [(tmp_path / name).read_bytes() for name in [MOVES[command]] if name]


@pytest.mark.posix
def test_the_node_says_what_it_has_done(journal, path, tmp_path, caplog):
    shell("rm data/journal", tmp_path)
    journal.check()
    shell("mv backup data/journal", tmp_path)
    journal.check()
    journal.check()
    assert caplog.messages == [
        f"the journal {path} was {what} while this node ran. The node has written all its records"
        f" there again{more}. To move or restore a journal, first stop its node"
        for what, more in [
            ("moved, deleted or emptied", ""),
            ("replaced", ", and has renamed the other file to journal.old-1"),
        ]
    ]


@pytest.mark.posix
def test_a_database_at_the_path_is_renamed_with_its_log(journal, path):
    path.unlink()
    path.write_text("database")
    path.with_name("journal-wal").write_text("log")
    journal.check()
    others = {file.name: file.read_text() for file in path.parent.iterdir() if file != path}
    assert others == {"journal.old-1": "database", "journal.old-1-wal": "log"}


@pytest.mark.posix
def test_a_node_waits_for_a_program_that_locks_the_path_for_a_moment(journal, path, monkeypatch):
    path.unlink()
    pauses = []
    with open_locked(path) as other:
        clock = SimpleNamespace(sleep=lambda seconds: pauses.append(seconds) or other.close())
        monkeypatch.setattr(journalfile, "time", clock)
        journal.close()
    assert (contents(path), pauses) == ("ä b c", [journalfile.RESTORE_PAUSE_SECONDS])


@pytest.mark.posix
def test_a_node_goes_on_if_writing_its_journal_again_takes_long(journal, path, monkeypatch):
    monkeypatch.setattr(journalfile, "RESTORE_SECONDS", 0.0)
    path.unlink()
    journal.close()
    assert contents(path) == "ä b c"


@pytest.mark.parametrize("step", ["check", "close"])
@pytest.mark.posix
def test_a_drive_that_fails_during_a_check_is_reported(journal, path, monkeypatch, step):
    def fail(_file):
        raise OSError(errno.EIO, "I/O error")

    path.unlink()
    with monkeypatch.context() as patched:
        patched.setattr(journalfile, "Reader", fail)
        with pytest.raises(
            LocalError, match=exactly(f"cannot write the journal {path}: I/O error")
        ):
            getattr(journal, step)()


@pytest.mark.posix
def test_a_link_that_an_editor_replaces_by_a_file_names_the_journal(path, tmp_path):
    link = tmp_path / "link"
    link.symlink_to(path)
    with contextlib.closing(opened(link)) as journal:
        commit(journal, "a")
        shell("cp link new && mv new link", tmp_path)
        commit(journal, "b")
    assert contents(link) == "a b"


@pytest.mark.posix
def test_a_relative_path_follows_its_working_folder(tmp_path, monkeypatch):
    (tmp_path / "week3").mkdir()
    monkeypatch.chdir(tmp_path / "week3")
    with contextlib.closing(opened(Path("journal"))) as journal:
        commit(journal, "a")
        (tmp_path / "week3").rename(tmp_path / "week4")
        commit(journal, "b")
        monkeypatch.chdir(tmp_path)  # And not a program that changes its folder.
        commit(journal, "c")
    assert [each.name for each in tmp_path.iterdir()] == ["week4"]
    assert contents(tmp_path / "week4" / "journal") == "a b c"


@pytest.fixture
def at_sync(monkeypatch):
    """Has another program act while a node waits for the disk, after some earlier syncs."""

    def plan(act, earlier=0):
        real, acts = os.fsync, iter([*[None] * earlier, act])

        def fsync(handle):
            if step := next(acts, None):
                step()
            real(handle)

        on_sync(monkeypatch, fsync)

    return plan


@pytest.mark.posix
def test_a_file_that_is_replaced_during_a_commit_gets_that_commit(journal, path, tmp_path, at_sync):
    at_sync(lambda: shell("mv backup data/journal", tmp_path))
    commit(journal, "d")
    assert contents(Path(shutil.copy(path, tmp_path / "left"))) == "ä b c d"


@pytest.mark.posix
def test_a_file_that_comes_while_the_journal_is_shortened_stays(
    path, tmp_path, at_sync, monkeypatch, caplog
):
    monkeypatch.setattr(journalfile, "REWRITE_BYTES_MIN", 100)
    with contextlib.closing(opened(path)) as journal:
        at_sync(lambda: shell("echo notes > new && mv new data/journal", tmp_path), earlier=1)
        journal.commit([Persist("subject", f"{n}", replaces=True) for n in range(20)])
    assert contents(path) == "19"
    assert path.with_name("journal.old-1").read_text() == "notes\n"
    assert f"cannot rewrite the journal {path}: another program is changing it" in caplog.messages


# The node must stop.


def saved_by(journal, why):
    """What is in the copy that a node names when it stops."""
    with pytest.raises(JournalChanged, match="has changed while this node ran") as stop:
        commit(journal, "never acknowledged")
    with pytest.raises(JournalChanged, match=re.escape(str(stop.value))):
        journal.close()
    folder = journal.path.parent if journal.path.parent.is_dir() else Path(tempfile.gettempdir())
    (copy,) = folder.glob("journal.saved-*")
    assert str(stop.value) == (
        f"the journal {journal.path} has changed while this node ran: it was moved, deleted or"
        f" replaced, and cannot be written there again ({why}). All its records are in {copy}:"
        " restore that copy"
    )
    return contents(copy)


@pytest.mark.posix
def test_a_node_whose_path_a_second_one_has_taken_saves_its_records(journal, path, monkeypatch):
    monkeypatch.setattr(journalfile, "RESTORE_SECONDS", 0.0)
    path.unlink()
    with contextlib.closing(opened(path)) as second:
        commit(second, "x")
        assert saved_by(journal, "another process uses that path now") == "ä b c"
        commit(second, "y")
    assert contents(path) == "x y"


@pytest.mark.parametrize(
    "command",
    [
        "rm data/journal && mkdir data/journal",
        "rm data/journal && mkfifo data/journal",
        "rm -r data && touch data",
    ],
)
@pytest.mark.posix
def test_a_node_that_cannot_use_its_path_saves_its_records(journal, tmp_path, monkeypatch, command):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    shell(command, tmp_path)
    folder = journal.path.parent
    why = (
        "there is no regular file at that path" if folder.is_dir() else f"{folder}: Not a directory"
    )
    assert saved_by(journal, why) == "ä b c"


@pytest.mark.posix
def test_a_node_without_room_for_a_copy_says_so(journal, path, monkeypatch):
    def fail(*_arguments):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(journalfile, "write_new", fail)
    path.unlink()
    with pytest.raises(JournalChanged, match=r"\(the disk is full\)\. No copy can be written"):
        journal.check()
    assert not [*path.parent.glob("journal.saved-*")]


@pytest.mark.posix
def test_a_tool_that_replaces_the_journal_again_and_again_does_not_fill_the_disk(
    journal, tmp_path, monkeypatch
):
    monkeypatch.setattr(journalfile, "PUT_ASIDE_MAX", 3)
    for _ in range(4):
        journal.check()
        journal.path.unlink()  # This leaves no file to rename, so it does not count.
        journal.check()
        shell("cp backup new && mv new data/journal", tmp_path)
    assert saved_by(journal, "that has happened more than 3 times") == "ä b c"
    assert len([*tmp_path.glob("data/journal.old-*")]) == 3


@pytest.mark.parametrize(
    "command",
    [
        "cp backup data/journal",
        ": > data/journal",
        "echo notes >> data/journal",
        "tr c x < data/journal > new && touch -t 202001010000 new && cp -p new data/journal",
    ],
)
@pytest.mark.posix
def test_a_node_stops_if_a_program_writes_into_its_file(journal, path, tmp_path, command):
    shell(command, tmp_path)
    theirs = path.read_bytes()
    text = (
        f"the journal {path} has changed while this node ran: another program has written into it,"
        " so records may be missing. Start the node again to continue from what the file has now,"
        " or first restore a copy"
    )
    for step in (lambda: commit(journal, "d"), journal.check, journal.close):
        with pytest.raises(JournalChanged, match=exactly(text)):
            step()
    assert path.read_bytes() == theirs


@pytest.mark.parametrize("moment", ["before the write", "during the sync"])
@pytest.mark.posix
def test_a_commit_that_cp_meets_is_not_acknowledged(
    journal, path, tmp_path, monkeypatch, at_sync, moment
):
    def copy():
        shell("cp backup data/journal", tmp_path)

    if moment == "before the write":
        written = journalfile.commit_lines
        monkeypatch.setattr(journalfile, "commit_lines", lambda *each: copy() or written(*each))
    else:
        at_sync(copy)
    with pytest.raises(JournalChanged):
        commit(journal, "d")
    assert contents(Path(shutil.copy(path, tmp_path / "left"))) == "ä"


@pytest.mark.posix
def test_a_commit_that_meets_an_appending_program_is_not_acknowledged(journal, path, monkeypatch):
    def meet(*arguments, real=journalfile.commit_lines):
        path.write_bytes(path.read_bytes() + b"notes\n" * 20)
        return real(*arguments)

    monkeypatch.setattr(journalfile, "commit_lines", meet)
    with pytest.raises(JournalChanged):
        commit(journal, "d")


@pytest.mark.parametrize(
    "command",
    [
        "touch -t 202001010000 data/journal",
        "cp data/journal new && cp new data/journal",
        "awk '{ printf \"%s\\r\\n\", $0 }' data/journal > new && cp new data/journal",
    ],
)
@pytest.mark.posix
def test_a_node_goes_on_if_its_file_has_the_same_records(journal, path, tmp_path, command, caplog):
    shell(command, tmp_path)
    commit(journal, "d")
    journal.close()
    assert (contents(path), caplog.text) == ("ä b c d", "")


# Journals as editors save them.

SAVED = {
    "CRLF": lambda data: data.replace(b"\n", b"\r\n"),
    "CRLF in one line": lambda data: data[:-1] + b"\r\n",
    "CR": lambda data: data.replace(b"\n", b"\r"),
    "BOM": lambda data: codecs.BOM_UTF8 + data,
    "BOM and CRLF": lambda data: codecs.BOM_UTF8 + data.replace(b"\n", b"\r\n"),
    "UTF-16": lambda data: data.decode().replace("\n", "\r\n").encode("utf-16"),
    "no last line feed": lambda data: data[:-1],
    "empty lines": lambda data: data.replace(b"\n", b"\n\n") + b"  \n",
}


@pytest.mark.parametrize("save", SAVED.values(), ids=SAVED)
def test_a_journal_that_an_editor_has_saved_has_all_records(journal, path, tmp_path, save, caplog):
    journal.close()
    path.write_bytes(save(path.read_bytes()))
    assert contents(path) == "ä b c"
    assert back_up(path, tmp_path / "copy").records == ("ä".encode(), b"b", b"c")
    with pytest.raises(LocalError, match="is not damaged"):
        mend(path)
    with contextlib.closing(opened(path)) as again:
        commit(again, "d")
    assert (contents(path), caplog.text) == ("ä b c d", "")
    assert re.fullmatch(rb"nonsuch journal ([^\r\n]+\n){5}", path.read_bytes())


@pytest.mark.parametrize("save", SAVED.values(), ids=SAVED)
def test_damage_in_such_a_journal_is_found_and_mended(journal, path, save):
    journal.close()
    path.write_bytes(save(path.read_bytes().replace(b"\tb\n", b"\tx\n")))
    with pytest.raises(JournalDamaged, match=r"line [35] has changed"):
        contents(path)
    mend(path)
    assert contents(path) == "ä"


def test_git_on_windows_gives_a_journal_that_opens(journal, path):
    if shutil.which("git") is None:
        pytest.skip("this machine has no git")
    journal.close()
    git = "git -c core.autocrlf=true -c core.safecrlf=false"
    shell(
        f"git init -q && {git} add journal && rm journal && {git} checkout -q journal", path.parent
    )
    assert b"\r\n" in path.read_bytes()
    assert contents(path) == "ä b c"
