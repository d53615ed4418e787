"""Feed the gossip wire datagrams that are almost valid.

    python -m fuzz.gossip --seconds 10 --seed 1

What must hold: any bytes give one announcement with fields of the right sizes, or
RemoteProtocolError, and never anything else. A decoded announcement can be encoded and decoded
again. As a line of a connection, in any pieces, they give the same, or a message that only
connections have. If this does not hold, the input is printed in hex and the exit code is 1.
"""

from __future__ import annotations

import base64
import json
import sys
from collections.abc import Iterable, Iterator
from random import Random

from fuzz.mutation import mutate, run
from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.gossip.messages import (
    DATA_BYTES_MAX,
    NONCE_SIZE,
    ROOT,
    Announcement,
    AskBlocks,
    BatchEnd,
    Heartbeat,
)
from nonsuch.networks.gossip.wire import DATAGRAM_BYTES_MAX, HELLO, TYPED, GossipLines, GossipWire
from nonsuch.node import Wire

EDGES = tuple(b'"\\{}[]:,=+/ 0aFg\x00\x7f\x80\xc3\xff')
"""Bytes with a special meaning in JSON, base64, hexadecimal or UTF-8."""

PIECES = (b"\\u0030", b'"previous_hash": "', b'"data": ', b"[" * 1500, b"\xed\xa0\x80", b"1e999")


def fuzz_one(data: bytes) -> None:
    """Assert the above for `data`."""
    messages = outcome(GossipWire(), [data])
    if b"\n" not in data:
        half = len(data) // 2
        in_line = outcome(GossipLines(), [data + b"\n"])
        assert outcome(GossipLines(), [data[:half], data[half:], b"\n"]) == in_line
        assert outcome(GossipLines(), map(GossipLines().encode, in_line)) == in_line
        assert in_line == messages or data.startswith((HELLO, TYPED))
    if not messages:
        return
    (announcement,) = messages
    assert isinstance(announcement, Announcement)
    assert len(announcement.data) <= DATA_BYTES_MAX
    assert len(announcement.previous) == len(ROOT)
    assert len(announcement.p_o_w) == NONCE_SIZE
    again = GossipWire().encode(announcement)
    assert len(again) <= DATAGRAM_BYTES_MAX
    assert GossipWire().feed(again) == messages


def outcome(wire: Wire, pieces: Iterable[bytes]) -> list[object]:
    """The messages in these pieces; none if they are invalid."""
    try:
        return [message for piece in pieces for message in wire.feed(piece)]
    except RemoteProtocolError:
        return []


def inputs(seed: int) -> Iterator[bytes]:
    """Valid datagrams with a few mutations each, without end; the same for the same seed."""
    random = Random(seed)
    while True:
        data = random.randbytes(random.choice((0, 1, 2, 3, 20, DATA_BYTES_MAX)))
        fields = {
            "data": base64.b64encode(data).decode(),
            random.choice(("previous", "previous_hash")): random.randbytes(32).hex(),
            "p_o_w": random.randbytes(NONCE_SIZE).hex(),
        }
        stream = bytearray(json.dumps(fields, indent=random.choice((None, 2))).encode())
        if random.random() < 0.2:
            tip = random.randbytes(32)
            message = random.choice((Heartbeat(tip, 7), AskBlocks((tip, ROOT)), BatchEnd(tip)))
            stream = bytearray(GossipLines().encode(message).rstrip())
        for _ in range(random.randrange(5)):
            mutate(stream, random, EDGES, PIECES)
        yield bytes(stream)


if __name__ == "__main__":
    sys.exit(run("the gossip wire", fuzz_one, inputs))
