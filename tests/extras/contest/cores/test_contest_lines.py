"""The wires of a contest: lines as programs send them."""

from __future__ import annotations

import math
from hashlib import sha256
from itertools import count, islice

import pytest
from hypothesis import given
from hypothesis import strategies as st

from fuzz.contest import fuzz_one, inputs, outcome
from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.contest.messages import (
    Accepted,
    Ask,
    Block,
    End,
    Hello,
    Refused,
    Table,
    TaskChanged,
    Unfinished,
    Unreadable,
    Welcome,
    Work,
)
from nonsuch.extras.contest.namechain_wire import NameChainScoresWire, NameChainWire
from nonsuch.extras.contest.wire import END_SECONDS, TYPING_SECONDS, LineWire, PlayerWire
from nonsuch.node import Received
from tests.extras.contest.cores.room import GENESIS, Room, found


@given(st.binary(max_size=200))
def test_any_bytes(data):
    fuzz_one(data)


@pytest.mark.slow
def test_mutated_lines():
    for data in islice(inputs(seed=20), 300):
        fuzz_one(data)


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b"hello 4711\r\n", Hello("4711")),
        (b"\xef\xbb\xbfHELLO 4711\n", Hello("4711")),
        (b"\xff\xfb\x1f\xff\xfb\x20HELLO 4711\r\n", Hello("4711")),  # PuTTY's Telnet
        ("HELLO José\n".encode("latin-1"), Hello("José")),
        (b"HELLO: 4711\n", Hello("4711")),
        (b"BLOCK a  b \n", Block("a  b ")),
        (b'{"score": null, "chain": true}\n', Ask("chain")),
        (b"quit\n", Ask("bye")),
        (
            "HELLO 4711\n".encode("utf-16-le"),  # PowerShell
            Unreadable("text", "the line has zero bytes: send ASCII or UTF-8, not UTF-16"),
        ),
    ],
)
def test_lines_come_as_programs_send_them(data, message):
    assert LineWire().feed(data)[:1] == [message]


@pytest.mark.parametrize(
    "data", [b"GET / HTTP/1.1\r\n", b"\x16\x03\x01\x02\x00\x01", b"\x00\x00\x00\x20\x95\xa5hello"]
)
def test_a_caller_that_speaks_no_text_is_told_so(data):
    with pytest.raises(RemoteProtocolError):
        LineWire().feed(data)


def test_the_end_of_input_completes_the_last_line():
    wire = LineWire()
    assert wire.feed(b"SCORE\nBLOCK x") == [Ask("score"), Unfinished(END_SECONDS)]
    assert wire.end() == [Block("x"), Unfinished(math.inf), End()]


def messages_of(data: bytes) -> list[object] | str:
    """What a wire reads, which must be the same if the bytes come one by one."""
    fuzz_one(data)
    return outcome([data], LineWire())


@pytest.mark.parametrize(
    "end", [b"\r\n", b"\r\0", b"\r", b"\n\0", b"\0\n", b"\r\n\0", b"\n" + bytes(1013)], ids=len
)
def test_each_habit_ends_a_line_once(end):
    data = b"HELLO 4711" + end + b"SCORE" + end
    assert messages_of(data) == [Hello("4711"), Ask("score"), End()]


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be"])
def test_utf_16_is_named_once_for_each_line(encoding):
    first, second, _ = messages_of("HELLO 4711\r\nBYE\r\n".encode(encoding))
    assert "not UTF-16" in first.why
    assert first == second


@pytest.mark.parametrize("data", [b"HELLO 4711\0SCORE\0\n", b"GET /\0 HTTP/1.1\n"])
def test_a_zero_byte_within_a_line_is_not_called_utf_16(data):
    refused, _ = messages_of(data)
    assert refused.why == r"the line has a zero byte: send only the text, and \n"


@pytest.mark.parametrize("key", ["\b", "\x7f"])
def test_backspace_erases_a_whole_character(key):
    assert messages_of(f"{key}HELO{key}LO Joé鉱{key}{key}e\r".encode()) == [Hello("Joe"), End()]


@pytest.mark.parametrize(("sent", "got"), [(b"\n", b"\n"), (b"\r\n", b"\r\n"), (b"\r\0", b"\r\n")])
def test_answers_end_as_the_lines_of_the_client_do(sent, got):
    wire = LineWire()
    for byte in b"SCORE" + sent:
        wire.feed(bytes([byte]))
    assert wire.encode(Table("score", (("1", "anna"),))) == b"SCORE 1" + got + b"1 anna" + got
    wire.feed(b'{"work":true}' + sent)
    assert wire.encode(Work("text1", 8)) == b'{"work":"text1","bits":8}' + got


@pytest.mark.parametrize("text", ["HELP", "HELLO 4711", "HELLO 4711081"])  # Lengths of LF and CR.
def test_write_utf_of_java_is_named_so_that_read_utf_shows_it(text):
    data = len(text).to_bytes(2, "big") + text.encode()  # java.io.DataOutput
    assert "writeUTF" in messages_of(data)
    wire = LineWire()
    outcome([data], wire)
    assert wire.encode(Refused("connection", "why")) == b"\0\x13NO connection: why\n"


HINT = r"NO line: the line has no newline: send \n, or press Enter"


def sends(room: Room, peer: int, data: bytes, seconds: float) -> list[str]:
    """A player sends bytes and waits; the lines that come back."""
    before = len(room.heard[peer])
    for message in room.wires[peer].feed(data):
        room.happens(Received(peer, message))
    room.waits(seconds)
    return room.heard[peer][before:]


def test_a_line_without_an_end_gets_one_hint_and_still_counts():
    room = Room()
    peer = room.calls()
    assert sends(room, peer, b"HELLO an", END_SECONDS / 2) == []
    assert sends(room, peer, b"nabel", END_SECONDS + 1) == [HINT]
    assert sends(room, peer, b"la", TYPING_SECONDS + 1) == []
    assert sends(room, peer, b"\n", 0)[0] == "OK task 2 annabella"


def test_a_person_who_types_slowly_gets_no_hint():
    room = Room(lines_second=1)
    peer = room.calls()
    assert sends(room, peer, b"\xff\xfb\x1f\xff\xfb\x20", 60) == []  # PuTTY's Telnet
    for key in b"HELLO anna":
        assert sends(room, peer, bytes([key]), 10) == []
    assert sends(room, peer, b"\r\0", 60) == ["OK task 2 anna", f"WORK {room.tip} 4"]
    assert sends(room, peer, b"x", 1) + sends(room, peer, b"\b", 60) == []
    assert sends(room, peer, b"x", TYPING_SECONDS + 1) == [HINT]


def test_a_player_that_has_left_gets_no_hint():
    room = Room()
    peer = room.joins("anna")
    sends(room, peer, b"BLOCK x", 0)
    room.hangs_up(peer)
    room.waits(60)
    assert room.row("anna").refused == 0


@pytest.mark.parametrize(("bits", "zeros"), [(10, "00"), (14, "000"), (12, "00"), (14, "00")])
def test_a_program_that_counts_hex_digits_or_bytes_is_told_so(bits, zeros):
    room = Room(zero_bits=bits)
    peer = room.joins("anna")
    texts = (f"{room.tip} anna {nonce}" for nonce in count())
    hashes = ((text, sha256(text.encode()).hexdigest()) for text in texts)
    unlucky = (
        text for text, hash_ in hashes if hash_.startswith(zeros) and int(hash_, 16) >> 256 - bits
    )
    for text in islice(unlucky, 5):
        (answer,) = room.types(peer, f"BLOCK {text}")
        assert "count bits, not zeros in hex" in answer
        assert answer.endswith(f"below 2^{256 - bits}")
    assert "not zeros in hex" in room.types(peer, "HELP")[-1]


@pytest.mark.parametrize(
    "answer",
    [
        Welcome(2, "anna"),
        Work("ab" * 32, 24),
        Accepted(58),
        Accepted(58, "side"),
        Refused("work", "19 zero bits, 24 needed"),
        TaskChanged(3, "fast"),
    ],
)
def test_players_of_ours_read_all_answers(answer):
    wire = LineWire()
    wire.feed(PlayerWire().encode(Hello("4711", "nonsuch")))
    assert PlayerWire().feed(wire.encode(answer)) == [answer]


# NameChain. The lines are those of the course's server.go and client.go (mit-dci/mas.s62, pset02).


def asks_once(room: Room, line: str) -> list[str]:
    """A client of the course: one connection, one line, one answer."""
    peer = room.calls(wire=NameChainWire())
    answer = room.types(peer, line)
    assert room.closed[peer]
    return answer


def test_namechain_takes_any_word_as_a_name_as_the_server_of_the_course_does():
    room = Room(block_characters_max=99, adds_start=False)
    assert asks_once(room, found(GENESIS, "j.doe@mit.edu", 4)) == ["Block accepted"]
    assert room.restarts().points() == {"j.doe@mit.edu": 1}


def test_a_client_of_namechain_asks_for_the_tip_and_sends_a_block():
    room = Room(zero_bits=6, block_characters_max=99, adds_start=False)
    (first,) = asks_once(room, "TRQ")
    assert first == f"{'0' * 64} satoshi 11970128322"
    tip = sha256(first.encode()).hexdigest()
    assert tip == GENESIS
    easy = found(tip, "miner2049", 6)
    assert asks_once(room, easy) == ["Block accepted"]
    assert asks_once(room, "TRQ") == [easy]
    late = found(tip, "Bob", 6)
    assert asks_once(room, late) == ["Block invalid: miner2049 has found block 1 before you"]
    assert asks_once(room, "x")[0].startswith("Malformed block error: the block has 1 word")
    malformed = "Malformed block error: the block has 0 words, not three: FIRST NAME NONCE"
    assert asks_once(room, "") == [malformed]
    silent = room.calls(wire=NameChainWire())
    for message in room.wires[silent].end():
        room.happens(Received(silent, message))
    assert room.heard[silent] == [malformed]
    long = asks_once(room, f"{easy}{'0' * 40}")[0]
    assert long.startswith("Malformed block error: the block has 1")
    assert {each.word for each in room.core.people} == {"miner2049"}
    assert room.row("miner2049").presence == "mining"
    scores = room.calls(wire=NameChainScoresWire())
    assert room.heard[scores] == [
        "--- pset02 high score list ---",
        "rank\tpoints\tname",
        "#0\t1\tminer2049",
        "--- most recent blocks ---",
        easy,
    ]
    assert room.restarts().points() == {"miner2049": 1}
