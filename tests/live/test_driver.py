"""The driver keeps its promises to cores: one timer, every mistake told, and a clean end."""

from __future__ import annotations

import asyncio
import socket
from pathlib import Path

import pytest

from nonsuch.errors import LocalError
from nonsuch.live import driver
from nonsuch.live.driver import Node
from nonsuch.live.journal import Journal
from nonsuch.live.tcp import Address, Listener
from nonsuch.node import (
    LOCAL,
    Connected,
    Dial,
    Disconnected,
    Effect,
    Emit,
    Event,
    Finish,
    Persist,
    Received,
    Search,
    Send,
    Started,
    Stopping,
    Tick,
)
from nonsuch.work.goals import Lowest
from tests.helpers.ports import free_port
from tests.live.nodes import (
    HOST,
    LINE_BYTES_MAX,
    LONG_SECONDS,
    PUZZLE,
    Lines,
    Scripted,
    Watched,
    echo,
    keep,
    left_in,
    node_of,
    nothing_left,
    peer_of,
    running,
    threads,
)


async def test_what_its_user_says_is_heard_and_answered() -> None:
    answers: list[object] = []
    core = Scripted(echo)
    async with running(node_of(core, local=answers.append)) as node, peer_of(node) as peer:
        assert await peer.ask("from afar") == "from afar"
        node.deliver([Received(LOCAL, "a line"), Received(LOCAL, ("any", "value"))])
    assert answers == ["a line", ("any", "value")], "and nobody else's"
    assert core.of(Received)[1:] == [Received(LOCAL, "a line"), Received(LOCAL, ("any", "value"))]


async def test_answers_to_a_user_that_does_not_listen_are_dropped() -> None:
    core = Scripted(echo)
    async with running(node_of(core)) as node:
        node.deliver([Received(LOCAL, "a line")])
    assert core.events == [Started(), Received(LOCAL, "a line"), Stopping()]


async def test_requests_after_the_end_are_ignored(tmp_path: Path) -> None:
    core = Scripted(keep)
    journal = Watched(tmp_path / "node.db")
    async with running(node_of(core, journal=journal)) as node:
        pass
    node.deliver([Received(LOCAL, "hello?")])
    assert core.said == []


# The clock.


class Alarmed(Scripted):
    """A core that is told when to wake, and asserts that it is never woken early."""

    def __init__(self) -> None:
        super().__init__(self.on_event)
        self.woken: list[float] = []
        self.later: list[float] = []

    def set(self, *seconds: float) -> None:
        """Wake after the first of these; then, each time, after the next."""
        self.later = list(seconds)

    def on_event(self, event: Event, now: float) -> list[Effect]:
        match event:
            case Tick():
                assert self.wake_at is not None
                assert now >= self.wake_at
                self.woken.append(now - self.wake_at)
                self.wake_at = now + self.later.pop(0) if self.later else None
            case Received(message=str(message)):
                self.wake_at = now + float(message) if message != "never" else None
            case _:
                pass
        return [Send(event.peer, "set")] if isinstance(event, Received) else []


async def test_a_deadline_that_comes_nearer_is_kept() -> None:
    core = Alarmed()
    async with running(node_of(core)) as node, peer_of(node) as peer:
        assert await peer.ask(f"{2 * LONG_SECONDS}") == "set"
        assert await peer.ask(f"{LONG_SECONDS}") == "set"
        assert await peer.ask("0.02") == "set"
        await core.heard(Tick)
        assert core.woken[0] < LONG_SECONDS / 4


def set_in_turn(node: Node, *deadlines: str) -> None:
    """Set these deadlines, each in an event of its own, before the timer can fire."""
    for deadline in deadlines:
        node.deliver([Received(LOCAL, deadline)])


async def test_a_deadline_that_moves_away_is_not_kept_early() -> None:
    core = Alarmed()
    async with running(node_of(core)) as node:
        set_in_turn(node, "0.01", "0.05")
        await core.heard(Tick)
        assert len(core.woken) == 1


async def test_a_deadline_that_is_given_up_is_not_kept() -> None:
    core = Alarmed()
    async with running(node_of(core)) as node:
        set_in_turn(node, "0.02", "never")
        await asyncio.sleep(0.05)
        assert core.of(Tick) == []
        set_in_turn(node, "0.02")
        await core.heard(Tick)


async def test_a_stale_timer_does_not_take_the_live_one_with_it() -> None:
    """Nearer, further, given up, nearer again: the last deadline is kept, and later ones too."""
    core = Alarmed()
    async with running(node_of(core)) as node, peer_of(node) as peer:
        for _ in range(3):
            core.set(0.02, 0.01)
            for seconds in ("0.5", "0.01", "0.3", "never", "0.02", "0.04"):
                assert await peer.ask(seconds) == "set"
            while core.wake_at is not None:
                await core.heard(Tick, len(core.woken) + 1)
        assert len(core.woken) >= 9, "0.01 may pass before 0.3 is said"


async def test_a_deadline_in_the_past_is_kept_at_once_and_only_once() -> None:
    core = Alarmed()
    async with running(node_of(core)) as node, peer_of(node) as peer:
        assert await peer.ask("-5") == "set"
        await core.heard(Tick)
        assert await peer.ask("never") == "set"
        assert len(core.woken) == 1


async def test_stop_leaves_nothing_behind(journal: Watched) -> None:
    """Stopped in the middle of everything at once."""

    def answer(event: Event, now: float) -> list[Effect]:
        core.wake_at = now + 0.01
        match event:
            case Started():
                return [Search(1, PUZZLE, range(2**60), Lowest()), Dial()]
            case Received(peer=peer, message=message):
                return [Persist("words", message), Send(peer, message)]
            case Stopping():
                return [Send(peer, "goodbye") for peer in range(5)]
            case _:
                return []

    core, known = Scripted(answer), threads()
    async with nothing_left(), running(node_of(Scripted())) as other:
        address = Address(*other.addresses[0], Lines)
        port = free_port()
        node = node_of(core, port=port, dial=address, journal=journal)
        async with running(node), peer_of(node) as one, peer_of(node) as two:
            assert [await one.ask("x"), await two.ask("y")] == ["x", "y"]
            await core.heard(Tick, 3)
            assert threads() - known
            node.stop()
            for peer in (one, two):
                assert [await peer.hear(), await peer.hear()] == ["goodbye", ""]
        assert threads() <= known
        last = len(core.events)
        with socket.socket() as again:
            again.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            again.bind((HOST, port))
        await asyncio.sleep(0.05)
        assert len(core.events) == last, "nothing is heard any more"
    assert left_in(journal) == ["x", "y"]


async def test_a_peer_that_does_not_read_the_last_words_is_not_waited_for(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(driver, "STOP_SECONDS", 0.1)

    def answer(event: Event, _now: float) -> list[Effect]:
        many: list[Effect] = [Send(1, "x" * LINE_BYTES_MAX)] * 15
        return many if isinstance(event, Stopping) else []

    core = Scripted(answer)
    async with running(node_of(core)) as node:
        with socket.socket() as deaf:
            deaf.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            deaf.connect(node.addresses[0])
            deaf.sendall(b"x\n")
            await core.heard(Received)
            node.stop()
            assert await core.heard(Disconnected) == Disconnected(1, "stopping")


async def test_a_core_that_finishes_is_carried_out_to_the_end() -> None:
    def answer(event: Event, _now: float) -> list[Effect]:
        return [Send(event.peer, "done"), Finish()] if isinstance(event, Received) else []

    core = Scripted(answer)
    node = node_of(core)
    task = asyncio.create_task(node.run())
    await core.ready.wait()
    async with peer_of(node) as peer, asyncio.timeout(LONG_SECONDS / 2):
        assert [await peer.ask("x"), await peer.hear()] == ["done", ""]
        await task


async def test_a_core_may_finish_at_once() -> None:
    core = Scripted(lambda *_: [Finish()])
    async with nothing_left(), asyncio.timeout(LONG_SECONDS / 2):
        await node_of(core).run()
    assert core.events == [Started(()), Stopping()]


class Mistake(Exception):
    """What a core should never raise."""


@pytest.mark.parametrize("kind", [Started, Connected, Received, Tick, Stopping])
async def test_a_mistake_in_a_core_ends_run_with_that_mistake(kind: type[Event]) -> None:
    def answer(event: Event, now: float) -> list[Effect]:
        if isinstance(event, kind):
            raise Mistake(kind.__name__)
        if isinstance(event, Received):
            core.wake_at = now
        return []

    core = Scripted(answer)
    node = node_of(core)

    async def story() -> None:
        async with running(node):
            if kind is Started:
                return
            async with peer_of(node) as peer:
                peer.say("x")
                if kind is Stopping:
                    await core.heard(Received)
                    node.stop()
                assert await peer.hear() == ""

    async with nothing_left():
        with pytest.raises(Mistake, match=kind.__name__):
            await story()
    assert isinstance(core.events[-1], kind), "after its mistake it is asked nothing more"


async def test_a_core_that_breaks_its_own_rules_is_stopped() -> None:
    class Broken(Scripted):
        def check_invariants(self) -> None:
            assert len(self.events) < 3, "a rule"

    async def story() -> None:
        async with running(node_of(Broken(echo))) as node, peer_of(node) as peer:
            peer.say("x")
            assert await peer.hear() == ""

    with pytest.raises(AssertionError, match="a rule"):
        await story()


async def failing_observer(journal: Journal | None) -> None:
    def observe(fact: object) -> None:
        raise Mistake(str(fact))

    def answer(event: Event, _now: float) -> list[Effect]:
        return [Persist("a", 1), Emit("told")] if isinstance(event, Started) else []

    async with asyncio.timeout(LONG_SECONDS / 2):
        await node_of(Scripted(answer), journal=journal, observe=observe).run()


async def test_a_mistake_in_an_observer_ends_run() -> None:
    with pytest.raises(Mistake, match="told"):
        await failing_observer(None)


async def test_a_mistake_in_an_observer_ends_run_behind_a_commit_too(journal: Watched) -> None:
    with pytest.raises(Mistake, match="told"):
        await failing_observer(journal)


async def test_facts_are_observed_in_order(journal: Watched) -> None:
    facts: list[object] = []
    effects: list[Effect] = [
        Emit(1),
        Persist("a", 1),
        Emit(2),
        Emit(3),
        Persist("a", 2),
        Emit(4),
        Finish(),
    ]
    core = Scripted(lambda event, _: effects if isinstance(event, Started) else [])
    async with asyncio.timeout(LONG_SECONDS / 2):
        await node_of(core, journal=journal, observe=facts.append).run()
    assert facts == [1, 2, 3, 4]


async def test_a_port_that_is_taken_ends_run_and_leaves_nothing_behind(journal: Watched) -> None:
    async with nothing_left():
        with socket.socket() as taken:
            taken.bind((HOST, 0))
            taken.listen()
            port = int(taken.getsockname()[1])
            listeners = [Listener(HOST, 0, Lines), Listener(HOST, port, Lines)]
            node = Node(Scripted(), listeners=listeners, journal=journal)
            with pytest.raises(LocalError, match=f"cannot listen on {HOST}:{port}: "):
                await node.run()
    assert left_in(journal) == []


@pytest.mark.parametrize(("host", "port"), [("a..b", 0), (HOST, 70_000), ("host.invalid", 0)])
async def test_what_is_no_address_cannot_be_listened_on(host: str, port: int) -> None:
    node = Node(Scripted(), listeners=[Listener(host, port, Lines)])
    with pytest.raises(LocalError, match=f"cannot listen on {host}:{port}: "):
        await node.run()


async def test_run_that_is_cancelled_leaves_nothing_behind_and_drives_no_more() -> None:
    """Its peers leave while it ends; that must not set the timer again."""

    def answer(event: Event, now: float) -> list[Effect]:
        core.wake_at = now + (0.02 if isinstance(event, Disconnected | Tick) else LONG_SECONDS)
        return echo(event, now)

    core = Scripted(answer)
    async with nothing_left():
        node = node_of(core)
        task = asyncio.create_task(node.run())
        await core.ready.wait()
        async with peer_of(node) as peer:
            assert await peer.ask("x") == "x"
            task.cancel()
            with pytest.raises(asyncio.CancelledError):
                await task
            assert await peer.hear() == ""
        last = len(core.events)
        await asyncio.sleep(0.1)
        assert len(core.events) == last


async def test_the_time_does_not_decrease_if_an_owner_answers_in_the_middle_of_a_batch():
    times = []

    def ask(event, now):
        if isinstance(event, Received):
            times.append((now, event.message))
        return [Send(LOCAL, "question")] if event == Received(LOCAL, "first") else []

    def answer(_question):
        began = driver.monotonic()
        while driver.monotonic() == began:
            pass  # The clock may be coarse.
        node.deliver([Received(LOCAL, "answer")])

    async with running(node_of(Scripted(ask), local=answer)) as node:
        node.deliver([Received(LOCAL, "first"), Received(LOCAL, "second")])
    assert [message for _, message in times] == ["first", "answer", "second"]
    assert times == sorted(times, key=lambda pair: pair[0])
