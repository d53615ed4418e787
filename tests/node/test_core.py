"""The base of cores: planned times, a server's connections, and the link that a node keeps."""

from __future__ import annotations

import math
import random
from functools import partial
from importlib import import_module
from importlib.util import find_spec

import pytest

from nonsuch.core import REPLACED_MAX, BaseCore, Link, LinkLost, LinkReached, Server, Session
from nonsuch.errors import RemoteError
from nonsuch.node import (
    LOCAL,
    Backoff,
    Clock,
    Close,
    Connected,
    Dial,
    Disconnected,
    Emit,
    Erred,
    Finish,
    Received,
    Send,
    Started,
    Stopping,
    Tick,
)
from nonsuch.sim.world import World
from tests.test_layers import MODULE_NAMES, area_of

ADDRESS = "10.0.0.1:5"


class Desk(Server[Session]):
    """A server that counts what its clients say, and minds a "lie"."""

    def __init__(self, **limits):
        super().__init__(2, 1000, dropped=lambda _address, reason: reason, **limits)
        self.gone = []

    def on_connected(self, event):
        self.admit(Session(event.peer, event.address, self.now))

    def take(self, session, message):
        if message == "lie":
            raise RemoteError("a lie")
        self.greeted(session, "client")

    def left(self, session, why):
        self.gone.append((session.number, why))

    def last_word(self, reason, *, final):
        return "final" if final else "bye"


def due(core, now):
    """Send a `Tick` at each deadline up to this time."""
    effects = []
    while (at := core.deadline()) is not None and at <= now:
        effects += core.handle(Tick(), at)
    return effects


# Times.


def test_plans_run_at_their_time_in_their_order():
    core, done = BaseCore(), []
    core.at(2.0, lambda: done.append("second"))
    core.at(1.0, lambda: done.append("first"))
    core.at(2.0, lambda: done.append("third"))
    assert core.deadline() == 1.0
    core.handle(Tick(), 1.5)
    assert done == ["first"]
    core.handle(Tick(), 2.0)
    assert done == ["first", "second", "third"]
    assert core.deadline() is None


def test_a_plan_replaces_the_one_with_its_key_and_can_be_cancelled():
    core, done = BaseCore(), []
    core.at(1.0, lambda: done.append("early"), key="it")
    core.at(5.0, lambda: done.append("late"), key="it")
    assert (core.deadline(), core.planned_at("it")) == (5.0, 5.0)
    core.cancel("it")
    assert (core.deadline(), core.planned_at("it")) == (None, math.inf)
    core.at(math.inf, core.finish)
    assert core.deadline() is None
    core.handle(Tick(), 9.0)
    assert done == []


def test_plans_that_are_replaced_for_ever_need_no_more_memory():
    core = BaseCore()
    for second in range(10_000):
        core.at(float(second), core.finish)
    assert len(core._heap) <= REPLACED_MAX + 2
    assert core.deadline() == 9999.0


@pytest.mark.parametrize(
    ("tick_at", "judged_at"),
    [(1.0, 1.0), (1.0009, 1.0009), (1.05, 1.1), (1.5, 2.0), (3600.0, 3601.0)],
)
def test_a_core_that_stood_still_first_reads_what_came_meanwhile(tick_at, judged_at):
    core, judged = BaseCore(), []
    core.at_silence(1.0, lambda: judged.append(core.now))
    core.handle(Tick(), tick_at)
    due(core, 9999.0)
    assert judged == [pytest.approx(judged_at)]


def test_a_node_that_is_heard_after_a_pause_of_this_process_is_not_silent():
    core, judged = BaseCore(), []
    core.at_silence(1.0, lambda: judged.append("early"), key="it")
    core.handle(Tick(), 30.0)
    core.at_silence(40.0, lambda: judged.append("late"), key="it")
    core.handle(Tick(), 35.0)
    assert judged == []
    core.handle(Tick(), 40.0)
    assert judged == ["late"]


def test_the_driver_s_clock_gives_the_unix_time():
    core = BaseCore(1000.0)
    core.handle(Tick(), 5.0)
    assert core.unix == 1005.0
    core.handle(Received(LOCAL, Clock(70_000.0)), 10.0)
    assert core.unix == 70_000.0


def test_a_core_that_has_finished_ignores_all_events():
    class Short(BaseCore):
        def on_started(self, event):
            self.at(3.0, self.finish)
            self.finish()

    core = Short()
    assert core.handle(Started(), 0.0) == [Finish()]
    assert core.deadline() is None
    assert core.handle(Started(), 1.0) == []


# Connections of others.


def test_a_connection_has_some_seconds_to_say_what_it_is():
    desk = Desk(hello_seconds=5.0)
    desk.handle(Connected(1, ADDRESS), 0.0)
    desk.handle(Connected(2, ADDRESS), 0.0)
    desk.handle(Received(1, "hello"), 1.0)
    reason = "no hello within 5 s"
    assert due(desk, 100.0) == [Send(2, "bye"), Close(2, reason), Emit(reason)]
    assert list(desk.sessions) == [1]


def test_a_silent_connection_ends_and_one_that_is_heard_stays():
    desk = Desk(silent_seconds=10.0)
    for peer in (1, 2):
        desk.handle(Connected(peer, ADDRESS), 0.0)
        desk.handle(Received(peer, "hello"), 0.0)
    for second in range(0, 60, 9):
        desk.handle(Received(1, "again"), float(second))
        due(desk, second + 9.0)
    assert desk.gone == [(2, "silent for 10 s")]


def test_a_server_that_stood_still_reads_first_and_then_looks_for_silence():
    desk = Desk(silent_seconds=10.0)
    for peer in (1, 2):
        desk.handle(Connected(peer, ADDRESS), 0.0)
        desk.handle(Received(peer, "hello"), 0.0)
    assert desk.handle(Tick(), 500.0) == [], "its machine slept"
    desk.handle(Received(1, "again"), 500.1)
    due(desk, 505.0)
    assert desk.gone == [(2, "silent for 10 s")]


def test_errors_are_forgiven_in_time_and_too_many_at_once_are_not():
    desk = Desk()
    desk.handle(Connected(1, ADDRESS), 0.0)
    for hour in range(20):
        desk.handle(Erred(1, 900, "noise"), hour * 3600.0)
    assert desk.gone == []
    desk.handle(Erred(1, 900, "noise"), 19 * 3600.0 + 1)
    assert desk.gone == [(1, "noise")]
    assert desk.counts["errors"] == 21
    assert desk.handle(Received(1, "lie"), 80_000.0) == [], "it was ended before"
    assert desk.handle(Disconnected(1, "closed"), 80_001.0) == []
    assert len(desk.gone) == 1


def test_above_the_limit_connections_are_refused_and_reported_once():
    desk = Desk()
    for peer in (1, 2):
        assert desk.handle(Connected(peer, ADDRESS), 0.0) == []
    reason = "connection limit reached (2)"
    refused = [Send(3, "bye"), Close(3, reason), Emit(reason)]
    assert desk.handle(Connected(3, ADDRESS), 1.0) == refused
    assert desk.handle(Connected(4, ADDRESS), 2.0) == [Send(4, "bye"), Close(4, reason)]
    desk.handle(Disconnected(1, "closed"), 3.0)
    assert desk.handle(Connected(5, ADDRESS), 4.0) == []
    assert desk.counts["dropped"] == 2


# The connection to a server.


class Guest(BaseCore):
    """A node that keeps a connection, and expects an answer within a second."""

    def __init__(self):
        super().__init__()
        self.link = Link(
            self,
            random.Random(1),
            reached="reached {} at attempt {}".format,
            lost=str,
            backoff=Backoff(1.0, 4.0, 0.0),
        )

    def on_started(self, event):
        self.link.dial()

    def on_connected(self, event):
        self.link.connected(event)
        self.link.expect(1.0, "no answer")

    def on_received(self, event):
        if event.peer == self.link.peer:
            self.link.welcomed()
            self.link.expect(math.inf, "")

    def on_disconnected(self, event):
        if self.link.is_of(event):
            self.link.disconnected(event)


def test_a_lost_server_is_called_less_and_less_often_and_reported_once():
    guest, attempts = Guest(), []
    assert guest.handle(Started(), 0.0) == [Dial()]
    assert guest.handle(Disconnected(0, "refused"), 0.0) == [Emit("refused")]
    now = 0.0
    for _ in range(4):
        attempts.append(guest.deadline() - now)
        now = guest.deadline()
        assert guest.handle(Tick(), now) == [Dial()]
        assert guest.handle(Disconnected(0, "refused"), now) == []
    assert attempts == [1.0, 2.0, 4.0, 4.0]
    guest.handle(Connected(1, ADDRESS), now)
    assert guest.handle(Received(1, "welcome"), now) == [Emit(f"reached {ADDRESS} at attempt 5")]
    assert guest.deadline() is None


def test_a_server_that_does_not_answer_is_left_and_no_longer_heard():
    guest = Guest()
    guest.handle(Started(), 0.0)
    guest.handle(Connected(1, ADDRESS), 0.0)
    assert due(guest, 5.0) == [Close(1, "no answer")]
    assert guest.handle(Received(1, "welcome"), 5.0) == []
    assert guest.handle(Disconnected(7, "another one"), 6.0) == []
    assert guest.handle(Disconnected(1, "closed"), 6.0) == [Emit("closed")]
    assert guest.deadline() == 7.0


def test_an_answer_that_came_while_this_process_stood_still_is_read():
    guest = Guest()
    guest.handle(Started(), 0.0)
    guest.handle(Connected(1, ADDRESS), 0.0)
    assert guest.handle(Tick(), 60.0) == [], "its machine slept"
    assert guest.handle(Received(1, "welcome"), 60.0) != []
    assert due(guest, 100.0) == []


# A server that calls other servers.


class Greeting(Link):
    def connected(self, event):
        super().connected(event)
        self.send("hello")


class Neighbour(Server[Session]):
    """Makes a link, and does nothing for it."""

    def __init__(self, **facts):
        self.link = Greeting(self, random.Random(1), name="b", backoff=Backoff(1, 1, 0), **facts)
        super().__init__(0, 1000)

    def on_connected(self, event):
        self.admit(Session(event.peer, event.address, self.now, role="peer"))


class Diligent(Neighbour):
    """Takes every step of its link itself."""

    def on_started(self, event):
        self.link.dial()

    def on_connected(self, event):
        self.admit(Session(event.peer, event.address, self.now, role="peer", link=self.link))
        self.link.connected(event)
        self.link.welcomed()

    def on_disconnected(self, event):
        super().on_disconnected(event)
        if self.link.is_of(event):
            self.link.disconnected(event)
            self.counts["losses"] += 1


@pytest.mark.parametrize(
    "make",
    [Neighbour, Diligent, lambda: Diligent(reached=LinkReached, lost=partial(LinkLost, "b"))],
)
def test_a_server_takes_each_step_of_its_link_once(make):
    server = make()
    assert server.handle(Started(), 0.0) == [Dial("b")]
    assert server.handle(Disconnected(0, "refused", "b"), 0.0) == [Emit(LinkLost("b", "refused"))]
    assert server.link.backoff.failures == 1
    assert due(server, 1.0) == [Dial("b")]
    opened = server.handle(Connected(1, ADDRESS, dialled="b"), 1.0)
    assert sorted(opened, key=repr) == [Emit(LinkReached(ADDRESS, 2)), Send(1, "hello")]
    assert server.sessions[1].link is server.link
    assert server.handle(Disconnected(1, "closed"), 1.5) == [Emit(LinkLost("b", "closed"))]
    assert due(server, 2.5) == [Dial("b")]
    assert server.counts["losses"] == 2 * isinstance(server, Diligent)


def test_a_server_reaches_another_one_again_after_its_crash():
    world = World(seed=1)
    world.add("a", Neighbour, dials={"b": "b"})
    world.add("b", Desk, listens=True)
    world.at(5, lambda: world.restart("b"))
    world.run(20)
    assert [type(told.fact) for told in world.facts] == [LinkReached, LinkLost, LinkReached]
    assert [session.role for session in world.core("b").sessions.values()] == ["client"]


def test_a_server_dials_a_later_link_until_it_is_unlinked():
    desk = Desk()
    desk.handle(Started(), 0.0)
    link = Link(desk, random.Random(1), name="b")
    assert due(desk, 0.0) == [Dial("b")]
    desk.handle(Connected(1, ADDRESS, dialled="b"), 1.0)
    desk.unlink(link, "enough")
    assert desk.handle(Disconnected(1, "enough"), 2.0) == [Close(1, "enough")]
    assert desk.deadline() is None


def test_a_server_that_stops_reports_no_loss():
    server = Neighbour()
    for event in (Started(), Connected(1, ADDRESS, dialled="b"), Stopping()):
        server.handle(event, 0.0)
    assert server.handle(Disconnected(1, "stopped"), 0.0) == []


# The shipped cores.

IGNORED = {
    "bitcoin.miner.miner.StratumMiner": set(),
    "bitcoin.pool.pool.StratumPool": {"on_searched", "on_advanced", "on_stopping"},
    "contest.contest.Contest": {"on_searched", "on_advanced", "on_stopping"},
    "contest.player.ContestPlayer": {"on_local", "on_advanced"},
    "coordinator.agent.Agent": {"on_local"},
    "coordinator.coordinator.Coordinator": {
        "on_local",
        "on_searched",
        "on_advanced",
        "on_stopping",
    },
    "gossip.miner.Miner": {"on_advanced"},
    "gossip.verification._VerifyingMiner": {"on_advanced"},
    "peer.clients.client.PeerClient": {"on_searched", "on_advanced"},
    "peer.dialects.peer.DialectPeer": {"on_advanced"},
    "peer.peer.Peer": {"on_advanced"},
    "pool.client.Client": {"on_advanced"},
    "pool.miner.Miner": set(),
    "pool.relay.Relay": {"on_local"},
    "pool.relay.RelayPool": {"on_advanced", "on_stopping"},
    "pool.job_tracker.JobTracker": {"on_searched", "on_advanced"},
    "pool.search_client.SearchClient": {"on_searched", "on_advanced"},
    "race.ledger_server.Keeper": {"on_started", "on_searched", "on_advanced", "on_stopping"},
    "race.node.RaceNode": {"on_advanced"},
}
"""The events that do not concern a core. An event that is in no line here was forgotten."""


def name_of(core):
    return f"{core.__module__}.{core.__name__}".split(".", 2)[2]


def shipped_cores():
    names = sorted(MODULE_NAMES)
    if not find_spec("coincurve"):  # An extra, which has no wheel for Python 3.14.
        names = (name for name in names if not name.endswith(("stratum2.noise", "stratum2.wires")))
    modules = [import_module(name) for name in names if area_of(name) == "networks"]
    kinds = [kind for module in modules for kind in vars(module).values()]
    cores = {kind for kind in kinds if isinstance(kind, type) and issubclass(kind, BaseCore)}
    cores -= {BaseCore, Server}
    return sorted(cores - {base for core in cores for base in core.__mro__[1:]}, key=repr)


@pytest.mark.parametrize("core", shipped_cores(), ids=name_of)
def test_a_core_has_a_method_for_each_event_that_concerns_it(core):
    events = {name for name in vars(BaseCore) if name.startswith("on_")}
    missing = {name for name in events if getattr(core, name) is getattr(BaseCore, name)}
    assert missing == IGNORED[name_of(core)]


def checked_in_a_world(core):
    world = World(seed=1)
    world.add("node", lambda: core)
    world.run(1.0)


class Bare:
    """A core with no more than it needs."""

    def handle(self, _event, _now):
        return []

    def deadline(self):
        return None


def test_a_core_needs_no_invariants():
    checked_in_a_world(Bare())


def test_a_core_without_a_base_is_checked():
    class Broken(Bare):
        def check_invariants(self):
            raise AssertionError

    with pytest.raises(AssertionError):
        checked_in_a_world(Broken())


@pytest.mark.parametrize("key_of", [lambda session: session.number, lambda session: session])
def test_a_servers_own_plans_and_those_of_its_subclass_do_not_meet(key_of):
    desk = Desk(hello_seconds=5.0)
    for peer in (1, 2):
        desk.handle(Connected(peer, ADDRESS), 0.0)
        desk.at(10.0, partial(desk.emit, f"plan {peer}"), key=key_of(desk.sessions[peer]))
    desk.handle(Received(2, "hello"), 1.0)
    desk.handle(Disconnected(2, "it hung up"), 2.0)
    assert Close(1, "no hello within 5 s") in desk.handle(Tick(), 5.0)
    assert desk.handle(Tick(), 10.0) == [Emit("plan 1"), Emit("plan 2")]
