"""A miner with a GPU, among miners that are a thousand times slower."""

from collections import Counter
from collections.abc import Mapping
from statistics import median

import pytest

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.messages import Hello, PuzzleForm, Submit
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.relay import Relay
from nonsuch.networks.pool.server import audit_queue
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.sim.world import World
from nonsuch.work.presets import plain

NONCES = 300_000
SLOW, FAST = 5.0, 5_000.0
RATES = {"gpu": FAST, **{f"laptop-{number}": SLOW for number in range(10)}}


def play(seed: int, rates: Mapping[str, float], *, relayed: bool = False) -> World:
    """A job of a minute, searched to its end. No miner knows of the GPU before it has searched."""
    world = World(seed)
    world.add("pool", lambda: Pool(PoolSettings(), world.new_rng()), listens=True, hash_rate=SLOW)
    if relayed:
        relay = lambda: Relay(PoolSettings(), Hello("miner", name="relay"), world.new_rng())  # noqa: E731
        world.add("relay", relay, listens=True, hash_rate=SLOW, dials="pool")
    for name, rate in rates.items():
        hello = Hello("miner", name=name, rate=SLOW)
        world.add(
            name,
            lambda hello=hello: Miner(hello, world.new_rng()),
            hash_rate=rate,
            dials="relay" if relayed else "pool",
        )
    submit = Submit("job", PuzzleForm.of(plain(b"fast and slow")), 0, NONCES - 1)
    world.add("client", lambda: Client(Hello("client"), submit, world.new_rng()), dials="pool")
    assert world.run_until(lambda: world.core("client").answer is not None, 600)
    return world


def used_part(worlds: list[World], rates: Mapping[str, float]) -> float:
    """Which part of what these miners could hash they did hash."""
    used = sum(
        told.fact.seconds * rates.get(told.node, 0.0)
        for world in worlds
        for told in world.facts
        if isinstance(told.fact, facts.Worked)
    )
    return used / sum(world.seconds * sum(rates.values()) for world in worlds)


def auditors(world: World) -> Counter[str]:
    audits = (told.fact for told in world.facts if isinstance(told.fact, facts.AuditPassed))
    return Counter(audit.auditor for audit in audits)


@pytest.mark.slow
def test_a_pool_loses_hardly_anything_of_a_miner_that_is_a_thousand_times_as_fast() -> None:
    worlds = [play(seed, RATES) for seed in range(3)]
    for world in worlds:
        assert auditors(world).total() > 10, "slow miners still check the fast one"
    assert used_part(worlds, RATES) > 0.98


@pytest.mark.slow
@pytest.mark.parametrize(("relayed", "part"), [(False, 0.95), (True, 0.9)])
def test_a_gpu_without_other_miners_is_checked_by_the_pool_and_does_not_wait_for_it(
    monkeypatch: pytest.MonkeyPatch, *, relayed: bool, part: float
) -> None:
    # Until its first audit, a pool takes itself for a real processor.
    monkeypatch.setattr(audit_queue, "OWN_RATE", SLOW)
    alone = {"gpu": FAST}
    worlds = [play(seed, alone, relayed=relayed) for seed in range(3)]
    assert all(auditors(world)["the pool"] > 5 for world in worlds)
    # In one run of ten, the relay audits one of the first shards, before it knows any rate.
    assert median(used_part([world], alone) for world in worlds) > part
