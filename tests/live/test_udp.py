"""Datagrams: who said it is known, nobody is disconnected, and a flood drowns only its sender."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import hashlib
import itertools
import os
import socket
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.live import driver, udp
from nonsuch.live.driver import Node
from nonsuch.live.tcp import Listener
from nonsuch.live.udp import PEERS_MAX, READS_MAX, Datagrams
from nonsuch.node import (
    DATAGRAM_BYTES_MAX,
    STRANGER,
    Close,
    Connected,
    Disconnected,
    Effect,
    Erred,
    Event,
    Received,
    Send,
    Started,
    Stopping,
)
from nonsuch.support.system.sockets import bound_socket
from tests.helpers.needs import IPV6
from tests.helpers.ports import free_port
from tests.live.datagrams import (
    LINUX,
    Words,
    free_place,
    heard_by,
    heard_from,
    node_of,
    obey,
    order,
    place,
    sender,
    words_of,
)
from tests.live.nodes import (
    HOST,
    Lines,
    Scripted,
    Watched,
    echo,
    entered,
    keep,
    nothing_left,
    peer_of,
    running,
)
from tests.live.nodes import node_of as streams_of


async def test_no_datagram_is_read_while_too_much_waits_for_the_disk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(driver, "EFFECTS_WAITING_MAX", 100)
    core, elsewhere, journal = Scripted(keep), Scripted(echo), Watched(tmp_path / "node.db")
    journal.gate.clear()
    with sender() as one:
        node = Node(
            core,
            datagrams=Datagrams(HOST, 0, (place(one),), Words),
            journal=journal,
            ready=lambda _: core.ready.set(),
            check=True,
        )
        async with (
            nothing_left(),
            running(node),
            running(streams_of(elsewhere)) as another,
            peer_of(another) as witness,
        ):
            one.connect(node.addresses[0])
            one.send(b"first")
            await entered(journal)
            for number in range(33):  # Only with the last one do too many effects wait.
                one.send(b"%d" % number)
            await heard_from(core, 1, 34)
            one.send(b"later")
            for _ in range(10):
                assert await witness.ask("and you?") == "and you?"
            assert len(words_of(core, 1)) == 34
            journal.gate.set()
            assert (await heard_from(core, 1, 35))[-1] == "later"


# Words.


@pytest.mark.usefixtures("sharing")
async def test_three_nodes_know_each_other_and_talk() -> None:
    places = [free_place() for _ in range(3)]
    cores = [Scripted(obey) for _ in places]
    async with contextlib.AsyncExitStack() as stack:
        nodes = []
        for core, (_, port) in zip(cores, places, strict=True):
            others = [each for each in places if each[1] != port]
            story = running(node_of(core, *others, port=port))
            nodes.append(await stack.enter_async_context(story))
        for number, node in enumerate(nodes):
            order(node, *(Send(peer, f"{number} to its {peer}") for peer in (1, 2)))
        assert await heard_from(cores[0], 1) == ["1 to its 1"]
        assert await heard_from(cores[0], 2) == ["2 to its 1"]
        assert await heard_from(cores[1], 1) == ["0 to its 1"]
        assert await heard_from(cores[1], 2) == ["2 to its 2"]
        assert await heard_from(cores[2], 1) == ["0 to its 2"]
        assert await heard_from(cores[2], 2) == ["1 to its 2"]
    for core, own in zip(cores, places, strict=True):
        names = [f"{host}:{port}" for host, port in places if (host, port) != own]
        there = [Connected(number, name, "words") for number, name in enumerate(names, 1)]
        assert core.events[:3] == [Started(), *there]
        assert core.of(Disconnected) == []


@pytest.mark.usefixtures("sharing")
async def test_the_sender_of_a_datagram_is_known_by_its_address() -> None:
    core = Scripted(echo)
    with sender() as one, sender() as two, sender() as stranger, sender() as another:
        async with running(node_of(core, place(one), place(two))) as node:
            (here,) = node.addresses
            for number in range(20):
                for each in (one, stranger, two, another):
                    each.sendto(f"{number}".encode(), here)
            numbers = [str(number) for number in range(20)]
            assert await heard_from(core, 1, 20) == numbers
            assert await heard_from(core, 2, 20) == numbers
            assert sorted(await heard_from(core, STRANGER, 40), key=str) == sorted(numbers * 2)
            for each in (one, two):
                answers = [await heard_by(each) for _ in numbers]
                assert answers == [(number, here) for number in numbers], "from the port it listens"
            for each in (stranger, another):
                with pytest.raises(BlockingIOError):
                    each.recv(100)


async def test_a_node_that_is_its_own_peer_hears_itself() -> None:
    own = free_place()
    core = Scripted(obey)
    async with running(node_of(core, own, port=own[1])) as node:
        order(node, Send(1, "echo?"))
        assert await heard_from(core, 1) == ["echo?"]


@pytest.mark.usefixtures("sharing")
async def test_garbage_is_told_and_what_comes_after_it_is_heard() -> None:
    core = Scripted(obey)
    with sender() as peer, sender() as stranger:
        async with running(node_of(core, place(peer))) as node:
            (here,) = node.addresses
            order(node, Close(1, "datagrams have no end"), Close(STRANGER, "nor do these"))
            for each, number in ((peer, 1), (stranger, STRANGER)):
                longest = "x" * DATAGRAM_BYTES_MAX
                for data in ("!garbage", "", "!", longest, "well?"):
                    each.sendto(data.encode(), here)
                assert await heard_from(core, number, 3) == ["", longest, "well?"]
    cost = RemoteProtocolError.cost
    told = [Erred(number, cost, "that is no word") for number in (1, 1, STRANGER, STRANGER)]
    assert core.of(Erred) == told
    assert core.of(Disconnected) == []


@pytest.mark.usefixtures("sharing")
async def test_words_that_cannot_be_sent_are_dropped() -> None:
    """Too long, to strangers, to nobody, or not words at all."""
    core = Scripted(obey)
    with sender() as peer, sender() as stranger:
        async with running(node_of(core, place(peer))) as node:
            stranger.sendto(b"hello", node.addresses[0])
            await heard_from(core, STRANGER)
            too_long = Send(1, "x" * (DATAGRAM_BYTES_MAX + 1))
            nowhere = [Send(number, "x") for number in (STRANGER, STRANGER - 1, 2, 99)]
            order(node, too_long, *nowhere, Send(1, 5), Send(1, "short"))
            assert (await heard_by(peer))[0] == "short"
            with pytest.raises(BlockingIOError):
                stranger.recv(100)


@pytest.mark.usefixtures("sharing")
async def test_what_there_is_no_room_for_is_dropped_and_the_node_goes_on() -> None:
    core = Scripted(obey)
    with sender() as deaf:
        async with running(node_of(core, place(deaf))) as node:
            order(node, *[Send(1, "x" * 60_000)] * 500)
            while (await heard_by(deaf))[0] != "now?":
                order(node, Send(1, "now?"))


@pytest.mark.usefixtures("sharing")
async def test_a_peer_that_is_not_there_may_come_and_go_and_come_back() -> None:
    core, gone = Scripted(obey), free_place()
    with sender() as other:
        async with running(node_of(core, gone, place(other))) as node:
            (here,) = node.addresses
            for life in range(3):
                for _ in range(5):
                    order(node, Send(1, "are you there?"), Send(2, "and you?"))
                    assert (await heard_by(other))[0] == "and you?"
                order(node, Send(1, "to nobody"))
                with sender(*gone) as back:
                    # The system has yet to tell of the last that was lost, and tells instead of
                    # sending.
                    order(node, Send(1, f"life {life}"))
                    while (await heard_by(back))[0] != f"life {life}":
                        pass  # A busy system may deliver an earlier word only now.
                    back.sendto(f"yes {life}".encode(), here)
                    await heard_from(core, 1, life + 1)
    assert words_of(core, 1) == ["yes 0", "yes 1", "yes 2"]
    assert {type(event) for event in core.events} == {Started, Connected, Received, Stopping}


@LINUX  # Other systems report a refused datagram to connected senders alone.
async def test_a_program_that_starts_late_hears_the_last_word(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(udp, "RESEND_SECONDS", 0.05)
    core, late = Scripted(obey), free_place()
    async with running(node_of(core, late)) as node:
        order(node, Send(1, "old news"), Send(1, "news"))
        await asyncio.sleep(0.2)
        with sender(*late) as there:
            assert (await heard_by(there))[0] == "news"
            await asyncio.sleep(0.1)
            with pytest.raises(BlockingIOError):
                there.recv(100)


async def test_connections_are_numbered_behind_datagram_peers() -> None:
    core = Scripted(echo)
    with sender() as one, sender() as two:
        node = Node(
            core,
            listeners=[Listener(HOST, 0, Lines)],
            datagrams=Datagrams(HOST, 0, (place(one), place(two)), Words),
            ready=lambda _: core.ready.set(),
        )
        async with running(node), peer_of(node) as peer:
            assert await peer.ask("by stream") == "by stream"
            two.sendto(b"by datagram", node.addresses[1])
            assert await heard_by(two) == ("by datagram", node.addresses[1])
    assert core.of(Received) == [Received(3, "by stream"), Received(2, "by datagram")]


# Ports and addresses.


@pytest.mark.usefixtures("sharing")
async def test_a_port_that_another_node_has_is_not_shared_with_it() -> None:
    async with nothing_left():
        with sender() as peer:
            port = free_port()
            async with running(node_of(Scripted(), place(peer), free_place(), port=port)):
                taken = f"cannot listen on {HOST}:{port}: address already in use"
                for host in (HOST, "0.0.0.0"):
                    with pytest.raises(LocalError, match=taken.replace(HOST, host)):
                        await node_of(Scripted(), place(peer), port=port, host=host).run()
            async with running(node_of(Scripted(), place(peer), port=port)) as again:
                assert again.addresses == [(HOST, port)]


@pytest.mark.posix
async def test_a_port_that_another_program_would_share_is_refused_too() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as generous:
        generous.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        generous.bind((HOST, 0))
        port = place(generous)[1]
        with pytest.raises(LocalError, match=f"{HOST}:{port}: address already in use"):
            await node_of(Scripted(), port=port).run()


async def test_a_node_on_all_addresses_of_its_machine() -> None:
    core = Scripted(echo)
    with sender() as peer:
        async with running(node_of(core, place(peer), host="0.0.0.0")) as node:
            (host, port) = node.addresses[0]
            assert host == "0.0.0.0"
            peer.sendto(b"hello", (HOST, port))
            assert await heard_by(peer) == ("hello", (HOST, port))


@pytest.mark.parametrize(
    ("host", "port", "peers"),
    [
        (HOST, 70_000, ()),
        (HOST, -1, ()),
        (HOST, 0, ((HOST, 0),)),
        (HOST, 0, ((HOST, 70_000),)),
        (HOST, 0, ((HOST, 5), (HOST, 6), (HOST, 5))),
        (HOST, 0, tuple((HOST, port) for port in range(1, PEERS_MAX + 2))),
    ],
    ids=["port too large", "port below 0", "peer without port", "no port", "twice", "too many"],
)
def test_what_cannot_be_is_refused(
    host: str, port: int, peers: tuple[tuple[str, int], ...]
) -> None:
    with pytest.raises(LocalError):
        Datagrams(host, port, peers, Words)


FOREIGN = pytest.param("203.0.113.77", marks=pytest.mark.posix)  # Wine lets a socket take it.


@pytest.mark.parametrize("host", ["a..b", "host.invalid", FOREIGN, "nul\0"])
async def test_what_is_no_address_of_this_machine_cannot_be_listened_on(host: str) -> None:
    async with nothing_left():
        with pytest.raises(LocalError, match="cannot listen on "):
            await node_of(Scripted(), host=host).run()


def test_an_event_loop_that_is_not_for_datagrams_is_told_of() -> None:
    uvloop = pytest.importorskip("uvloop")
    with (
        asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner,
        pytest.raises(LocalError, match="SelectorEventLoop"),
    ):
        runner.run(node_of(Scripted(), free_place()).run())


# IPv6.


@IPV6
@pytest.mark.usefixtures("sharing")
async def test_datagrams_over_ipv6_and_one_that_is_longer_than_ipv4_has_them() -> None:
    core = Scripted(echo)
    with sender("::1") as peer, sender("::1") as stranger:
        async with running(node_of(core, place(peer), host="::1")) as node:
            (here,) = node.addresses
            for each in (peer, stranger):
                each.sendto(b"x" * (DATAGRAM_BYTES_MAX + 1), here)
                each.sendto(b"hello", here)
            await heard_from(core, STRANGER)
            word, source = await heard_by(peer)
            assert (word, source[:2]) == ("hello", here)
    cost = RemoteProtocolError.cost
    told = [Erred(number, cost, "the datagram is too long") for number in (STRANGER, 1)]
    assert sorted(core.of(Erred), key=str) == sorted(told, key=str)


@IPV6
@pytest.mark.parametrize(("host", "peer"), [(HOST, "::1"), ("::1", HOST)])
async def test_a_peer_of_the_other_family_is_refused(host: str, peer: str) -> None:
    async with nothing_left():
        with pytest.raises(LocalError, match=f"{host} cannot reach {peer}"):
            await node_of(Scripted(), (host, 5), (peer, 5), host=host).run()


# Crowds.

FLOOD = """
import itertools, socket, sys
port, source = int(sys.argv[1]), int(sys.argv[2])
made = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
made.bind(("127.0.0.1", source))
made.connect(("127.0.0.1", port))
for count in itertools.count():
    try:
        made.send(b"flood %d" % count)
    except OSError:
        pass
"""


@asynccontextmanager
async def flood(port: int, source: int = 0) -> AsyncIterator[None]:
    """A process that sends as fast as it can."""
    flooding = subprocess.Popen([sys.executable, "-c", FLOOD, str(port), str(source)])  # noqa: ASYNC220
    try:
        yield
    finally:
        flooding.kill()
        await asyncio.to_thread(flooding.wait)


class Drowning(Scripted):
    """Works a little for each word, so that a flood comes faster than it can be heard."""

    def __init__(self) -> None:
        super().__init__(self.on_event)
        self.flood = 0
        self.lost = False
        self.quiet: list[object] = []

    def on_event(self, event: Event, _now: float) -> list[Effect]:
        if isinstance(event, Received):
            hashlib.sha256(bytes(50_000)).digest()
            if str(event.message).startswith("flood"):
                self.flood += 1
                self.lost = int(str(event.message).split()[1]) >= self.flood
            else:
                self.quiet.append((event.peer, event.message))
        return []


@pytest.mark.slow
@LINUX
@pytest.mark.parametrize("by_stranger", [False, True], ids=["peer", "stranger"])
async def test_a_flood_does_not_displace_datagrams_of_others(*, by_stranger: bool) -> None:
    core, flooder = Drowning(), free_place()
    with sender() as quiet:
        async with running(node_of(core, flooder, place(quiet))) as node:
            (here,) = node.addresses
            async with flood(here[1], 0 if by_stranger else flooder[1]):
                await core.until(lambda: core.lost)
                for number in range(50):
                    quiet.sendto(f"{number}".encode(), here)
                    await asyncio.sleep(0.001)
                await core.until(lambda: len(core.quiet) == 50)
    assert core.quiet == [(2, str(number)) for number in range(50)]
    received = (event for event in core.events if isinstance(event, Received))
    assert {event.peer for event in received} == {2, STRANGER if by_stranger else 1}


@LINUX
async def test_a_stranger_in_a_flood_is_never_taken_for_a_peer() -> None:
    """Sockets of peers are made in the middle of it."""
    own = free_place()
    peers = [(HOST, port) for port in range(1, 201)]
    async with flood(own[1]):
        for _ in range(3):
            core = Scripted()
            async with running(node_of(core, *peers, port=own[1])):
                await heard_from(core, STRANGER, 200)
            received = [event for event in core.events if isinstance(event, Received)]
            assert {event.peer for event in received} == {STRANGER}


@LINUX
async def test_peers_are_heard_in_turns() -> None:
    """Both have said much before the node reads; neither has to wait for all of the other's."""
    core, count = Scripted(), 4 * READS_MAX
    with sender() as one, sender() as two:
        async with running(node_of(core, place(one), place(two))) as node:
            node._datagrams.pause_reading()
            for each in (one, two):
                for number in range(count):
                    each.sendto(f"{number}".encode(), node.addresses[0])
            # The system delivers in order: what was sent before this has arrived too.
            one.sendto(b"the end", place(two))
            assert (await heard_by(two))[0] == "the end"
            node._datagrams.resume_reading()
            await heard_from(core, 1, count)
            await heard_from(core, 2, count)
    speakers = [event.peer for event in core.events if isinstance(event, Received)]
    turns = [speakers[at : at + READS_MAX] for at in range(0, 2 * count, READS_MAX)]
    for turn, other in zip(turns[::2], turns[1::2], strict=True):
        assert {frozenset(turn), frozenset(other)} == {frozenset({1}), frozenset({2})}


@pytest.mark.parametrize(("own_sockets", "possible"), [(0, 99), (3, 99), (99, 4)])
async def test_more_peers_than_sockets(
    monkeypatch: pytest.MonkeyPatch, own_sockets: int, possible: int
) -> None:
    numbers = itertools.count(1)

    def made(*arguments: Any) -> socket.socket:
        if next(numbers) > possible:
            raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))
        return bound_socket(*arguments)

    monkeypatch.setattr(udp, "OWN_SOCKETS_MAX", own_sockets)
    monkeypatch.setattr(udp, "bound_socket", made)
    core = Scripted(echo)
    async with nothing_left():
        with contextlib.ExitStack() as stack:
            peers = [stack.enter_context(sender()) for _ in range(10)]
            async with running(node_of(core, *map(place, peers))) as node:
                for number, peer in enumerate(peers, 1):
                    peer.sendto(f"I am {number}".encode(), node.addresses[0])
                    assert await heard_by(peer) == (f"I am {number}", node.addresses[0])
                    assert words_of(core, number) == [f"I am {number}"]
