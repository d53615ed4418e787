"""Two weeks with one journal: from the lecturer's lists to the points of each student."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from nonsuch import LocalError
from nonsuch.extras.class_lists.columns import GUESSED, Chosen
from nonsuch.extras.contest import facts
from nonsuch.extras.contest.cli.lists.people import read_people
from tests.extras.class_lists.test_student_lists import LISTS
from tests.extras.class_lists.test_students import written
from tests.extras.contest.cores.room import Room

CANVAS = "Student,ID,SIS User ID,SIS Login ID,Section\n"
ANNA, BEN = '"Berg, Anna",501,1001,aberg,A\n', '"Okoro, Ben",502,1002,bokoro,A\n'
NUMBERED = "ID,Name\n101,Anna Berg\n102,Ben Okoro\n"
MOVED = "ID,Name\n101,Aaron Berg\n102,Anna Berg\n103,Ben Okoro\n"

each_file = pytest.mark.parametrize("file", ["names.csv", "week2.csv"])


def first_week(folder, text, *, has_identities=True):
    """The first student wins 1 point, and the second one 2."""
    people = read_people(written(folder, text)).people
    room = Room(*(each if has_identities else replace(each, identity=None) for each in people))
    for person in (people[0], people[1], people[1]):
        peer = room.joins(person.code)
        room.mines(peer, room.heard[peer][0].split()[3])
    return room


def second_week(room, path, chosen=GUESSED):
    """The contest, and the points of the students in the order of the list."""
    listed = read_people(path, chosen)
    room = room.restarts(*listed.people, former=listed.former)
    words = (room.heard[room.joins(each.code)][0].split()[3] for each in listed.people)
    return room, [room.points()[word] for word in words]


@each_file
@pytest.mark.parametrize(
    ("one", "two", "points"),
    [
        ((LISTS / "week1.csv").read_text(), (LISTS / "week2.csv").read_text(), [0, 0]),
        (CANVAS + ANNA + BEN, f'{CANVAS}{ANNA}{BEN}"Guest, Carl",777,,cguest,A\n', [1, 2, 0]),
        (CANVAS + ANNA + BEN, f'{CANVAS}{BEN}"Guest, Carl",1001,,cguest,A\n', [2, 0]),
        (
            "Name,Username,Student ID\nAnna Berg,aberg,\nBen Okoro,bokoro,\n",
            "Name,Username,Student ID\nAnna Ruiz,aberg,1001\nBen Okoro,bokoro,1002\n",
            [1, 2],
        ),
    ],
    ids=["seats and namesakes", "a guest", "a guest with an old number", "numbers come later"],
)
def test_points_stay_with_their_students(tmp_path, file, one, two, points):
    room = first_week(tmp_path, one)
    room, found = second_week(room, written(tmp_path, two, file))
    assert found == points
    assert bool(room.told(facts.CodesChanged)) == (file == "week2.csv" and any(points))


@each_file
def test_ids_that_move_to_other_rows_are_refused(tmp_path, file):
    room, path = first_week(tmp_path, NUMBERED), written(tmp_path, MOVED, file)
    with pytest.raises(LocalError, match=r"has the earlier ID of .* add --id-column none"):
        second_week(room, path)
    assert second_week(room, path, Chosen(id="none"))[1] == [0, 1, 2]


def test_the_codes_file_tells_a_namesake_from_a_student_of_an_earlier_journal(tmp_path):
    room = first_week(tmp_path, (LISTS / "week1.csv").read_text(), has_identities=False)
    assert second_week(room, written(tmp_path, (LISTS / "week2.csv").read_text()))[1] == [0, 0]


def test_the_lecturer_is_told_if_only_the_names_join_two_lists(tmp_path):
    read_people(written(tmp_path, "Name,Student number\nWei Wang,20260002\n"))
    listed = read_people(written(tmp_path, "Name,Email\nWei Wang,wei2@example.org\n"))
    assert "only because the name is the same" in listed.account.remarks[0]
