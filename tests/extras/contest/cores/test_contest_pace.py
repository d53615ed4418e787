"""The zero bits that blocks and shares need, and miners of known speed, in virtual time."""

from __future__ import annotations

import random
from hashlib import sha256
from itertools import pairwise
from statistics import mean

import pytest

from nonsuch.extras.contest.difficulty import BITS_MIN, Retargeter
from nonsuch.extras.contest.messages import Hello, Refused, Welcome, Work
from nonsuch.extras.contest.player import AnswerFailed, ContestPlayer
from nonsuch.extras.contest.student_matching import Person
from nonsuch.extras.contest.wire import PlayerWire
from nonsuch.node import (
    Cancel,
    Close,
    Connected,
    Dial,
    Disconnected,
    Emit,
    Finish,
    Received,
    Search,
    Searched,
    Send,
    Started,
    Tick,
)
from tests.extras.contest.cores.room import Room


def times(pace: Retargeter, rates: list[float], seed: int = 1) -> list[float]:
    """When blocks are found, if the class has this hash rate for each of them."""
    rng, now, found = random.Random(seed), 0.0, [0.0]
    for rate in rates:
        while (next_at := now + rng.expovariate(rate / 2 ** pace.bits(now))) > (
            lower_at := pace.changes_at(now)
        ):
            assert pace.bits(lower_at) == pace.bits(now) - 1
            now = lower_at
        now = next_at
        pace.on_block(now)
        found.append(now)
    return found


@pytest.mark.parametrize("rate", [3e3, 1.5e6, 1e9])
def test_the_mean_time_between_blocks_is_the_intended_one(rate):
    found = times(Retargeter(10, 20, 0), [rate] * 2000)
    assert mean(after - before for before, after in pairwise(found[50:])) == pytest.approx(10, 0.03)
    assert found[30] < 700


def test_the_chain_goes_on_if_fast_players_leave_or_join():
    steady, slow = [3e7] * 200, [3e5] * 30
    left = times(Retargeter(10, 27, 0), steady + slow)
    assert left[230] - left[200] < 900
    joined = times(Retargeter(10, 20, 0), slow + steady)
    assert joined[130] - joined[30] > 800
    # A fast miner was shown, and then a class begins with shells.
    assert times(Retargeter(10, 26, 0), [3e3])[1] < 200


def test_the_number_of_bits_has_a_floor():
    pace = Retargeter(10, 20, 0)
    assert pace.bits(1e9) == BITS_MIN
    assert pace.changes_at(1e9) == float("inf")


class Miners:
    """Built-in miners in front of a contest. A search takes as long as their slices say."""

    def __init__(self, rates: dict[str, float], **settings: object) -> None:
        self.room = Room(*(Person(name, name, "built-in") for name in rates), **settings)
        self.players = {
            name: ContestPlayer(name, random.Random(1), rate=rates[name]) for name in rates
        }
        self.peers = {name: self.room.calls() for name in rates}
        self.read = dict.fromkeys(rates, 0)
        for name, player in self.players.items():
            self.act(name, player.handle(Started(), 0.0))
            self.act(name, player.handle(Connected(1, "contest"), 0.0))

    def act(self, name: str, effects: list[object]) -> None:
        """Carry out what a miner wants, and give it the answers."""
        player, peer, now = self.players[name], self.peers[name], self.room.now
        searches = [each for each in effects if isinstance(each, Search)]
        for effect in effects:
            if isinstance(effect, Cancel):
                searches = [each for each in searches if each.task != effect.task]
            elif isinstance(effect, Send):
                self.room.types(peer, PlayerWire().encode(effect.message).decode().strip())
        for search in searches:
            self.act(name, player.handle(searched(search), now))
        self.tell()

    def tell(self) -> None:
        """Pass on the lines of the contest."""
        for name, peer in self.peers.items():
            while self.read[name] < len(self.room.heard[peer]):
                line = self.room.heard[peer][self.read[name]]
                self.read[name] += 1
                for message in PlayerWire().feed(f"{line}\n".encode()):
                    effects = self.players[name].handle(Received(1, message), self.room.now)
                    self.act(name, effects)

    def run(self, seconds: float) -> None:
        until = self.room.now + seconds
        while True:
            due = {name: each.deadline() for name, each in self.players.items()}
            name = min(due, key=lambda each: due[each] or float("inf"))
            at = due[name]
            if at is None or at > until:
                return
            self.room.waits(max(0.0, at - self.room.now))
            self.tell()
            self.act(name, self.players[name].handle(Tick(), self.room.now))


def searched(search: Search) -> Searched:
    """The result of a search, with hashlib."""
    limit = search.goal.target.value.to_bytes(32, "big")
    for nonce in search.nonces:
        if sha256(search.puzzle.prefix + b"%d" % nonce).digest() <= limit:
            return Searched(search.task, nonce + 1, (nonce,))
    return Searched(search.task, search.nonces.stop, ())


@pytest.mark.slow
def test_points_in_fast_follow_the_speed_and_not_luck():
    rates = {"slow": 500.0, "quick": 2000.0}
    miners = Miners(rates, task=3, zero_bits=14)
    miners.run(450)
    points = miners.room.points()
    expected = {name: rate * 450 / 2**14 for name, rate in rates.items()}
    for name in rates:
        assert points[name] == pytest.approx(expected[name], rel=0.35)
        assert miners.room.row(name).rate == pytest.approx(rates[name], rel=0.35)
    assert miners.room.row("quick").blocks != points["quick"]


def test_a_miner_of_known_speed_is_not_faster_if_its_work_often_changes():
    rates = {"slow": 500.0, "quick": 2000.0}
    miners = Miners(rates, task=2, zero_bits=10)
    miners.run(60)
    hashes = {name: player.statistics().hashes for name, player in miners.players.items()}
    assert hashes == pytest.approx({name: 60 * rate for name, rate in rates.items()}, rel=0.01)


def test_a_player_rests_after_it_has_found_all_texts():
    miners = Miners({"quick": 20_000.0}, task=1, zero_bits=0)
    miners.run(30)
    row = miners.room.row("quick")
    assert (row.points, row.refused) == (5, 0)


def test_a_player_searches_again_after_its_contest_was_gone():
    player = ContestPlayer("4711", random.Random(1))
    assert player.handle(Started(), 0) == [Dial()]
    player.handle(Connected(1, "contest"), 0)
    player.handle(Received(1, Welcome(2, "anna")), 0)
    (search,) = player.handle(Received(1, Work("ab" * 32, 20)), 0)
    assert player.handle(Disconnected(1, "it hung up"), 1)[0] == Cancel(search.task)
    deadline = player.deadline()
    assert player.handle(Tick(), deadline) == [Dial()]
    (hello,) = player.handle(Connected(2, "contest"), deadline)
    assert hello == Send(2, Hello("4711"))


def test_a_player_with_a_wrong_code_ends_with_the_reason():
    player = ContestPlayer("4711", random.Random(1))
    player.handle(Started(), 0)
    player.handle(Connected(1, "contest"), 0)
    assert player.handle(Received(1, Refused("code", "it is on no list")), 0) == [Finish()]
    assert player.failure == "it is on no list"


def test_a_player_with_a_new_address_waits_until_its_name_is_free():
    player = ContestPlayer("anna", random.Random(1))
    player.handle(Started(), 0)
    player.handle(Connected(1, "contest"), 0)
    player.handle(Received(1, Welcome(2, "anna")), 0)
    player.handle(Disconnected(1, "no answer"), 10)
    player.handle(Tick(), player.deadline())
    player.handle(Connected(2, "contest"), 11)
    taken = "anna plays at 10.0.0.1 now"
    assert player.handle(Received(2, Refused("name", taken)), 11) == [Close(2, taken)]
    player.handle(Disconnected(2, taken), 11)
    assert player.handle(Tick(), player.deadline()) == [Dial()]


@pytest.mark.parametrize("rule", ["pause", "mute"])
def test_a_player_rests_until_work_comes_again(rule):
    player = ContestPlayer("anna", random.Random(1))
    player.handle(Started(), 0)
    player.handle(Connected(1, "contest"), 0)
    player.handle(Received(1, Welcome(2, "anna")), 0)
    (search,) = player.handle(Received(1, Work("ab" * 32, 20)), 0)
    told = player.handle(Received(1, Refused(rule, "wait")), 1)
    assert told == [Emit(AnswerFailed(rule, "wait")), Cancel(search.task)]
    assert player.deadline() is None
    assert len(player.handle(Received(1, Work("ab" * 32, 20)), 2)) == 1
