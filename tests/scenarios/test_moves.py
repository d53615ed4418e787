"""Machines that get another address while they search for a server, as laptops do."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from nonsuch.core import Caller
from nonsuch.networks.coordinator.agent import Agent
from nonsuch.networks.coordinator.coordinator import Coordinator
from nonsuch.networks.coordinator.settings import AgentSettings, CoordinatorSettings
from nonsuch.networks.pool.messages import Hello
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Core
from nonsuch.scenarios.plans import ORIGIN_SECONDS
from nonsuch.sim.network import LAN
from nonsuch.sim.world import World
from tests.helpers.parts import plan_of

NOTICED_SECONDS = 10.0
"""A miner searches for nothing until it notices. Then it connects again within some seconds."""


def reached(core: object) -> bool:
    assert isinstance(core, Caller)
    return core.link.peer > 0


def pool(world: World) -> Callable[[], Core]:
    """Add a pool to the world. Returns what makes a miner."""
    world.add("hub", lambda: Pool(PoolSettings(), world.new_rng()), listens=True)
    return lambda: Miner(Hello("miner", name="laptop"), world.new_rng())


def coordinator(world: World) -> Callable[[], Core]:
    """The same for agents. No header comes meanwhile, so only the system can notice."""
    quiet = CoordinatorSettings(block_seconds=1000.0)
    world.add("hub", lambda: Coordinator(quiet, world.new_rng(), ORIGIN_SECONDS), listens=True)
    return lambda: Agent(AgentSettings(), world.new_rng())


@pytest.mark.parametrize("network", [pool, coordinator])
def test_a_laptop_in_another_network_soon_works_again(
    network: Callable[[World], Callable[[], Core]],
) -> None:
    world = World(1, LAN)
    wires = plan_of(network.__name__).wires
    world.add("laptop", network(world), hash_rate=0.0, dials="hub", wires=wires)
    assert world.run_until(lambda: reached(world.core("laptop")), 10)
    world.run(30)

    world.move("laptop")
    assert world.run_until(lambda: not reached(world.core("laptop")), NOTICED_SECONDS)
    assert world.run_until(lambda: reached(world.core("laptop")), NOTICED_SECONDS)
