"""The pool's side of Stratum V2: channels, their jobs and shares, and each error code."""

from __future__ import annotations

import math

import pytest
from msgspec.structs import replace

from nonsuch.extras.bitcoin.messages import Accepted
from nonsuch.extras.bitcoin.pool import facts
from nonsuch.extras.bitcoin.pool.pool import SEEN_MAX
from nonsuch.extras.bitcoin.pool.records import PoolKeyed, decode_record, encode_record
from nonsuch.extras.bitcoin.stratum2 import messages as v2
from nonsuch.extras.bitcoin.stratum2.channels import CHANNELS_MAX, UNREAD_BYTES_MAX
from nonsuch.node import Persist, Send
from tests.extras.bitcoin.cores.devices import CLASS, OWNER, OWNER_SCRIPT, SOLO, PoolBench
from tests.extras.bitcoin.cores.stratum2.peers import (
    ANY_TARGET,
    DIFFICULTY_ONE,
    SETUP,
    Bitaxe,
    Client,
    block_target,
)

SATOSHI = "1A1zP1eP5QGefi2DMPTfTL5SLmv7DivfNa"
SATOSHI_SCRIPT = "76a91462e907b15cbf27d5425399ebf6f0fb50ebb88f1888ac"
HARD = "17034219"


def pool(settings=SOLO, **fields: object) -> PoolBench:
    bench = PoolBench(settings)
    bench.grow(**fields)
    return bench


def opened(settings=SOLO, **asked: object) -> tuple[PoolBench, Client, int]:
    bench = pool(settings)
    client = Client(bench)
    return bench, client, client.open(**asked).channel


def kinds(messages: list[object]) -> list[type]:
    return [type(each) for each in messages]


def code(answers: list[object]) -> str:
    (answer,) = answers
    return answer.code


def target_of(difficulty: float) -> bytes:
    return int(DIFFICULTY_ONE / difficulty).to_bytes(32, "little")


# Devices.


@pytest.mark.parametrize("is_extended", [True, False])
def test_a_bitaxe_finds_blocks_that_pay_its_address(is_extended: bool) -> None:
    bench = pool(version=0x30000020)  # It has bits of BIP 320 and of BIP 323.
    device = Bitaxe(bench, f"{SATOSHI}.garage", is_extended=is_extended)
    device.finds_block()
    bench.grow(2)
    bench.waits(30)
    device.finds_block()
    assert (device.accepted, device.refused) == (2, [])
    assert [each.height for each in bench.blocks] == [1, 2]
    assert all(SATOSHI_SCRIPT in each.data for each in bench.blocks)
    assert bench.blocks[0].data.startswith("20a0aa2a")
    (joined,) = bench.told(facts.MinerJoined)
    assert (joined.worker, joined.program) == (f"{SATOSHI}.garage", "bitaxe/BM1370 (Stratum V2)")


def test_a_bitaxe_gets_the_difficulty_of_its_rate_or_of_its_user_and_computes_the_same() -> None:
    bench = pool(bits=HARD)
    assert Bitaxe(bench, OWNER).difficulty == 1160
    for wanted in (29, 146, 512, 16_000):
        assert Bitaxe(bench, f"{OWNER}.garage+{wanted}").difficulty == wanted
        assert bench.told(facts.MinerJoined)[-1].worker == f"{OWNER}.garage"
    assert Bitaxe(bench, f"{OWNER}+512.garage.miner1").difficulty == 512


def test_both_versions_share_jobs_workers_and_blocks() -> None:
    bench = pool(replace(SOLO, share=True))
    old, proxy = bench.join(OWNER), Client(bench)
    channel = proxy.open(SATOSHI).channel
    assert proxy.last(channel, v2.ExtendedJob).coinbase2 == old.jobs[-1].coinbase2
    assert proxy.last(channel, v2.ExtendedOpened).extranonce_prefix != old.extranonce1
    assert kinds(old.say(old.share())) == [Accepted]
    assert kinds(proxy.say(proxy.share(channel))) == [v2.SharesAccepted]
    bench.grow(2)
    proxy.say(proxy.block(channel))
    assert all(script in bench.blocks[0].data for script in (OWNER_SCRIPT, SATOSHI_SCRIPT))
    now = bench.core.statistics(bench.now)
    assert (now.connections, now.miners, now.workers, now.shares) == (2, 2, 2, 3)


# Jobs.


def test_a_new_block_is_a_future_job_that_begins_and_later_jobs_begin_at_once() -> None:
    bench, client, channel = opened(replace(SOLO, share_seconds=1000.0))
    bench.waits(30)
    bench.grow(2)
    jobs = client.heard[3:]
    assert kinds(jobs) == [
        v2.ExtendedJob,
        v2.SetNewPrevHash,
        *[v2.ExtendedJob] * 2,
        v2.SetNewPrevHash,
    ]
    assert [each.timestamp for each in jobs[::2]] == [
        None,
        jobs[1].timestamp + 30,
        jobs[4].timestamp,
    ]
    assert jobs[0].job == jobs[1].job != jobs[2].job != jobs[3].job == jobs[4].job
    assert {each.channel for each in jobs} == {channel}
    assert all(each.at_once for each in bench.effects if isinstance(each, Send) and each.peer)


def test_a_channel_waits_for_the_first_template() -> None:
    bench = PoolBench()
    client = Client(bench)
    channel = client.open().channel
    assert code(client.say(v2.ExtendedShare(channel, 1, 1, 0, 0, 0, bytes(8)))) == "invalid-job-id"
    bench.grow()
    assert kinds(client.heard[4:]) == [v2.ExtendedJob, v2.SetNewPrevHash]


def test_the_ids_of_jobs_begin_again_after_32_bits() -> None:
    bench = PoolBench(replace(SOLO, share_seconds=1000.0))
    bench.core._jobs._next = 3 * 2**12 - 1
    bench.grow()
    client = Client(bench)
    channel = client.open().channel
    before = client.share(channel)
    bench.waits(30)
    after = client.share(channel)
    assert (before.job, after.job) == (0xFFF00000, 0)
    assert kinds(client.say(before) + client.say(after)) == [v2.SharesAccepted] * 2


# Shares.


@pytest.mark.parametrize("size", [8, None])
def test_a_share_is_on_disk_before_it_is_accepted_and_counts_once(size: int | None) -> None:
    bench, client, channel = opened(size=size)
    share, before = client.share(channel), len(bench.effects)
    assert client.say(share) == [v2.SharesAccepted(channel, share.sequence, 1, 0)]
    kept, sent = (each for each in bench.effects[before:] if isinstance(each, Persist | Send))
    assert (type(kept), sent.at_once) == (Persist, False)
    assert client.say(share) == [v2.ShareRefused(channel, share.sequence, "duplicate-share")]


@pytest.mark.parametrize("rolled", [0x1FFFE000, 0x20, 0x1FFFFFE0])
def test_the_bits_of_bip_320_and_of_bip_323_may_change(rolled: int) -> None:
    _, client, channel = opened()
    assert kinds(client.say(client.share(channel, rolled=rolled))) == [v2.SharesAccepted]


@pytest.mark.parametrize(
    ("changes", "wanted"),
    [
        ({"channel": 77}, "invalid-channel-id"),
        ({"job": 5}, "invalid-job-id"),
        ({"extranonce2": bytes(6)}, "bad-extranonce-size"),
        ({"timestamp": 5}, "invalid-share"),
        ({"timestamp": 2**32 - 1}, "invalid-share"),
        ({"version": 0x20000010}, "invalid-non-rollable-version-bit"),
        ({"version": 0x00002000}, "invalid-non-rollable-version-bit"),
    ],
)
def test_a_wrong_share_gets_its_code(changes: dict[str, object], wanted: str) -> None:
    bench, client, channel = opened()
    assert code(client.say(replace(client.share(channel), **changes))) == wanted
    assert not bench.core.statistics(bench.now).shares
    assert not client.closed


def test_an_easy_and_a_late_share_get_their_codes() -> None:
    bench, client, channel = opened()
    easy = client.share(channel, lambda rank: rank > 2**255)
    late = client.share(channel)
    assert code(client.say(easy)) == "difficulty-too-low"
    bench.grow(2)
    assert code(client.say(late)) == "stale-share"
    assert bench.core.statistics(bench.now).refused == {"low_difficulty": 1, "stale": 1}


def test_a_fast_miner_gets_a_harder_target_and_its_old_job_keeps_the_old_one() -> None:
    _, client, channel = opened()
    first, shares = client.target(channel), [client.share(channel)]
    for _ in range(16):
        shares.append(client.share(channel, first=shares[-1].nonce + 1))
    answers = [each for share in shares for each in client.say(share)]
    assert kinds(answers)[15:] == [
        v2.SharesAccepted,
        v2.SetTarget,
        v2.ExtendedJob,
        v2.SharesAccepted,
    ]
    assert client.target(channel) < first


def test_too_many_shares_of_one_block_end_the_older_jobs() -> None:
    bench, client, channel = opened()
    bench.core.sessions[client.number].channels[channel].seen.update(range(SEEN_MAX - 1))
    share = client.share(channel)
    assert kinds(client.say(share)) == [v2.SharesAccepted, v2.ExtendedJob, v2.SetNewPrevHash]
    assert code(client.say(share)) == "stale-share"


# The first messages.


@pytest.mark.parametrize(
    ("changes", "flags", "wanted", "why"),
    [
        ({"protocol": 1}, 0, "unsupported-protocol", "protocol 1"),
        ({"version_min": 3, "version_max": 4}, 0, "protocol-version-mismatch", "3 to 4"),
        ({"flags": 2**32 - 1}, 2**32 - 6, "unsupported-feature-flags", "job declaration off"),
    ],
)
def test_a_wrong_setup_gets_its_code_and_the_end(changes, flags, wanted, why) -> None:
    bench = pool()
    client = Client(bench, replace(SETUP, **changes))
    assert client.heard[1:] == [v2.SetupRefused(flags, wanted)]
    assert [each.reason for each in bench.told(facts.MinerRefused)] == [client.closed]
    assert why in client.closed


@pytest.mark.parametrize(
    ("asked", "wanted", "why"),
    [
        ({"user": OWNER[:-1]}, "invalid-user-identity", "a character is missing"),
        ({"size": 9}, "min-extranonce-size-too-large", "9 bytes"),
        ({"target": bytes(32)}, "max-target-out-of-range", "target is 0"),
        ({"rate": -1.0}, "invalid-nominal-hashrate", "-1.0 hashes"),
        ({"rate": math.nan}, "invalid-nominal-hashrate", "nan hashes"),
        ({"rate": math.inf}, "invalid-nominal-hashrate", "inf hashes"),
    ],
)
def test_a_wrong_request_for_a_channel_gets_its_code_and_the_log_says_why(asked, wanted, why):
    bench = pool()
    client = Client(bench)
    assert client.open(**asked).code == wanted
    assert why in bench.told(facts.MinerRefused)[0].reason
    assert isinstance(client.open(), v2.ExtendedOpened)


def test_the_setup_must_come_first_in_time_and_once() -> None:
    bench = pool()
    hasty, silent, idle, twice = (
        Client(bench, None),
        Client(bench, None),
        Client(bench),
        Client(bench),
    )
    hasty.say(v2.OpenStandard(1, "alice", 0, ANY_TARGET))
    assert hasty.closed == "unexpected message before SetupConnection: OpenStandard"
    for _ in range(11):
        assert twice.say(SETUP) == []
    bench.waits(3600)
    assert (silent.closed, idle.closed) == ("no hello within 60 s", "")
    assert twice.closed == "unexpected message from a miner: SetupConnection"


# Proxies.


def test_each_channel_of_a_proxy_has_its_own_user_work_and_end() -> None:
    bench = pool()
    proxy = Client(bench)
    first, second, third = proxy.open(f"{SATOSHI}.a"), proxy.open("b"), proxy.open("c", size=None)
    assert len({first.group, first.channel, second.channel, third.channel}) == 4
    assert len({each.extranonce_prefix[:4] for each in (first, second, third)}) == 3
    assert code(proxy.say(replace(proxy.share(first.channel), channel=second.channel)))
    proxy.say(proxy.block(first.channel))
    assert SATOSHI_SCRIPT in bench.blocks[0].data
    late = proxy.share(second.channel)
    assert proxy.say(v2.CloseChannel(second.channel, "gone")) == []
    assert code(proxy.say(late)) == "invalid-channel-id"
    before = len(proxy.heard)
    bench.grow(2)
    assert {each.channel for each in proxy.heard[before:]} == {first.channel, third.channel}
    assert proxy.open().channel > third.channel
    proxy.say(v2.CloseChannel(first.group, "all are gone"))
    proxy.open("d")
    proxy.leave()
    left = [(each.worker, each.miners) for each in bench.told(facts.MinerLeft)]
    assert left == [("b", 2), (f"{SATOSHI}.a", 2), ("c", 1), ("alice", 0), ("d", 0)]


def test_the_largest_job_for_all_channels_fits_into_what_a_proxy_may_leave_unread() -> None:
    bench = pool()
    bench.checks = False
    proxy = Client(bench)
    for _ in range(CHANNELS_MAX):
        assert isinstance(proxy.open(), v2.ExtendedOpened)
    assert proxy.open().code == "too-many-channels"
    assert "aggregate" in bench.told(facts.MinerRefused)[0].reason
    largest = v2.ExtendedJob(1, 1, None, 0, True, (bytes(32),) * 15, bytes(500), b"")
    size = len(proxy.wire.encode(largest) + proxy.wire.encode(proxy.last(2, v2.SetNewPrevHash)))
    assert CHANNELS_MAX * size < UNREAD_BYTES_MAX


def test_only_channels_that_end_without_a_share_are_charged() -> None:
    _, proxy, channel = opened(replace(SOLO, error_budget=3))
    for has_share in (True, True, True, False, False, False):
        assert not proxy.closed
        if has_share:
            proxy.say(proxy.share(channel))
        closing, channel = v2.CloseChannel(channel, ""), proxy.open().channel
        proxy.say(closing)
    assert proxy.closed == "too many requests"


def test_a_proxy_cannot_take_the_place_of_other_connections() -> None:
    bench = pool(replace(SOLO, connections_max=2))
    proxy = Client(bench)
    assert kinds([proxy.open(), proxy.open()]) == [v2.ExtendedOpened] * 2
    assert proxy.open().code == "too-many-channels"
    assert isinstance(Client(bench).open(), v2.ExtendedOpened)


def test_a_broken_miner_loses_its_channel_and_the_last_one_its_connection() -> None:
    _, proxy, first = opened(replace(SOLO, error_budget=3))
    second = proxy.open().channel
    wrong = [replace(proxy.share(each), job=5) for each in (first, second)]
    answers = [each for _ in range(3) for each in proxy.say(wrong[0])]
    assert answers[-1] == v2.CloseChannel(first, "too-many-errors")
    assert kinds(proxy.say(proxy.share(second))) == [v2.SharesAccepted]
    assert not proxy.closed
    for _ in range(3):
        proxy.say(wrong[1])
    assert "the job 5 is unknown" in proxy.closed


def test_on_regtest_a_proxy_may_pass_on_all_blocks_of_its_miners() -> None:
    bench = pool(replace(CLASS, error_budget=3), bits="207fffff")
    proxy = Client(bench)
    channel = proxy.open().channel
    easy = proxy.share(channel, lambda rank: 2**254 < rank <= block_target(0x207FFFFF))
    assert {code(proxy.say(easy)) for _ in range(10)} == {"difficulty-too-low"}
    assert not proxy.closed


def test_no_target_is_above_the_highest_that_the_miner_takes() -> None:
    bench = pool(bits=HARD)
    proxy = Client(bench)
    channel = proxy.open(rate=1e6, target=target_of(0.7)).channel
    bench.waits(600)  # The miner is silent, and would get a lower difficulty.
    assert proxy.target(channel) <= int.from_bytes(target_of(0.7), "little")
    assert proxy.difficulty(channel) == pytest.approx(0.7)


def test_a_proxy_changes_its_channel_at_most_once_a_second_and_is_not_charged() -> None:
    bench = pool(replace(SOLO, error_budget=3), bits=HARD)
    proxy = Client(bench)
    channel = proxy.open(rate=1e12).channel

    def after(rate: float, target: bytes, seconds: float = 1.0) -> float:
        assert proxy.say(v2.UpdateChannel(channel, rate, target)) == []
        bench.waits(seconds)
        return round(proxy.difficulty(channel), 3)

    assert after(1.5e12, ANY_TARGET) == 1160, "the pool measures small changes itself"
    assert after(1e13, ANY_TARGET) == 11_600
    assert after(0, ANY_TARGET) == 11_600, "its last miner has left"
    assert [after(0, target_of(each * 1e5), 0.25) for each in (1, 2, 3, 4)] == [1e5] * 3 + [4e5]
    assert after(1e12, target_of(2000)) == 2000
    proxy.say(v2.UpdateChannel(channel, 0, target_of(1e6)))
    proxy.say(v2.CloseChannel(channel, ""))
    before = len(proxy.heard)
    bench.waits(60)
    assert (proxy.heard[before:], proxy.closed) == ([], "")


def test_a_wrong_update_gets_its_code() -> None:
    _, proxy, channel = opened()
    assert code(proxy.say(v2.UpdateChannel(77, 0, ANY_TARGET))) == "invalid-channel-id"
    assert code(proxy.say(v2.UpdateChannel(channel, -1, ANY_TARGET))) == "invalid-nominal-hashrate"
    assert code(proxy.say(v2.UpdateChannel(channel, 0, bytes(32)))) == "max-target-out-of-range"


# The key.


def test_the_pool_says_which_key_a_device_needs_that_hangs_up_after_the_handshake() -> None:
    bench = PoolBench(key="9new")
    Client(bench).leave()
    bench.connect().leave()  # A Bitaxe at its fallback pool calls without a byte.
    assert not bench.told(facts.MinerRefused)
    Client(bench, None).leave()
    (refused,) = bench.told(facts.MinerRefused)
    assert refused.reason.endswith("has another one; type 9new into its settings")


def test_a_pool_with_another_key_than_its_journal_says_so_once() -> None:
    first = PoolBench(key="9old")
    records = [decode_record(encode_record(each)) for each in first.disk.read()]
    assert PoolKeyed("9old") in records
    for same in (first, PoolBench(records=records, key="9old"), PoolBench(records=records)):
        assert not same.told(facts.KeyChanged)
    changed = PoolBench(records=records, key="9new")
    assert changed.told(facts.KeyChanged) == [facts.KeyChanged("9old", "9new")]
    assert not PoolBench(records=changed.disk.read(), key="9new").told(facts.KeyChanged)
