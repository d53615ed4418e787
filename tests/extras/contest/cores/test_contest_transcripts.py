"""The transcripts that students read are true: a contest gives exactly these answers."""

from __future__ import annotations

import re
from pathlib import Path

from nonsuch.extras.contest import NETWORK, controls
from nonsuch.extras.contest.student_matching import Person
from tests.extras.contest.cores.room import Room

GUIDE = Path(__file__).parents[4] / "docs" / "howto" / "contest.md"
OTHERS_NONCE = 670210
"""With this nonce, the other student finds the block that the attack replaces."""


def new_room() -> Room:
    people = Person("Example", "47110815"), Person("Other", "4712")
    return Room(*people, task=1, zero_bits=20, adds_start=False)


def played(room: Room, transcript: list[str], *, has_rival: bool = False) -> list[str]:
    """Send the student's lines of a transcript; all lines of this connection."""
    peer = room.calls()
    for line in transcript:
        if line.startswith(("HELLO", "BLOCK")):
            room.heard[peer].append(line)
            room.types(peer, line)
        if line.startswith("HELLO") and has_rival:
            room.types(room.joins("4712"), f"BLOCK {room.tip} other {OTHERS_NONCE}")
    room.hangs_up(peer)
    return room.heard[peer]


def test_the_page_for_students_has_a_true_transcript_of_each_task():
    page = NETWORK.served["students"].read_text(encoding="utf-8")
    shown = re.findall(r'data-task="(\w+)".*?class="transcript">(.*?)</pre>', page, re.DOTALL)
    assert len(shown) == 4
    room = new_room()
    for task, text in shown:
        assert room.core.statistics(room.now).task == task
        transcript = re.sub("</?b>", "", text).splitlines()
        assert played(room, transcript, has_rival=task == "attack") == transcript
        room.directs(controls.NextTask())


def test_the_guide_begins_with_a_true_transcript_of_task_1():
    (text,) = re.findall(r"\$ nc .*?\n(.*?)```", GUIDE.read_text(encoding="utf-8"), re.DOTALL)
    assert played(new_room(), text.splitlines()) == text.splitlines()
