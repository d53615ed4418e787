"""Which of its addresses a machine gives to others, and what its own name is good for."""

from __future__ import annotations

import pytest

from nonsuch.live.sockets.interfaces import OwnIp, own_addresses, own_name_advice, rank_ips

WIFI, CABLE = OwnIp("10.20.3.4", "wlan0"), OwnIp("192.168.1.20", "eth0")
LOOPBACK, DOCKER = OwnIp("127.0.0.1", "lo"), OwnIp("172.17.0.1", "docker0")
COMPOSE, ALONE = OwnIp("172.18.0.1", "br-0123456789ab"), OwnIp("169.254.7.7", "eth1")


@pytest.mark.parametrize(
    ("found", "main", "given"),
    [
        ([LOOPBACK, DOCKER, COMPOSE, CABLE, WIFI], WIFI.address, [WIFI, CABLE]),
        ([LOOPBACK, ALONE, CABLE], "", [CABLE, ALONE]),  # a class with a switch and no router
        ([LOOPBACK, DOCKER], DOCKER.address, [DOCKER]),  # one that all others are behind
        ([], "2001:db8::7", [OwnIp("2001:db8::7")]),
        ([LOOPBACK], "", []),
    ],
    ids=["two networks", "no router", "a bridge", "unknown interfaces", "no network"],
)
def test_the_address_of_the_way_out_comes_first(
    found: list[OwnIp], main: str, given: list[OwnIp]
) -> None:
    assert rank_ips(found, main) == given


def test_a_machine_never_gives_its_loopback_address() -> None:
    assert not [each for each in own_addresses() if each.address.startswith("127.")]


NAMES = {
    "lect": ["127.0.1.1"],
    "lab-7": ["127.0.1.1", "192.168.1.7"],
    "pool.example": ["192.0.2.7"],
}


def names(host: str) -> list[str]:
    """What a name service answers here."""
    return NAMES.get(host, [])


def test_a_name_that_only_its_own_machine_can_use_is_told_from_the_others() -> None:
    advice = own_name_advice("lect", names)
    assert advice.startswith("lect is 127.0.1.1 on this machine, and other machines cannot reach")
    assert advice.endswith("0.0.0.0 in place of lect")
    for host in ("lab-7", "pool.example", "unknown.example"):
        assert own_name_advice(host, names) == ""


@pytest.mark.parametrize("host", ["", "0.0.0.0", "::", "localhost", "127.0.0.1", "::1"])
def test_no_name_service_is_asked_about_what_is_clear(host: str) -> None:
    assert own_name_advice(host, pytest.fail) == ""
