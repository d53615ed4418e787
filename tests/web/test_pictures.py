"""What people see of each network, told as stories."""

from __future__ import annotations

import random

import msgspec
import pytest

from nonsuch import Simulation
from nonsuch.networks.coordinator import facts as coordinator
from nonsuch.networks.coordinator.web import rows as coordinator_rows
from nonsuch.networks.gossip import facts as gossip
from nonsuch.networks.peer import facts as peer
from nonsuch.networks.pool import facts as pool
from nonsuch.networks.pool.messages import Hello, Lease, PuzzleForm, Refused, Result, Submit
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.networks.pool.web import rows as pool_rows
from nonsuch.networks.race import facts as race
from nonsuch.networks.race.ledger import Entry
from nonsuch.networks.race.web import rows as race_rows
from nonsuch.networks.race.web.picture import LANES_MAX
from nonsuch.node import Connected, Effect, Emit, Event, Received, Send, Started
from nonsuch.support.basics.confidence_intervals import wilson_interval
from nonsuch.web import fleet, node_reports, rows
from nonsuch.web.observations import Observation, observed_fact
from nonsuch.web.picture import Picture
from nonsuch.web.pictures import chain
from nonsuch.web.rows import About, PoolTotals
from nonsuch.work.presets import liteminer, plain


class Story:
    """A picture and a clock; `check_invariants` after every fact."""

    def __init__(self, network: str) -> None:
        self.picture = Picture(About(network))
        self.now = 100.0

    def tells(self, node: str, fact: object, after: float = 1.0) -> None:
        self.now += after
        self.picture.fold(observed_fact(fact, node, self.now))
        self.picture.check_invariants()
        assert not self.picture.unreadable

    def begins(self, *names: str, role: rows.Role) -> None:
        for name in names:
            self.tells("", fleet.ProcessStarted(name, role))
            self.tells("", fleet.ProcessReady(name))

    def table[R: msgspec.Struct](self, name: str, kind: type[R]) -> dict[str, R]:
        """Its rows, which are all of this kind."""
        found = self.picture.whole()[name]
        return {key: row for key, row in found.items() if isinstance(row, kind)}

    @property
    def nodes(self) -> dict[str, rows.Node]:
        return self.table("nodes", rows.Node)

    @property
    def told(self) -> list[str]:
        return [row.text for row in self.table("told", rows.Told).values()]


# The fleet.


def test_a_node_lives_and_dies() -> None:
    story = Story("gossip")
    states = []
    for fact in (
        fleet.ProcessStarted("a", "gossip", "127.0.0.1:5000", 1e6),
        fleet.ProcessReady("a"),
        fleet.ProcessFrozen("a"),
        fleet.ProcessThawed("a"),
        fleet.NodeCut("a"),
        fleet.NodeMended("a"),
        fleet.ProcessKilled("a"),
        fleet.ProcessStarted("a", "gossip", again=True),
        fleet.ProcessEnded("a", "exit code 2"),
    ):
        story.tells("", fact)
        states.append(story.nodes["a"].state)
    expected = ["starting", "up", "frozen", "up", "cut", "up", "dead", "starting", "dead"]
    assert states == expected
    assert (story.nodes["a"].address, story.nodes["a"].rate) == ("127.0.0.1:5000", 1e6)
    assert story.told[-1] == "a exited unexpectedly: exit code 2"
    assert story.nodes["a"].note == "It does not run: exit code 2"


def test_whatever_a_node_tells_says_that_it_runs() -> None:
    story = Story("race")
    story.tells("", fleet.ProcessStarted("a", "race"))
    story.picture.fold(Observation(200.0, "a", "line", {"text": "Node1 started on port 5000"}))
    assert story.nodes["a"].state == "up"


def test_a_fact_that_comes_late_does_not_raise_the_dead() -> None:
    story = Story("gossip")
    story.begins("a", role="gossip")
    story.tells("", fleet.ProcessKilled("a"))
    story.tells("a", gossip.BlockMined("01", "", 0, ""))
    assert story.nodes["a"].state == "dead"


def test_a_nodes_life_and_its_links_are_two_things() -> None:
    story = Story("peer")
    story.begins("a", "b", "c", role="peer")
    for name in "abc":
        story.tells("", fleet.NodeCut(name))
    assert story.nodes["a"].state == "cut"
    story.tells("", fleet.ProcessKilled("a"))
    story.tells("", fleet.ProcessFrozen("b"))
    # What is mended is reached again where it lives, and nowhere else.
    story.tells("", fleet.NodeMended("a"))
    story.tells("", fleet.Healed())
    states = {name: (row.state, row.cut) for name, row in story.nodes.items()}
    assert states == {"a": ("dead", False), "b": ("frozen", False), "c": ("up", False)}


def test_a_node_that_restarts_or_continues_is_still_cut_off() -> None:
    story = Story("gossip")
    story.begins("a", role="gossip")
    story.tells("", fleet.NodeCut("a"))
    story.tells("", fleet.ProcessFrozen("a"))
    assert (story.nodes["a"].state, story.nodes["a"].cut) == ("frozen", True)
    story.tells("", fleet.ProcessThawed("a"))
    assert story.nodes["a"].state == "cut"
    story.tells("", fleet.ProcessKilled("a"))
    story.tells("", fleet.ProcessStarted("a", "gossip", again=True))
    before = story.told
    story.tells("", fleet.NodeCut("a"))
    assert (story.nodes["a"].state, story.told) == ("cut", before)


def test_what_is_lost_stands_in_what_is_watched() -> None:
    story = Story("gossip")
    story.tells("", fleet.LossSet(0.25))
    assert story.picture.about.loss == 0.25
    story.picture.describe(About("gossip", title="another"))
    assert (story.picture.about.title, story.picture.about.loss) == ("another", 0.25)
    story.tells("", fleet.Healed())
    assert story.picture.about.loss == 0.0


def test_a_rate_is_measured_or_it_is_only_what_a_node_ought_to_have() -> None:
    story = Story("pool")
    story.tells("", fleet.ProcessStarted("miner-1", "miner", rate=1e6))
    assert (story.nodes["miner-1"].rate, story.nodes["miner-1"].measured) == (1e6, False)
    story.tells("miner-1", pool.Worked("j", 0, 500, 0.5))
    assert (story.nodes["miner-1"].rate, story.nodes["miner-1"].measured) == (1000.0, True)
    simulated = Picture(About("gossip", virtual=True))
    simulated.fold(observed_fact(fleet.ProcessStarted("a", "gossip", rate=5.0), "", 1.0))
    assert simulated.board.nodes.rows["a"].measured


def test_a_miner_of_many_slots_is_as_fast_as_all_of_them_together() -> None:
    story = Story("pool")
    story.tells("pool", pool.MinerJoined("m", "127.0.0.1:1", "nonsuch", 1))
    assert (story.nodes["m"].slots, story.nodes["m"].workers) == (1, 0)
    story.tells("pool", pool.MinerChanged("m", 4, 2, 4))
    assert (story.nodes["m"].slots, story.nodes["m"].workers) == (4, 2)
    assert story.told[-1] == "m has 4 slots on 2 workers now."
    story.tells("pool", pool.MinerChanged("Anna 1", 4, 1, 8))  # a phone: one device
    assert story.told[-1] == "Anna 1 has 4 slots now."
    for burst in range(4):
        for shard in range(4):
            start = 4000 * burst + 1000 * shard
            after = 1.997 if shard == 0 else 0.001
            story.tells("m", pool.Worked("j", start, start + 1000, 4.0), after=after)
            if burst:
                assert 1000 <= (story.nodes["m"].rate or 0) <= 3500, "never that of a burst alone"
    assert story.nodes["m"].rate == pytest.approx(2000, rel=0.8)
    story.tells("m", pool.SearchGivenUp("j", 0, 1000, 12.3))
    assert story.told[-1] == "m gave up a worker that made no progress for 12 s."
    story.tells("pool", pool.MinerChanged("m", 0, 0, 0))
    assert story.told[-1] == "m has no workers."
    story.tells("pool", pool.MinerJoined("m", "127.0.0.1:2", "nonsuch", 1))
    assert story.nodes["m"].slots == 1


def test_a_picture_has_a_thousand_nodes_and_the_dead_make_room() -> None:
    picture = Picture(About("pool"))
    for number in range(1_500):
        picture.fold(observed_fact(fleet.ProcessStarted(f"m{number}", "miner"), "", 1.0))
        if number % 2:
            picture.fold(observed_fact(fleet.ProcessKilled(f"m{number}"), "", 1.0))
    picture.check_invariants()
    assert len(picture.whole()["nodes"]) == 1_024
    assert {f"m{number}" for number in range(0, 1_500, 2)} <= picture.whole()["nodes"].keys()


def test_during_a_split_the_summary_names_the_winner() -> None:
    network = Simulation("gossip", nodes=2)
    network.run(100)
    network.cut("node-2")
    network.run(600)
    while len({row["height"] for row in network.nodes()}) == 1:
        network.run(10)
    winner = max(network.nodes(), key=lambda row: row["height"])["name"]
    forecast = f"The branch of {winner} has the most work, and would win."
    assert network.summary().endswith(f"blocks stale. {forecast}")
    network.mend("node-2")
    network.run(100)
    assert network.summary().endswith("blocks stale.")


# A pool.

JOB = "j"
MESSAGE = "Your transaction data"


def pool_story() -> Story:
    story = Story("pool")
    story.begins("pool", role="pool")
    story.begins("miner-1", "miner-2", role="miner")
    for count, name in enumerate(("miner-1", "miner-2"), 1):
        story.tells("pool", pool.MinerJoined(name, f"127.0.0.1:{count}", "nonsuch", count))
    return story


def shards(story: Story) -> list[tuple[int | str, int | str, str, str]]:
    table = story.table("shards", pool_rows.Shard).values()
    return sorted((row.start, row.stop, row.state, row.node) for row in table)


def test_a_job_is_shared_searched_and_answered() -> None:
    story = pool_story()
    # The first lease leaves before the job is on disk and told of.
    story.tells("miner-1", pool.ShardTaken(JOB, 0, 500))
    story.tells("pool", pool.JobAccepted(JOB, 0, 999, 2, MESSAGE, "liteminer"))
    story.tells("miner-2", pool.ShardTaken(JOB, 500, 999))
    assert shards(story) == [(0, 500, "leased", "miner-1"), (500, 999, "leased", "miner-2")]
    story.tells("miner-1", pool.Worked(JOB, 0, 500, 0.5))
    proof = min(map(liteminer(MESSAGE.encode()).prove, range(500)), key=lambda each: each.merit)
    story.tells("pool", pool.BestImproved(JOB, proof.nonce, proof.hexdigest))
    job = story.table("jobs", pool_rows.Job)[JOB]
    assert (job.message, job.total, job.done, job.state) == (MESSAGE, 1000, 500, "running")
    assert (job.best_nonce, job.best_hash) == (proof.nonce, proof.hexdigest)
    assert story.nodes["miner-1"].rate == 1000.0
    assert {row.rate for row in story.table("rates", rows.Rate).values()} == {1000.0}
    story.tells("miner-2", pool.Worked(JOB, 500, 999, 0.5))
    story.tells("pool", pool.JobFinished(JOB, proof.nonce, 1000, 3.0, proof.hexdigest))
    assert (job.state, job.done, job.nonce, job.verified) == ("done", 1000, proof.nonce, True)
    assert story.told[-1] == (
        f"Job '{MESSAGE}' has its answer after 1,000 nonces in 3.0 s: nonce {proof.nonce}."
    )


@pytest.mark.parametrize("order", [1, -1], ids=["pool first", "client first"])
@pytest.mark.parametrize(
    ("preset", "hashed", "received", "verified"),
    [
        ("liteminer", 7, [7], True),
        ("liteminer", 8, [], False),
        ("liteminer", 8, [7], False),
        ("liteminer", 7, [8], False),
        ("", 7, [7], True),
        ("", 7, [8], False),
        ("", 7, [None], False),
        ("", 7, [], False),
    ],
)
def test_an_answer_is_verified_only_if_its_reports_agree(order, preset, hashed, received, verified):
    story = pool_story()
    story.tells("pool", pool.JobAccepted(JOB, 0, 999, 2, MESSAGE, preset))
    digits = liteminer(MESSAGE.encode()).prove(hashed).hexdigest
    reports = [("pool", pool.JobFinished(JOB, 7, 1000, 3.0, digits))]
    reports += [("client", pool.Answered(JOB, nonce, 1000, 3.0)) for nonce in received]
    for node, fact in reports[::order]:
        story.tells(node, fact)
    assert story.table("jobs", pool_rows.Job)[JOB].verified == verified


def test_a_nonce_from_an_alphabet_is_shown_as_its_characters() -> None:
    story = pool_story()
    story.tells("pool", pool.BestImproved(JOB, 9, "ab" * 32, "01" * 32, "a\n"))
    job = story.table("jobs", pool_rows.Job)[JOB]
    assert (job.characters, job.prefers_low) == (r"'a\n'", False)
    story.tells("pool", pool.JobFinished(JOB, 7, 1000, 3.0, "ac" * 32, "ah"))
    assert job.characters == "'ah'"
    assert story.told[-1].endswith(": nonce 'ah'.")


def test_a_miner_is_killed_and_its_leases_go_back() -> None:
    story = pool_story()
    story.tells("pool", pool.JobAccepted(JOB, 0, 999, 2, MESSAGE, "liteminer"))
    story.tells("miner-2", pool.ShardTaken(JOB, 0, 500))
    story.tells("", fleet.ProcessKilled("miner-2"))
    assert story.told[-1] == "miner-2 was killed."
    story.tells("pool", pool.LeaseLost("miner-2", "left", JOB, 0, 500))
    story.tells("pool", pool.LeaseLost("miner-2", "left", JOB, 500, 999))
    story.tells("pool", pool.MinerLeft("miner-2", "connection lost", 2, 1))
    sentence = "miner-2 was killed: its 2 leases went back into the queue."
    assert story.told[-1] == sentence
    assert {state for _, _, state, _ in shards(story)} == {"returned"}
    # A stranger's miner that leaves is told of by the pool alone.
    story.tells("pool", pool.MinerJoined("elsewhere", "10.0.0.1:1", "LiteMiner", 2))
    story.tells("pool", pool.MinerLeft("elsewhere", "bye", 1, 1))
    assert story.told[-1] == "elsewhere left the pool (bye), and leases went back into the queue."
    assert story.nodes["elsewhere"].state == "left"


def test_nonces_that_were_taken_back_keep_the_name_of_the_miner_that_lost_them() -> None:
    story = pool_story()
    story.tells("pool", pool.JobAccepted(JOB, 0, 999, 2, MESSAGE, "liteminer"))
    story.tells("pool", pool.LeaseLost("miner-2", "left", JOB, 100, 300))
    story.tells("pool", pool.LeaseLost("miner-3", "cheated", JOB, 500, 600))
    for start, stop in ((0, 200), (200, 400), (500, 600)):
        story.tells("miner-1", pool.ShardTaken(JOB, start, stop))
        story.tells("miner-1", pool.Worked(JOB, start, stop, 0.1))
    table = story.table("shards", pool_rows.Shard).values()
    assert {(row.state, row.node) for row in table} == {("done", "miner-1")}
    assert sorted((row.start, row.stop, row.lost_by, row.lied) for row in table) == [
        (0, 100, "", False),
        (100, 200, "miner-2", False),
        (200, 300, "miner-2", False),
        (300, 400, "", False),
        (500, 600, "miner-3", True),
    ]


def test_a_cheat_is_caught_and_its_work_done_again() -> None:
    story = pool_story()
    story.tells("pool", pool.JobAccepted(JOB, 0, 999, 2, MESSAGE, "liteminer"))
    story.tells("miner-2", pool.Worked(JOB, 0, 500, 0.1))
    story.tells("miner-1", pool.Worked(JOB, 500, 999, 0.1))
    story.tells("pool", pool.AuditPassed("miner-1", "miner-2", JOB, 500, 999))
    story.tells("pool", pool.AuditFailed("miner-2", "miner-1", JOB, 0, 500, 17))
    story.tells("pool", pool.ShardVoided("miner-2", JOB, 0, 500))
    story.tells("pool", pool.Cheated("miner-2", "x", "left out 17 shares", 0, 17.0, 1, 500))
    assert shards(story) == [(0, 500, "redone", "miner-2"), (500, 999, "audited", "miner-1")]
    assert story.table("jobs", pool_rows.Job)[JOB].done == 499
    assert [audit.passed for audit in story.table("audits", pool_rows.Audit).values()] == [
        True,
        False,
    ]
    assert story.told[-2:] == [
        "miner-1 scanned nonces 0–499 again: miner-2 had left out 17 shares.",
        "miner-2 was caught cheating: left out 17 shares;"
        " 500 nonces that it reported are searched again.",
    ]


class Deceived:
    """A pool's core, and a miner that lies: told of in the order in which they tell it."""

    def __init__(self, story: Story) -> None:
        self.story = story
        self.core = Pool(PoolSettings(audit_fraction=0), random.Random(0))
        self.connections = 1
        self.lease: Lease | None = None
        self.happens(Started())
        self.happens(Connected(1, "client:1", "nonsuch"))
        self.happens(Received(1, Hello("client")))
        job = Submit(JOB, PuzzleForm.of(plain(b"a job ")), 0, 10**6, None)
        self.happens(Received(1, job))

    def happens(self, event: Event) -> None:
        for effect in self.core.handle(event, self.story.now):
            self.comes_of_it(effect)

    def comes_of_it(self, effect: Effect) -> None:
        match effect:
            case Emit(fact=fact):
                self.story.tells("pool", fact)
            case Send(message=Lease() as lease):
                self.lease = lease
            case Send(message=Refused(reason=reason, final=final)):
                self.story.tells("miner-2", pool.PoolRefused(reason, final))
            case _:
                pass

    def is_lied_to(self) -> None:
        """The miner comes, and its first result has a nonce that is not of its lease."""
        self.connections += 1
        self.happens(Connected(self.connections, f"liar:{self.connections}", "nonsuch"))
        self.happens(Received(self.connections, Hello("miner", name="miner-2")))
        assert self.lease is not None
        stop = self.lease.start + self.lease.count
        self.happens(Received(self.connections, Result(self.lease.lease, stop, (stop + 7,))))


def test_what_comes_of_a_cheat_is_told_once() -> None:
    story = Story("pool")
    deceived = Deceived(story)
    deceived.is_lied_to()
    joined, caught = story.told[-2:]
    assert joined == "miner-2 joined the pool, which has 1 miner now."
    assert caught.startswith("miner-2 was caught cheating: ")
    facts = story.picture.facts
    assert (facts["peer dropped"], facts["pool refused"], facts["cheated"]) == (1, 1, 1)
    story.tells("pool", pool.PeerDropped("y", "silent for 5 s"))
    assert story.told[-1] == "pool closed a connection: silent for 5 s."


def test_a_liar_that_comes_back_is_counted_and_fills_no_page() -> None:
    story = Story("pool")
    deceived = Deceived(story)
    before = len(story.told)
    for _ in range(5):
        deceived.is_lied_to()
        story.tells("miner-2", pool.ConnectionLost("the pool hung up"), after=0.1)
    joined, caught = story.told[before:]
    assert joined == "miner-2 joined the pool 5 times."
    assert caught.startswith("miner-2 was caught cheating 5 times; the last: ")
    assert story.nodes["miner-2"].note == "It was excluded from the pool for cheating."
    story.tells("pool", pool.MinerJoined("miner-2", "10.0.0.1:1", "nonsuch", 1))
    assert story.nodes["miner-2"].note == ""
    story.tells("miner-2", pool.ConnectionLost("the pool hung up"))
    assert story.told[-1] == "miner-2 lost the pool: the pool hung up."


def test_the_number_of_nodes_is_told_if_one_joins_and_not_if_several_do() -> None:
    story = Story("pool")
    for count in range(1, 5):
        story.tells("pool", pool.MinerJoined(f"m{count}", f"x:{count}", "nonsuch", count), after=1)
        if count == 1:
            assert story.told == ["m1 joined the pool, which has 1 miner now."]
    assert story.told == ["4 miners joined the pool."]


def test_what_goes_on_ends_with_the_pool() -> None:
    story = pool_story()
    story.tells("", fleet.ProcessKilled("pool"))
    for name in ("miner-1", "miner-2"):
        story.tells(name, pool.ConnectionLost("connection reset"))
    story.tells("", fleet.ProcessStarted("pool", "pool", again=True))
    story.tells("pool", pool.MinerJoined("miner-1", "127.0.0.1:1", "nonsuch", 1))
    assert story.told[-5:] == [
        "miner-1 and miner-2 joined the pool.",
        "pool was killed.",
        "miner-1 and miner-2 lost the pool: connection reset.",
        "pool was started again.",
        "miner-1 joined the pool, which has 1 miner now.",
    ]


def test_a_lease_that_is_told_of_late_does_not_undo_what_is_done() -> None:
    story = pool_story()
    story.tells("miner-1", pool.Worked(JOB, 0, 500, 0.5))
    story.tells("miner-2", pool.ShardTaken(JOB, 0, 500))
    story.tells("pool", pool.LeaseLost("miner-2", "frozen", JOB, 0, 500))
    assert shards(story) == [(0, 500, "done", "miner-1")]


def test_a_number_that_a_browser_would_round_is_a_text() -> None:
    story = pool_story()
    last = 2**64 - 2
    story.tells("pool", pool.JobAccepted(JOB, 0, last, 2, MESSAGE, "liteminer"))
    assert story.table("jobs", pool_rows.Job)[JOB].last == str(last)


def test_the_shards_of_the_latest_jobs_are_shown() -> None:
    story = pool_story()
    for number in range(400):
        name = f"job-{number}"
        story.tells("pool", pool.JobAccepted(name, 0, 999, 2, MESSAGE, "liteminer"))
        story.tells("miner-1", pool.Worked(name, 0, 999, 0.5))
        story.tells("pool", pool.JobFinished(name, 7, 1000, 3.0, ""))
    assert len(story.table("jobs", pool_rows.Job)) == 350
    assert {row.job for row in story.table("shards", pool_rows.Shard).values()} == {
        f"job-{number}" for number in range(392, 400)
    }
    # What is told of one that has gone does not bring it back.
    story.tells("miner-1", pool.Worked("job-0", 0, 999, 0.5))
    assert "job-0" not in story.table("jobs", pool_rows.Job)


def test_the_time_left_fits_the_speed_from_the_first_shards_on() -> None:
    """Two miners, each with 100 nonces a second, end their first shards almost together."""
    story = pool_story()
    story.tells("pool", pool.JobAccepted(JOB, 0, 9_999, 2, MESSAGE, "liteminer"))
    story.tells("miner-1", pool.Worked(JOB, 0, 100, 1.0))
    story.tells("miner-2", pool.Worked(JOB, 100, 200, 1.0), after=0.01)
    assert story.table("jobs", pool_rows.Job)[JOB].seconds_left is None
    story.tells("client", pool.Progressed(JOB, 1_000, 10_000, 200.0, 2, None))
    assert story.table("jobs", pool_rows.Job)[JOB].seconds_left == 45.0
    # The pool has hashed a single nonce of this one.
    story.tells("pool", pool.JobAccepted("b", 0, 9_999, 2, MESSAGE, "liteminer"))
    story.tells("client", pool.Progressed("b", 1, 10_000, 10.0, 2, None))
    assert story.table("jobs", pool_rows.Job)["b"].seconds_left is None


def test_many_jobs_that_students_withdraw_do_not_remove_an_answer() -> None:
    story = pool_story()
    story.tells("pool", pool.JobAccepted(JOB, 0, 999, 2, MESSAGE, "liteminer"))
    story.tells("pool", pool.JobFinished(JOB, 7, 1000, 3.0, "00" * 32))
    for number in range(300):
        story.tells("pool", pool.JobAccepted(f"job-{number}", 0, 999, 2, MESSAGE, "liteminer"))
        story.tells("pool", pool.JobEnded(f"job-{number}", "a client withdrew it"))
    assert story.table("jobs", pool_rows.Job)[JOB].hash == "00" * 32


# A chain.


def mined(story: Story, node: str, name: str, parent: str, height: int, others: str = "") -> None:
    """A node finds a block; others take it as their tip."""
    story.tells(node, gossip.BlockMined(name, parent, height, f"data {name}"))
    for other in others.split():
        fact = gossip.BlockAccepted(name, parent, height, f"data {name}", node, True)
        story.tells(other, fact, after=0.1)


def best(story: Story, *names: str) -> list[bool]:
    blocks = story.table("blocks", rows.Block)
    return [blocks[name].best for name in names]


def test_a_block_spreads_and_a_branch_wins() -> None:
    story = Story("gossip")
    story.begins("a", "b", "c", role="gossip")
    mined(story, "a", "00", "", 0, "b c")
    mined(story, "a", "a1", "00", 1, "b")
    row = story.table("blocks", rows.Block)["a1"]
    assert (row.miner, row.parent, row.seen, row.best, row.data) == ("a", "00", 2, True, "data a1")
    assert row.t50 == pytest.approx(0.1)
    assert row.t90 is None
    # c had found another one, and goes on from there; the others go over.
    mined(story, "c", "c1", "00", 1)
    assert best(story, "a1", "c1") == [True, False]  # In a tie, the first branch stays.
    mined(story, "c", "c2", "c1", 2)
    assert best(story, "a1", "c1", "c2") == [False, True, True]
    story.tells("a", gossip.BlockAccepted("c1", "00", 1, "", "c", False))
    story.tells("a", gossip.BlockAccepted("c2", "c1", 2, "", "c", True))
    story.tells("a", gossip.Reorganised(1, 2, 0, "c2", 2))
    assert best(story, "00", "a1", "c1", "c2") == [True, False, True, True]
    assert story.nodes["a"].tip == "c2"
    assert [(node.mined, node.kept) for node in story.nodes.values()] == [(1, 0), (0, 0), (2, 2)]
    assert story.nodes["c"].share == 1.0
    low, high = wilson_interval(2, 2)
    assert (story.nodes["c"].share_low, story.nodes["c"].share_high) == (low, high)
    (reorg,) = story.table("reorgs", rows.Reorg).values()
    assert (reorg.node, reorg.left, reorg.joined, reorg.fork_height) == ("a", 1, 2, 0)
    assert story.told[-1] == (
        "a reorganised to another branch at height 0: 1 block removed, 2 added."
    )


def test_a_reorganisation_counts_the_blocks_of_its_whole_download() -> None:
    story = Story("peer")
    story.begins("B", role="peer")
    story.tells("B", peer.Reorganised(7, 7, 20, "b27", 27, in_download=True))
    story.tells("B", peer.Synchronised(32, 52, 0.1, "A"))
    story.tells("B", peer.Synchronised(2, 54, 0.1, "A"))
    assert story.told[-3:] == [
        "B reorganised to another branch at height 20: 7 blocks removed.",
        "B caught up with the others: 7 blocks removed, 32 added.",
        "B caught up with the others.",
    ]
    (reorg,) = story.table("reorgs", rows.Reorg).values()
    assert (reorg.joined, reorg.height, reorg.further) == (7, 27, 25)


def test_the_page_of_one_peer_names_a_payment_that_it_has_not_followed() -> None:
    story = Story("peer")
    story.picture = Picture(About("peer", reporter="B"))
    story.tells("B", peer.PaymentDropped("ab", "Alice pays Bob 30", "a rival has won"))
    story.tells("B", peer.PaymentReturned("ab", "Alice pays Bob 30", 1))
    assert story.told == [
        "B dropped the payment 'Alice pays Bob 30': a rival has won.",
        "B took back the payment 'Alice pays Bob 30' into its mempool.",
    ]


def test_a_transaction_in_a_stale_block_is_not_announced_as_mined() -> None:
    story = Story("peer")
    story.picture = Picture(About("peer", reporter="B"))
    story.tells("B", peer.TransactionAccepted("anna1234", "tea", 1, "", "ab", from_client=True))
    for best in (False, True):
        story.tells("B", peer.BlockContent("b1", 1, "00", 5, "tea", ("ab",), best=best))
        assert (story.told[-1] == "Your transaction 1 is in block 1 of B.") == best


def test_a_dead_node_does_not_decide_which_chain_is_best() -> None:
    story = Story("gossip")
    story.begins("a", "b", "c", role="gossip")
    mined(story, "a", "00", "", 0, "b c")
    mined(story, "a", "a1", "00", 1, "b")
    mined(story, "c", "c1", "00", 1)
    for name in ("a", "b"):
        story.tells("", fleet.ProcessKilled(name))
    assert best(story, "00", "a1", "c1") == [True, False, True]


def test_a_block_whose_parent_is_not_told_stands_on_the_tip() -> None:
    # Peers of other programs tell no parents.
    story = Story("peer")
    story.begins("a", "b", role="peer")
    for node in ("a", "b"):
        story.picture.fold(Observation(1.0, node, "block accepted", {"block": "01", "height": 1}))
    values: dict[str, object] = {"block": "02", "height": 2, "nonce": 7}
    story.picture.fold(Observation(2.0, "a", "block mined", values))
    blocks = story.table("blocks", rows.Block)
    assert (blocks["02"].parent, blocks["02"].miner) == ("01", "a")
    assert best(story, "01", "02") == [True, True]
    story.picture.check_invariants()


def test_a_block_that_was_best_before_its_finder_was_known_counts() -> None:
    story = Story("peer")
    story.begins("a", "b", role="peer")
    for node in "ab":
        story.tells(node, peer.BlockAccepted("01", "00", 1, "x"))
    assert best(story, "01") == [True]
    story.tells("a", peer.BlockMined("01", "00", 1, 7))
    row = story.nodes["a"]
    assert (row.mined, row.kept, row.share) == (1, 1, 1.0)


def test_in_a_tie_the_rival_branch_is_undecided_until_the_next_block() -> None:
    story = Story("gossip")
    story.begins("a", "b", role="gossip")
    mined(story, "a", "root", "", 0, "b")

    def state() -> tuple[list[str], str, int, int]:
        undecided = [key for key, row in story.table("blocks", rows.Block).items() if row.undecided]
        counts = story.picture.part.summary().split("; ")[1].split(".")[0]
        svg = story.picture.part.drawn("", None)
        assert ("Pale blocks are undecided" in svg) == bool(undecided)
        return undecided, counts, svg.count('opacity="0.35"'), svg.count("stroke-dasharray")

    mined(story, "a", "a1", "root", 1)
    mined(story, "b", "b1", "root", 1)
    assert state() == (["b1"], "0 of 3 blocks stale, 1 undecided", 1, 0)
    mined(story, "a", "a2", "a1", 2)
    assert state() == ([], "1 of 4 blocks stale", 0, 1)
    mined(story, "b", "b2", "b1", 2)
    assert state() == (["b1", "b2"], "0 of 5 blocks stale, 2 undecided", 2, 0)
    mined(story, "b", "b3", "b2", 3)
    assert state() == ([], "2 of 6 blocks stale", 0, 2)
    story.tells("", fleet.ProcessKilled("b"))  # Its branch would still win.
    assert state() == (["b1", "b2", "b3"], "0 of 6 blocks stale, 3 undecided", 3, 0)


def test_a_higher_branch_with_less_work_is_stale_also_after_its_peer_has_left_it() -> None:
    story = Story("peer")
    story.begins("a", "b", role="peer")
    for name, parent, height, work in [("a1", "0", 1, 9), ("b1", "0", 1, 2), ("b2", "b1", 2, 4)]:
        mined(story, name[0], name, parent, height)
        story.tells(name[0], peer.TipMoved(name, height, 0, work=work))
    for tip in (peer.TipMoved("b2", 2, 0, work=4), peer.TipMoved("a1", 1, 0, work=9)):
        story.tells("b", tip)
        totals = story.table("block_totals", rows.BlockTotals)["totals"]
        assert (totals.stale, totals.undecided) == (2, 0)


def test_the_branch_of_a_cheat_is_never_undecided() -> None:
    story = Story("gossip")
    story.begins("a", role="gossip")
    story.tells("", fleet.ProcessStarted("liar", "gossip", lies=True))
    mined(story, "a", "root", "", 0, "liar")
    mined(story, "liar", "forged", "root", 1)
    row = story.table("blocks", rows.Block)["forged"]
    assert (row.best, row.undecided) == (False, False)


def test_a_drawing_names_the_nodes_that_are_behind_its_first_block() -> None:
    story = Story("gossip")
    story.begins("a", "b", "c", "d", role="gossip")
    for height in range(50):
        others = "b c d" if height < 3 else "c" if height < 9 else ""
        mined(story, "a", f"block {height}", f"block {height - 1}", height, others)
    story.tells("", fleet.ProcessKilled("d"))
    story.picture.part.settle()
    drawn = story.picture.part.drawn
    assert "Before the first of these blocks: b at height 2, and 1 other node." in drawn("", None)
    assert "blocks: b at height 2.<" in drawn("", range(8, 20))
    assert "Before" not in drawn("", range(2, 20))


def test_stale_blocks_are_counted_though_their_rows_have_gone(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(chain, "BLOCKS_MAX", 10)
    story = Story("gossip")
    story.begins("a", "b", "c", role="gossip")
    mined(story, "a", "best 0", "", 0, "b c")
    for height in range(1, 41):
        mined(story, "a", f"best {height}", f"best {height - 1}", height, "b c")
        if not height % 4:
            side = gossip.BlockAccepted(f"x {height}", f"best {height - 1}", height, "", "d", False)
            story.tells("b", side)
    totals = story.table("block_totals", rows.BlockTotals)["totals"]
    assert (totals.blocks, totals.stale, totals.undecided) == (51, 9, 1)  # The last one ties.
    assert len(story.table("blocks", rows.Block)) == 10


def test_a_wilson_interval_is_that_of_the_textbook() -> None:
    # Newcombe, Statistics in Medicine 17 (1998), table I: 81 of 263, and 0 of 20.
    assert wilson_interval(81, 263) == pytest.approx((0.2553, 0.3662), abs=5e-5)
    assert wilson_interval(0, 20) == pytest.approx((0.0, 0.1611), abs=5e-5)


# A race.


def test_a_race_has_a_lane_for_each_node_and_one_winner() -> None:
    story = Story("race")
    story.begins("Node1", "Node2", "Node3", role="race")
    for node in ("Node1", "Node2", "Node3"):
        story.tells(node, race.TransactionReceived("pay", "127.0.0.1:1", 1))
    story.tells("Node1", race.PowStarted("pay", 1, 105.5))
    story.tells("Node2", race.PowStarted("pay", 1, 105.6))
    story.tells("Node1", race.PowCompleted("pay", 1, 4711, "0000ab", 0.25, 105.75))
    story.tells("Node1", race.RaceWon("pay", 1))
    entry = Entry("Node1", "pay", 4711, "0000ab", 0.25, "then", "now")
    story.tells("Node1", race.LedgerUpdated(entry))
    story.tells("keeper", race.EntryKept(entry))  # The same entry, as a simulated keeper tells it.
    assert (len(story.table("ledger", Entry)), story.nodes["Node1"].kept) == (1, 1)
    story.tells("Node2", race.RaceStopped("pay", 1, "Node1", 0.2, 105.8))
    row = story.table("races", race_rows.Race)["pay#1"]
    assert (row.winner, row.nonce, row.hash) == ("Node1", 4711, "0000ab")
    states = {name: lane.state for name, lane in row.lanes.items()}
    assert states == {"Node1": "won", "Node2": "stopped", "Node3": "waiting"}
    assert row.lanes["Node1"].completed == 105.75
    assert list(story.table("ledger", Entry).values()) == [entry]
    assert story.told[-1] == "Node1 won the race for 'pay' with nonce 4,711."


def test_the_lane_moves_if_its_race_ends_with_another_number() -> None:
    story = Story("race")
    story.begins("Node1", "Node2", role="race")
    story.tells("Node1", race.RaceWon("pay", 1))
    story.tells("Node2", race.PowStarted("pay", 1, 105.5))
    story.tells("Node2", race.PowCompleted("pay", 1, 4711, "0000ab", 0.25, 105.75))
    story.tells("Node2", race.RaceWon("pay", 2))
    first, second = story.table("races", race_rows.Race).values()
    assert (first.winner, [*first.lanes]) == ("Node1", ["Node1"])
    assert (second.winner, second.nonce, second.lanes["Node2"].completed) == ("Node2", 4711, 105.75)


def test_a_text_that_comes_too_late_marks_its_lane_and_is_explained() -> None:
    story = Story("race")
    story.begins("Node1", "Node2", role="race")
    story.tells("Node2", race.TransactionLate("pay", "127.0.0.1:1", 7, "Node1", 105.4))
    story.tells("Node2", race.PowStarted("pay", 3, 105.5))
    story.tells("Node2", race.RaceStopped("pay", 3, "Node1", 0.0, 105.5))
    (row,) = story.table("races", race_rows.Race).values()
    assert (row.k, row.winner, row.lanes["Node2"].is_late) == (3, "Node1", True)
    assert story.told[-1].startswith(
        "Node2 got 'pay' too late: Node1 has won this race, in entry 7"
    )


def test_the_lane_of_a_frozen_node_halts_until_it_is_thawed() -> None:
    story = Story("race")
    story.begins("Node1", role="race")
    story.tells("Node1", race.PowStarted("pay", 1, story.now))
    lane = story.table("races", race_rows.Race)["pay#1"].lanes["Node1"]
    story.tells("", fleet.ProcessFrozen("Node1"))
    assert lane.halted == story.now
    story.tells("", fleet.ProcessThawed("Node1"))
    assert lane.halted is None


def wins(story: Story, node: str, text: str, number: int) -> None:
    story.tells(node, race.PowStarted(text, number, story.now))
    story.tells(node, race.RaceWon(text, number))
    entry = Entry(node, text, number, "0000ab", 0.25, "then", "now")
    story.tells(node, race.LedgerUpdated(entry))


def test_wins_only_grow_though_old_races_have_no_row() -> None:
    story = Story("race")
    for number in range(1, 251):
        wins(story, "Node1" if number % 5 else "Node2", "pay", number)
    totals = story.table("race_totals", race_rows.RaceTotals)["totals"]
    assert (totals.races, totals.entries) == (250, 250)
    assert {name: row.kept for name, row in story.nodes.items()} == {"Node1": 200, "Node2": 50}
    assert (len(story.table("races", race_rows.Race)), len(story.table("ledger", Entry))) == (
        100,
        200,
    )


def test_wins_are_one_sentence_until_something_else_is_told() -> None:
    story = Story("race")
    wins(story, "Node1", "pay", 1)
    wins(story, "Node2", "pay", 2)
    assert story.told == ["2 races were won; the last: Node2 won the race for 'pay'."]
    story.tells("", fleet.ProcessKilled("Node2"))
    for number in range(3, 400):
        wins(story, "Node1", "pay", number)
    assert story.told == [
        "2 races were won; the last: Node2 won the race for 'pay'.",
        "Node2 was killed.",
        "397 races were won; the last: Node1 won the race for 'pay'.",
    ]
    assert [*story.table("told", rows.Told).values()][-1].last == "Node1 won the race for 'pay'."


def test_the_node_that_reports_joining_nodes_is_the_keeper() -> None:
    story = Story("race")
    story.begins("keeper", "Node1", role="race")
    story.tells("keeper", race.NodeJoined("Node1", "127.0.0.1:1", 1))
    assert (story.nodes["keeper"].role, story.nodes["Node1"].role) == ("keeper", "race")
    story.tells("", fleet.ProcessKilled("keeper"))
    story.tells("", fleet.ProcessStarted("keeper", "race", again=True))
    assert story.nodes["keeper"].role == "keeper"


def test_a_node_that_counts_from_another_number_gets_its_lane_there() -> None:
    story = Story("race")
    story.tells("Node1", race.TransactionReceived("pay", "127.0.0.1:1", 1))
    received = story.now
    story.tells("Node1", race.PowStarted("pay", 5, 110.0))
    (row,) = story.table("races", race_rows.Race).values()
    assert (row.k, row.lanes["Node1"].received) == (5, received)
    story.tells("Node1", race.TransactionReceived("pay", "127.0.0.1:1", 1))
    assert "pay#6" in story.table("races", race_rows.Race)


def test_a_lane_that_moves_leaves_the_others_of_its_race() -> None:
    story = Story("race")
    for name in ("Node1", "Node2"):
        story.tells(name, race.TransactionReceived("pay", "127.0.0.1:1", 1))
    story.picture.take()
    story.tells("Node1", race.PowStarted("pay", 5, 110.0))
    changed = story.picture.take().set["races"]
    assert {key: list(getattr(row, "lanes")) for key, row in changed.items()} == {  # noqa: B009
        "pay#1": ["Node2"],
        "pay#5": ["Node1"],
    }


def test_a_race_of_a_crowd_has_some_lanes_and_its_winner() -> None:
    story = Story("race")
    for number in range(LANES_MAX + 2):
        story.tells(f"Node{number}", race.TransactionReceived("pay", "127.0.0.1:1", 1))
    story.tells(f"Node{LANES_MAX + 1}", race.PowCompleted("pay", 1, 7, "00ab", 2.0, 200.0))
    story.tells(f"Node{LANES_MAX + 1}", race.RaceWon("pay", 1))
    (row,) = story.table("races", race_rows.Race).values()
    assert (len(row.lanes), row.winner) == (LANES_MAX, f"Node{LANES_MAX + 1}")
    assert row.lanes[f"Node{LANES_MAX + 1}"].started == 198.0


def test_long_texts_are_cut_and_still_told_apart() -> None:
    story = Story("race")
    for end in ("a", "b"):
        story.tells("Node1", race.TransactionReceived("x" * 60_000 + end, "127.0.0.1:1", 1))
    keys = list(story.table("races", race_rows.Race))
    assert len(set(keys)) == 2
    assert max(map(len, keys)) < 300


# A coordinator.


def test_rounds_are_won_and_an_address_gets_a_name() -> None:
    story = Story("coordinator")
    story.begins("hub", role="coordinator")
    story.begins("agent-1", "agent-2", role="agent")
    for count, port in enumerate((1, 2), 1):
        story.tells("hub", coordinator.AgentJoined(f"127.0.0.1:{port}", count))
    story.tells("agent-1", coordinator.Solved("b0", 7, 0.5))
    story.tells("hub", coordinator.BlockAccepted("b0", 0, 7, "127.0.0.1:1", 1.5))
    # This time the coordinator is read first.
    story.tells("hub", coordinator.BlockAccepted("b1", 1, 8, "127.0.0.1:2", 1.5))
    table = story.table("rounds", coordinator_rows.Round)
    assert table["1"].winner == "127.0.0.1:2"
    story.tells("agent-2", coordinator.Solved("b1", 8, 0.5))
    story.tells("hub", coordinator.AnswerStale("127.0.0.1:1", 1))
    story.tells("hub", coordinator.AnswerRefused("127.0.0.1:1", "version", "version 9, not 4"))
    assert [(row.winner, row.hash, row.header) for row in table.values()] == [
        ("agent-1", "b0", ""),
        ("agent-2", "b1", "b0"),
        (None, None, "b1"),
    ]
    assert (table["1"].answers, table["1"].stale, table["2"].refused) == (2, 1, 1)
    agents = story.table("agents", coordinator_rows.Agent)
    assert sorted(agents) == ["agent-1", "agent-2"]
    assert (agents["agent-1"].accepted, agents["agent-1"].stale) == (1, 1)
    # It comes back on another connection, and what it did there is its own.
    story.tells("hub", coordinator.AgentLeft("127.0.0.1:1", "lost", 1))
    story.tells("hub", coordinator.AgentJoined("127.0.0.1:3", 2))
    story.tells("hub", coordinator.BlockAccepted("b2", 2, 9, "127.0.0.1:3", 1.5))
    story.tells("agent-1", coordinator.Solved("b2", 9, 0.5))
    agents = story.table("agents", coordinator_rows.Agent)
    assert sorted(agents) == ["agent-1", "agent-2"]
    assert (agents["agent-1"].accepted, agents["agent-1"].address) == (2, "127.0.0.1:3")
    assert story.nodes["agent-1"].share == pytest.approx(2 / 3)
    assert (story.nodes["hub"].tip, story.nodes["hub"].height) == ("b2", 2)


def test_the_table_and_the_sentence_have_the_same_time() -> None:
    story = Story("coordinator")
    story.begins("hub", role="coordinator")
    story.tells("hub", coordinator.AgentJoined("127.0.0.1:1", 1), after=5.0)
    story.tells("hub", coordinator.BlockAccepted("b0", 0, 7, "127.0.0.1:1", 9.5), after=2.0)
    row = story.table("rounds", coordinator_rows.Round)["0"]
    assert row.solved is not None
    assert row.solved - row.at == 9.5
    assert story.told[-1] == "127.0.0.1:1 solved block 0, after 9.5 s."
    story.tells("hub", coordinator.BlockAccepted("b1", 1, 7, "127.0.0.1:1", 0.0034))
    assert story.told[-1].endswith("127.0.0.1:1 solved block 1, after 0.003 s.")


def test_rounds_are_counted_though_their_rows_have_gone_and_faults_stay_on_the_page() -> None:
    story = Story("coordinator")
    for count in (1, 2):
        story.tells("hub", coordinator.AgentJoined(f"127.0.0.1:{count}", count))
    assert story.told == ["127.0.0.1:1 and 127.0.0.1:2 joined."]
    for height in range(400):
        fact = coordinator.BlockAccepted(f"b{height}", height, 7, "127.0.0.1:1", 0.5)
        story.tells("hub", fact)
        story.tells("hub", coordinator.AnswerStale("127.0.0.1:2", height))
        if not height % 100:
            reason = f"version {height}, not 4"
            story.tells("hub", coordinator.AnswerRefused("127.0.0.1:2", "version", reason))
    totals = story.table("round_totals", coordinator_rows.RoundTotals)["totals"]
    assert (totals.solved, totals.stale, totals.refused) == (400, 400, 4)
    assert (totals.answers, totals.agents) == (804, 2)
    assert len(story.table("rounds", coordinator_rows.Round)) == 200
    refused = [text for text in story.told if "sent an invalid answer" in text]
    assert len(refused) == 4
    assert len(story.told) == 10
    assert story.told[-1] == (
        "99 blocks were solved; the last: 127.0.0.1:1 solved block 399, after 0.5 s."
    )


# A network that only one node reports.


def reported(network: str, reporter: str, role: rows.Role) -> Story:
    story = Story(network)
    story.picture.describe(About(network, reporter=reporter))
    story.begins(reporter, role=role)
    return story


def test_a_pool_alone_reports_what_its_miners_do() -> None:
    story = reported("pool", "pool", "pool")
    for count, name in enumerate(("lab", "lab (2)"), 1):
        story.tells("pool", pool.MinerJoined(name, f"10.0.0.1:{count}", "nonsuch", count))
    story.tells("pool", pool.JobAccepted(JOB, 0, 999, 2, MESSAGE, "liteminer"))
    story.tells("pool", pool.ShardLeased("lab", JOB, 0, 500))
    story.tells("pool", pool.ShardLeased("lab (2)", JOB, 500, 999))
    assert shards(story) == [(0, 500, "leased", "lab"), (500, 999, "leased", "lab (2)")]
    story.tells("pool", pool.ShardSearched("lab", JOB, 0, 500, 2.0, 250.0))
    story.tells("pool", pool.ShardSearched("lab (2)", JOB, 500, 999, 1.0, 499.0))
    assert [story.nodes[name].rate for name in ("lab", "lab (2)")] == [250.0, 499.0]
    assert story.table("jobs", pool_rows.Job)[JOB].done == 999


def test_a_shard_that_the_pool_and_its_miner_report_counts_once() -> None:
    once, twice = pool_story(), pool_story()
    for number in range(20):
        start = 100 * number
        for story in (once, twice):
            story.tells("miner-1", pool.Worked(JOB, start, start + 100, 0.5))
        fact = pool.ShardSearched("miner-1", JOB, start, start + 100, 0.5, 999.0)
        twice.tells("pool", fact, after=0.0)
    one, other = (story.table("jobs", pool_rows.Job)[JOB] for story in (once, twice))
    assert (other.done, other.rate) == (one.done, one.rate) == (2000, 100.0)
    assert twice.nodes["miner-1"].rate == once.nodes["miner-1"].rate == 200.0


def test_a_silent_miner_has_no_rate_until_it_is_back() -> None:
    story = reported("pool", "pool", "pool")
    story.tells("pool", pool.MinerJoined("lab", "10.0.0.1:1", "nonsuch", 1))
    story.tells("pool", pool.ShardSearched("lab", JOB, 0, 500, 2.0, 250.0))
    story.tells("pool", pool.MinerSilent("lab", 4.0, 1, 1))
    assert (story.nodes["lab"].state, story.nodes["lab"].rate) == ("silent", 0.0)
    assert story.told[-1] == "lab is silent: the pool has had no heartbeat for 4 s."
    story.tells("pool", pool.LeaseLost("lab", "frozen", JOB, 500, 999))
    assert story.told[-1] == "lab has no leases now: they went back into the queue."
    story.tells("pool", pool.MinerBack("lab", 9.0, 0, 1))
    assert story.nodes["lab"].state == "up"
    # The pool ends a connection: there is no other report about this miner.
    story.tells("pool", pool.PeerDropped("10.0.0.1:1", "silent for 60 s"))
    assert story.nodes["lab"].state == "left"
    assert story.told[-1] == "pool closed the connection of lab: silent for 60 s."


def test_a_job_from_the_journal_has_its_message_and_what_was_done() -> None:
    story = reported("pool", "pool", "pool")
    done = ((0, 300), (500, 600))
    story.tells("pool", pool.JobContinued(JOB, 0, 999, MESSAGE, "liteminer", done))
    job = story.table("jobs", pool_rows.Job)[JOB]
    assert (job.message, job.total, job.done) == (MESSAGE, 1000, 400)
    assert shards(story) == [(0, 300, "done", ""), (500, 600, "done", "")]


def test_a_job_in_outline_shows_the_known_shards_and_the_progress_of_all() -> None:
    story = reported("pool", "pool", "pool")
    story.tells("pool", pool.MinerJoined("lab", "lab:1", "nonsuch", 1))
    story.tells("pool", pool.JobAccepted(JOB, 0, 9_999, 2, MESSAGE, "liteminer"))
    story.tells("pool", pool.ShardLeased("lab", JOB, 1_000, 2_000))
    story.tells("pool", pool.JobOutlined(JOB, 6_000, ((0, 1_000), (3_000, 4_000)), 2_500, 100.0))
    assert shards(story) == [
        (0, 1_000, "done", ""),
        (1_000, 2_000, "leased", "lab"),
        (2_000, 3_000, "leased", ""),
        (3_000, 4_000, "done", ""),
        (4_000, 6_000, "leased", ""),
    ]
    story.tells("pool", pool.ShardSearched("lab", JOB, 1_000, 2_000, 2.0, 500.0))
    job = story.table("jobs", pool_rows.Job)[JOB]
    assert (job.done, job.rate, job.seconds_left) == (2_500, 100.0, 75.0)
    story.tells("pool", pool.JobFinished(JOB, 7, 10_000, 3.0, "00" * 32))
    story.tells("pool", pool.JobOutlined(JOB, 6_000, (), 2_500, 100.0))  # It comes too late.
    job = story.table("jobs", pool_rows.Job)[JOB]
    assert (job.state, job.done) == ("done", 10_000)


def test_miners_that_left_make_room_and_do_not_fill_the_page() -> None:
    story = reported("pool", "pool", "pool")
    for number in range(1_524):
        story.picture.fold(
            observed_fact(pool.MinerJoined(f"m{number}", f"x:{number}", "nonsuch", 1), "pool", 1.0)
        )
        if number < 500:
            story.picture.fold(
                observed_fact(pool.MinerLeft(f"m{number}", "bye", 0, 0), "pool", 1.0)
            )
    now = Pool(PoolSettings(), random.Random(1)).statistics(1.0)
    story.tells("pool", msgspec.structs.replace(now, miners=1_024, rate=5e6))
    assert len(story.nodes) == 1_024
    assert sum(row.state == "left" for row in story.nodes.values()) == 0
    assert story.table("pool_totals", PoolTotals)["totals"].miners == 1_024
    for number in range(500, 1_400):
        story.picture.fold(observed_fact(pool.MinerLeft(f"m{number}", "bye", 0, 0), "pool", 2.0))
    story.picture.check_invariants()
    assert sum(row.state == "left" for row in story.nodes.values()) == 100


def test_a_node_shows_the_neighbours_that_it_knows() -> None:
    story = reported("peer", "A", "peer")
    nodes = (
        node_reports.NodeSeen("B", "peer", "10.0.0.2:6000", tip="b1", height=1),
        node_reports.NodeSeen("", "peer", "10.0.0.3:6000", heard=False),
        node_reports.NodeSeen("A", "peer", "10.0.0.4:6000"),
    )
    story.tells("A", node_reports.NodesSeen.by(nodes))
    states = {name: (row.state, row.height) for name, row in story.nodes.items()}
    assert states == {
        "A": ("up", None),
        "B": ("up", 1),
        "10.0.0.3:6000": ("silent", None),
        "A (2)": ("up", None),
    }
    # A neighbour says its name when it is reached; another one leaves.
    known = node_reports.NodeSeen("C", "peer", "10.0.0.3:6000")
    story.tells("A", node_reports.NodesSeen.by((known,)))
    assert (story.nodes["B"].state, story.nodes["B"].tip) == ("left", None)
    assert list(story.nodes) == ["A", "B", "A (2)", "C"]


@pytest.mark.parametrize(("network", "role"), [("peer", "peer"), ("gossip", "gossip")])
def test_a_student_whose_node_is_started_again_has_one_row(network: str, role: str) -> None:
    """Each connection has another port. Two students called anna are two rows."""
    story = reported(network, "lecturer", role)

    def seen(*nodes: tuple[str, str]) -> dict[str, str]:
        described = (node_reports.NodeSeen(name, role, address) for name, address in nodes)
        story.tells("lecturer", node_reports.NodesSeen.by(described))
        return {name: row.state for name, row in story.nodes.items() if name != "lecturer"}

    anna, other = ("anna", "10.0.0.2:40001"), ("anna", "10.0.0.3:40002")
    assert seen(anna, other) == {"anna": "up", "anna (2)": "up"}
    assert seen(("anna", "10.0.0.2:40003"), other) == {"anna": "up", "anna (2)": "up"}
    assert seen(other) == {"anna": "left", "anna (2)": "up"}
    assert seen(other, ("anna", "10.0.0.2:40004")) == {"anna": "up", "anna (2)": "up"}


def test_an_agent_that_comes_back_has_one_row_with_all_that_it_did() -> None:
    story = reported("coordinator", "coordinator", "coordinator")
    for port in (40001, 40002):
        agent = f"10.0.0.2:{port}"
        story.tells("coordinator", coordinator.AgentJoined(agent, 1))
        node = node_reports.NodeSeen("10.0.0.2", "agent", agent)
        story.tells("coordinator", node_reports.NodesSeen.by((node,)))
        block = coordinator.BlockAccepted(f"{port:x}", port, 7, agent, 1.0)
        story.tells("coordinator", block)
        story.tells("coordinator", coordinator.AgentLeft(agent, "it hung up", 0))
        story.tells("coordinator", node_reports.NodesSeen.by(()))
    agents = story.table("agents", coordinator_rows.Agent)
    assert {name: row.accepted for name, row in agents.items()} == {"10.0.0.2": 2}
    assert story.nodes["10.0.0.2"].state == "left"


def test_a_peer_that_discovers_does_not_show_its_former_connections_as_gone() -> None:
    story = reported("peer", "A", "peer")
    anna, ben = (node_reports.NodeSeen(name, "peer", f"{name}:6000") for name in ("anna", "ben"))
    for nodes in ((anna, ben), (ben,)):
        story.tells("A", node_reports.NodesSeen.by(nodes, is_partial=True))
    assert "anna" not in story.nodes
    story.tells("A", node_reports.NodesSeen.by((anna, ben), is_partial=True))
    assert (story.nodes["anna"].state, story.nodes["ben"].state) == ("up", "up")


def test_a_job_without_miners_has_neither_a_speed_nor_a_time_left() -> None:
    story = reported("pool", "pool", "pool")
    for name in ("anna", "ben"):
        story.tells("pool", pool.MinerJoined(name, f"{name}:1", "nonsuch", 1))
    story.tells("pool", pool.JobAccepted(JOB, 0, 9999, 2, MESSAGE, "liteminer"))
    for number in range(4):
        start = 500 * number
        story.tells("pool", pool.ShardSearched("anna", JOB, start, start + 500, 2.0, 250.0))
    job = story.table("jobs", pool_rows.Job)[JOB]
    assert job.rate > 0 < job.seconds_left
    story.tells("pool", pool.MinerLeft("anna", "it hung up", 1, 1))
    assert story.table("jobs", pool_rows.Job)[JOB].rate > 0  # Ben searches.
    story.tells("pool", pool.MinerSilent("ben", 4.0, 1, 1))
    job = story.table("jobs", pool_rows.Job)[JOB]
    assert (job.rate, job.seconds_left) == (0.0, None)


def test_one_node_does_not_say_how_fast_a_block_travels() -> None:
    story = reported("gossip", "a", "gossip")
    story.tells("a", gossip.BlockAccepted("00", "", 0, "", "b", True))
    row = story.table("blocks", rows.Block)["00"]
    assert (row.best, row.seen, row.t50) == (True, 1, None)


def test_a_keeper_alone_reports_the_winners() -> None:
    story = reported("race", "keeper", "keeper")
    story.tells("keeper", race.NodeJoined("Node1", "10.0.0.1:1", 1))
    story.tells("keeper", race.EntryWritten("Node1", 1))
    entry = Entry("Node1", "pay", 4711, "0000ab", 0.25, "then", "now")
    story.tells("keeper", race.EntryKept(entry))
    assert list(story.table("ledger", Entry).values()) == [entry]
    assert (story.nodes["Node1"].state, story.nodes["Node1"].kept) == ("up", 1)
    assert story.told[-1] == "Node1 won the race for 'pay'."
    story.tells("keeper", race.NodeLeft("Node1", "it left", 0))
    assert story.nodes["Node1"].state == "left"


def test_wrong_ids_and_clocks_of_peers_are_told_with_what_to_do() -> None:
    story = Story("peer")
    advice = "start one of them with another ID"
    story.tells("lect", peer.SameId("anna", "10.0.0.2:58374 and 10.0.0.3:40660", advice))
    assert story.told[-1] == (
        "lect found two peers with the ID anna, 10.0.0.2:58374 and 10.0.0.3:40660: "
        "start one of them with another ID."
    )
    advice = "change the ID in CONFIG"
    story.tells("lect", peer.NeighbourMisnamed("10.0.0.4:6000", "carl", "ben", advice))
    assert story.told[-1].startswith("lect found carl at 10.0.0.4:6000, and not ben: change")
    story.tells("lect", peer.ClocksDiffer("ben at 10.0.0.3:6000", 10_800, "set the clock there"))
    assert story.told[-1].endswith("(ben at 10.0.0.3:6000): set the clock there.")
    story.tells("lect", peer.ClocksAgree())
    assert story.told[-1] == "lect finds no wrong clock any more."


def test_a_peer_that_is_cut_off_loses_all_its_neighbours_in_one_sentence() -> None:
    story = Story("peer")
    story.begins("a", "b", "c", role="peer")
    story.tells("", fleet.NodeCut("a"))
    story.tells("a", peer.NeighbourLost("10.0.0.2:6000", "time-out"))
    story.tells("a", peer.NeighbourLost("10.0.0.3:6000", "connection reset"))
    assert story.told[-2:] == [
        "a was cut off from all others.",
        "a has lost its neighbours, because it is cut off.",
    ]


def test_the_first_invalid_fact_of_a_kind_is_logged(caplog) -> None:
    caplog.set_level("INFO")
    picture = Picture(About("gossip"))
    for _ in range(3):
        picture.fold(Observation(1.0, "a", "block mined", {"block": 1, "height": "ab"}))
    (line,) = caplog.messages
    assert line.startswith("an invalid fact 'block mined' is left out: Expected `str`")
    assert picture.unreadable == 3
