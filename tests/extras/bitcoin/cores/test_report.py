"""What a pool says of each address: its workers, and the block that they search."""

from __future__ import annotations

import json
import math

import msgspec
import pytest

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.bitcoind.transactions import read_transaction
from nonsuch.extras.bitcoin.difficulty import HASHES
from nonsuch.extras.bitcoin.pool.json_report import AddressReport
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from tests.extras.bitcoin.cores.devices import CLASS, OWNER, Device, PoolBench

MINER = "3P14159f73E4gFr7JterCCQh9QjiTjiZrG"


def pool(settings: PoolSettings | None = None) -> PoolBench:
    bench = PoolBench(settings or PoolSettings(address=OWNER, difficulty=1e-6))
    bench.core.origin_seconds = 1_798_000_000.0
    bench.grow(bits="1d00ffff")
    return bench


def mine(bench: PoolBench, device: Device, shares: int, seconds: float) -> None:
    for share, _ in zip(device.shares(device.jobs[-1], _is_share), range(shares), strict=False):
        bench.now += seconds
        device.say(share)


def _is_share(rank: int) -> bool:
    return rank < 2**224 * 10**6


def of(bench: PoolBench, address: str) -> AddressReport:
    (found,) = bench.core.report(bench.now, address).addresses
    return found


def test_each_address_has_its_workers_and_the_sum_of_their_work() -> None:
    bench = pool()
    garage, attic, owned = (bench.join(each) for each in (f"{MINER}.a", f"{MINER}_b", "cellar"))
    mine(bench, garage, 3, 100.0)
    mine(bench, attic, 1, 60.0)
    mine(bench, owned, 1, 40.0)
    attic.leave()
    report = bench.core.report(bench.now)
    assert [each.address for each in report.addresses] == [OWNER, MINER]
    found = of(bench, MINER)
    assert found == report.addresses[1]
    assert (found.shares, found.miners) == (4, 1)
    assert found.hash_rate["1d"] == pytest.approx(HASHES * 1e-6 * (3 / 300 + 1 / 60))
    attic_now, garage_now = found.workers
    assert (garage_now.worker, garage_now.shares, garage_now.miners) == (f"{MINER}.a", 3, 1)
    assert garage_now.best == garage_now.best_session > 1e-6
    assert (attic_now.miners, attic_now.best_session) == (0, 0)
    assert attic_now.best > 1e-6
    assert attic_now.seen_at == found.seen_at == 1_798_000_000 + int(bench.now) - 40


def test_the_outputs_are_those_of_the_coinbase_that_miners_hash() -> None:
    bench = pool()
    device = bench.join(f"{MINER}.a")
    mine(bench, device, 1, 10.0)
    job = device.jobs[-1]
    hashed = read_transaction(job.coinbase1 + device.extranonce1 + bytes(8) + job.coinbase2)
    block = of(bench, MINER).next_block
    assert [(each.value, each.script) for each in block.outputs] == [
        (each.value, each.script.hex()) for each in hashed.outputs
    ]
    assert block.outputs[0].address == MINER


def test_the_odds_follow_from_the_speed_and_the_difficulty() -> None:
    bench = pool()
    device = bench.join(f"{MINER}.a")
    mine(bench, device, 4, 60.0)
    found = of(bench, MINER)
    block = found.next_block
    assert block.difficulty == 1
    assert block.seconds == pytest.approx(HASHES / found.hash_rate["1h"])
    assert block.chance_day == pytest.approx(1 - math.exp(-86400 / block.seconds))
    assert of(bench, OWNER).next_block.seconds is None


def test_an_address_without_shares_has_a_report_and_a_wrong_one_has_none() -> None:
    bench = pool()
    found = of(bench, MINER)
    assert (found.shares, found.seen_at, found.workers) == (0, None, ())
    assert found.next_block.outputs[0].address == MINER
    with pytest.raises(LocalError, match="address"):
        bench.core.report(bench.now, "3P14159")


def test_on_regtest_there_are_no_odds() -> None:
    bench = pool(CLASS)
    mine(bench, bench.join("alice"), 1, 10.0)
    (found,) = bench.core.report(bench.now).addresses
    assert (found.address, found.workers[0].worker) == ("anyone", "alice")
    assert found.next_block.seconds is None


def test_the_metrics_have_the_same_numbers() -> None:
    bench = pool()
    mine(bench, bench.join(f"{MINER}.a"), 2, 60.0)
    now, found = bench.core.measured(bench.now), of(bench, MINER)
    key = MINER, f"{MINER}.a"
    assert now.worker_hashes_per_second[*key, "5m"] == found.hash_rate["5m"]
    assert now.worker_shares == {key: 2}
    assert now.next_block_expected_seconds == {(MINER,): found.next_block.seconds}


def test_it_is_plain_json() -> None:
    bench = pool()
    mine(bench, bench.join(f"{MINER}.a"), 1, 60.0)
    read = json.loads(msgspec.json.encode(bench.core.report(bench.now)))
    assert set(read["addresses"][0]["workers"][0]["hash_rate"]) == {"5m", "1h", "1d", "1w"}
