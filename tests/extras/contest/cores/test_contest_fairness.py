"""Fair marks: which student gets a point, for what, how many, and what others may read."""

from __future__ import annotations

import math
import random

import pytest

from nonsuch.extras.class_lists.identity import Identity
from nonsuch.extras.contest import controls, facts
from nonsuch.extras.contest.activity import Activities
from nonsuch.extras.contest.marks import FAST, Marks
from nonsuch.extras.contest.student_matching import Person
from tests.extras.contest.cores.room import EASY, Room, found

CODE = "47110815"


def student(name, code, number="", mail=""):
    return Person(name, code, identity=Identity.of(name, number, mail))


def points_with(room, code):
    """The points of the person who has this code."""
    word = room.types(room.calls(), f"HELLO {code}")[0].split()[3]
    return room.points()[word]


def after_a_block(person):
    room = Room(person)
    peer = room.joins(person.code)
    room.mines(peer, room.heard[peer][0].split()[3])
    return room


# Which student gets a point.

WEI = student("Wei Wang", "1", "20260002", "wei1@example.org")


@pytest.mark.parametrize(
    ("later", "points", "is_guess"),
    [
        (student("Wei Wang", "2", "20260004", "wei2@example.org"), 0, False),
        (student("Wei Wang", "1", "20260004", "wei2@example.org"), 0, False),
        (student("Wei Wang", "1", "20260004"), 0, False),
        (student("Wei Wang", "2", mail="wei2@example.org"), 0, False),
        (student("Carl Ruiz", "1", "20260002", "carl@example.org"), 0, False),
        (student("Wang Wei", "2", "020260002"), 1, False),
        (student("Wei Berg", "2", mail="WEI1@example.org"), 1, False),
        (student("Wei Wang", "2", "20260002", "new@example.org"), 1, False),
        (student("Wei Berg", "2", "20260002", "new@example.org"), 1, False),
        (student("Li Wang", "2", "20260004", "wei1@example.org"), 0, False),
        (student("Wei Wang", "1"), 1, False),
        (student("Wei Wang", "2"), 1, True),
        (student("Wei Berg", "1"), 1, True),
    ],
)
def test_a_student_number_or_mail_address_decides_who_has_the_points(later, points, is_guess):
    room = after_a_block(WEI).restarts(later)
    assert points_with(room, later.code) == points
    assert [each.students for each in room.told(facts.StudentsGuessed)] == [later.name] * is_guess
    assert points_with(room.restarts(later), later.code) == points
    assert points_with(room.restarts(WEI), WEI.code) == 1


def test_the_lecturer_is_told_of_a_namesake():
    room = after_a_block(WEI).restarts(student("Wei Wang", "2", "4"), student("Carl", "3", "5"))
    assert [each.students for each in room.told(facts.NamesakesAdded)] == ["Wei Wang"]


def test_a_namesake_gets_nothing_after_a_list_of_names_alone():
    room = after_a_block(WEI).restarts(student("Wei Wang", "1"))
    assert points_with(room.restarts(student("Wei Wang", "1", "20260004")), "1") == 0


def test_a_journal_without_identities_learns_them_by_the_codes():
    room = after_a_block(Person("Wei Wang", "1")).restarts(student("Wei Wang", "2", "7777"), WEI)
    assert (points_with(room, "2"), points_with(room, "1")) == (0, 1)
    assert not room.told(facts.StudentsGuessed)
    assert points_with(room.restarts(student("Wei Wang", "1", "20260004")), "1") == 0


# For what.


@pytest.mark.parametrize("agent", ["browser", "nonsuch"])
@pytest.mark.parametrize("task", [1, 2, 3, 4])
def test_a_tap_wins_no_marks_and_takes_none_from_a_program(agent, task):
    def lesson(has_tap):
        room = Room(Person("Anna", "1"), task=task, zero_bits=0 if task == 1 else EASY)
        program, tap = room.joins("1"), room.taps("1", agent) if has_tap else None
        for _ in range(2):
            room.waits(1)
            assert tap is None or room.mines(tap, "anna", 500).startswith("OK")
            room.mines(program, "anna")
        return room, room.heard[program]

    (room, heard), (_, alone) = lesson(has_tap=True), lesson(has_tap=False)
    assert heard == alone
    for each in (room, room.restarts()):
        assert (each.row("anna").points, each.row("anna").outside) == (2, 2)
    ways = [(each.by, each.outside) for each in room.core.results.answers[1:]]
    assert ways == [(agent, True), ("program", False)] * 2


def test_fast_browsers_do_not_raise_the_zero_bits_of_programs():
    room = Room(zero_bits=0)
    room.core._lesson.outside.tasks._retargeter.level = 12  # A test cannot wait for 20 bits.
    anna, tap = room.joins("anna"), room.taps("bob")
    for _ in range(3):
        room.mines(tap, "bob")
    assert room.work(tap)[1] > 20
    assert room.work(anna)[1] == 20


def test_the_page_shows_the_chain_of_browsers_until_a_program_comes():
    room = Room()
    tap = room.taps("anna")
    assert '"outside":true' in room.heard[tap][0]
    room.mines(tap, "anna")
    now, row = room.core.statistics(room.now), room.row("anna")
    assert (now.is_outside, now.height, room.core.shown.tip.height) == (True, 2, 2)
    assert (row.kind, row.presence, row.blocks, row.points) == ("browser", "mining", 1, 0)
    room.joins("anna")
    now, row = room.core.statistics(room.now), room.row("anna")
    assert (now.is_outside, now.height, row.kind, row.blocks) == (False, 1, "", 0)


def test_the_lecturer_can_give_marks_for_a_tap_and_earlier_taps_stay_outside():
    room = Room()
    room.mines(room.taps("anna"), "anna")
    room = room.restarts(marks_all=True)
    room.mines(room.taps("anna"), "anna")
    for each in (room, room.restarts()):
        assert (each.row("anna").points, each.row("anna").outside) == (1, 1)
    assert room.core.marks.peek_standing("anna").won == {(2, "browser"): 1}


# How many.


def test_a_task_keeps_the_maximum_of_its_first_answer():
    room = Room(points_max=(0, 2, 0, 0))
    anna = room.joins("anna")
    assert [room.mines(anna, "anna") for _ in range(3)] == ["OK 2", "OK 3", "OK 4"]
    assert (room.row("anna").points, room.row("anna").presence) == (2, "done")
    room = room.restarts(points_max=(1, 1, 1, 1))
    assert room.told(facts.MaximumKept) == [facts.MaximumKept("mine", 2)]
    bob = room.joins("bob")
    for _ in range(3):
        room.mines(bob, "bob")
    assert room.points() == {"anna": 2, "bob": 2}
    room.directs(controls.NewRound())
    for _ in range(3):
        room.mines(bob, "bob")
    assert (room.row("bob").points, room.row("bob").total, room.row("anna").total) == (1, 3, 2)
    assert [room.row(each).total_rank for each in ("anna", "bob")] == [2, 1]


def test_a_total_is_the_sum_of_the_rounded_marks():
    marks = Marks()
    for round_ in (1, 2, 3):
        marks.standing("anna", round_).pay(FAST, "program", 13.25)
    assert (marks.peek_standing("anna").total, marks.total("anna")) == (13.2, 39.6)


# The end.


def test_the_last_task_is_followed_by_the_end_which_is_final():
    room = Room(task=4)
    anna = room.joins("anna")
    room.mines(anna, "anna")
    late = found(room.tip, "anna", EASY)
    room.directs(controls.NextTask())
    ended = "NO end: the lecturer has finished the contest; SCORE shows the points"
    assert room.heard[anna][-1] == ended
    room.directs(controls.Pause())
    room = room.restarts()
    assert room.told(facts.ContestFinished) == [facts.ContestFinished(1)]
    anna = room.calls()
    assert room.types(anna, "HELLO anna", f"BLOCK {late}") == ["OK task 4 anna", ended, ended]
    assert (room.core.statistics(room.now).finished, room.points()) == (True, {"anna": 1})
    room.directs(controls.Begin())
    assert room.heard[anna][-2:] == ["TASK 1 find", "WORK text6 8"]
    assert (room.row("anna").points, room.row("anna").total) == (0, 1)


def test_a_task_that_has_ended_is_chosen_in_a_new_round():
    room, stages = Room(task=1), []
    for task in (3, 3, 2, 4, 9):
        room.directs(controls.ChooseTask(task))
        stages.append((room.core.marks.stage.round, room.core.marks.stage.task))
    assert stages == [(1, 3), (2, 3), (3, 2), (3, 4), (3, 4)]


# What others read.


@pytest.mark.parametrize("task", [1, 2])
@pytest.mark.parametrize("has_list", [True, False])
@pytest.mark.parametrize(
    "line",
    [
        *("{code}", "{code} anna 7", "HELLO {code}9", "HELLO anna {code}", "HELLO{code}"),
        *("BLOCK {code}", "BLOCK {code} anna 7", "BLOCK {tip} {code} 7", "BLOCK {tip} anna {code}"),
        *("BLOCK abcdefabcdef{code} anna 7", '{{"{code}": 1}}', '{{"block": {code}}}'),
        '{{"hello": "{code}", "agent": "miner of {code}"}}',
    ],
)
def test_no_code_reaches_a_page_or_log(line, has_list, task):
    room = Room(Person("Anna", CODE), task=task, zero_bits=30)
    room = room if has_list else room.restarts(zero_bits=30)
    for peer in (room.joins(CODE), room.calls()):
        room.types(peer, line.format(code=CODE, tip=room.tip))
        assert room.row("anna").refused or room.row("anna").connections
        assert CODE[:4] not in repr((room.told(object), room.core.statistics(room.now)))


def test_a_refusal_on_the_page_has_no_names():
    room = Room()
    anna, bob = room.joins("anna"), room.joins("bob")
    late = found(room.tip, "bob", EASY)
    room.mines(anna, "anna")
    room.types(bob, f"BLOCK {late}", "BLOCK a anna 7", "HELLO anna")
    reasons = [each.reason for each in room.told(facts.AnswerRefused)]
    assert len(reasons) == 3
    assert not [each for each in reasons if "anna" in each or "bob" in each]


def test_the_page_says_what_a_student_does():
    room = Room(task=1, zero_bits=0)
    anna = room.joins("anna")
    room.mines(anna, "anna")
    assert room.row("anna").presence == "mining"
    room.waits(11)  # The program is stuck.
    assert room.row("anna").presence == "connected"
    room.types(anna, "BLOCK text2 anna")
    assert room.row("anna").presence == "refused"
    for _ in range(4):
        room.mines(anna, "anna")
    room.waits(100)
    assert (room.row("anna").presence, room.row("anna").rate) == ("done", 0)
    room.hangs_up(anna)
    assert room.row("anna").presence == "done"


def test_luck_proves_no_speed():
    """Of 2,000 miners with one answer in 10 s, none seems five times as fast at any time."""
    rng, highest, last = random.Random(1), 0.0, []
    for _ in range(2000):
        activities, now = Activities(), 0.0
        activities.set_paused(now, paused=False)
        activities.join("anna", now)
        for _ in range(20):
            now += rng.expovariate(0.1)
            activities.count_answer("anna", now, 1000)
            highest = max(highest, activities.rate("anna", now))
        last.append(activities.rate("anna", now))
    assert highest < 500
    assert math.fsum(last) / len(last) == pytest.approx(100, rel=0.1)
