"""The files with the marks of a contest, after crashes and in other programs."""

from __future__ import annotations

import csv
import io
import shutil
from hashlib import sha256
from pathlib import Path

import pytest

from nonsuch.extras.contest import facts
from nonsuch.extras.contest.cli.file_audit import read_task
from nonsuch.extras.contest.cli.marks_files import MarksFiles
from nonsuch.extras.contest.cli.marks_tables import (
    CHAIN,
    GRADEBOOK,
    JOURNAL,
    POINTS,
    SCORES,
    tables_of,
)
from nonsuch.extras.contest.controls import Finish, NewRound
from nonsuch.extras.contest.marks import FAST, Results
from nonsuch.extras.contest.namechain_wire import NameChainWire
from nonsuch.extras.contest.records import decode_record, encode_record
from nonsuch.extras.contest.student_matching import Person
from nonsuch.live.journal import Journal
from nonsuch.node import Persist
from nonsuch.support.text.spreadsheet_cells import as_text, from_text
from tests.extras.contest.cores.room import EASY, Room, found
from tests.networks.bench import Disk

RIGHT = " against chain.txt\nverdict  all marks are right\n"

EARLIER = Path(__file__).parents[3] / "data" / "journals" / "contest"
"""Commit 025c70cf wrote this folder, with `nonsuch contest --task 4 --zero-bits 4`. A late block in
round 2 changed round 1 from 10:0 to 0:10. In round 3, two branches overtook each other in turn, and
got 120 points for 30 blocks. The last block is Eve's: her branch is as long as Anna's."""


PEOPLE = Person("Anna", "4711"), Person("+Bob", "4712")
LIST = ("Name", "ID"), ("Anna", "0101"), ("+Bob", "0102")


def journal_of(room, folder):
    (folder / JOURNAL).unlink(missing_ok=True)
    journal = Journal(folder / JOURNAL, encode_record, decode_record, "contest")
    journal.read()
    journal.commit([Persist(subject, record) for subject, record in room.disk.records])
    journal.close()


def leaves(room, folder):
    """The contest stops: its journal and its files are in the folder."""
    journal_of(room, folder)
    files = MarksFiles(room.core, folder)
    files._write_or_warn(*files._snapshot_tables())


@pytest.fixture
def room():
    room = Room(*PEOPLE, gradebook=LIST)
    anna, bob = room.joins("4711"), room.joins("4712")
    for peer, name in ((anna, "anna"), (bob, "bob"), (anna, "anna")):
        room.mines(peer, name)
    return room


@pytest.fixture
def lesson(room, tmp_path):
    """The folder of a contest with some blocks."""
    leaves(room, tmp_path)
    return tmp_path


def lines_of(path):
    return path.read_text(encoding="utf-8-sig").splitlines()


def test_a_whole_folder_is_right(lesson, run):
    scores = (lesson / SCORES).read_text(encoding="utf-8-sig").splitlines()
    assert scores[1:] == ["1,1,Anna,anna,2,0,2,0,0", "1,2,'+Bob,bob,1,0,1,0,0"]
    answer = run("contest", "check", str(lesson))
    verdict = f"checked  the points in scores.csv and gradebook.csv{RIGHT}"
    assert answer.output == f"answers  4\nblocks   4\npeople   2\n{verdict}"


def test_the_verdict_leaves_out_a_gradebook_that_was_not_compared(lesson, run):
    (lesson / JOURNAL).unlink()
    (lesson / GRADEBOOK).write_bytes((lesson / GRADEBOOK).read_bytes().replace(b",2", b",9"))
    answer = run("contest", "check", str(lesson))
    assert answer.output.endswith(f"checked  the points in scores.csv{RIGHT}")


@pytest.mark.parametrize(
    ("rows", "complaint"),
    [
        (["Anna,anna,9,0,9", "Anna,anna,2,0,2", "+Bob,bob,1,0,1"], "has 9 for points"),
        (["Anna,anna,2,0,2", "Anna,anna,2,0,2", "+Bob,bob,1,0,1"], "scores.csv has 2 rows"),
        (["Anna,anna,2,0,2"], "bob, round 1: scores.csv has no row"),
        (["+Bob,anna,2,0,2", "Anna,bob,1,0,1"], "has this name in the row of Anna"),
        (["Bob,bob,1,0,1", "Anna,anna,2,0,2"], RIGHT),
    ],
)
def test_each_row_of_the_scores_is_checked(lesson, run, rows, complaint):
    lines = [lines_of(lesson / SCORES)[0], *(f"1,1,{row},0,0" for row in rows)]
    (lesson / SCORES).write_text("\n".join(lines), encoding="utf-8")
    answer = run("contest", "check", str(lesson))
    assert complaint in answer.output
    assert answer.code == (complaint != RIGHT)


@pytest.mark.parametrize("left", [0, 30, 100, 300])
def test_files_of_a_killed_contest_are_completed(lesson, run, left):
    chain = (lesson / CHAIN).read_bytes()
    (lesson / CHAIN).write_bytes(chain[:left])
    (lesson / SCORES).unlink()
    (lesson / GRADEBOOK).unlink()
    answer = run("contest", "check", str(lesson))
    assert answer.output.startswith("completed from the journal: chain.txt and scores.csv\n")
    assert answer.output.endswith(RIGHT)
    assert (lesson / CHAIN).read_bytes() == chain
    assert not list(lesson.glob("*earlier*"))


def test_a_chain_with_crlf_is_completed_too(lesson, run):
    chain = (lesson / CHAIN).read_bytes()
    (lesson / CHAIN).write_bytes(b"\r\n".join([*chain.splitlines()[:-1], b""]))
    assert run("contest", "check", str(lesson)).output.endswith(RIGHT)
    assert (lesson / CHAIN).read_bytes() == chain


@pytest.mark.parametrize("name", [CHAIN, SCORES])
@pytest.mark.parametrize("theirs", [None, b"", b"notes of the lecturer\n"])
def test_a_running_contest_writes_a_lost_or_changed_file_again(tmp_path, run, name, theirs):
    room = Room(Person("Anna", "4711"))
    files = MarksFiles(room.core, tmp_path)
    room.mines(room.joins("4711"), "anna")
    files._write_or_warn(*files._snapshot_tables())
    whole = (tmp_path / name).read_bytes()
    (tmp_path / name).unlink()
    if theirs is not None:
        (tmp_path / name).write_bytes(theirs)
    files._write_or_warn(*files._snapshot_tables())
    assert (tmp_path / name).read_bytes() == whole
    assert [each.read_bytes() for each in tmp_path.glob("*.old-*")] == ([theirs] if theirs else [])
    assert run("contest", "check", str(tmp_path)).output.endswith(RIGHT)


def test_a_running_contest_keeps_its_files(lesson, run):
    chain = (lesson / CHAIN).read_bytes()
    (lesson / CHAIN).write_bytes(chain[: chain.index(b"\n") + 1])
    journal = Journal(lesson / JOURNAL, encode_record, decode_record, "contest")
    answer = run("contest", "check", str(lesson))
    journal.close()
    assert answer.output.startswith("the contest is running: its last answers may be missing\n")
    assert (answer.code, len((lesson / CHAIN).read_bytes())) == (1, chain.index(b"\n") + 1)


@pytest.mark.parametrize(
    ("name", "change", "complaint"),
    [
        (CHAIN, lambda text: "anna\n", "chain.txt does not begin with the columns round, task"),
        (CHAIN, lambda text: text.replace("mine", "main"), "line 3 is not an answer of a contest"),
        (CHAIN, lambda text: text.replace(" bob ", " eve "), "line 4 does not count: work: "),
        (CHAIN, lambda text: text + "x" * 200_000, "chain.txt at line 6: field larger than"),
        (CHAIN, lambda text: text.replace("\t2\tpr", "\t3\tpr"), "a later version of nonsuch has"),
        (SCORES, lambda text: text.replace("points", "marks"), "has no column 'points'"),
    ],
)
def test_a_changed_file_is_named(lesson, run, name, change, complaint):
    text = (lesson / name).read_text(encoding="utf-8-sig")
    (lesson / name).write_text(change(text), encoding="utf-8")
    answer = run("contest", "check", str(lesson))
    assert answer.code == 2
    assert complaint in answer.errors


@pytest.mark.parametrize("row", ["2,1,Anna,anna,3,0,3,0,0", "1,3,Eve,eve,3,0,3,0,0"])
def test_points_without_answers_are_named(lesson, run, row):
    with (lesson / SCORES).open("a", encoding="utf-8") as file:
        file.write(f"{row}\r\n")
    answer = run("contest", "check", str(lesson))
    assert answer.code == 1
    assert "has 3 for points, chain.txt has 0\n" in answer.output


def test_a_folder_without_a_contest_is_named(run, tmp_path):
    for folder in (tmp_path, tmp_path / "week4"):
        answer = run("contest", "check", str(folder))
        advice = "name the folder that --data had"
        assert answer.errors == f"nonsuch: {folder} has no contest: {advice}\n"


@pytest.mark.parametrize("name", ["=1+1", "+49", "-x", "@SUM(A1)", "'t Hooft", "Anna", ""])
def test_no_name_becomes_a_formula(name):
    assert not as_text(name).startswith(("=", "+", "-", "@"))
    assert from_text(as_text(name)) == name


def test_points_are_numbers_where_spreadsheets_have_decimal_commas(lesson, run):
    results = Results()
    results.marks.standing("anna").pay(FAST, "program", 1.25)
    tables = tables_of(results, {"anna": "Anna B. Berg"}, None, ";", "")
    assert tables[SCORES].splitlines()[1] == b"1;1;Anna B. Berg;anna;1,2;0;0;1,2;0"
    assert tables[POINTS].splitlines()[1] == b"1;fast;Anna B. Berg;anna;program;yes;1,2"
    (lesson / SCORES).write_text(
        (lesson / SCORES).read_text("utf-8-sig").replace(",", ";"), "utf-8"
    )
    (lesson / CHAIN).unlink()
    assert run("contest", "check", str(lesson)).output.endswith(RIGHT)
    assert "1;1;Anna;anna;2;0;2;0;0" in (lesson / SCORES).read_text("utf-8-sig")


def test_the_files_say_how_each_point_was_won(room, tmp_path, run):
    room = room.restarts(*PEOPLE, points_max=(1, 1, 1, 1))
    room.directs(NewRound())
    bob, tap = room.joins("4712"), room.taps("4712")
    for peer in (bob, bob, tap, tap, tap):
        room.mines(peer, "bob")
    leaves(room, tmp_path)
    assert lines_of(tmp_path / POINTS) == [
        "round,task,name,name in blocks,won by,for marks,points",
        "1,mine,'+Bob,bob,program,yes,1",
        "1,mine,Anna,anna,program,yes,2",
        "2,mine,'+Bob,bob,browser,no,3",
        "2,mine,'+Bob,bob,program,yes,2",
    ]
    assert "2,1,'+Bob,bob,1,0,1,0,0" in lines_of(tmp_path / SCORES)
    assert lines_of(tmp_path / GRADEBOOK)[1:] == ["Anna,0101,2", "'+Bob,0102,2"]
    ends = [line.split("\t")[-3:] for line in lines_of(tmp_path / CHAIN)[-4:-2]]
    assert ends == [["program", "yes", "1"], ["browser", "no", ""]]
    (tmp_path / JOURNAL).unlink()
    answer = run("contest", "check", str(tmp_path))
    assert "answers  9, 3 outside the marks\n" in answer.output
    assert answer.output.endswith(RIGHT)


def test_no_text_of_a_player_becomes_a_formula_in_any_file(tmp_path, run):
    room = Room()
    room.types(room.calls(wire=NameChainWire()), found(room.tip, "+1+1", EASY))
    eve = room.joins("\u202e\uff1d1+1\x1b[2Jeve")
    word = room.heard[eve][0].split()[3]
    text = next(
        text
        for nonce in range(1000)
        if sha256((text := f'{room.tip} {word} {nonce}",=1+1;@A1').encode()).digest()[0] < 16
    )
    assert room.types(eve, f"BLOCK {text}")[0] == "OK 3"
    leaves(room, tmp_path)
    for name, separator in ((CHAIN, "\t"), (SCORES, ","), (POINTS, ",")):
        written = (tmp_path / name).read_text("utf-8-sig")
        cells = [
            cell for row in csv.reader(io.StringIO(written), delimiter=separator) for cell in row
        ]
        assert "'+1+1" in cells
        assert [cell for cell in cells if cell.startswith(tuple("=+-@\uff1d"))] == []
        assert all(map(str.isprintable, cells))
    assert '\t"' in lines_of(tmp_path / CHAIN)[2]  # A spreadsheet may also split at blanks.
    assert '\t"{}"\t'.format(text.replace('"', '""')) in (tmp_path / CHAIN).read_text()
    assert run("contest", "check", str(tmp_path)).output.endswith(RIGHT)


@pytest.mark.parametrize(
    ("change", "complaint"),
    [
        (lambda text: text.replace(",0", ",").replace(",2", ",2.0").replace(",", ";"), RIGHT),
        (lambda text: text.replace("\n", ",a note\n"), RIGHT),
        (lambda text: text.replace("0101,2", "0101,3"), "the total 3 in gradebook.csv is not from"),
        (lambda text: text.replace("Anna,0101,2\n", ""), "has no row with the total 2"),
    ],
)
def test_the_gradebook_is_checked(lesson, run, change, complaint):
    (lesson / GRADEBOOK).write_text(change((lesson / GRADEBOOK).read_text("utf-8-sig")), "utf-16")
    answer = run("contest", "check", str(lesson))
    assert complaint in answer.output
    assert answer.code == (complaint != RIGHT)


# Files that have more than the journal.


def contents(folder):
    return {name: (folder / name).read_bytes() for name in (CHAIN, SCORES, POINTS, GRADEBOOK)}


@pytest.mark.parametrize(("records", "lost"), [(0, "3 answers"), (-1, "1 answer")])
def test_a_start_from_a_shorter_journal_keeps_the_last_good_files(
    room, lesson, run, caplog, records, lost
):
    good = contents(lesson)
    del room.disk.records[records:]
    room = room.restarts(*PEOPLE, gradebook=LIST)
    room.mines(room.joins("4712"), "bob")
    for _ in range(2):  # The second start finds its own files.
        leaves(room, lesson)
        room = room.restarts(*PEOPLE, gradebook=LIST)
    (warning,) = caplog.messages
    assert f"(it lacks {lost} of chain.txt): they are kept in {lesson / 'earlier-1'}" in warning
    assert contents(lesson / "earlier-1") == good
    assert run("contest", "check", str(lesson / "earlier-1")).output.endswith(RIGHT)
    answer = run("contest", "check", str(lesson))
    assert answer.code == 1
    assert f"chain.txt has {lost} that the marks here lack" in answer.output


@pytest.mark.parametrize(
    ("name", "old", "new"),
    [(SCORES, b"anna,2", b"anna,3"), (GRADEBOOK, b"1,2", b"1,3"), (CHAIN, b"round", b"\xff")],
)
def test_a_start_keeps_what_the_lecturer_has_changed_meanwhile(room, lesson, name, old, new):
    changed = (lesson / name).read_bytes().replace(old, new)
    (lesson / name).write_bytes(changed)
    leaves(room.restarts(), lesson)
    assert (lesson / "earlier-1" / name).read_bytes() == changed


def test_a_start_after_a_crash_or_with_another_list_copies_nothing(room, lesson):
    room.mines(room.joins("4712"), "bob")  # The files do not have it.
    people = Person("Hanna", "4711"), Person("Carl", "4713")
    leaves(room.restarts(*people, gradebook=[("Name",), ("Hanna",), ("Carl",)]), lesson)
    assert not list(lesson.glob("*earlier*"))
    assert lines_of(lesson / GRADEBOOK)[1:] == ["Hanna,2", "Carl,0"]


@pytest.mark.parametrize(
    ("button", "stage"), [(Finish(), (1, 2, True)), (NewRound(), (2, 2, False))]
)
def test_a_task_stays_ended_if_the_journal_loses_that_record(room, lesson, button, stage):
    before = list(room.disk.records)
    room.directs(button)
    leaves(room, lesson)
    room.disk.records[:] = before
    for told in ([facts.TaskRecovered()], []):
        room = room.restarts(*PEOPLE, reached=read_task(lesson))
        now = room.core.statistics(room.now)
        assert ((now.round, now.number, now.finished), room.told(facts.TaskRecovered)) == (
            stage,
            told,
        )


def test_a_student_with_marks_who_is_not_on_the_list_is_named(room, lesson, run):
    room = room.restarts(PEOPLE[0], gradebook=LIST[:2])
    assert [each.students for each in room.told(facts.StudentsMissing)] == ["+Bob"]
    leaves(room, lesson)
    assert "and so not in gradebook.csv: +Bob\n" in run("contest", "check", str(lesson)).output


def test_answers_that_only_the_journal_has_are_named(lesson, run):
    lines = lines_of(lesson / CHAIN)[:-1]
    (lesson / CHAIN).write_text("".join(f"{each}\n" for each in lines).replace("\t", ";"))
    assert "chain.txt lacks 1 answer of the journal" in run("contest", "check", str(lesson)).output


# Marks that were given by earlier rules.


@pytest.fixture
def earlier(tmp_path):
    return shutil.copytree(EARLIER, tmp_path / "week3")


@pytest.mark.parametrize("has_journal", [True, False])
def test_marks_of_earlier_rules_are_still_right(earlier, run, has_journal):
    if not has_journal:
        (earlier / JOURNAL).unlink()
    assert run("contest", "check", str(earlier)).output.startswith("answers  52\n")
    assert run("contest", "check", str(earlier)).output.endswith(RIGHT)
    for name in (CHAIN, SCORES):
        assert (earlier / name).read_bytes() == (EARLIER / name).read_bytes()


def test_earlier_files_of_a_killed_contest_are_completed(earlier, run):
    (earlier / CHAIN).write_bytes((EARLIER / CHAIN).read_bytes()[:3000])
    (earlier / SCORES).unlink()
    assert run("contest", "check", str(earlier)).output.endswith(RIGHT)
    assert (earlier / SCORES).read_bytes() == (EARLIER / SCORES).read_bytes()


def test_a_contest_keeps_earlier_marks_and_goes_on_by_the_present_rules(earlier, run):
    journal, disk = Journal(earlier / JOURNAL, encode_record, decode_record, "contest"), Disk()
    disk.records = [("earlier", each) for each in journal.read()]
    journal.close()
    (earlier / JOURNAL).unlink()
    room = Room(disk=disk)
    files = MarksFiles(room.core, earlier)
    files._write_or_warn(*files._snapshot_tables())
    scores = (EARLIER / SCORES).read_bytes()
    assert (earlier / SCORES).read_bytes() == scores

    eve, annas = room.joins("eve"), room.tip
    room.extends(eve, "eve", sha256(room.core.marks.answers[-1].text.encode()).hexdigest())
    # Eve has 16 blocks in the chain. Of Anna's 15, only the last two were not replaced before.
    assert room.points() == {"eve": 49 + 16 + 2, "anna": 71 - 15}
    anna = room.joins("anna")
    late = found(room.extends(anna, "anna", annas), "anna", EASY)
    room.directs(NewRound())
    assert room.types(anna, f"BLOCK {late}")[0].startswith("NO old: this branch has lost")
    files._write_or_warn(*files._snapshot_tables())
    assert (earlier / SCORES).read_bytes().splitlines()[:5] == scores.splitlines()[:5]
    assert run("contest", "check", str(earlier)).output.endswith(RIGHT)
