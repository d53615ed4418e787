"""The longest puzzle on a slow line, in virtual time: neither end takes the other for silent."""

from __future__ import annotations

from functools import partial

import pytest

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.messages import MESSAGE_BYTES_MAX, Hello, PuzzleForm, Submit
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.relay import Relay
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.sim.access import AccessLink
from nonsuch.sim.world import World
from nonsuch.work.presets import plain
from tests.networks.pool.table import TRUSTING

WIRES = partial(PoolWire, accepts_puzzles=True), partial(PoolWire, accepts_puzzles=False)


def longest_job(slow: str, rate: float) -> World:
    """There is a relay between the pool and its miner only if that is the slow one."""
    world, puzzle = World(1), PuzzleForm.of(plain(b"x" * MESSAGE_BYTES_MAX))
    miner, client = Hello("miner", rate=100.0), Hello("client")
    request = Submit("job", puzzle, 0, 1000)
    world.add("pool", lambda: Pool(TRUSTING, world.new_rng()), listens=True)
    add = partial(world.add, wires=WIRES)
    above = "relay" if slow == "relay" else "pool"
    if slow == "relay":
        add("relay", lambda: Relay(TRUSTING, miner, world.new_rng()), dials="pool", listens=True)
    add("miner", lambda: Miner(miner, world.new_rng()), hash_rate=100, dials=above)
    add("client", lambda: Client(client, request, world.new_rng(), patient=True), dials="pool")
    world.set_access(slow, AccessLink(rate))
    return world


@pytest.mark.parametrize("rate", [1000, 4000, 16_000])
@pytest.mark.parametrize("slow", ["client", "miner"])
def test_a_job_with_the_longest_message_is_done_without_a_lost_connection(slow, rate):
    world = longest_job(slow, rate)
    world.run(until=30 + 2 * MESSAGE_BYTES_MAX / rate)
    assert [told for told in world.facts if isinstance(told.fact, facts.ConnectionLost)] == []
    assert any(isinstance(told.fact, facts.JobFinished) for told in world.facts)


def test_a_relay_keeps_its_pool_while_a_long_lease_arrives():
    world = longest_job("relay", 4000)
    world.run(until=25)
    assert [told for told in world.facts if isinstance(told.fact, facts.ConnectionLost)] == []
    assert any(isinstance(told.fact, facts.ShardTaken) for told in world.facts)
