"""What a class sees of its contest."""

from __future__ import annotations

import random

import pytest
from msgspec.structs import replace

from nonsuch.networks.contest import controls, facts
from nonsuch.networks.contest.contest import Contest
from nonsuch.networks.contest.people import Person
from nonsuch.networks.contest.settings import ContestSettings
from nonsuch.networks.contest.statistics import ContestStatistics
from nonsuch.node import LOCAL, Received, Started
from nonsuch.study.theory import selfish
from nonsuch.web.observations import observed_fact
from nonsuch.web.picture import Picture
from nonsuch.web.reports import BlockSeen, ChainSeen
from nonsuch.web.rows import About

NAMES = ("Anna Müller", "Bob", "Chloé")


def statistics() -> ContestStatistics:
    """Those of a contest for three people, in its last task, before the first line."""
    people = [Person(name, str(code)) for code, name in enumerate(NAMES)]
    core = Contest(ContestSettings(task=4), random.Random(1), people=people)
    core.handle(Started(()), 0.0)
    core.handle(Received(LOCAL, controls.Pause()), 1.0)
    return core.statistics(2.0)


def seen(picture: Picture, *told: object) -> dict[str, dict[str, object]]:
    """The changes of the picture after these descriptions."""
    for fact in told:
        picture.fold(observed_fact(fact, "contest", 5.0))
        picture.check_invariants()
    assert not picture.unreadable
    return {name: dict(rows) for name, rows in picture.take().set.items()}


def test_each_person_of_the_list_has_a_row_before_it_is_here() -> None:
    picture = Picture(About("contest"))
    now = statistics()
    changes = seen(picture, now)
    assert [row.name for row in changes["people"].values()] == list(NAMES)
    assert {row.presence for row in changes["people"].values()} == {"absent"}
    totals = changes["contest_totals"]["totals"]
    assert (totals.number, totals.task, totals.paused) == (4, "attack", True)
    assert seen(picture, now) == {}
    assert (
        seen(picture, replace(now, people=tuple(replace(e, heard_at=5.0) for e in now.people)))
        == {}
    )
    bob = replace(now.people[1], presence="connected")
    assert list(seen(picture, replace(now, people=(now.people[0], bob)))["people"]) == ["bob"]
    assert list(picture.whole()["people"]) == ["anna", "bob"]


def test_theory_stands_beside_what_an_attack_has_won() -> None:
    now = statistics()
    done = [(0.45, 9, 3), (0.35, 3, 0), (0.2, 1, 0)]
    people = tuple(
        replace(person, share=share, task_points=(0.0, 0.0, 0.0, points), replaced=replaced)
        for person, (share, points, replaced) in zip(now.people, done, strict=True)
    )
    rows = seen(Picture(About("contest")), replace(now, people=people))["people"]
    assert [row.kept for row in rows.values()] == [0.6, 0.3, 0.1]
    assert [row.theory for row in rows.values()] == [selfish(share, 0.0) for share, *_ in done]


def test_the_chain_is_the_present_one() -> None:
    def chain(*ids: str) -> ChainSeen:
        return ChainSeen(tuple(BlockSeen(each, "", at, "bob", 0.0) for at, each in enumerate(ids)))

    picture = Picture(About("contest"))
    assert list(seen(picture, chain("a", "b", "c"))["blocks"]) == ["a", "b", "c"]
    assert list(seen(picture, chain("a", "d", "e", "f"))["blocks"]) == ["d", "e", "f"]
    assert list(picture.whole()["blocks"]) == ["a", "d", "e", "f"]


@pytest.mark.parametrize(("blocks", "words"), [(1, "1 block left"), (3, "3 blocks left")])
def test_a_longer_branch_is_told(blocks: int, words: str) -> None:
    picture = Picture(About("contest"))
    (told,) = seen(picture, facts.ChainReplaced("Bob", "bob", 7, blocks))["told"].values()
    assert told.text == f"Bob had a longer branch: {words} the chain."
