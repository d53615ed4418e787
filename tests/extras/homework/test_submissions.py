"""Whose a submission is. The names are those that course systems give."""

import unicodedata
from pathlib import Path

import pytest

from nonsuch.extras.class_lists.class_list import read_list
from nonsuch.extras.homework.marking.authors import AuthorFinder
from nonsuch.extras.homework.marking.download import open_download
from nonsuch.extras.homework.marking.submission_names import label_of
from nonsuch.extras.homework.marking.submissions import Submission, submissions_in
from tests.extras.homework.course_systems import (
    ENGLISH,
    GERMAN,
    anonymous,
    canvas_gradebook,
    canvas_name,
    worksheet,
    zipped,
)

FORMS = Path(__file__).parents[2] / "data" / "lists" / "forms"

CLASS = """First name,Last name,Student number,User name,Email
Anna,Berg,01001234,aberg,anna@example.org
Anna,Kay,1001235,ann,kay@example.org
Jürgen,Müller,1001236,ann-lee,j.mueller@example.org
Søren,van der Łąka,1001237,svdl,s@example.org
Wei,Li,1001238,wli1,li1@example.org
Wei,Li,1001239,wli2,li2@example.org
Иван,Петров,2026,ip,ip@example.org
"""


def owners(root, names, students=None):
    """For each folder the rows of its students, or else the doubt."""
    if students is None:
        (students := root / "class.csv").write_text(CLASS, encoding="utf-8")
    found = [Submission(name, label_of(name)) for name in names]
    known = AuthorFinder(read_list(students), root, found)
    return {e.name: [s.row for s in known.of(e).students] or known.of(e).doubt for e in found}


def test_a_folder_has_its_student_or_a_doubt(tmp_path):
    nobody = "matches no student of the list"
    expected = {
        "1001234": [2],
        "001001235_my-best-try": [3],
        "ABERG": [2],
        "anna@example.org": [2],
        "j.mueller": [4],
        "Berg, Anna (2)": [2],
        "BergAnna_hw3_final": [2],
        "Mu\N{COMBINING DIAERESIS}ller Ju\N{COMBINING DIAERESIS}rgen": [4],
        "juergen_mueller": [4],
        "muller-jurgen": [4],
        "van der Laka Soren": [5],
        "ПЕТРОВ ИВАН_12345_assignsubmission_file": [8],
        "Anna Kay_1001234_assignsubmission_file_": [3],  # The number is Moodle's own.
        "berganna_LATE_501_1001235_miner": [2],  # And these are those of Canvas.
        "1001235-67890 - Anna Berg - Oct 5, 2026 1159 PM": [2],
        "12345-67890 - wli2 Wei Li - 5 okt. 2026 2359": [7],
        "Anna Berg - Oct 5, 2026 1159 PM": [2],
        "Anna Berg 2026-10-05.zip": [2],
        "hw_3_1001234_anna.zip": [2],
        "aberg_pool_miner.py": [2],
        "Wei Li 1001239": [7],
        "Wei Li": "matches Wei Li (row 6) and Wei Li (row 7)",
        "1001234 Anna Kay": "matches Anna Berg (row 2) and Anna Kay (row 3)",
        "Anna Berg and Wei Li 1001238": "matches Anna Berg (row 2) and Wei Li (row 6)",
        "Anna Berg Smith": "matches Anna Berg (row 2) only in part",
        "Anna Berg 1009999": "matches Anna Berg (row 2) only in part",
        "Anna": nobody,
        "Johanna Berg": nobody,
        "91001234": nobody,
        "submission_1001234": "matches no student without Gradescope's submission_metadata.yml",
    }
    assert owners(tmp_path, expected) == expected


def test_the_name_of_the_task_before_a_user_name_is_no_student(tmp_path):
    expected = {
        "pow-2026-ann": [3],
        "pow-2026-ann-lee": [4],
        "pow-2026-aberg-1": [2],
        "pow-2026-ann-smith": "matches Anna Kay (row 3) only in part",
        "pow-2026-other": "matches no student of the list",
    }
    assert owners(tmp_path, expected) == expected


@pytest.mark.parametrize(
    ("form", "name", "row"),
    [
        ("github-names", "gossip-annab", 2),
        ("moodle-worksheet", "Participant_48212_assignsubmission_file", 3),
        ("moodle-worksheet-german", "Anna Berg_77_assignsubmission_file", 2),
        ("canvas-test-student", "smithanna_501_77001_miner", 3),
    ],
)
def test_the_list_of_a_course_system_fits_its_folders(tmp_path, form, name, row):
    (root := tmp_path / "gossip-submissions").mkdir()
    assert owners(root, [name], FORMS / f"{form}.csv") == {name: [row]}


def test_a_student_may_have_the_name_of_the_task(tmp_path):
    expected = {"berg-ann": [3], "berg-svdl": [5], "berg-wli1": [6]}
    assert owners(tmp_path, expected) == expected


def test_a_middle_name_may_be_missing_if_only_one_student_fits(tmp_path):
    (students := tmp_path / "list.csv").write_text(
        "Name\nAnna Marie Berg\nJan P. de Wit\nJose Gil Ruiz\nJose Ruiz Paz\n"
        "Wei Li\nWei Li\nWei M. Li\n"
    )
    expected = {
        "berganna_501_77001_miner.py": [2],
        "Jan de Wit_412_assignsubmission_file": [3],
        "ruizjose_502_77002_miner.py": "matches no student of the list",
        "liwei_503_77003_miner.py": "matches Wei Li (row 6) and Wei Li (row 7)",
    }
    assert owners(tmp_path, expected, students) == expected


def test_gradescope_names_the_students_in_its_own_file(tmp_path):
    (tmp_path / "submission_metadata.yml").write_text(
        "---\n"
        "submission_1:\n  :submitters:\n"
        "  - :name: Anni Berg\n    :sid: '1001234'\n    :email: berg@other.example\n"
        "  - :name: Wei Li\n    :sid:\n    :email: li2@example.org\n"
        "  :created_at: 2026-01-01 00:00:00.000000000 Z\n"
        "  :results:\n    output: |\n      :submitters:\n      - :name: Anna Kay\n"
        "submission_2:\n  :score: 1.0\n  :submitters:\n  - :sid: '7'\n    :name: Tom Other\n"
        "submission_3:\n  :submitters:\n  - :name: Anni K\n    :email: kay@example.org\n"
    )
    assert owners(tmp_path, ["submission_1", "submission_2", "submission_3"]) == {
        "submission_1": [2, 7],
        "submission_2": "has a submitter that matches no student of the list",
        "submission_3": [3],
    }


@pytest.mark.parametrize("language", [ENGLISH, GERMAN])
def test_a_number_counts_only_if_the_name_fits(tmp_path, language):
    people = {411: "Anna Berg", 412: "Tom Blue", 413: "Wei Li", 414: "Wei Li"}
    groups = {411: "Team_Blue", 412: "Default group", 413: "Team_Blue", 414: "Red"}
    export = worksheet({n: (people[n], "", groups[n]) for n in people}, language)
    (students := tmp_path / "list.csv").write_bytes(export)
    expected = {
        "Team Blue_412": [2, 4],
        "Deep Blue_412": "has the number of Tom Blue (row 3), but another name",
        "Anna Berg_412": "has the number of Tom Blue (row 3), but another name",
        "Anna Berg_999": "has the name of Anna Berg (row 2), but another number",
        "Wei Li_414": [5],
        "Team Blue-Wei Li_413": [4],  # Older versions give each member a folder.
        "Default group": "matches no student of the list",
    }
    expected = {f"{name}_assignsubmission_file": each for name, each in expected.items()}
    assert owners(tmp_path, expected, students) == expected


def test_a_user_name_beats_a_similar_name_and_a_team_has_its_members(tmp_path):
    (students := tmp_path / "list.csv").write_text(
        "Name,User name,Team\nAnna Berg,ab7,Blue\nAnna Bergmann,annaberg,Blue\nTom Kay,ab-7,2\n"
    )
    expected = {
        "hw-annaberg": [3],
        "hw-ab7": [2],
        "hw-ab-7": [4],
        "hw-team-blue": [2, 3],
        "hw-team-2": [4],
        "hw-2": "matches no student of the list",
        "hw-deep-blue": "matches no student of the list",
        "1-9 - Blue - Anna Berg - Oct 5, 2026 1159 PM": [2, 3],
        "blue_501_77001_miner.py": [2, 3],
        "annaberg_501_77001_miner.py": "matches Anna Berg (row 2) and Anna Bergmann (row 3)",
    }
    assert owners(tmp_path, expected, students) == expected


def in_download(root, names, export):
    """The same for the files of a whole download, in their order."""
    (root / "list.csv").write_bytes(export)
    (root / "week.zip").write_bytes(zipped(dict.fromkeys(names, "1")))
    (root / "work").mkdir()
    listed, download = read_list(root / "list.csv"), open_download(root / "week.zip", root / "work")
    found = submissions_in(download, ["python3", "pool_miner.py"], [], listed)
    known = AuthorFinder(listed, download.root, found)
    owned = {names.index(next(iter(e.parts)).name): known.of(e) for e in found}
    return [[s.row for s in owned[at].students] or owned[at].doubt for at in sorted(owned)]


@pytest.mark.parametrize("form", ["NFC", "NFD"])
@pytest.mark.parametrize("has_numbers", [True, False])
def test_names_with_combining_marks_find_their_own_student(tmp_path, form, has_numbers):
    people = [
        "ใจดี, สมศักดิ์",
        "शर्मा, सुनील",
        "शर्मा, सोनल",
        "Müller, Jürgen",
        "Nguyễn, Thị",
        "ごとう, けん",
    ]
    strangers = ["शर्मा, सोनाली", "ことう, けん"]
    names = [
        unicodedata.normalize(form, canvas_name(name, n, 77000 + n, is_late=n % 2))
        for n, name in enumerate(people + strangers, 501)
    ]
    plain = "\n".join(["Name", *(f'"{name}"' for name in people)]).encode()
    export = canvas_gradebook(dict(enumerate(people, 501))) if has_numbers else plain
    nobody = "matches no student of the list"
    assert in_download(tmp_path, names, export) == [[2], [3], [4], [5], [6], [7], nobody, nobody]


PEOPLE = {501: "Berg, Anna", 502: "Kay, Tom", 503: "Li, Wei", 504: "Roth, Eva"}


@pytest.mark.parametrize("word", ["Project ", "Lab ", "Assignment ", "Team_", "Project Group "])
def test_the_groups_that_canvas_names_have_their_members(tmp_path, word):
    groups = {501: f"{word}1", 502: f"{word}1", 503: f"{word}11", 504: f"{word}2"}
    names = [
        canvas_name(groups[502], 502, 77001, "hashes.py"),
        canvas_name(groups[502], 502, 77002),
        canvas_name(groups[503], 503, 77003, is_late=True),
        canvas_name(groups[504], 501, 77004),
    ]
    assert in_download(tmp_path, names, canvas_gradebook(PEOPLE, groups)) == [
        [2, 3],
        [4],
        "has the number of Anna Berg (row 2), who is not in this group",
    ]


def test_without_groups_in_the_list_only_the_member_with_the_number_gets_the_mark(tmp_path):
    names = [
        canvas_name(f"Project {n}", user, 77000 + n) for n, user in enumerate([502, 504, 9999])
    ]
    found = in_download(tmp_path, names, canvas_gradebook(PEOPLE))
    assert found == [[3], [5], "matches no student of the list"]


def test_two_groups_that_canvas_spells_alike_get_no_mark(tmp_path):
    export = canvas_gradebook(PEOPLE, {501: "Lab 1-1", 502: "Lab 11"})
    found = in_download(tmp_path, [canvas_name("Lab 11", 502, 77001)], export)
    assert found == ["matches the groups Lab 1-1 and Lab 11"]


@pytest.mark.parametrize("form", ["lab1_501_100{}_pool_miner.py", "lab1_100{}_2026_pool_miner.py"])
def test_names_that_students_have_typed_are_no_group_of_canvas(tmp_path, form):
    export = b"Name,ID,Group\nAnna Berg,100502,Lab 1\nTom Kay,100503,Lab 1\n"
    assert in_download(tmp_path, [form.format(502), form.format(503)], export) == [[2], [3]]


@pytest.mark.parametrize("language", [ENGLISH, GERMAN])
def test_an_anonymous_worksheet_has_its_participants_and_groups(tmp_path, language):
    students = {48211: ("", "Submitted", "Blue"), 48212: ("", "No submission", "Red")}
    (path := tmp_path / "list.csv").write_bytes(anonymous(worksheet(students, language)))
    word = language[0].strip().replace("/", "")
    expected = {
        f"{word}_48212": [3],
        "Blue_48212": [2],
        "Green_48212": f"has the number of {language[0]}48212 (row 3), but another name",
        f"{word}_48213": "matches no student of the list",
    }
    expected = {f"{name}_assignsubmission_file": each for name, each in expected.items()}
    assert owners(tmp_path, expected, path) == expected
    assert not read_list(path).remarks
