"""A miner with `--idle-exit` finishes when it had no lease for that long."""

import random

import pytest

from nonsuch.networks.pool.facts import IdleExit
from nonsuch.networks.pool.liteminer import LITEMINER
from nonsuch.networks.pool.messages import Beat, Revoke, Welcome
from nonsuch.networks.pool.miner import Miner
from nonsuch.node import Close, Connected, Disconnected, Emit, Finish, Searched, Started
from tests.networks.pool.test_miner import HELLO, Bench, lease

START, LIMIT = 1000.0, 10.0


def started(*, connected=True):
    bench = Bench(connected=False)
    bench.miner, bench.now = Miner(HELLO, random.Random(0), idle_seconds_max=LIMIT), START
    bench.happens(Started())
    if connected:
        bench.happens(Connected(1, "pool:1"))
        bench.hears(Welcome(1.0))
    return bench


def run(bench, seconds=100.0):
    """Returns the last effects. If the pool is connected, it answers all the time."""
    until = bench.now + seconds
    while bench.now < until and not bench.miner.has_ended:
        effects = bench.ticks()
        bench.hears(Beat())
    return effects


def test_heartbeats_are_no_work_and_the_miner_closes_its_connection():
    bench = started()
    assert run(bench) == [Emit(IdleExit(LIMIT, "no work")), Close(1, "idle"), Finish()]
    assert bench.now == START + LIMIT


def test_a_miner_without_a_pool_finishes():
    bench = started(connected=False)
    assert run(bench) == [Emit(IdleExit(LIMIT, "no answer")), Finish()]
    assert bench.now == START + LIMIT


def test_connections_without_work_do_not_keep_the_miner():
    bench = started()
    run(bench, 5.0)
    bench.happens(Disconnected(1, "reset"))
    bench.happens(Connected(1, "pool:1", wire=LITEMINER))
    run(bench)
    assert bench.now == START + LIMIT


@pytest.mark.parametrize("end", [Searched(1, 1000, ()), Revoke(1), Disconnected(1, "reset")])
def test_the_time_begins_at_the_end_of_the_last_lease(end):
    bench = started()
    bench.hears(lease(1))
    run(bench, 30.0)
    bench.now += 0.5
    (bench.hears if isinstance(end, Revoke) else bench.happens)(end)
    run(bench)
    assert bench.now == START + 30.5 + LIMIT


@pytest.mark.parametrize("pause", [3.0, 3600.0])
def test_the_time_begins_again_after_the_miners_own_pause(pause):
    bench = started()
    bench.now += pause
    run(bench)
    assert bench.now == START + pause + LIMIT
