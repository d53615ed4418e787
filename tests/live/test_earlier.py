"""Journals of earlier releases, from `tests/data/journals`, open whole and are converted once.

The pools that wrote them, of commits 716943f (format 1) and 1b5a2db (format 2), were killed: most
of their records are in the logs beside the databases.
"""

import shutil
import sqlite3
import subprocess
import sys
from pathlib import Path

import pytest

from nonsuch.errors import LocalError
from nonsuch.live import journal as journals
from nonsuch.live.journal import Journal, JournalDamaged, JournalInUse, sqlite_format
from nonsuch.live.journal.backups import back_up, mend, restore
from nonsuch.live.sqlite_files import wal_path
from nonsuch.networks.pool.records import Life, decode_record, encode_record
from nonsuch.node import Persist
from tests.live.disks import exactly, mend_advice

DATA = Path(__file__).parent.parent / "data" / "journals"


def opened(path, owner="pool"):
    return Journal(path, encode_record, decode_record, owner)


def contents(path):
    journal = opened(path)
    try:
        return journal.read()
    finally:
        journal.close()


def stored(database):
    """The records as SQLite itself gives them, each after its length."""
    found = []
    for (body,) in database.execute("SELECT body FROM records ORDER BY sequence"):
        while body:
            end = 4 + int.from_bytes(body[:4], "big")
            found.append(decode_record(body[4:end]))
            body = body[end:]
    database.close()
    return tuple(found)


@pytest.fixture(params=["pool-1.journal", "pool-2.journal"])
def old(request, tmp_path):
    folder = tmp_path / "old"
    folder.mkdir()
    for each in (DATA / request.param, wal_path(DATA / request.param)):
        shutil.copy(each, folder)
    return folder / request.param


@pytest.fixture
def expected(old, tmp_path):
    other = shutil.copytree(old.parent, tmp_path / "sqlite") / old.name
    records = stored(sqlite3.connect(other))
    assert len(records) > 2
    return records


def test_it_is_converted_once_and_the_old_one_stays(old, expected, caplog):
    assert contents(old) == expected
    kept = old.with_name(f"{old.name}.old-1")
    assert caplog.messages == [
        f"the journal {old} was converted to this release's format; earlier releases can open the"
        f" copy {kept.name} beside it"
    ]
    assert old.read_text(encoding="utf-8").startswith('nonsuch journal 3 "pool" ')
    assert "base64" not in old.read_text(encoding="utf-8")
    assert sorted(old.parent.iterdir()) == [old, kept]
    assert stored(sqlite3.connect(kept)) == expected
    journal = opened(old)
    journal.commit([Persist("another", Life(99))])
    journal.close()
    assert contents(old) == (*expected, Life(99))
    assert contents(kept) == expected


@pytest.mark.parametrize("step", ["sync_folder", "write_new", "replacing", "wal_path"])
def test_a_conversion_that_is_cut_short_loses_nothing(old, expected, monkeypatch, step):
    def stop(*_arguments):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(journals, step, stop)
        with pytest.raises(KeyboardInterrupt):
            opened(old)
    assert contents(old) == expected
    assert not wal_path(old).exists()
    assert contents(old) == expected


def test_copies_are_made_and_restored(old, expected, tmp_path):
    files = {each: each.read_bytes() for each in old.parent.iterdir()}
    made = back_up(old, tmp_path / "copy")
    assert {each: each.read_bytes() for each in old.parent.iterdir()} == files
    assert tuple(map(decode_record, made.records)) == expected
    assert contents(tmp_path / "copy") == expected
    restore(old, tmp_path / "new")
    assert contents(tmp_path / "new") == expected
    _, aside = restore(tmp_path / "copy", old)
    assert contents(old) == contents(aside) == expected


def test_a_node_that_does_not_understand_it_leaves_it(old):
    def refuse(_data):
        raise ValueError("not mine")

    before = {each: each.read_bytes() for each in old.parent.iterdir()}
    with pytest.raises(
        LocalError, match="in record 1: not mine, or it is not the journal of a pool;"
    ):
        Journal(old, encode_record, refuse, "pool")
    assert {each: each.read_bytes() for each in old.parent.iterdir()} == before


@pytest.mark.parametrize("old", ["pool-2.journal"], indirect=True)
def test_it_stays_the_journal_of_its_kind_of_node(old):
    before = old.read_bytes()
    with pytest.raises(LocalError, match="is the journal of a pool, and this node is a peer"):
        opened(old, "peer")
    assert old.read_bytes() == before
    journal = opened(old, "")
    journal.close()
    assert journal.owner == "pool"


def changed_at(place):
    def change(log):
        log[place] ^= 8

    return change


def without_its_first_sector(log):
    log[:512] = bytes(512)


def without_some_bytes(log):
    del log[20_640:20_650]  # At the beginning of a frame.


def with_bytes_doubled(log):
    log[20_640:20_640] = log[20_640:20_650]


HARM = {
    "missing bytes": without_some_bytes,
    "doubled bytes": with_bytes_doubled,
    "a page": changed_at(25_000),
    "the page size": changed_at(10),
    "the salts": changed_at(17),
    "the checksum": changed_at(31),
    "the magic number": changed_at(0),
    "the first sector": without_its_first_sector,
}


@pytest.mark.parametrize("old", ["pool-2.journal"], indirect=True)
@pytest.mark.parametrize("harm", HARM.values(), ids=HARM)
def test_a_damaged_log_is_refused_and_can_be_mended(old, expected, harm):
    log = bytearray(wal_path(old).read_bytes())
    harm(log)
    wal_path(old).write_bytes(log)
    why = f"cannot use the journal {old}: the log beside it has changed, and later commits are lost"
    with pytest.raises(JournalDamaged, match=exactly(f"{why}; {mend_advice(old)}")):
        opened(old)
    mended, aside = mend(old)
    assert wal_path(aside).read_bytes() == log
    assert contents(old) == tuple(map(decode_record, mended.records)) != expected


def test_a_node_of_the_earlier_release_still_uses_it(old):
    node = """
import sqlite3, sys
database = sqlite3.connect(sys.argv[1], isolation_level=None)
database.execute("PRAGMA locking_mode=EXCLUSIVE")
database.execute("BEGIN IMMEDIATE")
print("locked", flush=True)
sys.stdin.read()
"""
    command = [sys.executable, "-c", node, str(old)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline().strip() == b"locked"
        with pytest.raises(JournalInUse, match="another process uses it"):
            opened(old)
        back_up(old, old.with_name("copy"))
        with pytest.raises(LocalError, match=r"a node uses .*: stop it first"):
            restore(old.with_name("copy"), old)
    assert contents(old) == contents(old.with_name("copy"))


def test_the_log_of_a_killed_node_does_not_touch_a_copy_in_its_place(old, expected, tmp_path):
    back_up(old, tmp_path / "copy")
    log = wal_path(old).read_bytes()
    shutil.copy(tmp_path / "copy", old)
    assert contents(old) == expected
    assert old.with_name(f"{old.name}.old-1-wal").read_bytes() == log


# Databases whose logs were merged into them.


def sql(statement):
    def change(path):
        with sqlite3.connect(path) as database:
            database.execute(statement)
        database.close()

    return change


def overwritten(begin, data):
    def change(path):
        sql("SELECT * FROM records")(path)  # It merges the log.
        with path.open("r+b") as file:
            file.seek(begin)
            file.write(data)

    return change


LAST = "WHERE sequence = (SELECT max(sequence) FROM records)"


@pytest.mark.parametrize(
    ("old", "damage", "why"),
    [
        ("pool-2.journal", sql("PRAGMA user_version=3"), "its first page has changed"),
        ("pool-2.journal", sql("UPDATE journal SET owner='race'"), "the name of its owner has"),
        ("pool-2.journal", sql(f"UPDATE records SET body=x'07' {LAST}"), r"row \d+ has changed"),
        ("pool-2.journal", sql(f"DELETE FROM records {LAST}"), r"should have \d+ rows, and has"),
        ("pool-1.journal", sql(f"UPDATE records SET body=x'0000000907' {LAST}"), "ends in the mid"),
        ("pool-1.journal", overwritten(36, b"\0\0\0\x05"), "its pages contradict each other"),
        ("pool-1.journal", overwritten(100, b"\xff" * 500), "its pages are damaged"),
    ],
    indirect=["old"],
)
def test_a_damaged_database_is_refused_and_left_as_it_is(old, damage, why):
    damage(old)
    before = old.read_bytes()
    with pytest.raises(JournalDamaged, match=f"{why}.*restore a copy"):
        opened(old)
    with pytest.raises(LocalError, match=f"is damaged: .*{why}"):
        mend(old)
    assert (old.read_bytes(), [*old.parent.iterdir()]) == (before, [old])


def test_a_whole_journal_is_not_mended(old, expected):
    with pytest.raises(LocalError, match="is not damaged: there is nothing to repair"):
        mend(old)
    assert contents(old) == expected


def test_a_journal_that_was_copied_without_its_log_is_told_from_an_empty_one(old, caplog):
    wal_path(old).unlink()
    assert contents(old) == ()
    assert f"they are in {old.name}-wal, which is missing beside it: copy both" in caplog.text


@pytest.mark.parametrize("changes", [1, sqlite_format.TRIES])
def test_a_log_that_begins_anew_while_it_is_copied_is_copied_again(
    old, expected, monkeypatch, changes
):
    heads = iter(range(2 * changes))
    beginning = sqlite_format._wal_header_if_any
    monkeypatch.setattr(
        sqlite_format, "_wal_header_if_any", lambda log: next(heads, None) or beginning(log)
    )
    if changes == sqlite_format.TRIES:
        with pytest.raises(LocalError, match="changes faster than it can be copied: stop its node"):
            opened(old)
    assert contents(old) == expected
