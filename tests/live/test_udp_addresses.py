"""Datagram peers by name, and addresses that change: a peer that moves is found again."""

from __future__ import annotations

import asyncio
import shutil
import socket
import subprocess
import sys
import threading

import pytest

from nonsuch.live import udp
from nonsuch.node import LOCAL, STRANGER, Connected, Received, Send
from tests.helpers.needs import IPV6, lacks
from tests.helpers.ports import free_port
from tests.live.datagrams import (
    LINUX,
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
from tests.live.nodes import HOST, Scripted, running


@pytest.mark.usefixtures("sharing")
async def test_a_peer_with_a_name_is_found_and_known_by_it() -> None:
    core = Scripted(obey)
    with sender() as peer:
        async with running(node_of(core, ("localhost", place(peer)[1]), host="localhost")) as node:
            assert core.events[1] == Connected(1, f"localhost:{place(peer)[1]}", "words")
            while not words_of(core, 1):  # Until it is found, it is a stranger.
                peer.sendto(b"it is me", node.addresses[0])
                await asyncio.sleep(0.01)
            order(node, Send(1, "I know"))
            assert (await heard_by(peer))[0] == "I know"


@IPV6
@pytest.mark.usefixtures("sharing")
async def test_a_node_on_all_ipv6_addresses_has_ipv4_peers_too(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    NameService(monkeypatch, named=HOST)
    core = Scripted(obey)
    with sender() as old, sender("::1") as new, sender() as named:
        peers = place(old), place(new), ("named.invalid", place(named)[1])
        async with running(node_of(core, *peers, host="::")) as node:
            ((_host, port),) = node.addresses
            homes = (old, HOST), (new, "::1"), (named, HOST)
            for number, (peer, home) in enumerate(homes, 1):
                order(node, Send(number, f"to {number}"))
                assert (await heard_by(peer))[0] == f"to {number}"
                peer.sendto(b"it is me", (home, port))
                assert await heard_from(core, number) == ["it is me"]


class NameService:
    """What `socket.getaddrinfo` asks: addresses by name, which may change. It hears numbers too."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, **names: str | None) -> None:
        self.names = {f"{name}.invalid": address for name, address in names.items()}
        self.asked: list[str] = []
        self._resolve = socket.getaddrinfo
        monkeypatch.setattr(socket, "getaddrinfo", self._answer)

    def _answer(self, host: str, *rest: object, **more: object) -> object:
        if host in self.names and not more:
            self.asked.append(host)
            host = self.names[host] or "unknown.invalid"
        return self._resolve(host, *rest, **more)  # type: ignore[arg-type]


@pytest.mark.usefixtures("sharing")
async def test_a_name_that_is_not_known_yet_is_looked_up_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    service = NameService(monkeypatch, late=None)
    core = Scripted(obey)
    with sender() as late, sender() as other:
        peers = ("late.invalid", place(late)[1]), place(other)
        async with running(node_of(core, *peers)) as node:
            order(node, Send(1, "early"), Send(1, "are you there?"), Send(2, "and you?"))
            assert (await heard_by(other))[0] == "and you?", "the others do not wait for the name"
            service.names["late.invalid"] = HOST
            assert (await heard_by(late))[0] == "are you there?", "the last word was kept"
            late.sendto(b"here I am", node.addresses[0])
            assert await heard_from(core, 1) == ["here I am"]


async def test_an_unknown_name_is_reported_once(monkeypatch, caplog):
    monkeypatch.setattr(udp, "UNKNOWN_SECONDS_MAX", 0.001)
    service = NameService(monkeypatch, mistyped=None, known=HOST)
    async with running(node_of(Scripted(obey), ("known.invalid", 1), ("mistyped.invalid", 1))):
        while service.asked.count("mistyped.invalid") < 4:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
    (line,) = caplog.messages
    assert line.startswith("cannot find an address for the peer 'mistyped.invalid': check its name")


async def test_the_names_of_thirty_absent_machines_keep_no_other_name_waiting(monkeypatch):
    """Multicast DNS waits for seconds if no machine answers."""
    answers = asyncio.Event()

    async def look_up(host, port, _family):
        if host != "running.local":
            await answers.wait()
        return [(HOST, port)]

    monkeypatch.setattr(udp, "look_up", look_up)
    absent = [(f"laptop{number}.local", 5000) for number in range(30)]
    with sender() as peer:
        peers = *absent, ("running.local", place(peer)[1])
        async with running(node_of(Scripted(obey), *peers)) as node:
            order(node, Send(31, "hello"))
            assert (await heard_by(peer))[0] == "hello"


@LINUX  # Other systems have one loopback address.
@pytest.mark.usefixtures("sharing")
async def test_a_container_that_comes_back_with_another_address_is_found_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """It says something from there, which is believed only after a look-up of its name."""
    monkeypatch.setattr(udp, "LOOK_UP_SECONDS_MIN", 0.02)
    service = NameService(monkeypatch, moving="127.0.0.2")
    core = Scripted(obey)
    port = free_port()  # Other addresses need it too.
    with sender("127.0.0.2", port) as before:
        async with running(node_of(core, ("moving.invalid", port), host="0.0.0.0")) as node:
            here = HOST, node.addresses[0][1]
            order(node, Send(1, "hello"))
            assert (await heard_by(before))[0] == "hello"
            while len(service.asked) < 8:  # The pauses grow meanwhile.
                before.sendto(b"I am here", here)
                with sender("127.0.0.4", port) as liar:
                    liar.sendto(b"no, I am here", here)
                await asyncio.sleep(0.01)
            order(node, Send(1, "still there?"))
            assert (await heard_by(before))[0] == "still there?"
            service.names["moving.invalid"] = "127.0.0.3"
            with sender("127.0.0.3", port) as after:
                after.sendto(b"I have moved", here)
                assert (await heard_by(after))[0] == "still there?", "the last word is said again"
                after.sendto(b"it is me", here)
                await core.until(lambda: "it is me" in words_of(core, 1))
                before.sendto(b"I was it", here)
                await core.until(lambda: "I was it" in words_of(core, STRANGER))


async def test_a_node_that_stops_while_it_looks_up_a_name_waits_for_no_name_service(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    resolve, answers = socket.getaddrinfo, threading.Event()

    def silent(host: str, *rest: object, **more: object) -> object:
        """A name service that does not answer before the node has stopped."""
        if host == "silent.invalid" and not more:
            answers.wait()
        return resolve(host, *rest, **more)  # type: ignore[arg-type]

    monkeypatch.setattr(socket, "getaddrinfo", silent)
    core = Scripted(obey)
    names = ("silent.invalid", 1), ("a..b", 1), ("nul\0", 1), ("x" * 64 + ".invalid", 1)
    async with running(node_of(core, *names, free_place())) as node:
        order(node, *(Send(number, "hello?") for number in range(1, 6)))
        await asyncio.sleep(0.05)
    assert [type(event) for event in core.events[1:6]] == [Connected] * 5
    node.deliver([Received(LOCAL, (Send(5, "x"),))])
    assert node.addresses == []
    answers.set()
    for each in threading.enumerate():
        if each.name == "nonsuch-call":
            each.join()


# Networks that change.

MOVE = """
import asyncio, subprocess
from nonsuch.live import udp
from nonsuch.node import Send
from tests.live import datagrams as t
from tests.live.nodes import Scripted, running

PEER = "10.9.0.1"

def address(change, own):
    commands = f"ip address {change} {own}/32 dev lo"
    if change == "add":  # Who sends to the peer's network has this address.
        commands += f" && ip route replace local 10.9.0.0/24 dev lo src {own}"
    subprocess.run(commands, shell=True, check=True)

async def story():
    address("add", "10.0.0.1")
    core = Scripted(t.obey)
    with t.sender(PEER) as peer:
        async with running(t.node_of(core, t.place(peer), host="0.0.0.0")) as node:
            port = node.addresses[0][1]
            t.order(node, Send(1, "from home"))
            assert await t.heard_by(peer) == ("from home", ("10.0.0.1", port))
            address("del", "10.0.0.1")
            address("add", "10.0.0.2")
            t.order(node, Send(1, "on the road"))
            assert await t.heard_by(peer) == ("on the road", ("10.0.0.2", port))
            for count in range(1, 3):
                peer.sendto(b"welcome", ("10.0.0.2", port))
                await t.heard_from(core, 1, count)
            own = node._datagrams._peers[0].socket
            print(own and own.getsockname()[0])
    address("del", "10.0.0.2")

udp.REMADE_SECONDS = 0.0
for udp.SHARES_PORT in (True, False):
    asyncio.run(story())
"""


@LINUX
def test_a_machine_whose_address_changes_goes_on_talking() -> None:
    """In a network of its own, which takes the rights to make one."""
    private = ["unshare", "--map-root-user", "--net"]
    up = "ip link set lo up"
    if shutil.which("unshare") is None or subprocess.run([*private, "sh", "-c", up]).returncode:
        lacks("namespaces", "no network of its own can be made here")
    command = [*private, "sh", "-c", f'{up} && exec "$0" -c "$1"', sys.executable, MOVE]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert done.stdout == "10.0.0.2\nNone\n", "the peer has a socket of its own again, if it had"
