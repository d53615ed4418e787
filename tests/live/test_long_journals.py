"""A journal may be larger than the memory: it is read, converted and written anew in parts."""

import asyncio
import sqlite3
import tracemalloc
from contextlib import closing

import pytest

from nonsuch.errors import LocalError, RecordsRefused
from nonsuch.live.driver import Node
from nonsuch.live.journal import Journal, JournalDamaged
from nonsuch.live.journal import file as journalfile
from nonsuch.live.journal.sqlite_format import APPLICATION_ID
from nonsuch.node import Finish, Persist, Started

COUNT, SIZE = 20_000, 1000
BYTES_MAX = COUNT * SIZE // 2


def opened(path):
    return closing(Journal(path, bytes, bytes))


def record(number):
    return b"%0*d" % (SIZE, number)


def write(path, count=COUNT):
    with opened(path) as journal:
        for first in range(0, count, 100):
            journal.commit(Persist("chain", record(n)) for n in range(first, first + 100))


def write_as_sqlite(path):
    """Format 1: each record stands after its length."""
    with closing(sqlite3.connect(path)) as database, database:
        database.execute(f"PRAGMA application_id = {APPLICATION_ID}")
        database.execute("PRAGMA user_version = 1")
        database.execute("CREATE TABLE records (sequence INTEGER PRIMARY KEY, subject, body)")
        rows = ((n, "chain", SIZE.to_bytes(4) + record(n)) for n in range(COUNT))
        database.executemany("INSERT INTO records VALUES (?, ?, ?)", rows)


@pytest.fixture
def peak():
    tracemalloc.start()
    yield lambda: tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()


class Counting:
    """A core that takes its records one by one, and ends at once."""

    def __init__(self, on_record=lambda: None):
        self.count, self.events, self._on_record = 0, [], on_record

    def restore_record(self, stored):
        assert (stored, self.events) == (record(self.count), [])
        self.count += 1
        self._on_record()

    def handle(self, event, now):
        self.events.append(event)
        return [Finish()]

    def deadline(self):
        return None


@pytest.mark.parametrize("writer", [write, write_as_sqlite])
def test_a_core_gets_all_records_while_few_are_in_memory(tmp_path, writer, peak):
    writer(tmp_path / "long")
    core = Counting()
    asyncio.run(Node(core, journal=Journal(tmp_path / "long", bytes, bytes)).run())
    assert (core.count, core.events[0]) == (COUNT, Started())
    assert peak() < BYTES_MAX


@pytest.mark.posix
def test_a_deleted_journal_is_written_again_in_parts(tmp_path, peak):
    write(tmp_path / "long")
    size = (tmp_path / "long").stat().st_size
    with opened(tmp_path / "long") as journal:
        journal.commit([])
        (tmp_path / "long").unlink()
        journal.check()
    assert (tmp_path / "long").stat().st_size == size
    assert peak() < BYTES_MAX


@pytest.mark.posix
def test_a_journal_that_is_cut_while_it_is_read_is_not_taken_for_a_shorter_one(tmp_path):
    write(tmp_path / "long", 3000)
    with opened(tmp_path / "long") as journal:
        records = journal.records()
        next(records)
        with (tmp_path / "long").open("r+b") as file:
            file.truncate(2500 * SIZE)
        with pytest.raises(JournalDamaged, match="has changed it while it was read"):
            list(records)
        with pytest.raises(LocalError, match="another program has written into it"):
            journal.close()


def test_a_node_stops_without_reading_the_rest_and_its_core_does_not_start(tmp_path):
    write(tmp_path / "long", 100)

    async def run():
        loop = asyncio.get_running_loop()

        async def stop():
            node.stop()

        core = Counting(lambda: asyncio.run_coroutine_threadsafe(stop(), loop).result())
        node = Node(core, journal=Journal(tmp_path / "long", bytes, bytes))
        await node.run()
        return core

    core = asyncio.run(run())
    assert (core.count, core.events) == (1, [])


def test_a_long_journal_is_announced_once(tmp_path, monkeypatch, caplog):
    monkeypatch.setattr(journalfile, "LONG_BYTES", 2 * 10**6)
    write(tmp_path / "long", 3000)
    with opened(tmp_path / "long") as journal:
        assert journal.read() == journal.read()
    assert caplog.messages == [f"reading the journal {tmp_path / 'long'} (3 MB)"]


def test_the_refusal_of_a_record_names_the_journal(tmp_path):
    def refuse():
        raise RecordsRefused("it has other rules")

    write(tmp_path / "long", 100)
    node = Node(Counting(refuse), journal=Journal(tmp_path / "long", bytes, bytes))
    with pytest.raises(LocalError, match=r"cannot continue from .*long: it has other rules\. To"):
        asyncio.run(node.run())
