"""What people see of a Stratum pool: its dashboard gets the facts and statistics of a real one."""

from __future__ import annotations

from collections.abc import Iterable

import pytest

from nonsuch.extras.bitcoin.bitcoind.facts import BlockRefused
from nonsuch.extras.bitcoin.miner import facts as miner_facts
from nonsuch.extras.bitcoin.node_messages import BlockJudged, NodeTold
from nonsuch.extras.bitcoin.pool import facts
from nonsuch.extras.bitcoin.pool.pool import DESCRIBED_MAX
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from nonsuch.extras.bitcoin.web import rows as bitcoin_rows
from nonsuch.extras.bitcoin.web.picture import BLOCKS_MAX, WORKERS_MAX
from nonsuch.web import fleet
from nonsuch.web.rows import PoolTotals
from tests.extras.bitcoin.cores.devices import OWNER, SOLO, PoolBench
from tests.extras.bitcoin.cores.test_sharing import FRIENDS, SHARING, sharing_pool
from tests.web.test_pictures import Story, reported


class Watched(PoolBench):
    """A pool and the picture of its dashboard."""

    def __init__(self, records: Iterable[object] = (), settings: PoolSettings = SOLO) -> None:
        self.story = reported("bitcoin", "pool", "pool")
        super().__init__(settings, records)

    def look(self) -> bitcoin_rows.BitcoinTotals:
        """The dashboard gets the new facts, and reads the statistics."""
        for fact in self.facts:
            self.story.tells("pool", fact)
        self.facts.clear()
        self.story.tells("pool", self.core.statistics(self.now))
        return self.story.table("bitcoin_totals", bitcoin_rows.BitcoinTotals)["totals"]

    @property
    def workers(self) -> dict[str, bitcoin_rows.Worker]:
        return self.story.table("workers", bitcoin_rows.Worker)

    @property
    def found(self) -> list[bitcoin_rows.FoundBlock]:
        return list(self.story.table("found_blocks", bitcoin_rows.FoundBlock).values())


def test_a_worker_has_the_shares_of_its_miners_and_a_reason() -> None:
    pool = Watched()
    pool.grow()
    first, second = pool.join("alice"), pool.join("alice")
    pool.join(f"{OWNER}.garage")
    share = first.share()
    first.say(share)
    first.say(share)
    second.say(second.share())
    totals = pool.look()
    assert (totals.height, totals.reward, totals.shares, totals.refused) == (1, 50 * 10**8, 2, 1)
    assert list(pool.workers) == ["alice", "bc1qw508…v8f3t4.garage"]
    alice = pool.workers["alice"]
    assert (alice.miners, alice.shares, alice.refused, alice.pays) == (2, 2, 1, OWNER)
    assert alice.why == "this share was sent before"
    assert alice.best == totals.best > 0
    assert pool.story.nodes["alice"].state == "up"
    first.leave()
    second.leave()
    pool.look()
    left = bitcoin_rows.Worker(pays=OWNER, best=alice.best, seen=100, reward=totals.reward)
    assert pool.workers["alice"] == left
    assert pool.story.nodes["alice"].state == "left"


def test_the_blocks_of_a_worker_count_after_it_has_left_and_after_a_restart() -> None:
    pool = Watched()
    pool.grow()
    miner = pool.join("alice")
    miner.say(miner.block())
    pool.node(BlockJudged(1, "won"))
    miner.leave()
    pool.look()
    assert pool.workers["alice"].won == 1
    again = Watched(pool.disk.read())
    again.look()
    assert again.workers["alice"].won == 1


def test_in_a_crowd_no_connected_worker_is_shown_as_one_that_left() -> None:
    pool = Watched()
    pool.grow()
    miners = [pool.join(f"student-{number}") for number in range(DESCRIBED_MAX + 2)]
    miners[-1].say(miners[-1].share())
    pool.look()
    last = pool.workers[f"student-{DESCRIBED_MAX + 1}"]
    assert (last.miners, last.best > 0) == (1, True)
    assert len(pool.workers) == DESCRIBED_MAX + 1


def test_a_connected_miner_without_shares_is_told() -> None:
    pool = Watched()
    pool.grow()
    pool.join("alice")
    pool.look()
    for worker in ("alice", "bob"):
        pool.story.tells("pool", facts.WorkerSilent(worker, 600))
    assert pool.story.told[-1] == "alice is connected, but has sent no share for ten minutes."


def test_the_chart_of_a_week_has_the_pool_and_its_busiest_workers() -> None:
    pool = Watched()
    pool.grow()
    miner = pool.join(f"{OWNER}.garage")
    miner.say(miner.share())
    pool.story.tells("pool", pool.core.week(pool.now))
    weeks = pool.story.table("weeks", bitcoin_rows.Week)
    assert list(weeks) == ["", "bc1qw508…v8f3t4.garage"]
    assert weeks[""] == weeks["bc1qw508…v8f3t4.garage"]
    assert len(weeks[""].rates) == 169
    assert (weeks[""].at, weeks[""].rates[-1] > 0) == (0, True)


def test_a_pool_that_has_closed_its_port_says_so_until_it_works_again() -> None:
    pool = Watched()
    pool.grow()
    pool.join("alice")
    pool.node(NodeTold("connection refused"))
    assert not pool.look().port_closed
    pool.waits(SOLO.outage_seconds)
    assert pool.look().port_closed
    closed = "closed its port, so that the miners change to their fallback pool."
    assert any(each.endswith(closed) for each in pool.story.told)
    restarted = Watched()
    restarted.story = pool.story
    restarted.grow()
    totals = restarted.look()
    assert (totals.port_closed, totals.trouble) == (False, "")


def test_a_block_waits_for_the_node_and_is_still_known_after_a_restart() -> None:
    pool = Watched()
    pool.grow()
    miner = pool.join("alice")
    pool.look()
    pool.node(NodeTold("connection refused"))
    miner.say(miner.block())
    totals = pool.look()
    assert (totals.trouble, totals.found, totals.won) == ("connection refused", 1, 0)
    assert totals.trouble_since is not None
    assert [(row.state, row.worker, row.pays) for row in pool.found] == [("sent", "alice", OWNER)]
    assert "alice found block 1. It waits for the Bitcoin node." in pool.story.told
    pool.node(NodeTold())
    pool.node(BlockJudged(1, "won"))
    totals = pool.look()
    assert (totals.trouble, totals.trouble_since, totals.won) == ("", None, 1)
    assert pool.found[0].state == "won"
    assert pool.story.told[-1] == "alice won block 1, worth 50 BTC."
    assert pool.story.nodes["alice"].share == 1
    again = Watched(pool.disk.read())
    again.look()
    (row,) = again.found
    assert (row.state, row.worker, row.pays, row.reward) == ("won", "alice", OWNER, 50 * 10**8)
    assert row.at


def test_a_block_from_the_first_second_counts_for_its_finder() -> None:
    pool = Watched()
    pool.grow()
    miner = pool.join("alice")
    miner.say(miner.block())
    pool.node(BlockJudged(1, "won"))
    pool.look()  # Only now the page hears of the miner.
    alice = pool.story.nodes["alice"]
    assert (alice.mined, alice.kept, alice.share) == (1, 1, 1.0)


def test_a_block_that_a_longer_branch_replaces_is_no_longer_its_finder_s() -> None:
    pool = Watched()
    pool.grow()
    miner = pool.join("alice")
    miner.say(miner.block())
    pool.look()
    for result, won, share in (("won", 1, 1.0), ("lost", 0, None), ("won", 1, 1.0)):
        pool.node(BlockJudged(1, result))
        assert pool.look().won == won
        assert (pool.found[0].state, pool.story.nodes["alice"].share) == (result, share)
    assert any("has lost: a longer branch has replaced it." in each for each in pool.story.told)


def test_in_a_fleet_a_worker_is_the_miner_that_was_started() -> None:
    story = Story("bitcoin")
    story.begins("bitcoin-node", role="node")
    story.begins("pool", role="pool")
    story.tells("", fleet.ProcessStarted("miner-1", "miner", rate=5e7))
    pool = Watched()
    pool.grow()
    miner = pool.join(f"{OWNER}.miner-1")
    miner.say(miner.block())
    for fact in pool.facts:
        story.tells("pool", fact)
    story.tells("miner-1", miner_facts.BlockFound("00", "1"))
    story.tells("miner-1", miner_facts.ShareRefused("1", 21, "too late"))
    story.tells("bitcoin-node", BlockRefused("00", "duplicate"))
    story.tells("pool", pool.core.statistics(pool.now + 1))
    assert list(story.table("workers", bitcoin_rows.Worker)) == ["miner-1"]
    assert [
        row.worker for row in story.table("found_blocks", bitcoin_rows.FoundBlock).values()
    ] == ["miner-1"]
    assert 0 < (story.nodes["miner-1"].rate or 0) != 5e7
    assert (story.nodes["miner-1"].mined, set(story.nodes)) == (
        1,
        {"bitcoin-node", "pool", "miner-1"},
    )
    story.tells("", fleet.ProcessKilled("pool"))
    assert not story.table("workers", bitcoin_rows.Worker)
    assert story.table("pool_totals", PoolTotals)["totals"].miners == 0


def test_only_an_honest_miner_has_its_planned_speed_before_its_first_share() -> None:
    story = Story("bitcoin")
    story.begins("pool", role="pool")
    pool = Watched()
    pool.grow()
    for name, lies in (("miner-1", True), ("miner-2", False)):
        story.tells("", fleet.ProcessStarted(name, "miner", rate=5e7, lies=lies))
        pool.join(f"{OWNER}.{name}")
    story.tells("pool", pool.core.statistics(pool.now + 1))
    assert [story.nodes[name].rate for name in ("miner-1", "miner-2")] == [0.0, 5e7]


def test_invented_names_and_many_blocks_keep_within_their_rows() -> None:
    pool = Watched()
    for number in range(WORKERS_MAX + 100):
        pool.facts.append(facts.ShareRefused(f"worker {number}", "other", "no such job"))
        finder = f"finder {number}"
        pool.facts.append(facts.BlockFound(f"{number:064x}", number, finder, OWNER, 1))
    for fact in pool.facts:
        pool.story.tells("pool", fact)
    assert (len(pool.workers), len(pool.found)) == (WORKERS_MAX, BLOCKS_MAX)
    assert pool.found[-1].height == WORKERS_MAX + 99
    pool.facts.clear()
    pool.look()
    assert not pool.workers


def test_a_share_that_a_new_block_made_stale_is_no_fault() -> None:
    story = reported("bitcoin", "pool", "pool")
    for cause in ("other", "stale"):
        story.tells("pool", facts.ShareRefused("alice", cause, f"the cause is {cause}"))
    assert [text for text in story.told if "cause" in text] == [
        "alice sent a share that does not count: the cause is other."
    ]


def test_a_refused_block_is_shown_with_the_reason() -> None:
    story = reported("bitcoin", "pool", "pool")
    story.tells("pool", facts.BlockFound("00", 7, "alice", OWNER, 50 * 10**8))
    story.tells("pool", facts.BlockUnsent("00", 7, "alice", "no route."))
    assert story.told[-1] == "Block 7 of alice still waits for the Bitcoin node: no route."
    story.tells("pool", facts.BlockRefused("00", 7, "alice", "bad-txns"))
    assert story.told[-1] == "The Bitcoin node refused block 7 of alice: bad-txns."
    assert story.table("found_blocks", bitcoin_rows.FoundBlock)["00"].state == "refused"


def test_the_parts_of_friends_that_share_a_block_are_shown() -> None:
    pool = Watched(settings=SHARING)
    sharing_pool(pool)
    found = pool.grow(2)
    totals = pool.look()
    assert totals.share_window == SHARING.share_window
    assert 0 < totals.share_filled < 1
    parts = pool.story.table("shared_parts", bitcoin_rows.SharedPart)
    assert {name: row.part for name, row in parts.items()} == {
        address: pytest.approx(shares / 4, rel=1e-6) for address, shares in FRIENDS.items()
    }
    assert sum(row.reward for row in parts.values()) == found.reward
    assert {row.pays: row.reward for row in pool.workers.values()} == {
        name: row.reward for name, row in parts.items()
    }
