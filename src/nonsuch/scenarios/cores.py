"""Cores on which scenarios build.

There is a simple client, a core whose messages are changed, a wire that passes bytes on, and a copy
of a node that answers questions.
"""

from __future__ import annotations

from collections.abc import Sequence

from nonsuch import node
from nonsuch.core import BaseCore
from nonsuch.sim.world import World

ASKER = 10**6
"""The number of the connection to a `NodeCopy`: above those of all datagram peers."""


class NodeCopy:
    """What a node would be after a restart at this moment, if no other node could reach it.

    So no client and no peer can repeat what the node has lost. `effects` has all that it has done.
    """

    def __init__(self, world: World, name: str) -> None:
        self._core, self._now = world.new_core(name), world.now(name)
        self.effects: list[node.Effect] = []
        self.handle(node.Started(world.records(name)))
        self.handle(node.Connected(ASKER, "judge"))

    def handle(self, event: node.Event) -> list[node.Effect]:
        """Hand an event to the copy. No time passes."""
        effects = self._core.handle(event, self._now)
        self.effects += effects
        return effects

    def ask(self, message: object, peer: int = ASKER) -> list[object]:
        """Send it a message. Returns its replies."""
        effects = self.handle(node.Received(peer, message))
        return [e.message for e in effects if isinstance(e, node.Send) and e.peer == peer]


class RawBytesWire:
    """The wire of a core that reads and writes the bytes itself: what arrives is one message."""

    name = "plain"

    def feed(self, data: bytes) -> list[object]:
        """The bytes as they are."""
        return [data]

    def encode(self, message: object) -> bytes:
        """The same bytes."""
        assert isinstance(message, bytes)
        return message


class PeriodicClient(BaseCore):
    """A core that calls `speak` every `pause_seconds` while it is connected to `peer`.

    If the connection ends, it makes another one after `redial_seconds`.
    """

    def __init__(self, pause_seconds: float, redial_seconds: float) -> None:
        super().__init__()
        self.peer = 0
        self._pause_seconds = pause_seconds
        self._redial_seconds = redial_seconds

    def speak(self) -> None:
        """Send messages."""

    def on_started(self, event: node.Started) -> None:
        """Connect."""
        self._dial()

    def _dial(self) -> None:
        self.do(node.Dial())

    def on_connected(self, event: node.Connected) -> None:
        """Speak after the first pause."""
        self.peer = event.peer
        self.at(self.now + self._pause_seconds, self._speak_and_repeat)

    def _speak_and_repeat(self) -> None:
        self.at(self.now + self._pause_seconds, self._speak_and_repeat)
        self.speak()

    def on_disconnected(self, event: node.Disconnected) -> None:
        """Connect again."""
        self.peer = 0
        self.cancel(self._speak_and_repeat)
        self.at(self.now + self._redial_seconds, self._dial)


class TamperingCore(node.Checked):
    """An honest core whose messages are changed before they are sent."""

    def __init__(self, honest: node.Core) -> None:
        self._honest = honest
        self.takes_receiving = node.takes_receiving(honest)

    def edit(self, send: node.Send) -> Sequence[node.Effect]:
        """What happens instead of this effect."""
        return [send]

    def handle(self, event: node.Event, now: float) -> list[node.Effect]:
        """Handle an event like the honest core, but change its messages."""
        effects: list[node.Effect] = []
        for effect in self._honest.handle(event, now):
            effects += self.edit(effect) if isinstance(effect, node.Send) else [effect]
        return effects

    def deadline(self) -> float | None:
        """The honest core's deadline."""
        return self._honest.deadline()

    def check_invariants(self) -> None:
        """Assert every invariant."""
        node.check_invariants(self._honest)
