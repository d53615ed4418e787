"""Lists of other nodes: typed with commas, or in a file. All commands read the same files.

    2
    B 6001
    C 192.0.2.7:6000  # Carol's laptop

Each line is the address of a node, perhaps after its ID. The first line may be the number of nodes.
The list `B@6001,C@192.0.2.7:6000` can stand in place of a peer's file, also without the IDs.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from nonsuch import LocalError
from nonsuch.cli.access import parse_address
from nonsuch.cli.terminal import warn
from nonsuch.support.basics.numerals import whole_numeral
from nonsuch.support.text.addresses import THIS_MACHINE, HostPort, is_loopback, split_commas
from nonsuch.support.text.encodings import ansi_guess, read_text

CONFIG_BYTES_MAX = 2**16

_IP = r"[0-9]+(?:\.[0-9]+){3}|\[?(?:[0-9a-fA-F]*:){2,7}[0-9a-fA-F]*\]?"
_ADDRESS = rf"(?:\S+:)?[0-9]+|{_IP}|localhost"
"""A host's name needs a port: without one, it looks like the name of a file."""

_NEIGHBOUR = re.compile(rf"(?:([^\s/\\]+)@)?({_ADDRESS})")
_ADDRESS_AND_COMMA = re.compile(rf"(?:@.*|^(?:{_ADDRESS})|:[0-9]+)\s*,")
"""The sign of a list. A comma alone is not enough: the ID of a single neighbour may have one."""

_DOMAIN_NAME = re.compile(r"(?:[\w-]+\.)+[a-zA-Z]{2,}")

_ID_AND_ADDRESS = re.compile(rf"(?!(?:{_ADDRESS})\s+\S*[^\s0-9]|\S+:[0-9]+\s)\S+\s+(?:{_ADDRESS})")
"""Two words, of which the first is not an address too. `HOST PORT` gets advice of its own."""

_COMMENT = re.compile(r"(^|\s|(?:^|[\s:.])[0-9]+)#.*")
"""Within a word, `#` begins a comment only after an address or a count: `node#1` is an ID."""

_FILE_NAME = re.compile(r"(?i)(?!\w+://).*(?:[/\\].*|\.(?:txt|csv|cfg|conf|config|ini|list))")
"""No host has such a name, so it is a file even if it is missing."""


class Neighbour(NamedTuple):
    """The ID and the address of a neighbour. An empty ID fits every peer."""

    name: str
    address: HostPort


def read_neighbours(path: Path, port: int) -> list[Neighbour]:
    """Read a peer's CONFIG. `port` is the default. Raises `LocalError` if it is invalid."""
    text = str(path)
    is_list = _ADDRESS_AND_COMMA.search(text) or _NEIGHBOUR.fullmatch(text)
    if is_list and not os.path.exists(path):  # noqa: PTH110 (it never raises)
        return _parse_list(text, "CONFIG", port)
    return _read_file(path, "CONFIG", port, has_ids=True)


def read_addresses(items: Iterable[str], what: str, port: int) -> list[HostPort]:
    """Read items that are `HOST[:PORT]`, `PORT` or the name of a file, and drop repetitions."""
    addresses = []
    for item in items:
        is_file = os.path.isfile(item) or _FILE_NAME.fullmatch(item)  # noqa: PTH113
        if is_file and not re.fullmatch(_ADDRESS, item):
            addresses += [node.address for node in _read_file(Path(item), what, port)]
        else:
            addresses.append(parse_address(item, what, port))
    return list(dict.fromkeys(addresses))


def _read_file(path: Path, what: str, port: int, *, has_ids: bool = False) -> list[Neighbour]:
    """With `has_ids`, a single word is not a host: it may be an ID whose port is missing."""
    try:
        lines = _read_lines(path)
    except LocalError as error:
        raise LocalError(f"{error}; if {what} is a host, type HOST:PORT") from None
    start, first = lines[0]
    count = None if _is_port(first) else whole_numeral(first)
    neighbours = []
    for where, line in lines[count is not None :]:
        neighbours += _parse_line(line, where, port, has_ids, is_counted=count is not None)
    if count not in (None, len(neighbours)):
        raise LocalError(
            f"{start}: the number of neighbours is {first}, but the file names {len(neighbours)}"
        )
    return neighbours


def _read_lines(path: Path) -> list[tuple[str, str]]:
    """The lines that are not empty without their comments, each after its position."""
    text = read_text(path, CONFIG_BYTES_MAX, ansi_guess(str(path)))
    lines = (_COMMENT.sub(r"\1", line).strip().rstrip(", \t") for line in text.splitlines())
    if found := [(f"{path}, line {number}", line) for number, line in enumerate(lines, 1) if line]:
        return found
    raise LocalError(f"the file {path} has no address: write one HOST:PORT in each line")


def _is_port(word: str) -> bool:
    """A lower number is a count or an ID."""
    return bool(re.fullmatch("[0-9]{4,5}", word))


def _parse_line(
    line: str, where: str, port: int, has_ids: bool, *, is_counted: bool
) -> list[Neighbour]:
    name, *addresses = line.split()
    if _ADDRESS_AND_COMMA.search(line):
        return _parse_list(line, where, port)
    if not addresses and _NEIGHBOUR.fullmatch(line) and (_is_port(line) or not line.isdigit()):
        return _parse_list(line, where, port)
    if not addresses and not has_ids and not line.isdigit():
        return [_neighbour_at("", line, where, port)]
    # Only a count shows that the first of two words is an ID, and not one more address.
    if len(addresses) != 1 or not (is_counted or _ID_AND_ADDRESS.fullmatch(line)):
        raise LocalError(f"{where} must be HOST:PORT, 'ID PORT' or 'ID HOST:PORT', not {line!r}")
    neighbour = _neighbour_at(name, addresses[0], where, port)
    if addresses[0].isdigit() and not is_loopback(name.strip("[]")):
        _check_id_is_no_host(name, neighbour.address.port, where, is_counted=is_counted)
    return [neighbour]


def _parse_list(text: str, where: str, port: int) -> list[Neighbour]:
    neighbours = []
    for item in split_commas(text) if _ADDRESS_AND_COMMA.search(text) else [text]:
        if not (match := _NEIGHBOUR.fullmatch(item)):
            raise LocalError(f"a neighbour in {where} must be [ID@][HOST:]PORT, not {item[:80]!r}")
        neighbours.append(_neighbour_at(match[1] or "", match[2], where, port))
    return neighbours


def _check_id_is_no_host(name: str, port: int, where: str, *, is_counted: bool) -> None:
    """People write 'HOST PORT'. A domain name only gets a warning: 'anna.lee' is a good ID."""
    meaning = f"{where}: '{name} {port}' means the peer with this ID on this machine"
    advice = f"for another machine, write 'ID {HostPort(name.strip('[]'), port)}'"
    if re.fullmatch(_IP, name):
        raise LocalError(f"{meaning}; {advice}")
    if _DOMAIN_NAME.fullmatch(name) or not is_counted:
        warn(f"{meaning}; {advice}, and for this one '{name} {THIS_MACHINE}:{port}'")


def _neighbour_at(name: str, address: str, where: str, port: int) -> Neighbour:
    what = f"{where}: the address of {name or 'a neighbour'}"
    return Neighbour(name, parse_address(address, what, port))
