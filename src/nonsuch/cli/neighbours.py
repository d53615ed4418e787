"""Lists of other nodes: typed with commas, or in a file. All commands read the same files.

    3
    B 6001
    C 192.0.2.7:6000  # Carol's laptop
    192.0.2.8,6000

Each line is the address of a node, perhaps after its ID. The first line may be the number of nodes.
The list `B@6001,C@192.0.2.7:6000` can stand in place of a peer's file, also without the IDs.

A line has fields between commas, semicolons or blanks. Its *form* has a letter of `_FIELD` for each
field, and the separators: `h,p` for the last line above. A form with two meanings is refused.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

from nonsuch import LocalError
from nonsuch.cli.access import parse_address
from nonsuch.cli.terminal import warn
from nonsuch.support.basics.numerals import whole_numeral
from nonsuch.support.text.addresses import THIS_MACHINE, HostPort, split_commas
from nonsuch.support.text.encodings import ansi_guess, read_text

CONFIG_BYTES_MAX = 2**16

_HOST = r"[0-9]+(?:\.[0-9]+){3}|\[?(?:[0-9a-fA-F]*:){2,7}[0-9a-fA-F]*\]?|localhost"
_FIELD = re.compile(
    rf"""(?x)
      (?P<p> [0-9]{{4,5}} )                               # a port, or an ID
    | (?P<n> [0-9]+ )                                     # another number
    | (?P<h> {_HOST} )                                    # a host that cannot be an ID
    | (?P<a> \S+:[0-9]+ | [^\s/\\]+@(?:[0-9]+|{_HOST}) )  # a whole address, perhaps with its ID
    | (?P<w> \W*\w.* )                                    # a word: an ID, or a host's name
    """
)

_COMMENT = re.compile(r"(^|[\s,;]|(?:^|[\s,;:.])[0-9]+)(?:#|//).*")
"""Within a word, a comment begins only after an address or a count: `node#1` is an ID."""

_FILE_NAME = re.compile(r"(?i)(?!\w+://).*(?:[/\\].*|\.(?:txt|csv|cfg|conf|config|ini|list))")
"""No host has such a name, so it is a file even if it is missing."""


class Neighbour(NamedTuple):
    """The ID and the address of a neighbour. An empty ID fits every peer."""

    name: str
    address: HostPort


def read_neighbours(path: Path, port: int) -> list[Neighbour]:
    """Read a peer's CONFIG. `port` is the default. Raises `LocalError` if it is invalid."""
    items = split_commas(text := str(path))
    if _kind(text) == "a" and text.count("@") == 1 and _kind(items[0]) == "w":
        items = [text]  # The ID of a single neighbour may have a comma.
    # A host's name needs a port: without one, it looks like the name of a file.
    others = [item for item in items if _kind(item) not in "pnha"]
    if others == items or os.path.exists(path):  # noqa: PTH110 (it never raises)
        return _read_file(path, "CONFIG", port, has_ids=True)
    if others:
        raise LocalError(f"a neighbour in CONFIG must be [ID@][HOST:]PORT, not {others[0][:80]!r}")
    _refuse_host_before_port(items, port)
    return [_listed_neighbour(item, "CONFIG", port) for item in items]


def read_addresses(items: Iterable[str], what: str, port: int) -> list[HostPort]:
    """Read items that are `HOST[:PORT]`, `PORT` or the name of a file, and drop repetitions."""
    addresses, typed = [], []
    for item in items:
        is_file = os.path.isfile(item) or _FILE_NAME.fullmatch(item)  # noqa: PTH113
        if is_file and _kind(item) not in "pnha":
            addresses += [node.address for node in _read_file(Path(item), what, port)]
            typed.append("")
        else:
            addresses.append(parse_address(item, what, port))
            typed.append(item)
    _refuse_host_before_port(typed, port)
    return list(dict.fromkeys(addresses))


def _kind(field: str) -> str:
    match = _FIELD.fullmatch(field)
    return (match and match.lastgroup) or "?"


def _refuse_host_before_port(items: list[str], port: int) -> None:
    for host, number in pairwise(items):
        if _kind(host) in "hw" and _kind(number) in "pn":
            one, first = (HostPort(host.strip("[]"), at) for at in (int(number), port))
            raise LocalError(
                f"'{host}' before '{number}' may mean one node or two: type {one} for one node, or"
                f" {first} in place of {host} for two"
            )


def _read_file(path: Path, what: str, port: int, *, has_ids: bool = False) -> list[Neighbour]:
    """With `has_ids`, a single word is not a host: it may be an ID whose port is missing."""
    try:
        lines = _read_lines(path)
    except LocalError as error:
        raise LocalError(f"{error}; if {what} is a host, type HOST:PORT") from None
    start, first = lines[0]
    count = whole_numeral(first) if _kind(first) == "n" else None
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
    text = read_text(path, CONFIG_BYTES_MAX, ansi_guess(str(path))).replace('"', "")
    lines = (_COMMENT.sub(r"\1", line).strip().rstrip(",; \t") for line in text.splitlines())
    if found := [(f"{path}, line {number}", line) for number, line in enumerate(lines, 1) if line]:
        return found
    raise LocalError(f"the file {path} has no address: write one HOST:PORT in each line")


def _split_fields(line: str) -> tuple[list[str], str]:
    """The fields and the form of a line. Between blanks, a field may have commas: `Lee,Ann`."""
    for separator in ",;":
        fields = [field.strip() for field in line.split(separator)]
        if len(fields) > 1 and not any(field.split()[1:] for field in fields):
            return fields, separator.join(map(_kind, fields))
    return line.split(), " ".join(map(_kind, line.split()))


def _parse_line(
    line: str, where: str, port: int, has_ids: bool, *, is_counted: bool
) -> list[Neighbour]:
    fields, form = _split_fields(line)
    if re.fullmatch("(?!.*h,p)[ahp](,[ahp])*|a(;a)*", form) or (form == "w" and not has_ids):
        return [_listed_neighbour(field, where, port) for field in fields]
    if re.fullmatch("([wn].|p )?h.[pn]|n.w.[pn]", form):  # [ID] HOST PORT
        *name, host, number = fields
        address = f"[{host.strip('[]')}]" if ":" in host else host
        return [_neighbour_at("".join(name), f"{address}:{number}", where, port)]
    # Only a count shows that the first of two other words is an ID, and not one more address.
    if re.fullmatch("[wpn] [ahpn]|n.[ahp]" + "|. ." * is_counted, form):  # ID ADDRESS
        if re.fullmatch("[wp] [pn]", form):
            _warn_if_id_is_doubtful(*fields, where=where, is_counted=is_counted)
        return [_neighbour_at(fields[0], fields[1], where, port)]
    raise LocalError(
        f"{where} must be HOST:PORT, 'ID PORT' or 'ID HOST:PORT', not {line[:80]!r}; put # before"
        " a title or a comment"
    )


def _warn_if_id_is_doubtful(name: str, number: str, *, where: str, is_counted: bool) -> None:
    """People write 'HOST PORT' and 'PORT PORT'. But 'anna.lee' and '1001' are good IDs."""
    if not is_counted or ("." in name and name.rpartition(".")[2].isalpha()):
        other = f"for another machine, write 'ID {name}:{number}'"
        advice = "for two nodes, put a comma between them" if name.isdigit() else other
        warn(
            f"{where}: '{name} {number}' means the peer with this ID on this machine; {advice}, and"
            f" for this one '{name} {THIS_MACHINE}:{number}'"
        )


def _listed_neighbour(item: str, where: str, port: int) -> Neighbour:
    name, _, address = item.rpartition("@")
    return _neighbour_at(name, address, where, port)


def _neighbour_at(name: str, address: str, where: str, port: int) -> Neighbour:
    what = f"{where}: the address of {name or 'a neighbour'}"
    return Neighbour(name, parse_address(address, what, port))
