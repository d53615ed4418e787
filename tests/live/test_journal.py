"""The journal keeps what it said it kept, in order, through anything short of a broken disk."""

import errno
import io
import os
import re
import sqlite3
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from zlib import crc32

import msgspec
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from nonsuch.errors import LocalError
from nonsuch.live.journal import Journal, JournalWithoutLocks
from nonsuch.live.journal import file as journalfile
from nonsuch.live.journal.lines import FORMAT, JournalEntry, header_line
from nonsuch.node import Persist
from nonsuch.support.system.locks import NO_LOCKS
from tests.live.disks import IS_ROOT, FullDisk, exactly, move_advice, on_sync


def decode(body: bytes) -> object:
    return msgspec.msgpack.decode(body)


def opened(path: Path) -> Journal:
    return Journal(path, msgspec.msgpack.encode, decode)


def contents(path: Path) -> list[object]:
    """What another life would find."""
    journal = opened(path)
    try:
        return list(journal.read())
    finally:
        journal.close()


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "pool.db"


@pytest.fixture
def journal(path: Path) -> Iterator[Journal]:
    journal = opened(path)
    yield journal
    journal.close()


# Order.


def test_a_new_journal_is_empty(journal: Journal, caplog) -> None:
    assert journal.was_cut is False
    assert journal.read() == ()
    assert (journal.was_cut, journal.owner, caplog.get_records("setup")) == (False, "", [])


def test_records_come_back_in_the_order_they_were_persisted(journal: Journal, path: Path) -> None:
    journal.commit([Persist("b", 1), Persist("a", 2)])
    journal.commit([Persist("b", 3)])
    journal.commit([])
    journal.commit([Persist("", "four"), Persist("a", {"five": [5, b"5"]})])
    expected = [1, 2, 3, "four", {"five": [5, b"5"]}]
    assert list(journal.read()) == expected
    journal.close()
    assert contents(path) == expected
    assert contents(path) == expected, "reading changes nothing"


def test_what_replaces_takes_the_place_of_its_own_subject_only(journal: Journal) -> None:
    journal.commit([Persist("a", 1), Persist("b", 2), Persist("a", 3)])
    journal.commit([Persist("a", 4, replaces=True), Persist("a", 5)])
    assert journal.read() == (2, 4, 5)


def test_a_replacement_in_the_middle_of_a_commit_spares_what_comes_after(journal: Journal) -> None:
    journal.commit(
        [
            Persist("a", 1),
            Persist("b", 2),
            Persist("a", 3, replaces=True),
            Persist("b", 4),
            Persist("a", 5),
            Persist("b", 6, replaces=True),
        ]
    )
    assert journal.read() == (3, 5, 6)


def test_none_removes(journal: Journal, path: Path) -> None:
    journal.commit([Persist("a", 1), Persist("b", 2), Persist("a", 3)])
    journal.commit([Persist("a", None, replaces=True)])
    journal.commit([Persist("never", None, replaces=True)])
    assert journal.read() == (2,)
    journal.commit([Persist("b", None, replaces=True), Persist("a", 4)])
    journal.close()
    assert contents(path) == [4]


def test_none_that_replaces_nothing_is_no_record(journal: Journal) -> None:
    journal.commit([Persist("a", 1), Persist("a", None)])
    assert journal.read() == (1,)


def test_subjects_are_compared_whole(journal: Journal) -> None:
    subjects = ["a", "A", "a ", "a%", "ä", "", "'; DROP TABLE records; --", "a\0b"]
    journal.commit(Persist(subject, subject) for subject in subjects)
    journal.commit([Persist("a", None, replaces=True)])
    assert list(journal.read()) == subjects[1:]


effects = st.builds(
    Persist,
    subject=st.sampled_from(["a", "b", "c"]),
    record=st.none() | st.integers(0, 2**64 - 1),
    replaces=st.booleans(),
)


@settings(
    max_examples=60, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture]
)
@given(st.lists(st.lists(effects, max_size=8), max_size=6), st.sets(st.integers(0, 5)))
def test_beside_a_plain_list(
    tmp_path: Path, commits: list[list[Persist]], reopened: set[int]
) -> None:
    path = tmp_path / "beside.db"
    path.unlink(missing_ok=True)
    journal = opened(path)
    expected: list[tuple[str, object]] = []
    for number, commit in enumerate(commits):
        journal.commit(commit)
        for effect in commit:
            if effect.replaces:
                expected = [each for each in expected if each[0] != effect.subject]
            if effect.record is not None:
                expected.append((effect.subject, effect.record))
        if number in reopened:
            journal.close()
            journal = opened(path)
        assert list(journal.read()) == [record for _, record in expected]
    journal.close()


# The end of a life, good or bad.


def test_a_commit_that_cannot_be_encoded_keeps_nothing_of_itself(path: Path) -> None:
    journal = opened(path)
    journal.commit([Persist("a", 1)])
    with pytest.raises(TypeError):
        journal.commit([Persist("a", 2), Persist("a", object())])
    journal.close()
    assert contents(path) == [1]


def test_a_closed_journal_says_that_it_cannot_write(path: Path) -> None:
    journal = opened(path)
    journal.close()
    with pytest.raises(LocalError, match="cannot write the journal"):
        journal.commit([Persist("a", 1)])
    with pytest.raises(LocalError, match=r"cannot read the journal .*closed file"):
        journal.read()
    journal.close()


DOOMED = """
import sys
from pathlib import Path
import msgspec
from nonsuch.live.journal import Journal
from nonsuch.node import Persist

journal = Journal(Path(sys.argv[1]), msgspec.msgpack.encode, msgspec.msgpack.decode)
number = 0
while True:
    # Two of one kind together, so that half a commit would be seen, and one that replaces.
    journal.commit(
        [Persist("all", number), Persist("all", number), Persist("last", [number], True)]
    )
    print(number, flush=True)
    number += 1
"""


@pytest.mark.parametrize("commits", [1, 40, 300])
def test_what_was_committed_is_there_after_a_kill(path: Path, commits: int) -> None:
    command = [sys.executable, "-c", DOOMED, str(path)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        for line in process.stdout:
            if int(line) >= commits:
                break
        process.kill()
        told = [commits, *(int(line) for line in process.stdout.read().split("\n")[:-1])]
    last = told[-1]
    records = contents(path)
    numbers = [record for record in records if isinstance(record, int)]
    assert len(numbers) // 2 - 1 in (last, last + 1), "one commit may have been on its way"
    assert numbers == [number for number in range(len(numbers) // 2) for _ in range(2)]
    assert [record for record in records if not isinstance(record, int)] == [[numbers[-1]]]
    assert records[-1] == [numbers[-1]]
    # And it goes on from there.
    journal = opened(path)
    journal.commit([Persist("all", None, replaces=True), Persist("last", "again")])
    assert journal.read() == ([numbers[-1]], "again")
    journal.close()


# One at a time.


def test_a_second_opener_is_refused(journal: Journal, path: Path) -> None:
    assert refused(path) == "another process uses it; stop that one, or name another file"
    journal.commit([Persist("a", 1)])
    assert journal.read() == (1,)


def test_a_second_process_is_refused(journal: Journal, path: Path) -> None:
    journal.commit([Persist("a", 1)])
    command = [sys.executable, "-c", DOOMED, str(path)]
    ran = subprocess.run(command, capture_output=True, text=True, check=False)
    assert ran.returncode == 1
    assert "JournalInUse" in ran.stderr
    assert "another process uses it" in ran.stderr
    assert journal.read() == (1,)


def test_after_a_close_the_next_may_open(path: Path) -> None:
    for number in range(5):
        journal = opened(path)
        assert journal.read() == tuple(range(number))
        journal.commit([Persist("a", number)])
        journal.close()


# What is no journal.


def refused(path: Path) -> str:
    with pytest.raises(LocalError) as refusal:
        opened(path)
    assert not isinstance(refusal.value, JournalWithoutLocks)
    beginning, _, why = str(refusal.value).partition(f" {path}: ")
    assert beginning == "cannot use the journal"
    return why


def test_a_database_of_another_program_is_refused_and_left_alone(path: Path) -> None:
    foreign = sqlite3.connect(path)
    foreign.execute("CREATE TABLE records (sequence, subject, body)")
    foreign.execute("INSERT INTO records VALUES (1, 'a', 'precious')")
    foreign.commit()
    foreign.close()
    before = path.read_bytes()
    assert "was not made by nonsuch" in refused(path)
    assert path.read_bytes() == before
    assert [each.name for each in path.parent.iterdir()] == [path.name]


def test_a_journal_of_a_later_version_is_refused(path: Path) -> None:
    text = f'nonsuch journal {FORMAT + 1} "pool" '.encode()
    path.write_bytes(b"%s%08x\nand more\n" % (text, crc32(text)))
    assert refused(path) == "a newer nonsuch made it: update this one"


def test_a_journal_is_text_that_people_can_read(path: Path) -> None:
    journal = Journal(path, msgspec.json.encode, msgspec.json.decode, "pool")
    journal.commit([Persist("job 7", [1, "ä"]), Persist("job 7", {"b": 2}, replaces=True)])
    journal.commit([Persist("job 7", None, replaces=True)])
    journal.close()
    first, *rest = path.read_text(encoding="utf-8").splitlines()
    assert first.startswith('nonsuch journal 3 "pool" ')
    assert [line[8:] for line in rest] == [
        ',\tadd\t"job 7"\t[1,"ä"]',
        '.\treplace\t"job 7"\t{"b":2}',
        '.\tremove\t"job 7"',
    ]


def test_a_record_that_is_no_text_is_written_in_base64(path):
    with closing(Journal(path, bytes, bytes)) as journal:
        journal.commit([Persist("job 7", bytes.fromhex("deadbeef"))])
    assert path.read_bytes().endswith(b'.\tadd\t"job 7"\tbase64\t3q2+7w==\n')


@pytest.mark.parametrize("size", [20, 600, 5_000])
def test_a_file_of_garbage_is_refused_and_left_alone(path: Path, size: int) -> None:
    garbage = (b"this is no journal " * 300)[:size]
    path.write_bytes(garbage)
    assert refused(path) == f"it is not a journal; {move_advice(path)}"
    assert path.read_bytes() == garbage


def test_an_empty_file_is_a_new_journal(path: Path) -> None:
    path.touch()
    assert contents(path) == []


def test_a_journal_whose_making_was_cut_short_opens(path: Path) -> None:
    line, _ = header_line("")
    for length in (1, 9, len(line) - 1):
        path.write_bytes(line[:length])
        assert contents(path) == []


def test_a_folder_is_no_journal(tmp_path: Path) -> None:
    assert refused(tmp_path) == "it is a folder"


@pytest.mark.posix
def test_a_pipe_is_no_journal(path):
    os.mkfifo(path)
    assert refused(path) == "it is not a regular file"


def test_a_journal_whose_first_line_has_changed_is_refused(path):
    path.write_bytes(header_line("pool")[0].replace(b"pool", b"peer"))
    assert refused(path) == f"line 1 has changed; {move_advice(path)}"


def failing(*details):
    def fail(*_arguments):
        raise OSError(*details)

    return fail


@pytest.mark.posix
def test_a_drive_without_locks_is_refused(path, monkeypatch):
    monkeypatch.setattr("fcntl.flock", failing(errno.ENOLCK, "No locks available"))
    with pytest.raises(JournalWithoutLocks, match=re.escape(f"{path}: {NO_LOCKS}")):
        opened(path)


@pytest.mark.parametrize(
    ("details", "why"),
    [
        ((errno.EDQUOT, "Quota exceeded"), "the disk is full"),
        ((errno.EIO, "I/O error"), "I/O error"),
        ((errno.EIO, "I/O error", "drive"), "drive: I/O error"),
        (("no number",), "no number"),
    ],
)
def test_a_commit_whose_sync_fails_leaves_nothing(journal, path, monkeypatch, details, why):
    journal.commit([Persist("a", 1)])
    before = path.read_bytes()
    with monkeypatch.context() as patched:
        on_sync(patched, failing(*details))
        with pytest.raises(LocalError, match=exactly(f"cannot write the journal {path}: {why}")):
            journal.commit([Persist("a", 2)])
    assert path.read_bytes() == before
    journal.commit([Persist("a", 3)])
    assert journal.read() == (1, 3)


def test_a_system_that_takes_a_few_bytes_at_once_gets_all_entries(path, monkeypatch):
    class Slow(io.FileIO):
        def write(self, data):
            return super().write(data[:7])

    monkeypatch.setattr(journalfile, "ENTRIES_AT_ONCE", 2)
    entries = [JournalEntry(b'"a"', msgspec.msgpack.encode(number)) for number in range(5)]
    with Slow(path, "w") as file:
        journalfile.write_new(file, "", entries)
    assert contents(path) == [0, 1, 2, 3, 4]
    assert bytes(line[8] for line in path.read_bytes().splitlines()[1:]) == b",.,.."


@pytest.mark.parametrize("edit", [b"", b"\n"])
def test_a_commit_does_not_read_the_journal_again(path, monkeypatch, edit):
    path.write_bytes(header_line("")[0] + edit)
    with closing(opened(path)) as journal:
        journal.commit([Persist("a", 1)])
        monkeypatch.delattr(journalfile, "Reader")
        journal.commit([Persist("a", 2)])
        journal.check()


def test_a_write_that_fails_in_the_middle_leaves_no_torn_line(path: Path) -> None:
    journal = opened(path)
    journal.commit([Persist("a", 1)])
    file = journal._file._file
    for room in (0, 1, 500):
        journal._file._file = FullDisk(file, room)
        with pytest.raises(
            LocalError, match=re.escape(f"cannot write the journal {path}: the disk is full")
        ):
            journal.commit([Persist("a", b"x" * 1_000), Persist("b", 1)])
    journal._file._file = file  # There is room again.
    journal.commit([Persist("a", 2)])
    journal.close()
    assert contents(path) == [1, 2]


def undamaged(path: Path, fourth: bytes) -> None:
    """Five commits, of which the fourth is these bytes."""
    journal = Journal(path, lambda record: record if isinstance(record, bytes) else b"\x07", decode)
    for number in range(5):
        journal.commit([Persist(f"subject {number}", fourth if number == 3 else "anything")])
    journal.close()


DAMAGES: dict[str, Callable[[Path], None]] = {
    "no message": lambda path: undamaged(path, b"\xc1"),
    "no UTF-8": lambda path: undamaged(path, b"\xa1\xff"),
    "nested without end": lambda path: undamaged(path, b"\x91" * 100_000),
}


@pytest.mark.parametrize("damage", DAMAGES.values(), ids=DAMAGES)
def test_a_damaged_record_is_refused_with_its_place(
    path: Path, damage: Callable[[Path], None]
) -> None:
    damage(path)
    with pytest.raises(LocalError, match=f"{path.name} is damaged in line 5: .*move it away"):
        contents(path)


@pytest.mark.parametrize(
    ("owner", "doubt"), [("", ""), ("pool", ", or it is not the journal of a pool")]
)
def test_the_line_of_an_invalid_record_is_counted_as_in_an_editor(path, owner, doubt):
    with closing(Journal(path, str.encode, int, owner)) as journal:
        journal.commit([Persist("a", "1"), Persist("a", "2", replaces=True)])
        journal.commit([Persist("a", "3"), Persist("a", "x"), Persist("a", "5")])
    path.write_bytes(path.read_bytes().replace(b"\t2\n", b"\t2\n\n\n"))
    with closing(Journal(path, str.encode, int)) as journal, pytest.raises(LocalError) as refusal:
        journal.read()
    why = f"the journal {path} is damaged in line 7: invalid literal for int() with base 10: b'x'"
    assert refusal.value.why == why + doubt
    assert str(refusal.value) == f"{why}{doubt}; {move_advice(path)}"


# Where it stands.


def test_its_folder_is_made(tmp_path: Path) -> None:
    assert contents(tmp_path / "state" / "of" / "the" / "pool.db") == []


@pytest.mark.posix
def test_it_is_for_its_owner_alone_and_what_exists_keeps_its_mode(tmp_path: Path) -> None:
    shared = tmp_path / "shared"
    shared.mkdir()
    shared.chmod(0o755)
    for path in (shared / "pool.db", tmp_path / "new" / "folder" / "pool.db"):
        journal = opened(path)
        journal.commit([Persist("a", 1)])
        beside = sorted(each for each in path.parent.iterdir())
        assert [each.name for each in beside] == ["pool.db"]
        assert {each.stat().st_mode & 0o777 for each in beside} == {0o600}
        journal.close()
    assert (tmp_path / "new").stat().st_mode & 0o777 == 0o700
    assert (tmp_path / "new" / "folder").stat().st_mode & 0o777 == 0o700
    assert shared.stat().st_mode & 0o777 == 0o755
    path.chmod(0o640)
    opened(path).close()
    assert path.stat().st_mode & 0o777 == 0o640


def test_a_folder_that_cannot_be_made_is_refused(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    assert refused(tmp_path / "file" / "pool.db").endswith(
        "file: Not a directory; change that, or name another file"
    )
    refused(tmp_path / "file" / "deeper" / "pool.db")


@pytest.mark.posix
@pytest.mark.skipif(IS_ROOT, reason="root may write anywhere")
def test_a_folder_that_may_not_be_written_is_refused(tmp_path: Path) -> None:
    locked = tmp_path / "locked"
    locked.mkdir(mode=0o500)
    refused(locked / "pool.db")
    refused(locked / "deeper" / "pool.db")
