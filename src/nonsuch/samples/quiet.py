"""A node that is silent in every other minute.

nonsuch up --sim --network gossip --own-node quiet.py
"""

from nonsuch.node import Core, Effect, Event, Send


class Node:
    """It stands between the network and an honest node."""

    def __init__(self, honest: Core) -> None:
        self.honest = honest

    def handle(self, event: Event, now: float) -> list[Effect]:
        """Something has happened: say what to do."""
        effects = self.honest.handle(event, now)
        if now // 60 % 2 == 0:
            return effects
        return [e for e in effects if not isinstance(e, Send)]

    def deadline(self) -> float | None:
        """When this node wants to be woken."""
        return self.honest.deadline()
