"""What people say to a peer, and how its answers are shown."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator

import pytest

from nonsuch import LocalError
from nonsuch.networks.peer import messages
from nonsuch.networks.peer.block import TIMESTAMP_MAX, BlockForm, Template, Transaction
from nonsuch.networks.peer.cli.peer import _answer_as_json, _is_success
from nonsuch.networks.peer.cli.requests import format_answer, parse_dialect_request, parse_request
from nonsuch.networks.peer.dialects import messages as dialect

BLOCK = dialect.Block(1, "2023-05-01 10:00:00.000000", (), 100, "genesis", "")


@pytest.mark.parametrize(
    ("line", "request_"),
    [
        ("tx|abcd1234|two words", messages.SubmitTransaction("abcd1234", "two words", 7)),
        ("tx abcd1234 two words", messages.SubmitTransaction("abcd1234", "two words", 7)),
        ("tx abcd1234 a|b", messages.SubmitTransaction("abcd1234", "a|b", 7)),
        ("tx|abcd1234|a|b", messages.SubmitTransaction("abcd1234", "a|b", 7)),
        ("tx\tabcd1234\ttwo words", messages.SubmitTransaction("abcd1234", "two words", 7)),
        (" PB ", messages.AskChain(0, 20)),
        ("pb 40", messages.AskChain(40, 20)),
        ("hb", messages.AskStatus()),
        ("gp", messages.AskTemplate()),
        ("up|5", messages.OfferProof(3, 5)),
        ("up | 5", messages.OfferProof(3, 5)),
        ("up 4 5", messages.OfferProof(4, 5)),
        ("cc", messages.Stop()),
    ],
)
def test_the_network_s_words_and_plain_ones(line: str, request_: messages.Request) -> None:
    assert parse_request(line, timestamp=7, template=3) == request_


@pytest.mark.parametrize(
    "line", ["", "what", "tx", "tx|a", "pb x", "up ²", "up 99999999999999999999"]
)
def test_what_is_no_request_is_said_to_be_none(line: str) -> None:
    with pytest.raises(LocalError):
        parse_request(line)


def test_a_content_of_any_length_reaches_the_peer_that_refuses_it() -> None:
    request = parse_request("tx|abcd1234|" + "x" * 5000)
    assert isinstance(request, messages.SubmitTransaction)
    assert len(request.content) == 128


@pytest.mark.parametrize("parse", [parse_request, parse_dialect_request])
def test_a_content_that_is_not_text_is_refused(parse) -> None:
    with pytest.raises(LocalError, match="must be UTF-8 text"):
        parse("tx|abcd1234|\udcff")


def test_the_same_words_in_a_dialect() -> None:
    assert parse_dialect_request("tx abcd1234 two words") == dialect.Transaction(
        "abcd1234", "two words"
    )
    assert parse_dialect_request("up 5") == dialect.UpdateProof(5)
    with pytest.raises(LocalError):
        parse_dialect_request("what")


@pytest.mark.parametrize(
    ("answer", "text"),
    [
        (dialect.HeartbeatAnswer(None, (BLOCK,), False), "1 block"),
        (
            dialect.HeartbeatAnswer((("tx", "now"),) * 2, None, False),
            "chain not shown · 2 in the mempool",
        ),
        (
            dialect.HeartbeatAnswer((("tx", "now"),) * 5, (BLOCK,) * 2, False),
            "2 blocks · 5 or more in the mempool",
        ),
        (
            dialect.HeartbeatAnswer((("tx", "now"),) * 7, (BLOCK,) * 2, False),
            "2 blocks · 7 in the mempool",
        ),
        (dialect.Verdict(True), "Accepted"),
        (dialect.Reward(False), "No reward"),
        (dialect.Proof(17), "the last proof is 17"),
        (
            dialect.Chain((BLOCK, dialect.Block(2, "now", ("tx|a|b",), 5, "genesis", "ab12"))),
            "     1    2023-05-01 10:00:00.000000  proof 100\n"
            "        previous hash genesis\n"
            "     2  ab12  now  proof 5\n"
            "        previous hash genesis\n"
            "        tx|a|b",
        ),
        (dialect.Stopped(), "the peer has stopped"),
        (dialect.Stopped("far away"), "the peer still runs: far away"),
    ],
)
def test_an_answer_in_a_dialect_claims_no_more_than_is_known(
    answer: dialect.Answer, text: str
) -> None:
    assert format_answer(answer) == text


@pytest.mark.parametrize(
    ("answer", "text"),
    [
        (messages.Reward(True), "Reward"),
        (messages.Reward(False, "another block was first"), "No reward: another block was first"),
        (messages.Stopped("only near"), "still running: only near"),
        (messages.Chain(1, 0, ()), "1 block"),
        (
            messages.Template(0, 3, b"", 0x207FFFFF, 17),
            "the last proof is 17; there is nothing to mine until the mempool has five"
            " transactions",
        ),
        (
            messages.Template(4, 3, b"\xab\xcd", 0x207FFFFF, 17),
            "the last proof is 17; template 4, for height 3: SHA-256 of abcd and eight bytes of"
            " nonce, big-endian, for bits 207fffff",
        ),
    ],
)
def test_an_answer_of_our_own_peers_is_a_sentence(answer: messages.Message, text: str) -> None:
    assert format_answer(answer) == text


@pytest.mark.parametrize(
    ("answer", "is_yes"),
    [
        (messages.Verdict(False), False),
        (messages.Reward(True), True),
        (messages.Stopped("only near"), False),
        (dialect.Verdict(True), True),
        (dialect.Reward(False), False),
        (dialect.Stopped(), True),
        (dialect.Proof(0), True),
    ],
)
def test_the_exit_code_tells_a_no_from_a_yes(answer: object, is_yes: bool) -> None:
    assert _is_success(answer) == is_yes


def test_nothing_that_a_peer_says_moves_the_cursor() -> None:
    text = format_answer(messages.Verdict(False, "\x1b]0;owned\x07\x1b[2J\r"))
    assert text == "Rejected: ·]0;owned··[2J·"


@pytest.fixture
def zone(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Two hours before UTC. A process of Windows keeps the zone of its machine."""
    monkeypatch.setenv("TZ", "XYZ-2")
    read_zone = getattr(time, "tzset", lambda: None)
    read_zone()
    yield
    monkeypatch.undo()
    read_zone()


@pytest.mark.posix
@pytest.mark.usefixtures("zone")
def test_times_of_a_chain_are_local_as_in_the_log() -> None:
    transaction = Transaction("abcd1234", "hello", 1)
    block = Template(bytes(32), [transaction] * 5, 10, 0x207FFFFF).block(0)
    text = format_answer(messages.Chain(0, 0, (block.form,)))
    assert f"  1970-01-01 02:00:10  nonce 0\n        previous hash {'0' * 64}\n" in text
    assert "1970-01-01 02:00:00.000001  abcd1234  hello" in text


@pytest.mark.usefixtures("zone")
def test_any_time_that_a_miner_puts_into_a_block_can_be_shown() -> None:
    late = Transaction("abcd1234", "late", TIMESTAMP_MAX)
    for seconds in (0, 2**40, 2**64 - 1):
        block = Template(bytes(32), [late] * 5, seconds, 0x207FFFFF).block(0)
        text = format_answer(messages.Chain(0, 0, (block.form,)))
        assert "9999-12-31 23:59:59.999999  abcd1234  late" in text


@pytest.mark.parametrize(
    ("bits", "target"), [(0x1D00FFFF, f"{0xFFFF << 208:064x}"), (0xFFFFFFFF, "")]
)
def test_a_printed_block_has_its_target_if_the_bits_are_valid(bits: int, target: str) -> None:
    template = Template(bytes(32), [Transaction("abcd1234", "tea", 1)], 1, bits)
    header = template.header(0)
    chain = messages.Chain(0, 0, (BlockForm(header.data, template.transactions),))
    lines = [line.split() for line in format_answer(chain).splitlines()]
    assert lines[2:4] == [["target", *target.split()], ["Merkle", "root", header.root.hex()]]
    assert json.loads(_answer_as_json(chain))["blocks"][0]["target"] == target


def test_an_invalid_status_is_an_error_that_says_so() -> None:
    with pytest.raises(LocalError, match="cannot read the peer's status"):
        format_answer(messages.Status(b"{}"))
