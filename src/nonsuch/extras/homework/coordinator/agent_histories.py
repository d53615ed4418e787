"""What a coordinator sends in a history for an agent."""

from __future__ import annotations

import itertools
from dataclasses import dataclass
from enum import StrEnum
from random import Random

from nonsuch.networks.coordinator.header import (
    HEADER_BYTES,
    ID_BYTES,
    NONCE_BYTES,
    STOCK_TARGET,
    VERSION,
    Header,
)
from nonsuch.support.basics.word_lists import join_with_and
from nonsuch.work.puzzle import sha256d
from nonsuch.work.target import Target

TIMESTAMP = 1_700_000_000

LONG_NUMBER, LONG_TIMESTAMP = 65579, TIMESTAMP + 3600
"""With the task's target, this header needs four times the expected work."""

_SPECIAL = b"\n\0 \r\n\xff\t\n"
"""Bytes that are lost if a program treats a header as text."""


class HeaderKind(StrEnum):
    """How a header differs from the one before it."""

    NEW = "a header for a new block"
    GENESIS = "a header whose two hashes are zeros"
    LATER = "a header that differs only in its time"
    OTHER_ROOT = "a header that differs only in its Merkle root"
    SPECIAL = "a header with newlines, blanks and zero bytes in its hashes"
    STARTED = "a header with a nonce above 2**31"
    LONG = "a header for a longer search"
    SOLVED = "a header that the nonce 0 solves"


@dataclass(frozen=True)
class Offer:
    """Headers of these `kinds`, in writes that end at the `cuts`. `number` chooses their hashes."""

    number: int
    kinds: tuple[HeaderKind, ...] = (HeaderKind.NEW,)
    cuts: tuple[int, ...] = ()

    def __str__(self) -> str:
        ends = itertools.pairwise((0, *self.cuts, len(self.kinds) * HEADER_BYTES))
        sizes = [str(end - start) for start, end in ends]
        how = f"in pieces of {join_with_and(sizes)} bytes"
        how = f", {how}" if self.cuts else ", all at once" * (len(self.kinds) > 1)
        return f"The coordinator sends {', then '.join(self.kinds)}{how}."

    def headers(self, before: Header | None, target: Target) -> list[Header]:
        """Its headers, after the header `before`."""
        headers = []
        for number, kind in enumerate(self.kinds, self.number):
            headers.append(before := _build_header(kind, number, before, target))
        return headers


def _build_header(kind: HeaderKind, number: int, before: Header | None, target: Target) -> Header:
    number = LONG_NUMBER if kind is HeaderKind.LONG else number
    parent, root = sha256d(b"parent %d" % number), sha256d(b"root %d" % number)
    timestamp, nonce = before.timestamp if before else TIMESTAMP, 0
    match kind:
        case HeaderKind.GENESIS:
            parent, root, timestamp = bytes(ID_BYTES), bytes(ID_BYTES), timestamp + 15
        case HeaderKind.LATER if before:
            parent, root, timestamp = before.parent, before.root, timestamp + 15
        case HeaderKind.OTHER_ROOT if before:
            parent = before.parent
        case HeaderKind.SPECIAL:
            parent, root = bytes(2) + parent[10:] + _SPECIAL, _SPECIAL + root[12:] + bytes(4)
        case HeaderKind.LONG:
            timestamp = LONG_TIMESTAMP
        case HeaderKind.STARTED:
            nonce = 0x8A0A_0000 + number
        case HeaderKind.SOLVED if target >= STOCK_TARGET:  # A harder one would take too long.
            return _grind_root_for_nonce_0(Header.of(VERSION, parent, root, timestamp, target, 0))
    return Header.of(VERSION, parent, root, timestamp, target, nonce)


def _grind_root_for_nonce_0(header: Header) -> Header:
    head, _, tail = header.data.partition(header.root)
    target = header.target
    tried = (head + count.to_bytes(ID_BYTES) + tail for count in itertools.count(1))
    return Header(next(data for data in tried if target.admits(int.from_bytes(sha256d(data)))))


def draw(random: Random) -> list[Offer]:
    """Each way of sending comes once, and each kind of header that has the task's nonce, 0."""
    end, nonce = HEADER_BYTES, HEADER_BYTES - NONCE_BYTES
    inner = random.randrange(2, nonce)
    ways = [
        ((), ()),
        ((), (random.choice((1, nonce, end - 1)),)),
        ((), (1, inner, nonce)),
        ((HeaderKind.LONG,), (end,)),  # The second header comes during the search.
        ((HeaderKind.NEW,), (end + inner,)),
        ((HeaderKind.NEW, HeaderKind.NEW), ()),
    ]
    kinds = [kind for kind in HeaderKind if kind not in (HeaderKind.LONG, HeaderKind.STARTED)]
    offers = [
        Offer(random.randrange(2**16), (*earlier, kind), cuts)
        for kind, (earlier, cuts) in zip(random.sample(kinds, len(kinds)), ways, strict=True)
    ]
    random.shuffle(offers)
    # A header that resembles the one before it is never the first.
    offers.sort(key=lambda offer: offer.kinds[0] in (HeaderKind.LATER, HeaderKind.OTHER_ROOT))
    return offers
