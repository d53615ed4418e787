"""How people say where a server is, and what it takes to be let in there."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from nonsuch import LocalError
from nonsuch.cli.access import (
    Access,
    HostPort,
    check_exposure,
    check_reach,
    check_strangers,
    parse_address,
    read_token,
)


@pytest.mark.parametrize(
    ("text", "place"),
    [
        ("pool.example:80", "pool.example:80"),
        ("pool.example", "pool.example:7270"),
        (" 10.0.0.1 ", "10.0.0.1:7270"),
        ("7280", "127.0.0.1:7280"),
        ("[::1]:80", "[::1]:80"),
        ("[::1]", "[::1]:7270"),
        ("::1", "[::1]:7270"),
        ("fe80::1%eth0", "[fe80::1%eth0]:7270"),
        ("2001:db8:1:2:3:4:5:7270", "[2001:db8:1:2:3:4:5:7270]:7270"),
    ],
)
def test_an_address_can_be_written_in_many_ways(text: str, place: str) -> None:
    assert str(parse_address(text, "POOL")) == place


@pytest.mark.parametrize(
    ("typed", "place"),
    [
        ("k3f9x7m2@10.0.0.1", "10.0.0.1:7270"),
        (' "k3f9x7m2@10.0.0.1:80" ', "10.0.0.1:80"),
        ("10.0.0.1:80?key=k3f9x7m2", "10.0.0.1:80"),
        ("http://10.0.0.1:8000/mine?key=k3f9x7m2", "10.0.0.1:7270"),
        ("10.0.0.1:8000/mine?key=k3f9x7m2", "10.0.0.1:7270"),
        ("http://[::1]:8000/mine?key=k3f9x7m2", "[::1]:7270"),
    ],
)
def test_a_key_is_understood_in_an_address(typed: str, place: str) -> None:
    access = Access.found(typed)
    assert (str(access.place), access.token) == (place, "k3f9x7m2")
    assert access.options == ("--key", "k3f9x7m2")  # For the next command, such as `status`.


def test_a_key_is_understood_as_an_option_and_in_the_variable(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("NONSUCH_TOKEN", "another")
    assert Access.found("10.0.0.1", key=" 'k3f9x7m2' ").token == "k3f9x7m2"
    assert Access.found("10.0.0.1").token == "another"
    with pytest.raises(LocalError, match="type only one of them"):
        Access.found("k3f9x7m2@10.0.0.1", tmp_path / "token.txt")


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        ("http://127.0.0.1:7270/", "not the URL 'http://127.0.0.1:7270/': type 127.0.0.1:7270"),
        ("::1:7270", r"type \[::1\]:7270, or \[::1:7270\] for an address without a port"),
        ("::1:50051", r"type \[::1\]:50051$"),
        ("Your transaction data", "such as 127.0.0.1:7270, .* not 'Your transaction data'"),
        ("99999", "a port from 1 to 65535, not '99999'"),
        ("0", "a port from 1 to 65535"),
        ("here:²", "a port from 1 to 65535"),
        ("here:", "a port from 1 to 65535"),
        (":7270", "a port from 1 to 65535"),
        ("[::1]7270", "a port from 1 to 65535"),
        ("", "a port from 1 to 65535"),
    ],
)
def test_what_is_no_address_is_refused_with_what_to_type(text: str, advice: str) -> None:
    with pytest.raises(LocalError, match=advice):
        parse_address(text, "POOL")


@pytest.mark.parametrize(
    "content", [b"secret", b"\xef\xbb\xbfsecret\r\n", "secret\n".encode("utf-16")]
)
def test_a_token_is_the_same_however_its_file_was_saved(tmp_path: Path, content: bytes) -> None:
    file = tmp_path / "token"
    file.write_bytes(content)
    assert read_token(file) == "secret"


@pytest.mark.skipif(os.name != "posix", reason="files have other rights there")
def test_a_token_that_other_users_can_read_is_used_with_a_warning(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "my token"
    file.write_text("secret")
    file.chmod(0o600)
    assert read_token(file) == "secret"
    assert capsys.readouterr().err == ""
    file.chmod(0o644)
    assert read_token(file) == "secret"
    (warning,) = capsys.readouterr().err.splitlines()
    assert warning.endswith(f"can read '{file}': chmod 600 '{file}'")


def test_a_file_without_a_token_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "token"
    for content, why in (
        (b" \n", "is empty"),
        (b"x" * 2**20, "at most 128"),
        (b"\xe9\x01", "UTF-8"),
        (b"ab\0cd", "zero byte"),
    ):
        file.write_bytes(content)
        with pytest.raises(LocalError, match=why):
            read_token(file)


# Names of machines. On Debian, a machine's own name is 127.0.1.1.

NAMES = {"lect": ["127.0.1.1"], "s2": ["192.168.1.22"], "twin": ["127.0.1.1"]}
MISLED = "^lect is 127.0.1.1 on this machine, .* type .*0.0.0.0 in place of lect$"


def names(host: str) -> list[str]:
    """What a name service answers on the machine `lect`."""
    return NAMES.get(host, [])


def test_a_name_that_other_machines_cannot_reach_is_an_error() -> None:
    with pytest.raises(LocalError, match=MISLED):
        check_exposure("lect", "", insecure=False, resolve=names)
    with pytest.raises(LocalError, match=MISLED):
        check_strangers("lect", "peers", insecure=False, resolve=names)


def test_a_name_that_lets_others_in_needs_a_token() -> None:
    for host in ("s2", "0.0.0.0", "unknown"):
        with pytest.raises(LocalError, match=f"other machines can reach {host}: give a token"):
            check_exposure(host, "", insecure=False, resolve=names)
        with pytest.raises(LocalError, match=f"listening on {host} lets peers on other machines"):
            check_strangers(host, "peers", insecure=False, resolve=names)
        check_exposure(host, "a token", insecure=False, resolve=pytest.fail)
        check_strangers(host, "peers", insecure=True, resolve=pytest.fail)


@pytest.mark.parametrize("peers", [["s2"], ["twin", "s2"], ["not there yet"], ["192.168.1.22"]])
def test_a_miner_on_its_own_name_would_not_hear_the_others(peers: list[str]) -> None:
    """`gossip lect s2` and `gossip s2 lect`: each hears its own machine only."""

    def resolve(host: str) -> list[str]:
        return [host] if host[0].isdigit() else names(host)

    with pytest.raises(LocalError, match=MISLED):
        check_reach("lect", [HostPort(peer, 5000) for peer in peers], resolve)


def test_miners_of_one_machine_may_call_it_by_its_name() -> None:
    peers = [HostPort("twin", 5001), HostPort("lect", 5002), HostPort("127.0.0.1", 5003)]
    check_reach("lect", peers, names)
    check_reach("s2", [HostPort("lect", 5000)], names)
    check_reach("0.0.0.0", [HostPort("s2", 5000)], pytest.fail)
