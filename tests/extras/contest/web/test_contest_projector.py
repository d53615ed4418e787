"""What readers without the token learn of a contest."""

from __future__ import annotations

import json
import re

import msgspec
import pytest

from nonsuch.extras.contest import controls, facts
from nonsuch.extras.contest.student_matching import Person
from nonsuch.extras.contest.web.lecturer_controls import reports_of
from nonsuch.extras.contest.web.projector import public_facts, short_names
from nonsuch.web.observations import observed_fact
from nonsuch.web.picture import Picture
from nonsuch.web.rows import About
from tests.extras.contest.cores.room import Room


def projected(room: Room, *told: object) -> dict:
    """The public picture after these facts and the contest's reports, as JSON gives it."""
    picture = Picture(About("contest", public=True))
    for fact in (*told, *reports_of(room.core, room.now)):
        for each in public_facts(room.core.people, fact):
            picture.fold(observed_fact(each, "contest", 5.0))
    assert not picture.unreadable
    return json.loads(msgspec.json.encode(picture.whole()))


@pytest.mark.parametrize(
    "names",
    [
        {"Anna Berg": "Anna B.", "Bob": "Bob", "Ludwig van Beethoven": "Ludwig B."},
        {"Anna Berg": "Anna Be.", "Anna Braun": "Anna Br.", "Anna Cole": "Anna C."},
        {"Anna Berg": "Anna B. (1)", "Anna Berg (4711)": "Anna B. (2)"},
        {"Wei Li": "Wei L. (1)", "Wei Lu": "Wei L. (2)"},
        {"Berg, Anna": "Anna B.", "bob.stone@uni.example": "bob s.", "王小明": "王."},
        {"Emil O\u0308berg": "Emil Ö.", "(none)": "?"},
    ],
)
def test_short_names_differ_and_spell_no_surname(names: dict[str, str]) -> None:
    assert short_names(tuple(names)) == tuple(names.values())


def test_the_projector_has_no_surname_absence_or_mistake_of_a_student() -> None:
    names = ("Anna Berg", "Anna Cole", "Emil Stone", "Nina Never", "Rudi Rude")
    room = Room(*(Person(name, f"code{name[5]}") for name in names), task=4)
    berg, cole, stone, rude = (room.joins(f"code{letter}") for letter in "BCSR")
    fork = room.tip
    room.extends(cole, "annacole", fork)
    room.extends(rude, "rudi", room.extends(berg, "annaberg", fork, 2))
    room.types(stone, "nonsense")
    room.hangs_up(cole)
    room.directs(controls.Mute("rudi"))
    tables = projected(
        room,
        facts.ChainReplaced("Anna Berg", "annaberg", 3, 1),
        facts.PersonLeft("Anna Cole", "annacole", "it hung up", 3),
    )
    text = json.dumps(tables).lower()
    assert not re.findall("berg|cole|stone|nina|rudi|absent", text)
    people = tables["people"]
    shown = {row["name"]: row["presence"] for row in people.values()}
    assert shown == {"Anna B.": "mining", "Anna C.": "", "Emil S.": ""}
    assert {(row["refusal"], row["refused"], row["heard"]) for row in people.values()} == {
        ("", 0, 0)
    }
    assert tables["refusal_totals"]["totals"]["reasons"] == [room.row("emil").refusal]
    finders = [each["miner"] for each in tables["blocks"].values()]
    assert finders == ["student Anna B.", "student Anna B.", "•••"]
    assert [people[each["miner"]]["name"] for each in tables["lost_blocks"].values()] == ["Anna C."]
    assert [each["name"] for each in tables["attacks"].values()] == ["Anna B."]


def test_a_name_that_a_player_has_chosen_stays() -> None:
    room = Room()
    room.joins("Hash Gordon")
    assert projected(room)["people"]["hashgordon"]["name"] == "Hash Gordon"
