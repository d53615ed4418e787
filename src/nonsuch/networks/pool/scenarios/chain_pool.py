"""A pool for the scenarios of other networks, whose nodes then search as with `--pool`."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from nonsuch.networks.pool.messages import Hello
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.relay import Relay
from nonsuch.networks.pool.scenarios.cheats import CHEATS, PoolCheat
from nonsuch.networks.pool.search_client import SearchClient
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Core
from nonsuch.scenarios.base import BaseStory
from nonsuch.scenarios.faults import FaultScenario


def add_pool(scenario: FaultScenario[BaseStory], names: Sequence[str]) -> None:
    """Add a pool with two miners, who together are as fast as these nodes. Faults hit them too."""
    world, new_rng = scenario.world, scenario.world.new_rng
    add = partial(world.add, hash_rate=sum(map(world.hash_rate, names)) / 2)
    settings = PoolSettings(audit_fraction=scenario.rng.choice([0.01, 0.2]))

    def miner(name: str) -> Core:
        honest = Miner(Hello("miner", name=name), new_rng())
        return PoolCheat(honest, name, new_rng()) if name in CHEATS else honest

    add("pool", lambda: Pool(settings, new_rng()), listens=True)
    above = "relay" if scenario.feature("a relay of that pool", 0.3) else "pool"
    if above == "relay":
        add(above, lambda: Relay(settings, Hello("miner"), new_rng()), listens=True, dials="pool")
    add("pool-miner-1", partial(miner, "pool-miner-1"), dials="pool")
    add("pool-miner-2", partial(miner, "pool-miner-2"), dials=above)
    if scenario.feature("a cheat in that pool", 0.3):
        add("pool-cheat", partial(miner, scenario.rng.choice(CHEATS)), dials=above)
    scenario.victims += dict.fromkeys(["pool", above, "pool-miner-1"])
    for name in names:
        world.add(f"{name}-client", lambda: SearchClient(Hello("client"), new_rng()), dials="pool")
        world.delegate_searches(name, f"{name}-client")
