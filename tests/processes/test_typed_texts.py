"""What people type or pipe enters a chain as they meant it, or is refused with advice."""

from __future__ import annotations

import pytest

from tests.cli.conftest import _run_process, run_here
from tests.helpers.ports import free_port

TARGET = "--target", "2**248"

JOSE = b"Jos\xe9".decode(errors="surrogateescape")
"""An argument from a terminal or a script in Windows-1252."""


def test_a_miner_without_peers_needs_no_empty_list_before_the_word_genesis(network):
    miner = network.start("gossip", str(free_port()), "genesis", *TARGET, "--json", "-t", "1")
    assert miner.wait_for("block mined")["height"] == 0


def test_a_miner_names_a_peer_whose_name_is_unknown(network):
    miner = network.start("gossip", str(free_port()), "a..b", "--no-mine")
    miner.wait_for_complaint("cannot find an address for the peer 'a..b'")


def test_payload_lines_may_end_in_cr_and_need_not_be_text(network):
    miner = network.start(
        "gossip", str(free_port()), "", "genesis", *TARGET, "--json", "--payload", "-"
    )
    miner.process.stdin.write(b"one\rJos\xe9\rJos\xc3\xa9\rlast\r")
    miner.process.stdin.flush()
    miner.wait_for("block mined", data="last")
    mined = [fact["data"] for fact in miner.has_seen("block mined")]
    assert mined == ["genesis", "one", "Jos\ufffd", "José", "last"]
    miner.wait_for_complaint("line 2 of standard input is not UTF-8 text")


def test_a_peers_prompt_refuses_a_line_in_another_encoding_and_reads_on(network):
    port, other = str(free_port()), f"B@{free_port()}"
    journal = "--journal", str(network.folder / "journal")
    peer = network.start("peer", "A", port, other, *TARGET, *journal, "--json")
    peer.process.stdin.write(b"tx abcd1234 Jos\xe9\r")
    peer.process.stdin.write("".join(f"tx abcd1234 José {n}\r" for n in range(5)).encode())
    peer.say("")
    peer.wait_for_complaint("line 1 of standard input is not UTF-8 text")
    peer.wait_for("block mined")
    chain = run_here("ask", port, "pb").output
    assert chain.count("abcd1234") == chain.count("José") == 5


@pytest.mark.posix  # Windows gives arguments as Unicode.
@pytest.mark.parametrize(
    "arguments",
    [
        ("ask", "6000", "tx", "abcd1234", JOSE),
        ("ask", "6000", "tx", "abcd1234", JOSE, "--dialect", "text"),
        ("ask", "6000", "tx", "abcd1234", JOSE, "--dialect", "pickle"),
        ("peer", "A", "6000", "B@6001", "--network", JOSE),
        ("gossip", "5000", "--name", JOSE),
        ("race", "send", JOSE),
    ],
    ids=ascii,
)
def test_an_argument_in_another_encoding_is_refused_with_advice(arguments):
    answer = run_here(*arguments)
    assert answer.code == 2
    assert "must be UTF-8 text" in answer.errors
    assert "set the terminal to UTF-8" in answer.errors


def test_race_send_names_a_line_that_is_not_text_and_sends_the_next():
    closed = free_port()
    answer = _run_process("race", "send", "-", str(closed), stdin=b"Jos\xe9\rnext\r")
    first, second, third = answer.errors.splitlines()
    assert answer.code == 2
    assert "no node has entered a race" in third
    assert "line 1 of standard input is not UTF-8 text" in first
    assert f"no node answers at 127.0.0.1:{closed}" in second
