"""Cores after a pause, in virtual time: they blame no other node for it, but notice silence."""

import random

import pytest

from nonsuch.core import READING_SECONDS_MAX, BaseCore
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.messages import Answer, Hello
from nonsuch.node import Cancel, Searched, Tick
from tests.networks.pool.table import submit
from tests.networks.pool.test_miner import beaten, clustered, leased
from tests.networks.pool.test_sharing import pool_of
from tests.networks.pool.users import User

HOUR = 3600


def pause(network, *names, seconds=HOUR):
    for name in names:
        network.world.freeze(name)
    network.runs(seconds)
    for name in names:
        network.world.thaw(name)


def test_a_limit_that_ends_just_after_a_pause_leaves_time_to_read():
    core, silent = BaseCore(), []
    core.at(1.0, lambda: None)
    core.at_silence(10.0, lambda: silent.append(core.now))
    core.handle(Tick(), 9.99)
    while (deadline := core.deadline()) is not None:
        core.handle(Tick(), deadline)
    assert silent == [9.99 + READING_SECONDS_MAX]


def test_a_long_wait_for_a_plan_is_no_pause():
    core = BaseCore()
    core.at(HOUR, lambda: None)
    core.handle(Tick(), HOUR + 0.1)
    assert core.resumed_at < 0


@pytest.mark.parametrize("seconds", [10, HOUR])
def test_a_pool_takes_no_lease_from_miners_that_were_paused_with_it(seconds):
    network = pool_of(2)
    client = network.submits("job")
    network.runs(10.3)
    pause(network, "job", "pool", "miner-0", "miner-1", seconds=seconds)
    assert network.runs(20)["job"] > 30
    blame = facts.LeaseLost | facts.MinerSilent | facts.MinerLeft | facts.ConnectionLost
    assert [fact for _, _, fact in network.world.facts if isinstance(fact, blame)] == []
    assert not client.silent_seconds(network.world.seconds)


def test_a_client_does_not_report_its_own_pause_as_silence():
    network = pool_of(1)
    client = network.submits("job")
    network.runs(1)
    network.world.freeze("pool")
    pause(network, "job", seconds=60)
    network.runs(0.5)
    assert not client.silent_seconds(network.world.seconds)
    network.runs(10)
    assert client.silent_seconds(network.world.seconds)


@pytest.mark.parametrize("comes", [True, False])
def test_a_command_has_its_whole_time_to_reach_a_pool_after_a_pause(comes):
    network = pool_of(1)
    network.world.crash("pool")
    client = Client(Hello("client"), submit(100), random.Random(1), contact_seconds=30)
    network.world.add("client", lambda: client, dials="pool")
    network.runs(1)
    pause(network, "client", seconds=60)
    network.runs(20)
    assert client.failure is None
    if comes:
        network.world.restart("pool")
    network.runs(20)
    assert (client.answer is not None, client.failure is None) == (comes, comes)


@pytest.mark.parametrize("comes", [True, False])
def test_a_program_keeps_its_jobs_if_it_is_paused_while_the_pool_is_down(comes):
    network = pool_of(1)
    anna = User(network, "anna", outage_seconds=30)
    anna.submits("job", 8000)
    network.runs(1)
    network.world.crash("pool")
    network.runs(1)
    pause(network, "anna", seconds=60)
    network.runs(20)
    assert not anna.ends
    if comes:
        network.world.restart("pool")
    assert isinstance(anna.waits_for("job")[0], Answer) == comes


def test_a_miner_gives_up_no_search_of_a_worker_that_was_paused_with_it():
    bench = clustered(1)
    leased(bench, 1)
    bench.now = 2.0
    bench.happens(Searched(1, 2000, ()))
    leased(bench, 2)
    bench.now = HOUR
    assert Cancel(2) not in bench.happens(Tick()) + beaten(bench, HOUR + 9)
    assert Cancel(2) in beaten(bench, HOUR + 13)
