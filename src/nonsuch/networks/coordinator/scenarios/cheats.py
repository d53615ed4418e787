"""Agents that attack a coordinator, each in one way.

A cheat is a core like any other, and gets the same headers as honest agents. It finds solutions at
once, since targets in simulations are easy.

    orphan      a solved header whose parent does not exist
    version     a solved header of another version
    target      a solved header with a target that is too easy
    future      a solved header with a time hours ahead
    past        a solved header with a time hours ago
    root        a solved header with another root
    lazy        the header with a nonce that does not solve it
    garbage     random bytes
    half        the beginning of a header
    replay      one correct answer, again and again
    stale       many correct answers to the first header that it got
"""

from __future__ import annotations

import random

from nonsuch.networks.coordinator.header import (
    HEADER_BYTES,
    ID_BYTES,
    NONCE_COUNT,
    Half,
    Header,
    HeaderBlock,
)
from nonsuch.node import Disconnected, Received
from nonsuch.scenarios.cores import PeriodicClient
from nonsuch.work.target import TARGET_MAX, Target

CHEATS = (
    *("orphan", "version", "target", "future", "past", "root"),
    *("lazy", "garbage", "half", "replay", "stale"),
)

HONEST_WORK = frozenset({"replay", "stale"})
"""Kinds whose first answer may be accepted as the next block."""

WRONG_TIME = frozenset({"future", "past"})

TICK_SECONDS = 0.5
REDIAL_SECONDS = 2.0
FLOOD_ANSWERS = 10
"""Answers that a flooding cheat sends in one tick."""

HOURS_SECONDS = 3 * 60 * 60


def solve_header(header: Header, start: int | None = None) -> Header:
    """The first solution, beginning with the header's own nonce or with `start`."""
    target = header.target
    nonces = range(header.nonce if start is None else start, NONCE_COUNT)
    answers = (header.with_nonce(nonce) for nonce in nonces)
    return next(answer for answer in answers if target.admits(HeaderBlock(answer).rank))


class CoordinatorCheat(PeriodicClient):
    """One of `CHEATS`. It connects again whenever it is disconnected."""

    def __init__(self, kind: str, rng: random.Random) -> None:
        super().__init__(TICK_SECONDS, REDIAL_SECONDS)
        self._kind = kind
        self._rng = rng
        self._header: Header | None = None
        self._first: Header | None = None
        self._answer: Header | None = None

    def on_received(self, event: Received) -> None:
        """Remember the last header, and the first one."""
        if isinstance(event.message, Header):
            self._header = event.message
            self._first = self._first or event.message

    def on_disconnected(self, event: Disconnected) -> None:
        """Forget the headers, and connect again."""
        super().on_disconnected(event)
        self._header = self._first = self._answer = None

    def speak(self) -> None:
        """Send an answer that does harm."""
        if self._header is not None and self._first is not None:
            for message in self._harmful_messages(self._header, self._first):
                self.send(self.peer, message)

    def _harmful_messages(self, header: Header, first: Header) -> list[object]:
        match self._kind:
            case "half":
                return [Half()]
            case "garbage":
                return [Header(self._rng.randbytes(HEADER_BYTES))]
            case "lazy":
                return [self._unsolved_answer(header)]
            case "replay":
                self._answer = self._answer or solve_header(header)
                return [self._answer] * FLOOD_ANSWERS
            case "stale":
                starts = [self._rng.randrange(NONCE_COUNT // 2) for _ in range(FLOOD_ANSWERS)]
                return [solve_header(first, start) for start in starts]
            case _:
                return [solve_header(self._forge_header(header))]

    def _unsolved_answer(self, header: Header) -> Header:
        while True:
            answer = header.with_nonce(self._rng.randrange(NONCE_COUNT))
            if not header.target.admits(HeaderBlock(answer).rank):
                return answer

    def _forge_header(self, header: Header) -> Header:
        version, parent, root = header.version, header.parent, header.root
        timestamp, target = header.timestamp, header.target
        match self._kind:
            case "orphan":
                parent = self._rng.randbytes(ID_BYTES)
            case "version":
                version += 1
            case "target":
                target = Target(min(2 * target.value, TARGET_MAX))
            case "future":
                timestamp += HOURS_SECONDS
            case "past":
                timestamp -= HOURS_SECONDS
            case _:
                root = self._rng.randbytes(ID_BYTES)
        return Header.of(version, parent, root, timestamp, target, header.nonce)
