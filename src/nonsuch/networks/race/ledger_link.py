"""What the parts of a node share: its settings, and its connection to the ledger.

The ledger is a file that the node's driver serves, or it is behind a keeper.

A file on this machine is always available. A keeper is a server that may come and go: the node says
hello, and its questions go to the keeper once that has welcomed the node. Questions without an
answer must be repeated by the part that asked them.
"""

from __future__ import annotations

import random

from nonsuch.core import BaseCore, Link
from nonsuch.networks.race import facts, messages
from nonsuch.networks.race.settings import RaceSettings
from nonsuch.node import LOCAL, Connected, Disconnected, Finish

KEEPER = "keeper"
"""The keeper's address, as the driver knows it."""

WELCOME_SECONDS = 10.0
"""A ledger server must answer a hello within this time."""


class RaceState(BaseCore):
    """What every part needs. `ledger` is the peer that answers questions; None if it is away."""

    def __init__(self, settings: RaceSettings, rng: random.Random, origin_seconds: float) -> None:
        super().__init__(origin_seconds)
        self.settings = settings
        self.rng = rng
        self.known_as = ""
        """Its name in the ledger, if the keeper has given it another one."""
        self.ledger: int | None = None
        self.outage = ""
        """Why the node refuses all transactions; empty if it accepts them."""

    def ask(self, question: messages.Question) -> None:
        """Ask the ledger, if it is available. No question waits for the disk; see `races.py`."""
        if self.ledger is not None:
            self.send(self.ledger, question, at_once=True)


class KeeperLink(Link):
    """The connection to the keeper. It has a `failure` if the keeper refuses this node for good."""

    def __init__(self, node: RaceState) -> None:
        super().__init__(
            node, node.rng, reached=facts.KeeperReached, lost=facts.KeeperLost, name=KEEPER
        )
        self._node = node
        self.failure: str | None = None

    def start(self) -> None:
        """Make the ledger available, or try to."""
        if self._node.settings.has_keeper:
            self.dial()
        else:
            self._node.ledger = LOCAL

    def connected(self, event: Connected) -> None:
        """Say hello."""
        super().connected(event)
        self.expect(WELCOME_SECONDS, "no welcome")
        settings = self._node.settings
        hello = messages.Hello(
            settings.name,
            settings.difficulty,
            settings.token,
            person=settings.person,
            known_as=self._node.known_as,
        )
        self.send(hello)

    def on_welcome(self, welcome: messages.Welcome) -> None:
        """The keeper accepts this node, perhaps with another name, and answers its questions."""
        self.welcomed()
        self._node.ledger = self.peer
        self._node.cancel(self)
        if welcome.known_as not in ("", self._node.known_as):
            self._node.emit(facts.Renamed(welcome.known_as))
        self._node.known_as = welcome.known_as

    def on_refused(self, refused: messages.Refused) -> None:
        """The keeper refuses this node, and ends the connection."""
        if refused.final or not self.told:
            self._node.emit(facts.KeeperRefused(refused.reason, refused.final))
        if refused.final:
            self.failure = refused.reason
            self._node.do(Finish())

    def close(self, why: str) -> None:
        """End the connection to a keeper that does not work."""
        self._node.ledger = None
        super().close(why)

    def disconnected(self, event: Disconnected) -> None:
        """Try again later."""
        self._node.ledger = None
        super().disconnected(event)
