"""A node whose ledger stays away refuses new transactions, loses none, and accepts them again."""

from __future__ import annotations

from nonsuch.networks.race import facts
from nonsuch.networks.race.ledger import key_of
from nonsuch.networks.race.ledger_server import UNUSABLE
from nonsuch.networks.race.messages import ACCEPTED, Lost
from nonsuch.networks.race.node import ANSWER_SECONDS
from nonsuch.networks.race.settings import RaceSettings
from nonsuch.node import LOCAL, Received
from tests.networks.race.test_keeper import Away
from tests.networks.race.track import Track, node

OUTAGE = RaceSettings().outage_seconds
REFUSED = "This node cannot use the ledger. Try again later."


def test_a_node_whose_file_cannot_be_written_stops_accepting_transactions() -> None:
    track = Track()
    one = track.add("Node1", node())
    one.waits(10 * OUTAGE)  # Without a race, the ledger owes no answer.
    track.serves = False
    assert one.is_fed("first") == ACCEPTED
    one.waits(10 * OUTAGE)  # A long search is no outage either.
    one.finds()
    one.waits(OUTAGE - 1)
    assert one.is_fed("second") == ACCEPTED
    one.waits(1)
    assert one.is_fed("third") == REFUSED
    one.waits(2 * OUTAGE)
    why = "the ledger has not answered for 120 s"
    assert one.told(facts.TransactionsStopped) == [facts.TransactionsStopped(why)]
    assert (one.statistics.accepts, one.statistics.outage) == (False, why)
    track.serves = True
    one.finds()
    assert track.winners() == [("Node1", "first"), ("Node1", "second")]
    assert one.told(facts.TransactionsResumed) == [facts.TransactionsResumed()]
    assert (one.is_fed("third"), one.statistics.accepts) == (ACCEPTED, True)


def test_each_answer_of_a_slow_ledger_begins_the_wait_again():
    track = Track()
    one = track.add("Node1", node())
    track.serves = False
    for text in "ab":
        one.is_fed(text)
        one.finds()
    for _ in range(2):  # The second answer is out of date, but shows that the ledger works.
        one.waits(OUTAGE - 1)
        one.happens(Received(LOCAL, Lost(0, "", 1, key_of("a"), "Node2")))
    one.waits(OUTAGE - 1)
    assert one.told(facts.TransactionsStopped) == []
    one.happens(Received(LOCAL, facts.LedgerUnusable("this is no answer")))
    one.waits(1)
    assert one.is_fed("c") == REFUSED


def test_a_ledger_that_was_never_read_is_an_outage_too():
    track = Track()
    track.serves = False
    one = track.add("Node1", node(outage_seconds=1))
    one.waits(1)
    assert one.statistics.outage == "the ledger has not answered for 1 s"
    assert one.is_fed("text") == REFUSED
    track.serves = True
    track.settle()
    assert one.is_fed("text") == ACCEPTED


def test_a_node_that_stood_still_reads_the_answers_before_it_reports_an_outage():
    track = Track()
    track.serves = False
    one = track.add("Node1", node())
    one.now += 2 * OUTAGE
    track.serves = True
    one.ticks()
    assert one.facts == [facts.LedgerJoined(0)]


def test_a_node_whose_ledger_server_is_gone_stops_accepting_transactions() -> None:
    away = Away()
    one = away.node("Node1")
    assert not one.statistics.accepts
    for seconds, reply in ((OUTAGE - 1, ACCEPTED), (OUTAGE - 1, ACCEPTED), (OUTAGE, REFUSED)):
        away.cut(away.connect(one))
        one.waits(seconds)
        assert one.is_fed(f"after {seconds} s") == reply
    away.connect(one)
    assert one.is_fed("again") == ACCEPTED


def test_a_ledger_server_without_its_file_welcomes_no_node_and_says_why() -> None:
    away = Away()
    one, keeper = away.node("Node1"), away.keeper
    keeper.happens(Received(LOCAL, facts.LedgerUnusable("the disk is full")))
    for _ in range(2):
        away.cut(number := away.connect(one))
        assert keeper.closed[number] == UNUSABLE
    assert keeper.facts == []
    assert one.core.failure is None
    assert one.told(facts.KeeperRefused) == [facts.KeeperRefused(UNUSABLE, final=False)]
    now = keeper.core.statistics()
    assert (now.nodes, now.usable, now.outage) == (0, False, "the disk is full")
    keeper.happens(Received(LOCAL, facts.LedgerUsable()))
    away.connect(one)
    assert (one.is_fed("text"), keeper.core.statistics().usable) == (ACCEPTED, True)


def test_a_ledger_server_that_welcomes_and_decides_nothing_does_not_count() -> None:
    away = Away()
    one = away.node("Node1")
    number = away.connect(one)
    away.track.serves = False
    one.is_fed("first")
    one.finds()
    for _ in range(int(OUTAGE / ANSWER_SECONDS)):
        one.waits(ANSWER_SECONDS)
        away.cut(number)
        number = away.connect(one)
    assert one.statistics.reached
    assert one.is_fed("second") == REFUSED
