"""The core of a peer, by hand: what it says to whom, what it keeps, and whom it lets go."""

from __future__ import annotations

import hashlib
import random
import sys
from collections.abc import Callable, Iterable
from pathlib import Path

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from nonsuch.chain.tree import Invalid
from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.live.journal import Journal
from nonsuch.networks.peer import facts, messages, records
from nonsuch.networks.peer.block import Block, BlockForm, Header, Transaction, target_of_bits
from nonsuch.networks.peer.cli.requests import format_answer
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.server.client_requests import TOO_FAST, is_local
from nonsuch.networks.peer.server.join_options import parameters_of
from nonsuch.networks.peer.server.propagation import work_bytes
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.peer.statistics import NeighbourStatistics, PeerStatistics
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.node import (
    LOCAL,
    Cancel,
    Close,
    Connected,
    Dial,
    Disconnected,
    Effect,
    Emit,
    Erred,
    Finish,
    Persist,
    Received,
    Search,
    Searched,
    Send,
    Started,
    Stopping,
)
from nonsuch.support.basics.token_buckets import Budget
from nonsuch.work.nonce import Raw
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import Target
from tests.helpers.threads import traced_memory
from tests.networks.bench import Bench
from tests.networks.peer.blocks import make_blocks
from tests.networks.peer.own_strategies import MESSAGES

UNIX = 1_700_000_000.0
WORK = 16
TARGET = Target.from_work(WORK)


def transaction(number: int) -> Transaction:
    return Transaction("abcd1234", f"number {number}", number)


class Desk(Bench[Peer]):
    """A peer, and those that talk to it."""

    def __init__(self, *kept: object, **settings: object) -> None:
        super().__init__(Peer(made(**settings), random.Random(0), UNIX))
        self.started = self.happens(Started(kept))
        self.number = 0

    @property
    def peer(self) -> Peer:
        return self.core

    def hears(self, peer: int, message: object) -> list[Effect]:
        return self.happens(Received(peer, message))

    def joined(self, role: str = "peer", address: str = "10.0.0.1:5") -> int:
        """The number of one more connection, that has said hello."""
        self.number += 1
        self.happens(Connected(self.number, address, "nonsuch"))
        genesis, node = self.peer.ledger.genesis.id, bytes([self.number])
        hello = messages.Hello("peer", genesis, node, "p")
        effects = self.hears(self.number, hello if role == "peer" else messages.Hello("client"))
        assert isinstance(sent(effects, self.number)[0], messages.Welcome)
        return self.number

    def submits(self, *numbers: int) -> list[Effect]:
        effects = []
        for number in numbers:
            request = messages.SubmitTransaction("abcd1234", f"number {number}", number)
            effects += self.hears(LOCAL, request)
        return effects

    def statistics(self) -> PeerStatistics:
        return self.peer.statistics(self.now)


def made(**settings: object) -> PeerSettings:
    return msgspec.structs.replace(PeerSettings(target=TARGET, mines=False), **settings)


def sent(effects: Iterable[Effect], peer: int) -> list[object]:
    return [each.message for each in effects if isinstance(each, Send) and each.peer == peer]


def of[T](kind: type[T], effects: Iterable[Effect]) -> list[T]:
    return [each for each in effects if isinstance(each, kind)]


def told(effects: Iterable[Effect]) -> list[object]:
    return [each.fact for each in effects if isinstance(each, Emit)]


def announced(*blocks: Block) -> list[messages.AnnounceBlock]:
    return [messages.AnnounceBlock(block.form) for block in blocks]


# Who is there.


def test_neighbours_are_called_until_they_answer_and_people_hear_of_it_once() -> None:
    desk = Desk(neighbours=("a", "b"))
    assert of(Dial, desk.started) == [Dial("a"), Dial("b")]
    first = desk.happens(Disconnected(0, "refused", address="a"))
    assert told(first) == [facts.NeighbourLost("a", "refused")]
    attempts = 1
    while attempts < 10:
        effects = desk.ticks()
        if Dial("a") in effects:
            attempts += 1
            assert told(desk.happens(Disconnected(0, "refused", address="a"))) == []
    assert desk.now < 60, "it is tried every five seconds at least"
    effects = desk.happens(Connected(1, "a:1", "nonsuch", "a"))
    assert sent(effects, 1) == [
        messages.Hello("peer", desk.peer.ledger.genesis.id, desk.peer.node, "peer")
    ]
    effects = desk.hears(1, messages.Welcome(b"a", "anna"))
    assert facts.NeighbourReached("a", "anna", 10) in told(effects)
    assert isinstance(sent(effects, 1)[0], messages.Heartbeat)
    lost = desk.happens(Disconnected(1, "reset"))
    assert told(lost) == [facts.NeighbourLost("a", "reset", "anna")]


def test_a_neighbour_is_listed_once_and_also_while_it_is_away() -> None:
    desk = Desk(neighbours=("b:6000", "c:6000"))
    desk.happens(Connected(1, "10.0.0.2:6000", "nonsuch", "b:6000"))
    desk.hears(1, messages.Welcome(b"b", "p"))
    desk.number = 1
    again, other = desk.joined(address="10.0.0.2:41000"), desk.joined(address="10.0.0.9:41000")
    genesis = desk.peer.ledger.genesis.id
    beats = (each for each in sent(desk.waits(5.0), other) if isinstance(each, messages.Heartbeat))
    desk.hears(other, next(beats))
    known = [
        NeighbourStatistics("p", "b:6000", True, "", None),
        NeighbourStatistics("", "c:6000", False, "", None),
        NeighbourStatistics("p", "10.0.0.9:41000", True, genesis.hex(), 0),
    ]
    assert desk.peer.neighbours() == known
    for number in (1, again):
        desk.happens(Disconnected(number, "reset"))
    assert desk.peer.neighbours()[0] == NeighbourStatistics("p", "b:6000", False, "", None)


def test_a_silent_connection_is_closed() -> None:
    desk = Desk()
    desk.happens(Connected(1, "10.0.0.1:5", "nonsuch"))
    effects = desk.waits(7)
    assert Close(1, "no hello within 5 s") in effects


def test_a_peer_that_falls_silent_is_let_go_and_one_that_beats_is_not() -> None:
    desk = Desk()
    silent, alive = desk.joined(), desk.joined()
    closed = []
    for _ in range(8):
        effects = desk.waits(5)
        closed += of(Close, effects)
        desk.hears(alive, desk.peer._propagation.heartbeat())
    assert closed == [Close(silent, "silent for 30 s")]


@pytest.mark.parametrize(
    ("hello", "reason"),
    [
        (messages.Hello("peer", bytes(32), b"x"), "another network"),
        (
            messages.Hello("client", version=2),
            "version 1, committed rule, not nonsuch-peer version",
        ),
        (messages.Hello("client", rule="original"), "not nonsuch-peer version 1, original rule"),
    ],
)
def test_a_peer_that_cannot_take_part_is_told_why(hello: messages.Hello, reason: str) -> None:
    desk = Desk()
    desk.happens(Connected(1, "10.0.0.1:5", "nonsuch"))
    effects = desk.hears(1, hello)
    (refusal,) = sent(effects, 1)
    assert isinstance(refusal, messages.Refused)
    assert reason in refusal.reason
    assert of(Close, effects) == [Close(1, refusal.reason)]
    assert desk.hears(1, messages.Hello("client")) == [], "and is not heard any more"


def refusal_between(listener: dict[str, object], caller: dict[str, object]) -> tuple[str, str]:
    """What two peers with these settings log when one calls the other."""
    called, calling = Desk(**listener), Desk(neighbours=("a",), **caller)
    called.happens(Connected(1, "10.0.0.1:5", "nonsuch"))
    (hello,) = sent(calling.happens(Connected(1, "a:1", "nonsuch", "a")), 1)
    effects = called.hears(1, hello)
    wire = PeerWire(dialled=True)
    (refusal,) = wire.feed(wire.encode(*sent(effects, 1)))
    return told(effects)[0].reason, told(calling.hears(1, refusal))[0].reason


COINS = {"coins": True}


@pytest.mark.parametrize(
    ("listener", "caller", "change"),
    [
        ({"network": "class 3"}, {}, 'with --network "class 3"'),
        ({}, {"network": "other"}, "with --network nonsuch"),
        ({"target": Target(2**240 + 1)}, {}, f"with --target 0x{2**240:064x}"),
        (COINS | {"reward": 7}, {}, "with --coins --reward 7"),
        (COINS | {"block_seconds": 3}, COINS, "with --block-seconds 3"),
        (COINS, COINS | {"retarget": "none"}, "with --retarget wtema"),
        ({}, COINS | {"reward": 7}, "without --coins"),
        ({"network": "b"}, COINS, "without --coins and with --network b"),
    ],
)
def test_a_refused_peer_names_the_options_that_would_fit(listener, caller, change) -> None:
    _, advice = refusal_between(listener, caller)
    assert advice == f"it belongs to another network: start this peer {change} to join it"


@pytest.mark.parametrize(
    "name", ["$(id)", "`id`", 'a"; id', "a'b", "a\nid", "a\n", "=id", "--mine", "%A%", "x" * 999]
)
def test_no_peer_prints_a_name_that_is_unsafe_in_a_shell(name: str) -> None:
    reason, advice = refusal_between({"network": name}, {})
    assert "it runs with --network NAME --target 0x" in reason
    assert "with --network NAME to join it; ask its owner for NAME" in advice


@pytest.mark.parametrize(
    "lie", [{"retarget": "none; id"}, {"retarget": "none\n"}, {"reward": -1}, {"target": b"x"}]
)
def test_invalid_parameters_of_a_refusal_are_not_read(lie: dict[str, object]) -> None:
    true, wire = parameters_of(made()), PeerWire(dialled=True)
    with pytest.raises(RemoteProtocolError):
        wire.feed(wire.encode(messages.Refused("no", msgspec.structs.replace(true, **lie))))


def test_a_peer_that_calls_again_and_again_is_refused_each_time_but_logged_once() -> None:
    desk, logged = Desk(), []
    for number in range(1, 50):
        desk.happens(Connected(number, f"10.0.0.1:{number}", "nonsuch"))
        effects = desk.hears(number, messages.Hello("peer", bytes(32), b"x", "B"))
        assert len(of(Close, effects)) == len(sent(effects, number)) == 1
        logged += told(effects + desk.waits(5))
    assert [type(fact) for fact in logged] == [facts.PeerDropped]


def test_a_peer_that_was_given_its_own_address_does_not_talk_to_itself() -> None:
    desk = Desk(neighbours=("myself",))
    desk.happens(Connected(1, "127.0.0.1:1", "nonsuch", "myself"))
    desk.happens(Connected(2, "127.0.0.1:2", "nonsuch"))
    ledger = desk.peer.ledger
    hello = messages.Hello("peer", ledger.genesis.id, desk.peer.node)
    effects = desk.hears(2, hello)
    assert Close(2, "this peer has connected to itself") in effects
    effects += desk.hears(1, *sent(effects, 2))
    assert Close(1, "this peer has connected to itself") in effects
    for number in (1, 2):
        effects += desk.happens(Disconnected(number, "it hung up"))
    effects += desk.waits(100)
    assert [type(fact) for fact in told(effects)] == [facts.NeighbourIsSelf]
    assert of(Dial, effects) == []


def test_a_status_lists_the_neighbours_that_fit_into_it() -> None:
    desk = Desk(neighbours=tuple(f"{'h' * 250}:{6000 + number}" for number in range(30)))
    (status,) = sent(desk.hears(LOCAL, messages.AskStatus()), LOCAL)
    assert len(status.statistics) <= messages.STATUS_BYTES_MAX
    _, *listed, last, _warning = format_answer(status).splitlines()
    assert listed[0] == f"  a peer at {'h' * 250}:6000: not connected"
    assert last == f"  and {30 - len(listed)} more"


def test_there_is_room_for_so_many() -> None:
    desk = Desk(connections_max=2)
    desk.joined()
    desk.joined("client")
    effects = desk.happens(Connected(3, "10.0.0.1:5", "nonsuch"))
    assert of(Close, effects) == [Close(3, "connection limit reached (2)")]


def test_a_neighbour_that_refuses_this_peer_says_why() -> None:
    desk = Desk(neighbours=("a",))
    desk.happens(Connected(1, "a:1", "nonsuch", "a"))
    effects = desk.hears(1, messages.Refused("another network"))
    assert of(Close, effects) == [Close(1, "it says: another network")]


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"neighbours": tuple(map(str, range(65)))}, "65 neighbours are configured; the limit is"),
        ({"neighbours": ("a", "b"), "neighbour_names": ("x",)}, "2 neighbours have 1 names: give"),
        ({"neighbours": ("a", "a")}, "a neighbour is configured twice"),
        ({"target": Target(1)}, r"the target is too hard: a block may take at most 2\*\*63 hashes"),
    ],
)
def test_impossible_settings_are_refused(settings: dict[str, object], reason: str) -> None:
    with pytest.raises(LocalError, match=reason):
        PeerSettings(**settings)


def test_a_peer_that_asks_without_end_gets_answers_at_a_limited_rate() -> None:
    desk = Desk()
    peer = desk.joined()
    desk.submits(1)
    for question, answers in (
        (messages.AskTransactions(b""), 200),
        (messages.AskBlocks((bytes(32),) * 64), 40_000 // 65),
    ):
        for _ in range(answers):
            assert len(sent(desk.hears(peer, question), peer)) == 1
        assert desk.hears(peer, question) == []
    genesis = desk.peer.ledger.genesis.id
    desk.hears(peer, messages.AskBlocks((bytes(32),) * (40_000 % 65 - 1)))
    assert desk.hears(peer, messages.AskHeaders((genesis,))) == []
    desk.now += 1.0
    assert sent(desk.hears(peer, messages.AskHeaders((genesis,))), peer) == [messages.Headers(())]


def test_what_is_out_of_place_ends_the_connection() -> None:
    desk = Desk()
    peer, client = desk.joined(), desk.joined("client")
    assert of(Close, desk.hears(peer, messages.AskStatus())) == [
        Close(peer, "unexpected message from a peer: AskStatus")
    ]
    assert of(Close, desk.hears(client, messages.Headers(()))) == [
        Close(client, "unexpected message from a client: Headers")
    ]
    other = desk.joined()
    assert of(Close, desk.happens(Erred(other, 1000, "garbage"))) == [Close(other, "garbage")]
    assert desk.statistics().dropped == 3


# Transactions.


def test_a_transaction_is_accepted_when_it_is_on_disk_and_relayed_once() -> None:
    desk = Desk()
    one, other, client = desk.joined(), desk.joined(), desk.joined("client")
    effects = desk.hears(client, messages.SubmitTransaction("abcd1234", "hello"))
    (kept,) = of(Persist, effects)
    assert isinstance(kept.record, records.TransactionPooled)
    accepted = kept.record.transaction
    assert (accepted.sender, accepted.content) == ("abcd1234", "hello")
    assert accepted.timestamp == int(UNIX * 10**6)
    verdict = Send(client, messages.Verdict(True))
    assert effects.index(kept) < effects.index(verdict)
    passed_on = messages.Transactions((accepted,))
    assert (sent(effects, one), sent(effects, other)) == ([passed_on], [passed_on])
    assert desk.hears(one, passed_on) == [], "it comes back, and goes no further"
    fresh = messages.Transactions((accepted, transaction(1)))
    effects = desk.hears(one, fresh)
    assert sent(effects, one) == []
    assert sent(effects, other) == [messages.Transactions((transaction(1),))]


def test_the_same_words_twice_are_two_transactions_unless_the_client_says_when() -> None:
    desk = Desk()
    for _ in range(3):
        desk.hears(LOCAL, messages.SubmitTransaction("abcd1234", "hello"))
    assert desk.statistics().waiting == 3
    again = messages.SubmitTransaction("abcd1234", "hello", 77)
    answers = [sent(desk.hears(LOCAL, again), LOCAL) for _ in range(2)]
    assert answers == [
        [messages.Verdict(True)],
        [messages.Verdict(True)],
    ]
    assert desk.statistics().waiting == 4


def test_an_invalid_transaction_of_a_client_is_rejected() -> None:
    desk = Desk()
    client = desk.joined("client")
    effects = desk.hears(client, messages.SubmitTransaction("abcd1234", "a|b"))
    (verdict,) = sent(effects, client)
    assert isinstance(verdict, messages.Verdict)
    assert not verdict.accepted
    assert "a bar" in verdict.reason
    assert of(Close, effects) == []


def test_and_costs_a_peer_its_connection() -> None:
    desk = Desk()
    peer = desk.joined()
    message = messages.Transactions((transaction(1), Transaction("nobody", "", 1), transaction(2)))
    effects = desk.hears(peer, message)
    assert len(of(Close, effects)) == 1
    assert [each.record for each in of(Persist, effects)] == [
        records.TransactionPooled(transaction(1))
    ]


def test_a_flood_fills_the_pool_and_no_more() -> None:
    desk = Desk(waiting_max=100)
    flooder, other = desk.joined(), desk.joined()
    passed_on = 0
    for batch in range(100):
        numbers = range(256 * batch, 256 * (batch + 1))
        effects = desk.hears(flooder, messages.Transactions(tuple(map(transaction, numbers))))
        for message in sent(effects, other):
            assert isinstance(message, messages.Transactions)
            passed_on += len(message.transactions)
    assert desk.statistics().waiting == passed_on == 100
    (verdict,) = sent(desk.submits(10**9), LOCAL)
    assert verdict == messages.Verdict(
        False, "100 transactions are in the mempool; there is no room for more"
    )


def test_pools_are_reconciled_by_what_is_missing() -> None:
    desk = Desk()
    peer = desk.joined()
    desk.submits(1, 2, 3)
    tip = desk.peer.ledger.tip
    other = Desk()
    other.submits(2, 3, 4)
    theirs = other.peer._propagation.heartbeat()
    assert theirs.tip == tip.block.id
    (question,) = sent(desk.hears(peer, theirs), peer)
    assert isinstance(question, messages.AskTransactions)
    assert len(question.known) == 3 * 8
    asker = other.joined()
    assert sent(other.hears(asker, question), asker) == [messages.Transactions((transaction(4),))]
    desk.hears(peer, messages.Transactions((transaction(4),)))
    other.submits(1)
    assert desk.hears(peer, other.peer._propagation.heartbeat()) == [], (
        "now there is nothing to say"
    )


@pytest.mark.parametrize(("lead", "is_asked"), [(64, True), (65, False)])
def test_a_peer_that_is_far_behind_is_not_asked_for_its_mempool(lead: int, is_asked: bool) -> None:
    desk, behind = Desk(), Desk()
    peer = desk.joined()
    for block in make_blocks(desk.peer.ledger.genesis, lead):
        desk.hears(peer, messages.AnnounceBlock(block.form))
    assert desk.peer.ledger.tip.height == lead
    behind.submits(1)
    questions = sent(desk.hears(peer, behind.peer._propagation.heartbeat()), peer)
    assert questions == [messages.AskTransactions(b"")] * is_asked


# Blocks.


def test_a_block_goes_round_and_onto_the_disk_and_takes_its_transactions_along() -> None:
    desk = Desk()
    one, other = desk.joined(), desk.joined()
    desk.submits(1, 2, 3, 4, 5, 6)
    five = [transaction(number) for number in range(1, 6)]
    (block,) = make_blocks(desk.peer.ledger.genesis, 1, transactions=five)
    effects = desk.hears(one, messages.AnnounceBlock(block.form))
    assert (sent(effects, one), sent(effects, other)) == ([], announced(block))
    kept = of(Persist, effects)
    assert kept[0].record == records.BlockKept.of(block)
    assert [each.subject for each in kept[1:]] == [
        records.transaction_subject(key) for key in block.keys
    ]
    assert all(each.record is None and each.replaces for each in kept[1:])
    assert desk.statistics().waiting == 1, "the sixth waits"
    assert desk.hears(other, messages.AnnounceBlock(block.form)) == []


@pytest.mark.parametrize("fault", ["work", "root", "double"])
def test_a_block_that_breaks_a_rule_ends_the_connection_and_leaves_no_trace(fault: str) -> None:
    desk = Desk()
    peer, other = desk.joined(), desk.joined()
    first, second = make_blocks(desk.peer.ledger.genesis, 2)
    desk.hears(other, messages.AnnounceBlock(first.form))
    form = second.form
    if fault == "work":
        target = target_of_bits(first.header.bits)
        prefix = form.header[:-8]
        nonces = (bytes(6) + bytes(pair) for pair in zip(range(256), range(256), strict=True))
        lazy = next(
            each
            for nonce in nonces
            if not target.admits((each := type(first.header)(prefix + nonce)).rank)
        )
        form = type(form)(lazy.data, form.transactions)
    elif fault == "root":
        form = type(form)(form.header, form.transactions[::-1])
    else:
        (again,) = make_blocks(first, 1, transactions=first.transactions)
        form = again.form
    effects = desk.hears(peer, messages.AnnounceBlock(form))
    assert len(of(Close, effects)) == 1
    assert of(Persist, effects) == []
    assert desk.peer.ledger.tip.block is not second
    assert desk.statistics().height == 1


def test_a_peer_that_is_behind_is_told_where_we_are() -> None:
    desk = Desk()
    ahead, behind = desk.joined(), desk.joined()
    main = make_blocks(desk.peer.ledger.genesis, 2)
    for block in main:
        desk.hears(ahead, messages.AnnounceBlock(block.form))
    (side,) = make_blocks(desk.peer.ledger.genesis, 1, "side")
    (beat,) = sent(desk.hears(behind, messages.AnnounceBlock(side.form)), behind)
    assert isinstance(beat, messages.Heartbeat)
    assert (beat.height, beat.tip) == (2, main[-1].id)
    assert beat.work == work_bytes(3 * main[0].work), "the genesis counts as one"


# Mining.


def test_five_wait_and_are_searched_for_until_something_changes() -> None:
    desk = Desk(mines=True)
    peer = desk.joined()
    assert of(Search, desk.submits(1, 2, 3, 4)) == []
    (search,) = of(Search, desk.submits(5))
    assert search.puzzle.nonce == Raw(8, "big")
    assert of(Search, desk.submits(6)) == [], "the sixth waits, and does not disturb"
    (block,) = make_blocks(desk.peer.ledger.genesis, 1)
    effects = desk.hears(peer, messages.AnnounceBlock(block.form))
    assert of(Cancel, effects) == [Cancel(search.task)]
    (again,) = of(Search, effects)
    assert again.puzzle.prefix[4:36] == block.id
    assert again.task > search.task
    assert again.nonces != search.nonces, "two miners begin at different nonces"


def proof(puzzle: Puzzle, target: Target, first: int = 0) -> int:
    return next(n for n in range(first, first + 10_000) if target.admits(puzzle.prove(n).rank))


def test_a_search_that_ends_makes_a_block() -> None:
    desk = Desk(mines=True)
    peer = desk.joined()
    (search,) = of(Search, desk.submits(1, 2, 3, 4, 5))
    nonce = proof(search.puzzle, target_of_bits(desk.peer.ledger.bits))
    effects = desk.happens(Searched(search.task, nonce + 1, (nonce,)))
    tip = desk.peer.ledger.tip
    assert tip.height == 1
    assert sent(effects, peer) == announced(tip.block)
    assert facts.BlockMined(tip.block.id.hex(), tip.block.parent.hex(), 1, nonce) in told(effects)
    assert desk.happens(Searched(search.task, nonce + 1, (nonce,))) == []


def test_a_client_mines_too() -> None:
    desk = Desk()
    client = desk.joined("client")
    (nothing,) = sent(desk.hears(client, messages.AskTemplate()), client)
    assert nothing == messages.Template(0, 1, b"", desk.peer.ledger.bits, 0)
    desk.submits(1, 2, 3, 4, 5)
    (template,) = sent(desk.hears(client, messages.AskTemplate()), client)
    assert isinstance(template, messages.Template)
    puzzle = Puzzle(prefix=template.prefix, nonce=Raw(8, "big"))
    target = Target.from_bits(template.bits)
    good = proof(puzzle, target)
    bad = next(n for n in range(100) if not target.admits(puzzle.prove(n).rank))

    def offered(number: int, nonce: int) -> tuple[bool, str]:
        (reward,) = sent(desk.hears(client, messages.OfferProof(number, nonce)), client)
        assert isinstance(reward, messages.Reward)
        return reward.accepted, reward.reason

    assert offered(99, good) == (False, "unknown or expired template; ask for a new one")
    assert not offered(template.number, bad)[0]
    assert offered(template.number, 2**64) == (False, f"the nonce {2**64} has more than 64 bits")
    assert desk.statistics().height == 0
    assert offered(template.number, good) == (True, "")
    assert offered(template.number, good) == (False, "another block was first")
    assert (desk.statistics().height, desk.statistics().mined) == (1, 1)


# What people ask.


def test_a_client_is_shown_the_chain_and_how_the_peer_stands() -> None:
    desk = Desk()
    peer, client = desk.joined(), desk.joined("client")
    blocks = make_blocks(desk.peer.ledger.genesis, 3)
    for block in blocks:
        desk.hears(peer, messages.AnnounceBlock(block.form))
    forms = [block.form for block in (desk.peer.ledger.genesis, *blocks)]
    asked = [messages.AskChain(0, 100), messages.AskChain(2, 1), messages.AskChain(2**63, 2**63)]
    shown = [sent(desk.hears(client, each), client)[0] for each in asked]
    assert shown == [
        messages.Chain(0, 3, tuple(forms)),
        messages.Chain(2, 3, (forms[2],)),
        messages.Chain(4, 3, ()),
    ]
    (status,) = sent(desk.hears(client, messages.AskStatus()), client)
    assert isinstance(status, messages.Status)
    read = msgspec.json.decode(status.statistics, type=PeerStatistics)
    assert (read.height, read.peers, read.connections) == (3, 1, 2)


def test_only_clients_on_the_same_machine_may_stop_it() -> None:
    desk = Desk()
    stranger = desk.joined("client", "192.0.2.1:4000")
    effects = desk.hears(stranger, messages.Stop())
    assert of(Finish, effects) == []
    (refusal,) = sent(effects, stranger)
    assert isinstance(refusal, messages.Stopped)
    assert "same machine" in refusal.reason
    neighbour = desk.joined("client", "127.0.0.1:4000")
    assert of(Finish, desk.hears(neighbour, messages.Stop())) == [Finish()]
    assert of(Finish, desk.hears(LOCAL, messages.Stop())) == [Finish()]
    desk.happens(Stopping())
    assert desk.peer.deadline() is None


@pytest.mark.parametrize(
    ("address", "loopback"),
    [
        ("127.0.0.1:5", True),
        ("127.1.2.3:5", True),
        ("::1:5", True),
        ("[::1]:5", True),
        ("10.0.0.1:5", False),
        ("localhost.evil.example:5", False),
        ("", False),
    ],
)
def test_what_is_the_same_machine(address: str, loopback: bool) -> None:
    assert is_local(address) is loopback


def test_a_client_may_send_a_thousand_transactions_at_once_and_still_ask() -> None:
    desk = Desk()
    client = desk.joined("client")
    for number in range(1000):
        effects = desk.peer.handle(
            Received(client, messages.SubmitTransaction("abcd1234", f"{number}")), desk.now
        )
        assert sent(effects, client) == [messages.Verdict(True)]
    assert isinstance(*sent(desk.hears(client, messages.AskStatus()), client), messages.Status)


def test_what_a_client_asks_too_fast_is_refused_in_its_place(monkeypatch) -> None:
    monkeypatch.setattr(
        "nonsuch.networks.peer.server.shared_state.Budget", lambda rate, _: Budget(rate, 200)
    )
    desk = Desk()
    client = desk.joined("client")
    said = [messages.SubmitTransaction("abcd1234", f"number {each}") for each in range(230)]
    verdicts = [verdict for each in said for verdict in sent(desk.hears(client, each), client)]
    assert [verdict.accepted for verdict in verdicts] == [True] * 200 + [False] * 30
    assert "wait a second, and send this request again" in verdicts[-1].reason
    assert (desk.statistics().accepted, desk.statistics().refused) == (200, 30)
    desk.now += 1.0
    assert sent(desk.hears(client, said[-1]), client) == [messages.Verdict(True)]


@pytest.mark.parametrize(
    ("question", "answer"),
    [
        (messages.OfferProof(1, 2), messages.Reward(False, TOO_FAST)),
        (messages.AskChain(0, 5), messages.Refused(TOO_FAST)),
        (messages.AskStatus(), messages.Refused(TOO_FAST)),
        (messages.AskTemplate(), messages.Refused(TOO_FAST)),
        (messages.Stop(), messages.Stopped(TOO_FAST)),
    ],
)
def test_every_question_has_a_refusal(question: messages.Request, answer: object) -> None:
    desk = Desk()
    client = desk.joined("client", "127.0.0.1:5")
    for _ in range(200):
        desk.hears(client, messages.AskStatus())
    assert desk.hears(client, question) == [Send(client, answer)]


def test_a_client_that_does_not_listen_to_refusals_is_let_go() -> None:
    desk = Desk()
    client = desk.joined("client")
    answers: list[object] = []
    while not of(Close, effects := desk.hears(client, messages.AskStatus())):
        answers += sent(effects, client)
        assert len(answers) < 1200
    assert [type(each) for each in answers].count(messages.Status) == 200


def test_a_chain_that_many_ask_for_is_encoded_once() -> None:
    desk = Desk()
    clients = [desk.joined("client") for _ in range(3)]
    question = messages.AskChain(0, 64)
    shown = [sent(desk.hears(each, question), each)[0] for each in clients]
    first, *others = (PeerWire(dialled=False).encode(each) for each in shown)
    assert all(other is first for other in others)


# Another life.


def test_a_peer_goes_on_from_its_records() -> None:
    desk = Desk()
    peer = desk.joined()
    main, side = (make_blocks(desk.peer.ledger.genesis, count) for count in (3, 2))
    effects = desk.submits(1, 2)
    for block in (*side, *main):
        effects += desk.hears(peer, messages.AnnounceBlock(block.form))
    disk: dict[str, list[object]] = {}
    for each in of(Persist, effects):
        kept = disk.setdefault(each.subject, [])
        if each.replaces:
            kept.clear()
        kept += [] if each.record is None else [each.record]
    coded = [
        records.decode_record(records.encode_record(record))
        for kept in disk.values()
        for record in kept
    ]
    again = Desk(*coded)
    before, after = desk.peer.ledger, again.peer.ledger
    assert after.tip.block.id == before.tip.block.id == main[-1].id
    assert after.digest == before.digest
    assert len(after.tree) == len(before.tree) == 6
    assert len(after.waiting) == 2 + 2 * 5
    assert facts.Restored(6, 3, 12, main[-1].id.hex()) in told(again.started)


def test_a_transaction_whose_block_reached_the_disk_first_does_not_wait_again() -> None:
    (block,) = make_blocks(Desk().peer.ledger.genesis, 1)
    confirmed = block.transactions[0]
    desk = Desk(records.BlockKept.of(block), records.TransactionPooled(confirmed))
    assert len(desk.peer.ledger.waiting) == 0
    subject = records.transaction_subject(confirmed.key)
    assert of(Persist, desk.started) == [Persist(subject, None, replaces=True)]


def read_back(*kept: records.BlockKept) -> list[object]:
    return [records.decode_record(records.encode_record(each)) for each in kept]


def by_an_earlier_version(block: Block) -> records.BlockKept:
    return records.BlockKept(block.data)


WRITTEN = pytest.mark.parametrize("written", [records.BlockKept.of, by_an_earlier_version])


def test_journals_are_read_as_they_were_written() -> None:
    (block,) = make_blocks(Desk().peer.ledger.genesis, 1)
    old = msgspec.msgpack.encode([0, block.form])
    assert records.encode_record(by_an_earlier_version(block)) == old
    assert records.decode_record(old) == by_an_earlier_version(block)
    sealed = b"\x94\x02" + block.data + b"\xc4\x28"
    sealed += b"".join(key[:8] for key in block.keys) + b"\xc4\x20"
    new = sealed + hashlib.sha256(sealed).digest()
    assert records.encode_record(records.BlockKept.of(block)) == new
    assert records.decode_record(new) == records.BlockKept.of(block)
    plain = msgspec.msgpack.decode(new)
    assert plain[0] == 2
    assert msgspec.convert(plain[1], BlockForm) == block.form


def test_no_bit_of_a_block_on_disk_can_be_spoiled() -> None:
    (block,) = make_blocks(Desk().peer.ledger.genesis, 1)
    good = records.encode_record(records.BlockKept.of(block))
    for at in range(8 * len(good)):
        spoiled = bytearray(good)
        spoiled[at // 8] ^= 1 << at % 8
        with pytest.raises(msgspec.DecodeError):
            records.decode_record(bytes(spoiled))
    for size in range(len(good)):
        with pytest.raises(msgspec.DecodeError):
            records.decode_record(good[:size])
    with pytest.raises(msgspec.DecodeError):
        records.decode_record(good + b"\0")


def test_nor_of_one_that_an_earlier_version_wrote_while_another_follows_it() -> None:
    hard = Target.from_work(2**12)
    first, second = make_blocks(Desk(target=hard).peer.ledger.genesis, 2)
    good = [records.encode_record(by_an_earlier_version(each)) for each in (first, second)]
    for at in range(8 * len(good[0])):
        spoiled = bytearray(good[0])
        spoiled[at // 8] ^= 1 << at % 8
        with pytest.raises((LocalError, msgspec.DecodeError)):
            Desk(*map(records.decode_record, (bytes(spoiled), good[1])), target=hard)
    for size in range(len(good[0])):
        with pytest.raises((LocalError, msgspec.DecodeError)):
            Desk(records.decode_record(good[0][:size]), target=hard)


def test_a_damaged_journal_says_where(tmp_path: Path) -> None:
    blocks = make_blocks(Desk().peer.ledger.genesis, 3)
    path = tmp_path / "peer.journal"
    kept = [records.encode_record(records.BlockKept.of(block)) for block in blocks]
    kept[2] = kept[2][:200] + bytes([kept[2][200] ^ 1]) + kept[2][201:]
    journal = Journal(path, kept.__getitem__, records.decode_record)
    for number in range(3):
        journal.commit([Persist(records.CHAIN_SUBJECT, number)])
    with pytest.raises(LocalError, match="damaged in line 4: the block does not match its digest"):
        journal.read()
    journal.close()


def test_a_journal_of_two_versions_is_one_chain() -> None:
    desk = Desk()
    blocks = make_blocks(desk.peer.ledger.genesis, 40)
    rng = random.Random(4)
    versions = [records.BlockKept.of, by_an_earlier_version]
    desk = Desk(*read_back(*(rng.choice(versions)(each) for each in blocks)))
    desk.peer.check_invariants()
    ledger = desk.peer.ledger
    assert ledger.tip.block.id == blocks[-1].id
    assert [entry.block.data for entry in ledger.tree][1:] == [block.data for block in blocks]
    assert all(ledger.is_confirmed(key) for block in blocks for key in block.keys)
    for repeated in (blocks[0], blocks[20], blocks[-1]):
        (again,) = make_blocks(blocks[-1], 1, transactions=repeated.transactions)
        with pytest.raises(LocalError, match=r"block 41 .*a transaction is already in block"):
            Desk(*map(by_an_earlier_version, (*blocks, again)))
        (change,) = ledger.connect(again, 1, UNIX)
        assert isinstance(change, Invalid)


def test_a_body_that_was_changed_on_disk_is_neither_used_nor_shown() -> None:
    """Its digest is right, as only somebody with our disk in his hands can make it."""
    first, second = make_blocks(Desk().peer.ledger.genesis, 2)
    keys = records.BlockKept.of(second).keys
    exchanged = Block.of(first.header, second.transactions).data
    for data in (exchanged, first.data[:-1], first.data + b"\0"):
        peer = Peer(made(), random.Random(0), UNIX)
        peer.handle(Started(tuple(read_back(records.BlockKept(data, keys)))), 0.0)
        assert peer.ledger.tip.block.id == first.id, "its header is good"
        peer.handle(Connected(1, "10.0.0.1:5", "nonsuch"), 0.0)
        peer.handle(Received(1, messages.Hello("peer", peer.ledger.genesis.id, b"x")), 0.0)
        damaged = f"journal is damaged: block {first.id.hex()}"
        if data is not exchanged:
            with pytest.raises(LocalError, match=damaged):
                peer.handle(Received(1, messages.AskBlocks((first.id,))), 0.0)
        with pytest.raises(LocalError, match=damaged):
            peer.handle(Received(LOCAL, messages.AskChain(0, 2)), 0.0)
        with pytest.raises(LocalError, match=damaged):
            peer.ledger.is_confirmed(second.keys[0])


def test_a_chain_of_an_earlier_version_that_says_something_twice_is_refused() -> None:
    (first,) = make_blocks(Desk().peer.ledger.genesis, 1)
    (again,) = make_blocks(first, 1, transactions=first.transactions)
    with pytest.raises(
        LocalError, match=r"block 2 of the journal.*a transaction is already in block 1"
    ):
        Desk(*map(by_an_earlier_version, (first, again)))
    five = [first.transactions[0]] * 5
    (twice,) = make_blocks(first, 1, transactions=five)
    with pytest.raises(LocalError, match=r"block 2 of the journal.*twice"):
        Desk(*map(by_an_earlier_version, (first, twice)))


@WRITTEN
def test_a_journal_may_have_a_block_twice(written: Callable[[Block], records.BlockKept]) -> None:
    first, second = make_blocks(Desk().peer.ledger.genesis, 2)
    desk = Desk(*map(written, (first, first, second, first)))
    assert desk.peer.ledger.tip.height == 2
    desk.peer.check_invariants()


@WRITTEN
def test_a_journal_that_is_not_valid_is_refused(
    written: Callable[[Block], records.BlockKept],
) -> None:
    good, other = Desk(), Desk(network="other")
    (foreign,) = make_blocks(other.peer.ledger.genesis, 1)
    first, second = make_blocks(good.peer.ledger.genesis, 2)
    (elsewhere,) = make_blocks(Desk(target=Target(2**255)).peer.ledger.genesis, 1)
    lazy = (
        Block.of(Header(first.header.data[:-8] + nonce.to_bytes(8, "big")), first.transactions)
        for nonce in range(100)
    )
    bad = next(each for each in lazy if not TARGET.admits(each.header.rank))
    for block, reason in [
        (foreign, "its parent is missing"),
        (second, "its parent is missing"),
        (elsewhere, "target bits"),
        (bad, "above the target"),
    ]:
        with pytest.raises(LocalError, match=f"block 1 of the journal.*{reason}"):
            Desk(written(block))


def test_nor_is_one_with_other_transactions() -> None:
    first, second = make_blocks(Desk().peer.ledger.genesis, 2)
    forged = Block.of(first.header, second.transactions)
    with pytest.raises(LocalError, match=r"block 1 of the journal.*root"):
        Desk(by_an_earlier_version(forged))
    with pytest.raises(LocalError, match="a transaction in the journal is invalid"):
        Desk(records.TransactionPooled(Transaction("nobody", "", 1)))


def test_a_block_that_was_opened_takes_a_kilobyte() -> None:
    rng = random.Random(3)
    parent, written = Desk().peer.ledger.genesis, []
    for height in range(2000):
        texts = ["x" * round(rng.triangular(4, 70, 31)) for _ in range(5)]
        five = [
            Transaction("abcd1234", text, int(UNIX * 1e6) + 5 * height + number)
            for number, text in enumerate(texts)
        ]
        (parent,) = make_blocks(parent, 1, transactions=five)
        written.append(records.encode_record(records.BlockKept.of(parent)))
    with traced_memory() as memory:
        before, _ = memory()
        desk = Peer(made(), random.Random(0), UNIX)
        desk.handle(Started(tuple(map(records.decode_record, written))), 0.0)
        held, most = memory()
    assert desk.ledger.tip.height == 2000
    # Since Python 3.15 a bytearray takes 40 bytes more, and the index has up to 4,096 of them.
    headers = 40 * 4096 if sys.version_info >= (3, 15) else 0
    assert held - before <= most - before <= 1024 * 2000 + headers


# Whatever they say.


@given(st.lists(st.tuples(st.integers(0, 5), MESSAGES), max_size=30), st.booleans())
def test_no_message_is_the_end_of_a_peer(said: list[tuple[int, object]], mines: bool) -> None:
    desk = Desk(neighbours=("a",), mines=mines)
    for role in ("peer", "peer", "client"):
        desk.joined(role)
    desk.happens(Connected(4, "10.0.0.1:5", "nonsuch"))
    desk.happens(Connected(5, "10.0.0.1:5", "nonsuch", "a"))
    for peer, message in said:
        desk.hears(peer, message)
    desk.waits(20)
    assert desk.statistics().height == 0
