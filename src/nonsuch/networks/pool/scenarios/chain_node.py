"""A node with `--pool` for the scenarios: the shipped client, and a chain that is only a height."""

from __future__ import annotations

import hashlib
import random

from nonsuch.networks.pool.messages import Hello
from nonsuch.networks.pool.search_client import SearchClient
from nonsuch.node import LOCAL, Cancel, Search, Searched, Started
from nonsuch.scenarios.base import Broken
from nonsuch.work.goals import First
from nonsuch.work.presets import plain
from nonsuch.work.target import Target

TEXT = b"message 0 "
STARTS_MAX = 20_000
"""All searches have this text, and begin below this nonce. So the seeds share their hashes."""

TARGET = Target.from_work(2500)
"""A block takes the miners of a scenario some seconds."""

TIP_PART = 0.1
"""Share of the renewals at which another node has found the block."""


class ChainNode(SearchClient):
    """Searches one block after the other, and renews its search each `renew_seconds`."""

    def __init__(self, person: str, renew_seconds: float, rng: random.Random) -> None:
        super().__init__(Hello("client", person=person), rng)
        self._renew_seconds = renew_seconds
        self._tasks = range(0)
        self.blocks = 0

    def on_started(self, event: Started) -> None:
        """Begin the first search."""
        super().on_started(event)
        self._search_new_block()

    def send(self, peer: int, message: object, *, at_once: bool = False) -> None:
        """Raises `Broken` if a search ends without a proof."""
        if peer != LOCAL:
            super().send(peer, message, at_once=at_once)
        elif isinstance(message, Searched):
            digests = [hashlib.sha256(b"%s%d" % (TEXT, nonce)).digest() for nonce in message.nonces]
            if len(digests) != 1 or int.from_bytes(digests[0]) > TARGET.value:
                raise Broken(f"a node got no proof: {message}")
            self.blocks += 1
            self.at(self.now, self._search_new_block)

    def _search_new_block(self) -> None:
        for task in self._tasks:
            self.on_local(Cancel(task))
        self._start_search(range(self._tasks.stop, self._tasks.stop + 1))

    def _renew(self) -> None:
        if self._rng.random() < TIP_PART:
            self._search_new_block()
        else:
            self.on_local(Cancel(self._tasks[-1], is_renewed=True))
            self._start_search(range(self._tasks.start, self._tasks.stop + 1))

    def _start_search(self, tasks: range) -> None:
        self._tasks, nonces = tasks, range(self._rng.randrange(STARTS_MAX), 2**60)
        self.on_local(Search(tasks[-1], plain(TEXT), nonces, First(TARGET), label="a block"))
        self.at(self.now + self._renew_seconds, self._renew)
