"""Peers that lie, each in one way: an honest core whose messages are changed.

    pretends       its blocks took no work
    forges         its blocks have other transactions than their headers say
    withholds      it shows nothing of its own branch until that is long
    equivocates    half of the peers get another block with the same work
    boasts         it claims the most work, but sends no headers
    starves        it sends headers, but never a block
    floods         it sends many transactions, and is honest otherwise

Each meets a different defence. Blocks without work are not read. A body that does not belong to its
header is dropped. Claims without headers, and headers without bodies, expire. A flood of
transactions can only fill the mempool. A liar that withholds a longer branch, or sends two
different blocks of equal work, breaks no rule: then the peers must change branches without losing a
transaction.
"""

from __future__ import annotations

import functools
import math
import random
from collections.abc import Iterator, Sequence

from nonsuch.networks.peer import block, messages
from nonsuch.networks.peer.block import BlockForm, Header, Transaction
from nonsuch.node import Core, Effect, Event, Send, Started
from nonsuch.scenarios.cores import TamperingCore
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import Target

CHEATS = ("pretends", "forges", "withholds", "equivocates", "boasts", "starves", "floods")

FLOOD_TRANSACTIONS = 150
"""Transactions that a flooding peer sends with each heartbeat."""

VARIANTS_MAX = 100_000
"""Nonces to try for a second block of the same height."""

HASHED_TOGETHER = 256
"""A second block takes some thousands of nonces."""


class PeerCheat(TamperingCore):
    """One of `CHEATS`. It withholds blocks until `release_seconds` after its start."""

    def __init__(
        self, honest: Core, kind: str, rng: random.Random, release_seconds: float = 30.0
    ) -> None:
        super().__init__(honest)
        self._kind = kind
        self._rng = rng
        self._release_seconds = release_seconds
        self._release_at = math.inf
        self._now = 0.0

    def handle(self, event: Event, now: float) -> list[Effect]:
        """Handle an event like the honest core, but change the messages."""
        self._now = now
        if isinstance(event, Started):
            self._release_at = now + self._release_seconds
        return super().handle(event, now)

    def edit(self, send: Send) -> Sequence[Effect]:
        """Change a message."""
        news = messages.AnnounceBlock | messages.Heartbeat | messages.Headers | messages.Blocks
        match self._kind, send.message:
            case "withholds", message if isinstance(message, news):
                return [] if self._now < self._release_at else [send]
            case "boasts", messages.Headers():
                return []
            case "starves", messages.Blocks():
                return []
            case "boasts", messages.Heartbeat() as beat:
                tip = self._rng.randbytes(block.ID_BYTES)
                more = messages.Heartbeat(beat.height, b"\xff" * 16, tip, beat.waiting, beat.digest)
                return [Send(send.peer, more)]
            case "floods", messages.Heartbeat():
                return [send, Send(send.peer, messages.Transactions(self._flood_transactions()))]
            case "equivocates", messages.AnnounceBlock(block=form) if not send.peer % 2:
                return [Send(send.peer, messages.AnnounceBlock(_rival_block(form)))]
            case "pretends" | "forges", messages.AnnounceBlock(block=form):
                return [Send(send.peer, messages.AnnounceBlock(self._forge_block(form)))]
            case "pretends" | "forges", messages.Blocks(blocks=forms):
                return [Send(send.peer, messages.Blocks(tuple(map(self._forge_block, forms))))]
            case _:
                return [send]

    def _flood_transactions(self) -> tuple[Transaction, ...]:
        contents = (f"flood {self._rng.getrandbits(64)}" for _ in range(FLOOD_TRANSACTIONS))
        return tuple(Transaction("evil0000", content, 1) for content in contents)

    def _forge_block(self, form: BlockForm) -> BlockForm:
        if self._kind == "forges":
            return BlockForm(form.header, form.transactions[::-1])
        nonce = self._rng.randbytes(8)
        return BlockForm(form.header[: block.HEADER_BYTES - 8] + nonce, form.transactions)


@functools.lru_cache
def _rival_block(form: BlockForm) -> BlockForm:
    """The same block, one second later; or the block itself if none is found."""
    header = Header(form.header)
    template = block.Template(header.parent, form.transactions, header.timestamp + 1, header.bits)
    nonce = next(_valid_nonces(template.puzzle, block.target_of_bits(header.bits)), None)
    variant = header if nonce is None else template.header(nonce)
    return BlockForm(variant.data, form.transactions)


def _valid_nonces(puzzle: Puzzle, target: Target) -> Iterator[int]:
    """The nonces below `VARIANTS_MAX` that the target admits. Many at once are hashed faster."""
    for start in range(0, VARIANTS_MAX, HASHED_TOGETHER):
        nonces = range(start, min(start + HASHED_TOGETHER, VARIANTS_MAX))
        for nonce, digest in zip(nonces, puzzle.digests(nonces), strict=True):
            if target.admits(puzzle.rank(digest)):
                yield nonce
