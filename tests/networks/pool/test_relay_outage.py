"""If the top pool is gone, every relay and miner below it says so, and later that it is back."""

from __future__ import annotations

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import Hello
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.relay import Relay
from nonsuch.sim.conditions import LAN
from nonsuch.sim.world import World
from tests.networks.pool.table import TRUSTING

RELAYS = ("upper", "lower")


def test_two_levels_of_relays_and_their_miner_know_that_the_top_pool_is_gone() -> None:
    world = World(1, LAN)
    world.add("pool", lambda: Pool(TRUSTING, world.new_rng()), listens=True)
    for name, above in zip(RELAYS, ("pool", "upper"), strict=True):
        relay = Relay(TRUSTING, Hello("miner", name=name), world.new_rng())
        world.add(name, lambda relay=relay: relay, dials=above, listens=True)
    world.add("miner", lambda: Miner(Hello("miner"), world.new_rng()), hash_rate=1, dials="lower")

    def outages() -> list[str]:
        return [world.core_of(name, Relay).statistics(world.seconds).outage for name in RELAYS]

    def heard() -> list[type]:
        return [type(each.fact) for each in world.facts if each.node == "miner"]

    world.run(until=60)
    assert (outages(), heard()) == (["", ""], [facts.PoolReached])
    world.partition({"pool"}, {"upper"}, seconds=600)
    world.run(until=120)
    assert outages() == ["this relay does not reach the top pool"] * 2
    world.run(until=720)
    assert outages() == ["", ""]
    assert heard() == [facts.PoolReached, facts.RelayCutOff, facts.RelayReconnected]
