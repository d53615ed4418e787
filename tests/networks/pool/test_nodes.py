"""A pool that mines for nodes with `--pool`: their part, distant ones, audits and memory."""

from __future__ import annotations

import gc
import math
from collections import Counter
from types import FunctionType, ModuleType, SimpleNamespace

import pytest

from nonsuch import Puzzle, Target
from nonsuch.chain.facts import PoolSearching, WaitingForPool
from nonsuch.live.delegated_searches import DelegatedSearches
from nonsuch.networks.peer.block import target_of_bits
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import Ended, Hello, Revoke, Withdraw
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.scenarios import chain_node
from nonsuch.networks.pool.scenarios.chain_node import ChainNode
from nonsuch.networks.pool.scenarios.cheats import PoolCheat
from nonsuch.networks.pool.search_client import SearchClient
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Cancel, Search
from nonsuch.sim.access import AccessLink
from nonsuch.sim.world import World
from tests.networks.peer import coins
from tests.networks.peer.pair import UNIX
from tests.networks.pool.table import PUZZLE, THOROUGH, Table, hits, submit
from tests.networks.pool.test_fairness import RATE, Network
from tests.networks.pool.test_sharing import pool_of
from tests.networks.pool.users import User

TARGET = Target.from_work(16)


def add_node(network, person="anna", renew_seconds=math.inf, name="node"):
    node = ChainNode(person, renew_seconds, network.world.new_rng())
    network.world.add(name, lambda: node, dials="pool")
    return node


@pytest.fixture
def block_work(monkeypatch):
    return lambda work: monkeypatch.setattr(chain_node, "TARGET", Target.from_work(int(work)))


def part_of_others(network, seconds):
    """The part of the miners' time for the jobs of `User`. A node's cancelled leases count too."""
    world, before = network.world, len(network.world.facts)
    world.run(world.seconds + seconds)
    worked = [fact for _, _, fact in world.facts[before:] if isinstance(fact, facts.Worked)]
    hashes = sum(fact.stop - fact.start for fact in worked if fact.job.startswith("job"))
    return hashes / (seconds * RATE * network.statistics.miners)


# Their part.


@pytest.mark.slow
@pytest.mark.parametrize("owner", ["anna", "ben"])
@pytest.mark.parametrize("block_seconds", [0.3, 2.5, 10])
@pytest.mark.parametrize(
    ("renew_seconds", "tips"),
    [(math.inf, 0.0), (1.0, 0.0), (1.0, 1.0)],
    ids=["long searches", "renewed", "cancelled"],
)
def test_a_node_gets_its_half_beside_an_endless_job(
    block_work, monkeypatch, owner, block_seconds, renew_seconds, tips
):
    monkeypatch.setattr(chain_node, "TIP_PART", tips)
    block_work(block_seconds * 2 * RATE)
    network = pool_of(2)
    network.world.checks = False
    User(network, owner).submits("job")
    node = add_node(network, renew_seconds=renew_seconds)
    network.runs(10)
    assert 0.45 <= part_of_others(network, 120) <= 0.55
    assert node.blocks


@pytest.mark.slow
def test_a_node_gets_its_half_of_the_miners_of_a_relay(block_work):
    """Blocks of 0.3 s need express leases, and these alone get less than half of a relay."""
    block_work(0.3 * 4 * RATE)
    network = pool_of(4, relays=1)
    network.world.checks = False
    User(network, "ben").submits("job")
    node = add_node(network)
    network.runs(30)
    assert 0.45 <= part_of_others(network, 200) / 4 <= 0.55  # The pool sees only one miner.
    assert node.blocks > 230


@pytest.mark.parametrize("owner", ["anna", "ben"])
def test_a_node_finds_blocks_beside_a_batch_of_tiny_jobs(block_work, owner):
    block_work(8)
    network = pool_of(1)
    network.world.checks = False
    user, node = User(network, owner), add_node(network)
    for number in range(400):
        user.submits(f"job {number}", first=100 * number, target=Target.from_work(8))
    assert network.world.run_until(lambda: len(user.ends) >= 200, 60)
    assert 100 < node.blocks < 400


@pytest.mark.parametrize("owner", ["anna", "ben"])
def test_quick_blocks_do_not_pause_for_a_stack_of_tiny_leases(block_work, owner):
    """The node must get its express leases, although hundreds of jobs are as short."""
    block_work(8)
    network = pool_of(1)
    network.world.checks = False
    user, node = User(network, owner), add_node(network)
    network.runs(3)
    for number in range(600):
        user.submits(f"job {number}", first=100 * number, target=Target.from_work(8))
    for _ in range(20):
        before = node.blocks
        network.runs(0.5)
        assert node.blocks > before
    assert len(user.ends) > 200


def test_a_tiny_job_does_not_wait_for_the_express_leases_of_a_node(block_work):
    block_work(1.5 * RATE)
    network = pool_of(1)
    User(network, "ben").submits("job")
    add_node(network)
    cleo = User(network, "cleo")
    for number in range(20):
        network.runs(3.3)
        cleo.submits(name := f"tiny {number}", 40)
        cleo.waits_for(name, seconds=1)


def test_the_nodes_of_one_user_take_nothing_from_another_user():
    network = pool_of(1)
    User(network, "ben").submits("job")
    nodes = [add_node(network, "anna", (1.0, math.inf)[n % 2], f"node-{n}") for n in range(4)]
    network.runs(10)
    assert part_of_others(network, 200) == pytest.approx(0.5, abs=0.05)
    assert all(node.blocks for node in nodes)


@pytest.mark.parametrize("nodes", [1, 3])
def test_quick_blocks_leave_a_job_of_the_same_user_its_part(block_work, nodes):
    """Express leases alone could use all of a user's half."""
    block_work(0.2 * RATE)
    network = pool_of(1)
    network.world.checks = False
    User(network, "ben").submits("other")
    User(network, "anna").submits("job")
    chains = [add_node(network, name=f"node-{number}") for number in range(nodes)]
    network.runs(20)
    part = 0.5 / (nodes + 1)
    assert part_of_others(network, 200) == pytest.approx(part, rel=0.25)
    assert min(node.blocks for node in chains) > 0.6 * part * 220 / 0.2


def test_a_node_says_that_a_higher_priority_of_its_user_keeps_it_waiting():
    network = pool_of(1)
    anna = User(network, "anna")
    anna.submits("job", priority=1)
    add_node(network)
    network.runs(20)
    anna.asks(Withdraw("job"))
    network.runs(20)
    waiting, searching = (fact for _, node, fact in network.world.facts if node == "node")
    assert waiting == WaitingForPool("its owner has a job with a higher priority")
    assert isinstance(searching, PoolSearching)


# Renewed searches.


def transient_client(table):
    client = table.connects()
    client.says(Hello("client", is_transient=True))
    return client


def test_a_proof_in_an_open_lease_answers_a_renewed_job():
    table = Table()
    client, miner = transient_client(table), table.miner()
    client.says(submit(10**9, target=TARGET))
    client.says(Withdraw("job", is_renewed=True))
    assert (miner.of(Revoke), table.statistics.jobs, table.statistics.jobs_described) == ([], 0, ())
    miner.works()
    assert client.answers == hits(PUZZLE, TARGET, 0, 999)[:1]


@pytest.mark.parametrize("end", ["result", "miner leaves", "withdrawal"])
def test_a_renewed_job_gets_no_further_lease_and_ends_with_its_last(end):
    table = Table()
    client, miner = transient_client(table), table.miner()
    client.says(submit(10**9, target=Target.from_work(2**60)))
    client.says(Withdraw("job", is_renewed=True))
    other = table.miner()
    assert not client.of(Ended)
    ends = {"result": miner.works, "miner leaves": miner.leaves}
    ends.get(end, lambda: client.says(Withdraw("job")))()
    assert [ended.cause for ended in client.of(Ended)] == ["cancelled"]
    assert (other.leases, table.pool.jobs, table.pool.leases) == ({}, {}, {})


def test_a_proof_in_the_nonce_that_the_pool_hashes_itself_answers_a_node_at_once():
    client = transient_client(Table())
    client.says(submit(2**64 - 1, target=Target.from_work(1)))
    assert client.answers == [2**64 - 1]


def test_only_a_transient_job_can_be_renewed():
    table = Table()
    client, miner = table.client(), table.miner()
    client.says(submit(10**9))
    client.says(Withdraw("job", is_renewed=True))
    assert (len(miner.of(Revoke)), len(client.of(Ended))) == (1, 1)


class PooledPeer:
    """The shipped peer, whose searches go the shipped way to a `SearchClient` in another node."""

    def __init__(self, world, settings):
        self.peer = Peer(settings, world.new_rng(), UNIX)
        self.deadline, self.check_invariants = self.peer.deadline, self.peer.check_invariants

        def deliver(name, events):
            for event in events:
                world.at(world.seconds, lambda event=event: world.deliver(name, event))

        searches = DelegatedSearches(SearchClient(Hello("client"), world.new_rng()), {})
        searches.attach(lambda events: deliver("peer", events), None)
        searches.on_ready(SimpleNamespace(deliver=lambda events: deliver("client", events)))
        world.add("client", lambda: searches.core, dials="pool", local=searches.on_event)
        world.add("peer", lambda: self)
        self.searches = searches

    def handle(self, event, now):
        effects = self.peer.handle(event, now)
        for effect in effects:
            if isinstance(effect, Search):
                self.searches.start(effect)
            elif isinstance(effect, Cancel):
                self.searches.cancel(effect.task, is_renewed=effect.is_renewed)
        return [effect for effect in effects if not isinstance(effect, Search | Cancel)]


def mined_part(delay, blocks, rate=50):
    """The work of a peer's blocks of 10 s, divided by what its pool's miner can do meanwhile."""
    world = World(1, checks=False)
    world.add("pool", lambda: Pool(PoolSettings(), world.new_rng()), listens=True, hash_rate=rate)
    miner = Miner(Hello("miner", rate=rate), world.new_rng())
    world.add("miner", lambda: miner, dials="pool", hash_rate=rate)
    settings = coins.settings(mines=True, target=Target.from_work(10 * rate), block_seconds=10)
    ledger = PooledPeer(world, settings).peer.ledger
    for name in ("miner", "client"):
        world.set_access(name, AccessLink(delay_seconds=delay))
    world.run(10 * blocks)
    chain = [ledger.tree.best(height).block for height in range(1, ledger.tip.height + 1)]
    coins.verified_balances(ledger)
    return sum(target_of_bits(block.header.bits).work for block in chain) / (rate * world.seconds)


@pytest.mark.parametrize("delay", [0.26, 1.5])
def test_a_peer_with_coins_gets_blocks_from_a_distant_pool(delay):
    assert mined_part(delay, 30) > 0.3


@pytest.mark.slow
def test_a_delay_of_250_ms_costs_less_than_a_fifth_of_the_blocks():
    assert mined_part(0.25, 500) >= 0.8


# Audits and memory.


@pytest.mark.parametrize("kind", ["skips", "withholds"])
@pytest.mark.parametrize("renew_seconds", [math.inf, 1.0])
def test_a_cheat_is_caught_although_each_job_ends_before_its_audit(block_work, kind, renew_seconds):
    block_work(100)
    network = Network(settings=PoolSettings())
    network.miner(wrap=lambda core: PoolCheat(core, kind, network.world.new_rng()))
    add_node(network, renew_seconds=renew_seconds)
    assert network.world.run_until(lambda: network.world.core("pool").counts["cheats"], 120)


def test_with_all_audits_each_shard_is_searched_again_and_no_block_waits_for_that():
    table = Table(THOROUGH)
    client, miner = transient_client(table), table.miner()
    client.says(submit(10**9, target=TARGET))
    miner.works()
    assert (len(client.answers), table.statistics.audits_waiting) == (1, 1)
    table.searches_itself()
    assert (table.statistics.audits_passed, table.pool.audited) == (1, {})


def test_a_new_job_with_the_id_of_an_audited_one_gets_its_own_puzzle():
    table, other = Table(THOROUGH), Puzzle(b"another ")
    client, miner, auditor = transient_client(table), table.miner(), table.miner()
    client.says(submit(10**9, target=TARGET))
    miner.works()
    assert auditor.leases
    client.says(submit(10**9, target=TARGET, puzzle=other))
    table.finish(miner, auditor)
    assert client.answers[1] in hits(other, TARGET, 0, 999)
    assert table.statistics.cheats == 0


def kept_by(pool):
    """The number of objects of each type that the pool refers to, directly or not."""
    seen, waiting = {}, [pool]
    while waiting:
        thing = waiting.pop()
        if id(thing) not in seen and not isinstance(thing, type | ModuleType | FunctionType):
            seen[id(thing)] = thing
            waiting += gc.get_referents(thing)
    return Counter(map(type, seen.values()))


@pytest.mark.parametrize("audited", [0.0, 0.01, 1.0])
@pytest.mark.parametrize("blocks", [300, pytest.param(20_000, marks=pytest.mark.full)])
@pytest.mark.timeout(600)
def test_a_pool_keeps_nothing_of_the_blocks_that_it_has_mined(block_work, audited, blocks):
    block_work(20)
    network = pool_of(2, settings=PoolSettings(audit_fraction=audited))
    world, node, sizes = network.world, add_node(network), []
    world.checks, world.events_max = False, math.inf
    for count in (100, 100 + blocks):
        assert world.run_until(lambda count=count: node.blocks >= count, count)
        sizes.append(kept_by(world.core("pool")))
    assert sum(count for kind, count in sizes[1].items() if issubclass(kind, Job)) < 10
    assert sizes[1].total() < sizes[0].total() + 500
    assert bool(network.statistics.audits_passed) == bool(audited)


def test_a_cancelled_job_leaves_no_shard_that_waits_for_its_audit():
    table = Table(THOROUGH)
    client, miner = table.client(), table.miner()
    client.says(submit(10**9))
    miner.works()
    (shard,) = next(iter(table.pool.miners.by_peer.values())).standing.unaudited
    assert shard.waits
    client.says(Withdraw("job"))
    assert not shard.waits


# What people see.


@pytest.mark.parametrize(
    ("prefix", "text"),
    [(b"\x02\x00\xff", "0200ff"), (b"ab\x00", "616200"), ("Zoë ".encode(), "Zoë ")],
)
def test_bytes_that_are_no_text_are_shown_in_hex(prefix, text):
    table = Table()
    table.client().says(submit(99, puzzle=Puzzle(prefix)))
    assert [job.text for job in table.statistics.jobs_described] == [text]


def test_status_has_one_job_for_a_peer_and_the_log_one_line_for_its_block():
    world = World(1)
    world.add("pool", lambda: Pool(PoolSettings(), world.new_rng()), listens=True, hash_rate=5000)
    world.add("miner", lambda: Miner(Hello("miner"), world.new_rng()), dials="pool", hash_rate=500)
    PooledPeer(world, coins.settings(name="A", mines=True, target=Target.from_work(2**60)))
    for step in range(1, 100):
        world.run(step * 0.31)
        [job] = world.core("pool").statistics(world.seconds).jobs_described
        assert (job.text, job.why) == ("block 1 for peer A", "")
    assert (job.seconds, job.done / 500) == pytest.approx([world.seconds] * 2, rel=0.1)
    logged = [
        (at, fact) for at, node, fact in world.facts if node == "pool" and not fact.is_frequent
    ]
    assert [fact.message for _, fact in logged if hasattr(fact, "message")][-1] == job.text
    assert max(at for at, _ in logged) < 1
