"""Connections between gossip miners: their calls, the end of a call, and the limits."""

from __future__ import annotations

from itertools import pairwise

from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.messages import Hello
from nonsuch.networks.gossip.tcp_fallback import CALLERS_MAX, CALLERS_PER_HOST_MAX, CALLS_MAX
from nonsuch.networks.gossip.wire import GossipLines
from nonsuch.node import Close, Connected, Dial, Disconnected, Effect, Erred, Received, Send
from tests.networks.bench import told
from tests.networks.gossip.hand import Hand, chain, sent

FIRST = 100
"""The number of the first connection in these stories: datagram peers have lower ones."""


def dials(effects: list[Effect]) -> list[str]:
    return [each.address for each in effects if isinstance(each, Dial)]


def closed(effects: list[Effect]) -> dict[int, str]:
    return {each.peer: each.why for each in effects if isinstance(each, Close)}


def call(hand: Hand, number: int, address: str, dialled: str | None = None) -> list[Effect]:
    """A connection opens."""
    return hand.happens(Connected(number, address, GossipLines.name, dialled))


def test_a_peer_whose_datagrams_arrive_is_not_called() -> None:
    hand = Hand(peers=2, calls=True)
    (genesis,) = chain(1)
    called: list[str] = []
    for _ in range(20):
        hand.hear(genesis, peer=1)
        called += dials(hand.waits(1))
    assert set(called) == {"host-2:5000"}


def test_a_silent_peer_is_called_again_and_again_with_longer_pauses() -> None:
    hand = Hand(peers=1, calls=True)
    seconds: list[float] = []
    while hand.now < 200:
        if dials(hand.waits(1)):
            seconds.append(hand.now)
            hand.happens(Disconnected(0, "refused", "host-1:5000"))
    assert seconds[:5] == [5, 6, 8, 12, 20]
    assert max(after - before for before, after in pairwise(seconds)) == 30


def test_a_few_of_many_silent_peers_are_called_at_once_and_in_turn() -> None:
    hand = Hand(peers=30, calls=True)
    called: set[str] = set()
    for _ in range(30):
        now = dials(hand.waits(1))
        assert len(now) <= CALLS_MAX
        called.update(now)
        for address in now:
            hand.happens(Disconnected(0, "no answer", address))
    assert len(called) == 30


def test_a_miner_whose_driver_cannot_dial_makes_no_calls() -> None:
    assert dials(Hand(peers=2).waits(100)) == []


def test_over_a_connection_blocks_go_both_ways_and_people_hear_of_it_once() -> None:
    hand = Hand(peers=1, calls=True)
    genesis, first, second = chain(3)
    hand.hear(genesis, peer=1)
    hand.waits(6)
    assert call(hand, FIRST, "10.0.0.1:5000", "host-1:5000") == [Send(FIRST, Hello())]
    assert (FIRST, genesis.announcement) in sent(hand.waits(1))
    assert (FIRST, first.announcement) in sent(hand.hear(first, peer=1))
    effects = hand.hear(second, peer=FIRST) + hand.waits(7)
    assert hand.stands_on(second)
    assert told(effects, facts.PeerConnected) == [facts.PeerConnected("10.0.0.1:5000", True)]
    ended = hand.happens(Disconnected(FIRST, "reset"))
    assert told(ended, facts.PeerDisconnected) == [facts.PeerDisconnected("10.0.0.1:5000", "reset")]
    assert FIRST not in {peer for peer, _ in sent(hand.waits(5))}


def test_the_call_ends_when_datagrams_arrive_again() -> None:
    hand = Hand(peers=1, calls=True)
    hand.waits(6)
    call(hand, FIRST, "10.0.0.1:5000", "host-1:5000")
    (genesis,) = chain(1)
    hand.happens(Received(FIRST, genesis.announcement))
    assert closed(hand.waits(3)) == {}
    hand.hear(genesis, peer=1)
    assert set(closed(hand.waits(1)).values()) == {"its datagrams arrive again"}


def test_the_short_calls_of_a_healthy_start_are_not_reported() -> None:
    hand = Hand(peers=1, calls=True)
    (genesis,) = chain(1)
    hand.waits(6)
    call(hand, FIRST, "10.0.0.1:5000", "host-1:5000")
    call(hand, FIRST + 1, "10.0.0.1:40000")
    hand.waits(8)  # No miner has a block yet.
    for number in (FIRST, FIRST + 1):
        hand.hear(genesis, peer=number)
    hand.waits(2)
    hand.hear(genesis, peer=1)
    assert closed(hand.waits(1)) == {FIRST: "its datagrams arrive again"}
    for number in (FIRST, FIRST + 1):
        hand.happens(Disconnected(number, "it hung up"))
    assert not told(hand.effects, facts.PeerConnected)
    assert not told(hand.effects, facts.PeerDisconnected)


def test_a_silent_caller_is_disconnected_without_a_report() -> None:
    hand = Hand(peers=1)
    call(hand, FIRST, "10.0.0.9:4000")
    effects = hand.waits(20)
    assert closed(effects) == {FIRST: "silent for 10 s"}
    assert not told(effects, facts.PeerConnected)


def test_a_caller_without_a_chain_gets_the_first_block_after_two_seconds() -> None:
    hand = Hand(peers=1)
    genesis, *_, last = chain(5)
    for block in chain(5):
        hand.hear(block, peer=1)
    call(hand, FIRST, "10.0.0.9:4000")
    assert (FIRST, last.announcement) in sent(hand.waits(1))
    assert (FIRST, genesis.announcement) in sent(hand.waits(1))


def test_one_host_cannot_take_all_places_of_callers() -> None:
    hand = Hand(peers=1)
    number = FIRST
    for host in range(10):
        for port in range(80):
            call(hand, number, f"10.0.0.{host}:{port}")
            number += 1
    refused = closed(hand.effects)
    assert number - FIRST - len(refused) == CALLERS_MAX
    assert sum(peer < FIRST + 80 for peer in refused) == 80 - CALLERS_PER_HOST_MAX
    assert len(told(hand.effects, facts.PeerDisconnected)) < 20, "the log is not flooded"
    hand.happens(Disconnected(FIRST, "reset"))
    assert FIRST + 800 not in closed(call(hand, FIRST + 800, "10.0.0.99:1"))


def test_a_host_that_sends_nonsense_over_many_connections_does_not_flood_the_log() -> None:
    hand = Hand(peers=1)
    for number in range(FIRST, FIRST + 1000):
        hand.now += 0.01
        call(hand, number, f"10.0.0.9:{number}")
        hand.happens(Erred(number, 1000, "the datagram is not a block"))
        hand.happens(Disconnected(number, "the datagram is not a block"))
    assert told(hand.effects, facts.PeerMisbehaves) == [
        facts.PeerMisbehaves("10.0.0.9:100", "the datagram is not a block", 1)
    ]
