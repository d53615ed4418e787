"""What a class sees of its contest."""

from __future__ import annotations

import random

import pytest
from msgspec.structs import replace

from nonsuch import Simulation
from nonsuch.extras.contest import controls, facts
from nonsuch.extras.contest.contest import Contest
from nonsuch.extras.contest.settings import ContestSettings
from nonsuch.extras.contest.statistics import ContestStatistics
from nonsuch.extras.contest.student_matching import Person
from nonsuch.extras.contest.web.lecturer_controls import (
    BlockSeen,
    ChainSeen,
    control_of,
    reports_of,
)
from nonsuch.node import LOCAL, Received, Started
from nonsuch.study.theory import selfish
from nonsuch.web.observations import Observation, observed_fact
from nonsuch.web.picture import Picture
from nonsuch.web.rows import About
from tests.extras.contest.cores.room import Room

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


def test_the_nodes_of_simulated_players_count_their_blocks() -> None:
    contest = Simulation("contest", nodes=3)
    contest.run(100)
    finders = [each["word"] for each in contest.facts("block accepted")]
    assert finders
    for node in contest.nodes():
        assert node["mined"] == node["kept"] == finders.count(node["name"])


def after_attacks(*done: tuple[float, int, int]) -> list:
    """The rows of people who have a share, blocks in the chain, and blocks that they replaced."""
    now = statistics()
    people = tuple(
        replace(each, share=share, attack_blocks=won, longest_attack=lost)
        for each, (share, won, lost) in zip(now.people, done, strict=True)
    )
    return list(seen(Picture(About("contest")), replace(now, people=people))["people"].values())


def test_theory_stands_beside_what_an_attack_has_won() -> None:
    rows = after_attacks((0.45, 6, 3), (0.35, 3, 0), (0.2, 1, 0))
    assert [row.kept for row in rows] == [0.6, 0.3, 0.1]
    assert [row.theory for row in rows] == pytest.approx([selfish(0.45, 0.0), 0, 0])


def test_an_earlier_recording_has_its_points_and_its_attack() -> None:
    person = {"rank": 1, "presence": "mining", "connections": 1, "blocks": 3, "luck": 1.0}
    person |= {"hashes": 9.0, "rate": 1.0, "points": 13.249, "task_points": [0, 0, 9.249, 4]}
    people = [person | {"name": n, "word": n, "replaced": lost} for n, lost in (("a", 3), ("b", 1))]
    picture = Picture(About("contest"))
    values = observed_fact(statistics(), "", 0).values | {"people": people}
    picture.fold(Observation(5.0, "contest", "contest statistics", values))
    rows = picture.whole()["people"].values()
    assert [(row.points, row.kept) for row in rows] == [(13.2, 0.25), (13.2, 0.75)]


@pytest.mark.parametrize("before", [controls.Begin(), controls.Pause(), controls.Finish()])
@pytest.mark.parametrize("task", [2, 4])
def test_the_sentence_of_each_button_says_what_the_contest_does(task: int, before) -> None:
    for direction in ("begin", "pause", "next", "task", "again", "finish"):
        room = Room(task=task)
        room.directs(before)
        control, sentence = control_of(direction, "3", {}, room.core.marks.stage)
        room.directs(control)
        now = room.core.statistics(room.now)
        if now.finished or now.paused:
            assert ("is finished" if now.finished else "is paused") in sentence
        elif now.round == 2:
            assert sentence.startswith(f"Round 2 begins with task {now.number},")
        else:
            assert ("continues" if now.number == task else f"Task {now.number} begins") in sentence


def test_the_final_standings_have_all_rounds_after_a_restart() -> None:
    room = Room()
    anna, bob = room.joins("anna"), room.joins("bob")
    room.extends(anna, "anna", room.tip, 3)
    room.directs(controls.NewRound())
    room.extends(bob, "bob", room.tip, 2)
    room.directs(controls.Finish())
    room = room.restarts()
    tables = seen(Picture(About("contest")), *reports_of(room.core, room.now))
    assert tables["contest_totals"]["totals"].finished
    rows = {word: (row.points, row.total, row.total_rank) for word, row in tables["people"].items()}
    assert rows == {"anna": (0, 3, 1), "bob": (2, 2, 2)}


def test_several_attackers_get_no_more_than_the_chain_has() -> None:
    rows = after_attacks((0.45, 9, 3), (0.45, 9, 3), (0.1, 1, 0))
    assert [row.theory for row in rows] == pytest.approx([0.5, 0.5, 0])


def test_a_branch_that_ties_with_the_chain_is_undecided() -> None:
    room = Room(task=4)
    anna, bob = room.joins("anna"), room.joins("bob")
    fork = room.tip

    def undecided():
        tables = seen(Picture(About("contest")), *reports_of(room.core, room.now))
        return [row.undecided for row in tables["lost_blocks"].values()]

    room.extends(anna, "anna", fork, 2)
    room.extends(bob, "bob", fork, 2)
    assert undecided() == [True, True]
    room.extends(anna, "anna", room.tip)
    assert undecided() == [False, False]


def test_the_lost_branch_is_shown_and_a_late_block_is_no_attack() -> None:
    room = Room(task=4)
    anna, bob, late = (room.joins(name) for name in ("anna", "bob", "late"))
    fork = room.tip
    room.extends(anna, "anna", fork, 2)
    room.extends(late, "late", fork)
    room.extends(bob, "bob", fork, 3)
    tables = seen(Picture(About("contest")), *reports_of(room.core, room.now))
    lost = sorted((each.height, each.miner, each.best) for each in tables["lost_blocks"].values())
    assert lost == [(2, "anna", False), (3, "anna", False)]
    assert [each.miner for each in tables["blocks"].values()] == ["bob"] * 3
    assert [word for word, row in tables["people"].items() if row.attacks or row.theory] == ["bob"]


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
