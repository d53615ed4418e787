"""One block, one datagram: vectors, other programs' habits, and garbage."""

from __future__ import annotations

import base64
import json
import subprocess
import sys
from hashlib import sha256
from itertools import islice
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from fuzz.gossip import fuzz_one, inputs
from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.networks.gossip.messages import (
    DATA_BYTES_MAX,
    ROOT,
    Announcement,
    GossipBlock,
    decode_record,
    encode_record,
)
from nonsuch.networks.gossip.wire import DATAGRAM_BYTES_MAX, GossipLines, GossipWire
from nonsuch.work.miner_mistakes import mistake_in_hash
from nonsuch.work.target import Target

REPOSITORY = Path(__file__).parents[3]
VECTORS = json.loads((REPOSITORY / "tests" / "data" / "gossip.json").read_text("utf-8"))

announcements = st.builds(
    Announcement,
    st.binary(max_size=DATA_BYTES_MAX),
    st.binary(min_size=32, max_size=32),
    st.binary(min_size=8, max_size=8),
)


def form(**changes: object) -> bytes:
    fields = {"data": "", "previous": "00" * 32, "p_o_w": "00" * 8}
    return json.dumps({**fields, **changes}).encode()


@pytest.mark.parametrize("vector", VECTORS["vectors"], ids=lambda vector: vector["p_o_w"])
def test_blocks_of_other_programs_have_the_hash_that_they_have_there(
    vector: dict[str, object],
) -> None:
    data = base64.b64encode(str(vector["data"]).encode()).decode()
    datagram = json.dumps({"data": data, "previous": vector["previous"], "p_o_w": vector["p_o_w"]})
    (announcement,) = GossipWire().feed(datagram.encode())
    assert isinstance(announcement, Announcement)
    block = GossipBlock.of(announcement, 1)
    assert block.id.hex() == vector["hash"]
    assert Target(2 ** int(str(vector["target_log2"]))).admits(block.rank)
    assert block.parent == ROOT
    # And back: the same bytes that Python's own json would send.
    assert GossipWire("previous").encode(block.announcement) == datagram.encode()


@given(announcements)
def test_every_block_comes_back_as_it_was_sent(announcement: Announcement) -> None:
    datagram = GossipWire().encode(announcement)
    assert GossipWire().feed(datagram) == [announcement]
    assert datagram == json.dumps(json.loads(datagram)).encode(), "keys and separators"
    assert len(datagram) <= 5670
    assert GossipBlock.of(announcement, 1).datagram_bytes == len(datagram)
    assert GossipBlock.of(announcement, 1).size == len(announcement.data) + 40
    assert decode_record(encode_record(announcement)) == announcement


def test_the_longest_block_has_the_size_that_the_protocol_says() -> None:
    longest = Announcement(bytes(DATA_BYTES_MAX), ROOT, bytes(8))
    assert len(GossipWire("previous").encode(longest)) == 5585
    datagram = GossipWire().encode(longest)
    assert len(datagram) == 5670, "with both names of the parent"
    assert GossipWire().feed(datagram) == [longest]


def test_both_names_of_the_parent_are_read() -> None:
    fields = json.loads(form())
    fields["previous_hash"] = fields.pop("previous")
    assert GossipWire().feed(json.dumps(fields).encode()) == GossipWire().feed(form())


@pytest.mark.parametrize(
    ("chosen", "names"),
    [
        ("previous", ["previous"]),
        ("previous_hash", ["previous_hash"]),
        ("both", ["previous", "previous_hash"]),
    ],
)
def test_a_network_can_choose_the_name_of_the_parent(chosen: str, names: list[str]) -> None:
    (announcement,) = GossipWire().feed(form())
    datagram = GossipWire(chosen).encode(announcement)
    assert list(json.loads(datagram)) == ["data", *names, "p_o_w"]
    assert GossipWire().feed(datagram) == [announcement]
    with pytest.raises(LocalError, match="previous, previous_hash, both"):
        GossipWire("parent")


def test_programs_that_know_only_one_name_of_the_parent_can_read_every_datagram() -> None:
    (announcement,) = GossipWire().feed(form(previous="ab" * 32))
    for wire in (GossipWire(), GossipLines()):
        fields = json.loads(wire.encode(announcement))
        assert fields["previous"] == fields["previous_hash"] == "ab" * 32


def test_white_space_other_orders_and_further_keys_do_not_matter() -> None:
    fields = dict(reversed(json.loads(form()).items()), difficulty=4)
    assert GossipWire().feed(json.dumps(fields, indent=2).encode()) == GossipWire().feed(form())


@pytest.mark.parametrize(
    "datagram",
    [
        b"",
        b"{}",
        b"[]",
        b"null",
        b"\xff\xfe",
        b'"data"',
        form()[:-1],
        form(previous=None),
        form(previous="00" * 31),
        form(previous="0" * 63),
        form(previous=" " * 2 + "00" * 31),
        form(previous="zz" * 32),
        form(previous="é" * 32),
        form(p_o_w="00" * 7),
        form(p_o_w=0),
        form(p_o_w=None),
        form(data=None),
        form(data="="),
        form(data="AA==AA=="),
        form(data="A A="),
        form(data="ž"),
        form(data=base64.b64encode(bytes(DATA_BYTES_MAX + 1)).decode()),
        b"[" * 4000,
        b'{"a":' * 1000,
        b" " * (DATAGRAM_BYTES_MAX + 1),
    ],
)
def test_what_is_no_block_is_refused_and_nothing_else_happens(datagram: bytes) -> None:
    with pytest.raises(RemoteProtocolError):
        GossipWire().feed(datagram)


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"data": 5}, "the datagram is not a block: .+"),
        ({"data": "A!AAA"}, "the data is not base64: .+"),
        ({"data": "A" * 5464}, "the data has 4098 bytes, over 4096"),
        ({"data": "A" * 5465}, "the data has more than 4096 bytes"),
        ({"previous": None}, "the block does not name its parent"),
        ({"previous": "00" * 33}, "a parent has 33 bytes, but must have 32"),
        ({"previous": "", "previous_hash": "00" * 32}, "a parent has 0 bytes, but must have 32"),
        ({"previous": "00 " * 32}, "a parent is not a hexadecimal number of 64 digits"),
        ({"p_o_w": None}, "the block has no p_o_w"),
        ({"p_o_w": ""}, "a p_o_w has 0 bytes, but must have 8"),
        ({"p_o_w": "00" * 9}, "a p_o_w has 9 bytes, but must have 8"),
    ],
)
def test_a_refusal_says_what_is_wrong(changes, reason):
    for wire in (GossipWire(), GossipLines()):
        with pytest.raises(RemoteProtocolError, match=f"^{reason}$"):
            wire.feed(form(**changes) + b"\n")


def test_a_program_that_sends_hex_digits_for_base64_is_recognised_by_its_hash():
    (announcement,) = GossipWire().feed(form(data="cafe", previous="11" * 32, p_o_w="22" * 8))
    block = GossipBlock.of(announcement, 1)
    theirs = sha256(b"\xca\xfe" + block.parent + block.p_o_w).digest()
    mistake = mistake_in_hash(block.attempt, lambda digest: digest == theirs)
    assert str(mistake) == "if the field data is read as hex digits. The task sends base64."
    attempt = GossipBlock(b"tea", block.parent, block.p_o_w, 1).attempt
    assert attempt.puzzle.preimage(attempt.nonce) == b"tea" + block.parent + block.p_o_w
    assert [*attempt.fields, attempt.nonce_name] == ["the data", "the parent's hash", "p_o_w"]
    assert not attempt.others


def test_a_valid_block_may_take_8192_bytes_and_no_more():
    assert GossipWire().feed(form().ljust(8192)) == GossipWire().feed(form())
    with pytest.raises(RemoteProtocolError, match="the datagram is too long: 8193 bytes"):
        GossipWire().feed(form().ljust(8193))


def test_in_the_first_steps_of_the_homework_a_block_has_no_work():
    wire, block = GossipWire("previous", needs_work=False), Announcement(b"", ROOT, b"")
    assert json.loads(wire.encode(block)) == {"data": "", "previous": ROOT.hex()}
    assert wire.feed(wire.encode(block)) == [block]


@given(st.binary(max_size=200) | st.text(max_size=100).map(str.encode))
def test_any_bytes_give_a_block_or_a_protocol_error(data: bytes) -> None:
    try:
        (announcement,) = GossipWire().feed(data)
    except RemoteProtocolError:
        return
    assert isinstance(announcement, Announcement)


def test_mutated_datagrams() -> None:
    for data in islice(inputs(seed=20), 3000):
        fuzz_one(data)


def test_fuzz_target_runs() -> None:
    command = [sys.executable, "-m", "fuzz.gossip", "--seconds", "0.1", "--seed", "7"]
    ran = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True, check=False)
    assert (ran.returncode, ran.stderr) == (0, "")
    assert ran.stdout.startswith("seed 7: ")


@given(st.lists(announcements, max_size=4), st.integers(1, 9000))
def test_over_a_connection_each_line_is_a_block(sent: list[Announcement], size: int) -> None:
    wire = GossipLines()
    stream = b"".join(map(wire.encode, sent))
    pieces = (stream[at : at + size] for at in range(0, len(stream), size))
    assert [message for piece in pieces for message in wire.feed(piece)] == sent


def test_a_line_without_an_end_is_refused() -> None:
    wire = GossipLines()
    assert wire.feed(b" " * DATAGRAM_BYTES_MAX) == []
    with pytest.raises(RemoteProtocolError, match="a line has more than 8192 bytes"):
        wire.feed(b" ")
