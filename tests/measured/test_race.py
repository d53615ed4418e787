"""The numbers of a race, against its ledger, its messages and the work of its processors."""

from __future__ import annotations

import pytest

from nonsuch.networks.race.ledger_server import KeeperStatistics
from nonsuch.networks.race.messages import TEXT_MARK, Claim, Fragment, Lost, Won
from nonsuch.networks.race.node import RaceStatistics
from nonsuch.tally import REPORT_SECONDS
from tests.measured.outside import Compared, Outside, compare_machine, compare_share, soon

TEXTS = [f"payment {number}" for number in range(8)]


def test_the_faster_node_leads_while_all_search(monkeypatch) -> None:
    outside = Outside(monkeypatch, "race", rate=[4, 16, 8], traffic=False)
    outside.network.run(1)
    outside.network.transact(TEXTS[0])
    outside.network.run(4)
    [race] = outside.table("races").values()
    slow, fast, middle = (race.lanes[f"Node{number}"].hashes for number in (1, 2, 3))
    assert race.winner is None
    assert 0 < slow < middle < fast
    for search in outside.searches():
        behind = search.hashes - race.lanes[search.node].hashes
        assert 0 <= behind <= REPORT_SECONDS * outside.rate([search]) + 1


def test_every_number_of_a_race_is_counted_from_outside_too(monkeypatch) -> None:
    outside, compare = Outside(monkeypatch, "race", nodes=3, delay=0.3, traffic=False), Compared()
    network = outside.network
    for text in TEXTS:
        network.run(2)
        network.transact(text)
        network.run(40)
    ledger = outside.world._machine_named("keeper").local._file.entries
    assert [entry["transaction_data"] for entry in ledger] == TEXTS
    compare(outside.table("race_totals")["totals"], races=len(TEXTS), entries=len(ledger))
    tables = (outside.table(name).values() for name in ("races", "ledger"))
    for entry, race, row in zip(ledger, *tables, strict=True):
        compare_race(compare, outside, entry, race)
        compare(row, nonce=entry["nonce"], time_taken=entry["time_taken"])
    for name in ("Node1", "Node2", "Node3"):
        compare_node(compare, outside, name, sum(entry["node"] == name for entry in ledger))
    keeper = outside.world.core("keeper").statistics()
    compare(keeper, nodes=len(outside.peers["keeper"]), races=0, written=len(ledger), errors=0)
    compare(keeper, dropped=outside.closed["keeper"])
    states = {
        lane.state for race in outside.table("races").values() for lane in race.lanes.values()
    }
    assert states == {"won", "lost", "stopped"}
    assert compare.missing(outside, RaceStatistics, KeeperStatistics) == []


def compare_race(compare: Compared, outside: Outside, entry, race) -> None:
    text = entry["transaction_data"].encode()
    sent = (seen for seen in outside.received(Fragment) if seen.what.data.strip(TEXT_MARK) == text)
    arrivals = {seen.node: seen.at for seen in sent}
    searches = [search for search in outside.searches() if search.effect.puzzle.prefix == text]
    compare(race, k=1, at=soon(min(arrivals.values())), nonce=entry["nonce"], winner=entry["node"])
    assert len(searches) == len(race.lanes)
    for search in searches:
        lane = race.lanes[search.node]
        compare(lane, received=soon(arrivals[search.node]), started=soon(search.began))
        compare(lane, completed=soon(search.ended if search.found else None), halted=None)
        assert not lane.is_late
        compare(lane, seconds=soon(search.ended - search.began), hashes=search.hashes)


def compare_node(compare: Compared, outside: Outside, name: str, wins: int) -> None:
    row, searches = outside.table("nodes")[name], outside.searches(name)
    found = [search for search in searches if search.found]
    compare_machine(compare, outside, row)
    compare_share(compare, row, wins, len(TEXTS))
    compare(row, mined=len(found), height=None, share_expected=None)
    now = outside.world.core(name).statistics(outside.now)
    assert len(outside.sent(Claim, name)) == len(found)
    assert len(outside.received((Won, Lost), name)) >= len(searches)
    compare(now, won=wins, lost=len(found) - wins, stopped=len(searches) - len(found))
    compare(now, accepted=len(outside.received(Fragment, name)), texts=len(TEXTS), refused=0)
    compare(now, late=0)
    compare(now, waiting=0, searching=0, claims=0, replaced=0, seconds=outside.age(name))
    compare(now, connections=len(outside.peers[name]) - 1)  # One is to the ledger server.
    compare(now, hashes=sum(search.hashes for search in found))
    compare(now, rate=pytest.approx(outside.rate(found), rel=0.02))
