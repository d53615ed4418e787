"""A miner that cannot search a job stays in the pool, and other miners get that job."""

from __future__ import annotations

import random

from nonsuch.networks.pool.messages import Capacity, Decline, Retire, Status, Withdraw
from nonsuch.networks.pool.miner import Miner
from nonsuch.node import Connected, Received, Search, Started
from tests.networks.pool.table import PUZZLE, THOROUGH, Seat, Table, lost, lowest, sends, submit
from tests.networks.pool.test_miner import HELLO, lease

LAST = 3_000


def unable(table: Table, client: Seat) -> int:
    table.passes(table.now + 1)
    status = client.of(Status)[-1]
    assert isinstance(status, Status)
    return status.unable


def test_a_declined_job_goes_to_others_and_so_do_its_audits() -> None:
    table = Table(THOROUGH)
    client, phone = table.client(), table.miner("phone")
    client.says(submit(LAST))
    for message in (Decline("job"), Decline("job"), Decline("unknown"), Capacity(4)):
        phone.says(message)
    assert lost(table) == [("phone", "declined", 0, 500)]
    assert (phone.leases, phone.closed, unable(table, client)) == ({}, None, 1)
    table.finish(table.miner("laptop"))
    assert client.answers == [lowest(PUZZLE, 0, LAST)]
    assert (len(lost(table)), phone.leases, phone.of(Retire)) == (1, {}, [Retire("job")])


def test_a_decline_ends_with_its_job_or_its_miner() -> None:
    table = Table(THOROUGH)
    client, leaves, stays = table.client(), table.miner(), table.miner()
    client.says(submit(LAST))
    for miner in (leaves, stays):
        miner.says(Decline("job"))
    assert unable(table, client) == 2
    leaves.leaves()
    assert unable(table, client) == 1
    client.says(Withdraw("job"))
    client.says(submit(LAST))
    assert (len(stays.leases), unable(table, client)) == (1, 0)


def test_a_miner_declines_a_job_once_and_searches_nothing_of_it() -> None:
    miner = Miner(HELLO, random.Random(0), can_search=lambda *_search: False)
    leases = lease(1), lease(2, 1000, told=False)
    events = Started(), Connected(1, "pool:1"), *(Received(1, each) for each in leases)
    effects = [effect for event in events for effect in miner.handle(event, 0.0)]
    assert sends(effects, Decline) == [(1, Decline("job", "code"))]
    assert not any(isinstance(effect, Search) for effect in effects)
    assert list(miner.declined) == ["job"]
    miner.handle(Received(1, Retire("job")), 0.0)
    assert not miner.declined


def test_a_client_hears_the_latest_cause_that_it_can_mend() -> None:
    table = Table()
    client = table.client()
    client.says(submit(LAST))
    for cause, words in [("code", "browsers"), ("limits", "--hash"), ("code", "--hash")]:
        table.miner().says(Decline("job", cause))
        assert words in table.statistics.jobs_described[0].why


def test_a_decline_counts_against_the_limit_on_messages_unless_it_ends_a_lease() -> None:
    table = Table(THOROUGH)
    client, miner = table.client(), table.pool.miners.by_peer[table.miner().number]
    for job in ("leased", "waits"):
        client.says(submit(LAST, job=job))
    for job, ends in [("unknown", False), ("waits", False), ("leased", True), ("leased", False)]:
        assert table.pool.take_decline(miner, Decline(job)) == ends
