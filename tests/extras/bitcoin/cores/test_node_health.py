"""A pool without a usable node lets its miners go, loses nothing, and serves again."""

from __future__ import annotations

import pytest

from nonsuch.extras.bitcoin.difficulty import HASHES, REGTEST_BITS
from nonsuch.extras.bitcoin.messages import Accepted
from nonsuch.extras.bitcoin.miner.link import RETRY_SECONDS_MAX, Login
from nonsuch.extras.bitcoin.miner.miner import StratumMiner
from nonsuch.extras.bitcoin.node_messages import BlockJudged, NewTemplate, NodeTold
from nonsuch.extras.bitcoin.plan import PLAN
from nonsuch.extras.bitcoin.pool import facts
from nonsuch.extras.bitcoin.pool.node_health import NO_NODE
from nonsuch.extras.bitcoin.pool.pool import StratumPool
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from nonsuch.extras.bitcoin.scenarios.node import Follower, SimulatedNode
from nonsuch.node import Close, Listen, Tick
from nonsuch.sim.world import World
from tests.extras.bitcoin.cores.answers import template
from tests.extras.bitcoin.cores.devices import CLASS, SOLO, PoolBench

OUTAGE = SOLO.outage_seconds
DEAD = NodeTold("cannot reach the node")
CLOSED, OPEN = Listen(is_open=False), Listen(is_open=True)


def port(bench: PoolBench) -> list[Listen]:
    return [each for each in bench.effects if isinstance(each, Listen)]


def working(settings: PoolSettings = SOLO) -> PoolBench:
    bench = PoolBench(settings)
    bench.grow()
    return bench


def test_after_some_minutes_without_a_node_the_pool_closes_its_port_and_says_why() -> None:
    bench = working()
    miner = bench.join()
    bench.node(DEAD)
    bench.waits(OUTAGE - 1)
    bench.node(NodeTold("the node lacks the latest blocks"))  # Another cause gives no more time.
    newcomer = bench.connect()
    assert (miner.closed, port(bench)) == ("", [])
    bench.waits(1)
    assert (miner.closed, newcomer.closed, port(bench)) == (NO_NODE, NO_NODE, [CLOSED])
    assert bench.told(facts.PortClosed) == [facts.PortClosed("the node lacks the latest blocks")]
    bench.node(DEAD)
    now = bench.core.statistics(bench.now)
    assert (now.miners, now.node_reached, now.port_open) == (0, False, False)
    assert now.outage == f"{NO_NODE}: cannot reach the node"
    late = bench.join()
    assert (late.closed, late.heard) == (NO_NODE, [])


def test_miners_with_stratum_v2_are_disconnected_too() -> None:
    peers = pytest.importorskip("tests.extras.bitcoin.cores.stratum2.peers", exc_type=ImportError)
    bench = working()
    bitaxe, proxy = peers.Bitaxe(bench, "alice"), peers.Client(bench)
    bench.node(DEAD)
    bench.waits(OUTAGE)
    assert (bitaxe.closed, proxy.closed, port(bench)) == (NO_NODE, NO_NODE, [CLOSED])


def test_the_pool_loses_no_share_and_no_block_and_serves_again() -> None:
    bench = working()
    miner = bench.join(password="fd=1e-8")
    bench.node(DEAD)
    bench.waits(OUTAGE - 1)
    assert [type(each) for each in miner.say(miner.share(), miner.block())] == [Accepted] * 2
    bench.waits(3600)
    (block,) = bench.blocks
    bench.node(BlockJudged(block.number, "unreached", DEAD.why))
    bench.node(NodeTold())
    assert (bench.blocks, port(bench)) == ([block, block], [CLOSED])
    bench.grow()
    assert port(bench) == [CLOSED, OPEN]
    assert bench.told(facts.PortOpened)
    assert len(bench.join().jobs) == 1
    now = bench.core.statistics(bench.now)
    assert (now.node_reached, now.port_open, now.outage) == (True, True, "")
    assert PoolBench(records=bench.disk.read()).told(facts.Restored) == [facts.Restored(1, 2, 1)]


def test_a_node_that_restarts_now_and_then_costs_no_miner() -> None:
    bench = working()
    miner = bench.join()
    for _ in range(3):
        bench.node(DEAD)
        bench.waits(OUTAGE - 1)
        bench.grow()
    assert (miner.closed, port(bench)) == ("", [])


@pytest.mark.parametrize("settings", [SOLO, CLASS], ids=["main", "regtest"])
def test_a_long_time_without_a_block_costs_no_miner(settings: PoolSettings) -> None:
    bench = working(settings)
    for _ in range(150):
        bench.waits(60)
        bench.grow()
    assert port(bench) == []


def test_a_pool_without_a_first_template_closes_its_port_at_once() -> None:
    bench = PoolBench()
    miner = bench.join()
    bench.node(NodeTold("the node lacks the latest blocks"))
    assert (miner.closed, port(bench)) == (NO_NODE, [CLOSED])
    bench.grow()
    assert port(bench) == [CLOSED, OPEN]


def test_a_node_whose_templates_cannot_be_mined_is_no_usable_node() -> None:
    bench = working()
    for _ in range(int(OUTAGE / 30) + 1):
        bench.node(NodeTold())
        bench.node(NewTemplate(template(2, coinbaseaux={"flags": "00" * 90})))
        bench.waits(30)
    assert port(bench) == [CLOSED]


def test_a_pool_that_was_paused_first_hears_its_node() -> None:
    bench = working()
    bench.join()
    bench.node(DEAD)
    bench.now += 2 * OUTAGE
    assert not any(isinstance(each, Close | Listen) for each in bench.happens(Tick()))
    bench.grow()
    bench.waits(OUTAGE)
    assert port(bench) == []


def test_a_miner_cannot_connect_during_the_outage_and_returns_by_itself() -> None:
    world = World(1)
    node = SimulatedNode(world, REGTEST_BITS, 0.1)
    settings = PoolSettings(chain="regtest", difficulty=4 / HASHES, difficulty_min=4 / HASHES)
    pool = StratumPool(settings, world.new_rng())
    world.add("pool", lambda: pool, listens=True, local=lambda message: follower.send(message))
    follower = Follower(node, "pool", pool)
    miner = StratumMiner(Login("alice"), world.new_rng())
    world.add("miner", lambda: miner, hash_rate=0.2, dials="pool", wires=PLAN.wires)
    assert world.run_until(lambda: bool(node.mined), 600)
    node.leave(2 * OUTAGE)
    assert world.run_until(lambda: not miner.link.peer, OUTAGE + 5)
    assert not world.run_until(lambda: bool(miner.link.peer), OUTAGE - 5)
    assert world.run_until(lambda: bool(miner.link.peer), RETRY_SECONDS_MAX + 10)
    before = len(node.mined)
    assert world.run_until(lambda: len(node.mined) > before, 600)
