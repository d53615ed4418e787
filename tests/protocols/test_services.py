"""What answers at an address says what it is: real first bytes of real servers."""

from __future__ import annotations

import random

import pytest

from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.coordinator.coordinator import Coordinator
from nonsuch.networks.coordinator.settings import CoordinatorSettings
from nonsuch.networks.coordinator.wire import HeaderWire
from nonsuch.networks.peer.messages import Hello as PeerHello
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.networks.pool.messages import Refused, Report, Welcome
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.networks.race.messages import ACCEPTED
from nonsuch.networks.race.messages import Hello as NodeHello
from nonsuch.networks.race.wire import KeeperWire
from nonsuch.node import Connected, Send, Started
from nonsuch.protocols import service_detection
from nonsuch.protocols.service_detection import Service

CLIENT_HELLO = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"
"""How a caller with TLS begins (RFC 8446, section 4.1.2)."""


@pytest.mark.parametrize(
    ("beginning", "found"),
    [
        (
            b"HTTP/1.0 404 File not found\r\nServer: SimpleHTTP/0.6 Python/3.11.7",
            service_detection.WEB,
        ),
        (b'<!DOCTYPE HTML>\n<html lang="en">\n    <head>', service_detection.WEB),
        (b"\x15\x03\x03\x00\x02\x02\x46", service_detection.TLS),
        (service_detection.TLS_ALERT, service_detection.TLS),
        (b"SSH-2.0-OpenSSH_9.6\r\n", Service("an SSH server")),
        (b"_\xff\x81\x03\x01\x01\x07Message\x01\xff\x82\x00", service_detection.LITEMINER),
        (ACCEPTED.encode(), service_detection.RACE_NODE),
        (b"A transaction is text in UTF-8; byte 4 is not.", service_detection.RACE_NODE),
        (b"", None),
        (b"220 mail.example ESMTP", None),
    ],
)
def test_a_service_is_known_by_its_first_bytes(beginning: bytes, found: Service | None) -> None:
    assert service_detection.detect_service(beginning) == found


def test_a_ledger_server_has_the_sign_of_the_protocol() -> None:
    sign = "a keeper of a race listens here: why"
    assert service_detection.refusal(service_detection.KEEPER, b"\x00", "why") == sign
    assert service_detection.detect_service(sign.encode()) == service_detection.KEEPER


def test_a_coordinator_is_known_by_its_header() -> None:
    core = Coordinator(CoordinatorSettings(), random.Random(1), 1_700_000_000.0)
    core.handle(Started(), 0.0)
    effects = core.handle(Connected(1, "agent:1"), 1.0)
    (header,) = [each.message for each in effects if isinstance(each, Send)]
    assert (
        service_detection.detect_service(HeaderWire().encode(header))
        == service_detection.COORDINATOR
    )


@pytest.mark.parametrize("said", [Welcome(1.0, "pool"), Refused("a token"), Report(b"{}")])
def test_what_a_pool_says_to_its_own_clients_is_no_sign_of_another_service(said: object) -> None:
    assert service_detection.detect_service(PoolWire(accepts_puzzles=False).encode(said)) is None


@pytest.mark.parametrize(
    "beginning",
    [
        PeerWire(dialled=True).encode(PeerHello("client")),
        KeeperWire(dialled=True).encode(NodeHello("node", 4)),
        service_detection.HTTP_PROBE,
        CLIENT_HELLO,
    ],
    ids=["peer", "node of a race", "browser", "TLS"],
)
def test_a_stranger_is_told_which_service_turns_it_away(beginning: bytes) -> None:
    wire = PoolWire(accepts_puzzles=False)
    with pytest.raises(RemoteProtocolError) as caught:
        wire.feed(beginning)
    reason = service_detection.refusal(service_detection.POOL, beginning, str(caught.value))
    assert service_detection.detect_service(wire.encode(Refused(reason))) == service_detection.POOL


def test_only_a_browser_is_answered_as_a_browser() -> None:
    answer = service_detection.web_answer(
        b"GET / HTTP/1.1\r\nHost: here\r\n", "a pool listens here: no"
    )
    assert answer.startswith(b"HTTP/1.0 400 ")
    assert answer.endswith(b"\r\n\r\na pool listens here: no\n")
    assert service_detection.detect_service(answer) == service_detection.POOL
    assert service_detection.web_answer(b"GET it, please\n", "no") == b""


def test_a_person_reads_what_is_there_and_what_to_do() -> None:
    wrong = service_detection.wrong_service
    assert wrong("host:8000", service_detection.WEB, service_detection.POOL) == (
        "host:8000 is a web server; a pool listens on 7270"
    )
    assert (
        wrong("host:1", service_detection.POOL, service_detection.PEER)
        == "host:1 is a pool, not a peer"
    )
    assert "connect with --tls" in wrong("host:1", service_detection.TLS, service_detection.POOL)
    assert wrong("host:1", service_detection.TLS, service_detection.COORDINATOR) == (
        "host:1 is a server that speaks TLS; a coordinator listens on 3000"
    )
