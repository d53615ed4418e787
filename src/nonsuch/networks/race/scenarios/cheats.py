"""Nodes that have the keeper's token, and lie to it, each in one way.

A keeper does not look at two things: that a nonce is the first one, which would take a search, and
that a client has asked for the race. A node with the token could lie about both; none here does.
"""

from __future__ import annotations

import functools
import hashlib
import random
from collections.abc import Sequence

import msgspec

from nonsuch.networks.race.ledger import Entry
from nonsuch.networks.race.messages import RACES_MAX, Claim, Enter, Hello, Join, Leave, Won
from nonsuch.node import Connected
from nonsuch.scenarios.cores import PeriodicClient

CHEATS = ("forges", "impersonates", "skips ahead", "enters", "floods", "babbles")

CHEAT_SECONDS = 1.0
"""Between two lies."""

REDIAL_SECONDS = 2.0

TIME = "2023-11-14 22:13:20.250000"


class RaceCheat(PeriodicClient):
    """A liar of one kind, among nodes that race for these texts."""

    def __init__(
        self, kind: str, texts: Sequence[str], difficulty: int, rng: random.Random
    ) -> None:
        super().__init__(CHEAT_SECONDS, REDIAL_SECONDS)
        self._kind = kind
        self._texts = texts
        self._hello = Hello(kind, difficulty)
        self._prefix = "00" * difficulty
        self._rng = rng

    def on_connected(self, event: Connected) -> None:
        """Say hello as an honest node does."""
        super().on_connected(event)
        self.send(event.peer, self._hello)

    def speak(self) -> None:
        """Lie."""
        for lie in self._draw_lies():
            self.send(self.peer, lie)

    def _draw_lies(self) -> list[object]:
        text = self._rng.choice(self._texts)
        proof = first_proof(text, self._prefix)
        entry = Entry(self._kind, text, *proof, 0.001, TIME, TIME)
        match self._kind:
            case "forges":
                if self._rng.random() < 0.5:
                    return [_claim_of(msgspec.structs.replace(entry, nonce=entry.nonce + 1))]
                return [_claim_of(msgspec.structs.replace(entry, hash="0" * 64))]
            case "impersonates":
                return [_claim_of(msgspec.structs.replace(entry, node="Node1"))]
            case "skips ahead":
                return [Claim(0, "", 9, 1, entry), Claim(0, "0" * 64, 9, 1, entry)]
            case "enters":
                number = 1 + self._rng.randrange(1000)
                return [Enter(0, "", 0, number, f"{text} {n}") for n in range(2 * RACES_MAX)]
            case "floods":
                return [Join(0)] * 300
            case _:
                return [Won(0, "", 1, bytes(32)), Leave(), self._hello]


def _claim_of(entry: Entry) -> Claim:
    return Claim(0, "", 0, 1, entry)


@functools.cache
def first_proof(text: str, prefix: str) -> tuple[int, str]:
    """The first nonce whose hash begins so, and that hash, found apart from everything else."""
    nonce = 0
    while True:
        digest = hashlib.sha256(f"{text}{nonce}".encode()).hexdigest()
        if digest.startswith(prefix):
            return nonce, digest
        nonce += 1
