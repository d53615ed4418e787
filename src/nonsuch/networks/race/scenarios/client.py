"""A client of a race's node, as a core: it sends a text in pieces, and waits for the reply."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from nonsuch.core import BaseCore
from nonsuch.node import Connected, Dial, Disconnected, Started


class RaceClient(BaseCore):
    """A client that sends these pieces, each after a wait, and then waits for its reply."""

    def __init__(self, pieces: Sequence[tuple[float, object]]) -> None:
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
