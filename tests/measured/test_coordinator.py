"""The numbers of a coordinator, against its disk, its messages and the work of the processors."""

from __future__ import annotations

import hashlib

import pytest

from nonsuch.networks.coordinator.header import Header
from nonsuch.networks.coordinator.statistics import AgentStatistics, CoordinatorStatistics
from tests.measured.outside import Compared, Outside, Seen, compare_machine, compare_share, soon

HUB = "coordinator"


def id_of(header: Header) -> bytes:
    return hashlib.sha256(hashlib.sha256(header.data).digest()).digest()


class Answers:
    """The chain on the coordinator's disk, and the answers that came, by their fate."""

    def __init__(self, outside: Outside) -> None:
        self.chain = [seen.what for seen in outside.kept(Header, HUB)]
        self.all = outside.received(Header, HUB)
        self.work = self.chain[0].target.work

    def fate(self, seen: Seen) -> str:
        if seen.what in self.chain:
            return "accepted"
        return (
            "stale"
            if seen.what.puzzle.prove(seen.what.nonce).verify(self.chain[0].target)
            else "refused"
        )

    def count(self, chosen=lambda seen: True) -> dict[str, int]:
        fates = [self.fate(seen) for seen in self.all if chosen(seen)]
        return {"answers": len(fates)} | {
            fate: fates.count(fate) for fate in ("accepted", "stale", "refused")
        }


def test_every_number_of_a_coordinator_is_counted_from_outside_too(monkeypatch) -> None:
    outside = Outside(monkeypatch, "coordinator", rate=[40, 20, 10], interval=3, delay=0.5)
    outside.network.run(300)
    outside.run_until(lambda: outside.now > outside.received(Header, HUB)[-1].at + 3)
    compare, answers = Compared(), Answers(outside)
    total, agents = answers.count(), sorted(outside.peers[HUB].values())
    assert total["stale"] > 0
    totals = outside.table("round_totals")["totals"]
    compare(totals, solved=len(answers.chain), agents=len(agents), answers=total["answers"])
    compare(totals, stale=total["stale"], refused=total["refused"])
    compare(outside.table("nodes")[HUB], height=len(answers.chain) - 1, rate=None)
    for height in range(len(answers.chain)):
        compare_round(compare, outside, answers, height)
    now = outside.world.core(HUB).statistics(outside.now)
    compare(now, height=len(answers.chain) - 1, agents=len(agents), seconds=outside.age(HUB))
    compare(now, work=answers.work * len(answers.chain), block_work=answers.work)
    compare(now, headers=len(outside.sent(Header, HUB)), dropped=outside.closed[HUB])
    compare(now, errors=total.pop("refused"), **total)
    assert sorted(session.agent for session in now.agents_described) == agents
    for session in now.agents_described:
        compare_agent(compare, outside, answers, session)
    assert compare.missing(outside, CoordinatorStatistics, AgentStatistics) == []


def compare_round(compare: Compared, outside: Outside, answers: Answers, height: int) -> None:
    row, header = outside.table("rounds")[str(height)], answers.chain[height]
    sent = [seen for seen in outside.sent(Header, HUB) if seen.what.parent == header.parent]
    [winner] = [seen for seen in answers.all if seen.what == header]
    counts = answers.count(lambda seen: seen.what.parent == header.parent)
    compare(row, height=height, at=soon(sent[0].at), sent=len({seen.other for seen in sent}))
    compare(
        row,
        solved=soon(winner.at),
        nonce=header.nonce,
        timestamp=header.timestamp,
        winner=winner.other,
    )
    compare(row, answers=counts["answers"], stale=counts["stale"], refused=counts["refused"])


def compare_agent(compare: Compared, outside: Outside, answers: Answers, session) -> None:
    name = session.agent
    counts = answers.count(lambda seen: seen.other == name)
    counts["errors"] = counts.pop("refused")
    compare(outside.table("agents")[name], **counts)
    seconds = outside.now - next(
        seen.at for seen in outside.sent(Header, HUB) if seen.other == name
    )
    estimate = (counts["accepted"] + counts["stale"]) * answers.work / seconds
    compare(
        session, **counts, seconds=soon(seconds), rate_estimate=pytest.approx(estimate, rel=1e-3)
    )

    row, searches = outside.table("nodes")[name], outside.searches(name)
    compare_machine(compare, outside, row)
    compare_share(compare, row, counts["accepted"], len(answers.chain))
    compare(row, mined=len(outside.sent(Header, name)), share_expected=None)

    now, rate = outside.world.core(name).statistics(), outside.rate(searches)
    compare(
        now, headers=len(outside.received(Header, name)), answers=counts["answers"], exhausted=0
    )
    # An agent's core hears twice a second how far a search is, so it misses the end of some.
    compare(now, hashes=pytest.approx(sum(search.hashes for search in searches), rel=0.1))
    compare(now, rate=pytest.approx(rate, rel=0.05))


def test_invalid_answers_are_counted_as_the_wire_has_them(monkeypatch) -> None:
    outside = Outside(monkeypatch, "coordinator", nodes=3, interval=5)
    outside.network.run(60)
    outside.network.lie("agent-2")
    outside.network.run(30)
    refused = Answers(outside).count()["refused"]
    now = outside.world.core(HUB).statistics(outside.now)
    assert outside.table("round_totals")["totals"].refused == now.errors == refused > 0
    assert outside.table("agents")["agent-2"].errors == refused
    assert now.dropped == outside.closed[HUB]
    assert not outside.table("nodes")["agent-2"].searching


def test_a_dead_coordinator_has_no_agents(monkeypatch) -> None:
    outside = Outside(monkeypatch, "coordinator", nodes=3)
    outside.network.run(5)
    outside.network.kill(HUB)
    outside.network.run(5)
    assert outside.table("round_totals")["totals"].agents == len(outside.peers[HUB]) == 0
    assert not any(row.searching for row in outside.table("nodes").values())
