"""The configuration file of a peer, which lists its neighbours.

    2
    B 6001
    C 192.0.2.7:6000

The first line is the number of neighbours. Each further line is an ID and the address of that peer.
The list `B@6001,C@192.0.2.7:6000` can stand in place of the file's name, also without the IDs.
"""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import NamedTuple

from nonsuch import LocalError
from nonsuch.cli.access import parse_address
from nonsuch.cli.terminal import warn
from nonsuch.networks.peer.settings import NEIGHBOURS_MAX, PEER_PORT
from nonsuch.support.basics.numerals import whole_numeral
from nonsuch.support.text.addresses import THIS_MACHINE, HostPort, is_loopback, split_commas
from nonsuch.support.text.encodings import ansi_guess, read_text

CONFIG_BYTES_MAX = 2**16
NUMBER_DIGITS_MAX = 18

_IP = r"[0-9]+(?:\.[0-9]+){3}|\[?(?:[0-9a-fA-F]*:){2,7}[0-9a-fA-F]*\]?"
_ADDRESS = rf"(?:\S+:)?[0-9]+|{_IP}|localhost"
"""A host's name needs a port: without one, it looks like the name of a file."""

_NEIGHBOUR = re.compile(rf"(?:([^\s/\\]+)@)?({_ADDRESS})")
_ADDRESS_AND_COMMA = re.compile(rf"(?:@.*|^(?:{_ADDRESS})|:[0-9]+)\s*,")
"""The sign of a list. A comma alone is not enough: the ID of a single neighbour may have one."""

_DOMAIN_NAME = re.compile(r"(?:[\w-]+\.)+[a-zA-Z]{2,}")


class Neighbour(NamedTuple):
    """The ID and the address of a neighbour. An empty ID fits every peer."""

    name: str
    address: HostPort


def read_neighbours(path: Path) -> list[Neighbour]:
    """Read the neighbours in a file or a list. Raises `LocalError` if it is invalid."""
    text = str(path)
    if os.path.exists(path):  # noqa: PTH110 (it never raises)
        return _read_config(path)
    if _ADDRESS_AND_COMMA.search(text):
        return [_parse_list_item(item) for item in split_commas(text)]
    if _NEIGHBOUR.fullmatch(text):
        return [_parse_list_item(text)]
    try:
        return _read_config(path)
    except LocalError as error:
        raise LocalError(f"{error}; if CONFIG is a host, type HOST:PORT") from None


def _parse_list_item(item: str) -> Neighbour:
    if not (match := _NEIGHBOUR.fullmatch(item)):
        raise LocalError(f"a neighbour in CONFIG must be [ID@][HOST:]PORT, not {item[:80]!r}")
    return _neighbour_at(match[1] or "", match[2], "CONFIG")


def _read_config(path: Path) -> list[Neighbour]:
    lines = _read_config_lines(path)
    if not lines:
        raise LocalError(
            f"{path} is empty: write the number of neighbours, then one line 'ID PORT' for each"
        )
    (number, first), *rest = lines
    count = whole_numeral(first)
    if count is None or not 0 <= count < 10**NUMBER_DIGITS_MAX:
        raise LocalError(f"{path}, line {number} must be the number of neighbours, not {first!r}")
    if count > NEIGHBOURS_MAX:
        raise LocalError(
            f"{path}, line {number}: a peer has at most {NEIGHBOURS_MAX} neighbours, not {count}"
        )
    neighbours = [_parse_neighbour(line, f"{path}, line {number}") for number, line in rest]
    if len(neighbours) != count:
        raise LocalError(
            f"{path}, line {number}: the number of neighbours is {count}, but the file names"
            f" {len(neighbours)}"
        )
    return neighbours


def _read_config_lines(path: Path) -> list[tuple[int, str]]:
    lines = read_text(path, CONFIG_BYTES_MAX, ansi_guess(str(path))).splitlines()
    return [(number, line.strip()) for number, line in enumerate(lines, 1) if line.strip()]


def _parse_neighbour(line: str, where: str) -> Neighbour:
    words = line.split()
    if len(words) == 1 and _NEIGHBOUR.fullmatch(line) and not line.isdigit():  # That may be an ID.
        return _parse_list_item(line)
    if len(words) != 2:
        raise LocalError(f"{where} must be 'ID PORT' or 'ID HOST:PORT', not {line!r}")
    name, address = words
    neighbour = _neighbour_at(name, address, where)
    if address.isdigit() and not is_loopback(name.strip("[]")):
        _check_id_is_no_host(name, neighbour.address.port, where)
    return neighbour


def _check_id_is_no_host(name: str, port: int, where: str) -> None:
    """People write 'HOST PORT'. A domain name only gets a warning: 'anna.lee' is a good ID."""
    meaning = f"{where}: '{name} {port}' means the peer with this ID on this machine"
    advice = f"for another machine, write 'ID {HostPort(name.strip('[]'), port)}'"
    if re.fullmatch(_IP, name):
        raise LocalError(f"{meaning}; {advice}")
    if _DOMAIN_NAME.fullmatch(name):
        warn(f"{meaning}; {advice}, and for this one '{name} {THIS_MACHINE}:{port}'")


def _neighbour_at(name: str, address: str, where: str) -> Neighbour:
    what = f"{where}: the address of {name or 'a neighbour'}"
    return Neighbour(name, parse_address(address, what, PEER_PORT))
