"""A node that has missed a text can win again, and a node that is only late cannot."""

import math
from datetime import UTC, timedelta, timezone

import msgspec
import pytest

from nonsuch.networks.race import catch_up, facts
from nonsuch.networks.race.ledger_position import LedgerIndex
from nonsuch.networks.race.messages import ACCEPTED, Claim, Enter
from nonsuch.networks.race.records import TextKept, decode_record, encode_record
from nonsuch.node import LOCAL, Clock, Received
from tests.networks.race.test_keeper import Away
from tests.networks.race.test_node import questions
from tests.networks.race.track import UNIX, Track, node

T = "hello"


class SharedFile:
    """Nodes 1 to `count`, whose searches take no time."""

    def __init__(self, count=3, **settings):
        self.track = Track()
        self.nodes = {number: self.start(number, **settings) for number in range(1, count + 1)}

    def start(self, number, **settings):
        return self.track.add(f"Node{number}", node(f"Node{number}", **settings))

    def settle(self):
        """The track carries all questions at once."""

    def send(self, at, *numbers):
        """These nodes get the text at the same time, and the first of them is the fastest."""
        for machine in self.track.machines.values():
            machine.waits(at - machine.now)
        for number in numbers:
            assert self.nodes[number].is_fed(T) == ACCEPTED
        self.settle()
        for number in numbers:
            if self.nodes[number].searches:
                self.nodes[number].finds()
                self.settle()

    def winners(self):
        return [int(name[4:]) for name, _ in self.track.winners()]


class LedgerServer(SharedFile):
    """The same on machines with different time zones, and clocks that differ by seconds."""

    def __init__(self, count=3, **settings):
        self._away = Away(zone=UTC)
        self.track, self.settle = self._away.track, self._away.settle
        self.nodes = {number: self.start(number, **settings) for number in range(1, count + 1)}

    def start(self, number, **settings):
        zone = timezone(timedelta(hours=number // 3))
        machine = self._away.node(f"Node{number}", zone=zone, **settings)
        machine.happens(Received(LOCAL, Clock(UNIX + machine.now + 2 * number)))
        self._away.connect(machine)
        return machine


@pytest.fixture(params=[SharedFile, LedgerServer])
def network(request):
    return request.param


@pytest.mark.parametrize("finishes", [False, True])
@pytest.mark.parametrize("seconds", [0.5, 2, 20, 3600])
def test_after_a_send_to_one_node_the_others_win_from_the_second_round(network, seconds, finishes):
    race = network(finishes=finishes)
    race.send(0, 1)
    for turn, order in enumerate([(2, 3, 1), (2, 3, 1), (3, 1, 2), (1, 2, 3)], 1):
        race.send(turn * seconds, *order)
    assert race.winners() == [1, 1, 2, 3, 1]
    assert race.nodes[2].told(facts.CaughtUp) == [facts.CaughtUp(T, 2, 1)]
    assert race.nodes[2].told(facts.RaceWon) == [facts.RaceWon(T, 3)]
    assert {machine.told(facts.PowStarted)[-1].number for machine in race.nodes.values()} == {5}


def test_a_node_catches_up_with_more_races_than_the_ledger_compares(network):
    race, missed = network(2), 2 * catch_up.ENTRIES_COMPARED_MAX
    for second in range(missed):
        race.send(second, 1)
    race.send(1000, 2, 1)
    race.send(1010, 2, 1)
    assert race.winners() == [1] * (missed + 1) + [2]
    assert race.nodes[2].told(facts.CaughtUp) == [facts.CaughtUp(T, 2, missed)]


@pytest.mark.parametrize("first", [1, 2])
@pytest.mark.parametrize(("apart", "winner"), [(1.5, 2), (2.9, 2), (3.0, 1)])
def test_a_round_may_take_up_to_three_seconds(network, first, apart, winner):
    race = network(2)
    race.send(0, 1)
    race.send(60, first)
    race.send(60 + apart, 3 - first)
    race.send(120, 2, 1)
    assert race.winners() == [1, 1, winner]


@pytest.mark.parametrize("seconds", [0.001, 0.1, 0.5, 1.5, 2, 2.9, 12, 3600])
@pytest.mark.parametrize(
    "turns",
    [[1, 2, 3] * 6, [1, 2, 3, 4] * 6, [1, 2, 3, 3, 2, 1] * 3, [1] * 6 + [2] * 6 + [3] * 6],
    ids=["three in turn", "four in turn", "there and back", "each one six times"],
)
def test_nodes_that_get_a_text_one_after_the_other_have_one_winner(network, turns, seconds):
    race = network(4)
    for turn, number in enumerate(turns):
        race.send(turn * seconds, number)
    assert len(race.winners()) == 6


@pytest.mark.parametrize("seconds", [0.01, 1, 2, 4, 3600])
def test_rounds_for_all_nodes_have_one_entry_each_whatever_the_clocks_say(network, seconds):
    race = network()
    for turn, order in enumerate([(1, 2, 3), (2, 3, 1), (3, 2, 1), (2, 1, 3)] * 2):
        race.send(turn * seconds, *order)
    assert race.winners() == [1, 2, 3, 2] * 2


def test_a_node_that_thaws_during_a_round_loses_all_that_has_waited_for_it(network):
    race = network(2)
    for turn in range(5):
        race.send(10 * turn, 1)
    for turn in range(5):
        race.send(40 + turn / 100, 2)
    race.send(50, 2, 1)
    assert race.winners() == [1] * 5 + [2]


@pytest.mark.parametrize(("gap", "pause"), [(3, 1.4), (3, 1), (2, 0.7), (1, 0.34), (60, 3)])
def test_rounds_in_turn_need_a_pause_of_a_sixth_of_their_length(network, gap, pause):
    race = network()
    for turn in range(4):
        for number in (1, 2, 3):
            race.send(turn * (2 * gap + pause) + number * gap, number)
    assert race.winners() == [1] * 4


def test_a_node_catches_up_in_a_loop_with_short_pauses(network):
    race = network(2)
    race.send(0, 1)
    for turn in range(3):
        race.send(2 + turn * 0.15, 2, 1)
    assert race.winners() == [1, 1, 2, 2]


def test_a_round_right_after_a_late_arrival_has_one_winner(network):
    race = network(2)
    race.send(0, 1)
    race.send(4, 2)
    race.send(4.1, 1)
    race.send(4.15, 2)
    assert race.winners() == [1, 1]


def test_a_node_that_is_restarted_between_the_rounds_catches_up():
    race = SharedFile(2)
    race.send(0, 1)
    race.send(10, 2, 1)
    race.nodes[2] = race.start(2)
    race.send(20, 2, 1)
    assert race.winners() == [1, 1, 2]


def _caught_up():
    """A ledger whose last entry is that of a node that has caught up, and that node."""
    race = LedgerServer(3)
    for at, numbers in [(0, [3]), (10, [2, 3]), (20, [2, 3])]:
        race.send(at, *numbers)
    assert race.winners() == [3, 3, 2]
    return race.track.entries, race.nodes[2]


def test_a_claim_keeps_its_entry_at_a_restarted_server_that_knows_no_clocks():
    entries, machine = _caught_up()
    ledger = LedgerIndex(entries)
    assert ledger.position_of(questions(machine, Enter)[-1]) == 2
    assert ledger.position_of(questions(machine, Claim)[-1]) == 3


@pytest.mark.parametrize("time", [None, 5, "then", "", "0000-00-00", ["2025-02-13"]])
def test_the_times_of_other_programs_match_nothing(time):
    assert math.isnan(catch_up.clock_seconds(time))
    entry = {"node": "old", "transaction_data": T, "start_time": time, "end_time": time}
    ledger = LedgerIndex([entry] * 3)
    assert ledger.position_of(Enter(0, ledger.generation, 0, 1, T, b"", (0.0, 10.0))) == 1


def test_the_record_of_a_text_is_read_with_and_without_its_arrivals():
    class Earlier(msgspec.Struct, array_like=True, tag=1):
        epoch: int
        key: bytes
        finished: int
        waiting: int
        text: str
        claim: None
        seen: bytes

    fields = 0, b"key", 2, 1, T, None, b"marks"
    assert decode_record(encode_record(Earlier(*fields))) == TextKept(*fields)
    data = encode_record(TextKept(*fields, (1.0, 2.0)))
    assert msgspec.msgpack.decode(data, type=Earlier) == Earlier(*fields)
