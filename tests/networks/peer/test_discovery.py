"""Peers with `--discover`, in virtual time: each machine has its address as its name."""

from __future__ import annotations

import random
from collections import Counter
from functools import partial

import msgspec
import pytest

from nonsuch.networks.peer import facts, messages, records
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.server import discovery
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.node import Connected, Dial, Disconnected, Persist, Received, Send, Started, Tick
from nonsuch.sim.network import Partition
from nonsuch.sim.world import World

UNIX = 1_700_000_000.0
WIRES = partial(PeerWire, dialled=True), partial(PeerWire, dialled=False)


class Star:
    """Peers that all have the first one as their only neighbour."""

    def __init__(self, count, seed=0, without=(), host="10.0.0.{}:6000", pause=0.0):
        self.world = World(seed)
        self.names = [host.format(number + 1) for number in range(count)]
        self.centre, *self.others = self.names
        dials = {name: name for name in self.names}
        for number, name in enumerate(self.names):
            settings = PeerSettings(
                name=f"peer-{number}",
                neighbours=(self.centre,) if number else (),
                discover=number not in without,
                address=f"0.0.0.0:{name.rpartition(':')[2]}",
            )
            make = partial(self.make, settings)
            clock = {"clock_offset_seconds": -1000.0 if number % 2 else 1000.0}
            self.world.add(name, make, listens=True, dials=dials, wires=WIRES, **clock)
        for name in self.others if pause else ():
            self.world.crash(name)
        for name in self.others if pause else ():
            self.wait(pause)
            self.world.restart(name)

    def make(self, settings):
        return Peer(settings, self.world.new_rng(), UNIX)

    def wait(self, seconds):
        self.world.run(self.world.seconds + seconds)

    def peer(self, name):
        return self.world.core_of(name, Peer)

    def connected(self, name):
        return [self.names[int(one.name.split("-")[1])] for one in self.peer(name).peers()]

    def is_whole(self, names):
        found, edge = set(), {names[0]}
        while edge:
            found |= edge
            edge = {other for name in edge for other in self.connected(name)} - found
        return found == set(names)


@pytest.mark.parametrize("without", [(), (0,), (2,), (0, 3, 4)])
@pytest.mark.parametrize("host", ["10.0.0.{}:6000", "127.0.0.1:600{}"])
def test_a_star_survives_its_centre(host: str, without: tuple[int, ...]) -> None:
    star = Star(6, without=without, host=host)
    star.wait(5)
    star.world.crash(star.centre)
    star.wait(5)
    assert star.is_whole(star.others)
    for number in set(without) - {0}:
        assert not any(session.link for session in star.peer(star.names[number]).peers())
        assert not star.world.records(star.names[number])


def test_without_the_option_a_star_stays_a_star() -> None:
    star = Star(5, without=range(5))
    star.wait(100)
    assert all(star.connected(name) == [star.centre] for name in star.others)


def test_peers_find_each_other_after_a_restart_without_the_centre() -> None:
    star = Star(6)
    star.wait(10)
    for name in star.names:
        star.world.crash(name)
    for name in star.others:
        star.world.restart(name)
    star.wait(10)
    for name in star.others:
        assert set(star.connected(name)) == set(star.others) - {name}


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "pause"), [(0, 0.0), (1, 0.0), (2, 0.3), (3, 4.0)])
def test_thirty_peers_keep_about_eight_connections_and_form_no_islands(
    seed: int, pause: float
) -> None:
    star = Star(30, seed, pause=pause)
    star.wait(10)
    star.world.crash(star.centre)
    star.wait(20)
    seconds_twice = Counter()
    for _ in range(120):
        star.wait(1)
        assert star.is_whole(star.others)
        lists = {name: star.connected(name) for name in star.others}
        assert 7.5 <= sum(map(len, lists.values())) / len(lists) <= 10.5
        for name, connected in lists.items():
            assert name not in connected
            assert len(connected) >= 5
            seconds_twice[name] += len(set(connected)) < len(connected)
    assert max(seconds_twice.values()) <= 2  # The moment of a call back.
    assert not any(star.peer(name).counts["errors"] for name in star.others)


@pytest.mark.slow
@pytest.mark.parametrize(("size", "is_silent"), [(14, True), (14, False), (1, True)])
def test_the_sides_of_a_long_partition_meet_again(size: int, is_silent: bool) -> None:
    star = Star(30)
    star.wait(60)
    star.world.crash(star.centre)
    sides = frozenset(star.others[:size]), frozenset(star.others[size:])
    star.world.network.partition(Partition(sides, silent=is_silent))
    star.wait(400)
    assert all(star.is_whole(sorted(side)) for side in sides)
    star.world.network.heal()
    star.wait(discovery.RENEW_SECONDS + 10)
    assert star.is_whole(star.others)


def test_a_neighbour_that_comes_back_replaces_the_discovered_connection() -> None:
    star = Star(3)
    star.wait(10)
    star.world.crash(star.centre)
    star.wait(60)
    star.world.restart(star.centre)  # It calls the others before they call it.
    star.wait(20)
    assert sorted(star.connected(star.centre)) == star.others
    statistics = [star.peer(name).statistics(0) for name in star.others]
    assert sum(one.discovered for one in statistics) == 1
    for one in statistics:
        assert (one.neighbours_reached + one.callers, one.neighbours + one.callers) == (2, 2)
        assert [other.reached for other in one.neighbours_described] == [True, True]


class Desk:
    """One peer. The test plays all others; `answers` maps an address to the node there."""

    def __init__(self, *stored, discover=True, **settings):
        self.peer = Peer(PeerSettings(discover=discover, **settings), random.Random(0), UNIX)
        self.now, self.number = 0.0, 0
        self.answers = {}
        self.effects = []
        self.happens(Started(stored))

    def happens(self, event):
        effects = self.peer.handle(event, self.now)
        self.effects += effects
        for address in (effect.address for effect in effects if isinstance(effect, Dial)):
            if address in self.answers:
                self.number += 1
                self.happens(Connected(self.number, address, dialled=address))
                self.happens(Received(self.number, messages.Welcome(self.answers[address])))
            else:
                self.happens(Disconnected(0, "refused", address))
        for effect in effects:
            if type(effect).__name__ == "Close":
                self.happens(Disconnected(effect.peer, effect.why))

    def caller(self, host, address="", node=None, discovers=True):
        self.number += 1
        number, genesis = self.number, self.peer.ledger.genesis.id
        self.happens(Connected(number, f"{host}:{40000 + number}"))
        self.happens(Received(number, messages.Hello("peer", genesis, node or b"%d" % number)))
        beat = messages.Heartbeat(
            0, b"", genesis, 0, self.peer.ledger.digest, 0, address, discovers
        )
        self.happens(Received(number, beat))
        return number

    def names(self, number, addresses):
        for start in range(0, len(addresses), messages.ADDRESSES_MAX):
            some = tuple(addresses[start : start + messages.ADDRESSES_MAX])
            self.happens(Received(number, messages.Addresses(some)))

    def wait(self, seconds):
        until = self.now + seconds
        while self.peer.deadline() <= until:
            self.now = self.peer.deadline()
            for session in self.peer.peers():
                session.heard_at = self.now
            self.happens(Tick())
            self.peer.check_invariants()

    def dialled(self):
        return [effect.address for effect in self.effects if isinstance(effect, Dial)]

    def named_to(self, number):
        sent = (one.message for one in self.effects if isinstance(one, Send) and one.peer == number)
        return {a for one in sent if isinstance(one, messages.Addresses) for a in one.addresses}

    def stored(self):
        latest = {one.subject: one.record for one in self.effects if isinstance(one, Persist)}
        encoded = map(records.encode_record, filter(None, latest.values()))
        return [one for one in map(records.decode_record, encoded) if one != records.PeerMet()]


LOOPBACK = ["127.0.0.1:7", "127.9.9.9:7", "[::1]:7", "[::ffff:127.0.0.1]:7", "[::ffff:7f00:1]:7"]
NEVER = [
    *("0.0.0.0:7", "[::]:7", "[::ffff:0.0.0.0]:7", "[::127.0.0.1]:7", "[64:ff9b::7f00:1]:7"),
    *("127.1:7", "2130706433:7", "0x7f.0.0.1:7", "0177.0.0.1:7", "１２７.0.0.1:7"),
    *("localhost:7", "localhost.:7", "a.localhost:7", "example.org:7"),
    *("169.254.1.1:7", "[fe80::1]:7", "[2001:db8::1%lo]:7", "[::ffff:169.254.1.1]:7"),
    *("224.0.0.1:7", "[ff02::1]:7", "255.255.255.255:7"),
    *("10.0.0.1:0", "10.0.0.1:65536", "10.0.0.1:-1", "10.0.0.1:x", "10.0.0.1", ":7", "7", ""),
]


def test_a_remote_peer_cannot_name_loopback_or_other_special_addresses() -> None:
    desk = Desk()
    desk.names(desk.caller("10.0.0.9"), [*LOOPBACK, *NEVER, "10.0.0.1:7", "[2001:DB8:0::1]:7"])
    for address in (*LOOPBACK, *NEVER):
        desk.caller("10.0.0.9", address)  # 0.0.0.0 is its own host here.
    desk.wait(20)
    assert set(desk.dialled()) == {"10.0.0.1:7", "[2001:db8::1]:7", "10.0.0.9:7"}


@pytest.mark.parametrize("host", ["127.0.0.1", "::1", "10.0.0.2"])
def test_a_peer_on_this_machine_may_name_loopback_addresses(host: str) -> None:
    desk = Desk(own_hosts=("10.0.0.2",))
    desk.names(desk.caller(host), [*LOOPBACK, *NEVER])
    desk.wait(20)
    assert set(desk.dialled()) == set(LOOPBACK[:3])


@pytest.mark.parametrize("discover", [True, False])
def test_loopback_addresses_stay_on_their_machine(discover: bool) -> None:
    desk = Desk(discover=discover)
    desk.answers = {"127.0.0.1:6001": b"1", "10.0.0.5:6000": b"2"}
    desk.caller("127.0.0.1", "0.0.0.0:6001")
    desk.caller("10.0.0.5", "[::]:6000")
    here, there = desk.caller("127.0.0.1"), desk.caller("10.0.0.9")
    desk.wait(5)
    assert desk.named_to(here) == set(desk.answers)
    assert desk.named_to(there) == {"10.0.0.5:6000"}
    assert desk.named_to(2) == set()  # Not its own address.


def test_only_reached_addresses_are_passed_on_and_kept_and_only_to_peers_that_discover() -> None:
    desk = Desk()
    desk.answers = {"10.0.0.1:6000": b"a"}
    desk.names(desk.caller("10.0.0.7", "0.0.0.0:6000"), ["10.0.0.1:6000", "10.0.0.2:6000"])
    new, old = desk.caller("10.0.0.8"), desk.caller("10.0.0.9", discovers=False)
    desk.wait(300)
    assert (desk.named_to(new), desk.named_to(old)) == ({"10.0.0.1:6000"}, set())
    assert [record.address for record in desk.stored()] == ["10.0.0.1:6000"]
    assert desk.dialled().count("10.0.0.2:6000") == discovery.FAILURES_MAX
    again = Desk(*desk.stored())
    again.wait(0)
    assert again.dialled() == ["10.0.0.1:6000"]
    without = Desk(*desk.stored(), discover=False)
    without.names(without.caller("10.0.0.7"), ["10.0.0.1:6000"])
    without.wait(60)
    assert not without.dialled()


@pytest.mark.parametrize("liar", ["10.6.6.6", "127.0.0.1"])
@pytest.mark.parametrize("form", ["10.9.{high}.{low}:6000", "10.6.6.6:{number}"])
@pytest.mark.parametrize("is_answered", [False, True])
@pytest.mark.parametrize("is_first", [False, True])
def test_the_addresses_of_one_peer_do_not_displace_the_others(
    liar: str, form: str, is_answered: bool, is_first: bool
) -> None:
    desk = Desk()
    honest = [f"10.0.0.{number}:6000" for number in range(1, 11)]
    flood = [form.format(high=n // 250, low=n % 250 + 1, number=n + 1) for n in range(640)]
    answering = [*honest, *flood] if is_answered else honest
    desk.answers = {address: b"node %d" % n for n, address in enumerate(answering)}
    number = desk.caller(liar)
    if is_first:
        desk.names(number, flood)
        desk.wait(10)
    desk.names(desk.caller("10.0.0.99"), honest)
    desk.names(number, flood)
    desk.wait(900)
    assert sum(session.address in honest for session in desk.peer.peers()) >= 2
    assert len(set(desk.dialled()) & set(honest)) >= 7


def test_a_full_store_drops_addresses_of_the_largest_crowd() -> None:
    count = discovery.ADDRESSES_KNOWN_MAX
    desk = Desk(records.AddressKept("10.0.0.1:6000", "10.0.0.99"))
    for port in range(1, 2 * count):
        desk.answers[f"10.6.6.6:{port}"] = node = b"node %d" % port
        number = desk.caller("10.6.6.6", f"0.0.0.0:{port}", node)
        desk.wait(2)
        desk.happens(Disconnected(number, "it hung up"))
    assert len(desk.stored()) == count - 1
    assert Persist("address:10.0.0.1:6000", None, replaces=True) not in desk.effects


def test_a_peer_with_two_addresses_gets_one_connection_and_the_peer_itself_none() -> None:
    desk = Desk()
    desk.answers = {"10.0.0.1:7": b"a", "10.0.1.1:7": b"a", "10.0.0.2:7": desk.peer.node}
    desk.names(desk.caller("10.0.0.9"), [*desk.answers])
    desk.wait(200)
    assert sorted(desk.dialled()) == sorted(desk.answers)
    assert [session.node for session in desk.peer.peers()] == [b"1", b"a"]
    told = {type(effect.fact) for effect in desk.effects if hasattr(effect, "fact")}
    assert told <= {facts.PeerJoined, facts.PeerDiscovered, facts.TipMoved}


def test_callers_cannot_keep_a_peer_from_calling_others() -> None:
    desk = Desk()
    desk.answers = {f"10.0.0.{number}:7": b"node %d" % number for number in range(1, 11)}
    for node in desk.answers.values():
        number = desk.caller("10.6.6.6", node=node)
    desk.names(number, [*desk.answers])
    desk.wait(20)
    assert desk.peer.statistics(0).discovered == discovery.CALLED_MIN


def test_discovered_peers_do_not_outvote_the_clock_of_a_neighbour() -> None:
    desk = Desk(neighbours=("10.0.0.9:7",))
    desk.answers = {f"10.0.0.{number}:7": b"%d" % number for number in (1, 2, 3, 9)}
    desk.wait(1)
    desk.names(1, [*desk.answers])
    desk.wait(3)
    beat = messages.Heartbeat(0, b"", desk.peer.ledger.genesis.id, 0, desk.peer.ledger.digest)
    for session in desk.peer.peers():
        clock = int(UNIX) + (0 if session.is_configured else 10**5)
        desk.happens(Received(session.number, msgspec.structs.replace(beat, clock=clock)))
    desk.wait(2)
    told = [effect.fact for effect in desk.effects if hasattr(effect, "fact")]
    wrong = [fact.seconds for fact in told if isinstance(fact, facts.ClocksDiffer)]
    assert len(wrong) == 3
    assert min(wrong) > 0
