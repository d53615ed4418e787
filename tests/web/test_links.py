"""What a page is told of links, and of what travels on them."""

from __future__ import annotations

import pytest

from nonsuch.networks.coordinator import facts as coordinator
from nonsuch.networks.gossip import facts as gossip
from nonsuch.networks.peer import facts as peer
from nonsuch.networks.pool import facts as pool
from nonsuch.networks.pool.web.rows import Job
from nonsuch.web import fleet
from nonsuch.web.observations import observed_fact
from nonsuch.web.picture import Picture
from nonsuch.web.pictures.links import LINKED_MAX, TRAVELS_MAX
from nonsuch.web.rows import About, Neighbours, Traffic, Travel


def began(network: str, role: str, *names: str, speed: float = 1.0) -> Picture:
    """A picture of a network whose nodes run."""
    picture = Picture(About(network, speed=speed))
    for number, name in enumerate(names):
        calls = names[:number] if network in ("gossip", "peer") else ()
        started = fleet.ProcessStarted(name, role, f"127.0.0.1:{5000 + number}", calls=calls)
        picture.fold(observed_fact(started, "", 0.0))
    picture.take()
    return picture


def travels(picture: Picture) -> list[tuple[str, str, str]]:
    """The new travels: sender, receiver and kind."""
    rows = picture.take().set.get("travels", {}).values()
    return [(row.sender, row.target, row.kind) for row in rows if isinstance(row, Travel)]


def test_a_block_comes_from_the_neighbour_that_sent_it() -> None:
    picture = began("gossip", "gossip", "a", "b")
    assert list(picture.whole()["links"]) == ["b"]  # a calls no node, and b calls a
    fact = gossip.BlockAccepted("01", "00", 1, "", "127.0.0.1:5000", best=True)
    picture.fold(observed_fact(fact, "b", 1.0))
    assert travels(picture) == [("a", "b", "block")]
    stranger = gossip.BlockAccepted("02", "01", 2, "", "10.0.0.9:5000", best=True)
    picture.fold(observed_fact(stranger, "b", 2.0))
    assert travels(picture) == []


def test_a_link_is_known_at_the_latest_when_a_block_comes_over_it() -> None:
    """So recordings of earlier versions have links too."""
    picture = Picture(About("gossip"))
    for name in "ab":
        picture.fold(observed_fact(fleet.ProcessStarted(name, "gossip"), "", 0.0))
    assert not picture.whole()["links"]
    for number, (sender, target) in enumerate(("ab", "ba", "ab")):
        fact = gossip.BlockAccepted(f"0{number}", "", 1, "", sender, best=True)
        picture.fold(observed_fact(fact, target, 1.0))
    assert picture.whole()["links"] == {"b": Neighbours("b", ("a",))}


def test_a_peer_that_has_called_is_known_by_the_address_of_its_call() -> None:
    picture = began("peer", "peer", "a", "b")
    picture.fold(observed_fact(peer.PeerJoined("b", "127.0.0.1:40000"), "a", 1.0))
    picture.fold(observed_fact(peer.BlockAccepted("01", "", 0, "127.0.0.1:40000"), "a", 2.0))
    assert travels(picture) == [("b", "a", "block")]


def test_a_miner_gets_work_from_the_hub_and_sends_its_answer_there() -> None:
    picture = began("pool", "miner", "miner-1")
    picture.fold(observed_fact(pool.ShardTaken("j", 0, 100), "miner-1", 1.0))
    picture.fold(observed_fact(pool.Worked("j", 0, 100, 1.0), "miner-1", 2.0))
    assert travels(picture) == [("", "miner-1", "work"), ("miner-1", "", "answer")]


def test_a_solved_block_becomes_new_work_for_all_agents() -> None:
    picture = began("coordinator", "agent", "agent-1", "agent-2")
    for number in (1, 2):
        joined = coordinator.AgentJoined(f"agent-{number}", number)
        picture.fold(observed_fact(joined, "coordinator", 1.0))
    fact = coordinator.BlockAccepted("01", 0, 7, "agent-2", 1.0)
    picture.fold(observed_fact(fact, "coordinator", 2.0))
    assert travels(picture) == [
        ("agent-2", "", "block"),
        ("", "agent-1", "work"),
        ("", "agent-2", "work"),
    ]


@pytest.mark.parametrize("speed", [1.0, 100.0])
def test_a_busy_network_sends_a_page_few_travels(speed: float) -> None:
    """However fast its time passes: a page shows a dozen marks in a real second."""
    names = [f"node-{number}" for number in range(200)]
    picture = began("gossip", "gossip", *names, speed=speed)
    assert len(picture.whole()["links"]) == LINKED_MAX
    seconds, seen, blocks = 10, 0, 0
    for number in range(20 * seconds):  # twenty messages of the stream in a second
        at = speed * (1 + number / 20)
        report = fleet.MessagesPassed(5000, speed / 20, (("node-1", "node-2"),) * 50)
        picture.fold(observed_fact(report, "", at))
        for name in names[1:20]:
            fact = gossip.BlockAccepted(f"{number}", "", 1, "", "node-0", best=True)
            picture.fold(observed_fact(fact, name, at))
        new = travels(picture)
        seen += len(new)
        blocks += sum(kind == "block" for *_, kind in new)
        picture.check_invariants()
    for messages, lasted in ((10**400, 1.0), (-1, 1.0), (5, 0.0), (5, float("inf"))):
        wrong = fleet.MessagesPassed(messages, lasted)
        picture.fold(observed_fact(wrong, "", speed * 20))
    assert picture.whole()["traffic"] == {"totals": Traffic(float(f"{1e5 / speed:.2g}"))}
    assert seen <= TRAVELS_MAX * (seconds + 1)
    assert blocks > seen / 3


def test_after_a_killed_pool_no_miner_is_connected_and_no_job_goes_on() -> None:
    picture = began("pool", "miner", "miner-1", "miner-2")
    picture.fold(observed_fact(fleet.ProcessStarted("pool", "pool"), "", 0.0))
    for name in ("miner-1", "miner-2"):
        picture.fold(observed_fact(pool.MinerJoined(name, "", "", 1), "pool", 1.0))
    picture.fold(observed_fact(pool.JobAccepted("j", 0, 999, 2), "pool", 1.0))
    for second in range(2, 6):
        worked = pool.Worked("j", 100 * second, 100 * second + 100, 1.0)
        picture.fold(observed_fact(worked, "miner-1", float(second)))
    job, miner = picture.whole()["jobs"]["j"], picture.board.nodes.rows["miner-1"]
    assert isinstance(job, Job)
    assert (job.rate, miner.rate, miner.linked) == (100.0, 100.0, True)
    picture.fold(observed_fact(fleet.ProcessKilled("pool"), "", 6.0))
    # A miner still ends the shard that it has.
    picture.fold(observed_fact(pool.Worked("j", 700, 800, 1.0), "miner-1", 6.5))
    assert (job.rate, miner.rate, miner.linked) == (0.0, 0.0, False)
    picture.fold(observed_fact(pool.MinerJoined("miner-1", "", "", 1), "pool", 9.0))
    assert miner.linked


def test_a_restart_does_not_change_what_was_told_before() -> None:
    picture = began("pool", "miner", "a", "b", "c")
    for name in "abc":
        picture.fold(observed_fact(pool.MinerJoined(name, "", "", 1), "pool", 1.0))
    before = [(row.until, row.text) for row in picture.board.sentence_rows.rows.values()]
    again = fleet.ProcessStarted("a", "miner", again=True)
    picture.fold(observed_fact(again, "", 3.0))
    picture.fold(observed_fact(pool.MinerJoined("a", "", "", 3), "pool", 4.0))
    after = [(row.until, row.text) for row in picture.board.sentence_rows.rows.values()]
    assert after == [
        *before,
        (3.0, "a was started again."),
        (4.0, "a joined the pool, which has 3 miners now."),
    ]
