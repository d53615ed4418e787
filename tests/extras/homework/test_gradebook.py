"""The marks of homework in models of the importers."""

import html

import pytest

from nonsuch import LocalError
from nonsuch.extras.class_lists.class_list import read_list
from nonsuch.extras.class_lists.gradebook import Grade, Gradebook, gradebook_bytes
from tests.extras.contest.cli import test_contest_gradebook as contest
from tests.extras.homework import course_systems as systems

FEEDBACK = "=1+1, -2; @a '--b' <script>"
STUDENTS = {411: ("Anna Berg", "Submitted", ""), 412: ("Ben Okoro", "No submission", "")}


def handed_back(folder, export, title="Miner", points=(14,)):
    """The first students have these of 21 points, and the others have no mark."""
    (folder / "list.csv").write_bytes(export if isinstance(export, bytes) else export.encode())
    listed = read_list(folder / "list.csv")
    grades = {who: Grade(e, [FEEDBACK]) for who, e in zip(listed.students, points, strict=False)}
    return Gradebook(listed, title, 21).file(grades)


@pytest.mark.parametrize(
    ("language", "grade"),
    [
        (systems.ENGLISH, 66.67),
        (systems.GERMAN, 5),
        (("參與者", "a,姓名,c,d,e,f,g,h,i,j,k,l", "2026年 10月 5日 23:59", "3"), 2),
        ((*systems.ENGLISH[:3], "failed\npassed"), None),
    ],
)
def test_moodle_takes_its_worksheet_with_feedback(tmp_path, language, grade):
    data = handed_back(tmp_path, systems.worksheet(STUDENTS, language))
    ((number, (taken, feedback)),) = systems.upload_worksheet(data, language).items()
    assert (number, taken, html.unescape(feedback)) == (411, grade, f"<p>{FEEDBACK}</p>")
    assert "<script" not in feedback


@pytest.mark.parametrize(("language", "grade"), [(systems.ENGLISH, 66.67), (systems.GERMAN, 5)])
def test_moodle_takes_an_anonymous_worksheet(tmp_path, language, grade):
    data = handed_back(tmp_path, systems.anonymous(systems.worksheet(STUDENTS, language)))
    assert {n: e[0] for n, e in systems.upload_worksheet(data, language).items()} == {411: grade}


def test_a_marked_worksheet_keeps_the_time_that_protects_newer_marks(tmp_path):
    time = "Friday, 9 October 2026, 8:00 AM"
    export = systems.worksheet(STUDENTS).replace(b",100.00", b"5.00,100.00")
    export = export.replace(b",-,", f',"{time}",Well done'.encode())
    _, (row,) = systems.rows_of(handed_back(tmp_path, export))
    assert (row[5], row[6], row[10]) == ("66.67", "100.00", time)


def test_moodle_imports_grades_with_a_decimal_point(tmp_path):
    data = handed_back(tmp_path, contest.MOODLE.replace(",", ";"), points=[1.5])
    assert contest.moodle(data, "ID number", "idnumber") == [("anna", 1.5)]


def test_an_assignment_of_moodle_is_found_by_its_name(tmp_path):
    export = "Name,Assignment: Miner (Real),Assignment: Miner (Letter)\nAnna Berg,-,-\n"
    header, _ = systems.rows_of(handed_back(tmp_path, export))
    assert header[1:] == ["Assignment: Miner (Real)"]


CANVAS = """\
LastName,FirstName,ID,SIS User ID,SIS Login ID,Section,Miner (71),Quiz (72),Quiz (73),Final Score
,,,,,,Manual Posting,,,
    Points Possible,,,,,,"1,500.00",5.00,5.00,(read only)
Berg,Anna,501,1001,aberg,A,,1.00,,10
Kay,Tom,502,1002,tkay,A,EX,,,0
Okoro,Ben,503,1003,bokoro,A,9.00,,,0
"""


def test_canvas_takes_a_contest_s_file_with_names_in_two_columns():
    data = gradebook_bytes([CANVAS.split(",")[:7]])
    assert systems.import_into_canvas(data, {}) == {71: {}}


def test_canvas_gets_one_assignment_and_keeps_its_other_marks(tmp_path):
    data = handed_back(tmp_path, CANVAS, "miner", (14, 0))
    marks = systems.import_into_canvas(data, {71: {502: "EX", 503: 9}})
    assert marks == {71: {501: 1000, 502: "EX", 503: 9}}
    data = handed_back(tmp_path, CANVAS, "New", (14, 0))
    assert systems.import_into_canvas(data, {}) == {"New": {"maximum": 21, 501: 14, 502: 0}}
    with pytest.raises(LocalError, match=r'one of "Quiz \(72\)", "Quiz \(73\)"'):
        handed_back(tmp_path, CANVAS, "Quiz")


@pytest.mark.parametrize(("title", "points"), [("Miner", 20), ("New", 14)])
def test_brightspace_gets_only_its_keys_and_one_item(tmp_path, title, points):
    export = (
        "OrgDefinedId,Username,Last Name,First Name,Email,"
        "Miner Points Grade <Numeric MaxPoints:30 Weight:10>,End-of-Line Indicator\n"
        "#01001,#aberg,Berg,Anna,a@example.org,,#\n#01002,#bokoro,Okoro,Ben,b@example.org,3,#\n"
    )
    data = handed_back(tmp_path, export, title)
    assert systems.import_into_brightspace(data) == {title: {"01001": points}}
