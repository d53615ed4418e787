"""A miner that lies, as a process: `python -m nonsuch.fleets.liar ORDER`.

It runs the simulator's dishonest cores on real sockets: a pool's miner with false results, a
Stratum miner that sends shares without work, or a gossip miner that sends blocks without work. Like
an honest miner, it writes one JSON fact on each line. A pool's miner that was refused waits before
it calls again, so that people can see why; a simulation does the same.
"""

from __future__ import annotations

import datetime
import os
import random
import sys

import msgspec

from nonsuch.fleets.localhost import HOST
from nonsuch.live.driver import Node
from nonsuch.live.run import run
from nonsuch.live.tcp import Address
from nonsuch.live.udp import Datagrams
from nonsuch.networks.bitcoin.miner import Miner as StratumMiner
from nonsuch.networks.bitcoin.miner_link import Login
from nonsuch.networks.bitcoin.stratum import MinerWire
from nonsuch.networks.gossip.wire import GossipWire
from nonsuch.networks.pool.messages import Hello, Refused
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.node import Checked, Core, Dial, Effect, Event, Received, check_invariants
from nonsuch.scenarios import bitcoin_miners, cheats, gossip_cheats
from nonsuch.web.fleet import ProcessReady
from nonsuch.web.observations import event_name, values_of
from nonsuch.work.target import Target

POOL_KIND = "sleeps"
"""It searches nothing and reports that it found nothing. The pool notices the missing shares."""

GOSSIP_KIND = "lazy"
"""It sends blocks without work, as fast as it can."""


COOLDOWN_SECONDS = 30.0
"""How long a miner waits after a pool has refused it."""


class _Order(msgspec.Struct, frozen=True):
    """The name of a lying miner, and the port that it calls on this machine."""

    name: str
    port: int


class PoolLie(_Order, frozen=True, tag="pool"):
    """A lying miner of a pool. `rate` is the hashes a second that it pretends.

    The order is part of a command line, which other users of the machine can read. So it holds no
    token, only the name of the environment variable that has it.
    """

    threads: int
    rate: float
    token_variable: str


class GossipLie(_Order, frozen=True, tag="gossip"):
    """A lying gossip miner on this port, with the ports of its peers and the network's target."""

    peers: tuple[int, ...]
    target: str


class StratumLie(_Order, frozen=True, tag="stratum"):
    """A lying miner of a Stratum pool."""

    threads: int
    user: str


Order = PoolLie | GossipLie | StratumLie


def arguments(order: Order) -> tuple[str, ...]:
    """The command-line arguments for this order."""
    return (msgspec.json.encode(order).decode(),)


def main() -> None:
    """Run the lying miner of `arguments` until a signal comes."""
    order = msgspec.json.decode(sys.argv[1], type=Order)
    run(lambda: _node(order))


def _node(order: Order) -> Node:
    rng = random.Random()
    if isinstance(order, GossipLie):
        target = Target(int(order.target))
        # `1.0` is the time between blocks. This kind does not mine, so it does not matter.
        core = gossip_cheats.Cheat(GOSSIP_KIND, target, 1.0, rng)
        peers = Datagrams(HOST, order.port, tuple((HOST, port) for port in order.peers), GossipWire)
        name = order.name
        return Node(core, datagrams=peers, ready=lambda _node: _tell(ProcessReady(name)))
    if isinstance(order, StratumLie):
        cheat = bitcoin_miners.Cheat(StratumMiner(Login(order.user), rng))
        stratum = Address(HOST, order.port, lambda: MinerWire(HOST))
        return Node(cheat, dial=stratum, threads=order.threads, observe=_tell)
    token = os.environ.get(order.token_variable, "")
    hello = Hello("miner", token=token, name=order.name, threads=order.threads, rate=order.rate)
    dial = Address(HOST, order.port, lambda: PoolWire(accepts_puzzles=True))
    honest = Miner(hello, rng)
    lying = Cooldown(cheats.Cheat(honest, POOL_KIND, rng))
    return Node(lying, dial=dial, threads=order.threads, observe=_tell)


def _tell(fact: object) -> None:
    """Write a fact as `--json` does."""
    now = datetime.datetime.now(datetime.UTC).isoformat()
    line = {"event": event_name(type(fact)), "timestamp": now, **values_of(fact)}
    sys.stdout.write(msgspec.json.encode(line).decode() + "\n")
    sys.stdout.flush()


class Cooldown(Checked):
    """A core that does not dial for a while after a pool has refused it."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._held: list[Effect] = []
        self._back_at: float | None = None

    def handle(self, event: Event, now: float) -> list[Effect]:
        """Handle an event. Dials are held back during the wait."""
        if isinstance(event, Received) and isinstance(event.message, Refused):
            self._back_at = now + COOLDOWN_SECONDS
        effects = self._core.handle(event, now)
        if self._back_at is None:
            return effects
        if now >= self._back_at:
            held, self._held, self._back_at = self._held, [], None
            return [*effects, *held]
        self._held += [effect for effect in effects if isinstance(effect, Dial)]
        return [effect for effect in effects if not isinstance(effect, Dial)]

    def deadline(self) -> float | None:
        """The core's deadline, or the end of the wait if that is earlier."""
        times = (self._core.deadline(), self._back_at)
        return min((at for at in times if at is not None), default=None)

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert len(self._held) <= 1
        check_invariants(self._core)
