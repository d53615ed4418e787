"""Disk before word: nothing is said before what it tells of is on disk."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from pathlib import Path

import msgspec
import pytest

from nonsuch.errors import LocalError
from nonsuch.live import driver
from nonsuch.live.journal import Journal
from nonsuch.node import (
    LOCAL,
    Cancel,
    Effect,
    Event,
    Finish,
    Persist,
    Received,
    Search,
    Searched,
    Send,
    Started,
    Stopping,
    Tick,
)
from nonsuch.work.goals import Lowest
from tests.live.nodes import (
    LONG_SECONDS,
    PUZZLE,
    Scripted,
    Watched,
    decode,
    echo,
    entered,
    keep,
    left_in,
    node_of,
    nothing_left,
    peer_of,
    running,
)


async def test_nothing_is_said_before_what_it_tells_of_is_on_disk(journal: Watched) -> None:
    core = Scripted(keep)
    async with running(node_of(core, journal=journal)) as node, peer_of(node) as peer:
        for number in range(20):
            peer.say(*(f"{number}.{part}" for part in range(number)))
        for number in range(20):
            for part in range(number):
                word = ""
                while word != f"kept {number}.{part}":
                    word = await peer.hear()
                    if word.startswith("kept "):
                        assert word.removeprefix("kept ") in journal.on_disk
    words = [f"{number}.{part}" for number in range(20) for part in range(number)]
    assert left_in(journal) == words


async def test_a_commit_holds_up_what_comes_after_it_and_nothing_else(journal: Watched) -> None:
    core = Scripted(keep)
    journal.gate.clear()
    async with (
        running(node_of(core, journal=journal)) as node,
        peer_of(node) as peer,
        peer_of(node) as other,
    ):
        assert await peer.ask("first") == "got first"
        await entered(journal)
        other.say("free?")
        await core.until(lambda: "free?" in core.said)
        assert journal.on_disk == []
        journal.gate.set()
        assert await peer.hear() == "kept first"
        assert journal.on_disk == ["first"]
        assert await other.hear() == "kept free?", "it stood behind in the queue"


async def test_no_message_is_read_while_too_much_waits_for_the_disk(
    journal: Watched, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(driver, "EFFECTS_WAITING_MAX", 100)
    core, elsewhere = Scripted(keep), Scripted(echo)
    journal.gate.clear()
    async with (
        running(node_of(core, journal=journal)) as node,
        running(node_of(elsewhere)) as another,
        peer_of(node) as peer,
        peer_of(node) as other,
        peer_of(another) as witness,
    ):
        assert await peer.ask("first") == "got first"
        await entered(journal)
        peer.say(*(str(number) for number in range(40)))
        await core.until(lambda: len(core.said) == 41)
        async with peer_of(node) as newcomer:
            other.say("other")
            newcomer.say("newcomer")
            for _ in range(10):
                assert await witness.ask("and you?") == "and you?"
            assert core.said[41:] == []
            core.wake_at = 0.0
            node.deliver(())
            for _ in range(10):
                assert await witness.ask("and you?") == "and you?"
            assert not core.of(Tick), "it would take them for silent"
            journal.gate.set()
            assert await other.hear() == "got other"
            assert await newcomer.hear() == "got newcomer"
            assert await newcomer.hear() == "kept newcomer"
            await core.heard(Tick)
            core.wake_at = None
    assert sorted(map(str, left_in(journal))) == sorted(map(str, core.said))


async def test_records_that_come_during_a_commit_share_the_next(journal: Watched) -> None:
    core = Scripted(keep)
    journal.gate.clear()
    async with running(node_of(core, journal=journal)) as node, peer_of(node) as peer:
        assert await peer.ask("0") == "got 0"
        await entered(journal)
        words = [str(number) for number in range(1, 200)]
        for word in words:
            peer.say(word)
        await core.until(lambda: len(core.said) == 200)
        journal.gate.set()
        while await peer.hear() != "kept 199":
            pass
        assert journal.commits == 2
        assert journal.on_disk == ["0", *words]
    assert left_in(journal) == ["0", *words]


async def make_busy(node: driver.Node) -> None:
    """Have a record come during a commit."""
    node.deliver([Received(LOCAL, "first")])
    node.deliver([Received(LOCAL, "second")])
    await node.persisted()


async def test_a_busy_node_commits_what_comes_in_a_row_together(
    journal: Watched, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(driver, "GATHER_SECONDS_MAX", LONG_SECONDS)
    async with running(node_of(Scripted(keep), journal=journal)) as node:
        await make_busy(node)
        assert journal.commits == 2
        for bursts in (1, 2):
            for number in range(10):
                node.deliver([Received(LOCAL, number)])
                await asyncio.sleep(0)
            await node.persisted()
            assert journal.commits == 2 + bursts
            assert len(journal.on_disk) == 2 + 10 * bursts


async def test_a_commit_starts_although_messages_keep_coming(journal: Watched) -> None:
    async with running(node_of(Scripted(keep), journal=journal)) as node:
        await make_busy(node)
        node.deliver([Received(LOCAL, "third")])
        while journal.commits < 3:
            node.deliver([Received(LOCAL, "more?")])
            await asyncio.sleep(0)
    assert left_in(journal) == ["first", "second", "third"]


async def test_a_record_of_an_effect_that_waited_for_the_disk_is_kept_too(journal: Watched) -> None:
    def hear(word: object) -> None:
        if word == "kept free?":
            node.deliver([Received(LOCAL, "third")])
        elif str(word).startswith("kept"):
            assert str(word).removeprefix("kept ") in journal.on_disk

    async with running(node_of(Scripted(keep), journal=journal, local=hear)) as node:
        for word in ("first", "free?", "second"):
            node.deliver([Received(LOCAL, word)])
    assert left_in(journal) == ["first", "second", "third"]


async def test_records_of_one_event_share_a_commit(journal: Watched) -> None:
    def answer(event: Event, _now: float) -> list[Effect]:
        if not isinstance(event, Started):
            return []
        return [*(Persist("words", number) for number in range(500)), Finish()]

    async with asyncio.timeout(LONG_SECONDS / 2):
        await node_of(Scripted(answer), journal=journal).run()
    assert journal.commits == 1
    assert left_in(journal) == list(range(500))


async def test_peers_come_when_what_is_restored_is_on_disk(journal: Watched) -> None:
    core = Scripted(lambda event, _: [Persist("a", 1)] if isinstance(event, Started) else [])
    journal.gate.clear()
    node = node_of(core, journal=journal)
    running_node = asyncio.create_task(node.run())
    await entered(journal)
    assert node.addresses == []
    journal.gate.set()
    async with asyncio.timeout(LONG_SECONDS / 2):
        await core.ready.wait()
        assert journal.on_disk == [1]
        node.stop()
        await running_node


async def test_another_life_is_told_of_the_one_before(journal: Watched) -> None:
    async with running(node_of(Scripted(keep), journal=journal)) as node, peer_of(node) as peer:
        peer.say("one", "two")
        while await peer.hear() != "kept two":
            pass
    core = Scripted()
    async with running(node_of(core, journal=Watched(journal.path))):
        pass
    assert core.events[0] == Started(("one", "two"))


async def test_records_of_events_that_come_at_once_share_a_commit(journal: Watched) -> None:
    core, told = Scripted(keep), list[object]()
    async with running(node_of(core, journal=journal, local=told.append)) as node:
        node.deliver([Received(LOCAL, "one"), Received(LOCAL, "two?"), Received(LOCAL, "three")])
        assert told == ["got one"], "all else waits, in its order"
    assert told == ["got one", "kept one", "kept two?", "got three", "kept three"]
    assert journal.commits == 1


async def test_what_waits_for_nothing_is_carried_out_before_the_next_event() -> None:
    """Or else the answers to all that is in one read would pile up."""
    heard: list[object] = []

    def answer(event: Event, now: float) -> list[Effect]:
        if isinstance(event, Received):
            heard.append(f"asked {event.message}")
        return echo(event, now)

    async with running(node_of(Scripted(answer), local=heard.append)) as node:
        node.deliver([Received(LOCAL, "one"), Received(LOCAL, "two")])
    assert heard == ["asked one", "one", "asked two", "two"]


async def test_without_a_journal_nothing_waits() -> None:
    async with running(node_of(Scripted(keep))) as node, peer_of(node) as peer:
        assert await peer.ask("x") == "got x"
        assert await peer.hear() == "kept x"


@pytest.mark.parametrize("attempt", range(5))
async def test_records_of_the_last_moment_are_kept_once(journal: Watched, attempt: int) -> None:
    """Stopped while one record is on its way to the disk and others wait."""

    def answer(event: Event, now: float) -> list[Effect]:
        core.wake_at = now if isinstance(event, Started) else None
        match event:
            case Tick():
                return [Persist("words", "first")]
            case Stopping():
                return [Persist("words", "last")]
            case _:
                return []

    journal.gate.clear()
    core = Scripted(answer)
    node = node_of(core, journal=journal)
    running_node = asyncio.create_task(node.run())
    await core.ready.wait()
    await entered(journal)
    node.stop()
    await core.heard(Stopping)
    # True whenever the disk is done; most likely to go wrong when the node waits for it already.
    await asyncio.sleep(0.05)
    journal.gate.set()
    async with asyncio.timeout(LONG_SECONDS / 2):
        await running_node
    assert left_in(journal) == ["first", "last"]


async def test_last_words_that_wait_for_the_disk_are_said(journal: Watched) -> None:
    def answer(event: Event, _now: float) -> list[Effect]:
        match event:
            case Received(peer=peer):
                return [Send(peer, "heard")]
            case Stopping():
                return [Persist("words", "last"), Send(1, "kept last")]
            case _:
                return []

    core = Scripted(answer)
    node = node_of(core, journal=journal)
    running_node = asyncio.create_task(node.run())
    await core.ready.wait()
    async with peer_of(node) as peer, asyncio.timeout(LONG_SECONDS / 2):
        assert await peer.ask("x") == "heard"
        journal.gate.clear()
        node.stop()
        await core.heard(Stopping)
        await asyncio.sleep(0.05)
        journal.gate.set()
        assert await peer.hear() == "kept last"
        await running_node
    assert left_in(journal) == ["last"]


class Full(Journal):
    """A journal whose disk has no room for what is too long."""

    def commit(self, effects: Iterable[Persist]) -> None:
        records = list(effects)
        if any(effect.record == "too long" for effect in records):
            raise LocalError("the disk is full")
        super().commit(records)


async def test_a_disk_that_is_full_ends_the_node_and_nothing_is_said_of_it(tmp_path: Path) -> None:
    journal = Full(tmp_path / "node.db", msgspec.msgpack.encode, decode)
    core = Scripted(keep)

    async def story() -> None:
        async with running(node_of(core, journal=journal)) as node, peer_of(node) as peer:
            peer.say("short")
            assert [await peer.hear(), await peer.hear()] == ["got short", "kept short"]
            peer.say("too long")
            assert [await peer.hear(), await peer.hear()] == ["got too long", ""]

    with pytest.raises(LocalError, match="the disk is full"):
        await story()
    assert left_in(journal) == ["short"]


async def test_a_journal_that_cannot_be_read_ends_the_node(tmp_path: Path) -> None:
    def undecodable(body: bytes) -> object:
        raise ValueError("no record")

    path = tmp_path / "node.db"
    journal = Watched(path)
    journal.commit([Persist("a", 1)])
    journal.close()
    core = Scripted()
    with pytest.raises(LocalError, match="damaged"):
        await node_of(core, journal=Journal(path, msgspec.msgpack.encode, undecodable)).run()
    assert core.events == []
    assert left_in(journal) == [1], "and let go of it"


async def test_a_journal_of_another_node_ends_this_one_before_anybody_can_come(
    journal: Watched,
) -> None:
    def refuse(_event: Event, _now: float) -> list[Effect]:
        raise LocalError("this journal is of another node")

    core = Scripted(refuse)
    async with nothing_left(), asyncio.timeout(LONG_SECONDS / 2):
        node = node_of(core, journal=journal)
        with pytest.raises(LocalError, match="of another node"):
            await node.run()
    assert not core.ready.is_set()
    assert node.addresses == []


async def test_what_is_restored_and_cannot_be_kept_ends_the_node_before_anybody_can_come(
    tmp_path: Path,
) -> None:
    core = Scripted(lambda *_: [Persist("a", "too long")])
    node = node_of(core, journal=Full(tmp_path / "node.db", msgspec.msgpack.encode, decode))
    with pytest.raises(LocalError, match="the disk is full"):
        await node.run()
    assert not core.ready.is_set()


async def test_a_search_ends_without_a_word_while_its_cancel_waits_for_the_disk(
    tmp_path: Path,
) -> None:
    def search(event: Event, _now: float) -> list[Effect]:
        if not isinstance(event, Received):
            return []
        # The short search begins first, and ends long before the other one.
        short, long = (
            Search(1, PUZZLE, range(1), Lowest()),
            Search(2, PUZZLE, range(10**5), Lowest()),
        )
        return [short, long, Persist("slow", 1), Cancel(1)]

    core, journal = Scripted(search), Watched(tmp_path / "node.db")
    async with running(node_of(core, journal=journal)) as node:
        journal.gate.clear()
        node.deliver([Received(0, "search")])
        first = await core.heard(Searched)
        journal.gate.set()
    assert core.of(Searched) == [first]
    assert first.task == 2
