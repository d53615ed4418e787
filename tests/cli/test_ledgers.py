"""The owner of a ledger serves while it can, tells while it cannot, and lets go in the end."""

from __future__ import annotations

import asyncio
import json
import os
import random
import re
import shutil
import tempfile
import threading
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing
from hashlib import sha256
from pathlib import Path

import pytest

from nonsuch.errors import LocalError
from nonsuch.live.driver import Node
from nonsuch.live.journal import Journal
from nonsuch.networks.race import facts
from nonsuch.networks.race import ledger_requests as desk
from nonsuch.networks.race.cli.ledger_owner import LedgerOwner, LedgerUnusable
from nonsuch.networks.race.ledger import Entry
from nonsuch.networks.race.ledger_requests import Overfull
from nonsuch.networks.race.ledgers import ledger_file as ledgers
from nonsuch.networks.race.ledgers import open_ledger
from nonsuch.networks.race.messages import (
    Asked,
    Claim,
    End,
    Enter,
    Fragment,
    Join,
    Joined,
    Leave,
    Lost,
    Told,
    Won,
)
from nonsuch.networks.race.node import RaceNode
from nonsuch.networks.race.records import decode_record, encode_record
from nonsuch.networks.race.settings import RaceSettings
from nonsuch.node import Connected, Effect, Event, Received
from nonsuch.support.system.locks import try_lock
from tests.cli.conftest import Run
from tests.live.test_ledgers import powerless

T = "Your transaction data"


def claim(node: str, text: str = T) -> Claim:
    digest = sha256(f"{text}0".encode()).hexdigest()
    return Claim(0, "", 0, 1, Entry(node, text, 0, digest, 0.1, f"{node} began", "then"))


class Heard:
    """A core that hears what the owner of its ledger says."""

    def __init__(self) -> None:
        self.messages: list[object] = []
        self._news = asyncio.Event()

    def handle(self, event: Event, now: float) -> list[Effect]:
        if isinstance(event, Received):
            self.messages.append(event.message)
            self._news.set()
        return []

    def deadline(self) -> float | None:
        return None

    async def until(self, come: Callable[[], bool]) -> None:
        async with asyncio.timeout(60):
            while not come():
                self._news.clear()
                await self._news.wait()


@asynccontextmanager
async def served(owner: LedgerOwner) -> AsyncIterator[Heard]:
    """A node beside which the owner serves."""
    core, ready = Heard(), asyncio.Event()
    node = Node(core, local=owner.enqueue, ready=lambda _: ready.set())
    running = asyncio.create_task(node.run())
    await ready.wait()
    serving = asyncio.create_task(owner.serve(node))
    try:
        yield core
    finally:
        serving.cancel()
        await asyncio.wait([serving])
        node.stop()
        await running


class Log:
    """Facts, and whoever waits for one."""

    def __init__(self) -> None:
        self.facts: list[object] = []
        self.news = asyncio.Event()

    def __call__(self, fact: object) -> None:
        self.facts.append(fact)
        self.news.set()

    async def until(self, come: Callable[[], bool]) -> None:
        async with asyncio.timeout(60):
            while not come():
                self.news.clear()
                await self.news.wait()


@pytest.fixture(params=["", "sqlite:"])
def name(request: pytest.FixtureRequest, tmp_path: Path) -> str:
    return f"{request.param}{tmp_path / 'ledger'}"


async def test_a_watching_node_hears_that_it_has_lost_although_the_file_was_not_writable_at_first(
    tmp_path: Path,
) -> None:
    log = Log()
    owner = LedgerOwner(str(tmp_path / "ledger.json"), log)
    async with served(owner) as core:
        owner.enqueue(Asked(1, Enter(0, "", 0, 1, T)))
        owner.enqueue(Asked(1, Join(0)))
        await core.until(lambda: len(core.messages) == 1)
        obstacle = tmp_path / ".ledger.json.new"
        obstacle.mkdir()
        owner.enqueue(Asked(2, claim("Node2")))
        async with asyncio.timeout(60):
            await log.news.wait()
        assert isinstance(log.facts[0], LedgerUnusable)
        obstacle.rmdir()
        await core.until(lambda: len(core.messages) == 3)
    joined, won, lost = core.messages
    assert isinstance(joined, Told)
    assert isinstance(joined.answer, Joined)
    assert isinstance(won, Told)
    assert isinstance(won.answer, Won)
    assert isinstance(lost, Told)
    assert isinstance(lost.answer, Lost)
    assert (won.connection, lost.connection, lost.answer.winner) == (2, 1, "Node2")
    assert len(open_ledger(str(tmp_path / "ledger.json")).read()) == 1


async def test_a_ledger_server_hears_that_its_file_is_usable_again_although_no_question_waits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("nonsuch.networks.race.cli.ledger_owner.RETRY_SECONDS", 0.01)
    file = tmp_path / "ledger.json"
    owner = LedgerOwner(str(file), Log(), notifies_core=True)
    file.write_text("[{")
    async with served(owner) as core:
        owner.enqueue(Asked(1, Join(0)))
        await core.until(lambda: bool(core.messages))
        assert isinstance(core.messages[0], LedgerUnusable)
        owner.enqueue(Asked(1, Leave()))
        file.unlink()
        await core.until(lambda: facts.LedgerUsable() in core.messages)


def posted(folder: Path) -> list[Path]:
    return list(folder.glob(".ledger.claim-*"))


def ended(node: str, end_time: str) -> Claim:
    return Claim(0, "", 0, 1, Entry(node, T, 0, "", 0.1, "19:16:07.000", end_time))


async def test_the_earliest_finisher_wins_although_it_is_frozen_before_it_gets_the_lock(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ledgers, "POSTED_SECONDS_MAX", 3600)
    frozen, later = LedgerOwner(name, Log()), LedgerOwner(name, Log())
    later.enqueue(ended("Node2", "19:16:07.318"))
    frozen.enqueue(ended("Node1", "19:16:07.303"))
    for owner, result in ((later, Lost), (frozen, Won)):
        async with served(owner) as core:
            await core.until(lambda: bool(core.messages))
            assert list(map(type, core.messages)) == [result]
    assert not posted(tmp_path)


async def test_old_and_damaged_posted_claims_do_not_count(name: str, tmp_path: Path) -> None:
    killed, owner = LedgerOwner(name, Log()), LedgerOwner(name, Log())
    killed.enqueue(ended("Node1", "19:16:07.303"))
    (old,) = posted(tmp_path)
    (tmp_path / ".ledger.claim-half").write_bytes(old.read_bytes()[:-1])
    (tmp_path / ".ledger.claim-folder").mkdir()
    os.utime(old, (1e9, 1e9))
    owner.enqueue(ended("Node2", "19:16:07.318"))
    async with served(owner) as core:
        await core.until(lambda: bool(core.messages))
    assert isinstance(core.messages[0], Won)
    assert not old.exists()
    killed.close()


class Racer:
    """A node with its own owner of the ledger and its own journal. Clients need no sockets here."""

    def __init__(self, name: str, ledger: str, folder: Path) -> None:
        self.log, self._ready, self._peer = Log(), asyncio.Event(), 0
        owner = LedgerOwner(ledger, self.log)
        self._node = Node(
            RaceNode(RaceSettings(name=name, difficulty=1), random.Random(name), time.time()),
            journal=Journal(folder / f"{name}.journal", encode_record, decode_record),
            threads=1,
            observe=self.log,
            local=owner.enqueue,
            ready=lambda _: self._ready.set(),
        )
        self._owner = owner

    async def start(self) -> None:
        self._running = asyncio.create_task(self._node.run())
        await self._ready.wait()
        self._serving = asyncio.create_task(self._owner.serve(self))
        joined = facts.LedgerJoined | facts.Restored
        await self.log.until(lambda: any(isinstance(fact, joined) for fact in self.log.facts))

    def deliver(self, answers: list[Event]) -> None:
        """The owner has ended a turn."""
        self._node.deliver(answers)
        self.log.news.set()

    async def stop(self) -> None:
        self._serving.cancel()
        await asyncio.wait([self._serving])
        self._node.stop()
        await self._running

    async def race(self, text: str) -> None:
        """Take a text, and end its race."""
        ended = self._ended() + 1
        self._peer += 1
        client = Connected(self._peer, "127.0.0.1:9", "text")
        said = Fragment(text.encode()), End()
        self._node.deliver([client, *(Received(self._peer, each) for each in said)])
        await self.log.until(lambda: self._ended() == ended)
        # A node may hear that it has lost while its own claim is posted, or waits for the file.
        await self.log.until(lambda: not (self._owner._posted or self._owner._ledger.questions))

    def _ended(self) -> int:
        ends = facts.RaceWon | facts.RaceLost | facts.RaceStopped
        return sum(isinstance(fact, ends) for fact in self.log.facts)


async def test_an_older_copy_takes_all_that_comes_whether_nodes_run_or_not(
    name: str, tmp_path: Path
) -> None:
    ledger, backup = tmp_path / "ledger", tmp_path / "backup"
    for life in range(2):
        racers = [Racer(f"Node{number}", name, tmp_path) for number in range(3)]
        for racer in racers:
            await racer.start()
        for step in range(4):
            if step == 2:
                shutil.copyfile(backup, ledger)
            await asyncio.gather(*(racer.race(T) for racer in racers))
            if (life, step) == (0, 0):
                shutil.copyfile(ledger, backup)
            # One stands in the backup; the second life begins with it.
            entries = (1, 2, 2, 3) if life == 0 else (2, 3, 2, 3)
            with closing(open_ledger(name)) as reader:
                assert len(reader.read()) == entries[step]
        for racer in racers:
            await racer.stop()
        shutil.copyfile(backup, ledger)


def test_an_owner_that_waits_for_a_lock_ends_when_it_is_told_to(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ledgers, "LOCK_SECONDS", 10_000.0)
    owner = LedgerOwner(str(tmp_path / "ledger.json"), Log())
    lock = (tmp_path / ".ledger.json.lock").open("r+")
    assert try_lock(lock.fileno())

    async def story() -> None:
        async with served(owner):
            owner.enqueue(Join(0))
            await asyncio.sleep(0)

    thread = threading.Thread(target=lambda: asyncio.run(story()), daemon=True)
    thread.start()
    thread.join(60)
    assert not thread.is_alive()
    lock.close()


def open_files() -> list[str]:
    """What this process has open."""
    folder = Path("/proc/self/fd")
    if not folder.is_dir():
        pytest.skip("open files cannot be seen here")
    return [str(each.readlink()) for each in folder.iterdir() if each.is_symlink()]


@pytest.mark.posix
async def test_in_the_end_nothing_is_open(name: str, tmp_path: Path) -> None:
    owner = LedgerOwner(name, Log())
    async with served(owner) as core:
        owner.enqueue(claim("Node1"))
        await core.until(lambda: bool(core.messages))
    assert not [each for each in open_files() if each.startswith(str(tmp_path))]


@pytest.mark.posix
def test_a_ledger_whose_folder_cannot_be_written_is_told_at_once() -> None:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o555)
        with powerless():
            for name in (f"{folder}/ledger.json", f"sqlite:{folder}/ledger.db"):
                with pytest.raises(
                    LocalError, match=f"cannot use the ledger {re.escape(str(folder))}"
                ):
                    LedgerOwner(name, Log())
        Path(folder).chmod(0o755)


def test_an_invalid_entry_is_reported_with_its_file(name: str, tmp_path: Path, run: Run) -> None:
    ledger = open_ledger(name)
    with ledger.locked() as entries:
        entries.append({"node": "Node1"})
    ledger.close()
    place = str(tmp_path / "ledger")
    with pytest.raises(LocalError, match=f"^{re.escape(place)}: entry 1 of the ledger has no text"):
        LedgerOwner(name, Log())
    assert f"{place}: entry 1 of the ledger has no text" in run("race", "ledger", name).errors


async def test_nodes_that_ask_more_than_can_wait_are_sent_away(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(desk, "QUESTIONS_BYTES_MAX", 3 * desk.QUESTION_BYTES)
    monkeypatch.setattr(ledgers, "LOCK_SECONDS", 0.01)
    log = Log()
    owner = LedgerOwner(str(tmp_path / "ledger.json"), log)
    with (tmp_path / ".ledger.json.lock").open("r+") as lock:
        assert try_lock(lock.fileno())
        async with served(owner) as core:
            await asyncio.sleep(0)
            for seat in range(1, 6):
                owner.enqueue(Asked(seat, Join(0)))
            await core.until(lambda: len(core.messages) == 2)
            assert core.messages == [Overfull(4), Overfull(5)]
            async with asyncio.timeout(60):
                await log.news.wait()
            owner.enqueue(Asked(2, Leave()))
            lock.close()
            await core.until(lambda: len(core.messages) >= 4)
    connections = [each.connection for each in core.messages[2:] if isinstance(each, Told)]
    assert connections == [1, 3]


def test_a_ledger_of_another_program_is_shown_without_impossible_times(
    run: Run, tmp_path: Path
) -> None:
    file = tmp_path / "ledger.json"
    entry = claim("Node1").entry.as_dict()
    times = ["long", -1, 1e99, 10**400]
    file.write_text(json.dumps([{**entry, "time_taken": each} for each in times]), "utf-8")
    (node,) = json.loads(run("race", "ledger", str(file), "--json").output)["nodes"]
    assert (node["wins"], node["seconds_mean"], node["seconds_most"]) == (4, None, None)
    file.write_text(json.dumps([{**entry, "time_taken": each} for each in (*times, 2)]), "utf-8")
    shown = run("race", "ledger", str(file)).output.splitlines()
    assert shown[0].strip() == "5 races"
    assert shown[-1].split() == ["Node1", "5", *["2.000000"] * 4]
    refused = run("race", "ledger", str(file), "--plot", "times.gif")
    assert (refused.code, "must end with .svg, .pdf or .png" in refused.errors) == (2, True)


def test_changed_entries_are_named(run: Run, tmp_path: Path) -> None:
    file = tmp_path / "ledger.json"
    entries = [claim("Node1", text).entry.as_dict() for text in ("a", "b", "c", "d")]
    file.write_text(json.dumps(entries).replace('"b"', '"B"'))
    shown = run("race", "ledger", str(file))
    assert "in # 2 the hash is not that of the transaction and nonce" in shown.errors
    assert (shown.code, shown.errors.count("\n")) == (0, 1)
    file.write_text(
        json.dumps(
            [
                {**each, "nonce": value}
                for each, value in zip(entries, (0, -1, 0.5, None), strict=True)
            ]
        )
    )
    assert json.loads(run("race", "ledger", str(file), "--json").output)["changed"] == [2, 3]


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["PNG", "svg", "pdf"])
def test_a_ledger_is_shown_and_drawn(run: Run, tmp_path: Path, ending: str) -> None:
    file, picture = tmp_path / "ledger.json", tmp_path / f"times.{ending}"
    entries = [claim("Node1", f"text {number}").entry.as_dict() for number in range(3)]
    file.write_text(json.dumps(entries), encoding="utf-8")
    shown = run("race", "ledger", str(file))
    assert (shown.code, shown.errors) == (0, "")
    assert "Node1" in shown.output
    assert "text 2" in shown.output
    drawn = run("race", "ledger", str(file), "--json", "--plot", str(picture))
    assert (drawn.code, drawn.errors) == (0, "")
    content = json.loads(drawn.output)
    assert content["nodes"][0]["wins"] == 3
    assert len(content["entries"]) == 3
    begins = {"PNG": b"\x89PNG", "svg": b"<?xml", "pdf": b"%PDF"}
    assert picture.read_bytes().startswith(begins[ending])


@pytest.mark.parametrize("text", [r"\[/x]", ":pizza:", "[red]a", "a\\"])
def test_the_tables_of_a_ledger_show_a_text_as_it_was_sent(run, tmp_path, text):
    file = tmp_path / "ledger.json"
    file.write_text(json.dumps([{"node": text, "transaction_data": text, "nonce": 1, "hash": "0"}]))
    _title, _, entry, _, node = run("race", "ledger", str(file)).output.splitlines()
    assert (entry.split(), node.split()) == (["1", text, text, "1", "0"], [text, "1"])
