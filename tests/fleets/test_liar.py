"""A lying miner as a process, without its process."""

from __future__ import annotations

import random

from nonsuch.networks.pool.messages import Hello, Refused
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.scenarios.cheats import COOLDOWN_SECONDS, Cooldown
from nonsuch.node import Connected, Dial, Disconnected, Received, Started, Tick


def test_a_liar_that_was_refused_waits_before_it_calls_again() -> None:
    liar = Cooldown(Miner(Hello("miner", name="m"), random.Random(1)))
    assert liar.handle(Started(), 0.0) == [Dial()]
    liar.handle(Connected(1, "pool:1"), 0.0)
    liar.handle(Received(1, Refused("caught cheating")), 5.0)
    effects = liar.handle(Disconnected(1, "the pool has ended the connection"), 5.0)
    now = 5.0
    while Dial() not in effects:
        deadline = liar.deadline()
        assert deadline is not None
        now = max(now, deadline)
        effects = liar.handle(Tick(), now)
        liar.check_invariants()
    assert now == 5.0 + COOLDOWN_SECONDS
