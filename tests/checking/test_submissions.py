"""Which folders are submissions, and whose. The names are those that course systems give."""

import os
from pathlib import Path

import pytest

from nonsuch import LocalError
from nonsuch.checking.marking.folders import Submission, submissions_in
from nonsuch.checking.marking.owners import Owners
from nonsuch.text.lists.reading import read_list

FORMS = Path(__file__).parents[1] / "data" / "lists" / "forms"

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
    found = [Submission(root / name) for name in names]
    for each in found:
        each.path.mkdir()
    known = Owners(read_list(students), root, found)
    return {e.name: [s.row for s in known.of(e).students] or known.of(e).doubt for e in found}


def test_a_folder_has_its_student_or_a_doubt(tmp_path):
    nobody = "fits no student of the list"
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
        "Wei Li 1001239": [7],
        "Wei Li": "fits Wei Li (row 6) and Wei Li (row 7)",
        "1001234 Anna Kay": "fits Anna Berg (row 2) and Anna Kay (row 3)",
        "Anna Berg and Wei Li 1001238": "fits Anna Berg (row 2) and Wei Li (row 6)",
        "Anna Berg Smith": "fits Anna Berg (row 2) only in part",
        "Anna Berg 1009999": "fits Anna Berg (row 2) only in part",
        "Anna": nobody,
        "Johanna Berg": nobody,
        "91001234": nobody,
        "submission_1001234": "fits no student without Gradescope's submission_metadata.yml",
    }
    assert owners(tmp_path, expected) == expected


def test_the_name_of_the_task_before_a_user_name_is_no_student(tmp_path):
    expected = {
        "pow-2026-ann": [3],
        "pow-2026-ann-lee": [4],
        "pow-2026-aberg-1": [2],
        "pow-2026-ann-smith": "fits Anna Kay (row 3) only in part",
        "pow-2026-other": "fits no student of the list",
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
        "submission_2": "has a submitter that fits no student of the list",
        "submission_3": [3],
    }


def placed(root, files, *command):
    """For each submission the folder in which the command runs, or else the problem."""
    for file in files:
        (root / file).parent.mkdir(parents=True, exist_ok=True)
        (root / file).touch(0o644 if "plain" in file else 0o755)
    found = submissions_in(root, command, [root / "class.csv"])
    return {
        e.name: e.problem.partition(":")[0] or e.folder.relative_to(root).as_posix() for e in found
    }


@pytest.mark.posix
def test_the_command_runs_beside_the_student_s_program(tmp_path):
    files = [
        *("a/miner", "a/old/miner", "a.zip", "b/hw/miner", "b/notes.pdf", "b/__MACOSX/miner"),
        *("c/hw.zip", "d/Miner.c", "e/1/miner", "e/2/miner", "f/.DS_Store", "g.tar.gz", "h.py"),
        *("plain/miner", "__MACOSX/a/miner", ".git/miner", "class.csv"),
        "A_1_assignsubmission_onlinetext/onlinetext.html",
    ]
    assert placed(tmp_path, files, "./miner", "{port}") == {
        "a": "a",
        "b": "b/hw",
        "c": "has an archive",
        "d": "has no ./miner",
        "e": "has ./miner in 2 folders",
        "f": "is empty",
        "g.tar.gz": "is an archive",
        "h.py": "is a file",
        "plain": "has a file ./miner that is not executable",
    }


@pytest.mark.linux
def test_the_name_of_a_folder_need_not_be_utf8(tmp_path):
    name = os.fsdecode(b"M\xfcller")
    found = placed(tmp_path, ["a/miner", f"{name}/miner"], "./miner", "{port}")
    assert found == {"a": "a", "M\ufffdller": name}


def test_a_command_without_a_file_runs_inside_a_wrapper(tmp_path):
    files = ["a/hw/Makefile", "a/hw.zip", "b/Makefile", "b/src/x", "c/miner/x", "d/hw.zip"]
    assert placed(tmp_path, files, "make", "miner") == {
        "a": "a/hw",
        "b": "b",
        "c": "c",
        "d": "has an archive",
    }


@pytest.mark.parametrize(
    ("files", "words"),
    [
        (["berganna_501_77001_miner.py"], "has no folders: put the files of each student"),
        (["a/hw.zip", "b/hw.zip"], "no submission can be checked; a has an archive: unpack"),
        (["a/miner.c"], "no submission can be checked; a has no ./miner"),
    ],
)
def test_a_folder_without_any_program_is_refused(tmp_path, files, words):
    with pytest.raises(LocalError, match=words):
        placed(tmp_path, files, "./miner")


def test_a_mistyped_file_is_refused(tmp_path):
    with pytest.raises(LocalError, match=r"a has no minr\.py"):
        placed(tmp_path, ["a/miner.py"], "python3", "-u", "minr.py")
