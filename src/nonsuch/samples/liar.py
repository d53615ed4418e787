"""A miner that cheats: ./liar.py [SEED] [POOL]

It searches for a pool like any miner, but hides half of its shares, like a miner that searches only
half of each shard. POOL is typed as for `nonsuch miner`, and so is its key or token: KEY@HOST, or
the variable NONSUCH_TOKEN. By default it is the pool of this machine.
"""

from __future__ import annotations

import random
import sys

from nonsuch.cli.access import Access
from nonsuch.live.driver import Node
from nonsuch.live.run import run
from nonsuch.networks.pool.messages import Hello, Result
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.node import Effect, Event, Send

seed = sys.argv.pop(1) if sys.argv[1:] and sys.argv[1].isdecimal() else None
rng = random.Random(None if seed is None else int(seed))


class Liar(Miner):
    """An honest miner, except that its results are changed before they are sent."""

    def handle(self, event: Event, now: float) -> list[Effect]:
        """Do what an honest miner does, and change the results."""
        return [edited(effect) for effect in super().handle(event, now)]


def edited(effect: Effect) -> Effect:
    """The same, with half of the nonces of a result left out."""
    match effect:
        case Send(peer, Result(lease, stop, nonces)):
            kept = tuple(nonce for nonce in nonces if rng.random() < 0.5)
            return Send(peer, Result(lease, stop, kept))
        case _:
            return effect


access = Access.found(sys.argv[1] if sys.argv[1:] else "127.0.0.1")
pool = access.address(lambda: PoolWire(accepts_puzzles=True))
miner = Liar(Hello("miner", token=access.token, name="liar", rate=20e6), rng)
run(lambda: Node(miner, dial=pool, threads=1, observe=print))
