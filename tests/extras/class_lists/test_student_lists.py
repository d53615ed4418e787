"""How a list is read: its columns and rows, who is who from week to week, and what is shown.

The people in `data/lists` are made up. The files in `forms` imitate the exports that their names
say, or have a layout that people type. Commit 025c70cf wrote the codes files in its folder.
"""

import csv
import io
import shutil
from html.parser import HTMLParser
from pathlib import Path

import pytest

from nonsuch import LocalError
from nonsuch.extras.class_lists import csv_files
from nonsuch.extras.class_lists.csv_files import read_table, table_bytes
from nonsuch.extras.class_lists.identity import Identity
from nonsuch.extras.contest.cli.students import Chosen, facts_of, read_people
from nonsuch.support.text.spreadsheet_cells import as_text, from_text
from tests.extras.class_lists.test_students import kept, written

LISTS = Path(__file__).parents[2] / "data" / "lists"
TWO = ["Anna Berg", "Ben Okoro"]

FORMS = {
    "canvas-manual-posting": ("SIS User ID", "", [2, 3]),
    "number-as-name": ("Student", "Email", []),
    "teams-attendance": ("", "Email", [1, 2, 3, 4, 6, 11, 12, 13, 14]),
    "two-sections": ("ID", "Email", [3]),
    "blackboard": ("Student ID", "", [4]),
    "brightspace": ("OrgDefinedId", "", []),
    "brightspace-grades": ("OrgDefinedId", "Email", [4]),
    "canvas-test-student": ("SIS User ID", "", [2, 5]),
    "classroom": ("", "Email Address", [2, 3, 4]),
    "egrades": ("Perm #", "Email", []),
    "first-last": ("", "", []),
    "github-mails": ("github_id", "identifier", []),
    "github-names": ("github_id", "", []),
    "ilias": ("Matrikelnummer", "E-Mail", [2]),
    "moodle-czech": ("", "E-mailová adresa", []),
    "moodle-grades": ("", "Email address", []),
    "moodle-worksheet": ("", "Email address", []),
    "moodle-worksheet-german": ("Matrikelnummer", "E-Mail-Adresse", []),
    "moodle-worksheet-groups": ("", "Email address", []),
    "no-header": ("column 1", "column 3", []),
    "no-header-roles": ("column 3", "", []),
    "no-header-turned": ("", "", []),
    "running-seat-phone": ("", "", []),
    "total": ("", "", [4]),
    "two-groups": ("", "Email", [1, 5, 6]),
    "unknown-summary": ("Matrikkel", "", [4]),
    "unknown-words": ("", "Paštas", []),
    "zoom": ("", "User Email", [1, 2, 7]),
}
"""Lists of the same two students: the columns of ID and mail, and the rows that are left out."""


def sample(name: str) -> Path:
    return next(LISTS.rglob(f"{name}.csv"))


def codes_by_name(folder: Path, content: str | bytes) -> dict[str, str]:
    return {each.name: each.code for each in read_people(written(folder, content)).people}


# Columns and rows.


@pytest.mark.parametrize("form", FORMS)
def test_each_form_gives_two_students_and_accounts_for_the_other_rows(tmp_path, form):
    path = written(tmp_path, sample(form).read_bytes())
    listed = read_people(path)
    account = listed.account
    assert [each.name for each in listed.people] == TWO
    rows = [each.row for each in account.left_out]
    assert (account.id_column, account.mail_column, rows) == FORMS[form]
    assert read_people(path).people == read_people(listed.codes).people == listed.people


@pytest.mark.parametrize(
    ("form", "identities"),
    [
        ("campusonline", [Identity("Anna Berg", "1234567", "a@example.org")]),
        ("mean-row", [Identity("Anna Berg", "", "a@example.org")]),
        (
            "two-surnames",
            [
                Identity("Ana García López", "", "a@example.org"),
                Identity("Ana Ruiz Mora", "", "b@example.org"),
            ],
        ),
    ],
)
def test_each_person_has_the_whole_name_and_an_identity(form, identities):
    assert [each.identity for each in read_people(sample(form), writes=False).people] == identities


@pytest.mark.parametrize(
    ("form", "columns", "cells"),
    [
        (
            "canvas-test-student",
            ("Student", "ID", "SIS User ID", "SIS Login ID", "Integration ID", "Section"),
            ("Berg, Anna", "501", "001001", "aberg", "", "A"),
        ),
        (
            "brightspace-grades",
            ("OrgDefinedId", "Username", "Last Name", "First Name", "Email"),
            ("#001001", "#aberg", "Berg", "Anna", "a@example.org"),
        ),
        (
            "moodle-grades",
            ("First name", "Last name", "ID number", "Email address"),
            ("Anna", "Berg", "", "a@example.org"),
        ),
        (
            "moodle-worksheet",
            ("Identifier", "Full name", "Email address"),
            ("Participant 48211", "Anna Berg", "a@example.org"),
        ),
    ],
)
def test_the_columns_for_a_gradebook_are_as_the_list_has_them(form, columns, cells):
    listed = read_people(sample(form), writes=False)
    assert (listed.columns, listed.cells[0]) == (columns, cells)


@pytest.mark.parametrize(
    ("content", "names"),
    [
        ("Berg,Anna\nOkoro,Ben\n", ["2", "1"]),
        ("Pavardė,Vardas,Eil.\nBerg,Anna,1\nOkoro,Ben,2\n", ["vardas", "Pavardė"]),
        ("Surname,Vardas\nBerg,Anna\nOkoro,Ben\n", ["2", "Surname"]),
        ("Aluno;Nome da mãe\nAnna Berg;Eva Berg\nBen Okoro;Ada Okoro\n", ["Aluno"]),
        ("Name,,Name\nAnna Berg,,Carl Ruiz\nBen Okoro,,Wei Wang\n", ["1"]),
    ],
)
def test_a_doubt_about_names_is_an_error_that_names_the_option(tmp_path, run, content, names):
    path = written(tmp_path, content)
    with pytest.raises(LocalError, match="--name-column"):
        read_people(path)
    options = [word for each in names for word in ("--name-column", each)]
    lines = run("contest", "students", str(path), *options).output.splitlines()
    assert [line.split(maxsplit=1)[1] for line in lines[1:3]] == TWO


def test_options_name_the_identity_or_say_that_there_is_none(tmp_path):
    path = written(tmp_path, "name,Zahl,mail\nAnna Berg,1001,a@b.c\nBen Okoro,1002,a@b.c\n")
    assert "add --id-column 2" in read_people(path, writes=False).account.remarks[0]
    people = read_people(path, Chosen(id="Zahl", mail="none")).people
    assert [each.identity for each in people] == [*map(Identity, TWO, ("1001", "1002"))]
    with pytest.raises(LocalError, match="no such columns; give a header or a number: 1 name, 2 Z"):
        read_people(path, Chosen(id="7"))


@pytest.mark.parametrize("cell", ["", "-", "n/a", "0", "#REF!", "2.03E+11"])
def test_a_cell_that_stands_for_no_id_joins_no_students(tmp_path, cell):
    content = f"name,ID\nAnna Berg,{cell}\nBen Okoro,{cell}\nCarl Ruiz,1003\n"
    assert list(codes_by_name(tmp_path, content)) == [*TWO, "Carl Ruiz"]


def test_equal_names_without_an_id_are_two_students_and_a_remark(tmp_path):
    first = read_people(written(tmp_path, "name,group\nWei Wang,A\nWei Wang,B\n"))
    assert "rows 2 and 3 have the same name and count as two" in first.account.remarks[0]
    again = read_people(written(tmp_path, "name,group\nWei Wang,B\nWei Wang,A\n"))
    assert again.people == first.people[::-1]


@pytest.mark.parametrize(
    ("content", "remark"),
    [
        ("Last,Prefix,First\nBerg,van den,Anna\n", "Prefix is not used; if it has a part of the"),
        ("name,role\nAnna Berg,Member\nKim Lee,Owner\n", "row 3 has another role than most rows"),
        ("name,ID\nAnna Berg,1001\nPrinted by Kim,\n", "row 3 has no ID and no mail address"),
        ("name\nAnna Berg <a@b.c>\n", "the name in row 2 does not look like a name"),
        ("name,ID\nAnna Berg,2.03E+11\n", "a spreadsheet has rounded IDs in ID"),
    ],
)
def test_a_reading_that_may_be_wrong_has_a_remark(tmp_path, content, remark):
    assert read_people(written(tmp_path, content)).account.remarks[0].startswith(remark)


@pytest.mark.parametrize("row", ["{},{}", "{}, {}", '"{}, {}"', '"{}, {}",{}', "{}, {};{}"])
def test_last_name_and_first_names_are_one_column_or_two(tmp_path, row):
    rows = ("Student Last", "Student First Middle", "Level"), ("de la Tour", "Anna Maria", "2")
    content = "\n".join(row.format(*each) for each in rows)
    assert list(codes_by_name(tmp_path, content)) == ["Anna Maria de la Tour"]


@pytest.mark.slow
def test_a_gradebook_has_600_students_and_300_columns(tmp_path):
    lines = ["Student,ID" + "".join(f",Homework {each}" for each in range(300))]
    lines += (f'"Berg, Anna",{5000 + each}' + ",100.00" * 300 for each in range(600))
    assert len(codes_by_name(tmp_path, "\n".join(lines))) == 600


@pytest.mark.parametrize("part", ["x = 1;\n", "a&nbsp;", '"",""|\t'])
def test_a_long_online_text_is_one_cell(tmp_path, part):
    content = sample("moodle-worksheet-groups").read_text().replace("Our team:", part * 30_000)
    codes = codes_by_name(tmp_path, content)
    assert list(codes) == TWO
    assert codes_by_name(tmp_path, content) == codes


@pytest.mark.parametrize(
    ("part", "limit", "things"),
    [(",", 2**14, "columns"), (";", 2**22, "cells"), ("\n", 2**20, "rows")],
)
def test_empty_cells_and_rows_have_limits_too(tmp_path, part, limit, things):
    with pytest.raises(LocalError, match=f"has more than {limit} {things}"):
        read_people(written(tmp_path, "name" + part * (limit + 1)))


def test_the_markers_of_an_anonymous_worksheet_are_not_its_students(tmp_path):
    content = "Identifier,Marker\nParticipant 48211,Eva Lind\nParticipant 48212,Tom Hale\n"
    with pytest.raises(LocalError, match="has no column with names"):
        read_people(written(tmp_path, content))


def test_too_many_rows_are_refused_before_one_is_read(tmp_path):
    path = written(tmp_path, '"\n' + "a\n" * 500_000)  # Reading would find the quotation mark.
    with pytest.raises(LocalError, match="has 500000 rows; the limit is 20000"):
        read_people(path)


# From week to week.


@pytest.mark.parametrize("dropped", [(), (1,), (2,)])
def test_a_new_student_gets_no_code_of_one_who_left(tmp_path, dropped):
    def week(name: str) -> str:
        rows = (line.split(",") for line in sample(name).read_text().splitlines())
        return "\n".join(",".join(c for at, c in enumerate(r) if at not in dropped) for r in rows)

    first, second = (codes_by_name(tmp_path, week(each)) for each in ("week1", "week2"))
    assert len({*first.values(), *second.values()}) == 4
    assert codes_by_name(tmp_path, week("week1")) == first


@pytest.mark.parametrize(
    ("column", "value"), [("Seat", 1012), ("Nr", 1), ("ID", 1), ("Puhelin", "0401234567")]
)
def test_a_seat_a_phone_or_a_running_number_passes_no_code_on(tmp_path, column, value):
    first, second = (codes_by_name(tmp_path, f"name,{column}\n{each},{value}\n") for each in TWO)
    assert first["Anna Berg"] != second["Ben Okoro"]


def test_a_student_who_left_keeps_row_and_identity_if_the_columns_change(tmp_path):
    full = "First name,Last name,Student number,Group\nWei,Wang,1001,Owls\nAnna,Berg,1002,Bats\n"
    first = codes_by_name(tmp_path, full)
    assert codes_by_name(tmp_path, "Vollständiger Name\nAnna Berg\n").items() <= first.items()
    wei = dict(zip(*kept(tmp_path)[::2], strict=True))
    assert (wei["Group"], wei["code"], wei["known by ID"]) == ("Owls", first["Wei Wang"], "1001")
    others = codes_by_name(tmp_path, "Name,ID\nWei Wang,1003\nAnna Berg,1004\n")
    assert not {*others.values()} & {*first.values()}
    assert codes_by_name(tmp_path, full) == first


def test_a_user_name_finds_a_student_if_only_one_list_has_student_numbers(tmp_path):
    both, users = "name,student ID,login\nAnna Berg,1001,aberg\n", "name,login\nAnna Berg,aberg\n"
    people = [read_people(written(tmp_path, each)).people for each in (both, users, both)]
    assert len({(each.code, each.identity.ids) for (each,) in people}) == 1


def test_the_same_id_with_another_name_is_said(tmp_path):
    read_people(written(tmp_path, "name,ID\nAnna Berg,1001\n"))
    (remark,) = read_people(written(tmp_path, "name,ID\nCarl Ruiz,1001\n")).account.remarks
    assert remark.startswith("row 2 keeps the code and the points of a student with another name")


def test_the_lecturer_cannot_give_the_code_of_one_who_left_to_another(tmp_path):
    code = codes_by_name(tmp_path, "name,ID\nAnna Berg,1001\n")["Anna Berg"]
    with pytest.raises(LocalError, match="row 2 has the code of another student") as error:
        read_people(written(tmp_path, f"name,ID,code\nCarl Ruiz,1003,{code}\n"))
    assert code not in str(error.value)


@pytest.mark.parametrize(
    ("form", "rows"),
    [
        ("moodle-czech", {"Anna Berg": "Berg", "Ben Okoro": "Okoro"}),
        ("number-as-name", {"Anna Berg": "1001", "Ben Okoro": "1002"}),
        ("teams-attendance", {"Anna Berg": "Anna Berg", "Ben Okoro": "Ben Okoro"}),
        ("two-sections", {"Anna Berg": "Anna Berg", "Ben Okoro": "Ben Okoro"}),
        ("two-surnames", {"Ana García López": "Ana", "Ana Ruiz Mora": "Ana (2)"}),
    ],
)
def test_codes_that_025c70cf_made_for_a_misread_list_stay(tmp_path, form, rows):
    path = shutil.copy(sample(f"{form}-codes"), tmp_path / "names-codes.csv")
    earlier = {row.cells[-1]: row.cells[-2] for row in read_table(path, ["code"]).rows}
    for _ in range(2):
        codes = codes_by_name(tmp_path, sample(form).read_bytes())
        assert codes == {name: earlier[shown] for name, shown in rows.items()}
    now = {cell for row in read_table(path, ["code"]).rows for cell in row.cells}
    assert now >= set(earlier.values())


# What is shown.


def test_the_command_shows_the_reading_and_writes_nothing(tmp_path, run):
    path = written(tmp_path, sample("two-sections").read_bytes())
    assert run("contest", "students", str(path)).output.splitlines() == [
        "row  name       ID    mail",
        "2    Anna Berg  1001  a@example.org",
        "4    Ben Okoro  1002  b@example.org",
        "",
        "students   2, of which 2 had no code yet",
        "name from  Name",
        "ID from    ID",
        "mail from  Email",
        "left out   row 3 (Anna Berg): the same ID as row 2",
    ]
    assert list(tmp_path.iterdir()) == [path]


def test_an_id_is_shown_as_it_was_written(tmp_path, run):
    path = written(tmp_path, "Name,ID\nAnna Berg,00123\nBen Okoro,AB1234")
    for _ in ("without codes", "with codes"):
        lines = run(
            "contest", "students", str(path), "--slips", str(tmp_path / "slips.html")
        ).output
        assert [line.split()[-1] for line in lines.splitlines()[1:3]] == ["00123", "AB1234"]


def test_a_start_logs_the_reading_and_how_to_get_slips(tmp_path):
    path, chosen = written(tmp_path, sample("two-sections").read_bytes()), Chosen(mail="none")
    read, left_out = facts_of(path, chosen, read_people(path, chosen))
    assert (read.students, read.name_from, read.identity_from) == (2, "Name", "ID")
    assert read.first == "Anna Berg, Ben Okoro"
    assert read.slips.endswith("--mail-column none --slips slips.html")
    assert (left_out.row, left_out.why) == (3, "the same ID as row 2")


def test_a_student_number_that_is_the_code_is_not_shown(tmp_path, run):
    rows = ["Anna Berg,0731001,s731001@b.c,0731001"] * 2 + ["731002,731002,b@b.c,731002"]
    path = written(tmp_path, "\n".join(["name,student number,mail,code", *rows]))
    shown = run("contest", "students", str(path)).output
    shown += repr([*facts_of(path, Chosen(), read_people(path))]).replace(str(tmp_path), "")
    assert "Anna Berg" in shown
    assert "73100" not in shown


class Slips(HTMLParser):
    """The tags of a page, and the texts of each slip."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.tags: set[str] = set()
        self.slips: list[list[str]] = []
        self.feed(page)

    def handle_starttag(self, tag: str, _attributes: object) -> None:
        """Begin a slip."""
        self.tags.add(tag)
        self.slips += [[]] * (tag == "section")

    def handle_data(self, data: str) -> None:
        """Add a text to the last slip."""
        for slip in self.slips[-1:]:
            slip.append(data)


def test_slips_have_the_codes_of_the_next_start_and_names_stay_text(tmp_path, run):
    path, page = written(tmp_path, "name\n山田 太郎\n<img src=x> &amp;\n"), tmp_path / "slips.html"
    answer = run("contest", "students", str(path), "--slips", str(page), "--address", "10.0.0.2")
    found = Slips(page.read_text(encoding="utf-8"))
    for slip, person in zip(found.slips, read_people(path).people, strict=True):
        assert slip[0] == person.name
        assert f"nc 10.0.0.2 7272Then type:HELLO {person.code}" in "".join(slip)
        assert person.code not in answer.output
    assert "img" not in found.tags
    assert page.stat().st_mode == (tmp_path / "names-codes.csv").stat().st_mode
    assert ".html" in run("contest", "students", str(path), "--slips", str(path)).errors


# Cells stay text.

HOSTILE = [
    *("=1+1", "＝1+1", "+1+1", "-1+1", "@SUM(A1)", "  =1+1", "\t=1+1", "\u200b=1+1", "'=1+1"),
    *("Doe, =1+1", "a;=1+1", 'a;"=1+1"', "a|+1", "a\n=1+1", "a\r=1+1", "\x1b[2J", "\u202eabc"),
    *("\u200fabc", "\\u001b", "\\\\u005c"),
]


@pytest.mark.parametrize("separator", csv_files.SEPARATORS)
def test_no_cell_is_a_formula_at_any_separator_and_reading_gives_it_back(tmp_path, separator):
    content = table_bytes(separator, [["name", "more"], *([each, each] for each in HOSTILE)])
    text = content.decode("utf-16" if separator == "\t" else "utf-8-sig")
    assert not set(text) & set("\x1b\u202e\u200f")
    for other in csv_files.SEPARATORS:
        for row in csv.reader(io.StringIO(text), delimiter=other):
            assert not any(cell.lstrip(' \t"\u200b').startswith(tuple("=＝+-@")) for cell in row)
    rows = read_table(written(tmp_path, content), ["name", "more"]).rows
    assert [row.cells for row in rows] == [[each, each] for each in HOSTILE]


@pytest.mark.parametrize("cell", ["-1,5", "12.5", "0012", "'t Hooft", "Jean-Luc", "a@b.c", "a\\b"])
def test_numbers_and_usual_names_stay_as_they_are(cell):
    assert as_text(cell) == from_text(cell) == cell


def test_a_hostile_name_keeps_its_code(tmp_path):
    content = 'name\n"Doe, =1+1"\n\x1b[2JEve\n'
    first = codes_by_name(tmp_path, content)
    assert kept(tmp_path)[1][:3] == ["Doe, '=1+1", first["=1+1 Doe"], "'=1+1 Doe"]
    assert codes_by_name(tmp_path, content) == first


@pytest.mark.parametrize(
    "text",
    ["Anna\nMax\nMax points\n", "Name,Role,Code\nAnna,Student,1\nMax,Tutor,2\nBen,Tutor,\n"],
)
def test_max_is_a_student_and_so_is_a_tutor_with_a_code(tmp_path, text):
    (tmp_path / "names.csv").write_text(text)
    assert [each.name for each in read_people(tmp_path / "names.csv").people] == ["Anna", "Max"]
