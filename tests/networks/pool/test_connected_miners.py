"""Which peers come in, what they may say how often, and when one is let go."""

from __future__ import annotations

import random
from types import SimpleNamespace

import pytest

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import (
    WORDS_MAX,
    Ask,
    Beat,
    Capacity,
    Hello,
    Lease,
    Refused,
    Result,
    Watch,
    Welcome,
    Withdraw,
)
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.server.miner_record import KINDS_MAX, Speed
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import (
    Advanced,
    Close,
    Connected,
    Disconnected,
    Emit,
    Erred,
    Event,
    Received,
    Searched,
    Send,
    Started,
    Stopping,
    Tick,
)
from nonsuch.work.presets import liteminer
from tests.networks.pool.table import PUZZLE, THOROUGH, Table, lost, submit

# Who may come in.


def test_a_stranger_speaks_another_version() -> None:
    pool = Pool(PoolSettings(), random.Random(0))
    pool.handle(Started(), 0.0)
    reason = "this pool speaks nonsuch-pool version 1, not nonsuch-pool version 7"
    assert pool.handle(Connected(1, "stranger:1"), 0.0) == []
    assert pool.handle(Received(1, Hello("miner", version=7)), 0.0) == [
        Send(1, Refused(reason, final=True)),
        Close(1, reason),
        Emit(facts.PeerDropped("stranger:1", reason)),
    ]
    assert pool.handle(Received(1, Hello("miner")), 0.0) == []  # It was told to go.
    assert pool.handle(Disconnected(1, "it hung up"), 0.0) == []


def test_a_stranger_speaks_another_protocol() -> None:
    seat = Table().connects()
    seat.says(Hello("client", protocol="stratum"))
    assert seat.of(Refused) == [
        Refused("this pool speaks nonsuch-pool version 1, not stratum version 1", final=True)
    ]


@pytest.mark.parametrize(
    ("token", "reason"), [("guess", "the token is wrong"), ("", "this pool wants a token")]
)
def test_a_stranger_without_the_token(token: str, reason: str) -> None:
    seat = Table(PoolSettings(token="sesame")).connects()
    seat.says(Hello("miner", token=token))
    assert seat.heard == [Refused(reason, final=True)]
    assert seat.closed == reason


@pytest.mark.parametrize("token", ["sesame", "öffne dich"])
def test_whoever_has_the_token_is_welcome(token: str) -> None:
    seat = Table(PoolSettings(token=token, name="cave")).connects()
    seat.says(Hello("miner", token=token))
    assert seat.heard == [Welcome(1.0, "cave")]


def test_a_liteminer_program_knows_no_token() -> None:
    seat = Table(PoolSettings(token="sesame")).miner(wire="liteminer")
    assert seat.heard == [Welcome(1.0, "pool")]


def test_a_stranger_that_says_nothing() -> None:
    table = Table()
    seat = table.connects()
    table.passes(4.999)
    assert seat.closed is None
    table.passes(5.0)
    assert seat.closed == "no hello within 5 s"


@pytest.mark.parametrize("message", [Beat(), Watch("job"), submit(10), Ask(), Welcome(1.0)])
def test_a_message_before_the_hello(message: object) -> None:
    seat = Table().connects()
    seat.says(message)
    reason = f"unexpected message before a hello: {type(message).__name__}"
    assert seat.heard == [Refused(reason)]


@pytest.mark.parametrize("message", [submit(10), Hello("miner"), Lease(1, "job", 0, 1, 0)])
def test_a_miner_that_talks_like_somebody_else(message: object) -> None:
    seat = Table().miner()
    seat.says(message)
    assert seat.closed == f"unexpected message from a miner: {type(message).__name__}"


@pytest.mark.parametrize("message", [Beat(), Hello("client"), Result(1, 1, ())])
def test_a_client_that_talks_like_somebody_else(message: object) -> None:
    seat = Table().client()
    seat.says(message)
    assert seat.closed == f"unexpected message from a client: {type(message).__name__}"


def test_one_connection_too_many() -> None:
    table = Table(PoolSettings(connections_max=2))
    table.miner()
    second, third = table.client(), table.connects()
    assert second.of(Welcome)
    assert third.heard == [Refused("connection limit reached (2)")]
    third.says(Hello("miner"))
    assert len(third.heard) == 1
    third.leaves()
    second.leaves()
    assert table.miner().of(Welcome)


def test_an_idle_miner_beats_and_stays_and_one_that_does_not_goes() -> None:
    table = Table()
    alive, silent = table.miner(), table.miner()
    for _ in range(8):
        table.passes(table.now + 15)
        alive.beats()
    assert (alive.closed, silent.closed) == (None, "silent for 60 s")


def test_errors_cost_and_a_spent_budget_ends_it() -> None:
    table = Table()
    client, miner = table.client(), table.miner()
    client.says(submit(1000))
    held = miner.ranges
    for _ in range(2):
        assert table.happens(Erred(miner.number, 400, "nonsense")) == []
    assert table.happens(Erred(miner.number, 400, "nonsense"))[:2] == [
        Send(miner.number, Refused("nonsense")),
        Close(miner.number, "nonsense"),
    ]
    assert table.statistics.errors == 3
    assert lost(table) == [("miner-2", "dropped", *held[0])]
    assert table.miner().ranges == held


def test_errors_that_come_seldom_are_forgiven() -> None:
    table = Table()
    client, miner = table.client(), table.miner()
    client.says(submit(1000))
    for _ in range(5):
        table.happens(Erred(miner.number, 900, "nonsense"))
        table.now += 3600
    assert miner.closed is None


def test_events_that_make_no_sense_are_ignored() -> None:
    table = Table()
    nonsense: list[Event] = [
        Received(9, Beat()),
        Erred(9, 1000, "who?"),
        Disconnected(9, "who?"),
        Searched(1, 10, (3,)),
        Advanced(1, 10),
        Stopping(),
        Tick(),
    ]
    assert [table.happens(event) for event in nonsense] == [[]] * len(nonsense)


# Silence.


def test_a_client_may_wait_in_silence() -> None:
    table = Table()
    client, program = table.client(), table.client("liteminer")
    client.says(submit(2**40))
    program.says(submit(2**40, job="other", puzzle=liteminer(b"x")))
    table.passes(300.0)
    assert (client.closed, program.closed) == (None, None)


def test_a_liteminer_miner_may_wait_in_silence() -> None:
    table = Table()
    miner = table.miner(wire="liteminer")
    table.passes(600.0)
    assert miner.closed is None


def test_a_miner_that_was_told_to_go_and_does_not() -> None:
    table = Table()
    pool = table.pool
    table.miner()
    ticks = 0
    while (deadline := pool.deadline()) is not None and deadline < 65.0:
        pool.handle(Tick(), deadline)
        ticks += 1
    assert ticks < 100


# What is said too often.


def test_beats_that_come_too_often_are_not_looked_at_and_then_cost() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100))
    client, miner = table.client(), table.miner()
    miner.says(Capacity(20))
    client.says(submit(10**6))
    table.passes(2.0)
    miner.beats()
    table.passes(3.4)
    miner.beats()
    told = table.statistics
    table.passes(3.6)
    for _ in range(WORDS_MAX):
        miner.says(Beat())
    assert table.statistics.errors == 0
    assert (table.statistics.leases, table.statistics.requeues) == (told.leases, {})
    for _ in range(100):
        assert miner.closed is None
        miner.says(Beat())
    assert miner.closed == f"more than {WORDS_MAX} messages without results in 1 s"


def test_results_that_nobody_waits_for_cost() -> None:
    table = Table(THOROUGH)
    client, miner = table.client(), table.miner()
    client.says(submit(10**6))
    late = Result(miner.lease.lease, 500, ())
    client.says(Withdraw("job"))
    miner.says(late)  # This one was on its way.
    said = 0
    while miner.closed is None:
        miner.says(late)
        said += 1
        assert said < 2 * WORDS_MAX
    assert miner.closed == f"more than {WORDS_MAX} messages without results in 1 s"


def test_the_results_of_all_leases_that_were_revoked_may_still_come() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=10))
    client, miner = table.client(), table.miner()
    miner.says(Capacity(2 * WORDS_MAX))
    client.says(submit(10**6))
    table.passes(1.0)
    held = list(miner.leases.values())
    assert len(held) == 2 * WORDS_MAX
    client.says(Withdraw("job"))
    for lease in held:
        miner.says(Result(lease.lease, lease.start + lease.count, ()))
    assert table.statistics.errors == 0
    assert miner.closed is None


def test_a_miner_whose_slots_change_all_the_time_is_told_of_once_a_second() -> None:
    table = Table()
    miner = table.miner("cluster")
    for slots in range(2, 102):
        table.passes(slots / 100)
        miner.says(Capacity(slots))
    assert table.told(facts.MinerChanged) == [facts.MinerChanged("cluster", 2, 0, 2)]
    table.passes(1.1)
    miner.beats()
    assert table.told(facts.MinerChanged)[1:] == [facts.MinerChanged("cluster", 101, 0, 101)]
    for _ in range(WORDS_MAX + 100):
        miner.says(Capacity(3))
    assert miner.closed is not None


def test_the_rates_of_a_miner_are_kept_for_the_kinds_that_it_searched_last() -> None:
    speed, kinds = (
        Speed(0.0),
        [
            SimpleNamespace(kind=f"kind {number}", function="", puzzle=PUZZLE)
            for number in range(20)
        ],
    )
    for number, job in enumerate(kinds):
        speed.measure(job, 100 + number, number, number, number + 1.0)
    rates = [speed.rate_for(job) for job in kinds]
    assert rates[-1 - KINDS_MAX :] == [100.0 + number for number in range(19 - KINDS_MAX, 20)]
    assert not any(rates[: -1 - KINDS_MAX])
