"""Nodes that lie to a keeper, each in one way.

A keeper does not look at two things: that a nonce is the first one, which would take a search, and
that a client has asked for the race. So the cheat that "invents" a transaction wins its own race.
"""

from __future__ import annotations

import functools
import hashlib
import itertools
import random
from collections.abc import Sequence

from msgspec.structs import replace

from nonsuch.networks.race.ledger import Entry
from nonsuch.networks.race.messages import RACES_MAX, Claim, Enter, Hello, Join, Leave, Lookup, Won
from nonsuch.node import Connected
from nonsuch.protocols.tls_probe import Probe
from nonsuch.scenarios.cores import PeriodicClient

CHEATS = (
    *("forges", "impersonates", "skips ahead", "enters", "floods", "babbles"),
    *("intrudes", "invents"),
)

DIFFICULTY, PREFIX = 1, "00"
TOKEN = "of this class"
INVENTED = "a text that no client sends"

CHEAT_SECONDS = 1.0
"""Between two lies."""

REDIAL_SECONDS = 2.0

TIME = "2023-11-14 22:13:20.250000"


class RaceCheat(PeriodicClient):
    """A liar of one kind, among nodes that race for these texts."""

    def __init__(self, kind: str, texts: Sequence[str], rng: random.Random) -> None:
        super().__init__(CHEAT_SECONDS, REDIAL_SECONDS)
        self._kind = kind
        self._texts = [INVENTED] if kind == "invents" else [*texts, INVENTED]
        self._hello = Hello(kind, DIFFICULTY, TOKEN)
        self._rng = rng

    def on_connected(self, event: Connected) -> None:
        """Say hello as an honest node does. An intruder's hello is wrong, or missing."""
        super().on_connected(event)
        hello = self._hello
        wrong = [replace(hello, token=""), replace(hello, difficulty=2), replace(hello, version=0)]
        hellos = [*wrong, Probe(), Join(0)] if self._kind == "intrudes" else [hello]
        self.send(event.peer, self._rng.choice(hellos))

    def speak(self) -> None:
        """Lie."""
        for lie in self._draw_lies():
            self.send(self.peer, lie)

    def _draw_lies(self) -> list[object]:
        text = self._rng.choice(self._texts)
        entry = Entry(self._kind, text, *first_proof(text), 0.001, TIME, TIME)
        match self._kind:
            case "forges":
                return [_claim_of(self._rng.choice(_forgeries(entry)))]
            case "impersonates":
                return [_claim_of(replace(entry, node="Node1"))]
            case "intrudes" | "invents":
                return [_claim_of(entry)] * self._rng.randint(1, 2)
            case "skips ahead":
                return [Claim(0, "", 9, 1, entry), Claim(0, "0" * 64, 9, 1, entry)]
            case "enters":
                number = 1 + self._rng.randrange(1000)
                return [Enter(0, "", 0, number, f"{text} {n}") for n in range(2 * RACES_MAX)]
            case "floods":
                return [Join(0), Lookup(0, "", 0, 1, bytes(32))] * 150
            case _:
                return [self._rng.choice([Won(0, "", 1, bytes(32)), Leave(), self._hello])]


def _claim_of(entry: Entry) -> Claim:
    return Claim(0, "", 0, 1, entry)


def _forgeries(entry: Entry) -> list[Entry]:
    text, padded = entry.transaction_data, f"{entry.transaction_data} "
    nonce, digest = first_proof(padded)
    return [
        replace(entry, nonce=entry.nonce + 1),
        replace(entry, nonce=-1),
        replace(entry, hash="0" * 64),
        replace(entry, nonce=entry.nonce - 1, hash=hash_of(text, entry.nonce - 1)),
        replace(entry, transaction_data=padded, nonce=nonce, hash=digest),
        replace(entry, time_taken=-1.0),
        replace(entry, end_time="before all others"),
    ]


def hash_of(text: str, nonce: object) -> str:
    """The hash of a text and a nonce, without the code of the nodes."""
    return hashlib.sha256(f"{text}{nonce}".encode()).hexdigest()


@functools.cache
def first_proof(text: str) -> tuple[int, str]:
    """The first nonce whose hash begins with `PREFIX`, and that hash."""
    nonce = next(nonce for nonce in itertools.count() if hash_of(text, nonce).startswith(PREFIX))
    return nonce, hash_of(text, nonce)
