"""A client of a race's node, as a core: it sends a text in pieces, and waits for the reply."""

from __future__ import annotations

import random
from collections.abc import Sequence
from functools import partial

from nonsuch.core import BaseCore
from nonsuch.networks.race.messages import TRANSACTION_BYTES_MAX, End, Fragment, marked
from nonsuch.node import Connected, Dial, Disconnected, Started

Pieces = Sequence[tuple[float, object]]

PIECE_SECONDS_MAX = 0.15
"""Between two pieces of a text: less than any pause that ends it."""

PACKET_BYTES, STALL_SECONDS_MAX = 536, 3.5
"""The least that TCP sends of a long text at once, and the delay if the rest is lost four times."""

_INVALID_BYTES = (
    marked("Alice pays Bob 50")[:-2],
    *(b"GET / HTTP/1.1\r\n\r\n", b"GET / HTTP/1.0", b"\x16\x03\x01", b" \n", b"caf\xe9"),
    b"x" * (TRANSACTION_BYTES_MAX + 1),
    ("鉱" * (TRANSACTION_BYTES_MAX // 3 + 1)).encode("utf-16"),
)
INVALID: Sequence[Pieces] = [[], *([(0, Fragment(data)), (0, End())] for data in _INVALID_BYTES)]
"""Clients that a node must refuse: a silent one, browsers, and cut, garbled or long texts."""


class RaceClient(BaseCore):
    """A client that sends these pieces, each after a wait, and then waits for its reply."""

    def __init__(self, pieces: Pieces) -> None:
        super().__init__()
        self._pieces = pieces

    def on_started(self, event: Started) -> None:
        """Connect."""
        self.do(Dial())

    def on_connected(self, event: Connected) -> None:
        """Plan all pieces."""
        when = self.now
        for wait_seconds, piece in self._pieces:
            when += wait_seconds
            self.at(when, partial(self.send, event.peer, piece))

    def on_disconnected(self, event: Disconnected) -> None:
        """Every reply ends its connection."""
        self.finish()


def draw_stalled_pieces(text: str, rng: random.Random) -> Pieces:
    """A text on a line that stalls: as `nc` sends a long one, or as `race send` sends any."""
    if len(data := text.encode()) > PACKET_BYTES and rng.random() < 0.5:
        seconds = rng.uniform(0, STALL_SECONDS_MAX)
        return [(0, Fragment(data[:PACKET_BYTES])), (seconds, Fragment(data[PACKET_BYTES:]))]
    data = marked(text)
    cut, seconds = rng.randrange(1, len(data)), rng.uniform(0, 2 * STALL_SECONDS_MAX)
    return [(0, Fragment(data[:cut])), (seconds, Fragment(data[cut:])), (0, End())]


def draw_pieces(text: str, rng: random.Random) -> Pieces:
    """A text in up to four pieces, with one of the ways to end it."""
    data = rng.choice(["", " ", "\n"]).encode() + text.encode()
    cuts = sorted(rng.sample(range(1, len(data)), rng.randint(0, min(3, len(data) - 1))))
    bounds = zip([0, *cuts], [*cuts, len(data)], strict=True)
    pieces: list[object] = [Fragment(data[start:stop]) for start, stop in bounds]
    pieces += [Fragment(b"\n")] * rng.randint(0, 1) + [End()] * rng.randint(0, 1)
    return [(rng.uniform(0, PIECE_SECONDS_MAX), piece) for piece in pieces]
