"""A node of the race: what clients are told, what is searched, and who has won."""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path

import msgspec
import pytest

from nonsuch.errors import LocalError
from nonsuch.networks.race import client_sessions, facts, ledger_position, lookups, races
from nonsuch.networks.race.ledger import TIME_FORMAT, key_of
from nonsuch.networks.race.messages import (
    ACCEPTED,
    MARK_BYTES,
    TOO_LATE,
    TRANSACTION_BYTES_MAX,
    Claim,
    End,
    Enter,
    Fragment,
    Join,
    Joined,
    Leave,
    LookedUp,
    Lookup,
    Lost,
    Replaced,
    Won,
    marked,
)
from nonsuch.networks.race.node import RaceStatistics
from nonsuch.networks.race.records import (
    LedgerKnown,
    TextKept,
    decode_record,
    encode_record,
    text_subject,
)
from nonsuch.networks.race.settings import RaceSettings
from nonsuch.node import (
    LOCAL,
    Cancel,
    Clock,
    Close,
    Connected,
    Disconnected,
    Emit,
    Persist,
    Received,
    Search,
    Searched,
    Send,
    Stopping,
    Tick,
)
from tests.networks.race.track import UNIX, Machine, Track, node, solved

VECTORS = json.loads((Path(__file__).parents[2] / "data" / "race.json").read_text("utf-8"))[
    "vectors"
]

T = "Your transaction data"


def alone(**settings: object) -> Machine:
    return Track().add("Node1", node(**settings))


def three(**settings: object) -> list[Machine]:
    track = Track()
    return [track.add(name, node(name, **settings)) for name in ("Node1", "Node2", "Node3")]


def questions(machine, kind):
    """The messages of this kind that a node has sent."""
    sent = (effect.message for effect in machine.effects if isinstance(effect, Send))
    return [message for message in sent if isinstance(message, kind)]


# What clients are told.


def test_a_transaction_is_kept_then_answered_and_then_searched() -> None:
    machine = alone()
    peer = machine.calls()
    machine.hears(peer, f"  {T}\n".encode())
    lookup = Lookup(0, "", 0, 1, key_of(T))
    assert machine.happens(Received(peer, End())) == [Send(LOCAL, lookup, at_once=True)]
    effects = machine.happens(Received(LOCAL, LookedUp(lookup.key)))
    assert [type(effect) for effect in effects] == [
        Persist,
        Send,
        Close,
        Emit,
        Emit,
        Search,
        Send,
    ]
    assert len(ACCEPTED.encode()) == 39
    assert machine.replies[peer] == ACCEPTED
    received, started = machine.facts[-2:]
    assert received == facts.TransactionReceived(T, f"127.0.0.1:{40000 + peer}", 1, UNIX)
    assert started == facts.PowStarted(T, 1, UNIX)
    assert machine.told(facts.ClientConnected) == [facts.ClientConnected(received.address)]
    assert not effects[1].at_once, "the reply waits for the disk"
    assert machine.searches[1].nonces == range(2**64)
    assert machine.told(facts.Restored) == []


@pytest.mark.parametrize("vector", VECTORS, ids=lambda vector: vector["transaction"])
def test_the_entry_is_what_the_vectors_say(vector: dict[str, object]) -> None:
    machine = alone(difficulty=vector["difficulty"])
    machine.is_fed(f"{vector['transaction']}\n")
    machine.finds()
    (entry,) = machine.track.entries
    found = {"transaction": entry["transaction_data"], "difficulty": vector["difficulty"]}
    assert found | {"nonce": entry["nonce"], "hash": entry["hash"]} == vector


def test_an_entry_says_how_long_it_took_and_when_that_was() -> None:
    machine = alone()
    machine.happens(Received(LOCAL, Clock(UNIX + 0.125)))
    machine.is_fed(T)
    machine.waits(0.3)
    machine.finds()
    (entry,) = machine.track.entries
    assert entry["time_taken"] == pytest.approx(0.3)
    assert entry["start_time"] == "2023-11-14 22:13:20.125000"
    assert entry["end_time"] == "2023-11-14 22:13:20.425000"
    end = datetime.strptime(str(entry["end_time"]), TIME_FORMAT).replace(tzinfo=UTC)
    assert end.timestamp() == pytest.approx(UNIX + 0.425)


def test_a_race_is_timed_from_its_own_start_and_in_the_zone_of_its_node():
    track = Track()
    first = track.add("Node1", node(zone=timezone(timedelta(minutes=7))))
    second = track.add("Node2", node("Node2"))
    for machine in (first, second):
        machine.waits(5)
        machine.is_fed(T)
        machine.waits(2)
    first.finds()
    (entry,) = track.entries
    assert (entry["start_time"][11:19], entry["end_time"][11:19]) == ("22:20:25", "22:20:27")
    assert first.facts[-3] == facts.PowCompleted(T, 1, 154, entry["hash"], 2, UNIX + 7)
    assert second.facts[-1] == facts.RaceStopped(T, 1, "Node1", 2, UNIX + 7)


def test_what_comes_in_pieces_is_one_transaction_however_it_is_cut() -> None:
    data = "příliš žluťoučký kůň\n".encode()
    for cut in range(len(data)):
        machine = alone()
        peer = machine.calls()
        machine.hears(peer, data[:cut]) if cut else None
        machine.waits(0.9)
        assert machine.replies == {}
        machine.hears(peer, data[cut:])
        machine.waits(client_sessions.PAUSE_SECONDS)
        assert machine.replies == {peer: ACCEPTED}
        assert [search.puzzle.prefix for search in machine.searches.values()] == [data.strip()]


@pytest.mark.parametrize(
    ("data", "pause_seconds"),
    [
        (b"text\n", client_sessions.PAUSE_SECONDS),
        (b"text", client_sessions.UNFINISHED_PAUSE_SECONDS),
        (b" text\n", client_sessions.PAUSE_SECONDS),
        (b"x" * 535 + b"\n", client_sessions.LONG_PAUSE_SECONDS),
    ],
)
def test_a_client_that_keeps_it_open_pauses(data: bytes, pause_seconds: float) -> None:
    machine = alone()
    peer = machine.calls()
    machine.hears(peer, data)
    machine.waits(pause_seconds - 0.01)
    assert machine.replies == {}
    machine.waits(0.02)
    assert machine.replies == {peer: ACCEPTED}
    assert machine.closed == {peer: "taken"}
    machine.hears(peer, b"more")
    machine.ends(peer)
    machine.waits(60)
    machine.happens(Disconnected(peer, "taken"))
    assert (machine.statistics.accepted, machine.statistics.refused) == (1, 0)


@pytest.mark.parametrize("text", ["one\n\vtwo", "GET / HTTP/1.1\nx", "x" * 65_536])
def test_no_stall_ends_a_marked_text(text):
    data = marked(text)
    for cut in (1, 5, 6, len(data) - 1):
        machine = alone()
        peer = machine.calls()
        machine.hears(peer, data[:cut])
        machine.waits(59)
        assert machine.replies == {}
        machine.hears(peer, data[cut:])
        machine.ends(peer)
        assert machine.replies == {peer: ACCEPTED}
        assert [search.puzzle.prefix for search in machine.searches.values()] == [text.encode()]


def test_a_marked_text_is_refused_if_it_is_too_long_or_does_not_end():
    machine = alone()
    assert "longer than 65536" in machine.is_fed(marked("x" * 65_537).decode())
    assert "cut short" in machine.is_fed(marked("pay 50").decode()[:-2])
    machine.hears(peer := machine.calls(), marked("pay 50")[:-2])
    machine.waits(61)
    assert machine.replies[peer] == "The transaction did not end within 60 s."
    assert not machine.searches


def test_a_newline_in_the_middle_does_not_end_it_when_more_follows() -> None:
    machine = alone()
    peer = machine.calls()
    machine.hears(peer, b"one\n")
    machine.waits(0.1)
    machine.hears(peer, b"two")
    machine.waits(0.9)
    assert machine.replies == {}
    machine.waits(0.2)
    (search,) = machine.searches.values()
    assert search.puzzle.prefix == b"one\ntwo"


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (b"", "The transaction is empty."),
        (b" \t\r\n", "The transaction is empty."),
        (b"caf\xe9", "The transaction is not UTF-8 text: byte 3 is 0xe9"),
        (b"\xed\xa0\x80", "The transaction is not UTF-8 text: byte 0 is 0xed"),
        (("鉱" * 30_000).encode("utf-16"), "The transaction is longer than 65536 bytes."),
        (b"x" * (TRANSACTION_BYTES_MAX + 1), "The transaction is longer than 65536 bytes."),
        (b"x" + b" " * TRANSACTION_BYTES_MAX, "The transaction is longer than 65536 bytes."),
    ],
    ids=[
        "empty",
        "white space",
        "latin-1",
        "surrogate",
        "wide",
        "long",
        "long with its white space",
    ],
)
def test_what_is_no_transaction_is_refused_with_a_reason(data: bytes, reason: str) -> None:
    machine = alone()
    peer = machine.calls()
    for at in range(0, len(data), 1000):
        machine.hears(peer, data[at : at + 1000])
    machine.ends(peer)
    reply = machine.replies[peer]
    assert reply.startswith(reason)
    assert machine.closed == {peer: reply}
    assert machine.searches == {}
    assert machine.told(facts.TransactionRefused) == [
        facts.TransactionRefused(reply, f"127.0.0.1:{40000 + peer}")
    ]
    assert machine.is_fed("next") == ACCEPTED


@pytest.mark.parametrize(
    "data",
    [
        b"\xef\xbb\xbfone\ntwo\n",
        b"one\r\ntwo\r\n",
        b"\xef\xbb\xbf one\r\ntwo",
        "one\r\ntwo\r\n".encode("utf-16"),
    ],
    ids=["mark", "line ends", "both", "UTF-16"],
)
def test_a_text_file_is_the_same_transaction_on_every_system(data: bytes) -> None:
    machine = alone()
    peer = machine.calls()
    machine.hears(peer, data)
    machine.ends(peer)
    assert machine.replies == {peer: ACCEPTED}
    assert machine.searches[1].puzzle.prefix == b"one\ntwo"


@pytest.mark.parametrize(
    ("protocol", "data"),
    [
        ("HTTP", b"GET / HTTP/1.1\r\nHost: localhost:5000\r\n\r\n"),
        ("HTTP", b"HEAD /health?a=%20 HTTP/1.0\n\n"),
        ("HTTP", b"POST /tx HTTP/1.1\r\nContent-Length: 4\r\n\r\ntext"),
        ("HTTP", b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
        ("TLS", b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"),
    ],
)
def test_a_browser_is_told_what_this_is_and_people_are_told_once(
    protocol: str, data: bytes
) -> None:
    machine = alone()
    for pieces in ([data], [data[:1], data[1:]], [data[:12], data[12:]]):
        peer = machine.calls()
        for piece in pieces:
            machine.hears(peer, piece)
        head, body = machine.replies[peer].split("\r\n\r\n")
        assert head.startswith("HTTP/1.1 400 Bad Request\r\n")
        assert f"Content-Length: {len(body)}\r\n" in head
        assert peer in machine.closed
    assert machine.searches == {}
    (refused,) = machine.told(facts.TransactionRefused)
    reason = f"this is {protocol}, and a transaction is plain text"
    assert refused == facts.TransactionRefused(reason, "127.0.0.1:40001")
    assert machine.closed[peer] == reason
    machine.waits(60)
    assert machine.statistics.refused == 3


def test_the_report_of_one_protocol_does_not_hide_that_of_another():
    machine = alone()
    for text in ("GET / HTTP/1.1", "\x16\x03") * 2:
        machine.is_fed(text)
    reasons = [fact.reason.split(",")[0] for fact in machine.told(facts.TransactionRefused)]
    assert reasons == ["this is HTTP", "this is TLS"]


def test_a_request_line_alone_is_no_transaction_and_what_begins_like_one_is() -> None:
    machine = alone()
    assert machine.is_fed("GET / HTTP/1.1").startswith("HTTP/1.1 400")
    for text in ("GET rich", "GET / HTTP/1.1 is a request", "get / HTTP/1.1", "GET  / HTTP/1.1"):
        assert machine.is_fed(f"{text}\n") == ACCEPTED
    peer = machine.calls()
    for piece in (b"GET / HTTP/1", b".1 is a request"):
        machine.hears(peer, piece)
    machine.ends(peer)
    assert machine.replies[peer] == ACCEPTED


def test_the_longest_transaction_is_taken_and_any_text_is() -> None:
    machine = alone()
    assert machine.is_fed("x" * TRANSACTION_BYTES_MAX) == ACCEPTED
    assert machine.is_fed("\0 and \x1b[31m") == ACCEPTED


def test_a_client_that_sends_too_much_is_refused_at_once_and_its_last_piece_is_no_transaction():
    machine = alone()
    peer = machine.calls()
    for piece in (b"x" * TRANSACTION_BYTES_MAX, b"y"):
        machine.hears(peer, piece)
    assert machine.replies == {peer: "The transaction is longer than 65536 bytes."}
    assert machine.waits(60) == []


def test_a_client_that_says_nothing_is_dropped() -> None:
    machine = alone()
    peer = machine.calls()
    machine.waits(9.9)
    assert machine.replies == {}
    machine.waits(0.2)
    assert machine.replies == {peer: "Nothing arrived within 10 s."}
    assert machine.closed[peer] == machine.replies[peer]


def test_a_client_that_never_ends_is_dropped_after_a_minute() -> None:
    machine = alone()
    peer = machine.calls()
    for _ in range(119):
        machine.hears(peer, b"x")
        machine.waits(0.5)
    assert machine.replies == {}
    machine.hears(peer, b"x")
    machine.waits(0.5)
    assert machine.replies == {peer: "The transaction did not end within 60 s."}


@pytest.mark.parametrize("seconds", [client_sessions.UNFINISHED_PAUSE_SECONDS + 0.01, 30])
def test_a_node_that_stood_still_reads_what_came_meanwhile_before_it_calls_that_a_pause(
    seconds: float,
) -> None:
    machine = alone()
    peer = machine.calls()
    machine.hears(peer, b"Your trans")
    machine.now += seconds  # The process was stopped; the timer is the first to notice.
    machine.happens(Tick())
    assert machine.replies == {}
    machine.hears(peer, b"action data\n")
    machine.waits(client_sessions.UNFINISHED_PAUSE_SECONDS)
    (search,) = machine.searches.values()
    assert search.puzzle.prefix == b"Your transaction data"


def test_a_client_that_hangs_up_in_the_middle_has_sent_nothing() -> None:
    machine = alone()
    peer = machine.calls()
    machine.hears(peer, b"half a transact")
    machine.happens(Disconnected(peer, "connection reset"))
    machine.waits(5)
    assert machine.searches == {}
    assert machine.told(facts.TransactionRefused) == [
        facts.TransactionRefused(
            "The client disconnected in the middle.", f"127.0.0.1:{40000 + peer}"
        )
    ]


def test_a_client_that_hangs_up_counts_as_refused_only_if_it_has_begun_a_text():
    machine = alone()
    silent, *others = [machine.calls() for _ in range(3)]
    for peer in others:
        machine.hears(peer, b"half")
    for peer in (silent, *others):
        machine.happens(Disconnected(peer, "connection reset"))
        machine.ends(peer)
    machine.waits(60)
    assert (machine.statistics.refused, machine.statistics.connections) == (2, 0)
    assert machine.replies == {}


def test_so_many_clients_and_one_more() -> None:
    machine = alone(connections_max=3)
    peers = [machine.calls() for _ in range(4)]
    assert machine.replies == {peers[3]: "Connection limit reached (3)."}
    machine.happens(Disconnected(peers[3], "hung up"))
    machine.happens(Disconnected(peers[0], "it hung up"))
    assert machine.is_fed(T) == ACCEPTED


def test_so_many_races_and_one_more() -> None:
    machine = alone(open_max=5)
    assert [machine.is_fed(f"text {number % 2}") for number in range(5)] == [ACCEPTED] * 5
    assert machine.is_fed("one more") == "5 transactions are already waiting. Try again later."
    machine.finds()
    assert machine.is_fed("one more") == ACCEPTED


def test_a_new_node_holds_what_it_hears_until_it_has_read_the_ledger() -> None:
    track = Track()
    track.serves = False
    machine = track.add("Node1", node())
    assert list(machine.asked) == [Join(0)]
    peers = [machine.calls() for _ in range(2)]
    for peer in peers:
        machine.hears(peer, f"{T} {peer}".encode())
        machine.happens(Received(peer, End()))
    machine.happens(Disconnected(peers[1], "it hung up"))
    machine.hears(peers[0], b"after its end")
    machine.waits(2)
    assert machine.statistics.outage == "the node has not read the ledger"
    assert machine.statistics.refused == 0
    assert machine.replies == {}
    assert machine.searches == {}
    track.serves = True
    track.settle()
    assert machine.told(facts.LedgerJoined) == [facts.LedgerJoined(0)]
    assert machine.facts[len(peers)] == facts.LedgerJoined(0), "before the transactions"
    assert machine.replies[peers[0]] == ACCEPTED
    assert machine.told(facts.TransactionReceived) == [
        facts.TransactionReceived(f"{T} {peer}", f"127.0.0.1:{40000 + peer}", waiting, UNIX)
        for waiting, peer in enumerate(peers, 1)
    ], "who hung up behind his text has sent it"
    assert machine.waits(60) == []


def test_held_transactions_count_against_the_limit_of_races():
    track = Track()
    track.serves = False
    machine = track.add("Node1", node(open_max=2))
    for _ in range(3):
        machine.hears(peer := machine.calls(), T.encode())
        machine.ends(peer)
    track.serves = True
    track.settle()
    assert [machine.replies[peer] == ACCEPTED for peer in (1, 2, 3)] == [True, True, False]


def test_a_node_does_not_wait_for_ever_for_an_unreadable_ledger() -> None:
    track = Track()
    track.serves = False
    machine = track.add("Node1", node())
    peers = [machine.calls() for _ in range(3)]
    for peer in peers:
        machine.hears(peer, T.encode())
        machine.happens(Received(peer, End()))
    unread = "This node has not read the ledger yet. Try again soon."
    machine.happens(Disconnected(peers[0], "it hung up"))  # Its text is not held longer for that.
    machine.waits(lookups.LOOKUP_SECONDS - 0.1)
    assert machine.replies == {}
    machine.waits(0.2)
    assert machine.replies == dict.fromkeys(peers, unread)
    track.serves = True
    track.settle()
    assert machine.is_fed(T) == ACCEPTED
    assert len(questions(machine, Lookup)) == 1


# Races.


def test_one_of_three_wins_and_the_others_stop_at_once() -> None:
    machines = three()
    first, second, third = machines
    for machine in machines:
        machine.is_fed(T)
        machine.waits(0.5)
    second.finds()
    assert first.track.winners() == [("Node2", T)]
    assert [machine.searches for machine in machines] == [{}, {}, {}]
    completed, won, updated = second.facts[-3:]
    assert isinstance(completed, facts.PowCompleted)
    assert (completed.nonce, completed.at) == (154, UNIX + 0.5)
    assert won == facts.RaceWon(T, 1)
    assert isinstance(updated, facts.LedgerUpdated)
    assert updated.entry.as_dict() == first.track.entries[0]
    for machine in (first, third):
        assert machine.facts[-1] == facts.RaceStopped(T, 1, "Node2", 0.5, UNIX + 0.5)
        assert isinstance(machine.effects[-1], Emit)


def test_losers_that_finish_say_so() -> None:
    first, second, _ = machines = three(finishes=True)
    for machine in machines:
        machine.is_fed(T)
    second.finds()
    assert len(first.searches) == 1
    first.finds()
    assert isinstance(first.facts[-2], facts.PowCompleted)
    assert first.facts[-1] == facts.RaceLost(T, 1, "Node2")
    assert first.track.winners() == [("Node2", T)]
    assert first.statistics.lost == 1
    assert questions(first, Claim) == [], "it knows that it has lost"


def test_two_that_find_it_at_once_have_one_winner() -> None:
    first, second, _ = machines = three()
    for machine in machines:
        machine.is_fed(T)
    first.track.serves = False
    second.finds()
    first.finds()
    assert first.told(facts.RaceWon) == second.told(facts.RaceWon) == []
    first.track.serves = True
    first.track.settle()
    assert len(first.track.entries) == 1
    assert [type(machine.facts[-1]) for machine in machines] == [
        facts.LedgerUpdated,
        facts.RaceLost,
        facts.RaceStopped,
    ]


def test_nodes_that_are_fed_one_after_the_other_have_one_winner() -> None:
    first, second, third = three()
    first.is_fed(T)
    first.finds()
    for machine in (second, third):
        assert machine.is_fed(T).startswith(TOO_LATE)
        assert machine.searches == {}, "the ledger has it already"
        assert isinstance(machine.facts[-1], facts.RaceStopped)
    assert first.track.winners() == [("Node1", T)]


def test_a_text_that_comes_again_is_raced_for_again_and_in_order() -> None:
    first, second, _ = three()
    for _ in range(2):
        first.is_fed(T)
        second.is_fed(T)
    assert len(first.searches) == 1, "the races of one text come one after the other"
    first.finds()
    second.finds()
    assert first.track.winners() == [("Node1", T), ("Node2", T)]
    assert first.searches == second.searches == {}
    assert [getattr(fact, "number", None) for fact in second.told(facts.RaceWon)] == [2]


def test_long_races_leave_room_for_others_and_texts_take_turns() -> None:
    machine = alone()
    for _ in range(3):
        machine.is_fed("again and again")
    for number in range(4):
        machine.is_fed(f"text {number}")

    def searched() -> list[bytes]:
        return [search.puzzle.prefix for search in machine.searches.values()]

    assert len(machine.searches) == races.SEARCHES_MAX
    assert searched() == [b"again and again", b"text 0", b"text 1"]
    machine.finds()
    assert searched() == [b"text 0", b"text 1", b"text 2"]
    for _ in range(3):
        machine.finds()
    assert searched() == [b"text 3", b"again and again"]


def test_a_search_that_began_later_may_end_first():
    first, second, _ = three()
    for text in "abc":
        first.is_fed(text)
        second.is_fed(text)
    first.finds(2)
    assert first.track.winners() == [("Node1", "b")]
    assert list(first.searches) == list(second.searches) == [1, 3]


def test_a_node_with_claims_that_it_may_not_send_yet_enters_no_further_race():
    machine = alone()
    machine.track.serves = False
    texts = [f"text {number}" for number in range(races.CLAIMS_MAX + 2)]
    for text in texts:
        machine.is_fed(text)
        machine.finds()
    assert [claim.text for claim in questions(machine, Claim)] == texts[:-2]
    assert [enter.text for enter in questions(machine, Enter)] == texts[:-1]


@pytest.mark.parametrize("nonces", [(0,), ()])
def test_a_search_that_lies_is_not_claimed(nonces) -> None:
    machine = alone()
    machine.is_fed("x" * 100)
    with pytest.raises(LocalError, match=r"^the search for 'x{80}' returned no valid proof$"):
        machine.happens(Searched(1, 1, nonces))


def test_old_and_senseless_answers_are_ignored() -> None:
    machine = alone()
    machine.is_fed(T)
    key = bytes(32)
    before = len(machine.effects)
    for answer in (
        Won(0, "f" * 64, 1, key),
        Lost(1, "f" * 64, 1, key, "Node2"),
        Lost(0, "f" * 64, 2, key, "Node2"),
        Lost(1, "f" * 64, 1, key_of(T), "Node2"),
        Lost(0, "f" * 64, 2, key_of(T), "Node2"),
        Won(0, "", 1, key_of(T)),  # It has not claimed the race.
        Joined(0, "f" * 64, 7),
        Replaced(1, "f" * 64),
        Leave(),
    ):
        machine.happens(Received(LOCAL, answer))
    machine.happens(Searched(99, 1, ()))
    machine.happens(Received(1000, Lost(0, "", 1, key_of(T), "not from the ledger")))
    machine.happens(Received(1000, Fragment(b"from nobody")))
    machine.happens(Tick())
    assert len(machine.effects) == before
    assert len(machine.searches) == 1


def test_a_node_that_finishes_its_searches_asks_again_about_a_race_that_was_queued():
    machine = alone(finishes=True)
    for text in "abcd":
        machine.is_fed(text)
    assert machine.happens(Received(LOCAL, Lost(0, "", 1, key_of("d"), "x"))) == []
    machine.finds()
    assert questions(machine, Enter)[-1].text == "d"


def test_the_result_of_an_earlier_race_or_ledger_does_not_end_the_present_race():
    machine = alone()
    machine.happens(Received(LOCAL, Replaced(0, "")))
    feed([machine], T)
    for text in (T, "a", "b", "queued"):
        machine.is_fed(text)
    for epoch, number, text in ((1, 1, T), (0, 2, T), (1, 1, "queued")):
        assert machine.happens(Received(LOCAL, Lost(epoch, "", number, key_of(text), "x"))) == []
    assert machine.happens(Received(LOCAL, Replaced(0, ""))) == []
    machine.happens(Received(LOCAL, Lost(1, "", 2, key_of(T), "x")))
    assert machine.told(facts.RaceStopped) == [facts.RaceStopped(T, 2, "x", 0, UNIX + 0.5)]


def test_a_node_that_has_not_joined_a_ledger_ignores_that_it_was_replaced():
    track = Track()
    track.serves = False
    assert track.add("Node1", node()).happens(Received(LOCAL, Replaced(0, ""))) == []


# The disk.


def test_what_was_accepted_is_raced_for_after_a_crash() -> None:
    track = Track()
    before = track.add("Node1", node())
    before.is_fed(T)
    before.is_fed(T)
    before.is_fed("other")
    after = track.add("Node1", node())
    assert after.told(facts.Restored) == [facts.Restored(3, 2)]
    assert len(after.searches) == 2
    for _ in range(3):
        after.finds()
    assert track.winners() == [("Node1", T), ("Node1", "other"), ("Node1", T)]
    again = track.add("Node1", node())
    assert again.searches == {}
    again.is_fed(T)
    again.finds()
    assert len(track.entries) == 4, "the count was kept"


def test_an_unanswered_claim_is_sent_again_unchanged() -> None:
    track = Track()
    before = track.add("Node1", node())
    before.is_fed(T)
    track.serves = False
    before.finds()
    (*_, claim) = before.asked
    assert isinstance(claim, Claim)
    track.entries.append(claim.entry.as_dict())  # The ledger has it; then the node is killed.
    track.serves = True
    after = track.add("Node1", node())
    assert after.searches == {}
    assert [type(fact) for fact in after.facts] == [
        facts.Restored,
        facts.RaceWon,
        facts.LedgerUpdated,
    ]
    assert len(track.entries) == 1


def test_a_node_wins_if_another_process_writes_its_claim() -> None:
    track = Track()
    machine = track.add("Node1", node())
    machine.is_fed(T)
    track.serves = False
    machine.finds()
    (claim,) = machine.asked
    track.entries.append(claim.entry.as_dict())
    track.look()
    track.serves = True
    track.settle()
    assert machine.told(facts.LedgerUpdated) == [facts.LedgerUpdated(claim.entry)]


def test_a_node_knows_its_win_after_a_crash_before_the_claim_was_on_disk() -> None:
    track = Track()
    machine = track.add("Node1", node())
    machine.is_fed(T)
    on_disk = machine.disk.read()
    machine.finds()
    machine = track.add("Node1", node(), *on_disk)
    assert machine.told(facts.RaceWon) == [facts.RaceWon(T, 1)]
    assert (machine.searches, track.winners()) == ({}, [("Node1", T)])


@pytest.mark.parametrize(
    ("restarts", "changes", "is_won"),
    [
        (False, {"node": "Node2"}, False),
        (False, {"end_time": "2000-01-01 00:00:00.000000"}, False),
        (False, {"end_time": "of another node with this name"}, False),
        (True, {"node": "Node2"}, False),
        (True, {"end_time": "of a claim before the crash"}, True),
    ],
)
def test_its_name_alone_makes_a_node_the_winner_only_after_a_crash(restarts, changes, is_won):
    machine = alone()
    track = machine.track
    machine.is_fed(T)
    track.serves = False
    if restarts:
        machine = track.add("Node1", node())
    machine.finds()
    track.entries.append(machine.asked[-1].entry.as_dict() | changes)
    track.serves = True
    track.settle()
    lost = facts.RaceLost(T, 1, track.entries[0]["node"])
    assert machine.facts[-1] == (facts.RaceWon(T, 1) if is_won else lost)
    assert (machine.statistics.won, machine.statistics.lost) == (is_won, not is_won)


def test_only_the_first_race_of_each_text_can_have_been_won_before_a_crash():
    machine = alone()
    for text in "aab":
        machine.is_fed(text)
    machine.track.entries += [{"node": "Node1", "transaction_data": text} for text in "aab"]
    machine = machine.track.add("Node1", node())
    assert machine.told(facts.RaceWon) == [facts.RaceWon("a", 1), facts.RaceWon("b", 1)]
    assert machine.told(facts.RaceStopped) == [facts.RaceStopped("a", 2, "Node1", 0, UNIX)]


def test_a_claim_stays_on_disk_until_its_own_race_ends():
    machine = alone()
    track = machine.track
    machine.is_fed(T)
    track.serves = False
    machine.finds()
    machine.is_fed(T)
    track.serves = True
    assert questions(track.add("Node1", node()), Claim) == questions(machine, Claim)
    last = track.add("Node1", node())
    assert last.facts == [facts.Restored(1, 1), facts.PowStarted(T, 2, UNIX + last.now)]
    assert track.winners() == [("Node1", T)]


def test_a_node_asks_with_its_newest_marks_before_and_after_a_restart(monkeypatch):
    monkeypatch.setattr(ledger_position, "MARKS_MAX", 2)
    track = Track({"node": "old", "transaction_data": T})
    machine = track.add("Node1", node())
    assert machine.told(facts.LedgerJoined) == [facts.LedgerJoined(1)]
    for _ in range(3):
        feed([machine], T)
    machine.is_fed(T)
    ledger = ledger_position.LedgerIndex(track.entries)
    seen = b"".join(ledger.mark(T, position) for position in (1, 3, 4))
    enter = Enter(0, ledger.generation, 1, 4, T, seen)
    assert questions(machine, Enter)[-1] == enter
    machine = track.add("Node1", node())
    assert questions(machine, Join | Enter) == [enter]
    machine.finds()
    assert questions(machine, Claim)[0].seen == seen


def test_a_node_whose_races_have_left_no_marks_goes_on_by_their_count():
    track = Track(*[{"node": "old", "transaction_data": T}] * 3)
    ledger = ledger_position.LedgerIndex(track.entries)
    known = LedgerKnown("Node1", ledger.generation, 1, 0, ledger.mark(T, 1))
    feed([track.add("Node1", node(), known, TextKept(0, key_of(T), 2))], T)
    assert track.winners()[3:] == [("Node1", T)]


def test_a_claim_does_not_wait_for_the_disk_but_the_report_of_its_end_does() -> None:
    machine = alone()
    machine.is_fed(T)
    before = len(machine.effects)
    machine.finds()
    kinds = [
        type(effect.fact if isinstance(effect, Emit) else effect)
        for effect in machine.effects[before:]
    ]
    assert kinds == [
        Send,
        Persist,  # the claim
        facts.PowCompleted,
        Persist,  # the ledger is not empty any more
        Persist,  # it is over
        facts.RaceWon,
        facts.LedgerUpdated,
    ]


def test_a_text_that_is_done_leaves_a_count_on_disk_and_no_text() -> None:
    machine = alone()
    machine.is_fed("x" * 5000)
    assert max(len(encode_record(record)) for record in machine.disk.read()) > 5000
    machine.finds()
    assert max(len(encode_record(record)) for record in machine.disk.read()) < 120
    assert machine.disk.read()[-1].text == ""
    assert [subject for subject, _ in machine.disk.records] == [
        "ledger",
        f"text:{key_of('x' * 5000).hex()}",
    ]
    for record in machine.disk.read():
        assert decode_record(encode_record(record)) == record


def test_the_record_of_a_text_may_have_the_times_that_release_0_5_0_wrote():
    record = TextKept(0, key_of(T), 2, 1, T, None, b"marks")
    written = msgspec.msgpack.encode([1, *msgspec.structs.astuple(record), [1.5, 2.5]])
    assert decode_record(written) == record


def test_a_journal_of_another_node_is_refused() -> None:
    foreign = "^this journal belongs to Node2, not to Node1: give each node a journal of its own$"
    with pytest.raises(LocalError, match=foreign):
        Track().add("Node1", node(), LedgerKnown("Node2", "", 0, 0))
    incomplete = "^this journal has races, but does not say for which ledger$"
    with pytest.raises(LocalError, match=incomplete):
        Track().add("Node1", node(), TextKept(0, bytes(32), 0, 1, T))


def test_what_is_forgotten_never_makes_a_second_winner(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ledger_position, "TEXTS_MAX", 3)
    machine = alone()
    for number in range(5):
        machine.is_fed(f"text {number}")
        machine.finds()
    assert len(machine.disk.records) == 3 + 1
    assert machine.statistics.texts == 3
    assert "Node1 has won this race, in entry 1 " in machine.is_fed("text 0")
    assert machine.facts[-1] == facts.RaceStopped("text 0", 1, "Node1", 0.0, UNIX)
    machine.is_fed("text 4")
    machine.finds()
    assert machine.track.winners()[5:] == [("Node1", "text 4")]


def test_the_text_whose_last_race_is_oldest_is_forgotten_and_never_an_open_one(monkeypatch):
    machine = alone()
    machine.is_fed("open")
    for text in "abca":
        machine.is_fed(text)
        machine.finds(max(machine.searches))
    monkeypatch.setattr(ledger_position, "TEXTS_MAX", 1)
    machine = machine.track.add("Node1", node())
    kept = [record.key for record in machine.disk.read() if isinstance(record, TextKept)]
    assert kept == [key_of("open"), key_of("a")]
    assert machine.told(facts.Restored) == [facts.Restored(1, 2)]


# The ledger is replaced.


def test_a_deleted_ledger_begins_anew_and_what_waits_is_raced_for_there() -> None:
    machines = three()
    first, second, _ = machines
    track = first.track
    for machine in machines:
        machine.is_fed(T)
    first.finds()
    for machine in machines:
        machine.is_fed(T)
        machine.is_fed("other")
    track.entries.clear()
    track.look()
    track.settle()
    for machine in machines:
        assert machine.told(facts.LedgerReplaced) == [facts.LedgerReplaced(2)]
    second.finds()
    second.finds()
    assert track.winners() == [("Node2", T), ("Node2", "other")]
    assert [machine.searches for machine in machines] == [{}, {}, {}]
    assert [machine.statistics.waiting for machine in machines] == [0, 0, 0]


def test_a_ledger_deleted_before_a_claim_takes_the_claim() -> None:
    machine = alone()
    machine.is_fed("before")
    machine.finds()
    machine.is_fed(T)
    machine.track.entries.clear()
    machine.finds()
    assert machine.track.winners() == [("Node1", T)]
    after = machine.track.add("Node1", node())
    assert after.is_fed("before") == ACCEPTED
    after.finds()
    assert machine.track.winners() == [("Node1", T), ("Node1", "before")]
    assert not any(
        isinstance(record, TextKept) and not record.epoch for record in after.disk.read()
    ), "counts of the old ledger are cleared away"


@pytest.mark.parametrize("restarts", [False, True])
def test_each_new_ledger_numbers_the_races_from_one_and_the_marks_stay(restarts):
    track = Track({"node": "old", "transaction_data": "old"})
    machine = track.add("Node1", node())
    seen = ledger_position.LedgerIndex(track.entries).last_marks()
    for text in ("older", "closed", "open"):
        feed([machine], text)
    for epoch, new in ((1, [{"node": "new", "transaction_data": "new"}]), (2, [])):
        machine.is_fed("open")
        track.entries[:] = new
        track.look()
        assert machine.statistics.replaced == (1 if restarts else epoch)
        if restarts:
            machine = track.add("Node1", node())
        machine.is_fed("closed")
        expected = epoch, ledger_position.LedgerIndex(new).generation, 0, 1
        for enter, text in zip(questions(machine, Enter)[-2:], ("open", "closed"), strict=True):
            assert (enter.epoch, enter.generation, enter.since, enter.number) == expected
            assert (enter.text, len(enter.seen)) == (text, (1 + epoch) * MARK_BYTES)
            machine.finds()
        generation = ledger_position.LedgerIndex(track.entries).generation
        assert LedgerKnown("Node1", generation, 0, epoch, seen) in machine.disk.read()


def test_a_loser_that_still_searches_may_win_in_a_new_ledger():
    first, second, _ = three(finishes=True)
    first.is_fed(T)
    feed([second], T)
    first.track.entries.clear()
    first.is_fed("other")
    first.finds()
    assert first.track.winners() == [("Node1", T)]


def test_the_claim_of_a_lost_race_in_a_replaced_ledger_costs_no_later_race():
    first, second, _ = three()
    track = first.track
    feed([first, second], "before")
    for machine in (first, second):
        machine.is_fed(T)
    track.serves = False
    first.finds()
    claim, track.serves = first.asked.pop(), True
    second.finds()
    del track.entries[1:]
    first.asked.append(claim)
    track.settle()
    assert track.winners()[1:] == [("Node1", T)], "although it has heard that it has lost"
    feed([first], T)
    assert track.winners()[1:] == [("Node1", T)] * 2


def test_a_count_of_an_earlier_ledger_without_marks_is_removed() -> None:
    known, old = LedgerKnown("Node1", "", 0, 1), TextKept(0, bytes(32), 3)
    machine = Track().add("Node1", node(), known, old)
    assert Persist(text_subject(old.key), None, replaces=True) in machine.effects
    assert machine.statistics.texts == 0


def feed(machines: list[Machine], text: str) -> None:
    """A client gives a text to each of them, and the first finds its nonce."""
    for machine in machines:
        machine.waits(0.5)  # No two races end at the same moment.
        assert machine.is_fed(text) == ACCEPTED
    for machine in machines:
        while machine.searches:
            machine.finds()


@pytest.mark.parametrize("restarted", [False, True])
@pytest.mark.parametrize("left", [0, 1, 2, 5])
def test_an_older_ledger_takes_what_it_lost_and_all_that_comes(left: int, restarted: bool) -> None:
    machines = three()
    track = machines[0].track
    for text in ("first", T, T, T, "late"):
        feed(machines, text)
    del track.entries[left:]
    if restarted:
        machines = [track.add(name, node(name)) for name in track.machines]
    expected = [text for _, text in track.winners()]
    for text in (T, "late", "new", T, "first"):
        feed(machines, text)
        expected.append(text)
        assert [text for _, text in track.winners()] == expected


def test_a_backup_takes_the_place_of_what_began_after_an_accident() -> None:
    machines = three()
    track = machines[0].track
    feed(machines, T)
    feed(machines, T)
    backup = list(track.entries)
    track.entries.clear()
    feed(machines, "after the accident")
    track.entries[:] = backup
    feed(machines, T)
    assert [text for _, text in track.winners()] == [T, T, T]


def test_a_node_that_joined_behind_what_is_left_stands_there_now() -> None:
    old: list[dict[str, object]] = [
        {"node": "old", "transaction_data": text, "end_time": str(at)}
        for at, text in enumerate([T, T, "other"])
    ]
    track = Track(*old)
    machines = [track.add(name, node(name)) for name in ("Node1", "Node2")]
    del track.entries[1:]
    feed(machines, T)
    feed(machines, "other")
    assert [text for _, text in track.winners()] == [T, T, "other"]


def test_a_ledger_that_has_entries_already_is_joined_behind_them() -> None:
    old = {"node": "old", "transaction_data": T, "nonce": 1, "remark": ["kept"]}
    track = Track(old, old)
    machine = track.add("Node1", node())
    machine.is_fed(T)
    machine.finds()
    assert track.winners() == [("old", T), ("old", T), ("Node1", T)]
    assert track.entries[0] == old
    (enter,) = [
        effect.message
        for effect in machine.effects
        if isinstance(effect, Send) and isinstance(effect.message, Enter)
    ]
    assert (enter.since, enter.number) == (2, 1)


# The end.


def test_a_node_that_is_stopped_stops_its_searches_and_leaves() -> None:
    machine = alone()
    machine.is_fed(T)
    machine.is_fed("other")
    effects = machine.happens(Stopping())
    assert effects == [Cancel(1), Cancel(2), Send(LOCAL, Leave(), at_once=True)]
    assert machine.core.deadline() is None
    assert machine.happens(Connected(9, "127.0.0.1:1", "text")) == []


def test_statistics_count_what_happened() -> None:
    first, second, _ = three()
    first.is_fed(T)
    second.is_fed(T)
    second.is_fed("")
    first.waits(2)
    nonce = solved(first.searches[1])
    first.finds()
    assert (first.statistics.won, first.statistics.accepted, first.statistics.waiting) == (1, 1, 0)
    assert first.statistics.hashes == nonce + 1
    assert first.statistics.rate == (nonce + 1) / 2
    assert (second.statistics.stopped, second.statistics.refused) == (1, 1)
    assert second.statistics.reached
    assert second.statistics.rate == 0


def test_statistics_add_up_from_the_start_of_the_node():
    machine = Machine(track := Track(), node())
    track.machines["Node1"], machine.now = machine, 100
    assert not machine.statistics.accepts
    machine.start()
    for seconds in (1, 4):
        machine.is_fed(T)
        machine.waits(seconds)
        machine.finds()
    track.serves = False
    for text in "aabcde  ":
        machine.is_fed(text)
    machine.calls()
    assert machine.statistics == RaceStatistics(
        name="Node1",
        seconds=5 + lookups.LOOKUP_SECONDS,
        waiting=6,
        searching=3,
        claims=0,
        accepted=8,
        refused=2,
        won=2,
        lost=0,
        stopped=0,
        replaced=0,
        connections=1,
        texts=6,
        hashes=2 * 155,
        rate=2 * 155 / 5,
        reached=True,
    )


@pytest.mark.parametrize(
    "settings",
    [
        {"difficulty": 0},
        {"difficulty": 32},
        {"name": ""},
        {"name": "n" * 129},
        {"silent_seconds": 0},
        {"transaction_seconds": float("inf")},
        {"open_max": 0},
        {"token": "t" * 129},
    ],
)
def test_impossible_settings_are_refused(settings: dict[str, object]) -> None:
    with pytest.raises(LocalError):
        RaceSettings(**settings)  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("damage", "fault"),
    [
        (lambda state: state.waiting.update(unknown=state.waiting.pop("e")), ""),
        (lambda state: state.waiting.subtract("e"), ""),
        (lambda state: state.history.save("e", 0, None), ""),
        (lambda state: state.sent_at.update(b=0), ""),
        (lambda state: state.sent_at.clear(), "a claim was not sent"),
        (lambda state: state.claims.update(b=state.searches.pop("b")), "a free search is not used"),
    ],
)
def test_the_check_that_simulations_rely_on_notices_a_race_that_is_stuck(damage, fault):
    machine = alone()
    machine.track.serves = False
    for text in "abcde":
        machine.is_fed(text)
    machine.finds()
    damage(machine.core.races)
    with pytest.raises(AssertionError, match=f"^{fault}$"):
        machine.core.check_invariants()
