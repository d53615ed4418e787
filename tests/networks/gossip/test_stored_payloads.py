"""A restart neither doubles nor loses a payload."""

from __future__ import annotations

import msgspec
import pytest

from nonsuch.chain.tree import branch
from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.messages import Payload, decode_record, encode_record
from nonsuch.node import LOCAL, Persist, Received, Send
from tests.networks.gossip.hand import Hand, chain, kept, mined, stored

(GENESIS,) = chain(1)
LINES = [b"tea", b"tea", b"milk", b"tea"]


class Restarts:
    def __init__(self):
        self.disk = [encode_record(GENESIS.announcement)]
        self.hand = Hand()
        self.restart()

    def restart(self, lines=(), from_file=True):
        self.disk += map(encode_record, kept(self.hand.effects))
        self.hand = Hand(records=map(decode_record, self.disk), mines=True, counts=False)
        for line in lines:
            self.hand.happens(Received(LOCAL, Payload(line, from_file)))

    def mine(self, count=100):
        """The data of the chain after `count` more blocks, without those of other miners."""
        for _ in range(count):
            if not self.hand.is_idle():
                self.hand.mine()
        data = [entry.block.data for entry in branch(self.hand.core.tree.tip)]
        return [text for text in reversed(data) if not text.startswith(b"block")]


@pytest.mark.parametrize("count", range(5))
def test_each_line_of_a_file_is_mined_once(count):
    story = Restarts()
    story.restart(LINES)
    story.mine(count)
    story.restart(LINES)
    assert story.mine() == LINES
    assert story.hand.told(facts.PayloadsSkipped) == [facts.PayloadsSkipped("tea")][:count]
    story.restart([b"first", *LINES, b"tea"])
    assert story.mine() == [*LINES, b"first", b"tea"]


def test_a_line_that_is_typed_again_is_new():
    story = Restarts()
    story.restart([b"tea"], from_file=False)
    story.mine()
    story.restart([b"tea"], from_file=False)
    assert story.mine() == [b"tea", b"tea"]


@pytest.mark.parametrize("lines", [[], LINES])
@pytest.mark.parametrize("steps", ["rS", "Sr", "Smr", "SmrSr", "rSmmrr"])
def test_stale_payloads_are_mined_again_whenever_the_miner_restarts(steps, lines):
    """r: a restart; S: a longer branch makes all own blocks stale; m: a block is mined."""
    story = Restarts()
    story.restart(LINES)
    story.mine()
    for step in steps:
        if step == "r":
            story.restart(lines)
        elif step == "S":
            story.hand.hear_all(chain(story.hand.core.tree.height + 1, GENESIS.id))
        else:
            story.mine(1)
    assert story.mine() == LINES
    assert story.hand.core.chain_share().own == len(LINES)


def test_a_payload_is_on_disk_before_a_peer_gets_it():
    story = Restarts()
    story.restart([b"tea"])
    kinds = [type(effect) for effect in story.hand.mine() if isinstance(effect, Persist | Send)]
    assert kinds[:2] == [Persist, Send]


def test_the_text_of_a_block_does_not_make_it_an_own_one():
    hand = Hand(records=stored([GENESIS, mined(b"ours 00000001", GENESIS.id)]), name="ours")
    assert hand.core.chain_share().own == 0


def test_the_record_of_an_own_block_begins_like_that_of_earlier_releases():
    story = Restarts()
    story.restart([b"tea"])
    story.mine()
    (record,), tip = kept(story.hand.effects), story.hand.tip
    assert msgspec.msgpack.decode(encode_record(record)) == [b"tea", GENESIS.id, tip.p_o_w, 1]
    assert (
        decode_record(msgspec.msgpack.encode([b"tea", GENESIS.id, tip.p_o_w])) == tip.announcement
    )
