"""A share that arrives whole takes a short way through the wire, and must mean the same there."""

from __future__ import annotations

import json
from itertools import permutations

import pytest

from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.bitcoin import stratum
from nonsuch.extras.bitcoin.messages import Submit, Subscribed
from nonsuch.extras.bitcoin.stratum import BRACKETS_MAX, ID_BYTES_MAX, PoolWire

PARAMS = ["ann.1", "1f", "00112233445566fF", "6553f100", "DEADbeef", "00002000"]
FIELDS = {"id": 7, "method": "mining.submit", "params": PARAMS}

ODD_VALUES = [
    *("", "0", "abc", "00000000", "0x00beef", "0X00beef", "00 00 00", " 000beef", "000beef\n"),
    *("-0000001", "+0000001", "0000_001", "٠٠٠٠٠٠٠١", "0000000g", "000000001", "00" * 7, "00" * 9),
    *("00 11 22 33 4455", "00 11 22 33 44 55 66 77", "[" * BRACKETS_MAX, None, 1, True, [], {}),
]


def line_of(**changes):
    return json.dumps(FIELDS | changes, separators=(",", ":")).encode() + b"\n"


def heard(*pieces):
    wire = PoolWire()
    wire.encode(Subscribed(b"1", "session", bytes(4), 8))
    try:
        return [message for piece in pieces for message in wire.feed(piece)]
    except RemoteProtocolError as error:
        return str(error)


@pytest.mark.parametrize("bits", [None, 0, 0x2000])
def test_a_usual_share_is_decoded_once_in_any_order_of_its_fields(monkeypatch, bits):
    monkeypatch.delattr(stratum, "_read_line")
    params = PARAMS[:5] if bits is None else [*PARAMS[:5], f"{bits:08x}"]
    share = Submit(b"7", "ann.1", "1f", bytes.fromhex(PARAMS[2]), 0x6553F100, 0xDEADBEEF, bits)
    for fields in permutations((FIELDS | {"params": params, "jsonrpc": "2.0"}).items()):
        assert heard(json.dumps(dict(fields)).encode() + b"\r\n") == [share]


def odd_lines():
    for value in ODD_VALUES:
        for position in range(len(PARAMS) + 1):
            yield line_of(params=[*PARAMS[:position], value, *PARAMS[position + 1 :]])
        for name in (*FIELDS, "result"):
            yield line_of(**{name: value})
    yield line_of(id="x" * ID_BYTES_MAX)
    yield line_of(params=PARAMS[:4])
    usual = line_of()
    yield from (usual[:-1], usual * 2, usual.replace(b'"id":7,', b""))
    for position in range(len(usual)):
        for added in (b"\n", b" ", b"\xff"):
            yield usual[:position] + added + usual[position:]


def test_an_odd_share_means_the_same_whole_and_in_two_pieces():
    for line in odd_lines():
        assert heard(line) == heard(line[:1], line[1:]), line


def test_a_share_behind_the_beginning_of_another_line_is_no_share():
    assert "not a Stratum message" in heard(b'{"id":', line_of())
