"""A peer of the dialects: what the table says, whole chains, and what the original rule allows."""

from __future__ import annotations

import json
import random
import time
from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, timedelta, timezone, tzinfo
from functools import partial
from itertools import cycle, permutations
from pathlib import Path

import msgspec
import pytest

from nonsuch.errors import LocalError
from nonsuch.networks.peer import facts
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS
from nonsuch.networks.peer.cli.peer import _Protocol
from nonsuch.networks.peer.dialects import ledger as records
from nonsuch.networks.peer.dialects.messages import (
    ANSWER_BYTES_MAX,
    BLOCKS_MAX,
    Block,
    Chain,
    CloseConnection,
    Entry,
    GetChain,
    GetProof,
    Heartbeat,
    HeartbeatAnswer,
    Proof,
    Relayed,
    Reward,
    Transaction,
    Unacceptable,
    UpdateProof,
    Verdict,
)
from nonsuch.networks.peer.dialects.peer import DialectPeer
from nonsuch.networks.peer.dialects.pickle import PickleClientWire, PickleServerWire
from nonsuch.networks.peer.dialects.text import TextClientWire, TextServerWire
from nonsuch.networks.peer.original import current_hash, genesis
from nonsuch.networks.peer.original_chain import OriginalChain
from nonsuch.networks.peer.server.shared_state import PeerSession
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.node import (
    LOCAL,
    Cancel,
    Close,
    Connected,
    Dial,
    Disconnected,
    Effect,
    Emit,
    Finish,
    Persist,
    Received,
    Search,
    Searched,
    Send,
    Started,
    Stopping,
    Wire,
)
from nonsuch.sim.network import LAN, Wires
from nonsuch.sim.world import World
from nonsuch.support.basics.token_buckets import Budget
from nonsuch.work.presets import peer as original_puzzle
from tests.networks.bench import Bench

UNIX = 1_700_000_000.0
CYCLE = (5, 33, 155, 389, 227, 81, 196, 375, 301, 82, 363, 24, 387, 183, 100)
"""All proofs there are, in the order in which they come, for ever.
Source: tests/data/peer.json."""


def transaction(number: int) -> Transaction:
    return Transaction("abcd1234", f"number {number}")


def entry(number: int) -> Entry:
    return transaction(number).text, "2023-11-14 22:13:20.000000"


class Desk(Bench[DialectPeer]):
    """A peer, and those that talk to it."""

    def __init__(
        self,
        *kept: object,
        dialect: str = "pickle",
        neighbours: Sequence[str] = (),
        mines: bool = False,
        zone: tzinfo | None = UTC,
    ) -> None:
        settings = PeerSettings(mines=mines, neighbours=tuple(neighbours))
        super().__init__(DialectPeer(dialect, settings, random.Random(0), UNIX, zone))
        self.started = self.happens(Started(kept))
        self.number = 0

    @property
    def peer(self) -> DialectPeer:
        return self.core

    def hears(self, peer: int, message: object) -> list[Effect]:
        return self.happens(Received(peer, message))

    def asked(self, peer: int, request: object) -> object:
        """The answer to a request."""
        (answer,) = sent(self.hears(peer, request), peer)
        return answer

    def called(self, address: str = "10.0.0.1:5") -> int:
        """Somebody calls."""
        self.number += 1
        self.happens(Connected(self.number, address, self.peer._dialect))
        return self.number

    def calls(self, neighbour: str) -> int:
        """A neighbour answers our call."""
        self.number += 1
        effects = self.happens(Connected(self.number, f"{neighbour}:1", "pickle", neighbour))
        assert sent(effects, self.number) == [Heartbeat()]
        return self.number

    def says(self, *numbers: int) -> list[Effect]:
        return [each for number in numbers for each in self.hears(LOCAL, transaction(number))]

    @property
    def blocks(self) -> tuple[Block, ...]:
        return tuple(self.peer.chain.blocks)


def sent(effects: Iterable[Effect], peer: int) -> list[object]:
    return [each.message for each in effects if isinstance(each, Send) and each.peer == peer]


def of[T](kind: type[T], effects: Iterable[Effect]) -> list[T]:
    return [each for each in effects if isinstance(each, kind)]


def told(effects: Iterable[Effect]) -> list[object]:
    return [each.fact for each in effects if isinstance(each, Emit)]


def kept(effects: Iterable[Effect]) -> dict[str, object]:
    """What is on disk then."""
    disk: dict[str, object] = {}
    for each in of(Persist, effects):
        disk.pop(each.subject, None)
        if each.record is not None:
            disk[each.subject] = records.decode_record(records.encode_record(each.record))
    return disk


def chain(count: int, first: int = 0, dialect: str = "pickle") -> list[Block]:
    """A chain of so many blocks behind the genesis, told by somebody who has done no work."""
    built = OriginalChain(dialect, "2020-01-01 00:00:00.000000")
    numbers = iter(range(first, first + BLOCK_TRANSACTIONS * count))
    for _, proof in zip(range(count), cycle(CYCLE), strict=False):
        entries = [entry(next(numbers)) for _ in range(BLOCK_TRANSACTIONS)]
        built.append(built.next_block(entries, proof, "2020-01-01 00:00:00.000000"))
    return built.blocks


# What it answers.


def test_each_request_gets_the_answer_of_the_task() -> None:
    desk = Desk()
    client = desk.called()
    assert desk.asked(client, GetProof()) == Proof(100)
    assert desk.asked(client, transaction(1)) == Verdict(True)
    assert desk.asked(client, Unacceptable("tx|nobody|x")) == Verdict(False)
    for number in range(2, 7):
        assert desk.asked(client, transaction(number)) == Verdict(True)
    assert desk.asked(client, UpdateProof(6)) == Reward(False)
    assert desk.asked(client, UpdateProof(5)) == Reward(True)
    assert desk.asked(client, UpdateProof(5)) == Reward(False)
    assert desk.asked(client, GetProof()) == Proof(5)
    shown = desk.asked(client, GetChain())
    assert shown == Chain(desk.blocks)
    assert [block.index for block in desk.blocks] == [1, 2]
    texts = tuple(transaction(number).text for number in range(1, 6))
    assert desk.blocks[1].transactions == texts
    state = HeartbeatAnswer((entry(6),), desk.blocks, False, True)
    assert desk.asked(client, Heartbeat()) == desk.asked(client, Heartbeat()) == state
    peer = desk.called()
    assert desk.asked(peer, Heartbeat()) == state
    assert desk.asked(peer, Heartbeat()) == HeartbeatAnswer((entry(6),), None, False, True)
    answer = desk.asked(LOCAL, Heartbeat())
    assert isinstance(answer, HeartbeatAnswer)
    assert [text for text, _ in answer.pool] == [transaction(6).text], "the sixth waits"


def test_only_a_caller_that_may_be_a_published_neighbour_is_shown_no_pool() -> None:
    desk = Desk(neighbours=["a"], mines=True)
    desk.says(1)
    neighbour = desk.calls("a")
    desk.hears(neighbour, HeartbeatAnswer(None, desk.blocks, False, True))
    assert desk.asked(desk.called(), Heartbeat()).pool == (entry(1),), "all neighbours are ours"
    desk.happens(Disconnected(neighbour, "reset"))
    neighbour = desk.calls("a")
    desk.hears(neighbour, HeartbeatAnswer((), desk.blocks, False))
    peer, client = desk.called(), desk.called()
    assert desk.asked(peer, Heartbeat()).pool is None
    desk.asked(client, GetProof())
    assert desk.asked(client, Heartbeat()).pool == (entry(1),)
    desk.happens(Disconnected(neighbour, "reset"))
    assert desk.asked(peer, Heartbeat()).pool is None, "its own call has not ended"


def test_the_peer_s_own_user_hears_why() -> None:
    desk = Desk()
    assert "a bar (|)" in desk.asked(LOCAL, Unacceptable("tx|abcd1234|a|b")).reason
    assert "a sender and a content" in desk.asked(LOCAL, Unacceptable("tx|abcd1234")).reason
    desk = Desk(dialect="text")
    assert desk.asked(LOCAL, transaction(1)) == Verdict(True)
    assert "change its content" in desk.asked(LOCAL, transaction(1)).reason


def test_the_text_dialect_always_shows_its_chain() -> None:
    desk = Desk(dialect="text")
    client = desk.called()
    answers = [desk.asked(client, Heartbeat()) for _ in range(2)]
    assert answers == [HeartbeatAnswer(None, desk.blocks, False, True)] * 2


@pytest.mark.parametrize("dialect", ["pickle", "text"])
def test_a_transaction_is_on_disk_before_it_is_accepted(dialect: str) -> None:
    desk = Desk(dialect=dialect)
    client = desk.called()
    effects = desk.hears(client, transaction(1))
    (kept,) = of(Persist, effects)
    assert effects.index(kept) < effects.index(Send(client, Verdict(True)))
    assert len(desk.peer.waiting) == 1


def test_a_heartbeat_that_waits_for_neighbours_is_answered_before_the_next_request() -> None:
    desk = Desk(neighbours=["a"])
    desk.calls("a")
    client = desk.called()
    assert sent(desk.hears(client, Heartbeat()), client) == []
    heartbeat, proof = sent(desk.hears(client, GetProof()), client)
    assert heartbeat == HeartbeatAnswer(None, desk.blocks, False, True)
    assert proof == Proof(100)


def test_goodbye_ends_a_connection_and_from_the_same_machine_the_peer() -> None:
    desk = Desk()
    stranger, neighbour = desk.called("192.0.2.1:5"), desk.called("127.0.0.1:5")
    assert desk.hears(stranger, CloseConnection()) == [Close(stranger, "it says cc")]
    effects = desk.hears(neighbour, CloseConnection())
    assert of(Close, effects) == [Close(neighbour, "it says cc")]
    assert of(Finish, effects) == of(Finish, desk.hears(LOCAL, CloseConnection())) == [Finish()]
    desk.happens(Stopping())
    assert desk.peer.deadline() is None


def test_transactions_do_not_count_as_questions() -> None:
    desk = Desk()
    client = desk.called()
    assert {desk.asked(client, transaction(number)) for number in range(300)} == {Verdict(True)}
    assert desk.asked(client, GetChain()) == Chain(desk.blocks)


@pytest.mark.slow
def test_a_caller_has_the_time_to_read_a_long_chain_on_a_slow_line() -> None:
    desk = Desk(neighbours=["a"])
    desk.hears(desk.calls("a"), HeartbeatAnswer((), tuple(chain(1500)), True))
    desk.checks = False
    client, seconds = desk.called(), desk.peer.chain.size / 500
    desk.asked(client, GetChain())
    assert seconds > 700
    assert client not in [close.peer for close in of(Close, desk.waits(seconds - 1))]
    assert client in [close.peer for close in of(Close, desk.waits(2))]


def test_what_a_client_asks_too_fast_is_refused_in_its_place(monkeypatch) -> None:
    monkeypatch.setattr(
        "nonsuch.networks.peer.server.shared_state.Budget",
        lambda rate, burst: Budget(min(rate, 20), 200) if burst <= 10_000 else Budget(rate, burst),
    )
    desk = Desk()
    client = desk.called()
    verdicts = [desk.asked(client, transaction(number)) for number in range(230)]
    assert verdicts == [Verdict(True)] * 200 + [Verdict(False)] * 30
    for _ in range(200):
        desk.asked(client, GetProof())
    refusals = {
        GetChain(): Chain(()),
        Heartbeat(): HeartbeatAnswer((), None, False),
    }
    for request, refusal in refusals.items():
        assert desk.asked(client, request) == refusal
    desk.now += 1.0
    assert desk.asked(client, transaction(230)) == Verdict(True)
    while desk.asked(client, transaction(0)) == Verdict(True):
        pass
    assert of(Close, desk.hears(client, CloseConnection())) == [Close(client, "it says cc")]


def test_a_miner_program_that_asks_without_a_pause_gets_its_answers_later() -> None:
    """It would end if it were disconnected."""
    desk = Desk()
    miner, answers = desk.called(), 0
    while desk.now < 60:
        effects = desk.hears(miner, GetProof())
        while not sent(effects, miner):
            effects = desk.ticks()
        assert sent(effects, miner) == [Proof(100)]
        answers += 1
    assert 200 + 60 * 10 < answers < 200 + 60 * 40
    assert desk.peer.statistics(desk.now).dropped == 0
    while sent(desk.hears(miner, GetProof()), miner):
        pass
    effects = desk.hears(miner, UpdateProof(5))
    assert sent([*effects, *desk.ticks()], miner) == [Proof(100), Reward(True)], "in their order"
    for _ in range(1500):
        desk.hears(miner, GetProof())
    assert desk.peer.statistics(desk.now).dropped == 1, "it must wait for its answers"


@pytest.mark.parametrize(
    ("dialect", "wire"), [("pickle", PickleServerWire), ("text", TextServerWire)]
)
def test_a_chain_that_many_ask_for_is_printed_once(dialect: str, wire: Callable[[], Wire]) -> None:
    desk = Desk(dialect=dialect, neighbours=["a"])
    desk.hears(desk.calls("a"), HeartbeatAnswer((), tuple(chain(5, dialect=dialect)), True))
    shown = [wire().encode(desk.asked(desk.called(), GetChain())) for _ in range(3)]
    assert all(other is shown[0] for other in shown)


def test_a_client_is_shown_no_more_at_once_than_it_may_leave_unread() -> None:
    session = PeerSession(1, "10.0.0.1:5", 0.0, heard_at=0.0)
    shown = [session.may_ask(0.0, ANSWER_BYTES_MAX // 4) for _ in range(6)]
    assert shown == [True] * 4 + [False] * 2
    assert session.may_ask(1.0, ANSWER_BYTES_MAX), "the longest chain is shown after a second"


# What it asks.


def test_neighbours_are_asked_every_five_seconds_but_not_before_they_have_answered() -> None:
    desk = Desk(neighbours=["a", "b"])
    assert of(Dial, desk.started) == [Dial("a"), Dial("b")]
    desk.happens(Disconnected(0, "refused", address="b"))
    peer = desk.calls("a")
    assert sent(desk.waits(12), peer) == []
    desk.hears(peer, HeartbeatAnswer((), desk.blocks, False))
    assert sent(desk.waits(5), peer) == [Heartbeat()]
    assert Close(peer, "silent for 30 s") in desk.waits(40)


def test_what_waits_with_a_neighbour_waits_here_too() -> None:
    desk = Desk(neighbours=["a"])
    peer = desk.calls("a")
    desk.says(1)
    pool = (entry(1), entry(2), ("tx|nobody|x", "now"), ("gp", "now"), ("hello", "now"))
    desk.hears(peer, HeartbeatAnswer(pool, None, False))
    assert [text for text, _ in desk.peer.waiting] == [entry(1)[0], entry(2)[0]]


def test_a_longer_chain_is_taken_and_what_it_lacks_waits_again() -> None:
    desk = Desk(neighbours=["a"])
    peer = desk.calls("a")
    desk.says(*range(100, 106))
    desk.hears(LOCAL, UpdateProof(5))
    desk.says(0)
    effects = desk.hears(peer, HeartbeatAnswer((), tuple(chain(2)), True))
    assert len(desk.blocks) == 3
    waiting = [text for text, _ in desk.peer.waiting]
    assert waiting == [transaction(number).text for number in range(100, 106)]
    assert any(isinstance(fact, facts.Reorganised) for fact in told(effects))


def test_a_shorter_chain_is_not_looked_at_and_of_two_as_long_one_is_chosen() -> None:
    one, other = chain(2), chain(2, 50)
    tips = []
    for first, second in ((one, other), (other, one)):
        desk = Desk(neighbours=["a"])
        peer = desk.calls("a")
        desk.hears(peer, HeartbeatAnswer((), tuple(first), True))
        desk.hears(peer, HeartbeatAnswer((), tuple(second[:2]), True))
        assert desk.blocks[1:] == tuple(first[1:])
        desk.hears(peer, HeartbeatAnswer((), tuple(second), True))
        tips.append(desk.peer.chain.tip)
    assert tips[0] == tips[1]


def changed(block: Block, **fields: object) -> Block:
    return msgspec.structs.replace(block, **fields)


def edited(blocks: list[Block], at: int, **fields: object) -> list[Block]:
    return [*blocks[:at], changed(blocks[at], **fields), *blocks[at + 1 :]]


GOOD = chain(3)
TEXTS = GOOD[2].transactions

BAD = {
    "genesis": edited(GOOD, 0, proof=5),
    "full genesis": edited(GOOD, 0, transactions=TEXTS),
    "index": edited(GOOD, 2, index=4),
    "link": edited(GOOD, 2, previous_hash="0" * 64),
    "hash": edited(GOOD, 1, current_hash="0" * 64),
    "proof": edited(GOOD, 2, proof=34),
    "four": edited(GOOD, 2, transactions=TEXTS[:4], times=()),
    "six": edited(GOOD, 2, transactions=(*TEXTS, entry(99)[0]), times=()),
    "no transaction": edited(GOOD, 2, transactions=(*TEXTS[:4], "tx|nobody|x"), times=()),
    "hole": [GOOD[0], *GOOD[2:], GOOD[1]],
}


@pytest.mark.parametrize("fault", BAD)
def test_a_chain_that_breaks_a_rule_anywhere_is_not_taken(fault: str) -> None:
    desk = Desk(neighbours=["a"])
    peer = desk.calls("a")
    desk.hears(peer, HeartbeatAnswer((), tuple(chain(1)), True))
    before = desk.blocks
    effects = desk.hears(peer, HeartbeatAnswer((), tuple(BAD[fault]), True))
    assert desk.blocks == before
    assert of(Persist, effects) == []
    assert any(isinstance(fact, facts.ChainRefused) for fact in told(effects))
    desk.hears(peer, HeartbeatAnswer((), tuple(GOOD), True))
    assert desk.blocks[1:] == tuple(GOOD[1:])


# Published peers.

PUBLISHED = json.loads(
    (Path(__file__).parents[2] / "data" / "peer_published.json").read_text("utf-8")
)


def recorded(dialect: str) -> tuple[Block, ...]:
    """The chain that a published peer has shown, as our wire reads it."""
    if dialect == "pickle":
        wire, request = PickleClientWire(), Heartbeat()
        data = bytes.fromhex(PUBLISHED["pickle hb"])
    else:
        wire, request = TextClientWire(), GetChain()
        data = PUBLISHED["text pb"].encode()
    wire.encode(request)
    (answer,) = wire.feed(data)
    return answer.chain if dialect == "pickle" else answer.blocks


@pytest.mark.parametrize("dialect", ["pickle", "text"])
def test_a_chain_of_a_published_peer_is_taken_kept_and_told_as_it_is(dialect: str) -> None:
    desk = Desk(dialect=dialect, neighbours=["a"])
    shown = recorded(dialect)
    effects = desk.hears(desk.calls("a"), HeartbeatAnswer((), shown, False))
    assert desk.blocks == shown
    again = Desk(*kept(effects).values(), dialect=dialect)
    assert again.blocks == shown
    client, server = (make() for make in WIRES[dialect])
    client.encode(GetChain())
    assert client.feed(server.encode(Chain(again.blocks))) == [Chain(shown)]


@pytest.mark.parametrize("dialect", ["pickle", "text"])
@pytest.mark.parametrize("changes", [{"proof": 6}, {"previous_hash": "00" * 32}, {"index": 3}])
def test_a_block_of_a_published_peer_is_not_believed_without_its_proof_and_link(
    dialect: str, changes: dict[str, object]
) -> None:
    desk = Desk(dialect=dialect, neighbours=["a"])
    shown = edited(list(recorded(dialect)), 1, **changes)
    desk.hears(desk.calls("a"), HeartbeatAnswer((), tuple(shown), False))
    assert len(desk.blocks) == 1


def test_where_times_are_in_a_block_its_hash_is_checked() -> None:
    desk = Desk(neighbours=["a"])
    shown = recorded("pickle")
    texts = ("tx|evil6666|pay me", *shown[1].transactions[1:])
    forged = edited(list(shown), 1, transactions=texts)
    desk.hears(desk.calls("a"), HeartbeatAnswer((), tuple(forged), False))
    assert len(desk.blocks) == 1


def test_what_a_published_peer_has_mined_twice_does_not_split_the_network() -> None:
    desk = Desk(neighbours=["a"])
    repeated = [entry(number) for number in range(5)]
    digest = current_hash(GOOD[3].previous_hash, repeated, GOOD[3].proof)
    twice = edited(GOOD, 3, transactions=GOOD[1].transactions, current_hash=digest)
    peer = desk.calls("a")
    desk.hears(peer, HeartbeatAnswer((), tuple(twice), False))
    assert desk.blocks == tuple(twice)
    desk.hears(peer, HeartbeatAnswer((), tuple(chain(4)), False))
    assert desk.blocks == tuple(chain(4))
    desk.hears(peer, HeartbeatAnswer(tuple(repeated), None, False))
    assert len(desk.peer.waiting) == 0, "they are in the chain, and not mined again"


def test_a_peer_that_does_not_show_its_chain_is_asked_for_it() -> None:
    desk = Desk(neighbours=["a"])
    peer = desk.calls("a")
    assert sent(desk.hears(peer, HeartbeatAnswer((), None, False)), peer) == [GetChain()]
    assert sent(desk.hears(peer, Chain(tuple(GOOD))), peer) == []
    assert desk.blocks == tuple(GOOD)
    assert sent(desk.waits(5), peer) == [Heartbeat()]
    assert sent(desk.hears(peer, HeartbeatAnswer((), None, False)), peer) == []


@pytest.mark.parametrize("dialect", ["pickle", "text"])
def test_our_own_peers_are_sent_all_that_waits_once_for_each_connection(dialect: str) -> None:
    desk = Desk(dialect=dialect, neighbours=["a"], mines=True)
    desk.says(1)
    desk.hears(desk.called(), transaction(2))
    for _ in range(2):
        peer = desk.calls("a")
        (first,) = sent(desk.hears(peer, HeartbeatAnswer(None, desk.blocks, False, True)), peer)
        (second,) = sent(desk.hears(peer, Verdict(True)), peer)
        relayed = [transaction(n) if dialect == "text" else Relayed(*entry(n)) for n in (1, 2)]
        assert [first, second] == relayed
        assert sent(desk.hears(peer, Verdict(True)), peer) == []
        assert sent(desk.waits(5), peer) == [Heartbeat()]
        desk.happens(Disconnected(peer, "reset"))


@pytest.mark.parametrize("mines", [True, False])
def test_a_published_peer_gets_transactions_only_if_this_one_makes_no_blocks(mines: bool) -> None:
    """It would mine them again: it does not look whether they are in the chain."""
    desk = Desk(dialect="text", neighbours=["a"], mines=mines)
    desk.says(1)
    client = desk.called()
    desk.hears(client, transaction(2))  # A published peer that tells it hangs up now.
    peer, shown = desk.calls("a"), HeartbeatAnswer(None, desk.blocks, False)
    assert sent(desk.hears(peer, shown), peer) == [], "a miner program may come"
    assert sent(desk.waits(10), peer) == [Heartbeat()]
    told = sent(desk.hears(peer, shown), peer)
    assert told == ([] if mines else [transaction(1)])
    assert sent(desk.hears(peer, Verdict(True)), peer) == []
    assert desk.asked(client, UpdateProof(5)) == Reward(True)
    desk.says(3)
    desk.waits(5)
    told = sent(desk.hears(peer, shown), peer)
    assert told == [], "a miner program has come"


def test_the_last_word_to_a_neighbour_is_one_that_may_be_repeated() -> None:
    for ended in (lambda desk: desk.waits(40), lambda desk: desk.happens(Stopping())):
        desk = Desk(neighbours=["a"])
        peer = desk.calls("a")
        assert sent(ended(desk), peer) == [GetProof()]


def test_no_more_is_shown_than_a_published_peer_can_mine_and_none_as_older_than_its_block() -> None:
    desk = Desk(neighbours=["a"])
    desk.says(*range(100, 107))
    late = changed(recorded("pickle")[1], timestamp="2099-01-01 00:00:00.000000")
    shown = (recorded("pickle")[0], late)
    peer = desk.calls("a")
    desk.hears(peer, HeartbeatAnswer((), shown, False))
    assert desk.asked(desk.called(), Heartbeat()).pool is None, "a miner program may come"
    desk.hears(peer, HeartbeatAnswer((), shown, False))
    desk.waits(10)
    answer = desk.asked(desk.called(), Heartbeat())
    assert [text for text, _ in answer.pool] == [transaction(n).text for n in range(100, 105)]
    assert all(late.timestamp <= when < "2099-01-01 00:00:00.000001" for _, when in answer.pool)


@pytest.mark.parametrize("dialect", ["pickle", "text"])
@pytest.mark.parametrize("current_hash", ["", "the hash of the sentence", None])
def test_any_first_block_begins_a_chain(dialect: str, current_hash: str | None) -> None:
    """Three of five published `text` programs begin with the sentence of the assignment."""
    begun = OriginalChain("pickle" if dialect == "text" else "text", "2020-01-01 00:00:00.000000")
    if current_hash is not None:
        begun.begin(changed(begun.tip, previous_hash="The Times", current_hash=current_hash))
    begun.append(begun.next_block([entry(n) for n in range(5)], 5, "2020-01-01 00:00:01.000000"))
    desk = Desk(dialect=dialect, neighbours=["a"])
    effects = desk.hears(desk.calls("a"), HeartbeatAnswer((), tuple(begun.blocks), False))
    assert desk.blocks == tuple(begun.blocks)
    assert Desk(*kept(effects).values(), dialect=dialect).blocks == desk.blocks


@pytest.mark.parametrize("hours", [-12, 12])
@pytest.mark.parametrize("year", ["0001", "9999"])
def test_a_date_of_an_impossible_year_changes_nothing(year: str, hours: int) -> None:
    zone = timezone(timedelta(hours=hours))
    desk = Desk(neighbours=["a"], zone=zone)
    now = desk.blocks[0].timestamp
    for date in (f"{year}-01-01 00:00:00.000000", f"{year}-12-31 23:59:59.999999"):
        pool = tuple((transaction(number).text, date) for number in range(5))
        desk.hears(desk.calls("a"), HeartbeatAnswer(pool, None, False))
    assert desk.asked(LOCAL, UpdateProof(5)) == Reward(True)
    assert [block.timestamp for block in desk.blocks] == [now, now]


@pytest.mark.parametrize("date", ["1970-01-01 00:00:00.000000", "4000-01-01 00:00:00.000000"])
def test_a_date_that_has_no_local_time_on_windows_stops_no_peer(date: str) -> None:
    desk = Desk(neighbours=["a"], zone=None)
    desk.hears(desk.calls("a"), HeartbeatAnswer(((transaction(0).text, date),), None, False))
    date_of_next_block(desk)
    assert len(desk.blocks) == 2


def date_of_next_block(desk: Desk) -> str:
    desk.says(*range(100, 105))
    assert desk.asked(LOCAL, UpdateProof(5)) == Reward(True)
    return desk.blocks[-1].timestamp


def test_in_text_a_neighbour_that_was_idle_does_not_make_our_dates_early() -> None:
    desk = Desk(dialect="text", neighbours=["a"])
    idle = (genesis("text", "2023-11-14 21:20:00.000000"),)
    desk.hears(desk.calls("a"), HeartbeatAnswer(None, idle, True))
    assert date_of_next_block(desk) == "2023-11-14 22:13:20.000000"


@pytest.mark.parametrize("date", ["2023-11-14 22:13:20.000000", "2023-11-15 01:00:00.000000"])
def test_the_pool_of_one_of_our_peers_does_not_change_the_date_of_a_block(date: str) -> None:
    desk = Desk(neighbours=["a"])
    pool = ((transaction(100).text, date),)
    desk.hears(desk.calls("a"), HeartbeatAnswer(pool, desk.blocks, False, True))
    desk.waits(4)
    assert date_of_next_block(desk) == "2023-11-14 22:13:24.000000"


@pytest.mark.posix
def test_dates_follow_the_system_into_summer_time(monkeypatch: pytest.MonkeyPatch) -> None:
    try:
        with monkeypatch.context() as patch:
            # It begins on day 318 at 22:13:22, two seconds after `UNIX`.
            patch.setenv("TZ", "XYZ0ABC,J318/22:13:22,J360")
            time.tzset()
            core = _Protocol("text").core(PeerSettings(mines=False))
            desk = Desk(dialect="text", zone=core._timestamps._zone)
            desk.waits(4)
            assert desk.blocks[0].timestamp == "2023-11-14 22:13:20.000000"
            assert date_of_next_block(desk) == "2023-11-14 23:13:24.000000"
    finally:
        time.tzset()


def test_what_only_a_worse_chain_has_waits_here() -> None:
    """Its peer replaces it by ours, and forgets what was in it."""
    desk = Desk(neighbours=["a"])
    peer = desk.calls("a")
    desk.hears(peer, HeartbeatAnswer((), tuple(chain(2)), False))
    effects = desk.hears(peer, HeartbeatAnswer((), tuple(chain(1, 8)), False))
    waiting = [transaction(number).text for number in (10, 11, 12)]
    assert [text for text, _ in desk.peer.waiting] == waiting
    assert [text for text, _ in Desk(*kept(effects).values()).peer.waiting] == waiting


# A client's proof.


def test_a_proof_is_rewarded_before_five_wait_and_used_then() -> None:
    desk = Desk(mines=True)
    miner, client = desk.called(), desk.called()
    effects = desk.hears(miner, UpdateProof(5))
    assert sent(effects, miner) == [Reward(True)]
    assert isinstance(effects[0], Persist), "it is on disk before the miner hears of its reward"
    assert desk.asked(client, UpdateProof(5)) == Reward(False), "one block has one reward"
    assert desk.asked(miner, GetProof()) == Proof(100)
    assert of(Search, desk.says(1, 2, 3, 4)) == []
    effects = desk.says(5)
    assert of(Search, effects) == []
    assert [block.proof for block in desk.blocks] == [100, 5]
    assert desk.asked(miner, UpdateProof(33)) == Reward(True)
    desk.says(*range(6, 11))
    assert [block.proof for block in desk.blocks] == [100, 5, 33]
    (search,) = of(Search, desk.says(*range(11, 16)))
    assert search.puzzle == original_puzzle(33), "without a client's proof, the peer searches"


def test_a_kept_proof_outlives_a_restart_and_is_used_once() -> None:
    desk = Desk()
    effects = desk.hears(desk.called(), UpdateProof(5))
    again = Desk(*kept([*desk.started, *effects]).values())
    effects += again.says(*range(5))
    assert [block.proof for block in again.blocks] == [100, 5]
    last = Desk(*kept([*desk.started, *effects]).values())
    last.says(*range(5, 10))
    assert len(last.blocks) == 2


def test_a_neighbour_s_block_ends_a_kept_proof() -> None:
    desk = Desk(neighbours=["a"])
    peer, miner = desk.calls("a"), desk.called()
    assert desk.asked(miner, UpdateProof(5)) == Reward(True)
    desk.hears(peer, HeartbeatAnswer((), tuple(chain(1)), True))
    desk.says(*range(100, 105))
    assert len(desk.blocks) == 2
    assert desk.asked(miner, UpdateProof(5)) == Reward(False)
    assert desk.asked(miner, UpdateProof(33)) == Reward(True)
    assert len(desk.blocks) == 3


# Mining, and another life.


def test_five_are_mined_and_the_sixth_waits() -> None:
    desk = Desk(mines=True)
    assert of(Search, desk.says(1, 2, 3, 4)) == []
    (search,) = of(Search, desk.says(5))
    assert (search.puzzle, search.nonces.start) == (original_puzzle(100), 1)
    assert of(Search, desk.says(6)) == []
    effects = desk.happens(Searched(search.task, 6, (5,)))
    assert any(isinstance(fact, facts.BlockMined) for fact in told(effects))
    assert len(desk.blocks) == 2
    assert [text for text, _ in desk.peer.waiting] == [transaction(6).text]
    assert desk.blocks[1].current_hash == current_hash(
        genesis("pickle", "").current_hash,
        [(text, "2023-11-14 22:13:20.000000") for text in desk.blocks[1].transactions],
        5,
    )


def test_a_search_is_given_up_when_a_neighbour_was_first() -> None:
    desk = Desk(mines=True, neighbours=["a"])
    peer = desk.calls("a")
    (search,) = of(Search, desk.says(*range(100, 105)))
    effects = desk.hears(peer, HeartbeatAnswer((), tuple(chain(1)), True))
    assert of(Cancel, effects) == [Cancel(search.task)]
    (again,) = of(Search, effects)
    assert again.puzzle == original_puzzle(5)


@pytest.mark.slow
def test_a_chain_that_could_not_be_told_is_not_made() -> None:
    desk = Desk(neighbours=["a"], mines=True)
    peer = desk.calls("a")
    desk.hears(peer, HeartbeatAnswer((), tuple(chain(BLOCKS_MAX - 1)), True))
    assert len(desk.blocks) == BLOCKS_MAX
    effects = desk.hears(
        peer, HeartbeatAnswer(tuple(map(entry, range(10**6, 10**6 + 5))), None, True)
    )
    assert of(Search, effects) == []
    assert len(desk.peer.waiting) == 5


@pytest.mark.slow
@pytest.mark.parametrize("dialect", ["pickle", "text"])
def test_a_peer_accepts_no_transaction_that_its_chain_has_no_room_for(dialect: str) -> None:
    desk = Desk(dialect=dialect, neighbours=["a"])
    blocks = tuple(chain(BLOCKS_MAX - 2, dialect=dialect))
    effects = desk.hears(desk.calls("a"), HeartbeatAnswer((), blocks, True))
    client = desk.called()
    effects += [each for n in range(7) for each in desk.hears(client, transaction(10**6 + n))]
    assert sent(effects, client) == [Verdict(True)] * 5 + [Verdict(False)] * 2
    effects += desk.hears(LOCAL, UpdateProof(CYCLE[(BLOCKS_MAX - 2) % len(CYCLE)]))
    assert (len(desk.blocks), len(desk.peer.waiting)) == (BLOCKS_MAX, 0)
    assert "has reached its limit; start all peers" in desk.asked(LOCAL, transaction(-1)).reason
    assert sum(isinstance(fact, facts.ChainFull) for fact in told(effects)) == 1
    again = Desk(*kept(effects).values(), dialect=dialect)
    assert any(isinstance(fact, facts.ChainFull) for fact in told(again.started))


def test_it_goes_on_from_its_records() -> None:
    desk = Desk(neighbours=["a"])
    peer = desk.calls("a")
    effects = desk.says(*range(100, 107))
    effects += desk.hears(LOCAL, UpdateProof(5))
    effects += desk.hears(peer, HeartbeatAnswer((), tuple(chain(2)), True))
    again = Desk(*kept(effects).values())
    assert again.blocks[1:] == desk.blocks[1:]
    assert set(again.peer.waiting) == set(desk.peer.waiting)
    assert len(again.peer.waiting) == 7
    with pytest.raises(LocalError, match="the chain in the journal is invalid"):
        Desk(records.ChainBlock(BAD["proof"][2]))


NAMES = ("a", "b", "c")

WIRES: dict[str, Wires] = {
    "pickle": (PickleClientWire, PickleServerWire),
    "text": (TextClientWire, TextServerWire),
}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("dialect", WIRES)
def test_three_peers_agree_in_a_world_with_a_crash_and_a_partition(dialect: str, seed: int) -> None:
    world = World(seed, LAN)

    def say(number: int) -> None:
        whom = NAMES[number % 3]
        if world.is_up(whom):
            said.add(transaction(number).text)
            world.deliver(whom, Received(LOCAL, transaction(number)))

    said: set[str] = set()
    for name in NAMES:
        add_peer(world, dialect, name)
    for number in range(60):
        world.at(0.5 + number / 2, partial(say, number))
    world.at(8, partial(world.crash, "b"))
    world.at(15, partial(world.restart, "b"))
    world.partition({"a"}, {"c"}, seconds=20)
    world.run(120)
    cores = [core for name in NAMES if isinstance(core := world.core(name), DialectPeer)]
    chains = [core.chain.blocks[1:] for core in cores]
    # Of two blocks that were found at once neither is longer, until the next one.
    assert chains[0][:-1] == chains[1][:-1] == chains[2][:-1]
    assert len(chains[0]) > 5
    everywhere = set(cores[0].chain.confirmed)
    for core in cores:
        everywhere |= {text for text, _ in core.waiting}
    assert said == everywhere


def add_peer(world: World, dialect: str, name: str) -> None:
    others = tuple(each for each in NAMES if each != name)
    settings = PeerSettings(neighbours=others)

    def made() -> DialectPeer:
        return DialectPeer(dialect, settings, random.Random(world.rng.getrandbits(64)), UNIX)

    dials = {each: each for each in others}
    world.add(name, made, hash_rate=1000, listens=True, dials=dials, wires=WIRES[dialect])


@pytest.mark.parametrize("dialect", WIRES)
@pytest.mark.parametrize("order", [*permutations(NAMES)], ids="".join)
def test_peers_start_in_any_order_and_mine_each_transaction_once(dialect, order) -> None:
    world = World(0, LAN)
    for name in NAMES:
        add_peer(world, dialect, name)
        world.at(0, partial(world.crash, name))
    for index, name in enumerate(order):
        world.at(1 + 30 * index, partial(world.restart, name))
    for number in range(15):
        event = Received(LOCAL, transaction(number))
        world.at(2 + 6 * number, partial(world.deliver, order[number // 5], event))
    world.run(120)
    for name in NAMES:
        peer = world.core_of(name, DialectPeer)
        mined = [text for block in peer.chain.blocks for text in block.transactions]
        assert sorted(mined) == sorted(transaction(number).text for number in range(15))
        assert not peer.waiting
        assert all(link.peer for link in peer.links.values()), "it has reached the later ones too"
