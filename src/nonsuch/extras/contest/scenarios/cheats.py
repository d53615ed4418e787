"""Players of a contest that cheat, each in one way.

guesses      it sends blocks without work
steals       it sends the answers of others, as they are or with its own name
repeats      it does honest work, and sends its answers again and again, also in later rounds
borrows      it does honest work, with the name of a student who is absent
delays       it does honest work, and sends it much later
overtakes    it continues its own branch until that is the chain, also after the end of a task.
             Two of these players overtake each other in turn
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from hashlib import sha256

from nonsuch.extras.contest.messages import Accepted, Block, Hello, Refused, Work
from nonsuch.extras.contest.player import AnswerCounted
from nonsuch.extras.contest.records import Answer
from nonsuch.extras.contest.scenarios.reference_model import has_work
from nonsuch.node import Connected, Received
from nonsuch.scenarios.cores import PeriodicClient

CHEATS = ("guesses", "steals", "repeats", "borrows", "delays", "overtakes")
ABSENT = "absent"

PAUSE_SECONDS = 0.4
TRIES = 128
"""Nonces that a cheat tries after each pause."""


class ContestCheat(PeriodicClient):
    """A player whose name and code begin with one of `CHEATS`. It can read all `answers`."""

    def __init__(self, name: str, answers: Sequence[Answer], rng: random.Random) -> None:
        super().__init__(PAUSE_SECONDS * rng.uniform(0.8, 1.2), 1.0)
        self._name = name
        self._answers = answers
        self._rng = rng
        self._work: Work | None = None
        self._earlier_answers: list[str] = []
        self._own, self._is_behind = "", False

    def on_connected(self, event: Connected) -> None:
        """Say hello."""
        super().on_connected(event)
        self.send(self.peer, Hello(self._name))

    def on_received(self, event: Received) -> None:
        """Follow the work, and leave a branch that the contest refuses."""
        match event.message:
            case Work() as work:
                self._work = work
            case Accepted(number=number, note=note):
                self._is_behind = note == "side"
                self.emit(AnswerCounted(number, note))
            case Refused(rule="old" | "parent" | "text"):
                self._own = ""
            case _:
                pass

    def speak(self) -> None:
        """Send answers; more of them while its own branch must catch up."""
        for _ in range(3 if self._is_behind and self._own else 1):
            for text in self._answers_to_send(self._work) if self._work else ():
                self.send(self.peer, Block(text))

    def _answers_to_send(self, work: Work) -> list[str]:
        rng, earlier = self._rng, self._earlier_answers
        match self._name:
            case "guesses":
                return self._mine_answer(work.first, self._name, 0)
            case "steals":
                first, name, nonce = rng.choice(self._answers[-5:]).text.split()
                return [f"{first} {rng.choice([name, self._name])} {nonce}"]
            case "borrows":
                return self._mine_answer(work.first, ABSENT, work.bits)
            case "repeats" | "delays" if rng.random() < 0.3:
                new = self._mine_answer(work.first, self._name, work.bits)
                earlier += new
                return new if self._name == "repeats" else []
            case "repeats" | "delays":
                return [rng.choice(earlier[-rng.choice([1, 3, 100]) :])] if earlier else []
            case _ if not self._is_behind and rng.random() < 0.6:
                return []
            case _:
                new = self._mine_answer(self._own or work.first, self._name, work.bits)
                self._own = sha256(new[0].encode()).hexdigest() if new else self._own
                return new

    def _mine_answer(self, first: str, name: str, bits: int) -> list[str]:
        start = self._rng.getrandbits(40)
        texts = (f"{first} {name} {nonce}" for nonce in range(start, start + TRIES))
        return next(([text] for text in texts if has_work(text, bits)), [])
