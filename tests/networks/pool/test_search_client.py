"""The client of a node with `--pool`, against the pool's and the miner's cores in virtual time."""

from __future__ import annotations

import hashlib

import pytest
from msgspec.structs import replace

from nonsuch import First, LocalError, Lowest, PoolRefused, Puzzle, Target
from nonsuch.chain.facts import PoolSearching, WaitingForPool
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.messages import Answer, Hello, PuzzleForm, Submit, Withdraw
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.relay import Relay
from nonsuch.networks.pool.search_client import SearchClient
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import LOCAL, Cancel, Received, Search, Searched
from nonsuch.sim.world import World

ENDLESS = 20


class LyingPool(Pool):
    """It puts each of its `lies` into one answer."""

    lies = ()

    def send(self, peer, message, **options):
        if isinstance(message, Answer) and self.lies:
            message = replace(message, nonce=self.lies.pop())
        super().send(peer, message, **options)


class Stage:
    def __init__(self, *, checks=True, **settings):
        world = self.world = World(1, checks=checks)
        self.settings, self.events, self.task = PoolSettings(**settings), [], 0
        world.add(
            "pool", lambda: LyingPool(self.settings, world.new_rng()), listens=True, hash_rate=500
        )
        world.add(
            "miner", lambda: Miner(Hello("miner"), world.new_rng()), dials="pool", hash_rate=50
        )
        client = SearchClient(Hello("client"), world.new_rng())
        world.add("node", lambda: client, dials="pool", local=self.events.append)
        self.run(2)

    @property
    def pool(self):
        return self.world.core_of("pool", Pool)

    @property
    def reports(self):
        return [one.fact for one in self.world.facts if one.node == "node"]

    @property
    def answers(self):
        return [event for event in self.events if isinstance(event, Searched)]

    def run(self, seconds):
        self.world.run(self.world.seconds + seconds)

    def search(self, zeros=1, stop=2**64):
        """Cancel the last search, as a node does at a new tip, and begin another one."""
        self.world.deliver("node", Received(LOCAL, Cancel(self.task)))
        self.task += 1
        puzzle, goal = Puzzle(f"block {self.task} "), First(Target.from_zero_digits(zeros))
        self.world.deliver("node", Received(LOCAL, Search(self.task, puzzle, range(stop), goal)))

    def expect_proof(self):
        """A node takes any proof, not only the first."""
        assert self.world.run_until(lambda: self.answers, self.world.seconds + 200)
        (nonce,) = self.answers[0].nonces
        assert hashlib.sha256(b"block %d %d" % (self.task, nonce)).digest()[0] < 16
        assert self.answers == [Searched(self.task, nonce + 1, (nonce,))]
        self.events.clear()


@pytest.mark.parametrize("audited", [0.0, 1.0])
def test_found_and_cancelled_searches_leave_nothing_at_the_pool(audited):
    stage = Stage(audit_fraction=audited)
    records = stage.world.records("pool")
    for _ in range(50):
        stage.search(ENDLESS)
        stage.run(0.2)
        stage.search()
        stage.expect_proof()
    finished = stage.pool.client_jobs.finished
    assert (stage.pool.jobs, finished.kept, finished.gone, stage.reports) == ({}, {}, {}, [])
    assert stage.world.records("pool") == records


@pytest.mark.parametrize(("fault", "seconds"), [(World.crash, 1), (World.freeze, 65)])
def test_a_job_ends_with_its_node_and_not_before(fault, seconds):
    stage = Stage()
    stage.search(ENDLESS)
    stage.run(150)
    assert (len(stage.pool.jobs), stage.reports) == (1, [])
    assert stage.events[-1].hashes > 100 * 50
    fault(stage.world, "node")
    stage.run(seconds)
    assert not stage.pool.jobs


@pytest.mark.parametrize("tips", [12, pytest.param(8640, marks=pytest.mark.full, id="a day")])
@pytest.mark.parametrize(
    ("name", "fault", "cure"),
    [
        ("pool", World.crash, World.restart),
        ("pool", World.freeze, World.thaw),
        ("miner", World.crash, World.restart),
    ],
)
@pytest.mark.timeout(600)
def test_an_outage_is_reported_once_and_only_the_latest_search_goes_on(name, fault, cure, tips):
    stage = Stage()
    fault(stage.world, name)
    for _ in range(tips):
        stage.search(ENDLESS)
        stage.run(10)
    assert [*map(type, stage.reports)] == [WaitingForPool]
    assert len(stage.world.core("node")._jobs) < 300
    stage.search()
    cure(stage.world, name)
    stage.expect_proof()
    stage.run(70)
    assert isinstance(stage.reports[-1], PoolSearching)
    assert not stage.pool.jobs


@pytest.mark.parametrize(
    ("lie", "words"), [(1, "does not meet"), (None, "names no nonce"), (-1, "outside")]
)
def test_a_wrong_answer_never_reaches_the_node(lie, words):
    stage = Stage()
    stage.pool.lies = [lie] * 3
    stage.search()
    stage.expect_proof()
    waiting, _ = stage.reports
    assert words in waiting.why


@pytest.mark.slow
@pytest.mark.parametrize(
    ("case", "least"),
    [("alone", 0.8), pytest.param("relay", 0.6, marks=pytest.mark.full), ("beside a job", 0.15)],
)
@pytest.mark.timeout(600)
def test_a_node_that_renews_its_search_each_second_gets_the_blocks_of_all_miners(case, least):
    """A shard takes two seconds, so an answer must not wait for the shards before its proof."""
    stage, rate, blocks = Stage(checks=case != "relay"), 50, 100
    world, above = stage.world, "relay" if case == "relay" else "pool"
    world.crash("miner")
    if case == "relay":
        relay = Relay(PoolSettings(), Hello("miner"), world.new_rng())
        world.add("relay", lambda: relay, listens=True, dials="pool", hash_rate=500)
    elif case == "beside a job":
        job = Submit("long", PuzzleForm.of(Puzzle("a")), 0, 2**60)
        other = Client(Hello("client", person="other"), job, world.new_rng())
        world.add("other", lambda: other, dials="pool")
    for name in "abcd":
        world.add(
            name,
            lambda: Miner(Hello("miner", rate=rate), world.new_rng()),
            dials=above,
            hash_rate=rate,
        )
    found = 0
    for _ in range(blocks * 16**3 // (4 * rate)):
        stage.search(zeros=3)
        stage.run(1)
        found += len(stage.answers)
        stage.events.clear()
    assert found >= least * blocks


def test_a_short_range_may_have_no_proof():
    stage = Stage()
    stage.search(ENDLESS, stop=10)
    stage.run(5)
    assert stage.answers == [Searched(1, 10, ())]


def test_a_job_that_a_person_cancels_is_submitted_again():
    stage = Stage()
    stage.search(ENDLESS)
    stage.run(1)
    [job] = stage.pool.jobs
    person = Client(Hello("client"), Withdraw(job), stage.world.new_rng())
    stage.world.add("person", lambda: person, dials="pool")
    stage.run(5)
    assert "withdrawn" in stage.reports[0].why
    assert len(stage.pool.jobs) == 1


@pytest.mark.parametrize("refusal", [{"token": "secret"}, {"refuses_jobs": "it is a relay"}])
def test_a_refusal_is_an_error_only_at_the_start(refusal):
    with pytest.raises(PoolRefused, match="refuses this node"):
        Stage(**refusal)
    stage = Stage()
    stage.world.crash("miner")
    stage.search()
    for stage.settings in PoolSettings(**refusal), PoolSettings():
        stage.world.crash("pool")
        stage.world.restart("pool")
        stage.run(60)
    stage.world.restart("miner")
    stage.expect_proof()


@pytest.mark.parametrize(
    ("puzzle", "goal"),
    [(Puzzle("a"), Lowest()), (Puzzle("a", hash=lambda _: bytes(32)), First(Target(1)))],
)
def test_a_search_that_no_pool_can_do_is_refused_at_once(puzzle, goal):
    with pytest.raises(LocalError, match="a pool"):
        Stage().world.core("node").on_local(Search(1, puzzle, range(9), goal))
