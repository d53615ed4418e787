"""A Stratum pool: real devices open a connection, mine, change their speed, and find blocks."""

from __future__ import annotations

import json
from collections import Counter
from itertools import islice
from pathlib import Path

import msgspec
import pytest

from nonsuch.core import BaseCore
from nonsuch.effects import EffectQueue
from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.extras.bitcoin.bitcoind.transactions import read_block
from nonsuch.extras.bitcoin.difficulty import HASHES
from nonsuch.extras.bitcoin.messages import (
    Accepted,
    Authorize,
    Code,
    Configure,
    Configured,
    Notify,
    Refused,
    SetDifficulty,
    Subscribe,
    Subscribed,
    SuggestDifficulty,
)
from nonsuch.extras.bitcoin.node_messages import (
    BlockAsked,
    BlockJudged,
    ChainTold,
    FoundBlock,
    MinedBlock,
    NewTemplate,
    NodeTold,
)
from nonsuch.extras.bitcoin.pool import facts
from nonsuch.extras.bitcoin.pool.found_blocks import BLOCKS_KEPT_MAX
from nonsuch.extras.bitcoin.pool.jobs import SCRIPTS_MAX, SERIAL_BITS, Work
from nonsuch.extras.bitcoin.pool.pool import SEEN_MAX
from nonsuch.extras.bitcoin.pool.records import BlockKept, BlockPaid, decode_record, encode_record
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from nonsuch.extras.bitcoin.pool.vardiff import Vardiff
from nonsuch.extras.bitcoin.pool.workers import RECORDS_MIN, WORKERS_MAX, Workers
from nonsuch.extras.bitcoin.stratum import OTHER_VERSION
from nonsuch.extras.bitcoin.template import with_time_limits
from nonsuch.node import LOCAL, Erred, Persist, Received, Send, Tick
from nonsuch.work.target import Target
from tests.extras.bitcoin.cores.answers import template
from tests.extras.bitcoin.cores.devices import (
    CLASS,
    EASY,
    OWNER,
    OWNER_SCRIPT,
    PARENTS,
    SOLO,
    Device,
    PoolBench,
)

DATA = json.loads((Path(__file__).parents[3] / "data" / "stratum.json").read_text("utf-8"))
OPENINGS = {each["device"]: each["lines"] for each in DATA["openings"]}
MINER = "3P14159f73E4gFr7JterCCQh9QjiTjiZrG"
TEST_ADDRESS = "tb1qw508d6qejxtdg4y5r3zarvary0c5xw7kxpjzsx"
MINER_SCRIPT = "a914e9c3dd0c07aac76179ebc76a6c78d4d67c6c160a87"


def kinds(messages: list[object]) -> list[type]:
    return [type(each) for each in messages]


def refused(messages: list[object]) -> int:
    """The code of the only answer."""
    (answer,) = messages
    assert isinstance(answer, Refused), answer
    return answer.code


# Devices open a connection.


@pytest.mark.parametrize("device", sorted(OPENINGS))
def test_each_device_gets_its_answers_in_order_and_then_a_job(device: str) -> None:
    bench = PoolBench(PoolSettings(address=OWNER))
    bench.grow(bits="1d00ffff")
    miner = bench.connect()
    requests = [line for line in OPENINGS[device] if "submit" not in line and "pong" not in line]
    heard = [each for line in requests for each in miner.send(line)]
    ids = [json.loads(line)["id"] for line in requests]
    answers = [each for each in heard if not isinstance(each, SetDifficulty | Notify)]
    assert [json.loads(each.id) for each in answers] == ids
    assert Refused not in kinds(heard)
    if any("authorize" in line for line in requests):
        first = kinds(heard).index(Notify)
        assert kinds(heard)[first - 2 : first] == [Accepted, SetDifficulty]
        assert heard[first].is_clean


def test_a_bitaxe_gets_the_difficulty_that_it_suggests_and_a_version_to_roll() -> None:
    bench = PoolBench(PoolSettings(address=OWNER))
    bench.grow(bits="1702f128", version=0x3FFFE000)
    miner = bench.connect()
    for line in OPENINGS["Bitaxe"][:4]:
        miner.send(line)
    assert kinds(miner.heard) == [Accepted, SetDifficulty, Notify]
    assert miner.difficulty == 1000
    assert [job.version for job in miner.jobs] == [0x20000000] * 2
    assert miner.jobs[0].job != miner.jobs[1].job


def test_a_nerdminer_may_repeat_its_suggestion() -> None:
    bench = PoolBench(PoolSettings(address=OWNER))
    bench.grow(bits="1702f128")
    miner = bench.connect()
    for line in OPENINGS["NerdMiner"][:3]:
        miner.send(line)
    assert miner.difficulty == 0.00015
    assert kinds(miner.send(OPENINGS["NerdMiner"][2])) == [Accepted]


def test_a_password_chooses_the_difficulty_and_suggestions_do_not_change_it() -> None:
    bench = PoolBench(PoolSettings(address=OWNER))
    bench.grow(bits="1702f128")
    miner = bench.join(password="x,d=512")
    assert miner.difficulty == 512
    miner.say(SuggestDifficulty(b"3", 0.5))
    bench.waits(600)
    assert miner.difficulty == 512


def test_a_miner_that_comes_before_the_node_answers_waits_for_its_job() -> None:
    bench = PoolBench()
    miner = bench.join()
    assert kinds(miner.heard) == [Subscribed, Accepted]
    bench.grow()
    assert kinds(miner.heard[2:]) == [SetDifficulty, Notify]


def test_a_miner_that_returns_gets_its_extranonce_back_but_no_old_work() -> None:
    bench = PoolBench()
    bench.grow()
    first, other = bench.join(), bench.join()
    assert first.extranonce1 != other.extranonce1
    first.leave()
    again = bench.join(session=first.extranonce1.hex())
    assert again.extranonce1 == first.extranonce1
    assert again.jobs[0].coinbase1 != first.jobs[0].coinbase1
    thief = bench.join(session=first.extranonce1.hex())
    assert thief.extranonce1 not in (first.extranonce1, other.extranonce1)


def test_what_a_miner_finds_while_the_connection_is_lost_counts_once() -> None:
    bench = PoolBench()
    bench.grow()
    first = bench.join(MINER)
    target, block = Target.from_difficulty(first.difficulty), Target.from_bits(int(EASY, 16))
    shares = first.shares(first.jobs[0], lambda rank: target.admits(rank) > block.admits(rank))
    answered, share, found = *islice(shares, 2), first.block()
    first.say(answered)
    first.leave()
    again = bench.join(MINER, session=first.extranonce1.hex())
    assert kinds(again.heard[2:]) == [SetDifficulty, Notify]
    assert refused(again.say(answered)) == Code.DUPLICATE
    assert kinds(again.say(share)) == [Accepted]
    assert kinds(again.say(found)) == [Accepted]
    assert len(bench.blocks) == 1
    again.leave()
    bench.grow(2)
    assert refused(bench.join(MINER, session=first.extranonce1.hex()).say(share)) == Code.STALE


def test_no_two_miners_have_the_same_extranonce() -> None:
    bench = PoolBench()
    first = bench.join(session="not hex")
    following = (int.from_bytes(first.extranonce1, "big") + 1) % 2**32
    returned, other = bench.join(session=f"{following:08x}"), bench.join()
    assert returned.extranonce1 == following.to_bytes(4, "big")
    assert len({each.extranonce1 for each in (first, returned, other)}) == 3


def test_a_miner_may_set_the_lowest_difficulty_of_its_shares() -> None:
    bench = PoolBench()
    bench.grow()
    names = ("minimum-difficulty", "subscribe-extranonce")
    request, early = Configure(b"0", names, difficulty_min=3e-8), bench.connect()
    assert early.say(request) == [Configured(b"0", dict.fromkeys(names, True))]
    early.say(Subscribe(b"1"), Authorize(b"2", "alice"))
    late = bench.join()
    assert (early.difficulty, late.difficulty) == (3e-8, 1e-8)
    assert kinds(late.say(request)) == [Configured, SetDifficulty, Notify]
    assert late.difficulty == 3e-8


def test_a_request_that_the_pool_cannot_read_is_refused_with_its_name() -> None:
    (answer,) = PoolBench().connect().send('{"id": 7, "method": "mining.dig", "params": []}')
    assert answer == Refused(b"7", Code.OTHER, "mining.dig: unknown method")


# Shares.


def test_a_share_before_the_login_is_refused() -> None:
    bench = PoolBench()
    bench.grow()
    miner, stranger = bench.join(), bench.connect()
    stranger.say(Subscribe(b"1"))
    assert refused(stranger.say(miner.share())) == Code.UNAUTHORIZED
    assert kinds(miner.say(Authorize(b"3", "alice"))) == [Accepted], "the same user again"


def test_a_share_of_a_job_that_the_miner_did_not_get_is_stale() -> None:
    bench = PoolBench()
    bench.grow()
    miner, other = bench.join(), bench.join()
    other.say(SuggestDifficulty(b"3", 3e-8))
    share = miner.share()
    for job in (other.jobs[-1].job, "not hex"):
        assert refused(miner.say(msgspec.structs.replace(share, job=job))) == Code.STALE
    short = msgspec.structs.replace(share, extranonce2=b"")
    effects = bench.happens(Received(miner.number, short))
    assert "extranonce2 must have 8 bytes" in repr(effects)


def test_a_share_is_on_disk_before_it_is_answered() -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join("alice.1")
    share = miner.share()
    assert kinds(miner.say(share)) == [Accepted]
    assert refused(miner.say(share)) == Code.DUPLICATE
    _, (subject, record) = bench.disk.records  # The first has the mark of the pool.
    assert (subject, record.worker, record.shares) == ("workers", "alice.1", 1)
    assert record.best >= record.work == miner.difficulty
    again = PoolBench(records=[decode_record(encode_record(record))])
    (worker,) = again.core.statistics(again.now).workers_described
    assert (worker.worker, worker.shares, worker.best) == ("alice.1", 1, record.best)


def test_a_slow_disk_does_not_delay_a_found_block() -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join()
    effects = EffectQueue(bench.carry_out, keeps=True)
    miner.heard = []
    effects.add(bench.core.handle(Received(miner.number, miner.block()), bench.now))
    assert len(bench.blocks) == 1
    assert not miner.heard
    effects.begin_commit()
    effects.committed()
    assert kinds(miner.heard) == [Accepted]


def test_a_slow_disk_delays_the_answer_to_a_share_but_not_the_job_of_a_new_block() -> None:
    bench = PoolBench()
    found = bench.grow(1)
    miner = bench.join()
    effects = EffectQueue(bench.carry_out, keeps=True)
    miner.heard = []
    effects.add(bench.core.handle(Received(miner.number, miner.share()), bench.now))
    effects.begin_commit()
    grown = msgspec.structs.replace(found, parent=bytes(32))
    effects.add(bench.core.handle(Received(LOCAL, NewTemplate(grown)), bench.now))
    assert kinds(miner.heard) == [Notify]
    effects.committed()
    assert kinds(miner.heard) == [Notify, Accepted]


def test_each_share_is_judged_by_the_difficulty_of_its_own_job() -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join()
    easy = miner.share()
    miner.say(SuggestDifficulty(b"3", 5e-8))
    assert miner.difficulty == 5e-8
    hard, low = Target.from_difficulty(4e-8), Target.from_difficulty(2e-8)
    new = next(
        miner.shares(miner.jobs[-1], lambda rank: low.admits(rank) and not hard.admits(rank))
    )
    assert refused(miner.say(new)) == Code.LOW_DIFFICULTY
    assert kinds(miner.say(easy)) == [Accepted]


def test_a_miner_rolls_versions_within_its_mask() -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.connect()
    asked = Configure(b"0", ("version-rolling", "info"), 0x00FFE000)
    (answer,) = miner.say(asked)
    agreed = {"version-rolling": True, "info": False}
    assert answer == Configured(b"0", agreed, 0x00FFE000)
    miner.say(Subscribe(b"1"), Authorize(b"2", "alice"))
    share = miner.share(bits=0x00C02000)
    assert refused(miner.say(msgspec.structs.replace(share, version_bits=0x01000000))) == Code.OTHER
    assert kinds(miner.say(share)) == [Accepted]


def test_the_whole_version_is_understood_too() -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.connect()
    miner.say(Configure(b"0", ("version-rolling",)), Subscribe(b"1"), Authorize(b"2", "alice"))
    share = miner.share(bits=0x00C02000)
    whole = msgspec.structs.replace(share, version_bits=0x20C02000)
    assert kinds(miner.say(whole)) == [Accepted]


def test_a_stale_share_is_counted_apart_and_a_wrong_time_refused() -> None:
    bench = PoolBench()
    bench.grow(1)
    miner = bench.join()
    share = miner.share()
    early = msgspec.structs.replace(share, timestamp=share.timestamp - 1)
    assert refused(miner.say(early)) == Code.OTHER
    bench.grow(2)
    assert miner.jobs[-1].is_clean
    assert refused(miner.say(share)) == Code.STALE
    now = bench.core.statistics(bench.now)
    assert now.refused == {"other": 1, "stale": 1}
    (described,) = now.miners_described
    assert (described.stale, described.refused) == (1, 1)


# Jobs.


def test_miners_get_a_new_job_in_time_though_the_node_is_silent() -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join(password="fd=1e-8")
    bench.node(NodeTold("the node does not answer; start it"))
    bench.waits(300)
    assert len(miner.jobs) == 11
    assert len({job.job for job in miner.jobs}) == 11
    times = [job.timestamp for job in miner.jobs]
    assert times == list(range(times[0], times[0] + 301, 30))
    assert not any(job.is_clean for job in miner.jobs[1:])
    assert kinds(miner.say(miner.share())) == [Accepted]
    bench.node(NodeTold())
    assert facts.NodeReached() in bench.facts


def test_a_work_without_numbers_for_single_miners_is_followed_by_another() -> None:
    bench = PoolBench()
    bench.grow()
    miner, work = bench.join(), bench.core._jobs.current
    work.serial = (1 << SERIAL_BITS) - 1
    miner.say(SuggestDifficulty(b"3", 3e-8))
    assert int(miner.jobs[-1].job, 16) == bench.core._jobs.current.number > work.number
    assert kinds(miner.say(miner.share())) == [Accepted]


def test_better_transactions_wait_for_the_next_job() -> None:
    bench = PoolBench()
    found = bench.grow()
    miner = bench.join(password="fd=1e-8")
    bench.node(NewTemplate(msgspec.structs.replace(found, reward=found.reward + 1)))
    assert len(miner.jobs) == 1
    bench.waits(30)
    assert miner.jobs[1].coinbase2 != miner.jobs[0].coinbase2


def test_the_lowest_difficulty_of_a_late_block_has_its_own_jobs() -> None:
    """On testnet4, each block that comes more than 20 minutes after its parent is easy."""
    bench = PoolBench(msgspec.structs.replace(SOLO, chain="testnet4", address=TEST_ADDRESS))
    found = template(1, PARENTS[1], bits="1d00ffff")
    line = found.timestamp + 40
    bench.node(NewTemplate(with_time_limits(found, line - 1200)))
    miner = bench.join(password="fd=1e-8")
    bench.waits(90)
    assert [job.timestamp - line for job in miner.jobs] == [-40, -10, 0, 0]
    share = miner.share()
    assert kinds(miner.say(share)) == [Accepted]
    assert refused(miner.say(msgspec.structs.replace(share, timestamp=line + 1))) == Code.STALE

    first = template(2016, PARENTS[1], bits="1d00ffff")
    assert with_time_limits(first, line - 1200) is first, (
        "the first block of a period is never easy"
    )

    late = with_time_limits(
        template(1, PARENTS[1], bits="201fffff", curtime=line + 50), line - 1200
    )
    assert late.timestamp_min == line + 1
    bench.node(NewTemplate(late))  # The parent is the same, but the old jobs have ended.
    assert (miner.jobs[-1].timestamp, miner.jobs[-1].is_clean) == (line + 50, True)
    assert miner.difficulty == late.target.difficulty < 1e-8
    for block in islice(miner.shares(miner.jobs[-1], late.target.admits), 3):
        assert kinds(miner.say(block)) == [Accepted]
        assert refused(miner.say(block)) == Code.DUPLICATE
    assert len(bench.blocks) == 1  # The chain can only have one of them.
    bench.node(NewTemplate(with_time_limits(template(2, PARENTS[2], bits="1d00ffff"), line)))
    assert miner.difficulty == 1e-8


# Blocks.


def test_a_block_is_on_disk_and_at_the_node_before_anything_is_answered() -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join(MINER)
    bench.effects.clear()
    miner.say(miner.block())
    persisted, sent = bench.effects[:2]
    assert isinstance(persisted, Persist)
    assert isinstance(sent, Send)
    assert sent.peer == LOCAL
    assert kinds(miner.heard) == [Accepted]
    (block,) = bench.blocks
    assert MINER_SCRIPT in block.data


def test_a_block_counts_even_if_its_job_is_stale() -> None:
    bench = PoolBench()
    bench.grow(1)
    miner = bench.join()
    block = miner.block()
    bench.grow(2)
    assert kinds(miner.say(block)) == [Accepted]
    assert len(bench.blocks) == 1
    assert refused(miner.say(block)) == Code.STALE
    assert len(bench.blocks) == 1


@pytest.mark.parametrize(
    ("result", "fact"),
    [
        ("won", facts.BlockWon),
        ("lost", facts.BlockLost),
        ("refused", facts.BlockRefused),
        ("unreached", facts.BlockUnsent),
    ],
)
def test_people_are_told_what_became_of_a_block(result: str, fact: type) -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join()
    miner.say(miner.block())
    bench.node(BlockJudged(1, result, "why"))
    assert isinstance(bench.facts[-1], fact)
    bench.node(NodeTold())
    is_open = result == "unreached"
    assert len(bench.blocks) == 1 + is_open
    records = [record for _subject, record in bench.disk.records]
    assert len(PoolBench(records=records).blocks) == is_open


def test_a_fast_device_on_a_signet_does_not_fill_the_disk_with_blocks() -> None:
    bench = PoolBench(msgspec.structs.replace(SOLO, chain="signet", address=TEST_ADDRESS))
    bench.grow()
    miner = bench.join()
    target = Target.from_bits(int(EASY, 16))
    first, second, third = islice(miner.shares(miner.jobs[0], target.admits), 3)
    assert kinds(miner.say(first, second)) == [Accepted] * 2
    assert len(bench.blocks) == 1
    bench.node(BlockJudged(1, "refused", "why"))
    assert kinds(miner.say(third)) == [Accepted]
    assert len(bench.blocks) == 2


def test_blocks_that_a_longer_branch_replaces_are_lost_and_may_return() -> None:
    bench = PoolBench()
    for height in (1, 2, 3):
        bench.grow(height)
        miner = bench.join()
        miner.say(miner.block())
        bench.node(BlockJudged(height, "won"))
        while bench.asked:
            bench.node(BlockJudged(bench.asked.pop().number, "won"))
    bench.facts.clear()
    bench.grow(4)
    for number, result in ((3, "lost"), (2, "lost"), (1, "won")):
        assert bench.asked.pop() == BlockAsked(number, bench.blocks[number - 1].hash)
        bench.node(BlockJudged(number, result))
    assert not bench.asked
    lost = [fact.height for fact in bench.facts if isinstance(fact, facts.BlockLost)]
    assert lost == [3, 2]
    now = bench.core.statistics(bench.now)
    assert (now.blocks["won"], now.blocks["lost"]) == (3, 2)  # Counters never fall.
    assert now.blocks_in_chain == 1
    again = PoolBench(records=bench.disk.read())
    again.grow(5)
    assert sorted(each.number for each in again.asked) == [1, 2, 3]
    for number in (3, 2, 1):
        again.node(BlockJudged(number, "won"))
    won = [fact.height for fact in again.facts if isinstance(fact, facts.BlockWon)]
    assert won == [3, 2]


def test_a_question_about_a_block_is_asked_again_if_the_node_was_away() -> None:
    bench = PoolBench()
    for height in (1, 2):
        bench.grow(height)
        miner = bench.join()
        miner.say(miner.block())
        bench.node(BlockJudged(height, "won"))
    assert [each.number for each in bench.asked] == [1]
    bench.grow(3)
    assert [each.number for each in bench.asked] == [1, 2, 1]
    bench.node(BlockJudged(2, "won"))
    bench.node(BlockJudged(1, "lost"))
    assert [block.result for block in bench.core.statistics(0).blocks_described] == ["lost", "won"]


def test_a_verdict_that_comes_after_a_reorganisation_is_checked_again() -> None:
    bench = PoolBench()
    bench.grow(1)
    miner = bench.join()
    miner.say(miner.block())
    bench.grow(3)  # Two blocks of others have replaced it, and the verdict is still on its way.
    bench.node(BlockJudged(1, "won"))
    miner.say(miner.block())
    bench.node(BlockJudged(2, "won"))
    bench.grow(4)
    assert sorted(each.number for each in bench.asked) == [1, 2]
    bench.node(BlockJudged(1, "lost"))
    bench.node(BlockJudged(2, "won"))
    assert [each.result for each in bench.core.statistics(0).blocks_described] == ["lost", "won"]


def test_a_reorganisation_just_before_a_crash_is_noticed_after_it() -> None:
    """The chain has dropped block 1, and has block 2, but the disk does not know this yet."""
    bench = PoolBench()
    for height in (1, 2):
        bench.grow(height)
        miner = bench.join()
        miner.say(miner.block())
        bench.node(BlockJudged(height, "won"))
    again = PoolBench(records=bench.disk.read())
    again.grow(3)
    assert sorted(each.number for each in again.asked) == [1, 2]
    miner = again.join()
    miner.say(miner.block())
    again.node(BlockJudged(3, "won"))
    again.node(BlockJudged(2, "won"))
    again.node(BlockJudged(1, "lost"))
    now = again.core.statistics(0)
    assert [each.result for each in now.blocks_described] == ["lost", "won", "won"]
    assert now.blocks_in_chain == 1, "only those since the start"


def test_a_block_that_was_not_judged_is_sent_again_after_a_crash() -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join()
    miner.say(miner.block())
    assert PoolBench(records=bench.disk.read()).blocks == bench.blocks


def test_the_oldest_blocks_make_room_for_new_ones_after_a_restart_too() -> None:
    bench = PoolBench()
    bench.grow(bits="207fffff")
    miner = bench.join()
    found = miner.shares(miner.jobs[0], Target.from_bits(0x207FFFFF).admits)
    miner.say(*islice(found, BLOCKS_KEPT_MAX))
    bench.node(BlockJudged(1, "won"))  # Its record is the last one on disk now.
    hashes = [block.hash for block in bench.blocks]
    again = PoolBench(records=bench.disk.read())
    again.disk = bench.disk
    again.grow(2, bits="207fffff")
    miner = again.join()
    miner.say(miner.block())
    described = [each.block for each in again.core.statistics(0.0).blocks_described]
    assert described == [*hashes[1:], again.blocks[-1].hash]
    for kind in (BlockKept, BlockPaid):
        kept = [each.number for each in again.disk.read() if isinstance(each, kind)]
        assert sorted(kept) == list(range(2, BLOCKS_KEPT_MAX + 2))
    again.node(BlockJudged(1, "won"))
    assert len(again.core.statistics(0.0).blocks_described) == BLOCKS_KEPT_MAX


@pytest.mark.parametrize(("user", "script"), [(MINER, MINER_SCRIPT), ("alice", OWNER_SCRIPT)])
def test_the_reward_goes_to_the_miner_if_it_names_an_address(user: str, script: str) -> None:
    bench = PoolBench()
    bench.grow()
    assert script in bench.join(f"{user}.bitaxe").jobs[0].coinbase2.hex()


@pytest.mark.parametrize(
    "user", [f"{MINER}_rig", f"{MINER}+rig", f"{MINER}/rig", f"bitcoin:{MINER}", f"rig.{MINER}"]
)
def test_the_reward_goes_to_an_address_with_any_name_beside_it(user: str) -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join(user)
    assert MINER_SCRIPT in miner.jobs[0].coinbase2.hex()
    assert bench.facts[-1].pays == MINER


def test_a_connection_cannot_pay_two_addresses() -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join(f"rig.{MINER}")
    assert refused(miner.say(Authorize(b"3", f"rig.{OWNER}"))) == Code.UNAUTHORIZED


def test_an_address_that_a_phone_has_capitalized_does_not_pay_the_owner() -> None:
    bench = PoolBench()
    bench.grow()
    assert refused(bench.join(OWNER.capitalize()).heard[1:]) == Code.UNAUTHORIZED


def test_the_payee_of_a_block_is_known_after_a_restart() -> None:
    bench = PoolBench()
    found = bench.grow()
    miner = bench.join(MINER)
    miner.say(miner.block())
    bench.node(BlockJudged(1, "won"))
    records = [decode_record(encode_record(record)) for _subject, record in bench.disk.records]
    (block,) = PoolBench(records=records).core.statistics(0.0).blocks_described
    assert (block.result, block.found_at) == ("won", found.timestamp)
    assert (block.pays, block.reward) == (MINER, found.reward)
    earlier = [record for record in records if not isinstance(record, BlockPaid)]
    (block,) = PoolBench(records=earlier).core.statistics(0.0).blocks_described
    assert (block.result, block.found_at, block.pays, block.reward) == ("won", 0, "", 0)


def mined(found: FoundBlock, name: str, height: int, mark: bytes = b"") -> MinedBlock:
    """A block of the chain with the coinbase of another, or with another mark in it."""
    coinbase, *_ = read_block(bytes.fromhex(found.data))
    script, paid = coinbase.inputs[0].script, coinbase.outputs[0]
    script = script[: len(script) - len(mark)] + mark
    return MinedBlock(name, height, 7, script, ((paid.value, paid.script),))


def test_a_block_that_a_kill_kept_from_the_disk_is_found_in_the_chain() -> None:
    bench = PoolBench()
    reward = bench.grow(2).reward
    records = [decode_record(encode_record(record)) for record in bench.disk.read()]
    miner = bench.join(MINER)
    miner.say(miner.block())  # The pool is killed before this is on disk.
    (found,) = bench.blocks
    again = PoolBench(records=records, seed=1)
    again.grow(2)  # The node, too, has started again, and has not caught up.
    assert not again.looks_from
    again.grow(4)
    again.grow(5)  # It has not answered.
    assert again.looks_from == [2, 2]
    told = ChainTold((mined(found, "aa", 2, b"else"), mined(found, "bb", 3)))
    again.node(told)
    again.node(told)
    (block,) = again.core.statistics(0.0).blocks_described
    assert (block.block, block.height, block.result) == ("bb", 3, "won")
    assert (block.pays, block.reward, block.found_at) == (MINER, reward, 7)
    assert not again.blocks, "the chain has it"
    third = PoolBench(records=[*records, *again.disk.read()])
    third.grow(6)
    assert third.looks_from == [5], "nothing is looked at twice"


def test_a_missed_block_that_the_chain_drops_before_the_next_one_is_checked_again() -> None:
    bench = PoolBench()
    bench.grow(2)
    records = bench.disk.read()
    miner = bench.join()
    miner.say(miner.block())
    again = PoolBench(records=records, seed=1)
    again.grow(3)
    again.node(ChainTold((mined(bench.blocks[0], "aa", 2),)))
    miner = again.join()
    miner.say(miner.block())
    again.node(BlockJudged(2, "won"))
    again.grow(4)
    assert sorted(each.number for each in again.asked) == [1, 2]


def test_a_restart_without_a_new_block_asks_the_node_nothing() -> None:
    records: tuple[object, ...] = ()
    for seed in range(3):
        bench = PoolBench(records=records, seed=seed)
        bench.grow(2)
        records = records or bench.disk.read()
        assert not bench.looks_from
        assert not [fact for fact in bench.facts if isinstance(fact, facts.Restored)]


def test_the_longest_coinbase_fits_into_a_nerdminer() -> None:
    """It cuts a coinbase after 255 bytes, and then every share is wrong."""
    bench = PoolBench(msgspec.structs.replace(SOLO, tag="x" * 37))
    bench.node(NewTemplate(template(900_000)))
    miner = bench.join("bc1p0xlxvlhemja6c4dqv22uapctqupfhlxm9h8z3k2e72q4k9hcz7vqzk5jj0")
    (job,) = miner.jobs
    size = len(job.coinbase1 + miner.extranonce1 + bytes(4) + job.coinbase2)
    assert 200 < size <= 255


def test_a_block_is_found_in_the_chain_after_a_second_kill() -> None:
    bench = PoolBench()
    bench.grow(7)
    records = bench.disk.read()
    miner = bench.join(MINER)
    miner.say(miner.block())  # The pool is killed before this is on disk.
    again = PoolBench(records=records, seed=1)
    again.grow(8)
    miner = again.join(MINER)
    miner.say(miner.block())  # It is killed again before the node has told of its chain.
    third = PoolBench(records=[*records, *again.disk.read()], seed=2)
    third.grow(9)
    assert third.looks_from == [7]


def test_a_mistyped_address_is_refused_and_a_private_key_never_shown() -> None:
    bench = PoolBench()
    bench.grow()
    assert refused(bench.join(f"{MINER[:-1]}H").heard[1:]) == Code.UNAUTHORIZED
    key = "5HueCGU8rMjxEXxiPuD5BDku4MkFqeZyd4dZ1jvhTVqvbTLvyTJ"
    assert refused(bench.join(key).heard[1:]) == Code.UNAUTHORIZED
    assert key not in repr(bench.facts)


def test_on_regtest_any_user_name_will_do() -> None:
    bench = PoolBench(CLASS)
    bench.grow()
    assert OWNER_SCRIPT in bench.join(OWNER).jobs[0].coinbase2.hex()
    assert bench.join(f"{MINER[:-1]}H").jobs


def test_on_regtest_the_pool_goes_on_after_its_node_has_dropped_a_block() -> None:
    """`invalidateblock` takes the last block away, and no other one follows."""
    bench = PoolBench(CLASS)
    bench.grow(1, bits="207fffff")
    miner = bench.join()
    miner.say(miner.block_share())
    bench.node(BlockJudged(1, "won"))
    bench.grow(2, bits="207fffff")
    bench.grow(1, bits="207fffff")
    bench.waits(10)
    miner.say(miner.block_share())
    assert [block.height for block in bench.blocks] == [1, 1]


def test_on_regtest_the_best_share_of_ten_seconds_becomes_a_block() -> None:
    bench = PoolBench(CLASS)
    bench.grow(1, bits="207fffff")
    miner = bench.join()
    miner.say(miner.share())
    assert len(bench.blocks) == 1
    bench.waits(1)
    miner.say(miner.share())
    bench.grow(2, bits="207fffff")
    target = Target.from_difficulty(miner.difficulty)
    shares = list(islice(miner.shares(miner.jobs[-1], target.admits), 5))
    miner.say(*shares)
    assert len(bench.blocks) == 1
    bench.waits(8.9)
    assert len(bench.blocks) == 1
    bench.waits(0.2)
    assert [block.height for block in bench.blocks] == [1, 2]
    best = bench.core.statistics(bench.now).workers_described[0].best
    reached = Target(int(bench.blocks[1].hash, 16)).difficulty
    assert reached <= best


# Any speed.


@pytest.mark.parametrize("rate", [1e4, 5e6, 1e12, 2e14])
def test_devices_of_any_speed_soon_send_a_share_in_some_seconds(rate: float) -> None:
    settings = PoolSettings(address=OWNER)
    vardiff = Vardiff(settings.difficulty, 0.0, settings.share_seconds, settings.difficulty_min)
    now, sent = 0.0, 0
    while now < 600:
        step = vardiff.difficulty * HASHES / rate
        suits = vardiff.difficulty
        waited = 0.0
        while waited < step and suits == vardiff.difficulty:
            waited += min(5.0, step - waited)
            suits = vardiff.after_silence(now + waited)
        now += waited
        if suits == vardiff.difficulty:
            suits = vardiff.after_share(vardiff.difficulty, now)
            sent += 1
        if suits != vardiff.difficulty:
            vardiff.restart(suits, now)
        if now > 120:
            assert 0.5 < vardiff.difficulty * HASHES / rate / settings.share_seconds < 2
    assert sent < 600


def test_a_fixed_difficulty_changes_only_in_a_flood() -> None:
    steady, flooding = (Vardiff(512.0, 0.0, 5.0, 512.0, is_fixed=True) for _ in range(2))
    assert {steady.after_share(512.0, number / 2) for number in range(1, 21)} == {512.0}
    assert steady.after_silence(10_000.0) == 512.0
    assert [flooding.after_share(512.0, 0.1) for _ in range(16)][-1] == 41_000.0


def test_a_difficulty_falls_as_far_as_shares_are_missing() -> None:
    vardiff = Vardiff(1024.0, 0.0, 10.0, 1.0)
    vardiff.after_share(1024.0, 1.0)
    assert vardiff.after_silence(479.0) == 1024.0
    assert vardiff.after_silence(480.0) == 21.0, "one share of 48 came"


def test_a_fast_miner_gets_a_higher_difficulty_with_a_new_job() -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join()
    before, target = miner.difficulty, Target.from_difficulty(miner.difficulty)
    block = Target.from_bits(miner.jobs[0].bits)
    shares = miner.shares(
        miner.jobs[0], lambda rank: target.admits(rank) and not block.admits(rank)
    )
    heard = miner.say(*islice(shares, 16))
    assert kinds(heard) == [*[Accepted] * 16, SetDifficulty, Notify]
    assert miner.difficulty > before


# Hostile miners.


def test_a_silent_connection_is_closed_before_and_after_its_login() -> None:
    bench = PoolBench()
    bench.grow()
    silent, miner = bench.connect(), bench.join()
    bench.waits(65)
    assert silent.closed == "no hello within 60 s"
    assert not miner.closed
    bench.waits(1800)
    assert miner.closed == "silent for 1800 s"


def test_there_is_room_for_some_connections_only() -> None:
    bench = PoolBench(msgspec.structs.replace(SOLO, connections_max=2))
    devices = [bench.connect() for _ in range(3)]
    assert [bool(each.closed) for each in devices] == [False, False, True]


def test_one_bad_share_is_forgiven_and_a_flood_is_not() -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join()
    share = miner.share()
    miner.say(share)
    miner.say(*[share] * 900)
    assert not miner.closed
    miner.say(*[share] * 100)
    assert miner.closed
    other: Device = bench.join()
    bench.happens(Erred(other.number, 1000, "not a Stratum message"))
    assert other.closed == "not a Stratum message"


def test_a_flood_of_good_shares_ends_the_jobs_that_it_came_from() -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join(password="fd=1e-9")
    block = Target.from_bits(miner.jobs[0].bits)
    shares = miner.shares(
        miner.jobs[0], lambda rank: not block.admits(rank) and rank < block.value << 5
    )
    flood = list(islice(shares, SEEN_MAX + 1))
    found = miner.block()
    miner.say(*flood)
    assert miner.heard[-1].code == Code.STALE
    assert miner.jobs[-1].is_clean
    assert kinds(miner.say(found)) == [Accepted]  # It is a block.


def test_the_longest_text_of_one_s_own_fits_into_every_block() -> None:
    tag = "/Größe der Familie Müller, seit 2026 /".ljust(57, "-")
    bench = PoolBench(PoolSettings(address=OWNER, tag=tag, difficulty=1e-8, difficulty_min=1e-9))
    # From 2**23 on, a height has four bytes.
    bench.node(NewTemplate(template(1, height=2**23, bits=EASY, coinbaseaux={"flags": "00" * 12})))
    miner = bench.join()
    miner.say(miner.block())
    coinbase, *_ = read_block(bytes.fromhex(bench.blocks[0].data))
    script = coinbase.inputs[0].script
    assert len(tag.encode()) == 60
    assert tag.encode() in script
    assert len(script) == 100


def test_a_reward_is_reported_once_when_it_can_be_spent() -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join()
    miner.say(miner.block())
    (block,) = bench.blocks
    bench.node(BlockJudged(block.number, "won"))
    kept = [each.record for each in bench.effects if isinstance(each, Persist)]
    for height in (2, 100, 101, 102):
        bench.node(NewTemplate(template(height, f"{height:064x}", bits=EASY)))
        matured = [each for each in bench.facts if isinstance(each, facts.BlockMatured)]
        assert len(matured) == (height > 100), height
    assert matured[0].height == 1
    again = PoolBench(records=[each for each in kept if isinstance(each, BlockKept)][-1:])
    again.node(NewTemplate(template(500, f"{500:064x}", bits=EASY)))  # It was off meanwhile.
    assert [each.height for each in again.facts if isinstance(each, facts.BlockMatured)] == [1]


def test_on_regtest_no_reward_is_reported() -> None:
    bench = PoolBench(CLASS)
    bench.grow()
    miner = bench.join()
    miner.say(miner.block())
    bench.node(BlockJudged(bench.blocks[0].number, "won"))
    bench.node(NewTemplate(template(500, f"{500:064x}", bits=EASY)))
    assert not [each for each in bench.facts if isinstance(each, facts.BlockMatured)]


def test_a_device_that_comes_again_with_the_same_fault_is_reported_once_in_ten_minutes() -> None:
    bench = PoolBench()
    for _ in range(150):  # One device speaks Stratum V2; the other has a wrong user name.
        device = bench.connect("192.0.2.1")
        bench.happens(Erred(device.number, RemoteProtocolError.cost, OTHER_VERSION))
        device = bench.connect("192.0.2.2")
        device.say(Subscribe(b"1", "", ""), Authorize(b"2", "yourBtcAddress", "x"))
        device.leave()
        bench.waits(6)
    refused = Counter(each.reason for each in bench.told(facts.MinerRefused))
    assert refused.pop(OTHER_VERSION) == 2
    assert list(refused.values()) == [2]


def test_records_of_workers_do_not_grow_without_end() -> None:
    core, kept = BaseCore(), []
    workers = Workers(core)
    for number in range(2 * RECORDS_MIN):
        workers.count_share(f"worker {number % 3}", 1.0, float(number))
        for effect in core.handle(Tick(), 0.0):
            kept = [] if effect.replaces else kept
            kept.append(effect.record)
        assert len(kept) < RECORDS_MIN
    again = Workers(core)
    for record in kept:
        again.restore_shares(record)
    assert again.statistics(9) == workers.statistics(9)


def test_miners_that_come_with_ever_new_addresses_do_not_fill_the_memory() -> None:
    work = Work(1 << 20, template(), 0, b"", b"")
    for number in range(SCRIPTS_MAX + 1):
        job = work.job(b"\x00\x14" + number.to_bytes(20, "big"))
    work.check()
    assert work.job(b"\x00\x14" + number.to_bytes(20, "big")) is job


def test_workers_that_send_a_single_share_do_not_fill_the_memory() -> None:
    core = BaseCore()
    workers = Workers(core)
    workers.count_share("anna", 512.0, 512.0)
    for number in range(2 * WORKERS_MAX + 1):
        workers.count_share(f"invented {number}", 1e-6, 1e-6)
        core.handle(Tick(), 0.0)
        assert len(workers) <= 2 * WORKERS_MAX
    assert workers.statistics(1)[0].best == 512


def test_a_pool_needs_an_address_of_its_chain() -> None:
    for settings in ({"address": ""}, {"address": "alice"}, {"chain": "signet", "address": OWNER}):
        with pytest.raises(LocalError, match="address"):
            PoolSettings(**settings)


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"chain": "mainnet"}, "'mainnet' is not a chain; use one of main, test"),
        ({"difficulty": 1e-7}, "is 1e-07; it must be from 1e-06, the lowest of this pool, to 2.69"),
        ({"difficulty": 1e70}, r"is 1e\+70; it must be from 1e-06"),
        ({"tag": "é" * 31}, "the tag has 62 bytes, and a block has room for 60: shorten it by 2;"),
        ({"tag": "a\nb"}, "must be one line"),
    ],
)
def test_impossible_settings_are_refused(settings: dict[str, object], reason: str) -> None:
    with pytest.raises(LocalError, match=reason):
        PoolSettings(**{"address": OWNER, **settings})


def test_a_template_that_cannot_be_mined_leaves_the_job_as_it_is() -> None:
    bench = PoolBench()
    bench.grow()
    miner = bench.join()
    bench.node(NewTemplate(template(2, coinbaseaux={"flags": "00" * 90})))
    assert len(miner.jobs) == 1
    assert isinstance(bench.facts[-1], facts.NodeLost)
    bench.grow(2)
    assert facts.NodeReached() in bench.facts
