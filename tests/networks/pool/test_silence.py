"""Pulled cables: when each side notices them, and how fast the work goes on afterwards."""

from __future__ import annotations

import math
import random
from functools import partial

import msgspec
import pytest

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.liteminer import LITEMINER
from nonsuch.networks.pool.messages import Beat, Hello, PuzzleForm, Status, Submit, Welcome
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.relay import Relay
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import (
    Close,
    Connected,
    Core,
    Dial,
    Disconnected,
    Effect,
    Emit,
    Event,
    Received,
    Send,
    Started,
    Tick,
)
from nonsuch.sim.network import LAN
from nonsuch.sim.world import World
from nonsuch.work.presets import liteminer, plain
from tests.networks.pool.table import TRUSTING, Seat, Table, sends, submit


def newcomer(table: Table, name: str = "m", *, life: int = 0) -> Seat:
    """A miner that wants answers."""
    seat = table.connects()
    seat.says(Hello("miner", name=name, wants_answers=True, life=life))
    return seat


# The pool does not hear a miner.


def test_a_miner_that_is_silent_at_work_is_shown_and_its_rate_does_not_count() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=1000))
    client, one, other = table.client(), newcomer(table, "one"), newcomer(table, "other")
    client.says(submit(10**6))
    for _ in range(2):
        table.now += 1.0
        one.works()
        other.works()
    both = table.statistics.rate
    for _ in range(4):
        table.passes(table.now + 1.0)
        other.beats()
    assert table.told(facts.MinerSilent) == [facts.MinerSilent("one", 3.0, 1, 2)]
    now = table.statistics
    assert (now.miners, now.miners_silent, now.miners_idle) == (2, 1, 0)
    assert now.rate == pytest.approx(both / 2)
    described = {each.name: each for each in now.miners_described}
    assert (described["one"].silent, described["one"].rate) == (True, 0.0)
    assert described["one"].heard_seconds == 4.0
    assert not described["other"].silent
    one.beats()
    assert table.told(facts.MinerBack) == [facts.MinerBack("one", 4.0, 0, 2)]
    assert one.leases
    assert table.statistics.rate == pytest.approx(both)


@pytest.mark.parametrize(
    ("wants_answers", "wire", "seconds"),
    [(True, "nonsuch", 7.0), (False, "nonsuch", 18.0), (False, LITEMINER, math.inf)],
    ids=["wants answers", "wants none", "LiteMiner"],
)
def test_an_idle_miner_is_silent_when_its_own_beat_is_late(
    wants_answers: bool, wire: str, seconds: float
) -> None:
    table = Table()
    seat = table.connects(wire)
    seat.says(Hello("miner", wants_answers=wants_answers))
    table.passes(min(seconds, 50.0) - 0.01)
    assert table.statistics.miners_silent == 0
    table.passes(min(seconds, 50.0) + 0.01)
    assert table.statistics.miners_silent == (seconds < 50)


def test_a_silent_miner_gets_no_new_job_until_it_is_heard() -> None:
    table = Table()
    client, silent = table.client(), newcomer(table)
    table.passes(10.0)
    client.says(submit(1000))
    assert not silent.leases
    assert client.of(Status)[-1] == Status("job", 1, 1001, 0.0, 1, 0.0, silent=1)
    silent.beats()
    assert silent.ranges == [(0, 1000)]


def test_a_client_learns_that_the_miners_cannot_do_its_job() -> None:
    table = Table()
    client = table.client()
    table.miner("blind", wire=LITEMINER)
    client.says(submit(1000))
    client.says(submit(1000, job="other", puzzle=liteminer(b"x")))
    unable = {each.job: each.unable for each in client.of(Status) if isinstance(each, Status)}
    assert unable == {"job": 1, "other": 0}


def test_a_miner_that_connects_again_takes_the_place_of_its_dead_connection() -> None:
    table = Table()
    client, dead, other = table.client(), newcomer(table, life=7), newcomer(table, life=8)
    client.says(submit(1000))
    assert dead.leases
    back = newcomer(table, life=7)
    assert dead.closed == "it has connected again"
    assert table.told(facts.MinerLeft) == [
        facts.MinerLeft("m", "it has connected again", 1, 1),
    ]
    assert [each.name for each in table.statistics.miners_described] == ["m (2)", "m"]
    dead.leaves()
    assert table.statistics.miners == 2
    table.finish(back, other)
    assert client.answers


def test_a_pool_that_stood_still_itself_first_hears_its_miners() -> None:
    table = Table()
    client, miner = table.client(), newcomer(table)
    client.says(submit(1000))
    table.now = 10.0  # The lid of a laptop was closed. The timer comes first, then the messages.
    table.happens(Tick())
    assert miner.leases
    miner.beats()
    table.passes(12.9)
    assert miner.leases
    table.passes(13.1)
    assert table.statistics.miners_silent == 1


def test_a_pool_that_is_always_late_finds_silent_miners_too() -> None:
    table = Table()
    client, miner = table.client(), newcomer(table)
    client.says(submit(1000))
    for seconds in (5.0, 10.0):
        assert miner.leases
        table.now = seconds
        table.happens(Tick())
    assert not miner.leases


# The pool answers beats.


def test_an_idle_miner_hears_an_answer_to_each_beat_only_if_it_wants_answers() -> None:
    table = Table()
    new, earlier = newcomer(table), table.miner()
    assert new.heard == [Welcome(1.0, "pool", 5.0)]
    assert earlier.heard == [Welcome(1.0, "pool")]
    for seconds in (4.0, 8.0):
        table.passes(seconds)
        assert new.beats() == [Send(new.number, Beat(), at_once=True)]
        assert earlier.beats() == []


def test_a_lease_is_an_answer_too() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100))
    client, miner = table.client(), newcomer(table)
    client.says(submit(10**6))
    heard: list[int] = []
    for tenth in range(1, 100):
        table.passes(tenth / 10)
        if tenth % 20 == 0 and tenth < 60:
            miner.works()
        if tenth % 10 == 5:
            heard += [tenth] if sends(miner.beats(), Beat) else []
    # While leases come every two seconds, no beat needs an answer.
    assert heard == [75]


# A miner, or a client, does not hear the pool.


class Node:
    """A core, its clock and its last connection to a pool."""

    def __init__(self, core: Miner | Client) -> None:
        self.core = core
        self.now = 0.0
        self.peer = 0
        self.happens(Started())

    def happens(self, event: Event) -> list[Effect]:
        effects = self.core.handle(event, self.now)
        self.core.check_invariants()
        return effects

    def connects(self, *heard: object, wire: str = "nonsuch") -> None:
        self.peer += 1
        self.happens(Connected(self.peer, "pool:1", wire))
        for message in heard:
            self.happens(Received(self.peer, message))

    def until(self, kind: type[Effect], limit: float = 1000.0) -> list[Effect]:
        """Time goes by until it wants this."""
        while (deadline := self.core.deadline()) is not None and deadline < limit:
            self.now = max(self.now, deadline)
            effects = [each for each in self.happens(Tick()) if isinstance(each, kind)]
            if effects:
                return effects
        return []


def miner() -> Node:
    return Node(Miner(Hello("miner"), random.Random(0)))


def client() -> Node:
    wish = Submit("job", PuzzleForm.of(plain(b"x")), 0, 1000)
    return Node(Client(Hello("client"), wish, random.Random(0), patient=True))


WELCOME = Welcome(1.0, "pool", 5.0)


@pytest.mark.parametrize("make", [miner, client])
def test_a_connection_on_which_nothing_comes_is_ended_and_made_again(make: object) -> None:
    assert callable(make)
    node = make()
    node.connects(WELCOME)
    node.now = 4.9
    assert node.core.silent_seconds(4.9) == 0.0
    assert node.core.silent_seconds(5.5) == 5.5
    assert node.until(Close) == [Close(1, "no answer for 8 s")]
    assert node.now == 8.0
    lost = node.happens(Disconnected(1, "no answer for 8 s"))
    assert lost == [Emit(facts.ConnectionLost("no answer for 8 s"))]
    assert node.until(Dial) == [Dial()]
    assert node.now <= 8.1
    node.now = 20.0
    assert node.core.silent_seconds(20.0) == 20.0
    node.connects(WELCOME)
    assert node.core.silent_seconds(20.0) == 0.0


def test_an_idle_miner_beats_often_enough_for_the_answers_that_it_was_promised() -> None:
    node = miner()
    node.connects(WELCOME)
    for number in range(1, 10):
        assert node.until(Send) == [Send(1, Beat())]
        assert node.now == 4.0 * number
        node.happens(Received(1, Beat()))


@pytest.mark.parametrize(
    ("wire", "heard"),
    [("nonsuch", (Welcome(1.0, "pool"),)), (LITEMINER, ())],
    ids=["ours", "LiteMiner"],
)
def test_a_pool_that_promises_no_answers_may_be_silent(
    wire: str, heard: tuple[object, ...]
) -> None:
    node = miner()
    node.connects(*heard, wire=wire)
    assert node.until(Close) == []
    assert node.core.silent_seconds(999.0) == 0.0


def test_a_pool_that_lets_a_miner_in_and_never_answers_is_given_more_time_each_time() -> None:
    node, waits = miner(), []
    for _ in range(6):
        node.connects()
        began = node.now
        assert node.until(Close)
        waits.append(node.now - began)
        node.happens(Disconnected(node.peer, "no answer"))
        assert node.until(Dial)
    assert waits == pytest.approx([8.0, 16.0, 32.0, 64.0, 64.0, 64.0])


def test_a_miner_that_stood_still_itself_first_hears_what_the_pool_has_said() -> None:
    node = miner()
    node.connects(WELCOME)
    node.now = 30.0
    assert not any(isinstance(effect, Close) for effect in node.happens(Tick()))
    node.happens(Received(1, Beat()))
    assert node.core.silent_seconds(30.0) == 0.0
    node.now = 60.0
    node.happens(Tick())
    assert node.until(Close)  # This time, the pool has said nothing.
    assert node.now == 61.0


# A class in a simulated network.


class SimpleMiner:
    """A simple miner: it says nothing of answers, and does not know them."""

    def __init__(self, core: Core) -> None:
        self._core = core

    def handle(self, event: Event, now: float) -> list[Effect]:
        assert not (isinstance(event, Received) and isinstance(event.message, Beat))
        return [self._said(effect) for effect in self._core.handle(event, now)]

    @staticmethod
    def _said(effect: Effect) -> Effect:
        if isinstance(effect, Send) and isinstance(effect.message, Hello):
            hello = msgspec.structs.replace(effect.message, wants_answers=False, life=0)
            return Send(effect.peer, hello)
        return effect

    def deadline(self) -> float | None:
        return self._core.deadline()

    def check_invariants(self) -> None:
        self._core.check_invariants()


def pool_of(world: World) -> Pool:
    core = world.core("pool")
    assert isinstance(core, Pool)
    return core


def lesson(miners: int, *, earlier: bool = False) -> World:
    """A pool, miners of equal names, and a long job."""
    world = World(miners, LAN)
    world.add("pool", lambda: Pool(TRUSTING, world.new_rng()), listens=True)

    def core() -> Core:
        made = Miner(Hello("miner", name="lab-pc", rate=100.0), world.new_rng())
        return SimpleMiner(made) if earlier else made

    for number in range(miners):
        world.add(f"m{number}", core, hash_rate=100, dials="pool")
    wish = Submit("job", PuzzleForm.of(plain(b"a lesson ")), 0, 10**9)
    world.add(
        "client", lambda: Client(Hello("client"), wish, world.new_rng(), patient=True), dials="pool"
    )
    world.run(until=20.0)
    return world


def test_seven_of_twelve_cables_are_pulled_for_a_while() -> None:
    world = lesson(12)
    before = pool_of(world).statistics(world.seconds)
    assert len({each.name for each in before.miners_described}) == 12
    away = {f"m{number}" for number in range(7)}
    here = {"pool", "client", *(f"m{number}" for number in range(7, 12))}
    world.partition(away, here, seconds=16.0)
    world.run(until=24.0)
    now = pool_of(world).statistics(24.0)
    assert (now.miners, now.miners_silent) == (12, 7)
    assert now.rate == pytest.approx(before.rate * 5 / 12, rel=0.2)
    world.run(until=29.0)
    for name in away:  # Each student sees it on his own screen.
        core = world.core(name)
        assert isinstance(core, Miner)
        assert core.silent_seconds(29.0) > 8
    world.run(until=38.0)
    after = pool_of(world).statistics(38.0)
    assert (after.miners, after.miners_silent, after.miners_idle) == (12, 0, 0)
    assert {each.name for each in after.miners_described} == {
        each.name for each in before.miners_described
    }


def test_miners_that_want_no_answers_work_for_this_pool() -> None:
    world = lesson(3, earlier=True)
    now = pool_of(world).statistics(20.0)
    assert (now.miners, now.miners_silent, now.miners_idle) == (3, 0, 0)
    assert now.results > 10


def test_a_relay_whose_cable_was_out_has_work_again_within_two_seconds() -> None:
    world = World(1, LAN)
    world.add("pool", lambda: Pool(TRUSTING, world.new_rng()), listens=True)
    hello = Hello("miner", name="relay")
    relay = partial(Relay, TRUSTING, hello)
    world.add("relay", lambda: relay(world.new_rng()), dials="pool", listens=True)
    for number in range(3):
        world.add(
            f"m{number}",
            lambda: Miner(Hello("miner", name="m", rate=100.0), world.new_rng()),
            hash_rate=100,
            dials="relay",
        )
    wish = Submit("job", PuzzleForm.of(plain(b"a relay ")), 0, 10**9)
    world.add(
        "client", lambda: Client(Hello("client"), wish, world.new_rng(), patient=True), dials="pool"
    )
    world.run(until=60.0)
    core = world.core("relay")
    assert isinstance(core, Relay)
    assert core.statistics(60.0).upstream_reached
    world.partition({"relay"}, {"pool"}, seconds=16.0)
    world.run(until=66.0)
    now = core.statistics(66.0)
    assert (now.upstream_reached, now.upstream_silent_seconds > 5) == (False, True)
    world.run(until=78.0)
    now = core.statistics(78.0)
    assert now.upstream_reached
    assert now.leases >= 3
