"""What was appended to a shared ledger stays there, whoever else writes and whoever is killed."""

from __future__ import annotations

import io
import json
import os
import random
import re
import shutil
import sqlite3
import stat
import subprocess
import sys
import tempfile
import threading
import tracemalloc
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, nullcontext, suppress
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from zlib import crc32

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from nonsuch.errors import LocalError
from nonsuch.networks.race.ledgers import json_file, ledger_file, open_ledger, sqlite_file
from nonsuch.networks.race.ledgers.entries import Entry
from nonsuch.networks.race.ledgers.json_file import JsonLedger
from nonsuch.networks.race.ledgers.ledger_file import LedgerDamaged, LedgerFile
from nonsuch.networks.race.ledgers.sqlite_file import SqliteLedger
from nonsuch.support.system.files import retry_while_in_use
from nonsuch.support.system.locks import NO_LOCKS, holder_lookup_tool, try_lock
from tests.live.disks import IS_ROOT, exactly, is_private, no_room, on_sync

KINDS: dict[str, Callable[[Path], LedgerFile]] = {"json": JsonLedger, "sqlite": SqliteLedger}


@pytest.fixture(autouse=True)
def _patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """A busy machine may stop the process that has the lock."""
    monkeypatch.setattr(ledger_file, "LOCK_SECONDS", 100.0)


@pytest.fixture(params=KINDS)
def kind(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def movable(kind: str) -> None:
    if kind == "sqlite" and sys.platform == "win32":
        pytest.skip("Windows moves no open database")


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "ledger"


class Opener:
    """Ledgers of one kind, closed behind the test."""

    def __init__(self, kind: str, stack: ExitStack) -> None:
        self.kind = kind
        self._stack = stack

    def __call__(self, path: Path) -> LedgerFile:
        ledger = KINDS[self.kind](path)
        self._stack.callback(ledger.close)
        return ledger


@pytest.fixture
def opened(kind: str) -> Iterator[Opener]:
    with ExitStack() as stack:
        yield Opener(kind, stack)


@pytest.fixture
def database() -> Iterator[Opener]:
    """Opens ledgers of one kind: SQLite."""
    with ExitStack() as stack:
        yield Opener("sqlite", stack)


def append(ledger: LedgerFile, *new: Mapping[str, object]) -> None:
    with ledger.locked() as entries:
        for entry in new:
            entries.append(dict(entry))


def dumped(entries: list[Entry]) -> bytes:
    """As any Python program writes a ledger."""
    text = io.StringIO()
    json.dump(entries, text, indent=4)
    return text.getvalue().encode()


def damaged(path, why):
    advice = "restore a copy, repair it or move it away (nothing was changed)"
    return pytest.raises(
        LedgerDamaged, match=exactly(f"the ledger {path} is damaged: {why}; {advice}")
    )


def unusable(path, why):
    return pytest.raises(LocalError, match=exactly(f"cannot use the ledger {path}: {why}"))


# One process.


def test_a_ledger_that_is_not_there_is_empty_and_reading_does_not_make_it(
    opened: Opener, path: Path
) -> None:
    ledger = opened(path)
    assert ledger.read() == []
    assert ledger.changed(), "nobody has looked yet"
    assert list(path.parent.iterdir()) == []
    with ledger.locked() as entries:
        assert list(entries) == []
    assert ledger.read() == []


def test_an_empty_file_is_an_empty_ledger(opened: Opener, path: Path) -> None:
    path.touch()
    ledger = opened(path)
    assert ledger.read() == []
    assert path.read_bytes() == b""
    append(ledger, {"number": 1})
    assert ledger.read() == opened(path).read() == [{"number": 1}]


def test_a_ledger_that_was_emptied_is_told(path: Path, caplog: pytest.LogCaptureFixture) -> None:
    ledger = JsonLedger(path)
    append(ledger, {"number": 1})
    assert not caplog.text
    path.write_bytes(b"")
    assert ledger.read() == []
    assert caplog.messages == [
        f"the ledger {path} is an empty file, so the next entry is its first. If it had entries,"
        " stop the nodes and restore a copy"
    ]


def test_entries_come_back_in_their_order(opened: Opener, path: Path) -> None:
    ledger = opened(path)
    append(ledger, {"number": 0})
    append(ledger)
    append(ledger, {"number": 1}, {"number": 2, "who": "é\ud800\0"})
    expected: list[Entry] = [{"number": 0}, {"number": 1}, {"number": 2, "who": "é\ud800\0"}]
    assert ledger.read() == expected
    with opened(path).locked() as entries:
        assert list(entries) == expected
        assert len(entries) == 3
        assert entries[-1]["number"] == 2
        assert entries[1:] == expected[1:]
        assert entries[::-2] == expected[::-2]
        entries.append({"number": 3})
        assert [each["number"] for each in entries] == [0, 1, 2, 3]
    assert opened(path).read() == [*expected, {"number": 3}]


def test_an_error_within_the_block_appends_nothing(opened: Opener, path: Path) -> None:
    ledger = opened(path)
    append(ledger, {"number": 0})

    def fail() -> None:
        with ledger.locked() as entries:
            entries.append({"number": 1})
            raise KeyError("on the way")

    with pytest.raises(KeyError):
        fail()
    assert ledger.read() == opened(path).read() == [{"number": 0}]
    append(ledger, {"number": 2})
    assert opened(path).read() == [{"number": 0}, {"number": 2}]


class Strange:
    """What JSON has no words for."""


def deep(levels: int) -> Entry:
    nested: Entry = {}
    for _ in range(levels):
        nested = {"in": nested}
    return nested


@pytest.mark.parametrize(
    "entry",
    [
        {"nan": float("nan")},
        {"in": [{"infinity": float("inf")}]},
        {"object": Strange()},
        {"bytes": b"x"},
        {"twice": {1: "one", "1": "another"}},
        deep(100_000),
        {"digits": 10**5_000},
    ],
    ids=lambda entry: next(iter(entry)),
)
def test_what_json_cannot_say_is_refused_and_the_ledger_goes_on(
    opened: Opener, path: Path, entry: Entry
) -> None:
    ledger = opened(path)
    why = (
        "Out of range float|Object of type|in the object that|nested too deeply$|Exceeds the limit"
    )
    with ledger.locked() as entries:
        with pytest.raises(LocalError, match=f"^this cannot be an entry of a ledger: ({why})"):
            entries.append(entry)
        entries.append({"good": True})
    assert ledger.read() == [{"good": True}]


def test_an_entry_is_kept_as_it_was_when_it_was_appended(opened: Opener, path: Path) -> None:
    ledger, entry = opened(path), {"list": [1]}
    with ledger.locked() as entries:
        entries.append({"entry": entry})
        entry["list"].append(2)
        assert entries[0] == {"entry": {"list": [1]}}
    assert ledger.read() == opened(path).read() == [{"entry": {"list": [1]}}]


json_values = st.recursive(
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats(allow_nan=False, allow_infinity=False)
    # Any text, lone surrogates included.
    | st.text(st.characters()),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
    max_leaves=8,
)
json_entries = st.dictionaries(st.text(), json_values, max_size=4)
patient = settings(
    max_examples=60, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture]
)


@pytest.mark.slow
@patient
@given(st.lists(st.lists(json_entries, max_size=3), max_size=4))
def test_any_entries_come_back_exactly(
    kind: str, tmp_path: Path, batches: list[list[Entry]]
) -> None:
    path = tmp_path / "any"
    for each in tmp_path.iterdir():
        each.unlink()
    one, other, expected = KINDS[kind](path), KINDS[kind](path), list[Entry]()
    for number, batch in enumerate(batches):
        append((one, other)[number % 2], *batch)
        expected += batch
        # repr tells 1.0 from 1 and -0.0 from 0.0, and has the keys in their order.
        assert repr(one.read()) == repr(other.read()) == repr(expected)
        if kind == "json" and expected:
            assert path.read_bytes() == dumped(expected)
    one.close()
    other.close()


# Several.


def test_a_change_is_noticed_and_only_a_change(opened: Opener, path: Path) -> None:
    ours, theirs = opened(path), opened(path)
    append(ours, {"number": 0})
    assert not ours.changed(), "it was us"
    append(theirs)
    assert not ours.changed(), "nothing was appended"
    append(theirs, {"number": 1})
    assert ours.changed()
    assert ours.read() == [{"number": 0}, {"number": 1}]
    assert ours.changed(), "to read is not to lock"
    append(ours)
    assert not ours.changed()
    assert not theirs.changed()


@pytest.mark.usefixtures("movable")
def test_a_ledger_that_was_moved_away_has_changed_and_begins_anew(
    opened: Opener, path: Path
) -> None:
    ledger = opened(path)
    append(ledger, {"number": 0})
    path.rename(path.with_name("old"))
    assert ledger.changed()
    assert ledger.read() == []
    append(ledger, {"number": 1})
    assert opened(path).read() == [{"number": 1}]
    assert not ledger.changed()


@pytest.mark.usefixtures("movable")
def test_a_ledger_that_is_moved_during_an_append_stays_as_it_was(
    opened: Opener, path: Path
) -> None:
    ledger, old = opened(path), path.with_name("old")
    append(ledger, {"number": 0})

    def move() -> None:
        with ledger.locked() as entries:
            path.rename(old)
            entries.append({"number": 1})

    why = "was moved or changed by a program that does not lock it; nothing was written"
    with pytest.raises(LocalError, match=exactly(f"the ledger {path} {why}")):
        move()
    assert opened(old).read() == [{"number": 0}]
    append(ledger, {"number": 2})
    assert opened(path).read() == [{"number": 2}]


@pytest.mark.posix
def test_a_ledger_that_is_moved_before_it_is_locked_gets_no_entry(
    database: Opener, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    append(database(path), {"number": 0})
    old = path.with_name("old")

    def move(_connection: sqlite3.Connection, _wish: str) -> bytes:
        if not old.exists():
            path.rename(old)
        return b"delete"

    monkeypatch.setattr(sqlite_file, "_journal_mode", move)
    append(database(path), {"number": 1})
    assert database(old).read() == [{"number": 0}]
    assert database(path).read() == [{"number": 1}]


def test_a_ledger_that_was_shortened_by_hand_is_read_again(path: Path) -> None:
    ledger = SqliteLedger(path)
    append(ledger, *({"number": number} for number in range(5)))
    with sqlite3.connect(path) as database:
        database.execute("DELETE FROM entries WHERE sequence > 2")
    database.close()
    assert ledger.changed()
    append(ledger, {"number": 9})
    assert [each["number"] for each in ledger.read()] == [0, 1, 9]
    ledger.close()


def test_a_process_that_waits_too_long_for_a_lock_is_told_how_to_find_its_holder(
    opened: Opener, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ledger_file, "LOCK_SECONDS", 0.05)
    ours, theirs = opened(path), opened(path)
    append(theirs, {"number": 0})
    lock, beside = path, ""
    if opened.kind == "json":
        lock, beside = path.with_name(".ledger.lock"), ", which holds .ledger.lock beside it"
    text = (
        f"the ledger {path} has been locked for 0.05 s by another process{beside}; end that process"
        f" ({holder_lookup_tool(lock)} finds it)"
    )
    with ours.locked() as entries:
        with pytest.raises(LocalError, match=exactly(text)):
            append(theirs, {"number": 1})
        assert theirs.read() == [{"number": 0}], "to read is to wait for nobody"
        entries.append({"number": 2})
    append(theirs, {"number": 3})
    assert [each["number"] for each in ours.read()] == [0, 2, 3]


def test_on_a_drive_without_locks_no_process_is_blamed(database, path, monkeypatch):
    """There SQLite says that the file is locked."""
    monkeypatch.setattr(ledger_file, "has_locks", lambda file: file != path)
    with database(path).locked():
        monkeypatch.setattr(ledger_file, "LOCK_SECONDS", 0.0)
        with unusable(path, NO_LOCKS):
            append(database(path), {})


def test_a_database_that_another_program_is_writing_counts_as_changed(database, path):
    append(ledger := database(path), {})
    with closing(sqlite3.connect(path, isolation_level=None)) as other:
        other.execute("BEGIN EXCLUSIVE")
        assert ledger.changed()
    assert not ledger.changed()
    ledger.close()
    assert ledger.changed()
    assert ledger.read() == [{}]


def test_only_the_entries_of_others_are_parsed_and_only_once(opened, path):
    ours, theirs = opened(path), opened(path)
    append(ours, {"number": 0}, {"ballast": "x" * 9_000})
    first = ours.read()[0]
    append(theirs, {"number": 2})
    ours.read().clear()
    append(ours, {"number": 3})
    assert ours.read()[0] is first
    assert ours.read()[2:] == [{"number": 2}, {"number": 3}]


def test_a_posted_claim_counts_for_ten_seconds_on_any_clock(tmp_path, monkeypatch):
    ledger = JsonLedger(tmp_path / "ledger[1]")
    monkeypatch.setattr(ledger_file, "time", SimpleNamespace(time=lambda: 10**9))
    claims = {age: ledger.post(b"%d" % age) for age in (-11, -10, 0, 10, 11)}
    for age, claim in claims.items():
        assert re.fullmatch(r"\.ledger\[1\]\.claim-[0-9a-f]{16}", claim.name)
        assert is_private(claim)
        os.utime(claim, (10**9 - age, 10**9 - age))
    assert not [*JsonLedger(tmp_path / "ledger").posted()]
    assert sorted(map(int, ledger.posted())) == [-10, 0, 10]
    assert [age for age, claim in claims.items() if claim.exists()] == [-10, 0, 10]


def test_a_foreign_or_unreadable_claim_hides_no_other(path, monkeypatch):
    ledger = JsonLedger(path)
    for _ in range(3):
        ledger.post(b"claim")
    answers = iter([lambda _: False, no_room, lambda _: True])
    monkeypatch.setattr(ledger_file, "is_ours", lambda claim: next(answers)(claim))
    monkeypatch.setattr(ledger_file, "POSTED_SECONDS_MAX", 1_000)
    monkeypatch.setattr(ledger_file, "create_private", no_room)
    assert not ledger.post(b"on a full disk").exists()
    assert [*ledger.posted()] == [b"claim"]


def test_waiting_for_a_lock_can_be_interrupted(
    opened: Opener, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ledger_file, "LOCK_SECONDS", 10_000.0)
    ours, theirs = opened(path), opened(path)
    refusals: list[LocalError] = []

    def wait() -> None:
        with pytest.raises(LocalError) as refusal:
            append(theirs, {"number": 1})
        refusals.append(refusal.value)

    with ours.locked() as entries:
        waiting = threading.Thread(target=wait, daemon=True)
        waiting.start()
        theirs.interrupt()
        waiting.join(30)
        assert "waiting for it was interrupted" in str(refusals[0])
        entries.append({"number": 0})
    append(theirs, {"number": 2})
    assert ours.read() == [{"number": 0}, {"number": 2}], "one that is free is not waited for"


@pytest.mark.posix
def test_a_deleted_lock_file_neither_blocks_nor_admits_a_process(path: Path) -> None:
    """Whoever waits for it holds what is nobody's lock any more, and tries again."""
    lock = path.with_name(".ledger.lock")
    stale = lock.open("w")
    assert try_lock(stale.fileno())
    ledger = JsonLedger(path)
    appender = threading.Thread(target=append, args=(ledger, {"number": 1}))
    appender.start()
    lock.unlink()
    appender.join(30)
    assert not appender.is_alive()
    assert ledger.read() == [{"number": 1}]
    stale.close()


APPENDING = """
import sys, time
from nonsuch.networks.race.ledgers import ledger_file, open_ledger

ledger_file.LOCK_SECONDS = 100.0
ledger, name = open_ledger(sys.argv[1]), sys.argv[2]
for number in range(int(sys.argv[3])):
    with ledger.locked() as entries:
        last = entries[-1]["total"] if len(entries) else -1
        entries.append({"total": last + 1, "name": name, "number": number, "ballast": "x" * 500})
    print(last + 1, flush=True)
    time.sleep(0.002)  # Let the others have it.
"""


def appending(kind: str, path: Path, name: str, count: int) -> subprocess.Popen[str]:
    text = str(path) if kind == "json" else f"sqlite:{path}"
    command = [sys.executable, "-c", APPENDING, text, name, str(count)]
    return subprocess.Popen(command, stdout=subprocess.PIPE, text=True)


class Reader(threading.Thread):
    """Reads a ledger again and again, as any program may."""

    def __init__(self, read: Callable[[], list[Entry]]) -> None:
        super().__init__()
        self._read = read
        self.over = threading.Event()
        self.counts = [0]
        self.error: Exception | None = None

    def run(self) -> None:
        try:
            while not self.over.wait(0.005):
                totals = [entry["total"] for entry in self._read()]
                assert totals == list(range(len(totals)))
                self.counts.append(len(totals))
        except Exception as error:  # noqa: BLE001  # raised again by `finished`
            self.error = error

    def finished(self) -> list[int]:
        self.over.set()
        self.join()
        if self.error is not None:
            raise self.error
        return self.counts


def plain(kind: str, path: Path, request: pytest.FixtureRequest) -> Callable[[], list[Entry]]:
    """A ledger as others read it."""

    def read() -> list[Entry]:
        # Windows refuses a reader in the moment in which the file is replaced.
        text = retry_while_in_use(path.read_text, path) if path.exists() else ""
        entries: list[Entry] = json.loads(text or "[]")
        return entries

    if kind == "json":
        return read
    ledger = SqliteLedger(path)
    request.addfinalizer(ledger.close)
    return ledger.read


@pytest.mark.slow
def test_processes_that_append_at_once_lose_nothing(kind: str, path: Path, request) -> None:
    reader = Reader(plain(kind, path, request))
    reader.start()
    processes = [appending(kind, path, str(name), 40) for name in range(3)]
    for process in processes:
        said, _ = process.communicate(timeout=100)
        assert process.returncode == 0
        assert len(said.split()) == 40
    counts = reader.finished()
    assert counts == sorted(counts)
    entries = plain(kind, path, request)()
    for name in range(3):
        own = [each["number"] for each in entries if each["name"] == str(name)]
        assert own == list(range(40))
    assert [each["total"] for each in entries] == list(range(120))


LIVES = 6


@pytest.mark.slow
def test_processes_that_are_killed_at_any_moment_lose_nothing_that_they_told(
    kind: str, path: Path, request
) -> None:
    rng = random.Random(5)
    reader = Reader(plain(kind, path, request))
    reader.start()
    told: set[int] = set()
    bystander = appending(kind, path, "bystander", 10**6)
    assert bystander.stdout is not None
    for life in range(LIVES):
        with appending(kind, path, f"life {life}", 10**6) as process:
            assert process.stdout is not None
            told.update(int(process.stdout.readline()) for _ in range(rng.randrange(1, 7)))
            # Somewhere in the next append: it takes some milliseconds.
            threading.Event().wait(rng.random() * 0.005)
            process.kill()
            told.update(int(line) for line in process.stdout.read().split("\n")[:-1])
    bystander.kill()
    told.update(int(line) for line in bystander.stdout.read().split("\n")[:-1])
    bystander.stdout.close()
    bystander.wait()
    counts = reader.finished()
    assert counts == sorted(counts), "no entry was ever gone again"
    entries = plain(kind, path, request)()
    assert told <= {each["total"] for each in entries}
    assert len(entries) - len(told) <= LIVES + 1, "each may have died before it could tell"
    if kind == "json":
        assert path.read_bytes() == dumped(entries)
        append(JsonLedger(path), {"total": len(entries)})
        names = {each.name for each in path.parent.iterdir()}
        assert names == {"ledger", ".ledger.lock"}, "and what they left was thrown away"


REPEATING = """
import sys
from nonsuch.errors import LocalError
from nonsuch.networks.race.ledgers import ledger_file, open_ledger

ledger_file.LOCK_SECONDS = 100.0
ledger, name = open_ledger(sys.argv[1]), sys.argv[2]
number = 0
print("ready", flush=True)
for line in sys.stdin:
    for _ in range(int(line)):
        number += 1
        while True:
            try:
                with ledger.locked() as entries:
                    entries.append({"name": name, "number": number})
            except LocalError as error:
                print(f"again {error}", flush=True)
                continue
            break
        print(f"wrote {number}", flush=True)
    print("done", flush=True)
"""


class Writer:
    """A process that has a ledger open, and appends when it is told to."""

    def __init__(self, ledger: str, name: str) -> None:
        self.name = name
        self.said: list[str] = []
        self._process = subprocess.Popen(
            [sys.executable, "-c", REPEATING, ledger, name],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self.wait_for("ready")

    def begin(self, count: int) -> None:
        assert self._process.stdin is not None
        self._process.stdin.write(f"{count}\n")
        self._process.stdin.flush()

    def append(self, count: int) -> None:
        self.begin(count)
        self.wait_for("done")

    def wait_for(self, word: str) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            self.said.append(line.rstrip())
            if line.startswith(word):
                return
        raise AssertionError(f"it ended: {self.said}")

    @property
    def told(self) -> set[tuple[object, object]]:
        """What it has said that it wrote."""
        words = (line.split() for line in self.said if line.startswith("wrote"))
        return {(self.name, int(number)) for _, number in words}

    def close(self) -> None:
        self._process.kill()
        self._process.communicate(timeout=100)


@pytest.fixture
def writers(kind: str, path: Path) -> Iterator[list[Writer]]:
    text = str(path) if kind == "json" else f"sqlite:{path}"
    both = [Writer(text, name) for name in ("a", "b")]
    yield both
    for writer in both:
        writer.close()


def written(ledger: LedgerFile) -> list[tuple[object, object]]:
    return [(entry["name"], entry["number"]) for entry in ledger.read()]


@pytest.mark.parametrize("grows", [0, 1, 2, 3])
def test_an_older_copy_that_is_put_back_is_the_ledger_though_it_grew_again(
    opened: Opener, path: Path, tmp_path: Path, grows: int
) -> None:
    """Copied over the file, as `cp` does it: the file is the same one, and open."""
    first, second = opened(path), opened(path)
    append(first, {"number": 0})
    copy = tmp_path / "copy"
    shutil.copyfile(path, copy)
    for number in (1, 2):
        append(first, {"number": number})
    assert len(second.read()) == 3
    assert not first.changed()
    shutil.copyfile(copy, path)
    assert first.changed()
    for number in range(grows):
        append(second, {"new": number})
    expected: list[Entry] = [{"number": 0}, *({"new": number} for number in range(grows))]
    assert first.changed()
    assert first.read() == expected
    append(first, {"last": True})
    assert second.read() == opened(path).read() == [*expected, {"last": True}]


@pytest.mark.usefixtures("movable")
def test_a_ledger_that_is_moved_while_processes_have_it_open_keeps_its_entries(
    opened: Opener, path: Path, writers: list[Writer]
) -> None:
    a, b = writers
    a.append(2)
    b.append(1)
    old = path.rename(path.with_name("old"))
    assert written(opened(old)) == [("a", 1), ("a", 2), ("b", 1)]
    b.append(1)
    a.append(1)
    b.append(1)
    assert written(opened(path)) == [("b", 2), ("a", 3), ("b", 3)], "the new one began empty"
    path.unlink()
    a.append(1)
    b.append(1)
    assert written(opened(path)) == [("a", 4), ("b", 4)]
    assert written(opened(old)) == [("a", 1), ("a", 2), ("b", 1)]
    assert not [line for line in a.said + b.said if line.startswith("again")]


@pytest.mark.slow
@pytest.mark.usefixtures("movable")
def test_a_ledger_that_is_moved_in_the_middle_of_everything_loses_nothing(
    opened: Opener, path: Path, writers: list[Writer]
) -> None:
    places = []
    for number in range(8):
        for writer in writers:
            writer.begin(15)
        for writer in writers:
            writer.wait_for("wrote")  # So the ledger is there again.
        places.append(path.rename(path.with_name(f"old {number}")))
        for writer in writers:
            writer.wait_for("done")
    found = [each for place in [*places, path] for each in written(opened(place))]
    for writer in writers:
        assert len(writer.told) == 8 * 15
        assert writer.told <= set(found)


# `cp` over a ledger that is in use.


def filled(ledger: LedgerFile, name: str, count: int) -> list[Entry]:
    append(ledger, *({"name": name, "number": n, "ballast": "x" * 200} for n in range(count)))
    return ledger.read()


def test_a_ledger_that_cp_has_just_emptied_is_not_a_new_one(opened, path, monkeypatch):
    monkeypatch.setattr(ledger_file, "EMPTY_SECONDS", 100.0)
    copy, ledger = path.with_name("copy"), opened(path)
    theirs = filled(opened(copy), "theirs", 50)
    filled(ledger, "ours", 1)
    with path.open("wb") as cp:

        def go_on(_seconds):
            if not cp.closed:
                cp.write(copy.read_bytes())
                cp.close()

        monkeypatch.setattr(ledger._interrupted, "wait", go_on)
        append(ledger, {"last": True})
        go_on(0)
    assert opened(path).read() == [*theirs, {"last": True}]


def test_a_ledger_that_stays_empty_begins_anew(opened, path, monkeypatch, caplog):
    monkeypatch.setattr(ledger_file, "EMPTY_SECONDS", 0.01)
    ledger = opened(path)
    filled(ledger, "ours", 1)
    path.write_bytes(b"")
    append(ledger, {"first": True})
    assert opened(path).read() == [{"first": True}]
    assert caplog.text.count("is an empty file, so the next entry is its first") == 1


@pytest.mark.usefixtures("movable")
def test_only_a_ledger_that_had_entries_is_waited_for_and_for_two_seconds(
    opened, path, monkeypatch
):
    def append_at(seconds):
        monkeypatch.setattr(ledger_file, "monotonic", lambda: seconds)
        append(ledger, {"at": seconds})

    path.touch()
    ledger = opened(path)
    ledger.interrupt()  # So each wait is an error.
    append_at(0)
    path.write_bytes(b"")
    for seconds in (10, 11.9):
        with pytest.raises(LocalError, match="waiting for it was interrupted"):
            append_at(seconds)
    with monkeypatch.context() as patched:
        patched.setattr(ledger_file, "LOCK_SECONDS", 0.0)
        with pytest.raises(LocalError, match="by another process; end that"):
            append_at(11.9)
    append_at(12)
    assert ledger.read() == [{"at": 12}]
    path.unlink()
    assert ledger.changed()
    path.touch()
    append_at(0)


def test_a_copy_that_comes_while_a_ledger_is_parsed_is_read_too(path, monkeypatch):
    def meet(text):
        monkeypatch.undo()
        path.write_bytes(b"[{}, {}]")
        return json_file.parse_entries(text)

    path.write_bytes(b"[{}]")
    monkeypatch.setattr(json_file, "parse_entries", meet)
    with JsonLedger(path).locked() as entries:
        assert len(entries) == 2


def test_a_copy_that_comes_while_the_new_file_is_synced_is_not_overwritten(path, monkeypatch):
    on_sync(monkeypatch, lambda _: path.write_bytes(b"[{}]"))
    with pytest.raises(LocalError, match="nothing was written"):
        append(JsonLedger(path), {"ours": 1})
    assert path.read_bytes() == b"[{}]"


def test_a_full_disk_leaves_the_ledger_as_it_was_and_no_draft(path, monkeypatch):
    append(ledger := JsonLedger(path), {"number": 0})
    on_sync(monkeypatch, no_room)
    with unusable(path, "no space left on device"):
        append(ledger, {"number": 1})
    assert ledger.read() == [{"number": 0}]
    assert {file.name for file in path.parent.iterdir()} == {"ledger", ".ledger.lock"}


@pytest.mark.parametrize("is_usual", [True, False], ids=["on FAT", "elsewhere"])
def test_a_new_file_number_after_the_rename_is_usual_only_on_fat(path, monkeypatch, is_usual):
    def renumber(folder):
        Path(shutil.copy2(path, folder / "copy")).replace(path)

    monkeypatch.setattr(json_file.files, "RENAMING_KEEPS_NUMBER", not is_usual)
    monkeypatch.setattr(json_file, "sync_folder", renumber)
    with nullcontext() if is_usual else pytest.raises(LocalError, match="does not count yet"):
        append(JsonLedger(path), {})
    monkeypatch.setattr(json_file, "sync_folder", lambda _: path.unlink())
    with pytest.raises(LocalError, match="does not count yet"):
        append(JsonLedger(path), {})


def after_statement(monkeypatch, beginning, act):
    """Have another program act once, after SQLite has run such a statement."""
    acts = [act]

    class Watched(sqlite3.Connection):
        def execute(self, statement, *values):
            cursor = super().execute(statement, *values)
            if acts and statement.upper().startswith(beginning):
                acts.pop()()
            return cursor

    monkeypatch.setattr(sqlite3, "connect", partial(sqlite3.connect, factory=Watched))


def execute(path, statement):
    with closing(sqlite3.connect(path, isolation_level=None)) as database:
        return database.execute(statement).fetchall()


def test_no_process_can_write_while_a_database_is_read_or_checked(database, path, monkeypatch):
    def intrude():
        with closing(connect(path, timeout=0)) as other:
            with pytest.raises(sqlite3.OperationalError, match="locked") as refusal:
                other.execute("BEGIN EXCLUSIVE")
            refusals.append(refusal)

    connect, refusals = sqlite3.connect, []
    with database(path).locked() as entries:
        entries.append({})
        after_statement(monkeypatch, "SELECT * FROM", intrude)
    after_statement(monkeypatch, "SELECT * FROM", intrude)
    assert (database(path).read(), len(refusals)) == ([{}], 2)


AFTER_COMMIT = {
    "deleted": Path.unlink,
    "replaced": lambda path: Path(shutil.copy(path, f"{path}.new")).replace(path),
    "emptied": lambda path: path.write_bytes(b""),
    "longer": lambda path: path.write_bytes(path.read_bytes() + bytes(4096)),
    "no first entry": lambda path: execute(path, "DELETE FROM entries WHERE rowid = 1"),
    "no last entry": lambda path: execute(path, "DELETE FROM entries WHERE rowid = 2"),
    "another first entry": lambda path: execute(
        path, "REPLACE INTO entries VALUES (1, '{}', NULL)"
    ),
}


@pytest.mark.parametrize("change", AFTER_COMMIT.values(), ids=AFTER_COMMIT)
@pytest.mark.posix
def test_entries_do_not_count_if_the_database_changes_right_after_their_commit(
    database, path, monkeypatch, change
):
    after_statement(monkeypatch, "COMMIT", lambda: change(path))
    ledger = database(path)
    with pytest.raises(LocalError, match="does not count yet"):
        append(ledger, {"number": 1}, {"ballast": "x" * 9_000})
    assert ledger.changed()


@pytest.mark.posix
def test_a_database_that_is_replaced_while_it_is_opened_is_opened_again(
    database, path, monkeypatch
):
    append(database(path), {"a": 1})
    append(other := database(path.with_name("other")), {"a": 2})
    after_statement(monkeypatch, "PRAGMA", lambda: other.path.replace(path))
    append(database(path), {"a": 3})
    assert database(path).read() == [{"a": 2}, {"a": 3}]


@pytest.mark.posix
def test_a_database_that_is_moved_just_before_the_commit_gets_no_entry(database, path, monkeypatch):
    append(database(path), {"number": 0})
    after_statement(monkeypatch, "INSERT", lambda: path.rename(path.with_name("old")))
    with pytest.raises(LocalError, match="nothing was written"):
        append(database(path), {"number": 1})
    assert database(path.with_name("old")).read() == [{"number": 0}]


@pytest.mark.parametrize(("length", "is_compared"), [(4096, True), (4097, False)])
def test_the_last_eight_kilobytes_of_known_entries_are_compared(
    database, path, length, is_compared
):
    """Comparing all would make each append as slow as the ledger is long."""
    ledger = database(path)
    append(ledger, {"a": 1}, *({"a": "x" * (size - len('{"a": ""}'))} for size in (4096, length)))
    execute(path, "REPLACE INTO entries VALUES (1, '{}', NULL)")
    assert ledger.read()[0] == ({} if is_compared else {"a": 1})


@pytest.mark.posix
def test_another_database_with_the_same_last_entries_is_read_whole(database, path):
    ledger, other = database(path), database(path.with_name("other"))
    append(ledger, {"a": 1}, {"ballast": "x" * 9_000})
    append(other, {"a": 2}, {"ballast": "x" * 9_000})
    other.path.replace(path)
    assert ledger.read()[0] == {"a": 2}
    path.write_bytes(b"")
    assert ledger.read() == []


def test_a_copy_that_comes_while_the_ledger_is_locked_stays_whole(opened, path):
    copy, ledger = path.with_name("copy"), opened(path)
    theirs = filled(opened(copy), "theirs", 50)
    filled(ledger, "ours", 80)

    def collide():
        with ledger.locked() as entries:
            shutil.copyfile(copy, path)
            entries.append({"last": False})

    with pytest.raises(LocalError, match="nothing was written"):
        collide()
    append(ledger, {"last": True})
    assert opened(path).read() == [*theirs, {"last": True}]


def test_a_copy_that_comes_while_a_folder_is_synced_is_not_overwritten(path, monkeypatch):
    copy, ledger = path.with_name("copy"), JsonLedger(path)
    theirs = filled(JsonLedger(copy), "theirs", 5)
    text = (
        f"another program has moved or changed the ledger {path} while an entry was written, so"
        " that entry does not count yet. To restore a copy while nodes run, put it beside the"
        " ledger and rename it with `mv` or `move`"
    )
    with monkeypatch.context() as patched:
        patched.setattr(json_file, "sync_folder", lambda _: shutil.copyfile(copy, path))
        with pytest.raises(LocalError, match=exactly(text)):
            append(ledger, {"last": False})
    append(ledger, {"last": True})
    assert ledger.read() == [*theirs, {"last": True}]


@pytest.mark.parametrize(
    ("older", "foreign"), [(1, 0), (40, 0), (70, 0), (95, 0), (0, 1), (0, 60), (0, 300)]
)
@pytest.mark.posix
def test_no_process_goes_on_after_a_commit_has_written_into_a_copy(database, path, older, foreign):
    """SQLite calls the trace when a statement begins, so after all of our checks."""
    copy, ledger, other = path.with_name("copy"), database(path), database(path)
    filled(ledger, "older", older)
    shutil.copyfile(path, copy)
    filled(database(copy), "foreign", foreign)
    filled(ledger, "ours", 120 - older)
    append(other)

    def collide():
        with ledger.locked() as entries:
            ledger._database.set_trace_callback(
                lambda statement: statement == "COMMIT" and shutil.copyfile(copy, path)
            )
            entries.append({"last": False})

    with pytest.raises(LocalError):
        collide()
    for each in (ledger, other, database(path)):
        with pytest.raises(LedgerDamaged, match="restore a copy"):
            append(each, {"last": False})
    theirs = database(copy).read()
    copy.rename(path)
    append(other, {"last": True})
    assert ledger.read() == [*theirs, {"last": True}]


@pytest.mark.posix
def test_a_link_that_an_editor_has_replaced_by_a_file_stops_the_ledger(opened, path):
    link = path.with_name("link")
    link.symlink_to(path)
    ledger = opened(link)
    append(ledger, {"number": 0})
    link.unlink()
    shutil.copyfile(path, link)
    text = (
        f"{link} no longer leads to the ledger {path}, and nothing was written; make the link"
        " again, or start the nodes again"
    )
    with pytest.raises(LocalError, match=exactly(text)):
        append(ledger, {"number": 1})


# What others wrote.


def test_a_splice_keeps_every_byte_of_what_stands_there(path: Path) -> None:
    before = (
        b'\n[ {"b":1.50, "a":[1E2, 12345678901234567890123], "\xc3\xa9": "\\u00e9"} ,{}\n\t]\n\n'
    )
    path.write_bytes(before)
    ledger = JsonLedger(path)
    append(ledger, {"new": 1})
    head = before[: before.index(b"\n\t]")]
    assert path.read_bytes() == head + b',\n    {\n        "new": 1\n    }\n]\n\n'
    (first, second, third) = JsonLedger(path).read()
    assert first == {"b": 1.5, "a": [100.0, 12345678901234567890123], "é": "é"}
    assert list(first) == ["b", "a", "é"]
    assert (second, third) == ({}, {"new": 1})


@pytest.mark.parametrize("text", [b"[]", b"[ ]", b"[\n]", b"[ \r\n\t]"])
def test_an_empty_array_is_spliced_as_json_dump_would(path: Path, text: bytes) -> None:
    path.write_bytes(text)
    append(JsonLedger(path), {"a": []}, {"b": {"c": [1, 2]}})
    assert path.read_bytes() == dumped([{"a": []}, {"b": {"c": [1, 2]}}])


@pytest.mark.slow
@patient
@given(
    st.lists(json_entries, min_size=1, max_size=4),
    st.lists(json_entries, min_size=1, max_size=4),
    st.sampled_from([None, 0, 1, 4]),
    st.sampled_from(["", "\n", " \r\n\t"]),
)
def test_whatever_python_wrote_goes_on(
    tmp_path: Path, old: list[Entry], new: list[Entry], indent: int | None, behind: str
) -> None:
    path = tmp_path / "theirs"
    path.write_text(json.dumps(old, indent=indent) + behind, newline="")
    before = path.read_bytes()
    ledger, watching = JsonLedger(path), JsonLedger(path)
    assert watching.read() == old
    append(ledger, *new)
    after = path.read_bytes()
    assert after.startswith(before.rstrip().removesuffix(b"]").rstrip())
    assert json.loads(after) == old + new == ledger.read() == watching.read()
    assert after.endswith(b"]" + behind.encode())


def test_a_ledger_without_blanks_goes_on(path):
    path.write_bytes(b'[{"a":1}]')
    append(JsonLedger(path), {})
    assert path.read_bytes() == b'[{"a":1},\n    {}\n]'


def test_what_another_program_rewrites_is_read_anew(path: Path) -> None:
    ledger = JsonLedger(path)
    append(ledger, {"number": 0}, {"number": 1})
    rewritten: list[Entry] = [{"number": 7}]
    path.write_bytes(dumped(rewritten))
    assert ledger.changed()
    append(ledger, {"number": 8})
    assert path.read_bytes() == dumped([{"number": 7}, {"number": 8}])


def test_a_program_that_writes_without_the_lock_is_not_overwritten(path: Path) -> None:
    ledger = JsonLedger(path)
    append(ledger, {"number": 0})
    theirs = dumped([{"number": 0}, {"number": "theirs"}])

    def collide() -> None:
        with ledger.locked() as entries:
            path.write_bytes(theirs)
            entries.append({"number": "ours"})

    with pytest.raises(LocalError, match="a program that does not lock it"):
        collide()
    assert path.read_bytes() == theirs
    append(ledger, {"number": "ours"})
    assert [each["number"] for each in ledger.read()] == [0, "theirs", "ours"]


@pytest.mark.posix
def test_a_link_is_followed_and_stays_one(tmp_path: Path) -> None:
    folder = tmp_path / "folder"
    folder.mkdir()
    link, target = tmp_path / "link", folder / "target"
    link.symlink_to(target)
    append(JsonLedger(link), {"number": 0})
    append(JsonLedger(target), {"number": 1})
    assert link.is_symlink()
    assert target.read_bytes() == dumped([{"number": 0}, {"number": 1}])
    assert {each.name for each in tmp_path.iterdir()} == {"folder", "link"}, (
        "one lock, at the target"
    )


@pytest.mark.parametrize("mode", [0o600, 0o664, 0o640])
@pytest.mark.posix
def test_the_mode_of_the_file_is_kept(path: Path, mode: int) -> None:
    path.touch()
    path.chmod(mode)
    append(JsonLedger(path), {})
    assert stat.S_IMODE(path.stat().st_mode) == mode


def test_the_draft_is_private_until_it_gets_the_rights_of_the_ledger(path, monkeypatch):
    path.touch()
    seen = []
    monkeypatch.setattr(json_file, "copy_rights", lambda _, draft: seen.append(is_private(draft)))
    append(JsonLedger(path), {})
    assert seen == [True]


@pytest.mark.posix
def test_a_copy_with_the_same_length_and_date_is_noticed(path):
    append(ledger := JsonLedger(path), {"a": 1})
    before = path.stat()
    while path.stat().st_ctime_ns == before.st_ctime_ns:  # The system's clock moves in steps.
        path.write_bytes(dumped([{"a": 2}]))
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
    assert ledger.read() == [{"a": 2}]


def test_a_new_ledger_has_the_usual_mode(path):
    append(JsonLedger(path), {})
    path.with_name("usual").touch()
    assert path.stat().st_mode == path.with_name("usual").stat().st_mode


def test_a_database_has_the_released_format(database, path, caplog):
    append(database(path), {"a": 1})
    checksum = crc32(b'nonsuch ledger 1 entry 1 {"a": 1}')
    assert execute(path, "SELECT sequence, body, checksum FROM entries") == [
        (1, b'{"a": 1}', checksum)
    ]
    assert execute(path, "PRAGMA user_version") == [(1,)]
    assert execute(path, "PRAGMA application_id") == [(int.from_bytes(b"nonl"),)]
    assert not caplog.text


# What is no ledger.


GARBAGE: dict[bytes, str] = {
    b"\n": "line 2, column 1: expected the beginning of an array",
    b"X{}]": "line 1, column 1: expected the beginning of an array",
    b"[X]": "line 1, column 2: expected an object",
    b"[{}X{}]": "line 1, column 4: expected a comma or the end of the array",
    b'[{"a": -1e400}]': "-1e400 is too large a number",
    b"{}": "line 1, column 1: expected the beginning of an array",
    b"\xef\xbb\xbf[}": "line 1, column 2: expected an object",
    b"[\n    1\n]": "line 2, column 5: expected an object",
    b'[{"a": 1},\n [] ]': "line 2, column 2: expected an object",
    b'[{"a": 1},\n]': "line 2, column 1: expected an object",
    b'[{"a": 1}': "line 1, column 10: expected a comma or the end of the array",
    b'[{"a": 1} {}]': "line 1, column 11: expected a comma or the end of the array",
    b'[{"a": 1}]\n]': "line 2, column 1: unexpected text after the end of the array",
    b'[{"a": 1}]\0': "line 1, column 11: unexpected text after the end of the array",
    b'[{"a": 1},\n {"b": }]': "line 2, column 8: Expecting value",
    b'[{"a": "\n"}]': "line 1, column 9: Invalid control character at",
    b'[\n {"a": 1, "a": 1}]': (
        "line 2, column 2: in the object that begins here, a key occurs twice in this object;"
    ),
    b'[{"a": NaN}]': "line 1, column 2: in the object that begins here, NaN is not a number",
    b'[{"a": [-Infinity]}]': "-Infinity is not a number",
    b'[{"a": 1e400}]': "1e400 is too large a number",
    b'[{"a": ' + b"9" * 5000 + b"}]": "line 1, column 2: in the object that begins here, Exceeds",
    b'[\n\n{"a": ' + b"[" * 100_000: "line 3, column 1: nested too deeply",
}


@pytest.mark.parametrize(("garbage", "why"), GARBAGE.items(), ids=GARBAGE.values())
def test_what_is_no_ledger_is_refused_with_its_place_and_left_alone(
    path: Path, garbage: bytes, why: str
) -> None:
    path.write_bytes(garbage)
    ledger = JsonLedger(path)
    for attempt in (ledger.read, lambda: append(ledger, {"a": 1})):
        with pytest.raises(LedgerDamaged) as refusal:
            attempt()
        assert f"the ledger {path} is damaged: line " in str(refusal.value)
        assert why in str(refusal.value)
        assert "restore a copy, repair it or move it away (nothing was changed)" in str(
            refusal.value
        )
    assert path.read_bytes() == garbage


@pytest.mark.parametrize("encoding", ["latin-1", "utf-16-le", "utf-32"])
def test_a_ledger_in_an_encoding_that_it_does_not_name_is_refused_and_left_alone(
    path: Path, encoding: str
) -> None:
    data = '[{"name": "é"}]'.encode(encoding)
    path.write_bytes(data)
    for attempt in (JsonLedger(path).read, lambda: append(JsonLedger(path), {"a": 1})):
        with pytest.raises(
            LedgerDamaged, match=f"the ledger {re.escape(str(path))} .*: save it as UTF-8"
        ):
            attempt()
    assert path.read_bytes() == data


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_ledger_that_an_editor_saved_is_read_and_goes_on_as_utf_8(
    path: Path, encoding: str
) -> None:
    ledger = JsonLedger(path)
    before: list[Entry] = [{"name": "é"}, {"name": "二"}]
    append(ledger, *before)
    clean = path.read_bytes()
    path.write_bytes(clean.decode().replace("\n", "\r\n").encode(encoding))
    assert ledger.read() == JsonLedger(path).read() == before
    append(ledger, {"name": "new"})
    assert ledger.read() == [*before, {"name": "new"}]
    assert path.read_bytes() == dumped([*before, {"name": "new"}])


def test_damage_behind_what_is_known_is_found_in_its_place(path: Path) -> None:
    ledger = JsonLedger(path)
    append(ledger, {"number": 0})
    broken = path.read_bytes().removesuffix(b"\n]") + b',\n    {"number": }\n]'
    path.write_bytes(broken)
    with pytest.raises(LedgerDamaged, match="line 5, column 16: Expecting value"):
        append(ledger, {"number": 2})
    assert path.read_bytes() == broken


def test_a_comma_behind_the_last_known_entry_is_damage(path):
    path.write_bytes(b"[{}]")
    append(ledger := JsonLedger(path))
    path.write_bytes(b"[{},]")
    with damaged(path, "line 1, column 5: expected an object"):
        append(ledger, {})
    assert path.read_bytes() == b"[{},]"


@patient
@given(st.binary(max_size=30), st.integers(0, 60), st.integers(0, 10))
def test_a_ledger_with_bytes_changed_is_read_or_refused(
    tmp_path: Path, noise: bytes, at: int, cut: int
) -> None:
    path = tmp_path / "noisy"
    data = dumped([{"a": 1}, {"b": [1.5, None]}])
    noisy = data[:at] + noise + data[at + cut :]
    path.write_bytes(noisy)
    try:
        assert JsonLedger(path).read() == (json.loads(noisy) if noisy else [])
    except LedgerDamaged:
        assert path.read_bytes() == noisy


@pytest.mark.parametrize(("least", "length"), [(10, 0), (1, 70), (1, 76)])
def test_a_file_with_too_many_objects_for_its_length_is_refused(path, monkeypatch, least, length):
    monkeypatch.setattr(json_file, "CONTAINERS_MAX", least)
    path.write_text(json.dumps([{}] * 9).ljust(length))
    assert len(JsonLedger(path).read()) == 9
    path.write_text(json.dumps([{}] * 10).ljust(length))
    with damaged(path, "it has more than 10 lists and objects"):
        JsonLedger(path).read()


def script(text):
    def run(path):
        with closing(sqlite3.connect(path)) as database:
            database.executescript(f"PRAGMA synchronous=OFF; {text}")

    return run


def patched_at(offset, data):
    def patch(path):
        with path.open("r+b") as file:
            file.seek(offset)
            file.write(data)

    return patch


@pytest.mark.parametrize(
    ("damage", "why"),
    [
        (script("DROP TABLE entries"), "its first page has changed"),
        (script("DROP TABLE entries; PRAGMA application_id=7"), "it is not a ledger of nonsuch"),
        (
            script("DROP TABLE entries; CREATE VIEW Entries AS SELECT 1"),
            "it is not a ledger of nonsuch",
        ),
        (script("PRAGMA user_version=2"), "a newer nonsuch made it: update this one"),
        (patched_at(36, b"\0\0\0\5"), "its pages contradict each other"),  # Free pages.
        (patched_at(8192, bytes(4096)), "its length is not the one in its first page"),
    ],
)
def test_a_database_with_a_wrong_structure_gets_no_entry(database, path, damage, why):
    append(database(path), {})
    damage(path)
    with damaged(path, why):
        append(database(path), {})


def foreign(path: Path) -> None:
    with sqlite3.connect(path) as database:
        database.execute("CREATE TABLE entries (sequence INTEGER PRIMARY KEY, body)")
    database.close()


def json_instead(path: Path) -> None:
    path.write_bytes(dumped([{"a": 1}] * 100))


def later(path: Path) -> None:
    made(path)
    with sqlite3.connect(path) as database:
        database.execute(f"PRAGMA user_version={sqlite_file.FORMAT + 1}")
    database.close()


def made(path: Path) -> None:
    ledger = SqliteLedger(path)
    append(ledger, *({"number": number, "ballast": "x" * 3_000} for number in range(9)))
    ledger.close()


def overwritten(path: Path) -> None:
    made(path)
    data = bytearray(path.read_bytes())
    data[4096:20_000] = b"\xff" * (20_000 - 4096)
    path.write_bytes(data)


def tampered(statement: str) -> Callable[[Path], None]:
    def tamper(path: Path) -> None:
        made(path)
        with sqlite3.connect(path) as database:
            database.execute(statement)
        database.close()

    return tamper


def changed(new: str) -> Callable[[Path], None]:
    """As an earlier release would have written entry 4."""
    return tampered(f"UPDATE entries SET {new}, checksum = NULL WHERE sequence = 4")


DAMAGES: dict[str, Callable[[Path], None]] = {
    "it is not a ledger of nonsuch": foreign,
    "not a ledger": script("PRAGMA journal_mode=WAL; CREATE TABLE notes (text)"),
    "a newer nonsuch made it": later,
    "file is not a database": json_instead,
    "malformed": overwritten,
    "entry 4 is missing": tampered("DELETE FROM entries WHERE sequence = 4"),
    "entry 4: it has changed": tampered("UPDATE entries SET body = '{}' WHERE sequence = 4"),
    "entry 5: it has changed": tampered(
        "UPDATE entries SET (body, checksum) = (SELECT body, checksum FROM entries WHERE"
        " sequence = 4) WHERE sequence = 5"
    ),
    "entry 4: it is not text": changed("body = 7"),
    "entry 4: .*utf-8": changed("body = x'ff'"),
    "entry 4: expected an object": changed("body = '1'"),
    "entry 4: too many": changed("body = '{},{}'"),
    "entry 4: not enough": changed("body = ''"),
}


def test_no_changed_byte_of_a_database_gives_another_ledger(path: Path) -> None:
    ledger = SqliteLedger(path)
    append(ledger, {"nonce": 123456789, "node": "Node1"}, {"nonce": 987654321, "node": "Node2"})
    ledger.close()
    with closing(SqliteLedger(path)) as intact:
        whole, data, refused = intact.read(), path.read_bytes(), 0
    # SQLite fills a page from its end. The rest of both pages are zeros.
    for at in (at for at, byte in enumerate(data) if byte):
        path.write_bytes(data[:at] + bytes((data[at] ^ 1,)) + data[at + 1 :])
        noisy = SqliteLedger(path)
        try:
            assert noisy.read() == whole, at
        except LocalError as error:
            assert str(path) in str(error)  # noqa: PT017  # it may also be read
            refused += 1
        noisy.close()
    assert refused > 100
    path.write_bytes(data.replace(b"(sequence", b"\x87sequence"))
    with damaged(path, "a name in its first page has changed"):
        SqliteLedger(path).read()


def test_a_ledger_is_shared_with_an_earlier_release(database: Opener, path: Path) -> None:
    """Its table had no checksums, and it names the column that it writes."""
    with sqlite3.connect(path) as earlier:
        earlier.execute("CREATE TABLE entries (sequence INTEGER PRIMARY KEY, body BLOB NOT NULL)")
        earlier.execute(f"PRAGMA application_id={sqlite_file.APPLICATION_ID}")
        earlier.execute("PRAGMA user_version=1")
        earlier.execute("INSERT INTO entries (body) VALUES ('{\"a\": 1}')")
    ledger = database(path)
    assert ledger.read() == [{"a": 1}]
    append(ledger, {"a": 2})
    with earlier:
        earlier.execute("INSERT INTO entries (body) VALUES ('{\"a\": 3}')")
        bodies = [*earlier.execute("SELECT CAST(body AS TEXT) FROM entries ORDER BY sequence")]
    earlier.close()
    assert bodies == [('{"a": 1}',), ('{"a": 2}',), ('{"a": 3}',)]
    append(ledger, {"a": 4})
    assert ledger.read() == database(path).read() == [{"a": number} for number in (1, 2, 3, 4)]
    with sqlite3.connect(path) as changing:
        changing.execute("UPDATE entries SET body = '{\"a\": 7}' WHERE sequence = 1")
    changing.close()
    with pytest.raises(LedgerDamaged, match="entry 1: it has changed"):
        database(path).read()


@pytest.mark.parametrize(("why", "damage"), DAMAGES.items(), ids=DAMAGES)
def test_what_is_no_database_of_ours_is_refused_and_left_alone(
    path: Path, why: str, damage: Callable[[Path], None]
) -> None:
    damage(path)
    before = path.read_bytes()
    ledger = SqliteLedger(path)
    for attempt in (ledger.read, lambda: append(ledger, {"a": 1})):
        with pytest.raises(LedgerDamaged, match=f"(?s)is damaged: .*{why}.*move it away"):
            attempt()
    ledger.close()
    assert path.read_bytes() == before


def test_a_ledger_is_full_at_its_bound(
    opened: Opener, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(LedgerFile, "bytes_max", 2**15)
    ledger = opened(path)
    append(ledger, {"ballast": "x" * 20_000})
    with pytest.raises(LocalError, match="full"):
        append(ledger, {"ballast": "y" * 20_000})
    assert len(ledger.read()) == 1
    append(ledger, {"small": 1})
    assert opened(path).read() == [{"ballast": "x" * 20_000}, {"small": 1}]


def test_a_ledger_that_is_too_long_is_not_read(
    opened: Opener, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    append(opened(path), {"ballast": "x" * 20_000})
    monkeypatch.setattr(LedgerFile, "bytes_max", path.stat().st_size)
    assert len(opened(path).read()) == 1
    for limit in (path.stat().st_size - 1, 2**12):
        monkeypatch.setattr(LedgerFile, "bytes_max", limit)
        with pytest.raises(LocalError, match=f"is full: its limit is {limit:,} bytes"):
            opened(path).read()


def test_a_huge_file_does_not_fill_the_memory(path, monkeypatch):
    monkeypatch.setattr(LedgerFile, "bytes_max", 100)
    path.touch()
    os.truncate(path, 2**24)
    tracemalloc.start()
    try:
        with pytest.raises(LocalError, match="is full"):
            JsonLedger(path).read()
        assert tracemalloc.get_traced_memory()[1] < 2**23
    finally:
        tracemalloc.stop()


def test_a_process_looks_for_a_stray_log_only_before_it_first_opens_a_ledger(database, path):
    """Later, closing the file after that look would end the locks of its connections."""
    path.touch()
    for data in (b"first", b"second"):
        path.with_name("ledger-wal").write_bytes(data)
        with suppress(LedgerDamaged):
            database(path).read()
    assert [log.read_bytes() for log in path.parent.glob("ledger.old-*")] == [b"first"]


def test_a_ledger_is_read_although_a_stray_log_cannot_be_renamed(database, path, monkeypatch):
    def refuse(*_arguments):
        raise PermissionError

    append(database(original := path.with_name("original")), {"number": 0})
    shutil.copyfile(original, path)
    monkeypatch.setattr(sqlite_file, "warn_of_stray_log", refuse)
    assert database(path).read() == [{"number": 0}]


def test_a_damaged_database_is_closed_so_that_a_person_can_move_it(database, path, monkeypatch):
    """Windows moves no open database."""
    connections, connect = [], sqlite3.connect

    def watched(*arguments, **options):
        connections.append(connect(*arguments, **options))
        return connections[-1]

    append(database(path), {"number": 0})
    path.write_bytes(path.read_bytes() + bytes(4096))
    monkeypatch.setattr(sqlite3, "connect", watched)
    with damaged(path, "its length is not the one in its first page"):
        append(database(path), {"number": 1})
    with pytest.raises(sqlite3.ProgrammingError, match="closed database"):
        connections[-1].cursor()


def logged(path: Path) -> None:
    """A ledger of earlier days, in the middle of its life: all entries stand in its log."""
    database = sqlite3.connect(path, isolation_level=None)
    database.execute("PRAGMA journal_mode=WAL")
    database.execute("CREATE TABLE entries (sequence INTEGER PRIMARY KEY, body BLOB NOT NULL)")
    database.execute(f"PRAGMA application_id={sqlite_file.APPLICATION_ID}")
    database.execute(f"PRAGMA user_version={sqlite_file.FORMAT}")
    database.execute("INSERT INTO entries (body) VALUES (?)", (b'{"number": 0}',))
    copy = {each.name: each.read_bytes() for each in path.parent.iterdir()}
    database.close()
    for name, data in copy.items():
        path.with_name(name).write_bytes(data)


@pytest.mark.posix
def test_the_first_process_that_locks_a_ledger_removes_its_write_ahead_log(
    database: Opener, path: Path
) -> None:
    logged(path)
    assert path.with_name("ledger-wal").stat().st_size > 0
    readers = [database(path) for _ in range(3)]
    for ledger in readers:
        assert ledger.read() == [{"number": 0}]
    for number, ledger in enumerate(readers, 1):
        append(ledger, {"number": number})
    assert [each.name for each in path.parent.iterdir()] == ["ledger"]
    old = path.rename(path.with_name("old"))
    assert [each["number"] for each in database(old).read()] == [0, 1, 2, 3]


def test_a_ledger_whose_log_has_changed_is_refused(database: Opener, path: Path) -> None:
    """SQLite would delete the log, with all entries in it."""
    logged(path)
    log = path.with_name("ledger-wal")
    data = log.read_bytes()
    log.write_bytes(bytes(512) + data[512:])
    ledger = database(path)
    for attempt in (ledger.read, lambda: append(ledger, {"number": 1})):
        with damaged(path, "the log beside it has changed"):
            attempt()
    log.write_bytes(data)
    assert ledger.read() == [{"number": 0}]


def test_a_ledger_whose_log_another_program_uses_is_not_written(
    database: Opener, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """If it was moved then, its latest entries would stay behind."""
    logged(path)
    other = sqlite3.connect(path)
    assert other.execute("SELECT count(*) FROM entries").fetchone() == (1,)
    ledger = database(path)
    with monkeypatch.context() as patched:
        patched.setattr(ledger_file, "LOCK_SECONDS", 0.05)
        with pytest.raises(LocalError, match="has been locked"):
            append(ledger, {"number": 1})
    other.close()
    append(ledger, {"number": 1})
    assert ledger.read() == [{"number": 0}, {"number": 1}]
    assert [each.name for each in path.parent.iterdir()] == ["ledger"]


NOBODY = 65_534

REFUSED_BY_SYSTEM = "cannot use the ledger .*: (permission denied|no such file|unable to open data)"


@contextmanager
def powerless() -> Iterator[None]:
    """Meanwhile this process may do what the modes of files allow, and no more."""
    was_root = os.geteuid() == 0
    if was_root:
        os.seteuid(NOBODY)
    try:
        yield
    finally:
        if was_root:
            os.seteuid(0)


@pytest.mark.posix
def test_a_process_that_may_not_write_may_read(opened: Opener) -> None:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        path = folder / "ledger"
        append(opened(path), {"number": 0})
        path.chmod(0o444)
        folder.chmod(0o555)
        with powerless():
            ledger = opened(path)
            assert ledger.read() == [{"number": 0}]
            with pytest.raises(LocalError, match="cannot use the ledger"):
                append(ledger, {"number": 1})
            assert ledger.read() == [{"number": 0}]
        folder.chmod(0o755)
        assert opened(path).read() == [{"number": 0}]
        path.chmod(0)
        with powerless(), pytest.raises(LocalError, match=REFUSED_BY_SYSTEM):
            opened(path).read()


def test_a_file_without_permission_to_write_is_not_replaced(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The folder alone would allow that."""
    append(JsonLedger(path), {"number": 0})
    monkeypatch.setattr(os, "access", lambda *asked: asked != (path, os.W_OK))
    with pytest.raises(LocalError, match="no permission to write it"):
        append(JsonLedger(path), {"number": 1})
    assert JsonLedger(path).read() == [{"number": 0}]


# Where it stands.


def test_a_ledger_by_its_name(tmp_path: Path) -> None:
    one, other = open_ledger(str(tmp_path / "a")), open_ledger(f"sqlite:{tmp_path / 'b'}")
    assert isinstance(one, JsonLedger)
    assert isinstance(other, SqliteLedger)
    assert one.path == (tmp_path / "a").resolve()
    assert other.path == (tmp_path / "b").resolve()


@pytest.mark.parametrize("text", ["", "sqlite:", "nowhere/at/all", "sqlite:nowhere/at/all", "a\0b"])
def test_what_names_no_ledger_is_refused(text: str) -> None:
    with pytest.raises(LocalError):
        open_ledger(text)


@pytest.mark.posix
def test_a_folder_or_a_pipe_is_no_ledger(opened: Opener, tmp_path: Path) -> None:
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    circle = tmp_path / "circle"
    for path in (tmp_path, pipe):
        ledger = opened(path)
        with pytest.raises(LocalError, match="it is not a regular file"):
            ledger.read()
        with pytest.raises(LocalError, match="it is not a regular file"):
            append(ledger, {})
    circle.symlink_to(circle)
    with pytest.raises(LocalError, match=r"circle: (symlink loop|too many levels)"):
        opened(circle)


@pytest.mark.posix
def test_a_folder_that_is_gone_is_told(opened: Opener, tmp_path: Path) -> None:
    folder = tmp_path / "folder"
    folder.mkdir()
    ledger = opened(folder / "ledger")
    folder.rmdir()
    with unusable(folder / "ledger", f"the folder {folder} does not exist"):
        opened(folder / "ledger")
    with pytest.raises(LocalError, match=REFUSED_BY_SYSTEM):
        append(ledger, {})
    folder.touch()
    with pytest.raises(LocalError, match=r"cannot use the ledger .*: not a directory"):
        ledger.read()


@pytest.mark.posix
@pytest.mark.skipif(IS_ROOT, reason="root may write anywhere")
def test_what_may_not_be_written_is_told(opened: Opener, tmp_path: Path) -> None:
    folder = tmp_path / "folder"
    folder.mkdir()
    append(opened(folder / "ledger"), {"number": 0})
    (folder / "ledger").chmod(0o400)
    with pytest.raises(LocalError, match="cannot use the ledger"):
        append(opened(folder / "ledger"), {"number": 1})
    folder.chmod(0o500)
    try:
        ledger = opened(folder / "another")
        with pytest.raises(LocalError, match="cannot use the ledger"):
            append(ledger, {})
    finally:
        folder.chmod(0o700)
