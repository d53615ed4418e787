"""Requests for missing blocks over connections, with peers that a test plays."""

from __future__ import annotations

import pytest

from nonsuch.chain.tree import SIBLINGS_MAX
from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.gossip import facts, propagation
from nonsuch.networks.gossip.messages import ROOT, AskBlocks, BatchEnd, Heartbeat, Hello
from nonsuch.networks.gossip.missed_blocks import LISTENING_SECONDS
from nonsuch.networks.gossip.tcp_fallback import CALLS_MAX
from nonsuch.networks.gossip.wire import GossipLines
from nonsuch.node import STRANGER, Disconnected, Received, Send
from tests.networks.bench import told
from tests.networks.gossip.hand import EASY, Hand, chain, mined, sent, stored
from tests.networks.gossip.test_gossip_links import FIRST, call, closed, dials

BLOCKS = chain(700)
LONGER = Heartbeat(BLOCKS[-1].id, len(BLOCKS) - 1)
A, B = FIRST, FIRST + 1


def miner(blocks, callers=(A,), **settings):
    hand = Hand(records=stored(blocks), **{"peers": 1, **settings})
    hand.checks = False
    for number in callers:
        call(hand, number, f"10.0.0.9:{number}")
        hand.happens(Received(number, Hello()))
    return hand


def messages(effects, kind):
    sends = (effect for effect in effects if isinstance(effect, Send))
    return [(send.peer, send.message) for send in sends if isinstance(send.message, kind)]


def asked(effects):
    return [peer for peer, _ in messages(effects, AskBlocks)]


def batch(hand, peer, blocks):
    return hand.hear_all(blocks, peer) + hand.happens(Received(peer, BatchEnd(blocks[-1].id)))


def with_known_peer(blocks, **settings):
    """A miner whose first call to its peer 1 has shown that the peer takes requests."""
    hand = miner(blocks, callers=(), calls=True, **settings)
    hand.waits(5)
    call(hand, A, "10.0.0.1:5000", "host-1:5000")
    hand.happens(Received(A, Hello()))
    hand.waits(1)
    hand.hear(blocks[-1])
    hand.waits(1)
    assert hand.closed == {A: "its datagrams arrive again"}
    hand.happens(Disconnected(A, "closed"))
    hand.waits(1)
    hand.hear(blocks[-1])
    return hand


# The wire.


def test_the_lines_are_those_of_the_manual():
    tip, wire = "ab" * 32, GossipLines()
    text = (
        f'\t{{"type":"heartbeat","tip":"{tip}","height":7,"whole":true}}\n'
        f'{{"type":"ask","locator":["{tip}"]}}\n{{"type":"end","last":"{tip}"}}\n'
    ).encode()
    block = bytes.fromhex(tip)
    expected = [Hello(), Heartbeat(block, 7), AskBlocks((block,)), BatchEnd(block)]
    assert [message for byte in text for message in wire.feed(bytes([byte]))] == expected
    assert b"".join(map(wire.encode, expected)) == text


@pytest.mark.parametrize(
    "line",
    [
        b'{"type":"later"}',
        b'{"type":"end","last":"00"}',
        b'{"type":"heartbeat","tip":"%b","height":-2,"whole":true}' % (b"0" * 64),
        b'{"type":"ask","locator":[%b]}' % b",".join([b'"%b"' % (b"0" * 64)] * 200),
    ],
)
def test_an_invalid_request_is_refused(line):
    with pytest.raises(RemoteProtocolError):
        GossipLines().feed(line + b"\n")


def test_a_caller_that_has_not_said_hello_gets_only_blocks():
    hand = miner(BLOCKS[:3], callers=())
    call(hand, A, "10.0.0.9:4000")
    effects = hand.hear(BLOCKS[-1], A) + hand.hear(BLOCKS[3]) + hand.waits(5)
    assert sent(effects)
    assert not messages(effects, Heartbeat | AskBlocks | BatchEnd)


# Answering.


def test_an_answer_begins_after_the_highest_shared_block_and_fills_one_batch():
    hand, side = miner(BLOCKS), mined(b"side", BLOCKS[1].id)
    hand.hear(side)
    effects = hand.happens(Received(A, AskBlocks((side.id, b"?" * 32, BLOCKS[2].id, BLOCKS[9].id))))
    count = len(sent(effects))
    assert sent(effects) == [(A, block) for block in stored(BLOCKS[10 : 10 + count])]
    assert 0.99 < propagation.datagram_bytes(BLOCKS[10 : 10 + count]) / 2**16 <= 1
    assert effects[-1] == Send(A, BatchEnd(BLOCKS[9 + count].id))


def test_requests_beyond_the_budget_wait_and_only_the_last_is_answered():
    hand = miner(BLOCKS)
    effects = [effect for _ in range(50) for effect in hand.happens(Received(A, AskBlocks(())))]
    assert len(messages(effects, BatchEnd)) == 4
    assert len(messages(hand.waits(1), BatchEnd)) == 1


def test_an_old_block_of_a_peer_that_takes_requests_is_no_question():
    hand = miner(BLOCKS[:50])
    effects = hand.hear(BLOCKS[0], A) + hand.hear(BLOCKS[0], STRANGER)
    assert A not in dict(sent(effects))


# Asking.


def test_a_download_continues_on_its_branch_while_new_blocks_come():
    hand = miner([BLOCKS[0], *chain(500, BLOCKS[0].id, b"ours")])
    assert asked(hand.happens(Received(A, LONGER))) == [A]
    assert not asked(hand.hear(BLOCKS[-1], A) + hand.happens(Received(A, LONGER)))
    ((_, request),) = messages(batch(hand, A, BLOCKS[1:300]), AskBlocks)
    assert request.locator[0] == BLOCKS[299].id
    assert not asked(batch(hand, A, BLOCKS[300:]) + hand.waits(5))
    assert hand.stands_on(BLOCKS[-1])


def test_the_next_connection_continues_where_a_lost_one_has_ended():
    hand = miner([BLOCKS[0], *chain(500, BLOCKS[0].id, b"ours")], (A, B))
    assert asked(hand.happens(Received(A, LONGER)) + hand.happens(Received(B, LONGER))) == [A]
    hand.hear_all(BLOCKS[1:100], A)
    ((peer, request),) = messages(hand.happens(Disconnected(A, "reset")), AskBlocks)
    assert peer == B
    assert BLOCKS[99].id in request.locator


def test_after_a_restart_a_download_skips_the_stored_part_of_its_branch():
    hand = miner([BLOCKS[0], *chain(600, BLOCKS[0].id, b"ours"), *BLOCKS[1:500]])
    hand.happens(Received(A, LONGER))
    ((_, request),) = messages(batch(hand, A, BLOCKS[1:100]), AskBlocks)
    assert BLOCKS[499].id in request.locator


def test_a_requested_block_is_taken_although_it_was_evicted():
    siblings = [mined(b"sibling %d" % number, BLOCKS[0].id) for number in range(SIBLINGS_MAX)]
    hand = miner([BLOCKS[0], siblings[0], BLOCKS[1], *siblings[1:]])
    assert BLOCKS[1].id in hand.core.tree.evicted
    hand.happens(Received(A, LONGER))
    batch(hand, A, BLOCKS[1:5])
    assert hand.stands_on(BLOCKS[4])


@pytest.mark.parametrize("height", [3, 9])
def test_a_branch_that_is_not_longer_is_neither_fetched_nor_adopted(height):
    hand, theirs = miner(BLOCKS[:10]), chain(20, b"?" * 32, b"theirs")
    for block in theirs:
        hand.happens(Received(A, Heartbeat(block.id, height)))
        hand.hear(block, A)
        hand.waits(5)
    assert not asked(hand.effects)
    assert hand.stands_on(BLOCKS[9])


@pytest.mark.parametrize(("drips", "seconds"), [(False, 3), (True, 30)])
def test_a_liar_delays_the_request_to_an_honest_peer_only_once(drips, seconds):
    hand = miner(BLOCKS[:1], (A, B))
    hand.happens(Received(A, Heartbeat(b"?" * 32, 10**9)))
    hand.happens(Received(B, LONGER))
    while not asked(hand.waits(1)):
        hand.happens(Received(B, LONGER))
        if drips:
            hand.hear(mined(b"drip %f" % hand.now, BLOCKS[0].id), A)
    assert hand.now == seconds
    assert asked(batch(hand, B, BLOCKS[1:300])) == [B]


def test_after_a_wait_in_vain_no_liar_delays_the_request_for_a_few_blocks():
    hand, again = miner(BLOCKS[:1], (A, B, B + 1)), B + 1
    hand.happens(Received(A, Heartbeat(b"?" * 32, 10**9)))
    assert not asked(hand.happens(Received(B, Heartbeat(BLOCKS[2].id, 2))))
    assert asked(hand.waits(3)) == [B]
    hand.happens(Disconnected(A, "closed"))
    batch(hand, B, BLOCKS[1:3])
    assert asked(hand.happens(Received(again, Heartbeat(b"?" * 32, 10**9)))) == [again]
    assert asked(hand.happens(Received(B, Heartbeat(BLOCKS[4].id, 4)))) == [B]
    batch(hand, B, BLOCKS[3:5])
    assert not asked(hand.happens(Received(B, LONGER))), "a long download still has one source"


def test_of_two_downloads_of_one_branch_the_slower_one_waits():
    hand = miner(BLOCKS[:1], (A, B))
    hand.happens(Received(A, LONGER))
    hand.happens(Received(B, LONGER))
    assert asked(hand.waits(3)) == [B]
    assert asked(batch(hand, B, BLOCKS[1:300]) + batch(hand, A, BLOCKS[1:300])) == [B]


def test_a_peer_whose_batch_was_overtaken_waits_twice_as_long():
    hand = miner(BLOCKS[:1], (A, B))
    hand.happens(Received(A, LONGER))
    hand.happens(Received(B, LONGER))
    hand.waits(3)
    batch(hand, A, BLOCKS[1:300])
    batch(hand, B, BLOCKS[1:300])
    assert [asked(hand.waits(5)), asked(hand.waits(1))] == [[], [B]]


def test_of_a_long_download_only_the_last_blocks_are_forwarded():
    hand = miner(BLOCKS[:1], echo_seconds=1000)
    hand.happens(Received(A, LONGER))
    batch(hand, A, BLOCKS[1:])
    hand.waits(1)
    assert {*hand.heights(1)} == {0, *range(667, 700)}, "a silent peer also gets the genesis"


def test_the_miner_pauses_only_while_a_long_download_extends_its_chain():
    hand = miner(BLOCKS[:1], mines=True)
    hand.happens(Received(A, LONGER))
    assert hand.core.searches, "a claim costs no work"
    batch(hand, A, BLOCKS[1:300])
    for _ in range(9):  # On a slow line, the next batch takes seconds.
        hand.waits(1)
        hand.happens(Received(A, LONGER))
        assert not hand.core.searches
    hand.waits(1)
    assert hand.core.searches
    assert hand.told(facts.MiningPaused) == [facts.MiningPaused("it downloads a longer chain")]


@pytest.mark.parametrize("end", ["the last block", "a lost connection", "a block of another"])
def test_the_pause_lasts_to_the_end_of_the_download_and_no_longer(end):
    hand = miner(BLOCKS[:1], mines=True)
    hand.happens(Received(A, LONGER))
    batch(hand, A, BLOCKS[1:-10])
    hand.waits(5)
    hand.hear_all(BLOCKS[-10:-1], A)
    hand.waits(5)
    assert not hand.core.searches
    if end == "the last block":
        batch(hand, A, BLOCKS[-1:])
    elif end == "a lost connection":
        hand.happens(Disconnected(A, "connection reset"))
    else:
        hand.hear(mined(b"another", hand.tip.id))
    assert hand.core.searches


@pytest.mark.parametrize("lead", [3, 40, 10**9])
def test_blocks_that_a_liar_mines_between_those_of_others_cause_no_pause(lead):
    hand = miner(BLOCKS[:1], mines=True)
    for height, block in enumerate(BLOCKS[1:200], 1):
        hand.happens(Received(A, Heartbeat(b"?" * 32, height + lead)))
        hand.hear(block, A if height % 20 else 1)
        assert hand.core.searches


def test_blocks_that_drip_after_a_long_download_keep_up_its_pause_for_ten_minutes_at_most():
    hand, searches = miner(BLOCKS[:1], mines=True), []
    hand.happens(Received(A, Heartbeat(b"?" * 32, 10**9)))
    batch(hand, A, BLOCKS[1:50])
    for block in BLOCKS[50:660]:
        hand.hear(block, A)
        hand.waits(1)
        searches.append(hand.core.searches)
    assert searches == [False] * 600 + [True] * 10


@pytest.mark.parametrize("is_stale", [False, True])
def test_an_own_block_interrupts_a_download_only_if_it_stays_on_the_chain(is_stale):
    hand = miner(BLOCKS[:1], mines=True)
    hand.happens(Received(A, LONGER))
    hand.hear_all(BLOCKS[1:20], A)
    hand.mine()
    hand.hear_all(chain(20, BLOCKS[19].id if is_stale else hand.tip.id, b"more"), A)
    assert hand.core.searches != is_stale


def test_a_peer_with_empty_answers_is_asked_less_and_less_often():
    hand, times = miner(BLOCKS[:1]), []
    for second in range(200):
        if asked(hand.happens(Received(A, LONGER)) + hand.waits(1)):
            times.append(second)
            hand.happens(Received(A, BatchEnd(ROOT)))
    assert times == [0, 1, 3, 7, 15, 31, 63, 123, 183]


def test_a_miner_without_a_beginning_asks_a_peer_with_the_same_tip_for_it():
    hand = miner([*BLOCKS[:2], *BLOCKS[20:22]])
    assert not asked(hand.happens(Received(A, Heartbeat(BLOCKS[21].id, 3, is_whole=False))))
    effects = hand.happens(Received(A, Heartbeat(BLOCKS[21].id, 21)))
    assert messages(effects, AskBlocks) == [(A, AskBlocks((BLOCKS[1].id, BLOCKS[0].id)))]
    assert told(batch(hand, A, BLOCKS[2:22]), facts.BeginningFound)


def test_the_download_of_a_beginning_goes_on_when_it_outweighs_the_adopted_branch():
    hand = miner([*BLOCKS[:2], *BLOCKS[680:699]])
    hand.happens(Received(A, LONGER))
    hand.hear_all([*BLOCKS[2:300], BLOCKS[699]], A)
    ((_, request),) = messages(hand.happens(Received(A, BatchEnd(BLOCKS[299].id))), AskBlocks)
    assert max(hand.core.tree.entry(id_).height for id_ in request.locator) == 299
    assert BLOCKS[699].id not in request.locator


def test_the_datagrams_of_a_caller_that_then_fetches_our_chain_are_not_adopted():
    hand = miner(BLOCKS[:100], peers=0)
    hand.hear_all(chain(20, b"?" * 32, b"student"), STRANGER)
    hand.waits(5)
    hand.happens(Received(A, AskBlocks(())))
    hand.waits(100)
    assert hand.stands_on(BLOCKS[99])


def test_a_third_party_miner_is_answered_by_the_peer_whose_blocks_we_fetched():
    hand = miner(BLOCKS[:2], peers=2, uniform=False)
    hand.hear(BLOCKS[1], peer=2)
    hand.hear_all(BLOCKS[2:5], A)
    effects = hand.hear(mined(b"late", BLOCKS[1].id), peer=1) + hand.waits(0.5)
    assert 1 not in dict(sent(effects))


def test_a_newcomer_adopts_the_chain_of_a_peer_that_lacks_the_beginning():
    hand, claim = miner([]), Heartbeat(BLOCKS[29].id, 9, is_whole=False)
    hand.happens(Received(A, claim))
    batch(hand, A, BLOCKS[20:30])
    for _ in range(31):
        assert not asked(hand.happens(Received(A, claim)) + hand.waits(1))
    assert hand.stands_on(BLOCKS[29])


def test_a_claim_without_blocks_delays_no_adoption():
    hand = miner([], mines=True, uniform=False)
    hand.hear_all(BLOCKS[20:30])
    while not hand.core.searches and hand.now < 200:
        hand.happens(Received(A, LONGER))
        hand.waits(1)
    assert hand.now == LISTENING_SECONDS
    assert hand.stands_on(BLOCKS[29])


# Calls.


@pytest.mark.parametrize("block", [BLOCKS[-1], BLOCKS[0]], ids=["ahead", "behind"])
def test_a_datagram_of_another_chain_causes_a_call_and_no_datagram(block):
    hand = with_known_peer(BLOCKS[:5])
    effects = hand.hear(block)
    assert (dials(effects), sent(effects)) == (["host-1:5000"], [])


def test_after_a_failed_call_blocks_are_questions_again():
    hand = with_known_peer(BLOCKS[:5])
    hand.hear(BLOCKS[-1])
    hand.happens(Disconnected(0, "refused", "host-1:5000"))
    assert sent(hand.hear(BLOCKS[-1]))[0] == (1, BLOCKS[4].announcement)


def test_a_call_waits_for_a_hello_that_a_full_line_delays():
    hand = with_known_peer(BLOCKS[:5])
    hand.hear(BLOCKS[-1])
    call(hand, B, "10.0.0.1:5000", "host-1:5000")
    for _ in range(8):
        effects = hand.hear(BLOCKS[-1]) + hand.waits(1)
        assert not closed(effects)
        assert dict(sent(effects))[1] == BLOCKS[4].announcement, "an echo, and no locator"


def test_calls_to_absent_peers_do_not_delay_the_call_to_one_that_is_back():
    hand = miner(BLOCKS[:5], callers=(), peers=100, calls=True)
    assert len(dials(hand.waits(6))) == CALLS_MAX
    assert dials(hand.hear(BLOCKS[-1], peer=100)) == ["host-100:5000"]


def test_an_unknown_peer_that_is_back_is_called_at_once_and_only_once():
    """Until it answers, it counts as a third-party miner."""
    hand = miner(BLOCKS[:5], callers=(), peers=1, calls=True, uniform=False)
    for _ in range(40):
        if dials(hand.waits(1)):
            hand.happens(Disconnected(0, "refused", "host-1:5000"))
    assert dials(hand.hear(BLOCKS[5]) + hand.waits(1)) == ["host-1:5000"]
    hand.happens(Disconnected(0, "refused", "host-1:5000"))
    assert not dials(hand.hear(BLOCKS[6]) + hand.waits(3))


def test_a_call_stays_open_during_a_download_and_the_peer_gets_no_datagram():
    hand = with_known_peer(BLOCKS[:5])
    hand.hear(BLOCKS[-1])
    call(hand, B, "10.0.0.1:5000", "host-1:5000")
    hand.happens(Received(B, Hello()))
    for _ in range(20):
        effects = hand.happens(Received(B, LONGER)) + hand.hear(BLOCKS[-1]) + hand.waits(1)
        assert not closed(effects)
        assert not sent(effects)
    batch(hand, B, BLOCKS[5:])
    assert B in closed(hand.waits(3))
    assert not hand.told(facts.PeerConnected)


# Peers that take no requests.


def test_the_answer_to_our_answer_is_not_answered():
    hand = miner(BLOCKS, callers=(), echo_seconds=1000)
    hand.hear(BLOCKS[-1])
    assert not sent(hand.hear(BLOCKS[0], STRANGER)), "the peer has our chain"
    assert len(sent(hand.hear(BLOCKS[0]))) == 32, "it may lack the beginning"
    assert sent(hand.hear(BLOCKS[32]))[0] == (1, BLOCKS[33].announcement)
    hand.waits(1)
    assert not sent(hand.hear_all(BLOCKS[34:66]))


def test_the_genesis_that_a_peer_echoes_with_our_tip_is_answered_once():
    hand = miner(BLOCKS, callers=(), echo_seconds=1000)
    for _ in range(100):
        hand.hear_all([BLOCKS[-1], BLOCKS[0]])
        hand.waits(1)
    assert len(sent(hand.effects)) == 32


def test_the_rest_of_a_branch_that_a_peer_has_left_is_not_adopted():
    hand = miner(BLOCKS[:10], callers=())
    hand.hear_all([*chain(20, b"?" * 32, b"theirs"), BLOCKS[9]])
    hand.waits(100)
    assert hand.stands_on(BLOCKS[9])


def test_a_new_orphan_does_not_begin_the_download_again():
    hand = miner([BLOCKS[0], *chain(500, BLOCKS[0].id, b"ours")], callers=(), echo_seconds=1000)
    hand.hear_all([BLOCKS[-2], *BLOCKS[1:33]])
    hand.waits(2)
    assert sent(hand.hear(BLOCKS[-1]))[0] == (1, BLOCKS[32].announcement)


def test_a_long_tip_is_echoed_rarely_and_its_sender_is_not_silent():
    long = mined(bytes(4096))
    hand = miner([long], callers=(), calls=True)
    effects = [effect for _ in range(10) for effect in hand.hear(long) + hand.waits(15)]
    assert len(sent(effects)) == 10
    assert not dials(effects)


# Alone.


def test_a_miner_says_once_that_it_hears_no_peer_and_once_that_it_does():
    hand = Hand(peers=2, calls=True, uniform=False, mines=True, genesis=True, target=EASY)
    hand.mine()
    hand.mine()
    assert not told(hand.waits(14), facts.NoPeerHeard)
    assert told(hand.waits(200), facts.NoPeerHeard) == [facts.NoPeerHeard(2)]
    assert hand.core.chain_share() == facts.ChainShare(1, 1, 1.0, alone=True)
    assert told(hand.hear(BLOCKS[0], STRANGER) + hand.waits(5), facts.PeerHeard)
    assert not hand.core.chain_share().alone


def test_a_program_that_accepts_a_call_and_sends_nothing_is_not_heard():
    hand = Hand(peers=1, calls=True, uniform=False)
    assert told(hand.waits(20), facts.NoPeerHeard)
    call(hand, A, "10.0.0.1:5000", "host-1:5000")
    assert not any(peer.heard for peer in hand.core.neighbours(hand.now))
    assert not told(hand.waits(5), facts.PeerHeard)
    assert told(hand.happens(Received(A, Hello())) + hand.waits(2), facts.PeerHeard)
