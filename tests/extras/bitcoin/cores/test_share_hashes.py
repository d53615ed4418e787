"""A pool with a faster hash function than hashlib: it believes that one about ordinary shares."""

from __future__ import annotations

import msgspec
import pytest

from nonsuch.extras.bitcoin.merkle import merkle_root
from nonsuch.extras.bitcoin.messages import Accepted, Code, Configure
from nonsuch.extras.bitcoin.node_messages import NewTemplate
from nonsuch.work.puzzle import sha256d
from nonsuch.work.target import Target
from tests.extras.bitcoin.cores.answers import Transaction, template
from tests.extras.bitcoin.cores.devices import EASY, PARENTS, PoolBench

ORDINARY = (2**249).to_bytes(32, "little")
"""A hash that meets the difficulty of these tests, and is not a block."""

WRONG = {"too easy": b"\xff" * 32, "a block": bytes(32)}


def right(header, coinbase, branches):
    return sha256d(header[:36] + merkle_root(sha256d(coinbase), branches) + header[68:])


def joined(hash_share):
    """A pool whose block has five transactions, and its miner."""
    bench = PoolBench(hash_share=hash_share)
    spent = [Transaction.spending(bytes([number]) * 32, 1) for number in range(5)]
    bench.node(NewTemplate(template(1, PARENTS[1], spent, bits=EASY)))
    return bench, bench.join()


def outcome(answers):
    (answer,) = answers
    return "accepted" if isinstance(answer, Accepted) else answer.code


def test_a_right_function_gives_the_same_answers_and_records_as_hashlib():
    digests, effects = [], []

    def noted(*share):
        digests.append(right(*share))
        return digests[-1]

    for hash_share in None, noted:
        bench, miner = joined(hash_share)
        miner.say(Configure(b"3", ("version-rolling",)))
        share, block = miner.share(bits=0x2000), miner.block()
        low = next(miner.shares(miner.jobs[-1], lambda rank: rank > 2**255))
        early = msgspec.structs.replace(share, timestamp=0)
        answers = [outcome(miner.say(each)) for each in (share, share, low, early, block)]
        assert answers == ["accepted", Code.DUPLICATE, Code.LOW_DIFFICULTY, Code.OTHER, "accepted"]
        effects.append(bench.effects)
    assert effects[0] == effects[1]
    assert Target.from_difficulty(miner.difficulty).admits(int.from_bytes(digests[0], "little"))


@pytest.mark.parametrize("wrong", WRONG.values(), ids=WRONG)
def test_a_wrong_hash_refuses_no_share_and_neither_loses_nor_invents_a_block(wrong):
    bench, miner = joined(lambda *_share: wrong)
    assert outcome(miner.say(miner.share())) == "accepted"
    assert not bench.blocks
    assert outcome(miner.say(miner.block())) == "accepted"
    (block,) = bench.blocks
    assert sha256d(bytes.fromhex(block.data)[:80])[::-1].hex() == block.hash


def test_a_wrong_hash_that_repeats_makes_no_share_a_duplicate():
    bench, miner = joined(lambda *_share: ORDINARY)
    assert outcome(miner.say(miner.share())) == "accepted"
    assert outcome(miner.say(miner.block())) == "accepted"
    assert len(bench.blocks) == 1


def test_hashlib_alone_judges_a_share_of_a_stale_job():
    bench, miner = joined(lambda *_share: ORDINARY)
    share, block = miner.share(), miner.block()
    bench.grow(2)
    assert outcome(miner.say(share)) == Code.STALE
    assert outcome(miner.say(block)) == "accepted"
    assert len(bench.blocks) == 1
