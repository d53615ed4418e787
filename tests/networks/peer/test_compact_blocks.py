"""Long blocks travel as compact blocks, and news go once to each peer."""

from __future__ import annotations

import msgspec
import pytest
from msgspec.structs import replace

from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.blockchain.ledger import Ledger
from nonsuch.networks.peer.server import shared_state, sync
from nonsuch.node import LOCAL, Connected, Received, Send
from tests.networks.peer.coins import ALICE, BOB, CAROL, FUNDED, pay, settings
from tests.networks.peer.pair import UNIX, Net
from tests.networks.peer.test_coin_sync import sent

PAYMENTS = [pay(ALICE, BOB, 1, sequence) for sequence in range(20)]
LONG = FUNDED.mine(*PAYMENTS).tip
COMPACT = messages.CompactBlock.of(LONG)
ANSWERS = messages.Headers | messages.Blocks


def network(*calls, lacking=""):
    """In each call, such as "AB", the first peer calls the second. Some lack the last payment."""
    net = Net()
    for name in dict.fromkeys("".join(calls)):
        neighbours = tuple(callee for caller, callee in calls if caller == name)
        net.add(name, settings(name=name, neighbours=neighbours), *FUNDED.records)
    for caller, callee in calls:
        net.connect(caller, callee)
    net.settle()
    for name in net.machines:
        for payment in PAYMENTS[: -1 if name in lacking else None]:
            ledger_of(net, name).rule.admit(payment, 0)
    return net


def ledger_of(net, name):
    return net.machines[name].core.ledger


def finds(net, name, block):
    net.machines[name].core._propagation.take_block(block, None)
    net.happens(name, Received(LOCAL, messages.AskStatus()))
    net.settle()


def holders(net, block=LONG):
    return "".join(sorted(name for name in net.machines if block.id in ledger_of(net, name).tree))


def errors(net):
    return sum(machine.core.counts["errors"] for machine in net.machines.values())


def silent(*names):
    return lambda name, send: [] if name in names and isinstance(send.message, ANSWERS) else [send]


def test_a_long_block_crosses_two_links_in_a_fraction_of_its_size():
    net = network("AB", "BC")
    before = net.bytes
    finds(net, "A", LONG)
    assert (holders(net), errors(net)) == ("ABC", 0)
    assert net.bytes - before < LONG.size / 2
    net.check()


def test_a_short_block_travels_whole():
    net, short = network("AB"), FUNDED.mine(*PAYMENTS[:10]).tip
    finds(net, "A", short)
    assert sent(net, "A", messages.AnnounceBlock | messages.CompactBlock) == [
        messages.AnnounceBlock(short.form)
    ]


def test_peers_that_call_each_other_send_news_once_and_never_back():
    net = network("AB", "BA")
    net.happens("A", Received(LOCAL, messages.SubmitPayment(pay(ALICE, CAROL, 1, 20))))
    finds(net, "A", LONG)
    news = messages.Transactions | messages.CompactBlock
    assert (len(sent(net, "A", news)), sent(net, "B", news)) == (2, [])
    assert (holders(net), len(ledger_of(net, "B").waiting)) == ("AB", 1)


def test_a_stranger_that_claims_the_node_of_a_peer_does_not_get_its_news_instead():
    net = Net()
    net.add("A", settings(), *FUNDED.records)
    node = net.add("B", settings(neighbours=("A",)), *FUNDED.records).node
    net.happens("A", Connected(9, "stranger:1", "nonsuch"))
    hello = messages.Hello("peer", FUNDED.tip.parent, node, "B", messages.COIN_RULE)
    net.happens("A", Received(9, hello))
    net.connect("B", "A")
    net.settle()
    finds(net, "A", FUNDED.mine().tip)
    assert ledger_of(net, "B").tip.height == 2


def test_a_peer_that_takes_no_compact_blocks_gets_the_whole_block():
    net = network("AB")
    beat = net.machines["B"].core._propagation.heartbeat()
    earlier = msgspec.convert(msgspec.to_builtins(beat, builtin_types=[bytes])[:9], type(beat))
    net.happens("A", Received(1, earlier))
    finds(net, "A", LONG)
    assert (sent(net, "A", messages.CompactBlock), holders(net)) == ([], "AB")


def test_a_peer_that_lacks_a_payment_downloads_the_block_and_passes_it_on_compactly():
    net = network("AB", "BC", lacking="B")
    finds(net, "A", LONG)
    assert (holders(net), errors(net)) == ("ABC", 0)
    assert [len(sent(net, name, messages.Blocks)) for name in "AB"] == [1, 0]
    assert sent(net, "B", messages.AskHeaders) == []


@pytest.mark.parametrize(
    "changed",
    [
        {"keys": COMPACT.keys[8:] + COMPACT.keys[:8]},
        {"keys": COMPACT.keys[:-1]},
        {"keys": COMPACT.keys[:8] * 2047},
        {"keys": b""},
        {"coinbase": b""},
    ],
)
def test_another_root_costs_a_download_and_no_blame(changed):
    net = network("AB")
    net.edit = lambda _, send: [
        Send(send.peer, replace(COMPACT, **changed)) if send.message == COMPACT else send
    ]
    finds(net, "A", LONG)
    assert (holders(net), errors(net), len(sent(net, "A", messages.Blocks))) == ("AB", 0, 1)


def test_a_rebuilt_block_that_breaks_a_rule_ends_the_connection():
    net, invalid = network("AB"), FUNDED.mine(*PAYMENTS[1:]).tip
    net.happens("B", Received(1, messages.CompactBlock.of(invalid)))
    [dropped] = net.told("B", facts.PeerDropped)
    assert ("is missing" in dropped.reason, holders(net, invalid)) == (True, "")


def test_the_rival_of_the_tip_is_rebuilt_from_the_payments_of_the_tip():
    net, rival = network("AB"), FUNDED.mine(*PAYMENTS, miner=CAROL).tip
    finds(net, "B", LONG)
    net.happens("B", Received(1, messages.CompactBlock.of(rival)))
    assert holders(net, rival) == "B"


def test_a_silent_announcer_costs_a_second():
    net = network("AS", "SV", "VA", lacking="V")
    net.edit = silent("S")
    finds(net, "S", LONG)
    assert holders(net) == "AS"
    net.waits(2 * sync.ANNOUNCER_SECONDS)
    assert holders(net) == "ASV"


def test_many_silent_callers_do_not_go_before_a_peer_that_was_called():
    net = network(*(f"{name}V" for name in "PQRSTU"), "VA", lacking="V")
    net.edit = silent(*"PQRSTU")
    for number in range(1, 7):
        net.happens("V", Received(number, COMPACT))
    finds(net, "A", LONG)
    net.waits(2 * sync.ANNOUNCER_SECONDS)
    assert "V" in holders(net)


def test_a_download_from_a_liar_does_not_delay_an_announced_block():
    net = network("VL", "AV", lacking="V")
    net.edit = silent("L")
    boast = replace(net.machines["L"].core._propagation.heartbeat(), work=b"\xff", tip=bytes(32))
    net.happens("V", Received(1, boast))
    assert len(sent(net, "V", messages.AskHeaders)) == 1
    finds(net, "A", LONG)
    assert "V" in holders(net)


def test_repeated_announcements_cost_a_bounded_number_of_attempts(monkeypatch):
    net, attempts = network("AB"), []
    monkeypatch.setattr(Ledger, "rebuild", lambda _, compact: attempts.append(compact))
    for _ in range(1000):
        net.happens("B", Received(1, COMPACT))
    assert len(attempts) == shared_state.QUESTIONS_BURST
    assert sent(net, "B", messages.AskHeaders | messages.AskBlocks) == [
        messages.AskBlocks((LONG.id,))
    ]


def test_a_block_from_the_future_is_not_requested():
    net, early = network("AB", lacking="B"), FUNDED.mine(*PAYMENTS, timestamp=int(UNIX) + 99).tip
    net.happens("B", Received(1, messages.CompactBlock.of(early)))
    assert sent(net, "B", messages.AskBlocks) == []
