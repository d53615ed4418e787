"""`gradebook.csv` in models of the two importers. Neither Moodle nor Canvas itself was tried.

The models follow what the programs ask of a file: Moodle's `grade/import/csv` and `csvlib`
(commits 0289d8c7 and 03bdb0a7), and Canvas's `gradebook_importer.rb` (commit 01c4c24f).
"""

from __future__ import annotations

import csv
import io
import re

import pytest

from nonsuch.extras.contest.cli.lists.people import read_people
from nonsuch.extras.contest.cli.marks_files import MarksFiles
from nonsuch.extras.contest.controls import NewRound
from nonsuch.extras.contest.marks import FAST
from tests.extras.contest.cores.room import Room

MARKS = {"anna": 3.2, "ben": 0.0}

MOODLE_USERS = {
    "anna": {"idnumber": "00101", "email": "Anna.Berg@example.org", "username": "aberg"},
    "ben": {"idnumber": "00102", "email": "b@example.org", "username": "bokoro"},
}


def moodle(data, column, field):
    """With the form's defaults, UTF-8 and commas, into a new grade item. One fault ends it all."""
    header, *rows = csv.reader(io.StringIO(data.decode("utf-8").removeprefix("\ufeff").strip()))
    assert all(len(row) == len(header) for row in rows), "invalid CSV file format"
    users = {user[field]: name for name, user in MOODLE_USERS.items()}
    assert all(re.fullmatch(r"\d+(\.\d+)?", row[-1]) for row in rows), "no number for the database"
    return [(users[row[header.index(column)].strip()], float(row[-1])) for row in rows]


def canvas(data):
    """It knows its columns by their places. Each further column is an assignment."""
    text = data.decode("utf-8")
    assert not text.startswith('\ufeff"'), "Ruby finds a quotation mark in the middle of a cell"
    header, *rows = csv.reader(io.StringIO(text))
    own = re.fullmatch(
        r".?(Student|LastName\tFirstName)\tID\t(SIS Login ID\t|SIS User ID\tSIS Login ID\t"
        r"(Integration ID\t)?(Root Account\t)?)?Section\t(?P<assignment>[^\t]+)",
        "\t".join(header),
    )
    assert own, f"invalid header row: {header}"
    assert not re.search("(Current|Final|Override) (Score|Points|Grade)", own["assignment"])
    users = {"501": "anna", "502": "ben"}
    return [(users[row[header.index("ID")]], float(row[-1])) for row in rows]


def gradebook(tmp_path, export, encoding="utf-8"):
    """Anna gets points in two rounds. Ben is absent, and a miner of the contest is on no list."""
    (tmp_path / "names.csv").write_text(export, encoding)
    listed = read_people(tmp_path / "names.csv")
    room = Room(*listed.people, gradebook=[listed.columns, *listed.cells], takes_free_names=True)
    anna = room.joins(listed.people[0].code)
    room.mines(anna, "anna")
    room.directs(NewRound())
    room.mines(anna, "anna")
    room.core.marks.standing("anna").pay(FAST, "program", 1.25)
    room.mines(room.joins("guest"), "guest")
    files = MarksFiles(room.core, tmp_path, listed.separator)
    files._write_or_warn(*files._snapshot_tables())
    data = (tmp_path / "gradebook.csv").read_bytes()
    assert not [each for each in listed.people if each.code.encode() in data]
    return data


MOODLE = """\
"First name","Last name",Username,"ID number",Institution,"Email address","Course total (Real)",\
"Last downloaded from this course"
Anna,Berg,aberg,00101,,Anna.Berg@example.org,-,1767225600
Ben,Okoro,bokoro,00102,,b@example.org,7.00,1767225600
"""


@pytest.mark.parametrize(
    ("separator", "encoding"), [(",", "utf-8"), (";", "cp1252"), ("\t", "utf-16")]
)
@pytest.mark.parametrize(
    ("column", "field"),
    [("ID number", "idnumber"), ("Email address", "email"), ("Username", "username")],
)
def test_moodle_finds_each_student_once(tmp_path, separator, encoding, column, field):
    data = gradebook(tmp_path, MOODLE.replace(",", separator), encoding)
    assert moodle(data, column, field) == list(MARKS.items())


@pytest.mark.parametrize(
    ("columns", "anna", "ben"),
    [
        ("Student,ID", '"Berg, Anna",501', '"Okoro, Ben",502'),
        ("Student,ID,SIS Login ID", '"Berg, Anna",501,aberg', '"Okoro, Ben",502,bokoro'),
        (
            "Student,ID,SIS User ID,SIS Login ID,Integration ID,Root Account",
            '"Berg, Anna",501,1001,aberg,,example.org',
            '"Okoro, Ben",502,,bokoro,,example.org',
        ),
        (
            "LastName,FirstName,ID,SIS User ID,SIS Login ID",
            "Berg,Anna,501,1001,aberg",
            "Okoro,Ben,502,1002,bokoro",
        ),
    ],
)
def test_canvas_finds_each_student_once_and_one_assignment(tmp_path, columns, anna, ben):
    empty = "," * (columns.count(",") + 2)
    export = (
        f"{columns},Section,Notes,Quiz 1 (101),Current Score\n{empty},Manual Posting,\n"
        f"    Points Possible{empty},10.00,(read only)\n{anna},A,,9.00,90\n{ben},A,,8.00,80\n"
    )
    assert canvas(gradebook(tmp_path, export)) == list(MARKS.items())
