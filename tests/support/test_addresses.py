"""Addresses that people type: a number is a port of this machine, and never a host."""

from __future__ import annotations

import socket

import pytest

from nonsuch.cli.commands import run
from nonsuch.errors import LocalError
from nonsuch.live.sockets.interfaces import look_up
from nonsuch.live.sockets.outgoing import resolve_tcp
from nonsuch.support.text.addresses import (
    is_number,
    own_host,
    parse_host_port,
    parse_url,
    validate_host,
)

NUMBERS = [
    *("8332", "0", "0x7f000001", "0X1F", "10.1", "192.168.1", "127.1", "1.2.3.4.5", "010.0.0.1"),
    *("8332.", "256.0.0.1", "４２"),
]
"""Python's `socket.getaddrinfo` makes an IPv4 address of most of these."""

HOSTS = [
    "127.0.0.1",
    "::1",
    "pool",
    "pool1.example",
    "lab-2",
    "lab_1",
    "3com",
    "miner.1",
    "0xfe.de",
    "",
]

PORTS = {"http": 8332, "https": 443}


@pytest.mark.usefixtures("_no_more_threads")
@pytest.mark.parametrize("host", ["127.0.0.1", "192.0.2.7"])
async def test_an_ipv4_address_needs_no_thread_to_be_resolved(host: str) -> None:
    assert [info[4] for info in await resolve_tcp(host, 80)] == [(host, 80)]


@pytest.mark.parametrize("host", NUMBERS)
async def test_a_number_is_never_looked_up_as_a_host(
    host: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[object] = []
    monkeypatch.setattr(socket, "getaddrinfo", lambda *question, **_: asked.append(question) or [])
    assert is_number(host)
    with pytest.raises(LocalError, match="is not a host: type an address"):
        validate_host(host)
    with pytest.raises(OSError, match="a number, not a host"):
        await resolve_tcp(host, 80)
    assert await look_up(host, 80, socket.AF_INET) == []
    with pytest.raises(LocalError, match="is HOST:PORT"):
        parse_host_port(f"{host}:80", "POOL", 7270)
    assert asked == []


@pytest.mark.parametrize(
    ("typed", "why"),
    [
        ("192.168.120", "has 3 numbers in place of 4: check its dots, as in 192.168.1.20"),
        ("192.168.120:7270", "'192.168.120' has 3 numbers"),
        ("1.2.3.4.5", "has 5 numbers"),
        ("192.168.1.300", "has the number 300, and 255 is the highest"),
    ],
)
def test_an_address_with_a_wrong_dot_or_number_is_refused_with_the_reason(
    typed: str, why: str
) -> None:
    with pytest.raises(LocalError) as refused:
        parse_host_port(typed, "POOL", 7270)
    assert why in str(refused.value)
    with pytest.raises(LocalError) as refused:
        validate_host(typed.partition(":")[0])
    assert why.partition(":")[0] in str(refused.value)


@pytest.mark.parametrize("host", HOSTS)
def test_names_and_whole_addresses_are_hosts(host: str) -> None:
    assert validate_host(host) == host


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        ("http://anna:secret@8332", ("http", "anna:secret", "127.0.0.1:8332", "", "")),
        ("anna:secret@8332", ("http", "anna:secret", "127.0.0.1:8332", "", "")),
        ("8332", ("http", "", "127.0.0.1:8332", "", "")),
        (" HTTPS://node/wallet?x#y ", ("https", "", "node:443", "/wallet", "?x#y")),
        ("http://anna:a@b@[::1]:80/", ("http", "anna:a@b", "[::1]:80", "/", "")),
        ("http://fe80::1%eth0", ("http", "", "[fe80::1%eth0]:8332", "", "")),
    ],
)
def test_a_url_has_its_host_as_every_other_address(text: str, parts: tuple[str, ...]) -> None:
    found = parse_url(text, PORTS, "no")
    assert (found.scheme, found.login, str(found.address), found.path, found.query) == parts


@pytest.mark.parametrize("command", [["pool"], ["up"], ["learn"], ["race"]])
def test_no_server_takes_a_port_for_a_host(
    command: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    assert run([*command, "--host", "8000"]) == 2
    assert "8000" in capsys.readouterr().err


def test_a_server_on_all_addresses_is_reached_at_one_of_its_kind() -> None:
    hosts = {"": "127.0.0.1", "0.0.0.0": "127.0.0.1", "::": "::1", "10.0.0.7": "10.0.0.7"}
    assert {host: own_host(host) for host in hosts} == hosts
