"""A node of your own: ./own_node.py

A server finds a nonce for each text that it gets. Its client connects again until it can.
"""

import random

import nonsuch
from nonsuch.core import Caller, Link, Server, Session
from nonsuch.node import Connected, Search, Searched
from nonsuch.reporting import Fact
from nonsuch.sim.world import World


class Stamper(Server[Session]):
    def __init__(self) -> None:
        super().__init__(connections_max=100, error_budget=1000)
        self.askers: dict[int, int] = {}

    def on_connected(self, event: Connected) -> None:
        self.admit(Session(event.peer, event.address, self.now, role="client"))

    def take(self, session: Session, message: object) -> None:
        self.counts["tasks"] += 1
        self.askers[self.counts["tasks"]] = session.number
        puzzle = nonsuch.presets.plain(str(message).encode())
        goal = nonsuch.First(nonsuch.Target.from_zero_digits(2))
        self.do(Search(self.counts["tasks"], puzzle, range(10_000), goal))

    def on_searched(self, event: Searched) -> None:
        self.send(self.askers.pop(event.task), event.nonces[0])


class Stamped(Fact, frozen=True):
    nonce: str


class Customer(Caller):
    def __init__(self, rng: random.Random) -> None:
        super().__init__()
        self.link = Link(self, rng)

    def on_connected(self, event: Connected) -> None:
        super().on_connected(event)
        self.link.send("Hello, world")

    def take(self, message: object) -> None:
        self.emit(Stamped(str(message)))
        self.finish()


world = World(seed=1)
world.add("stamper", Stamper, hash_rate=500, listens=True)
world.add("customer", lambda: Customer(world.new_rng()), dials="stamper")
world.crash("stamper")
world.at(3, lambda: world.restart("stamper"))
world.run(until=20)
for event in world.facts:
    print(f"{event.seconds:5.2f} s  {event.node}: {event.fact}")
