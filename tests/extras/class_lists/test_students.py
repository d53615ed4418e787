"""Lists of students as schools and spreadsheets export them, and the codes made for them."""

import codecs
import csv
import io
import re
from pathlib import Path

import pytest

from nonsuch import LocalError
from nonsuch.extras.class_lists.rows import STUDENTS_MAX
from nonsuch.extras.contest.cli.lists.codes import CODE_DIGITS
from nonsuch.extras.contest.cli.students import read_people

NAMES = ["Anna Müller", "Çağla O'Neill", "Jean-Luc de la Tour"]

MOODLE = """"First name","Last name","ID number","Email address",Groups
Anna,Müller,0012345,anna@example.org,"A, B"
Çağla,O'Neill,0012346,cagla@example.org,
Jean-Luc,"de la Tour",0012347,jl@example.org,A
"""
EXCEL = """Kurs 101;;;
Herbst;;;2024
;;;
Name;Vorname;Matrikelnummer;
Müller;Anna;0012345;
O'Neill;Çağla;0012346;
;;;
de la Tour;Jean-Luc;0012347;
"""


CANVAS = """Student,ID,SIS User ID,SIS Login ID,Section,Week 3 (101)
    Points Possible,,,,,10
"Müller, Anna",501,U1001,anna,CIS 5,
"O'Neill, Çağla",502,U1002,cagla,CIS 5,
"de la Tour, Jean-Luc",503,U1003,jl,CIS 5,
"""
CLASSROOM = """Last Name,First Name,Email Address,Essay
,,Points,100
Müller,Anna,anna@example.org,88
O'Neill,Çağla,cagla@example.org,
de la Tour,Jean-Luc,jl@example.org,7
"""


def written(folder: Path, content: str | bytes, name: str = "names.csv") -> Path:
    path = folder / name
    path.write_bytes(content if isinstance(content, bytes) else content.encode())
    return path


def kept(folder: Path, encoding: str = "utf-8-sig", separator: str = ",") -> list[list[str]]:
    text = (folder / "names-codes.csv").read_bytes().decode(encoding)
    return list(csv.reader(io.StringIO(text), delimiter=separator))


@pytest.mark.parametrize(
    "content",
    [
        MOODLE,
        EXCEL,
        CANVAS,
        CLASSROOM,
        codecs.BOM_UTF8 + MOODLE.encode(),
        MOODLE.replace("\n", "\r\n").encode("utf-16"),
        EXCEL.replace(";", "\t").encode("utf-16"),
        EXCEL.replace("\n", "\r"),
        "sep=;\r\n" + EXCEL,
        'Student,ID\n"Anna Müller",1\nÇağla  O\'Neill ,2\n"Jean-Luc\nde la Tour",3\n',
        "Prénom | Nom\nAnna | Müller\nÇağla | O'Neill\nJean-Luc | de la Tour\n",
        "Nombre;Apellido(s)\nＡｎｎａ;Mu\u0308ller\nÇağla;O'Neill\nJean-Luc;de la Tour\n",
        "name;first name\nAnna Müller;Anna\nÇağla O'Neill;Çağla\nJean-Luc de la Tour;Jean-Luc\n",
        "\n".join(["Students", "", *NAMES]),
        "\n".join(NAMES),
        "".join(f" \u200b{each} \u200b\n" for each in ("name", *NAMES)),
    ],
)
def test_one_list_gives_the_same_people_however_it_was_exported(tmp_path, content):
    people, codes, *_ = read_people(written(tmp_path, content))
    assert [each.name for each in people] == NAMES
    assert len({each.code for each in people}) == 3
    assert all(re.fullmatch(rf"[1-9]\d{{{CODE_DIGITS - 1}}}", each.code) for each in people)
    assert codes == tmp_path / "names-codes.csv"


@pytest.mark.parametrize(
    "names",
    [
        "Jörg Weiß, Anna Müller, Aylin Çelik, Seán O’Neill, Hans Ørsted",
        "Hélène Dupré, François Noël, Loïc Lefèvre, ZOÉ PETIT, É. Roy",
    ],
)
def test_plain_csv_of_excel_in_western_europe_is_read(tmp_path, caplog, names):
    content = "\r\n".join(["Name;Übung", *(f"{each};2" for each in names.split(", "))])
    people, *_ = read_people(written(tmp_path, content.encode("cp1252")))
    assert ", ".join(each.name for each in people) == names
    assert 'names.csv is read as Windows-1252, with words such as "' in caplog.text
    assert kept(tmp_path, separator=";")[1][0] == people[0].name


@pytest.mark.parametrize(
    ("encoding", "name"),
    [
        ("cp1250", "Paweł Nowak"),
        ("cp1250", "Jiří Nový"),
        ("cp1254", "Ayşe Yılmaz"),
        ("cp1251", "Иван Петров"),
        ("mac_roman", "Anna Müller"),
        ("cp850", "José Muñoz"),
        ("cp850", "Björn Berg"),
    ],
)
def test_plain_csv_from_elsewhere_is_refused_with_advice(tmp_path, encoding, name):
    with pytest.raises(LocalError, match='save it as "CSV UTF-8"'):
        read_people(written(tmp_path, f"Name;Klasse\n{name};2\n".encode(encoding)))


def test_the_codes_stand_beside_the_lecturer_s_columns_and_the_list_stays_as_it_is(tmp_path):
    path = written(tmp_path, MOODLE)
    people, *_ = read_people(path)
    header, *rows = kept(tmp_path)
    assert header[:5] == ["First name", "Last name", "ID number", "Email address", "Groups"]
    assert header[5:] == ["code", "shown as", "known by name", "known by ID", "known by mail"]
    assert rows[0] == [
        "Anna",
        "Müller",
        "0012345",
        "anna@example.org",
        "A, B",
        people[0].code,
        "Anna Müller",
        *("Anna Müller", "12345", "anna@example.org"),
    ]
    assert [row[5] for row in rows] == [each.code for each in people]
    assert path.read_text(encoding="utf-8") == MOODLE


def test_a_list_with_tabs_gets_codes_that_excel_opens_in_columns(tmp_path):
    read_people(written(tmp_path, "name\tgroup\nZoë\t1\n".encode("utf-16")))
    assert kept(tmp_path, "utf-16", "\t")[1][:2] == ["Zoë", "1"]


def test_codes_stay_when_the_list_is_sorted_corrected_and_gets_longer(tmp_path):
    first, *_ = read_people(written(tmp_path, MOODLE))
    header, anna, cagla, tour = MOODLE.splitlines()
    corrected = anna.replace("Anna", "Anne").replace("0012345", "12345")
    rows = [header, tour, "Bob,Berg,0012348,bob@example.org,A", corrected, cagla]
    second, *_ = read_people(written(tmp_path, "\n".join(rows)))
    assert [each.name for each in second] == [NAMES[2], "Bob Berg", "Anne Müller", NAMES[1]]
    assert [second[place].code for place in (2, 3, 0)] == [each.code for each in first]


def test_a_student_who_was_missing_for_a_week_has_the_same_code(tmp_path):
    first, *_ = read_people(written(tmp_path, MOODLE))
    for content in (MOODLE.replace("Çağla,O'Neill,0012346,cagla@example.org,\n", ""), MOODLE):
        people, *_ = read_people(written(tmp_path, content))
    assert people == first


def test_equal_names_are_told_apart_and_keep_their_numbers(tmp_path):
    content = "name,number\nAnna Berg,1111\nanna  berg,2222\nAnna Berg,3333\n"
    people, *_ = read_people(written(tmp_path, content))
    assert [each.name for each in people] == ["Anna Berg", "anna berg (2)", "Anna Berg (3)"]
    turned = "name,number\nAnna Berg,3333\nAnna Berg,1111\nanna berg,2222\n"
    again, *_ = read_people(written(tmp_path, turned))
    assert again == (people[2], people[0], people[1])


def test_a_name_that_the_lecturer_has_chosen_is_shown(tmp_path):
    path = written(tmp_path, "name,number\nAnna Berg,1111\nBob Carr,2222\n")
    people, codes, *_ = read_people(path)
    codes.write_bytes(codes.read_bytes().replace(f"{people[0].code},Anna Berg".encode(), b"77,Owl"))
    for content in (path.read_text(), "name,number\nAnne Berg,1111\nBob Carr,2222\n"):
        again, *_ = read_people(written(tmp_path, content))
        assert [(each.name, each.code) for each in again] == [
            ("Owl", "77"),
            ("Bob Carr", people[1].code),
        ]


def test_a_comma_stands_between_last_and_first_name_or_before_a_suffix(tmp_path):
    people, *_ = read_people(written(tmp_path, 'name\nBerg, Anna\n"Bob Carr, Jr."\n'))
    assert [each.name for each in people] == ["Anna Berg", "Bob Carr, Jr."]


def test_codes_of_the_lecturer_are_used_and_only_missing_ones_are_made(tmp_path):
    path = written(tmp_path, "name;code\nAnna;0471\nBob;4712\n")
    people, codes, *_ = read_people(path)
    assert [(each.name, each.code) for each in people] == [("Anna", "0471"), ("Bob", "4712")]
    assert codes == path
    assert list(tmp_path.iterdir()) == [path]
    path = written(tmp_path, "name;code\nAnna;0471\nBob;\n")
    people, codes, *_ = read_people(path)
    assert [row[:3] for row in kept(tmp_path, separator=";")[1:]] == [
        ["Anna", "0471", "Anna"],
        ["Bob", people[1].code, "Bob"],
    ]
    assert read_people(codes)[:2] == (people, codes)  # The new file is a list too.


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        ("", "names.csv is empty: write one name on each line"),
        ("name,code\n", "names.csv has no names: write one in each row"),
        ("Anna,4711\nBob,4712\n", "for example, --name-column 1"),
        ("code,group\n4711,A\n", 'no column with names: write "name" above it'),
        ("Course 5,\n\nname,mail\nAnna,a@b.c\n,b@b.c\n", "row 5 has no name: write one, or delete"),
        ("name,code\nAnna,k7\nBob,48\nCleo,K7\n", "rows 2 and 4 have the same code: delete"),
        ("name,code\nAnna,47 11\n", "row 2: the code must be one word"),
        ("name,code\nBerg, Anna, 4711\n", "row 2 has 3 cells, and the header has 2: put quot"),
        ('name,code\nAnna,1\n"Bob,2\nCleo,3\n', r'row 3: a quotation mark \("\) is missing'),
        (f"name\n{'A' * 65}\n", "row 2: the name has 65 characters; the limit is 64: shorten it"),
        ("name\n" + "Anna\n" * (STUDENTS_MAX + 1), "has 2001 names; the limit is 2000"),
        (b"PK\x03\x04\x14\0\6\0\xff", 'is a workbook or document.*: save it as "CSV'),
    ],
)
def test_an_error_names_the_row_and_what_to_do(tmp_path, content, cause):
    with pytest.raises(LocalError, match=cause):
        read_people(written(tmp_path, content))
    assert len(list(tmp_path.iterdir())) == 1


def test_codes_that_cannot_be_written_are_an_error(tmp_path):
    path = written(tmp_path, "name\nAnna\n")
    (tmp_path / "names-codes.csv").mkdir()
    with pytest.raises(LocalError, match=r"cannot read .*names-codes\.csv: (Is a dir|Permission)"):
        read_people(path)
