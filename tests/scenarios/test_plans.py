"""The links in each kind of network."""

from __future__ import annotations

import random

import pytest

from nonsuch.scenarios.plans import NEIGHBOURS, MemberFactory, neighbours
from tests.helpers.parts import plan_of


def coming(network: str, count: int, spare: int = 0) -> MemberFactory:
    return MemberFactory(plan_of(network), count, random.Random(1), spare)


def test_all_members_call_the_hub_if_there_is_one() -> None:
    members = coming("coordinator", 2)
    assert [members.next().calls for _ in range(3)] == [("coordinator",)] * 3


def test_a_peer_dials_those_that_are_there() -> None:
    members = coming("peer", 3)
    calls = [members.next().calls for _ in range(4)]
    assert calls[:3] == [(), ("peer-1",), ("peer-1", "peer-2")]
    assert set(calls[3]) == {"peer-1", "peer-2", "peer-3"}
    assert not members.is_full()


def test_nodes_that_exchange_datagrams_know_each_other_and_spare_ones_from_the_beginning() -> None:
    members = coming("gossip", 2, spare=1)
    assert [members.next().calls for _ in range(2)] == [("node-2", "node-3"), ("node-1", "node-3")]
    assert not members.is_full()
    assert members.next().calls == ("node-1", "node-2")
    assert members.is_full()


@pytest.mark.parametrize("degree", [2, 3, 8, 40])
def test_nearly_all_nodes_have_as_many_neighbours_as_asked_for(degree: int) -> None:
    counts = [len(each) for each in neighbours(101, random.Random(degree), degree)]
    assert max(counts) == degree
    assert sum(counts) >= 101 * degree - 4


@pytest.mark.parametrize("count", [1, 2, 9, 10, 50, 200])
def test_neighbours_are_mutual_connected_and_few(count: int) -> None:
    links = neighbours(count, random.Random(count))
    assert all(each not in links[each] for each in range(count))
    assert all(one in links[another] for one in range(count) for another in links[one])
    reached, ahead = {0}, [0]
    while ahead:
        news = links[ahead.pop()] - reached
        reached |= news
        ahead += news
    assert len(reached) == count
    if count <= NEIGHBOURS + 1:
        assert all(len(each) == count - 1 for each in links)
    else:
        assert sum(map(len, links)) / count < 2 * NEIGHBOURS
