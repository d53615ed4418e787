"""The states of a peer, and that a miner forgets a peer whose connection has ended."""

from __future__ import annotations

import gc

import pytest

from nonsuch.networks.gossip import peers
from nonsuch.networks.gossip.messages import AskBlocks, BatchEnd, Heartbeat, Hello
from nonsuch.networks.gossip.peers import Peer, State
from nonsuch.node import Disconnected, Received
from tests.networks.gossip.hand import Hand, chain, lazy, stored
from tests.networks.gossip.test_gossip_links import FIRST, call

TABLE = """
-           OLD_BLOCK  ONLY_NEW_BLOCKS  HELLO       NO_HELLO   RETURNED  HAS_BLOCKS  HAS_NO_BLOCKS
UNKNOWN     REPEATING  -                INTRODUCED  -          -         -           -
INTRODUCED  SERVING    UNKNOWN          -           UNKNOWN    -         -           -
REPEATING   -          UNKNOWN          SERVING     -          SERVING   -           -
SERVING     -          UNKNOWN          -           REPEATING  -         -           -
CONNECTED   -          -                IDLE        -          -         -           -
IDLE        -          -                -           -          -         AHEAD       -
AHEAD       -          -                -           -          -         -           IDLE
"""
(_, *EVENTS), *ROWS = (line.split() for line in TABLE.strip().splitlines())

BLOCKS = chain(6)


@pytest.mark.parametrize("state", State)
def test_each_event_leads_to_the_state_of_the_table(state):
    [row] = (cells for name, *cells in ROWS if name == state.name)
    for event, cell in zip(EVENTS, row, strict=True):
        peer = Peer(1, "host-1:5000", state)
        peer.change_state(getattr(peers, event))
        assert peer.state is (state if cell == "-" else State[cell]), event


def test_a_call_leads_both_of_its_peers_through_their_states():
    hand = Hand(peers=1, records=stored(BLOCKS[:3]), uniform=False, calls=True)
    known = hand.core._propagation.peers

    def states():
        return [peer.state for peer in known.values()]

    hand.waits(1)
    call(hand, FIRST, "10.0.0.1:5000", "host-1:5000")
    assert states() == [State.UNKNOWN, State.CONNECTED]
    hand.happens(Received(FIRST, Hello()))
    assert states() == [State.INTRODUCED, State.IDLE]
    hand.happens(Received(FIRST, Heartbeat(BLOCKS[3].id, 3)))
    hand.waits(1)
    assert states() == [State.SERVING, State.AHEAD]
    hand.hear(BLOCKS[3], FIRST)
    hand.happens(Received(FIRST, BatchEnd(BLOCKS[3].id)))
    assert states() == [State.SERVING, State.IDLE]
    hand.happens(Disconnected(FIRST, "closed"))
    hand.waits(peers.ECHO_SECONDS_MAX)
    hand.hear(BLOCKS[4])
    assert states() == [State.UNKNOWN]


def test_no_part_remembers_a_connection_that_has_ended():
    hand, address = Hand(records=stored(BLOCKS[:3]), uniform=False), "10.0.0.77:7777"
    call(hand, FIRST, address)
    hand.hear_all([BLOCKS[0], BLOCKS[5], BLOCKS[3], lazy(b"no work")], FIRST)
    for message in (Hello(), Heartbeat(BLOCKS[5].id, 5), AskBlocks(())):
        hand.happens(Received(FIRST, message))
    hand.happens(Disconnected(FIRST, "closed"))
    hand.waits(5)
    gc.collect()
    assert not [one for one in gc.get_objects() if type(one) is Peer and one.address == address]
    assert not hand.core._offences
