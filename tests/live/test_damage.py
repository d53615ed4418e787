"""A journal that has changed on disk is refused, or opens as it was: never as another one."""

import errno
import os
import random
import re
import stat
import sys
from contextlib import ExitStack, closing

import pytest

from nonsuch import presets
from nonsuch.errors import LocalError
from nonsuch.live.journal import Journal, JournalDamaged, lines
from nonsuch.live.journal import file as journalfile
from nonsuch.live.journal.backups import back_up, mend
from nonsuch.live.sqlite_files import wal_path
from nonsuch.networks.pool.messages import PuzzleForm
from nonsuch.networks.pool.records import (
    JobClosed,
    JobOpened,
    Life,
    ShardDone,
    decode_record,
    encode_record,
)
from nonsuch.node import Persist
from tests.live.disks import exactly, mend_advice, no_room, on_sync, restore_advice


def opened(path, owner="pool"):
    return Journal(path, encode_record, decode_record, owner)


def contents(path, owner="pool"):
    journal = opened(path, owner)
    try:
        return journal.read()
    finally:
        journal.close()


def work(journal, life, jobs=3):
    """What a pool keeps of some jobs, of which one is done. Returns what is there after each."""
    journal.commit([Persist("life", Life(life), replaces=True)])
    states = [journal.read()]
    for number in range(jobs):
        job = f"{life}-{number}"
        puzzle = PuzzleForm.of(presets.plain(b"what is searched"))
        job_opened = JobOpened(job, puzzle, 0, 2**40, None)
        journal.commit([Persist(job, job_opened)])
        journal.commit(Persist(job, ShardDone(job, start, 10, None)) for start in range(0, 90, 10))
        if not number:
            journal.commit([Persist(job, JobClosed(job_opened, 7, 90, 1.0), replaces=True)])
        states.append(journal.read())
    return states


@pytest.fixture
def path(tmp_path):
    """The journal of a pool that was stopped."""
    path = tmp_path / "pool.journal"
    journal = opened(path)
    work(journal, 1)
    journal.close()
    return path


def change(path, place, bit=3):
    data = bytearray(path.read_bytes())
    data[place] ^= 1 << bit
    path.write_bytes(data)


def test_no_changed_byte_gives_another_state(path):
    """Only the last commit can look unfinished: then it is left out."""
    whole, last = contents(path), path.read_bytes().rindex(b"\n", 0, -1)
    data = path.read_bytes()
    rng = random.Random(7)
    for _ in range(150):
        path.write_bytes(data)
        place = rng.randrange(last)
        change(path, place, rng.randrange(8))
        with pytest.raises(LocalError, match=r"(line \d+ has changed|not a journal|newer).*"):
            contents(path)
    path.write_bytes(data)
    assert contents(path) == whole


def test_a_line_that_is_lost_moved_doubled_or_of_another_journal_is_missed(path, tmp_path):
    lines = path.read_bytes().splitlines(keepends=True)
    other = opened(tmp_path / "other", "relay")
    work(other, 1)
    other.close()
    foreign = other.path.read_bytes().splitlines(keepends=True)
    for changed in (
        [*lines[:4], *lines[5:]],
        [*lines[:4], lines[5], lines[4], *lines[6:]],
        [*lines, lines[-1]],
        [*lines[:5], *lines[4:]],
        [*lines[:6], *foreign[6:]],
        [foreign[0], *lines[1:]],
    ):
        path.write_bytes(b"".join(changed))
        with pytest.raises(JournalDamaged, match=r"is damaged: line \d+ has changed"):
            contents(path, "")


def test_a_node_can_go_on_from_what_was_committed_before_the_damage(path):
    states = contents(path)
    change(path, path.stat().st_size * 2 // 3)
    before = path.read_bytes()
    with pytest.raises(JournalDamaged, match=re.escape(f"nonsuch journal mend {path}")):
        contents(path)
    with pytest.raises(LocalError, match="damaged"):
        back_up(path, path.with_name("copy"))
    assert path.read_bytes() == before, "nothing more is lost"
    mended, aside = mend(path)
    assert aside.read_bytes() == before
    assert contents(path) == tuple(map(decode_record, mended.records))
    assert contents(path)[0] == states[0]
    with pytest.raises(LocalError, match="nothing to repair"):
        mend(path)


@pytest.mark.parametrize("sector_bytes", [512, 4096])
def test_a_commit_that_a_loss_of_power_cut_short_is_left_out(path, sector_bytes, caplog):
    """The file has its old or its new length, and blocks that were not written are zeros."""
    journal = opened(path)
    before, older = journal.read(), path.read_bytes()
    journal.commit([Persist(f"{n}", ShardDone("x" * 900, n, 10, None)) for n in range(20)])
    after, newer = journal.read(), path.read_bytes()
    journal.close()
    begins = range(len(older) // sector_bytes * sector_bytes, len(newer), sector_bytes)
    rng = random.Random(3)
    left = [newer[:length] for length in range(len(older), len(newer), 397)]
    for _ in range(30):
        data = bytearray(newer)
        for begin in rng.sample(begins, rng.randrange(1, len(begins))):
            begin, end = max(begin, len(older)), begin + sector_bytes
            data[begin:end] = bytes(len(data[begin:end]))
        left.append(bytes(data))
    for data in left:
        path.write_bytes(data)
        assert contents(path) == before
        journal = opened(path)
        journal.commit([Persist("life", Life(9))])
        journal.close()
        assert contents(path) == (*before, Life(9))
    assert "was interrupted: its" in caplog.text
    path.write_bytes(newer)
    assert contents(path) == after


def test_the_bytes_of_an_older_file_behind_the_end_are_never_read_as_records(path):
    """Some file systems can leave them after a loss of power. `mend` removes them."""
    whole, data = contents(path), path.read_bytes()
    for stale in (data[200:900], b"from another file\n" * 40):
        path.write_bytes(data + stale)
        with pytest.raises(JournalDamaged, match="journal mend"):
            contents(path)
        mend(path)
        assert contents(path) == whole


def test_a_journal_that_was_emptied_is_told(path, caplog):
    path.write_bytes(bytes(path.stat().st_size))
    with pytest.raises(JournalDamaged, match="not a journal; restore a copy"):
        opened(path)
    path.write_bytes(b"")
    assert contents(path) == ()
    path.write_bytes(path.read_bytes()[:20])
    journal = opened(path)
    assert (journal.read(), journal.was_cut) == ((), True)
    journal.close()
    assert caplog.messages == [
        f"the journal {path} {why}, and this node starts without records. If it had some, stop the"
        f" node and {restore_advice(path)}"
        for why in ("was an empty file", "ended in its first line")
    ]


def of_texts(path):
    return closing(Journal(path, str.encode, bytes.decode))


def test_a_cut_first_line_that_is_longer_than_the_new_one_leaves_nothing(tmp_path):
    (path := tmp_path / "journal").write_bytes(lines.header_line("coordinator")[0][:-1])
    with of_texts(path):
        assert path.read_bytes() == lines.header_line("")[0]


def two_commits(path):
    """Write the commits "ab" and "cde". Each of their lines has 20 bytes."""
    with of_texts(path) as journal:
        for letters in ("ab", "cde"):
            journal.commit(Persist("s", letter) for letter in letters)
    return path.read_bytes()


def zeroed(data, letter):
    return data.replace(b"\t%s\n" % letter, b"\t\0\n")


CRASHES = {
    "no line feed": (lambda data: data[:-1], "abcde", 0),
    "half a line": (lambda data: data[:-10], "ab", 50),
    "no last line": (lambda data: data[:-20], "ab", 40),
    "zeros behind": (lambda data: data + bytes(1_000), "abcde", 1_000),
    "zeros inside": (lambda data: zeroed(data, b"c"), "ab", 60),
    "zeros inside and behind": (lambda data: zeroed(data, b"d") + bytes(5), "ab", 65),
}


@pytest.mark.parametrize(("crash", "kept", "count"), CRASHES.values(), ids=CRASHES)
def test_an_interrupted_commit_is_reported_once_with_its_length(
    tmp_path, caplog, crash, kept, count
):
    path = tmp_path / "journal"
    path.write_bytes(crash(two_commits(path)))
    with of_texts(path) as journal:
        assert (journal.read(), journal.read(), journal.was_cut) == ((*kept,), (*kept,), True)
        journal.commit([Persist("s", "f")])
    with of_texts(path) as journal:
        assert (journal.read(), journal.was_cut) == ((*kept, "f"), False)
    text = f"the last write to the journal {path} was interrupted: its {count:,} bytes are left out"
    assert caplog.messages == ([text] if count else [])


@pytest.mark.parametrize(
    ("letter", "behind", "line"),
    [(b"a", b"", 2), (b"b", b"", 3), (b"d", b"X", 5), (b"e", b"\0X", 6)],
)
def test_zeros_in_a_commit_that_is_not_the_last_write_are_damage(tmp_path, letter, behind, line):
    path = tmp_path / "journal"
    path.write_bytes(zeroed(two_commits(path), letter) + behind)
    why = f"line {line} has changed, or a line before it is missing"
    text = f"the journal {path} is damaged: {why}; {mend_advice(path)}"
    with of_texts(path) as journal, pytest.raises(JournalDamaged, match=exactly(text)):
        journal.read()


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("excess", [0, 1])
@pytest.mark.parametrize("bound", ["twice the needed lines", "the least length"])
def test_a_journal_is_written_anew_one_byte_above_its_bounds(
    tmp_path, monkeypatch, bound, excess, restarts
):
    """Beside its record, a line has 19 bytes to add, 23 to replace and 21 to remove."""
    path, length = tmp_path / "journal", 1_000 if bound == "the least length" else 800
    monkeypatch.setattr(journalfile, "REWRITE_BYTES_MIN", 1_000 if length == 1_000 else 0)
    needed = [Persist("a", "a" * 177, True), Persist("a", "b" * 81), Persist("b", "c" * 81)]
    filler = "x" * (length + excess - len(lines.header_line("")[0]) - 400 - 3 * 20 - 19 - 2 * 21)
    with ExitStack() as stack:
        journal = stack.enter_context(of_texts(path))
        journal.commit([Persist("a", "x"), *needed, Persist("c", "x"), Persist("c", filler)])
        if restarts:
            stack.close()
            journal = stack.enter_context(of_texts(path))
        journal.commit([Persist("c", "x"), Persist("c", None, True), Persist("d", None, True)])
        assert journal.read() == tuple(effect.record for effect in needed)
    assert path.stat().st_size == (len(lines.header_line("")[0]) + 396 if excess else length)


def test_after_a_failed_rewrite_the_journal_doubles_before_the_next_try(tmp_path, monkeypatch):
    path, sizes = tmp_path / "journal", []
    monkeypatch.setattr(journalfile, "REWRITE_BYTES_MIN", 100)
    with of_texts(path) as journal:
        monkeypatch.setattr(
            journalfile, "write_new", lambda *_: no_room(sizes.append(path.stat().st_size))
        )
        for _ in range(9):
            journal.commit([Persist("a", "7 bytes", replaces=True)])  # Each line has 30 bytes.
    assert sizes == [120, 270]


@pytest.mark.posix
def test_a_rewrite_whose_folder_cannot_be_synced_is_an_error(path, monkeypatch):
    monkeypatch.setattr(journalfile, "REWRITE_BYTES_MIN", 0)
    with closing(opened(path)) as journal:
        on_sync(
            monkeypatch, lambda handle: stat.S_ISDIR(os.fstat(handle).st_mode) and no_room(handle)
        )
        with pytest.raises(LocalError, match="the disk is full"):
            journal.commit([Persist("life", Life(2), replaces=True)] * 200)


@pytest.mark.posix
def test_a_journal_is_written_anew_when_half_of_it_was_replaced(path, monkeypatch):
    monkeypatch.setattr(journalfile, "REWRITE_BYTES_MIN", 3_000)
    path.chmod(0o640)
    journal = opened(path)
    expected = journal.read()
    with path.open("rb") as first:  # While it is open, no other file gets its number.
        for life in range(300):
            journal.commit([Persist("life", Life(life), replaces=True)])
            assert path.stat().st_size < 6_000
        assert not os.path.samestat(os.fstat(first.fileno()), path.stat())
    assert journal.read() == (*expected[1:], Life(299))
    with pytest.raises(LocalError, match="another process uses it"):
        opened(path)
    journal.close()
    assert contents(path) == (*expected[1:], Life(299))
    assert [each.name for each in path.parent.iterdir()] == [path.name]
    assert stat.S_IMODE(path.stat().st_mode) == 0o640


def test_a_crash_while_a_journal_is_written_anew_leaves_it_whole(path):
    expected = contents(path)
    path.with_name(f".{path.name}.new").write_bytes(path.read_bytes() * 2)
    journal = opened(path)
    journal.read()
    journal._file._compact()
    assert journal.read() == expected
    journal.close()
    assert list(path.parent.iterdir()) == [path]


def test_a_disk_without_room_for_a_new_file_keeps_the_old_one(path, monkeypatch, caplog):
    def fail(*_arguments):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(journalfile, "REWRITE_BYTES_MIN", 3_000)
    journal = opened(path)
    expected = journal.read()
    with monkeypatch.context() as patched:
        patched.setattr(journalfile, "write_new", fail)
        journal.commit([Persist("life", Life(life), replaces=True) for life in range(100)])
    lock = f".{path.name}.lock" if sys.platform == "win32" else None
    assert f"cannot rewrite the journal {path}: the disk is full" in caplog.text
    assert journal.read() == (*expected[1:], Life(99))
    assert [each for each in path.parent.iterdir() if each.name != lock] == [path]
    size = path.stat().st_size
    journal.commit([Persist("life", Life(life), replaces=True) for life in range(500)])
    assert path.stat().st_size < size, "there is room again"
    journal.close()
    assert contents(path) == (*expected[1:], Life(499))


def test_a_commit_to_a_damaged_journal_that_was_not_read_is_refused(path):
    change(path, path.stat().st_size // 2)
    before = path.read_bytes()
    journal = opened(path)
    with pytest.raises(JournalDamaged, match="journal mend"):
        journal.commit([Persist("life", Life(2))])
    journal.close()
    assert path.read_bytes() == before


def test_a_record_that_no_reader_would_take_is_not_written(path, monkeypatch):
    journal = opened(path)
    before = journal.read()
    monkeypatch.setattr(lines, "LINE_BYTES_MAX", 2_000)
    with pytest.raises(LocalError, match=r"cannot write the journal .*: a record is too long"):
        journal.commit([Persist("a", Life(2)), Persist("a", ShardDone("x" * 2_000, 0, 1, None))])
    journal.commit([Persist("a", Life(3))])
    journal.close()
    assert contents(path) == (*before, Life(3))


def test_the_longest_line_is_written_and_read(tmp_path, monkeypatch):
    monkeypatch.setattr(lines, "LINE_BYTES_MAX", 100)
    with of_texts(tmp_path / "journal") as journal:
        journal.commit([Persist("a", "x" * 81)])
        with pytest.raises(LocalError, match="a record is too long"):
            journal.commit([Persist("a", "x" * 82)])
        assert journal.read() == ("x" * 81,)


def test_an_empty_journal_beside_the_log_of_an_earlier_one_is_refused(path, tmp_path):
    """Its records may be in that log. What the error advises helps."""
    path.write_bytes(b"")
    log = wal_path(path)
    log.write_bytes(b"records")
    text = (
        f"cannot use the journal {path}: it is empty, and the log of an earlier release beside it"
        f" is not; {restore_advice(path)}, or move {log} away to start with an empty one"
    )
    for _ in range(2):
        with pytest.raises(JournalDamaged, match=exactly(text)):
            opened(path)
    assert (path.read_bytes(), log.read_bytes()) == (b"", b"records")
    log.rename(tmp_path / "moved")
    assert contents(path) == ()


def test_an_empty_log_does_not_stop_a_new_journal(tmp_path, caplog):
    path = tmp_path / "new"
    wal_path(path).touch()
    assert contents(path) == ()
    assert caplog.messages == [
        f"{path}-wal belongs to an earlier journal, and was renamed to {path}.old-1-wal"
    ]


@pytest.mark.parametrize("is_folder", [False, True])
def test_a_journal_that_may_not_be_written_is_refused(path, monkeypatch, is_folder):
    refused = path.parent if is_folder else path, os.W_OK
    monkeypatch.setattr(os, "access", lambda *asked: asked != refused)
    with pytest.raises(LocalError, match="no permission to write the file or its folder; change"):
        opened(path)


def test_a_node_of_another_kind_leaves_a_journal_as_it_is(path):
    before = path.read_bytes()
    text = f"{path} is the journal of a pool, and this node is a peer: name another file"
    with pytest.raises(LocalError, match=exactly(text)):
        opened(path, "peer")
    assert path.read_bytes() == before


def test_a_journal_that_names_no_kind_opens_for_any_node(tmp_path):
    assert contents(tmp_path / "journal", "") == contents(tmp_path / "journal", "peer") == ()
