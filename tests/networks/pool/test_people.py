"""People at a pool: names, and whose job it is."""

from __future__ import annotations

import random

import msgspec
import pytest

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import Ended, Hello, Watch, Welcome, Withdraw
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Connected, Disconnected, Received, Send, Started
from nonsuch.protocols.tokens import key_of
from tests.networks.pool.table import Seat, Table, submit

TOKEN = "blue-horse-7"
KEY = key_of(TOKEN)


def enters(table: Table, role: str, name: str, *, token: str = "", life: int = 0) -> Seat:
    """A person with this name comes. Its other programs have the same text."""
    seat = table.connects()
    seat.says(Hello(role, token=token, name=name, person=f"{name}'s laptop", life=life))
    return seat


def joined(table: Table) -> list[str]:
    return [fact.miner for fact in table.facts if isinstance(fact, facts.MinerJoined)]


def test_a_person_cancels_its_own_jobs_with_the_key_and_no_others() -> None:
    table = Table(PoolSettings(token=TOKEN))
    anna, ben = (enters(table, "client", name, token=KEY) for name in ("anna", "ben"))
    for job in ("first", "second"):
        anna.says(submit(10**9, job=job))
    ben.says(Watch("first"))  # The pool's log and status have the id.
    ben.says(Withdraw("first"))
    assert "another person has submitted this job" in ben.heard[-1].reason
    assert table.statistics.jobs == 2
    assert facts.WithdrawalRefused("first", "ben", "host-2:1") in table.facts

    enters(table, "client", "anna", token=KEY).says(Withdraw("first"))
    owner = enters(table, "client", "lecturer", token=TOKEN)
    owner.says(Withdraw("second"))
    ended = [fact for fact in table.facts if isinstance(fact, facts.JobEnded)]
    assert [(each.job, each.client) for each in ended] == [
        ("first", "anna"),
        ("second", "lecturer"),
    ]
    assert owner.heard[-1] == Ended("second", "withdrawn", "cancelled")


def test_whose_a_job_is_survives_a_crash_of_the_pool() -> None:
    table = Table(PoolSettings(token=TOKEN))
    enters(table, "client", "anna", token=KEY).says(submit(10**9))
    kept = [each.record for each in table.persisted]
    again = Table(PoolSettings(token=TOKEN), records=kept)
    enters(again, "client", "ben", token=KEY).says(Withdraw("job"))
    assert again.statistics.jobs == 1
    enters(again, "client", "anna", token=KEY).says(Withdraw("job"))
    assert again.statistics.jobs == 0


def test_a_client_without_a_person_cancels_with_the_token() -> None:
    table = Table(PoolSettings(token=TOKEN))
    one, other = table.connects(), table.connects()
    for seat in (one, other):
        seat.says(Hello("client", token=TOKEN))
    one.says(submit(10**9))
    other.says(Withdraw("job"))
    assert table.statistics.jobs == 0


@pytest.mark.parametrize("typed", [f" {KEY} ", f'"{KEY}"', f"“{KEY.upper()}”", f"'{TOKEN}'\n"])
def test_a_key_or_token_counts_without_what_is_around_it(typed: str) -> None:
    seat = Table(PoolSettings(token=TOKEN)).connects()
    seat.says(Hello("miner", token=typed, name="anna"))
    assert isinstance(seat.heard[0], Welcome)


def test_the_log_names_a_client_as_the_miner_of_the_same_person() -> None:
    table = Table()
    enters(table, "miner", "anna")
    client = table.connects()
    client.says(Hello("client", name="lab-pc", person="anna's laptop"))
    client.says(submit(10**9))
    (accepted,) = (fact for fact in table.facts if isinstance(fact, facts.JobAccepted))
    assert (accepted.client, accepted.address) == ("anna", "host-2:1")


def test_a_client_on_the_pool_s_machine_keeps_its_own_name() -> None:
    table = Table()
    enters(table, "miner", "miner-2")
    client = table.connects(address="127.0.0.1:50000")
    client.says(Hello("client", name="anna@lab", person="miner-2's laptop"))
    client.says(submit(10**9))
    (accepted,) = (fact for fact in table.facts if isinstance(fact, facts.JobAccepted))
    assert accepted.client == "anna@lab"


def test_a_miner_that_is_started_again_has_its_earlier_name() -> None:
    table = Table()
    first, second = (table.connects() for _ in range(2))
    for seat in (first, second):
        seat.says(Hello("miner", name="anna", person=f"laptop {seat.number}"))
    assert [seat.heard[0].known_as for seat in (first, second)] == ["", "anna (2)"]
    for seat in (first, second):
        seat.leaves()
    again = table.connects()
    again.says(Hello("miner", name="anna", person="laptop 2"))
    assert joined(table) == ["anna", "anna (2)", "anna (2)"]


def test_miners_with_equal_names_keep_them_when_their_pool_is_restarted() -> None:
    laptops = ("first laptop", "second laptop")
    miners = {
        each: Miner(Hello("miner", name="lab-pc", person=each), random.Random(1))
        for each in laptops
    }
    for order in (laptops, laptops[::-1]):  # After its restart, the other one comes first.
        table, names = Table(), {}
        for number, laptop in enumerate(order, 1):
            miner, seat = miners[laptop], table.connects()
            miner.handle(Started(), 0.0)
            effects = miner.handle(Connected(number, "pool:1"), 0.0)
            (hello,) = (each.message for each in effects if isinstance(each, Send))
            seat.says(msgspec.structs.replace(hello, life=number))
            miner.handle(Received(number, seat.heard[0]), 0.0)
            miner.handle(Disconnected(number, "the pool stops"), 0.0)
            names[laptop] = joined(table)[-1]
        assert names == {"first laptop": "lab-pc", "second laptop": "lab-pc (2)"}


def test_a_machine_that_had_no_power_comes_back_as_the_same_miner() -> None:
    table = Table(PoolSettings(audit_fraction=0, lease_seconds=1.0))
    table.client().says(submit(10**9))
    enters(table, "miner", "anna", life=1)
    table.passes(10.0)  # Its connection is still open, but silent.
    assert table.statistics.miners_silent == 1
    enters(table, "miner", "anna", life=2)
    assert joined(table) == ["anna", "anna"]
    assert table.statistics.miners == 1


def test_a_job_without_miners_has_no_speed() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=1000))
    client, miner = table.client(), table.miner()
    client.says(submit(10**9))
    for second in range(1, 5):
        miner.works()
        table.passes(float(second))
    assert table.statistics.jobs_described[0].rate > 0
    miner.leaves()
    table.passes(5.0)
    assert table.statistics.jobs_described[0].rate == 0
