"""Friends share their blocks: the window of work, and the split of a reward."""

from __future__ import annotations

import random
from collections import Counter

import msgspec
import pytest

from nonsuch.core import BaseCore
from nonsuch.extras.bitcoin.address import format_address
from nonsuch.extras.bitcoin.bitcoind.interface import parse_mined_block
from nonsuch.extras.bitcoin.bitcoind.transactions import read_block
from nonsuch.extras.bitcoin.difficulty import HASHES
from nonsuch.extras.bitcoin.messages import Authorize, Subscribe
from nonsuch.extras.bitcoin.node_messages import ChainTold
from nonsuch.extras.bitcoin.pool import facts, share_window
from nonsuch.extras.bitcoin.pool.records import WindowWork, decode_record, encode_record
from nonsuch.extras.bitcoin.pool.reward_split import (
    DRAWS,
    OUTPUT_MIN,
    Split,
    draw_outputs,
    earned_satoshis,
)
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from nonsuch.extras.bitcoin.pool.share_audit import SharedBlock, shared_blocks, unexplained_blocks
from nonsuch.extras.bitcoin.pool.share_window import (
    ADDRESSES_MAX,
    SLICE_RECORDS_MAX,
    SLICES,
    ShareWindow,
)
from nonsuch.node import Persist
from nonsuch.study.experiment import Ratio
from nonsuch.study.statistics import estimate
from tests.extras.bitcoin.cores.answers import leaving, weight_used
from tests.extras.bitcoin.cores.devices import OWNER, Device, PoolBench
from tests.networks.bench import Disk

ALICE, BOB, CAROL = (bytes([0, 20]) + bytes([each]) * 20 for each in (1, 2, 3))
REWARD = 312_500_000


class WindowBench:
    """A window, and the disk that its core writes."""

    def __init__(self, length: float, disk: Disk | None = None, seed: int = 0) -> None:
        self.core = BaseCore()
        self.disk = disk or Disk()
        self.window = ShareWindow(self.core, length * HASHES, random.Random(seed))
        for record in self.disk.read():
            self.window.restore(decode_record(encode_record(record)))

    def add(self, script: bytes, work: float) -> None:
        self.window.add(script, work)
        for effect in self.core._effects:
            assert isinstance(effect, Persist)
            self.disk.commit(effect)
        self.core._effects.clear()
        self.window.check()


def test_the_window_has_the_last_work_whatever_its_miner_did_before() -> None:
    bench = WindowBench(1000)
    for script, shares in ((ALICE, 5000), (BOB, 750), (CAROL, 250)):
        for _ in range(shares):
            bench.add(script, 1.0)
    works = bench.window.works()
    assert works == pytest.approx({BOB: 750, CAROL: 250}, abs=1000 / SLICES)
    assert sum(works.values()) == pytest.approx(1000)
    assert bench.window.filled == 1


def test_a_window_that_is_not_full_counts_all_work() -> None:
    bench = WindowBench(1000)
    bench.add(ALICE, 30.0)
    bench.add(BOB, 10.0)
    bench.add(ALICE, 10.0)
    assert bench.window.works() == {ALICE: 40, BOB: 10}
    assert bench.window.filled == 0.05


def test_a_restart_changes_no_satoshi_and_the_disk_stays_small() -> None:
    rng = random.Random(1)
    bench = WindowBench(2e5)
    for _ in range(10_000):
        bench.add(rng.choice([ALICE, BOB, CAROL]), rng.uniform(1, 100))
    assert len(bench.disk.records) <= SLICES + 1 + SLICE_RECORDS_MAX
    again = WindowBench(2e5, bench.disk)
    before, after = bench.window.works(), again.window.works()
    assert earned_satoshis(before, REWARD) == earned_satoshis(after, REWARD)
    again.add(ALICE, 5.0)


def test_shares_of_a_slice_that_never_ends_take_few_records() -> None:
    bench = WindowBench(1e12)
    for _ in range(3 * SLICE_RECORDS_MAX):
        bench.add(ALICE, 1.0)
    assert len(bench.disk.records) <= SLICE_RECORDS_MAX
    assert WindowBench(1e12, bench.disk).window.works() == {ALICE: 3 * SLICE_RECORDS_MAX}


def test_another_length_holds_from_the_next_start_on() -> None:
    bench = WindowBench(1000)
    for script in (ALICE, BOB):
        for _ in range(500):
            bench.add(script, 1.0)
    shorter = WindowBench(100, bench.disk)
    assert shorter.window.works() == pytest.approx({BOB: 100})
    longer = WindowBench(4000, bench.disk)
    longer.add(CAROL, 500.0)
    assert longer.window.works() == pytest.approx({ALICE: 500, BOB: 500, CAROL: 500})


def invented(count: int) -> list[bytes]:
    return [b"\x00\x14" + number.to_bytes(20, "big") for number in range(count)]


@pytest.mark.parametrize("length", [1e9, 20_000], ids=["in one slice", "in many slices"])
def test_invented_addresses_neither_fill_the_memory_nor_change_a_part(length: float) -> None:
    bench = WindowBench(length)
    bench.add(ALICE, 100.0)
    for script in invented(3 * ADDRESSES_MAX):
        bench.add(script, 1.0)
    for window in (bench.window, WindowBench(length, bench.disk).window):
        works = window.works()
        assert len(works) <= ADDRESSES_MAX
        assert works[ALICE] == 100
        assert sum(works.values()) == pytest.approx(100 + 3 * ADDRESSES_MAX)


@pytest.mark.parametrize("length", [1e9, 4000], ids=["in one slice", "in many slices"])
def test_of_too_many_addresses_each_keeps_its_work_on_average(
    length: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(share_window, "ADDRESSES_MAX", 10)
    done = {script: 1.0 + number % 3 for number, script in enumerate(invented(30))}
    kept, seeds = Counter[bytes](), 1000
    for seed in range(seeds):
        bench = WindowBench(length, seed=seed)
        for script, work in done.items():
            bench.add(script, work)
        kept.update(bench.window.works())
    # The standard deviation of one run is about 5, and that of the average 0.16.
    assert {script: kept[script] / seeds for script in done} == pytest.approx(done, abs=0.7)


@pytest.mark.parametrize("others", [(50, 50), (50, 2), (2, 50)])
def test_a_share_earns_the_same_whatever_the_others_do(others: tuple[int, int]) -> None:
    """Alice works in every tenth hour only. Bob's speed is another one in that hour."""
    bench, paid, done = WindowBench(1000), 0.0, 0.0
    for hour in range(400):
        is_there = hour % 10 == 0
        for script, rate in ((ALICE, 10 * is_there), (BOB, others[is_there])):
            if rate:
                bench.add(script, rate)
                if hour >= 200:  # All work finds a block with the same chance.
                    paid += rate * bench.window.works().get(ALICE, 0.0) / 1000
                    done += rate * (script == ALICE)
    assert paid / done == pytest.approx(1.0, abs=0.1)


def test_all_satoshis_are_paid_and_ties_do_not_depend_on_the_order() -> None:
    parts = earned_satoshis({CAROL: 1.0, ALICE: 1.0, BOB: 1.0}, 100)
    assert parts == {ALICE: 34, BOB: 33, CAROL: 33}
    outputs = Split({CAROL: 1.0, BOB: 2.0, ALICE: 1.0}, 500, bytes(32)).outputs(REWARD)
    assert outputs == ((REWARD // 2, BOB), (REWARD // 4, ALICE), (REWARD // 4, CAROL))


@pytest.mark.parametrize(
    ("parts", "count", "drawn_for"),
    [
        ([60_000, 40_000, 30], 5, OUTPUT_MIN),  # One part is dust: the largest fills it up.
        ([60_000, 3000, 3000, 3000, 2000], 5, 11_000),
        ([30_000] * 7, 3, 210_000),  # There is no room for all.
        ([90_000, 20_000, 20_000, 20_000, 500, 10], 3, 60_510),
        ([12_000, 100], 5, 12_100),  # The largest part is too small to give some of it.
        ([4000, 3000], 5, 7000),  # The whole reward is small.
        ([30_000, 20_000], 0, 50_000),  # A device has no room for two outputs.
    ],
)
def test_over_all_draws_each_address_gets_its_part(
    parts: list[int], count: int, drawn_for: int
) -> None:
    owed = {bytes([number]): part for number, part in enumerate(parts)}
    paid = Counter[bytes]()
    draws = range(0, drawn_for, 10)
    for draw in draws:
        outputs = draw_outputs(owed, count, draw * DRAWS // drawn_for)
        assert len(outputs) <= max(1, count)
        assert sum(value for value, _ in outputs) == sum(parts)
        assert min(value for value, _ in outputs) >= min(sum(parts), OUTPUT_MIN)
        for value, script in outputs:
            paid[script] += value
    assert {script: paid[script] / len(draws) for script in owed} == pytest.approx(owed, abs=10)


def test_the_fees_of_a_block_do_not_draw_other_lots() -> None:
    split = Split({bytes([number]) * 22: 1.0 for number in range(50)}, 125, b"\x07" * 32)
    winners = {tuple(sorted(s for _, s in split.outputs(REWARD + fees))) for fees in range(99)}
    assert len(winners) == 1


def test_the_outputs_fit_the_room() -> None:
    friends = {bytes([0, 20, number]) + bytes(19): 1.0 + number for number in range(50)}
    outputs = Split(friends, 125, b"\x07" * 32).outputs(REWARD)
    assert len(outputs) == 4
    assert sum(value for value, _ in outputs) == REWARD
    assert outputs != Split(friends, 125, b"\x08" * 32).outputs(REWARD)


def test_a_block_without_a_reward_has_one_output() -> None:
    assert Split({BOB: 1.0, ALICE: 2.0}, 500, bytes(32)).outputs(0) == ((0, ALICE),)


def test_records_of_the_window_can_be_read_again() -> None:
    record = WindowWork(7, ((ALICE, 0.1), (BOB, 1e14)))
    assert decode_record(encode_record(record)) == record


# In a pool.

SHARING = PoolSettings(
    address=OWNER, share=True, share_window=1e9, difficulty=1e-8, difficulty_min=1e-9
)
FRIENDS = {
    "1A1zP1eP5QGefi2DMPTfTL5SLmv7DivfNa": 3,
    "3P14159f73E4gFr7JterCCQh9QjiTjiZrG": 1,
}


def sharing_pool(bench: PoolBench | None = None) -> tuple[PoolBench, list[Device]]:
    """A pool whose friends have sent shares: the first one on two devices."""
    bench = bench or PoolBench(SHARING)
    bench.grow(1)
    devices = []
    for address, shares in FRIENDS.items():
        for number in range(shares):
            device = bench.join(f"{address}.{number}", "d=1e-8")
            device.say(device.share())
            devices.append(device)
    return bench, devices


def test_a_block_pays_all_that_have_worked_whoever_finds_it() -> None:
    bench, devices = sharing_pool()
    found = bench.grow(2)
    assert len({each.jobs[-1].coinbase2 for each in devices}) == 1
    devices[-1].say(devices[-1].block())
    outputs = read_block(bytes.fromhex(bench.blocks[-1].data))[0].outputs
    paid = {format_address(each.script, "main"): each.value for each in outputs if each.value}
    owed = {address: found.reward * shares // 4 for address, shares in FRIENDS.items()}
    assert paid == pytest.approx(owed, abs=1)
    (fact,) = bench.told(facts.BlockFound)
    assert (fact.pays, fact.reward, fact.parts) == ("2 addresses", found.reward, paid)
    (block,) = bench.core.statistics(bench.now).blocks_described
    assert (block.pays, block.parts) == (fact.pays, paid)
    again = PoolBench(SHARING, bench.disk.read())
    assert again.core.statistics(again.now).blocks_described == (block,)
    again.grow(3)
    outputs = again.core.report(again.now).addresses[0].next_block.outputs
    assert {each.address for each in outputs if each.value} == set(FRIENDS)


def test_each_worker_sees_what_its_address_gets_of_the_next_block() -> None:
    bench, _ = sharing_pool()
    found = bench.grow(2)
    rewards = {
        each.worker: each.next_reward for each in bench.core.statistics(bench.now).workers_described
    }
    first, second = FRIENDS
    quarter = found.reward // 4
    assert rewards == pytest.approx(
        {**{f"{first}.{number}": 3 * quarter for number in range(3)}, f"{second}.0": quarter}, abs=3
    )
    alone = PoolBench()
    device = alone.join()
    found = alone.grow(1)
    device.say(device.share())
    (worker,) = alone.core.statistics(alone.now).workers_described
    assert (worker.pays, worker.next_reward) == (OWNER, found.reward)


def test_an_audit_finds_a_block_that_pays_others_and_a_journal_that_was_changed() -> None:
    bench, devices = sharing_pool()
    bench.grow(2)
    devices[0].say(devices[0].block())
    block = bytes.fromhex(bench.blocks[-1].data)
    parent = block[4:36]
    outputs = [(each.value, each.script) for each in read_block(block)[0].outputs]
    (shared,) = shared_blocks(bench.disk.read())
    assert shared.problems(parent, outputs) == ()
    assert [each.paid for each in shared.payments] == [each.earned for each in shared.payments]
    bench.grow(3)
    device = bench.join("unknown")
    device.say(device.block())
    assert unexplained_blocks(bench.disk.read()) == ()
    (value, first), (rest, second) = outputs[:2]
    wrong = [(value + 1, first), (rest - 1, second)]
    assert len(shared.problems(parent, wrong)) == 1
    assert len(shared.problems(bytes(32), outputs)) == 1
    record = msgspec.structs.replace(shared.shared, outputs=tuple(wrong))
    assert len(SharedBlock(shared.block, record).problems(parent, wrong)) == 1


def block_of_a_crowd() -> SharedBlock:
    """Alice has done a tenth of the work, and 900 others the rest."""
    works = ((ALICE, 100.0), *((script, 1.0) for script in invented(900)))
    bench = PoolBench(msgspec.structs.replace(SHARING, share_window=1e18), [WindowWork(0, works)])
    bench.grow(1)
    device = bench.join()
    device.say(device.block())
    (block,) = shared_blocks(decode_record(encode_record(each)) for each in bench.disk.read())
    return block


def test_a_tenth_of_the_work_gets_a_tenth_beside_900_small_addresses() -> None:
    block = block_of_a_crowd()
    alice, *others = block.payments
    assert (alice.script, alice.part, alice.paid) == (ALICE, 0.1, 5 * 10**8)
    assert [each.part for each in others] == [0.001] * 900
    assert block.problems(block.shared.parent, block.shared.outputs) == ()
    assert not block.may_lack_addresses


def test_an_audit_finds_addresses_left_out_unless_an_earlier_version_made_the_block() -> None:
    block = block_of_a_crowd()
    whole, works = block.shared, block.shared.works[:500]
    outputs = Split(dict(works), whole.room, whole.parent).outputs(50 * 10**8)
    cut = msgspec.structs.replace(whole, works=works, outputs=outputs)
    (problem,) = SharedBlock(block.block, cut).problems(whole.parent, outputs)
    assert "59.9000% of the work" in problem
    written = msgspec.json.encode([6, 1, outputs, works, whole.room, whole.parent])
    earlier = SharedBlock(block.block, decode_record(written))
    assert earlier.problems(whole.parent, outputs) == ()
    assert earlier.may_lack_addresses


def test_a_block_that_a_kill_kept_from_the_disk_has_no_known_work() -> None:
    bench, devices = sharing_pool()
    bench.grow(2)
    before = bench.disk.read()
    devices[0].say(devices[0].block())
    data = bytes.fromhex(bench.blocks[-1].data)
    again = PoolBench(SHARING, before)
    again.node(
        ChainTold((parse_mined_block(bench.blocks[-1].hash, 2, 5, read_block(data)[0].data),))
    )
    (lost,) = unexplained_blocks(again.disk.read())
    assert lost.hash == bench.blocks[-1].hash
    (block,) = again.core.statistics(again.now).blocks_described
    assert (block.pays, block.reward) == ("2 addresses", 50 * 10**8)


def test_before_the_first_share_a_block_pays_the_owner() -> None:
    bench = PoolBench(SHARING)
    bench.grow(1)
    device = bench.join("1A1zP1eP5QGefi2DMPTfTL5SLmv7DivfNa")
    device.say(device.block())
    (fact,) = bench.told(facts.BlockFound)
    assert fact.pays == OWNER


def test_a_nerdminer_gets_a_coinbase_that_it_does_not_cut() -> None:
    settings = msgspec.structs.replace(SHARING, tag="/our street/")
    record = WindowWork(0, tuple((bytes([0, 20]) + bytes([each]) * 20, 1.0) for each in range(30)))
    bench = PoolBench(settings, [record])
    bench.grow(1)
    sizes = {}
    for program in ("NerdMinerV2", "bitaxe/BM1370"):
        device = bench.connect()
        device.say(Subscribe(b"1", program, ""), Authorize(b"2", OWNER, "x"))
        job = device.jobs[-1]
        sizes[program] = len(job.coinbase1) + 12 + len(job.coinbase2)
        device.say(device.share())
        assert bench.core.statistics(bench.now).shares == len(sizes)
    assert 255 - 31 < sizes["NerdMinerV2"] <= 255 < 500 - 31 < sizes["bitaxe/BM1370"] <= 500


@pytest.mark.parametrize("left", [1100, *range(1980, 2110, 3)])
def test_the_outputs_get_the_room_that_the_template_leaves(left: int) -> None:
    """Bitcoin Core with `blockreservedweight=2000` may leave only 2,000 units."""
    bench = PoolBench(SHARING, [WindowWork(0, tuple((script, 1.0) for script in invented(30)))])
    bench.grow(1, **leaving(left))
    device = bench.join()
    device.say(device.block())
    assert left - 4 * 31 < weight_used(bench.blocks[-1].data) <= left
    (block,) = shared_blocks(bench.disk.read())
    assert block.problems(block.shared.parent, block.shared.outputs) == ()


@pytest.mark.parametrize("share", [False, True])
def test_no_miner_searches_a_block_without_room_for_its_address(share: bool) -> None:
    bench = PoolBench(msgspec.structs.replace(SHARING, share=share))
    bench.grow(1, **leaving(1020))  # The owner's address would fit, but not a longer one.
    (lost,) = bench.told(facts.NodeLost)
    assert "remove blockreservedweight" in lost.why
    assert not bench.join().jobs


# A miner that comes and goes.

BLOCK_WORK = 50.0
WINDOW_SHARES = 200
HOP_WORK = 0.4 * BLOCK_WORK
"""A miner gains most in a pool that pays by the round if it leaves after 0.4 of the usual work."""


def hopper_pay(seed: int, *, by_round: bool) -> Ratio:
    """What a miner earns that is there only early in a round, and what its work is worth.

    Work is worth its part of the work for a block. `by_round` pays the shares since the last block.
    Both count from a full window on, because early work earns more.
    """
    rng = random.Random(seed)
    core = BaseCore()
    window = ShareWindow(core, WINDOW_SHARES * HASHES, rng)
    since, paid, done = Counter[bytes](), 0.0, 0.0
    for number in range(WINDOW_SHARES + 8000):
        is_there = since.total() < HOP_WORK and rng.random() < 0.5
        finder = ALICE if is_there else BOB
        if not by_round:
            window.add(finder, 1.0)
            core._effects.clear()
        since[finder] += 1
        counts = number >= WINDOW_SHARES
        done += counts * is_there
        if rng.random() < 1 / BLOCK_WORK:
            works = since if by_round else window.works()
            paid += counts * works.get(ALICE, 0.0) / sum(works.values())
            since.clear()
    return Ratio(paid, done / BLOCK_WORK)


@pytest.mark.slow
@pytest.mark.parametrize(("by_round", "least", "most"), [(False, 0.9, 1.1), (True, 1.3, 2)])
def test_a_miner_that_comes_and_goes_gains_nothing(
    by_round: bool, least: float, most: float
) -> None:
    """Its pay is 1.00 of what its work is worth; in a pool that pays by the round, far more."""
    found = estimate([hopper_pay(seed, by_round=by_round) for seed in range(12)])
    assert least < found.low < found.high < most, found
    assert by_round or found.low < 1 < found.high
