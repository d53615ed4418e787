"""Blocks that are ahead of a peer's clock: it leaves them for a while, and loses none."""

from __future__ import annotations

import msgspec
import pytest

from nonsuch.chain.verification import StoredChain
from nonsuch.networks.peer import facts, messages, records, verification
from nonsuch.networks.peer.server.shared_state import new_ledger
from nonsuch.node import LOCAL, Clock, Received
from tests.networks.peer import coins
from tests.networks.peer.blocks import make_blocks
from tests.networks.peer.pair import UNIX, Net

SLOW = -3 * 3600
PLAIN = coins.settings(coins=False, pay_to="")
both_rules = pytest.mark.parametrize("has_coins", [False, True])


def blocks_at(has_coins, *seconds):
    """A chain with these times after the present. With coins, its second block has a payment."""
    chain, blocks = coins.Chain(), [new_ledger(PLAIN).genesis]
    for number, timestamp in enumerate(int(UNIX) + one for one in seconds):
        if has_coins:
            paid = [coins.pay(coins.ALICE, coins.BOB, 7)] if number == 1 else []
            chain = chain.mine(*paid, miner=coins.ALICE, timestamp=timestamp)
        else:
            blocks += make_blocks(blocks[-1], 1, timestamp=timestamp)
    return chain.blocks if has_coins else blocks[1:]


class Pair(Net):
    """Two peers that do not mine. Their names are their hosts."""

    def __init__(self, has_coins, blocks, names="ab", second_blocks=None):
        super().__init__()
        self.usual = coins.settings() if has_coins else PLAIN
        self.first, self.second = names
        self.start(self.first, blocks, neighbours=(self.second,))
        self.start(self.second, blocks if second_blocks is None else second_blocks)
        self.connect(*names)

    def start(self, name, blocks, **changed):
        kept = [records.BlockKept.of(block) for block in blocks]
        self.add(name, msgspec.structs.replace(self.usual, name=name, **changed), *kept)
        self.machines[name].kept_before = kept

    def set_clocks(self, ahead_seconds, *names):
        for name in names or self.machines:
            self.happens(name, Received(LOCAL, Clock(UNIX + self.now + ahead_seconds)))

    def heights(self):
        self.check()
        return [machine.core.ledger.tip.height for machine in self.machines.values()]

    def journal(self):
        machine = self.machines[self.first]
        stored = map(records.encode_record, (*machine.kept_before, *machine.disk.read()))
        return [*map(records.decode_record, stored)]

    def restarted(self):
        """A net with only the first peer, after a restart with the right clock."""
        net = Net()
        net.now = self.now
        return net, net.add("alone", self.usual, *self.journal())


@both_rules
def test_blocks_return_when_a_slow_clock_is_set(has_coins):
    net = Pair(has_coins, blocks_at(has_coins, *range(-70, 0)))
    net.set_clocks(SLOW)
    net.waits(12)
    assert net.heights() == [0, 0]
    assert "70 blocks set aside" in net.told("a", facts.ClocksDiffer)[-1].advice
    net.set_clocks(0)
    net.waits(2)
    assert net.heights() == [70, 70]
    for peer in (net.machines["a"].core, net.restarted()[1]):
        assert (peer.ledger.tip.height, len(peer.ledger.waiting)) == (70, 0)
        assert not has_coins or peer.ledger.rule.mempool.accounts.of(coins.BOB.key) == (7, 0)


@both_rules
def test_each_block_returns_at_its_own_time_also_after_a_restart(has_coins):
    limit = 30 if has_coins else 7200
    net = Pair(has_coins, blocks_at(has_coins, 0, limit + 100, limit + 200))
    net.waits(5)
    alone, peer = net.restarted()
    assert len(peer.ledger.waiting) == (1 if has_coins else 10)
    for height in (1, 2, 3):
        assert [*net.heights(), peer.ledger.tip.height] == [height] * 3
        net.waits(102)
        alone.waits(102)


@both_rules
def test_a_peer_starts_with_its_last_tip_even_if_blocks_are_due(has_coins):
    net = Pair(has_coins, blocks_at(has_coins, -2, -1))
    net.set_clocks(SLOW)
    net.waits(12)
    alone, peer = net.restarted()
    assert peer.ledger.tip.height == 0
    alone.waits(2)
    assert peer.ledger.tip.height == 2


@both_rules
def test_peers_on_one_machine_first_wait_for_their_clock_to_be_set(has_coins):
    net = Pair(has_coins, blocks_at(has_coins, -2, -1), names=("127.0.0.1", "[::1]"))
    net.set_clocks(SLOW)
    net.waits(29)
    assert net.heights() == [2, 2]
    advice = [fact.advice for fact in net.told("[::1]", facts.ClocksDiffer)]
    assert any("3 h 0 min ahead of this machine's clock" in one for one in advice)
    net.waits(10)
    assert net.heights() == [0, 0], "the clock may have been ahead, and be right now"


def test_a_peer_on_the_same_machine_does_not_outvote_another_machine():
    blocks = blocks_at(True, -2, -1)
    net = Pair(True, blocks, names=("127.0.0.1", "127.0.0.2"))
    net.start("far", blocks)
    net.start("127.0.0.3", blocks, neighbours=("127.0.0.2", "far"))
    for other in ("127.0.0.2", "far"):
        net.connect("127.0.0.3", other)
    net.set_clocks(SLOW, "127.0.0.2", "127.0.0.3")
    net.waits(60)
    assert net.heights()[-1] == 2


def test_a_peer_alone_keeps_its_chain_and_says_that_it_is_ahead():
    net = Net()
    peer = net.add("a", coins.settings(), *map(records.BlockKept.of, blocks_at(True, 3600)))
    net.waits(100)
    (fact,) = net.told("a", facts.ClocksDiffer)
    assert (peer.ledger.tip.height, fact.seconds) == (1, -3599)


def test_a_block_from_the_future_is_found_below_any_number_of_others():
    net = Pair(False, blocks_at(False, -30, -29, -28, 10**6, *range(-20, 0)))
    net.waits(5)
    assert net.heights() == [3, 3]


def test_blocks_stay_in_the_chain_if_too_many_are_ahead(monkeypatch):
    monkeypatch.setattr("nonsuch.networks.peer.blockchain.ledger.ASIDE_BLOCKS_MAX", 2)
    net = Pair(True, blocks_at(True, -3, -2, -1))
    net.set_clocks(SLOW)
    net.waits(12)
    assert net.heights() == [3, 3]


def test_headers_after_a_block_that_was_just_set_aside_are_no_lie():
    blocks = blocks_at(True, -3, -2, -1)
    net, withheld = Pair(True, blocks[:2], second_blocks=blocks), []
    net.edit = lambda _, send: (
        withheld.append(send.message) or []
        if isinstance(send.message, messages.Headers)
        else [send]
    )
    net.settle()
    net.set_clocks(SLOW)
    net.waits(7)
    assert net.heights() == [0, 0]
    net.happens("a", Received(1, *withheld))
    assert net.machines["a"].core.counts["errors"] == 0


def test_a_journal_with_blocks_that_were_set_aside_is_valid():
    net = Pair(False, blocks_at(False, 0, 10**6))
    net.waits(5)
    options = {"target": PLAIN.target}
    stored = StoredChain(owner="peer", records=net.journal(), options=options, unix=UNIX)
    assert verification._verify(stored).height == 1


def count_sent(net, name):
    """The ids of the blocks, and the headers, that a peer sends from now on."""
    sent = []

    def edit(sender, send):
        if sender == name and isinstance(send.message, messages.Blocks):
            sent.extend(("block", form.header) for form in send.message.blocks)
        if sender == name and isinstance(send.message, messages.Headers):
            sent.extend(("header", header) for header in send.message.headers)
        return [send]

    net.edit = edit
    return sent


@both_rules
def test_a_slow_peer_fetches_a_block_once_and_only_when_its_time_has_come(has_coins):
    net = Pair(has_coins, [], second_blocks=blocks_at(has_coins, 2 * SLOW, -2, -1))
    sent = count_sent(net, "b")
    net.set_clocks(SLOW, "a")
    net.waits(120)
    assert net.heights() == [1, 3]
    assert [kind for kind, _ in sent] == ["header"] * 3 + ["block"] + ["header"] * 2
    net.set_clocks(0)
    net.waits(6)
    assert (net.heights(), net.machines["a"].core.counts["errors"]) == ([3, 3], 0)


def test_a_peer_that_leaves_a_branch_from_the_future_is_asked_for_its_new_one():
    net = Pair(False, [], second_blocks=blocks_at(False, 10**6))
    net.set_clocks(10**6, "b")
    net.waits(20)
    for block in blocks_at(False, -2, -1):
        net.machines["b"].core._propagation.take_block(block, None, announces=False)
    net.waits(6)
    assert net.heights() == [2, 2]
